//! A TCP connection that combines small vectored writes into one plain write.

use std::io;
use std::os::fd::AsRawFd as _;
use std::pin::Pin;
use std::task::{Context, Poll};

use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The maximum size of a vectored write that is copied into one buffer. The copy is cheaper than passing several buffers to the
/// kernel: `send(2)` saves 0.3 µs per message over `writev(2)`.
const COALESCED_WRITE_BYTES_MAX: usize = 2048;

/// The TCP connection below HTTP and TLS.
pub(crate) struct Socket(pub(crate) TcpStream);

impl Socket {
    /// Polls for read readiness, so that the caller need not prepare a buffer yet. The following read reports any error.
    pub(crate) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.0.poll_read_ready(cx).map(drop)
    }

    /// Returns the number of written bytes that the peer has not acknowledged (TIOCOUTQ, tcp(7)), even after the connection has
    /// ended. Returns `None` if the kernel does not report it.
    #[expect(unsafe_code, reason = "std and socket2 ask the kernel for no queue")]
    pub(crate) fn unacked_bytes(&self) -> Option<u64> {
        let mut bytes: libc::c_int = 0;
        // SAFETY: the descriptor is open as long as `self` is borrowed, and the ioctl writes one int to the given pointer.
        let outcome = unsafe { libc::ioctl(self.0.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
        (outcome == 0).then(|| u64::try_from(bytes).ok()).flatten()
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let stream = Pin::new(&mut self.0);
        if let [only] = parts {
            return stream.poll_write(cx, only);
        }
        if parts.iter().map(|part| part.len()).sum::<usize>() > COALESCED_WRITE_BYTES_MAX {
            return stream.poll_write_vectored(cx, parts);
        }
        let mut message = SmallVec::<[u8; COALESCED_WRITE_BYTES_MAX]>::new();
        parts.iter().for_each(|part| message.extend_from_slice(part));
        stream.poll_write(cx, &message)
    }
}
