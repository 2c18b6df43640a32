//! Requests that cannot be forwarded, and the errors that clients receive.

use crate::telemetry::metrics::labels::RefusalReason;
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

#[tokio::test]
async fn malformed_and_unwanted_requests_are_refused_before_the_upstream() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(
        upstream.address,
        "routes:\n  - name: api\n    path_prefix: /api\n    upstream: up\n",
    );
    let table: &[(&str, u16, &str)] = &[
        (
            "GET /x HTTP/1.1\r\nHost: a\r\n\r\n",
            404,
            "no Route matched with those values",
        ),
        (
            "GET /api/../x HTTP/1.1\r\nHost: a\r\n\r\n",
            404,
            "no Route matched with those values",
        ),
        (
            "GET /api/%2e%2E%2fx HTTP/1.1\r\nHost: a\r\n\r\n",
            400,
            "the request path is ambiguous because of encoded slashes or backslashes",
        ),
        ("GET /api HTTP/1.1\r\n\r\n", 400, "missing Host header"),
        (
            "GET /api HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
            400,
            "multiple Host headers",
        ),
        (
            "GET /api HTTP/1.1\r\nHost: a b\r\n\r\n",
            400,
            "invalid Host header",
        ),
        (
            "GET http://u@a/api HTTP/1.1\r\nHost: a\r\n\r\n",
            400,
            "invalid Host header",
        ),
        (
            "TRACE /api HTTP/1.1\r\nHost: a\r\n\r\n",
            405,
            "method not allowed",
        ),
        (
            "CONNECT a:80 HTTP/1.1\r\nHost: a\r\n\r\n",
            405,
            "method not allowed",
        ),
        (
            "POST /api HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n",
            501,
            "unsupported Transfer-Encoding: only chunked is supported",
        ),
    ];
    with_timeout(async {
        for (request, status, message) in table {
            let response = gateway.send_request(request).await;
            assert_eq!(response.status(), *status, "{request}");
            let body = response.body_json();
            assert_eq!(body["message"], *message, "{request}");
            assert_eq!(body["fault"], "client", "{request}");
            assert_eq!(
                Some(body["request_id"].as_str().unwrap()),
                response.header("x-request-id").as_deref()
            );
            assert_eq!(response.header("via").as_deref(), Some("1.1 weir"));
        }
        let allowed = gateway
            .send_request("TRACE / HTTP/1.1\r\nHost: a\r\n\r\n")
            .await
            .header("allow");
        assert!(allowed.unwrap().starts_with("GET, HEAD, POST"));
    })
    .await;
    assert_eq!(upstream.connection_count(), 0);
}

#[tokio::test]
async fn a_request_with_two_lengths_cannot_smuggle_another() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        let smuggled = "0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n";
        let head = "GET /outer HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n";
        client
            .send(&format!(
                "{head}Content-Length: {}\r\n\r\n{smuggled}",
                smuggled.len()
            ))
            .await;
        // RFC 9112 §6.1 allows a server to use only the chunked framing, if it closes the connection afterwards.
        client.read_message().await;
        assert!(
            client.is_at_eof().await,
            "a second response came: {:?}",
            client.read_buffer
        );
    })
    .await;
    assert_eq!(gateway.metrics().responses.iter().sum::<u64>(), 1);
}

#[tokio::test]
async fn heads_over_the_bounds_are_refused() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    let many: String = (0..101).map(|n| format!("X-{n}: 1\r\n")).collect();
    let large = "x".repeat(70 * 1024);
    with_timeout(async {
        for fields in [many, format!("X-Large: {large}\r\n")] {
            let mut client = gateway.connect().await;
            let request = format!("GET / HTTP/1.1\r\nHost: a\r\n{fields}\r\n");
            // The proxy may close before all is written.
            let _ = client.stream.write_all(request.as_bytes()).await;
            assert_eq!(client.read_head().await.map(|head| head.status()), Some(431));
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 0);
}

#[tokio::test]
async fn a_client_that_never_finishes_its_head_is_closed() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start_with_defaults(
        &format!(
            "proxy:\n  header_read_timeout: 1s\nupstreams:\n  - name: up\n    targets: [http://{}]\n",
            upstream.address
        ),
        Arc::new(|| Box::pin(std::future::ready(()))),
    );
    with_timeout(async {
        let mut silent = gateway.connect().await;
        let mut slow = gateway.connect().await;
        slow.send("GET / HTTP/1.1\r\n").await;
        let mut second = gateway.connect().await;
        second.send(GET).await;
        second.read_message().await;
        second.send("GET / HT").await;
        for peer in [&mut silent, &mut slow, &mut second] {
            assert!(peer.is_at_eof().await);
        }
    })
    .await;
    assert_eq!(gateway.metrics().responses.iter().sum::<u64>(), 1);
}

#[tokio::test]
async fn each_failure_of_an_upstream_has_its_status() {
    let refusing = closed_port_address().await;
    let hangup = MockUpstream::spawn(|mut peer, _| async move { drop(peer.read_head().await) }).await;
    let garbage = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("SSH-2.0-OpenSSH_9.2\r\n\r\n").await;
    })
    .await;
    let silent =
        MockUpstream::spawn(|mut peer, _| async move { while peer.fill_read_buffer().await {} }).await;
    let strange = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n")
            .await;
        peer.fill_read_buffer().await;
    })
    .await;
    let table = [
        (refusing.to_string(), 502, "failed to connect to the upstream"),
        (
            hangup.address.to_string(),
            502,
            "upstream closed the connection without a valid response",
        ),
        (garbage.address.to_string(), 502, "invalid upstream response"),
        (strange.address.to_string(), 502, "invalid upstream response"),
        (silent.address.to_string(), 504, "upstream response timeout"),
        (
            "no-such-host.invalid:80".to_owned(),
            503,
            "failed to resolve the upstream address",
        ),
    ];
    for (target, status, message) in table {
        let timeout = if status == 504 { "100ms" } else { "1m" };
        let yaml = format!(
            "upstreams:\n  - name: up\n    targets: [http://{target}]\n    response_timeout: {timeout}\n"
        );
        let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
        let response =
            with_timeout(gateway.send_request("GET / HTTP/1.1\r\nHost: a\r\nAccept: text/plain\r\n\r\n"))
                .await;
        assert_eq!(
            (response.status(), response.body_text().lines().next()),
            (status, Some(message)),
            "{target}"
        );
        assert!(response.body_text().ends_with("\nfault: upstream\n"), "{target}");
        assert_eq!(
            gateway.metrics().upstreams[0].failures.iter().sum::<u64>(),
            1,
            "{target}"
        );
    }
}

#[tokio::test]
async fn a_target_that_refuses_is_passed_over() {
    let refusing = closed_port_address().await;
    let upstream = MockUpstream::spawn_echo().await;
    let targets = format!("[http://{refusing}, http://{}]", upstream.address);
    let yaml = format!("upstreams:\n  - name: up\n    targets: {targets}\n");
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        for _ in 0..4 {
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        }
    })
    .await;
}

#[tokio::test]
async fn a_response_that_breaks_off_breaks_off_for_the_client_too() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf")
            .await;
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send(GET).await;
        client.read_head().await.unwrap();
        assert_eq!(client.read_exact(4).await, b"half");
        assert!(client.is_at_eof().await);
    })
    .await;
    let failures = gateway.metrics().upstreams[0].failures;
    assert_eq!(
        failures[crate::telemetry::metrics::labels::UpstreamFailure::Body as usize],
        1
    );
}

/// Starts an upstream that responds to one request per connection, and closes silently at the second. This simulates an idle
/// timeout that races with a request.
async fn upstream_closing_on_second_request() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await;
        peer.read_head().await;
    })
    .await
}

#[tokio::test]
async fn a_pooled_connection_that_dies_under_a_get_is_replaced_unseen() {
    let upstream = upstream_closing_on_second_request().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        for _ in 0..5 {
            client.send(GET).await;
            assert_eq!(client.read_message().await.body_text(), "ok");
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 5);
    assert_eq!(gateway.metrics().upstreams[0].failures.iter().sum::<u64>(), 0);
}

#[tokio::test]
async fn a_post_is_never_sent_twice() {
    let upstream = upstream_closing_on_second_request().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        let post = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n";
        client.send(post).await;
        assert_eq!(client.read_message().await.status(), 200);
        client.send(post).await;
        assert_eq!(client.read_message().await.status(), 502);
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
}

#[tokio::test]
async fn a_client_that_leaves_frees_its_upstream_connection() {
    let (left, mut leaves) = tokio::sync::mpsc::unbounded_channel();
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let left = left.clone();
        async move {
            peer.read_head().await;
            left.send("asked").unwrap();
            assert!(peer.is_at_eof().await);
            left.send("closed").unwrap();
        }
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send(GET).await;
        assert_eq!(leaves.recv().await, Some("asked"));
        drop(client);
        assert_eq!(leaves.recv().await, Some("closed"));
    })
    .await;
}

#[tokio::test]
async fn a_request_whose_client_goes_away_is_counted_with_its_route() {
    let upstream =
        MockUpstream::spawn(|mut peer, _| async move { while peer.fill_read_buffer().await {} }).await;
    let gateway = Gateway::start(upstream.address, "routes: [{name: slow, upstream: up}]\n");
    let mut client = gateway.connect().await;
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
    eventually("it is under way", async || upstream.connection_count() == 1).await;
    drop(client);
    let gone = || gateway.metrics().refused[RefusalReason::ClientGone as usize];
    eventually("it is counted", async || gone() == 1).await;
    assert_eq!(gateway.metrics().responses[3], 1);
}

#[tokio::test]
async fn a_request_with_a_body_that_finds_no_server_closes_its_connection_and_says_so() {
    let gateway = Gateway::start(closed_port_address().await, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello")
            .await;
        let answer = client.read_message().await;
        assert_eq!(answer.status(), 502);
        assert_eq!(answer.header("connection").as_deref(), Some("close"));
        assert!(client.is_at_eof().await);
    })
    .await;
}
