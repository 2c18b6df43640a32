//! The idle and total timeouts of a response body. They cost nothing while data keeps arriving.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use thiserror::Error;
use tokio::time::Sleep;

/// A response took longer than it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum BodyTimeoutError {
    #[error("timed out reading the upstream response body")]
    Idle,
    #[error("total request timeout exceeded")]
    Total,
}

/// Watches over one body. The timer is made when the body is waited for, and set no oftener than once per idle
/// timeout: a pause is noticed after one to two of them. It is none while the request's body still moves.
pub(crate) struct BodyTimer {
    idle_timeout: Duration,
    deadline: Option<Instant>,
    timer: Option<Pin<Box<Sleep>>>,
    has_progress: bool,
    /// Frames of the request's body that had gone upstream when the timer was set.
    uploaded: u64,
}

impl BodyTimer {
    /// `idle_timeout` is the longest pause, `deadline` the end of all.
    pub(crate) fn new(idle_timeout: Duration, deadline: Option<Instant>) -> Self {
        Self {
            idle_timeout,
            deadline,
            timer: None,
            has_progress: false,
            uploaded: 0,
        }
    }

    /// Something came.
    pub(crate) fn record_progress(&mut self) {
        self.has_progress = true;
    }

    /// Call when nothing has come; `uploaded` is how many frames of the request's body have gone upstream. Ready when
    /// neither has moved for too long.
    pub(crate) fn poll_timeout(&mut self, uploaded: u64, cx: &mut Context<'_>) -> Poll<BodyTimeoutError> {
        let next = |now: Instant| {
            let idle = now + self.idle_timeout;
            self.deadline.map_or(idle, |deadline| deadline.min(idle)).into()
        };
        let timer = match &mut self.timer {
            Some(timer) => timer,
            slot @ None => {
                self.has_progress = false;
                self.uploaded = uploaded;
                slot.insert(Box::pin(tokio::time::sleep_until(next(Instant::now()))))
            }
        };
        loop {
            ready!(timer.as_mut().poll(cx));
            let now = Instant::now();
            if self.deadline.is_some_and(|deadline| deadline <= now) {
                return Poll::Ready(BodyTimeoutError::Total);
            }
            let before = std::mem::replace(&mut self.uploaded, uploaded);
            if !std::mem::take(&mut self.has_progress) && before == uploaded {
                return Poll::Ready(BodyTimeoutError::Idle);
            }
            timer.as_mut().reset(next(now));
        }
    }
}
