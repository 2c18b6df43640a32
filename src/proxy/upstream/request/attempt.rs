//! One attempt of a request over one connection: its response timeout, and the classification of its result.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http::{Response, Version};

use crate::protocol::body::{BodyProgress, RequestBody};
use crate::protocol::headers::hop_by_hop::keep_alive_timeout;
use crate::upstream::client::message::{SendError, SendResult, UpstreamBody};
use crate::upstream::error::{RequestLossReason, UpstreamError};
use crate::upstream::pool::lease::Lease;

/// An upstream's response, and the connection that still carries its body.
pub(crate) struct UpstreamResponse {
    pub(crate) response: Response<UpstreamBody>,
    pub(crate) lease: Lease,
}

/// The result of sending a request once over one connection.
pub(crate) enum AttemptResult {
    Response(UpstreamResponse),
    /// No byte of the request was written. Contains its unused body.
    Unsent(RequestBody),
    /// No response arrived. If the request was lost, the `RequestLossReason` says whether the server may have processed it.
    Failed(UpstreamError, Option<RequestLossReason>),
}

/// The timer for the response headers of one attempt.
pub(crate) struct ResponseTimer {
    /// The response timeout; `None` waits indefinitely.
    pub(crate) timeout: Option<Duration>,
    pub(crate) started_at: Instant,
}

impl ResponseTimer {
    /// Waits for the result of `sent`. The timeout restarts whenever `progress` shows that the request body has advanced.
    ///
    /// # Errors
    /// The response timed out, or the client stopped sending its body.
    pub(crate) async fn wait_for_response(
        &self,
        mut sent: Pin<&mut impl Future<Output = SendResult>>,
        progress: Option<&BodyProgress>,
    ) -> Result<SendResult, UpstreamError> {
        let Some(timeout) = self.timeout else {
            return Ok(sent.await);
        };
        let mut deadline = tokio::time::Instant::from(self.started_at) + timeout;
        loop {
            if let Ok(sent) = tokio::time::timeout_at(deadline, sent.as_mut()).await {
                return Ok(sent);
            }
            // The response timeout starts once the whole request is sent; until then, the upload only has to make progress.
            let moved_at = progress.and_then(BodyProgress::last_frame_at);
            match moved_at.map(|at| at + timeout) {
                Some(later) if later > deadline => deadline = later,
                _ if progress.is_some_and(BodyProgress::awaits_client) => {
                    return Err(UpstreamError::ClientStalled);
                }
                _ => return Err(UpstreamError::ResponseTimeout),
            }
        }
    }
}

impl AttemptResult {
    /// Classifies the result of an attempt over `lease`. `progress` is the upload progress of the request body.
    pub(crate) fn new(
        result: Result<SendResult, UpstreamError>,
        mut lease: Lease,
        progress: Option<Rc<BodyProgress>>,
    ) -> Self {
        match result {
            Ok(Ok(response)) => {
                lease.upload_progress = progress;
                lease.must_close = response.version() < Version::HTTP_11;
                lease.has_redirect_or_error_status = response.status().as_u16() >= 300;
                lease.server_keep_alive_timeout = keep_alive_timeout(response.headers());
                Self::Response(UpstreamResponse { response, lease })
            }
            Ok(Err(error)) => Self::from_failure(error, &lease, progress.as_deref()),
            Err(error) => Self::Failed(error, None),
        }
    }

    #[cold]
    fn from_failure(failure: SendError, lease: &Lease, progress: Option<&BodyProgress>) -> Self {
        let fault = match failure {
            SendError::Unsent(unsent) => return Self::Unsent(unsent),
            SendError::Failed(fault) => fault,
        };
        let is_undelivered = fault.is_eof() && lease.is_request_undelivered();
        let error = if progress.is_some_and(BodyProgress::is_too_large) {
            UpstreamError::BodyTooLarge
        } else if progress.is_some_and(BodyProgress::has_failed) {
            UpstreamError::ClientGone
        } else if fault.is_invalid_http() {
            UpstreamError::InvalidResponse
        } else {
            UpstreamError::ConnectionBroken(fault)
        };
        let loss = RequestLossReason::from_error(&error);
        if loss == Some(RequestLossReason::GoAway) {
            lease.mark_draining();
        }
        let loss = loss.map(|loss| {
            if is_undelivered {
                RequestLossReason::Undelivered
            } else {
                loss
            }
        });
        Self::Failed(error, loss)
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the clock is the test's own")]
mod tests {
    use std::pin::pin;
    use std::task::Poll;

    use bytes::Bytes;
    use hyper::body::Frame;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Simulates a server that never responds, and returns the seconds until the request times out. The request body has one
    /// frame, which is sent after `frame_at` seconds.
    async fn seconds_until_timeout(frame_at: u64) -> u64 {
        let begun = Instant::now();
        let progress = BodyProgress::default();
        let timeout_seconds = ResponseTimer {
            timeout: Some(Duration::from_secs(3)),
            started_at: begun.into_std(),
        };
        let upload = async {
            sleep(Duration::from_secs(frame_at)).await;
            progress.record(&Poll::Ready(Some(Ok(Frame::data(Bytes::from("hi"))))));
        };
        let sent = pin!(std::future::pending());
        let (result, ()) = tokio::join!(timeout_seconds.wait_for_response(sent, Some(&progress)), upload);
        assert!(matches!(result, Err(UpstreamError::ResponseTimeout)));
        begun.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_has_its_time_from_the_last_of_the_request_and_no_more() {
        assert_eq!(seconds_until_timeout(0).await, 3);
        assert_eq!(seconds_until_timeout(2).await, 5);
    }
}
