//! A request body as an HTTP/1 or HTTP/2 client connection provides it.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use hyper::body::{Body, Frame, SizeHint};

use super::error::BodyError;
use crate::protocol::http2::{RecvBody, Responder};

/// The request body that a client sends. Clones share the same bytes, so only one of them may be read.
#[derive(Clone)]
pub(crate) enum InboundBody {
    /// The body of an HTTP/1 request.
    Http1(Http1Body),
    /// The body of an HTTP/2 request.
    Http2(Http2Body),
}

/// An HTTP/1 connection from which the body of its current request is read.
pub(crate) trait BodySource {
    /// Polls for the next frame. Sends `100 Continue` if the client is waiting for it.
    fn poll_frame(&self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Frame<Bytes>>>>;
    /// Returns the remaining size, which is exactly zero only at the end of the body.
    fn size_hint(&self) -> SizeHint;
    /// Signals that the rest of the body will not be read.
    fn abandon(&self);
}

/// The body of an HTTP/1 request. It releases its connection when it ends, because later bytes belong to the next request.
#[derive(Clone, Default)]
pub(crate) struct Http1Body(Option<Rc<dyn BodySource>>);

impl Http1Body {
    pub(crate) fn new(source: Rc<dyn BodySource>) -> Self {
        Self(Some(source))
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let Some(source) = &self.0 else {
            return Poll::Ready(None);
        };
        let frame = ready!(source.poll_frame(cx));
        self.0.take_if(|source| source.size_hint().exact() == Some(0));
        Poll::Ready(frame.transpose())
    }
}

impl Drop for Http1Body {
    fn drop(&mut self) {
        self.0.iter().for_each(|source| source.abandon());
    }
}

/// The body of an HTTP/2 request.
#[derive(Clone)]
pub(crate) struct Http2Body {
    /// `None` if the stream ended with the headers.
    frames: Option<RecvBody>,
    responder: Arc<Responder>,
    /// Whether the client is waiting for `100 Continue`.
    expects_continue: bool,
}

impl Http2Body {
    /// Creates a body. If `expects_continue` is set, the first read sends `100 Continue` to the client, unless data has already
    /// arrived (RFC 9110 §10.1.1).
    pub(crate) fn new(frames: Option<RecvBody>, responder: &Arc<Responder>, expects_continue: bool) -> Self {
        Self {
            frames,
            responder: Arc::clone(responder),
            expects_continue,
        }
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Some(frames) = &mut self.frames else {
            return Poll::Ready(None);
        };
        let polled = frames.poll_frame(cx);
        if std::mem::take(&mut self.expects_continue) && polled.is_pending() {
            self.responder
                .send_interim(StatusCode::CONTINUE, HeaderMap::new());
        }
        polled
    }
}

impl InboundBody {
    /// Returns whether the body arrives on an HTTP/2 stream.
    pub(crate) fn is_http2(&self) -> bool {
        matches!(self, Self::Http2(_))
    }

    /// Returns the handle for sending interim responses to the client. Only HTTP/2 bodies have one.
    pub(crate) fn responder(&self) -> Option<&Arc<Responder>> {
        match self {
            Self::Http1(_) => None,
            Self::Http2(stream) => Some(&stream.responder),
        }
    }

    /// Waits for `admission` to complete. Stops early if this body is evicted because its buffered data blocks the uploads of
    /// admitted requests on the same connection.
    pub(crate) fn await_admission_unless_evicted<'a, F: Future>(
        &'a self,
        mut admission: Pin<&'a mut F>,
    ) -> impl Future<Output = Option<F::Output>> {
        poll_fn(move |cx| {
            let polled = admission.as_mut().poll(cx).map(Some);
            if let Self::Http2(stream) = self
                && let Some(frames) = &stream.frames
            {
                if polled.is_pending() {
                    return frames.poll_evicted(cx).map(|()| None);
                }
                frames.disable_eviction();
            }
            polled
        })
    }

    /// Marks the body as discarded, so that a waiting client is not sent `100 Continue`.
    pub(crate) fn mark_discarded(&mut self) {
        if let Self::Http2(stream) = self {
            stream.expects_continue = false;
            stream.frames.iter().for_each(RecvBody::mark_discarded);
        }
    }
}

impl Body for InboundBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match self.get_mut() {
            Self::Http1(body) => body.poll_frame(cx).map_err(BodyError::from),
            Self::Http2(stream) => stream.poll_frame(cx).map_err(BodyError::from),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Http1(body) => body.0.is_none(),
            Self::Http2(stream) => stream.frames.as_ref().is_none_or(RecvBody::is_end_stream),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Http1(body) => body
                .0
                .as_ref()
                .map_or(SizeHint::with_exact(0), |source| source.size_hint()),
            Self::Http2(stream) => stream
                .frames
                .as_ref()
                .map_or(SizeHint::with_exact(0), RecvBody::size_hint),
        }
    }
}
