//! At `proxy.connections_max`, idle connections make room for new clients, and all others stay.

use futures_util::future::join_all;

use super::*;

async fn connect_idle_clients(gateway: &Gateway, count: usize) -> Vec<RawConnection> {
    let mut clients = send_from_new_clients(gateway, count, GET).await;
    expect_ok_responses(&mut clients).await;
    clients
}

#[tokio::test]
async fn a_new_client_replaces_an_idle_connection_of_any_worker() {
    let upstream = MockUpstream::spawn_echo().await;
    join_all(WORKER_COUNTS.map(async |workers| {
        let gateway = start_gateway_with_workers(workers, &upstream, "  connections_max: 20\n", "");
        with_timeout(async {
            let mut idle = connect_idle_clients(&gateway, 20).await;
            assert_eq!(gateway.shared.metrics().connection_limit_waits(), 0);
            let _new = connect_idle_clients(&gateway, 1).await;
            let demands = gateway.shared.metrics().connection_limit_waits();
            let mut closed = 0;
            for client in &mut idle {
                client.send(GET).await;
                closed += u64::from(client.read_head().await.is_none());
            }
            assert!((1..=demands).contains(&closed), "{closed} for {demands}");
        })
        .await;
    }))
    .await;
}

#[tokio::test]
async fn an_idle_http2_connection_is_warned_before_it_is_replaced() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&upstream, "  connections_max: 1\n", "");
    with_timeout(async {
        let mut idle = connect_raw_http2_client(&gateway, 65_535).await;
        idle.write(&request_headers_frame("GET", 1, "/")).await;
        idle.expect_frame(HEADERS, 1).await;
        let mut new = send_from_new_clients(&gateway, 1, GET).await;
        idle.expect_frame(GOAWAY, 0).await;
        // This request stands for one that was already on its way.
        idle.write(&request_headers_frame("GET", 3, "/")).await;
        while idle.read_frame().await.expect("a response").kind != HEADERS {}
        while idle.read_frame().await.is_some() {}
        drop(idle);
        expect_ok_responses(&mut new).await;
    })
    .await;
}

#[tokio::test]
async fn requests_that_have_begun_are_served_while_a_new_client_waits() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway_with_workers(
        32,
        &upstream,
        "  connections_max: 4\n  header_read_timeout: 1m\n",
        "",
    );
    let (start, rest) = GET.split_at(10);
    with_timeout(async {
        let mut clients = connect_idle_clients(&gateway, 2).await;
        clients[0].send(start).await;
        clients[1]
            .send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nx")
            .await;
        // A pipelined start is read with the previous request, so its connection looks idle.
        clients.extend(send_from_new_clients(&gateway, 1, &format!("{GET}{start}")).await);
        expect_ok_responses(&mut clients[2..]).await;
        clients.push(gateway.connect().await);
        eventually("the node is full", async || gateway.metrics().accepted == 4).await;
        clients.extend(send_from_new_clients(&gateway, 1, GET).await);
        // One demand is made each second, so the last ones find the connections idle for long enough.
        eventually("the new client keeps waiting", async || {
            gateway.shared.metrics().connection_limit_waits() >= 8
        })
        .await;
        assert_eq!(gateway.metrics().accepted, 4);
        for (client, rest) in clients.iter_mut().zip([rest, "y", rest, GET]) {
            client.send(rest).await;
        }
        expect_ok_responses(&mut clients).await;
    })
    .await;
}

/// Connects a client, and returns it once it waits for a slot.
async fn connect_waiting_client(gateway: &Gateway) -> Vec<RawConnection> {
    let client = send_from_new_clients(gateway, 1, GET).await;
    let slots = gateway.shared.connection_slots();
    eventually("the client waits", async || slots.has_waiting_clients()).await;
    client
}

#[tokio::test]
async fn responses_announce_a_close_only_while_a_client_waits() {
    let upstream = MockUpstream::spawn_echo().await;
    for workers in WORKER_COUNTS {
        let gateway = start_gateway_with_workers(workers, &upstream, "  connections_max: 1\n", "");
        with_timeout(async {
            let mut regular = gateway.connect().await;
            eventually("the node is full", async || gateway.metrics().accepted == 1).await;
            regular
                .send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n")
                .await;
            let mut new = connect_waiting_client(&gateway).await;
            regular.send("x").await;
            let response = regular.read_message().await;
            assert_eq!(response.status(), 200);
            assert_eq!(response.header("connection").as_deref(), Some("close"));
            assert!(regular.is_at_eof().await);
            assert_eq!(new[0].read_message().await.header("connection"), None);
        })
        .await;
    }
}

#[tokio::test]
async fn only_a_client_that_has_paused_yields_its_slot() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&upstream, "  connections_max: 1\n  header_read_timeout: 1m\n", "");
    let (start, rest) = GET.split_at(10);
    with_timeout(async {
        let mut regular = gateway.connect().await;
        // Each pipelined request begins as soon as the previous one is answered, however slow the test is.
        let upload = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n";
        regular.send(&format!("{GET}{upload}")).await;
        assert_eq!(regular.read_message().await.header("connection"), None);
        let mut new = connect_waiting_client(&gateway).await;
        regular.send(&format!("x{GET}{start}")).await;
        for _ in 0..2 {
            assert_eq!(regular.read_message().await.header("connection"), None);
        }
        // One demand is made each second.
        let waits = || gateway.shared.metrics().connection_limit_waits();
        let earlier_waits = waits();
        eventually("the regular client has paused", async || {
            waits() >= earlier_waits + 2
        })
        .await;
        regular.send(rest).await;
        assert_eq!(
            regular.read_message().await.header("connection").as_deref(),
            Some("close")
        );
        expect_ok_responses(&mut new).await;
    })
    .await;
}

#[tokio::test]
async fn an_ntlm_handshake_keeps_its_connection_while_a_client_waits() {
    const CHALLENGE: &str = "HTTP/1.1 401 No\r\nWWW-Authenticate: NTLM abc\r\nContent-Length: 0\r\n\r\n";
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        for response in [CHALLENGE, OK] {
            if peer.read_head().await.is_some() {
                peer.send(response).await;
            }
        }
    })
    .await;
    let gateway = start_gateway(&upstream, "  connections_max: 1\n", "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        let _new = connect_waiting_client(&gateway).await;
        for expected in [401, 200] {
            client.send(GET).await;
            let response = client.read_message().await;
            assert_eq!(
                (response.status(), response.header("connection").as_deref()),
                (expected, None)
            );
        }
    })
    .await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_vanished_http2_client_makes_room() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&upstream, "  connections_max: 1\n  send_timeout: 5m\n", "");
    with_timeout(async {
        let mut idle = connect_raw_http2_client(&gateway, 65_535).await;
        idle.write(&request_headers_frame("GET", 1, "/")).await;
        while idle.expect_frame(DATA, 1).await.flags & END_STREAM == 0 {}
        // This frame has no reply, and carries the TCP acknowledgment of the response.
        idle.write(&encode_frame(WINDOW_UPDATE, 0, 0, &1_u32.to_be_bytes()))
            .await;
        // The program `ret #0` drops every packet.
        let drop_all = [socket2::SockFilter::new(6, 0, 0, 0)];
        socket2::SockRef::from(&idle.stream)
            .attach_filter(&drop_all)
            .unwrap();
        expect_ok_responses(&mut send_from_new_clients(&gateway, 1, GET).await).await;
    })
    .await;
}
