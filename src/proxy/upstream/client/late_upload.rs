//! Supervises a request body that is still being sent after its response has ended.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::pin::pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::time::timeout;

use crate::protocol::body::BodyProgress;

/// How long an upload may stall after the server has rejected the request. Many servers never read the rest of the body. A
/// client that reads only after sending is then blocked until Weir discards the rest.
const REJECTED_UPLOAD_TIMEOUT: Duration = Duration::from_secs(2);

/// The progress and timeouts of a request body that is still being sent after its response.
pub(crate) struct UploadAfterResponse {
    pub(crate) progress: Rc<BodyProgress>,
    pub(crate) is_rejected_by_server: bool,
    pub(crate) idle_timeout: Duration,
    pub(crate) deadline: Option<Instant>,
}

impl UploadAfterResponse {
    /// Waits until the upload has `ended`. Returns false if it stalled or exceeded the deadline first.
    pub(crate) async fn wait_unless_stalled(self, ended: impl Future<Output = ()>) -> bool {
        let mut ended = pin!(ended);
        let interval = self.idle_timeout.min(REJECTED_UPLOAD_TIMEOUT);
        let mut stalled_for = Duration::ZERO;
        loop {
            let frames = self.progress.frame_count();
            let time_until = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
            let left = self.deadline.map(time_until);
            let wait = left.unwrap_or(interval).min(interval);
            if timeout(wait, ended.as_mut()).await.is_ok() {
                return true;
            }
            stalled_for += interval;
            if self.progress.frame_count() != frames {
                stalled_for = Duration::ZERO;
            }
            let is_ignored = self.is_rejected_by_server && !self.progress.awaits_client();
            let stall_max = if is_ignored { interval } else { self.idle_timeout };
            if stalled_for >= stall_max || left.is_some_and(|left| left <= interval) {
                return false;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use bytes::Bytes;
    use hyper::body::Frame;
    use tokio::time::sleep;

    use super::*;

    /// Simulates an upload that progresses for 100 s and then stalls. Returns the seconds until it is aborted.
    async fn seconds_until_abort(is_rejected: bool, waits_for_client: bool) -> u64 {
        let (progress, started) = (Rc::<BodyProgress>::default(), tokio::time::Instant::now());
        let upload = UploadAfterResponse {
            progress: Rc::clone(&progress),
            is_rejected_by_server: is_rejected,
            idle_timeout: Duration::from_secs(60),
            deadline: None,
        };
        let moving = async {
            for _ in 0..100 {
                progress.record(&Poll::Ready(Some(Ok(Frame::data(Bytes::from("x"))))));
                if waits_for_client {
                    progress.record(&Poll::Pending);
                }
                sleep(Duration::from_secs(1)).await;
            }
            std::future::pending::<()>().await;
        };
        assert!(!upload.wait_unless_stalled(moving).await);
        started.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_may_last_for_the_idle_timeout_unless_the_server_ignores_a_rejected_body() {
        assert_eq!(seconds_until_abort(false, false).await, 160);
        assert_eq!(seconds_until_abort(true, true).await, 160);
        assert_eq!(seconds_until_abort(true, false).await, 102);
    }
}
