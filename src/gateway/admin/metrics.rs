//! Copies the counters of the proxy, the rate limit service and the cluster into the [`Metrics`] of a scrape.

use std::collections::BTreeMap;

use weir_admin::metrics::{
    self, DecisionCount, DiscoveryStats, GossipStats, HistogramSnapshot, Metrics, TokenWaitStats,
};
use weir_cluster::{ClusterStatus, DnsNameStatus};
use weir_core::decide::Limiter;
use weir_node::RuleStats;
use weir_proxy::{
    ProxySnapshot, RefusalReason, ReloadOutcome, RouteStats, TransportFailure, UpstreamFailure,
    UpstreamStats, WaitOutcome,
};
use weir_ratelimit_service::{Api, CallOutcome, RatelimitSnapshot};

pub(super) fn add_proxy_metrics(metrics: &mut Metrics, proxy: &ProxySnapshot) {
    metrics.routes = proxy.routes.iter().map(route_metrics).collect();
    metrics.requests_refused = labeled(RefusalReason::ALL.map(RefusalReason::label), proxy.refused);
    metrics.upstreams = proxy.upstreams.iter().map(upstream_metrics).collect();
    metrics.requests_in_flight = proxy.in_flight;
    metrics.connections = proxy.connections;
    metrics.connections_refused = proxy.connections_refused;
    metrics.access_log_dropped = proxy.access_log_dropped;
    metrics.tls_handshakes = proxy.tls_handshakes;
    let failures = TransportFailure::ALL.map(TransportFailure::label);
    metrics.transport_failures = labeled(failures, proxy.transport_failures);
    let outcomes = ReloadOutcome::ALL.map(ReloadOutcome::label);
    metrics.certificate_reloads = labeled(outcomes, proxy.certificate_reloads);
    metrics.certificates_refused = proxy.certificates_refused;
    let certificates = proxy.certificates.iter();
    let ends = certificates.map(|it| (it.file.clone(), it.not_after));
    metrics.certificate_ends = ends.collect();
    metrics.waits = TokenWaitStats {
        started: proxy.waits_started,
        turned_away: proxy.turned_away,
        ended: labeled(WaitOutcome::ALL.map(WaitOutcome::label), proxy.waits),
        duration: HistogramSnapshot::new(proxy.wait_time, proxy.wait_micros),
        denied_short: proxy.denied_short,
        denied_without_share: proxy.denied_without_share,
    };
}

/// Adds the metrics of the rate limit service to `metrics`. The counters of waiting requests are summed with those of the
/// proxy.
pub(super) fn add_ratelimit_service_metrics(metrics: &mut Metrics, service: &RatelimitSnapshot) {
    for (api, counts) in Api::ALL.into_iter().zip(service.requests) {
        let outcomes = CallOutcome::ALL.map(CallOutcome::label).into_iter().zip(counts);
        let stats = |(outcome, count)| (api.label(), outcome, count);
        metrics.service_requests.extend(outcomes.map(stats));
    }
    metrics.service_shadow_denied = service.shadow_denied;
    metrics.service_connections = service.connections;
    let waits = &mut metrics.waits;
    waits.started += service.waits_started;
    waits.turned_away += service.turned_away;
    waits.denied_short += service.denied_short;
    waits.denied_without_share += service.denied_without_share;
    for ((_, sum), more) in waits.ended.iter_mut().zip(service.waits) {
        *sum += more;
    }
    let histogram = HistogramSnapshot::new(service.wait_time, service.wait_micros);
    for ((_, sum), (_, more)) in waits.duration.buckets.iter_mut().zip(histogram.buckets) {
        *sum += more;
    }
    waits.duration.sum_seconds += histogram.sum_seconds;
}

/// Pairs each label with its count.
fn labeled<const N: usize>(labels: [&'static str; N], counts: [u64; N]) -> Vec<(&'static str, u64)> {
    labels.into_iter().zip(counts).collect()
}

fn route_metrics(stats: &RouteStats) -> metrics::RouteStats {
    metrics::RouteStats {
        route: stats.route.clone(),
        upstream: stats.upstream.clone(),
        requests: labeled(["1xx", "2xx", "3xx", "4xx", "5xx"], stats.responses),
        duration: HistogramSnapshot::new(stats.latency, stats.latency_micros),
    }
}

/// Adds the decisions of each rule, labeled with its current sync mode.
pub(super) fn read_rules(metrics: &mut Metrics, rule_stats: BTreeMap<String, RuleStats>, limiter: &Limiter) {
    let rules = limiter.rules();
    let all = rules.iter();
    let modes = all.filter(|(_, rule)| rule_stats.contains_key(&rule.name));
    let modes = modes.map(|(_, rule)| (&rule.name, rule.mode_in(limiter.mode())));
    let modes: BTreeMap<_, _> = modes.collect();
    for (rule, stats) in rule_stats {
        if let Some(admitted) = stats.admitted {
            let outcomes = [("admitted", admitted), ("denied", stats.denied.values().sum())];
            let decision = |(outcome, count)| DecisionCount {
                rule: Some(rule.clone()),
                mode: modes.get(&rule).copied(),
                outcome,
                count,
            };
            metrics.decisions.extend(outcomes.map(decision));
        }
        let denials = stats.denied.into_iter();
        let denials = denials.map(|(reason, count)| (rule.clone(), reason, count));
        metrics.denials.extend(denials);
        if stats.shadow_denials > 0 {
            metrics.shadow_denials.push((rule, stats.shadow_denials));
        }
    }
}

fn upstream_metrics(stats: &UpstreamStats) -> metrics::UpstreamStats {
    let endpoints = stats.endpoints.iter().map(|endpoint| {
        let state = match (endpoint.is_healthy, endpoint.is_ejected) {
            (false, _) => "unhealthy",
            (true, true) => "ejected",
            (true, false) => "good",
        };
        (endpoint.name.clone(), state)
    });
    metrics::UpstreamStats {
        name: stats.name.clone(),
        endpoints: endpoints.collect(),
        panic: stats.is_panic,
        in_flight: stats.in_flight,
        ejections: stats.ejections,
        retries: [("sent", stats.retries), ("over_budget", stats.retries_refused)],
        pending_refused: [
            ("queue_full", stats.pending_refused),
            ("timed_out", stats.pending_timed_out),
        ],
        failures: labeled(UpstreamFailure::ALL.map(UpstreamFailure::label), stats.failures),
    }
}

pub(super) fn add_cluster_metrics(metrics: &mut Metrics, status: &ClusterStatus) {
    let discovery = &status.discovery;
    let failing = |name: &DnsNameStatus| (name.name.clone(), name.error.is_some());
    metrics.discovery = DiscoveryStats {
        addresses: discovery.addresses as u64,
        lookups: discovery.lookups.to_vec(),
        names_failing: discovery.names.iter().map(failing).collect(),
        alone_seconds: status.alone_for.as_secs_f64(),
    };
    metrics.replication = status.replication;
    metrics.roster = status.escrow;
    metrics.records_malformed = status.malformed_records;
    metrics.transfers = status.transfers;
    metrics.gossip = GossipStats {
        datagrams_received: status.transport.datagrams_received,
        datagrams_sent: status.transport.datagrams_sent,
        bytes_received: status.transport.bytes_received,
        bytes_sent: status.transport.bytes_sent,
        dropped: status.transport.dropped.clone(),
    };
}
