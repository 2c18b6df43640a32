//! Tests of the whole request path: a proxy in this process, real sockets, scripted upstreams.
//!
//! A timeout is shorter than a second only where it must fire. A request that must succeed gets another gateway or route. If the
//! test is about both outcomes of one setting, that setting is at least a second.

mod access_log;
mod auth;
mod conformance;
mod downstream;
mod examples;
mod forwarding;
mod rate_limit;
mod routing;
mod server;
mod streams;
mod upstream;

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use hyper::body::Body;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{OnceCell, watch};
use weir_config::Config;
use weir_core::IdentityHasher;
use weir_core::decide::Limiter;

use super::{GossipWaker, Proxy};
use crate::state::shared::ProxyShared;
use crate::telemetry::metrics::registry::ProxySnapshot;

/// The time after which a hanging test fails; far more than any test needs.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

async fn with_timeout<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(TEST_TIMEOUT, future)
        .await
        .expect("the test hangs")
}

/// Waits until the condition holds, and fails with the description after [`TEST_TIMEOUT`].
async fn eventually(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    assert!(
        tokio::time::timeout(TEST_TIMEOUT, polling).await.is_ok(),
        "never: {description}"
    );
}

/// A proxy under test.
struct Gateway {
    proxy: Proxy,
    shared: Arc<ProxyShared>,
}

impl Gateway {
    /// Starts a gateway with one worker in front of `upstream`, with `more` lines of configuration.
    fn start(upstream: SocketAddr, more: &str) -> Self {
        let upstreams = format!("upstreams:\n  - name: up\n    targets: [http://{upstream}]\n    ");
        Self::start_with_defaults(
            &format!("{upstreams}response_timeout: 5s\n{more}"),
            Arc::new(|| Box::pin(std::future::ready(()))),
        )
    }

    fn start_with_defaults(yaml: &str, on_due: GossipWaker) -> Self {
        Self::start_from_yaml(&add_default_settings(yaml), on_due)
    }

    /// Starts a gateway from a complete configuration.
    fn start_from_yaml(yaml: &str, on_due: GossipWaker) -> Self {
        Self::start_from_shared(build_proxy_shared(yaml, on_due))
    }

    fn start_from_shared(shared: ProxyShared) -> Self {
        let shared = Arc::new(shared);
        let proxy = Proxy::start(&shared, &already_ready_signal()).unwrap();
        Self { proxy, shared }
    }

    fn address(&self) -> SocketAddr {
        self.proxy.addresses()[0]
    }

    fn metrics(&self) -> ProxySnapshot {
        self.shared.metrics().snapshot()
    }

    async fn connect(&self) -> RawConnection {
        RawConnection::new(TcpStream::connect(self.address()).await.unwrap())
    }

    /// Opens an HTTP/2 connection.
    async fn connect_http2<B>(&self) -> http2::SendRequest<B>
    where
        B: Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + Unpin + 'static,
    {
        let stream = TcpStream::connect(self.address()).await.unwrap();
        // Like real clients, send the body without waiting for the acknowledgment of the headers.
        stream.set_nodelay(true).unwrap();
        let shaken = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        let (sender, connection) = shaken.unwrap();
        tokio::spawn(connection);
        sender
    }

    /// Sends `request` on a new connection and reads one response.
    async fn send_request(&self, request: &str) -> HttpMessage {
        let mut client = self.connect().await;
        client.send(request).await;
        client.read_message().await
    }
}

/// Returns a readiness signal that is already set, so that clients are served immediately.
fn already_ready_signal() -> watch::Receiver<bool> {
    watch::channel(true).1
}

/// Adds the settings that all tests share to `yaml`.
fn add_default_settings(yaml: &str) -> String {
    let head = "node_id: n1\nlisten: [127.0.0.1:0]\nproxy:\n  workers: 1\n";
    match yaml.strip_prefix("proxy:\n") {
        Some(rest) => format!("{head}{rest}"),
        None => format!("{head}{yaml}"),
    }
}

/// Builds the proxy state for a complete configuration, without starting it.
fn build_proxy_shared(yaml: &str, on_due: GossipWaker) -> ProxyShared {
    let config = Config::from_yaml("test", yaml).unwrap_or_else(|errors| panic!("{errors}"));
    proxy_shared_from_config(config, on_due)
}

fn proxy_shared_from_config(config: Config, on_due: GossipWaker) -> ProxyShared {
    let limiter = Limiter::new(
        config.limiter_rules(),
        config.sync.mode,
        config.sync.significance,
        64,
    );
    let hasher = IdentityHasher::new([7; 16]);
    ProxyShared::new(Arc::new(config), Arc::new(limiter), hasher, on_due)
}

/// Returns an address that refuses connections. Its socket never listens, but stays bound so that no other test gets the port.
async fn closed_port_address() -> SocketAddr {
    static SOCKET: OnceCell<TcpSocket> = OnceCell::const_new();
    let socket = SOCKET.get_or_init(async || {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket
    });
    socket.await.local_addr().unwrap()
}

/// One end of a raw HTTP/1.1 connection, over TCP or TLS.
struct RawConnection<S = TcpStream> {
    stream: S,
    read_buffer: Vec<u8>,
}

/// An HTTP/1 message as received, with chunked framing removed.
#[derive(Debug)]
struct HttpMessage {
    head: String,
    body: Vec<u8>,
}

impl HttpMessage {
    /// Returns the values of a header, joined by `|`.
    fn header(&self, name: &str) -> Option<String> {
        let lines = self.head.lines().skip(1).filter_map(|line| line.split_once(':'));
        let values: Vec<&str> = lines
            .filter(|(field, _)| field.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim())
            .collect();
        (!values.is_empty()).then(|| values.join("|"))
    }

    fn status(&self) -> u16 {
        self.head
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok())
            .unwrap()
    }

    fn body_text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    fn body_json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> RawConnection<S> {
    fn new(stream: S) -> Self {
        Self {
            stream,
            read_buffer: Vec::new(),
        }
    }

    async fn send(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).await.unwrap();
    }

    /// Reads more bytes. Returns false at the end of the stream or after a reset.
    async fn fill_read_buffer(&mut self) -> bool {
        let mut buffer = [0; 16 * 1024];
        let read = self.stream.read(&mut buffer).await.unwrap_or(0);
        self.read_buffer.extend_from_slice(&buffer[..read]);
        read > 0
    }

    /// Reads up to and including `end`. Returns `None` if the stream ends first.
    async fn read_until(&mut self, end: &str) -> Option<String> {
        loop {
            let found = self
                .read_buffer
                .windows(end.len())
                .position(|window| window == end.as_bytes());
            if let Some(at) = found {
                let taken = self.read_buffer.drain(..at + end.len()).collect();
                return Some(String::from_utf8(taken).unwrap());
            }
            if !self.fill_read_buffer().await {
                return None;
            }
        }
    }

    async fn read_exact(&mut self, length: usize) -> Vec<u8> {
        while self.read_buffer.len() < length {
            assert!(
                self.fill_read_buffer().await,
                "ended after {} of {length} bytes",
                self.read_buffer.len()
            );
        }
        self.read_buffer.drain(..length).collect()
    }

    async fn read_head(&mut self) -> Option<HttpMessage> {
        let head = self.read_until("\r\n\r\n").await?;
        Some(HttpMessage {
            head,
            body: Vec::new(),
        })
    }

    /// Reads one message with its body.
    async fn read_message(&mut self) -> HttpMessage {
        let mut message = self.read_head().await.expect("a message");
        if message.header("transfer-encoding").is_some() {
            while let Some(chunk) = self.read_chunk().await {
                message.body.extend(chunk);
            }
        } else if let Some(length) = message.header("content-length") {
            message.body = self.read_exact(length.parse().unwrap()).await;
        }
        message
    }

    /// Reads one chunk; `None` after the last, with its trailers left unread.
    async fn read_chunk(&mut self) -> Option<Vec<u8>> {
        let size = self.read_until("\r\n").await.expect("a chunk size");
        let size = usize::from_str_radix(size.trim(), 16).unwrap();
        if size == 0 {
            return None;
        }
        let data = self.read_exact(size).await;
        assert_eq!(self.read_exact(2).await, b"\r\n");
        Some(data)
    }

    /// Whether the stream has ended without unread data.
    async fn is_at_eof(&mut self) -> bool {
        self.read_buffer.is_empty() && !self.fill_read_buffer().await
    }
}

/// A mock upstream that runs a script on each connection.
struct MockUpstream {
    address: SocketAddr,
    connection_count: Arc<AtomicUsize>,
}

impl MockUpstream {
    /// Starts an upstream that calls `script` with each connection and its zero-based index.
    async fn spawn<S, F>(script: S) -> Self
    where
        S: Fn(RawConnection, usize) -> F + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        Self::spawn_at("127.0.0.1:0", script).await
    }

    /// Starts a scripted upstream at `address`.
    async fn spawn_at<S, F>(address: &str, script: S) -> Self
    where
        S: Fn(RawConnection, usize) -> F + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let connections = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&connections);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(script(RawConnection::new(stream), counter.fetch_add(1, SeqCst)));
            }
        });
        Self {
            address,
            connection_count: connections,
        }
    }

    /// Starts an upstream that responds with the head and body of each request, as text.
    async fn spawn_echo() -> Self {
        Self::spawn(|mut peer, _| async move {
            while let Some(mut request) = peer.read_head().await {
                let body = request
                    .header("content-length")
                    .map_or(0, |length| length.parse().unwrap());
                request.body = peer.read_exact(body).await;
                let text = format!("{}{}", request.head, String::from_utf8_lossy(&request.body));
                let head = "HTTP/1.1 200 OK\r\nConnection: X-Hop\r\nX-Hop: 1\r\nKeep-Alive: timeout=9\r\n";
                peer.send(&format!(
                    "{head}X-End: 2\r\nContent-Length: {}\r\n\r\n{text}",
                    text.len()
                ))
                .await;
            }
        })
        .await
    }

    fn connection_count(&self) -> usize {
        self.connection_count.load(SeqCst)
    }
}
