//! The destination of an admitted request.

use std::rc::Rc;

use http::HeaderValue;
use http::uri::PathAndQuery;
use weir_auth::Caller;

use crate::exchange::llm::buffered_body::BufferedBody;
use crate::route::{Forwarding, RouteState};

/// The route, upstream and path to which an admitted request is forwarded.
pub(crate) struct ForwardTarget<'c> {
    pub(crate) route: &'c RouteState,
    pub(crate) forwarding: &'c Forwarding,
    /// The path and query for the upstream.
    pub(crate) path: PathAndQuery,
    /// The value for `X-Forwarded-Prefix`.
    pub(crate) forwarded_prefix: Option<Box<HeaderValue>>,
    /// The caller, if the route authenticates.
    pub(crate) caller: Option<Caller<'c>>,
    /// The body, if the route has already read it.
    pub(crate) body: Option<Rc<BufferedBody>>,
}
