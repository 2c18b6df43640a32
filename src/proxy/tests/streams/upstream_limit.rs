//! An upstream's `connections_max` holds for the node, whatever the number of workers. The upstream counts the connections.

use std::sync::Mutex;

use futures_util::future::join_all;
use tokio::sync::Semaphore;

use super::*;
use crate::tests::downstream::tls::{SINGLE_CERT_YAML, TestCa, start_tls_gateway};

/// An upstream that records its requests, and needs a permit for each response.
struct GatedUpstream {
    mock: MockUpstream,
    heads: Arc<Mutex<Vec<String>>>,
    gate: Arc<Semaphore>,
}

impl GatedUpstream {
    async fn spawn(response: &'static str) -> Self {
        let (heads, gate) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Semaphore::new(0)));
        let shared = (Arc::clone(&heads), Arc::clone(&gate));
        let mock = MockUpstream::spawn(move |mut peer, _| {
            let (heads, gate) = shared.clone();
            async move {
                while let Some(request) = peer.read_head().await {
                    heads.lock().unwrap().push(request.head);
                    gate.acquire().await.unwrap().forget();
                    peer.send(response).await;
                }
            }
        })
        .await;
        Self { mock, heads, gate }
    }

    async fn wait_for_requests(&self, count: usize) {
        eventually("the requests arrive", async || {
            self.heads.lock().unwrap().len() == count
        })
        .await;
    }
}

#[tokio::test]
async fn one_client_can_use_all_connections_even_if_they_were_idle_on_other_workers() {
    for workers in WORKER_COUNTS {
        let upstream = GatedUpstream::spawn(OK).await;
        let gateway = start_gateway_with_workers(workers, &upstream.mock, "", "connections_max: 60");
        let mut clients = send_from_new_clients(&gateway, 40, GET).await;
        upstream.wait_for_requests(40).await;
        upstream.gate.add_permits(40);
        with_timeout(expect_ok_responses(&mut clients)).await;
        let client = connect_h2_client(&gateway, 65_535).await;
        let responses = [(); 100].map(|()| send_get(&client, "/"));
        upstream.wait_for_requests(40 + 60).await;
        upstream.gate.add_permits(100);
        for response in with_timeout(join_all(responses)).await {
            assert_eq!(response.unwrap().status(), 200);
        }
        assert_eq!(upstream.mock.connection_count(), 60);
    }
}

#[tokio::test]
async fn shared_connections_stay_open_up_to_the_idle_limit_of_all_workers() {
    for (workers, connections) in [(1, 8 + 6), (4, 8)] {
        let upstream = GatedUpstream::spawn(OK).await;
        let settings = "connections_max: 8, idle_connections: 2";
        let gateway = start_gateway_with_workers(workers, &upstream.mock, "", settings);
        for round in 1..=2 {
            let mut clients = send_from_new_clients(&gateway, 8, GET).await;
            upstream.wait_for_requests(8 * round).await;
            upstream.gate.add_permits(8);
            with_timeout(expect_ok_responses(&mut clients)).await;
            eventually("all have ended", async || gateway.metrics().in_flight == 0).await;
        }
        assert_eq!(upstream.mock.connection_count(), connections);
    }
}

#[tokio::test]
async fn busy_clients_on_all_workers_share_the_same_few_connections() {
    for (workers, limit) in [(1, 4), (32, 4), (32, 12)] {
        let upstream = MockUpstream::spawn_echo().await;
        let gateway =
            start_gateway_with_workers(workers, &upstream, "", &format!("connections_max: {limit}"));
        let clients = send_from_new_clients(&gateway, 40, "")
            .await
            .into_iter()
            .enumerate();
        with_timeout(join_all(clients.map(async |(number, mut client)| {
            for round in 0..10 {
                let line = format!("POST /{number}/{round} HTTP/1.1");
                client
                    .send(&format!("{line}\r\nHost: a\r\nContent-Length: 1\r\n\r\nx"))
                    .await;
                assert!(client.read_message().await.body_text().starts_with(&line));
            }
        })))
        .await;
        assert!(upstream.connection_count() <= limit);
    }
}

#[tokio::test]
async fn waiting_requests_are_served_in_order_and_a_client_that_leaves_blocks_none() {
    const CLOSE: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    for (workers, response) in [(1, OK), (32, OK), (32, CLOSE)] {
        let upstream = GatedUpstream::spawn(response).await;
        let gateway = start_gateway_with_workers(workers, &upstream.mock, "", "connections_max: 1");
        with_timeout(async {
            let mut clients = Vec::new();
            for number in 0..10 {
                let mut client = connect_raw_http2_client(&gateway, 65_535).await;
                client
                    .write(&request_headers_frame("GET", 1, &format!("/{number}")))
                    .await;
                eventually("it is in flight", async || {
                    gateway.metrics().in_flight == number + 1
                })
                .await;
                // The worker answers only after it has queued the request.
                client.ping_and_count_credit().await;
                clients.push(client);
            }
            clients.remove(1);
            eventually("it is canceled", async || gateway.metrics().in_flight == 9).await;
            upstream.gate.add_permits(9);
            upstream.wait_for_requests(9).await;
        })
        .await;
        let heads = upstream.heads.lock().unwrap();
        assert_eq!(
            String::from_iter(heads.iter().map(|head| &head[5..6])),
            "023456789"
        );
    }
}

#[tokio::test]
async fn waiting_requests_find_the_only_free_endpoint_among_many() {
    let servers = join_all((0..48).map(|_| GatedUpstream::spawn(OK))).await;
    let targets = Vec::from_iter(
        servers
            .iter()
            .map(|server| format!("http://{}", server.mock.address)),
    );
    let yaml =
        format!("upstreams: [{{name: up, targets: {targets:?}, connections_max: 1, pending_timeout: 1m}}]");
    let gateway = start_workers(32, &yaml);
    let client = connect_h2_client(&gateway, 65_535).await;
    let _busy = [(); 48].map(|()| send_get(&client, "/"));
    join_all(servers.iter().map(|server| server.wait_for_requests(1))).await;
    let mut clients = send_from_new_clients(&gateway, 20, GET).await;
    eventually("all are in flight", async || gateway.metrics().in_flight == 68).await;
    servers[0].gate.add_permits(21);
    with_timeout(expect_ok_responses(&mut clients)).await;
}

#[tokio::test]
async fn idle_connections_of_other_workers_do_not_break_affinity() {
    let (one, other) = (MockUpstream::spawn_echo().await, MockUpstream::spawn_echo().await);
    let targets = format!("['http://{}', 'http://{}']", one.address, other.address);
    let yaml =
        format!("upstreams: [{{name: up, targets: {targets}, connections_max: 2, balance: 'hash:ip'}}]");
    let gateway = start_workers(32, &yaml);
    for _ in 0..30 {
        assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
    }
    assert_eq!(one.connection_count().min(other.connection_count()), 0);
}

#[tokio::test]
async fn a_shared_connection_closes_at_its_idle_timeout() {
    let is_closed = Arc::new(tokio::sync::Notify::new());
    let notifier = Arc::clone(&is_closed);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let notifier = Arc::clone(&notifier);
        async move {
            peer.read_head().await;
            peer.send(OK).await;
            assert!(peer.is_at_eof().await);
            notifier.notify_one();
        }
    })
    .await;
    let gateway = start_gateway_with_workers(
        32,
        &upstream,
        "",
        "connections_max: 1, idle_connection_timeout: 10ms",
    );
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
    with_timeout(is_closed.notified()).await;
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
}

#[tokio::test]
async fn tls_connections_move_between_workers_unless_they_use_http2() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    for (protocol, connections) in [("http1", 1..=1), ("auto", 2..=20)] {
        let (server, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
        let yaml = format!(
            "upstreams: [{{name: up, targets: 'https://{}', protocol: {protocol}, connections_max: 1, \
             pending_timeout: 15s, tls: {{insecure_accept_any_certificate: true}}}}]",
            server.address()
        );
        let gateway = start_workers(32, &yaml);
        with_timeout(expect_ok_responses(
            &mut send_from_new_clients(&gateway, 20, GET).await,
        ))
        .await;
        assert!(connections.contains(&server.metrics().accepted), "{protocol}");
    }
}

#[tokio::test]
async fn http2_connections_of_other_workers_starve_no_request() {
    for workers in WORKER_COUNTS {
        let upstream = MockUpstream::spawn(|peer, _| async move {
            let mut builder = h2::server::Builder::new();
            let mut connection = builder
                .max_concurrent_streams(10)
                .handshake::<_, Bytes>(peer.stream)
                .await
                .unwrap();
            let mut open = Vec::new();
            while let Some(Ok((_, mut respond))) = connection.accept().await {
                open.push(respond.send_response(http::Response::new(()), false).unwrap());
            }
        })
        .await;
        let gateway = start_gateway_with_workers(workers, &upstream, "", "protocol: h2, connections_max: 3");
        with_timeout(async {
            // Endless streams on more workers than there are permits.
            let mut clients = send_from_new_clients(&gateway, 10, GET).await;
            for client in &mut clients {
                assert_eq!(client.read_head().await.unwrap().status(), 200);
            }
            drop(clients);
            // One worker needs the permits of the connections that are now idle.
            let client = connect_h2_client(&gateway, 65_535).await;
            for response in join_all([(); 30].map(|()| send_get(&client, "/"))).await {
                assert_eq!(response.unwrap().status(), 200);
            }
        })
        .await;
        assert!(workers > 1 || upstream.connection_count() == 3);
    }
}

#[tokio::test]
async fn requests_from_before_a_reload_count_toward_the_new_limit() {
    for workers in WORKER_COUNTS {
        let upstream = GatedUpstream::spawn(OK).await;
        let config = |limit: usize, timeout: usize| {
            let settings =
                format!("connections_max: {limit}, response_timeout: {timeout}m, pending_timeout: 1m");
            format!(
                "upstreams: [{{name: up, targets: ['http://{}'], {settings}}}]\n",
                upstream.mock.address
            )
        };
        let mut gateway = start_workers(workers, &config(4, 1));
        let mut clients = Vec::new();
        for (round, (limit, connections)) in [(4, 4), (4, 4), (6, 6), (2, 6)].into_iter().enumerate() {
            let yaml = with_workers(workers, &config(limit, round + 1));
            gateway.reload_without_defaults(&yaml).await.unwrap();
            clients.extend(send_from_new_clients(&gateway, 5, GET).await);
            eventually("all are in flight", async || {
                gateway.metrics().in_flight == clients.len() as u64
            })
            .await;
            upstream.wait_for_requests(connections).await;
        }
        // Of the six requests in progress, four exceed the limit. Only the other two make room.
        upstream.gate.add_permits(6);
        eventually("six have ended", async || gateway.metrics().in_flight == 14).await;
        upstream.wait_for_requests(6 + 2).await;
        assert_eq!(upstream.mock.connection_count(), 6 + 2);
        upstream.gate.add_permits(14);
        with_timeout(expect_ok_responses(&mut clients)).await;
    }
}

#[tokio::test]
async fn a_refused_reload_does_not_change_the_limit() {
    let upstream = GatedUpstream::spawn(OK).await;
    let mut gateway = start_gateway(&upstream.mock, "", "connections_max: 3");
    let address = upstream.mock.address;
    let yaml = format!("upstreams: [{{name: up, targets: ['http://{address}'], connections_max: 1}}]\n");
    let yaml = add_default_settings(&yaml).replacen("127.0.0.1:0", &address.to_string(), 1);
    let refused = gateway.reload_without_defaults(&yaml).await;
    assert!(
        matches!(refused, Err(crate::ReloadError::Listen { .. })),
        "{refused:?}"
    );
    let _clients = send_from_new_clients(&gateway, 3, GET).await;
    upstream.wait_for_requests(3).await;
}

#[tokio::test]
async fn an_http2_connection_outlives_an_edit_of_its_upstream() {
    let upstream = MockUpstream::spawn_echo().await;
    let server = start_gateway(&upstream, "", "");
    let config = |timeout: usize| {
        let target = format!("http://{}", server.address());
        format!(
            "upstreams: [{{name: up, targets: ['{target}'], protocol: h2, response_timeout: {timeout}m}}]\n"
        )
    };
    let mut gateway = start_workers(1, &config(1));
    for timeout in 2..5 {
        assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
        gateway.reload(&config(timeout)).await.unwrap();
    }
    assert_eq!(server.metrics().accepted, 1);
}
