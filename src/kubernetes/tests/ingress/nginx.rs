//! Ingresses that are taken over from ingress-nginx.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::NginxConfigMap;
use crate::resources::Name;
use crate::tests::{Cluster, assert_valid_config, json_array_items, json_to_text};

pub(crate) const HTTP_LISTENER: &str = "weir_ingress__80";
pub(crate) const TLS_SPEC: &str = "tls: [{hosts: [a.test], secretName: cert}],";

/// Returns an Ingress with one path. `annotations` are a YAML mapping without prefixes, and `url` is `HOST/PATH SERVICE`.
pub(crate) fn ingress_yaml(name: &str, annotations: &str, url: &str, more: &str) -> String {
    let annotations: serde_json::Map<String, Value> =
        serde_saphyr::from_str(&format!("{{{annotations}}}")).unwrap();
    let prefixed =
        |(key, value): (String, Value)| (format!("nginx.ingress.kubernetes.io/{key}"), json_to_text(&value));
    let annotations: Value = annotations.into_iter().map(prefixed).collect();
    let (url, service) = url.split_once(' ').unwrap();
    let (host, path) = url.split_at(url.find('/').unwrap());
    format!(
        "- {{kind: Ingress, name: {name}, annotations: {annotations}, spec: {{ingressClassName: nginx, {more} rules: [{{host: '{host}', \
         http: {{paths: [{{path: '{path}', pathType: ImplementationSpecific, backend: {{service: {{name: {service}, port: {{number: 8080}}}}}}}}]}}}}]}}}}\n"
    )
}

pub(crate) fn config_map_yaml(data: &str) -> String {
    format!(
        "- {{kind: ConfigMap, namespace: ingress-nginx, name: ingress-nginx-controller, data: {{{data}}}}}\n"
    )
}

pub(crate) fn nginx_cluster_with(objects: &[String]) -> Cluster {
    let mut cluster = Cluster::new("");
    cluster.options.take_over.insert("nginx".to_owned());
    cluster.upsert_objects("- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}");
    cluster.upsert_objects(&objects.concat());
    cluster.reconcile();
    assert_valid_config(&cluster, &objects.concat());
    cluster
}

/// Returns a cluster with only the Ingress `web` for `a.test/`, and the route of that Ingress.
pub(crate) fn single_ingress_cluster(annotations: &str) -> (Cluster, Value) {
    let cluster = nginx_cluster_with(&[ingress_yaml("web", annotations, "a.test/ one", "")]);
    let route = cluster.proxy_route_named("ingress_infra_web_0-0");
    (cluster, route)
}

pub(crate) fn events_text(cluster: &Cluster) -> String {
    let events = crate::translate::pipeline::translate(&cluster.objects, &cluster.options).events;
    events
        .iter()
        .map(|event| format!("{}: {}\n", event.name.name, event.message))
        .collect()
}

fn has_route(cluster: &Cluster, name: &str) -> bool {
    json_array_items(&cluster.config_document["routes"])
        .iter()
        .any(|route| route["name"] == format!("ingress_infra_{name}"))
}

#[test]
fn an_unsupported_access_control_closes_what_it_protects_in_nginx() {
    for (annotation, other_path) in [
        ("auth-type: basic, auth-secret: gone", "infra_two_8080"),
        ("auth-type: digest, auth-secret: cert", "infra_two_8080"),
        ("enable-modsecurity: 'True'", "infra_two_8080"),
        ("configuration-snippet: 'internal;'", "infra_two_8080"),
        ("allowlist-source-range: ','", "infra_two_8080"),
        ("auth-tls-secret: infra/ca", "503"),
        (
            "server-snippet: 'location /api/debug { allow 10.0.0.0/8; deny all; }'",
            "503",
        ),
    ] {
        let cluster = nginx_cluster_with(&[
            ingress_yaml("guarded", annotation, "a.test/ one", ""),
            ingress_yaml("path", "", "a.test/api two", ""),
            ingress_yaml("host", "", "b.test/ three", ""),
        ]);
        let answers =
            ["a.test/", "a.test/api", "b.test/"].map(|url| cluster.simulate_request(HTTP_LISTENER, url));
        assert_eq!(answers, ["503", other_path, "infra_three_8080"], "{annotation}");
        assert_eq!(
            cluster.unenforced().len(),
            1 + usize::from(other_path == "503"),
            "{annotation}"
        );
    }
}

#[test]
fn a_protected_pattern_that_cannot_be_compiled_does_not_fall_through() {
    let guard = "use-regex: 'true', whitelist-source-range: 10.0.0.0/8";
    let cluster = nginx_cluster_with(&[
        ingress_yaml("admin", guard, "a.test/admin/(?!login) one", ""),
        ingress_yaml("open", "", "a.test/ two", ""),
    ]);
    assert_eq!(
        ["a.test/Admin/users", "a.test/shop"].map(|url| cluster.simulate_request(HTTP_LISTENER, url)),
        ["503", "infra_two_8080"]
    );
    assert_eq!(cluster.unenforced(), ["Ingress infra/admin"]);
}

#[test]
fn the_config_map_and_the_defaults_apply_only_to_ingresses_of_nginx() {
    let cluster = nginx_cluster_with(&[
        config_map_yaml(
            "whitelist-source-range: 10.0.0.0/8, block-cidrs: 10.1.0.0/16, hsts-max-age: '5', worker-processes: '2'",
        ),
        ingress_yaml("inherits", "", "a.test/ one", TLS_SPEC),
        ingress_yaml(
            "own",
            "allowlist-source-range: 192.0.2.0/24, denylist-source-range: 192.0.2.1, proxy-body-size: '0'",
            "b.test/ one",
            "",
        ),
        ingress_yaml("native", "", "c.test/ one", "").replace("Name: nginx", "Name: weir"),
    ]);
    let [inherits, own, native] = ["inherits", "own", "native"]
        .map(|name| cluster.proxy_route_named(&format!("ingress_infra_{name}_0-0")));
    assert_eq!(
        inherits["ip_restriction"],
        json!({"allow": ["10.0.0.0/8"], "deny": ["10.1.0.0/16"]})
    );
    assert_eq!(
        own["ip_restriction"],
        json!({"allow": ["192.0.2.0/24"], "deny": ["192.0.2.1", "10.1.0.0/16"]})
    );
    assert_eq!(json_to_text(&inherits["body_bytes_max"]), "1048576");
    assert_eq!(
        inherits["response_headers"]["set"]["Strict-Transport-Security"],
        "max-age=5; includeSubDomains"
    );
    for absent in [
        &own["body_bytes_max"],
        &own["response_headers"],
        &native["ip_restriction"],
        &native["body_bytes_max"],
    ] {
        assert!(absent.is_null(), "{absent}");
    }
    assert_eq!(
        events_text(&cluster),
        "ingress-nginx-controller: Weir ignores `worker-processes`\n"
    );
}

#[test]
fn a_missing_or_unenforceable_config_map_closes_all_ingresses_of_nginx() {
    let web = ingress_yaml("web", "", "a.test/ one", "");
    assert_eq!(
        nginx_cluster_with(&[config_map_yaml("block-user-agents: bot"), web.clone()])
            .simulate_request(HTTP_LISTENER, "a.test/"),
        "503"
    );
    let mut cluster = nginx_cluster_with(&[web]);
    cluster.options.nginx_config_map = NginxConfigMap::Named(Name::new("edge", "gone"));
    cluster.reconcile();
    assert_eq!(cluster.simulate_request(HTTP_LISTENER, "a.test/"), "503");
    assert!(events_text(&cluster).contains("`edge/gone` was not found"));
}

#[test]
fn https_redirects_follow_the_certificate_of_the_host() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml("first", "", "a.test/ one", TLS_SPEC),
        ingress_yaml("second", "", "a.test/login one", ""),
        ingress_yaml("off", "ssl-redirect: 'False'", "a.test/off one", ""),
        ingress_yaml("acme", "", "a.test/.well-known/acme-challenge/t one", ""),
        ingress_yaml(
            "wildcard",
            "ssl-redirect: 'True'",
            "*.b.test/ one",
            &TLS_SPEC.replace("a.test", "'*.b.test'"),
        ),
        ingress_yaml("below", "", "x.b.test/ one", ""),
        ingress_yaml(
            "forced",
            "force-ssl-redirect: 'true', ssl-redirect: 'false'",
            "c.test/ one",
            "",
        ),
        ingress_yaml("plain", "", "d.test/ one", ""),
    ]);
    let names = [
        "first", "second", "off", "acme", "wildcard", "below", "forced", "plain",
    ];
    let redirected: Vec<_> = names
        .into_iter()
        .filter(|name| has_route(&cluster, &format!("{name}_0-0-https")))
        .collect();
    assert_eq!(redirected, ["first", "second", "wildcard", "below", "forced"]);
}

#[test]
fn a_redirect_does_not_outrank_a_longer_pattern() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml("root", "use-regex: 'true'", "a.test/ one", TLS_SPEC),
        ingress_yaml("acme", "", "a.test/.well-known/acme-challenge/t two", ""),
    ]);
    let matches = json_array_items(&cluster.proxy_route_named("ingress_infra_acme_0-0")["matches"]);
    assert!(matches.iter().any(|one| one["scheme"] == "http"), "{matches:?}");
}

#[test]
fn a_host_without_a_secret_gets_the_default_certificate_or_an_event() {
    let mut cluster = nginx_cluster_with(&[ingress_yaml(
        "web",
        "",
        "a.test/ one",
        "tls: [{hosts: [a.test]}],",
    )]);
    assert!(events_text(&cluster).contains("web: a `tls` entry has no certificate"));
    cluster.options.default_certificate = Some(Name::new("web", "cert"));
    cluster.reconcile();
    assert_eq!(events_text(&cluster), "");
    assert!(
        json_array_items(&cluster.config_document["listen"])
            .iter()
            .any(|one| one["name"] == "weir_ingress__443")
    );
}

#[test]
fn rewrite_targets_behave_as_in_nginx() {
    for (target, path, key, expected) in [
        ("/", "/", "/rewrite", ""),
        ("/", "/", "/matches/0/path_starts_with", "/"),
        ("/", "/old", "/rewrite/path", "/"),
        ("/new/$1$2", "/old/(.*)", "/rewrite/replacement", "/new/${1}"),
        ("https://b.test/$1", "/old/(.*)", "/redirect/replacement", "/${1}"),
        ("/x?page=$1", "/old/(.*)", "/respond/status", "503"),
        ("$request_uri", "/old", "/respond/status", "503"),
    ] {
        let cluster = nginx_cluster_with(&[ingress_yaml(
            "web",
            &format!("rewrite-target: '{target}'"),
            &format!("a.test{path} one"),
            "",
        )]);
        let route = cluster.proxy_route_named("ingress_infra_web_0-0");
        assert_eq!(
            route.pointer(key).map(json_to_text).unwrap_or_default(),
            expected,
            "{target}: {route}"
        );
    }
}

#[test]
fn a_canary_takes_only_its_share_and_keeps_the_access_rules_of_the_main_ingress() {
    let canary = "canary: 'true', canary-weight: '20', canary-by-header: X-Canary, canary-by-cookie: beta";
    let cluster = nginx_cluster_with(&[
        ingress_yaml("canary", canary, "a.test/ two", ""),
        ingress_yaml("main", "allowlist-source-range: 10.0.0.0/8", "a.test/ one", ""),
        ingress_yaml("orphan", canary, "b.test/ two", ""),
    ]);
    for (request, expected) in [
        ("a.test/", "80*infra_one_8080 20*infra_two_8080"),
        ("a.test/ x-canary:always", "infra_two_8080"),
        ("a.test/ x-canary:never cookie:beta=always", "infra_one_8080"),
        ("a.test/ cookie:a=1;beta=always", "infra_two_8080"),
        (
            "a.test/ cookie:notbeta=always",
            "80*infra_one_8080 20*infra_two_8080",
        ),
        ("b.test/", "404"),
    ] {
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, request),
            expected,
            "{request}"
        );
    }
    assert!(cluster.proxy_route_named("ingress_infra_main_0-0-canary-0")["ip_restriction"].is_object());
    assert!(events_text(&cluster).starts_with("orphan: the canary gets no requests"));
}

#[test]
fn timeouts_and_hashing_get_their_own_upstream() {
    let (cluster, route) = single_ingress_cluster(
        "proxy-read-timeout: '3600', proxy-send-timeout: '3600', proxy-connect-timeout: '9', upstream-hash-by: $http_x_user",
    );
    assert_eq!(route["response_timeout"], "1h");
    let upstreams = json_array_items(&cluster.config_document["upstreams"]);
    let upstream = upstreams
        .iter()
        .find(|one| one["name"] == route["upstream"])
        .unwrap();
    assert_eq!(
        ["idle_timeout", "connect_timeout", "balance"].map(|key| json_to_text(&upstream[key])),
        ["3600s", "9s", "hash:header:x-user"]
    );
    assert_eq!(events_text(&cluster), "");
}

#[test]
fn auth_url_becomes_external_authentication_or_closes_the_ingress() {
    let (cluster, route) = single_ingress_cluster(
        "auth-url: 'http://one.app.svc.cluster.local:8080/auth?g=1', auth-response-headers: 'X-User, X-Mail', auth-signin: 'https://$host/start?rm=$request_method'",
    );
    let expected = json!({
        "upstream": "app_one_8080", "path": "/auth?g=1", "copy_headers": ["X-User", "X-Mail"],
        "sign_in": "https://{host}/start?rm={method}&rd={scheme}://{host}{uri}",
    });
    assert_eq!(
        (&route["external_auth"], &*events_text(&cluster)),
        (&expected, "")
    );
    let (_, route) = single_ingress_cluster("auth-url: 'https://$host/oauth2/auth'");
    assert_eq!(route["external_auth"]["upstream"], "infra_a.test_443");
    for url in [
        "http://auth.example.com/",
        "https://127.0.0.1/",
        "http://gone.app.svc/",
        "https://b.test$request_uri",
        "nonsense",
    ] {
        let (cluster, _) = single_ingress_cluster(&format!("auth-url: '{url}'"));
        assert_eq!(cluster.simulate_request(HTTP_LISTENER, "a.test/"), "503", "{url}");
        assert_eq!(cluster.unenforced(), ["Ingress infra/web"], "{url}");
    }
}

#[test]
fn global_authentication_applies_unless_an_ingress_opts_out() {
    let cluster = nginx_cluster_with(&[
        config_map_yaml("global-auth-url: 'https://id.example.com/check'"),
        ingress_yaml("web", "", "a.test/ one", ""),
        ingress_yaml("open", "enable-global-auth: 'false'", "b.test/ one", ""),
        ingress_yaml("acme", "", "a.test/.well-known/acme-challenge/t one", ""),
    ]);
    let is_checked = |name: &str| {
        cluster.proxy_route_named(&format!("ingress_infra_{name}_0-0"))["external_auth"].is_object()
    };
    assert_eq!(["web", "open", "acme"].map(is_checked), [true, false, false]);
}

#[test]
fn an_ignored_annotation_is_served_with_an_event() {
    for annotation in [
        "affinity: cookie, affinity-mode: persistent",
        "custom-http-errors: '404'",
        "enable-access-log: 'false'",
        "proxy-read-timeout: 60s",
        "proxy-send-timeout: '5'",
        "canary-weight: '5'",
        "enable-cors: 'true', cors-allow-origin: 'https://b.test/'",
        "configuration-snippet: 'gzip on;'",
        "misspelled: 'false'",
    ] {
        let (cluster, route) = single_ingress_cluster(annotation);
        assert!(route["upstream"].is_string(), "{annotation}: {route}");
        assert_eq!(events_text(&cluster).lines().count(), 1, "{annotation}");
    }
}

fn secret_yaml(namespace: &str, data: &[(&str, &str)]) -> String {
    let data: Value = data
        .iter()
        .map(|(key, text)| (*key, STANDARD.encode(text)))
        .collect();
    format!("- {{kind: Secret, namespace: {namespace}, name: users, data: {data}}}\n")
}

#[test]
fn both_kinds_of_htpasswd_secrets_protect_all_paths_but_acme_challenges() {
    let file = [("auth", "# staff\r\nann:{PLAIN}a\r\n\r\nbob:rqXexS6ZhobKA\r\n")];
    for (kind, data, event) in [
        ("auth-file", file, "line 4: unsupported"),
        ("auth-map", [("ann", "{PLAIN}a\n")], ""),
    ] {
        let annotations =
            format!("auth-type: basic, auth-secret: users, auth-realm: Staff, auth-secret-type: {kind}");
        let cluster = nginx_cluster_with(&[
            secret_yaml("infra", &data),
            ingress_yaml("web", &annotations, "a.test/ one", ""),
            ingress_yaml(
                "acme",
                &annotations,
                "a.test/.well-known/acme-challenge/t one",
                "",
            ),
        ]);
        let auth = ["web", "acme"].map(|name| {
            cluster.proxy_route_named(&format!("ingress_infra_{name}_0-0"))["basic_auth"].clone()
        });
        assert_eq!(
            auth,
            [json!({"users": ["ann:{PLAIN}a"], "realm": "Staff"}), Value::Null]
        );
        let events = events_text(&cluster);
        assert!(
            events.contains(event) && events.is_empty() == event.is_empty(),
            "{events}"
        );
    }
}

#[test]
fn a_secret_of_another_namespace_needs_the_consent_of_the_config_map() {
    for (allowed, expected) in [("false", "503"), ("true", "infra_one_8080")] {
        let cluster = nginx_cluster_with(&[
            config_map_yaml(&format!("allow-cross-namespace-resources: '{allowed}'")),
            secret_yaml("web", &[("auth", "ann:{PLAIN}a")]),
            ingress_yaml(
                "web",
                "auth-type: basic, auth-secret: web/users",
                "a.test/ one",
                "",
            ),
        ]);
        assert_eq!(cluster.simulate_request(HTTP_LISTENER, "a.test/"), expected);
    }
}

#[test]
fn passthrough_never_bypasses_an_access_control() {
    let other =
        |annotations: &str, path: &str| ingress_yaml("other", annotations, &format!("a.test{path} one"), "");
    let allowlist = "allowlist-source-range: 10.0.0.0/8";
    for (own, other, is_passed, event) in [
        ("", other("", "/api"), true, ""),
        ("", other(allowlist, "/.well-known/acme-challenge/t"), true, ""),
        (allowlist, String::new(), true, "source ranges also apply"),
        ("limit-rps: '5'", String::new(), true, "limits do not apply"),
        (
            "auth-type: basic, auth-secret: users",
            String::new(),
            false,
            "would bypass",
        ),
        ("", other(allowlist, "/admin"), false, "would bypass"),
        (
            "",
            other("", "/api").replace(
                "name: other",
                "namespace: web, created: '2020-01-01T00:00:00Z', name: other",
            ),
            false,
            "another namespace",
        ),
        (
            "",
            other("", "/api").replace(
                "name: other",
                "namespace: web, created: '2030-01-01T00:00:00Z', name: other",
            ),
            true,
            "gets no HTTPS requests",
        ),
    ] {
        let cluster = nginx_cluster_with(&[
            secret_yaml("infra", &[("auth", "ann:{PLAIN}a")]),
            ingress_yaml(
                "web",
                &format!("ssl-passthrough: 'true', {own}"),
                "a.test/ one",
                "",
            ),
            other,
        ]);
        let route = cluster.proxy_route_named("ingress_infra_web_0-0");
        assert_eq!(!route["tls_passthrough"].is_null(), is_passed, "{own} {event}");
        assert!(json_array_items(&route["listeners"]).contains(&json!("weir_ingress__443")));
        let events = events_text(&cluster);
        assert!(events.contains(event), "{events}");
        assert_eq!(
            events
                .lines()
                .filter(|line| !line.contains("of another namespace matches too"))
                .count(),
            1 + usize::from(!event.is_empty()) + usize::from(own.starts_with("limit")),
            "{events}"
        );
    }
}

#[test]
fn cookie_affinity_issues_the_cookie_that_its_upstream_hashes() {
    let (cluster, route) = single_ingress_cluster(
        "affinity: cookie, session-cookie-name: route, session-cookie-expires: '60', session-cookie-samesite: Lax",
    );
    assert_eq!(
        route["session_cookie"],
        json!({"name": "route", "attributes": "Path=/; HttpOnly; Max-Age=60; SameSite=Lax"})
    );
    assert_eq!(
        (json_to_text(&route["upstream"]), events_text(&cluster)),
        ("infra_one_8080_hash-cookie-route".to_owned(), String::new())
    );
}

#[test]
fn a_snippet_that_only_changes_headers_is_applied() {
    let snippet = r#"more_set_headers "X-Frame-Options: DENY"; proxy_hide_header Link; add_header Link a always; more_clear_headers Server;
        proxy_set_header Origin ""; proxy_set_header Upgrade $http_upgrade; proxy_set_header l5d-dst-override $service_name.$namespace:$service_port;"#;
    let (cluster, route) = single_ingress_cluster(&format!(
        "configuration-snippet: '{snippet}', upstream-vhost: $service_name.svc"
    ));
    assert_eq!(events_text(&cluster), "");
    let (request, response) = (&route["request_headers"], &route["response_headers"]);
    assert_eq!(response["set"], json!({"X-Frame-Options": "DENY", "Link": "a"}));
    assert_eq!(
        [&request["remove"][0], &response["remove"][0]],
        ["Origin", "Server"]
    );
    assert_eq!(
        [&request["set"]["l5d-dst-override"], &route["rewrite"]["host"]],
        ["one.infra:8080", "one.svc"]
    );
    for snippet in [
        "add_header A b; add_header X-Id $req_id;",
        "if ($http_a) { add_header A b; }",
        "more_set_headers -s 404 \"A: b\";",
    ] {
        let (cluster, route) = single_ingress_cluster(&format!("configuration-snippet: '{snippet}'"));
        assert!(
            route["response_headers"].is_null() && events_text(&cluster).contains("ignored"),
            "{snippet}"
        );
    }
}

#[test]
fn a_host_answers_all_of_its_requests_as_in_nginx() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml(
            "docs",
            "app-root: /docs/, from-to-www-redirect: 'true'",
            "a.test/docs/ one",
            "",
        ),
        ingress_yaml("any", "", "/ two", ""),
    ]);
    assert_eq!(
        ["a.test/docs/x", "a.test/other", "b.test/other"]
            .map(|url| cluster.simulate_request(HTTP_LISTENER, url)),
        ["infra_one_8080", "404", "infra_two_8080"]
    );
    for (label, matched, key, expected) in [
        ("0-0-slash", "/matches/0/path", "path", ["/docs", "/docs/"]),
        ("0-default-root", "/matches/0/path", "path", ["/", "/docs/"]),
        ("0-www", "/hosts/0", "host", ["www.a.test", "a.test"]),
    ] {
        let route = cluster.proxy_route_named(&format!("ingress_infra_docs_{label}"));
        assert_eq!(
            [route.pointer(matched).unwrap(), &route["redirect"][key]],
            expected
        );
    }
}

#[test]
fn a_forced_redirect_to_a_host_without_a_certificate_is_reported() {
    let (cluster, _) = single_ingress_cluster("force-ssl-redirect: 'true'");
    assert!(events_text(&cluster).contains("a host has no certificate"));
}

#[test]
fn a_duplicate_path_is_dropped_with_its_redirect() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml("a", "force-ssl-redirect: 'true'", "a.test/ one", ""),
        ingress_yaml("b", "", "a.test/ two", ""),
    ]);
    assert_eq!(
        cluster.simulate_request(HTTP_LISTENER, "a.test/"),
        "infra_two_8080"
    );
    assert!(!has_route(&cluster, "a_0-0-https"));
}

#[test]
fn limits_become_buckets_and_concurrency_limits_in_every_sync_mode() {
    let (mut cluster, _) = single_ingress_cluster(
        "limit-connections: '7', limit-rpm: '20', limit-rps: '0', limit-burst-multiplier: '2'",
    );
    for mode in ["gossip", "local", "bounded"] {
        cluster.options.mode = mode.to_owned();
        cluster.reconcile();
        let rules = json_array_items(&cluster.config_document["rules"]);
        let limits = [&rules[0]["concurrent"], &rules[1]["rate"], &rules[1]["burst"]].map(json_to_text);
        assert_eq!(
            (rules.len(), limits),
            (2, ["7", "20/minute", "41"].map(str::to_owned)),
            "{mode}"
        );
        assert_eq!(cluster.unenforced(), [""; 0], "{mode}");
    }
}

#[test]
fn an_alias_never_takes_the_host_of_another_ingress() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml("alias", "server-alias: 'b.test,c.test'", "a.test/api one", ""),
        ingress_yaml("owner", "", "b.test/ two", ""),
    ]);
    let answers = ["b.test/api", "c.test/api"].map(|url| cluster.simulate_request(HTTP_LISTENER, url));
    assert_eq!(answers, ["infra_two_8080", "infra_one_8080"]);
}

#[test]
fn access_controls_hold_while_a_host_has_ingresses_of_two_classes() {
    let native =
        |annotations, url| ingress_yaml("native", annotations, url, "").replace("Name: nginx", "Name: weir");
    let patterns = nginx_cluster_with(&[
        ingress_yaml("all", "use-regex: 'true'", "a.test/(.*) one", ""),
        native("allowlist-source-range: 10.0.0.0/8", "a.test/admin two"),
    ]);
    assert_eq!(
        patterns.simulate_request(HTTP_LISTENER, "a.test/admin"),
        "infra_two_8080"
    );
    let closed = nginx_cluster_with(&[
        ingress_yaml("all", "auth-tls-secret: infra/ca", "a.test/ one", ""),
        native("", "a.test/api two"),
    ]);
    assert_eq!(closed.simulate_request(HTTP_LISTENER, "a.test/api"), "503");
}

#[test]
fn a_protected_path_is_not_open_under_another_spelling() {
    let guard = "allowlist-source-range: 10.0.0.0/8";
    let cluster = nginx_cluster_with(&[
        ingress_yaml("open", "", "a.test/ one", ""),
        ingress_yaml("accent", guard, "a.test/café two", ""),
        ingress_yaml("sign", guard, "a.test/@me two", ""),
    ]);
    let answers = ["a.test/caf%C3%A9", "a.test/@me", "a.test/%40me"]
        .map(|url| cluster.simulate_request(HTTP_LISTENER, url));
    assert_eq!(answers, ["infra_two_8080"; 3]);
}

#[test]
fn an_empty_allowlist_closes_the_path() {
    let web = |annotations| ingress_yaml("web", annotations, "a.test/ one", "");
    for (objects, expected) in [
        ([web("allowlist-source-range: ''"), String::new()], "503"),
        ([web("whitelist-source-range: ' '"), String::new()], "503"),
        ([web(""), config_map_yaml("whitelist-source-range: ''")], "503"),
        (
            [
                web("whitelist-source-range: 10.0.0.0/8"),
                config_map_yaml("whitelist-source-range: ''"),
            ],
            "infra_one_8080",
        ),
    ] {
        assert_eq!(
            nginx_cluster_with(&objects).simulate_request(HTTP_LISTENER, "a.test/"),
            expected,
            "{objects:?}"
        );
    }
}

#[test]
fn an_empty_access_annotation_closes_the_ingress_unless_another_setting_decides() {
    for name in [
        "auth-url",
        "auth-type",
        "auth-tls-secret",
        "denylist-source-range",
    ] {
        let cluster = nginx_cluster_with(&[ingress_yaml("web", &format!("{name}: ''"), "a.test/ one", "")]);
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/"),
            "503",
            "{name}"
        );
        assert_eq!(cluster.unenforced(), ["Ingress infra/web"], "{name}");
    }
    let global = config_map_yaml("global-auth-url: 'http://two.infra.svc:8080/auth'");
    for (annotations, other, expected) in [
        ("auth-url: ''", &*global, "infra_one_8080"),
        ("auth-url: '', enable-global-auth: 'false'", &global, "503"),
        (
            "auth-tls-secret: '', auth-tls-verify-client: 'off'",
            "",
            "infra_one_8080",
        ),
    ] {
        let cluster = nginx_cluster_with(&[
            ingress_yaml("web", annotations, "a.test/ one", ""),
            other.to_owned(),
        ]);
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/"),
            expected,
            "{annotations}"
        );
    }
}

#[test]
fn an_empty_limit_or_global_auth_url_is_served_and_reported() {
    for (annotations, other, reported) in [
        ("limit-rps: ''", String::new(), "Ingress infra/web"),
        (
            "",
            config_map_yaml("global-auth-url: ''"),
            "ConfigMap ingress-nginx/ingress-nginx-controller",
        ),
    ] {
        let cluster = nginx_cluster_with(&[ingress_yaml("web", annotations, "a.test/ one", ""), other]);
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/"),
            "infra_one_8080"
        );
        assert_eq!(cluster.unenforced(), [reported]);
    }
}

#[test]
fn clients_cannot_forge_a_header_that_an_ignored_snippet_sets() {
    let snippet = "proxy_set_header X-User $remote_user; proxy_set_header X-Role guest; gzip on;";
    let on_ingress = single_ingress_cluster(&format!("configuration-snippet: '{snippet}'")).1;
    let everywhere = nginx_cluster_with(&[
        config_map_yaml(&format!("location-snippet: '{snippet}'")),
        ingress_yaml("web", "", "a.test/ one", ""),
    ]);
    for route in [on_ingress, everywhere.proxy_route_named("ingress_infra_web_0-0")] {
        assert_eq!(route["request_headers"]["remove"], json!(["X-User"]));
        assert_eq!(route["request_headers"]["set"]["X-Role"], "guest");
    }
}
