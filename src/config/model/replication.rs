//! The settings of cluster membership, counter replication and the bounded mode.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use weir_rules::{GossipSendThresholds, NoSharePolicy, SyncMode};

use crate::text::format::RedactedSecret;

/// Membership and the gossip transport.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The cluster ID, of 1 to 64 bytes. Only nodes with the same ID communicate.
    pub id: String,
    /// The bind address of the UDP socket for membership and replication.
    pub gossip: SocketAddr,
    /// The address at which peers reach this node, if it differs from `gossip`.
    pub advertise: Option<SocketAddr>,
    /// The `host:port` addresses of nodes to join through. One reachable seed is enough.
    pub seeds: Vec<String>,
    /// The `name:port` entries whose DNS records list the nodes, such as a headless Kubernetes Service.
    pub dns: Vec<String>,
    /// The file with the gossip keyring. Without a keyring, gossip is unencrypted.
    pub key_file: Option<PathBuf>,
    /// The keyring itself (from `WEIR_GOSSIP_KEY`), same format as the file.
    pub key: Option<String>,
    /// Allows unencrypted gossip on a non-loopback address.
    pub insecure_gossip: bool,
    /// Secret that client identities are hashed with; the same on all nodes.
    pub identity_secret: Option<String>,
    /// The interval between membership gossip rounds.
    pub gossip_interval: Duration,
    /// How long a starting node waits for a peer before it proceeds alone.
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
            .field("key", &RedactedSecret(self.key.is_some()))
            .field("insecure_gossip", &self.insecure_gossip)
            .field("identity_secret", &RedactedSecret(self.identity_secret.is_some()))
            .field("gossip_interval", &self.gossip_interval)
            .field("join_grace", &self.join_grace)
            .finish()
    }
}

/// The settings of counter replication.
#[derive(Clone, Debug, PartialEq)]
pub struct SyncConfig {
    /// The cluster-wide mode at start.
    pub mode: SyncMode,
    /// The interval at which nonurgent counter changes are sent.
    pub tick: Duration,
    /// The thresholds that decide whether a counter change is sent immediately or held back.
    pub significance: GossipSendThresholds,
    /// The minimum node count that is assumed when deciding whether a change is urgent.
    pub min_replicas: u32,
    /// The maximum size of a datagram in bytes, after encryption.
    pub datagram_bytes: usize,
    /// The newest version of replication frames that this node announces and sends.
    pub frame_version: u8,
    /// How far in the past or future a window can be before its counter updates are rejected.
    pub max_clock_skew: Duration,
    /// Whether counts in local mode are replicated too, only for the audit.
    pub audit: bool,
    /// Upper bound on the wait for a lease in gossip mode; zero never waits.
    pub confirmation_wait: Duration,
}

/// The settings that apply only in bounded mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundedConfig {
    /// The maximum clock skew between two members, on which the guarantee of bounded mode depends.
    pub skew: Duration,
    /// The maximum time that a request waits for tokens; zero never waits.
    pub wait: Duration,
    /// Whether `wait` is extended by the round-trip time to peers. True unless a duration is configured for `wait`.
    pub wait_follows_round_trip: bool,
    /// The number of members that a new cluster needs before it assigns its first shares. `u32::MAX` stands for `all`.
    pub min_roster: u32,
    /// Whether a new cluster also needs a majority of the nodes in `cluster.dns` before it assigns its first shares. True if
    /// `min_roster` was not configured.
    pub min_roster_by_dns: bool,
    /// The time after which an unreachable member is removed. With `None`, only `weir roster forget` removes it.
    pub forget_after: Option<Duration>,
    /// Whether a node that bootstraps a single-node cluster also waits for the next window.
    pub strict_start: bool,
    /// The behavior of a node that has no share of a window.
    pub when_without_share: NoSharePolicy,
    /// Allows windows above [`LONG_WINDOW_THRESHOLD`](crate::LONG_WINDOW_THRESHOLD).
    pub allow_long_windows: bool,
    /// Whether a restarted node may assume that its previous process has stopped.
    pub retire_on_restart: bool,
}
