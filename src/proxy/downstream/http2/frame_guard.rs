//! Applies a [`FrameMeter`] to the transport of an HTTP/2 connection.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frame_meter::{FrameMeter, FrameViolation};
use crate::connection::io_state::ConnectionIo;
use crate::transport::write_through::write_through;

/// A transport wrapper that closes an HTTP/2 connection if the client floods it or sends invalid frames.
pub(crate) struct FrameGuard<T> {
    io: T,
    meter: FrameMeter,
    io_state: Arc<ConnectionIo>,
    error: Option<FrameViolation>,
    has_sent_goaway: bool,
}

impl<T> FrameGuard<T> {
    pub(crate) fn new(io: T, io_state: Arc<ConnectionIo>) -> Self {
        Self {
            io,
            meter: FrameMeter::new(),
            io_state,
            error: None,
            has_sent_goaway: false,
        }
    }

    fn record_write(&mut self, polled: &Poll<io::Result<usize>>) {
        if let Poll::Ready(Ok(bytes)) = polled {
            let mut debt = self.io_state.control_flood_count();
            self.io_state
                .subtract_written_bytes(self.meter.record_write(*bytes, &mut debt));
            self.io_state.set_control_flood_count(debt);
        }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> FrameGuard<T> {
    /// Sends a GOAWAY for `error` once, without blocking, and returns the I/O error that ends the connection.
    fn fail(&mut self, cx: &mut Context<'_>, error: FrameViolation) -> io::Error {
        if !self.has_sent_goaway {
            self.has_sent_goaway = true;
            let goaway = self.meter.encode_goaway(error);
            let _ = Pin::new(&mut self.io).poll_write(cx, &goaway);
            let _ = Pin::new(&mut self.io).poll_flush(cx);
        }
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for FrameGuard<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if let Some(error) = this.error {
            return Poll::Ready(Err(this.fail(cx, error)));
        }
        let mut debt = this.io_state.control_flood_count();
        this.meter
            .record_data_frames(this.io_state.take_data_frame_count());
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
        let read = buf.filled().get(before..).unwrap_or_default();
        let (passed, result) = this.meter.inspect(read, &mut debt);
        buf.set_filled(before + passed);
        this.error = result.err();
        this.io_state.set_control_flood_count(debt);
        this.io_state
            .add_unanswered_streams(this.meter.take_opened_streams());
        match this.error {
            // The frames before the invalid one are processed first.
            Some(error) if passed == 0 => Poll::Ready(Err(this.fail(cx, error))),
            _ => Poll::Ready(Ok(())),
        }
    }
}

write_through!(impl[T: AsyncWrite + Unpin] for FrameGuard<T>, to io, telling record_write);
