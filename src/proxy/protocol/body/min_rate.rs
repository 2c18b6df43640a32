//! Checks a minimum data rate. Pure: time is given in ticks.

use std::cell::Cell;

/// How fast bytes move at the ticks at which they have to.
#[derive(Default)]
pub(crate) struct Rate {
    /// Ticks since the rate was last taken.
    ticks: Cell<u32>,
    /// Bytes that had moved by then.
    before: Cell<u64>,
}

impl Rate {
    /// Whether at least so many `bytes_min` move in `ticks`; to be called at each tick at which they have to, with all
    /// `bytes` so far.
    pub(crate) fn is_kept(&self, bytes: u64, ticks: u32, bytes_min: u64) -> bool {
        let passed = self.ticks.get();
        if passed < ticks {
            self.ticks.set(passed.saturating_add(1));
            return true;
        }
        let is_kept = bytes.wrapping_sub(self.before.get()) >= bytes_min;
        if is_kept {
            self.begin(bytes);
        }
        is_kept
    }

    /// Takes the rate anew, from `bytes` so far.
    pub(crate) fn begin(&self, bytes: u64) {
        self.ticks.set(0);
        self.before.set(bytes);
    }
}
