//! The results of discovery, for readiness, bounded mode and the admin API.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use weir_core::bounded::ListedNodes;
use weir_core::replica::ReplicaId;

/// A snapshot of the state of peer discovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiscoveryStatus {
    /// The number of distinct addresses from seeds and DNS names, including this node's.
    pub addresses: usize,
    /// The status of each DNS name.
    pub names: Vec<DnsNameStatus>,
    /// The number of lookups since the start, by outcome.
    pub lookups: [(&'static str, u64); 3],
    /// The time since which no peer is alive, on the gossip thread's monotonic clock; `None` while a peer is alive.
    pub alone_since: Option<Duration>,
    /// The addresses that seeds and DNS names list.
    pub(crate) listed: Vec<SocketAddr>,
    /// The listed addresses at which no member answers.
    pub(crate) silent: Vec<SilentAddress>,
    /// The other listed nodes, including the names that have no address yet.
    pub(crate) listed_nodes: ListedNodes,
    /// Whether every source of peer addresses lists only this node. Also true if there are no sources. For a DNS name, two
    /// consecutive answers must list only this node.
    pub(crate) dns_lists_only_self: bool,
    /// Whether the names in `cluster.dns` have answers that omit this node, and so may omit other nodes too.
    pub(crate) dns_omits_self: bool,
    /// The number of nodes that the names in `cluster.dns` list; `None` until every name has listed at least one node.
    pub(crate) dns_node_count: Option<usize>,
}

impl DiscoveryStatus {
    /// Returns the listed addresses at which no member answers.
    #[doc(hidden)]
    #[must_use]
    pub fn silent_addresses(&self) -> &[SilentAddress] {
        &self.silent
    }
}

/// An address that discovery lists, and at which no member answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SilentAddress {
    /// The address.
    pub address: SocketAddr,
    /// The kind of source that lists it.
    pub source: SourceKind,
    /// `HOST:PORT` of the seed that resolves to it, if that is a name.
    pub seed_name: Option<String>,
    /// Whether the silence has lasted longer than a restart does.
    pub is_overdue: bool,
    /// The state of the last member at the address, if one is known.
    pub former_member: Option<FormerMember>,
}

impl fmt::Display for SilentAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.seed_name.as_deref().and_then(|name| name.rsplit_once(':')) {
            Some((host, _)) => write!(f, "{} ({host})", self.address),
            None => write!(f, "{}", self.address),
        }
    }
}

/// The kind of a source of peer addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceKind {
    /// An entry of `cluster.seeds`.
    Seed,
    /// A name in `cluster.dns`.
    Dns,
    /// The [dynamic seeds](crate::DynamicSeeds).
    Dynamic,
}

/// The state of a member that is no longer live.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormerMember {
    /// It has recently left in an orderly shutdown.
    Left,
    /// It stopped answering without leaving.
    Lost(ReplicaId),
}

/// The lookup result of a DNS name used for peer discovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsNameStatus {
    /// `HOST:PORT`, as configured.
    pub name: String,
    /// The addresses from the last successful lookup.
    pub addresses: Vec<SocketAddr>,
    /// The error of the last lookup, if it failed.
    pub error: Option<String>,
}
