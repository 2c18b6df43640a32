//! Applies the policies to the proxy routes, and closes each route on which one cannot be enforced.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;
use weir_config::sanitize_for_message;

use super::merge::{MergeError, is_off, merge};
use super::policies::{Policy, RoutePolicies};
use crate::gateway_api::Gateway;
use crate::kong::KongConfig;
use crate::report::Diagnostics;
use crate::resources::Kind;
use crate::route_model::{Action, Route, Rule};
use crate::route_table::{PolicyTargetId, ProxyRoute, RouteTable};

const UNLISTED_MESSAGE: &str = "this node cannot list its RoutePolicy, so requests are rejected with 503; grant `list` and `watch` on routepolicies";

impl RoutePolicies<'_> {
    /// Gives each route in `table` the settings of its policies.
    pub(crate) fn attach(
        &mut self,
        table: &mut RouteTable<'_>,
        routes: &[Route<'_>],
        gateways: &[Gateway<'_>],
        kong: &KongConfig,
        diagnostics: &mut Diagnostics,
    ) {
        let unlisted_listeners = table.listener_names(|gateway| {
            self.unlisted
                .contains(Kind::Gateway, gateways[gateway].object.name)
        });
        for one in &mut table.routes {
            let Some((route, rule)) = one.source_rule else {
                continue;
            };
            let (route, rule) = (&routes[route], &routes[route].rules[rule]);
            let attached = self.policies_for(one, route, rule);
            self.used_targets.extend(&attached);
            let mut target = Target {
                proxy_route: one,
                route,
                policies: &self.policies,
                attached: &attached,
                problems: &mut self.target_problems,
            };
            for (key, (setting, policy)) in target.merge_settings() {
                if let Err(problem) = target.add_setting(key, setting, policy, kong) {
                    target.close(policy, &problem);
                }
            }
            if self.unlisted.contains(route.kind, route.name)
                || one
                    .listener_names
                    .iter()
                    .any(|name| unlisted_listeners.contains(name))
            {
                one.policy_error = Some(UNLISTED_MESSAGE.to_owned());
                diagnostics
                    .unenforced
                    .add(route.key(), UNLISTED_MESSAGE.to_owned());
            }
            if let Some(error) = &one.policy_error {
                diagnostics.warn(route.key(), error);
            }
            // The route's status has this problem, which gives it an Event.
            if let Some(missing) = self.missing_policy(route, rule) {
                diagnostics.unenforced.add(route.key(), missing.message.clone());
                one.policy_error = Some(missing.message);
            }
        }
    }

    /// Returns the policies of a proxy route in order of precedence: least specific first, and then oldest first.
    pub(super) fn policies_for(
        &self,
        one: &ProxyRoute<'_>,
        route: &Route<'_>,
        rule: &Rule,
    ) -> Vec<PolicyTargetId> {
        // Clients must not be asked for credentials before the redirect to HTTPS.
        if rule.is_for_plain_http() && rule.action.upstreams().next().is_none() {
            return Vec::new();
        }
        let inherited = self.targets.inherited_by(one);
        let mut attached: Vec<_> = inherited.filter(|_| !one.is_https_bootstrap).collect();
        attached.sort_by_key(|(policy, target)| {
            self.policies[*policy].object.spec.target_refs[*target]
                .section_name
                .is_some()
        });
        attached.extend(self.targets.for_target(route.kind, route.name, None));
        let of_rule = self.targets.for_target(route.kind, route.name, Some(&rule.label));
        let required = self.filter_refs.of_rule(route, rule).flatten();
        attached.extend(of_rule.chain(required).collect::<BTreeSet<_>>());
        attached
    }
}

/// A proxy route while its policies are applied. Policies are identified by their index.
struct Target<'t, 'r> {
    proxy_route: &'t mut ProxyRoute<'r>,
    route: &'t Route<'t>,
    policies: &'t [Policy<'t>],
    /// The policy targets that apply to the route, in order of precedence.
    attached: &'t [PolicyTargetId],
    problems: &'t mut BTreeMap<PolicyTargetId, BTreeSet<String>>,
}

impl Target<'_, '_> {
    /// Returns each merged setting, with the last policy that contributed to it.
    fn merge_settings(&mut self) -> BTreeMap<&'static str, (Item, usize)> {
        let (policies, mut merged, mut earlier) = (self.policies, BTreeMap::new(), Vec::new());
        for &(index, _) in self.attached {
            // A second use of a policy would conflict with those that have restricted it in between.
            if earlier.contains(&index) {
                continue;
            }
            let policy = &policies[index];
            if !policy.errors.is_empty() {
                let name = policy.object.name;
                self.proxy_route.policy_error = Some(format!(
                    "RoutePolicy `{name}` is invalid, so requests are rejected with 503"
                ));
            }
            for (key, own) in &policy.settings {
                let (setting, source) = merged.entry(*key).or_insert_with(|| (own.clone(), index));
                match merge(key, setting, own) {
                    Ok(combined) => (*setting, *source) = (combined, index),
                    Err(MergeError::Overridden) => {
                        let other = policies[*source].object.name;
                        self.report(
                            index,
                            &format!("`{key}` is ignored where RoutePolicy `{other}` sets it"),
                        );
                    }
                    Err(MergeError::Conflict { path, remedy }) => {
                        let setter = earlier.iter().rfind(|one| has_path(&policies[**one], &path));
                        let other = policies[*setter.unwrap_or(source)].object.name;
                        self.close(
                            index,
                            &format!("`{path}` conflicts with RoutePolicy `{other}`; {remedy}"),
                        );
                    }
                }
            }
            earlier.push(index);
        }
        merged
    }

    fn add_setting(
        &mut self,
        key: &'static str,
        mut setting: Item,
        policy: usize,
        kong: &KongConfig,
    ) -> Result<(), String> {
        let route = &mut *self.proxy_route;
        let mut outcome = Ok(());
        match key {
            "llm" => outcome = resolve_models(&mut setting, &route.action),
            // `off` must not disable a plugin or an annotation.
            _ if is_off(&setting) => return Ok(()),
            "auth" if kong.requires_auth(route.plugin_set_index) => {
                return Err(
                    "`auth` conflicts with a Kong authentication plugin; remove one of them".to_owned(),
                );
            }
            "external_auth" if route.action.external_auth.is_some() => {
                return Err("`external_auth` conflicts with `auth-url`; remove one of them".to_owned());
            }
            "external_auth" => {
                route.action.to_mut().external_auth = self.policies[policy]
                    .auth_service
                    .clone()
                    .map(|service| Box::new((service, setting.clone())));
            }
            _ => {}
        }
        route.policy_settings.push((key, setting));
        outcome
    }

    fn close(&mut self, policy: usize, problem: &str) {
        let message = format!("{problem} ({} rejects requests with 503)", self.route.origin());
        let name = self.policies[policy].object.name;
        self.proxy_route.policy_error = Some(format!("RoutePolicy `{name}`: {message}"));
        self.report(policy, &message);
    }

    /// Records `message` for the targets through which `policy` applies to the route.
    fn report(&mut self, policy: usize, message: &str) {
        for target in self.attached.iter().filter(|(index, _)| *index == policy) {
            self.problems
                .entry(*target)
                .or_default()
                .insert(message.to_owned());
        }
    }
}

/// Whether `policy` sets the key at the dotted `path`.
fn has_path(policy: &Policy<'_>, path: &str) -> bool {
    let mut keys = path.split('.');
    let setting = keys.next().and_then(|key| policy.settings.get(key));
    setting.is_some_and(|setting| keys.try_fold(setting, |item, key| item.get(key)).is_some())
}

/// Replaces each `SERVICE` or `SERVICE:PORT` in `llm.models` with the upstream of that backend of `action`. Only the route's own
/// backends are accepted, so that the limits, plugins and grants of a Service always apply.
fn resolve_models(llm: &mut Item, action: &Action) -> Result<(), String> {
    let Some(written) = llm.take("models").filter(|_| action.upstreams().next().is_some()) else {
        return Ok(());
    };
    let mut models = Item::section(written.origin());
    for (model, backend) in written.entries() {
        let backend = backend.as_text().unwrap_or_default();
        let mut upstreams = action.backends.iter().filter_map(|one| one.upstream.as_ref());
        let Some(upstream) = upstreams.find(|one| {
            backend == one.service.name || backend == format!("{}:{}", one.service.name, one.port)
        }) else {
            let shown = sanitize_for_message(backend);
            return Err(format!(
                "llm.models: `{shown}` is not a backend of the rule; create the Service, and add it to `backendRefs`, with `weight: 0` if it serves only this model"
            ));
        };
        models.set(model, upstream.name());
    }
    llm.put("models", models);
    Ok(())
}
