//! The slots or tokens that one request waits for or holds. Dropping them gives them back.

use std::fmt;
use std::sync::Arc;
use std::task::Waker;

use smallvec::SmallVec;
use weir_rules::{SyncMode, UnixMillis};

use super::state::{Pool, PoolSharing, QueueLimit, RequestState};
use super::{PoolKey, ShardEntry};
use crate::counters::Counters;
use crate::lease::bucket::balance::PoolShape;
use crate::table::register::Registers;

/// Identifies a pool, with the parameters that create it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PoolRef {
    pub(crate) key: PoolKey,
    pub(crate) shape: PoolShape,
    pub(crate) mode: SyncMode,
    /// Whether the tokens of an admitted request stay held until [`PoolRef::settle_hold`].
    pub(crate) has_holds: bool,
}

/// The state of a pool as far as this node knows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PoolStatus {
    pub(crate) available_capacity: u64,
    /// The times at which a bucket is full, and at which it has tokens for the requested cost.
    pub(crate) full_at: UnixMillis,
    pub(crate) cost_fits_at: UnixMillis,
    pub(crate) slots_used: u64,
    /// Whether a bucket would have tokens for the requested cost if its holds were refunded.
    pub(crate) fits_without_holds: bool,
}

/// How a request proceeds if this node has no slot or token for it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WaitPolicy {
    /// The request does not wait, and is decided by the arbiter's last reply.
    Never,
    /// The request waits for the arbiter's decision.
    ForArbiter,
    /// Like `ForArbiter`, but the wait is too short for the remainder of a partial grant.
    BrieflyForArbiter,
    InQueue(QueueLimit),
}

impl PoolRef {
    pub(crate) fn status(self, counters: &Counters, cost: u64, now: UnixMillis) -> PoolStatus {
        let pools = counters.pools();
        let sharing = pools.sharing(self.mode == SyncMode::Gossip);
        let mut shard = pools.lock_shard(self.key);
        let mut copy;
        let (pool, shape) = match shard.pools.get_mut(&self.key) {
            Some(entry) if entry.pool.shape() == self.shape || entry.ref_count > 0 => {
                let shape = entry.pool.shape();
                (&mut entry.pool, shape)
            }
            // The client's limit can have changed since its last request.
            entry => {
                copy = entry.map_or_else(|| Pool::new(self.shape), |entry| entry.pool.clone());
                (&mut copy, self.shape)
            }
        };
        pool.advance_to(shape, now);
        pool.load(self.registers(counters), sharing, now);
        pool_status(pool, cost, sharing, now)
    }

    /// Spends `cost` tokens of a bucket if that needs no wait. Returns its state afterward, and whether replication must be woken.
    pub(crate) fn take(self, counters: &Counters, cost: u64, now: UnixMillis) -> Option<(PoolStatus, bool)> {
        let (status, wakes) = self.update(counters, now, |entry, sharing| {
            let is_taken = entry.pool.try_take(cost, sharing, now);
            is_taken.then(|| {
                if !self.has_holds {
                    entry.pool.settle_hold(cost, cost, sharing);
                }
                pool_status(&entry.pool, cost, sharing, now)
            })
        })?;
        Some((status?, wakes))
    }

    /// Resets a bucket by refunding all tokens that have been spent from it.
    pub(crate) fn reset_bucket(self, counters: &Counters, now: UnixMillis) {
        // The refund of 2^56 tokens exceeds any possible debt, and is far from overflowing.
        self.update(counters, now, |entry, sharing| {
            entry.pool.charge(-(1 << 56), sharing);
        });
    }

    /// Replaces the `held` tokens of an admitted request by its `cost`. The bucket keeps its shape, and is refilled at least
    /// until `now`. Returns whether replication must be woken.
    pub(crate) fn settle_hold(self, counters: &Counters, held: u64, cost: u64, now: UnixMillis) -> bool {
        if cost == held && !self.has_holds {
            return false;
        }
        let pools = counters.pools();
        let mut shard = pools.lock_shard(self.key);
        let Some(entry) = pools.get_or_insert_entry(&mut shard, self.key, self.shape, now) else {
            return false;
        };
        entry.pool.refill_until(now);
        entry.pool.record_spend_time(now);
        let extra_cost = || cost.cast_signed() - held.cast_signed();
        let ((), wakes) = self.apply(counters, entry, now, |entry, sharing| match self.has_holds {
            true => entry.pool.settle_hold(held, cost, sharing),
            false => entry.pool.charge(extra_cost(), sharing),
        });
        wakes
    }

    /// Calls `work` on the pool at `now`. Returns its result, and whether replication must be woken; `None` if the table is full.
    fn update<T>(
        self,
        counters: &Counters,
        now: UnixMillis,
        work: impl FnOnce(&mut ShardEntry, PoolSharing) -> T,
    ) -> Option<(T, bool)> {
        let pools = counters.pools();
        let mut shard = pools.lock_shard(self.key);
        let entry = pools.get_or_insert_entry(&mut shard, self.key, self.shape, now)?;
        let is_gossip = self.mode == SyncMode::Gossip;
        if std::mem::replace(&mut entry.is_gossip, is_gossip) != is_gossip {
            entry.pool.handle_sharing_change(pools.sharing(is_gossip));
        }
        entry.pool.has_holds = self.has_holds;
        entry.pool.advance_to(self.shape, now);
        Some(self.apply(counters, entry, now, work))
    }

    /// Calls `work` between reading and writing the register of a bucket.
    fn apply<T>(
        self,
        counters: &Counters,
        entry: &mut ShardEntry,
        now: UnixMillis,
        work: impl FnOnce(&mut ShardEntry, PoolSharing) -> T,
    ) -> (T, bool) {
        let mut sharing = counters.pools().sharing(entry.is_gossip);
        sharing.round_trip = counters.round_trip() * u32::from(sharing.is_shared());
        entry.pool.load(self.registers(counters), sharing, now);
        let spent = entry.pool.spent();
        let result = work(entry, sharing);
        if counters.traffic().is_quiet() && self.shape.is_bucket() && entry.pool.spent() != spent {
            entry.pool.report_spent_tokens(sharing);
        }
        entry.pool.save(self.registers(counters), now);
        (result, counters.pools().queue_report(self.key, entry))
    }

    fn registers(self, counters: &Counters) -> Registers<'_> {
        Registers::for_pool(counters, self.key, self.mode)
    }
}

fn pool_status(pool: &Pool, cost: u64, sharing: PoolSharing, now: UnixMillis) -> PoolStatus {
    PoolStatus {
        available_capacity: pool.available_capacity(sharing).min(pool.shape().capacity),
        full_at: pool.full_at(),
        cost_fits_at: now.plus(pool.retry_after(cost)),
        slots_used: pool.slots_used(),
        fits_without_holds: pool.fits_without_holds(cost),
    }
}

/// One request for slots or tokens of a pool, waiting or decided. Dropping it returns what it was granted.
pub(crate) struct PoolRequest {
    counters: Arc<Counters>,
    pool: PoolRef,
    ticket: u64,
    cost: u64,
    state: RequestState,
    /// The state of the pool when the request was granted or denied.
    status: PoolStatus,
    /// The time of the last update.
    updated_at: UnixMillis,
    must_wake_replication: bool,
}

impl PoolRequest {
    /// Requests `cost` slots or tokens from `pool`. Returns `None` if the table of pools is full.
    pub(crate) fn new(
        counters: &Arc<Counters>,
        pool: PoolRef,
        cost: u64,
        wait: WaitPolicy,
        now: UnixMillis,
    ) -> Option<Self> {
        let ((ticket, state, status), wakes_replication) = pool.update(counters, now, |entry, sharing| {
            entry.ref_count += 1;
            let (pool, mut ticket) = (&mut entry.pool, 0);
            let mut enqueue = |pool: &mut Pool, queue| {
                ticket = counters.pools().next_serial();
                pool.enqueue((ticket, cost), queue, sharing, now)
            };
            pool.has_short_waits = matches!(wait, WaitPolicy::BrieflyForArbiter);
            let state = match wait {
                _ if pool.try_take(cost, sharing, now) => RequestState::Granted,
                WaitPolicy::Never if pool.take_without_lease(cost, sharing, now) => RequestState::Granted,
                WaitPolicy::ForArbiter | WaitPolicy::BrieflyForArbiter if enqueue(pool, None) => {
                    RequestState::Waiting(None)
                }
                WaitPolicy::InQueue(queue) if enqueue(pool, Some(queue)) => RequestState::Waiting(None),
                _ => RequestState::Denied,
            };
            (ticket, state, pool_status(pool, cost, sharing, now))
        })?;
        Some(Self {
            counters: Arc::clone(counters),
            pool,
            ticket,
            cost,
            state,
            status,
            updated_at: now,
            must_wake_replication: wakes_replication,
        })
    }

    pub(crate) fn poll(&mut self, waker: &Waker, now: UnixMillis) -> RequestState {
        let ticket = self.ticket;
        self.update_state(now, |pool, sharing| pool.poll(ticket, waker, sharing, now))
    }

    /// Removes the request from the rule's queue. The arbiter's next reply decides it.
    pub(crate) fn leave_queue(&mut self, now: UnixMillis) {
        let ticket = self.ticket;
        self.update_state(now, |pool, sharing| {
            pool.leave_queue(ticket, sharing);
            RequestState::Waiting(None)
        });
    }

    /// Decides the request without a lease, based on the arbiter's last reply. If the next reply `is_overdue`, all nodes may be
    /// deciding this way at once. Each node then admits only one request until that reply arrives.
    pub(crate) fn decide_without_lease(&mut self, is_overdue: bool, now: UnixMillis) {
        let (ticket, cost) = (self.ticket, self.cost);
        self.update_state(now, |pool, sharing| {
            let may_take = !is_overdue || pool.uncharged_usage() == 0;
            if pool.cancel_waiter(ticket, sharing) || may_take && pool.take_without_lease(cost, sharing, now)
            {
                RequestState::Granted
            } else {
                RequestState::Denied
            }
        });
    }

    fn update_state(
        &mut self,
        now: UnixMillis,
        step: impl FnOnce(&mut Pool, PoolSharing) -> RequestState,
    ) -> RequestState {
        if let RequestState::Waiting(_) = self.state {
            let cost = self.cost;
            let advanced = self.with_pool(now, |entry, sharing| {
                let state = step(&mut entry.pool, sharing);
                (state, pool_status(&entry.pool, cost, sharing, now))
            });
            (self.state, self.status) = advanced.unwrap_or((RequestState::Denied, self.status));
        }
        self.state
    }

    /// Calls `work` on the pool, using the limit parameters from the pool's newest request.
    fn with_pool<T>(
        &mut self,
        now: UnixMillis,
        work: impl FnOnce(&mut ShardEntry, PoolSharing) -> T,
    ) -> Option<T> {
        let pools = self.counters.pools();
        let mut shard = pools.lock_shard(self.pool.key);
        let entry = shard.pools.get_mut(&self.pool.key)?;
        if now > self.updated_at {
            self.updated_at = now;
            entry.pool.advance_to(entry.pool.shape(), now);
        }
        let (result, wakes) = self.pool.apply(&self.counters, entry, now, work);
        self.must_wake_replication |= wakes;
        Some(result)
    }

    pub(crate) fn status(&self) -> PoolStatus {
        self.status
    }

    /// Returns and clears the flag that replication must be woken.
    pub(crate) fn take_replication_wake_flag(&mut self) -> bool {
        std::mem::take(&mut self.must_wake_replication)
    }

    /// Ends the request. If the request `is_admitted`, its granted tokens stay spent or held. Returns whether replication must
    /// be woken.
    fn finish(&mut self, is_admitted: bool) -> bool {
        let (ticket, cost, state) = (self.ticket, std::mem::take(&mut self.cost), self.state);
        if cost > 0 {
            let (keeps, has_holds) = (is_admitted && self.pool.shape.is_bucket(), self.pool.has_holds);
            self.with_pool(self.updated_at, |entry, sharing| {
                entry.ref_count -= 1;
                let is_granted = match state {
                    RequestState::Waiting(_) => entry.pool.cancel_waiter(ticket, sharing),
                    decided => decided == RequestState::Granted,
                };
                if is_granted && !keeps {
                    entry.pool.return_capacity(cost, sharing);
                } else if is_granted && !has_holds {
                    entry.pool.settle_hold(cost, cost, sharing);
                    if ticket > 0 {
                        entry.pool.report_spent_tokens(sharing);
                    }
                }
            });
        }
        self.take_replication_wake_flag()
    }
}

impl Drop for PoolRequest {
    fn drop(&mut self) {
        self.finish(false);
    }
}

impl fmt::Debug for PoolRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Claim")
            .field("pool", &self.pool)
            .field("progress", &self.state)
            .finish_non_exhaustive()
    }
}

/// The concurrency slots of an admitted request. Keep it until the exchange has ended: dropping it releases them.
#[derive(Debug, Default)]
pub struct Permit(SmallVec<[Box<PoolRequest>; 1]>);

impl Permit {
    /// Returns whether the permit holds no slot.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes over the slots of `other`.
    pub fn merge(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    /// Releases the slots. Returns true if replication must be woken because other nodes are waiting for the slots. If it
    /// returns false, peers learn of the release with the next tick.
    pub fn release(&mut self) -> bool {
        let requests = self.0.drain(..);
        requests.fold(false, |wakes, mut request| request.finish(false) | wakes)
    }

    pub(crate) fn push(&mut self, request: PoolRequest) {
        self.0.push(Box::new(request));
    }

    /// Marks the request as admitted: its tokens are spent, and the permit keeps only its slots. Returns whether replication
    /// must be woken.
    pub(crate) fn commit_tokens(&mut self) -> bool {
        let mut wakes = false;
        self.0.retain(|request| {
            let is_bucket = request.pool.shape.is_bucket();
            if is_bucket {
                wakes |= request.finish(true);
            }
            !is_bucket
        });
        wakes
    }
}
