//! Debug events that follow a request through the proxy, correlated by `request_id`.
//!
//! Each function is one level check on the request path; fields are computed out of line. Events never contain credentials,
//! query strings or limit keys. Client-supplied text is recorded as a string field, which subscribers quote and escape.

use http::{Request, StatusCode};
use weir_auth::{Caller, TokenRejection};
use weir_core::decide::Outcome;
use weir_telemetry::log::{REQUEST_TARGET, debug, run_if_debug_enabled, truncated};

use super::admission::state::RateLimitState;
use super::request::context::RequestContext;
use super::response::reply::ResponseOrigin;
use crate::local_reply::Rejection;
use crate::protocol::body::InboundBody;
use crate::route::RouteState;
use crate::telemetry::access_log::LimitDecision;

/// Logs the arrival of a request, before it is validated.
#[inline]
pub(super) fn log_request_received(context: &RequestContext<'_>, request: &Request<InboundBody>) {
    run_if_debug_enabled(|| {
        debug!(
            target: REQUEST_TARGET,
            request_id = request_id_text(context),
            client = %context.client_ip(request.headers()),
            method = truncated(request.method().as_str()),
            path = truncated(request.uri().path()),
            version = ?context.version,
            "request received"
        );
    });
}

/// Logs the result of route matching.
#[inline]
pub(super) fn log_route_matched(context: &RequestContext<'_>, host: &str, route: Option<&RouteState>) {
    run_if_debug_enabled(move || {
        let request_id = request_id_text(context);
        match route {
            Some(route) => debug!(target: REQUEST_TARGET, request_id, route = route.name, "route matched"),
            None => debug!(target: REQUEST_TARGET, request_id, host = truncated(host), "no route matched"),
        }
    });
}

/// Logs the consumer that authentication found.
#[inline]
pub(super) fn log_consumer_identified(context: &RequestContext<'_>, caller: &Caller<'_>) {
    run_if_debug_enabled(|| {
        debug!(
            target: REQUEST_TARGET,
            request_id = request_id_text(context),
            consumer = &*caller.consumer.name,
            anonymous = caller.is_anonymous(),
            "consumer identified"
        );
    });
}

/// Logs why the request's JWT was rejected.
pub(super) fn log_token_rejected(context: &RequestContext<'_>, reason: TokenRejection) {
    run_if_debug_enabled(
        || debug!(target: REQUEST_TARGET, request_id = request_id_text(context), reason = reason.label(), "JWT rejected"),
    );
}

/// Logs the limit decision: one event for each window that was checked.
#[inline]
pub(super) fn log_decision_if_enabled(context: &RequestContext<'_>, limits: &RateLimitState<'_>) {
    run_if_debug_enabled(|| log_decision(context, limits));
}

fn log_decision(context: &RequestContext<'_>, limits: &RateLimitState<'_>) {
    let (request_id, shared) = (request_id_text(context), context.shared());
    for rule in limits.shadow_denying_rules(shared) {
        debug!(target: REQUEST_TARGET, request_id, rule, outcome = "shadow-denied", "rate limit decision");
    }
    let Some(decision) = &limits.decision else {
        match limits.access_log_decision(shared) {
            Some(LimitDecision::Denied(denial)) => debug!(
                target: REQUEST_TARGET,
                request_id,
                rule = denial.rule,
                outcome = "denied",
                reason = denial.reason,
                "rate limit decision"
            ),
            _ => debug!(target: REQUEST_TARGET, request_id, "no rate limit applied"),
        }
        return;
    };
    for (index, state) in decision.windows.iter().enumerate() {
        let (outcome, reason) = match decision.outcome {
            Outcome::Admitted => ("admitted", None),
            Outcome::Denied { window } if window == index => ("denied", Some(decision.reason.label())),
            // Another window denied the request, so this one was not charged.
            Outcome::Denied { .. } => ("not-counted", None),
        };
        debug!(
            target: REQUEST_TARGET,
            request_id,
            rule = shared.rules.get(state.rule).map(|rule| rule.name.as_str()),
            outcome,
            reason,
            window = state.label(),
            limit = state.limit,
            remaining = state.remaining,
            reset_seconds = state.reset_seconds,
            "rate limit decision"
        );
    }
}

/// Logs the final status and its source. `origin` is `None` if the client disconnected before there was a response.
#[inline]
pub(super) fn log_request_finished(
    context: &RequestContext<'_>,
    status: StatusCode,
    origin: Option<&ResponseOrigin>,
) {
    run_if_debug_enabled(move || {
        let (source, rejection) = match origin {
            Some(ResponseOrigin::Upstream(_)) => ("upstream", None),
            Some(ResponseOrigin::Route) => ("route", None),
            Some(ResponseOrigin::Rejection(rejection)) => ("weir", Some(rejection)),
            None => ("client-disconnect", None),
        };
        let error = match rejection {
            Some(Rejection::Upstream(error)) => Some(error.to_string()),
            _ => None,
        };
        debug!(
            target: REQUEST_TARGET,
            request_id = request_id_text(context),
            status = status.as_u16(),
            source,
            reason = rejection.map(Rejection::default_message),
            error,
            duration = ?context.started_at.elapsed(),
            "request finished"
        );
    });
}

fn request_id_text<'r>(context: &'r RequestContext<'_>) -> &'r str {
    context.request_id.to_str().unwrap_or_default()
}
