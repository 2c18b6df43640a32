//! The write buffer of a connection. Small pieces are copied and written together; a large one is written in place.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use tokio::io::AsyncWrite;

use super::spare::OUTPUT;

/// A piece up to this size is copied, which costs less than a vectored write.
const COPIED_CHUNK_BYTES_MAX: usize = 4 * 1024;
/// The size at which the buffer must be written before it accepts more.
const BUFFERED_BYTES_MAX: usize = 16 * 1024;
/// The initial capacity, which fits typical headers and a small body.
const INITIAL_BYTES: usize = 1024;

/// Bytes that have not been written. It holds no memory while it is empty.
#[derive(Default)]
pub(crate) struct WriteBuffer {
    buffer: Vec<u8>,
    /// The number of bytes of `buffer` that have been written.
    written_bytes: usize,
    /// A large piece that is written without copying, after `buffer`.
    large_chunk: Bytes,
    /// The framing bytes that are written after `large_chunk`.
    large_chunk_suffix: &'static [u8],
}

impl WriteBuffer {
    pub(crate) fn is_empty(&self) -> bool {
        self.written_bytes == self.buffer.len() && self.is_contiguous()
    }

    /// Returns whether more may be appended.
    pub(crate) fn has_capacity(&self) -> bool {
        self.is_contiguous() && self.buffer.len() < BUFFERED_BYTES_MAX
    }

    fn is_contiguous(&self) -> bool {
        self.large_chunk.is_empty() && self.large_chunk_suffix.is_empty()
    }

    /// Returns the buffer for headers and framing. Requires [`Self::has_capacity`].
    pub(crate) fn buffer_mut(&mut self) -> &mut Vec<u8> {
        if self.buffer.capacity() == 0 {
            self.buffer = OUTPUT.take();
            self.buffer.reserve(INITIAL_BYTES);
        }
        &mut self.buffer
    }

    /// Appends `data`, and then `suffix`.
    pub(crate) fn put(&mut self, data: Bytes, suffix: &'static [u8]) {
        if data.len() <= COPIED_CHUNK_BYTES_MAX {
            let buffer = self.buffer_mut();
            buffer.extend_from_slice(&data);
            buffer.extend_from_slice(suffix);
        } else {
            (self.large_chunk, self.large_chunk_suffix) = (data, suffix);
        }
    }

    /// Writes all buffered bytes, and flushes `stream`.
    pub(crate) fn poll_flush<T: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut T,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !self.is_empty() {
            if ready!(self.poll_write(Pin::new(&mut *stream), cx))? == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
        }
        Pin::new(stream).poll_flush(cx)
    }

    /// Writes once, and discards the written bytes.
    fn poll_write<T: AsyncWrite>(
        &mut self,
        stream: Pin<&mut T>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let pending = self.buffer.get(self.written_bytes..).unwrap_or_default();
        let written = if self.is_contiguous() {
            ready!(stream.poll_write(cx, pending))?
        } else {
            let parts = [pending, &self.large_chunk, self.large_chunk_suffix].map(IoSlice::new);
            ready!(stream.poll_write_vectored(cx, &parts))?
        };
        self.advance(written);
        Poll::Ready(Ok(written))
    }

    fn advance(&mut self, written: usize) {
        let from_buffer = written.min(self.buffer.len() - self.written_bytes);
        self.written_bytes += from_buffer;
        if self.written_bytes == self.buffer.len() && self.written_bytes > 0 {
            self.buffer.clear();
            self.written_bytes = 0;
            self.buffer.shrink_to(2 * COPIED_CHUNK_BYTES_MAX);
            OUTPUT.set(std::mem::take(&mut self.buffer));
        }
        if written == from_buffer {
            return;
        }
        let from_large = (written - from_buffer).min(self.large_chunk.len());
        self.large_chunk.advance(from_large);
        if self.large_chunk.is_empty() {
            // An exhausted `Bytes` still holds its allocation.
            self.large_chunk = Bytes::new();
        }
        let from_suffix = written - from_buffer - from_large;
        self.large_chunk_suffix = self.large_chunk_suffix.get(from_suffix..).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use proptest::prelude::*;

    use super::*;

    /// A writer that accepts at most the given number of bytes per write.
    struct ShortWriter(usize, Vec<u8>);

    impl AsyncWrite for ShortWriter {
        fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
            let taken = buf.len().min(self.0);
            self.1.extend_from_slice(&buf[..taken]);
            Poll::Ready(Ok(taken))
        }

        fn poll_write_vectored(
            self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            parts: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            let joined: Vec<u8> = parts.iter().flat_map(|part| part.to_vec()).collect();
            self.poll_write(cx, &joined)
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    proptest! {
        #[test]
        fn short_writes_preserve_all_bytes_in_order(
            sizes in prop::collection::vec(0_usize..10_000, 1..6),
            at_once in 1_usize..9_000,
        ) {
            let mut unsent = WriteBuffer::default();
            let mut writer = ShortWriter(at_once, Vec::new());
            let mut expected = Vec::new();
            let mut cx = Context::from_waker(std::task::Waker::noop());
            for (number, size) in sizes.into_iter().enumerate() {
                while !unsent.has_capacity() {
                    assert!(unsent.poll_write(pin!(&mut writer), &mut cx).is_ready());
                }
                let data = vec![number as u8; size];
                unsent.buffer_mut().extend_from_slice(b"<");
                expected.extend([b"<", &data[..], b"\r\n"].concat());
                unsent.put(data.into(), b"\r\n");
            }
            while !unsent.is_empty() {
                assert!(unsent.poll_write(pin!(&mut writer), &mut cx).is_ready());
            }
            prop_assert!(writer.1 == expected);
            prop_assert_eq!(unsent.buffer.capacity(), 0);
        }
    }
}
