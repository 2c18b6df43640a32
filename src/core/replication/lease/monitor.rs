//! Watches the gossip thread of this node for stalls, a backlog and CPU throttling. Pure.
//!
//! Peers write off the leases of a node that does not answer for 200 ms, so the node must notice a stall sooner. It then reads
//! its socket. If peers have probed it in vain, it gives up its leases and ledgers before it decides another request.
//!
//! A throttled node can empty its socket in each period of its CPU quota, and still delay every round trip by that period. Such
//! a pause looks like idle time, so after a probe the node sets a timer and measures how late it fires.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::limit::pulse::STALL;
use crate::replication::codec::Condition;
use crate::replication::log::OriginIndex;

/// A peer sends at least six probes before it suspects this node. Some of them may be lost.
const MISSED_PROBES: u32 = 3;
/// After a stall of this length, membership may have declared this node dead without any probe.
const LONG_STALL: Duration = Duration::from_secs(2);
/// After a long stall, requests wait at most this long for peers to accept this node's frames again.
const REJOIN_MAX: Duration = Duration::from_secs(1);
/// A node that cannot empty its socket in this time after a stall continues regardless.
const READING_MAX: Duration = Duration::from_millis(500);
/// A node whose socket has not been empty for this long is lagging.
const BACKLOG_MAX: Duration = Duration::from_millis(150);
/// The most that the time before a backlog counts toward it: one period of a CPU quota. A single short stall is no backlog.
const ONSET_MAX: Duration = Duration::from_millis(100);
/// The timer that tells a pause from idle time.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A decision can wait for an arbiter five times, so shorter pauses delay it by less than 300 ms.
const PAUSE_MIN: Duration = Duration::from_millis(60);
/// A node is throttled after this many pauses, if it has run for at most this long between them.
const THROTTLED_PAUSES: u32 = 4;
const QUOTA_MAX: Duration = Duration::from_millis(90);
/// How long each condition outlasts its cause. Every change of the second can move keys to another arbiter.
const LAGGING_LASTS: Duration = Duration::from_secs(1);
const RECOVERING_LASTS: Duration = Duration::from_secs(5);

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    last_turn: Option<Duration>,
    emptied_at: Duration,
    phase: Phase,
    /// The probes of each peer that arrived during the stall.
    probes: BTreeMap<OriginIndex, u32>,
    /// Peers may have written off this node's leases during the stall.
    was_missed: bool,
    /// The next turn is due then, at the latest.
    check_at: Option<Duration>,
    has_new_probe: bool,
    /// The number of pauses in a row, and the end of the last.
    pauses: u32,
    paused_until: Duration,
    rejoining_until: Duration,
    lagging_until: Duration,
    recovering_until: Duration,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Running,
    /// It reads the datagrams that arrived during a stall.
    Reading { since: Duration },
    /// It waits for the counts that peers admit until they hear from it again.
    Settling { until: Duration },
}

impl Monitor {
    /// Records a turn of the gossip thread. Returns whether this node must give up its leases and ledgers now. Requests then
    /// wait for `settling`.
    pub(super) fn handle_turn(
        &mut self,
        is_socket_empty: bool,
        settling: impl FnOnce() -> Duration,
        now: Duration,
    ) -> bool {
        let last = self.last_turn.replace(now);
        let gap = now.saturating_sub(last.unwrap_or(now));
        if gap > STALL && !matches!(self.phase, Phase::Reading { .. }) {
            (self.phase, self.emptied_at) = (Phase::Reading { since: now }, now);
        }
        // The socket may have been read before the stall.
        let is_emptied = is_socket_empty && gap <= STALL;
        if is_emptied || last.is_none() {
            self.emptied_at = now;
        } else if last == Some(self.emptied_at) {
            self.emptied_at = self.emptied_at.max(now.saturating_sub(ONSET_MAX));
        } else if now > self.emptied_at + BACKLOG_MAX {
            self.lag(now);
        }
        self.count_pauses(gap, now);
        match self.phase {
            Phase::Reading { since } => {
                // A full socket drops probes.
                self.was_missed |= !is_socket_empty || gap > LONG_STALL;
                if gap > LONG_STALL {
                    self.rejoining_until = now + REJOIN_MAX;
                }
                (is_emptied || now >= since + READING_MAX) && self.end_reading(settling(), now)
            }
            Phase::Settling { until } if now >= until => {
                self.phase = Phase::Running;
                false
            }
            _ => false,
        }
    }

    fn lag(&mut self, now: Duration) {
        (self.lagging_until, self.recovering_until) = (now + LAGGING_LASTS, now + RECOVERING_LASTS);
    }

    /// Counts the `gap` before this turn if a timer was due in it, and sets the next timer.
    fn count_pauses(&mut self, gap: Duration, now: Duration) {
        if now > self.paused_until + QUOTA_MAX + gap {
            self.pauses = 0;
        }
        if self.check_at.is_some() && gap >= PAUSE_MIN {
            (self.pauses, self.paused_until) = (self.pauses.saturating_add(1), now);
            if self.pauses >= THROTTLED_PAUSES {
                self.lag(now);
            }
        }
        self.check_at.take_if(|at| *at <= now);
        if std::mem::take(&mut self.has_new_probe) || self.pauses > 0 {
            self.check_at = Some(now + CHECK_INTERVAL);
        }
    }

    fn end_reading(&mut self, settling: Duration, now: Duration) -> bool {
        self.probes.clear();
        let was_missed = std::mem::take(&mut self.was_missed);
        self.phase = Phase::Running;
        if was_missed {
            let until = now + settling;
            (self.phase, self.recovering_until) = (Phase::Settling { until }, now + RECOVERING_LASTS);
        }
        was_missed
    }

    /// Restarts the `settling` time after a long stall unless `has_rejoined`. Peers ignore a node that they consider dead, and
    /// it would serve alone like one side of a partition.
    pub(super) fn await_rejoin(
        &mut self,
        has_rejoined: impl FnOnce() -> bool,
        settling: impl FnOnce() -> Duration,
        now: Duration,
    ) {
        if let Phase::Settling { until } = &mut self.phase
            && now < self.rejoining_until
            && !has_rejoined()
        {
            *until = now + settling();
        }
    }

    pub(super) fn handle_probe(&mut self, peer: OriginIndex, now: Duration) {
        self.has_new_probe = true;
        if self.is_reading(now) {
            let probes = self.probes.entry(peer).or_default();
            *probes += 1;
            self.was_missed |= *probes >= MISSED_PROBES;
        }
    }

    /// Returns whether a stall has just ended, and its consequences are not known yet.
    pub(super) fn is_reading(&self, now: Duration) -> bool {
        matches!(self.phase, Phase::Reading { .. }) || self.last_turn.is_some_and(|last| now > last + STALL)
    }

    /// Returns whether a stall has just ended, and requests still wait.
    pub(super) fn is_resuming(&self, now: Duration) -> bool {
        self.is_reading(now) || !self.is_running()
    }

    /// Returns whether requests could use leases at the last turn.
    pub(super) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    /// Returns whether echoes may be waiting in the socket, so that the silence of a peer proves nothing.
    pub(super) fn is_behind(&self, now: Duration) -> bool {
        self.is_reading(now) || self.last_turn.is_some_and(|last| self.emptied_at < last)
    }

    pub(super) fn condition(&self, now: Duration) -> Condition {
        if now < self.lagging_until {
            Condition::Lagging
        } else if now < self.recovering_until {
            Condition::Recovering
        } else {
            Condition::Ready
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        match self.phase {
            Phase::Running => self.check_at,
            Phase::Reading { .. } => Some(Duration::ZERO),
            Phase::Settling { until } => Some(self.check_at.map_or(until, |at| at.min(until))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limit::lease::peer_timeout;

    const MS: Duration = Duration::from_millis(1);

    /// Returns a monitor that has just read `probes` after a stall of `millis`, and whether it gives up its leases.
    fn after_stall(millis: u32, probes: u32) -> (Monitor, bool) {
        let mut monitor = Monitor::default();
        monitor.handle_turn(true, || 10 * MS, Duration::ZERO);
        (0..probes).for_each(|_| monitor.handle_probe(OriginIndex(1), millis * MS));
        assert!(!monitor.handle_turn(true, || 10 * MS, millis * MS));
        let gives_up = monitor.handle_turn(true, || 10 * MS, (millis + 1) * MS);
        (monitor, gives_up)
    }

    #[test]
    fn a_node_gives_up_its_leases_only_if_peers_can_have_written_them_off() {
        assert!(STALL < peer_timeout(Duration::ZERO));
        for (millis, probes, expected) in [(180, 9, false), (181, 3, true), (900, 2, false), (2_001, 0, true)]
        {
            let (monitor, gives_up) = after_stall(millis, probes);
            assert_eq!(
                (gives_up, monitor.is_running()),
                (expected, !expected),
                "{millis} ms"
            );
        }
    }

    #[test]
    fn after_a_stall_requests_wait_briefly_and_the_node_recovers_for_five_seconds() {
        let (mut monitor, _) = after_stall(400, 6);
        assert_eq!(monitor.poll_timeout(), Some(411 * MS));
        monitor.handle_turn(true, || 10 * MS, 411 * MS);
        assert!(monitor.is_running());
        let conditions = [5_400, 5_401].map(|millis| monitor.condition(millis * MS));
        assert_eq!(conditions, [Condition::Recovering, Condition::Ready]);
    }

    #[test]
    fn after_a_long_stall_requests_wait_until_peers_answer_but_at_most_a_second() {
        for (stall, answered_at, expected) in [(400, 900, 411), (5_000, 5_300, 5_309), (5_000, 9_000, 6_009)]
        {
            let (mut monitor, _) = after_stall(stall, 6);
            let runs_at = (stall + 2..).find(|millis| {
                monitor.await_rejoin(|| *millis >= answered_at, || 10 * MS, *millis * MS);
                monitor.handle_turn(true, || 10 * MS, *millis * MS);
                monitor.is_running()
            });
            assert_eq!(runs_at, Some(expected));
        }
    }

    #[test]
    fn a_short_stall_makes_a_node_lag_only_if_the_backlog_outlasts_it() {
        for (drained_at, expected) in [(220, Condition::Ready), (222, Condition::Lagging)] {
            let mut monitor = Monitor::default();
            monitor.handle_turn(true, || MS, Duration::ZERO);
            for millis in 170..=drained_at {
                monitor.handle_turn(millis == drained_at, || MS, millis * MS);
            }
            assert_eq!(monitor.condition(drained_at * MS), expected);
        }
    }

    /// Returns when a node first lags. It runs for the first `quota` ms of each `period`, and gets a probe at each of `probes`.
    fn lags_at((quota, period): (u32, u32), probes: impl Iterator<Item = u32>) -> Option<u32> {
        let (mut monitor, mut probes) = (Monitor::default(), probes.peekable());
        (0..3_000)
            .filter(|millis| millis % period < quota)
            .find(|millis| {
                let now = *millis * MS;
                let mut is_due = millis % 100 == 0 || monitor.poll_timeout().is_some_and(|at| at <= now);
                while probes.next_if(|at| at <= millis).is_some() {
                    monitor.handle_probe(OriginIndex(1), now);
                    is_due = true;
                }
                assert!(!(is_due && monitor.handle_turn(true, || MS, now)));
                monitor.condition(now) == Condition::Lagging
            })
    }

    #[test]
    fn a_throttled_node_is_lagging_even_if_it_empties_its_socket() {
        for quota in [1, 5, 20, 40] {
            assert_eq!(lags_at((quota, 100), 0..), Some(400), "{quota} ms");
        }
        assert_eq!(lags_at((5, 100), [950].into_iter()), Some(1_400));
        assert_eq!(lags_at((40, 200), 0..), Some(800));
    }

    #[test]
    fn idle_time_and_short_pauses_do_not_make_a_node_lag() {
        for interval in [1, 7, 30, 65, 100, 1_000] {
            for quota in [65, 100] {
                assert_eq!(lags_at((quota, 100), (0..).step_by(interval)), None);
            }
        }
    }

    #[test]
    fn a_node_with_a_lasting_backlog_is_lagging_and_keeps_its_leases() {
        let mut monitor = Monitor::default();
        for (millis, condition) in [
            (0, Condition::Ready),
            (1, Condition::Ready),
            (150, Condition::Ready),
            (151, Condition::Lagging),
        ] {
            assert!(!monitor.handle_turn(false, || MS, millis * MS));
            assert_eq!(monitor.condition(millis * MS), condition);
        }
        assert!(monitor.is_running() && monitor.is_behind(151 * MS));
    }
}
