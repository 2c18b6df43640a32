//! Lookup, creation and removal of rows.
//!
//! Owns the mapping from slots to rows, and keeps a group alive while it has rows. The creator of a row receives it before it
//! is live ([`PendingRow`]), because its initial tokens are decided elsewhere.
//!
//! # Why a key never has two live rows
//! A thread that creates a row adds it to the index as *pending*, then scans the key's buckets for duplicates, and activates
//! the row only after a scan without any. Let X and Y be two entries of one key, X at the lower position, and suppose both were
//! confirmed with neither removed in between. Both threads stored their entry and then scanned (all SeqCst), so at least one
//! saw the other's entry.
//! - If Y saw X, pending at a lower position or confirmed, Y withdraws. So X saw Y, and Y's scan came first.
//! - X waits while Y is pending, and scans again. Once Y is confirmed, X withdraws.
//!
//! So one of them withdrew. A thread waits only for duplicates at higher positions, so the thread that waits for the highest
//! can proceed; and a lookup waits only for threads that insert or remove its key. The gossip thread delays neither for longer
//! than it takes to create or evict one row.
//!
//! # Why a recreated row starts no lower than it ended
//! An evicted row is marked dead, then its group records its count, then its entry is cleared. A thread that recreates the row
//! reads the record after a scan that found no entry of its key; that scan read the clearing store or a later one, so the count
//! has been recorded.
//!
//! # Why a row never gets its share twice
//! A row that had tokens is removed only after its window has ended: a group is marked bounded before any of its rows has
//! tokens, and a thread that removes a row checks that mark after reading the state that it then marks dead. Before that, it
//! records the end of the window (`token_window_cutoff_ms`), and no row of a window that ended by then receives tokens. As with an
//! evicted count, a thread whose scan found no entry sees that record. All code that assigns tokens checks
//! [`Rows::may_have_tokens`] first.

pub(super) mod busiest;
mod changes;
mod eviction;
mod reset_filter;

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU32, AtomicU64};

use weir_rules::{KeyHash, UnixMillis, Window};

use super::capacity_loss::{CapacityLoss, CapacityLosses};
use super::companions::is_meter;
use super::storage::changed_list::ChangedSlotList;
use super::storage::group::{GroupGuard, RowGroup, RowGroups};
use super::storage::index::{BucketPair, EntryPosition, RowIndex};
use super::storage::slot::{AdmitResult, CountMode, RowAdmitRequest, RowCounts, Slot, SlotState};
use super::storage::slot_array::SlotArray;
use super::storage::slot_set::SlotSet;
use super::view::{RowRef, RowWatcher};
use busiest::RemovedRows;
use changes::Rescan;
use eviction::UnreservedRow;
use reset_filter::ResetFilter;

/// All rows of the table, with their index and groups.
pub(super) struct Rows {
    slots: SlotArray,
    index: RowIndex,
    groups: RowGroups,
    changed_rows: ChangedSlotList,
    rescan: Rescan,
    /// The slots whose rows have had an explicit lease.
    pub(super) leased_slots: SlotSet,
    reset_filter: ResetFilter,
    pub(super) watcher: Arc<dyn RowWatcher>,
    pub(super) removed: Box<RemovedRows>,
    /// The number of rows that are live or being created.
    live_count: AtomicU32,
    /// The number of live rows of usage reports.
    meter_count: AtomicU32,
    rows_max: u32,
    /// Rows of windows that ended by this time (Unix milliseconds) receive no tokens.
    token_window_cutoff_ms: AtomicU64,
    /// The lower bound of the range of window end times that [`Rows::retain_ended_windows`] exempts from sweeps.
    retained_window_end_min: AtomicU64,
    retained_window_end_max: AtomicU64,
    evicted_count: AtomicU64,
    evicted_level_count: AtomicU64,
    capacity_losses: CapacityLosses,
    eviction_sample_cursor: AtomicU32,
    sweep_cursor: AtomicU32,
}

/// The slot of a row that was live at the time of the lookup, and whether the lookup created it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocatedRow {
    pub(crate) slot: u32,
    pub(crate) created: bool,
}

/// The reason why a row could not be created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InsertError {
    /// The group has expired and was closed. The caller must look it up again.
    GroupClosed,
    /// The table is full, and no row may be evicted.
    Full,
}

/// The maximum number of times that an insertion retries after a race with another thread.
const INSERT_RETRIES_MAX: u32 = 64;
/// The maximum number of rows in a table. Slot numbers then fit in an index entry, with one bit to spare.
const ROWS_MAX: u32 = 1 << 29;

impl Rows {
    /// Allocates `rows` rows, but at least 64, so that the rows of one decision never evict each other.
    pub(super) fn new(rows: u32, watcher: Arc<dyn RowWatcher>) -> Self {
        let rows = rows.clamp(64, ROWS_MAX);
        let slots = SlotArray::new(rows);
        Self {
            leased_slots: SlotSet::new(slots.len()),
            slots,
            index: RowIndex::new(rows),
            groups: RowGroups::new(),
            changed_rows: ChangedSlotList::new(),
            rescan: Rescan::default(),
            reset_filter: ResetFilter::new(rows),
            watcher,
            removed: Box::default(),
            live_count: AtomicU32::new(0),
            meter_count: AtomicU32::new(0),
            rows_max: rows,
            token_window_cutoff_ms: AtomicU64::new(0),
            retained_window_end_min: AtomicU64::new(0),
            retained_window_end_max: AtomicU64::new(0),
            evicted_count: AtomicU64::new(0),
            evicted_level_count: AtomicU64::new(0),
            capacity_losses: CapacityLosses::default(),
            eviction_sample_cursor: AtomicU32::new(0),
            sweep_cursor: AtomicU32::new(0),
        }
    }

    // Lookup.

    /// Returns the slot and state of the live row of `fingerprint`.
    #[inline]
    pub(super) fn locate(&self, fingerprint: u128) -> Option<(u32, SlotState)> {
        let [home, second_home] = self.slots.home_slots(fingerprint);
        // Five of six rows are in their first home slots, and almost all others in their second. Prefetching the second avoids
        // another cache miss.
        self.slots.prefetch(second_home);
        self.slots.find_in_home_slots(home, fingerprint).or_else(|| {
            // Only the remaining rows and new keys need the index.
            self.index.prefetch(self.index.buckets_of(fingerprint));
            self.slots
                .find_in_home_slots(second_home, fingerprint)
                .or_else(|| self.locate_in_index(fingerprint))
        })
    }

    /// Looks up a row that is not in its home slots through the index.
    fn locate_in_index(&self, fingerprint: u128) -> Option<(u32, SlotState)> {
        let buckets = self.index.buckets_of(fingerprint);
        let mut backoff = Backoff::default();
        loop {
            match self.probe(buckets, fingerprint) {
                ProbeResult::Live(slot, state) => return Some((slot, state)),
                ProbeResult::Absent => return None,
                ProbeResult::Busy => backoff.wait(),
            }
        }
    }

    #[inline]
    fn probe(&self, buckets: BucketPair, fingerprint: u128) -> ProbeResult {
        for (_, entry) in self.index.entries_matching_tag(buckets) {
            let slot = &self.slots[entry.slot()];
            let state = slot.state();
            if !slot.matches(fingerprint) {
                continue;
            }
            // The entry is pending, or its row is dead and the entry is about to be cleared.
            if entry.is_pending() || !state.is_live() {
                return ProbeResult::Busy;
            }
            return ProbeResult::Live(entry.slot(), state);
        }
        ProbeResult::Absent
    }

    pub(super) fn map_index(&self) {
        self.index.map_pages();
    }

    /// Prefetches the home slots of `fingerprint`.
    #[inline]
    pub(super) fn prefetch(&self, fingerprint: u128) {
        for home in self.slots.home_slots(fingerprint) {
            self.slots.prefetch(home);
        }
    }

    /// Returns a reference to the live row of `fingerprint`.
    pub(super) fn find(&self, fingerprint: u128) -> Option<RowRef> {
        self.find_with_counts(fingerprint).map(|(row, _)| row)
    }

    /// Returns the live row of `fingerprint` and its counts.
    pub(super) fn find_with_counts(&self, fingerprint: u128) -> Option<(RowRef, RowCounts)> {
        while let Some((slot, state)) = self.locate(fingerprint) {
            let counts = self.slots[slot].counts(state);
            if let Some(row) = self.row_ref(slot, state) {
                return Some((row, counts));
            }
        }
        None
    }

    /// Returns a reference to the row that `state` was read from, if it still occupies `slot`.
    fn row_ref(&self, slot: u32, state: SlotState) -> Option<RowRef> {
        let row = &self.slots[slot];
        let epoch = row.reuse_epoch();
        row.has_same_row(state).then_some(RowRef { slot, epoch })
    }

    fn resolve(&self, row: RowRef) -> Option<(&Slot, SlotState)> {
        let slot = self.slots.get(row.slot)?;
        let state = slot.state();
        (state.is_live() && slot.reuse_epoch() == row.epoch).then_some((slot, state))
    }

    // Counting.

    /// Tries to admit the hits of `request` in its row. Returns `None` if the row does not exist.
    #[inline(always)]
    pub(super) fn admit(&self, request: &RowAdmitRequest, counting: CountMode) -> Option<(u32, AdmitResult)> {
        let (slot, _) = self.locate(request.fingerprint)?;
        let result = self.slots[slot].admit(request, counting);
        (result != AdmitResult::RowRemoved).then_some((slot, result))
    }

    /// Returns the slot at an index that is known to be valid.
    #[inline]
    pub(super) fn slot(&self, slot: u32) -> &Slot {
        &self.slots[slot]
    }

    /// Returns all slots, including vacant ones.
    #[cfg(test)]
    pub(super) fn slots(&self) -> impl Iterator<Item = &Slot> + Clone {
        (0..).map_while(|slot| self.slots.get(slot))
    }

    /// Returns the slot of `row`, if the row is still live.
    pub(super) fn slot_of(&self, row: RowRef) -> Option<&Slot> {
        self.resolve(row).map(|(slot, _)| slot)
    }

    /// Returns a reference to the row in `slot`, if it is the row of `fingerprint`.
    pub(super) fn row_ref_at(&self, slot: u32, fingerprint: u128) -> Option<RowRef> {
        let row = &self.slots[slot];
        let reference = self.row_ref(slot, row.state());
        reference.filter(|_| row.matches(fingerprint))
    }

    /// Returns the group, key and counts of `row`.
    pub(super) fn read(&self, row: RowRef) -> Option<RowSnapshot> {
        let (slot, state) = self.resolve(row)?;
        let (counts, fingerprint) = (slot.counts(state), slot.fingerprint());
        let group = self.groups.get_by_index(slot.group_index());
        let is_same = slot.has_same_row(state);
        group.filter(|_| is_same).map(|group| RowSnapshot {
            key: group.key_of(fingerprint),
            group,
            counts,
        })
    }

    /// Returns the group of `row`.
    pub(super) fn group_of(&self, row: RowRef) -> Option<GroupGuard> {
        let (slot, state) = self.resolve(row)?;
        let group = self.groups.get_by_index(slot.group_index());
        group.filter(|_| slot.has_same_row(state))
    }

    /// Calls `visit` for the live rows in `slots` slots starting at `from`. Returns the next slot, or `None` at the end.
    pub(super) fn visit_slot_range(
        &self,
        from: u32,
        slots: u32,
        mut visit: impl FnMut(RowRef),
    ) -> Option<u32> {
        let end = self.slots.in_use();
        let to = from.saturating_add(slots).min(end);
        for slot in from..to {
            if let Some(row) = self.row_ref(slot, self.slots[slot].state()) {
                visit(row);
            }
        }
        (to < end).then_some(to)
    }

    /// Returns the registry of groups.
    pub(super) fn groups(&self) -> &RowGroups {
        &self.groups
    }

    /// Returns the filter of clients that were reset.
    #[inline]
    pub(super) fn reset_filter(&self) -> &ResetFilter {
        &self.reset_filter
    }

    /// Returns the maximum number of rows.
    pub(super) fn capacity(&self) -> u32 {
        self.rows_max
    }

    /// Returns the number of rows that are live or being created.
    pub(super) fn live_count(&self) -> u32 {
        self.live_count.load(Relaxed)
    }

    /// Returns the number of rows evicted since startup.
    pub(super) fn evicted_count(&self) -> u64 {
        self.evicted_count.load(Relaxed)
    }

    /// Returns the number of token bucket levels evicted since startup before their bucket was full.
    pub(super) fn evicted_level_count(&self) -> u64 {
        self.evicted_level_count.load(Relaxed)
    }

    pub(super) fn capacity_losses(&self) -> &CapacityLosses {
        &self.capacity_losses
    }

    // Tokens. The module documentation states their invariant.

    /// Returns whether rows of `group` may receive tokens. They may not once a bounded mode row has been removed from a window
    /// that ends at the same time or later.
    ///
    /// Also protects the group's rows from eviction until its window ends.
    pub(super) fn may_have_tokens(&self, group: &RowGroup) -> bool {
        group.mark_bounded_mode();
        group.window.end.0 > self.token_window_cutoff_ms.load(SeqCst)
    }

    /// Raises the allowance of `row` to `to`, unless its window is over.
    pub(super) fn raise_token_allowance(&self, row: RowRef, to: u64) {
        if let Some(slot) = self.slot_of(row)
            && let Some(group) = self.group_of(row)
            && self.may_have_tokens(&group)
        {
            slot.raise_allowance(row.epoch, to);
        }
    }

    // Insertion.

    /// Creates the row of `fingerprint` in `group`, or returns the one that another thread has just created. `now` determines
    /// which windows have ended.
    #[cold]
    pub(super) fn insert<'a>(
        &'a self,
        group: &'a RowGroup,
        fingerprint: u128,
        now: UnixMillis,
    ) -> Result<Insertion<'a>, InsertError> {
        if group.is_for_client_resets() && !self.reset_filter.has_room_for_peer_reset() {
            self.capacity_losses.add(CapacityLoss::CounterRejected, 1);
            return Err(InsertError::Full);
        }
        let buckets = self.index.buckets_of(fingerprint);
        for _ in 0..INSERT_RETRIES_MAX {
            if let Some((slot, _)) = self.locate(fingerprint) {
                return Ok(Insertion::Found(slot));
            }
            if !group.reserve_row() {
                return Err(InsertError::GroupClosed);
            }
            let Some(slot) = self.allocate_slot(group, fingerprint, buckets, now) else {
                group.release_row();
                break;
            };
            self.slots[slot].prepare_new_row(fingerprint, group.index());
            let position = self.add_to_index(group, buckets, slot, now);
            if let Some(position) = position
                && self.wins_insert_race(buckets, fingerprint, position)
            {
                return Ok(Insertion::New(PendingRow {
                    rows: self,
                    group,
                    key: group.key_of(fingerprint),
                    slot,
                    buckets,
                    position,
                }));
            }
            if let Some(position) = position {
                self.index.clear_entry(position);
            }
            self.free_slot(slot);
            group.release_row();
            if position.is_none() {
                break;
            }
        }
        self.capacity_losses
            .add_row(CapacityLoss::CounterRejected, group.rule, group.window);
        Err(InsertError::Full)
    }

    /// Returns whether the pending entry at `mine` may be confirmed, because no duplicate of its key takes precedence.
    fn wins_insert_race(&self, buckets: BucketPair, fingerprint: u128, mine: EntryPosition) -> bool {
        let mut backoff = Backoff::default();
        'scan: loop {
            for (position, entry) in self.index.entries_matching_tag(buckets) {
                if position == mine {
                    continue;
                }
                let slot = &self.slots[entry.slot()];
                let state = slot.state();
                if !slot.matches(fingerprint) {
                    continue;
                }
                if !entry.is_pending() && state.is_live() || entry.is_pending() && position < mine {
                    return false;
                }
                backoff.wait();
                continue 'scan;
            }
            return true;
        }
    }

    /// Takes a slot for a new row, at its home if possible. In a full table, this evicts another row.
    fn allocate_slot(
        &self,
        group: &RowGroup,
        fingerprint: u128,
        buckets: BucketPair,
        now: UnixMillis,
    ) -> Option<u32> {
        let one_more = |live: u32| (live < self.rows_max).then(|| live + 1);
        let counted = self.live_count.try_update(Relaxed, Relaxed, one_more);
        match counted {
            Ok(live) => self.slots.grow_active_range(live),
            Err(_) if self.make_room(group, buckets, now) => {}
            Err(_) => return None,
        }
        let Some(slot) = self.slots.claim_vacant_slot(fingerprint) else {
            self.live_count.fetch_sub(1, Relaxed);
            return None;
        };
        if counted.is_err() {
            self.slots[slot].record_evictions_at_insert(self.evicted_count());
        }
        Some(slot)
    }

    /// Frees a slot that holds no live row.
    fn free_slot(&self, slot: u32) {
        self.leased_slots.remove(slot);
        self.slots[slot].vacate();
        self.live_count.fetch_sub(1, Relaxed);
    }

    /// Adds `slot` to the index as pending, evicting a row if both of its buckets are full.
    fn add_to_index(
        &self,
        group: &RowGroup,
        buckets: BucketPair,
        slot: u32,
        now: UnixMillis,
    ) -> Option<EntryPosition> {
        for _ in 0..INSERT_RETRIES_MAX {
            let position = self.index.insert_pending(buckets, slot);
            if position.is_some() || !self.make_room_in_index(group, buckets, now) {
                return position;
            }
        }
        None
    }

    /// Removes the row of `group` in `slot`. Returns false if its state is no longer `state`. On success, the caller owns the
    /// slot and must call [`Rows::free_slot`].
    fn remove(&self, slot: u32, state: SlotState, group: &RowGroup, keeps_count: bool) -> bool {
        let row = &self.slots[slot];
        let fingerprint = row.fingerprint();
        let buckets = self.index.buckets_of(fingerprint);
        // The index entry is looked up after `state` was read and before the row is marked dead. Marking fails if the row
        // changed in between. If it succeeds, the entry therefore belongs to this row and is confirmed. Only the thread that
        // marks the row dead clears the entry.
        let Some(position) = self.index.position_of(buckets, slot) else {
            return false;
        };
        let counts = row.counts(state);
        if group.has_bounded_mode_rows() {
            // From now on, rows of this window that had tokens may be missing.
            self.token_window_cutoff_ms.fetch_max(group.window.end.0, SeqCst);
        }
        if !row.mark_dead(state) {
            return false;
        }
        if keeps_count && !group.record_evicted(fingerprint, counts) {
            self.capacity_losses.add(CapacityLoss::EvictedCountMerged, 1);
        }
        if group.is_for_client_resets() {
            self.reset_filter.remove(group.key_of(fingerprint));
        }
        if is_meter(group.rule) {
            self.meter_count.fetch_sub(1, Relaxed);
        }
        self.index.clear_entry(position);
        if !keeps_count {
            self.removed.record(group, group.key_of(fingerprint), counts);
        }
        group.release_row();
        true
    }

    /// Removes `row`, unless a decision holds a reservation in it.
    pub(super) fn remove_if_unreserved(&self, row: RowRef) {
        while let Some((slot, state)) = self.resolve(row) {
            let group = self.groups.get_by_index(slot.group_index());
            if state.reserved_hits() > 0 || !slot.has_same_row(state) {
                return;
            }
            let Some(group) = group else { return };
            if self.remove(row.slot, state, &group, false) {
                self.free_slot(row.slot);
                return;
            }
        }
    }

    /// Exempts the windows that ended within `ends` from sweeps, replacing any earlier range. Their rows are still evicted
    /// first.
    pub(super) fn retain_ended_windows(&self, ends: Option<Window>) {
        let (from, to) = ends.map_or((0, 0), |ends| (ends.start.0, ends.end.0));
        self.retained_window_end_min.store(from, SeqCst);
        self.retained_window_end_max.store(to, SeqCst);
    }

    /// Returns whether windows that ended at `end` are exempt from sweeps.
    pub(super) fn is_window_retained(&self, end: UnixMillis) -> bool {
        (self.retained_window_end_min.load(SeqCst)..self.retained_window_end_max.load(SeqCst))
            .contains(&end.0)
    }

    /// Scans the next `slots_max` slots, and removes the rows whose windows ended by `ended_before`. Returns their number. Each
    /// call continues where the previous one stopped.
    pub(super) fn sweep_ended_rows(&self, ended_before: UnixMillis, slots_max: u32) -> u32 {
        let used = self.slots.in_use();
        let steps = slots_max.min(used);
        let start = self.sweep_cursor.fetch_add(steps, Relaxed);
        let mut swept = 0;
        for index in (0..steps).map(|step| start.wrapping_add(step) % used) {
            if let Some(UnreservedRow { state, group, .. }) = self.unreserved_row(index)
                && group.expires_at() <= ended_before
                && !self.is_window_retained(group.expires_at())
                && self.remove(index, state, &group, false)
            {
                self.free_slot(index);
                swept += 1;
            }
        }
        swept
    }
}

/// The result of [`Rows::insert`].
pub(super) enum Insertion<'a> {
    /// The slot of the row, which another thread created first.
    Found(u32),
    New(PendingRow<'a>),
}

/// A new row that is not live yet. Lookups of its key wait until it is activated.
#[must_use = "others wait for it"]
pub(super) struct PendingRow<'a> {
    rows: &'a Rows,
    pub(super) group: &'a RowGroup,
    pub(super) key: KeyHash,
    slot: u32,
    buckets: BucketPair,
    position: EntryPosition,
}

impl PendingRow<'_> {
    /// Makes the row live, with the counts inherited from its group and `allowance` tokens.
    pub(super) fn activate(self, allowance: Option<u64>) -> RowRef {
        let slot = &self.rows.slots[self.slot];
        let row = RowRef {
            slot: self.slot,
            epoch: slot.reuse_epoch(),
        };
        if self.group.is_for_client_resets() {
            self.rows.reset_filter.add(self.key);
        }
        if is_meter(self.group.rule) {
            self.rows.meter_count.fetch_add(1, Relaxed);
        }
        let inherited = self.group.counts_from_evicted_row(slot.fingerprint());
        slot.mark_live(RowCounts {
            token_allowance: allowance.unwrap_or(0),
            ..inherited
        });
        self.rows.index.confirm(self.position, self.buckets, self.slot);
        row
    }
}

/// The group, key and counts of a row at one moment.
pub(super) struct RowSnapshot {
    pub(super) group: GroupGuard,
    pub(super) key: KeyHash,
    pub(super) counts: RowCounts,
}

enum ProbeResult {
    Live(u32, SlotState),
    Busy,
    Absent,
}

/// Exponential backoff: spins longer each time, and yields to other threads once that is cheaper.
#[derive(Default)]
pub(crate) struct Backoff(u32);

impl Backoff {
    pub(crate) fn wait(&mut self) {
        const BACKOFF_SPIN_STEPS_MAX: u32 = 6;
        if self.0 > BACKOFF_SPIN_STEPS_MAX {
            std::thread::yield_now();
            return;
        }
        (0..1 << self.0).for_each(|_| std::hint::spin_loop());
        self.0 += 1;
    }
}
