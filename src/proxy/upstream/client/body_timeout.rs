//! The idle and total timeouts of a response body. They cost nothing while data keeps arriving.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use thiserror::Error;
use tokio::time::Sleep;

/// The timeout that a response body exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum BodyTimeoutError {
    #[error("timed out reading the upstream response body")]
    Idle,
    #[error("total request timeout exceeded")]
    Total,
}

/// Enforces the timeouts of one response body. The timer is created at the first wait and reset at most once per idle timeout,
/// so a stall is detected after one to two timeouts. Progress of the request body also counts as activity.
pub(crate) struct BodyTimer {
    idle_timeout: Duration,
    deadline: Option<Instant>,
    timer: Option<Pin<Box<Sleep>>>,
    has_received_frame: bool,
    /// The number of request body frames that had been sent when the timer was set.
    uploaded_frame_count: u64,
}

impl BodyTimer {
    /// Creates a timer with the maximum pause between frames and the overall `deadline`.
    pub(crate) fn new(idle_timeout: Duration, deadline: Option<Instant>) -> Self {
        Self {
            idle_timeout,
            deadline,
            timer: None,
            has_received_frame: false,
            uploaded_frame_count: 0,
        }
    }

    /// Records that a frame arrived.
    pub(crate) fn record_progress(&mut self) {
        self.has_received_frame = true;
    }

    /// Polls for a timeout while no frame is available. `uploaded` is the number of request body frames sent so far; the idle
    /// timeout expires only if both bodies have stalled.
    pub(crate) fn poll_timeout(&mut self, uploaded: u64, cx: &mut Context<'_>) -> Poll<BodyTimeoutError> {
        let next = |now: Instant| {
            let idle = now + self.idle_timeout;
            self.deadline.map_or(idle, |deadline| deadline.min(idle)).into()
        };
        let timer = match &mut self.timer {
            Some(timer) => timer,
            slot @ None => {
                self.has_received_frame = false;
                self.uploaded_frame_count = uploaded;
                slot.insert(Box::pin(tokio::time::sleep_until(next(Instant::now()))))
            }
        };
        loop {
            ready!(timer.as_mut().poll(cx));
            let now = Instant::now();
            if self.deadline.is_some_and(|deadline| deadline <= now) {
                return Poll::Ready(BodyTimeoutError::Total);
            }
            let before = std::mem::replace(&mut self.uploaded_frame_count, uploaded);
            if !std::mem::take(&mut self.has_received_frame) && before == uploaded {
                return Poll::Ready(BodyTimeoutError::Idle);
            }
            timer.as_mut().reset(next(now));
        }
    }
}
