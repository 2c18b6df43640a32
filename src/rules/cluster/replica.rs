//! Node IDs, and the generations that distinguish the runs of a node.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The maximum length of a DNS name (RFC 1035, section 2.3.4).
const HOST_BYTES_MAX: usize = 255;

/// The name of a node: 1 to 64 ASCII letters, digits, `-`, `_` and `.`; unique in its cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NodeId(Arc<str>);

/// The error for a string that is not a valid node ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "invalid node ID: expected 1 to {} ASCII letters, digits, `-`, `_` or `.`",
    NodeId::MAX_BYTES
)]
pub struct NodeIdError;

impl NodeId {
    /// The maximum length of a node ID. It fits a Kubernetes pod name, which is a DNS label of up to 63 bytes.
    pub const MAX_BYTES: usize = 64;

    /// Returns the ID as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the stand-in for the unknown ID of the node at `address`, which is `HOST:PORT`. No real ID equals it, and peers
    /// reject it.
    #[doc(hidden)]
    #[must_use]
    pub fn of_address(address: &str) -> Self {
        Self(address.into())
    }

    /// Parses a node ID, or else `HOST:PORT` for [`NodeId::of_address`].
    #[doc(hidden)]
    pub fn from_id_or_address(text: &str) -> Result<Self, NodeIdError> {
        let is_address = text.rsplit_once(':').is_some_and(|(host, port)| {
            let is_host =
                (1..=HOST_BYTES_MAX).contains(&host.len()) && host.bytes().all(|b| b.is_ascii_graphic());
            is_host && port.parse::<u16>().is_ok()
        });
        if is_address {
            Ok(Self::of_address(text))
        } else {
            text.parse()
        }
    }

    /// Returns whether this is the result of [`NodeId::of_address`].
    #[doc(hidden)]
    #[must_use]
    pub fn is_address(&self) -> bool {
        self.0.contains(':')
    }
}

impl FromStr for NodeId {
    type Err = NodeIdError;
    fn from_str(text: &str) -> Result<Self, NodeIdError> {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
        if (1..=Self::MAX_BYTES).contains(&text.len()) && text.bytes().all(allowed) {
            Ok(Self(text.into()))
        } else {
            Err(NodeIdError)
        }
    }
}

impl TryFrom<String> for NodeId {
    type Error = NodeIdError;
    fn try_from(text: String) -> Result<Self, NodeIdError> {
        text.parse()
    }
}

impl From<NodeId> for String {
    fn from(id: NodeId) -> Self {
        id.as_str().to_owned()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The incarnation of a node: its start time in Unix microseconds, which increases strictly across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Generation(pub u64);

/// The ID of a replica: a node in one incarnation. A restarted node is a new replica, and the rows of its previous incarnation
/// remain until their windows end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplicaId {
    /// The ID of the node.
    pub node: NodeId,
    /// The incarnation of the node.
    pub generation: Generation,
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.node, self.generation.0)
    }
}
