//! The steps before HTTP on a client connection: the PROXY protocol header and the TLS handshake.

use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::task::Poll;
use std::time::Duration;

use socket2::SockRef;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use super::proxy_protocol::{self, Progress, V1_BYTES_MAX};
use super::tls_passthrough::{self, Hello, Passthrough, read_hello};
use crate::connection::{Connection, Signal};
use crate::protocol::headers::forwarded::Peer;
use crate::state::generation::Terms;
use crate::telemetry::metrics::TransportFailure;
use crate::transport::socket::Socket;
use crate::transport::stream::Stream;
use crate::transport::tls::{ALPN_HTTP2, ALPN_HTTP11, Accepted, ClientCertificate, Terminator};

/// How long a handshake in progress may go on once the worker drains: its client's first request may be on its way, and
/// the slowest links need no longer for what is left of it.
const DRAIN_GRACE: Duration = Duration::from_secs(1);

/// A client's connection, ready for HTTP.
pub(crate) type ClientStream = Stream<TlsStream<Socket>>;

impl ClientStream {
    /// Has the kernel forget what the client has not taken once this is dropped, and tell it so by a reset: a client
    /// that reads nothing would hold megabytes of it for minutes.
    pub(crate) fn reset_at_end(&self) {
        if let Err(error) = SockRef::from(&self.socket().0).set_linger(Some(Duration::ZERO)) {
            weir_telemetry::log::debug!(%error, "failed to reset connection");
        }
    }

    /// Bytes that the kernel has been given and the client's has not acknowledged (TIOCOUTQ, tcp(7)); 0 when it does not
    /// say. The kernel tells of room only once a third of its buffer is free, so writes alone would not show that a slow
    /// client takes anything.
    pub(crate) fn untaken(&self) -> u64 {
        self.socket().untaken().unwrap_or(0)
    }

    /// Holds back a partial segment until the shutdown, or for at most 200 ms (`TCP_CORK`, tcp(7)).
    pub(crate) fn cork_until_shutdown(&self) {
        // A failure only costs one more packet.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(&self.socket().0).set_tcp_cork(true);
    }

    fn socket(&self) -> &Socket {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(stream) => stream.get_ref().0,
        }
    }

    /// Whether the client may speak HTTP/2, or else HTTP/1: over TLS it keeps to what was agreed on (RFC 7301 §3.2,
    /// RFC 9113 §3.2), if it asked for anything.
    pub(crate) fn allows(&self, http2: bool) -> bool {
        let agreed = match self {
            Self::Plain(_) => None,
            Self::Tls(stream) => stream.get_ref().1.alpn_protocol(),
        };
        agreed.is_none_or(|agreed| agreed == if http2 { ALPN_HTTP2 } else { ALPN_HTTP11 })
    }
}

/// A connection whose PROXY header and TLS have been dealt with.
pub(crate) enum Established {
    Http(ClientStream),
    Passthrough(Box<Passthrough>),
}

/// Brings a connection to where HTTP begins, by the terms of its listener. `None` when it ended before, or took longer
/// than a client may be silent.
pub(crate) async fn establish(
    connection: &Connection,
    stream: TcpStream,
    terms: &Terms,
) -> Option<Established> {
    if terms.tls.is_none() && !terms.proxy_protocol && !terms.has_passthrough {
        return Some(Established::Http(ClientStream::Plain(Socket(stream))));
    }
    // Boxed, so that plain connections carry none of it.
    let work = Box::pin(prepare(connection, stream, terms));
    let Some(prepared) = unless_closed(connection, work).await else {
        // It took too long, or the node stops.
        let shard = connection.worker().shard();
        if terms.tls.is_some() {
            shard.transport_failed(TransportFailure::TlsHandshake);
        } else if terms.proxy_protocol {
            shard.transport_failed(TransportFailure::ProxyHeader);
        }
        return None;
    };
    match prepared {
        Ok((stream, peer)) => {
            connection.establish(peer);
            Some(stream)
        }
        Err((failure, error)) => {
            connection.worker().shard().transport_failed(failure);
            let address = connection.peer().address;
            weir_telemetry::log::debug!(%address, failure = failure.label(), %error, "connection closed before the first HTTP request");
            None
        }
    }
}

async fn prepare(
    connection: &Connection,
    mut stream: TcpStream,
    terms: &Terms,
) -> Result<(Established, Peer), (TransportFailure, io::Error)> {
    let mut address = connection.peer().address;
    let mut is_named = true;
    if terms.proxy_protocol {
        if !connection.peer().trusted {
            let error = io::Error::new(io::ErrorKind::PermissionDenied, "peer is not a trusted proxy");
            return Err((TransportFailure::ProxyHeader, error));
        }
        let client = read_proxy_header(&mut stream).await;
        let client = client.map_err(|error| (TransportFailure::ProxyHeader, error))?;
        is_named = client.is_some();
        address = client.map_or(address, |client| client.ip());
    }
    let peer = Peer::new(address, &connection.plan().shared.config().proxy);
    let peer = if is_named { peer } else { peer.untrusted() };
    let failed = |error| (TransportFailure::TlsHandshake, error);
    let mut hello = None;
    if terms.has_passthrough {
        hello = read_hello(&mut stream).await.map_err(failed)?;
    }
    if let Some(hello) = &mut hello
        && let Some(target) = tls_passthrough::target(connection, hello, peer.address)
    {
        let passthrough = Passthrough {
            client: stream,
            hello: std::mem::take(&mut hello.bytes),
            target,
        };
        return Ok((Established::Passthrough(Box::new(passthrough)), peer));
    }
    match &terms.tls {
        None if hello.is_some() => Err(failed(io::Error::other(
            "no passthrough route has this server name",
        ))),
        None => Ok((Established::Http(ClientStream::Plain(Socket(stream))), peer)),
        Some(terminator) => {
            let (stream, certificate) = handshake(terminator, stream, hello).await.map_err(failed)?;
            connection.worker().shard().tls_handshakes.add(1);
            Ok((Established::Http(stream), peer.over_tls(certificate)))
        }
    }
}

async fn handshake(
    terminator: &Terminator,
    mut stream: TcpStream,
    hello: Option<Hello>,
) -> io::Result<(ClientStream, ClientCertificate)> {
    let hello = match hello {
        Some(hello) => Some(hello.accept(&mut stream).await?),
        None => None,
    };
    let Accepted { stream, certificate } = terminator
        .accept(Socket(stream), hello)
        .await
        .map_err(weir_tls::explain_io)?;
    Ok((ClientStream::Tls(Box::new(stream)), certificate))
}

/// Takes the PROXY header off `stream`, and not a byte more. `None`: the connection is that of the socket's peer.
async fn read_proxy_header(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut header = [0; V1_BYTES_MAX];
    let mut filled = 0;
    loop {
        let free = header.get_mut(filled..).unwrap_or_default();
        let peeked = stream.peek(free).await?;
        if peeked == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let seen = header.get(..filled + peeked).unwrap_or_default();
        let progress = proxy_protocol::read(seen);
        let progress = progress.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if let Progress::Complete { client, length } = progress {
            skip(stream, length.saturating_sub(filled)).await?;
            return Ok(client);
        }
        stream
            .read_exact(header.get_mut(filled..filled + peeked).unwrap_or_default())
            .await?;
        filled += peeked;
    }
}

/// Reads `bytes` bytes that say nothing.
async fn skip(stream: &mut TcpStream, mut bytes: usize) -> io::Result<()> {
    const READ_BYTES: usize = 512;
    let mut space = [0; READ_BYTES];
    while bytes > 0 {
        let part = space.get_mut(..bytes.min(READ_BYTES)).unwrap_or_default();
        bytes -= stream.read_exact(part).await?;
    }
    Ok(())
}

/// Runs `work` to its end unless the worker closes the connection first.
async fn unless_closed<F: Future>(connection: &Connection, work: F) -> Option<F::Output> {
    tokio::select! {
        // What has been received is worked off before a signal is heeded.
        biased;
        done = work => Some(done),
        () = closed(connection) => None,
    }
}

/// Ends when the worker closes the connection: at once, or a while after it begins to drain.
async fn closed(connection: &Connection) {
    if signalled(connection, Signal::Drain).await == Signal::Drain {
        let _ = tokio::time::timeout(DRAIN_GRACE, signalled(connection, Signal::Expire)).await;
    }
}

async fn signalled(connection: &Connection, least: Signal) -> Signal {
    poll_fn(|cx| match connection.attend(cx) {
        signal if signal >= least => Poll::Ready(signal),
        _ => Poll::Pending,
    })
    .await
}
