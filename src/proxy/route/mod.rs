//! Matches a request to a route, and determines the route's action. Does no I/O.
//!
//! The tables are built once from the configuration. A lookup costs one step for the host and one for each path segment,
//! however many routes there are; only regular expressions are tried in sequence. The [`Router`] is in `weir_config`.
//!
//! - `misdirected`: compares the host with the TLS server name.
//! - `path`: checks paths that servers interpret differently.
//! - `state`: one compiled route.
//! - `policy`: authentication, CORS and other per-route checks.
//! - `destination`, `weighted_split`, `llm`: select one of a route's upstreams.
//! - `action`: forwards, redirects or responds.
//! - `rewrite`: changes headers, paths and queries.
//! - `direct_response`: responses that need no upstream.

mod action;
mod destination;
mod direct_response;
mod llm;
mod misdirected;
mod path;
pub(crate) mod policy;
mod rewrite;
mod state;
mod weighted_split;

#[cfg(test)]
mod tests;

pub(crate) use action::{ActionInput, Forwarding, RouteOutcome, UpstreamsByName, index_upstreams};
pub(crate) use destination::{Destination, WeightedSplit};
pub(crate) use direct_response::DirectResponse;
pub(crate) use llm::LlmRoute;
pub(crate) use misdirected::is_misdirected;
pub(crate) use path::dot_segments::may_keep_dot_segments;
pub(crate) use path::index::PathIndex;
pub(crate) use path::readings::RouteTable;
pub(crate) use policy::checks::{PolicyContext, RequestPolicyState};
pub(crate) use state::{AuthService, RouteState};
pub(crate) use weighted_split::SplitBalancer;
pub(crate) use weir_config::request::routing::{
    MatchInput, MatchedRoute, RequestHost, Router, meets_conditions,
};
