//! The end-to-end headers that upstreams and clients receive.

use bytes::Bytes;
use http::{Method, Request};
use http_body_util::{BodyExt, Empty, Full};

use crate::tests::*;

/// Returns the request head that an echo upstream received.
fn echoed_head(response: &HttpMessage) -> HttpMessage {
    HttpMessage {
        head: response.body_text().to_owned(),
        body: Vec::new(),
    }
}

#[tokio::test]
async fn an_upstream_compresses_as_it_would_without_a_gateway_unless_it_is_to_know_of_one() {
    let upstream = MockUpstream::spawn_echo().await;
    with_timeout(async {
        for (proxy, sent, expected) in [
            ("", "", None),
            ("", "Via: 1.1 cdn\r\n", Some("1.1 cdn")),
            ("proxy:\n  request_via: true\n", "", Some("1.1 weir")),
        ] {
            let yaml = format!(
                "{proxy}upstreams: [{{name: up, targets: ['http://{}']}}]\n",
                upstream.address
            );
            let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
            let request = format!("GET / HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n{sent}\r\n");
            let response = gateway.send_request(&request).await;
            assert_eq!(
                echoed_head(&response).header("via").as_deref(),
                expected,
                "{proxy}{sent}"
            );
            assert_eq!(
                echoed_head(&response).header("accept-encoding").as_deref(),
                Some("gzip")
            );
            assert_eq!(response.header("via").as_deref(), Some("1.1 weir"));
        }
    })
    .await;
}

#[tokio::test]
async fn a_request_without_content_says_so_where_its_method_wants_some() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut sender = gateway.connect_http2::<Empty<Bytes>>().await;
        for (method, length) in [
            (Method::POST, Some("0")),
            (Method::PUT, Some("0")),
            (Method::PATCH, Some("0")),
            (Method::GET, None),
            (Method::DELETE, None),
        ] {
            let line = format!("{method} / HTTP/1.1\r\nHost: a\r\n\r\n");
            let over_http1 = echoed_head(&gateway.send_request(&line).await).header("content-length");
            let request = Request::builder().method(&method).uri("http://a/");
            let response = sender.send_request(request.body(Empty::new()).unwrap()).await;
            let body = response.unwrap().into_body().collect().await.unwrap().to_bytes();
            let head = String::from_utf8(body.to_vec()).unwrap();
            let over_http2 = HttpMessage {
                head,
                body: Vec::new(),
            }
            .header("content-length");
            assert_eq!(
                (over_http1.as_deref(), over_http2.as_deref()),
                (length, length),
                "{method}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn a_response_ends_with_all_of_its_trailers_that_may_be_some() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let more = if request.head.contains("/more") {
                "ETag: \"1\"\r\nServer-Timing: a\r\nConnection: close\r\nServer-Timing: b\r\n"
            } else {
                ""
            };
            let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n";
            peer.send(&format!("{head}Content-Length: 0\r\n{more}\r\n")).await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut sender = gateway.connect_http2::<Empty<Bytes>>().await;
        for (path, expected) in [
            ("/", None),
            ("/more", Some("etag: \"1\", server-timing: a, server-timing: b")),
        ] {
            let request = Request::get(format!("http://a{path}")).header("te", "trailers");
            let response = sender.send_request(request.body(Empty::new()).unwrap()).await;
            let body = response.unwrap().into_body().collect().await.unwrap();
            let trailers = body.trailers().map(|trailers| {
                let mut lines: Vec<_> = trailers
                    .iter()
                    .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
                    .collect();
                lines.sort();
                lines.join(", ")
            });
            assert_eq!(
                (trailers.as_deref(), body.to_bytes().as_ref()),
                (expected, &b"ok"[..])
            );
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
}

#[tokio::test]
async fn a_path_goes_upstream_as_it_was_written_and_dodges_no_limit() {
    let upstream = MockUpstream::spawn_echo().await;
    let rules = "rules:\n  - {name: r, by: path, windows: 3/year}\n";
    let gateway = Gateway::start(upstream.address, rules);
    with_timeout(async {
        for (path, status) in [
            ("/ocsp/MEIw//BgUr+A==", 200),
            ("/ocsp/MEIw/BgUr+A==", 200),
            ("/%6fcsp/MEIw///BgUr+A==", 200),
            ("/ocsp//MEIw/BgUr+A==", 429),
        ] {
            let response = gateway
                .send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            assert_eq!(response.status(), status, "{path}");
            if status == 200 {
                let line = format!("GET {path} HTTP/1.1\r\n");
                assert!(
                    response.body_text().starts_with(&line),
                    "{}",
                    response.body_text()
                );
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_websocket_that_a_trusted_proxy_took_by_tls_came_by_https() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = format!(
        "proxy:\n  trusted_proxies: [127.0.0.1]\nupstreams: [{{name: up, targets: ['http://{}']}}]\n\
         routes:\n  - {{name: plain, scheme: http, redirect: {{scheme: https}}}}\n  \
         - {{name: secure, scheme: https, upstream: up}}\n",
        upstream.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        for (proto, status) in [("wss", 200), ("https", 200), ("ws", 302)] {
            let fields =
                format!("X-Forwarded-Proto: {proto}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n");
            let response = gateway
                .send_request(&format!("GET / HTTP/1.1\r\nHost: a\r\n{fields}\r\n"))
                .await;
            assert_eq!(response.status(), status, "{proto}");
            if status == 200 {
                assert_eq!(
                    echoed_head(&response).header("x-forwarded-proto").as_deref(),
                    Some("https")
                );
            }
        }
    })
    .await;
}

#[tokio::test]
async fn an_options_request_goes_no_further_than_it_may() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let ask = |hops: u32| format!("OPTIONS /a HTTP/1.1\r\nHost: a\r\nMax-Forwards: {hops}\r\n\r\n");
        let last = gateway.send_request(&ask(0)).await;
        assert!(last.status() == 200 && last.header("allow").is_some());
        assert_eq!(upstream.connection_count(), 0);
        let response = gateway.send_request(&ask(3)).await;
        assert_eq!(
            echoed_head(&response).header("max-forwards").as_deref(),
            Some("2")
        );
    })
    .await;
}

#[tokio::test]
async fn a_client_is_told_to_which_protocol_a_server_wants_it_to_switch() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let protocol = if request.head.contains("/tls") {
                "TLS/1.0"
            } else {
                "websocket"
            };
            let head = "HTTP/1.1 426 Upgrade Required\r\nConnection: Upgrade\r\nContent-Length: 0\r\n";
            peer.send(&format!("{head}Upgrade: {protocol}\r\n\r\n")).await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        for (path, expected) in [("/", Some("websocket")), ("/tls", None)] {
            let response = gateway
                .send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            assert_eq!(response.status(), 426);
            assert_eq!(response.header("upgrade").as_deref(), expected);
            assert_eq!(response.header("connection").is_some(), expected.is_some());
        }
        // HTTP/2 has no such field.
        let mut sender = gateway.connect_http2::<Full<Bytes>>().await;
        let request = Request::get("http://a/").body(Full::default()).unwrap();
        let response = sender.send_request(request).await.unwrap();
        assert!(response.status() == 426 && !response.headers().contains_key("upgrade"));
    })
    .await;
}

#[tokio::test]
async fn a_response_that_never_has_content_has_no_length() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while peer.read_head().await.is_some() {
            peer.send("HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n")
                .await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    let response = with_timeout(gateway.send_request("DELETE / HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    assert_eq!(
        (response.status(), response.header("content-length")),
        (204, None)
    );
}
