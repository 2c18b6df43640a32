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
use super::shared_io::Wires;
use crate::protocol::body::RequestBody;
use crate::protocol::headers::hop_by_hop::content_length;
use crate::protocol::http1::{Encoder, Unsent};
use crate::upstream::error::Fault;

/// What is left to send of a request.
pub(super) struct Upload {
    body: RequestBody,
    encoder: Encoder,
}

impl Upload {
    /// Puts the head of `request` and its `lines` into `unsent`, with the framing that `body` needs.
    pub(super) fn begin<B>(
        request: &Request<B>,
        lines: &[u8],
        body: RequestBody,
        unsent: &mut Unsent,
    ) -> Self {
        let headers = request.headers();
        let (encoder, unfit) = if body.is_end_stream() {
            (Encoder::Over, header::TRANSFER_ENCODING)
        } else if headers.contains_key(header::TRANSFER_ENCODING) {
            (Encoder::chunked(headers), header::CONTENT_LENGTH)
        } else {
            let length = content_length(headers).or_else(|| body.size_hint().exact());
            (Encoder::Length(length.unwrap_or(0)), header::TRANSFER_ENCODING)
        };
        let text = unsent.text();
        head::write(request, &unfit, text);
        text.extend_from_slice(lines);
        if let Encoder::Length(length) = encoder
            && !headers.contains_key(header::CONTENT_LENGTH)
        {
            // To write to memory never fails.
            let _ = write!(text, "content-length: {length}\r\n");
        }
        text.extend_from_slice(b"\r\n");
        Self { body, encoder }
    }

    /// Sends what there is. Ready when that was all.
    ///
    /// # Errors
    /// The body broke off, or has another length than its head says.
    pub(super) fn poll(&mut self, wires: &mut Wires, cx: &mut Context<'_>) -> Poll<Result<(), Fault>> {
        loop {
            let mut is_awaited = false;
            while !self.encoder.is_over() && wires.unsent.has_room() {
                let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
                    is_awaited = true;
                    break;
                };
                let is_last = self.body.is_end_stream();
                let put = self.encoder.put(frame.transpose()?, is_last, &mut wires.unsent);
                put.map_err(|_| Fault::Cut)?;
            }
            ready!(wires.poll_flush(cx))?;
            // After a failed write, the client's connection discards the rest within `discard_timeout`.
            if self.encoder.is_over() || wires.has_write_failed() {
                return Poll::Ready(Ok(()));
            }
            if is_awaited {
                return Poll::Pending;
            }
        }
    }
}

/// Sends the rest of a request whose response has begun. Where that fails, so does the connection.
pub(super) async fn finish(mut upload: Upload, wires: Rc<RefCell<Wires>>) {
    let sent = poll_fn(|cx| upload.poll(&mut wires.borrow_mut(), cx)).await;
    wires.borrow_mut().end_upload();
    if sent.is_err() {
        let closed = wires.borrow_mut().close();
        drop(closed);
    }
}
