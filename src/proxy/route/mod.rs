//! Matches a request to a route, and determines the route's action. Pure.
//!
//! The tables are built once from the configuration. A lookup costs one step for the host and one for each path segment,
//! however many routes there are; only regular expressions are tried in sequence.
//!
//! - `matching`: finds the route.
//! - `path`: checks paths that servers interpret differently.
//! - `state`: one compiled route.
//! - `policy`: authentication, CORS and other per-route checks.
//! - `destination`, `weighted_split`, `llm`: select one of a route's upstreams.
//! - `action`: forwards, redirects or responds.
//! - `rewrite`: changes headers, paths and queries.
//! - `direct_response`: responses that need no upstream.

mod action;
mod destination;
pub(crate) mod direct_response;
mod llm;
pub(crate) mod matching;
pub(crate) mod path;
pub(crate) mod policy;
mod rewrite;
pub(crate) mod state;
pub(crate) mod weighted_split;

#[cfg(test)]
mod tests;

pub(super) use action::{Asked, Forwarding, Step, UpstreamsByName, by_name};
pub(super) use destination::{Counted, Destination, Split};
pub(super) use direct_response::OwnAnswer;
pub(super) use llm::LlmRoute;
pub(super) use matching::candidate::{Wanted, meets_conditions};
pub(super) use matching::router::{Hit, Router};
pub(super) use path::dot_segments::may_keep_dots;
pub(super) use path::escaped_slashes::make_no_difference;
pub(super) use path::parameters::{Found, PathForm, covers_decoded, has_encoding, route_with_parameters};
pub(super) use policy::checks::{Marks, Visitor};
pub(super) use weighted_split::Turns;

use std::borrow::Cow;
use std::iter;
use std::net::IpAddr;

use http::{HeaderMap, Method};

use crate::local_reply::refusal::Refusal;
use crate::protocol::headers::title_case::Capitals;
use action::Action;
use policy::authentication::Authentication;
use policy::checks::Terms;
use weir_settings::config::{BasicAuth, ExternalAuth, ResponseChanges, RouteAction, RouteConfig};
