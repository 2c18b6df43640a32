//! Debug events that follow a request through the proxy, correlated by `request_id`.
//!
//! Each function is one level check on the request path; fields are computed out of line. Events never contain credentials,
//! query strings or limit keys. Client-supplied text is recorded as a string field, which subscribers quote and escape.

use http::{Request, StatusCode};
use weir_auth::{Caller, TokenRejection};
use weir_core::decide::Outcome;
use weir_telemetry::log::{REQUEST_TARGET, debug, if_debug, truncated};

use super::admission::state::Bill;
use super::request::context::Received;
use super::response::reply::Said;
use crate::local_reply::Refusal;
use crate::protocol::body::Inbound;
use crate::route::RouteState;
use crate::telemetry::access_log::Verdict;

/// Logs the arrival of a request, before it is validated.
#[inline]
pub(super) fn received(received: &Received<'_>, request: &Request<Inbound>) {
    if_debug(|| {
        debug!(
            target: REQUEST_TARGET,
            request_id = id(received),
            client = %received.client_ip(request.headers()),
            method = truncated(request.method().as_str()),
            path = truncated(request.uri().path()),
            version = ?received.version,
            "request received"
        );
    });
}

/// Logs the result of route matching.
#[inline]
pub(super) fn routed(received: &Received<'_>, host: &str, route: Option<&RouteState>) {
    if_debug(move || {
        let request_id = id(received);
        match route {
            Some(route) => debug!(target: REQUEST_TARGET, request_id, route = route.name, "route matched"),
            None => debug!(target: REQUEST_TARGET, request_id, host = truncated(host), "no route matched"),
        }
    });
}

/// Logs the consumer that authentication found.
#[inline]
pub(super) fn identified(received: &Received<'_>, caller: &Caller<'_>) {
    if_debug(|| {
        debug!(
            target: REQUEST_TARGET,
            request_id = id(received),
            consumer = &*caller.consumer.name,
            anonymous = caller.is_anonymous(),
            "consumer identified"
        );
    });
}

/// Logs why the request's JWT was rejected.
pub(super) fn token_rejected(received: &Received<'_>, reason: TokenRejection) {
    if_debug(
        || debug!(target: REQUEST_TARGET, request_id = id(received), reason = reason.label(), "JWT rejected"),
    );
}

/// Logs the limit decision: one event for each window that was checked.
#[inline]
pub(super) fn limited(received: &Received<'_>, bill: &Bill<'_>) {
    if_debug(|| log_decision(received, bill));
}

fn log_decision(received: &Received<'_>, bill: &Bill<'_>) {
    let (request_id, shared) = (id(received), received.shared());
    for rule in bill.shadowed(shared) {
        debug!(target: REQUEST_TARGET, request_id, rule, outcome = "shadow-denied", "rate limit decision");
    }
    let Some(decision) = &bill.decision else {
        match bill.verdict(shared) {
            Some(Verdict::Denied(denial)) => debug!(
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

/// Logs the final status and its source. `said` is `None` if the client disconnected before there was a response.
#[inline]
pub(super) fn finished(received: &Received<'_>, status: StatusCode, said: Option<&Said>) {
    if_debug(move || {
        let (source, refusal) = match said {
            Some(Said::Upstream(_)) => ("upstream", None),
            Some(Said::Route) => ("route", None),
            Some(Said::Weir(refusal)) => ("weir", Some(refusal)),
            None => ("client-disconnect", None),
        };
        let error = match refusal {
            Some(Refusal::Upstream(error)) => Some(error.to_string()),
            _ => None,
        };
        debug!(
            target: REQUEST_TARGET,
            request_id = id(received),
            status = status.as_u16(),
            source,
            reason = refusal.map(Refusal::message),
            error,
            duration = ?received.started.elapsed(),
            "request finished"
        );
    });
}

fn id<'r>(received: &'r Received<'_>) -> &'r str {
    received.request_id.to_str().unwrap_or_default()
}
