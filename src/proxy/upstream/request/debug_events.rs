//! Debug events for endpoint selection and retries. They continue those of `exchange::debug_events`, under the same rules.

use std::fmt::Display;

use weir_telemetry::log::{REQUEST_TARGET, debug, if_debug};

use super::retry::Journey;
use crate::upstream::load_balancer::worker::Upstream;
use crate::upstream::pool::endpoint_pool::Pool;

/// Logs the endpoint of the next attempt, and whether its connection was used before.
#[inline]
pub(crate) fn selected(journey: &Journey<'_>, upstream: &Upstream, pool: &Pool, reused: bool) {
    if_debug(move || {
        debug!(
            target: REQUEST_TARGET,
            request_id = id(journey),
            upstream = upstream.state.config.name,
            endpoint = pool.endpoint.name,
            reused,
            mirror = journey.is_mirror.then_some(true),
            "endpoint selected"
        );
    });
}

/// Logs that the attempt on the endpoint of `pool` failed, and that another attempt follows.
#[inline]
pub(crate) fn retrying(journey: &Journey<'_>, pool: &Pool, reason: &dyn Display) {
    if_debug(|| {
        debug!(
            target: REQUEST_TARGET,
            request_id = id(journey),
            endpoint = pool.endpoint.name,
            reason = reason.to_string(),
            mirror = journey.is_mirror.then_some(true),
            "retrying request"
        );
    });
}

/// Logs that the retry budget prevented a retry.
#[inline]
pub(crate) fn budget_exhausted(journey: &Journey<'_>) {
    if_debug(move || {
        debug!(
            target: REQUEST_TARGET,
            request_id = id(journey),
            reason = "retry budget exhausted",
            mirror = journey.is_mirror.then_some(true),
            "not retrying request"
        );
    });
}

fn id<'r>(journey: &Journey<'r>) -> &'r str {
    journey.request_id.to_str().unwrap_or_default()
}
