//! The replication state of one row: the count of each replica, and its position in their logs.

use smallvec::SmallVec;
use weir_rules::UnixMillis;

use super::origin::ORIGINS_MAX;
use crate::gossip::codec::Version;
use crate::gossip::log::version_log::OriginIndex;
use crate::table::RowRef;

/// What one peer says of a row: its count, and its place in the peer's log as far as that is claimed.
///
/// Count and peer share a word: at a million keys and three nodes every word of a row costs 16 MB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerRow {
    packed: u64,
    version: Version,
}

/// Set in [`PeerRow::packed`] once the count is adopted; a count that rises starts without it.
const ADOPTED: u64 = 1 << 15;
const ORIGIN_MASK: u64 = ADOPTED - 1;
const _: () = assert!(ORIGINS_MAX <= 1 << 15, "an origin fits beside the mark");

impl PeerRow {
    fn new(origin: OriginIndex, count: u64) -> Self {
        Self {
            packed: count << 16 | u64::from(origin.0),
            version: 0,
        }
    }

    pub(crate) fn origin(self) -> OriginIndex {
        OriginIndex((self.packed & ORIGIN_MASK) as u16)
    }

    /// Whether our own log carries this count: adopted from a dead replica, and told on.
    pub(crate) fn is_adopted(self) -> bool {
        self.packed & ADOPTED != 0
    }

    /// Notes that our own log carries this count.
    pub(crate) fn set_adopted(&mut self) {
        self.packed |= ADOPTED;
    }

    pub(crate) fn count(self) -> u64 {
        self.packed >> 16
    }

    /// Its newest place in the peer's log, as far as that is claimed; 0 while it has none.
    pub(crate) fn version(self) -> Version {
        self.version
    }

    /// Notes that it stands at `version` of the peer's log, which is claimed up to there.
    pub(crate) fn raise_version(&mut self, version: Version) {
        self.version = self.version.max(version);
    }
}

/// One row.
#[derive(Clone, Debug, Default)]
pub(crate) struct RowState {
    epoch: u32,
    /// Stands in the list of rows that the next tick pushes.
    is_dirty: bool,
    /// Stands in the list of rows that are due.
    is_urgent: bool,
    /// Stands in the list of small counts that are sent after a delay.
    is_deferred: bool,
    /// When its window ends; where windows slide, the next one: until then it counts.
    window_end: UnixMillis,
    /// Its newest place in our own log; 0 while it was never released.
    local_version: Version,
    /// The peers' counts, sorted by origin: a long window can have those of thousands of former replicas.
    peers: SmallVec<[PeerRow; 2]>,
}

impl RowState {
    /// The state of `row`, of which nothing is known yet.
    pub(crate) fn new(row: RowRef, window_end: UnixMillis) -> Self {
        Self {
            epoch: row.epoch,
            window_end,
            ..Self::default()
        }
    }

    /// Whether this is the state of `row`, and not of another tenant of its slot.
    pub(crate) fn belongs_to(&self, row: RowRef) -> bool {
        self.epoch == row.epoch
    }

    /// The row that this was the state of, in `slot`.
    pub(crate) fn row_ref(&self, slot: u32) -> RowRef {
        RowRef {
            slot,
            epoch: self.epoch,
        }
    }

    /// When its window ends; where windows slide, the next one.
    pub(crate) fn window_end(&self) -> UnixMillis {
        self.window_end
    }

    /// Its newest place in our own log; 0 while it was never released.
    pub(crate) fn local_version(&self) -> Version {
        self.local_version
    }

    /// Notes that our own log carries it at `version` from now on.
    pub(crate) fn set_local_version(&mut self, version: Version) {
        self.local_version = version;
    }

    /// Marks it as due; false if it was.
    pub(crate) fn mark_urgent(&mut self) -> bool {
        !std::mem::replace(&mut self.is_urgent, true)
    }

    /// Marks it for the next tick; false if it leaves by then anyway.
    pub(crate) fn mark_dirty(&mut self) -> bool {
        !self.is_urgent && !std::mem::replace(&mut self.is_dirty, true)
    }

    /// Sets whether it is in the deferred list, and returns whether that is a change.
    pub(crate) fn set_deferred(&mut self, is_deferred: bool) -> bool {
        std::mem::replace(&mut self.is_deferred, is_deferred) != is_deferred
    }

    pub(crate) fn set_window_end(&mut self, window_end: UnixMillis) {
        self.window_end = window_end;
    }

    /// Notes that it stands in no list any more.
    pub(crate) fn clear_queued(&mut self) {
        (self.is_urgent, self.is_dirty) = (false, false);
    }

    /// What every peer says of it.
    pub(crate) fn peers(&self) -> &[PeerRow] {
        &self.peers
    }

    /// What `origin` says of this row.
    pub(crate) fn peer(&self, origin: OriginIndex) -> Option<&PeerRow> {
        self.peers.get(self.position(origin).ok()?)
    }

    /// See [`RowState::peer`].
    pub(crate) fn peer_mut(&mut self, origin: OriginIndex) -> Option<&mut PeerRow> {
        let at = self.position(origin).ok()?;
        self.peers.get_mut(at)
    }

    fn position(&self, origin: OriginIndex) -> Result<usize, usize> {
        self.peers.binary_search_by_key(&origin, |peer| peer.origin())
    }

    /// Takes in a peer's count: the pointwise maximum, as `crdts::GCounter` merges. Says what changed.
    pub(crate) fn merge(&mut self, origin: OriginIndex, count: u64) -> MergeResult {
        let peer = match self.position(origin) {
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
        peer.packed = PeerRow::new(origin, count).packed;
        MergeResult::Raised(increase)
    }

    /// The sum of the peers' counts.
    pub(crate) fn peers_sum(&self) -> u64 {
        self.peers
            .iter()
            .fold(0, |sum: u64, peer| sum.saturating_add(peer.count()))
    }
}

/// What a merge did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MergeResult {
    /// The peer had no count here before, and now has this one.
    New(u64),
    /// The peer's count rose by this much.
    Raised(u64),
    /// Nothing new.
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
        /// Repeated, late or relayed, counts leave what the textbook's counter would hold: docs/internals/adr/0020.
        #[test]
        fn what_peers_say_merges_as_a_grow_only_counter_does(told in vec((1..6_u16, 1..1_u64 << 40), 1..60)) {
            let mut row = RowState::default();
            let mut textbook: GCounter<u16> = GCounter::new();
            for (peer, count) in told {
                let before = textbook.clone();
                let mut heard = GCounter::new();
                heard.apply(Dot::new(peer, count));
                textbook.merge(heard);
                let sum = row.peers_sum();
                let merge = row.merge(OriginIndex(peer), count);
                prop_assert_eq!(sum + merge.increase(), row.peers_sum());
                prop_assert_eq!(merge == MergeResult::Unchanged, textbook == before);
                prop_assert_eq!(row.peers_sum().to_string(), textbook.read().to_string());
            }
        }
    }
}
