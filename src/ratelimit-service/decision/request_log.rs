//! Debug events for requests to the rate limit service, correlated by `request_id`.
//!
//! The key of a check and the values of descriptors may be secrets and are never logged. Neither are parse errors, which quote the request.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use http::{HeaderMap, HeaderName, HeaderValue, Response};
use weir_node::history::RequestDetails;
use weir_telemetry::log::{debug, debug_enabled, truncated};

use super::answer::{LimitStatus, ServiceDecision};
use crate::descriptors::tree::Entry;

const LOG_TARGET: &str = "weir::request::ratelimit";
static X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Logs the debug events of one request. The default value logs nothing.
#[derive(Clone, Default)]
pub(crate) struct RequestLog {
    /// The request ID; `None` unless debug logging was enabled when the request arrived.
    request_id: Option<Arc<str>>,
    /// The caller's `X-Request-Id`.
    given_id: Option<HeaderValue>,
}

impl RequestLog {
    /// Uses the caller's `X-Request-Id`, or a sequence number if there is none.
    #[inline]
    pub(crate) fn new(headers: &HeaderMap) -> Self {
        let given_id = headers
            .iter()
            .find(|(name, _)| **name == X_REQUEST_ID)
            .map(|(_, id)| id.clone());
        let request_id = debug_enabled().then(|| request_id(given_id.as_ref()));
        Self { request_id, given_id }
    }

    /// Returns the attributes to remember if the request is denied.
    pub(crate) fn details(&self) -> RequestDetails<'_> {
        RequestDetails {
            id: self.given_id.as_ref().map_or(&[], HeaderValue::as_bytes),
            ..RequestDetails::default()
        }
    }

    /// Logs the decision for each of `descriptors`. A check of a rule has no descriptors and no `domain`.
    #[inline]
    pub(crate) fn log_result<'e>(
        &self,
        decision: &ServiceDecision,
        domain: Option<&str>,
        mut descriptors: impl Iterator<Item = &'e [Entry]>,
    ) {
        if let Some(id) = &self.request_id {
            log_decision(id, decision, domain, &mut descriptors);
        }
    }

    /// Logs the final response status. This includes requests that were rejected before any decision.
    #[inline]
    pub(crate) fn log_response<B>(&self, response: &Response<B>) {
        if let Some(id) = &self.request_id {
            log_response_status(id, response.status().as_u16(), response.headers());
        }
    }
}

#[cold]
fn request_id(given: Option<&HeaderValue>) -> Arc<str> {
    static NEXT_REQUEST_NUMBER: AtomicU64 = AtomicU64::new(1);
    let given = given.and_then(|id| id.to_str().ok());
    match given.filter(|id| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_graphic())) {
        Some(id) => truncated(id).into(),
        None => format!("ratelimit-{}", NEXT_REQUEST_NUMBER.fetch_add(1, Relaxed)).into(),
    }
}

#[cold]
fn log_decision(
    request_id: &str,
    decision: &ServiceDecision,
    domain: Option<&str>,
    descriptors: &mut dyn Iterator<Item = &[Entry]>,
) {
    for (descriptor, status) in decision.statuses.iter().enumerate() {
        let keys = descriptors.next().map(|entries| {
            let keys: Vec<_> = entries.iter().map(|(key, _)| truncated(key)).collect();
            keys.join(",")
        });
        debug!(
            target: LOG_TARGET,
            request_id,
            domain = domain.map(truncated),
            descriptor,
            keys = keys.as_deref().map(truncated),
            rule = [&status.rule, &status.limit_name].into_iter().find(|name| !name.is_empty()),
            outcome = outcome_label(decision, status),
            reason = status.is_over_limit.then_some(decision.denial_reason),
            window = status.window.map(|window| window.label()),
            limit = status.window.map(|window| window.limit),
            remaining = status.window.map(|window| window.remaining),
            reset_seconds = status.window.map(|window| window.reset_seconds),
            "rate limit decision"
        );
    }
}

fn outcome_label(decision: &ServiceDecision, status: &LimitStatus) -> &'static str {
    match status.window {
        _ if status.is_over_limit => "denied",
        None if status.is_unlimited => "unlimited",
        None => "no-limit",
        Some(_) if decision.is_denied && decision.counts_all_or_none => "not-counted",
        Some(_) => "admitted",
    }
}

#[cold]
fn log_response_status(request_id: &str, status: u16, headers: &HeaderMap) {
    // Only errors have `grpc-status` in the headers; a successful call has it in the trailers.
    let grpc_status = headers.get("grpc-status").and_then(|code| code.to_str().ok());
    debug!(target: LOG_TARGET, request_id, status, grpc_status, "request finished");
}
