//! The reasons why a node does not enforce its limits as written.

use std::fmt;

/// A reason why this node does not enforce its limits as written. Its [`Display`](fmt::Display) text includes the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Problem {
    /// Seeds or DNS list other nodes, but none of them is reachable. This node admits a whole limit on its own.
    NoPeers,
    /// A newer process has the same node ID, so peers ignore the counts of this one.
    DuplicateNodeId,
    /// These peers have other rules or identity settings. The rules that differ are counted separately.
    ConfigurationDiffers(Vec<String>),
    /// `weir limits set` has given these rules a concurrency limit. Requests on this node do not count toward it; the other limits
    /// of the rules apply.
    ConcurrencyNotEnforced(Vec<String>),
    /// Counters, bans or token bucket levels were dropped in the last five minutes for lack of room.
    TableFull,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoPeers => f.write_str(
                "no peer is reachable, so this node enforces limits on its own; check that the other nodes are running, use \
                 the same cluster ID and gossip key, and can reach this node's gossip address over UDP",
            ),
            Self::DuplicateNodeId => f.write_str(
                "a newer process has the same node ID, so peers ignore the counts of this one; give each process its own ID",
            ),
            Self::ConfigurationDiffers(peers) => write!(
                f,
                "rules or identity settings differ from those of {}, so the affected limits are counted separately; deploy \
                 the same configuration to all nodes",
                peers.join(", ")
            ),
            Self::ConcurrencyNotEnforced(rules) => write!(
                f,
                "requests on this node do not count toward the concurrency limit of rule {}; remove it with `weir limits`",
                rules.join(", ")
            ),
            Self::TableFull => f.write_str(
                "counters, bans or token bucket levels were dropped for lack of room; increase `limits.max_keys`",
            ),
        }
    }
}
