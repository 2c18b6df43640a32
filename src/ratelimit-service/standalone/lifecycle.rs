//! Creates `weir ratelimit`, starts its listeners, and runs its background tasks.

use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use weir_config::{Config, ConfigError, FILE_BYTES_MAX};
use weir_core::Rule;
use weir_core::decide::Limiter;
use weir_node::admission::GossipWaker;
use weir_telemetry::problem::ServiceProblem as Problem;

use super::endpoints::Handlers;
use super::environment::{ConfigSource, Environment, PrometheusSettings};
use super::problems::Problems;
use super::prometheus::MetricMapper;
use super::sockets::Sockets;
use super::state::Standalone;
use crate::RatelimitService;
use crate::decision::state::{Evaluator, StandaloneEvaluatorInputs};
use crate::envoy_stats::{EnvoyStats, ServiceStat};
use crate::server::listener::Server;
use crate::server::tls::ServerTls;
use crate::standalone::config::loader::ConfigUpdate;
use crate::standalone::peer_discovery::Replica;
use crate::standalone::state::run_blocking;
use crate::standalone::{config, statsd};

const CERTIFICATE_POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Standalone {
    /// Creates the service, and loads the certificates and the metrics mapping that `environment` names. Blocks on file I/O.
    ///
    /// # Errors
    /// A certificate or key cannot be used.
    pub fn new(environment: Environment) -> io::Result<Self> {
        if let ConfigSource::Xds(xds) = &environment.config_source {
            let files = xds.tls.as_ref();
            files.map(crate::server::tls::load_client_config).transpose()?;
        }
        let tls = environment.tls.as_ref().map(ServerTls::load).transpose()?;
        Ok(Self {
            problems: Problems::default(),
            metrics: Arc::default(),
            stats: Arc::new(EnvoyStats::new(environment.near_limit_ratio)),
            descriptor_tree: Arc::default(),
            tls: tls.map(Arc::new),
            metric_mapper: environment.prometheus.as_ref().map(load_metric_mapper),
            environment,
        })
    }

    /// Sends the initial configuration and every change to `updates`.
    pub async fn follow_configuration(self: Arc<Self>, updates: mpsc::Sender<ConfigUpdate>) {
        match &self.environment.config_source {
            ConfigSource::Files(settings) => config::files::watch(&self, settings, updates).await,
            ConfigSource::Xds(settings) => config::xds::watch(&self, settings, updates).await,
        }
    }

    /// Stores `update`, and returns the rules that the node must load for it to take effect.
    ///
    /// # Errors
    /// The error in `update`. The previous configuration stays active.
    pub fn stage(&self, update: ConfigUpdate) -> Result<Vec<Rule>, ConfigError> {
        let tree = update.inspect_err(|_| self.stats.increment(ServiceStat::ConfigLoadError))?;
        self.stats.increment(ServiceStat::ConfigLoadSuccess);
        self.problems.set(Problem::NoConfiguration, None);
        self.stats.retain_configured_stats(&tree);
        let rules = tree.rules().to_vec();
        self.descriptor_tree.store(Some(Arc::new(tree)));
        Ok(rules)
    }

    /// Reloads the server certificate whenever its files change.
    pub async fn follow_certificate(self: Arc<Self>) {
        while let Some(tls) = self.tls.clone() {
            tokio::time::sleep(CERTIFICATE_POLL_INTERVAL).await;
            let error = run_blocking(move || tls.reload()).await.err();
            self.problems
                .set(Problem::CertificateRefused, error.map(|error| error.to_string()));
        }
    }

    /// Returns the private key of the server certificate, which replicas usually share.
    #[must_use]
    pub fn tls_secret(&self) -> Option<Vec<u8>> {
        self.tls.as_deref().map(ServerTls::private_key)
    }

    /// Pushes statistics to statsd periodically, and a final time when `stop` completes.
    pub async fn push_statistics(self: Arc<Self>, stop: impl Future) {
        let Some(settings) = &self.environment.statsd else {
            return;
        };
        let (mut sink, mut stop) = (statsd::StatsdSink::new(settings), std::pin::pin!(stop));
        let mut is_last = false;
        while !is_last {
            is_last = tokio::time::timeout(settings.interval, &mut stop).await.is_ok();
            let service = Arc::clone(&self);
            sink.flush(run_blocking(move || service.stats.counters()).await, &self.stats)
                .await;
        }
    }

    pub(super) fn evaluator_inputs(&self) -> StandaloneEvaluatorInputs {
        StandaloneEvaluatorInputs {
            options: self.environment.response_options.clone(),
            metrics: Arc::clone(&self.metrics),
            stats: Arc::clone(&self.stats),
            descriptor_tree: Arc::clone(&self.descriptor_tree),
        }
    }

    /// Starts serving on `sockets`. `limiter` must already have the rules of the staged configuration.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn serve<C: ServiceConfig>(
        self: &Arc<Self>,
        sockets: Sockets,
        config: &C,
        limiter: Arc<Limiter>,
        on_due: GossipWaker,
        replica: Arc<dyn Replica>,
    ) -> io::Result<C::Service> {
        config.start(|config| self.listen(sockets, config, limiter, on_due, replica))
    }

    /// Like [`Standalone::serve`], for callers inside the workspace.
    ///
    /// # Errors
    /// A thread cannot be started.
    #[doc(hidden)]
    pub fn listen(
        self: &Arc<Self>,
        sockets: Sockets,
        config: &Config,
        limiter: Arc<Limiter>,
        on_due: GossipWaker,
        replica: Arc<dyn Replica>,
    ) -> io::Result<RatelimitService> {
        let inputs = Some(self.evaluator_inputs());
        let evaluator = Arc::new(Evaluator::new(limiter, on_due, config, inputs));
        let endpoints = Arc::new(Handlers {
            service: Arc::clone(self),
            evaluator: Arc::clone(&evaluator),
            replica,
        });
        let (address, (stop, stopped)) = (sockets.address(), watch::channel(false));
        let mut grpc = Server::new(&endpoints, Handlers::serve_grpc);
        grpc.metrics = Some(Arc::clone(&self.metrics));
        grpc.tls.clone_from(&self.tls);
        grpc.connection_age_max = Some(self.environment.connection_age_max);
        // Each port has its own threads, so that a large scrape delays no call.
        let mut threads = grpc.spawn("ratelimit", sockets.grpc.sockets, &stopped)?;
        let http = Server::new(&endpoints, Handlers::serve_http);
        threads.extend(http.spawn("http", sockets.http.sockets, &stopped)?);
        let debug = Server::new(&endpoints, Handlers::serve_debug);
        threads.extend(debug.spawn("debug", sockets.debug.sockets, &stopped)?);
        let metrics = sockets.prometheus.into_iter().flat_map(|bound| bound.sockets);
        threads
            .extend(Server::new(&endpoints, Handlers::serve_prometheus).spawn("metrics", metrics, &stopped)?);
        Ok(RatelimitService {
            address,
            evaluator,
            stop,
            threads,
        })
    }
}

/// A configuration type that [`Standalone::serve`] accepts.
///
/// This trait exists because the public API's configuration type is defined in `weir::compat`, which this crate cannot name.
/// `weir::compat` cannot wrap [`Standalone`] instead, because that struct has public fields.
pub trait ServiceConfig {
    /// The public API's wrapper of [`RatelimitService`].
    type Service;

    /// Calls `start` with the internal configuration.
    ///
    /// # Errors
    /// Those of `start`.
    fn start(&self, start: impl FnOnce(&Config) -> io::Result<RatelimitService>)
    -> io::Result<Self::Service>;
}

/// Loads the metrics mapping file. Falls back to the default mapping if the file is unusable, because Envoy Gateway mounts it
/// from an optional ConfigMap.
fn load_metric_mapper(settings: &PrometheusSettings) -> MetricMapper {
    let custom = settings.mapping_file_path.as_ref().and_then(|path| {
        let mut text = String::new();
        let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX as u64).read_to_string(&mut text));
        let mapper = read.map_err(|error| error.to_string()).and_then(|_| MetricMapper::from_yaml(&text));
        let warn = |error: &String| {
            weir_telemetry::log::warn!(path = %path.display(), %error, "cannot use PROMETHEUS_MAPPER_YAML; using the default metric names");
        };
        mapper.inspect_err(warn).ok()
    });
    custom.unwrap_or_else(|| MetricMapper::envoy_default(settings.response_time_in_ms))
}

/// Lets [`Standalone::serve`] accept a reference or smart pointer to a configuration.
impl<P: std::ops::Deref<Target: ServiceConfig>> ServiceConfig for P {
    type Service = <P::Target as ServiceConfig>::Service;

    fn start(
        &self,
        start: impl FnOnce(&Config) -> io::Result<RatelimitService>,
    ) -> io::Result<Self::Service> {
        P::Target::start(self, start)
    }
}
