//! The retries of a rule, and the subject alternative names of a `BackendTLSPolicy`.

use serde_json::{Value, json};

use crate::tests::{Cluster, assert_valid_config};

/// Returns a cluster with two rules for one Service. The rule for `/a` has `settings`.
fn cluster_with_rule(settings: &str) -> Cluster {
    Cluster::new(&format!(
        "
- {{kind: HTTPRoute, name: a, spec: {{parentRefs: [{{name: same}}], rules: [
    {{backendRefs: [{{name: one, port: 8080}}]}},
    {{matches: [{{path: {{value: /a}}}}], backendRefs: [{{name: one, port: 8080}}], {settings}}}]}}}}"
    ))
}

fn upstream(cluster: &Cluster, request: &str) -> Value {
    assert_valid_config(cluster, request);
    cluster.upstream_of(&cluster.route_for("infra_same_80", request).unwrap())
}

#[test]
fn retry_applies_to_its_own_rule_only() {
    for (settings, expected) in [
        ("retry: {}", json!([3, ["reset"], "0s"])),
        (
            "retry: {attempts: 1, codes: [503, 408], backoff: 100ms}",
            json!([2, [408, 503, "reset"], "100ms"]),
        ),
        (
            "retry: {attempts: 50}, timeouts: {backendRequest: 1s}",
            json!([10, ["reset", "timeout"], "0s"]),
        ),
    ] {
        let cluster = cluster_with_rule(settings);
        let retries = &upstream(&cluster, "a.test/a")["retries"];
        assert_eq!(
            json!([retries["tries"], retries["on"], retries["backoff"]]),
            expected
        );
        assert_eq!(upstream(&cluster, "a.test/")["retries"], Value::Null);
    }
    let invalid = cluster_with_rule("retry: {codes: [200]}").summarize_conditions_of("HTTPRoute a");
    assert!(invalid.contains("UnsupportedValue"), "{invalid}");
}

#[test]
fn subject_alt_names_reach_the_upstream_and_an_invalid_one_closes_it() {
    let cluster_with_names = |names: &str| {
        let mut cluster = cluster_with_rule("name: a");
        cluster.upsert_objects(&format!(
            "
- {{kind: BackendTLSPolicy, name: p, spec: {{targetRefs: [{{kind: Service, name: one}}],
    validation: {{hostname: one.test, wellKnownCACertificates: System, subjectAltNames: [{names}]}}}}}}"
        ));
        cluster.reconcile();
        cluster
    };
    let valid =
        cluster_with_names("{type: Hostname, hostname: '*.b.test'}, {type: URI, uri: 'spiffe://b/c'}");
    let expected = json!({"server_name": "one.test", "subject_alt_names": ["*.b.test", "spiffe://b/c"]});
    assert_eq!(upstream(&valid, "a.test/")["tls"], expected);
    for name in ["{type: URI, uri: b.test}", "{type: Hostname}", "{type: IP}", "7"] {
        let response = cluster_with_names(name).simulate_request("infra_same_80", "a.test/");
        assert_eq!(response, "500", "{name}");
    }
}
