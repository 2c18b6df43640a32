//! Derives problems from a node's view of its cluster.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use weir_cluster::{FormerMember, Member, SourceKind};
use weir_config::identity_keys_differ;
use weir_core::decide::{Limiter, Rules};
use weir_core::gossip::AuditReport;
use weir_core::replica::ReplicaId;
use weir_core::{Period, Rule, RuleId, SyncMode};
use weir_telemetry::problem::{Problem, Silence, join_names};

use super::{Monitor, duplicates};
use crate::peers::{self, Incarnation, NodeState, NodeView};

/// The largest clock offset that is not reported. Beyond it, windows start at noticeably different times. The alert uses the
/// same value.
const CLOCK_OFFSET_MAX: Duration = Duration::from_millis(500);

/// Over-admission above this fraction of the limit is reported. The alert uses the same value.
const OVER_ADMISSION_RATIO_MAX: f64 = 0.05;

/// A node's view of its cluster.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ClusterState {
    /// The active sync mode of this node.
    pub mode: Option<SyncMode>,
    /// Whether a newer process has this node's ID.
    pub is_node_superseded: bool,
    /// The other nodes that [`peers::current_peers`] returns.
    pub peers: Vec<NodeView>,
    /// The peers whose consumers or credentials differ from those of this node.
    pub credential_mismatch_peers: BTreeSet<Incarnation>,
    /// The peers on which routes have other access rules, each with those routes.
    access_mismatches: BTreeMap<Incarnation, Vec<String>>,
    /// For each node that has taken part in bounded mode, whether it still has a share of the limits.
    pub has_share_by_node: BTreeMap<Incarnation, bool>,
    /// Whether discovery lists other nodes, but none is a live peer.
    pub is_node_isolated: bool,
    /// The listed addresses at which no member answers.
    silence: Silence,
    /// The problems of those addresses, which an isolated node does not report separately.
    seed_problems: Vec<Problem>,
    /// The listed addresses at which no node has ever answered this process, and which are too new to be a problem.
    pub(super) newly_listed_addresses: Vec<String>,
    /// The number of nodes that `sync.min_replicas` expects beyond the live and the lost members.
    pub(super) unknown_node_count: usize,
    /// The problems of members that share a node ID or an address.
    duplicate_problems: Vec<Problem>,
    /// The configuration digest of this node.
    config_digest: String,
    /// The discovery names that do not resolve, with the errors.
    pub unresolved_discovery_names: Vec<(String, String)>,
    /// The number of roster members.
    pub roster_size: u64,
    /// The number of unreachable roster members.
    pub unreachable_member_count: u64,
    /// The limits that a key exceeded in their last completed window.
    pub exceeded_limits: Vec<ExceededLimit>,
}

/// The over-admission of a limit in its last completed window.
#[derive(Clone, Debug)]
pub struct ExceededLimit {
    /// The name of the rule.
    pub rule: String,
    /// The length of the window.
    pub period: String,
    /// The sync mode of the window.
    pub mode: SyncMode,
    /// The sync mode that the rule has now.
    pub rule_mode: SyncMode,
    /// The largest excess of a key, as a fraction of the limit.
    pub over_admission_ratio: f64,
}

impl ClusterState {
    pub(super) fn read(monitor: &Monitor) -> Self {
        let Monitor {
            replica: this,
            cluster,
            limiter,
            expected,
            ..
        } = monitor;
        let (status, members) = (cluster.status(), cluster.members());
        let views = peers::peer_views(this, &members, &status);
        let departed = peers::departed(&members);
        let current = peers::current_peers(&peers::incarnation(this), &views, &departed);
        let dead_count = current
            .iter()
            .filter(|peer| peer.state == NodeState::Dead)
            .count();
        let live_peer_count = current.len() - dead_count;
        // Discovery still lists a peer that is restarting.
        let have_peers_left = current.is_empty() && status.discovery.addresses <= 1 + departed.len();
        let expects_peers = status.discovery.addresses > 1 && !have_peers_left
            || expected.lacks_cluster_settings() && views.is_empty();
        let (silent, rejections) = (status.discovery.silent_addresses(), monitor.rejections());
        // `node-silent` reports a lost member for as long as membership lists it.
        let mut unreported = silent.to_vec();
        unreported.retain(
            |it| !matches!(&it.former_member, Some(FormerMember::Lost(lost)) if cluster.has_member(lost)),
        );
        let forgotten = unreported
            .iter()
            .filter(|it| matches!(it.former_member, Some(FormerMember::Lost(_))));
        let unknown_node_count = expected.shortfall(1 + current.len() + forgotten.count());
        let newly_listed = silent
            .iter()
            .filter(|it| !it.is_overdue && it.former_member.is_none() && it.source != SourceKind::Dynamic);
        let mut duplicate_problems = duplicates::reused_ids(&members, &monitor.peer_problems());
        // A new member can have the address of one whose crash is not detected yet.
        if !cluster.has_new_member() {
            let shared = duplicates::shared_addresses(&members).into_iter();
            duplicate_problems.extend(shared.map(|(address, nodes)| Problem::AddressShared {
                members: join_names(nodes.into_iter()),
                address: address.to_string(),
            }));
        }
        let local = members.iter().find(|member| member.is_self);
        // The roster also counts a member as missing until the two have exchanged their records.
        let unreachable_member_count = if cluster.has_new_member() {
            status.escrow.members_missing.min(dead_count as u64)
        } else {
            status.escrow.members_missing
        };
        let names = status.discovery.names.iter();
        let unresolved = names.filter_map(|name| Some((name.name.clone(), name.error.clone()?)));
        Self {
            mode: Some(limiter.mode()),
            is_node_superseded: cluster.superseded(),
            peers: current,
            credential_mismatch_peers: credential_mismatches(&members, &cluster.credentials_digests()),
            access_mismatches: monitor.access_mismatches(),
            has_share_by_node: has_share_by_node(&members),
            is_node_isolated: expects_peers && cluster.ready() && live_peer_count == 0,
            silence: expected.silence(silent, &rejections),
            seed_problems: expected.problems(&unreported, live_peer_count + 1, &rejections),
            newly_listed_addresses: newly_listed.map(ToString::to_string).collect(),
            unknown_node_count,
            duplicate_problems,
            config_digest: local
                .map(|it| it.attributes.config_digest.clone())
                .unwrap_or_default(),
            unresolved_discovery_names: unresolved.collect(),
            roster_size: status.escrow.members,
            unreachable_member_count,
            exceeded_limits: exceeded_limits(&status.audit, limiter),
        }
    }

    /// Returns the problems in this view. Pure.
    #[must_use]
    pub fn problems(&self) -> Vec<Problem> {
        // Peers ignore a node that a newer process with the same ID has superseded. Any other problem would be a symptom of
        // that.
        if self.is_node_superseded {
            return vec![Problem::DuplicateNodeId];
        }
        let (dead, live): (Vec<_>, Vec<_>) =
            self.peers.iter().partition(|peer| peer.state == NodeState::Dead);
        let unreachable = dead.into_iter().map(|peer| self.unreachable_problem(peer));
        let mut problems = self.duplicate_problems.clone();
        problems.extend(unreachable);
        problems.extend(self.peer_mismatch_problems(&live));
        let unresolved = self.unresolved_discovery_names.iter().cloned();
        let lacks_peers = live.is_empty() || self.unknown_node_count > 0;
        problems.extend(unresolved.map(|(name, why)| Problem::NameNotFound {
            name,
            why,
            lacks_peers,
        }));
        if self.is_node_isolated {
            let silence = self.silence.clone();
            problems.push(Problem::Alone { silence });
        } else {
            problems.extend_from_slice(&self.seed_problems);
        }
        let (missing, members) = (self.unreachable_member_count, self.roster_size);
        problems.extend((missing > 0).then_some(Problem::MemberMissing { missing, members }));
        problems.extend(self.exceeded_limits.iter().filter_map(ExceededLimit::problem));
        problems
    }

    /// Returns whether `peer` has other credentials or access rules than this node.
    #[must_use]
    pub fn has_other_access(&self, peer: &Incarnation) -> bool {
        self.credential_mismatch_peers.contains(peer) || self.access_mismatches.contains_key(peer)
    }

    /// Returns the listed addresses and names at which a node is missing, other than those of unreachable members.
    #[must_use]
    pub fn missing_addresses(&self) -> Vec<String> {
        let urgent = self.seed_problems.iter().filter_map(|problem| match problem {
            Problem::SeedSilent { silence, missing } if missing.is_some() || self.is_node_isolated => {
                Some(&silence.addresses)
            }
            _ => None,
        });
        let names = self.unresolved_discovery_names.iter().map(|(name, _)| name);
        let names = names.filter(|_| self.unknown_node_count > 0);
        urgent.flatten().chain(names).cloned().collect()
    }

    fn unreachable_problem(&self, peer: &NodeView) -> Problem {
        let node = peer.node_id.clone();
        match self.has_share_by_node.get(&peer.incarnation()).copied() {
            Some(false) => Problem::NodeGivenUp { node },
            has_share => Problem::NodeSilent {
                node,
                address: peer.gossip_address.clone(),
                silence_ms: peer.last_row_age_ms,
                has_share: has_share.is_some(),
            },
        }
    }

    /// Compares the configuration, clock and sync mode of the `live` peers with those of this node.
    fn peer_mismatch_problems(&self, live: &[&NodeView]) -> Vec<Problem> {
        let names = |differs: &dyn Fn(&NodeView) -> bool| -> Vec<_> {
            let differing = live.iter().filter(|peer| differs(peer));
            differing.map(|peer| peer.node_id.clone()).collect()
        };
        let mut problems = Vec::new();
        let peers = names(&|peer| !peer.config_matches);
        if !peers.is_empty() {
            // Peers have the same cluster ID, which is the only other part of the identity key.
            let other_secret = names(&|peer| {
                identity_keys_differ(
                    &self.config_digest,
                    peer.config_digest.as_deref().unwrap_or_default(),
                )
            });
            problems.push(Problem::ConfigurationDiffers { peers, other_secret });
        }
        let peers = names(&|peer| self.credential_mismatch_peers.contains(&peer.incarnation()));
        if !peers.is_empty() {
            let peers = join_names(peers.into_iter());
            problems.push(Problem::CredentialsDiffer { peers });
        }
        let peers = names(&|peer| self.access_mismatches.contains_key(&peer.incarnation()));
        if !peers.is_empty() {
            let routes: BTreeSet<_> = self.access_mismatches.values().flatten().cloned().collect();
            problems.push(Problem::AccessRulesDiffer {
                peers: join_names(peers.into_iter()),
                routes: join_names(routes.into_iter()),
            });
        }
        for peer in live {
            let offset_ms = peer.clock_offset_ms.unwrap_or(0);
            if Duration::from_millis(offset_ms.unsigned_abs()) > CLOCK_OFFSET_MAX {
                let peer = peer.node_id.clone();
                problems.push(Problem::ClocksDiffer { peer, offset_ms });
            }
        }
        if let Some(mode) = self.mode {
            let differs = |peer: &NodeView| {
                peer.state == NodeState::Live && peer.mode.is_some_and(|other| other != mode)
            };
            let peers = names(&differs);
            if !peers.is_empty() {
                let is_local = |peer: &&NodeView| differs(peer) && peer.mode == Some(SyncMode::Local);
                problems.push(Problem::ModesDiffer {
                    peers: join_names(peers.into_iter()),
                    mode,
                    is_one_local: mode == SyncMode::Local || live.iter().any(is_local),
                });
            }
        }
        problems
    }
}

impl ExceededLimit {
    fn problem(&self) -> Option<Problem> {
        let is_problem = self.mode != SyncMode::Local && self.over_admission_ratio > OVER_ADMISSION_RATIO_MAX;
        is_problem.then(|| Problem::LimitExceeded {
            rule: self.rule.clone(),
            period: self.period.clone(),
            percent: (self.over_admission_ratio * 100.0).round() as u64,
            window_mode: self.mode,
            rule_mode: self.rule_mode,
        })
    }
}

/// Maps each `RuleId` to its rule and period.
#[must_use]
pub fn periods_by_id(rules: &Rules) -> HashMap<RuleId, (&Rule, Period)> {
    let mut periods = HashMap::new();
    for (_, rule) in rules.iter() {
        let windows = rule.counted_windows();
        periods.extend(windows.map(|window| (rule.id(window.period), (rule, window.period))));
    }
    periods
}

/// Returns the windows of `audit` in which a key exceeded its limit.
fn exceeded_limits(audit: &AuditReport, limiter: &Limiter) -> Vec<ExceededLimit> {
    let exceeded = audit.windows.iter().filter(|window| window.most > window.limit);
    let mut windows = exceeded.peekable();
    if windows.peek().is_none() {
        return Vec::new();
    }
    let rules = limiter.rules();
    let periods = periods_by_id(&rules);
    let named = windows.filter_map(|window| {
        let (rule, period) = periods.get(&window.rule)?;
        Some(ExceededLimit {
            rule: rule.name.clone(),
            period: period.to_string(),
            mode: window.mode,
            rule_mode: rule.mode_in(limiter.mode()),
            over_admission_ratio: (window.most - window.limit) as f64 / window.limit.max(1) as f64,
        })
    });
    named.collect()
}

/// Returns the `members` whose credential digest in `digests` differs from this node's. Skips nodes without a digest. Also
/// skips nodes with a different identity key, because the digest depends on that key.
fn credential_mismatches(members: &[Member], digests: &BTreeMap<ReplicaId, String>) -> BTreeSet<Incarnation> {
    let this = members.iter().find(|member| member.is_self);
    let Some((this, local_digest)) = this.and_then(|this| Some((this, digests.get(&this.replica)?))) else {
        return BTreeSet::new();
    };
    let others = members.iter().filter(|member| {
        digests.get(&member.replica).is_some_and(|it| it != local_digest)
            && !identity_keys_differ(&this.attributes.config_digest, &member.attributes.config_digest)
    });
    others.map(|member| peers::incarnation(&member.replica)).collect()
}

fn has_share_by_node(members: &[Member]) -> BTreeMap<Incarnation, bool> {
    let this = members.iter().find(|member| member.is_self);
    let Some(roster) = this.and_then(|this| this.attributes.roster.as_ref()) else {
        return BTreeMap::new();
    };
    let bounded = members.iter().filter(|member| member.attributes.roster.is_some());
    let shares = bounded.map(|Member { replica, .. }| {
        let has_share = roster.members.contains_key(replica) && !roster.departed.contains_key(replica);
        (peers::incarnation(replica), has_share)
    });
    shares.collect()
}
