//! Listener threads and their connections: HTTP/1.1 and HTTP/2, over TCP or a Unix socket, with optional TLS.

use std::convert::Infallible;
use std::io;
use std::net::TcpListener as StdListener;
use std::os::unix::net::UnixListener as StdUnixListener;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use serde::Serialize;
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tonic::body::Body;
use weir_io::sockets::{FD_EXHAUSTION_PAUSE, is_connection_error};

use super::authority::AuthorityRewriter;
use super::stream::Stream;
use super::tls::ServerTls;
use crate::metrics::RatelimitMetrics;

/// The maximum number of open connections; more wait in the kernel's backlog. Envoy opens one per thread, and nginx one per
/// request in flight.
const CONNECTIONS_MAX: usize = 4096;
/// The maximum number of concurrent calls on an HTTP/2 connection, which is a stream limit that hyper considers safe.
const STREAMS_MAX: u32 = 1024;
/// The maximum idle time between HTTP/1 requests. It exceeds nginx's 60 s, so that nginx closes first.
const HTTP1_KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(75);
/// The maximum time from a request's headers to its response.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time without a request after which a connection is closed, whatever its state.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// The random factor on the maximum connection age, so that connections opened together do not close together. gRPC servers do
/// the same.
const CONNECTION_AGE_JITTER: std::ops::Range<f64> = 0.9..1.1;
/// The time that requests in flight have to finish once their connection starts to close.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of headers in a request. `HEAD_BYTES_MAX` limits their size.
const HEADERS_MAX: usize = 100;
const HEAD_BYTES_MAX: usize = 32 << 10;

type RequestHandler =
    dyn Fn(Request<Incoming>) -> Pin<Box<dyn Future<Output = Response<Body>> + Send>> + Send + Sync;

/// The settings and handler of one listening address, shared by its threads.
pub(crate) struct Server {
    handler: Box<RequestHandler>,
    connection_permits: Arc<Semaphore>,
    /// The metrics in which open connections are counted, if any.
    pub(crate) metrics: Option<Arc<RatelimitMetrics>>,
    pub(crate) tls: Option<Arc<ServerTls>>,
    /// The age at which connections are closed. If `None`, they are closed when idle.
    pub(crate) connection_age_max: Option<Duration>,
}

/// A bound socket.
pub(crate) enum Socket {
    Tcp(StdListener),
    Unix(StdUnixListener),
}

enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

impl Server {
    pub(crate) fn new<S, F>(state: &Arc<S>, handler: fn(Arc<S>, Request<Incoming>) -> F) -> Self
    where
        S: Send + Sync + 'static,
        F: Future<Output = Response<Body>> + Send + 'static,
    {
        let state = Arc::clone(state);
        Self {
            handler: Box::new(move |request| Box::pin(handler(Arc::clone(&state), request))),
            connection_permits: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            metrics: None,
            tls: None,
            connection_age_max: None,
        }
    }

    /// Serves each of `sockets` on its own thread until `stop` becomes true.
    pub(crate) fn spawn(
        self,
        name: &str,
        sockets: impl IntoIterator<Item = Socket>,
        stop: &watch::Receiver<bool>,
    ) -> io::Result<Vec<JoinHandle<()>>> {
        let server = Arc::new(self);
        let spawn = |(index, socket)| {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let runtime = builder.enable_all().build()?;
            let listener = {
                let _entered = runtime.enter();
                Listener::new(socket)?
            };
            let accepting = accept_connections(listener, Arc::clone(&server), stop.clone());
            let thread = std::thread::Builder::new().name(format!("weir-{name}-{index}"));
            thread.spawn(move || runtime.block_on(accepting))
        };
        sockets.into_iter().enumerate().map(spawn).collect()
    }
}

impl Listener {
    fn new(socket: Socket) -> io::Result<Self> {
        match socket {
            Socket::Tcp(socket) => TcpListener::from_std(socket).map(Self::Tcp),
            Socket::Unix(socket) => UnixListener::from_std(socket).map(Self::Unix),
        }
    }

    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        match self {
            Self::Tcp(listener) => Ok(Box::new(listener.accept().await?.0)),
            Self::Unix(listener) => Ok(Box::new(listener.accept().await?.0)),
        }
    }
}

async fn accept_connections(listener: Listener, server: Arc<Server>, mut stop: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    let mut is_exhausted = false;
    loop {
        while connections.try_join_next().is_some() {}
        let accepted = async {
            let permit = Arc::clone(&server.connection_permits).acquire_owned().await;
            (permit.expect("never closed"), listener.accept().await)
        };
        tokio::select! {
            () = wait_for_stop(&mut stop) => break,
            (permit, accepted) = accepted => match accepted {
                Ok(stream) => {
                    is_exhausted = false;
                    let serving = serve_connection(stream, Arc::clone(&server), stop.clone());
                    connections.spawn(async move {
                        serving.await;
                        drop(permit);
                    });
                }
                Err(error) if is_connection_error(&error) => {}
                Err(error) => {
                    // The error repeats until a resource is freed, so it is logged only once.
                    if !std::mem::replace(&mut is_exhausted, true) {
                        weir_telemetry::log::warn!(%error, "failed to accept rate limit service connections");
                    }
                    tokio::time::sleep(FD_EXHAUSTION_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// Waits until `stop` becomes true or its sender is dropped.
async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn serve_connection(mut stream: Box<dyn Stream>, server: Arc<Server>, mut stop: watch::Receiver<bool>) {
    let metrics = server.metrics.clone();
    let _counted = metrics.as_deref().map(RatelimitMetrics::track_connection);
    if let Some(tls) = &server.tls {
        stream = match tls.accept(stream).await {
            Ok(stream) => stream,
            Err(error) => {
                return weir_telemetry::log::debug!(%error, "rate limit service TLS handshake failed");
            }
        };
    }
    let requests = Arc::new(AtomicU64::new(0));
    let (count, age_max) = (Arc::clone(&requests), server.connection_age_max);
    let service = service_fn(move |request| {
        count.fetch_add(1, Relaxed);
        let response = (server.handler)(request);
        async move { Ok::<_, Infallible>(response.await) }
    });
    let expired = async {
        match age_max {
            Some(age) => tokio::time::sleep(age.mul_f64(rand::random_range(CONNECTION_AGE_JITTER))).await,
            None => wait_until_idle(&requests).await,
        }
    };
    let builder = http_connection_builder();
    let connection = builder.serve_connection(TokioIo::new(AuthorityRewriter::new(stream)), service);
    let mut connection = std::pin::pin!(connection);
    let ended = tokio::select! {
        ended = connection.as_mut() => Some(ended),
        () = wait_for_stop(&mut stop) => None,
        () = expired => None,
    };
    let ended = match ended {
        Some(ended) => Ok(ended),
        None => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(DRAIN_TIMEOUT, connection).await
        }
    };
    if let Ok(Err(error)) = ended {
        weir_telemetry::log::debug!(error, "rate limit service connection failed");
    }
}

fn http_connection_builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HTTP1_KEEP_ALIVE_TIMEOUT)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        // If this process pauses, Envoy resets every call that times out. That burst of resets must not close the connection.
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .keep_alive_interval(Some(HTTP1_KEEP_ALIVE_TIMEOUT))
        .keep_alive_timeout(Duration::from_secs(20));
    builder
}

/// Waits until `requests` has not changed for [`IDLE_TIMEOUT`].
async fn wait_until_idle(requests: &AtomicU64) {
    let mut before = requests.load(Relaxed);
    loop {
        tokio::time::sleep(IDLE_TIMEOUT).await;
        let now = requests.load(Relaxed);
        if now == before {
            return;
        }
        before = now;
    }
}

/// Returns a response with `view` as its JSON body.
pub(crate) fn json_response(status: StatusCode, view: &impl Serialize) -> Response<Body> {
    let mut text = serde_json::to_string(view).unwrap_or_default();
    // The newline keeps a terminal's next prompt on its own line.
    text.push('\n');
    respond(status, "application/json", text)
}

/// Returns a response with `Cache-Control: no-store`.
pub(crate) fn respond(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
