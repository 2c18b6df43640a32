//! The demand of waiting requests for a lease, and the denial of those that the limit has no room for.
//!
//! A request counts its hits before it leaves its queue. Readers take the count first and skip requests that are being
//! decided, so no request is counted twice. One that was skipped and still waits announces itself again.
//!
//! A lease serves requests in their order of arrival. The arbiter counts the hits that it grants for a request as spent, and denies
//! other nodes accordingly. If a later request took some of them, the rest could fit neither (ADR 64).

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use smallvec::SmallVec;

use super::{Room, Stay, Waiter, Waiting, WaitingRoom, waiters};
use crate::limit::counters::{RowRef, Short};

/// Requests are woken from the front of a queue, one per worker thread at a time.
const DECIDING_MAX: usize = 64;

/// Bounds the work for each waiting request. Requests with further costs cause no early denial.
const COSTS_MAX: usize = 16;

/// The hits that requests wait for in one row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Demand {
    /// Of the requests that fit the current lease.
    pub(crate) covered: u64,
    /// Of the others.
    pub(crate) uncovered: u64,
    /// The cost of the first of the others.
    pub(crate) next_cost: u64,
    /// The others have different costs.
    pub(crate) has_mixed_costs: bool,
    /// Some request waits for other rows too, and spends nothing if one of those denies it.
    pub(crate) is_conditional: bool,
}

/// The hits of a lease that remain for the next request of a queue.
struct Unused(u64);

impl Unused {
    /// Deducts the cost of `waiter`, and returns whether it fits. If it does not, it keeps the remainder, unless another limit
    /// may still deny it.
    fn cover(&mut self, waiter: &Waiter) -> bool {
        let fits = waiter.hits <= self.0;
        if fits || waiter.is_certain {
            self.0 = self.0.saturating_sub(waiter.hits);
        }
        fits
    }
}

impl WaitingRoom {
    /// Returns whether the requests that wait only for `row` take at least `left` hits.
    #[must_use]
    pub fn is_spoken_for(&self, row: RowRef, left: u64) -> bool {
        self.is_claimed(row, left, u64::MAX)
    }

    /// Like [`WaitingRoom::is_spoken_for`], for the requests that cost at most `cost_max`. A costlier one can be denied because of
    /// other nodes, and leave a remainder.
    pub(in crate::limit) fn is_claimed(&self, row: RowRef, hits: u64, cost_max: u64) -> bool {
        let shard = self.shard(row);
        let Some(queue) = shard.get(&row).filter(|queue| queue.certain >= hits) else {
            return false;
        };
        if queue.largest <= cost_max || hits == 0 {
            let front = queue.waiters.iter().take(DECIDING_MAX);
            let deciding = front.filter(|waiter| waiter.is_deciding());
            return queue.certain - deciding.map(Waiter::certain_hits).sum::<u64>() >= hits;
        }
        let counts = |waiter: &&Waiter| waiter.hits <= cost_max && !waiter.is_deciding();
        certain_hits(queue.waiters.iter().filter(counts), hits) >= hits
    }

    /// Returns whether any request that waits for a lease costs more than one hit. Otherwise every order uses the leases in full.
    #[inline]
    pub(in crate::limit) fn has_costly(&self) -> bool {
        self.costly_inside.load(Relaxed) > 0
    }

    /// Returns the hits of the lease of `row` that are reserved for the requests in front of `place`, or of a new request. The
    /// sum may stop at `enough`. It includes requests that are being decided, which wake the next one when they leave.
    pub(in crate::limit) fn reserved_ahead(
        &self,
        row: RowRef,
        place: Option<&Waiting<'_>>,
        enough: u64,
    ) -> u64 {
        let shard = self.shard(row);
        match (shard.get(&row).filter(|queue| queue.largest > 1), place) {
            (None, _) => 0,
            (Some(queue), None) => queue.certain,
            (Some(queue), Some(place)) => {
                let ahead = queue
                    .waiters
                    .iter()
                    .take_while(|waiter| waiter.arrival != place.arrival);
                certain_hits(ahead, enough)
            }
        }
    }

    /// Enters a request that needs leases, and may still be denied by another limit.
    pub(in crate::limit) fn enter_tentatively(self: &Arc<Self>, short: &[Short]) -> Option<Waiting<'static>> {
        self.place(short, Room::Shared(Arc::clone(self)), Stay::Tentatively)
    }

    /// Denies the requests for `row`, except for the first and those that fit `hits` with it.
    pub(in crate::limit) fn keep_first(&self, row: RowRef, hits: u64) {
        let mut ahead = 0;
        self.deny_unless(row, |waiter| {
            let fits = ahead == 0 || ahead + waiter.hits <= hits;
            ahead += if fits { waiter.hits } else { 0 };
            fits
        });
    }

    /// Denies the requests that do not fit the `left` hits of `row` after the requests in front of them.
    pub fn remain(&self, row: RowRef, mut left: u64) {
        self.deny_unless(row, |waiter| {
            let fits = waiter.hits <= left;
            left -= if fits { waiter.certain_hits() } else { 0 };
            fits
        });
    }

    /// Like [`WaitingRoom::remain`] for hits that other nodes can still take, so costlier requests in front count only if the
    /// `unused` hits of the lease cover them. Returns whether a request was denied.
    pub(crate) fn deny_beyond(&self, row: RowRef, mut left: u64, unused: u64) -> bool {
        let mut lease = Unused(unused);
        // Each cost with the hits of the requests that have it.
        let mut kept = SmallVec::<[(u64, u64); COSTS_MAX]>::new();
        self.deny_unless(row, |waiter| {
            let ahead = kept.iter().filter(|(cost, _)| *cost <= waiter.hits);
            let fits = ahead.map(|(_, hits)| hits).sum::<u64>() + waiter.hits <= left;
            if fits && lease.cover(waiter) {
                left -= waiter.certain_hits();
            } else if fits {
                match kept.iter().position(|(cost, _)| *cost == waiter.hits) {
                    Some(at) => kept[at].1 += waiter.certain_hits(),
                    None if kept.len() < COSTS_MAX => kept.push((waiter.hits, waiter.certain_hits())),
                    None => {}
                }
            }
            fits
        })
    }

    /// Denies the requests for `row` that do not fit, in their order. Returns whether there were any.
    fn deny_unless(&self, row: RowRef, mut fits: impl FnMut(&Waiter) -> bool) -> bool {
        let mut shard = self.shard(row);
        let Some(queue) = shard.get_mut(&row) else {
            return false;
        };
        let mut denied = Vec::new();
        queue.waiters.retain(|waiter| {
            let stays = waiter.is_deciding() || fits(waiter);
            if !stays {
                denied.push(waiter.clone());
            }
            stays
        });
        queue.certain -= denied.iter().map(Waiter::certain_hits).sum::<u64>();
        drop(shard);
        denied.iter().for_each(|waiter| waiter.deny(Some(row)));
        !denied.is_empty()
    }

    /// Returns the demand for `row`, whose lease has `unused` hits.
    pub(crate) fn demand(&self, row: RowRef, unused: u64) -> Demand {
        let (mut demand, mut unused) = (Demand::default(), Unused(unused));
        for waiter in waiters(&self.shard(row), row).filter(|waiter| !waiter.is_deciding()) {
            demand.is_conditional |= !waiter.is_certain;
            if unused.cover(waiter) {
                demand.covered += waiter.hits;
            } else {
                if demand.uncovered == 0 {
                    demand.next_cost = waiter.hits;
                }
                demand.has_mixed_costs |= waiter.hits != demand.next_cost;
                demand.uncovered += waiter.hits;
            }
        }
        demand
    }

    pub(crate) fn has_announced(&self) -> bool {
        !self.announced.is_empty()
    }

    /// Returns the next row whose demand has changed.
    pub(crate) fn take_announced(&self) -> Option<RowRef> {
        let row = self.announced.pop()?;
        if let Some(queue) = self.shard(row).get_mut(&row) {
            queue.is_announced = false;
        }
        Some(row)
    }
}

/// Adds the hits of the `waiters` that wait for no other row, until the sum reaches `enough`.
fn certain_hits<'w>(mut waiters: impl Iterator<Item = &'w Waiter>, enough: u64) -> u64 {
    let mut sum = 0;
    while sum < enough
        && let Some(waiter) = waiters.next()
    {
        sum += waiter.certain_hits();
    }
    sum
}

impl Waiting<'_> {
    /// Lists its rows for [`WaitingRoom::take_announced`]. The caller then wakes replication.
    pub(in crate::limit) fn announce(&self) {
        for row in &self.rows {
            if let Some(queue) = self.room.shard(*row).get_mut(row)
                && !std::mem::replace(&mut queue.is_announced, true)
            {
                self.room.announced.push(*row);
            }
        }
    }

    /// Returns whether the `unused` hits of a lease suffice for it after the requests in front of it. This must agree with
    /// [`WaitingRoom::demand`], or the arbiter would wait for it to spend hits that it does not take.
    pub(in crate::limit) fn is_covered(&self, short: &Short, unused: u64) -> bool {
        let mut unused = Unused(unused);
        for waiter in waiters(&self.room.shard(short.row), short.row) {
            if unused.0 < short.hits {
                break;
            }
            if waiter.arrival == self.arrival {
                return true;
            }
            unused.cover(waiter);
        }
        false
    }

    /// Marks the request as being decided, or as waiting again.
    pub(in crate::limit) fn set_deciding(&self, is_deciding: bool) {
        self.call.is_deciding.store(is_deciding, SeqCst);
    }

    /// Returns the row for which [`WaitingRoom::remain`] denied it.
    pub(in crate::limit) fn denied_by(&self) -> Option<RowRef> {
        self.call.lock().denied_by
    }
}
