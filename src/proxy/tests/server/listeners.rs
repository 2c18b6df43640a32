//! Adding and removing listeners, with their routes, while clients are served.

use bytes::Bytes;
use http::Request;
use http_body_util::Empty;

use super::shutdown::gated_upstream;
use crate::server::reload::ReloadError;
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

/// Returns a configuration with the listeners `listen`, and the settings that these tests share.
fn listener_config_yaml(listen: &str, upstream: SocketAddr, more: &str) -> String {
    format!(
        "node_id: n1\nlisten: [{listen}]\nupstreams: [{{name: up, targets: ['http://{upstream}']}}]\n{more}"
    )
}

fn start_gateway(yaml: &str) -> Gateway {
    Gateway::start_from_yaml(yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

async fn connect(address: SocketAddr) -> RawConnection {
    RawConnection::new(TcpStream::connect(address).await.unwrap())
}

const TWO_LISTENERS: &str = "127.0.0.1:0, {address: '127.0.0.1:0', name: second}";

#[tokio::test]
async fn a_listener_that_a_reload_adds_serves_and_one_that_it_removes_ends_as_at_a_stop() {
    let (upstream, asked, go) = gated_upstream().await;
    let proxy = "proxy: {workers: 2}\n";
    let mut gateway = start_gateway(&listener_config_yaml("127.0.0.1:0", upstream.address, proxy));
    let first = gateway.address();
    with_timeout(async {
        let mut kept = connect(first).await;
        let both = listener_config_yaml(TWO_LISTENERS, upstream.address, proxy);
        gateway.reload_without_defaults(&both).await.unwrap();
        let [stays, second] = gateway.proxy.addresses() else {
            panic!("two listeners")
        };
        let second = *second;
        assert_eq!(*stays, first);
        let mut idle = connect(second).await;
        let mut busy = connect(second).await;
        busy.send(GET).await;
        asked.notified().await;
        let stream = TcpStream::connect(second).await.unwrap();
        let shaken = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        let (mut http2, connection) = shaken.unwrap();
        let connection = tokio::spawn(connection);
        let request = Request::get("http://a/").body(Empty::<Bytes>::new()).unwrap();
        let over_http2 = http2.send_request(request);
        asked.notified().await;

        gateway
            .reload_without_defaults(&listener_config_yaml("127.0.0.1:0", upstream.address, proxy))
            .await
            .unwrap();
        assert_eq!(gateway.proxy.addresses(), [first]);
        assert!(idle.is_at_eof().await);
        eventually("the listener is closed", async || {
            TcpStream::connect(second).await.is_err()
        })
        .await;
        // Wakes all waiters at once, because a `Notify` stores at most one permit.
        go.notify_waiters();
        let (last, over_http2) = tokio::join!(busy.read_message(), over_http2);
        assert_eq!(
            (last.body_text(), last.header("connection").as_deref()),
            ("ok", Some("close"))
        );
        assert!(busy.is_at_eof().await);
        assert_eq!(over_http2.unwrap().status(), 200);
        connection.await.unwrap().unwrap();

        kept.send(GET).await;
        asked.notified().await;
        go.notify_one();
        assert_eq!(kept.read_message().await.header("connection"), None);
    })
    .await;
}

#[tokio::test]
async fn what_is_in_flight_on_a_removed_listener_is_cut_off_after_the_drain_timeout() {
    let (upstream, asked, _go) = gated_upstream().await;
    let proxy = "proxy: {workers: 1, drain_timeout: 50ms}\n";
    let mut gateway = start_gateway(&listener_config_yaml(TWO_LISTENERS, upstream.address, proxy));
    let [first, second] = [0, 1].map(|place| gateway.proxy.addresses()[place]);
    with_timeout(async {
        let mut elsewhere = connect(first).await;
        elsewhere.send(GET).await;
        asked.notified().await;
        let mut busy = connect(second).await;
        busy.send(GET).await;
        asked.notified().await;
        let one = listener_config_yaml("127.0.0.1:0", upstream.address, proxy);
        gateway.reload_without_defaults(&one).await.unwrap();
        assert!(busy.is_at_eof().await);
        eventually("one connection is open", async || {
            gateway.metrics().connections == 1
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn an_address_in_use_refuses_a_reload_as_a_whole_and_is_named() {
    let upstream = MockUpstream::spawn_echo().await;
    let stranger = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let taken = stranger.local_addr().unwrap().to_string();
    let mut gateway = start_gateway(&listener_config_yaml("127.0.0.1:0", upstream.address, ""));
    let listen = format!("'127.0.0.1:0', '127.0.0.1:0', '{taken}'");
    let gone = "routes: [{name: gone, respond: {status: 410}}]\n";
    let error = gateway
        .reload_without_defaults(&listener_config_yaml(&listen, upstream.address, gone))
        .await
        .unwrap_err();
    assert!(matches!(error, ReloadError::Listen { .. }), "{error}");
    assert!(error.to_string().contains(&taken), "{error}");
    assert_eq!(gateway.send_request(GET).await.status(), 200);
    assert_eq!(gateway.proxy.addresses().len(), 1);
}

#[tokio::test]
async fn requests_go_by_the_routes_of_their_listener_whatever_it_is_called_by_then() {
    let upstream = MockUpstream::spawn_echo().await;
    let routes = "routes:\n- {name: own, listeners: inner, respond: {body: inner}}\n\
         - {name: all, path: /all, respond: {body: all}}\n";
    let named = |names: [&str; 2]| {
        let listen = names.map(|name| format!("{{address: '127.0.0.1:0', name: {name}}}"));
        listener_config_yaml(&listen.join(", "), upstream.address, routes)
    };
    let mut gateway = start_gateway(&named(["outer", "inner"]));
    let addresses = gateway.proxy.addresses().to_vec();
    with_timeout(async {
        let mut clients = [connect(addresses[0]).await, connect(addresses[1]).await];
        for (names, expected) in [
            (["outer", "inner"], [404, 200]),
            (["inner", "outer"], [200, 404]),
            (["inner", "other"], [200, 404]),
        ] {
            gateway.reload_without_defaults(&named(names)).await.unwrap();
            for (client, expected) in clients.iter_mut().zip(expected) {
                client.send(GET).await;
                assert_eq!(client.read_message().await.status(), expected, "{names:?}");
                client.send("GET /all HTTP/1.1\r\nHost: a\r\n\r\n").await;
                assert_eq!(client.read_message().await.body_text(), "all");
            }
        }
    })
    .await;
}

/// Clients wait in the backlog until the node has its peers' counts.
#[tokio::test]
async fn clients_waiting_at_a_removed_listener_are_served_by_its_last_routes() {
    let upstream = MockUpstream::spawn_echo().await;
    let routes = "routes: [{name: own, listeners: second, respond: {body: own}}]\n";
    let shared = build_proxy_shared(
        &listener_config_yaml(TWO_LISTENERS, upstream.address, routes),
        Arc::new(|| Box::pin(std::future::ready(()))),
    );
    let shared = Arc::new(shared);
    let (_opening, open) = watch::channel(false);
    let proxy = Proxy::start(&shared, &open).unwrap();
    let mut gateway = Gateway { proxy, shared };
    let second = gateway.proxy.addresses()[1];
    with_timeout(async {
        let mut client = connect(second).await;
        client.send(GET).await;
        let one = listener_config_yaml("127.0.0.1:0", upstream.address, "");
        gateway.reload_without_defaults(&one).await.unwrap();
        assert_eq!(client.read_message().await.body_text(), "own");
        assert!(client.is_at_eof().await);
    })
    .await;
}

#[tokio::test]
async fn there_may_be_no_listener_for_a_while() {
    let upstream = MockUpstream::spawn_echo().await;
    let text = listener_config_yaml("127.0.0.1:0", upstream.address, "");
    let mut gateway = start_gateway(&text);
    let mut none = Config::from_yaml("test", &text).unwrap();
    none.listen.clear();
    let former = gateway.address();
    with_timeout(async {
        gateway.proxy.reload(none).await.unwrap();
        assert!(gateway.proxy.addresses().is_empty());
        eventually("the listener is closed", async || {
            TcpStream::connect(former).await.is_err()
        })
        .await;
        gateway.reload_without_defaults(&text).await.unwrap();
        assert_eq!(gateway.send_request(GET).await.status(), 200);
    })
    .await;
}
