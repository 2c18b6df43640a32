//! Selects the rules that a request is charged to, and its key under each. Does no I/O.
//!
//! The applicable rules, their order and the keys that all clients share are computed once per route. A request that no
//! selector matches costs one hash per rule, and no allocation.
//!
//! - `subject`: the request attributes that rules read.
//! - `plan`: the rules of one destination.
//! - `readings`: the rules of several readings of a path.
//! - `body`: the rules before the body is read, and for each value of its fields.
//! - `selector`: the clients that a rule includes, exempts or denies.
//! - `conditions`: the `matches` of a rule.
//! - `key`, `captures`: extract the key.
//! - `former_keys`: the keys under which an earlier release stored bans and client limits.
//! - `login`, `quota`: the variants for failed logins and the quota route.

mod body;
mod captures;
mod conditions;
mod former_keys;
mod key;
pub(crate) mod login;
pub(crate) mod plan;
pub(crate) mod quota;
mod readings;
mod selector;
mod subject;

pub(crate) use captures::{CapturedValues, Captures, RouteCaptures};
pub(crate) use plan::{ChargePlan, Charges, RuleDenial, RuleIndex};
pub(crate) use readings::ReadingPlan;
pub(crate) use subject::{MatchTarget, RequestAttrs, TargetReading};
