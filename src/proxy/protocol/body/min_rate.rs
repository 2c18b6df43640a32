//! Checks a minimum data rate. Pure: time is given in ticks.

use std::cell::Cell;

/// How fast bytes move at the ticks at which they have to.
#[derive(Default)]
pub(crate) struct RateCheck {
    /// Ticks since the rate was last taken.
    ticks: Cell<u32>,
    /// Bytes that had moved by then.
    start_bytes: Cell<u64>,
}

impl RateCheck {
    /// Whether at least so many `bytes_min` move in `ticks`; to be called at each tick at which they have to, with all
    /// `bytes` so far.
    pub(crate) fn is_met(&self, bytes: u64, ticks: u32, bytes_min: u64) -> bool {
        let elapsed = self.ticks.get();
        if elapsed < ticks {
            self.ticks.set(elapsed.saturating_add(1));
            return true;
        }
        let is_met = bytes.wrapping_sub(self.start_bytes.get()) >= bytes_min;
        if is_met {
            self.restart(bytes);
        }
        is_met
    }

    /// Takes the rate anew, from `bytes` so far.
    pub(crate) fn restart(&self, bytes: u64) {
        self.ticks.set(0);
        self.start_bytes.set(bytes);
    }
}
