//! Assembles one gateway node from the other crates, and orders its startup, reloads and shutdown.
//!
//! Start at [`Gateway::start`]. Requests are handled in `weir-proxy` and decided in `weir-node`. In reading order:
//!
//! - `preflight`: checks of files and addresses before a start.
//! - `lifecycle`: startup and shutdown, with `signals` and the `banner` on standard output.
//! - `config`: the source of the configuration, and its state in a running node.
//! - `reload`: applies a new configuration.
//! - `kubernetes`: merges Kubernetes resources into the configuration.
//! - `problems`, `signing_keys`: the problems of the gateway's own parts.
//! - `admin`: the node's side of the admin API.
//! - `standalone`: `weir ratelimit`.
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

pub use self::config::addresses::BoundAddresses;
pub use self::config::file_watch::FileDigests;
pub use self::config::source::{ConfigLoader, ConfigSource};
#[cfg(feature = "kubernetes")]
#[doc(hidden)]
pub use self::kubernetes::manifests::check_manifests;
pub use self::lifecycle::{Gateway, ShutdownOutcome};
pub use self::preflight::preflight_check;
pub use self::signals::ControlSignals;
#[doc(hidden)]
pub use self::standalone::{ExplicitSettings, run_ratelimit};
#[cfg(feature = "kubernetes")]
#[doc(hidden)]
pub use weir_controller::helm_hooks;
#[cfg(feature = "kubernetes")]
#[doc(hidden)]
pub use weir_kubernetes::{CheckResult, MANIFEST_BYTES_MAX, ManifestReport, Manifests};

#[cfg(test)]
mod tests;
