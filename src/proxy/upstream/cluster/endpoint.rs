//! One address of a target, with the counters that all workers share.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use weir_config::Target;

use crate::upstream::discovery::address::Address;

/// One address of a target. The counts are of all workers.
#[derive(Debug)]
pub(crate) struct Endpoint {
    /// The index of its target in the configuration.
    pub(crate) target: usize,
    pub(crate) address: SocketAddr,
    /// The text that names it, also in metrics: `10.0.0.1:80`, `app.local:80 (10.0.0.1)`, or
    /// `service:shop/cart:80 (10.0.0.1:8080)`.
    pub(crate) name: String,
    pub(crate) weight: u32,
    /// The priority and weight that DNS gave it.
    pub(crate) resolved: Address,
    /// Requests in flight to it; counted only where the choice goes by it.
    pub(crate) in_flight: AtomicU32,
    /// Failed requests in a row.
    failures: AtomicU32,
}

impl Endpoint {
    pub(crate) fn new(target: usize, config: &Target, resolved: Address) -> Self {
        let address = resolved.socket;
        let name = match &config.service {
            Some(socket) if config.unix_path().is_some() => socket.clone(),
            Some(service) => format!("{service} ({address})"),
            None if config.host.parse::<IpAddr>().is_ok() => address.to_string(),
            // Names must differ, because they are the keys of metrics and of the hash ring.
            None if resolved.shares_ip => format!("{}:{} ({address})", config.host, config.port),
            None => format!("{}:{} ({})", config.host, config.port, address.ip()),
        };
        Self {
            target,
            address,
            name,
            weight: config.weight * resolved.weight,
            resolved,
            in_flight: AtomicU32::new(0),
            failures: AtomicU32::new(0),
        }
    }

    /// Notes a request that did not fail.
    pub(crate) fn record_success(&self) {
        // Read first: a line that only is read is shared between processors.
        if self.failures.load(Relaxed) != 0 {
            self.reset_failures();
        }
    }

    /// Forgets the requests that failed.
    pub(crate) fn reset_failures(&self) {
        self.failures.store(0, Relaxed);
    }

    /// Notes a request that failed; answers how many did in a row.
    pub(crate) fn record_failure(&self) -> u32 {
        self.failures.fetch_add(1, Relaxed).saturating_add(1)
    }
}
