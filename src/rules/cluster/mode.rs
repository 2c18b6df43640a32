//! The sync modes, and the policies for a node that has no share of a window's tokens or whose counter table is full.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::rule::RuleError;

/// The way in which the nodes of a cluster enforce a shared limit, ordered from the weakest guarantee to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SyncMode {
    /// Each node counts independently, so N nodes admit N times the limit. The baseline, like Kong's `policy: local`.
    Local,
    /// Counts are shared by gossip, and most decisions do not wait for the network.
    #[default]
    Gossip,
    /// A bounded counter (Balegas et al. 2015): each node spends only the tokens that it holds, and all nodes together never
    /// hold more than the limit.
    Bounded,
}

impl FromStr for SyncMode {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        match text {
            "local" => Ok(Self::Local),
            "gossip" => Ok(Self::Gossip),
            "bounded" => Ok(Self::Bounded),
            other => Err(RuleError(format!(
                "unknown sync mode `{other}`: expected `local`, `gossip` or `bounded`"
            ))),
        }
    }
}

impl fmt::Display for SyncMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Local => "local",
            Self::Gossip => "gossip",
            Self::Bounded => "bounded",
        })
    }
}

/// The policy for requests in bounded mode while this replica has no share of the window's tokens. Under every policy, the
/// replica still spends tokens granted by peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum NoSharePolicy {
    /// Denies requests unless peers grant tokens, so the limit is never exceeded.
    #[default]
    Deny,
    /// Decides requests as in gossip mode, so the limit may be exceeded meanwhile.
    Gossip,
    /// Decides requests as in local mode, so the limit may be exceeded meanwhile.
    Local,
}

impl NoSharePolicy {
    /// Returns the sync mode that decides requests instead of bounded mode, if any.
    #[must_use]
    pub fn fallback(self) -> Option<SyncMode> {
        match self {
            Self::Deny => None,
            Self::Gossip => Some(SyncMode::Gossip),
            Self::Local => Some(SyncMode::Local),
        }
    }
}

impl fmt::Display for NoSharePolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deny => "deny",
            Self::Gossip => "gossip",
            Self::Local => "local",
        })
    }
}

/// The policy for a request under a bounded mode rule when the counter table is full. The rows of such a rule cannot be evicted
/// before their window ends, because the node would spend its share of tokens again after recreating a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OverflowPolicy {
    /// Denies the request, so the limit holds for every key.
    #[default]
    Deny,
    /// Admits the request without counting it, so the limit holds only for keys that are in the table.
    Allow,
}

impl FromStr for OverflowPolicy {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        match text {
            "deny" => Ok(Self::Deny),
            "allow" => Ok(Self::Allow),
            other => Err(RuleError(format!(
                "invalid value `{other}`: expected `deny` or `allow`"
            ))),
        }
    }
}
