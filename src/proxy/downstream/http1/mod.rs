//! A client's HTTP/1 connection. Its task reads, forwards and answers one request at a time (docs/internals/adr/0030).
//!
//! - `shared_io`: reads and writes the connection.
//! - `head`: serializes the head of a response.

mod head;
mod shared_io;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use http::{Request, Response};
use hyper::body::{Body as _, Frame};
use tokio::io::AsyncWriteExt as _;

use super::linger::{await_delivery, linger};
use super::preface::Prefixed;
use crate::connection::{Connection, InFlight, Tunnel};
use crate::exchange::Served;
use crate::exchange::response::body::ResponseBody;
use crate::protocol::body::{Inbound, MessageBody};
use crate::protocol::headers::title_case::Capitals;
use crate::protocol::http1::buffer::spare::return_lines;
use crate::protocol::http1::{Encoder, Limits};
use crate::runtime::deferred::{Boxed, boxed};
use crate::upstream::asks_to_sign_in;
use head::Form;
use shared_io::Wires;

/// About the initial congestion window (RFC 6928). If more of a response is undelivered, it may stay in the kernel after the
/// connection is closed, and a late byte from the client would cause it to be discarded.
const INITIAL_WINDOW_BYTES: u64 = 16 * 1024;

/// An HTTP/1 connection. Dropping it closes the connection, even if a request body is still being read.
pub(crate) struct Client {
    connection: Rc<Connection>,
    wires: Rc<RefCell<Wires>>,
}

impl Client {
    pub(crate) fn new(connection: &Rc<Connection>, io: Prefixed, limits: Limits) -> Self {
        Self {
            connection: Rc::clone(connection),
            wires: Rc::new(RefCell::new(Wires::new(connection, io, limits))),
        }
    }

    /// Serves requests until the connection ends or becomes a tunnel.
    ///
    /// # Errors
    /// The client has disconnected, or a response is incomplete. The connection is then closed abruptly, so that the client notices.
    pub(crate) async fn serve(self) -> io::Result<()> {
        while let Some((mut serving, mut form)) = poll_fn(|cx| self.poll_request(cx)).await {
            let rest = poll_fn(|cx| self.poll_response(serving.as_mut(), &mut form, cx)).await?;
            drop(serving);
            if let Some(rest) = rest {
                rest.await?;
            }
            if !self.finish(form.goes_on).await? {
                break;
            }
        }
        boxed(self.close()).await
    }

    /// Reads the next head, and returns the future that answers it. Returns `None` if the connection ends first.
    fn poll_request(&self, cx: &mut Context<'_>) -> Poll<Option<(Boxed<'static, Served>, Form)>> {
        let mut wires = self.wires.borrow_mut();
        if wires.unread.bytes.is_empty() && !ready!(self.poll_more(&mut wires, cx)) {
            return Poll::Ready(None);
        }
        let mut request = Request::new(Inbound::Message(MessageBody::default()));
        while !wires.read_head(&mut request) {
            if !ready!(self.poll_more(&mut wires, cx)) {
                return Poll::Ready(None);
            }
        }
        if wires.has_body_left() {
            *request.body_mut() = Inbound::Message(MessageBody::new(Rc::clone(&self.wires) as _));
        }
        let form = Form::of(&request);
        // Boxed, so that an idle connection does not hold the state of a request. Allocating first avoids a copy of that state.
        let serving = Box::write(
            Box::new_uninit(),
            crate::exchange::serve(Rc::clone(&self.connection), request),
        );
        Poll::Ready(Some((Box::into_pin(serving), form)))
    }

    /// Waits for the response, and buffers it. If its body is long or incomplete, returns a future that writes it.
    fn poll_response(
        &self,
        serving: Pin<&mut dyn Future<Output = Served>>,
        form: &mut Form,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Option<Boxed<'_, io::Result<()>>>>> {
        let Poll::Ready(served) = serving.poll(cx) else {
            return self.wires.borrow_mut().poll_gone(cx).map(Err);
        };
        let mut response = served.map_err(io::Error::other)?;
        let mut encoder = self.write_head(&mut response, form);
        // The head is buffered, so this does not wait.
        let gathered = match self.poll_gather(&mut response, &mut encoder, cx) {
            Poll::Ready(gathered) => gathered,
            Poll::Pending => Ok(()),
        };
        if !encoder.is_over() {
            return Poll::Ready(Ok(Some(boxed(self.stream(response, encoder, gathered)))));
        }
        response.body_mut().finish();
        Poll::Ready(Ok(None))
    }

    /// Sends the end of the response, and waits for the end of the request. Returns whether another request may follow.
    async fn finish(&self, is_kept: bool) -> io::Result<bool> {
        // An upstream may keep reading a request that it has answered.
        let is_unfinished = self.wires.borrow().has_body_left();
        let _in_flight = is_unfinished.then(|| InFlight::new(&self.connection));
        if !is_kept && !is_unfinished && !self.connection.has_tunnel() {
            self.wires.borrow().cork_until_shutdown();
        }
        self.flush().await?;
        let is_whole = poll_fn(|cx| self.wires.borrow_mut().poll_request_end(is_kept, cx)).await;
        self.wires.borrow_mut().unread.end_message();
        Ok(is_kept && is_whole)
    }

    /// Closes the connection after its last response, or relays its tunnel.
    async fn close(self) -> io::Result<()> {
        let stream = self.wires.borrow_mut().take();
        let mut stream = stream.ok_or(io::ErrorKind::NotConnected)?;
        if let Some(tunnel) = self.connection.take_tunnel() {
            let early = self.wires.borrow().unread.bytes.to_vec();
            drop(self);
            return boxed(pass_through(stream, &early, tunnel)).await;
        }
        if self.wires.borrow().has_unread_input() {
            return boxed(linger(&self.connection, stream)).await;
        }
        // The first condition saves a system call.
        let is_undelivered = self.connection.ledger().written() > INITIAL_WINDOW_BYTES
            && stream.untaken() > INITIAL_WINDOW_BYTES;
        stream.shutdown().await?;
        if is_undelivered {
            boxed(await_delivery(&self.connection, stream)).await;
        }
        Ok(())
    }

    /// Reads more of a head. False if the connection has ended, or is draining and has nothing to read.
    fn poll_more(&self, wires: &mut Wires, cx: &mut Context<'_>) -> Poll<bool> {
        // Read first: a request that has already arrived is in flight.
        match wires.poll_fill(cx) {
            Poll::Pending if self.connection.drains() => Poll::Ready(false),
            polled => polled.map(|read| read.is_ok()),
        }
    }

    /// Buffers the head of `response`, and returns the encoder of its body.
    fn write_head(&self, response: &mut Response<ResponseBody>, form: &mut Form) -> Encoder {
        let mut wires = self.wires.borrow_mut();
        // NTLM needs the connection for its next step, whatever the size of the body.
        let is_rejection = response.status().as_u16() >= 300 && !asks_to_sign_in(response.headers());
        form.goes_on &= !wires.begin_response(is_rejection) && !self.connection.drains();
        let text = wires.unsent.text();
        let start = text.len();
        let lines = std::mem::take(&mut response.body_mut().lines);
        let encoder = head::write(response, &lines, form, text);
        return_lines(lines);
        capitalize(response, text, start);
        encoder
    }

    /// Writes the body of `response` as fast as the client reads it. `gathered` is the result of buffering its first part. Its
    /// last part stays in the buffer.
    async fn stream(
        &self,
        mut response: Response<ResponseBody>,
        mut encoder: Encoder,
        mut gathered: io::Result<()>,
    ) -> io::Result<()> {
        while !encoder.is_over() {
            // Also before a failure: a client that receives nothing may assume that the connection was closed earlier, and retry.
            self.flush().await?;
            if gathered.is_err() && encoder == Encoder::Rest {
                // A normal close would mark the body as complete.
                self.connection.ledger().cut();
            }
            gathered?;
            gathered = poll_fn(|cx| self.poll_gather(&mut response, &mut encoder, cx)).await;
        }
        response.body_mut().finish();
        Ok(())
    }

    /// Buffers the available part of the body of `response`. Ready when there is something to write, or the body has ended.
    fn poll_gather(
        &self,
        response: &mut Response<ResponseBody>,
        encoder: &mut Encoder,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !encoder.is_over() && self.wires.borrow().unsent.has_room() {
            // Nothing may be borrowed, because this can drop the request body.
            let polled = Pin::new(response.body_mut()).poll_frame(cx);
            let mut wires = self.wires.borrow_mut();
            let frame = match polled {
                Poll::Ready(frame) => frame.transpose().map_err(io::Error::other)?,
                Poll::Pending if wires.unsent.is_empty() => {
                    return Poll::Ready(Err(ready!(wires.poll_gone(cx))));
                }
                Poll::Pending => break,
            };
            let trailers = frame
                .as_ref()
                .is_some_and(Frame::is_trailers)
                .then(|| wires.unsent.text().len());
            let put = encoder.put(frame, response.body().is_end_stream(), &mut wires.unsent);
            put.map_err(|_| io::ErrorKind::UnexpectedEof)?;
            if let Some(start) = trailers {
                capitalize(response, wires.unsent.text(), start);
            }
        }
        Poll::Ready(Ok(()))
    }

    fn flush(&self) -> impl Future<Output = io::Result<()>> {
        poll_fn(|cx| {
            let mut wires = self.wires.borrow_mut();
            let flushed = wires.poll_flush(cx);
            if flushed.is_pending() {
                // The client may read only after it has sent its body.
                let _ = wires.poll_discard(cx);
            }
            flushed
        })
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.wires.borrow_mut().take();
        // A tunnel that never started would form a reference cycle with the connection.
        self.connection.take_tunnel();
    }
}

/// Applies the header case of `response` to the names in `text`, from `start` on.
fn capitalize<B>(response: &Response<B>, text: &mut [u8], start: usize) {
    if let Some(capitals) = response.extensions().get::<Capitals>() {
        capitals.spell(text.get_mut(start..).unwrap_or_default());
    }
}

/// Copies bytes in both directions until both sides have closed, beginning with those that the client sent `early`.
async fn pass_through(mut client: Prefixed, early: &[u8], mut tunnel: Box<Tunnel>) -> io::Result<()> {
    let upstream = tunnel.upstream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
    upstream.write_all(early).await?;
    upstream.flush().await?;
    tokio::io::copy_bidirectional(&mut client, upstream)
        .await
        .map(drop)
}
