//! Finds the addresses of upstream targets.
//!
//! - `dns`: resolves host names and SRV records.
//! - `services`: follows the endpoints of Kubernetes Services.
//! - `address`: the priorities and weights of the results.

pub(super) mod address;
pub(super) mod dns;
pub(crate) mod services;
