//! Forwarding of requests and responses, as seen by the receiving side.

use std::convert::Infallible;

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use tokio::sync::{mpsc, oneshot};

use crate::tests::*;

#[tokio::test]
async fn a_request_and_its_response_pass_without_what_concerns_one_connection() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    let request = "POST /a/b?c=d HTTP/1.1\r\nHost: shop.test:8080\r\nConnection: X-Drop, keep-alive\r\n\
        X-Drop: 1\r\nTE: gzip\r\nKeep-Alive: 5\r\nX-Forwarded-For: 203.0.113.1\r\nX-Request-Id: forged\r\n\
        X-Keep: 2\r\nContent-Length: 5\r\n\r\nhello";
    let response = with_timeout(gateway.send_request(request)).await;

    let (head, body) = response.body_text().split_once("\r\n\r\n").unwrap();
    let seen = HttpMessage {
        head: head.to_owned(),
        body: body.into(),
    };
    assert_eq!(head.lines().next(), Some("POST /a/b?c=d HTTP/1.1"));
    assert_eq!(seen.body_text(), "hello");
    assert_eq!(seen.header("host").as_deref(), Some("shop.test:8080"));
    assert_eq!(seen.header("x-forwarded-for").as_deref(), Some("127.0.0.1"));
    assert_eq!(seen.header("x-forwarded-host").as_deref(), Some("shop.test:8080"));
    assert_eq!(seen.header("x-keep").as_deref(), Some("2"));
    for gone in ["x-drop", "te", "keep-alive", "connection"] {
        assert_eq!(seen.header(gone), None, "{gone} went upstream");
    }

    assert_eq!(response.status(), 200);
    assert_eq!(response.header("via").as_deref(), Some("1.1 weir"));
    assert_eq!(response.header("x-end").as_deref(), Some("2"));
    for gone in ["x-hop", "keep-alive", "connection"] {
        assert_eq!(response.header(gone), None, "{gone} came back");
    }
    for latency in ["x-weir-proxy-latency", "x-weir-upstream-latency"] {
        assert!(
            response.header(latency).unwrap().parse::<u64>().is_ok(),
            "{latency}"
        );
    }
    let id = response.header("x-request-id").unwrap();
    assert_eq!(seen.header("x-request-id"), Some(id.clone()));
    assert!(
        id.len() == 32 && id.bytes().all(|b| b.is_ascii_hexdigit()),
        "{id}"
    );
}

#[tokio::test]
async fn requests_one_after_the_other_share_both_connections() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        for turn in 0..20 {
            client
                .send(&format!("GET /{turn} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            let response = client.read_message().await;
            assert!(response.body_text().starts_with(&format!("GET /{turn} ")));
        }
        // Two requests in one packet are answered in order.
        client
            .send("GET /x HTTP/1.1\r\nHost: a\r\n\r\nGET /y HTTP/1.1\r\nHost: a\r\n\r\n")
            .await;
        assert!(client.read_message().await.body_text().starts_with("GET /x "));
        assert!(client.read_message().await.body_text().starts_with("GET /y "));
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
    let metrics = gateway.metrics();
    assert_eq!(
        (
            metrics.accepted,
            metrics.upstream_connections,
            metrics.responses[1]
        ),
        (1, 1, 22)
    );
}

#[tokio::test]
async fn routes_choose_by_host_and_prefix_and_may_strip_it() {
    let (plain, api) = (MockUpstream::spawn_echo().await, MockUpstream::spawn_echo().await);
    let yaml = format!(
        "upstreams:\n  - name: plain\n    targets: [http://{}]\n  - name: api\n    targets: [http://{}/v1]\n\
         routes:\n  - name: all\n    upstream: plain\n  - name: api\n    hosts: [api.test]\n    \
         path_prefix: /api\n    strip_prefix: true\n    upstream: api\n",
        plain.address, api.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let asked = async |host: &str, path: &str| {
        let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        gateway
            .send_request(&request)
            .await
            .body_text()
            .lines()
            .next()
            .unwrap()
            .to_owned()
    };
    with_timeout(async {
        assert_eq!(
            asked("api.test", "/api/users?q=%2F").await,
            "GET /v1/users?q=%2F HTTP/1.1"
        );
        assert_eq!(asked("api.test", "/%61pi").await, "GET /v1 HTTP/1.1");
        assert_eq!(asked("api.test", "/api/").await, "GET /v1/ HTTP/1.1");
        assert_eq!(asked("api.test", "/apis").await, "GET /apis HTTP/1.1");
        assert_eq!(asked("other.test", "/api/%61").await, "GET /api/%61 HTTP/1.1");
        // RFC 9112 §3.2.2: the target's authority wins over the Host field.
        assert_eq!(
            asked("other.test", "http://api.test/api/x").await,
            "GET /v1/x HTTP/1.1"
        );
    })
    .await;
    assert_eq!(
        (plain.connection_count() > 0, api.connection_count() > 0),
        (true, true)
    );
}

#[tokio::test]
async fn a_request_body_streams_before_it_ends_and_a_response_body_too() {
    let (heard, mut hears) = mpsc::unbounded_channel();
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let heard = heard.clone();
        async move {
            peer.read_head().await.unwrap();
            peer.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                .await;
            while let Some(chunk) = peer.read_chunk().await {
                let text = String::from_utf8(chunk).unwrap();
                peer.send(&format!("{:x}\r\n{text}\r\n", text.len())).await;
                heard.send(text).unwrap();
            }
            peer.send("0\r\n\r\n").await;
            peer.fill_read_buffer().await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n")
            .await;
        // Each piece reaches the other side and comes back before the next is sent.
        for piece in ["one", "two", "three"] {
            client.send(&format!("{:x}\r\n{piece}\r\n", piece.len())).await;
            assert_eq!(hears.recv().await.unwrap(), piece);
            if piece == "one" {
                assert_eq!(client.read_head().await.unwrap().status(), 200);
            }
            assert_eq!(client.read_chunk().await.unwrap(), piece.as_bytes());
        }
        client.send("0\r\n\r\n").await;
        assert_eq!(client.read_chunk().await, None);
    })
    .await;
}

#[tokio::test]
async fn a_client_that_does_not_read_stops_the_upstream_from_sending() {
    const BODY: usize = 64 * 1024 * 1024;
    let sent = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&sent);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let counter = Arc::clone(&counter);
        async move {
            peer.read_head().await.unwrap();
            peer.send(&format!("HTTP/1.1 200 OK\r\nContent-Length: {BODY}\r\n\r\n"))
                .await;
            let block = vec![b'x'; 64 * 1024];
            while counter.load(SeqCst) < BODY {
                peer.stream.write_all(&block).await.unwrap();
                counter.fetch_add(block.len(), SeqCst);
            }
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        client.read_head().await.unwrap();
        // The upstream counts as blocked once two consecutive checks find no progress. A slow machine can only end the loop
        // early, when less data has been buffered.
        let mut before = usize::MAX;
        while sent.load(SeqCst) != before {
            before = sent.load(SeqCst);
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        assert!(before < BODY / 2, "{before} bytes were buffered");
        let mut left = BODY - client.read_buffer.len();
        client.read_buffer.clear();
        let mut buffer = vec![0; 256 * 1024];
        while left > 0 {
            left -= client.stream.read(&mut buffer).await.unwrap();
        }
    })
    .await;
    assert_eq!(sent.load(SeqCst), BODY);
}

/// Asserts that a client that accepts trailers receives the body `hi` and the trailer `x-sum: 42`.
pub(crate) async fn assert_client_receives_trailers(gateway: &Gateway) {
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("GET / HTTP/1.1\r\nHost: a\r\nTE: trailers\r\nConnection: TE\r\n\r\n")
            .await;
        assert_eq!(client.read_message().await.body_text(), "hi");
        assert_eq!(client.read_until("\r\n\r\n").await.unwrap(), "x-sum: 42\r\n\r\n");
    })
    .await;
}

#[tokio::test]
async fn trailers_pass_when_the_client_takes_them() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        let request = peer.read_head().await.unwrap();
        assert_eq!(request.header("te").as_deref(), Some("trailers"));
        peer.send("HTTP/1.1 200 OK\r\nTrailer: x-sum\r\nTransfer-Encoding: chunked\r\n\r\n")
            .await;
        peer.send("2\r\nhi\r\n0\r\nx-sum: 42\r\n\r\n").await;
        peer.fill_read_buffer().await;
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    assert_client_receives_trailers(&gateway).await;
}

#[tokio::test]
async fn http2_with_prior_knowledge_carries_many_requests_at_once() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let sender = gateway.connect_http2().await;
        let ask = |turn: usize| {
            let mut sender = sender.clone();
            async move {
                let uri = format!("http://h2.test/{turn}");
                let request = Request::post(uri).body(Full::new(Bytes::from("body"))).unwrap();
                let response = sender.send_request(request).await.unwrap();
                assert_eq!(response.status(), 200);
                let text = response.into_body().collect().await.unwrap().to_bytes();
                String::from_utf8(text.to_vec()).unwrap()
            }
        };
        let asked: Vec<_> = (0..8).map(|turn| tokio::spawn(ask(turn))).collect();
        for (turn, asked) in asked.into_iter().enumerate() {
            let seen = asked.await.unwrap().to_ascii_lowercase();
            assert!(seen.starts_with(&format!("post /{turn} http/1.1\r\n")), "{seen}");
            assert!(seen.contains("\r\nhost: h2.test\r\n"), "{seen}");
            assert!(seen.ends_with("\r\n\r\nbody"), "{seen}");
        }
    })
    .await;
    assert_eq!(gateway.metrics().accepted, 1);
}

#[tokio::test]
async fn an_upgrade_becomes_a_tunnel_unless_it_would_carry_requests_past_the_limits() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        let request = peer.read_head().await.unwrap();
        let body = request
            .header("content-length")
            .map_or(0, |length| length.parse().unwrap());
        peer.read_exact(body).await;
        let Some(wanted) = request.header("upgrade") else {
            return peer
                .send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 5\r\n\r\nplain")
                .await;
        };
        let head =
            format!("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: {wanted}\r\n");
        peer.send(&format!("{head}Sec-WebSocket-Accept: yes\r\n\r\n"))
            .await;
        while peer.fill_read_buffer().await {
            let text = String::from_utf8(std::mem::take(&mut peer.read_buffer)).unwrap();
            peer.send(&text.to_uppercase()).await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    // The upgrade requests that browsers, kubectl and Docker send.
    let tunnels = [
        ("GET", "websocket", ""),
        ("POST", "SPDY/3.1", ""),
        ("POST", "tcp", "{\"Tty\":true}"),
    ];
    let others = [
        ("GET", "h2c", ""),
        ("GET", "TLS/1.2, HTTP/1.1", ""),
        ("GET", "tcp, H2C", ""),
        ("POST", "websocket", ""),
    ];
    let ask = |(method, protocol, body): (&str, &str, &str)| {
        let head = format!("{method} / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings\r\n");
        let length = format!("HTTP2-Settings: AAMAAABk\r\nContent-Length: {}\r\n", body.len());
        format!("{head}{length}Upgrade: {protocol}\r\n\r\n{body}")
    };
    with_timeout(async {
        for tunnel in tunnels {
            let mut client = gateway.connect().await;
            client.send(&ask(tunnel)).await;
            let answer = client.read_head().await.unwrap();
            assert_eq!(answer.status(), 101, "{tunnel:?}");
            assert_eq!(answer.header("upgrade").as_deref(), Some(tunnel.1));
            assert_eq!(answer.header("sec-websocket-accept").as_deref(), Some("yes"));
            client.send("over and out").await;
            assert_eq!(client.read_exact(12).await, b"OVER AND OUT");
            // The response to an earlier pipelined request does not affect the tunnel.
            let mut client = gateway.connect().await;
            let before = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
            client.send(&format!("{before}{}", ask(tunnel))).await;
            assert_eq!(client.read_message().await.body_text(), "plain");
            assert_eq!(client.read_head().await.unwrap().status(), 101, "{tunnel:?}");
            client.send("still here").await;
            assert_eq!(client.read_exact(10).await, b"STILL HERE");
        }
        for other in others {
            assert_eq!(
                gateway.send_request(&ask(other)).await.body_text(),
                "plain",
                "{other:?}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn a_body_of_unknown_length_arrives_whatever_its_method_and_whatever_came_before() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let mut body = Vec::new();
            if request.header("transfer-encoding").is_some() {
                while let Some(chunk) = peer.read_chunk().await {
                    body.extend(chunk);
                }
                peer.read_exact(2).await;
            }
            let version = if request.head.contains("/old") {
                "1.0"
            } else {
                "1.1"
            };
            let head = format!(
                "HTTP/{version} 200 OK\r\nConnection: keep-alive\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            peer.send(&format!("{head}{}", String::from_utf8(body).unwrap()))
                .await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        for method in ["GET", "POST", "DELETE"] {
            for before in ["/", "/old"] {
                client
                    .send(&format!("GET {before} HTTP/1.1\r\nHost: a\r\n\r\n"))
                    .await;
                assert_eq!(client.read_message().await.status(), 200);
                let head = format!("{method} / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n");
                client.send(&format!("{head}5\r\nhello\r\n0\r\n\r\n")).await;
                assert_eq!(
                    client.read_message().await.body_text(),
                    "hello",
                    "{method} after {before}"
                );
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_response_with_trailers_gives_its_connection_back() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while peer.read_head().await.is_some() {
            let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X-End\r\n\r\n";
            peer.send(&format!("{head}2\r\nhi\r\n0\r\nX-End: 1\r\n\r\n"))
                .await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        for _ in 0..5 {
            assert_eq!(
                gateway
                    .send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
                    .await
                    .body_text(),
                "hi"
            );
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
}

#[tokio::test]
async fn http_1_0_is_spoken_on_both_sides() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("HTTP/1.0 200 OK\r\nX-Old: yes\r\n\r\nuntil the end")
            .await;
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        for version in ["1.0", "1.1"] {
            let mut client = gateway.connect().await;
            client
                .send(&format!(
                    "GET / HTTP/{version}\r\nHost: a\r\nConnection: close\r\n\r\n"
                ))
                .await;
            let head = client.read_head().await.unwrap();
            assert_eq!(
                (head.status(), head.header("x-old").as_deref()),
                (200, Some("yes"))
            );
            assert_eq!(head.header("via").as_deref(), Some("1.0 weir"));
            // Only HTTP/1.1 clients receive chunked encoding (RFC 9112 §6.1).
            assert_eq!(head.header("transfer-encoding").is_some(), version == "1.1");
            let body = if version == "1.1" {
                client.read_chunk().await.unwrap()
            } else {
                client.read_exact(13).await
            };
            assert_eq!(body, b"until the end");
        }
    })
    .await;
}

#[tokio::test]
async fn a_body_is_asked_for_with_100_continue() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("PUT / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n")
            .await;
        assert_eq!(client.read_head().await.unwrap().status(), 100);
        client.send("ok").await;
        assert!(client.read_message().await.body_text().ends_with("\r\n\r\nok"));
    })
    .await;
}

#[tokio::test]
async fn the_response_of_a_real_server_keeps_its_date_and_its_length() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (done, waits) = oneshot::channel::<()>();
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let service = hyper::service::service_fn(|_| async {
            let response = http::Response::builder().header("date", "Sun, 06 Nov 1994 08:49:37 GMT");
            Ok::<_, Infallible>(response.body(Full::new(Bytes::from("body"))).unwrap())
        });
        let connection =
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        let _ = tokio::select! { ended = connection => ended, _ = waits => Ok(()) };
    });
    let gateway = Gateway::start(address, "");
    let head = with_timeout(async {
        let mut client = gateway.connect().await;
        client.send("HEAD / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        let head = client.read_head().await.unwrap();
        // No body follows the head: the next message is the next response.
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert_eq!(client.read_message().await.body_text(), "body");
        head
    })
    .await;
    assert_eq!(
        head.header("date").as_deref(),
        Some("Sun, 06 Nov 1994 08:49:37 GMT")
    );
    assert_eq!(head.header("content-length").as_deref(), Some("4"));
    drop(done);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_last_response_of_a_connection_arrives_together_with_its_end() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        for _ in 0..20 {
            let mut client = gateway.connect().await;
            client
                .send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
                .await;
            assert_eq!(client.read_message().await.status(), 200);
            // Reads the socket directly, because tokio may not have noticed the close yet.
            let rest = socket2::SockRef::from(&client.stream).recv(&mut [std::mem::MaybeUninit::uninit()]);
            assert_eq!(rest.unwrap(), 0);
        }
    })
    .await;
}

#[tokio::test]
async fn the_request_id_of_an_upstream_reaches_the_client_unless_it_is_an_echo() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let echo = request
                .header("x-request-id")
                .filter(|_| request.head.contains("/echo"));
            let id = echo.unwrap_or("req_1".to_owned());
            peer.send(&format!("HTTP/1.1 204 No Content\r\nX-Request-Id: {id}\r\n\r\n"))
                .await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    for (path, expected) in [("/", Some("req_1")), ("/echo", None)] {
        let response =
            with_timeout(gateway.send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))).await;
        assert_eq!(response.header("x-weir-upstream-request-id").as_deref(), expected);
        assert!(!response.header("x-request-id").unwrap().contains("req_1"));
    }
}
