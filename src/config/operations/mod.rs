//! Methods of [`Config`](crate::Config) that work on a whole, validated configuration.
//!
//! - `json`: serialization, with or without secrets.
//! - `restart`: changes that need a restart.
//! - `generated`: validates the routes and rules that Kubernetes objects generate.
//! - `rule_changes`: the rules that a reload changes.
//! - `merge`: adds generated routes, upstreams and rules.
//! - `rule_update`: validates a rule change at run time.
//! - `cluster_digest`: the settings that all nodes must share.
//! - `consumer_digest`: the digest of consumers.
//! - `access_digest`: the digest of the access rules of routes.
//! - `table_size`: the size of the counter table.
//! - `quota`: the rules that a quota route reports.
//! - `credentials`: the values of a request that are credentials.
//! - `rule_traits`: the limiter's view of rule settings.

pub(crate) mod access_digest;
pub(crate) mod cluster_digest;
mod consumer_digest;
pub(crate) mod credentials;
pub(crate) mod generated;
pub(crate) mod json;
mod merge;
pub(crate) mod quota;
mod restart;
pub(crate) mod rule_changes;
mod rule_traits;
mod rule_update;
pub(crate) mod table_size;
