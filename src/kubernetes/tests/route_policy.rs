//! `RoutePolicy`: its targets, its inheritance, and the routes that it closes.

use serde_json::{Value, json};
use weir_config::Config;

use super::Cluster;
use crate::resources::{Kind, Name};

const ROUTES_YAML: &str = "
- {kind: Gateway, name: g, spec: {gatewayClassName: weir, listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 81, protocol: HTTP}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: g}], rules: [
    {name: api, backendRefs: [{name: one, port: 8080}, {name: two, port: 8080, weight: 0}]},
    {name: docs, matches: [{path: {value: /docs}}], backendRefs: [{name: one, port: 8080}]}]}}
- {kind: GRPCRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}
";
const GATEWAY: &str = "Gateway, name: g";
const API_RULE: &str = "HTTPRoute, name: a, sectionName: api";
const INGRESS: &str = "Ingress, name: a";

fn ingress_yaml(metadata: &str, path: &str) -> String {
    format!(
        "- {{kind: Ingress, name: a, {metadata} spec: {{ingressClassName: weir, rules: [{{host: a.test, http: {{paths: [
    {{path: {path}, pathType: Prefix, backend: {{service: {{name: one, port: {{number: 8080}}}}}}}}]}}}}]}}}}\n"
    )
}

/// Creates a cluster with the policies `p0`, `p1` and so on, each from a target and its settings.
fn cluster_with(policies: &[(&str, &str)], others: &str) -> Cluster {
    let mut objects = ROUTES_YAML.to_owned() + &ingress_yaml("", "/") + others;
    for (index, (target, settings)) in policies.iter().enumerate() {
        let prefix = if *target == INGRESS { "" } else { "gateway." };
        objects += &format!(
            "- {{kind: RoutePolicy, name: p{index}, spec: {{targetRefs: [{{group: {prefix}networking.k8s.io, kind: {target}}}], {settings}}}}}\n"
        );
    }
    Cluster::new(&objects)
}

/// Describes both rules of the HTTPRoute, its second listener, the GRPCRoute and the Ingress.
fn access(cluster: &Cluster) -> String {
    [
        ("infra_g_80", "/"),
        ("infra_g_80", "/docs"),
        ("infra_g_81", "/"),
        ("infra_same_80", "/"),
        ("weir_ingress__80", "/shop"),
    ]
    .map(|(listener, path)| {
        match cluster
            .route_for(listener, &format!("a.test{path} scheme:https"))
            .unwrap()
        {
            route if route["respond"]["status"] == 503 => "503",
            route if route["auth"].is_null() && route["external_auth"].is_null() => "open",
            _ => "auth",
        }
    })
    .join(" ")
}

fn api_route(cluster: &Cluster) -> Value {
    cluster.route_for("infra_g_80", "a.test/").unwrap()
}

#[test]
fn a_policy_protects_exactly_its_targets_and_closes_them_if_it_is_invalid() {
    for (target, expected) in [
        (GATEWAY, "auth auth auth open open"),
        ("Gateway, name: g, sectionName: b", "open open auth open open"),
        ("HTTPRoute, name: a", "auth auth auth open open"),
        (API_RULE, "auth open auth open open"),
        ("GRPCRoute, name: a", "open open open auth open"),
        (INGRESS, "open open open open auth"),
    ] {
        for valid in [
            "auth: true",
            "externalAuth: {upstream: 'three:8080', copyHeaders: [x-user]}",
        ] {
            let cluster = cluster_with(&[(target, valid)], "");
            assert_eq!(access(&cluster), expected, "{target}");
            assert!(
                cluster
                    .summarize_conditions_of("RoutePolicy p0")
                    .ends_with(": Accepted Enforced")
            );
            // Both rules are open on the other listener.
            let open_rules = if target.ends_with("sectionName: b") { 2 } else { 0 };
            assert_eq!(cluster.events().len(), open_rules, "{target}");
        }
        for invalid in [
            "auth: {alow: 'group:paid'}",
            "auth: {allow: []}",
            "auth: {allow: null}",
            "cors: {origins: '*'}",
            "auth: null, llm: on",
            "llm: maybe",
            "readBody: many",
            "externalAuth: {upstream: 'gone:8080'}",
            "externalAuth: {upstream: 'app/one:8080'}",
            "externalAuth: {upstream: app_one_8080}",
        ] {
            let cluster = cluster_with(&[(target, invalid)], "");
            assert_eq!(
                access(&cluster),
                expected.replace("auth", "503"),
                "{target}: {invalid}"
            );
            assert!(
                cluster
                    .summarize_conditions_of("RoutePolicy p0")
                    .ends_with("Accepted=Invalid Enforced=Invalid")
            );
            let open_route = target.ends_with("sectionName: b").then_some("HTTPRoute infra/a");
            let reported: Vec<_> = open_route.into_iter().chain(["RoutePolicy infra/p0"]).collect();
            assert_eq!(cluster.unenforced(), reported);
        }
    }
}

#[test]
fn a_route_can_restrict_the_policy_of_its_gateway() {
    for (gateway, route, expected) in [
        ("off", "{from: jwt}", json!({"from": "jwt"})),
        ("{from: jwt}", "off", json!({"from": "jwt"})),
        (
            "{from: jwt, optionsPass: true, anonymous: guest}",
            "on",
            json!({"from": "jwt"}),
        ),
        ("on", "{from: bearer}", json!({"from": "bearer"})),
        (
            "on",
            "{from: 'header:X-Api-Key'}",
            json!({"from": "header:X-Api-Key"}),
        ),
        ("{from: [jwt, bearer]}", "{from: jwt}", json!({"from": "jwt"})),
        (
            "{from: [jwt, bearer], tokens: {claims: {a: x}}}",
            "{from: bearer}",
            json!({"from": "bearer", "tokens": {"claims": {"a": "x"}}}),
        ),
        ("on", "{allow: 'group:a'}", json!({"allow": "group:a"})),
        (
            "{allow: ['group:a', 'group:b']}",
            "{allow: 'group:a'}",
            json!({"allow": "group:a"}),
        ),
        (
            "{deny: 'group:a'}",
            "{deny: 'group:b'}",
            json!({"deny": ["group:a", "group:b"]}),
        ),
        (
            "{tokens: {claims: {a: x}}}",
            "{tokens: {claims: {b: z}}}",
            json!({"tokens": {"claims": {"a": "x", "b": "z"}}}),
        ),
    ] {
        let cluster = cluster_with(
            &[
                (API_RULE, &format!("auth: {route}")),
                (GATEWAY, &format!("auth: {gateway}")),
            ],
            "",
        );
        assert_eq!(api_route(&cluster)["auth"], expected, "{route} below {gateway}");
        assert!(!access(&cluster).contains("503"), "{route} below {gateway}");
    }
}

#[test]
fn a_route_that_would_weaken_the_policy_of_its_gateway_is_closed() {
    for (gateway, route) in [
        ("auth: on", "auth: {anonymous: guest}"),
        ("auth: on", "auth: {optionsPass: true}"),
        ("auth: {from: jwt}", "auth: {from: [jwt, bearer]}"),
        ("auth: on", "auth: {from: 'query:key'}"),
        (
            "auth: {from: [basic, bearer], eachKind: true}",
            "auth: {from: bearer}",
        ),
        (
            "auth: {anonymous: guest, hideCredentials: true}",
            "auth: {anonymous: guest, from: basic}",
        ),
        ("auth: {from: jwt}", "auth: {tokens: {verify: none}}"),
        (
            "auth: {tokens: {claims: {a: x}}}",
            "auth: {tokens: {claims: {a: [x, z]}}}",
        ),
        ("auth: {hideCredentials: true}", "auth: {hideCredentials: false}"),
        ("auth: {allow: 'group:a'}", "auth: {allow: 'group:b'}"),
        ("auth: on, llm: on", "llm: {includeUsage: false}"),
        (
            "auth: on, llm: {models: {small: one}}",
            "llm: {models: {large: one}}",
        ),
        (
            "externalAuth: {upstream: 'three:8080'}",
            "externalAuth: {upstream: 'two:8080'}",
        ),
    ] {
        let cluster = cluster_with(&[(API_RULE, route), (GATEWAY, gateway)], "");
        assert_eq!(
            access(&cluster),
            "503 auth 503 open open",
            "{route} below {gateway}"
        );
        assert_eq!(cluster.unenforced()[0], "RoutePolicy infra/p0");
    }
}

#[test]
fn the_remedy_for_a_conflict_works() {
    for (gateway, route, remedy, corrected) in [
        (
            "on",
            "{from: jwt}",
            "use some of `basic`, `bearer`, `header:x-api-key` and",
            "{from: basic}",
        ),
        (
            "{from: [basic, bearer], eachKind: true}",
            "{from: basic}",
            "use all of `basic`, `bearer` and",
            "{from: [bearer, basic]}",
        ),
        (
            "{allow: ['group:a', 'group:b']}",
            "{allow: 'group:c'}",
            "use only entries that the other policy has",
            "{allow: 'group:b'}",
        ),
        (
            "{from: jwt, tokens: {verify: [exp, nbf]}}",
            "{tokens: {verify: exp}}",
            "use the same value",
            "{tokens: {verify: [exp, nbf]}}",
        ),
        (
            "on",
            "{hideCredentials: true, optionsPass: true}",
            "remove it (",
            "{hideCredentials: true}",
        ),
    ] {
        let below_gateway = |auth| {
            let (gateway, route) = (format!("auth: {gateway}"), format!("auth: {auth}"));
            cluster_with(
                &[
                    (GATEWAY, &gateway),
                    ("HTTPRoute, name: a", "llm: on"),
                    (API_RULE, &route),
                ],
                "",
            )
        };
        let events = below_gateway(route).events().concat();
        assert!(
            events.contains(remedy) && events.contains("with RoutePolicy `infra/p0`"),
            "{events}"
        );
        assert_eq!(
            access(&below_gateway(corrected)),
            "auth auth auth open open",
            "{corrected}"
        );
    }
}

#[test]
fn a_policy_neither_replaces_nor_yields_to_plugins_and_annotations() {
    let plugin = "- {kind: KongPlugin, name: key, plugin: key-auth}
- {kind: IngressClass, namespace: '', name: nginx, spec: {controller: k8s.io/ingress-nginx}}\n";
    let auth_url = "nginx.ingress.kubernetes.io/auth-url: 'http://two.infra.svc:8080/'";
    for (annotation, settings, expected) in [
        ("konghq.com/plugins: key", "auth: on", "503"),
        ("konghq.com/plugins: key", "auth: off, llm: on", "auth"),
        (auth_url, "externalAuth: {upstream: 'three:8080'}", "503"),
        (auth_url, "externalAuth: off", "auth"),
        (
            "nginx.ingress.kubernetes.io/ssl-passthrough: 'true'",
            "auth: on",
            "503",
        ),
    ] {
        let others = ingress_yaml(&format!("annotations: {{{annotation}}},"), "/") + plugin;
        let mut cluster = cluster_with(
            &[(INGRESS, settings)],
            &others.replace("ingressClassName: weir", "ingressClassName: nginx"),
        );
        cluster.options.take_over.insert("nginx".to_owned());
        cluster.reconcile();
        assert_eq!(
            access(&cluster),
            format!("open open open open {expected}"),
            "{annotation}: {settings}"
        );
    }
}

#[test]
fn another_namespace_cannot_add_a_path_below_a_protected_ingress() {
    let newer = ingress_yaml("namespace: app, created: '2026-02-01T00:00:00Z',", "/shop");
    for (settings, upstream) in [("auth: on", "infra_one_8080"), ("auth: off", "app_one_8080")] {
        let cluster = cluster_with(&[(INGRESS, settings)], &newer);
        assert_eq!(
            cluster.simulate_request("weir_ingress__80", "a.test/shop"),
            upstream
        );
    }
}

#[test]
fn a_missing_section_closes_its_whole_target() {
    for target in [
        "HTTPRoute, name: a, sectionName: old",
        "Gateway, name: g, sectionName: old",
    ] {
        let cluster = cluster_with(&[(target, "auth: on")], "");
        assert_eq!(access(&cluster), "503 503 503 open open");
        assert!(cluster.events().concat().contains("has no section `old`"));
    }
}

#[test]
fn only_a_consumer_without_credentials_can_be_anonymous() {
    let consumers =
        json!([{"name": "guest"}, {"name": "acme", "keys": format!("sha256:{}", "1".repeat(64))}]);
    let file = json!({"node_id": "a", "kubernetes": {"enabled": true}, "consumers": consumers});
    for (name, expected) in [
        ("guest", "auth auth auth open open"),
        ("acme", "503 503 503 open open"),
    ] {
        let mut cluster = cluster_with(&[(GATEWAY, &format!("auth: {{anonymous: {name}}}"))], "");
        cluster.options.node_config = Some(Config::from_yaml("file", &file.to_string()).unwrap().into());
        cluster.reconcile();
        assert_eq!(access(&cluster), expected);
        assert_ne!(api_route(&cluster)["auth"]["anonymous"], "acme");
    }
}

#[test]
fn jwts_without_an_issuer_get_a_warning() {
    let events = cluster_with(&[(GATEWAY, "auth: {from: jwt}")], "").events();
    assert!(events.concat().contains("every JWT is rejected"), "{events:?}");
}

#[test]
fn models_name_the_backends_of_their_rule() {
    let cluster = cluster_with(
        &[(
            "HTTPRoute, name: a",
            "llm: {models: {smallModel: one, 'large*': 'two:8080'}}",
        )],
        "",
    );
    assert_eq!(
        api_route(&cluster)["llm"]["models"],
        json!({"smallModel": "infra_one_8080", "large*": "infra_two_8080"})
    );
    assert_eq!(access(&cluster), "open 503 open open open");
}

#[test]
fn a_node_that_cannot_list_policies_closes_only_their_targets() {
    let mut cluster = cluster_with(&[(GATEWAY, "auth: on"), (INGRESS, "auth: on")], "");
    cluster.objects.may_lack_route_policies = true;
    for (missing, expected) in [("p0", "503 503 503 open auth"), ("p1", "503 503 503 open 503")] {
        cluster
            .objects
            .remove(Kind::RoutePolicy, &Name::new("infra", missing));
        cluster.reconcile();
        assert_eq!(access(&cluster), expected);
    }
    for is_unlisted in [false, true] {
        cluster.objects.may_lack_route_policies = is_unlisted;
        cluster.reconcile();
        assert_eq!(access(&cluster), "open open open open open");
    }
}

#[test]
fn all_routes_of_the_file_is_reported_but_not_enforced() {
    let mut cluster = cluster_with(&[(GATEWAY, "auth: on"), (INGRESS, "auth: off")], "");
    for (auth, reported) in [("on", &["GRPCRoute infra/a"][..]), ("off", &[])] {
        let file = format!("{{node_id: a, kubernetes: {{enabled: true}}, all_routes: {{auth: {auth}}}}}");
        cluster.options.node_config = Some(Config::from_yaml("file", &file).unwrap().into());
        cluster.reconcile();
        assert_eq!(access(&cluster), "auth auth auth open open");
        assert_eq!(cluster.unenforced(), reported);
    }
}

#[test]
fn the_protection_of_other_ingress_controllers_is_reported() {
    for (annotation, reported) in [
        ("traefik.ingress.kubernetes.io/router.middlewares", 1),
        ("traefik.ingress.kubernetes.io/router.tls.options", 1),
        ("haproxy.org/auth-type", 1),
        ("traefik.ingress.kubernetes.io/router.priority", 0),
        ("example.com/author", 0),
    ] {
        let cluster = cluster_with(
            &[],
            &ingress_yaml(&format!("annotations: {{{annotation}: a}},"), "/"),
        );
        assert_eq!(cluster.unenforced().len(), reported, "{annotation}");
        assert_eq!(access(&cluster), "open open open open open");
    }
}
