//! Detects steps of the wall clock, and decides which rows to keep because of them. `lease/peers/stall.rs` detects stalls.

use std::time::Duration;

use weir_rules::{Now, UnixMillis, Window};

/// A wall clock that goes so much further than the monotonic one, or less far, was set. Less is corrected in passing, and
/// makes a window longer or shorter by no more.
const STEP_MIN: Duration = Duration::from_secs(1);

/// So long after a step, what the wall clock passed over is kept: whoever sets a clock wrong notices, and sets it right.
const STEP_RETENTION: Duration = Duration::from_secs(600);

/// Something about time that an operator should know of. Each is told once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeNotice {
    /// The wall clock was set ahead by so much, or the machine slept for so long.
    SetAhead(Duration),
    /// The wall clock was set back by so much.
    SetBack(Duration),
    /// This node stood still for so long: requests wait until it has heard of its peers again.
    StoodStill(Duration),
    /// It has, so long after it went on.
    InTouch(Duration),
    /// It has not within so long, and decides by what it knows.
    OutOfTouch(Duration),
}

/// What is to be done now.
#[derive(Debug, Default)]
pub(crate) struct ClockUpdate {
    pub(crate) notices: Vec<TimeNotice>,
    /// The wall clock may be ahead, and be set back to these windows: rows of those that end within are to be kept, although
    /// they are over. `None` inside: no longer.
    pub(crate) retained_range: Option<Option<Window>>,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct ClockMonitor {
    last: Option<Now>,
    forward_step: Option<ForwardStep>,
    /// When rows of windows that have not begun are let go, after the clock was set back.
    purge_at: Option<Duration>,
    /// The slot to go on at while they are.
    purge_cursor: Option<u32>,
}

/// The wall clock was set ahead.
#[derive(Clone, Copy, Debug)]
struct ForwardStep {
    /// What it showed before.
    from: UnixMillis,
    /// By how much in all.
    size: Duration,
    /// Until when it may be set right.
    until: Duration,
    /// From when on rows are kept, as that was last told.
    reported_from: UnixMillis,
}

impl ForwardStep {
    /// From when on windows may come again at `wall`, had the clock to be set right now.
    fn retain_from(&self, wall: UnixMillis, grace: Duration) -> UnixMillis {
        self.from.max(wall.minus(self.size + 2 * grace))
    }
}

impl ClockMonitor {
    /// Compares the clocks, once in every turn of the gossip thread. Rows outlive their windows by `grace`.
    pub(crate) fn poll(&mut self, grace: Duration, now: Now) -> ClockUpdate {
        let mut update = ClockUpdate::default();
        let last = self.last.replace(now).unwrap_or(now);
        self.detect_step(last, grace, now, &mut update);
        if self
            .forward_step
            .take_if(|step| step.until <= now.monotonic)
            .is_some()
        {
            update.retained_range = Some(None);
        }
        if let Some(step) = &mut self.forward_step {
            let start = step.retain_from(now.wall, grace);
            if start >= step.reported_from.plus(STEP_MIN) || start < step.reported_from {
                step.reported_from = start;
                let end = UnixMillis(u64::MAX);
                update.retained_range = Some(Some(Window { start, end }));
            }
        }
        update
    }

    fn detect_step(&mut self, last: Now, grace: Duration, now: Now, update: &mut ClockUpdate) {
        let expected = last.wall.plus(now.monotonic.saturating_sub(last.monotonic));
        let (ahead, back) = (now.wall.since(expected), expected.since(now.wall));
        if ahead >= STEP_MIN {
            update.notices.push(TimeNotice::SetAhead(ahead));
            let before = self.forward_step;
            let from = last.wall.minus(grace);
            self.forward_step = Some(ForwardStep {
                from: before.map_or(from, |before| before.from.min(from)),
                size: ahead + before.map_or(Duration::ZERO, |before| before.size),
                until: now.monotonic + STEP_RETENTION,
                reported_from: UnixMillis(u64::MAX),
            });
        } else if back >= STEP_MIN {
            update.notices.push(TimeNotice::SetBack(back));
            self.purge_at = Some(now.monotonic + STEP_RETENTION);
            self.purge_cursor = None;
        }
    }

    /// The slot from which on rows of windows that have not begun are to be let go now, if any are: those that were
    /// counted before the clock was set back.
    pub(crate) fn purge_cursor(&mut self, now: Duration) -> Option<u32> {
        if self.purge_at.take_if(|at| *at <= now).is_some() {
            self.purge_cursor = Some(0);
        }
        self.purge_cursor
    }

    /// Notes where to go on; `None` at the end.
    pub(crate) fn set_purge_cursor(&mut self, next: Option<u32>) {
        self.purge_cursor = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_767_614_400_000;
    const GRACE: Duration = Duration::from_secs(2);

    fn now(monotonic: u64, wall: u64) -> Now {
        Now {
            monotonic: Duration::from_millis(monotonic),
            wall: UnixMillis(NOON + wall),
        }
    }

    #[test]
    fn rows_are_kept_as_long_as_a_clock_that_was_set_ahead_may_bring_their_windows_back() {
        let mut watch = ClockMonitor::default();
        let mut kept_from = |monotonic: u64, wall: u64| {
            let update = watch.poll(GRACE, now(monotonic, wall));
            update.retained_range.map(|kept| kept.map(|kept| kept.start.0 - NOON))
        };
        assert_eq!(kept_from(10_000, 10_000), None);
        assert_eq!(kept_from(10_100, 17_100), Some(Some(8_000)));
        assert_eq!(kept_from(10_200, 17_200), None);
        // Seven seconds, and what rows outlive their windows by.
        assert_eq!(kept_from(20_000, 27_000), Some(Some(16_000)));
        // It is set right: what may come again is in progress.
        assert_eq!(kept_from(20_100, 20_100), Some(Some(9_100)));
        assert_eq!(kept_from(611_000, 611_000), Some(None));
    }

    #[test]
    fn each_step_of_the_wall_clock_is_told_once_with_its_size() {
        let mut watch = ClockMonitor::default();
        let mut steps = |at: &[(u64, u64)]| {
            let update = |(monotonic, wall): &(u64, u64)| watch.poll(GRACE, now(*monotonic, *wall)).notices;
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
