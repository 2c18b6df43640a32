//! Request bodies that nobody reads, since their request was refused or has been answered early.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http::{Request, Version};
use hyper::body::Body;

use super::{Inbound, Uploads};
use crate::deferred::{Deferred, done, later};
use crate::expectation::waits_for_leave;

/// Most bytes read to keep an HTTP/1 connection for the next request: less than a new connection costs.
pub(crate) const DISCARDED_BYTES_MAX: u64 = 64 * 1024;
/// How long a client may be silent while what it sends is discarded, over any HTTP: as long as nginx's `lingering_timeout`.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long what a client sends is discarded where its connection is to end: a stop must not wait for clients that were
/// refused. Most notice the answer at once.
pub(crate) const LAST_PATIENCE: Duration = Duration::from_secs(2);

/// Leaves the body of a request that Weir answers itself, in a way that the client gets to read the answer; `uploads` are
/// those of its connection. Over HTTP/1 it is read, if it is short and is coming. Otherwise this returns false: the
/// connection is to be closed after the response (RFC 9112 §9.3). The client's pace is bounded as for any body.
pub(crate) fn discard(request: Request<Inbound>, uploads: &Uploads) -> Deferred<'static, bool> {
    let is_http2 = request.version() == Version::HTTP_2;
    let is_worth_it = request.body().is_end_stream() || is_short_and_coming(&request);
    let mut body = request.into_body();
    if is_http2 {
        uploads.discard(body);
        return done(true);
    }
    if !is_worth_it || body.is_end_stream() {
        return done(is_worth_it);
    }
    later(async move {
        loop {
            match poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
                Some(Ok(_)) => {}
                Some(Err(_)) => return false,
                None => return true,
            }
        }
    })
}

fn is_short_and_coming(request: &Request<Inbound>) -> bool {
    let bytes = request.body().size_hint().exact();
    let is_short = bytes.is_some_and(|bytes| bytes <= DISCARDED_BYTES_MAX);
    is_short && !(request.version() == Version::HTTP_11 && waits_for_leave(request.headers()))
}

/// Reads what is left of the body of an HTTP/2 stream, on the worker's own thread, for as long as `patience`, or less once its
/// connection `is_ending`. To drop it would reset the stream behind the response (RFC 9113 §8.1). Clients that are still
/// sending may take that for a failure, and some, such as Java's `HttpClient`, then wait for ever.
pub(super) fn discard_stream(mut body: Inbound, patience: Duration, is_ending: Rc<Cell<bool>>) {
    // Where the runtime has ended, so have its connections.
    if body.is_end_stream() || tokio::runtime::Handle::try_current().is_err() {
        return;
    }
    body.decline();
    tokio::task::spawn_local(async move {
        let began = Instant::now();
        let reading = async {
            while !is_ending.get() || began.elapsed() < LAST_PATIENCE {
                let next = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx));
                let Ok(Some(Ok(_))) = tokio::time::timeout(SILENCE_MAX, next).await else {
                    return;
                };
            }
        };
        let _ = tokio::time::timeout(patience, reading).await;
    });
}
