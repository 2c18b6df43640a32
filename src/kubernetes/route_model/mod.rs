//! The intermediate form of a route, which `HTTPRoute`s, `GRPCRoute`s and Ingresses are all translated to.
//!
//! - `route`: a route with its hostnames and rules.
//! - `rule`: one rule and its action.
//! - `matches`: the request matches of a rule.
//! - `filters`: the request and response changes of a rule.

mod filters;
mod matches;
mod route;
mod rule;

pub(crate) use filters::{Filters, RedirectTo, origin_match};
pub(crate) use matches::{Compared, Match, Path, normal, shortened};
pub(crate) use route::{Route, judge_rules};
pub(crate) use rule::{Action, Backend, Rule, WEIGHT_MAX};
