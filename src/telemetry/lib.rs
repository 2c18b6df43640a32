//! A node's telemetry: logs, metrics and problems.
//!
//! - [`log`]: logging macros with stable targets.
//! - [`output`]: writes lines without blocking the caller.
//! - [`metrics`]: declarations of metrics.
//! - [`problem`]: conditions that need an operator's attention.
//! - [`clock`]: the wall clock.

pub mod clock;
pub mod log;
pub mod metrics;
pub mod output;
pub mod problem;
