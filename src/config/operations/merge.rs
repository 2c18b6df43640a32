//! Merges generated routes, upstreams, rules and consumers into the configuration from the file.

use std::collections::HashSet;
use std::sync::Arc;

use weir_auth::{Consumer, CredentialHash, KeyExpiries};
use weir_rules::RuleScope;

use crate::Config;
use crate::diagnostics::error::{ConfigErrors, ErrorCollector, Location, Origin};
use crate::model::listeners::{ListenerConfig, addresses_conflict};

impl Config {
    /// Adds the listeners, routes, upstreams and rules of `others`. A request is matched only against the routes and rules of
    /// the configuration that its listener came from. Consumers are shared; if two have a name or a credential in common, the
    /// one in `self` wins.
    ///
    /// # Errors
    /// Both configurations use the same name or the same listen address.
    pub fn merge(mut self, mut others: Self) -> Result<Self, ConfigErrors> {
        let report = ErrorCollector::default();
        self.report_conflicts(&others, &report);
        if let Some(errors) = report.into_errors() {
            return Err(errors);
        }
        for config in [&mut self, &mut others] {
            config.pin_routes_to_listeners();
            config.pin_rules_to_routes();
        }
        self.listen.append(&mut others.listen);
        self.upstreams.append(&mut others.upstreams);
        self.extensions.merged_route_count += others.routes.len();
        Arc::make_mut(&mut self.routes).extend(Arc::unwrap_or_clone(others.routes));
        self.limits.rules.append(&mut others.limits.rules);
        self.counter_names.extend(others.counter_names);
        let expiries = &others.extensions.key_expiries;
        self.add_consumers(&others.consumers, others.consumer_groups, expiries);
        let hostnames = others.extensions.listener_hostnames;
        self.extensions.listener_hostnames.extend(hostnames);
        let (confined, groups) = (others.extensions.confined_routes, others.extensions.route_groups);
        self.extensions.confined_routes.extend(confined);
        self.extensions.route_groups.extend(groups);
        Ok(self)
    }

    fn add_consumers(&mut self, consumers: &[Consumer], groups: Vec<String>, expiries: &KeyExpiries) {
        let names: HashSet<&str> = self.consumers.iter().map(|one| &*one.name).collect();
        let ids: HashSet<CredentialId<'_>> = self.consumers.iter().flat_map(credential_ids).collect();
        let is_new =
            |one: &&Consumer| !names.contains(&*one.name) && !credential_ids(one).any(|id| ids.contains(&id));
        let new: Vec<_> = consumers.iter().filter(is_new).cloned().collect();
        // A consumer that was skipped as a duplicate must not set an expiry on the existing consumer's API key.
        let hashes = new.iter().flat_map(|one| &one.credentials).map(|one| one.hash);
        let expiring = hashes.filter_map(|hash| Some((hash, *expiries.get(&hash)?)));
        self.extensions.key_expiries.extend(expiring);
        if !new.is_empty() {
            Arc::make_mut(&mut self.consumers).extend(new);
        }
        // If no groups are declared, they are derived from the consumers.
        if !self.consumer_groups.is_empty() {
            let new = groups
                .into_iter()
                .filter(|group| !self.consumer_groups.contains(group));
            let new: Vec<_> = new.collect();
            self.consumer_groups.extend(new);
        }
    }

    fn report_conflicts(&self, others: &Self, report: &ErrorCollector) {
        let location = |key: &str| Location {
            origin: Origin::Nowhere,
            path: key.into(),
        };
        let names = |config: &Self| {
            let listeners = config.listen.iter().filter_map(|one| one.name.as_deref());
            [
                names_with_section("listen", listeners),
                names_with_section("upstreams", config.upstreams.iter().map(|one| &*one.name)),
                names_with_section("routes", config.routes.iter().map(|one| &*one.name)),
                names_with_section("rules", config.limits.rules.iter().map(|one| &*one.name)),
            ]
            .into_iter()
            .flatten()
            .collect::<HashSet<_>>()
        };
        let own = names(self);
        for (key, name) in names(others).intersection(&own) {
            let problem = format!("the name `{name}` is already used by a Kubernetes resource");
            report.error(&location(key), problem, "choose a different name");
        }
        for other in &others.listen {
            let conflicts = |one: &ListenerConfig| addresses_conflict(one.address, other.address);
            if self.listen.iter().any(conflicts) {
                let problem = format!("{} is already used by a Gateway listener", other.address);
                report.error(&location("listen"), problem, "choose a port below 10000");
            }
        }
    }

    /// Limits each rule without a scope to the routes that exist now, so that it does not apply to routes that are merged
    /// later.
    fn pin_rules_to_routes(&mut self) {
        let routes: Vec<String> = self.routes.iter().map(|route| route.name.clone()).collect();
        for rule in &mut self.limits.rules {
            if rule.scope == RuleScope::Everything {
                rule.scope = RuleScope::Routes(routes.clone());
            }
        }
    }

    /// Gives each listener a name, and restricts each route without a listener list to the current listeners.
    fn pin_routes_to_listeners(&mut self) {
        let listeners: Vec<String> = self.listen.iter_mut().map(ensure_name).collect();
        let routes = Arc::make_mut(&mut self.routes);
        for route in routes.iter_mut().filter(|route| route.listeners.is_empty()) {
            route.listeners.clone_from(&listeners);
        }
    }
}

/// A credential hash or JWT issuer that identifies a consumer.
#[derive(PartialEq, Eq, Hash)]
enum CredentialId<'c> {
    Credential(CredentialHash),
    Issuer(&'c str),
}

fn credential_ids(consumer: &Consumer) -> impl Iterator<Item = CredentialId<'_>> {
    let credentials = consumer.credentials.iter();
    let credentials = credentials.map(|credential| CredentialId::Credential(credential.hash));
    let issuers = consumer.issuers.iter();
    credentials.chain(issuers.map(|issuer| CredentialId::Issuer(&issuer.name)))
}

fn names_with_section<'c>(
    key: &'static str,
    names: impl Iterator<Item = &'c str>,
) -> Vec<(&'static str, String)> {
    names.map(|name| (key, name.to_owned())).collect()
}

/// Returns the name of `listener`. An unnamed listener is first named after its address.
fn ensure_name(listener: &mut ListenerConfig) -> String {
    let address = listener.address;
    listener.name.get_or_insert_with(|| address.to_string()).clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_config(text: &str) -> Config {
        Config::from_yaml("test", text).unwrap()
    }

    #[test]
    fn rules_stay_with_their_routes_and_the_first_of_two_equal_consumers_counts() {
        let key = |digit: &str| format!("sha256:{}", digit.repeat(64));
        let one = |name: &str, port: u16, consumers: &[(&str, &str)]| {
            let consumers = consumers
                .iter()
                .map(|(name, digit)| format!("{{name: {name}, keys: ['{}']}}", key(digit)));
            let consumers: Vec<_> = consumers.collect();
            parse_config(&format!(
                "node_id: a\nlisten: 127.0.0.1:{port}\nupstreams: [{{name: {name}, targets: ['http://a']}}]\n\
                 routes: [{{name: r-{name}, upstream: {name}}}]\nrules: [{{name: l-{name}, windows: 5/minute}}]\n\
                 consumers: [{}]\n",
                consumers.join(", ")
            ))
        };
        let file = one("a", 8010, &[("alice", "1"), ("bob", "2")]);
        let others = one("b", 8020, &[("alice", "3"), ("carol", "2"), ("dave", "4")]);
        let both = file.merge(others).unwrap();
        let scopes: Vec<_> = both.limits.rules.iter().map(|rule| rule.scope.clone()).collect();
        let of = |name: &str| RuleScope::Routes(vec![format!("r-{name}")]);
        assert_eq!(scopes, [of("a"), of("b")]);
        let names: Vec<_> = both.consumers.iter().map(|one| &*one.name).collect();
        assert_eq!(names, ["alice", "bob", "dave"]);
    }
}
