//! The received part of each replica's version log, and its gaps.
//!
//! Rows may be refused, or come before what stands in front of them. What this node claims to hold of a log
//! never reaches beyond such a hole, and what it took in without a claim is remembered, so that somebody passes it on
//! when the log's owner dies.

use std::time::Duration;

use weir_rules::{Now, UnixMillis};

use super::progress::LogProgress;
use super::version_log::{COMPACT_MIN, LogEntry, OriginIndex, VersionLog};
use crate::gossip::codec::{Delta, DigestEntry, Interval, ReceivedInterval, Version};
use crate::gossip::rows::origin::{LOCAL, Origin};
use crate::gossip::rows::store::RowStore;
use crate::table::RowRef;

/// A stretch received out of order waits so long for what is in front of it before the owner is asked:
/// reordering on one path is shorter, and a tick is longer.
const GAP_TIMEOUT: Duration = Duration::from_millis(3);

/// Relays answer every tick: one that has said nothing of a dead log for so long has nothing to add.
const ORPHANED_AFTER: Duration = Duration::from_secs(1);

/// Loose rows of one log; above this they are adopted without waiting for the owner to die.
const UNLOGGED_MAX: usize = 4096;

/// Places looked at in one tick for a live row: a millisecond, when a window with so many has just ended.
const SCANNED_MAX: usize = 1 << 16;

/// Received stretches named in a digest, a log.
const DIGEST_RANGES_MAX: usize = 16;

/// Rows that were refused for want of room are asked for again at most this often.
const RETRACT_INTERVAL: Duration = Duration::from_secs(1);

/// A row refused because its window starts too far ahead is asked for again after so long.
const FUTURE_ROW_RETRY: Duration = Duration::from_secs(10);

/// What waits for its place in a log: a row, and whose count it carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PendingRow {
    pub(crate) row: RowRef,
    pub(crate) subject: OriginIndex,
    /// Its count rose when it came. Otherwise it was held before, and whatever covers it since still does.
    pub(crate) is_raised: bool,
}

impl PendingRow {
    /// The same place received twice.
    fn join(self, newer: Self) -> Self {
        Self {
            is_raised: self.is_raised || newer.is_raised,
            ..newer
        }
    }
}

/// Why a row found no place here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowRejection {
    /// Its window starts too far in the future.
    FutureWindow,
    /// The table has no row to evict.
    TableFull,
}

/// Rows of a log that this node could not take in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Hole {
    /// The lowest version lost.
    version: Version,
    /// When nothing in the hole can matter any more.
    expires_at: UnixMillis,
    /// When asking for it again may help.
    retry_at: UnixMillis,
}

/// One replica's log, as far as it is held here.
#[derive(Debug)]
pub(crate) struct ReplicaLog {
    owner: OriginIndex,
    /// Which row stands where.
    entries: VersionLog,
    /// How far it is held, and what was received beyond. Of our own log that is `local_version`.
    progress: LogProgress<PendingRow>,
    /// The newest version of our own log; unused for others.
    local_version: Version,
    /// The claim as of the last tick: relays wait that long before they repair for a live owner.
    confirmed_at_tick: Version,
    /// The first place at which a live row stands, as of the last tick or of what came since.
    first_row: Option<Version>,
    hole: Option<Hole>,
    /// Rows whose count rose without a place in the log to show for it.
    unlogged: Vec<PendingRow>,
    /// When the last delta of it came, from whomever.
    last_delta_at: Duration,
    /// When to ask its owner for what is missing in front of a received stretch.
    gap_deadline: Option<Duration>,
}

impl ReplicaLog {
    fn new(owner: OriginIndex) -> Self {
        Self {
            owner,
            entries: VersionLog::default(),
            progress: LogProgress::default(),
            local_version: 0,
            confirmed_at_tick: 0,
            first_row: None,
            hole: None,
            unlogged: Vec::new(),
            last_delta_at: Duration::ZERO,
            gap_deadline: None,
        }
    }

    /// Up to where it is claimed; of our own log, the newest version.
    pub(crate) fn confirmed(&self) -> Version {
        if self.owner == LOCAL {
            self.local_version
        } else {
            self.progress.confirmed()
        }
    }

    /// Up to where nothing is missing: in front of a hole.
    pub(crate) fn complete_to(&self) -> Version {
        self.before_hole(self.confirmed())
    }

    /// What this node may send of it: all of its own, of a dead owner's what it holds, and of a live one's
    /// what it has held for a tick, since the owner repairs the rest itself. Never across a hole.
    pub(crate) fn relayable_to(&self, is_owner_live: bool) -> Version {
        let held = self.confirmed();
        let relayed = if self.owner != LOCAL && is_owner_live {
            self.confirmed_at_tick.min(held)
        } else {
            held
        };
        self.before_hole(relayed)
    }

    /// What is relayed, none if it is cut short by a hole and rows may have left it for a place beyond:
    /// nobody can claim that.
    pub(crate) fn claimable_to(&self, is_owner_live: bool) -> Version {
        let relayed = self.relayable_to(is_owner_live);
        let is_whole = self.hole.is_none() || self.entries.complete_at(0, relayed, self.confirmed()) <= relayed;
        if is_whole { relayed } else { 0 }
    }

    fn before_hole(&self, limit: Version) -> Version {
        self.hole
            .map_or(limit, |hole| limit.min(hole.version.saturating_sub(1)))
    }

    /// The lowest version known to be lost here.
    pub(crate) fn hole_at(&self) -> Option<Version> {
        self.hole.map(|hole| hole.version)
    }

    /// Whether rows stand in it up to `version`.
    pub(crate) fn has_entries_up_to(&self, version: Version) -> bool {
        let first = self.entries.above(0).next();
        first.is_some_and(|first| first.version() <= version)
    }

    /// Entries; rows that wait beyond the claim; stretches received there; rows without a place.
    pub(crate) fn sizes(&self) -> LogSizes {
        LogSizes {
            entries: self.entries.above(0).count(),
            pending: self.progress.pending(),
            ranges: self.progress.received(usize::MAX).len(),
            unlogged: self.unlogged.len(),
        }
    }

    /// What a digest says of it. Nothing of a dead replica's log in which no live row stands, which is nobody's concern
    /// any more; and what a digest does not list is not held at all. So all must be listed that others give as long as
    /// it is not: rows that the owner counted itself, and those that it had adopted.
    pub(crate) fn digest_entry(&self, owner: &Origin) -> Option<DigestEntry> {
        let is_listed = if self.owner == LOCAL {
            self.local_version > 0
        } else {
            let matters = owner.is_live() || self.has_live_rows() || self.hole.is_some();
            self.progress.confirmed() > 0 && matters || !self.progress.received(1).is_empty()
        };
        is_listed.then(|| self.describe(owner))
    }

    /// Whether a live row stands in what is claimed of it.
    pub(crate) fn has_live_rows(&self) -> bool {
        self.first_row.is_some()
    }

    /// When the last delta of it came, from whomever.
    pub(crate) fn last_delta_at(&self) -> Duration {
        self.last_delta_at
    }

    /// How many of its versions up to `to` are here, claimed or not.
    pub(crate) fn count_received(&self, to: Version) -> Version {
        self.progress.count_received(to)
    }

    /// Looks where the first live row stands by now, at as many places as are `left`. Those before it are gone for good, so
    /// each is passed once.
    fn find_first_row(&mut self, rows: &RowStore, budget: &mut usize) {
        let Some(from) = self.first_row else { return };
        for entry in self.entries.above(from.saturating_sub(1)) {
            if *budget == 0 || rows.by_entry(entry).is_some() {
                self.first_row = Some(entry.version());
                return;
            }
            *budget -= 1;
        }
        self.first_row = None;
    }

    /// Returns its digest entry, whether or not a live row stands in it.
    pub(crate) fn describe(&self, owner: &Origin) -> DigestEntry {
        DigestEntry {
            log: owner.id().clone(),
            confirmed: self.confirmed(),
            received: self.progress.received(DIGEST_RANGES_MAX),
        }
    }

    /// What its owner is asked for: the digest entry that names the gap. `None` if it was filled meanwhile.
    pub(crate) fn describe_gap(&self, owner: &Origin) -> Option<DigestEntry> {
        self.progress.has_gap().then(|| self.describe(owner))
    }

    /// The entries above `after`, ascending.
    pub(crate) fn above(&self, after: Version) -> impl Iterator<Item = LogEntry> {
        self.entries.above(after)
    }

    /// The version up to which it must be held for the stretch `(after, to]` to be whole.
    pub(crate) fn complete_at(&self, after: Version, to: Version) -> Version {
        self.entries.complete_at(after, to, self.complete_to())
    }

    /// Returns whether the last version of `interval` has not been received.
    pub(crate) fn lacks_end_of(&self, interval: Interval) -> bool {
        self.count_received(interval.to) == self.count_received(interval.to.saturating_sub(1))
    }

    /// Gives `row`, with the count of `subject`, the next version of our own log.
    pub(crate) fn append(&mut self, row: RowRef, subject: OriginIndex) -> Version {
        self.local_version += 1;
        self.entries.insert(LogEntry::new(self.local_version, row, subject));
        self.local_version
    }

    /// Whether the stretch of `delta` can be claimed, or wait to be, here where the table holds `capacity` rows. What
    /// was received further beyond the claim is given up for it; what of that counts for something is returned.
    pub(crate) fn make_room(&mut self, delta: &Delta, capacity: u32) -> (bool, Vec<PendingRow>) {
        let pending_max = pending_max(capacity as usize);
        let versions: Vec<_> = delta.rows.iter().map(|row| row.version).collect();
        let range = ReceivedInterval {
            interval: delta.interval,
            complete_at: delta.complete_at,
        };
        let mut dropped = self.progress.make_room(range, &versions, pending_max);
        dropped.retain(|pending| pending.is_raised);
        let has_room = self.progress.has_room(range, &versions, pending_max);
        (has_room, dropped)
    }

    /// Claims the stretch of `delta` once all in front of it is held, with the rows of it that are `waiting`.
    pub(crate) fn record_delta(&mut self, delta: &Delta, pending: Vec<(Version, PendingRow)>, rows: &mut RowStore) {
        let interval = delta.interval;
        // The row of an empty position can be anywhere up to `complete_at`, also in a later delta.
        if interval.to - interval.after != delta.rows.len() as u64 {
            self.entries.record_moved(delta.complete_at);
        }
        let claimed = self
            .progress
            .record(interval, delta.complete_at, pending, PendingRow::join);
        for (version, claimed) in claimed {
            let PendingRow { row, subject, .. } = claimed;
            // The row may have been evicted or have expired while it waited.
            if let Some(peer) = rows.get_mut(row).and_then(|state| state.peer_mut(subject)) {
                if subject == self.owner {
                    peer.raise_version(version);
                }
                self.entries.insert(LogEntry::new(version, row, subject));
                self.first_row = Some(self.first_row.map_or(version, |first| first.min(version)));
            }
        }
    }

    /// Drops the places that rows have left, when enough have gathered.
    pub(crate) fn compact(&mut self, rows: &RowStore) {
        if !self.entries.wants_compaction() {
            return;
        }
        let (top, owner) = (self.confirmed(), self.owner);
        self.entries.compact(top, |entry| {
            let Some((_, state)) = rows.by_entry(*entry) else {
                return false;
            };
            match (entry.subject() == owner, owner == LOCAL) {
                (true, true) => state.local_version() == entry.version(),
                (true, false) => state
                    .peer(owner)
                    .is_some_and(|peer| peer.version() == entry.version()),
                (false, _) => state.peer(entry.subject()).is_some(),
            }
        });
    }

    /// A count rose without a place to show for it: a relay sent a row at a place that is claimed already,
    /// with a newer count. Should the owner die, this node has to pass it on itself. False once there are too many to
    /// wait for that.
    pub(crate) fn push_unlogged(&mut self, pending: PendingRow) -> bool {
        self.unlogged.push(pending);
        self.unlogged.len() < UNLOGGED_MAX
    }

    /// Takes out what nobody is told of under the name of its owner if that is dead.
    pub(crate) fn take_unclaimed(&mut self, rows: &RowStore) -> Vec<PendingRow> {
        let received = self.progress.take_pending().into_iter();
        let mut orphans: Vec<_> = received.filter(|pending| pending.is_raised).collect();
        orphans.append(&mut self.unlogged);
        // Claimed once, until the claim was taken back to a hole: nobody is told of these either.
        let unclaimed = self.entries.take_above(self.progress.confirmed());
        orphans.extend(unclaimed.filter_map(|entry| {
            let (row, _) = rows.by_entry(entry)?;
            Some(PendingRow {
                row,
                subject: entry.subject(),
                is_raised: true,
            })
        }));
        orphans
    }

    /// Whether something of it waits for a claim, and no relay has gone on with it for a while.
    pub(crate) fn is_orphaned(&self, now: Duration) -> bool {
        let holds_unclaimed = || self.entries.above(self.progress.confirmed()).next().is_some();
        let waits = self.progress.has_pending() || !self.unlogged.is_empty() || holds_unclaimed();
        waits && self.last_delta_at + ORPHANED_AFTER <= now
    }

    /// The row at `version` is refused, and would matter until `expires_at`.
    pub(crate) fn reject_row(&mut self, version: Version, until: UnixMillis, reason: RowRejection, wall: UnixMillis) {
        let retry_at = match reason {
            RowRejection::FutureWindow => wall.plus(FUTURE_ROW_RETRY),
            RowRejection::TableFull => wall,
        };
        let hole = self.hole.get_or_insert(Hole {
            version,
            expires_at: until,
            retry_at,
        });
        hole.version = hole.version.min(version);
        hole.expires_at = hole.expires_at.max(until);
        hole.retry_at = hole.retry_at.max(retry_at);
    }
}

/// How much is kept of one log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogSizes {
    pub(crate) entries: usize,
    /// Rows that wait beyond the claim.
    pub(crate) pending: usize,
    /// Stretches received there.
    pub(crate) ranges: usize,
    /// Rows without a place.
    pub(crate) unlogged: usize,
}

/// The logs of all replicas, by the index of their owner.
#[derive(Debug)]
pub(crate) struct ReplicaLogs {
    logs: Vec<ReplicaLog>,
    /// What is held of a log that nobody spoke of.
    empty: ReplicaLog,
    /// The earliest time at which a gap may have to be asked for.
    next_gap: Option<Duration>,
    /// When a claim was last taken back to have rows sent again.
    retracted_at: Duration,
}

impl ReplicaLogs {
    pub(crate) fn new() -> Self {
        Self {
            logs: vec![ReplicaLog::new(LOCAL)],
            empty: ReplicaLog::new(OriginIndex(u16::MAX)),
            next_gap: None,
            retracted_at: Duration::ZERO,
        }
    }

    /// What is held of the log of `owner`.
    pub(crate) fn get(&self, owner: OriginIndex) -> &ReplicaLog {
        self.logs.get(usize::from(owner.0)).unwrap_or(&self.empty)
    }

    /// See [`ReplicaLogs::get`].
    pub(crate) fn get_mut(&mut self, owner: OriginIndex) -> &mut ReplicaLog {
        let at = usize::from(owner.0);
        while self.logs.len() <= at {
            // No longer than there are replicas.
            let next = u16::try_from(self.logs.len()).expect("not above an index");
            self.logs.push(ReplicaLog::new(OriginIndex(next)));
        }
        &mut self.logs[at]
    }

    /// Nothing is left of `owner`: its index may become another's.
    pub(crate) fn forget(&mut self, owner: OriginIndex) {
        *self.get_mut(owner) = ReplicaLog::new(owner);
    }

    /// A delta of the log of `owner` came. If the owner can be asked, it is soon asked for what is missing.
    pub(crate) fn watch_gap(&mut self, owner: OriginIndex, can_request: bool, now: Duration) {
        let log = self.get_mut(owner);
        log.last_delta_at = now;
        if !log.progress.has_gap() {
            log.gap_deadline = None;
        } else if can_request && log.gap_deadline.is_none() {
            let at = now + GAP_TIMEOUT;
            log.gap_deadline = Some(at);
            self.next_gap = Some(self.next_gap.map_or(at, |next| next.min(at)));
        }
    }

    /// The owner cannot be asked any more.
    pub(crate) fn handle_death(&mut self, owner: OriginIndex) {
        self.get_mut(owner).gap_deadline = None;
    }

    /// When [`ReplicaLogs::take_gaps`] has something to give.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        self.next_gap
    }

    /// Those of the `live` owners whose logs have had a gap for too long. Each is given once.
    pub(crate) fn take_gaps(&mut self, live: &[OriginIndex], now: Duration) -> Vec<OriginIndex> {
        if self.next_gap.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let is_old = |owner: &OriginIndex| self.get(*owner).gap_deadline.is_some_and(|at| at <= now);
        let old: Vec<_> = live.iter().copied().filter(is_old).collect();
        for owner in &old {
            self.get_mut(*owner).gap_deadline = None;
        }
        self.next_gap = live.iter().filter_map(|owner| self.get(*owner).gap_deadline).min();
        old
    }

    /// Relays may repair from now on what is claimed; and logs in which no live row stands any more are nobody's concern.
    pub(crate) fn handle_tick(&mut self, owners: &[OriginIndex], rows: &RowStore) {
        let mut budget = SCANNED_MAX;
        for owner in owners {
            let log = self.get_mut(*owner);
            log.confirmed_at_tick = log.progress.confirmed();
            log.find_first_row(rows, &mut budget);
        }
    }

    /// Has refused rows of the logs of `owners` sent again if the table `has_room`, and forgets holes whose windows have
    /// ended. Returns the rows that were received beyond the holes and that no claim covers any more.
    pub(crate) fn repair_holes(
        &mut self,
        owners: &[OriginIndex],
        has_room: bool,
        now: Now,
    ) -> Vec<(OriginIndex, PendingRow)> {
        let may_retract = has_room && now.monotonic >= self.retracted_at + RETRACT_INTERVAL;
        let mut dropped = Vec::new();
        for owner in owners {
            let log = self.get_mut(*owner);
            let Some(hole) = log.hole else { continue };
            if hole.expires_at <= now.wall {
                log.hole = None;
            } else if may_retract && hole.retry_at <= now.wall {
                log.hole = None;
                let waited = log.progress.retract(hole.version.saturating_sub(1));
                let orphans = waited.into_iter().filter(|pending| pending.is_raised);
                dropped.extend(orphans.map(|pending| (*owner, pending)));
                self.retracted_at = now.monotonic;
            }
        }
        dropped
    }
}

/// Rows of one log that may wait beyond its claim: as many as the log of a node with a table of `capacity` rows
/// has places, since a stretch that was compacted counts only as a whole.
fn pending_max(capacity: usize) -> usize {
    2 * (capacity + COMPACT_MIN)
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
        log.progress
            .record(Interval { after: 1, to: 2 }, 2, Vec::new(), PendingRow::join);
        assert_eq!((log.confirmed(), log.complete_at(0, 1)), (2, 2));
    }
}
