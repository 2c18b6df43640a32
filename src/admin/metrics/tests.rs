use weir_core::SyncMode;
use weir_core::bounded::{EscrowStats, TransferStats};
use weir_core::readings::SnapshotStats;

use super::*;

fn find_line<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    text.lines().find(|line| line.starts_with(start))
}

/// Returns a snapshot in which every metric family has a sample.
fn fully_populated_metrics() -> Metrics {
    Metrics {
        ready: true,
        mode: SyncMode::Gossip,
        routes: vec![RouteStats {
            route: "api".into(),
            upstream: "app".into(),
            requests: vec![("2xx", 7), ("4xx", 3)],
            duration: HistogramSnapshot {
                buckets: vec![(0.001, 2), (0.01, 3), (f64::INFINITY, 1)],
                sum_seconds: 0.5,
            },
        }],
        requests_refused: vec![("no_route", 5)],
        connections_refused: 14,
        access_log_dropped: 15,
        decisions: vec![
            DecisionCount {
                rule: None,
                mode: None,
                outcome: "denied",
                count: 3,
            },
            DecisionCount {
                rule: Some("a\"b".into()),
                mode: Some(SyncMode::Local),
                outcome: "admitted",
                count: 9,
            },
        ],
        tls_handshakes: 8,
        transport_failures: vec![("tls_handshake", 2)],
        certificate_reloads: vec![("refused", 1)],
        certificates_refused: 1,
        config_reloads: vec![("applied", 2)],
        certificate_ends: vec![("/tls/a.pem".into(), 1_900_000_000)],
        upstreams: vec![UpstreamStats {
            name: "app".into(),
            endpoints: vec![("10.0.0.1:80".into(), "ejected")],
            panic: true,
            ejections: 2,
            retries: [("sent", 5), ("over_budget", 1)],
            failures: vec![("connect", 1)],
            ..UpstreamStats::default()
        }],
        keys_evicted: 4,
        gossip: GossipStats {
            bytes_sent: 12,
            dropped: vec![("bad_tag", 2)],
            ..Default::default()
        },
        discovery: DiscoveryStats {
            addresses: 3,
            lookups: vec![("answered", 4)],
            names_failing: vec![("peers:7946".into(), true)],
            alone_seconds: 1.5,
        },
        peer_clock_offsets_ms: vec![("b".into(), -1500)],
        peer_silences_ms: vec![("b".into(), 250)],
        peer_unacknowledged: vec![("b".into(), 17)],
        denials: vec![("per-client".into(), "limit", 4)],
        shadow_denials: vec![("trial".into(), 6)],
        snapshots: Some(SnapshotStats {
            written: 3,
            ..SnapshotStats::default()
        }),
        config_mismatches: 1,
        roster: EscrowStats {
            members: 3,
            members_missing: 1,
            ..EscrowStats::default()
        },
        transfers: TransferStats {
            granted: 40,
            ..TransferStats::default()
        },
        waits: TokenWaitStats {
            ended: vec![("served", 6)],
            ..TokenWaitStats::default()
        },
        service_requests: vec![("envoy", "admitted", 1)],
        audited: vec![AuditedWindow {
            rule: "per-client".into(),
            period: "minute".into(),
            mode: SyncMode::Local,
            admitted: 15,
            excess_ratio: 2.0,
        }],
        audited_excess: vec![AuditedExcess {
            rule: "per-client".into(),
            period: "minute".into(),
            mode: SyncMode::Local,
            hits: 10,
        }],
        ..Metrics::default()
    }
}

#[test]
fn every_reading_appears_under_its_conventional_name() {
    let text = fully_populated_metrics().encode().unwrap();
    for expected in [
        "weir_ready 1",
        "weir_discovery_addresses 3",
        "weir_discovery_lookups_total{outcome=\"answered\"} 4",
        "weir_discovery_name_failing{name=\"peers:7946\"} 1",
        "weir_alone_seconds 1.5",
        "weir_sync_mode{mode=\"gossip\"} 1",
        "weir_roster_members 3",
        "weir_roster_members_missing 1",
        "weir_rights_moved_total{direction=\"granted\"} 40",
        "weir_rights_waits_total{outcome=\"served\"} 6",
        "weir_sync_mode{mode=\"local\"} 0",
        "weir_requests_total{route=\"api\",upstream=\"app\",status_class=\"2xx\"} 7",
        "weir_requests_refused_total{reason=\"no_route\"} 5",
        "weir_connections_refused_total 14",
        "weir_access_log_dropped_total 15",
        "weir_decisions_total{outcome=\"denied\"} 3",
        "weir_decisions_total{rule=\"a\\\"b\",mode=\"local\",outcome=\"admitted\"} 9",
        "weir_request_duration_seconds_bucket{le=\"0.01\",route=\"api\",upstream=\"app\"} 5",
        "weir_request_duration_seconds_bucket{le=\"+Inf\",route=\"api\",upstream=\"app\"} 6",
        "weir_request_duration_seconds_count{route=\"api\",upstream=\"app\"} 6",
        "weir_tls_handshakes_total 8",
        "weir_transport_failures_total{reason=\"tls_handshake\"} 2",
        "weir_certificate_reloads_total{outcome=\"refused\"} 1",
        "weir_certificates_refused 1",
        "weir_config_reloads_total{outcome=\"applied\"} 2",
        "weir_certificate_not_after_seconds{file=\"/tls/a.pem\"} 1900000000",
        "weir_upstream_endpoint{upstream=\"app\",endpoint=\"10.0.0.1:80\",state=\"ejected\"} 1",
        "weir_upstream_panic{upstream=\"app\"} 1",
        "weir_upstream_ejections_total{upstream=\"app\"} 2",
        "weir_upstream_retries_total{upstream=\"app\",outcome=\"over_budget\"} 1",
        "weir_keys_evicted_total 4",
        "weir_gossip_bytes_total{direction=\"sent\"} 12",
        "weir_gossip_dropped_total{reason=\"bad_tag\"} 2",
        "weir_peer_clock_offset_seconds{peer=\"b\"} -1.5",
        "weir_peer_silence_seconds{peer=\"b\"} 0.25",
        "weir_peer_unacknowledged_changes{peer=\"b\"} 17",
        "weir_rule_denied_total{rule=\"per-client\",reason=\"limit\"} 4",
        "weir_rule_shadow_denied_total{rule=\"trial\"} 6",
        "weir_upstream_failures_total{upstream=\"app\",reason=\"connect\"} 1",
        "weir_snapshots_total{outcome=\"written\"} 3",
        "weir_config_last_reload_successful 1",
        "weir_config_mismatch 1",
        "weir_window_excess_ratio{rule=\"per-client\",period=\"minute\",mode=\"local\"} 2.0",
        "# TYPE weir_requests counter",
    ] {
        assert!(
            text.lines().any(|line| line == expected),
            "no line `{expected}` in\n{text}"
        );
    }
    assert!(find_line(&text, "weir_build_info{version=\"").is_some_and(|line| line.ends_with(" 1")));
    assert!(text.ends_with("# EOF\n"));
}
