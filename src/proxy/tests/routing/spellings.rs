//! Spellings of a path that match several routes, with and without `routing.tolerant_upstreams`.

use super::path_parameters::{CONSUMERS, assert_path_outcomes};
use crate::tests::auth::jwt::send_get;
use crate::tests::*;

const TOLERANT: &str = "routing: {tolerant_upstreams: true}\n";
const REST: &str = "{name: rest, upstream: up}";

#[tokio::test]
async fn ordinary_urls_count_once_under_the_limit_of_their_route() {
    for (condition, plain, url) in [
        ("path: /login", "/login", "/login;jsessionid=1"),
        ("path_prefix: '/m/v1:0'", "/m/v1:0/run", "/m/v1%3A0/run"),
        ("path_prefix: /%40acme", "/%40acme/ui", "/@acme/ui"),
        ("path_regex: '/f/.*[.]pdf'", "/f/a.pdf", "/f/a%3B%20b.pdf"),
    ] {
        for scope in ["route: r", "by: route", "route: r, hits: {statuses: [200]}"] {
            let config = format!(
                "routes: [{{name: r, {condition}, upstream: up}}, {REST}]\n\
                rules: [{{name: a, windows: 2/year, {scope}}}, {{name: b, windows: 9/year, route: rest}}]"
            );
            assert_path_outcomes(&config, &[(url, "="), (plain, "="), (url, "429"), ("/", "=")]).await;
        }
    }
}

#[tokio::test]
async fn tolerated_spellings_gain_restrictions_and_keep_their_destination() {
    let config = format!(
        "  - {{name: other, targets: 'http://127.0.0.1:9'}}\n{TOLERANT}\
        rules: [{{name: r, windows: 2/year, route: [api, far]}}]\nroutes:\n\
        - {{name: api, path_prefix: /api, upstream: up, strip_prefix: true}}\n\
        - {{name: far, path: /far, upstream: other}}\n\
        - {{name: docs, path: /docs, redirect: {{path: /docs/}}}}\n\
        - {{name: twin, path_prefix: /a/Admin, upstream: up}}\n\
        - {{name: admin, path_prefix: /a/admin, upstream: up, CLOSED}}\n\
        - {{name: old, path: /a/admin/old, redirect: {{path: /}}}}\n\
        - {{name: health, path: /a/admin/health, upstream: up}}\n\
        - {REST}"
    );
    let expected = [
        ("/API/x", "="),
        ("/far/", "="),
        ("/api/x", "429"),
        ("/docs/", "="),
        ("/Docs", "="),
        ("/a/ADMIN", "403"),
        ("/A/admin/old", "403"),
        ("/a/admin/health", "="),
        ("/A/admin/../x", "/A/x"),
    ];
    assert_path_outcomes(&config, &expected).await;
}

#[tokio::test]
async fn selectors_and_path_keys_cover_all_spellings() {
    for keys in ["for: 'path:/a%3Ab'", "for: 'path:/A:b/'", "by: path"] {
        let config = format!(
            "{TOLERANT}limits: {{exempt: 'path:/Up'}}\nrules: [{{name: r, windows: 1/year, {keys}}}]"
        );
        let expected = [("/a:b", "="), ("/A%3AB/", "429"), ("/Up", "="), ("/Up", "=")];
        assert_path_outcomes(&config, &expected).await;
    }
}

#[tokio::test]
async fn a_route_can_reject_or_redirect_one_encoding() {
    for action in ["respond: {status: 400, body: '{}'}", "redirect: {path: /@me}"] {
        let config = format!("routes: [{{name: r, path: /%40me, {action}}}, {REST}]");
        assert_path_outcomes(&config, &[("/@me", "=")]).await;
    }
}

#[tokio::test]
async fn a_long_path_may_not_have_every_kind_of_delimiter() {
    let paths = [
        ("/a;b%2Fc%3B%5C", 100),
        ("/a;b%2Fc%3B%5C", 200),
        ("/a%2Fb%3Bc", 500),
    ];
    let [short, long, encoded] = paths.map(|(segment, count)| segment.repeat(count));
    assert_path_outcomes("", &[(&short, "="), (&long, "400"), (&encoded, "=")]).await;
}

#[tokio::test]
async fn the_stricter_authentication_applies_and_its_failures_count() {
    let upstream = MockUpstream::spawn_echo().await;
    let config = format!(
        "{TOLERANT}{CONSUMERS}\
        rules: [{{name: r, windows: 1/year, route: admin, hits: {{statuses: [401]}}}}]\nroutes:\n\
        - {{name: admin, path: /admin, upstream: up, auth: {{deny: 'consumer:c'}}}}\n\
        - {{name: query, path: /query, upstream: up, auth: {{from: 'query:k'}}}}\n\
        - {{name: rest, upstream: up, auth: on}}"
    );
    let gateway = Gateway::start(upstream.address, &config);
    let key = "X-Api-Key: acme-key";
    for (path, fields, status) in [
        ("/About", key, 200),
        ("/Query", key, 400),
        ("/Admin", key, 403),
        ("/Admin", "", 401),
        ("/ADMIN", "", 429),
    ] {
        assert_eq!(send_get(&gateway, path, fields).await.status(), status, "{path}");
    }
}

#[tokio::test]
async fn forward_auth_restricts_all_spellings_on_routes_without_an_upstream() {
    let config = format!(
        "node_id: a\nlisten: [{{address: '127.0.0.1:0', forward_auth: true}}]\n\
        proxy: {{workers: 1, trusted_proxies: 127.0.0.1}}\n{TOLERANT}{CONSUMERS}\
        routes: [{{name: a, path: /admin, auth: on, respond: {{status: 200}}}}, {{name: b, respond: {{status: 200}}}}]"
    );
    let gateway = Gateway::start_from_yaml(&config, Arc::new(|| Box::pin(std::future::ready(()))));
    for (path, status) in [("/Admin/", 401), ("/admin;x", 401), ("/About;x", 200)] {
        let fields = format!(
            "X-Forwarded-For: 192.0.2.1|X-Forwarded-Method: GET|X-Forwarded-Host: a|X-Forwarded-Uri: {path}"
        );
        assert_eq!(send_get(&gateway, "/", &fields).await.status(), status, "{path}");
    }
}

#[tokio::test]
async fn a_known_method_in_another_case_keeps_its_restrictions() {
    let upstream = MockUpstream::spawn_echo().await;
    let config = format!(
        "routes: [{{name: writes, methods: [POST, PURGE], auth: on, upstream: up}}, {REST}]\n\
        rules: [{{name: r, matches: [{{methods: PATCH}}], windows: 1/year}}]"
    );
    let gateway = Gateway::start(upstream.address, &config);
    for (method, status, forwarded) in [
        ("post", 401, ""),
        ("Purge", 401, ""),
        ("patch", 200, "PATCH /"),
        ("PATCH", 429, ""),
        ("trace", 405, ""),
        ("head", 400, ""),
        ("custom", 200, "custom /"),
    ] {
        let response =
            with_timeout(gateway.send_request(&format!("{method} / HTTP/1.1\r\nHost: a\r\n\r\n"))).await;
        assert_eq!(response.status(), status, "{method}");
        assert!(response.body_text().starts_with(forwarded), "{method}");
    }
}
