//! The results of a request: an upstream's response or a local reply, and the response that is built from either.

use std::time::Instant;

use http::header::{HeaderMap, HeaderValue};
use http::{Response, StatusCode};

use super::body::ResponseBody;
use crate::local_reply::Rejection;
use crate::route::DirectResponse;
use crate::upstream::UpstreamResponse;

/// A response that Weir generates instead of forwarding the request.
pub(crate) enum LocalReply {
    /// A redirect, a fixed response or a CORS preflight response. Boxed, because most requests get none.
    Route(Box<DirectResponse>),
    Rejection(Rejection),
}

impl From<Rejection> for LocalReply {
    fn from(rejection: Rejection) -> Self {
        Self::Rejection(rejection)
    }
}

/// The response for the client, with its origin.
pub(crate) struct ClientResponse {
    pub(crate) response: Response<ResponseBody>,
    pub(crate) origin: ResponseOrigin,
    /// The time at which the upstream's response arrived or the local reply was created.
    pub(crate) ready_at: Instant,
}

/// The component that produced a response.
pub(crate) enum ResponseOrigin {
    Upstream(UpstreamTimes),
    /// A redirect or a fixed response.
    Route,
    /// Weir rejected the request. For gRPC, the HTTP status is then 200.
    Rejection(Rejection),
}

impl ClientResponse {
    /// Returns the logical HTTP status, even if a gRPC error is sent with status 200.
    pub(crate) fn status(&self) -> StatusCode {
        match &self.origin {
            ResponseOrigin::Rejection(rejection) => rejection.status(),
            ResponseOrigin::Upstream(_) | ResponseOrigin::Route => self.response.status(),
        }
    }

    pub(crate) fn headers(&self) -> &HeaderMap {
        self.response.headers()
    }
}

/// An upstream's response to a forwarded request.
pub(crate) struct ForwardedResponse {
    pub(crate) reply: UpstreamResponse,
    /// The protocols in the client's `Upgrade` header, if the upstream agreed to switch.
    pub(crate) upgrade: Option<HeaderValue>,
    pub(crate) times: UpstreamTimes,
}

/// The times at which the upstream request was sent and its response headers arrived.
#[derive(Clone, Copy)]
pub(crate) struct UpstreamTimes {
    pub(crate) sent_at: Instant,
    pub(crate) received_at: Instant,
}
