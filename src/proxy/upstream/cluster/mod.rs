//! The state of upstreams that all workers share; Envoy calls an upstream a cluster.
//!
//! - `manager`: all upstreams of a configuration.
//! - `state`, `tls`: one version of an upstream, and its TLS connector.
//! - `target`, `endpoint`: a configured server, and one of its addresses.
//! - `persistent`, `server`: the state of an upstream, and of one address, that outlives reloads.
//! - `endpoint_set`, `snapshot`: the endpoints with their health, and an immutable copy for workers.
//! - `health`, `outlier_detection`: the results of active and passive health checks.
//! - `retry_budget`: limits concurrent retries.
//! - `stats`, `consecutive_failures`: reports for operators.

pub(super) mod consecutive_failures;
pub(super) mod endpoint;
pub(super) mod endpoint_set;
mod health;
pub(crate) mod manager;
mod outlier_detection;
pub(super) mod persistent;
pub(super) mod retry_budget;
pub(super) mod server;
pub(super) mod snapshot;
pub(crate) mod state;
pub(crate) mod stats;
pub(super) mod target;
mod tls;
