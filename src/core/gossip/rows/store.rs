//! The rows that replication knows. Kept beside the counter table, by slot, and touched by the gossip thread alone.

use std::collections::BTreeMap;
use std::ops::Range;

use weir_rules::UnixMillis;

use super::arena::RowArena;
use super::row::RowState;
use crate::gossip::log::version_log::LogEntry;
use crate::table::RowRef;

/// All rows by slot, and by the end of their window.
#[derive(Debug, Default)]
pub(crate) struct RowStore {
    /// By slot: one more than the index of its state, or zero.
    indices: Vec<u32>,
    states: RowArena,
    windows: BTreeMap<UnixMillis, WindowRows>,
    /// Slots below this one wait for another look.
    rescan_below: usize,
}

/// The rows of all windows that end together.
#[derive(Debug, Default)]
struct WindowRows {
    slots: Vec<u32>,
    /// How many of them were looked at since the window ended.
    visited: usize,
    /// How many of them have lost their row since.
    vacant: usize,
}

/// So many vacant slots of one window are not worth a pass over the others.
const VACANT_MAX: usize = 256;

impl RowStore {
    /// Rows known now.
    pub(crate) fn row_count(&self) -> usize {
        self.states.len()
    }

    /// Windows listed, and the places listed under them.
    pub(crate) fn window_sizes(&self) -> (usize, usize) {
        let lengths = self.windows.values().map(|rows| rows.slots.len());
        (self.windows.len(), lengths.sum())
    }

    /// The state of `row` if it is still the slot's tenant here.
    pub(crate) fn get(&self, row: RowRef) -> Option<&RowState> {
        self.states
            .get(self.state_index(row.slot)?)
            .filter(|state| state.belongs_to(row))
    }

    /// See [`RowStore::get`].
    pub(crate) fn get_mut(&mut self, row: RowRef) -> Option<&mut RowState> {
        self.states
            .get_mut(self.state_index(row.slot)?)
            .filter(|state| state.belongs_to(row))
    }

    /// The tenant of `slot` as far as known here.
    pub(crate) fn by_slot(&self, slot: u32) -> Option<(RowRef, &RowState)> {
        let state = self.states.get(self.state_index(slot)?)?;
        Some((state.row_ref(slot), state))
    }

    /// The row that stands at a place of a log, unless its slot has another tenant by now.
    pub(crate) fn by_entry(&self, entry: LogEntry) -> Option<(RowRef, &RowState)> {
        self.by_slot(entry.slot()).filter(|(row, _)| entry.refers_to(*row))
    }

    fn state_index(&self, slot: u32) -> Option<u32> {
        self.indices.get(slot as usize)?.checked_sub(1)
    }

    /// Makes `row` the tenant of its slot; returns the state of the one before, if it was another.
    pub(crate) fn insert(&mut self, row: RowRef, window_end: UnixMillis) -> Option<RowState> {
        if self.get(row).is_some() {
            return None;
        }
        let fresh = RowState::new(row, window_end);
        self.windows.entry(window_end).or_default().slots.push(row.slot);
        if let Some(state) = self.state_index(row.slot).and_then(|at| self.states.get_mut(at)) {
            let old = std::mem::replace(state, fresh);
            self.vacate(old.window_end());
            return Some(old);
        }
        let at = row.slot as usize;
        if at >= self.indices.len() {
            self.indices.resize(at + 1, 0);
        }
        let index = self.states.insert(fresh);
        if let Some(stored) = self.indices.get_mut(at) {
            *stored = index + 1;
        }
        None
    }

    /// Keeps a row from [`RowStore::take_expired`] until a later time.
    pub(crate) fn postpone(&mut self, row: RowRef, window_end: UnixMillis) {
        if let Some(state) = self.get_mut(row) {
            state.set_window_end(window_end);
            self.windows.entry(window_end).or_default().slots.push(row.slot);
        }
    }

    /// One of the rows of a window is gone. Rows that come and go within a long window must not leave
    /// their slots listed for its length.
    fn vacate(&mut self, window_end: UnixMillis) {
        let Some(rows) = self.windows.get_mut(&window_end) else {
            return;
        };
        rows.vacant += 1;
        if rows.vacant < VACANT_MAX.max(rows.slots.len() / 2) {
            return;
        }
        // Of an ended window all are looked at once more: late rows come and go there as well.
        (rows.vacant, rows.visited) = (0, 0);
        let mut slots = std::mem::take(&mut rows.slots);
        slots.sort_unstable();
        slots.dedup();
        slots.retain(|slot| self.row_ending_at(*slot, window_end).is_some());
        if let Some(rows) = self.windows.get_mut(&window_end) {
            rows.slots = slots;
        }
    }

    /// Drops `row`; returns what was known of it.
    pub(crate) fn remove(&mut self, row: RowRef) -> Option<RowState> {
        self.get(row)?;
        let old = self.states.remove(self.state_index(row.slot)?)?;
        if let Some(stored) = self.indices.get_mut(row.slot as usize) {
            *stored = 0;
        }
        self.vacate(old.window_end());
        Some(old)
    }

    /// Starts another look at every row.
    pub(crate) fn rescan_all(&mut self) {
        self.rescan_below = self.indices.len();
    }

    /// The next rows to look at again, from up to `most` slots.
    pub(crate) fn take_rescan(&mut self, max: usize) -> Vec<RowRef> {
        let to = self.rescan_below;
        self.rescan_below = to.saturating_sub(max);
        self.rows_in(self.rescan_below..to).collect()
    }

    /// Up to `most` rows of windows that ended by `now` and were not handed out since.
    pub(crate) fn take_ended(&mut self, now: UnixMillis, max: usize) -> Vec<RowRef> {
        let mut ended = Vec::new();
        for (end, rows) in self.windows.range_mut(..=now) {
            let take = rows
                .slots
                .len()
                .saturating_sub(rows.visited)
                .min(max - ended.len());
            let slots = rows.slots.iter().skip(rows.visited).take(take);
            ended.extend(slots.map(|slot| (*slot, *end)));
            rows.visited += take;
            if ended.len() >= max {
                break;
            }
        }
        self.resolve_slots(ended)
    }

    /// Up to `most` rows of windows that ended by `end`, but for those whose end `is_kept`; they are handed out once, to
    /// be forgotten.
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

    /// The tenant of `slot` if its window ends at `window_end`.
    fn row_ending_at(&self, slot: u32, window_end: UnixMillis) -> Option<RowRef> {
        let (row, state) = self.by_slot(slot)?;
        (state.window_end() == window_end).then_some(row)
    }

    /// Whether any of the `take_…` functions has more to hand out.
    pub(crate) fn has_backlog(
        &self,
        ended: UnixMillis,
        expired: UnixMillis,
        is_retained: impl Fn(UnixMillis) -> bool,
    ) -> bool {
        self.rescan_below > 0
            || self
                .windows
                .range(..=ended)
                .any(|(end, rows)| *end <= expired && !is_retained(*end) || rows.visited < rows.slots.len())
    }

    /// Every row known.
    pub(crate) fn all(&self) -> impl Iterator<Item = RowRef> {
        self.rows_in(0..self.indices.len())
    }

    fn rows_in(&self, slots: Range<usize>) -> impl Iterator<Item = RowRef> {
        let indices = (0_u32..).zip(&self.indices).take(slots.end).skip(slots.start);
        indices.filter_map(|(slot, _)| self.by_slot(slot).map(|(row, _)| row))
    }
}
