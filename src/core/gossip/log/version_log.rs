//! The version log of one replica, which maps versions to rows.

use super::entries::LogEntries;
use crate::gossip::codec::Version;
use crate::table::RowRef;

/// Index of a replica in [`crate::gossip::rows::origin::Origins`]; small, so that a row stays small. 0 is this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct OriginIndex(pub(crate) u16);

/// One entry of a log: a version, the row at that version, and the replica whose count it carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEntry {
    pub(super) version: Version,
    pub(super) row: PackedRow,
}

/// A log entry without its version. It is compact because a node stores one for every row of every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PackedRow {
    table_slot: u32,
    /// The low bits of the row's epoch.
    slot_epoch: u16,
    count_owner: OriginIndex,
}

impl LogEntry {
    /// Creates an entry for the count of `subject` in `row`. `subject` is the log's owner, or a dead replica whose count the
    /// owner adopted.
    pub(crate) fn new(version: Version, row: RowRef, subject: OriginIndex) -> Self {
        let packed = PackedRow {
            table_slot: row.slot,
            slot_epoch: epoch_low_bits(row),
            count_owner: subject,
        };
        Self { version, row: packed }
    }

    pub(crate) fn version(self) -> Version {
        self.version
    }

    /// The row's slot in the counter table.
    pub(crate) fn table_slot(self) -> u32 {
        self.row.table_slot
    }

    pub(crate) fn count_owner(self) -> OriginIndex {
        self.row.count_owner
    }

    /// Returns whether the entry refers to `row`, and not to another row that uses the same slot.
    pub(crate) fn refers_to(self, row: RowRef) -> bool {
        self.row.table_slot == row.slot && self.row.slot_epoch == epoch_low_bits(row)
    }

    pub(super) fn dedup_key(self) -> (Version, u32, OriginIndex) {
        (self.version, self.row.table_slot, self.row.count_owner)
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the low bits")]
fn epoch_low_bits(row: RowRef) -> u16 {
    row.epoch as u16
}

/// The entries of one log in ascending order of version.
///
/// A row gets a new version each time it is logged. Its old entry remains until the next compaction, so that a repair of the
/// old range still carries the row. After a compaction, a receiver can confirm a range only once it holds all versions up to
/// [`VersionLog::version_completing_range`].
#[derive(Debug, Default)]
pub(crate) struct VersionLog {
    entries: LogEntries,
    compacted_version: Version,
    rows_moved_up_to: Version,
    compaction_threshold_entries: usize,
    /// The version at which the running compaction continues.
    compaction_cursor: Option<Version>,
    /// The number of rows that the table had removed when the last compaction began.
    removed_rows_at_compaction: u64,
}

/// A log this short is not worth compacting.
pub(crate) const COMPACT_ENTRIES_MIN: usize = 1024;
/// The chunks of entries that one slice of a compaction checks: 2,048 entries.
const COMPACTION_SLICE_CHUNKS: usize = 8;
/// A repair skips this many entries of removed rows in about a millisecond, so fewer cause no compaction.
const SKIPPED_ENTRIES_MAX: u64 = 1 << 14;

impl VersionLog {
    /// Inserts `entry` in version order. It normally goes at the end, but the repair of a hole may repeat older entries.
    pub(crate) fn insert(&mut self, entry: LogEntry) {
        let last = self.entries.last_version();
        if last.is_none_or(|last| last < entry.version()) {
            self.entries.push(entry);
        } else {
            self.entries.insert(entry);
        }
    }

    /// Truncates the log at `after`, and returns the removed entries. The caller relays those entries in another log, so the
    /// remaining ranges can be complete without them.
    pub(crate) fn take_entries_after(&mut self, after: Version) -> impl Iterator<Item = LogEntry> {
        self.compacted_version = self.compacted_version.min(after);
        self.rows_moved_up_to = self.rows_moved_up_to.min(after);
        self.entries.split_off(after).into_iter()
    }

    /// The entries above `after`, ascending.
    pub(crate) fn entries_after(&self, after: Version) -> impl Iterator<Item = LogEntry> {
        self.entries.entries_after(after)
    }

    /// Returns the `complete_at` of the range `(after, to]`: the version up to which a receiver must hold the log before it can
    /// confirm the range. `held` is the version up to which this node holds the log.
    pub(crate) fn version_completing_range(&self, after: Version, to: Version, held: Version) -> Version {
        let left_behind = self.compacted_version.max(self.rows_moved_up_to.min(held));
        if after < left_behind {
            to.max(left_behind)
        } else {
            to
        }
    }

    /// Records that rows at versions up to `to` may have moved to later versions. A receiver then needs those later versions to
    /// confirm any part of that range.
    pub(crate) fn record_moved_rows(&mut self, to: Version) {
        self.rows_moved_up_to = self.rows_moved_up_to.max(to);
    }

    /// Starts a compaction if the log has doubled, or if a quarter of it may be of removed rows. `removed_rows` counts the rows
    /// that the table has ever removed. Returns whether a compaction has started.
    pub(crate) fn start_compaction_if_due(&mut self, removed_rows: u64) -> bool {
        let len = self.entries.len();
        let stale = (removed_rows - self.removed_rows_at_compaction).min(len as u64);
        let is_due =
            !self.is_compacting() && (self.has_doubled() || stale > SKIPPED_ENTRIES_MAX.max(len as u64 / 4));
        if is_due {
            (self.compaction_cursor, self.removed_rows_at_compaction) = (Some(0), removed_rows);
        }
        is_due
    }

    /// Returns whether the log is at least twice as long as after its last complete compaction.
    pub(crate) fn has_doubled(&self) -> bool {
        self.entries.len() >= self.compaction_threshold_entries.max(COMPACT_ENTRIES_MIN)
    }

    pub(crate) fn is_compacting(&self) -> bool {
        self.compaction_cursor.is_some()
    }

    /// Removes the entries for which `is_current` returns false from the next slice of the running compaction. `newest` is the
    /// highest version held.
    pub(crate) fn continue_compaction(&mut self, newest: Version, is_current: impl Fn(&LogEntry) -> bool) {
        if let Some(from) = self.compaction_cursor {
            self.compaction_cursor = self
                .entries
                .retain_slice(from, COMPACTION_SLICE_CHUNKS, is_current);
            self.compacted_version = newest;
            if !self.is_compacting() {
                self.compaction_threshold_entries = self.entries.len() * 2;
            }
        }
    }
}
