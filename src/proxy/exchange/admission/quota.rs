//! The quota route, which reports a caller's rate limit usage. Each rule is evaluated as if the caller had requested an
//! accessible route that uses the rule.

use std::borrow::Cow;

use weir_auth::Caller;
use weir_config::QuotaRule;
use weir_core::clients::parent_rule_name;
use weir_core::decide::Charge;
use weir_telemetry::clock::wall_clock;

use crate::exchange::auth::consumer::AuthenticatedRequest;
use crate::rate_limit::charge::{MatchTarget, RequestAttrs, quota};
use crate::route::{RouteState, meets_conditions};

/// Returns the usage of `rules` as JSON. `subject` is the request as the quota route sees it.
#[cold]
pub(crate) fn usage_json(
    authed: &AuthenticatedRequest<'_, '_>,
    subject: &RequestAttrs<'_>,
    rules: &[QuotaRule],
) -> Vec<u8> {
    let charges = rules.iter().filter_map(|rule| find_charge(authed, subject, rule));
    quota::to_json(charges, authed.routed.context.shared().limiter(), wall_clock())
}

/// Returns the caller's charge under `rule`, on the first route with that rule that the caller can access.
fn find_charge(
    authed: &AuthenticatedRequest<'_, '_>,
    subject: &RequestAttrs<'_>,
    rule: &QuotaRule,
) -> Option<Charge> {
    let shared = authed.routed.context.shared();
    let admit = |route: usize| authorize_route(authed, subject, route);
    if rule.needs_access_to_all_routes && !rule.routes.iter().all(|(route, _)| admit(*route).is_some()) {
        return None;
    }
    for &(index, upstream) in &rule.routes {
        let matches = &shared.config().routes.get(index)?.matches;
        let is_met = |one| meets_conditions(one, subject.headers, subject.query);
        let is_matched = !rule.has_client_chosen_key || matches.iter().any(is_met);
        let Some((route, caller)) = is_matched.then(|| admit(index)).flatten() else {
            continue;
        };
        let mut upstreams = route.destinations().filter(|to| to.upstream().is_some());
        let destination = upstreams.nth(upstream).unwrap_or(&route.destination);
        let plan = &destination.charge_plan;
        let headers = if plan.identity_headers().is_empty() {
            Cow::Borrowed(subject.headers)
        } else {
            let uri = authed.routed.request.uri();
            Cow::Owned(destination.with_identity_headers(subject.headers, uri, caller.as_ref()))
        };
        let route_subject = RequestAttrs {
            caller,
            headers: &headers,
            // No `path:` selector matches this.
            path: "",
            target: MatchTarget::Quota(rule),
            ..*subject
        };
        let Some(charges) = plan.quota_charges(&route_subject, shared.hasher()) else {
            continue;
        };
        let with_rule = |charge: &Charge| Some((*charge, shared.rules.get(charge.rule)?));
        let mut charged = charges.iter().filter_map(with_rule);
        let mut candidates = charged.clone();
        if let Some((charge, _)) = candidates.find(|(_, one)| parent_rule_name(one) == rule.name) {
            return Some(charge);
        }
        // The rule produced no charge. Try the next route only if another rule of a `one_of` set may have replaced it here;
        // otherwise the rule does not select the caller.
        charged.find(|(_, one)| one.one_of.is_some())?;
    }
    None
}

/// Returns the route at `index`, and the caller as identified by that route's authentication. Returns `None` if the route would
/// reject the client.
fn authorize_route<'c>(
    authed: &AuthenticatedRequest<'_, 'c>,
    subject: &RequestAttrs<'_>,
    index: usize,
) -> Option<(&'c RouteState, Option<Caller<'c>>)> {
    let (context, shared) = (authed.routed.context, authed.routed.context.shared());
    let route = shared.routes.get(index)?;
    let listeners = &shared.config().routes.get(index)?.listeners;
    // Skip routes that only other listeners serve. Those listeners may be private, or trust other client certificates.
    let listener = shared.config().listen.get(context.listener_index)?.name.as_ref();
    let is_reachable = listeners.is_empty() || listener.is_some_and(|name| listeners.contains(name));
    if !(is_reachable && route.admits_address(subject.client_ip) && route.admits_user_agent(subject.headers))
    {
        return None;
    }
    let Some(authentication) = &route.authentication else {
        return Some((route, None));
    };
    let quota_authentication = authed.routed.route.authentication.as_ref()?;
    let proof = (quota_authentication, authed.caller.as_ref()?);
    let headers_and_query = (subject.headers, subject.query);
    let caller = authentication.reverify_caller(&shared.consumers, proof, headers_and_query, wall_clock)?;
    Some((route, Some(caller)))
}
