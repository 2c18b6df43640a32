//! What several shells need of the world outside.
//!
//! - [`clock`]: the wall clock.
//! - `connector`: connections of Weir's own calls to external services (Cargo feature `connector`).
//! - [`grpc`]: error responses for gRPC clients.
//! - [`heavy`]: values that take long to free.
//! - [`log`]: log lines, by targets that outlive a move of the code.
//! - [`memory`]: the memory usage and limit of the process.
//! - [`metrics`]: what a metric is, said once by the part that counts it.
//! - [`pages`]: whether a web page had a browser make a request.
//! - [`problem`]: conditions that need an operator's attention.
//! - [`resolver`]: how names of upstreams and peers become addresses.
//! - [`retry_hint`]: headers that tell client libraries whether to retry a denial.
//! - [`secrets`]: environment variables and files that hold secrets.
//! - [`sockets`]: listening sockets of several threads.

pub mod clock;
#[cfg(feature = "connector")]
pub mod connector;
pub mod grpc;
pub mod heavy;
pub mod log;
pub mod memory;
pub mod metrics;
pub mod pages;
pub mod problem;
pub mod resolver;
pub mod retry_hint;
pub mod secrets;
pub mod sockets;
