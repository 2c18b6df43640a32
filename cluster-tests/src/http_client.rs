//! Sends single HTTP/1.1 requests and reads whole responses.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, HOST, HeaderMap};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::{ClientConfig, ConfigBuilder, RootCertStore};

/// The request header that identifies the client. The rules of the scenarios count by it.
pub const CLIENT_IDENTITY_HEADER: &str = "x-client";

/// The bearer token of the admin API, for nodes that require one.
pub(crate) const ADMIN_TOKEN: &str = "scenario";

/// The maximum wait for a response. It exceeds all of the gateway's timeouts, so that the gateway's own response arrives first.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// An HTTP response with its complete body.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// The status.
    pub status: StatusCode,
    /// All headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

impl HttpResponse {
    /// Returns the ID of the node that responded (`X-Weir-Node`).
    #[must_use]
    pub fn node_id(&self) -> Option<&str> {
        self.headers.get("x-weir-node")?.to_str().ok()
    }

    /// Returns the start of the window that the request was counted in (`X-Weir-Window`), in Unix milliseconds.
    #[must_use]
    pub fn window_start_ms(&self) -> Option<u64> {
        self.headers.get("x-weir-window")?.to_str().ok()?.parse().ok()
    }

    /// Returns the hits that remain in the most restrictive window (`RateLimit-Remaining`).
    #[must_use]
    pub fn remaining_hits(&self) -> Option<u64> {
        self.headers
            .get("ratelimit-remaining")?
            .to_str()
            .ok()?
            .parse()
            .ok()
    }
}

/// Sends `GET path` to `address` over a new connection.
///
/// # Errors
/// The connection was refused, or broke before the whole response was read.
pub async fn fetch(address: SocketAddr, path: &str) -> anyhow::Result<HttpResponse> {
    let exchange = async {
        let request = Request::get(path)
            .header(HOST, address.to_string())
            .header(AUTHORIZATION, format!("Bearer {ADMIN_TOKEN}"))
            .body(Empty::new())?;
        read_response(connect(address).await?.send_request(request).await?).await
    };
    tokio::time::timeout(TIMEOUT, exchange)
        .await
        .unwrap_or_else(|_| Err(anyhow!("no answer within {TIMEOUT:?}")))
}

pub(crate) async fn connect(address: SocketAddr) -> anyhow::Result<SendRequest<Empty<Bytes>>> {
    let stream = TcpStream::connect(address).await.context("connecting")?;
    stream.set_nodelay(true)?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await?;
    // The task ends when the sender is dropped or the server disconnects. Errors reach the caller through the sender.
    tokio::spawn(connection);
    Ok(sender)
}

pub(crate) async fn read_response(
    response: hyper::Response<hyper::body::Incoming>,
) -> anyhow::Result<HttpResponse> {
    let (head, body) = response.into_parts();
    Ok(HttpResponse {
        status: head.status,
        headers: head.headers,
        body: body.collect().await.context("reading the body")?.to_bytes(),
    })
}

/// Starts the TLS configuration of a client that trusts `roots`.
#[must_use]
#[expect(
    deprecated,
    reason = "the scenarios need no post-quantum key exchange, which is all that ring lacks"
)]
pub fn tls_client(roots: RootCertStore) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    ClientConfig::builder().with_root_certificates(roots)
}
