//! The state of one upstream that all workers share: its endpoints, its retry budget and its counters.
//!
//! A request reads only the generation; workers reload the endpoints when that changes. Writers hold a lock, and readers do
//! not.

use std::collections::HashMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::watch;
use weir_config::{UpstreamConfig, UpstreamProtocol};

use super::consecutive_failures::FailureStreak;
use super::endpoint::Endpoint;
use super::endpoint_set::EndpointSet;
use super::retry_budget::RetryBudget;
use super::snapshot::{EndpointSnapshot, EndpointState, EndpointStatus};
use super::stats::{EndpointStats, UpstreamStats};
use super::target::TargetAddressing;
use crate::telemetry::metrics::{Count, UpstreamFailure, add_all};
use crate::transport::tls::{ClientIdentity, ClientTls, ClientTlsOptions, ServerTrust, TlsError};
use crate::upstream::discovery::dns::{self, DnsState};

/// The state of one upstream that all workers share.
pub(crate) struct UpstreamState {
    pub(crate) config: Arc<UpstreamConfig>,
    /// The precomputed data of each target, in configuration order.
    pub(crate) targets: Vec<TargetAddressing>,
    pub(crate) retry_budget: RetryBudget,
    pub(crate) failure_streak: FailureStreak,
    endpoints: Mutex<EndpointSet>,
    /// The last DNS answers, by target index.
    dns_answers: Mutex<HashMap<usize, DnsState>>,
    snapshot: ArcSwap<EndpointSnapshot>,
    endpoints_generation: AtomicU64,
    endpoint_changes: watch::Sender<()>,
    ejection_count: Arc<AtomicU64>,
    /// The TLS connector for `https` targets, once it is loaded.
    tls: ArcSwapOption<ClientTls>,
    counters: Arc<[WorkerCounters]>,
}

/// One worker's counters for one upstream, alone on their cache lines.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct WorkerCounters {
    /// Requests in flight, from their first attempt to the end of their response.
    pub(crate) requests_in_flight: Count,
    pub(crate) retries: Count,
    /// Retries that the budget did not allow.
    pub(crate) retries_over_budget: Count,
    /// Requests rejected because too many were waiting for a connection.
    pub(crate) pending_queue_overflows: Count,
    /// Requests that timed out waiting for a connection.
    pub(crate) pending_queue_timeouts: Count,
    failures: [Count; UpstreamFailure::ALL.len()],
}

impl WorkerCounters {
    /// Counts a request that got no complete response.
    pub(crate) fn record_failure(&self, failure: UpstreamFailure) {
        self.failures[failure as usize].add(1);
    }
}

impl UpstreamState {
    pub(crate) fn new(config: &UpstreamConfig, workers: usize) -> Self {
        let config = Arc::new(config.clone());
        let endpoints = EndpointSet::new(&config);
        let target = |target| TargetAddressing::new(target, &config);
        Self {
            targets: config.targets.iter().map(target).collect(),
            retry_budget: RetryBudget::new(config.retries.budget_permille, config.retries.budget_min),
            snapshot: ArcSwap::from_pointee(endpoints.snapshot()),
            endpoints: Mutex::new(endpoints),
            dns_answers: Mutex::default(),
            failure_streak: FailureStreak::default(),
            endpoints_generation: AtomicU64::new(0),
            endpoint_changes: watch::channel(()).0,
            ejection_count: Arc::default(),
            tls: ArcSwapOption::empty(),
            counters: (0..workers.max(1)).map(|_| WorkerCounters::default()).collect(),
            config,
        }
    }

    /// Inherits the counters and the DNS answers of the upstream that had the same name before a reload.
    pub(crate) fn inherit_counters_and_dns(mut self, previous: Option<&Arc<Self>>, now: Instant) -> Self {
        let Some(previous) = previous else { return self };
        self.ejection_count = Arc::clone(&previous.ejection_count);
        self.counters = Arc::clone(&previous.counters);
        let previous_names: HashMap<_, _> = dns::dns_targets(&previous.config)
            .map(|(target, host)| ((host, previous.config.targets[target].port), target))
            .collect();
        for (target, host) in dns::dns_targets(&self.config) {
            let Some(same) = previous_names.get(&(host, self.config.targets[target].port)) else {
                continue;
            };
            let resolution = previous.dns_state(*same);
            if let Some(addresses) = &resolution.answers.endpoint_addresses {
                self.update(|endpoints| endpoints.set_addresses(target, addresses, now));
            }
            self.set_dns_state(target, resolution);
        }
        self
    }

    pub(crate) fn dns_state(&self, target: usize) -> DnsState {
        let dns_answers = self.dns_answers.lock().unwrap_or_else(PoisonError::into_inner);
        dns_answers.get(&target).cloned().unwrap_or_default()
    }

    pub(crate) fn set_dns_state(&self, target: usize, resolution: DnsState) {
        let mut dns_answers = self.dns_answers.lock().unwrap_or_else(PoisonError::into_inner);
        dns_answers.insert(target, resolution);
    }

    /// Returns a host name that has lost its addresses.
    pub(crate) fn lost_name(&self) -> Option<String> {
        let dns_answers = self.dns_answers.lock().unwrap_or_else(PoisonError::into_inner);
        let lost = dns_answers.values().filter_map(|dns| dns.answers.lost_name());
        lost.min().map(str::to_owned)
    }

    /// Whether the configuration names files for TLS, which may change.
    pub(crate) fn has_tls_files(&self) -> bool {
        self.config.tls.ca_file.is_some() || self.config.tls.certificate.is_some()
    }

    /// Loads the TLS files for `https` targets, if there are any, and returns whether they changed. Blocks.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the system has no CA certificates. The previous connector stays active.
    pub(crate) fn load_tls(&self) -> Result<bool, TlsError> {
        if !self.config.targets.iter().any(|target| target.tls) {
            return Ok(false);
        }
        let tls = &self.config.tls;
        let trust = match (&tls.ca_file, tls.insecure_accept_any_certificate) {
            (_, true) => ServerTrust::Insecure,
            (Some(file), false) => ServerTrust::CaFile(file),
            (None, false) => ServerTrust::System,
        };
        let identity = tls.certificate.as_ref().zip(tls.key.as_ref());
        let options = ClientTlsOptions {
            trust,
            subject_alt_names: &self.config.subject_alt_names,
            identity: identity.map(|(cert_path, key_path)| ClientIdentity { cert_path, key_path }),
            offers_http2: self.config.protocol != UpstreamProtocol::Http1,
        };
        let known = self.tls.load();
        let loaded = ClientTls::load_if_changed(&options, known.as_deref())?;
        let Some(loaded) = loaded else { return Ok(false) };
        self.tls.store(Some(Arc::new(loaded)));
        Ok(true)
    }

    /// Returns the TLS connector for `https` targets.
    pub(crate) fn tls(&self) -> Option<Arc<ClientTls>> {
        self.tls.load_full()
    }

    /// Returns a number that increases whenever the endpoints or their states change.
    pub(crate) fn endpoints_generation(&self) -> u64 {
        self.endpoints_generation.load(Acquire)
    }

    pub(crate) fn snapshot(&self) -> Arc<EndpointSnapshot> {
        self.snapshot.load_full()
    }

    /// Returns a receiver that is notified of every later change.
    pub(crate) fn endpoint_changes(&self) -> watch::Receiver<()> {
        self.endpoint_changes.subscribe()
    }

    /// Applies a function to the endpoints. If it returns true, publishes a new snapshot and notifies all subscribers.
    pub(crate) fn update(&self, change: impl FnOnce(&mut EndpointSet) -> bool) -> bool {
        let mut endpoints = self.endpoints.lock().unwrap_or_else(PoisonError::into_inner);
        let changed = change(&mut endpoints);
        if changed {
            self.snapshot.store(Arc::new(endpoints.snapshot()));
            self.endpoints_generation.fetch_add(1, Release);
            self.endpoint_changes.send_replace(());
        }
        changed
    }

    /// Records a failed request to `endpoint`, and ejects it after too many consecutive failures. Returns whether it did.
    pub(crate) fn record_failure(&self, endpoint: &Arc<Endpoint>, now: impl FnOnce() -> Instant) -> bool {
        let allowed = self.config.ejection.failures;
        if allowed == 0 || endpoint.record_failure() < allowed {
            return false;
        }
        let is_ejected = self.update(|endpoints| endpoints.eject(endpoint, now()));
        if is_ejected {
            self.ejection_count.fetch_add(1, Relaxed);
            weir_telemetry::log::warn!(
                upstream = self.config.name,
                endpoint = endpoint.name,
                "endpoint ejected after consecutive failures"
            );
        }
        is_ejected
    }

    /// Records whether the server of `endpoint` is up, and ends its ejection if it has restarted.
    pub(crate) fn record_probe(&self, endpoint: &Arc<Endpoint>, is_up: bool, now: Instant) {
        if self.snapshot.load().next_readmission_at.is_some()
            && self.update(|endpoints| endpoints.record_probe(endpoint, is_up, now))
        {
            let (upstream, endpoint) = (&self.config.name, &endpoint.name);
            weir_telemetry::log::info!(upstream, endpoint, "ejected endpoint is back");
        }
    }

    /// Returns the end of the current ejection of `endpoint`.
    pub(crate) fn ejection_end(&self, endpoint: &Arc<Endpoint>) -> Option<Instant> {
        let mut endpoints = self.endpoints.lock().unwrap_or_else(PoisonError::into_inner);
        endpoints.ejection_end(endpoint)
    }

    /// Ends the ejection of `endpoint`, which has served a request that others could not.
    #[cold]
    pub(crate) fn readmit(&self, endpoint: &Arc<Endpoint>, now: Instant) {
        if self.snapshot.load().next_readmission_at.is_some() {
            self.update(|endpoints| endpoints.readmit(endpoint, now));
        }
    }

    /// How many idle connections to one endpoint the workers may share: as many as their own pools would hold.
    pub(crate) fn spare_connections_max(&self) -> usize {
        self.config.idle_connections.saturating_mul(self.counters.len())
    }

    /// Returns the counters of one worker. Only that worker writes to them.
    pub(crate) fn worker_counters(&self, worker: usize) -> &WorkerCounters {
        &self.counters[worker % self.counters.len()]
    }

    /// Requests in flight from all workers.
    pub(crate) fn requests_in_flight(&self) -> u64 {
        let workers = self.counters.iter();
        workers.map(|worker| worker.requests_in_flight.get()).sum()
    }

    /// Returns the upstream's statistics.
    pub(crate) fn stats(&self) -> UpstreamStats {
        let snapshot = self.snapshot.load();
        let sum = |count: fn(&WorkerCounters) -> &Count| {
            self.counters.iter().map(|counters| count(counters).get()).sum()
        };
        let endpoint = |state: &EndpointState| EndpointStats {
            name: state.endpoint.name.clone(),
            is_healthy: state.status != EndpointStatus::Unhealthy,
            is_ejected: state.status == EndpointStatus::Ejected,
        };
        let mut failures = [0; UpstreamFailure::ALL.len()];
        let workers = self.counters.iter();
        workers.for_each(|counters| add_all(&mut failures, &counters.failures));
        UpstreamStats {
            name: self.config.name.clone(),
            endpoints: snapshot.endpoints.iter().map(endpoint).collect(),
            is_panic: snapshot.is_panic_mode(),
            in_flight: self.requests_in_flight(),
            ejections: self.ejection_count.load(Relaxed),
            retries: sum(|counters| &counters.retries),
            retries_refused: sum(|counters| &counters.retries_over_budget),
            pending_refused: sum(|counters| &counters.pending_queue_overflows),
            pending_timed_out: sum(|counters| &counters.pending_queue_timeouts),
            failures,
        }
    }
}
