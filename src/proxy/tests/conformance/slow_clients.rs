//! Clients that hold a connection open while sending or reading almost nothing.

use super::*;
use crate::tests::downstream::tls::GET;

/// Starts a gateway for `upstream`, with the timeouts in `proxy`.
pub(super) fn start_gateway(proxy: &str, upstream: &MockUpstream) -> Gateway {
    let yaml = format!(
        "proxy:\n{proxy}upstreams:\n  - name: up\n    targets: [http://{}]\n",
        upstream.address
    );
    Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

#[tokio::test]
async fn a_body_that_comes_to_a_halt_or_only_trickles_is_a_408() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = start_gateway("  body_timeout: 200ms\n  body_rate_min: 1000\n", &upstream);
    with_timeout(async {
        let mut silent = gateway.connect().await;
        silent
            .send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nabc")
            .await;
        let mut chunked = gateway.connect().await;
        chunked
            .send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nab")
            .await;
        for client in [&mut silent, &mut chunked] {
            let response = client.read_message().await;
            assert_eq!(response.status(), 408, "{}", response.head);
            assert!(client.is_at_eof().await);
        }
        let mut slow = gateway.connect().await;
        slow.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n")
            .await;
        // One byte every 10 ms is a tenth of the minimum rate.
        let (mut reading, mut writing) = slow.stream.split();
        let trickle = async {
            while writing.write_all(b"x").await.is_ok() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let answer = async {
            let mut start = [0; 12];
            reading.read_exact(&mut start).await.unwrap();
            start
        };
        let answer =
            tokio::select! { biased; answer = answer => answer, () = trickle => panic!("no answer") };
        assert_eq!(&answer, b"HTTP/1.1 408");
    })
    .await;
}

#[tokio::test]
async fn a_body_may_stand_still_while_its_request_waits_for_a_connection() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while peer.fill_read_buffer().await {
            if peer.read_buffer.ends_with(b"\r\nabcd") {
                peer.send("HTTP/1.1 204 No Content\r\n\r\n").await;
            }
        }
    })
    .await;
    let yaml = format!(
        "proxy:\n  body_timeout: 100ms\n  header_read_timeout: 2s\n\
         upstreams: [{{name: up, targets: ['http://{}'], connections_max: 1, pending_timeout: 1m}}]\n",
        upstream.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let mut first = gateway.connect().await;
        first.send(GET).await;
        eventually("the first has the connection", async || {
            upstream.connection_count() == 1
        })
        .await;
        let mut waiting = gateway.connect().await;
        waiting
            .send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nab")
            .await;
        // Waits for a silent connection to time out. On the worker's clock, that takes many times the body timeout.
        assert!(gateway.connect().await.is_at_eof().await);
        waiting.send("cd").await;
        drop(first);
        assert_eq!(waiting.read_message().await.status(), 204);
    })
    .await;
}

/// Starts an upstream that sends an endless body, and signals when a write fails.
async fn start_endless_body_upstream() -> (MockUpstream, tokio::sync::mpsc::UnboundedReceiver<()>) {
    let (left, leaves) = tokio::sync::mpsc::unbounded_channel();
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let left = left.clone();
        async move {
            peer.read_head().await;
            let length = 1_u64 << 40;
            peer.send(&format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n"))
                .await;
            let block = vec![b'x'; 64 * 1024];
            while peer.stream.write_all(&block).await.is_ok() {}
            left.send(()).unwrap();
        }
    })
    .await;
    (upstream, leaves)
}

/// Whether the kernel has the gateway's socket, in any state, for the connection from port `client`.
fn has_socket_to_client(gateway: &Gateway, client: u16) -> bool {
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let local = format!(":{:04X}", gateway.address().port());
    let remote = format!(":{client:04X}");
    table.lines().any(|line| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        let mut ends_with = |end: &str| fields.next().is_some_and(|field| field.ends_with(end));
        ends_with(&local) && ends_with(&remote)
    })
}

#[tokio::test]
async fn a_client_that_takes_nothing_or_little_of_its_response_is_reset_and_nothing_is_kept_for_it() {
    let (upstream, mut leaves) = start_endless_body_upstream().await;
    // The minimum rate is 1 MiB/s, which a client cannot reach if it pauses after each KiB.
    let gateway = start_gateway("  send_timeout: 300ms\n  send_rate_min: 1048576\n", &upstream);
    with_timeout(async {
        for takes_little in [false, true] {
            let mut client = gateway.connect().await;
            let port = client.stream.local_addr().unwrap().port();
            eventually("the kernel lists the socket", async || {
                has_socket_to_client(&gateway, port)
            })
            .await;
            client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
            client.read_head().await.unwrap();
            let mut space = [0; 1024];
            let trickle = async {
                while takes_little && client.stream.read(&mut space).await.is_ok() {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                left = leaves.recv() => left.unwrap(),
                () = trickle => {}
            }
            let mut rest = vec![0; 1 << 20];
            let end = loop {
                match client.stream.read(&mut rest).await {
                    Ok(0) => panic!("closed, not reset"),
                    Ok(_) => {}
                    Err(error) => break error.kind(),
                }
            };
            assert_eq!(end, std::io::ErrorKind::ConnectionReset);
            assert!(!has_socket_to_client(&gateway, port));
        }
    })
    .await;
}

#[tokio::test]
async fn a_client_that_opens_its_windows_of_http2_by_little_is_cut_off() {
    let (upstream, mut leaves) = start_endless_body_upstream().await;
    let gateway = start_gateway("  send_timeout: 300ms\n  send_rate_min: 1048576\n", &upstream);
    with_timeout(async {
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(100);
        let (client, connection) = builder.handshake::<_, bytes::Bytes>(stream).await.unwrap();
        let served = tokio::spawn(connection);
        let request = http::Request::get("http://a/").body(()).unwrap();
        let mut client = client.ready().await.unwrap();
        let (response, _) = client.send_request(request, true).unwrap();
        let mut body = response.await.unwrap().into_body();
        let reset = loop {
            match body.data().await.unwrap() {
                Ok(data) => drop(body.flow_control().release_capacity(data.len())),
                Err(reset) => break reset,
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        };
        assert_eq!(reset.reason(), Some(h2::Reason::CANCEL));
        leaves.recv().await.unwrap();
        // It was the only stream, so the gateway also closes the connection.
        let _ = served.await.unwrap();
        assert!(client.ready().await.is_err());
    })
    .await;
}

#[tokio::test]
async fn a_tunnel_counts_as_a_connection_to_its_end() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            if request.header("upgrade").is_none() {
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
                continue;
            }
            peer.send("HTTP/1.1 101 x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
                .await;
            while peer.fill_read_buffer().await {
                let echoed = String::from_utf8(std::mem::take(&mut peer.read_buffer)).unwrap();
                peer.send(&echoed).await;
            }
        }
    })
    .await;
    let gateway = start_gateway("  connections_max: 1\n", &upstream);
    with_timeout(async {
        let mut tunnel = gateway.connect().await;
        tunnel
            .send("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
            .await;
        assert_eq!(tunnel.read_head().await.unwrap().status(), 101);
        let mut next = gateway.connect().await;
        next.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        // Without the limit, the worker would accept the second connection during these 50 round trips.
        for _ in 0..50 {
            tunnel.send("hello").await;
            assert_eq!(tunnel.read_exact(5).await, b"hello");
        }
        assert_eq!(gateway.metrics().connections, 1);
        assert!(next.stream.try_read(&mut [0; 1]).is_err());
        drop(tunnel);
        assert_eq!(next.read_message().await.status(), 200);
    })
    .await;
}

#[tokio::test]
async fn a_tunnel_that_is_silent_and_a_connection_without_requests_are_closed() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let answer = match request.header("upgrade") {
                None => "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
                Some(_) => "HTTP/1.1 101 x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
            };
            peer.send(answer).await;
        }
    })
    .await;
    let gateway = start_gateway(
        "  tunnel_timeout: 200ms\n  keep_alive_timeout: 1s\n  header_read_timeout: 1s\n",
        &upstream,
    );
    with_timeout(async {
        for upgrade in ["", "Connection: upgrade\r\nUpgrade: websocket\r\n"] {
            let mut client = gateway.connect().await;
            client
                .send(&format!("GET / HTTP/1.1\r\nHost: a\r\n{upgrade}\r\n"))
                .await;
            client.read_message().await;
            assert!(client.is_at_eof().await);
        }
    })
    .await;
    assert_eq!(gateway.metrics().in_flight, 0);
}

#[tokio::test]
async fn a_connection_without_requests_lasts_for_its_own_time_and_ends_politely() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = start_gateway("  header_read_timeout: 1s\n  keep_alive_timeout: 4s\n", &upstream);
    let get = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
    with_timeout(async {
        let mut kept = gateway.connect().await;
        kept.send(get).await;
        assert_eq!(kept.read_message().await.status(), 200);
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        let (mut sender, connection) = h2::client::handshake(stream).await.unwrap();
        let connection = tokio::spawn(connection);
        let request = || http::Request::get("http://a/").body(()).unwrap();
        let (response, _) = sender.send_request(request(), true).unwrap();
        assert_eq!(response.await.unwrap().status(), 200);
        // Lets the header read timeout elapse twice.
        for _ in 0..2 {
            let mut halted = gateway.connect().await;
            halted.send("GET / HT").await;
            halted.read_head().await;
            assert!(halted.is_at_eof().await);
        }
        kept.send(get).await;
        assert_eq!(kept.read_message().await.status(), 200);
        let (response, _) = sender.send_request(request(), true).unwrap();
        assert_eq!(response.await.unwrap().status(), 200);
        assert!(kept.is_at_eof().await);
        // The connection ends with a GOAWAY without an error, not with a reset.
        connection.await.unwrap().unwrap();
    })
    .await;
}

#[tokio::test]
async fn a_client_has_no_more_connections_than_it_may() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = start_gateway("  connections_per_client_max: 2\n", &upstream);
    let get = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
    with_timeout(async {
        let (mut first, mut second) = (gateway.connect().await, gateway.connect().await);
        for client in [&mut first, &mut second] {
            client.send(get).await;
            assert_eq!(client.read_message().await.status(), 200);
        }
        assert!(gateway.connect().await.is_at_eof().await);
        assert_eq!(gateway.metrics().connections_refused, 1);
        drop(first);
        // A new connection is allowed once the proxy has noticed that the first one closed.
        loop {
            let mut third = gateway.connect().await;
            let _ = third.stream.write_all(get.as_bytes()).await;
            if let Some(head) = third.read_head().await {
                break assert_eq!(head.status(), 200);
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_refused_request_with_a_body_is_read_to_its_end_or_closes_its_connection() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = Gateway::start(
        upstream.address,
        "rules:\n  - name: one\n    by: all\n    windows: [1/year]\n",
    );
    let post = |length: usize| format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send(&post(0)).await;
        assert_eq!(client.read_message().await.status(), 200);
        for piece in ["first", "other"] {
            client.send(&post(10)).await;
            client.send(&piece.repeat(2)).await;
            let denied = client.read_message().await;
            assert_eq!((denied.status(), denied.header("connection")), (429, None));
        }
        client.send(&post(10_000_000)).await;
        let denied = client.read_message().await;
        assert_eq!(
            (denied.status(), denied.header("connection").as_deref()),
            (429, Some("close"))
        );
        // Body bytes that are still in flight do not cause a connection reset.
        client.send(&"x".repeat(100_000)).await;
        assert!(client.is_at_eof().await);
    })
    .await;
    assert_eq!(gateway.metrics().denied, 3);
}
