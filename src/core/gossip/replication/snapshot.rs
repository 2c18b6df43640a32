//! Exports rows for a snapshot, and restores them.

use std::time::Duration;

use weir_rules::{CompanionKind, Now, UnixMillis};

use super::Replication;
use crate::gossip::codec::DeltaRow;
use crate::gossip::g_counter::MergeResult;
use crate::gossip::rows::origin::LOCAL;
use crate::gossip::snapshot;

impl Replication {
    /// Exports the unexpired rows in `slots` table slots, starting at slot `from`. Also returns the next slot, or `None` at the
    /// end of the table.
    ///
    /// The result has one element for each replica with a count in a row. An element without a `subject` was counted locally
    /// and never sent. A window is included only if its usage is reported or it is at least `min_length` long. A sliding window
    /// expires when the next window ends.
    #[must_use]
    pub fn kept_rows(
        &self,
        from: u32,
        slots: u32,
        min_length: Duration,
        now: UnixMillis,
    ) -> (Vec<DeltaRow>, Option<u32>) {
        snapshot::export_rows(self.view(), from, slots, min_length, now)
    }

    /// Imports rows from [`Replication::kept_rows`] of any incarnation, and returns how many were stored. Call it before the
    /// first frame arrives. Counts that no peer reports are sent to the peers later.
    pub fn restore(&mut self, rows: &[DeltaRow], now: Now) -> usize {
        rows.iter().filter(|row| self.restore_row(row, now)).count()
    }

    fn restore_row(&mut self, row: &DeltaRow, now: Now) -> bool {
        let window = row.key.window;
        let until = self.counters.window_expires_at(row.key.rule, window);
        let is_over = until <= now.wall && !self.counters.is_window_retained(until);
        if is_over || window.start > now.wall.plus(self.config.max_clock_skew) {
            return false;
        }
        let Some(found) = self.find_or_insert_row(&row.key, now) else {
            return false;
        };
        let Some(subject) = &row.subject else {
            self.counters.restore_local_count(found, row.count);
            // The requests of the previous process have ended, so their holds are refunded.
            if row.key.rule.companion_row_kind() == Some(CompanionKind::HeldHits)
                && let Some(refunds) =
                    self.find_or_insert_row(&row.key.companion(CompanionKind::Refunds), now)
            {
                self.counters.restore_local_count(refunds, row.count);
            }
            return true;
        };
        let subject = self.origins.register(subject).filter(|subject| *subject != LOCAL);
        let (Some(subject), Some(state)) = (subject, self.rows.get_mut(found)) else {
            return false;
        };
        let merge = state.counts.merge(subject, row.count);
        if merge == MergeResult::Unchanged {
            return true;
        }
        self.origins.record_row_merge(subject, merge);
        let (transfers, known) = self.borrow_transfers();
        transfers.merge_grants(known, found, subject, &row.grants, merge.increase());
        transfers.add_peer_hits(known, found, merge.increase());
        self.check_for_abandoned_holds(&row.key, subject, now);
        self.restored_rows.insert(found, subject, row.count);
        true
    }
}
