//! The rows that replication knows. Kept beside the counter table, by slot, and touched by the gossip thread alone.

use std::collections::BTreeMap;
use std::ops::Range;

use weir_rules::UnixMillis;

use super::arena::Arena;
use super::row::RowState;
use crate::gossip::log::version_log::LogEntry;
use crate::table::RowRef;

/// All rows by slot, and by the end of their window.
#[derive(Debug, Default)]
pub(crate) struct RowStore {
    /// By slot: one more than the index of its state, or zero.
    places: Vec<u32>,
    states: Arena,
    windows: BTreeMap<UnixMillis, WindowRows>,
    /// Slots below this one wait for another look.
    review_below: usize,
}

/// The rows of all windows that end together.
#[derive(Debug, Default)]
struct WindowRows {
    slots: Vec<u32>,
    /// How many of them were looked at since the window ended.
    released: usize,
    /// How many of them have lost their row since.
    vacant: usize,
}

/// So many vacant slots of one window are not worth a pass over the others.
const VACANT_MAX: usize = 256;

impl RowStore {
    /// Rows known now.
    pub(crate) fn known(&self) -> usize {
        self.states.len()
    }

    /// Windows listed, and the places listed under them.
    pub(crate) fn listed(&self) -> (usize, usize) {
        let places = self.windows.values().map(|rows| rows.slots.len());
        (self.windows.len(), places.sum())
    }

    /// The state of `row` if it is still the slot's tenant here.
    pub(crate) fn get(&self, row: RowRef) -> Option<&RowState> {
        self.states
            .get(self.place(row.slot)?)
            .filter(|state| state.is_of(row))
    }

    /// See [`RowStore::get`].
    pub(crate) fn get_mut(&mut self, row: RowRef) -> Option<&mut RowState> {
        self.states
            .get_mut(self.place(row.slot)?)
            .filter(|state| state.is_of(row))
    }

    /// The tenant of `slot` as far as known here.
    pub(crate) fn tenant(&self, slot: u32) -> Option<(RowRef, &RowState)> {
        let state = self.states.get(self.place(slot)?)?;
        Some((state.row_in(slot), state))
    }

    /// The row that stands at a place of a log, unless its slot has another tenant by now.
    pub(crate) fn at(&self, entry: LogEntry) -> Option<(RowRef, &RowState)> {
        self.tenant(entry.slot()).filter(|(row, _)| entry.is_of(*row))
    }

    fn place(&self, slot: u32) -> Option<u32> {
        self.places.get(slot as usize)?.checked_sub(1)
    }

    /// Makes `row` the tenant of its slot; returns the state of the one before, if it was another.
    pub(crate) fn settle(&mut self, row: RowRef, window_end: UnixMillis) -> Option<RowState> {
        if self.get(row).is_some() {
            return None;
        }
        let fresh = RowState::new(row, window_end);
        self.windows.entry(window_end).or_default().slots.push(row.slot);
        if let Some(state) = self.place(row.slot).and_then(|at| self.states.get_mut(at)) {
            let former = std::mem::replace(state, fresh);
            self.vacate(former.window_end());
            return Some(former);
        }
        let at = row.slot as usize;
        if at >= self.places.len() {
            self.places.resize(at + 1, 0);
        }
        let index = self.states.insert(fresh);
        if let Some(place) = self.places.get_mut(at) {
            *place = index + 1;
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
        (rows.vacant, rows.released) = (0, 0);
        let mut slots = std::mem::take(&mut rows.slots);
        slots.sort_unstable();
        slots.dedup();
        slots.retain(|slot| self.tenant_until(*slot, window_end).is_some());
        if let Some(rows) = self.windows.get_mut(&window_end) {
            rows.slots = slots;
        }
    }

    /// Drops `row`; returns what was known of it.
    pub(crate) fn remove(&mut self, row: RowRef) -> Option<RowState> {
        self.get(row)?;
        let former = self.states.remove(self.place(row.slot)?)?;
        if let Some(place) = self.places.get_mut(row.slot as usize) {
            *place = 0;
        }
        self.vacate(former.window_end());
        Some(former)
    }

    /// Starts another look at every row.
    pub(crate) fn review_all(&mut self) {
        self.review_below = self.places.len();
    }

    /// The next rows to look at again, from up to `most` slots.
    pub(crate) fn take_review(&mut self, most: usize) -> Vec<RowRef> {
        let to = self.review_below;
        self.review_below = to.saturating_sub(most);
        self.tenants(self.review_below..to).collect()
    }

    /// Up to `most` rows of windows that ended by `now` and were not handed out since.
    pub(crate) fn take_ended(&mut self, now: UnixMillis, most: usize) -> Vec<RowRef> {
        let mut ended = Vec::new();
        for (end, rows) in self.windows.range_mut(..=now) {
            let take = rows
                .slots
                .len()
                .saturating_sub(rows.released)
                .min(most - ended.len());
            let slots = rows.slots.iter().skip(rows.released).take(take);
            ended.extend(slots.map(|slot| (*slot, *end)));
            rows.released += take;
            if ended.len() >= most {
                break;
            }
        }
        self.still_there(ended)
    }

    /// Up to `most` rows of windows that ended by `end`, but for those whose end `is_kept`; they are handed out once, to
    /// be forgotten.
    pub(crate) fn take_expired(
        &mut self,
        end: UnixMillis,
        is_kept: impl Fn(UnixMillis) -> bool,
        most: usize,
    ) -> Vec<RowRef> {
        let mut expired = Vec::new();
        loop {
            let mut windows = self.windows.range_mut(..=end);
            let Some((window_end, rows)) = windows.find(|(end, _)| !is_kept(**end)) else {
                break;
            };
            let window_end = *window_end;
            let from = rows.slots.len().saturating_sub(most - expired.len());
            expired.extend(rows.slots.drain(from..).map(|slot| (slot, window_end)));
            if !rows.slots.is_empty() {
                break;
            }
            self.windows.remove(&window_end);
        }
        self.still_there(expired)
    }

    fn still_there(&self, listed: Vec<(u32, UnixMillis)>) -> Vec<RowRef> {
        let rows = listed.into_iter();
        rows.filter_map(|(slot, end)| self.tenant_until(slot, end))
            .collect()
    }

    /// The tenant of `slot` if its window ends at `window_end`.
    fn tenant_until(&self, slot: u32, window_end: UnixMillis) -> Option<RowRef> {
        let (row, state) = self.tenant(slot)?;
        (state.window_end() == window_end).then_some(row)
    }

    /// Whether any of the `take_…` functions has more to hand out.
    pub(crate) fn has_backlog(
        &self,
        ended: UnixMillis,
        expired: UnixMillis,
        is_kept: impl Fn(UnixMillis) -> bool,
    ) -> bool {
        self.review_below > 0
            || self
                .windows
                .range(..=ended)
                .any(|(end, rows)| *end <= expired && !is_kept(*end) || rows.released < rows.slots.len())
    }

    /// Every row known.
    pub(crate) fn all(&self) -> impl Iterator<Item = RowRef> {
        self.tenants(0..self.places.len())
    }

    fn tenants(&self, slots: Range<usize>) -> impl Iterator<Item = RowRef> {
        let places = (0_u32..).zip(&self.places).take(slots.end).skip(slots.start);
        places.filter_map(|(slot, _)| self.tenant(slot).map(|(row, _)| row))
    }
}
