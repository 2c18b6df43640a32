//! The events of a simulation, and the membership messages in transit.

use std::collections::BTreeMap;
use std::sync::Arc;

use weir_core::replica::ReplicaId;
use weir_core::{KeyHash, RowKey};

use super::deployment::RestartChange;
use crate::cluster::bounded_node::MemberUpdates;
use crate::cluster::flood::FloodKind;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    DeliverFrame {
        to: usize,
        from: usize,
        frame: Vec<u8>,
    },
    /// A message of the replication of client records.
    DeliverRecords {
        to: usize,
        from: usize,
        message: Vec<u8>,
    },
    WakeNode {
        node: usize,
    },
    /// An iteration of the gossip thread of a node with a CPU model.
    GossipPoll {
        node: usize,
    },
    /// A request that is decided as soon as its node is running and has caught up.
    Request {
        node: usize,
        rule: usize,
        key: KeyHash,
    },
    DetectMembershipChange {
        node: usize,
    },
    EndPartition {
        side: Vec<usize>,
        one_way: bool,
    },
    StopAfterLeave {
        node: usize,
    },
    /// A stopped node starts again.
    Restart {
        node: usize,
        change: RestartChange,
    },
    /// A round of membership gossip.
    MembershipRound {
        node: usize,
        generation: u64,
    },
    MemberUpdate {
        to: usize,
        message_id: u64,
    },
    /// The node applies its current membership state.
    UpdateMembershipView {
        node: usize,
    },
    LeaveTimeout {
        node: usize,
        generation: u64,
    },
    StopAfterHandoff {
        node: usize,
        generation: u64,
    },
    EndRequestWait {
        waiter_id: u64,
        is_disconnect: bool,
    },
    /// The exchange that holds these concurrency slots ends.
    EndExchange {
        exchange_id: u64,
    },
    Flood {
        node: usize,
        flood: FloodKind,
        frame_number: u64,
        /// The number of frames that follow this one.
        frames_left: u32,
    },
}

impl Event {
    /// Returns the node that must be running to handle this event.
    pub(super) fn node_required_to_run(&self) -> Option<usize> {
        match self {
            Self::DeliverFrame { to: node, .. }
            | Self::DeliverRecords { to: node, .. }
            | Self::MemberUpdate { to: node, .. }
            | Self::WakeNode { node }
            | Self::Request { node, .. }
            | Self::DetectMembershipChange { node }
            | Self::UpdateMembershipView { node }
            | Self::MembershipRound { node, .. } => Some(*node),
            _ => None,
        }
    }
}

/// The membership messages in transit. Also records the token grants that the injected bug
/// [`InjectedBug::Undeducted`](super::config::InjectedBug) has refunded to the granting node.
#[derive(Debug, Default)]
pub(crate) struct MembershipMailbox {
    pub(super) messages: BTreeMap<u64, Arc<MemberUpdates>>,
    pub(super) last_id: u64,
    pub(crate) refunded_grants: BTreeMap<(ReplicaId, RowKey, usize), u64>,
}
