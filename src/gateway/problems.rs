//! The problems of the gateway's own parts, for the node's monitor.

use std::sync::Arc;

use weir_config::Config;
use weir_node::Sources;
use weir_proxy::ProxyMetrics;
use weir_ratelimit_service::RatelimitMetrics;
use weir_ratelimit_service::standalone::Standalone;
use weir_telemetry::problem::{Problem, listed};

use crate::config::reload_stats::ReloadCounts;
use crate::kubernetes::SeenObjects;

/// Returns the problems that follow from `config` alone.
pub(super) fn of_config(config: &Config) -> Arc<Vec<Problem>> {
    let evasion = config.evasion().map(|why| Problem::RuleEvadable { why });
    let gap = config
        .forward_auth_gap()
        .map(|why| Problem::ForwardAuthIncomplete { why });
    Arc::new(evasion.into_iter().chain(gap).collect())
}

/// The parts that are polled for problems.
pub(super) struct Parts {
    pub(super) reloads: Arc<ReloadCounts>,
    pub(super) proxy: Arc<ProxyMetrics>,
    pub(super) objects: Option<SeenObjects>,
}

impl Parts {
    /// Returns the inputs of the monitor, for a node that may also have the rate limit `service`.
    pub(super) fn into_sources(
        self,
        service: Option<Arc<RatelimitMetrics>>,
        standalone: Option<&Standalone>,
    ) -> Sources {
        let mut sources = Sources::default();
        sources.decisions.push(Arc::clone(self.proxy.decisions()));
        sources
            .decisions
            .extend(service.iter().map(|service| Arc::clone(service.decisions())));
        sources.raised.push(Arc::clone(self.proxy.problems()));
        sources
            .raised
            .extend(standalone.map(|standalone| standalone.problems.shared()));
        if let Some(service) = service {
            sources.raised.push(Arc::clone(service.problems()));
            sources.service_lease_wait = Some(Box::new(move || service.envoy_lease_wait()));
        }
        sources.detect = Some(Box::new(move || self.detect()));
        sources
    }

    fn detect(&self) -> Vec<Problem> {
        let proxy = &self.proxy;
        proxy
            .problems()
            .track(Problem::MemoryPressure, proxy.shed_for_memory());
        if let Some(address) = proxy.untrusted_proxy().map(|address| address.to_string()) {
            proxy.problems().notice(Problem::ProxyNotTrusted { address });
        }
        let mut problems = Vec::clone(&self.reloads.problems.load());
        problems.extend(self.reloads.refusal().map(|why| Problem::ReloadRefused { why }));
        problems.extend(
            proxy
                .refuses_certificates()
                .then_some(Problem::CertificateRefused),
        );
        problems.extend(self.objects.iter().flat_map(SeenObjects::problems));
        let unreadable = proxy.rules_with_unreadable_costs();
        if !unreadable.is_empty() {
            let rules = listed(unreadable.into_iter());
            problems.push(Problem::CostUnreadable { rules });
        }
        let unpriced = proxy.unpriced_models();
        if !unpriced.is_empty() {
            let models = listed(unpriced.iter().map(|model| format!("{model:?}")));
            problems.push(Problem::PriceMissing { models });
        }
        let upstreams = proxy.failing_upstreams().into_iter();
        problems.extend(upstreams.map(|(name, why)| Problem::UpstreamFails { name, why }));
        problems.extend(super::signing_keys::problems(proxy));
        problems
    }
}
