//! Periodic work: the tick, and the removal of expired rows.

use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use weir_rules::Now;

use super::Replication;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{LOCAL, Origin};
use crate::slicing::{SLICE_ROWS, SLICE_SLOTS};
use crate::table::capacity_loss::CapacityLoss;

/// The tick interval while leaving, at which peers are asked how much of the local log they hold.
const LEAVING_TICK_INTERVAL: Duration = Duration::from_millis(20);

impl Replication {
    /// Runs the periodic work of one tick, and schedules the next.
    pub(super) fn tick(&mut self, now: Now) {
        self.origins.recount_replicas(now.monotonic);
        let maintained = self.origins.next_maintenance_batch();
        self.inherit_orphaned_rows(&maintained, now);
        self.publish_unreported_restored_rows(now);
        self.refund_abandoned_holds(now);
        self.release_held_back_rows(now);
        self.push_queue.enqueue_deferred(now.monotonic, &mut self.rows);
        self.flush_dirty_rows(now);
        self.publish_push_batching_flag(now);
        self.check_catch_up(now);
        self.catch_up
            .handle_tick(&self.origins, &self.logs, self.leases.running_time(now));
        self.exchange_digests(now);
        self.retry_rejected_rows(&maintained, now);
        self.logs.handle_tick(&maintained, &self.rows);
        let last_delta_at = |owner| {
            let log = self.logs.get(owner);
            (!log.has_live_rows()).then(|| log.last_delta_at())
        };
        let origins = &mut self.origins;
        for forgotten in origins.remove_expired(&maintained, now.monotonic, last_delta_at) {
            self.logs.forget(forgotten);
        }
        let losses = self.counters.capacity_losses();
        losses.add(CapacityLoss::ReplicaIgnored, self.origins.take_ignored_count());
        losses.add(CapacityLoss::FrameDropped, self.outbox.take_dropped_count());
        self.transfers.prune_inherited_replicas(&self.origins);
        let (transfers, known) = self.borrow_transfers();
        transfers.audit_denials(known, now);
        let (leases, known) = self.borrow_leases();
        leases.handle_tick(known, now);
        let tick = if self.is_leaving {
            LEAVING_TICK_INTERVAL
        } else {
            self.config.tick
        };
        // A jitter of ±5% keeps nodes that started together from ticking together.
        let mut pause = tick.mul_f64(self.rng.random_range(0.95..1.05));
        if self.digests.is_idle(now.monotonic) {
            // Aligns the tick with the membership rounds, which use the same clock, so that one wakeup serves both.
            pause = tick - Duration::from_nanos_u128(now.monotonic.as_nanos() % tick.as_nanos().max(1));
        }
        self.next_tick_at = now.monotonic + pause;
    }

    /// Adds the unconfirmed rows of a dead replica to the local log, once no peer has sent a delta of that replica's log for a
    /// while. Such rows come from late frames, or from a partial repair whose sender has died too.
    fn inherit_orphaned_rows(&mut self, logs: &[OriginIndex], now: Now) {
        for &log in logs.iter().filter(|log| **log != LOCAL) {
            let is_live = self.origins.get(log).is_some_and(Origin::is_live);
            if !is_live && self.logs.get(log).is_orphaned(now.monotonic) {
                self.inherit_unconfirmed_rows(log);
            }
        }
    }

    /// Adds the restored rows that no peer has reported to the local log. Their replicas are dead, and this node may have the
    /// only copy.
    pub(super) fn publish_unreported_restored_rows(&mut self, now: Now) {
        let is_caught_up = self.is_caught_up();
        let restored = &mut self.restored_rows;
        for (row, subject) in restored.take_unreported_rows(is_caught_up, self.is_leaving, now.monotonic) {
            let is_live = self.origins.get(subject).is_none_or(Origin::is_live);
            if !is_live {
                self.inherit_dead_replica_row(row, subject);
            }
        }
    }

    /// Queues the unsent hits of ended windows, and removes the rows whose grace period is over, one slice at a time. Returns
    /// whether more remain.
    pub(super) fn sweep_ended_rows(&mut self, now: Now) -> bool {
        let expired = now.wall.minus(self.config.grace);
        self.counters.record_time(now.wall);
        for row in self.rows.take_ended_rows(now.wall, SLICE_ROWS) {
            if let Some(view) = self.counters.view(row) {
                self.queue_unsent_hits(row, &view, now);
            }
        }
        let counters = Arc::clone(&self.counters);
        let is_retained = |end| counters.is_window_retained(end);
        // All nodes sweep at once, so a sweep speeds up only to stay ahead of new rows.
        let rows_max = (2 * self.rows.take_new_row_count(SLICE_ROWS / 2)).max(SLICE_ROWS / 4);
        for row in self.rows.next_expired_rows(expired, is_retained, rows_max) {
            let view = self.counters.view(row);
            if let Some(view) = view.filter(|view| view.until > expired) {
                // The row's rule has begun to report usage, so the row is kept longer.
                self.rows.postpone_expiry(row, view.until);
                continue;
            }
            self.drop_row(row);
            if let Some(view) = view
                && let Some(policy) = self.counters.audit_policy(&view.key)
            {
                self.audit.audit_row(&view, policy);
            }
            self.counters.remove_row(row);
        }
        self.drop_future_rows(now);
        let has_more = self.rows.has_rows_to_sweep(now.wall, expired, is_retained);
        if !has_more {
            self.rows.take_new_row_count(usize::MAX);
            self.audit.retain_rules(|rule| counters.has_rule(rule));
            self.audit.update_report(expired);
        }
        has_more
    }

    /// Incrementally removes the rows of windows that have not started yet, after the wall clock was set back.
    fn drop_future_rows(&mut self, now: Now) {
        let begun_by = now.wall.plus(self.config.max_clock_skew);
        let mut future = Vec::new();
        self.clock_monitor.future_row_scan.advance(now.monotonic, |from| {
            self.counters
                .visit_slot_range(from, SLICE_SLOTS / 2, |row, view| {
                    if view.key.window.start > begun_by {
                        future.push(row);
                    }
                })
        });
        for row in future {
            if self.counters.remove_future_row(row) {
                self.drop_row(row);
            }
        }
    }
}
