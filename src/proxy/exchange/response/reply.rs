//! The results of a request: an upstream's response or a local reply, and the response that is built from either.

use std::time::Instant;

use http::header::{HeaderMap, HeaderValue};
use http::{Response, StatusCode};

use super::body::ResponseBody;
use crate::local_reply::Rejection;
use crate::route::DirectResponse;
use crate::upstream::UpstreamResponse;

/// What Weir answers itself.
pub(crate) enum LocalReply {
    /// A redirect, a fixed response or what a browser asks about a route. Boxed, since most requests get none.
    Route(Box<DirectResponse>),
    Rejection(Rejection),
}

impl From<Rejection> for LocalReply {
    fn from(rejection: Rejection) -> Self {
        Self::Rejection(rejection)
    }
}

/// A request with its response.
pub(crate) struct ClientResponse {
    pub(crate) response: Response<ResponseBody>,
    pub(crate) origin: ResponseOrigin,
    /// When there was something to answer.
    pub(crate) ready_at: Instant,
}

/// Whose words a response are.
pub(crate) enum ResponseOrigin {
    Upstream(UpstreamTimes),
    /// A redirect or a fixed response.
    Route,
    /// gRPC tells it by a 200.
    Rejection(Rejection),
}

impl ClientResponse {
    /// What the response says in HTTP, also where it is told in another way.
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

/// What came back from an upstream.
pub(crate) struct ForwardedResponse {
    pub(crate) reply: UpstreamResponse,
    /// The protocols that the client wants a tunnel for, where the upstream has agreed to one.
    pub(crate) upgrade: Option<HeaderValue>,
    pub(crate) times: UpstreamTimes,
}

/// When an upstream was asked, and when it answered.
#[derive(Clone, Copy)]
pub(crate) struct UpstreamTimes {
    pub(crate) sent_at: Instant,
    pub(crate) received_at: Instant,
}
