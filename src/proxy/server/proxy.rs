//! Starts, drains and stops the worker threads.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use crate::server;
use crate::state::generation::{ConfigGeneration, ActiveConfig};
use crate::state::jwks::JwksRefresher;
use crate::state::listeners::{ListenerSet, BoundListener};
use crate::state::shared::ProxyShared;
use crate::transport::tls::{TlsListeners, TlsWatcher};
use crate::upstream::MaintenanceThread;

/// A running proxy. Dropping it without [`Proxy::stop`] cuts off what is in flight.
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
    /// Binds the configured addresses and starts the workers. Clients that connect are served once `open` says true or
    /// is dropped; until then they wait.
    ///
    /// # Errors
    /// When a certificate cannot be used, an address cannot be bound or is in use, or a thread or its runtime
    /// cannot be made; nothing is left running then.
    pub fn start(shared: &Arc<ProxyShared>, open: &watch::Receiver<bool>) -> io::Result<Self> {
        let config = &shared.config;
        let count = config.proxy.workers.max(1);
        let certificates = TlsListeners::load(&config.listen, None, shared.metrics());
        let certificates = certificates.map_err(io::Error::other)?;
        shared.upstreams.load_tls().map_err(io::Error::other)?;
        let bound = ListenerSet::default();
        let listeners = bound.reconcile(&[], &config.listen, count);
        let listeners = listeners.map_err(|error| io::Error::new(error.source.kind(), error))?;
        let generation = ConfigGeneration {
            shared: Arc::clone(shared).into(),
            listeners,
            certificates: Arc::new(TlsWatcher::start(certificates, None, shared.metrics())?),
            _upstream_tasks: MaintenanceThread::start(&shared.upstreams, shared.metrics())?,
            _issuers: JwksRefresher::start(shared.consumers.published(), &config.dns, shared.key_signals())?,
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

    /// Takes note of where clients can connect, after a [`NextGeneration`](crate::NextGeneration) came into force.
    pub fn renew_addresses(&mut self) {
        self.addresses = addresses(&self.active.current().listeners);
    }

    /// Serves on, and asks clients to go elsewhere with what follows: HTTP/2 by a GOAWAY, HTTP/1 by `Connection: close` on
    /// each response. New connections are served likewise, HTTP/2 ones until the stop.
    pub fn wind_down(&self) {
        self.active.start_draining();
    }

    /// Stops accepting, lets connections finish what is in flight for at most `drain_timeout`, ends the workers, and has the
    /// access log written to its end. Returns how many connections were cut off.
    pub async fn stop(self, drain_timeout: Duration) -> usize {
        let mut threads = Vec::new();
        for worker in self.workers {
            // A worker that is gone already has nothing left to stop.
            let _ = worker.stop.send(drain_timeout);
            threads.push(worker.thread);
        }
        let shared = self.active.current().shared.clone();
        let join = move || {
            let aborted = threads.into_iter().map(|thread| thread.join().unwrap_or(0)).sum();
            shared.access_log.iter().for_each(|log| log.flush());
            shared.tracer().iter().for_each(|tracer| tracer.finish());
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
    let thread = std::thread::Builder::new()
        .name(format!("weir-proxy-{index}"))
        .spawn(move || {
            let started = move |result| drop(report.send(result));
            server::worker_thread::run(active, index, open, started, stopped)
        })?;
    started
        .recv()
        .map_err(|_| io::Error::other("a worker thread exited during startup"))??;
    Ok(WorkerThread { stop, thread })
}
