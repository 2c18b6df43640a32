//! Starts, drains and stops the worker threads.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use crate::server;
use crate::state::generation::{ActiveConfig, ConfigGeneration};
use crate::state::jwks::JwksRefresher;
use crate::state::listeners::{BoundListener, ListenerSet};
use crate::state::shared::ProxyShared;
use crate::transport::tls::{TlsListeners, TlsWatcher};
use crate::upstream::MaintenanceTasks;

/// A running proxy. Dropping it without [`Proxy::stop`] aborts the requests in flight.
pub struct Proxy {
    addresses: Vec<SocketAddr>,
    workers: Vec<WorkerThread>,
    pub(super) active: Arc<ActiveConfig>,
}

struct WorkerThread {
    stop: oneshot::Sender<Duration>,
    thread: JoinHandle<usize>,
}

impl Proxy {
    /// Binds the configured addresses and starts the workers. Clients wait until `open` becomes true or its sender is dropped.
    ///
    /// # Errors
    /// A certificate is unusable, an address cannot be bound or is in use, or a thread or its runtime cannot be created.
    /// Nothing is left running in that case.
    pub fn start(shared: &Arc<ProxyShared>, open: &watch::Receiver<bool>) -> io::Result<Self> {
        let config = &shared.config;
        let count = config.proxy.workers.max(1);
        let certificates = TlsListeners::load(&config.listen, None, shared.metrics());
        let certificates = certificates.map_err(io::Error::other)?;
        shared.upstreams.load_tls().map_err(io::Error::other)?;
        let bound = ListenerSet::default();
        let listeners = bound.reconcile(&[], &config.listen, count);
        let listeners = listeners.map_err(|failure| io::Error::new(failure.error.kind(), failure))?;
        let generation = ConfigGeneration {
            shared: Arc::clone(shared).into(),
            listeners,
            tls_watcher: Arc::new(TlsWatcher::start(certificates, None, shared.metrics())?),
            upstream_tasks: MaintenanceTasks::start(&shared.upstreams, None, shared.metrics())?,
            _jwks_refresher: JwksRefresher::start(
                shared.consumers.published(),
                &config.dns,
                shared.jwks_signals(),
            )?,
        };
        let active = Arc::new(ActiveConfig::new(generation, bound));
        let spawn = |index| spawn_worker(Arc::clone(&active), index, open.clone());
        let workers = (0..count).map(spawn).collect::<io::Result<_>>()?;
        let mut proxy = Self {
            addresses: Vec::new(),
            workers,
            active,
        };
        proxy.renew_addresses();
        Ok(proxy)
    }

    /// The addresses that clients can connect to, in the order of the configuration, with actual ports.
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Refreshes [`Self::addresses`] after a [`NextGeneration`](crate::NextGeneration) has been published.
    pub fn renew_addresses(&mut self) {
        self.addresses = addresses(&self.active.current().listeners);
    }

    /// Keeps serving, but asks clients to reconnect elsewhere: with GOAWAY in HTTP/2, and `Connection: close` on each HTTP/1
    /// response. New connections are treated likewise; those using HTTP/2 are served until the proxy stops.
    pub fn wind_down(&self) {
        self.active.start_draining();
    }

    /// Stops accepting, drains connections for at most `drain_timeout`, stops the workers, and flushes the access log. Returns
    /// the number of aborted connections.
    pub async fn stop(self, drain_timeout: Duration) -> usize {
        let mut threads = Vec::new();
        for worker in self.workers {
            // A worker that has already exited needs no signal.
            let _ = worker.stop.send(drain_timeout);
            threads.push(worker.thread);
        }
        let shared = self.active.current().shared.clone();
        let join = move || {
            let aborted = threads.into_iter().map(|thread| thread.join().unwrap_or(0)).sum();
            shared.access_log.iter().for_each(|log| log.flush());
            shared.tracer().iter().for_each(|tracer| tracer.shutdown());
            aborted
        };
        tokio::task::spawn_blocking(join).await.unwrap_or(0)
    }
}

pub(super) fn addresses(listeners: &[Arc<BoundListener>]) -> Vec<SocketAddr> {
    listeners.iter().map(|listening| listening.address()).collect()
}

fn spawn_worker(
    active: Arc<ActiveConfig>,
    index: usize,
    open: watch::Receiver<bool>,
) -> io::Result<WorkerThread> {
    let (stop, stopped) = oneshot::channel();
    let (report, started) = mpsc::sync_channel(1);
    let builder = std::thread::Builder::new().name(format!("weir-proxy-{index}"));
    let thread = builder.spawn(move || {
        let started = move |result| drop(report.send(result));
        server::worker_thread::run_worker(active, index, open, started, stopped)
    })?;
    let exited = |_| io::Error::other("a worker thread exited during startup");
    started.recv().map_err(exited)??;
    Ok(WorkerThread { stop, thread })
}
