//! The memory budget. Usage is simulated, because all tests share one process.

use super::*;
use crate::runtime::memory_budget::Pressure;

const BUDGET_BYTES: u64 = 16 << 20;

fn start_memory_limited_gateway(workers: usize, upstream: &MockUpstream, more: &str) -> Gateway {
    let gateway = start_gateway_with_workers(
        workers,
        upstream,
        &format!("  memory_bytes_max: {BUDGET_BYTES}\n"),
        more,
    );
    gateway
        .shared
        .metrics()
        .memory()
        .simulated_used_bytes
        .store(1, SeqCst);
    gateway
}

async fn simulate_memory_usage(gateway: &Gateway, percent: u64, expected: Pressure) {
    let memory = gateway.shared.metrics().memory();
    memory
        .simulated_used_bytes
        .store(BUDGET_BYTES * percent / 100, SeqCst);
    eventually("the pressure changes", async || memory.pressure() == expected).await;
}

/// Starts an upstream that reads the request body only for `/read`, and then reports its size. Other uploads stall in the
/// connection's large flow control window.
async fn start_upload_stalling_upstream() -> MockUpstream {
    MockUpstream::spawn(|peer, _| async move {
        let mut builder = h2::server::Builder::new();
        builder
            .initial_connection_window_size(1 << 30)
            .initial_window_size(16 << 10);
        let mut connection = builder.handshake::<_, Bytes>(peer.stream).await.unwrap();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            tokio::spawn(async move {
                if request.uri().path() != "/read" {
                    std::future::pending::<()>().await;
                }
                let bytes = read_frames(request.into_body()).await.concat().len();
                let response = http::Response::builder().header("x-bytes", bytes);
                respond.send_response(response.body(()).unwrap(), true).unwrap();
            });
        }
    })
    .await
}

/// Starts `streams` uploads of 240 KiB that stall, and sends as much as the connection window allows. Returns the bytes sent.
async fn stall_uploads(client: &mut RawConnection, streams: u32) -> usize {
    const FRAME_BYTES: usize = 15 << 10;
    let (mut window, mut sent) = (65_535, 0);
    for stream in (1..2 * streams).step_by(2) {
        client
            .write(&request_headers_frame("POST", stream, "/stall"))
            .await;
        for _ in 0..16 {
            // The gateway sends a window update after it has buffered the data, so the update arrives within three PING round
            // trips.
            for _ in 0..3 {
                if window < FRAME_BYTES {
                    window += client.ping_and_count_credit().await;
                }
            }
            if window < FRAME_BYTES {
                return sent;
            }
            client
                .write(&encode_frame(DATA, 0, stream, &[0; FRAME_BYTES]))
                .await;
            (window, sent) = (window - FRAME_BYTES, sent + FRAME_BYTES);
        }
    }
    sent
}

pub(super) async fn start_upload(client: &SendRequest<Bytes>, path: &str, bytes: usize) -> ResponseFuture {
    let request = Request::post(format!("http://a{path}")).body(()).unwrap();
    let (response, mut body) = client
        .clone()
        .ready()
        .await
        .unwrap()
        .send_request(request, false)
        .unwrap();
    body.send_data(vec![0; bytes].into(), true).unwrap();
    response
}

#[tokio::test]
async fn stalled_uploads_do_not_block_another_on_their_connection() {
    let upstream = start_upload_stalling_upstream().await;
    let gateway = start_gateway(&upstream, "", "protocol: h2");
    let memory = gateway.shared.metrics().memory();
    memory.simulated_used_bytes.store(1, SeqCst);
    with_timeout(async {
        let (client, mut stalled) = (connect_h2_client(&gateway, 65_535).await, Vec::new());
        for _ in 0..28 {
            stalled.push(start_upload(&client, "/stall", 400_000).await);
        }
        eventually("the uploads are buffered", async || {
            memory.buffered_upload_bytes() > 5 << 20
        })
        .await;
        let response = start_upload(&client, "/read", 1 << 20).await.await.unwrap();
        assert_eq!(response.headers()["x-bytes"], "1048576");
        drop((client, stalled));
    })
    .await;
}

#[tokio::test]
async fn one_connection_buffers_at_most_8_mib() {
    let upstream = start_upload_stalling_upstream().await;
    let gateway = start_gateway(&upstream, "", "protocol: h2");
    let memory = gateway.shared.metrics().memory();
    memory.simulated_used_bytes.store(1, SeqCst);
    with_timeout(async {
        let mut client = connect_raw_http2_client(&gateway, 65_535).await;
        stall_uploads(&mut client, 90).await;
        client.ping_and_count_credit().await;
        let buffered = memory.buffered_upload_bytes();
        assert!((7 << 20..=8 << 20).contains(&buffered), "{buffered}");
    })
    .await;
}

#[tokio::test]
async fn beyond_the_upload_allowance_new_clients_get_1_mib_unless_memory_is_short() {
    let upstream = start_upload_stalling_upstream().await;
    let gateway = start_memory_limited_gateway(1, &upstream, "protocol: h2");
    let memory = gateway.shared.metrics().memory();
    with_timeout(async {
        let mut clients = Vec::new();
        // The first client fills the upload allowance (a quarter of the budget) and its headroom. The flow control windows of
        // later clients do not grow.
        for (percent, pressure, expected) in [
            (1, Pressure::Normal, 4 << 20..7 << 20),
            (1, Pressure::Normal, 1_000_000..2 << 20),
            (1, Pressure::Normal, 1_000_000..2 << 20),
            (75, Pressure::High, 60_000..256 << 10),
        ] {
            simulate_memory_usage(&gateway, percent, pressure).await;
            let mut client = connect_raw_http2_client(&gateway, 65_535).await;
            let sent = stall_uploads(&mut client, 90).await;
            assert!(expected.contains(&sent), "{sent}");
            clients.push(client);
        }
        let response = start_upload(&connect_h2_client(&gateway, 65_535).await, "/read", 1 << 20).await;
        assert_eq!(response.await.unwrap().headers()["x-bytes"], "1048576");
        drop(clients);
        eventually("the buffers are released", async || {
            memory.buffered_upload_bytes() == 0
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn near_the_budget_new_requests_get_503_until_usage_drops() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            peer.send(if request.head.contains("/open") {
                CHUNKED
            } else {
                OK
            })
            .await;
        }
    })
    .await;
    for workers in WORKER_COUNTS {
        let gateway = start_memory_limited_gateway(workers, &upstream, "");
        with_timeout(async {
            let (client, mut open) = (connect_h2_client(&gateway, 65_535).await, Vec::new());
            simulate_memory_usage(&gateway, 90, Pressure::Critical).await;
            // A few requests are served at any pressure.
            for _ in 0..32 {
                open.push(send_get(&client, "/open").await.unwrap());
            }
            assert!(open.iter().all(|response| response.status() == 200));
            assert_eq!(send_get(&client, "/").await.unwrap().status(), 503);
            let rejected = gateway.send_request(GET).await;
            assert_eq!(rejected.status(), 503);
            assert_eq!(rejected.body_json()["message"], "the gateway is overloaded");
            assert_eq!(gateway.shared.metrics().sum(|shard| &shard.requests_shed), 2);
            simulate_memory_usage(&gateway, 75, Pressure::High).await;
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        })
        .await;
    }
}

#[tokio::test]
async fn tunnels_and_older_streams_leave_the_guaranteed_requests_available() {
    const UPGRADE: &str = "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n";
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            if request.header("upgrade").is_some() {
                peer.send(&format!("HTTP/1.1 101 Switching Protocols\r\n{UPGRADE}"))
                    .await;
            } else {
                peer.send(if request.head.contains("/open") {
                    CHUNKED
                } else {
                    OK
                })
                .await;
            }
        }
    })
    .await;
    for workers in WORKER_COUNTS {
        let gateway = start_memory_limited_gateway(workers, &upstream, "");
        let handshake = format!("GET / HTTP/1.1\r\nHost: a\r\n{UPGRADE}");
        with_timeout(async {
            let (client, mut open) = (connect_h2_client(&gateway, 65_535).await, Vec::new());
            let mut tunnels = Vec::new();
            simulate_memory_usage(&gateway, 90, Pressure::Critical).await;
            for _ in 0..32 {
                let mut tunnel = gateway.connect().await;
                tunnel.send(&handshake).await;
                assert_eq!(tunnel.read_head().await.unwrap().status(), 101);
                tunnels.push(tunnel);
                eventually("only the tunnels are in flight", async || {
                    gateway.shared.metrics().sum(|shard| &shard.requests_in_flight) == tunnels.len() as u64
                })
                .await;
            }
            // The number of tunnels stays bounded.
            assert_eq!(gateway.send_request(&handshake).await.status(), 503);
            assert_eq!(gateway.send_request(GET).await.status(), 200);
            simulate_memory_usage(&gateway, 1, Pressure::Normal).await;
            for _ in 0..40 {
                open.push(send_get(&client, "/open").await.unwrap());
            }
            assert!(open.iter().all(|response| response.status() == 200));
            simulate_memory_usage(&gateway, 90, Pressure::Critical).await;
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        })
        .await;
    }
}

#[tokio::test]
async fn beyond_the_budget_the_largest_buffers_are_closed_first_and_waiting_requests_stay() {
    let upstream = start_upload_stalling_upstream().await;
    for workers in WORKER_COUNTS {
        let gateway = start_memory_limited_gateway(workers, &upstream, "protocol: h2");
        let closed = || gateway.shared.metrics().sum(|shard| &shard.connections_shed);
        with_timeout(async {
            let mut waiting = connect_raw_http2_client(&gateway, 65_535).await;
            waiting.write(&request_headers_frame("POST", 1, "/read")).await;
            let mut partial = gateway.connect().await;
            partial.send("GET / HTTP/1.1\r\nHost: ").await;
            let mut large = connect_raw_http2_client(&gateway, 65_535).await;
            stall_uploads(&mut large, 10).await;
            large.ping_and_count_credit().await;
            simulate_memory_usage(&gateway, 101, Pressure::Exhausted).await;
            while large.read_frame().await.is_some() {}
            assert_eq!(closed(), 1);
            // Usage keeps growing.
            simulate_memory_usage(&gateway, 110, Pressure::Exhausted).await;
            assert!(partial.is_at_eof().await);
            waiting.write(&encode_frame(DATA, END_STREAM, 1, b"x")).await;
            assert_eq!(
                waiting.expect_frame(HEADERS, 1).await.payload[..1],
                *HPACK_STATUS_200
            );
            assert_eq!(closed(), 2);
        })
        .await;
    }
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "a slow machine only lowers the rate")]
async fn idle_workers_together_sample_at_most_ten_times_a_second() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_memory_limited_gateway(32, &upstream, "");
    let samples = || gateway.shared.metrics().memory().sample_count.load(SeqCst);
    // The sampling moves to another worker when the first one has no connections left.
    let first = gateway.connect().await;
    eventually("the node samples", async || samples() > 0).await;
    let _clients = send_from_new_clients(&gateway, 40, "").await;
    drop(first);
    let (started, before) = (std::time::Instant::now(), samples());
    eventually("the node keeps sampling", async || samples() >= before + 6).await;
    assert!(started.elapsed() >= Duration::from_millis(400));
}
