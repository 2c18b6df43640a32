//! Periodic work: the tick, and the removal of expired rows.

use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use weir_rules::Now;

use super::Replication;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{OWN, Origin};
use crate::table::capacity_loss::CapacityLoss;

/// Most ended rows looked at in one go, for the same reason.
const SWEEP_MAX: usize = 1 << 12;

/// While leaving, peers are asked this often how far they hold our log.
const LEAVE_TICK: Duration = Duration::from_millis(20);

impl Replication {
    /// Everything that happens once a tick.
    pub(super) fn tick(&mut self, now: Now) {
        self.origins.count_sharing(now.monotonic);
        let maintained = self.origins.next_maintained();
        self.adopt_orphans(&maintained, now);
        self.tell_restored(now);
        self.refund_abandoned_holds(now);
        self.unsent.list_deferred(now.monotonic, &mut self.rows);
        self.flush_dirty(now);
        self.update_batching(now);
        self.catch_up
            .handle_tick(&self.origins, &self.logs, now.monotonic);
        self.exchange_digests(now);
        self.mend_holes(&maintained, now);
        self.logs.settle_claims(&maintained, &self.rows);
        let told_at = |owner| {
            let log = self.logs.of(owner);
            (!log.carries_rows()).then(|| log.last_delta())
        };
        for forgotten in self.origins.take_forgotten(&maintained, now.monotonic, told_at) {
            self.logs.forget(forgotten);
        }
        let losses = self.counters.losses();
        losses.add(CapacityLoss::ReplicaIgnored, self.origins.take_ignored());
        losses.add(CapacityLoss::FrameDropped, self.outbox.take_dropped());
        self.transfers.forget_spent(&self.origins);
        let (leases, known) = self.leases_and_known();
        leases.handle_tick(known, now);
        let tick = if self.leaving {
            LEAVE_TICK
        } else {
            self.config.tick
        };
        // A tenth of jitter keeps nodes that started together from ticking together.
        let mut pause = tick.mul_f64(self.rng.random_range(0.95..1.05));
        if self.digests.rests(now.monotonic) {
            // In step with the rounds of membership, which began with this clock: one waking serves both.
            pause = tick - Duration::from_nanos_u128(now.monotonic.as_nanos() % tick.as_nanos().max(1));
        }
        self.next_tick = now.monotonic + pause;
    }

    /// Adopts what dead replicas left behind and no relay has gone on with for a while: late frames of
    /// theirs, or the beginning of a repair whose relay died as well.
    fn adopt_orphans(&mut self, logs: &[OriginIndex], now: Now) {
        for &log in logs.iter().filter(|log| **log != OWN) {
            let is_live = self.origins.get(log).is_some_and(Origin::is_live);
            if !is_live && self.logs.of(log).is_orphaned(now.monotonic) {
                self.adopt(log);
            }
        }
    }

    /// Puts restored rows that nobody has told of into our own log: their replicas are gone, and this node may be the
    /// only one that remembers.
    pub(super) fn tell_restored(&mut self, now: Now) {
        let is_caught_up = self.is_caught_up();
        for (row, subject) in self
            .restored
            .take_untold(is_caught_up, self.leaving, now.monotonic)
        {
            let is_live = self.origins.get(subject).is_none_or(Origin::is_live);
            if !is_live {
                self.adopt_row(row, subject);
            }
        }
    }

    /// Releases what is left of ended windows and what may no longer be held back, and forgets rows whose
    /// grace is over.
    pub(super) fn sweep(&mut self, now: Now) {
        let expired = now.wall.minus(self.config.grace);
        self.counters.note_time(now.wall);
        let ended = self.rows.take_ended(now.wall, SWEEP_MAX);
        for row in ended.into_iter().chain(self.rows.take_review(SWEEP_MAX)) {
            if let Some(view) = self.counters.view(row) {
                self.note_unsent(row, &view, now);
            }
        }
        let counters = Arc::clone(&self.counters);
        let is_kept = |end| counters.keeps_ended(end);
        for row in self.rows.take_expired(expired, is_kept, SWEEP_MAX) {
            let view = self.counters.view(row);
            if let Some(view) = view.filter(|view| view.until > expired) {
                // Its rule has begun to report usage.
                self.rows.postpone(row, view.until);
                continue;
            }
            self.drop_row(row);
            if let Some(view) = view
                && let Some(policy) = self.counters.audited_by(&view.key)
            {
                self.audit.judge(&view, policy);
            }
            self.counters.forget(row);
        }
        self.let_go_early(now);
        self.backlog = self.rows.has_backlog(now.wall, expired, is_kept);
        if !self.backlog {
            self.audit.retain_rules(|rule| counters.has_rule(rule));
            self.audit.conclude(expired);
        }
    }

    /// After the wall clock was set back: forgets rows of windows that have not begun, a part of the table at a time.
    fn let_go_early(&mut self, now: Now) {
        let Some(from) = self.watch.lets_go_from(now.monotonic) else {
            return;
        };
        let begun_by = now.wall.plus(self.config.max_clock_skew);
        let mut early = Vec::new();
        let next = self.counters.for_live_in(from, SWEEP_MAX as u32, |row, view| {
            if view.key.window.start > begun_by {
                early.push(row);
            }
        });
        for row in early {
            if self.counters.forget_early(row) {
                self.drop_row(row);
            }
        }
        self.watch.let_go_to(next);
    }
}
