//! The types of upstreams.
//!
//! - `upstream`: targets, retries, ejection, health checks and TLS.
//! - `load_balancing`: endpoint selection policies.

pub(crate) mod load_balancing;
pub(crate) mod upstream;
