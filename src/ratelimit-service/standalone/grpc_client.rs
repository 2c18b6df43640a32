//! Outgoing gRPC connections, for xDS and peer discovery.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::codegen::{BoxFuture, Service};

use super::environment::HostPort;
use crate::server::stream::Stream;

/// The TCP keepalive interval, which detects a dead server. HTTP/2 pings are unsuitable: gRPC servers disconnect clients that
/// send them this often.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// One HTTP/2 connection, closed on drop.
pub(crate) struct Connection {
    sender: SendRequest<Body>,
    _driver: JoinSet<hyper::Result<()>>,
}

/// Starts a gRPC client on `socket`, which is connected to `server`. `tls` includes the name that the server's certificate must
/// match.
pub(crate) async fn connect(
    socket: TcpStream,
    server: &HostPort,
    tls: Option<(Arc<ClientConfig>, &str)>,
) -> io::Result<Grpc<Connection>> {
    socket.set_nodelay(true)?;
    SockRef::from(&socket)
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    handshake(socket, server, tls).await
}

/// Like [`connect`], on any transport.
pub(crate) async fn handshake(
    socket: impl Stream + 'static,
    server: &HostPort,
    tls: Option<(Arc<ClientConfig>, &str)>,
) -> io::Result<Grpc<Connection>> {
    let (scheme, stream): (_, Box<dyn Stream>) = match tls {
        Some((config, name)) => {
            let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
            let stream = TlsConnector::from(config).connect(name, socket).await;
            ("https", Box::new(stream.map_err(weir_tls::explain_io)?))
        }
        None => ("http", Box::new(socket)),
    };
    let origin = Uri::try_from(format!("{scheme}://{server}")).map_err(io::Error::other)?;
    let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (sender, connection) = handshake.await.map_err(io::Error::other)?;
    let _driver = JoinSet::from_iter([connection]);
    let mut client = Grpc::with_origin(Connection { sender, _driver }, origin);
    client.ready().await.map_err(io::Error::other)?;
    Ok(client)
}

impl Service<Request<Body>> for Connection {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<Self::Response, Self::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.sender.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.sender.send_request(request))
    }
}
