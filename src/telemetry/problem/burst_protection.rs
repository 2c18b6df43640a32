//! The reasons for which burst protection can be degraded on a node, and their remedies. Does no I/O.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use weir_rules::{LinkHealth, LinkState};

use super::finding::{Finding, Urgency};

/// The minimum time to wait for a lease, in round trips. Getting a lease takes up to two round trips, and the rest is a margin.
const LEASE_WAIT_ROUND_TRIPS_MIN: f64 = 2.5;

const NEWEST_FRAMES_REMEDY: &str =
    "finish the upgrade, then remove `sync.frame_version` from all nodes and restart them";

/// Why a burst can exceed a limit in gossip mode.
// This enum is public API, so further reasons are variants of `Problem`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Degradation {
    /// A live peer does not answer probes.
    Unreachable,
    /// Full-size datagrams to a peer are lost.
    LargeDatagramsDropped,
    /// `sync.confirmation_wait` is too short for the round-trip time of a peer.
    WaitTooShort,
    /// The wait of the rate limit service is too short for the round-trip time of a peer.
    ServiceWaitTooShort,
    /// This node or a peer uses a frame version without leases.
    OldFrameVersion,
    /// Requests were recently decided without a lease.
    Timeouts,
    /// Like [`Degradation::OldFrameVersion`], but the node has buckets or concurrency limits, which then apply per node.
    LimitsNotShared,
}

impl Degradation {
    /// Returns the reason why `link` degrades burst protection, if any. `wait` is the node's longest wait for a lease, and
    /// `service_wait` is the longest wait in its rate limit service.
    #[must_use]
    pub fn of(link: &LinkHealth, wait: Duration, service_wait: Option<Duration>) -> Option<Self> {
        let round_trip = link.round_trip.unwrap_or_default();
        Self::from_link_state(link.state, round_trip, wait, service_wait)
    }

    fn from_link_state(
        state: LinkState,
        round_trip: Duration,
        wait: Duration,
        service_wait: Option<Duration>,
    ) -> Option<Self> {
        let needed = round_trip.mul_f64(LEASE_WAIT_ROUND_TRIPS_MIN);
        match state {
            LinkState::Unreachable => Some(Self::Unreachable),
            LinkState::DropsLargeDatagrams => Some(Self::LargeDatagramsDropped),
            // The operator has turned burst protection off.
            _ if wait.is_zero() => None,
            LinkState::Unsupported => Some(Self::OldFrameVersion),
            LinkState::Healthy if wait < needed => Some(Self::WaitTooShort),
            LinkState::Healthy if service_wait.is_some_and(|wait| wait < needed) => {
                Some(Self::ServiceWaitTooShort)
            }
            LinkState::Healthy => None,
        }
    }

    /// Returns the value of the `reason` label in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        self.code().trim_start_matches("burst-protection-")
    }

    fn code(self) -> &'static str {
        match self {
            Self::Unreachable => "burst-protection-unreachable",
            Self::LargeDatagramsDropped => "burst-protection-large-datagrams-dropped",
            Self::WaitTooShort => "burst-protection-wait-too-short",
            Self::ServiceWaitTooShort => "burst-protection-service-wait-too-short",
            Self::OldFrameVersion => "burst-protection-old-frame-version",
            Self::Timeouts => "burst-protection-timeouts",
            Self::LimitsNotShared => "burst-protection-limits-not-shared",
        }
    }

    /// Returns the finding for `nodes` that have this problem with `peers`.
    pub(super) fn finding(self, nodes: &str, peers: &str) -> Finding {
        let (urgency, cause, remedy) = match self {
            Self::Unreachable => (
                Urgency::Now,
                format!("{nodes} cannot reach {peers} directly"),
                "if a node's gossip address is not the one at which its peers reach it, as behind NAT, set its `cluster.advertise` \
                 (WEIR_ADVERTISE) and restart it; otherwise, allow UDP on the gossip port in both directions between all nodes",
            ),
            Self::LargeDatagramsDropped => (
                Urgency::Now,
                format!("large datagrams from {nodes} to {peers} are dropped"),
                "fix the MTU of the path, or lower `sync.datagram_bytes` on all nodes and restart them",
            ),
            Self::WaitTooShort => (
                Urgency::Soon,
                format!("`sync.confirmation_wait` on {nodes} is shorter than 2.5 round trips to {peers}"),
                "remove the setting or raise it, and restart; the metric weir_peer_round_trip_seconds has the round-trip times",
            ),
            Self::ServiceWaitTooShort => (
                Urgency::Soon,
                format!(
                    "Envoy's calls to the rate limit service on {nodes} wait 10 ms, less than 2.5 round trips to {peers}"
                ),
                "run one cluster per region, or use bounded mode for strict limits",
            ),
            Self::OldFrameVersion => (
                Urgency::Note,
                format!("{nodes} cannot exchange leases with {peers}, which requires frame version 5"),
                NEWEST_FRAMES_REMEDY,
            ),
            Self::LimitsNotShared => (
                Urgency::Now,
                format!(
                    "{nodes} enforces `rate` and `concurrent` separately from {peers}, because sharing them requires frame version 5"
                ),
                NEWEST_FRAMES_REMEDY,
            ),
            Self::Timeouts => (
                Urgency::Note,
                format!("requests on {nodes} timed out waiting for a lease within the last minute"),
                "if no node has just failed, check for packet loss and CPU throttling",
            ),
        };
        let problem = match self {
            Self::Unreachable => format!("limits are not enforced exactly: {cause}"),
            _ => format!("bursts can exceed limits: {cause}"),
        };
        Finding::new(urgency, self.code(), problem, remedy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_too_short_below_two_and_a_half_round_trips() {
        let ms = Duration::from_millis;
        let of = |wait, service_wait: Option<u64>| {
            Degradation::from_link_state(LinkState::Healthy, ms(20), ms(wait), service_wait.map(ms))
        };
        assert_eq!(of(50, None), None);
        assert_eq!(of(49, None), Some(Degradation::WaitTooShort));
        assert_eq!(of(50, Some(10)), Some(Degradation::ServiceWaitTooShort));
        assert_eq!(of(0, Some(10)), None);
    }

    #[test]
    fn a_broken_path_is_reported_even_without_burst_protection() {
        let of = |state| Degradation::from_link_state(state, Duration::ZERO, Duration::ZERO, None);
        assert_eq!(of(LinkState::Unreachable), Some(Degradation::Unreachable));
        assert_eq!(of(LinkState::Unsupported), None);
    }
}
