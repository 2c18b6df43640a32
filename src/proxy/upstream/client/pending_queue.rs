//! The FIFO queue in which one worker's requests wait for a connection to an upstream.

use std::cell::Cell;
use std::rc::Rc;

use tokio::sync::Notify;

/// One worker's queue of requests that wait for a connection to one upstream.
#[derive(Default)]
pub(crate) struct PendingQueue {
    waiter_count: Cell<u32>,
    capacity_freed: Notify,
}

impl PendingQueue {
    /// Whether no request is waiting, so that a new one may skip the queue.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiter_count.get() == 0
    }

    /// Joins the queue until the returned entry is dropped. Returns `None` if the queue is full.
    pub(crate) fn enter(self: &Rc<Self>, waiters_max: u32) -> Option<QueueEntry> {
        if self.waiter_count.get() >= waiters_max {
            return None;
        }
        self.waiter_count.set(self.waiter_count.get() + 1);
        Some(QueueEntry(Rc::clone(self)))
    }

    /// Wakes the first waiting request, because there is capacity for one more.
    pub(crate) fn wake_one(&self) {
        if !self.is_empty() {
            self.capacity_freed.notify_one();
        }
    }

    /// Wakes all waiting requests, because there may be capacity for many.
    pub(crate) fn wake_all(&self) {
        self.capacity_freed.notify_waiters();
    }
}

/// A request's position in the queue.
pub(crate) struct QueueEntry(Rc<PendingQueue>);

impl QueueEntry {
    /// Waits until a connection may be available.
    pub(crate) async fn wait_for_capacity(&self) {
        self.0.capacity_freed.notified().await;
    }
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        self.0.waiter_count.set(self.0.waiter_count.get() - 1);
    }
}
