//! The requests that wait for a lease or for tokens, and their wakers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Wake;
use std::time::Duration;

use weir_core::KeyHash;
use weir_core::decide::{Admission, Decision};

use crate::requests::request::{Exchange, Request, WaitReport};
use crate::requests::slots::Slots;

/// A request that waits.
pub(crate) struct Waiter {
    pub(crate) node: usize,
    pub(crate) request: Request,
    pub(crate) since: Duration,
    pub(crate) exchange: Exchange,
    pub(crate) admission: Admission,
    /// The deadline for which an event is scheduled.
    pub(crate) timer: Option<Duration>,
}

/// Those who wait, and whom to look at.
#[derive(Default)]
pub(crate) struct Waits {
    pub(crate) waiters: BTreeMap<u64, Waiter>,
    pub(crate) rung: Arc<Mutex<VecDeque<u64>>>,
    serial: u64,
    pub(crate) report: WaitReport,
    /// Follow admissions near the limit until every node knows of them.
    pub(crate) measures_convergence: bool,
    /// Every final decision with its time and node, if they are kept.
    pub(crate) log: Option<Vec<(Duration, usize, Decision)>>,
    /// The admitted requests of each client, if they are kept.
    pub(crate) admitted: Option<BTreeMap<KeyHash, u64>>,
    /// The decisions of the exchanges that have an ID, with their times.
    pub(crate) answers: Vec<(usize, Duration, Decision)>,
    pub(crate) slots: Slots,
}

/// Says which request was woken.
pub(crate) struct Bell {
    pub(crate) waiter: u64,
    pub(crate) rung: Arc<Mutex<VecDeque<u64>>>,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        lock(&self.rung).push_back(self.waiter);
    }
}

pub(crate) fn lock(rung: &Mutex<VecDeque<u64>>) -> MutexGuard<'_, VecDeque<u64>> {
    rung.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Waits {
    /// Adds a request that waits, and returns its id.
    pub(crate) fn insert(&mut self, waiter: Waiter) -> u64 {
        self.serial += 1;
        self.waiters.insert(self.serial, waiter);
        self.serial
    }

    /// Returns whether requests wait at `node`, or have its slots or holds.
    #[cfg(test)]
    pub(crate) fn has_requests(&self, node: usize) -> bool {
        self.waiters.values().any(|waiter| waiter.node == node) || self.slots.has_requests(node)
    }

    /// Drops all who wait at `node`.
    pub(crate) fn abandon(&mut self, node: usize) {
        let before = self.waiters.len();
        self.waiters.retain(|_, waiter| waiter.node != node);
        self.slots.abandon(node);
        self.report.gone += (before - self.waiters.len()) as u64;
    }
}
