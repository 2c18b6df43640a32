//! A `RoutePolicy` on a Gateway with several listeners: what it exempts, and which gaps are reported.

use super::Cluster;
use super::required_policy::{access_of, filter};
use crate::resources::{Kind, Name};

const GATEWAY_YAML: &str = "
- {kind: Gateway, name: g, spec: {gatewayClassName: weir, allowedListeners: {namespaces: {from: Same}}, listeners: [
    {name: http, port: 80, protocol: HTTP},
    {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]}}
- {kind: Service, name: cm-acme-http-solver-x1, spec: {ports: [{port: 8089}]}}
- {kind: KongPlugin, name: rewrite, plugin: request-transformer, config: {replace: {uri: /admin}}}
";
const CHALLENGE: &str = "a.test/.well-known/acme-challenge/token";
const SOLVER_RULE: &str = "matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: cm-acme-http-solver-x1, port: 8089}]";
const REDIRECT_RULE: &str = "filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]";
const APP_RULE: &str = "backendRefs: [{name: one, port: 8080}]";

fn route(name: &str, parents: &str, rule: &str) -> String {
    format!(
        "- {{kind: HTTPRoute, name: {name}, spec: {{parentRefs: [{parents}], hostnames: [a.test], rules: [{{{rule}}}]}}}}\n"
    )
}

fn policy(name: &str, target: &str, auth: &str) -> String {
    format!(
        "- {{kind: RoutePolicy, name: {name}, spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: {target}}}], auth: {auth}}}}}\n"
    )
}

fn cluster_with(objects: &[&str]) -> Cluster {
    Cluster::new(&(GATEWAY_YAML.to_owned() + &objects.concat()))
}

fn access(cluster: &Cluster, request: &str) -> String {
    ["infra_g_80", "infra_g_443"]
        .map(|listener| access_of(cluster, listener, request))
        .join(" ")
}

#[test]
fn a_policy_on_the_gateway_exempts_the_redirect_and_the_solver_on_plain_http() {
    let cluster = cluster_with(&[
        &policy("keys", "Gateway, name: g", "on"),
        "- {kind: LimitPolicy, name: plan, spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: g}], rules: [{by: consumer, windows: 5/minute}]}}\n",
        &route("redirect", "{name: g, sectionName: http}", REDIRECT_RULE),
        &route("solver", "{name: g}", SOLVER_RULE),
        &route("app", "{name: g, sectionName: https}", APP_RULE),
    ]);
    assert_eq!(access(&cluster, "a.test/"), "open auth");
    assert_eq!(access(&cluster, CHALLENGE), "open auth");
    let action = |request: &str| cluster.simulate_request("infra_g_80", request);
    assert_eq!(action(CHALLENGE), "infra_cm-acme-http-solver-x1_8089");
    assert_eq!(action(&format!("POST {CHALLENGE}")), action("a.test/"));
    assert_eq!(cluster.events(), [""; 0]);
    assert_eq!(cluster.unenforced(), [""; 0]);
}

#[test]
fn nothing_else_is_exempt() {
    let with_filter = |filter: &str| format!("{SOLVER_RULE}, filters: [{filter}]");
    let headers = "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-original-url, value: /admin}]}}";
    for rule in [
        SOLVER_RULE.replace("cm-acme-http-solver-x1, port: 8089", "one, port: 8080"),
        SOLVER_RULE.replace("8089}", "8089}, {name: one, port: 8080}"),
        SOLVER_RULE.replace("8089}", &format!("8089, filters: [{headers}]}}")),
        SOLVER_RULE.replace("Exact", "PathPrefix"),
        SOLVER_RULE.replace("token}}", "token}}, {path: {value: /admin}}"),
        with_filter(headers),
        with_filter(
            "{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /admin}}}",
        ),
        with_filter("{type: RequestMirror, requestMirror: {backendRef: {name: one, port: 8080}}}"),
        with_filter(
            "{type: ExtensionRef, extensionRef: {group: configuration.konghq.com, kind: KongPlugin, name: rewrite}}",
        ),
        with_filter(&filter("keys")),
        REDIRECT_RULE.replace("scheme: https", "hostname: b.test"),
    ] {
        let cluster = cluster_with(&[
            &policy("keys", "Gateway, name: g", "on"),
            &route("a", "{name: g}", &rule),
        ]);
        assert_eq!(access(&cluster, CHALLENGE), "auth auth", "{rule}");
    }
}

#[test]
fn a_rule_that_is_open_on_another_listener_is_reported_until_a_remedy_is_followed() {
    let listener_set = "- {kind: ListenerSet, name: s, spec: {parentRef: {name: g}, listeners: [
    {name: https, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}]}}\n";
    let on_https = policy("keys", "Gateway, name: g, sectionName: https", "on");
    let only_https = "{name: g, sectionName: https}";
    for (parents, others, gateway, port) in [
        ("{name: g}", "", "g", 80),
        ("{name: g, sectionName: https}, {name: same}", "", "same", 80),
        ("{kind: ListenerSet, name: s}", listener_set, "g", 443),
    ] {
        let objects = on_https.clone() + others + &route("a", parents, APP_RULE);
        let cluster = cluster_with(&[&objects]);
        assert_eq!(
            access_of(&cluster, &format!("infra_{gateway}_{port}"), "a.test/"),
            "open"
        );
        assert_eq!(cluster.unenforced(), ["HTTPRoute infra/a"], "{parents}");
        let expected = format!(
            "on port {port} of Gateway `infra/{gateway}`, although listener `https` of Gateway `infra/g`"
        );
        assert!(
            cluster.events().concat().contains(&expected),
            "{:?}",
            cluster.events()
        );
        for remedy in [
            policy("more", "HTTPRoute, name: a", "on"),
            policy("more", &format!("Gateway, name: {gateway}"), "on"),
            policy("more", &format!("Gateway, name: {gateway}"), "off"),
            route("a", only_https, APP_RULE),
        ] {
            assert_eq!(
                cluster_with(&[&objects, &remedy]).unenforced(),
                [""; 0],
                "{parents}: {remedy}"
            );
        }
    }
}

#[test]
fn rules_that_reach_no_application_or_no_protected_listener_are_not_reported() {
    let cluster = cluster_with(&[
        &policy("keys", "Gateway, name: g, sectionName: https", "on"),
        &route("redirect", "{name: g}", REDIRECT_RULE),
        &route("solver", "{name: g}", SOLVER_RULE),
        &route(
            "public",
            "{name: g, sectionName: http}",
            &format!("matches: [{{path: {{value: /docs}}}}], {APP_RULE}"),
        ),
    ]);
    assert_eq!(cluster.unenforced(), [""; 0]);
}

#[test]
fn a_host_keeps_its_policy_if_its_listener_loses_its_secret() {
    let mut cluster = cluster_with(&[
        "- {kind: Gateway, name: g, spec: {gatewayClassName: weir, listeners: [
    {name: any, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}},
    {name: own, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: own}]}}]}}\n",
        &policy("keys", "Gateway, name: g, sectionName: own", "on"),
        &route("a", "{name: g}", APP_RULE),
        &route("b", "{name: g}", APP_RULE).replace("a.test", "b.test"),
    ]);
    let hosts =
        |cluster: &Cluster| ["a.test/", "b.test/"].map(|request| access_of(cluster, "infra_g_443", request));
    assert_eq!(hosts(&cluster), ["auth", "open"]);
    let secret = cluster
        .objects
        .get(Kind::Secret, &Name::new("infra", "cert"))
        .unwrap()
        .clone();
    cluster
        .objects
        .insert(Kind::Secret, Name::new("infra", "own"), secret);
    cluster.reconcile();
    assert_eq!(hosts(&cluster), ["auth", "open"]);
}
