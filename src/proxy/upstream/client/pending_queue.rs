//! The FIFO queue in which one worker's requests wait for a connection to an upstream.

use std::cell::Cell;
use std::rc::Rc;

use tokio::sync::Notify;

/// One worker's queue before one upstream.
pub(crate) struct PendingQueue {
    waiting: Cell<u32>,
    waiting_max: u32,
    capacity: Notify,
}

impl PendingQueue {
    pub(crate) fn new(waiting_max: u32) -> Rc<Self> {
        Rc::new(Self {
            waiting: Cell::new(0),
            waiting_max,
            capacity: Notify::new(),
        })
    }

    /// Nobody waits, so that a request need not either.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.get() == 0
    }

    /// Joins the queue; `None` when it is full. Whoever drops the answer leaves.
    pub(crate) fn enter(self: &Rc<Self>) -> Option<QueueEntry> {
        if self.waiting.get() >= self.waiting_max {
            return None;
        }
        self.waiting.set(self.waiting.get() + 1);
        Some(QueueEntry(Rc::clone(self)))
    }

    /// There is room for one more request: wakes the first.
    pub(crate) fn wake_one(&self) {
        if !self.is_empty() {
            self.capacity.notify_one();
        }
    }

    /// There may be room for many: wakes all.
    pub(crate) fn wake_all(&self) {
        self.capacity.notify_waiters();
    }
}

/// A place in the queue.
pub(crate) struct QueueEntry(Rc<PendingQueue>);

impl QueueEntry {
    /// Ends when there may be room.
    pub(crate) async fn notified(&self) {
        self.0.capacity.notified().await;
    }
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        self.0.waiting.set(self.0.waiting.get() - 1);
    }
}
