//! Ends a query at once if its name server sends a malformed response.
//!
//! The DNS library ignores such a datagram, and waits for the timeout. A server that garbles only its AAAA responses would then
//! delay every address lookup. Datagrams from another address or with another ID are still ignored, so a forger must guess the
//! port and the ID, as for a well-formed response.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hickory_resolver::net::runtime::{DnsUdpSocket, RuntimeProvider, TokioRuntimeProvider};
use hickory_resolver::proto::op::DnsResponse;
use tokio::net::UdpSocket;

/// The Tokio runtime, with UDP sockets that detect malformed responses.
#[derive(Clone, Default)]
pub(super) struct CheckingRuntime(TokioRuntimeProvider);

/// The socket of a single query. The DNS library binds a new one for each attempt.
pub(super) struct CheckingSocket {
    socket: UdpSocket,
    server: SocketAddr,
    /// The first two bytes of the query (RFC 1035, section 4.1.1).
    query_id: OnceLock<[u8; 2]>,
}

type PendingSocket<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

impl RuntimeProvider for CheckingRuntime {
    type Handle = <TokioRuntimeProvider as RuntimeProvider>::Handle;
    type Timer = <TokioRuntimeProvider as RuntimeProvider>::Timer;
    type Tcp = <TokioRuntimeProvider as RuntimeProvider>::Tcp;
    type Udp = CheckingSocket;

    fn create_handle(&self) -> Self::Handle {
        self.0.create_handle()
    }

    fn connect_tcp(
        &self,
        server: SocketAddr,
        local: Option<SocketAddr>,
        timeout: Option<Duration>,
    ) -> PendingSocket<Self::Tcp> {
        self.0.connect_tcp(server, local, timeout)
    }

    fn bind_udp(&self, local: SocketAddr, server: SocketAddr) -> PendingSocket<Self::Udp> {
        let socket = self.0.bind_udp(local, server);
        Box::pin(async move {
            Ok(CheckingSocket {
                socket: socket.await?,
                server,
                query_id: OnceLock::new(),
            })
        })
    }
}

impl DnsUdpSocket for CheckingSocket {
    type Time = <UdpSocket as DnsUdpSocket>::Time;

    fn poll_send_to(
        &self,
        cx: &mut Context<'_>,
        query: &[u8],
        server: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        self.query_id.get_or_init(|| [query[0], query[1]]);
        self.socket.poll_send_to(cx, query, server)
    }

    fn poll_recv_from(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        let (length, source) = ready!(DnsUdpSocket::poll_recv_from(&self.socket, cx, buffer))?;
        let datagram = &buffer[..length];
        let endpoint = |address: SocketAddr| (address.ip().to_canonical(), address.port());
        if endpoint(source) == endpoint(self.server)
            && self.query_id.get().is_some_and(|id| datagram.starts_with(id))
            && let Err(error) = DnsResponse::from_buffer(datagram.to_vec())
        {
            let message = format!("malformed DNS response: {error}");
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
        }
        Poll::Ready(Ok((length, source)))
    }
}
