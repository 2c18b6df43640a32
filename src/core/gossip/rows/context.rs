//! A shared view of the counters, rows and replicas, for leases and token transfers.

use weir_rules::RowKey;

use crate::counters::Counters;
use crate::gossip::rows::origin::Origins;
use crate::gossip::rows::store::RowStore;
use crate::table::RowRef;

/// A shared view of the counter table, the replicated rows and the known replicas.
#[derive(Clone, Copy)]
pub(crate) struct KnownState<'a> {
    pub(crate) counters: &'a Counters,
    pub(crate) rows: &'a RowStore,
    pub(crate) origins: &'a Origins,
}

impl KnownState<'_> {
    /// Returns the hits that the row of `key` carries over from an evicted row. They belong to no replica's count.
    pub(crate) fn hits_from_evicted_row(self, key: &RowKey) -> u64 {
        let row = self.counters.find(key);
        let preserved = row.map_or(0, |row| self.counters.granted_tokens().evicted_hits(row));
        self.unreported_peer_hits(key, 0).max(preserved)
    }

    /// Records the hits that `row` carries over from an evicted row, before its first grant makes its peers' hits be recomputed.
    /// The counter table does not include the `new_hits` that a peer has just reported.
    pub(crate) fn preserve_hits_from_evicted_row(self, row: RowRef, new_hits: u64) {
        if let Some(view) = self.counters.view(row) {
            let hits = self.unreported_peer_hits(&view.key, new_hits);
            self.counters.granted_tokens().set_evicted_hits(row, hits);
        }
    }

    fn unreported_peer_hits(self, key: &RowKey, new_hits: u64) -> u64 {
        let state = self.counters.find(key).and_then(|row| self.rows.get(row));
        let replicated = state.map_or(0, |state| state.counts.sum());
        let stored = self.counters.peer_hits(key).saturating_add(new_hits);
        stored.saturating_sub(replicated)
    }
}
