//! One address of a target, with the counters that all workers share.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use weir_config::Target;

use crate::upstream::client::connection_limit::ConnectionLimit;
use crate::upstream::discovery::address::EndpointAddress;

/// One address of a target. Its counters cover all workers.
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
    /// The requests in flight; counted only if load balancing depends on them.
    pub(crate) requests_in_flight: AtomicU32,
    pub(crate) connection_limit: ConnectionLimit,
    /// The number of consecutive failed requests.
    consecutive_failures: AtomicU32,
}

impl Endpoint {
    pub(crate) fn new(
        target: usize,
        config: &Target,
        resolved: EndpointAddress,
        connections_max: u32,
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
            requests_in_flight: AtomicU32::new(0),
            connection_limit: ConnectionLimit::new(connections_max),
            consecutive_failures: AtomicU32::new(0),
        }
    }

    /// Records a successful request.
    pub(crate) fn record_success(&self) {
        // Reading first avoids a write, so that processors can share the cache line.
        if self.consecutive_failures.load(Relaxed) != 0 {
            self.reset_failures();
        }
    }

    /// Resets the count of consecutive failures.
    pub(crate) fn reset_failures(&self) {
        self.consecutive_failures.store(0, Relaxed);
    }

    /// Records a failed request, and returns the number of consecutive failures.
    pub(crate) fn record_failure(&self) -> u32 {
        self.consecutive_failures.fetch_add(1, Relaxed).saturating_add(1)
    }
}
