//! The place of a request in the leases of its client's windows, while it waits for a pool.
//!
//! Windows are counted last, because counts cannot be taken back. Without this step, all requests of a client that its own
//! window is about to deny would first take slots or tokens from the other clients. Likewise, its costly requests would
//! empty its own larger bucket, which would then deny the cheap ones that fit the window.

use std::pin::Pin;
use std::task::{Context, Poll};

use smallvec::SmallVec;

use super::state::Request;
use crate::decide::decision::{Charge, Decision, Outcome};
use crate::decide::denial::unused_lease;
use crate::decide::rules::non_window::PoolEntry;
use crate::decide::waiting::{Waiting, Woken};
use crate::table::tokens::Short;

/// A request's tentative place in the queues for its leases.
#[derive(Debug, Default)]
pub(super) struct LeasePlace {
    pub(super) waiting: Option<Waiting<'static>>,
}

impl LeasePlace {
    /// Waits until the leases cover the request, or a window denies it. While this is pending, the caller wakes replication.
    pub(super) fn poll(&mut self, request: Request<'_>) -> Poll<Option<Decision>> {
        let Request { limiter, table, .. } = request;
        let counters = limiter.counters();
        let is_own = |charge: &Charge| {
            table
                .rules
                .get(charge.rule)
                .is_some_and(|rule| !weir_rules::counts_service(rule))
        };
        let own: SmallVec<[Charge; 2]> = request.charges.iter().copied().filter(is_own).collect();
        let steps = table.steps(&own, counters.lead());
        if counters.lead().is_free() || steps.is_empty() {
            return Poll::Ready(None);
        }
        loop {
            let leases = steps
                .iter()
                .filter_map(|step| unused_lease(step, counters, request.now.wall));
            let (rows, unused): (SmallVec<[Short; 2]>, SmallVec<[u64; 2]>) = leases.unzip();
            let is_new = self.waiting.as_ref().is_none_or(|waiting| !waiting.is_for(&rows));
            if is_new {
                self.waiting = limiter.waiting().enter_tentatively(&rows);
            }
            let Some(waiting) = &mut self.waiting else {
                return Poll::Ready(None);
            };
            if rows
                .iter()
                .zip(unused)
                .all(|(short, unused)| waiting.is_covered(short, unused))
            {
                return Poll::Ready(None);
            }
            let decision = request.peek_windows();
            if decision.outcome != Outcome::Admitted {
                return Poll::Ready(Some(decision));
            }
            // A lease that arrived before it entered is noticed by the next report.
            waiting.announce();
            match std::task::ready!(Pin::new(&mut *waiting).poll(&mut Context::from_waker(request.waker))) {
                Woken::Retry => {}
                Woken::Exhausted => {
                    return Poll::Ready(waiting.denied_by().and_then(|row| request.denial_by(row)));
                }
            }
        }
    }
}

impl Request<'_> {
    /// Returns whether the request could cause denials by `pool` with slots or tokens that it returns when a window denies it.
    pub(super) fn needs_leases_before(self, charge: &Charge, pool: PoolEntry) -> bool {
        // The sizes give all nodes the same order, unlike the remaining hits.
        let is_window_smaller = || {
            self.peek_windows()
                .windows
                .iter()
                .any(|state| state.limit < pool.shape.capacity)
        };
        // A window that denies a single hit has no room for other requests either.
        pool.is_common || pool.cost(charge) > 1 && is_window_smaller()
    }
}
