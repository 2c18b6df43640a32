//! The settings of cluster membership, counter replication and the bounded mode.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use weir_rules::{SendThresholds, SyncMode, NoSharePolicy};

use crate::text::format::Redacted;

/// Membership and the gossip transport.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Only nodes with the same id talk to each other; 1 to 64 bytes.
    pub id: String,
    /// The one UDP socket of membership and replication.
    pub gossip: SocketAddr,
    /// The address that peers reach us at, when it differs from `gossip`.
    pub advertise: Option<SocketAddr>,
    /// `host:port` of nodes to join through; any one that answers is enough.
    pub seeds: Vec<String>,
    /// `name:port` behind which DNS lists nodes, such as a headless Service of Kubernetes.
    pub dns: Vec<String>,
    /// File with the gossip keyring; without it gossip is open.
    pub key_file: Option<PathBuf>,
    /// The keyring itself (from `WEIR_GOSSIP_KEY`), same format as the file.
    pub key: Option<String>,
    /// Allows an open gossip socket on a non-loopback address.
    pub insecure_gossip: bool,
    /// Secret that client identities are hashed with; the same on all nodes.
    pub identity_secret: Option<String>,
    /// How often membership gossips.
    pub gossip_interval: Duration,
    /// How long a start waits for a peer before it counts alone.
    pub join_grace: Duration,
}

impl fmt::Debug for ClusterConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterConfig")
            .field("id", &self.id)
            .field("gossip", &self.gossip)
            .field("advertise", &self.advertise)
            .field("seeds", &self.seeds)
            .field("dns", &self.dns)
            .field("key_file", &self.key_file)
            .field("key", &Redacted(self.key.is_some()))
            .field("insecure_gossip", &self.insecure_gossip)
            .field("identity_secret", &Redacted(self.identity_secret.is_some()))
            .field("gossip_interval", &self.gossip_interval)
            .field("join_grace", &self.join_grace)
            .finish()
    }
}

/// How counters are shared.
#[derive(Clone, Debug, PartialEq)]
pub struct SyncConfig {
    /// The cluster-wide mode at start.
    pub mode: SyncMode,
    /// When what is dirty but not due is pushed.
    pub tick: Duration,
    /// When a change is due, and when it is held back.
    pub significance: SendThresholds,
    /// The divisor of significance is at least this.
    pub min_replicas: u32,
    /// Largest datagram in bytes, sealed.
    pub datagram_bytes: usize,
    /// The newest version of replication frames that this node announces and sends.
    pub frame_version: u8,
    /// Windows this far in the past or future are still believed.
    pub max_clock_skew: Duration,
    /// Counts of local mode are replicated, too, and used by nobody but the audit.
    pub audit: bool,
    /// Upper bound on the wait for a lease in gossip mode; zero never waits.
    pub confirmation_wait: Duration,
}

/// How the bounded mode behaves. In use only where the mode is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundedConfig {
    /// How far the clocks of two members may differ: the promise rests on it.
    pub skew: Duration,
    /// Longest that a request waits for rights; zero never waits.
    pub wait: Duration,
    /// Whether the round-trip time extends `wait`, as it does unless a duration is configured.
    pub wait_follows_round_trip: bool,
    /// A cluster takes its first shares only once it has this many members.
    pub min_roster: u32,
    /// Whether it has to be a majority of the nodes that `cluster.dns` shows, too, since the operator named no number.
    pub min_roster_by_dns: bool,
    /// After which silence a member is dropped; `None`: never, only by `weir roster forget`.
    pub forget_after: Option<Duration>,
    /// Whether a node that founds a cluster of one waits for the next window, too.
    pub strict_start: bool,
    /// What a node without a share does.
    pub when_without_share: NoSharePolicy,
    /// Allows windows above [`LONG_WINDOW`](crate::LONG_WINDOW).
    pub allow_long_windows: bool,
    /// Whether a node that comes back may take it that its former process has stopped.
    pub retire_on_restart: bool,
}
