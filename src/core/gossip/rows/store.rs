//! The replication state of all rows, indexed by counter table slot. Only the gossip thread uses it.

use std::collections::BTreeMap;
use std::ops::Range;

use weir_rules::UnixMillis;

use super::arena::RowArena;
use super::row::RowReplicationState;
use crate::gossip::log::version_log::LogEntry;
use crate::table::RowRef;

/// The replication state of all rows, indexed by slot and by the end of their window.
#[derive(Debug, Default)]
pub(crate) struct RowStore {
    /// For each slot, the arena index of its state plus one, or zero if it has none.
    arena_indices: Vec<u32>,
    states: RowArena,
    windows: BTreeMap<UnixMillis, WindowRows>,
    /// The slots below this one have yet to be rescanned.
    rescan_cursor: usize,
}

/// The rows of all windows that end together.
#[derive(Debug, Default)]
struct WindowRows {
    slots: Vec<u32>,
    /// The number of slots that were processed since the window ended.
    visited_slot_count: usize,
    /// The number of slots whose row has been removed.
    vacant_slot_count: usize,
}

/// The number of vacant slots that a window may list before a purge is worthwhile.
const VACANT_SLOTS_MAX: usize = 256;

impl RowStore {
    /// Returns the number of rows.
    pub(crate) fn row_count(&self) -> usize {
        self.states.len()
    }

    /// Returns the number of indexed windows, and the total number of slots listed under them.
    pub(crate) fn window_and_slot_counts(&self) -> (usize, usize) {
        let lengths = self.windows.values().map(|rows| rows.slots.len());
        (self.windows.len(), lengths.sum())
    }

    /// Returns the state of `row`, unless another row has taken its slot.
    pub(crate) fn get(&self, row: RowRef) -> Option<&RowReplicationState> {
        let state = self.states.get(self.state_index(row.slot)?);
        state.filter(|state| state.belongs_to(row))
    }

    /// Like [`RowStore::get`], but returns a mutable reference.
    pub(crate) fn get_mut(&mut self, row: RowRef) -> Option<&mut RowReplicationState> {
        let state = self.states.get_mut(self.state_index(row.slot)?);
        state.filter(|state| state.belongs_to(row))
    }

    /// Returns the row that this store has in `slot`, and its state.
    pub(crate) fn by_slot(&self, slot: u32) -> Option<(RowRef, &RowReplicationState)> {
        let state = self.states.get(self.state_index(slot)?)?;
        Some((state.row_ref(slot), state))
    }

    /// Returns the row that a log entry refers to, unless another row has taken its slot.
    pub(crate) fn by_entry(&self, entry: LogEntry) -> Option<(RowRef, &RowReplicationState)> {
        self.by_slot(entry.table_slot())
            .filter(|(row, _)| entry.refers_to(*row))
    }

    fn state_index(&self, slot: u32) -> Option<u32> {
        self.arena_indices.get(slot as usize)?.checked_sub(1)
    }

    /// Creates the state of `row` if it has none. Returns the state of the row that it replaces in its slot, if any.
    pub(crate) fn insert(&mut self, row: RowRef, window_end: UnixMillis) -> Option<RowReplicationState> {
        if self.get(row).is_some() {
            return None;
        }
        let fresh = RowReplicationState::new(row, window_end);
        self.windows.entry(window_end).or_default().slots.push(row.slot);
        if let Some(state) = self.state_index(row.slot).and_then(|at| self.states.get_mut(at)) {
            let old = std::mem::replace(state, fresh);
            self.record_vacant_slot(old.window_end());
            return Some(old);
        }
        let at = row.slot as usize;
        if at >= self.arena_indices.len() {
            self.arena_indices.resize(at + 1, 0);
        }
        let index = self.states.insert(fresh);
        if let Some(stored) = self.arena_indices.get_mut(at) {
            *stored = index + 1;
        }
        None
    }

    /// Postpones the expiry of `row` in [`RowStore::take_expired`] to `window_end`.
    pub(crate) fn postpone_expiry(&mut self, row: RowRef, window_end: UnixMillis) {
        if let Some(state) = self.get_mut(row) {
            state.set_window_end(window_end);
            self.windows.entry(window_end).or_default().slots.push(row.slot);
        }
    }

    /// Records that a row of the window ending at `window_end` was removed, and purges the window's vacant slots once there are
    /// many. Without the purge, the slots of short-lived rows would stay listed until a long window ends.
    fn record_vacant_slot(&mut self, window_end: UnixMillis) {
        let Some(rows) = self.windows.get_mut(&window_end) else {
            return;
        };
        rows.vacant_slot_count += 1;
        if rows.vacant_slot_count < VACANT_SLOTS_MAX.max(rows.slots.len() / 2) {
            return;
        }
        // The purge reorders the slots, so an ended window is processed again from the start. Late rows can still be added to
        // and removed from an ended window.
        (rows.vacant_slot_count, rows.visited_slot_count) = (0, 0);
        let mut slots = std::mem::take(&mut rows.slots);
        slots.sort_unstable();
        slots.dedup();
        slots.retain(|slot| self.row_ending_at(*slot, window_end).is_some());
        if let Some(rows) = self.windows.get_mut(&window_end) {
            rows.slots = slots;
        }
    }

    /// Removes `row` and returns its state.
    pub(crate) fn remove(&mut self, row: RowRef) -> Option<RowReplicationState> {
        self.get(row)?;
        let old = self.states.remove(self.state_index(row.slot)?)?;
        if let Some(stored) = self.arena_indices.get_mut(row.slot as usize) {
            *stored = 0;
        }
        self.record_vacant_slot(old.window_end());
        Some(old)
    }

    /// Starts a rescan of all rows.
    pub(crate) fn start_rescan(&mut self) {
        self.rescan_cursor = self.arena_indices.len();
    }

    /// Returns the next rows of the rescan, from at most `max` slots.
    pub(crate) fn next_rescan_rows(&mut self, max: usize) -> Vec<RowRef> {
        let to = self.rescan_cursor;
        self.rescan_cursor = to.saturating_sub(max);
        self.rows_in(self.rescan_cursor..to).collect()
    }

    /// Returns at most `max` rows of windows that ended by `now`, skipping those that were already returned.
    pub(crate) fn take_ended_rows(&mut self, now: UnixMillis, max: usize) -> Vec<RowRef> {
        let mut ended = Vec::new();
        for (end, rows) in self.windows.range_mut(..=now) {
            let unvisited = rows.slots.len().saturating_sub(rows.visited_slot_count);
            let take = unvisited.min(max - ended.len());
            let slots = rows.slots.iter().skip(rows.visited_slot_count).take(take);
            ended.extend(slots.map(|slot| (*slot, *end)));
            rows.visited_slot_count += take;
            if ended.len() >= max {
                break;
            }
        }
        self.resolve_slots(ended)
    }

    /// Returns at most `max` rows of windows that ended by `end`, except windows for which `is_retained` is true. Each row is
    /// returned once, for the caller to remove.
    pub(crate) fn take_expired(
        &mut self,
        end: UnixMillis,
        is_retained: impl Fn(UnixMillis) -> bool,
        max: usize,
    ) -> Vec<RowRef> {
        let mut expired = Vec::new();
        loop {
            let mut windows = self.windows.range_mut(..=end);
            let Some((window_end, rows)) = windows.find(|(end, _)| !is_retained(**end)) else {
                break;
            };
            let window_end = *window_end;
            let from = rows.slots.len().saturating_sub(max - expired.len());
            expired.extend(rows.slots.drain(from..).map(|slot| (slot, window_end)));
            if !rows.slots.is_empty() {
                break;
            }
            self.windows.remove(&window_end);
        }
        self.resolve_slots(expired)
    }

    fn resolve_slots(&self, listed: Vec<(u32, UnixMillis)>) -> Vec<RowRef> {
        let rows = listed.into_iter();
        rows.filter_map(|(slot, end)| self.row_ending_at(slot, end))
            .collect()
    }

    /// Returns the row in `slot` if its window ends at `window_end`.
    fn row_ending_at(&self, slot: u32, window_end: UnixMillis) -> Option<RowRef> {
        let (row, state) = self.by_slot(slot)?;
        (state.window_end() == window_end).then_some(row)
    }

    /// Returns whether any of the `take_…` methods has more rows to return.
    pub(crate) fn has_rows_to_sweep(
        &self,
        ended: UnixMillis,
        expired: UnixMillis,
        is_retained: impl Fn(UnixMillis) -> bool,
    ) -> bool {
        let mut windows = self.windows.range(..=ended);
        self.rescan_cursor > 0
            || windows.any(|(end, rows)| {
                *end <= expired && !is_retained(*end) || rows.visited_slot_count < rows.slots.len()
            })
    }

    /// Returns all rows.
    pub(crate) fn all(&self) -> impl Iterator<Item = RowRef> {
        self.rows_in(0..self.arena_indices.len())
    }

    fn rows_in(&self, slots: Range<usize>) -> impl Iterator<Item = RowRef> {
        let indices = (0_u32..).zip(&self.arena_indices);
        let indices = indices.take(slots.end).skip(slots.start);
        indices.filter_map(|(slot, _)| self.by_slot(slot).map(|(row, _)| row))
    }
}
