//! Serves health checks, metrics, the admin API and the admin page. Nothing here runs on a proxy or gossip thread.
//!
//! - `node`: the [`Node`] trait, this crate's only view of the process. `weir-gateway-node` implements it.
//! - `server`: [`AdminListener`], the HTTP/1.1 listener. It accepts at most [`CONNECTIONS_MAX`] connections, each for a limited time.
//! - `api`: routes, authenticates and answers requests.
//! - `limits`: queries and changes the usage, overrides and bans of clients.
//! - [`status`], [`troubles`]: the report of `weir status`, and the released form of its problems.
//! - [`audit`]: the accuracy of completed windows.
//! - [`views`]: the JSON bodies.
//! - [`metrics`]: the Prometheus metrics.
//! - `page`: the admin page.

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

pub use self::api::router::REQUEST_TIMEOUT;
pub use self::node::{AdminError, ClientAdmin, LimitsChange, Node, ReportCompleteness, TierSelection};
pub use self::server::{Admin, AdminListener, CONNECTIONS_MAX};
