//! Ingresses with common annotations.

use serde_json::Value;

use crate::options::Options;
use crate::resources::{Kind, Name};
use crate::tests::{Cluster, assert_valid_config, json_array_items, json_to_text};

/// The names of the HTTP and HTTPS listeners that all Ingresses share.
const HTTP_LISTENER: &str = "weir_ingress__80";
const HTTPS_LISTENER: &str = "weir_ingress__443";

const INGRESS_CLASS_YAML: &str =
    "- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}";

fn ingress_yaml(class: &str, annotations: &str, spec: &str) -> String {
    format!(
        "- {{kind: Ingress, namespace: infra, name: web, annotations: {{{annotations}}}, spec: {{ingressClassName: {class}, {spec}}}}}\n"
    )
}

fn ingress_path_yaml(path: &str, r#type: &str) -> String {
    format!(
        "rules: [{{host: a.test, http: {{paths: [{{path: '{path}', pathType: {type}, backend: {{service: {{name: one, port: {{number: 8080}}}}}}}}]}}}}]"
    )
}

/// Returns a cluster that takes over the Ingresses of the controllers in `others`.
fn cluster_replacing_controllers(others: &str, objects: &str) -> Cluster {
    let mut cluster = Cluster::new("");
    cluster.options = Options {
        take_over: others
            .split(' ')
            .filter(|name| !name.is_empty())
            .map(str::to_owned)
            .collect(),
        ..cluster.options
    };
    cluster.upsert_objects(INGRESS_CLASS_YAML);
    cluster.upsert_objects(objects);
    cluster.reconcile();
    assert_valid_config(&cluster, objects);
    cluster
}

fn generated_routes(cluster: &Cluster) -> Vec<Value> {
    let routes = json_array_items(&cluster.config_document["routes"]);
    routes
        .into_iter()
        .filter(|route| json_to_text(&route["name"]).starts_with("ingress_infra_web"))
        .collect()
}

fn events(cluster: &Cluster) -> Vec<String> {
    let (_, answer) = crate::translate::pipeline::translate_with_document(&cluster.objects, &cluster.options);
    answer
        .events
        .iter()
        .map(|event| format!("{} {}: {}", event.kind.resource().kind, event.name, event.message))
        .collect()
}

#[test]
fn paths_are_matched_as_their_types_say_and_the_ingress_has_an_address() {
    for (r#type, written, taken, others) in [
        ("Exact", "/a", &["/a"][..], &["/a/", "/a/b", "/ab"][..]),
        ("Prefix", "/a", &["/a", "/a/", "/a/b"], &["/ab", "/"]),
        ("Prefix", "/a/", &["/a", "/a/b"], &["/ab"]),
        ("ImplementationSpecific", "/a", &["/a", "/ab"], &["/b"]),
        ("Prefix", "/", &["/", "/a/b"], &[]),
    ] {
        let cluster =
            cluster_replacing_controllers("", &ingress_yaml("weir", "", &ingress_path_yaml(written, r#type)));
        for path in taken {
            assert_eq!(
                cluster.simulate_request(HTTP_LISTENER, &format!("a.test{path}")),
                "infra_one_8080",
                "{written} {path}"
            );
            assert_eq!(
                cluster.simulate_request(HTTP_LISTENER, &format!("b.test{path}")),
                "404"
            );
        }
        for path in others {
            assert_eq!(
                cluster.simulate_request(HTTP_LISTENER, &format!("a.test{path}")),
                "404",
                "{written} {path}"
            );
        }
        let address = &cluster.object("Ingress infra/web")["status"]["loadBalancer"]["ingress"][0]["ip"];
        assert!(json_to_text(address).starts_with("198.51.100."), "{address}");
    }
}

#[test]
fn an_ingress_is_weirs_by_its_class_or_if_weir_has_the_default_or_took_over_from_its_controller() {
    let is_served = |others: &str, class: &str, classes: &str| {
        let one = ingress_yaml(class, "", &ingress_path_yaml("/", "Prefix"))
            .replace("ingressClassName: none, ", "");
        cluster_replacing_controllers(others, &(one + classes)).simulate_request(HTTP_LISTENER, "a.test/")
            != "404"
    };
    let class = |name: &str, controller: &str, default: &str| {
        format!(
            "- {{kind: IngressClass, namespace: '', name: {name}, annotations: {{ingressclass.kubernetes.io/is-default-class: '{default}'}}, spec: {{controller: {controller}}}}}\n"
        )
    };
    let own = "weir-gateway.github.io/gateway";
    for (others, name, classes, expected) in [
        ("", "weir", String::new(), true),
        ("", "nginx", String::new(), false),
        ("nginx", "nginx", String::new(), true),
        ("kong", "nginx", String::new(), false),
        ("", "public", class("public", own, "false"), true),
        (
            "nginx",
            "public",
            class("public", "k8s.io/ingress-nginx", "false"),
            true,
        ),
        (
            "nginx",
            "nginx",
            class("nginx", "example.com/other", "false"),
            false,
        ),
        ("", "none", class("weir", own, "false"), false),
        ("", "none", class("weir", own, "true"), true),
    ] {
        assert_eq!(
            is_served(others, name, &classes),
            expected,
            "{others} {name} {classes}"
        );
    }
}

#[test]
fn ingress_nginx_annotations_keep_their_effect() {
    let of = |annotation: &str, written: &str, r#type: &str| {
        let annotation = format!(
            "nginx.ingress.kubernetes.io/{}",
            annotation.replace(", ", ", nginx.ingress.kubernetes.io/")
        );
        let cluster = cluster_replacing_controllers(
            "nginx",
            &ingress_yaml("nginx", &annotation, &ingress_path_yaml(written, r#type)),
        );
        (cluster.proxy_route_named("ingress_infra_web_0-0"), cluster)
    };
    for (annotation, path, key, expected) in [
        (
            "rewrite-target: /$2",
            "/old(/|$)(.*)",
            "/rewrite/replacement",
            "/${2}",
        ),
        ("rewrite-target: /new", "/old", "/rewrite/path", "/new"),
        (
            "permanent-redirect: 'https://b.test/x'",
            "/",
            "/redirect",
            r#"{"host":"b.test","path":"/x","scheme":"https","status":301}"#,
        ),
        (
            "temporal-redirect: 'https://b.test$request_uri', temporal-redirect-code: '307'",
            "/",
            "/redirect",
            r#"{"host":"b.test","scheme":"https","status":307}"#,
        ),
        (
            "whitelist-source-range: '10.0.0.0/8,192.0.2.1'",
            "/",
            "/ip_restriction/allow",
            r#"["10.0.0.0/8","192.0.2.1"]"#,
        ),
        ("proxy-body-size: 8m", "/", "/body_bytes_max", "8388608"),
        ("upstream-vhost: b.test", "/", "/rewrite/host", "b.test"),
        (
            "enable-cors: 'true', cors-allow-origin: 'https://b.test'",
            "/",
            "/cors/credentials",
            "true",
        ),
        ("auth-url: 'http://a'", "/", "/respond/status", "503"),
        ("server-snippet: 'deny all;'", "/", "/respond/status", "503"),
        ("server-snippet: 'gzip on;'", "/", "/upstream", "infra_one_8080"),
        ("limit-connections: '5'", "/", "/upstream", "infra_one_8080"),
    ] {
        let (route, cluster) = of(annotation, path, "ImplementationSpecific");
        let found = route.pointer(key).map(json_to_text).unwrap_or_default();
        assert_eq!(found, expected, "{annotation}: {route}");
        let tells = ["auth", "snippet", "connections"]
            .iter()
            .any(|word| annotation.contains(word));
        assert_eq!(
            events(&cluster).len(),
            usize::from(tells),
            "{:?}",
            events(&cluster)
        );
    }
    let (_, cluster) = of("limit-rps: '10', limit-whitelist: 10.0.0.0/8", "/", "Prefix");
    let rules = json_array_items(&cluster.config_document["rules"]);
    assert_eq!(rules.len(), 1);
    assert_eq!(
        ["rate", "burst"].map(|key| json_to_text(&rules[0][key])),
        ["10/second", "51"]
    );
    assert_eq!(json_array_items(&rules[0]["route"]), ["ingress_infra_web_0-0"]);
    assert_eq!(json_to_text(&rules[0]["name"]), "ingress_infra_web_rps");
    // An invalid exemption does not lift the limit.
    let (route, cluster) = of("limit-rps: '10', limit-whitelist: nobody", "/", "Prefix");
    assert_eq!(route["upstream"], "infra_one_8080");
    assert_eq!(
        (
            json_array_items(&cluster.config_document["rules"]).len(),
            events(&cluster).len()
        ),
        (1, 2)
    );
}

#[test]
fn clients_are_sent_to_https_where_there_is_a_certificate_unless_the_ingress_says_otherwise() {
    let tls = format!(
        "tls: [{{hosts: [a.test], secretName: cert}}], {}",
        ingress_path_yaml("/", "Prefix")
    );
    for (others, class, annotations, redirects) in [
        ("", "weir", "", true),
        ("nginx", "nginx", "", true),
        (
            "nginx",
            "nginx",
            "nginx.ingress.kubernetes.io/ssl-redirect: 'false'",
            false,
        ),
        ("kong", "kong", "", false),
        (
            "kong",
            "kong",
            "konghq.com/protocols: https, konghq.com/https-redirect-status-code: '301'",
            true,
        ),
    ] {
        let cluster = cluster_replacing_controllers(others, &ingress_yaml(class, annotations, &tls));
        let routes = generated_routes(&cluster);
        let redirect = routes.iter().find(|route| route.get("redirect").is_some());
        assert_eq!(redirect.is_some(), redirects, "{class} {annotations}");
        if let Some(redirect) = redirect {
            assert_eq!(json_array_items(&redirect["matches"])[0]["scheme"], "http");
        }
        let listeners = json_array_items(&cluster.config_document["listen"]);
        let secure = listeners
            .iter()
            .find(|listener| json_to_text(&listener["name"]) == HTTPS_LISTENER)
            .unwrap();
        assert_eq!(
            json_to_text(&secure["tls"]["certificates"][0]["hosts"][0]),
            "a.test"
        );
    }
    // An ACME challenge must work over plain HTTP, because its host has no certificate yet.
    let solver = format!(
        "tls: [{{hosts: [a.test], secretName: cert}}], {}",
        ingress_path_yaml("/.well-known/acme-challenge/x", "Exact")
    );
    let cluster = cluster_replacing_controllers("nginx", &ingress_yaml("nginx", "", &solver));
    assert!(
        generated_routes(&cluster)
            .iter()
            .all(|route| route.get("redirect").is_none() || route["matches"][0]["path_prefix"] == "/")
    );
}

#[test]
fn kong_annotations_keep_their_effect() {
    let of = |annotations: &str, written: &str| {
        let cluster = cluster_replacing_controllers(
            "kong",
            &ingress_yaml(
                "kong",
                annotations,
                &ingress_path_yaml(written, "ImplementationSpecific"),
            ),
        );
        generated_routes(&cluster).last().cloned().unwrap_or_default()
    };
    assert_eq!(of("konghq.com/strip-path: 'true'", "/a")["strip_prefix"], true);
    assert_eq!(
        of("konghq.com/strip-path: 'true'", "/~/a/[0-9]+")["rewrite"]["replacement"],
        "${rest}"
    );
    assert_eq!(
        of("konghq.com/rewrite: /b/$1", "/~/a/([0-9]+)")["rewrite"]["replacement"],
        "/b/${1}"
    );
    assert_eq!(
        of("konghq.com/preserve-host: 'false'", "/a")["preserve_host"],
        false
    );
    assert_eq!(
        json_array_items(&of("konghq.com/methods: 'GET, POST'", "/a")["matches"]).len(),
        2
    );
    assert_eq!(
        json_array_items(&of("konghq.com/host-aliases: b.test", "/a")["hosts"]),
        ["a.test", "b.test"]
    );
}

#[test]
fn a_limit_may_be_attached_to_an_ingress_and_one_without_a_service_answers_503() {
    let policy = "- {kind: LimitPolicy, name: p, spec: {targetRefs: [{group: networking.k8s.io, kind: Ingress, name: web}], rules: [{windows: 5/minute}]}}\n";
    let mut cluster = cluster_replacing_controllers(
        "",
        &(ingress_yaml("weir", "", &ingress_path_yaml("/", "Prefix")) + policy),
    );
    assert_eq!(
        cluster.summarize_conditions_of("LimitPolicy p"),
        "web: Accepted Enforced"
    );
    cluster.objects.remove(Kind::Service, &Name::new("infra", "one"));
    cluster.reconcile();
    assert_eq!(cluster.simulate_request(HTTP_LISTENER, "a.test/"), "503");
    assert_eq!(
        events(&cluster),
        ["Ingress infra/web: Service `infra/one` not found"]
    );
}
