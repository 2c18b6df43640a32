//! Rate limit decisions for other proxies: Envoy's rate limit service over gRPC, and `/v1/check` over HTTP.
//!
//! This crate owns the listeners and their threads. It translates calls into charges, which `weir-node` decides.
//!
//! - `service`: [`RatelimitService`], the entry point for `weir run`.
//! - `server`: listeners, connections and TLS.
//! - `api`: routes and parses requests.
//! - `decision`: decides and counts them.
//! - `descriptors`: matches descriptors against the configured ones.
//! - `protocol`: Envoy's [`messages`] and their encodings.
//! - `validation`: the bounds and errors of calls.
//! - `metrics`, `envoy_stats`: Weir's metrics, and the statistics of envoyproxy/ratelimit.
//! - `client_lookup`: finds the counter key for a client's name.
//! - `standalone`: `weir ratelimit`, the replacement for the envoyproxy/ratelimit container.

mod api;
mod client_lookup;
mod decision;
mod descriptors;
mod envoy_stats;
mod metrics;
mod protocol;
mod server;
mod service;
#[doc(hidden)]
pub mod standalone;
#[cfg(test)]
mod tests;
mod validation;

pub use self::api::check::{CheckParseError, CheckRequest};
pub use self::api::router::ReadinessCheck;
pub use self::client_lookup::{ClientLookup, ClientLookupError, parse_identity};
pub use self::metrics::{Api, CallOutcome, RatelimitMetrics, RatelimitSnapshot};
pub use self::protocol::call::LEASE_WAIT_MAX;
pub use self::protocol::messages;
pub use self::service::RatelimitService;
