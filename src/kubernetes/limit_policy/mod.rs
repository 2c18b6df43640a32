//! Translates `LimitPolicy` objects into rate limit rules.
//!
//! Every policy on a request's path applies, so a route cannot lift a limit of its Gateway. Only a rule with `default: true` is
//! replaced by a more specific policy.
//!
//! - `schema`: the CRD schema.
//! - `policies`: reads the policies and indexes them by target.
//! - `scope`: applies their rules to routes and upstreams.
//! - `target_checks`: validates the rules on each target alone.
//! - `status`: their statuses.

mod policies;
pub(crate) mod schema;
mod scope;
mod status;
mod target_checks;

pub(crate) use policies::LimitPolicies;
pub(crate) use scope::PolicyEffects;
