//! What waits to be written to a connection. Small pieces are gathered, so that they leave together; a large one goes as it is.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use tokio::io::AsyncWrite;

/// A piece up to this size is copied to the others: that costs less than a list of parts.
const COPIED_BYTES_MAX: usize = 4 * 1024;
/// No more is gathered once there is so much.
const GATHERED_BYTES_MAX: usize = 16 * 1024;
/// Room for a typical head and a small body.
const INITIAL_BYTES: usize = 1024;

/// What waits to be written.
#[derive(Default)]
pub(crate) struct Unsent {
    gathered: Vec<u8>,
    /// Bytes of these that are gone.
    gone: usize,
    /// What comes behind them.
    large: Bytes,
    /// What comes behind that.
    after: &'static [u8],
}

impl Unsent {
    pub(crate) fn is_empty(&self) -> bool {
        self.gone == self.gathered.len() && self.has_only_small()
    }

    /// Whether more may be put behind what there is.
    pub(crate) fn has_room(&self) -> bool {
        self.has_only_small() && self.gathered.len() < GATHERED_BYTES_MAX
    }

    fn has_only_small(&self) -> bool {
        self.large.is_empty() && self.after.is_empty()
    }

    /// Where heads and framing are written; to be asked for only where there is room.
    pub(crate) fn text(&mut self) -> &mut Vec<u8> {
        if self.gathered.capacity() == 0 {
            self.gathered.reserve(INITIAL_BYTES);
        }
        &mut self.gathered
    }

    /// Puts `data` behind the text so far, and `after` behind that.
    pub(crate) fn put(&mut self, data: Bytes, after: &'static [u8]) {
        if data.len() <= COPIED_BYTES_MAX {
            self.gathered.extend_from_slice(&data);
            self.gathered.extend_from_slice(after);
        } else {
            (self.large, self.after) = (data, after);
        }
    }

    /// Writes all that there is.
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

    /// Writes once, and forgets what went.
    fn poll_write<T: AsyncWrite>(
        &mut self,
        stream: Pin<&mut T>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let text = self.gathered.get(self.gone..).unwrap_or_default();
        let written = if self.has_only_small() {
            ready!(stream.poll_write(cx, text))?
        } else {
            let parts = [text, &self.large, self.after].map(IoSlice::new);
            ready!(stream.poll_write_vectored(cx, &parts))?
        };
        self.forget(written);
        Poll::Ready(Ok(written))
    }

    fn forget(&mut self, written: usize) {
        let of_text = written.min(self.gathered.len() - self.gone);
        self.gone += of_text;
        if self.gone == self.gathered.len() {
            self.gathered.clear();
            self.gone = 0;
            self.gathered.shrink_to(2 * COPIED_BYTES_MAX);
        }
        if written == of_text {
            return;
        }
        let of_large = (written - of_text).min(self.large.len());
        self.large.advance(of_large);
        if self.large.is_empty() {
            // What was written of it holds its memory.
            self.large = Bytes::new();
        }
        let of_rest = written - of_text - of_large;
        self.after = self.after.get(of_rest..).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use proptest::prelude::*;

    use super::*;

    /// Takes so many bytes at once.
    struct Narrow(usize, Vec<u8>);

    impl AsyncWrite for Narrow {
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
        fn all_that_is_put_leaves_in_its_order_however_little_is_taken_at_once(
            sizes in prop::collection::vec(0_usize..10_000, 1..6),
            at_once in 1_usize..9_000,
        ) {
            let mut unsent = Unsent::default();
            let mut narrow = Narrow(at_once, Vec::new());
            let mut expected = Vec::new();
            let mut cx = Context::from_waker(std::task::Waker::noop());
            for (number, size) in sizes.into_iter().enumerate() {
                while !unsent.has_room() {
                    assert!(unsent.poll_write(pin!(&mut narrow), &mut cx).is_ready());
                }
                let data = vec![number as u8; size];
                unsent.text().extend_from_slice(b"<");
                expected.extend([b"<", &data[..], b"\r\n"].concat());
                unsent.put(data.into(), b"\r\n");
            }
            while !unsent.is_empty() {
                assert!(unsent.poll_write(pin!(&mut narrow), &mut cx).is_ready());
            }
            prop_assert!(narrow.1 == expected);
        }
    }
}
