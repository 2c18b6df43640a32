//! Targets and health checks keep the meaning that they have in Kong, or the difference is reported.

use serde_json::{Value, json};

use super::*;

/// Converts an upstream with `fields`, and returns Weir's upstream with the findings.
fn convert_upstream(fields: &str) -> (Value, Vec<String>) {
    let (config, findings) = convert_with_findings(&format!(
        "_format_version: '3.0'\nservices: [{{name: s, host: u, routes: [{{name: r}}]}}]\nupstreams: [{{name: u, {fields}}}]"
    ));
    (config.to_unredacted_json()["upstreams"][0].clone(), findings)
}

fn convert_health_checks(checks: &str) -> (Value, Vec<String>) {
    convert_upstream(&format!(
        "targets: [{{target: 'a:1'}}], healthchecks: {{{checks}}}"
    ))
}

#[test]
fn a_failover_target_gets_requests_only_if_there_is_no_other() {
    for (weight, served, finding_count) in [(100, "//main:1", 1), (0, "//spare:1", 0)] {
        let (upstream, findings) = convert_upstream(&format!(
            "targets: [{{target: 'main:1', weight: {weight}, failover: false}}, {{target: 'spare:1', failover: true}}]"
        ));
        let targets = upstream["targets"].as_array().unwrap();
        assert!(
            targets.len() == 1 && targets[0].to_string().contains(served),
            "{targets:?}"
        );
        assert_eq!(findings.len(), finding_count, "{findings:?}");
    }
}

/// `incr_counter` of lua-resty-healthcheck ignores a kind of failure whose threshold is 0.
#[test]
fn statuses_eject_a_server_only_if_kong_counts_them() {
    for (fields, statuses, finding_count) in [
        ("http_failures: 0", json!([]), 0),
        ("http_failures: 2", json!([429, 500, 503]), 0),
        ("http_failures: 2, http_statuses: [404, 502]", json!([502]), 1),
        ("http_failures: 2, http_statuses: [404]", json!([]), 1),
    ] {
        let (upstream, findings) = convert_health_checks(&format!(
            "passive: {{unhealthy: {{tcp_failures: 2, timeouts: 2, {fields}}}}}"
        ));
        assert_eq!(upstream["ejection"]["statuses"], statuses, "{fields}");
        assert_eq!(findings.len(), finding_count, "{findings:?}");
    }
}

#[test]
fn thresholds_and_intervals_that_weir_cannot_keep_apart_are_reported() {
    for (checks, key) in [
        (
            "passive: {unhealthy: {http_failures: 3}}",
            "passive.unhealthy.tcp_failures",
        ),
        (
            "passive: {unhealthy: {http_failures: 9, tcp_failures: 2, timeouts: 2}}",
            "passive.unhealthy.http_failures",
        ),
        (
            "active: {healthy: {interval: 5}, unhealthy: {interval: 5, tcp_failures: 2}}",
            "active.unhealthy.timeouts",
        ),
        (
            "active: {unhealthy: {interval: 5, tcp_failures: 2, timeouts: 2}}",
            "active.unhealthy.interval",
        ),
    ] {
        let (_, findings) = convert_health_checks(checks);
        assert!(findings.len() == 1 && findings[0].contains(key), "{findings:?}");
    }
}
