//! Answers to the confirmation requests of version 0.2, whose burst protection waits for every peer.
//!
//! This node sends no such requests. It answers them so that a rolling upgrade does not delay the requests of old nodes.

use std::collections::BTreeSet;

use super::log::version_log::OriginIndex;
use crate::table::RowRef;

/// The counts of peers that arrived in a confirmation request and have not yet appeared in their logs.
#[derive(Debug, Default)]
pub(crate) struct UnloggedPeerCounts {
    row_peer_pairs: BTreeSet<(RowRef, OriginIndex)>,
}

impl UnloggedPeerCounts {
    /// Forgets the counts of a removed `row`.
    pub(crate) fn drop_row(&mut self, row: RowRef) {
        if !self.row_peer_pairs.is_empty() {
            let of_row = (row, OriginIndex(0))..=(row, OriginIndex(u16::MAX));
            self.row_peer_pairs.extract_if(of_row, |_| true).for_each(drop);
        }
    }

    /// Records that a confirmation request raised the count of `peer` in `row`.
    pub(crate) fn record_unlogged_count(&mut self, peer: OriginIndex, row: RowRef) {
        self.row_peer_pairs.insert((row, peer));
    }

    /// Records that a log contains the count of `subject` in `row`. Returns whether that count was previously known only from a
    /// confirmation request.
    pub(crate) fn record_logged_count(&mut self, subject: OriginIndex, row: RowRef) -> bool {
        !self.row_peer_pairs.is_empty() && self.row_peer_pairs.remove(&(row, subject))
    }

    /// Removes and returns the rows for which the dead `peer` reported its count only in a confirmation request. No log
    /// contains these counts.
    pub(crate) fn take_unlogged_rows(&mut self, peer: OriginIndex) -> Vec<RowRef> {
        let gone = |(_, of): &(RowRef, OriginIndex)| *of == peer;
        self.row_peer_pairs
            .extract_if(.., gone)
            .map(|(row, _)| row)
            .collect()
    }
}
