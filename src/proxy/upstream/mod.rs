//! Where requests go: which endpoint is next, the connections to it, and what happens when it fails.
//!
//! [`UpstreamState`] is what all workers share of an upstream, [`Upstream`] what each has of its own, above all
//! the connections. [`Attendance`] is a thread of the node that looks up names and checks health, so that no
//! request waits for either.

pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod discovery;
pub(crate) mod error;
pub(crate) mod load_balancer;
pub(crate) mod maintenance;
pub(crate) mod pool;
pub(crate) mod request;
mod timeouts;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;

use crate::transport::tls::TlsError;
use weir_settings::config::{DnsConfig, UpstreamConfig};

pub(super) use client::body_timeout::{Overdue, Watch};
pub(super) use client::http1::FarEnd;
pub(super) use cluster::state::UpstreamState;
pub use cluster::stats::{EndpointReading, UpstreamReading};
pub use discovery::services::ServiceAddresses;
pub(super) use error::{Fault, UpstreamError};
pub(super) use load_balancer::algorithms::RoundRobin;
pub(super) use load_balancer::hash_key::{Sorted, cookie};
pub(super) use load_balancer::worker::Upstream;
pub(super) use maintenance::thread::Attendance;
pub(super) use pool::endpoint_pool::Lease;
pub(super) use pool::pinned::{Personal, asks_to_sign_in};
pub(super) use request::attempt::{Answer, Content, Manner};
pub(super) use request::mirror_permit::Copying;
pub(super) use request::retry::{Journey, Tries};
pub(super) use timeouts::Timeouts;

/// Most upstreams that have metrics of their own: each takes some twenty lines of a scrape.
const READINGS_MAX: usize = 1000;

/// All upstreams of a configuration, as the node sees them.
pub(super) struct Upstreams {
    states: Vec<Arc<UpstreamState>>,
    dns: DnsConfig,
    /// The addresses of `service:` targets, if somebody says them.
    services: OnceLock<watch::Receiver<ServiceAddresses>>,
}

impl Upstreams {
    /// The upstreams of `configs`, in their order, for so many workers.
    pub(super) fn new(configs: &[UpstreamConfig], dns: &DnsConfig, workers: usize) -> Self {
        let state = |config: &UpstreamConfig| Arc::new(UpstreamState::new(config, workers));
        Self {
            states: configs.iter().map(state).collect(),
            dns: dns.clone(),
            services: OnceLock::new(),
        }
    }

    /// Has `service:` targets, also of those that follow, go to these addresses. To be said once, before they are attended to.
    pub(super) fn take_services(&self, addresses: watch::Receiver<ServiceAddresses>) {
        let _ = self.services.set(addresses);
    }

    /// The upstreams of `configs` in place of these. One whose configuration stays keeps its endpoints, their health
    /// and the workers' connections, unless it has files: whoever is no longer trusted loses them.
    #[expect(
        clippy::disallowed_methods,
        reason = "a shell: endpoints are timed by a real clock"
    )]
    pub(super) fn followed_by(&self, configs: &[UpstreamConfig], dns: &DnsConfig, workers: usize) -> Self {
        let now = std::time::Instant::now();
        let named = self.states.iter();
        let named: HashMap<&str, _> = named.map(|state| (state.config.name.as_str(), state)).collect();
        let state = |config: &UpstreamConfig| {
            let known = named.get(config.name.as_str()).copied();
            let kept = known.filter(|state| *state.config == *config && !state.has_files());
            kept.cloned()
                .unwrap_or_else(|| Arc::new(UpstreamState::new(config, workers).continuing(known, now)))
        };
        Self {
            states: configs.iter().map(state).collect(),
            dns: dns.clone(),
            services: self.services.clone(),
        }
    }

    /// Waits until each has endpoints, or has none after all of its names were looked up.
    pub(super) async fn looked_up(&self) {
        for state in &self.states {
            let mut changes = state.changes();
            while state.snapshot().is_resolving && changes.changed().await.is_ok() {}
        }
    }

    /// Reads the certificates and authorities of TLS to the upstreams; blocks.
    ///
    /// # Errors
    /// A file cannot be read or used, or the system has no authorities.
    pub(super) fn secure(&self) -> Result<(), TlsError> {
        self.states.iter().try_for_each(|state| state.secure().map(drop))
    }

    /// In the order of the configuration.
    pub(super) fn states(&self) -> &[Arc<UpstreamState>] {
        &self.states
    }

    /// The names of those whose last requests have all failed, and why.
    #[expect(
        clippy::disallowed_methods,
        reason = "a shell: failures are timed by a real clock"
    )]
    pub(super) fn failing(&self) -> impl Iterator<Item = (String, String)> {
        let now = std::time::Instant::now();
        self.states().iter().filter_map(move |state| {
            state
                .streak
                .reason(now)
                .map(|why| (state.config.name.clone(), why))
        })
    }

    /// What there is to see of each; of those beyond the first thousand all together, without a name.
    pub(super) fn readings(&self) -> Vec<UpstreamReading> {
        let (named, others) = self.states.split_at(self.states.len().min(READINGS_MAX));
        let named = named.iter().map(|state| state.reading());
        let others = others.iter().map(|state| state.reading());
        named.chain(others.reduce(UpstreamReading::together)).collect()
    }
}

#[cfg(test)]
mod tests {
    use weir_settings::config::Config;

    use super::*;

    #[test]
    fn upstreams_beyond_those_with_metrics_of_their_own_are_counted_together() {
        let upstream = |at: usize| format!("{{name: u{at}, targets: ['http://127.0.0.1']}}");
        for (count, last) in [(READINGS_MAX, "u999"), (READINGS_MAX + 2, "")] {
            let all: Vec<_> = (0..count).map(upstream).collect();
            let yaml = format!(
                "node_id: a\nroutes: [{{name: r, upstream: u0}}]\nupstreams: [{}]\n",
                all.join(", ")
            );
            let config = Config::from_yaml("test", &yaml).unwrap();
            let upstreams = Upstreams::new(&config.upstreams, &config.dns, 1);
            let states = upstreams.states().iter().rev().take(2);
            states.for_each(|state| state.slot(0).retries.add(3));
            let readings = upstreams.readings();
            assert_eq!(readings.last().unwrap().name, last);
            assert_eq!(readings.iter().map(|reading| reading.retries).sum::<u64>(), 6);
        }
    }
}
