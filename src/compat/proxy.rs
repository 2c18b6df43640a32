//! The items of `weir::proxy` that take a configuration.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use weir_core::IdentityHasher;
use weir_core::decide::Limiter;
use weir_proxy as current;

use super::Convert as _;
use crate::config::Config;
use crate::proxy::{AccessLog, FileFinding, OnDue, ProxyMetrics, ReloadError, ServiceAddresses};

#[cfg(feature = "otlp")]
type TracerError = opentelemetry_otlp::ExporterBuildError;
#[cfg(not(feature = "otlp"))]
type TracerError = io::Error;

/// The state that all proxy workers share.
pub struct ProxyShared(Arc<current::ProxyShared>);

impl ProxyShared {
    #[must_use]
    pub fn new(config: Arc<Config>, limiter: Arc<Limiter>, hasher: IdentityHasher, on_due: OnDue) -> Self {
        let config = Arc::new(Arc::unwrap_or_clone(config).convert());
        Self(Arc::new(current::ProxyShared::new(
            config, limiter, hasher, on_due,
        )))
    }

    #[must_use]
    pub fn with_services(self, addresses: watch::Receiver<ServiceAddresses>) -> Self {
        self.map(|shared| shared.with_services(addresses))
    }

    #[must_use]
    pub fn with_access_log(self, log: Option<AccessLog>) -> Self {
        self.map(|shared| shared.with_access_log(log))
    }

    #[must_use]
    pub fn with_tracer(self, tracer: Option<RequestTracer>) -> Self {
        self.map(|shared| shared.with_tracer(tracer.map(|tracer| tracer.0)))
    }

    #[must_use]
    pub fn access_log(&self) -> Option<&Arc<AccessLog>> {
        self.0.access_log()
    }

    #[must_use]
    pub fn metrics(&self) -> &Arc<ProxyMetrics> {
        self.0.metrics()
    }

    fn map(self, change: impl FnOnce(current::ProxyShared) -> current::ProxyShared) -> Self {
        let shared = Arc::into_inner(self.0).expect("a running proxy's state is not reconfigured");
        Self(Arc::new(change(shared)))
    }
}

/// The running proxy workers.
pub struct Proxy(current::Proxy);

impl Proxy {
    pub fn start(shared: &Arc<ProxyShared>, open: &watch::Receiver<bool>) -> io::Result<Self> {
        current::Proxy::start(&shared.0, open).map(Self)
    }

    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        self.0.addresses()
    }

    pub fn renew_addresses(&mut self) {
        self.0.renew_addresses();
    }

    pub async fn reload(&mut self, config: Config) -> Result<(), ReloadError> {
        self.0.reload(config.convert()).await
    }

    #[must_use]
    pub fn preparation(&self) -> Preparation {
        Preparation(self.0.reloader())
    }

    pub fn wind_down(&self) {
        self.0.wind_down();
    }

    pub async fn stop(self, drain_timeout: Duration) -> usize {
        self.0.stop(drain_timeout).await
    }
}

/// Prepares a reload on another thread.
#[derive(Clone)]
pub struct Preparation(current::Reloader);

impl Preparation {
    pub fn prepare(&self, config: Config) -> Result<Successor, ReloadError> {
        let inner = self.0.prepare(config.convert())?;
        let config = Arc::new(weir_config::Config::clone(inner.config()).convert());
        Ok(Successor { inner, config })
    }
}

/// A prepared configuration that is not active yet.
pub struct Successor {
    inner: current::NextGeneration,
    config: Arc<Config>,
}

impl Successor {
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        &self.config
    }

    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.inner.addresses()
    }

    pub async fn looked_up(&self) {
        self.inner.wait_for_dns().await;
    }

    pub fn publish(self) {
        self.inner.publish();
    }
}

/// Exports request spans.
pub struct RequestTracer(current::RequestTracer);

impl RequestTracer {
    pub fn start(config: &Config) -> Result<Option<Self>, TracerError> {
        Ok(current::RequestTracer::start(&config.current())?.map(Self))
    }
}

#[must_use]
pub fn inspect_files(config: &Config, now: SystemTime) -> Vec<FileFinding> {
    current::inspect_files(&config.current(), now)
}
