//! Translates Kong's services and upstreams into Weir's upstreams.
//!
//! - `options`: timeouts, retries, TLS and load balancing.
//! - `health_checks`: active checks and outlier ejection.
//! - `services`: addresses and targets.

mod health_checks;
mod options;
mod services;

pub(crate) use services::{ServiceTarget, convert_services};
