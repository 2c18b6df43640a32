//! The token balance of one row in the counter table.

use crate::bounded::tokens::TokenAccount;
use crate::counters::Counters;
use crate::table::RowRef;

/// The token balance of one row in the counter table.
pub(crate) struct RowAccount<'a> {
    pub(super) counters: &'a Counters,
    pub(super) row: RowRef,
}

impl TokenAccount for RowAccount<'_> {
    fn left(&self) -> u64 {
        let view = self.counters.view(self.row);
        view.map_or(0, |view| view.rights())
    }

    fn deduct(&mut self, hits: u64) -> u64 {
        // A concurrent decision must not count the granted tokens as admitted hits. The caller then recomputes the peers' hits.
        if let Some(view) = self.counters.view(self.row) {
            self.counters
                .set_net_peer_hits(self.row, view.peers, view.outstanding + hits);
        }
        self.counters.take_tokens_for_grant(self.row, hits).unwrap_or(0)
    }
}
