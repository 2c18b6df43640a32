//! The addresses that a node has bound, and the configuration that shows them.

use std::net::SocketAddr;
use std::sync::Arc;

use weir_config::Config;
use weir_node::memory::deferred_drop::DeferredArc;

/// The configuration in force, with the addresses where the node really listens.
pub(crate) type BoundConfig = DeferredArc<Config>;

/// Where a node really listens: with port 0 in the configuration, the port that the system chose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// For clients, in the order of the configuration. Changes with a reload.
    pub listen: Vec<SocketAddr>,
    /// The admin API.
    pub admin: SocketAddr,
    /// Gossip.
    pub gossip: SocketAddr,
    /// The rate limit service, if it is on.
    pub ratelimit: Option<SocketAddr>,
}

impl Addresses {
    /// `config`, with these in place of those that it asks for. It is copied only where they differ: it may have thousands of upstreams.
    pub(crate) fn apply_to(&self, config: &Arc<Config>) -> BoundConfig {
        let configured = config.listen.iter().map(|listener| &listener.address);
        if configured.eq(&self.listen)
            && (config.admin.listen, config.ratelimit.listen) == (self.admin, self.ratelimit)
        {
            return Arc::clone(config).into();
        }
        let mut config = Config::clone(config);
        config.ratelimit.listen = self.ratelimit;
        config.admin.listen = self.admin;
        for (listener, address) in config.listen.iter_mut().zip(&self.listen) {
            listener.address = *address;
        }
        config.into()
    }
}
