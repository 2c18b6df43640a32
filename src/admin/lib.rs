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

/// The reasons for which burst protection can be degraded.
pub mod burst_protection {
    pub use weir_io::problem::Degradation;
}

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use api::router::TIMEOUT;
use async_trait::async_trait;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
pub use node::{ClientAdmin, Completeness, LimitsChange, Node, Refused, Selection};
pub use server::Admin;
pub use server::AdminListener;
pub use server::CONNECTIONS_MAX;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;

use weir_core::limit::{KeyHash, Limiter, RowRef, SyncMode, UnixMillis, WindowLimit};
use weir_core::readings::RowCounts;
use weir_core::replica::NodeId;
use weir_core::replication::AuditReading;
use weir_io::sockets::{EXHAUSTED_PAUSE, is_of_one_connection};

use self::metrics::{Metrics, Scrape};
use self::views::{
    ForgetView, ModeView, PeersView, ResetRequest, ResetView, RosterView, RuleView, StatusView, UnbanView,
};
