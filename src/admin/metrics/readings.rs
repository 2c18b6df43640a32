//! One snapshot of everything that a node measures.

use weir_core::SyncMode;
use weir_core::bounded::{EscrowStats, TransferStats};
use weir_core::gossip::ReplicationStats;
use weir_core::readings::SnapshotStats;
use weir_telemetry::metrics::HistogramSnapshot;

/// One reading of everything that a node measures. Counts are totals since its start.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Whether `/readyz` answers 200.
    pub ready: bool,
    /// The cluster-wide mode in force here.
    pub mode: SyncMode,
    /// Answered requests, by route.
    pub routes: Vec<RouteStats>,
    /// Of those, requests that the node refused itself, by why.
    pub requests_refused: Vec<(&'static str, u64)>,
    /// Questions to the rate limit service, by interface and outcome.
    pub service_requests: Vec<(&'static str, &'static str, u64)>,
    /// Descriptors in shadow mode that were over their limit.
    pub service_shadow_denied: u64,
    /// Connections to the rate limit service open now.
    pub service_connections: u64,
    /// Decisions of the limiter.
    pub decisions: Vec<DecisionCount>,
    /// Requests that rules denied, and why.
    pub denials: Vec<(String, &'static str, u64)>,
    /// Requests that rules would have denied, had they not only shadowed.
    pub shadow_denials: Vec<(String, u64)>,
    /// Each upstream.
    pub upstreams: Vec<UpstreamStats>,
    /// Requests being answered now.
    pub requests_in_flight: u64,
    /// Client connections open now.
    pub connections: u64,
    /// Client connections closed at once since their client had too many.
    pub connections_refused: u64,
    /// Lines of the access log that were dropped.
    pub access_log_dropped: u64,
    /// TLS handshakes with clients that were finished.
    pub tls_handshakes: u64,
    /// Connections that failed before HTTP began, by what failed.
    pub transport_failures: Vec<(&'static str, u64)>,
    /// Changes of certificate files, by what became of them.
    pub certificate_reloads: Vec<(&'static str, u64)>,
    /// Listeners and upstreams whose certificate files cannot be used as they are now.
    pub certificates_refused: u64,
    /// Configurations that were to come into force in the running node, by what became of them.
    pub config_reloads: Vec<(&'static str, u64)>,
    /// What was read of it last was refused.
    pub config_is_refused: bool,
    /// Windows of clients that were reset and are not over.
    pub client_resets: u64,
    /// Rules whose limits were changed in the running cluster.
    pub limits_changed: u64,
    /// Snapshots of long windows, where they are kept.
    pub snapshots: Option<SnapshotStats>,
    /// The file of each certificate in force, and its end in seconds since 1970.
    pub certificate_ends: Vec<(String, u64)>,
    /// Counters held now.
    pub keys_live: u64,
    /// Counters evicted to make room.
    pub keys_evicted: u64,
    /// Counters refused because the table was full.
    pub keys_refused: u64,
    /// Times that a request under a bounded rule found no room to count in.
    pub keys_overflowed: u64,
    /// Gossip datagrams and bytes.
    pub gossip: GossipStats,
    /// How the search for peers goes.
    pub discovery: DiscoveryStats,
    /// Other nodes that membership says are alive.
    pub peers_live: u64,
    /// Clock offset of each live peer in milliseconds; positive: it is ahead.
    pub peer_clock_offsets_ms: Vec<(String, i64)>,
    /// How long each live peer has said nothing, in milliseconds.
    pub peer_silences_ms: Vec<(String, i64)>,
    /// Changes of this node that each live peer has not acknowledged.
    pub peer_unacknowledged: Vec<(String, u64)>,
    /// Live peers whose configuration differs from ours.
    pub config_mismatches: u64,
    /// What replication did.
    pub replication: ReplicationStats,
    /// Members and shares of bounded mode.
    pub roster: EscrowStats,
    /// Roster and estate records of peers that could not be read.
    pub records_malformed: u64,
    /// How rights moved between nodes.
    pub transfers: TransferStats,
    /// How requests waited for rights.
    pub waits: TokenWaitStats,
    /// What windows that are over came to.
    pub audited: Vec<AuditedWindow>,
    /// What went beyond limits in all of them.
    pub audited_excess: Vec<AuditedExcess>,
}

/// The newest window of a rule and period that is over.
#[derive(Clone, Debug)]
pub struct AuditedWindow {
    /// The rule.
    pub rule: String,
    /// Length of the window.
    pub period: String,
    /// How it was decided.
    pub mode: SyncMode,
    /// Hits that the cluster admitted, over all keys.
    pub admitted: u64,
    /// What was admitted beyond the limit of the key that went furthest, as a share of it.
    pub excess_ratio: f64,
}

/// The windows of a rule and period that were decided in one mode.
#[derive(Clone, Debug)]
pub struct AuditedExcess {
    /// The rule.
    pub rule: String,
    /// Length of the windows.
    pub period: String,
    /// How they were decided.
    pub mode: SyncMode,
    /// Hits beyond the limits since the start.
    pub hits: u64,
}

/// The search for peers.
#[derive(Clone, Debug, Default)]
pub struct DiscoveryStats {
    /// Distinct addresses that seeds and names lead to, this node's included.
    pub addresses: u64,
    /// Lookups of names, by outcome.
    pub lookups: Vec<(&'static str, u64)>,
    /// Each name, and whether its last lookup gave nothing.
    pub names_failing: Vec<(String, bool)>,
    /// Seconds since a peer was alive; 0 while one is.
    pub alone_seconds: f64,
}

/// How often one kind of decision was made.
#[derive(Clone, Debug)]
pub struct DecisionCount {
    /// The rule, where decisions are counted by rule.
    pub rule: Option<String>,
    /// The mode, where decisions are counted by mode.
    pub mode: Option<SyncMode>,
    /// `admitted` or `denied`.
    pub outcome: &'static str,
    /// How often.
    pub count: u64,
}

/// The requests of one route; counts are totals.
#[derive(Clone, Debug, Default)]
pub struct RouteStats {
    /// Its name; empty for requests without a route.
    pub route: String,
    /// The upstream that it leads to; empty where it answers by itself.
    pub upstream: String,
    /// Answered requests by status class (`2xx`).
    pub requests: Vec<(&'static str, u64)>,
    /// How long they took, from head to the head of the response.
    pub duration: HistogramSnapshot,
}

/// One upstream; counts are totals.
#[derive(Clone, Debug, Default)]
pub struct UpstreamStats {
    /// Its name.
    pub name: String,
    /// Its endpoints, each with its state: `good`, `unhealthy` or `ejected`.
    pub endpoints: Vec<(String, &'static str)>,
    /// No endpoint is good, so all are used.
    pub panic: bool,
    /// Requests in flight to it.
    pub in_flight: u64,
    /// Times that an endpoint was left out for failing requests.
    pub ejections: u64,
    /// Requests that were tried again, and those that the retry budget kept from it.
    pub retries: [(&'static str, u64); 2],
    /// Requests that waited for a connection in vain, by why.
    pub pending_refused: [(&'static str, u64); 2],
    /// Requests without a whole response, by what failed.
    pub failures: Vec<(&'static str, u64)>,
}

/// How requests waited for rights.
#[derive(Clone, Debug, Default)]
pub struct TokenWaitStats {
    /// Requests that began to wait.
    pub started: u64,
    /// Requests that found too many waiting.
    pub turned_away: u64,
    /// Waits that ended, by how.
    pub ended: Vec<(&'static str, u64)>,
    /// How long they were.
    pub duration: HistogramSnapshot,
    /// Requests denied that lacked nothing but rights.
    pub denied_short: u64,
    /// Requests denied in windows of which the node had no share.
    pub denied_without_share: u64,
}

/// Datagrams and bytes of the gossip socket.
#[derive(Clone, Debug, Default)]
pub struct GossipStats {
    /// Datagrams received.
    pub datagrams_received: u64,
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Bytes received, sealed.
    pub bytes_received: u64,
    /// Bytes sent, sealed.
    pub bytes_sent: u64,
    /// Datagrams dropped, by reason.
    pub dropped: Vec<(&'static str, u64)>,
}
