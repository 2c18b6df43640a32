//! Reports the rules that need authentication on one listener, and none on another.

use std::collections::BTreeSet;

use super::policies::RoutePolicies;
use crate::gateway_api::attachment::ListenerId;
use crate::gateway_api::{Attachment, Gateway};
use crate::kong::KongConfig;
use crate::report::Diagnostics;
use crate::route_model::Route;
use crate::route_table::{ProxyRoute, RouteTable};

impl RoutePolicies<'_> {
    /// Reports each rule in `table` that forwards requests without authentication, although a listener requires it for the route.
    pub(crate) fn report_open_listeners(
        &self,
        table: &RouteTable<'_>,
        (routes, attachments): (&[Route<'_>], &[Vec<Attachment>]),
        gateways: &[Gateway<'_>],
        kong: &KongConfig,
        diagnostics: &mut Diagnostics,
    ) {
        let protected = self.protected_listeners(gateways);
        if protected.is_empty() {
            return;
        }
        for one in &table.routes {
            let Some((index, rule)) = one.source_rule else {
                continue;
            };
            let (route, rule) = (&routes[index], &routes[index].rules[rule]);
            let mut policies = self.policies_for(one, route, rule).into_iter();
            // `auth: off` declares that a route is public.
            if !is_open(one, kong)
                || rule.is_https_bootstrap()
                || policies.any(|(policy, _)| self.policies[policy].settings.contains_key("auth"))
            {
                continue;
            }
            let Some((gateway, listener)) = bypassed_listener(&attachments[index], gateways, &protected)
            else {
                continue;
            };
            let (gateway, listener) = (
                gateways[gateway].object.name,
                &gateways[gateway].listeners[listener].name,
            );
            for (open_gateway, port) in table.ports_of(one) {
                let (label, open_gateway) = (&rule.label, gateways[open_gateway].object.name);
                let message = format!(
                    "rule `{label}` needs no authentication on port {port} of Gateway `{open_gateway}`, although listener `{listener}` of Gateway `{gateway}` requires it; attach a RoutePolicy to the route or to all of Gateway `{open_gateway}`, or limit `parentRefs` to the protected listener"
                );
                diagnostics.warn_unenforced(route.key(), message);
            }
        }
    }

    /// Returns the listeners on which a policy requires authentication, whether or not they are served.
    fn protected_listeners(&self, gateways: &[Gateway<'_>]) -> BTreeSet<ListenerId> {
        let mut protected = BTreeSet::new();
        for (position, gateway) in gateways.iter().enumerate() {
            for (index, listener) in gateway.listeners.iter().enumerate() {
                let mut policies = self.targets.for_listener(gateway.object.name, listener);
                if policies.any(|(_, (policy, _))| self.policies[policy].rejects_anonymous_requests()) {
                    protected.insert((position, index));
                }
            }
        }
        protected
    }
}

/// Whether `route` forwards requests that nothing has authenticated.
pub(super) fn is_open(route: &ProxyRoute<'_>, kong: &KongConfig) -> bool {
    route.action.upstreams().next().is_some()
        && route.policy_error.is_none()
        && route.action.external_auth.is_none()
        && !kong.requires_auth(route.plugin_set_index)
}

/// Returns a protected listener that accepts a route with these `attachments`, or whose hosts a `ListenerSet` takes over for it.
fn bypassed_listener(
    attachments: &[Attachment],
    gateways: &[Gateway<'_>],
    protected: &BTreeSet<ListenerId>,
) -> Option<ListenerId> {
    attachments.iter().find_map(|attachment| {
        let position = attachment.gateway_index;
        let listeners = &gateways[position].listeners;
        let mut candidates = protected.range((position, 0)..(position + 1, 0)).copied();
        candidates.find(|(_, index)| {
            attachment.listener_indexes.iter().flatten().any(|attached| {
                let (own, other) = (&listeners[*attached], &listeners[*index]);
                let takes_over = own.listener_set_index.is_some()
                    && own.port == other.port
                    && other.hostname.covers(&own.hostname);
                attached == index || takes_over
            })
        })
    })
}
