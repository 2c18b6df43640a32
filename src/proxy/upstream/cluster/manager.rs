//! All upstreams of one configuration. An upstream keeps its state as long as its name remains.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;
use weir_config::{Config, DnsConfig, UpstreamConfig};

use crate::transport::tls::{SystemRoots, TlsError};
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::stats::UpstreamStats;
use crate::upstream::discovery::services::ServiceAddresses;

/// The maximum number of upstreams with their own metrics; each adds about twenty lines to a scrape.
pub(crate) const UPSTREAM_METRICS_MAX: usize = 1000;

/// The shared state of all upstreams of one configuration.
pub(crate) struct Upstreams {
    states: Vec<Arc<UpstreamState>>,
    pub(crate) dns: DnsConfig,
    /// The source of addresses for `service:` targets, if there is one.
    pub(crate) service_addresses: OnceLock<watch::Receiver<ServiceAddresses>>,
}

impl Upstreams {
    /// Creates the upstreams of `root`, in order, for the given number of workers.
    pub(crate) fn new(root: &Config, workers: usize) -> Self {
        let state = |config| UpstreamState::new(config, workers);
        Self {
            states: root.upstreams.iter().map(state).collect(),
            dns: root.dns.clone(),
            service_addresses: OnceLock::new(),
        }
    }

    /// Sets the source of addresses for `service:` targets, also for later configurations. Call it once, before the background
    /// tasks start.
    pub(crate) fn set_service_addresses(&self, addresses: watch::Receiver<ServiceAddresses>) {
        let _ = self.service_addresses.set(addresses);
    }

    /// Returns the upstreams for a reload to `root`, with their TLS files loaded. Does not affect these upstreams. Blocks.
    ///
    /// # Errors
    /// Those of [`Self::load_tls`].
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub(crate) fn reconfigured(&self, root: &Config, workers: usize) -> Result<Self, TlsError> {
        let (now, system_roots) = (std::time::Instant::now(), SystemRoots::default());
        let named = self.states.iter();
        let named: HashMap<&str, _> = named.map(|state| (state.config.name.as_str(), state)).collect();
        let state = |config: &UpstreamConfig| match named.get(config.name.as_str()) {
            Some(known) => known.reconfigured(config, &system_roots, now),
            None => {
                let state = UpstreamState::new(config, workers);
                state.load_tls().map(|_| state)
            }
        };
        Ok(Self {
            states: root.upstreams.iter().map(state).collect::<Result<_, _>>()?,
            dns: root.dns.clone(),
            service_addresses: self.service_addresses.clone(),
        })
    }

    /// Makes each changed upstream replace its previous version. Call it once the reload cannot fail.
    pub(crate) fn activate(&self) {
        for state in &self.states {
            if let Some(previous) = state.persistent.active().filter(|it| !Arc::ptr_eq(it, state)) {
                state.take_over_from(&previous);
            }
        }
    }

    /// Waits until each upstream has endpoints, or all its names have been looked up.
    pub(crate) async fn wait_for_first_lookups(&self) {
        for state in &self.states {
            let mut changes = state.endpoint_changes();
            while state.snapshot().is_awaiting_first_lookup && changes.changed().await.is_ok() {}
        }
    }

    /// Loads the certificates and CAs for TLS to the upstreams. Blocks.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the system has no CA certificates.
    pub(crate) fn load_tls(&self) -> Result<(), TlsError> {
        self.states.iter().try_for_each(|it| it.load_tls().map(drop))
    }

    /// Returns the state of each upstream, in configuration order.
    pub(crate) fn states(&self) -> &[Arc<UpstreamState>] {
        &self.states
    }

    /// Returns the name and the failure reason of each upstream that has lost its last host name, or whose latest requests have all
    /// failed.
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub(crate) fn failing(&self) -> impl Iterator<Item = (String, String)> {
        let now = std::time::Instant::now();
        let states = self.states.iter();
        states.filter_map(move |state| {
            let lost = state.lost_name();
            let reason = lost.map(|name| format!("the host name `{name}` no longer exists"));
            let reason = reason.or_else(|| state.persistent.failure_streak.reportable_reason(now));
            reason.map(|why| (state.config.name.clone(), why))
        })
    }

    /// Returns the statistics of each upstream. Those after the first thousand are merged into one unnamed entry.
    pub(crate) fn stats(&self) -> Vec<UpstreamStats> {
        let (named, others) = self.states.split_at(self.states.len().min(UPSTREAM_METRICS_MAX));
        let named = named.iter().map(|state| state.stats());
        let others = others.iter().map(|state| state.stats());
        named.chain(others.reduce(UpstreamStats::merge)).collect()
    }
}

#[cfg(test)]
mod tests {
    use weir_config::Config;

    use super::*;

    #[test]
    fn upstreams_beyond_those_with_metrics_of_their_own_are_counted_together() {
        let upstream = |at: usize| format!("{{name: u{at}, targets: ['http://127.0.0.1']}}");
        for (count, last) in [(UPSTREAM_METRICS_MAX, "u999"), (UPSTREAM_METRICS_MAX + 2, "")] {
            let all: Vec<_> = (0..count).map(upstream).collect();
            let yaml = format!(
                "node_id: a\nroutes: [{{name: r, upstream: u0}}]\nupstreams: [{}]\n",
                all.join(", ")
            );
            let config = Config::from_yaml("test", &yaml).unwrap();
            let upstreams = Upstreams::new(&config, 1);
            let states = upstreams.states().iter().rev().take(2);
            states.for_each(|state| state.worker_counters(0).retries.add(3));
            let readings = upstreams.stats();
            assert_eq!(readings.last().unwrap().name, last);
            assert_eq!(readings.iter().map(|reading| reading.retries).sum::<u64>(), 6);
        }
    }
}
