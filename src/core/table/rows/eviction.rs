//! Makes room in a full table (docs/internals/adr/0048).
//!
//! Rows of ended windows are evicted first. If there are none, a row with a small count is evicted from one of the largest
//! groups, so a rule with many keys does not displace a rule with few. Rows in bounded mode cannot be evicted. If such rows
//! fill the table, other groups use a reserve of slots.
//!
//! The meter rows of usage reports displace other rows until they fill seven eighths of the table. Only then are they evicted,
//! and only by other meter rows.

use std::sync::atomic::Ordering::Relaxed;

use smallvec::SmallVec;
use weir_rules::{CompanionKind, UnixMillis};

use super::{INSERT_RETRIES_MAX, Rows};
use crate::table::capacity_loss::CapacityLoss;
use crate::table::companions::is_meter;
use crate::table::storage::group::{GroupGuard, RowGroup};
use crate::table::storage::index::{BucketPair, IndexEntry};
use crate::table::storage::slot::{RowCounts, SlotState};

/// The number of slots sampled for an eviction, in addition to those in the new key's index buckets.
///
/// In a full table, about 25 of these slots hold a row. In the median case, the smallest of 25 rows is among the smallest 3% of
/// all rows.
const EVICTION_SAMPLE_SLOTS: u32 = 32;
/// The maximum number of samples for one eviction. Sampling repeats to make up for the meter rows that it finds.
const EVICTION_SAMPLES_MAX: u32 = 8;

/// A live row without reservations.
pub(super) struct UnreservedRow {
    pub(super) state: SlotState,
    pub(super) group: GroupGuard,
    counts: RowCounts,
}

/// A row that is considered for eviction.
#[derive(Clone, Copy)]
struct Candidate {
    slot: u32,
    group_index: u32,
    group_rows: u32,
    is_window_current: bool,
    /// Whether the row cannot be evicted before its window ends.
    is_pinned: bool,
    /// Whether a usage report still needs the row.
    is_meter: bool,
    /// Whether the row has just replaced another. Its count may be unsent, and its first request may still wait for a lease.
    is_new: bool,
    /// Whether a request is known to wait for the row's lease, which an eviction would void.
    has_waiters: bool,
    retention_priority: u64,
}

type Candidates = SmallVec<[Candidate; 48]>;

/// The row chosen for eviction.
#[derive(Clone, Copy)]
struct Victim {
    slot: u32,
    /// Whether the row should be spared if possible. This is true if its window is current and its group has at most half as
    /// many rows as the largest group.
    is_in_protected_group: bool,
}

impl Rows {
    /// Frees capacity for one more row of `group` in a full table. Returns false if that is impossible.
    pub(super) fn make_room(&self, group: &RowGroup, buckets: BucketPair, now: UnixMillis) -> bool {
        for _ in 0..INSERT_RETRIES_MAX {
            let mut candidates = self.candidates(self.bucket_slots(buckets), now);
            if candidates.iter().all(|row| row.is_window_current) {
                self.add_samples(&mut candidates, group, now);
            }
            let victim = self.choose_idle_victim(&mut candidates, group);
            if victim.is_none_or(|victim| victim.is_in_protected_group) && self.take_spare_slot(group) {
                return true;
            }
            match victim {
                Some(victim) if self.evict(victim.slot, now) => {
                    // The new row replaces the victim, so `live_count` does not change.
                    self.slots[victim.slot].vacate();
                    return true;
                }
                None if group.has_bounded_mode_rows() => return false,
                // Retry with a new sample. If evictable rows are rare, one sample can miss all of them.
                _ => {}
            }
        }
        false
    }

    /// Adds about as many rows that may make room for `new_group` as one sample has in a table without meter rows.
    fn add_samples(&self, candidates: &mut Candidates, new_group: &RowGroup, now: UnixMillis) {
        candidates.extend(self.candidates(self.sample_slots(), now));
        if self.replaces_meter_row(new_group) {
            return;
        }
        let wanted = candidates.len() * 3 / 4;
        for _ in 1..EVICTION_SAMPLES_MAX {
            candidates.retain(|row| !row.is_meter);
            if candidates.len() >= wanted {
                break;
            }
            candidates.extend(self.candidates(self.sample_slots(), now));
        }
    }

    /// Returns whether a new row of `group` must replace a meter row, so that limits keep some of the table.
    fn replaces_meter_row(&self, group: &RowGroup) -> bool {
        is_meter(group.rule) && self.meter_count.load(Relaxed) >= self.rows_max / 8 * 7
    }

    /// Evicts a row from the full index `buckets`. Returns false if none may be evicted.
    pub(super) fn make_room_in_index(&self, group: &RowGroup, buckets: BucketPair, now: UnixMillis) -> bool {
        let victim = self.choose_idle_victim(&mut self.candidates(self.bucket_slots(buckets), now), group);
        if let Some(victim) = victim
            && self.evict(victim.slot, now)
        {
            self.free_slot(victim.slot);
        }
        victim.is_some()
    }

    /// Takes capacity for one row from the reserve, which is an eighth of the table's capacity. Succeeds only while `group` is
    /// smaller than the remaining reserve, so no single group exhausts it (dynamic thresholds, Choudhury and Hahne 1998).
    fn take_spare_slot(&self, group: &RowGroup) -> bool {
        let most = self.rows_max + self.rows_max / 8;
        let one_more = |live: u32| (live + group.len() <= most).then_some(live + 1);
        self.live_count.try_update(Relaxed, Relaxed, one_more).is_ok()
    }

    /// Chooses a row to evict, preferring rows without waiting requests. Checking for waiting requests takes a lock, so only
    /// the chosen row is checked, not every candidate.
    fn choose_idle_victim(&self, candidates: &mut [Candidate], new_group: &RowGroup) -> Option<Victim> {
        loop {
            let victim = self.choose_victim(candidates, new_group)?;
            let row = self.row_ref(victim.slot, self.slots[victim.slot].state());
            let unmarked = candidates
                .iter_mut()
                .find(|one| one.slot == victim.slot && !one.has_waiters);
            match unmarked.filter(|_| row.is_some_and(|row| self.watcher.is_watched(row))) {
                Some(candidate) => candidate.has_waiters = true,
                None => return Some(victim),
            }
        }
    }

    fn choose_victim(&self, candidates: &[Candidate], new_group: &RowGroup) -> Option<Victim> {
        let evicts_meter = self.replaces_meter_row(new_group);
        let current = candidates
            .iter()
            .filter(|row| row.is_window_current && row.is_meter == evicts_meter);
        let own_rows = if is_meter(new_group.rule) == evicts_meter {
            new_group.len()
        } else {
            0
        };
        let largest = current.map(|row| row.group_rows).fold(own_rows, u32::max);
        // One evicted row makes a report incomplete, so only the largest report loses any.
        let is_small = |rows: u32| {
            if evicts_meter {
                rows < largest
            } else {
                rows <= largest / 2
            }
        };
        // Bounded mode rows are pinned (not evictable). A new one may evict another row only while pinned rows fill less than
        // three quarters of the table.
        let may_displace =
            !new_group.has_bounded_mode_rows() || pinned_row_count(candidates) < self.rows_max / 4 * 3;
        let allowed = |row: &&Candidate| {
            !row.is_window_current || may_displace && !row.is_pinned && row.is_meter == evicts_meter
        };
        let is_protected = |row: &Candidate| row.is_window_current && is_small(row.group_rows);
        let rank = |row: &&Candidate| {
            let is_foreign = is_protected(row) && row.group_index != new_group.index();
            let is_ban = row.retention_priority == u64::MAX;
            (
                row.is_window_current,
                is_ban,
                is_protected(row),
                is_foreign,
                row.has_waiters,
                row.is_new,
                row.retention_priority,
            )
        };
        let weakest = candidates.iter().filter(allowed).min_by_key(rank);
        weakest.map(|row| Victim {
            slot: row.slot,
            is_in_protected_group: is_protected(row),
        })
    }

    fn bucket_slots(&self, buckets: BucketPair) -> impl Iterator<Item = u32> + '_ {
        let entries = self.index.entries(buckets).map(|(_, entry)| entry);
        let confirmed = entries.filter(|entry| !entry.is_vacant() && !entry.is_pending());
        confirmed.map(IndexEntry::slot)
    }

    fn sample_slots(&self) -> impl Iterator<Item = u32> + use<> {
        let used = self.slots.in_use();
        let cursor = &self.eviction_sample_cursor;
        let start = cursor.fetch_add(EVICTION_SAMPLE_SLOTS, Relaxed);
        (0..EVICTION_SAMPLE_SLOTS.min(used)).map(move |step| start.wrapping_add(step) % used)
    }

    fn candidates(&self, slots: impl Iterator<Item = u32>, now: UnixMillis) -> Candidates {
        let evictions = self.evicted_count();
        let candidate = |slot: u32| {
            let UnreservedRow { group, counts, .. } = self.unreserved_row(slot)?;
            let (group_rows, is_current) = (group.len(), group.expires_at() > now);
            let age = self.slots[slot].evictions_since_insert(evictions);
            Some(Candidate {
                slot,
                group_index: group.index(),
                group_rows,
                is_window_current: is_current,
                is_pinned: is_current && group.has_bounded_mode_rows(),
                is_meter: is_current && is_meter(group.rule),
                is_new: age.is_some_and(|age| age < group_rows / 4),
                has_waiters: false,
                retention_priority: group.eviction_priority(counts, now),
            })
        };
        slots.filter_map(candidate).collect()
    }

    /// Returns the row in `slot`, unless there is none or a decision holds a reservation in it.
    pub(super) fn unreserved_row(&self, slot: u32) -> Option<UnreservedRow> {
        let row = &self.slots[slot];
        let state = row.state();
        if !state.is_live() || state.reserved_hits() > 0 {
            return None;
        }
        let counts = row.counts(state);
        let group = self.groups.get_by_index(row.group_index());
        let group = group.filter(|_| row.has_same_row(state))?;
        Some(UnreservedRow { state, group, counts })
    }

    /// Evicts the row in `slot`, and leaves the slot to the caller. Returns false if the row has changed meanwhile.
    fn evict(&self, slot: u32, now: UnixMillis) -> bool {
        let Some(UnreservedRow { state, group, counts }) = self.unreserved_row(slot) else {
            return false;
        };
        let is_current = group.expires_at() > now;
        if is_current && group.has_bounded_mode_rows() || !self.remove(slot, state, &group, is_current) {
            return false;
        }
        self.evicted_count.fetch_add(1, Relaxed);
        if is_current {
            self.capacity_losses
                .add_row(CapacityLoss::CounterEvicted, group.rule, group.window);
            if group.rule.companion_row_kind() == Some(CompanionKind::BucketLevel)
                && group.eviction_priority(counts, now) > 0
            {
                self.evicted_level_count.fetch_add(1, Relaxed);
            }
        }
        true
    }
}

/// Returns the total number of rows in the bounded mode groups that appear in `candidates`.
fn pinned_row_count(candidates: &[Candidate]) -> u32 {
    let pinned = candidates.iter().filter(|row| row.is_pinned);
    let mut groups: SmallVec<[_; 48]> = pinned.map(|row| (row.group_index, row.group_rows)).collect();
    groups.sort_unstable();
    groups.dedup_by_key(|(group, _)| *group);
    groups.iter().map(|(_, rows)| rows).sum()
}
