//! Tracks the hits that waiting requests need from a lease, and denies the requests that exceed the limit.
//!
//! A request counts its hits before it leaves its queue. Readers take the count first and skip requests that are being decided,
//! so no request is counted twice. A skipped request that still waits announces its demand again.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::task::Waker;

use super::{QueuesRef, WaitHandle, WaitKind, WaitQueues, Waiter, Wakers, waiters};
use crate::table::RowRef;
use crate::table::tokens::TokenShortfall;

/// The most requests at the front of a queue that can be deciding at once: one per worker thread.
const DECIDING_WAITERS_MAX: usize = 64;
/// The most requests that stay in reserve for one row. It keeps one client from filling the queues.
const RESERVE_WAITERS_MAX: usize = 256;

/// Whether a request waits in reserve: the earlier requests leave no hits for it, but one of them costs more. If other nodes
/// take some hits, that one is denied, and this one may still fit. Until then it is not reported, and no grant wakes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reserve {
    Ineligible,
    Eligible,
    Waiting,
}

/// The hits that requests wait for in one row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct LeaseDemand {
    /// The hits of the requests that fit the current lease.
    pub(crate) covered_hits: u64,
    /// The hits of the requests that do not fit the current lease.
    pub(crate) uncovered_hits: u64,
    /// The cost of the first request that does not fit.
    pub(crate) first_uncovered_cost: u64,
    /// Whether the requests that do not fit have different costs.
    pub(crate) has_mixed_costs: bool,
    /// Whether any of the requests also waits for other rows. Such a request spends no hits here if another row denies it.
    pub(crate) has_multi_row_waiters: bool,
}

/// Deducts the cost of `waiter` from the `unused` hits of a lease, and returns whether it fits.
fn try_deduct_waiter_cost(unused: &mut u64, waiter: &Waiter) -> bool {
    let rest = unused.checked_sub(waiter.hits);
    rest.map(|rest| *unused = rest).is_some()
}

/// Returns whether `waiter` fits the hits that are `left` in a window, and deducts the hits that it is certain to spend.
fn try_assign_hits(left: &mut u64, waiter: &Waiter) -> bool {
    let fits = waiter.hits <= *left;
    *left -= if fits { waiter.hits_if_single_row() } else { 0 };
    fits
}

impl WaitQueues {
    /// Returns whether the requests that wait for `row` and no other row need at least `left` hits in total.
    #[must_use]
    pub fn is_spoken_for(&self, row: RowRef, left: u64) -> bool {
        self.shard(row).get(&row).is_some_and(|queue| {
            let front = queue.waiters.iter().take(DECIDING_WAITERS_MAX);
            let deciding = front.filter(|waiter| waiter.is_being_decided());
            queue.single_row_waiter_hits >= left
                && queue.single_row_waiter_hits - deciding.map(Waiter::hits_if_single_row).sum::<u64>()
                    >= left
        })
    }

    /// Queues a request that needs leases, and may still be denied by another limit.
    pub(crate) fn enqueue_tentative(
        self: &Arc<Self>,
        shortfall: &[TokenShortfall],
    ) -> Option<WaitHandle<'static>> {
        let queues = QueuesRef::Shared(Arc::clone(self));
        self.enqueue(shortfall, queues, WaitKind::TentativeLease)
    }

    /// Queues a request that lacks only leases. Returns `None` if too many requests wait.
    pub(crate) fn enqueue_for_lease(
        self: &Arc<Self>,
        shortfall: &[TokenShortfall],
        reserve: Reserve,
    ) -> Option<WaitHandle<'static>> {
        let queues = QueuesRef::Shared(Arc::clone(self));
        self.enqueue(shortfall, queues, WaitKind::Lease(reserve))
    }

    /// Returns whether a more expensive request has entered the queue of a row in `shortfall`.
    pub(crate) fn has_costlier_request(&self, shortfall: &[TokenShortfall]) -> bool {
        shortfall.iter().any(|&TokenShortfall { row, hits }| {
            self.shard(row)
                .get(&row)
                .is_some_and(|queue| hits < queue.largest_cost)
        })
    }

    /// Keeps the first request that waits for `row`, and each later request while the total cost of the kept requests is at
    /// most `hits`. Denies the other requests.
    pub(crate) fn deny_waiters_beyond_hits(&self, row: RowRef, hits: u64) {
        let mut ahead = 0;
        self.deny_unless(row, |waiter| {
            let fits = ahead == 0 || ahead + waiter.hits <= hits;
            ahead += if fits { waiter.hits } else { 0 };
            fits
        });
    }

    /// Assigns the `left` hits of `row` to its waiting requests in queue order, and denies the requests that do not fit.
    pub fn remain(&self, row: RowRef, mut left: u64) {
        self.deny_unless(row, |waiter| try_assign_hits(&mut left, waiter));
    }

    /// Like [`WaitQueues::remain`], but keeps requests in [`Reserve`]. Wakes those that leave it because they fit.
    pub(crate) fn assign_hits(&self, row: RowRef, mut left: u64) {
        let (mut largest_cost, mut reserve_count, mut wakers) = (0, 0, Wakers::new());
        self.deny_unless(row, |waiter| {
            if try_assign_hits(&mut left, waiter) {
                largest_cost = largest_cost.max(waiter.hits_if_single_row());
                if waiter.is_in_reserve() {
                    waiter.reserve = Reserve::Eligible;
                    waiter.signal.signal_retry(&mut wakers);
                }
                return true;
            }
            let stays = waiter.reserve != Reserve::Ineligible
                && waiter.hits < largest_cost
                && reserve_count < RESERVE_WAITERS_MAX;
            if stays {
                (waiter.reserve, reserve_count) = (Reserve::Waiting, reserve_count + 1);
            }
            stays
        });
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Denies the requests that wait for `row` and fail `fits`, which is called in queue order.
    fn deny_unless(&self, row: RowRef, mut fits: impl FnMut(&mut Waiter) -> bool) {
        let mut shard = self.shard(row);
        let Some(queue) = shard.get_mut(&row) else {
            return;
        };
        let mut denied = Vec::new();
        queue.waiters.retain_mut(|waiter| {
            let stays = waiter.is_being_decided() || fits(waiter);
            if !stays {
                denied.push(waiter.clone());
            }
            stays
        });
        queue.single_row_waiter_hits -= denied.iter().map(Waiter::hits_if_single_row).sum::<u64>();
        drop(shard);
        denied.iter().for_each(|waiter| waiter.deny(Some(row)));
    }

    /// Returns the demand for `row`, whose lease has `unused` hits.
    pub(crate) fn demand(&self, row: RowRef, mut unused: u64) -> LeaseDemand {
        let mut demand = LeaseDemand::default();
        let is_reported = |waiter: &&Waiter| !waiter.is_being_decided() && !waiter.is_in_reserve();
        for waiter in waiters(&self.shard(row), row).filter(is_reported) {
            demand.has_multi_row_waiters |= !waiter.awaits_single_row;
            if try_deduct_waiter_cost(&mut unused, waiter) {
                demand.covered_hits += waiter.hits;
            } else {
                if demand.uncovered_hits == 0 {
                    demand.first_uncovered_cost = waiter.hits;
                }
                demand.has_mixed_costs |= waiter.hits != demand.first_uncovered_cost;
                demand.uncovered_hits += waiter.hits;
            }
        }
        demand
    }

    pub(crate) fn has_demand_changes(&self) -> bool {
        !self.rows_with_changed_demand.is_empty()
    }

    /// Returns the next row whose demand has changed.
    pub(crate) fn take_demand_change(&self) -> Option<RowRef> {
        let row = self.rows_with_changed_demand.pop()?;
        if let Some(queue) = self.shard(row).get_mut(&row) {
            queue.is_demand_change_queued = false;
        }
        Some(row)
    }
}

impl WaitHandle<'_> {
    /// Lists the request's rows for [`WaitQueues::take_demand_change`]. The caller then wakes replication.
    pub(crate) fn announce_demand(&self) {
        for row in &self.rows {
            if let Some(queue) = self.queues.shard(*row).get_mut(row)
                && !std::mem::replace(&mut queue.is_demand_change_queued, true)
            {
                self.queues.rows_with_changed_demand.push(*row);
            }
        }
    }

    /// Returns whether the `unused` hits of a lease cover this request after the requests ahead of it are served. This must
    /// agree with [`WaitQueues::demand`]. Otherwise the arbiter would wait for hits that the request never spends.
    pub(crate) fn is_covered_by_lease(&self, shortfall: &TokenShortfall, mut unused: u64) -> bool {
        for waiter in waiters(&self.queues.shard(shortfall.row), shortfall.row) {
            if unused < shortfall.hits {
                break;
            }
            if waiter.sequence == self.sequence {
                return true;
            }
            if !waiter.is_in_reserve() {
                try_deduct_waiter_cost(&mut unused, waiter);
            }
        }
        false
    }

    /// Marks the request as being decided, or as waiting again.
    pub(crate) fn set_being_decided(&self, is_deciding: bool) {
        self.signal.is_being_decided.store(is_deciding, SeqCst);
    }

    /// Returns the row for which [`WaitQueues::remain`] denied this request.
    pub(crate) fn denied_by(&self) -> Option<RowRef> {
        self.signal.lock().denied_by
    }
}
