//! A client's HTTP/1 connection: one request after the other, each read, answered and written by the connection's own task
//! (docs/internals/adr/0030).

mod head;
mod wires;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use http::{Request, Response};
use hyper::body::{Body as _, Frame};
use tokio::io::AsyncWriteExt as _;

use super::linger::{await_delivery, linger};
use super::preface::Prefixed;
use crate::body::{Inbound, MessageBody};
use crate::connection::{Connection, InFlight, Tunnel};
use crate::exchange::{self, ResponseBody};
use crate::header_case::Capitals;
use crate::http1::spare::return_lines;
use crate::http1::{Encoder, Limits};
use crate::upstream::asks_to_sign_in;
use head::Form;
use wires::Wires;

/// About the initial congestion window (RFC 6928). A longer rest of a response may stay in the kernel after the connection is
/// closed, where a late byte from the client would destroy it.
const SENT_AT_ONCE_BYTES: u64 = 16 * 1024;

/// Answers what comes by `io` until the connection ends, and passes a tunnel through if it becomes one.
///
/// # Errors
/// The client has gone, or a response broke off. The connection is closed without a word then, which tells the client so.
pub(super) async fn serve(connection: &Rc<Connection>, io: Prefixed, limits: Limits) -> io::Result<()> {
    let client = Client {
        connection,
        wires: Rc::new(RefCell::new(Wires::new(connection, io, limits))),
    };
    // Boxed, so that an idle connection does not hold the state of a request. Allocating first avoids a copy of that state.
    let exchange = || Box::into_pin(Box::write(Box::new_uninit(), client.exchange()));
    while poll_fn(|cx| client.poll_idle(cx)).await && exchange().await? {}
    let mut stream = client
        .wires
        .borrow_mut()
        .take()
        .ok_or(io::ErrorKind::NotConnected)?;
    let Some(tunnel) = connection.take_tunnel() else {
        if client.wires.borrow().has_unread_input() {
            return linger(connection, stream).await;
        }
        let is_undelivered = stream.untaken() > SENT_AT_ONCE_BYTES;
        stream.shutdown().await?;
        if is_undelivered {
            // Boxed, so that open connections do not carry its state.
            Box::pin(await_delivery(connection, stream)).await;
        }
        return Ok(());
    };
    let early = client.wires.borrow().unread.bytes.to_vec();
    drop(client);
    // Boxed, so that other connections carry none of it.
    Box::pin(pass_through(stream, &early, tunnel)).await
}

/// Dropping it closes the connection, whoever still reads from it.
struct Client<'c> {
    connection: &'c Rc<Connection>,
    wires: Rc<RefCell<Wires>>,
}

impl Client<'_> {
    /// Answers the next request. Returns whether another may follow.
    async fn exchange(&self) -> io::Result<bool> {
        let mut request = Request::new(Inbound::Message(MessageBody::default()));
        if !poll_fn(|cx| self.poll_request(&mut request, cx)).await {
            return Ok(false);
        }
        let mut form = Form::of(&request);
        {
            let mut serving = pin!(exchange::serve(Rc::clone(self.connection), request));
            let mut served = poll_fn(|cx| match serving.as_mut().poll(cx) {
                Poll::Ready(served) => Poll::Ready(served.map_err(io::Error::other)),
                Poll::Pending => self.wires.borrow_mut().poll_gone(cx).map(Err),
            })
            .await;
            match &mut served {
                Ok(response) => self.respond(response, &mut form).await?,
                Err(error) => return Err(error.kind().into()),
            }
        }
        // An upstream may keep reading a request that it has answered.
        let is_unfinished = self.wires.borrow().has_body_left();
        let _in_flight = is_unfinished.then(|| InFlight::new(self.connection));
        if !form.goes_on && !is_unfinished && !self.connection.has_tunnel() {
            self.wires.borrow().cork_until_shutdown();
        }
        self.flush().await?;
        let is_whole = poll_fn(|cx| self.wires.borrow_mut().poll_request_end(form.goes_on, cx)).await;
        self.wires.borrow_mut().unread.end_message();
        Ok(form.goes_on && is_whole)
    }

    /// Waits for the first byte of a request, without holding buffers. False if none will come.
    fn poll_idle(&self, cx: &mut Context<'_>) -> Poll<bool> {
        let mut wires = self.wires.borrow_mut();
        if !wires.unread.bytes.is_empty() {
            return Poll::Ready(true);
        }
        self.poll_more(&mut wires, cx)
    }

    /// Reads the next head into `request`. False if the connection ends first.
    fn poll_request(&self, request: &mut Request<Inbound>, cx: &mut Context<'_>) -> Poll<bool> {
        let mut wires = self.wires.borrow_mut();
        while !wires.read_head(request) {
            if !ready!(self.poll_more(&mut wires, cx)) {
                return Poll::Ready(false);
            }
        }
        if wires.has_body_left() {
            *request.body_mut() = Inbound::Message(MessageBody::new(Rc::clone(&self.wires) as _));
        }
        Poll::Ready(true)
    }

    /// Reads more of a head. False if the connection has ended, or is draining and has nothing to read.
    fn poll_more(&self, wires: &mut Wires, cx: &mut Context<'_>) -> Poll<bool> {
        // Read first: what has come already is a request in flight, not an idle wait.
        match wires.poll_fill(cx) {
            Poll::Pending if self.connection.drains() => Poll::Ready(false),
            polled => polled.map(|read| read.is_ok()),
        }
    }

    /// Writes `response`, as fast as the client takes it. Its last part stays unsent.
    async fn respond(&self, response: &mut Response<ResponseBody>, form: &mut Form) -> io::Result<()> {
        let mut encoder = {
            let mut wires = self.wires.borrow_mut();
            // NTLM needs the connection for its next step, whatever the size of the body.
            let is_rejection = response.status().as_u16() >= 300 && !asks_to_sign_in(response.headers());
            form.goes_on &= !wires.begin_response(is_rejection) && !self.connection.drains();
            let start = wires.unsent.text().len();
            let lines = std::mem::take(&mut response.body_mut().lines);
            let encoder = head::write(response, &lines, form, wires.unsent.text());
            return_lines(lines);
            spell(response, wires.unsent.text(), start);
            encoder
        };
        loop {
            let gathered = poll_fn(|cx| self.poll_gather(response, &mut encoder, cx)).await;
            if encoder.is_over() {
                response.body_mut().finish();
                return Ok(());
            }
            // Also before a break: a client that gets nothing at all may take it for a connection that was closed before.
            self.flush().await?;
            if gathered.is_err() && encoder == Encoder::Rest {
                // A normal close would mark the body as complete.
                self.connection.ledger().cut();
            }
            gathered?;
        }
    }

    /// Takes what has come of the body of `response`. Ready when there is something to write, or it is over.
    fn poll_gather(
        &self,
        response: &mut Response<ResponseBody>,
        encoder: &mut Encoder,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !encoder.is_over() && self.wires.borrow().unsent.has_room() {
            // With nothing borrowed: the body of the request may be dropped by this.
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
                spell(response, wires.unsent.text(), start);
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

impl Drop for Client<'_> {
    fn drop(&mut self) {
        self.wires.borrow_mut().take();
        // One that never began would keep the connection, which keeps it.
        self.connection.take_tunnel();
    }
}

/// Has the names of the fields in `text` from `start` on spelt as `response` wants them.
fn spell<B>(response: &Response<B>, text: &mut [u8], start: usize) {
    if let Some(capitals) = response.extensions().get::<Capitals>() {
        capitals.spell(text.get_mut(start..).unwrap_or_default());
    }
}

/// Copies bytes both ways until both sides have ended, beginning with what the client has sent `early`.
async fn pass_through(mut client: Prefixed, early: &[u8], mut tunnel: Tunnel) -> io::Result<()> {
    let upstream = tunnel.upstream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
    upstream.write_all(early).await?;
    upstream.flush().await?;
    tokio::io::copy_bidirectional(&mut client, upstream)
        .await
        .map(drop)
}
