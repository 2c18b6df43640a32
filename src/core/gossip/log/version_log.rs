//! The version log of one replica, which maps versions to rows.

use super::entries::LogEntries;
use crate::gossip::codec::Version;
use crate::table::RowRef;

/// Index of a replica in [`crate::gossip::rows::origin::Origins`]; small, so that a row stays small. 0 is this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct OriginIndex(pub(crate) u16);

/// One place of a log: which row stands there, and whose count of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEntry {
    pub(super) version: Version,
    pub(super) row: PackedRow,
}

/// An entry but for its version: a node holds one for every row of every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PackedRow {
    slot: u32,
    /// The low bits of the row's epoch.
    epoch: u16,
    subject: OriginIndex,
}

impl LogEntry {
    /// `row` with the count of `subject`: the log's owner, or a dead replica whose row the owner adopted.
    pub(crate) fn new(version: Version, row: RowRef, subject: OriginIndex) -> Self {
        let packed = PackedRow {
            slot: row.slot,
            epoch: low_epoch(row),
            subject,
        };
        Self { version, row: packed }
    }

    pub(crate) fn version(self) -> Version {
        self.version
    }

    /// The row's slot in the counter table.
    pub(crate) fn slot(self) -> u32 {
        self.row.slot
    }

    pub(crate) fn subject(self) -> OriginIndex {
        self.row.subject
    }

    /// Whether `row` is the one that stands here, and not a later tenant of its slot.
    pub(crate) fn refers_to(self, row: RowRef) -> bool {
        self.row.slot == row.slot && self.row.epoch == low_epoch(row)
    }

    pub(super) fn identity(self) -> (Version, u32, OriginIndex) {
        (self.version, self.row.slot, self.row.subject)
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the low bits")]
fn low_epoch(row: RowRef) -> u16 {
    row.epoch as u16
}

/// The entries of one log in ascending order of version.
///
/// A row that is released again gets a new version and leaves its old place behind. The old entry is kept
/// until the next compaction, so that a repair of that stretch still carries the row; after a compaction
/// up to [`VersionLog::complete_at`], a stretch is whole only together with all up to there.
#[derive(Debug, Default)]
pub(crate) struct VersionLog {
    entries: LogEntries,
    compacted_to: Version,
    moved_to: Version,
    compact_threshold: usize,
}

/// A log this short is not worth compacting.
pub(crate) const COMPACT_MIN: usize = 1024;

impl VersionLog {
    /// Puts an entry at its place: at the end, but for repairs after a hole, which may find it there.
    pub(crate) fn insert(&mut self, entry: LogEntry) {
        if self.entries.last_version().is_none_or(|last| last < entry.version()) {
            self.entries.push(entry);
        } else {
            self.entries.insert(entry);
        }
    }

    /// Takes out the entries above `after`, where the log ends from then on: whoever takes them passes them on
    /// elsewhere, and nothing in front of them waits for them.
    pub(crate) fn take_above(&mut self, after: Version) -> impl Iterator<Item = LogEntry> {
        self.compacted_to = self.compacted_to.min(after);
        self.moved_to = self.moved_to.min(after);
        self.entries.split_off(after).into_iter()
    }

    /// The entries above `after`, ascending.
    pub(crate) fn above(&self, after: Version) -> impl Iterator<Item = LogEntry> {
        self.entries.above(after)
    }

    /// The version up to which a log, held up to `held`, must be held for the stretch `(after, to]` to be
    /// whole.
    pub(crate) fn complete_at(&self, after: Version, to: Version, held: Version) -> Version {
        let left_behind = self.compacted_to.max(self.moved_to.min(held));
        if after < left_behind {
            to.max(left_behind)
        } else {
            to
        }
    }

    /// Notes that a stretch up to `to` was received as one: rows may stand in it at later places than they
    /// were released at, and so a part of it alone is not whole.
    pub(crate) fn record_moved(&mut self, to: Version) {
        self.moved_to = self.moved_to.max(to);
    }

    /// Whether enough entries have gathered for [`VersionLog::compact`] to pay.
    pub(crate) fn wants_compaction(&self) -> bool {
        self.entries.len() >= self.compact_threshold.max(COMPACT_MIN)
    }

    /// Drops the entries that `is_current` disowns. `top` is the newest version held.
    pub(crate) fn compact(&mut self, newest: Version, is_current: impl Fn(&LogEntry) -> bool) {
        self.entries.retain(is_current);
        self.compacted_to = newest;
        self.compact_threshold = self.entries.len() * 2;
    }
}
