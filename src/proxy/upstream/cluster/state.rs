//! One version of an upstream, which all workers share: its settings, its endpoints and its TLS connector. Its other state
//! belongs in [`PersistentState`], and that of its servers in [`Server`].
//!
//! A request reads only the generation; workers reload the endpoints when that changes. Writers hold a lock, and readers do
//! not, unless another version has made the change.
//!
//! - `reload`: derives the next version.

mod reload;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use arc_swap::ArcSwap;
use tokio::sync::watch;
use weir_config::UpstreamConfig;

use super::endpoint::Endpoint;
use super::endpoint_set::EndpointSet;
use super::persistent::{PersistentState, WorkerCounters};
use super::server::Server;
use super::snapshot::{EndpointSnapshot, EndpointState, EndpointStatus};
use super::stats::{EndpointStats, UpstreamStats};
use super::target::TargetAddressing;
use super::tls::TlsConnectorSlot;
use crate::telemetry::metrics::{Count, UpstreamFailure, add_all};
use crate::transport::tls::{ClientTls, TlsError};
use crate::upstream::discovery::dns_state::DnsState;

/// One version of an upstream. A reload that changes the upstream creates the next one.
pub(crate) struct UpstreamState {
    pub(crate) config: Arc<UpstreamConfig>,
    /// The precomputed data of each target, in configuration order.
    pub(crate) targets: Vec<TargetAddressing>,
    pub(crate) persistent: Arc<PersistentState>,
    /// Versions with the same epoch can use each other's connections.
    pub(crate) connection_epoch: u64,
    /// Whether TLS and the protocol are those of the previous version.
    connects_alike: bool,
    endpoints: Mutex<EndpointSet>,
    snapshot: ArcSwap<EndpointSnapshot>,
    tls: TlsConnectorSlot,
}

impl UpstreamState {
    /// Creates the first version of an upstream.
    pub(crate) fn new(config: &UpstreamConfig, workers: usize) -> Arc<Self> {
        let config = Arc::new(config.clone());
        let endpoints = EndpointSet::new(&config);
        let persistent = Arc::new(PersistentState::new(workers));
        let state = Arc::new(Self::with_endpoints(config, endpoints, persistent));
        state.persistent.set_active(&state);
        state
    }

    fn with_endpoints(
        config: Arc<UpstreamConfig>,
        endpoints: EndpointSet,
        persistent: Arc<PersistentState>,
    ) -> Self {
        let target = |target| TargetAddressing::new(target, &config);
        Self {
            targets: config.targets.iter().map(target).collect(),
            snapshot: ArcSwap::from_pointee(endpoints.snapshot(persistent.endpoints_generation())),
            endpoints: Mutex::new(endpoints),
            tls: TlsConnectorSlot::default(),
            connection_epoch: 0,
            connects_alike: true,
            persistent,
            config,
        }
    }

    fn endpoints(&self) -> MutexGuard<'_, EndpointSet> {
        self.endpoints.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn dns_state(&self, target: usize) -> DnsState {
        self.endpoints().dns_state(target).clone()
    }

    /// Returns a host name that has lost its addresses.
    pub(crate) fn lost_name(&self) -> Option<String> {
        self.endpoints().lost_name().map(str::to_owned)
    }

    /// Returns the endpoint of `server`, if it has one in this version.
    pub(crate) fn endpoint_of(&self, server: &Arc<Server>) -> Option<Arc<Endpoint>> {
        self.endpoints().find(server).cloned()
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
        self.tls.load(&self.config)
    }

    /// Returns the TLS connector for `https` targets.
    pub(crate) fn tls(&self) -> Option<Arc<ClientTls>> {
        self.tls.get()
    }

    /// Returns a number that increases whenever the endpoints or their states change.
    pub(crate) fn endpoints_generation(&self) -> u64 {
        self.persistent.endpoints_generation()
    }

    pub(crate) fn snapshot(&self) -> Arc<EndpointSnapshot> {
        let current =
            || Some(self.snapshot.load_full()).filter(|it| it.generation == self.endpoints_generation());
        current().unwrap_or_else(|| {
            let endpoints = self.endpoints();
            current().unwrap_or_else(|| self.publish_snapshot(&endpoints, self.endpoints_generation()))
        })
    }

    fn publish_snapshot(&self, endpoints: &EndpointSet, generation: u64) -> Arc<EndpointSnapshot> {
        let snapshot = Arc::new(endpoints.snapshot(generation));
        self.snapshot.store(Arc::clone(&snapshot));
        snapshot
    }

    /// Returns a receiver that is notified of every later change.
    pub(crate) fn endpoint_changes(&self) -> watch::Receiver<()> {
        self.persistent.endpoint_changes.subscribe()
    }

    /// Applies a function to the endpoints. If it returns true, publishes a new snapshot and notifies all subscribers.
    pub(crate) fn update(&self, change: impl FnOnce(&mut EndpointSet) -> bool) -> bool {
        let mut endpoints = self.endpoints();
        let changed = change(&mut endpoints);
        if changed {
            self.publish_snapshot(&endpoints, self.persistent.advance_generation());
            self.persistent.endpoint_changes.send_replace(());
        }
        changed
    }

    /// Records a failed request to `endpoint`, and ejects it after too many consecutive failures. Returns whether it did.
    pub(crate) fn record_failure(&self, endpoint: &Endpoint, now: impl FnOnce() -> Instant) -> bool {
        let allowed = self.config.ejection.failures;
        if allowed == 0 || endpoint.server.record_failure() < allowed {
            return false;
        }
        let is_ejected = self.update(|endpoints| endpoints.eject(endpoint, now()));
        if is_ejected {
            self.persistent.ejection_count.fetch_add(1, Relaxed);
            weir_telemetry::log::warn!(
                upstream = self.config.name,
                endpoint = endpoint.name,
                "endpoint ejected after consecutive failures"
            );
        }
        is_ejected
    }

    /// Records whether the server of `endpoint` is up, and ends its ejection if it has restarted.
    pub(crate) fn record_probe(&self, endpoint: &Endpoint, is_up: bool, now: Instant) {
        if self.snapshot().next_readmission_at.is_some()
            && self.update(|endpoints| endpoints.record_probe(endpoint, is_up, now))
        {
            let (upstream, endpoint) = (&self.config.name, &endpoint.name);
            weir_telemetry::log::info!(upstream, endpoint, "ejected endpoint is back");
        }
    }

    /// Ends the ejection of `endpoint`, which has served a request that others could not.
    #[cold]
    pub(crate) fn readmit(&self, endpoint: &Endpoint, now: Instant) {
        if self.snapshot().next_readmission_at.is_some() {
            self.update(|endpoints| endpoints.readmit(endpoint, now));
        }
    }

    /// How many idle connections to one endpoint the workers may share: as many as their own pools would hold.
    pub(crate) fn spare_connections_max(&self) -> usize {
        self.config
            .idle_connections
            .saturating_mul(self.persistent.counters.len())
    }

    /// Returns the counters of one worker. Only that worker writes to them.
    pub(crate) fn worker_counters(&self, worker: usize) -> &WorkerCounters {
        &self.persistent.counters[worker % self.persistent.counters.len()]
    }

    /// Requests in flight from all workers.
    pub(crate) fn requests_in_flight(&self) -> u64 {
        let workers = self.persistent.counters.iter();
        workers.map(|worker| worker.requests_in_flight.get()).sum()
    }

    /// Returns the upstream's statistics.
    pub(crate) fn stats(&self) -> UpstreamStats {
        let snapshot = self.snapshot();
        let sum = |count: fn(&WorkerCounters) -> &Count| {
            self.persistent
                .counters
                .iter()
                .map(|counters| count(counters).get())
                .sum()
        };
        let endpoint = |state: &EndpointState| EndpointStats {
            name: state.endpoint.name.clone(),
            is_healthy: state.status != EndpointStatus::Unhealthy,
            is_ejected: state.status == EndpointStatus::Ejected,
        };
        let mut failures = [0; UpstreamFailure::ALL.len()];
        let workers = self.persistent.counters.iter();
        workers.for_each(|counters| add_all(&mut failures, &counters.failures));
        UpstreamStats {
            name: self.config.name.clone(),
            endpoints: snapshot.endpoints.iter().map(endpoint).collect(),
            is_panic: snapshot.is_panic_mode(),
            in_flight: self.requests_in_flight(),
            ejections: self.persistent.ejection_count.load(Relaxed),
            retries: sum(|counters| &counters.retries),
            retries_refused: sum(|counters| &counters.retries_over_budget),
            pending_refused: sum(|counters| &counters.pending_queue_overflows),
            pending_timed_out: sum(|counters| &counters.pending_queue_timeouts),
            failures,
        }
    }
}
