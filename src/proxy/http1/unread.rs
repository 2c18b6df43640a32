//! What a connection has said, and nobody has taken.

use std::io;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _};

/// Bytes read at once in the beginning: the head and the body of most messages.
const READ_BYTES_MIN: usize = 8 * 1024;
/// The same while a long body comes. Who takes it slowly holds two or three times as much of it.
const READ_BYTES_MAX: usize = 64 * 1024;

/// A buffer that is large only while a long body comes.
pub(crate) struct Unread {
    pub(crate) bytes: BytesMut,
    read_bytes: usize,
}

impl Default for Unread {
    fn default() -> Self {
        Self {
            bytes: BytesMut::new(),
            read_bytes: READ_BYTES_MIN,
        }
    }
}

impl Unread {
    /// A body of so many `bytes` follows.
    pub(crate) fn expect(&mut self, bytes: u64) {
        if bytes > READ_BYTES_MAX as u64 {
            self.read_bytes = READ_BYTES_MAX;
        }
    }

    /// All of a message has been taken: a connection that waits holds no more than it needs.
    pub(crate) fn rest(&mut self) {
        if self.read_bytes > READ_BYTES_MIN && self.bytes.is_empty() {
            *self = Self::default();
        }
    }

    /// Reads more of what `stream` says. Zero bytes: it has ended.
    pub(crate) fn poll_fill<T: AsyncRead + Unpin>(
        &mut self,
        stream: &mut T,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        // While a head is in use, the room behind it serves: another buffer would be one for each request.
        let room = self.bytes.capacity() - self.bytes.len();
        if !self.bytes.try_reclaim(self.read_bytes) && room < self.read_bytes / 2 {
            self.bytes.reserve(self.read_bytes);
        }
        let read = ready!(pin!(stream.read_buf(&mut self.bytes)).poll(cx))?;
        if read >= self.read_bytes {
            self.read_bytes = READ_BYTES_MAX.min(self.read_bytes * 2);
        }
        Poll::Ready(Ok(read))
    }
}
