//! The steps before HTTP on a client connection: the PROXY protocol header and the TLS handshake.

use std::future::{Future, poll_fn};
use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::task::Poll;
use std::time::Duration;

use socket2::SockRef;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use super::proxy_protocol::{self, ParseStatus, V1_BYTES_MAX};
use super::tls_passthrough::{self, ClientHello, Passthrough, read_hello};
use crate::connection::{Connection, Signal};
use crate::protocol::headers::forwarded::ClientPeer;
use crate::state::generation::ListenerOptions;
use crate::telemetry::metrics::TransportFailure;
use crate::transport::socket::Socket;
use crate::transport::stream::MaybeTlsStream;
use crate::transport::tls::{ALPN_HTTP2, ALPN_HTTP11, ClientCertificate, TlsConnection, TlsTerminator};

/// How long a handshake in progress may continue once the worker drains. The client's first request may be on its way, and even
/// the slowest links finish the handshake in this time.
const DRAIN_GRACE: Duration = Duration::from_secs(1);

/// A client's connection, ready for HTTP.
pub(crate) type ClientStream = MaybeTlsStream<TlsStream<Socket>>;

impl ClientStream {
    /// Makes the socket discard undelivered data and send a TCP reset when it is dropped. Otherwise a client that does not read
    /// would hold megabytes of kernel buffers for minutes.
    pub(crate) fn reset_on_close(&self) {
        if let Err(error) = SockRef::from(&self.socket().0).set_linger(Some(Duration::ZERO)) {
            weir_telemetry::log::debug!(%error, "failed to reset connection");
        }
    }

    /// Returns the written bytes that the client has not acknowledged (TIOCOUTQ, tcp(7)), or 0 if unknown. The kernel reports a
    /// socket as writable only once a third of its buffer is free, so writes alone would not show the progress of a slow
    /// client.
    pub(crate) fn unacked_bytes(&self) -> u64 {
        self.socket().unacked_bytes().unwrap_or(0)
    }

    /// Returns whether the kernel holds bytes from the client.
    pub(crate) fn has_unread_bytes(&self) -> bool {
        matches!(
            SockRef::from(&self.socket().0).peek(&mut [MaybeUninit::uninit()]),
            Ok(1)
        )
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

    /// Returns whether the client may use the given protocol: HTTP/2 if `http2` is true, otherwise HTTP/1. If ALPN negotiated a
    /// protocol, the client must use that one (RFC 7301 §3.2, RFC 9113 §3.2).
    pub(crate) fn alpn_allows(&self, http2: bool) -> bool {
        let negotiated = match self {
            Self::Plain(_) => None,
            Self::Tls(stream) => stream.get_ref().1.alpn_protocol(),
        };
        negotiated.is_none_or(|negotiated| negotiated == if http2 { ALPN_HTTP2 } else { ALPN_HTTP11 })
    }
}

/// A connection after its PROXY header and TLS handshake have been processed.
pub(crate) enum EstablishedStream {
    Http(ClientStream),
    Passthrough(Box<Passthrough>),
}

/// Reads the PROXY header and performs the TLS handshake, as the listener's `options` require. Returns `None` if the connection
/// fails, closes or times out first.
pub(crate) async fn establish_stream(
    connection: &Connection,
    stream: TcpStream,
    options: &ListenerOptions,
) -> Option<EstablishedStream> {
    if options.tls.is_none() && !options.proxy_protocol && !options.has_tls_passthrough {
        return Some(EstablishedStream::Http(ClientStream::Plain(Socket(stream))));
    }
    // Boxed, so that plain connections do not hold this state.
    let work = Box::pin(negotiate_proxy_and_tls(connection, stream, options));
    let Some(prepared) = run_unless_closed(connection, work).await else {
        // The handshake timed out, or the node is shutting down.
        let shard = connection.worker().metrics_shard();
        if options.tls.is_some() {
            shard.record_transport_failure(TransportFailure::TlsHandshake);
        } else if options.proxy_protocol {
            shard.record_transport_failure(TransportFailure::ProxyHeader);
        }
        return None;
    };
    match prepared {
        Ok((stream, peer)) => {
            connection.set_peer(peer);
            Some(stream)
        }
        Err((failure, error)) => {
            let shard = connection.worker().metrics_shard();
            shard.record_transport_failure(failure);
            let address = connection.peer().address;
            weir_telemetry::log::debug!(%address, failure = failure.label(), %error, "connection closed before the first HTTP request");
            None
        }
    }
}

async fn negotiate_proxy_and_tls(
    connection: &Connection,
    mut stream: TcpStream,
    options: &ListenerOptions,
) -> Result<(EstablishedStream, ClientPeer), (TransportFailure, io::Error)> {
    let mut address = connection.peer().address;
    let mut has_client = true;
    if options.proxy_protocol {
        if !connection.peer().is_trusted {
            let error = io::Error::new(io::ErrorKind::PermissionDenied, "peer is not a trusted proxy");
            return Err((TransportFailure::ProxyHeader, error));
        }
        let client = read_proxy_header(&mut stream).await;
        let client = client.map_err(|error| (TransportFailure::ProxyHeader, error))?;
        has_client = client.is_some();
        address = client.map_or(address, |client| client.ip());
    }
    let peer = ClientPeer::new(address, &connection.config().shared.config().proxy);
    let peer = if has_client { peer } else { peer.into_untrusted() };
    let failed = |error| (TransportFailure::TlsHandshake, error);
    let mut hello = None;
    if options.has_tls_passthrough {
        hello = read_hello(&mut stream).await.map_err(failed)?;
    }
    if let Some(hello) = &mut hello
        && let Some(target) = tls_passthrough::find_target(connection, hello, peer.address)
    {
        let passthrough = Passthrough {
            client: stream,
            hello: std::mem::take(&mut hello.bytes),
            target,
        };
        return Ok((EstablishedStream::Passthrough(Box::new(passthrough)), peer));
    }
    match &options.tls {
        None if hello.is_some() => Err(failed(io::Error::other(
            "no passthrough route has this server name",
        ))),
        None => Ok((EstablishedStream::Http(ClientStream::Plain(Socket(stream))), peer)),
        Some(terminator) => {
            let (stream, certificate) = accept_tls(terminator, stream, hello).await.map_err(failed)?;
            connection.worker().metrics_shard().tls_handshakes.add(1);
            let mut peer = peer.with_tls(certificate);
            // A proxy may send the requests of all hosts over one connection, and does not reconnect after a 421.
            if let ClientStream::Tls(tls) = &stream
                && !peer.is_trusted
            {
                peer.server_name = tls.get_ref().1.server_name().map(Box::from);
            }
            Ok((EstablishedStream::Http(stream), peer))
        }
    }
}

async fn accept_tls(
    terminator: &TlsTerminator,
    mut stream: TcpStream,
    hello: Option<ClientHello>,
) -> io::Result<(ClientStream, ClientCertificate)> {
    let hello = match hello {
        Some(hello) => Some(hello.accept(&mut stream).await?),
        None => None,
    };
    let accepted = terminator.accept(Socket(stream), hello).await;
    let TlsConnection { stream, certificate } = accepted.map_err(weir_tls::explain_io)?;
    Ok((ClientStream::Tls(Box::new(stream)), certificate))
}

/// Reads exactly the PROXY header from `stream`, and returns the client's address. `None` means that the socket's peer is the
/// client.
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
        let progress = proxy_protocol::parse_partial(seen);
        let progress = progress.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if let ParseStatus::Complete { client, length } = progress {
            skip_bytes(stream, length.saturating_sub(filled)).await?;
            return Ok(client);
        }
        let peeked_part = header.get_mut(filled..filled + peeked).unwrap_or_default();
        stream.read_exact(peeked_part).await?;
        filled += peeked;
    }
}

/// Reads and discards `bytes` bytes.
async fn skip_bytes(stream: &mut TcpStream, mut bytes: usize) -> io::Result<()> {
    const SKIP_BUFFER_BYTES: usize = 512;
    let mut buffer = [0; SKIP_BUFFER_BYTES];
    while bytes > 0 {
        let part = buffer.get_mut(..bytes.min(SKIP_BUFFER_BYTES)).unwrap_or_default();
        bytes -= stream.read_exact(part).await?;
    }
    Ok(())
}

/// Runs `work` to its end unless the worker closes the connection first.
async fn run_unless_closed<F: Future>(connection: &Connection, work: F) -> Option<F::Output> {
    tokio::select! {
        // Received data is processed before a signal.
        biased;
        done = work => Some(done),
        () = wait_for_close(connection) => None,
    }
}

/// Waits until the worker signals that the connection must close. If the signal is to drain, also waits for a grace period.
async fn wait_for_close(connection: &Connection) {
    if wait_for_signal(connection, Signal::Drain).await == Signal::Drain {
        let _ = tokio::time::timeout(DRAIN_GRACE, wait_for_signal(connection, Signal::Close)).await;
    }
}

async fn wait_for_signal(connection: &Connection, minimum: Signal) -> Signal {
    poll_fn(|cx| match connection.poll_signal(cx) {
        signal if signal >= minimum => Poll::Ready(signal),
        _ => Poll::Pending,
    })
    .await
}
