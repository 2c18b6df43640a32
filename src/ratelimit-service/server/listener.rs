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
use weir_io::sockets::{EXHAUSTED_PAUSE, is_connection_error};

use super::authority::AuthorityRewriter;
use super::stream::Stream;
use super::tls::ServerTls;
use crate::metrics::RatelimitMetrics;

/// Most connections at once; more wait in the kernel's backlog. Envoy has one for each of its threads, nginx one for
/// each request that it has in flight.
const CONNECTIONS_MAX: usize = 4096;
/// Most calls at once on a connection of HTTP/2, and what hyper itself takes for a safe bound of streams.
const STREAMS_MAX: u32 = 1024;
/// Longest time between requests of HTTP/1: beyond nginx's own 60 s, so that nginx closes first.
const KEEP_ALIVE: Duration = Duration::from_secs(75);
/// Longest time from a request's head to its answer.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A connection over which nothing was asked for so long is closed, whatever state it is in.
const IDLE_MAX: Duration = Duration::from_secs(300);
/// Spreads the ends of connections that began together, as gRPC servers do.
const AGE_JITTER: std::ops::Range<f64> = 0.9..1.1;
/// How long requests in flight have once a connection is to close.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Most headers of a request, and most bytes of its head.
const HEADERS_MAX: usize = 100;
const HEAD_BYTES_MAX: usize = 32 << 10;

type Handler =
    dyn Fn(Request<Incoming>) -> Pin<Box<dyn Future<Output = Response<Body>> + Send>> + Send + Sync;

/// The settings and handler of one listening address, shared by its threads.
pub(crate) struct Server {
    handler: Box<Handler>,
    permits: Arc<Semaphore>,
    /// Where connections are counted.
    pub(crate) metrics: Option<Arc<RatelimitMetrics>>,
    pub(crate) tls: Option<Arc<ServerTls>>,
    /// Connections are closed at this age. `None`: when they are idle.
    pub(crate) age_max: Option<Duration>,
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
            permits: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            metrics: None,
            tls: None,
            age_max: None,
        }
    }

    /// Serves each of `sockets` on a thread of its own until told to stop.
    pub(crate) fn spawn(
        self,
        name: &str,
        sockets: impl IntoIterator<Item = Socket>,
        stop: &watch::Receiver<bool>,
    ) -> io::Result<Vec<JoinHandle<()>>> {
        let server = Arc::new(self);
        let spawn = |(index, socket)| {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            let listener = {
                let _entered = runtime.enter();
                Listener::new(socket)?
            };
            let accepting = accept(listener, Arc::clone(&server), stop.clone());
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

async fn accept(listener: Listener, server: Arc<Server>, mut stop: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    let mut is_exhausted = false;
    loop {
        while connections.try_join_next().is_some() {}
        let accepted = async {
            let permit = Arc::clone(&server.permits)
                .acquire_owned()
                .await
                .expect("never closed");
            (permit, listener.accept().await)
        };
        tokio::select! {
            () = wait_for_stop(&mut stop) => break,
            (permit, accepted) = accepted => match accepted {
                Ok(stream) => {
                    is_exhausted = false;
                    let serving = serve(stream, Arc::clone(&server), stop.clone());
                    connections.spawn(async move {
                        serving.await;
                        drop(permit);
                    });
                }
                Err(error) if is_connection_error(&error) => {}
                Err(error) => {
                    // It goes on until something is closed, and is one thing to know.
                    if !std::mem::replace(&mut is_exhausted, true) {
                        weir_telemetry::log::warn!(%error, "failed to accept rate limit service connections");
                    }
                    tokio::time::sleep(EXHAUSTED_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// Returns once the service is to stop, or is gone.
async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn serve(mut stream: Box<dyn Stream>, server: Arc<Server>, mut stop: watch::Receiver<bool>) {
    let metrics = server.metrics.clone();
    let _counted = metrics.as_deref().map(RatelimitMetrics::connection);
    if let Some(tls) = &server.tls {
        stream = match tls.accept(stream).await {
            Ok(stream) => stream,
            Err(error) => {
                return weir_telemetry::log::debug!(%error, "rate limit service TLS handshake failed");
            }
        };
    }
    let requests = Arc::new(AtomicU64::new(0));
    let (count, age_max) = (Arc::clone(&requests), server.age_max);
    let service = service_fn(move |request| {
        count.fetch_add(1, Relaxed);
        let response = (server.handler)(request);
        async move { Ok::<_, Infallible>(response.await) }
    });
    let expired = async {
        match age_max {
            Some(age) => tokio::time::sleep(age.mul_f64(rand::random_range(AGE_JITTER))).await,
            None => wait_until_idle(&requests).await,
        }
    };
    let builder = builder();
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

fn builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(KEEP_ALIVE)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEAD_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        // After a pause, Envoy has reset every call that timed out. That must not end the connection.
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .keep_alive_interval(Some(KEEP_ALIVE))
        .keep_alive_timeout(Duration::from_secs(20));
    builder
}

/// Returns when nothing was asked for [`IDLE_MAX`].
async fn wait_until_idle(requests: &AtomicU64) {
    let mut before = requests.load(Relaxed);
    loop {
        tokio::time::sleep(IDLE_MAX).await;
        let now = requests.load(Relaxed);
        if now == before {
            return;
        }
        before = now;
    }
}

/// A response in JSON.
pub(crate) fn json(status: StatusCode, view: &impl Serialize) -> Response<Body> {
    let mut text = serde_json::to_string(view).unwrap_or_default();
    // A terminal shows the next prompt on a line of its own.
    text.push('\n');
    respond(status, "application/json", text)
}

/// A response that must not be cached.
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
