//! What a connection has said, and nobody has taken.

use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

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
        let Poll::Ready(read) = pin!(stream.read_buf(&mut self.bytes)).poll(cx)? else {
            if self.read_bytes > READ_BYTES_MIN && self.bytes.is_empty() {
                // A stream may be quiet for hours after one large message.
                self.bytes = BytesMut::new();
            }
            return Poll::Pending;
        };
        if self.bytes.len() >= self.read_bytes {
            self.read_bytes = READ_BYTES_MAX.min(self.read_bytes * 2);
        }
        Poll::Ready(Ok(read))
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn a_quiet_stream_keeps_no_large_buffer() {
        for piece_bytes in [1000, 100_000] {
            let ((mut near, mut far), mut unread) = (tokio::io::duplex(1 << 20), Unread::default());
            let mut fill = |unread: &mut Unread| {
                while unread
                    .poll_fill(&mut near, &mut Context::from_waker(Waker::noop()))
                    .is_ready()
                {}
            };
            for piece in vec![0; 500_000].chunks(piece_bytes) {
                far.write_all(piece).await.unwrap();
                fill(&mut unread);
            }
            tokio::task::yield_now().await;
            fill(&mut unread);
            assert_eq!(unread.bytes.split().len(), 500_000);
            fill(&mut unread);
            assert_eq!(unread.bytes.capacity(), 0);
        }
    }
}
