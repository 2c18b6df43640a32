//! The port and protocol of a backend are those that ingress-nginx chooses.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::nginx::{HTTP_LISTENER, TLS_SPEC, events_text, ingress_yaml, nginx_cluster_with};
use crate::tests::{Cluster, generate_cert_and_key, json_array_items, json_to_text};

const HTTPS_LISTENER: &str = "weir_ingress__443";

fn upstream_for_host(cluster: &Cluster, listener: &str, host: &str) -> Value {
    cluster.upstream_of(
        &cluster
            .route_for(listener, &format!("{host}/ scheme:https"))
            .unwrap(),
    )
}

#[test]
fn a_backend_may_name_the_target_port() {
    let service = "- {kind: Service, name: one, spec: {ports: [{name: a, port: 80, targetPort: 3000}, {name: b, port: 81, targetPort: web}]}}\n";
    for (port, class, expected) in [
        ("number: 3000", "nginx", "infra_one_80"),
        ("name: web", "nginx", "infra_one_81"),
        ("name: b", "nginx", "infra_one_81"),
        ("number: 9", "nginx", "503"),
        ("number: 3000", "weir", "503"),
    ] {
        let web = ingress_yaml("web", "", "a.test/ one", "")
            .replace("number: 8080", port)
            .replace("Name: nginx", &format!("Name: {class}"));
        assert_eq!(
            nginx_cluster_with(&[service.to_owned(), web]).simulate_request(HTTP_LISTENER, "a.test/"),
            expected,
            "{port} {class}"
        );
    }
}

#[test]
fn each_ingress_chooses_its_own_protocol_whatever_the_service_says() {
    let choices = [
        ("", (false, false)),
        ("backend-protocol: https", (true, false)),
        ("backend-protocol: GRPC", (false, true)),
        ("backend-protocol: GRPCS", (true, true)),
        ("backend-protocol: AJP", (false, false)),
        ("ssl-passthrough: 'true'", (true, false)),
    ];
    for (annotation, hint) in [
        ("", "http"),
        ("", "https"),
        ("", "kubernetes.io/h2c"),
        ("konghq.com/protocol: grpcs", "http"),
    ] {
        let service = format!(
            "- {{kind: Service, name: one, annotations: {{{annotation}}}, spec: {{ports: [{{port: 8080, appProtocol: {hint}}}]}}}}\n"
        );
        let all = choices.iter().enumerate().map(|(index, (choice, _))| {
            ingress_yaml(&format!("i{index}"), choice, &format!("h{index}.test/ one"), "")
        });
        let cluster = nginx_cluster_with(&all.chain([service]).collect::<Vec<_>>());
        for (index, (choice, expected)) in choices.iter().enumerate() {
            let upstream = upstream_for_host(&cluster, HTTP_LISTENER, &format!("h{index}.test"));
            assert!(upstream.is_object(), "{choice} {annotation} {hint}");
            assert_eq!(
                (upstream["tls"].is_object(), upstream["protocol"] == "h2"),
                *expected,
                "{choice} {annotation} {hint}"
            );
        }
    }
}

#[test]
fn auto_http_follows_the_listener() {
    let cluster = nginx_cluster_with(&[ingress_yaml(
        "web",
        "backend-protocol: AUTO_HTTP, ssl-redirect: 'false'",
        "a.test/ one",
        TLS_SPEC,
    )]);
    let upstreams =
        [HTTP_LISTENER, HTTPS_LISTENER].map(|listener| upstream_for_host(&cluster, listener, "a.test"));
    assert_eq!(
        upstreams.map(|one| (json_to_text(&one["name"]), one["tls"].is_object())),
        [
            ("infra_one_8080".to_owned(), false),
            ("infra_one_8080_tls".to_owned(), true)
        ]
    );
}

#[test]
fn proxy_ssl_annotations_set_the_server_name_the_authorities_and_the_client_certificate() {
    let (cert, key) = generate_cert_and_key(&["api.example"]);
    let data = json!({"ca.crt": STANDARD.encode(&cert), "tls.crt": STANDARD.encode(&cert), "tls.key": STANDARD.encode(key)});
    let secure = |name: &str, annotations: &str| {
        ingress_yaml(
            name,
            &format!("backend-protocol: HTTPS, {annotations}"),
            &format!("{name}.test/ one"),
            "",
        )
    };
    let cluster = nginx_cluster_with(&[
        format!("- {{kind: Secret, name: ca, data: {data}}}\n"),
        secure("named", "proxy-ssl-name: $host, proxy-ssl-server-name: 'on'"),
        secure(
            "verified",
            "proxy-ssl-name: api.example, proxy-ssl-secret: infra/ca, proxy-ssl-verify: 'on'",
        ),
        secure("missing", "proxy-ssl-secret: infra/gone"),
        secure("foreign", "proxy-ssl-secret: web/cert"),
        secure("trustless", "proxy-ssl-verify: 'on'"),
    ]);
    let tls = |host| upstream_for_host(&cluster, HTTP_LISTENER, host)["tls"].clone();
    assert_eq!(
        tls("named.test"),
        json!({"server_name": "named.test", "insecure_accept_any_certificate": true})
    );
    let verified = tls("verified.test");
    let keys: Vec<_> = verified.as_object().unwrap().keys().cloned().collect();
    assert_eq!(
        (keys.len(), &verified["server_name"]),
        (4, &json!("api.example")),
        "{keys:?}"
    );
    assert!(
        ["ca_file", "certificate", "key"]
            .iter()
            .all(|key| verified[key].is_string())
    );
    assert_eq!(
        ["missing", "foreign", "trustless"]
            .map(|name| cluster.simulate_request(HTTP_LISTENER, &format!("{name}.test/"))),
        ["503"; 3]
    );
    assert!(!events_text(&cluster).contains("verified:"));
}

#[test]
fn the_hosts_of_one_secret_share_a_certificate() {
    let one = |number| {
        ingress_yaml(
            &format!("i{number}"),
            "",
            &format!("h{number}.test/ one"),
            &TLS_SPEC.replace("a.test", &format!("h{number}.test")),
        )
    };
    let cluster = nginx_cluster_with(&(0..3).map(one).collect::<Vec<_>>());
    let certificates: Vec<_> = json_array_items(&cluster.config_document["listen"])
        .iter()
        .flat_map(|one| json_array_items(&one["tls"]["certificates"]))
        .collect();
    assert_eq!(
        certificates
            .iter()
            .map(|one| json_array_items(&one["hosts"]).len())
            .collect::<Vec<_>>(),
        [3]
    );
}
