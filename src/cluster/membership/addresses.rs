//! The gossip addresses that a node publishes in addition to the one in its chitchat ID. Does no I/O.
//!
//! The ID of a process cannot change, so a corrected address is a key-value (docs/internals/adr/0086).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use chitchat::{Chitchat, ChitchatId, NodeState};
use weir_core::replica::ReplicaId;

use super::attributes::ADDRESSES_KEY;
use super::node_states::live_values;

/// The maximum number of addresses that are published, or accepted from a peer.
const ADDRESSES_MAX: usize = 8;

/// Publishes the `advertised` address of this node, and the `aliases` under which seeds or DNS list it.
pub(crate) fn publish(chitchat: &mut Chitchat, advertised: SocketAddr, aliases: BTreeSet<SocketAddr>) {
    // On a peer's host, a loopback address leads to another node.
    let aliases = aliases
        .into_iter()
        .filter(|it| *it != advertised && !it.ip().is_loopback());
    let all = [advertised].into_iter().chain(aliases).take(ADDRESSES_MAX);
    let value = Vec::from_iter(all.map(|it| it.to_string())).join(",");
    let original = chitchat.self_chitchat_id().gossip_advertise_addr.to_string();
    let state = chitchat.self_node_state();
    if state.get(ADDRESSES_KEY).unwrap_or(&original) != value {
        state.set(ADDRESSES_KEY, value);
    }
}

/// Returns the address that the node with `id` and `state` currently advertises.
pub(super) fn advertised(id: &ChitchatId, state: &NodeState) -> SocketAddr {
    let published = state.get(ADDRESSES_KEY).and_then(|value| parse(value).next());
    published.unwrap_or(id.gossip_advertise_addr)
}

/// Returns the addresses that each live node has published.
pub(crate) fn of_live_nodes(chitchat: &Chitchat) -> BTreeMap<ReplicaId, Vec<SocketAddr>> {
    live_values(chitchat, ADDRESSES_KEY, |value| Some(parse(value).collect()))
}

/// Returns the current addresses of the peers that chitchat knows by `address`, or `address` itself if there are none. Several
/// peers can have started with the same wrong address, such as that of a container on each host's own bridge.
pub(super) fn destinations(chitchat: &Chitchat, address: SocketAddr) -> BTreeSet<SocketAddr> {
    let peers = chitchat
        .node_states()
        .iter()
        .filter(|(id, _)| *id != chitchat.self_chitchat_id());
    let pairs = peers.map(|(id, state)| [id.gossip_advertise_addr, advertised(id, state)]);
    let mut found: BTreeSet<_> = pairs
        .filter(|pair| pair.contains(&address))
        .map(|[_, current]| current)
        .collect();
    if found.is_empty() {
        found.insert(address);
    }
    found
}

fn parse(value: &str) -> impl Iterator<Item = SocketAddr> {
    value
        .split(',')
        .take(ADDRESSES_MAX)
        .map_while(|text| text.parse().ok())
}
