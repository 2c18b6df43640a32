//! The problems of the gateway's own parts, for the node's monitor.

use std::sync::Arc;

use weir_config::Config;
use weir_node::MonitorSources;
use weir_proxy::ProxyMetrics;
use weir_ratelimit_service::RatelimitMetrics;
use weir_ratelimit_service::standalone::Standalone;
use weir_telemetry::problem::{Problem, join_names};

use crate::config::reload_stats::ReloadStats;
use crate::kubernetes::KubernetesStatus;

/// Returns the problems that follow from `config` alone.
pub(super) fn config_problems(config: &Config) -> Arc<Vec<Problem>> {
    let evasion = config.limit_evasion_warning();
    let evasion = evasion.map(|why| Problem::RuleEvadable { why });
    let gap = config.forward_auth_limit_warning();
    let gap = gap.map(|why| Problem::ForwardAuthIncomplete { why });
    Arc::new(evasion.into_iter().chain(gap).collect())
}

/// Clears the problems with client addresses if a reload has changed their settings. They return with new evidence.
pub(super) fn review_client_ip_problems(proxy: &ProxyMetrics, previous: &Config, next: &Config) {
    if previous.proxy.trusted_proxies == next.proxy.trusted_proxies
        && previous.client_ip_header() == next.client_ip_header()
    {
        return;
    }
    // A detection discards the evidence, which dates from the previous settings.
    let _ = (proxy.detect_untrusted_proxy(), proxy.detect_missing_client_ip());
    let address = String::new();
    for problem in [Problem::ProxyNotTrusted { address }, Problem::ClientIpUnusable] {
        proxy.problems().set_active(problem, false);
    }
}

/// The parts that are polled for problems.
pub(super) struct ProblemSources {
    pub(super) reloads: Arc<ReloadStats>,
    pub(super) proxy: Arc<ProxyMetrics>,
    pub(super) kubernetes: Option<KubernetesStatus>,
}

impl ProblemSources {
    /// Converts these parts to the inputs of the problem monitor. `service` is the node's rate limit service, if it has one.
    pub(super) fn into_monitor_sources(
        self,
        service: Option<Arc<RatelimitMetrics>>,
        standalone: Option<&Standalone>,
    ) -> MonitorSources {
        let mut sources = MonitorSources::default();
        let proxy_counts = Arc::clone(self.proxy.decision_counts());
        sources.decision_counts.push(proxy_counts);
        let decisions = service.iter().map(|service| Arc::clone(service.decisions()));
        sources.decision_counts.extend(decisions);
        sources.problem_sets.push(Arc::clone(self.proxy.problems()));
        let shared = standalone.map(|standalone| standalone.problems.shared_problems());
        sources.problem_sets.extend(shared);
        if let Some(service) = service {
            sources.problem_sets.push(Arc::clone(service.problems()));
            sources.rls_lease_wait_max = Some(Box::new(move || service.envoy_lease_wait_max()));
        }
        sources.detect_problems = Some(Box::new(move || self.detect()));
        sources
    }

    fn detect(&self) -> Vec<Problem> {
        let proxy = &self.proxy;
        let problem_set = proxy.problems();
        problem_set.raise_if_increased(Problem::MemoryPressure, proxy.shed_for_memory());
        problem_set.raise_if_increased(Problem::ConnectionsFull, proxy.connection_limit_waits());
        problem_set.raise_if_increased(Problem::AuthStale, proxy.stale_approvals());
        if let Some(address) = proxy.detect_untrusted_proxy().map(|address| address.to_string()) {
            problem_set.raise_event(Problem::ProxyNotTrusted { address });
        }
        if proxy.detect_missing_client_ip() {
            problem_set.raise_event(Problem::ClientIpUnusable);
        }
        let mut problems = Vec::clone(&self.reloads.config_problems.load());
        let reload_error = self.reloads.last_error();
        problems.extend(reload_error.map(|why| Problem::ReloadRefused { why }));
        let is_refused = proxy.refuses_certificates();
        problems.extend(is_refused.then_some(Problem::CertificateRefused));
        problems.extend(self.kubernetes.iter().flat_map(KubernetesStatus::problems));
        let unreadable = proxy.rules_with_unreadable_costs();
        if !unreadable.is_empty() {
            let rules = join_names(unreadable.into_iter());
            problems.push(Problem::CostUnreadable { rules });
        }
        let unpriced = proxy.unpriced_models();
        if !unpriced.is_empty() {
            let models = join_names(unpriced.iter().map(|model| format!("{model:?}")));
            problems.push(Problem::PriceMissing { models });
        }
        let upstreams = proxy.failing_upstreams().into_iter();
        problems.extend(upstreams.map(|(name, why)| Problem::UpstreamFails { name, why }));
        problems.extend(super::signing_keys::key_fetch_problems(proxy));
        problems
    }
}
