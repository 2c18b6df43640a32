//! A load balancer like a Kubernetes Service.
//!
//! A node is an endpoint for new connections while its `/readyz` returns 200 to a readiness probe. Open connections are not moved
//! when an endpoint is removed.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use hyper::StatusCode;
use tokio::task::JoinSet;

use crate::http_client::fetch;
use crate::{DEADLINE, Node, wait_until};

/// The interval between readiness probes of each node.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// A load balancer in front of a set of nodes. Dropping it stops its readiness probes.
#[derive(Debug)]
pub struct LoadBalancer {
    endpoints: Arc<Endpoints>,
    _probes: JoinSet<()>,
}

/// The nodes behind a service.
#[derive(Debug)]
pub struct Endpoints {
    all: Vec<Endpoint>,
    next_index: AtomicUsize,
}

#[derive(Debug)]
struct Endpoint {
    proxy_address: SocketAddr,
    admin_address: SocketAddr,
    is_ready: AtomicBool,
}

impl Endpoints {
    /// Creates endpoints for `addresses` that are always ready.
    #[must_use]
    pub fn always_ready(addresses: &[SocketAddr]) -> Arc<Self> {
        let endpoint = |address: &SocketAddr| Endpoint {
            proxy_address: *address,
            admin_address: *address,
            is_ready: AtomicBool::new(true),
        };
        Arc::new(Self {
            all: addresses.iter().map(endpoint).collect(),
            next_index: AtomicUsize::new(0),
        })
    }
}

impl LoadBalancer {
    /// Creates a service in front of `nodes`. Nodes that have been started are initially ready.
    #[must_use]
    pub fn new(nodes: &[Node]) -> Self {
        let endpoint = |node: &Node| Endpoint {
            proxy_address: node.proxy_address(),
            admin_address: node.admin_address(),
            is_ready: AtomicBool::new(node.is_started()),
        };
        let endpoints = Arc::new(Endpoints {
            all: nodes.iter().map(endpoint).collect(),
            next_index: AtomicUsize::new(0),
        });
        let mut probes = JoinSet::new();
        for index in 0..nodes.len() {
            let endpoints = Arc::clone(&endpoints);
            probes.spawn(async move { endpoints.all[index].probe_readiness().await });
        }
        Self {
            endpoints,
            _probes: probes,
        }
    }

    /// Returns the endpoints that clients connect to.
    #[must_use]
    pub fn endpoints(&self) -> &Arc<Endpoints> {
        &self.endpoints
    }

    /// Waits until the readiness of the node at `index` equals `is_endpoint`.
    ///
    /// # Panics
    /// The wait exceeds [`DEADLINE`].
    pub async fn await_readiness(&self, index: usize, is_endpoint: bool) {
        let what = format!("node {index} is an endpoint: {is_endpoint}");
        wait_until(&what, DEADLINE, async || {
            match self.endpoints.all[index].is_ready.load(Relaxed) == is_endpoint {
                true => Ok(()),
                false => Err("not yet".to_owned()),
            }
        })
        .await;
    }
}

impl Endpoints {
    /// Returns the address for the next new connection, round robin over the ready endpoints.
    ///
    /// # Panics
    /// No endpoint is ready.
    #[must_use]
    pub fn next(&self) -> SocketAddr {
        let start = self.next_index.fetch_add(1, Relaxed);
        let from = (0..self.all.len()).map(|step| &self.all[(start + step) % self.all.len()]);
        let mut ready = from.filter(|endpoint| endpoint.is_ready.load(Relaxed));
        ready.next().expect("some node is ready").proxy_address
    }
}

impl Endpoint {
    async fn probe_readiness(&self) {
        loop {
            match fetch(self.admin_address, "/readyz").await {
                Ok(response) => self.is_ready.store(response.status == StatusCode::OK, Relaxed),
                Err(error) if is_connection_refused(&error) => self.is_ready.store(false, Relaxed),
                // A node closes a connection that sends no request within a second. If the test was that slow, the error says
                // nothing about the node.
                Err(_) => {}
            }
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }
}

/// Returns whether `error` is a refused connection.
fn is_connection_refused(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<std::io::Error>();
    error.is_some_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}
