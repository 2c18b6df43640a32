//! Limits how much h2 reads in one poll.
//!
//! h2 reads until the socket is empty, and its frame queue never shrinks. Yielding lets readers and compaction empty the
//! queue before it grows.

use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::recv_body::ConnectionRecvBodies;
use crate::transport::write_through::write_through;

/// The read budget of one poll: four frames of the default size, or about 6,500 frames of one byte.
const BYTES_PER_POLL_MAX: usize = 64 << 10;

/// A transport that stops reading and yields after [`BYTES_PER_POLL_MAX`] bytes. Reading resumes after
/// [`ConnectionRecvBodies::finish_connection_poll`] is called.
pub(crate) struct BudgetedIo<T> {
    io: T,
    bodies: Rc<ConnectionRecvBodies>,
}

impl<T> BudgetedIo<T> {
    pub(crate) fn new(io: T, bodies: &Rc<ConnectionRecvBodies>) -> Self {
        let bodies = Rc::clone(bodies);
        Self { io, bodies }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for BudgetedIo<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let read = this.bodies.poll_read_bytes();
        if read.get() >= BYTES_PER_POLL_MAX {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
        read.set(read.get() + buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

write_through!(impl[T: AsyncWrite + Unpin] for BudgetedIo<T>, to io);
