//! Limits how much h2 reads in one poll.
//!
//! h2 reads until the socket is empty, and its frame queue never shrinks. Yielding lets readers and compaction empty the
//! queue before it grows.

use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::recv_body::Inflows;
use crate::transport::write_through::write_through;

/// Four frames of the default size, or about 6,500 frames of one byte.
const TURN_BYTES_MAX: usize = 64 << 10;

/// A transport that yields after [`TURN_BYTES_MAX`], until [`Inflows::end_turn`] is called.
pub(crate) struct TurnLimited<T> {
    io: T,
    inflows: Rc<Inflows>,
}

impl<T> TurnLimited<T> {
    pub(crate) fn new(io: T, inflows: &Rc<Inflows>) -> Self {
        let inflows = Rc::clone(inflows);
        Self { io, inflows }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for TurnLimited<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let read = this.inflows.turn_bytes();
        if read.get() >= TURN_BYTES_MAX {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
        read.set(read.get() + buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

write_through!(impl[T: AsyncWrite + Unpin] for TurnLimited<T>, to io);
