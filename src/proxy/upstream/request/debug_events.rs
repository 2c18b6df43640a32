//! Debug events for endpoint selection and retries. They follow the same conventions as `exchange::debug_events`.

use std::fmt::Display;

use weir_telemetry::log::{REQUEST_TARGET, debug, run_if_debug_enabled};

use super::retry::ForwardParams;
use crate::upstream::load_balancer::worker::WorkerUpstream;
use crate::upstream::pool::endpoint_pool::EndpointPool;

/// Logs the endpoint of the next attempt, and whether its connection was used before.
#[inline]
pub(crate) fn log_selected_endpoint(
    params: &ForwardParams<'_>,
    upstream: &WorkerUpstream,
    pool: &EndpointPool,
    reused: bool,
) {
    run_if_debug_enabled(move || {
        debug!(
            target: REQUEST_TARGET,
            request_id = request_id_str(params),
            upstream = upstream.state.config.name,
            endpoint = pool.endpoint.name,
            reused,
            mirror = params.is_mirror.then_some(true),
            "endpoint selected"
        );
    });
}

/// Logs that the attempt on the endpoint of `pool` failed, and that another attempt follows.
#[inline]
pub(crate) fn log_retry(params: &ForwardParams<'_>, pool: &EndpointPool, reason: &dyn Display) {
    run_if_debug_enabled(|| {
        debug!(
            target: REQUEST_TARGET,
            request_id = request_id_str(params),
            endpoint = pool.endpoint.name,
            reason = reason.to_string(),
            mirror = params.is_mirror.then_some(true),
            "retrying request"
        );
    });
}

/// Logs that the retry budget prevented a retry.
#[inline]
pub(crate) fn log_retry_budget_exhausted(params: &ForwardParams<'_>) {
    run_if_debug_enabled(move || {
        debug!(
            target: REQUEST_TARGET,
            request_id = request_id_str(params),
            reason = "retry budget exhausted",
            mirror = params.is_mirror.then_some(true),
            "not retrying request"
        );
    });
}

fn request_id_str<'r>(params: &ForwardParams<'r>) -> &'r str {
    params.request_id.to_str().unwrap_or_default()
}
