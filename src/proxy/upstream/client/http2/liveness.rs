//! Measures how long an HTTP/2 server has sent nothing since a request. A long silence may mean that the connection is dead,
//! and that further requests on it would be lost.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::transport::write_through::write_through;

/// The time of the first request since the server last sent any data.
#[derive(Default)]
pub(crate) struct ServerSilenceTimer(Cell<Option<Instant>>);

impl ServerSilenceTimer {
    /// Records a request at `now`, unless the timer is already running.
    pub(crate) fn start(&self, now: Instant) {
        if self.0.get().is_none() {
            self.0.set(Some(now));
        }
    }

    /// Returns whether the server has sent nothing for `limit` since a request.
    pub(crate) fn exceeds(&self, limit: Duration) -> bool {
        self.0.get().is_some_and(|since| since.elapsed() >= limit)
    }
}

/// A stream wrapper that clears a [`ServerSilenceTimer`] on every completed read.
pub(crate) struct ReadMonitor<T> {
    io: T,
    silence_timer: Rc<ServerSilenceTimer>,
}

impl<T> ReadMonitor<T> {
    /// Wraps `io`, and returns the timer that its reads clear.
    pub(crate) fn new(io: T) -> (Self, Rc<ServerSilenceTimer>) {
        let timer = Rc::<ServerSilenceTimer>::default();
        let silence_timer = Rc::clone(&timer);
        (Self { io, silence_timer }, timer)
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for ReadMonitor<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let polled = Pin::new(&mut this.io).poll_read(cx, buf);
        if polled.is_ready() {
            this.silence_timer.0.set(None);
        }
        polled
    }
}

write_through!(impl[T: AsyncWrite + Unpin] for ReadMonitor<T>, to io);
