//! Reevaluates all rows with unsent hits after a node has joined or a rule has changed, and before this node leaves.

use std::time::Duration;

use weir_rules::Now;

use super::Replication;

/// The time that a peer gets to merge each row. A rescan can release the whole table, which would overflow the sockets of the
/// peers. At this pace, a million rows leave within the 3 s of a departure.
const TIME_PER_ROW: Duration = Duration::from_nanos(2_500);
/// Leaves most of a core to requests while a rescan finds nothing to send.
const SLICE_PAUSE_MIN: Duration = Duration::from_millis(1);
/// Except at a departure, all nodes rescan at once. Each slows down by the number of its peers, up to this factor.
const SLOWDOWN_MAX: usize = 4;

impl Replication {
    /// Processes the next slice of a rescan, if it is due and no row with new hits is waiting.
    pub(super) fn continue_rescan(&mut self, now: Now) {
        if !self.counters.is_rescanning()
            || now.monotonic < self.next_rescan_slice_at
            || self.has_more_changed_rows
        {
            return;
        }
        let queued_before = self.push_queue.len_with_deferred();
        self.counters.continue_rescan();
        self.process_changed_rows(now);
        let rows = self.push_queue.len_with_deferred().saturating_sub(queued_before);
        if self.counters.is_rescanning() && (rows > 0 || !self.is_leaving) {
            let (slowdown_max, pause_min) = if self.is_leaving {
                (1, Duration::ZERO)
            } else {
                (SLOWDOWN_MAX, SLICE_PAUSE_MIN)
            };
            let pause = TIME_PER_ROW * (rows * self.origins.peer_addrs().len().min(slowdown_max)) as u32;
            // Timers fire late, so the pause counts from the time at which this slice was due.
            self.next_rescan_slice_at = (self.next_rescan_slice_at + pause).max(now.monotonic + pause_min);
            // The tick would send the rows of many slices in one burst.
            self.has_unfinished_push |= rows > 0;
        }
    }
}
