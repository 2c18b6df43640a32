//! Taking over from another controller never removes an address that DNS points to.

use serde_json::{Value, json};

use super::Cluster;
use crate::resources::{Kind, Name};
use crate::translate::pipeline::{Translation, translate};

/// Returns a cluster with an Ingress and a Gateway that have the old controller's address, and no Weir Services yet.
fn migrating_cluster() -> Cluster {
    let mut cluster = Cluster::new("");
    cluster.upsert_objects(
        "
- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}
- {kind: Ingress, name: a, status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}},
    spec: {ingressClassName: weir, defaultBackend: {service: {name: gone, port: {number: 80}}}}}
- {kind: Gateway, name: a, status: {addresses: [{type: IPAddress, value: 192.0.2.7}]}, spec: {gatewayClassName: weir,
    addresses: [{value: 192.0.2.7}], infrastructure: {annotations: {dns: a.test}}, listeners: [{name: a, port: 80, protocol: HTTP}]}}",
    );
    cluster
}

fn service_of_gateway<'a>(answer: &'a Translation, gateway: &str) -> Option<&'a Value> {
    let is_of =
        |service: &&Value| service["metadata"]["annotations"]["weir-gateway.github.io/gateway"] == gateway;
    answer.gateway_services.iter().find(is_of)
}

#[test]
fn an_address_stays_until_there_is_a_new_one() {
    let mut cluster = migrating_cluster();
    let statuses = translate(&cluster.objects, &cluster.options).statuses;
    assert!(statuses.iter().all(|status| status.kind != Kind::Ingress));
    let gateway = statuses
        .iter()
        .find(|status| status.name == Name::new("infra", "a"))
        .unwrap();
    assert_eq!(
        gateway.status.to_value()["addresses"],
        json!([{"type": "IPAddress", "value": "192.0.2.7"}])
    );
    cluster.reconcile();
    for object in ["Ingress a", "Gateway a"] {
        assert!(
            cluster.object(object)["status"]
                .to_string()
                .contains("198.51.100.")
        );
    }
}

#[test]
fn a_trial_gets_its_own_addresses_and_events_and_changes_no_status() {
    let mut cluster = migrating_cluster();
    cluster.options.is_trial = true;
    let answer = translate(&cluster.objects, &cluster.options);
    assert!(answer.statuses.is_empty() && service_of_gateway(&answer, "weir/ingress_").is_some());
    assert!(answer.events.iter().any(|event| event.kind == Kind::Ingress));
    let gateway = service_of_gateway(&answer, "infra/a").unwrap();
    assert!(
        gateway["spec"]["loadBalancerIP"].is_null() && gateway["metadata"]["annotations"]["dns"].is_null()
    );
}

#[test]
fn the_load_balancer_outlives_the_last_ingress() {
    let mut cluster = migrating_cluster();
    cluster.reconcile();
    cluster.objects.remove(Kind::Ingress, &Name::new("infra", "a"));
    assert!(service_of_gateway(&translate(&cluster.objects, &cluster.options), "weir/ingress_").is_some());
}
