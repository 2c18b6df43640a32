//! Copies the counters of the proxy, the rate limit service and the cluster into the [`Metrics`] of a scrape.

use std::collections::BTreeMap;

use weir_admin::metrics::{
    self, DecisionCount, DiscoveryReading, GossipReading, HistogramReading, Metrics, WaitReading,
};
use weir_cluster::{ClusterStatus, NameStatus};
use weir_core::decide::Limiter;
use weir_node::RuleReading;
use weir_proxy::{
    ProxySnapshot, RefusalReason, ReloadOutcome, RouteReading, TransportFailure, UpstreamFailure,
    UpstreamReading, WaitEnd,
};
use weir_ratelimit_service::{Api, Outcome, RatelimitSnapshot};

pub(super) fn read_proxy(metrics: &mut Metrics, proxy: &ProxySnapshot) {
    metrics.routes = proxy.routes.iter().map(route).collect();
    metrics.requests_refused = labeled(RefusalReason::ALL.map(RefusalReason::label), proxy.refused);
    metrics.upstreams = proxy.upstreams.iter().map(upstream).collect();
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
    metrics.certificate_ends = certificates
        .map(|one| (one.file.clone(), one.not_after))
        .collect();
    metrics.waits = WaitReading {
        started: proxy.waits_started,
        turned_away: proxy.turned_away,
        ended: labeled(WaitEnd::ALL.map(WaitEnd::label), proxy.waits),
        duration: HistogramReading::new(proxy.wait_time, proxy.wait_micros),
        denied_short: proxy.denied_short,
        denied_without_share: proxy.denied_without_share,
    };
}

/// Adds the metrics of the rate limit service. Its waits are added to the proxy's.
pub(super) fn read_service(metrics: &mut Metrics, service: &RatelimitSnapshot) {
    for (api, counts) in Api::ALL.into_iter().zip(service.requests) {
        let outcomes = Outcome::ALL.map(Outcome::label).into_iter().zip(counts);
        let reading = |(outcome, count)| (api.label(), outcome, count);
        metrics.service_requests.extend(outcomes.map(reading));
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
    let own = HistogramReading::new(service.wait_time, service.wait_micros);
    for ((_, sum), (_, more)) in waits.duration.buckets.iter_mut().zip(own.buckets) {
        *sum += more;
    }
    waits.duration.sum_seconds += own.sum_seconds;
}

/// Pairs each label with its count.
fn labeled<const N: usize>(labels: [&'static str; N], counts: [u64; N]) -> Vec<(&'static str, u64)> {
    labels.into_iter().zip(counts).collect()
}

fn route(reading: &RouteReading) -> metrics::RouteReading {
    metrics::RouteReading {
        route: reading.route.clone(),
        upstream: reading.upstream.clone(),
        requests: labeled(["1xx", "2xx", "3xx", "4xx", "5xx"], reading.responses),
        duration: HistogramReading::new(reading.latency, reading.latency_micros),
    }
}

/// Adds the decisions of each rule, labeled with its current sync mode.
pub(super) fn read_rules(metrics: &mut Metrics, readings: BTreeMap<String, RuleReading>, limiter: &Limiter) {
    let rules = limiter.rules();
    let modes = rules.iter().filter(|(_, rule)| readings.contains_key(&rule.name));
    let modes: BTreeMap<_, _> = modes
        .map(|(_, rule)| (&rule.name, rule.mode_in(limiter.mode())))
        .collect();
    for (rule, reading) in readings {
        if let Some(admitted) = reading.admitted {
            let outcomes = [("admitted", admitted), ("denied", reading.denied.values().sum())];
            metrics
                .decisions
                .extend(outcomes.map(|(outcome, count)| DecisionCount {
                    rule: Some(rule.clone()),
                    mode: modes.get(&rule).copied(),
                    outcome,
                    count,
                }));
        }
        let denials = reading.denied.into_iter();
        metrics
            .denials
            .extend(denials.map(|(reason, count)| (rule.clone(), reason, count)));
        if reading.shadowed > 0 {
            metrics.shadow_denials.push((rule, reading.shadowed));
        }
    }
}

fn upstream(reading: &UpstreamReading) -> metrics::UpstreamReading {
    let endpoints = reading.endpoints.iter().map(|endpoint| {
        let state = match (endpoint.is_healthy, endpoint.is_ejected) {
            (false, _) => "unhealthy",
            (true, true) => "ejected",
            (true, false) => "good",
        };
        (endpoint.name.clone(), state)
    });
    metrics::UpstreamReading {
        name: reading.name.clone(),
        endpoints: endpoints.collect(),
        panic: reading.is_panic,
        in_flight: reading.in_flight,
        ejections: reading.ejections,
        retries: [
            ("sent", reading.retries),
            ("over_budget", reading.retries_refused),
        ],
        pending_refused: [
            ("queue_full", reading.pending_refused),
            ("timed_out", reading.pending_timed_out),
        ],
        failures: labeled(UpstreamFailure::ALL.map(UpstreamFailure::label), reading.failures),
    }
}

pub(super) fn read_cluster(metrics: &mut Metrics, status: &ClusterStatus) {
    let discovery = &status.discovery;
    let failing = |name: &NameStatus| (name.name.clone(), name.error.is_some());
    metrics.discovery = DiscoveryReading {
        addresses: discovery.addresses as u64,
        lookups: discovery.lookups.to_vec(),
        names_failing: discovery.names.iter().map(failing).collect(),
        alone_seconds: status.alone_for.as_secs_f64(),
    };
    metrics.replication = status.replication;
    metrics.roster = status.escrow;
    metrics.records_malformed = status.malformed_records;
    metrics.transfers = status.transfers;
    metrics.gossip = GossipReading {
        datagrams_received: status.transport.datagrams_received,
        datagrams_sent: status.transport.datagrams_sent,
        bytes_received: status.transport.bytes_received,
        bytes_sent: status.transport.bytes_sent,
        dropped: status.transport.dropped.clone(),
    };
}
