//! Discards the bodies of requests that were rejected or answered early.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http::{Request, Version};
use hyper::body::Body;

use super::InboundBody;
use super::upload::ActiveUploads;
use crate::protocol::headers::expect::has_expect_continue;
use crate::runtime::deferred::{Deferred, ready_later, ready_now};

/// The most bytes discarded to keep an HTTP/1 connection for the next request. Reading them costs less than a new
/// connection.
pub(crate) const DISCARDED_BYTES_MAX: u64 = 64 * 1024;
/// The idle timeout while a client's input is discarded, in any HTTP version. It equals nginx's `lingering_timeout`.
pub(crate) const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for discarding input on a closing connection. It is short, so that rejected clients do not delay a shutdown.
/// Most clients notice the response at once.
pub(crate) const CLOSING_DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// Discards the body of a request that Weir answers itself, so that the client can read the response. `uploads` tracks the
/// request bodies of the same connection.
///
/// An HTTP/1 body is read only if it is short and the client is not waiting for `100 Continue`. If the body is not read, the
/// result is false, and the connection must be closed after the response (RFC 9112 §9.3). The usual transfer rate limits apply.
pub(crate) fn discard(request: Request<InboundBody>, uploads: &ActiveUploads) -> Deferred<'static, bool> {
    let is_http2 = request.version() == Version::HTTP_2;
    let is_discardable = request.body().is_end_stream() || is_short_and_sent_without_continue(&request);
    let mut body = request.into_body();
    if is_http2 {
        uploads.discard(body);
        return ready_now(true);
    }
    if !is_discardable || body.is_end_stream() {
        return ready_now(is_discardable);
    }
    ready_later(async move {
        loop {
            match poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
                Some(Ok(_)) => {}
                Some(Err(_)) => return false,
                None => return true,
            }
        }
    })
}

fn is_short_and_sent_without_continue(request: &Request<InboundBody>) -> bool {
    let bytes = request.body().size_hint().exact();
    let is_short = bytes.is_some_and(|bytes| bytes <= DISCARDED_BYTES_MAX);
    is_short && !(request.version() == Version::HTTP_11 && has_expect_continue(request.headers()))
}

/// Spawns a task on the worker's thread that discards the rest of an HTTP/2 request body. The task runs for up to `timeout`,
/// and stops sooner once `is_closing` is set.
///
/// Dropping the body instead would reset the stream after the response (RFC 9113 §8.1). Clients that are still sending may
/// treat the reset as a failure, and some, such as Java's `HttpClient`, hang.
pub(crate) fn spawn_body_discard(mut body: InboundBody, timeout: Duration, is_closing: Rc<Cell<bool>>) {
    // If the runtime has shut down, its connections are already closed.
    if body.is_end_stream() || tokio::runtime::Handle::try_current().is_err() {
        return;
    }
    body.mark_discarded();
    tokio::task::spawn_local(async move {
        let began = Instant::now();
        let reading = async {
            while !is_closing.get() || began.elapsed() < CLOSING_DISCARD_TIMEOUT {
                let next = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx));
                let Ok(Some(Ok(_))) = tokio::time::timeout(LINGER_TIMEOUT, next).await else {
                    return;
                };
            }
        };
        let _ = tokio::time::timeout(timeout, reading).await;
    });
}
