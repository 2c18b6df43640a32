//! The request options, response limits and response body that the HTTP/1 and HTTP/2 clients share.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use h2::Reason;
use http::Response;
use hyper::body::{Body, Frame, SizeHint};

use crate::protocol::body::RequestBody;
use crate::protocol::headers::writer::HeaderLines;
use crate::protocol::http1::Limits;
use crate::protocol::http2::{RecvBody, Responder};
use crate::upstream::client::http1;
use crate::upstream::error::TransportError;

/// The body of an upstream response, over either HTTP version.
pub(crate) enum UpstreamBody {
    Http1(http1::Http1Body),
    Http2(RecvBody),
}

impl UpstreamBody {
    /// Takes the response's raw header lines, which exist only with [`SendOptions::allows_raw_response_headers`].
    pub(crate) fn take_header_lines(&mut self) -> Option<HeaderLines> {
        match self {
            Self::Http1(content) => content.header_lines.take(),
            Self::Http2(_) => None,
        }
    }
}

/// The options for each attempt to send a request.
#[derive(Default)]
pub(crate) struct SendOptions {
    /// Additional raw header lines; only for an upstream that uses HTTP/1 exclusively.
    pub(crate) extra_header_lines: HeaderLines,
    /// Whether response headers that Weir does not inspect may stay raw lines instead of entering the header map.
    pub(crate) allows_raw_response_headers: bool,
    /// The destination of interim (1xx) responses, if the client can receive them.
    pub(crate) interim_responder: Option<Arc<Responder>>,
    /// Whether memory is low, so that the request body is not retained for retries.
    pub(crate) is_memory_low: bool,
}

/// The result of sending a request on a connection.
pub(crate) type SendResult = Result<Response<UpstreamBody>, SendError>;

/// The reason why a request got no response.
pub(crate) enum SendError {
    /// No byte of the request was written. Holds its body.
    Unsent(RequestBody),
    Failed(TransportError),
}

impl Body for UpstreamBody {
    type Data = Bytes;
    type Error = TransportError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, TransportError>>> {
        match self.get_mut() {
            Self::Http1(content) => Pin::new(content).poll_frame(cx),
            Self::Http2(inflow) => poll_body(inflow, cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Http1(content) => content.is_end_stream(),
            Self::Http2(inflow) => inflow.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Http1(content) => content.size_hint(),
            Self::Http2(inflow) => inflow.size_hint(),
        }
    }
}

/// Returns the next frame of a response body.
pub(crate) fn poll_body(
    body: &mut RecvBody,
    cx: &mut Context<'_>,
) -> Poll<Option<Result<Frame<Bytes>, TransportError>>> {
    body.poll_frame(cx).map_err(|error| match error.reason() {
        // Passing this reason on would tell the client that the truncated response is complete (RFC 9113 §8.1).
        Some(Reason::NO_ERROR) => TransportError::Closed,
        _ => error.into(),
    })
}

/// The maximum size of response headers: four times the cookie bytes that browsers accept per site.
pub(crate) const RESPONSE_HEAD_BYTES_MAX: u32 = 64 * 1024;

/// The limits on response headers. The body is unlimited.
pub(crate) const RESPONSE_HEAD_LIMITS: Limits = Limits {
    request_line_bytes_max: 0,
    head_bytes_max: RESPONSE_HEAD_BYTES_MAX as usize,
    fields_max: 100,
    body_bytes_max: u64::MAX,
};
