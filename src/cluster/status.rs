//! This node's view of the cluster, as the gossip thread publishes it for the admin API and the monitor.

use std::sync::Arc;
use std::time::Duration;

use weir_core::bounded::{EscrowStats, TransferStats};
use weir_core::gossip::{AuditReport, PeerStatus, ReplicationStats};

use crate::discovery::status::DiscoveryStatus;
use crate::transport::stats::TransportStats;

/// The status of the gossip thread, which republishes it frequently.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterStatus {
    /// The replication status of each member, live members first.
    pub peers: Vec<PeerStatus>,
    /// Totals of the replication core.
    pub replication: ReplicationStats,
    /// Totals of the gossip socket.
    pub transport: TransportStats,
    /// The ID of the encryption key; `None` if gossip is unencrypted. The same on all nodes once a rotation is complete.
    pub sealing_key: Option<String>,
    /// The number of keys that are accepted for decryption.
    pub key_count: usize,
    /// Whether this node has caught up with at least one peer: it has received all counts that the peer had when this node
    /// joined.
    pub caught_up: bool,
    /// Statistics of the roster and the shares in bounded mode.
    pub escrow: EscrowStats,
    /// The audit totals of the windows that have ended.
    pub audit: Arc<AuditReport>,
    /// Statistics of token transfers.
    pub transfers: TransferStats,
    /// The number of malformed roster and handoff records from peers since startup.
    pub malformed_records: u64,
    /// The status of peer discovery.
    pub discovery: Arc<DiscoveryStatus>,
    /// The time since a peer was last alive; zero while one is.
    pub alone_for: Duration,
}
