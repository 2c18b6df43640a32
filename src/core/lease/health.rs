//! The conditions under which burst protection is degraded, for `weir status` and metrics.

use std::time::Duration;

use weir_rules::{LinkHealth, LinkState, NodeId, Now, UnixMillis};

use super::Leases;
use super::peers::link::Link;
use crate::counters::Counters;
use crate::gossip::codec::NodeHealth;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::context::KnownState;
use crate::gossip::rows::origin::Origins;

/// The delay before a suspected peer is reported. It exceeds the 3 s or so that membership takes to detect a crash.
const SUSPECTED_PEER_REPORT_DELAY: Duration = Duration::from_secs(5);

/// An incident stays in `weir status` for this long.
pub(crate) const INCIDENT_TTL: Duration = Duration::from_secs(60);

/// An event after which a limit may have been exceeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseIncident {
    /// A request was decided without the lease that it needed.
    Timeout,
    /// This node gave up its leases after a stall.
    NodeStalled,
    /// This node read its peers' datagrams late, or sent its reports late.
    NodeLagged,
    /// This node wrote off the leases of an unresponsive peer, and replaced that peer as an arbiter.
    ArbiterTakeover(NodeId),
}

/// Returns the incidents that `weir status` shows at `now`.
#[must_use]
pub fn lease_incidents(health: &LeaseHealth, counters: &Counters, now: UnixMillis) -> Vec<LeaseIncident> {
    let last_timeout = counters.last_lease_timeout();
    let incidents = [
        last_timeout.map(|at| (at, LeaseIncident::Timeout)),
        health.last_stall_at.map(|at| (at, LeaseIncident::NodeStalled)),
        health.last_lag_at.map(|at| (at, LeaseIncident::NodeLagged)),
        health.last_arbiter_takeover.clone(),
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
    pub(crate) stall_count: u64,
    pub(crate) last_stall_at: Option<UnixMillis>,
    pub(crate) lag_count: u64,
    pub(crate) last_lag_at: Option<UnixMillis>,
    last_arbiter_takeover: Option<(UnixMillis, LeaseIncident)>,
}

impl LeaseHealth {
    /// Records that this node is behind at `now`. A new period of lag begins after a second without any.
    pub(super) fn record_lag(&mut self, now: UnixMillis) {
        let last = self.last_lag_at.replace(now);
        self.lag_count += u64::from(last.is_none_or(|at| now.since(at) > Duration::from_secs(1)));
    }

    /// Returns the number of stalls since the start after which this node gave up its leases.
    #[doc(hidden)]
    #[must_use]
    pub fn stall_count(&self) -> u64 {
        self.stall_count
    }

    /// Returns the end of the last stall after which this node gave up its leases.
    #[doc(hidden)]
    #[must_use]
    pub fn last_stall_at(&self) -> Option<UnixMillis> {
        self.last_stall_at
    }

    /// Returns the number of periods since the start in which this node read its peers' datagrams late.
    #[doc(hidden)]
    #[must_use]
    pub fn lag_count(&self) -> u64 {
        self.lag_count
    }

    /// Returns the end of the last period in which this node read its peers' datagrams late.
    #[doc(hidden)]
    #[must_use]
    pub fn last_lag_at(&self) -> Option<UnixMillis> {
        self.last_lag_at
    }
}

impl Leases {
    /// Records an incident for a newly suspected `peer`, unless the peer has announced that it is lagging. Such a peer either
    /// reports the lag itself or is leaving the cluster.
    pub(crate) fn record_arbiter_takeover(&mut self, known: KnownState<'_>, peer: OriginIndex, now: Now) {
        let condition = self.peers.link(peer).map(Link::peer_health);
        let is_explained = self.peers.is_local_node_lagging() || condition == Some(NodeHealth::Lagging);
        if let Some(origin) = known.origins.get(peer).filter(|_| !is_explained) {
            known.counters.record_node_fault(now.wall);
            self.health.last_arbiter_takeover =
                Some((now.wall, LeaseIncident::ArbiterTakeover(origin.id().node.clone())));
        }
    }

    pub(crate) fn health(&self, origins: &Origins, now: Now) -> LeaseHealth {
        let links = origins.live().map(|(index, origin)| {
            let link = self.peers.link(index);
            let is_recent = |at: Duration| now.monotonic < at + SUSPECTED_PEER_REPORT_DELAY;
            let state = match link {
                None => LinkState::Unsupported,
                // A CPU-starved node drops datagrams on any network, and reports that problem itself.
                Some(link) if link.last_unhealthy_frame_at().is_some_and(is_recent) => LinkState::Healthy,
                Some(link) if link.suspected_for(now.monotonic) >= Some(SUSPECTED_PEER_REPORT_DELAY) => {
                    LinkState::Unreachable
                }
                Some(link) if link.drops_large_frames() => LinkState::DropsLargeDatagrams,
                Some(_) => LinkState::Healthy,
            };
            LinkHealth::new(origin.id().clone(), link.and_then(Link::round_trip), state)
        });
        LeaseHealth {
            links: links.collect(),
            requests: self.peers.lease_requests_sent,
            recalls: self.peers.recalls_sent,
            ..self.health.clone()
        }
    }
}
