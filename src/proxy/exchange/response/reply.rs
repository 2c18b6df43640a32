//! The results of a request: an upstream's response or a local reply, and the response that is built from either.

use std::time::Instant;

use http::header::{HeaderMap, HeaderValue};
use http::{Response, StatusCode};

use super::body::ResponseBody;
use crate::local_reply::Refusal;
use crate::route::OwnAnswer;
use crate::upstream::Answer;

/// What Weir answers itself.
pub(crate) enum OwnReply {
    /// A redirect, a fixed response or what a browser asks about a route. Boxed, since most requests get none.
    Route(Box<OwnAnswer>),
    Refusal(Refusal),
}

impl From<Refusal> for OwnReply {
    fn from(refusal: Refusal) -> Self {
        Self::Refusal(refusal)
    }
}

/// A request with its response.
pub(crate) struct Answered {
    pub(crate) response: Response<ResponseBody>,
    pub(crate) said: Said,
    /// When there was something to answer.
    pub(crate) at: Instant,
}

/// Whose words a response are.
pub(crate) enum Said {
    Upstream(Times),
    /// A redirect or a fixed response.
    Route,
    /// gRPC tells it by a 200.
    Weir(Refusal),
}

impl Answered {
    /// What the response says in HTTP, also where it is told in another way.
    pub(crate) fn status(&self) -> StatusCode {
        match &self.said {
            Said::Weir(refusal) => refusal.status(),
            Said::Upstream(_) | Said::Route => self.response.status(),
        }
    }

    pub(crate) fn headers(&self) -> &HeaderMap {
        self.response.headers()
    }
}

/// What came back from an upstream.
pub(crate) struct Passed {
    pub(crate) answer: Answer,
    /// The protocols that the client wants a tunnel for, where the upstream has agreed to one.
    pub(crate) switch: Option<HeaderValue>,
    pub(crate) times: Times,
}

/// When an upstream was asked, and when it answered.
#[derive(Clone, Copy)]
pub(crate) struct Times {
    pub(crate) asked: Instant,
    pub(crate) answered: Instant,
}
