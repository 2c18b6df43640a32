//! Kong's annotations on routes and Services, and `ExtensionRef`: each takes effect or produces an Event.

use serde_json::{Value, json};

use crate::tests::{Cluster, json_array_items};

/// Returns a cluster with an `HTTPRoute` and an Ingress for `/api`. Both have the `route` annotations, and forward to a Service
/// with the `service` annotations.
fn cluster_with_annotations(route: &str, service: &str) -> Cluster {
    let prefixed = |text: &str| {
        let entries = text.split("; ").filter(|entry| !entry.is_empty());
        entries
            .map(|entry| format!("konghq.com/{entry}"))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let (route, service) = (prefixed(route), prefixed(service));
    Cluster::new(&format!(
        "
- {{kind: IngressClass, namespace: '', name: weir, spec: {{controller: weir-gateway.github.io/gateway}}}}
- {{kind: Service, name: api, annotations: {{{service}}}, spec: {{ports: [{{port: 80}}]}}}}
- {{kind: HTTPRoute, name: a, annotations: {{{route}}}, spec: {{parentRefs: [{{name: same}}],
    rules: [{{matches: [{{path: {{value: /api}}}}], backendRefs: [{{name: api, port: 80}}]}}]}}}}
- {{kind: Ingress, name: a, annotations: {{{route}}}, spec: {{ingressClassName: weir, rules: [{{http: {{paths: [
    {{path: /api, pathType: Prefix, backend: {{service: {{name: api, port: {{number: 80}}}}}}}}]}}}}]}}}}"
    ))
}

fn gateway_and_ingress_routes(cluster: &Cluster) -> [Value; 2] {
    ["http_infra_a_0", "ingress_infra_a_0-0"].map(|name| cluster.proxy_route_named(name))
}

#[test]
fn annotations_that_narrow_a_match_are_never_dropped() {
    for (annotations, matched, unmatched) in [
        ("methods: 'post, PUT'", "POST a.test/api", "GET a.test/api"),
        (
            "headers.x-plan: 'gold,a.b'",
            "a.test/api x-plan:GOLD",
            "a.test/api x-plan:axb",
        ),
        (
            "headers.x-plan: 'a,b;c'; headers-separator: ';'",
            "a.test/api x-plan:a,b",
            "a.test/api x-plan:a",
        ),
        (
            "headers.x-plan: '~*^v[0-9]'",
            "a.test/api x-plan:v2-beta",
            "a.test/api x-plan:av2",
        ),
        ("snis: a.test", "a.test/api", "b.test/api"),
        ("host-aliases: a.test", "a.test/api", "b.test/api"),
    ] {
        let cluster = cluster_with_annotations(annotations, "");
        for listener in ["infra_same_80", "weir_ingress__80"] {
            assert_eq!(
                cluster.simulate_request(listener, unmatched),
                "404",
                "{annotations}"
            );
            assert_eq!(
                cluster.simulate_request(listener, matched),
                "infra_api_80",
                "{annotations}"
            );
        }
    }
}

#[test]
fn an_unusable_match_annotation_closes_the_rule_instead_of_exposing_another_route() {
    let methods: Vec<_> = (0..65).map(|number| format!("M{number}")).collect();
    for annotation in [
        "methods: 'GET;POST'",
        "methods: 'NO SUCH'",
        "methods: ','",
        &format!("methods: '{}'", methods.join(",")),
        "headers.x-a: '~*(?!x)'",
        "headers.x-a: '~*a)|(b'",
        "headers.host: a.test",
        "snis: 'not a name'",
        "host-aliases: 'not a name'",
    ] {
        let mut cluster = cluster_with_annotations(annotation, "");
        cluster.upsert_objects(
            "
- {kind: HTTPRoute, name: open, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: Ingress, name: open, spec: {ingressClassName: weir, defaultBackend: {service: {name: one, port: {number: 8080}}}}}",
        );
        cluster.reconcile();
        for listener in ["infra_same_80", "weir_ingress__80"] {
            assert_eq!(
                cluster.simulate_request(listener, "a.test/api"),
                "503",
                "{annotation}"
            );
            assert_eq!(
                cluster.simulate_request(listener, "a.test/"),
                "infra_one_8080",
                "{annotation}"
            );
        }
        let events = cluster.events();
        for object in ["HTTPRoute infra/a", "Ingress infra/a"] {
            let is_reported = |event: &String| event.starts_with(object) && event.contains("503");
            assert!(events.iter().any(is_reported), "{annotation}: {events:?}");
        }
    }
}

#[test]
fn annotations_are_intersected_with_the_conditions_of_a_rule() {
    let admin = "{headers: [{name: X-Role, value: admin}]}";
    let pattern = "{headers: [{name: x-role, type: RegularExpression, value: 'a.*'}]}";
    let (roles, served) = ("headers.x-role: 'user,admin'", "infra_one_8080");
    for (annotation, matches, request, expected) in [
        (roles, admin, "a.test/ x-role:admin", served),
        (roles, admin, "a.test/ x-role:user", "404"),
        (roles, admin, "a.test/ x-role:ADMIN", "404"),
        (roles, pattern, "a.test/ x-role:user", "404"),
        (roles, pattern, "a.test/ x-role:admin", "503"),
        ("headers.x-role: user", admin, "a.test/ x-role:user", "404"),
        ("headers.x-role: user", admin, "a.test/ x-role:admin", "503"),
        ("methods: 'GET,POST'", "{method: POST}", "POST a.test/", served),
        ("methods: 'GET,POST'", "{method: POST}", "GET a.test/", "404"),
        (
            "methods: GET",
            "{method: POST}, {method: GET}",
            "POST a.test/",
            "404",
        ),
        ("methods: 'GET,get'", "{method: GET}, {}", "GET a.test/", served),
        ("methods: GET", "{method: POST}", "POST a.test/", "503"),
        ("snis: b.test", "{}", "a.test/", "503"),
    ] {
        let cluster = Cluster::new(&format!(
            "- {{kind: HTTPRoute, name: a, annotations: {{konghq.com/{annotation}}}, spec: {{parentRefs: [{{name: same}}], hostnames: [a.test],
    rules: [{{matches: [{matches}], backendRefs: [{{name: one, port: 8080}}]}},
        {{matches: [{{path: {{value: /other}}}}], backendRefs: [{{name: one, port: 8080}}]}}]}}}}"
        ));
        assert_eq!(
            cluster.simulate_request("infra_same_80", request),
            expected,
            "{annotation}: {request}"
        );
        let is_reported = cluster.events().iter().any(|event| event.contains("503"));
        assert!(is_reported || expected != "503", "{annotation}");
    }
}

#[test]
fn an_https_only_route_rejects_or_redirects_plain_http() {
    for (annotations, pointer, status) in [
        ("protocols: https", "/respond/status", 426),
        (
            "protocols: https; https-redirect-status-code: '308'",
            "/redirect/status",
            308,
        ),
    ] {
        let cluster = cluster_with_annotations(annotations, "");
        for name in ["http_infra_a_0_https", "ingress_infra_a_0-0-https"] {
            let route = cluster.proxy_route_named(name);
            assert_eq!(
                (route.pointer(pointer), &route["matches"][0]["scheme"]),
                (Some(&json!(status)), &json!("http"))
            );
        }
    }
    let both = cluster_with_annotations("protocols: 'http,https'; https-redirect-status-code: '308'", "");
    assert_eq!(json_array_items(&both.config_document["routes"]).len(), 2);
}

#[test]
fn a_service_specifies_its_path_and_host_header() {
    for (route, service, expected) in [
        ("", "path: /base/", json!({"prefix": "/base/api"})),
        ("strip-path: 'true'", "path: /base", json!({"prefix": "/base"})),
        (
            "preserve-host: 'false'",
            "host-header: inner.test",
            json!({"host": "inner.test"}),
        ),
        ("", "host-header: inner.test", Value::Null),
    ] {
        let cluster = cluster_with_annotations(route, service);
        assert_eq!(
            gateway_and_ingress_routes(&cluster).map(|route| route["rewrite"].clone()),
            [expected.clone(), expected]
        );
        assert_eq!(cluster.events(), [""; 0]);
    }
}

#[test]
fn a_service_specifies_its_protocol_timeouts_and_retries() {
    for (service, pointer, expected) in [
        (
            "protocol: https",
            "/tls/insecure_accept_any_certificate",
            Some(json!(true)),
        ),
        (
            "protocol: https; tls-verify: 'true'",
            "/tls",
            Some(json!({"server_name": "api.infra.svc"})),
        ),
        ("protocol: grpc", "/protocol", Some(json!("h2"))),
        (
            "connect-timeout: '1500'",
            "/connect_timeout",
            Some(json!("1500ms")),
        ),
        ("read-timeout: '2000'", "/response_timeout", Some(json!("2000ms"))),
        ("retries: '0'", "/retries/tries", Some(json!(1))),
        ("protocol: https; client-cert: cert", "/tls/key", None),
    ] {
        let cluster = cluster_with_annotations("", service);
        let found = cluster.config_document["upstreams"][0]
            .pointer(pointer)
            .expect(service);
        assert!(
            expected.is_none_or(|expected| *found == expected),
            "{service}: {found}"
        );
        assert_eq!(cluster.events(), [""; 0], "{service}");
    }
}

#[test]
fn a_service_that_cannot_be_called_as_specified_is_not_called() {
    for service in [
        "protocol: tcp",
        "protocol: https; client-cert: gone",
        "protocol: https; tls-verify: 'true'; ca-certificates-secrets: cert",
        "protocol: https; tls-verify: 'true'; ca-certificates-configmaps: gone",
    ] {
        let statuses = gateway_and_ingress_routes(&cluster_with_annotations("", service))
            .map(|route| route["respond"]["status"].clone());
        assert_eq!(statuses, [500, 503], "{service}");
    }
}

#[test]
fn an_annotation_without_effect_produces_an_event() {
    for annotation in [
        "override: a",
        "path-handling: v1",
        "regex-priority: '5'",
        "request-buffering: 'true'",
        "protocols: http",
        "newer: a",
    ] {
        assert_eq!(
            cluster_with_annotations(annotation, "").events().len(),
            2,
            "{annotation}"
        );
    }
    for annotation in [
        "upstream-policy: a",
        "write-timeout: '1'",
        "tls-verify-depth: '1'",
        "retries: '99'",
        "path: a",
    ] {
        let events = cluster_with_annotations("", annotation).events();
        assert!(
            matches!(&events[..], [event] if event.starts_with("Service infra/api")),
            "{events:?}"
        );
    }
}

#[test]
fn an_extension_ref_attaches_a_plugin_to_one_rule() {
    let rule = |path: &str, plugin: &str| {
        format!(
            "{{name: {path}, matches: [{{path: {{value: /{path}}}}}], backendRefs: [{{name: one, port: 8080}}],
    filters: [{{type: ExtensionRef, extensionRef: {{group: configuration.konghq.com, kind: KongPlugin, name: {plugin}}}}}]}}"
        )
    };
    let cluster = Cluster::new(&format!(
        "
- {{kind: KongPlugin, name: five, plugin: rate-limiting, config: {{minute: 5}}}}
- {{kind: HTTPRoute, name: a, spec: {{parentRefs: [{{name: same}}], rules: [{}, {}, {{backendRefs: [{{name: one, port: 8080}}]}}]}}}}",
        rule("limited", "five"),
        rule("closed", "gone"),
    ));
    assert_eq!(
        cluster.config_document["rules"][0]["route"],
        json!(["http_infra_a_limited"])
    );
    assert_eq!(cluster.simulate_request("infra_same_80", "a.test/closed"), "503");
    assert_eq!(
        cluster.simulate_request("infra_same_80", "a.test/"),
        "infra_one_8080"
    );
}
