//! Starts, drains and stops the worker threads.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use crate::server;
use crate::state::generation::{Edition, InForce};
use crate::state::jwks::IssuerWatch;
use crate::state::listeners::{Bound, Listening};
use crate::state::shared::ProxyShared;
use crate::transport::tls::{Certificates, Watch};
use crate::upstream::Attendance;

/// A running proxy. Dropping it without [`Proxy::stop`] cuts off what is in flight.
pub struct Proxy {
    addresses: Vec<SocketAddr>,
    workers: Vec<WorkerThread>,
    pub(super) in_force: Arc<InForce>,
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
        let certificates = Certificates::load(&config.listen, None, shared.metrics());
        let certificates = certificates.map_err(io::Error::other)?;
        shared.upstreams.secure().map_err(io::Error::other)?;
        let bound = Bound::default();
        let listeners = bound.follow(&[], &config.listen, count);
        let listeners = listeners.map_err(|error| io::Error::new(error.source.kind(), error))?;
        let edition = Edition {
            shared: Arc::clone(shared).into(),
            listeners,
            certificates: Arc::new(Watch::start(certificates, None, shared.metrics())?),
            _attendance: Attendance::start(&shared.upstreams, shared.metrics())?,
            _issuers: IssuerWatch::start(shared.consumers.published(), &config.dns, shared.key_signals())?,
        };
        let in_force = Arc::new(InForce::new(edition, bound));
        let spawn = |index| spawn_worker(Arc::clone(&in_force), index, open.clone());
        let workers = (0..count).map(spawn).collect::<io::Result<_>>()?;
        let mut proxy = Self {
            addresses: Vec::new(),
            workers,
            in_force,
        };
        proxy.renew_addresses();
        Ok(proxy)
    }

    /// The addresses that clients can connect to, in the order of the configuration, with actual ports.
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Takes note of where clients can connect, after a [`Successor`](crate::Successor) came into force.
    pub fn renew_addresses(&mut self) {
        self.addresses = addresses(&self.in_force.edition().listeners);
    }

    /// Serves on, and asks clients to go elsewhere with what follows: HTTP/2 by a GOAWAY, HTTP/1 by `Connection: close` on
    /// each response. New connections are served likewise, HTTP/2 ones until the stop.
    pub fn wind_down(&self) {
        self.in_force.wind_down();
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
        let shared = self.in_force.edition().shared.clone();
        let join = move || {
            let cut_off = threads.into_iter().map(|thread| thread.join().unwrap_or(0)).sum();
            shared.access_log.iter().for_each(|log| log.finish());
            shared.tracer().iter().for_each(|tracer| tracer.finish());
            cut_off
        };
        tokio::task::spawn_blocking(join).await.unwrap_or(0)
    }
}

pub(super) fn addresses(listeners: &[Arc<Listening>]) -> Vec<SocketAddr> {
    listeners.iter().map(|listening| listening.address()).collect()
}

fn spawn_worker(
    in_force: Arc<InForce>,
    index: usize,
    open: watch::Receiver<bool>,
) -> io::Result<WorkerThread> {
    let (stop, stopped) = oneshot::channel();
    let (report, started) = mpsc::sync_channel(1);
    let thread = std::thread::Builder::new()
        .name(format!("weir-proxy-{index}"))
        .spawn(move || {
            let started = move |outcome| drop(report.send(outcome));
            server::worker_thread::run(in_force, index, open, started, stopped)
        })?;
    started
        .recv()
        .map_err(|_| io::Error::other("a worker thread exited during startup"))??;
    Ok(WorkerThread { stop, thread })
}
