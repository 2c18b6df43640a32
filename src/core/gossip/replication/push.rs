//! Appends changed rows to the log of this replica and pushes them to peers.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::sync::Arc;

use weir_rules::{Now, RowKey};

use super::Replication;
use crate::gossip::codec::{Digest, DigestEntry, Interval};
use crate::gossip::log::replica_logs::Waiting;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::repair::digest::list_page;
use crate::gossip::rows::context::Known;
use crate::gossip::rows::origin::{OWN, Origin};
use crate::gossip::send::compose::{Composed, Composer};
use crate::table::{RowRef, RowView};

/// The most logs that [`Replication::push_all`] lists: 36 kB with the longest node IDs.
const LISTED_MAX: usize = 400;

impl Replication {
    /// Pushes all counts that are not held back, and lists the newest logs that have rows. A peer that holds these versions has
    /// the reported counts that this node has now. Returns `None` while some counts are in no log yet.
    #[doc(hidden)]
    pub fn push_all(&mut self, now: Now) -> Option<Digest> {
        self.take_changes(now);
        self.flush_dirty(now);
        let logs = self.origins.sorted();
        let logs = logs.filter(|(index, origin)| {
            *index == OWN || origin.is_live() || self.logs.of(*index).carries_rows()
        });
        let entries = logs.map(|(index, origin)| DigestEntry {
            log: origin.id().clone(),
            confirmed: self.logs.of(index).held_whole(),
            received: Vec::new(),
        });
        let mut entries: Vec<_> = entries.collect();
        entries.sort_by_key(|entry| (entry.log != *self.me(), Reverse(entry.log.generation)));
        entries.truncate(LISTED_MAX);
        entries.sort_by(|a, b| a.log.cmp(&b.log));
        (!self.changes_left && !self.has_untold()).then(|| list_page(entries))
    }

    /// Pushes what is due, as soon as the pacer lets it.
    pub(super) fn flush_due(&mut self, now: Now) {
        if let Some(due) = self.unsent.take_due(now.monotonic) {
            self.stats.pushes_due += 1;
            let everybody = Arc::clone(self.origins.everybody());
            self.release(due, &everybody, now);
        }
    }

    /// Pushes everything that is unsent and not held back: what is due to every peer, the rest to so many
    /// of them that bulk stays cheap.
    pub(super) fn flush_dirty(&mut self, now: Now) {
        let (due, dirty) = self.unsent.take_all();
        self.stats.pushes_tick += u64::from(!due.is_empty() || !dirty.is_empty());
        let everybody = Arc::clone(self.origins.everybody());
        self.release(due, &everybody, now);
        let nearest = Arc::clone(self.origins.nearest());
        self.release(dirty, &nearest, now);
    }

    /// Gives `rows` the next versions of our log and pushes them, together with what was adopted.
    pub(super) fn release(&mut self, rows: Vec<RowRef>, to: &Arc<[SocketAddr]>, now: Now) {
        let after = self.logs.of(OWN).held();
        for row in rows {
            self.release_row(row);
        }
        for waiting in self.unsent.take_adopted() {
            self.release_adopted(waiting);
        }
        let top = self.logs.of(OWN).held();
        if top > after {
            let interval = Interval { after, to: top };
            // The outbox drops and counts the one frame too many. Peers get the rest by repair.
            let most = self.outbox.vacancies() + 1;
            for Composed { delta, .. } in self.compose(OWN, interval, most) {
                self.outbox.push_delta(delta, to, now);
            }
            self.logs.of_mut(OWN).compact(&self.rows);
        }
    }

    fn release_row(&mut self, row: RowRef) {
        let view = self.counters.view(row);
        let Some(state) = self.rows.get_mut(row) else {
            return;
        };
        state.note_unlisted();
        let Some(view) = view else {
            return self.drop_row(row);
        };
        if view.replicated && view.own > view.published {
            match self.counters.settlement_rows(&view.key).filter(|_| !view.bounded) {
                Some(keys) => self.release_settlements(keys),
                None => self.append(row, &view),
            }
        }
    }

    /// Releases the holds, the costs and the refunds of a client together, in that order. A peer that had only the refund of a
    /// response would grant its hits again, and one that had only the cost would count it twice. Rows without new hits are
    /// included, because their last frame may be lost or late.
    fn release_settlements(&mut self, [holds, costs, refunds]: [RowKey; 3]) {
        // Requests write the rows in the opposite order, so no refund is read without its cost.
        let rows = [refunds, costs, holds].map(|key| {
            let row = self.counters.find(&key)?;
            Some((
                row,
                self.counters
                    .view(row)
                    .filter(|view| view.replicated && view.own > 0)?,
            ))
        });
        for (row, view) in rows.into_iter().rev().flatten() {
            self.settle_row(row, view.until);
            self.append(row, &view);
        }
    }

    fn append(&mut self, row: RowRef, view: &RowView) {
        if let Some(state) = self.rows.get_mut(row) {
            self.counters.store_published(row, view.own);
            state.set_own_version(self.logs.of_mut(OWN).append(row, OWN));
            self.stats.rows_released += 1;
        }
    }

    fn release_adopted(&mut self, waiting: Waiting) {
        let state = self.rows.get_mut(waiting.row);
        let peer = state.and_then(|state| state.peer_mut(waiting.subject));
        // Adopted before, with this count: whoever is told of our log is told of it.
        if let Some(peer) = peer.filter(|peer| !peer.is_adopted()) {
            peer.set_adopted();
            self.logs.of_mut(OWN).append(waiting.row, waiting.subject);
            self.stats.rows_adopted += 1;
        }
    }

    /// Returns a range of a log as at most `most` deltas that fit a frame each.
    pub(super) fn compose(&self, log: OriginIndex, interval: Interval, most: usize) -> Vec<Composed> {
        let composer = Composer::new(self.parts(), log, self.outbox.room());
        composer.map_or_else(Vec::new, |composer| composer.compose(interval, most))
    }

    /// Sends all that was asked and answered since the last call.
    pub(super) fn flush_transfers(&mut self, now: Now) {
        for (peer, transfers) in self.transfers.take_outgoing() {
            if let Some(address) = self.origins.get(peer).and_then(Origin::address) {
                self.outbox.send_transfers(transfers, address, now);
            }
        }
        let known = Known {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
        };
        self.leases.flush(known, &mut self.outbox, now);
        if self.leases.take_counts_due() {
            self.next_tick = now.monotonic;
        }
        if self.leases.take_urgent_levels() {
            self.take_changes_with(true, now);
            self.flush_due(now);
        }
    }
}
