//! Serves health checks, metrics, the admin API and the admin page.
//!
//! Start at [`AdminListener`], which binds the HTTP/1.1 listener. This crate sees the rest of the process only through the [`Node`]
//! trait, which `weir-gateway-node` implements.
//!
//! - `api` routes requests; `lookup`, `limits`, `bans`, `overrides`, `preview` and `report` handle those about clients.
//! - `counters` and `usage` read the state of this node for them, and `cluster` that of its peers.
//! - [`views`] defines the JSON bodies, and [`status`] assembles the report of `weir status`.
//! - [`metrics`] encodes the Prometheus metrics, and `page` serves the admin page.
//!
//! The listener accepts at most [`CONNECTIONS_MAX`] connections, each for a limited time. Nothing here runs on a proxy or gossip thread.

mod api;
pub mod audit;
mod limits;
pub mod metrics;
mod node;
mod page;
mod server;
pub mod status;
pub mod troubles;
pub mod views;

pub use self::api::router::TIMEOUT;
pub use self::node::{ClientAdmin, Completeness, LimitsChange, Node, Refused, Selection};
pub use self::server::{Admin, AdminListener, CONNECTIONS_MAX};
