//! Endpoint selection by round robin, hash and health, and waiting for a connection.

use tokio::sync::Notify;

use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
/// The ring depends on the ports of the servers, so `n` keys miss one of three servers with a probability of about 3 × (2/3)^n.
const HASH_KEY_COUNT: u8 = 80;

/// A server that responds with its name, and to `/health` with its configured health.
pub(crate) struct NamedUpstream {
    pub(crate) upstream: MockUpstream,
    request_count: Arc<AtomicUsize>,
    is_healthy: Arc<AtomicUsize>,
}

impl NamedUpstream {
    pub(crate) async fn start(name: &'static str) -> Self {
        Self::start_at("127.0.0.1:0", name).await
    }

    pub(crate) async fn start_at(address: &str, name: &'static str) -> Self {
        let (asked, is_well) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(1)));
        let (counter, well) = (Arc::clone(&asked), Arc::clone(&is_well));
        let upstream = MockUpstream::spawn_at(address, move |mut peer, _| {
            let (counter, well) = (Arc::clone(&counter), Arc::clone(&well));
            async move {
                while let Some(request) = peer.read_head().await {
                    let is_well = well.load(SeqCst) == 1;
                    if !request.head.starts_with("GET /health ") {
                        counter.fetch_add(1, SeqCst);
                    }
                    let status = if is_well { "200 OK" } else { "503 Down" };
                    let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", name.len());
                    peer.send(&format!("{head}{name}")).await;
                }
            }
        })
        .await;
        Self {
            upstream,
            request_count: asked,
            is_healthy: is_well,
        }
    }

    fn url(&self) -> String {
        format!("http://{}", self.upstream.address)
    }

    pub(crate) fn request_count(&self) -> usize {
        self.request_count.load(SeqCst)
    }
}

pub(crate) fn start_gateway_from_yaml(yaml: &str) -> Gateway {
    Gateway::start_with_defaults(yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

#[tokio::test]
async fn weights_share_requests_out() {
    let (a, b) = (NamedUpstream::start("a").await, NamedUpstream::start("b").await);
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: [{{url: '{}', weight: 3}}, '{}']\n",
        a.url(),
        b.url()
    ));
    with_timeout(async {
        for _ in 0..12 {
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        }
    })
    .await;
    assert_eq!((a.request_count(), b.request_count()), (9, 3));
}

#[tokio::test]
async fn the_same_key_goes_to_the_same_server_and_requests_without_one_take_turns() {
    let servers = [
        NamedUpstream::start("a").await,
        NamedUpstream::start("b").await,
        NamedUpstream::start("c").await,
    ];
    let targets: Vec<_> = servers.iter().map(NamedUpstream::url).collect();
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    balance: hash:cookie:user\n    targets: [{}]\n",
        targets.join(", ")
    ));
    with_timeout(async {
        let mut used = std::collections::HashSet::new();
        for user in 0..HASH_KEY_COUNT {
            let request = format!("GET / HTTP/1.1\r\nHost: a\r\nCookie: x=1; user={user}\r\n\r\n");
            let first = gateway.send_request(&request).await.body_text().to_owned();
            for _ in 0..3 {
                assert_eq!(gateway.send_request(&request).await.body_text(), first);
            }
            used.insert(first);
        }
        assert_eq!(used.len(), 3);
        let before = servers.each_ref().map(NamedUpstream::request_count);
        for _ in 0..6 {
            gateway.send_request(GET).await;
        }
        for (server, before) in servers.iter().zip(before) {
            assert_eq!(server.request_count(), before + 2);
        }
    })
    .await;
}

#[tokio::test]
async fn the_clients_address_and_a_header_are_keys_like_any_other() {
    let servers = [
        NamedUpstream::start("a").await,
        NamedUpstream::start("b").await,
        NamedUpstream::start("c").await,
    ];
    let targets: Vec<_> = servers.iter().map(NamedUpstream::url).collect();
    for (balance, field) in [("hash:ip", "X-Forwarded-For"), ("hash:header:x-user", "X-User")] {
        let gateway = start_gateway_from_yaml(&format!(
            "proxy:\n  trusted_proxies: [127.0.0.1]\nupstreams:\n  - name: up\n    balance: {balance}\n    targets: [{}]\n",
            targets.join(", ")
        ));
        with_timeout(async {
            let mut used = std::collections::HashSet::new();
            for client in 0..HASH_KEY_COUNT {
                let request = format!("GET / HTTP/1.1\r\nHost: a\r\n{field}: 192.0.2.{client}\r\n\r\n");
                let first = gateway.send_request(&request).await.body_text().to_owned();
                for _ in 0..3 {
                    assert_eq!(
                        gateway.send_request(&request).await.body_text(),
                        first,
                        "{request}"
                    );
                }
                used.insert(first);
            }
            assert_eq!(used.len(), 3, "{balance}");
        })
        .await;
    }
}

#[tokio::test]
async fn paths_and_parameters_are_keys_and_of_several_the_first_counts_that_a_request_has() {
    let servers = [
        NamedUpstream::start("a").await,
        NamedUpstream::start("b").await,
        NamedUpstream::start("c").await,
    ];
    let targets: Vec<_> = servers.iter().map(NamedUpstream::url).collect();
    // Each case has a hash setting and two request targets with the same hash key. `N` stands for a number.
    for (balance, same) in [
        ("hash:path", ["/N?a=1", "/%61/../N?a=2"]),
        ("hash:query:user", ["/x?user=N&user=0&b", "/y?user=0&user=N"]),
        ("hash:consumer/query:user/ip", ["/x?user=N", "/y?user=N&a"]),
    ] {
        let gateway = start_gateway_from_yaml(&format!(
            "upstreams:\n  - name: up\n    balance: {balance}\n    targets: [{}]\n",
            targets.join(", ")
        ));
        with_timeout(async {
            let mut used = std::collections::HashSet::new();
            for number in 1..=HASH_KEY_COUNT {
                let requests = same.map(|target| {
                    let target = target.replace('N', &number.to_string());
                    format!("GET {target} HTTP/1.1\r\nHost: a\r\n\r\n")
                });
                let first = gateway.send_request(&requests[0]).await.body_text().to_owned();
                assert_eq!(
                    gateway.send_request(&requests[1]).await.body_text(),
                    first,
                    "{requests:?}"
                );
                used.insert(first);
            }
            assert_eq!(used.len(), 3, "{balance}");
        })
        .await;
    }
}

#[tokio::test]
async fn the_server_with_fewer_requests_in_flight_is_chosen() {
    let release = Arc::new(Notify::new());
    let held = Arc::clone(&release);
    let slow = MockUpstream::spawn(move |mut peer, _| {
        let held = Arc::clone(&held);
        async move {
            peer.read_head().await;
            held.notified().await;
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nslow")
                .await;
        }
    })
    .await;
    let fast = NamedUpstream::start("fast").await;
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    balance: least_request\n    targets: ['http://{}', '{}']\n",
        slow.address,
        fast.url()
    ));
    with_timeout(async {
        // While the slow server has a request in flight, it loses every load comparison. While it has none, it is selected at
        // random.
        let mut waiting = Vec::new();
        while slow.connection_count() == 0 {
            let mut client = gateway.connect().await;
            client.send(GET).await;
            tokio::select! {
                response = client.read_message() => assert_eq!(response.body_text(), "fast"),
                () = eventually("the slow server is asked", async || slow.connection_count() > 0) => waiting.push(client),
            }
        }
        for _ in 0..20 {
            assert_eq!(gateway.send_request(GET).await.body_text(), "fast");
        }
        release.notify_one();
        for mut client in waiting {
            assert_eq!(client.read_message().await.body_text(), "slow");
        }
    })
    .await;
    assert_eq!(slow.connection_count(), 1);
}

#[tokio::test]
async fn a_server_that_fails_requests_is_left_out_and_comes_back() {
    let (bad, good) = (
        NamedUpstream::start("bad").await,
        NamedUpstream::start("good").await,
    );
    bad.is_healthy.store(0, SeqCst);
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: ['{}', '{}']\n    ejection: {{failures: 2, base_time: 2s}}\n",
        bad.url(),
        good.url()
    ));
    with_timeout(async {
        for _ in 0..3 {
            gateway.send_request(GET).await;
        }
        assert_eq!(bad.request_count(), 2);
        let reading = &gateway.metrics().upstreams[0];
        assert_eq!((reading.ejections, reading.endpoints[0].is_ejected), (1, true));
        for _ in 0..4 {
            assert_eq!(gateway.send_request(GET).await.body_text(), "good");
        }
        bad.is_healthy.store(1, SeqCst);
        eventually("it is asked again", async || {
            gateway.send_request(GET).await;
            bad.request_count() > 2
        })
        .await;
    })
    .await;
    assert!(!gateway.metrics().upstreams[0].endpoints[0].is_ejected);
}

#[tokio::test]
async fn a_server_that_comes_back_begins_with_a_twentieth_of_its_share() {
    let (bad, good) = (
        NamedUpstream::start("bad").await,
        NamedUpstream::start("good").await,
    );
    bad.is_healthy.store(0, SeqCst);
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: ['{}', '{}']\n    slow_start: 1h\n    \
         ejection: {{failures: 1, base_time: 50ms}}\n",
        bad.url(),
        good.url()
    ));
    with_timeout(async {
        while bad.request_count() == 0 {
            gateway.send_request(GET).await;
        }
        bad.is_healthy.store(1, SeqCst);
        eventually("it is back", async || {
            gateway.send_request(GET).await;
            !gateway.metrics().upstreams[0].endpoints[0].is_ejected
        })
        .await;
        let before = bad.request_count();
        for _ in 0..42 {
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        }
        assert_eq!(bad.request_count() - before, 2);
    })
    .await;
}

#[tokio::test]
async fn checks_take_a_server_out_and_bring_it_back_and_when_all_fail_all_are_used() {
    let (a, b) = (NamedUpstream::start("a").await, NamedUpstream::start("b").await);
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: ['{}/v1', '{}/v1']\n    ejection: {{failures: 0}}\n    \
         health: {{path: /health, interval: 20ms, unhealthy_after: 2, healthy_after: 2}}\n",
        a.url(),
        b.url()
    ));
    let healthy = || {
        let reading = gateway.metrics().upstreams.remove(0);
        let endpoints = reading.endpoints.iter().map(|endpoint| endpoint.is_healthy);
        (endpoints.collect::<Vec<_>>(), reading.is_panic)
    };
    with_timeout(async {
        a.is_healthy.store(0, SeqCst);
        eventually("a is out", async || healthy() == (vec![false, true], false)).await;
        let before = a.request_count();
        for _ in 0..4 {
            assert_eq!(gateway.send_request(GET).await.body_text(), "b");
        }
        assert_eq!(a.request_count(), before);
        b.is_healthy.store(0, SeqCst);
        eventually("both are out", async || healthy() == (vec![false, false], true)).await;
        for _ in 0..4 {
            assert_eq!(gateway.send_request(GET).await.status(), 503);
        }
        assert_eq!(a.request_count(), before + 2);
        a.is_healthy.store(1, SeqCst);
        eventually("a is back", async || healthy() == (vec![true, false], false)).await;
        assert_eq!(gateway.send_request(GET).await.body_text(), "a");
    })
    .await;
}

#[tokio::test]
async fn a_server_whose_responses_are_mended_passes_its_checks() {
    let server = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("HTTP/1.1 200 OK\nX-Odd : a\n b\nContent-Length: 0\n\n")
            .await;
    })
    .await;
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: ['http://{}']\n    \
         health: {{path: /, interval: 20ms, unhealthy_after: 1}}\n",
        server.address
    ));
    // The result of the first health check is known once the second check begins.
    eventually("it is checked", async || server.connection_count() > 1).await;
    assert!(gateway.metrics().upstreams.remove(0).endpoints[0].is_healthy);
}

#[tokio::test]
async fn a_server_that_takes_connections_and_never_answers_is_taken_out_by_checks() {
    let well = NamedUpstream::start("well").await;
    // The kernel queues connections in the listener's backlog, but they are never accepted.
    let hung = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: ['http://{}', '{}']\n    ejection: {{failures: 0}}\n    \
         health: {{path: /, interval: 20ms, timeout: 1s, unhealthy_after: 3}}\n",
        hung.local_addr().unwrap(),
        well.url()
    ));
    with_timeout(async {
        eventually("it is out", async || {
            let reading = gateway.metrics().upstreams.remove(0);
            !reading.endpoints[0].is_healthy && reading.endpoints[1].is_healthy
        })
        .await;
        for _ in 0..4 {
            assert_eq!(gateway.send_request(GET).await.body_text(), "well");
        }
    })
    .await;
}

#[tokio::test]
async fn requests_beyond_the_connections_wait_in_turn_and_those_beyond_the_queue_are_refused() {
    let release = Arc::new(Notify::new());
    let held = Arc::clone(&release);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let held = Arc::clone(&held);
        async move {
            while let Some(request) = peer.read_head().await {
                held.notified().await;
                let path = request.head.split(' ').nth(1).unwrap();
                peer.send(&format!("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{path}"))
                    .await;
            }
        }
    })
    .await;
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: ['http://{}']\n    connections_max: 1\n    pending_max: 2\n    \
         pending_timeout: 10s\n",
        upstream.address
    ));
    with_timeout(async {
        let mut clients = Vec::new();
        for (number, path) in ["/1", "/2", "/3"].into_iter().enumerate() {
            let mut client = gateway.connect().await;
            client
                .send(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            eventually("it is in flight", async || {
                gateway.metrics().in_flight == number as u64 + 1
            })
            .await;
            clients.push(client);
        }
        let refused = gateway.send_request(GET).await;
        assert_eq!(refused.status(), 503);
        assert_eq!(
            refused.body_json()["message"],
            "upstream connection limit reached"
        );
        for (client, path) in clients.iter_mut().zip(["/1", "/2", "/3"]) {
            release.notify_one();
            assert_eq!(client.read_message().await.body_text(), path);
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
    assert_eq!(gateway.metrics().upstreams[0].pending_refused, 1);
}

#[tokio::test]
async fn a_request_does_not_wait_for_a_connection_for_longer_than_it_may() {
    let upstream =
        MockUpstream::spawn(|mut peer, _| async move { while peer.fill_read_buffer().await {} }).await;
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - name: up\n    targets: ['http://{}']\n    connections_max: 1\n    pending_timeout: 100ms\n",
        upstream.address
    ));
    with_timeout(async {
        let mut first = gateway.connect().await;
        first.send(GET).await;
        eventually("the first is in flight", async || {
            upstream.connection_count() == 1
        })
        .await;
        assert_eq!(gateway.send_request(GET).await.status(), 503);
        assert_eq!(gateway.metrics().upstreams[0].pending_timed_out, 1);
    })
    .await;
}

#[tokio::test]
async fn the_example_serves_each_of_its_routes() {
    const EXAMPLE: &str = include_str!("../../../../docs/examples/upstreams.yaml");
    let (app, small, local) = (
        NamedUpstream::start("app").await,
        NamedUpstream::start("small").await,
        NamedUpstream::start("local").await,
    );
    let caches = [
        NamedUpstream::start("one").await,
        NamedUpstream::start("two").await,
    ];
    let mut yaml = EXAMPLE.replace("node_id: a\n", "node_id: a\nlisten: ['127.0.0.1:0']\n");
    let servers = [&app, &small, &local, &caches[0], &caches[1]];
    for (port, server) in ["9000", "9001", "9002", "9100", "9101"].into_iter().zip(servers) {
        yaml = yaml.replace(
            &format!(":{port}"),
            &format!(":{}", server.upstream.address.port()),
        );
    }
    // These servers treat `/healthz` like any other request, so the health checks pass.
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        for _ in 0..20 {
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        }
        let cached = "GET /cache/x HTTP/1.1\r\nHost: a\r\nX-User: 7\r\n\r\n";
        let first = gateway.send_request(cached).await.body_text().to_owned();
        assert!(["one", "two"].contains(&first.as_str()));
        assert_eq!(gateway.send_request(cached).await.body_text(), first);
        // No server listens at the address of the gRPC upstream.
        let call = "POST /pkg.Service/Method HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(gateway.send_request(call).await.status(), 502);
    })
    .await;
}
