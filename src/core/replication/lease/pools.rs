//! Connects token buckets and concurrency limits to the lease transport: this node as their holder and as their arbiter.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::limit::pool::{Level, Pool, PoolGrant, PoolKey, PoolRecall, PoolReport, SAVED_FROM};
use crate::limit::register::Registers;
use crate::limit::{Counters, Now, RowKey, SyncMode, UnixMillis, Window};
use crate::replication::codec::LeaseMessage;
use crate::replication::log::OriginIndex;
use crate::replication::origin::OWN;

use super::ledger::Cluster;
use super::pool_ledger::{PoolCluster, PoolLedger};
use super::table::Table;
use super::{Leases, backoff};

/// Nodes use no implicit lease for this long after a change of membership, while arbiters recall those that do not fit.
const IMPLICIT_PAUSE: Duration = Duration::from_secs(1);
/// All holders have reported to a new arbiter after this time: membership declares a crashed node dead in about 3 s.
const SUCCESSION_LASTS: Duration = Duration::from_secs(5);
/// The slots of a silent node are written off after this time, even if other nodes still hear from it.
const WRITE_OFF_AFTER: Duration = Duration::from_secs(4);
/// Queued requests repeat their report this often, in case a grant was lost or the arbiter has failed.
const PARKED_INTERVAL: Duration = Duration::from_millis(250);
/// A refund is replicated once it shortens the refill by this much.
const SAVED_STEP: Duration = Duration::from_millis(100);

/// Pools have no windows. Their messages carry this one.
const NO_WINDOW: Window = Window {
    start: UnixMillis(0),
    end: UnixMillis(1_000),
};

/// The state of [`Leases`] for pools.
#[derive(Default)]
pub(super) struct PoolLeases {
    holdings: Table<PoolKey, Holding>,
    ledgers: Table<PoolKey, Arbitrated>,
    /// Ledgers that have changed since their last allocation.
    unallocated: BTreeSet<PoolKey>,
    /// As of the last review.
    nodes: u64,
    arbiters: Vec<OriginIndex>,
    implicit_from: Duration,
    is_successor_until: Duration,
}

/// A pool with an account.
struct Holding {
    arbiter: OriginIndex,
    /// Reports since the last grant.
    attempts: u32,
}

struct Arbitrated {
    ledger: PoolLedger,
    /// The value of the bucket's register.
    saved_full_at: UnixMillis,
}

/// The reason for looking at a pool.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trigger {
    Change,
    Tick,
    Timer,
}

impl PoolLeases {
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        let timers = [self.holdings.poll_timeout(), self.ledgers.poll_timeout()];
        timers.into_iter().flatten().min()
    }

    /// `node` is gone, and its index may be reused.
    pub(super) fn forget(&mut self, node: OriginIndex) {
        self.ledgers.values_mut().for_each(|one| one.ledger.forget(node));
    }
}

impl Leases {
    /// The members, their reachability or the arbiters may have changed.
    pub(super) fn review_pools(&mut self, counters: &Counters, now: Now) {
        let (nodes, arbiters) = (self.peers.nodes(), self.peers.arbiters());
        let has_other_nodes = std::mem::replace(&mut self.pools.nodes, nodes) != nodes;
        if has_other_nodes {
            self.pools.implicit_from = now.monotonic + IMPLICIT_PAUSE;
            counters.pools().set_sharing(nodes, false);
        }
        if self.pools.arbiters != arbiters || has_other_nodes && nodes == 2 {
            self.pools.arbiters = arbiters;
            self.pools.is_successor_until = now.monotonic + SUCCESSION_LASTS;
            for key in self.pools.holdings.keys() {
                self.review_pool(counters, key, Trigger::Change, now);
            }
        }
        self.pools
            .unallocated
            .extend(self.pools.ledgers.due(Duration::MAX));
    }

    /// Reports the pools that requests wait for.
    pub(in crate::replication) fn handle_pool_changes(&mut self, counters: &Counters, now: Now) {
        for key in counters.pools().take_unreported(false) {
            self.review_pool(counters, key, Trigger::Change, now);
        }
    }

    pub(super) fn handle_pool_timeout(&mut self, counters: &Counters, now: Now) {
        for key in self.pools.holdings.due(now.monotonic) {
            self.review_pool(counters, key, Trigger::Timer, now);
        }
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
        let cutoff = now.monotonic.saturating_sub(SAVED_FROM + self.peers.timeout());
        while self.pools.ledgers.pop_idle(cutoff).is_some() {}
    }

    /// Sends a report if one is due, and sets the timer of the next.
    fn review_pool(&mut self, counters: &Counters, key: PoolKey, trigger: Trigger, now: Now) {
        let (pools, arbiter) = (counters.pools(), self.peers.arbiter(key.key));
        let (holdings, retry_interval) = (&mut self.pools.holdings, self.peers.retry_interval(arbiter));
        let reviewed = pools.with(key, None, |pool, sharing| {
            if !pool.has_account() {
                return None;
            }
            let holding = holdings.get_or_insert(key, || Holding { arbiter, attempts: 0 });
            if std::mem::replace(&mut holding.arbiter, arbiter) != arbiter {
                holding.attempts = 0;
                pool.restart();
            }
            let is_due = trigger == Trigger::Timer || pool.needs_report(trigger == Trigger::Tick);
            let report = is_due
                .then(|| pool.report(pools.next_serial(), trigger != Trigger::Change, sharing, now.wall));
            holding.attempts += u32::from(trigger == Trigger::Timer && pool.awaits_answer());
            let retry = backoff(retry_interval, holding.attempts);
            let retry = if pool.is_parked() {
                retry.max(PARKED_INTERVAL)
            } else {
                retry
            };
            Some((report, pool.awaits_answer().then_some(retry), pool.close_after()))
        });
        let Some((report, retry, close_after)) = reviewed.flatten() else {
            return self.pools.holdings.remove(&key);
        };
        let timer = retry
            .or(close_after)
            .map(|after| now.monotonic.saturating_add(after));
        self.pools.holdings.set_timer(key, timer);
        if let Some(report) = report {
            self.send_pool(arbiter, key, LeaseMessage::PoolReport(report), now);
        }
    }

    pub(super) fn handle_pool_grant(
        &mut self,
        counters: &Counters,
        key: PoolKey,
        grant: &PoolGrant,
        now: Now,
    ) {
        let apply = |pool: &mut Pool, sharing| pool.handle_grant(grant, sharing, now.wall);
        if counters.pools().with(key, None, apply) == Some(true) {
            if let Some(holding) = self.pools.holdings.get_mut(&key) {
                holding.attempts = 0;
            }
            self.review_pool(counters, key, Trigger::Change, now);
        }
    }

    pub(super) fn handle_pool_recall(
        &mut self,
        counters: &Counters,
        from: OriginIndex,
        key: PoolKey,
        recall: PoolRecall,
        now: Now,
    ) {
        let (pools, is_arbiter) = (counters.pools(), from == self.peers.arbiter(key.key));
        // A change of arbiters opens a new account, which must come first.
        self.review_pool(counters, key, Trigger::Change, now);
        let answer = pools.with(key, Some((recall.shape, now.wall)), |pool, sharing| {
            if sharing.is_shared() {
                pool.handle_recall(is_arbiter.then_some(recall.round), sharing);
            }
            (!is_arbiter || !sharing.is_shared())
                .then(|| pool.report_to_other(pools.next_serial(), recall.round))
        });
        // A full table has no pool for this key, so no request can use its lease.
        let empty = || PoolReport {
            shape: recall.shape,
            serial: pools.next_serial(),
            round: recall.round,
            ..PoolReport::default()
        };
        if let Some(report) = answer.unwrap_or_else(|| Some(empty())) {
            self.send_pool(from, key, LeaseMessage::PoolReport(report), now);
        }
        self.review_pool(counters, key, Trigger::Change, now);
    }

    pub(super) fn handle_pool_report(
        &mut self,
        counters: &Counters,
        from: OriginIndex,
        key: PoolKey,
        report: &PoolReport,
        now: Now,
    ) {
        let ledgers = &mut self.pools.ledgers;
        // Beyond the bound the requests time out, and their node reports it.
        let has_room = ledgers.len() < 2 * counters.pools().capacity();
        match ledgers.get(&key) {
            Some(known) if known.ledger.shape().is_bucket() != report.shape.is_bucket() => return,
            None if !has_room || report.term == 0 => return,
            _ => {}
        }
        let is_successor =
            now.monotonic < self.pools.is_successor_until || self.peers.arbiter(key.key) != OWN;
        let arbitrated = ledgers.touch(key, now.monotonic, || {
            let shape = report.shape;
            let saved = shape
                .is_bucket()
                .then(|| registers(counters, key).full_at(shape.fill_time(), now.wall));
            let saved_full_at = saved.unwrap_or_default();
            let since = now.wall.minus(Duration::from_millis(report.idle_millis));
            Arbitrated {
                ledger: PoolLedger::new(shape, Level::until(shape, saved_full_at, since), is_successor),
                saved_full_at,
            }
        });
        arbitrated.ledger.handle_report(from, report, now);
        self.pools.unallocated.insert(key);
    }

    /// Allocates the ledgers that have changed.
    pub(super) fn allocate_pools(&mut self, counters: &Counters, now: Now) {
        if self.pools.unallocated.is_empty() {
            return;
        }
        let suspects = self.peers.suspects(WRITE_OFF_AFTER, now.monotonic);
        while let Some(key) = self.pools.unallocated.pop_first() {
            let Some(arbitrated) = self.pools.ledgers.get_mut(&key) else {
                continue;
            };
            let cluster = Cluster {
                reachable: self.peers.reachable(),
                nodes: self.peers.nodes(),
                timeout: self.peers.timeout(),
                retry_interval: &|node| self.peers.retry_interval(node),
            };
            let (suspects, mut messages) = (&suspects[..], Vec::new());
            let timer = arbitrated
                .ledger
                .allocate(PoolCluster { cluster, suspects }, now, &mut messages);
            arbitrated.save(registers(counters, key), now.wall);
            self.pools.ledgers.set_timer(key, timer);
            for (node, message) in messages {
                self.send_pool(node, key, message, now);
            }
        }
    }

    fn send_pool(
        &mut self,
        to: OriginIndex,
        PoolKey { rule, key }: PoolKey,
        message: LeaseMessage,
        now: Now,
    ) {
        let window = NO_WINDOW;
        self.send(to, RowKey { rule, window, key }, message, now);
    }
}

impl Arbitrated {
    /// Replicates the level of a bucket that will not be full when this ledger is dropped.
    fn save(&mut self, registers: Registers<'_>, now: UnixMillis) {
        let (shape, full_at) = (self.ledger.shape(), self.ledger.full_at());
        let has_fallen = full_at > self.saved_full_at && full_at >= now.plus(SAVED_FROM);
        let has_risen = self.saved_full_at > full_at.max(now).plus(SAVED_STEP);
        if shape.is_bucket() && (has_fallen || has_risen) {
            self.saved_full_at = full_at;
            registers.set_full_at(shape.fill_time(), full_at, now);
        }
    }
}

fn registers(counters: &Counters, PoolKey { rule, key }: PoolKey) -> Registers<'_> {
    Registers {
        counters,
        rule,
        key,
        mode: SyncMode::Gossip,
    }
}
