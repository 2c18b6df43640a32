//! A small HTTP/1.1 client for the commands that talk to a node or to the demo's upstream.
//!
//! Bounded in time ([`TIMEOUT`]) and size ([`BODY_BYTES_MAX`]); never follows a redirect, never retries
//! a request that may have been processed.

use std::io;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderMap, HeaderValue};
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use weir_admin::views::ErrorView;
use weir_core::text::sanitize;

/// The timeout for one exchange, from connecting to the last byte of the body. It is well above the duration of an admin
/// request, and short enough that a command does not seem to hang.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum size of a response body. A thousand limits with their replicas take about 1 MiB.
pub const BODY_BYTES_MAX: usize = 16 << 20;

/// A response, read to its end.
#[derive(Clone, Debug)]
pub struct Response {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

impl Response {
    /// The body as JSON.
    ///
    /// # Errors
    /// The body is not JSON of the shape `T`; the message shows how it starts.
    pub fn json<T: serde::de::DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_slice(&self.body)
            .with_context(|| format!("unexpected response body: {}", self.excerpt()))
    }

    /// The header `name` as text, if it is there and printable.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The start of the body, for messages.
    #[must_use]
    pub fn excerpt(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        let start: String = text.trim().chars().take(200).collect();
        sanitize(&start).into_owned()
    }
}

/// Makes one request over a new connection. `address` is `host:port` or `http://host:port`.
///
/// # Errors
/// The address is invalid or unreachable, the exchange fails or takes longer than [`TIMEOUT`], or the body is larger than
/// [`BODY_BYTES_MAX`]. An HTTP error status is not an error.
pub async fn request(
    method: Method,
    address: &str,
    path: &str,
    headers: HeaderMap,
    body: Bytes,
) -> anyhow::Result<Response> {
    Client::new(address)?.request(method, path, headers, body).await
}

/// Returns the admin API response if its status is 200.
///
/// # Errors
/// Any other status. The error has the message from the body.
pub fn require_ok(response: &Response) -> anyhow::Result<&Response> {
    if response.status == StatusCode::OK {
        return Ok(response);
    }
    let error: ErrorView = response
        .json()
        .with_context(|| format!("status {}", response.status))?;
    bail!("{} ({})", sanitize(&error.message), response.status)
}

/// Returns the headers of an admin request: the JSON content type, and the bearer token if there is one.
///
/// # Errors
/// The token is not a valid header value.
pub fn admin_headers(token: Option<&str>) -> anyhow::Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Some(token) = token {
        let mut value = HeaderValue::try_from(format!("Bearer {token}").into_bytes())
            .context("the admin token contains characters that are invalid in an HTTP header")?;
        value.set_sensitive(true);
        headers.insert(AUTHORIZATION, value);
    }
    Ok(headers)
}

/// Keeps one connection to one server, and connects again when the server closed it.
#[derive(Debug)]
pub struct Client {
    authority: String,
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl Client {
    /// Creates a client for `address`, which is `host:port` or `http://host:port`. It connects on the first request.
    ///
    /// # Errors
    /// `address` has neither form.
    pub fn new(address: &str) -> anyhow::Result<Self> {
        Ok(Self {
            authority: parse_authority(address)?,
            sender: None,
        })
    }

    /// The server, as `host:port`.
    #[must_use]
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Connects in advance of the next request.
    ///
    /// # Errors
    /// The server refuses the connection, or does not accept it within [`TIMEOUT`].
    pub async fn connect(&mut self) -> anyhow::Result<()> {
        let connected = tokio::time::timeout(TIMEOUT, connect(&self.authority)).await;
        let connected = connected.unwrap_or_else(|_| Err(anyhow!("connection timed out after {TIMEOUT:?}")));
        self.sender = Some(connected.with_context(|| format!("http://{}", self.authority))?);
        Ok(())
    }

    /// Makes one request. Not cancel safe: drop the client after a cancellation.
    ///
    /// # Errors
    /// See [`request`]. After an error, the next request reconnects.
    pub async fn request(
        &mut self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> anyhow::Result<Response> {
        let description = format!("{method} http://{}{path}", self.authority);
        let request = Request::builder().method(method).uri(path);
        let request = request.header(HOST, &self.authority).body(Full::new(body));
        let mut request = request.context(description.clone())?;
        request.headers_mut().extend(headers);
        let outcome = tokio::time::timeout(TIMEOUT, self.exchange(request)).await;
        let outcome = outcome.unwrap_or_else(|_| Err(anyhow!("response timed out after {TIMEOUT:?}")));
        if outcome.is_err() {
            self.sender = None;
        }
        outcome.context(description)
    }

    /// `GET path` without further headers.
    ///
    /// # Errors
    /// See [`Client::request`].
    pub async fn get(&mut self, path: &str) -> anyhow::Result<Response> {
        self.request(Method::GET, path, HeaderMap::new(), Bytes::new())
            .await
    }

    async fn exchange(&mut self, request: Request<Full<Bytes>>) -> anyhow::Result<Response> {
        let (head, body) = self.send(request).await?.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await;
        let body = body.map_err(|error| anyhow!("failed to read the response: {error}"))?;
        Ok(Response {
            status: head.status,
            headers: head.headers,
            body: body.to_bytes(),
        })
    }

    /// Sends over the existing connection, or over a new one if it closed before the request was sent.
    async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> anyhow::Result<http::Response<hyper::body::Incoming>> {
        let mut unsent = request;
        if let Some(mut sender) = self.sender.take()
            && sender.ready().await.is_ok()
        {
            match sender.try_send_request(unsent).await {
                Ok(response) => {
                    self.sender = Some(sender);
                    return Ok(response);
                }
                Err(mut failure) => match failure.take_message() {
                    Some(request) => unsent = request,
                    None => return Err(failure.into_error().into()),
                },
            }
        }
        let mut sender = connect(&self.authority).await?;
        let response = sender.send_request(unsent).await?;
        self.sender = Some(sender);
        Ok(response)
    }
}

async fn connect(authority: &str) -> anyhow::Result<SendRequest<Full<Bytes>>> {
    let stream = TcpStream::connect(authority).await?;
    stream.set_nodelay(true)?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await?;
    // The connection task ends when the sender is dropped or the server closes the connection. Errors reach the caller through
    // the sender.
    tokio::spawn(connection);
    Ok(sender)
}

fn parse_authority(address: &str) -> anyhow::Result<String> {
    let bare = address.strip_prefix("http://").unwrap_or(address);
    let bare = bare.strip_suffix('/').unwrap_or(bare);
    // A node that listens on `:PORT` is reachable on loopback.
    if bare.starts_with(':') && !bare.starts_with("::") {
        return parse_authority(&format!("127.0.0.1{bare}"));
    }
    let parsed: http::uri::Authority = bare
        .parse()
        .map_err(|_| anyhow!("invalid address `{address}`: expected HOST:PORT or http://HOST:PORT"))?;
    if bare.parse::<u16>().is_ok() {
        bail!("address `{address}` has no host: did you mean 127.0.0.1:{bare}?");
    }
    if parsed.port_u16().is_none() {
        bail!("address `{address}` has no port: expected HOST:PORT or http://HOST:PORT");
    }
    Ok(bare.to_owned())
}

/// Returns whether `error` is a refused connection, so that the request was never sent.
#[must_use]
pub fn is_connection_refused(error: &anyhow::Error) -> bool {
    let mut causes = error.chain().filter_map(|it| it.downcast_ref::<io::Error>());
    causes.any(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
}

/// Returns whether the server closed the connection instead of responding.
pub(crate) fn is_connection_closed(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        let kind = cause.downcast_ref().map(io::Error::kind);
        matches!(
            kind,
            Some(io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe)
        ) || cause
            .downcast_ref()
            .is_some_and(hyper::Error::is_incomplete_message)
    })
}

/// Returns a client for each of `addresses`.
///
/// # Errors
/// Those of [`Client::new`].
pub fn clients_for(addresses: impl IntoIterator<Item = impl AsRef<str>>) -> anyhow::Result<Vec<Client>> {
    addresses.into_iter().map(|it| Client::new(it.as_ref())).collect()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn an_address_is_host_and_port_with_or_without_the_scheme() {
        for address in [
            "127.0.0.1:8001",
            "http://127.0.0.1:8001",
            "http://127.0.0.1:8001/",
        ] {
            assert_eq!(Client::new(address).unwrap().authority(), "127.0.0.1:8001");
        }
        for address in ["", "127.0.0.1", "https://a:1", "a:1/path", "a:99999"] {
            assert!(Client::new(address).is_err(), "{address} was accepted");
        }
    }

    #[test]
    fn a_connection_closed_by_the_server_is_replaced_and_a_live_one_is_kept() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
            let server = tokio::spawn(async move {
                // The server answers two requests on the first connection and closes it. It then answers one request on the
                // second connection.
                for requests in [2, 1] {
                    let (mut stream, _) = listener.accept().await.unwrap();
                    for _ in 0..requests {
                        serve_test_response(&mut stream).await;
                    }
                }
            });
            for _ in 0..3 {
                let response = client.get("/x?y=1").await.unwrap();
                assert_eq!(
                    (response.status, &response.body[..]),
                    (StatusCode::OK, &b"{}"[..])
                );
            }
            server.await.unwrap();
        });
    }

    async fn serve_test_response(stream: &mut TcpStream) {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        assert!(head.starts_with(b"GET /x?y=1 HTTP/1.1\r\n"));
        stream
            .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}")
            .await
            .unwrap();
    }
}
