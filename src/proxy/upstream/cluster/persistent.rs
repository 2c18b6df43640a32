//! What the node has learned about an upstream as a whole.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{AcqRel, Acquire};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::watch;

use super::consecutive_failures::FailureStreak;
use super::retry_budget::RetryBudget;
use super::state::UpstreamState;
use crate::telemetry::metrics::{Count, UpstreamFailure};

/// The state of an upstream that does not depend on its settings. All versions of the upstream share it, so every field
/// outlives a reload.
pub(crate) struct PersistentState {
    pub(crate) retry_budget: RetryBudget,
    pub(crate) failure_streak: FailureStreak,
    pub(super) ejection_count: AtomicU64,
    pub(super) counters: Box<[WorkerCounters]>,
    /// Counts the changes of endpoints in all versions, because versions have servers in common.
    endpoints_generation: AtomicU64,
    pub(super) endpoint_changes: watch::Sender<()>,
    active: Mutex<Weak<UpstreamState>>,
}

/// One worker's counters for one upstream, alone on their cache lines.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct WorkerCounters {
    /// Requests in flight, from their first attempt to the end of their response.
    pub(crate) requests_in_flight: Count,
    pub(crate) retries: Count,
    /// Retries that the budget did not allow.
    pub(crate) retries_over_budget: Count,
    /// Requests rejected because too many were waiting for a connection.
    pub(crate) pending_queue_overflows: Count,
    /// Requests that timed out waiting for a connection.
    pub(crate) pending_queue_timeouts: Count,
    pub(super) failures: [Count; UpstreamFailure::ALL.len()],
}

impl WorkerCounters {
    /// Counts a request that got no complete response.
    pub(crate) fn record_failure(&self, failure: UpstreamFailure) {
        self.failures[failure as usize].add(1);
    }
}

impl PersistentState {
    pub(super) fn new(workers: usize) -> Self {
        Self {
            retry_budget: RetryBudget::default(),
            failure_streak: FailureStreak::default(),
            ejection_count: AtomicU64::new(0),
            counters: (0..workers.max(1)).map(|_| WorkerCounters::default()).collect(),
            endpoints_generation: AtomicU64::new(0),
            endpoint_changes: watch::channel(()).0,
            active: Mutex::default(),
        }
    }

    /// Returns the version that new requests use, unless the upstream has been removed.
    pub(crate) fn active(&self) -> Option<Arc<UpstreamState>> {
        self.active
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .upgrade()
    }

    pub(super) fn set_active(&self, version: &Arc<UpstreamState>) {
        *self.active.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(version);
    }

    pub(super) fn endpoints_generation(&self) -> u64 {
        self.endpoints_generation.load(Acquire)
    }

    /// Marks the snapshots of all versions as outdated, and returns the new generation.
    pub(super) fn advance_generation(&self) -> u64 {
        self.endpoints_generation.fetch_add(1, AcqRel) + 1
    }
}
