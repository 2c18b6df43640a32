//! Applies the policies to the proxy routes, and closes each route on which one cannot be enforced.

use std::collections::BTreeMap;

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
            let route = &routes[route];
            let attached = self.policies_for(one, route, &route.rules[rule]);
            self.used_targets.extend(&attached);
            let policies = attached.iter().map(|(policy, _)| &self.policies[*policy]);
            let mut target = Target {
                proxy_route: one,
                route,
                diagnostics,
            };
            for (key, (setting, policy)) in target.merge_settings(policies) {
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
        let mut attached: Vec<_> = self.targets.inherited_by(one).collect();
        attached.sort_by_key(|(policy, target)| {
            self.policies[*policy].object.spec.target_refs[*target]
                .section_name
                .is_some()
        });
        for section in [None, Some(&*rule.label)] {
            attached.extend(self.targets.for_target(route.kind, route.name, section));
        }
        attached
    }
}

/// A proxy route while its policies are applied.
struct Target<'t, 'r> {
    proxy_route: &'t mut ProxyRoute<'r>,
    route: &'t Route<'t>,
    diagnostics: &'t mut Diagnostics,
}

impl Target<'_, '_> {
    /// Returns each merged setting, with the last policy that contributed to it.
    fn merge_settings<'p>(
        &mut self,
        policies: impl Iterator<Item = &'p Policy<'p>>,
    ) -> BTreeMap<&'static str, (Item, &'p Policy<'p>)> {
        let mut merged = BTreeMap::new();
        for policy in policies {
            if !policy.errors.is_empty() {
                let name = policy.object.name;
                self.proxy_route.policy_error = Some(format!(
                    "RoutePolicy `{name}` is invalid, so requests are rejected with 503"
                ));
            }
            for (key, own) in &policy.settings {
                let (setting, source) = merged.entry(*key).or_insert_with(|| (own.clone(), policy));
                let other = source.object.name;
                match merge(key, setting, own) {
                    Ok(combined) => (*setting, *source) = (combined, policy),
                    Err(MergeError::Overridden) => {
                        let message = format!("`{key}` is ignored where RoutePolicy `{other}` sets it");
                        self.diagnostics.unenforced.add(policy.key(), message);
                    }
                    Err(MergeError::Conflict(path)) => {
                        self.close(policy, &format!("`{path}` conflicts with RoutePolicy `{other}`; remove it, or use the same value or a subset of its entries"));
                    }
                }
            }
        }
        merged
    }

    fn add_setting(
        &mut self,
        key: &'static str,
        mut setting: Item,
        policy: &Policy<'_>,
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
                route.action.to_mut().external_auth = policy
                    .auth_service
                    .clone()
                    .map(|service| Box::new((service, setting.clone())));
            }
            _ => {}
        }
        route.policy_settings.push((key, setting));
        outcome
    }

    fn close(&mut self, policy: &Policy<'_>, problem: &str) {
        let message = format!("{problem} ({} rejects requests with 503)", self.route.origin());
        self.proxy_route.policy_error = Some(format!("RoutePolicy `{}`: {message}", policy.object.name));
        self.diagnostics.unenforced.add(policy.key(), message);
    }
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
                "llm.models: `{shown}` is not a backend of the rule; add it to `backendRefs`"
            ));
        };
        models.set(model, upstream.name());
    }
    llm.put("models", models);
    Ok(())
}
