//! Compares the nodes that seeds and DNS list with those that answer. Does no I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use weir_cluster::{FormerMember, SilentAddress, SourceKind};
use weir_config::Config;
use weir_core::SyncMode;
use weir_telemetry::problem::{MissingNode, Problem, Silence, SilenceCause};

use super::split_cluster::Rejections;

/// The settings that say which cluster a node expects.
pub(super) struct ExpectedCluster {
    /// The address that gossip listens on.
    gossip: SocketAddr,
    nodes_min: usize,
    /// Whether the node shares its counts, but has no source of peer addresses.
    lacks_seeds: bool,
}

impl ExpectedCluster {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            gossip: config.cluster.gossip,
            nodes_min: config.sync.min_replicas as usize,
            lacks_seeds: config.sync.mode != SyncMode::Local
                && config.cluster.seeds.is_empty()
                && config.cluster.dns.is_empty(),
        }
    }

    /// Returns whether the node expects peers, but can neither find any nor be found from another host.
    pub(super) fn lacks_cluster_settings(&self) -> bool {
        self.nodes_min > 1 && self.lacks_seeds && self.gossip.ip().is_loopback()
    }

    /// Returns the number by which `nodes` is below `sync.min_replicas`.
    pub(super) fn shortfall(&self, nodes: usize) -> usize {
        self.nodes_min.saturating_sub(nodes)
    }

    /// Describes the `silent` addresses, with their most likely cause.
    pub(super) fn silence(&self, silent: &[SilentAddress], rejections: &Rejections) -> Silence {
        let port = self.gossip.port();
        let remote = || {
            silent
                .iter()
                .map(|it| it.address)
                .filter(|it| !it.ip().is_loopback())
        };
        let cause = if let Some(mismatch) = silent.iter().find_map(|it| rejections.get(&it.address)) {
            SilenceCause::Rejected(*mismatch)
        } else if self.lacks_cluster_settings() {
            SilenceCause::NoSeeds
        } else if self.gossip.ip().is_loopback() && remote().next().is_some() {
            SilenceCause::Loopback(port)
        } else if self.gossip.is_ipv4() && remote().any(|it| it.is_ipv6()) {
            SilenceCause::Ipv4Only(port)
        } else if port != 0 && remote().any(|it| it.port() != port) {
            SilenceCause::OtherPort(port)
        } else {
            SilenceCause::Unknown
        };
        let addresses = silent.iter().map(ToString::to_string).collect();
        Silence { addresses, cause }
    }

    /// Returns the problems for the `silent` addresses of a cluster of `nodes` live nodes.
    pub(super) fn problems(
        &self,
        silent: &[SilentAddress],
        nodes: usize,
        rejections: &Rejections,
    ) -> Vec<Problem> {
        let nodes_min = self.nodes_min;
        let mut by_evidence: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for one in silent.iter().filter(|it| it.is_overdue) {
            let missing = match (one.source, &one.former_member) {
                // `peer-unreachable` reports these.
                (SourceKind::Dynamic, _) => continue,
                (_, Some(FormerMember::Lost(_))) => Some(MissingNode::Lost),
                _ if nodes < nodes_min => Some(MissingNode::BelowMinimum { nodes, nodes_min }),
                // DNS caches still list a pod for a while after it has stopped.
                (SourceKind::Dns, Some(FormerMember::Left)) => continue,
                _ => None,
            };
            by_evidence.entry(missing).or_default().push(one.clone());
        }
        let problems = by_evidence
            .into_iter()
            .map(|(missing, silent)| Problem::SeedSilent {
                silence: self.silence(&silent, rejections),
                missing,
            });
        problems.collect()
    }
}

#[cfg(test)]
mod tests {
    use weir_core::replica::{Generation, ReplicaId};
    use weir_telemetry::problem::Urgency::{Note, Now};

    use super::*;

    #[test]
    fn a_silent_address_is_urgent_only_with_evidence_of_a_missing_node() {
        let expected = ExpectedCluster {
            gossip: "0.0.0.0:7946".parse().unwrap(),
            nodes_min: 3,
            lacks_seeds: false,
        };
        let lost = ReplicaId {
            node: "c".parse().unwrap(),
            generation: Generation(1),
        };
        for (source, former_member, is_overdue, nodes, urgency) in [
            (SourceKind::Seed, None, true, 3, Some(Note)),
            (SourceKind::Seed, None, true, 2, Some(Now)),
            (SourceKind::Seed, None, false, 2, None),
            (SourceKind::Seed, Some(FormerMember::Left), true, 3, Some(Note)),
            (SourceKind::Seed, Some(FormerMember::Left), true, 2, Some(Now)),
            (
                SourceKind::Seed,
                Some(FormerMember::Lost(lost)),
                true,
                3,
                Some(Now),
            ),
            (SourceKind::Dns, None, true, 3, Some(Note)),
            (SourceKind::Dns, Some(FormerMember::Left), true, 3, None),
            (SourceKind::Dynamic, None, true, 2, None),
        ] {
            let silent = [SilentAddress {
                address: "10.0.0.3:7946".parse().unwrap(),
                source,
                seed_name: None,
                is_overdue,
                former_member,
            }];
            let problems = expected.problems(&silent, nodes, &Rejections::new());
            let found = Vec::from_iter(problems.iter().map(|it| it.finding("a").urgency));
            assert_eq!(found, Vec::from_iter(urgency), "{nodes} nodes: {silent:?}");
        }
    }
}
