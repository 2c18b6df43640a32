//! Opens a connection to an endpoint: TCP, TLS if configured, and the HTTP handshake.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::rc::Rc;

use tokio::net::{TcpStream, UnixStream};
use weir_config::Target;
use weir_io::sockets::is_of_this_machine;

use super::endpoint_pool::Ticket;
use super::lease::Lease;
use crate::transport::socket::Socket;
use crate::transport::stream::Stream;
use crate::transport::tls::speaks_http2;
use crate::upstream::client::http1::Line;
use crate::upstream::client::http2;
use crate::upstream::client::http2::liveness::Heard;
use crate::upstream::client::socket::{UpstreamStream, Wire};
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::target::Speaks;
use crate::upstream::error::UpstreamError;

impl Ticket {
    /// Opens a connection, for as long as the configuration allows.
    ///
    /// # Errors
    /// [`UpstreamError`] of the kinds that happen before anything is sent.
    pub(crate) async fn connect(self) -> Result<Lease, UpstreamError> {
        let timeout = self.pool.state.config.connect_timeout;
        let opened = tokio::time::timeout(timeout, self.open()).await;
        opened.map_err(|_| UpstreamError::ConnectTimeout)?
    }

    async fn open(mut self) -> Result<Lease, UpstreamError> {
        let endpoint = &self.pool.endpoint;
        let (stream, speaks) = dial(&self.pool.state, endpoint.target, endpoint.address, self.speaks).await?;
        let open = self.take_open();
        match speaks {
            Speaks::Http1 => Ok(self.lease_http1(Line::new(stream, open))),
            Speaks::Http2 => {
                let (stream, silence) = Heard::new(stream);
                let shaken = http2::handshake(stream).await;
                let (sender, driver) = shaken.map_err(|error| UpstreamError::Broken(error.into()))?;
                let (lease, shared) = self.lease_http2(sender, silence);
                tokio::task::spawn_local(driver.run(Rc::downgrade(&shared), open));
                Ok(lease)
            }
        }
    }
}

/// Opens a connection to the Unix socket of `target`, or else to `address`.
pub(crate) async fn connect(target: &Target, address: SocketAddr) -> Result<TcpStream, UpstreamError> {
    if let Some(path) = target.unix_path() {
        // Reads, writes and shutdowns are the same calls on all stream sockets. One type for both saves a branch in each.
        let convert = |stream: UnixStream| TcpStream::from_std(OwnedFd::from(stream.into_std()?).into());
        let connected = UnixStream::connect(path).await.and_then(convert);
        return connected.map_err(|error| match is_of_this_machine(&error) {
            true => UpstreamError::Exhausted(error),
            false => UpstreamError::Connect(io::Error::new(error.kind(), format!("{target}: {error}"))),
        });
    }
    let connected = TcpStream::connect(address).await.and_then(|stream| {
        // A small request must not wait for the acknowledgement of the one before it.
        stream.set_nodelay(true)?;
        Ok(stream)
    });
    connected.map_err(|error| UpstreamError::of_dialling(error, address))
}

/// Connects to `address`, which belongs to the target of that index, and finds out which HTTP it speaks, unless it has to
/// be `wanted`.
///
/// # Errors
/// When it cannot be reached, or TLS fails.
pub(crate) async fn dial(
    state: &UpstreamState,
    target: usize,
    address: SocketAddr,
    wanted: Option<Speaks>,
) -> Result<(UpstreamStream, Speaks), UpstreamError> {
    let speaks = state.targets[target].speaks;
    let config = &state.config.targets[target];
    let stream = Wire::new(
        Socket(connect(config, address).await?),
        config.unix_path().is_none(),
    );
    if !config.tls {
        return Ok((Stream::Plain(stream), speaks.unwrap_or(Speaks::Http1)));
    }
    let refused = |why| UpstreamError::TlsHandshake(io::Error::other(why));
    let tls = state.tls().ok_or_else(|| refused("TLS is not initialized"))?;
    let name = state.config.tls.server_name.as_deref().unwrap_or(&config.host);
    let stream = match wanted {
        Some(Speaks::Http1) => tls.connect_http1(name, stream).await,
        Some(Speaks::Http2) | None => tls.connect(name, stream).await,
    };
    let stream = stream.map_err(UpstreamError::TlsHandshake)?;
    let agreed = if speaks_http2(&stream) {
        Speaks::Http2
    } else {
        Speaks::Http1
    };
    // RFC 9113 §3.2: over TLS, HTTP/2 is spoken only once both ends agreed to it.
    if speaks == Some(Speaks::Http2) && agreed != Speaks::Http2 {
        return Err(refused("the upstream does not offer HTTP/2 (ALPN)"));
    }
    Ok((Stream::Tls(Box::new(stream)), agreed))
}
