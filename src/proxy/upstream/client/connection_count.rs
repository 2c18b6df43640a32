//! Counts one worker's open connections to one endpoint, and wakes pending requests when one closes.

use std::cell::Cell;
use std::rc::Rc;

use super::connection_limit::ConnectionPermit;
use super::pending_queue::PendingQueue;

/// A guard that counts one connection as open until it is dropped.
pub(crate) struct ConnectionCountGuard {
    count: Rc<Cell<usize>>,
    /// The requests that wait for a connection.
    pub(super) queue: Rc<PendingQueue>,
    /// `None` for a worker's first HTTP/2 connection, if it exceeds the endpoint's limit.
    permit: Option<ConnectionPermit>,
}

impl ConnectionCountGuard {
    /// Adds a connection to `count`.
    pub(crate) fn new(
        count: &Rc<Cell<usize>>,
        queue: &Rc<PendingQueue>,
        permit: Option<ConnectionPermit>,
    ) -> Self {
        count.set(count.get() + 1);
        let (count, queue) = (Rc::clone(count), Rc::clone(queue));
        Self { count, queue, permit }
    }

    /// Whether the connection counts toward the endpoint's limit.
    pub(crate) fn has_permit(&self) -> bool {
        self.permit.is_some()
    }
}

impl Drop for ConnectionCountGuard {
    fn drop(&mut self) {
        self.count.set(self.count.get() - 1);
        self.queue.wake_one();
    }
}
