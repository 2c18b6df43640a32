//! Reads the body of an HTTP/1 response.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};

use super::shared_io::Wires;
use crate::protocol::headers::writer::Lines;
use crate::protocol::http1::BodyReader;
use crate::upstream::error::Fault;

/// The body of a response that comes over HTTP/1.
pub(crate) struct Content {
    wires: Rc<RefCell<Wires>>,
    body: BodyReader,
    /// Those of its head, where they were asked for.
    pub(crate) lines: Option<Lines>,
}

impl Content {
    pub(super) fn new(wires: &Rc<RefCell<Wires>>, body: BodyReader, lines: Option<Lines>) -> Self {
        Self {
            wires: Rc::clone(wires),
            body,
            lines,
        }
    }
}

impl Body for Content {
    type Data = Bytes;
    type Error = Fault;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Fault>>> {
        let Self { wires, body, .. } = self.get_mut();
        let mut wires = wires.borrow_mut();
        loop {
            let next = body.next(&mut wires.unread.bytes).map_err(io::Error::from)?;
            if body.is_over() {
                wires.unread.end_message();
            }
            if next.is_some() || body.is_over() {
                return Poll::Ready(next.map(Ok));
            }
            let is_whole = matches!(body, BodyReader::UntilClose);
            let read = match ready!(wires.poll_fill(cx)) {
                // Many servers omit TLS close_notify. nginx and HAProxy accept that too, contrary to RFC 9112 §9.8.
                Err(error) if is_whole && error.kind() == io::ErrorKind::UnexpectedEof => 0,
                read => read?,
            };
            if read == 0 {
                *body = BodyReader::Over;
                return Poll::Ready((!is_whole).then_some(Err(Fault::Ended)));
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_over()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
