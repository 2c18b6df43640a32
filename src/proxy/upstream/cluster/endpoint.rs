//! One address of a target, in one configuration.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use weir_config::Target;

use super::health::SharedHealth;
use super::server::Server;
use crate::upstream::discovery::address::EndpointAddress;

/// One address of a target. A reload or a new weight from DNS replaces it, and keeps its server.
#[derive(Debug)]
pub(crate) struct Endpoint {
    /// The index of the endpoint's target in the configuration.
    pub(crate) target_index: usize,
    pub(crate) address: SocketAddr,
    /// The endpoint's name, also used in metrics: `10.0.0.1:80`, `app.local:80 (10.0.0.1)`, or `service:shop/cart:80
    /// (10.0.0.1:8080)`.
    pub(crate) name: String,
    pub(crate) weight: u32,
    /// The address with its priority and weight from DNS.
    pub(crate) resolved_address: EndpointAddress,
    pub(crate) server: Arc<Server>,
    /// The results of the checks of this endpoint's configuration.
    pub(crate) health: SharedHealth,
}

impl Endpoint {
    pub(crate) fn new(
        target: usize,
        config: &Target,
        resolved: EndpointAddress,
        server: Arc<Server>,
        health: SharedHealth,
    ) -> Self {
        let address = resolved.socket;
        let name = match &config.service {
            Some(socket) if config.unix_path().is_some() => socket.clone(),
            Some(service) => format!("{service} ({address})"),
            None if config.host.parse::<IpAddr>().is_ok() => address.to_string(),
            // Names must differ, because they are the keys of metrics and of the hash ring.
            None if resolved.shares_ip_with_sibling => format!("{}:{} ({address})", config.host, config.port),
            None => format!("{}:{} ({})", config.host, config.port, address.ip()),
        };
        Self {
            target_index: target,
            address,
            name,
            weight: config.weight * resolved.weight,
            resolved_address: resolved,
            server,
            health,
        }
    }
}
