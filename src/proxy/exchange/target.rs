//! The destination of an admitted request.

use std::rc::Rc;

use http::HeaderValue;
use http::uri::PathAndQuery;

use crate::body::Buffered;
use crate::route::{Forwarding, RouteState};
use weir_settings::consumers::Caller;

/// The destination of a request.
pub(super) struct Target<'c> {
    pub(super) route: &'c RouteState,
    pub(super) forwarding: &'c Forwarding,
    /// The path and query for the upstream.
    pub(super) path: PathAndQuery,
    /// The value for `X-Forwarded-Prefix`.
    pub(super) prefix: Option<Box<HeaderValue>>,
    /// The caller, if the route authenticates.
    pub(super) caller: Option<Caller<'c>>,
    /// The body, if the route has already read it.
    pub(super) body: Option<Rc<Buffered>>,
}
