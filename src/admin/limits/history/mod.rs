//! The denials and peaks that the nodes remember.
//!
//! - `query`: the parameters of both endpoints, and the survey of all nodes.
//! - `denials`, `peaks`: `/v1/denials` and `/v1/peaks`.

pub(crate) mod denials;
pub(crate) mod peaks;
pub(crate) mod query;
