//! The reasons why a node does not enforce its limits as written.

use std::fmt;

use weir_telemetry::problem::Problem as Detected;

/// A reason why this node does not enforce its limits as written. Its [`Display`](fmt::Display) text includes the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Problem {
    /// Seeds or DNS list other nodes, but none of them is reachable. This node admits a whole limit on its own.
    NoPeers,
    /// A newer process has the same node ID, so peers ignore the counts of this one.
    DuplicateNodeId,
    /// These peers have other rules or identity settings. Each node enforces its own limits, and may count separately.
    ConfigurationDiffers(Vec<String>),
    /// `weir limits set` has added a concurrency limit to these rules, but the application calls `check`, which takes no slot.
    /// Only `acquire` and layers enforce concurrency limits. The other limits of the rules still apply.
    ConcurrencyNotEnforced(Vec<String>),
    /// Counters, bans or token bucket levels were dropped in the last five minutes for lack of room.
    TableFull,
    /// These peers stopped answering without leaving the cluster. If they still run, each side of the partition admits a whole limit.
    PeersUnreachable(Vec<String>),
    /// Any other problem that `weir status` would report for this node, such as degraded burst protection.
    #[non_exhaustive]
    Other {
        /// The value of [`Problem::code`].
        code: &'static str,
        /// The cause, its effect and the remedy.
        description: String,
    },
}

impl Problem {
    /// Returns the stable code that `weir status` uses, for example as a metric label.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::NoPeers => "alone",
            Self::DuplicateNodeId => "duplicate-node-id",
            Self::ConfigurationDiffers(_) => "configuration-differs",
            Self::ConcurrencyNotEnforced(_) => "concurrency-not-enforced",
            Self::TableFull => "table-full",
            Self::PeersUnreachable(_) => "node-silent",
            Self::Other { code, .. } => code,
        }
    }

    /// Converts the problems that the monitor has `detected`. `unenforced` returns the rules whose concurrency limit is not enforced.
    pub(crate) fn from_detected(detected: Vec<Detected>, unenforced: impl Fn() -> Vec<String>) -> Vec<Self> {
        let (mut problems, mut unreachable) = (Vec::new(), Vec::new());
        for problem in detected {
            let problem = match problem {
                Detected::NodeSilent { node, .. } => {
                    unreachable.push(node);
                    continue;
                }
                Detected::Alone { .. } => Self::NoPeers,
                Detected::DuplicateNodeId => Self::DuplicateNodeId,
                Detected::ConfigurationDiffers { peers, .. } => Self::ConfigurationDiffers(peers),
                Detected::ConcurrencyNotEnforced { .. } => Self::ConcurrencyNotEnforced(unenforced()),
                Detected::TableFull { .. }
                | Detected::CountsMerged { .. }
                | Detected::BansDropped
                | Detected::BucketsDropped
                | Detected::KeysOverflow { .. } => Self::TableFull,
                other => {
                    let finding = other.finding("this node");
                    Self::Other {
                        code: finding.code,
                        description: format!("{}; {}", finding.problem, finding.remedy),
                    }
                }
            };
            if !problems.contains(&problem) {
                problems.push(problem);
            }
        }
        if !unreachable.is_empty() {
            problems.push(Self::PeersUnreachable(unreachable));
        }
        problems
    }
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
                "rules or identity settings differ from those of {}, so each node enforces its own limits and may count \
                 separately; deploy the same configuration to all nodes",
                peers.join(", ")
            ),
            Self::ConcurrencyNotEnforced(rules) => write!(
                f,
                "requests on this node do not count toward the concurrency limit of rule {}; remove it with `weir limits`",
                rules.join(", ")
            ),
            Self::TableFull => f.write_str(
                "counters, bans or token bucket levels were dropped for lack of room; raise `limits.max_keys`, and restart",
            ),
            Self::PeersUnreachable(peers) => write!(
                f,
                "{} stopped answering, and may be enforcing limits separately; start these nodes, or allow UDP traffic to \
                 their gossip addresses",
                peers.join(", ")
            ),
            Self::Other { description, .. } => f.write_str(description),
        }
    }
}
