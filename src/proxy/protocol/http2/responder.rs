//! Sends informational responses, the final response headers or a reset on a client's HTTP/2 stream.
//!
//! The lock is never contended: all users run on the connection's thread.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::{HeaderMap, Response, StatusCode};

use crate::protocol::headers::hop_by_hop::remove_hop_by_hop;

/// The maximum number of interim (1xx) responses to one request. A limit is needed because h2 buffers them if the client does
/// not read. Servers normally send only one or two.
const INTERIM_RESPONSES_MAX: u8 = 16;

/// The sending half of a client's stream, until the final response begins.
pub(crate) struct Responder(Mutex<ResponderState>);

struct ResponderState {
    /// `None` once the response has begun or the stream was reset. h2 retains a stream for as long as this handle exists.
    stream: Option<SendResponse<Bytes>>,
    /// The number of interim responses sent so far.
    interim_count: u8,
}

impl Responder {
    pub(crate) fn new(stream: SendResponse<Bytes>) -> Self {
        Self(Mutex::new(ResponderState {
            stream: Some(stream),
            interim_count: 0,
        }))
    }

    /// Sends an interim response (RFC 9110 §15.2), unless the response has begun or there were too many.
    pub(crate) fn send_interim(&self, status: StatusCode, headers: HeaderMap) {
        let mut state = self.lock();
        if state.interim_count >= INTERIM_RESPONSES_MAX {
            return;
        }
        state.interim_count += 1;
        let mut response = Response::new(());
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        let stream = state.stream.as_mut();
        let sent = stream.map(|stream| stream.send_informational(response));
        if let Some(Err(error)) = sent {
            weir_telemetry::log::debug!(target: "weir::proxy::connection", %error, "failed to send interim response");
        }
    }

    /// Forwards an upstream's interim response, such as 103 Early Hints (RFC 9110 §15.2). 100 and 101 apply to one hop only,
    /// and are skipped.
    pub(crate) fn forward_interim(&self, status: StatusCode, headers: &HeaderMap) {
        if !matches!(status, StatusCode::CONTINUE | StatusCode::SWITCHING_PROTOCOLS) {
            let mut headers = headers.clone();
            remove_hop_by_hop(&mut headers);
            super::reallocate_header_values(&mut headers);
            self.send_interim(status, headers);
        }
    }

    /// Sends the final response headers. `end_of_stream` is set if there is no body.
    ///
    /// # Errors
    /// The headers cannot be sent, and the stream is reset.
    pub(crate) fn respond(
        &self,
        head: Response<()>,
        end_of_stream: bool,
    ) -> Result<SendStream<Bytes>, h2::Error> {
        let Some(mut stream) = self.lock().stream.take() else {
            return Err(Reason::STREAM_CLOSED.into());
        };
        let sent = stream.send_response(head, end_of_stream);
        sent.inspect_err(|_| stream.send_reset(Reason::INTERNAL_ERROR))
    }

    /// Resets the stream instead of sending a response.
    pub(crate) fn reset(&self, reason: Reason) {
        if let Some(mut stream) = self.lock().stream.take() {
            stream.send_reset(reason);
        }
    }

    /// Returns `Ready` once the client cancels its request.
    pub(crate) fn poll_reset(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        let stream = state.stream.as_mut();
        stream.map_or(Poll::Pending, |stream| stream.poll_reset(cx).map(drop))
    }

    fn lock(&self) -> MutexGuard<'_, ResponderState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
