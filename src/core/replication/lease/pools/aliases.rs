//! One bucket that nodes have in different units (docs/internals/adr/0062).
//!
//! The ID of a bucket depends on its period, so such nodes use different IDs. Each ID other than this node's own is an alias.
//! The arbiter keeps a ledger for each ID, and all of them spend from the level of its own.

use std::collections::VecDeque;

use crate::limit::pool::{PoolKey, Shape};
use crate::limit::{Counters, Now, UnixMillis};
use crate::replication::lease::Leases;
use crate::replication::lease::pool_holder::Trigger;
use crate::replication::lease::pool_ledger::PoolLedger;

use super::PoolLeases;

impl PoolLeases {
    fn ledger(&self, key: PoolKey) -> Option<&PoolLedger> {
        self.ledgers.get(&key).map(|one| &one.ledger)
    }

    /// Removes the ledgers without queued requests from `turns`, and appends that of `key` if it has some.
    fn update_turns(&self, turns: &mut VecDeque<PoolKey>, key: PoolKey) {
        if !turns.contains(&key) {
            turns.push_back(key);
        }
        turns.retain(|key| self.ledger(*key).is_some_and(PoolLedger::awaits_refill));
    }

    fn copy_bucket(&mut self, from: PoolKey, to: PoolKey) {
        let source = self.ledger(from).map(PoolLedger::bucket);
        if let Some((bucket, target)) = source.zip(self.ledgers.get_mut(&to)) {
            target.ledger.adopt(bucket);
        }
    }
}

impl Leases {
    /// Runs an `update` of the ledger of `key`. The ledger of an alias starts with the level of this node's own bucket, and
    /// returns the result to it.
    pub(super) fn update_ledger(
        &mut self,
        counters: &Counters,
        key: PoolKey,
        since: UnixMillis,
        now: Now,
        update: impl FnOnce(&mut Self),
    ) {
        let Some((own, shape)) = self.pools.ledgers.get(&key).and_then(|one| one.alias_of) else {
            return update(self);
        };
        self.open_ledger(counters, (own, shape), since, now);
        self.pools.copy_bucket(own, key);
        update(self);
        self.pools.copy_bucket(key, own);
        self.pools.unallocated.insert(own);
    }

    /// Calls `allocate` for the ledger of `key`, with whether it must leave the next tokens to another ledger of its bucket.
    /// Otherwise the queues of one ID could starve those of another.
    pub(super) fn take_turn(&mut self, key: PoolKey, allocate: impl FnOnce(&mut Self, bool)) {
        let alias_of = self.pools.ledgers.get(&key).and_then(|one| one.alias_of);
        let own = alias_of.map_or(key, |(own, _)| own);
        let turns = self
            .pools
            .ledgers
            .get_mut(&own)
            .map(|one| std::mem::take(&mut one.turns));
        let Some(mut turns) = turns.filter(|turns| own != key || !turns.is_empty()) else {
            return allocate(self, false);
        };
        let queued = |leases: &Self| leases.pools.ledger(key).map(PoolLedger::queued);
        let (first, queued_before) = (turns.front().copied(), queued(self));
        self.pools.update_turns(&mut turns, key);
        allocate(self, turns.front().is_some_and(|first| *first != key));
        if queued(self) < queued_before {
            turns.retain(|waiting| *waiting != key);
        }
        self.pools.update_turns(&mut turns, key);
        let next = turns.front().copied();
        self.pools
            .unallocated
            .extend(next.filter(|next| *next != key && Some(*next) != first));
        if let Some(one) = self.pools.ledgers.get_mut(&own) {
            one.turns = turns;
        }
    }

    /// The limits of this node have changed. A ledger that becomes an alias passes its level to that of the new ID.
    pub(super) fn review_aliases(&mut self, counters: &Counters, now: Now) {
        for key in self.pools.ledgers.keys() {
            let Some(one) = self.pools.ledgers.get_mut(&key) else {
                continue;
            };
            let shape = one.ledger.shape();
            let alias_of = self.pools.levels.resolve_alias(key, shape);
            let was_alias = std::mem::replace(&mut one.alias_of, alias_of).is_some();
            one.follow_capacity(&self.pools.levels, counters, key, now.wall);
            match alias_of {
                Some(own) if !was_alias => {
                    self.open_ledger(counters, own, now.wall, now);
                    self.pools.copy_bucket(key, own.0);
                }
                // Its register has just been converted.
                None if was_alias => one.saved = self.pools.levels.read(counters, key, shape, now.wall),
                _ => {}
            }
        }
    }

    /// If a recall names an alias, returns the lease that this node has under its own ID, and reports the spent tokens.
    pub(in crate::replication::lease) fn handle_alias_recall(
        &mut self,
        counters: &Counters,
        alias: PoolKey,
        shape: Shape,
        now: Now,
    ) {
        let Some((key, shape)) = self.pools.levels.resolve_alias(alias, shape) else {
            return;
        };
        counters
            .pools()
            .with(key, Some((shape, now.wall)), |pool, sharing| {
                if sharing.is_shared() {
                    pool.handle_recall(None, sharing);
                }
            });
        self.review_pool(counters, key, Trigger::Resume, now);
    }
}
