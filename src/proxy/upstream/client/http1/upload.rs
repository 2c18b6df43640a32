//! Sends a request: its head, then its body, one frame at a time.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::Write as _;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use http::{Request, header};
use hyper::body::Body as _;

use super::head;
use super::shared_io::SharedIo;
use crate::protocol::body::RequestBody;
use crate::protocol::headers::hop_by_hop::content_length;
use crate::protocol::http1::{Encoder, WriteBuffer};
use crate::upstream::error::TransportError;

/// The unsent remainder of a request.
pub(super) struct Upload {
    body: RequestBody,
    encoder: Encoder,
}

impl Upload {
    /// Writes the head of `request` and the raw header `lines` to the write buffer, with the framing headers that `body` needs.
    pub(super) fn begin_request<B>(
        request: &Request<B>,
        lines: &[u8],
        body: RequestBody,
        unsent: &mut WriteBuffer,
    ) -> Self {
        let headers = request.headers();
        let (encoder, omitted) = if body.is_end_stream() {
            (Encoder::Done, header::TRANSFER_ENCODING)
        } else if headers.contains_key(header::TRANSFER_ENCODING) {
            (Encoder::chunked(headers), header::CONTENT_LENGTH)
        } else {
            let length = content_length(headers).or_else(|| body.size_hint().exact());
            (Encoder::Length(length.unwrap_or(0)), header::TRANSFER_ENCODING)
        };
        let text = unsent.buffer_mut();
        head::write_request_head(request, &omitted, text);
        text.extend_from_slice(lines);
        if let Encoder::Length(length) = encoder
            && !headers.contains_key(header::CONTENT_LENGTH)
        {
            // Writing to memory never fails.
            let _ = write!(text, "content-length: {length}\r\n");
        }
        text.extend_from_slice(b"\r\n");
        Self { body, encoder }
    }

    /// Sends the available body frames. Ready when the whole request is sent.
    ///
    /// # Errors
    /// The body failed, or its length differs from the declared one.
    pub(super) fn poll_send_body(
        &mut self,
        shared: &mut SharedIo,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), TransportError>> {
        loop {
            let mut is_body_pending = false;
            while !self.encoder.is_done() && shared.write_buffer.has_capacity() {
                let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
                    is_body_pending = true;
                    break;
                };
                let is_last = self.body.is_end_stream();
                let frame = frame.transpose()?;
                let put = self.encoder.encode(frame, is_last, &mut shared.write_buffer);
                put.map_err(|_| TransportError::BodyTooShort)?;
            }
            ready!(shared.poll_flush(cx))?;
            // After a failed write, the client's connection discards the rest within `discard_timeout`.
            if self.encoder.is_done() || shared.has_write_failed() {
                return Poll::Ready(Ok(()));
            }
            if is_body_pending {
                return Poll::Pending;
            }
        }
    }
}

/// Sends the rest of a request whose response has begun. Closes the connection if that fails.
pub(super) async fn finish_upload(mut upload: Upload, shared: Rc<RefCell<SharedIo>>) {
    let sent = poll_fn(|cx| upload.poll_send_body(&mut shared.borrow_mut(), cx)).await;
    shared.borrow_mut().end_upload();
    if sent.is_err() {
        let closed = shared.borrow_mut().close();
        drop(closed);
    }
}
