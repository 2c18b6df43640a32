//! Weir is an API gateway that enforces one rate limit across a cluster, without Redis.
//!
//! To rate limit requests inside your own program, use the [`weir-embed`](https://docs.rs/weir-embed) crate. It has an async
//! `check` and a tower layer, can share limits with gateway nodes, and does not build the proxy.
//!
//! This crate runs a whole [`gateway`] node from a [`config`]:
//!
//! ```no_run
//! # async fn run() -> anyhow::Result<()> {
//! let yaml = "
//! node_id: node-1
//! upstreams: [{name: app, targets: ['http://127.0.0.1:9000']}]
//! rules: [{name: default, windows: [100/minute]}]
//! ";
//! let config = weir::config::Config::from_yaml("weir.yaml", yaml)?;
//! let gateway = weir::gateway::Gateway::start(config).await?;
//! tokio::signal::ctrl_c().await?;
//! gateway.stop().await;
//! # Ok(())
//! # }
//! ```
//!
//! The modules of earlier releases, such as `limit` and `replication`, remain public but are hidden here. Note that
//! `limit::Limiter::check` has no burst protection.

#[doc(hidden)]
pub use weir_cli as cli;

#[doc(inline)]
pub use weir_gateway as gateway;
#[doc(inline)]
pub use weir_settings::config;

#[cfg(feature = "experiments")]
#[doc(hidden)]
pub use weir_experiments::sim;
#[doc(hidden)]
pub use {
    weir_admin as admin, weir_cluster as cluster,
    weir_core::{bounded, limit, replica, replication},
    weir_io::{admission, sockets},
    weir_ratelimit as ratelimit,
    weir_settings::{consumers, kong, path},
};

/// Listeners, routing, upstream pools, headers, the response to every error.
#[doc(hidden)]
pub mod proxy {
    /// The released name of `http1`.
    pub use weir_proxy::http1 as strict;
    pub use weir_proxy::*;
}
