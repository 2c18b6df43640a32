//! The live nodes, derived from membership reports.
//!
//! Pure: sightings and the time come in, one consistent view goes out. The one place that says which
//! replica is live, and how many share the limits.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{FRAME_VERSION_MIN, FRAME_VERSION_NEWEST};

use super::limit_changes::LimitChanges;
use super::mode::{ModeAnnouncement, ModeVersion};
use crate::bounded::{HandoffRecord, RosterRecord, MemberInfo};
use crate::replica::{NodeId, ReplicaId};

/// How long a node that vanished still counts as sharing the limits: longer than a restart, so that the
/// divisor of significance does not jump with every flap.
const DEAD_GRACE: Duration = Duration::from_secs(10);
/// How long a replica is remembered after it was first seen dead, though membership may have forgotten it long since: the
/// admin API lists it, and it is called, for it may only be cut off.
const DEAD_RETENTION: Duration = Duration::from_secs(600);

/// One replica as the cluster knows it; the recently dead are listed too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The replica.
    pub replica: ReplicaId,
    /// Where its gossip socket is reached.
    pub address: SocketAddr,
    /// Whether this is the node that tells.
    pub is_self: bool,
    /// Whether it is alive, and the newest life of its node.
    pub live: bool,
    /// What it says of itself.
    pub attributes: Attributes,
}

impl Member {
    /// Whether it is another live node, and does not leave: changes are in force when all of them know.
    #[must_use]
    pub fn is_staying_peer(&self) -> bool {
        self.live && !self.is_self && self.attributes.presence == Presence::Staying
    }
}

/// What a node publishes about itself. What is unknown, or not understood, is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attributes {
    /// Version of its binary.
    pub version: String,
    /// Digest of the configuration that must agree across nodes.
    pub config_digest: String,
    /// The newest sync mode it knows, and from when on it decides by it.
    pub mode: Option<ModeAnnouncement>,
    /// Its admin API.
    pub admin: Option<SocketAddr>,
    /// Its listeners for clients.
    pub listen: Vec<SocketAddr>,
    /// The newest version of replication frames that it takes in.
    pub frame_version: Option<u8>,
    /// How far it has come in leaving.
    pub presence: Presence,
    /// Whom it counts among those who share limits in bounded mode; only where a rule is bounded.
    pub roster: Option<Arc<RosterRecord>>,
    /// Its will, and whose it has executed.
    pub estate: Option<Arc<HandoffRecord>>,
    /// What it knows to be changed of limits.
    pub limits: Option<Arc<LimitChanges>>,
}

/// How far a node has come in leaving the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    /// It stays.
    #[default]
    Staying,
    /// It flushes its counters and waits for acknowledgements.
    Leaving,
    /// It has said all it had to say, and stops.
    Left,
}

/// One replica as membership reports it.
#[derive(Clone, Debug)]
pub struct MemberReport {
    /// The replica.
    pub replica: ReplicaId,
    /// Where its gossip socket is reached.
    pub address: SocketAddr,
    /// The failure detector takes it for alive.
    pub live: bool,
    /// It does not number its datagrams, as nodes of the first release do not.
    pub is_unnumbered: bool,
    /// What it says of itself.
    pub attributes: Attributes,
}

/// The cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterView {
    /// Every known replica, ourselves included, in order of node and generation.
    pub members: Vec<Member>,
    /// The other live replicas: whom replication talks to.
    pub peers: Vec<(ReplicaId, SocketAddr)>,
    /// How many nodes share the limits.
    pub replicas: u32,
    /// The newest mode that anybody publishes.
    pub mode: Option<ModeVersion>,
    /// The newest version of replication frames that every live replica takes in.
    pub frame_version: u8,
    /// Some live replica does not number its datagrams, so that nobody can tell its recorded ones.
    pub has_unnumbered: bool,
    /// A newer life of our own node id is alive in the cluster.
    pub superseded: bool,
    /// Roster and estate records, since the start, that could not be read.
    pub malformed_records: u64,
    /// What live nodes say keeps them from taking requests; nothing where they take some. Nodes of the first release do
    /// not say.
    pub lacking: BTreeMap<ReplicaId, Vec<String>>,
}

impl ClusterView {
    /// The members as the bounded mode's rules see them.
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

    /// Where nodes were that vanished without a word, and have not come back.
    pub fn missing(&self) -> impl Iterator<Item = SocketAddr> {
        let is_back = |node: &NodeId| {
            self.members
                .iter()
                .any(|member| member.live && member.replica.node == *node)
        };
        let gone = self.members.iter().filter(|member| !member.live);
        gone.filter(move |member| {
            member.attributes.presence != Presence::Left && !is_back(&member.replica.node)
        })
        .map(|member| member.address)
    }

    /// What other live nodes that stay know to be changed of limits.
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

/// Turns sightings into views.
pub struct MemberTable {
    local: ReplicaId,
    replicas_min: u32,
    // When each other node was last live. Forgotten after `DEAD_GRACE`, so it is bounded by membership.
    last_live: BTreeMap<NodeId, Duration>,
    /// The dead as they were seen last, and when they were seen dead first.
    dead: BTreeMap<ReplicaId, (Duration, MemberReport)>,
}

impl MemberTable {
    /// The table of `local`, in a cluster of so many nodes at least.
    #[must_use]
    pub fn new(local: ReplicaId, replicas_min: u32) -> Self {
        Self {
            local,
            replicas_min,
            last_live: BTreeMap::new(),
            dead: BTreeMap::new(),
        }
    }

    /// The cluster as `sightings` show it at the monotonic instant `now`.
    pub fn view(&mut self, mut reports: Vec<MemberReport>, now: Duration) -> ClusterView {
        self.retain_dead(&mut reports, now);
        reports.sort_by(|a, b| a.replica.cmp(&b.replica));
        let newest = newest_generations(&reports);
        let mut view = ClusterView::default();
        for report in reports {
            let is_self = report.replica == self.local;
            let replica = &report.replica;
            let live = is_self
                || (report.live
                    && replica.node != self.local.node
                    && newest.get(&replica.node) == Some(&replica.generation)
                    && report.attributes.presence != Presence::Left);
            if live && !is_self {
                self.last_live.insert(replica.node.clone(), now);
                view.peers.push((replica.clone(), report.address));
            }
            if live {
                // The first release announced nothing.
                let supported = report.attributes.frame_version.unwrap_or(FRAME_VERSION_MIN);
                view.frame_version = view.frame_version.min(supported);
                view.has_unnumbered |= report.is_unnumbered;
            }
            if report.attributes.presence == Presence::Left && !live {
                // It said goodbye: nothing more is to be expected of it.
                self.last_live.remove(&replica.node);
            }
            view.superseded |= report.live
                && replica.node == self.local.node
                && replica.generation > self.local.generation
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
        self.last_live
            .retain(|_, last| now.saturating_sub(*last) < DEAD_GRACE);
        let others = u32::try_from(self.last_live.len()).unwrap_or(u32::MAX);
        view.replicas = others.saturating_add(1).max(self.replicas_min);
        view
    }

    /// Adds the dead that are remembered to those that were seen.
    fn retain_dead(&mut self, reports: &mut Vec<MemberReport>, now: Duration) {
        for report in reports.iter() {
            if report.live {
                self.dead.remove(&report.replica);
            } else {
                let since = self.dead.get(&report.replica).map_or(now, |(since, _)| *since);
                self.dead
                    .insert(report.replica.clone(), (since, report.clone()));
            }
        }
        self.dead
            .retain(|_, (since, _)| now.saturating_sub(*since) < DEAD_RETENTION);
        let seen: BTreeSet<&ReplicaId> = reports.iter().map(|report| &report.replica).collect();
        let forgotten = self
            .dead
            .values()
            .filter(|(_, dead)| !seen.contains(&dead.replica));
        let forgotten: Vec<_> = forgotten.map(|(_, dead)| dead.clone()).collect();
        reports.extend(forgotten);
    }
}

/// The newest generation of each node that is alive by the failure detector: of two lives that overlap
/// for some seconds after a restart, only the newer one counts.
fn newest_generations(reports: &[MemberReport]) -> BTreeMap<NodeId, crate::replica::Generation> {
    // Later entries win, and the sightings are in order of generation.
    reports
        .iter()
        .filter(|report| report.live)
        .map(|report| (report.replica.node.clone(), report.replica.generation))
        .collect()
}

#[cfg(test)]
mod tests;
