//! Startup and shutdown of the proxy.

use bytes::Bytes;
use http::Request;
use http_body_util::Empty;
use tokio::sync::Notify;

use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

/// Starts an upstream that signals each request on the first `Notify`, and responds after a signal on the second.
pub(crate) async fn gated_upstream() -> (MockUpstream, Arc<Notify>, Arc<Notify>) {
    let (asked, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (tells, waits) = (Arc::clone(&asked), Arc::clone(&go));
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let (tells, waits) = (Arc::clone(&tells), Arc::clone(&waits));
        async move {
            while peer.read_head().await.is_some() {
                tells.notify_one();
                waits.notified().await;
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await;
            }
        }
    })
    .await;
    (upstream, asked, go)
}

/// With `SO_REUSEPORT`, the kernel distributes connections, so no worker wakes up for another worker's connection.
#[tokio::test]
async fn each_worker_has_a_listener_of_its_own() {
    const LISTEN: &str = "0A";
    let upstream = MockUpstream::spawn_echo().await;
    for workers in [1, 3] {
        let gateway = Gateway::start_from_yaml(
            &format!(
                "node_id: n1\nlisten: [127.0.0.1:0]\nproxy: {{workers: {workers}}}\n\
                 upstreams: [{{name: up, targets: ['http://{}']}}]\n",
                upstream.address
            ),
            Arc::new(|| Box::pin(std::future::ready(()))),
        );
        let port = format!(":{:04X}", gateway.address().port());
        let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
        let sockets = table.lines().map(|line| line.split_ascii_whitespace().collect());
        let listening =
            sockets.filter(|fields: &Vec<&str>| fields[1].ends_with(&port) && fields[3] == LISTEN);
        assert_eq!(listening.count(), workers);
    }
}

#[tokio::test]
async fn a_stop_finishes_what_is_in_flight_and_takes_nothing_new() {
    let (upstream, asked, go) = gated_upstream().await;
    let gateway = Gateway::start(upstream.address, "");
    let address = gateway.address();
    with_timeout(async {
        let mut idle = gateway.connect().await;
        idle.send(GET).await;
        asked.notified().await;
        go.notify_one();
        assert_eq!(idle.read_message().await.body_text(), "ok");
        let mut silent = gateway.connect().await;
        let mut busy = gateway.connect().await;
        busy.send(GET).await;
        asked.notified().await;

        let stopping = tokio::spawn(gateway.proxy.stop(TEST_TIMEOUT));
        // Idle connections close immediately, and the listener is closed.
        assert!(idle.is_at_eof().await && silent.is_at_eof().await);
        assert!(TcpStream::connect(address).await.is_err());
        assert!(!stopping.is_finished());

        go.notify_one();
        let last = busy.read_message().await;
        assert_eq!(
            (last.body_text(), last.header("connection").as_deref()),
            ("ok", Some("close"))
        );
        assert_eq!(stopping.await.unwrap(), 0);
    })
    .await;
}

#[tokio::test]
async fn a_proxy_that_winds_down_serves_on_and_sends_its_clients_elsewhere() {
    let (upstream, asked, go) = gated_upstream().await;
    let gateway = Gateway::start(upstream.address, "");
    let is_told = |answer: &HttpMessage| answer.header("connection").as_deref() == Some("close");
    with_timeout(async {
        let mut old = gateway.connect().await;
        old.send(GET).await;
        asked.notified().await;
        go.notify_one();
        assert!(!is_told(&old.read_message().await));
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        let shaken = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        let (mut http2, connection) = shaken.unwrap();
        let connection = tokio::spawn(connection);
        let request = || Request::get("http://a/").body(Empty::new()).unwrap();
        let in_flight = http2.send_request(request());
        asked.notified().await;

        gateway.proxy.wind_down();
        // The request in flight completes, and then its connection closes.
        go.notify_one();
        assert_eq!(in_flight.await.unwrap().status(), 200);
        connection.await.unwrap().unwrap();
        http2.ready().await.unwrap_err();
        // Both an idle HTTP/1 connection and a new one get `Connection: close` with their next response.
        for mut client in [old, gateway.connect().await] {
            client.send(GET).await;
            asked.notified().await;
            go.notify_one();
            let answer = client.read_message().await;
            assert!(answer.status() == 200 && is_told(&answer), "{answer:?}");
            assert!(client.is_at_eof().await);
        }
        let mut newcomer = gateway.connect_http2::<Empty<Bytes>>().await;
        for _ in 0..2 {
            let answer = newcomer.send_request(request());
            asked.notified().await;
            go.notify_one();
            assert_eq!(answer.await.unwrap().status(), 200);
        }
        assert_eq!(gateway.proxy.stop(TEST_TIMEOUT).await, 0);
    })
    .await;
}

/// Sequential clients do not read from their connection while they have no request.
#[tokio::test]
async fn a_stop_waits_for_requests_over_http2_and_not_for_clients_that_do_not_listen() {
    let (upstream, asked, go) = gated_upstream().await;
    let gateway = Gateway::start(upstream.address, "");
    let shared = Arc::clone(&gateway.shared);
    let address = gateway.address();
    let connect = async || {
        let stream = TcpStream::connect(address).await.unwrap();
        let shaken = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        shaken.unwrap()
    };
    let request = || Request::get("http://a/").body(Empty::<Bytes>::new()).unwrap();
    with_timeout(async {
        let (mut idle, mut idle_connection) = connect().await;
        let answer = idle.send_request(request());
        go.notify_one();
        tokio::select! {
            answer = answer => assert_eq!(answer.unwrap().status(), 200),
            _ = &mut idle_connection => panic!("the connection ended"),
        }
        asked.notified().await;
        let (mut busy, mut busy_connection) = connect().await;
        let answer = busy.send_request(request());
        tokio::select! {
            () = asked.notified() => {}
            _ = &mut busy_connection => panic!("the connection ended"),
        }

        let stopping = tokio::spawn(gateway.proxy.stop(TEST_TIMEOUT));
        eventually("the idle one is closed", async || {
            shared.metrics().snapshot().connections == 1
        })
        .await;
        assert!(!stopping.is_finished());
        go.notify_one();
        // The client starts reading only now.
        let (answer, ended) = tokio::join!(answer, busy_connection);
        assert_eq!(answer.unwrap().status(), 200);
        ended.unwrap();
        assert_eq!(stopping.await.unwrap(), 0);
    })
    .await;
}

#[tokio::test]
async fn what_is_still_in_flight_after_the_drain_timeout_is_cut_off_and_counted() {
    let (upstream, asked, _go) = gated_upstream().await;
    let gateway = Gateway::start(upstream.address, "");
    let shared = Arc::clone(&gateway.shared);
    with_timeout(async {
        let mut busy = gateway.connect().await;
        busy.send(GET).await;
        asked.notified().await;
        assert_eq!(gateway.proxy.stop(Duration::from_millis(50)).await, 1);
        assert!(busy.is_at_eof().await);
    })
    .await;
    assert_eq!(shared.metrics().snapshot().connections, 0);
}

#[tokio::test]
async fn the_connection_cap_holds_further_clients_back_until_one_leaves() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = format!(
        "proxy:\n  connections_max: 1\nupstreams:\n  - name: up\n    targets: [http://{}]\n",
        upstream.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let mut first = gateway.connect().await;
        first.send(GET).await;
        first.read_message().await;
        // A request in progress keeps its slot.
        first
            .send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n")
            .await;
        let mut second = gateway.connect().await;
        second.send(GET).await;
        eventually("the second client waits", async || {
            gateway.shared.metrics().connection_limit_waits() >= 2
        })
        .await;
        assert_eq!(gateway.metrics().accepted, 1);
        drop(first);
        assert_eq!(second.read_message().await.status(), 200);
    })
    .await;
}

#[tokio::test]
async fn workers_share_a_port_among_themselves_but_not_with_strangers() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = format!(
        "upstreams:\n  - name: up\n    targets: [http://{}]\n",
        upstream.address
    );
    let head = "node_id: n1\nproxy:\n  workers: 3\n";
    let start = |listen: &str| {
        let yaml = format!("{head}listen: [\"{listen}\"]\n{yaml}");
        let config = Config::from_yaml("test", &yaml).unwrap_or_else(|errors| panic!("{errors}"));
        let limiter = Limiter::new(Vec::new(), config.sync.mode, config.sync.significance, 64);
        let hasher = IdentityHasher::new([7; 16]);
        let shared = ProxyShared::new(
            Arc::new(config),
            Arc::new(limiter),
            hasher,
            Arc::new(|| Box::pin(std::future::ready(()))),
        );
        let shared = Arc::new(shared);
        Proxy::start(&shared, &already_ready_signal()).map(|proxy| Gateway { proxy, shared })
    };
    let gateway = start("127.0.0.1:0").unwrap();
    with_timeout(async {
        for _ in 0..20 {
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        }
        let second = start(&gateway.address().to_string());
        assert_eq!(second.err().unwrap().kind(), std::io::ErrorKind::AddrInUse);
        assert_eq!(gateway.proxy.stop(TEST_TIMEOUT).await, 0);
    })
    .await;
}
