//! Processes the rows that request threads have changed or are waiting for.

use weir_rules::{CompanionKind, Now, SyncMode, UnixMillis};

use super::Replication;
use crate::counters::traffic::TrafficLevel;
use crate::gossip::push::unsent::{LONG_WINDOW_THRESHOLD, PushUrgencyInputs};
use crate::gossip::push::urgency::{PushUrgency, RowChange};
use crate::gossip::rows::row::RowReplicationState;
use crate::slicing::SLICE_ROWS;
use crate::table::{RowRef, RowView};

/// Held-back rows are released in batches of this many table slots. A tick scans a limited number of batches, and stops once it
/// has released as many rows as a batch has slots, which is about ten frames.
const RELEASE_BATCH_SLOTS: u32 = 512;
const RELEASE_BATCHES_MAX: usize = 16;

impl Replication {
    /// Processes the rows that request threads have changed.
    pub(super) fn process_changed_rows(&mut self, now: Now) {
        self.process_changed_rows_with(false, now);
    }

    /// Like [`Replication::process_changed_rows`]. Bucket levels are pushed immediately if `push_levels` is true, else on the tick.
    pub(super) fn process_changed_rows_with(&mut self, push_levels: bool, now: Now) {
        if self.is_leaving && !self.counters.is_rescanning() {
            // No node can spend this node's tokens from now until the handoff. The loop below queues the last grants.
            self.transfers.stop_for_departure();
        }
        let traffic = self.update_traffic_level(now);
        for _ in 0..SLICE_ROWS {
            let Some(row) = self.counters.take_listed_row() else {
                self.has_more_changed_rows = false;
                return;
            };
            if let Some(view) = self.counters.view(row) {
                self.track_row(row, view.until);
                // A rescan also lists the rows of ended windows, which no header describes.
                let traffic = if now.wall < view.until {
                    traffic
                } else {
                    TrafficLevel::Heavy
                };
                self.queue_unsent_hits_at(traffic, row, &view, now);
                let is_level = || {
                    view.key
                        .rule
                        .companion_row_kind()
                        .is_some_and(CompanionKind::is_bucket_state)
                };
                // See `publish_row` for the rows that are sent although they are no longer replicated.
                let is_due = if self.is_leaving {
                    view.replicated || self.counters.hold_cost_refund_rows(&view.key).is_some()
                } else {
                    push_levels && is_level() && view.replicated
                };
                if is_due && view.own > view.published {
                    self.push_queue.enqueue(row, PushUrgency::Now, &mut self.rows);
                }
                self.queue_previous_window_row(&view, now);
                if !view.bounded {
                    self.leases.handle_new_hits(&self.counters, row, &view, true, now);
                } else {
                    let (transfers, known) = self.borrow_transfers();
                    transfers.prefetch_tokens(known, row, &view, now);
                }
            }
        }
        self.has_more_changed_rows = true;
    }

    /// Returns the traffic level. A quiet node updates it with every change, and others with the tick.
    fn update_traffic_level(&mut self, now: Now) -> TrafficLevel {
        let tally = self.counters.traffic();
        if tally.is_quiet() || now.monotonic >= self.next_tick_at {
            let nodes = self.origins.peer_addrs().len() as u32 + 1;
            tally.set_level(
                match self.push_load.record_traffic(tally.take(), nodes, now.monotonic) {
                    // A node without peers has nobody to tell.
                    _ if nodes == 1 => TrafficLevel::Heavy,
                    TrafficLevel::Quiet if !self.origins.fanout_covers_all_peers() => TrafficLevel::Moderate,
                    level => level,
                },
            );
        }
        tally.level()
    }

    /// Queues some of the rows that were held back under heavy traffic, once that has ended.
    pub(super) fn release_held_back_rows(&mut self, now: Now) {
        if self.counters.traffic().level() == TrafficLevel::Heavy {
            return;
        }
        let mut released = Vec::new();
        for _ in 0..RELEASE_BATCHES_MAX {
            let has_room = released.len() < RELEASE_BATCH_SLOTS as usize;
            let Some(from) = self.push_queue.held_back_from.filter(|_| has_room) else {
                break;
            };
            self.push_queue.held_back_from =
                self.counters
                    .visit_slot_range(from, RELEASE_BATCH_SLOTS, |row, view| {
                        if view.replicated && view.own > view.published && now.wall < view.until {
                            released.push(row);
                        }
                    });
        }
        for row in released {
            self.push_queue
                .enqueue(row, PushUrgency::NextTick, &mut self.rows);
        }
    }

    /// Asks peers for the tokens and leases that client requests need.
    pub(super) fn request_tokens_and_leases(&mut self, now: Now) {
        for _ in 0..SLICE_ROWS {
            let Some(row) = self.counters.waiting().take_demand_change() else {
                break;
            };
            if let Some(view) = self.counters.view(row) {
                self.track_row(row, view.until);
            }
            self.leases.handle_waiting_requests(&self.counters, row, now);
        }
        self.leases.handle_pool_changes(&self.counters, now);
        let mut rows = Vec::new();
        for taken in 1..=SLICE_ROWS {
            let Some(shortfall) = self.counters.pop_token_shortfall() else {
                break;
            };
            self.has_unfinished_work |= taken == SLICE_ROWS;
            let Some(view) = self.counters.view(shortfall.row) else {
                continue;
            };
            self.track_row(shortfall.row, view.until);
            if !view.bounded {
                self.leases
                    .handle_waiting_requests(&self.counters, shortfall.row, now);
            } else if self.transfers.has_shares() {
                self.transfers.record_demand(shortfall, now);
                rows.push(shortfall.row);
            }
        }
        rows.sort_unstable();
        rows.dedup();
        let (transfers, known) = self.borrow_transfers();
        for row in rows {
            transfers.request_missing_tokens(known, row, now);
        }
    }

    /// Queues `row` for a push as soon as the limit requires. Sweeps call this for whole tables, so it leaves small counts to
    /// [`Replication::release_held_back_rows`].
    pub(super) fn queue_unsent_hits(&mut self, row: RowRef, view: &RowView, now: Now) {
        self.queue_unsent_hits_at(TrafficLevel::Heavy, row, view, now);
    }

    /// Queues `row` for a push as soon as the limit requires, or sooner if the `traffic` allows.
    fn queue_unsent_hits_at(&mut self, traffic: TrafficLevel, row: RowRef, view: &RowView, now: Now) {
        if !view.replicated || view.own <= view.published {
            return;
        }
        let is_quiet = traffic == TrafficLevel::Quiet && view.mode != Some(SyncMode::Local);
        let kind = view.key.rule.companion_row_kind();
        if let Some(kind) = kind.filter(|kind| *kind != CompanionKind::HeldHits) {
            let urgency = match kind {
                CompanionKind::Refunds if is_quiet => PushUrgency::Now,
                _ => self.companion_row_urgency(kind, view, now),
            };
            return self.push_queue.enqueue(row, urgency, &mut self.rows);
        }
        let context = PushUrgencyInputs {
            total_hits: self.counters.weighted_hits(view, now.wall),
            replica_count: self.replicas(),
            has_peers: self.origins.has_peers(),
            has_granted_tokens: view.bounded && self.transfers.has_granted(row),
        };
        let urgency = match self.push_queue.urgency(view, context, now.wall) {
            urgency @ (PushUrgency::Now | PushUrgency::Batchable) => {
                let is_loaded = !self.is_leaving && self.record_push_load(view, now);
                let is_leased = || {
                    let row = self.counters.leased_row(row, now.wall);
                    self.counters.uses_leases(view.key.rule)
                        && row.is_some_and(|row| view.own <= row.lease.ceiling)
                };
                if is_loaded
                    && !is_quiet
                    && urgency == PushUrgency::Batchable
                    && (view.bounded || is_leased())
                {
                    PushUrgency::NextTick
                } else {
                    PushUrgency::Now
                }
            }
            _ if is_quiet && view.limit.is_some() => PushUrgency::Now,
            PushUrgency::WhenSignificant if traffic != TrafficLevel::Heavy => PushUrgency::NextTick,
            PushUrgency::WhenSignificant
                if view.until > view.key.window.end && self.counters.is_usage_reported(view.key.rule) =>
            {
                PushUrgency::NextTick
            }
            PushUrgency::WhenSignificant => return self.hold_back(row, view, now),
            PushUrgency::NextTick => PushUrgency::NextTick,
        };
        self.push_queue.enqueue(row, urgency, &mut self.rows);
    }

    fn hold_back(&mut self, row: RowRef, view: &RowView, now: Now) {
        let window = view.key.window;
        if self.replicas() > 1 && window.end >= window.start.plus(LONG_WINDOW_THRESHOLD) {
            self.push_queue.defer(row, now.monotonic, &mut self.rows);
        }
        if now.wall < view.until {
            let from = self.push_queue.held_back_from.get_or_insert(row.slot);
            *from = row.slot.min(*from);
        }
    }

    /// Counts an urgent row toward the load, and returns whether pushes are batched.
    fn record_push_load(&mut self, view: &RowView, now: Now) -> bool {
        let scope = self.counters.lead();
        if view.limit.is_none() || scope.is_free() {
            return false;
        }
        self.push_load
            .record_urgent_push(view.key.key, scope.node_count(), now.monotonic);
        self.publish_push_batching_flag(now);
        self.counters.is_batching_leased_hits()
    }

    /// Tells request threads whether pushes are batched.
    pub(super) fn publish_push_batching_flag(&self, now: Now) {
        let is_loaded = self.push_load.is_high(now.monotonic);
        self.counters
            .set_leased_hit_batching(is_loaded && self.leases.are_all_nodes_participating());
    }

    /// Returns how soon a companion row is pushed. It is never held back.
    fn companion_row_urgency(&self, kind: CompanionKind, view: &RowView, now: Now) -> PushUrgency {
        let is_significant = || {
            let parent = self.counters.find(&self.counters.parent_row(&view.key)?)?;
            let parent = self.counters.view(parent)?;
            let unsent = view.own - view.published;
            let used = self.counters.weighted_hits(&parent, now.wall);
            let change = RowChange::from_refunds(unsent, used, parent.limit?, self.replicas());
            Some(change.urgency(self.config.significance) == PushUrgency::Now)
        };
        let is_urgent = match kind {
            CompanionKind::Refunds => is_significant().unwrap_or(false),
            CompanionKind::HeldHits | CompanionKind::HoldGeneration => true,
            CompanionKind::Denials | CompanionKind::Ban | CompanionKind::Unban => true,
            CompanionKind::BucketRate | CompanionKind::BucketDebt => false,
            CompanionKind::BucketLevel | CompanionKind::CallerSuppliedLimit | CompanionKind::ServedHits => {
                false
            }
        };
        if self.is_leaving || is_urgent && self.origins.has_peers() && view.mode != Some(SyncMode::Local) {
            PushUrgency::Now
        } else {
            PushUrgency::NextTick
        }
    }

    /// Queues the held-back row of the previous sliding window once the client has used half of its limit. Below half, neither
    /// the previous nor the current window's row can affect a rate limit decision.
    pub(super) fn queue_previous_window_row(&mut self, view: &RowView, now: Now) {
        let Some(limit) = view.limit.filter(|_| view.slides()) else {
            return;
        };
        if self.counters.weighted_hits(view, now.wall) < limit / 2 {
            return;
        }
        let Some(row) = self.counters.find_previous_window_row(&view.key) else {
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
            self.record_row_removal(old.row_ref(row.slot), &old);
        }
    }

    /// Drops the state of `row`, which has expired or was evicted. Its positions in logs are empty from now on.
    pub(super) fn drop_row(&mut self, row: RowRef) {
        if let Some(old) = self.rows.remove(row) {
            self.record_row_removal(row, &old);
        }
    }

    fn record_row_removal(&mut self, row: RowRef, old: &RowReplicationState) {
        self.transfers.drop_row(&self.counters, row);
        self.unlogged_peer_counts.drop_row(row);
        self.origins.record_row_removal(old);
    }
}
