//! The resolution of backends to pod addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::Cluster;
use crate::endpoints_with;

fn pod_addresses(cluster: &Cluster) -> BTreeMap<String, Vec<String>> {
    let pod_addresses = endpoints_with(&cluster.objects, &Default::default()).into_iter();
    let shown = |addresses: Vec<SocketAddr>| addresses.iter().map(ToString::to_string).collect();
    pod_addresses
        .map(|(target, addresses)| (target, shown(addresses)))
        .collect()
}

#[test]
fn headless_services_and_manual_slices_have_endpoints() {
    // Modeled on the conformance test HTTPRouteServiceTypes.
    let cluster = Cluster::new(
        "
- {kind: Service, name: manual, spec: {ports: [{name: first, port: 8080, targetPort: 3000}]}}
- {kind: EndpointSlice, name: manual-4, labels: {kubernetes.io/service-name: manual}, addressType: IPv4, ports: [{name: first, port: 3000}],
   endpoints: [{addresses: [10.0.0.2], conditions: {ready: true}}, {addresses: [10.0.0.1]}]}
- {kind: EndpointSlice, name: manual-6, labels: {kubernetes.io/service-name: manual}, addressType: IPv6, ports: [{name: first, port: 3000}],
   endpoints: [{addresses: ['2001:db8::1']}]}
- {kind: Service, name: headless, spec: {clusterIP: None, ipFamilies: [IPv6], ports: [{name: first, port: 8080, targetPort: web}, {name: second, port: 81}]}}
- {kind: EndpointSlice, name: headless-6, labels: {kubernetes.io/service-name: headless}, addressType: IPv6, ports: [{name: second, port: 1}, {name: first, port: 3000}],
   endpoints: [{addresses: ['2001:db8::2']}]}
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [
   {matches: [{path: {type: Exact, value: /manual}}], backendRefs: [{name: manual, port: 8080}]},
   {matches: [{path: {type: Exact, value: /headless}}], backendRefs: [{name: headless, port: 8080}]}]}}",
    );
    assert_eq!(
        cluster.summarize_conditions_of("HTTPRoute a"),
        "same: Accepted ResolvedRefs"
    );
    assert_eq!(
        cluster.simulate_request("infra_same_80", "a.test/headless"),
        "infra_headless_8080"
    );
    let targets = &cluster.config_document["upstreams"][1]["targets"];
    assert_eq!(
        super::json_to_text(&super::json_array_items(targets)[0]),
        "service:infra/manual:8080"
    );
    let expected = [
        ("service:infra/headless:8080", vec!["[2001:db8::2]:3000"]),
        (
            "service:infra/manual:8080",
            vec!["10.0.0.1:3000", "10.0.0.2:3000"],
        ),
    ];
    let pod_addresses = pod_addresses(&cluster);
    let pod_addresses: Vec<_> = pod_addresses
        .iter()
        .map(|(target, addresses)| (&**target, addresses))
        .collect();
    assert_eq!(pod_addresses.len(), expected.len());
    for ((target, addresses), expected) in pod_addresses.into_iter().zip(expected) {
        assert_eq!(
            (target, addresses),
            (expected.0, &expected.1.into_iter().map(str::to_owned).collect())
        );
    }
}

#[test]
fn terminating_pods_are_used_only_if_no_other_is_ready() {
    let slice = |ready: bool| {
        format!(
            "- {{kind: EndpointSlice, name: one-x, labels: {{kubernetes.io/service-name: one}}, addressType: IPv4, ports: [{{port: 3000}}], endpoints: [
    {{addresses: [10.0.0.1], conditions: {{ready: {ready}}}}},
    {{addresses: [10.0.0.2], conditions: {{ready: false, serving: true, terminating: true}}}},
    {{addresses: [10.0.0.3], conditions: {{ready: false, serving: false}}}}]}}\n"
        )
    };
    let route = "- {kind: GRPCRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}]}]}}";
    let mut cluster = Cluster::new(&(slice(true) + route));
    assert_eq!(
        pod_addresses(&cluster)["service:infra/one:8080"],
        ["10.0.0.1:3000"]
    );
    cluster.upsert_objects(&slice(false));
    assert_eq!(
        pod_addresses(&cluster)["service:infra/one:8080"],
        ["10.0.0.2:3000"]
    );
}
