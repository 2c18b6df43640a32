//! Opens a connection to an endpoint: TCP, TLS if configured, and the HTTP handshake.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use tokio::net::{TcpStream, UnixStream};
use weir_config::Target;
use weir_io::sockets::is_resource_exhaustion;

use super::endpoint_pool::ConnectPermit;
use super::lease::Lease;
use crate::transport::socket::Socket;
use crate::transport::stream::MaybeTlsStream;
use crate::transport::tls::is_http2;
use crate::upstream::client::http1::Http1Connection;
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::ReadMonitor;
use crate::upstream::client::socket::{UpstreamSocket, UpstreamStream};
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::target::HttpVersion;
use crate::upstream::error::UpstreamError;

impl ConnectPermit {
    /// Opens a connection within the upstream's connect timeout.
    ///
    /// # Errors
    /// An [`UpstreamError`] that occurred before any part of the request was sent.
    pub(crate) async fn connect(self) -> Result<Lease, UpstreamError> {
        let timeout = self.pool.upstream_state.config.connect_timeout;
        let opened = tokio::time::timeout(timeout, self.connect_without_timeout()).await;
        opened.map_err(|_| UpstreamError::ConnectTimeout)?
    }

    async fn connect_without_timeout(mut self) -> Result<Lease, UpstreamError> {
        let (state, endpoint) = (&self.pool.upstream_state, &self.pool.endpoint);
        let (target, address) = (endpoint.target_index, endpoint.address);
        let (stream, protocol) = connect_and_negotiate(state, target, address, self.required_version).await?;
        let counter = self.take_count_guard();
        match protocol {
            HttpVersion::Http1 => Ok(self.lease_http1(Http1Connection::new(stream, counter))),
            HttpVersion::Http2 => {
                let (stream, silence) = ReadMonitor::new(stream);
                let handshake = http2::handshake(stream).await;
                let (sender, driver) =
                    handshake.map_err(|error| UpstreamError::ConnectionBroken(error.into()))?;
                let (lease, shared) = self.lease_http2(sender, silence);
                tokio::task::spawn_local(driver.run(Rc::downgrade(&shared), counter));
                Ok(lease)
            }
        }
    }
}

/// Opens a connection to the Unix socket of `target`, or else to `address`.
pub(crate) async fn connect_socket(target: &Target, address: SocketAddr) -> Result<TcpStream, UpstreamError> {
    if let Some(path) = target.unix_path() {
        // Wrap the Unix socket in a `TcpStream`. Read, write and shutdown are the same system calls for both socket types, and
        // using one type saves a branch in each call.
        let convert = |stream: UnixStream| TcpStream::from_std(OwnedFd::from(stream.into_std()?).into());
        let connected = UnixStream::connect(path).await.and_then(convert);
        return connected.map_err(|error| match is_resource_exhaustion(&error) {
            true => UpstreamError::LocalResourcesExhausted(error),
            false => UpstreamError::Connect(io::Error::new(error.kind(), format!("{target}: {error}"))),
        });
    }
    let connect_error = |error| UpstreamError::from_connect(error, address);
    let stream = TcpStream::connect(address).await.map_err(connect_error)?;
    // Disable Nagle's algorithm, so that a small request does not wait for the previous one to be acknowledged.
    stream.set_nodelay(true).map_err(connect_error)?;
    Ok(stream)
}

/// Connects to `address`, an endpoint of the target at index `target`. Returns the stream and its HTTP version, which is
/// negotiated unless `required` is HTTP/1.
///
/// # Errors
/// The endpoint is unreachable, or the TLS handshake fails.
pub(crate) async fn connect_and_negotiate(
    state: &UpstreamState,
    target: usize,
    address: SocketAddr,
    required: Option<HttpVersion>,
) -> Result<(UpstreamStream, HttpVersion), UpstreamError> {
    let protocol = state.targets[target].http_version;
    let config = &state.config.targets[target];
    let socket = Socket(connect_socket(config, address).await?);
    let stream = UpstreamSocket::new(socket, config.unix_path().is_none());
    if !config.tls {
        let version = protocol.unwrap_or(HttpVersion::Http1);
        return Ok((MaybeTlsStream::Plain(stream), version));
    }
    let tls_error = |why| UpstreamError::TlsHandshake(io::Error::other(why));
    let tls = state.tls().ok_or_else(|| tls_error("TLS is not initialized"))?;
    let name = state.config.tls.server_name.as_deref().unwrap_or(&config.host);
    let stream = match required {
        Some(HttpVersion::Http1) => tls.connect_http1(name, stream).await,
        Some(HttpVersion::Http2) | None => tls.connect(name, stream).await,
    };
    let stream = stream.map_err(UpstreamError::TlsHandshake)?;
    let negotiated = match is_http2(&stream) {
        true => HttpVersion::Http2,
        false => HttpVersion::Http1,
    };
    // RFC 9113 §3.2: HTTP/2 over TLS must be negotiated with ALPN.
    if protocol == Some(HttpVersion::Http2) && negotiated != HttpVersion::Http2 {
        return Err(tls_error("the upstream does not offer HTTP/2 (ALPN)"));
    }
    Ok((MaybeTlsStream::Tls(Box::new(stream)), negotiated))
}
