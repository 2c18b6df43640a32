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

/// The body of an upstream's response, by the HTTP that it comes over.
pub(crate) enum UpstreamBody {
    Http1(http1::Http1Body),
    Http2(RecvBody),
}

impl UpstreamBody {
    /// The fields of its head that are not in the map, where [`SendOptions::allows_raw_lines`].
    pub(crate) fn take_lines(&mut self) -> Option<HeaderLines> {
        match self {
            Self::Http1(content) => content.lines.take(),
            Self::Http2(_) => None,
        }
    }
}

/// What goes with each sending of a request, beside its head and its body.
#[derive(Default)]
pub(crate) struct SendOptions {
    /// More fields; only for an upstream that speaks nothing but HTTP/1.
    pub(crate) lines: HeaderLines,
    /// Fields of the response that nobody looks at may stay out of its map.
    pub(crate) allows_raw_lines: bool,
    /// Where to tell what the server says before its response, if the client can hear it.
    pub(crate) hints: Option<Arc<Responder>>,
    /// The request body is not kept for retries.
    pub(crate) is_memory_low: bool,
}

/// What a connection makes of a request.
pub(crate) type SendResult = Result<Response<UpstreamBody>, SendError>;

/// A request that has no response.
pub(crate) enum SendError {
    /// Not a byte of it was written.
    Unsent(RequestBody),
    Failed(TransportError),
}

impl Body for UpstreamBody {
    type Data = Bytes;
    type Error = TransportError;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, TransportError>>> {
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

/// Largest response head: four times what browsers accept of cookies per site.
pub(crate) const RESPONSE_HEAD_BYTES_MAX: u32 = 64 * 1024;

/// What is let pass of a response's head. Anything goes as a body.
pub(crate) const RESPONSE_LIMITS: Limits = Limits {
    request_line_bytes_max: 0,
    head_bytes_max: RESPONSE_HEAD_BYTES_MAX as usize,
    fields_max: 100,
    body_bytes_max: u64::MAX,
};
