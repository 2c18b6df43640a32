//! The task of one HTTP/2 request, which gets the response and sends it as fast as the client reads it.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::{Request, Response, header};
use hyper::body::{Body as _, Frame};

use super::send_timeout::SendTimeout;
use crate::connection::{Connection, Signal};
use crate::exchange::response::body::{ResponseBody, ResponseError};
use crate::exchange::{ServeResult, serve};
use crate::protocol::body::{Http2Body, InboundBody};
use crate::protocol::headers::expect::has_expect_continue;
use crate::protocol::headers::hop_by_hop::remove_hop_by_hop;
use crate::protocol::http1::target;
use crate::protocol::http2::{BodySender, ConnectionRecvBodies, Responder, SendTimer, reset_reason};
use crate::runtime::deferred::BoxedFuture;

/// The maximum size of an error body that is buffered completely before the response is sent. An error status may make the
/// client abort its upload, which resets the stream and discards any unsent part of the response.
const BUFFERED_ERROR_BODY_BYTES_MAX: u64 = 64 << 10;

/// Spawns a task that serves `request`, and registers its body with `inflows`.
pub(crate) fn spawn_stream_task(
    connection: &Rc<Connection>,
    inflows: &Rc<ConnectionRecvBodies>,
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
) {
    // A stream that was reset before it was accepted causes no upstream work (CVE-2023-44487).
    let mut noop_context = Context::from_waker(Waker::noop());
    if respond.poll_reset(&mut noop_context).is_ready() {
        return;
    }
    let reply = Arc::new(Responder::new(respond));
    let (mut head, frames) = request.into_parts();
    // For HTTP/1, the request reader does this.
    target::percent_encode_uri(&mut head.uri);
    let length = head.headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
    let expects_100 = has_expect_continue(&head.headers);
    let has_upload = !frames.is_end_stream();
    let frames = has_upload.then(|| inflows.register(frames, length));
    let body = Http2Body::new(frames, &reply, expects_100);
    let request = Request::from_parts(head, InboundBody::Http2(body));
    // Boxed, because tokio moves the future of a task several times. Allocating first avoids another copy.
    let serving = Box::write(Box::new_uninit(), serve(Rc::clone(connection), request));
    let serving = Box::into_pin(serving);
    let connection = Rc::clone(connection);
    tokio::task::spawn_local(async move {
        if let Err(error) = serve_stream(&connection, serving, &reply, has_upload).await {
            weir_telemetry::log::debug!(target: "weir::proxy::connection", %error, "response aborted");
        }
    });
}

/// Sends the result of `serving`, which is dropped if the client resets the stream first.
async fn serve_stream(
    connection: &Connection,
    mut serving: BoxedFuture<'static, ServeResult>,
    reply: &Responder,
    has_upload: bool,
) -> Result<(), h2::Error> {
    let sending = poll_fn(|cx| {
        let Poll::Ready(served) = serving.as_mut().poll(cx) else {
            return reply.poll_reset(cx).map(|()| Ok(None));
        };
        let response = served.inspect_err(|error| reply.reset(reset_reason(error)))?;
        // Boxed, so that a task does not hold this state while it waits for the upstream.
        let sending = Box::write(
            Box::new_uninit(),
            respond(connection, response, reply, has_upload),
        );
        Poll::Ready(Ok::<_, h2::Error>(Some(Box::into_pin(sending))))
    });
    let Some(sending) = sending.await? else {
        return Ok(());
    };
    // A response may last for hours.
    drop(serving);
    sending.await
}

async fn respond(
    connection: &Connection,
    response: Response<ResponseBody>,
    reply: &Responder,
    has_upload: bool,
) -> Result<(), h2::Error> {
    let (mut head, body) = response.into_parts();
    // RFC 9113 §8.2.2 forbids connection-specific headers.
    remove_hop_by_hop(&mut head.headers);
    let is_empty = body.is_end_stream();
    let mut body = pin!(body);
    let mut ready = VecDeque::new();
    // After an error status, curl ends its upload short of the declared length. h2 then resets the stream (RFC 9113 §8.1.1),
    // which discards the rest of the response.
    let has_failed = head.status.is_client_error() || head.status.is_server_error();
    if has_upload && has_failed && !is_empty {
        let Some(frames) = buffer_body(body.as_mut(), reply).await else {
            return Ok(());
        };
        ready = frames;
    }
    let stream = reply.respond(Response::from_parts(head, ()), is_empty)?;
    connection.io_state().count_answered_stream();
    if is_empty {
        return Ok(());
    }
    let mut timeout = SendTimeout::new(connection);
    let sent = send_body(BodySender::new(stream, &mut timeout), ready, body).await;
    if timeout.has_expired && connection.requests_in_flight() == 1 {
        // The client reads nothing at all, so its connection is not kept for another `keep_alive_timeout`.
        connection.signal(Signal::Drain);
    }
    sent
}

type FrameResult = Result<Frame<Bytes>, ResponseError>;

/// Reads a short `body` to its end, and returns its frames. Returns no frames for a long body, and `None` if the client resets
/// the stream.
async fn buffer_body(mut body: Pin<&mut ResponseBody>, reply: &Responder) -> Option<VecDeque<FrameResult>> {
    let mut frames = VecDeque::new();
    let length = body.size_hint().exact();
    let is_short = length.is_some_and(|bytes| bytes <= BUFFERED_ERROR_BODY_BYTES_MAX);
    while is_short && !body.is_end_stream() {
        let next = poll_fn(|cx| match body.as_mut().poll_frame(cx) {
            Poll::Ready(next) => Poll::Ready(Some(next)),
            Poll::Pending => reply.poll_reset(cx).map(|()| None),
        });
        let Some(frame) = next.await? else { break };
        let is_last = frame.is_err();
        frames.push_back(frame);
        if is_last {
            break;
        }
    }
    Some(frames)
}

/// Sends the `ready` frames and then the rest of `body`.
async fn send_body(
    mut outflow: BodySender<impl SendTimer>,
    mut ready: VecDeque<FrameResult>,
    body: Pin<&mut ResponseBody>,
) -> Result<(), h2::Error> {
    while let Some(frame) = ready.pop_front() {
        let is_last = ready.is_empty() && body.is_end_stream();
        if outflow.send_frame(frame, is_last).await? {
            return Ok(());
        }
    }
    outflow.send_body(body).await
}
