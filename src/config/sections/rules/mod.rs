//! The key `rules`, with one file for each group of keys.
//!
//! - `settings`: the declarations.
//! - `rule`: reads one rule and its scope.
//! - `count_by`: the counter key.
//! - `selectors`: `for`, `exempt` and `deny`.
//! - `matches`: conditions on the request.
//! - `windows`: fixed and sliding windows.
//! - `limit_kinds`: token buckets, concurrency, queues and bans.
//! - `hits`: request costs.
//! - `token_costs`: LLM token costs.
//! - `options`: algorithm, shadow mode and failure policy.
//! - `denied`: the denial response.
//! - `templates`: templates of headers and denials.
//! - `overrides`: tiers.
//! - `bounded_mode`: restrictions of the bounded mode.
//! - `positions`: a rule with its source positions.
//! - `reachability`: rules that can never apply.
//! - `json`: serialization and digest input.

pub(crate) mod bounded_mode;
mod count_by;
mod denied;
mod hits;
pub(crate) mod json;
pub(crate) mod limit_kinds;
mod matches;
mod options;
mod overrides;
mod positions;
pub(crate) mod reachability;
pub(crate) mod rule;
pub(crate) mod selectors;
pub(super) mod settings;
mod templates;
mod token_costs;
pub(super) mod windows;
