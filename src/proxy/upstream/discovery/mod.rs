//! Finds the addresses of upstream targets.
//!
//! - `dns`: resolves host names and SRV records.
//! - `dns_state`, `dns_answers`, `dns_schedule`: what the lookups of a name have found, and when the next one is due.
//! - `services`: follows the endpoints of Kubernetes Services.
//! - `address`: the priorities and weights of the results.

pub(super) mod address;
pub(super) mod dns;
mod dns_answers;
mod dns_schedule;
pub(super) mod dns_state;
pub(crate) mod services;
