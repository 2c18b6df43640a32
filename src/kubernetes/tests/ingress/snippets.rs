//! Tests of nginx snippets that rewrite, redirect or deny requests. The snippets are modeled on the Nextcloud and Artifactory
//! charts and the authentik manual.

use serde_json::json;
use weir_config::{Pattern, Replacement};

use super::nginx::{HTTP_LISTENER, TLS_SPEC, events_text, ingress_yaml, nginx_cluster_with};
use crate::tests::{Cluster, json_to_text, summarize_route_action};

const NEXTCLOUD_SNIPPET: &str = r"server-snippet: 'server_tokens off; proxy_hide_header X-Powered-By;
    rewrite ^/.well-known/webfinger /index.php/.well-known/webfinger last;
    rewrite ^/.well-known/host-meta /public.php?service=host-meta last;
    rewrite ^/.well-known/host-meta.json /public.php?service=host-meta-json;
    location = /.well-known/caldav { return 301 $scheme://$host/remote.php/dav; }
    location = /robots.txt { allow all; log_not_found off; access_log off; }
    location ~ ^/(?:build|config|data)/ { deny all; }
    location ~ ^/(?:occ|db_) { deny all; }'";

const ARTIFACTORY_SNIPPET: &str = r"configuration-snippet: 'rewrite ^/(v2)/token /artifactory/api/docker/null/v2/token;
    rewrite ^/(v2)/([^\/]*)/(.*) /artifactory/api/docker/$2/$1/$3;'";

/// Returns the response status, or the upstream and the forwarded URL, for an HTTPS request to `a.test`.
fn request_result(cluster: &Cluster, path: &str) -> String {
    let route = cluster
        .route_for(HTTP_LISTENER, &format!("a.test{path} scheme:https"))
        .unwrap();
    if let Some(redirect) = route.get("redirect") {
        return format!("{} {}", redirect["status"], json_to_text(&redirect["path"]));
    }
    let rewrite = &route["rewrite"];
    let rewritten = match rewrite["regex"]
        .as_str()
        .map(|pattern| Pattern::try_new(pattern).unwrap())
    {
        Some(pattern) => Replacement::try_new(&json_to_text(&rewrite["replacement"]), &pattern)
            .unwrap()
            .expand(&pattern, path)
            .unwrap(),
        None => rewrite["path"].as_str().unwrap_or_default().to_owned(),
    };
    let query = route["request_query"]["add"].as_object().into_iter().flatten();
    let query: Vec<_> = query
        .map(|(name, value)| format!("?{name}={}", json_to_text(value)))
        .collect();
    format!("{} {rewritten}{}", summarize_route_action(&route), query.concat())
        .trim_end()
        .to_owned()
}

/// Returns an Ingress with the path `/` for the Service `one`, and `/artifactory/` for `two`.
fn two_path_ingress(annotations: &str) -> String {
    let second = "{path: /artifactory/, pathType: ImplementationSpecific, backend: {service: {name: two, port: {number: 8080}}}}, ";
    ingress_yaml("web", annotations, "a.test/ one", "").replace("paths: [", &format!("paths: [{second}"))
}

#[test]
fn the_server_snippet_of_nextcloud_is_applied() {
    for more in ["", "use-regex: 'true', ssl-redirect: 'false',"] {
        let cluster = nginx_cluster_with(&[ingress_yaml(
            "web",
            &format!("{more} {NEXTCLOUD_SNIPPET}"),
            "a.test/ one",
            TLS_SPEC,
        )]);
        assert_eq!(events_text(&cluster), "");
        for (path, expected) in [
            ("/login", "infra_one_8080"),
            (
                "/.well-known/webfinger",
                "infra_one_8080 /index.php/.well-known/webfinger",
            ),
            (
                "/.well-known/host-meta.json",
                "infra_one_8080 /public.php?service=host-meta",
            ),
            ("/.well-known/caldav", "301 /remote.php/dav"),
            ("/robots.txt", "404"),
            ("/config/config.php", "403"),
            ("/configure", "infra_one_8080"),
            ("/occ", "403"),
        ] {
            assert_eq!(request_result(&cluster, path), expected, "{more} {path}");
        }
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/data/a scheme:http"),
            "403"
        );
        assert_eq!(
            cluster.proxy_route_named("ingress_infra_web_0-0")["response_headers"]["remove"],
            json!(["X-Powered-By"])
        );
    }
}

#[test]
fn the_rewrites_of_artifactory_reach_the_backend_of_their_result_with_its_access_control() {
    let cluster = nginx_cluster_with(&[two_path_ingress(&format!(
        "allowlist-source-range: 10.0.0.0/8, {ARTIFACTORY_SNIPPET}"
    ))]);
    assert_eq!(events_text(&cluster), "");
    for (path, expected) in [
        ("/v2/", "infra_one_8080"),
        (
            "/v2/token",
            "infra_two_8080 /artifactory/api/docker/null/v2/token",
        ),
        (
            "/v2/local/app/tags/list",
            "infra_two_8080 /artifactory/api/docker/local/v2/app/tags/list",
        ),
    ] {
        assert_eq!(request_result(&cluster, path), expected, "{path}");
    }
    assert!(cluster.proxy_route_named("ingress_infra_web_0-rewrite-1")["ip_restriction"].is_object());
}

#[test]
fn a_rewrite_that_could_bypass_another_path_or_location_is_rejected() {
    let guarded = ingress_yaml(
        "guarded",
        "allowlist-source-range: 10.0.0.0/8",
        "a.test/admin two",
        "",
    );
    for (snippet, path, expected) in [
        (
            "configuration-snippet: 'rewrite ^/old/(.*) /new/$1;'",
            "/old/a",
            "infra_one_8080 /new/a",
        ),
        (
            "configuration-snippet: 'rewrite ^/old/(.*) /admin/$1;'",
            "/old/a",
            "503",
        ),
        (
            "configuration-snippet: 'rewrite ^/old/(.*) /$1;'",
            "/old/a",
            "503",
        ),
        (
            "configuration-snippet: 'rewrite ^/old/(.*) /$1 break;'",
            "/old/a",
            "infra_one_8080 /a",
        ),
        (
            "configuration-snippet: 'rewrite ^/a(.*) /new/$1;'",
            "/admin",
            "503",
        ),
        (
            "configuration-snippet: 'rewrite ^/old /new permanent;'",
            "/old",
            "301 /new",
        ),
        (
            "configuration-snippet: 'rewrite ^/x /y; rewrite ^/y /z;'",
            "/x",
            "503",
        ),
        (
            "server-snippet: 'rewrite ^/old/(.*) /new/$1 last; location /new/secret { deny all; }'",
            "/old/a",
            "503",
        ),
        (
            "server-snippet: 'location /admin/debug { deny all; }'",
            "/admin/debug/a",
            "403",
        ),
        (
            r#"server-snippet: 'location ~* "\.git" { return 404; }'"#,
            "/admin/.GIT/config",
            "404",
        ),
        (
            r#"server-snippet: 'location ~* "\.git" { return 404; }'"#,
            "/digit",
            "infra_one_8080",
        ),
    ] {
        let cluster = nginx_cluster_with(&[ingress_yaml("web", snippet, "a.test/ one", ""), guarded.clone()]);
        assert_eq!(request_result(&cluster, path), expected, "{snippet}");
        assert_eq!(events_text(&cluster).is_empty(), expected != "503", "{snippet}");
    }
}

#[test]
fn an_auth_snippet_may_only_set_what_weir_sends_anyway() {
    for (snippet, expected) in [
        ("proxy_set_header X-Forwarded-Host $http_host;", "infra_one_8080"),
        (
            "proxy_set_header X-Forwarded-Method $request_method; proxy_buffer_size 8k;",
            "infra_one_8080",
        ),
        ("proxy_set_header X-Forwarded-Host admin.test;", "503"),
        ("proxy_set_header X-Group admins;", "503"),
    ] {
        let annotations = format!(
            "auth-url: 'http://one.app.svc.cluster.local:8080/outpost.goauthentik.io/auth/nginx', auth-snippet: '{snippet}',
             auth-signin: 'https://a.test/outpost.goauthentik.io/start?rd=$scheme://$http_host$escaped_request_uri',
             auth-response-headers: 'Set-Cookie,X-authentik-username'"
        );
        let cluster = nginx_cluster_with(&[ingress_yaml("web", &annotations, "a.test/ one", "")]);
        assert_eq!(
            (&*request_result(&cluster, "/"), events_text(&cluster).is_empty()),
            (expected, expected != "503"),
            "{snippet}"
        );
    }
}
