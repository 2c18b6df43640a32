//! One request over HTTP/2, in a task of its own: has it answered, and sends the response as the client takes it.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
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
use crate::body::{Inbound, StreamBody};
use crate::connection::reply::Reply;
use crate::connection::{Connection, Signal};
use crate::exchange::{self, ResponseBody, ResponseError};
use crate::expectation::waits_for_leave;
use crate::headers::remove_hop_by_hop;
use crate::http1::target;
use crate::http2::{Inflows, Outflow, SendTimer, reset_reason};

/// Longest response that goes whole where its client may stop its upload for it.
const WHOLE_BYTES_MAX: u64 = 64 << 10;

/// Starts a task that answers `request`. Its body is registered with `inflows`.
pub(super) fn begin(
    connection: &Rc<Connection>,
    inflows: &Rc<Inflows>,
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
) {
    // A stream that was reset before it was accepted causes no upstream work (CVE-2023-44487).
    if respond
        .poll_reset(&mut Context::from_waker(Waker::noop()))
        .is_ready()
    {
        return;
    }
    let reply = Arc::new(Reply::new(respond));
    let (mut head, frames) = request.into_parts();
    // Over HTTP/1 the request reader does.
    target::encode(&mut head.uri);
    let length = head.headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
    let is_awaited = waits_for_leave(&head.headers);
    let has_upload = !frames.is_end_stream();
    let frames = has_upload.then(|| inflows.receive(frames, length));
    let body = StreamBody::new(frames, &reply, is_awaited);
    let request = Request::from_parts(head, Inbound::Stream(body));
    // Boxed, since tokio moves a task's future several times before it runs, and this one is large; and made where it stays.
    let serving = Box::into_pin(Box::write(
        Box::new_uninit(),
        exchange::serve(Rc::clone(connection), request),
    ));
    let connection = Rc::clone(connection);
    tokio::task::spawn_local(async move {
        if let Err(error) = answer(&connection, serving, &reply, has_upload).await {
            weir_io::log::debug!(target: "weir::proxy::connection", %error, "response aborted");
        }
    });
}

/// Sends what comes of `serving`. When the client gives up before, that is dropped.
async fn answer<F>(
    connection: &Connection,
    mut serving: Pin<Box<F>>,
    reply: &Reply,
    has_upload: bool,
) -> Result<(), h2::Error>
where
    F: Future<Output = Result<Response<ResponseBody>, h2::Error>>,
{
    let served = poll_fn(|cx| match serving.as_mut().poll(cx) {
        Poll::Ready(served) => Poll::Ready(Some(served)),
        Poll::Pending => reply.poll_reset(cx).map(|()| None),
    });
    let Some(served) = served.await else {
        return Ok(());
    };
    // A response may go on for hours, and needs none of it.
    drop(serving);
    let response = served.inspect_err(|error| reply.reset(reset_reason(error)))?;
    let (mut head, body) = response.into_parts();
    // RFC 9113 §8.2.2: no field concerns the connection.
    remove_hop_by_hop(&mut head.headers);
    let is_whole = body.is_end_stream();
    let mut body = pin!(body);
    let mut ready = VecDeque::new();
    // curl stops an upload that has failed, and ends its stream short of the length that it has named. h2 resets such a stream
    // (RFC 9113 §8.1.1), and with it what was left of the response.
    let has_failed = head.status.is_client_error() || head.status.is_server_error();
    if has_upload && has_failed && !is_whole {
        let Some(gathered) = gather(body.as_mut(), reply).await else {
            return Ok(());
        };
        ready = gathered;
    }
    let stream = reply.respond(Response::from_parts(head, ()), is_whole)?;
    connection.ledger().count_answered();
    if is_whole {
        return Ok(());
    }
    let mut timeout = SendTimeout::new(connection);
    let sent = send(Outflow::new(stream, &mut timeout), ready, body).await;
    if timeout.has_expired && connection.in_flight() == 1 {
        // The client reads nothing at all, so its connection is not kept for another `keep_alive_timeout`.
        connection.signal(Signal::Drain);
    }
    sent
}

type Sent = Result<Frame<Bytes>, ResponseError>;

/// All of a short `body`, and nothing of a long one; `None` if the client gives up.
async fn gather(mut body: Pin<&mut ResponseBody>, reply: &Reply) -> Option<VecDeque<Sent>> {
    let mut frames = VecDeque::new();
    let is_short = body
        .size_hint()
        .exact()
        .is_some_and(|bytes| bytes <= WHOLE_BYTES_MAX);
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
async fn send(
    mut outflow: Outflow<impl SendTimer>,
    mut ready: VecDeque<Sent>,
    body: Pin<&mut ResponseBody>,
) -> Result<(), h2::Error> {
    while let Some(frame) = ready.pop_front() {
        if outflow
            .send_frame(frame, ready.is_empty() && body.is_end_stream())
            .await?
        {
            return Ok(());
        }
    }
    outflow.send_body(body).await
}
