//! The live nodes, derived from membership reports.
//!
//! Does no I/O: turns member reports and the time into one consistent view. This is the only module that decides which replicas are
//! live and how many share the limits.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{FRAME_VERSION_MIN, FRAME_VERSION_NEWEST};

use super::limit_changes::LimitChanges;
use super::mode::{ModeAnnouncement, ModeVersion};
use crate::bounded::{HandoffRecord, MemberInfo, RosterRecord};
use crate::replica::{NodeId, ReplicaId};

/// How long a vanished node still counts as sharing the limits. The period is longer than a restart, so the node count stays
/// stable when a node flaps. That count divides the significance threshold.
const DEAD_NODE_GRACE_PERIOD: Duration = Duration::from_secs(10);
/// How long a replica is retained after it was first seen dead, even if membership has dropped it. The admin API lists it, and
/// this node keeps contacting it, because it may only be partitioned.
const DEAD_REPLICA_RETENTION: Duration = Duration::from_secs(600);

/// A replica in the cluster view: live, or recently dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The node ID and generation.
    pub replica: ReplicaId,
    /// The replica's gossip address.
    pub address: SocketAddr,
    /// Whether this is the local replica.
    pub is_self: bool,
    /// Whether the replica is alive and the newest incarnation of its node.
    pub live: bool,
    /// The metadata that the replica publishes.
    pub attributes: Attributes,
}

impl Member {
    /// Returns whether this is a live peer that is not leaving. A change takes effect once all such peers know it.
    #[must_use]
    pub fn is_staying_peer(&self) -> bool {
        self.live && !self.is_self && self.attributes.presence == Presence::Staying
    }
}

/// The metadata that a node publishes about itself. Missing or unparsable values are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attributes {
    /// The version of the node's binary.
    pub version: String,
    /// Digest of the configuration that must agree across nodes.
    pub config_digest: String,
    /// The newest sync mode that the node knows, and the time from which it applies that mode.
    pub mode: Option<ModeAnnouncement>,
    /// The address of the node's admin API.
    pub admin: Option<SocketAddr>,
    /// The addresses of the node's client listeners.
    pub listen: Vec<SocketAddr>,
    /// The newest replication frame version that the node accepts.
    pub frame_version: Option<u8>,
    /// The node's stage in leaving the cluster.
    pub presence: Presence,
    /// The replicas among which the node divides bounded limits. Published only if a rule is in bounded mode.
    pub roster: Option<Arc<RosterRecord>>,
    /// The node's token handoff record, and the handoffs of other nodes that it has applied.
    pub estate: Option<Arc<HandoffRecord>>,
    /// The runtime limit changes that the node knows.
    pub limits: Option<Arc<LimitChanges>>,
}

impl Attributes {
    /// Returns whether the node runs at least `release`, a major and a minor version. Returns false if its version is unknown.
    pub(crate) fn runs_at_least(&self, release: (u32, u32)) -> bool {
        let mut numbers = self.version.split('.').map(|number| number.parse().ok());
        let mut next = || numbers.next().flatten();
        next().zip(next()) >= Some(release)
    }
}

/// A node's stage in leaving the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    /// The node is not leaving.
    #[default]
    Staying,
    /// The node is flushing its counters and waiting for acknowledgements.
    Leaving,
    /// The node has sent its final state and is stopping.
    Left,
}

/// The state of one replica as reported by the membership protocol.
#[derive(Clone, Debug)]
pub struct MemberReport {
    /// The node ID and generation.
    pub replica: ReplicaId,
    /// The replica's gossip address.
    pub address: SocketAddr,
    /// Whether the failure detector considers the replica alive.
    pub is_live: bool,
    /// Whether the replica sends datagrams without sequence numbers, as nodes of the first release do.
    pub lacks_sequence_numbers: bool,
    /// The metadata that the replica publishes.
    pub attributes: Attributes,
}

/// A snapshot of the cluster's membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterView {
    /// Every known replica, including the local one, sorted by node and generation.
    pub members: Vec<Member>,
    /// The other live replicas, with which counters are replicated.
    pub peers: Vec<(ReplicaId, SocketAddr)>,
    /// The number of nodes that share the limits.
    pub replicas: u32,
    /// The newest sync mode that any member publishes.
    pub mode: Option<ModeVersion>,
    /// The newest replication frame version that every live replica accepts.
    pub frame_version: u8,
    /// Whether some live replica sends datagrams without sequence numbers, so that replays of them cannot be detected.
    pub has_unnumbered: bool,
    /// Whether a newer incarnation of this node's ID is alive in the cluster.
    pub superseded: bool,
    /// The number of roster and handoff records that could not be parsed since startup.
    pub malformed_records: u64,
    /// For each live node, the reasons why it accepts no requests. There are no reasons if the node accepts any requests. Nodes
    /// of the first release do not report reasons.
    pub lacking: BTreeMap<ReplicaId, Vec<String>>,
}

impl ClusterView {
    /// Returns the members in the form that bounded mode uses.
    pub fn sights(&self) -> Vec<MemberInfo> {
        let sight = |member: &Member| MemberInfo {
            replica: member.replica.clone(),
            address: member.address,
            live: member.live,
            has_left: member.attributes.presence == Presence::Left,
            mode: member.attributes.mode.map(Into::into),
            roster: member.attributes.roster.clone(),
            estate: member.attributes.estate.clone(),
        };
        self.members.iter().map(sight).collect()
    }

    /// Returns the addresses of nodes that died without announcing their departure and have not come back.
    pub fn missing(&self) -> impl Iterator<Item = SocketAddr> {
        let is_back = |node: &NodeId| {
            let mut members = self.members.iter();
            members.any(|member| member.live && member.replica.node == *node)
        };
        let gone = self.members.iter().filter(|member| !member.live);
        gone.filter(move |member| {
            member.attributes.presence != Presence::Left && !is_back(&member.replica.node)
        })
        .map(|member| member.address)
    }

    /// Returns the limit changes of each live peer that is not leaving.
    pub fn limits_of_others(&self) -> impl Iterator<Item = Option<&LimitChanges>> {
        let others = self.members.iter().filter(|member| member.is_staying_peer());
        others.map(|member| member.attributes.limits.as_deref())
    }
}

impl Default for ClusterView {
    fn default() -> Self {
        Self {
            members: Vec::new(),
            peers: Vec::new(),
            replicas: 0,
            mode: None,
            frame_version: FRAME_VERSION_NEWEST,
            has_unnumbered: false,
            superseded: false,
            malformed_records: 0,
            lacking: BTreeMap::new(),
        }
    }
}

/// Builds cluster views from member reports, and tracks recently dead replicas.
pub struct MemberTable {
    local_replica: ReplicaId,
    replicas_min: u32,
    // The time at which each peer was last live. Entries expire after `DEAD_NODE_GRACE_PERIOD`, so membership bounds the size.
    last_seen_live_at: BTreeMap<NodeId, Duration>,
    /// For each dead replica, the time at which it was first seen dead, and its last report.
    dead: BTreeMap<ReplicaId, (Duration, MemberReport)>,
}

impl MemberTable {
    /// Returns the table of the `local` replica, for a cluster of at least `replicas_min` nodes.
    #[must_use]
    pub fn new(local: ReplicaId, replicas_min: u32) -> Self {
        Self {
            local_replica: local,
            replicas_min,
            last_seen_live_at: BTreeMap::new(),
            dead: BTreeMap::new(),
        }
    }

    /// Returns the cluster view for `reports` at the monotonic time `now`.
    pub fn build_cluster_view(&mut self, mut reports: Vec<MemberReport>, now: Duration) -> ClusterView {
        self.track_dead_replicas(&mut reports, now);
        reports.sort_by(|a, b| a.replica.cmp(&b.replica));
        let newest = newest_generations(&reports);
        let mut view = ClusterView::default();
        for report in reports {
            let is_self = report.replica == self.local_replica;
            let replica = &report.replica;
            let live = is_self
                || (report.is_live
                    && replica.node != self.local_replica.node
                    && newest.get(&replica.node) == Some(&replica.generation)
                    && report.attributes.presence != Presence::Left);
            if live && !is_self {
                self.last_seen_live_at.insert(replica.node.clone(), now);
                view.peers.push((replica.clone(), report.address));
            }
            if live {
                // Nodes of the first release publish no frame version.
                let supported = report.attributes.frame_version.unwrap_or(FRAME_VERSION_MIN);
                view.frame_version = view.frame_version.min(supported);
                view.has_unnumbered |= report.lacks_sequence_numbers;
            }
            if report.attributes.presence == Presence::Left && !live {
                // The node left gracefully, so it no longer shares the limits.
                self.last_seen_live_at.remove(&replica.node);
            }
            view.superseded |= report.is_live
                && replica.node == self.local_replica.node
                && replica.generation > self.local_replica.generation
                && report.attributes.presence != Presence::Left;
            if let Some(ModeAnnouncement { set: mode, .. }) = report.attributes.mode
                && view.mode.is_none_or(|newest| mode.supersedes(newest))
            {
                view.mode = Some(mode);
            }
            view.members.push(Member {
                replica: report.replica,
                address: report.address,
                is_self,
                live,
                attributes: report.attributes,
            });
        }
        self.last_seen_live_at
            .retain(|_, last| now.saturating_sub(*last) < DEAD_NODE_GRACE_PERIOD);
        let others = u32::try_from(self.last_seen_live_at.len()).unwrap_or(u32::MAX);
        view.replicas = others.saturating_add(1).max(self.replicas_min);
        view
    }

    /// Records the dead replicas in `reports`, and appends the retained ones that membership no longer reports.
    fn track_dead_replicas(&mut self, reports: &mut Vec<MemberReport>, now: Duration) {
        for report in reports.iter() {
            if report.is_live {
                self.dead.remove(&report.replica);
            } else {
                let since = self.dead.get(&report.replica).map_or(now, |(since, _)| *since);
                self.dead.insert(report.replica.clone(), (since, report.clone()));
            }
        }
        self.dead
            .retain(|_, (since, _)| now.saturating_sub(*since) < DEAD_REPLICA_RETENTION);
        let seen: BTreeSet<&ReplicaId> = reports.iter().map(|report| &report.replica).collect();
        let dead_reports = self.dead.values();
        let forgotten = dead_reports.filter(|(_, dead)| !seen.contains(&dead.replica));
        let forgotten: Vec<_> = forgotten.map(|(_, dead)| dead.clone()).collect();
        reports.extend(forgotten);
    }
}

/// Returns the newest generation of each node that the failure detector considers alive. Two incarnations overlap for some
/// seconds after a restart, and only the newer one counts.
fn newest_generations(reports: &[MemberReport]) -> BTreeMap<NodeId, crate::replica::Generation> {
    // Later entries win, and the reports are sorted by generation.
    let live = reports.iter().filter(|report| report.is_live);
    live.map(|report| (report.replica.node.clone(), report.replica.generation))
        .collect()
}

#[cfg(test)]
mod tests;
