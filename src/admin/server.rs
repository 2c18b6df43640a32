//! The admin listener: accepts HTTP/1.1 connections, bounds their number and lifetime, and drains them at shutdown.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use weir_io::sockets::{FD_EXHAUSTION_PAUSE, is_connection_error};

use crate::api::handlers::Api;
use crate::api::router::REQUEST_TIMEOUT;
use crate::node::Node;

/// The maximum number of concurrent connections, enough for a few scrapers, probes and operators. More wait in the kernel's
/// backlog.
pub const CONNECTIONS_MAX: usize = 64;

/// The timeout for a request head. It is short so that idle connections cannot block probes for long.
const REQUEST_HEAD_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a connection may live, so that a client which stops reading cannot hold it for ever.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(120);

/// The maximum number of headers in a request, and the maximum size of its head in bytes.
const HEADERS_MAX: usize = 64;

const HEAD_BYTES_MAX: usize = 16 << 10;

/// A bound admin listener that does not serve yet. Connections wait until [`AdminListener::serve`] is called.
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
        let api = Arc::new(Api::new(node, token));
        let (stop, wait_for_stop) = watch::channel(false);
        let task = tokio::spawn(accept_loop(self.listener, api, wait_for_stop));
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
    /// Stops accepting connections, waits up to `drain` for requests in flight to finish, and closes the listener.
    pub async fn stop(mut self, drain: Duration) {
        self.stop.send_replace(true);
        if tokio::time::timeout(drain, &mut self.task).await.is_err() {
            weir_telemetry::log::warn!("admin API drain timed out; aborting in-flight requests");
        }
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept_loop(listener: TcpListener, api: Arc<Api>, mut stop: watch::Receiver<bool>) {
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
            () = wait_for_stop(&mut stop) => break,
            (slot, accepted) = accepted => match accepted {
                Ok((stream, caller)) => {
                    is_exhausted = false;
                    let serving = serve_connection(stream, caller, Arc::clone(&api), stop.clone());
                    connections.spawn(async move {
                        serving.await;
                        drop(slot);
                    });
                }
                Err(error) if is_connection_error(&error) => {}
                Err(error) => {
                    // The error repeats until a connection closes, so log it only once.
                    if !std::mem::replace(&mut is_exhausted, true) {
                        weir_telemetry::log::warn!(%error, "failed to accept admin connection");
                    }
                    tokio::time::sleep(FD_EXHAUSTION_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// Returns once [`Admin::stop`] was called, or the [`Admin`] dropped.
async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn serve_connection(
    stream: TcpStream,
    caller: SocketAddr,
    api: Arc<Api>,
    mut stop: watch::Receiver<bool>,
) {
    let service = service_fn(move |request| {
        let api = Arc::clone(&api);
        async move { Ok::<_, Infallible>(api.handle_and_log(request, caller).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_HEAD_TIMEOUT)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let outcome = tokio::select! {
        outcome = connection.as_mut() => Ok(outcome),
        () = wait_for_stop(&mut stop) => Err(()),
        () = tokio::time::sleep(CONNECTION_LIFETIME) => Err(()),
    };
    let outcome = match outcome {
        Ok(outcome) => Ok(outcome),
        Err(()) => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(REQUEST_TIMEOUT, connection).await
        }
    };
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(error)) => weir_telemetry::log::debug!(%error, "admin connection failed"),
        Err(_) => weir_telemetry::log::debug!("admin connection did not close in time; aborting it"),
    }
}
