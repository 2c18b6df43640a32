//! A client's HTTP/1 connection. Its task reads, forwards and answers one request at a time (docs/internals/adr/0030).
//!
//! - `shared_io`: reads and writes the connection.
//! - `head`: serializes the head of a response.

mod head;
mod shared_io;

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use http::{Request, Response};
use hyper::body::{Body as _, Frame};
use tokio::io::AsyncWriteExt as _;

use super::linger::{linger, wait_for_response_delivery};
use super::preface::PrefixedStream;
use crate::connection::{Connection, RequestGuard, Tunnel};
use crate::exchange::response::body::ResponseBody;
use crate::exchange::{ServeResult, serve};
use crate::protocol::body::{Http1Body, InboundBody};
use crate::protocol::headers::title_case::TitleCase;
use crate::protocol::http1::buffer::spare::recycle_header_buffer;
use crate::protocol::http1::{Encoder, Limits};
use crate::runtime::deferred::{BoxedFuture, boxed};
use crate::upstream::requests_connection_auth;
use head::ResponseOptions;
use shared_io::SharedIo;

/// The approximate size of TCP's initial congestion window (RFC 6928). Part of a larger response may still be in the kernel
/// when the connection is closed. Any late input from the client would then make the kernel discard that part.
const TCP_INITIAL_WINDOW_BYTES: u64 = 16 * 1024;

/// An HTTP/1 connection. Dropping it closes the connection, even if a request body is still being read.
pub(crate) struct Http1Connection {
    connection: Rc<Connection>,
    shared_io: Rc<RefCell<SharedIo>>,
    /// Whether the connection has waited for a request since it last read a part of one.
    is_idle: Cell<bool>,
}

impl Http1Connection {
    pub(crate) fn new(connection: &Rc<Connection>, io: PrefixedStream, limits: Limits) -> Self {
        Self {
            connection: Rc::clone(connection),
            shared_io: Rc::new(RefCell::new(SharedIo::new(connection, io, limits))),
            is_idle: Cell::new(false),
        }
    }

    /// Serves requests until the connection ends or becomes a tunnel.
    ///
    /// # Errors
    /// The client has disconnected, or a response is incomplete. The connection is then closed abruptly, so that the client notices.
    pub(crate) async fn serve(self) -> io::Result<()> {
        while let Some((mut serving, mut options)) = poll_fn(|cx| self.poll_request(cx)).await {
            let rest = poll_fn(|cx| self.poll_response(serving.as_mut(), &mut options, cx)).await?;
            drop(serving);
            if let Some(rest) = rest {
                rest.await?;
            }
            if !self.finish_exchange(options.keep_alive).await? {
                break;
            }
            // Pipelined requests with local responses never wait, and would delay the worker's other connections.
            if !self.shared_io.borrow().input.bytes.is_empty() {
                tokio::task::yield_now().await;
            }
        }
        boxed(self.close()).await
    }

    /// Reads the next request head, and returns the future that produces its response. Returns `None` if the connection ends
    /// first.
    fn poll_request(
        &self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<(BoxedFuture<'static, ServeResult>, ResponseOptions)>> {
        let mut shared = self.shared_io.borrow_mut();
        if shared.input.bytes.is_empty() && !ready!(self.poll_read_head(&mut shared, cx)) {
            return Poll::Ready(None);
        }
        let mut request = Request::new(InboundBody::Http1(Http1Body::default()));
        while !shared.read_head(&mut request) {
            if !ready!(self.poll_read_head(&mut shared, cx)) {
                return Poll::Ready(None);
            }
        }
        if shared.has_body_left() {
            *request.body_mut() = InboundBody::Http1(Http1Body::new(Rc::clone(&self.shared_io) as _));
        }
        let options = ResponseOptions::new(&request);
        // Boxed, so that an idle connection does not hold the state of a request. Allocating first avoids a copy of that state.
        let serving = Box::write(Box::new_uninit(), serve(Rc::clone(&self.connection), request));
        Poll::Ready(Some((Box::into_pin(serving), options)))
    }

    /// Waits for the response, and buffers it. If its body is long or incomplete, returns a future that writes it.
    fn poll_response(
        &self,
        serving: Pin<&mut dyn Future<Output = ServeResult>>,
        options: &mut ResponseOptions,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Option<BoxedFuture<'_, io::Result<()>>>>> {
        let Poll::Ready(served) = serving.poll(cx) else {
            return self.shared_io.borrow_mut().poll_disconnect(cx).map(Err);
        };
        let mut response = served.map_err(io::Error::other)?;
        let mut encoder = self.write_head(&mut response, options);
        // The head is buffered, so this does not wait.
        let buffered = match self.poll_buffer_body(&mut response, &mut encoder, cx) {
            Poll::Ready(buffered) => buffered,
            Poll::Pending => Ok(()),
        };
        if !encoder.is_done() {
            return Poll::Ready(Ok(Some(boxed(self.stream_body(response, encoder, buffered)))));
        }
        response.body_mut().finish();
        Poll::Ready(Ok(None))
    }

    /// Sends the end of the response, and waits for the end of the request. Returns whether another request may follow.
    async fn finish_exchange(&self, keep_alive: bool) -> io::Result<bool> {
        // An upstream may keep reading a request that it has answered.
        let is_unfinished = self.shared_io.borrow().has_body_left();
        let _in_flight = is_unfinished.then(|| RequestGuard::new(&self.connection));
        if !keep_alive && !is_unfinished && !self.connection.has_pending_tunnel() {
            self.shared_io.borrow().cork_until_shutdown();
        }
        self.flush().await?;
        let is_complete = poll_fn(|cx| self.shared_io.borrow_mut().poll_request_end(keep_alive, cx)).await;
        self.shared_io.borrow_mut().input.end_message();
        Ok(keep_alive && is_complete)
    }

    /// Closes the connection after its last response, or relays its tunnel.
    async fn close(self) -> io::Result<()> {
        let stream = self.shared_io.borrow_mut().take_stream();
        let mut stream = stream.ok_or(io::ErrorKind::NotConnected)?;
        if let Some(tunnel) = self.connection.take_tunnel() {
            let early = self.shared_io.borrow().input.bytes.to_vec();
            drop(self);
            return boxed(relay_tunnel(stream, &early, tunnel)).await;
        }
        if self.shared_io.borrow().has_unread_input() {
            return boxed(linger(&self.connection, stream)).await;
        }
        if self.is_idle.get() && self.connection.resets_after_idle_close() && stream.unacked_bytes() == 0 {
            self.connection.io_state().abort();
            return Ok(());
        }
        // Check `written_bytes` first, because `unacked_bytes` needs a system call.
        let is_undelivered = self.connection.io_state().written_bytes() > TCP_INITIAL_WINDOW_BYTES
            && stream.unacked_bytes() > TCP_INITIAL_WINDOW_BYTES;
        stream.shutdown().await?;
        if is_undelivered {
            boxed(wait_for_response_delivery(
                &self.connection,
                stream,
                PrefixedStream::unacked_bytes,
            ))
            .await;
        }
        Ok(())
    }

    /// Reads more of a head. False if the connection has ended, or should close and has nothing to read.
    fn poll_read_head(&self, shared: &mut SharedIo, cx: &mut Context<'_>) -> Poll<bool> {
        // Read first: a request that has already arrived is in flight.
        let polled = shared.poll_fill(cx);
        let is_draining = polled.is_pending()
            && !self.connection.allows_keep_alive()
            && (self.connection.is_draining() || !shared.has_request_begun());
        if !matches!(polled, Poll::Ready(Err(_))) {
            self.is_idle.set(polled.is_pending() && !is_draining);
        }
        match is_draining {
            true => Poll::Ready(false),
            false => polled.map(|read| read.is_ok()),
        }
    }

    /// Buffers the head of `response`, and returns the encoder of its body.
    fn write_head(&self, response: &mut Response<ResponseBody>, options: &mut ResponseOptions) -> Encoder {
        let mut shared = self.shared_io.borrow_mut();
        // An NTLM challenge is not a rejection: its next step needs the same connection, however large the request body is.
        let is_rejection = response.status().as_u16() >= 300 && !requests_connection_auth(response.headers());
        options.keep_alive &= !shared.begin_response(is_rejection) && self.connection.allows_keep_alive();
        let text = shared.output.buffer_mut();
        let start = text.len();
        let lines = std::mem::take(&mut response.body_mut().header_lines);
        let encoder = head::write_response_head(response, &lines, options, text);
        recycle_header_buffer(lines);
        apply_header_case(response, text, start);
        encoder
    }

    /// Writes the body of `response` as fast as the client reads it. `buffered` is the result of buffering the first part of
    /// the body. The last part is left in the output buffer, unflushed.
    async fn stream_body(
        &self,
        mut response: Response<ResponseBody>,
        mut encoder: Encoder,
        mut buffered: io::Result<()>,
    ) -> io::Result<()> {
        while !encoder.is_done() {
            // Flush even if the body has failed. A client that receives nothing may assume that its request was not processed,
            // and retry it.
            self.flush().await?;
            if buffered.is_err() && encoder == Encoder::UntilClose {
                // A normal close would mark the body as complete.
                self.connection.io_state().abort();
            }
            buffered?;
            buffered = poll_fn(|cx| self.poll_buffer_body(&mut response, &mut encoder, cx)).await;
        }
        response.body_mut().finish();
        Ok(())
    }

    /// Buffers the available part of the body of `response`. Ready when there is something to write, or the body has ended.
    fn poll_buffer_body(
        &self,
        response: &mut Response<ResponseBody>,
        encoder: &mut Encoder,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !encoder.is_done() && self.shared_io.borrow().output.has_capacity() {
            // `shared_io` must not be borrowed here, because polling the response can drop the request body.
            let polled = Pin::new(response.body_mut()).poll_frame(cx);
            let mut shared = self.shared_io.borrow_mut();
            let frame = match polled {
                Poll::Ready(frame) => frame.transpose().map_err(io::Error::other)?,
                Poll::Pending if shared.output.is_empty() => {
                    return Poll::Ready(Err(ready!(shared.poll_disconnect(cx))));
                }
                Poll::Pending => break,
            };
            let is_trailers = frame.as_ref().is_some_and(Frame::is_trailers);
            let trailers = is_trailers.then(|| shared.output.buffer_mut().len());
            let put = encoder.encode(frame, response.body().is_end_stream(), &mut shared.output);
            put.map_err(|_| io::ErrorKind::UnexpectedEof)?;
            if let Some(start) = trailers {
                apply_header_case(response, shared.output.buffer_mut(), start);
            }
        }
        Poll::Ready(Ok(()))
    }

    fn flush(&self) -> impl Future<Output = io::Result<()>> {
        poll_fn(|cx| {
            let mut shared = self.shared_io.borrow_mut();
            let flushed = shared.poll_flush(cx);
            if flushed.is_pending() {
                // Discard input while the write is blocked, because some clients start reading only after they have sent their
                // whole body.
                let _ = shared.poll_discard_input(cx);
            }
            flushed
        })
    }
}

impl Drop for Http1Connection {
    fn drop(&mut self) {
        self.shared_io.borrow_mut().take_stream();
        // A tunnel that never started would form a reference cycle with the connection.
        self.connection.take_tunnel();
    }
}

/// Applies the header case of `response` to the names in `text`, from `start` on.
fn apply_header_case<B>(response: &Response<B>, text: &mut [u8], start: usize) {
    if let Some(capitals) = response.extensions().get::<TitleCase>() {
        capitals.apply(text.get_mut(start..).unwrap_or_default());
    }
}

/// Copies bytes in both directions until both sides have closed, beginning with those that the client sent `early`.
async fn relay_tunnel(mut client: PrefixedStream, early: &[u8], mut tunnel: Box<Tunnel>) -> io::Result<()> {
    let upstream = tunnel.upstream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
    upstream.write_all(early).await?;
    upstream.flush().await?;
    tokio::io::copy_bidirectional(&mut client, upstream).await?;
    Ok(())
}
