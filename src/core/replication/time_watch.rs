//! What the clocks say of this node: that it stood still, or that its wall clock was set.
//!
//! Owns the last look at both clocks, and how far a node that stood still has come in hearing of its peers again. Decides
//! nothing about counts: [`Turn`] says what is to be done about them.

use std::time::Duration;

use crate::limit::{Now, UnixMillis, Window};

/// A wall clock that goes so much further than the monotonic one, or less far, was set. Less is corrected in passing, and
/// makes a window longer or shorter by no more.
const STEP_MIN: Duration = Duration::from_secs(1);

/// So long after a step, what the wall clock passed over is kept: whoever sets a clock wrong notices, and sets it right.
const REMEMBERED: Duration = Duration::from_secs(600);

/// The longest that a node which stood still waits for word of its peers: thirty rounds of membership, since they may
/// have taken it for dead.
const LISTENS_MAX: Duration = Duration::from_secs(3);

/// The longest time between two turns: well within the heartbeat's validity, and just above the default tick.
const LOOKS_EVERY: Duration = Duration::from_millis(110);

/// After a pause of this length the socket may have overflowed, so the node asks a peer for the counts that it has missed.
const STANDSTILL: Duration = Duration::from_millis(500);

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
pub(super) struct Turn {
    pub(super) notices: Vec<TimeNotice>,
    /// Peers are to be asked for all that they hold, as if this node had just joined.
    pub(super) asks_anew: bool,
    /// The wall clock may be ahead, and be set back to these windows: rows of those that end within are to be kept, although
    /// they are over. `None` inside: no longer.
    pub(super) skipped: Option<Option<Window>>,
    /// What is known is good.
    pub(super) is_good: bool,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct TimeWatch {
    last: Option<Now>,
    /// Peers were alive at the last look.
    had_peers: bool,
    lag: Option<Lag>,
    skipped: Option<Skipped>,
    /// When rows of windows that have not begun are let go, after the clock was set back.
    lets_go_at: Option<Duration>,
    /// The slot to go on at while they are.
    lets_go_from: Option<u32>,
}

/// The wall clock was set ahead.
#[derive(Clone, Copy, Debug)]
struct Skipped {
    /// What it showed before.
    from: UnixMillis,
    /// By how much in all.
    by: Duration,
    /// Until when it may be set right.
    until: Duration,
    /// From when on rows are kept, as that was last told.
    told: UnixMillis,
}

impl Skipped {
    /// From when on windows may come again at `wall`, had the clock to be set right now.
    fn may_return_from(&self, wall: UnixMillis, grace: Duration) -> UnixMillis {
        self.from.max(wall.minus(self.by + 2 * grace))
    }
}

/// A node that stood still, and has not heard of its peers since.
#[derive(Clone, Copy, Debug)]
struct Lag {
    since: Duration,
    /// What lay in its socket was read, and peers were asked for the rest: a socket holds only so much.
    has_asked: bool,
}

impl TimeWatch {
    /// Looks at the clocks, once in every turn of the thread that hears of peers, after it has read its socket: to the
    /// last datagram if it `heard_all`. `is_caught_up` says whether this node holds all that one peer held when it was
    /// last asked. Rows outlive their windows by `grace`.
    pub(super) fn turn(
        &mut self,
        (has_peers, heard_all, is_caught_up): (bool, bool, bool),
        grace: Duration,
        now: Now,
    ) -> Turn {
        let mut turn = Turn::default();
        let last = self.last.replace(now).unwrap_or(now);
        self.note_step(last, grace, now, &mut turn);
        if self
            .skipped
            .take_if(|skipped| skipped.until <= now.monotonic)
            .is_some()
        {
            turn.skipped = Some(None);
        }
        if let Some(skipped) = &mut self.skipped {
            let start = skipped.may_return_from(now.wall, grace);
            if start >= skipped.told.plus(STEP_MIN) || start < skipped.told {
                skipped.told = start;
                let end = UnixMillis(u64::MAX);
                turn.skipped = Some(Some(Window { start, end }));
            }
        }
        let had_peers = std::mem::replace(&mut self.had_peers, has_peers);
        let away = now.monotonic.saturating_sub(last.monotonic);
        let away = away.max(now.wall.since(last.wall));
        if away > STANDSTILL && (had_peers || self.lag.is_some()) {
            if self.lag.is_none() {
                turn.notices.push(TimeNotice::StoodStill(away));
            }
            // Whatever was read in this turn may have been read before it stood still.
            self.lag = Some(Lag {
                since: now.monotonic,
                has_asked: false,
            });
        } else if let Some(lag) = &mut self.lag {
            let waited = now.monotonic.saturating_sub(lag.since);
            let notice = if lag.has_asked && is_caught_up {
                Some(TimeNotice::InTouch(waited))
            } else if waited >= LISTENS_MAX {
                Some(TimeNotice::OutOfTouch(waited))
            } else {
                None
            };
            // Not before all is read: an older digest would say that nothing is missing.
            turn.asks_anew = heard_all && !lag.has_asked;
            lag.has_asked |= heard_all;
            if let Some(notice) = notice {
                turn.notices.push(notice);
                self.lag = None;
            }
        }
        turn.is_good = self.lag.is_none();
        turn
    }

    fn note_step(&mut self, last: Now, grace: Duration, now: Now, turn: &mut Turn) {
        let expected = last.wall.plus(now.monotonic.saturating_sub(last.monotonic));
        let (ahead, back) = (now.wall.since(expected), expected.since(now.wall));
        if ahead >= STEP_MIN {
            turn.notices.push(TimeNotice::SetAhead(ahead));
            let before = self.skipped;
            let from = last.wall.minus(grace);
            self.skipped = Some(Skipped {
                from: before.map_or(from, |before| before.from.min(from)),
                by: ahead + before.map_or(Duration::ZERO, |before| before.by),
                until: now.monotonic + REMEMBERED,
                told: UnixMillis(u64::MAX),
            });
        } else if back >= STEP_MIN {
            turn.notices.push(TimeNotice::SetBack(back));
            self.lets_go_at = Some(now.monotonic + REMEMBERED);
            self.lets_go_from = None;
        }
    }

    /// Whether this node knows what its peers counted, as far as that goes.
    pub(super) fn is_in_touch(&self) -> bool {
        self.lag.is_none()
    }

    /// When the next look is due; `None` before the first.
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        let last = self.last?.monotonic;
        match self.lag {
            // What lies in the socket is read at once.
            Some(lag) if !lag.has_asked => Some(Duration::ZERO),
            Some(lag) => Some(lag.since + LISTENS_MAX),
            None => self.had_peers.then(|| last + LOOKS_EVERY),
        }
    }

    /// The slot from which on rows of windows that have not begun are to be let go now, if any are: those that were
    /// counted before the clock was set back.
    pub(super) fn lets_go_from(&mut self, now: Duration) -> Option<u32> {
        if self.lets_go_at.take_if(|at| *at <= now).is_some() {
            self.lets_go_from = Some(0);
        }
        self.lets_go_from
    }

    /// Notes where to go on; `None` at the end.
    pub(super) fn let_go_to(&mut self, next: Option<u32>) {
        self.lets_go_from = next;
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

    /// What turns at these instants come to, with peers and an empty socket.
    fn turns(watch: &mut TimeWatch, is_caught_up: bool, at: &[(u64, u64)]) -> Vec<TimeNotice> {
        let turn = |(monotonic, wall): &(u64, u64)| {
            let seen = (true, true, is_caught_up);
            watch.turn(seen, GRACE, now(*monotonic, *wall)).notices
        };
        at.iter().flat_map(turn).collect()
    }

    #[test]
    fn a_node_that_stood_still_is_in_touch_once_it_has_asked_and_heard() {
        for (monotonic, wall) in [(3_000, 3_000), (10, 3_000)] {
            let mut watch = TimeWatch::default();
            assert_eq!(turns(&mut watch, true, &[(0, 0), (400, 400)]), []);
            let (monotonic, wall) = (400 + monotonic, 400 + wall);
            let stood_still = TimeNotice::StoodStill(Duration::from_millis(3_000));
            assert!(turns(&mut watch, true, &[(monotonic, wall)]).contains(&stood_still));
            // What is in the socket comes before the question.
            let unread = watch.turn((true, false, true), GRACE, now(monotonic + 1, wall + 1));
            assert!(!unread.asks_anew && !unread.is_good);
            assert!(
                watch
                    .turn((false, true, true), GRACE, now(monotonic + 2, wall + 2))
                    .asks_anew
            );
            assert_eq!(turns(&mut watch, false, &[(monotonic + 3, wall + 3)]), []);
            assert!(!watch.is_in_touch());
            let heard = turns(&mut watch, true, &[(monotonic + 5, wall + 5)]);
            assert_eq!(heard, [TimeNotice::InTouch(Duration::from_millis(5))]);
            assert!(watch.is_in_touch());
        }
    }

    #[test]
    fn a_node_that_hears_nobody_goes_on_after_three_seconds_and_one_alone_at_once() {
        let mut watch = TimeWatch::default();
        turns(&mut watch, true, &[(0, 0), (1_000, 1_000), (1_001, 1_001)]);
        let late: Vec<_> = (1..=20)
            .map(|step| (1_000 + step * 200, 1_000 + step * 200))
            .collect();
        let gave_up = [TimeNotice::OutOfTouch(Duration::from_secs(3))];
        assert_eq!(turns(&mut watch, false, &late), gave_up);
        let mut alone = TimeWatch::default();
        for at in [0, 5_000] {
            assert!(alone.turn((false, true, true), GRACE, now(at, at)).is_good);
        }
    }

    #[test]
    fn rows_are_kept_as_long_as_a_clock_that_was_set_ahead_may_bring_their_windows_back() {
        let mut watch = TimeWatch::default();
        let mut kept_from = |monotonic: u64, wall: u64| {
            let turn = watch.turn((false, true, true), GRACE, now(monotonic, wall));
            turn.skipped.map(|kept| kept.map(|kept| kept.start.0 - NOON))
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
        let mut watch = TimeWatch::default();
        let mut steps = |at: &[(u64, u64)]| {
            let mut notices = turns(&mut watch, true, at);
            notices.retain(|notice| matches!(notice, TimeNotice::SetAhead(_) | TimeNotice::SetBack(_)));
            notices
        };
        let hour = 3_600_000;
        assert_eq!(steps(&[(0, hour), (100, hour + 1_099), (200, hour + 1_199)]), []);
        let ahead = steps(&[(300, hour * 2 + 1_299), (400, hour * 2 + 1_399)]);
        assert_eq!(ahead, [TimeNotice::SetAhead(Duration::from_secs(3_600))]);
        let back = steps(&[(500, 1_499), (600, 1_599)]);
        assert_eq!(back, [TimeNotice::SetBack(Duration::from_secs(7_200))]);
    }
}
