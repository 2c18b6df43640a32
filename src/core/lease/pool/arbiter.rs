//! Connects token buckets and concurrency limits to the lease transport, and makes this node their arbiter. `pool_holder` has
//! the other side.

use std::collections::BTreeSet;
use std::time::Duration;

use super::PoolKey;
use super::claim::SAVED_FROM;
use super::holder::{Holding, Trigger};
use super::ledger::{PoolCluster, PoolLedger};
use super::message::PoolReport;
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::OWN;
use crate::lease::Leases;
use crate::lease::bucket::shape::BucketShapes;
use crate::lease::peers::arbiters::Arbiters;
use crate::lease::peers::peer_set::WRITE_OFF_AFTER;
use crate::lease::slots::standby::Standby;
use crate::lease::timed_table::Table;
use crate::table::Counters;
use crate::table::register::Registers;
use weir_rules::{Now, RowKey, SyncMode, UnixMillis, Window};

/// Nodes use no implicit lease for this long after a change of membership, while arbiters recall those that do not fit.
const IMPLICIT_PAUSE: Duration = Duration::from_secs(1);
/// All holders have reported to a new arbiter after this time: membership declares a crashed node dead in about 3 s.
const SUCCESSION_LASTS: Duration = Duration::from_secs(5);

/// Pools have no windows. Their messages carry this one, for which no node creates a row.
const WINDOW: Window = Window {
    start: UnixMillis(0),
    end: UnixMillis(1_000),
};

/// The state of [`Leases`] for pools.
#[derive(Default)]
pub(crate) struct PoolLeases {
    pub(crate) holdings: Table<PoolKey, Holding>,
    pub(crate) ledgers: Table<PoolKey, PoolLedger>,
    /// The limits that the registers and the ledgers have been converted to.
    pub(crate) shapes: BucketShapes,
    /// Ledgers that have changed since their last allocation.
    unallocated: BTreeSet<PoolKey>,
    standby: Standby,
    /// As of the last review.
    nodes: u64,
    standbys: Arbiters,
    pub(crate) implicit_from: Duration,
    /// When keys may last have come from another ledger.
    succeeded_at: Option<Duration>,
    /// A level has been saved that peers need before the next tick.
    has_urgent_level: bool,
}

impl PoolLeases {
    /// `node` is gone, and its index may be reused.
    pub(crate) fn forget(&mut self, node: OriginIndex) {
        self.ledgers.values_mut().for_each(|ledger| ledger.forget(node));
        self.standby.forget(node);
    }

    fn pause_implicit(&mut self, counters: &Counters, now: Now) {
        self.implicit_from = now.monotonic + IMPLICIT_PAUSE;
        counters.pools().set_sharing(self.nodes, false);
    }

    fn take_over(&mut self, now: Now) {
        self.succeeded_at = Some(now.monotonic);
        self.ledgers.values_mut().for_each(PoolLedger::take_over);
    }
}

impl Leases {
    /// The members, their conditions or the arbiters may have changed.
    pub(crate) fn review_pools(&mut self, counters: &Counters, has_other_arbiters: bool, now: Now) {
        let (nodes, standbys) = (self.peers.nodes(), self.peers.standbys());
        let has_other_nodes = std::mem::replace(&mut self.pools.nodes, nodes) != nodes;
        let has_other_standbys = self.pools.standbys != *standbys;
        self.pools.standbys.clone_from(standbys);
        let is_succession = has_other_arbiters || has_other_nodes && nodes <= 2;
        if is_succession {
            let keeps = |pool: &PoolKey| nodes > 1 && self.peers.arbiter(pool.key) == OWN;
            for key in self.pools.ledgers.keys().into_iter().filter(|key| !keeps(key)) {
                if let Some(ledger) = self.pools.ledgers.get_mut(&key) {
                    ledger.load(registers(counters, key), now.wall);
                    ledger.save(registers(counters, key), Duration::ZERO, now.wall);
                }
            }
            self.pools.ledgers.retain(keeps);
            self.pools.take_over(now);
        }
        if has_other_nodes {
            self.pools.pause_implicit(counters, now);
        }
        if is_succession || has_other_standbys {
            for key in self.pools.holdings.keys() {
                self.review_pool(counters, key, Trigger::Change, now);
            }
        }
        self.pools
            .unallocated
            .extend(self.pools.ledgers.due(Duration::MAX));
    }

    /// Drops all ledgers and unused leases after a stall.
    pub(crate) fn give_up_pools(&mut self, counters: &Counters, now: Now) {
        self.pools.ledgers.retain(|_| false);
        self.pools.take_over(now);
        self.pools.pause_implicit(counters, now);
        counters.pools().restart_all();
    }

    pub(crate) fn apply_bucket_changes(&mut self, counters: &Counters, now: Now) {
        if let Some(shapes) = self.pools.shapes.successor(counters, now.wall) {
            let arbitrates = |key| self.peers.arbiter(key) == OWN;
            shapes.convert_levels(&self.pools.shapes, counters, arbitrates, now.wall);
            for key in self.pools.ledgers.keys() {
                if let Some((ledger, shape)) = self.pools.ledgers.get_mut(&key).zip(shapes.of(key))
                    && ledger.shape() != shape
                {
                    ledger.resize(shape, registers(counters, key), now.wall);
                    self.pools.unallocated.insert(key);
                }
            }
            if shapes.adds_to(&self.pools.shapes) {
                // Its holders may have copied levels from another ID.
                self.pools.succeeded_at = Some(now.monotonic);
            }
            self.pools.shapes = shapes;
        }
    }

    /// Reports the costs of this node, and records its levels, before it leaves.
    pub(crate) fn handle_leave(&mut self, counters: &Counters, now: Now) {
        self.is_leaving = true;
        self.pools.unallocated.extend(self.pools.ledgers.keys());
        self.handle_pool_changes(counters, now);
        self.handle_pool_tick(counters, now);
    }

    pub(crate) fn handle_pool_timeout(&mut self, counters: &Counters, now: Now) {
        for key in self.pools.holdings.due(now.monotonic) {
            self.review_pool(counters, key, Trigger::Timer, now);
        }
        self.pools
            .unallocated
            .extend(self.pools.ledgers.due(now.monotonic));
    }

    /// Reports the remaining pools, and drops idle ledgers.
    pub(crate) fn handle_pool_tick(&mut self, counters: &Counters, now: Now) {
        counters
            .pools()
            .set_sharing(self.pools.nodes, now.monotonic >= self.pools.implicit_from);
        for key in counters.pools().take_unreported(true) {
            self.review_pool(counters, key, Trigger::Tick, now);
        }
        let cutoff = now.monotonic.saturating_sub(SAVED_FROM + self.peers.timeout());
        while self.pools.ledgers.pop_idle(cutoff).is_some() {}
    }

    pub(crate) fn handle_pool_report(
        &mut self,
        counters: &Counters,
        from: OriginIndex,
        key: PoolKey,
        report: &PoolReport,
        now: Now,
    ) {
        if (report.term, report.round) == (0, 0) && !report.shape.is_bucket() {
            let keys_max = counters.pools().capacity();
            return self.pools.standby.handle_report(from, key, report, keys_max);
        }
        if self.peers.has_declined(key.key) {
            return;
        }
        let ledgers = &self.pools.ledgers;
        // Beyond the bound the requests time out, and their node reports it.
        let has_room = ledgers.len() < 2 * counters.pools().capacity();
        match ledgers.get(&key) {
            Some(known) if known.shape().is_bucket() != report.shape.is_bucket() => return,
            None if !has_room || report.term == 0 => return,
            _ => {}
        }
        let own_shape = self.pools.shapes.of(key).filter(|_| report.shape.is_bucket());
        // The register of a bucket has every level that outlasts this time.
        let lasts = if report.shape.is_bucket() {
            SAVED_FROM + self.peers.timeout()
        } else {
            SUCCESSION_LASTS
        };
        // The holders of a bucket that this node lacks have just copied its level from another ID.
        let is_successor = self
            .pools
            .succeeded_at
            .is_some_and(|at| now.monotonic < at + lasts)
            || self.peers.arbiter(key.key) != OWN
            || report.shape.is_bucket() && own_shape.is_none();
        let (shape, registers) = (own_shape.unwrap_or(report.shape), registers(counters, key));
        let ledger = self
            .pools
            .ledgers
            .touch(key, now.monotonic, || PoolLedger::new(shape, is_successor));
        ledger.load(registers, now.wall);
        ledger.resize(shape, registers, now.wall);
        ledger.handle_report(from, report, now);
        self.pools.unallocated.insert(key);
    }

    /// Allocates the ledgers that have changed.
    pub(crate) fn allocate_pools(&mut self, counters: &Counters, now: Now) {
        if self.pools.unallocated.is_empty() {
            return;
        }
        let suspects = self.peers.suspects(WRITE_OFF_AFTER, now.monotonic);
        while let Some(key) = self.pools.unallocated.pop_first() {
            self.allocate_pool(counters, key, &suspects, now);
        }
    }

    fn allocate_pool(&mut self, counters: &Counters, key: PoolKey, suspects: &[OriginIndex], now: Now) {
        let Some(ledger) = self.pools.ledgers.get_mut(&key) else {
            return;
        };
        let view = PoolCluster {
            cluster: self.peers.cluster(self.sizes.0),
            suspects,
            standby_slots: &|node| self.pools.standby.slots_of(node, key),
        };
        let (registers, mut messages) = (registers(counters, key), Vec::new());
        ledger.load(registers, now.wall);
        let timer = ledger.allocate(view, now, &mut messages);
        let is_urgent = ledger.take_urgent_level(self.peers.timeout(), now.wall);
        ledger.save(
            registers,
            SAVED_FROM * u32::from(!is_urgent && !self.is_leaving),
            now.wall,
        );
        self.pools.has_urgent_level |= is_urgent;
        self.pools.ledgers.set_timer(key, timer);
        for (node, message) in messages {
            self.send_pool(node, key, message);
        }
    }

    /// Returns whether the levels that have just been saved must be pushed now, and resets that.
    pub(crate) fn take_urgent_levels(&mut self) -> bool {
        std::mem::take(&mut self.pools.has_urgent_level)
    }

    pub(crate) fn send_pool(
        &mut self,
        to: OriginIndex,
        PoolKey { rule, key }: PoolKey,
        message: LeaseMessage,
    ) {
        let window = WINDOW;
        self.send(to, RowKey { rule, window, key }, message);
    }
}

pub(crate) fn registers(counters: &Counters, key: PoolKey) -> Registers<'_> {
    Registers::of_pool(counters, key, SyncMode::Gossip)
}
