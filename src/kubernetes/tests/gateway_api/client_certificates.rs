//! A Gateway's client certificate goes to the TLS backends of its own routes only.

use crate::tests::{Cluster, assert_valid_config, json_array_items};

fn cluster_with_client_cert(reference: &str) -> Cluster {
    Cluster::new(&format!(
        "
- {{kind: Gateway, name: g, spec: {{gatewayClassName: weir, tls: {{backend: {{clientCertificateRef: {reference}}}}},
    listeners: [{{name: http, port: 80, protocol: HTTP}}]}}}}
- {{kind: BackendTLSPolicy, name: p, spec: {{targetRefs: [{{kind: Service, name: one}}],
    validation: {{hostname: one.test, wellKnownCACertificates: System}}}}}}
- {{kind: HTTPRoute, name: a, spec: {{parentRefs: [{{name: g}}, {{name: same}}], rules: [
    {{backendRefs: [{{name: one, port: 8080}}]}},
    {{matches: [{{path: {{value: /plain}}}}], backendRefs: [{{name: two, port: 8080}}]}}]}}}}"
    ))
}

fn presents_certificate(cluster: &Cluster, listener: &str) -> bool {
    let name = cluster.simulate_request(listener, "a.test/");
    let mut upstreams = json_array_items(&cluster.config_document["upstreams"]).into_iter();
    let upstream = upstreams.find(|one| one["name"] == *name).unwrap();
    assert_eq!(upstream["tls"]["server_name"], "one.test");
    upstream["tls"]["certificate"].is_string()
}

#[test]
fn a_route_on_two_gateways_presents_the_certificate_only_for_its_owner() {
    let cluster = cluster_with_client_cert("{name: cert}");
    assert!(presents_certificate(&cluster, "infra_g_80"));
    assert!(!presents_certificate(&cluster, "infra_same_80"));
    assert_eq!(
        cluster.simulate_request("infra_g_80", "a.test/plain"),
        "infra_two_8080"
    );
    assert_valid_config(&cluster, "two Gateways");
}

#[test]
fn an_invalid_reference_is_reported_and_no_certificate_is_presented() {
    for (reference, reason) in [
        ("{name: missing}", "InvalidClientCertificateRef"),
        ("{name: cert, kind: ConfigMap}", "InvalidClientCertificateRef"),
        ("{name: cert, namespace: web}", "RefNotPermitted"),
    ] {
        let cluster = cluster_with_client_cert(reference);
        let told = cluster.summarize_conditions_of("Gateway g");
        assert!(
            told.starts_with(&format!("Accepted Programmed ResolvedRefs={reason};")),
            "{told}"
        );
        assert!(!presents_certificate(&cluster, "infra_g_80"));
    }
}
