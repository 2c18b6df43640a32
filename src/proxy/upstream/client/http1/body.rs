//! Reads the body of an HTTP/1 response.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};

use super::shared_io::SharedIo;
use crate::protocol::headers::writer::HeaderLines;
use crate::protocol::http1::BodyReader;
use crate::upstream::error::TransportError;

/// The body of an HTTP/1 response.
pub(crate) struct Http1Body {
    shared: Rc<RefCell<SharedIo>>,
    body: BodyReader,
    /// The response's raw header lines, if they were requested.
    pub(crate) header_lines: Option<HeaderLines>,
}

impl Http1Body {
    pub(super) fn new(shared: &Rc<RefCell<SharedIo>>, body: BodyReader, lines: Option<HeaderLines>) -> Self {
        Self {
            shared: Rc::clone(shared),
            body,
            header_lines: lines,
        }
    }
}

impl Body for Http1Body {
    type Data = Bytes;
    type Error = TransportError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, TransportError>>> {
        let Self { shared, body, .. } = self.get_mut();
        let mut shared = shared.borrow_mut();
        loop {
            let unread = &mut shared.read_buffer.bytes;
            let next = body.next(unread).map_err(io::Error::from)?;
            if body.is_done() {
                shared.read_buffer.end_message();
            }
            if next.is_some() || body.is_done() {
                return Poll::Ready(next.map(Ok));
            }
            let is_close_delimited = matches!(body, BodyReader::UntilClose);
            let read = match ready!(shared.poll_fill_read_buffer(cx)) {
                // Many servers omit TLS close_notify. nginx and HAProxy accept that too, contrary to RFC 9112 §9.8.
                Err(error) if is_close_delimited && error.kind() == io::ErrorKind::UnexpectedEof => 0,
                read => read?,
            };
            if read == 0 {
                *body = BodyReader::Done;
                return Poll::Ready((!is_close_delimited).then_some(Err(TransportError::Closed)));
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_done()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
