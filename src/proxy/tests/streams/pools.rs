//! Upstream connection pools under long-lived and bursty traffic.

use tokio::sync::Barrier;

use super::*;

#[tokio::test]
async fn tunnels_do_not_count_toward_the_connection_limit_of_an_upstream() {
    const UPGRADE: &str = "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n";
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            if request.header("upgrade").is_none() {
                peer.send(OK).await;
                continue;
            }
            peer.send(&format!("HTTP/1.1 101 Switching Protocols\r\n{UPGRADE}"))
                .await;
            let (mut reader, mut writer) = peer.stream.split();
            let _ = tokio::io::copy(&mut reader, &mut writer).await;
        }
    })
    .await;
    let gateway = start_gateway(&upstream, "", "connections_max: 2");
    with_timeout(async {
        let mut tunnels = Vec::new();
        // All at once, so that most handshakes wait in the queue.
        for _ in 0..40 {
            let mut client = gateway.connect().await;
            client
                .send(&format!("GET / HTTP/1.1\r\nHost: a\r\n{UPGRADE}"))
                .await;
            tunnels.push(client);
        }
        for client in &mut tunnels {
            assert_eq!(client.read_head().await.unwrap().status(), 101);
        }
        assert_eq!(gateway.send_request(GET).await.status(), 200);
        for client in &mut tunnels {
            client.send("ping").await;
            assert_eq!(client.read_exact(4).await, b"ping");
        }
    })
    .await;
}

#[tokio::test]
async fn repeated_bursts_reuse_all_upstream_connections() {
    const CLIENTS: usize = 100;
    let together = Arc::new(Barrier::new(CLIENTS));
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let together = Arc::clone(&together);
        async move {
            while peer.read_head().await.is_some() {
                together.wait().await;
                peer.send(OK).await;
            }
        }
    })
    .await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let client = connect_h2_client(&gateway, 65_535).await;
        for _ in 0..4 {
            for response in [(); CLIENTS].map(|()| send_get(&client, "/")) {
                assert_eq!(
                    read_frames(response.await.unwrap().into_body()).await.concat(),
                    b"ok"
                );
            }
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), CLIENTS);
}
