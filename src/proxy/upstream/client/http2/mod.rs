//! The HTTP/2 client, on top of the h2 crate (docs/internals/adr/0026).
//!
//! - `multiplexed`: a connection that requests share.
//! - `driver`: the task that runs it.
//! - `liveness`: detects an unresponsive server.

mod driver;
pub(crate) mod liveness;
pub(crate) mod multiplexed;

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use futures_util::FutureExt as _;
use h2::SendStream;
use h2::client::{ResponseFuture, SendRequest};
use http::{Request, Response};
use hyper::body::Body as _;
use tokio::task::JoinHandle;

use super::message::{SendError, SendResult, UpstreamBody};
use crate::protocol::body::RequestBody;
use crate::protocol::headers::hop_by_hop::content_length;
use crate::protocol::http2::{BodySender, ConnectionRecvBodies, Responder};

pub(crate) use driver::handshake;

/// Opens streams on one connection. The connection closes after this and all its streams are dropped.
pub(crate) struct RequestSender {
    h2_sender: SendRequest<Bytes>,
    recv_bodies: Rc<ConnectionRecvBodies>,
}

/// The task that sends the rest of a request body. Dropping this cancels it.
#[derive(Default)]
pub(crate) struct UploadTask(RefCell<Option<JoinHandle<()>>>);

impl RequestSender {
    /// Whether the connection has failed, received GOAWAY or used up its stream IDs.
    pub(crate) fn is_closed(&self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        matches!(self.h2_sender.clone().poll_ready(&mut cx), Poll::Ready(Err(_)))
    }

    /// Sends `request`, and returns a future for the response headers. Interim responses go to `hints`.
    pub(crate) fn send(
        &self,
        request: Request<RequestBody>,
        hints: Option<Arc<Responder>>,
        upload: &UploadTask,
    ) -> impl Future<Output = SendResult> + use<> {
        let response = self.open(request, upload);
        let recv_bodies = Rc::clone(&self.recv_bodies);
        async move {
            let mut response = response?;
            let response = poll_fn(|cx| poll_response(&mut response, hints.as_deref(), cx)).await;
            let (head, body) = response.map_err(to_send_error)?.into_parts();
            let length = content_length(&head.headers);
            let body = UpstreamBody::Http2(recv_bodies.register(body, length));
            Ok(Response::from_parts(head, body))
        }
    }

    fn open(&self, request: Request<RequestBody>, upload: &UploadTask) -> Result<ResponseFuture, SendError> {
        if self.is_closed() {
            return Err(SendError::Unsent(request.into_body()));
        }
        let (head, body) = request.into_parts();
        let is_empty = body.is_end_stream();
        // A fresh clone of the sender has no pending stream. h2 therefore queues the new stream if the server has lowered its
        // stream limit.
        let mut requests = self.h2_sender.clone();
        let opened = requests.send_request(Request::from_parts(head, ()), is_empty);
        let (response, stream) = opened.map_err(to_send_error)?;
        if !is_empty {
            upload.start(stream, body);
        }
        Ok(response)
    }
}

impl UploadTask {
    pub(crate) fn is_running(&self) -> bool {
        self.0.borrow().as_ref().is_some_and(|task| !task.is_finished())
    }

    /// Waits until the body is sent or has failed.
    pub(crate) async fn wait(&self) {
        poll_fn(|cx| match self.0.borrow_mut().as_mut() {
            Some(task) => task.poll_unpin(cx).map(drop),
            None => Poll::Ready(()),
        })
        .await;
    }

    fn start(&self, stream: SendStream<Bytes>, body: RequestBody) {
        let mut sending = Box::pin(async move {
            // A failure resets the stream, which the reader of the response reports.
            let _ = BodySender::new(stream, ()).send_body(pin!(body)).await;
        });
        // A body that has already arrived needs no task, and leaves in one write with its headers.
        if sending.as_mut().now_or_never().is_none() {
            self.0.replace(Some(tokio::task::spawn_local(sending)));
        }
    }
}

impl Drop for UploadTask {
    fn drop(&mut self) {
        self.0.take().iter().for_each(JoinHandle::abort);
    }
}

fn to_send_error(error: h2::Error) -> SendError {
    SendError::Failed(error.into())
}

fn poll_response(
    response: &mut ResponseFuture,
    hints: Option<&Responder>,
    cx: &mut Context<'_>,
) -> Poll<Result<Response<h2::RecvStream>, h2::Error>> {
    while let Some(hints) = hints
        && let Some(hint) = ready!(response.poll_informational(cx)).transpose()?
    {
        hints.forward_interim(hint.status(), hint.headers());
    }
    response.poll_unpin(cx)
}
