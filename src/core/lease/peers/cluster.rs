//! The reachable and the lagging nodes, as an input of every ledger.

use std::time::Duration;

use crate::gossip::log::version_log::OriginIndex;

/// The cluster as the arbiter sees it.
#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a> {
    /// The nodes that answer probes, including the arbiter, in ascending order. The arbiter disregards the unused leases of all
    /// other nodes.
    pub(crate) reachable_nodes: &'a [OriginIndex],
    /// The reachable nodes that answer late. No request waits for these nodes, so the arbiter disregards their unused leases.
    pub(crate) lagging_nodes: &'a [OriginIndex],
    /// The cluster size that implicit leases are computed from, including unreachable nodes.
    pub(crate) node_count: u64,
    /// The longest that a reachable node takes to answer.
    pub(crate) reply_timeout: Duration,
    /// The time after which a recall is sent again.
    pub(crate) retry_interval: Duration,
    /// Whether all nodes deny the requests that cannot wait for the remainder of a partial grant. Earlier releases let those time
    /// out, and then admit them without a lease.
    pub(crate) all_know_remainders: bool,
}

impl Cluster<'_> {
    /// Returns whether `node` is reachable and not lagging, so that requests wait for its replies.
    pub(crate) fn is_responsive(self, node: OriginIndex) -> bool {
        self.reachable_nodes.binary_search(&node).is_ok() && !self.lagging_nodes.contains(&node)
    }

    /// Returns the nodes that are reachable and not lagging.
    pub(crate) fn responsive(self) -> impl Iterator<Item = OriginIndex> {
        let reachable = self.reachable_nodes.iter().copied();
        reachable.filter(move |node| !self.lagging_nodes.contains(node))
    }
}
