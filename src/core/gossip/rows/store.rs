//! The replication state of all rows, indexed by counter table slot. Only the gossip thread uses it.

use std::collections::BTreeMap;

use weir_rules::UnixMillis;

use super::arena::RowArena;
use super::row::RowReplicationState;
use crate::gossip::log::version_log::LogEntry;
use crate::slicing::{ChunkedVec, count_access};
use crate::table::RowRef;

const PAGE_SLOTS: usize = 1024;

/// The replication state of all rows, indexed by slot and by the end of their window.
#[derive(Debug, Default)]
pub(crate) struct RowStore {
    /// For each slot, the arena index of its state plus one, or zero if it has none. A page is empty until its first use.
    arena_index_pages: Vec<Vec<u32>>,
    states: RowArena,
    windows: BTreeMap<UnixMillis, WindowRows>,
    new_row_count: usize,
    removed_row_count: u64,
}

/// The rows of all windows that end together.
#[derive(Debug, Default)]
struct WindowRows {
    slots: ChunkedVec<u32>,
    /// The number of leading slots that were processed since the window ended.
    visited_slot_count: usize,
}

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
    fn by_slot(&self, slot: u32) -> Option<(RowRef, &RowReplicationState)> {
        let state = self.states.get(self.state_index(slot)?)?;
        Some((state.row_ref(slot), state))
    }

    /// Returns the row that a log entry refers to, unless another row has taken its slot.
    pub(crate) fn by_entry(&self, entry: LogEntry) -> Option<(RowRef, &RowReplicationState)> {
        self.by_slot(entry.table_slot())
            .filter(|(row, _)| entry.refers_to(*row))
    }

    fn state_index(&self, slot: u32) -> Option<u32> {
        count_access();
        let page = self.arena_index_pages.get(slot as usize / PAGE_SLOTS)?;
        page.get(slot as usize % PAGE_SLOTS)?.checked_sub(1)
    }

    fn set_state_index(&mut self, slot: u32, index: Option<u32>) {
        let (pages, page) = (&mut self.arena_index_pages, slot as usize / PAGE_SLOTS);
        pages.resize_with(pages.len().max(page + 1), Vec::new);
        pages[page].resize(PAGE_SLOTS, 0);
        pages[page][slot as usize % PAGE_SLOTS] = index.map_or(0, |index| index + 1);
    }

    /// Creates the state of `row` if it has none. Returns the state of the row that it replaces in its slot, if any.
    pub(crate) fn insert(&mut self, row: RowRef, window_end: UnixMillis) -> Option<RowReplicationState> {
        if self.get(row).is_some() {
            return None;
        }
        self.new_row_count += 1;
        let mut fresh = RowReplicationState::new(row, window_end);
        if let Some((old, _)) = self.by_slot(row.slot) {
            self.remove_from_window(old);
            fresh.index_in_window = self.add_to_window(row, window_end);
            return Some(std::mem::replace(self.get_mut(old)?, fresh));
        }
        fresh.index_in_window = self.add_to_window(row, window_end);
        let index = self.states.insert(fresh);
        self.set_state_index(row.slot, Some(index));
        None
    }

    /// Postpones the expiry of `row` in [`RowStore::next_expired_rows`] to `window_end`.
    pub(crate) fn postpone_expiry(&mut self, row: RowRef, window_end: UnixMillis) {
        let index = self
            .remove_from_window(row)
            .map(|()| self.add_to_window(row, window_end));
        if let Some((state, index)) = self.get_mut(row).zip(index) {
            state.set_window_end(window_end);
            state.index_in_window = index;
        }
    }

    /// Lists `row` under `window_end`, and returns its index in that list.
    fn add_to_window(&mut self, row: RowRef, window_end: UnixMillis) -> u32 {
        let slots = &mut self.windows.entry(window_end).or_default().slots;
        slots.push(row.slot);
        slots.len() as u32 - 1
    }

    /// Removes `row` from the list of its window in constant time. Returns `None` if the row is unknown.
    fn remove_from_window(&mut self, row: RowRef) -> Option<()> {
        let state = self.get(row)?;
        let (window_end, index) = (state.window_end(), state.index_in_window as usize);
        let rows = self.windows.get_mut(&window_end)?;
        // A visited row is replaced by another visited row, so that those stay in front.
        rows.visited_slot_count -= usize::from(index < rows.visited_slot_count);
        let gap = index.max(rows.visited_slot_count);
        *rows.slots.get_mut(index)? = *rows.slots.get(gap)?;
        let last = rows.slots.pop()?;
        if let Some(slot) = rows.slots.get_mut(gap) {
            *slot = last;
        }
        let moved = [index, gap].map(|index| Some((*rows.slots.get(index)?, index as u32)));
        if rows.slots.is_empty() {
            self.windows.remove(&window_end);
        }
        for (slot, index) in moved.into_iter().flatten() {
            self.states.get_mut(self.state_index(slot)?)?.index_in_window = index;
        }
        Some(())
    }

    /// Removes `row` and returns its state.
    pub(crate) fn remove(&mut self, row: RowRef) -> Option<RowReplicationState> {
        self.remove_from_window(row)?;
        let old = self.states.remove(self.state_index(row.slot)?)?;
        self.set_state_index(row.slot, None);
        self.removed_row_count += 1;
        Some(old)
    }

    /// Returns the number of created rows that no earlier call has counted, up to `max`.
    pub(crate) fn take_new_row_count(&mut self, max: usize) -> usize {
        let count = self.new_row_count.min(max);
        self.new_row_count -= count;
        count
    }

    /// Returns how often [`RowStore::remove`] has removed a row.
    pub(crate) fn removed_row_count(&self) -> u64 {
        self.removed_row_count
    }

    /// Returns at most `max` rows of windows that ended by `now`, skipping those that were already returned.
    pub(crate) fn take_ended_rows(&mut self, now: UnixMillis, max: usize) -> Vec<RowRef> {
        let mut ended = Vec::new();
        for (_, rows) in self.windows.range_mut(..=now) {
            let from = rows.visited_slot_count;
            rows.visited_slot_count = rows.slots.len().min(from + max - ended.len());
            ended.extend((from..rows.visited_slot_count).filter_map(|index| rows.slots.get(index).copied()));
        }
        self.rows_in(ended.iter())
    }

    /// Returns at most `max` rows of windows that ended by `end`, except windows for which `is_retained` is true. The caller
    /// removes each row, or postpones its expiry.
    pub(crate) fn next_expired_rows(
        &mut self,
        end: UnixMillis,
        is_retained: impl Fn(UnixMillis) -> bool,
        max: usize,
    ) -> Vec<RowRef> {
        self.states.free_unused_chunk();
        let expired = self.windows.range(..=end).filter(|(end, _)| !is_retained(**end));
        // Removing the last row of a list moves no other row.
        self.rows_in(expired.flat_map(|(_, rows)| rows.slots.iter().rev()).take(max))
    }

    fn rows_in<'a>(&self, slots: impl Iterator<Item = &'a u32>) -> Vec<RowRef> {
        slots.filter_map(|slot| Some(self.by_slot(*slot)?.0)).collect()
    }

    /// Returns whether [`RowStore::take_ended_rows`] or [`RowStore::next_expired_rows`] has more work.
    pub(crate) fn has_rows_to_sweep(
        &self,
        ended: UnixMillis,
        expired: UnixMillis,
        is_retained: impl Fn(UnixMillis) -> bool,
    ) -> bool {
        let mut windows = self.windows.range(..=ended);
        self.states.has_unused_chunks()
            || windows.any(|(end, rows)| {
                *end <= expired && !is_retained(*end) || rows.visited_slot_count < rows.slots.len()
            })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_row_is_visited_once_per_window_and_expires_with_it(
            steps in proptest::collection::vec((0..5, 0_u32..24, 0_u32..2, 0_u64..3), 1..300)
        ) {
            let mut store = RowStore::default();
            // The end of each row's window, and whether the row was visited.
            let mut model: BTreeMap<RowRef, (UnixMillis, bool)> = BTreeMap::new();
            for (action, slot, epoch, end) in steps {
                let slot = slot * PAGE_SLOTS as u32 / 4;
                let (row, end) = (RowRef { slot, epoch }, UnixMillis(end));
                match action {
                    0 | 1 => {
                        store.insert(row, end);
                        model.remove(&RowRef { slot, epoch: 1 - epoch });
                        model.entry(row).or_insert((end, false));
                    }
                    2 => prop_assert_eq!(store.remove(row).is_some(), model.remove(&row).is_some()),
                    3 => {
                        store.postpone_expiry(row, end);
                        model.entry(row).and_modify(|state| *state = (end, false));
                    }
                    _ => {
                        let due = model.values().filter(|(at, is_visited)| *at <= end && !is_visited).count();
                        let ended = store.take_ended_rows(end, 2);
                        prop_assert_eq!(ended.len(), due.min(2));
                        for row in ended {
                            prop_assert!(!std::mem::replace(&mut model.get_mut(&row).unwrap().1, true));
                        }
                    }
                }
                let mut expired = store.next_expired_rows(end, |_| false, usize::MAX);
                expired.sort_unstable();
                let expected = model.iter().filter(|(_, (at, _))| *at <= end).map(|(row, _)| *row);
                prop_assert_eq!(expired, Vec::from_iter(expected));
            }
        }
    }
}
