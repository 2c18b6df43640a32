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
use crate::protocol::http2::{Inflow, Reply};

/// What a client sends after the head of its request. A clone reads the same bytes, so only one of them may be read.
#[derive(Clone)]
pub(crate) enum Inbound {
    /// Over HTTP/1.
    Message(MessageBody),
    /// Over HTTP/2.
    Stream(StreamBody),
}

/// A connection of HTTP/1, as the body of its request reads it.
pub(crate) trait BodySource {
    /// The next part; a client that waits for it is told to go on.
    fn poll_frame(&self, cx: &mut Context<'_>) -> Poll<io::Result<Option<Frame<Bytes>>>>;
    /// How much is left: exactly nothing only at the end.
    fn size_hint(&self) -> SizeHint;
    /// Nobody reads what is left.
    fn abandon(&self);
}

/// The body of a request over HTTP/1. It lets go of its connection as it ends: what follows there is of the next request.
#[derive(Clone, Default)]
pub(crate) struct MessageBody(Option<Rc<dyn BodySource>>);

impl MessageBody {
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

impl Drop for MessageBody {
    fn drop(&mut self) {
        self.0.iter().for_each(|source| source.abandon());
    }
}

/// The body of a request over HTTP/2.
#[derive(Clone)]
pub(crate) struct StreamBody {
    /// `None` if the stream ended with the headers.
    frames: Option<Inflow>,
    reply: Arc<Reply>,
    /// The client waits for 100 Continue.
    is_awaited: bool,
}

impl StreamBody {
    /// A client that waits for 100 Continue gets it when the body is first read and none of it has arrived (RFC 9110
    /// §10.1.1).
    pub(crate) fn new(frames: Option<Inflow>, reply: &Arc<Reply>, is_awaited: bool) -> Self {
        Self {
            frames,
            reply: Arc::clone(reply),
            is_awaited,
        }
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Some(frames) = &mut self.frames else {
            return Poll::Ready(None);
        };
        let polled = frames.poll_frame(cx);
        if std::mem::take(&mut self.is_awaited) && polled.is_pending() {
            self.reply.inform(StatusCode::CONTINUE, HeaderMap::new());
        }
        polled
    }
}

impl Inbound {
    /// The body has a stream for itself.
    pub(crate) fn has_stream(&self) -> bool {
        matches!(self, Self::Stream(_))
    }

    /// By which the client can be answered before there is a response, which only HTTP/2 allows here.
    pub(crate) fn reply(&self) -> Option<&Arc<Reply>> {
        match self {
            Self::Message(_) => None,
            Self::Stream(stream) => Some(&stream.reply),
        }
    }

    /// Runs `admission` to its end, unless this body must be evicted first because it blocks admitted uploads.
    pub(crate) fn unless_evicted<'a, F: Future>(
        &'a self,
        mut admission: Pin<&'a mut F>,
    ) -> impl Future<Output = Option<F::Output>> {
        poll_fn(move |cx| {
            let polled = admission.as_mut().poll(cx).map(Some);
            if let Self::Stream(stream) = self
                && let Some(frames) = &stream.frames
            {
                if polled.is_pending() {
                    return frames.poll_evicted(cx).map(|()| None);
                }
                frames.protect();
            }
            polled
        })
    }

    /// Nobody wants the body: a client that waits to be told to go on is not told so.
    pub(crate) fn decline(&mut self) {
        if let Self::Stream(stream) = self {
            stream.is_awaited = false;
            stream.frames.iter().for_each(Inflow::decline);
        }
    }
}

impl Body for Inbound {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        match self.get_mut() {
            Self::Message(body) => body.poll_frame(cx).map_err(BodyError::from),
            Self::Stream(stream) => stream.poll_frame(cx).map_err(BodyError::from),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Message(body) => body.0.is_none(),
            Self::Stream(stream) => stream.frames.as_ref().is_none_or(Inflow::is_end_stream),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Message(body) => body
                .0
                .as_ref()
                .map_or(SizeHint::with_exact(0), |source| source.size_hint()),
            Self::Stream(stream) => stream
                .frames
                .as_ref()
                .map_or(SizeHint::with_exact(0), Inflow::size_hint),
        }
    }
}
