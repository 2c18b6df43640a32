//! Rate limit decisions for other proxies: Envoy's rate limit service over gRPC, and `/v1/check` over HTTP.
//!
//! This crate owns the listeners and their threads. It translates calls into charges, which `weir-node` decides.
//!
//! Start at [`RatelimitService::start`]. `server` accepts connections, `router` dispatches to `envoy` or `check`, and both call `judge`.
//! [`messages`] has the protobuf types, and `standalone` has the interface of envoyproxy/ratelimit for `weir ratelimit`.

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

pub use self::api::check::{CheckRequest, Malformed};
pub use self::api::router::IsReady;
pub use self::client_lookup::{Clients, NoClient, identity_of};
pub use self::metrics::{Api, Outcome, RatelimitMetrics, RatelimitSnapshot};
pub use self::protocol::call::LEASE_WAIT_MAX;
pub use self::protocol::messages;
pub use self::service::RatelimitService;
