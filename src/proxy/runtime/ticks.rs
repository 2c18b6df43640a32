//! A worker's coarse clock.

use std::cell::Cell;

/// Counts heartbeats, so that requests and idle connections can be dated without reading a clock.
#[derive(Default)]
pub(crate) struct TickClock(Cell<u32>);

impl TickClock {
    /// Heartbeats since the start; wraps.
    pub(crate) fn now(&self) -> u32 {
        self.0.get()
    }

    /// One more heartbeat.
    pub(crate) fn advance(&self) {
        self.0.set(self.now().wrapping_add(1));
    }
}
