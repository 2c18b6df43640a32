//! Weir is an API gateway that enforces one rate limit across a cluster, without Redis.
//!
//! This crate runs a whole [`gateway`] node from a [`config`]. To rate limit requests inside your own program, use
//! [`weir-embed`](https://docs.rs/weir-embed) instead. It has an async `check` and a tower layer, can share limits with gateway
//! nodes, and does not build the proxy.
//!
//! # Start, reload and stop a node
//!
//! ```
//! use weir::config::{ConfigErrors, Settings};
//! use weir::gateway::Gateway;
//!
//! fn settings(limit: &str) -> Result<Settings, ConfigErrors> {
//!     let yaml = format!(
//!         "
//!         node_id: node-1
//!         listen: [127.0.0.1:0]
//!         admin: {{listen: 127.0.0.1:0}}
//!         cluster: {{gossip: 127.0.0.1:0}}
//!         proxy: {{drain_delay: 100ms}}
//!         upstreams: [{{name: app, targets: ['http://127.0.0.1:9000']}}]
//!         rules: [{{name: default, windows: [{limit}]}}]
//!         "
//!     );
//!     Settings::from_yaml("weir.yaml", &yaml)
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> anyhow::Result<()> {
//! let mut gateway = Gateway::start_with(settings("100/minute")?).await?;
//! println!("listening on {}", gateway.addresses().listen[0]);
//!
//! // A reload keeps connections and counts. An invalid configuration is logged, and changes nothing.
//! assert!(gateway.reload_with(|| settings("200/minute")).await);
//! assert!(!gateway.reload_with(|| settings("many")).await);
//!
//! // Report not ready, so that load balancers stop sending requests. Then finish those in flight, and leave the cluster.
//! gateway.retire().await;
//! gateway.stop().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Let signals control the node
//!
//! Like `weir run`, [`Gateway::run_with`](gateway::Gateway::run_with) reloads on SIGHUP, and shuts down on SIGTERM or SIGINT.
//!
//! ```no_run
//! use weir::config::{ConfigError, ConfigErrors, Origin, Settings};
//! use weir::gateway::{Gateway, Look};
//!
//! fn load() -> Result<Settings, ConfigErrors> {
//!     let yaml = std::fs::read_to_string("weir.yaml").map_err(|error| ConfigError {
//!         origin: Origin::Nowhere,
//!         key: String::new(),
//!         problem: format!("cannot read weir.yaml: {error}"),
//!         remedy: "check its path and permissions".to_owned(),
//!     })?;
//!     Settings::from_yaml("weir.yaml", &yaml)
//! }
//!
//! # fn main() -> anyhow::Result<()> {
//! // If `reload.interval` is set, a change of one of these files also causes a reload.
//! let watched = Look::at(["weir.yaml".into()]);
//! Gateway::run_with(load, watched)?;
//! # Ok(())
//! # }
//! ```
//!
//! # Stability
//!
//! Programs written against an earlier release keep compiling. The modules of those releases, such as `limit` and `cluster`, remain
//! public but are hidden here. Note that `limit::Limiter::check` has no burst protection.

mod compat;

/// Parses and validates the configuration.
///
/// Start with [`Settings`](config::Settings), which accepts every setting. [`Config`](config::Config) has public fields, whose types
/// make up most of this module, but lacks newer settings.
pub mod config {
    pub use crate::compat::config::Config;
    pub use crate::compat::exports::rest_of_config::*;
    pub use crate::compat::settings::Settings;
    pub use weir_config::{ConfigError, ConfigErrors, HostInfo as Surroundings, Layer, json_schema};
}

/// Starts, reloads and stops a node.
pub mod gateway {
    pub use crate::compat::exports::rest_of_gateway::*;
    pub use crate::compat::gateway::{Gateway, Load, Source, inspect};
    pub use weir_gateway::{
        BoundAddresses as Addresses, ControlSignals as Hangups, FileDigests as Look,
        ShutdownOutcome as Ending,
    };
}

pub use crate::compat::exports::*;
