//! Assembles one gateway node from the other crates, and orders its startup, reloads and shutdown.
//!
//! Start at [`Gateway::start`]. Requests are handled in `weir-proxy` and decided in `weir-node`.
//!
//! - `reload` applies a new configuration, and `files` detects changed files.
//! - `objects` merges Kubernetes resources into the configuration.
//! - `observe` presents the node to the admin API.
//! - `standalone` runs `weir ratelimit`.
//!
//! Startup binds every address before the node announces itself, so an unusable address is an error instead of a flapping peer.
//! Shutdown goes in reverse order: readiness, client connections, final counts, membership.

mod admin;
mod banner;
mod config;
#[cfg_attr(not(feature = "kubernetes"), path = "kubernetes_disabled.rs")]
mod kubernetes;
mod lifecycle;
mod preflight;
mod problems;
mod reload;
mod signals;
mod signing_keys;
mod standalone;

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use arc_swap::ArcSwap;
pub use config::addresses::Addresses;
use config::addresses::Shown;
pub use config::file_watch::Look;
pub use config::source::{Load, Source};
pub use lifecycle::Ending;
pub use lifecycle::Gateway;
pub use preflight::inspect;
pub use signals::Hangups;
use signals::StopSignal;
use signals::StopSignals;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::kubernetes::Followed;
use admin::node::Observed;
use admin::snapshots::Snapshots;
use config::reload_stats::ReloadCounts;
use weir_admin::{Admin, AdminListener};
use weir_cluster::snapshot::{Keeper, Place};
use weir_cluster::{ClusterHandle, DynamicSeeds, LeaveOutcome};
use weir_core::limit::{IdentityHasher, UnixMillis, Window};
use weir_io::clock::since_epoch;
use weir_io::heavy;
use weir_io::heavy::Heavy;
use weir_io::sockets::raise_descriptor_limit;
use weir_node::{Node, Startup};
use weir_proxy::{AccessLog, Proxy, ProxyMetrics, ProxyShared, RequestTracer};
use weir_ratelimit::RatelimitService;
use weir_ratelimit::standalone::Standalone;
use weir_settings::config::Config;

#[cfg(feature = "kubernetes")]
#[doc(hidden)]
pub use self::kubernetes::manifests::check_manifests;
#[doc(hidden)]
pub use self::standalone::run_ratelimit;
#[doc(hidden)]
pub use standalone::defaults::Placement;
#[cfg(feature = "kubernetes")]
#[doc(hidden)]
pub use weir_kubernetes::{MANIFEST_BYTES_MAX, ManifestReport, Manifests, Verdict};

#[cfg(test)]
mod tests;
