//! The HTTP/1 client: one request at a time over one connection, on the task that waits for the response.
//!
//! That task writes the request and reads the response, so nothing passes between tasks (docs/internals/adr/0030). Only an
//! upload that outlasts the response headers gets its own task, because a client may read nothing until it has sent
//! everything. An invalid response is an error, and its connection is not reused.
//!
//! - `shared_io`: reads and writes the connection.
//! - `head`: serializes request heads, and parses response heads.
//! - `upload`: sends the request.
//! - `body`: reads the response body.

mod body;
mod head;
mod shared_io;
mod upload;

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use tokio::io::{AsyncRead, ReadBuf};

use super::connection_count::ConnectionCountGuard;
use super::late_upload::UploadAfterResponse;
use super::message::{SendError, SendOptions, SendResult};
use super::socket::UpstreamStream;
use crate::protocol::body::RequestBody;
use crate::protocol::headers::writer::HeaderLines;
use crate::protocol::http2::Responder;
use crate::transport::write_through::write_through;
use crate::upstream::error::TransportError;
use shared_io::SharedIo;
use upload::Upload;

pub(crate) use body::Http1Body;

/// An HTTP/1 connection, which carries one request at a time. Dropping it closes the connection, even if a body is still being
/// read.
pub(crate) struct Http1Connection(Rc<RefCell<SharedIo>>);

impl Http1Connection {
    /// Wraps `stream`. The guard counts the connection while it is open.
    pub(crate) fn new(stream: UpstreamStream, guard: Option<ConnectionCountGuard>) -> Self {
        Self(Rc::new(RefCell::new(SharedIo::new(stream, guard))))
    }

    /// Whether the last exchange has ended in both directions.
    pub(crate) fn is_ready_for_request(&self) -> bool {
        self.0.borrow().upload_task.is_none()
    }

    /// Whether the connection accepts no further requests after the current one.
    pub(crate) fn is_closing(&self) -> bool {
        self.0.borrow().is_closing
    }

    /// Whether the connection cannot be reused: the server has closed it, or has sent unsolicited data.
    pub(crate) fn is_unusable(&self) -> bool {
        let mut shared = self.0.borrow_mut();
        let mut cx = Context::from_waker(Waker::noop());
        let has_unread_bytes = !shared.read_buffer.bytes.is_empty();
        shared.is_closing || has_unread_bytes || shared.poll_read_response_start(&mut cx).is_ready()
    }

    /// Waits until the last exchange has ended. Returns whether the connection can be reused.
    pub(crate) async fn wait_ready(&self) -> bool {
        let uploading = self.0.borrow_mut().upload_task.take();
        if let Some(uploading) = uploading {
            // The check below detects any failure.
            let _ = uploading.await;
        }
        !self.is_unusable()
    }

    /// Waits for the rest of the request body, and closes the connection if that stalls. Returns whether the body ended.
    pub(crate) fn supervise_upload(&self, upload: UploadAfterResponse) -> impl Future<Output = bool> + use<> {
        let shared = Rc::clone(&self.0);
        async move {
            let ended = poll_fn(|cx| shared.borrow_mut().poll_upload_done(cx));
            let has_ended = upload.wait_unless_stalled(ended).await;
            if !has_ended {
                let closed = shared.borrow_mut().close();
                drop(closed);
            }
            has_ended
        }
    }

    /// Starts a request with `head` and `body`. The returned future resolves to the response headers.
    pub(crate) fn start_exchange<B>(
        &self,
        head: &Request<B>,
        body: RequestBody,
        options: &SendOptions,
    ) -> Exchange {
        let mut shared = self.0.borrow_mut();
        shared.begin_request();
        let upload = Upload::begin_request(head, &options.extra_header_lines, body, &mut shared.write_buffer);
        Exchange {
            upload: Some(upload),
            is_head_request: head.method() == Method::HEAD,
            interim_responder: options.interim_responder.clone(),
            header_lines: options.allows_raw_response_headers.then(HeaderLines::new),
            shared: Rc::clone(&self.0),
        }
    }

    /// Closes the connection.
    pub(crate) fn close(&self) {
        let closed = self.0.borrow_mut().close();
        // Dropped after the borrow ends, because this may wake a request that waits for a connection.
        drop(closed);
    }

    /// Returns the stream and the guard of an idle connection, or `None` if it cannot be reused.
    pub(crate) fn into_idle_stream(self) -> Option<(UpstreamStream, ConnectionCountGuard)> {
        if self.is_unusable() {
            return None;
        }
        let (stream, guard) = self.0.borrow_mut().take_stream()?;
        Some((stream, guard?))
    }

    /// Returns the raw stream after a protocol upgrade, or `None` if the connection is closed.
    pub(crate) fn into_tunnel(self) -> Option<TunnelStream> {
        let mut shared = self.0.borrow_mut();
        // A tunnel does not count toward `connections_max`, which limits requests. Its client connection is limited instead.
        let (stream, _open) = shared.take_stream()?;
        let unread = Bytes::copy_from_slice(&shared.read_buffer.bytes);
        Some(TunnelStream { unread, stream })
    }

    /// Whether the server has acknowledged no byte of the last request.
    pub(crate) fn is_request_undelivered(&self) -> bool {
        self.0.borrow_mut().is_request_undelivered()
    }
}

impl Drop for Http1Connection {
    fn drop(&mut self) {
        self.close();
    }
}

/// A future that sends one request, and resolves when its response headers arrive.
pub(crate) struct Exchange {
    shared: Rc<RefCell<SharedIo>>,
    /// The rest of the request; `None` once all of it is sent.
    upload: Option<Upload>,
    is_head_request: bool,
    interim_responder: Option<Arc<Responder>>,
    header_lines: Option<HeaderLines>,
}

impl Future for Exchange {
    type Output = SendResult;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<SendResult> {
        let result = ready!(self.get_mut().poll_response(cx));
        let result = result.map(|response| response.map(super::message::UpstreamBody::Http1));
        Poll::Ready(result.map_err(SendError::Failed))
    }
}

impl Exchange {
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Result<Response<Http1Body>, TransportError>> {
        let shared = &mut *self.shared.borrow_mut();
        if let Some(upload) = &mut self.upload
            && upload.poll_send_body(shared, cx)?.is_ready()
        {
            self.upload = None;
        }
        loop {
            if shared.read_buffer.bytes.is_empty() && ready!(shared.poll_read_response_start(cx))? == 0 {
                return Poll::Ready(Err(TransportError::Closed));
            }
            let taken = head::take_response_head(
                &mut shared.scanner,
                &mut shared.read_buffer.bytes,
                self.is_head_request,
                self.header_lines.as_mut(),
            );
            let Some((response, body)) = taken.map_err(io::Error::from)? else {
                if ready!(shared.poll_fill_read_buffer(cx))? == 0 {
                    return Poll::Ready(Err(TransportError::Closed));
                }
                continue;
            };
            let status = response.status();
            if status.is_informational() && status != StatusCode::SWITCHING_PROTOCOLS {
                if let Some(hints) = &self.interim_responder {
                    hints.forward_interim(status, response.headers());
                }
                continue;
            }
            shared.on_response_head(&response, &body);
            if body.is_done() {
                shared.read_buffer.end_message();
            }
            if let Some(upload) = self.upload.take() {
                let finishing = upload::finish_upload(upload, Rc::clone(&self.shared));
                shared.upload_task = Some(tokio::task::spawn_local(finishing));
            }
            let content = Http1Body::new(&self.shared, body, self.header_lines.take());
            return Poll::Ready(Ok(response.map(|()| content)));
        }
    }
}

/// The upstream connection after a protocol upgrade.
pub(crate) struct TunnelStream {
    /// The bytes that were read along with the 101 response.
    unread: Bytes,
    stream: UpstreamStream,
}

impl AsyncRead for TunnelStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.unread.is_empty() {
            return Pin::new(&mut this.stream).poll_read(cx, buf);
        }
        let taken = this.unread.split_to(this.unread.len().min(buf.remaining()));
        buf.put_slice(&taken);
        Poll::Ready(Ok(()))
    }
}

write_through!(impl[] for TunnelStream, to stream);
