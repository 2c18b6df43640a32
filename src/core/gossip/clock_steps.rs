//! Detects steps of the wall clock, and decides which rows to keep because of them. `lease/peers/stall.rs` detects stalls.

use std::time::Duration;

use weir_rules::{Now, UnixMillis, Window};

use crate::slicing::DelayedScan;

/// The smallest difference between the progress of the wall clock and the monotonic clock that counts as a step. A smaller one
/// is ignored, and changes the length of a window by at most this much.
const CLOCK_STEP_MIN: Duration = Duration::from_secs(1);

/// How long after a step the rows of skipped windows are retained: enough for an operator to notice and correct a wrong clock.
const SKIPPED_WINDOW_RETENTION: Duration = Duration::from_secs(600);

/// A clock step or a stall that operators should know of. Each is reported once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeNotice {
    /// The wall clock was set ahead by this much, or the machine slept for this long.
    SetAhead(Duration),
    /// The wall clock was set back by this much.
    SetBack(Duration),
    /// This node stalled for this long. Requests wait until it has caught up with its peers.
    StoodStill(Duration),
    /// This node caught up with its peers this long after it resumed.
    InTouch(Duration),
    /// This node did not catch up with its peers within this time, and decides by its local state.
    OutOfTouch(Duration),
}

/// The result of one comparison of the clocks.
#[derive(Debug, Default)]
pub(crate) struct ClockUpdate {
    pub(crate) notices: Vec<TimeNotice>,
    /// How far the wall clock was set back, or zero.
    pub(crate) backward_step: Duration,
    /// A change to the retention of expired rows, if any. Rows whose window ends in the given range are retained, because the
    /// wall clock may be set back to that time. `Some(None)` ends the retention.
    pub(crate) row_retention_change: Option<Option<Window>>,
}

/// Detects steps of the wall clock by comparing it with the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct ClockMonitor {
    last_poll: Option<Now>,
    forward_step: Option<ForwardStep>,
    /// The scan for rows of future windows, which were counted before the clock was set back.
    pub(super) future_row_scan: DelayedScan,
}

/// A forward step of the wall clock.
#[derive(Clone, Copy, Debug)]
struct ForwardStep {
    /// The wall-clock time before the step, less the grace period.
    wall_time_before_step: UnixMillis,
    /// The total size of the steps.
    size: Duration,
    /// The monotonic time until which a correction is expected.
    correction_deadline: Duration,
    /// The start of the retained range that was last reported.
    reported_retention_start: UnixMillis,
}

impl ForwardStep {
    /// Returns the earliest window end whose rows would be needed again if the forward step were undone at wall-clock time
    /// `wall`.
    fn earliest_retained_window_end(&self, wall: UnixMillis, grace: Duration) -> UnixMillis {
        self.wall_time_before_step.max(wall.minus(self.size + 2 * grace))
    }
}

impl ClockMonitor {
    /// Compares the clocks. Call it in every iteration of the gossip thread. Rows outlive their windows by `grace`.
    pub(crate) fn poll(&mut self, grace: Duration, now: Now) -> ClockUpdate {
        let mut update = ClockUpdate::default();
        let last = self.last_poll.replace(now).unwrap_or(now);
        self.detect_step(last, grace, now, &mut update);
        let has_ended = |step: &mut ForwardStep| step.correction_deadline <= now.monotonic;
        if self.forward_step.take_if(has_ended).is_some() {
            update.row_retention_change = Some(None);
        }
        if let Some(step) = &mut self.forward_step {
            let start = step.earliest_retained_window_end(now.wall, grace);
            if start >= step.reported_retention_start.plus(CLOCK_STEP_MIN)
                || start < step.reported_retention_start
            {
                step.reported_retention_start = start;
                let end = UnixMillis(u64::MAX);
                update.row_retention_change = Some(Some(Window { start, end }));
            }
        }
        update
    }

    fn detect_step(&mut self, last: Now, grace: Duration, now: Now, update: &mut ClockUpdate) {
        let expected = last.wall.plus(now.monotonic.saturating_sub(last.monotonic));
        let (ahead, back) = (now.wall.since(expected), expected.since(now.wall));
        if ahead >= CLOCK_STEP_MIN {
            update.notices.push(TimeNotice::SetAhead(ahead));
            let before = self.forward_step;
            let from = last.wall.minus(grace);
            self.forward_step = Some(ForwardStep {
                wall_time_before_step: before.map_or(from, |before| before.wall_time_before_step.min(from)),
                size: ahead + before.map_or(Duration::ZERO, |before| before.size),
                correction_deadline: now.monotonic + SKIPPED_WINDOW_RETENTION,
                reported_retention_start: UnixMillis(u64::MAX),
            });
        } else if back >= CLOCK_STEP_MIN {
            update.notices.push(TimeNotice::SetBack(back));
            update.backward_step = back;
            self.future_row_scan = DelayedScan::starting_at(now.monotonic + SKIPPED_WINDOW_RETENTION);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON_UNIX_MILLIS: u64 = 1_767_614_400_000;
    const EXPIRY_GRACE_PERIOD: Duration = Duration::from_secs(2);

    fn clock_reading(monotonic: u64, wall: u64) -> Now {
        Now {
            monotonic: Duration::from_millis(monotonic),
            wall: UnixMillis(NOON_UNIX_MILLIS + wall),
        }
    }

    #[test]
    fn rows_are_kept_as_long_as_a_clock_that_was_set_ahead_may_bring_their_windows_back() {
        let mut watch = ClockMonitor::default();
        let mut kept_from = |monotonic: u64, wall: u64| {
            let update = watch.poll(EXPIRY_GRACE_PERIOD, clock_reading(monotonic, wall));
            update
                .row_retention_change
                .map(|kept| kept.map(|kept| kept.start.0 - NOON_UNIX_MILLIS))
        };
        assert_eq!(kept_from(10_000, 10_000), None);
        assert_eq!(kept_from(10_100, 17_100), Some(Some(8_000)));
        assert_eq!(kept_from(10_200, 17_200), None);
        // The retained range starts before the wall clock by the 7 s step plus twice the grace period.
        assert_eq!(kept_from(20_000, 27_000), Some(Some(16_000)));
        // The clock is corrected. The retained range now includes the current windows.
        assert_eq!(kept_from(20_100, 20_100), Some(Some(9_100)));
        assert_eq!(kept_from(611_000, 611_000), Some(None));
    }

    #[test]
    fn each_step_of_the_wall_clock_is_told_once_with_its_size() {
        let mut watch = ClockMonitor::default();
        let mut steps = |at: &[(u64, u64)]| {
            let update = |(monotonic, wall): &(u64, u64)| {
                watch
                    .poll(EXPIRY_GRACE_PERIOD, clock_reading(*monotonic, *wall))
                    .notices
            };
            at.iter().flat_map(update).collect::<Vec<_>>()
        };
        let hour = 3_600_000;
        assert_eq!(steps(&[(0, hour), (100, hour + 1_099), (200, hour + 1_199)]), []);
        let ahead = steps(&[(300, hour * 2 + 1_299), (400, hour * 2 + 1_399)]);
        assert_eq!(ahead, [TimeNotice::SetAhead(Duration::from_secs(3_600))]);
        let back = steps(&[(500, 1_499), (600, 1_599)]);
        assert_eq!(back, [TimeNotice::SetBack(Duration::from_secs(7_200))]);
    }
}
