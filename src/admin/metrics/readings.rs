//! One snapshot of everything that a node measures.

use weir_core::SyncMode;
use weir_core::bounded::{EscrowStats, TransferStats};
use weir_core::gossip::ReplicationStats;
use weir_core::readings::SnapshotStats;
use weir_telemetry::metrics::HistogramSnapshot;

/// A snapshot of all metrics of a node. Counts are totals since startup.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Whether `/readyz` answers 200.
    pub ready: bool,
    /// The cluster-wide sync mode that is active on this node.
    pub mode: SyncMode,
    /// The completed requests of each route.
    pub routes: Vec<RouteStats>,
    /// The requests that this node rejected itself, by reason.
    pub requests_refused: Vec<(&'static str, u64)>,
    /// Requests to the rate limit service, by API and outcome.
    pub service_requests: Vec<(&'static str, &'static str, u64)>,
    /// The number of rate limit service descriptors in shadow mode that exceeded their limit.
    pub service_shadow_denied: u64,
    /// The number of open connections to the rate limit service.
    pub service_connections: u64,
    /// The numbers of admitted and denied requests.
    pub decisions: Vec<DecisionCount>,
    /// Denied requests, by rule and reason.
    pub denials: Vec<(String, &'static str, u64)>,
    /// Requests that a rule in shadow mode would have denied, by rule.
    pub shadow_denials: Vec<(String, u64)>,
    /// The statistics of each upstream.
    pub upstreams: Vec<UpstreamStats>,
    /// The number of client requests in flight.
    pub requests_in_flight: u64,
    /// The number of open client connections.
    pub connections: u64,
    /// Client connections rejected by the per-client connection limit.
    pub connections_refused: u64,
    /// Lines of the access log that were dropped.
    pub access_log_dropped: u64,
    /// Completed TLS handshakes with clients.
    pub tls_handshakes: u64,
    /// Client connections that failed during the PROXY protocol header or the TLS handshake, by reason.
    pub transport_failures: Vec<(&'static str, u64)>,
    /// Reloads of changed certificate files, by outcome.
    pub certificate_reloads: Vec<(&'static str, u64)>,
    /// The number of listeners and upstreams whose current certificate files are invalid.
    pub certificates_refused: u64,
    /// Configuration reloads, by outcome.
    pub config_reloads: Vec<(&'static str, u64)>,
    /// Whether the last configuration reload was rejected.
    pub config_is_refused: bool,
    /// The number of current windows in which a client's counter was reset.
    pub client_resets: u64,
    /// The number of rules whose limits are overridden at runtime.
    pub limits_changed: u64,
    /// Statistics about saving long-window counters to disk; `None` if these snapshots are disabled.
    pub snapshots: Option<SnapshotStats>,
    /// The file and the expiry time, in Unix seconds, of each active certificate.
    pub certificate_ends: Vec<(String, u64)>,
    /// The number of counters in the counter table.
    pub keys_live: u64,
    /// Counters evicted to free space in the table.
    pub keys_evicted: u64,
    /// Counters not created because the table was full.
    pub keys_refused: u64,
    /// Requests under a bounded rule that could not be counted because the table was full.
    pub keys_overflowed: u64,
    /// Gossip datagrams and bytes.
    pub gossip: GossipStats,
    /// The statistics of peer discovery.
    pub discovery: DiscoveryStats,
    /// The number of live peers according to membership.
    pub peers_live: u64,
    /// The clock offset of each live peer in milliseconds; positive if the peer is ahead.
    pub peer_clock_offsets_ms: Vec<(String, i64)>,
    /// The time since the last message from each live peer, in milliseconds.
    pub peer_silences_ms: Vec<(String, i64)>,
    /// The number of local changes that each live peer has not acknowledged.
    pub peer_unacknowledged: Vec<(String, u64)>,
    /// The number of live peers whose configuration differs from this node's.
    pub config_mismatches: u64,
    /// The statistics of counter replication.
    pub replication: ReplicationStats,
    /// The roster members and token shares of bounded mode.
    pub roster: EscrowStats,
    /// Malformed roster and handoff records received from peers.
    pub records_malformed: u64,
    /// The statistics of token transfers between nodes.
    pub transfers: TransferStats,
    /// The statistics of requests that waited for tokens.
    pub waits: TokenWaitStats,
    /// The audit of the last completed window of each rule and period.
    pub audited: Vec<AuditedWindow>,
    /// The hits admitted above the limits in all completed windows.
    pub audited_excess: Vec<AuditedExcess>,
}

/// The audit of the last completed window of one rule and period.
#[derive(Clone, Debug)]
pub struct AuditedWindow {
    /// The name of the rule.
    pub rule: String,
    /// The length of the window.
    pub period: String,
    /// The sync mode that applied to the window.
    pub mode: SyncMode,
    /// The hits that the cluster admitted, summed over all keys.
    pub admitted: u64,
    /// The highest over-admission of any key, as a fraction of the limit.
    pub excess_ratio: f64,
}

/// The total over-admission in the completed windows of one rule, period and sync mode.
#[derive(Clone, Debug)]
pub struct AuditedExcess {
    /// The name of the rule.
    pub rule: String,
    /// The length of the windows.
    pub period: String,
    /// The sync mode that applied to the windows.
    pub mode: SyncMode,
    /// The hits admitted above the limits since startup.
    pub hits: u64,
}

/// The statistics of peer discovery.
#[derive(Clone, Debug, Default)]
pub struct DiscoveryStats {
    /// The number of distinct addresses resolved from seeds and DNS names, including this node's.
    pub addresses: u64,
    /// DNS lookups, by outcome.
    pub lookups: Vec<(&'static str, u64)>,
    /// Each DNS name, and whether its last lookup returned no address.
    pub names_failing: Vec<(String, bool)>,
    /// The seconds since this node last had a live peer; 0 while it has one.
    pub alone_seconds: f64,
}

/// The number of rate limit decisions with one outcome.
#[derive(Clone, Debug)]
pub struct DecisionCount {
    /// The name of the rule, if decisions are counted by rule.
    pub rule: Option<String>,
    /// The sync mode, if decisions are counted by mode.
    pub mode: Option<SyncMode>,
    /// The outcome: `admitted` or `denied`.
    pub outcome: &'static str,
    /// The number of decisions.
    pub count: u64,
}

/// The request statistics of one route. Counts are totals since startup.
#[derive(Clone, Debug, Default)]
pub struct RouteStats {
    /// The name of the route; empty for requests without a route.
    pub route: String,
    /// The name of the route's upstream; empty if the route responds directly.
    pub upstream: String,
    /// Completed requests, by status class such as `2xx`.
    pub requests: Vec<(&'static str, u64)>,
    /// The time from receiving the request headers until the response headers are ready.
    pub duration: HistogramSnapshot,
}

/// The statistics of one upstream. Counts are totals since startup.
#[derive(Clone, Debug, Default)]
pub struct UpstreamStats {
    /// The name of the upstream.
    pub name: String,
    /// The endpoints, each with its state: `good`, `unhealthy` or `ejected`.
    pub endpoints: Vec<(String, &'static str)>,
    /// Whether all endpoints are used because none is healthy (panic mode).
    pub panic: bool,
    /// The number of requests in flight to the upstream.
    pub in_flight: u64,
    /// The number of times that an endpoint was ejected after failed requests.
    pub ejections: u64,
    /// Retries that were sent, and retries that the retry budget prevented.
    pub retries: [(&'static str, u64); 2],
    /// Requests rejected because no connection became available, by reason.
    pub pending_refused: [(&'static str, u64); 2],
    /// Requests that failed without a complete response, by reason.
    pub failures: Vec<(&'static str, u64)>,
}

/// The statistics of requests that waited for tokens in bounded mode.
#[derive(Clone, Debug, Default)]
pub struct TokenWaitStats {
    /// Requests that started waiting.
    pub started: u64,
    /// Requests that could not wait because the wait queue was full.
    pub turned_away: u64,
    /// Completed waits, by outcome.
    pub ended: Vec<(&'static str, u64)>,
    /// The durations of the waits.
    pub duration: HistogramSnapshot,
    /// Requests denied only because this node had no tokens.
    pub denied_short: u64,
    /// Requests denied because this node had no share of the window.
    pub denied_without_share: u64,
}

/// Datagrams and bytes of the gossip socket.
#[derive(Clone, Debug, Default)]
pub struct GossipStats {
    /// Datagrams received.
    pub datagrams_received: u64,
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Bytes received, including encryption overhead.
    pub bytes_received: u64,
    /// Bytes sent, including encryption overhead.
    pub bytes_sent: u64,
    /// Datagrams dropped, by reason.
    pub dropped: Vec<(&'static str, u64)>,
}
