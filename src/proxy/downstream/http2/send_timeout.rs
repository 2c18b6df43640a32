//! Applies `proxy.send_timeout` to one HTTP/2 response, so that a paused stream does not end its neighbors.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

use crate::connection::Connection;
use crate::connection::timeouts::bytes_at_rate;
use crate::protocol::http2::SendTimer;

/// The default maximum frame size (RFC 9113 §4.2).
const FRAME_BYTES: usize = 16 << 10;

/// Expires when a stream was blocked for `send_timeout` in total while its connection stayed below `send_rate_min`.
///
/// The rate is the connection's, because a stream may also wait for its share of a slow connection.
pub(crate) struct SendTimeout<'c> {
    connection: &'c Connection,
    /// Created when the stream first blocks.
    interval: Option<Interval>,
    pub(crate) has_expired: bool,
}

struct Interval {
    timer: Pin<Box<Sleep>>,
    /// The time that was left when the stream became unblocked; `None` while it is blocked.
    paused: Option<Duration>,
    /// Bytes that the client must take in this interval, and those that it had taken before.
    bytes_min: u64,
    taken_before: u64,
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

impl Interval {
    fn start(connection: &Connection) -> Self {
        let plan = connection.plan();
        let config = &plan.shared.config().proxy;
        Self {
            timer: Box::pin(sleep(config.send_timeout)),
            paused: None,
            bytes_min: bytes_at_rate(config.send_rate_min, config.send_timeout),
            taken_before: connection.ledger().taken(),
        }
    }
}

impl SendTimer for &mut SendTimeout<'_> {
    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let (connection, ledger) = (self.connection, self.connection.ledger());
        loop {
            let interval = self.interval.get_or_insert_with(|| Interval::start(connection));
            if let Some(left) = interval.paused.take() {
                interval.timer.as_mut().reset(Instant::now() + left);
            }
            ready!(interval.timer.as_mut().poll(cx));
            let taken = ledger.taken().wrapping_sub(interval.taken_before);
            // A full socket blocks all streams, and the heartbeat times that.
            if taken < interval.bytes_min && !ledger.is_blocked() {
                self.has_expired = true;
                return Poll::Ready(());
            }
            self.interval = None;
        }
    }

    fn sent(&mut self, bytes: usize) {
        let frames = u32::try_from(bytes.div_ceil(FRAME_BYTES)).unwrap_or(u32::MAX);
        self.connection.ledger().count_data_frames(frames);
        if let Some(Interval { timer, paused, .. }) = &mut self.interval {
            paused.get_or_insert_with(|| timer.deadline().saturating_duration_since(Instant::now()));
        }
    }
}
