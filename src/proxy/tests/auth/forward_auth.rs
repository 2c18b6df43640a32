//! Proxies in front of Weir: forward auth, and the header with the client's address.

use crate::tests::*;

/// The digest of the API key `secret`.
const API_KEY_HASH: &str = "sha256:2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";

fn start_gateway(trusted: &str, more: &str) -> Gateway {
    let listen = "listen: [{address: '127.0.0.1:0', forward_auth: true}]";
    let yaml = format!("node_id: a\n{listen}\nproxy: {{workers: 1, trusted_proxies: {trusted}}}\n{more}");
    Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

/// The subrequest for a request of 192.0.2.1 to `shop.test`.
fn format_auth_subrequest(method: &str, uri: &str, more: &str) -> String {
    format!(
        "GET /auth HTTP/1.1\r\nHost: weir\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Method: {method}\r\n\
         X-Forwarded-Host: shop.test\r\nX-Forwarded-Uri: {uri}\r\n{more}\r\n"
    )
}

#[tokio::test]
async fn the_original_request_is_routed_authenticated_and_limited_but_never_forwarded() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(
        "127.0.0.1",
        &format!(
            "upstreams: [{{name: up, targets: ['http://{}']}}]\nconsumers: [{{name: ann, keys: ['{API_KEY_HASH}']}}]\n\
             routes: [{{name: a, hosts: [shop.test], path: /a, methods: [POST, HEAD], auth: on, upstream: up}}]\n\
             rules: [{{name: r, by: 'query:q', windows: 2/year}}]",
            upstream.address
        ),
    );
    with_timeout(async {
        let key = "X-Api-Key: secret\r\n";
        let mut proxy = gateway.connect().await;
        for (method, uri, more, status, remaining) in [
            ("GET", "/a", key, 404, None),
            ("POST", "/a", "", 401, None),
            ("POST", "/a?q=1", key, 200, Some("1")),
            ("POST", "/b/../%61?q=1", key, 200, Some("0")),
            // The subrequest is a GET, so its response has a body.
            ("HEAD", "/a?q=1", key, 429, Some("0")),
            ("POST", "/a?q=<2>", key, 200, Some("1")),
            ("POST", "/a?q=é", key, 200, Some("1")),
            ("POST", "/a?q=%C3%A9", key, 200, Some("0")),
        ] {
            proxy.send(&format_auth_subrequest(method, uri, more)).await;
            let response = proxy.read_message().await;
            let found = (response.status(), response.header("ratelimit-remaining"));
            assert_eq!(found, (status, remaining.map(str::to_owned)), "{method} {uri}");
            assert_eq!(response.header("cache-control").as_deref(), Some("no-store"));
            for (name, value) in [
                ("x-consumer-username", "ann"),
                ("x-real-ip", "192.0.2.1"),
                ("x-forwarded-host", "shop.test"),
            ] {
                assert_eq!(response.header(name).as_deref(), (status == 200).then_some(value));
            }
        }
        assert_eq!(upstream.connection_count(), 0);
    })
    .await;
}

#[tokio::test]
async fn every_admission_and_no_other_answer_names_the_consumer() {
    let consumers = format!("consumers: [{{name: ann, keys: ['{API_KEY_HASH}']}}]\nall_routes: {{auth: on}}");
    for (routes, status, consumer) in [
        ("", 200, Some("ann")),
        ("routes: [{name: a, respond: {status: 204}}]", 204, Some("ann")),
        ("routes: [{name: a, respond: {status: 410}}]", 410, None),
        (
            "routes: [{name: a, redirect: {host: new.test, status: 308}}]",
            308,
            None,
        ),
    ] {
        let gateway = start_gateway("127.0.0.1", &format!("{consumers}\n{routes}"));
        let request = format_auth_subrequest("GET", "/", "X-Api-Key: secret\r\n");
        let response = with_timeout(gateway.send_request(&request)).await;
        let found = (response.status(), response.header("x-consumer-username"));
        assert_eq!(found, (status, consumer.map(str::to_owned)), "{routes}");
    }
}

#[tokio::test]
async fn a_request_that_outlasts_the_timeout_gets_503_and_leaves_its_queue() {
    // With a place for one request, an abandoned one would cause 429.
    for (timeout, rate, expected) in [
        ("50ms", "1/minute", [200, 503, 503]),
        ("1m", "20/second", [200; 3]),
    ] {
        let rules =
            format!("rules: [{{name: r, rate: {rate}, burst: 1, queue: {{wait: 5m, requests_max: 1}}}}]");
        let gateway = start_gateway(&format!("127.0.0.1, forward_auth_timeout: {timeout}"), &rules);
        let mut proxy = gateway.connect().await;
        for status in expected {
            proxy.send(&format_auth_subrequest("GET", "/", "")).await;
            assert_eq!(with_timeout(proxy.read_message()).await.status(), status);
        }
    }
}

#[tokio::test]
async fn an_untrusted_or_incomplete_subrequest_is_rejected_and_not_counted() {
    let rules = "rules: [{name: r, by: all, windows: 1/year}]";
    let (trusting, other) = (
        start_gateway("127.0.0.1", rules),
        start_gateway("10.0.0.1", rules),
    );
    with_timeout(async {
        let valid = format_auth_subrequest("GET", "/", "");
        assert_eq!(other.send_request(&valid).await.status(), 403);
        let mut invalid = Vec::new();
        for name in ["For", "Method", "Host", "Uri"] {
            invalid.push(valid.replace(&format!("X-Forwarded-{name}"), "X-Other"));
        }
        for line in ["Method: GET", "Host: shop.test", "Uri: /"] {
            invalid.push(format_auth_subrequest(
                "GET",
                "/",
                &format!("X-Forwarded-{line}\r\n"),
            ));
        }
        invalid.extend(
            ["", "a", "http://a/", "/a b", "/a#b", "/é?é", "*"]
                .map(|uri| format_auth_subrequest("OPTIONS", uri, "")),
        );
        invalid.extend([
            format_auth_subrequest("G T", "/", ""),
            valid.replace("shop.test", "a, b"),
        ]);
        for request in invalid {
            assert_eq!(trusting.send_request(&request).await.status(), 400, "{request}");
        }
        assert_eq!(trusting.send_request(&valid).await.status(), 200);
        assert_eq!(trusting.send_request(&valid).await.status(), 429);
    })
    .await;
}

#[tokio::test]
async fn no_header_of_the_client_turns_a_denial_into_a_200() {
    let gateway = start_gateway(
        "127.0.0.1",
        "routes: [{name: a, respond: {status: 200}, cors: {origins: ['*']}}]\nlimits: {deny: [192.0.2.1]}",
    );
    with_timeout(async {
        for (method, more) in [
            ("POST", "Content-Type: application/grpc\r\n"),
            ("OPTIONS", "Max-Forwards: 0\r\n"),
            (
                "OPTIONS",
                "Origin: http://a.test\r\nAccess-Control-Request-Method: GET\r\n",
            ),
        ] {
            assert_eq!(
                gateway
                    .send_request(&format_auth_subrequest(method, "/", more))
                    .await
                    .status(),
                403,
                "{more}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn any_header_names_the_client_if_a_trusted_proxy_sends_one_address_in_it() {
    let upstream = MockUpstream::spawn_echo().await;
    with_timeout(async {
        for (trusted, lines, client) in [
            ("127.0.0.1", "X-Client-IP: 192.0.2.1", "192.0.2.1"),
            ("127.0.0.1", "X-Client-IP: [2001:db8::1]:80", "2001:db8::1"),
            ("127.0.0.1", "X-Client-IP: 192.0.2.1, 192.0.2.2", "127.0.0.1"),
            (
                "127.0.0.1",
                "X-Client-IP: 192.0.2.1\r\nX-Client-IP: 192.0.2.2",
                "127.0.0.1",
            ),
            ("127.0.0.1", "X-Forwarded-For: 192.0.2.1", "127.0.0.1"),
            (
                "10.0.0.1",
                "X-Client-IP: 192.0.2.1\r\nX_Client_IP: 192.0.2.1",
                "127.0.0.1",
            ),
        ] {
            let yaml = format!(
                "proxy:\n  trusted_proxies: [{trusted}]\n  client_ip_header: X-Client-IP\n\
                 upstreams: [{{name: up, targets: ['http://{}']}}]",
                upstream.address
            );
            let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
            let response = gateway
                .send_request(&format!("GET / HTTP/1.1\r\nHost: a\r\n{lines}\r\n\r\n"))
                .await;
            let seen = response.body_text().to_ascii_lowercase();
            assert!(
                seen.contains(&format!("x-real-ip: {client}\r\n")),
                "{lines}: {seen}"
            );
            assert_eq!(
                seen.contains("192.0.2.1") || seen.contains("2001:db8"),
                trusted == "127.0.0.1",
                "{seen}"
            );
        }
    })
    .await;
}
