//! TLS passthrough: routes a connection by the server name in its ClientHello, and relays it to the upstream without decrypting it.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll};

use http::{HeaderMap, Method, Uri};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::rustls::server::{Accepted, Acceptor};
use weir_config::UrlScheme;
use weir_tls::{HelloReader, HelloState};

use crate::connection::{Connection, RequestGuard, Signal, Tunnel};
use crate::route::MatchInput;
use crate::telemetry::metrics::AccessOutcome;
use crate::transport::write_through::write_through;
use crate::upstream::{HashInput, WorkerUpstream};

/// The content type of a handshake record (RFC 8446 §5.1). No HTTP request starts with it.
const HANDSHAKE_RECORD: u8 = 22;

/// The maximum size of a ClientHello: several times that of one with post-quantum key shares and a session ticket.
const HELLO_BYTES_MAX: usize = 32 << 10;

/// The ClientHello that starts a TLS connection.
pub(crate) struct ClientHello {
    server_name: Option<String>,
    /// Everything that was read, which may include early data.
    pub(crate) bytes: Vec<u8>,
}

/// A connection for a passthrough route.
pub(crate) struct Passthrough {
    pub(crate) client: TcpStream,
    pub(crate) hello: Vec<u8>,
    pub(crate) target: PassthroughTarget,
}

/// The decision of a passthrough route.
pub(crate) enum PassthroughTarget {
    Upstream(Rc<WorkerUpstream>),
    /// The route's `ip_restriction` denies the client.
    Denied,
}

/// Reads the ClientHello. Returns `None`, and consumes nothing, if the client does not speak TLS.
pub(crate) async fn read_hello(stream: &mut TcpStream) -> io::Result<Option<ClientHello>> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 || first != [HANDSHAKE_RECORD] {
        return Ok(None);
    }
    let (mut reader, mut bytes) = (HelloReader::default(), Vec::new());
    while bytes.len() < HELLO_BYTES_MAX {
        bytes.reserve(2048);
        if stream.read_buf(&mut bytes).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let server_name = match reader.read(&bytes) {
            HelloState::Incomplete => continue,
            HelloState::Invalid => None,
            HelloState::Complete(name) => name,
        };
        return Ok(Some(ClientHello { server_name, bytes }));
    }
    let message = "the ClientHello is too large";
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

impl ClientHello {
    /// Hands the hello to rustls, for termination. If rustls rejects it, the client gets an alert.
    pub(crate) async fn accept(self, stream: &mut TcpStream) -> io::Result<Accepted> {
        let (mut acceptor, mut rest) = (Acceptor::default(), &*self.bytes);
        while !rest.is_empty() && acceptor.read_tls(&mut rest)? > 0 {}
        match acceptor.accept() {
            Ok(Some(accepted)) => Ok(accepted),
            Ok(None) => Err(io::Error::new(io::ErrorKind::InvalidData, "invalid ClientHello")),
            Err((error, mut alert)) => {
                let mut record = Vec::new();
                alert.write_all(&mut record)?;
                stream.write_all(&record).await?;
                Err(io::Error::new(io::ErrorKind::InvalidData, error))
            }
        }
    }
}

/// Finds the passthrough target by routing a `GET /` request for the connection's server name. Returns `None` if no route
/// matches, or if the matching route terminates TLS.
pub(crate) fn find_target(
    connection: &Connection,
    hello: &ClientHello,
    client: std::net::IpAddr,
) -> Option<PassthroughTarget> {
    let plan = connection.config();
    let (route, _) = plan.shared.route(&MatchInput {
        listener_index: connection.listener().index(),
        host: hello.server_name.as_deref().unwrap_or_default(),
        path: "/",
        method: &Method::GET,
        headers: &HeaderMap::new(),
        query: "",
        scheme: UrlScheme::Https,
    })?;
    let index = route.destination.upstream().filter(|_| route.tls_passthrough)?;
    Some(match route.admits_address(client) {
        true => PassthroughTarget::Upstream(Rc::clone(plan.upstreams.get(index)?)),
        false => PassthroughTarget::Denied,
    })
}

/// Relays the connection until both sides have closed it, it is idle for `proxy.tunnel_timeout`, or the worker aborts it.
pub(crate) async fn relay(connection: &Rc<Connection>, passthrough: Passthrough) {
    let mut relayed = pin!(connect_and_copy(connection, passthrough));
    let ended = poll_fn(|cx| match connection.poll_signal(cx) {
        Signal::Close => Poll::Ready(Ok(())),
        _ => relayed.as_mut().poll(cx),
    });
    if let Err(error) = ended.await {
        weir_telemetry::log::debug!(target: "weir::proxy::connection", %error, "passthrough connection closed");
    }
}

async fn connect_and_copy(connection: &Rc<Connection>, passthrough: Passthrough) -> io::Result<()> {
    let count = |outcome| connection.worker().metrics_shard().tls_passthrough(outcome);
    let PassthroughTarget::Upstream(upstream) = passthrough.target else {
        count(AccessOutcome::Denied);
        return Err(io::ErrorKind::PermissionDenied.into());
    };
    if connection.worker().rejects_tunnels() {
        count(AccessOutcome::Failed);
        return Err(io::ErrorKind::OutOfMemory.into());
    }
    connection.become_tunnel(Tunnel {
        upstream: None,
        _request_guard: RequestGuard::for_tunnel(connection),
    });
    let _tunnel = connection.take_tunnel();
    let hash = upstream.hash_request(&HashInput {
        headers: &HeaderMap::new(),
        uri: &Uri::default(),
        client_ip: connection.peer().address,
        consumer: None,
    });
    let connected = upstream.connect_tcp(hash).await;
    // Release the upstream, so that a reload can free it while the connection is still open.
    drop(upstream);
    match &connected {
        Ok(_) => count(AccessOutcome::Allowed),
        Err(_) => count(AccessOutcome::Failed),
    }
    let mut server = connected.map_err(|error| io::Error::other(error.to_string()))?;
    server.write_all(&passthrough.hello).await?;
    let mut client = TrackedStream {
        stream: passthrough.client,
        connection,
    };
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}

/// The client's socket, which reports its activity to the idle timeout.
struct TrackedStream<'c> {
    stream: TcpStream,
    connection: &'c Connection,
}

impl AsyncRead for TrackedStream<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        polled.map_ok(|()| self.connection.io_state().count_read())
    }
}

impl TrackedStream<'_> {
    fn record_write(&self, polled: &Poll<io::Result<usize>>) {
        if let Poll::Ready(Ok(bytes)) = polled {
            self.connection.io_state().count_write(*bytes);
        }
    }
}

write_through!(impl[] for TrackedStream<'_>, to stream, telling record_write);
