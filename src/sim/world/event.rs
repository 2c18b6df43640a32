//! The events of a simulation, and the membership messages in transit.

use std::collections::BTreeMap;
use std::sync::Arc;

use weir_core::replica::ReplicaId;
use weir_core::{KeyHash, RowKey};

use crate::cluster::bounded_node::News;
use crate::cluster::flood::Flood;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    Deliver {
        to: usize,
        from: usize,
        frame: Vec<u8>,
    },
    Wake {
        node: usize,
    },
    /// A turn of the gossip thread of a node with a CPU model.
    Turn {
        node: usize,
    },
    /// A request that is decided as soon as its node does that.
    Knock {
        node: usize,
        rule: usize,
        key: KeyHash,
    },
    Membership {
        node: usize,
    },
    Mend {
        side: Vec<usize>,
        one_way: bool,
    },
    Left {
        node: usize,
    },
    /// A round of membership.
    Round {
        node: usize,
        generation: u64,
    },
    News {
        to: usize,
        letter: u64,
    },
    /// What membership has heard reaches the rest of the node.
    View {
        node: usize,
    },
    LeaveOver {
        node: usize,
        generation: u64,
    },
    Departed {
        node: usize,
        generation: u64,
    },
    WaitOver {
        waiter: u64,
        is_given_up: bool,
    },
    /// The exchange that holds these concurrency slots ends.
    Release {
        holder: u64,
    },
    Flood {
        node: usize,
        flood: Flood,
        serial: u64,
        left: u32,
    },
}

impl Event {
    /// The node that has to run for it to happen.
    pub(super) fn needs(&self) -> Option<usize> {
        match self {
            Self::Deliver { to: node, .. }
            | Self::News { to: node, .. }
            | Self::Wake { node }
            | Self::Knock { node, .. }
            | Self::Membership { node }
            | Self::View { node }
            | Self::Round { node, .. } => Some(*node),
            _ => None,
        }
    }
}

/// Letters on their way, and what sabotage has to know.
#[derive(Debug, Default)]
pub(crate) struct Post {
    pub(super) letters: BTreeMap<u64, Arc<News>>,
    pub(super) serial: u64,
    pub(crate) granted: BTreeMap<(ReplicaId, RowKey, usize), u64>,
}
