//! Upstream connection pools under long-lived and bursty traffic.

use tokio::sync::Barrier;

use super::*;

#[tokio::test]
async fn tunnels_do_not_count_toward_the_connection_limit_of_an_upstream() {
    const UPGRADE: &str = "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n";
    let upstream = Upstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.head().await {
            if request.field("upgrade").is_none() {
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
    let gateway = gateway(&upstream, "", "connections_max: 2");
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
            assert_eq!(client.head().await.unwrap().status(), 101);
        }
        assert_eq!(gateway.send(GET).await.status(), 200);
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
    let upstream = Upstream::spawn(move |mut peer, _| {
        let together = Arc::clone(&together);
        async move {
            while peer.head().await.is_some() {
                together.wait().await;
                peer.send(OK).await;
            }
        }
    })
    .await;
    let gateway = gateway(&upstream, "", "");
    with_timeout(async {
        let client = h2_client(&gateway, 65_535).await;
        for _ in 0..4 {
            for response in [(); CLIENTS].map(|()| get(&client, "/")) {
                assert_eq!(
                    read_frames(response.await.unwrap().into_body()).await.concat(),
                    b"ok"
                );
            }
        }
    })
    .await;
    assert_eq!(upstream.connections(), CLIENTS);
}
