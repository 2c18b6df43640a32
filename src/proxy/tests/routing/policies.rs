//! Route policies and CORS: the example in `docs/routing.md`, and cases that it does not cover.

use crate::tests::*;

const EXAMPLE: &str = include_str!("../../../../docs/examples/plugins.yaml");

async fn start_example_gateway() -> (Gateway, MockUpstream) {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = EXAMPLE
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:9000", &upstream.address.to_string());
    (
        Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(())))),
        upstream,
    )
}

/// Returns a request with `fields` and `body` that a load balancer has marked as HTTPS.
fn format_request(line: &str, fields: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "{line} HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-Proto: https\r\nConnection: close\r\n{fields}\
         Content-Length: {length}\r\n\r\n{body}"
    )
}

#[tokio::test]
async fn a_page_of_a_named_site_may_call_and_read_even_what_the_limit_says() {
    let (gateway, _upstream) = start_example_gateway().await;
    let from = |origin: &str| format!("Origin: {origin}\r\n");
    with_timeout(async {
        let preflight = |origin: &str| {
            let fields =
                "Access-Control-Request-Method: POST\r\nAccess-Control-Request-Headers: x-a, x-b\r\n";
            format_request("OPTIONS /api/x", &format!("{}{fields}", from(origin)), "")
        };
        // Sends more preflight requests than the limit allows, to show that they are not counted.
        for _ in 0..5 {
            let answer = gateway.send_request(&preflight("https://shop.example.com")).await;
            assert_eq!((answer.status(), answer.body_text()), (200, ""));
            for (name, value) in [
                ("access-control-allow-origin", "https://shop.example.com"),
                ("access-control-allow-credentials", "true"),
                ("access-control-allow-methods", "GET,POST"),
                ("access-control-allow-headers", "x-a, x-b"),
                ("access-control-expose-headers", "x-correlation-id"),
                ("access-control-max-age", "3600"),
                ("vary", "origin"),
            ] {
                assert_eq!(answer.header(name).as_deref(), Some(value), "{name}");
            }
        }
        let strange = gateway
            .send_request(&preflight("https://example.com.evil.test"))
            .await;
        assert_eq!(strange.header("access-control-allow-origin"), None);
        assert_eq!(strange.header("access-control-allow-credentials"), None);

        let get = |origin: &str| format_request("GET /api/x", &from(origin), "");
        for expected in [200, 200, 200, 429] {
            let answer = gateway.send_request(&get("https://www.example.com")).await;
            assert_eq!(answer.status(), expected);
            let allowed = answer.header("access-control-allow-origin");
            assert_eq!(allowed.as_deref(), Some("https://www.example.com"));
            let exposed = answer.header("access-control-expose-headers");
            let retry = if expected == 429 { "retry-after," } else { "" };
            let names = format!(
                "ratelimit-limit,ratelimit-remaining,ratelimit-reset,{retry}x-correlation-id,\
                 x-ratelimit-limit-minute,x-ratelimit-remaining-minute"
            );
            assert_eq!(exposed, Some(names));
            assert!(answer.header("strict-transport-security").is_some());
        }
    })
    .await;
}

#[tokio::test]
async fn only_addresses_that_may_call_do() {
    let (gateway, _upstream) = start_example_gateway().await;
    let by = |client: &str| format_request("GET /admin", &format!("X-Forwarded-For: {client}\r\n"), "");
    with_timeout(async {
        for (client, expected) in [
            ("10.1.2.3", 200),
            ("::ffff:10.1.2.3", 200),
            ("10.9.2.3", 403),
            ("192.0.2.1", 403),
            ("2001:db8::1", 403),
        ] {
            let answer = gateway.send_request(&by(client)).await;
            assert_eq!(answer.status(), expected, "{client}");
            if expected == 403 {
                assert!(
                    answer
                        .body_text()
                        .starts_with("{\"message\":\"The office only.\","),
                    "{}",
                    answer.body_text()
                );
            }
            assert_eq!(answer.header("x-correlation-id"), None);
        }
    })
    .await;
}

#[tokio::test]
async fn a_larger_body_is_refused_whether_or_not_its_length_is_told() {
    let (gateway, _upstream) = start_example_gateway().await;
    with_timeout(async {
        let fits = gateway
            .send_request(&format_request("POST /", "", &"x".repeat(1000)))
            .await;
        assert_eq!(fits.status(), 200);
        let told = gateway
            .send_request(&format_request("POST /", "", &"x".repeat(1001)))
            .await;
        assert_eq!(told.status(), 413);
        let head =
            "POST / HTTP/1.1\r\nHost: a\r\nX-Forwarded-Proto: https\r\nTransfer-Encoding: chunked\r\n\r\n";
        let chunk = format!("3e9\r\n{}\r\n0\r\n\r\n", "x".repeat(1001));
        assert_eq!(
            gateway.send_request(&format!("{head}{chunk}")).await.status(),
            413
        );
    })
    .await;
}

#[tokio::test]
async fn the_example_sets_a_request_id_and_transforms_the_query_and_headers() {
    let (gateway, _upstream) = start_example_gateway().await;
    with_timeout(async {
        let line = "GET /search?q=a+b&debug=1&page=2";
        let fields = "X-Correlation-Id: mine\r\nX-Token: t\r\n";
        let named = gateway.send_request(&format_request(line, fields, "")).await;
        assert_eq!(named.header("x-correlation-id").as_deref(), Some("mine"));
        let seen = named.body_text();
        for part in [
            "GET /search?query=a+b&page=2&source=gateway HTTP/1.1\r\n",
            "x-correlation-id: mine\r\n",
            "x-api-token: t\r\n",
            "accept-language: en\r\n",
        ] {
            assert!(seen.contains(part), "{part} in {seen}");
        }
        let unnamed = gateway.send_request(&format_request("GET /", "", "")).await;
        let name = unnamed.header("x-correlation-id").unwrap();
        assert_eq!(name.len(), 36);
        assert!(
            unnamed
                .body_text()
                .contains(&format!("x-correlation-id: {name}\r\n"))
        );

        let plain = gateway
            .send_request("GET /a?b HTTP/1.1\r\nHost: a.test\r\n\r\n")
            .await;
        let location = plain.header("location");
        assert_eq!(
            (plain.status(), location.as_deref()),
            (301, Some("https://a.test/a?b"))
        );
    })
    .await;
}

#[tokio::test]
async fn any_site_may_read_without_credentials_and_upstreams_do_not_overrule_it() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while peer.read_head().await.is_some() {
            let own = "Access-Control-Allow-Origin: https://evil.test\r\nAccess-Control-Allow-Credentials: true\r\n";
            peer.send(&format!("HTTP/1.1 200 OK\r\n{own}Content-Length: 0\r\n\r\n")).await;
        }
    })
    .await;
    let routes = "routes:\n- {name: open, path_prefix: /open, upstream: up, cors: {}}\n\
                  - {name: own, upstream: up, cors: {origins: 'https://a.test', preflight_continue: true}}\n";
    let gateway = Gateway::start(upstream.address, routes);
    with_timeout(async {
        let fields = "Origin: https://evil.test\r\n";
        let open = gateway
            .send_request(&format_request("GET /open", fields, ""))
            .await;
        assert_eq!(open.header("access-control-allow-origin").as_deref(), Some("*"));
        assert_eq!(open.header("access-control-allow-credentials"), None);
        let own = gateway.send_request(&format_request("GET /", fields, "")).await;
        assert_eq!(own.header("access-control-allow-origin"), None);
        let asked = format!("{fields}Access-Control-Request-Method: PUT\r\n");
        let preflight = gateway
            .send_request(&format_request("OPTIONS /", &asked, ""))
            .await;
        let allowed = preflight.header("access-control-allow-origin");
        assert_eq!(
            allowed.as_deref(),
            Some("https://evil.test"),
            "the upstream answered"
        );
    })
    .await;
}

#[tokio::test]
async fn a_route_for_one_label_below_a_host_overrides_the_forwarded_scheme() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = format!(
        "node_id: a\nlisten: 127.0.0.1:0\nupstreams: [{{name: up, targets: ['http://{}']}}]\n\
         routes: [{{name: r, hosts: ['?.test'], upstream: up, request_headers: {{set: {{X-Forwarded-Proto: ftp}}}}}}]\n",
        upstream.address
    );
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let answer = gateway.send_request(&format_request("GET /", "", "")).await;
        let seen = answer.body_text().to_ascii_lowercase();
        assert!(seen.contains("x-forwarded-proto: ftp"), "{seen}");
        assert_eq!(seen.matches("x-forwarded-proto").count(), 1, "{seen}");
        let deeper = gateway
            .send_request(&format_request("GET /", "", "").replace("a.test", "b.a.test"))
            .await;
        assert_eq!(deeper.status(), 404);
    })
    .await;
}

#[tokio::test]
async fn a_cors_wildcard_allows_the_requested_method() {
    let yaml = "node_id: a\nlisten: 127.0.0.1:0\nroutes: [{name: r, respond: {status: 200}, cors: {methods: ['*']}}]\n";
    let gateway = Gateway::start_from_yaml(yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let preflight = format_request(
        "OPTIONS /",
        "Origin: https://b.test\r\nAccess-Control-Request-Method: PUT\r\n",
        "",
    );
    with_timeout(async {
        let answer = gateway.send_request(&preflight).await;
        assert_eq!(
            answer.header("access-control-allow-methods").as_deref(),
            Some("PUT")
        );
    })
    .await;
}
