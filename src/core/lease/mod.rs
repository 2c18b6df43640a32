//! Burst protection in gossip mode: per-key leases on top of the G-Counters (docs/internals/protocol.md, §14).
//!
//! Counts stay the only durable state. Leases decide which node may spend the rest of a limit while counts are in
//! transit. In reading order:
//!
//! - `peers`: links, arbiters and stalls, for all kinds of leases.
//! - `window`: leases of window limits. Independent of the next three.
//! - `pool`: the lease protocol that token buckets and concurrency limits share.
//! - `bucket`: the arithmetic of token buckets.
//! - `slots`: the parts that concurrency slots and holds add.
//! - `timed_table`: short-lived state by row.
//! - `health`: reports for operators.

pub(crate) mod bucket;
mod health;
pub(crate) mod peers;
pub(crate) mod pool;
mod slots;
mod timed_table;
pub(crate) mod window;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::bounded::transfer::Known;
use crate::gossip::codec::{Condition, LeaseFrame, LeaseMessage};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{INHERITED, OWN};
use crate::gossip::rows::row::RowState;
use crate::gossip::send::outbox::Outbox;
use crate::replica::ReplicaId;
use crate::table::{Counters, RowRef};
use peers::arbiters::Arbiters;
use peers::peer_set::Peers;
use peers::stall::StallDetector;
use pool::PoolKey;
use pool::arbiter::PoolLeases;
use timed_table::Table;
use weir_rules::{Now, RowKey};
use window::account::Serials;
use window::holder::{Holding, Trigger};
use window::ledger::Ledger;

pub use self::health::{LeaseHealth, LeaseIncident, lease_incidents};
pub use peers::heartbeat::Pulse;
pub use pool::Permit;
pub use window::participants::Lead;

/// An idle ledger is kept until the counts under its grants have been replicated, with a wide margin.
const LEDGER_IDLE: Duration = Duration::from_secs(2);
/// Above this many ledgers (about 25 MB), idle ones are dropped after one timeout instead.
const LEDGERS_MAX: usize = 1 << 16;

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
#[derive(Default)]
pub(super) struct Leases {
    support: Support,
    /// The longest wait for a lease. With zero the requests of this node ignore leases, but it still serves its peers.
    wait_max: Duration,
    peers: Peers,
    /// The smallest and the largest number of nodes of the last second. Nodes learn of a change at different times, so an arbiter
    /// derives the implicit leases from the first, and a holder its own from the second.
    sizes: (u64, u64),
    stall: StallDetector,
    /// As of the last review.
    arbiters: Arbiters,
    are_counts_due: bool,
    handovers: u64,
    /// Ledgers collect reports until then, and grant nothing.
    allocates_from: Duration,
    /// The last flush has left ledgers unallocated for that reason, or because of a stall.
    is_allocation_paused: bool,
    serials: Serials,
    holdings: Table<RowRef, Holding>,
    ledgers: Table<RowKey, Ledger>,
    /// Ledgers that have changed since their last allocation.
    unallocated: BTreeSet<RowKey>,
    pools: PoolLeases,
    /// Messages between the holder and the arbiter in this node.
    local: Vec<(RowKey, LeaseMessage)>,
    /// The arbiters may have changed.
    needs_review: bool,
    has_legacy_peers: bool,
    is_leaving: bool,
    /// Without its links.
    health: LeaseHealth,
}

impl Leases {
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
        let nodes = self.peers.nodes();
        self.set_sizes(known, (self.sizes.0.min(nodes), self.sizes.1.max(nodes)));
        self.needs_review = true;
    }

    fn set_sizes(&mut self, known: Known<'_>, (smallest, largest): (u64, u64)) {
        self.sizes = (smallest.max(2), largest);
        let older = known
            .origins
            .live()
            .filter(|(peer, origin)| self.peers.link(*peer).is_some() && origin.id() < known.origins.me());
        let small = |count| u16::try_from(count).unwrap_or(u16::MAX);
        known
            .counters
            .set_lead(if self.wait_max.is_zero() || self.peers.nodes() < 2 {
                Lead::FREE
            } else {
                Lead::new(small(older.count() as u64), small(largest))
            });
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
            self.stall.handle_probe(now.monotonic);
        }
        let is_behind =
            self.stall.is_reading(now.monotonic) || self.stall.condition(now.monotonic) == Condition::Lagging;
        if self
            .peers
            .handle_header(sender, frame, is_behind, known.origins, now.monotonic)
        {
            // Grants in this frame are void if its sender has ceased to arbitrate.
            self.review_all(known.counters, now);
        }
        for (key, message) in &frame.messages {
            self.handle_message(known, sender, *key, *message, now);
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
                if is_wanted && !self.peers.has_declined(key.key) {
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
        let cluster = self.peers.cluster(self.sizes.0);
        let mut grants = Vec::new();
        ledger.allocate(cluster, now.monotonic, &mut grants);
        let timer = ledger.poll_timeout();
        self.ledgers.set_timer(key, timer);
        for (node, grant) in grants {
            self.send(node, key, LeaseMessage::Grant(grant));
        }
    }

    fn send(&mut self, to: OriginIndex, key: RowKey, message: LeaseMessage) {
        self.health.requests += u64::from(message.is_request());
        self.health.recalls += u64::from(message.is_recall());
        if to == OWN {
            self.local.push((key, message));
        } else {
            self.peers.send(to, key, message);
        }
    }

    /// Retransmits requests, recalls and probes.
    pub(super) fn handle_timeout(&mut self, known: Known<'_>, now: Now) {
        let is_behind = self.stall.is_behind(now.monotonic);
        if let Some(suspect) = self.peers.handle_timeout(is_behind, known.origins, now.monotonic) {
            self.note_takeover(known.origins, suspect, now);
            self.needs_review = true;
        }
        for row in self.holdings.due(now.monotonic) {
            self.review(known.counters, row, Trigger::Retry, now);
        }
        self.unallocated.extend(self.ledgers.due(now.monotonic));
        self.handle_pool_timeout(known.counters, now);
    }

    /// Probes peers and drops idle state.
    pub(super) fn handle_tick(&mut self, known: Known<'_>, now: Now) {
        self.peers.handle_tick(now.monotonic);
        let nodes = self.peers.nodes();
        if self.sizes != (nodes.max(2), nodes)
            && !self.needs_review
            && now.monotonic >= self.pools.implicit_from
        {
            self.set_sizes(known, (nodes, nodes));
        }
        self.close_idle_accounts(known.counters, now);
        self.handle_pool_tick(known.counters, now);
        let timeout = self.peers.timeout();
        let cutoff = |ledgers| {
            now.monotonic
                .saturating_sub(timeout + LEDGER_IDLE * u32::from(ledgers <= LEDGERS_MAX))
        };
        while self.ledgers.pop_idle(cutoff(self.ledgers.len())).is_some() {}
    }

    /// Returns whether every live node takes part in leases and is reachable.
    pub(super) fn bind_all_nodes(&self) -> bool {
        !self.has_legacy_peers && self.peers.reachable().len() as u64 == self.peers.nodes()
    }

    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        let allocation = if self.is_allocation_paused {
            // After a stall the detector sets the time.
            self.stall.is_running().then_some(self.allocates_from)
        } else {
            [self.ledgers.poll_timeout(), self.pools.ledgers.poll_timeout()]
                .into_iter()
                .flatten()
                .min()
        };
        let timers = [
            allocation,
            self.stall.poll_timeout(),
            (self.needs_review || !self.local.is_empty()).then_some(Duration::ZERO),
            self.holdings.poll_timeout(),
            self.peers.poll_timeout(),
            self.pools.holdings.poll_timeout(),
        ];
        timers.into_iter().flatten().min()
    }

    /// The members, their conditions or the arbiters may have changed.
    fn review_all(&mut self, counters: &Counters, now: Now) {
        self.needs_review = false;
        let has_other_arbiters = self.review_arbiters(now);
        for row in self.holdings.due(Duration::MAX) {
            self.review(counters, row, Trigger::Demand, now);
        }
        self.unallocated.extend(self.ledgers.due(Duration::MAX));
        self.review_pools(counters, has_other_arbiters, now);
    }

    /// Completes the work that the last events have caused, and queues the resulting frames.
    pub(super) fn flush(&mut self, known: Known<'_>, outbox: &mut Outbox, now: Now) {
        if self.stall.is_reading(now.monotonic) {
            // The first frame after a stall must state the resulting condition.
            return;
        }
        if self.needs_review {
            self.review_all(known.counters, now);
        }
        self.apply_bucket_changes(known.counters, now);
        for _ in 0..LOCAL_ROUNDS_MAX {
            for (key, message) in std::mem::take(&mut self.local) {
                self.handle_message(known, OWN, key, message, now);
            }
            self.is_allocation_paused = now.monotonic < self.allocates_from || !self.stall.is_running();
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
    }
}

/// Returns the time until the retransmission that follows `attempts` earlier ones.
fn backoff(interval: Duration, attempts: u32) -> Duration {
    interval * (1 << attempts.min(2))
}
