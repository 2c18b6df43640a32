//! Clients that send requests continuously, and never retry one that may have been received.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::load_balancer::Endpoints;
use crate::http_client::CLIENT_IDENTITY_HEADER;

/// The pause between two requests of a client, long enough that a debug build has time for its other work.
const REQUEST_PAUSE: Duration = Duration::from_millis(5);
/// The maximum wait for a response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of connections on which a client tries to send one request.
const SEND_ATTEMPTS_MAX: usize = 10;

/// The HTTP version and connection reuse of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// HTTP/1.1, reusing one connection for as long as it is open.
    KeepAlive,
    /// HTTP/1.1, with a new connection for each request.
    NewConnection,
    /// HTTP/2 with prior knowledge, reusing one connection for as long as it is open.
    Http2,
}

impl ClientKind {
    /// All client kinds.
    pub const ALL: [Self; 3] = [Self::KeepAlive, Self::NewConnection, Self::Http2];
}

/// The request and connection counts of the clients of one kind.
#[derive(Debug, Default)]
pub struct ClientStats {
    answered_count: AtomicU64,
    opened_connection_count: AtomicU64,
    unsent_requests: AtomicU64,
}

impl ClientStats {
    /// Returns the number of requests that were answered with 200.
    #[must_use]
    pub fn answered_count(&self) -> u64 {
        self.answered_count.load(Relaxed)
    }

    /// Returns the number of connections opened.
    #[must_use]
    pub fn opened_connection_count(&self) -> u64 {
        self.opened_connection_count.load(Relaxed)
    }

    /// Returns how often a connection closed before any byte of a request was written. No server can have received such a
    /// request, so it is sent on another connection.
    #[must_use]
    pub fn unsent_requests(&self) -> u64 {
        self.unsent_requests.load(Relaxed)
    }
}

/// A set of clients that send requests continuously.
#[derive(Debug)]
pub struct Traffic {
    clients: JoinSet<anyhow::Result<()>>,
    is_stopped: Arc<AtomicBool>,
    /// The counts of each client kind.
    stats: [Arc<ClientStats>; ClientKind::ALL.len()],
}

impl Traffic {
    /// The identity that all the clients are counted as.
    pub const CLIENT_IDENTITY: &str = "traffic";

    /// Starts `per_kind` clients of each kind.
    #[must_use]
    pub fn start(per_kind: usize, endpoints: &Arc<Endpoints>) -> Self {
        let mut traffic = Self {
            clients: JoinSet::new(),
            is_stopped: Arc::default(),
            stats: Default::default(),
        };
        for (kind, stats) in ClientKind::ALL.into_iter().zip(&traffic.stats) {
            for _ in 0..per_kind {
                let client = Client {
                    kind,
                    endpoints: Arc::clone(endpoints),
                    stats: Arc::clone(stats),
                    idle_connection: None,
                };
                traffic.clients.spawn(client.run(Arc::clone(&traffic.is_stopped)));
            }
        }
        traffic
    }

    /// Returns the number of requests answered so far.
    #[must_use]
    pub fn answered_count(&self) -> u64 {
        self.stats.iter().map(|stats| stats.answered_count()).sum()
    }

    /// Asserts that all clients are still running.
    ///
    /// # Panics
    /// A request has failed.
    pub fn assert_no_failure(&mut self) {
        if let Some(ended) = self.clients.try_join_next() {
            panic!("a client has ended: {ended:?}");
        }
    }

    /// Waits until the given number of additional `requests` have been answered.
    ///
    /// # Panics
    /// A request fails.
    pub async fn await_more_responses(&mut self, requests: u64) {
        let enough = self.answered_count() + requests;
        while self.answered_count() < enough {
            self.assert_no_failure();
            tokio::time::sleep(REQUEST_PAUSE).await;
        }
    }

    /// Waits until the clients of each kind have received `per_kind` responses since they started.
    ///
    /// # Panics
    /// A request fails.
    pub async fn await_total_responses(&mut self, per_kind: u64) {
        while self.stats.iter().any(|stats| stats.answered_count() < per_kind) {
            self.assert_no_failure();
            tokio::time::sleep(REQUEST_PAUSE).await;
        }
    }

    /// Stops the clients and returns the counts of each kind.
    ///
    /// # Panics
    /// A request has failed.
    pub async fn stop(mut self) -> Vec<(ClientKind, Arc<ClientStats>)> {
        self.is_stopped.store(true, Relaxed);
        while let Some(client) = self.clients.join_next().await {
            let outcome = client.expect("a client does not panic");
            outcome.expect("no request failed");
        }
        ClientKind::ALL.into_iter().zip(self.stats).collect()
    }
}

enum Connection {
    Http1(http1::SendRequest<Empty<Bytes>>),
    Http2(http2::SendRequest<Empty<Bytes>>),
}

impl Connection {
    async fn open(kind: ClientKind, address: SocketAddr) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await.context("connecting")?;
        stream.set_nodelay(true)?;
        let io = TokioIo::new(stream);
        // Either task ends when the sender is dropped or the server closes the connection.
        Ok(if kind == ClientKind::Http2 {
            let (sender, connection) = http2::handshake(TokioExecutor::new(), io).await?;
            tokio::spawn(connection);
            Self::Http2(sender)
        } else {
            let (sender, connection) = http1::handshake(io).await?;
            tokio::spawn(connection);
            Self::Http1(sender)
        })
    }

    async fn is_open(&mut self) -> bool {
        match self {
            Self::Http1(sender) => sender.ready().await.is_ok(),
            Self::Http2(sender) => sender.ready().await.is_ok(),
        }
    }

    #[expect(clippy::result_large_err, reason = "hyper's error returns the unsent request")]
    async fn send(
        &mut self,
        request: EmptyRequest,
    ) -> Result<Response<Incoming>, TrySendError<EmptyRequest>> {
        match self {
            Self::Http1(sender) => sender.try_send_request(request).await,
            Self::Http2(sender) => sender.try_send_request(request).await,
        }
    }
}

type EmptyRequest = Request<Empty<Bytes>>;

struct Client {
    kind: ClientKind,
    endpoints: Arc<Endpoints>,
    stats: Arc<ClientStats>,
    idle_connection: Option<Connection>,
}

impl Client {
    async fn run(mut self, is_stopped: Arc<AtomicBool>) -> anyhow::Result<()> {
        while !is_stopped.load(Relaxed) {
            let exchange = tokio::time::timeout(REQUEST_TIMEOUT, self.send_request()).await;
            exchange
                .context("no answer in time")
                .flatten()
                .with_context(|| format!("{:?}", self.kind))?;
            self.stats.answered_count.fetch_add(1, Relaxed);
            tokio::time::sleep(REQUEST_PAUSE).await;
        }
        Ok(())
    }

    /// Sends one request and reads the whole response, which must be a 200.
    async fn send_request(&mut self) -> anyhow::Result<()> {
        let mut request = Request::get("http://app.example/")
            .header(CLIENT_IDENTITY_HEADER, Traffic::CLIENT_IDENTITY)
            .header("host", "app.example")
            .body(Empty::new())?;
        for _ in 0..SEND_ATTEMPTS_MAX {
            let mut connection = self.take_or_open_connection().await?;
            let response = match connection.send(request).await {
                Ok(response) => response,
                Err(mut error) => match error.take_message() {
                    Some(unsent) => {
                        self.stats.unsent_requests.fetch_add(1, Relaxed);
                        request = unsent;
                        continue;
                    }
                    None => return Err(error.into_error().into()),
                },
            };
            let status = response.status();
            let body = response.into_body().collect().await.context("reading the body")?;
            if status != StatusCode::OK {
                bail!("{status}: {}", String::from_utf8_lossy(&body.to_bytes()));
            }
            if self.kind != ClientKind::NewConnection {
                self.idle_connection = Some(connection);
            }
            return Ok(());
        }
        bail!("{SEND_ATTEMPTS_MAX} connections took no request")
    }

    async fn take_or_open_connection(&mut self) -> anyhow::Result<Connection> {
        if let Some(mut idle) = self.idle_connection.take()
            && idle.is_open().await
        {
            return Ok(idle);
        }
        self.stats.opened_connection_count.fetch_add(1, Relaxed);
        Connection::open(self.kind, self.endpoints.next()).await
    }
}
