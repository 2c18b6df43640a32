//! All upstreams of one configuration. Unchanged upstreams keep their state across a reload.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;
use weir_config::{DnsConfig, UpstreamConfig};

use crate::transport::tls::TlsError;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::stats::UpstreamStats;
use crate::upstream::discovery::services::ServiceAddresses;

/// Most upstreams that have metrics of their own: each takes some twenty lines of a scrape.
pub(crate) const NAMED_STATS_MAX: usize = 1000;

/// All upstreams of a configuration, as the node sees them.
pub(crate) struct Upstreams {
    states: Vec<Arc<UpstreamState>>,
    pub(crate) dns: DnsConfig,
    /// The addresses of `service:` targets, if somebody says them.
    pub(crate) services: OnceLock<watch::Receiver<ServiceAddresses>>,
}

impl Upstreams {
    /// The upstreams of `configs`, in their order, for so many workers.
    pub(crate) fn new(configs: &[UpstreamConfig], dns: &DnsConfig, workers: usize) -> Self {
        let state = |config: &UpstreamConfig| Arc::new(UpstreamState::new(config, workers));
        Self {
            states: configs.iter().map(state).collect(),
            dns: dns.clone(),
            services: OnceLock::new(),
        }
    }

    /// Has `service:` targets, also of those that follow, go to these addresses. To be said once, before they are attended to.
    pub(crate) fn set_services(&self, addresses: watch::Receiver<ServiceAddresses>) {
        let _ = self.services.set(addresses);
    }

    /// The upstreams of `configs` in place of these. One whose configuration stays keeps its endpoints, their health
    /// and the workers' connections, unless it has files: whoever is no longer trusted loses them.
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub(crate) fn reconfigured(&self, configs: &[UpstreamConfig], dns: &DnsConfig, workers: usize) -> Self {
        let now = std::time::Instant::now();
        let named = self.states.iter();
        let named: HashMap<&str, _> = named.map(|state| (state.config.name.as_str(), state)).collect();
        let state = |config: &UpstreamConfig| {
            let known = named.get(config.name.as_str()).copied();
            let kept = known.filter(|state| *state.config == *config && !state.has_tls_files());
            kept.cloned()
                .unwrap_or_else(|| Arc::new(UpstreamState::new(config, workers).inherit(known, now)))
        };
        Self {
            states: configs.iter().map(state).collect(),
            dns: dns.clone(),
            services: self.services.clone(),
        }
    }

    /// Waits until each has endpoints, or has none after all of its names were looked up.
    pub(crate) async fn wait_for_lookups(&self) {
        for state in &self.states {
            let mut changes = state.changes();
            while state.snapshot().is_resolving && changes.changed().await.is_ok() {}
        }
    }

    /// Reads the certificates and authorities of TLS to the upstreams; blocks.
    ///
    /// # Errors
    /// A file cannot be read or used, or the system has no authorities.
    pub(crate) fn load_tls(&self) -> Result<(), TlsError> {
        self.states.iter().try_for_each(|state| state.load_tls().map(drop))
    }

    /// In the order of the configuration.
    pub(crate) fn states(&self) -> &[Arc<UpstreamState>] {
        &self.states
    }

    /// The names of those whose last requests have all failed, and why.
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub(crate) fn failing(&self) -> impl Iterator<Item = (String, String)> {
        let now = std::time::Instant::now();
        self.states().iter().filter_map(move |state| {
            state
                .streak
                .reason(now)
                .map(|why| (state.config.name.clone(), why))
        })
    }

    /// What there is to see of each; of those beyond the first thousand all together, without a name.
    pub(crate) fn stats(&self) -> Vec<UpstreamStats> {
        let (named, others) = self.states.split_at(self.states.len().min(NAMED_STATS_MAX));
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
        for (count, last) in [(NAMED_STATS_MAX, "u999"), (NAMED_STATS_MAX + 2, "")] {
            let all: Vec<_> = (0..count).map(upstream).collect();
            let yaml = format!(
                "node_id: a\nroutes: [{{name: r, upstream: u0}}]\nupstreams: [{}]\n",
                all.join(", ")
            );
            let config = Config::from_yaml("test", &yaml).unwrap();
            let upstreams = Upstreams::new(&config.upstreams, &config.dns, 1);
            let states = upstreams.states().iter().rev().take(2);
            states.for_each(|state| state.worker_counters(0).retries.add(3));
            let readings = upstreams.stats();
            assert_eq!(readings.last().unwrap().name, last);
            assert_eq!(readings.iter().map(|reading| reading.retries).sum::<u64>(), 6);
        }
    }
}
