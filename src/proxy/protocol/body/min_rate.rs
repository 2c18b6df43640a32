//! Checks a minimum data rate. Does no I/O: time is given in ticks.

use std::cell::Cell;

/// Checks that a transfer meets a minimum byte rate. Only the timer ticks during which the transfer must make progress are
/// counted.
#[derive(Default)]
pub(crate) struct MinByteRateCheck {
    /// The ticks elapsed in the current measurement.
    elapsed_ticks: Cell<u32>,
    /// The total bytes transferred when the current measurement began.
    start_bytes: Cell<u64>,
}

impl MinByteRateCheck {
    /// Returns false if fewer than `bytes_min` bytes were transferred in `ticks` ticks. Call it on every tick that requires
    /// progress, with the total `bytes` so far.
    pub(crate) fn is_met(&self, bytes: u64, ticks: u32, bytes_min: u64) -> bool {
        let elapsed = self.elapsed_ticks.get();
        if elapsed < ticks {
            self.elapsed_ticks.set(elapsed.saturating_add(1));
            return true;
        }
        let is_met = bytes.wrapping_sub(self.start_bytes.get()) >= bytes_min;
        if is_met {
            self.restart(bytes);
        }
        is_met
    }

    /// Starts a new measurement at a total of `bytes`.
    pub(crate) fn restart(&self, bytes: u64) {
        self.elapsed_ticks.set(0);
        self.start_bytes.set(bytes);
    }
}
