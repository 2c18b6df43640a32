//! A pass over the slots of the counter table that starts at a given time.

use std::time::Duration;

/// The start time and the position of a scan. The default has no scan scheduled.
#[derive(Debug, Default)]
pub(crate) struct DelayedScan {
    starts_at: Option<Duration>,
    /// The slot at which the running scan continues.
    next_slot: Option<u32>,
}

impl DelayedScan {
    pub(crate) fn starting_at(at: Duration) -> Self {
        Self {
            starts_at: Some(at),
            next_slot: None,
        }
    }

    /// Schedules a scan, unless one is waiting to start. A running scan finishes first.
    pub(crate) fn schedule(&mut self, at: Duration) {
        self.starts_at.get_or_insert(at);
    }

    /// Returns whether a scan is running or waiting to start.
    pub(crate) fn is_pending(&self) -> bool {
        self.starts_at.is_some() || self.next_slot.is_some()
    }

    /// If a scan is due, calls `scan_from` with the first slot of its next slice. That returns the slot that follows the slice,
    /// or `None` at the end of the table.
    pub(crate) fn advance(&mut self, now: Duration, scan_from: impl FnOnce(u32) -> Option<u32>) {
        let start = || self.starts_at.take_if(|at| *at <= now).map(|_| 0);
        self.next_slot = self.next_slot.or_else(start).and_then(scan_from);
    }
}
