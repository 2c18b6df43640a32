//! The addresses that a node has bound, and the configuration that includes them.

use std::net::SocketAddr;
use std::sync::Arc;

use weir_config::Config;
use weir_node::memory::deferred_drop::DeferredDropArc;

/// The active configuration, with the bound addresses instead of the configured ones.
pub(crate) type ConfigWithBoundAddresses = DeferredDropArc<Config>;

/// The addresses that a node has bound. A configured port 0 is replaced by the port that the system chose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundAddresses {
    /// The proxy listeners, in configuration order. A reload can change them.
    pub listen: Vec<SocketAddr>,
    /// The address of the admin API.
    pub admin: SocketAddr,
    /// The gossip address.
    pub gossip: SocketAddr,
    /// The address of the rate limit service, if it is enabled.
    pub ratelimit: Option<SocketAddr>,
}

impl BoundAddresses {
    /// Returns `config` with the bound addresses instead of the configured ones. Clones it only if they differ, because it may
    /// have thousands of upstreams.
    pub(crate) fn apply_to(&self, config: &Arc<Config>) -> ConfigWithBoundAddresses {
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
