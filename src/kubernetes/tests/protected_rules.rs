//! The requests of a protected rule never reach a broader route, whichever part of the rule is invalid.

use serde_json::{Value, json};

use super::Cluster;
use super::ingress::nginx::HTTP_LISTENER;
use super::required_policy::{access_of, filter};
use crate::resources::{Kind, Name};

const BACKEND: &str = "backendRefs: [{name: one, port: 8080}]";
const INVALID_PATH: &str = "matches: [{path: {type: RegularExpression, value: '/admin(?!/public).*'}}]";
const KEYS: &str = "- {kind: RoutePolicy, name: keys, spec: {auth: on}}";
const PLUGIN: &str = "- {kind: KongPlugin, name: keys, plugin: key-auth}";
const LIMIT: &str = "- {kind: KongPlugin, name: keys, plugin: rate-limiting, config: {hour: 5}}";
const SERVICE_WITH_PLUGIN: &str =
    "- {kind: Service, name: one, annotations: {konghq.com/plugins: keys}, spec: {ports: [{port: 8080}]}}";

/// Returns a cluster with an older public route for all paths, and the route `admin` with one `rule`.
fn cluster_with(kind: &str, annotations: &str, rule: &str, others: &str) -> Cluster {
    Cluster::new(&format!(
        "- {{kind: {kind}, name: site, created: '2025-01-01T00:00:00Z', spec: {{parentRefs: [{{name: same}}], rules: [
    {{backendRefs: [{{name: two, port: 8080}}]}}]}}}}
- {{kind: {kind}, name: admin, annotations: {{{annotations}}}, spec: {{parentRefs: [{{name: same}}], rules: [
    {{name: main, {BACKEND}, {rule}}}]}}}}\n{others}"
    ))
}

fn access(cluster: &Cluster, request: &str) -> String {
    access_of(cluster, "infra_same_80", request)
}

fn is_reported(cluster: &Cluster) -> bool {
    cluster
        .unenforced()
        .iter()
        .any(|one| one.ends_with("infra/admin"))
}

#[test]
fn each_invalid_part_closes_the_rule_and_no_other_path() {
    for (part, request) in [
        (INVALID_PATH, "/admin/users"),
        (
            "matches: [{path: {type: RegularExpression, value: '(?i)/admin('}}]",
            "/ADMIN",
        ),
        ("matches: [{path: {type: Fuzzy, value: /admin}}]", "/admin"),
        (
            "matches: [{path: {value: /admin}}, {path: {value: /a%5Cb}}]",
            "/admin",
        ),
        ("matches: [{path: {value: /admin}}, {method: TRACE}]", "/admin"),
        (
            "matches: [{headers: [{name: role, type: RegularExpression, value: '('}]}]",
            "/ role:a",
        ),
        (
            "matches: [{queryParams: [{name: role, type: Fuzzy, value: a}]}]",
            "/?role=a",
        ),
        (
            "matches: [{path: {value: /admin}, headers: [{name: Host, value: a.test}]}]",
            "/admin",
        ),
        (
            "matches: [{path: {value: /admin}}], timeouts: {request: soon}",
            "/admin",
        ),
        ("matches: [{path: {value: /admin}}], timeouts: 7", "/admin"),
    ] {
        let cluster = cluster_with(
            "HTTPRoute",
            "",
            &format!("{part}, filters: [{}]", filter("keys")),
            KEYS,
        );
        assert_eq!(access(&cluster, &format!("a.test{request}")), "500", "{part}");
        assert_eq!(access(&cluster, "a.test/shop"), "open", "{part}");
        assert!(is_reported(&cluster), "{part}");
    }
}

#[test]
fn only_a_protected_rule_keeps_the_requests_of_an_invalid_match() {
    let policy = |kind, settings| {
        let target = "{group: gateway.networking.k8s.io, kind: HTTPRoute, name: admin, sectionName: main}";
        format!("- {{kind: {kind}, name: keys, spec: {{targetRefs: [{target}], {settings}}}}}")
    };
    let plugin =
        "{type: ExtensionRef, extensionRef: {group: configuration.konghq.com, kind: KongPlugin, name: keys}}";
    let required = filter("keys");
    let transformer =
        |config| PLUGIN.replace("key-auth", &format!("response-transformer, config: {{{config}}}"));
    for (annotations, filters, others, is_protected) in [
        ("", &*required, String::new(), true),
        ("", &*required, KEYS.replace("auth: on", "auth: off"), false),
        ("", "{type: ExternalAuth}", String::new(), true),
        ("", "7", String::new(), true),
        ("", "", policy("RoutePolicy", "auth: on"), true),
        (
            "",
            "",
            policy("LimitPolicy", "rules: [{windows: 5/minute, deny: [10.0.0.0/8]}]"),
            true,
        ),
        (
            "",
            "",
            policy("LimitPolicy", "rules: [{windows: 5/minute}]"),
            false,
        ),
        ("", plugin, PLUGIN.to_owned(), true),
        ("konghq.com/plugins: keys", "", PLUGIN.to_owned(), true),
        (
            "konghq.com/plugins: keys",
            "",
            PLUGIN.replace("key-auth", "cors"),
            false,
        ),
        ("", "", format!("{PLUGIN}\n{SERVICE_WITH_PLUGIN}"), true),
        ("konghq.com/plugins: keys", "", LIMIT.to_owned(), false),
        ("", plugin, LIMIT.to_owned(), false),
        ("", "", format!("{LIMIT}\n{SERVICE_WITH_PLUGIN}"), false),
        ("konghq.com/plugins: 'keys, missing'", "", LIMIT.to_owned(), true),
        ("", plugin, PLUGIN.replace("key-auth", "unknown"), true),
        (
            "",
            plugin,
            transformer("add: {headers: ['a:b']}, remove: {headers: []}"),
            false,
        ),
        ("", plugin, transformer("remove: {headers: [a]}"), true),
    ] {
        let rule = format!("{INVALID_PATH}, filters: [{filters}]");
        let cluster = cluster_with("HTTPRoute", annotations, &rule, &others);
        let expected = if is_protected { "500" } else { "open" };
        assert_eq!(access(&cluster, "a.test/admin"), expected, "{filters} {others}");
        assert_eq!(is_reported(&cluster), is_protected, "{filters} {others}");
    }
}

#[test]
fn an_invalid_grpc_method_closes_only_its_service() {
    let matches = "matches: [{method: {type: RegularExpression, service: admin, method: '(?!List).*'}}]";
    let cluster = cluster_with(
        "GRPCRoute",
        "",
        &format!("{matches}, filters: [{}]", filter("keys")),
        KEYS,
    );
    assert_eq!(access(&cluster, "POST a.test/admin/Delete"), "503");
    assert_eq!(access(&cluster, "POST a.test/shop/Buy"), "open");
}

#[test]
fn an_invalid_annotation_of_kong_keeps_the_precedence_of_its_rule() {
    let annotations = "konghq.com/plugins: keys, konghq.com/headers.role: '~*('";
    let cluster = cluster_with("HTTPRoute", annotations, "matches: []", PLUGIN);
    assert_eq!(access(&cluster, "a.test/ role:admin"), "503");
    assert_eq!(access(&cluster, "a.test/"), "open");
}

#[test]
fn an_invalid_ingress_path_is_closed_if_its_service_or_a_deny_list_protects_it() {
    let path = |path, service| json!({"path": path, "pathType": "Prefix", "backend": {"service": {"name": service, "port": {"number": 8080}}}});
    let paths = json!([path("/", "two"), path("/~/admin(?!/public)", "one")]);
    let deny = "- {kind: LimitPolicy, name: deny, spec: {rules: [{windows: 5/minute, deny: [10.0.0.0/8]}], targetRefs: [
    {group: networking.k8s.io, kind: Ingress, name: admin}]}}";
    for (others, expected) in [
        (&*format!("{PLUGIN}\n{SERVICE_WITH_PLUGIN}"), "503"),
        (&*format!("{LIMIT}\n{SERVICE_WITH_PLUGIN}"), "open"),
        (deny, "503"),
        ("", "open"),
    ] {
        let cluster = Cluster::new(&format!(
            "- {{kind: IngressClass, namespace: '', name: weir, spec: {{controller: weir-gateway.github.io/gateway}}}}
- {{kind: Ingress, name: admin, spec: {{ingressClassName: weir, rules: [{{http: {{paths: {paths}}}}}]}}}}\n{others}"
        ));
        assert_eq!(
            access_of(&cluster, HTTP_LISTENER, "a.test/admin"),
            expected,
            "{others}"
        );
        assert_eq!(access_of(&cluster, HTTP_LISTENER, "a.test/shop"), "open");
        assert_eq!(is_reported(&cluster), expected != "open");
    }
}

#[test]
fn a_protected_route_without_a_listener_or_host_is_reported() {
    for spec in [
        "parentRefs: [{name: same, sectionName: htpp}]",
        "parentRefs: [{name: same}], hostnames: [a.test, 192.0.2.1]",
    ] {
        for filters in [filter("keys"), String::new()] {
            let cluster = Cluster::new(&format!(
                "- {{kind: HTTPRoute, name: admin, spec: {{{spec}, rules: [{{{BACKEND}, filters: [{filters}]}}]}}}}\n{KEYS}"
            ));
            assert_eq!(is_reported(&cluster), !filters.is_empty(), "{spec}");
        }
    }
}

#[test]
fn a_protected_rule_without_room_closes_the_broader_route() {
    let mut cluster = cluster_with("HTTPRoute", "", "matches: []", KEYS);
    // This rule alone has more combinations of host and match than the table.
    let hosts: Value = (0..1600).map(|number| format!("h{number}.test")).collect();
    let matches: Value = (0..64)
        .map(|number| json!({"path": {"value": format!("/{number}")}}))
        .collect();
    cluster.upsert_objects(&format!(
        "- {{kind: HTTPRoute, name: admin, spec: {{parentRefs: [{{name: same}}], hostnames: {hosts}, rules: [
    {{{BACKEND}, matches: {matches}, filters: [{}]}}]}}}}",
        filter("keys")
    ));
    cluster.reconcile();
    assert_eq!(access(&cluster, "h0.test/0"), "503");
    assert!(is_reported(&cluster));
}

#[test]
fn a_closed_route_or_gateway_keeps_its_requests() {
    for (kind, name, rest) in [(Kind::HttpRoute, "admin", "open"), (Kind::Gateway, "same", "503")] {
        let mut cluster = cluster_with("HTTPRoute", "", "matches: [{path: {value: /admin}}]", "");
        assert!(cluster.objects.close(kind, Name::new("infra", name)));
        cluster.reconcile();
        assert_eq!(access(&cluster, "a.test/admin"), "503");
        assert_eq!(access(&cluster, "a.test/shop"), rest);
    }
}
