//! The received part of each replica's version log, and its gaps.
//!
//! Rows may be refused, or come before what stands in front of them. What this node claims to hold of a log
//! never reaches beyond such a hole, and what it took in without a claim is remembered, so that somebody passes it on
//! when the log's owner dies.

use std::time::Duration;

use weir_rules::{Now, UnixMillis};

use super::progress::Progress;
use super::version_log::{COMPACT_MIN, LogEntry, OriginIndex, VersionLog};
use crate::gossip::codec::{Delta, DigestEntry, Interval, Received, Version};
use crate::gossip::rows::origin::{OWN, Origin};
use crate::gossip::rows::store::RowStore;
use crate::table::RowRef;

/// A stretch received out of order waits so long for what is in front of it before the owner is asked:
/// reordering on one path is shorter, and a tick is longer.
const GAP_PATIENCE: Duration = Duration::from_millis(3);

/// Relays answer every tick: one that has said nothing of a dead log for so long has nothing to add.
const ORPHANED_AFTER: Duration = Duration::from_secs(1);

/// Loose rows of one log; above this they are adopted without waiting for the owner to die.
const LOOSE_MAX: usize = 4096;

/// Places looked at in one tick for a live row: a millisecond, when a window with so many has just ended.
const PASSED_MAX: usize = 1 << 16;

/// Received stretches named in a digest, a log.
const RECEIVED_MAX: usize = 16;

/// Rows that were refused for want of room are asked for again at most this often.
const RETREAT_GAP: Duration = Duration::from_secs(1);

/// A row refused because its window starts too far ahead is asked for again after so long.
const FUTURE_RETRY: Duration = Duration::from_secs(10);

/// What waits for its place in a log: a row, and whose count it carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Waiting {
    pub(crate) row: RowRef,
    pub(crate) subject: OriginIndex,
    /// Its count rose when it came. Otherwise it was held before, and whatever covers it since still does.
    pub(crate) raised: bool,
}

impl Waiting {
    /// The same place received twice.
    fn join(self, newer: Self) -> Self {
        Self {
            raised: self.raised || newer.raised,
            ..newer
        }
    }
}

/// Why a row found no place here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// Its window starts too far in the future.
    Early,
    /// The table has no row to evict.
    Full,
}

/// Rows of a log that this node could not take in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Hole {
    /// The lowest version lost.
    at: Version,
    /// When nothing in the hole can matter any more.
    until: UnixMillis,
    /// When asking for it again may help.
    retry_at: UnixMillis,
}

/// One replica's log, as far as it is held here.
#[derive(Debug)]
pub(crate) struct HeldLog {
    owner: OriginIndex,
    /// Which row stands where.
    places: VersionLog,
    /// How far it is held, and what was received beyond. Of our own log that is `top`.
    progress: Progress<Waiting>,
    /// The newest version of our own log; unused for others.
    top: Version,
    /// The claim as of the last tick: relays wait that long before they repair for a live owner.
    settled: Version,
    /// The first place at which a live row stands, as of the last tick or of what came since.
    first_row: Option<Version>,
    hole: Option<Hole>,
    /// Rows whose count rose without a place in the log to show for it.
    loose: Vec<Waiting>,
    /// When the last delta of it came, from whomever.
    last_delta: Duration,
    /// When to ask its owner for what is missing in front of a received stretch.
    gap_at: Option<Duration>,
}

impl HeldLog {
    fn new(owner: OriginIndex) -> Self {
        Self {
            owner,
            places: VersionLog::default(),
            progress: Progress::default(),
            top: 0,
            settled: 0,
            first_row: None,
            hole: None,
            loose: Vec::new(),
            last_delta: Duration::ZERO,
            gap_at: None,
        }
    }

    /// Up to where it is claimed; of our own log, the newest version.
    pub(crate) fn held(&self) -> Version {
        if self.owner == OWN {
            self.top
        } else {
            self.progress.confirmed()
        }
    }

    /// Up to where nothing is missing: in front of a hole.
    pub(crate) fn held_whole(&self) -> Version {
        self.before_hole(self.held())
    }

    /// What this node may send of it: all of its own, of a dead owner's what it holds, and of a live one's
    /// what it has held for a tick, since the owner repairs the rest itself. Never across a hole.
    pub(crate) fn relayable(&self, owner_lives: bool) -> Version {
        let held = self.held();
        let given = if self.owner != OWN && owner_lives {
            self.settled.min(held)
        } else {
            held
        };
        self.before_hole(given)
    }

    /// What is relayed, none if it is cut short by a hole and rows may have left it for a place beyond:
    /// nobody can claim that.
    pub(crate) fn relayed_whole(&self, owner_lives: bool) -> Version {
        let given = self.relayable(owner_lives);
        let is_whole = self.hole.is_none() || self.places.complete_at(0, given, self.held()) <= given;
        if is_whole { given } else { 0 }
    }

    fn before_hole(&self, limit: Version) -> Version {
        self.hole
            .map_or(limit, |hole| limit.min(hole.at.saturating_sub(1)))
    }

    /// The lowest version known to be lost here.
    pub(crate) fn hole_at(&self) -> Option<Version> {
        self.hole.map(|hole| hole.at)
    }

    /// Whether rows stand in it up to `version`.
    pub(crate) fn has_places_up_to(&self, version: Version) -> bool {
        let first = self.places.above(0).next();
        first.is_some_and(|first| first.version() <= version)
    }

    /// Entries; rows that wait beyond the claim; stretches received there; rows without a place.
    pub(crate) fn sizes(&self) -> LogSizes {
        LogSizes {
            entries: self.places.above(0).count(),
            pending: self.progress.pending(),
            received: self.progress.received(usize::MAX).len(),
            loose: self.loose.len(),
        }
    }

    /// What a digest says of it. Nothing of a dead replica's log in which no live row stands, which is nobody's concern
    /// any more; and what a digest does not list is not held at all. So all must be listed that others give as long as
    /// it is not: rows that the owner counted itself, and those that it had adopted.
    pub(crate) fn digest_entry(&self, owner: &Origin) -> Option<DigestEntry> {
        let is_worth_telling = if self.owner == OWN {
            self.top > 0
        } else {
            let matters = owner.is_live() || self.carries_rows() || self.hole.is_some();
            self.progress.confirmed() > 0 && matters || !self.progress.received(1).is_empty()
        };
        is_worth_telling.then(|| self.describe(owner))
    }

    /// Whether a live row stands in what is claimed of it.
    pub(crate) fn carries_rows(&self) -> bool {
        self.first_row.is_some()
    }

    /// When the last delta of it came, from whomever.
    pub(crate) fn last_delta(&self) -> Duration {
        self.last_delta
    }

    /// How many of its versions up to `to` are here, claimed or not.
    pub(crate) fn received_of(&self, to: Version) -> Version {
        self.progress.received_of(to)
    }

    /// Looks where the first live row stands by now, at as many places as are `left`. Those before it are gone for good, so
    /// each is passed once.
    fn find_first_row(&mut self, rows: &RowStore, left: &mut usize) {
        let Some(from) = self.first_row else { return };
        for entry in self.places.above(from.saturating_sub(1)) {
            if *left == 0 || rows.at(entry).is_some() {
                self.first_row = Some(entry.version());
                return;
            }
            *left -= 1;
        }
        self.first_row = None;
    }

    /// Returns its digest entry, whether or not a live row stands in it.
    pub(crate) fn describe(&self, owner: &Origin) -> DigestEntry {
        DigestEntry {
            log: owner.id().clone(),
            confirmed: self.held(),
            received: self.progress.received(RECEIVED_MAX),
        }
    }

    /// What its owner is asked for: the digest entry that names the gap. `None` if it was filled meanwhile.
    pub(crate) fn describe_gap(&self, owner: &Origin) -> Option<DigestEntry> {
        self.progress.has_gap().then(|| self.describe(owner))
    }

    /// The entries above `after`, ascending.
    pub(crate) fn above(&self, after: Version) -> impl Iterator<Item = LogEntry> {
        self.places.above(after)
    }

    /// The version up to which it must be held for the stretch `(after, to]` to be whole.
    pub(crate) fn complete_at(&self, after: Version, to: Version) -> Version {
        self.places.complete_at(after, to, self.held_whole())
    }

    /// Returns whether the last version of `interval` has not been received.
    pub(crate) fn lacks_end_of(&self, interval: Interval) -> bool {
        self.received_of(interval.to) == self.received_of(interval.to.saturating_sub(1))
    }

    /// Gives `row`, with the count of `subject`, the next version of our own log.
    pub(crate) fn append(&mut self, row: RowRef, subject: OriginIndex) -> Version {
        self.top += 1;
        self.places.insert(LogEntry::new(self.top, row, subject));
        self.top
    }

    /// Whether the stretch of `delta` can be claimed, or wait to be, here where the table holds `capacity` rows. What
    /// was received further beyond the claim is given up for it; what of that counts for something is returned.
    pub(crate) fn make_room(&mut self, delta: &Delta, capacity: u32) -> (bool, Vec<Waiting>) {
        let pending_max = pending_max(capacity as usize);
        let versions: Vec<_> = delta.rows.iter().map(|row| row.version).collect();
        let stretch = Received {
            interval: delta.interval,
            complete_at: delta.complete_at,
        };
        let mut given_up = self.progress.make_room(stretch, &versions, pending_max);
        given_up.retain(|waiting| waiting.raised);
        let has_room = self.progress.has_room(stretch, &versions, pending_max);
        (has_room, given_up)
    }

    /// Claims the stretch of `delta` once all in front of it is held, with the rows of it that are `waiting`.
    pub(crate) fn claim(&mut self, delta: &Delta, waiting: Vec<(Version, Waiting)>, rows: &mut RowStore) {
        let interval = delta.interval;
        // The row of an empty position can be anywhere up to `complete_at`, also in a later delta.
        if interval.to - interval.after != delta.rows.len() as u64 {
            self.places.note_moved(delta.complete_at);
        }
        let claimed = self
            .progress
            .record(interval, delta.complete_at, waiting, Waiting::join);
        for (version, claimed) in claimed {
            let Waiting { row, subject, .. } = claimed;
            // The row may have been evicted or have expired while it waited.
            if let Some(peer) = rows.get_mut(row).and_then(|state| state.peer_mut(subject)) {
                if subject == self.owner {
                    peer.stands_at(version);
                }
                self.places.insert(LogEntry::new(version, row, subject));
                self.first_row = Some(self.first_row.map_or(version, |first| first.min(version)));
            }
        }
    }

    /// Drops the places that rows have left, when enough have gathered.
    pub(crate) fn compact(&mut self, rows: &RowStore) {
        if !self.places.wants_compaction() {
            return;
        }
        let (top, owner) = (self.held(), self.owner);
        self.places.compact(top, |entry| {
            let Some((_, state)) = rows.at(*entry) else {
                return false;
            };
            match (entry.subject() == owner, owner == OWN) {
                (true, true) => state.own_version() == entry.version(),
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
    pub(crate) fn hold_loose(&mut self, waiting: Waiting) -> bool {
        self.loose.push(waiting);
        self.loose.len() < LOOSE_MAX
    }

    /// Takes out what nobody is told of under the name of its owner if that is dead.
    pub(crate) fn take_untold(&mut self, rows: &RowStore) -> Vec<Waiting> {
        let pending = self.progress.take_pending().into_iter();
        let mut untold: Vec<_> = pending.filter(|waiting| waiting.raised).collect();
        untold.append(&mut self.loose);
        // Claimed once, until the claim was taken back to a hole: nobody is told of these either.
        let unclaimed = self.places.take_above(self.progress.confirmed());
        untold.extend(unclaimed.filter_map(|entry| {
            let (row, _) = rows.at(entry)?;
            Some(Waiting {
                row,
                subject: entry.subject(),
                raised: true,
            })
        }));
        untold
    }

    /// Whether something of it waits for a claim, and no relay has gone on with it for a while.
    pub(crate) fn is_orphaned(&self, now: Duration) -> bool {
        let holds_unclaimed = || self.places.above(self.progress.confirmed()).next().is_some();
        let waits = self.progress.has_pending() || !self.loose.is_empty() || holds_unclaimed();
        waits && self.last_delta + ORPHANED_AFTER <= now
    }

    /// The row at `version` is refused, and would matter until `until`.
    pub(crate) fn refuse(&mut self, version: Version, until: UnixMillis, why: Refusal, wall: UnixMillis) {
        let retry_at = match why {
            Refusal::Early => wall.plus(FUTURE_RETRY),
            Refusal::Full => wall,
        };
        let hole = self.hole.get_or_insert(Hole {
            at: version,
            until,
            retry_at,
        });
        hole.at = hole.at.min(version);
        hole.until = hole.until.max(until);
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
    pub(crate) received: usize,
    /// Rows without a place.
    pub(crate) loose: usize,
}

/// The logs of all replicas, by the index of their owner.
#[derive(Debug)]
pub(crate) struct HeldLogs {
    logs: Vec<HeldLog>,
    /// What is held of a log that nobody spoke of.
    nothing: HeldLog,
    /// The earliest time at which a gap may have to be asked for.
    next_gap: Option<Duration>,
    /// When a claim was last taken back to have rows sent again.
    retreated: Duration,
}

impl HeldLogs {
    pub(crate) fn new() -> Self {
        Self {
            logs: vec![HeldLog::new(OWN)],
            nothing: HeldLog::new(OriginIndex(u16::MAX)),
            next_gap: None,
            retreated: Duration::ZERO,
        }
    }

    /// What is held of the log of `owner`.
    pub(crate) fn of(&self, owner: OriginIndex) -> &HeldLog {
        self.logs.get(usize::from(owner.0)).unwrap_or(&self.nothing)
    }

    /// See [`HeldLogs::of`].
    pub(crate) fn of_mut(&mut self, owner: OriginIndex) -> &mut HeldLog {
        let at = usize::from(owner.0);
        while self.logs.len() <= at {
            // No longer than there are replicas.
            let next = u16::try_from(self.logs.len()).expect("not above an index");
            self.logs.push(HeldLog::new(OriginIndex(next)));
        }
        &mut self.logs[at]
    }

    /// Nothing is left of `owner`: its index may become another's.
    pub(crate) fn forget(&mut self, owner: OriginIndex) {
        *self.of_mut(owner) = HeldLog::new(owner);
    }

    /// A delta of the log of `owner` came. If the owner can be asked, it is soon asked for what is missing.
    pub(crate) fn watch_gap(&mut self, owner: OriginIndex, can_ask: bool, now: Duration) {
        let log = self.of_mut(owner);
        log.last_delta = now;
        if !log.progress.has_gap() {
            log.gap_at = None;
        } else if can_ask && log.gap_at.is_none() {
            let at = now + GAP_PATIENCE;
            log.gap_at = Some(at);
            self.next_gap = Some(self.next_gap.map_or(at, |next| next.min(at)));
        }
    }

    /// The owner cannot be asked any more.
    pub(crate) fn handle_death(&mut self, owner: OriginIndex) {
        self.of_mut(owner).gap_at = None;
    }

    /// When [`HeldLogs::take_gaps`] has something to give.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        self.next_gap
    }

    /// Those of the `live` owners whose logs have had a gap for too long. Each is given once.
    pub(crate) fn take_gaps(&mut self, live: &[OriginIndex], now: Duration) -> Vec<OriginIndex> {
        if self.next_gap.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let is_old = |owner: &OriginIndex| self.of(*owner).gap_at.is_some_and(|at| at <= now);
        let old: Vec<_> = live.iter().copied().filter(is_old).collect();
        for owner in &old {
            self.of_mut(*owner).gap_at = None;
        }
        self.next_gap = live.iter().filter_map(|owner| self.of(*owner).gap_at).min();
        old
    }

    /// Relays may repair from now on what is claimed; and logs in which no live row stands any more are nobody's concern.
    pub(crate) fn settle_claims(&mut self, owners: &[OriginIndex], rows: &RowStore) {
        let mut left = PASSED_MAX;
        for owner in owners {
            let log = self.of_mut(*owner);
            log.settled = log.progress.confirmed();
            log.find_first_row(rows, &mut left);
        }
    }

    /// Has refused rows of the logs of `owners` sent again if the table `has_room`, and forgets holes whose windows have
    /// ended. Returns the rows that were received beyond the holes and that no claim covers any more.
    pub(crate) fn mend_holes(
        &mut self,
        owners: &[OriginIndex],
        has_room: bool,
        now: Now,
    ) -> Vec<(OriginIndex, Waiting)> {
        let may_retreat = has_room && now.monotonic >= self.retreated + RETREAT_GAP;
        let mut given_up = Vec::new();
        for owner in owners {
            let log = self.of_mut(*owner);
            let Some(hole) = log.hole else { continue };
            if hole.until <= now.wall {
                log.hole = None;
            } else if may_retreat && hole.retry_at <= now.wall {
                log.hole = None;
                let waited = log.progress.retreat(hole.at.saturating_sub(1));
                let untold = waited.into_iter().filter(|waiting| waiting.raised);
                given_up.extend(untold.map(|waiting| (*owner, waiting)));
                self.retreated = now.monotonic;
            }
        }
        given_up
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
        let mut log = HeldLog::new(OriginIndex(1));
        log.claim(&delta, Vec::new(), &mut RowStore::default());
        log.progress
            .record(Interval { after: 1, to: 2 }, 2, Vec::new(), Waiting::join);
        assert_eq!((log.held(), log.complete_at(0, 1)), (2, 2));
    }
}
