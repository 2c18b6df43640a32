//! Describes the other nodes from this node's point of view. The admin API serializes these types. Does no I/O.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use weir_cluster::{ClusterStatus, Member, Presence};
use weir_core::SyncMode;
use weir_core::gossip::PeerStatus;
use weir_core::replica::ReplicaId;

/// A node ID and the generation of one of its runs.
pub type Incarnation = (String, u64);

/// One node as the queried node sees it. Values that it has not published yet are `null`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// The node's ID.
    pub node_id: String,
    /// The node's start time in Unix microseconds.
    pub generation: u64,
    /// The node's gossip address.
    pub gossip_address: Option<String>,
    /// The address of the node's admin API.
    pub admin_address: Option<String>,
    /// The address of the node's first listener for clients.
    pub listen_address: Option<String>,
    /// The node's membership state.
    pub state: NodeState,
    /// Milliseconds since the last frame from the node; `null` before the first one.
    pub last_row_age_ms: Option<u64>,
    /// The offset of the node's wall clock in milliseconds; positive if it is ahead.
    pub clock_offset_ms: Option<i64>,
    /// The digest of the settings that must agree across nodes.
    pub config_digest: Option<String>,
    /// Whether `config_digest` equals that of the queried node; `true` while unknown. In a status, it is also `false` if
    /// credentials or the access rules of a route differ.
    pub config_matches: bool,
    /// The node's Weir version.
    pub version: Option<String>,
    /// The node's active cluster-wide sync mode.
    pub mode: Option<SyncMode>,
}

/// The membership state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node takes part in gossip.
    Live,
    /// The node has left, or stopped responding.
    Dead,
    /// The node has announced its shutdown.
    Leaving,
}

impl NodeView {
    /// Returns the node ID and generation.
    #[doc(hidden)]
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        (self.node_id.clone(), self.generation)
    }
}

/// Returns the node ID and generation of `replica`.
#[must_use]
pub fn incarnation(replica: &ReplicaId) -> Incarnation {
    (replica.node.to_string(), replica.generation.0)
}

/// Describes all `members` except `this`, live ones first.
#[must_use]
pub fn peer_views(this: &ReplicaId, members: &[Member], status: &ClusterStatus) -> Vec<NodeView> {
    let local = members.iter().find(|member| member.replica == *this);
    let local_digest = local.map(|local| local.attributes.config_digest.as_str());
    let links: HashMap<_, _> = status.peers.iter().map(|peer| (&peer.replica, peer)).collect();
    let others = members.iter().filter(|member| member.replica != *this);
    let mut views: Vec<_> = others
        .map(|member| node_view(member, links.get(&member.replica).copied(), local_digest))
        .collect();
    views.sort_by_cached_key(|peer| (peer.state != NodeState::Live, peer.incarnation()));
    views
}

/// Returns the `members` that have left in an orderly shutdown.
#[must_use]
pub fn departed(members: &[Member]) -> Vec<Incarnation> {
    let has_left = |member: &&Member| member.attributes.presence == Presence::Left;
    let left = members.iter().filter(has_left);
    left.map(|member| incarnation(&member.replica)).collect()
}

/// Returns the `peers` of the node `this`, sorted by ID. Omits dead peers that have restarted or are listed in `departed`.
#[must_use]
pub fn current_peers(this: &Incarnation, peers: &[NodeView], departed: &[Incarnation]) -> Vec<NodeView> {
    let departed: HashSet<_> = departed.iter().collect();
    let mut newest = HashMap::from([(this.0.as_str(), this.1)]);
    for peer in peers {
        let generation = newest.entry(&peer.node_id).or_default();
        *generation = peer.generation.max(*generation);
    }
    let is_gone = |peer: &NodeView| {
        newest[peer.node_id.as_str()] > peer.generation || departed.contains(&peer.incarnation())
    };
    let is_current = |peer: &&NodeView| peer.state != NodeState::Dead || !is_gone(peer);
    let mut current: Vec<_> = peers.iter().filter(is_current).cloned().collect();
    current.sort_by_cached_key(NodeView::incarnation);
    current
}

fn node_view(member: &Member, link: Option<&PeerStatus>, local_digest: Option<&str>) -> NodeView {
    let attributes = &member.attributes;
    // It is empty until the peer's attributes have arrived.
    let digest = Some(&attributes.config_digest).filter(|digest| !digest.is_empty());
    let silence = link.and_then(|link| link.last_heard);
    NodeView {
        node_id: member.replica.node.to_string(),
        generation: member.replica.generation.0,
        gossip_address: Some(member.address.to_string()),
        admin_address: attributes.admin.map(|address| address.to_string()),
        listen_address: attributes.listen.first().map(SocketAddr::to_string),
        state: match (attributes.presence, member.live) {
            (Presence::Staying, true) => NodeState::Live,
            (Presence::Leaving, true) => NodeState::Leaving,
            (_, _) => NodeState::Dead,
        },
        last_row_age_ms: silence.map(|silence| u64::try_from(silence.as_millis()).unwrap_or(u64::MAX)),
        clock_offset_ms: link.and_then(|link| link.clock_offset_ms),
        config_digest: digest.cloned(),
        config_matches: digest.zip(local_digest).is_none_or(|(peer, own)| peer == own),
        version: Some(attributes.version.clone()).filter(|version| !version.is_empty()),
        mode: attributes.mode.map(|announced| announced.set.mode),
    }
}
