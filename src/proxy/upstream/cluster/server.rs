//! What the node has learned about one server of an upstream.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::outlier_detection::Ejection;
use crate::telemetry::metrics::UpstreamFailure;
use crate::upstream::client::connection_limit::ConnectionLimit;

/// The state of one server, for all workers. The endpoints of successive configurations share it, so every field outlives a
/// reload.
#[derive(Debug)]
pub(crate) struct Server {
    /// The requests in flight; counted only if load balancing depends on them.
    pub(crate) requests_in_flight: AtomicU32,
    pub(crate) connection_limit: ConnectionLimit,
    /// The number of consecutive failed requests.
    consecutive_failures: AtomicU32,
    /// Whether the last failure was a timeout.
    has_timed_out: AtomicBool,
    standing: Mutex<Standing>,
}

/// The reasons, other than health checks, why a server gets less than its share of the requests.
#[derive(Debug)]
pub(super) struct Standing {
    pub(super) ejection: Ejection,
    pub(super) slow_start_began_at: Option<Instant>,
}

impl Server {
    pub(super) fn new(connections_max: u32, slow_start_began_at: Option<Instant>) -> Self {
        Self {
            requests_in_flight: AtomicU32::new(0),
            connection_limit: ConnectionLimit::new(connections_max),
            consecutive_failures: AtomicU32::new(0),
            has_timed_out: AtomicBool::new(false),
            standing: Mutex::new(Standing {
                ejection: Ejection::default(),
                slow_start_began_at,
            }),
        }
    }

    pub(super) fn standing(&self) -> MutexGuard<'_, Standing> {
        self.standing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the end of the current ejection.
    pub(crate) fn ejection_end(&self) -> Option<Instant> {
        self.standing().ejection.ends_at()
    }

    /// Records a successful request.
    pub(crate) fn record_success(&self) {
        // Reading first avoids a write, so that processors can share the cache line.
        if self.consecutive_failures.load(Relaxed) != 0 {
            self.reset_failures();
        }
    }

    /// Resets the count of consecutive failures.
    pub(crate) fn reset_failures(&self) {
        self.consecutive_failures.store(0, Relaxed);
    }

    /// Records the cause of a failed request.
    pub(crate) fn record_cause(&self, cause: Option<UpstreamFailure>) {
        use UpstreamFailure::{BodyTimeout, ConnectTimeout, ResponseTimeout, TotalTimeout};
        let is_timeout = matches!(
            cause,
            Some(BodyTimeout | ConnectTimeout | ResponseTimeout | TotalTimeout)
        );
        self.has_timed_out.store(is_timeout, Relaxed);
    }

    pub(super) fn has_timed_out(&self) -> bool {
        self.has_timed_out.load(Relaxed)
    }

    /// Records a failed request, and returns the number of consecutive failures.
    pub(crate) fn record_failure(&self) -> u32 {
        self.consecutive_failures.fetch_add(1, Relaxed).saturating_add(1)
    }
}
