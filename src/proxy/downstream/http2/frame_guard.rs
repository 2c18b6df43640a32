//! Applies a [`FrameMeter`] to the transport of an HTTP/2 connection.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frame_meter::{Fault, FrameMeter};
use crate::connection::io_state::ConnectionIo;
use crate::transport::write_through::write_through;

/// Ends a client's HTTP/2 connection that is flooded, or whose frames cannot be.
pub(crate) struct FrameGuard<T> {
    io: T,
    meter: FrameMeter,
    ledger: Arc<ConnectionIo>,
    fault: Option<Fault>,
    is_told: bool,
}

impl<T> FrameGuard<T> {
    pub(crate) fn new(io: T, ledger: Arc<ConnectionIo>) -> Self {
        Self {
            io,
            meter: FrameMeter::new(),
            ledger,
            fault: None,
            is_told: false,
        }
    }

    fn wrote(&mut self, polled: &Poll<io::Result<usize>>) {
        if let Poll::Ready(Ok(bytes)) = polled {
            let mut spent = self.ledger.spent();
            self.ledger.discount(self.meter.wrote(*bytes, &mut spent));
            self.ledger.set_spent(spent);
        }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> FrameGuard<T> {
    /// Tells the client of `fault`, once, as far as there is room to: the connection ends anyway.
    fn end(&mut self, cx: &mut Context<'_>, fault: Fault) -> io::Error {
        if !self.is_told {
            self.is_told = true;
            let farewell = self.meter.farewell(fault);
            let _ = Pin::new(&mut self.io).poll_write(cx, &farewell);
            let _ = Pin::new(&mut self.io).poll_flush(cx);
        }
        io::Error::new(io::ErrorKind::InvalidData, fault)
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for FrameGuard<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if let Some(fault) = this.fault {
            return Poll::Ready(Err(this.end(cx, fault)));
        }
        let mut spent = this.ledger.spent();
        this.meter.sent_data(this.ledger.take_data_frames());
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
        let read = buf.filled().get(before..).unwrap_or_default();
        let (passed, weighed) = this.meter.read(read, &mut spent);
        buf.set_filled(before + passed);
        this.fault = weighed.err();
        this.ledger.set_spent(spent);
        this.ledger.count_opened(this.meter.take_opened());
        match this.fault {
            // What came before is answered first.
            Some(fault) if passed == 0 => Poll::Ready(Err(this.end(cx, fault))),
            _ => Poll::Ready(Ok(())),
        }
    }
}

write_through!(impl[T: AsyncWrite + Unpin] for FrameGuard<T>, to io, telling wrote);
