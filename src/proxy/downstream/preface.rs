//! Detects the HTTP version of a connection from its first bytes.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, ReadBuf};

use super::handshake::ClientStream;
use crate::connection::io_state::ConnectionIo;
use crate::connection::{Connection, Signal};
use crate::protocol::http1::ReadBuffer;
use crate::transport::write_through::write_through;

/// The first bytes of an HTTP/2 connection (RFC 9113 §3.4).
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Reads until the HTTP version is known. Returns `None` if the client or the worker closes the connection first.
pub(crate) async fn read_preface(
    connection: &Connection,
    mut stream: ClientStream,
) -> Option<PrefixedStream> {
    if poll_fn(|cx| Poll::Ready(connection.poll_signal(cx))).await == Signal::Drain {
        // The runtime must poll its sockets to find the request of a client that was just accepted.
        tokio::task::yield_now().await;
    }
    let mut input = ReadBuffer::for_requests();
    let is_read = poll_fn(|cx| {
        let polled = poll_preface(&mut input, &mut stream, cx);
        match (polled, connection.poll_signal(cx)) {
            (Poll::Ready(false), _) if connection.resets_after_idle_close() => {
                stream.reset_on_close();
                Poll::Ready(false)
            }
            (Poll::Ready(is_read), _) => Poll::Ready(is_read),
            (Poll::Pending, Signal::Close) => Poll::Ready(false),
            (Poll::Pending, Signal::Drain) if input.bytes.is_empty() => Poll::Ready(false),
            (Poll::Pending, _) => Poll::Pending,
        }
    });
    if !is_read.await || !stream.alpn_allows(input.bytes.starts_with(PREFACE)) {
        return None;
    }
    let prefix = Some(Box::new(input.bytes.split()));
    input.end_message();
    let io_state = Arc::clone(connection.io_state());
    Some(PrefixedStream {
        prefix,
        stream,
        io_state,
    })
}

/// Reads until the bytes contain the preface or differ from it. Returns false if the stream ends first.
fn poll_preface(input: &mut ReadBuffer, stream: &mut ClientStream, cx: &mut Context<'_>) -> Poll<bool> {
    while input.bytes.len() < PREFACE.len() && PREFACE.starts_with(&input.bytes) {
        if matches!(ready!(input.poll_fill(stream, cx)), Ok(0) | Err(_)) {
            return Poll::Ready(false);
        }
    }
    Poll::Ready(true)
}

/// A stream, preceded by the bytes that were read to detect its HTTP version.
pub(crate) struct PrefixedStream {
    /// The bytes to replay; `None` once they have been consumed.
    prefix: Option<Box<BytesMut>>,
    stream: ClientStream,
    io_state: Arc<ConnectionIo>,
}

impl PrefixedStream {
    /// Returns whether the client uses HTTP/2. Only valid before the first read.
    pub(crate) fn is_http2(&self) -> bool {
        matches!(&self.prefix, Some(prefix) if prefix.starts_with(PREFACE))
    }

    /// Polls the socket for readability. A TLS stream may have buffered data, so it is always ready.
    pub(crate) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<()> {
        match (&self.prefix, &self.stream) {
            (None, ClientStream::Plain(socket)) => socket.poll_readable(cx),
            _ => Poll::Ready(()),
        }
    }

    /// Whether the kernel holds bytes from the client.
    pub(crate) fn has_unread_bytes(&self) -> bool {
        self.stream.has_unread_bytes()
    }

    /// Bytes written that the client has not acknowledged.
    pub(crate) fn unacked_bytes(&self) -> u64 {
        self.stream.unacked_bytes()
    }

    /// Holds back a partial TCP segment until the shutdown, so that it shares a packet with the FIN.
    pub(crate) fn cork_until_shutdown(&self) {
        self.stream.cork_until_shutdown();
    }

    fn record_write(&self, polled: &Poll<io::Result<usize>>) {
        match polled {
            Poll::Ready(Ok(bytes)) => self.io_state.count_write(*bytes),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.io_state.set_write_blocked(self.stream.unacked_bytes()),
        }
    }
}

impl Drop for PrefixedStream {
    fn drop(&mut self) {
        if self.io_state.is_aborted() {
            self.stream.reset_on_close();
        }
    }
}

impl AsyncRead for PrefixedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Some(prefix) = &mut self.prefix else {
            let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
            if polled.is_ready() {
                self.io_state.count_read();
            }
            return polled;
        };
        let taken = prefix.len().min(buf.remaining());
        buf.put_slice(prefix.get(..taken).unwrap_or_default());
        prefix.advance(taken);
        self.prefix.take_if(|prefix| prefix.is_empty());
        Poll::Ready(Ok(()))
    }
}

write_through!(impl[] for PrefixedStream, to stream, telling record_write);
