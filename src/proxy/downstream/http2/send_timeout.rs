//! Applies `proxy.send_timeout` to one HTTP/2 response, so that a stalled stream does not end the other streams of its
//! connection.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

use crate::connection::Connection;
use crate::connection::timeouts::bytes_at_rate;
use crate::protocol::http2::SendTimer;

/// The default maximum frame size (RFC 9113 §4.2).
const DEFAULT_FRAME_BYTES_MAX: usize = 16 << 10;

/// The send timeout of one HTTP/2 response. It expires once the stream has been blocked for a total of `send_timeout` while the
/// connection's rate was below `send_rate_min`.
///
/// The rate is measured for the whole connection, because a stream may be blocked only by other streams on a slow connection.
pub(crate) struct SendTimeout<'c> {
    connection: &'c Connection,
    /// The current measurement interval, created when the stream first blocks.
    interval: Option<RateInterval>,
    pub(crate) has_expired: bool,
}

struct RateInterval {
    timer: Pin<Box<Sleep>>,
    /// The time that was left when the stream became unblocked; `None` while it is blocked.
    remaining: Option<Duration>,
    /// The minimum number of bytes that the client must acknowledge in this interval, beyond `acked_bytes_at_start`.
    bytes_min: u64,
    acked_bytes_at_start: u64,
}

impl<'c> SendTimeout<'c> {
    pub(crate) fn new(connection: &'c Connection) -> Self {
        Self {
            connection,
            interval: None,
            has_expired: false,
        }
    }
}

impl RateInterval {
    fn start(connection: &Connection) -> Self {
        let plan = connection.config();
        let config = &plan.shared.config().proxy;
        Self {
            timer: Box::pin(sleep(config.send_timeout)),
            remaining: None,
            bytes_min: bytes_at_rate(config.send_rate_min, config.send_timeout),
            acked_bytes_at_start: connection.io_state().acked_bytes(),
        }
    }
}

impl SendTimer for &mut SendTimeout<'_> {
    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let (connection, io_state) = (self.connection, self.connection.io_state());
        loop {
            let start_interval = || RateInterval::start(connection);
            let interval = self.interval.get_or_insert_with(start_interval);
            if let Some(left) = interval.remaining.take() {
                interval.timer.as_mut().reset(Instant::now() + left);
            }
            ready!(interval.timer.as_mut().poll(cx));
            let acked = io_state.acked_bytes().wrapping_sub(interval.acked_bytes_at_start);
            // A full socket blocks all streams, and the connection's timeout covers that.
            if acked < interval.bytes_min && !io_state.is_write_blocked() {
                self.has_expired = true;
                return Poll::Ready(());
            }
            self.interval = None;
        }
    }

    fn record_sent(&mut self, bytes: usize) {
        let frames = u32::try_from(bytes.div_ceil(DEFAULT_FRAME_BYTES_MAX)).unwrap_or(u32::MAX);
        self.connection.io_state().count_data_frames(frames);
        if let Some(RateInterval { timer, remaining, .. }) = &mut self.interval {
            remaining.get_or_insert_with(|| timer.deadline().saturating_duration_since(Instant::now()));
        }
    }
}
