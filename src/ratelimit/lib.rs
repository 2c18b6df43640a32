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
pub(crate) mod envoy_stats;
mod metrics;
mod protocol;
mod server;
mod service;
#[doc(hidden)]
pub mod standalone;
#[cfg(test)]
mod tests;
mod validation;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

pub use api::router::IsReady;
pub use client_lookup::identity_of;
pub use protocol::call::LEASE_WAIT_MAX;
pub use service::RatelimitService;
use tokio::sync::watch;

use api::router::Router;
use decision::state::Judge;
use server::listener::{Server, Socket};
use weir_core::limit::{Identity, IpPrefixes, Limiter, Rule};
use weir_node::admission::OnDue;
use weir_settings::config::Config;

pub use api::check::{CheckRequest, Malformed};
pub use client_lookup::{Clients, NoClient};
pub use metrics::{Api, Outcome, RatelimitMetrics, RatelimitSnapshot};

pub use protocol::messages;
