//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod authentication;
pub(crate) mod rate_limiting;
pub(crate) mod responses;
pub(crate) mod route_options;
pub(crate) mod transformers;
