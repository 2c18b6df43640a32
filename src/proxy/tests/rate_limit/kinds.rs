//! Token buckets, concurrency limits, queues and bans on one node: headers, and every way in which an exchange can end.

use bytes::Bytes;
use http_body_util::Empty;
use weir_telemetry::clock::wall_clock;

use crate::tests::auth::jwt::send_get;
use crate::tests::*;

fn start_gateway_with_rule(upstream: &MockUpstream, keys: &str) -> Gateway {
    let rules = format!("limits: {{explain_denials: true, headers: both}}\nrules: [{{name: r, {keys}}}]\n");
    Gateway::start(upstream.address, &rules)
}

/// Starts an upstream whose behavior depends on the request path.
async fn scripted_upstream() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let reply = match request.head.split(' ').nth(1).unwrap() {
                "/hang" => continue,
                "/reset" => return,
                "/stream" => "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n",
                "/socket" => {
                    "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"
                }
                _ => "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
            };
            peer.send(reply).await;
        }
    })
    .await
}

/// Waits until the slots in use and the queued requests equal `expected`.
async fn wait_for_slots_and_queue(gateway: &Gateway, expected: (u64, u64)) {
    let load = || {
        let loads = gateway.shared.limiter().key_loads();
        loads.first().map_or((0, 0), |load| (load.slots, load.queued))
    };
    eventually("the load is as expected", async || load() == expected).await;
}

async fn start_request(gateway: &Gateway, path: &str, fields: &str) -> RawConnection {
    let mut client = gateway.connect().await;
    client
        .send(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n{fields}\r\n"))
        .await;
    client
}

#[tokio::test]
async fn a_bucket_reports_its_tokens_and_when_the_next_one_is_there() {
    let gateway = start_gateway_with_rule(&scripted_upstream().await, "rate: 1/hour, burst: 4, hits: 2");
    for (status, remaining, retry_after) in [(200, "2", 0), (200, "0", 0), (429, "0", 7_200)] {
        let response = with_timeout(send_get(&gateway, "/", "")).await;
        assert_eq!(response.status(), status);
        assert_eq!(response.header("ratelimit-remaining").unwrap(), remaining);
        assert_eq!(
            response.header("ratelimit-policy").unwrap(),
            r#""r-rate";q=4;w=14400"#
        );
        assert!(
            !response.head.to_lowercase().contains("x-ratelimit"),
            "{}",
            response.head
        );
        let told: u64 = response
            .header("retry-after")
            .map_or(0, |seconds| seconds.parse().unwrap());
        assert!(told.abs_diff(retry_after) <= TEST_TIMEOUT.as_secs(), "{told}");
    }
}

#[tokio::test]
async fn a_slot_is_held_until_the_exchange_ends_in_any_way() {
    let gateway = start_gateway_with_rule(&scripted_upstream().await, "concurrent: 1");
    let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n";
    for (path, fields, head) in [
        ("/hang", "", None),
        ("/stream", "", Some(200)),
        ("/socket", upgrade, Some(101)),
    ] {
        let mut client = start_request(&gateway, path, fields).await;
        if head.is_some() {
            assert_eq!(
                with_timeout(client.read_head()).await.map(|head| head.status()),
                head
            );
        }
        wait_for_slots_and_queue(&gateway, (1, 0)).await;
        let denied = with_timeout(send_get(&gateway, "/", "")).await;
        let why = denied.header("x-weir-denied").unwrap();
        assert_eq!(why, r#""r";window="concurrent";reason="in-flight""#, "{path}");
        drop(client);
        wait_for_slots_and_queue(&gateway, (0, 0)).await;
    }
    assert_eq!(with_timeout(send_get(&gateway, "/reset", "")).await.status(), 502);
    wait_for_slots_and_queue(&gateway, (0, 0)).await;
    // An HTTP/2 stream is reset while its connection stays.
    let mut sender = gateway.connect_http2::<Empty<Bytes>>().await;
    let request = http::Request::get("http://a/stream").body(Empty::new()).unwrap();
    let response = with_timeout(sender.send_request(request)).await.unwrap();
    wait_for_slots_and_queue(&gateway, (1, 0)).await;
    drop(response);
    wait_for_slots_and_queue(&gateway, (0, 0)).await;
}

#[tokio::test]
async fn a_sequential_client_never_finds_its_own_slot_taken() {
    let gateway = start_gateway_with_rule(&scripted_upstream().await, "concurrent: 1");
    for _ in 0..200 {
        assert_eq!(with_timeout(send_get(&gateway, "/", "")).await.status(), 200);
    }
}

#[tokio::test]
async fn a_queue_is_first_in_first_out_bounded_and_forgets_clients_that_disconnect() {
    let gateway = start_gateway_with_rule(
        &scripted_upstream().await,
        "concurrent: 1, queue: {wait: 5m, requests_max: 3}",
    );
    let mut clients = Vec::new();
    for queued in 0..4 {
        clients.push(start_request(&gateway, "/stream", "").await);
        wait_for_slots_and_queue(&gateway, (1, queued)).await;
    }
    assert_eq!(with_timeout(send_get(&gateway, "/", "")).await.status(), 429);
    drop(clients.remove(1));
    wait_for_slots_and_queue(&gateway, (1, 2)).await;
    for mut client in clients {
        assert_eq!(with_timeout(client.read_head()).await.unwrap().status(), 200);
    }
    wait_for_slots_and_queue(&gateway, (0, 0)).await;
}

#[tokio::test]
async fn a_queued_upload_leaves_the_queue_when_its_client_disconnects() {
    let gateway = start_gateway_with_rule(&scripted_upstream().await, "concurrent: 1, queue: {wait: 5m}");
    let _first = start_request(&gateway, "/hang", "").await;
    wait_for_slots_and_queue(&gateway, (1, 0)).await;
    for (declared, sent) in [(100, 100), (500_000, 500_000), (500_000, 20_000)] {
        let mut client = start_request(&gateway, "/", &format!("Content-Length: {declared}\r\n")).await;
        with_timeout(client.send(&"a".repeat(sent))).await;
        wait_for_slots_and_queue(&gateway, (1, 1)).await;
        drop(client);
        wait_for_slots_and_queue(&gateway, (1, 0)).await;
    }
}

#[tokio::test]
async fn a_queued_request_is_denied_when_its_wait_is_over() {
    let gateway = start_gateway_with_rule(&scripted_upstream().await, "concurrent: 1, queue: {wait: 100ms}");
    let _first = start_request(&gateway, "/hang", "").await;
    wait_for_slots_and_queue(&gateway, (1, 0)).await;
    assert_eq!(with_timeout(send_get(&gateway, "/", "")).await.status(), 429);
    wait_for_slots_and_queue(&gateway, (1, 0)).await;
}

#[tokio::test]
async fn a_queue_delays_requests_to_the_rate_of_a_bucket_or_a_window() {
    for limit in ["rate: 10/second, burst: 1", "windows: 1/100ms"] {
        let gateway = start_gateway_with_rule(
            &scripted_upstream().await,
            &format!("{limit}, queue: {{wait: 15s}}"),
        );
        let (started, mut clients) = (wall_clock(), Vec::new());
        for _ in 0..5 {
            clients.push(start_request(&gateway, "/", "").await);
        }
        for mut client in clients {
            assert_eq!(with_timeout(client.read_message()).await.status(), 200, "{limit}");
        }
        assert!(
            wall_clock().since(started) >= Duration::from_millis(300),
            "{limit}"
        );
    }
}

#[tokio::test]
async fn repeated_denials_ban_a_key_until_the_ban_is_lifted() {
    let keys = "by: 'header:x-key', concurrent: 1, ban: {after: 2/year, for: 10m}";
    let gateway = start_gateway_with_rule(&scripted_upstream().await, keys);
    let first = start_request(&gateway, "/hang", "X-Key: a\r\n").await;
    wait_for_slots_and_queue(&gateway, (1, 0)).await;
    for retry_after in ["1", "600"] {
        let denied = with_timeout(send_get(&gateway, "/", "X-Key: a")).await;
        assert_eq!(denied.header("retry-after").unwrap(), retry_after);
    }
    drop(first);
    wait_for_slots_and_queue(&gateway, (0, 0)).await;
    let banned = with_timeout(send_get(&gateway, "/", "X-Key: a")).await;
    assert_eq!(
        banned.header("x-weir-denied").unwrap(),
        r#""r";window="ban";reason="deny-list""#
    );
    assert_eq!(
        with_timeout(send_get(&gateway, "/", "X-Key: b")).await.status(),
        200
    );
    let limiter = gateway.shared.limiter();
    let [ban] = limiter.bans(wall_clock())[..] else {
        panic!("one ban")
    };
    assert!(limiter.lift_ban(ban.rule, ban.key, wall_clock()));
    assert_eq!(
        with_timeout(send_get(&gateway, "/", "X-Key: a")).await.status(),
        200
    );
}

#[tokio::test]
async fn a_shadow_rule_counts_slots_but_neither_denies_nor_delays() {
    let gateway = start_gateway_with_rule(
        &scripted_upstream().await,
        "concurrent: 1, shadow: true, queue: {wait: 5m}",
    );
    let _first = start_request(&gateway, "/hang", "").await;
    wait_for_slots_and_queue(&gateway, (1, 0)).await;
    assert_eq!(with_timeout(send_get(&gateway, "/", "")).await.status(), 200);
    let counts = gateway.metrics().denials;
    assert_eq!((counts[0].reason, counts[0].count), (None, 1));
}
