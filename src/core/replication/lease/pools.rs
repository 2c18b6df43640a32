//! Connects token buckets and concurrency limits to the lease transport, and makes this node their arbiter. `pool_holder` has
//! the other side.

mod aliases;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use weir_rules::Qualifier;

use crate::limit::pool::{PoolKey, PoolReport, SAVED_FROM, Shape};
use crate::limit::{Counters, Now, RowKey, UnixMillis, Window};
use crate::replication::codec::LeaseMessage;
use crate::replication::log::OriginIndex;
use crate::replication::origin::OWN;
use crate::replication::pacing::Pacer;

use super::Leases;
use super::arbiters::Arbiters;
use super::ledger::Cluster;
use super::peers::WRITE_OFF_AFTER;
use super::pool_holder::{PoolHolder, Trigger};
use super::pool_ledger::{Aliases, PoolCluster, PoolLedger};
use super::saved_levels::{Arbiter, Saved, SavedLevels, registers};
use super::standby::Standby;
use super::table::Table;

/// Nodes use no implicit lease for this long after a change of membership, while arbiters recall those that do not fit.
const IMPLICIT_PAUSE: Duration = Duration::from_secs(1);
/// All holders have reported to a new arbiter after this time: membership declares a crashed node dead in about 3 s.
const SUCCESSION_LASTS: Duration = Duration::from_secs(5);
/// A lagging node drops grants, and repeats its request late. Ledgers last this much longer, so that they can repeat the grant.
const LAGGING_PATIENCE: Duration = Duration::from_secs(3);
/// A refund is replicated once it shortens the refill by this much.
const SAVED_STEP: Duration = Duration::from_millis(100);

/// Urgent levels are pushed at once up to 500 times per second, and otherwise with the tick.
const LEVEL_PUSH_INTERVAL: Duration = Duration::from_millis(2);
const LEVEL_PUSH_BURST: u32 = 32;

/// Pools have no windows. Their messages carry one of this length, which starts at the [`Qualifier`] of the period. That is in
/// 1970, so no node creates a row for it.
const WINDOW_LENGTH: Duration = Duration::from_secs(1);

/// The state of [`Leases`] for pools.
#[derive(Default)]
pub(super) struct PoolLeases {
    pub(super) holder: PoolHolder,
    ledgers: Table<PoolKey, Arbitrated>,
    pub(super) levels: SavedLevels,
    /// Ledgers that have changed since their last allocation.
    unallocated: BTreeSet<PoolKey>,
    pub(super) standby: Standby,
    /// As of the last review.
    nodes: u64,
    standbys: [Arbiters; 2],
    implicit_from: Duration,
    /// When keys may last have come from another ledger.
    succeeded_at: Option<Duration>,
    /// A level has been saved that peers need before the next tick.
    has_urgent_level: bool,
    level_pushes: Option<Pacer>,
}

struct Arbitrated {
    ledger: PoolLedger,
    /// The value of the bucket's register.
    saved: Saved,
    /// This node has the bucket in other units, as this key and shape. The ledger of that key has the level of both.
    alias_of: Option<(PoolKey, Shape)>,
    /// The IDs of this bucket in other units that have had a ledger lately.
    aliases: Vec<PoolKey>,
    /// While an alias of this bucket has queued requests: the ledgers that have some, in the order in which they get tokens.
    turns: VecDeque<PoolKey>,
    /// Most tokens of the bucket are returned, so the lowest level that any node knows is outdated. Only its register counts.
    has_holds: bool,
}

impl PoolLeases {
    pub(super) fn poll_holder_timeout(&self) -> Option<Duration> {
        self.holder.poll_timeout()
    }

    pub(super) fn poll_ledger_timeout(&self) -> Option<Duration> {
        self.ledgers.poll_timeout()
    }

    /// `node` is gone, and its index may be reused.
    pub(super) fn forget(&mut self, node: OriginIndex) {
        self.ledgers.values_mut().for_each(|one| one.ledger.forget(node));
        self.standby.forget(node);
    }

    /// Returns the pool that a message for `row` refers to, and records the qualifier in its window.
    pub(super) fn receive_key(&self, RowKey { rule, window, key }: RowKey) -> PoolKey {
        let qualifier = u32::try_from(window.start.0).map_or(Qualifier::NONE, Qualifier);
        self.levels.qualifiers().insert(rule, qualifier);
        PoolKey { rule, key }
    }

    fn pause_implicit(&mut self, counters: &Counters, now: Now) {
        self.implicit_from = now.monotonic + IMPLICIT_PAUSE;
        counters.pools().set_sharing(self.nodes, false);
    }

    fn take_over(&mut self, now: Now) {
        self.succeeded_at = Some(now.monotonic);
        for one in self.ledgers.values_mut().filter(|one| !one.has_holds) {
            one.ledger.take_over();
        }
    }
}

impl Leases {
    /// The members, their conditions or the arbiters may have changed.
    pub(super) fn review_pools(&mut self, counters: &Counters, has_other_arbiters: bool, now: Now) {
        let (nodes, standbys) = (self.peers.nodes(), self.peers.standbys());
        let has_other_nodes = std::mem::replace(&mut self.pools.nodes, nodes) != nodes;
        if has_other_nodes {
            self.pools.pause_implicit(counters, now);
        }
        let has_other_standbys = self.pools.standbys != *standbys;
        self.pools.standbys.clone_from(standbys);
        let is_succession = has_other_arbiters || has_other_nodes && nodes == 2;
        if is_succession {
            self.pools
                .ledgers
                .retain(|pool| self.peers.arbiter(pool.key) == OWN);
            self.pools.take_over(now);
        }
        if is_succession || has_other_standbys {
            self.review_holdings(counters, now);
        }
        self.pools
            .unallocated
            .extend(self.pools.ledgers.due(Duration::MAX));
    }

    /// Drops all ledgers and unused leases after a stall.
    pub(super) fn give_up_pools(&mut self, counters: &Counters, now: Now) {
        self.pools.ledgers.retain(|_| false);
        self.pools.take_over(now);
        self.pools.pause_implicit(counters, now);
        counters.pools().restart_all();
    }

    /// Applies changed buckets, and sends the reports that have waited.
    pub(super) fn resume_pools(&mut self, counters: &Counters, now: Now) {
        let arbiter = |key| match self.peers.link(self.peers.arbiter(key)) {
            None => Arbiter::Own,
            Some(link) if link.is_legacy() => Arbiter::Legacy,
            Some(_) => Arbiter::Peer,
        };
        if self.pools.levels.follow_limits(counters, arbiter, now.wall) {
            self.review_aliases(counters, now);
            // Their levels can be too recent or too high to have been saved.
            self.pools.unallocated.extend(self.pools.ledgers.keys());
        }
        if counters.pools().take_conversion() {
            self.pools.pause_implicit(counters, now);
        }
        self.send_deferred(counters, now);
    }

    pub(super) fn handle_pool_timeout(&mut self, counters: &Counters, now: Now) {
        self.repeat_pool_reports(counters, now);
        self.pools
            .unallocated
            .extend(self.pools.ledgers.due(now.monotonic));
    }

    /// Reports the remaining pools, and drops idle ledgers.
    pub(super) fn handle_pool_tick(&mut self, counters: &Counters, now: Now) {
        counters
            .pools()
            .set_sharing(self.pools.nodes, now.monotonic >= self.pools.implicit_from);
        for key in counters.pools().take_unreported(true) {
            self.review_pool(counters, key, Trigger::Tick, now);
        }
        let patience = LAGGING_PATIENCE * u32::from(!self.peers.lagging().is_empty());
        let cutoff = now
            .monotonic
            .saturating_sub(SAVED_FROM + self.peers.timeout() + patience);
        while self.pools.ledgers.pop_idle(cutoff).is_some() {}
        self.handle_standby_tick(counters, now);
    }

    pub(super) fn handle_pool_report(
        &mut self,
        counters: &Counters,
        from: OriginIndex,
        key: PoolKey,
        report: &PoolReport,
        now: Now,
    ) {
        if (report.term, report.round) == (0, 0) && !report.shape.is_bucket() {
            let keys_max = counters.pools().capacity();
            return self
                .pools
                .standby
                .handle_report(from, key, report, keys_max, now.monotonic);
        }
        if !self.accepts_report(key.key, now) {
            return;
        }
        let ledgers = &self.pools.ledgers;
        // Beyond the bound the requests time out, and their node reports it.
        let has_room = ledgers.len() < 2 * counters.pools().capacity();
        match ledgers.get(&key) {
            Some(known) if known.ledger.shape().is_bucket() != report.shape.is_bucket() => return,
            None if !has_room || report.term == 0 => return,
            _ => {}
        }
        let since = now.wall.minus(Duration::from_millis(report.idle_millis));
        self.open_ledger(counters, (key, report.shape), since, now);
        self.update_ledger(counters, key, since, now, |leases| {
            if let Some(arbitrated) = leases.pools.ledgers.get_mut(&key) {
                arbitrated.ledger.handle_report(from, report, now);
            }
        });
        self.pools.unallocated.insert(key);
    }

    /// Marks a ledger as used. A new one starts with the level that its register had at `since`.
    fn open_ledger(
        &mut self,
        counters: &Counters,
        (key, shape): (PoolKey, Shape),
        since: UnixMillis,
        now: Now,
    ) {
        // The register of a bucket has every level that outlasts this time.
        let lasts = if shape.is_bucket() {
            SAVED_FROM + self.peers.timeout()
        } else {
            SUCCESSION_LASTS
        };
        let is_successor = self
            .pools
            .succeeded_at
            .is_some_and(|at| now.monotonic < at + lasts)
            || self.peers.arbiter(key.key) != OWN;
        let levels = &mut self.pools.levels;
        let arbitrated = self.pools.ledgers.touch(key, now.monotonic, || {
            let saved = shape
                .is_bucket()
                .then(|| levels.read(counters, key, shape, now.wall));
            let saved = saved.unwrap_or_default();
            let alias_of = levels.resolve_alias(key, shape);
            let has_holds = levels.has_holds(alias_of.map_or(key, |(own, _)| own));
            let mut new = Arbitrated {
                has_holds,
                ledger: PoolLedger::new(shape, is_successor && !has_holds),
                saved,
                alias_of,
                aliases: Vec::new(),
                turns: VecDeque::new(),
            };
            new.follow_capacity(levels, counters, key, now.wall);
            new.ledger.set_level(saved.level(since), saved.shape);
            new
        });
        arbitrated.follow_capacity(levels, counters, key, now.wall);
    }

    /// Allocates the ledgers that have changed.
    pub(super) fn allocate_pools(&mut self, counters: &Counters, now: Now) {
        if self.pools.unallocated.is_empty() {
            return;
        }
        let suspects = self.peers.suspects(WRITE_OFF_AFTER, now.monotonic);
        while let Some(key) = self.pools.unallocated.pop_first() {
            self.update_ledger(counters, key, now.wall, now, |leases| {
                leases.take_turn(key, |leases, aliases| {
                    leases.allocate_pool(counters, key, &suspects, aliases, now);
                });
            });
        }
    }

    fn allocate_pool(
        &mut self,
        counters: &Counters,
        key: PoolKey,
        suspects: &[OriginIndex],
        aliases: Aliases,
        now: Now,
    ) {
        let Some(arbitrated) = self.pools.ledgers.get_mut(&key) else {
            return;
        };
        let lagging = self.peers.lagging();
        let cluster = Cluster {
            reachable: self.peers.reachable(),
            lagging: if arbitrated.ledger.must_poll(lagging) {
                &[]
            } else {
                lagging
            },
            states_lag: &|node| self.peers.states_lag(node),
            nodes: self.peers.nodes(),
            timeout: self.peers.timeout(),
            retry_interval: &|node| self.peers.retry_interval(node),
        };
        let mut messages = Vec::new();
        let view = PoolCluster {
            cluster,
            suspects,
            aliases,
            round_trip: self.peers.slowest(),
            standby_slots: &|node| self.pools.standby.slots_of(node, key),
        };
        let timer = arbitrated.ledger.allocate(view, now, &mut messages);
        self.pools.has_urgent_level |= arbitrated.save(&self.pools.levels, counters, key, now.wall);
        self.pools.ledgers.set_timer(key, timer);
        for (node, message) in messages {
            self.send_pool(node, key, message, now);
        }
    }

    /// Returns whether the levels that have just been saved must be pushed now, and resets that.
    pub(in crate::replication) fn take_urgent_levels(&mut self, now: Now) -> bool {
        let pools = &mut self.pools;
        let new = Pacer::new(LEVEL_PUSH_INTERVAL, LEVEL_PUSH_BURST);
        std::mem::take(&mut pools.has_urgent_level)
            && pools.level_pushes.get_or_insert(new).take(now.monotonic)
    }

    pub(super) fn send_pool(
        &mut self,
        to: OriginIndex,
        PoolKey { rule, key }: PoolKey,
        message: LeaseMessage,
        now: Now,
    ) {
        let start = UnixMillis(self.pools.levels.qualifiers().of(rule).0.into());
        let window = Window {
            start,
            end: start.plus(WINDOW_LENGTH),
        };
        self.send(to, RowKey { rule, window, key }, message, now);
    }
}

impl Arbitrated {
    fn follow_capacity(&mut self, levels: &SavedLevels, counters: &Counters, key: PoolKey, now: UnixMillis) {
        let own = self.alias_of.map_or(key, |(own, _)| own);
        let shape = levels.own_shape(own, counters, now);
        self.ledger.set_own_capacity(shape.map(|shape| shape.capacity));
    }

    /// Replicates the level of a bucket that will not be full when this ledger is dropped. Returns whether that is urgent:
    /// the level determines a `Retry-After` on other nodes, or it is all that the next arbiter would know.
    fn save(&mut self, levels: &SavedLevels, counters: &Counters, key: PoolKey, now: UnixMillis) -> bool {
        let reported = self.ledger.shape();
        if !reported.is_bucket() {
            return false;
        }
        let shape = levels.shape_of(key, reported);
        let level = self.ledger.level().converted(reported, shape);
        let full_at = level.full_at(shape);
        let has_fallen = full_at > self.saved.full_at && full_at > now.plus(SAVED_FROM);
        let has_risen = self.saved.full_at > full_at.max(now).plus(SAVED_STEP);
        if !has_fallen && !has_risen && shape == self.saved.shape {
            return false;
        }
        if shape != self.saved.shape {
            // If the ID becomes an alias, its register is written in the ledger's shape, which must be that of its readers.
            self.ledger.set_shape(shape);
        }
        self.saved = Saved { shape, full_at };
        registers(counters, key).set_level(shape, level, now);
        self.has_holds || self.ledger.next_wait() > SAVED_FROM
    }
}
