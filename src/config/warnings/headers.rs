//! Warns about rules, route matches and load balancers that read a header before Weir sets it, and so see the client's value.
//!
//! Rules do see Weir's values of the consumer headers, of `copy_headers`, and of headers that are set from JWT claims.

use std::collections::{HashMap, HashSet};

use http::HeaderName;
use weir_auth::CONSUMER_HEADERS;
use weir_rules::{CountBy, KeyPart, RuleScope};

use super::Warnings;
use super::rules::indexed_rules;
use crate::Config;
use crate::model::routes::index::RouteIndex;
use crate::model::routes::route::{Forward, RouteConfig};
use crate::model::rules::headers::{rule_headers, selector_headers};

/// Headers that name the client's address.
const CLIENT_ADDRESS_HEADERS: [&str; 5] = [
    "cf-connecting-ip",
    "forwarded",
    "true-client-ip",
    "x-forwarded-for",
    "x-real-ip",
];

pub(super) fn check_rules(config: &Config, warnings: &mut Warnings<'_>) {
    let sources = HeaderSources::new(config);
    let limits = &config.limits;
    for (key, clients) in [("limits.exempt", &limits.exempt), ("limits.deny", &limits.deny)] {
        for name in selector_headers(clients) {
            sources.check_rule(key, name, &RuleScope::Everything, warnings);
        }
    }
    for (index, rule) in indexed_rules(config) {
        for (key, name) in rule_headers(rule) {
            sources.check_rule(&format!("rules[{index}].{key}"), name, &rule.scope, warnings);
        }
        for part in &rule.count_by.key_parts() {
            let KeyPart::CountBy(CountBy::Query(name)) = part else {
                continue;
            };
            let sets = |forward: &Forward| forward.query.set.iter().any(|(set, _)| **set == **name);
            let mut routes = sources.routes.in_scope(&rule.scope);
            if routes.any(|route| route.action.forwards().any(sets)) {
                let problem =
                    format!("the rule counts by the client's `{part}`, before `request_query` sets it");
                warnings.add(&format!("rules[{index}].by"), problem, SELECTOR_REMEDY);
            }
        }
    }
}

pub(super) fn check_routing(config: &Config, warnings: &mut Warnings<'_>) {
    let sources = HeaderSources::new(config);
    for (index, route) in config.routes.iter().enumerate() {
        for header in route.matches.iter().flat_map(|one| &one.headers) {
            let name = &header.name;
            if sources.is_set_by_auth(route, name) || sources.forwarding_remedy(name).is_some() {
                let problem = format!("the route matches the client's `{name}`, which any client can send");
                let remedy = "restrict access with `auth`, `external_auth` or `ip_restriction`";
                warnings.add(&format!("routes[{index}]"), problem, remedy);
            }
        }
    }
    for (index, upstream) in config.upstreams.iter().enumerate() {
        let balance = upstream.balance.to_string();
        let hashes = |name: &HeaderName| balance.contains(&format!("header:{name}"));
        if sources.sets_consumer_headers && CONSUMER_HEADERS.iter().any(hashes) {
            let problem = "consumer headers are set after load balancing";
            let key = format!("upstreams[{index}].balance");
            warnings.add(&key, problem, "use `hash:consumer`");
        }
    }
}

const SELECTOR_REMEDY: &str =
    "use `route`, `consumer`, `group` or `claim` in the rule, unless it is meant to use the client's value";

/// An index of the request headers that Weir sets itself. Used to find rules that read such a header too early.
struct HeaderSources<'c> {
    config: &'c Config,
    routes: RouteIndex<'c>,
    /// Whether Weir sets the consumer headers.
    sets_consumer_headers: bool,
    /// The names of the routes whose `request_headers` set a header after rules have read it.
    routes_setting_after_rules: HashMap<&'c HeaderName, HashSet<&'c str>>,
    /// The `copy_headers` of all routes.
    copied: HashSet<&'c HeaderName>,
    /// The headers of the correlation IDs of all routes.
    correlation_ids: HashSet<&'c HeaderName>,
}

impl<'c> HeaderSources<'c> {
    fn new(config: &'c Config) -> Self {
        let mut set_later = HashMap::<_, HashSet<_>>::new();
        for route in config.routes.iter() {
            for forward in route.action.forwards() {
                for changes in [&forward.headers, &forward.own_headers] {
                    let valued = [&changes.replace, &changes.default, &changes.set, &changes.add];
                    let names = valued.into_iter().flatten().map(|(name, _)| name);
                    for name in names.chain(changes.rename.iter().map(|(_, name)| name)) {
                        if !forward.claim_headers().any(|claimed| claimed == name) {
                            set_later.entry(name).or_default().insert(route.name.as_str());
                        }
                    }
                }
            }
        }
        let services = config.routes.iter().flat_map(|route| &route.terms.external_auth);
        let ids = config.routes.iter().flat_map(|route| &route.terms.correlation_id);
        Self {
            config,
            routes: RouteIndex::new(config.routes.iter()),
            correlation_ids: ids.map(|id| &id.header).collect(),
            copied: services.flat_map(|service| &service.copy_headers).collect(),
            sets_consumer_headers: config.routes.iter().any(|route| route.auth.is_some()),
            routes_setting_after_rules: set_later,
        }
    }

    fn check_rule(&self, key: &str, name: &HeaderName, scope: &RuleScope, warnings: &mut Warnings<'_>) {
        let is_copied = self.copied.contains(name);
        let remedy = if CLIENT_ADDRESS_HEADERS.contains(&name.as_str()) {
            Some("use `by: ip` or CIDR ranges, with `proxy.trusted_proxies`")
        } else if CONSUMER_HEADERS.contains(name) && !self.sets_consumer_headers && !is_copied {
            Some("set `auth` on the routes")
        } else if self.is_request_id(name) {
            Some("this header identifies one request, and Weir generates it only afterward; use another key")
        } else {
            self.forwarding_remedy(name)
        };
        if let Some(remedy) = remedy {
            let problem = format!(
                "clients can evade this limit by sending their own `{name}`, unless a proxy replaces it"
            );
            return warnings.add(key, problem, remedy);
        }
        let mut in_scope = self.routes.in_scope(scope);
        // Routes often replace the client's credential with the upstream's. The rule is then meant to see the client's
        // credential.
        let is_credential = ["authorization", "x-api-key", "apikey"].contains(&name.as_str());
        if !is_credential
            && let Some(setters) = self.routes_setting_after_rules.get(name)
            && let Some(route) = in_scope
                .clone()
                .find(|route| setters.contains(route.name.as_str()))
        {
            let problem = format!(
                "clients choose the `{name}` that this rule reads, because route `{}` sets it only afterward",
                route.name
            );
            warnings.add(key, problem, SELECTOR_REMEDY);
        }
        if is_copied
            && !is_credential
            && let Some(route) =
                in_scope.find(|route| !route.terms.tls_passthrough && !self.is_set_by_auth(route, name))
        {
            let problem = format!(
                "clients can forge `{name}` on route `{}`, which does not copy it from `external_auth`",
                route.name
            );
            warnings.add(
                key,
                problem,
                "give the route the same `external_auth`, or use a rule whose `route` excludes it",
            );
        }
    }

    /// Whether `name` is the header of the request ID, or of a route's correlation ID.
    fn is_request_id(&self, name: &HeaderName) -> bool {
        name == "x-request-id" || self.correlation_ids.contains(name)
    }

    /// Returns advice for the warning if `name` is a forwarding header that cannot have come from a trusted proxy.
    fn forwarding_remedy(&self, name: &HeaderName) -> Option<&'static str> {
        let is_forwarding = name.as_str().starts_with("x-forwarded-")
            || ["forwarded", "via", "x-real-ip", "x-request-id"].contains(&name.as_str());
        (is_forwarding && self.config.proxy.trusted_proxies.is_empty())
            .then_some("Weir sets this header only when it forwards the request; use another key")
    }

    /// Whether `route` sets `name` from the result of authentication.
    fn is_set_by_auth(&self, route: &RouteConfig, name: &HeaderName) -> bool {
        let mut claimed = route.action.forwards().flat_map(Forward::claim_headers);
        (self.sets_consumer_headers && CONSUMER_HEADERS.contains(name))
            || copies_header(route, name)
            || claimed.any(|claimed| claimed == name)
    }
}

fn copies_header(route: &RouteConfig, name: &HeaderName) -> bool {
    let auth = route.terms.external_auth.as_ref();
    auth.is_some_and(|auth| auth.copy_headers.contains(name))
}
