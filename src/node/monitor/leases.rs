//! The state of burst protection on this node, as metrics and as problems.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use weir_cluster::Member;
use weir_config::Config;
use weir_core::decide::{Limiter, Rules};
use weir_core::gossip::LinkState;
use weir_core::lease::{LeaseHealth, LeaseIncident, lease_incidents};
use weir_core::replica::ReplicaId;
use weir_core::{CountBy, SyncMode, UnixMillis};
use weir_telemetry::metrics::{Metric, counter, gauge};
use weir_telemetry::problem::{Degradation, Problem, join_names};

use super::duplicates::shared_addresses;

/// A snapshot of the health of the lease protocol, which protects limits against bursts.
pub struct LeaseStats {
    health: Arc<LeaseHealth>,
    /// The reason and the node ID for each peer with which leases do not work.
    degraded_peers: Vec<(Degradation, String)>,
    /// The IDs of the peers that use the lease protocol of version 0.3.0.
    old_protocol_peers: Vec<String>,
    /// The recent lease timeouts, stalls, lags and takeovers on this node.
    recent_problems: Vec<Problem>,
}

impl LeaseStats {
    /// The metrics that are exported from this snapshot.
    pub const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "peer_round_trip_seconds",
            &["peer"],
            "Smoothed round-trip time to a live peer",
            |it, to| {
                for link in &it.health.links {
                    if let Some(round_trip) = link.round_trip {
                        to.emit_labeled([link.peer.node.as_str()], round_trip.as_secs_f64());
                    }
                }
            },
        ),
        gauge(
            "burst_protection_degraded",
            &["peer", "reason"],
            "1 for each live peer with which leases do not work, so that a burst can exceed a limit",
            |it, to| {
                for (reason, peer) in &it.degraded_peers {
                    to.emit_labeled([peer.as_str(), reason.label()], true);
                }
            },
        ),
        counter(
            "lease_requests",
            &[],
            "Lease requests made, including retransmissions",
            |it, to| to.one(it.health.requests),
        ),
        counter(
            "lease_recalls",
            &[],
            "Recalls of unused leases sent as an arbiter",
            |it, to| to.one(it.health.recalls),
        ),
        counter(
            "lease_stalls",
            &[],
            "Stalls of this node after which it gave up its leases",
            |it, to| to.one(it.health.stall_count()),
        ),
        counter(
            "gossip_lags",
            &[],
            "Periods in which this node read its peers' datagrams late, or reported costs to an arbiter late",
            |it, to| to.one(it.health.lag_count()),
        ),
    ];

    /// Creates a snapshot. `wait` is the longest wait for a lease, and `service_wait` is that of the rate limit service.
    /// `old_peers` run version 0.3.0 or earlier.
    pub(super) fn new(
        health: Arc<LeaseHealth>,
        old_peers: &[ReplicaId],
        (wait, service_wait): (Duration, Option<Duration>),
        limiter: &Limiter,
        now: UnixMillis,
    ) -> Self {
        let rules = limiter.rules();
        let uses = |mode| rules.iter().any(|(_, rule)| rule.mode_in(limiter.mode()) == mode);
        let (uses_leases, is_bounded) = (uses(SyncMode::Gossip), uses(SyncMode::Bounded));
        let has_pools = rules.iter().any(|(_, rule)| rule.needs_leases(limiter.mode()));
        let service_wait = service_wait.filter(|_| descriptors_use_leases(&rules, limiter.mode()));
        // Bounded mode needs no leases, but transfers its allowance over the same links.
        let links = health
            .links
            .iter()
            .filter(|link| uses_leases || is_bounded && link.state == LinkState::Unreachable);
        let outdated = links.clone().filter(|link| {
            !wait.is_zero() && link.state != LinkState::Unsupported && old_peers.contains(&link.peer)
        });
        let degraded = links.filter_map(|link| {
            let reason = match link.state {
                LinkState::Unsupported if has_pools => Degradation::LimitsNotShared,
                _ => Degradation::of(link, wait, service_wait)?,
            };
            Some((reason, link.peer.node.to_string()))
        });
        let incidents = lease_incidents(&health, limiter.counters(), now).into_iter();
        let events = incidents.filter(|_| uses_leases).map(|incident| match incident {
            LeaseIncident::Timeout => Problem::BurstProtectionDegraded {
                reason: Degradation::Timeouts,
                peers: String::new(),
            },
            LeaseIncident::NodeStalled => Problem::Stalled,
            LeaseIncident::NodeLagged => Problem::Lagging,
            LeaseIncident::ArbiterTakeover(peer) => Problem::Takeover {
                peer: peer.to_string(),
            },
        });
        Self {
            degraded_peers: degraded.collect(),
            old_protocol_peers: outdated.map(|link| link.peer.node.to_string()).collect(),
            recent_problems: events.collect(),
            health,
        }
    }

    /// Returns the problems in this snapshot, with degraded peers grouped by reason.
    pub(super) fn problems(self, members: &[Member]) -> Vec<Problem> {
        let mut by_reason: BTreeMap<Degradation, Vec<String>> = BTreeMap::new();
        let (is_degraded, shared) = (!self.degraded_peers.is_empty(), shared_addresses(members));
        for (reason, mut peer) in self.degraded_peers {
            if reason == Degradation::Unreachable
                && let Some(member) = members
                    .iter()
                    .find(|it| it.live && it.replica.node.as_str() == peer)
            {
                // A shared address has its own finding.
                if shared.contains_key(&member.address) {
                    continue;
                }
                peer = format!("{peer} ({})", member.address);
            }
            by_reason.entry(reason).or_default().push(peer);
        }
        let problem = |(reason, peers): (_, Vec<String>)| Problem::BurstProtectionDegraded {
            reason,
            peers: join_names(peers.into_iter()),
        };
        let mut events = self.recent_problems;
        if is_degraded {
            // Omit timeouts and takeovers, because they are symptoms of the degraded link to a peer.
            events.retain(|event| matches!(event, Problem::Stalled | Problem::Lagging));
        }
        let mut problems: Vec<_> = by_reason.into_iter().map(problem).chain(events).collect();
        if !self.old_protocol_peers.is_empty() {
            let peers = join_names(self.old_protocol_peers.into_iter());
            problems.push(Problem::PeersHaveOldLeases { peers });
        }
        problems
    }
}

/// Returns whether Envoy's calls wait for leases. The hidden rules for limits in a call never use bounded mode, so they decide
/// only if no descriptor has a configured limit.
fn descriptors_use_leases(rules: &Rules, mode: SyncMode) -> bool {
    let mut configured = rules
        .iter()
        .filter(|(_, rule)| {
            rule.count_by == CountBy::Descriptor && !rule.name.starts_with(Config::REQUEST_LIMIT_PREFIX)
        })
        .peekable();
    configured.peek().is_none() || configured.any(|(_, rule)| rule.mode_in(mode) == SyncMode::Gossip)
}
