//! The TCP connection to an upstream, and whether the last request has reached it.
//!
//! A server may end an idle connection while a request is on its way. Its FIN or its 408 response acknowledges all bytes that
//! had arrived by then (RFC 9293 §3.4). If these include none of the request, the server has not processed it, and it may be
//! sent again whatever its method (RFC 9110 §9.2.2).

use std::io;
use std::os::fd::AsFd as _;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::transport::socket::Socket;
use crate::transport::stream::MaybeTlsStream;
use crate::transport::write_through::write_through;

/// The upstream connection below HTTP and TLS. It tracks whether the last request was delivered.
pub(crate) struct UpstreamSocket {
    pub(crate) socket: Socket,
    /// The bytes written since the last request began.
    request_bytes: u64,
    /// Whether a write found that the connection was aborted without a FIN. Reads then return zero bytes, as they do after a
    /// FIN.
    is_aborted: bool,
    /// Whether this is TCP. A Unix socket has no acknowledgments; a write to a closed one fails at once instead.
    is_tcp: bool,
}

impl UpstreamSocket {
    pub(crate) fn new(socket: Socket, is_tcp: bool) -> Self {
        Self {
            socket,
            request_bytes: 0,
            is_aborted: false,
            is_tcp,
        }
    }

    pub(crate) fn begin_request(&mut self) {
        self.request_bytes = 0;
    }

    /// Whether the server has acknowledged no byte of the last request. The result is reliable only after a FIN or a response,
    /// because TCP delays acknowledgments and the kernel ignores the acknowledgment in a reset.
    pub(crate) fn is_request_undelivered(&self) -> bool {
        let Self { socket, is_tcp, .. } = self;
        let unacked = if *is_tcp { socket.unacked_bytes() } else { Some(0) };
        !self.is_aborted && unacked.is_some_and(|unacked| unacked >= self.request_bytes)
    }

    fn record_write(&mut self, polled: &Poll<io::Result<usize>>) {
        match polled {
            Poll::Ready(Ok(bytes)) => self.request_bytes = self.request_bytes.saturating_add(*bytes as u64),
            // Linux reports a reset that follows a FIN as EPIPE.
            Poll::Ready(Err(error)) => self.is_aborted |= error.kind() != io::ErrorKind::BrokenPipe,
            Poll::Pending => {}
        }
    }
}

impl AsyncRead for UpstreamSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_read(cx, buf)
    }
}

write_through!(impl[] for UpstreamSocket, to socket, telling record_write);

/// A connection to an endpoint, ready for HTTP.
pub(crate) type UpstreamStream = MaybeTlsStream<TlsStream<UpstreamSocket>, UpstreamSocket>;

impl UpstreamStream {
    /// Whether the server has closed this idle connection, or has sent unsolicited data.
    pub(crate) fn is_unusable(&mut self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        Pin::new(self)
            .poll_read(&mut cx, &mut ReadBuf::new(&mut [0]))
            .is_ready()
    }

    /// Moves the socket from another worker's runtime to that of this thread.
    ///
    /// # Errors
    /// The process is out of file descriptors or memory.
    pub(crate) fn move_to_current_runtime(&mut self) -> io::Result<()> {
        // TLS only lends its socket, so it is replaced by a duplicate.
        let Socket(socket) = &mut self.socket_mut().socket;
        *socket = TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())?;
        Ok(())
    }

    pub(crate) fn socket_mut(&mut self) -> &mut UpstreamSocket {
        match self {
            Self::Plain(wire) => wire,
            Self::Tls(stream) => stream.get_mut().0,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    async fn connect_socket_pair() -> (UpstreamSocket, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (
            UpstreamSocket::new(Socket(client), true),
            listener.accept().await.unwrap().0,
        )
    }

    /// Whether a second request counts as undelivered if the server ends the connection before or after reading its start.
    async fn is_second_request_undelivered(closes_first: bool, resets: bool) -> bool {
        let (mut wire, mut server) = connect_socket_pair().await;
        wire.write_all(b"first").await.unwrap();
        server.read_exact(&mut [0; 5]).await.unwrap();
        // After a prompt response, the server delays its acknowledgments.
        server.write_all(b"ok").await.unwrap();
        wire.read_exact(&mut [0; 2]).await.unwrap();
        wire.begin_request();
        if resets {
            socket2::SockRef::from(&server)
                .set_linger(Some(std::time::Duration::ZERO))
                .unwrap();
        }
        if !closes_first {
            wire.write_all(b"second").await.unwrap();
            server.read_exact(&mut [0; 6]).await.unwrap();
        }
        drop(server);
        while wire.write_all(b"more").await.is_ok() {}
        assert_eq!(wire.read(&mut [0; 9]).await.unwrap(), 0);
        wire.is_request_undelivered()
    }

    #[tokio::test]
    async fn a_request_is_undelivered_only_if_a_fin_preceded_it() {
        assert!(is_second_request_undelivered(true, false).await);
        assert!(!is_second_request_undelivered(false, false).await);
        assert!(!is_second_request_undelivered(false, true).await);
    }
}
