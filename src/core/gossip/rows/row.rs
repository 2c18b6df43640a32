//! The replication state of one row: the count of each replica, and its position in their logs.

use smallvec::SmallVec;
use weir_rules::UnixMillis;

use super::origin::ORIGINS_MAX;
use crate::gossip::codec::Version;
use crate::gossip::log::version_log::OriginIndex;
use crate::table::RowRef;

/// One peer's count in a row, and the confirmed position of that count in the peer's log.
///
/// The count and the peer index are packed into one word to save memory. With a million keys and three nodes, each additional
/// word would cost 16 MB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerRow {
    packed_count_and_origin: u64,
    version: Version,
}

/// The flag in [`PeerRow::packed_count_and_origin`] that marks an adopted count. It is cleared when the count rises.
const INHERITED_COUNT_FLAG: u64 = 1 << 15;
const ORIGIN_MASK: u64 = INHERITED_COUNT_FLAG - 1;
const _: () = assert!(ORIGINS_MAX <= 1 << 15, "an origin fits beside the mark");

impl PeerRow {
    fn new(origin: OriginIndex, count: u64) -> Self {
        Self {
            packed_count_and_origin: count << 16 | u64::from(origin.0),
            version: 0,
        }
    }

    pub(crate) fn origin(self) -> OriginIndex {
        OriginIndex((self.packed_count_and_origin & ORIGIN_MASK) as u16)
    }

    /// Returns whether this count of a dead replica was adopted into the local log.
    pub(crate) fn is_in_local_log(self) -> bool {
        self.packed_count_and_origin & INHERITED_COUNT_FLAG != 0
    }

    /// Marks this count as adopted into the local log.
    pub(crate) fn mark_in_local_log(&mut self) {
        self.packed_count_and_origin |= INHERITED_COUNT_FLAG;
    }

    pub(crate) fn count(self) -> u64 {
        self.packed_count_and_origin >> 16
    }

    /// Returns the row's newest confirmed version in the peer's log, or 0 if it has none.
    pub(crate) fn version(self) -> Version {
        self.version
    }

    /// Records that the row is at the confirmed `version` of the peer's log.
    pub(crate) fn raise_version(&mut self, version: Version) {
        self.version = self.version.max(version);
    }
}

/// The replication state of one row.
#[derive(Clone, Debug, Default)]
pub(crate) struct RowReplicationState {
    slot_epoch: u32,
    /// Whether the row is queued for the next tick.
    is_dirty: bool,
    /// Whether the row is queued for an urgent push.
    needs_urgent_push: bool,
    /// Whether the row is queued as a small count that is sent after a delay.
    is_push_deferred: bool,
    /// The time until which the row counts: the end of its window, or of the next one for sliding windows.
    window_end: UnixMillis,
    /// The row's newest version in the local log; 0 if the row was never appended to the log.
    local_version: Version,
    /// The peers' counts, sorted by replica index. A row of a long window can have counts from thousands of former replicas.
    peers: SmallVec<[PeerRow; 2]>,
}

impl RowReplicationState {
    /// Creates the empty state of `row`.
    pub(crate) fn new(row: RowRef, window_end: UnixMillis) -> Self {
        Self {
            slot_epoch: row.epoch,
            window_end,
            ..Self::default()
        }
    }

    /// Returns whether this is the state of `row`, and not of another row that uses the same slot.
    pub(crate) fn belongs_to(&self, row: RowRef) -> bool {
        self.slot_epoch == row.epoch
    }

    /// Returns a reference to the row that this state belongs to, given its `slot`.
    pub(crate) fn row_ref(&self, slot: u32) -> RowRef {
        let epoch = self.slot_epoch;
        RowRef { slot, epoch }
    }

    /// Returns the end of the row's window, or of the next one for sliding windows.
    pub(crate) fn window_end(&self) -> UnixMillis {
        self.window_end
    }

    /// Returns the row's newest version in the local log, or 0 if the row was never appended to the log.
    pub(crate) fn local_version(&self) -> Version {
        self.local_version
    }

    /// Sets the row's newest version in the local log.
    pub(crate) fn set_local_version(&mut self, version: Version) {
        self.local_version = version;
    }

    /// Marks the row as urgent. Returns false if it already was.
    pub(crate) fn mark_urgent(&mut self) -> bool {
        !std::mem::replace(&mut self.needs_urgent_push, true)
    }

    /// Marks the row for the next tick. Returns false if it is already dirty or urgent.
    pub(crate) fn mark_dirty(&mut self) -> bool {
        !self.needs_urgent_push && !std::mem::replace(&mut self.is_dirty, true)
    }

    /// Sets whether the row is in the deferred queue, and returns whether that is a change.
    pub(crate) fn set_deferred(&mut self, is_deferred: bool) -> bool {
        std::mem::replace(&mut self.is_push_deferred, is_deferred) != is_deferred
    }

    pub(crate) fn set_window_end(&mut self, window_end: UnixMillis) {
        self.window_end = window_end;
    }

    /// Clears the urgent and dirty flags.
    pub(crate) fn clear_push_flags(&mut self) {
        (self.needs_urgent_push, self.is_dirty) = (false, false);
    }

    /// Returns the counts of all peers.
    pub(crate) fn peers(&self) -> &[PeerRow] {
        &self.peers
    }

    /// Returns the count of `origin` in this row.
    pub(crate) fn peer(&self, origin: OriginIndex) -> Option<&PeerRow> {
        self.peers.get(self.search_peer_index(origin).ok()?)
    }

    /// Returns the count of `origin` in this row for modification.
    pub(crate) fn peer_mut(&mut self, origin: OriginIndex) -> Option<&mut PeerRow> {
        let at = self.search_peer_index(origin).ok()?;
        self.peers.get_mut(at)
    }

    fn search_peer_index(&self, origin: OriginIndex) -> Result<usize, usize> {
        self.peers.binary_search_by_key(&origin, |peer| peer.origin())
    }

    /// Merges a peer's count by pointwise maximum, like `crdts::GCounter`, and returns what changed.
    pub(crate) fn merge_peer_count(&mut self, origin: OriginIndex, count: u64) -> MergeResult {
        let peer = match self.search_peer_index(origin) {
            Ok(at) => &mut self.peers[at],
            Err(at) => {
                self.peers.insert(at, PeerRow::new(origin, count));
                return MergeResult::New(count);
            }
        };
        if count <= peer.count() {
            return MergeResult::Unchanged;
        }
        let increase = count - peer.count();
        peer.packed_count_and_origin = PeerRow::new(origin, count).packed_count_and_origin;
        MergeResult::Raised(increase)
    }

    /// The sum of the peers' counts.
    pub(crate) fn peer_counts_sum(&self) -> u64 {
        self.peers
            .iter()
            .fold(0, |sum: u64, peer| sum.saturating_add(peer.count()))
    }
}

/// The result of merging a peer's count into a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MergeResult {
    /// The peer had no count in the row, and now has this one.
    New(u64),
    /// The peer's count rose by this much.
    Raised(u64),
    /// The count was not higher than the known one.
    Unchanged,
}

impl MergeResult {
    /// Returns the hits that the row has gained.
    pub(crate) fn increase(self) -> u64 {
        match self {
            Self::New(hits) | Self::Raised(hits) => hits,
            Self::Unchanged => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use crdts::{CmRDT, CvRDT, Dot, GCounter};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Merging duplicate, late or relayed counts gives the same result as a standard G-Counter (docs/internals/adr/0020).
        #[test]
        fn what_peers_say_merges_as_a_grow_only_counter_does(told in vec((1..6_u16, 1..1_u64 << 40), 1..60)) {
            let mut row = RowReplicationState::default();
            let mut textbook: GCounter<u16> = GCounter::new();
            for (peer, count) in told {
                let before = textbook.clone();
                let mut heard = GCounter::new();
                heard.apply(Dot::new(peer, count));
                textbook.merge(heard);
                let sum = row.peer_counts_sum();
                let merge = row.merge_peer_count(OriginIndex(peer), count);
                prop_assert_eq!(sum + merge.increase(), row.peer_counts_sum());
                prop_assert_eq!(merge == MergeResult::Unchanged, textbook == before);
                prop_assert_eq!(row.peer_counts_sum().to_string(), textbook.read().to_string());
            }
        }
    }
}
