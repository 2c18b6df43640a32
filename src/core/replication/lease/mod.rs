//! Burst protection in gossip mode: per-key leases on top of the G-Counters (docs/internals/protocol.md, §14).
//!
//! Counts stay the only durable state. Leases decide which node may spend the rest of a limit while counts are in transit.
//!
//! In reading order: `account` and `ledger` (the rules of a holder and of an arbiter, which `model` checks), `holder`
//! (accounts applied to rows and waiting requests), `link`, `peers` and `arbiters` (probes, batching and arbiters),
//! `monitor` and `handover` (stalls, and changes of arbiters), `health` (reports for operators), `pools`, `pool_holder`, `pool_ledger`,
//! `pool_entry` and `standby` (token buckets and concurrency limits, which `pool_model` checks).
//! The sizes of leases are in `limit/lease.rs`.

mod account;
mod arbiters;
mod handover;
mod health;
mod holder;
mod ledger;
mod link;
#[cfg(test)]
mod model;
mod monitor;
mod peers;
mod pool_entry;
mod pool_holder;
mod pool_ledger;
#[cfg(test)]
mod pool_model;
mod pools;
mod standby;
mod table;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::limit::pool::PoolKey;
use crate::limit::{Counters, Lead, Now, RowKey, RowRef, UnixMillis};
use crate::replica::ReplicaId;

use self::account::Serials;
use self::arbiters::Arbiters;
pub use self::health::LeaseHealth;
use self::holder::{Holding, Trigger};
use self::ledger::{Cluster, Ledger};
use self::monitor::Monitor;
use self::peers::{LinkChange, Peers};
use self::pools::PoolLeases;
use self::table::Table;
use super::codec::{Condition, LeaseFrame, LeaseMessage};
use super::log::OriginIndex;
use super::origin::{INHERITED, OWN};
use super::outbox::Outbox;
use super::pacing::Pacer;
use super::row::RowState;
use super::transfer::Known;

/// An idle ledger is kept until the counts under its grants have been replicated, with a wide margin.
const LEDGER_IDLE: Duration = Duration::from_secs(2);
/// Above this many ledgers (about 25 MB), idle ones are dropped after one timeout instead.
const LEDGERS_MAX: usize = 1 << 16;
/// A node that requests more than 100 leases per second, after a burst of 16, sends small counts with the tick.
const LOAD_INTERVAL: Duration = Duration::from_millis(10);
const LOAD_BURST: u32 = 16;

/// Exchanges between the holder and the arbiter in this node before frames from peers get their turn.
const LOCAL_ROUNDS_MAX: usize = 8;

/// The nodes that understand lease frames.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Support {
    /// Not this node.
    #[default]
    None,
    /// This node and all its peers, except for these.
    AllExcept(BTreeSet<ReplicaId>),
}

/// The leases of one node, as a holder and as an arbiter.
pub(super) struct Leases {
    support: Support,
    /// The longest wait for a lease. With zero the requests of this node ignore leases, but it still serves its peers.
    wait_max: Duration,
    peers: Peers,
    monitor: Monitor,
    /// As of the last review.
    arbiters: Arbiters,
    are_counts_due: bool,
    handovers: u64,
    foreign_report_at: Option<Duration>,
    /// Ledgers collect reports until then, and grant nothing.
    allocates_from: Duration,
    /// The last flush has left ledgers unallocated for that reason, or because of a stall.
    is_allocation_paused: bool,
    /// The last flush has sent nothing, because this node was reading its socket after a stall.
    was_reading: bool,
    serials: Serials,
    holdings: Table<RowRef, Holding>,
    ledgers: Table<RowKey, Ledger>,
    /// Ledgers that have changed since their last allocation.
    unallocated: BTreeSet<RowKey>,
    pools: PoolLeases,
    /// Messages between the holder and the arbiter in this node.
    local: Vec<(RowKey, LeaseMessage)>,
    load: Pacer,
    is_busy_until: Duration,
    /// The arbiters may have changed.
    needs_review: bool,
    has_legacy_peers: bool,
    requests: u64,
    recalls: u64,
    stalls: u64,
    last_stall: Option<UnixMillis>,
    lags: u64,
    last_lag: Option<UnixMillis>,
}

impl Leases {
    pub(super) fn new() -> Self {
        Self {
            support: Support::None,
            wait_max: Duration::ZERO,
            peers: Peers::default(),
            monitor: Monitor::default(),
            arbiters: Arbiters::default(),
            are_counts_due: false,
            handovers: 0,
            foreign_report_at: None,
            allocates_from: Duration::ZERO,
            is_allocation_paused: false,
            was_reading: false,
            serials: Serials::default(),
            holdings: Table::default(),
            ledgers: Table::default(),
            unallocated: BTreeSet::new(),
            pools: PoolLeases::default(),
            local: Vec::new(),
            load: Pacer::new(LOAD_INTERVAL, LOAD_BURST),
            is_busy_until: Duration::ZERO,
            needs_review: false,
            has_legacy_peers: false,
            requests: 0,
            recalls: 0,
            stalls: 0,
            last_stall: None,
            lags: 0,
            last_lag: None,
        }
    }

    pub(super) fn set_wait_max(&mut self, known: Known<'_>, wait_max: Duration) {
        self.wait_max = wait_max;
        self.handle_membership(known);
    }

    pub(super) fn set_support(&mut self, known: Known<'_>, support: Support) {
        if self.support != support {
            self.support = support;
            self.handle_membership(known);
        }
    }

    /// The live peers have changed.
    pub(super) fn handle_membership(&mut self, known: Known<'_>) {
        let takes_part = |id| matches!(&self.support, Support::AllExcept(legacy) if !legacy.contains(id));
        let members = known.origins.live().filter(|(_, origin)| takes_part(origin.id()));
        let members: BTreeSet<_> = members.map(|(peer, _)| peer).collect();
        self.has_legacy_peers = members.len() < known.origins.everybody().len();
        for gone in self.peers.set_members(&members, known.origins) {
            self.ledgers.values_mut().for_each(|ledger| ledger.forget(gone));
            self.pools.forget(gone);
        }
        let me = known.origins.me();
        let rank = members
            .iter()
            .filter(|peer| known.origins.get(**peer).is_some_and(|peer| peer.id() < me));
        let small = |count| u16::try_from(count).unwrap_or(u16::MAX);
        known.counters.set_lead(if self.wait_max.is_zero() {
            Lead::FREE
        } else {
            Lead::new(small(rank.count()), small(members.len() + 1))
        });
        self.needs_review = true;
    }

    /// Handles a frame of the live peer `sender`. The rows that it recalls must exist, if there is room for them.
    pub(super) fn handle_frame(
        &mut self,
        known: Known<'_>,
        sender: OriginIndex,
        frame: &LeaseFrame,
        now: Now,
    ) {
        if self.support == Support::None {
            return;
        }
        if frame.probe.is_some() {
            self.monitor.handle_probe(sender, now.monotonic);
        }
        let is_behind = self.monitor.is_reading(now.monotonic)
            || self.monitor.condition(now.monotonic) == Condition::Lagging;
        let was_measured = self.peers.is_measured(sender);
        let change = self
            .peers
            .handle_header(sender, frame, is_behind, known.origins, now.monotonic);
        if !was_measured && self.peers.is_measured(sender) {
            self.restart_recalls(sender, now);
        }
        if change == Some(LinkChange::Returned) {
            self.ledgers
                .values_mut()
                .for_each(|ledger| ledger.distrust(sender));
            if frame.condition.is_none() {
                // Version 0.3.0 keeps its leases through a stall, and does not report that.
                known.counters.note_lease_timeout(now.wall);
            }
        }
        if change.is_some() {
            // Grants in this frame are void if its sender has ceased to arbitrate.
            self.review_all(known.counters, now);
        }
        for (key, message) in &frame.messages {
            self.handle_message(known, sender, *key, *message, now);
        }
    }

    /// A new peer has ignored the recalls that arrived before it knew this node.
    fn restart_recalls(&mut self, peer: OriginIndex, now: Now) {
        for key in self.ledgers.due(Duration::MAX) {
            if let Some(ledger) = self.ledgers.get_mut(&key) {
                ledger.restart_recall(peer, now.monotonic);
            }
            self.unallocated.insert(key);
        }
    }

    fn handle_message(
        &mut self,
        known: Known<'_>,
        from: OriginIndex,
        key: RowKey,
        message: LeaseMessage,
        now: Now,
    ) {
        let pool = PoolKey {
            rule: key.rule,
            key: key.key,
        };
        match message {
            LeaseMessage::PoolReport(report) => {
                self.handle_pool_report(known.counters, from, pool, &report, now);
            }
            LeaseMessage::PoolGrant(grant) => {
                self.handle_pool_grant(known.counters, pool, &grant, now);
            }
            LeaseMessage::PoolRecall(recall) => {
                self.handle_pool_recall(known.counters, from, pool, recall, now);
            }
            LeaseMessage::Grant(grant) => {
                if from == OWN && message.is_recall() {
                    // Without a row, this node's next request would use the implicit lease that it has just returned.
                    _ = known.counters.find_or_insert(&key, now.wall);
                }
                self.handle_grant(known.counters, from, key, grant, now);
            }
            LeaseMessage::Report(report) => {
                // As many ledgers as rows: beyond that the requests time out, and their node reports it.
                let has_room = self.ledgers.len() < LEDGERS_MAX.max(known.counters.capacity() as usize);
                let is_wanted = self.ledgers.get(&key).is_some() || report.is_request && has_room;
                if is_wanted && self.accepts_report(key.key, now) {
                    let ledger = self.ledgers.touch(key, now.monotonic, Ledger::default);
                    ledger.handle_report(from, report, self.peers.timeout(), now.monotonic);
                    self.unallocated.insert(key);
                }
            }
        }
    }

    fn allocate(&mut self, known: Known<'_>, key: RowKey, now: Now) {
        let Some(ledger) = self.ledgers.get_mut(&key) else {
            return;
        };
        if let Some(row) = known.counters.find(&key) {
            ledger.merge_count(OWN, known.counters.view(row).map_or(0, |view| view.own));
            for peer in known.rows.get(row).map_or(&[][..], RowState::peers) {
                ledger.merge_count(peer.origin(), peer.count());
            }
        }
        ledger.merge_count(INHERITED, known.inherited(&key));
        let cluster = Cluster {
            reachable: self.peers.reachable(),
            lagging: self.peers.lagging(),
            states_lag: &|node| self.peers.states_lag(node),
            nodes: self.peers.nodes(),
            timeout: self.peers.timeout(),
            retry_interval: &|node| self.peers.retry_interval(node),
        };
        let mut grants = Vec::new();
        ledger.allocate(cluster, now.monotonic, &mut grants);
        let timer = ledger.poll_timeout(cluster);
        self.ledgers.set_timer(key, timer);
        for (node, grant) in grants {
            self.send(node, key, LeaseMessage::Grant(grant), now);
        }
    }

    fn send(&mut self, to: OriginIndex, key: RowKey, message: LeaseMessage, now: Now) {
        self.requests += u64::from(message.is_request());
        self.recalls += u64::from(message.is_recall());
        if to == OWN {
            self.local.push((key, message));
        } else {
            self.peers.send(to, key, message, now.monotonic);
        }
    }

    /// Retransmits requests, recalls and probes.
    pub(super) fn handle_timeout(&mut self, known: Known<'_>, now: Now) {
        let is_behind = self.monitor.is_behind(now.monotonic);
        let has_new_suspect = self.peers.handle_timeout(is_behind, known.origins, now.monotonic);
        self.needs_review |= has_new_suspect;
        // Overloaded nodes suspect each other repeatedly, and their requests must not wait longer for that.
        if has_new_suspect && self.monitor.condition(now.monotonic) != Condition::Lagging {
            known.counters.note_suspect(now.wall);
        }
        for row in self.holdings.due(now.monotonic) {
            self.retry(known.counters, row, now);
        }
        self.unallocated.extend(self.ledgers.due(now.monotonic));
        self.handle_pool_timeout(known.counters, now);
    }

    /// Probes peers and drops idle state.
    pub(super) fn handle_tick(&mut self, known: Known<'_>, now: Now) {
        self.peers.handle_tick(now.monotonic);
        self.close_idle_accounts(known.counters, now);
        self.handle_pool_tick(known.counters, now);
        let timeout = self.peers.timeout();
        let idle = |ledgers: usize| {
            if ledgers > LEDGERS_MAX {
                timeout
            } else {
                LEDGER_IDLE + timeout
            }
        };
        while self
            .ledgers
            .pop_idle(now.monotonic.saturating_sub(idle(self.ledgers.len())))
            .is_some()
        {}
    }

    /// Returns whether every live node takes part in leases and is reachable.
    pub(super) fn bind_all_nodes(&self) -> bool {
        !self.has_legacy_peers && self.peers.reachable().len() as u64 == self.peers.nodes()
    }

    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        let allocation = if self.is_allocation_paused {
            // After a stall the monitor sets the time.
            self.monitor.is_running().then_some(self.allocates_from)
        } else {
            [self.ledgers.poll_timeout(), self.pools.poll_ledger_timeout()]
                .into_iter()
                .flatten()
                .min()
        };
        let timers = [
            allocation,
            self.monitor.poll_timeout(),
            (self.needs_review || !self.local.is_empty()).then_some(Duration::ZERO),
            self.holdings.poll_timeout(),
            self.peers.poll_timeout(),
            self.pools.poll_holder_timeout(),
        ];
        timers.into_iter().flatten().min()
    }

    /// The members, their conditions or the arbiters may have changed.
    fn review_all(&mut self, counters: &Counters, now: Now) {
        self.needs_review = false;
        let has_other_arbiters = self.review_arbiters(now);
        if has_other_arbiters {
            self.move_accounts(counters, now);
        }
        for row in self.holdings.due(Duration::MAX) {
            self.review(counters, row, Trigger::Demand, now);
        }
        self.unallocated.extend(self.ledgers.due(Duration::MAX));
        self.review_pools(counters, has_other_arbiters, now);
    }

    /// Completes the work that the last events have caused, and queues the resulting frames.
    pub(super) fn flush(&mut self, known: Known<'_>, outbox: &mut Outbox, now: Now) {
        if self.monitor.is_reading(now.monotonic) {
            // The first frame after a stall must state the resulting condition.
            self.was_reading = true;
            return;
        }
        if self.needs_review {
            self.review_all(known.counters, now);
        }
        if std::mem::take(&mut self.was_reading) {
            self.renew_bucket_reports(known.counters, now);
        }
        self.resume_pools(known.counters, now);
        for _ in 0..LOCAL_ROUNDS_MAX {
            for (key, message) in std::mem::take(&mut self.local) {
                self.handle_message(known, OWN, key, message, now);
            }
            self.is_allocation_paused = now.monotonic < self.allocates_from || !self.monitor.is_running();
            if self.is_allocation_paused {
                break;
            }
            while let Some(key) = self.unallocated.pop_first() {
                self.allocate(known, key, now);
            }
            self.allocate_pools(known.counters, now);
            if self.local.is_empty() {
                break;
            }
        }
        self.peers.flush(outbox, known.origins, now);
        known.counters.set_round_trip(self.peers.slowest());
        known.counters.set_lagging_alone(self.peers.is_lagging_alone());
        // Under a limit below the node count no node admits a hit without asking, so none needs the count at once.
        let nodes = self.peers.nodes();
        let all_ask = self.bind_all_nodes();
        known
            .counters
            .batch_below(if all_ask && now.monotonic < self.is_busy_until {
                nodes
            } else {
                0
            });
    }
}

/// Returns the time until the retransmission that follows `attempts` earlier ones.
fn backoff(interval: Duration, attempts: u32) -> Duration {
    interval * (1 << attempts.min(2))
}
