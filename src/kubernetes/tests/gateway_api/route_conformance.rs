//! The core conformance tests for `HTTPRoute`, with objects modeled on those of the suite.

use crate::tests::{Cluster, ConformanceCase, assert_conformance_cases};

const HEALTHY_CONDITIONS: &str = "same: Accepted ResolvedRefs";

#[test]
fn routes_match_as_the_conformance_suite_expects() {
    assert_conformance_cases(&[
        ConformanceCase {
            name: "HTTPRouteSimpleSameNamespace",
            objects_yaml: "- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[("infra_same_80 a.test/", "infra_one_8080")],
        },
        ConformanceCase {
            name: "HTTPRouteExactPathMatching",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {matches: [{path: {type: Exact, value: /one}}], backendRefs: [{name: one, port: 8080}]},
    {matches: [{path: {type: Exact, value: /two}}], backendRefs: [{name: two, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/one", "infra_one_8080"),
                ("infra_same_80 a.test/two", "infra_two_8080"),
                ("infra_same_80 a.test/", "404"),
                ("infra_same_80 a.test/one/example", "404"),
                ("infra_same_80 a.test/two/", "404"),
                ("infra_same_80 a.test/Two", "404"),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteHeaderMatching",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {matches: [{headers: [{name: version, value: one}]}], backendRefs: [{name: one, port: 8080}]},
    {matches: [{headers: [{name: version, value: two}]}], backendRefs: [{name: two, port: 8080}]},
    {matches: [{headers: [{name: version, value: two}, {name: color, value: orange}]}], backendRefs: [{name: one, port: 8080}]},
    {matches: [{headers: [{name: color, value: blue}]}, {headers: [{name: color, value: green}]}], backendRefs: [{name: one, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/ Version:one", "infra_one_8080"),
                ("infra_same_80 a.test/ Version:two", "infra_two_8080"),
                ("infra_same_80 a.test/ Version:two Color:orange", "infra_one_8080"),
                ("infra_same_80 a.test/ Version:two Color:blue", "infra_two_8080"),
                ("infra_same_80 a.test/ Color:orange", "404"),
                ("infra_same_80 a.test/ Color:green", "infra_one_8080"),
                ("infra_same_80 a.test/ Other:one", "404"),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteMatching",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {matches: [{path: {type: PathPrefix, value: /}}, {headers: [{name: version, value: one}]}], backendRefs: [{name: one, port: 8080}]},
    {matches: [{path: {type: PathPrefix, value: /v2}}, {headers: [{name: version, value: two}]}], backendRefs: [{name: two, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/example", "infra_one_8080"),
                ("infra_same_80 a.test/ Version:one", "infra_one_8080"),
                ("infra_same_80 a.test/v2", "infra_two_8080"),
                ("infra_same_80 a.test/v2/", "infra_two_8080"),
                ("infra_same_80 a.test/ Version:two", "infra_two_8080"),
                ("infra_same_80 a.test/v2example", "infra_one_8080"),
                ("infra_same_80 a.test/foo/v2/example", "infra_one_8080"),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteMatchingAcrossRoutes",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], hostnames: [example.com, example.net], rules: [
    {matches: [{path: {type: PathPrefix, value: /}}, {headers: [{name: version, value: one}]}], backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: b, spec: {parentRefs: [{name: same}], hostnames: [example.com], rules: [
    {matches: [{path: {type: PathPrefix, value: /v2}}, {headers: [{name: version, value: two}]}], backendRefs: [{name: two, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS), ("HTTPRoute b", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[
                ("infra_same_80 example.com/", "infra_one_8080"),
                ("infra_same_80 example.net/example", "infra_one_8080"),
                ("infra_same_80 example.com/v2/example", "infra_two_8080"),
                ("infra_same_80 example.net/v2", "infra_one_8080"),
                ("infra_same_80 example.com/ Version:two", "infra_two_8080"),
            ],
        },
        ConformanceCase {
            name: "HTTPRoutePathMatchOrder",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {matches: [{path: {type: Exact, value: /match}}], backendRefs: [{name: one, port: 8080}]},
    {matches: [{path: {type: Exact, value: /match/exact}}], backendRefs: [{name: two, port: 8080}]},
    {matches: [{path: {type: Exact, value: /match/exact/one}}], backendRefs: [{name: three, port: 8080}]},
    {matches: [{path: {type: PathPrefix, value: /match/}}], backendRefs: [{name: three, port: 8080}]},
    {matches: [{path: {type: PathPrefix, value: /match/prefix/}}], backendRefs: [{name: one, port: 8080}]},
    {matches: [{path: {type: PathPrefix, value: /match/prefix/one}}], backendRefs: [{name: two, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/match/exact/one", "infra_three_8080"),
                ("infra_same_80 a.test/match/exact", "infra_two_8080"),
                ("infra_same_80 a.test/match", "infra_one_8080"),
                ("infra_same_80 a.test/match/prefix/one/any", "infra_two_8080"),
                ("infra_same_80 a.test/match/prefix/any", "infra_one_8080"),
                ("infra_same_80 a.test/match/any", "infra_three_8080"),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteWeight",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [
    {name: one, port: 8080, weight: 70}, {name: two, port: 8080, weight: 30}, {name: three, port: 8080, weight: 0}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[(
                "infra_same_80 a.test/",
                "70*infra_one_8080 30*infra_two_8080 0*infra_three_8080",
            )],
        },
        ConformanceCase {
            name: "HTTPRouteRedirectHostAndStatus",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {matches: [{path: {value: /host}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: example.org}}]},
    {matches: [{path: {value: /status}}], filters: [{type: RequestRedirect, requestRedirect: {statusCode: 301, hostname: example.org}}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/host", r#"{"host":"example.org","port":80}"#),
                (
                    "infra_same_80 a.test/status",
                    r#"{"host":"example.org","port":80,"status":301}"#,
                ),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteNoBackendRefs",
            objects_yaml: "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {matches: [{path: {type: Exact, value: /omitted}}]},
    {matches: [{path: {type: Exact, value: /empty}}], backendRefs: []},
    {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: one, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/forward", "infra_one_8080"),
                ("infra_same_80 a.test/omitted", "500"),
                ("infra_same_80 a.test/empty", "500"),
            ],
        },
    ]);
}

#[test]
fn routes_attach_as_the_conformance_suite_expects() {
    assert_conformance_cases(&[
        ConformanceCase {
            name: "HTTPRouteCrossNamespace",
            objects_yaml: "- {kind: HTTPRoute, namespace: web, name: a, spec: {parentRefs: [{name: backend, namespace: infra}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute web/a", "backend: Accepted ResolvedRefs")],
            expected_request_outcomes: &[("infra_backend_80 a.test/", "web_one_8080")],
        },
        ConformanceCase {
            name: "HTTPRouteInvalidCrossNamespaceParentRef",
            objects_yaml: "- {kind: HTTPRoute, namespace: web, name: a, spec: {parentRefs: [{name: same, namespace: infra}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}",
            expected_conditions: &[
                ("HTTPRoute web/a", "same: Accepted=NotAllowedByListeners ResolvedRefs"),
                (
                    "Gateway same",
                    "Accepted Programmed ResolvedRefs; http: Accepted Programmed ResolvedRefs [HTTPRoute GRPCRoute] 0",
                ),
            ],
            expected_request_outcomes: &[("infra_same_80 a.test/", "404")],
        },
        ConformanceCase {
            name: "HTTPRouteInvalidParentRefNotMatchingSectionName",
            objects_yaml: "- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same, port: 80, sectionName: http1}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", "same: Accepted=NoMatchingParent ResolvedRefs")],
            expected_request_outcomes: &[("infra_same_80 a.test/", "404")],
        },
        ConformanceCase {
            name: "HTTPRouteMultipleGateways",
            objects_yaml: "
- {kind: HTTPRoute, name: shared, spec: {parentRefs: [{name: same}, {name: all}], rules: [
    {matches: [{path: {value: /shared}}], backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: of-same, spec: {parentRefs: [{name: same}], rules: [{matches: [{path: {value: /}}], backendRefs: [{name: two, port: 8080}]}]}}
- {kind: HTTPRoute, name: of-all, spec: {parentRefs: [{name: all}], rules: [{matches: [{path: {value: /}}], backendRefs: [{name: three, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute shared", "same: Accepted ResolvedRefs; all: Accepted ResolvedRefs")],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/shared", "infra_one_8080"),
                ("infra_all_80 a.test/shared", "infra_one_8080"),
                ("infra_same_80 a.test/", "infra_two_8080"),
                ("infra_all_80 a.test/", "infra_three_8080"),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteHostnameIntersection",
            objects_yaml: r#"
- {kind: Gateway, name: hosts, spec: {gatewayClassName: weir, listeners: [
    {name: one, port: 80, protocol: HTTP, hostname: very.specific.com},
    {name: two, port: 80, protocol: HTTP, hostname: "*.wildcard.io"},
    {name: three, port: 80, protocol: HTTP, hostname: "*.anotherwildcard.io"}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: hosts}], hostnames: [non.matching.com, "*.nonmatchingwildcard.io", very.specific.com],
    rules: [{matches: [{path: {value: /s1}}], backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: b, spec: {parentRefs: [{name: hosts}], hostnames: [non.matching.com, wildcard.io, foo.wildcard.io, foo.bar.wildcard.io],
    rules: [{matches: [{path: {value: /s2}}], backendRefs: [{name: two, port: 8080}]}]}}
- {kind: HTTPRoute, name: c, spec: {parentRefs: [{name: hosts}], hostnames: [non.matching.com, "*.specific.com"],
    rules: [{matches: [{path: {value: /s3}}], backendRefs: [{name: three, port: 8080}]}]}}
- {kind: HTTPRoute, name: d, spec: {parentRefs: [{name: hosts}], hostnames: ["*.anotherwildcard.io"],
    rules: [{matches: [{path: {value: /s4}}], backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: e, spec: {parentRefs: [{name: hosts}], hostnames: [specific.but.wrong.com, wildcard.io],
    rules: [{matches: [{path: {value: /s5}}], backendRefs: [{name: two, port: 8080}]}]}}"#,
            expected_conditions: &[
                ("HTTPRoute a", "hosts: Accepted ResolvedRefs"),
                ("HTTPRoute c", "hosts: Accepted ResolvedRefs"),
                ("HTTPRoute e", "hosts: Accepted=NoMatchingListenerHostname ResolvedRefs"),
                (
                    "Gateway hosts",
                    "Accepted Programmed ResolvedRefs; one: Accepted Programmed ResolvedRefs [HTTPRoute GRPCRoute] 2; \
                     two: Accepted Programmed ResolvedRefs [HTTPRoute GRPCRoute] 1; \
                     three: Accepted Programmed ResolvedRefs [HTTPRoute GRPCRoute] 1",
                ),
            ],
            expected_request_outcomes: &[
                ("infra_hosts_80 very.specific.com/s1", "infra_one_8080"),
                ("infra_hosts_80 non.matching.com/s1", "404"),
                ("infra_hosts_80 foo.nonmatchingwildcard.io/s1", "404"),
                ("infra_hosts_80 very.specific.com/other", "404"),
                ("infra_hosts_80 foo.wildcard.io/s2", "infra_two_8080"),
                ("infra_hosts_80 foo.bar.wildcard.io/s2", "infra_two_8080"),
                ("infra_hosts_80 wildcard.io/s2", "404"),
                ("infra_hosts_80 very.specific.com/s3", "infra_three_8080"),
                ("infra_hosts_80 foo.specific.com/s3", "404"),
                ("infra_hosts_80 foo.bar.anotherwildcard.io/s4", "infra_one_8080"),
                ("infra_hosts_80 anotherwildcard.io/s4", "404"),
                ("infra_hosts_80 wildcard.io/s5", "404"),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteListenerHostnameMatching",
            objects_yaml: r#"
- {kind: Gateway, name: hosts, spec: {gatewayClassName: weir, listeners: [
    {name: one, port: 80, protocol: HTTP, hostname: bar.com},
    {name: two, port: 80, protocol: HTTP, hostname: foo.bar.com},
    {name: three, port: 80, protocol: HTTP, hostname: "*.bar.com"},
    {name: four, port: 80, protocol: HTTP, hostname: "*.foo.com"}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: hosts, sectionName: one}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: b, spec: {parentRefs: [{name: hosts, sectionName: two}], rules: [{backendRefs: [{name: two, port: 8080}]}]}}
- {kind: HTTPRoute, name: c, spec: {parentRefs: [{name: hosts, sectionName: three}, {name: hosts, sectionName: four}],
    rules: [{backendRefs: [{name: three, port: 8080}]}]}}"#,
            expected_conditions: &[("HTTPRoute c", "hosts: Accepted ResolvedRefs; hosts: Accepted ResolvedRefs")],
            expected_request_outcomes: &[
                ("infra_hosts_80 bar.com/", "infra_one_8080"),
                ("infra_hosts_80 foo.bar.com/", "infra_two_8080"),
                ("infra_hosts_80 baz.bar.com/", "infra_three_8080"),
                ("infra_hosts_80 multiple.prefixes.bar.com/", "infra_three_8080"),
                ("infra_hosts_80 multiple.prefixes.foo.com/", "infra_three_8080"),
                ("infra_hosts_80 foo.com/", "404"),
                ("infra_hosts_80 no.matching.host/", "404"),
            ],
        },
        ConformanceCase {
            name: "HTTPRouteHTTPSListener",
            objects_yaml: "
- {kind: Gateway, name: secure, spec: {gatewayClassName: weir, listeners: [
    {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}},
    {name: named, port: 443, protocol: HTTPS, hostname: second-example.org, tls: {certificateRefs: [{name: cert}]}}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: secure}], hostnames: [example.org], rules: [{backendRefs: [{name: one, port: 8080}]}]}}
- {kind: HTTPRoute, name: b, spec: {parentRefs: [{name: secure, sectionName: named}], rules: [{backendRefs: [{name: two, port: 8080}]}]}}",
            expected_conditions: &[
                ("HTTPRoute a", "secure: Accepted ResolvedRefs"),
                ("HTTPRoute b", "secure: Accepted ResolvedRefs"),
            ],
            expected_request_outcomes: &[
                ("infra_secure_443 example.org/", "infra_one_8080"),
                ("infra_secure_443 unknown-example.org/", "404"),
                ("infra_secure_443 second-example.org/", "infra_two_8080"),
            ],
        },
    ]);
}

#[test]
fn routes_refer_to_backends_as_the_conformance_suite_expects() {
    assert_conformance_cases(&[
        ConformanceCase {
            name: "HTTPRouteInvalidBackendRefUnknownKind",
            objects_yaml: "- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{group: unknown.example.com, kind: NonExistent, name: one, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", "same: Accepted ResolvedRefs=InvalidKind")],
            expected_request_outcomes: &[("infra_same_80 a.test/v2", "500")],
        },
        ConformanceCase {
            name: "HTTPRouteInvalidNonExistentBackendRef",
            objects_yaml: "- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: nonexistent, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", "same: Accepted ResolvedRefs=BackendNotFound")],
            expected_request_outcomes: &[("infra_same_80 a.test/", "500")],
        },
        ConformanceCase {
            name: "HTTPRouteInvalidCrossNamespaceBackendRef",
            objects_yaml: "- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{namespace: web, name: one, port: 8080}]}]}}",
            expected_conditions: &[("HTTPRoute a", "same: Accepted ResolvedRefs=RefNotPermitted")],
            expected_request_outcomes: &[("infra_same_80 a.test/", "500")],
        },
        ConformanceCase {
            name: "HTTPRouteInvalidReferenceGrant",
            objects_yaml: r#"
- {kind: ReferenceGrant, namespace: infra, name: wrong-namespace, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}], to: [{group: "", kind: Service, name: one}]}}
- {kind: ReferenceGrant, namespace: web, name: wrong-group, spec: {from: [{group: other, kind: HTTPRoute, namespace: infra}], to: [{group: "", kind: Service, name: one}]}}
- {kind: ReferenceGrant, namespace: web, name: wrong-kind, spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: infra}], to: [{group: "", kind: Service, name: one}]}}
- {kind: ReferenceGrant, namespace: web, name: wrong-from, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: app}], to: [{group: "", kind: Service, name: one}]}}
- {kind: ReferenceGrant, namespace: web, name: wrong-to-group, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}], to: [{group: other, kind: Service, name: one}]}}
- {kind: ReferenceGrant, namespace: web, name: wrong-to-kind, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}], to: [{group: "", kind: Secret, name: one}]}}
- {kind: ReferenceGrant, namespace: web, name: wrong-to-name, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}], to: [{group: "", kind: Service, name: two}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{namespace: web, name: one, port: 8080}]}]}}"#,
            expected_conditions: &[("HTTPRoute a", "same: Accepted ResolvedRefs=RefNotPermitted")],
            expected_request_outcomes: &[("infra_same_80 a.test/", "500")],
        },
        ConformanceCase {
            name: "HTTPRouteReferenceGrant",
            objects_yaml: r#"
- {kind: ReferenceGrant, namespace: web, name: a, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}], to: [{group: "", kind: Service, name: one}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{namespace: web, name: one, port: 8080}]}]}}"#,
            expected_conditions: &[("HTTPRoute a", HEALTHY_CONDITIONS)],
            expected_request_outcomes: &[("infra_same_80 a.test/", "web_one_8080")],
        },
        ConformanceCase {
            name: "HTTPRoutePartiallyInvalidViaInvalidReferenceGrant",
            objects_yaml: r#"
- {kind: ReferenceGrant, namespace: app, name: a, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}], to: [{group: "", kind: Service, name: one}]}}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
    {matches: [{path: {value: /v2}}], backendRefs: [{namespace: app, name: two, port: 8080}]},
    {backendRefs: [{namespace: app, name: one, port: 8080}]}]}}"#,
            expected_conditions: &[("HTTPRoute a", "same: Accepted ResolvedRefs=RefNotPermitted")],
            expected_request_outcomes: &[
                ("infra_same_80 a.test/v2", "500"),
                ("infra_same_80 a.test/", "app_one_8080"),
            ],
        },
    ]);
}

#[test]
fn a_request_header_modifier_is_translated_unchanged() {
    // Modeled on the conformance test HTTPRouteRequestHeaderModifier.
    let cluster = Cluster::new(
        "- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}], filters: [
    {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Set, value: a}, {name: x-set, value: second}],
     add: [{name: X-Add, value: b}, {name: X-SET, value: c}, {name: X-Gone, value: d}], remove: [X-Remove, x-gone]}}]}]}}",
    );
    let headers = &cluster.config_document["routes"][0]["request_headers"];
    let expected = serde_json::json!({"remove": ["X-Remove"], "set": {"X-Set": "a, c", "X-Gone": "d"}, "add": {"X-Add": "b"}});
    assert_eq!(headers, &expected);
}

#[test]
fn a_route_status_follows_changes_and_has_the_observed_generation() {
    // HTTPRouteObservedGenerationBump, and HTTPRouteReferenceGrant after the grant is gone.
    let route = |backend: &str| {
        format!(
            "- {{kind: HTTPRoute, name: a, spec: {{parentRefs: [{{name: same}}], rules: [{{backendRefs: [{{name: {backend}, port: 8080}}]}}]}}}}"
        )
    };
    let mut cluster = Cluster::new(&route("one"));
    let conditions =
        |cluster: &Cluster| cluster.object("HTTPRoute a")["status"]["parents"][0]["conditions"].clone();
    assert_eq!(conditions(&cluster)[0]["observedGeneration"], 1);
    cluster.options.now = "2027-01-01T00:00:00Z".to_owned();
    cluster.upsert_objects(&route("nonexistent"));
    cluster.reconcile();
    let conditions = conditions(&cluster);
    for (index, r#type, since) in [(0, "Accepted", "2026"), (1, "ResolvedRefs", "2027")] {
        let condition = &conditions[index];
        assert_eq!(condition["type"], r#type);
        assert_eq!(condition["observedGeneration"], 2);
        let time = condition["lastTransitionTime"].as_str().unwrap();
        assert!(time.starts_with(since), "{condition}");
    }
    assert_eq!(cluster.simulate_request("infra_same_80", "a.test/"), "500");
}
