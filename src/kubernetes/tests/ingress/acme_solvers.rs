//! Tests of cert-manager's HTTP-01 solver when another namespace owns the host.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::json;

use super::nginx::{HTTP_LISTENER, config_map_yaml, ingress_yaml, nginx_cluster_with};
use super::tenants::{
    ALLOWLIST_ANNOTATION, random_ingress, route_settings_for_request, with_namespace_and_year,
};
use crate::tests::{Cluster, json_array_items, json_to_text};

const CHALLENGE_URL: &str = "a.test/.well-known/acme-challenge/NzRQOsG_xaaa-bbbb";
const SOLVER_UPSTREAM: &str = "web_one_8080";

/// Returns the solver Ingress that cert-manager creates, with additional `annotations`.
fn solver_ingress_yaml(annotations: &str, class: &str, path_type: &str) -> String {
    let annotations = format!("whitelist-source-range: '0.0.0.0/0,::/0', {annotations}");
    with_namespace_and_year(
        "web",
        2031,
        &ingress_yaml("solver", &annotations, &format!("{CHALLENGE_URL} one"), ""),
    )
    .replace("ImplementationSpecific", path_type)
    .replace("Name: nginx", &format!("Name: {class}"))
}

#[test]
fn a_solver_gets_its_challenge_and_no_other_request() {
    let seeds = std::env::var("WEIR_TEST_SEEDS").map_or(60, |text| text.parse().unwrap());
    let mut guarded = 0;
    for seed in 0..seeds {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut objects = String::new();
        for (year, namespace) in (2020..).zip(["infra", "infra", "infra", "app"]) {
            objects += &with_namespace_and_year(
                namespace,
                year,
                &random_ingress(random, &format!("i{year}"), &["a.test"]),
            );
        }
        if random.random_bool(0.3) {
            objects += &with_namespace_and_year("web", 2030, &random_ingress(random, "other", &["a.test"]));
        }
        if random.random_bool(0.2) {
            objects += &config_map_yaml("whitelist-source-range: 10.0.0.0/8");
        }
        let mut cluster = nginx_cluster_with(&[]);
        cluster.options.take_over.insert("kong".to_owned());
        let [class, path_type] = [
            &["nginx", "weir", "kong"][..],
            &["Exact", "ImplementationSpecific"],
        ]
        .map(|texts| *texts.choose(random).unwrap());
        let solver = solver_ingress_yaml("", class, path_type);
        let requests = [
            "a.test/",
            "a.test/admin",
            "a.test/admin/x",
            "a.test/api",
            &format!("{CHALLENGE_URL}/x"),
            &format!("{CHALLENGE_URL}0"),
        ];
        let [before, after] = [&objects, &solver].map(|added| {
            cluster.upsert_objects(added);
            cluster.reconcile();
            requests.map(|request| route_settings_for_request(&cluster, &format!("{request} scheme:http")))
        });
        let context = format!("seed {seed}\n{objects}{solver}");
        for (before, after) in before.iter().zip(&after).filter(|(before, _)| before.is_some()) {
            assert_eq!(before, after, "{context}");
        }
        let route =
            &route_settings_for_request(&cluster, &format!("{CHALLENGE_URL} scheme:http")).unwrap()["route"];
        assert_eq!(
            (&route["name"], &route["upstream"]),
            (&json!("ingress_web_solver_0-0"), &json!(SOLVER_UPSTREAM)),
            "{context}"
        );
        let owner = before[5]
            .as_ref()
            .filter(|one| !json_to_text(&one["route"]["name"]).starts_with("ingress_web_"));
        if owner.is_some_and(|one| one["rules"] != json!([])) {
            guarded += 1;
            assert_eq!(
                route["response_headers"]["set"]["Content-Security-Policy"], "sandbox",
                "{context}"
            );
        }
    }
    assert!(guarded > 0);
}

#[test]
fn a_solver_below_a_protected_path_cannot_use_the_credentials_of_the_host() {
    let own = r#"affinity: cookie, configuration-snippet: 'more_set_headers "Content-Security-Policy: img-src a";'"#;
    for protection in [
        ALLOWLIST_ANNOTATION,
        "limit-rps: '5'",
        "auth-url: 'https://id.test/'",
        "auth-tls-secret: ca",
    ] {
        let cluster = nginx_cluster_with(&[
            ingress_yaml("web", protection, "a.test/ one", ""),
            solver_ingress_yaml(own, "nginx", "Exact"),
        ]);
        let route = cluster.route_for(HTTP_LISTENER, CHALLENGE_URL).unwrap();
        assert!(
            json_to_text(&route["upstream"]).starts_with(SOLVER_UPSTREAM),
            "{protection}"
        );
        assert_eq!(
            json_array_items(&route["request_headers"]["remove"]),
            ["Authorization", "Cookie"]
        );
        assert_eq!(
            json_array_items(&route["response_headers"]["remove"]),
            ["Set-Cookie"]
        );
        assert_eq!(
            route["response_headers"]["set"],
            json!({"Content-Security-Policy": "sandbox"})
        );
        assert!(route["session_cookie"].is_null());
        assert!(!cluster.unenforced().contains(&"Ingress web/solver".to_owned()));
    }
}

#[test]
fn nothing_but_a_plain_challenge_is_exempt_from_protection() {
    let solver = solver_ingress_yaml("", "nginx", "Exact");
    let transformer = solver.replace("annotations: {", r#"annotations: {"konghq.com/plugins": p, "#)
        + "- {kind: KongPlugin, namespace: web, name: p, plugin: response-transformer, config: {remove: {headers: [Content-Security-Policy]}}}\n";
    let directory = "a.test/.well-known/acme-challenge/";
    for (annotations, url, guest) in [
        (ALLOWLIST_ANNOTATION, "a.test/", solver.replace("Exact", "Prefix")),
        (
            ALLOWLIST_ANNOTATION,
            "a.test/",
            solver
                .replace("Exact", "ImplementationSpecific")
                .replace("NzRQOsG_xaaa-bbbb", ""),
        ),
        (ALLOWLIST_ANNOTATION, "a.test/", transformer),
        (ALLOWLIST_ANNOTATION, directory, solver.clone()),
        (
            "limit-rps: '5', use-regex: 'true'",
            "a.test/.well-known/acme-challenge/[^/]+",
            solver.clone(),
        ),
        ("", CHALLENGE_URL, solver.clone()),
        (
            &format!("auth-url: 'https://{CHALLENGE_URL}'").replace("a.test", "id.test"),
            "b.test/",
            solver.replace("a.test", "id.test"),
        ),
    ] {
        let login = ingress_yaml("login", "", "id.test/ one", "");
        let cluster = nginx_cluster_with(&[
            ingress_yaml("web", annotations, &format!("{url} one"), ""),
            login,
            guest.clone(),
        ]);
        for request in [
            CHALLENGE_URL.to_owned(),
            CHALLENGE_URL.replace("a.test", "id.test"),
        ] {
            assert_ne!(
                cluster.simulate_request(HTTP_LISTENER, &request),
                SOLVER_UPSTREAM,
                "{annotations} {url} {guest}"
            );
        }
    }
    let mut cluster = nginx_cluster_with(&[
        ingress_yaml("web", ALLOWLIST_ANNOTATION, "a.test/ one", ""),
        solver,
    ]);
    cluster.options.has_exclusive_hosts = true;
    cluster.reconcile();
    assert_eq!(
        cluster.simulate_request(HTTP_LISTENER, CHALLENGE_URL),
        "infra_one_8080"
    );
}

#[test]
fn the_http_route_of_a_solver_is_served_below_a_limited_and_authenticated_one() {
    let path = CHALLENGE_URL.trim_start_matches("a.test");
    for matched in ["{value: /}", "{type: RegularExpression, value: '/.*'}"] {
        let cluster = Cluster::new(&format!(
            "- {{kind: KongPlugin, name: auth, plugin: key-auth}}
- {{kind: LimitPolicy, name: p, spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: app}}], rules: [{{windows: 5/minute}}]}}}}
- {{kind: HTTPRoute, name: app, annotations: {{konghq.com/plugins: auth}}, spec: {{parentRefs: [{{name: all}}], hostnames: [a.test],
    rules: [{{matches: [{{path: {matched}}}], backendRefs: [{{name: one, port: 8080}}]}}]}}}}
- {{kind: HTTPRoute, namespace: web, created: '2031-01-01T00:00:00Z', name: solver, spec: {{parentRefs: [{{name: all, namespace: infra}}], hostnames: [a.test],
    rules: [{{matches: [{{path: {{type: Exact, value: {path}}}}}], backendRefs: [{{group: '', kind: Service, namespace: web, name: one, port: 8080, weight: 1}}]}}]}}}}"
        ));
        let [challenge, other] =
            [CHALLENGE_URL, "a.test/x"].map(|request| cluster.route_for("infra_all_80", request).unwrap());
        assert_eq!(challenge["upstream"], SOLVER_UPSTREAM);
        assert!(challenge["auth"].is_null() && !other["auth"].is_null());
    }
}
