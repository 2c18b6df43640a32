//! Appends changed rows to the log of this replica and pushes them to peers.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::sync::Arc;

use weir_rules::{Now, RowKey};

use super::Replication;
use crate::bounded::transfer::recipient::recipient_header;
use crate::gossip::codec::{Digest, DigestEntry, Interval};
use crate::gossip::log::replica_logs::PendingRow;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::repair::digest::build_list_page;
use crate::gossip::rows::context::KnownState;
use crate::gossip::rows::origin::LOCAL;
use crate::gossip::send::compose::{DeltaBuilder, SizedDelta};
use crate::table::{RowRef, RowView};

/// The maximum number of logs that [`Replication::push_all_counts`] lists: 36 kB with the longest node IDs.
const LOGS_PER_DIGEST_MAX: usize = 400;
/// The most slices that [`Replication::push_all_counts`] pushes: the changes of one tick on a very busy node.
const BARRIER_SLICES_MAX: usize = 8;

impl Replication {
    /// Pushes all counts that are not held back, and returns a digest of the newest logs that have rows. A peer that holds the
    /// versions in the digest has the same reported counts as this node has now. Returns `None` while some counts have not been
    /// appended to a log.
    #[doc(hidden)]
    pub fn push_all_counts(&mut self, now: Now) -> Option<Digest> {
        for _ in 0..BARRIER_SLICES_MAX {
            self.process_changed_rows(now);
            self.flush_dirty_rows(now);
        }
        let logs = self.origins.sorted();
        let logs = logs.filter(|(index, origin)| {
            *index == LOCAL || origin.is_live() || self.logs.get(*index).has_live_rows()
        });
        let entries = logs.map(|(index, origin)| DigestEntry {
            log: origin.id().clone(),
            confirmed: self.logs.get(index).complete_up_to_version(),
            received: Vec::new(),
        });
        let mut entries: Vec<_> = entries.collect();
        entries.sort_by_key(|entry| (entry.log != *self.me(), Reverse(entry.log.generation)));
        entries.truncate(LOGS_PER_DIGEST_MAX);
        entries.sort_by(|a, b| a.log.cmp(&b.log));
        (!self.has_unfinished_push && self.push_queue.is_empty() && !self.has_untold())
            .then(|| build_list_page(entries))
    }

    /// Pushes the urgent rows if the pacer allows it.
    pub(super) fn flush_urgent_rows(&mut self, now: Now) {
        if let Some(urgent) = self.push_queue.take_urgent_rows(now.monotonic) {
            self.stats.pushes_due += 1;
            let peers = Arc::clone(self.origins.peer_addrs());
            self.push_rows(urgent, &peers, now);
        }
    }

    /// Pushes a slice of the unsent rows that are not held back: urgent rows to every peer, and the others to at most
    /// `push_fanout` peers, which keeps bulk traffic cheap.
    pub(super) fn flush_dirty_rows(&mut self, now: Now) {
        let (urgent, dirty) = self.push_queue.take_urgent_and_dirty();
        self.stats.pushes_tick += u64::from(!urgent.is_empty() || !dirty.is_empty());
        let peers = Arc::clone(self.origins.peer_addrs());
        self.push_rows(urgent, &peers, now);
        let targets = Arc::clone(self.origins.push_addrs());
        self.push_rows(dirty, &targets, now);
        self.has_unfinished_push = self.has_more_changed_rows || self.push_queue.has_dirty_rows();
    }

    /// Appends `rows` and the adopted rows to the local log, and pushes them to the addresses in `to`.
    pub(super) fn push_rows(&mut self, rows: Vec<RowRef>, to: &Arc<[SocketAddr]>, now: Now) {
        let after = self.logs.get(LOCAL).confirmed_version();
        for row in rows {
            self.publish_row(row);
        }
        for pending in self.push_queue.take_inherited_rows() {
            self.publish_inherited_row(pending);
        }
        let newest = self.logs.get(LOCAL).confirmed_version();
        if newest > after {
            let interval = Interval { after, to: newest };
            // Build one frame more than fits, so that the outbox counts the overflow. Peers get the dropped rows by repair.
            let max = self.outbox.free_capacity() + 1;
            for SizedDelta { delta, .. } in self.build_deltas(LOCAL, interval, max) {
                self.outbox.push_delta(delta, to, now);
            }
            self.logs.maintain(LOCAL, &self.rows);
        }
    }

    fn publish_row(&mut self, row: RowRef) {
        let view = self.counters.view(row);
        let Some(state) = self.rows.get_mut(row) else {
            return;
        };
        state.clear_push_flags();
        let Some(view) = view else {
            return self.drop_row(row);
        };
        if view.own > view.published {
            let settlement_rows = self.counters.hold_cost_refund_rows(&view.key);
            match settlement_rows.filter(|_| !view.bounded) {
                // After a switch to local mode, peers still have the earlier holds, and would count them after a switch back.
                Some(keys) if view.replicated || self.is_published(&keys[0]) => {
                    self.publish_settlements(keys);
                }
                None if view.replicated => self.append_to_log(row, &view),
                _ => {}
            }
        }
    }

    fn is_published(&self, key: &RowKey) -> bool {
        let view = self.counters.find(key).and_then(|row| self.counters.view(row));
        view.is_some_and(|view| view.published > 0)
    }

    /// Appends a client's rows of holds, costs and refunds to the local log together, in that order. A peer that received a
    /// refund without the final cost would grant those hits again. A peer that received the cost without the refund would count
    /// the request twice. Rows without new hits are included, because their last frame may be lost or late.
    fn publish_settlements(&mut self, [holds, costs, refunds]: [RowKey; 3]) {
        // Requests write the rows in the opposite order, so no refund is read without its cost.
        let rows = [refunds, costs, holds].map(|key| {
            let row = self.counters.find(&key)?;
            let view = self.counters.view(row)?;
            (view.own > 0).then_some((row, view))
        });
        for (row, view) in rows.into_iter().rev().flatten() {
            self.track_row(row, view.until);
            self.append_to_log(row, &view);
        }
    }

    fn append_to_log(&mut self, row: RowRef, view: &RowView) {
        if let Some(state) = self.rows.get_mut(row) {
            self.counters.store_published_hits(row, view.own);
            state.set_local_version(self.logs.get_mut(LOCAL).append(row, LOCAL));
            self.stats.rows_released += 1;
        }
    }

    fn publish_inherited_row(&mut self, pending: PendingRow) {
        let state = self.rows.get_mut(pending.row);
        let peer = state.and_then(|state| state.counts.peer_mut(pending.count_owner));
        // If this count was adopted before, the local log already carries it.
        if let Some(peer) = peer.filter(|peer| !peer.is_in_local_log()) {
            peer.mark_in_local_log();
            self.logs.get_mut(LOCAL).append(pending.row, pending.count_owner);
            self.stats.rows_adopted += 1;
        }
    }

    /// Returns a range of a log as at most `max` deltas, each of which fits in a frame.
    pub(super) fn build_deltas(&self, log: OriginIndex, interval: Interval, max: usize) -> Vec<SizedDelta> {
        let composer = DeltaBuilder::new(self.view(), log, self.outbox.body_bytes_max());
        composer.map_or_else(Vec::new, |composer| composer.build(interval, max))
    }

    /// Sends the queued token transfers of bounded mode.
    pub(super) fn send_token_transfers(&mut self, now: Now) {
        for (peer, transfers) in self.transfers.take_outgoing() {
            if let Some(peer) = self.origins.get(peer)
                && let Some(address) = peer.address()
            {
                let header = recipient_header(&transfers, peer.id_hash());
                self.outbox.send_transfers(header, transfers, address, now);
            }
        }
    }

    /// Sends the token transfers and lease messages that were queued since the last call.
    pub(super) fn flush_token_transfers(&mut self, now: Now) {
        self.send_token_transfers(now);
        let known = KnownState {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
        };
        self.leases.flush(known, &mut self.outbox, now);
        if self.leases.take_must_push_counts() {
            self.next_tick_at = now.monotonic;
        }
        if self.leases.take_must_push_levels() {
            self.process_changed_rows_with(true, now);
            self.flush_urgent_rows(now);
        }
    }
}
