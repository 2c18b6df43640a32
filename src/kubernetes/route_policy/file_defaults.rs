//! Reports routes that lack an access control of the file's `all_routes`, which applies only to the routes of that file.

use std::collections::HashMap;

use weir_config::{Config, RouteConfig};

use super::policies::RoutePolicies;
use crate::report::Diagnostics;
use crate::route_model::Route;
use crate::route_table::RouteTable;

impl RoutePolicies<'_> {
    /// Reports each route of `config` that forwards requests without an access control that `node` has in `all_routes`.
    pub(crate) fn report_unapplied_defaults(
        &self,
        table: &RouteTable<'_>,
        routes: &[Route<'_>],
        config: &Config,
        node: &Config,
        diagnostics: &mut Diagnostics,
    ) {
        for key in &node.extensions.default_access_keys {
            let served: HashMap<_, _> = config.routes.iter().map(|route| (&route.name, route)).collect();
            for one in &table.routes {
                let Some(((route, rule), served)) = one.source_rule.zip(served.get(&one.name)) else {
                    continue;
                };
                let route = &routes[route];
                let mut policies = self.policies_for(one, route, &route.rules[rule]).into_iter();
                // `auth: off` declares that a route is public.
                let is_declared =
                    policies.any(|(policy, _)| self.policies[policy].settings.contains_key("auth"));
                if let Some(remedy) = remedy_if_missing(key, served, is_declared)
                    && served.upstreams().next().is_some()
                    && !one.matches.iter().all(|matched| matched.path.is_acme_challenge())
                {
                    let message = format!(
                        "`all_routes.{key}` of the configuration file does not apply to this route; {remedy}, or move the key to the routes of the file"
                    );
                    diagnostics.warn_unenforced(route.key(), message);
                }
            }
        }
    }
}

/// Returns a remedy if `route` has no access control of the same type as `key`.
fn remedy_if_missing(key: &str, route: &RouteConfig, is_auth_declared: bool) -> Option<&'static str> {
    let terms = &route.terms;
    match key {
        "ip_restriction" => terms
            .ip_restriction
            .is_none()
            .then_some("restrict addresses with an annotation or a plugin"),
        "user_agents" => terms
            .user_agents
            .is_none()
            .then_some("attach a `bot-detection` plugin"),
        _ if is_auth_declared
            || route.auth.is_some()
            || terms.basic_auth.is_some()
            || terms.external_auth.is_some() =>
        {
            None
        }
        _ => Some("attach a RoutePolicy with `auth`"),
    }
}
