//! A worker's coarse clock.

use std::cell::Cell;

/// Counts a worker's timer ticks, so that requests and idle connections can be timestamped without reading a clock.
#[derive(Default)]
pub(crate) struct TickClock(Cell<u32>);

impl TickClock {
    /// Returns the number of ticks since the start, which wraps around.
    pub(crate) fn now(&self) -> u32 {
        self.0.get()
    }

    /// Advances the clock by one tick.
    pub(crate) fn advance(&self) {
        self.0.set(self.now().wrapping_add(1));
    }
}
