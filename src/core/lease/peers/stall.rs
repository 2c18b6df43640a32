//! Detects stalls, a socket backlog and CPU throttling of this node's gossip thread. Does no I/O.
//!
//! Peers write off the leases of a node that does not answer for 200 ms, so the node must notice a stall sooner. It then reads
//! its socket. If the socket holds unanswered probes, the node gives up its leases and ledgers before it decides another
//! request. After a long stall it also asks a peer for the counts that it has missed.
//!
//! A throttled node can empty its socket in each period of its CPU quota, and still delay every round trip by that period. Such
//! a pause looks like idle time, so after a probe the node sets a timer and measures how late it fires.

use std::time::Duration;

use weir_rules::Now;

use crate::gossip::clock_steps::TimeNotice;
use crate::gossip::codec::NodeHealth;
use crate::gossip::heartbeat::{BEAT_INTERVAL, STALL_THRESHOLD};

/// The stall duration after which the socket may have overflowed. It also limits the time spent draining the socket.
const LONG_STALL_THRESHOLD: Duration = Duration::from_millis(500);
/// The longest that requests wait for a peer's counts after a long stall. Peers may have declared this node dead.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// A node whose socket has not been empty for this long is lagging.
const SOCKET_BACKLOG_TIME_MAX: Duration = Duration::from_millis(150);
/// The interval of the timer that distinguishes a pause from idle time.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The shortest pause that counts toward detecting CPU throttling. A decision can wait for an arbiter five times, so shorter
/// pauses delay it by less than 300 ms in total.
const PAUSE_MIN: Duration = Duration::from_millis(60);
/// The number of consecutive pauses after which a node is considered CPU-throttled. Pauses are consecutive if the node runs for
/// at most `CPU_QUOTA_MAX` between them.
const PAUSES_UNTIL_THROTTLED: u32 = 4;
const CPU_QUOTA_MAX: Duration = Duration::from_millis(90);
/// How long a node stays in the lagging state and in the recovering state after the cause has ended. Entering or leaving the
/// recovering state can move keys to other arbiters.
const LAGGING_STATE_DURATION: Duration = Duration::from_secs(1);
const RECOVERING_STATE_DURATION: Duration = Duration::from_secs(5);

/// Detects stalls, socket backlog and CPU throttling of the gossip thread.
#[derive(Debug, Default)]
pub(crate) struct StallDetector {
    /// The time of the gossip thread's last iteration; `None` without peers.
    last_iteration_at: Option<Now>,
    /// The time at which a long stall ended. Cleared once this node has caught up.
    resumed_at: Option<Duration>,
    /// The total time by which gaps between iterations have exceeded [`STALL_THRESHOLD`].
    stalled_time: Duration,
    socket_drained_at: Duration,
    phase: StallPhase,
    /// Whether peers may have written off this node's leases during the stall.
    may_be_suspected_by_peers: bool,
    /// The deadline for the next iteration.
    pause_check_at: Option<Duration>,
    has_new_probe: bool,
    /// The number of pauses in a row, and the end of the last.
    consecutive_pause_count: u32,
    last_pause_ended_at: Duration,
    lagging_until: Duration,
    recovering_until: Duration,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum StallPhase {
    #[default]
    Running,
    /// The node is reading the datagrams that arrived during a stall.
    DrainingSocket { since: Duration },
    /// The node is waiting for a peer to send the counts that it has missed.
    CatchingUp,
    /// The node is waiting to receive the hits that peers admit before they learn that it has resumed.
    AwaitingPeerHits { until: Duration },
}

/// The state of the gossip thread after it has read its socket, or a part of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GossipStatus {
    pub(crate) has_peers: bool,
    pub(crate) is_socket_empty: bool,
    /// Whether this node has received all counts that a peer had at the time of the last catch-up request.
    pub(crate) is_caught_up: bool,
}

/// The actions that the stall detector requires after an iteration of the gossip thread.
#[derive(Debug, Default)]
pub(crate) struct StallActions {
    pub(crate) must_give_up_leases: bool,
    pub(crate) must_catch_up: bool,
    pub(crate) notice: Option<TimeNotice>,
}

impl StallDetector {
    /// Records an iteration of the gossip thread. After this node gives up its leases, requests wait for the `settling` time.
    pub(crate) fn handle_gossip_iteration(
        &mut self,
        status: GossipStatus,
        settling: impl Fn() -> Duration,
        time: Now,
    ) -> StallActions {
        let mut reaction = StallActions::default();
        self.stalled_time = time.monotonic - self.running_time(time.monotonic);
        let (now, last) = (time.monotonic, self.last_iteration_at.replace(time));
        // The monotonic clock stops while the machine is suspended.
        let gap = last.map_or(Duration::ZERO, |last| {
            now.saturating_sub(last.monotonic).max(time.wall.since(last.wall))
        });
        if gap > STALL_THRESHOLD && !matches!(self.phase, StallPhase::DrainingSocket { .. }) {
            (self.phase, self.socket_drained_at) = (StallPhase::DrainingSocket { since: now }, now);
        }
        if gap > LONG_STALL_THRESHOLD && self.resumed_at.replace(now).is_none() {
            reaction.notice = Some(TimeNotice::StoodStill(gap));
        }
        // The socket may have been read before the stall.
        let is_drained = status.is_socket_empty && gap <= STALL_THRESHOLD;
        if is_drained || last.is_none() {
            self.socket_drained_at = now;
        } else if now > self.socket_drained_at + SOCKET_BACKLOG_TIME_MAX {
            self.mark_lagging(now);
        }
        self.record_iteration_gap(gap, now);
        let settle = || StallPhase::AwaitingPeerHits {
            until: now + settling(),
        };
        match self.phase {
            StallPhase::DrainingSocket { since } => {
                // A full socket drops probes.
                self.may_be_suspected_by_peers |= !status.is_socket_empty || gap > LONG_STALL_THRESHOLD;
                if is_drained || now >= since + LONG_STALL_THRESHOLD && gap <= LONG_STALL_THRESHOLD {
                    self.phase = StallPhase::Running;
                    if std::mem::take(&mut self.may_be_suspected_by_peers) {
                        (self.phase, self.recovering_until) = (settle(), now + RECOVERING_STATE_DURATION);
                        reaction.must_give_up_leases = true;
                    }
                    if self.resumed_at.is_some() {
                        (self.phase, reaction.must_catch_up) = (StallPhase::CatchingUp, true);
                    }
                }
            }
            StallPhase::CatchingUp => {
                let waited = now.saturating_sub(self.resumed_at.unwrap_or(now));
                if status.is_caught_up || waited >= CATCH_UP_TIMEOUT {
                    let notice = if status.is_caught_up {
                        TimeNotice::InTouch
                    } else {
                        TimeNotice::OutOfTouch
                    };
                    (self.phase, self.resumed_at) = (settle(), None);
                    reaction.notice = Some(notice(waited));
                }
            }
            StallPhase::AwaitingPeerHits { until } if now >= until => self.phase = StallPhase::Running,
            _ => {}
        }
        // After a long stall, membership can declare all peers dead until this node has read their heartbeats.
        if !status.has_peers && self.is_running() {
            *self = Self {
                stalled_time: self.stalled_time,
                ..Self::default()
            };
        }
        reaction
    }

    /// Converts `now` to a clock on which a stall takes only [`STALL_THRESHOLD`].
    pub(crate) fn running_time(&self, now: Duration) -> Duration {
        let stall_began_at = self
            .last_iteration_at
            .map_or(now, |last| last.monotonic + STALL_THRESHOLD);
        now.min(stall_began_at).saturating_sub(self.stalled_time)
    }

    fn mark_lagging(&mut self, now: Duration) {
        (self.lagging_until, self.recovering_until) =
            (now + LAGGING_STATE_DURATION, now + RECOVERING_STATE_DURATION);
    }

    /// Counts the `gap` before this iteration as a pause if it is long and a timer was set, and sets the next timer.
    fn record_iteration_gap(&mut self, gap: Duration, now: Duration) {
        if now > self.last_pause_ended_at + CPU_QUOTA_MAX + gap {
            self.consecutive_pause_count = 0;
        }
        if self.pause_check_at.is_some() && gap >= PAUSE_MIN {
            (self.consecutive_pause_count, self.last_pause_ended_at) =
                (self.consecutive_pause_count.saturating_add(1), now);
            if self.consecutive_pause_count >= PAUSES_UNTIL_THROTTLED {
                self.mark_lagging(now);
            }
        }
        self.pause_check_at.take_if(|at| *at <= now);
        if std::mem::take(&mut self.has_new_probe) || self.consecutive_pause_count > 0 {
            self.pause_check_at = Some(now + PAUSE_CHECK_INTERVAL);
        }
    }

    pub(crate) fn handle_probe(&mut self, now: Duration) {
        self.has_new_probe = true;
        self.may_be_suspected_by_peers |= self.is_draining_socket(now);
    }

    /// Returns whether a stall has just ended, and its consequences are not known yet.
    pub(crate) fn is_draining_socket(&self, now: Duration) -> bool {
        let is_overdue = |last: Now| now > last.monotonic + STALL_THRESHOLD;
        matches!(self.phase, StallPhase::DrainingSocket { .. })
            || self.last_iteration_at.is_some_and(is_overdue)
    }

    /// Returns whether requests could use leases as of the last iteration.
    pub(crate) fn is_running(&self) -> bool {
        self.phase == StallPhase::Running
    }

    /// Returns whether echoes may be waiting in the socket, so that the silence of a peer proves nothing.
    pub(crate) fn has_socket_backlog(&self, now: Duration) -> bool {
        let left_backlog = |last: Now| self.socket_drained_at < last.monotonic;
        self.is_draining_socket(now) || self.last_iteration_at.is_some_and(left_backlog)
    }

    /// Returns whether the socket has a backlog that does not count as lag yet.
    pub(crate) fn has_recent_socket_backlog(&self, now: Duration) -> bool {
        self.has_socket_backlog(now) && now <= self.socket_drained_at + SOCKET_BACKLOG_TIME_MAX
    }

    pub(crate) fn health(&self, now: Duration) -> NodeHealth {
        if now < self.lagging_until {
            NodeHealth::Lagging
        } else if now < self.recovering_until {
            NodeHealth::Recovering
        } else {
            NodeHealth::Ready
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        let phase = match self.phase {
            StallPhase::Running | StallPhase::CatchingUp => None,
            StallPhase::DrainingSocket { .. } => Some(Duration::ZERO),
            StallPhase::AwaitingPeerHits { until } => Some(until),
        };
        let beat = self.last_iteration_at.map(|last| last.monotonic + BEAT_INTERVAL);
        [phase, beat, self.pause_check_at].into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests {
    use weir_rules::UnixMillis;

    use super::*;
    use crate::lease::window::size::peer_timeout;

    const MS: Duration = Duration::from_millis(1);
    const IDLE_STATUS: GossipStatus = GossipStatus {
        has_peers: true,
        is_socket_empty: true,
        is_caught_up: true,
    };

    fn run_detector_iteration(
        detector: &mut StallDetector,
        status: GossipStatus,
        millis: u32,
    ) -> StallActions {
        let now = Now {
            monotonic: millis * MS,
            wall: UnixMillis(millis.into()),
        };
        detector.handle_gossip_iteration(status, || 10 * MS, now)
    }

    /// Simulates a stall of `millis` milliseconds during which `probes` probes arrive. Returns the detector and the actions
    /// that it requires.
    fn simulate_stall(millis: u32, probes: u32) -> (StallDetector, StallActions) {
        let mut detector = StallDetector::default();
        run_detector_iteration(&mut detector, IDLE_STATUS, 0);
        (0..probes).for_each(|_| detector.handle_probe(millis * MS));
        assert!(!run_detector_iteration(&mut detector, IDLE_STATUS, millis).must_give_up_leases);
        let reaction = run_detector_iteration(&mut detector, IDLE_STATUS, millis + 1);
        (detector, reaction)
    }

    #[test]
    fn a_node_gives_up_its_leases_only_if_peers_can_have_written_them_off() {
        assert!(STALL_THRESHOLD < peer_timeout(Duration::ZERO));
        for (millis, probes, expected) in [(180, 9, false), (181, 1, true), (500, 0, false), (501, 0, true)] {
            let (detector, reaction) = simulate_stall(millis, probes);
            assert_eq!(
                (
                    reaction.must_give_up_leases,
                    detector.is_running(),
                    reaction.must_catch_up
                ),
                (expected, !expected, millis > 500),
                "{millis} ms"
            );
        }
    }

    #[test]
    fn after_a_stall_requests_wait_briefly_and_the_node_recovers_for_five_seconds() {
        let (mut detector, _) = simulate_stall(400, 6);
        assert_eq!(detector.poll_timeout(), Some(411 * MS));
        run_detector_iteration(&mut detector, IDLE_STATUS, 411);
        assert!(detector.is_running());
        let conditions = [5_400, 5_401].map(|millis| detector.health(millis * MS));
        assert_eq!(conditions, [NodeHealth::Recovering, NodeHealth::Ready]);
    }

    #[test]
    fn after_a_long_stall_requests_wait_for_the_counts_of_a_peer_but_at_most_three_seconds() {
        for (answered_at, expected, runs_at) in [
            (5_300, TimeNotice::InTouch(300 * MS), 5_310),
            (9_000, TimeNotice::OutOfTouch(3_000 * MS), 8_010),
        ] {
            let ((mut detector, _), mut notices) = (simulate_stall(5_000, 0), Vec::new());
            let found = (5_002..).find(|millis| {
                let status = GossipStatus {
                    has_peers: false,
                    is_caught_up: *millis >= answered_at,
                    ..IDLE_STATUS
                };
                notices.extend(run_detector_iteration(&mut detector, status, *millis).notice);
                detector.is_running()
            });
            assert_eq!((found, notices), (Some(runs_at), vec![expected]));
        }
    }

    #[test]
    fn a_suspend_is_a_stall_unless_the_node_has_no_peers() {
        for has_peers in [true, false] {
            let (mut detector, status) = (
                StallDetector::default(),
                GossipStatus {
                    has_peers,
                    ..IDLE_STATUS
                },
            );
            run_detector_iteration(&mut detector, status, 0);
            let now = Now {
                monotonic: MS,
                wall: UnixMillis(3_000),
            };
            let notice = detector.handle_gossip_iteration(status, || MS, now).notice;
            assert_eq!(notice, has_peers.then_some(TimeNotice::StoodStill(3_000 * MS)));
            assert_eq!(detector.is_running(), !has_peers);
        }
    }

    /// Returns the time in ms at which a throttled node is first considered lagging. The node runs for the first `quota` ms of
    /// each `period`, and receives a probe at each time in `probes`.
    fn first_lag_millis((quota, period): (u32, u32), probes: impl Iterator<Item = u32>) -> Option<u32> {
        let (mut detector, mut probes) = (StallDetector::default(), probes.peekable());
        (0..3_000)
            .filter(|millis| millis % period < quota)
            .find(|millis| {
                let now = *millis * MS;
                let mut is_due = millis % 100 == 0 || detector.poll_timeout().is_some_and(|at| at <= now);
                while probes.next_if(|at| at <= millis).is_some() {
                    detector.handle_probe(now);
                    is_due = true;
                }
                assert!(
                    !(is_due
                        && run_detector_iteration(&mut detector, IDLE_STATUS, *millis).must_give_up_leases)
                );
                detector.health(now) == NodeHealth::Lagging
            })
    }

    #[test]
    fn a_throttled_node_is_lagging_even_if_it_empties_its_socket() {
        for quota in [1, 5, 20, 40] {
            assert_eq!(first_lag_millis((quota, 100), 0..), Some(400), "{quota} ms");
        }
        assert_eq!(first_lag_millis((5, 100), [950].into_iter()), Some(1_400));
        assert_eq!(first_lag_millis((40, 200), 0..), Some(800));
    }

    #[test]
    fn idle_time_and_short_pauses_do_not_make_a_node_lag() {
        for interval in [1, 7, 30, 65, 100, 1_000] {
            for quota in [65, 100] {
                assert_eq!(first_lag_millis((quota, 100), (0..).step_by(interval)), None);
            }
        }
    }

    #[test]
    fn a_node_with_a_lasting_backlog_is_lagging_and_keeps_its_leases() {
        let (mut detector, busy) = (
            StallDetector::default(),
            GossipStatus {
                is_socket_empty: false,
                ..IDLE_STATUS
            },
        );
        for (millis, condition) in [
            (0, NodeHealth::Ready),
            (1, NodeHealth::Ready),
            (150, NodeHealth::Ready),
            (151, NodeHealth::Lagging),
        ] {
            assert!(!run_detector_iteration(&mut detector, busy, millis).must_give_up_leases);
            assert_eq!(detector.health(millis * MS), condition);
        }
        assert!(detector.is_running() && detector.has_socket_backlog(151 * MS));
    }
}
