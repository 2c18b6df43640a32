//! The parts of a request that allow it to be sent again, and the methods for which that is safe.

use std::rc::Rc;

use http::{Method, Request};

use crate::protocol::body::{BodyProgress, ClientBody, ReplayBuffer, RequestBody};

/// A handle to the buffered copy of a request body, from which a retry can resend it.
pub(crate) struct RetryBody(Option<(Rc<ReplayBuffer<ClientBody>>, Rc<BodyProgress>)>);

impl RetryBody {
    /// Returns a handle to `body`, or `None` if it is streamed without buffering.
    pub(crate) fn new(body: &RequestBody) -> Option<Self> {
        match body {
            RequestBody::Empty => Some(Self(None)),
            RequestBody::Replayable(body, progress) => Some(Self(Some((body.buffer(), Rc::clone(progress))))),
            RequestBody::Streamed(..) => None,
        }
    }

    /// Returns the body from its beginning, or `None` if it was too large to buffer.
    pub(crate) fn into_body(self) -> Option<RequestBody> {
        match self.0 {
            Some((buffer, progress)) => Some(RequestBody::Replayable(buffer.replay()?, progress)),
            None => Some(RequestBody::Empty),
        }
    }
}

/// Copies `request` without its body.
pub(crate) fn clone_head(request: &Request<RequestBody>) -> Request<RequestBody> {
    let mut head = Request::new(RequestBody::Empty);
    *head.method_mut() = request.method().clone();
    *head.uri_mut() = request.uri().clone();
    *head.version_mut() = request.version();
    *head.headers_mut() = request.headers().clone();
    head
}

/// Returns whether sending a request twice has the same effect as sending it once (RFC 9110 §9.2.2). PROPFIND, REPORT, SEARCH
/// and QUERY are read-only like GET, with the query in the body.
pub(crate) fn is_idempotent(method: &Method) -> bool {
    matches!(
        method.as_str(),
        "GET" | "HEAD" | "OPTIONS" | "PUT" | "DELETE" | "PROPFIND" | "REPORT" | "SEARCH" | "QUERY"
    )
}
