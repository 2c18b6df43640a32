//! The results of discovery, for readiness, bounded mode and the admin API.

use std::net::SocketAddr;
use std::time::Duration;

/// Discovery at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiscoveryStatus {
    /// Distinct addresses that seeds and names lead to, this node's included.
    pub addresses: usize,
    /// The names that are looked up.
    pub names: Vec<DnsNameStatus>,
    /// Lookups since the start by outcome.
    pub lookups: [(&'static str, u64); 3],
    /// Since when no peer is alive, on the monotonic clock of the gossip thread; `None` while one is.
    pub alone_since: Option<Duration>,
    /// There is nowhere to look, or whatever there is has shown this node and nobody else, twice.
    pub(crate) lists_only_self: bool,
    /// The names of `cluster.dns` are answered for, and none of them shows this node: so they may not show others yet.
    pub(crate) is_unlisted: bool,
    /// How many nodes the names of `cluster.dns` show; `None` until each has shown some.
    pub(crate) listed_nodes: Option<usize>,
}

/// A name that peers are looked for behind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsNameStatus {
    /// `HOST:PORT`, as configured.
    pub name: String,
    /// The last good addresses.
    pub addresses: Vec<SocketAddr>,
    /// Why the last lookup gave none.
    pub error: Option<String>,
}
