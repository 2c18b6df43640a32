//! The API of all releases. `scripts/pin-api` appends what a release has added: never edit this file.

// Added by commit 5ba2bf66.

// weir::admin::Admin
const _: () = { fn pin(value: weir::admin::Admin) {} };
const _: () = { async fn pin(a0: weir::admin::Admin, a1: std::time::Duration) { crate::send(<weir::admin::Admin>::stop(a0, a1)).await } };
const _: () = { fn pin() where weir::admin::Admin: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::AdminListener
const _: () = { fn pin(value: weir::admin::AdminListener) {} };
const _: () = { async fn pin(a0: std::net::SocketAddr) -> std::io::Result<weir::admin::AdminListener> { crate::send(<weir::admin::AdminListener>::bind(a0)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::admin::AdminListener) -> std::net::SocketAddr { <weir::admin::AdminListener>::address(a0) } };
const _: () = { fn pin(a0: weir::admin::AdminListener, a1: std::sync::Arc<dyn weir::admin::Node>, a2: std::option::Option<&str>) -> weir::admin::Admin { <weir::admin::AdminListener>::serve(a0, a1, a2) } };
const _: () = { fn pin() where weir::admin::AdminListener: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::CONNECTIONS_MAX
const _: () = { fn pin() { let _: usize = weir::admin::CONNECTIONS_MAX; } };

// weir::admin::LimitsChange
const _: () = { fn pin(value: weir::admin::LimitsChange) { match value { weir::admin::LimitsChange::Replace { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir::admin::LimitsChange::Amend { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir::admin::LimitsChange::TakeBack => {} } } };
const _: () = { fn pin() where weir::admin::LimitsChange: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::Node
const _: () = { #[derive(Debug)] struct Program; impl weir::admin::Node for Program {
    fn now(self: &Self) -> weir::limit::UnixMillis { unreachable!() }
    fn limiter(self: &Self) -> &weir::limit::Limiter { unreachable!() }
    fn missing(self: &Self) -> std::vec::Vec<std::string::String> { unreachable!() }
    fn serves(self: &Self) -> bool { unreachable!() }
    fn peers(self: &Self) -> weir::admin::views::PeersView { unreachable!() }
    fn audit(self: &Self) -> std::sync::Arc<weir::replication::AuditReading> { unreachable!() }
    fn config(self: &Self) -> serde_json::Value { unreachable!() }
    fn metrics(self: &Self) -> weir::admin::metrics::Metrics { unreachable!() }
    fn row_counts<'life0, 'async_trait>(self: &'life0 Self, _: std::vec::Vec<weir::limit::RowRef>) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::vec::Vec<weir::cluster::RowCounts>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
    fn set_mode<'life0, 'async_trait>(self: &'life0 Self, _: weir::limit::SyncMode) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::ModeView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
    fn rules(self: &Self) -> std::vec::Vec<weir::admin::views::RuleView> { unreachable!() }
    fn set_limits<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: weir::admin::LimitsChange) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::RuleView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { unreachable!() }
    fn reset<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: weir::admin::views::ResetRequest) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::ResetView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { unreachable!() }
    fn roster<'life0, 'async_trait>(self: &'life0 Self) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::RosterView, std::string::String>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
    fn forget<'life0, 'async_trait>(self: &'life0 Self, _: weir::replica::NodeId) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::ForgetView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
} };
const _: () = { #[derive(Debug)] struct Program; impl weir::admin::Node for Program {
    fn now(self: &Self) -> weir::limit::UnixMillis { unreachable!() }
    fn limiter(self: &Self) -> &weir::limit::Limiter { unreachable!() }
    fn missing(self: &Self) -> std::vec::Vec<std::string::String> { unreachable!() }
    fn serves(self: &Self) -> bool { unreachable!() }
    fn peers(self: &Self) -> weir::admin::views::PeersView { unreachable!() }
    fn audit(self: &Self) -> std::sync::Arc<weir::replication::AuditReading> { unreachable!() }
    fn config(self: &Self) -> serde_json::Value { unreachable!() }
    fn metrics(self: &Self) -> weir::admin::metrics::Metrics { unreachable!() }
    fn row_counts<'life0, 'async_trait>(self: &'life0 Self, _: std::vec::Vec<weir::limit::RowRef>) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::vec::Vec<weir::cluster::RowCounts>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
    fn set_mode<'life0, 'async_trait>(self: &'life0 Self, _: weir::limit::SyncMode) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::ModeView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
    fn rules(self: &Self) -> std::vec::Vec<weir::admin::views::RuleView> { unreachable!() }
    fn set_limits<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: weir::admin::LimitsChange) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::RuleView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { unreachable!() }
    fn reset<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: weir::admin::views::ResetRequest) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::ResetView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { unreachable!() }
    fn roster<'life0, 'async_trait>(self: &'life0 Self) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::RosterView, std::string::String>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
    fn forget<'life0, 'async_trait>(self: &'life0 Self, _: weir::replica::NodeId) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::ForgetView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { unreachable!() }
    fn status(self: &Self) -> weir::admin::views::StatusView { unreachable!() }
    fn mode(self: &Self) -> weir::admin::views::ModeView { unreachable!() }
    fn keys_of(self: &Self, _: &str) -> std::vec::Vec<(usize, weir::limit::KeyHash)> { unreachable!() }
    fn add_metrics(self: &Self, _: &mut weir::admin::metrics::Scrape<'_>) -> std::fmt::Result { unreachable!() }
    fn set_limits_until<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: weir::admin::LimitsChange, _: weir::limit::UnixMillis) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::RuleView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { unreachable!() }
    fn windows_after(self: &Self, _: &str, _: weir::admin::LimitsChange) -> std::result::Result<std::vec::Vec<weir::limit::WindowLimit>, weir::admin::Refused> { unreachable!() }
    fn unban<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: weir::admin::views::ResetRequest) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = std::result::Result<weir::admin::views::UnbanView, weir::admin::Refused>> + std::marker::Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::admin::Node) {} };

// weir::admin::Refused
const _: () = { fn pin(value: weir::admin::Refused) { match value { weir::admin::Refused::Invalid { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::admin::Refused::NotFound { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::admin::Refused::Conflict { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::admin::Refused::Unavailable { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::admin::Refused: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::TIMEOUT
const _: () = { fn pin() { let _: std::time::Duration = weir::admin::TIMEOUT; } };

// weir::admin::audit::Fullest
const _: () = { fn pin(value: weir::admin::audit::Fullest) { let weir::admin::audit::Fullest { rule, period, ratio } = value; let _: (std::string::String, std::string::String, f64) = (rule, period, ratio); } };
const _: () = { fn pin() where weir::admin::audit::Fullest: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::audit::fullest
const _: () = { fn pin(a0: &weir::replication::AuditReading, a1: &weir::limit::Limiter) -> std::vec::Vec<weir::admin::audit::Fullest> { weir::admin::audit::fullest(a0, a1) } };

// weir::admin::audit::readings
const _: () = { fn pin(a0: &weir::replication::AuditReading, a1: &weir::limit::Limiter) -> std::vec::Vec<weir::admin::metrics::AuditedWindow> { weir::admin::audit::readings(a0, a1) } };

// weir::admin::audit::totals
const _: () = { fn pin(a0: &weir::replication::AuditReading, a1: &weir::limit::Limiter) -> std::vec::Vec<weir::admin::metrics::AuditedExcess> { weir::admin::audit::totals(a0, a1) } };

// weir::admin::burst_protection::Degradation
const _: () = { fn pin(value: weir::admin::burst_protection::Degradation) { match value { weir::admin::burst_protection::Degradation::Unreachable => {} weir::admin::burst_protection::Degradation::LargeDatagramsDropped => {} weir::admin::burst_protection::Degradation::WaitTooShort => {} weir::admin::burst_protection::Degradation::ServiceWaitTooShort => {} weir::admin::burst_protection::Degradation::OldFrameVersion => {} weir::admin::burst_protection::Degradation::Timeouts => {} weir::admin::burst_protection::Degradation::LimitsNotShared => {} _ => {} } } };
const _: () = { fn pin(a0: &weir::replication::LinkHealth, a1: std::time::Duration, a2: std::option::Option<std::time::Duration>) -> std::option::Option<weir::admin::burst_protection::Degradation> { <weir::admin::burst_protection::Degradation>::of(a0, a1, a2) } };
const _: () = { fn pin(a0: weir::admin::burst_protection::Degradation) -> &'static str { <weir::admin::burst_protection::Degradation>::label(a0) } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::burst_protection::Degradation: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::burst_protection::Degradation: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::AuditedExcess
const _: () = { fn pin(value: weir::admin::metrics::AuditedExcess) { let weir::admin::metrics::AuditedExcess { rule, period, mode, hits } = value; let _: (std::string::String, std::string::String, weir::limit::SyncMode, u64) = (rule, period, mode, hits); } };
const _: () = { fn pin() where weir::admin::metrics::AuditedExcess: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::AuditedWindow
const _: () = { fn pin(value: weir::admin::metrics::AuditedWindow) { let weir::admin::metrics::AuditedWindow { rule, period, mode, admitted, excess_ratio } = value; let _: (std::string::String, std::string::String, weir::limit::SyncMode, u64, f64) = (rule, period, mode, admitted, excess_ratio); } };
const _: () = { fn pin() where weir::admin::metrics::AuditedWindow: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::CONTENT_TYPE
const _: () = { fn pin() { let _: &str = weir::admin::metrics::CONTENT_TYPE; } };

// weir::admin::metrics::DecisionCount
const _: () = { fn pin(value: weir::admin::metrics::DecisionCount) { let weir::admin::metrics::DecisionCount { rule, mode, outcome, count } = value; let _: (std::option::Option<std::string::String>, std::option::Option<weir::limit::SyncMode>, &'static str, u64) = (rule, mode, outcome, count); } };
const _: () = { fn pin() where weir::admin::metrics::DecisionCount: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::DiscoveryReading
const _: () = { fn pin(value: weir::admin::metrics::DiscoveryReading) { let weir::admin::metrics::DiscoveryReading { addresses, lookups, names_failing, alone_seconds } = value; let _: (u64, std::vec::Vec<(&'static str, u64)>, std::vec::Vec<(std::string::String, bool)>, f64) = (addresses, lookups, names_failing, alone_seconds); } };
const _: () = { fn pin() where weir::admin::metrics::DiscoveryReading: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::GossipReading
const _: () = { fn pin(value: weir::admin::metrics::GossipReading) { let weir::admin::metrics::GossipReading { datagrams_received, datagrams_sent, bytes_received, bytes_sent, dropped } = value; let _: (u64, u64, u64, u64, std::vec::Vec<(&'static str, u64)>) = (datagrams_received, datagrams_sent, bytes_received, bytes_sent, dropped); } };
const _: () = { fn pin() where weir::admin::metrics::GossipReading: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::HistogramReading
const _: () = { fn pin(value: weir::admin::metrics::HistogramReading) { let weir::admin::metrics::HistogramReading { buckets, sum_seconds } = value; let _: (std::vec::Vec<(f64, u64)>, f64) = (buckets, sum_seconds); } };
const _: () = { fn pin(a0: [u64; 15], a1: u64) -> weir::admin::metrics::HistogramReading { <weir::admin::metrics::HistogramReading>::new(a0, a1) } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::convert::From<&'a weir::admin::metrics::HistogramReading> {} required(); } };
const _: () = { fn pin() where weir::admin::metrics::HistogramReading: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::Metrics
const _: () = { fn pin(value: weir::admin::metrics::Metrics) { let weir::admin::metrics::Metrics { ready, mode, routes, requests_refused, service_requests, service_shadow_denied, service_connections, decisions, denials, shadow_denials, upstreams, requests_in_flight, connections, connections_refused, access_log_dropped, tls_handshakes, transport_failures, certificate_reloads, certificates_refused, config_reloads, config_is_refused, client_resets, limits_changed, snapshots, certificate_ends, keys_live, keys_evicted, keys_refused, keys_overflowed, gossip, discovery, peers_live, peer_clock_offsets_ms, peer_silences_ms, peer_unacknowledged, config_mismatches, replication, roster, records_malformed, transfers, waits, audited, audited_excess } = value; let _: (bool, weir::limit::SyncMode, std::vec::Vec<weir::admin::metrics::RouteReading>, std::vec::Vec<(&'static str, u64)>, std::vec::Vec<(&'static str, &'static str, u64)>, u64, u64, std::vec::Vec<weir::admin::metrics::DecisionCount>, std::vec::Vec<(std::string::String, &'static str, u64)>, std::vec::Vec<(std::string::String, u64)>, std::vec::Vec<weir::admin::metrics::UpstreamReading>, u64, u64, u64, u64, u64, std::vec::Vec<(&'static str, u64)>, std::vec::Vec<(&'static str, u64)>, u64, std::vec::Vec<(&'static str, u64)>, bool, u64, u64, std::option::Option<weir::cluster::snapshot::SnapshotReading>, std::vec::Vec<(std::string::String, u64)>, u64, u64, u64, u64, weir::admin::metrics::GossipReading, weir::admin::metrics::DiscoveryReading, u64, std::vec::Vec<(std::string::String, i64)>, std::vec::Vec<(std::string::String, i64)>, std::vec::Vec<(std::string::String, u64)>, u64, weir::replication::ReplicationStats, weir::bounded::EscrowReading, u64, weir::replication::TransferStats, weir::admin::metrics::WaitReading, std::vec::Vec<weir::admin::metrics::AuditedWindow>, std::vec::Vec<weir::admin::metrics::AuditedExcess>) = (ready, mode, routes, requests_refused, service_requests, service_shadow_denied, service_connections, decisions, denials, shadow_denials, upstreams, requests_in_flight, connections, connections_refused, access_log_dropped, tls_handshakes, transport_failures, certificate_reloads, certificates_refused, config_reloads, config_is_refused, client_resets, limits_changed, snapshots, certificate_ends, keys_live, keys_evicted, keys_refused, keys_overflowed, gossip, discovery, peers_live, peer_clock_offsets_ms, peer_silences_ms, peer_unacknowledged, config_mismatches, replication, roster, records_malformed, transfers, waits, audited, audited_excess); } };
const _: () = { fn pin() { let _: [&'static [crate::unnamed::io::Metric<weir::admin::metrics::Metrics>]; 11] = <weir::admin::metrics::Metrics>::TABLES; } };
const _: () = { fn pin(a0: weir::admin::metrics::Metrics) -> std::result::Result<std::string::String, std::fmt::Error> { <weir::admin::metrics::Metrics>::encode(a0) } };
const _: () = { fn pin() where weir::admin::metrics::Metrics: prometheus_client::collector::Collector + std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::RouteReading
const _: () = { fn pin(value: weir::admin::metrics::RouteReading) { let weir::admin::metrics::RouteReading { route, upstream, requests, duration } = value; let _: (std::string::String, std::string::String, std::vec::Vec<(&'static str, u64)>, weir::admin::metrics::HistogramReading) = (route, upstream, requests, duration); } };
const _: () = { fn pin() where weir::admin::metrics::RouteReading: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::Scrape
const _: () = { fn pin<'a>(value: weir::admin::metrics::Scrape<'a>) {} };
const _: () = { fn pin<'this, S>(a0: &'this mut weir::admin::metrics::Scrape<'_>, a1: &[crate::unnamed::io::Metric<S>], a2: &S) -> std::fmt::Result { <weir::admin::metrics::Scrape<'_>>::add(a0, a1, a2) } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::admin::metrics::Scrape<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::admin::metrics::Scrape<'a>: std::fmt::Debug {} required(); } };

// weir::admin::metrics::UpstreamReading
const _: () = { fn pin(value: weir::admin::metrics::UpstreamReading) { let weir::admin::metrics::UpstreamReading { name, endpoints, panic, in_flight, ejections, retries, pending_refused, failures } = value; let _: (std::string::String, std::vec::Vec<(std::string::String, &'static str)>, bool, u64, u64, [(&'static str, u64); 2], [(&'static str, u64); 2], std::vec::Vec<(&'static str, u64)>) = (name, endpoints, panic, in_flight, ejections, retries, pending_refused, failures); } };
const _: () = { fn pin() where weir::admin::metrics::UpstreamReading: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::metrics::WaitReading
const _: () = { fn pin(value: weir::admin::metrics::WaitReading) { let weir::admin::metrics::WaitReading { started, turned_away, ended, duration, denied_short, denied_without_share } = value; let _: (u64, u64, std::vec::Vec<(&'static str, u64)>, weir::admin::metrics::HistogramReading, u64, u64) = (started, turned_away, ended, duration, denied_short, denied_without_share); } };
const _: () = { fn pin() where weir::admin::metrics::WaitReading: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::status::Insight
const _: () = { fn pin(value: weir::admin::status::Insight) { let weir::admin::status::Insight { now, mode_configured, missing, departed, has_share, troubles, changed_rules, metrics } = value; let _: (weir::limit::UnixMillis, std::option::Option<weir::limit::SyncMode>, std::collections::BTreeMap<(std::string::String, u64), std::vec::Vec<std::string::String>>, std::vec::Vec<(std::string::String, u64)>, std::collections::BTreeMap<(std::string::String, u64), bool>, std::collections::BTreeMap<(std::string::String, u64), std::vec::Vec<weir::admin::troubles::Trouble>>, std::vec::Vec<weir::admin::views::RuleView>, weir::admin::metrics::Metrics) = (now, mode_configured, missing, departed, has_share, troubles, changed_rules, metrics); } };
const _: () = { fn pin() where weir::admin::status::Insight: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::status::lasting
const _: () = { fn pin(a0: std::time::Duration) -> std::string::String { weir::admin::status::lasting(a0) } };

// weir::admin::status::listed
const _: () = { fn pin(a0: impl std::iter::ExactSizeIterator<Item = std::string::String>) -> std::string::String { weir::admin::status::listed(a0) } };

// weir::admin::status::status
const _: () = { fn pin(a0: &weir::admin::views::PeersView, a1: &weir::admin::status::Insight) -> weir::admin::views::StatusView { weir::admin::status::status(a0, a1) } };

// weir::admin::troubles::Trouble
const _: () = { fn pin(value: weir::admin::troubles::Trouble) { match value { weir::admin::troubles::Trouble::ReloadRefused { why } => { let _: (std::string::String,) = (why,); } weir::admin::troubles::Trouble::CertificateRefused => {} weir::admin::troubles::Trouble::PolicyNotEnforced { name, why } => { let _: (std::string::String, std::string::String) = (name, why); } weir::admin::troubles::Trouble::KubernetesForbidden { name } => { let _: (std::string::String,) = (name,); } weir::admin::troubles::Trouble::UpstreamFails { name, why } => { let _: (std::string::String, std::string::String) = (name, why); } weir::admin::troubles::Trouble::BurstProtectionDegraded { reason, peers } => { let _: (weir::admin::burst_protection::Degradation, std::string::String) = (reason, peers); } weir::admin::troubles::Trouble::BansDropped => {} weir::admin::troubles::Trouble::KeysOverflow { rules } => { let _: (std::string::String,) = (rules,); } weir::admin::troubles::Trouble::BucketsDropped => {} weir::admin::troubles::Trouble::MemoryPressure => {} weir::admin::troubles::Trouble::ConcurrencyNotEnforced { rules } => { let _: (std::string::String,) = (rules,); } } } };
const _: () = { fn pin(a0: std::vec::Vec<weir::admin::troubles::Trouble>) -> std::string::String { <weir::admin::troubles::Trouble>::to_text(a0) } };
const _: () = { fn pin(a0: &str) -> std::vec::Vec<weir::admin::troubles::Trouble> { <weir::admin::troubles::Trouble>::from_text(a0) } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::troubles::Trouble: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::troubles::Trouble: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::AuditView
const _: () = { fn pin(value: weir::admin::views::AuditView) { let weir::admin::views::AuditView { windows, worst } = value; let _: (std::vec::Vec<weir::admin::views::WindowAuditView>, std::vec::Vec<weir::admin::views::ExcessView>) = (windows, worst); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::AuditView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::AuditView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::BanView
const _: () = { fn pin(value: weir::admin::views::BanView) { let weir::admin::views::BanView { rule, key, name, until, shadow, .. } = value; let _: (std::string::String, std::string::String, std::option::Option<std::string::String>, std::string::String, bool) = (rule, key, name, until, shadow); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::BanView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::BanView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::BansView
const _: () = { fn pin(value: weir::admin::views::BansView) { let weir::admin::views::BansView { total, bans, .. } = value; let _: (u64, std::vec::Vec<weir::admin::views::BanView>) = (total, bans); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::BansView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::BansView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ChangeView
const _: () = { fn pin(value: weir::admin::views::ChangeView) { let weir::admin::views::ChangeView { version, by_node, configured } = value; let _: (u64, std::string::String, std::vec::Vec<std::string::String>) = (version, by_node, configured); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ChangeView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ChangeView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ClientView
const _: () = { fn pin(value: weir::admin::views::ClientView) { let weir::admin::views::ClientView { client, windows } = value; let _: (std::string::String, std::vec::Vec<weir::admin::views::ClientWindowView>) = (client, windows); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ClientView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ClientView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ClientWindowView
const _: () = { fn pin(value: weir::admin::views::ClientWindowView) { let weir::admin::views::ClientWindowView { counted, mode, shadow, admits, reset_seconds } = value; let _: (weir::admin::views::LimitView, weir::limit::SyncMode, bool, bool, u64) = (counted, mode, shadow, admits, reset_seconds); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ClientWindowView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ClientWindowView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ErrorView
const _: () = { fn pin(value: weir::admin::views::ErrorView) { let weir::admin::views::ErrorView { message } = value; let _: (std::string::String,) = (message,); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ErrorView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ErrorView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ExcessView
const _: () = { fn pin(value: weir::admin::views::ExcessView) { let weir::admin::views::ExcessView { rule, period, mode, key, name, window_start, limit, admitted, excess_ratio } = value; let _: (std::string::String, std::string::String, weir::limit::SyncMode, std::string::String, std::option::Option<std::string::String>, std::string::String, u64, u64, f64) = (rule, period, mode, key, name, window_start, limit, admitted, excess_ratio); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ExcessView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ExcessView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::FindingView
const _: () = { fn pin(value: weir::admin::views::FindingView) { let weir::admin::views::FindingView { urgency, code, problem, remedy } = value; let _: (weir::admin::views::Urgency, std::string::String, std::string::String, std::string::String) = (urgency, code, problem, remedy); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::FindingView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::FindingView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ForgetView
const _: () = { fn pin(value: weir::admin::views::ForgetView) { let weir::admin::views::ForgetView { forgotten } = value; let _: (std::vec::Vec<std::string::String>,) = (forgotten,); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ForgetView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ForgetView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::LimitView
const _: () = { fn pin(value: weir::admin::views::LimitView) { let weir::admin::views::LimitView { rule, by, key, name, period, window_start, window_end, limit, own, peers, total, remaining, rights, resets, replicas } = value; let _: (std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::string::String, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::string::String, std::string::String, std::option::Option<u64>, u64, u64, u64, std::option::Option<u64>, std::option::Option<u64>, u64, std::collections::BTreeMap<std::string::String, weir::admin::views::ReplicaView>) = (rule, by, key, name, period, window_start, window_end, limit, own, peers, total, remaining, rights, resets, replicas); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::LimitView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::LimitView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::LimitsView
const _: () = { fn pin(value: weir::admin::views::LimitsView) { let weir::admin::views::LimitsView { live_keys, limits, rules } = value; let _: (u64, std::vec::Vec<weir::admin::views::LimitView>, std::vec::Vec<weir::admin::views::RuleView>) = (live_keys, limits, rules); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::LimitsView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::LimitsView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::MemberView
const _: () = { fn pin(value: weir::admin::views::MemberView) { let weir::admin::views::MemberView { node_id, generation, from, departed_until, dead_since, lists_this_node, active } = value; let _: (std::string::String, u64, std::string::String, std::option::Option<std::string::String>, std::option::Option<std::string::String>, bool, bool) = (node_id, generation, from, departed_until, dead_since, lists_this_node, active); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::MemberView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::MemberView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ModeView
const _: () = { fn pin(value: weir::admin::views::ModeView) { let weir::admin::views::ModeView { mode, version, from } = value; let _: (weir::limit::SyncMode, u64, std::option::Option<std::string::String>) = (mode, version, from); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ModeView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ModeView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::NameView
const _: () = { fn pin(value: weir::admin::views::NameView) { let weir::admin::views::NameView { name, addresses, error } = value; let _: (std::string::String, std::vec::Vec<std::string::String>, std::option::Option<std::string::String>) = (name, addresses, error); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::NameView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::NameView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::NodeState
const _: () = { fn pin(value: weir::admin::views::NodeState) { match value { weir::admin::views::NodeState::Live => {} weir::admin::views::NodeState::Dead => {} weir::admin::views::NodeState::Leaving => {} } } };
const _: () = assert!(weir::admin::views::NodeState::Live as i128 == 0 && weir::admin::views::NodeState::Dead as i128 == 1 && weir::admin::views::NodeState::Leaving as i128 == 2);
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::NodeState: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::NodeState: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::NodeStatusView
const _: () = { fn pin(value: weir::admin::views::NodeStatusView) { let weir::admin::views::NodeStatusView { node, ready, missing } = value; let _: (weir::admin::views::NodeView, std::option::Option<bool>, std::vec::Vec<std::string::String>) = (node, ready, missing); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::NodeStatusView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::NodeStatusView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::NodeView
const _: () = { fn pin(value: weir::admin::views::NodeView) { let weir::admin::views::NodeView { node_id, generation, gossip_address, admin_address, listen_address, state, last_row_age_ms, clock_offset_ms, config_digest, config_matches, version, mode } = value; let _: (std::string::String, u64, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, weir::admin::views::NodeState, std::option::Option<u64>, std::option::Option<i64>, std::option::Option<std::string::String>, bool, std::option::Option<std::string::String>, std::option::Option<weir::limit::SyncMode>) = (node_id, generation, gossip_address, admin_address, listen_address, state, last_row_age_ms, clock_offset_ms, config_digest, config_matches, version, mode); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::NodeView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::NodeView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::PeersView
const _: () = { fn pin(value: weir::admin::views::PeersView) { let weir::admin::views::PeersView { this, peers, names } = value; let _: (weir::admin::views::SelfView, std::vec::Vec<weir::admin::views::NodeView>, std::vec::Vec<weir::admin::views::NameView>) = (this, peers, names); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::PeersView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::PeersView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::PreviewView
const _: () = { fn pin(value: weir::admin::views::PreviewView) { let weir::admin::views::PreviewView { rule, windows, changed } = value; let _: (std::string::String, std::vec::Vec<std::string::String>, std::vec::Vec<weir::admin::views::PreviewWindowView>) = (rule, windows, changed); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::PreviewView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::PreviewView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::PreviewWindowView
const _: () = { fn pin(value: weir::admin::views::PreviewWindowView) { let weir::admin::views::PreviewWindowView { window, clients, denied, would_be_denied } = value; let _: (std::string::String, u64, u64, u64) = (window, clients, denied, would_be_denied); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::PreviewWindowView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::PreviewWindowView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::RankedView
const _: () = { fn pin(value: weir::admin::views::RankedView) { let weir::admin::views::RankedView { counted, shadow, denied_here } = value; let _: (weir::admin::views::LimitView, bool, u64) = (counted, shadow, denied_here); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::RankedView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::RankedView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::RankingView
const _: () = { fn pin(value: weir::admin::views::RankingView) { let weir::admin::views::RankingView { node_id, live_keys, limits, rules } = value; let _: (std::option::Option<std::string::String>, u64, std::vec::Vec<weir::admin::views::RankedView>, std::vec::Vec<weir::admin::views::RuleView>) = (node_id, live_keys, limits, rules); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::RankingView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::RankingView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ReadinessView
const _: () = { fn pin(value: weir::admin::views::ReadinessView) { let weir::admin::views::ReadinessView { ready, missing } = value; let _: (bool, std::vec::Vec<std::string::String>) = (ready, missing); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ReadinessView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ReadinessView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ReplicaView
const _: () = { fn pin(value: weir::admin::views::ReplicaView) { let weir::admin::views::ReplicaView { admitted, granted } = value; let _: (u64, u64) = (admitted, granted); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ReplicaView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ReplicaView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ResetRequest
const _: () = { fn pin(value: weir::admin::views::ResetRequest) { let weir::admin::views::ResetRequest { client, key } = value; let _: (std::option::Option<std::string::String>, std::option::Option<std::string::String>) = (client, key); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ResetRequest: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ResetRequest: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ResetView
const _: () = { fn pin(value: weir::admin::views::ResetView) { let weir::admin::views::ResetView { rule, key, is_counted, windows } = value; let _: (std::string::String, std::string::String, bool, std::vec::Vec<weir::admin::views::ResetWindowView>) = (rule, key, is_counted, windows); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ResetView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ResetView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ResetWindowView
const _: () = { fn pin(value: weir::admin::views::ResetWindowView) { let weir::admin::views::ResetWindowView { period, window_end, limit, remaining } = value; let _: (std::string::String, std::string::String, u64, u64) = (period, window_end, limit, remaining); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ResetWindowView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ResetWindowView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::RosterView
const _: () = { fn pin(value: weir::admin::views::RosterView) { let weir::admin::views::RosterView { bounded, members, shares, inherited, wills } = value; let _: (bool, std::vec::Vec<weir::admin::views::MemberView>, std::vec::Vec<weir::admin::views::ShareView>, std::vec::Vec<std::string::String>, std::vec::Vec<weir::admin::views::WillView>) = (bounded, members, shares, inherited, wills); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::RosterView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::RosterView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::RuleSource
const _: () = { fn pin(value: weir::admin::views::RuleSource) { match value { weir::admin::views::RuleSource::Configuration => {} weir::admin::views::RuleSource::Live => {} } } };
const _: () = assert!(weir::admin::views::RuleSource::Configuration as i128 == 0 && weir::admin::views::RuleSource::Live as i128 == 1);
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::RuleSource: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::RuleSource: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::RuleView
const _: () = { fn pin(value: weir::admin::views::RuleView) { let weir::admin::views::RuleView { name, by, scope, mode, windows, source, since, from, change, unaware, shadow, until } = value; let _: (std::string::String, std::string::String, std::option::Option<std::string::String>, weir::limit::SyncMode, std::vec::Vec<std::string::String>, weir::admin::views::RuleSource, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<weir::admin::views::ChangeView>, std::vec::Vec<std::string::String>, bool, std::option::Option<std::string::String>) = (name, by, scope, mode, windows, source, since, from, change, unaware, shadow, until); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::RuleView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::RuleView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::SelfView
const _: () = { fn pin(value: weir::admin::views::SelfView) { let weir::admin::views::SelfView { node, ready, gossip_key, gossip_keys, frame_version } = value; let _: (weir::admin::views::NodeView, bool, std::option::Option<std::string::String>, usize, u8) = (node, ready, gossip_key, gossip_keys, frame_version); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::SelfView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::SelfView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::ShareView
const _: () = { fn pin(value: weir::admin::views::ShareView) { let weir::admin::views::ShareView { period, window_start, window_end, members, blocked } = value; let _: (std::string::String, std::string::String, std::string::String, std::option::Option<usize>, std::option::Option<std::string::String>) = (period, window_start, window_end, members, blocked); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::ShareView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::ShareView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::StatusView
const _: () = { fn pin(value: weir::admin::views::StatusView) { let weir::admin::views::StatusView { node_id, urgency, findings, mode, mode_configured, nodes } = value; let _: (std::string::String, weir::admin::views::Urgency, std::vec::Vec<weir::admin::views::FindingView>, std::option::Option<weir::limit::SyncMode>, std::option::Option<weir::limit::SyncMode>, std::vec::Vec<weir::admin::views::NodeStatusView>) = (node_id, urgency, findings, mode, mode_configured, nodes); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::StatusView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::StatusView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::UnbanView
const _: () = { fn pin(value: weir::admin::views::UnbanView) { let weir::admin::views::UnbanView { rule, key, was_banned, .. } = value; let _: (std::string::String, std::string::String, bool) = (rule, key, was_banned); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::UnbanView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::UnbanView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::Urgency
const _: () = { fn pin(value: weir::admin::views::Urgency) { match value { weir::admin::views::Urgency::None => {} weir::admin::views::Urgency::Note => {} weir::admin::views::Urgency::Soon => {} weir::admin::views::Urgency::Now => {} } } };
const _: () = assert!(weir::admin::views::Urgency::None as i128 == 0 && weir::admin::views::Urgency::Note as i128 == 1 && weir::admin::views::Urgency::Soon as i128 == 2 && weir::admin::views::Urgency::Now as i128 == 3);
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::Urgency: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::Urgency: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::WillView
const _: () = { fn pin(value: weir::admin::views::WillView) { let weir::admin::views::WillView { leaver, heir, executed } = value; let _: (std::string::String, std::string::String, bool) = (leaver, heir, executed); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::WillView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::WillView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::WindowAuditView
const _: () = { fn pin(value: weir::admin::views::WindowAuditView) { let weir::admin::views::WindowAuditView { rule, period, mode, window_start, window_end, limit, keys, keys_over, admitted, excess, excess_ratio } = value; let _: (std::string::String, std::string::String, weir::limit::SyncMode, std::string::String, std::string::String, u64, u64, u64, u64, u64, f64) = (rule, period, mode, window_start, window_end, limit, keys, keys_over, admitted, excess, excess_ratio); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::WindowAuditView: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::WindowAuditView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::WindowsRequest
const _: () = { fn pin(value: weir::admin::views::WindowsRequest) { let weir::admin::views::WindowsRequest { windows, seconds } = value; let _: (std::vec::Vec<std::string::String>, std::option::Option<u64>) = (windows, seconds); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::admin::views::WindowsRequest: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::admin::views::WindowsRequest: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::rfc3339
const _: () = { fn pin(a0: weir::limit::UnixMillis) -> std::string::String { weir::admin::views::rfc3339(a0) } };

// weir::admission::ANNOUNCE_MAX
const _: () = { fn pin() { let _: std::time::Duration = weir::admission::ANNOUNCE_MAX; } };

// weir::admission::Announced
const _: () = { fn pin(value: weir::admission::Announced) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = ()> + std::marker::Send>> { value } };

// weir::admission::ConfirmationWaits
const _: () = { fn pin(value: weir::admission::ConfirmationWaits) {} };
const _: () = { fn pin<'this>(a0: &'this weir::admission::ConfirmationWaits) -> ([u64; 15], u64) { <weir::admission::ConfirmationWaits>::times(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::admission::ConfirmationWaits) -> u64 { <weir::admission::ConfirmationWaits>::overdue(a0) } };
const _: () = { fn pin() where weir::admission::ConfirmationWaits: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admission::LATENCY_BUCKETS
const _: () = { fn pin() { let _: [std::time::Duration; 14] = weir::admission::LATENCY_BUCKETS; } };

// weir::admission::OnDue
const _: () = { fn pin(value: weir::admission::OnDue) -> std::sync::Arc<dyn std::ops::Fn() -> weir::admission::Announced + std::marker::Send + std::marker::Sync> { value } };

// weir::admission::Rights
const _: () = { fn pin<'a>(value: weir::admission::Rights<'a>) { let weir::admission::Rights { limiter, on_due, patience, confirmation_patience } = value; let _: (&'a weir::limit::Limiter, &'a weir::admission::OnDue, std::time::Duration, std::time::Duration) = (limiter, on_due, patience, confirmation_patience); } };
const _: () = { async fn pin<L: weir::admission::WaitLog + ?std::marker::Sized>(a0: weir::admission::Rights<'_>, a1: &L, a2: &[weir::limit::Charge], a3: weir::limit::Decision) -> weir::limit::Decision { <weir::admission::Rights<'_>>::wait(a0, a1, a2, a3).await } };
const _: () = { async fn pin<L: weir::admission::WaitLog + ?std::marker::Sized>(a0: weir::admission::Rights<'_>, a1: &L, a2: &[weir::limit::Charge], a3: weir::limit::Decision) -> (weir::limit::Decision, weir::admission::Slots) { <weir::admission::Rights<'_>>::admit(a0, a1, a2, a3).await } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::admission::Rights<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::admission::Rights<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::admission::Rights<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::admission::Rights<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::admission::Rights<'a>: std::marker::Copy {} required(); } };

// weir::admission::Slots
const _: () = { fn pin(value: weir::admission::Slots) {} };
const _: () = { fn pin<'this>(a0: &'this mut weir::admission::Slots, a1: weir::limit::Permit, a2: &weir::admission::OnDue) { <weir::admission::Slots>::add(a0, a1, a2) } };
const _: () = { fn pin() where weir::admission::Slots: std::default::Default + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::admission::WaitEnd
const _: () = { fn pin(value: weir::admission::WaitEnd) { match value { weir::admission::WaitEnd::Served => {} weir::admission::WaitEnd::Exhausted => {} weir::admission::WaitEnd::TimedOut => {} weir::admission::WaitEnd::ClientGone => {} } } };
const _: () = assert!(weir::admission::WaitEnd::Served as i128 == 0 && weir::admission::WaitEnd::Exhausted as i128 == 1 && weir::admission::WaitEnd::TimedOut as i128 == 2 && weir::admission::WaitEnd::ClientGone as i128 == 3);
const _: () = { fn pin() { let _: [weir::admission::WaitEnd; 4] = <weir::admission::WaitEnd>::ALL; } };
const _: () = { fn pin(a0: weir::admission::WaitEnd) -> &'static str { <weir::admission::WaitEnd>::label(a0) } };
const _: () = { fn pin() where weir::admission::WaitEnd: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admission::WaitLog
const _: () = { #[derive(Debug)] struct Program; impl weir::admission::WaitLog for Program {
    fn began(self: &Self) { unreachable!() }
    fn turned_away(self: &Self) { unreachable!() }
    fn ended(self: &Self, _: weir::admission::WaitEnd, _: std::time::Duration) { unreachable!() }
    fn confirmations(self: &Self) -> &weir::admission::ConfirmationWaits { unreachable!() }
} };
const _: () = { #[derive(Debug)] struct Program; impl weir::admission::WaitLog for Program {
    fn began(self: &Self) { unreachable!() }
    fn turned_away(self: &Self) { unreachable!() }
    fn ended(self: &Self, _: weir::admission::WaitEnd, _: std::time::Duration) { unreachable!() }
    fn confirmations(self: &Self) -> &weir::admission::ConfirmationWaits { unreachable!() }
    fn left_queue(self: &Self, _: weir::admission::WaitEnd, _: std::time::Duration) { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::admission::WaitLog) {} };

// weir::admission::bucket_of
const _: () = { fn pin(a0: std::time::Duration) -> usize { weir::admission::bucket_of(a0) } };

// weir::admission::get_in_touch
const _: () = { async fn pin<'c>(a0: &weir::limit::Limiter, a1: &weir::admission::OnDue, a2: impl std::iter::IntoIterator<Item = &'c weir::limit::Charge>) { weir::admission::get_in_touch(a0, a1, a2).await } };

// weir::admission::micros
const _: () = { fn pin(a0: std::time::Duration) -> u64 { weir::admission::micros(a0) } };

// weir::admission::wall_clock
const _: () = { fn pin() -> weir::limit::UnixMillis { weir::admission::wall_clock() } };

// weir::bounded::Account
const _: () = { #[derive(Debug)] struct Program; impl weir::bounded::Account for Program {
    fn left(self: &Self) -> u64 { unreachable!() }
    fn deduct(self: &mut Self, _: u64) -> u64 { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::bounded::Account) {} };

// weir::bounded::AnnouncedMode
const _: () = { fn pin(value: weir::bounded::AnnouncedMode) { let weir::bounded::AnnouncedMode { version, mode, from } = value; let _: (u64, weir::limit::SyncMode, weir::limit::UnixMillis) = (version, mode, from); } };
const _: () = { fn pin() where weir::bounded::AnnouncedMode: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::convert::From<weir::cluster::Announcement> + std::convert::From<weir::cluster::ModeVersion> + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Answer
const _: () = { fn pin(value: weir::bounded::Answer) { let weir::bounded::Answer { granted, empty } = value; let _: (u64, bool) = (granted, empty); } };
const _: () = { fn pin() where weir::bounded::Answer: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Ask
const _: () = { fn pin(value: weir::bounded::Ask) { let weir::bounded::Ask { held, target, need } = value; let _: (u64, u64, u64) = (held, target, need); } };
const _: () = { fn pin() where weir::bounded::Ask: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Bequest
const _: () = { fn pin(value: weir::bounded::Bequest) { let weir::bounded::Bequest { replica, final_version, shares } = value; let _: (weir::replica::ReplicaId, u64, std::vec::Vec<(weir::limit::UnixMillis, usize)>) = (replica, final_version, shares); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::bounded::Bequest: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::bounded::Bequest: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Blocked
const _: () = { fn pin(value: weir::bounded::Blocked) { match value { weir::bounded::Blocked::NotStarted => {} weir::bounded::Blocked::TooLate => {} weir::bounded::Blocked::BootSkew { after } => { let _: (weir::limit::UnixMillis,) = (after,); } weir::bounded::Blocked::Missing { member, since } => { let _: (weir::replica::ReplicaId, std::option::Option<weir::limit::UnixMillis>) = (member, since); } weir::bounded::Blocked::Unlisted { member, since } => { let _: (weir::replica::ReplicaId, std::option::Option<weir::limit::UnixMillis>) = (member, since); } weir::bounded::Blocked::ListedLate { member, from } => { let _: (weir::replica::ReplicaId, weir::limit::UnixMillis) = (member, from); } weir::bounded::Blocked::Gathering { present, needed } => { let _: (usize, usize) = (present, needed); } weir::bounded::Blocked::Listening { until } => { let _: (weir::limit::UnixMillis,) = (until,); } weir::bounded::Blocked::OtherMode { member, mode } => { let _: (weir::replica::ReplicaId, std::option::Option<weir::limit::SyncMode>) = (member, mode); } weir::bounded::Blocked::Switched { former } => { let _: (std::option::Option<weir::limit::SyncMode>,) = (former,); } weir::bounded::Blocked::Leaving => {} weir::bounded::Blocked::Superseded => {} weir::bounded::Blocked::Forgotten => {} weir::bounded::Blocked::Full => {} } } };
const _: () = { fn pin() where weir::bounded::Blocked: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Escrow
const _: () = { fn pin(value: weir::bounded::Escrow) {} };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow) -> weir::bounded::EscrowStatus { <weir::bounded::Escrow>::status(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow) -> weir::bounded::EscrowReading { <weir::bounded::Escrow>::reading(a0) } };
const _: () = { fn pin(a0: weir::replica::ReplicaId, a1: weir::bounded::RosterConfig, a2: std::time::Duration, a3: weir::bounded::AnnouncedMode, a4: std::sync::Arc<weir::bounded::ShareTable>) -> weir::bounded::Escrow { <weir::bounded::Escrow>::new(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: std::vec::Vec<weir::bounded::Sight>, a2: weir::limit::UnixMillis) { <weir::bounded::Escrow>::handle_members(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: std::vec::Vec<weir::limit::Period>, a2: weir::bounded::AnnouncedMode, a3: weir::limit::UnixMillis) { <weir::bounded::Escrow>::handle_rules(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: &weir::limit::Limiter, a2: weir::bounded::AnnouncedMode, a3: weir::limit::Now) -> bool { <weir::bounded::Escrow>::look_at_rules(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow, a1: weir::limit::UnixMillis) -> bool { <weir::bounded::Escrow>::is_due(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow) -> std::option::Option<weir::limit::UnixMillis> { <weir::bounded::Escrow>::poll_timeout(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: weir::limit::UnixMillis, a2: &impl weir::bounded::Logs) -> weir::bounded::Outcome { <weir::bounded::Escrow>::advance(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: usize) { <weir::bounded::Escrow>::set_min_roster(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow) -> std::option::Option<&'this weir::bounded::RosterRecord> { <weir::bounded::Escrow>::roster_record(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow) -> std::option::Option<&'this weir::bounded::EstateRecord> { <weir::bounded::Escrow>::estate_record(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: &weir::replica::NodeId, a2: weir::limit::UnixMillis) -> std::result::Result<std::vec::Vec<weir::replica::ReplicaId>, weir::bounded::ForgetError> { <weir::bounded::Escrow>::forget(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: weir::limit::UnixMillis) { <weir::bounded::Escrow>::leave(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Escrow, a1: u64, a2: &impl weir::bounded::Logs) { <weir::bounded::Escrow>::handle_released(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow) -> bool { <weir::bounded::Escrow>::awaits_release(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Escrow) -> bool { <weir::bounded::Escrow>::is_settled(a0) } };
const _: () = { fn pin() where weir::bounded::Escrow: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::EscrowReading
const _: () = { fn pin(value: weir::bounded::EscrowReading) { let weir::bounded::EscrowReading { members, members_missing, shares_decided, shares_blocked, inherited } = value; let _: (u64, u64, u64, u64, u64) = (members, members_missing, shares_decided, shares_blocked, inherited); } };
const _: () = { fn pin() where weir::bounded::EscrowReading: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::EscrowStatus
const _: () = { fn pin(value: weir::bounded::EscrowStatus) { let weir::bounded::EscrowStatus { involved, members, periods, inherited, wills } = value; let _: (bool, std::vec::Vec<weir::bounded::MemberStatus>, std::vec::Vec<weir::bounded::PeriodStatus>, std::vec::Vec<weir::replica::ReplicaId>, std::vec::Vec<weir::bounded::WillStatus>) = (involved, members, periods, inherited, wills); } };
const _: () = { fn pin() where weir::bounded::EscrowStatus: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Estate
const _: () = { fn pin(value: weir::bounded::Estate) {} };
const _: () = { fn pin(a0: weir::replica::ReplicaId) -> weir::bounded::Estate { <weir::bounded::Estate>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Estate) -> &'this weir::bounded::EstateRecord { <weir::bounded::Estate>::record(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Estate, a1: &weir::replica::ReplicaId, a2: &weir::bounded::EstateRecord, a3: impl std::ops::Fn(&weir::replica::ReplicaId) -> u64) -> std::result::Result<bool, weir::bounded::EstateError> { <weir::bounded::Estate>::execute(a0, a1, a2, a3) } };
const _: () = { fn pin<'a, 'this>(a0: &'this mut weir::bounded::Estate, a1: &weir::replica::ReplicaId, a2: u64, a3: impl std::iter::IntoIterator<Item = &'a std::sync::Arc<weir::bounded::Membership>>, a4: impl std::ops::Fn(weir::limit::UnixMillis) -> bool, a5: impl std::ops::Fn(&weir::replica::ReplicaId) -> bool) -> std::result::Result<(), weir::bounded::EstateError> { <weir::bounded::Estate>::bequeath(a0, a1, a2, a3, a4, a5) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Estate, a1: impl std::ops::Fn(&weir::replica::ReplicaId) -> bool) { <weir::bounded::Estate>::ease(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Estate, a1: &weir::bounded::EstateRecord, a2: &weir::replica::ReplicaId) -> std::result::Result<(), weir::bounded::EstateError> { <weir::bounded::Estate>::revise(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Estate, a1: &weir::bounded::EstateRecord) -> bool { <weir::bounded::Estate>::is_executed(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Estate) -> impl std::iter::Iterator<Item = &'this std::sync::Arc<weir::bounded::Membership>> { <weir::bounded::Estate>::memberships(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Estate) -> impl std::iter::Iterator<Item = &'this weir::replica::ReplicaId> { <weir::bounded::Estate>::inherited(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Estate, a1: (u64, weir::limit::KeyHash, weir::limit::Window), a2: std::option::Option<&weir::bounded::Membership>, a3: impl std::ops::Fn(&weir::replica::ReplicaId) -> u64, a4: impl std::ops::Fn(&weir::replica::ReplicaId) -> u64) -> u64 { <weir::bounded::Estate>::allowance(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Estate, a1: &[weir::limit::UnixMillis], a2: weir::limit::UnixMillis, a3: impl std::ops::Fn(&weir::replica::ReplicaId) -> bool) { <weir::bounded::Estate>::retain(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Estate, a1: impl std::ops::Fn(&weir::replica::ReplicaId) -> bool) { <weir::bounded::Estate>::forget_executed(a0, a1) } };
const _: () = { fn pin() where weir::bounded::Estate: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::EstateError
const _: () = { fn pin(value: weir::bounded::EstateError) { match value { weir::bounded::EstateError::NoWill => {} weir::bounded::EstateError::Incomplete { replica, held, needed } => { let _: (weir::replica::ReplicaId, u64, u64) = (replica, held, needed); } weir::bounded::EstateError::Bequeathed => {} weir::bounded::EstateError::Pending => {} weir::bounded::EstateError::Malformed => {} } } };
const _: () = { fn pin() where weir::bounded::EstateError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::EstateRecord
const _: () = { fn pin(value: weir::bounded::EstateRecord) { let weir::bounded::EstateRecord { version, will, executed } = value; let _: (u64, std::option::Option<weir::bounded::Will>, std::collections::BTreeSet<weir::replica::ReplicaId>) = (version, will, executed); } };
const _: () = { fn pin() { let _: usize = <weir::bounded::EstateRecord>::BYTES_MAX; } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::EstateRecord) -> std::string::String { <weir::bounded::EstateRecord>::to_text(a0) } };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::bounded::EstateRecord, weir::bounded::EstateError> { <weir::bounded::EstateRecord>::from_text(a0) } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::bounded::EstateRecord: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::bounded::EstateRecord: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::ForgetError
const _: () = { fn pin(value: weir::bounded::ForgetError) { match value { weir::bounded::ForgetError::Unknown => {} weir::bounded::ForgetError::NotBounded => {} weir::bounded::ForgetError::Alive => {} weir::bounded::ForgetError::Full => {} weir::bounded::ForgetError::Itself => {} } } };
const _: () = assert!(weir::bounded::ForgetError::Unknown as i128 == 0 && weir::bounded::ForgetError::NotBounded as i128 == 1 && weir::bounded::ForgetError::Alive as i128 == 2 && weir::bounded::ForgetError::Full as i128 == 3 && weir::bounded::ForgetError::Itself as i128 == 4);
const _: () = { fn pin() where weir::bounded::ForgetError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Logs
const _: () = { #[derive(Debug)] struct Program; impl weir::bounded::Logs for Program {
    fn held(self: &Self, _: &weir::replica::ReplicaId) -> u64 { unreachable!() }
    fn has_rows(self: &Self, _: &weir::replica::ReplicaId) -> bool { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::bounded::Logs) {} };
const _: () = { fn pin() where weir::replication::Replication: weir::bounded::Logs {} };

// weir::bounded::MemberStatus
const _: () = { fn pin(value: weir::bounded::MemberStatus) { let weir::bounded::MemberStatus { replica, from, departed_until, dead_since, lists_me, active } = value; let _: (weir::replica::ReplicaId, weir::limit::UnixMillis, std::option::Option<weir::limit::UnixMillis>, std::option::Option<weir::limit::UnixMillis>, bool, bool) = (replica, from, departed_until, dead_since, lists_me, active); } };
const _: () = { fn pin() where weir::bounded::MemberStatus: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Membership
const _: () = { fn pin(value: weir::bounded::Membership) {} };
const _: () = { fn pin(a0: weir::limit::UnixMillis, a1: &weir::replica::ReplicaId, a2: impl std::iter::IntoIterator<Item = weir::replica::ReplicaId>) -> std::option::Option<weir::bounded::Membership> { <weir::bounded::Membership>::try_new(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Membership) -> weir::limit::UnixMillis { <weir::bounded::Membership>::start(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Membership) -> usize { <weir::bounded::Membership>::divisor(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Membership) -> impl std::iter::ExactSizeIterator<Item = &'this weir::replica::ReplicaId> { <weir::bounded::Membership>::members(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Membership) -> &'this weir::replica::ReplicaId { <weir::bounded::Membership>::holder(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Membership, a1: u64, a2: weir::limit::KeyHash, a3: weir::limit::Window) -> u64 { <weir::bounded::Membership>::share(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Membership, a1: &weir::replica::ReplicaId, a2: u64, a3: weir::limit::KeyHash, a4: weir::limit::Window) -> u64 { <weir::bounded::Membership>::estimate(a0, a1, a2, a3, a4) } };
const _: () = { fn pin() where weir::bounded::Membership: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Outcome
const _: () = { fn pin(value: weir::bounded::Outcome) { let weir::bounded::Outcome { inherited, decided, heirs } = value; let _: (std::vec::Vec<weir::replica::ReplicaId>, std::vec::Vec<weir::limit::UnixMillis>, std::vec::Vec<weir::replica::ReplicaId>) = (inherited, decided, heirs); } };
const _: () = { fn pin() where weir::bounded::Outcome: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::PeriodStatus
const _: () = { fn pin(value: weir::bounded::PeriodStatus) { let weir::bounded::PeriodStatus { period, window, divisor, blocked } = value; let _: (weir::limit::Period, weir::limit::Window, std::option::Option<usize>, std::option::Option<weir::bounded::Blocked>) = (period, window, divisor, blocked); } };
const _: () = { fn pin() where weir::bounded::PeriodStatus: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::RecordError
const _: () = { fn pin(value: weir::bounded::RecordError) { match value { weir::bounded::RecordError::TooLong { 0: f0 } => { let _: (usize,) = (f0,); } weir::bounded::RecordError::TooMany { 0: f0 } => { let _: (usize,) = (f0,); } weir::bounded::RecordError::Malformed { 0: f0 } => { let _: (serde_json::Error,) = (f0,); } } } };
const _: () = { fn pin() where weir::bounded::RecordError: std::convert::From<serde_json::Error> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::bounded::Rights
const _: () = { fn pin<P>(value: weir::bounded::Rights<P>) {} };
const _: () = { fn pin<P: std::marker::Copy + std::cmp::Ord>() -> weir::bounded::Rights<P> { <weir::bounded::Rights<P>>::new() } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this weir::bounded::Rights<P>, a1: u64) -> u64 { <weir::bounded::Rights<P>>::allowance(a0, a1) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this weir::bounded::Rights<P>) -> impl std::iter::Iterator<Item = (P, u64)> { <weir::bounded::Rights<P>>::granted(a0) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this weir::bounded::Rights<P>, a1: u64) -> u64 { <weir::bounded::Rights<P>>::admitted(a0, a1) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this weir::bounded::Rights<P>, a1: P) -> u64 { <weir::bounded::Rights<P>>::granted_to(a0, a1) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this mut weir::bounded::Rights<P>, a1: P, a2: u64) { <weir::bounded::Rights<P>>::grant_in_arrears(a0, a1, a2) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this mut weir::bounded::Rights<P>, a1: u64) { <weir::bounded::Rights<P>>::set_largest_waiter(a0, a1) } };
const _: () = { fn pin<P: std::marker::Copy + std::cmp::Ord>(a0: u64) -> u64 { <weir::bounded::Rights<P>>::low_water(a0) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this mut weir::bounded::Rights<P>, a1: P, a2: u64) -> u64 { <weir::bounded::Rights<P>>::handle_grant(a0, a1, a2) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this mut weir::bounded::Rights<P>, a1: P, a2: weir::bounded::Answer, a3: std::time::Duration) -> u64 { <weir::bounded::Rights<P>>::handle_answer(a0, a1, a2, a3) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this mut weir::bounded::Rights<P>, a1: P) { <weir::bounded::Rights<P>>::handle_gain_of(a0, a1) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this mut weir::bounded::Rights<P>, a1: P, a2: weir::bounded::Ask, a3: bool, a4: &mut impl weir::bounded::Account) -> weir::bounded::Answer { <weir::bounded::Rights<P>>::handle_ask(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this mut weir::bounded::Rights<P>, a1: std::time::Duration, a2: u64, a3: (u64, u64), a4: impl std::iter::IntoIterator<Item = (P, u64)>) -> smallvec::SmallVec<[(P, weir::bounded::Ask); 3]> { <weir::bounded::Rights<P>>::poll_asks(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this weir::bounded::Rights<P>, a1: std::time::Duration) -> std::option::Option<std::time::Duration> { <weir::bounded::Rights<P>>::poll_timeout(a0, a1) } };
const _: () = { fn pin<'this, P: std::marker::Copy + std::cmp::Ord>(a0: &'this weir::bounded::Rights<P>, a1: impl std::iter::IntoIterator<Item = P>) -> bool { <weir::bounded::Rights<P>>::is_exhausted(a0, a1) } };
const _: () = { fn pin<P>() where P: std::marker::Send { fn required<P>() where P: std::marker::Send, weir::bounded::Rights<P>: std::marker::Send {} required::<P>(); } };
const _: () = { fn pin<P>() where P: std::marker::Sync { fn required<P>() where P: std::marker::Sync, weir::bounded::Rights<P>: std::marker::Sync {} required::<P>(); } };
const _: () = { fn pin<P>() where P: std::marker::Unpin { fn required<P>() where P: std::marker::Unpin, weir::bounded::Rights<P>: std::marker::Unpin {} required::<P>(); } };
const _: () = { fn pin<P>() where P: std::panic::UnwindSafe + std::panic::RefUnwindSafe { fn required<P>() where P: std::panic::UnwindSafe + std::panic::RefUnwindSafe, weir::bounded::Rights<P>: std::panic::UnwindSafe {} required::<P>(); } };
const _: () = { fn pin<P>() where P: std::panic::RefUnwindSafe { fn required<P>() where P: std::panic::RefUnwindSafe, weir::bounded::Rights<P>: std::panic::RefUnwindSafe {} required::<P>(); } };
const _: () = { fn pin<P: std::clone::Clone>() { fn required<P: std::clone::Clone>() where weir::bounded::Rights<P>: std::clone::Clone {} required::<P>(); } };
const _: () = { fn pin<P: std::fmt::Debug>() { fn required<P: std::fmt::Debug>() where weir::bounded::Rights<P>: std::fmt::Debug {} required::<P>(); } };
const _: () = { fn pin<P: std::cmp::PartialEq>() { fn required<P: std::cmp::PartialEq>() where weir::bounded::Rights<P>: std::cmp::PartialEq {} required::<P>(); } };
const _: () = { fn pin<P: std::cmp::Eq>() { fn required<P: std::cmp::Eq>() where weir::bounded::Rights<P>: std::cmp::Eq {} required::<P>(); } };
const _: () = { fn pin<P: std::hash::Hash>() { fn required<P: std::hash::Hash>() where weir::bounded::Rights<P>: std::hash::Hash {} required::<P>(); } };
const _: () = { fn pin<P: std::marker::Copy + std::cmp::Ord>() { fn required<P: std::marker::Copy + std::cmp::Ord>() where weir::bounded::Rights<P>: std::default::Default {} required::<P>(); } };

// weir::bounded::Roster
const _: () = { fn pin(value: weir::bounded::Roster) {} };
const _: () = { fn pin(a0: weir::replica::ReplicaId, a1: weir::bounded::RosterConfig) -> weir::bounded::Roster { <weir::bounded::Roster>::new(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: usize) { <weir::bounded::Roster>::set_min_roster(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Roster) -> &'this weir::bounded::RosterRecord { <weir::bounded::Roster>::record(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: &weir::replica::ReplicaId, a2: weir::limit::UnixMillis) { <weir::bounded::Roster>::handle_peer(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: &weir::replica::ReplicaId, a2: weir::limit::UnixMillis) { <weir::bounded::Roster>::handle_goodbye(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: &weir::replica::ReplicaId, a2: &weir::bounded::RosterRecord, a3: weir::limit::UnixMillis) { <weir::bounded::Roster>::handle_record(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: &weir::replica::ReplicaId, a2: bool, a3: weir::limit::UnixMillis) { <weir::bounded::Roster>::handle_liveness(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: std::collections::BTreeMap<weir::replica::ReplicaId, std::net::SocketAddr>, a2: weir::limit::UnixMillis) { <weir::bounded::Roster>::handle_addresses(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: weir::limit::UnixMillis) { <weir::bounded::Roster>::handle_tick(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: weir::limit::UnixMillis, a2: weir::limit::UnixMillis) -> std::result::Result<std::sync::Arc<weir::bounded::Membership>, weir::bounded::Blocked> { <weir::bounded::Roster>::take(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: weir::limit::UnixMillis) { <weir::bounded::Roster>::leave(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: &weir::replica::NodeId, a2: weir::limit::UnixMillis) -> std::vec::Vec<weir::replica::ReplicaId> { <weir::bounded::Roster>::forget(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::bounded::Roster, a1: &[weir::limit::UnixMillis], a2: weir::limit::UnixMillis) { <weir::bounded::Roster>::retain(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Roster) -> impl std::iter::Iterator<Item = &'this weir::replica::ReplicaId> { <weir::bounded::Roster>::dead(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Roster) -> impl std::iter::Iterator<Item = &'this std::sync::Arc<weir::bounded::Membership>> { <weir::bounded::Roster>::decided(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::Roster) -> impl std::iter::Iterator<Item = weir::bounded::MemberStatus> { <weir::bounded::Roster>::members(a0) } };
const _: () = { fn pin() where weir::bounded::Roster: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::RosterConfig
const _: () = { fn pin(value: weir::bounded::RosterConfig) { let weir::bounded::RosterConfig { skew, min_roster, listen, strict_start, retire_on_restart, forget_after } = value; let _: (std::time::Duration, usize, std::time::Duration, bool, bool, std::option::Option<std::time::Duration>) = (skew, min_roster, listen, strict_start, retire_on_restart, forget_after); } };
const _: () = { fn pin() where weir::bounded::RosterConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::RosterRecord
const _: () = { fn pin(value: weir::bounded::RosterRecord) { let weir::bounded::RosterRecord { version, members, departed, leaving_at, active, addresses } = value; let _: (u64, std::collections::BTreeMap<weir::replica::ReplicaId, weir::limit::UnixMillis>, std::collections::BTreeMap<weir::replica::ReplicaId, weir::limit::UnixMillis>, std::option::Option<weir::limit::UnixMillis>, bool, std::collections::BTreeMap<weir::replica::ReplicaId, std::net::SocketAddr>) = (version, members, departed, leaving_at, active, addresses); } };
const _: () = { fn pin() { let _: usize = <weir::bounded::RosterRecord>::ENTRIES_MAX; } };
const _: () = { fn pin() { let _: usize = <weir::bounded::RosterRecord>::BYTES_MAX; } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::RosterRecord) -> std::string::String { <weir::bounded::RosterRecord>::to_text(a0) } };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::bounded::RosterRecord, weir::bounded::RecordError> { <weir::bounded::RosterRecord>::from_text(a0) } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::bounded::RosterRecord: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::bounded::RosterRecord: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::ShareTable
const _: () = { fn pin(value: weir::bounded::ShareTable) {} };
const _: () = { fn pin(a0: weir::replica::ReplicaId) -> weir::bounded::ShareTable { <weir::bounded::ShareTable>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::ShareTable, a1: impl std::iter::IntoIterator<Item = std::sync::Arc<weir::bounded::Membership>>) { <weir::bounded::ShareTable>::replace(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::ShareTable, a1: impl std::ops::Fn(&weir::replica::ReplicaId) -> bool, a2: u64, a3: weir::limit::KeyHash, a4: weir::limit::Window) -> u64 { <weir::bounded::ShareTable>::share_of(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::ShareTable, a1: &weir::replica::ReplicaId) -> bool { <weir::bounded::ShareTable>::holds(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::ShareTable, a1: weir::limit::UnixMillis) -> bool { <weir::bounded::ShareTable>::resumes(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::bounded::ShareTable, a1: &weir::replica::ReplicaId, a2: u64, a3: weir::limit::KeyHash, a4: weir::limit::Window) -> std::option::Option<u64> { <weir::bounded::ShareTable>::estimate(a0, a1, a2, a3, a4) } };
const _: () = { fn pin() where weir::bounded::ShareTable: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + weir::limit::Shares {} };

// weir::bounded::Sight
const _: () = { fn pin(value: weir::bounded::Sight) { let weir::bounded::Sight { replica, address, live, has_left, mode, roster, estate } = value; let _: (weir::replica::ReplicaId, std::net::SocketAddr, bool, bool, std::option::Option<weir::bounded::AnnouncedMode>, std::option::Option<std::sync::Arc<weir::bounded::RosterRecord>>, std::option::Option<std::sync::Arc<weir::bounded::EstateRecord>>) = (replica, address, live, has_left, mode, roster, estate); } };
const _: () = { fn pin() where weir::bounded::Sight: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::Will
const _: () = { fn pin(value: weir::bounded::Will) { let weir::bounded::Will { heir, estate, memberships } = value; let _: (weir::replica::ReplicaId, std::vec::Vec<weir::bounded::Bequest>, std::vec::Vec<std::vec::Vec<weir::replica::ReplicaId>>) = (heir, estate, memberships); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::bounded::Will: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::bounded::Will: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::WillStatus
const _: () = { fn pin(value: weir::bounded::WillStatus) { let weir::bounded::WillStatus { leaver, heir, executed } = value; let _: (weir::replica::ReplicaId, weir::replica::ReplicaId, bool) = (leaver, heir, executed); } };
const _: () = { fn pin() where weir::bounded::WillStatus: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::bounded::allowance
const _: () = { fn pin(a0: u64, a1: impl std::iter::IntoIterator<Item = u64>, a2: impl std::iter::IntoIterator<Item = u64>) -> u64 { weir::bounded::allowance(a0, a1, a2) } };

// weir::bounded::grace
const _: () = { fn pin(a0: std::time::Duration, a1: std::time::Duration) -> std::time::Duration { weir::bounded::grace(a0, a1) } };

// weir::bounded::heir
const _: () = { fn pin<'a>(a0: &weir::replica::ReplicaId, a1: impl std::iter::IntoIterator<Item = &'a weir::replica::ReplicaId>) -> std::option::Option<&'a weir::replica::ReplicaId> { weir::bounded::heir(a0, a1) } };

// weir::bounded::priority
const _: () = { fn pin(a0: &weir::replica::ReplicaId, a1: weir::limit::KeyHash, a2: weir::limit::Window) -> u64 { weir::bounded::priority(a0, a1, a2) } };

// weir::bounded::replica_hash
const _: () = { fn pin(a0: &weir::replica::ReplicaId) -> u64 { weir::bounded::replica_hash(a0) } };

// weir::cli::args::AdminNode
const _: () = { fn pin(value: weir::cli::args::AdminNode) { let weir::cli::args::AdminNode { admin, token } = value; let _: (std::string::String, std::option::Option<std::string::String>) = (admin, token); } };
const _: () = { fn pin() where weir::cli::args::AdminNode: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::ApiKeyArgs
const _: () = { fn pin(value: weir::cli::args::ApiKeyArgs) { let weir::cli::args::ApiKeyArgs { user, stdin } = value; let _: (std::option::Option<std::string::String>, bool) = (user, stdin); } };
const _: () = { fn pin() where weir::cli::args::ApiKeyArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::CheckArgs
const _: () = { fn pin(value: weir::cli::args::CheckArgs) { let weir::cli::args::CheckArgs { json, skip_files, strict, manifests, run } = value; let _: (bool, bool, bool, std::vec::Vec<std::path::PathBuf>, weir::cli::args::RunArgs) = (json, skip_files, strict, manifests, run); } };
const _: () = { fn pin() where weir::cli::args::CheckArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::Cli
const _: () = { fn pin(value: weir::cli::args::Cli) { let weir::cli::args::Cli { command } = value; let _: (weir::cli::args::Command,) = (command,); } };
const _: () = { fn pin(a0: &[std::ffi::OsString]) -> std::result::Result<weir::cli::args::Cli, clap::Error> { <weir::cli::args::Cli>::read(a0) } };
const _: () = { fn pin() where weir::cli::args::Cli: clap::Args + clap::CommandFactory + clap::FromArgMatches + clap::Parser + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::Command
const _: () = { fn pin(value: weir::cli::args::Command) { match value { weir::cli::args::Command::Run { 0: f0 } => { let _: (std::boxed::Box<weir::cli::args::RunArgs>,) = (f0,); } weir::cli::args::Command::Check { 0: f0 } => { let _: (std::boxed::Box<weir::cli::args::CheckArgs>,) = (f0,); } weir::cli::args::Command::Convert { 0: f0 } => { let _: (weir::cli::args::ConvertArgs,) = (f0,); } weir::cli::args::Command::Echo { 0: f0 } => { let _: (weir::cli::args::EchoArgs,) = (f0,); } weir::cli::args::Command::Demo { 0: f0 } => { let _: (weir::cli::args::DemoArgs,) = (f0,); } weir::cli::args::Command::Compare { 0: f0 } => { let _: (std::boxed::Box<weir::cli::args::CompareArgs>,) = (f0,); } weir::cli::args::Command::Reference { 0: f0 } => { let _: (weir::cli::args::ReferenceArgs,) = (f0,); } weir::cli::args::Command::Sim { 0: f0 } => { let _: (weir::cli::args::SimArgs,) = (f0,); } weir::cli::args::Command::Status { 0: f0 } => { let _: (weir::cli::args::StatusArgs,) = (f0,); } weir::cli::args::Command::Mode { 0: f0 } => { let _: (weir::cli::args::ModeArgs,) = (f0,); } weir::cli::args::Command::Limits { 0: f0 } => { let _: (weir::cli::args::LimitsArgs,) = (f0,); } weir::cli::args::Command::Roster { 0: f0 } => { let _: (weir::cli::args::RosterArgs,) = (f0,); } weir::cli::args::Command::Keygen { 0: f0 } => { let _: (weir::cli::args::KeygenArgs,) = (f0,); } weir::cli::args::Command::Schema { 0: f0 } => { let _: (weir::cli::args::SchemaArgs,) = (f0,); } weir::cli::args::Command::Completions { 0: f0 } => { let _: (weir::cli::args::CompletionsArgs,) = (f0,); } weir::cli::args::Command::Man { 0: f0 } => { let _: (weir::cli::args::ManArgs,) = (f0,); } } } };
const _: () = { fn pin() where weir::cli::args::Command: clap::FromArgMatches + clap::Subcommand + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::CompareArgs
const _: () = { fn pin(value: weir::cli::args::CompareArgs) { let weir::cli::args::CompareArgs { nodes, limit, upstream_delay, limit_by, rate, duration, pattern, clients, modes, redis, faults, targets, admin, admin_token, seed, report, json } = value; let _: (u16, weir::limit::WindowLimit, std::option::Option<std::time::Duration>, weir::limit::CountBy, u32, std::time::Duration, weir::cli::compare::Pattern, u32, std::vec::Vec<weir::cli::compare::Contestant>, std::option::Option<std::string::String>, std::vec::Vec<weir::cli::compare::Fault>, std::vec::Vec<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, u64, std::option::Option<std::path::PathBuf>, bool) = (nodes, limit, upstream_delay, limit_by, rate, duration, pattern, clients, modes, redis, faults, targets, admin, admin_token, seed, report, json); } };
const _: () = { fn pin<'this>(a0: &'this weir::cli::args::CompareArgs) -> std::option::Option<std::string::String> { <weir::cli::args::CompareArgs>::token(a0) } };
const _: () = { fn pin() where weir::cli::args::CompareArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::CompletionsArgs
const _: () = { fn pin(value: weir::cli::args::CompletionsArgs) { let weir::cli::args::CompletionsArgs { shell } = value; let _: (clap_complete::Shell,) = (shell,); } };
const _: () = { fn pin() where weir::cli::args::CompletionsArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::ConvertArgs
const _: () = { fn pin(value: weir::cli::args::ConvertArgs) { let weir::cli::args::ConvertArgs { from } = value; let _: (weir::cli::args::ConvertCommand,) = (from,); } };
const _: () = { fn pin() where weir::cli::args::ConvertArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::ConvertCommand
const _: () = { fn pin(value: weir::cli::args::ConvertCommand) { match value { weir::cli::args::ConvertCommand::Kong { 0: f0 } => { let _: (weir::cli::args::KongArgs,) = (f0,); } } } };
const _: () = { fn pin() where weir::cli::args::ConvertCommand: clap::FromArgMatches + clap::Subcommand + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::DemoArgs
const _: () = { fn pin(value: weir::cli::args::DemoArgs) { let weir::cli::args::DemoArgs { nodes, limit, json } = value; let _: (u16, weir::limit::WindowLimit, bool) = (nodes, limit, json); } };
const _: () = { fn pin() where weir::cli::args::DemoArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::EchoArgs
const _: () = { fn pin(value: weir::cli::args::EchoArgs) { let weir::cli::args::EchoArgs { listen, delay } = value; let _: (std::net::SocketAddr, std::option::Option<std::time::Duration>) = (listen, delay); } };
const _: () = { fn pin() where weir::cli::args::EchoArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::KeygenArgs
const _: () = { fn pin(value: weir::cli::args::KeygenArgs) { let weir::cli::args::KeygenArgs { command } = value; let _: (std::option::Option<weir::cli::args::KeygenCommand>,) = (command,); } };
const _: () = { fn pin() where weir::cli::args::KeygenArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::KeygenCommand
const _: () = { fn pin(value: weir::cli::args::KeygenCommand) { match value { weir::cli::args::KeygenCommand::ApiKey { 0: f0 } => { let _: (weir::cli::args::ApiKeyArgs,) = (f0,); } } } };
const _: () = { fn pin() where weir::cli::args::KeygenCommand: clap::FromArgMatches + clap::Subcommand + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::KongArgs
const _: () = { fn pin(value: weir::cli::args::KongArgs) { let weir::cli::args::KongArgs { file, more, strict, output } = value; let _: (std::path::PathBuf, std::vec::Vec<std::path::PathBuf>, bool, std::option::Option<std::path::PathBuf>) = (file, more, strict, output); } };
const _: () = { fn pin() where weir::cli::args::KongArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::LimitsArgs
const _: () = { fn pin(value: weir::cli::args::LimitsArgs) { let weir::cli::args::LimitsArgs { command, node, json } = value; let _: (std::option::Option<weir::cli::args::LimitsCommand>, weir::cli::args::AdminNode, bool) = (command, node, json); } };
const _: () = { fn pin() where weir::cli::args::LimitsArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::LimitsCommand
const _: () = { fn pin(value: weir::cli::args::LimitsCommand) { match value { weir::cli::args::LimitsCommand::List => {} weir::cli::args::LimitsCommand::Top { count, watch } => { let _: (u16, bool) = (count, watch); } weir::cli::args::LimitsCommand::Show { client } => { let _: (std::string::String,) = (client,); } weir::cli::args::LimitsCommand::Set { rule, windows, keep, lasting, dry_run } => { let _: (std::string::String, std::vec::Vec<weir::limit::WindowLimit>, bool, std::option::Option<std::time::Duration>, bool) = (rule, windows, keep, lasting, dry_run); } weir::cli::args::LimitsCommand::Unset { rule } => { let _: (std::string::String,) = (rule,); } weir::cli::args::LimitsCommand::Reset { rule, client, key } => { let _: (std::string::String, std::option::Option<std::string::String>, std::option::Option<std::string::String>) = (rule, client, key); } } } };
const _: () = { fn pin() where weir::cli::args::LimitsCommand: clap::FromArgMatches + clap::Subcommand + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::Loaded
const _: () = { fn pin(value: weir::cli::args::Loaded) { let weir::cli::args::Loaded { config, layer, findings, summary } = value; let _: (weir::config::Config, weir::config::Layer, std::vec::Vec<weir::config::ConfigError>, std::option::Option<weir::kong::Summary>) = (config, layer, findings, summary); } };
const _: () = { fn pin() where weir::cli::args::Loaded: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::ManArgs
const _: () = { fn pin(value: weir::cli::args::ManArgs) { let weir::cli::args::ManArgs { folder } = value; let _: (std::option::Option<std::path::PathBuf>,) = (folder,); } };
const _: () = { fn pin() where weir::cli::args::ManArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::ModeArgs
const _: () = { fn pin(value: weir::cli::args::ModeArgs) { let weir::cli::args::ModeArgs { mode, node } = value; let _: (std::option::Option<weir::limit::SyncMode>, weir::cli::args::AdminNode) = (mode, node); } };
const _: () = { fn pin() where weir::cli::args::ModeArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::ReferenceArgs
const _: () = { fn pin(value: weir::cli::args::ReferenceArgs) { let weir::cli::args::ReferenceArgs { upstream, redis, limit } = value; let _: (std::string::String, std::option::Option<std::string::String>, std::option::Option<weir::limit::WindowLimit>) = (upstream, redis, limit); } };
const _: () = { fn pin() where weir::cli::args::ReferenceArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::RosterArgs
const _: () = { fn pin(value: weir::cli::args::RosterArgs) { let weir::cli::args::RosterArgs { command, node } = value; let _: (std::option::Option<weir::cli::args::RosterCommand>, weir::cli::args::AdminNode) = (command, node); } };
const _: () = { fn pin() where weir::cli::args::RosterArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::RosterCommand
const _: () = { fn pin(value: weir::cli::args::RosterCommand) { match value { weir::cli::args::RosterCommand::List => {} weir::cli::args::RosterCommand::Forget { node } => { let _: (weir::replica::NodeId,) = (node,); } } } };
const _: () = { fn pin() where weir::cli::args::RosterCommand: clap::FromArgMatches + clap::Subcommand + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::RunArgs
const _: () = { fn pin(value: weir::cli::args::RunArgs) { let weir::cli::args::RunArgs { config, kong, node_id, listen, admin, admin_token, ratelimit_listen, ratelimit_token, cluster_id, gossip, advertise, seeds, dns, gossip_key_file, insecure_gossip, gossip_interval, join_grace, sync_mode, tick, alpha, epsilon, min_replicas, datagram_bytes, frame_version, max_clock_skew, confirmation_wait, limits, rate, burst, concurrent, limit_by, max_keys, snapshot, hide_headers, upstreams, workers, trusted_proxies, connections_max, drain_delay, drain_timeout, debug_headers, kubernetes, kubernetes_take_over, kubernetes_copy, reload_interval, log, log_json } = value; let _: (std::option::Option<std::path::PathBuf>, std::option::Option<std::path::PathBuf>, std::option::Option<std::string::String>, std::vec::Vec<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::vec::Vec<std::string::String>, std::vec::Vec<std::string::String>, std::option::Option<std::path::PathBuf>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::vec::Vec<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::vec::Vec<std::string::String>, std::option::Option<std::string::String>, std::vec::Vec<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::vec::Vec<std::string::String>, std::option::Option<std::path::PathBuf>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::string::String>) = (config, kong, node_id, listen, admin, admin_token, ratelimit_listen, ratelimit_token, cluster_id, gossip, advertise, seeds, dns, gossip_key_file, insecure_gossip, gossip_interval, join_grace, sync_mode, tick, alpha, epsilon, min_replicas, datagram_bytes, frame_version, max_clock_skew, confirmation_wait, limits, rate, burst, concurrent, limit_by, max_keys, snapshot, hide_headers, upstreams, workers, trusted_proxies, connections_max, drain_delay, drain_timeout, debug_headers, kubernetes, kubernetes_take_over, kubernetes_copy, reload_interval, log, log_json); } };
const _: () = { fn pin<'this>(a0: &'this weir::cli::args::RunArgs) -> std::result::Result<weir::cli::args::Loaded, weir::config::ConfigErrors> { <weir::cli::args::RunArgs>::load(a0) } };
const _: () = { fn pin() where weir::cli::args::RunArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::SchemaArgs
const _: () = { fn pin(value: weir::cli::args::SchemaArgs) { let weir::cli::args::SchemaArgs { output } = value; let _: (std::option::Option<std::path::PathBuf>,) = (output,); } };
const _: () = { fn pin() where weir::cli::args::SchemaArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::SimArgs
const _: () = { fn pin(value: weir::cli::args::SimArgs) { let weir::cli::args::SimArgs { nodes, limit, upstream_delay, rate, pattern, clients, delay, loss, mode, duration, seed, json } = value; let _: (u16, weir::limit::WindowLimit, std::option::Option<std::time::Duration>, u32, weir::sim::Pattern, std::option::Option<u32>, std::time::Duration, f64, weir::limit::SyncMode, std::option::Option<std::time::Duration>, u64, bool) = (nodes, limit, upstream_delay, rate, pattern, clients, delay, loss, mode, duration, seed, json); } };
const _: () = { fn pin() where weir::cli::args::SimArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::StatusArgs
const _: () = { fn pin(value: weir::cli::args::StatusArgs) { let weir::cli::args::StatusArgs { node, json, watch } = value; let _: (weir::cli::args::AdminNode, bool, bool) = (node, json, watch); } };
const _: () = { fn pin() where weir::cli::args::StatusArgs: clap::Args + clap::FromArgMatches + std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::UnknownVariables
const _: () = { fn pin(value: weir::cli::args::UnknownVariables) { let weir::cli::args::UnknownVariables { misspelt, strange } = value; let _: (std::vec::Vec<(std::string::String, std::string::String)>, std::vec::Vec<std::string::String>) = (misspelt, strange); } };
const _: () = { fn pin() -> weir::cli::args::UnknownVariables { <weir::cli::args::UnknownVariables>::of_process() } };
const _: () = { fn pin() where weir::cli::args::UnknownVariables: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::args::read_text
const _: () = { fn pin(a0: &std::path::Path, a1: usize) -> std::result::Result<(std::string::String, std::string::String), weir::config::ConfigErrors> { weir::cli::args::read_text(a0, a1) } };

// weir::cli::check::run
const _: () = { fn pin(a0: &weir::cli::args::CheckArgs) -> anyhow::Result<std::process::ExitCode> { weir::cli::check::run(a0) } };

// weir::cli::compare::Contestant
const _: () = { fn pin(value: weir::cli::compare::Contestant) { match value { weir::cli::compare::Contestant::Mode { 0: f0 } => { let _: (weir::limit::SyncMode,) = (f0,); } weir::cli::compare::Contestant::Redis => {} weir::cli::compare::Contestant::AsItIs => {} weir::cli::compare::Contestant::Eventual => {} } } };
const _: () = { fn pin() where weir::cli::compare::Contestant: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::cli::compare::Fault
const _: () = { fn pin(value: weir::cli::compare::Fault) { match value { weir::cli::compare::Fault::Partition { 0: f0 } => { let _: (std::ops::Range<std::time::Duration>,) = (f0,); } weir::cli::compare::Fault::Kill { node, at } => { let _: (u16, std::time::Duration) = (node, at); } weir::cli::compare::Fault::Loss { 0: f0 } => { let _: (f64,) = (f0,); } } } };
const _: () = { fn pin() where weir::cli::compare::Fault: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::cli::compare::Pattern
const _: () = { fn pin(value: weir::cli::compare::Pattern) { match value { weir::cli::compare::Pattern::Even => {} weir::cli::compare::Pattern::One => {} weir::cli::compare::Pattern::Zipf => {} weir::cli::compare::Pattern::Burst => {} } } };
const _: () = assert!(weir::cli::compare::Pattern::Even as i128 == 0 && weir::cli::compare::Pattern::One as i128 == 1 && weir::cli::compare::Pattern::Zipf as i128 == 2 && weir::cli::compare::Pattern::Burst as i128 == 3);
const _: () = { fn pin() where weir::cli::compare::Pattern: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::cli::compare::reference::run
const _: () = { async fn pin(a0: &weir::cli::args::ReferenceArgs) -> anyhow::Result<()> { crate::send(weir::cli::compare::reference::run(a0)).await } };

// weir::cli::compare::run
const _: () = { async fn pin(a0: &weir::cli::args::CompareArgs) -> anyhow::Result<()> { weir::cli::compare::run(a0).await } };

// weir::cli::completions::run
const _: () = { fn pin(a0: weir::cli::args::CompletionsArgs) -> std::io::Result<()> { weir::cli::completions::run(a0) } };

// weir::cli::convert::run
const _: () = { fn pin(a0: &weir::cli::args::ConvertCommand) -> anyhow::Result<std::process::ExitCode> { weir::cli::convert::run(a0) } };

// weir::cli::demo::run
const _: () = { async fn pin(a0: &weir::cli::args::DemoArgs) -> anyhow::Result<()> { weir::cli::demo::run(a0).await } };

// weir::cli::echo::run
const _: () = { async fn pin(a0: std::net::SocketAddr, a1: std::time::Duration) -> std::io::Result<()> { crate::send(weir::cli::echo::run(a0, a1)).await } };

// weir::cli::http::BODY_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::cli::http::BODY_BYTES_MAX; } };

// weir::cli::http::Client
const _: () = { fn pin(value: weir::cli::http::Client) {} };
const _: () = { fn pin(a0: &str) -> anyhow::Result<weir::cli::http::Client> { <weir::cli::http::Client>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cli::http::Client) -> &'this str { <weir::cli::http::Client>::authority(a0) } };
const _: () = { async fn pin<'this>(a0: &'this mut weir::cli::http::Client) -> anyhow::Result<()> { crate::send(<weir::cli::http::Client>::connect(a0)).await } };
const _: () = { async fn pin<'this>(a0: &'this mut weir::cli::http::Client, a1: http::Method, a2: &str, a3: http::header::HeaderMap, a4: bytes::Bytes) -> anyhow::Result<weir::cli::http::Response> { crate::send(<weir::cli::http::Client>::request(a0, a1, a2, a3, a4)).await } };
const _: () = { async fn pin<'this>(a0: &'this mut weir::cli::http::Client, a1: &str) -> anyhow::Result<weir::cli::http::Response> { crate::send(<weir::cli::http::Client>::get(a0, a1)).await } };
const _: () = { fn pin() where weir::cli::http::Client: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::cli::http::Response
const _: () = { fn pin(value: weir::cli::http::Response) { let weir::cli::http::Response { status, headers, body } = value; let _: (http::StatusCode, http::header::HeaderMap, bytes::Bytes) = (status, headers, body); } };
const _: () = { fn pin<'this, T: serde::de::DeserializeOwned>(a0: &'this weir::cli::http::Response) -> anyhow::Result<T> { <weir::cli::http::Response>::json(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cli::http::Response, a1: &str) -> std::option::Option<&'this str> { <weir::cli::http::Response>::header(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::cli::http::Response) -> std::string::String { <weir::cli::http::Response>::excerpt(a0) } };
const _: () = { fn pin() where weir::cli::http::Response: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cli::http::TIMEOUT
const _: () = { fn pin() { let _: std::time::Duration = weir::cli::http::TIMEOUT; } };

// weir::cli::http::admin_headers
const _: () = { fn pin(a0: std::option::Option<&str>) -> anyhow::Result<http::header::HeaderMap> { weir::cli::http::admin_headers(a0) } };

// weir::cli::http::request
const _: () = { async fn pin(a0: http::Method, a1: &str, a2: &str, a3: http::header::HeaderMap, a4: bytes::Bytes) -> anyhow::Result<weir::cli::http::Response> { crate::send(weir::cli::http::request(a0, a1, a2, a3, a4)).await } };

// weir::cli::http::success
const _: () = { fn pin(a0: &weir::cli::http::Response) -> anyhow::Result<&weir::cli::http::Response> { weir::cli::http::success(a0) } };

// weir::cli::keygen::run
const _: () = { fn pin(a0: &weir::cli::args::KeygenArgs) -> anyhow::Result<()> { weir::cli::keygen::run(a0) } };

// weir::cli::limits::run
const _: () = { async fn pin(a0: &weir::cli::args::LimitsArgs) -> anyhow::Result<()> { weir::cli::limits::run(a0).await } };

// weir::cli::main
const _: () = { fn pin(a0: &[std::ffi::OsString]) -> std::process::ExitCode { weir::cli::main(a0) } };

// weir::cli::man::run
const _: () = { fn pin(a0: &weir::cli::args::ManArgs) -> anyhow::Result<()> { weir::cli::man::run(a0) } };

// weir::cli::mode::run
const _: () = { async fn pin(a0: &weir::cli::args::ModeArgs) -> anyhow::Result<()> { crate::send(weir::cli::mode::run(a0)).await } };

// weir::cli::roster::run
const _: () = { async fn pin(a0: &weir::cli::args::RosterArgs) -> anyhow::Result<()> { crate::send(weir::cli::roster::run(a0)).await } };

// weir::cli::run
const _: () = { fn pin(a0: weir::cli::args::Cli) -> std::process::ExitCode { weir::cli::run(a0) } };

// weir::cli::run::run
const _: () = { fn pin(a0: &weir::cli::args::RunArgs) -> anyhow::Result<std::process::ExitCode> { weir::cli::run::run(a0) } };

// weir::cli::schema::run
const _: () = { fn pin(a0: &weir::cli::args::SchemaArgs) -> anyhow::Result<()> { weir::cli::schema::run(a0) } };

// weir::cli::sim::run
const _: () = { fn pin(a0: &weir::cli::args::SimArgs) -> anyhow::Result<()> { weir::cli::sim::run(a0) } };

// weir::cli::status::run
const _: () = { async fn pin(a0: &weir::cli::args::StatusArgs) -> anyhow::Result<std::process::ExitCode> { weir::cli::status::run(a0).await } };

// weir::cluster::Announcement
const _: () = { fn pin(value: weir::cluster::Announcement) { let weir::cluster::Announcement { set, vouched } = value; let _: (weir::cluster::ModeVersion, weir::limit::UnixMillis) = (set, vouched); } };
const _: () = { fn pin(a0: weir::cluster::ModeVersion) -> weir::cluster::Announcement { <weir::cluster::Announcement>::of(a0) } };
const _: () = { fn pin(a0: weir::cluster::Announcement, a1: weir::cluster::ModeVersion, a2: &weir::limit::Limiter, a3: impl std::ops::Fn() -> weir::limit::UnixMillis) -> weir::cluster::Announcement { <weir::cluster::Announcement>::adopt(a0, a1, a2, a3) } };
const _: () = { fn pin() where weir::cluster::Announcement: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = crate::unnamed::core::ModeError> {} };
const _: () = { fn pin() where weir::bounded::AnnouncedMode: std::convert::From<weir::cluster::Announcement> {} };

// weir::cluster::Attributes
const _: () = { fn pin(value: weir::cluster::Attributes) { let weir::cluster::Attributes { version, config_digest, mode, admin, listen, frame_version, presence, roster, estate, limits } = value; let _: (std::string::String, std::string::String, std::option::Option<weir::cluster::Announcement>, std::option::Option<std::net::SocketAddr>, std::vec::Vec<std::net::SocketAddr>, std::option::Option<u8>, weir::cluster::Presence, std::option::Option<std::sync::Arc<weir::bounded::RosterRecord>>, std::option::Option<std::sync::Arc<weir::bounded::EstateRecord>>, std::option::Option<std::sync::Arc<weir::cluster::LimitChanges>>) = (version, config_digest, mode, admin, listen, frame_version, presence, roster, estate, limits); } };
const _: () = { fn pin() where weir::cluster::Attributes: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::ChangeError
const _: () = { fn pin(value: weir::cluster::ChangeError) { match value { weir::cluster::ChangeError::TooMany => {} weir::cluster::ChangeError::LongName => {} } } };
const _: () = assert!(weir::cluster::ChangeError::TooMany as i128 == 0 && weir::cluster::ChangeError::LongName as i128 == 1);
const _: () = { fn pin() where weir::cluster::ChangeError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::Cluster
const _: () = { fn pin(value: weir::cluster::Cluster) { let weir::cluster::Cluster = value; } };
const _: () = { fn pin(a0: &weir::config::Config, a1: weir::replica::ReplicaId, a2: std::sync::Arc<weir::limit::Limiter>) -> std::result::Result<weir::cluster::ClusterHandle, weir::cluster::ClusterError> { <weir::cluster::Cluster>::start(a0, a1, a2) } };
const _: () = { fn pin(a0: &weir::config::Config, a1: weir::replica::ReplicaId, a2: std::sync::Arc<weir::limit::Limiter>, a3: weir::cluster::Signals) -> std::result::Result<weir::cluster::ClusterHandle, weir::cluster::ClusterError> { <weir::cluster::Cluster>::start_with(a0, a1, a2, a3) } };
const _: () = { fn pin(a0: &weir::config::Config, a1: weir::replica::ReplicaId, a2: std::sync::Arc<weir::limit::Limiter>, a3: weir::cluster::Signals, a4: std::option::Option<weir::cluster::DynamicSeeds>) -> std::result::Result<weir::cluster::ClusterHandle, weir::cluster::ClusterError> { <weir::cluster::Cluster>::start_with_seeds(a0, a1, a2, a3, a4) } };
const _: () = { fn pin() where weir::cluster::Cluster: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::ClusterError
const _: () = { fn pin(value: weir::cluster::ClusterError) { match value { weir::cluster::ClusterError::Bind { address, source } => { let _: (std::net::SocketAddr, std::io::Error) = (address, source); } weir::cluster::ClusterError::NothingToAdvertise { 0: f0 } => { let _: (std::net::SocketAddr,) = (f0,); } weir::cluster::ClusterError::OpenGossip { 0: f0 } => { let _: (std::net::SocketAddr,) = (f0,); } weir::cluster::ClusterError::KeyFile { path, source } => { let _: (std::path::PathBuf, std::io::Error) = (path, source); } weir::cluster::ClusterError::Keyring { origin, source } => { let _: (std::string::String, weir::cluster::keyring::KeyringError) = (origin, source); } weir::cluster::ClusterError::DatagramTooSmall { 0: f0 } => { let _: (usize,) = (f0,); } weir::cluster::ClusterError::Thread { 0: f0 } => { let _: (std::io::Error,) = (f0,); } weir::cluster::ClusterError::NotForgotten { 0: f0 } => { let _: (weir::bounded::ForgetError,) = (f0,); } weir::cluster::ClusterError::NotChanged { 0: f0 } => { let _: (weir::cluster::ChangeError,) = (f0,); } weir::cluster::ClusterError::Stopped { 0: f0 } => { let _: (std::sync::Arc<str>,) = (f0,); } } } };
const _: () = { fn pin() where weir::cluster::ClusterError: std::convert::From<weir::bounded::ForgetError> + std::convert::From<weir::cluster::ChangeError> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::cluster::ClusterHandle
const _: () = { fn pin(value: weir::cluster::ClusterHandle) {} };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> weir::cluster::Flusher { <weir::cluster::ClusterHandle>::flusher(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::net::SocketAddr { <weir::cluster::ClusterHandle>::gossip_address(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: &weir::cluster::keyring::Keyring) { <weir::cluster::ClusterHandle>::set_keys(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::sync::Arc<weir::cluster::ClusterStatus> { <weir::cluster::ClusterHandle>::status(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::sync::Arc<weir::replication::LeaseHealth> { <weir::cluster::ClusterHandle>::lease_health(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::vec::Vec<weir::cluster::Member> { <weir::cluster::ClusterHandle>::members(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> u32 { <weir::cluster::ClusterHandle>::replicas(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> weir::cluster::ModeVersion { <weir::cluster::ClusterHandle>::mode(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: weir::limit::SyncMode) -> std::result::Result<weir::cluster::ModeVersion, weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::set_mode(a0, a1)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::sync::Arc<weir::cluster::LimitChanges> { <weir::cluster::ClusterHandle>::limit_changes(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: std::string::String, a2: std::option::Option<weir::limit::Windows>) -> std::result::Result<(), weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::set_limits(a0, a1, a2)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: std::string::String, a2: std::option::Option<weir::limit::Windows>, a3: std::option::Option<weir::limit::UnixMillis>) -> std::result::Result<(), weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::set_limits_until(a0, a1, a2, a3)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: std::string::String) -> std::result::Result<(), weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::set_config_digest(a0, a1)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: &[std::net::SocketAddr]) -> std::result::Result<(), weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::set_listen(a0, a1)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: &[std::string::String]) -> std::result::Result<(), weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::set_missing(a0, a1)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::collections::BTreeMap<weir::replica::ReplicaId, std::vec::Vec<std::string::String>> { <weir::cluster::ClusterHandle>::missing(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: std::string::String) -> std::result::Result<(), weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::set_troubles(a0, a1)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::collections::BTreeMap<weir::replica::ReplicaId, std::string::String> { <weir::cluster::ClusterHandle>::troubles(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> bool { <weir::cluster::ClusterHandle>::ready(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> bool { <weir::cluster::ClusterHandle>::superseded(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::result::Result<(), weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::wait_ready(a0)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: std::vec::Vec<weir::limit::RowRef>) -> std::result::Result<std::vec::Vec<weir::cluster::RowCounts>, weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::row_counts(a0, a1)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> std::result::Result<weir::bounded::EscrowStatus, weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::roster(a0)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: weir::replica::NodeId) -> std::result::Result<std::vec::Vec<weir::replica::ReplicaId>, weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::forget(a0, a1)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle, a1: std::time::Duration) -> std::result::Result<weir::cluster::LeaveOutcome, weir::cluster::ClusterError> { crate::send(<weir::cluster::ClusterHandle>::leave(a0, a1)).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::ClusterHandle) -> weir::cluster::ClusterError { crate::send(<weir::cluster::ClusterHandle>::failed(a0)).await } };
const _: () = { fn pin() where weir::cluster::ClusterHandle: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::ClusterStatus
const _: () = { fn pin(value: weir::cluster::ClusterStatus) { let weir::cluster::ClusterStatus { peers, replication, transport, sealing_key, key_count, caught_up, escrow, audit, transfers, malformed_records, discovery, alone_for } = value; let _: (std::vec::Vec<weir::replication::PeerStatus>, weir::replication::ReplicationStats, weir::cluster::TransportStats, std::option::Option<std::string::String>, usize, bool, weir::bounded::EscrowReading, std::sync::Arc<weir::replication::AuditReading>, weir::replication::TransferStats, u64, std::sync::Arc<weir::cluster::DiscoveryStatus>, std::time::Duration) = (peers, replication, transport, sealing_key, key_count, caught_up, escrow, audit, transfers, malformed_records, discovery, alone_for); } };
const _: () = { fn pin() where weir::cluster::ClusterStatus: std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::DATAGRAM_BYTES_MIN
const _: () = { fn pin() { let _: usize = weir::cluster::DATAGRAM_BYTES_MIN; } };

// weir::cluster::DiscoveryStatus
const _: () = { fn pin(value: weir::cluster::DiscoveryStatus) { let weir::cluster::DiscoveryStatus { addresses, names, lookups, alone_since, .. } = value; let _: (usize, std::vec::Vec<weir::cluster::NameStatus>, [(&'static str, u64); 3], std::option::Option<std::time::Duration>) = (addresses, names, lookups, alone_since); } };
const _: () = { fn pin() where weir::cluster::DiscoveryStatus: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::DynamicSeeds
const _: () = { fn pin(value: weir::cluster::DynamicSeeds) -> tokio::sync::watch::Receiver<std::vec::Vec<std::net::SocketAddr>> { value } };

// weir::cluster::Flusher
const _: () = { fn pin(value: weir::cluster::Flusher) {} };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::Flusher) -> impl std::future::Future<Output = ()> + std::marker::Send + use<> { <weir::cluster::Flusher>::request(a0) } };
const _: () = { fn pin() where weir::cluster::Flusher: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::LeaveOutcome
const _: () = { fn pin(value: weir::cluster::LeaveOutcome) { match value { weir::cluster::LeaveOutcome::Acknowledged => {} weir::cluster::LeaveOutcome::TimedOut => {} } } };
const _: () = assert!(weir::cluster::LeaveOutcome::Acknowledged as i128 == 0 && weir::cluster::LeaveOutcome::TimedOut as i128 == 1);
const _: () = { fn pin() where weir::cluster::LeaveOutcome: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::LimitChange
const _: () = { fn pin(value: weir::cluster::LimitChange) { let weir::cluster::LimitChange { version, windows, from, at, by, until } = value; let _: (u64, std::option::Option<weir::limit::Windows>, std::option::Option<weir::limit::UnixMillis>, weir::limit::UnixMillis, weir::replica::NodeId, std::option::Option<weir::limit::UnixMillis>) = (version, windows, from, at, by, until); } };
const _: () = { fn pin() where weir::cluster::LimitChange: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::LimitChanges
const _: () = { fn pin(value: weir::cluster::LimitChanges) {} };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::LimitChanges, a1: &str) -> std::option::Option<&'this weir::cluster::LimitChange> { <weir::cluster::LimitChanges>::get(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::LimitChanges) -> impl std::iter::Iterator<Item = (&'this str, &'this weir::cluster::LimitChange)> { <weir::cluster::LimitChanges>::iter(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::cluster::LimitChanges, a1: &str, a2: std::option::Option<weir::limit::Windows>, a3: weir::limit::UnixMillis, a4: &weir::replica::NodeId) -> std::result::Result<(), weir::cluster::ChangeError> { <weir::cluster::LimitChanges>::set(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::cluster::LimitChanges, a1: &str, a2: std::option::Option<weir::limit::Windows>, a3: std::option::Option<weir::limit::UnixMillis>, a4: weir::limit::UnixMillis, a5: &weir::replica::NodeId) -> std::result::Result<(), weir::cluster::ChangeError> { <weir::cluster::LimitChanges>::set_until(a0, a1, a2, a3, a4, a5) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::cluster::LimitChanges, a1: weir::limit::UnixMillis) -> bool { <weir::cluster::LimitChanges>::end(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::cluster::LimitChanges, a1: &weir::cluster::LimitChanges, a2: weir::limit::UnixMillis) -> bool { <weir::cluster::LimitChanges>::merge(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::LimitChanges, a1: &str, a2: &weir::cluster::LimitChange) -> bool { <weir::cluster::LimitChanges>::knows(a0, a1, a2) } };
const _: () = { fn pin<'a, 'this>(a0: &'this mut weir::cluster::LimitChanges, a1: impl std::iter::Iterator<Item = std::option::Option<&'a weir::cluster::LimitChanges>>, a2: weir::limit::UnixMillis) -> bool { <weir::cluster::LimitChanges>::agree(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::LimitChanges, a1: weir::limit::UnixMillis) -> std::collections::BTreeMap<std::string::String, weir::limit::Amendment> { <weir::cluster::LimitChanges>::amendments(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::LimitChanges) -> std::string::String { <weir::cluster::LimitChanges>::to_text(a0) } };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::cluster::LimitChanges, std::string::String> { <weir::cluster::LimitChanges>::from_text(a0) } };
const _: () = { fn pin() where weir::cluster::LimitChanges: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::Member
const _: () = { fn pin(value: weir::cluster::Member) { let weir::cluster::Member { replica, address, is_self, live, attributes } = value; let _: (weir::replica::ReplicaId, std::net::SocketAddr, bool, bool, weir::cluster::Attributes) = (replica, address, is_self, live, attributes); } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::Member) -> bool { <weir::cluster::Member>::is_staying_peer(a0) } };
const _: () = { fn pin() where weir::cluster::Member: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::ModeVersion
const _: () = { fn pin(value: weir::cluster::ModeVersion) { let weir::cluster::ModeVersion { version, mode, from, bounded } = value; let _: (u64, weir::limit::SyncMode, weir::limit::UnixMillis, std::option::Option<weir::cluster::Span>) = (version, mode, from, bounded); } };
const _: () = { fn pin() { let _: u64 = <weir::cluster::ModeVersion>::VERSION_MAX; } };
const _: () = { fn pin(a0: weir::limit::SyncMode) -> weir::cluster::ModeVersion { <weir::cluster::ModeVersion>::configured(a0) } };
const _: () = { fn pin(a0: weir::cluster::ModeVersion, a1: weir::limit::SyncMode, a2: weir::limit::UnixMillis) -> weir::cluster::ModeVersion { <weir::cluster::ModeVersion>::next(a0, a1, a2) } };
const _: () = { fn pin(a0: weir::cluster::ModeVersion, a1: weir::cluster::ModeVersion) -> bool { <weir::cluster::ModeVersion>::supersedes(a0, a1) } };
const _: () = { fn pin() where weir::cluster::ModeVersion: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where weir::bounded::AnnouncedMode: std::convert::From<weir::cluster::ModeVersion> {} };

// weir::cluster::NameStatus
const _: () = { fn pin(value: weir::cluster::NameStatus) { let weir::cluster::NameStatus { name, addresses, error } = value; let _: (std::string::String, std::vec::Vec<std::net::SocketAddr>, std::option::Option<std::string::String>) = (name, addresses, error); } };
const _: () = { fn pin() where weir::cluster::NameStatus: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::Presence
const _: () = { fn pin(value: weir::cluster::Presence) { match value { weir::cluster::Presence::Staying => {} weir::cluster::Presence::Leaving => {} weir::cluster::Presence::Left => {} } } };
const _: () = assert!(weir::cluster::Presence::Staying as i128 == 0 && weir::cluster::Presence::Leaving as i128 == 1 && weir::cluster::Presence::Left as i128 == 2);
const _: () = { fn pin() where weir::cluster::Presence: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::RowCount
const _: () = { fn pin(value: weir::cluster::RowCount) { let weir::cluster::RowCount { replica, is_own, admitted, granted } = value; let _: (weir::replica::ReplicaId, bool, u64, u64) = (replica, is_own, admitted, granted); } };
const _: () = { fn pin() where weir::cluster::RowCount: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::RowCounts
const _: () = { fn pin(value: weir::cluster::RowCounts) -> std::vec::Vec<weir::cluster::RowCount> { value } };

// weir::cluster::Signals
const _: () = { fn pin(value: weir::cluster::Signals) { let weir::cluster::Signals { flusher, ready } = value; let _: (weir::cluster::Flusher, tokio::sync::watch::Sender<bool>) = (flusher, ready); } };
const _: () = { fn pin() where weir::cluster::Signals: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::Span
const _: () = { fn pin(value: weir::cluster::Span) { let weir::cluster::Span { from, until } = value; let _: (weir::limit::UnixMillis, weir::limit::UnixMillis) = (from, until); } };
const _: () = { fn pin() where weir::cluster::Span: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::TransportStats
const _: () = { fn pin(value: weir::cluster::TransportStats) { let weir::cluster::TransportStats { datagrams_received, bytes_received, datagrams_sent, bytes_sent, dropped } = value; let _: (u64, u64, u64, u64, std::vec::Vec<(&'static str, u64)>) = (datagrams_received, bytes_received, datagrams_sent, bytes_sent, dropped); } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::TransportStats, a1: &str) -> u64 { <weir::cluster::TransportStats>::dropped_for(a0, a1) } };
const _: () = { fn pin() where weir::cluster::TransportStats: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::check_keys
const _: () = { fn pin(a0: &weir::config::ClusterConfig) -> std::result::Result<(), weir::cluster::ClusterError> { weir::cluster::check_keys(a0) } };

// weir::cluster::find_advertise
const _: () = { async fn pin(a0: &weir::config::Config) -> std::option::Option<std::net::SocketAddr> { crate::send(weir::cluster::find_advertise(a0)).await } };

// weir::cluster::fragment::Content
const _: () = { fn pin<'a>(value: weir::cluster::fragment::Content<'a>) { match value { weir::cluster::fragment::Content::Frame { 0: f0 } => { let _: (&'a [u8],) = (f0,); } weir::cluster::fragment::Content::Message { 0: f0 } => { let _: (&'a [u8],) = (f0,); } weir::cluster::fragment::Content::Fragment { 0: f0 } => { let _: (weir::cluster::fragment::Fragment<'a>,) = (f0,); } } } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::cmp::PartialEq {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Content<'a>: std::cmp::Eq {} required(); } };

// weir::cluster::fragment::ContentError
const _: () = { fn pin(value: weir::cluster::fragment::ContentError) { let weir::cluster::fragment::ContentError = value; } };
const _: () = { fn pin() where weir::cluster::fragment::ContentError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::fragment::FRAME_HEADER
const _: () = { fn pin() { let _: &[u8] = weir::cluster::fragment::FRAME_HEADER; } };

// weir::cluster::fragment::Fragment
const _: () = { fn pin<'a>(value: weir::cluster::fragment::Fragment<'a>) { let weir::cluster::fragment::Fragment { message, index, count, payload } = value; let _: (u32, u8, u8, &'a [u8]) = (message, index, count, payload); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::cmp::PartialEq {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::cluster::fragment::Fragment<'a>: std::cmp::Eq {} required(); } };

// weir::cluster::fragment::HEADER_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::cluster::fragment::HEADER_BYTES_MAX; } };

// weir::cluster::fragment::Header
const _: () = { fn pin(value: weir::cluster::fragment::Header) {} };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::fragment::Header) -> &'this [u8] { <weir::cluster::fragment::Header>::as_slice(a0) } };
const _: () = { fn pin() where weir::cluster::fragment::Header: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::fragment::MESSAGE_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::cluster::fragment::MESSAGE_BYTES_MAX; } };

// weir::cluster::fragment::Reassembly
const _: () = { fn pin(value: weir::cluster::fragment::Reassembly) {} };
const _: () = { fn pin() { let _: usize = <weir::cluster::fragment::Reassembly>::BYTES_MAX; } };
const _: () = { fn pin() { let _: usize = <weir::cluster::fragment::Reassembly>::MESSAGES_PER_PEER_MAX; } };
const _: () = { fn pin() { let _: usize = <weir::cluster::fragment::Reassembly>::MESSAGES_MAX; } };
const _: () = { fn pin() { let _: std::time::Duration = <weir::cluster::fragment::Reassembly>::AGE_MAX; } };
const _: () = { fn pin<'this>(a0: &'this mut weir::cluster::fragment::Reassembly, a1: std::net::SocketAddr, a2: weir::cluster::fragment::Fragment<'_>, a3: std::time::Duration) -> std::option::Option<std::vec::Vec<u8>> { <weir::cluster::fragment::Reassembly>::insert(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::fragment::Reassembly) -> u64 { <weir::cluster::fragment::Reassembly>::expired(a0) } };
const _: () = { fn pin() where weir::cluster::fragment::Reassembly: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::fragment::TooLong
const _: () = { fn pin(value: weir::cluster::fragment::TooLong) { let weir::cluster::fragment::TooLong { 0: f0 } = value; let _: (usize,) = (f0,); } };
const _: () = { fn pin() where weir::cluster::fragment::TooLong: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::fragment::parse
const _: () = { fn pin(a0: &[u8]) -> std::result::Result<weir::cluster::fragment::Content<'_>, weir::cluster::fragment::ContentError> { weir::cluster::fragment::parse(a0) } };

// weir::cluster::fragment::split
const _: () = { fn pin(a0: &[u8], a1: u32, a2: usize) -> std::result::Result<impl std::iter::Iterator<Item = (weir::cluster::fragment::Header, &[u8])>, weir::cluster::fragment::TooLong> { weir::cluster::fragment::split(a0, a1, a2) } };

// weir::cluster::keyring::GossipKey
const _: () = { fn pin(value: weir::cluster::keyring::GossipKey) {} };
const _: () = { fn pin() { let _: usize = <weir::cluster::keyring::GossipKey>::BYTES; } };
const _: () = { fn pin(a0: &mut impl rand::CryptoRng) -> weir::cluster::keyring::GossipKey { <weir::cluster::keyring::GossipKey>::generate(a0) } };
const _: () = { fn pin(a0: &[u8]) -> weir::cluster::keyring::GossipKey { <weir::cluster::keyring::GossipKey>::derive(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::keyring::GossipKey) -> std::string::String { <weir::cluster::keyring::GossipKey>::to_base64(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::keyring::GossipKey) -> &'this [u8; 32] { <weir::cluster::keyring::GossipKey>::as_bytes(a0) } };
const _: () = { fn pin() where weir::cluster::keyring::GossipKey: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::keyring::Keyring
const _: () = { fn pin(value: weir::cluster::keyring::Keyring) {} };
const _: () = { fn pin() { let _: usize = <weir::cluster::keyring::Keyring>::KEYS_MAX; } };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::cluster::keyring::Keyring, weir::cluster::keyring::KeyringError> { <weir::cluster::keyring::Keyring>::parse(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::keyring::Keyring) -> &'this [weir::cluster::keyring::GossipKey] { <weir::cluster::keyring::Keyring>::keys(a0) } };
const _: () = { fn pin() where weir::cluster::keyring::Keyring: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::keyring::KeyringError
const _: () = { fn pin(value: weir::cluster::keyring::KeyringError) { match value { weir::cluster::keyring::KeyringError::Empty => {} weir::cluster::keyring::KeyringError::NotBase64 { line } => { let _: (usize,) = (line,); } weir::cluster::keyring::KeyringError::Length { line, length } => { let _: (usize, usize) = (line, length); } weir::cluster::keyring::KeyringError::Duplicate { line, first } => { let _: (usize, usize) = (line, first); } weir::cluster::keyring::KeyringError::TooMany { line } => { let _: (usize,) = (line,); } } } };
const _: () = { fn pin() where weir::cluster::keyring::KeyringError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::seal::Envelope
const _: () = { fn pin(value: weir::cluster::seal::Envelope) {} };
const _: () = { fn pin() { let _: usize = <weir::cluster::seal::Envelope>::OVERHEAD_BYTES; } };
const _: () = { fn pin(a0: &weir::cluster::keyring::Keyring, a1: &str) -> weir::cluster::seal::Envelope { <weir::cluster::seal::Envelope>::sealed(a0, a1) } };
const _: () = { fn pin(a0: &str) -> weir::cluster::seal::Envelope { <weir::cluster::seal::Envelope>::open_to_all(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::seal::Envelope) -> bool { <weir::cluster::seal::Envelope>::is_sealed(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::seal::Envelope) -> std::option::Option<std::string::String> { <weir::cluster::seal::Envelope>::key_id(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::seal::Envelope) -> usize { <weir::cluster::seal::Envelope>::key_count(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::seal::Envelope, a1: &mut impl rand::CryptoRng, a2: &[&[u8]], a3: &mut std::vec::Vec<u8>) { <weir::cluster::seal::Envelope>::seal(a0, a1, a2, a3) } };
const _: () = { fn pin<'a, 'this>(a0: &'this weir::cluster::seal::Envelope, a1: &'a mut [u8]) -> std::result::Result<&'a mut [u8], weir::cluster::seal::OpenError> { <weir::cluster::seal::Envelope>::open(a0, a1) } };
const _: () = { fn pin() where weir::cluster::seal::Envelope: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::seal::OpenError
const _: () = { fn pin(value: weir::cluster::seal::OpenError) { match value { weir::cluster::seal::OpenError::TooShort => {} weir::cluster::seal::OpenError::UnknownVersion { 0: f0 } => { let _: (u8,) = (f0,); } weir::cluster::seal::OpenError::ProtectionMismatch => {} weir::cluster::seal::OpenError::UnknownKey => {} weir::cluster::seal::OpenError::BadTag => {} weir::cluster::seal::OpenError::WrongCluster => {} } } };
const _: () = { fn pin() where weir::cluster::seal::OpenError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::snapshot::Head
const _: () = { fn pin(value: weir::cluster::snapshot::Head) { let weir::cluster::snapshot::Head { written_at, limits } = value; let _: (weir::limit::UnixMillis, std::string::String) = (written_at, limits); } };
const _: () = { fn pin() where weir::cluster::snapshot::Head: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::snapshot::Keeper
const _: () = { fn pin(value: weir::cluster::snapshot::Keeper) {} };
const _: () = { fn pin(a0: weir::cluster::snapshot::Place, a1: std::sync::Arc<weir::cluster::ClusterHandle>) -> weir::cluster::snapshot::Keeper { <weir::cluster::snapshot::Keeper>::new(a0, a1) } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::snapshot::Keeper, a1: std::time::Duration, a2: impl std::ops::Fn() -> weir::limit::UnixMillis) { <weir::cluster::snapshot::Keeper>::run(a0, a1, a2).await } };
const _: () = { async fn pin<'this>(a0: &'this weir::cluster::snapshot::Keeper, a1: weir::limit::UnixMillis) { crate::send(<weir::cluster::snapshot::Keeper>::write(a0, a1)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::snapshot::Keeper) -> weir::cluster::snapshot::SnapshotReading { <weir::cluster::snapshot::Keeper>::reading(a0) } };
const _: () = { fn pin() where weir::cluster::snapshot::Keeper: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::UnwindSafe {} };

// weir::cluster::snapshot::Place
const _: () = { fn pin(value: weir::cluster::snapshot::Place) {} };
const _: () = { fn pin(a0: std::path::PathBuf, a1: weir::replica::NodeId, a2: &[u8; 16]) -> weir::cluster::snapshot::Place { <weir::cluster::snapshot::Place>::new(a0, a1, a2) } };
const _: () = { fn pin(a0: &weir::config::Config) -> std::option::Option<weir::cluster::snapshot::Place> { <weir::cluster::snapshot::Place>::of(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::snapshot::Place) -> &'this std::path::Path { <weir::cluster::snapshot::Place>::path(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::snapshot::Place) -> std::io::Result<()> { <weir::cluster::snapshot::Place>::check_folder(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::snapshot::Place, a1: &weir::cluster::snapshot::Head) -> std::io::Result<crate::unnamed::cluster::Draft> { <weir::cluster::snapshot::Place>::draft(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::cluster::snapshot::Place) -> std::result::Result<std::option::Option<weir::cluster::snapshot::Reader<std::io::BufReader<std::fs::File>>>, weir::cluster::snapshot::SnapshotError> { <weir::cluster::snapshot::Place>::open(a0) } };
const _: () = { fn pin() where weir::cluster::snapshot::Place: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::snapshot::Reader
const _: () = { fn pin<R>(value: weir::cluster::snapshot::Reader<R>) {} };
const _: () = { fn pin<R: std::io::Read>(a0: R) -> std::result::Result<weir::cluster::snapshot::Reader<R>, weir::cluster::snapshot::SnapshotError> { <weir::cluster::snapshot::Reader<R>>::new(a0) } };
const _: () = { fn pin<'this, R: std::io::Read>(a0: &'this weir::cluster::snapshot::Reader<R>) -> &'this weir::cluster::snapshot::Head { <weir::cluster::snapshot::Reader<R>>::head(a0) } };
const _: () = { fn pin<'this, R: std::io::Read>(a0: &'this mut weir::cluster::snapshot::Reader<R>) -> std::result::Result<std::option::Option<std::vec::Vec<weir::replication::codec::DeltaRow>>, weir::cluster::snapshot::SnapshotError> { <weir::cluster::snapshot::Reader<R>>::next_rows(a0) } };
const _: () = { fn pin<R>() where R: std::marker::Send { fn required<R>() where R: std::marker::Send, weir::cluster::snapshot::Reader<R>: std::marker::Send {} required::<R>(); } };
const _: () = { fn pin<R>() where R: std::marker::Sync { fn required<R>() where R: std::marker::Sync, weir::cluster::snapshot::Reader<R>: std::marker::Sync {} required::<R>(); } };
const _: () = { fn pin<R>() where R: std::marker::Unpin { fn required<R>() where R: std::marker::Unpin, weir::cluster::snapshot::Reader<R>: std::marker::Unpin {} required::<R>(); } };
const _: () = { fn pin<R>() where R: std::panic::UnwindSafe { fn required<R>() where R: std::panic::UnwindSafe, weir::cluster::snapshot::Reader<R>: std::panic::UnwindSafe {} required::<R>(); } };
const _: () = { fn pin<R>() where R: std::panic::RefUnwindSafe { fn required<R>() where R: std::panic::RefUnwindSafe, weir::cluster::snapshot::Reader<R>: std::panic::RefUnwindSafe {} required::<R>(); } };

// weir::cluster::snapshot::SnapshotError
const _: () = { fn pin(value: weir::cluster::snapshot::SnapshotError) { match value { weir::cluster::snapshot::SnapshotError::Io { 0: f0 } => { let _: (std::io::Error,) = (f0,); } weir::cluster::snapshot::SnapshotError::Strange => {} weir::cluster::snapshot::SnapshotError::Checksum => {} weir::cluster::snapshot::SnapshotError::Malformed { 0: f0 } => { let _: (&'static str,) = (f0,); } weir::cluster::snapshot::SnapshotError::Stopped { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::cluster::snapshot::SnapshotError: std::convert::From<std::io::Error> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::cluster::snapshot::SnapshotReading
const _: () = { fn pin(value: weir::cluster::snapshot::SnapshotReading) { let weir::cluster::snapshot::SnapshotReading { written, failed, rows, written_at } = value; let _: (u64, u64, u64, weir::limit::UnixMillis) = (written, failed, rows, written_at); } };
const _: () = { fn pin() where weir::cluster::snapshot::SnapshotReading: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::snapshot::Written
const _: () = { fn pin(value: weir::cluster::snapshot::Written) { let weir::cluster::snapshot::Written { rows, bytes, is_full } = value; let _: (u64, u64, bool) = (rows, bytes, is_full); } };
const _: () = { fn pin() where weir::cluster::snapshot::Written: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::AccessLogConfig
const _: () = { fn pin(value: weir::config::AccessLogConfig) { let weir::config::AccessLogConfig { format, path, sample_permille, text_bytes } = value; let _: (std::option::Option<weir::config::AccessLogFormat>, weir::config::AccessLogPath, u32, usize) = (format, path, sample_permille, text_bytes); } };
const _: () = { fn pin() where weir::config::AccessLogConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::AccessLogFormat
const _: () = { fn pin(value: weir::config::AccessLogFormat) { match value { weir::config::AccessLogFormat::Json => {} weir::config::AccessLogFormat::Text => {} } } };
const _: () = assert!(weir::config::AccessLogFormat::Json as i128 == 0 && weir::config::AccessLogFormat::Text as i128 == 1);
const _: () = { fn pin() where weir::config::AccessLogFormat: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::AccessLogPath
const _: () = { fn pin(value: weir::config::AccessLogPath) { match value { weir::config::AccessLogPath::Stdout => {} weir::config::AccessLogPath::Stderr => {} weir::config::AccessLogPath::File { 0: f0 } => { let _: (std::path::PathBuf,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::AccessLogPath: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::AdminConfig
const _: () = { fn pin(value: weir::config::AdminConfig) { let weir::config::AdminConfig { listen, token } = value; let _: (std::net::SocketAddr, std::option::Option<std::string::String>) = (listen, token); } };
const _: () = { fn pin() where weir::config::AdminConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::AgentPattern
const _: () = { fn pin(value: weir::config::AgentPattern) {} };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::config::AgentPattern, weir::config::PatternError> { <weir::config::AgentPattern>::try_new(a0) } };
const _: () = { fn pin() where weir::config::AgentPattern: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Argument
const _: () = { fn pin(value: weir::config::Argument) { let weir::config::Argument { path, flag, variable, value_name, help, values, is_secret } = value; let _: (std::vec::Vec<&'static str>, std::option::Option<&'static str>, std::string::String, &'static str, std::string::String, weir::config::ArgumentValues, bool) = (path, flag, variable, value_name, help, values, is_secret); } };
const _: () = { fn pin(a0: &'static weir::config::Argument) -> weir::config::Origin { <weir::config::Argument>::origin(a0) } };
const _: () = { fn pin() where weir::config::Argument: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ArgumentValues
const _: () = { fn pin(value: weir::config::ArgumentValues) { match value { weir::config::ArgumentValues::One => {} weir::config::ArgumentValues::Switch => {} weir::config::ArgumentValues::Many => {} } } };
const _: () = assert!(weir::config::ArgumentValues::One as i128 == 0 && weir::config::ArgumentValues::Switch as i128 == 1 && weir::config::ArgumentValues::Many as i128 == 2);
const _: () = { fn pin() where weir::config::ArgumentValues: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Balance
const _: () = { fn pin(value: weir::config::Balance) { match value { weir::config::Balance::RoundRobin => {} weir::config::Balance::LeastRequest => {} weir::config::Balance::Hash { 0: f0 } => { let _: (weir::config::HashBy,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::Balance: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::config::NoBalance> {} };

// weir::config::BasicAuth
const _: () = { fn pin(value: weir::config::BasicAuth) { let weir::config::BasicAuth { realm, .. } = value; let _: (std::string::String,) = (realm,); } };
const _: () = { fn pin<'this>(a0: &'this weir::config::BasicAuth, a1: &[u8]) -> std::result::Result<&'this weir::consumers::HtpasswdUser, std::option::Option<&'this weir::consumers::HtpasswdUser>> { <weir::config::BasicAuth>::user(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::BasicAuth) -> http::header::HeaderValue { <weir::config::BasicAuth>::challenge(a0) } };
const _: () = { fn pin() where weir::config::BasicAuth: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::BoundedConfig
const _: () = { fn pin(value: weir::config::BoundedConfig) { let weir::config::BoundedConfig { skew, wait, wait_follows_round_trip, min_roster, min_roster_by_dns, forget_after, strict_start, when_without_share, allow_long_windows, retire_on_restart } = value; let _: (std::time::Duration, std::time::Duration, bool, u32, bool, std::option::Option<std::time::Duration>, bool, weir::config::WithoutShare, bool, bool) = (skew, wait, wait_follows_round_trip, min_roster, min_roster_by_dns, forget_after, strict_start, when_without_share, allow_long_windows, retire_on_restart); } };
const _: () = { fn pin<'this>(a0: &'this weir::config::BoundedConfig, a1: std::time::Duration) -> std::time::Duration { <weir::config::BoundedConfig>::wait_at(a0, a1) } };
const _: () = { fn pin() where weir::config::BoundedConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::CONSUMERS_FILE_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::config::CONSUMERS_FILE_BYTES_MAX; } };

// weir::config::CertificateConfig
const _: () = { fn pin(value: weir::config::CertificateConfig) { let weir::config::CertificateConfig { cert, key, hosts } = value; let _: (std::path::PathBuf, std::path::PathBuf, std::vec::Vec<std::string::String>) = (cert, key, hosts); } };
const _: () = { fn pin() where weir::config::CertificateConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Changes
const _: () = { fn pin<N, V>(value: weir::config::Changes<N, V>) { let weir::config::Changes { remove, rename, replace, default, set, add, spellings } = value; let _: (std::vec::Vec<N>, std::vec::Vec<(N, N)>, std::vec::Vec<(N, V)>, std::vec::Vec<(N, V)>, std::vec::Vec<(N, V)>, std::vec::Vec<(N, V)>, std::vec::Vec<std::string::String>) = (remove, rename, replace, default, set, add, spellings); } };
const _: () = { fn pin<'this, N, V>(a0: &'this weir::config::Changes<N, V>) -> bool { <weir::config::Changes<N, V>>::is_empty(a0) } };
const _: () = { fn pin<N, V>() where N: std::marker::Send, V: std::marker::Send { fn required<N, V>() where N: std::marker::Send, V: std::marker::Send, weir::config::Changes<N, V>: std::marker::Send {} required::<N, V>(); } };
const _: () = { fn pin<N, V>() where N: std::marker::Sync, V: std::marker::Sync { fn required<N, V>() where N: std::marker::Sync, V: std::marker::Sync, weir::config::Changes<N, V>: std::marker::Sync {} required::<N, V>(); } };
const _: () = { fn pin<N, V>() where N: std::marker::Unpin, V: std::marker::Unpin { fn required<N, V>() where N: std::marker::Unpin, V: std::marker::Unpin, weir::config::Changes<N, V>: std::marker::Unpin {} required::<N, V>(); } };
const _: () = { fn pin<N, V>() where N: std::panic::UnwindSafe, V: std::panic::UnwindSafe { fn required<N, V>() where N: std::panic::UnwindSafe, V: std::panic::UnwindSafe, weir::config::Changes<N, V>: std::panic::UnwindSafe {} required::<N, V>(); } };
const _: () = { fn pin<N, V>() where N: std::panic::RefUnwindSafe, V: std::panic::RefUnwindSafe { fn required<N, V>() where N: std::panic::RefUnwindSafe, V: std::panic::RefUnwindSafe, weir::config::Changes<N, V>: std::panic::RefUnwindSafe {} required::<N, V>(); } };
const _: () = { fn pin<N: std::clone::Clone, V: std::clone::Clone>() { fn required<N: std::clone::Clone, V: std::clone::Clone>() where weir::config::Changes<N, V>: std::clone::Clone {} required::<N, V>(); } };
const _: () = { fn pin<N: std::cmp::PartialEq, V: std::cmp::PartialEq>() { fn required<N: std::cmp::PartialEq, V: std::cmp::PartialEq>() where weir::config::Changes<N, V>: std::cmp::PartialEq {} required::<N, V>(); } };
const _: () = { fn pin<N: std::cmp::Eq, V: std::cmp::Eq>() { fn required<N: std::cmp::Eq, V: std::cmp::Eq>() where weir::config::Changes<N, V>: std::cmp::Eq {} required::<N, V>(); } };
const _: () = { fn pin<N: std::fmt::Debug, V>() { fn required<N: std::fmt::Debug, V>() where weir::config::Changes<N, V>: std::fmt::Debug {} required::<N, V>(); } };
const _: () = { fn pin<N, V>() { fn required<N, V>() where weir::config::Changes<N, V>: std::default::Default {} required::<N, V>(); } };

// weir::config::Circumstances
const _: () = { #[derive(Debug)] struct Program; impl weir::config::Circumstances for Program {
    fn header(self: &Self, _: &str) -> std::option::Option<std::borrow::Cow<'_, [u8]>> { unreachable!() }
    fn parameter(self: &Self, _: &str) -> std::option::Option<std::borrow::Cow<'_, [u8]>> { unreachable!() }
    fn capture(self: &Self, _: &str) -> std::option::Option<std::borrow::Cow<'_, [u8]>> { unreachable!() }
    fn claim(self: &Self, _: &str) -> std::option::Option<std::borrow::Cow<'_, [u8]>> { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::config::Circumstances) {} };

// weir::config::ClientAuth
const _: () = { fn pin(value: weir::config::ClientAuth) { match value { weir::config::ClientAuth::Required => {} weir::config::ClientAuth::Optional => {} } } };
const _: () = assert!(weir::config::ClientAuth::Required as i128 == 0 && weir::config::ClientAuth::Optional as i128 == 1);
const _: () = { fn pin() where weir::config::ClientAuth: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ClientAuthConfig
const _: () = { fn pin(value: weir::config::ClientAuthConfig) { let weir::config::ClientAuthConfig { ca, mode, forward } = value; let _: (std::path::PathBuf, weir::config::ClientAuth, bool) = (ca, mode, forward); } };
const _: () = { fn pin() where weir::config::ClientAuthConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ClientIpHeader
const _: () = { fn pin(value: weir::config::ClientIpHeader) { match value { weir::config::ClientIpHeader::XForwardedFor => {} weir::config::ClientIpHeader::Forwarded => {} } } };
const _: () = assert!(weir::config::ClientIpHeader::XForwardedFor as i128 == 0 && weir::config::ClientIpHeader::Forwarded as i128 == 1);
const _: () = { fn pin(a0: weir::config::ClientIpHeader) -> &'static str { <weir::config::ClientIpHeader>::name(a0) } };
const _: () = { fn pin() where weir::config::ClientIpHeader: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ClusterConfig
const _: () = { fn pin(value: weir::config::ClusterConfig) { let weir::config::ClusterConfig { id, gossip, advertise, seeds, dns, key_file, key, insecure_gossip, identity_secret, gossip_interval, join_grace } = value; let _: (std::string::String, std::net::SocketAddr, std::option::Option<std::net::SocketAddr>, std::vec::Vec<std::string::String>, std::vec::Vec<std::string::String>, std::option::Option<std::path::PathBuf>, std::option::Option<std::string::String>, bool, std::option::Option<std::string::String>, std::time::Duration, std::time::Duration) = (id, gossip, advertise, seeds, dns, key_file, key, insecure_gossip, identity_secret, gossip_interval, join_grace); } };
const _: () = { fn pin() where weir::config::ClusterConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Config
const _: () = { fn pin(value: weir::config::Config) { let weir::config::Config { node_id, listen, admin, cluster, sync, bounded, limits, consumer_groups, consumers, consumers_file, ratelimit, dns, upstreams, routing, routes, proxy, access_log, tracing, log, reload, kubernetes } = value; let _: (weir::replica::NodeId, std::vec::Vec<weir::config::ListenerConfig>, weir::config::AdminConfig, weir::config::ClusterConfig, weir::config::SyncConfig, weir::config::BoundedConfig, weir::config::LimitsConfig, std::vec::Vec<std::string::String>, std::vec::Vec<weir::consumers::Consumer>, std::option::Option<std::path::PathBuf>, weir::config::RatelimitConfig, weir::config::DnsConfig, std::vec::Vec<weir::config::UpstreamConfig>, weir::config::RoutingConfig, std::vec::Vec<weir::config::RouteConfig>, weir::config::ProxyConfig, weir::config::AccessLogConfig, weir::config::TracingConfig, weir::config::LogConfig, weir::config::ReloadConfig, weir::config::KubernetesConfig) = (node_id, listen, admin, cluster, sync, bounded, limits, consumer_groups, consumers, consumers_file, ratelimit, dns, upstreams, routing, routes, proxy, access_log, tracing, log, reload, kubernetes); } };
const _: () = { fn pin(a0: weir::config::Config, a1: weir::config::Config) -> std::result::Result<weir::config::Config, weir::config::ConfigErrors> { <weir::config::Config>::beside(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config) -> bool { <weir::config::Config>::is_bounded(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config) -> bool { <weir::config::Config>::counts_together(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config, a1: weir::limit::SyncMode) -> std::option::Option<std::string::String> { <weir::config::Config>::objection_to(a0, a1) } };
const _: () = { fn pin() { let _: &str = <weir::config::Config>::REQUEST_LIMIT_PREFIX; } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config) -> std::vec::Vec<weir::limit::Rule> { <weir::config::Config>::limiter_rules(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config) -> [u8; 16] { <weir::config::Config>::identity_key(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config) -> std::string::String { <weir::config::Config>::digest(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config) -> serde_json::Value { <weir::config::Config>::to_json(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config, a1: &[(std::string::String, weir::limit::Windows)], a2: weir::limit::SyncMode) -> std::option::Option<std::string::String> { <weir::config::Config>::objection_to_live(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config, a1: &weir::limit::Rule, a2: &[std::string::String], a3: weir::limit::SyncMode) -> std::result::Result<weir::limit::Windows, std::string::String> { <weir::config::Config>::check_windows_of(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config, a1: &weir::config::Config) -> std::vec::Vec<std::string::String> { <weir::config::Config>::needing_restart(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config) -> std::vec::Vec<std::path::PathBuf> { <weir::config::Config>::files_read_at_reload(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Config, a1: &weir::config::Layer) -> std::vec::Vec<weir::config::ConfigError> { <weir::config::Config>::warnings(a0, a1) } };
const _: () = { fn pin(a0: weir::config::Layer, a1: &weir::config::Surroundings) -> std::result::Result<weir::config::Config, weir::config::ConfigErrors> { <weir::config::Config>::resolve(a0, a1) } };
const _: () = { fn pin(a0: &str, a1: &str) -> std::result::Result<weir::config::Config, weir::config::ConfigErrors> { <weir::config::Config>::from_yaml(a0, a1) } };
const _: () = { fn pin() where weir::config::Config: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ConfigError
const _: () = { fn pin(value: weir::config::ConfigError) { let weir::config::ConfigError { origin, key, problem, remedy } = value; let _: (weir::config::Origin, std::string::String, std::string::String, std::string::String) = (origin, key, problem, remedy); } };
const _: () = { fn pin() where weir::config::ConfigError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where weir::config::ConfigErrors: std::convert::From<weir::config::ConfigError> {} };

// weir::config::ConfigErrors
const _: () = { fn pin(value: weir::config::ConfigErrors) {} };
const _: () = { fn pin<'this>(a0: &'this weir::config::ConfigErrors) -> &'this [weir::config::ConfigError] { <weir::config::ConfigErrors>::as_slice(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::ConfigErrors) -> usize { <weir::config::ConfigErrors>::omitted(a0) } };
const _: () = { fn pin() where weir::config::ConfigErrors: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::convert::From<weir::config::ConfigError> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::CorrelationId
const _: () = { fn pin(value: weir::config::CorrelationId) { let weir::config::CorrelationId { header, generator, echo } = value; let _: (http::header::HeaderName, weir::config::IdGenerator, bool) = (header, generator, echo); } };
const _: () = { fn pin() where weir::config::CorrelationId: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::CorsConfig
const _: () = { fn pin(value: weir::config::CorsConfig) { let weir::config::CorsConfig { origins, methods, headers, exposed_headers, credentials, max_age, private_network, preflight_continue } = value; let _: (weir::config::Origins, std::vec::Vec<http::Method>, std::option::Option<std::vec::Vec<http::header::HeaderName>>, std::vec::Vec<http::header::HeaderName>, bool, std::option::Option<std::time::Duration>, bool, bool) = (origins, methods, headers, exposed_headers, credentials, max_age, private_network, preflight_continue); } };
const _: () = { fn pin() where weir::config::CorsConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::DescriptorConfig
const _: () = { fn pin(value: weir::config::DescriptorConfig) { let weir::config::DescriptorConfig { key, value, limit, shadow, descriptors, options } = value; let _: (std::string::String, std::option::Option<std::string::String>, weir::config::DescriptorLimit, bool, std::vec::Vec<weir::config::DescriptorConfig>, weir::config::DescriptorOptions) = (key, value, limit, shadow, descriptors, options); } };
const _: () = { fn pin() where weir::config::DescriptorConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::DescriptorLimit
const _: () = { fn pin(value: weir::config::DescriptorLimit) { match value { weir::config::DescriptorLimit::None => {} weir::config::DescriptorLimit::Unlimited => {} weir::config::DescriptorLimit::Nothing { period, name } => { let _: (weir::limit::Period, std::option::Option<std::string::String>) = (period, name); } weir::config::DescriptorLimit::Rule { rule, name } => { let _: (std::boxed::Box<weir::limit::Rule>, std::option::Option<std::string::String>) = (rule, name); } } } };
const _: () = { fn pin() where weir::config::DescriptorLimit: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::DescriptorOptions
const _: () = { fn pin(value: weir::config::DescriptorOptions) { let weir::config::DescriptorOptions { quota_mode, share_threshold, replaces, .. } = value; let _: (bool, bool, std::vec::Vec<std::string::String>) = (quota_mode, share_threshold, replaces); } };
const _: () = { fn pin() where weir::config::DescriptorOptions: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::DnsConfig
const _: () = { fn pin(value: weir::config::DnsConfig) { let weir::config::DnsConfig { servers, ttl_min, ttl_max, srv } = value; let _: (std::vec::Vec<std::net::SocketAddr>, std::time::Duration, std::time::Duration, bool) = (servers, ttl_min, ttl_max, srv); } };
const _: () = { fn pin() where weir::config::DnsConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::DomainConfig
const _: () = { fn pin(value: weir::config::DomainConfig) { let weir::config::DomainConfig { name, descriptors } = value; let _: (std::string::String, std::vec::Vec<weir::config::DescriptorConfig>) = (name, descriptors); } };
const _: () = { fn pin(a0: &str) -> std::string::String { <weir::config::DomainConfig>::escape(a0) } };
const _: () = { fn pin() where weir::config::DomainConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::EjectionConfig
const _: () = { fn pin(value: weir::config::EjectionConfig) { let weir::config::EjectionConfig { failures, statuses, base_time, max_time, share_max_permille } = value; let _: (u32, std::vec::Vec<http::StatusCode>, std::time::Duration, std::time::Duration, u32) = (failures, statuses, base_time, max_time, share_max_permille); } };
const _: () = { fn pin() where weir::config::EjectionConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ExternalAuth
const _: () = { fn pin(value: weir::config::ExternalAuth) { let weir::config::ExternalAuth { upstream, path, method, timeout, copy_headers, sign_in, .. } = value; let _: (std::string::String, http::uri::PathAndQuery, http::Method, std::time::Duration, std::vec::Vec<http::header::HeaderName>, std::option::Option<std::string::String>) = (upstream, path, method, timeout, copy_headers, sign_in); } };
const _: () = { fn pin() where weir::config::ExternalAuth: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::FILE_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::config::FILE_BYTES_MAX; } };

// weir::config::FixedResponse
const _: () = { fn pin(value: weir::config::FixedResponse) { let weir::config::FixedResponse { status, body, content_type } = value; let _: (http::StatusCode, std::string::String, http::header::HeaderValue) = (status, body, content_type); } };
const _: () = { fn pin() where weir::config::FixedResponse: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Forward
const _: () = { fn pin(value: weir::config::Forward) { let weir::config::Forward { upstream, path, forwarded_prefix, host, headers, own_headers, query, response_timeout, total_timeout, mirrors } = value; let _: (std::string::String, std::option::Option<weir::config::PathChange>, bool, weir::config::UpstreamHost, weir::config::HeaderChanges, weir::config::HeaderChanges, weir::config::QueryChanges, std::option::Option<std::time::Duration>, std::option::Option<std::time::Duration>, std::vec::Vec<weir::config::Mirror>) = (upstream, path, forwarded_prefix, host, headers, own_headers, query, response_timeout, total_timeout, mirrors); } };
const _: () = { fn pin() where weir::config::Forward: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::GatewayServiceConfig
const _: () = { fn pin(value: weir::config::GatewayServiceConfig) { let weir::config::GatewayServiceConfig { kind, external_traffic_policy, load_balancer_class, source_ranges, annotations } = value; let _: (std::string::String, std::string::String, std::option::Option<std::string::String>, std::vec::Vec<ipnet::IpNet>, std::collections::BTreeMap<std::string::String, std::string::String>) = (kind, external_traffic_policy, load_balancer_class, source_ranges, annotations); } };
const _: () = { fn pin() where weir::config::GatewayServiceConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::HashBy
const _: () = { fn pin(value: weir::config::HashBy) { match value { weir::config::HashBy::Ip => {} weir::config::HashBy::Header { 0: f0 } => { let _: (http::header::HeaderName,) = (f0,); } weir::config::HashBy::Cookie { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::HashBy::Path => {} weir::config::HashBy::Query { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::HashBy::Consumer => {} weir::config::HashBy::FirstOf { 0: f0 } => { let _: (std::vec::Vec<weir::config::HashBy>,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::HashBy: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::config::NoBalance> {} };

// weir::config::HeaderCase
const _: () = { fn pin(value: weir::config::HeaderCase) { match value { weir::config::HeaderCase::Lower => {} weir::config::HeaderCase::Title => {} } } };
const _: () = assert!(weir::config::HeaderCase::Lower as i128 == 0 && weir::config::HeaderCase::Title as i128 == 1);
const _: () = { fn pin() where weir::config::HeaderCase: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::HeaderChanges
const _: () = { fn pin(value: weir::config::HeaderChanges) -> weir::config::Changes<http::header::HeaderName, http::header::HeaderValue> { value } };

// weir::config::HeaderMatch
const _: () = { fn pin(value: weir::config::HeaderMatch) { let weir::config::HeaderMatch { name, value } = value; let _: (http::header::HeaderName, weir::config::ValueMatch) = (name, value); } };
const _: () = { fn pin() where weir::config::HeaderMatch: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::HealthConfig
const _: () = { fn pin(value: weir::config::HealthConfig) { let weir::config::HealthConfig { path, host, statuses, interval, timeout, healthy_after, unhealthy_after } = value; let _: (std::string::String, std::option::Option<std::string::String>, std::vec::Vec<weir::config::StatusRange>, std::time::Duration, std::time::Duration, u32, u32) = (path, host, statuses, interval, timeout, healthy_after, unhealthy_after); } };
const _: () = { fn pin() where weir::config::HealthConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::HostMatch
const _: () = { fn pin(value: weir::config::HostMatch) { match value { weir::config::HostMatch::Exact { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::HostMatch::Below { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::HostMatch::Above { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::HostMatch::Child { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::HostMatch: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::IdGenerator
const _: () = { fn pin(value: weir::config::IdGenerator) { match value { weir::config::IdGenerator::Uuid => {} weir::config::IdGenerator::Counter => {} } } };
const _: () = assert!(weir::config::IdGenerator::Uuid as i128 == 0 && weir::config::IdGenerator::Counter as i128 == 1);
const _: () = { const fn pin(a0: weir::config::IdGenerator) -> &'static str { <weir::config::IdGenerator>::name(a0) } };
const _: () = { fn pin() where weir::config::IdGenerator: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::IpRestriction
const _: () = { fn pin(value: weir::config::IpRestriction) { let weir::config::IpRestriction { allow, deny, status, message } = value; let _: (std::vec::Vec<ipnet::IpNet>, std::vec::Vec<ipnet::IpNet>, http::StatusCode, std::string::String) = (allow, deny, status, message); } };
const _: () = { fn pin<'this>(a0: &'this weir::config::IpRestriction, a1: std::net::IpAddr) -> bool { <weir::config::IpRestriction>::admits(a0, a1) } };
const _: () = { fn pin() where weir::config::IpRestriction: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::KEPT_WINDOW_MIN
const _: () = { fn pin() { let _: std::time::Duration = weir::config::KEPT_WINDOW_MIN; } };

// weir::config::KubernetesConfig
const _: () = { fn pin(value: weir::config::KubernetesConfig) { let weir::config::KubernetesConfig { enabled, controller, take_over, instance, namespaces, writes, trial, external_names, nginx_config_map, default_certificate, copy, pod_labels, service } = value; let _: (bool, std::string::String, std::vec::Vec<std::string::String>, std::string::String, std::vec::Vec<std::string::String>, bool, bool, bool, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::option::Option<std::path::PathBuf>, std::collections::BTreeMap<std::string::String, std::string::String>, weir::config::GatewayServiceConfig) = (enabled, controller, take_over, instance, namespaces, writes, trial, external_names, nginx_config_map, default_certificate, copy, pod_labels, service); } };
const _: () = { fn pin() where weir::config::KubernetesConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::LONG_WINDOW
const _: () = { fn pin() { let _: std::time::Duration = weir::config::LONG_WINDOW; } };

// weir::config::Layer
const _: () = { fn pin(value: weir::config::Layer) {} };
const _: () = { fn pin<'this>(a0: &'this weir::config::Layer) -> std::option::Option<std::path::PathBuf> { <weir::config::Layer>::consumers_file(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::config::Layer, a1: &str, a2: &str) -> std::result::Result<(), weir::config::ConfigErrors> { <weir::config::Layer>::add_consumers(a0, a1, a2) } };
const _: () = { fn pin(a0: &str, a1: &str) -> std::result::Result<weir::config::Layer, weir::config::ConfigErrors> { <weir::config::Layer>::from_yaml(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::config::Layer, a1: &[&str], a2: weir::config::Origin, a3: &str) { <weir::config::Layer>::set(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::config::Layer, a1: &[&str], a2: &weir::config::Origin, a3: &[std::string::String]) { <weir::config::Layer>::set_list(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::config::Layer, a1: (weir::config::Origin, &[std::string::String]), a2: std::option::Option<(weir::config::Origin, &str)>) { <weir::config::Layer>::set_rule(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::config::Layer, a1: (weir::config::Origin, &[std::string::String]), a2: &[(&str, weir::config::Origin, &str)]) { <weir::config::Layer>::set_rule_with(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::config::Layer, a1: weir::config::Origin, a2: &[std::string::String]) { <weir::config::Layer>::set_upstream(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::config::Layer, a1: weir::config::Origin, a2: &str, a3: &str) { <weir::config::Layer>::refuse(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Layer, a1: &str) -> weir::config::Origin { <weir::config::Layer>::origin_of(a0, a1) } };
const _: () = { fn pin(a0: weir::config::Layer, a1: weir::config::Layer) -> weir::config::Layer { <weir::config::Layer>::over(a0, a1) } };
const _: () = { fn pin() where weir::config::Layer: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::LimitsConfig
const _: () = { fn pin(value: weir::config::LimitsConfig) { let weir::config::LimitsConfig { max_keys, headers, overflow, ip_prefixes, name_bytes, exempt, deny, snapshot, rules } = value; let _: (u32, weir::limit::HeaderSettings, weir::limit::Overflow, weir::limit::IpPrefixes, usize, std::vec::Vec<weir::limit::Who>, std::vec::Vec<weir::limit::Who>, std::option::Option<weir::config::SnapshotConfig>, std::vec::Vec<weir::limit::Rule>) = (max_keys, headers, overflow, ip_prefixes, name_bytes, exempt, deny, snapshot, rules); } };
const _: () = { fn pin() where weir::config::LimitsConfig: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ListenerConfig
const _: () = { fn pin(value: weir::config::ListenerConfig) { let weir::config::ListenerConfig { name, address, tls, proxy_protocol } = value; let _: (std::option::Option<std::string::String>, std::net::SocketAddr, std::option::Option<weir::config::TlsConfig>, bool) = (name, address, tls, proxy_protocol); } };
const _: () = { fn pin() where weir::config::ListenerConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::convert::From<std::net::SocketAddr> + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::LogConfig
const _: () = { fn pin(value: weir::config::LogConfig) { let weir::config::LogConfig { filter, json } = value; let _: (std::string::String, bool) = (filter, json); } };
const _: () = { fn pin() where weir::config::LogConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Mirror
const _: () = { fn pin(value: weir::config::Mirror) { let weir::config::Mirror { upstream, share_permille } = value; let _: (std::string::String, u32) = (upstream, share_permille); } };
const _: () = { fn pin() where weir::config::Mirror: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::NoBalance
const _: () = { fn pin(value: weir::config::NoBalance) { let weir::config::NoBalance = value; } };
const _: () = { fn pin() where weir::config::NoBalance: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Origin
const _: () = { fn pin(value: weir::config::Origin) { match value { weir::config::Origin::File { file, line, column } => { let _: (std::sync::Arc<str>, usize, usize) = (file, line, column); } weir::config::Origin::Object { 0: f0 } => { let _: (std::sync::Arc<str>,) = (f0,); } weir::config::Origin::Flag { flag, variable } => { let _: (&'static str, &'static str) = (flag, variable); } weir::config::Origin::Variable { 0: f0 } => { let _: (std::borrow::Cow<'static, str>,) = (f0,); } weir::config::Origin::HostName => {} weir::config::Origin::Nowhere => {} } } };
const _: () = { fn pin() where weir::config::Origin: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::OriginMatch
const _: () = { fn pin(value: weir::config::OriginMatch) { match value { weir::config::OriginMatch::Exact { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::OriginMatch::Regex { 0: f0 } => { let _: (weir::config::Pattern,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::OriginMatch: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Origins
const _: () = { fn pin(value: weir::config::Origins) { match value { weir::config::Origins::Any => {} weir::config::Origins::These { 0: f0 } => { let _: (std::vec::Vec<weir::config::OriginMatch>,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::Origins: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::PartAction
const _: () = { fn pin(value: weir::config::PartAction) { match value { weir::config::PartAction::Forward { 0: f0 } => { let _: (weir::config::Forward,) = (f0,); } weir::config::PartAction::Refuse { 0: f0 } => { let _: (http::StatusCode,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::PartAction: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::PathChange
const _: () = { fn pin(value: weir::config::PathChange) { match value { weir::config::PathChange::Prefix { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::PathChange::Full { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::PathChange::Regex { 0: f0, 1: f1 } => { let _: (weir::config::Pattern, weir::config::Replacement) = (f0, f1); } } } };
const _: () = { fn pin() { let _: &str = <weir::config::PathChange>::REST; } };
const _: () = { fn pin() where weir::config::PathChange: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::PathMatch
const _: () = { fn pin(value: weir::config::PathMatch) { match value { weir::config::PathMatch::Exact { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::PathMatch::Prefix { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::PathMatch::Start { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::PathMatch::Regex { 0: f0 } => { let _: (weir::config::Pattern,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::PathMatch: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Pattern
const _: () = { fn pin(value: weir::config::Pattern) {} };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::config::Pattern, weir::config::PatternError> { <weir::config::Pattern>::try_new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Pattern) -> &'this str { <weir::config::Pattern>::as_str(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Pattern, a1: &[u8]) -> bool { <weir::config::Pattern>::matches(a0, a1) } };
const _: () = { fn pin<'t, 'this>(a0: &'this weir::config::Pattern, a1: &'t str, a2: &str) -> std::option::Option<&'t str> { <weir::config::Pattern>::capture(a0, a1, a2) } };
const _: () = { fn pin() where weir::config::Pattern: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::PatternError
const _: () = { fn pin(value: weir::config::PatternError) {} };
const _: () = { fn pin() where weir::config::PatternError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::PemSource
const _: () = { fn pin<'c>(value: weir::config::PemSource<'c>) { match value { weir::config::PemSource::File { 0: f0 } => { let _: (&'c std::path::Path,) = (f0,); } weir::config::PemSource::Text { 0: f0 } => { let _: (&'c str,) = (f0,); } } } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::marker::Send {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::cmp::PartialEq {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::cmp::Eq {} required(); } };
const _: () = { fn pin<'c>() { fn required<'c>() where weir::config::PemSource<'c>: std::convert::From<&'c std::path::Path> {} required(); } };
const _: () = { fn pin() where weir::config::PemSource<'static>: std::fmt::Debug {} };

// weir::config::ProxyConfig
const _: () = { fn pin(value: weir::config::ProxyConfig) { let weir::config::ProxyConfig { workers, request_line_bytes_max, header_bytes_max, headers_max, body_bytes_max, header_read_timeout, body_timeout, body_rate_min, discard_timeout, send_timeout, send_rate_min, keep_alive_timeout, tunnel_timeout, connections_max, connections_per_client_max, memory_bytes_max, trusted_proxies, client_ip_header, drain_delay, drain_timeout, header_case, request_via, debug_headers } = value; let _: (usize, usize, usize, usize, std::option::Option<u64>, std::time::Duration, std::time::Duration, u32, std::time::Duration, std::time::Duration, u32, std::time::Duration, std::time::Duration, usize, std::option::Option<usize>, std::option::Option<u64>, std::vec::Vec<ipnet::IpNet>, weir::config::ClientIpHeader, std::time::Duration, std::time::Duration, weir::config::HeaderCase, bool, bool) = (workers, request_line_bytes_max, header_bytes_max, headers_max, body_bytes_max, header_read_timeout, body_timeout, body_rate_min, discard_timeout, send_timeout, send_rate_min, keep_alive_timeout, tunnel_timeout, connections_max, connections_per_client_max, memory_bytes_max, trusted_proxies, client_ip_header, drain_delay, drain_timeout, header_case, request_via, debug_headers); } };
const _: () = { fn pin() where weir::config::ProxyConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::QueryChanges
const _: () = { fn pin(value: weir::config::QueryChanges) -> weir::config::Changes<std::string::String, std::string::String> { value } };

// weir::config::QueryMatch
const _: () = { fn pin(value: weir::config::QueryMatch) { let weir::config::QueryMatch { name, value } = value; let _: (std::string::String, weir::config::ValueMatch) = (name, value); } };
const _: () = { fn pin() where weir::config::QueryMatch: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RatelimitConfig
const _: () = { fn pin(value: weir::config::RatelimitConfig) { let weir::config::RatelimitConfig { listen, token, insecure, domains } = value; let _: (std::option::Option<std::net::SocketAddr>, std::option::Option<std::string::String>, bool, std::vec::Vec<weir::config::DomainConfig>) = (listen, token, insecure, domains); } };
const _: () = { fn pin() where weir::config::RatelimitConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Redirect
const _: () = { fn pin(value: weir::config::Redirect) { let weir::config::Redirect { status, scheme, host, port, path } = value; let _: (http::StatusCode, std::option::Option<weir::config::UrlScheme>, std::option::Option<std::string::String>, std::option::Option<u16>, std::option::Option<weir::config::PathChange>) = (status, scheme, host, port, path); } };
const _: () = { fn pin() where weir::config::Redirect: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ReloadConfig
const _: () = { fn pin(value: weir::config::ReloadConfig) { let weir::config::ReloadConfig { interval } = value; let _: (std::option::Option<std::time::Duration>,) = (interval,); } };
const _: () = { fn pin() where weir::config::ReloadConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Replacement
const _: () = { fn pin(value: weir::config::Replacement) {} };
const _: () = { fn pin(a0: &str, a1: &weir::config::Pattern) -> std::result::Result<weir::config::Replacement, weir::config::PatternError> { <weir::config::Replacement>::try_new(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Replacement) -> &'this str { <weir::config::Replacement>::as_str(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Replacement, a1: &weir::config::Pattern, a2: &str) -> std::option::Option<std::string::String> { <weir::config::Replacement>::expand(a0, a1, a2) } };
const _: () = { fn pin<'w, 'this>(a0: &'this weir::config::Replacement, a1: &weir::config::Pattern, a2: &str, a3: impl std::ops::Fn(std::ops::Range<usize>) -> &'w str) -> std::option::Option<std::string::String> { <weir::config::Replacement>::expand_with(a0, a1, a2, a3) } };
const _: () = { fn pin() where weir::config::Replacement: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ResponseChanges
const _: () = { fn pin(value: weir::config::ResponseChanges) { let weir::config::ResponseChanges { headers, always } = value; let _: (weir::config::HeaderChanges, bool) = (headers, always); } };
const _: () = { fn pin() where weir::config::ResponseChanges: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RetryConfig
const _: () = { fn pin(value: weir::config::RetryConfig) { let weir::config::RetryConfig { tries, on_reset, on_statuses, body_bytes_max, budget_permille, budget_min } = value; let _: (u32, bool, std::vec::Vec<http::StatusCode>, usize, u32, u32) = (tries, on_reset, on_statuses, body_bytes_max, budget_permille, budget_min); } };
const _: () = { fn pin() where weir::config::RetryConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RouteAction
const _: () = { fn pin(value: weir::config::RouteAction) { match value { weir::config::RouteAction::Forward { 0: f0 } => { let _: (weir::config::Forward,) = (f0,); } weir::config::RouteAction::Split { 0: f0 } => { let _: (std::vec::Vec<weir::config::RoutePart>,) = (f0,); } weir::config::RouteAction::Redirect { 0: f0 } => { let _: (weir::config::Redirect,) = (f0,); } weir::config::RouteAction::Respond { 0: f0 } => { let _: (weir::config::FixedResponse,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::RouteAction: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RouteConfig
const _: () = { fn pin(value: weir::config::RouteConfig) { let weir::config::RouteConfig { name, hosts, listeners, matches, action, auth, response_headers, terms } = value; let _: (std::string::String, std::vec::Vec<weir::config::HostMatch>, std::vec::Vec<std::string::String>, std::vec::Vec<weir::config::RouteMatch>, weir::config::RouteAction, std::option::Option<weir::consumers::AuthConfig>, weir::config::ResponseChanges, weir::config::RouteTerms) = (name, hosts, listeners, matches, action, auth, response_headers, terms); } };
const _: () = { fn pin<'this>(a0: &'this weir::config::RouteConfig) -> std::option::Option<&'this str> { <weir::config::RouteConfig>::upstream(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::RouteConfig) -> impl std::iter::Iterator<Item = &'this str> { <weir::config::RouteConfig>::upstreams(a0) } };
const _: () = { fn pin() where weir::config::RouteConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RouteMatch
const _: () = { fn pin(value: weir::config::RouteMatch) { let weir::config::RouteMatch { path, methods, headers, query, scheme, priority } = value; let _: (weir::config::PathMatch, std::vec::Vec<http::Method>, std::vec::Vec<weir::config::HeaderMatch>, std::vec::Vec<weir::config::QueryMatch>, std::option::Option<weir::config::UrlScheme>, u16) = (path, methods, headers, query, scheme, priority); } };
const _: () = { fn pin() where weir::config::RouteMatch: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RoutePart
const _: () = { fn pin(value: weir::config::RoutePart) { let weir::config::RoutePart { weight, action } = value; let _: (u32, weir::config::PartAction) = (weight, action); } };
const _: () = { fn pin() where weir::config::RoutePart: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RouteTerms
const _: () = { fn pin(value: weir::config::RouteTerms) { let weir::config::RouteTerms { cors, ip_restriction, user_agents, body_bytes_max, correlation_id, external_auth, basic_auth, session_cookie, tls_passthrough } = value; let _: (std::option::Option<weir::config::CorsConfig>, std::option::Option<weir::config::IpRestriction>, std::option::Option<weir::config::UserAgents>, std::option::Option<u64>, std::option::Option<weir::config::CorrelationId>, std::option::Option<weir::config::ExternalAuth>, std::option::Option<weir::config::BasicAuth>, std::option::Option<weir::config::SessionCookie>, bool) = (cors, ip_restriction, user_agents, body_bytes_max, correlation_id, external_auth, basic_auth, session_cookie, tls_passthrough); } };
const _: () = { fn pin() where weir::config::RouteTerms: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::RoutingConfig
const _: () = { fn pin(value: weir::config::RoutingConfig) { let weir::config::RoutingConfig { escaped_slashes } = value; let _: (weir::path::EscapedSlashes,) = (escaped_slashes,); } };
const _: () = { fn pin() where weir::config::RoutingConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::SessionCookie
const _: () = { fn pin(value: weir::config::SessionCookie) { let weir::config::SessionCookie { name, attributes, .. } = value; let _: (std::string::String, std::string::String) = (name, attributes); } };
const _: () = { fn pin() where weir::config::SessionCookie: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::SnapshotConfig
const _: () = { fn pin(value: weir::config::SnapshotConfig) { let weir::config::SnapshotConfig { path, interval } = value; let _: (std::path::PathBuf, std::time::Duration) = (path, interval); } };
const _: () = { fn pin() where weir::config::SnapshotConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::StatusRange
const _: () = { fn pin(value: weir::config::StatusRange) { let weir::config::StatusRange { first, last } = value; let _: (u16, u16) = (first, last); } };
const _: () = { fn pin(a0: weir::config::StatusRange, a1: http::StatusCode) -> bool { <weir::config::StatusRange>::contains(a0, a1) } };
const _: () = { fn pin() where weir::config::StatusRange: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Surroundings
const _: () = { fn pin(value: weir::config::Surroundings) { let weir::config::Surroundings { pod_name, pod_ip, host_name, processors, services } = value; let _: (std::option::Option<std::string::String>, std::option::Option<std::net::IpAddr>, std::option::Option<std::string::String>, std::option::Option<usize>, bool) = (pod_name, pod_ip, host_name, processors, services); } };
const _: () = { fn pin() where weir::config::Surroundings: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::SyncConfig
const _: () = { fn pin(value: weir::config::SyncConfig) { let weir::config::SyncConfig { mode, tick, significance, min_replicas, datagram_bytes, frame_version, max_clock_skew, audit, confirmation_wait } = value; let _: (weir::limit::SyncMode, std::time::Duration, weir::limit::significance::Significance, u32, usize, u8, std::time::Duration, bool, std::time::Duration) = (mode, tick, significance, min_replicas, datagram_bytes, frame_version, max_clock_skew, audit, confirmation_wait); } };
const _: () = { fn pin() where weir::config::SyncConfig: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Target
const _: () = { fn pin(value: weir::config::Target) { let weir::config::Target { tls, host, port, base_path, weight, service } = value; let _: (bool, std::string::String, u16, std::string::String, u32, std::option::Option<std::string::String>) = (tls, host, port, base_path, weight, service); } };
const _: () = { fn pin() where weir::config::Target: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::Template
const _: () = { fn pin(value: weir::config::Template) {} };
const _: () = { fn pin(a0: &str) -> std::result::Result<std::option::Option<weir::config::Template>, std::string::String> { <weir::config::Template>::parse(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Template, a1: &impl weir::config::Circumstances) -> std::vec::Vec<u8> { <weir::config::Template>::work_out(a0, a1) } };
const _: () = { fn pin() where weir::config::Template: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::TlsConfig
const _: () = { fn pin(value: weir::config::TlsConfig) { let weir::config::TlsConfig { certificates, min_version, client_auth } = value; let _: (std::vec::Vec<weir::config::CertificateConfig>, weir::config::TlsVersion, std::option::Option<weir::config::ClientAuthConfig>) = (certificates, min_version, client_auth); } };
const _: () = { fn pin() where weir::config::TlsConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::TlsVersion
const _: () = { fn pin(value: weir::config::TlsVersion) { match value { weir::config::TlsVersion::Tls12 => {} weir::config::TlsVersion::Tls13 => {} } } };
const _: () = assert!(weir::config::TlsVersion::Tls12 as i128 == 0 && weir::config::TlsVersion::Tls13 as i128 == 1);
const _: () = { fn pin() where weir::config::TlsVersion: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::TracingConfig
const _: () = { fn pin(value: weir::config::TracingConfig) { let weir::config::TracingConfig { endpoint, sample_permille } = value; let _: (std::option::Option<std::string::String>, u32) = (endpoint, sample_permille); } };
const _: () = { fn pin() where weir::config::TracingConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::UpstreamConfig
const _: () = { fn pin(value: weir::config::UpstreamConfig) { let weir::config::UpstreamConfig { name, targets, protocol, balance, connect_timeout, response_timeout, idle_timeout, total_timeout, idle_connections, idle_connection_timeout, connections_max, pending_max, pending_timeout, slow_start, retries, ejection, health, tls } = value; let _: (std::string::String, std::vec::Vec<weir::config::Target>, weir::config::UpstreamProtocol, weir::config::Balance, std::time::Duration, std::time::Duration, std::time::Duration, std::option::Option<std::time::Duration>, usize, std::option::Option<std::time::Duration>, u32, u32, std::time::Duration, std::time::Duration, weir::config::RetryConfig, weir::config::EjectionConfig, std::option::Option<weir::config::HealthConfig>, weir::config::UpstreamTls) = (name, targets, protocol, balance, connect_timeout, response_timeout, idle_timeout, total_timeout, idle_connections, idle_connection_timeout, connections_max, pending_max, pending_timeout, slow_start, retries, ejection, health, tls); } };
const _: () = { fn pin() where weir::config::UpstreamConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::UpstreamHost
const _: () = { fn pin(value: weir::config::UpstreamHost) { match value { weir::config::UpstreamHost::Preserved => {} weir::config::UpstreamHost::Target => {} weir::config::UpstreamHost::Fixed { 0: f0 } => { let _: (http::header::HeaderValue,) = (f0,); } } } };
const _: () = { fn pin() where weir::config::UpstreamHost: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::UpstreamProtocol
const _: () = { fn pin(value: weir::config::UpstreamProtocol) { match value { weir::config::UpstreamProtocol::Http1 => {} weir::config::UpstreamProtocol::Http2 => {} weir::config::UpstreamProtocol::Auto => {} } } };
const _: () = assert!(weir::config::UpstreamProtocol::Http1 as i128 == 0 && weir::config::UpstreamProtocol::Http2 as i128 == 1 && weir::config::UpstreamProtocol::Auto as i128 == 2);
const _: () = { fn pin() where weir::config::UpstreamProtocol: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::UpstreamTls
const _: () = { fn pin(value: weir::config::UpstreamTls) { let weir::config::UpstreamTls { ca_file, server_name, certificate, key, insecure_accept_any_certificate } = value; let _: (std::option::Option<std::path::PathBuf>, std::option::Option<std::string::String>, std::option::Option<std::path::PathBuf>, std::option::Option<std::path::PathBuf>, bool) = (ca_file, server_name, certificate, key, insecure_accept_any_certificate); } };
const _: () = { fn pin() where weir::config::UpstreamTls: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::UrlScheme
const _: () = { fn pin(value: weir::config::UrlScheme) { match value { weir::config::UrlScheme::Http => {} weir::config::UrlScheme::Https => {} } } };
const _: () = assert!(weir::config::UrlScheme::Http as i128 == 0 && weir::config::UrlScheme::Https as i128 == 1);
const _: () = { const fn pin(a0: weir::config::UrlScheme) -> &'static str { <weir::config::UrlScheme>::as_str(a0) } };
const _: () = { const fn pin(a0: weir::config::UrlScheme) -> u16 { <weir::config::UrlScheme>::port(a0) } };
const _: () = { fn pin() where weir::config::UrlScheme: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::UserAgents
const _: () = { fn pin(value: weir::config::UserAgents) { let weir::config::UserAgents { allow, deny, deny_robots } = value; let _: (std::vec::Vec<weir::config::AgentPattern>, std::vec::Vec<weir::config::AgentPattern>, bool) = (allow, deny, deny_robots); } };
const _: () = { fn pin<'this>(a0: &'this weir::config::UserAgents, a1: &[u8]) -> bool { <weir::config::UserAgents>::admits(a0, a1) } };
const _: () = { fn pin() where weir::config::UserAgents: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::ValueMatch
const _: () = { fn pin(value: weir::config::ValueMatch) { match value { weir::config::ValueMatch::Present => {} weir::config::ValueMatch::Exact { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::config::ValueMatch::Regex { 0: f0 } => { let _: (weir::config::Pattern,) = (f0,); } } } };
const _: () = { fn pin<'this>(a0: &'this weir::config::ValueMatch, a1: &[u8]) -> bool { <weir::config::ValueMatch>::accepts(a0, a1) } };
const _: () = { fn pin() where weir::config::ValueMatch: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::WithoutShare
const _: () = { fn pin(value: weir::config::WithoutShare) { match value { weir::config::WithoutShare::Deny => {} weir::config::WithoutShare::Gossip => {} weir::config::WithoutShare::Local => {} } } };
const _: () = assert!(weir::config::WithoutShare::Deny as i128 == 0 && weir::config::WithoutShare::Gossip as i128 == 1 && weir::config::WithoutShare::Local as i128 == 2);
const _: () = { fn pin(a0: weir::config::WithoutShare) -> std::option::Option<weir::limit::SyncMode> { <weir::config::WithoutShare>::fallback(a0) } };
const _: () = { fn pin() where weir::config::WithoutShare: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::arguments
const _: () = { fn pin() -> &'static [weir::config::Argument] { weir::config::arguments() } };

// weir::config::clash
const _: () = { fn pin(a0: std::net::SocketAddr, a1: std::net::SocketAddr) -> bool { weir::config::clash(a0, a1) } };

// weir::config::has_other_identities
const _: () = { fn pin(a0: &str, a1: &str) -> bool { weir::config::has_other_identities(a0, a1) } };

// weir::config::json_schema
const _: () = { fn pin() -> serde_json::Value { weir::config::json_schema() } };

// weir::config::nearest
const _: () = { fn pin<'a>(a0: &str, a1: impl std::iter::IntoIterator<Item = &'a str>) -> std::option::Option<&'a str> { weir::config::nearest(a0, a1) } };

// weir::config::plain_beginning
const _: () = { fn pin(a0: &str) -> std::string::String { weir::config::plain_beginning(a0) } };

// weir::config::refused_header
const _: () = { fn pin(a0: &str, a1: &str) -> std::option::Option<std::string::String> { weir::config::refused_header(a0, a1) } };

// weir::config::rule_object_schema
const _: () = { fn pin() -> serde_json::Value { weir::config::rule_object_schema() } };

// weir::config::rule_of_object
const _: () = { fn pin(a0: &weir::config::Origin, a1: &serde_json::Value) -> crate::unnamed::settings::Item { weir::config::rule_of_object(a0, a1) } };

// weir::consumers::Access
const _: () = { fn pin(value: weir::consumers::Access) {} };
const _: () = { fn pin(a0: &[weir::limit::Who], a1: &[weir::limit::Who], a2: &weir::consumers::Directory) -> weir::consumers::Access { <weir::consumers::Access>::new(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Access, a1: &weir::consumers::Caller<'_>) -> bool { <weir::consumers::Access>::admits(a0, a1) } };
const _: () = { fn pin() where weir::consumers::Access: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::AuthConfig
const _: () = { fn pin(value: weir::consumers::AuthConfig) { let weir::consumers::AuthConfig { from, each_kind, hide_credentials, anonymous, tokens, allow, deny, options_pass } = value; let _: (std::vec::Vec<weir::consumers::Source>, bool, bool, std::option::Option<std::string::String>, weir::consumers::TokenTerms, std::vec::Vec<weir::limit::Who>, std::vec::Vec<weir::limit::Who>, bool) = (from, each_kind, hide_credentials, anonymous, tokens, allow, deny, options_pass); } };
const _: () = { fn pin(a0: std::vec::Vec<weir::consumers::Source>) -> weir::consumers::AuthConfig { <weir::consumers::AuthConfig>::new(a0) } };
const _: () = { fn pin() where weir::consumers::AuthConfig: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::CREDENTIAL_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::consumers::CREDENTIAL_BYTES_MAX; } };

// weir::consumers::Caller
const _: () = { fn pin<'d>(value: weir::consumers::Caller<'d>) { let weir::consumers::Caller { consumer, .. } = value; let _: (&'d weir::consumers::Known,) = (consumer,); } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Caller<'_>) -> std::option::Option<&'this weir::consumers::CredentialHash> { <weir::consumers::Caller<'_>>::credential(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Caller<'_>, a1: &str) -> std::option::Option<&'this str> { <weir::consumers::Caller<'_>>::claim(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Caller<'_>) -> bool { <weir::consumers::Caller<'_>>::is_anonymous(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Caller<'_>, a1: &mut http::header::HeaderMap) { <weir::consumers::Caller<'_>>::announce(a0, a1) } };
const _: () = { fn pin<'d>() { fn required<'d>() where weir::consumers::Caller<'d>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'d>() { fn required<'d>() where weir::consumers::Caller<'d>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'d>() { fn required<'d>() where weir::consumers::Caller<'d>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'d>() { fn required<'d>() where weir::consumers::Caller<'d>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'d>() { fn required<'d>() where weir::consumers::Caller<'d>: std::fmt::Debug {} required(); } };

// weir::consumers::Callers
const _: () = { fn pin(value: weir::consumers::Callers) {} };
const _: () = { fn pin(a0: &[weir::limit::Who], a1: &weir::consumers::Directory) -> weir::consumers::Callers { <weir::consumers::Callers>::new(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Callers, a1: &weir::consumers::Caller<'_>) -> bool { <weir::consumers::Callers>::has(a0, a1) } };
const _: () = { fn pin() where weir::consumers::Callers: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Claims
const _: () = { fn pin(value: weir::consumers::Claims) {} };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Claims, a1: &str) -> std::option::Option<&'this str> { <weir::consumers::Claims>::get(a0, a1) } };
const _: () = { fn pin() where weir::consumers::Claims: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Consumer
const _: () = { fn pin(value: weir::consumers::Consumer) { let weir::consumers::Consumer { name, id, custom_id, groups, credentials, issuers } = value; let _: (std::string::String, std::option::Option<std::string::String>, std::option::Option<std::string::String>, std::vec::Vec<std::string::String>, std::vec::Vec<weir::consumers::Credential>, std::vec::Vec<weir::consumers::Issuer>) = (name, id, custom_id, groups, credentials, issuers); } };
const _: () = { fn pin() where weir::consumers::Consumer: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Credential
const _: () = { fn pin(value: weir::consumers::Credential) { let weir::consumers::Credential { kind, hash } = value; let _: (weir::consumers::CredentialKind, weir::consumers::CredentialHash) = (kind, hash); } };
const _: () = { fn pin() where weir::consumers::Credential: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::CredentialHash
const _: () = { fn pin(value: weir::consumers::CredentialHash) {} };
const _: () = { fn pin(a0: &[u8]) -> weir::consumers::CredentialHash { <weir::consumers::CredentialHash>::of_key(a0) } };
const _: () = { fn pin(a0: &str, a1: &str) -> weir::consumers::CredentialHash { <weir::consumers::CredentialHash>::of_password(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::CredentialHash, a1: &weir::consumers::CredentialHash) -> bool { <weir::consumers::CredentialHash>::matches(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::CredentialHash) -> &'this [u8; 32] { <weir::consumers::CredentialHash>::bytes(a0) } };
const _: () = { fn pin() where weir::consumers::CredentialHash: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::consumers::NoHash> {} };

// weir::consumers::CredentialKind
const _: () = { fn pin(value: weir::consumers::CredentialKind) { match value { weir::consumers::CredentialKind::Key => {} weir::consumers::CredentialKind::Basic { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::consumers::CredentialKind: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Directory
const _: () = { fn pin(value: weir::consumers::Directory) {} };
const _: () = { fn pin(a0: &[weir::consumers::Consumer]) -> weir::consumers::Directory { <weir::consumers::Directory>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Directory) -> std::vec::Vec<std::sync::Arc<weir::consumers::PublishedKeys>> { <weir::consumers::Directory>::published(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::consumers::Directory, a1: &weir::consumers::Directory) { <weir::consumers::Directory>::take_over(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Directory, a1: &str) -> std::option::Option<usize> { <weir::consumers::Directory>::consumer(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Directory, a1: &str) -> std::option::Option<usize> { <weir::consumers::Directory>::group(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Directory, a1: usize) -> std::option::Option<weir::consumers::Caller<'this>> { <weir::consumers::Directory>::anonymous(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Directory, a1: &[weir::consumers::Source], a2: &http::header::HeaderMap, a3: &str) -> std::result::Result<weir::consumers::Caller<'this>, weir::consumers::Unproven> { <weir::consumers::Directory>::identify(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Directory, a1: &[weir::consumers::Source], a2: weir::consumers::Presentation<'_>) -> std::result::Result<weir::consumers::Caller<'this>, weir::consumers::Unproven> { <weir::consumers::Directory>::prove(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Directory, a1: &[weir::consumers::Source], a2: weir::consumers::Presentation<'_>) -> std::result::Result<weir::consumers::Caller<'this>, weir::consumers::Rejection> { <weir::consumers::Directory>::authenticate(a0, a1, a2) } };
const _: () = { fn pin() where weir::consumers::Directory: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::DiscoveryError
const _: () = { fn pin(value: weir::consumers::DiscoveryError) { match value { weir::consumers::DiscoveryError::Invalid => {} weir::consumers::DiscoveryError::OtherIssuer { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::consumers::DiscoveryError::Insecure => {} _ => {} } } };
const _: () = { fn pin() where weir::consumers::DiscoveryError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::FIELDS
const _: () = { fn pin() { let _: [http::header::HeaderName; 6] = weir::consumers::FIELDS; } };

// weir::consumers::FetchOptions
const _: () = { fn pin(value: weir::consumers::FetchOptions) {} };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::FetchOptions) -> bool { <weir::consumers::FetchOptions>::is_discovery(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::FetchOptions) -> std::option::Option<&'this std::path::Path> { <weir::consumers::FetchOptions>::ca(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::FetchOptions) -> std::option::Option<&'this std::path::Path> { <weir::consumers::FetchOptions>::bearer_token_file(a0) } };
const _: () = { fn pin() where weir::consumers::FetchOptions: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::HtpasswdError
const _: () = { fn pin(value: weir::consumers::HtpasswdError) { match value { weir::consumers::HtpasswdError::Syntax => {} weir::consumers::HtpasswdError::Unsupported => {} weir::consumers::HtpasswdError::Malformed => {} weir::consumers::HtpasswdError::TooExpensive => {} _ => {} } } };
const _: () = { fn pin() where weir::consumers::HtpasswdError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::HtpasswdUser
const _: () = { fn pin(value: weir::consumers::HtpasswdUser) {} };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::HtpasswdUser) -> &'this str { <weir::consumers::HtpasswdUser>::name(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::HtpasswdUser) -> &'this str { <weir::consumers::HtpasswdUser>::hash(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::HtpasswdUser, a1: &[u8]) -> bool { <weir::consumers::HtpasswdUser>::verify(a0, a1) } };
const _: () = { fn pin() where weir::consumers::HtpasswdUser: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::consumers::HtpasswdError> {} };

// weir::consumers::Issuer
const _: () = { fn pin(value: weir::consumers::Issuer) { let weir::consumers::Issuer { name, keys, published, algorithm, audiences, claims, fetch } = value; let _: (std::string::String, std::vec::Vec<weir::consumers::TokenKey>, std::option::Option<weir::consumers::KeysUrl>, std::option::Option<&'static str>, std::vec::Vec<std::string::String>, std::vec::Vec<weir::consumers::RequiredClaim>, weir::consumers::FetchOptions) = (name, keys, published, algorithm, audiences, claims, fetch); } };
const _: () = { fn pin() where weir::consumers::Issuer: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::KeysUrl
const _: () = { fn pin(value: weir::consumers::KeysUrl) { let weir::consumers::KeysUrl { tls, host, port, path } = value; let _: (bool, std::string::String, u16, http::uri::PathAndQuery) = (tls, host, port, path); } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::KeysUrl) -> std::string::String { <weir::consumers::KeysUrl>::authority(a0) } };
const _: () = { fn pin() where weir::consumers::KeysUrl: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::consumers::NoKeysUrl> {} };

// weir::consumers::Known
const _: () = { fn pin(value: weir::consumers::Known) { let weir::consumers::Known { place, name, groups, .. } = value; let _: (usize, std::string::String, smallvec::SmallVec<[usize; 4]>) = (place, name, groups); } };
const _: () = { fn pin() where weir::consumers::Known: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::NoHash
const _: () = { fn pin(value: weir::consumers::NoHash) { let weir::consumers::NoHash = value; } };
const _: () = { fn pin() where weir::consumers::NoHash: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::NoKey
const _: () = { fn pin(value: weir::consumers::NoKey) { match value { weir::consumers::NoKey::Garbled => {} weir::consumers::NoKey::Unreadable => {} weir::consumers::NoKey::Private => {} weir::consumers::NoKey::Short => {} weir::consumers::NoKey::Curve => {} } } };
const _: () = assert!(weir::consumers::NoKey::Garbled as i128 == 0 && weir::consumers::NoKey::Unreadable as i128 == 1 && weir::consumers::NoKey::Private as i128 == 2 && weir::consumers::NoKey::Short as i128 == 3 && weir::consumers::NoKey::Curve as i128 == 4);
const _: () = { fn pin() where weir::consumers::NoKey: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::NoKeys
const _: () = { fn pin(value: weir::consumers::NoKeys) { let weir::consumers::NoKeys = value; } };
const _: () = { fn pin() where weir::consumers::NoKeys: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::NoKeysUrl
const _: () = { fn pin(value: weir::consumers::NoKeysUrl) { let weir::consumers::NoKeysUrl = value; } };
const _: () = { fn pin() where weir::consumers::NoKeysUrl: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::NoSource
const _: () = { fn pin(value: weir::consumers::NoSource) { let weir::consumers::NoSource = value; } };
const _: () = { fn pin() where weir::consumers::NoSource: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Presentation
const _: () = { fn pin<'r>(value: weir::consumers::Presentation<'r>) { let weir::consumers::Presentation { headers, query, tokens } = value; let _: (&'r http::header::HeaderMap, &'r str, std::option::Option<(&'r weir::consumers::TokenTerms, weir::limit::UnixMillis)>) = (headers, query, tokens); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::marker::Send {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::consumers::Presentation<'r>: std::fmt::Debug {} required(); } };

// weir::consumers::Presented
const _: () = { fn pin(value: weir::consumers::Presented) { match value { weir::consumers::Presented::Nothing => {} weir::consumers::Presented::Unusable => {} weir::consumers::Presented::Key { 0: f0 } => { let _: (weir::consumers::CredentialHash,) = (f0,); } weir::consumers::Presented::Basic { 0: f0 } => { let _: (weir::consumers::CredentialHash,) = (f0,); } } } };
const _: () = { fn pin() where weir::consumers::Presented: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::PublishedKeys
const _: () = { fn pin(value: weir::consumers::PublishedKeys) {} };
const _: () = { fn pin(a0: &weir::consumers::KeysUrl) -> std::sync::Arc<weir::consumers::PublishedKeys> { <weir::consumers::PublishedKeys>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::PublishedKeys) -> &'this weir::consumers::KeysUrl { <weir::consumers::PublishedKeys>::url(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::PublishedKeys) -> &'this weir::consumers::FetchOptions { <weir::consumers::PublishedKeys>::options(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::PublishedKeys, a1: &[u8]) -> std::result::Result<weir::consumers::KeysUrl, weir::consumers::DiscoveryError> { <weir::consumers::PublishedKeys>::discover(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::PublishedKeys) { <weir::consumers::PublishedKeys>::fetch_started(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::PublishedKeys, a1: bool) { <weir::consumers::PublishedKeys>::set_paused(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::PublishedKeys, a1: &[u8]) -> std::result::Result<usize, weir::consumers::NoKeys> { <weir::consumers::PublishedKeys>::renew(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::PublishedKeys) -> bool { <weir::consumers::PublishedKeys>::is_missed(a0) } };
const _: () = { fn pin() where weir::consumers::PublishedKeys: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Rejection
const _: () = { fn pin(value: weir::consumers::Rejection) { let weir::consumers::Rejection { unproven, token, .. } = value; let _: (weir::consumers::Unproven, std::option::Option<weir::consumers::TokenRejection>) = (unproven, token); } };
const _: () = { fn pin() where weir::consumers::Rejection: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::convert::From<weir::consumers::Unproven> + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::RequiredClaim
const _: () = { fn pin(value: weir::consumers::RequiredClaim) {} };
const _: () = { fn pin() where weir::consumers::RequiredClaim: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Source
const _: () = { fn pin(value: weir::consumers::Source) { match value { weir::consumers::Source::Header { 0: f0 } => { let _: (http::header::HeaderName,) = (f0,); } weir::consumers::Source::Query { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::consumers::Source::Bearer => {} weir::consumers::Source::Basic => {} weir::consumers::Source::Token { 0: f0 } => { let _: (weir::consumers::TokenPlace,) = (f0,); } } } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Source, a1: &http::header::HeaderMap, a2: &str) -> weir::consumers::Presented { <weir::consumers::Source>::presented(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Source, a1: &mut http::header::HeaderMap) { <weir::consumers::Source>::hide(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Source, a1: &str) -> std::option::Option<std::string::String> { <weir::consumers::Source>::hidden_in(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Source) -> std::option::Option<&'this str> { <weir::consumers::Source>::parameter(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::Source) -> &'static str { <weir::consumers::Source>::challenge(a0) } };
const _: () = { fn pin() where weir::consumers::Source: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::consumers::NoSource> {} };

// weir::consumers::TOKEN_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::consumers::TOKEN_BYTES_MAX; } };

// weir::consumers::TokenKey
const _: () = { fn pin(value: weir::consumers::TokenKey) {} };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::consumers::TokenKey, weir::consumers::NoKey> { <weir::consumers::TokenKey>::of_secret(a0) } };
const _: () = { fn pin(a0: &str) -> std::result::Result<weir::consumers::TokenKey, weir::consumers::NoKey> { <weir::consumers::TokenKey>::of_pem(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::TokenKey, a1: &str) -> bool { <weir::consumers::TokenKey>::is_for(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::TokenKey) -> &'this str { <weir::consumers::TokenKey>::as_str(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::consumers::TokenKey) -> bool { <weir::consumers::TokenKey>::is_secret(a0) } };
const _: () = { fn pin() where weir::consumers::TokenKey: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::TokenPlace
const _: () = { fn pin(value: weir::consumers::TokenPlace) { match value { weir::consumers::TokenPlace::Header { 0: f0 } => { let _: (http::header::HeaderName,) = (f0,); } weir::consumers::TokenPlace::Cookie { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::consumers::TokenPlace::Query { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::consumers::TokenPlace: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::TokenRejection
const _: () = { fn pin(value: weir::consumers::TokenRejection) { match value { weir::consumers::TokenRejection::Malformed => {} weir::consumers::TokenRejection::Multiple => {} weir::consumers::TokenRejection::Issuer => {} weir::consumers::TokenRejection::Algorithm => {} weir::consumers::TokenRejection::KeysUnavailable => {} weir::consumers::TokenRejection::UnknownKey => {} weir::consumers::TokenRejection::Signature => {} weir::consumers::TokenRejection::Expired => {} weir::consumers::TokenRejection::NotYetValid => {} weir::consumers::TokenRejection::InvalidTime => {} weir::consumers::TokenRejection::Lifetime => {} weir::consumers::TokenRejection::Audience => {} weir::consumers::TokenRejection::Claim => {} weir::consumers::TokenRejection::RouteClaim => {} _ => {} } } };
const _: () = { fn pin() { let _: &[weir::consumers::TokenRejection] = <weir::consumers::TokenRejection>::ALL; } };
const _: () = { fn pin(a0: weir::consumers::TokenRejection) -> &'static str { <weir::consumers::TokenRejection>::label(a0) } };
const _: () = { fn pin() where weir::consumers::TokenRejection: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::TokenTerms
const _: () = { fn pin(value: weir::consumers::TokenTerms) { let weir::consumers::TokenTerms { issuer_claim, times, lifetime_max, leeway, claims } = value; let _: (std::string::String, weir::consumers::TokenTimes, std::option::Option<std::time::Duration>, std::option::Option<std::time::Duration>, std::vec::Vec<weir::consumers::RequiredClaim>) = (issuer_claim, times, lifetime_max, leeway, claims); } };
const _: () = { fn pin() where weir::consumers::TokenTerms: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::TokenTimes
const _: () = { fn pin(value: weir::consumers::TokenTimes) { match value { weir::consumers::TokenTimes::Present => {} weir::consumers::TokenTimes::Required { exp, nbf } => { let _: (bool, bool) = (exp, nbf); } } } };
const _: () = { fn pin() where weir::consumers::TokenTimes: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::consumers::Unproven
const _: () = { fn pin(value: weir::consumers::Unproven) { match value { weir::consumers::Unproven::Missing => {} weir::consumers::Unproven::Wrong => {} weir::consumers::Unproven::Undecided => {} } } };
const _: () = assert!(weir::consumers::Unproven::Missing as i128 == 0 && weir::consumers::Unproven::Wrong as i128 == 1 && weir::consumers::Unproven::Undecided as i128 == 2);
const _: () = { fn pin() where weir::consumers::Unproven: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where weir::consumers::Rejection: std::convert::From<weir::consumers::Unproven> {} };

// weir::gateway::Addresses
const _: () = { fn pin(value: weir::gateway::Addresses) { let weir::gateway::Addresses { listen, admin, gossip, ratelimit } = value; let _: (std::vec::Vec<std::net::SocketAddr>, std::net::SocketAddr, std::net::SocketAddr, std::option::Option<std::net::SocketAddr>) = (listen, admin, gossip, ratelimit); } };
const _: () = { fn pin() where weir::gateway::Addresses: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::Ending
const _: () = { fn pin(value: weir::gateway::Ending) { match value { weir::gateway::Ending::Drained => {} weir::gateway::Ending::Interrupted => {} } } };
const _: () = assert!(weir::gateway::Ending::Drained as i128 == 0 && weir::gateway::Ending::Interrupted as i128 == 1);
const _: () = { fn pin() where weir::gateway::Ending: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::Gateway
const _: () = { fn pin(value: weir::gateway::Gateway) {} };
const _: () = { async fn pin<'this>(a0: &'this mut weir::gateway::Gateway, a1: &weir::gateway::Load) -> bool { crate::send(<weir::gateway::Gateway>::reload(a0, a1)).await } };
const _: () = { fn pin(a0: weir::config::Config, a1: &weir::gateway::Source) -> anyhow::Result<weir::gateway::Ending> { <weir::gateway::Gateway>::run(a0, a1) } };
const _: () = { fn pin(a0: weir::config::Config, a1: &weir::gateway::Source, a2: weir::gateway::Hangups) -> anyhow::Result<weir::gateway::Ending> { <weir::gateway::Gateway>::run_heeding(a0, a1, a2) } };
const _: () = { async fn pin(a0: weir::config::Config) -> anyhow::Result<weir::gateway::Gateway> { crate::send(<weir::gateway::Gateway>::start(a0)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::gateway::Gateway) -> &'this weir::gateway::Addresses { <weir::gateway::Gateway>::addresses(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir::gateway::Gateway) { crate::send(<weir::gateway::Gateway>::retire(a0)).await } };
const _: () = { async fn pin(a0: weir::gateway::Gateway) { crate::send(<weir::gateway::Gateway>::stop(a0)).await } };
const _: () = { fn pin() where weir::gateway::Gateway: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::gateway::Hangups
const _: () = { fn pin(value: weir::gateway::Hangups) {} };
const _: () = { fn pin() -> std::io::Result<weir::gateway::Hangups> { <weir::gateway::Hangups>::heeded() } };
const _: () = { fn pin() where weir::gateway::Hangups: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::gateway::Load
const _: () = { fn pin(value: weir::gateway::Load) -> std::sync::Arc<dyn std::ops::Fn() -> std::result::Result<weir::config::Config, weir::config::ConfigErrors> + std::marker::Send + std::marker::Sync> { value } };

// weir::gateway::Look
const _: () = { fn pin(value: weir::gateway::Look) {} };
const _: () = { fn pin(a0: impl std::iter::IntoIterator<Item = std::path::PathBuf>) -> weir::gateway::Look { <weir::gateway::Look>::at(a0) } };
const _: () = { fn pin() where weir::gateway::Look: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::MANIFEST_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::gateway::MANIFEST_BYTES_MAX; } };

// weir::gateway::ManifestReport
const _: () = { fn pin(value: weir::gateway::ManifestReport) { let weir::gateway::ManifestReport { objects, unchecked, assumptions, differences, warnings, .. } = value; let _: (std::vec::Vec<crate::unnamed::kubernetes::CheckedObject>, std::vec::Vec<std::string::String>, std::vec::Vec<std::string::String>, std::vec::Vec<std::string::String>, std::vec::Vec<std::string::String>) = (objects, unchecked, assumptions, differences, warnings); } };
const _: () = { fn pin() where weir::gateway::ManifestReport: serde::ser::Serialize + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::Manifests
const _: () = { fn pin(value: weir::gateway::Manifests) {} };
const _: () = { fn pin<'this>(a0: &'this mut weir::gateway::Manifests, a1: &str, a2: &str) -> std::result::Result<(), std::vec::Vec<std::string::String>> { <weir::gateway::Manifests>::add(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::gateway::Manifests) -> bool { <weir::gateway::Manifests>::is_empty(a0) } };
const _: () = { fn pin(a0: weir::gateway::Manifests, a1: &crate::unnamed::kubernetes::Options) -> weir::gateway::ManifestReport { <weir::gateway::Manifests>::check(a0, a1) } };
const _: () = { fn pin() where weir::gateway::Manifests: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::Placement
const _: () = { fn pin(value: weir::gateway::Placement) { let weir::gateway::Placement { keeps_admin, keeps_gossip, keeps_cluster_id, accepts_unencrypted, peer_service, .. } = value; let _: (bool, bool, bool, bool, std::option::Option<std::string::String>) = (keeps_admin, keeps_gossip, keeps_cluster_id, accepts_unencrypted, peer_service); } };
const _: () = { fn pin() where weir::gateway::Placement: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::Source
const _: () = { fn pin(value: weir::gateway::Source) { let weir::gateway::Source { load, file } = value; let _: (weir::gateway::Load, weir::gateway::Look) = (load, file); } };
const _: () = { fn pin() where weir::gateway::Source: std::clone::Clone + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::gateway::Verdict
const _: () = { fn pin(value: weir::gateway::Verdict) { match value { weir::gateway::Verdict::Skipped => {} weir::gateway::Verdict::Working => {} weir::gateway::Verdict::Different => {} weir::gateway::Verdict::Closed => {} _ => {} } } };
const _: () = { fn pin() where weir::gateway::Verdict: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::check_manifests
const _: () = { fn pin(a0: weir::gateway::Manifests, a1: &weir::config::Config) -> weir::gateway::ManifestReport { weir::gateway::check_manifests(a0, a1) } };

// weir::gateway::inspect
const _: () = { fn pin(a0: &weir::config::Config, a1: std::time::SystemTime) -> std::vec::Vec<weir::proxy::FileFinding> { weir::gateway::inspect(a0, a1) } };

// weir::gateway::run_ratelimit
const _: () = { fn pin(a0: weir::ratelimit::standalone::Standalone, a1: weir::config::Config, a2: &weir::gateway::Placement) -> anyhow::Result<weir::gateway::Ending> { weir::gateway::run_ratelimit(a0, a1, a2) } };

// weir::kong::Conversion
const _: () = { fn pin(value: weir::kong::Conversion) { let weir::kong::Conversion { yaml, layer, findings, summary } = value; let _: (std::string::String, weir::config::Layer, std::vec::Vec<weir::config::ConfigError>, weir::kong::Summary) = (yaml, layer, findings, summary); } };
const _: () = { fn pin() where weir::kong::Conversion: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::kong::Converted
const _: () = { fn pin(value: weir::kong::Converted) { let weir::kong::Converted { document, findings } = value; let _: (crate::unnamed::settings::Item, std::vec::Vec<weir::config::ConfigError>) = (document, findings); } };
const _: () = { fn pin() where weir::kong::Converted: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::kong::KONG_FILE_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::kong::KONG_FILE_BYTES_MAX; } };

// weir::kong::LIMITING
const _: () = { fn pin() { let _: [&str; 2] = weir::kong::LIMITING; } };

// weir::kong::Policies
const _: () = { fn pin(value: weir::kong::Policies) { match value { weir::kong::Policies::Followed => {} weir::kong::Policies::Replaced => {} } } };
const _: () = assert!(weir::kong::Policies::Followed as i128 == 0 && weir::kong::Policies::Replaced as i128 == 1);
const _: () = { fn pin() where weir::kong::Policies: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::kong::Source
const _: () = { fn pin(value: weir::kong::Source) { let weir::kong::Source { name, text } = value; let _: (std::string::String, std::string::String) = (name, text); } };
const _: () = { fn pin() where weir::kong::Source: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::kong::Summary
const _: () = { fn pin(value: weir::kong::Summary) { let weir::kong::Summary { same, different, closed } = value; let _: (usize, usize, std::collections::BTreeMap<std::string::String, usize>) = (same, different, closed); } };
const _: () = { fn pin<'this>(a0: &'this weir::kong::Summary) -> usize { <weir::kong::Summary>::closed_count(a0) } };
const _: () = { fn pin() where weir::kong::Summary: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::kong::Variables
const _: () = { fn pin<'v>(value: weir::kong::Variables<'v>) -> &'v dyn std::ops::Fn(&str) -> std::option::Option<std::string::String> { value } };

// weir::kong::beginning
const _: () = { fn pin(a0: &str) -> std::string::String { weir::kong::beginning(a0) } };

// weir::kong::convert
const _: () = { fn pin(a0: &str, a1: &str, a2: weir::kong::Policies) -> std::result::Result<weir::kong::Conversion, weir::config::ConfigErrors> { weir::kong::convert(a0, a1, a2) } };

// weir::kong::convert_all
const _: () = { fn pin(a0: &[weir::kong::Source], a1: weir::kong::Policies, a2: weir::kong::Variables<'_>) -> std::result::Result<weir::kong::Conversion, weir::config::ConfigErrors> { weir::kong::convert_all(a0, a1, a2) } };

// weir::kong::convert_tree
const _: () = { fn pin(a0: &crate::unnamed::settings::Item, a1: weir::kong::Policies) -> std::result::Result<weir::kong::Converted, weir::config::ConfigErrors> { weir::kong::convert_tree(a0, a1) } };

// weir::kong::redirect_to
const _: () = { fn pin(a0: &str, a1: impl std::string::ToString, a2: bool, a3: &weir::config::Origin) -> std::option::Option<crate::unnamed::settings::Item> { weir::kong::redirect_to(a0, a1, a2, a3) } };

// weir::limit::Adjustment
const _: () = { fn pin(value: weir::limit::Adjustment) { match value { weir::limit::Adjustment::Count { 0: f0 } => { let _: (u64,) = (f0,); } weir::limit::Adjustment::Refund { 0: f0 } => { let _: (u64,) = (f0,); } _ => {} } } };
const _: () = { fn pin() where weir::limit::Adjustment: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Admission
const _: () = { fn pin(value: weir::limit::Admission) {} };
const _: () = { fn pin(a0: weir::limit::Decision, a1: weir::limit::WaitLimits) -> weir::limit::Admission { <weir::limit::Admission>::new(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::limit::Admission, a1: &weir::limit::Limiter, a2: &[weir::limit::Charge], a3: weir::limit::Now, a4: &mut std::task::Context<'_>) -> std::task::Poll<weir::limit::AdmissionEnd> { <weir::limit::Admission>::poll(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Admission) -> std::option::Option<std::time::Duration> { <weir::limit::Admission>::deadline(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::limit::Admission) -> bool { <weir::limit::Admission>::take_wake(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Admission) -> bool { <weir::limit::Admission>::has_waited_for_tokens(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Admission) -> bool { <weir::limit::Admission>::has_waited_for_lease(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Admission) -> bool { <weir::limit::Admission>::is_unleased(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Admission) -> bool { <weir::limit::Admission>::has_queued(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::limit::Admission) -> weir::limit::Permit { <weir::limit::Admission>::take_permit(a0) } };
const _: () = { fn pin(a0: weir::limit::Admission) -> weir::limit::Decision { <weir::limit::Admission>::into_decision(a0) } };
const _: () = { fn pin() where weir::limit::Admission: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::limit::AdmissionEnd
const _: () = { fn pin(value: weir::limit::AdmissionEnd) { match value { weir::limit::AdmissionEnd::Served => {} weir::limit::AdmissionEnd::Exhausted => {} weir::limit::AdmissionEnd::TimedOut => {} weir::limit::AdmissionEnd::QueueFull => {} _ => {} } } };
const _: () = { fn pin() where weir::limit::AdmissionEnd: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Algorithm
const _: () = { fn pin(value: weir::limit::Algorithm) { match value { weir::limit::Algorithm::Fixed => {} weir::limit::Algorithm::Sliding => {} } } };
const _: () = assert!(weir::limit::Algorithm::Fixed as i128 == 0 && weir::limit::Algorithm::Sliding as i128 == 1);
const _: () = { fn pin() where weir::limit::Algorithm: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::Amendment
const _: () = { fn pin(value: weir::limit::Amendment) { let weir::limit::Amendment { windows, from, is_agreed } = value; let _: (std::option::Option<weir::limit::Windows>, weir::limit::UnixMillis, bool) = (windows, from, is_agreed); } };
const _: () = { fn pin() where weir::limit::Amendment: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Ban
const _: () = { fn pin(value: weir::limit::Ban) { let weir::limit::Ban { rule, key, until, .. } = value; let _: (usize, weir::limit::KeyHash, weir::limit::UnixMillis) = (rule, key, until); } };
const _: () = { fn pin() where weir::limit::Ban: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::BanStats
const _: () = { fn pin(value: weir::limit::BanStats) { let weir::limit::BanStats { issued, dropped, .. } = value; let _: (u64, u64) = (issued, dropped); } };
const _: () = { fn pin() where weir::limit::BanStats: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Charge
const _: () = { fn pin(value: weir::limit::Charge) { let weir::limit::Charge { rule, key, hits } = value; let _: (usize, weir::limit::KeyHash, weir::limit::Hits) = (rule, key, hits); } };
const _: () = { fn pin() where weir::limit::Charge: std::clone::Clone + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Combination
const _: () = { fn pin(value: weir::limit::Combination) {} };
const _: () = { fn pin() { let _: usize = <weir::limit::Combination>::PARTS_MAX; } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Combination) -> &'this [weir::limit::CountBy] { <weir::limit::Combination>::parts(a0) } };
const _: () = { fn pin() where weir::limit::Combination: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::CountBy
const _: () = { fn pin(value: weir::limit::CountBy) { match value { weir::limit::CountBy::Ip => {} weir::limit::CountBy::Header { 0: f0 } => { let _: (http::header::HeaderName,) = (f0,); } weir::limit::CountBy::Cookie { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::limit::CountBy::Query { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::limit::CountBy::Path => {} weir::limit::CountBy::Method => {} weir::limit::CountBy::Route => {} weir::limit::CountBy::Upstream => {} weir::limit::CountBy::Consumer => {} weir::limit::CountBy::Credential => {} weir::limit::CountBy::Claim { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::limit::CountBy::All => {} weir::limit::CountBy::Combination { 0: f0 } => { let _: (weir::limit::Combination,) = (f0,); } weir::limit::CountBy::Descriptor => {} } } };
const _: () = { fn pin() { let _: [&str; 12] = <weir::limit::CountBy>::FORMS; } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::CountBy) -> &'this [weir::limit::CountBy] { <weir::limit::CountBy>::parts(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::CountBy) -> bool { <weir::limit::CountBy>::may_be_missing(a0) } };
const _: () = { fn pin() where weir::limit::CountBy: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::CounterStats
const _: () = { fn pin(value: weir::limit::CounterStats) { let weir::limit::CounterStats { live, groups, evicted, refused, overflowed } = value; let _: (u32, u32, u64, u64, u64) = (live, groups, evicted, refused, overflowed); } };
const _: () = { fn pin() where weir::limit::CounterStats: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Counters
const _: () = { fn pin(value: weir::limit::Counters) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: &weir::limit::RowKey) -> u64 { <weir::limit::Counters>::refunded(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::Lead) { <weir::limit::Counters>::set_lead(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> weir::limit::Lead { <weir::limit::Counters>::lead(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> std::time::Duration { <weir::limit::Counters>::round_trip(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> std::option::Option<weir::limit::UnixMillis> { <weir::limit::Counters>::last_lease_timeout(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) { <weir::limit::Counters>::confirm(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef) -> std::option::Option<u64> { <weir::limit::Counters>::confirmed(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RuleId, a2: weir::limit::Window, a3: weir::limit::KeyHash) -> weir::limit::KeyHash { <weir::limit::Counters>::present_key(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> std::option::Option<weir::limit::RowRef> { <weir::limit::Counters>::take_changed(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) { <weir::limit::Counters>::mark_all_changed(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef) -> std::option::Option<weir::limit::RowView> { <weir::limit::Counters>::view(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef) -> std::option::Option<weir::limit::Window> { <weir::limit::Counters>::window_of(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: &weir::limit::RowKey) -> std::option::Option<weir::limit::RowRef> { <weir::limit::Counters>::find(a0, a1) } };
const _: () = { fn pin<'a, 'this>(a0: &'this weir::limit::Counters, a1: impl std::iter::Iterator<Item = &'a weir::limit::RowKey>) { <weir::limit::Counters>::prefetch_rows(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: &weir::limit::RowKey, a2: weir::limit::UnixMillis) -> std::result::Result<weir::limit::RowRef, weir::limit::TableFull> { <weir::limit::Counters>::find_or_insert(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) { <weir::limit::Counters>::store_peers(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) { <weir::limit::Counters>::store_published(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) { <weir::limit::Counters>::restore_own(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef) { <weir::limit::Counters>::forget(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: std::option::Option<weir::limit::Window>) { <weir::limit::Counters>::keep_ended(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::UnixMillis) -> bool { <weir::limit::Counters>::keeps_ended(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef) -> bool { <weir::limit::Counters>::forget_early(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> &'this weir::limit::Pulse { <weir::limit::Counters>::pulse(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::UnixMillis, a2: u32) -> u32 { <weir::limit::Counters>::sweep_ended(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: impl std::ops::FnMut(weir::limit::RowRef, weir::limit::RowView)) { <weir::limit::Counters>::for_each_live(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: u32, a2: u32, a3: impl std::ops::FnMut(weir::limit::RowRef, weir::limit::RowView)) -> std::option::Option<u32> { <weir::limit::Counters>::for_live_in(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RuleId, a2: weir::limit::Window) -> weir::limit::UnixMillis { <weir::limit::Counters>::until(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: &weir::limit::RowKey) -> std::option::Option<weir::limit::RowRef> { <weir::limit::Counters>::find_previous(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: &weir::limit::RowView, a2: weir::limit::UnixMillis) -> u64 { <weir::limit::Counters>::weight(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: &weir::limit::RowKey, a2: weir::limit::UnixMillis) -> u64 { <weir::limit::Counters>::carried(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: std::boxed::Box<dyn weir::limit::Shares>) { <weir::limit::Counters>::set_shares(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::UnixMillis, a2: impl std::ops::FnMut(weir::limit::RowRef, &weir::limit::RowView) -> u64) { <weir::limit::Counters>::reassess(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: impl std::ops::FnMut(weir::limit::RowRef, &weir::limit::RowView) -> u64) { <weir::limit::Counters>::reassess_all(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64, a3: u64) { <weir::limit::Counters>::raise_and_wake(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) { <weir::limit::Counters>::raise_allowance(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) -> std::option::Option<u64> { <weir::limit::Counters>::take_rights(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) { <weir::limit::Counters>::consume(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64) { <weir::limit::Counters>::replace_peers(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RowRef, a2: u64, a3: u64) { <weir::limit::Counters>::replace_peers_less(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> std::option::Option<weir::limit::Short> { <weir::limit::Counters>::take_wanted(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> &'this std::sync::Arc<weir::limit::WaitingRoom> { <weir::limit::Counters>::waiting(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RuleId, a2: weir::limit::Window, a3: weir::limit::KeyHash) -> u64 { <weir::limit::Counters>::resets(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> u32 { <weir::limit::Counters>::live_resets(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::UnixMillis) { <weir::limit::Counters>::note_time(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters, a1: weir::limit::RuleId, a2: weir::limit::Window) -> std::option::Option<weir::limit::Policy> { <weir::limit::Counters>::decided_by(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) { <weir::limit::Counters>::audit_local(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> u32 { <weir::limit::Counters>::capacity(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> u32 { <weir::limit::Counters>::live_rows(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> u64 { <weir::limit::Counters>::bucket_levels_dropped(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Counters) -> weir::limit::CounterStats { <weir::limit::Counters>::stats(a0) } };
const _: () = { fn pin() where weir::limit::Counters: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::limit::Decision
const _: () = { fn pin(value: weir::limit::Decision) { let weir::limit::Decision { outcome, windows, due, created, short, reason } = value; let _: (weir::limit::Outcome, smallvec::SmallVec<[weir::limit::WindowState; 4]>, weir::limit::Due, bool, smallvec::SmallVec<[weir::limit::Short; 1]>, weir::limit::DenialReason) = (outcome, windows, due, created, short, reason); } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Decision) -> std::option::Option<&'this weir::limit::WindowState> { <weir::limit::Decision>::denier(a0) } };
const _: () = { fn pin(a0: weir::limit::Decision, a1: weir::limit::Decision) -> weir::limit::Decision { <weir::limit::Decision>::and(a0, a1) } };
const _: () = { fn pin() where weir::limit::Decision: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::DenialReason
const _: () = { fn pin(value: weir::limit::DenialReason) { match value { weir::limit::DenialReason::Limit => {} weir::limit::DenialReason::NoRights => {} weir::limit::DenialReason::NoShare => {} weir::limit::DenialReason::Overflow => {} weir::limit::DenialReason::InFlight => {} weir::limit::DenialReason::DenyList => {} weir::limit::DenialReason::Unidentified => {} } } };
const _: () = assert!(weir::limit::DenialReason::Limit as i128 == 0 && weir::limit::DenialReason::NoRights as i128 == 1 && weir::limit::DenialReason::NoShare as i128 == 2 && weir::limit::DenialReason::Overflow as i128 == 3 && weir::limit::DenialReason::InFlight as i128 == 4 && weir::limit::DenialReason::DenyList as i128 == 5 && weir::limit::DenialReason::Unidentified as i128 == 6);
const _: () = { fn pin() { let _: [weir::limit::DenialReason; 7] = <weir::limit::DenialReason>::ALL; } };
const _: () = { fn pin(a0: weir::limit::DenialReason) -> &'static str { <weir::limit::DenialReason>::label(a0) } };
const _: () = { fn pin() where weir::limit::DenialReason: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::DeniedAnswer
const _: () = { fn pin(value: weir::limit::DeniedAnswer) { let weir::limit::DeniedAnswer { status, message, content_type, headers } = value; let _: (http::StatusCode, std::string::String, std::option::Option<http::header::HeaderValue>, std::vec::Vec<(http::header::HeaderName, http::header::HeaderValue)>) = (status, message, content_type, headers); } };
const _: () = { fn pin() where weir::limit::DeniedAnswer: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::DeniedKey
const _: () = { fn pin(value: weir::limit::DeniedKey) { let weir::limit::DeniedKey { key, rule, period, window, count } = value; let _: (weir::limit::KeyHash, usize, weir::limit::Period, weir::limit::Window, u64) = (key, rule, period, window, count); } };
const _: () = { fn pin() where weir::limit::DeniedKey: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::DeniedKeys
const _: () = { fn pin(value: weir::limit::DeniedKeys) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::DeniedKeys, a1: weir::limit::KeyHash, a2: &weir::limit::WindowState, a3: weir::limit::UnixMillis) -> bool { <weir::limit::DeniedKeys>::count(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::DeniedKeys, a1: weir::limit::UnixMillis) -> std::vec::Vec<weir::limit::DeniedKey> { <weir::limit::DeniedKeys>::read(a0, a1) } };
const _: () = { fn pin() where weir::limit::DeniedKeys: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Due
const _: () = { fn pin(value: weir::limit::Due) { match value { weir::limit::Due::No => {} weir::limit::Due::Wake => {} weir::limit::Due::Await => {} } } };
const _: () = assert!(weir::limit::Due::No as i128 == 0 && weir::limit::Due::Wake as i128 == 1 && weir::limit::Due::Await as i128 == 2);
const _: () = { fn pin(a0: weir::limit::Due) -> bool { <weir::limit::Due>::is_due(a0) } };
const _: () = { fn pin() where weir::limit::Due: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::FailPolicy
const _: () = { fn pin(value: weir::limit::FailPolicy) { let weir::limit::FailPolicy { overflow, without_share } = value; let _: (std::option::Option<weir::limit::Overflow>, std::option::Option<weir::config::WithoutShare>) = (overflow, without_share); } };
const _: () = { fn pin() where weir::limit::FailPolicy: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::FormText
const _: () = { fn pin<'a>(value: weir::limit::FormText<'a>) {} };
const _: () = { fn pin<'a>(a0: &'a str, a1: &'a str) -> impl std::iter::Iterator<Item = weir::limit::FormText<'a>> { <weir::limit::FormText<'a>>::parameters(a0, a1) } };
const _: () = { fn pin<'a>(a0: &'a str, a1: &'a str) -> std::option::Option<weir::limit::FormText<'a>> { <weir::limit::FormText<'a>>::parameter(a0, a1) } };
const _: () = { fn pin<'a>(a0: weir::limit::FormText<'a>) -> impl std::iter::Iterator<Item = u8> + 'a { <weir::limit::FormText<'a>>::bytes(a0) } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::FormText<'a>: std::fmt::Debug {} required(); } };
const _: () = { fn pin() where weir::limit::FormText<'static>: std::cmp::Eq + std::cmp::PartialEq + std::fmt::Display {} };

// weir::limit::HeaderNames
const _: () = { fn pin(value: weir::limit::HeaderNames) {} };
const _: () = { fn pin(a0: &weir::limit::Rules) -> weir::limit::HeaderNames { <weir::limit::HeaderNames>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::HeaderNames) -> impl std::iter::Iterator<Item = http::header::HeaderName> { <weir::limit::HeaderNames>::kongs(a0) } };
const _: () = { fn pin() where weir::limit::HeaderNames: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::HeaderSettings
const _: () = { fn pin(value: weir::limit::HeaderSettings) { let weir::limit::HeaderSettings { style, hidden, explains_denials } = value; let _: (weir::limit::HeaderStyle, bool, bool) = (style, hidden, explains_denials); } };
const _: () = { fn pin() where weir::limit::HeaderSettings: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::HeaderStyle
const _: () = { fn pin(value: weir::limit::HeaderStyle) { match value { weir::limit::HeaderStyle::Kong => {} weir::limit::HeaderStyle::Ietf => {} weir::limit::HeaderStyle::Both => {} weir::limit::HeaderStyle::None => {} } } };
const _: () = assert!(weir::limit::HeaderStyle::Kong as i128 == 0 && weir::limit::HeaderStyle::Ietf as i128 == 1 && weir::limit::HeaderStyle::Both as i128 == 2 && weir::limit::HeaderStyle::None as i128 == 3);
const _: () = { fn pin(a0: weir::limit::HeaderStyle) -> &'static str { <weir::limit::HeaderStyle>::label(a0) } };
const _: () = { fn pin() where weir::limit::HeaderStyle: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::Hits
const _: () = { fn pin(value: weir::limit::Hits) {} };
const _: () = { fn pin() { let _: weir::limit::Hits = <weir::limit::Hits>::ONE; } };
const _: () = { fn pin() { let _: u32 = <weir::limit::Hits>::MAX; } };
const _: () = { fn pin(a0: u32) -> std::option::Option<weir::limit::Hits> { <weir::limit::Hits>::try_new(a0) } };
const _: () = { fn pin(a0: weir::limit::Hits) -> u32 { <weir::limit::Hits>::get(a0) } };
const _: () = { fn pin() where weir::limit::Hits: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Identity
const _: () = { fn pin<'a>(value: weir::limit::Identity<'a>) { match value { weir::limit::Identity::Ip { 0: f0 } => { let _: (std::net::IpAddr,) = (f0,); } weir::limit::Identity::Network { 0: f0 } => { let _: (ipnet::IpNet,) = (f0,); } weir::limit::Identity::Header { 0: f0 } => { let _: (&'a [u8],) = (f0,); } weir::limit::Identity::Cookie { 0: f0 } => { let _: (&'a [u8],) = (f0,); } weir::limit::Identity::Query { 0: f0 } => { let _: (weir::limit::FormText<'a>,) = (f0,); } weir::limit::Identity::Path { 0: f0 } => { let _: (&'a str,) = (f0,); } weir::limit::Identity::Method { 0: f0 } => { let _: (&'a str,) = (f0,); } weir::limit::Identity::Route { 0: f0 } => { let _: (&'a str,) = (f0,); } weir::limit::Identity::Upstream { 0: f0 } => { let _: (&'a str,) = (f0,); } weir::limit::Identity::Consumer { 0: f0 } => { let _: (&'a str,) = (f0,); } weir::limit::Identity::Credential { 0: f0, 1: f1 } => { let _: (&'a [u8; 32], &'a str) = (f0, f1); } weir::limit::Identity::Claim { 0: f0 } => { let _: (&'a str,) = (f0,); } weir::limit::Identity::All => {} weir::limit::Identity::Several { 0: f0 } => { let _: (&'a [weir::limit::Identity<'a>],) = (f0,); } weir::limit::Identity::Descriptor { 0: f0 } => { let _: (&'a [(std::string::String, std::string::String)],) = (f0,); } } } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Identity<'_>, a1: usize) -> std::string::String { <weir::limit::Identity<'_>>::printable(a0, a1) } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::cmp::PartialEq {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir::limit::Identity<'a>: std::cmp::Eq {} required(); } };
const _: () = { fn pin() where weir::limit::Identity<'static>: std::fmt::Display {} };

// weir::limit::IdentityHasher
const _: () = { fn pin(value: weir::limit::IdentityHasher) {} };
const _: () = { fn pin(a0: [u8; 16]) -> weir::limit::IdentityHasher { <weir::limit::IdentityHasher>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::IdentityHasher, a1: &weir::limit::Identity<'_>) -> weir::limit::KeyHash { <weir::limit::IdentityHasher>::hash(a0, a1) } };
const _: () = { fn pin() where weir::limit::IdentityHasher: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::IpPrefixes
const _: () = { fn pin(value: weir::limit::IpPrefixes) { let weir::limit::IpPrefixes { v4, v6 } = value; let _: (u8, u8) = (v4, v6); } };
const _: () = { fn pin(a0: weir::limit::IpPrefixes, a1: std::net::IpAddr) -> weir::limit::Identity<'static> { <weir::limit::IpPrefixes>::identity(a0, a1) } };
const _: () = { fn pin() where weir::limit::IpPrefixes: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::KeyHash
const _: () = { fn pin(value: weir::limit::KeyHash) { let weir::limit::KeyHash { 0: f0 } = value; let _: (u128,) = (f0,); } };
const _: () = { fn pin(a0: weir::limit::KeyHash, a1: u64) -> weir::limit::KeyHash { <weir::limit::KeyHash>::after_resets(a0, a1) } };
const _: () = { fn pin() where weir::limit::KeyHash: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::KeyLoad
const _: () = { fn pin(value: weir::limit::KeyLoad) { let weir::limit::KeyLoad { rule, key, slots, queued, .. } = value; let _: (usize, weir::limit::KeyHash, u64, u64) = (rule, key, slots, queued); } };
const _: () = { fn pin() where weir::limit::KeyLoad: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::KeyNames
const _: () = { fn pin(value: weir::limit::KeyNames) {} };
const _: () = { fn pin() { let _: usize = <weir::limit::KeyNames>::BYTES_MAX; } };
const _: () = { fn pin(a0: usize) -> weir::limit::KeyNames { <weir::limit::KeyNames>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::KeyNames, a1: usize) { <weir::limit::KeyNames>::set_bytes_max(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::KeyNames, a1: weir::limit::KeyHash, a2: &weir::limit::Identity<'_>) { <weir::limit::KeyNames>::record(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::KeyNames, a1: &str) -> std::vec::Vec<weir::limit::KeyHash> { <weir::limit::KeyNames>::keys(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::KeyNames, a1: weir::limit::KeyHash) -> std::option::Option<std::string::String> { <weir::limit::KeyNames>::name(a0, a1) } };
const _: () = { fn pin() where weir::limit::KeyNames: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::KeyUsage
const _: () = { fn pin(value: weir::limit::KeyUsage) { let weir::limit::KeyUsage { windows, used, due, created, .. } = value; let _: (smallvec::SmallVec<[weir::limit::WindowState; 4]>, smallvec::SmallVec<[u64; 4]>, weir::limit::Due, bool) = (windows, used, due, created); } };
const _: () = { fn pin() where weir::limit::KeyUsage: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Lead
const _: () = { fn pin(value: weir::limit::Lead) {} };
const _: () = { fn pin() { let _: weir::limit::Lead = <weir::limit::Lead>::FREE; } };
const _: () = { fn pin(a0: u16, a1: u16) -> weir::limit::Lead { <weir::limit::Lead>::new(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::Lead, a1: u32) -> weir::limit::Lead { <weir::limit::Lead>::after(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::Lead) -> bool { <weir::limit::Lead>::is_free(a0) } };
const _: () = { fn pin(a0: weir::limit::Lead, a1: u64) -> u64 { <weir::limit::Lead>::part(a0, a1) } };
const _: () = { fn pin() where weir::limit::Lead: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Limit
const _: () = { fn pin(value: weir::limit::Limit) {} };
const _: () = { fn pin() { let _: u64 = <weir::limit::Limit>::MAX; } };
const _: () = { fn pin(a0: u64) -> std::option::Option<weir::limit::Limit> { <weir::limit::Limit>::try_new(a0) } };
const _: () = { fn pin(a0: weir::limit::Limit) -> u64 { <weir::limit::Limit>::hits(a0) } };
const _: () = { fn pin() where weir::limit::Limit: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::LimitKind
const _: () = { fn pin(value: weir::limit::LimitKind) { match value { weir::limit::LimitKind::Window => {} weir::limit::LimitKind::Bucket { burst } => { let _: (u64,) = (burst,); } weir::limit::LimitKind::Concurrency => {} weir::limit::LimitKind::Queue => {} weir::limit::LimitKind::Ban { duration } => { let _: (std::time::Duration,) = (duration,); } _ => {} } } };
const _: () = { fn pin() where weir::limit::LimitKind: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Limiter
const _: () = { fn pin(value: weir::limit::Limiter) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: usize, a2: weir::limit::KeyHash, a3: weir::limit::UnixMillis) -> bool { <weir::limit::Limiter>::lift_ban(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: weir::limit::UnixMillis) -> std::vec::Vec<weir::limit::Ban> { <weir::limit::Limiter>::bans(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> weir::limit::BanStats { <weir::limit::Limiter>::ban_stats(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> std::vec::Vec<weir::limit::KeyLoad> { <weir::limit::Limiter>::key_loads(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: usize, a2: weir::limit::KeyHash, a3: weir::limit::Adjustment, a4: weir::limit::UnixMillis) -> weir::limit::KeyUsage { <weir::limit::Limiter>::adjust(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: usize, a2: weir::limit::KeyHash, a3: u64, a4: weir::limit::UnixMillis) -> bool { <weir::limit::Limiter>::exceeds_counted(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: usize, a2: weir::limit::KeyHash, a3: std::option::Option<u64>, a4: weir::limit::UnixMillis) { <weir::limit::Limiter>::state_limit(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Charge], a2: weir::limit::UnixMillis) -> (weir::limit::Decision, weir::limit::Reservation) { <weir::limit::Limiter>::hold(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Charge], a2: &weir::limit::Decision, a3: weir::limit::UnixMillis) -> weir::limit::Reservation { <weir::limit::Limiter>::reserve_counted(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: weir::limit::Reservation, a2: &mut [weir::limit::WindowState], a3: impl std::ops::Fn(usize, weir::limit::Hits) -> u64) -> weir::limit::Due { <weir::limit::Limiter>::settle(a0, a1, a2, a3) } };
const _: () = { fn pin(a0: std::vec::Vec<weir::limit::Rule>, a1: weir::limit::SyncMode, a2: weir::limit::significance::Significance, a3: u32) -> weir::limit::Limiter { <weir::limit::Limiter>::new(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Charge], a2: weir::limit::UnixMillis) { <weir::limit::Limiter>::prefetch(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Charge], a2: weir::limit::UnixMillis) -> weir::limit::Decision { <weir::limit::Limiter>::check(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Charge], a2: weir::limit::UnixMillis) -> (weir::limit::Decision, weir::limit::Permit) { <weir::limit::Limiter>::acquire(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Charge], a2: weir::limit::Lead, a3: weir::limit::UnixMillis) -> weir::limit::Decision { <weir::limit::Limiter>::check_with(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Charge], a2: weir::limit::UnixMillis) -> weir::limit::Decision { <weir::limit::Limiter>::peek(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: weir::limit::UnixMillis) -> bool { <weir::limit::Limiter>::is_in_touch(a0, a1) } };
const _: () = { fn pin<'c, 'this>(a0: &'this weir::limit::Limiter, a1: impl std::iter::IntoIterator<Item = &'c weir::limit::Charge>, a2: weir::limit::UnixMillis) -> bool { <weir::limit::Limiter>::relies_on_peers(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Short]) -> bool { <weir::limit::Limiter>::awaits_confirmation(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Short], a2: weir::limit::UnixMillis) -> bool { <weir::limit::Limiter>::is_spoken_for(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &[weir::limit::Short]) -> bool { <weir::limit::Limiter>::want(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> &'this std::sync::Arc<weir::limit::WaitingRoom> { <weir::limit::Limiter>::waiting(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> weir::limit::Rules { <weir::limit::Limiter>::rules(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> std::sync::Arc<weir::limit::HeaderNames> { <weir::limit::Limiter>::header_names(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: &str) -> std::option::Option<weir::limit::Rule> { <weir::limit::Limiter>::configured_rule(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> std::vec::Vec<(std::string::String, weir::limit::Windows)> { <weir::limit::Limiter>::live_windows(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: std::vec::Vec<weir::limit::Rule>, a2: weir::limit::UnixMillis) { <weir::limit::Limiter>::set_rules(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: std::collections::BTreeMap<std::string::String, weir::limit::Amendment>) { <weir::limit::Limiter>::amend(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> weir::limit::SyncMode { <weir::limit::Limiter>::mode(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: weir::limit::SyncMode, a2: weir::limit::UnixMillis) { <weir::limit::Limiter>::set_mode(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: weir::limit::UnixMillis) -> std::vec::Vec<weir::limit::Period> { <weir::limit::Limiter>::bounded_periods(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: weir::limit::Overflow) { <weir::limit::Limiter>::set_overflow(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: weir::config::WithoutShare) { <weir::limit::Limiter>::set_without_share(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: u32) { <weir::limit::Limiter>::set_replicas(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter, a1: usize, a2: weir::limit::KeyHash, a3: weir::limit::UnixMillis) -> std::result::Result<smallvec::SmallVec<[weir::limit::WindowState; 4]>, weir::limit::ResetError> { <weir::limit::Limiter>::reset(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> &'this weir::limit::KeyNames { <weir::limit::Limiter>::names(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> &'this weir::limit::DeniedKeys { <weir::limit::Limiter>::denied_keys(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Limiter) -> &'this std::sync::Arc<weir::limit::Counters> { <weir::limit::Limiter>::counters(a0) } };
const _: () = { fn pin() where weir::limit::Limiter: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::limit::Missing
const _: () = { fn pin(value: weir::limit::Missing) { match value { weir::limit::Missing::Ip => {} weir::limit::Missing::Skip => {} weir::limit::Missing::Deny => {} } } };
const _: () = assert!(weir::limit::Missing::Ip as i128 == 0 && weir::limit::Missing::Skip as i128 == 1 && weir::limit::Missing::Deny as i128 == 2);
const _: () = { fn pin() where weir::limit::Missing: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Networks
const _: () = { fn pin(value: weir::limit::Networks) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Networks, a1: std::net::IpAddr) -> bool { <weir::limit::Networks>::contains(a0, a1) } };
const _: () = { fn pin() where weir::limit::Networks: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::iter::FromIterator<ipnet::IpNet> + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::NoShares
const _: () = { fn pin(value: weir::limit::NoShares) { let weir::limit::NoShares = value; } };
const _: () = { fn pin() where weir::limit::NoShares: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + weir::limit::Shares {} };

// weir::limit::Now
const _: () = { fn pin(value: weir::limit::Now) { let weir::limit::Now { monotonic, wall } = value; let _: (std::time::Duration, weir::limit::UnixMillis) = (monotonic, wall); } };
const _: () = { fn pin() where weir::limit::Now: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Outcome
const _: () = { fn pin(value: weir::limit::Outcome) { match value { weir::limit::Outcome::Admitted => {} weir::limit::Outcome::Denied { window } => { let _: (usize,) = (window,); } } } };
const _: () = { fn pin() where weir::limit::Outcome: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Overflow
const _: () = { fn pin(value: weir::limit::Overflow) { match value { weir::limit::Overflow::Deny => {} weir::limit::Overflow::Allow => {} } } };
const _: () = assert!(weir::limit::Overflow::Deny as i128 == 0 && weir::limit::Overflow::Allow as i128 == 1);
const _: () = { fn pin<'de>() { fn required<'de>() where weir::limit::Overflow: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::limit::Overflow: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::Period
const _: () = { fn pin(value: weir::limit::Period) { match value { weir::limit::Period::Second => {} weir::limit::Period::Minute => {} weir::limit::Period::Hour => {} weir::limit::Period::Day => {} weir::limit::Period::Month => {} weir::limit::Period::Year => {} weir::limit::Period::Every { 0: f0 } => { let _: (std::num::NonZeroU64,) = (f0,); } } } };
const _: () = { fn pin() { let _: std::time::Duration = <weir::limit::Period>::MIN; } };
const _: () = { fn pin() { let _: std::time::Duration = <weir::limit::Period>::MAX; } };
const _: () = { fn pin(a0: std::time::Duration) -> std::option::Option<weir::limit::Period> { <weir::limit::Period>::try_every(a0) } };
const _: () = { fn pin(a0: weir::limit::Period, a1: weir::limit::UnixMillis) -> weir::limit::Window { <weir::limit::Period>::window_at(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::Period) -> bool { <weir::limit::Period>::is_billing(a0) } };
const _: () = { fn pin(a0: weir::limit::Period) -> weir::limit::Period { <weir::limit::Period>::unqualified(a0) } };
const _: () = { fn pin(a0: weir::limit::Period) -> std::option::Option<u64> { <weir::limit::Period>::zone_fingerprint(a0) } };
const _: () = { fn pin(a0: weir::limit::Period, a1: weir::limit::Window) -> weir::limit::Window { <weir::limit::Period>::window_before(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::Period) -> std::time::Duration { <weir::limit::Period>::nominal(a0) } };
const _: () = { fn pin() where weir::limit::Period: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::Permit
const _: () = { fn pin(value: weir::limit::Permit) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Permit) -> bool { <weir::limit::Permit>::is_empty(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::limit::Permit, a1: weir::limit::Permit) { <weir::limit::Permit>::merge(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::limit::Permit) -> bool { <weir::limit::Permit>::release(a0) } };
const _: () = { fn pin() where weir::limit::Permit: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::limit::Policy
const _: () = { fn pin(value: weir::limit::Policy) { let weir::limit::Policy { limit, mode } = value; let _: (u64, weir::limit::SyncMode) = (limit, mode); } };
const _: () = { fn pin() where weir::limit::Policy: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Pulse
const _: () = { fn pin(value: weir::limit::Pulse) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Pulse, a1: weir::limit::UnixMillis) -> bool { <weir::limit::Pulse>::is_good(a0, a1) } };
const _: () = { fn pin() where weir::limit::Pulse: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RequestHits
const _: () = { fn pin(value: weir::limit::RequestHits) { let weir::limit::RequestHits { by_method, request_header, response_header, hides_response_header, statuses } = value; let _: (std::vec::Vec<(http::Method, weir::limit::Hits)>, std::option::Option<http::header::HeaderName>, std::option::Option<http::header::HeaderName>, bool, std::vec::Vec<weir::limit::Statuses>) = (by_method, request_header, response_header, hides_response_header, statuses); } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RequestHits) -> bool { <weir::limit::RequestHits>::is_known_later(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RequestHits) -> std::option::Option<&'this http::header::HeaderName> { <weir::limit::RequestHits>::hidden(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RequestHits, a1: weir::limit::Hits, a2: weir::limit::Hits, a3: &http::Method, a4: &http::header::HeaderMap) -> weir::limit::Hits { <weir::limit::RequestHits>::by_request(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RequestHits, a1: weir::limit::Hits, a2: http::StatusCode, a3: &http::header::HeaderMap) -> u64 { <weir::limit::RequestHits>::by_response(a0, a1, a2, a3) } };
const _: () = { fn pin() where weir::limit::RequestHits: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Reservation
const _: () = { fn pin(value: weir::limit::Reservation) {} };
const _: () = { fn pin<'this>(a0: &'this mut weir::limit::Reservation) { <weir::limit::Reservation>::let_in(a0) } };
const _: () = { fn pin() where weir::limit::Reservation: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::limit::ResetError
const _: () = { fn pin(value: weir::limit::ResetError) { match value { weir::limit::ResetError::NoRule => {} weir::limit::ResetError::Bounded { 0: f0 } => { let _: (weir::limit::Period,) = (f0,); } weir::limit::ResetError::TooMany { 0: f0 } => { let _: (u32,) = (f0,); } } } };
const _: () = { fn pin() where weir::limit::ResetError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RowKey
const _: () = { fn pin(value: weir::limit::RowKey) { let weir::limit::RowKey { rule, window, key } = value; let _: (weir::limit::RuleId, weir::limit::Window, weir::limit::KeyHash) = (rule, window, key); } };
const _: () = { fn pin() where weir::limit::RowKey: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RowRef
const _: () = { fn pin(value: weir::limit::RowRef) { let weir::limit::RowRef { slot, epoch } = value; let _: (u32, u32) = (slot, epoch); } };
const _: () = { fn pin() where weir::limit::RowRef: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RowView
const _: () = { fn pin(value: weir::limit::RowView) { let weir::limit::RowView { key, until, own, peers, outstanding, published, limit, mode, replicated, bounded, allowance } = value; let _: (weir::limit::RowKey, weir::limit::UnixMillis, u64, u64, u64, u64, std::option::Option<u64>, std::option::Option<weir::limit::SyncMode>, bool, bool, u64) = (key, until, own, peers, outstanding, published, limit, mode, replicated, bounded, allowance); } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RowView) -> u64 { <weir::limit::RowView>::total(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RowView) -> bool { <weir::limit::RowView>::slides(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RowView) -> u64 { <weir::limit::RowView>::rights(a0) } };
const _: () = { fn pin() where weir::limit::RowView: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Rule
const _: () = { fn pin(value: weir::limit::Rule) { let weir::limit::Rule { name, scope, only, within, exempt, deny, one_of, overrides, count_by, missing, ipv4_prefix, ipv6_prefix, windows, hits, mode, options } = value; let _: (std::string::String, weir::limit::RuleScope, std::vec::Vec<weir::limit::Who>, std::vec::Vec<weir::limit::Who>, std::vec::Vec<weir::limit::Who>, std::vec::Vec<weir::limit::Who>, std::option::Option<std::string::String>, std::option::Option<std::string::String>, weir::limit::CountBy, weir::limit::Missing, std::option::Option<u8>, std::option::Option<u8>, smallvec::SmallVec<[weir::limit::WindowLimit; 4]>, weir::limit::Hits, std::option::Option<weir::limit::SyncMode>, weir::limit::RuleOptions) = (name, scope, only, within, exempt, deny, one_of, overrides, count_by, missing, ipv4_prefix, ipv6_prefix, windows, hits, mode, options); } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule, a1: &http::Method, a2: &http::header::HeaderMap) -> weir::limit::Hits { <weir::limit::Rule>::hits_of(a0, a1, a2) } };
const _: () = { fn pin(a0: impl std::convert::Into<std::string::String>, a1: impl std::iter::IntoIterator<Item = weir::limit::WindowLimit>) -> weir::limit::Rule { <weir::limit::Rule>::new(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule, a1: weir::limit::Period) -> weir::limit::RuleId { <weir::limit::Rule>::id(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule) -> impl std::iter::Iterator<Item = &'this weir::limit::WindowLimit> { <weir::limit::Rule>::counted_windows(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule) -> bool { <weir::limit::Rule>::decides_plainly(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule) -> bool { <weir::limit::Rule>::has_only_windows(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule) -> bool { <weir::limit::Rule>::has_concurrency_limit(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule, a1: weir::limit::SyncMode) -> bool { <weir::limit::Rule>::needs_leases(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule, a1: weir::limit::SyncMode) -> std::option::Option<(&'static str, &'static str)> { <weir::limit::Rule>::objection_to(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule, a1: weir::limit::SyncMode) -> weir::limit::SyncMode { <weir::limit::Rule>::mode_in(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule) -> weir::limit::RuleSet<'this> { <weir::limit::Rule>::set(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rule, a1: weir::limit::IpPrefixes) -> weir::limit::IpPrefixes { <weir::limit::Rule>::prefixes(a0, a1) } };
const _: () = { fn pin() where weir::limit::Rule: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RuleError
const _: () = { fn pin(value: weir::limit::RuleError) { let weir::limit::RuleError { 0: f0 } = value; let _: (std::string::String,) = (f0,); } };
const _: () = { fn pin() where weir::limit::RuleError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RuleId
const _: () = { fn pin(value: weir::limit::RuleId) { let weir::limit::RuleId { 0: f0 } = value; let _: (u64,) = (f0,); } };
const _: () = { fn pin(a0: weir::limit::RuleId) -> bool { <weir::limit::RuleId>::is_companion(a0) } };
const _: () = { fn pin() { let _: weir::limit::RuleId = <weir::limit::RuleId>::RESETS; } };
const _: () = { fn pin(a0: weir::limit::RuleId, a1: weir::limit::KeyHash, a2: weir::limit::Window) -> weir::limit::RowKey { <weir::limit::RuleId>::resets_of(a0, a1, a2) } };
const _: () = { fn pin(a0: weir::limit::RuleId, a1: weir::limit::KeyHash) -> weir::limit::KeyHash { <weir::limit::RuleId>::swap_reset(a0, a1) } };
const _: () = { fn pin() where weir::limit::RuleId: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RuleOptions
const _: () = { fn pin(value: weir::limit::RuleOptions) { let weir::limit::RuleOptions { algorithm, hits, shadow, denied, headers, fails } = value; let _: (weir::limit::Algorithm, weir::limit::RequestHits, bool, std::sync::Arc<weir::limit::DeniedAnswer>, std::option::Option<weir::limit::HeaderStyle>, weir::limit::FailPolicy) = (algorithm, hits, shadow, denied, headers, fails); } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RuleOptions, a1: weir::limit::SyncMode) -> std::option::Option<(&'static str, &'static str)> { <weir::limit::RuleOptions>::objection_to(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RuleOptions, a1: weir::limit::SyncMode) -> weir::limit::SyncMode { <weir::limit::RuleOptions>::mode(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::RuleOptions) -> bool { <weir::limit::RuleOptions>::decides_plainly(a0) } };
const _: () = { fn pin() where weir::limit::RuleOptions: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RuleScope
const _: () = { fn pin(value: weir::limit::RuleScope) { match value { weir::limit::RuleScope::Everything => {} weir::limit::RuleScope::Routes { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir::limit::RuleScope::Upstream { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::limit::RuleScope: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::RuleSet
const _: () = { fn pin<'r>(value: weir::limit::RuleSet<'r>) { match value { weir::limit::RuleSet::OneOf { 0: f0 } => { let _: (&'r str,) = (f0,); } weir::limit::RuleSet::Own { 0: f0 } => { let _: (&'r str,) = (f0,); } } } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::marker::Send {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::cmp::PartialEq {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::cmp::Eq {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::RuleSet<'r>: std::hash::Hash {} required(); } };

// weir::limit::Rules
const _: () = { fn pin(value: weir::limit::Rules) {} };
const _: () = { fn pin(a0: std::vec::Vec<weir::limit::Rule>) -> weir::limit::Rules { <weir::limit::Rules>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rules) -> impl std::iter::Iterator<Item = (usize, &'this weir::limit::Rule)> { <weir::limit::Rules>::iter(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Rules, a1: usize) -> std::option::Option<&'this weir::limit::Rule> { <weir::limit::Rules>::get(a0, a1) } };
const _: () = { fn pin() where weir::limit::Rules: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::ops::Index<usize, Output = weir::limit::Rule> + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Shares
const _: () = { #[derive(Debug)] struct Program; impl weir::limit::Shares for Program {
    fn share(self: &Self, _: u64, _: weir::limit::KeyHash, _: weir::limit::Window) -> u64 { unreachable!() }
    fn is_decided(self: &Self, _: weir::limit::UnixMillis) -> bool { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::limit::Shares) {} };
const _: () = { fn pin<S: weir::limit::Shares + ?std::marker::Sized>() { fn required<S: weir::limit::Shares + ?std::marker::Sized>() where std::sync::Arc<S>: weir::limit::Shares {} required::<S>(); } };
const _: () = { fn pin() where weir::bounded::ShareTable: weir::limit::Shares {} };
const _: () = { fn pin() where weir::limit::NoShares: weir::limit::Shares {} };

// weir::limit::Short
const _: () = { fn pin(value: weir::limit::Short) { let weir::limit::Short { row, hits } = value; let _: (weir::limit::RowRef, u64) = (row, hits); } };
const _: () = { fn pin() where weir::limit::Short: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Statuses
const _: () = { fn pin(value: weir::limit::Statuses) {} };
const _: () = { fn pin() where weir::limit::Statuses: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::SyncMode
const _: () = { fn pin(value: weir::limit::SyncMode) { match value { weir::limit::SyncMode::Local => {} weir::limit::SyncMode::Gossip => {} weir::limit::SyncMode::Bounded => {} } } };
const _: () = assert!(weir::limit::SyncMode::Local as i128 == 0 && weir::limit::SyncMode::Gossip as i128 == 1 && weir::limit::SyncMode::Bounded as i128 == 2);
const _: () = { fn pin<'de>() { fn required<'de>() where weir::limit::SyncMode: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::limit::SyncMode: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::default::Default + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::TableFull
const _: () = { fn pin(value: weir::limit::TableFull) { let weir::limit::TableFull = value; } };
const _: () = { fn pin() where weir::limit::TableFull: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::UnixMillis
const _: () = { fn pin(value: weir::limit::UnixMillis) { let weir::limit::UnixMillis { 0: f0 } = value; let _: (u64,) = (f0,); } };
const _: () = { fn pin(a0: weir::limit::UnixMillis, a1: std::time::Duration) -> weir::limit::UnixMillis { <weir::limit::UnixMillis>::plus(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::UnixMillis, a1: std::time::Duration) -> weir::limit::UnixMillis { <weir::limit::UnixMillis>::minus(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::UnixMillis, a1: weir::limit::UnixMillis) -> std::time::Duration { <weir::limit::UnixMillis>::since(a0, a1) } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::limit::UnixMillis: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::limit::UnixMillis: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::default::Default + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::WaitLimits
const _: () = { fn pin(value: weir::limit::WaitLimits) {} };
const _: () = { fn pin() { let _: std::time::Duration = <weir::limit::WaitLimits>::CAP; } };
const _: () = { fn pin(a0: std::time::Duration, a1: std::time::Duration) -> weir::limit::WaitLimits { <weir::limit::WaitLimits>::new(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::WaitLimits) -> weir::limit::WaitLimits { <weir::limit::WaitLimits>::with_queues(a0) } };
const _: () = { fn pin(a0: std::time::Duration, a1: std::time::Duration) -> std::time::Duration { <weir::limit::WaitLimits>::for_tokens(a0, a1) } };
const _: () = { fn pin() where weir::limit::WaitLimits: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Waiting
const _: () = { fn pin<'r>(value: weir::limit::Waiting<'r>) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Waiting<'_>, a1: &[weir::limit::Short]) -> bool { <weir::limit::Waiting<'_>>::is_for(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Waiting<'_>) -> bool { <weir::limit::Waiting<'_>>::is_first(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::limit::Waiting<'_>, a1: &[weir::limit::Short]) { <weir::limit::Waiting<'_>>::turn_to(a0, a1) } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::Waiting<'r>: std::marker::Send {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::Waiting<'r>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::Waiting<'r>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::Waiting<'r>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::Waiting<'r>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'r>() { fn required<'r>() where weir::limit::Waiting<'r>: std::fmt::Debug {} required(); } };
const _: () = { fn pin() where weir::limit::Waiting<'static>: std::future::Future<Output = weir::limit::Woken> {} };

// weir::limit::WaitingRoom
const _: () = { fn pin(value: weir::limit::WaitingRoom) {} };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom, a1: weir::limit::RowRef, a2: u64) -> bool { <weir::limit::WaitingRoom>::is_spoken_for(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom, a1: weir::limit::RowRef, a2: u64) { <weir::limit::WaitingRoom>::remain(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom, a1: &[weir::limit::Short]) -> std::option::Option<weir::limit::Waiting<'this>> { <weir::limit::WaitingRoom>::enter(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom, a1: &[weir::limit::Short]) -> std::option::Option<weir::limit::Waiting<'this>> { <weir::limit::WaitingRoom>::enter_briefly(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this std::sync::Arc<weir::limit::WaitingRoom>, a1: &[weir::limit::Short]) -> std::option::Option<weir::limit::Waiting<'static>> { <weir::limit::WaitingRoom>::enter_shared(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this std::sync::Arc<weir::limit::WaitingRoom>, a1: &[weir::limit::Short]) -> std::option::Option<weir::limit::Waiting<'static>> { <weir::limit::WaitingRoom>::enter_shared_briefly(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom) -> weir::limit::WaitingStats { <weir::limit::WaitingRoom>::stats(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom, a1: weir::limit::RowRef) -> u64 { <weir::limit::WaitingRoom>::largest(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom, a1: weir::limit::RowRef, a2: u64) { <weir::limit::WaitingRoom>::rights_came(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WaitingRoom, a1: weir::limit::RowRef) { <weir::limit::WaitingRoom>::exhausted(a0, a1) } };
const _: () = { fn pin() where weir::limit::WaitingRoom: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::WaitingStats
const _: () = { fn pin(value: weir::limit::WaitingStats) { let weir::limit::WaitingStats { waiting, turned_away } = value; let _: (usize, u64) = (waiting, turned_away); } };
const _: () = { fn pin() where weir::limit::WaitingStats: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Who
const _: () = { fn pin(value: weir::limit::Who) { match value { weir::limit::Who::Network { 0: f0 } => { let _: (ipnet::IpNet,) = (f0,); } weir::limit::Who::Private => {} weir::limit::Who::Consumer { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::limit::Who::Group { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::limit::Who::Header { 0: f0, 1: f1 } => { let _: (http::header::HeaderName, std::string::String) = (f0, f1); } weir::limit::Who::Path { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() { let _: [&str; 8] = <weir::limit::Who>::PRIVATE; } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Who) -> impl std::iter::Iterator<Item = ipnet::IpNet> + 'this { <weir::limit::Who>::networks(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Who, a1: &weir::limit::Who) -> bool { <weir::limit::Who>::covers(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::Who, a1: &weir::limit::Who) -> bool { <weir::limit::Who>::excludes(a0, a1) } };
const _: () = { fn pin() where weir::limit::Who: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::Window
const _: () = { fn pin(value: weir::limit::Window) { let weir::limit::Window { start, end } = value; let _: (weir::limit::UnixMillis, weir::limit::UnixMillis) = (start, end); } };
const _: () = { fn pin(a0: weir::limit::Window, a1: weir::limit::UnixMillis) -> bool { <weir::limit::Window>::contains(a0, a1) } };
const _: () = { fn pin() where weir::limit::Window: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::WindowLimit
const _: () = { fn pin(value: weir::limit::WindowLimit) { let weir::limit::WindowLimit { limit, period } = value; let _: (weir::limit::Limit, weir::limit::Period) = (limit, period); } };
const _: () = { fn pin(a0: weir::limit::WindowLimit) -> weir::limit::LimitKind { <weir::limit::WindowLimit>::kind(a0) } };
const _: () = { fn pin(a0: weir::limit::WindowLimit) -> bool { <weir::limit::WindowLimit>::is_window(a0) } };
const _: () = { fn pin(a0: weir::limit::WindowLimit) -> std::option::Option<u64> { <weir::limit::WindowLimit>::cost_max(a0) } };
const _: () = { fn pin(a0: weir::limit::WindowLimit, a1: weir::limit::WindowLimit) -> bool { <weir::limit::WindowLimit>::replaces(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::WindowLimit, a1: weir::limit::SyncMode) -> std::option::Option<(&'static str, &'static str)> { <weir::limit::WindowLimit>::objection_to(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::WindowLimit, a1: u64) -> std::result::Result<weir::limit::WindowLimit, weir::limit::RuleError> { <weir::limit::WindowLimit>::with_burst(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::Limit) -> weir::limit::WindowLimit { <weir::limit::WindowLimit>::concurrent(a0) } };
const _: () = { fn pin(a0: u64, a1: std::time::Duration) -> std::result::Result<weir::limit::WindowLimit, weir::limit::RuleError> { <weir::limit::WindowLimit>::queue(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::WindowLimit, a1: std::time::Duration) -> std::result::Result<weir::limit::WindowLimit, weir::limit::RuleError> { <weir::limit::WindowLimit>::with_ban(a0, a1) } };
const _: () = { fn pin(a0: weir::limit::WindowLimit) -> weir::limit::WindowLimit { <weir::limit::WindowLimit>::as_window(a0) } };
const _: () = { fn pin() where weir::limit::WindowLimit: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::limit::WindowState
const _: () = { fn pin(value: weir::limit::WindowState) { let weir::limit::WindowState { rule, period, window, limit, remaining, reset_seconds } = value; let _: (usize, weir::limit::Period, weir::limit::Window, u64, u64, u64) = (rule, period, window, limit, remaining, reset_seconds); } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WindowState) -> bool { <weir::limit::WindowState>::is_window(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WindowState) -> bool { <weir::limit::WindowState>::is_bucket(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WindowState) -> bool { <weir::limit::WindowState>::is_concurrency(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WindowState) -> bool { <weir::limit::WindowState>::is_ban(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::limit::WindowState) -> std::string::String { <weir::limit::WindowState>::label(a0) } };
const _: () = { fn pin() where weir::limit::WindowState: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::Windows
const _: () = { fn pin(value: weir::limit::Windows) -> smallvec::SmallVec<[weir::limit::WindowLimit; 4]> { value } };

// weir::limit::WithoutShare
const _: () = { fn pin(value: weir::limit::WithoutShare) -> weir::config::WithoutShare { value } };

// weir::limit::Woken
const _: () = { fn pin(value: weir::limit::Woken) { match value { weir::limit::Woken::Retry => {} weir::limit::Woken::Exhausted => {} } } };
const _: () = assert!(weir::limit::Woken::Retry as i128 == 0 && weir::limit::Woken::Exhausted as i128 == 1);
const _: () = { fn pin() where weir::limit::Woken: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::headers::FieldSink
const _: () = { #[derive(Debug)] struct Program; impl weir::limit::headers::FieldSink for Program {
    fn set(self: &mut Self, _: &http::header::HeaderName, _: &http::header::HeaderValue) { unreachable!() }
    fn set_number(self: &mut Self, _: &http::header::HeaderName, _: u64) { unreachable!() }
} };
const _: () = { #[derive(Debug)] struct Program; impl weir::limit::headers::FieldSink for Program {
    fn set(self: &mut Self, _: &http::header::HeaderName, _: &http::header::HeaderValue) { unreachable!() }
    fn set_number(self: &mut Self, _: &http::header::HeaderName, _: u64) { unreachable!() }
    fn set_count(self: &mut Self, _: &http::header::HeaderName, _: u64) { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::limit::headers::FieldSink) {} };
const _: () = { fn pin() where http::header::HeaderMap: weir::limit::headers::FieldSink {} };

// weir::limit::headers::HeaderNames
const _: () = { fn pin(value: weir::limit::headers::HeaderNames) -> weir::limit::HeaderNames { value } };

// weir::limit::headers::HeaderSettings
const _: () = { fn pin(value: weir::limit::headers::HeaderSettings) -> weir::limit::HeaderSettings { value } };

// weir::limit::headers::HeaderStyle
const _: () = { fn pin(value: weir::limit::headers::HeaderStyle) -> weir::limit::HeaderStyle { value } };

// weir::limit::headers::X_WEIR_DENIED
const _: () = { fn pin() { let _: http::header::HeaderName = weir::limit::headers::X_WEIR_DENIED; } };

// weir::limit::headers::apply
const _: () = { fn pin(a0: &weir::limit::Decision, a1: &weir::limit::HeaderNames, a2: weir::limit::HeaderSettings, a3: &mut http::header::HeaderMap) { weir::limit::headers::apply(a0, a1, a2, a3) } };

// weir::limit::headers::explanation
const _: () = { fn pin(a0: &str, a1: std::option::Option<weir::limit::Period>, a2: weir::limit::DenialReason) -> http::header::HeaderValue { weir::limit::headers::explanation(a0, a1, a2) } };

// weir::limit::headers::tell
const _: () = { fn pin(a0: &weir::limit::Decision, a1: &weir::limit::HeaderNames, a2: weir::limit::HeaderSettings, a3: &mut impl weir::limit::headers::FieldSink) { weir::limit::headers::tell(a0, a1, a2, a3) } };

// weir::limit::significance::Significance
const _: () = { fn pin(value: weir::limit::significance::Significance) { let weir::limit::significance::Significance { alpha_permille, epsilon_permille } = value; let _: (u32, u32) = (alpha_permille, epsilon_permille); } };
const _: () = { fn pin(a0: weir::limit::significance::Significance, a1: u64, a2: u64, a3: u32) -> bool { <weir::limit::significance::Significance>::is_due(a0, a1, a2, a3) } };
const _: () = { fn pin(a0: weir::limit::significance::Significance, a1: u64, a2: u64, a3: u64, a4: u32) -> bool { <weir::limit::significance::Significance>::is_held_back(a0, a1, a2, a3, a4) } };
const _: () = { fn pin() where weir::limit::significance::Significance: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::limit::without_parameter
const _: () = { fn pin(a0: &str, a1: &str) -> std::string::String { weir::limit::without_parameter(a0, a1) } };

// weir::path::EscapedSlashes
const _: () = { fn pin(value: weir::path::EscapedSlashes) { match value { weir::path::EscapedSlashes::Check => {} weir::path::EscapedSlashes::Refuse => {} weir::path::EscapedSlashes::Pass => {} } } };
const _: () = assert!(weir::path::EscapedSlashes::Check as i128 == 0 && weir::path::EscapedSlashes::Refuse as i128 == 1 && weir::path::EscapedSlashes::Pass as i128 == 2);
const _: () = { fn pin() where weir::path::EscapedSlashes: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::path::PathError
const _: () = { fn pin(value: weir::path::PathError) { match value { weir::path::PathError::NotRooted => {} weir::path::PathError::Character => {} weir::path::PathError::Encoding => {} weir::path::PathError::EncodedNul => {} weir::path::PathError::EscapedSlash => {} weir::path::PathError::AmbiguousSlash => {} weir::path::PathError::DotParameter => {} } } };
const _: () = assert!(weir::path::PathError::NotRooted as i128 == 0 && weir::path::PathError::Character as i128 == 1 && weir::path::PathError::Encoding as i128 == 2 && weir::path::PathError::EncodedNul as i128 == 3 && weir::path::PathError::EscapedSlash as i128 == 4 && weir::path::PathError::AmbiguousSlash as i128 == 5 && weir::path::PathError::DotParameter as i128 == 6);
const _: () = { const fn pin(a0: weir::path::PathError) -> &'static str { <weir::path::PathError>::message(a0) } };
const _: () = { fn pin() where weir::path::PathError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::path::RequestPath
const _: () = { fn pin<'p>(value: weir::path::RequestPath<'p>) {} };
const _: () = { fn pin<'p>(a0: &'p str, a1: weir::path::EscapedSlashes) -> std::result::Result<weir::path::RequestPath<'p>, weir::path::PathError> { <weir::path::RequestPath<'p>>::try_new(a0, a1) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::path::RequestPath<'p>) -> &'this std::borrow::Cow<'p, str> { <weir::path::RequestPath<'p>>::normal(a0) } };
const _: () = { fn pin<'p>(a0: weir::path::RequestPath<'p>) -> std::borrow::Cow<'p, str> { <weir::path::RequestPath<'p>>::into_normal(a0) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::path::RequestPath<'p>) -> &'this str { <weir::path::RequestPath<'p>>::counted(a0) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::path::RequestPath<'p>) -> bool { <weir::path::RequestPath<'p>>::has_readings(a0) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::path::RequestPath<'p>) -> impl std::iter::Iterator<Item = std::borrow::Cow<'this, str>> { <weir::path::RequestPath<'p>>::readings(a0) } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::marker::Send {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::cmp::PartialEq {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::RequestPath<'p>: std::cmp::Eq {} required(); } };

// weir::path::Written
const _: () = { fn pin<'p>(value: weir::path::Written<'p>) {} };
const _: () = { fn pin<'p>(a0: &'p str) -> weir::path::Written<'p> { <weir::path::Written<'p>>::new(a0) } };
const _: () = { fn pin<'p>(a0: &'p str) -> weir::path::Written<'p> { <weir::path::Written<'p>>::normally(a0) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::path::Written<'p>) -> &'this str { <weir::path::Written<'p>>::as_str(a0) } };
const _: () = { fn pin<'p>(a0: weir::path::Written<'p>) -> std::borrow::Cow<'p, str> { <weir::path::Written<'p>>::into_text(a0) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::path::Written<'p>, a1: std::ops::Range<usize>) -> &'this str { <weir::path::Written<'p>>::part(a0, a1) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::path::Written<'p>, a1: usize) -> &'this str { <weir::path::Written<'p>>::behind(a0, a1) } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::marker::Send {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::cmp::PartialEq {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::path::Written<'p>: std::cmp::Eq {} required(); } };

// weir::path::below
const _: () = { fn pin(a0: &str, a1: &http::uri::PathAndQuery) -> http::uri::PathAndQuery { weir::path::below(a0, a1) } };

// weir::path::normalize
const _: () = { fn pin(a0: &str, a1: weir::path::EscapedSlashes) -> std::result::Result<std::borrow::Cow<'_, str>, weir::path::PathError> { weir::path::normalize(a0, a1) } };

// weir::path::rooted
const _: () = { fn pin(a0: &str) -> std::string::String { weir::path::rooted(a0) } };

// weir::proxy::AccessLog
const _: () = { fn pin(value: weir::proxy::AccessLog) {} };
const _: () = { fn pin(a0: &weir::config::AccessLogConfig) -> std::io::Result<std::option::Option<weir::proxy::AccessLog>> { <weir::proxy::AccessLog>::open(a0) } };
const _: () = { fn pin(a0: &weir::config::AccessLogConfig) -> std::io::Result<()> { <weir::proxy::AccessLog>::check(a0) } };
const _: () = { fn pin() where weir::proxy::AccessLog: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::Announced
const _: () = { fn pin(value: weir::proxy::Announced) -> std::pin::Pin<std::boxed::Box<dyn std::future::Future<Output = ()> + std::marker::Send>> { value } };

// weir::proxy::CertificateReading
const _: () = { fn pin(value: weir::proxy::CertificateReading) { let weir::proxy::CertificateReading { file, not_after } = value; let _: (std::string::String, u64) = (file, not_after); } };
const _: () = { fn pin() where weir::proxy::CertificateReading: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::DenialReading
const _: () = { fn pin(value: weir::proxy::DenialReading) { let weir::proxy::DenialReading { rule, reason, count } = value; let _: (std::string::String, std::option::Option<weir::limit::DenialReason>, u64) = (rule, reason, count); } };
const _: () = { fn pin() where weir::proxy::DenialReading: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::EndpointReading
const _: () = { fn pin(value: weir::proxy::EndpointReading) { let weir::proxy::EndpointReading { name, is_healthy, is_ejected } = value; let _: (std::string::String, bool, bool) = (name, is_healthy, is_ejected); } };
const _: () = { fn pin() where weir::proxy::EndpointReading: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::FileFinding
const _: () = { fn pin(value: weir::proxy::FileFinding) { let weir::proxy::FileFinding { key, is_fault, problem, remedy } = value; let _: (std::string::String, bool, std::string::String, &'static str) = (key, is_fault, problem, remedy); } };
const _: () = { fn pin() where weir::proxy::FileFinding: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::LATENCY_BUCKETS
const _: () = { fn pin() { let _: [std::time::Duration; 14] = weir::proxy::LATENCY_BUCKETS; } };

// weir::proxy::OnDue
const _: () = { fn pin(value: weir::proxy::OnDue) -> std::sync::Arc<dyn std::ops::Fn() -> weir::admission::Announced + std::marker::Send + std::marker::Sync> { value } };

// weir::proxy::Preparation
const _: () = { fn pin(value: weir::proxy::Preparation) {} };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::Preparation, a1: weir::config::Config) -> std::result::Result<weir::proxy::Successor, weir::proxy::ReloadError> { <weir::proxy::Preparation>::prepare(a0, a1) } };
const _: () = { fn pin() where weir::proxy::Preparation: std::clone::Clone + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::proxy::Proxy
const _: () = { fn pin(value: weir::proxy::Proxy) {} };
const _: () = { async fn pin<'this>(a0: &'this mut weir::proxy::Proxy, a1: weir::config::Config) -> std::result::Result<(), weir::proxy::ReloadError> { crate::send(<weir::proxy::Proxy>::reload(a0, a1)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::Proxy) -> weir::proxy::Preparation { <weir::proxy::Proxy>::preparation(a0) } };
const _: () = { fn pin(a0: &std::sync::Arc<weir::proxy::ProxyShared>, a1: &tokio::sync::watch::Receiver<bool>) -> std::io::Result<weir::proxy::Proxy> { <weir::proxy::Proxy>::start(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::Proxy) -> &'this [std::net::SocketAddr] { <weir::proxy::Proxy>::addresses(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::proxy::Proxy) { <weir::proxy::Proxy>::renew_addresses(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::Proxy) { <weir::proxy::Proxy>::wind_down(a0) } };
const _: () = { async fn pin(a0: weir::proxy::Proxy, a1: std::time::Duration) -> usize { crate::send(<weir::proxy::Proxy>::stop(a0, a1)).await } };
const _: () = { fn pin() where weir::proxy::Proxy: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::proxy::ProxyMetrics
const _: () = { fn pin(value: weir::proxy::ProxyMetrics) {} };
const _: () = { fn pin() { let _: &[crate::unnamed::io::Metric<weir::proxy::ProxyMetrics>] = <weir::proxy::ProxyMetrics>::METRICS; } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::ProxyMetrics) -> u64 { <weir::proxy::ProxyMetrics>::shed_for_memory(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::ProxyMetrics) -> std::vec::Vec<weir::proxy::DenialReading> { <weir::proxy::ProxyMetrics>::denial_readings(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::ProxyMetrics) -> std::vec::Vec<(std::string::String, std::string::String)> { <weir::proxy::ProxyMetrics>::failing_upstreams(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::ProxyMetrics) -> bool { <weir::proxy::ProxyMetrics>::refuses_certificates(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::ProxyMetrics) -> weir::proxy::ProxySnapshot { <weir::proxy::ProxyMetrics>::snapshot(a0) } };
const _: () = { fn pin() where weir::proxy::ProxyMetrics: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::proxy::ProxyShared
const _: () = { fn pin(value: weir::proxy::ProxyShared) {} };
const _: () = { fn pin(a0: std::sync::Arc<weir::config::Config>, a1: std::sync::Arc<weir::limit::Limiter>, a2: weir::limit::IdentityHasher, a3: weir::admission::OnDue) -> weir::proxy::ProxyShared { <weir::proxy::ProxyShared>::new(a0, a1, a2, a3) } };
const _: () = { fn pin(a0: weir::proxy::ProxyShared, a1: tokio::sync::watch::Receiver<weir::proxy::ServiceAddresses>) -> weir::proxy::ProxyShared { <weir::proxy::ProxyShared>::with_services(a0, a1) } };
const _: () = { fn pin(a0: weir::proxy::ProxyShared, a1: std::option::Option<weir::proxy::AccessLog>) -> weir::proxy::ProxyShared { <weir::proxy::ProxyShared>::with_access_log(a0, a1) } };
const _: () = { fn pin(a0: weir::proxy::ProxyShared, a1: std::option::Option<weir::proxy::RequestTracer>) -> weir::proxy::ProxyShared { <weir::proxy::ProxyShared>::with_tracer(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::ProxyShared) -> std::option::Option<&'this std::sync::Arc<weir::proxy::AccessLog>> { <weir::proxy::ProxyShared>::access_log(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::ProxyShared) -> &'this std::sync::Arc<weir::proxy::ProxyMetrics> { <weir::proxy::ProxyShared>::metrics(a0) } };
const _: () = { fn pin() where weir::proxy::ProxyShared: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::proxy::ProxySnapshot
const _: () = { fn pin(value: weir::proxy::ProxySnapshot) { let weir::proxy::ProxySnapshot { responses, refused, admitted, denied, denied_short, denied_without_share, denials, waits_started, turned_away, waits, wait_time, wait_micros, in_flight, connections, accepted, connections_refused, access_log_dropped, tls_handshakes, transport_failures, certificate_reloads, certificates_refused, certificates, upstream_connections, latency, latency_micros, upstreams, routes, admitted_by_rule } = value; let _: ([u64; 5], [u64; 11], u64, u64, u64, u64, std::vec::Vec<weir::proxy::DenialReading>, u64, u64, [u64; 4], [u64; 15], u64, u64, u64, u64, u64, u64, u64, [u64; 2], [u64; 2], u64, std::vec::Vec<weir::proxy::CertificateReading>, u64, [u64; 15], u64, std::vec::Vec<weir::proxy::UpstreamReading>, std::vec::Vec<weir::proxy::RouteReading>, std::vec::Vec<(std::string::String, u64)>) = (responses, refused, admitted, denied, denied_short, denied_without_share, denials, waits_started, turned_away, waits, wait_time, wait_micros, in_flight, connections, accepted, connections_refused, access_log_dropped, tls_handshakes, transport_failures, certificate_reloads, certificates_refused, certificates, upstream_connections, latency, latency_micros, upstreams, routes, admitted_by_rule); } };
const _: () = { fn pin() where weir::proxy::ProxySnapshot: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::RefusalReason
const _: () = { fn pin(value: weir::proxy::RefusalReason) { match value { weir::proxy::RefusalReason::Malformed => {} weir::proxy::RefusalReason::TooLarge => {} weir::proxy::RefusalReason::TooSlow => {} weir::proxy::RefusalReason::Method => {} weir::proxy::RefusalReason::NoRoute => {} weir::proxy::RefusalReason::Address => {} weir::proxy::RefusalReason::Unauthenticated => {} weir::proxy::RefusalReason::Barred => {} weir::proxy::RefusalReason::RateLimit => {} weir::proxy::RefusalReason::Upstream => {} weir::proxy::RefusalReason::ClientGone => {} } } };
const _: () = assert!(weir::proxy::RefusalReason::Malformed as i128 == 0 && weir::proxy::RefusalReason::TooLarge as i128 == 1 && weir::proxy::RefusalReason::TooSlow as i128 == 2 && weir::proxy::RefusalReason::Method as i128 == 3 && weir::proxy::RefusalReason::NoRoute as i128 == 4 && weir::proxy::RefusalReason::Address as i128 == 5 && weir::proxy::RefusalReason::Unauthenticated as i128 == 6 && weir::proxy::RefusalReason::Barred as i128 == 7 && weir::proxy::RefusalReason::RateLimit as i128 == 8 && weir::proxy::RefusalReason::Upstream as i128 == 9 && weir::proxy::RefusalReason::ClientGone as i128 == 10);
const _: () = { fn pin() { let _: [weir::proxy::RefusalReason; 11] = <weir::proxy::RefusalReason>::ALL; } };
const _: () = { fn pin(a0: weir::proxy::RefusalReason) -> &'static str { <weir::proxy::RefusalReason>::label(a0) } };
const _: () = { fn pin() where weir::proxy::RefusalReason: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::ReloadError
const _: () = { fn pin(value: weir::proxy::ReloadError) { match value { weir::proxy::ReloadError::NeedsRestart { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir::proxy::ReloadError::Mode { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::proxy::ReloadError::Live { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::proxy::ReloadError::Listen { address, error } => { let _: (std::net::SocketAddr, std::io::Error) = (address, error); } weir::proxy::ReloadError::Tls { 0: f0 } => { let _: (weir::proxy::TlsError,) = (f0,); } weir::proxy::ReloadError::AccessLog { path, error } => { let _: (weir::config::AccessLogPath, std::io::Error) = (path, error); } weir::proxy::ReloadError::Thread { 0: f0 } => { let _: (std::io::Error,) = (f0,); } } } };
const _: () = { fn pin() where weir::proxy::ReloadError: std::convert::From<weir::proxy::TlsError> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::proxy::ReloadOutcome
const _: () = { fn pin(value: weir::proxy::ReloadOutcome) { match value { weir::proxy::ReloadOutcome::Changed => {} weir::proxy::ReloadOutcome::Refused => {} } } };
const _: () = assert!(weir::proxy::ReloadOutcome::Changed as i128 == 0 && weir::proxy::ReloadOutcome::Refused as i128 == 1);
const _: () = { fn pin() { let _: [weir::proxy::ReloadOutcome; 2] = <weir::proxy::ReloadOutcome>::ALL; } };
const _: () = { fn pin(a0: weir::proxy::ReloadOutcome) -> &'static str { <weir::proxy::ReloadOutcome>::label(a0) } };
const _: () = { fn pin() where weir::proxy::ReloadOutcome: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::RequestTracer
const _: () = { fn pin(value: weir::proxy::RequestTracer) {} };
const _: () = { fn pin(a0: &weir::config::Config) -> std::result::Result<std::option::Option<weir::proxy::RequestTracer>, opentelemetry_otlp::ExporterBuildError> { <weir::proxy::RequestTracer>::start(a0) } };
const _: () = { fn pin() where weir::proxy::RequestTracer: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::proxy::RouteReading
const _: () = { fn pin(value: weir::proxy::RouteReading) { let weir::proxy::RouteReading { route, upstream, responses, latency, latency_micros } = value; let _: (std::string::String, std::string::String, [u64; 5], [u64; 15], u64) = (route, upstream, responses, latency, latency_micros); } };
const _: () = { fn pin() where weir::proxy::RouteReading: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::ServiceAddresses
const _: () = { fn pin(value: weir::proxy::ServiceAddresses) -> std::collections::BTreeMap<std::string::String, std::vec::Vec<std::net::SocketAddr>> { value } };

// weir::proxy::Successor
const _: () = { fn pin(value: weir::proxy::Successor) {} };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::Successor) -> &'this std::sync::Arc<weir::config::Config> { <weir::proxy::Successor>::config(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::Successor) -> std::vec::Vec<std::net::SocketAddr> { <weir::proxy::Successor>::addresses(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir::proxy::Successor) { crate::send(<weir::proxy::Successor>::looked_up(a0)).await } };
const _: () = { fn pin(a0: weir::proxy::Successor) { <weir::proxy::Successor>::publish(a0) } };
const _: () = { fn pin() where weir::proxy::Successor: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::proxy::TlsError
const _: () = { fn pin(value: weir::proxy::TlsError) { match value { weir::proxy::TlsError::Read { path, source } => { let _: (std::path::PathBuf, std::io::Error) = (path, source); } weir::proxy::TlsError::TooLarge { path, max } => { let _: (std::path::PathBuf, u64) = (path, max); } weir::proxy::TlsError::Pem { path, source } => { let _: (std::path::PathBuf, rustls::pki_types::pem::Error) = (path, source); } weir::proxy::TlsError::Lacking { path, what } => { let _: (std::path::PathBuf, &'static str) = (path, what); } weir::proxy::TlsError::Certificate { path, why } => { let _: (std::path::PathBuf, std::string::String) = (path, why); } weir::proxy::TlsError::Key { key, cert, source } => { let _: (std::path::PathBuf, std::path::PathBuf, rustls::Error) = (key, cert, source); } weir::proxy::TlsError::NoSystemRoots => {} weir::proxy::TlsError::Setup { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::proxy::TlsError: std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };
const _: () = { fn pin() where weir::proxy::ReloadError: std::convert::From<weir::proxy::TlsError> {} };

// weir::proxy::TransportFailure
const _: () = { fn pin(value: weir::proxy::TransportFailure) { match value { weir::proxy::TransportFailure::ProxyHeader => {} weir::proxy::TransportFailure::TlsHandshake => {} } } };
const _: () = assert!(weir::proxy::TransportFailure::ProxyHeader as i128 == 0 && weir::proxy::TransportFailure::TlsHandshake as i128 == 1);
const _: () = { fn pin() { let _: [weir::proxy::TransportFailure; 2] = <weir::proxy::TransportFailure>::ALL; } };
const _: () = { fn pin(a0: weir::proxy::TransportFailure) -> &'static str { <weir::proxy::TransportFailure>::label(a0) } };
const _: () = { fn pin() where weir::proxy::TransportFailure: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::UpstreamFailure
const _: () = { fn pin(value: weir::proxy::UpstreamFailure) { match value { weir::proxy::UpstreamFailure::Unresolved => {} weir::proxy::UpstreamFailure::Connect => {} weir::proxy::UpstreamFailure::TlsHandshake => {} weir::proxy::UpstreamFailure::ConnectTimeout => {} weir::proxy::UpstreamFailure::Overloaded => {} weir::proxy::UpstreamFailure::ResponseTimeout => {} weir::proxy::UpstreamFailure::Broken => {} weir::proxy::UpstreamFailure::Body => {} weir::proxy::UpstreamFailure::BodyTimeout => {} weir::proxy::UpstreamFailure::TotalTimeout => {} } } };
const _: () = assert!(weir::proxy::UpstreamFailure::Unresolved as i128 == 0 && weir::proxy::UpstreamFailure::Connect as i128 == 1 && weir::proxy::UpstreamFailure::TlsHandshake as i128 == 2 && weir::proxy::UpstreamFailure::ConnectTimeout as i128 == 3 && weir::proxy::UpstreamFailure::Overloaded as i128 == 4 && weir::proxy::UpstreamFailure::ResponseTimeout as i128 == 5 && weir::proxy::UpstreamFailure::Broken as i128 == 6 && weir::proxy::UpstreamFailure::Body as i128 == 7 && weir::proxy::UpstreamFailure::BodyTimeout as i128 == 8 && weir::proxy::UpstreamFailure::TotalTimeout as i128 == 9);
const _: () = { fn pin() { let _: [weir::proxy::UpstreamFailure; 10] = <weir::proxy::UpstreamFailure>::ALL; } };
const _: () = { fn pin(a0: weir::proxy::UpstreamFailure) -> &'static str { <weir::proxy::UpstreamFailure>::label(a0) } };
const _: () = { fn pin() where weir::proxy::UpstreamFailure: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::UpstreamReading
const _: () = { fn pin(value: weir::proxy::UpstreamReading) { let weir::proxy::UpstreamReading { name, endpoints, is_panic, in_flight, ejections, retries, retries_refused, pending_refused, pending_timed_out, failures } = value; let _: (std::string::String, std::vec::Vec<weir::proxy::EndpointReading>, bool, u64, u64, u64, u64, u64, u64, [u64; 10]) = (name, endpoints, is_panic, in_flight, ejections, retries, retries_refused, pending_refused, pending_timed_out, failures); } };
const _: () = { fn pin() where weir::proxy::UpstreamReading: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::WaitEnd
const _: () = { fn pin(value: weir::proxy::WaitEnd) -> weir::admission::WaitEnd { value } };

// weir::proxy::client_ip::client_ip
const _: () = { fn pin(a0: std::net::IpAddr, a1: &http::header::HeaderMap, a2: &[ipnet::IpNet], a3: weir::config::ClientIpHeader) -> std::net::IpAddr { weir::proxy::client_ip::client_ip(a0, a1, a2, a3) } };

// weir::proxy::http1::Decoder
const _: () = { fn pin(value: weir::proxy::http1::Decoder) { match value { weir::proxy::http1::Decoder::Over => {} weir::proxy::http1::Decoder::Length { 0: f0 } => { let _: (u64,) = (f0,); } weir::proxy::http1::Decoder::Size => {} weir::proxy::http1::Decoder::Chunk { 0: f0 } => { let _: (u64,) = (f0,); } weir::proxy::http1::Decoder::ChunkEnd => {} weir::proxy::http1::Decoder::Trailers => {} weir::proxy::http1::Decoder::Rest => {} } } };
const _: () = { fn pin<'this>(a0: &'this mut weir::proxy::http1::Decoder, a1: &mut bytes::BytesMut) -> std::result::Result<std::option::Option<hyper::body::Frame<bytes::Bytes>>, weir::proxy::http1::Violation> { <weir::proxy::http1::Decoder>::next(a0, a1) } };
const _: () = { fn pin() where weir::proxy::http1::Decoder: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::http1::Limits
const _: () = { fn pin(value: weir::proxy::http1::Limits) { let weir::proxy::http1::Limits { request_line_bytes_max, head_bytes_max, fields_max, body_bytes_max } = value; let _: (usize, usize, usize, u64) = (request_line_bytes_max, head_bytes_max, fields_max, body_bytes_max); } };
const _: () = { fn pin() where weir::proxy::http1::Limits: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::http1::Place
const _: () = { fn pin(value: weir::proxy::http1::Place) {} };
const _: () = { fn pin() where weir::proxy::http1::Place: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::http1::Places
const _: () = { fn pin(value: weir::proxy::http1::Places) -> smallvec::SmallVec<[weir::proxy::http1::Place; 32]> { value } };

// weir::proxy::http1::RequestScanner
const _: () = { fn pin(value: weir::proxy::http1::RequestScanner) {} };
const _: () = { fn pin(a0: weir::proxy::http1::Limits) -> weir::proxy::http1::RequestScanner { <weir::proxy::http1::RequestScanner>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::proxy::http1::RequestScanner, a1: &[u8]) -> weir::proxy::http1::Step { <weir::proxy::http1::RequestScanner>::scan(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::proxy::http1::RequestScanner) { <weir::proxy::http1::RequestScanner>::decline_upgrade(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::http1::RequestScanner) -> &'this weir::proxy::http1::Limits { <weir::proxy::http1::RequestScanner>::limits(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::http1::RequestScanner) -> u32 { <weir::proxy::http1::RequestScanner>::heads(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::http1::RequestScanner) -> bool { <weir::proxy::http1::RequestScanner>::is_in_body(a0) } };
const _: () = { fn pin() where weir::proxy::http1::RequestScanner: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::http1::ResponseScanner
const _: () = { fn pin(value: weir::proxy::http1::ResponseScanner) {} };
const _: () = { fn pin(a0: weir::proxy::http1::Limits) -> weir::proxy::http1::ResponseScanner { <weir::proxy::http1::ResponseScanner>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::proxy::http1::ResponseScanner, a1: bool) { <weir::proxy::http1::ResponseScanner>::ask(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::http1::ResponseScanner) -> bool { <weir::proxy::http1::ResponseScanner>::is_unasked(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::proxy::http1::ResponseScanner) -> bool { <weir::proxy::http1::ResponseScanner>::has_switched(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::proxy::http1::ResponseScanner, a1: &[u8]) -> weir::proxy::http1::Step { <weir::proxy::http1::ResponseScanner>::scan(a0, a1) } };
const _: () = { fn pin() where weir::proxy::http1::ResponseScanner: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::http1::Step
const _: () = { fn pin(value: weir::proxy::http1::Step) { let weir::proxy::http1::Step { pass, stop } = value; let _: (usize, weir::proxy::http1::Stop) = (pass, stop); } };
const _: () = { fn pin() where weir::proxy::http1::Step: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::http1::Stop
const _: () = { fn pin(value: weir::proxy::http1::Stop) { match value { weir::proxy::http1::Stop::More => {} weir::proxy::http1::Stop::Upgrade => {} weir::proxy::http1::Stop::Refused { 0: f0 } => { let _: (weir::proxy::http1::Violation,) = (f0,); } weir::proxy::http1::Stop::Broken { 0: f0 } => { let _: (weir::proxy::http1::Violation,) = (f0,); } } } };
const _: () = { fn pin() where weir::proxy::http1::Stop: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::http1::TakenHead
const _: () = { fn pin<'p>(value: weir::proxy::http1::TakenHead<'p>) {} };
const _: () = { fn pin<'p>(a0: &mut bytes::BytesMut, a1: &'p mut weir::proxy::http1::Places) -> std::option::Option<weir::proxy::http1::TakenHead<'p>> { <weir::proxy::http1::TakenHead<'p>>::take(a0, a1) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::proxy::http1::TakenHead<'p>) -> std::option::Option<weir::proxy::http1::Decoder> { <weir::proxy::http1::TakenHead<'p>>::decoder(a0) } };
const _: () = { fn pin<'p, 'this>(a0: &'this weir::proxy::http1::TakenHead<'p>, a1: &mut http::header::HeaderMap, a2: usize) -> std::result::Result<(), weir::proxy::http1::Violation> { <weir::proxy::http1::TakenHead<'p>>::fill(a0, a1, a2) } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::proxy::http1::TakenHead<'p>: std::marker::Send {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::proxy::http1::TakenHead<'p>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::proxy::http1::TakenHead<'p>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::proxy::http1::TakenHead<'p>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'p>() { fn required<'p>() where weir::proxy::http1::TakenHead<'p>: std::panic::RefUnwindSafe {} required(); } };

// weir::proxy::http1::Violation
const _: () = { fn pin(value: weir::proxy::http1::Violation) { match value { weir::proxy::http1::Violation::LineEnd => {} weir::proxy::http1::Violation::RequestLine => {} weir::proxy::http1::Violation::StatusLine => {} weir::proxy::http1::Violation::Version => {} weir::proxy::http1::Violation::Connect => {} weir::proxy::http1::Violation::Target => {} weir::proxy::http1::Violation::Authority => {} weir::proxy::http1::Violation::TargetTooLong => {} weir::proxy::http1::Violation::FieldName => {} weir::proxy::http1::Violation::SpaceBeforeColon => {} weir::proxy::http1::Violation::FieldValue => {} weir::proxy::http1::Violation::Folded => {} weir::proxy::http1::Violation::TooManyFields => {} weir::proxy::http1::Violation::HeadTooLarge => {} weir::proxy::http1::Violation::LengthAndCoding => {} weir::proxy::http1::Violation::Length => {} weir::proxy::http1::Violation::SeveralLengths => {} weir::proxy::http1::Violation::Coding => {} weir::proxy::http1::Violation::CodingOrder => {} weir::proxy::http1::Violation::CodingInOldVersion => {} weir::proxy::http1::Violation::Chunk => {} weir::proxy::http1::Violation::ChunkExtension => {} weir::proxy::http1::Violation::Trailer => {} weir::proxy::http1::Violation::BodyTooLarge => {} weir::proxy::http1::Violation::BodyTooSlow => {} weir::proxy::http1::Violation::Unexpected => {} } } };
const _: () = assert!(weir::proxy::http1::Violation::LineEnd as i128 == 0 && weir::proxy::http1::Violation::RequestLine as i128 == 1 && weir::proxy::http1::Violation::StatusLine as i128 == 2 && weir::proxy::http1::Violation::Version as i128 == 3 && weir::proxy::http1::Violation::Connect as i128 == 4 && weir::proxy::http1::Violation::Target as i128 == 5 && weir::proxy::http1::Violation::Authority as i128 == 6 && weir::proxy::http1::Violation::TargetTooLong as i128 == 7 && weir::proxy::http1::Violation::FieldName as i128 == 8 && weir::proxy::http1::Violation::SpaceBeforeColon as i128 == 9 && weir::proxy::http1::Violation::FieldValue as i128 == 10 && weir::proxy::http1::Violation::Folded as i128 == 11 && weir::proxy::http1::Violation::TooManyFields as i128 == 12 && weir::proxy::http1::Violation::HeadTooLarge as i128 == 13 && weir::proxy::http1::Violation::LengthAndCoding as i128 == 14 && weir::proxy::http1::Violation::Length as i128 == 15 && weir::proxy::http1::Violation::SeveralLengths as i128 == 16 && weir::proxy::http1::Violation::Coding as i128 == 17 && weir::proxy::http1::Violation::CodingOrder as i128 == 18 && weir::proxy::http1::Violation::CodingInOldVersion as i128 == 19 && weir::proxy::http1::Violation::Chunk as i128 == 20 && weir::proxy::http1::Violation::ChunkExtension as i128 == 21 && weir::proxy::http1::Violation::Trailer as i128 == 22 && weir::proxy::http1::Violation::BodyTooLarge as i128 == 23 && weir::proxy::http1::Violation::BodyTooSlow as i128 == 24 && weir::proxy::http1::Violation::Unexpected as i128 == 25);
const _: () = { fn pin() { let _: [weir::proxy::http1::Violation; 26] = <weir::proxy::http1::Violation>::ALL; } };
const _: () = { fn pin(a0: weir::proxy::http1::Violation) -> &'static str { <weir::proxy::http1::Violation>::message(a0) } };
const _: () = { fn pin(a0: weir::proxy::http1::Violation) -> http::StatusCode { <weir::proxy::http1::Violation>::status(a0) } };
const _: () = { fn pin() where weir::proxy::http1::Violation: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where std::io::Error: std::convert::From<weir::proxy::http1::Violation> {} };

// weir::proxy::inspect_files
const _: () = { fn pin(a0: &weir::config::Config, a1: std::time::SystemTime) -> std::vec::Vec<weir::proxy::FileFinding> { weir::proxy::inspect_files(a0, a1) } };

// weir::proxy::proxy_protocol::HEADER_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::proxy::proxy_protocol::HEADER_BYTES_MAX; } };

// weir::proxy::proxy_protocol::Progress
const _: () = { fn pin(value: weir::proxy::proxy_protocol::Progress) { match value { weir::proxy::proxy_protocol::Progress::Complete { client, length } => { let _: (std::option::Option<std::net::SocketAddr>, usize) = (client, length); } weir::proxy::proxy_protocol::Progress::Partial => {} } } };
const _: () = { fn pin() where weir::proxy::proxy_protocol::Progress: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::proxy_protocol::ProxyHeaderError
const _: () = { fn pin(value: weir::proxy::proxy_protocol::ProxyHeaderError) { match value { weir::proxy::proxy_protocol::ProxyHeaderError::NotOne => {} weir::proxy::proxy_protocol::ProxyHeaderError::Malformed { 0: f0 } => { let _: (u8,) = (f0,); } weir::proxy::proxy_protocol::ProxyHeaderError::TooLong => {} } } };
const _: () = { fn pin() where weir::proxy::proxy_protocol::ProxyHeaderError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::proxy::proxy_protocol::parse
const _: () = { fn pin(a0: &[u8]) -> std::result::Result<weir::proxy::proxy_protocol::Progress, weir::proxy::proxy_protocol::ProxyHeaderError> { weir::proxy::proxy_protocol::parse(a0) } };

// weir::proxy::strict::Decoder
const _: () = { fn pin(value: weir::proxy::strict::Decoder) -> weir::proxy::http1::Decoder { value } };

// weir::proxy::strict::Limits
const _: () = { fn pin(value: weir::proxy::strict::Limits) -> weir::proxy::http1::Limits { value } };

// weir::proxy::strict::Place
const _: () = { fn pin(value: weir::proxy::strict::Place) -> weir::proxy::http1::Place { value } };

// weir::proxy::strict::Places
const _: () = { fn pin(value: weir::proxy::strict::Places) -> smallvec::SmallVec<[weir::proxy::http1::Place; 32]> { value } };

// weir::proxy::strict::RequestScanner
const _: () = { fn pin(value: weir::proxy::strict::RequestScanner) -> weir::proxy::http1::RequestScanner { value } };

// weir::proxy::strict::ResponseScanner
const _: () = { fn pin(value: weir::proxy::strict::ResponseScanner) -> weir::proxy::http1::ResponseScanner { value } };

// weir::proxy::strict::Step
const _: () = { fn pin(value: weir::proxy::strict::Step) -> weir::proxy::http1::Step { value } };

// weir::proxy::strict::Stop
const _: () = { fn pin(value: weir::proxy::strict::Stop) -> weir::proxy::http1::Stop { value } };

// weir::proxy::strict::TakenHead
const _: () = { fn pin<'p>(value: weir::proxy::strict::TakenHead<'p>) -> weir::proxy::http1::TakenHead<'p> { value } };

// weir::proxy::strict::Violation
const _: () = { fn pin(value: weir::proxy::strict::Violation) -> weir::proxy::http1::Violation { value } };

// weir::ratelimit::Api
const _: () = { fn pin(value: weir::ratelimit::Api) { match value { weir::ratelimit::Api::Envoy => {} weir::ratelimit::Api::Check => {} } } };
const _: () = assert!(weir::ratelimit::Api::Envoy as i128 == 0 && weir::ratelimit::Api::Check as i128 == 1);
const _: () = { fn pin() { let _: [weir::ratelimit::Api; 2] = <weir::ratelimit::Api>::ALL; } };
const _: () = { fn pin(a0: weir::ratelimit::Api) -> &'static str { <weir::ratelimit::Api>::label(a0) } };
const _: () = { fn pin() where weir::ratelimit::Api: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::CheckRequest
const _: () = { fn pin(value: weir::ratelimit::CheckRequest) {} };
const _: () = { fn pin(a0: &str, a1: &http::header::HeaderMap) -> std::result::Result<weir::ratelimit::CheckRequest, weir::ratelimit::Malformed> { <weir::ratelimit::CheckRequest>::from_query(a0, a1) } };
const _: () = { fn pin(a0: &[u8]) -> std::result::Result<weir::ratelimit::CheckRequest, weir::ratelimit::Malformed> { <weir::ratelimit::CheckRequest>::from_json(a0) } };
const _: () = { fn pin() where weir::ratelimit::CheckRequest: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::Clients
const _: () = { fn pin<'n>(value: weir::ratelimit::Clients<'n>) { let weir::ratelimit::Clients { limiter, config, now } = value; let _: (&'n weir::limit::Limiter, &'n weir::config::Config, weir::limit::UnixMillis) = (limiter, config, now); } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::Clients<'_>, a1: &weir::limit::Rule, a2: std::option::Option<&str>) -> std::result::Result<weir::limit::KeyHash, weir::ratelimit::NoClient> { <weir::ratelimit::Clients<'_>>::key_of(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::Clients<'_>, a1: &weir::limit::Rule, a2: weir::limit::KeyHash) -> bool { <weir::ratelimit::Clients<'_>>::has_counted(a0, a1, a2) } };
const _: () = { fn pin<'n>() { fn required<'n>() where weir::ratelimit::Clients<'n>: std::marker::Send {} required(); } };
const _: () = { fn pin<'n>() { fn required<'n>() where weir::ratelimit::Clients<'n>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'n>() { fn required<'n>() where weir::ratelimit::Clients<'n>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'n>() { fn required<'n>() where weir::ratelimit::Clients<'n>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'n>() { fn required<'n>() where weir::ratelimit::Clients<'n>: std::marker::Copy {} required(); } };

// weir::ratelimit::IsReady
const _: () = { fn pin(value: weir::ratelimit::IsReady) -> std::sync::Arc<dyn std::ops::Fn() -> bool + std::marker::Send + std::marker::Sync> { value } };

// weir::ratelimit::LEASE_WAIT_MAX
const _: () = { fn pin() { let _: std::time::Duration = weir::ratelimit::LEASE_WAIT_MAX; } };

// weir::ratelimit::Malformed
const _: () = { fn pin(value: weir::ratelimit::Malformed) { match value { weir::ratelimit::Malformed::Unknown { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::ratelimit::Malformed::Twice { 0: f0 } => { let _: (&'static str,) = (f0,); } weir::ratelimit::Malformed::Which => {} weir::ratelimit::Malformed::NoEntries => {} weir::ratelimit::Malformed::NoValue { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir::ratelimit::Malformed::Hits => {} weir::ratelimit::Malformed::DeniedStatus => {} weir::ratelimit::Malformed::Json { 0: f0 } => { let _: (std::string::String,) = (f0,); } } } };
const _: () = { fn pin() where weir::ratelimit::Malformed: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::NoClient
const _: () = { fn pin(value: weir::ratelimit::NoClient) { match value { weir::ratelimit::NoClient::Ambiguous { name, count } => { let _: (std::string::String, usize) = (name, count); } weir::ratelimit::NoClient::NoPath { 0: f0, 1: f1 } => { let _: (std::string::String, weir::path::PathError) = (f0, f1); } weir::ratelimit::NoClient::NotNamed { rule, by } => { let _: (std::string::String, std::string::String) = (rule, by); } } } };
const _: () = { fn pin() where weir::ratelimit::NoClient: std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::Outcome
const _: () = { fn pin(value: weir::ratelimit::Outcome) { match value { weir::ratelimit::Outcome::Admitted => {} weir::ratelimit::Outcome::Unlimited => {} weir::ratelimit::Outcome::Denied => {} weir::ratelimit::Outcome::Malformed => {} weir::ratelimit::Outcome::Unauthorized => {} } } };
const _: () = assert!(weir::ratelimit::Outcome::Admitted as i128 == 0 && weir::ratelimit::Outcome::Unlimited as i128 == 1 && weir::ratelimit::Outcome::Denied as i128 == 2 && weir::ratelimit::Outcome::Malformed as i128 == 3 && weir::ratelimit::Outcome::Unauthorized as i128 == 4);
const _: () = { fn pin() { let _: [weir::ratelimit::Outcome; 5] = <weir::ratelimit::Outcome>::ALL; } };
const _: () = { fn pin(a0: weir::ratelimit::Outcome) -> &'static str { <weir::ratelimit::Outcome>::label(a0) } };
const _: () = { fn pin() where weir::ratelimit::Outcome: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::RatelimitMetrics
const _: () = { fn pin(value: weir::ratelimit::RatelimitMetrics) {} };
const _: () = { fn pin() { let _: &[crate::unnamed::io::Metric<weir::ratelimit::RatelimitMetrics>] = <weir::ratelimit::RatelimitMetrics>::METRICS; } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::RatelimitMetrics, a1: &weir::limit::Rules, a2: weir::limit::UnixMillis) -> std::vec::Vec<std::string::String> { <weir::ratelimit::RatelimitMetrics>::unenforced_rules(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::RatelimitMetrics) -> weir::ratelimit::RatelimitSnapshot { <weir::ratelimit::RatelimitMetrics>::snapshot(a0) } };
const _: () = { fn pin() where weir::ratelimit::RatelimitMetrics: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + weir::admission::WaitLog {} };

// weir::ratelimit::RatelimitService
const _: () = { fn pin(value: weir::ratelimit::RatelimitService) {} };
const _: () = { fn pin(a0: &weir::config::Config, a1: std::sync::Arc<weir::limit::Limiter>, a2: weir::admission::OnDue, a3: weir::ratelimit::IsReady) -> std::io::Result<std::option::Option<weir::ratelimit::RatelimitService>> { <weir::ratelimit::RatelimitService>::start(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::RatelimitService) -> std::net::SocketAddr { <weir::ratelimit::RatelimitService>::address(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::RatelimitService) -> std::sync::Arc<weir::ratelimit::RatelimitMetrics> { <weir::ratelimit::RatelimitService>::metrics(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::RatelimitService, a1: &weir::config::Config) { <weir::ratelimit::RatelimitService>::reload(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::RatelimitService) -> impl std::ops::Fn(&weir::config::Config) + std::marker::Send + 'static { <weir::ratelimit::RatelimitService>::follower(a0) } };
const _: () = { async fn pin(a0: weir::ratelimit::RatelimitService) { crate::send(<weir::ratelimit::RatelimitService>::stop(a0)).await } };
const _: () = { fn pin() where weir::ratelimit::RatelimitService: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::ratelimit::RatelimitSnapshot
const _: () = { fn pin(value: weir::ratelimit::RatelimitSnapshot) { let weir::ratelimit::RatelimitSnapshot { requests, shadow_denied, connections, denied_short, denied_without_share, waits_started, turned_away, waits, wait_time, wait_micros } = value; let _: ([[u64; 5]; 2], u64, u64, u64, u64, u64, u64, [u64; 4], [u64; 15], u64) = (requests, shadow_denied, connections, denied_short, denied_without_share, waits_started, turned_away, waits, wait_time, wait_micros); } };
const _: () = { fn pin() where weir::ratelimit::RatelimitSnapshot: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::identity_of
const _: () = { fn pin<'k>(a0: &weir::limit::Rule, a1: std::option::Option<&'k [u8]>, a2: weir::limit::IpPrefixes) -> std::result::Result<weir::limit::Identity<'k>, std::string::String> { weir::ratelimit::identity_of(a0, a1, a2) } };

// weir::ratelimit::messages::Code
const _: () = { fn pin(value: weir::ratelimit::messages::Code) { match value { weir::ratelimit::messages::Code::Unknown => {} weir::ratelimit::messages::Code::Ok => {} weir::ratelimit::messages::Code::OverLimit => {} } } };
const _: () = assert!(weir::ratelimit::messages::Code::Unknown as i128 == 0 && weir::ratelimit::messages::Code::Ok as i128 == 1 && weir::ratelimit::messages::Code::OverLimit as i128 == 2);
const _: () = { const fn pin(a0: i32) -> bool { <weir::ratelimit::messages::Code>::is_valid(a0) } };
const _: () = { fn pin(a0: i32) -> std::option::Option<weir::ratelimit::messages::Code> { <weir::ratelimit::messages::Code>::from_i32(a0) } };
const _: () = { fn pin() where weir::ratelimit::messages::Code: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::convert::TryFrom<i32, Error = prost::UnknownEnumValue> + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where i32: std::convert::From<weir::ratelimit::messages::Code> {} };

// weir::ratelimit::messages::DescriptorStatus
const _: () = { fn pin(value: weir::ratelimit::messages::DescriptorStatus) { let weir::ratelimit::messages::DescriptorStatus { code, current_limit, limit_remaining, duration_until_reset } = value; let _: (i32, std::option::Option<weir::ratelimit::messages::RateLimit>, u32, std::option::Option<weir::ratelimit::messages::Duration>) = (code, current_limit, limit_remaining, duration_until_reset); } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::messages::DescriptorStatus) -> weir::ratelimit::messages::Code { <weir::ratelimit::messages::DescriptorStatus>::code(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::ratelimit::messages::DescriptorStatus, a1: weir::ratelimit::messages::Code) { <weir::ratelimit::messages::DescriptorStatus>::set_code(a0, a1) } };
const _: () = { fn pin() where weir::ratelimit::messages::DescriptorStatus: prost::Message + std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::Duration
const _: () = { fn pin(value: weir::ratelimit::messages::Duration) { let weir::ratelimit::messages::Duration { seconds } = value; let _: (i64,) = (seconds,); } };
const _: () = { fn pin() where weir::ratelimit::messages::Duration: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::Entry
const _: () = { fn pin(value: weir::ratelimit::messages::Entry) { let weir::ratelimit::messages::Entry { key, value } = value; let _: (std::string::String, std::string::String) = (key, value); } };
const _: () = { fn pin() where weir::ratelimit::messages::Entry: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::HeaderValue
const _: () = { fn pin(value: weir::ratelimit::messages::HeaderValue) { let weir::ratelimit::messages::HeaderValue { key, value } = value; let _: (std::string::String, std::string::String) = (key, value); } };
const _: () = { fn pin() where weir::ratelimit::messages::HeaderValue: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::HealthCheckRequest
const _: () = { fn pin(value: weir::ratelimit::messages::HealthCheckRequest) { let weir::ratelimit::messages::HealthCheckRequest { service } = value; let _: (std::string::String,) = (service,); } };
const _: () = { fn pin() where weir::ratelimit::messages::HealthCheckRequest: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::HealthCheckResponse
const _: () = { fn pin(value: weir::ratelimit::messages::HealthCheckResponse) { let weir::ratelimit::messages::HealthCheckResponse { status } = value; let _: (i32,) = (status,); } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::messages::HealthCheckResponse) -> weir::ratelimit::messages::Serving { <weir::ratelimit::messages::HealthCheckResponse>::status(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::ratelimit::messages::HealthCheckResponse, a1: weir::ratelimit::messages::Serving) { <weir::ratelimit::messages::HealthCheckResponse>::set_status(a0, a1) } };
const _: () = { fn pin() where weir::ratelimit::messages::HealthCheckResponse: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::RateLimit
const _: () = { fn pin(value: weir::ratelimit::messages::RateLimit) { let weir::ratelimit::messages::RateLimit { requests_per_unit, unit, name } = value; let _: (u32, i32, std::string::String) = (requests_per_unit, unit, name); } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::messages::RateLimit) -> weir::ratelimit::messages::Unit { <weir::ratelimit::messages::RateLimit>::unit(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::ratelimit::messages::RateLimit, a1: weir::ratelimit::messages::Unit) { <weir::ratelimit::messages::RateLimit>::set_unit(a0, a1) } };
const _: () = { fn pin() where weir::ratelimit::messages::RateLimit: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::RateLimitDescriptor
const _: () = { fn pin(value: weir::ratelimit::messages::RateLimitDescriptor) { let weir::ratelimit::messages::RateLimitDescriptor { entries, limit, hits_addend } = value; let _: (std::vec::Vec<weir::ratelimit::messages::Entry>, std::option::Option<weir::ratelimit::messages::RateLimitOverride>, std::option::Option<weir::ratelimit::messages::UInt64Value>) = (entries, limit, hits_addend); } };
const _: () = { fn pin() where weir::ratelimit::messages::RateLimitDescriptor: prost::Message + std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::RateLimitOverride
const _: () = { fn pin(value: weir::ratelimit::messages::RateLimitOverride) { let weir::ratelimit::messages::RateLimitOverride { requests_per_unit, unit } = value; let _: (u32, i32) = (requests_per_unit, unit); } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::messages::RateLimitOverride) -> weir::ratelimit::messages::Unit { <weir::ratelimit::messages::RateLimitOverride>::unit(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::ratelimit::messages::RateLimitOverride, a1: weir::ratelimit::messages::Unit) { <weir::ratelimit::messages::RateLimitOverride>::set_unit(a0, a1) } };
const _: () = { fn pin() where weir::ratelimit::messages::RateLimitOverride: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::RateLimitRequest
const _: () = { fn pin(value: weir::ratelimit::messages::RateLimitRequest) { let weir::ratelimit::messages::RateLimitRequest { domain, descriptors, hits_addend } = value; let _: (std::string::String, std::vec::Vec<weir::ratelimit::messages::RateLimitDescriptor>, u32) = (domain, descriptors, hits_addend); } };
const _: () = { fn pin() where weir::ratelimit::messages::RateLimitRequest: prost::Message + std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::RateLimitResponse
const _: () = { fn pin(value: weir::ratelimit::messages::RateLimitResponse) { let weir::ratelimit::messages::RateLimitResponse { overall_code, statuses, response_headers_to_add } = value; let _: (i32, std::vec::Vec<weir::ratelimit::messages::DescriptorStatus>, std::vec::Vec<weir::ratelimit::messages::HeaderValue>) = (overall_code, statuses, response_headers_to_add); } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::messages::RateLimitResponse) -> weir::ratelimit::messages::Code { <weir::ratelimit::messages::RateLimitResponse>::overall_code(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::ratelimit::messages::RateLimitResponse, a1: weir::ratelimit::messages::Code) { <weir::ratelimit::messages::RateLimitResponse>::set_overall_code(a0, a1) } };
const _: () = { fn pin() where weir::ratelimit::messages::RateLimitResponse: prost::Message + std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::Serving
const _: () = { fn pin(value: weir::ratelimit::messages::Serving) { match value { weir::ratelimit::messages::Serving::Unknown => {} weir::ratelimit::messages::Serving::Serving => {} weir::ratelimit::messages::Serving::NotServing => {} } } };
const _: () = assert!(weir::ratelimit::messages::Serving::Unknown as i128 == 0 && weir::ratelimit::messages::Serving::Serving as i128 == 1 && weir::ratelimit::messages::Serving::NotServing as i128 == 2);
const _: () = { const fn pin(a0: i32) -> bool { <weir::ratelimit::messages::Serving>::is_valid(a0) } };
const _: () = { fn pin(a0: i32) -> std::option::Option<weir::ratelimit::messages::Serving> { <weir::ratelimit::messages::Serving>::from_i32(a0) } };
const _: () = { fn pin() where weir::ratelimit::messages::Serving: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::convert::TryFrom<i32, Error = prost::UnknownEnumValue> + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where i32: std::convert::From<weir::ratelimit::messages::Serving> {} };

// weir::ratelimit::messages::UInt64Value
const _: () = { fn pin(value: weir::ratelimit::messages::UInt64Value) { let weir::ratelimit::messages::UInt64Value { value } = value; let _: (u64,) = (value,); } };
const _: () = { fn pin() where weir::ratelimit::messages::UInt64Value: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::messages::Unit
const _: () = { fn pin(value: weir::ratelimit::messages::Unit) { match value { weir::ratelimit::messages::Unit::Unknown => {} weir::ratelimit::messages::Unit::Second => {} weir::ratelimit::messages::Unit::Minute => {} weir::ratelimit::messages::Unit::Hour => {} weir::ratelimit::messages::Unit::Day => {} weir::ratelimit::messages::Unit::Month => {} weir::ratelimit::messages::Unit::Year => {} } } };
const _: () = assert!(weir::ratelimit::messages::Unit::Unknown as i128 == 0 && weir::ratelimit::messages::Unit::Second as i128 == 1 && weir::ratelimit::messages::Unit::Minute as i128 == 2 && weir::ratelimit::messages::Unit::Hour as i128 == 3 && weir::ratelimit::messages::Unit::Day as i128 == 4 && weir::ratelimit::messages::Unit::Month as i128 == 5 && weir::ratelimit::messages::Unit::Year as i128 == 6);
const _: () = { const fn pin(a0: i32) -> bool { <weir::ratelimit::messages::Unit>::is_valid(a0) } };
const _: () = { fn pin(a0: i32) -> std::option::Option<weir::ratelimit::messages::Unit> { <weir::ratelimit::messages::Unit>::from_i32(a0) } };
const _: () = { fn pin() where weir::ratelimit::messages::Unit: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::convert::TryFrom<i32, Error = prost::UnknownEnumValue> + std::default::Default + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where i32: std::convert::From<weir::ratelimit::messages::Unit> {} };

// weir::ratelimit::standalone::Environment
const _: () = { fn pin(value: weir::ratelimit::standalone::Environment) { let weir::ratelimit::standalone::Environment { force_start, log_filter, log_json, ignored, .. } = value; let _: (bool, &'static str, bool, std::vec::Vec<std::string::String>) = (force_start, log_filter, log_json, ignored); } };
const _: () = { fn pin(a0: impl std::iter::IntoIterator<Item = (std::string::String, std::string::String)>) -> std::result::Result<weir::ratelimit::standalone::Environment, std::vec::Vec<weir::config::ConfigError>> { <weir::ratelimit::standalone::Environment>::new(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Environment) -> &'this str { <weir::ratelimit::standalone::Environment>::service_name(a0) } };
const _: () = { fn pin() where weir::ratelimit::standalone::Environment: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::standalone::PeerList
const _: () = { fn pin(value: weir::ratelimit::standalone::PeerList) { let weir::ratelimit::standalone::PeerList { fingerprint, .. } = value; let _: (std::string::String,) = (fingerprint,); } };
const _: () = { fn pin(a0: std::net::SocketAddr, a1: impl std::iter::Iterator<Item = std::net::SocketAddr>, a2: std::string::String) -> weir::ratelimit::standalone::PeerList { <weir::ratelimit::standalone::PeerList>::new(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::PeerList) -> impl std::iter::Iterator<Item = std::net::SocketAddr> { <weir::ratelimit::standalone::PeerList>::addresses(a0) } };
const _: () = { fn pin() where weir::ratelimit::standalone::PeerList: prost::Message + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::standalone::Problem
const _: () = { fn pin(value: weir::ratelimit::standalone::Problem) { match value { weir::ratelimit::standalone::Problem::NoConfiguration => {} weir::ratelimit::standalone::Problem::GossipKeyDiffers => {} weir::ratelimit::standalone::Problem::PeerUnreachable => {} weir::ratelimit::standalone::Problem::GossipUnencrypted => {} weir::ratelimit::standalone::Problem::XdsDisconnected => {} weir::ratelimit::standalone::Problem::ChangeIgnored => {} weir::ratelimit::standalone::Problem::IneffectiveKeys => {} weir::ratelimit::standalone::Problem::CertificateRefused => {} _ => {} } } };
const _: () = { fn pin(a0: weir::ratelimit::standalone::Problem) -> &'static str { <weir::ratelimit::standalone::Problem>::code(a0) } };
const _: () = { fn pin(a0: weir::ratelimit::standalone::Problem) -> bool { <weir::ratelimit::standalone::Problem>::is_urgent(a0) } };
const _: () = { fn pin(a0: weir::ratelimit::standalone::Problem) -> (&'static str, &'static str) { <weir::ratelimit::standalone::Problem>::texts(a0) } };
const _: () = { fn pin() where weir::ratelimit::standalone::Problem: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::standalone::Problems
const _: () = { fn pin(value: weir::ratelimit::standalone::Problems) {} };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Problems, a1: weir::ratelimit::standalone::Problem, a2: std::option::Option<std::string::String>) { <weir::ratelimit::standalone::Problems>::set(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Problems) -> std::collections::BTreeMap<weir::ratelimit::standalone::Problem, std::string::String> { <weir::ratelimit::standalone::Problems>::current(a0) } };
const _: () = { fn pin() where weir::ratelimit::standalone::Problems: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::standalone::Replica
const _: () = { #[derive(Debug)] struct Program; impl weir::ratelimit::standalone::Replica for Program {
    fn is_ready(self: &Self) -> bool { unreachable!() }
    fn live_peers(self: &Self) -> usize { unreachable!() }
    fn peers(self: &Self) -> weir::ratelimit::standalone::PeerList { unreachable!() }
} };
const _: () = { fn pin(_: &dyn weir::ratelimit::standalone::Replica) {} };

// weir::ratelimit::standalone::Sockets
const _: () = { fn pin(value: weir::ratelimit::standalone::Sockets) {} };
const _: () = { fn pin(a0: &weir::ratelimit::standalone::Environment, a1: usize) -> std::io::Result<weir::ratelimit::standalone::Sockets> { <weir::ratelimit::standalone::Sockets>::bind(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Sockets) -> std::option::Option<std::net::SocketAddr> { <weir::ratelimit::standalone::Sockets>::grpc_address(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Sockets) -> std::net::SocketAddr { <weir::ratelimit::standalone::Sockets>::address(a0) } };
const _: () = { fn pin() where weir::ratelimit::standalone::Sockets: std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::standalone::Standalone
const _: () = { fn pin(value: weir::ratelimit::standalone::Standalone) { let weir::ratelimit::standalone::Standalone { environment, problems, metrics, .. } = value; let _: (weir::ratelimit::standalone::Environment, weir::ratelimit::standalone::Problems, std::sync::Arc<weir::ratelimit::RatelimitMetrics>) = (environment, problems, metrics); } };
const _: () = { async fn pin<'this>(a0: &'this weir::ratelimit::standalone::Standalone, a1: &str, a2: usize) -> std::vec::Vec<weir::ratelimit::standalone::PeerList> { crate::send(<weir::ratelimit::standalone::Standalone>::list_peers(a0, a1, a2)).await } };
const _: () = { fn pin(a0: weir::ratelimit::standalone::Environment) -> std::io::Result<weir::ratelimit::standalone::Standalone> { <weir::ratelimit::standalone::Standalone>::new(a0) } };
const _: () = { async fn pin(a0: std::sync::Arc<weir::ratelimit::standalone::Standalone>, a1: tokio::sync::mpsc::Sender<weir::ratelimit::standalone::Update>) { crate::send(<weir::ratelimit::standalone::Standalone>::follow_configuration(a0, a1)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Standalone, a1: weir::ratelimit::standalone::Update) -> std::result::Result<std::vec::Vec<weir::limit::Rule>, weir::config::ConfigError> { <weir::ratelimit::standalone::Standalone>::stage(a0, a1) } };
const _: () = { async fn pin(a0: std::sync::Arc<weir::ratelimit::standalone::Standalone>) { crate::send(<weir::ratelimit::standalone::Standalone>::follow_certificate(a0)).await } };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Standalone) -> std::option::Option<std::vec::Vec<u8>> { <weir::ratelimit::standalone::Standalone>::tls_secret(a0) } };
const _: () = { async fn pin(a0: std::sync::Arc<weir::ratelimit::standalone::Standalone>, a1: impl std::future::Future) { <weir::ratelimit::standalone::Standalone>::push_statistics(a0, a1).await } };
const _: () = { fn pin<'this>(a0: &'this std::sync::Arc<weir::ratelimit::standalone::Standalone>, a1: weir::ratelimit::standalone::Sockets, a2: &weir::config::Config, a3: std::sync::Arc<weir::limit::Limiter>, a4: weir::admission::OnDue, a5: std::sync::Arc<dyn weir::ratelimit::standalone::Replica>) -> std::io::Result<weir::ratelimit::RatelimitService> { <weir::ratelimit::standalone::Standalone>::serve(a0, a1, a2, a3, a4, a5) } };
const _: () = { fn pin() where weir::ratelimit::standalone::Standalone: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::ratelimit::standalone::Tree
const _: () = { fn pin(value: weir::ratelimit::standalone::Tree) {} };
const _: () = { fn pin<'this>(a0: &'this weir::ratelimit::standalone::Tree) -> &'this [weir::limit::Rule] { <weir::ratelimit::standalone::Tree>::rules(a0) } };
const _: () = { fn pin() where weir::ratelimit::standalone::Tree: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::standalone::Update
const _: () = { fn pin(value: weir::ratelimit::standalone::Update) -> std::result::Result<weir::ratelimit::standalone::Tree, weir::config::ConfigError> { value } };

// weir::ratelimit::standalone::parse_for_fuzzing
const _: () = { fn pin(a0: &[u8]) { weir::ratelimit::standalone::parse_for_fuzzing(a0) } };

// weir::replica::Generation
const _: () = { fn pin(value: weir::replica::Generation) { let weir::replica::Generation { 0: f0 } = value; let _: (u64,) = (f0,); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::replica::Generation: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::replica::Generation: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replica::IdError
const _: () = { fn pin(value: weir::replica::IdError) { let weir::replica::IdError = value; } };
const _: () = { fn pin() where weir::replica::IdError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replica::NodeId
const _: () = { fn pin(value: weir::replica::NodeId) {} };
const _: () = { fn pin() { let _: usize = <weir::replica::NodeId>::MAX_BYTES; } };
const _: () = { fn pin<'this>(a0: &'this weir::replica::NodeId) -> &'this str { <weir::replica::NodeId>::as_str(a0) } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::replica::NodeId: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::replica::NodeId: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::convert::TryFrom<std::string::String, Error = weir::replica::IdError> + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::replica::IdError> {} };
const _: () = { fn pin() where std::string::String: std::convert::From<weir::replica::NodeId> {} };

// weir::replica::ReplicaId
const _: () = { fn pin(value: weir::replica::ReplicaId) { let weir::replica::ReplicaId { node, generation } = value; let _: (weir::replica::NodeId, weir::replica::Generation) = (node, generation); } };
const _: () = { fn pin<'de>() { fn required<'de>() where weir::replica::ReplicaId: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::replica::ReplicaId: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::AuditReading
const _: () = { fn pin(value: weir::replication::AuditReading) { let weir::replication::AuditReading { windows, totals, worst } = value; let _: (std::vec::Vec<weir::replication::WindowAudit>, std::vec::Vec<weir::replication::ExcessTotal>, std::vec::Vec<weir::replication::Excess>) = (windows, totals, worst); } };
const _: () = { fn pin() where weir::replication::AuditReading: std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::Claim
const _: () = { fn pin(value: weir::replication::Claim) { let weir::replication::Claim { log, confirmed, given, has_places, hole, rows } = value; let _: (weir::replica::ReplicaId, weir::replication::codec::Version, weir::replication::codec::Version, bool, std::option::Option<weir::replication::codec::Version>, usize) = (log, confirmed, given, has_places, hole, rows); } };
const _: () = { fn pin() where weir::replication::Claim: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::Excess
const _: () = { fn pin(value: weir::replication::Excess) { let weir::replication::Excess { rule, key, window, mode, limit, admitted } = value; let _: (weir::limit::RuleId, weir::limit::KeyHash, weir::limit::Window, weir::limit::SyncMode, u64, u64) = (rule, key, window, mode, limit, admitted); } };
const _: () = { fn pin() where weir::replication::Excess: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::ExcessTotal
const _: () = { fn pin(value: weir::replication::ExcessTotal) { let weir::replication::ExcessTotal { rule, mode, excess } = value; let _: (weir::limit::RuleId, weir::limit::SyncMode, u64) = (rule, mode, excess); } };
const _: () = { fn pin() where weir::replication::ExcessTotal: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::FrameError
const _: () = { fn pin(value: weir::replication::FrameError) { match value { weir::replication::FrameError::Version { 0: f0 } => { let _: (u8,) = (f0,); } weir::replication::FrameError::Malformed { 0: f0 } => { let _: (bincode::error::DecodeError,) = (f0,); } weir::replication::FrameError::Bounds { 0: f0 } => { let _: (&'static str,) = (f0,); } } } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::FrameError) -> &'static str { <weir::replication::FrameError>::reason(a0) } };
const _: () = { fn pin() where weir::replication::FrameError: std::convert::From<bincode::error::DecodeError> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::replication::Kept
const _: () = { fn pin(value: weir::replication::Kept) { let weir::replication::Kept { rows, windows, listed, origins, origins_with_rows, log_entries, pending, received, unplaced, unsent, outbox } = value; let _: (usize, usize, usize, usize, usize, usize, usize, usize, usize, usize, usize) = (rows, windows, listed, origins, origins_with_rows, log_entries, pending, received, unplaced, unsent, outbox); } };
const _: () = { fn pin() where weir::replication::Kept: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::LeaseHealth
const _: () = { fn pin(value: weir::replication::LeaseHealth) { let weir::replication::LeaseHealth { links, requests, recalls, .. } = value; let _: (std::vec::Vec<weir::replication::LinkHealth>, u64, u64) = (links, requests, recalls); } };
const _: () = { fn pin() where weir::replication::LeaseHealth: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::LinkHealth
const _: () = { fn pin(value: weir::replication::LinkHealth) { let weir::replication::LinkHealth { peer, round_trip, state, .. } = value; let _: (weir::replica::ReplicaId, std::option::Option<std::time::Duration>, weir::replication::LinkState) = (peer, round_trip, state); } };
const _: () = { fn pin() where weir::replication::LinkHealth: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::LinkState
const _: () = { fn pin(value: weir::replication::LinkState) { match value { weir::replication::LinkState::Healthy => {} weir::replication::LinkState::Unreachable => {} weir::replication::LinkState::DropsLargeDatagrams => {} weir::replication::LinkState::Unsupported => {} } } };
const _: () = assert!(weir::replication::LinkState::Healthy as i128 == 0 && weir::replication::LinkState::Unreachable as i128 == 1 && weir::replication::LinkState::DropsLargeDatagrams as i128 == 2 && weir::replication::LinkState::Unsupported as i128 == 3);
const _: () = { fn pin() where weir::replication::LinkState: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::PeerStatus
const _: () = { fn pin(value: weir::replication::PeerStatus) { let weir::replication::PeerStatus { replica, address, live, last_heard, clock_offset_ms, rows, refused, held, acknowledged, unacknowledged } = value; let _: (weir::replica::ReplicaId, std::option::Option<std::net::SocketAddr>, bool, std::option::Option<std::time::Duration>, std::option::Option<i64>, usize, u64, weir::replication::codec::Version, weir::replication::codec::Version, u64) = (replica, address, live, last_heard, clock_offset_ms, rows, refused, held, acknowledged, unacknowledged); } };
const _: () = { fn pin() where weir::replication::PeerStatus: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::Replication
const _: () = { fn pin(value: weir::replication::Replication) {} };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: std::sync::Arc<weir::bounded::ShareTable>) { <weir::replication::Replication>::set_bounded(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &mut weir::bounded::Escrow, a2: weir::limit::UnixMillis) -> weir::bounded::Outcome { <weir::replication::Replication>::advance_escrow(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: weir::limit::UnixMillis) { <weir::replication::Replication>::reassess(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &[weir::replica::ReplicaId]) { <weir::replication::Replication>::inherit(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &[weir::replica::ReplicaId]) { <weir::replication::Replication>::note_heirs(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> &'this weir::replica::ReplicaId { <weir::replication::Replication>::me(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> u32 { <weir::replication::Replication>::replicas(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> bool { <weir::replication::Replication>::has_due(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> bool { <weir::replication::Replication>::has_untold(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> bool { <weir::replication::Replication>::is_in_touch(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> bool { <weir::replication::Replication>::is_caught_up(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> bool { <weir::replication::Replication>::misses_counts(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> bool { <weir::replication::Replication>::is_acknowledged(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> std::option::Option<weir::replication::codec::Version> { <weir::replication::Replication>::released_version(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: &weir::replica::ReplicaId) -> weir::replication::codec::Version { <weir::replication::Replication>::held(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: &weir::replica::ReplicaId) -> usize { <weir::replication::Replication>::rows_of(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: weir::limit::RowRef) -> std::vec::Vec<(weir::replica::ReplicaId, u64)> { <weir::replication::Replication>::counts(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: weir::limit::RowRef) -> std::vec::Vec<(weir::replica::ReplicaId, u64)> { <weir::replication::Replication>::granted(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: weir::limit::RowRef) -> crdts::GCounter<weir::replica::ReplicaId> { <weir::replication::Replication>::g_counter(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> &'this std::sync::Arc<weir::replication::AuditReading> { <weir::replication::Replication>::audit(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: weir::limit::Now) -> std::vec::Vec<weir::replication::PeerStatus> { <weir::replication::Replication>::peers(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: weir::limit::Now) -> weir::replication::LeaseHealth { <weir::replication::Replication>::lease_health(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> std::vec::Vec<weir::replication::Claim> { <weir::replication::Replication>::claims(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> weir::replication::Kept { <weir::replication::Replication>::kept(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> weir::replication::ReplicationStats { <weir::replication::Replication>::stats(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> weir::replication::TransferStats { <weir::replication::Replication>::transfer_stats(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication, a1: u32, a2: u32, a3: std::time::Duration, a4: weir::limit::UnixMillis) -> (std::vec::Vec<weir::replication::codec::DeltaRow>, std::option::Option<u32>) { <weir::replication::Replication>::kept_rows(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &[weir::replication::codec::DeltaRow], a2: weir::limit::Now) -> usize { <weir::replication::Replication>::restore(a0, a1, a2) } };
const _: () = { fn pin(a0: weir::replica::ReplicaId, a1: std::sync::Arc<weir::limit::Counters>, a2: weir::replication::ReplicationConfig, a3: u64) -> weir::replication::Replication { <weir::replication::Replication>::new(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &[(weir::replica::ReplicaId, std::net::SocketAddr)], a2: weir::limit::Now) { <weir::replication::Replication>::handle_membership(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &[u8], a2: weir::limit::Now) -> std::result::Result<(), weir::replication::FrameError> { <weir::replication::Replication>::handle_datagram(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: bool, a2: weir::limit::Now) -> std::vec::Vec<weir::replication::TimeNotice> { <weir::replication::Replication>::handle_turn(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: weir::limit::Now) { <weir::replication::Replication>::handle_local_change(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: weir::limit::Now) { <weir::replication::Replication>::handle_timeout(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: weir::limit::Now) { <weir::replication::Replication>::handle_leave(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication) -> std::option::Option<weir::replication::Transmit> { <weir::replication::Replication>::poll_transmit(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::replication::Replication) -> std::time::Duration { <weir::replication::Replication>::poll_timeout(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: u8) { <weir::replication::Replication>::set_frame_version(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &crate::unnamed::core::View) { <weir::replication::Replication>::set_frame_versions(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: std::time::Duration) { <weir::replication::Replication>::set_confirmation_patience(a0, a1) } };
const _: () = { fn pin() where weir::replication::Replication: std::marker::Send + std::marker::Sync + std::marker::Unpin + weir::bounded::Logs {} };

// weir::replication::ReplicationConfig
const _: () = { fn pin(value: weir::replication::ReplicationConfig) { let weir::replication::ReplicationConfig { tick, frame_bytes_max, significance, min_replicas, max_clock_skew, grace, coalesce, bursts, push_fanout, digest_fanout, digest_pages, repair_frames_per_second } = value; let _: (std::time::Duration, usize, weir::limit::significance::Significance, u32, std::time::Duration, std::time::Duration, std::time::Duration, u32, usize, usize, usize, u32) = (tick, frame_bytes_max, significance, min_replicas, max_clock_skew, grace, coalesce, bursts, push_fanout, digest_fanout, digest_pages, repair_frames_per_second); } };
const _: () = { fn pin() where weir::replication::ReplicationConfig: std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::ReplicationStats
const _: () = { fn pin(value: weir::replication::ReplicationStats) { let weir::replication::ReplicationStats { frames_received, frames_refused, rows_merged, rows_refused, rows_released, rows_adopted, pushes_due, pushes_tick, repairs, digests, rows, frame_version } = value; let _: (u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u8) = (frames_received, frames_refused, rows_merged, rows_refused, rows_released, rows_adopted, pushes_due, pushes_tick, repairs, digests, rows, frame_version); } };
const _: () = { fn pin() where weir::replication::ReplicationStats: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::TimeNotice
const _: () = { fn pin(value: weir::replication::TimeNotice) { match value { weir::replication::TimeNotice::SetAhead { 0: f0 } => { let _: (std::time::Duration,) = (f0,); } weir::replication::TimeNotice::SetBack { 0: f0 } => { let _: (std::time::Duration,) = (f0,); } weir::replication::TimeNotice::StoodStill { 0: f0 } => { let _: (std::time::Duration,) = (f0,); } weir::replication::TimeNotice::InTouch { 0: f0 } => { let _: (std::time::Duration,) = (f0,); } weir::replication::TimeNotice::OutOfTouch { 0: f0 } => { let _: (std::time::Duration,) = (f0,); } } } };
const _: () = { fn pin() where weir::replication::TimeNotice: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::TransferStats
const _: () = { fn pin(value: weir::replication::TransferStats) { let weir::replication::TransferStats { asks, granted, received, answers_empty, rows, exhausted } = value; let _: (u64, u64, u64, u64, u64, u64) = (asks, granted, received, answers_empty, rows, exhausted); } };
const _: () = { fn pin() where weir::replication::TransferStats: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::Transmit
const _: () = { fn pin(value: weir::replication::Transmit) { let weir::replication::Transmit { to, payload } = value; let _: (std::sync::Arc<[std::net::SocketAddr]>, std::vec::Vec<u8>) = (to, payload); } };
const _: () = { fn pin() where weir::replication::Transmit: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::WindowAudit
const _: () = { fn pin(value: weir::replication::WindowAudit) { let weir::replication::WindowAudit { rule, window, mode, limit, keys, keys_over, admitted, excess, most } = value; let _: (weir::limit::RuleId, weir::limit::Window, weir::limit::SyncMode, u64, u64, u64, u64, u64, u64) = (rule, window, mode, limit, keys, keys_over, admitted, excess, most); } };
const _: () = { fn pin() where weir::replication::WindowAudit: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::Body
const _: () = { fn pin(value: weir::replication::codec::Body) { match value { weir::replication::codec::Body::Deltas { 0: f0 } => { let _: (std::vec::Vec<weir::replication::codec::Delta>,) = (f0,); } weir::replication::codec::Body::Digest { 0: f0 } => { let _: (weir::replication::codec::Digest,) = (f0,); } weir::replication::codec::Body::Transfers { 0: f0 } => { let _: (std::vec::Vec<weir::replication::codec::Transfer>,) = (f0,); } } } };
const _: () = { fn pin() where weir::replication::codec::Body: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::CONFIRMATION_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::replication::codec::CONFIRMATION_BYTES_MAX; } };

// weir::replication::codec::COUNT_MAX
const _: () = { fn pin() { let _: u64 = weir::replication::codec::COUNT_MAX; } };

// weir::replication::codec::Confirmation
const _: () = { fn pin(value: weir::replication::codec::Confirmation) { let weir::replication::codec::Confirmation { key, count, heard } = value; let _: (weir::limit::RowKey, u64, std::option::Option<u64>) = (key, count, heard); } };
const _: () = { fn pin() where weir::replication::codec::Confirmation: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::ConfirmationFrame
const _: () = { fn pin(value: weir::replication::codec::ConfirmationFrame) { let weir::replication::codec::ConfirmationFrame { sender, sent_at, confirmations } = value; let _: (weir::replica::ReplicaId, weir::limit::UnixMillis, std::vec::Vec<weir::replication::codec::Confirmation>) = (sender, sent_at, confirmations); } };
const _: () = { fn pin() where weir::replication::codec::ConfirmationFrame: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::Delta
const _: () = { fn pin(value: weir::replication::codec::Delta) { let weir::replication::codec::Delta { log, interval, complete_at, paused, rows } = value; let _: (weir::replica::ReplicaId, weir::replication::codec::Interval, weir::replication::codec::Version, bool, std::vec::Vec<weir::replication::codec::DeltaRow>) = (log, interval, complete_at, paused, rows); } };
const _: () = { fn pin() where weir::replication::codec::Delta: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::DeltaRow
const _: () = { fn pin(value: weir::replication::codec::DeltaRow) { let weir::replication::codec::DeltaRow { version, subject, key, count, grants } = value; let _: (weir::replication::codec::Version, std::option::Option<weir::replica::ReplicaId>, weir::limit::RowKey, u64, std::vec::Vec<weir::replication::codec::Grant>) = (version, subject, key, count, grants); } };
const _: () = { fn pin() where weir::replication::codec::DeltaRow: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::Digest
const _: () = { fn pin(value: weir::replication::codec::Digest) { let weir::replication::codec::Digest { wants_reply, above, up_to, entries } = value; let _: (bool, std::option::Option<weir::replica::ReplicaId>, std::option::Option<weir::replica::ReplicaId>, std::vec::Vec<weir::replication::codec::DigestEntry>) = (wants_reply, above, up_to, entries); } };
const _: () = { fn pin() where weir::replication::codec::Digest: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::DigestEntry
const _: () = { fn pin(value: weir::replication::codec::DigestEntry) { let weir::replication::codec::DigestEntry { log, confirmed, received } = value; let _: (weir::replica::ReplicaId, weir::replication::codec::Version, std::vec::Vec<weir::replication::codec::Received>) = (log, confirmed, received); } };
const _: () = { fn pin() where weir::replication::codec::DigestEntry: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::FRAME_BYTES_MAX
const _: () = { fn pin() { let _: usize = weir::replication::codec::FRAME_BYTES_MAX; } };

// weir::replication::codec::FRAME_BYTES_SENT_MAX
const _: () = { fn pin() { let _: usize = weir::replication::codec::FRAME_BYTES_SENT_MAX; } };

// weir::replication::codec::FRAME_VERSION
const _: () = { fn pin() { let _: u8 = weir::replication::codec::FRAME_VERSION; } };

// weir::replication::codec::FRAME_VERSION_CONFIRMATIONS
const _: () = { fn pin() { let _: u8 = weir::replication::codec::FRAME_VERSION_CONFIRMATIONS; } };

// weir::replication::codec::FRAME_VERSION_LEASES
const _: () = { fn pin() { let _: u8 = weir::replication::codec::FRAME_VERSION_LEASES; } };

// weir::replication::codec::FRAME_VERSION_MIN
const _: () = { fn pin() { let _: u8 = weir::replication::codec::FRAME_VERSION_MIN; } };

// weir::replication::codec::FRAME_VERSION_NEWEST
const _: () = { fn pin() { let _: u8 = weir::replication::codec::FRAME_VERSION_NEWEST; } };

// weir::replication::codec::FRAME_VERSION_RIGHTS
const _: () = { fn pin() { let _: u8 = weir::replication::codec::FRAME_VERSION_RIGHTS; } };

// weir::replication::codec::Frame
const _: () = { fn pin(value: weir::replication::codec::Frame) { let weir::replication::codec::Frame { sender, sent_at, body } = value; let _: (weir::replica::ReplicaId, weir::limit::UnixMillis, weir::replication::codec::Body) = (sender, sent_at, body); } };
const _: () = { fn pin() where weir::replication::codec::Frame: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::FrameError
const _: () = { fn pin(value: weir::replication::codec::FrameError) -> weir::replication::FrameError { value } };

// weir::replication::codec::GRANTS_MAX
const _: () = { fn pin() { let _: usize = weir::replication::codec::GRANTS_MAX; } };

// weir::replication::codec::Grant
const _: () = { fn pin(value: weir::replication::codec::Grant) { let weir::replication::codec::Grant { taker, hits } = value; let _: (u64, u64) = (taker, hits); } };
const _: () = { fn pin() where weir::replication::codec::Grant: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::Interval
const _: () = { fn pin(value: weir::replication::codec::Interval) { let weir::replication::codec::Interval { after, to } = value; let _: (weir::replication::codec::Version, weir::replication::codec::Version) = (after, to); } };
const _: () = { fn pin<__Context>() { fn required<__Context>() where weir::replication::codec::Interval: bincode::Decode<__Context> {} required::<__Context>(); } };
const _: () = { fn pin<'__de, __Context>() { fn required<'__de, __Context>() where weir::replication::codec::Interval: bincode::BorrowDecode<'__de, __Context> {} required::<__Context>(); } };
const _: () = { fn pin() where weir::replication::codec::Interval: bincode::Encode + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::Received
const _: () = { fn pin(value: weir::replication::codec::Received) { let weir::replication::codec::Received { interval, complete_at } = value; let _: (weir::replication::codec::Interval, weir::replication::codec::Version) = (interval, complete_at); } };
const _: () = { fn pin<__Context>() { fn required<__Context>() where weir::replication::codec::Received: bincode::Decode<__Context> {} required::<__Context>(); } };
const _: () = { fn pin<'__de, __Context>() { fn required<'__de, __Context>() where weir::replication::codec::Received: bincode::BorrowDecode<'__de, __Context> {} required::<__Context>(); } };
const _: () = { fn pin() where weir::replication::codec::Received: bincode::Encode + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::hash::Hash + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::Transfer
const _: () = { fn pin(value: weir::replication::codec::Transfer) { let weir::replication::codec::Transfer { key, kind } = value; let _: (weir::limit::RowKey, weir::replication::codec::TransferKind) = (key, kind); } };
const _: () = { fn pin() where weir::replication::codec::Transfer: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::TransferKind
const _: () = { fn pin(value: weir::replication::codec::TransferKind) { match value { weir::replication::codec::TransferKind::Ask { 0: f0 } => { let _: (weir::bounded::Ask,) = (f0,); } weir::replication::codec::TransferKind::Answer { 0: f0 } => { let _: (weir::bounded::Answer,) = (f0,); } } } };
const _: () = { fn pin() where weir::replication::codec::TransferKind: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::replication::codec::VERSION_MAX
const _: () = { fn pin() { let _: weir::replication::codec::Version = weir::replication::codec::VERSION_MAX; } };

// weir::replication::codec::Version
const _: () = { fn pin(value: weir::replication::codec::Version) -> u64 { value } };

// weir::replication::codec::WINDOW_MILLIS_MAX
const _: () = { fn pin() { let _: u64 = weir::replication::codec::WINDOW_MILLIS_MAX; } };

// weir::replication::codec::decode
const _: () = { fn pin(a0: &[u8]) -> std::result::Result<weir::replication::codec::Frame, weir::replication::FrameError> { weir::replication::codec::decode(a0) } };

// weir::replication::codec::decode_confirmations
const _: () = { fn pin(a0: &[u8]) -> std::result::Result<weir::replication::codec::ConfirmationFrame, weir::replication::FrameError> { weir::replication::codec::decode_confirmations(a0) } };

// weir::replication::codec::delta_bytes
const _: () = { fn pin(a0: &weir::replica::ReplicaId) -> usize { weir::replication::codec::delta_bytes(a0) } };

// weir::replication::codec::digest_bytes
const _: () = { fn pin(a0: &weir::replica::ReplicaId) -> usize { weir::replication::codec::digest_bytes(a0) } };

// weir::replication::codec::encode
const _: () = { fn pin(a0: &weir::replication::codec::Frame) -> std::vec::Vec<u8> { weir::replication::codec::encode(a0) } };

// weir::replication::codec::encode_as
const _: () = { fn pin(a0: &weir::replication::codec::Frame, a1: u8) -> std::option::Option<std::vec::Vec<u8>> { weir::replication::codec::encode_as(a0, a1) } };

// weir::replication::codec::encode_confirmations
const _: () = { fn pin(a0: &weir::replication::codec::ConfirmationFrame) -> std::vec::Vec<u8> { weir::replication::codec::encode_confirmations(a0) } };

// weir::replication::codec::entry_bytes
const _: () = { fn pin(a0: &weir::replication::codec::DigestEntry) -> usize { weir::replication::codec::entry_bytes(a0) } };

// weir::replication::codec::frame_bytes
const _: () = { fn pin(a0: &weir::replica::ReplicaId) -> usize { weir::replication::codec::frame_bytes(a0) } };

// weir::replication::codec::grants_bytes
const _: () = { fn pin(a0: &[weir::replication::codec::Grant]) -> usize { weir::replication::codec::grants_bytes(a0) } };

// weir::replication::codec::group_bytes
const _: () = { fn pin(a0: std::option::Option<&weir::replica::ReplicaId>) -> usize { weir::replication::codec::group_bytes(a0) } };

// weir::replication::codec::has_confirmations
const _: () = { fn pin(a0: &[u8]) -> bool { weir::replication::codec::has_confirmations(a0) } };

// weir::replication::codec::has_leases
const _: () = { fn pin(a0: &[u8]) -> bool { weir::replication::codec::has_leases(a0) } };

// weir::replication::codec::row_bytes
const _: () = { fn pin(a0: u64, a1: u64) -> usize { weir::replication::codec::row_bytes(a0, a1) } };

// weir::replication::codec::transfer_bytes
const _: () = { fn pin(a0: &weir::replication::codec::Transfer) -> usize { weir::replication::codec::transfer_bytes(a0) } };

// weir::replication::sort_kept
const _: () = { fn pin(a0: &mut [weir::replication::codec::DeltaRow]) { weir::replication::sort_kept(a0) } };

// weir::sim::Arrival
const _: () = { fn pin(value: weir::sim::Arrival) { let weir::sim::Arrival { at, client, choice, hits, stays } = value; let _: (std::time::Duration, u64, u64, u32, std::time::Duration) = (at, client, choice, hits, stays); } };
const _: () = { fn pin() where weir::sim::Arrival: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::BoundedReport
const _: () = { fn pin(value: weir::sim::BoundedReport) { let weir::sim::BoundedReport { offered, admitted, judged, filled, waits, faults, shares, granted, last, unjudged } = value; let _: (u64, u64, u64, u64, weir::sim::WaitReport, weir::sim::FaultReport, u64, u64, (u64, u64), bool) = (offered, admitted, judged, filled, waits, faults, shares, granted, last, unjudged); } };
const _: () = { fn pin() where weir::sim::BoundedReport: std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::BoundedSchedule
const _: () = { fn pin(value: weir::sim::BoundedSchedule) { let weir::sim::BoundedSchedule { world, faults, requests, wait, heals_at, overflows, spread, hits } = value; let _: (weir::sim::WorldConfig, std::vec::Vec<(std::time::Duration, weir::sim::Fault)>, std::vec::Vec<weir::sim::Arrival>, std::time::Duration, std::time::Duration, bool, weir::sim::Spread, u32) = (world, faults, requests, wait, heals_at, overflows, spread, hits); } };
const _: () = { fn pin(a0: u64) -> weir::sim::BoundedSchedule { <weir::sim::BoundedSchedule>::random(a0) } };
const _: () = { fn pin(a0: usize, a1: weir::limit::WindowLimit, a2: weir::sim::Spread, a3: u32) -> weir::sim::BoundedSchedule { <weir::sim::BoundedSchedule>::quiet(a0, a1, a2, a3) } };
const _: () = { fn pin() where weir::sim::BoundedSchedule: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::BoundedWorld
const _: () = { fn pin(value: weir::sim::BoundedWorld) { let weir::sim::BoundedWorld { roster, news_delay, round, retention, sabotage } = value; let _: (weir::bounded::RosterConfig, std::time::Duration, std::time::Duration, std::time::Duration, std::option::Option<weir::sim::Sabotage>) = (roster, news_delay, round, retention, sabotage); } };
const _: () = { fn pin() where weir::sim::BoundedWorld: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Convergence
const _: () = { fn pin(value: weir::sim::Convergence) { let weir::sim::Convergence { p50, p99, samples } = value; let _: (f64, f64, usize) = (p50, p99, samples); } };
const _: () = { fn pin() where weir::sim::Convergence: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Fault
const _: () = { fn pin(value: weir::sim::Fault) { match value { weir::sim::Fault::Crash { node } => { let _: (usize,) = (node,); } weir::sim::Fault::Restart { node } => { let _: (usize,) = (node,); } weir::sim::Fault::Restore { node } => { let _: (usize,) = (node,); } weir::sim::Fault::Join => {} weir::sim::Fault::Leave { node } => { let _: (usize,) = (node,); } weir::sim::Fault::Pause { node, lasts } => { let _: (usize, std::time::Duration) = (node, lasts); } weir::sim::Fault::SetClock { node, by_ms } => { let _: (usize, i64) = (node, by_ms); } weir::sim::Fault::Partition { side, one_way, lasts } => { let _: (std::vec::Vec<usize>, bool, std::time::Duration) = (side, one_way, lasts); } weir::sim::Fault::Forget { node } => { let _: (usize,) = (node,); } weir::sim::Fault::Switch { mode } => { let _: (weir::limit::SyncMode,) = (mode,); } weir::sim::Fault::Flood { flood, frames } => { let _: (weir::sim::Flood, u32) = (flood, frames); } } } };
const _: () = { fn pin() where weir::sim::Fault: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::FaultReport
const _: () = { fn pin(value: weir::sim::FaultReport) { let weir::sim::FaultReport { crashes, restarts, restored, joins, leaves, departed, inherited, forgets, switches, pauses, clocks_set, partitions, floods, flooded, evicted, refused, cut, lost, duplicated, reordered, oversized } = value; let _: (u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64, u64) = (crashes, restarts, restored, joins, leaves, departed, inherited, forgets, switches, pauses, clocks_set, partitions, floods, flooded, evicted, refused, cut, lost, duplicated, reordered, oversized); } };
const _: () = { fn pin() where weir::sim::FaultReport: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::ops::AddAssign + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Flood
const _: () = { fn pin(value: weir::sim::Flood) { match value { weir::sim::Flood::Keys => {} weir::sim::Flood::Future => {} weir::sim::Flood::Versions => {} weir::sim::Flood::Counts => {} weir::sim::Flood::Logs => {} weir::sim::Flood::Subjects => {} } } };
const _: () = assert!(weir::sim::Flood::Keys as i128 == 0 && weir::sim::Flood::Future as i128 == 1 && weir::sim::Flood::Versions as i128 == 2 && weir::sim::Flood::Counts as i128 == 3 && weir::sim::Flood::Logs as i128 == 4 && weir::sim::Flood::Subjects as i128 == 5);
const _: () = { fn pin() where weir::sim::Flood: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Link
const _: () = { fn pin(value: weir::sim::Link) { let weir::sim::Link { delay, jitter, loss, duplication } = value; let _: (std::time::Duration, std::time::Duration, f64, f64) = (delay, jitter, loss, duplication); } };
const _: () = { fn pin() where weir::sim::Link: std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Network
const _: () = { fn pin(value: weir::sim::Network) { let weir::sim::Network { traffic, .. } = value; let _: (crate::unnamed::experiments::Traffic,) = (traffic,); } };
const _: () = { fn pin(a0: weir::sim::Link, a1: usize) -> weir::sim::Network { <weir::sim::Network>::new(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::Network, a1: weir::sim::Link) { <weir::sim::Network>::set_link(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::Network, a1: usize, a2: usize, a3: bool) { <weir::sim::Network>::cut(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::Network) { <weir::sim::Network>::heal(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Network, a1: usize, a2: usize) -> bool { <weir::sim::Network>::is_cut(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Network) -> f64 { <weir::sim::Network>::loss(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::Network, a1: usize, a2: usize, a3: usize, a4: std::time::Duration, a5: &mut rand::rngs::SmallRng) -> std::vec::Vec<std::time::Duration> { <weir::sim::Network>::send(a0, a1, a2, a3, a4, a5) } };
const _: () = { fn pin() where weir::sim::Network: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Oracle
const _: () = { fn pin(value: weir::sim::Oracle) { let weir::sim::Oracle { offered, total, .. } = value; let _: (u64, u64) = (offered, total); } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::Oracle, a1: weir::limit::RowKey, a2: &weir::replica::ReplicaId, a3: u64) { <weir::sim::Oracle>::admit(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::Oracle, a1: weir::limit::RowKey, a2: &weir::replica::ReplicaId, a3: u64) { <weir::sim::Oracle>::count(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Oracle, a1: &weir::limit::RowKey, a2: &weir::replica::ReplicaId) -> u64 { <weir::sim::Oracle>::admitted_by(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Oracle, a1: &weir::limit::RowKey) -> impl std::iter::Iterator<Item = (&'this weir::replica::ReplicaId, u64)> { <weir::sim::Oracle>::admitted_of(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Oracle, a1: &weir::limit::RowKey) -> u64 { <weir::sim::Oracle>::admitted(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Oracle) -> impl std::iter::Iterator<Item = (&'this weir::limit::RowKey, &'this std::collections::BTreeMap<weir::replica::ReplicaId, u64>)> { <weir::sim::Oracle>::rows(a0) } };
const _: () = { fn pin() where weir::sim::Oracle: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Pattern
const _: () = { fn pin(value: weir::sim::Pattern) { match value { weir::sim::Pattern::Even => {} weir::sim::Pattern::Zipf => {} weir::sim::Pattern::One => {} weir::sim::Pattern::Burst => {} } } };
const _: () = assert!(weir::sim::Pattern::Even as i128 == 0 && weir::sim::Pattern::Zipf as i128 == 1 && weir::sim::Pattern::One as i128 == 2 && weir::sim::Pattern::Burst as i128 == 3);
const _: () = { fn pin() where weir::sim::Pattern: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = weir::limit::RuleError> {} };

// weir::sim::Plan
const _: () = { fn pin(value: weir::sim::Plan) { let weir::sim::Plan { nodes, limit, rate, pattern, clients, delay, loss, mode, duration, seed } = value; let _: (u16, weir::limit::WindowLimit, u32, weir::sim::Pattern, std::option::Option<u32>, std::time::Duration, f64, weir::limit::SyncMode, std::option::Option<std::time::Duration>, u64) = (nodes, limit, rate, pattern, clients, delay, loss, mode, duration, seed); } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Plan) -> std::result::Result<weir::sim::PlanReport, weir::sim::PlanError> { <weir::sim::Plan>::run(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::Plan, a1: std::option::Option<std::time::Duration>) -> anyhow::Result<weir::sim::PlanOutcome> { <weir::sim::Plan>::run_with(a0, a1) } };
const _: () = { fn pin() where weir::sim::Plan: std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::PlanError
const _: () = { fn pin(value: weir::sim::PlanError) { match value { weir::sim::PlanError::Requests { rate, duration, most } => { let _: (u32, std::time::Duration, std::time::Duration) = (rate, duration, most); } weir::sim::PlanError::Clients { clients, nodes, most } => { let _: (u32, u16, u64) = (clients, nodes, most); } weir::sim::PlanError::Members { nodes, most } => { let _: (u16, usize) = (nodes, most); } weir::sim::PlanError::OneClient => {} weir::sim::PlanError::Datagrams { at, duration } => { let _: (std::time::Duration, std::time::Duration) = (at, duration); } weir::sim::PlanError::Violation { 0: f0 } => { let _: (weir::sim::Violation,) = (f0,); } } } };
const _: () = { fn pin() where weir::sim::PlanError: std::clone::Clone + std::cmp::PartialEq + std::convert::From<weir::sim::Violation> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::PlanOutcome
const _: () = { fn pin(value: weir::sim::PlanOutcome) { let weir::sim::PlanOutcome { report, burst, upstream_peak, .. } = value; let _: (weir::sim::PlanReport, std::option::Option<u64>, std::option::Option<usize>) = (report, burst, upstream_peak); } };
const _: () = { fn pin() where weir::sim::PlanOutcome: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::PlanReport
const _: () = { fn pin(value: weir::sim::PlanReport) { let weir::sim::PlanReport { nodes, mode, pattern, limit, period, clients, offered, admitted, ratio, worst_ratio, convergence_ms, bytes_per_node_per_second, datagrams_per_node_per_second, datagrams_per_request, waits, seed } = value; let _: (u16, weir::limit::SyncMode, weir::sim::Pattern, u64, std::string::String, u32, u64, u64, f64, f64, std::option::Option<weir::sim::Convergence>, f64, f64, f64, std::option::Option<weir::sim::Waits>, u64) = (nodes, mode, pattern, limit, period, clients, offered, admitted, ratio, worst_ratio, convergence_ms, bytes_per_node_per_second, datagrams_per_node_per_second, datagrams_per_request, waits, seed); } };
const _: () = { fn pin() where weir::sim::PlanReport: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Request
const _: () = { fn pin(value: weir::sim::Request) { let weir::sim::Request { charges, wait, stays } = value; let _: (smallvec::SmallVec<[weir::limit::Charge; 2]>, std::time::Duration, std::time::Duration) = (charges, wait, stays); } };
const _: () = { fn pin() where weir::sim::Request: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::ResetReport
const _: () = { fn pin(value: weir::sim::ResetReport) { let weir::sim::ResetReport { admitted, resets, concurrent, faults } = value; let _: (u64, u64, u64, weir::sim::FaultReport) = (admitted, resets, concurrent, faults); } };
const _: () = { fn pin() where weir::sim::ResetReport: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Sabotage
const _: () = { fn pin(value: weir::sim::Sabotage) { match value { weir::sim::Sabotage::Undeducted => {} weir::sim::Sabotage::Undated => {} weir::sim::Sabotage::Undeparted => {} weir::sim::Sabotage::Incomplete => {} } } };
const _: () = assert!(weir::sim::Sabotage::Undeducted as i128 == 0 && weir::sim::Sabotage::Undated as i128 == 1 && weir::sim::Sabotage::Undeparted as i128 == 2 && weir::sim::Sabotage::Incomplete as i128 == 3);
const _: () = { fn pin() where weir::sim::Sabotage: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Schedule
const _: () = { fn pin(value: weir::sim::Schedule) { let weir::sim::Schedule { world, faults, requests, heals_at, overflows, mends } = value; let _: (weir::sim::WorldConfig, std::vec::Vec<(std::time::Duration, weir::sim::Fault)>, std::vec::Vec<(std::time::Duration, u64, u64)>, std::time::Duration, bool, bool) = (world, faults, requests, heals_at, overflows, mends); } };
const _: () = { fn pin(a0: u64) -> weir::sim::Schedule { <weir::sim::Schedule>::random(a0) } };
const _: () = { fn pin(a0: u64) -> weir::sim::Schedule { <weir::sim::Schedule>::lossy(a0) } };
const _: () = { fn pin() where weir::sim::Schedule: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::ScheduleReport
const _: () = { fn pin(value: weir::sim::ScheduleReport) { let weir::sim::ScheduleReport { offered, admitted, converged_after, faults } = value; let _: (u64, u64, std::time::Duration, weir::sim::FaultReport) = (offered, admitted, converged_after, faults); } };
const _: () = { fn pin() where weir::sim::ScheduleReport: std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Spread
const _: () = { fn pin(value: weir::sim::Spread) { match value { weir::sim::Spread::Even => {} weir::sim::Spread::OneNode => {} weir::sim::Spread::Burst => {} } } };
const _: () = assert!(weir::sim::Spread::Even as i128 == 0 && weir::sim::Spread::OneNode as i128 == 1 && weir::sim::Spread::Burst as i128 == 2);
const _: () = { fn pin() where weir::sim::Spread: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Violation
const _: () = { fn pin(value: weir::sim::Violation) { let weir::sim::Violation { at, what } = value; let _: (std::time::Duration, std::string::String) = (at, what); } };
const _: () = { fn pin() where weir::sim::Violation: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where weir::sim::PlanError: std::convert::From<weir::sim::Violation> {} };

// weir::sim::WaitReport
const _: () = { fn pin(value: weir::sim::WaitReport) { let weir::sim::WaitReport { at_once, served, denied, exhausted, timed_out, turned_away, gone, waits, in_vain } = value; let _: (u64, u64, u64, u64, u64, u64, u64, std::vec::Vec<std::time::Duration>, std::vec::Vec<std::time::Duration>) = (at_once, served, denied, exhausted, timed_out, turned_away, gone, waits, in_vain); } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::WaitReport, a1: usize) -> std::option::Option<std::time::Duration> { <weir::sim::WaitReport>::percentile(a0, a1) } };
const _: () = { fn pin() where weir::sim::WaitReport: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::ops::AddAssign + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::Waits
const _: () = { fn pin(value: weir::sim::Waits) { let weir::sim::Waits { admitted_share, p50_ms, p99_ms, denied } = value; let _: (f64, std::option::Option<f64>, std::option::Option<f64>, u64) = (admitted_share, p50_ms, p99_ms, denied); } };
const _: () = { fn pin() where weir::sim::Waits: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::World
const _: () = { fn pin(value: weir::sim::World) { let weir::sim::World { oracle, .. } = value; let _: (weir::sim::Oracle,) = (oracle,); } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::check_converged(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::check_claimed(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::check_claims(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::check_kept(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::check_flood(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::forget_stopped(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::vec::Vec<usize> { <weir::sim::World>::serving(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: usize, a2: weir::sim::Request) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::arrive(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> &'this weir::sim::WaitReport { <weir::sim::World>::waits(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> usize { <weir::sim::World>::waiting(a0) } };
const _: () = { fn pin(a0: weir::sim::WorldConfig, a1: u64) -> weir::sim::World { <weir::sim::World>::new(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: std::time::Duration) { <weir::sim::World>::set_confirmation_patience(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::time::Duration { <weir::sim::World>::now(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::vec::Vec<usize> { <weir::sim::World>::alive(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World, a1: usize) -> &'this weir::replication::Replication { <weir::sim::World>::replication(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World, a1: usize) -> &'this weir::limit::Rule { <weir::sim::World>::rule(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> weir::sim::FaultReport { <weir::sim::World>::faults(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> u64 { <weir::sim::World>::bytes_sent(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> u64 { <weir::sim::World>::datagrams_sent(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World, a1: usize, a2: &weir::limit::RowKey) -> u64 { <weir::sim::World>::known(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: usize, a2: weir::limit::RowKey) { <weir::sim::World>::follow(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> bool { <weir::sim::World>::is_following(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> std::vec::Vec<std::time::Duration> { <weir::sim::World>::convergence_times(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir::sim::World) -> impl std::iter::Iterator<Item = &'this str> { <weir::sim::World>::trace(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: std::time::Duration) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::run_until(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: usize, a2: usize, a3: weir::limit::KeyHash, a4: weir::limit::Hits) -> std::result::Result<weir::limit::Decision, weir::sim::Violation> { <weir::sim::World>::request(a0, a1, a2, a3, a4) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: usize, a2: usize, a3: weir::limit::KeyHash) { <weir::sim::World>::knock(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: usize, a2: usize, a3: weir::limit::KeyHash) -> std::result::Result<(), weir::sim::Violation> { <weir::sim::World>::reset(a0, a1, a2, a3) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: &weir::sim::Fault) { <weir::sim::World>::inject(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World, a1: weir::sim::Link) { <weir::sim::World>::set_link(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut weir::sim::World) { <weir::sim::World>::heal(a0) } };
const _: () = { fn pin() where weir::sim::World: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir::sim::WorldConfig
const _: () = { fn pin(value: weir::sim::WorldConfig) { let weir::sim::WorldConfig { nodes, rules, mode, significance, max_keys, replication, link, mtu, skew_ms, drift_ppm, detection, trace, judge, starts_at, bounded } = value; let _: (usize, std::vec::Vec<weir::limit::Rule>, weir::limit::SyncMode, weir::limit::significance::Significance, u32, weir::replication::ReplicationConfig, weir::sim::Link, usize, u32, u32, (std::time::Duration, std::time::Duration), bool, bool, weir::limit::UnixMillis, std::option::Option<weir::sim::BoundedWorld>) = (nodes, rules, mode, significance, max_keys, replication, link, mtu, skew_ms, drift_ppm, detection, trace, judge, starts_at, bounded); } };
const _: () = { fn pin(a0: usize, a1: std::vec::Vec<weir::limit::Rule>, a2: weir::limit::SyncMode) -> weir::sim::WorldConfig { <weir::sim::WorldConfig>::quiet(a0, a1, a2) } };
const _: () = { fn pin() where weir::sim::WorldConfig: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::sim::run_bounded
const _: () = { fn pin(a0: &weir::sim::BoundedSchedule, a1: u64) -> std::result::Result<weir::sim::BoundedReport, (weir::sim::Violation, std::vec::Vec<std::string::String>)> { weir::sim::run_bounded(a0, a1) } };

// weir::sim::run_resets
const _: () = { fn pin(a0: u64) -> std::result::Result<weir::sim::ResetReport, weir::sim::Violation> { weir::sim::run_resets(a0) } };

// weir::sim::run_schedule
const _: () = { fn pin(a0: &weir::sim::Schedule, a1: u64) -> std::result::Result<weir::sim::ScheduleReport, (weir::sim::Violation, std::vec::Vec<std::string::String>)> { weir::sim::run_schedule(a0, a1) } };

// weir::sockets::EXHAUSTED_PAUSE
const _: () = { fn pin() { let _: std::time::Duration = weir::sockets::EXHAUSTED_PAUSE; } };

// weir::sockets::bind
const _: () = { fn pin(a0: std::net::SocketAddr, a1: usize) -> std::io::Result<(std::net::SocketAddr, std::vec::Vec<std::net::TcpListener>)> { weir::sockets::bind(a0, a1) } };

// weir::sockets::bind_shared
const _: () = { fn pin(a0: std::net::SocketAddr, a1: usize) -> std::io::Result<(std::net::SocketAddr, std::vec::Vec<std::net::TcpListener>)> { weir::sockets::bind_shared(a0, a1) } };

// weir::sockets::is_of_one_connection
const _: () = { fn pin(a0: &std::io::Error) -> bool { weir::sockets::is_of_one_connection(a0) } };

// weir::sockets::is_of_this_machine
const _: () = { fn pin(a0: &std::io::Error) -> bool { weir::sockets::is_of_this_machine(a0) } };

// weir::sockets::probe
const _: () = { fn pin(a0: std::net::SocketAddr) -> std::io::Result<()> { weir::sockets::probe(a0) } };

// weir::sockets::probe_host
const _: () = { fn pin(a0: std::net::IpAddr) -> std::io::Result<()> { weir::sockets::probe_host(a0) } };

// weir::sockets::raise_descriptor_limit
const _: () = { fn pin() -> std::io::Result<u64> { weir::sockets::raise_descriptor_limit() } };

// weir_embed::Builder
const _: () = { fn pin(value: weir_embed::Builder) {} };
const _: () = { fn pin(a0: weir_embed::Builder, a1: &str, a2: &str, a3: impl std::iter::IntoIterator<Item: std::convert::Into<std::string::String>>) -> weir_embed::Builder { <weir_embed::Builder>::rule(a0, a1, a2, a3) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: impl std::convert::Into<std::string::String>) -> weir_embed::Builder { <weir_embed::Builder>::config(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: std::net::SocketAddr) -> weir_embed::Builder { <weir_embed::Builder>::gossip(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: std::net::SocketAddr) -> weir_embed::Builder { <weir_embed::Builder>::advertise(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: impl std::iter::IntoIterator<Item: std::string::ToString>) -> weir_embed::Builder { <weir_embed::Builder>::seeds(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: impl std::iter::IntoIterator<Item: std::string::ToString>) -> weir_embed::Builder { <weir_embed::Builder>::dns(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: &str) -> weir_embed::Builder { <weir_embed::Builder>::key(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: &str) -> weir_embed::Builder { <weir_embed::Builder>::cluster_id(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: &str) -> weir_embed::Builder { <weir_embed::Builder>::identity_secret(a0, a1) } };
const _: () = { async fn pin(a0: weir_embed::Builder) -> std::result::Result<weir_embed::RateLimiter, weir_embed::Error> { crate::send(<weir_embed::Builder>::start(a0)).await } };
const _: () = { fn pin() where weir_embed::Builder: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir_embed::Decision
const _: () = { fn pin(value: weir_embed::Decision) {} };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Decision) -> bool { <weir_embed::Decision>::is_admitted(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Decision) -> u64 { <weir_embed::Decision>::limit(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Decision) -> u64 { <weir_embed::Decision>::remaining(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Decision) -> std::time::Duration { <weir_embed::Decision>::reset_after(a0) } };
const _: () = { fn pin() where weir_embed::Decision: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir_embed::Error
const _: () = { fn pin(value: weir_embed::Error) { match value { weir_embed::Error::Config { 0: f0 } => { let _: (weir::config::ConfigErrors,) = (f0,); } weir_embed::Error::Cluster { 0: f0 } => { let _: (weir::cluster::ClusterError,) = (f0,); } weir_embed::Error::UnknownRule { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir_embed::Error::NoRules => {} weir_embed::Error::UnsupportedRule { rule, reason, .. } => { let _: (std::string::String, std::string::String) = (rule, reason); } weir_embed::Error::InvalidKey { 0: f0 } => { let _: (std::string::String,) = (f0,); } weir_embed::Error::Stopped => {} weir_embed::Error::ShutdownTimedOut => {} _ => {} } } };
const _: () = { fn pin() where weir_embed::Error: std::convert::From<weir::cluster::ClusterError> + std::convert::From<weir::config::ConfigErrors> + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir_embed::Problem
const _: () = { fn pin(value: weir_embed::Problem) { match value { weir_embed::Problem::NoPeers => {} weir_embed::Problem::DuplicateNodeId => {} weir_embed::Problem::ConfigurationDiffers { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir_embed::Problem::ConcurrencyNotEnforced { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir_embed::Problem::TableFull => {} _ => {} } } };
const _: () = { fn pin() where weir_embed::Problem: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir_embed::RateLimit
const _: () = { fn pin<S>(value: weir_embed::RateLimit<S>) {} };
const _: () = { fn pin<S>() where S: std::marker::Send { fn required<S>() where S: std::marker::Send, weir_embed::RateLimit<S>: std::marker::Send {} required::<S>(); } };
const _: () = { fn pin<S>() where S: std::marker::Sync { fn required<S>() where S: std::marker::Sync, weir_embed::RateLimit<S>: std::marker::Sync {} required::<S>(); } };
const _: () = { fn pin<S>() where S: std::marker::Unpin { fn required<S>() where S: std::marker::Unpin, weir_embed::RateLimit<S>: std::marker::Unpin {} required::<S>(); } };
const _: () = { fn pin<S: std::clone::Clone>() { fn required<S: std::clone::Clone>() where weir_embed::RateLimit<S>: std::clone::Clone {} required::<S>(); } };
const _: () = { fn pin<S: std::fmt::Debug>() { fn required<S: std::fmt::Debug>() where weir_embed::RateLimit<S>: std::fmt::Debug {} required::<S>(); } };
const _: () = { fn pin<S, RequestBody, ResponseBody>() where S: tower_service::Service<http::request::Request<RequestBody>, Response = http::response::Response<ResponseBody>> + std::clone::Clone + std::marker::Send + 'static, S::Future: std::marker::Send, RequestBody: std::marker::Send + 'static, ResponseBody: std::default::Default { fn required<S, RequestBody, ResponseBody>() where S: tower_service::Service<http::request::Request<RequestBody>, Response = http::response::Response<ResponseBody>> + std::clone::Clone + std::marker::Send + 'static, S::Future: std::marker::Send, RequestBody: std::marker::Send + 'static, ResponseBody: std::default::Default, weir_embed::RateLimit<S>: tower_service::Service<http::request::Request<RequestBody>, Response = <S as tower_service::Service<http::request::Request<RequestBody>>>::Response, Error = <S as tower_service::Service<http::request::Request<RequestBody>>>::Error, Future = weir_embed::ResponseFuture<<S as tower_service::Service<http::request::Request<RequestBody>>>::Future>> {} required::<S, RequestBody, ResponseBody>(); } };

// weir_embed::RateLimitLayer
const _: () = { fn pin(value: weir_embed::RateLimitLayer) {} };
const _: () = { fn pin<S>() { fn required<S>() where weir_embed::RateLimitLayer: tower_layer::Layer<S, Service = weir_embed::RateLimit<S>> {} required::<S>(); } };
const _: () = { fn pin() where weir_embed::RateLimitLayer: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir_embed::RateLimiter
const _: () = { fn pin(value: weir_embed::RateLimiter) {} };
const _: () = { fn pin(a0: &str) -> weir_embed::Builder { <weir_embed::RateLimiter>::builder(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir_embed::RateLimiter, a1: &str, a2: &str) -> std::result::Result<weir_embed::Decision, weir_embed::Error> { crate::send(<weir_embed::RateLimiter>::check(a0, a1, a2)).await } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter, a1: impl std::iter::IntoIterator<Item: std::convert::AsRef<str>>, a2: impl std::ops::Fn(&http::request::Parts) -> std::option::Option<std::net::IpAddr> + std::marker::Send + std::marker::Sync + 'static) -> std::result::Result<weir_embed::RateLimitLayer, weir_embed::Error> { <weir_embed::RateLimiter>::layer(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter) -> std::net::SocketAddr { <weir_embed::RateLimiter>::gossip_address(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter) -> usize { <weir_embed::RateLimiter>::live_peers(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter) -> u64 { <weir_embed::RateLimiter>::lease_timeouts(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter) -> std::vec::Vec<weir_embed::Problem> { <weir_embed::RateLimiter>::problems(a0) } };
const _: () = { async fn pin<'this>(a0: &'this weir_embed::RateLimiter) -> std::result::Result<(), weir_embed::Error> { crate::send(<weir_embed::RateLimiter>::shutdown(a0)).await } };
const _: () = { fn pin() where weir_embed::RateLimiter: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir_embed::ResponseFuture
const _: () = { fn pin<F: std::future::Future>(value: weir_embed::ResponseFuture<F>) {} };
const _: () = { fn pin<F: std::future::Future>() where F: std::marker::Send, <F as std::future::Future>::Output: std::marker::Send { fn required<F: std::future::Future>() where F: std::marker::Send, <F as std::future::Future>::Output: std::marker::Send, weir_embed::ResponseFuture<F>: std::marker::Send {} required::<F>(); } };
const _: () = { fn pin<F, B, E>() where F: std::future::Future<Output = std::result::Result<http::response::Response<B>, E>> { fn required<F, B, E>() where F: std::future::Future<Output = std::result::Result<http::response::Response<B>, E>>, weir_embed::ResponseFuture<F>: std::future::Future<Output = <F as std::future::Future>::Output> {} required::<F, B, E>(); } };

// crate::unnamed::io::SampleValue
const _: () = { fn pin<'a>(value: crate::unnamed::io::SampleValue<'a>) { match value { crate::unnamed::io::SampleValue::Whole { 0: f0 } => { let _: (u64,) = (f0,); } crate::unnamed::io::SampleValue::Real { 0: f0 } => { let _: (f64,) = (f0,); } crate::unnamed::io::SampleValue::Durations { 0: f0 } => { let _: (&'a weir::admin::metrics::HistogramReading,) = (f0,); } } } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::io::SampleValue<'a>: std::convert::From<&'a weir::admin::metrics::HistogramReading> {} required(); } };
const _: () = { fn pin() where crate::unnamed::io::SampleValue<'static>: std::convert::From<bool> + std::convert::From<f64> + std::convert::From<u64> {} };

// crate::unnamed::io::Metric
const _: () = { fn pin<S>(value: crate::unnamed::io::Metric<S>) { let crate::unnamed::io::Metric { name, kind, labels, help, .. } = value; let _: (&'static str, crate::unnamed::io::MetricKind, crate::unnamed::io::Labels, &'static str) = (name, kind, labels, help); } };
const _: () = { const fn pin<S>(a0: crate::unnamed::io::Metric<S>, a1: fn(&S) -> bool) -> crate::unnamed::io::Metric<S> { <crate::unnamed::io::Metric<S>>::only_where(a0, a1) } };
const _: () = { fn pin<'this, S>(a0: &'this crate::unnamed::io::Metric<S>, a1: &S) -> bool { <crate::unnamed::io::Metric<S>>::is_there(a0, a1) } };
const _: () = { fn pin<'this, S>(a0: &'this crate::unnamed::io::Metric<S>, a1: &S, a2: impl std::ops::FnMut(&[(&str, &str)], crate::unnamed::io::SampleValue<'_>)) { <crate::unnamed::io::Metric<S>>::read(a0, a1, a2) } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::io::Metric<S>: std::marker::Send {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::io::Metric<S>: std::marker::Sync {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::io::Metric<S>: std::marker::Unpin {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::io::Metric<S>: std::panic::UnwindSafe {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::io::Metric<S>: std::panic::RefUnwindSafe {} required::<S>(); } };

// crate::unnamed::core::ModeError
const _: () = { fn pin(value: crate::unnamed::core::ModeError) { let crate::unnamed::core::ModeError = value; } };
const _: () = { fn pin() where crate::unnamed::core::ModeError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::cluster::Draft
const _: () = { fn pin(value: crate::unnamed::cluster::Draft) {} };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::cluster::Draft, a1: std::vec::Vec<weir::replication::codec::DeltaRow>) -> std::io::Result<()> { <crate::unnamed::cluster::Draft>::add(a0, a1) } };
const _: () = { fn pin(a0: crate::unnamed::cluster::Draft) -> std::io::Result<weir::cluster::snapshot::Written> { <crate::unnamed::cluster::Draft>::commit(a0) } };
const _: () = { fn pin() where crate::unnamed::cluster::Draft: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::settings::Item
const _: () = { fn pin(value: crate::unnamed::settings::Item) {} };
const _: () = { fn pin(a0: &weir::config::Origin, a1: impl std::string::ToString) -> crate::unnamed::settings::Item { <crate::unnamed::settings::Item>::text(a0, a1) } };
const _: () = { fn pin(a0: &weir::config::Origin, a1: impl std::iter::IntoIterator<Item = crate::unnamed::settings::Item>) -> crate::unnamed::settings::Item { <crate::unnamed::settings::Item>::list(a0, a1) } };
const _: () = { fn pin<T: std::string::ToString>(a0: &weir::config::Origin, a1: impl std::iter::IntoIterator<Item = T>) -> crate::unnamed::settings::Item { <crate::unnamed::settings::Item>::texts(a0, a1) } };
const _: () = { fn pin(a0: &weir::config::Origin, a1: &serde_json::Value) -> crate::unnamed::settings::Item { <crate::unnamed::settings::Item>::of_json(a0, a1) } };
const _: () = { fn pin(a0: &weir::config::Origin) -> crate::unnamed::settings::Item { <crate::unnamed::settings::Item>::section(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::settings::Item) -> &'this weir::config::Origin { <crate::unnamed::settings::Item>::origin(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::settings::Item, a1: impl std::convert::Into<std::string::String>) { <crate::unnamed::settings::Item>::comment(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::settings::Item, a1: impl std::convert::Into<std::string::String>, a2: crate::unnamed::settings::Item) { <crate::unnamed::settings::Item>::put(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::settings::Item, a1: impl std::convert::Into<std::string::String>, a2: impl std::string::ToString) { <crate::unnamed::settings::Item>::set(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::settings::Item, a1: &str) -> std::option::Option<&'this crate::unnamed::settings::Item> { <crate::unnamed::settings::Item>::get(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::settings::Item, a1: &str) -> std::option::Option<crate::unnamed::settings::Item> { <crate::unnamed::settings::Item>::take(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::settings::Item) -> impl std::iter::Iterator<Item = (&'this str, &'this crate::unnamed::settings::Item)> { <crate::unnamed::settings::Item>::entries(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::settings::Item) -> &'this [crate::unnamed::settings::Item] { <crate::unnamed::settings::Item>::elements(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::settings::Item) -> std::option::Option<&'this str> { <crate::unnamed::settings::Item>::as_text(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::settings::Item) -> bool { <crate::unnamed::settings::Item>::is_empty(a0) } };
const _: () = { fn pin(a0: crate::unnamed::settings::Item) -> weir::config::Layer { <crate::unnamed::settings::Item>::into_layer(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::settings::Item) -> std::string::String { <crate::unnamed::settings::Item>::to_yaml(a0) } };
const _: () = { fn pin() where crate::unnamed::settings::Item: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::kubernetes::CheckedObject
const _: () = { fn pin(value: crate::unnamed::kubernetes::CheckedObject) { let crate::unnamed::kubernetes::CheckedObject { kind, name, source, result, reasons, differences, notes, .. } = value; let _: (std::string::String, std::string::String, std::string::String, weir::gateway::Verdict, std::vec::Vec<std::string::String>, std::vec::Vec<std::string::String>, std::vec::Vec<std::string::String>) = (kind, name, source, result, reasons, differences, notes); } };
const _: () = { fn pin() where crate::unnamed::kubernetes::CheckedObject: serde::ser::Serialize + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::kubernetes::Options
const _: () = { fn pin(value: crate::unnamed::kubernetes::Options) { let crate::unnamed::kubernetes::Options { controller, take_over, mode, allows_long_windows, allows_external_names, passes_escaped_slashes, nginx_config_map, default_certificate, namespace, instance, is_trial, pod_labels, service_spec, service_annotations, address, reserved_names, reserved_ports, has_system_roots, conflicting_overrides, now } = value; let _: (std::string::String, std::collections::BTreeSet<std::string::String>, std::string::String, bool, bool, bool, crate::unnamed::kubernetes::NginxConfigMap, std::option::Option<crate::unnamed::kubernetes::Name>, std::string::String, std::string::String, bool, std::collections::BTreeMap<std::string::String, std::string::String>, serde_json::Map<std::string::String, serde_json::Value>, std::collections::BTreeMap<std::string::String, std::string::String>, std::net::IpAddr, crate::unnamed::kubernetes::ReservedNames, std::collections::BTreeSet<u16>, bool, std::collections::BTreeSet<std::string::String>, std::string::String) = (controller, take_over, mode, allows_long_windows, allows_external_names, passes_escaped_slashes, nginx_config_map, default_certificate, namespace, instance, is_trial, pod_labels, service_spec, service_annotations, address, reserved_names, reserved_ports, has_system_roots, conflicting_overrides, now); } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::kubernetes::Options) -> std::collections::BTreeMap<std::string::String, std::string::String> { <crate::unnamed::kubernetes::Options>::service_labels(a0) } };
const _: () = { fn pin() where crate::unnamed::kubernetes::Options: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::core::View
const _: () = { fn pin(value: crate::unnamed::core::View) { let crate::unnamed::core::View { members, peers, replicas, mode, frame_version, has_unnumbered, superseded, malformed_records, lacking } = value; let _: (std::vec::Vec<weir::cluster::Member>, std::vec::Vec<(weir::replica::ReplicaId, std::net::SocketAddr)>, u32, std::option::Option<weir::cluster::ModeVersion>, u8, bool, bool, u64, std::collections::BTreeMap<weir::replica::ReplicaId, std::vec::Vec<std::string::String>>) = (members, peers, replicas, mode, frame_version, has_unnumbered, superseded, malformed_records, lacking); } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::core::View) -> std::vec::Vec<weir::bounded::Sight> { <crate::unnamed::core::View>::sights(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::core::View) -> impl std::iter::Iterator<Item = std::net::SocketAddr> { <crate::unnamed::core::View>::missing(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::core::View) -> impl std::iter::Iterator<Item = std::option::Option<&'this weir::cluster::LimitChanges>> { <crate::unnamed::core::View>::limits_of_others(a0) } };
const _: () = { fn pin() where crate::unnamed::core::View: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::experiments::Traffic
const _: () = { fn pin(value: crate::unnamed::experiments::Traffic) { let crate::unnamed::experiments::Traffic { sent, bytes, lost, duplicated, cut, oversized, reordered } = value; let _: (u64, u64, u64, u64, u64, u64, u64) = (sent, bytes, lost, duplicated, cut, oversized, reordered); } };
const _: () = { fn pin() where crate::unnamed::experiments::Traffic: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::io::MetricKind
const _: () = { fn pin(value: crate::unnamed::io::MetricKind) { match value { crate::unnamed::io::MetricKind::Gauge => {} crate::unnamed::io::MetricKind::Counter => {} crate::unnamed::io::MetricKind::Histogram => {} } } };
const _: () = assert!(crate::unnamed::io::MetricKind::Gauge as i128 == 0 && crate::unnamed::io::MetricKind::Counter as i128 == 1 && crate::unnamed::io::MetricKind::Histogram as i128 == 2);
const _: () = { fn pin() where crate::unnamed::io::MetricKind: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::io::Labels
const _: () = { fn pin(value: crate::unnamed::io::Labels) -> &'static [&'static str] { value } };

// crate::unnamed::kubernetes::NginxConfigMap
const _: () = { fn pin(value: crate::unnamed::kubernetes::NginxConfigMap) { match value { crate::unnamed::kubernetes::NginxConfigMap::Standard => {} crate::unnamed::kubernetes::NginxConfigMap::Named { 0: f0 } => { let _: (crate::unnamed::kubernetes::Name,) = (f0,); } } } };
const _: () = { fn pin() where crate::unnamed::kubernetes::NginxConfigMap: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::kubernetes::Name
const _: () = { fn pin(value: crate::unnamed::kubernetes::Name) { let crate::unnamed::kubernetes::Name { namespace, name } = value; let _: (std::string::String, std::string::String) = (namespace, name); } };
const _: () = { fn pin(a0: impl std::convert::Into<std::string::String>, a1: impl std::convert::Into<std::string::String>) -> crate::unnamed::kubernetes::Name { <crate::unnamed::kubernetes::Name>::new(a0, a1) } };
const _: () = { fn pin() where crate::unnamed::kubernetes::Name: std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::default::Default + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::kubernetes::ReservedNames
const _: () = { fn pin(value: crate::unnamed::kubernetes::ReservedNames) -> std::collections::BTreeMap<&'static str, std::collections::BTreeSet<std::string::String>> { value } };

// Added by commit 39620101.

// weir::admin::views::FindingView
const _: () = { fn pin() where weir::admin::views::FindingView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::convert::From<crate::unnamed::io::Finding> + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admission::WaitLog
const _: () = { fn pin() where crate::unnamed::node::WaitCounts: weir::admission::WaitLog {} };

// weir::config::Config
const _: () = { fn pin() where weir::config::Config: crate::unnamed::ratelimit::ServiceConfig<Service = weir::ratelimit::RatelimitService> + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };
const _: () = { fn pin() where weir::config::Settings: std::convert::From<weir::config::Config> {} };

// weir::config::Settings
const _: () = { fn pin(value: weir::config::Settings) {} };
const _: () = { fn pin(a0: &str, a1: &str) -> std::result::Result<weir::config::Settings, weir::config::ConfigErrors> { <weir::config::Settings>::from_yaml(a0, a1) } };
const _: () = { fn pin(a0: weir::config::Layer, a1: &weir::config::Surroundings) -> std::result::Result<weir::config::Settings, weir::config::ConfigErrors> { <weir::config::Settings>::resolve(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Settings, a1: &weir::config::Layer) -> std::vec::Vec<weir::config::ConfigError> { <weir::config::Settings>::warnings(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir::config::Settings) -> serde_json::Value { <weir::config::Settings>::to_json(a0) } };
const _: () = { fn pin() where weir::config::Settings: std::clone::Clone + std::cmp::PartialEq + std::convert::From<weir::config::Config> + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::Gateway
const _: () = { async fn pin(a0: weir::config::Settings) -> anyhow::Result<weir::gateway::Gateway> { crate::send(<weir::gateway::Gateway>::start_with(a0)).await } };
const _: () = { fn pin(a0: impl std::ops::Fn() -> std::result::Result<weir::config::Settings, weir::config::ConfigErrors> + std::marker::Send + std::marker::Sync + 'static, a1: weir::gateway::Look) -> anyhow::Result<weir::gateway::Ending> { <weir::gateway::Gateway>::run_with(a0, a1) } };
const _: () = { async fn pin<'this>(a0: &'this mut weir::gateway::Gateway, a1: impl std::ops::Fn() -> std::result::Result<weir::config::Settings, weir::config::ConfigErrors> + std::marker::Send + std::marker::Sync + 'static) -> bool { <weir::gateway::Gateway>::reload_with(a0, a1).await } };

// weir::gateway::ManifestOptions
const _: () = { fn pin(value: weir::gateway::ManifestOptions) { let weir::gateway::ManifestOptions { controller, take_over, mode, allows_long_windows, allows_external_names, passes_escaped_slashes, nginx_config_map, default_certificate, namespace, instance, is_trial, pod_labels, service_spec, service_annotations, address, reserved_names, reserved_ports, has_system_roots, conflicting_overrides, now } = value; let _: (std::string::String, std::collections::BTreeSet<std::string::String>, std::string::String, bool, bool, bool, crate::unnamed::kubernetes::NginxConfigMap, std::option::Option<crate::unnamed::kubernetes::Name>, std::string::String, std::string::String, bool, std::collections::BTreeMap<std::string::String, std::string::String>, serde_json::Map<std::string::String, serde_json::Value>, std::collections::BTreeMap<std::string::String, std::string::String>, std::net::IpAddr, crate::unnamed::kubernetes::ReservedNames, std::collections::BTreeSet<u16>, bool, std::collections::BTreeSet<std::string::String>, std::string::String) = (controller, take_over, mode, allows_long_windows, allows_external_names, passes_escaped_slashes, nginx_config_map, default_certificate, namespace, instance, is_trial, pod_labels, service_spec, service_annotations, address, reserved_names, reserved_ports, has_system_roots, conflicting_overrides, now); } };
const _: () = { fn pin<'this>(a0: &'this weir::gateway::ManifestOptions) -> std::collections::BTreeMap<std::string::String, std::string::String> { <weir::gateway::ManifestOptions>::service_labels(a0) } };
const _: () = { fn pin() where weir::gateway::ManifestOptions: std::clone::Clone + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::gateway::Manifests
const _: () = { fn pin(a0: weir::gateway::Manifests, a1: &weir::gateway::ManifestOptions) -> weir::gateway::ManifestReport { <weir::gateway::Manifests>::check(a0, a1) } };

// weir::ratelimit::standalone::Problem
const _: () = { fn pin<'de>() { fn required<'de>() where weir::ratelimit::standalone::Problem: serde::de::Deserialize<'de> {} required(); } };
const _: () = { fn pin() where weir::ratelimit::standalone::Problem: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::Ord + std::cmp::PartialEq + std::cmp::PartialOrd + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::ratelimit::standalone::Replica
const _: () = { #[derive(Debug)] struct Program; impl weir::ratelimit::standalone::Replica for Program {
    fn is_ready(self: &Self) -> bool { unreachable!() }
    fn live_peers(self: &Self) -> usize { unreachable!() }
    fn peers(self: &Self) -> weir::ratelimit::standalone::PeerList { unreachable!() }
    fn problem_codes(self: &Self) -> std::vec::Vec<&'static str> { unreachable!() }
} };

// weir::ratelimit::standalone::Standalone
const _: () = { fn pin<'this, C: crate::unnamed::ratelimit::ServiceConfig>(a0: &'this std::sync::Arc<weir::ratelimit::standalone::Standalone>, a1: weir::ratelimit::standalone::Sockets, a2: &C, a3: std::sync::Arc<weir::limit::Limiter>, a4: weir::admission::OnDue, a5: std::sync::Arc<dyn weir::ratelimit::standalone::Replica>) -> std::io::Result<C::Service> { <weir::ratelimit::standalone::Standalone>::serve(a0, a1, a2, a3, a4, a5) } };

// weir_embed::Builder
const _: () = { fn pin(a0: weir_embed::Builder, a1: &str, a2: &str, a3: impl std::iter::IntoIterator<Item: std::convert::Into<std::string::String>>) -> weir_embed::Builder { <weir_embed::Builder>::tier(a0, a1, a2, a3) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: &str) -> weir_embed::Builder { <weir_embed::Builder>::refundable(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::Builder, a1: impl std::iter::IntoIterator<Item: std::convert::Into<std::string::String>>) -> weir_embed::Builder { <weir_embed::Builder>::uses(a0, a1) } };

// weir_embed::Counts
const _: () = { fn pin(value: weir_embed::Counts) {} };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Counts) -> u64 { <weir_embed::Counts>::admitted(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Counts) -> u64 { <weir_embed::Counts>::denied(a0) } };
const _: () = { fn pin() where weir_embed::Counts: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir_embed::Decision
const _: () = { fn pin<'this>(a0: &'this weir_embed::Decision) -> std::option::Option<weir_embed::Denial> { <weir_embed::Decision>::denial(a0) } };

// weir_embed::Denial
const _: () = { fn pin(value: weir_embed::Denial) { match value { weir_embed::Denial::Limit => {} weir_embed::Denial::Concurrency => {} weir_embed::Denial::Banned => {} weir_embed::Denial::CostTooHigh => {} weir_embed::Denial::TableFull => {} _ => {} } } };
const _: () = { fn pin() where weir_embed::Denial: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir_embed::LayerBuilder
const _: () = { fn pin(value: weir_embed::LayerBuilder) {} };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: impl std::ops::Fn(&http::request::Parts) -> std::option::Option<std::net::IpAddr> + std::marker::Send + std::marker::Sync + 'static) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::client_ip(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: impl std::iter::IntoIterator<Item: std::convert::AsRef<str>>) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::trusted_proxies(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::use_forwarded_header(a0) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: impl std::iter::IntoIterator<Item: std::convert::AsRef<str>>) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::allowlist(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: impl std::ops::Fn(&http::request::Parts) -> bool + std::marker::Send + std::marker::Sync + 'static) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::skip_if(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: &str, a2: impl std::ops::Fn(&http::request::Parts) -> std::option::Option<std::string::String> + std::marker::Send + std::marker::Sync + 'static) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::key(a0, a1, a2) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: &str, a2: impl std::ops::Fn(&http::request::Parts) -> std::option::Option<std::string::String> + std::marker::Send + std::marker::Sync + 'static) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::required_key(a0, a1, a2) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: impl std::ops::Fn(&http::request::Parts) -> std::option::Option<std::string::String> + std::marker::Send + std::marker::Sync + 'static) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::tier(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder, a1: impl std::ops::Fn(&http::request::Parts) -> u32 + std::marker::Send + std::marker::Sync + 'static) -> weir_embed::LayerBuilder { <weir_embed::LayerBuilder>::cost(a0, a1) } };
const _: () = { fn pin(a0: weir_embed::LayerBuilder) -> std::result::Result<weir_embed::RateLimitLayer, weir_embed::Error> { <weir_embed::LayerBuilder>::build(a0) } };
const _: () = { fn pin() where weir_embed::LayerBuilder: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir_embed::OnRejection
const _: () = { fn pin<T, H>(value: weir_embed::OnRejection<T, H>) {} };
const _: () = { fn pin<T, H>() where T: std::marker::Send, H: std::marker::Send { fn required<T, H>() where T: std::marker::Send, H: std::marker::Send, weir_embed::OnRejection<T, H>: std::marker::Send {} required::<T, H>(); } };
const _: () = { fn pin<T, H>() where T: std::marker::Sync, H: std::marker::Sync { fn required<T, H>() where T: std::marker::Sync, H: std::marker::Sync, weir_embed::OnRejection<T, H>: std::marker::Sync {} required::<T, H>(); } };
const _: () = { fn pin<T, H>() where T: std::marker::Unpin, H: std::marker::Unpin { fn required<T, H>() where T: std::marker::Unpin, H: std::marker::Unpin, weir_embed::OnRejection<T, H>: std::marker::Unpin {} required::<T, H>(); } };
const _: () = { fn pin<T, H>() where T: std::panic::UnwindSafe, H: std::panic::UnwindSafe { fn required<T, H>() where T: std::panic::UnwindSafe, H: std::panic::UnwindSafe, weir_embed::OnRejection<T, H>: std::panic::UnwindSafe {} required::<T, H>(); } };
const _: () = { fn pin<T, H>() where T: std::panic::RefUnwindSafe, H: std::panic::RefUnwindSafe { fn required<T, H>() where T: std::panic::RefUnwindSafe, H: std::panic::RefUnwindSafe, weir_embed::OnRejection<T, H>: std::panic::RefUnwindSafe {} required::<T, H>(); } };
const _: () = { fn pin<T: std::clone::Clone, H: std::clone::Clone>() { fn required<T: std::clone::Clone, H: std::clone::Clone>() where weir_embed::OnRejection<T, H>: std::clone::Clone {} required::<T, H>(); } };
const _: () = { fn pin<S, H: std::clone::Clone>() { fn required<S, H: std::clone::Clone>() where weir_embed::OnRejection<weir_embed::RateLimitLayer, H>: tower_layer::Layer<S, Service = weir_embed::OnRejection<weir_embed::RateLimit<S>, H>> {} required::<S, H>(); } };
const _: () = { fn pin<S, H, RequestBody, ResponseBody>() where S: tower_service::Service<http::request::Request<RequestBody>, Response = http::response::Response<ResponseBody>> + std::clone::Clone + std::marker::Send + 'static, S::Future: std::marker::Send, H: std::ops::Fn(&weir_embed::Rejection<'_>) -> http::response::Response<ResponseBody> + std::clone::Clone + std::marker::Send + 'static, RequestBody: std::marker::Send + 'static, ResponseBody: std::default::Default { fn required<S, H, RequestBody, ResponseBody>() where S: tower_service::Service<http::request::Request<RequestBody>, Response = http::response::Response<ResponseBody>> + std::clone::Clone + std::marker::Send + 'static, S::Future: std::marker::Send, H: std::ops::Fn(&weir_embed::Rejection<'_>) -> http::response::Response<ResponseBody> + std::clone::Clone + std::marker::Send + 'static, RequestBody: std::marker::Send + 'static, ResponseBody: std::default::Default, weir_embed::OnRejection<weir_embed::RateLimit<S>, H>: tower_service::Service<http::request::Request<RequestBody>, Response = <S as tower_service::Service<http::request::Request<RequestBody>>>::Response, Error = <S as tower_service::Service<http::request::Request<RequestBody>>>::Error, Future = weir_embed::ResponseFuture<<S as tower_service::Service<http::request::Request<RequestBody>>>::Future>> {} required::<S, H, RequestBody, ResponseBody>(); } };
const _: () = { fn pin<T: std::fmt::Debug, H>() { fn required<T: std::fmt::Debug, H>() where weir_embed::OnRejection<T, H>: std::fmt::Debug {} required::<T, H>(); } };

// weir_embed::Permit
const _: () = { fn pin(value: weir_embed::Permit) {} };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Permit) -> weir_embed::Decision { <weir_embed::Permit>::decision(a0) } };
const _: () = { fn pin(a0: weir_embed::Permit) -> std::result::Result<(), weir_embed::Error> { <weir_embed::Permit>::refund(a0) } };
const _: () = { fn pin(a0: weir_embed::Permit, a1: u32) -> std::result::Result<(), weir_embed::Error> { <weir_embed::Permit>::settle(a0, a1) } };
const _: () = { fn pin() where weir_embed::Permit: std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// weir_embed::Problem
const _: () = { fn pin(value: weir_embed::Problem) { match value { weir_embed::Problem::NoPeers => {} weir_embed::Problem::DuplicateNodeId => {} weir_embed::Problem::ConfigurationDiffers { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir_embed::Problem::ConcurrencyNotEnforced { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir_embed::Problem::TableFull => {} weir_embed::Problem::PeersUnreachable { 0: f0 } => { let _: (std::vec::Vec<std::string::String>,) = (f0,); } weir_embed::Problem::Other { code, description, .. } => { let _: (&'static str, std::string::String) = (code, description); } _ => {} } } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::Problem) -> &'static str { <weir_embed::Problem>::code(a0) } };

// weir_embed::RateLimitLayer
const _: () = { fn pin<H, B>(a0: weir_embed::RateLimitLayer, a1: H) -> weir_embed::OnRejection<weir_embed::RateLimitLayer, H> where H: std::ops::Fn(&weir_embed::Rejection<'_>) -> http::response::Response<B> + std::clone::Clone + std::marker::Send + 'static { <weir_embed::RateLimitLayer>::on_rejection(a0, a1) } };

// weir_embed::RateLimiter
const _: () = { fn pin() -> weir_embed::Builder { <weir_embed::RateLimiter>::local() } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter, a1: impl std::iter::IntoIterator<Item: std::convert::AsRef<str>>) -> weir_embed::LayerBuilder { <weir_embed::RateLimiter>::layer_builder(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter) -> weir_embed::Counts { <weir_embed::RateLimiter>::counts(a0) } };
const _: () = { fn pin<'this>(a0: &'this weir_embed::RateLimiter, a1: &str) -> std::result::Result<weir_embed::Counts, weir_embed::Error> { <weir_embed::RateLimiter>::counts_of(a0, a1) } };
const _: () = { fn pin<'a>(a0: &'a weir_embed::RateLimiter, a1: &'a str, a2: &'a str) -> weir_embed::Request<'a> { <weir_embed::RateLimiter>::request(a0, a1, a2) } };

// weir_embed::Rejection
const _: () = { fn pin<'a>(value: weir_embed::Rejection<'a>) {} };
const _: () = { fn pin<'a, 'this>(a0: &'this weir_embed::Rejection<'a>) -> &'this http::request::Parts { <weir_embed::Rejection<'a>>::request(a0) } };
const _: () = { fn pin<'a, 'this>(a0: &'this weir_embed::Rejection<'a>) -> http::StatusCode { <weir_embed::Rejection<'a>>::status(a0) } };
const _: () = { fn pin<'a, 'this>(a0: &'this weir_embed::Rejection<'a>) -> &'this str { <weir_embed::Rejection<'a>>::message(a0) } };
const _: () = { fn pin<'a, 'this>(a0: &'this weir_embed::Rejection<'a>) -> std::option::Option<&'this str> { <weir_embed::Rejection<'a>>::rule(a0) } };
const _: () = { fn pin<'a, 'this>(a0: &'this weir_embed::Rejection<'a>) -> std::option::Option<weir_embed::Decision> { <weir_embed::Rejection<'a>>::decision(a0) } };
const _: () = { fn pin<'a, 'this, B>(a0: &'this weir_embed::Rejection<'a>, a1: B) -> http::response::Response<B> { <weir_embed::Rejection<'a>>::response(a0, a1) } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Rejection<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Rejection<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Rejection<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Rejection<'a>: std::fmt::Debug {} required(); } };

// weir_embed::Request
const _: () = { fn pin<'a>(value: weir_embed::Request<'a>) {} };
const _: () = { fn pin<'a>(a0: weir_embed::Request<'a>, a1: u32) -> weir_embed::Request<'a> { <weir_embed::Request<'a>>::cost(a0, a1) } };
const _: () = { fn pin<'a>(a0: weir_embed::Request<'a>, a1: impl std::convert::Into<std::option::Option<&'a str>>) -> weir_embed::Request<'a> { <weir_embed::Request<'a>>::tier(a0, a1) } };
const _: () = { async fn pin<'a>(a0: weir_embed::Request<'a>) -> std::result::Result<weir_embed::Decision, weir_embed::Error> { crate::send(<weir_embed::Request<'a>>::check(a0)).await } };
const _: () = { async fn pin<'a>(a0: weir_embed::Request<'a>) -> std::result::Result<std::result::Result<weir_embed::Permit, weir_embed::Decision>, weir_embed::Error> { crate::send(<weir_embed::Request<'a>>::acquire(a0)).await } };
const _: () = { fn pin<'a>(a0: weir_embed::Request<'a>) -> std::result::Result<weir_embed::Decision, weir_embed::Error> { <weir_embed::Request<'a>>::peek(a0) } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Request<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Request<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Request<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Request<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where weir_embed::Request<'a>: std::marker::Copy {} required(); } };
const _: () = { fn pin() where weir_embed::Request<'static>: std::fmt::Debug {} };

// crate::unnamed::io::Finding
const _: () = { fn pin(value: crate::unnamed::io::Finding) { let crate::unnamed::io::Finding { urgency, code, problem, remedy, .. } = value; let _: (weir::admin::views::Urgency, &'static str, std::string::String, std::string::String) = (urgency, code, problem, remedy); } };
const _: () = { fn pin(a0: weir::admin::views::Urgency, a1: &'static str, a2: std::string::String, a3: impl std::convert::Into<std::string::String>) -> crate::unnamed::io::Finding { <crate::unnamed::io::Finding>::new(a0, a1, a2, a3) } };
const _: () = { fn pin() where crate::unnamed::io::Finding: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::node::WaitCounts
const _: () = { fn pin(value: crate::unnamed::node::WaitCounts) {} };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::WaitCounts) -> u64 { <crate::unnamed::node::WaitCounts>::started(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::WaitCounts) -> u64 { <crate::unnamed::node::WaitCounts>::rejected(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::WaitCounts) -> &'this crate::unnamed::node::EndedWaits { <crate::unnamed::node::WaitCounts>::tokens(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::WaitCounts) -> &'this crate::unnamed::node::EndedWaits { <crate::unnamed::node::WaitCounts>::queues(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::WaitCounts) -> &'this weir::admission::ConfirmationWaits { <crate::unnamed::node::WaitCounts>::leases(a0) } };
const _: () = { fn pin() where crate::unnamed::node::WaitCounts: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + weir::admission::WaitLog {} };

// crate::unnamed::ratelimit::ServiceConfig

// crate::unnamed::node::EndedWaits
const _: () = { fn pin(value: crate::unnamed::node::EndedWaits) {} };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::EndedWaits) -> [u64; 4] { <crate::unnamed::node::EndedWaits>::outcomes(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::EndedWaits) -> ([u64; 15], u64) { <crate::unnamed::node::EndedWaits>::times(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::EndedWaits) -> weir::admin::metrics::HistogramReading { <crate::unnamed::node::EndedWaits>::histogram(a0) } };
const _: () = { fn pin() where crate::unnamed::node::EndedWaits: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// Added by commit c554eb2f.

// weir::admin::metrics::HistogramReading
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::convert::From<&'a weir::admin::metrics::HistogramReading> {} required(); } };

// weir::admin::metrics::Metrics
const _: () = { fn pin() { let _: [&'static [crate::unnamed::telemetry::Metric<weir::admin::metrics::Metrics>]; 11] = <weir::admin::metrics::Metrics>::TABLES; } };

// weir::admin::metrics::Scrape
const _: () = { fn pin<'this, S>(a0: &'this mut weir::admin::metrics::Scrape<'_>, a1: &[crate::unnamed::telemetry::Metric<S>], a2: &S) -> std::fmt::Result { <weir::admin::metrics::Scrape<'_>>::add(a0, a1, a2) } };

// weir::admin::views::FindingView
const _: () = { fn pin() where weir::admin::views::FindingView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::convert::From<crate::unnamed::telemetry::Finding> + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::LimitView
const _: () = { fn pin() where weir::admin::views::LimitView: serde::ser::Serialize + std::clone::Clone + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::admin::views::PreviewWindowView
const _: () = { fn pin() where weir::admin::views::PreviewWindowView: serde::ser::Serialize + std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::cluster::Announcement
const _: () = { fn pin() where weir::cluster::Announcement: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe + std::str::FromStr<Err = crate::unnamed::core::ParseModeError> {} };

// weir::cluster::snapshot::Place
const _: () = { fn pin<'this>(a0: &'this weir::cluster::snapshot::Place, a1: &weir::cluster::snapshot::Head) -> std::io::Result<crate::unnamed::cluster::SnapshotDraft> { <weir::cluster::snapshot::Place>::draft(a0, a1) } };

// weir::config::Config
const _: () = { fn pin() where weir::config::Config: crate::unnamed::ratelimit_service::ServiceConfig<Service = weir::ratelimit::RatelimitService> + std::clone::Clone + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// weir::config::rule_of_object
const _: () = { fn pin(a0: &weir::config::Origin, a1: &serde_json::Value) -> crate::unnamed::config::Item { weir::config::rule_of_object(a0, a1) } };

// weir::gateway::ManifestOptions
const _: () = { fn pin(value: weir::gateway::ManifestOptions) { let weir::gateway::ManifestOptions { controller, take_over, mode, allows_long_windows, allows_external_names, passes_escaped_slashes, nginx_config_map, default_certificate, namespace, instance, is_trial, pod_labels, service_spec, service_annotations, address, reserved_names, reserved_ports, has_system_roots, conflicting_overrides, now } = value; let _: (std::string::String, std::collections::BTreeSet<std::string::String>, std::string::String, bool, bool, bool, crate::unnamed::kubernetes::NginxConfigMap, std::option::Option<crate::unnamed::kubernetes::Name>, std::string::String, std::string::String, bool, std::collections::BTreeMap<std::string::String, std::string::String>, serde_json::Map<std::string::String, serde_json::Value>, std::collections::BTreeMap<std::string::String, std::string::String>, std::net::IpAddr, crate::unnamed::kubernetes::ReservedConfigNames, std::collections::BTreeSet<u16>, bool, std::collections::BTreeSet<std::string::String>, std::string::String) = (controller, take_over, mode, allows_long_windows, allows_external_names, passes_escaped_slashes, nginx_config_map, default_certificate, namespace, instance, is_trial, pod_labels, service_spec, service_annotations, address, reserved_names, reserved_ports, has_system_roots, conflicting_overrides, now); } };

// weir::kong::Converted
const _: () = { fn pin(value: weir::kong::Converted) { let weir::kong::Converted { document, findings } = value; let _: (crate::unnamed::config::Item, std::vec::Vec<weir::config::ConfigError>) = (document, findings); } };

// weir::kong::convert_tree
const _: () = { fn pin(a0: &crate::unnamed::config::Item, a1: weir::kong::Policies) -> std::result::Result<weir::kong::Converted, weir::config::ConfigErrors> { weir::kong::convert_tree(a0, a1) } };

// weir::kong::redirect_to
const _: () = { fn pin(a0: &str, a1: impl std::string::ToString, a2: bool, a3: &weir::config::Origin) -> std::option::Option<crate::unnamed::config::Item> { weir::kong::redirect_to(a0, a1, a2, a3) } };

// weir::limit::Counters
const _: () = { fn pin() where weir::limit::Counters: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::ops::Deref<Target = crate::unnamed::core::CounterTable> {} };

// weir::proxy::ProxyMetrics
const _: () = { fn pin() { let _: &[crate::unnamed::telemetry::Metric<weir::proxy::ProxyMetrics>] = <weir::proxy::ProxyMetrics>::METRICS; } };

// weir::ratelimit::RatelimitMetrics
const _: () = { fn pin() { let _: &[crate::unnamed::telemetry::Metric<weir::ratelimit::RatelimitMetrics>] = <weir::ratelimit::RatelimitMetrics>::METRICS; } };

// weir::ratelimit::standalone::Standalone
const _: () = { fn pin<'this, C: crate::unnamed::ratelimit_service::ServiceConfig>(a0: &'this std::sync::Arc<weir::ratelimit::standalone::Standalone>, a1: weir::ratelimit::standalone::Sockets, a2: &C, a3: std::sync::Arc<weir::limit::Limiter>, a4: weir::admission::OnDue, a5: std::sync::Arc<dyn weir::ratelimit::standalone::Replica>) -> std::io::Result<C::Service> { <weir::ratelimit::standalone::Standalone>::serve(a0, a1, a2, a3, a4, a5) } };

// weir::replication::Replication
const _: () = { fn pin<'this>(a0: &'this mut weir::replication::Replication, a1: &crate::unnamed::core::ClusterView) { <weir::replication::Replication>::set_frame_versions(a0, a1) } };

// weir::sim::Network
const _: () = { fn pin(value: weir::sim::Network) { let weir::sim::Network { traffic, .. } = value; let _: (crate::unnamed::sim::TrafficStats,) = (traffic,); } };

// crate::unnamed::telemetry::SampleValue
const _: () = { fn pin<'a>(value: crate::unnamed::telemetry::SampleValue<'a>) { match value { crate::unnamed::telemetry::SampleValue::Whole { 0: f0 } => { let _: (u64,) = (f0,); } crate::unnamed::telemetry::SampleValue::Real { 0: f0 } => { let _: (f64,) = (f0,); } crate::unnamed::telemetry::SampleValue::Durations { 0: f0 } => { let _: (&'a weir::admin::metrics::HistogramReading,) = (f0,); } } } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::marker::Send {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::marker::Sync {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::marker::Unpin {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::panic::UnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::panic::RefUnwindSafe {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::clone::Clone {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::marker::Copy {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::fmt::Debug {} required(); } };
const _: () = { fn pin<'a>() { fn required<'a>() where crate::unnamed::telemetry::SampleValue<'a>: std::convert::From<&'a weir::admin::metrics::HistogramReading> {} required(); } };
const _: () = { fn pin() where crate::unnamed::telemetry::SampleValue<'static>: std::convert::From<bool> + std::convert::From<f64> + std::convert::From<u64> {} };

// crate::unnamed::telemetry::Metric
const _: () = { fn pin<S>(value: crate::unnamed::telemetry::Metric<S>) { let crate::unnamed::telemetry::Metric { name, kind, labels, help, .. } = value; let _: (&'static str, crate::unnamed::telemetry::MetricKind, crate::unnamed::telemetry::LabelNames, &'static str) = (name, kind, labels, help); } };
const _: () = { const fn pin<S>(a0: crate::unnamed::telemetry::Metric<S>, a1: fn(&S) -> bool) -> crate::unnamed::telemetry::Metric<S> { <crate::unnamed::telemetry::Metric<S>>::only_where(a0, a1) } };
const _: () = { fn pin<'this, S>(a0: &'this crate::unnamed::telemetry::Metric<S>, a1: &S) -> bool { <crate::unnamed::telemetry::Metric<S>>::is_there(a0, a1) } };
const _: () = { fn pin<'this, S>(a0: &'this crate::unnamed::telemetry::Metric<S>, a1: &S, a2: impl std::ops::FnMut(&[(&str, &str)], crate::unnamed::telemetry::SampleValue<'_>)) { <crate::unnamed::telemetry::Metric<S>>::read(a0, a1, a2) } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::telemetry::Metric<S>: std::marker::Send {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::telemetry::Metric<S>: std::marker::Sync {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::telemetry::Metric<S>: std::marker::Unpin {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::telemetry::Metric<S>: std::panic::UnwindSafe {} required::<S>(); } };
const _: () = { fn pin<S>() { fn required<S>() where crate::unnamed::telemetry::Metric<S>: std::panic::RefUnwindSafe {} required::<S>(); } };

// crate::unnamed::telemetry::Finding
const _: () = { fn pin(value: crate::unnamed::telemetry::Finding) { let crate::unnamed::telemetry::Finding { urgency, code, problem, remedy, .. } = value; let _: (weir::admin::views::Urgency, &'static str, std::string::String, std::string::String) = (urgency, code, problem, remedy); } };
const _: () = { fn pin(a0: weir::admin::views::Urgency, a1: &'static str, a2: std::string::String, a3: impl std::convert::Into<std::string::String>) -> crate::unnamed::telemetry::Finding { <crate::unnamed::telemetry::Finding>::new(a0, a1, a2, a3) } };
const _: () = { fn pin() where crate::unnamed::telemetry::Finding: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::node::WaitCounts
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::WaitCounts) -> &'this crate::unnamed::node::CompletedWaits { <crate::unnamed::node::WaitCounts>::tokens(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::WaitCounts) -> &'this crate::unnamed::node::CompletedWaits { <crate::unnamed::node::WaitCounts>::queues(a0) } };

// crate::unnamed::core::ParseModeError
const _: () = { fn pin(value: crate::unnamed::core::ParseModeError) { let crate::unnamed::core::ParseModeError = value; } };
const _: () = { fn pin() where crate::unnamed::core::ParseModeError: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::error::Error + std::fmt::Debug + std::fmt::Display + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::cluster::SnapshotDraft
const _: () = { fn pin(value: crate::unnamed::cluster::SnapshotDraft) {} };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::cluster::SnapshotDraft, a1: std::vec::Vec<weir::replication::codec::DeltaRow>) -> std::io::Result<()> { <crate::unnamed::cluster::SnapshotDraft>::add(a0, a1) } };
const _: () = { fn pin(a0: crate::unnamed::cluster::SnapshotDraft) -> std::io::Result<weir::cluster::snapshot::Written> { <crate::unnamed::cluster::SnapshotDraft>::commit(a0) } };
const _: () = { fn pin() where crate::unnamed::cluster::SnapshotDraft: std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::ratelimit_service::ServiceConfig

// crate::unnamed::config::Item
const _: () = { fn pin(value: crate::unnamed::config::Item) {} };
const _: () = { fn pin(a0: &weir::config::Origin, a1: impl std::string::ToString) -> crate::unnamed::config::Item { <crate::unnamed::config::Item>::text(a0, a1) } };
const _: () = { fn pin(a0: &weir::config::Origin, a1: impl std::iter::IntoIterator<Item = crate::unnamed::config::Item>) -> crate::unnamed::config::Item { <crate::unnamed::config::Item>::list(a0, a1) } };
const _: () = { fn pin<T: std::string::ToString>(a0: &weir::config::Origin, a1: impl std::iter::IntoIterator<Item = T>) -> crate::unnamed::config::Item { <crate::unnamed::config::Item>::texts(a0, a1) } };
const _: () = { fn pin(a0: &weir::config::Origin, a1: &serde_json::Value) -> crate::unnamed::config::Item { <crate::unnamed::config::Item>::of_json(a0, a1) } };
const _: () = { fn pin(a0: &weir::config::Origin) -> crate::unnamed::config::Item { <crate::unnamed::config::Item>::section(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::config::Item) -> &'this weir::config::Origin { <crate::unnamed::config::Item>::origin(a0) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::config::Item, a1: impl std::convert::Into<std::string::String>) { <crate::unnamed::config::Item>::comment(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::config::Item, a1: impl std::convert::Into<std::string::String>, a2: crate::unnamed::config::Item) { <crate::unnamed::config::Item>::put(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::config::Item, a1: impl std::convert::Into<std::string::String>, a2: impl std::string::ToString) { <crate::unnamed::config::Item>::set(a0, a1, a2) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::config::Item, a1: &str) -> std::option::Option<&'this crate::unnamed::config::Item> { <crate::unnamed::config::Item>::get(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this mut crate::unnamed::config::Item, a1: &str) -> std::option::Option<crate::unnamed::config::Item> { <crate::unnamed::config::Item>::take(a0, a1) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::config::Item) -> impl std::iter::Iterator<Item = (&'this str, &'this crate::unnamed::config::Item)> { <crate::unnamed::config::Item>::entries(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::config::Item) -> &'this [crate::unnamed::config::Item] { <crate::unnamed::config::Item>::elements(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::config::Item) -> std::option::Option<&'this str> { <crate::unnamed::config::Item>::as_text(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::config::Item) -> bool { <crate::unnamed::config::Item>::is_empty(a0) } };
const _: () = { fn pin(a0: crate::unnamed::config::Item) -> weir::config::Layer { <crate::unnamed::config::Item>::into_layer(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::config::Item) -> std::string::String { <crate::unnamed::config::Item>::to_yaml(a0) } };
const _: () = { fn pin() where crate::unnamed::config::Item: std::clone::Clone + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::kubernetes::ReservedConfigNames
const _: () = { fn pin(value: crate::unnamed::kubernetes::ReservedConfigNames) -> std::collections::BTreeMap<&'static str, std::collections::BTreeSet<std::string::String>> { value } };

// crate::unnamed::core::CounterTable
const _: () = { fn pin(value: crate::unnamed::core::CounterTable) {} };
const _: () = { fn pin() where crate::unnamed::core::CounterTable: std::marker::Send + std::marker::Sync + std::marker::Unpin {} };

// crate::unnamed::core::ClusterView
const _: () = { fn pin(value: crate::unnamed::core::ClusterView) { let crate::unnamed::core::ClusterView { members, peers, replicas, mode, frame_version, has_unnumbered, superseded, malformed_records, lacking } = value; let _: (std::vec::Vec<weir::cluster::Member>, std::vec::Vec<(weir::replica::ReplicaId, std::net::SocketAddr)>, u32, std::option::Option<weir::cluster::ModeVersion>, u8, bool, bool, u64, std::collections::BTreeMap<weir::replica::ReplicaId, std::vec::Vec<std::string::String>>) = (members, peers, replicas, mode, frame_version, has_unnumbered, superseded, malformed_records, lacking); } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::core::ClusterView) -> std::vec::Vec<weir::bounded::Sight> { <crate::unnamed::core::ClusterView>::sights(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::core::ClusterView) -> impl std::iter::Iterator<Item = std::net::SocketAddr> { <crate::unnamed::core::ClusterView>::missing(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::core::ClusterView) -> impl std::iter::Iterator<Item = std::option::Option<&'this weir::cluster::LimitChanges>> { <crate::unnamed::core::ClusterView>::limits_of_others(a0) } };
const _: () = { fn pin() where crate::unnamed::core::ClusterView: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::sim::TrafficStats
const _: () = { fn pin(value: crate::unnamed::sim::TrafficStats) { let crate::unnamed::sim::TrafficStats { sent, bytes, lost, duplicated, cut, oversized, reordered } = value; let _: (u64, u64, u64, u64, u64, u64, u64) = (sent, bytes, lost, duplicated, cut, oversized, reordered); } };
const _: () = { fn pin() where crate::unnamed::sim::TrafficStats: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::default::Default + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::telemetry::MetricKind
const _: () = { fn pin(value: crate::unnamed::telemetry::MetricKind) { match value { crate::unnamed::telemetry::MetricKind::Gauge => {} crate::unnamed::telemetry::MetricKind::Counter => {} crate::unnamed::telemetry::MetricKind::Histogram => {} } } };
const _: () = assert!(crate::unnamed::telemetry::MetricKind::Gauge as i128 == 0 && crate::unnamed::telemetry::MetricKind::Counter as i128 == 1 && crate::unnamed::telemetry::MetricKind::Histogram as i128 == 2);
const _: () = { fn pin() where crate::unnamed::telemetry::MetricKind: std::clone::Clone + std::cmp::Eq + std::cmp::PartialEq + std::fmt::Debug + std::marker::Copy + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// crate::unnamed::telemetry::LabelNames
const _: () = { fn pin(value: crate::unnamed::telemetry::LabelNames) -> &'static [&'static str] { value } };

// crate::unnamed::node::CompletedWaits
const _: () = { fn pin(value: crate::unnamed::node::CompletedWaits) {} };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::CompletedWaits) -> [u64; 4] { <crate::unnamed::node::CompletedWaits>::outcomes(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::CompletedWaits) -> ([u64; 15], u64) { <crate::unnamed::node::CompletedWaits>::times(a0) } };
const _: () = { fn pin<'this>(a0: &'this crate::unnamed::node::CompletedWaits) -> weir::admin::metrics::HistogramReading { <crate::unnamed::node::CompletedWaits>::histogram(a0) } };
const _: () = { fn pin() where crate::unnamed::node::CompletedWaits: std::default::Default + std::fmt::Debug + std::marker::Send + std::marker::Sync + std::marker::Unpin + std::panic::RefUnwindSafe + std::panic::UnwindSafe {} };

// Added by commit f6e9e93f: nothing.

// Added by commit e46e5222: nothing.

// Added by commit c7536c58: nothing.
