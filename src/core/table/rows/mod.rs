//! The rows: finding, making and evicting them.
//!
//! Owns which slot has which row, and that a group is there while it has rows. Whoever makes a row is handed it before
//! it lives ([`PendingRow`]), since what it begins with is not decided here.
//!
//! # Why a key never has two live rows
//! A thread that makes a row enters it in the index as *pending*, then scans the key's buckets for
//! twins, and brings the row to life only after a scan without any. Let X and Y be two entries of one
//! key, X at the lower position, and suppose both were confirmed with neither removed in between. Both
//! threads stored their entry and then scanned (all SeqCst), so at least one saw the other's entry.
//! - Y saw X: pending at a lower position or confirmed, and Y withdraws either way. So it was X that saw
//!   Y, and Y's scan came first.
//! - X waits while Y is pending, and scans again. Y, confirmed, makes X withdraw.
//!
//! So one of them withdrew. A thread waits only for twins at higher positions, so of all that wait, the
//! one for the highest can go on; and a lookup waits only for threads that enter or remove its key.
//! Neither can be held up by the gossip thread for longer than it takes to make or evict one row.
//!
//! # Why a row that reappears starts no lower than it ended
//! An evicted row is sealed, then its group records its count, then its entry is cleared. A newcomer
//! reads the record after a scan that found no entry of its key; that scan read the clearing store or a
//! later one, so the count has been recorded.
//!
//! # Why a row never gets its share twice
//! A row that had rights is removed only once its window has ended: a group is marked bounded before any of
//! its rows has rights, and whoever removes a row of it looks at the mark after it read the state that it
//! then seals. Before the seal, the end of its window is noted (`token_cutoff`), and no row of a window that
//! ended by then is given rights: as with an evicted count, a newcomer whose scan found no entry reads the note
//! after it was made. All that gives rights asks [`Rows::may_have_tokens`] first.

mod eviction;
mod reset_filter;

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU32, AtomicU64};

use weir_rules::{KeyHash, UnixMillis, Window};

use super::capacity_loss::{CapacityLoss, CapacityLosses};
use super::storage::changed_list::ChangedList;
use super::storage::group::{Group, GroupGuard, Groups};
use super::storage::index::{Index, BucketPair, EntryPosition};
use super::storage::slot::{RowRequest, Counts, AdmitResult, Slot, SlotState, CountMode};
use super::storage::slot_array::SlotArray;
use super::view::{RowRef, RowWatcher};
use eviction::UnreservedRow;
use reset_filter::ResetFilter;

/// Every row of the table.
pub(super) struct Rows {
    slots: SlotArray,
    index: Index,
    groups: Groups,
    changed: ChangedList,
    resets: ResetFilter,
    pub(super) watcher: Arc<dyn RowWatcher>,
    /// Rows that live or are being made.
    live: AtomicU32,
    rows_max: u32,
    /// Rows of windows that ended by this instant are given no rights.
    token_cutoff: AtomicU64,
    /// Rows of windows that ended in between are kept: see [`Rows::retain_ended`].
    retained_from: AtomicU64,
    retained_to: AtomicU64,
    evicted: AtomicU64,
    levels_evicted: AtomicU64,
    losses: CapacityLosses,
    sample_cursor: AtomicU32,
    sweep_cursor: AtomicU32,
}

/// A live row, as it was when it was found.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocatedRow {
    pub(crate) slot: u32,
    pub(crate) created: bool,
}

/// Why no row was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InsertError {
    /// The group ended and was closed: resolve it anew.
    GroupClosed,
    /// No room, and nothing that may be evicted.
    Full,
}

/// Rounds of a race that others win before a newcomer is refused.
const RETRIES_MAX: u32 = 64;
/// Most rows of a table: what an index entry can name, with a bit to spare.
const ROWS_MAX: u32 = 1 << 29;

impl Rows {
    /// Room for `rows` rows, at least 64 so that one decision's rows never crowd each other out.
    pub(super) fn new(rows: u32, watcher: Arc<dyn RowWatcher>) -> Self {
        let rows = rows.clamp(64, ROWS_MAX);
        Self {
            slots: SlotArray::new(rows),
            index: Index::new(rows),
            groups: Groups::new(),
            changed: ChangedList::new(),
            resets: ResetFilter::new(rows),
            watcher,
            live: AtomicU32::new(0),
            rows_max: rows,
            token_cutoff: AtomicU64::new(0),
            retained_from: AtomicU64::new(0),
            retained_to: AtomicU64::new(0),
            evicted: AtomicU64::new(0),
            levels_evicted: AtomicU64::new(0),
            losses: CapacityLosses::default(),
            sample_cursor: AtomicU32::new(0),
            sweep_cursor: AtomicU32::new(0),
        }
    }

    // Finding.

    /// The live row of `fingerprint`.
    #[inline]
    pub(super) fn locate(&self, fingerprint: u128) -> Option<(u32, SlotState)> {
        let [home, second_home] = self.slots.homes(fingerprint);
        // Five rows of six are in the first home, and all but a few of the others in the second. Fetched with
        // the first, it costs them no second wait.
        self.slots.prefetch(second_home);
        self.slots.at_home(home, fingerprint).or_else(|| {
            // For the others and for new keys.
            self.index.prefetch(self.index.buckets_of(fingerprint));
            self.slots
                .at_home(second_home, fingerprint)
                .or_else(|| self.locate_in_index(fingerprint))
        })
    }

    /// [`Rows::locate`] for a row that is not at home.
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
        for (_, entry) in self.index.candidates(buckets) {
            let slot = &self.slots[entry.slot()];
            let state = slot.state();
            if !slot.matches(fingerprint) {
                continue;
            }
            // Pending, or sealed and about to be cleared.
            if entry.is_pending() || !state.is_live() {
                return ProbeResult::Busy;
            }
            return ProbeResult::Live(entry.slot(), state);
        }
        ProbeResult::Absent
    }

    /// Begins to fetch what a look for the row of `fingerprint` reads first.
    #[inline]
    pub(super) fn prefetch(&self, fingerprint: u128) {
        for home in self.slots.homes(fingerprint) {
            self.slots.prefetch(home);
        }
    }

    /// The live row of `fingerprint`.
    pub(super) fn find(&self, fingerprint: u128) -> Option<RowRef> {
        self.find_with_counts(fingerprint).map(|(row, _)| row)
    }

    /// The live row of `fingerprint`, and how it stands.
    pub(super) fn find_with_counts(&self, fingerprint: u128) -> Option<(RowRef, Counts)> {
        while let Some((slot, state)) = self.locate(fingerprint) {
            let counts = self.slots[slot].counts(state);
            if let Some(row) = self.row_ref(slot, state) {
                return Some((row, counts));
            }
        }
        None
    }

    /// The reference to the row that `state` was read from, if it still is the tenant of `slot`.
    fn row_ref(&self, slot: u32, state: SlotState) -> Option<RowRef> {
        let row = &self.slots[slot];
        let epoch = row.epoch();
        row.still_holds(state).then_some(RowRef { slot, epoch })
    }

    fn resolve(&self, row: RowRef) -> Option<(&Slot, SlotState)> {
        let slot = self.slots.get(row.slot)?;
        let state = slot.state();
        (state.is_live() && slot.epoch() == row.epoch).then_some((slot, state))
    }

    // Counting.

    /// Offers hits to the row of `ask`; `None` when there is none.
    #[inline(always)]
    pub(super) fn admit(&self, request: &RowRequest, counting: CountMode) -> Option<(u32, AdmitResult)> {
        let (slot, _) = self.locate(request.fingerprint)?;
        let result = self.slots[slot].admit(request, counting);
        (result != AdmitResult::Gone).then_some((slot, result))
    }

    /// The slot of a row that was found, made or is held.
    #[inline]
    pub(super) fn slot(&self, slot: u32) -> &Slot {
        &self.slots[slot]
    }

    /// Every slot, whether it has a row or not.
    #[cfg(test)]
    pub(super) fn slots(&self) -> impl Iterator<Item = &Slot> + Clone {
        (0..).map_while(|slot| self.slots.get(slot))
    }

    /// The slot of `row` while that lives.
    pub(super) fn slot_of(&self, row: RowRef) -> Option<&Slot> {
        self.resolve(row).map(|(slot, _)| slot)
    }

    /// The row in `slot`, if it is that of `fingerprint`.
    pub(super) fn row_ref_at(&self, slot: u32, fingerprint: u128) -> Option<RowRef> {
        let row = &self.slots[slot];
        let reference = self.row_ref(slot, row.state());
        reference.filter(|_| row.matches(fingerprint))
    }

    /// Everything that is known of `row`.
    pub(super) fn read(&self, row: RowRef) -> Option<RowSnapshot> {
        let (slot, state) = self.resolve(row)?;
        let (counts, fingerprint) = (slot.counts(state), slot.fingerprint());
        let group = self.groups.at(slot.group());
        let is_same = slot.still_holds(state);
        group.filter(|_| is_same).map(|group| RowSnapshot {
            key: group.key_of(fingerprint),
            group,
            counts,
        })
    }

    /// The group of `row`.
    pub(super) fn group_of(&self, row: RowRef) -> Option<GroupGuard> {
        let (slot, state) = self.resolve(row)?;
        let group = self.groups.at(slot.group());
        group.filter(|_| slot.still_holds(state))
    }

    /// Calls `visit` for the live rows in `slots` slots from `from` on, and returns where to go on; `None` at the end.
    pub(super) fn visit_range(&self, from: u32, slots: u32, mut visit: impl FnMut(RowRef)) -> Option<u32> {
        let end = self.slots.in_use();
        let to = from.saturating_add(slots).min(end);
        for slot in from..to {
            if let Some(row) = self.row_ref(slot, self.slots[slot].state()) {
                visit(row);
            }
        }
        (to < end).then_some(to)
    }

    /// The groups that rows are of.
    pub(super) fn groups(&self) -> &Groups {
        &self.groups
    }

    /// Which clients were reset.
    #[inline]
    pub(super) fn resets(&self) -> &ResetFilter {
        &self.resets
    }

    /// Most rows that there can be.
    pub(super) fn capacity(&self) -> u32 {
        self.rows_max
    }

    /// Rows that live or are being made.
    pub(super) fn live(&self) -> u32 {
        self.live.load(Relaxed)
    }

    /// Rows evicted since start.
    pub(super) fn evicted(&self) -> u64 {
        self.evicted.load(Relaxed)
    }

    /// Levels of token buckets that were evicted before the bucket was full, since start.
    pub(super) fn levels_evicted(&self) -> u64 {
        self.levels_evicted.load(Relaxed)
    }

    pub(super) fn losses(&self) -> &CapacityLosses {
        &self.losses
    }

    // The list of those that changed.

    /// Puts `slot` in the list, where it is not there.
    #[inline]
    pub(super) fn mark_changed(&self, slot: u32) {
        self.changed.push(&self.slots, slot);
    }

    /// Puts every live row in the list that peers were not told all of.
    pub(super) fn mark_all_changed(&self) {
        for slot in 0..self.slots.in_use() {
            let row = &self.slots[slot];
            let state = row.state();
            if state.is_live() && state.own() > row.counts(state).published {
                self.mark_changed(slot);
            }
        }
    }

    /// Takes one out of the list.
    pub(super) fn take_changed(&self) -> Option<RowRef> {
        while let Some(slot) = self.changed.pop(&self.slots) {
            let row = self.row_ref(slot, self.slots[slot].state());
            // Its row is gone: whoever makes the next one there announces it anew.
            if row.is_some() {
                return row;
            }
        }
        None
    }

    // Rights: what is said of them at the head of this file.

    /// Whether rows of `group` may be given rights: none that had any can be gone. Keeps them from now on.
    pub(super) fn may_have_tokens(&self, group: &Group) -> bool {
        group.mark_bounded();
        group.window.end.0 > self.token_cutoff.load(SeqCst)
    }

    /// Raises what `row` may consume to `to`, unless its window is over.
    pub(super) fn raise_allowance(&self, row: RowRef, to: u64) {
        if let Some(slot) = self.slot_of(row)
            && let Some(group) = self.group_of(row)
            && self.may_have_tokens(&group)
        {
            slot.raise_allowance(row.epoch, to);
        }
    }

    // Making.

    /// The live row of `fingerprint`, which was not there a moment ago, or a new one of `group`. `now` says which
    /// windows have ended.
    #[cold]
    pub(super) fn insert<'a>(
        &'a self,
        group: &'a Group,
        fingerprint: u128,
        now: UnixMillis,
    ) -> Result<Insertion<'a>, InsertError> {
        if group.counts_resets() && !self.resets.has_room_for_peers() {
            self.losses.add(CapacityLoss::CounterRejected, 1);
            return Err(InsertError::Full);
        }
        let buckets = self.index.buckets_of(fingerprint);
        for _ in 0..RETRIES_MAX {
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
            self.slots[slot].prepare(fingerprint, group.index());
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
                self.index.clear(position);
            }
            self.free_slot(slot);
            group.release_row();
            if position.is_none() {
                break;
            }
        }
        self.losses.add(CapacityLoss::CounterRejected, 1);
        Err(InsertError::Full)
    }

    /// Whether the pending entry at `mine` may be confirmed: see the head of this file.
    fn wins_insert_race(&self, buckets: BucketPair, fingerprint: u128, mine: EntryPosition) -> bool {
        let mut backoff = Backoff::default();
        'scan: loop {
            for (position, entry) in self.index.candidates(buckets) {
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

    /// A slot for a new row, as near its home as can be. At the bound of rows one is evicted for it.
    fn allocate_slot(&self, group: &Group, fingerprint: u128, buckets: BucketPair, now: UnixMillis) -> Option<u32> {
        let one_more = |live: u32| (live < self.rows_max).then(|| live + 1);
        let counted = self.live.fetch_update(Relaxed, Relaxed, one_more);
        match counted {
            Ok(live) => self.slots.grow_range(live),
            Err(_) if self.make_room(group, buckets, now) => {}
            Err(_) => return None,
        }
        let Some(slot) = self.slots.take_near(fingerprint) else {
            self.live.fetch_sub(1, Relaxed);
            return None;
        };
        if counted.is_err() {
            self.slots[slot].record_insert(self.evicted());
        }
        Some(slot)
    }

    /// Makes the slot of no row vacant.
    fn free_slot(&self, slot: u32) {
        self.slots[slot].vacate();
        self.live.fetch_sub(1, Relaxed);
    }

    /// Enters `slot`, evicting a row of its buckets where both are full.
    fn add_to_index(&self, group: &Group, buckets: BucketPair, slot: u32, now: UnixMillis) -> Option<EntryPosition> {
        for _ in 0..RETRIES_MAX {
            let position = self.index.insert(buckets, slot);
            if position.is_some() || !self.make_room_in_index(group, buckets, now) {
                return position;
            }
        }
        None
    }

    /// Ends the tenancy of `slot` known by `state`, of a row of `group`; false when it changed meanwhile.
    /// The slot is the caller's then, to [`Rows::free_slot`].
    fn remove(&self, slot: u32, state: SlotState, group: &Group, keeps_count: bool) -> bool {
        let row = &self.slots[slot];
        let fingerprint = row.fingerprint();
        let buckets = self.index.buckets_of(fingerprint);
        // Found between reading `state` and the seal, which fails unless the tenancy spans both: so it is
        // this row's entry, and confirmed, and nobody but whoever seals the row clears it.
        let Some(position) = self.index.position_of(buckets, slot) else {
            return false;
        };
        let counts = row.counts(state);
        if group.is_bounded() {
            // Rows of this window may be gone that had rights.
            self.token_cutoff.fetch_max(group.window.end.0, SeqCst);
        }
        if !row.mark_dead(state) {
            return false;
        }
        if keeps_count && !group.record_evicted(fingerprint, counts) {
            self.losses.add(CapacityLoss::CountMerged, 1);
        }
        if group.counts_resets() {
            self.resets.remove(group.key_of(fingerprint));
        }
        self.index.clear(position);
        group.release_row();
        true
    }

    /// Forgets `row`. One that a decision is just counting in stays.
    pub(super) fn forget(&self, row: RowRef) {
        while let Some((slot, state)) = self.resolve(row) {
            let group = self.groups.at(slot.group());
            if state.pending() > 0 || !slot.still_holds(state) {
                return;
            }
            let Some(group) = group else { return };
            if self.remove(row.slot, state, &group, false) {
                self.free_slot(row.slot);
                return;
            }
        }
    }

    /// Sweeps leave rows of windows that ended within `ends` alone, and of no others. They are the first to make room.
    pub(super) fn retain_ended(&self, ends: Option<Window>) {
        let (from, to) = ends.map_or((0, 0), |ends| (ends.start.0, ends.end.0));
        self.retained_from.store(from, SeqCst);
        self.retained_to.store(to, SeqCst);
    }

    /// Whether sweeps leave rows of windows that ended at `end` alone.
    pub(super) fn retains_ended(&self, end: UnixMillis) -> bool {
        (self.retained_from.load(SeqCst)..self.retained_to.load(SeqCst)).contains(&end.0)
    }

    /// Forgets rows among the next `slots_max` slots whose windows ended by `ended_before`. Returns
    /// how many. For a caller that comes back regularly; each call goes on where the last one stopped.
    pub(super) fn sweep_ended(&self, ended_before: UnixMillis, slots_max: u32) -> u32 {
        let used = self.slots.in_use();
        let steps = slots_max.min(used);
        let start = self.sweep_cursor.fetch_add(steps, Relaxed);
        let mut swept = 0;
        for index in (0..steps).map(|step| start.wrapping_add(step) % used) {
            if let Some(UnreservedRow { state, group, .. }) = self.inspect(index)
                && group.expiry() <= ended_before
                && !self.retains_ended(group.expiry())
                && self.remove(index, state, &group, false)
            {
                self.free_slot(index);
                swept += 1;
            }
        }
        swept
    }
}

/// What [`Rows::insert`] came to.
pub(super) enum Insertion<'a> {
    /// Another thread was quicker: the slot of its row.
    Found(u32),
    New(PendingRow<'a>),
}

/// A new row before its life: nobody can find it, and whoever looks for its key waits until it lives.
#[must_use = "others wait for it"]
pub(super) struct PendingRow<'a> {
    rows: &'a Rows,
    pub(super) group: &'a Group,
    pub(super) key: KeyHash,
    slot: u32,
    buckets: BucketPair,
    position: EntryPosition,
}

impl PendingRow<'_> {
    /// Brings it to life, with the counts that its group says and the rights of `allowance`.
    pub(super) fn activate(self, allowance: Option<u64>) -> RowRef {
        let slot = &self.rows.slots[self.slot];
        let row = RowRef {
            slot: self.slot,
            epoch: slot.epoch(),
        };
        if self.group.counts_resets() {
            self.rows.resets.add(self.key);
        }
        let inherited = self.group.inherited_counts(slot.fingerprint());
        slot.activate(Counts {
            allowance: allowance.unwrap_or(0),
            ..inherited
        });
        self.rows.index.confirm(self.position, self.buckets, self.slot);
        row
    }
}

/// A row at one moment.
pub(super) struct RowSnapshot {
    pub(super) group: GroupGuard,
    pub(super) key: KeyHash,
    pub(super) counts: Counts,
}

enum ProbeResult {
    Live(u32, SlotState),
    Busy,
    Absent,
}

/// Waits a little longer each time, and lets other threads run once that is cheaper than spinning.
#[derive(Default)]
pub(crate) struct Backoff(u32);

impl Backoff {
    pub(crate) fn wait(&mut self) {
        const SPINS_MAX: u32 = 6;
        if self.0 > SPINS_MAX {
            std::thread::yield_now();
            return;
        }
        (0..1 << self.0).for_each(|_| std::hint::spin_loop());
        self.0 += 1;
    }
}
