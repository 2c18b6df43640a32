//! Conflicts with a node's ports, CA certificates or overrides affect only the resources that depend on them.

use super::{Cluster, assert_valid_config, json_array_items, json_to_text};

const ROUTE_YAML: &str = "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {backendRefs: [{name: one, port: 8080}]},
    {matches: [{path: {value: /two}}], backendRefs: [{name: two, port: 8080}]}]}}";

#[test]
fn an_occupied_pod_port_is_reported_until_the_service_has_moved() {
    let mut cluster = Cluster::new(ROUTE_YAML);
    let addresses = |cluster: &Cluster| {
        let listeners = json_array_items(&cluster.config_document["listen"]);
        listeners
            .iter()
            .map(|one| json_to_text(&one["address"]))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        addresses(&cluster),
        ["0.0.0.0:10000", "0.0.0.0:10001", "0.0.0.0:10002"]
    );
    cluster.options.reserved_ports.insert(10_001);
    let unenforced = cluster.unenforced();
    assert!(
        matches!(&unenforced[..], [one] if one.starts_with("Service weir/weir-infra-backend-")),
        "{unenforced:?}"
    );
    cluster.reconcile();
    assert_eq!(
        addresses(&cluster),
        ["0.0.0.0:10000", "0.0.0.0:10003", "0.0.0.0:10002"]
    );
    assert!(cluster.unenforced().is_empty());
}

#[test]
fn missing_system_roots_close_only_the_routes_that_need_them() {
    let mut cluster = Cluster::new(&format!(
        "{ROUTE_YAML}
- {{kind: BackendTLSPolicy, name: p, spec: {{targetRefs: [{{kind: Service, name: one}}],
    validation: {{hostname: one.test, wellKnownCACertificates: System}}}}}}"
    ));
    assert_eq!(
        cluster.simulate_request("infra_same_80", "a.test/"),
        "infra_one_8080"
    );
    cluster.options.has_system_roots = false;
    cluster.reconcile();
    assert_eq!(cluster.simulate_request("infra_same_80", "a.test/"), "503");
    assert_eq!(
        cluster.simulate_request("infra_same_80", "a.test/two"),
        "infra_two_8080"
    );
    assert_eq!(cluster.unenforced(), ["Service infra/one"]);
    assert_valid_config(&cluster, "no system roots");
}

#[test]
fn a_rule_with_a_conflicting_override_is_enforced_under_another_name() {
    let mut cluster = Cluster::new(&format!(
        "{ROUTE_YAML}
- {{kind: LimitPolicy, name: p, spec: {{targetRefs: [{{kind: Service, name: one}}], rules: [{{windows: 5/minute}}]}}}}"
    ));
    let written = cluster.config_document["rules"][0].clone();
    cluster
        .options
        .conflicting_overrides
        .insert(json_to_text(&written["name"]));
    cluster.reconcile();
    let rule = &cluster.config_document["rules"][0];
    assert_ne!(rule["name"], written["name"]);
    assert_eq!(rule["windows"], written["windows"]);
    assert_eq!(cluster.unenforced(), ["LimitPolicy infra/p"]);
}
