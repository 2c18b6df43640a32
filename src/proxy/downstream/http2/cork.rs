//! Coalesces the writes of one poll of an h2 connection.
//!
//! h2 writes and flushes each DATA frame of more than 256 bytes separately: a system call and a TLS record for each response,
//! and for a full frame a second record of nine bytes.

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The maximum size of the write buffer: four full TLS records (RFC 8446 §5.1), and as much as rustls accepts at once.
const BUFFER_BYTES_MAX: usize = 64 * 1024;

/// A stream that buffers writes and ignores flushes. The connection's task keeps a clone, and calls [`CorkedIo::poll_send`]
/// after each poll of h2 to send the buffered data.
pub(crate) struct CorkedIo<T>(Rc<RefCell<CorkState<T>>>);

struct CorkState<T> {
    io: T,
    /// The buffered output. It is deallocated while empty, so an idle connection holds no memory.
    buffer: Vec<u8>,
    /// The number of buffered bytes already written, while a send is in progress. No more data is accepted until it ends.
    sent_bytes: Option<usize>,
}

impl<T> Clone for CorkedIo<T> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<T: AsyncWrite + Unpin> CorkedIo<T> {
    pub(crate) fn new(io: T) -> Self {
        Self(Rc::new(RefCell::new(CorkState {
            io,
            buffer: Vec::new(),
            sent_bytes: None,
        })))
    }

    /// Returns the stream, unless a clone still exists.
    pub(crate) fn into_inner(self) -> Option<T> {
        Rc::into_inner(self.0).map(|state| state.into_inner().io)
    }

    /// Returns whether no output is buffered, and the stream satisfies `predicate`.
    pub(crate) fn is_flushed_and(&self, predicate: impl FnOnce(&T) -> bool) -> bool {
        let state = self.0.borrow();
        state.buffer.is_empty() && predicate(&state.io)
    }

    /// Sends all buffered output.
    pub(crate) fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.borrow_mut();
        let was_blocked = state.sent_bytes.is_some();
        let polled = state.poll_send(cx);
        if was_blocked && polled.is_ready() {
            // The writer may be waiting for buffer space, and the socket will not wake it again.
            cx.waker().wake_by_ref();
        }
        polled
    }
}

impl<T: AsyncWrite + Unpin> CorkState<T> {
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.buffer.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let sent = self.sent_bytes.get_or_insert(0);
        while let Some(rest @ [_, ..]) = self.buffer.get(*sent..) {
            match ready!(Pin::new(&mut self.io).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => *sent += written,
            }
        }
        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        (self.buffer, self.sent_bytes) = (Vec::new(), None);
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for CorkedIo<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.borrow_mut().io).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for CorkedIo<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.0.borrow_mut();
        if state.sent_bytes.is_some() || state.buffer.len() == BUFFER_BYTES_MAX {
            ready!(state.poll_send(cx))?;
        }
        let (before, buffer) = (state.buffer.len(), &mut state.buffer);
        if before > 0 {
            // After a second write, allocate once instead of growing repeatedly.
            buffer.reserve_exact(BUFFER_BYTES_MAX - before);
        }
        for part in parts {
            let remaining = BUFFER_BYTES_MAX - buffer.len();
            buffer.extend_from_slice(part.get(..remaining).unwrap_or(part));
        }
        Poll::Ready(Ok(buffer.len() - before))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.borrow_mut();
        ready!(state.poll_send(cx))?;
        Pin::new(&mut state.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn what_is_written_and_flushed_in_one_turn_leaves_together() {
        let (near, mut far) = duplex(100);
        let cork = CorkedIo::new(near);
        let (mut writer, mut read) = (cork.clone(), Vec::new());
        for part in [b"one", b"two"] {
            writer.write_all(part).await.unwrap();
            writer.flush().await.unwrap();
        }
        assert!(far.read_buf(&mut read).now_or_never().is_none());
        poll_fn(|cx| cork.poll_send(cx)).await.unwrap();
        far.read_buf(&mut read).await.unwrap();
        assert_eq!(read, b"onetwo");
    }

    #[tokio::test]
    async fn a_client_that_takes_little_holds_up_the_writer_and_gets_all_before_the_end() {
        let (near, mut far) = duplex(1_000);
        let mut writer = CorkedIo::new(near);
        let all: Vec<u8> = (0..200_000).map(|at| (at % 251) as u8).collect();
        assert_eq!(writer.write(&all).await.unwrap(), BUFFER_BYTES_MAX);
        let rest = &all[BUFFER_BYTES_MAX..];
        assert!(writer.write(rest).now_or_never().is_none());
        let writing = async {
            writer.write_all(rest).await?;
            writer.shutdown().await
        };
        let mut read = Vec::new();
        tokio::try_join!(writing, far.read_to_end(&mut read)).unwrap();
        assert!(read == all);
    }
}
