//! The counters that one worker writes: its shard, and the responses of each route.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use http::StatusCode;
use weir_auth::TokenRejection;
use weir_telemetry::metrics::{LATENCY_BUCKETS, bucket_index, micros};

use super::labels::{AccessOutcome, CacheResult, RefusalReason, TransportFailure};

/// The names of a route and its upstream. Both are empty for requests without a route.
pub(crate) type RouteAndUpstreamNames = (String, String);

/// One worker's response counters for one route.
#[derive(Default)]
pub(crate) struct ResponseCounts {
    pub(crate) by_status_class: [Count; 5],
    pub(crate) by_latency: [Count; LATENCY_BUCKETS.len() + 1],
    pub(crate) latency_sum_micros: Count,
    /// Requests denied by a rate limit, whatever status their rule returns.
    pub(crate) rate_limited: Count,
}

impl ResponseCounts {
    /// Counts a response whose headers were ready `latency` after the request's headers arrived.
    pub(crate) fn add(&self, status: StatusCode, latency: Duration) {
        let class = usize::from(status.as_u16() / 100).clamp(1, 5) - 1;
        self.by_status_class[class].add(1);
        self.by_latency[bucket_index(latency)].add(1);
        self.latency_sum_micros.add(micros(latency));
    }
}

/// A number that one thread writes and others read, so it needs no read-modify-write instruction.
#[derive(Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self, amount: u64) {
        self.0.store(self.0.load(Relaxed).wrapping_add(amount), Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    pub(crate) fn sub(&self, amount: u64) {
        self.0.store(self.0.load(Relaxed).wrapping_sub(amount), Relaxed);
    }
}

/// Adds the counts of one worker to `sums`.
pub(crate) fn add_all<const N: usize>(sums: &mut [u64; N], counts: &[Count; N]) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum += count.0.load(Relaxed);
    }
}

/// One worker's counters, alone on their cache lines.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct WorkerCounters {
    pub(super) rejected: [Count; RefusalReason::ALL.len()],
    pub(super) external_auth: [Count; AccessOutcome::LABELS.len()],
    pub(super) external_auth_cache: [Count; CacheResult::ALL.len()],
    pub(super) tls_passthrough: [Count; AccessOutcome::LABELS.len()],
    pub(super) jwts_rejected: [Count; TokenRejection::ALL.len()],
    pub(crate) requests_in_flight: Count,
    pub(crate) open_client_connections: Count,
    pub(crate) connections_accepted: Count,
    pub(crate) connections_rejected: Count,
    /// Requests rejected and connections closed because of the memory budget.
    pub(crate) requests_shed: Count,
    pub(crate) connections_shed: Count,
    /// Increases when a new client finds the node at `proxy.connections_max`, and while it waits.
    pub(crate) connection_limit_waits: Count,
    /// Requests with a forwarding header from an untrusted address. This field and `direct_connections` are summed into
    /// `TrafficTotals`.
    pub(crate) untrusted_forwarded_requests: Count,
    pub(crate) direct_connections: Count,
    /// Requests from trusted proxies, by `ClientIpOutcome`.
    pub(crate) client_ip_lookups: [Count; 3],
    pub(crate) upstream_connections_opened: Count,
    pub(crate) tls_handshakes: Count,
    /// Requests that were mirrored. The next field counts those that could not be.
    pub(crate) requests_mirrored: Count,
    pub(crate) mirrors_skipped: Count,
    pub(super) transport_failures: [Count; TransportFailure::ALL.len()],
}

impl WorkerCounters {
    /// Counts a rejected request. Its response is counted separately.
    pub(crate) fn rejected(&self, reason: RefusalReason) {
        self.rejected[reason as usize].add(1);
    }

    pub(crate) fn record_jwt_rejection(&self, reason: TokenRejection) {
        self.jwts_rejected[reason as usize].add(1);
    }

    pub(crate) fn tls_passthrough(&self, outcome: AccessOutcome) {
        self.tls_passthrough[outcome as usize].add(1);
    }

    pub(crate) fn external_auth(&self, outcome: AccessOutcome) {
        self.external_auth[outcome as usize].add(1);
    }

    pub(crate) fn external_auth_cache(&self, result: CacheResult) {
        self.external_auth_cache[result as usize].add(1);
    }

    pub(crate) fn record_transport_failure(&self, failure: TransportFailure) {
        self.transport_failures[failure as usize].add(1);
    }
}
