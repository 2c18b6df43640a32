//! I/O utilities that several crates share. The modules are independent, so start at the one that you need.
//!
//! - [`clock`]: the wall clock.
//! - `connector`: connections for Weir's own calls to external services (Cargo feature `connector`).
//! - [`grpc`]: error responses for gRPC clients.
//! - [`heavy`]: large values that are freed on another thread.
//! - [`log`]: logging macros with stable targets.
//! - [`metrics`]: declarations of metrics.
//! - [`output`]: lines that are written without blocking the caller.
//! - [`pages`]: detection of cross-site browser requests.
//! - [`problem`]: conditions that need an operator's attention.
//! - [`resolver`]: name resolution for upstreams and peers.
//! - [`sockets`]: listening sockets that several threads share.

pub mod clock;
#[cfg(feature = "connector")]
pub mod connector;
pub mod grpc;
pub mod heavy;
pub mod log;
pub mod memory;
pub mod metrics;
pub mod output;
pub mod pages;
pub mod problem;
#[cfg_attr(not(feature = "dns"), path = "resolver_disabled.rs")]
pub mod resolver;
pub mod retry_hint;
pub mod secrets;
pub mod sockets;
