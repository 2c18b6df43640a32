//! The requests that wait for a lease or for tokens, and their wakers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Wake;
use std::time::Duration;

use weir_core::KeyHash;
use weir_core::decide::{Admission, Decision};

use crate::requests::request::{Request, UpstreamExchange, WaitReport};
use crate::requests::slots::ActiveExchanges;

/// A request that waits for a decision.
pub(crate) struct Waiter {
    pub(crate) node: usize,
    pub(crate) request: Request,
    pub(crate) arrived_at: Duration,
    pub(crate) exchange: UpstreamExchange,
    pub(crate) admission: Admission,
    /// The deadline for which an event is scheduled.
    pub(crate) scheduled_deadline: Option<Duration>,
}

/// The waiting and in-flight requests of a simulation, and the record of their decisions.
#[derive(Default)]
pub(crate) struct RequestTracker {
    pub(crate) waiters: BTreeMap<u64, Waiter>,
    pub(crate) woken_ids: Arc<Mutex<VecDeque<u64>>>,
    last_waiter_id: u64,
    pub(crate) report: WaitReport,
    /// Whether to track admissions near the limit until every node knows of them.
    pub(crate) measures_convergence: bool,
    /// Every final decision with its time and node; `None` disables the log.
    pub(crate) decision_log: Option<Vec<(Duration, usize, Decision)>>,
    /// The number of admitted requests per client; `None` disables counting.
    pub(crate) admitted_by_client: Option<BTreeMap<KeyHash, u64>>,
    /// The decisions of the exchanges that have an ID, with their times.
    pub(crate) decisions: Vec<(usize, Duration, Decision)>,
    pub(crate) exchanges: ActiveExchanges,
}

/// A waker that adds the ID of its request to the queue of woken requests.
pub(crate) struct RequestWaker {
    pub(crate) waiter_id: u64,
    pub(crate) woken_ids: Arc<Mutex<VecDeque<u64>>>,
}

impl Wake for RequestWaker {
    fn wake(self: Arc<Self>) {
        lock(&self.woken_ids).push_back(self.waiter_id);
    }
}

pub(crate) fn lock(woken: &Mutex<VecDeque<u64>>) -> MutexGuard<'_, VecDeque<u64>> {
    woken.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RequestTracker {
    /// Adds a request that waits, and returns its id.
    pub(crate) fn insert(&mut self, waiter: Waiter) -> u64 {
        self.last_waiter_id += 1;
        self.waiters.insert(self.last_waiter_id, waiter);
        self.last_waiter_id
    }

    /// Returns whether `node` has waiting requests, or in-flight requests with concurrency slots or holds.
    #[cfg(test)]
    pub(crate) fn has_requests(&self, node: usize) -> bool {
        self.waiters.values().any(|waiter| waiter.node == node) || self.exchanges.has_requests(node)
    }

    /// Drops the waiting requests and the exchanges of `node`.
    pub(crate) fn abandon_node_requests(&mut self, node: usize) {
        let before = self.waiters.len();
        self.waiters.retain(|_, waiter| waiter.node != node);
        self.exchanges.end_all_on_node(node);
        self.report.gone += (before - self.waiters.len()) as u64;
    }
}
