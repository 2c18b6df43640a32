//! What several shells need of the world outside.
//!
//! - [`admission`]: what surrounds a decision: peers are told, rights are waited for.
//! - [`announce`]: what follows a decision towards the peers.
//! - [`clock`]: the wall clock.
//! - `connector`: connections of Weir's own calls to external services (Cargo feature `connector`).
//! - [`grpc`]: error responses for gRPC clients.
//! - [`heavy`]: values that take long to free.
//! - [`log`]: log lines, by targets that outlive a move of the code.
//! - [`metrics`]: what a metric is, said once by the part that counts it.
//! - [`pages`]: whether a web page had a browser make a request.
//! - [`resolver`]: how names of upstreams and peers become addresses.
//! - [`sockets`]: listening sockets of several threads.

pub mod admission;
pub mod announce;
pub mod clock;
#[cfg(feature = "connector")]
pub mod connector;
pub mod grpc;
pub mod heavy;
pub mod log;
pub mod metrics;
pub mod pages;
pub mod resolver;
pub mod sockets;
