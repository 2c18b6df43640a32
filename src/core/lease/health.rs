//! The conditions under which burst protection is degraded, for `weir status` and metrics.

use std::time::Duration;

use weir_rules::{LinkHealth, LinkState, NodeId, Now, UnixMillis};

use super::Leases;
use super::peers::link::Link;
use crate::counters::Counters;
use crate::gossip::codec::NodeCondition;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origins;

/// The delay before a suspected peer is reported. It exceeds the 3 s or so that membership takes to detect a crash.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// An incident stays in `weir status` for this long.
const INCIDENT_TTL: Duration = Duration::from_secs(60);

/// An event after which a limit may have been exceeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseIncident {
    /// A request was decided without the lease that it needed.
    Timeout,
    /// This node gave up its leases after a stall.
    Stall,
    /// This node read its peers' datagrams late.
    Lag,
    /// This node wrote off the leases of an unresponsive peer, and replaced that peer as an arbiter.
    Takeover(NodeId),
}

/// Returns the incidents that `weir status` shows at `now`.
#[must_use]
pub fn lease_incidents(health: &LeaseHealth, counters: &Counters, now: UnixMillis) -> Vec<LeaseIncident> {
    let last_timeout = counters.last_lease_timeout();
    let incidents = [
        last_timeout.map(|at| (at, LeaseIncident::Timeout)),
        health.last_stall.map(|at| (at, LeaseIncident::Stall)),
        health.last_lag.map(|at| (at, LeaseIncident::Lag)),
        health.last_takeover.clone(),
    ];
    let incidents = incidents.into_iter().flatten();
    let recent = incidents.filter(|(at, _)| now.since(*at) < INCIDENT_TTL);
    recent.map(|(_, incident)| incident).collect()
}

/// The state of burst protection on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaseHealth {
    /// The state of the link to each live peer, ordered by ID.
    pub links: Vec<LinkHealth>,
    /// Lease requests sent since the start, retransmissions included.
    pub requests: u64,
    /// Recalls sent as an arbiter since the start.
    pub recalls: u64,
    pub(crate) stalls: u64,
    pub(crate) last_stall: Option<UnixMillis>,
    pub(crate) lags: u64,
    pub(crate) last_lag: Option<UnixMillis>,
    last_takeover: Option<(UnixMillis, LeaseIncident)>,
}

impl LeaseHealth {
    /// Returns the number of stalls since the start after which this node gave up its leases.
    #[doc(hidden)]
    #[must_use]
    pub fn stalls(&self) -> u64 {
        self.stalls
    }

    /// Returns the end of the last stall after which this node gave up its leases.
    #[doc(hidden)]
    #[must_use]
    pub fn last_stall(&self) -> Option<UnixMillis> {
        self.last_stall
    }

    /// Returns the number of periods since the start in which this node read its peers' datagrams late.
    #[doc(hidden)]
    #[must_use]
    pub fn lags(&self) -> u64 {
        self.lags
    }

    /// Returns the end of the last period in which this node read its peers' datagrams late.
    #[doc(hidden)]
    #[must_use]
    pub fn last_lag(&self) -> Option<UnixMillis> {
        self.last_lag
    }
}

impl Leases {
    /// Records an incident for a newly suspected `peer`. A peer that announced a lag is skipped: it reports that itself, or is
    /// leaving.
    pub(crate) fn record_takeover(&mut self, origins: &Origins, peer: OriginIndex, now: Now) {
        let condition = self.peers.link(peer).map(Link::condition);
        let is_explained = self.peers.is_lagging() || condition == Some(NodeCondition::Lagging);
        if let Some(origin) = origins.get(peer).filter(|_| !is_explained) {
            self.health.last_takeover = Some((now.wall, LeaseIncident::Takeover(origin.id().node.clone())));
        }
    }

    pub(crate) fn health(&self, origins: &Origins, now: Now) -> LeaseHealth {
        let links = origins.live().map(|(index, origin)| {
            let link = self.peers.link(index);
            let is_recent = |at: Duration| now.monotonic < at + REPORT_DELAY;
            let state = match link {
                None => LinkState::Unsupported,
                // A CPU-starved node drops datagrams on any network, and reports that problem itself.
                Some(link) if link.last_slow_frame_at().is_some_and(is_recent) => LinkState::Healthy,
                Some(link) if link.suspected_for(now.monotonic) >= Some(REPORT_DELAY) => {
                    LinkState::Unreachable
                }
                Some(link) if link.drops_large_frames() => LinkState::DropsLargeDatagrams,
                Some(_) => LinkState::Healthy,
            };
            LinkHealth::new(origin.id().clone(), link.and_then(Link::round_trip), state)
        });
        LeaseHealth {
            links: links.collect(),
            requests: self.peers.requests_sent,
            recalls: self.peers.recalls_sent,
            ..self.health.clone()
        }
    }
}
