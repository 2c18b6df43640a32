//! The intermediate form of a route, which `HTTPRoute`s, `GRPCRoute`s and Ingresses are all translated to.
//!
//! - `route`: a route with its hostnames and rules.
//! - `rule`: one rule and its action.
//! - `matches`: the request matches of a rule.
//! - `widening`: valid matches in place of invalid ones.
//! - `filters`: the request and response changes of a rule.

mod filters;
mod matches;
mod route;
mod rule;
mod widening;

pub(crate) use filters::{RedirectAction, cors_origin_match};
pub(crate) use matches::{Match, Path, ValueMatch, normalize_path, trim_trailing_slash};
pub(crate) use route::{Route, validate_rules};
pub(crate) use rule::{Action, Backend, Guard, Rule, WEIGHT_MAX};
