//! How client connections close.

use tokio::net::TcpSocket;

use super::*;

const BODY_BYTES: usize = 1 << 20;

/// Answers one request with a body of [`BODY_BYTES`].
async fn download_upstream() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send(&format!(
            "HTTP/1.1 200 OK\r\nContent-Length: {BODY_BYTES}\r\n\r\n"
        ))
        .await;
        peer.write(&vec![0; BODY_BYTES]).await;
    })
    .await
}

/// Connects with a small receive buffer, which keeps most of a response in the gateway's send buffer.
async fn connect_with_small_buffer(gateway: &Gateway) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(16 << 10).unwrap();
    socket.connect(gateway.address()).await.unwrap()
}

#[tokio::test]
async fn a_connection_without_a_first_request_gets_a_goaway() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&upstream, "  header_read_timeout: 1s\n", "");
    with_timeout(async {
        let mut client = connect_raw_http2_client(&gateway, 65_535).await;
        assert_eq!(client.expect_frame(GOAWAY, 0).await.payload[4..8], [0; 4]);
    })
    .await;
}

#[tokio::test]
async fn a_response_that_waits_in_the_kernel_survives_a_graceful_shutdown() {
    let upstream = download_upstream().await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let mut client =
            RawConnection::http2_client(connect_with_small_buffer(&gateway).await, 1 << 30).await;
        client.write(&request_headers_frame("GET", 1, "/")).await;
        client.expect_frame(HEADERS, 1).await;
        let download = async move {
            let mut bytes = 0;
            while let Some(next) = client.read_frame().await {
                if next.kind == DATA {
                    bytes += next.payload.len();
                    // Simulates a slow link. The download continues after the gateway's last write, and after the gateway
                    // stops waiting for a reply to its GOAWAY.
                    tokio::time::sleep(Duration::from_micros(2 * next.payload.len() as u64)).await;
                    let _ = client
                        .stream
                        .write_all(&encode_frame(WINDOW_UPDATE, 0, 0, &[0, 0, 0, 1]))
                        .await;
                }
            }
            bytes
        };
        assert_eq!(
            tokio::join!(gateway.proxy.stop(TEST_TIMEOUT), download),
            (0, BODY_BYTES)
        );
    })
    .await;
}

#[tokio::test]
async fn late_bytes_from_an_http1_client_do_not_destroy_the_last_response() {
    let upstream = download_upstream().await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = RawConnection::new(connect_with_small_buffer(&gateway).await);
        client
            .send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
            .await;
        client.read_head().await.unwrap();
        // Most of the rest is in the gateway's send buffer by now.
        client.read_exact(BODY_BYTES - (128 << 10)).await;
        client.send("\r\n").await;
        assert_eq!(client.read_exact(128 << 10).await.len(), 128 << 10);
    })
    .await;
}

#[tokio::test]
async fn an_http_1_0_client_gets_a_reset_if_a_body_without_length_breaks_off() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\npart\r\n")
            .await;
    })
    .await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send("GET / HTTP/1.0\r\nHost: a\r\n\r\n").await;
        let ended = tokio::io::copy(&mut client.stream, &mut tokio::io::sink()).await;
        assert_eq!(ended.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
    })
    .await;
}

#[tokio::test]
async fn only_a_forward_auth_listener_resets_an_idle_connection_and_never_before_its_response() {
    const REQUEST: &str = "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Method: GET\r\n\
                           X-Forwarded-Host: a\r\nX-Forwarded-Uri: /\r\n\r\n";
    let yaml = format!(
        "node_id: a\nlisten: [{{address: '127.0.0.1:0', forward_auth: true}}, '127.0.0.2:0']\n\
         proxy: {{workers: 1, trusted_proxies: [127.0.0.0/8]}}\nroutes: [{{name: r, respond: {{status: 403, body: {}}}}}]",
        "x".repeat(2000)
    );
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        for (address, is_forward_auth) in gateway.proxy.addresses().iter().zip([true, false]) {
            // With 200 responses, most are still in the gateway's send buffer when the client closes its side.
            for (requests, waits) in [(0, false), (1, true), (1, false), (200, false)] {
                let socket = TcpSocket::new_v4().unwrap();
                socket.set_recv_buffer_size(16 << 10).unwrap();
                let mut client = RawConnection::new(socket.connect(*address).await.unwrap());
                client.send(&REQUEST.repeat(requests)).await;
                if waits {
                    client.stream.readable().await.unwrap();
                    // The only worker serves this request after it has found the first connection idle.
                    gateway.send_request(REQUEST).await;
                }
                client.stream.shutdown().await.unwrap();
                for _ in 0..requests {
                    assert_eq!(client.read_message().await.body_text().len(), 2000);
                }
                let ended = tokio::io::copy(&mut client.stream, &mut tokio::io::sink()).await;
                if waits || requests == 0 || !is_forward_auth {
                    assert_eq!(ended.is_err(), is_forward_auth, "{requests} {waits}");
                }
            }
        }
    })
    .await;
}
