//! Response conformance: the upstream responses that pass, and those that cause a 502 and close the connection.

use super::*;

/// The RFC section, the upstream's response, and the status that the client receives.
type ResponseCase = (&'static str, &'static [u8], u16);

#[rustfmt::skip]
const RESPONSE_CASES: &[ResponseCase] = &[
    ("9112 6.1", b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502),
    ("9112 6.1", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 2\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502),
    ("9112 6.3", b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok", 200),
    ("9112 6.3", b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok!", 502),
    ("9112 6.3", b"HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nok", 200),
    ("9112 6.3", b"HTTP/1.1 200 OK\r\nContent-Length: 2, 3\r\n\r\nok!", 502),
    ("9110 8.6", b"HTTP/1.1 200 OK\r\nContent-Length: +2\r\n\r\nok", 502),
    ("9110 8.6", b"HTTP/1.1 200 OK\r\nContent-Length: 2x\r\n\r\nok", 502),
    ("9112 6.1", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502),
    ("9112 6.1", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked, chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502),
    ("9112 6.3", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: identity\r\n\r\nok", 502),
    ("9112 6.1", b"HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502),
    ("9112 2.2", b"HTTP/1.1 200 OK\nContent-Length: 2\n\nok", 200),
    ("9112 2.2", b"HTTP/1.1 200 OK\r\nContent-Length: 2\n\r\nok", 200),
    ("9112 2.2", b"HTTP/1.1 200 OK\nContent-Length: 2\r\n\nok", 200),
    ("9112 2.2", b"HTTP/1.1 200 OK\rContent-Length: 2\r\n\r\nok", 502),
    ("9112 2.2", b"HTTP/1.1 200 OK\r\nX: a\rb\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 2.2", b"HTTP/1.1 200 OK\r\nX: a\r\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 2.2", b"HTTP/1.1 200 OK\r\n X: a\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 5.2", b"HTTP/1.1 200 OK\r\nX: a\r\n b\r\nContent-Length: 2\r\n\r\nok", 200),
    ("9112 5.2", b"HTTP/1.1 200 OK\nX:\n\ta\n \nContent-Length: 2\n\nok", 200),
    ("9112 5.2", b"HTTP/1.1 200 OK\r\nX: a\r\n Content-Length: 9\r\nContent-Length: 2\r\n\r\nok", 200),
    ("9112 5.2", b"HTTP/1.1 200 OK\r\nX: a\r\n b\x00\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 5.2", b"HTTP/1.1 200 OK\r\nContent-Length:\r\n 2\r\n\r\nok", 502),
    ("9112 5.2", b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n 0\r\n\r\nok", 502),
    ("9112 5.2", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n , x\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502),
    ("9112 5.1", b"HTTP/1.1 200 OK\r\nContent-Length : 2\r\n\r\nok", 200),
    ("9112 5.1", b"HTTP/1.1 200 OK\r\nTransfer-Encoding \t: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 200),
    ("9112 5.1", b"HTTP/1.1 200 OK\r\nContent-Length : 2\r\nTransfer-Encoding : chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", 502),
    ("9112 5.1", b"HTTP/1.1 200 OK\r\n : 2\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9110 5.1", b"HTTP/1.1 200 OK\r\nX Y: 1\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9110 5.5", b"HTTP/1.1 200 OK\r\nX: \x00\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 4", b"HTTP/1.1 20 OK\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 4", b"HTTP/1.1 2000 OK\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 4", b"HTTP/1.1  200 OK\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 4", b"HTTP/2.0 200 OK\r\nContent-Length: 2\r\n\r\nok", 502),
    ("9112 4", b"HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok", 200),
    ("9112 7.1", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a\r\nok\r\n0\r\n\r\n", 200),
    ("9112 7.1", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2   \r\nok\r\n0   \r\n\r\n", 200),
    ("9112 6.3", b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", 200),
];

#[tokio::test]
async fn a_response_that_two_readers_could_read_differently_is_a_502_and_its_connection_is_discarded() {
    for (section, response, status) in RESPONSE_CASES {
        let name = format!("RFC {section}: {}", response.escape_ascii());
        let upstream = MockUpstream::spawn(move |mut peer, turn| async move {
            peer.read_head().await;
            let good: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
            let answer = if turn == 0 { *response } else { good };
            peer.stream.write_all(answer).await.unwrap();
            // If the gateway reuses this connection, the second request arrives here.
            if peer.read_head().await.is_some() {
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await;
                peer.fill_read_buffer().await;
            }
        })
        .await;
        let gateway = Gateway::start(upstream.address, "");
        with_timeout(async {
            // Not idempotent, so that it is never sent twice.
            let post = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n";
            let first = gateway.send_request(post).await;
            assert_eq!(first.status(), *status, "{name}\n{}", first.head);
            if *status == 200 {
                assert_eq!(first.body_text(), "ok", "{name}");
                let length = first.header("content-length").unwrap_or("2".into());
                assert_eq!(length, "2", "{name}");
            }
            assert_eq!(gateway.send_request(post).await.status(), 200, "{name}");
        })
        .await;
        assert_eq!(
            upstream.connection_count(),
            if *status == 502 { 2 } else { 1 },
            "{name}"
        );
    }
}

#[tokio::test]
async fn what_is_odd_about_the_fields_of_a_response_is_mended_before_it_goes_on() {
    let response = "HTTP/1.1 200 OK\nX-Odd : a\nContent-Security-Policy: default-src b;\r\n\tscript-src\n  c\n \n\
        Connection:\r\n X-Hop\r\nX-Hop: 1\r\nContent-Length: 2\r\n\r\nok";
    let upstream = one_shot_upstream(response).await;
    let gateway = Gateway::start(upstream.address, "");
    let answer = with_timeout(gateway.send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    assert_eq!((answer.status(), answer.body_text()), (200, "ok"));
    for (field, value) in [
        ("x-odd", Some("a")),
        ("content-security-policy", Some("default-src b; script-src c")),
        ("x-hop", None),
    ] {
        assert_eq!(answer.header(field).as_deref(), value, "{}", answer.head);
    }
    assert!(
        !answer.head.replace("\r\n", "").contains(['\r', '\n']),
        "{}",
        answer.head
    );
}

/// Starts an upstream that sends `response` once per connection, and then closes it.
async fn one_shot_upstream(response: &'static str) -> MockUpstream {
    MockUpstream::spawn(move |mut peer, _| async move {
        peer.read_head().await;
        peer.send(response).await;
    })
    .await
}

#[tokio::test]
async fn a_chunk_that_breaks_a_rule_breaks_the_response_off() {
    let response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n5x\r\nhello\r\n0\r\n\r\n";
    let upstream = one_shot_upstream(response).await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        let head = client.read_head().await.unwrap();
        assert_eq!(head.status(), 200);
        assert_eq!(client.read_chunk().await.unwrap(), b"ok");
        assert!(client.is_at_eof().await, "{:?}", client.read_buffer);
    })
    .await;
}

#[tokio::test]
async fn a_response_that_breaks_after_its_head_is_never_an_empty_one() {
    for response in [
        "HTTP/1.1 200 OK\r\nContent-Length: 20\r\n\r\n",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
    ] {
        let upstream = one_shot_upstream(response).await;
        let gateway = Gateway::start(upstream.address, "");
        for _ in 0..20 {
            let mut client = gateway.connect().await;
            client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
            let head = with_timeout(client.read_head()).await.expect("a head");
            assert!([200, 502].contains(&head.status()), "{}", head.head);
        }
    }
}

#[tokio::test]
async fn a_large_head_passes_in_however_many_parts_it_comes() {
    let cookie = format!("Set-Cookie: a={}\r\n", "x".repeat(3_000));
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let head = format!(
            "HTTP/1.1 200 OK\r\n{}Content-Length: 2\r\n\r\nok",
            cookie.repeat(20)
        );
        async move {
            peer.read_head().await;
            for part in head.as_bytes().chunks(20_000) {
                peer.stream.write_all(part).await.unwrap();
                tokio::task::yield_now().await;
            }
            peer.fill_read_buffer().await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    for _ in 0..10 {
        let answer = with_timeout(gateway.send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n")).await;
        assert_eq!((answer.status(), answer.body_text()), (200, "ok"));
    }
}

#[tokio::test]
async fn an_old_client_is_told_that_a_response_of_unknown_length_ends_the_connection() {
    let response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
    let upstream = one_shot_upstream(response).await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
            .await;
        let head = client.read_head().await.unwrap();
        assert_eq!(
            head.header("connection").as_deref(),
            Some("close"),
            "{}",
            head.head
        );
        assert_eq!(client.read_exact(2).await, b"ok");
        assert!(client.is_at_eof().await);
    })
    .await;
}

#[tokio::test]
async fn an_http2_stream_that_is_reset_without_an_error_is_no_whole_response() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let has_part = Arc::new(tokio::sync::Notify::new());
    let waits = Arc::clone(&has_part);
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let mut connection = h2::server::handshake(stream).await.unwrap();
        while let Some(asked) = connection.accept().await {
            let (_, mut respond) = asked.unwrap();
            let mut body = respond.send_response(http::Response::new(()), false).unwrap();
            body.send_data(bytes::Bytes::from_static(b"part"), false).unwrap();
            let waits = Arc::clone(&waits);
            tokio::spawn(async move {
                waits.notified().await;
                body.send_reset(h2::Reason::NO_ERROR);
            });
        }
    });
    let yaml = format!("upstreams: [{{name: up, protocol: h2, targets: ['http://{address}']}}]\n");
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert_eq!(client.read_head().await.unwrap().status(), 200);
        assert_eq!(client.read_chunk().await.as_deref(), Some(&b"part"[..]));
        has_part.notify_one();
        assert!(client.is_at_eof().await, "{:?}", client.read_buffer);
    })
    .await;
}

#[tokio::test]
async fn nothing_that_a_client_sends_early_goes_upstream_before_the_switch_of_protocols() {
    let (asked, mut hears) = tokio::sync::mpsc::unbounded_channel();
    let go = Arc::new(tokio::sync::Notify::new());
    let waits = Arc::clone(&go);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let (asked, waits) = (asked.clone(), Arc::clone(&waits));
        async move {
            peer.read_head().await.unwrap();
            asked.send(peer.read_buffer.clone()).unwrap();
            waits.notified().await;
            peer.send(
                "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
            )
            .await;
            asked.send(peer.read_exact(9).await).unwrap();
            peer.send("bye").await;
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nGET / H")
            .await;
        assert_eq!(hears.recv().await.unwrap(), b"");
        client.send("TT").await;
        go.notify_one();
        assert_eq!(client.read_head().await.unwrap().status(), 101);
        assert_eq!(hears.recv().await.unwrap(), b"GET / HTT");
        assert_eq!(client.read_exact(3).await, b"bye");
    })
    .await;
}
