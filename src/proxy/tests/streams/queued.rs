//! Queued requests never hold the resources that admitted requests need.

use super::memory::start_upload;
use super::*;

const BODY_BYTES: usize = 600_000;
const QUEUE_RULE: &str = "rules: [{name: r, by: all, concurrent: 2, queue: {wait: 5m}}]";

/// Starts a gateway in front of a server that responds once it has the whole body and `open` is set.
async fn start_gated_gateway(
    budget: u64,
    upstream_keys: &str,
    rules: &str,
    open: watch::Receiver<bool>,
) -> Gateway {
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let mut open = open.clone();
        async move {
            while peer.read_head().await.is_some() {
                open.wait_for(|open| *open).await.unwrap();
                peer.read_exact(BODY_BYTES).await;
                peer.send(OK).await;
            }
        }
    })
    .await;
    let gateway = start_gateway(
        &upstream,
        &format!("  memory_bytes_max: {budget}\n{rules}\n"),
        upstream_keys,
    );
    gateway
        .shared
        .metrics()
        .memory()
        .simulated_used_bytes
        .store(1, SeqCst);
    gateway
}

/// The statuses of 60 uploads on one HTTP/2 connection.
async fn send_upload_batch(gateway: &Gateway) -> Vec<u16> {
    let (client, mut responses) = (
        connect_h2_client(gateway, 65_535).await,
        tokio::task::JoinSet::new(),
    );
    for _ in 0..60 {
        let response = start_upload(&client, "/", BODY_BYTES).await;
        responses.spawn(async { response.await.unwrap().status().as_u16() });
    }
    with_timeout(responses.join_all()).await
}

#[tokio::test]
async fn http2_uploads_that_wait_for_a_slot_or_a_connection_all_complete() {
    for (upstream_keys, rules) in [("", QUEUE_RULE), ("connections_max: 2", "")] {
        let gateway = start_gated_gateway(1 << 30, upstream_keys, rules, already_ready_signal()).await;
        assert_eq!(
            send_upload_batch(&gateway).await,
            [200; 60],
            "{upstream_keys}{rules}"
        );
    }
}

#[tokio::test]
async fn without_memory_for_the_queue_its_newest_uploads_are_rejected_and_the_others_complete() {
    let gateway = start_gated_gateway(16 << 20, "", QUEUE_RULE, already_ready_signal()).await;
    let statuses = send_upload_batch(&gateway).await;
    let count = |status| statuses.iter().filter(|one| **one == status).count();
    assert!(count(200) >= 8 && count(200) + count(503) == 60, "{statuses:?}");
    let rejected = gateway.shared.metrics().worker_shard(0).requests_shed.get();
    assert!(rejected > 0 && rejected == count(503) as u64, "{rejected}");
    let memory = gateway.shared.metrics().memory();
    eventually("the allowance is returned", async || {
        memory.waiting_body_bytes() == 0
    })
    .await;
}

#[tokio::test]
async fn queued_http1_bodies_stay_within_their_allowance_and_all_complete() {
    let (open, is_open) = watch::channel(false);
    let gateway = start_gated_gateway(16 << 20, "", QUEUE_RULE, is_open).await;
    let (memory, mut clients) = (gateway.shared.metrics().memory(), tokio::task::JoinSet::new());
    let request = format!(
        "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {BODY_BYTES}\r\n\r\n{}",
        "x".repeat(BODY_BYTES)
    );
    for _ in 0..40 {
        let (mut client, request) = (gateway.connect().await, request.clone());
        clients.spawn(async move {
            client.send(&request).await;
            client.read_message().await.status()
        });
    }
    let has_arrived = || gateway.shared.metrics().worker_shard(0).requests_in_flight.get() == 40;
    eventually("the allowance is used", async || {
        has_arrived() && !memory.may_buffer_waiting_body()
    })
    .await;
    // The bound covers the memory allowance, the one buffer that exceeds it, and small buffers for the other requests.
    assert!(
        memory.waiting_body_bytes() < 5 << 20,
        "{}",
        memory.waiting_body_bytes()
    );
    open.send_replace(true);
    assert_eq!(with_timeout(clients.join_all()).await, [200; 40]);
    assert_eq!(memory.waiting_body_bytes(), 0);
}
