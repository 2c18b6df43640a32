//! The node's limit on client connections, and the demand for room when it is reached.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Instant;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// A waiting client asks to close this fraction of the connections, so that one search for idle ones serves many clients.
const BATCH_DIVISOR: usize = 100;

/// The slots of `proxy.connections_max`, shared by all workers.
pub(crate) struct ConnectionSlots {
    permits: Arc<Semaphore>,
    batch_size: usize,
    /// Changes only under the lock of `demand`. Responses read it without that lock.
    waiting_clients: AtomicUsize,
    demand: watch::Sender<Demand>,
    created_at: Instant,
    /// The second since `created_at` of the last call of [`Self::record_resumption`]. It rarely changes, so that workers
    /// only read its cache line.
    last_resumption_second: AtomicU64,
}

#[derive(Default)]
struct Demand {
    overdue_clients: usize,
    connections_to_close: usize,
}

/// Asks the workers to close idle connections. Dropping it withdraws what they have not done yet.
pub(crate) struct DemandGuard<'a> {
    slots: &'a ConnectionSlots,
    urgency: Urgency,
}

/// How much the clients that have a slot may be disturbed to make room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// The next HTTP/1 responses and idle HTTP/2 connections may still free enough slots.
    Normal,
    /// They have not freed enough.
    Overdue,
    /// No HTTP/1 response is likely to free one, because the clients that pause have all fallen silent.
    Unaided,
}

impl ConnectionSlots {
    pub(crate) fn new(connections_max: usize, now: Instant) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(connections_max.clamp(1, Semaphore::MAX_PERMITS))),
            batch_size: connections_max.div_ceil(BATCH_DIVISOR),
            waiting_clients: AtomicUsize::new(0),
            demand: watch::Sender::default(),
            created_at: now,
            last_resumption_second: AtomicU64::new(0),
        }
    }

    pub(crate) fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.permits).try_acquire_owned().ok()
    }

    pub(crate) async fn acquire(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Asks for room for one more client. Clients that wait together share a batch.
    pub(crate) fn demand_room(&self, urgency: Urgency) -> DemandGuard<'_> {
        self.demand.send_modify(|demand| {
            self.waiting_clients.fetch_add(1, Relaxed);
            demand.overdue_clients += usize::from(urgency == Urgency::Overdue);
            demand.connections_to_close = self.batch_size.max(demand.connections_to_close + 1);
        });
        DemandGuard { slots: self, urgency }
    }

    pub(crate) fn has_waiting_clients(&self) -> bool {
        self.waiting_clients.load(Relaxed) > 0
    }

    /// Records that an HTTP/1 connection has been used again after a pause.
    pub(crate) fn record_resumption(&self, now: Instant) {
        let second = now.saturating_duration_since(self.created_at).as_secs();
        if self.last_resumption_second.load(Relaxed) < second {
            self.last_resumption_second.store(second, Relaxed);
        }
    }

    /// Returns the highest urgency of the waiting clients.
    pub(crate) fn urgency(&self, now: Instant) -> Urgency {
        let second = now.saturating_duration_since(self.created_at).as_secs();
        match self.demand.borrow().overdue_clients {
            _ if second > self.last_resumption_second.load(Relaxed) + 1 => Urgency::Unaided,
            0 => Urgency::Normal,
            _ => Urgency::Overdue,
        }
    }

    /// Waits until connections should be closed.
    pub(crate) async fn wait_for_demand(&self) {
        let _ = self
            .demand
            .subscribe()
            .wait_for(|demand| demand.connections_to_close > 0)
            .await;
    }

    /// Returns how many of its `idle_count` connections the caller must close.
    pub(crate) fn take_demand(&self, idle_count: usize) -> usize {
        let mut taken = 0;
        self.demand.send_if_modified(|demand| {
            taken = idle_count.min(demand.connections_to_close);
            demand.connections_to_close -= taken;
            false
        });
        taken
    }
}

impl Drop for DemandGuard<'_> {
    fn drop(&mut self) {
        self.slots.demand.send_if_modified(|demand| {
            demand.overdue_clients -= usize::from(self.urgency == Urgency::Overdue);
            let needed = match self.slots.waiting_clients.fetch_sub(1, Relaxed) - 1 {
                0 => 0,
                clients => clients.max(self.slots.batch_size),
            };
            demand.connections_to_close = demand.connections_to_close.min(needed);
            false
        });
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests need some instant to begin with")]
mod tests {
    use super::*;

    #[test]
    fn http1_clients_are_silent_after_one_to_two_seconds() {
        let start = Instant::now();
        let at = |millis| start + std::time::Duration::from_millis(millis);
        let slots = ConnectionSlots::new(1, start);
        for response in [5_000, 7_999] {
            slots.record_resumption(at(response));
            assert_eq!(
                [1_000, 2_000].map(|pause| slots.urgency(at(response + pause))),
                [Urgency::Normal, Urgency::Unaided]
            );
        }
    }

    #[test]
    fn workers_together_close_one_batch_and_none_once_the_client_has_a_slot() {
        let slots = ConnectionSlots::new(1000, Instant::now());
        let waiting = slots.demand_room(Urgency::Normal);
        assert_eq!([4, 0, 50, 50].map(|idle| slots.take_demand(idle)), [4, 0, 6, 0]);
        drop((waiting, slots.demand_room(Urgency::Normal)));
        assert_eq!(slots.take_demand(50), 0);
    }
}
