//! The route of one Ingress path, before the routes of its host are ordered.

use super::precedence::PathPrecedence;
use crate::ingress::resource::Ingress;
use crate::ingress::routes::RouteSource;
use crate::route_model::Route;

/// The route of one path, before the routes of its host are ordered.
pub(crate) struct RouteDraft<'i, 'o> {
    pub(crate) ingress: &'i Ingress<'o>,
    pub(crate) source: RouteSource,
    /// The sort key; routes with a higher rank come first.
    pub(crate) sort_key: (usize, String),
    pub(crate) path_precedence: Option<PathPrecedence<'i>>,
    pub(crate) route: Route<'o>,
}
