//! `weir ratelimit`: a replacement for the envoyproxy/ratelimit container. Not a stable API.
//!
//! This module has the container's interface. Matching and counting are shared with `weir run`, and `weir-gateway-node` supplies the
//! cluster.
//!
//! - `environment`: the environment variables.
//! - `state`, `lifecycle`: the state of the service, its startup and its background tasks.
//! - `config`: the descriptor configuration, from files or xDS.
//! - `sockets`, `endpoints`: the ports, and the requests that each answers.
//! - `prometheus`, `statsd`: export the statistics.
//! - `peer_discovery`, `grpc_client`: find other replicas, and connect to gRPC servers.
//! - `problems`: conditions that need an operator.
//! - `fuzzing`: the entry point of the fuzz target.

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

pub use self::config::loader::ConfigUpdate;
pub use self::environment::Environment;
pub use self::fuzzing::parse_for_fuzzing;
pub use self::lifecycle::ServiceConfig;
pub use self::peer_discovery::{PeerList, Replica};
pub use self::problems::{Problem, Problems};
pub use self::sockets::Sockets;
pub use self::state::Standalone;
pub use crate::descriptors::tree::DescriptorTree;
