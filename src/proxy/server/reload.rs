//! Applies a new configuration while clients are served.
//!
//! Everything that can fail or is slow is prepared first, on a thread that serves no requests; the change itself is one
//! store. Requests in flight finish under the previous configuration, and no connection is dropped.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use weir_config::{AccessLogPath, Config};
use weir_telemetry::clock::wall_clock;

use super::proxy::addresses;
use crate::Proxy;
use crate::state::generation::{ActiveConfig, ConfigGeneration};
use crate::state::jwks::JwksRefresher;
use crate::state::listeners::{BindError, BoundListener};
use crate::state::shared::{LookupTables, ProxyShared};
use crate::telemetry::access_log::AccessLog;
use crate::transport::tls::{TlsError, TlsListeners, TlsWatcher};
use crate::upstream::{MaintenanceTasks, Upstreams};

/// The longest time that a reload waits for new host names to resolve. Requests to an upstream that is still unresolved wait
/// individually.
const DNS_WAIT_MAX: Duration = Duration::from_secs(2);

/// The reason why a configuration was not applied. The active configuration is unchanged.
#[derive(Debug, Error)]
pub enum ReloadError {
    /// The configuration changes these keys, which a running node cannot change.
    #[error("changing {} requires a restart", .0.iter().map(|key| format!("`{key}`")).collect::<Vec<_>>().join(", "))]
    NeedsRestart(Vec<String>),
    /// The sync mode that was set at run time does not allow the configuration's rules.
    #[error("the cluster is in bounded mode: {0}")]
    Mode(String),
    /// The configuration conflicts with limits that were set at run time.
    #[error("{0}")]
    Live(String),
    /// The address of a new listener is in use or cannot be bound.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// The address of the listener.
        address: SocketAddr,
        /// The underlying I/O error.
        #[source]
        error: io::Error,
    },
    /// A certificate, key or CA is unusable.
    #[error("{0}")]
    Tls(#[from] TlsError),
    /// The access log cannot be written.
    #[error("cannot open the access log {path}: {error}")]
    AccessLog {
        /// The configured destination of the log.
        path: AccessLogPath,
        /// The underlying I/O error.
        #[source]
        error: io::Error,
    },
    /// A thread cannot be started, or has died.
    #[error("failed to start a thread: {0}")]
    Thread(#[source] io::Error),
}

/// Prepares a new configuration to replace the active one.
#[derive(Clone)]
pub struct Reloader {
    active: Arc<ActiveConfig>,
}

/// A validated configuration with all its resources, ready to be published.
pub struct NextGeneration {
    active: Arc<ActiveConfig>,
    config: Arc<Config>,
    tables: LookupTables,
    upstreams: Arc<Upstreams>,
    upstream_tasks: Option<MaintenanceTasks>,
    jwks_refresher: Option<JwksRefresher>,
    access_log: Option<Arc<AccessLog>>,
    listeners: Vec<Arc<BoundListener>>,
    tls_watcher: Arc<TlsWatcher>,
}

impl From<BindError> for ReloadError {
    fn from(BindError { address, error }: BindError) -> Self {
        Self::Listen { address, error }
    }
}

impl Proxy {
    /// Applies `config` to new requests and new connections. Existing connections keep their TLS settings, peer trust and
    /// header limits. A removed listener stops accepting, and its connections drain as at shutdown. Rules keep their counts if
    /// their name and key are unchanged.
    ///
    /// In bounded mode, a changed rule applies from its next window.
    ///
    /// # Errors
    /// [`ReloadError`]; nothing changed.
    pub async fn reload(&mut self, config: Config) -> Result<(), ReloadError> {
        let thread_error = |error| ReloadError::Thread(io::Error::other(error));
        let reloader = self.reloader();
        let prepared = tokio::task::spawn_blocking(move || reloader.prepare(config)).await;
        let next = prepared.map_err(thread_error)??;
        next.wait_for_dns().await;
        let published = tokio::task::spawn_blocking(move || next.publish());
        published.await.map_err(thread_error)?;
        self.renew_addresses();
        Ok(())
    }

    /// Returns a function that reopens the file of the current access log without blocking. It does not keep the proxy alive.
    pub fn access_log_reopener(&self) -> impl Fn() + Send + use<> {
        let active = Arc::downgrade(&self.active);
        move || {
            if let Some(active) = active.upgrade()
                && let Some(log) = active.current().shared.access_log.clone()
            {
                log.output().reopen();
            }
        }
    }

    /// Returns a handle that prepares reloads on any thread. Run one reload at a time, because each builds on the configuration
    /// that is active when it starts.
    #[must_use]
    pub fn reloader(&self) -> Reloader {
        Reloader {
            active: Arc::clone(&self.active),
        }
    }
}

impl Reloader {
    /// Performs all fallible steps of a reload without affecting the active configuration. It blocks, for a long time if there
    /// are many consumers.
    ///
    /// # Errors
    /// [`ReloadError`]; nothing changed.
    pub fn prepare(&self, config: Config) -> Result<NextGeneration, ReloadError> {
        let previous = self.active.current();
        let shared = &previous.shared;
        let needing_restart = shared.config.changes_needing_restart(&config);
        if !needing_restart.is_empty() {
            return Err(ReloadError::NeedsRestart(needing_restart));
        }
        if let Some(conflict) = config.describe_sync_mode_conflict(shared.limiter().mode()) {
            return Err(ReloadError::Mode(conflict));
        }
        let live = shared.limiter().live_windows();
        if let Some(conflict) = config.override_conflict(&live, shared.limiter().mode()) {
            return Err(ReloadError::Live(conflict));
        }
        let workers = config.proxy.workers;
        let upstreams = Arc::new(shared.upstreams.reconfigured(&config, workers)?);
        let access_log = open_access_log(shared, &config)?;
        let upstream_tasks =
            MaintenanceTasks::start(&upstreams, previous.upstream_tasks.as_ref(), shared.metrics())
                .map_err(ReloadError::Thread)?;
        let mut tables = LookupTables::new(&config);
        let published = tables.inherit_jwks(shared);
        let issuers = JwksRefresher::start(published, &config.dns, shared.jwks_signals())
            .map_err(ReloadError::Thread)?;
        let (current, metrics) = (Some(&*previous.tls_watcher), shared.metrics());
        let certificates = TlsListeners::load(&config.listen, current, metrics)?;
        // Clients can connect as soon as the listeners are bound, so all steps that are likely to fail come before the
        // binding.
        let bound = &self.active.listeners;
        let listeners = bound.reconcile(&previous.listeners, &config.listen, workers.max(1))?;
        // The TLS watcher starts last, because it immediately reports its certificates as active.
        let certificates = if shared.config.listen == config.listen {
            Arc::clone(&previous.tls_watcher)
        } else {
            Arc::new(TlsWatcher::start(certificates, current, metrics).map_err(ReloadError::Thread)?)
        };
        Ok(NextGeneration {
            active: Arc::clone(&self.active),
            config: Arc::new(config),
            tables,
            upstreams,
            upstream_tasks,
            jwks_refresher: issuers,
            access_log,
            listeners,
            tls_watcher: certificates,
        })
    }
}

impl NextGeneration {
    /// Returns the configuration that will become active.
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Returns the addresses that clients will connect to, in configuration order, with actual ports.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        addresses(&self.listeners)
    }

    /// Waits briefly for the host names of new upstream targets to resolve.
    pub async fn wait_for_dns(&self) {
        let _ = tokio::time::timeout(DNS_WAIT_MAX, self.upstreams.wait_for_first_lookups()).await;
    }

    /// Activates the configuration. It cannot fail and never waits, but it visits all counters if rules have changed, so do not
    /// call it on a thread that serves requests.
    pub fn publish(self) {
        let previous = self.active.current();
        let shared = &previous.shared;
        self.upstreams.activate();
        let shared = shared.next_generation(self.config, self.tables, self.upstreams, self.access_log);
        shared.register_upstream_metrics();
        if let Some(log) = &shared.access_log {
            shared.metrics().track_access_log(log);
        }
        log_listener_changes(&addresses(&previous.listeners), &addresses(&self.listeners));
        self.active.publish(ConfigGeneration {
            shared: shared.into(),
            listeners: self.listeners,
            tls_watcher: self.tls_watcher,
            upstream_tasks: self.upstream_tasks,
            _jwks_refresher: self.jwks_refresher,
        });
    }
}

fn log_listener_changes(previous: &[SocketAddr], next: &[SocketAddr]) {
    for address in next.iter().filter(|address| !previous.contains(address)) {
        weir_telemetry::log::info!(%address, "listening");
    }
    for address in previous.iter().filter(|address| !next.contains(address)) {
        weir_telemetry::log::info!(%address, "stopped listening");
    }
}

/// Opens the access log of `config`. If the path is unchanged, the existing queue and writer thread are reused. A stalled file
/// therefore does not delay reloads or accumulate queues.
fn open_access_log(previous: &ProxyShared, config: &Config) -> Result<Option<Arc<AccessLog>>, ReloadError> {
    let log = &config.access_log;
    let is_file = matches!(log.path, AccessLogPath::File(_));
    if !is_file && *log == previous.config.access_log {
        return Ok(previous.access_log.clone());
    }
    if let Some((current, format)) = previous.access_log.as_ref().zip(log.format)
        && log.path == previous.config.access_log.path
    {
        // The file may have been rotated.
        current.output().reopen();
        let output = Arc::clone(current.output());
        return Ok(Some(Arc::new(AccessLog::new(output, format, log))));
    }
    let opened = AccessLog::open(log).map_err(|error| ReloadError::AccessLog {
        path: log.path.clone(),
        error,
    })?;
    Ok(opened.map(Arc::new))
}

impl ProxyShared {
    /// Updates the limiter's rules, and then builds the shared state for `config`. The order matters, because routes refer to
    /// rules by the indexes that the limiter assigns. Requests that still use previous routes are charged only under the rules
    /// of those routes.
    fn next_generation(
        &self,
        config: Arc<Config>,
        tables: LookupTables,
        upstreams: Arc<Upstreams>,
        access_log: Option<Arc<AccessLog>>,
    ) -> Self {
        let limiter = self.limiter();
        let traits = config.rule_properties();
        if config.limits.rules != self.config.limits.rules || traits != self.config.rule_properties() {
            let clients = limiter.clients();
            clients.set_rules(config.limiter_rules(), traits, wall_clock());
            // Wakes gossip, because the new rules may make some counts urgent to send.
            drop(self.gossip_waker()());
        }
        limiter.set_overflow(config.limits.overflow);
        self.metrics().retain_routes(&config.routes);
        Self::build(config, tables, self.process.clone(), upstreams, access_log)
    }
}
