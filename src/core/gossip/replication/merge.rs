//! Merges the counts that peers send, and adopts those of replicas that are gone.

use weir_rules::{Now, RowKey};

use super::Replication;
use crate::gossip::codec::{Delta, DeltaRow, Grant};
use crate::gossip::g_counter::MergeResult;
use crate::gossip::log::replica_logs::{PendingRow, RowRejection};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{LOCAL, Origin};
use crate::table::RowRef;

impl Replication {
    /// Merges the deltas of one frame, and requests more if they end a truncated reply.
    pub(super) fn handle_deltas(&mut self, sender: Option<OriginIndex>, deltas: &[Delta], now: Now) {
        let mut is_useful = false;
        for delta in deltas {
            is_useful |= self.handle_delta(sender, delta, now);
        }
        if is_useful {
            self.continuations.record_useful_frame();
            if let Some((peer, last)) = sender.zip(deltas.iter().rfind(|delta| delta.paused)) {
                self.continuations
                    .record_truncation(peer, last.log.clone(), now.monotonic);
            }
            self.continue_repair(now);
        }
        self.check_catch_up(now);
    }

    /// Merges the rows of a delta, and claims its interval once all earlier versions are held. Returns whether the delta was
    /// new and could be recorded.
    fn handle_delta(&mut self, sender: Option<OriginIndex>, delta: &Delta, now: Now) -> bool {
        if delta.rows.is_empty() && self.origins.index_of(&delta.log).is_none() {
            // An empty delta of an unknown replica has no rows to store and no claim worth tracking.
            return false;
        }
        let Some(log) = self.origins.register(&delta.log).filter(|log| *log != LOCAL) else {
            return false;
        };
        let confirmed = self.logs.get(log).confirmed_version();
        let is_new = self.logs.get(log).lacks_interval_end(delta.interval);
        let (has_room, dropped) = self.logs.get_mut(log).make_room(delta, self.counters.capacity());
        for pending in dropped {
            self.add_unlogged_row(log, pending);
        }
        self.counters.prefetch_rows(delta.rows.iter().map(|row| &row.key));
        let mut pending = Vec::with_capacity(delta.rows.len());
        for row in &delta.rows {
            let Some(merged) = self.merge_row(sender, log, row, now) else {
                continue;
            };
            if !merged.has_raised_count && self.exceeds_relayed_count(log, row, merged) {
                self.add_unlogged_row(log, merged);
            }
            if has_room && row.version > confirmed {
                pending.push((row.version, merged));
            } else if merged.has_raised_count {
                self.add_unlogged_row(log, merged);
            }
        }
        if has_room {
            self.logs
                .get_mut(log)
                .record_delta(delta, pending, &mut self.rows);
            self.logs.maintain(log, &self.rows);
        }
        let is_owner_live = self.origins.get(log).is_some_and(Origin::is_live);
        let can_request = self.origins.fanout_covers_all_peers() && is_owner_live && sender == Some(log);
        self.logs.schedule_gap_request(log, can_request, now.monotonic);
        is_new && has_room
    }

    /// Returns whether this node has a higher count for a dead replica than the relayed `row`, although `row` is at the newest
    /// known log version.
    ///
    /// Relaying peers send their current count at old versions, so the higher count may come from a version that no node has
    /// confirmed. If the peer that relayed the higher count has died too, only this node can pass that count on.
    fn exceeds_relayed_count(&self, log: OriginIndex, row: &DeltaRow, merged: PendingRow) -> bool {
        if merged.count_owner != log || self.origins.get(log).is_some_and(Origin::is_live) {
            return false;
        }
        let held = self.rows.get(merged.row).and_then(|state| state.counts.peer(log));
        held.is_some_and(|held| held.count() > row.count && held.version() <= row.version)
    }

    /// Merges one row into the table. Returns `None` if the row is not stored because it was rejected or has expired.
    fn merge_row(
        &mut self,
        sender: Option<OriginIndex>,
        log: OriginIndex,
        row: &DeltaRow,
        now: Now,
    ) -> Option<PendingRow> {
        let window = row.key.window;
        let ended_by = now.wall.minus(self.config.grace);
        if window.end <= ended_by {
            let until = self.counters.window_expires_at(row.key.rule, window);
            if until <= ended_by && !self.counters.is_window_retained(until) {
                return None;
            }
        }
        if window.start > now.wall.plus(self.config.max_clock_skew) {
            self.reject_row(sender, log, row, RowRejection::FutureWindow, now);
            return None;
        }
        let subject = match &row.subject {
            Some(id) => self.origins.register(id)?,
            None => log,
        };
        if subject == LOCAL {
            return None;
        }
        let Some(found) = self.find_or_insert_row(&row.key, now) else {
            self.reject_row(sender, log, row, RowRejection::TableFull, now);
            return None;
        };
        let merge = self.merge_count(found, subject, row.count, &row.grants, now);
        let was_unlogged = self.unlogged_peer_counts.record_logged_count(subject, found);
        let (transfers, known) = self.borrow_transfers();
        if merge != MergeResult::Unchanged
            && known.origins.get(subject).is_some_and(|origin| !origin.is_live())
            && let Some(view) = known.counters.view(found)
        {
            transfers.deduct_departed_hits(known, found, &view);
        }
        Some(PendingRow {
            row: found,
            count_owner: subject,
            has_raised_count: merge != MergeResult::Unchanged || was_unlogged,
        })
    }

    /// Merges the `count` and the `grants` of `subject` into `row`, and makes the increase visible to rate limit decisions.
    pub(super) fn merge_count(
        &mut self,
        row: RowRef,
        subject: OriginIndex,
        count: u64,
        grants: &[Grant],
        now: Now,
    ) -> MergeResult {
        let Some(state) = self.rows.get_mut(row) else {
            return MergeResult::Unchanged;
        };
        let merge = state.counts.merge(subject, count);
        self.origins.record_row_merge(subject, merge);
        self.restored_rows.record_peer_count(row, subject, count);
        let (transfers, known) = self.borrow_transfers();
        // The count includes the grants. If it became visible first, a concurrent decision would take them for spent.
        transfers.merge_grants(known, row, subject, grants, merge.increase());
        if merge != MergeResult::Unchanged {
            transfers.add_peer_hits(known, row, merge.increase());
            self.stats.rows_merged += 1;
            if let Some(view) = self.counters.view(row) {
                // Frames carry no times. The time of arrival is close enough, unless this node is catching up.
                if (view.slides() || self.counters.is_refundable(view.key.rule)) && self.is_caught_up() {
                    self.counters
                        .record_last_hit_time(row.slot, view.key.window, now.wall);
                }
                self.check_for_abandoned_holds(&view.key, subject, now);
                self.queue_unsent_hits(row, &view, now);
                self.queue_previous_window_row(&view, now);
                if !view.bounded {
                    self.leases
                        .handle_new_hits(&self.counters, row, &view, false, now);
                }
            }
        }
        merge
    }

    /// Returns the row of `key`, creating it if necessary. `None` if the table has no row to evict.
    pub(super) fn find_or_insert_row(&mut self, key: &RowKey, now: Now) -> Option<RowRef> {
        let row = self.counters.find_or_insert(key, now.wall).ok()?;
        if self.rows.get(row).is_none() {
            self.track_row(row, self.counters.window_expires_at(key.rule, key.window));
        }
        Some(row)
    }

    /// Counts a rejected row against its sender, and records a hole in its log.
    fn reject_row(
        &mut self,
        sender: Option<OriginIndex>,
        log: OriginIndex,
        row: &DeltaRow,
        reason: RowRejection,
        now: Now,
    ) {
        self.stats.rows_refused += 1;
        if let Some(origin) = self.origins.get_mut(sender.unwrap_or(log)) {
            origin.record_rejected_row();
        }
        let until = self.counters.window_expires_at(row.key.rule, row.key.window);
        if until > now.wall {
            self.logs
                .get_mut(log)
                .reject_row(row.version, until, reason, now.wall);
        }
    }

    /// Records a count that increased without a new entry in `log`. This node adds the count to its own log when the owner of
    /// `log` dies, or when there are too many such counts.
    pub(super) fn add_unlogged_row(&mut self, log: OriginIndex, pending: PendingRow) {
        if !self.logs.get_mut(log).add_unlogged_row(pending) {
            self.inherit_unconfirmed_rows(log);
        }
    }

    /// Takes over the rows that the confirmed part of `log` does not cover, so that they are relayed in the local log.
    pub(super) fn inherit_unconfirmed_rows(&mut self, log: OriginIndex) {
        let orphans = self.logs.get_mut(log).take_unconfirmed_rows(&self.rows);
        self.push_queue.enqueue_inherited_rows(orphans);
    }

    /// Adopts the count of the dead replica `subject` in `row`, if the row still exists.
    pub(super) fn inherit_dead_replica_row(&mut self, row: RowRef, subject: OriginIndex) {
        let adopted = self.rows.get(row).map(|_| PendingRow {
            row,
            count_owner: subject,
            has_raised_count: true,
        });
        self.push_queue.enqueue_inherited_rows(adopted);
    }

    /// Handles the death of a replica. Its rows are kept. Rows outside the confirmed part of its log are added to the local
    /// log, because the dead replica can no longer resend them.
    pub(super) fn handle_replica_death(&mut self, index: OriginIndex) {
        self.logs.handle_replica_death(index);
        self.inherit_unconfirmed_rows(index);
        for row in self.unlogged_peer_counts.take_unlogged_rows(index) {
            self.inherit_dead_replica_row(row, index);
        }
        if let Some(origin) = self.origins.get(index) {
            self.catch_up.handle_replica_death(origin.id());
        }
    }
}
