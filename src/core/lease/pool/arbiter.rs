//! This node as the arbiter of token buckets and concurrency limits, and the state that it shares with `holder`.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{Now, RowKey, SyncMode, UnixMillis, Window};

use super::PoolKey;
use super::backlog::Backlog;
use super::holder::{PoolReportingState, apply_new_level};
use super::ledger::{ArbiterClusterView, PoolLedger};
use super::message::PoolReport;
use crate::counters::Counters;
use crate::counters::traffic::TrafficLevel;
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::LOCAL;
use crate::lease::bucket::balance::REPLICATED_REFILL_TIME_MIN;
use crate::lease::bucket::rewrite::{DISCOVERY_TIME, LevelRewrites};
use crate::lease::bucket::shape::BucketShapes;
use crate::lease::peers::LeaseContext;
use crate::lease::peers::arbiters::Arbiters;
use crate::lease::peers::peer_set::{Peers, SILENT_NODE_SLOT_TIMEOUT};
use crate::lease::slots::standby::StandbySlots;
use crate::lease::timed_table::TimedTable;
use crate::slicing::ShardCursor;
use crate::table::register::Registers;

/// How long nodes stop using implicit leases after a change of members or limits. Meanwhile, arbiters recall the leases that no longer
/// fit the limit.
const IMPLICIT_LEASE_PAUSE: Duration = Duration::from_secs(1);
/// All holders have reported to a new arbiter after this time: membership declares a crashed node dead in about 3 s.
const ARBITER_TAKEOVER_PERIOD: Duration = Duration::from_secs(5);

/// Unless traffic is heavy, a level is replicated if its refill takes longer than this. A shorter time makes the headers of
/// other nodes more current, and costs datagrams.
const VISIBLE_REFILL_TIME_MIN: Duration = Duration::from_millis(250);

/// The placeholder window in the messages of pools, which have no windows. No node creates a row for it.
const DUMMY_WINDOW: Window = Window {
    start: UnixMillis(0),
    end: UnixMillis(1_000),
};

/// The leases of token buckets and concurrency limits of one node, as a holder and as an arbiter.
#[derive(Default)]
pub(crate) struct PoolLeases {
    pub(crate) holdings: TimedTable<PoolKey, PoolReportingState>,
    pub(super) backlog: Backlog,
    pub(crate) ledgers: TimedTable<PoolKey, PoolLedger>,
    /// The bucket parameters that the level registers and the ledgers currently use.
    pub(crate) bucket_shapes: BucketShapes,
    /// Ledgers that have changed since their last allocation.
    changed_ledgers: BTreeSet<PoolKey>,
    pub(crate) standby_slots: StandbySlots,
    /// The cluster size and the standby arbiters at the time when the pools were last reevaluated.
    node_count: u64,
    standbys: Arbiters,
    /// The first shard of pools that has yet to be adapted to a new cluster size.
    next_shard_to_reshare: Option<usize>,
    next_ledgers_to_resize: Option<ShardCursor>,
    pub(crate) implicit_leases_resume_at: Duration,
    /// The last time at which this node may have become the arbiter of keys that another ledger served before.
    taken_over_at: Option<Duration>,
    /// Whether a level was saved that peers need before the next tick.
    pub(crate) must_push_bucket_levels: bool,
}

impl PoolLeases {
    /// Removes a departed `node` from all ledgers, so that its index can be reused.
    pub(crate) fn remove_node(&mut self, node: OriginIndex) {
        let ledgers = self.ledgers.values_mut();
        ledgers.for_each(|ledger| ledger.remove_node(node));
        self.standby_slots.remove_node(node);
    }

    fn pause_implicit_leases(&mut self, counters: &Counters, now: Now) {
        self.implicit_leases_resume_at = now.monotonic + IMPLICIT_LEASE_PAUSE;
        if counters.pools().set_sharing(self.node_count, false) {
            self.next_shard_to_reshare = counters.pools().apply_sharing(0);
        }
    }

    fn take_over_ledgers(&mut self, now: Now) {
        self.taken_over_at = Some(now.monotonic);
        self.ledgers.values_mut().for_each(PoolLedger::mark_reports_stale);
    }

    /// Reevaluates all pools after a possible change of the members, their health or the arbiters.
    pub(crate) fn review_all_pools(&mut self, cx: &mut LeaseContext<'_>, arbiters_changed: bool) {
        let (nodes, standbys) = (cx.peers.node_count(), cx.peers.standbys());
        let nodes_changed = std::mem::replace(&mut self.node_count, nodes) != nodes;
        let standbys_changed = self.standbys != *standbys;
        self.standbys.clone_from(standbys);
        let is_takeover = arbiters_changed || nodes_changed && nodes <= 2;
        if is_takeover {
            let keeps = |pool: &PoolKey| nodes > 1 && cx.peers.arbiter(pool.key) == LOCAL;
            for key in self.ledgers.keys().into_iter().filter(|key| !keeps(key)) {
                if let Some(ledger) = self.ledgers.get_mut(&key) {
                    ledger.load(registers(cx.counters, key), cx.now.wall);
                    ledger.save_bucket_level(registers(cx.counters, key), Duration::ZERO, cx.now.wall);
                }
            }
            self.ledgers.retain(keeps);
            self.take_over_ledgers(cx.now);
        }
        if nodes_changed {
            self.pause_implicit_leases(cx.counters, cx.now);
        }
        if is_takeover || standbys_changed {
            self.start_handover(cx);
        }
        self.changed_ledgers.extend(self.ledgers.expired(Duration::MAX));
    }

    /// Drops all ledgers and unused leases after a stall.
    pub(crate) fn drop_leases(&mut self, counters: &Counters, now: Now) {
        self.ledgers.retain(|_| false);
        self.take_over_ledgers(now);
        self.pause_implicit_leases(counters, now);
        counters.pools().reset_held_leases();
    }

    pub(crate) fn apply_bucket_changes(&mut self, cx: &mut LeaseContext<'_>, rewrites: &mut LevelRewrites) {
        if let Some(shapes) = self.bucket_shapes.rebuild_if_stale(cx.counters, cx.now.wall) {
            // Nodes in local mode do not report the end of their holds.
            self.ledgers
                .retain(|key| self.bucket_shapes.mode(*key) != Some(SyncMode::Local));
            let arbitrates = |key| cx.peers.arbiter(key) == LOCAL;
            shapes.convert_client_levels(&self.bucket_shapes, cx.counters, arbitrates, cx.now.wall);
            if shapes.has_new_bucket_ids(&self.bucket_shapes) {
                // The holders of the new bucket may have copied levels from another ID.
                self.taken_over_at = Some(cx.now.monotonic);
            }
            if shapes.has_changed_buckets(&self.bucket_shapes) {
                // Idle buckets must refill at the new rate. And in local mode, a sweep has seen only this node's own levels.
                rewrites.restart_sweep(cx.now);
            }
            self.bucket_shapes = shapes;
            self.resize_ledgers(cx, ShardCursor::default());
        }
    }

    /// Applies the current shapes to a slice of the ledgers. A report resizes its ledger without waiting for this.
    fn resize_ledgers(&mut self, cx: &LeaseContext<'_>, cursor: ShardCursor) {
        let (keys, next) = self.ledgers.key_slice(cursor);
        self.next_ledgers_to_resize = next;
        for key in keys {
            if let Some((ledger, shape)) = self.ledgers.get_mut(&key).zip(self.bucket_shapes.get(key))
                && ledger.shape != shape
            {
                if cx.peers.arbiter(key.key) == LOCAL {
                    ledger.resize(shape, registers(cx.counters, key), cx.now.wall);
                    self.changed_ledgers.insert(key);
                } else {
                    // Its new epoch would replace the arbiter's level.
                    self.ledgers.remove(&key);
                }
            }
        }
    }

    /// Returns whether pools or ledgers have yet to be adapted to a change.
    pub(super) fn has_unfinished_scan(&self) -> bool {
        self.next_shard_to_reshare.is_some() || self.next_ledgers_to_resize.is_some()
    }

    /// Reports the tokens that this node has spent and saves its bucket levels, before the node shuts down.
    pub(crate) fn handle_shutdown(&mut self, cx: &mut LeaseContext<'_>) {
        self.changed_ledgers.extend(self.ledgers.keys());
        self.send_urgent_reports(cx);
        self.handle_tick(cx);
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut LeaseContext<'_>) {
        if let Some(shard) = self.next_shard_to_reshare {
            self.next_shard_to_reshare = cx.counters.pools().apply_sharing(shard);
        }
        if let Some(cursor) = self.next_ledgers_to_resize {
            self.resize_ledgers(cx, cursor);
        }
        self.handle_holder_timeout(cx);
        let now = cx.now.monotonic;
        for key in self.ledgers.expired(now) {
            if self.changed_ledgers.insert(key)
                && let Some(ledger) = self.ledgers.get(&key)
            {
                cx.peers
                    .retransmissions
                    .record(ledger.unanswered_recall_count(), now);
            }
        }
    }

    /// Sends the nonurgent pool reports, and drops idle ledgers.
    pub(crate) fn handle_tick(&mut self, cx: &mut LeaseContext<'_>) {
        let now = cx.now.monotonic;
        if cx.counters.pools().has_changed_limits.swap(false, Relaxed) {
            self.pause_implicit_leases(cx.counters, cx.now);
        }
        cx.counters
            .pools()
            .is_discovering_peers
            .store(now < DISCOVERY_TIME && self.node_count < 2, Relaxed);
        let has_implicit_leases = now >= self.implicit_leases_resume_at;
        cx.counters
            .pools()
            .set_sharing(self.node_count, has_implicit_leases);
        self.send_tick_reports(cx);
        self.standby_slots.handle_tick(now);
        let cutoff = now.saturating_sub(REPLICATED_REFILL_TIME_MIN + cx.peers.reply_timeout());
        while self.ledgers.pop_idle(cutoff).is_some() {}
    }

    pub(crate) fn handle_report(
        &mut self,
        cx: &mut LeaseContext<'_>,
        from: OriginIndex,
        key: PoolKey,
        report: &PoolReport,
    ) {
        self.standby_slots.forget_inherited(from, key);
        if cx.peers.has_ceded_arbitration(key.key) {
            return;
        }
        let ledgers = &self.ledgers;
        // If there are too many ledgers, the requests time out, and their node reports that.
        let has_room = ledgers.len() < 2 * cx.counters.pools().capacity();
        match ledgers.get(&key) {
            Some(known) if known.shape.is_bucket() != report.shape.is_bucket() => return,
            None if !has_room || report.term == 0 => return,
            _ => {}
        }
        let local_shape = self.bucket_shapes.get(key).filter(|_| report.shape.is_bucket());
        // A bucket that needs longer than this period to refill has its level stored in the replicated register.
        let period = if report.shape.is_bucket() {
            REPLICATED_REFILL_TIME_MIN + cx.peers.reply_timeout()
        } else {
            ARBITER_TAKEOVER_PERIOD
        };
        // If this node does not know the bucket yet, the lease holders have just copied its level from another bucket ID.
        let now = cx.now.monotonic;
        let precedes_takeover = cx.peers.arbiter(key.key) != LOCAL;
        let is_successor = self.taken_over_at.is_some_and(|at| now < at + period)
            || precedes_takeover
            || report.shape.is_bucket() && local_shape.is_none();
        let (shape, registers) = (local_shape.unwrap_or(report.shape), registers(cx.counters, key));
        let create = || PoolLedger::new(shape, is_successor);
        let ledger = self.ledgers.touch_or_insert(key, now, create);
        ledger.precedes_takeover = precedes_takeover;
        ledger.was_report_batched = report.is_closing_lease;
        if shape.is_bucket() {
            cx.counters.traffic().record_report(key.key);
        }
        ledger.load(registers, cx.now.wall);
        ledger.resize(shape, registers, cx.now.wall);
        ledger.handle_report(from, report, cx.now);
        self.changed_ledgers.insert(key);
    }

    /// Allocates the ledgers that have changed.
    pub(crate) fn allocate_changed_ledgers(&mut self, cx: &mut LeaseContext<'_>) {
        if self.changed_ledgers.is_empty() {
            return;
        }
        let now = cx.now.monotonic;
        let suspects = cx.peers.recently_suspected_peers(SILENT_NODE_SLOT_TIMEOUT, now);
        while let Some(key) = self.changed_ledgers.pop_first() {
            self.allocate_ledger(cx, key, &suspects);
        }
    }

    fn allocate_ledger(&mut self, cx: &mut LeaseContext<'_>, key: PoolKey, suspects: &[OriginIndex]) {
        let Some(ledger) = self.ledgers.get_mut(&key) else {
            return;
        };
        let view = ArbiterClusterView {
            cluster: cx.peers.cluster(),
            suspects,
            leaving_nodes: cx.peers.leaving_nodes(),
            standby_slots: &|node| self.standby_slots.slots_of(node, key),
        };
        let (registers, mut messages) = (registers(cx.counters, key), Vec::new());
        ledger.load(registers, cx.now.wall);
        let timer = ledger.allocate_leases(view, cx.now, &mut messages);
        let traffic = cx.counters.traffic().level();
        let is_quiet = traffic == TrafficLevel::Quiet && !ledger.was_report_batched;
        let is_needed = ledger.is_level_needed_by_holders(view.cluster, is_quiet);
        let is_urgent = ledger.take_level_push_due(cx.peers.reply_timeout(), cx.now.wall)
            || is_needed && ledger.is_saved_level_misleading(view.cluster, cx.now.wall);
        let horizon = match traffic {
            _ if is_urgent || is_needed || cx.peers.is_leaving => Duration::ZERO,
            TrafficLevel::Quiet | TrafficLevel::Moderate => VISIBLE_REFILL_TIME_MIN,
            TrafficLevel::Heavy => REPLICATED_REFILL_TIME_MIN,
        };
        let saved_level = ledger.balance.saved_level;
        ledger.save_bucket_level(registers, horizon, cx.now.wall);
        if ledger.balance.saved_level != saved_level {
            apply_new_level(cx.counters, key, cx.now.wall);
        }
        self.must_push_bucket_levels |= is_urgent;
        self.ledgers.set_timer(key, timer);
        for (node, message) in messages {
            send_lease_message(cx.peers, node, key, message);
        }
    }
}

pub(crate) fn registers(counters: &Counters, key: PoolKey) -> Registers<'_> {
    Registers::for_pool(counters, key, SyncMode::Gossip)
}

pub(crate) fn send_lease_message(
    peers: &mut Peers,
    to: OriginIndex,
    PoolKey { rule, key }: PoolKey,
    message: LeaseMessage,
) {
    let window = DUMMY_WINDOW;
    peers.send(to, RowKey { rule, window, key }, message);
}
