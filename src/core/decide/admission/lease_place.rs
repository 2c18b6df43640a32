//! A request's position in the lease queues of its client's windows, held while it waits for a pool.
//!
//! Windows are counted last, because counts cannot be taken back. Waiting for the leases first prevents two problems. Requests
//! that their own window is about to deny would take slots or tokens from other clients. And a client's expensive requests
//! would empty its own bucket, which would then deny cheap requests that fit the window.

use std::pin::Pin;
use std::task::{Context, Poll};

use smallvec::SmallVec;

use super::state::RequestContext;
use crate::decide::decision::{Charge, Decision, Outcome};
use crate::decide::denial::unused_lease_hits;
use crate::decide::rules::non_window::PoolEntry;
use crate::decide::waiting::{WaitHandle, WakeReason};
use crate::table::tokens::TokenShortfall;

/// A request's tentative position in the queues for its leases.
#[derive(Debug, Default)]
pub(super) struct LeaseQueueTicket {
    pub(super) handle: Option<WaitHandle<'static>>,
}

impl LeaseQueueTicket {
    /// Waits until the leases cover the request, or a window denies it. If this returns `Pending`, the caller must wake
    /// replication.
    pub(super) fn poll(&mut self, request: RequestContext<'_>) -> Poll<Option<Decision>> {
        let RequestContext { limiter, table, .. } = request;
        let counters = limiter.counters();
        let is_own = |charge: &Charge| {
            let rule = table.rules.get(charge.rule);
            rule.is_some_and(|rule| !weir_rules::has_non_client_key(rule))
        };
        let own: SmallVec<[Charge; 2]> = request.charges.iter().copied().filter(is_own).collect();
        let checks = table.window_checks(&own, counters.lead());
        if counters.lead().is_free() || checks.is_empty() {
            return Poll::Ready(None);
        }
        loop {
            let unused_hits = |check| unused_lease_hits(check, counters, request.now.wall);
            let leases = checks.iter().filter_map(unused_hits);
            let (rows, unused): (SmallVec<[TokenShortfall; 2]>, SmallVec<[u64; 2]>) = leases.unzip();
            let is_new = self.handle.as_ref().is_none_or(|handle| !handle.is_for(&rows));
            if is_new {
                self.handle = limiter.waiting().enqueue_tentative(&rows);
            }
            let Some(handle) = &mut self.handle else {
                return Poll::Ready(None);
            };
            let mut leases = rows.iter().zip(unused);
            if leases.all(|(shortfall, unused)| handle.is_covered_by_lease(shortfall, unused)) {
                return Poll::Ready(None);
            }
            let decision = request.peek_windows();
            if decision.outcome != Outcome::Admitted {
                return Poll::Ready(Some(decision));
            }
            // If a lease arrived before the request was queued, the next demand report detects it.
            handle.announce_demand();
            match std::task::ready!(Pin::new(&mut *handle).poll(&mut Context::from_waker(request.waker))) {
                WakeReason::Retry => {}
                WakeReason::Exhausted => {
                    return Poll::Ready(handle.denied_by().and_then(|row| request.denial_by_row(row)));
                }
            }
        }
    }
}

impl RequestContext<'_> {
    /// Returns whether the request must get its leases before it uses `pool`. This prevents a request that a window later
    /// denies from briefly holding slots or tokens that other requests need.
    pub(super) fn needs_leases_before_pool(self, charge: &Charge, pool: PoolEntry) -> bool {
        // Compare the configured sizes rather than the remaining hits, so that all nodes choose the same order.
        let is_window_smaller = || {
            let windows = self.peek_windows().windows;
            windows.iter().any(|state| state.limit < pool.shape.capacity)
        };
        // A window that denies a single hit has no room for other requests either.
        pool.has_shared_key || pool.cost(charge) > 1 && is_window_smaller()
    }
}
