//! Holds all metrics of the proxy, and takes snapshots.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::{ArcSwap, ArcSwapOption};
use weir_auth::JwksCache;
use weir_config::RouteConfig;
use weir_core::UnixMillis;
use weir_node::admission::{LATENCY_BUCKETS, WaitOutcome};
use weir_node::{DecisionCounts, DenialStats, Sharded, ShardedMap};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::Problems;

use super::counter::{Count, ResponseCounts, RouteAndUpstreamNames, WorkerCounters, add_all};
use super::labels::{CacheResult, RefusalReason, ReloadOutcome, TransportFailure};
use crate::rate_limit::metering::CostCounts;
use crate::runtime::memory_budget::MemoryBudget;
use crate::state::auth_health::AuthServices;
use crate::telemetry::access_log::AccessLog;
use crate::telemetry::missing_client_ip::MissingClientIpDetector;
use crate::telemetry::untrusted_proxies::{TrafficTotals, UntrustedProxyDetector};
use crate::transport::tls::FileValidity;
use crate::upstream::{UpstreamStats, Upstreams};

/// Counters of the request path. Readers call [`ProxyMetrics::snapshot`].
pub struct ProxyMetrics {
    shards: Box<[WorkerCounters]>,
    pub(super) routes: ShardedMap<RouteAndUpstreamNames, ResponseCounts>,
    /// The responses of removed routes, which remain part of the totals.
    removed_route_totals: Mutex<RouteStats>,
    /// The response counters of requests without a route.
    unrouted_responses: Arc<Sharded<ResponseCounts>>,
    decision_counts: Arc<DecisionCounts>,
    upstreams: ArcSwapOption<Upstreams>,
    pub(crate) auth_services: AuthServices,
    issuer_keys: ArcSwap<Vec<Arc<JwksCache>>>,
    /// The number of lines that the current access log has dropped.
    log_lines_dropped: ArcSwapOption<AtomicU64>,
    /// The number of lines that previous access logs dropped.
    previous_logs_dropped_lines: AtomicU64,
    certificates: ArcSwap<Vec<FileValidity>>,
    certificate_reloads: [AtomicU64; ReloadOutcome::ALL.len()],
    certificate_error_gauge: AtomicU64,
    problems: Arc<Problems>,
    memory: MemoryBudget,
    pub(crate) untrusted_proxy_detector: UntrustedProxyDetector,
    missing_client_ip_detector: Mutex<MissingClientIpDetector>,
    pub(crate) costs: CostCounts,
}

/// The file and expiry time of an active certificate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CertificateInfo {
    /// The file that the certificate was read from.
    pub file: String,
    /// The expiry time, in seconds since the Unix epoch.
    pub not_after: u64,
}

/// The response statistics of one route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouteStats {
    /// The route's name; empty for requests without a route.
    pub route: String,
    /// The route's upstream; empty if the route responds directly.
    pub upstream: String,
    /// Responses by status class; index 0 is 1xx.
    pub responses: [u64; 5],
    /// A histogram of the time from request headers to response headers. It is not cumulative, and has one count for each of
    /// [`LATENCY_BUCKETS`] and a last one for slower responses.
    pub latency: [u64; LATENCY_BUCKETS.len() + 1],
    /// The sum of the latencies, in microseconds.
    pub latency_micros: u64,
}

impl RouteStats {
    fn add(&mut self, shard: &ResponseCounts) {
        add_all(&mut self.responses, &shard.by_status_class);
        add_all(&mut self.latency, &shard.by_latency);
        self.latency_micros += shard.latency_sum_micros.get();
    }
}

/// The proxy's metrics, summed over all workers at approximately one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxySnapshot {
    /// Responses by status class; index 0 is 1xx.
    pub responses: [u64; 5],
    /// Requests that Weir itself rejected, in the order of [`RefusalReason::ALL`].
    pub refused: [u64; RefusalReason::ALL.len()],
    /// Requests that were subject to a rate limit and admitted.
    pub admitted: u64,
    /// Requests that a rate limit denied.
    pub denied: u64,
    /// Requests denied in bounded mode because this node had run out of tokens, although peers may still have had some.
    pub denied_short: u64,
    /// Requests denied in bounded mode because this node was assigned no share of the window's tokens.
    pub denied_without_share: u64,
    /// The requests that each rule denied, or would have denied.
    pub denials: Vec<DenialStats>,
    /// Requests that began to wait for tokens. Those not counted in [`ProxySnapshot::waits`] are still waiting.
    pub waits_started: u64,
    /// Requests that could not wait for allowance because too many were already waiting.
    pub turned_away: u64,
    /// Finished waits for tokens by outcome, in the order of [`WaitOutcome::ALL`].
    pub waits: [u64; WaitOutcome::ALL.len()],
    /// A histogram of wait durations. It is not cumulative, and has one count for each of [`LATENCY_BUCKETS`] and a last one
    /// for longer waits.
    pub wait_time: [u64; LATENCY_BUCKETS.len() + 1],
    /// The sum of the wait durations, in microseconds.
    pub wait_micros: u64,
    /// Requests in flight.
    pub in_flight: u64,
    /// Client connections open now.
    pub connections: u64,
    /// Client connections accepted since the start.
    pub accepted: u64,
    /// Accepted connections that were closed immediately because their client had too many.
    pub connections_refused: u64,
    /// Lines of the access log that were dropped.
    pub access_log_dropped: u64,
    /// Completed TLS handshakes with clients.
    pub tls_handshakes: u64,
    /// Connections that failed before HTTP began, in the order of [`TransportFailure::ALL`].
    pub transport_failures: [u64; TransportFailure::ALL.len()],
    /// Reloads of changed certificate files, in the order of [`ReloadOutcome::ALL`].
    pub certificate_reloads: [u64; ReloadOutcome::ALL.len()],
    /// Listeners and upstreams whose TLS files were unusable at the last check.
    pub certificates_refused: u64,
    /// The active certificates, by file.
    pub certificates: Vec<CertificateInfo>,
    /// Connections made to upstreams since the start.
    pub upstream_connections: u64,
    /// A histogram of the time from request headers to response headers. It is not cumulative, and has one count for each of
    /// [`LATENCY_BUCKETS`] and a last one for slower responses.
    pub latency: [u64; LATENCY_BUCKETS.len() + 1],
    /// The sum of the latencies, in microseconds.
    pub latency_micros: u64,
    /// The statistics of each upstream, in configuration order.
    pub upstreams: Vec<UpstreamStats>,
    /// The statistics of each current route.
    pub routes: Vec<RouteStats>,
    /// The number of requests that each rule admitted, by rule name.
    pub admitted_by_rule: Vec<(String, u64)>,
}

impl ProxyMetrics {
    pub(crate) fn new(workers: usize) -> Self {
        let routes = ShardedMap::new(workers);
        Self {
            shards: (0..workers.max(1)).map(|_| WorkerCounters::default()).collect(),
            unrouted_responses: routes.get_or_create(&RouteAndUpstreamNames::default()),
            routes,
            removed_route_totals: Mutex::default(),
            decision_counts: Arc::new(DecisionCounts::new(workers)),
            upstreams: ArcSwapOption::empty(),
            auth_services: AuthServices::default(),
            issuer_keys: ArcSwap::default(),
            log_lines_dropped: ArcSwapOption::empty(),
            previous_logs_dropped_lines: AtomicU64::new(0),
            certificates: ArcSwap::default(),
            certificate_reloads: Default::default(),
            certificate_error_gauge: AtomicU64::default(),
            problems: Arc::default(),
            memory: MemoryBudget::new(),
            untrusted_proxy_detector: UntrustedProxyDetector::default(),
            missing_client_ip_detector: Mutex::default(),
            costs: CostCounts::new(workers),
        }
    }

    pub(crate) fn memory(&self) -> &MemoryBudget {
        &self.memory
    }

    /// Returns the counters of limit decisions.
    #[doc(hidden)]
    #[must_use]
    pub fn decision_counts(&self) -> &Arc<DecisionCounts> {
        &self.decision_counts
    }

    /// Returns the rules that recently could not read the cost of a response.
    #[doc(hidden)]
    #[must_use]
    pub fn rules_with_unreadable_costs(&self) -> Vec<String> {
        self.costs.rules_with_unreadable_cost(wall_clock())
    }

    /// Returns the LLM models that were recently charged a fallback price.
    #[doc(hidden)]
    #[must_use]
    pub fn unpriced_models(&self) -> Vec<String> {
        self.costs.unpriced_models(wall_clock()).into_iter().collect()
    }

    /// Returns the set of problems that the proxy reports to operators.
    #[doc(hidden)]
    #[must_use]
    pub fn problems(&self) -> &Arc<Problems> {
        &self.problems
    }

    /// Returns the address of a load balancer that is probably missing from `proxy.trusted_proxies`, if there is new evidence.
    #[doc(hidden)]
    #[must_use]
    pub fn detect_untrusted_proxy(&self) -> Option<std::net::IpAddr> {
        let totals = TrafficTotals {
            untrusted_forwarded_requests: self.sum(|shard| &shard.untrusted_forwarded_requests),
            direct_connections: self.sum(|shard| &shard.direct_connections),
        };
        self.untrusted_proxy_detector.detect(totals, wall_clock())
    }

    /// Returns whether there is new evidence that trusted proxies report no usable client address.
    #[doc(hidden)]
    #[must_use]
    pub fn detect_missing_client_ip(&self) -> bool {
        let detector = self.missing_client_ip_detector.lock();
        detector
            .unwrap_or_else(PoisonError::into_inner)
            .detect(self.client_ip_lookups(), wall_clock())
    }

    pub(super) fn client_ip_lookups(&self) -> [u64; 3] {
        std::array::from_fn(|index| self.sum(|shard| &shard.client_ip_lookups[index]))
    }

    /// Returns the number of requests and connections that were shed to stay within the memory budget.
    #[must_use]
    pub fn shed_for_memory(&self) -> u64 {
        self.sum(|shard| &shard.requests_shed) + self.sum(|shard| &shard.connections_shed)
    }

    /// Returns a total that increases while new clients find the node at `proxy.connections_max`.
    #[doc(hidden)]
    #[must_use]
    pub fn connection_limit_waits(&self) -> u64 {
        self.sum(|shard| &shard.connection_limit_waits)
    }

    /// Returns the number of requests that were authenticated by an expired approval.
    #[doc(hidden)]
    #[must_use]
    pub fn stale_approvals(&self) -> u64 {
        self.sum(|shard| &shard.external_auth_cache[CacheResult::Stale as usize])
    }

    /// Returns the denials of each rule, without the cost of a [`ProxyMetrics::snapshot`].
    #[must_use]
    pub fn denial_readings(&self) -> Vec<DenialStats> {
        self.decision_counts.denials()
    }

    /// Sets the upstreams and issuer keys that the metrics report.
    pub(crate) fn track_upstreams(&self, upstreams: &Arc<Upstreams>, issuer_keys: Vec<Arc<JwksCache>>) {
        self.issuer_keys.store(issuer_keys.into());
        self.upstreams.store(Some(Arc::clone(upstreams)));
    }

    /// Sets the access log whose dropped lines are counted.
    pub(crate) fn track_access_log(&self, log: &AccessLog) {
        let dropped = log.output().dropped_lines();
        let previous = self.log_lines_dropped.swap(Some(Arc::clone(dropped)));
        if let Some(previous) = previous.filter(|previous| !Arc::ptr_eq(previous, dropped)) {
            self.previous_logs_dropped_lines
                .fetch_add(previous.load(Relaxed), Relaxed);
        }
    }

    /// Returns the response counters for requests without a route.
    pub(crate) fn unrouted_responses(&self) -> &Sharded<ResponseCounts> {
        &self.unrouted_responses
    }

    /// Returns the response counters of a route.
    pub(crate) fn route_response_counts(&self, name: &RouteAndUpstreamNames) -> Arc<Sharded<ResponseCounts>> {
        self.routes.get_or_create(name)
    }

    /// Removes the series of the route and upstream pairs that `routes` does not have.
    pub(crate) fn retain_routes(&self, routes: &[RouteConfig]) {
        let actions: HashMap<_, _> = routes.iter().map(|route| (&route.name, &route.action)).collect();
        let is_current = |(route, upstream): &RouteAndUpstreamNames| {
            let action = actions.get(route);
            action.is_some_and(|it| upstream.is_empty() || it.forwards().any(|to| to.upstream == *upstream))
        };
        let removed = self.removed_route_totals.lock();
        let mut removed = removed.unwrap_or_else(PoisonError::into_inner);
        for tally in self.routes.retain(is_current) {
            tally.shards().for_each(|shard| removed.add(shard));
        }
    }

    /// Returns the shard of one worker; only that worker's thread writes to it.
    pub(crate) fn worker_shard(&self, worker: usize) -> &WorkerCounters {
        &self.shards[worker % self.shards.len()]
    }

    /// Sets the names and validity periods of the listeners' certificates and CA files.
    pub(crate) fn set_certificates(&self, certificates: Vec<FileValidity>) {
        self.certificates.store(Arc::new(certificates));
    }

    /// Returns the file and the expiry time, in Unix seconds, of each active certificate that has expired or is about to.
    #[doc(hidden)]
    #[must_use]
    pub fn expiring_certificates(&self, now: UnixMillis) -> Vec<(String, u64)> {
        let all = self.certificate_validities().into_iter();
        let expiring = all.filter(|(_, validity)| now.0 / 1000 > weir_tls::expiry_warning_time(validity));
        expiring
            .map(|(path, validity)| (path.display().to_string(), validity.end))
            .collect()
    }

    pub(super) fn certificate_validities(&self) -> Vec<FileValidity> {
        let mut expiries = self.certificates.load().to_vec();
        let upstreams = self.upstreams.load();
        for tls in upstreams
            .iter()
            .flat_map(|it| it.states())
            .filter_map(|state| state.tls())
        {
            expiries.extend_from_slice(&tls.cert_expiries);
        }
        expiries.extend(self.issuer_keys.load().iter().filter_map(|keys| keys.ca_expiry()));
        // Listeners, upstreams and issuers may share a file.
        expiries.sort_unstable_by(|a, b| (&a.0, a.1.end).cmp(&(&b.0, b.1.end)));
        expiries.dedup_by(|a, b| a.0 == b.0);
        expiries
    }

    fn active_certificates(&self) -> Vec<CertificateInfo> {
        self.certificate_validities()
            .into_iter()
            .map(|(path, validity)| CertificateInfo {
                file: path.display().to_string(),
                not_after: validity.end,
            })
            .collect()
    }

    /// Counts a reload of changed certificate files.
    pub(crate) fn record_certificate_reload(&self, outcome: ReloadOutcome) {
        self.certificate_reloads[outcome as usize].fetch_add(1, Relaxed);
    }

    /// Returns the name and the failure reason of each upstream whose latest requests have all failed, that has lost a host
    /// name, or on which an authentication service fails.
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub fn failing_upstreams(&self) -> Vec<(String, String)> {
        let upstreams = self.upstreams.load();
        let mut failing = BTreeMap::from_iter(self.auth_services.failing(std::time::Instant::now()));
        failing.extend(upstreams.iter().flat_map(|it| it.failing()));
        failing.into_iter().collect()
    }

    /// The key sets of the token issuers in the active configuration.
    #[doc(hidden)]
    #[must_use]
    pub fn issuer_keys(&self) -> Arc<Vec<Arc<JwksCache>>> {
        self.issuer_keys.load_full()
    }

    /// Whether any changed certificate files could not be loaded.
    #[must_use]
    pub fn refuses_certificates(&self) -> bool {
        self.certificate_error_gauge.load(Relaxed) > 0
    }

    /// Returns the gauge of listeners and upstreams whose certificate files are currently unusable.
    pub(crate) fn certificate_error_gauge(&self) -> &AtomicU64 {
        &self.certificate_error_gauge
    }

    /// Sums the counters of all workers.
    #[must_use]
    pub fn snapshot(&self) -> ProxySnapshot {
        let (totals, waits) = (self.decision_counts.totals(), self.decision_counts.waits());
        let (wait_time, wait_micros) = waits.tokens().times();
        let past_dropped = self.previous_logs_dropped_lines.load(Relaxed);
        let dropped = self.log_lines_dropped.load_full();
        let dropped = dropped.map_or(0, |it| it.load(Relaxed));
        let mut sum = ProxySnapshot {
            admitted: totals.admitted,
            denied: totals.denied,
            denied_short: totals.denied_no_tokens,
            denied_without_share: totals.denied_without_share,
            waits_started: waits.started(),
            turned_away: waits.rejected(),
            waits: waits.tokens().outcomes(),
            wait_time,
            wait_micros,
            in_flight: self.sum(|shard| &shard.requests_in_flight),
            connections: self.sum(|shard| &shard.open_client_connections),
            accepted: self.sum(|shard| &shard.connections_accepted),
            connections_refused: self.sum(|shard| &shard.connections_rejected),
            tls_handshakes: self.sum(|shard| &shard.tls_handshakes),
            upstream_connections: self.sum(|shard| &shard.upstream_connections_opened),
            access_log_dropped: past_dropped + dropped,
            certificates: self.active_certificates(),
            denials: self.decision_counts.denials(),
            admitted_by_rule: self.decision_counts.admitted_by_rule(),
            certificate_reloads: [0, 1].map(|outcome: usize| self.certificate_reloads[outcome].load(Relaxed)),
            certificates_refused: self.certificate_error_gauge.load(Relaxed),
            ..ProxySnapshot::default()
        };
        for shard in &self.shards {
            add_all(&mut sum.refused, &shard.rejected);
            add_all(&mut sum.transport_failures, &shard.transport_failures);
        }
        let removed = self.removed_route_totals.lock();
        let removed = removed.unwrap_or_else(PoisonError::into_inner);
        sum.routes = self.routes.map_shards_per_key(|(route, upstream), shards| {
            let mut stats = RouteStats {
                route: route.clone(),
                upstream: upstream.clone(),
                ..RouteStats::default()
            };
            for shard in shards {
                stats.add(shard);
            }
            stats
        });
        for route in sum.routes.iter().chain([&*removed]) {
            let add = |sums: &mut [u64], counts: &[u64]| {
                sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
            };
            add(&mut sum.responses, &route.responses);
            add(&mut sum.latency, &route.latency);
            sum.latency_micros += route.latency_micros;
        }
        drop(removed);
        let upstreams = self.upstreams.load();
        sum.upstreams = upstreams.as_ref().map_or(Vec::new(), |it| it.stats());
        sum
    }

    /// Sums one counter over all workers.
    pub(crate) fn sum(&self, count: impl Fn(&WorkerCounters) -> &Count) -> u64 {
        self.shards.iter().map(|shard| count(shard).get()).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use http::StatusCode;
    use rand::SeedableRng;
    use rand::rngs::SmallRng;
    use weir_config::{AccessLogConfig, AccessLogFormat, AccessLogPath};
    use weir_node::admission::WaitMetricsRecorder as _;

    use super::*;

    #[test]
    fn a_snapshot_adds_up_the_shards_and_sorts_latencies_by_upper_bound() {
        let metrics = ProxyMetrics::new(2);
        let ms = Duration::from_millis(1);
        let api = metrics.route_response_counts(&("api".to_owned(), "app".to_owned()));
        metrics
            .unrouted_responses()
            .shard(0)
            .unwrap()
            .add(StatusCode::OK, ms);
        api.shard(1)
            .unwrap()
            .add(StatusCode::OK, ms + Duration::from_nanos(1));
        api.shard(1)
            .unwrap()
            .add(StatusCode::BAD_GATEWAY, Duration::from_secs(11));
        for reason in RefusalReason::ALL {
            metrics.worker_shard(0).rejected(reason);
        }
        for end in WaitOutcome::ALL {
            metrics.decision_counts().waits().ended(end, 3 * ms);
        }
        let sum = metrics.snapshot();
        assert_eq!(sum.responses, [0, 2, 0, 0, 1]);
        let of_api = sum.routes.iter().find(|route| route.route == "api").unwrap();
        assert_eq!(
            (of_api.responses, of_api.upstream.as_str()),
            ([0, 1, 0, 0, 1], "app")
        );
        assert_eq!(sum.refused, [1; RefusalReason::ALL.len()]);
        assert_eq!((sum.latency[2], sum.latency[3], sum.latency[14]), (1, 1, 1));
        assert_eq!(sum.latency_micros, 11_002_000);
        assert_eq!(
            (sum.waits, sum.wait_time[4], sum.wait_micros),
            ([1; 4], 4, 12_000)
        );
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a line says how long its request took")]
    fn lines_that_a_former_access_log_dropped_still_count() {
        let full = AccessLogConfig {
            format: Some(AccessLogFormat::Text),
            path: AccessLogPath::File("/dev/full".into()),
            ..AccessLogConfig::default()
        };
        let metrics = ProxyMetrics::new(1);
        for dropped in 1..=3 {
            let log = Arc::new(AccessLog::open(&full).unwrap().unwrap());
            metrics.track_access_log(&log);
            let client = "192.0.2.1".parse().unwrap();
            let mut rng = SmallRng::seed_from_u64(7);
            drop(log.begin_sampled_entry(&http::Request::new(()), &client, Instant::now(), &mut rng));
            log.flush();
            assert_eq!(metrics.snapshot().access_log_dropped, dropped);
        }
    }
}
