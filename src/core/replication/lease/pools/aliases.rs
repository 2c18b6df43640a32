//! One bucket that nodes have in different units (docs/internals/adr/0062).
//!
//! The ID of a bucket depends on its period, so such nodes use different IDs. Each ID other than this node's own is an alias.
//! The arbiter keeps a ledger for each ID, and all of them spend from the level of its own.

use std::collections::VecDeque;

use crate::limit::pool::{PoolKey, Shape};
use crate::limit::{Counters, Now, UnixMillis};
use crate::replication::lease::Leases;
use crate::replication::lease::pool_holder::Trigger;
use crate::replication::lease::pool_ledger::{Aliases, PoolLedger};
use crate::replication::log::OriginIndex;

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

    /// Records `alias` in the ledger of `own`, and forgets the aliases whose ledgers are gone.
    fn add_alias(&mut self, own: PoolKey, alias: PoolKey) {
        let known = self.ledgers.get(&own).into_iter().flat_map(|one| &one.aliases);
        let others = known.filter(|key| ![own, alias].contains(key) && self.ledger(**key).is_some());
        let aliases = others.copied().chain([alias]).collect();
        if let Some(one) = self.ledgers.get_mut(&own) {
            one.aliases = aliases;
        }
    }

    /// Returns the uncharged grants of the ledgers of the bucket `own`, except for that of `key`.
    fn uncharged_by_others(&self, own: PoolKey, key: PoolKey, reachable: &[OriginIndex]) -> u64 {
        let aliases = self.ledgers.get(&own).into_iter().flat_map(|one| &one.aliases);
        let others = aliases.copied().chain([own]).filter(|other| *other != key);
        let grants = others.filter_map(|other| Some(self.ledger(other)?.uncharged_grants(reachable)));
        grants.fold(0, u64::saturating_add)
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
        self.pools.add_alias(own, key);
        self.pools.copy_bucket(own, key);
        update(self);
        self.pools.copy_bucket(key, own);
        self.pools.unallocated.insert(own);
    }

    /// Calls `allocate` for the ledger of `key`, with the claims of the other ledgers of its bucket. They take turns, or the
    /// queues of one ID could starve those of another.
    pub(super) fn take_turn(&mut self, key: PoolKey, allocate: impl FnOnce(&mut Self, Aliases)) {
        let alias_of = self.pools.ledgers.get(&key).and_then(|one| one.alias_of);
        let own = alias_of.map_or(key, |(own, _)| own);
        let mut aliases = Aliases {
            have_turn: false,
            uncharged_grants: self.pools.uncharged_by_others(own, key, self.peers.reachable()),
        };
        let turns = self
            .pools
            .ledgers
            .get_mut(&own)
            .map(|one| std::mem::take(&mut one.turns));
        let Some(mut turns) = turns.filter(|turns| own != key || !turns.is_empty()) else {
            return allocate(self, aliases);
        };
        let queued = |leases: &Self| leases.pools.ledger(key).map(PoolLedger::queued);
        let (first, queued_before) = (turns.front().copied(), queued(self));
        self.pools.update_turns(&mut turns, key);
        aliases.have_turn = turns.front().is_some_and(|first| *first != key);
        allocate(self, aliases);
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
                    self.pools.add_alias(own.0, key);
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
