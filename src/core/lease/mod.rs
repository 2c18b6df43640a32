//! Burst protection in gossip mode: per-key leases on top of the G-Counters (docs/internals/protocol.md, §14).
//!
//! Counts stay the only durable state. Leases decide which node may spend the rest of a limit while counts are in
//! transit. In reading order:
//!
//! - `peers`: links, arbiters and stalls, for all kinds of leases.
//! - `handover`: the reaction to stalls and to changes of arbiters.
//! - `window`: leases of window limits. Independent of the next three.
//! - `pool`: the lease protocol that token buckets and concurrency limits share.
//! - `bucket`: the arithmetic of token buckets.
//! - `slots`: the parts that concurrency slots and holds add.
//! - `timed_table`: short-lived state by row.
//! - `health`: reports for operators.

pub(crate) mod bucket;
mod handover;
mod health;
pub(crate) mod peers;
pub(crate) mod pool;
mod slots;
mod timed_table;
pub(crate) mod window;

use std::collections::BTreeSet;
use std::time::Duration;

use weir_rules::{Now, RowKey};

use crate::counters::Counters;
use crate::gossip::codec::{LeaseFrame, LeaseMessage, NodeHealth};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::context::KnownState;
use crate::gossip::rows::origin::LOCAL;
use crate::gossip::send::outbox::Outbox;
use crate::replica::ReplicaId;
use crate::table::{RowRef, RowView};
use bucket::rewrite::LevelRewrites;
use peers::arbiters::Arbiters;
use peers::peer_set::Peers;
use peers::stall::StallDetector;
use pool::PoolKey;
use pool::arbiter::PoolLeases;
use window::WindowLeases;

pub(crate) use self::health::INCIDENT_TTL;
pub use self::health::{LeaseHealth, LeaseIncident, lease_incidents};
pub use pool::Permit;
pub use window::participants::LeaseScope;

/// The maximum number of message exchanges between this node's lease holder and its local arbiter before frames from peers are
/// processed again.
const LOOPBACK_ROUNDS_MAX: usize = 8;
/// In this time after its start, a node learns the health that its peers already had.
const FIRST_CONTACT_TIME: Duration = Duration::from_secs(1);

/// The set of nodes that support lease frames.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum PeerLeaseSupport {
    /// This node does not support leases.
    #[default]
    None,
    /// This node and all its peers support leases, except for the listed replicas.
    AllExcept(BTreeSet<ReplicaId>),
}

/// The leases of one node. Tracks the peers and the stalls, and dispatches events to each type of lease.
#[derive(Default)]
pub(super) struct Leases {
    peer_support: PeerLeaseSupport,
    /// The maximum time that a request waits for a lease. If zero, local requests ignore leases, but peers are still served.
    request_wait_max: Duration,
    peers: Peers,
    stall_detector: StallDetector,
    /// The arbiters at the time when leases were last reevaluated.
    arbiters: Arbiters,
    must_push_counts: bool,
    arbiter_change_count: u64,
    /// Until this time, ledgers collect reports but grant nothing.
    grants_resume_at: Duration,
    /// Whether the last flush skipped allocation, because of `grants_resume_at` or a stall.
    is_allocation_paused: bool,
    windows: WindowLeases,
    pools: PoolLeases,
    level_rewrites: LevelRewrites,
    /// Whether the arbiters may have changed.
    may_have_new_arbiters: bool,
    has_legacy_peers: bool,
    /// The incident history. Its link states and message counts are filled in only when the health is queried.
    health: LeaseHealth,
}

impl Leases {
    pub(super) fn set_request_wait_max(&mut self, known: KnownState<'_>, wait_max: Duration) {
        self.request_wait_max = wait_max;
        self.handle_membership(known);
    }

    pub(super) fn set_peer_support(&mut self, known: KnownState<'_>, support: PeerLeaseSupport) {
        if self.peer_support != support {
            self.peer_support = support;
            self.handle_membership(known);
        }
    }

    pub(super) fn set_all_know_remainders(&mut self, all_know: bool) {
        self.peers.all_know_remainders = all_know;
    }

    /// Updates the nodes that take part in leases after the live peers have changed.
    pub(super) fn handle_membership(&mut self, known: KnownState<'_>) {
        let takes_part =
            |id| matches!(&self.peer_support, PeerLeaseSupport::AllExcept(legacy) if !legacy.contains(id));
        let members = known.origins.live().filter(|(_, origin)| takes_part(origin.id()));
        let members: BTreeSet<_> = members.map(|(peer, _)| peer).collect();
        self.has_legacy_peers = members.len() < known.origins.peer_addrs().len();
        for gone in self.peers.set_members(&members, known.origins) {
            let ledgers = self.windows.ledgers.values_mut();
            ledgers.for_each(|ledger| ledger.remove_node(gone));
            self.pools.remove_node(gone);
        }
        let nodes = self.peers.node_count();
        let (smallest, largest) = self.peers.cluster_size_range;
        self.set_cluster_size_range(known, (smallest.min(nodes), largest.max(nodes)));
        self.may_have_new_arbiters = true;
    }

    fn set_cluster_size_range(&mut self, known: KnownState<'_>, (smallest, largest): (u64, u64)) {
        self.peers.cluster_size_range = (smallest.max(2), largest);
        let live = known.origins.live();
        let older = live.filter(|(peer, origin)| {
            self.peers.link(*peer).is_some() && origin.id() < known.origins.local_id()
        });
        let small = |count| u16::try_from(count).unwrap_or(u16::MAX);
        let scope = if self.request_wait_max.is_zero() || self.peers.node_count() < 2 {
            LeaseScope::FREE
        } else {
            LeaseScope::new(small(older.count() as u64), small(largest))
        };
        known.counters.set_lead(scope);
    }

    /// Handles a lease frame from the live peer `sender`. The caller must first create the rows that the frame recalls, if the
    /// table has space.
    pub(super) fn handle_frame(
        &mut self,
        known: KnownState<'_>,
        sender: OriginIndex,
        frame: &LeaseFrame,
        now: Now,
    ) {
        if self.peer_support == PeerLeaseSupport::None {
            return;
        }
        if frame.probe_timestamp.is_some() {
            self.stall_detector.handle_probe(now.monotonic);
        }
        let is_behind = self.stall_detector.is_draining_socket(now.monotonic)
            || self.stall_detector.health(now.monotonic) == NodeHealth::Lagging;
        if frame
            .sender_health
            .is_some_and(|health| health != NodeHealth::Ready)
            && !frame.is_sender_leaving
            && now.monotonic >= FIRST_CONTACT_TIME
            && self
                .peers
                .link(sender)
                .is_some_and(|link| link.peer_health() == NodeHealth::Ready)
        {
            known.counters.record_node_fault(now.wall);
        }
        let peers = &mut self.peers;
        if peers.handle_frame_header(sender, frame, is_behind, known.origins, now.monotonic) {
            // The sender may no longer be an arbiter, in which case the grants in this frame are void.
            self.reevaluate_all_leases(known.counters, now);
        }
        // A takeover needs the clock that the sender had as the arbiter.
        self.level_rewrites
            .record_clock_lead(sender, frame.sent_at.since(now.wall));
        for (key, mut message) in frame.messages.iter().copied() {
            if let LeaseMessage::PoolReport(report) = &mut message {
                report.discount_clock_lag(now.wall.since(frame.sent_at));
            }
            self.handle_message(known, sender, key, message, now);
        }
    }

    fn handle_message(
        &mut self,
        known: KnownState<'_>,
        from: OriginIndex,
        key: RowKey,
        message: LeaseMessage,
        now: Now,
    ) {
        let pool = PoolKey {
            rule: key.rule,
            key: key.key,
        };
        let is_level_ahead = self.is_level_ahead(key.key);
        let cx = &mut self.peers.context(known.counters, now);
        match message {
            LeaseMessage::PoolReport(report) if report.is_for_standby() => {
                self.pools
                    .standby_slots
                    .handle_report(cx, known.origins, from, pool, &report);
            }
            // A ledger would take the clock's lead for spent tokens. The holder repeats its report after the takeover.
            LeaseMessage::PoolReport(report) if report.shape.is_bucket() && is_level_ahead => {}
            LeaseMessage::PoolReport(report) => self.pools.handle_report(cx, from, pool, &report),
            // The arbiter may have reassigned the slots or tokens during the stall, so they are requested again.
            LeaseMessage::PoolGrant(_) if self.stall_detector.is_draining_socket(now.monotonic) => {}
            LeaseMessage::PoolGrant(grant) => {
                self.pools.handle_reply(cx, from, grant.acknowledged_serial);
                self.pools.handle_grant(cx, pool, &grant);
            }
            LeaseMessage::PoolRecall(recall) => self.pools.handle_recall(cx, from, pool, recall),
            LeaseMessage::Grant(grant) => {
                if from == LOCAL && message.is_recall() {
                    // Without a row, this node's next request would use the implicit lease that it has just returned.
                    _ = known.counters.find_or_insert(&key, now.wall);
                }
                self.windows.handle_grant(cx, from, key, grant);
            }
            LeaseMessage::LeaseReport(report) => self.windows.handle_report(cx, from, key, report),
        }
    }

    /// Handles new local or remote hits in `row`, which is not in bounded mode.
    pub(super) fn handle_new_hits(
        &mut self,
        counters: &Counters,
        row: RowRef,
        view: &RowView,
        is_local: bool,
        now: Now,
    ) {
        if !is_local && let Some((key, _)) = self.pools.bucket_shapes.bucket_of_level_row(&view.key) {
            return pool::holder::apply_new_level(counters, key, now.wall);
        }
        let cx = &mut self.peers.context(counters, now);
        self.windows.handle_new_hits(cx, row, view, is_local);
    }

    /// Handles requests that are waiting for a lease of `row`.
    pub(super) fn handle_waiting_requests(&mut self, counters: &Counters, row: RowRef, now: Now) {
        let cx = &mut self.peers.context(counters, now);
        self.windows.handle_demand(cx, row);
    }

    /// Sends reports for the pools that requests are waiting for.
    pub(super) fn handle_pool_changes(&mut self, counters: &Counters, now: Now) {
        let cx = &mut self.peers.context(counters, now);
        self.pools.send_urgent_reports(cx);
    }

    /// Reports this node's costs, saves its bucket levels and passes on the slots of its peers before it shuts down.
    pub(super) fn handle_local_leave(&mut self, known: KnownState<'_>, now: Now) {
        self.peers.is_leaving = true;
        let cx = &mut self.peers.context(known.counters, now);
        self.pools.pass_on_slots(cx, known.origins);
        self.pools.handle_shutdown(cx);
    }

    /// Returns whether reports are waiting to be sent.
    pub(super) fn has_report_backlog(&self) -> bool {
        self.pools.has_backlog()
    }

    /// Returns whether newly saved bucket levels must be pushed to peers now, and clears that flag.
    pub(super) fn take_must_push_levels(&mut self) -> bool {
        std::mem::take(&mut self.pools.must_push_bucket_levels)
    }

    /// Retransmits requests, recalls and probes.
    pub(super) fn handle_timeout(&mut self, known: KnownState<'_>, now: Now) {
        let is_behind = self.stall_detector.has_socket_backlog(now.monotonic);
        if let Some(suspect) = self.peers.handle_timeout(is_behind, known.origins, now.monotonic) {
            self.record_arbiter_takeover(known, suspect, now);
            self.may_have_new_arbiters = true;
        }
        let cx = &mut self.peers.context(known.counters, now);
        self.windows.handle_timeout(cx);
        self.pools.handle_timeout(cx);
    }

    /// Probes peers and drops idle state.
    pub(super) fn handle_tick(&mut self, known: KnownState<'_>, now: Now) {
        self.peers.handle_tick(now.monotonic);
        let nodes = self.peers.node_count();
        if self.peers.cluster_size_range != (nodes.max(2), nodes)
            && !self.may_have_new_arbiters
            && now.monotonic >= self.pools.implicit_leases_resume_at
        {
            self.set_cluster_size_range(known, (nodes, nodes));
        }
        let cx = &mut self.peers.context(known.counters, now);
        self.windows.close_idle_held_leases(cx);
        self.pools.handle_tick(cx);
        if self.pools.is_backlog_overdue(now.monotonic) {
            self.health.record_lag(now.wall);
        }
        self.windows.drop_idle_ledgers(self.peers.reply_timeout(), now);
    }

    pub(super) fn suspected_peers(&self) -> impl Iterator<Item = OriginIndex> {
        self.peers.suspected_peers()
    }

    /// Returns whether every live node takes part in leases and is reachable.
    pub(super) fn are_all_nodes_participating(&self) -> bool {
        !self.has_legacy_peers && self.peers.reachable_nodes().len() as u64 == self.peers.node_count()
    }

    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        let allocation = if self.is_allocation_paused {
            // While this node recovers from a stall, the stall detector's timer applies instead.
            self.stall_detector.is_running().then_some(self.grants_resume_at)
        } else {
            let windows = self.windows.ledgers.poll_timeout();
            windows.into_iter().chain(self.pools.ledgers.poll_timeout()).min()
        };
        let timers = [
            allocation,
            self.stall_detector.poll_timeout(),
            (self.may_have_new_arbiters || !self.peers.loopback_messages.is_empty())
                .then_some(Duration::ZERO),
            self.windows.holdings.poll_timeout(),
            self.peers.poll_timeout(),
            self.pools.poll_holder_timeout(),
        ];
        timers.into_iter().flatten().min()
    }

    /// Reevaluates all leases after a possible change of the members, their health or the arbiters.
    fn reevaluate_all_leases(&mut self, counters: &Counters, now: Now) {
        self.may_have_new_arbiters = false;
        if std::mem::take(&mut self.peers.has_gained_node) {
            // Earlier grants have left no room for the leases of that node.
            counters.revoke_leases();
        }
        self.take_over_levels(counters, now);
        let arbiters_changed = self.update_arbiters(now);
        let cx = &mut self.peers.context(counters, now);
        self.windows.review_leases_and_ledgers(cx);
        self.pools.review_all_pools(cx, arbiters_changed);
    }

    /// Completes the work that the last events have caused, and queues the resulting frames.
    pub(super) fn flush(&mut self, known: KnownState<'_>, outbox: &mut Outbox, now: Now) {
        if self.stall_detector.is_draining_socket(now.monotonic) {
            // Send nothing until the socket is drained: the first frame after a stall must carry this node's updated health.
            return;
        }
        if self.may_have_new_arbiters {
            self.reevaluate_all_leases(known.counters, now);
        }
        let cx = &mut self.peers.context(known.counters, now);
        self.pools.apply_bucket_changes(cx, &mut self.level_rewrites);
        for _ in 0..LOOPBACK_ROUNDS_MAX {
            for (key, message) in std::mem::take(&mut self.peers.loopback_messages) {
                self.handle_message(known, LOCAL, key, message, now);
            }
            self.is_allocation_paused =
                now.monotonic < self.grants_resume_at || !self.stall_detector.is_running();
            if self.is_allocation_paused {
                break;
            }
            self.windows.allocate_changed_ledgers(&mut self.peers, known, now);
            let cx = &mut self.peers.context(known.counters, now);
            self.pools.allocate_changed_ledgers(cx);
            if self.peers.loopback_messages.is_empty() {
                break;
            }
        }
        self.peers.flush(outbox, known.origins, now);
        known.counters.set_round_trip(self.peers.max_round_trip());
    }
}
