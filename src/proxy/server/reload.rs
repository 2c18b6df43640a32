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
use crate::state::generation::{ConfigGeneration, ActiveConfig};
use crate::state::jwks::JwksRefresher;
use crate::state::listeners::{BoundListener, BindError};
use crate::state::shared::{ProxyShared, LookupTables};
use crate::telemetry::access_log::AccessLog;
use crate::transport::tls::{TlsListeners, TlsError, TlsWatcher};
use crate::upstream::{MaintenanceThread, Upstreams};

/// Longest wait for the addresses of new names. Requests to an upstream whose names have none yet wait by themselves.
const DNS_WAIT_MAX: Duration = Duration::from_secs(2);

/// Why a configuration did not come into force. Nothing changed.
#[derive(Debug, Error)]
pub enum ReloadError {
    /// It differs in what a running node cannot change.
    #[error("changing {} requires a restart", .0.iter().map(|key| format!("`{key}`")).collect::<Vec<_>>().join(", "))]
    NeedsRestart(Vec<String>),
    /// The sync mode that was set at run time does not allow its rules.
    #[error("the cluster is in bounded mode: {0}")]
    Mode(String),
    /// Limits that were set live do not go with it.
    #[error("{0}")]
    Live(String),
    /// An address of a new listener is in use, or cannot be listened on.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// Why not.
        #[source]
        error: io::Error,
    },
    /// A certificate, a key or an authority cannot be used.
    #[error("{0}")]
    Tls(#[from] TlsError),
    /// The access log cannot be written.
    #[error("cannot open the access log {path}: {error}")]
    AccessLog {
        /// Where it should go.
        path: AccessLogPath,
        /// Why not.
        #[source]
        error: io::Error,
    },
    /// A thread cannot be started, or has died.
    #[error("failed to start a thread: {0}")]
    Thread(#[source] io::Error),
}

/// Prepares what may follow the configuration in force.
#[derive(Clone)]
pub struct Reloader {
    active: Arc<ActiveConfig>,
}

/// A configuration that is ready to come into force.
pub struct NextGeneration {
    active: Arc<ActiveConfig>,
    config: Arc<Config>,
    tables: LookupTables,
    upstreams: Arc<Upstreams>,
    upstream_tasks: Option<MaintenanceThread>,
    issuers: Option<JwksRefresher>,
    access_log: Option<Arc<AccessLog>>,
    listeners: Vec<Arc<BoundListener>>,
    certificates: Arc<TlsWatcher>,
}

impl From<BindError> for ReloadError {
    fn from(BindError { address, source }: BindError) -> Self {
        let error = source;
        Self::Listen { address, error }
    }
}

impl Proxy {
    /// Puts `config` in force: for the requests that begin from now on, and for the beginning of connections. What a
    /// connection has begun with, it keeps: TLS, the trust in its peer, the bounds on its heads. A listener that is gone
    /// accepts nobody any more, and its connections end as at a stop. Counts stay with the rules that keep their name and
    /// what they count by.
    ///
    /// In bounded mode a changed rule holds from its next window.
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
            let log = active
                .upgrade()
                .and_then(|it| it.current().shared.access_log.clone());
            if let Some(log) = log {
                log.output().reopen();
            }
        }
    }

    /// Prepares reloads, on whatever thread. One at a time: each follows what is in force when it begins.
    #[must_use]
    pub fn reloader(&self) -> Reloader {
        Reloader {
            active: Arc::clone(&self.active),
        }
    }
}

impl Reloader {
    /// Does all that could fail, beside what is in force; blocks, and for long where there are many consumers.
    ///
    /// # Errors
    /// [`ReloadError`]; nothing changed.
    pub fn prepare(&self, config: Config) -> Result<NextGeneration, ReloadError> {
        let previous = self.active.current();
        let shared = &previous.shared;
        let needing_restart = shared.config.restart_changes(&config);
        if !needing_restart.is_empty() {
            return Err(ReloadError::NeedsRestart(needing_restart));
        }
        if let Some(conflict) = config.mode_conflict(shared.limiter().mode()) {
            return Err(ReloadError::Mode(conflict));
        }
        let live = shared.limiter().live_windows();
        if let Some(conflict) = config.override_conflict(&live, shared.limiter().mode()) {
            return Err(ReloadError::Live(conflict));
        }
        let upstreams = shared
            .upstreams
            .reconfigured(&config.upstreams, &config.dns, config.proxy.workers);
        upstreams.load_tls()?;
        let upstreams = Arc::new(upstreams);
        let access_log = open_log(shared, &config)?;
        let upstream_tasks = MaintenanceThread::start(&upstreams, shared.metrics()).map_err(ReloadError::Thread)?;
        let mut tables = LookupTables::new(&config);
        let published = tables.inherit_keys(shared);
        let issuers =
            JwksRefresher::start(published, &config.dns, shared.key_signals()).map_err(ReloadError::Thread)?;
        let (current, metrics) = (Some(&*previous.certificates), shared.metrics());
        let certificates = TlsListeners::load(&config.listen, current, metrics)?;
        // Clients may come from here on: nothing that is likely to fail follows.
        let workers = config.proxy.workers.max(1);
        let listeners = self
            .active
            .listeners
            .reconcile(&previous.listeners, &config.listen, workers)?;
        // Last, since it says what is in force.
        let certificates = if shared.config.listen == config.listen {
            Arc::clone(&previous.certificates)
        } else {
            Arc::new(TlsWatcher::start(certificates, current, metrics).map_err(ReloadError::Thread)?)
        };
        Ok(NextGeneration {
            active: Arc::clone(&self.active),
            config: Arc::new(config),
            tables,
            upstreams,
            upstream_tasks,
            issuers,
            access_log,
            listeners,
            certificates,
        })
    }
}

impl NextGeneration {
    /// What comes into force.
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Where clients will be able to connect, in the order of the configuration, with actual ports.
    #[must_use]
    pub fn addresses(&self) -> Vec<SocketAddr> {
        addresses(&self.listeners)
    }

    /// Waits for the addresses of new names, but not for long.
    pub async fn wait_for_dns(&self) {
        let _ = tokio::time::timeout(DNS_WAIT_MAX, self.upstreams.wait_for_lookups()).await;
    }

    /// Comes into force. Fails at nothing and waits for nobody, but walks over all counters if rules have changed: no
    /// thread that serves others should do it.
    pub fn publish(self) {
        let previous = self.active.current();
        let shared = previous
            .shared
            .next_generation(self.config, self.tables, self.upstreams, self.access_log);
        shared
            .metrics()
            .track_upstreams(&shared.upstreams, shared.consumers.published());
        if let Some(log) = &shared.access_log {
            shared.metrics().track_log(log);
        }
        report_listeners(&addresses(&previous.listeners), &addresses(&self.listeners));
        self.active.publish(ConfigGeneration {
            shared: shared.into(),
            listeners: self.listeners,
            certificates: self.certificates,
            _upstream_tasks: self.upstream_tasks,
            _issuers: self.issuers,
        });
    }
}

fn report_listeners(previous: &[SocketAddr], next: &[SocketAddr]) {
    for address in next.iter().filter(|address| !previous.contains(address)) {
        weir_telemetry::log::info!(%address, "listening");
    }
    for address in previous.iter().filter(|address| !next.contains(address)) {
        weir_telemetry::log::info!(%address, "stopped listening");
    }
}

/// A log that keeps its path keeps its queue and thread, so a stalled file neither delays reloads nor costs memory with each one.
fn open_log(previous: &ProxyShared, config: &Config) -> Result<Option<Arc<AccessLog>>, ReloadError> {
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
        return Ok(Some(Arc::new(AccessLog::new(
            Arc::clone(current.output()),
            format,
            log,
        ))));
    }
    let opened = AccessLog::open(log).map_err(|error| ReloadError::AccessLog {
        path: log.path.clone(),
        error,
    })?;
    Ok(opened.map(Arc::new))
}

impl ProxyShared {
    /// What follows, with `config` in force: the limiter has its rules when this returns. They come first, since
    /// routes are charged by the places that they get; requests of the former routes charge no rule but their own.
    fn next_generation(
        &self,
        config: Arc<Config>,
        tables: LookupTables,
        upstreams: Arc<Upstreams>,
        access_log: Option<Arc<AccessLog>>,
    ) -> Self {
        let limiter = self.limiter();
        let traits = config.rule_traits();
        if config.limits.rules != self.config.limits.rules || traits != self.config.rule_traits() {
            limiter
                .clients()
                .set_rules(config.limiter_rules(), traits, wall_clock());
            // Rows may have become due.
            drop(self.on_due()());
        }
        limiter.set_overflow(config.limits.overflow);
        self.metrics().retain_routes(&config.routes);
        Self::build(config, tables, self.process.clone(), upstreams, access_log)
    }
}
