//! Reads the members and their attributes from chitchat's node states.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use chitchat::{Chitchat, ChitchatId, NodeState};
use weir_core::UnixMillis;
use weir_core::membership::{Attributes, MemberReport, Presence};
use weir_core::replica::{Generation, ReplicaId};
use weir_telemetry::log::debug;

use super::record_cache::PeerRecords;
use super::{addresses, attributes};

pub(super) fn read_members(chitchat: &Chitchat, records: &mut PeerRecords) -> Vec<MemberReport> {
    let live: std::collections::HashSet<&ChitchatId> = chitchat.live_nodes().collect();
    let states = chitchat.node_states().iter();
    let seen = states.filter_map(|(id, state)| read_member(id, state, live.contains(id), records));
    let seen: Vec<_> = seen.collect();
    let known: std::collections::HashSet<&ReplicaId> = seen.iter().map(|seen| &seen.replica).collect();
    records.retain(|replica| known.contains(replica));
    seen
}

/// Returns the value that each live node publishes under `key`, omitting those that `read` rejects.
pub(super) fn live_values<T>(
    chitchat: &Chitchat,
    key: &str,
    read: impl Fn(&str) -> Option<T>,
) -> BTreeMap<ReplicaId, T> {
    let value = chitchat.live_nodes().filter_map(|id| {
        let value = chitchat.node_state(id)?.get(key)?;
        Some((replica_of(id)?, read(value)?))
    });
    value.collect()
}

/// Returns the published coverage history of each known gateway. The history is `None` for a gateway whose Weir version does
/// not support histories.
pub(super) fn histories(chitchat: &Chitchat) -> Vec<(ReplicaId, Option<String>)> {
    let histories = chitchat.node_states().iter().filter_map(|(id, state)| {
        let history = state.get(attributes::COVERAGE_HISTORY_KEY);
        // Only gateways publish an admin address, and they publish it after the history. A node with an admin address but no
        // history is therefore an older gateway.
        let is_gateway = state.get(attributes::ADMIN_ADDRESS_KEY).is_some();
        let is_listed = history.map_or(is_gateway, |text| !text.is_empty());
        is_listed.then_some((replica_of(id)?, history.map(str::to_owned)))
    });
    histories.collect()
}

/// Returns the other nodes that have not left, live or not, each with its address and whether its state has arrived. Any of them
/// may know of this node.
pub(super) fn remaining_nodes(chitchat: &Chitchat) -> Vec<(SocketAddr, bool)> {
    let me = chitchat.self_chitchat_id();
    let own_address = chitchat
        .node_state(me)
        .map(|state| addresses::advertised(me, state));
    let remaining = chitchat.node_states().iter().filter_map(|(id, state)| {
        let address = addresses::advertised(id, state);
        let is_this_node = id.node_id == me.node_id && Some(address) == own_address;
        let has_left = attributes::from_key_values(|key| state.get(key)).presence == Presence::Left;
        (!is_this_node && !has_left).then_some((address, state.max_version() > 0))
    });
    remaining.collect()
}

/// Returns the latest time that any known node has published under [`attributes::SUSPENSION_KEY`].
pub(super) fn latest_suspension(chitchat: &Chitchat) -> UnixMillis {
    let states = chitchat.node_states().values();
    let times = states.filter_map(|state| state.get(attributes::SUSPENSION_KEY)?.parse().ok());
    UnixMillis(times.max().unwrap_or(0))
}

fn replica_of(id: &ChitchatId) -> Option<ReplicaId> {
    Some(ReplicaId {
        node: id.node_id.parse().ok()?,
        generation: Generation(id.generation_id),
    })
}

fn read_member(
    id: &ChitchatId,
    state: &NodeState,
    live: bool,
    records: &mut PeerRecords,
) -> Option<MemberReport> {
    let Some(replica) = replica_of(id) else {
        debug!(id = ?id, "ignoring member with an invalid node ID");
        return None;
    };
    // An old digest can name a node that has left, and whose state no peer sends any more. It would seem to have crashed.
    if !live && state.max_version() == 0 {
        return None;
    }
    let address = addresses::advertised(id, state);
    if address.port() == 0 || address.ip().is_unspecified() {
        debug!(id = ?id, "ignoring member without a usable address");
        return None;
    }
    let versioned = |key| {
        let value = state.get_versioned(key)?;
        Some((value.version, value.value.as_str()))
    };
    let attributes = Attributes {
        roster: records.roster(&replica, versioned(attributes::ROSTER_KEY)),
        estate: records.handoff(&replica, versioned(attributes::HANDOFF_KEY)),
        limits: records.limit_changes(&replica, versioned(attributes::LIMIT_CHANGES_KEY)),
        ..attributes::from_key_values(|key| state.get(key))
    };
    Some(MemberReport {
        replica,
        address,
        is_live: live,
        // Keys arrive in the order of publication. Once a node's version key has arrived, its sequence number key has arrived
        // too, if the node has one.
        lacks_sequence_numbers: state.get(attributes::VERSION_KEY).is_some()
            && state.get(attributes::HAS_SEQUENCE_NUMBERS_KEY).is_none(),
        attributes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_a_member_once_its_heartbeats_or_its_state_have_arrived() {
        let id = ChitchatId::new("a", 1, ([127, 0, 0, 1], 7946).into());
        let is_member =
            |state: &NodeState, live| read_member(&id, state, live, &mut PeerRecords::default()).is_some();
        let mut state = NodeState::for_test();
        assert!(!is_member(&state, false));
        assert!(is_member(&state, true));
        state.set(attributes::VERSION_KEY, "0.8.0");
        assert!(is_member(&state, false));
    }
}
