//! Rewrites, redirects, fixed responses and header changes, as seen by clients and upstreams.

use crate::tests::*;

const EXAMPLE: &str = include_str!("../../../../docs/examples/routing.yaml");

/// Starts an upstream that responds with its name and the request, and with headers that a route may remove.
async fn named_upstream(name: &'static str) -> MockUpstream {
    MockUpstream::spawn(move |mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let text = format!("{name} {}", request.head);
            let head = "HTTP/1.1 200 OK\r\nServer: secret/1.0\r\nX-Two: a\r\nX-Two: b\r\n";
            peer.send(&format!("{head}Content-Length: {}\r\n\r\n{text}", text.len()))
                .await;
        }
    })
    .await
}

fn noop_waker() -> GossipWaker {
    Arc::new(|| Box::pin(std::future::ready(())))
}

impl Gateway {
    /// Starts a gateway in front of `upstream`, with `routes` as the lines of its `routes` section.
    fn start_with_routes(upstream: SocketAddr, routes: &str) -> Self {
        Self::start(upstream, &format!("routes:\n{routes}\n"))
    }

    async fn send_get(&self, host: &str, target: &str, fields: &str) -> HttpMessage {
        let request = format!("GET {target} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{fields}\r\n");
        self.send_request(&request).await
    }
}

/// Returns the upstream's name and the request line that it received.
fn echoed_request_line(response: &HttpMessage) -> String {
    response.body_text().lines().next().unwrap_or_default().to_owned()
}

/// Returns a header that the upstream received.
fn echoed_header(response: &HttpMessage, name: &str) -> Option<String> {
    let head = response.body_text().to_owned();
    HttpMessage {
        head,
        body: Vec::new(),
    }
    .header(name)
}

#[tokio::test]
async fn the_example_does_what_it_says() {
    let (app, canary) = (named_upstream("app").await, named_upstream("canary").await);
    let yaml = EXAMPLE
        .replace("node_id: a\nlisten: 127.0.0.1:8000\n", "")
        .replace("127.0.0.1:9000", &app.address.to_string())
        .replace("127.0.0.1:9001", &canary.address.to_string());
    let gateway = Gateway::start_with_defaults(&yaml, noop_waker());
    with_timeout(async {
        let moved = gateway.send_get("example.com", "/a?b=c", "").await;
        let location = moved.header("location");
        assert_eq!(
            (moved.status(), location.as_deref()),
            (301, Some("https://www.example.com/a?b=c"))
        );

        let robots = gateway.send_get("any.test", "/robots.txt", "").await;
        assert_eq!(
            (robots.status(), robots.body_text()),
            (200, "User-agent: *\nDisallow: /api/\n")
        );
        assert_eq!(robots.header("cache-control").as_deref(), Some("max-age=3600"));
        assert_eq!(
            robots.header("content-type").as_deref(),
            Some("text/plain; charset=utf-8")
        );

        let api = gateway
            .send_get(
                "eu.example.com",
                "/api/users?q",
                "X-Debug: 1\r\nX-Gateway: forged\r\n",
            )
            .await;
        assert_eq!(echoed_request_line(&api), "app GET /users?q HTTP/1.1");
        assert_eq!(echoed_header(&api, "x-gateway").as_deref(), Some("weir"));
        assert_eq!(echoed_header(&api, "x-debug"), None);
        assert_eq!(echoed_header(&api, "host").as_deref(), Some("eu.example.com"));
        assert_eq!(api.header("server"), None);
        assert!(api.header("strict-transport-security").is_some());

        for (target, fields) in [("/api/users", "X-Canary: yes\r\n"), ("/api/users?canary=1", "")] {
            let response = gateway.send_get("www.example.com", target, fields).await;
            assert!(
                echoed_request_line(&response).starts_with("canary GET /v2/users"),
                "{}",
                echoed_request_line(&response)
            );
            assert_eq!(
                echoed_header(&response, "host").as_deref(),
                Some("canary.internal")
            );
            assert_eq!(
                echoed_header(&response, "x-forwarded-host").as_deref(),
                Some("www.example.com")
            );
        }

        let article = gateway.send_get("any.test:8000", "/article-7.html", "").await;
        let location = article.header("location");
        assert_eq!(
            (article.status(), location.as_deref()),
            (308, Some("http://any.test:8000/articles/7"))
        );

        let file = gateway.send_get("any.test", "/users/ann/files/a/b.txt", "").await;
        assert_eq!(echoed_request_line(&file), "app GET /files/ann/a/b.txt HTTP/1.1");
        assert_eq!(echoed_header(&file, "host"), Some(app.address.to_string()));

        let site = gateway.send_get("any.test", "/x", "").await;
        assert_eq!(echoed_request_line(&site), "app GET /x HTTP/1.1");
        assert_eq!(site.header("server").as_deref(), Some("secret/1.0"));

        let sign_in =
            "POST /api/session HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
        let mut statuses = Vec::new();
        for _ in 0..6 {
            statuses.push(gateway.send_request(sign_in).await.status());
        }
        assert_eq!(statuses, [200, 200, 200, 200, 200, 429]);
    })
    .await;
}

#[tokio::test]
async fn routes_see_one_form_of_a_path_and_upstreams_what_was_written() {
    let app = named_upstream("app").await;
    let gateway = Gateway::start_with_routes(
        app.address,
        "- {name: admin, path_prefix: /admin, respond: {status: 403}}\n- {name: all, upstream: up}",
    );
    with_timeout(async {
        for (target, forwarded) in [
            ("/a/./b/../%7e?q=/../%2F", "/a/./b/../%7e?q=/../%2F"),
            ("//x///y", "/x///y"),
            ("/caf%c3%a9", "/caf%c3%a9"),
            ("/../../etc", "/etc"),
            ("http://other.test/a/../b", "/b"),
            ("http://other.test?q", "/?q"),
        ] {
            let response = gateway.send_get("h", target, "").await;
            assert_eq!(
                echoed_request_line(&response),
                format!("app GET {forwarded} HTTP/1.1"),
                "{target}"
            );
        }
        for target in [
            "/admin",
            "/x/../admin/y",
            "//admin",
            "/%61dmin",
            "/./%61dmin/",
            "/x/%2e%2e/admin",
        ] {
            assert_eq!(gateway.send_get("h", target, "").await.status(), 403, "{target}");
        }
        for target in [
            "/x/..%2fadmin",
            "/x%5c..%5Cadmin",
            "/x\\..\\admin",
            "/admin%00",
            "/%",
            "/%zz",
        ] {
            assert_eq!(gateway.send_get("h", target, "").await.status(), 400, "{target}");
        }
    })
    .await;
    let yaml = "routing:\n  escaped_slashes: pass\n";
    let gateway = Gateway::start(app.address, yaml);
    with_timeout(async {
        let response = gateway.send_get("h", "/group%2fproject/a%5cb", "").await;
        assert_eq!(
            echoed_request_line(&response),
            "app GET /group%2fproject/a%5cb HTTP/1.1"
        );
        assert_eq!(gateway.send_get("h", "/a%00", "").await.status(), 400);
    })
    .await;
}

#[tokio::test]
async fn dot_segments_are_forwarded_unless_a_reading_could_bypass_a_route_or_a_rule() {
    let app = named_upstream("app").await;
    let all = "{name: all, upstream: up}";
    let route = |conditions: &str| {
        format!("routes: [{{name: other, {conditions}, respond: {{status: 403}}}}, {all}]")
    };
    let rule = |keys: &str| format!("rules: [{{name: r, windows: 99/year, {keys}}}]");
    let (current, parent) = (("/b/./k", "/b/k"), ("/b/x/%2e./k", "/b/k"));
    for (config, (sent, resolved), is_kept) in [
        (String::new(), current, true),
        (String::new(), parent, true),
        (String::new(), ("/b/../../k", "/k"), false),
        (String::new(), ("/b/;x/../k", "/b/k"), false),
        (String::new(), ("/b/%2F/../k", "/b/k"), false),
        (route("path_prefix: /c"), parent, true),
        (route("path_prefix: /c"), ("/c/../b", "/b"), false),
        (route("path_prefix: /b/x"), parent, false),
        (route("path_prefix: /b/x, hosts: other.test"), parent, true),
        (route("path_regex: '/b/\\./.*'"), current, false),
        (rule("for: 'path:/b/x'"), parent, false),
        (rule("for: 'path:/bx'"), parent, true),
        (rule("by: ip+path"), current, true),
        (rule("by: ip+path"), parent, false),
        (
            "routes: [{name: b, path_prefix: /b, rewrite: {prefix: /b}, upstream: up}]".to_owned(),
            current,
            false,
        ),
    ] {
        let gateway = Gateway::start(app.address, &config);
        let expected = format!("app GET {} HTTP/1.1", if is_kept { sent } else { resolved });
        assert_eq!(
            echoed_request_line(&with_timeout(gateway.send_get("h", sent, "")).await),
            expected,
            "{config}"
        );
    }
}

#[tokio::test]
async fn every_spelling_of_a_path_is_one_to_its_limit() {
    let app = named_upstream("app").await;
    let gateway = Gateway::start(app.address, "rules:\n  - {name: r, by: path, windows: 2/year}\n");
    with_timeout(async {
        let mut statuses = Vec::new();
        for target in ["/a/b", "/a//b", "/x/../%61/b", "/a/c"] {
            statuses.push(gateway.send_get("h", target, "").await.status());
        }
        assert_eq!(statuses, [200, 200, 429, 200]);
    })
    .await;
}

#[tokio::test]
async fn a_route_without_an_upstream_is_limited_like_any_other() {
    let app = named_upstream("app").await;
    let rules = "rules:\n  - {name: all, windows: 2/year}\n  - {name: up, by: upstream, windows: 1/year}\n";
    let gateway = Gateway::start(
        app.address,
        &format!(
            "{rules}routes:\n- {{name: f, respond: {{status: 503, body: closed}}, response_headers: {{set: {{retry-after: '60', X-A: b}}}}}}\n"
        ),
    );
    with_timeout(async {
        for (status, limited) in [(503, "1"), (503, "0"), (429, "0")] {
            let response = gateway.send_get("h", "/", "").await;
            assert_eq!(response.status(), status);
            assert_eq!(response.header("ratelimit-remaining").as_deref(), Some(limited));
            // A route's header changes do not apply to errors that Weir generates.
            assert_eq!(response.header("x-a").is_some(), status == 503);
            assert_eq!(response.header("via").as_deref(), Some("1.1 weir"));
            assert!(response.header("x-request-id").is_some());
        }
    })
    .await;
    assert_eq!(app.connection_count(), 0);
}

#[tokio::test]
async fn a_fixed_response_has_the_form_that_its_status_and_the_method_allow() {
    let app = named_upstream("app").await;
    let gateway = Gateway::start_with_routes(
        app.address,
        "- {name: json, path: /json, respond: {status: 201, body: '{}', content_type: application/json}}\n\
         - {name: none, path: /none, respond: {status: 204}}\n\
         - {name: empty, path: /empty, respond: {}}\n\
         - {name: moved, path: /moved, redirect: {path: /new}}",
    );
    with_timeout(async {
        let mut client = gateway.connect().await;
        // One connection: a wrong length would garble the next response.
        for (request, status, length, content_type) in [
            ("GET /json", 201, Some("2"), Some("application/json")),
            ("HEAD /json", 201, Some("2"), Some("application/json")),
            ("GET /none", 204, None, None),
            ("GET /empty", 200, Some("0"), None),
            ("DELETE /moved", 302, Some("0"), None),
            ("GET /json", 201, Some("2"), Some("application/json")),
        ] {
            client
                .send(&format!("{request} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            let mut response = client.read_head().await.unwrap();
            if !request.starts_with("HEAD")
                && let Some(length) = length
            {
                response.body = client.read_exact(length.parse().unwrap()).await;
            }
            assert_eq!(response.status(), status, "{request}");
            assert_eq!(response.header("content-length").as_deref(), length, "{request}");
            assert_eq!(
                response.header("content-type").as_deref(),
                content_type,
                "{request}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn header_changes_see_neither_what_the_client_nominates_nor_each_other() {
    let app = named_upstream("app").await;
    let gateway = Gateway::start_with_routes(
        app.address,
        "- name: r\n  upstream: up\n  \
           request_headers: {set: {X-Set: ours}, add: {X-Add: [b, c]}, remove: X-Gone}\n  \
           response_headers: {set: {X-Two: c}, add: {Server: weir}, remove: [Date]}",
    );
    with_timeout(async {
        let fields = "Connection: X-Set, X-Add\r\nX-Set: forged\r\nX-Add: a\r\nX-Gone: 1\r\nX-Gone: 2\r\n";
        let request = format!("GET / HTTP/1.1\r\nHost: h\r\n{fields}\r\n");
        let response = gateway.send_request(&request).await;
        assert_eq!(echoed_header(&response, "x-set").as_deref(), Some("ours"));
        assert_eq!(echoed_header(&response, "x-add").as_deref(), Some("b|c"));
        assert_eq!(echoed_header(&response, "x-gone"), None);
        assert_eq!(response.header("x-two").as_deref(), Some("c"));
        assert_eq!(response.header("server").as_deref(), Some("secret/1.0|weir"));
    })
    .await;
}

#[tokio::test]
async fn a_gateway_that_only_redirects_has_no_upstream_and_keeps_the_scheme_that_a_trusted_proxy_reports() {
    with_timeout(async {
        for (trusted, location) in [("127.0.0.1", "https://h/new"), ("10.0.0.1", "http://h/new")] {
            let proxy = format!("proxy:\n  trusted_proxies: [{trusted}]\n");
            let yaml = format!("{proxy}routes: [{{name: r, redirect: {{path: /new}}}}]\n");
            let gateway = Gateway::start_with_defaults(&yaml, noop_waker());
            let response = gateway.send_get("h", "/", "X-Forwarded-Proto: https\r\n").await;
            assert_eq!(
                response.header("location").as_deref(),
                Some(location),
                "{trusted}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn no_field_that_weir_sends_of_its_own_accord_can_be_configured() {
    let app = named_upstream("app").await;
    let proxy = "proxy:\n  debug_headers: true\n  trusted_proxies: [10.0.0.1]\n";
    let limit = "rules: [{name: r, windows: [8/minute, 9/hour]}]\n";
    let yaml = format!(
        "{proxy}{limit}upstreams: [{{name: up, targets: ['http://{}']}}]\n",
        app.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, noop_waker());
    let response =
        with_timeout(gateway.send_request("GET / HTTP/1.1\r\nHost: h\r\nTE: trailers\r\n\r\n")).await;
    let of_upstream = ["server", "x-two", "date"];
    let mut own = 0;
    for head in [response.body_text(), &response.head] {
        let names = head.lines().skip(1).filter_map(|line| line.split_once(':'));
        for (name, _) in names.filter(|(name, _)| !of_upstream.contains(&&*name.to_lowercase())) {
            let route =
                format!("routes: [{{name: r, upstream: up, response_headers: {{set: {{{name}: x}}}}}}]");
            let refused = Config::from_yaml("w", &format!("node_id: a\n{yaml}{route}"));
            assert!(refused.is_err(), "{name} can be set");
            own += 1;
        }
    }
    // Weir sets these request headers: Host, Via, TE, Connection, three X-Forwarded headers and the request ID. It sets these
    // response headers: the framing, Via, two latencies, node, window, request ID, and seven rate limit headers.
    assert!(own >= 20, "{own} in {}{}", response.body_text(), response.head);
}

#[tokio::test]
async fn kong_routes_send_the_stripped_prefix_unless_a_trusted_proxy_has_set_one() {
    let upstream = named_upstream("app").await;
    let kong = format!(
        "_format_version: '3.0'\nservices:\n- url: http://{}\n  name: app\n  routes:\n\
         \x20 - {{name: strips, paths: [/storage, /storage/v1/, '~/v\\d+']}}\n\
         \x20 - {{name: keeps, paths: [/keep], strip_path: false}}\n  - {{name: root, paths: [/]}}\n",
        upstream.address
    );
    let converted = weir_kong::convert("kong.yml", &kong, weir_kong::SyncPolicyMapping::Followed);
    let yaml = format!("node_id: a\nlisten: 127.0.0.1:0\n{}", converted.unwrap().yaml);
    let gateway = Gateway::start_from_yaml(&yaml, noop_waker());
    let forged = "X-Forwarded-Prefix: /outer\r\n";
    for (path, expected) in [
        ("/storage/x", Some("/storage")),
        ("/storage/v1/x?a=b", Some("/storage/v1/")),
        ("/v22/x", Some("/v22")),
        ("/keep/x", None),
        ("/x", None),
    ] {
        let response = with_timeout(gateway.send_get("a", path, forged)).await;
        assert_eq!(
            echoed_header(&response, "x-forwarded-prefix").as_deref(),
            expected,
            "{path}"
        );
    }
    let trusting = yaml.replace("header_case: title", "trusted_proxies: 127.0.0.1");
    let response =
        with_timeout(Gateway::start_from_yaml(&trusting, noop_waker()).send_get("a", "/storage/x", forged))
            .await;
    assert_eq!(echoed_header(&response, "x-forwarded-prefix").unwrap(), "/outer");
}
