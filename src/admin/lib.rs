//! Serves health checks, metrics, the admin API and the admin page.
//!
//! Start at [`AdminListener`], which binds the HTTP/1.1 listener. This crate sees the rest of the process only through the [`Node`]
//! trait, which `weir-gateway-node` implements.
//!
//! - `api` routes requests; `lookup`, `limits`, `bans`, `overrides`, `preview` and `report` handle those about clients.
//! - `counters` and `usage` read the state of this node for them, and `cluster` that of its peers.
//! - [`views`] defines the JSON bodies, and [`status`] assembles the report of `weir status`.
//! - [`metrics`] encodes the Prometheus metrics, and `page` serves the admin page.
//!
//! The listener accepts at most [`CONNECTIONS_MAX`] connections, each for a limited time. Nothing here runs on a proxy or gossip thread.

mod api;
pub mod audit;
mod limits;
pub mod metrics;
mod page;
pub mod status;
pub mod troubles;
pub mod views;

/// The reasons for which burst protection can be degraded.
pub mod burst_protection {
    pub use weir_io::problem::Degradation;
}

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;

use weir_core::limit::{KeyHash, Limiter, RowRef, SyncMode, UnixMillis, WindowLimit};
use weir_core::readings::RowCounts;
use weir_core::replica::NodeId;
use weir_core::replication::AuditReading;
use weir_io::sockets::{EXHAUSTED_PAUSE, is_of_one_connection};

use self::metrics::{Metrics, Scrape};
use self::views::{
    ForgetView, ModeView, PeersView, ResetRequest, ResetView, RosterView, RuleView, StatusView, UnbanView,
};
pub use limits::peer_state::{ClientAdmin, Completeness, Selection};

/// Most connections at once; more wait in the kernel's backlog. A few scrapers, probes and operators.
pub const CONNECTIONS_MAX: usize = 64;

/// Longest wait for a request's answer.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Longest wait for a request head: who connects and is silent must not keep probes out for long.
const HEAD_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a connection may live, so that a client which stops reading cannot hold it for ever.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(120);

/// Most headers of a request, and most bytes of its head.
const HEADERS_MAX: usize = 64;
const HEAD_BYTES_MAX: usize = 16 << 10;

/// What the admin API shows and steers: this node, as the composition root presents it.
#[async_trait]
pub trait Node: Send + Sync + 'static {
    /// The wall clock.
    fn now(&self) -> UnixMillis;
    /// The counters and their rules.
    fn limiter(&self) -> &Limiter;
    /// What keeps this node from being ready; empty when it is.
    fn missing(&self) -> Vec<String>;
    /// Whether it answers clients: it does where nothing is missing, and also while it drains.
    fn serves(&self) -> bool;
    /// This node and those it knows.
    fn peers(&self) -> PeersView;
    /// The cluster, and what needs attention in it.
    fn status(&self) -> StatusView {
        let insight = status::Insight {
            now: self.now(),
            ..status::Insight::default()
        };
        status::status(&self.peers(), &insight)
    }
    /// The mode in force.
    fn mode(&self) -> ModeView {
        ModeView {
            mode: self.limiter().mode(),
            version: 0,
            from: None,
        }
    }
    /// The places of rules that count a client of this name now, and its key under each.
    fn keys_of(&self, _client: &str) -> Vec<(usize, KeyHash)> {
        Vec::new()
    }
    /// The interface for single clients, if the node has one.
    #[doc(hidden)]
    fn client_admin(&self) -> Option<&dyn ClientAdmin> {
        None
    }
    /// What windows that are over came to.
    fn audit(&self) -> Arc<AuditReading>;
    /// The configuration in force, without secrets.
    fn config(&self) -> serde_json::Value;
    /// One reading of everything that is measured.
    fn metrics(&self) -> Metrics;
    /// Adds what parts of the node describe themselves, behind that reading.
    ///
    /// # Errors
    /// Those of [`Scrape::add`].
    fn add_metrics(&self, _scrape: &mut Scrape<'_>) -> fmt::Result {
        Ok(())
    }
    /// The counts of each of `rows` by replica, in the same order; empty for a row that is gone.
    async fn row_counts(&self, rows: Vec<RowRef>) -> Vec<RowCounts>;
    /// Changes the mode of the whole cluster.
    ///
    /// # Errors
    /// [`Refused`]; nothing changed.
    async fn set_mode(&self, mode: SyncMode) -> Result<ModeView, Refused>;
    /// The rules in force, and where their windows come from.
    fn rules(&self) -> Vec<RuleView>;
    /// Changes the windows of a rule in the whole cluster.
    ///
    /// # Errors
    /// [`Refused`]; nothing changed.
    async fn set_limits(&self, rule: &str, change: LimitsChange) -> Result<RuleView, Refused>;
    /// The same for a time: until `until` the change holds, and then the configuration does again.
    ///
    /// # Errors
    /// [`Refused`]; nothing changed.
    async fn set_limits_until(
        &self,
        _rule: &str,
        _change: LimitsChange,
        _until: UnixMillis,
    ) -> Result<RuleView, Refused> {
        Err(Refused::Unavailable(
            "temporary limit changes are not supported".to_owned(),
        ))
    }
    /// The windows that a rule would have after `change`, which is not made.
    ///
    /// # Errors
    /// Why it would be refused.
    fn windows_after(&self, _rule: &str, _change: LimitsChange) -> Result<Vec<WindowLimit>, Refused> {
        Err(Refused::Unavailable(
            "previews of limit changes are not supported".to_owned(),
        ))
    }
    /// Lets a client start anew under a rule, on all nodes.
    ///
    /// # Errors
    /// [`Refused`]; it keeps its counts.
    async fn reset(&self, rule: &str, who: ResetRequest) -> Result<ResetView, Refused>;
    /// Lifts the ban of a client under a rule, on all nodes.
    ///
    /// # Errors
    /// [`Refused`]; the ban stays.
    async fn unban(&self, _rule: &str, _who: ResetRequest) -> Result<UnbanView, Refused> {
        Err(Refused::Unavailable("bans are not supported".to_owned()))
    }
    /// Who shares limits in bounded mode.
    ///
    /// # Errors
    /// Why it cannot be told.
    async fn roster(&self) -> Result<RosterView, String>;
    /// Declares that `node` is gone for good, and that its process has stopped.
    ///
    /// # Errors
    /// [`Refused`]; nothing changed.
    async fn forget(&self, node: NodeId) -> Result<ForgetView, Refused>;
}

/// What an operator wants of the windows of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LimitsChange {
    /// These, such as `5/minute`, and no others.
    Replace(Vec<String>),
    /// Each of these in place of the one of its length; the others stay.
    Amend(Vec<String>),
    /// What the configuration says.
    TakeBack,
}

/// Why the node did not do what an operator asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// It makes no sense, and what would.
    Invalid(String),
    /// There is nothing by that name, and what is missing.
    NotFound(String),
    /// As things stand it would be wrong, and why.
    Conflict(String),
    /// It cannot, and why.
    Unavailable(String),
}

/// The listener, bound but not yet answering: connections wait until [`AdminListener::serve`].
#[derive(Debug)]
pub struct AdminListener {
    listener: TcpListener,
    address: SocketAddr,
}

impl AdminListener {
    /// Binds `address`. Needs a tokio runtime.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        Ok(Self { listener, address })
    }

    /// The address that was bound, with its actual port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers requests on the current runtime until [`Admin::stop`] or drop. With a `token`, every
    /// request below `/v1/` must carry it.
    #[must_use]
    pub fn serve(self, node: Arc<dyn Node>, token: Option<&str>) -> Admin {
        let api = Arc::new(api::router::Api::new(node, token));
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(accept_loop(self.listener, api, stopped));
        Admin { stop, task }
    }
}

/// The running admin API.
#[derive(Debug)]
pub struct Admin {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Admin {
    /// Stops accepting, lets requests in flight finish for at most `drain`, and closes.
    pub async fn stop(mut self, drain: Duration) {
        self.stop.send_replace(true);
        if tokio::time::timeout(drain, &mut self.task).await.is_err() {
            weir_io::log::warn!("admin API drain timed out; aborting in-flight requests");
        }
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept_loop(listener: TcpListener, api: Arc<api::router::Api>, mut stop: watch::Receiver<bool>) {
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = tokio::task::JoinSet::new();
    let mut is_exhausted = false;
    loop {
        while connections.try_join_next().is_some() {}
        let accepted = async {
            let slot = Arc::clone(&slots).acquire_owned().await.expect("never closed");
            (slot, listener.accept().await)
        };
        tokio::select! {
            () = stopped(&mut stop) => break,
            (slot, accepted) = accepted => match accepted {
                Ok((stream, caller)) => {
                    is_exhausted = false;
                    let serving = serve_connection(stream, caller, Arc::clone(&api), stop.clone());
                    connections.spawn(async move {
                        serving.await;
                        drop(slot);
                    });
                }
                Err(error) if is_of_one_connection(&error) => {}
                Err(error) => {
                    // It goes on until something is closed, and is one thing to know.
                    if !std::mem::replace(&mut is_exhausted, true) {
                        weir_io::log::warn!(%error, "failed to accept admin connection");
                    }
                    tokio::time::sleep(EXHAUSTED_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// Returns once [`Admin::stop`] was called, or the [`Admin`] dropped.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn serve_connection(
    stream: TcpStream,
    caller: SocketAddr,
    api: Arc<api::router::Api>,
    mut stop: watch::Receiver<bool>,
) {
    let service = service_fn(move |request| {
        let api = Arc::clone(&api);
        async move { Ok::<_, Infallible>(api.handle_logged(request, caller).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let outcome = tokio::select! {
        outcome = connection.as_mut() => Ok(outcome),
        () = stopped(&mut stop) => Err(()),
        () = tokio::time::sleep(CONNECTION_LIFETIME) => Err(()),
    };
    let outcome = match outcome {
        Ok(outcome) => Ok(outcome),
        Err(()) => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(TIMEOUT, connection).await
        }
    };
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(error)) => weir_io::log::debug!(%error, "admin connection failed"),
        Err(_) => weir_io::log::debug!("admin connection did not close in time; aborting it"),
    }
}
