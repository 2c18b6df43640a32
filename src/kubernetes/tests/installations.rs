//! Common installations: no load balancer, external backends, cert-manager, two releases, and the Ingress specification.

use serde_json::json;

use super::{Cluster, json_array_items};
use crate::backend::endpoints_with;
use crate::gateway_api::services::service_name;
use crate::resources::{Kind, Name};
use crate::translate::pipeline::translate;

const INGRESS_LISTENER: &str = "weir_ingress__80";

/// Returns a cluster with `objects`, in which `to(NAME)` expands to an Ingress backend.
fn cluster_with_objects(objects: &str) -> Cluster {
    let class = "- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}";
    let objects = ["one", "two", "three"]
        .iter()
        .fold(objects.to_owned(), |text, name| {
            text.replace(
                &format!("to({name})"),
                &format!("{{service: {{name: {name}, port: {{number: 8080}}}}}}"),
            )
        });
    Cluster::new(&format!("{class}{objects}"))
}

#[test]
fn a_gateway_without_a_load_balancer_has_its_cluster_ip() {
    for r#type in ["ClusterIP", "NodePort"] {
        let mut cluster = cluster_with_objects("");
        let gateway = Name::new("infra", "same");
        let name = Name::new("weir", service_name(&gateway, &cluster.options));
        let mut service = cluster.objects.get(Kind::Service, &name).unwrap().to_value();
        (service["spec"]["type"], service["spec"]["clusterIPs"]) = (json!(r#type), json!(["10.96.0.9"]));
        cluster.objects.insert(Kind::Service, name, service.into());
        let statuses = translate(&cluster.objects, &cluster.options).statuses;
        let status = statuses
            .iter()
            .find(|status| status.name == gateway)
            .unwrap()
            .status
            .to_value();
        assert_eq!(status["addresses"][0]["value"], "10.96.0.9");
        assert!(
            json_array_items(&status["conditions"])
                .iter()
                .all(|one| one["status"] == "True")
        );
    }
}

#[test]
fn an_external_name_needs_the_opt_in() {
    let mut cluster = cluster_with_objects(
        "
- {kind: Service, name: one, annotations: {konghq.com/protocol: https}, spec: {type: ExternalName, externalName: api.example.}}
- {kind: Ingress, name: a, spec: {ingressClassName: weir, defaultBackend: to(one)}}",
    );
    assert_eq!(cluster.simulate_request(INGRESS_LISTENER, "a.test/"), "503");
    cluster.options.allows_external_names = true;
    cluster.reconcile();
    let upstream = &cluster.config_document["upstreams"][0];
    assert_eq!(upstream["targets"], json!(["https://api.example:8080"]));
    assert_eq!(upstream["tls"]["server_name"], "api.example");
}

#[test]
fn an_ingress_wildcard_covers_one_label() {
    let cluster = cluster_with_objects(
        "
- {kind: Ingress, name: a, spec: {ingressClassName: weir, rules: [{host: '*.a.test', http: {paths: [{path: /, pathType: Prefix, backend: to(one)}]}}]}}",
    );
    let answers = ["x.a.test/", "y.x.a.test/", "a.test/"]
        .map(|request| cluster.simulate_request(INGRESS_LISTENER, request));
    assert_eq!(answers, ["infra_one_8080", "404", "404"]);
}

#[test]
fn a_default_backend_serves_the_hosts_of_its_own_ingress() {
    let cluster = cluster_with_objects(
        "
- {kind: Ingress, name: a, spec: {ingressClassName: weir, defaultBackend: to(one), rules: [{host: a.test}, {host: c.test}]}}
- {kind: Ingress, name: b, spec: {ingressClassName: weir, defaultBackend: to(two), rules: [{host: b.test}]}}
- {kind: Ingress, name: c, spec: {ingressClassName: weir, rules: [{host: c.test, http: {paths: [{path: /, pathType: Prefix, backend: to(three)}]}}]}}",
    );
    let answers = ["a.test/", "b.test/", "c.test/", "d.test/"]
        .map(|request| cluster.simulate_request(INGRESS_LISTENER, request));
    assert_eq!(
        answers,
        ["infra_one_8080", "infra_two_8080", "infra_three_8080", "404"]
    );
}

#[test]
fn only_the_tcp_port_of_a_number_is_the_backend() {
    for ports in ["TCP UDP", "UDP TCP"] {
        let ports: Vec<_> = ports
            .split(' ')
            .map(|one| json!({"name": one, "port": 8080, "protocol": one}))
            .collect();
        let cluster = cluster_with_objects(&format!(
            "
- {{kind: Service, name: one, spec: {{ports: {}}}}}
- {{kind: EndpointSlice, name: one, labels: {{kubernetes.io/service-name: one}}, endpoints: [{{addresses: [192.0.2.1]}}],
    ports: [{{name: TCP, port: 1}}, {{name: UDP, port: 2}}]}}
- {{kind: Ingress, name: a, spec: {{ingressClassName: weir, defaultBackend: to(one)}}}}",
            json!(ports)
        ));
        assert_eq!(
            cluster.simulate_request(INGRESS_LISTENER, "a.test/"),
            "infra_one_8080"
        );
        assert_eq!(
            endpoints_with(&cluster.objects, &Default::default())["service:infra/one:8080"][0].port(),
            1
        );
    }
}

#[test]
fn both_http01_solvers_of_cert_manager_are_reached_before_the_certificate_exists() {
    let cluster = cluster_with_objects(
        "
- {kind: Ingress, name: app, annotations: {nginx.ingress.kubernetes.io/use-regex: 'true'}, spec: {ingressClassName: weir,
    tls: [{hosts: [a.test], secretName: pending}], rules: [{host: a.test, http: {paths: [
      {path: /.*, pathType: ImplementationSpecific, backend: to(one)},
      {path: /.well-known/acme-challenge/in-place, pathType: ImplementationSpecific, backend: to(three)}]}}]}}
- {kind: Ingress, name: solver, annotations: {kubernetes.io/ingress.class: weir, nginx.ingress.kubernetes.io/whitelist-source-range: '0.0.0.0/0,::/0'},
    spec: {rules: [{host: a.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: ImplementationSpecific, backend: to(two)}]}}]}}
- {kind: Gateway, name: web, spec: {gatewayClassName: weir, listeners: [{name: http, port: 80, protocol: HTTP},
    {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: pending}]}}]}}
- {kind: HTTPRoute, name: redirect, spec: {parentRefs: [{name: web}], hostnames: [a.test],
    rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}}
- {kind: HTTPRoute, name: solver, spec: {parentRefs: [{name: web}], hostnames: [a.test],
    rules: [{matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: two, port: 8080}]}]}}",
    );
    for listener in [INGRESS_LISTENER, "infra_web_80"] {
        assert_eq!(
            cluster.simulate_request(listener, "a.test/.well-known/acme-challenge/token"),
            "infra_two_8080"
        );
    }
    assert_eq!(
        cluster.simulate_request(INGRESS_LISTENER, "a.test/.well-known/acme-challenge/in-place"),
        "infra_three_8080"
    );
}

#[test]
fn a_filter_may_set_the_forwarded_scheme_and_host() {
    let cluster = cluster_with_objects(
        "
- {kind: HTTPRoute, name: a, spec: {parentRefs: [{name: same}], rules: [{backendRefs: [{name: one, port: 8080}], filters: [
    {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Forwarded-Proto, value: https}, {name: X-Forwarded-Host, value: b.test}]}}]}]}}",
    );
    assert_eq!(
        cluster.proxy_route_named("http_infra_a_0")["request_headers"]["set"]["X-Forwarded-Proto"],
        "https"
    );
}

#[test]
fn of_two_releases_only_the_one_that_serves_a_route_reports_on_its_policies() {
    let mut cluster = cluster_with_objects(
        "
- {kind: HTTPRoute, name: a, annotations: {konghq.com/plugins: gone}, spec: {parentRefs: [{name: same}], rules: [{}]}}
- {kind: LimitPolicy, name: p, spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: same}], rules: [{windows: 5/minute}]}}",
    );
    "example.com/second".clone_into(&mut cluster.options.controller);
    "second".clone_into(&mut cluster.options.instance);
    let second = translate(&cluster.objects, &cluster.options);
    assert!(
        second.statuses.is_empty() && second.gateway_services.is_empty(),
        "{second:?}"
    );
    assert!(
        second.events.is_empty() && second.unenforced_objects.is_empty(),
        "{second:?}"
    );
}
