//! Merges the counts that peers send, and adopts those of replicas that are gone.

use weir_rules::{Now, RowKey};

use super::Replication;
use crate::gossip::codec::{Delta, DeltaRow};
use crate::gossip::log::replica_logs::{Refusal, Waiting};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{OWN, Origin};
use crate::gossip::rows::row::Merge;
use crate::table::RowRef;

impl Replication {
    /// Merges the deltas of one frame, and asks for more if they end a truncated reply.
    pub(super) fn handle_deltas(&mut self, sender: Option<OriginIndex>, deltas: &[Delta], now: Now) {
        let mut is_useful = false;
        for delta in deltas {
            is_useful |= self.handle_delta(sender, delta, now);
        }
        if is_useful {
            self.continuations.note_useful_frame();
            if let Some((peer, last)) = sender.zip(deltas.iter().rfind(|delta| delta.paused)) {
                self.continuations
                    .note_truncation(peer, last.log.clone(), now.monotonic);
            }
            self.continue_repair(now);
        }
        self.catch_up.review(&self.origins, &self.logs, now.monotonic);
    }

    /// Merges the rows of a delta, and claims its interval once all in front of it is held. Returns whether the delta
    /// was new and could be recorded.
    fn handle_delta(&mut self, sender: Option<OriginIndex>, delta: &Delta, now: Now) -> bool {
        if delta.rows.is_empty() && self.origins.index_of(&delta.log).is_none() {
            // Nothing to hold, and no claim worth remembering about a replica that nothing is left of.
            return false;
        }
        let Some(log) = self.origins.hear_of(&delta.log).filter(|log| *log != OWN) else {
            return false;
        };
        let confirmed = self.logs.of(log).held();
        let is_new = self.logs.of(log).lacks_end_of(delta.interval);
        let (has_room, given_up) = self.logs.of_mut(log).make_room(delta, self.counters.capacity());
        for waiting in given_up {
            self.hold_loose(log, waiting);
        }
        self.counters.prefetch_rows(delta.rows.iter().map(|row| &row.key));
        let mut waiting = Vec::with_capacity(delta.rows.len());
        for row in &delta.rows {
            let Some(merged) = self.merge_row(sender, log, row, now) else {
                continue;
            };
            if !merged.raised && self.is_ahead_of_relay(log, row, merged) {
                self.hold_loose(log, merged);
            }
            if has_room && row.version > confirmed {
                waiting.push((row.version, merged));
            } else if merged.raised {
                self.hold_loose(log, merged);
            }
        }
        if has_room {
            let held = self.logs.of_mut(log);
            held.claim(delta, waiting, &mut self.rows);
            held.compact(&self.rows);
        }
        let owner_lives = self.origins.get(log).is_some_and(Origin::is_live);
        let can_ask = self.origins.are_few() && owner_lives && sender == Some(log);
        self.logs.watch_gap(log, can_ask, now.monotonic);
        is_new && has_room
    }

    /// Returns whether a relay has a lower count than this node at the newest position of a dead owner's row.
    ///
    /// Relays send their current count at old positions, so the higher count may stem from a version that no claim covers. If
    /// the relay that sent it has died too, only this node can pass it on.
    fn is_ahead_of_relay(&self, log: OriginIndex, row: &DeltaRow, merged: Waiting) -> bool {
        if merged.subject != log || self.origins.get(log).is_some_and(Origin::is_live) {
            return false;
        }
        let held = self.rows.get(merged.row).and_then(|state| state.peer(log));
        held.is_some_and(|held| held.count() > row.count && held.version() <= row.version)
    }

    /// Merges one row into the table. `None` when nothing is held of it: refused, or its window is over.
    fn merge_row(
        &mut self,
        sender: Option<OriginIndex>,
        log: OriginIndex,
        row: &DeltaRow,
        now: Now,
    ) -> Option<Waiting> {
        let window = row.key.window;
        let ended_by = now.wall.minus(self.config.grace);
        if window.end <= ended_by {
            let until = self.counters.until(row.key.rule, window);
            if until <= ended_by && !self.counters.keeps_ended(until) {
                return None;
            }
        }
        if window.start > now.wall.plus(self.config.max_clock_skew) {
            self.refuse_row(sender, log, row, Refusal::Early, now);
            return None;
        }
        let subject = match &row.subject {
            Some(id) => self.origins.hear_of(id)?,
            None => log,
        };
        if subject == OWN {
            return None;
        }
        let Some(found) = self.find_or_make(&row.key, now) else {
            self.refuse_row(sender, log, row, Refusal::Full, now);
            return None;
        };
        let merge = self.merge_count(found, subject, row.count, now);
        let was_told = self.confirmations.note_logged(subject, found);
        let (transfers, known) = self.transfers_and_known();
        transfers.note_grants(known, found, subject, &row.grants);
        if merge != Merge::Known
            && known.origins.get(subject).is_some_and(|origin| !origin.is_live())
            && let Some(view) = known.counters.view(found)
        {
            transfers.charge_former(known, found, &view);
        }
        Some(Waiting {
            row: found,
            subject,
            raised: merge != Merge::Known || was_told,
        })
    }

    /// Takes in what `subject` counted of a row, and lets decisions see it.
    pub(super) fn merge_count(&mut self, row: RowRef, subject: OriginIndex, count: u64, now: Now) -> Merge {
        let Some(state) = self.rows.get_mut(row) else {
            return Merge::Known;
        };
        let merge = state.merge(subject, count);
        self.origins.note_merge(subject, merge);
        self.restored.note_told(row, subject, count);
        if merge != Merge::Known {
            self.stats.rows_merged += 1;
            let (transfers, known) = self.transfers_and_known();
            transfers.show_increase(known, row, merge.increase());
            if let Some(view) = self.counters.view(row) {
                // Frames carry no times. The time of arrival is close enough, unless this node is catching up.
                if (view.slides() || self.counters.is_refundable(view.key.rule)) && self.is_caught_up() {
                    self.counters.note_hit(row.slot, view.key.window, now.wall);
                }
                self.note_holds(&view.key, subject, now);
                self.note_unsent(row, &view, now);
                self.release_previous(&view, now);
                if !view.bounded {
                    self.leases.handle_count(&self.counters, row, &view, false, now);
                }
            }
        }
        merge
    }

    /// Returns the row of `key`, creating it if necessary. `None` if the table has no row to evict.
    pub(super) fn find_or_make(&mut self, key: &RowKey, now: Now) -> Option<RowRef> {
        let row = self.counters.find_or_insert(key, now.wall).ok()?;
        if self.rows.get(row).is_none() {
            self.settle_row(row, self.counters.until(key.rule, key.window));
        }
        Some(row)
    }

    /// A row that found no place is counted against whoever sent it, and is a hole in the log it stands in.
    fn refuse_row(
        &mut self,
        sender: Option<OriginIndex>,
        log: OriginIndex,
        row: &DeltaRow,
        why: Refusal,
        now: Now,
    ) {
        self.stats.rows_refused += 1;
        if let Some(origin) = self.origins.get_mut(sender.unwrap_or(log)) {
            origin.note_refusal();
        }
        let until = self.counters.until(row.key.rule, row.key.window);
        if until > now.wall {
            self.logs.of_mut(log).refuse(row.version, until, why, now.wall);
        }
    }

    /// A count rose without a place in `log` to show for it: it is adopted when the log's owner dies, or when there
    /// are too many.
    pub(super) fn hold_loose(&mut self, log: OriginIndex, waiting: Waiting) {
        if !self.logs.of_mut(log).hold_loose(waiting) {
            self.adopt(log);
        }
    }

    /// Takes over what nobody is told of under the name of a dead replica.
    pub(super) fn adopt(&mut self, log: OriginIndex) {
        let untold = self.logs.of_mut(log).take_untold(&self.rows);
        self.unsent.adopt(untold);
    }

    /// Takes over the count that `subject`, which is dead, has in `row`, if that is still here.
    pub(super) fn adopt_row(&mut self, row: RowRef, subject: OriginIndex) {
        let adopted = self.rows.get(row).map(|_| Waiting {
            row,
            subject,
            raised: true,
        });
        self.unsent.adopt(adopted);
    }

    /// Membership says that a replica is gone. Its rows stay; those that no claim covers are put into our
    /// own log, since their owner will not repair them any more.
    pub(super) fn handle_death(&mut self, index: OriginIndex) {
        self.logs.handle_death(index);
        self.adopt(index);
        for row in self.confirmations.take_told(index) {
            self.adopt_row(row, index);
        }
        if let Some(origin) = self.origins.get(index) {
            self.catch_up.handle_death(origin.id());
        }
    }
}
