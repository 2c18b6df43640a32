//! The received part of each replica's version log, and its gaps.
//!
//! A rejected or delayed row leaves a hole in a log. This node claims (reports as held) only the versions below the first hole.
//! Rows that were merged but not claimed are tracked, so that this node can relay them if the log's owner dies.

use std::collections::BTreeSet;
use std::time::Duration;

use weir_rules::{Now, UnixMillis};

use super::progress::LogProgress;
use super::version_log::{COMPACT_ENTRIES_MIN, LogEntry, OriginIndex, VersionLog};
use crate::gossip::codec::{Delta, DigestEntry, Interval, ReceivedInterval, Version};
use crate::gossip::rows::origin::{LOCAL, Origin};
use crate::gossip::rows::store::RowStore;
use crate::slicing::SLICE_ROWS;
use crate::table::RowRef;

/// How long a gap in a log may stay open before the missing range is requested from the owner. It is longer than reordering on
/// one path, and shorter than a tick.
const GAP_REQUEST_DELAY: Duration = Duration::from_millis(3);

/// The log of a dead replica counts as orphaned after this long without a delta. Peers that still have rows of the log would
/// have sent them on every tick.
const ORPHANED_LOG_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of merged rows per log that have no position in that log. Beyond this number, this node adds such rows to
/// its own log, even while their owner is alive.
const UNLOGGED_ROWS_MAX: usize = 4096;

/// The maximum number of log entries scanned per tick in search of an unexpired row. A scan of this size, which occurs after a
/// large window has ended, takes a millisecond.
const SCANNED_ENTRIES_MAX: usize = 1 << 14;

/// The maximum number of received ranges that a digest lists per log.
const DIGEST_RANGES_MAX: usize = 16;

/// The minimum interval between requests for rows that were rejected because the table was full.
const HOLE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The delay before a row is requested again if its window started too far in the future.
const FUTURE_ROW_RETRY_DELAY: Duration = Duration::from_secs(10);

/// A merged row that has no confirmed position in a log yet, and the replica (`count_owner`) whose count it carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PendingRow {
    pub(crate) row: RowRef,
    pub(crate) count_owner: OriginIndex,
    /// Whether the merge raised the count. If false, the count was already known, and its earlier log position still applies.
    pub(crate) has_raised_count: bool,
}

impl PendingRow {
    /// Combines two copies of the row that were received for the same version.
    fn merge_duplicate(self, newer: Self) -> Self {
        Self {
            has_raised_count: self.has_raised_count || newer.has_raised_count,
            ..newer
        }
    }
}

/// The reason why a row from a peer was not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowRejection {
    /// The row's window starts too far in the future.
    FutureWindow,
    /// The counter table is full, and no row can be evicted.
    TableFull,
}

/// The rejected rows of one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RejectedRowsHole {
    /// The lowest rejected version.
    version: Version,
    /// The time at which the last rejected row expires.
    expires_at: UnixMillis,
    /// The earliest time at which to request the rows again.
    retry_at: UnixMillis,
}

/// The local copy of one replica's version log.
#[derive(Debug, Default)]
pub(crate) struct ReplicaLog {
    owner: OriginIndex,
    /// The row at each version.
    entries: VersionLog,
    /// The confirmed version, and the ranges received above it. The local log uses `newest_local_version` instead.
    progress: LogProgress<PendingRow>,
    /// The newest version of the local log; unused for other logs.
    newest_local_version: Version,
    /// The confirmed version as of the last tick. The log of a live owner is relayed only up to this version.
    last_tick_confirmed_version: Version,
    /// The lowest version with a live row, updated on each tick and by new deltas.
    first_live_row_version: Option<Version>,
    hole: Option<RejectedRowsHole>,
    /// The rows whose count increased without a corresponding entry in this log.
    unlogged_rows: Vec<PendingRow>,
    /// The arrival time of the last delta of this log, from any sender.
    last_delta_at: Duration,
    /// The time at which to ask the log's owner for the versions that are missing before a received range.
    gap_request_at: Option<Duration>,
}

impl ReplicaLog {
    fn new(owner: OriginIndex) -> Self {
        Self {
            owner,
            ..Self::default()
        }
    }

    /// Returns the confirmed version, or the newest version if this is the local log.
    pub(crate) fn confirmed_version(&self) -> Version {
        if self.owner == LOCAL {
            self.newest_local_version
        } else {
            self.progress.confirmed_version()
        }
    }

    /// Returns the version up to which no row is missing: the confirmed version, capped below any hole.
    pub(crate) fn complete_up_to_version(&self) -> Version {
        self.cap_before_hole(self.confirmed_version())
    }

    /// Returns the version up to which this node may relay the log. If the owner is live, this is the confirmed version as of
    /// the last tick, because the owner repairs newer versions itself. If the owner is dead, it is the current confirmed
    /// version. The result is always below any rejected row, and below any confirmed row that has no entry yet.
    pub(crate) fn relayable_version(&self, is_owner_live: bool) -> Version {
        let unlisted = self.progress.next_confirmed_row_version();
        let held = unlisted.map_or(self.confirmed_version(), |version| version - 1);
        let relayed = if self.owner != LOCAL && is_owner_live {
            self.last_tick_confirmed_version.min(held)
        } else {
            held
        };
        self.cap_before_hole(relayed)
    }

    /// Returns the highest version that a peer can confirm from the rows that this node relays. Returns 0 if relaying stops at
    /// a rejected row (a hole) and earlier rows may have moved to versions above the hole.
    pub(crate) fn confirmable_version(&self, is_owner_live: bool) -> Version {
        let relayed = self.relayable_version(is_owner_live);
        let (entries, confirmed) = (&self.entries, self.confirmed_version());
        let is_whole =
            self.hole.is_none() || entries.version_completing_range(0, relayed, confirmed) <= relayed;
        if is_whole { relayed } else { 0 }
    }

    fn cap_before_hole(&self, limit: Version) -> Version {
        self.hole
            .map_or(limit, |hole| limit.min(hole.version.saturating_sub(1)))
    }

    /// Returns the lowest rejected version, if the log has a hole.
    pub(crate) fn hole_version(&self) -> Option<Version> {
        self.hole.map(|hole| hole.version)
    }

    /// Returns whether the log has an entry at or below `version`.
    pub(crate) fn has_entries_up_to(&self, version: Version) -> bool {
        let first = self.entries.entries_after(0).next();
        first.is_some_and(|first| first.version() <= version)
    }

    /// Returns the sizes of the log's collections.
    pub(crate) fn sizes(&self) -> LogSizes {
        LogSizes {
            entry_count: self.entries.entries_after(0).count(),
            pending_row_count: self.progress.pending_rows(),
            unconfirmed_range_count: self.progress.received_ranges(usize::MAX).len(),
            unlogged_row_count: self.unlogged_rows.len(),
        }
    }

    /// Returns the digest entry of the log. Returns `None` if the log is empty, or if its owner is dead and it has no live row.
    ///
    /// Peers keep resending any log that a digest omits. A log must therefore be listed while it has any live row, including a
    /// row that its owner adopted.
    pub(crate) fn digest_entry(&self, owner: &Origin) -> Option<DigestEntry> {
        let is_listed = if self.owner == LOCAL {
            self.newest_local_version > 0
        } else {
            let matters = owner.is_live() || self.has_live_rows() || self.hole.is_some();
            self.progress.confirmed_version() > 0 && matters || !self.progress.received_ranges(1).is_empty()
        };
        is_listed.then(|| self.to_digest_entry(owner))
    }

    /// Returns whether the confirmed part of the log has a live row.
    pub(crate) fn has_live_rows(&self) -> bool {
        self.first_live_row_version.is_some() || self.progress.next_confirmed_row_version().is_some()
    }

    /// Returns the arrival time of the last delta of this log, from any sender.
    pub(crate) fn last_delta_at(&self) -> Duration {
        self.last_delta_at
    }

    /// Returns the number of versions up to `to` that were received, confirmed or not.
    pub(crate) fn count_received_versions(&self, to: Version) -> Version {
        self.progress.count_received_versions(to)
    }

    /// Advances `first_live_row_version` to the first live row, skipping at most `budget` entries. Skipped rows never become live again, so
    /// each entry is skipped only once.
    fn advance_to_live_row(&mut self, rows: &RowStore, budget: &mut usize) {
        let Some(from) = self.first_live_row_version else {
            return;
        };
        for entry in self.entries.entries_after(from.saturating_sub(1)) {
            if *budget == 0 || rows.by_entry(entry).is_some() {
                self.first_live_row_version = Some(entry.version());
                return;
            }
            *budget -= 1;
        }
        self.first_live_row_version = None;
    }

    /// Returns the digest entry of the log, even if it has no live row.
    pub(crate) fn to_digest_entry(&self, owner: &Origin) -> DigestEntry {
        DigestEntry {
            log: owner.id().clone(),
            confirmed: self.confirmed_version(),
            received: self.progress.received_ranges(DIGEST_RANGES_MAX),
        }
    }

    /// Returns the digest entry that requests the missing range from the owner, or `None` if the gap has been filled.
    pub(crate) fn gap_digest_entry(&self, owner: &Origin) -> Option<DigestEntry> {
        self.progress.has_gap().then(|| self.to_digest_entry(owner))
    }

    /// The entries above `after`, ascending.
    pub(crate) fn entries_after(&self, after: Version) -> impl Iterator<Item = LogEntry> {
        self.entries.entries_after(after)
    }

    /// Returns the `complete_at` of the range `(after, to]`: the version up to which a receiver must hold the log before it can
    /// confirm the range.
    pub(crate) fn version_completing_range(&self, after: Version, to: Version) -> Version {
        self.entries
            .version_completing_range(after, to, self.complete_up_to_version())
    }

    /// Returns whether the last version of `interval` has not been received.
    pub(crate) fn lacks_interval_end(&self, interval: Interval) -> bool {
        self.count_received_versions(interval.to)
            == self.count_received_versions(interval.to.saturating_sub(1))
    }

    /// Appends the count of `subject` in `row` to the local log, and returns its version.
    pub(crate) fn append(&mut self, row: RowRef, subject: OriginIndex) -> Version {
        self.newest_local_version += 1;
        self.entries
            .insert(LogEntry::new(self.newest_local_version, row, subject));
        self.newest_local_version
    }

    /// Makes room for the range of `delta` by discarding higher received ranges. `capacity` is the size of the counter table in
    /// rows. Returns whether the range fits, and the discarded rows that had raised a count.
    pub(crate) fn make_room(&mut self, delta: &Delta, capacity: u32) -> (bool, Vec<PendingRow>) {
        let pending_max = pending_rows_max(capacity as usize);
        let versions: Vec<_> = delta.rows.iter().map(|row| row.version).collect();
        let range = ReceivedInterval {
            interval: delta.interval,
            complete_at: delta.complete_at,
        };
        let mut dropped = self.progress.make_room(range, &versions, pending_max);
        dropped.retain(|pending| pending.has_raised_count);
        let has_room = self.progress.has_room(range, &versions, pending_max);
        (has_room, dropped)
    }

    /// Records the range of `delta` with its `pending` rows. The range is confirmed once all earlier versions are held.
    pub(crate) fn record_delta(
        &mut self,
        delta: &Delta,
        pending: Vec<(Version, PendingRow)>,
        rows: &mut RowStore,
    ) {
        let interval = delta.interval;
        // If a version has no row, its row may have moved to any version up to `complete_at`, possibly in a later delta.
        if interval.to - interval.after != delta.rows.len() as u64 {
            self.entries.record_moved_rows(delta.complete_at);
        }
        // A joining node confirms a compacted log as a whole. Later deltas must not add to that backlog.
        let has_backlog = self.progress.next_confirmed_row_version().is_some();
        let rows_max = pending.len() + if has_backlog { 0 } else { SLICE_ROWS };
        self.progress
            .record_interval(interval, delta.complete_at, pending, PendingRow::merge_duplicate);
        self.add_confirmed_entries(rows, rows_max);
    }

    /// Adds the entries of at most `max` confirmed rows.
    fn add_confirmed_entries(&mut self, rows: &mut RowStore, max: usize) {
        for (version, claimed) in std::iter::from_fn(|| self.progress.pop_confirmed_row()).take(max) {
            let (row, subject) = (claimed.row, claimed.count_owner);
            // The row may have been evicted or have expired while it waited.
            if let Some(peer) = rows.get_mut(row).and_then(|state| state.counts.peer_mut(subject)) {
                if subject == self.owner {
                    peer.raise_version(version);
                }
                self.entries.insert(LogEntry::new(version, row, subject));
                let first = self.first_live_row_version.unwrap_or(version);
                self.first_live_row_version = Some(first.min(version));
            }
        }
    }

    fn has_unfinished_work(&self) -> bool {
        self.entries.is_compacting() || self.progress.next_confirmed_row_version().is_some()
    }

    /// Removes the superseded entries from the next slice of a running compaction.
    fn continue_compaction(&mut self, rows: &RowStore) {
        let (top, owner) = (self.confirmed_version(), self.owner);
        self.entries.continue_compaction(top, |entry| {
            let Some((_, state)) = rows.by_entry(*entry) else {
                return false;
            };
            match (entry.count_owner() == owner, owner == LOCAL) {
                (true, true) => state.local_version() == entry.version(),
                (true, false) => state
                    .counts
                    .peer(owner)
                    .is_some_and(|peer| peer.version() == entry.version()),
                (false, _) => state.counts.peer(entry.count_owner()).is_some(),
            }
        });
    }

    /// Records a count that increased without a new log entry. This happens when a peer relays a newer count at an already
    /// confirmed version. This node must relay the count if the log's owner dies. Returns false if the log has too many such
    /// rows, so that the caller must relay them now.
    pub(crate) fn add_unlogged_row(&mut self, pending: PendingRow) -> bool {
        self.unlogged_rows.push(pending);
        self.unlogged_rows.len() < UNLOGGED_ROWS_MAX
    }

    /// Removes and returns the merged rows that are not in the confirmed part of the log. After the log's owner dies, no node
    /// relays these rows as part of this log.
    pub(crate) fn take_unconfirmed_rows(&mut self, rows: &RowStore) -> Vec<PendingRow> {
        let received = self.progress.take_pending_rows().into_iter();
        let mut orphans: Vec<_> = received.filter(|pending| pending.has_raised_count).collect();
        orphans.append(&mut self.unlogged_rows);
        // The confirmed version may have been lowered to a hole. The entries above it are not relayed either.
        let unclaimed = self.entries.take_entries_after(self.progress.confirmed_version());
        orphans.extend(unclaimed.filter_map(|entry| {
            let (row, _) = rows.by_entry(entry)?;
            Some(PendingRow {
                row,
                count_owner: entry.count_owner(),
                has_raised_count: true,
            })
        }));
        orphans
    }

    /// Returns whether the log has unclaimed rows and has received no delta for [`ORPHANED_LOG_TIMEOUT`].
    pub(crate) fn is_orphaned(&self, now: Duration) -> bool {
        let holds_unclaimed = || {
            let mut unclaimed = self.entries.entries_after(self.progress.confirmed_version());
            unclaimed.next().is_some()
        };
        let waits = self.progress.has_pending_rows() || !self.unlogged_rows.is_empty() || holds_unclaimed();
        waits && self.last_delta_at + ORPHANED_LOG_TIMEOUT <= now
    }

    /// Records a hole for the rejected row at `version`, which expires at `until`.
    pub(crate) fn reject_row(
        &mut self,
        version: Version,
        until: UnixMillis,
        reason: RowRejection,
        wall: UnixMillis,
    ) {
        let retry_at = match reason {
            RowRejection::FutureWindow => wall.plus(FUTURE_ROW_RETRY_DELAY),
            RowRejection::TableFull => wall,
        };
        let hole = self.hole.get_or_insert(RejectedRowsHole {
            version,
            expires_at: until,
            retry_at,
        });
        hole.version = hole.version.min(version);
        hole.expires_at = hole.expires_at.max(until);
        hole.retry_at = hole.retry_at.max(retry_at);
    }
}

/// The sizes of the collections of one log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogSizes {
    pub(crate) entry_count: usize,
    /// The number of pending rows above the confirmed version.
    pub(crate) pending_row_count: usize,
    /// The number of received ranges above the confirmed version.
    pub(crate) unconfirmed_range_count: usize,
    /// The number of rows without a log position.
    pub(crate) unlogged_row_count: usize,
}

/// The logs of all replicas, by the index of their owner.
#[derive(Debug)]
pub(crate) struct ReplicaLogs {
    logs: Vec<ReplicaLog>,
    /// The empty log that is returned for unknown replicas.
    empty_log: ReplicaLog,
    /// The earliest deadline for requesting a missing range.
    next_gap_request_at: Option<Duration>,
    /// The last time that a confirmed version was lowered so that peers resend rejected rows.
    holes_retried_at: Duration,
    /// The logs that are being compacted, or lack the entries of confirmed rows.
    unfinished_logs: BTreeSet<OriginIndex>,
}

impl ReplicaLogs {
    pub(crate) fn new() -> Self {
        Self {
            logs: vec![ReplicaLog::new(LOCAL)],
            empty_log: ReplicaLog::new(OriginIndex(u16::MAX)),
            next_gap_request_at: None,
            holes_retried_at: Duration::ZERO,
            unfinished_logs: BTreeSet::new(),
        }
    }

    /// Returns the log of `owner`, which is empty if the replica is unknown.
    pub(crate) fn get(&self, owner: OriginIndex) -> &ReplicaLog {
        self.logs.get(usize::from(owner.0)).unwrap_or(&self.empty_log)
    }

    /// Returns the log of `owner` for modification, creating it if necessary.
    pub(crate) fn get_mut(&mut self, owner: OriginIndex) -> &mut ReplicaLog {
        let at = usize::from(owner.0);
        while self.logs.len() <= at {
            // The list has at most one log per replica index.
            let next = u16::try_from(self.logs.len()).expect("not above an index");
            self.logs.push(ReplicaLog::new(OriginIndex(next)));
        }
        &mut self.logs[at]
    }

    /// Starts to compact the log of `owner` if that is due, and schedules its remaining work. Call it after the log has grown.
    pub(crate) fn maintain(&mut self, owner: OriginIndex, rows: &RowStore) {
        let is_idle = !self.has_unfinished_work();
        let log = self.get_mut(owner);
        if log.entries.start_compaction_if_due(rows.removed_row_count()) && is_idle {
            log.continue_compaction(rows);
        }
        if log.has_unfinished_work() {
            self.unfinished_logs.insert(owner);
        }
    }

    pub(crate) fn has_unfinished_work(&self) -> bool {
        !self.unfinished_logs.is_empty()
    }

    /// Returns whether some work must not pause: peers wait for confirmed entries, and a log must not outgrow its compaction.
    pub(crate) fn has_urgent_work(&self) -> bool {
        let mut logs = self.unfinished_logs.iter().map(|owner| self.get(*owner));
        logs.any(|log| log.entries.has_doubled() || log.progress.next_confirmed_row_version().is_some())
    }

    /// Does one slice of the remaining work of one log.
    pub(crate) fn continue_work(&mut self, rows: &mut RowStore) {
        if let Some(owner) = self.unfinished_logs.pop_first() {
            let log = self.get_mut(owner);
            log.add_confirmed_entries(rows, SLICE_ROWS);
            log.continue_compaction(rows);
            self.maintain(owner, rows);
        }
    }

    /// Clears the log of `owner`, so that its index can be reused.
    pub(crate) fn forget(&mut self, owner: OriginIndex) {
        *self.get_mut(owner) = ReplicaLog::new(owner);
    }

    /// Records the arrival of a delta of `owner`'s log. Schedules a request for any gap if `can_request` is true.
    pub(crate) fn schedule_gap_request(&mut self, owner: OriginIndex, can_request: bool, now: Duration) {
        let log = self.get_mut(owner);
        log.last_delta_at = now;
        if !log.progress.has_gap() {
            log.gap_request_at = None;
        } else if can_request && log.gap_request_at.is_none() {
            let at = now + GAP_REQUEST_DELAY;
            log.gap_request_at = Some(at);
            self.next_gap_request_at = Some(self.next_gap_request_at.map_or(at, |next| next.min(at)));
        }
    }

    /// Cancels the pending gap request to `owner`, which has died. A hole is retried without delay, because no node relays
    /// the rows behind it until then.
    pub(crate) fn handle_replica_death(&mut self, owner: OriginIndex) {
        let log = self.get_mut(owner);
        log.gap_request_at = None;
        if let Some(hole) = &mut log.hole {
            hole.retry_at = UnixMillis(0);
        }
    }

    /// Returns when [`ReplicaLogs::take_overdue_gaps`] must be called.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        self.next_gap_request_at
    }

    /// Returns the `live` owners whose gap deadline has passed, and clears those deadlines.
    pub(crate) fn take_overdue_gaps(&mut self, live: &[OriginIndex], now: Duration) -> Vec<OriginIndex> {
        if self.next_gap_request_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let is_old = |owner: &OriginIndex| self.get(*owner).gap_request_at.is_some_and(|at| at <= now);
        let old: Vec<_> = live.iter().copied().filter(is_old).collect();
        for owner in &old {
            self.get_mut(*owner).gap_request_at = None;
        }
        let deadlines = live.iter().filter_map(|owner| self.get(*owner).gap_request_at);
        self.next_gap_request_at = deadlines.min();
        old
    }

    /// Makes the confirmed versions available for relaying, and finds the first live row of each log, if any.
    pub(crate) fn handle_tick(&mut self, owners: &[OriginIndex], rows: &RowStore) {
        let mut budget = SCANNED_ENTRIES_MAX;
        for owner in owners {
            let log = self.get_mut(*owner);
            log.last_tick_confirmed_version = log.progress.confirmed_version();
            log.advance_to_live_row(rows, &mut budget);
            self.maintain(*owner, rows);
        }
    }

    /// Handles the holes that rejected rows left in the logs of `owners`. Expired holes are cleared. If the table `has_room`,
    /// the confirmed version of each log is lowered to below its remaining hole, so that peers resend the rejected rows.
    /// Returns the rows that are no longer confirmed as a result.
    pub(crate) fn repair_holes(
        &mut self,
        owners: &[OriginIndex],
        has_room: bool,
        now: Now,
    ) -> Vec<(OriginIndex, PendingRow)> {
        let may_retract = has_room && now.monotonic >= self.holes_retried_at + HOLE_RETRY_INTERVAL;
        let mut dropped = Vec::new();
        for owner in owners {
            let log = self.get_mut(*owner);
            let Some(hole) = log.hole else { continue };
            if hole.expires_at <= now.wall {
                log.hole = None;
            } else if may_retract && hole.retry_at <= now.wall {
                log.hole = None;
                let before_hole = hole.version.saturating_sub(1);
                let waited = log.progress.lower_confirmed_version(before_hole);
                let orphans = waited.into_iter().filter(|pending| pending.has_raised_count);
                dropped.extend(orphans.map(|pending| (*owner, pending)));
                self.holes_retried_at = now.monotonic;
            }
        }
        dropped
    }
}

/// Returns the maximum number of pending rows per log. It equals the maximum log length for a table of `capacity` rows, because
/// a compacted range can only be confirmed as a whole.
fn pending_rows_max(capacity: usize) -> usize {
    2 * (capacity + COMPACT_ENTRIES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::{Generation, ReplicaId};

    #[test]
    fn a_relay_repeats_that_a_range_depends_on_a_later_one() {
        let delta = Delta {
            log: ReplicaId {
                node: "a".parse().unwrap(),
                generation: Generation(1),
            },
            interval: Interval { after: 0, to: 1 },
            complete_at: 2,
            paused: false,
            rows: Vec::new(),
        };
        let mut log = ReplicaLog::new(OriginIndex(1));
        log.record_delta(&delta, Vec::new(), &mut RowStore::default());
        log.progress.record_interval(
            Interval { after: 1, to: 2 },
            2,
            Vec::new(),
            PendingRow::merge_duplicate,
        );
        assert_eq!(
            (log.confirmed_version(), log.version_completing_range(0, 1)),
            (2, 2)
        );
    }
}
