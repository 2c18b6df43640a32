//! A `ListenerSet` adds listeners to a Gateway that allows it, and cannot disable other listeners.

use crate::tests::{Cluster, assert_valid_config, json_array_items};

const HEALTHY_CONDITIONS: &str = "Accepted Programmed ResolvedRefs [HTTPRoute GRPCRoute]";

fn gateway_yaml(allowed: &str) -> String {
    format!(
        "
- {{kind: Gateway, name: g, spec: {{gatewayClassName: weir, {allowed} listeners: [{{name: http, port: 80, protocol: HTTP, hostname: own.test}}]}}}}"
    )
}

fn gateway_allowing_all_sets() -> String {
    gateway_yaml("allowedListeners: {namespaces: {from: All}},")
}

/// Returns a `ListenerSet` and a route that is attached to it, both called `name`.
fn listener_set_yaml(namespace: &str, name: &str, year: u16, listener: &str) -> String {
    format!(
        "
- {{kind: ListenerSet, namespace: {namespace}, name: {name}, created: '{year}-01-01T00:00:00Z',
    spec: {{parentRef: {{name: g, namespace: infra}}, listeners: [{{name: http, {listener}}}]}}}}
- {{kind: HTTPRoute, namespace: {namespace}, name: {name},
    spec: {{parentRefs: [{{kind: ListenerSet, name: {name}}}], rules: [{{backendRefs: [{{name: one, port: 8080}}]}}]}}}}"
    )
}

const HTTP_LISTENER: &str = "port: 80, protocol: HTTP, hostname: a.test";

#[test]
fn a_set_is_served_only_if_the_gateway_allows_its_namespace() {
    let selector = |team| {
        format!(
            "allowedListeners: {{namespaces: {{from: Selector, selector: {{matchLabels: {{team: {team}}}}}}}}},"
        )
    };
    for (allowed, is_served) in [
        ("", false),
        ("allowedListeners: {},", false),
        ("allowedListeners: {namespaces: {from: Same}},", false),
        (&selector("other"), false),
        (&selector("backend"), true),
        ("allowedListeners: {namespaces: {from: All}},", true),
    ] {
        let cluster =
            Cluster::new(&(gateway_yaml(allowed) + &listener_set_yaml("app", "a", 2026, HTTP_LISTENER)));
        let expected = if is_served {
            (
                format!("Accepted Programmed; http: {HEALTHY_CONDITIONS} 1"),
                "app_one_8080",
            )
        } else {
            ("Accepted=NotAllowed Programmed=NotAllowed".to_owned(), "404")
        };
        assert_eq!(
            cluster.summarize_conditions_of("ListenerSet app/a"),
            expected.0,
            "{allowed}"
        );
        assert_eq!(
            cluster.simulate_request("infra_g_80", "a.test/"),
            expected.1,
            "{allowed}"
        );
        assert_eq!(
            cluster.simulate_request("infra_g_80", "own.test/"),
            "404",
            "{allowed}"
        );
        let attached = cluster.object("Gateway g")["status"]["attachedListenerSets"].as_u64();
        assert_eq!(attached, (!allowed.is_empty()).then_some(is_served.into()));
    }
}

#[test]
fn a_conflict_rejects_only_the_later_listener() {
    for (listener, reason) in [
        (HTTP_LISTENER, "HostnameConflict"),
        ("port: 80, protocol: HTTP, hostname: own.test", "HostnameConflict"),
        (
            "port: 80, protocol: HTTPS, hostname: b.test, tls: {certificateRefs: [{name: cert}]}",
            "ProtocolConflict",
        ),
        ("port: 80, protocol: TCP", "ProtocolConflict"),
    ] {
        let cluster = Cluster::new(
            &(gateway_allowing_all_sets()
                + &listener_set_yaml("web", "old", 2020, HTTP_LISTENER)
                + &listener_set_yaml("infra", "new", 2021, listener)),
        );
        let expected = format!(
            "Accepted=ListenersNotValid Programmed=ListenersNotValid; http: Accepted={reason} Programmed={reason}"
        );
        let told = cluster.summarize_conditions_of("ListenerSet new");
        assert!(told.starts_with(&expected), "{told}");
        assert_eq!(
            cluster.summarize_conditions_of("Gateway g"),
            format!("Accepted Programmed ResolvedRefs; http: {HEALTHY_CONDITIONS} 0")
        );
        assert_eq!(cluster.simulate_request("infra_g_80", "a.test/"), "web_one_8080");
        assert_eq!(cluster.simulate_request("infra_g_80", "own.test/"), "404");
        assert_valid_config(&cluster, listener);
    }
}

#[test]
fn a_set_needs_its_own_grant_for_a_certificate_in_another_namespace() {
    for (kind, is_served) in [("Gateway", false), ("ListenerSet", true)] {
        let grant = format!(
            "
- {{kind: ReferenceGrant, namespace: web, name: grant,
    spec: {{from: [{{group: gateway.networking.k8s.io, kind: {kind}, namespace: infra}}], to: [{{kind: Secret}}]}}}}"
        );
        let listener = "port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert, namespace: web}]}";
        let cluster = Cluster::new(
            &(gateway_allowing_all_sets() + &listener_set_yaml("infra", "a", 2026, listener) + &grant),
        );
        assert_eq!(
            cluster.simulate_request("infra_g_443", "a.test/") == "infra_one_8080",
            is_served
        );
        assert_eq!(
            cluster
                .summarize_conditions_of("ListenerSet a")
                .contains("RefNotPermitted"),
            !is_served
        );
    }
}

#[test]
fn limits_of_the_gateway_apply_to_its_sets_unless_they_name_a_section() {
    for (section, rules) in [("", 1), (", sectionName: http", 0)] {
        let policy = format!(
            "
- {{kind: LimitPolicy, name: p,
    spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: g{section}}}], rules: [{{windows: 5/minute}}]}}}}"
        );
        let cluster = Cluster::new(
            &(gateway_allowing_all_sets() + &listener_set_yaml("app", "a", 2026, HTTP_LISTENER) + &policy),
        );
        assert_eq!(
            json_array_items(&cluster.config_document["rules"]).len(),
            rules,
            "{section}"
        );
    }
}
