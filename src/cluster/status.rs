//! This node's view of the cluster, as the gossip thread publishes it for the admin API and the monitor.

use std::sync::Arc;
use std::time::Duration;

use weir_core::bounded::{EscrowStats, TransferStats};
use weir_core::gossip::{AuditReport, PeerStatus, ReplicationStats};

use crate::discovery::status::DiscoveryStatus;
use crate::transport::stats::TransportStats;

/// A snapshot of the gossip thread, at most a moment old.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterStatus {
    /// The members as replication sees them, live first.
    pub peers: Vec<PeerStatus>,
    /// Totals of the replication core.
    pub replication: ReplicationStats,
    /// Totals of the gossip socket.
    pub transport: TransportStats,
    /// Id of the key that seals; `None` when gossip is open. The same on all nodes once a rotation is
    /// complete.
    pub sealing_key: Option<String>,
    /// How many keys open.
    pub key_count: usize,
    /// Whether this node holds all that one peer claimed when it joined.
    pub caught_up: bool,
    /// The roster and the shares in numbers.
    pub escrow: EscrowStats,
    /// What the windows that are over came to.
    pub audit: Arc<AuditReport>,
    /// How rights moved.
    pub transfers: TransferStats,
    /// Roster and estate records of peers, since the start, that could not be read.
    pub malformed_records: u64,
    /// How the search for peers goes.
    pub discovery: Arc<DiscoveryStatus>,
    /// How long no peer has been alive; zero while one is.
    pub alone_for: Duration,
}
