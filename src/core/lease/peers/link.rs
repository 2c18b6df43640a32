//! The state of the link to one peer: the peer's announced health, and the round-trip time, reachability and datagram size that
//! probes measure. Does no I/O.

use std::time::Duration;

use weir_rules::UnixMillis;

use crate::gossip::codec::{ArbiterLayout, NodeHealth};
use crate::lease::window::size::peer_timeout;

/// The round-trip time assumed until the first echo, typical of a path between continents.
const ROUND_TRIP_DEFAULT: Duration = Duration::from_millis(100);
/// The cap on round-trip samples. A slower echo comes from a peer that was paused.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// Added to retransmission intervals for the scheduling delays of both nodes.
const RETRY_MARGIN: Duration = Duration::from_millis(10);
/// A silent peer is probed this many times within its timeout, so packet loss does not make it a suspect.
const PROBES_PER_TIMEOUT: u32 = 8;
/// The minimum number of unanswered probes before a peer is suspected. Elapsed time alone is not enough, because this node may
/// have stalled.
const UNANSWERED_PROBES_BEFORE_SUSPICION: u32 = 5;
/// The number of consecutive lost full-size probes that is tolerated. At 20% packet loss, such a run has a probability of 1 in
/// 400.
const LARGE_PROBE_LOSSES_MAX: u32 = 6;
/// The maximum delay by which frames are assumed to be reordered. If a frame's timestamp is further behind the newest one, the
/// peer's clock was set back.
const FRAME_REORDERING_DELAY_MAX: Duration = Duration::from_secs(1);

/// Returns the retransmission interval of a lease request. A request that needs a recall takes two round trips.
pub(crate) fn retry_interval(round_trip: Duration) -> Duration {
    2 * round_trip + RETRY_MARGIN
}

/// The measured state of the network path to one peer, and the health that the peer has announced.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Link {
    round_trip: Option<Duration>,
    round_trip_min: Option<Duration>,
    /// The earliest probe whose echo is a sample. `None` before the first probe.
    samples_from: Option<Duration>,
    unanswered_probes: Option<UnansweredProbes>,
    is_suspected: bool,
    /// Full-size probes since the last one that was answered.
    lost_large_probe_count: u32,
    /// The last time that a frame arrived while either node was not ready.
    last_unhealthy_frame_at: Option<Duration>,
    peer_health: NodeHealth,
    layout: ArbiterLayout,
    peer_health_announced_at: UnixMillis,
    /// Whether the peer runs an older version, whose frames do not carry its health.
    is_legacy_peer: bool,
    /// The time at which this node's health or arbiter layout changed. Cleared once a probe echo shows that the peer has
    /// received the change.
    local_health_unacked_since: Option<Duration>,
}

/// The probes that were sent since the last echo.
#[derive(Clone, Copy, Debug)]
struct UnansweredProbes {
    first_sent_at: Duration,
    count: u32,
    retry_at: Duration,
}

impl Link {
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    pub(crate) fn expected_round_trip(&self) -> Duration {
        self.round_trip.unwrap_or(ROUND_TRIP_DEFAULT)
    }

    /// Returns the shortest measured round trip, or zero before the first.
    pub(crate) fn round_trip_min(&self) -> Duration {
        self.round_trip_min.unwrap_or_default()
    }

    pub(crate) fn is_suspected(&self) -> bool {
        self.is_suspected
    }

    pub(crate) fn peer_health(&self) -> NodeHealth {
        self.peer_health
    }

    pub(crate) fn layout(&self) -> ArbiterLayout {
        self.layout
    }

    pub(crate) fn is_legacy_peer(&self) -> bool {
        self.is_legacy_peer
    }

    /// Records the peer's health and arbiter layout from a frame, unless a newer frame has already arrived.
    pub(crate) fn handle_peer_health(
        &mut self,
        condition: Option<NodeHealth>,
        layout: ArbiterLayout,
        sent_at: UnixMillis,
    ) {
        if sent_at >= self.peer_health_announced_at
            || self.peer_health_announced_at.since(sent_at) > FRAME_REORDERING_DELAY_MAX
        {
            (self.peer_health, self.peer_health_announced_at) = (condition.unwrap_or_default(), sent_at);
            (self.layout, self.is_legacy_peer) = (layout, condition.is_none());
        }
        if self.peer_health == NodeHealth::Lagging {
            // The echoes of a lagging peer are late or lost, but it still uses its leases.
            (self.unanswered_probes, self.is_suspected) = (None, false);
        }
    }

    /// Records that this node's health or arbiter layout has changed. The peer must confirm the change with a probe echo.
    pub(crate) fn expect_local_health_ack(&mut self, now: Duration) {
        self.local_health_unacked_since = Some(now);
    }

    pub(crate) fn is_local_health_acked(&self) -> bool {
        self.local_health_unacked_since.is_none()
    }

    /// Returns whether the link needs an echo, and no probe is outstanding.
    pub(crate) fn needs_probe(&self) -> bool {
        self.unanswered_probes.is_none()
            && (self.local_health_unacked_since.is_some() || self.round_trip.is_none())
    }

    /// Returns how long the peer has not answered, or `None` if it is not suspected.
    pub(crate) fn suspected_for(&self, now: Duration) -> Option<Duration> {
        let probes = self.unanswered_probes.filter(|_| self.is_suspected)?;
        Some(now.saturating_sub(probes.first_sent_at))
    }

    /// Records that a frame arrived while either node was not ready. Lost probes then say nothing about the path.
    pub(crate) fn record_frame_while_unhealthy(&mut self, now: Duration) {
        (self.last_unhealthy_frame_at, self.lost_large_probe_count) = (Some(now), 0);
    }

    pub(crate) fn last_unhealthy_frame_at(&self) -> Option<Duration> {
        self.last_unhealthy_frame_at
    }

    /// Returns whether the last full-size probe went unanswered although small probes were answered.
    pub(crate) fn may_drop_large_frames(&self) -> bool {
        self.lost_large_probe_count > 0 && self.unanswered_probes.is_none()
    }

    pub(crate) fn drops_large_frames(&self) -> bool {
        self.lost_large_probe_count > LARGE_PROBE_LOSSES_MAX && !self.is_suspected
    }

    /// Returns when [`Link::handle_timeout`] must be called.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        self.unanswered_probes.map(|probes| probes.retry_at)
    }

    /// Records a probe that is sent now, and returns its timestamp.
    pub(crate) fn record_probe_sent(&mut self, is_large: bool, now: Duration) -> u64 {
        let probe_at = now + self.expected_round_trip() * 5 / 4 + 2 * RETRY_MARGIN;
        self.unanswered_probes.get_or_insert(UnansweredProbes {
            first_sent_at: now,
            count: 0,
            retry_at: probe_at,
        });
        // The lowest bit marks a full-size probe.
        let timestamp = u64::try_from(now.as_micros()).unwrap_or(u64::MAX) & !1 | u64::from(is_large);
        // A peer that was declared dead answers the probes of its former link.
        self.samples_from
            .get_or_insert(Duration::from_micros(timestamp & !1));
        if is_large {
            self.lost_large_probe_count = self.lost_large_probe_count.saturating_add(1);
        }
        timestamp
    }

    /// Handles the echo of a probe. `is_late` means that one of the two nodes has stalled or is lagging, so the echo is not
    /// used as a round-trip sample.
    pub(crate) fn handle_probe_echo(&mut self, timestamp: u64, is_late: bool, now: Duration) {
        let sent = Duration::from_micros(timestamp & !1);
        // The timestamp is rounded down.
        self.local_health_unacked_since
            .take_if(|since| *since < sent + Duration::from_micros(2));
        // One sample per round trip: a peer that resumes answers all its probes at once.
        if is_late && self.is_suspected {
            self.samples_from = Some(now);
        } else if !is_late && self.samples_from.is_some_and(|from| (from..=now).contains(&sent)) {
            let sample = (now - sent).min(ROUND_TRIP_MAX);
            let known = self.round_trip.unwrap_or(sample);
            self.round_trip = Some(if sample < known {
                (known + sample) / 2
            } else {
                (3 * known + sample) / 4
            });
            self.round_trip_min = Some(self.round_trip_min.unwrap_or(sample).min(sample));
            self.samples_from = Some(now);
        }
        if timestamp & 1 == 1 {
            self.lost_large_probe_count = 0;
        }
        (self.unanswered_probes, self.is_suspected) = (None, false);
    }

    /// Handles the probe timer, and returns whether to send another probe. The peer does not become suspected while this node
    /// `is_behind` in reading its socket.
    pub(crate) fn handle_timeout(&mut self, is_behind: bool, now: Duration) -> bool {
        let timeout = peer_timeout(self.expected_round_trip());
        let unanswered = self.unanswered_probes.as_mut();
        let Some(probes) = unanswered.filter(|probes| probes.retry_at <= now) else {
            return false;
        };
        self.is_suspected |= !is_behind
            && probes.count >= UNANSWERED_PROBES_BEFORE_SUSPICION
            && now >= probes.first_sent_at + timeout;
        probes.count = probes.count.saturating_add(1);
        // Probe a suspected peer at a fixed interval, regardless of its round-trip time, so that it is used again soon after
        // an outage.
        let interval = if self.is_suspected {
            peer_timeout(Duration::ZERO)
        } else {
            timeout / PROBES_PER_TIMEOUT
        };
        probes.retry_at = now + interval;
        true
    }
}

/// Returns the time until the retransmission that follows `attempts` earlier ones.
pub(crate) fn backoff(interval: Duration, attempts: u32) -> Duration {
    interval * (1 << attempts.min(2))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn link_with_round_trip(round_trip: Duration) -> Link {
        let mut link = Link::default();
        let timestamp = link.record_probe_sent(false, Duration::ZERO);
        link.handle_probe_echo(timestamp, false, round_trip);
        link
    }

    /// Sends unanswered probes starting at `now`, and returns the time until the peer is suspected.
    fn measure_time_until_suspected(link: &mut Link, now: Duration) -> Duration {
        link.record_probe_sent(false, now);
        loop {
            let at = link.poll_timeout().unwrap();
            assert!(link.handle_timeout(false, at));
            if link.is_suspected() {
                return at - now;
            }
        }
    }

    #[test]
    fn the_timeout_follows_the_round_trip_time() {
        for round_trip in [MS / 10, 20 * MS, 160 * MS] {
            let (timeout, mut link) = (peer_timeout(round_trip), link_with_round_trip(round_trip));
            let took = measure_time_until_suspected(&mut link, 1_000 * MS);
            assert!(
                (timeout..timeout * 5 / 4).contains(&took),
                "{took:?} at {round_trip:?}"
            );
            let timestamp = link.record_probe_sent(false, 5_000 * MS);
            link.handle_probe_echo(timestamp, false, 5_000 * MS + round_trip);
            assert!(!link.is_suspected() && link.poll_timeout().is_none());
        }
    }

    #[test]
    fn a_node_that_was_paused_does_not_suspect_its_peers() {
        let mut link = link_with_round_trip(MS);
        link.record_probe_sent(false, 10 * MS);
        assert!(link.handle_timeout(false, 5_000 * MS));
        assert!(!link.is_suspected());
    }

    #[test]
    fn the_backlog_of_a_paused_peer_is_one_sample() {
        let mut link = link_with_round_trip(MS);
        let stamps: Vec<_> = (1..20)
            .map(|at| link.record_probe_sent(false, at * 100 * MS))
            .collect();
        for timestamp in stamps {
            link.handle_probe_echo(timestamp, false, 5_000 * MS);
        }
        assert_eq!(link.round_trip(), Some((3 * MS + ROUND_TRIP_MAX) / 4));
    }

    #[test]
    fn an_overtaken_frame_does_not_change_the_condition() {
        let (mut link, layout) = (Link::default(), ArbiterLayout::new(2, false));
        link.handle_peer_health(Some(NodeHealth::Recovering), layout, UnixMillis(5_000));
        link.handle_peer_health(
            Some(NodeHealth::Ready),
            ArbiterLayout::default(),
            UnixMillis(4_999),
        );
        assert_eq!(
            (link.peer_health(), link.layout()),
            (NodeHealth::Recovering, layout)
        );
        link.handle_peer_health(None, ArbiterLayout::default(), UnixMillis(3_000));
        assert!(link.peer_health() == NodeHealth::Ready && link.is_legacy_peer());
    }

    #[test]
    fn lost_large_probes_are_reported_until_one_is_answered() {
        let mut link = link_with_round_trip(MS);
        for second in 1..=LARGE_PROBE_LOSSES_MAX + 1 {
            assert!(!link.drops_large_frames());
            let now = second * 1_000 * MS;
            link.record_probe_sent(true, now);
            let small = link.record_probe_sent(false, now);
            link.handle_probe_echo(small, false, now + MS);
            assert!(link.may_drop_large_frames());
        }
        assert!(link.drops_large_frames());
        let large = link.record_probe_sent(true, 20_000 * MS);
        link.handle_probe_echo(large, false, 20_001 * MS);
        assert!(!link.drops_large_frames() && !link.may_drop_large_frames());
    }
}
