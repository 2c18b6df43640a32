//! Processes the rows that request threads have changed or are waiting for.

use weir_rules::{CompanionKind, Now, SyncMode, UnixMillis};

use super::Replication;
use crate::gossip::push::load::UNBATCHED_NODES_MAX;
use crate::gossip::push::unsent::{LONG_WINDOW, PushContext};
use crate::gossip::push::urgency::{PushUrgency, RowChange};
use crate::gossip::rows::row::RowState;
use crate::table::{RowRef, RowView};

/// The maximum changed rows processed per call, so that frames from peers are not delayed.
const CHANGES_PER_CALL_MAX: usize = 1 << 14;

/// The maximum token or lease demands processed per call: the capacity of their queue.
const DEMANDS_PER_CALL_MAX: usize = 1 << 12;

impl Replication {
    /// Processes the rows that request threads have changed.
    pub(super) fn process_changes(&mut self, now: Now) {
        self.process_changes_with(false, now);
    }

    /// Like [`Replication::process_changes`]. Bucket levels are pushed immediately if `push_levels` is true, else on the tick.
    pub(super) fn process_changes_with(&mut self, push_levels: bool, now: Now) {
        for _ in 0..CHANGES_PER_CALL_MAX {
            let Some(row) = self.counters.take_changed() else {
                self.has_more_changes = false;
                return;
            };
            if let Some(view) = self.counters.view(row) {
                self.track_row(row, view.until);
                self.queue_unsent_hits(row, &view, now);
                let is_level = || view.key.rule.companion_kind() == Some(CompanionKind::BucketLevel);
                if push_levels && is_level() && view.replicated && view.own > view.published {
                    self.push_queue.enqueue(row, PushUrgency::Now, &mut self.rows);
                }
                self.queue_previous_window(&view, now);
                if view.bounded {
                    let (transfers, known) = self.borrow_transfers();
                    transfers.prefetch_tokens(known, row, &view, now);
                } else {
                    self.leases.handle_count(&self.counters, row, &view, true, now);
                }
            }
        }
        self.has_more_changes = true;
        self.has_backlog = true;
    }

    /// Requests the tokens that requests lacked, and the leases that they are waiting for.
    pub(super) fn process_demands(&mut self, now: Now) {
        for _ in 0..DEMANDS_PER_CALL_MAX {
            let Some(row) = self.counters.waiting().take_demand_change() else {
                break;
            };
            if let Some(view) = self.counters.view(row) {
                self.track_row(row, view.until);
            }
            self.leases.handle_demand(&self.counters, row, now);
        }
        self.leases.handle_pool_changes(&self.counters, now);
        let mut rows = Vec::new();
        for _ in 0..DEMANDS_PER_CALL_MAX {
            let Some(shortfall) = self.counters.take_wanted() else {
                break;
            };
            let Some(view) = self.counters.view(shortfall.row) else {
                continue;
            };
            self.track_row(shortfall.row, view.until);
            if !view.bounded {
                self.leases.handle_demand(&self.counters, shortfall.row, now);
            } else if self.transfers.has_shares() {
                self.transfers.record_demand(shortfall, now);
                rows.push(shortfall.row);
            }
        }
        self.has_backlog |= rows.len() == DEMANDS_PER_CALL_MAX;
        rows.sort_unstable();
        rows.dedup();
        let (transfers, known) = self.borrow_transfers();
        for row in rows {
            transfers.request_for_demand(known, row, now);
        }
    }

    /// Queues `row` for a push according to the urgency of its unsent hits.
    pub(super) fn queue_unsent_hits(&mut self, row: RowRef, view: &RowView, now: Now) {
        if !view.replicated || view.own <= view.published {
            return;
        }
        let kind = view.key.rule.companion_kind();
        if let Some(kind) = kind.filter(|kind| *kind != CompanionKind::Holds) {
            let urgency = self.companion_urgency(kind, view, now);
            return self.push_queue.enqueue(row, urgency, &mut self.rows);
        }
        let context = PushContext {
            total_hits: self.counters.weight(view, now.wall),
            replicas: self.replicas(),
            has_peers: self.origins.has_peers(),
            has_granted_tokens: view.bounded && self.transfers.has_granted(row),
        };
        let urgency = match self.push_queue.urgency(view, context, now.wall) {
            urgency @ (PushUrgency::Now | PushUrgency::Batchable) => {
                let is_loaded = !self.is_leaving && self.record_push(view, now);
                let is_leased = || {
                    let row = self.counters.leased_row(row, now.wall);
                    self.counters.is_leased(view.key.rule)
                        && row.is_some_and(|row| view.own <= row.lease.ceiling)
                };
                if is_loaded && urgency == PushUrgency::Batchable && is_leased() {
                    PushUrgency::NextTick
                } else {
                    PushUrgency::Now
                }
            }
            PushUrgency::HeldBack
                if view.until > view.key.window.end && self.counters.is_usage_reported(view.key.rule) =>
            {
                PushUrgency::NextTick
            }
            PushUrgency::HeldBack
                if context.replicas > 1 && view.key.window.end >= view.key.window.start.plus(LONG_WINDOW) =>
            {
                return self.push_queue.defer(row, now.monotonic, &mut self.rows);
            }
            urgency => urgency,
        };
        self.push_queue.enqueue(row, urgency, &mut self.rows);
    }

    /// Counts an urgent row toward the load, and returns whether pushes are batched.
    fn record_push(&mut self, view: &RowView, now: Now) -> bool {
        if view.limit.is_none() || self.counters.lead().nodes() <= UNBATCHED_NODES_MAX {
            return false;
        }
        self.push_load.record_urgent_push(view.key.key, now.monotonic);
        self.update_batching(now);
        self.counters.is_batching()
    }

    /// Tells request threads whether pushes are batched.
    pub(super) fn update_batching(&self, now: Now) {
        let is_loaded = self.push_load.is_loaded(now.monotonic);
        self.counters
            .set_batching(is_loaded && self.leases.covers_all_nodes());
    }

    /// Returns how soon a companion row is pushed. It is never held back.
    fn companion_urgency(&self, kind: CompanionKind, view: &RowView, now: Now) -> PushUrgency {
        let is_significant = || {
            let parent = self.counters.find(&self.counters.parent_row(&view.key)?)?;
            let parent = self.counters.view(parent)?;
            let unsent = view.own - view.published;
            let used = self.counters.weight(&parent, now.wall);
            let change = RowChange::from_refunds(unsent, used, parent.limit?, self.replicas());
            Some(change.urgency(self.config.significance) == PushUrgency::Now)
        };
        let is_urgent = match kind {
            CompanionKind::Refunds => is_significant().unwrap_or(false),
            CompanionKind::Holds | CompanionKind::HoldGeneration => true,
            CompanionKind::Denials | CompanionKind::Ban | CompanionKind::Unban => true,
            CompanionKind::BucketLevel | CompanionKind::RequestLimit | CompanionKind::ServedHits => false,
        };
        if self.is_leaving || is_urgent && self.origins.has_peers() && view.mode != Some(SyncMode::Local) {
            PushUrgency::Now
        } else {
            PushUrgency::NextTick
        }
    }

    /// Queues the held-back row of the previous sliding window once the client has used half of its limit. Until then, neither
    /// row can affect a decision.
    pub(super) fn queue_previous_window(&mut self, view: &RowView, now: Now) {
        let Some(limit) = view.limit.filter(|_| view.slides()) else {
            return;
        };
        if self.counters.weight(view, now.wall) < limit / 2 {
            return;
        }
        let Some(row) = self.counters.find_previous(&view.key) else {
            return;
        };
        let previous = self.counters.view(row).filter(|previous| previous.replicated);
        if previous.is_some_and(|previous| previous.own > previous.published) {
            self.push_queue
                .enqueue(row, PushUrgency::NextTick, &mut self.rows);
        }
    }

    /// Creates the replication state of `row`, and drops that of an evicted row in the same slot.
    pub(super) fn track_row(&mut self, row: RowRef, window_end: UnixMillis) {
        if let Some(old) = self.rows.insert(row, window_end) {
            self.record_removal(old.row_ref(row.slot), &old);
        }
    }

    /// Drops the state of `row`, which has expired or was evicted. Its positions in logs are empty from now on.
    pub(super) fn drop_row(&mut self, row: RowRef) {
        if let Some(old) = self.rows.remove(row) {
            self.record_removal(row, &old);
        }
    }

    fn record_removal(&mut self, row: RowRef, old: &RowState) {
        self.transfers.drop_row(row);
        self.confirmations.drop_row(row);
        self.origins.record_removal(old);
    }
}
