//! Retries and timeouts of upstream requests.

use tokio::sync::{Barrier, Semaphore};

use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

fn start_gateway(yaml: &str) -> Gateway {
    Gateway::start_with_defaults(yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

fn start_with_upstream(upstream: &MockUpstream, more: &str) -> Gateway {
    let target = format!("http://{}", upstream.address);
    start_gateway(&format!(
        "upstreams:\n  - name: up\n    targets: ['{target}']\n{more}"
    ))
}

/// Starts an upstream that aborts its first `count` connections after a complete request, and echoes bodies on the others.
async fn flaky_upstream(count: usize) -> MockUpstream {
    MockUpstream::spawn(move |mut peer, number| async move {
        while let Some(request) = peer.read_head().await {
            let length = request
                .header("content-length")
                .map_or(0, |length| length.parse().unwrap());
            let body = peer.read_exact(length).await;
            if number < count {
                return;
            }
            let body = String::from_utf8(body).unwrap();
            peer.send(&format!(
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            ))
            .await;
        }
    })
    .await
}

#[tokio::test]
async fn an_idempotent_request_is_sent_again_when_its_connection_breaks_and_a_post_is_not() {
    let upstream = flaky_upstream(2).await;
    let gateway = start_with_upstream(&upstream, "");
    with_timeout(async {
        let post = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(gateway.send_request(post).await.status(), 502);
        assert_eq!(upstream.connection_count(), 1);
        assert_eq!(gateway.send_request(GET).await.status(), 200);
    })
    .await;
    assert_eq!(upstream.connection_count(), 3);
    assert_eq!(gateway.metrics().upstreams[0].retries, 1);
}

#[tokio::test]
async fn tries_are_bounded_and_can_be_switched_off() {
    for (retries, connections) in [
        ("", 3),
        ("    retries: {tries: 1}\n", 1),
        ("    retries: {on: []}\n", 1),
    ] {
        let upstream = flaky_upstream(usize::MAX).await;
        let gateway = start_with_upstream(&upstream, retries);
        assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 502);
        assert_eq!(upstream.connection_count(), connections, "{retries}");
        assert_eq!(gateway.metrics().upstreams[0].failures.iter().sum::<u64>(), 1);
    }
}

#[tokio::test]
async fn a_request_that_breaks_every_connection_is_sent_once_per_try_and_once_for_a_dead_connection() {
    const IDLE: usize = 8;
    let (together, killed) = (Arc::new(Barrier::new(IDLE)), Arc::new(AtomicUsize::new(0)));
    let (barrier, counter) = (Arc::clone(&together), Arc::clone(&killed));
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let (barrier, counter) = (Arc::clone(&barrier), Arc::clone(&counter));
        async move {
            while let Some(request) = peer.read_head().await {
                if request.head.contains("/kill") {
                    counter.fetch_add(1, SeqCst);
                    return;
                }
                barrier.wait().await;
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
            }
        }
    })
    .await;
    let gateway = start_with_upstream(&upstream, "    retries: {tries: 3}\n");
    with_timeout(async {
        let mut asking = tokio::task::JoinSet::new();
        for _ in 0..IDLE {
            let mut client = gateway.connect().await;
            asking.spawn(async move {
                client.send(GET).await;
                client.read_message().await.status()
            });
        }
        assert_eq!(asking.join_all().await, [200; IDLE]);
        let response = gateway
            .send_request("GET /kill HTTP/1.1\r\nHost: a\r\n\r\n")
            .await;
        assert_eq!((response.status(), killed.load(SeqCst)), (502, 4));
    })
    .await;
}

#[tokio::test]
async fn an_upload_that_is_refused_early_gets_its_answer_though_the_server_reads_no_more() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        if peer.read_head().await.is_some() {
            let head = "HTTP/1.1 413 Content Too Large\r\nConnection: close\r\nContent-Length: 9\r\n\r\n";
            peer.send(&format!("{head}too large")).await;
        }
    })
    .await;
    let gateway = start_with_upstream(&upstream, "");
    let sent = "x".repeat(200_000);
    with_timeout(async {
        // The gateway may notice either the server's response or its close first, so the test repeats.
        for _ in 0..30 {
            let mut client = gateway.connect().await;
            let head = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n";
            client.send(&format!("{head}{sent}")).await;
            let response = client.read_message().await;
            assert_eq!((response.status(), response.body_text()), (413, "too large"));
        }
    })
    .await;
    assert_eq!(gateway.metrics().upstreams[0].failures.iter().sum::<u64>(), 0);
}

#[tokio::test]
async fn a_small_body_is_sent_again_whole_and_a_larger_one_is_not() {
    let upstream = flaky_upstream(1).await;
    let gateway = start_with_upstream(&upstream, "    retries: {body_bytes_max: 5}\n");
    let put = |body: &str| {
        let length = body.len();
        format!("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n{body}")
    };
    with_timeout(async {
        let response = gateway.send_request(&put("hello")).await;
        assert_eq!((response.status(), response.body_text()), (200, "hello"));
    })
    .await;
    let upstream = flaky_upstream(1).await;
    let gateway = start_with_upstream(&upstream, "    retries: {body_bytes_max: 5}\n");
    assert_eq!(
        with_timeout(gateway.send_request(&put("hello!"))).await.status(),
        502
    );
    assert_eq!(upstream.connection_count(), 1);
}

#[tokio::test]
async fn any_request_goes_on_to_the_next_server_when_one_cannot_be_reached() {
    let refusing = closed_port_address().await;
    let upstream = flaky_upstream(0).await;
    let targets = format!("['http://{refusing}', 'http://{}']", upstream.address);
    let gateway = start_gateway(&format!("upstreams:\n  - name: up\n    targets: {targets}\n"));
    with_timeout(async {
        for _ in 0..4 {
            let post =
                "POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
            let mut client = gateway.connect().await;
            client.send(&format!("{post}5\r\nhello\r\n0\r\n\r\n")).await;
            assert_eq!(client.read_head().await.unwrap().status(), 200);
        }
    })
    .await;
}

#[tokio::test]
async fn a_status_that_the_configuration_names_is_tried_elsewhere_and_the_last_answer_passes() {
    let answering = |status: &'static str| {
        MockUpstream::spawn(move |mut peer, _| async move {
            while peer.read_head().await.is_some() {
                peer.send(&format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n"))
                    .await;
            }
        })
    };
    let (bad, good) = (answering("503 Down").await, answering("200 OK").await);
    let more = "    retries: {on: [503]}\n    ejection: {failures: 0}\n";
    let targets = format!("['http://{}', 'http://{}']", bad.address, good.address);
    let gateway = start_gateway(&format!(
        "upstreams:\n  - name: up\n    targets: {targets}\n{more}"
    ));
    with_timeout(async {
        for _ in 0..4 {
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        }
        assert!(gateway.metrics().upstreams[0].retries >= 2);
        let alone = start_with_upstream(&bad, more);
        assert_eq!(alone.send_request(GET).await.status(), 503);
        assert_eq!(alone.metrics().upstreams[0].retries, 2);
        // A connection whose response was read to its end is used again.
        assert_eq!(alone.metrics().upstream_connections, 1);
    })
    .await;
}

#[tokio::test]
async fn an_early_answer_that_is_not_tried_elsewhere_after_all_arrives_whole() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await.unwrap();
        peer.read_exact(5).await;
        let head = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 10\r\n\r\n";
        peer.send(&format!("{head}hello")).await;
        // The rest of the request still comes.
        assert_eq!(peer.read_exact(5).await, b"56789");
        peer.send("world").await;
    })
    .await;
    let gateway = start_with_upstream(&upstream, "    retries: {on: [503], budget: 0, budget_min: 0}\n");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\n01234")
            .await;
        assert_eq!(client.read_head().await.unwrap().status(), 503);
        client.send("56789").await;
        assert_eq!(client.read_exact(10).await, b"helloworld");
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
}

#[tokio::test]
async fn a_server_has_all_of_its_time_however_long_a_request_waited_for_its_connection() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while peer.read_head().await.is_some() {
            tokio::time::sleep(Duration::from_secs(2)).await;
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
        }
    })
    .await;
    let gateway = start_with_upstream(
        &upstream,
        "    connections_max: 1\n    pending_timeout: 1m\n    response_timeout: 3s\n",
    );
    with_timeout(async {
        let mut first = gateway.connect().await;
        first.send("GET /first HTTP/1.1\r\nHost: a\r\n\r\n").await;
        while upstream.connection_count() < 1 {
            tokio::task::yield_now().await;
        }
        assert_eq!(gateway.send_request(GET).await.status(), 200);
        assert_eq!(first.read_message().await.status(), 200);
    })
    .await;
}

#[tokio::test]
async fn the_budget_bounds_retries_when_everything_fails_at_once() {
    const CLIENTS: usize = 20;
    let (all_there, refused) = (Arc::new(Barrier::new(CLIENTS)), Arc::new(Semaphore::new(0)));
    let (barrier, told) = (Arc::clone(&all_there), Arc::clone(&refused));
    let upstream = MockUpstream::spawn(move |mut peer, number| {
        let (barrier, told) = (Arc::clone(&barrier), Arc::clone(&told));
        async move {
            peer.read_head().await;
            if number < CLIENTS {
                barrier.wait().await;
            } else if number < CLIENTS + 2 {
                told.acquire().await.unwrap().forget();
            }
        }
    })
    .await;
    let gateway = start_with_upstream(
        &upstream,
        "    retries: {budget: 0.1, budget_min: 1}\n    ejection: {failures: 0}\n",
    );
    with_timeout(async {
        let (ended, mut ends) = tokio::sync::mpsc::unbounded_channel();
        let mut asking = tokio::task::JoinSet::new();
        for _ in 0..CLIENTS {
            let mut client = gateway.connect().await;
            let ended = ended.clone();
            asking.spawn(async move {
                client.send(GET).await;
                ended.send(client.read_message().await.status()).unwrap();
            });
        }
        // The budget allows two retries, a tenth of the requests in flight. The other requests fail immediately.
        for _ in 0..CLIENTS - 2 {
            assert_eq!(ends.recv().await, Some(502));
        }
        let reading = &gateway.metrics().upstreams[0];
        assert_eq!(
            (reading.retries, reading.retries_refused),
            (2, CLIENTS as u64 - 2)
        );
        refused.add_permits(2);
        for _ in 0..2 {
            assert_eq!(ends.recv().await, Some(502));
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), CLIENTS + 4);
}

#[tokio::test]
async fn a_server_that_does_not_accept_connections_is_given_up() {
    use socket2::{Domain, Socket, Type};
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    let any: SocketAddr = "127.0.0.1:0".parse().unwrap();
    socket.bind(&any.into()).unwrap();
    socket.listen(0).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    // Once its queue is full, Linux answers no further SYN.
    let mut queued = Vec::new();
    while let Ok(Ok(stream)) =
        tokio::time::timeout(Duration::from_millis(200), TcpStream::connect(address)).await
    {
        queued.push(stream);
    }
    let gateway = start_gateway(&format!(
        "upstreams:\n  - name: up\n    targets: ['http://{address}']\n    connect_timeout: 100ms\n"
    ));
    let response = with_timeout(gateway.send_request(GET)).await;
    assert_eq!(response.status(), 504);
    assert_eq!(response.body_json()["message"], "upstream connect timeout");
}

#[tokio::test]
async fn a_request_that_takes_too_long_in_all_is_given_up_before_and_after_its_response_began() {
    let upstream = MockUpstream::spawn(|mut peer, number| async move {
        peer.read_head().await;
        if number > 0 {
            peer.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                .await;
            // Sends data frequently, but never finishes the response.
            while tokio::time::timeout(Duration::from_millis(20), peer.fill_read_buffer())
                .await
                .is_err()
            {
                peer.send("1\r\nx\r\n").await;
            }
        }
        peer.fill_read_buffer().await;
    })
    .await;
    let gateway = start_with_upstream(&upstream, "    total_timeout: 1s\n");
    with_timeout(async {
        let response = gateway.send_request(GET).await;
        assert_eq!(response.status(), 504);
        assert_eq!(response.body_json()["message"], "total request timeout exceeded");
        let mut client = gateway.connect().await;
        client.send(GET).await;
        assert_eq!(client.read_head().await.unwrap().status(), 200);
        while client.fill_read_buffer().await {}
        assert!(!client.read_buffer.ends_with(b"0\r\n\r\n"));
    })
    .await;
    let failures = gateway.metrics().upstreams[0].failures;
    assert_eq!(
        failures[crate::telemetry::metrics::labels::UpstreamFailure::TotalTimeout as usize],
        1
    );
    assert_eq!(
        failures[crate::telemetry::metrics::labels::UpstreamFailure::BodyTimeout as usize],
        1
    );
}

#[tokio::test]
async fn a_response_that_stands_still_is_broken_off_and_its_connection_closed() {
    let (closed, mut closes) = tokio::sync::mpsc::unbounded_channel();
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let closed = closed.clone();
        async move {
            peer.read_head().await;
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf")
                .await;
            assert!(peer.is_at_eof().await);
            closed.send(()).unwrap();
        }
    })
    .await;
    let gateway = start_with_upstream(&upstream, "    idle_timeout: 100ms\n");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send(GET).await;
        client.read_head().await.unwrap();
        assert_eq!(client.read_exact(4).await, b"half");
        assert!(client.is_at_eof().await);
        assert_eq!(closes.recv().await, Some(()));
    })
    .await;
    let failures = gateway.metrics().upstreams[0].failures;
    assert_eq!(
        failures[crate::telemetry::metrics::labels::UpstreamFailure::BodyTimeout as usize],
        1
    );
}

/// Starts an upstream that responds to every request with 429, and asks for a pause of `seconds`.
async fn busy_upstream(seconds: f64) -> MockUpstream {
    MockUpstream::spawn(move |mut peer, _| async move {
        peer.read_head().await;
        let head = format!("HTTP/1.1 429 Busy\r\nRetry-After: {seconds}\r\nConnection: close\r\n\r\n");
        peer.send(&head).await;
    })
    .await
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "measures a real pause")]
async fn a_retry_waits_for_a_short_retry_after_and_leaves_a_long_one_to_the_client() {
    for (seconds, timeout, retries) in [(0.0, "1m", 2_u8), (0.1, "1m", 2), (2.1, "1m", 0), (2.0, "2s", 0)] {
        let upstream = busy_upstream(seconds).await;
        let gateway = start_with_upstream(
            &upstream,
            &format!("    retries: {{on: [429]}}\n    total_timeout: {timeout}\n"),
        );
        let started = tokio::time::Instant::now();
        let response = with_timeout(gateway.send_request(GET)).await;
        assert_eq!(response.header("retry-after"), Some(seconds.to_string()));
        assert_eq!(upstream.connection_count(), usize::from(retries) + 1, "{seconds}");
        assert!(started.elapsed().as_secs_f64() >= seconds * f64::from(retries));
    }
}

#[tokio::test]
async fn a_retry_after_does_not_delay_the_retry_at_another_target() {
    let busy = busy_upstream(3600.0).await;
    for (other, status) in [
        (flaky_upstream(0).await, 200),
        (flaky_upstream(usize::MAX).await, 502),
    ] {
        let before = busy.connection_count();
        let gateway = start_gateway(&format!(
            "upstreams: [{{name: up, targets: ['http://{}', 'http://{}'], retries: {{on: [429, reset], tries: 9}}}}]",
            busy.address, other.address
        ));
        assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), status);
        assert_eq!(busy.connection_count(), before + 1);
    }
}

#[tokio::test]
async fn a_response_timeout_is_retried_only_if_configured_and_idempotent() {
    for (on, method, attempts) in [("timeout", "PUT", 3), ("timeout", "POST", 1), ("reset", "PUT", 1)] {
        let silent =
            MockUpstream::spawn(|mut peer, _| async move { while peer.fill_read_buffer().await {} }).await;
        let settings = format!("    response_timeout: 100ms\n    retries: {{on: [{on}]}}\n");
        let gateway = start_with_upstream(&silent, &settings);
        let request = format!("{method} / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi");
        assert_eq!(with_timeout(gateway.send_request(&request)).await.status(), 504);
        eventually("all attempts arrive", async || {
            silent.connection_count() == attempts
        })
        .await;
        assert_eq!(gateway.metrics().upstreams[0].retries + 1, attempts as u64);
    }
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "measures a minimum delay")]
async fn each_retry_waits_for_the_backoff_within_the_total_timeout() {
    let flaky = flaky_upstream(2).await;
    let closed = closed_port_address().await;
    for (address, settings, status) in [
        (flaky.address, "retries: {backoff: 150ms}", 200),
        (closed, "retries: {backoff: 150ms}", 502),
        (closed, "retries: {backoff: 1h}, total_timeout: 300ms", 504),
    ] {
        let yaml = format!("upstreams: [{{name: up, targets: ['http://{address}'], {settings}}}]");
        let gateway = start_gateway(&yaml);
        let started = tokio::time::Instant::now();
        assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), status);
        assert!(started.elapsed() >= Duration::from_millis(300), "{status}");
    }
}
