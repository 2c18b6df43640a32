//! The admission step: charges a request to its limits.

use std::ops::ControlFlow;

use http::HeaderMap;
use weir_node::{AttemptResult, PendingDecision};
use weir_telemetry::clock::wall_clock;

use super::quota;
use super::state::{RateLimitState, wait};
use super::target::ForwardTarget;
use crate::exchange::auth::consumer::AuthenticatedRequest;
use crate::exchange::debug_events;
use crate::exchange::llm::charges::apply_endpoint;
use crate::exchange::report::RequestReport;
use crate::exchange::response::reply::LocalReply;
use crate::local_reply::Rejection;
use crate::protocol::headers::forwarded::{X_FORWARDED_HOST, X_REAL_IP};
use crate::rate_limit::charge::{Charges, RequestAttrs};
use crate::route::policy::authentication;
use crate::route::{Destination, DirectResponse, RequestHost, RouteOutcome};
use crate::runtime::deferred::{Deferred, ready_later, ready_now};

/// A future for the target of a request, or for the local reply that Weir sends instead.
pub(crate) type AdmissionFuture<'r, 'c> = Deferred<'r, Result<ForwardTarget<'c>, LocalReply>>;

/// A request whose rate limit decision may have to wait.
struct PendingAdmission<'c> {
    charges: Charges,
    route_action: RouteOutcome<'c>,
    /// The result of the first decision attempt. `None` if no attempt was made, because the charges first have to be derived
    /// from rule options.
    pending_decision: Option<PendingDecision>,
}

/// Charges a request for `destination` to its rate limits, and returns a future for its forwarding target. The result is a
/// local reply instead if a limit denies the request or the route has a fixed response.
pub(crate) fn admit<'r, 'c>(
    authed: AuthenticatedRequest<'r, 'c>,
    destination: &'c Destination,
    limits: &'r mut RateLimitState<'c>,
) -> AdmissionFuture<'r, 'c> {
    let context = authed.routed.context;
    let admitted = match try_admit(&authed, destination, limits) {
        Ok(ControlFlow::Continue(undecided)) => {
            return ready_later(async move {
                let admitted = finish_admission(&authed, destination, undecided, limits).await;
                debug_events::log_decision_if_enabled(context, limits);
                admitted
            });
        }
        Ok(ControlFlow::Break(step)) => resolve_forward_target(&authed, step),
        Err(reply) => Err(reply),
    };
    debug_events::log_decision_if_enabled(context, limits);
    ready_now(admitted)
}

/// Admits the request if that needs no wait.
fn try_admit<'c>(
    authed: &AuthenticatedRequest<'_, 'c>,
    destination: &'c Destination,
    limits: &mut RateLimitState<'c>,
) -> Result<ControlFlow<RouteOutcome<'c>, PendingAdmission<'c>>, LocalReply> {
    let (routed, plan) = (&authed.routed, &destination.charge_plan);
    if plan.is_empty() {
        return Ok(ControlFlow::Break(routed.action(destination)?));
    }
    let (context, shared) = (routed.context, routed.context.shared());
    let host = RequestHost::new(routed.host);
    let subject = request_attrs(authed, destination, &host);
    let mut charges = limits.build_charges(context, plan, &subject)?;
    if let Some(endpoint) = authed.llm_endpoint {
        // A deployment can have any name, so a denylist that names its model must still apply.
        let named = RequestAttrs {
            llm_model: authed.llm_body_model,
            ..request_attrs(authed, destination, &host)
        };
        if named.llm_model.is_some()
            && plan
                .charges(&named, shared.hasher(), &mut Default::default())
                .is_err()
        {
            limits.build_charges(context, plan, &named)?;
        }
        limits.usage_meter = apply_endpoint(authed, *endpoint, &mut charges)?;
    }
    if let Some(rules) = plan.quota_rules() {
        let body = quota::usage_json(authed, &subject, rules);
        return Err(route_reply(authed, Box::new(DirectResponse::private_json(body))));
    }
    if charges.is_empty() {
        return Ok(ControlFlow::Break(routed.action(destination)?));
    }
    let now = wall_clock();
    shared.limiter().prefetch(&charges, now);
    // Compute the action while the counters are prefetched. Doing so before the decision means that a request that cannot be
    // forwarded is not counted.
    let step = routed.action(destination)?;
    let mut pending = None;
    if plan.is_enforced_at_fixed_cost() {
        match shared.decider().try_decide(&charges, now) {
            AttemptResult::Decided(decision) => {
                limits.record_decision(context, decision, &charges, plan, &subject)?;
                return Ok(ControlFlow::Break(step));
            }
            AttemptResult::Pending(attempted) => pending = Some(attempted),
        }
    }
    Ok(ControlFlow::Continue(PendingAdmission {
        charges,
        route_action: step,
        pending_decision: pending,
    }))
}

async fn finish_admission<'c>(
    authed: &AuthenticatedRequest<'_, 'c>,
    destination: &'c Destination,
    undecided: PendingAdmission<'c>,
    limits: &mut RateLimitState<'c>,
) -> Result<ForwardTarget<'c>, LocalReply> {
    let (routed, plan, charges) = (&authed.routed, &destination.charge_plan, &undecided.charges);
    let (context, request) = (routed.context, routed.request);
    let decision = match undecided.pending_decision {
        Some(pending) => wait(context, charges, pending, &mut limits.slots).await,
        None => {
            let deciding = limits.decide_shadow_or_variable_cost(
                context,
                charges,
                plan,
                request,
                authed.caller.as_ref(),
            );
            deciding.await
        }
    };
    let host = RequestHost::new(routed.host);
    let subject = request_attrs(authed, destination, &host);
    limits.record_decision(context, decision, charges, plan, &subject)?;
    resolve_forward_target(authed, undecided.route_action)
}

/// Returns the request attributes that rules use.
pub(super) fn request_attrs<'a>(
    authed: &'a AuthenticatedRequest<'_, '_>,
    destination: &'a Destination,
    host: &'a RequestHost<'a>,
) -> RequestAttrs<'a> {
    RequestAttrs {
        caller: authed.caller.clone(),
        llm_model: authed.llm_model,
        body_fields: authed.body_fields,
        ..authed.routed.request_attrs(destination, host)
    }
}

/// Returns the target of an admitted request, or the response of its route.
fn resolve_forward_target<'c>(
    authed: &AuthenticatedRequest<'_, 'c>,
    step: RouteOutcome<'c>,
) -> Result<ForwardTarget<'c>, LocalReply> {
    match step {
        RouteOutcome::Forward(..) if authed.routed.context.is_forward_auth => {
            Err(route_reply(authed, Box::default()))
        }
        RouteOutcome::Forward(forwarding, path) => Ok(ForwardTarget {
            route: authed.routed.route,
            forwarding,
            path,
            forwarded_prefix: forwarding
                .forwarded_prefix(authed.routed.path_match, authed.routed.path.normal()),
            caller: authed.caller.clone(),
            body: None,
        }),
        RouteOutcome::Respond(reply) => Err(route_reply(authed, reply)),
        RouteOutcome::Reject(status) => Err(Rejection::NoUpstream(status).into()),
    }
}

/// Returns the `response` of a route as a reply. Under forward auth, a 2xx response admits the request, and describes its client.
/// The proxy relays any other response to that client.
fn route_reply(authed: &AuthenticatedRequest<'_, '_>, mut response: Box<DirectResponse>) -> LocalReply {
    if authed.routed.context.is_forward_auth && response.is_success() {
        response.add_headers(forward_auth_headers(authed));
    }
    LocalReply::Route(response)
}

/// Returns the headers with which Weir would describe the client to an upstream. The proxy that sent the forward auth
/// subrequest can copy them to the original request.
fn forward_auth_headers(authed: &AuthenticatedRequest<'_, '_>) -> HeaderMap {
    let (context, request) = (authed.routed.context, authed.routed.request.headers());
    let mut headers = HeaderMap::new();
    authentication::set_consumer_headers(authed.caller.as_ref(), &mut headers);
    let client = context
        .connection
        .peer()
        .format_address(context.client_ip(request));
    headers.insert(X_REAL_IP, client.into_owned());
    headers.extend(
        request
            .get(X_FORWARDED_HOST)
            .map(|host| (X_FORWARDED_HOST, host.clone())),
    );
    if let Some(service) = authed.routed.route.external_auth.as_deref() {
        let copied = request
            .iter()
            .filter(|(name, _)| service.config.copy_headers.contains(name));
        headers.extend(copied.map(|(name, value)| (name.clone(), value.clone())));
    }
    headers
}

/// Admits an authenticated request for `destination`.
#[inline]
pub(crate) fn dispatch_admission<'r, 'c>(
    authed: AuthenticatedRequest<'r, 'c>,
    destination: &'c Destination,
    report: &'r mut RequestReport<'c>,
) -> AdmissionFuture<'r, 'c> {
    report.set_destination(destination);
    if destination.charge_plan.identity_headers().is_empty() {
        return admit(authed, destination, &mut report.limits);
    }
    ready_later(async move {
        let request = authed.with_identity_headers(destination);
        let mut authed = authed;
        authed.routed.request = &request;
        admit(authed, destination, &mut report.limits).await
    })
}
