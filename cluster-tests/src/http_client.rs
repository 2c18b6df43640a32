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

/// The request header that names the client: what the clusters of the scenarios count by.
pub const CLIENT_HEADER: &str = "x-client";

/// The bearer token of the admin API, where a node asks for one.
pub(crate) const ADMIN_TOKEN: &str = "scenario";

/// Longest wait for an answer: above every wait of the gateway itself, so that its own answer is seen.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// An answer, read to its end.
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
    /// The node that answered (`X-Weir-Node`).
    #[must_use]
    pub fn node(&self) -> Option<&str> {
        self.headers.get("x-weir-node")?.to_str().ok()
    }

    /// The window that the node counted in (`X-Weir-Window`): its start in Unix milliseconds.
    #[must_use]
    pub fn window(&self) -> Option<u64> {
        self.headers.get("x-weir-window")?.to_str().ok()?.parse().ok()
    }

    /// What is left in the tightest window (`RateLimit-Remaining`).
    #[must_use]
    pub fn remaining(&self) -> Option<u64> {
        self.headers
            .get("ratelimit-remaining")?
            .to_str()
            .ok()?
            .parse()
            .ok()
    }
}

/// `GET path` at `address` over a connection of its own.
///
/// # Errors
/// The connection was refused, or broke before the whole response was read.
pub async fn fetch(address: SocketAddr, path: &str) -> anyhow::Result<HttpResponse> {
    let exchange = async {
        let request = Request::get(path)
            .header(HOST, address.to_string())
            .header(AUTHORIZATION, format!("Bearer {ADMIN_TOKEN}"))
            .body(Empty::new())?;
        read(connect(address).await?.send_request(request).await?).await
    };
    tokio::time::timeout(TIMEOUT, exchange)
        .await
        .unwrap_or_else(|_| Err(anyhow!("no answer within {TIMEOUT:?}")))
}

pub(crate) async fn connect(address: SocketAddr) -> anyhow::Result<SendRequest<Empty<Bytes>>> {
    let stream = TcpStream::connect(address).await.context("connecting")?;
    stream.set_nodelay(true)?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await?;
    // Ends with the sender or the server; what breaks it reaches the caller through the sender.
    tokio::spawn(connection);
    Ok(sender)
}

pub(crate) async fn read(response: hyper::Response<hyper::body::Incoming>) -> anyhow::Result<HttpResponse> {
    let (head, body) = response.into_parts();
    Ok(HttpResponse {
        status: head.status,
        headers: head.headers,
        body: body.collect().await.context("reading the body")?.to_bytes(),
    })
}
