//! At `proxy.connections_max`, idle connections make room for new clients, and all others stay.

use super::*;

async fn connect_idle_clients(gateway: &Gateway, count: usize) -> Vec<RawConnection> {
    let mut clients = send_from_new_clients(gateway, count, GET).await;
    expect_ok_responses(&mut clients).await;
    clients
}

#[tokio::test]
async fn a_new_client_replaces_an_idle_connection_of_any_worker() {
    let upstream = MockUpstream::spawn_echo().await;
    for workers in WORKER_COUNTS {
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
    }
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
        eventually("the new client keeps waiting", async || {
            gateway.shared.metrics().connection_limit_waits() >= 4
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
