//! Route behavior that the core conformance tests do not cover.

use serde_json::json;

use crate::tests::{Cluster, json_array_items, json_to_text};

fn http_route_yaml(name: &str, spec: &str) -> String {
    format!("- {{kind: HTTPRoute, name: {name}, spec: {{{spec}}}}}\n")
}

#[test]
fn the_most_specific_listener_answers_alone() {
    // GatewayHTTPListenerIsolation, with the hostnames on the listeners, then on the routes as well.
    let hosts = [
        ("any", "", "bar.com"),
        ("wild", "*.example.com", "bar.example.com"),
        ("deep", "*.foo.example.com", "bar.foo.example.com"),
        ("name", "abc.foo.example.com", "abc.foo.example.com"),
    ];
    let listeners = hosts
        .map(|(name, host, _)| format!("{{name: {name}, port: 80, protocol: HTTP, hostname: '{host}'}}"));
    let gateway = format!(
        "- {{kind: Gateway, name: hosts, spec: {{gatewayClassName: weir, listeners: [{}]}}}}\n",
        listeners.join(", ")
    );
    for has_hostnames in [false, true] {
        let routes = hosts.map(|(name, _, _)| {
            let hostnames = if has_hostnames { "hostnames: [bar.com, '*.example.com', '*.foo.example.com', abc.foo.example.com]," } else { "" };
            http_route_yaml(name, &format!("parentRefs: [{{name: hosts, sectionName: {name}}}], {hostnames} rules: [{{matches: [{{path: {{value: /{name}}}}}], backendRefs: [{{name: one, port: 8080}}]}}]"))
        });
        let cluster = Cluster::new(&(gateway.clone() + &routes.concat()));
        for (listener, _, host) in hosts {
            for (route, _, _) in hosts {
                let expected = if route == listener {
                    "infra_one_8080"
                } else {
                    "404"
                };
                assert_eq!(
                    cluster.simulate_request("infra_hosts_80", &format!("{host}/{route}")),
                    expected,
                    "{host}/{route}"
                );
            }
        }
        crate::tests::assert_valid_config(&cluster, "isolation");
    }
}

#[test]
fn host_precedence_uses_the_route_hostname_before_intersection() {
    let gateway = "- {kind: Gateway, name: hosts, spec: {gatewayClassName: weir, listeners: [{name: a, port: 80, protocol: HTTP, hostname: a.example.com}, {name: b, port: 80, protocol: HTTP}]}}\n";
    let route = |name: &str, hostnames: &str, path: &str| {
        http_route_yaml(
            name,
            &format!(
                "parentRefs: [{{name: hosts}}], hostnames: [{hostnames}], rules: [{{matches: [{{path: {{value: {path}}}}}], backendRefs: [{{name: {name}, port: 8080}}]}}]"
            ),
        )
    };
    // A more specific hostname takes precedence over a longer path.
    let routes = route("one", "'*.com'", "/a/b")
        + &route("two", "'*.example.com'", "/a")
        + &route("three", "b.example.com", "/");
    let cluster = Cluster::new(&(gateway.to_owned() + &routes));
    assert_eq!(
        cluster.simulate_request("infra_hosts_80", "a.example.com/a/b"),
        "infra_two_8080"
    );
    assert_eq!(
        cluster.simulate_request("infra_hosts_80", "x.test.com/a/b"),
        "infra_one_8080"
    );
    assert_eq!(
        cluster.simulate_request("infra_hosts_80", "b.example.com/a/b"),
        "infra_three_8080"
    );
}

#[test]
fn the_older_route_wins_among_equal_matches() {
    let rules = |first: &str, second: &str| {
        format!(
            "parentRefs: [{{name: same}}], rules: [{{matches: [{{path: {{value: /%61/}}}}, {{path: {{value: /{first}}}}}], backendRefs: [{{name: {first}, port: 8080}}]}}, \
                 {{matches: [{{path: {{value: /a}}}}, {{path: {{value: /{first}/x}}}}], backendRefs: [{{name: {second}, port: 8080}}]}}]"
        )
    };
    let older = "- {kind: HTTPRoute, name: z, created: '2025-01-01T00:00:00Z', spec: {".to_owned()
        + &rules("one", "two")
        + "}}\n";
    let cluster = Cluster::new(&(older + &http_route_yaml("a", &rules("three", "two"))));
    assert_eq!(
        cluster.simulate_request("infra_same_80", "a.test/a/b"),
        "infra_one_8080"
    );
    assert_eq!(
        cluster.simulate_request("infra_same_80", "a.test/three"),
        "infra_three_8080"
    );
    assert_eq!(
        cluster.simulate_request("infra_same_80", "a.test/three/x"),
        "infra_two_8080"
    );
    // Unreachable matches are omitted, because the proxy would reject them.
    let matches = json_array_items(&cluster.config_document["routes"])
        .iter()
        .map(|route| json_array_items(&route["matches"]).len())
        .sum::<usize>();
    assert_eq!(matches, 5);
}

#[test]
fn an_unsupported_rule_returns_an_error_and_affects_no_other() {
    let rule = |path: &str, more: &str| {
        format!(
            "{{matches: [{{path: {{value: {path}}}}}], backendRefs: [{{name: one, port: 8080}}], {more}}}"
        )
    };
    for (more, answer, reason) in [
        (
            "filters: [{type: Newer, newer: {a: 1}}]",
            "500",
            "filter type Newer is not supported",
        ),
        (
            "filters: [{type: ExtensionRef, extensionRef: {group: a, kind: b, name: c}}]",
            "500",
            "filter type ExtensionRef supports only the kinds RoutePolicy",
        ),
        (
            "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Via, value: a}]}}]",
            "500",
            "header `via` is reserved by Weir",
        ),
        (
            "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Host, value: a}]}}]",
            "500",
            "URLRewrite",
        ),
        ("timeouts: {request: soon}", "500", "invalid duration `soon`"),
        // These rules have invalid matches, so the requests that they were meant for are unknown.
        (
            "matches: [{path: {type: Fuzzy, value: /broken}}]",
            "infra_two_8080",
            "match type `Fuzzy` is not supported",
        ),
        (
            "matches: [{path: {type: RegularExpression, value: '/broken('}}]",
            "infra_two_8080",
            "invalid regular expression",
        ),
        ("matches: 7", "infra_two_8080", "invalid type"),
    ] {
        let broken = if more.starts_with("matches") {
            format!("{{backendRefs: [{{name: one, port: 8080}}], {more}}}")
        } else {
            rule("/broken", more)
        };
        let rest = "{backendRefs: [{name: two, port: 8080}]}";
        let cluster = Cluster::new(&http_route_yaml(
            "a",
            &format!("parentRefs: [{{name: same}}], rules: [{broken}, {rest}]"),
        ));
        let refs = if more.contains("ExtensionRef") {
            "=InvalidKind"
        } else {
            ""
        };
        assert_eq!(
            cluster.summarize_conditions_of("HTTPRoute a"),
            format!("same: Accepted ResolvedRefs{refs} PartiallyInvalid(UnsupportedValue)"),
            "{more}"
        );
        let conditions = &cluster.object("HTTPRoute a")["status"]["parents"][0]["conditions"];
        let message = json_to_text(&conditions[2]["message"]);
        assert!(
            message.starts_with("Dropped Rule 0: ") && message.contains(reason),
            "{message}"
        );
        assert_eq!(
            cluster.simulate_request("infra_same_80", "a.test/broken"),
            answer,
            "{more}"
        );
        assert_eq!(
            cluster.simulate_request("infra_same_80", "a.test/"),
            "infra_two_8080",
            "{more}"
        );
        // Without another rule, the route is not accepted, and its requests are still refused.
        let cluster = Cluster::new(&http_route_yaml(
            "a",
            &format!("parentRefs: [{{name: same}}], rules: [{broken}]"),
        ));
        assert_eq!(
            cluster.summarize_conditions_of("HTTPRoute a"),
            format!("same: Accepted=UnsupportedValue ResolvedRefs{refs}"),
            "{more}"
        );
        let answer = if answer == "500" { "500" } else { "404" };
        assert_eq!(
            cluster.simulate_request("infra_same_80", "a.test/broken"),
            answer,
            "{more}"
        );
    }
}

#[test]
fn filters_become_the_equivalent_route_settings() {
    let rule = |filters: &str| {
        let spec = format!(
            "parentRefs: [{{name: same}}], rules: [{{matches: [{{path: {{value: /a}}}}], backendRefs: [{{name: one, port: 8080}}], timeouts: {{request: 1h30m, backendRequest: 99999h}}, filters: [{filters}]}}]"
        );
        let cluster = Cluster::new(&http_route_yaml("a", &spec));
        assert_eq!(
            cluster.summarize_conditions_of("HTTPRoute a"),
            "same: Accepted ResolvedRefs",
            "{filters}"
        );
        cluster.config_document["routes"][0].clone()
    };
    let route = rule(
        "{type: URLRewrite, urlRewrite: {hostname: b.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: ''}}}",
    );
    assert_eq!(route["rewrite"], json!({"host": "b.test", "prefix": "/"}));
    assert_eq!(
        (
            json_to_text(&route["total_timeout"]),
            json_to_text(&route["response_timeout"])
        ),
        ("1h 30m".to_owned(), "0s".to_owned())
    );
    let route = rule(
        "{type: RequestMirror, requestMirror: {backendRef: {name: two, port: 8080}, fraction: {numerator: 1, denominator: 3}}}, {type: RequestMirror, requestMirror: {backendRef: {name: three, port: 8080}}}",
    );
    let mirrors: Vec<_> = json_array_items(&route["mirror"])
        .iter()
        .map(|one| (json_to_text(&one["upstream"]), one["share"].as_f64()))
        .collect();
    assert_eq!(
        mirrors,
        [
            ("infra_two_8080".to_owned(), Some(0.333)),
            ("infra_three_8080".to_owned(), Some(1.0))
        ]
    );
    let route = rule(
        "{type: CORS, cors: {allowOrigins: ['https://www.foo.com', 'https://*.bar.com'], allowMethods: [GET, OPTIONS], allowHeaders: ['*'], allowCredentials: true, maxAge: 3600}}",
    );
    let expected = json!({"origins": ["https://www.foo.com", {"regex": r"https\:\/\/[^/:]+\.bar\.com"}], "methods": ["GET", "OPTIONS"], "credentials": true, "max_age": "3600s"});
    assert_eq!(route["cors"], expected);
    let route = rule(
        "{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 308, path: {type: ReplaceFullPath, replaceFullPath: /b}}}",
    );
    assert_eq!(
        route["redirect"],
        json!({"path": "/b", "scheme": "https", "status": 308})
    );
}

#[test]
fn grpc_calls_match_by_service_and_method() {
    let cluster = Cluster::new(
        "- {kind: GRPCRoute, name: a, spec: {parentRefs: [{name: same}], hostnames: [grpc.test], rules: [
    {matches: [{method: {service: shop.Cart, method: Add}}], backendRefs: [{name: one, port: 8080}]},
    {matches: [{method: {service: shop.Cart}}], backendRefs: [{name: two, port: 8080}]},
    {matches: [{method: {type: RegularExpression, service: 'shop\\.O.*'}}], backendRefs: [{name: missing, port: 8080}]}]}}
- {kind: HTTPRoute, name: b, spec: {parentRefs: [{name: same}], hostnames: ['*.test'], rules: [{backendRefs: [{name: three, port: 8080}]}]}}
- {kind: HTTPRoute, name: c, spec: {parentRefs: [{name: same}], hostnames: [other.test], rules: [{backendRefs: [{name: three, port: 8080}]}]}}",
    );
    for (path, answer) in [
        ("shop.Cart/Add", "infra_one_8080_h2"),
        ("shop.Cart/Get", "infra_two_8080_h2"),
        ("shop.Orders/Get", "503"),
        ("shop.Users/Get", "404"),
    ] {
        assert_eq!(
            cluster.simulate_request("infra_same_80", &format!("POST grpc.test/{path}")),
            answer,
            "{path}"
        );
    }
    // If routes of two kinds use the same host, the older route is accepted.
    assert_eq!(
        cluster.summarize_conditions_of("HTTPRoute b"),
        "same: Accepted=HostnameConflict ResolvedRefs"
    );
    assert_eq!(
        cluster.summarize_conditions_of("HTTPRoute c"),
        "same: Accepted ResolvedRefs"
    );
}

#[test]
fn the_status_of_other_controllers_is_preserved() {
    let theirs =
        json!({"parentRef": {"name": "theirs"}, "controllerName": "example.com/other", "conditions": []});
    let mut cluster = Cluster::new(&http_route_yaml("a", "parentRefs: [{name: same}], rules: []"));
    let mut route = cluster.object("HTTPRoute a").clone();
    let own = route["status"]["parents"][0].clone();
    let condition = json!({"type": "example.com/Seen", "status": "True"});
    let mut marked = own.clone();
    marked["conditions"]
        .as_array_mut()
        .unwrap()
        .insert(0, condition.clone());
    route["status"]["parents"] = json!([theirs, marked]);
    let name = crate::resources::Name::new("infra", "a");
    cluster.objects.insert(
        crate::resources::Kind::HttpRoute,
        name.clone(),
        route.clone().into(),
    );
    cluster.reconcile();
    assert_eq!(cluster.object("HTTPRoute a"), route);
    // When the route no longer has a parent that Weir manages, only Weir's status entry is removed.
    route["spec"]["parentRefs"] = json!([{"name": "theirs"}]);
    cluster
        .objects
        .insert(crate::resources::Kind::HttpRoute, name, route.into());
    cluster.reconcile();
    assert_eq!(
        cluster.object("HTTPRoute a")["status"]["parents"],
        json!([theirs])
    );
}

#[test]
fn the_oldest_backend_tls_policy_applies() {
    let authority = crate::tests::generate_cert_and_key(&["ca.test"]).0;
    let policy = |name: &str, created: &str, target: &str, ca: &str, hostname: &str| {
        json!({"kind": "BackendTLSPolicy", "name": name, "created": created, "spec": {
            "targetRefs": [{"group": "", "kind": "Service", "name": target}],
            "validation": {"caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": ca}], "hostname": hostname}}})
    };
    let objects = json!([
        {"kind": "ConfigMap", "name": "ca", "data": {"ca.crt": authority}},
        {"kind": "ConfigMap", "name": "empty", "data": {}},
        policy("b", "2025-01-01T00:00:00Z", "one", "ca", "older.test"),
        policy("a", "2026-01-01T00:00:00Z", "one", "ca", "younger.test"),
        policy("c", "2026-01-01T00:00:00Z", "two", "empty", "c.test"),
        policy("d", "2026-01-01T00:00:00Z", "three", "ca", "unused.test"),
    ]);
    let mut cluster = Cluster::new(&http_route_yaml(
        "a",
        "parentRefs: [{name: same}], rules: [{matches: [{path: {value: /one}}], backendRefs: [{name: one, port: 8080}]}, {matches: [{path: {value: /two}}], backendRefs: [{name: two, port: 8080}]}]",
    ));
    cluster.upsert_objects(&objects.to_string());
    cluster.reconcile();
    let tls = &cluster.config_document["upstreams"][0]["tls"];
    assert_eq!(
        (json_to_text(&tls["server_name"]), json_to_text(&tls["ca_file"])),
        ("older.test".to_owned(), authority)
    );
    assert_eq!(cluster.simulate_request("infra_same_80", "a.test/two"), "500");
    for (name, told) in [
        ("a", "same: Accepted=Conflicted ResolvedRefs"),
        ("b", "same: Accepted ResolvedRefs"),
        (
            "c",
            "same: Accepted=NoValidCACertificate ResolvedRefs=InvalidCACertificateRef",
        ),
        ("d", ""),
    ] {
        assert_eq!(
            cluster.summarize_conditions_of(&format!("BackendTLSPolicy {name}")),
            told,
            "{name}"
        );
    }
}
