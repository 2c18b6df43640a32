//! The slots or tokens that one request waits for or holds. Dropping them gives them back.

use std::fmt;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{SyncMode, UnixMillis};

use super::level::{Level, Shape};
use super::state::{Pool, Progress, Queue, Sharing};
use super::{Entry, PoolKey};
use crate::limit::counters::Counters;
use crate::limit::gate::Holds;
use crate::limit::register::Registers;

/// The level of a bucket is replicated once it takes longer to refill than this, the shortest `Retry-After`. Arbiters remember a
/// key for at least as long.
pub(crate) const SAVED_FROM: Duration = Duration::from_secs(1);

/// Identifies a pool, with the parameters that create it.
#[derive(Clone, Copy, Debug)]
pub(in crate::limit) struct PoolRef {
    pub(in crate::limit) key: PoolKey,
    pub(in crate::limit) shape: Shape,
    pub(in crate::limit) mode: SyncMode,
}

/// The state of a pool as far as this node knows it.
#[derive(Clone, Copy, Debug)]
pub(in crate::limit) struct Reading {
    pub(in crate::limit) available: u64,
    /// When a bucket is full, and when it has tokens for the given cost.
    pub(in crate::limit) full_at: UnixMillis,
    pub(in crate::limit) fits_at: UnixMillis,
    pub(in crate::limit) held: u64,
    /// When this node last took a token or a slot.
    pub(in crate::limit) spent_at: UnixMillis,
}

/// How a request proceeds if this node has no slot or token for it.
#[derive(Clone, Copy, Debug)]
pub(in crate::limit) enum Wait {
    /// It is decided by the last word of the arbiter.
    Never,
    /// It waits for the arbiter's decision.
    ForArbiter,
    InQueue(Queue),
}

impl PoolRef {
    pub(in crate::limit) fn read(self, counters: &Counters, cost: u64, now: UnixMillis) -> Reading {
        let pools = counters.pools();
        let sharing = pools.sharing(self.mode == SyncMode::Gossip);
        let mut shard = pools.shard(self.key);
        match shard.pools.get_mut(&self.key) {
            Some(entry)
                if entry.pool.shape() == self.shape && !entry.pool.is_idle(now) || entry.claims > 0 =>
            {
                entry.pool.update(entry.pool.shape(), now);
                reading(&entry.pool, cost, sharing, now)
            }
            // The client's limit has changed since its last request.
            Some(entry) if self.shape.is_bucket() && !entry.pool.is_idle(now) => {
                entry.pool.refill_until(now);
                reading(&Pool::new(self.shape, entry.pool.level()), cost, sharing, now)
            }
            _ => reading(&self.new_pool(counters, now), cost, sharing, now),
        }
    }

    /// Returns whether other nodes use it too.
    pub(in crate::limit) fn is_shared(self, counters: &Counters) -> bool {
        counters.pools().is_shared(self.mode == SyncMode::Gossip)
    }

    /// Returns when a bucket has `cost` tokens, by the lower of this node's level and the replicated one.
    pub(in crate::limit) fn fits_at(self, counters: &Counters, cost: u64, now: UnixMillis) -> UnixMillis {
        let replicated = self.saved_level(counters, now).wait_for(self.shape, cost);
        self.read(counters, cost, now).fits_at.max(now.plus(replicated))
    }

    /// Records the `holds` on a bucket. Returns when a request on this node last found them open or changed.
    pub(in crate::limit) fn observe_holds(
        self,
        counters: &Counters,
        holds: Holds,
        now: Duration,
    ) -> Duration {
        let mut shard = counters.pools().shard(self.key);
        let Some(entry) = shard.pools.get_mut(&self.key) else {
            return now;
        };
        if holds.is_any_open || entry.holds_seen.0 != holds.begun {
            entry.holds_seen = (holds.begun, now);
        }
        entry.holds_seen.1
    }

    /// Spends `cost` tokens of a bucket if that needs no wait. Returns its state afterward, and whether replication must be woken.
    pub(in crate::limit) fn take(
        self,
        counters: &Counters,
        cost: u64,
        now: UnixMillis,
    ) -> Option<(Reading, bool)> {
        let (reading, wakes) = self.update(counters, now, |entry, sharing| {
            let is_taken = entry.pool.try_take(cost, sharing, now);
            is_taken.then(|| {
                entry.pool.commit(cost);
                reading(&entry.pool, cost, sharing, now)
            })
        })?;
        Some((reading?, wakes))
    }

    /// Takes `tokens` from a bucket regardless of its level, or returns them if negative. Returns whether replication
    /// must be woken.
    pub(in crate::limit) fn charge(self, counters: &Counters, tokens: i64, now: UnixMillis) -> bool {
        let charged = self.update(counters, now, |entry, sharing| {
            entry.pool.charge(tokens, sharing);
        });
        charged.is_some_and(|((), wakes)| wakes)
    }

    /// Calls `work` on the pool at `now`. Returns its result, and whether replication must be woken; `None` if the table is full.
    fn update<T>(
        self,
        counters: &Counters,
        now: UnixMillis,
        work: impl FnOnce(&mut Entry, Sharing) -> T,
    ) -> Option<(T, bool)> {
        let pools = counters.pools();
        let mut shard = pools.shard(self.key);
        let entry = pools.entry(&mut shard, self.key, now, || self.new_pool(counters, now))?;
        let is_gossip = self.mode == SyncMode::Gossip;
        let mut sharing = pools.sharing(is_gossip);
        if sharing.is_shared() {
            sharing.round_trip = counters.round_trip();
        }
        if std::mem::replace(&mut entry.is_gossip, is_gossip) != is_gossip {
            entry.pool.handle_membership(sharing);
        }
        entry.pool.update(self.shape, now);
        if self.shape.is_bucket()
            && sharing.is_shared()
            && !entry.pool.has_account()
            && !entry.pool.knows_level(sharing, now)
        {
            // Other nodes may have drained the bucket since this node last heard of it.
            entry.pool.lower_to_saved(self.saved_level(counters, now));
        }
        let before = entry.pool.level();
        let result = work(entry, sharing);
        if self.shape.is_bucket() && !sharing.is_shared() {
            self.save(counters, before, entry.pool.level(), now);
        }
        Some((result, pools.list(self.key, entry)))
    }

    fn new_pool(self, counters: &Counters, now: UnixMillis) -> Pool {
        Pool::from_saved(self.shape, self.saved_level(counters, now))
    }

    fn saved_level(self, counters: &Counters, now: UnixMillis) -> Level {
        if !self.shape.is_bucket() {
            return Level::default();
        }
        self.registers(counters).level(self.shape, now)
    }

    /// Records the level of a bucket that this node decides alone, for snapshots and for nodes that join.
    fn save(self, counters: &Counters, before: Level, after: Level, now: UnixMillis) {
        let full_at = after.full_at(self.shape);
        if before != after && before.full_at(self.shape).max(full_at) > now.plus(SAVED_FROM) {
            self.registers(counters)
                .set_full_at(self.shape.fill_time(), full_at, now);
        }
    }

    fn registers(self, counters: &Counters) -> Registers<'_> {
        Registers {
            counters,
            rule: self.key.rule,
            key: self.key.key,
            mode: self.mode,
        }
    }
}

fn reading(pool: &Pool, cost: u64, sharing: Sharing, now: UnixMillis) -> Reading {
    Reading {
        available: pool.available(sharing).min(pool.shape().capacity),
        full_at: pool.level().full_at(pool.shape()),
        fits_at: now.plus(pool.retry_after(cost)),
        held: pool.held(),
        spent_at: pool.spent_at(),
    }
}

/// See the module.
pub(in crate::limit) struct Claim {
    counters: Arc<Counters>,
    pool: PoolRef,
    ticket: u64,
    cost: u64,
    progress: Progress,
    /// The state of the pool when the request was granted or denied.
    reading: Reading,
    /// The time of the last update.
    at: UnixMillis,
    wakes_replication: bool,
}

impl Claim {
    /// Asks `pool` for `cost`. Returns `None` if the table of pools is full.
    pub(in crate::limit) fn new(
        counters: &Arc<Counters>,
        pool: PoolRef,
        cost: u64,
        wait: Wait,
        now: UnixMillis,
    ) -> Option<Self> {
        let ((ticket, progress, reading), wakes_replication) =
            pool.update(counters, now, |entry, sharing| {
                entry.claims += 1;
                let (pool, mut ticket) = (&mut entry.pool, 0);
                let mut enqueue = |pool: &mut Pool, queue| {
                    ticket = counters.pools().next_serial();
                    pool.enqueue((ticket, cost), queue, sharing, now)
                };
                let progress = match wait {
                    _ if pool.try_take(cost, sharing, now) => Progress::Granted,
                    Wait::Never if pool.take_unleased(cost, sharing, now) => Progress::Granted,
                    Wait::ForArbiter if enqueue(pool, None) => Progress::Waiting(None),
                    Wait::InQueue(queue) if enqueue(pool, Some(queue)) => Progress::Waiting(None),
                    _ => Progress::Denied,
                };
                (ticket, progress, reading(pool, cost, sharing, now))
            })?;
        Some(Self {
            counters: Arc::clone(counters),
            pool,
            ticket,
            cost,
            progress,
            reading,
            at: now,
            wakes_replication,
        })
    }

    pub(in crate::limit) fn poll(&mut self, waker: &Waker, now: UnixMillis) -> Progress {
        let ticket = self.ticket;
        self.advance(now, |pool, sharing| pool.poll(ticket, waker, sharing, now))
    }

    /// Ends its time in the rule's queue. The next answer of the arbiter decides it.
    pub(in crate::limit) fn unqueue(&mut self, now: UnixMillis) {
        let ticket = self.ticket;
        self.advance(now, |pool, sharing| {
            pool.unqueue(ticket, sharing);
            Progress::Waiting(None)
        });
    }

    /// Decides it without the arbiter, which has had the time to answer.
    pub(in crate::limit) fn decide_by_overdraft(&mut self, now: UnixMillis) {
        let (request, overdraft) = (
            (self.ticket, self.cost),
            self.counters.overdraft(self.pool.shape.capacity),
        );
        self.advance(now, |pool, sharing| {
            if pool.take_overdraft(request, overdraft, sharing, now) {
                Progress::Granted
            } else {
                Progress::Denied
            }
        });
    }

    /// Decides it by the arbiter's last answer.
    pub(in crate::limit) fn decide_unleased(&mut self, now: UnixMillis) {
        let (ticket, cost) = (self.ticket, self.cost);
        self.advance(now, |pool, sharing| {
            if pool.cancel(ticket, sharing) || pool.take_unleased(cost, sharing, now) {
                Progress::Granted
            } else {
                Progress::Denied
            }
        });
    }

    fn advance(&mut self, now: UnixMillis, step: impl FnOnce(&mut Pool, Sharing) -> Progress) -> Progress {
        if let Progress::Waiting(_) = self.progress {
            let cost = self.cost;
            let advanced = self.resume(now, |entry, sharing| {
                (
                    step(&mut entry.pool, sharing),
                    reading(&entry.pool, cost, sharing, now),
                )
            });
            (self.progress, self.reading) = advanced.unwrap_or((Progress::Denied, self.reading));
        }
        self.progress
    }

    /// Calls `work` on the pool, under the parameters of its newest request.
    fn resume<T>(&mut self, now: UnixMillis, work: impl FnOnce(&mut Entry, Sharing) -> T) -> Option<T> {
        let pools = self.counters.pools();
        let mut shard = pools.shard(self.pool.key);
        let entry = shard.pools.get_mut(&self.pool.key)?;
        let (shape, sharing) = (entry.pool.shape(), pools.sharing(entry.is_gossip));
        if now > self.at {
            self.at = now;
            entry.pool.update(shape, now);
        }
        let before = entry.pool.level();
        let result = work(entry, sharing);
        if shape.is_bucket() && !sharing.is_shared() {
            PoolRef { shape, ..self.pool }.save(&self.counters, before, entry.pool.level(), now);
        }
        self.wakes_replication |= pools.list(self.pool.key, entry);
        Some(result)
    }

    pub(in crate::limit) fn reading(&self) -> Reading {
        self.reading
    }

    /// Returns whether replication must be woken, and resets that.
    pub(in crate::limit) fn take_wake(&mut self) -> bool {
        std::mem::take(&mut self.wakes_replication)
    }

    /// Leaves the pool. Granted tokens stay spent if the request `is_admitted`. Returns whether replication must be woken.
    fn end(&mut self, is_admitted: bool) -> bool {
        let (ticket, cost, progress) = (self.ticket, std::mem::take(&mut self.cost), self.progress);
        if cost > 0 {
            let keeps = is_admitted && self.pool.shape.is_bucket();
            self.resume(self.at, |entry, sharing| {
                entry.claims -= 1;
                let is_granted = match progress {
                    Progress::Waiting(_) => entry.pool.cancel(ticket, sharing),
                    decided => decided == Progress::Granted,
                };
                if is_granted && keeps {
                    entry.pool.commit(cost);
                } else if is_granted {
                    entry.pool.give_back(cost, sharing);
                }
            });
        }
        self.take_wake()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.end(false);
    }
}

impl fmt::Debug for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Claim")
            .field("pool", &self.pool)
            .field("progress", &self.progress)
            .finish_non_exhaustive()
    }
}

/// The concurrency slots of an admitted request. Keep it until the exchange has ended: dropping it releases them.
#[derive(Debug, Default)]
pub struct Permit(SmallVec<[Box<Claim>; 1]>);

impl Permit {
    /// Returns whether it holds no slot.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes over the slots of `other`.
    pub fn merge(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    /// Releases the slots. Returns whether replication must be woken, because other nodes wait for them. Otherwise they
    /// learn of it with the next tick.
    pub fn release(&mut self) -> bool {
        self.0
            .drain(..)
            .fold(false, |wakes, mut claim| claim.end(false) | wakes)
    }

    pub(in crate::limit) fn push(&mut self, claim: Claim) {
        self.0.push(Box::new(claim));
    }

    /// The request is admitted: its tokens are spent, and only slots remain.
    pub(in crate::limit) fn commit(&mut self) {
        self.0.retain(|claim| {
            let is_bucket = claim.pool.shape.is_bucket();
            if is_bucket {
                claim.end(true);
            }
            !is_bucket
        });
    }
}
