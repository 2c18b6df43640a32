//! The Services by which clients reach the Gateways.

use serde_json::{Value, json};

use crate::gateway_api::services::service_name;
use crate::options::Options;
use crate::resources::{Kind, Name};
use crate::tests::{Cluster, json_array_items, json_to_text};

fn service_of_gateway(cluster: &Cluster, gateway: &str) -> Value {
    let name = service_name(&Name::new("infra", gateway), &cluster.options);
    cluster.object(&format!("Service weir/{name}")).clone()
}

#[test]
fn each_gateway_has_a_service_of_its_own_that_leads_to_ports_of_its_own() {
    let cluster = Cluster::new(
        "- {kind: Gateway, name: a, spec: {gatewayClassName: weir, infrastructure: {labels: {team: shop}, annotations: {cost: low}},
    listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 80, protocol: HTTP, hostname: b.test}, {name: c, port: 8080, protocol: HTTP}]}}",
    );
    let service = service_of_gateway(&cluster, "a");
    let labels = json!({"gateway.networking.k8s.io/gateway-name": "a", "team": "shop", "weir-gateway.github.io/instance": "weir"});
    assert_eq!(service["metadata"]["labels"], labels);
    assert_eq!(service["metadata"]["annotations"]["cost"], "low");
    assert_eq!(service["spec"]["type"], "LoadBalancer");
    assert_eq!(
        service["spec"]["selector"],
        json!({"app.kubernetes.io/name": "weir"})
    );
    let ports: Vec<_> = json_array_items(&service["spec"]["ports"])
        .iter()
        .map(|one| one["port"].clone())
        .collect();
    assert_eq!(ports, [80, 8080]);
    let addresses: Vec<_> = json_array_items(&cluster.config_document["listen"])
        .iter()
        .map(|one| json_to_text(&one["address"]))
        .collect();
    let expected: Vec<_> = (10_000..10_005).map(|port| format!("0.0.0.0:{port}")).collect();
    let mut sorted = addresses.clone();
    sorted.sort();
    assert_eq!(sorted, expected);
}

#[test]
fn a_port_of_the_pods_stays_with_its_gateway_and_is_given_to_no_other_while_a_service_has_it() {
    let mut cluster = Cluster::new("");
    let former = service_of_gateway(&cluster, "same")["spec"]["ports"].clone();
    // Add a Gateway that sorts before all others, and remove another Gateway.
    cluster.upsert_objects("- {kind: Gateway, name: aaa, spec: {gatewayClassName: weir, listeners: [{name: a, port: 80, protocol: HTTP}]}}");
    cluster.objects.remove(Kind::Gateway, &Name::new("infra", "all"));
    cluster.reconcile();
    assert_eq!(service_of_gateway(&cluster, "same")["spec"]["ports"], former);
    // The Service of the removed Gateway still exists, so its port is not reused.
    let ports = ["aaa", "all", "backend", "same"]
        .map(|name| service_of_gateway(&cluster, name)["spec"]["ports"][0]["targetPort"].clone());
    assert_eq!(ports, [10_003, 10_000, 10_001, 10_002]);
}

#[test]
fn names_of_services_fit_into_a_label_whatever_the_gateway_is_called() {
    let options = Options::default();
    let long = |end: &str| Name::new("infra", format!("{}.{end}", "a".repeat(250)));
    let names = [
        Name::new("infra", "a.b"),
        Name::new("infra", "a-b"),
        long("a"),
        long("b"),
    ];
    let names = names.map(|name| service_name(&name, &options));
    for name in &names {
        let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        assert!(
            name.len() <= 63 && name.starts_with("weir-") && name.chars().all(allowed),
            "{name}"
        );
        assert_eq!(names.iter().filter(|other| *other == name).count(), 1, "{name}");
    }
}

#[test]
fn a_requested_address_must_be_assigned() {
    let gateway = |address: &str| {
        format!(
            "- {{kind: Gateway, name: a, spec: {{gatewayClassName: weir, addresses: [{address}], listeners: [{{name: a, port: 80, protocol: HTTP}}]}}}}"
        )
    };
    let told = |address: &str| Cluster::new(&gateway(address)).summarize_conditions_of("Gateway a");
    // The first Service gets the first address of the cluster's load balancer.
    assert!(told("{value: 198.51.100.1}").starts_with("Accepted Programmed ResolvedRefs"));
    assert!(told("{type: IPAddress}").starts_with("Accepted Programmed ResolvedRefs"));
    assert!(told("{value: 192.0.2.1}").starts_with("Accepted Programmed=AddressNotUsable"));
    assert!(
        told("{type: test/fake, value: a}").starts_with("Accepted=UnsupportedAddress Programmed=Invalid")
    );
}
