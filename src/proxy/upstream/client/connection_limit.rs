//! The node's limit on connections to one endpoint, and the idle connections that workers share near that limit
//! (docs/internals/adr/0087).
//!
//! A worker holds a permit for each of its connections. A spare connection belongs to no worker and has no permit. The holder
//! of a new permit connects only if there is no spare, so the connections never outnumber the permits.

use std::fmt;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::futures::Notified;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use super::socket::UpstreamStream;

/// The number of free permits at which workers give up their idle connections. These permits serve the requests that arrive
/// until they have done so.
const SCARCE_PERMITS_MAX: usize = 8;

/// The limit on the connections of all workers to one endpoint.
pub(crate) struct ConnectionLimit {
    permits: Arc<Semaphore>,
    connections_max: AtomicUsize,
    /// The number of permits in use beyond a lowered limit. That many vanish when they are released.
    excess: Arc<AtomicUsize>,
    waiter_count: AtomicUsize,
    spares: Mutex<Vec<SpareConnection>>,
    shortage: Notify,
    is_http2: AtomicBool,
    http2_negotiated: Notify,
}

/// The right to hold one connection, until this is dropped.
pub(crate) struct ConnectionPermit {
    permit: Option<OwnedSemaphorePermit>,
    excess: Arc<AtomicUsize>,
}

/// An idle HTTP/1 connection that any worker may take.
pub(crate) struct SpareConnection {
    pub(crate) stream: UpstreamStream,
    /// The worker whose runtime watches the socket, and whose clock `idle_since_tick` refers to.
    pub(crate) worker_index: usize,
    pub(crate) idle_since_tick: u32,
    /// The connection epoch of the upstream's version that opened the connection.
    pub(crate) epoch: u64,
    pub(crate) expires_at: Option<Instant>,
}

/// Counts a request as waiting until it is dropped.
struct WaiterGuard<'a>(&'a AtomicUsize);

impl ConnectionLimit {
    pub(crate) fn new(connections_max: u32) -> Self {
        let connections_max = permit_count(connections_max);
        Self {
            permits: Arc::new(Semaphore::new(connections_max)),
            connections_max: AtomicUsize::new(connections_max),
            excess: Arc::default(),
            waiter_count: AtomicUsize::new(0),
            spares: Mutex::default(),
            shortage: Notify::new(),
            is_http2: AtomicBool::new(false),
            http2_negotiated: Notify::new(),
        }
    }

    /// Changes the limit. The connections in use keep counting. Calls must not overlap.
    pub(crate) fn resize(&self, connections_max: u32) {
        let after = permit_count(connections_max);
        let before = self.connections_max.swap(after, SeqCst);
        let removed = before.saturating_sub(after);
        self.excess
            .fetch_add(removed - self.permits.forget_permits(removed), SeqCst);
        // Added permits first cancel an excess.
        let added = after.saturating_sub(before);
        self.permits.add_permits(added - take_up_to(&self.excess, added));
        // A permit that was released in between vanishes when it is released again.
        while self.excess.load(SeqCst) > 0 && self.try_acquire().is_some() {}
    }

    fn wrap(&self, permit: OwnedSemaphorePermit) -> ConnectionPermit {
        ConnectionPermit {
            permit: Some(permit),
            excess: Arc::clone(&self.excess),
        }
    }

    pub(crate) fn has_free_permit(&self) -> bool {
        self.permits.available_permits() > 0
    }

    /// Whether idle connections must become spares.
    pub(crate) fn is_scarce(&self) -> bool {
        self.permits.available_permits() <= SCARCE_PERMITS_MAX
    }

    /// Whether a request of any worker waits for a permit.
    pub(crate) fn has_waiters(&self) -> bool {
        self.waiter_count.load(SeqCst) > 0
    }

    /// Returns a free permit. There is none while requests wait.
    pub(crate) fn try_acquire(&self) -> Option<ConnectionPermit> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok()?;
        if self.is_scarce() {
            self.shortage.notify_waiters();
        }
        Some(self.wrap(permit))
    }

    /// Waits for a permit, behind the earlier requests of all workers.
    pub(crate) async fn acquire(&self) -> ConnectionPermit {
        if let Some(permit) = self.try_acquire() {
            return permit;
        }
        if self.waiter_count.fetch_add(1, SeqCst) == 0 {
            self.shortage.notify_waiters();
        }
        let _waiting = WaiterGuard(&self.waiter_count);
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        self.wrap(permit.expect("the semaphore is never closed"))
    }

    /// Completes when [`Self::is_scarce`] or [`Self::has_waiters`] may have become true since this call.
    pub(crate) fn next_shortage(&self) -> Notified<'_> {
        self.shortage.notified()
    }

    /// Locks the spare connections. Add one before releasing its permit, and take one only with a permit.
    pub(crate) fn spares(&self) -> MutexGuard<'_, Vec<SpareConnection>> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the last connection that could use either version uses HTTP/2.
    pub(crate) fn is_http2(&self) -> bool {
        self.is_http2.load(Relaxed)
    }

    pub(crate) fn set_http2(&self, is_http2: bool) {
        if self.is_http2() != is_http2 {
            self.is_http2.store(is_http2, Relaxed);
            self.http2_negotiated.notify_waiters();
        }
    }

    /// Waits until [`Self::is_http2`] has been true.
    pub(crate) async fn wait_for_http2(&self) {
        let negotiated = self.http2_negotiated.notified();
        if !self.is_http2() {
            negotiated.await;
        }
    }
}

fn permit_count(connections_max: u32) -> usize {
    (connections_max as usize).clamp(1, Semaphore::MAX_PERMITS)
}

/// Subtracts up to `wanted` from `count`, and returns how much that was.
fn take_up_to(count: &AtomicUsize, wanted: usize) -> usize {
    let before = count.try_update(SeqCst, SeqCst, |count| {
        (count > 0).then(|| count.saturating_sub(wanted))
    });
    before.unwrap_or(0).min(wanted)
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        if let Some(permit) = self.permit.take_if(|_| take_up_to(&self.excess, 1) == 1) {
            permit.forget();
        }
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl fmt::Debug for ConnectionLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionLimit")
            .field("permits", &self.permits)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_in_use_count_toward_a_changed_limit() {
        let limit = ConnectionLimit::new(4);
        let take_all = || Vec::from_iter(std::iter::from_fn(|| limit.try_acquire()));
        let mut held = take_all();
        limit.resize(1);
        held.pop();
        assert_eq!((held.len(), take_all().len()), (3, 0));
        limit.resize(2);
        held.pop();
        assert_eq!((held.len(), take_all().len()), (2, 0));
        limit.resize(1_000_000);
        limit.resize(5);
        assert_eq!(take_all().len(), 3);
        drop(held);
        assert_eq!(take_all().len(), 5);
    }
}
