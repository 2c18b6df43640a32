//! `weir ratelimit`: a replacement for the envoyproxy/ratelimit container. Not a stable API.
//!
//! This module has the container's interface: environment, configuration sources, ports and statistics. Matching and
//! counting are shared with `weir run`, and the composition root supplies the cluster.

mod config;
mod endpoints;
mod environment;
mod fuzzing;
mod grpc_client;
mod lifecycle;
mod peer_discovery;
mod problems;
mod prometheus;
mod sockets;
mod state;
mod statsd;
#[cfg(test)]
mod tests;

pub use self::config::loader::Update;
pub use self::environment::Environment;
pub use self::fuzzing::parse_for_fuzzing;
pub use self::lifecycle::ServiceConfig;
pub use self::peer_discovery::{PeerList, Replica};
pub use self::problems::{Problem, Problems};
pub use self::sockets::Sockets;
pub use self::state::Standalone;
pub use crate::descriptors::tree::Tree;
