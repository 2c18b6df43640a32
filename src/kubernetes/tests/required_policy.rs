//! Rules that require a `RoutePolicy` with an `ExtensionRef` filter.

use serde_json::json;

use super::Cluster;
use crate::resources::{Kind, Name};

pub(super) fn filter(policy: &str) -> String {
    format!(
        "{{type: ExtensionRef, extensionRef: {{group: weir-gateway.github.io, kind: RoutePolicy, name: {policy}}}}}"
    )
}

/// Creates a cluster with a route of `kind`, whose first rule has `filters`. The second one, for `/docs/all`, has none.
fn cluster_with(kind: &str, filters: &str, policies: &str) -> Cluster {
    let docs = match kind {
        "GRPCRoute" => "method: {service: docs, method: all}",
        _ => "path: {value: /docs/all}",
    };
    Cluster::new(&format!(
        "- {{kind: {kind}, name: a, spec: {{parentRefs: [{{name: same}}], rules: [
    {{name: api, filters: [{filters}], backendRefs: [{{name: one, port: 8080}}]}},
    {{matches: [{{{docs}}}], backendRefs: [{{name: one, port: 8080}}]}}]}}}}\n{policies}"
    ))
}

/// Describes the route that serves `request` on `listener`.
pub(super) fn access_of(cluster: &Cluster, listener: &str, request: &str) -> String {
    match cluster.route_for(listener, request) {
        None => "404".to_owned(),
        Some(route) if route["respond"].is_object() => route["respond"]["status"].to_string(),
        Some(route) if route["auth"].is_null() => "open".to_owned(),
        Some(_) => "auth".to_owned(),
    }
}

fn access(cluster: &Cluster) -> String {
    let requests = ["a.test/", "POST a.test/docs/all"];
    requests
        .map(|request| access_of(cluster, "infra_same_80", request))
        .join(" ")
}

#[test]
fn a_rule_rejects_requests_until_its_policy_exists_and_is_valid() {
    for kind in ["HTTPRoute", "GRPCRoute"] {
        let route = format!("{kind} a");
        let elsewhere = "- {kind: RoutePolicy, namespace: app, name: keys, spec: {auth: off}}";
        let mut cluster = cluster_with(kind, &filter("keys"), elsewhere);
        assert_eq!(access(&cluster), "503 open");
        assert_eq!(
            cluster.summarize_conditions_of(&route),
            "same: Accepted ResolvedRefs=BackendNotFound"
        );
        assert!(cluster.unenforced().contains(&format!("{kind} infra/a")));
        for (auth, expected, conditions) in [
            (
                "{alow: 'group:a'}",
                "503 open",
                "a: Accepted=Invalid Enforced=Invalid",
            ),
            ("on", "auth open", "a: Accepted Enforced"),
        ] {
            cluster.upsert_objects(&format!(
                "- {{kind: RoutePolicy, name: keys, spec: {{auth: {auth}}}}}"
            ));
            cluster.reconcile();
            assert_eq!(access(&cluster), expected);
            assert_eq!(cluster.summarize_conditions_of("RoutePolicy keys"), conditions);
        }
        assert_eq!(
            cluster.summarize_conditions_of(&route),
            "same: Accepted ResolvedRefs"
        );
        assert_eq!(cluster.events(), [""; 0]);
        cluster
            .objects
            .remove(Kind::RoutePolicy, &Name::new("infra", "keys"));
        for is_unlisted in [true, false] {
            cluster.objects.may_lack_route_policies = is_unlisted;
            cluster.reconcile();
            assert_eq!(access(&cluster), "503 open");
        }
    }
}

#[test]
fn a_rule_needs_each_policy_that_it_names() {
    let filters = [filter("keys"), filter("paid"), filter("keys")].join(", ");
    let mut cluster = cluster_with(
        "HTTPRoute",
        &filters,
        "- {kind: RoutePolicy, name: keys, spec: {auth: on}}",
    );
    assert_eq!(access(&cluster), "503 open");
    cluster.upsert_objects("- {kind: RoutePolicy, name: paid, spec: {auth: {allow: 'group:paid'}}}");
    cluster.reconcile();
    assert_eq!(
        cluster.proxy_route_named("http_infra_a_api")["auth"],
        json!({"allow": "group:paid"})
    );
}

#[test]
fn a_filter_with_another_group_or_kind_closes_its_rule() {
    for (right, wrong) in [
        ("weir-gateway.github.io", "weir.io"),
        ("RoutePolicy", "LimitPolicy"),
    ] {
        let policy = "- {kind: RoutePolicy, name: keys, spec: {auth: on}}";
        let cluster = cluster_with("HTTPRoute", &filter("keys").replace(right, wrong), policy);
        assert_eq!(access(&cluster), "500 open");
        assert!(
            cluster
                .summarize_conditions_of("HTTPRoute a")
                .contains("ResolvedRefs=InvalidKind")
        );
        assert_eq!(
            cluster.summarize_conditions_of("RoutePolicy keys"),
            "keys: Accepted Enforced=NotReached"
        );
    }
}

#[test]
fn a_required_policy_can_only_restrict_those_with_targets() {
    for target in ["Gateway, name: same", "HTTPRoute, name: a"] {
        for (auth, expected) in [
            ("{allow: 'group:a'}", "auth auth"),
            ("off", "auth auth"),
            ("{anonymous: guest}", "503 auth"),
        ] {
            let policies = format!(
                "- {{kind: RoutePolicy, name: own, spec: {{auth: {auth}}}}}
- {{kind: RoutePolicy, name: wide, spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: {target}}}], auth: on}}}}"
            );
            assert_eq!(
                access(&cluster_with("HTTPRoute", &filter("own"), &policies)),
                expected,
                "{target}: {auth}"
            );
        }
    }
}

#[test]
fn a_policy_that_also_targets_the_route_applies_once() {
    let target = "targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}]";
    let policies = format!(
        "- {{kind: RoutePolicy, name: first, spec: {{{target}, auth: {{allow: ['group:a', 'group:b']}}}}}}
- {{kind: RoutePolicy, name: second, spec: {{{target}, auth: {{allow: 'group:a'}}}}}}"
    );
    let cluster = cluster_with("HTTPRoute", &filter("first"), &policies);
    assert_eq!(access(&cluster), "auth auth");
    assert_eq!(
        cluster.proxy_route_named("http_infra_a_api")["auth"],
        json!({"allow": "group:a"})
    );
    let status = cluster.object("RoutePolicy first")["status"].take();
    assert_eq!(status["ancestors"].as_array().unwrap().len(), 1);
}
