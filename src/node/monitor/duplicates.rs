//! Detects members that share a node ID or a gossip address. Does no I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use weir_cluster::{Member, Presence};
use weir_core::replica::ReplicaId;
use weir_telemetry::problem::{Problem, join_names};

/// Returns the IDs of the live `members` at each address that several of them advertise.
pub(super) fn shared_addresses(members: &[Member]) -> BTreeMap<SocketAddr, Vec<String>> {
    let mut by_address: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for member in members
        .iter()
        .filter(|it| it.live && it.attributes.presence == Presence::Staying)
    {
        by_address
            .entry(member.address)
            .or_default()
            .push(member.replica.node.to_string());
    }
    by_address.retain(|_, nodes| nodes.len() > 1);
    by_address
}

/// Returns a problem for each node ID of which an older process has `published` that it is superseded. Only that process can
/// tell: after a quick restart, the failure detector lists both incarnations as alive too.
pub(super) fn reused_ids(members: &[Member], published: &BTreeMap<ReplicaId, Vec<Problem>>) -> Vec<Problem> {
    let mut by_node: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for member in members
        .iter()
        .filter(|it| !it.live && it.attributes.presence == Presence::Staying)
    {
        if published
            .get(&member.replica)
            .is_some_and(|it| it.contains(&Problem::DuplicateNodeId))
        {
            by_node
                .entry(&member.replica.node)
                .or_default()
                .push(member.address.to_string());
        }
    }
    let problems = by_node
        .into_iter()
        .map(|(node, addresses)| Problem::NodeIdReused {
            node: node.to_string(),
            addresses: join_names(addresses.into_iter()),
        });
    problems.collect()
}
