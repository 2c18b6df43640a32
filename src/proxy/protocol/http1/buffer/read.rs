//! The read buffer of a connection.

use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::spare::{REQUESTS, RESPONSES};

/// The initial read size, which covers the headers and the body of most messages.
const READ_BYTES_MIN: usize = 8 * 1024;
/// The read size while a long body is received. If the body's recipient is slow, two or three times this much memory stays in
/// use.
const READ_BYTES_MAX: usize = 64 * 1024;

/// Received bytes that have not been parsed. It holds no memory while the connection is idle.
pub(crate) struct ReadBuffer {
    pub(crate) bytes: BytesMut,
    read_size: usize,
    is_upstream: bool,
}

impl ReadBuffer {
    /// Creates the buffer of a client connection.
    pub(crate) fn for_requests() -> Self {
        Self {
            bytes: BytesMut::new(),
            read_size: READ_BYTES_MIN,
            is_upstream: false,
        }
    }

    /// Creates the buffer of an upstream connection.
    pub(crate) fn for_responses() -> Self {
        Self {
            is_upstream: true,
            ..Self::for_requests()
        }
    }

    /// Raises the read size to the maximum if the upcoming body, of `bytes` bytes, is larger than that maximum.
    pub(crate) fn prepare_for_body(&mut self, bytes: u64) {
        if bytes > READ_BYTES_MAX as u64 {
            self.read_size = READ_BYTES_MAX;
        }
    }

    /// Ends a message. Unless the next one has begun, this releases the memory and resets the read size.
    pub(crate) fn end_message(&mut self) {
        if self.bytes.is_empty() {
            self.release();
            self.read_size = READ_BYTES_MIN;
        }
    }

    /// Reads from `stream`. Returns zero at its end.
    pub(crate) fn poll_fill<T: AsyncRead + Unpin>(
        &mut self,
        stream: &mut T,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        self.reserve();
        let Poll::Ready(read) = pin!(stream.read_buf(&mut self.bytes)).poll(cx)? else {
            if self.bytes.is_empty() {
                self.release();
            }
            return Poll::Pending;
        };
        if self.bytes.len() >= self.read_size {
            self.read_size = READ_BYTES_MAX.min(self.read_size * 2);
        }
        Poll::Ready(Ok(read))
    }

    fn reserve(&mut self) {
        if self.bytes.capacity() == 0 && self.read_size == READ_BYTES_MIN {
            let spare = if self.is_upstream {
                RESPONSES.take()
            } else {
                REQUESTS.take()
            };
            self.bytes = spare.unwrap_or_default();
        }
        // If earlier messages still reference the start of the buffer, it cannot be reclaimed. Use the space after them,
        // unless it is less than half the read size.
        let available = self.bytes.capacity() - self.bytes.len();
        if !self.bytes.try_reclaim(self.read_size) && available < self.read_size / 2 {
            self.bytes.reserve(self.read_size);
        }
    }

    /// Releases the empty buffer for reuse by this thread. A large buffer is freed instead, because a small message read into
    /// it would keep the whole allocation alive.
    fn release(&mut self) {
        let bytes = std::mem::take(&mut self.bytes);
        if bytes.capacity() == 0 || self.read_size > READ_BYTES_MIN {
            return;
        }
        if self.is_upstream {
            RESPONSES.set(Some(bytes));
        } else {
            REQUESTS.set(Some(bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use futures_util::FutureExt as _;
    use proptest::prelude::*;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    proptest! {
        #[test]
        fn connections_that_share_a_buffer_read_only_their_own_bytes(
            steps in prop::collection::vec((0_usize..3, 0_usize..12_000, 0_usize..20_000, any::<bool>()), 1..40),
        ) {
            let mut connections = [0_u8, 1, 2].map(|id| (id, tokio::io::duplex(1 << 20), ReadBuffer::for_requests(), 0));
            let mut cx = Context::from_waker(Waker::noop());
            let mut in_flight = Vec::new();
            for (at, sent, parsed, is_kept) in steps {
                let (id, (near, far), unread, pending) = &mut connections[at];
                far.write_all(&vec![*id; sent]).now_or_never().unwrap().unwrap();
                while unread.poll_fill(near, &mut cx).is_ready() {}
                *pending += sent;
                prop_assert_eq!(unread.bytes.len(), *pending);
                let message = unread.bytes.split_to(parsed.min(*pending)).freeze();
                *pending -= message.len();
                unread.end_message();
                prop_assert!(*pending > 0 || unread.bytes.capacity() == 0);
                in_flight.push((*id, message));
                for (id, message) in &in_flight {
                    prop_assert!(**message == *vec![*id; message.len()]);
                }
                in_flight.truncate(in_flight.len() - usize::from(!is_kept));
            }
        }
    }

    #[tokio::test]
    async fn a_quiet_stream_keeps_no_large_buffer() {
        for piece_bytes in [1000, 100_000] {
            let ((mut near, mut far), mut unread) = (tokio::io::duplex(1 << 20), ReadBuffer::for_requests());
            let mut fill = |unread: &mut ReadBuffer| {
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
