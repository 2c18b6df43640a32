//! The core conformance tests for `GatewayClass` and `Gateway`, with objects modeled on those of the suite.

use serde_json::json;

use crate::tests::{Cluster, ConformanceCase, assert_conformance_cases, json_array_items, json_to_text};

#[test]
fn listener_statuses_are_as_the_conformance_suite_expects() {
    assert_conformance_cases(&[
        ConformanceCase {
            name: "GatewayInvalidRouteKind",
            objects_yaml: "
- {kind: Gateway, name: none, spec: {gatewayClassName: weir, listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: InvalidRoute}]}}]}}
- {kind: Gateway, name: some, spec: {gatewayClassName: weir, listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: InvalidRoute}, {kind: HTTPRoute}]}}]}}",
            expected_conditions: &[
                (
                    "Gateway none",
                    "Accepted Programmed=Invalid ResolvedRefs=ListenersNotResolved; \
                     http: Accepted Programmed=Invalid ResolvedRefs=InvalidRouteKinds [] 0",
                ),
                (
                    "Gateway some",
                    "Accepted Programmed ResolvedRefs=ListenersNotResolved; \
                     http: Accepted Programmed ResolvedRefs=InvalidRouteKinds [HTTPRoute] 0",
                ),
            ],
            expected_request_outcomes: &[],
        },
        ConformanceCase {
            name: "GatewayListenerUnsupportedProtocol",
            objects_yaml: "
- {kind: Gateway, name: none, spec: {gatewayClassName: weir, listeners: [{name: invalid, port: 1111, protocol: INVALID}]}}
- {kind: Gateway, name: some, spec: {gatewayClassName: weir, listeners: [{name: http, port: 80, protocol: HTTP}, {name: invalid, port: 1111, protocol: INVALID}]}}",
            expected_conditions: &[
                (
                    "Gateway none",
                    "Accepted=ListenersNotValid Programmed=Invalid ResolvedRefs; \
                     invalid: Accepted=UnsupportedProtocol Programmed=Invalid ResolvedRefs [] 0",
                ),
                (
                    "Gateway some",
                    "Accepted(ListenersNotValid) Programmed ResolvedRefs; \
                     http: Accepted Programmed ResolvedRefs [HTTPRoute GRPCRoute] 0; \
                     invalid: Accepted=UnsupportedProtocol Programmed=Invalid ResolvedRefs [] 0",
                ),
            ],
            expected_request_outcomes: &[],
        },
        ConformanceCase {
            name: "GatewayWithAttachedRoutes",
            objects_yaml: "
- {kind: Gateway, name: two, spec: {gatewayClassName: weir, listeners: [{name: http, port: 80, protocol: HTTP, hostname: foo.example.com,
    allowedRoutes: {kinds: [{kind: HTTPRoute}], namespaces: {from: Selector, selector: {matchLabels: {kubernetes.io/metadata.name: infra}}}}}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: two}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: b, spec: {parentRefs: [{name: two}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: c, spec: {parentRefs: [{name: two}], hostnames: [not-accepted.test.com], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: Gateway, name: unresolved, spec: {gatewayClassName: weir, listeners: [{name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: does-not-exist}]}}]}}
- {kind: HTTPRoute, name: d, spec: {parentRefs: [{name: unresolved, sectionName: tls}], rules: [{backendRefs: [{name: does-not-exist, port: 8080}]}]}}",
            expected_conditions: &[
                (
                    "Gateway two",
                    "Accepted Programmed ResolvedRefs; http: Accepted Programmed ResolvedRefs [HTTPRoute] 2",
                ),
                ("HTTPRoute c", "two: Accepted=NoMatchingListenerHostname ResolvedRefs"),
                (
                    "Gateway unresolved",
                    "Accepted Programmed=Invalid ResolvedRefs=ListenersNotResolved; \
                     tls: Accepted Programmed=Invalid ResolvedRefs=InvalidCertificateRef [HTTPRoute GRPCRoute] 1",
                ),
                ("HTTPRoute d", "unresolved: Accepted ResolvedRefs=BackendNotFound"),
            ],
            expected_request_outcomes: &[],
        },
    ]);
}

#[test]
fn certificates_are_resolved_as_the_conformance_suite_expects() {
    const HTTPS: &str = "[HTTPRoute GRPCRoute] 0";
    let gateway = |reference: &str| {
        format!(
            "- {{kind: Gateway, name: a, spec: {{gatewayClassName: weir, listeners: [{{name: https, port: 443, protocol: HTTPS, tls: {{certificateRefs: [{reference}]}}}}]}}}}\n"
        )
    };
    let grant = |namespace: &str, from: &str, to: &str| {
        let name = format!("{from}{to}").replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        format!(
            "- {{kind: ReferenceGrant, namespace: {namespace}, name: a{name}, spec: {{from: [{from}], to: [{to}]}}}}\n"
        )
    };
    let from = "{group: gateway.networking.k8s.io, kind: Gateway, namespace: infra}";
    let web = "{name: cert, namespace: web}";
    let malformed =
        "- {kind: Secret, name: malformed, data: {tls.crt: SGVsbG8gd29ybGQK, tls.key: SGVsbG8gd29ybGQK}}\n";
    for (name, objects, told) in [
        (
            "GatewayInvalidTLSConfiguration",
            gateway("{name: nonexistent}"),
            Some("InvalidCertificateRef"),
        ),
        (
            "GatewayInvalidTLSConfiguration",
            gateway("{group: wrong.io, name: cert}"),
            Some("InvalidCertificateRef"),
        ),
        (
            "GatewayInvalidTLSConfiguration",
            gateway("{kind: WrongKind, name: cert}"),
            Some("InvalidCertificateRef"),
        ),
        (
            "GatewayInvalidTLSConfiguration",
            gateway("{name: malformed}") + malformed,
            Some("InvalidCertificateRef"),
        ),
        (
            "GatewaySecretMissingReferenceGrant",
            gateway(web),
            Some("RefNotPermitted"),
        ),
        (
            "GatewaySecretInvalidReferenceGrant",
            gateway(web)
                + &grant("app", from, "{kind: Secret, name: cert}")
                + &grant(
                    "web",
                    "{group: other, kind: Gateway, namespace: infra}",
                    "{kind: Secret, name: cert}",
                )
                + &grant("web", from, "{kind: Service, name: cert}")
                + &grant("web", from, "{kind: Secret, name: other}"),
            Some("RefNotPermitted"),
        ),
        (
            "GatewaySecretReferenceGrantAllInNamespace",
            gateway(web) + &grant("web", from, "{kind: Secret}"),
            None,
        ),
        (
            "GatewaySecretReferenceGrantSpecific",
            gateway(web) + &grant("web", from, "{kind: Secret, name: cert}"),
            None,
        ),
    ] {
        let cluster = Cluster::new(&objects);
        let expected = match told {
            Some(reason) => format!(
                "Accepted Programmed=Invalid ResolvedRefs=ListenersNotResolved; https: Accepted Programmed=Invalid ResolvedRefs={reason} {HTTPS}"
            ),
            None => {
                format!("Accepted Programmed ResolvedRefs; https: Accepted Programmed ResolvedRefs {HTTPS}")
            }
        };
        assert_eq!(
            cluster.summarize_conditions_of("Gateway a"),
            expected,
            "{name}: {objects}"
        );
    }
}

#[test]
fn listeners_come_and_go_with_their_gateway() {
    // Modeled on the conformance tests GatewayModifyListeners and GatewayObservedGenerationBump.
    let gateway = |listeners: &str| {
        format!("- {{kind: Gateway, name: a, spec: {{gatewayClassName: weir, listeners: [{listeners}]}}}}\n")
    };
    let https = "{name: https, port: 443, protocol: HTTPS, hostname: secure.test.com, tls: {certificateRefs: [{name: cert}]}}";
    let http = "{name: http, port: 80, protocol: HTTP, hostname: data.test.com}";
    let route = "- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: a}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}";
    let mut cluster = Cluster::new(&(gateway(https) + route));
    assert_eq!(
        cluster.simulate_request("infra_a_443", "secure.test.com/"),
        "infra_one_8080"
    );
    let pod_port = |cluster: &Cluster, name: &str| {
        let listen = json_array_items(&cluster.config_document["listen"]);
        let found = listen.iter().find(|one| json_to_text(&one["name"]) == name);
        found.map(|one| json_to_text(&one["address"]))
    };
    let before = pod_port(&cluster, "infra_a_443");
    cluster.upsert_objects(&gateway(&format!("{https}, {http}")));
    cluster.reconcile();
    assert_eq!(
        cluster.simulate_request("infra_a_80", "data.test.com/"),
        "infra_one_8080"
    );
    assert_eq!(pod_port(&cluster, "infra_a_443"), before);
    let told = cluster.summarize_conditions_of("Gateway a");
    assert!(
        told.contains("https: Accepted Programmed ResolvedRefs [HTTPRoute GRPCRoute] 1; http: Accepted"),
        "{told}"
    );
    cluster.upsert_objects(&gateway(http));
    cluster.reconcile();
    assert_eq!(pod_port(&cluster, "infra_a_443"), None);
    assert_eq!(
        cluster.simulate_request("infra_a_80", "data.test.com/"),
        "infra_one_8080"
    );
    let status = &cluster.object("Gateway a")["status"];
    let own = json_array_items(&status["conditions"]);
    let listeners = json_array_items(&status["listeners"][0]["conditions"]);
    let mut conditions = own.iter().chain(&listeners);
    assert!(
        conditions.all(|condition| condition["observedGeneration"] == 3),
        "{status}"
    );
}

#[test]
fn a_class_is_accepted_with_its_features_and_follows_its_changes() {
    // Modeled on the conformance test GatewayClassObservedGenerationBump.
    let mut cluster = Cluster::new(
        "- {kind: GatewayClass, namespace: '', name: theirs, spec: {controllerName: example.com/other}}",
    );
    cluster.upsert_objects("- {kind: GatewayClass, namespace: '', name: weir, spec: {controllerName: weir-gateway.github.io/gateway, description: new}}");
    cluster.reconcile();
    let status = &cluster.object("GatewayClass weir")["status"];
    assert_eq!(status["conditions"][0]["observedGeneration"], 2);
    assert_eq!(cluster.summarize_conditions_of("GatewayClass weir"), "Accepted");
    let features = json_array_items(&status["supportedFeatures"]);
    let features: Vec<_> = features
        .iter()
        .map(|feature| json_to_text(&feature["name"]))
        .collect();
    assert!(
        features.is_sorted() && features.contains(&"HTTPRoute".to_owned()),
        "{features:?}"
    );
    assert_eq!(cluster.object("GatewayClass theirs").get("status"), None);
}

#[test]
fn indistinguishable_listeners_conflict() {
    let cluster = Cluster::new(
        "- {kind: Gateway, name: a, spec: {gatewayClassName: weir, listeners: [
    {name: a, port: 80, protocol: HTTP}, {name: b, port: 80, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}},
    {name: c, port: 81, protocol: HTTP, hostname: a.test}, {name: d, port: 81, protocol: HTTP, hostname: A.test},
    {name: e, port: 81, protocol: HTTP}]}}",
    );
    let status = &cluster.object("Gateway a")["status"];
    let listeners = json_array_items(&status["listeners"]);
    let told: Vec<_> = listeners
        .iter()
        .map(|one| crate::tests::summarize_conditions(&one["conditions"]))
        .collect();
    let conflict = |reason| format!("Accepted={reason} Programmed=Invalid ResolvedRefs Conflicted({reason})");
    assert_eq!(
        told,
        [
            conflict("ProtocolConflict"),
            conflict("ProtocolConflict"),
            conflict("HostnameConflict"),
            conflict("HostnameConflict"),
            "Accepted Programmed ResolvedRefs".to_owned(),
        ]
    );
}

#[test]
fn a_gateway_can_require_client_certificates() {
    let authority = crate::tests::generate_cert_and_key(&["ca.test"]).0;
    let gateway = |name: &str| {
        format!(
            "- {{kind: Gateway, name: a, spec: {{gatewayClassName: weir, listeners: [{{name: https, port: 443, protocol: HTTPS, tls: {{certificateRefs: [{{name: cert}}]}}}}],
    tls: {{frontend: {{default: {{validation: {{caCertificateRefs: [{{kind: ConfigMap, name: {name}}}]}}}}}}}}}}}}\n"
        )
    };
    let map = json!([{"kind": "ConfigMap", "name": "ca", "data": {"ca.crt": authority}}]);
    let mut cluster = Cluster::new(&gateway("ca"));
    assert!(
        cluster
            .summarize_conditions_of("Gateway a")
            .contains("https: Accepted=NoValidCACertificate Programmed=Invalid")
    );
    assert_eq!(
        cluster.config_document["listen"].as_array().map(Vec::len),
        Some(3)
    );
    cluster.upsert_objects(&map.to_string());
    cluster.reconcile();
    assert!(
        cluster
            .summarize_conditions_of("Gateway a")
            .starts_with("Accepted Programmed")
    );
    let listen = json_array_items(&cluster.config_document["listen"]);
    let found = listen.iter().find(|one| one["name"] == "infra_a_443").unwrap();
    assert_eq!(json_to_text(&found["tls"]["client_ca"]), authority);
}
