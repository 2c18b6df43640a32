//! The admission step: applies the rate limits of a request's destination.
//!
//! - `admit`: charges the request, and waits for the decision.
//! - `before_body`: the denials that need no body.
//! - `state`: the decision and the reserved costs of one request.
//! - `deferred_cost`: costs that are counted only after the response.
//! - `templated`: headers and denials from templates.
//! - `quota`: the route that reports a caller's limits.
//! - `target`: the result of the step.

pub(super) mod admit;
pub(super) mod before_body;
pub(super) mod deferred_cost;
mod quota;
pub(super) mod state;
pub(super) mod target;
mod templated;
