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
use crate::state::generation::{Edition, InForce};
use crate::state::jwks::IssuerWatch;
use crate::state::listeners::{Listening, NotBound};
use crate::state::shared::{ProxyShared, Tables};
use crate::telemetry::access_log::AccessLog;
use crate::transport::tls::{Certificates, TlsError, Watch};
use crate::upstream::{Attendance, Upstreams};

/// Longest wait for the addresses of new names. Requests to an upstream whose names have none yet wait by themselves.
const LOOKUP_MAX: Duration = Duration::from_secs(2);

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
pub struct Preparation {
    in_force: Arc<InForce>,
}

/// A configuration that is ready to come into force.
pub struct Successor {
    in_force: Arc<InForce>,
    config: Arc<Config>,
    tables: Tables,
    upstreams: Arc<Upstreams>,
    attendance: Option<Attendance>,
    issuers: Option<IssuerWatch>,
    access_log: Option<Arc<AccessLog>>,
    listeners: Vec<Arc<Listening>>,
    certificates: Arc<Watch>,
}

impl From<NotBound> for ReloadError {
    fn from(NotBound { address, source }: NotBound) -> Self {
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
        let died = |error| ReloadError::Thread(io::Error::other(error));
        let preparation = self.preparation();
        let prepared = tokio::task::spawn_blocking(move || preparation.prepare(config)).await;
        let successor = prepared.map_err(died)??;
        successor.looked_up().await;
        let published = tokio::task::spawn_blocking(move || successor.publish());
        published.await.map_err(died)?;
        self.renew_addresses();
        Ok(())
    }

    /// Returns a function that reopens the file of the current access log without blocking. It does not keep the proxy alive.
    pub fn access_log_reopener(&self) -> impl Fn() + Send + use<> {
        let in_force = Arc::downgrade(&self.in_force);
        move || {
            let log = in_force
                .upgrade()
                .and_then(|it| it.edition().shared.access_log.clone());
            if let Some(log) = log {
                log.output().reopen();
            }
        }
    }

    /// Prepares reloads, on whatever thread. One at a time: each follows what is in force when it begins.
    #[must_use]
    pub fn preparation(&self) -> Preparation {
        Preparation {
            in_force: Arc::clone(&self.in_force),
        }
    }
}

impl Preparation {
    /// Does all that could fail, beside what is in force; blocks, and for long where there are many consumers.
    ///
    /// # Errors
    /// [`ReloadError`]; nothing changed.
    pub fn prepare(&self, config: Config) -> Result<Successor, ReloadError> {
        let former = self.in_force.edition();
        let shared = &former.shared;
        let needing_restart = shared.config.needing_restart(&config);
        if !needing_restart.is_empty() {
            return Err(ReloadError::NeedsRestart(needing_restart));
        }
        if let Some(objection) = config.objection_to(shared.limiter().mode()) {
            return Err(ReloadError::Mode(objection));
        }
        let live = shared.limiter().live_windows();
        if let Some(objection) = config.objection_to_live(&live, shared.limiter().mode()) {
            return Err(ReloadError::Live(objection));
        }
        let upstreams = shared
            .upstreams
            .followed_by(&config.upstreams, &config.dns, config.proxy.workers);
        upstreams.secure()?;
        let upstreams = Arc::new(upstreams);
        let access_log = open_log(shared, &config)?;
        let attendance = Attendance::start(&upstreams, shared.metrics()).map_err(ReloadError::Thread)?;
        let mut tables = Tables::new(&config);
        let published = tables.published_after(shared);
        let issuers =
            IssuerWatch::start(published, &config.dns, shared.key_signals()).map_err(ReloadError::Thread)?;
        let (known, metrics) = (Some(&*former.certificates), shared.metrics());
        let certificates = Certificates::load(&config.listen, known, metrics)?;
        // Clients may come from here on: nothing that is likely to fail follows.
        let workers = config.proxy.workers.max(1);
        let listeners = self
            .in_force
            .bound
            .follow(&former.listeners, &config.listen, workers)?;
        // Last, since it says what is in force.
        let certificates = if shared.config.listen == config.listen {
            Arc::clone(&former.certificates)
        } else {
            Arc::new(Watch::start(certificates, known, metrics).map_err(ReloadError::Thread)?)
        };
        Ok(Successor {
            in_force: Arc::clone(&self.in_force),
            config: Arc::new(config),
            tables,
            upstreams,
            attendance,
            issuers,
            access_log,
            listeners,
            certificates,
        })
    }
}

impl Successor {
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
    pub async fn looked_up(&self) {
        let _ = tokio::time::timeout(LOOKUP_MAX, self.upstreams.looked_up()).await;
    }

    /// Comes into force. Fails at nothing and waits for nobody, but walks over all counters if rules have changed: no
    /// thread that serves others should do it.
    pub fn publish(self) {
        let former = self.in_force.edition();
        let shared = former
            .shared
            .followed_by(self.config, self.tables, self.upstreams, self.access_log);
        shared
            .metrics()
            .watch(&shared.upstreams, shared.consumers.published());
        if let Some(log) = &shared.access_log {
            shared.metrics().watch_log(log);
        }
        report_listeners(&addresses(&former.listeners), &addresses(&self.listeners));
        self.in_force.publish(Edition {
            shared: shared.into(),
            listeners: self.listeners,
            certificates: self.certificates,
            _attendance: self.attendance,
            _issuers: self.issuers,
        });
    }
}

fn report_listeners(former: &[SocketAddr], next: &[SocketAddr]) {
    for address in next.iter().filter(|address| !former.contains(address)) {
        weir_telemetry::log::info!(%address, "listening");
    }
    for address in former.iter().filter(|address| !next.contains(address)) {
        weir_telemetry::log::info!(%address, "stopped listening");
    }
}

/// A log that keeps its path keeps its queue and thread, so a stalled file neither delays reloads nor costs memory with each one.
fn open_log(former: &ProxyShared, config: &Config) -> Result<Option<Arc<AccessLog>>, ReloadError> {
    let log = &config.access_log;
    let is_file = matches!(log.path, AccessLogPath::File(_));
    if !is_file && *log == former.config.access_log {
        return Ok(former.access_log.clone());
    }
    if let Some((known, format)) = former.access_log.as_ref().zip(log.format)
        && log.path == former.config.access_log.path
    {
        // The file may have been rotated.
        known.output().reopen();
        return Ok(Some(Arc::new(AccessLog::new(
            Arc::clone(known.output()),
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
    fn followed_by(
        &self,
        config: Arc<Config>,
        tables: Tables,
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
        Self::build(config, tables, self.lasting.clone(), upstreams, access_log)
    }
}
