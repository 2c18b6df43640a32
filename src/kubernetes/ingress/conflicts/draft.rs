//! TODO: the job of this module.

use crate::ingress::conflicts::precedence::Claim;
use crate::ingress::resource::Ingress;
use crate::ingress::routes::paths::{PathOf, Role};
use crate::resources::spec::ingress::{IngressClassSpec, IngressPath};
use crate::route_model::route::Route;

/// The route of one path, before the routes of its host are ordered.
pub(crate) struct Draft<'i, 'o> {
    ingress: &'i Ingress<'o>,
    role: Role,
    /// Routes with a higher rank come first.
    rank: (usize, String),
    claim: Option<Claim<'i>>,
    route: Route<'o>,
}
