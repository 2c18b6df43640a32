//! `weir ratelimit`: a replacement for the envoyproxy/ratelimit container. Not a stable API.
//!
//! This module has the container's interface: environment, configuration sources, ports and statistics. Matching and
//! counting are shared with `weir run`, and the composition root supplies the cluster.

mod config;
mod endpoints;
pub(crate) mod environment;
mod fuzzing;
mod grpc_client;
mod lifecycle;
mod peer_discovery;
mod problems;
mod prometheus;
mod sockets;
pub(crate) mod state;
mod statsd;
#[cfg(test)]
mod tests;

use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Duration;

use self::endpoints::Endpoints;
use self::environment::{Prometheus, Source};
use self::prometheus::Mapper;
use crate::RatelimitService;
use crate::decision::state::Judge;
use crate::envoy_stats::{ServiceStat, Stats};
use crate::server::listener::Server;
use crate::server::tls::ServerTls;
use arc_swap::ArcSwapOption;
pub use config::loader::Update;
pub use fuzzing::parse_for_fuzzing;
pub use lifecycle::ServiceConfig;
use state::off_thread;
use tokio::sync::{mpsc, watch};
use weir_core::limit::{Limiter, Rule};
use weir_node::admission::OnDue;
use weir_settings::config::{Config, ConfigError, FILE_BYTES_MAX};

pub use self::environment::Environment;
pub use self::problems::{Problem, Problems};
pub use self::sockets::Sockets;
pub use self::state::Standalone;
pub use crate::descriptors::tree::Tree;
pub use peer_discovery::{PeerList, Replica};

/// Keeps calls that relied on deref coercion compiling.
impl<P: std::ops::Deref<Target: ServiceConfig>> ServiceConfig for P {
    type Service = <P::Target as ServiceConfig>::Service;

    fn start(
        &self,
        start: impl FnOnce(&Config) -> io::Result<RatelimitService>,
    ) -> io::Result<Self::Service> {
        P::Target::start(self, start)
    }
}
