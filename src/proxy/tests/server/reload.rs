//! Configuration reloads while clients are served.

use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::sync::Notify;

use crate::server::reload::ReloadError;
use crate::telemetry::access_log::AccessLog;
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n";
const RELOADS: usize = 100;
/// The minimum number of requests that are served between two reloads.
const REQUESTS_PER_RELOAD: usize = 100;

/// An upstream that answers with `text`.
async fn fixed_upstream(text: &'static str) -> Upstream {
    Upstream::spawn(move |mut peer, _| async move {
        while peer.head().await.is_some() {
            let length = text.len();
            peer.send(&format!(
                "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{text}"
            ))
            .await;
        }
    })
    .await
}

/// Returns a configuration that routes every request to `upstream`, under `name`.
fn route_all_to(name: &str, upstream: SocketAddr) -> String {
    format!(
        "upstreams: [{{name: {name}, targets: ['http://{upstream}']}}]\n\
         routes: [{{name: all, path_prefix: /, upstream: {name}}}]\n"
    )
}

fn gateway(yaml: &str) -> Gateway {
    Gateway::start_with(yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

impl Gateway {
    async fn reload(&mut self, yaml: &str) -> Result<(), ReloadError> {
        self.reload_raw(&with_defaults(yaml)).await
    }

    pub(crate) async fn reload_raw(&mut self, yaml: &str) -> Result<(), ReloadError> {
        let config = Config::from_yaml("test", yaml).unwrap_or_else(|errors| panic!("{errors}"));
        with_timeout(self.proxy.reload(config)).await
    }
}

/// A load generator whose clients send continuously, with its response counts.
#[derive(Default)]
struct Load {
    responses: [AtomicUsize; 2],
    is_stopped: AtomicBool,
}

impl Load {
    fn record(&self, status: u16, body: &[u8]) {
        assert_eq!(status, 200, "{}", String::from_utf8_lossy(body));
        let upstream = match body {
            b"a" => 0,
            b"b" => 1,
            other => panic!("no upstream says {other:?}"),
        };
        self.responses[upstream].fetch_add(1, SeqCst);
    }

    fn responses(&self) -> usize {
        self.responses.iter().map(|count| count.load(SeqCst)).sum()
    }

    async fn run_http1(self: Arc<Self>, mut client: Peer) {
        while !self.is_stopped.load(SeqCst) {
            client.send(GET).await;
            let answer = client.receive().await;
            self.record(answer.status(), &answer.body);
        }
    }

    async fn run_http2(self: Arc<Self>, stream: TcpStream) {
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .unwrap();
        tokio::spawn(connection);
        while !self.is_stopped.load(SeqCst) {
            let request = Request::get("http://shop.test/");
            let request = request.body(Empty::<Bytes>::new()).unwrap();
            let answer = sender.send_request(request).await.unwrap();
            let status = answer.status().as_u16();
            let body = answer.into_body().collect().await.unwrap().to_bytes();
            self.record(status, &body);
        }
    }
}

#[tokio::test]
async fn a_reload_opens_the_access_log_anew_so_that_it_can_be_rotated() {
    let upstream = fixed_upstream("a").await;
    let folder = tempfile::tempdir().unwrap();
    let (path, moved) = (folder.path().join("access"), folder.path().join("access.1"));
    let yaml = with_defaults(&format!(
        "access_log: {{format: text, path: {}}}\n{}",
        path.display(),
        route_all_to("a", upstream.address)
    ));
    let shared = build_shared(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let log = AccessLog::open(&shared.config().access_log).unwrap();
    let mut gateway = Gateway::serve(shared.with_access_log(log));
    let has = async |file: &std::path::Path, request: &str| {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.lines().count() == 1 && text.contains(request)
    };
    with_timeout(gateway.send("GET /before HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    eventually("the first is written", async || has(&path, "/before").await).await;
    std::fs::rename(&path, &moved).unwrap();
    gateway.reload_raw(&yaml).await.unwrap();
    with_timeout(gateway.send("GET /after HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    eventually("the next is in a new file", async || has(&path, "/after").await).await;
    assert!(has(&moved, "/before").await);

    let off = yaml.replace("format: text", "format: off");
    gateway.reload_raw(&off).await.unwrap();
    with_timeout(gateway.send("GET /unseen HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    // Whatever is still to be written is written by then.
    gateway.proxy.stop(Duration::ZERO).await;
    assert!(has(&path, "/after").await, "it was switched off");
}

#[tokio::test]
async fn no_request_fails_over_a_hundred_reloads_under_load() {
    let (a, b) = (fixed_upstream("a").await, fixed_upstream("b").await);
    let whole = |routes| format!("node_id: n1\nlisten: [127.0.0.1:0]\nproxy: {{workers: 2}}\n{routes}");
    let editions = [route_all_to("a", a.address), route_all_to("b", b.address)].map(whole);
    let mut gateway = Gateway::run(&editions[0], Arc::new(|| Box::pin(std::future::ready(()))));
    let first = Arc::downgrade(&gateway.shared);
    let load = Arc::<Load>::default();
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..4 {
        clients.spawn(Arc::clone(&load).run_http1(gateway.connect().await));
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        clients.spawn(Arc::clone(&load).run_http2(stream));
    }
    let mut probe = gateway.connect().await;
    for reload in 1..=RELOADS {
        let (text, edition) = (["a", "b"][reload % 2], &editions[reload % 2]);
        let before = load.responses();
        gateway.reload_raw(edition).await.unwrap();
        probe.send(GET).await;
        assert_eq!(probe.receive().await.text(), text, "after reload {reload}");
        let progress = async {
            while load.responses() < before + REQUESTS_PER_RELOAD {
                assert!(clients.try_join_next().is_none(), "a client has ended");
                tokio::task::yield_now().await;
            }
        };
        with_timeout(progress).await;
    }
    load.is_stopped.store(true, SeqCst);
    while let Some(client) = with_timeout(clients.join_next()).await {
        client.expect("no request failed");
    }
    let [by_a, by_b] = load.responses.each_ref().map(|count| count.load(SeqCst));
    println!(
        "{RELOADS} reloads under load: {by_a} requests answered by one upstream, {by_b} by the other, 0 failed"
    );
    assert!(by_a > RELOADS && by_b > RELOADS, "{by_a} and {by_b}");
    // The connection of the probe is still open.
    drop(gateway.shared);
    with_timeout(async {
        while first.upgrade().is_some() {
            tokio::task::yield_now().await;
        }
    })
    .await;
    assert_eq!(with_timeout(gateway.proxy.stop(TEST_TIMEOUT)).await, 0);
}

#[tokio::test]
async fn counts_outlast_a_reload_and_routes_that_are_gone_are_not_found() {
    let upstream = fixed_upstream("a").await;
    let with = |limit: &str, routes: &str| {
        format!(
            "rules: [{{name: r, by: ip, windows: [{limit}]}}]\n\
             upstreams: [{{name: up, targets: ['http://{}']}}]\nroutes: [{routes}]\n",
            upstream.address
        )
    };
    let old = "{name: old, path_prefix: /old, upstream: up}";
    let new = "{name: new, path_prefix: /new, upstream: up}";
    let mut gateway = gateway(&with("5/year", old));
    let statuses = async |gateway: &Gateway, path: &str, count: usize| {
        let mut statuses = Vec::new();
        for _ in 0..count {
            let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n");
            statuses.push(gateway.send(&request).await.status());
        }
        statuses
    };
    assert_eq!(statuses(&gateway, "/old", 3).await, [200; 3]);
    gateway.reload(&with("5/year", new)).await.unwrap();
    assert_eq!(statuses(&gateway, "/old", 1).await, [404]);
    assert_eq!(statuses(&gateway, "/new", 3).await, [200, 200, 429]);
    gateway.reload(&with("7/year", new)).await.unwrap();
    assert_eq!(statuses(&gateway, "/new", 3).await, [200, 200, 429]);
    let other = "{name: r2, by: ip, windows: [1/year]}, {name: r, by: ip, windows: [8/year]}";
    let both = with("7/year", new).replace("{name: r, by: ip, windows: [7/year]}", other);
    gateway.reload(&both).await.unwrap();
    assert_eq!(statuses(&gateway, "/new", 2).await, [200, 429]);
}

#[tokio::test]
async fn what_cannot_come_into_force_changes_nothing() {
    let (a, b) = (fixed_upstream("a").await, fixed_upstream("b").await);
    let mut gateway = gateway(&route_all_to("a", a.address));
    let restart = format!("{}limits: {{max_keys: 4096}}\n", route_all_to("b", b.address));
    let error = gateway.reload(&restart).await.unwrap_err().to_string();
    assert_eq!(error, "changing `limits.max_keys` requires a restart");
    let unreadable =
        "access_log: {format: json, path: /dev/null/log}\nrules: [{name: r, by: ip, windows: [1/year]}]\n";
    let unreadable = format!("{}{unreadable}", route_all_to("b", b.address));
    let error = gateway.reload(&unreadable).await.unwrap_err();
    assert!(matches!(error, ReloadError::AccessLog { .. }), "{error}");
    for _ in 0..2 {
        let answer = gateway.send(GET).await;
        assert_eq!((answer.status(), answer.text()), (200, "a"));
    }
    assert_eq!(b.connections(), 0);
}

#[tokio::test]
async fn a_request_in_flight_goes_on_by_the_configuration_that_it_began_with() {
    let (arrived, gate) = (Arc::<Notify>::default(), Arc::<Notify>::default());
    let slow = {
        let (arrived, gate) = (Arc::clone(&arrived), Arc::clone(&gate));
        Upstream::spawn(move |mut peer, _| {
            let (arrived, gate) = (Arc::clone(&arrived), Arc::clone(&gate));
            async move {
                peer.head().await;
                arrived.notify_one();
                gate.notified().await;
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nslow")
                    .await;
                // The pool of an upstream that is gone keeps no connection.
                assert!(peer.is_at_end().await);
                arrived.notify_one();
            }
        })
        .await
    };
    let b = fixed_upstream("b").await;
    let mut gateway = gateway(&route_all_to("slow", slow.address));
    let mut client = gateway.connect().await;
    client.send(GET).await;
    with_timeout(arrived.notified()).await;
    gateway.reload(&route_all_to("b", b.address)).await.unwrap();
    assert_eq!(gateway.send(GET).await.text(), "b");
    gate.notify_one();
    assert_eq!(with_timeout(client.receive()).await.text(), "slow");
    with_timeout(arrived.notified()).await;
    client.send(GET).await;
    assert_eq!(with_timeout(client.receive()).await.text(), "b");
}

#[tokio::test]
async fn an_upstream_that_stays_keeps_its_connections() {
    let a = fixed_upstream("a").await;
    let mut gateway = gateway(&route_all_to("a", a.address));
    assert_eq!(gateway.send(GET).await.text(), "a");
    let shorter = format!("proxy:\n  body_timeout: 9s\n{}", route_all_to("a", a.address));
    gateway.reload(&shorter).await.unwrap();
    assert_eq!(gateway.send(GET).await.text(), "a");
    assert_eq!(a.connections(), 1);
}

#[tokio::test]
async fn after_a_year_of_deployments_exactly_the_current_names_have_series_and_none_was_reset() {
    let upstream = fixed_upstream("a").await;
    // The lasting upstream changes every day, and refuses connections.
    let refusing = tokio::net::TcpSocket::new_v4().unwrap();
    refusing.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let config = |day: u64| {
        format!(
            "upstreams:\n\
             - {{name: up{day}, targets: ['http://{}']}}\n\
             - {{name: lasting, targets: ['http://{}'], response_timeout: {day}s}}\n\
             routes:\n\
             - {{name: new{day}, path: /new, upstream: up{day}}}\n\
             - {{name: moving, path: /moving, upstream: up{day}}}\n\
             - {{name: lasting, path: /lasting, upstream: lasting}}\n\
             rules: [{{name: cost{day}, windows: [100/day], hits: {{response_header: x-cost}}}}]\n",
            upstream.address,
            refusing.local_addr().unwrap()
        )
    };
    let mut gateway = gateway(&config(366));
    let mut client = gateway.connect().await;
    for day in 1..=365 {
        gateway.reload(&config(day)).await.unwrap();
        for path in ["new", "moving", "lasting"] {
            client
                .send(&format!("GET /{path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            with_timeout(client.receive()).await;
        }
        let metrics = gateway.metrics();
        let series = metrics
            .routes
            .iter()
            .map(|it| (it.route.as_str(), it.responses.iter().sum::<u64>()));
        let new = format!("new{day}");
        assert_eq!(
            series.collect::<Vec<_>>(),
            [("", 0), ("lasting", day), ("moving", 1), (&new, 1)]
        );
        assert_eq!(metrics.responses.iter().sum::<u64>(), 3 * day);
        let failures = metrics.upstreams.iter().map(|it| it.failures.iter().sum::<u64>());
        assert_eq!(failures.collect::<Vec<_>>(), [0, day]);
        let costs = gateway.shared.metrics().costs.costs().into_iter();
        assert_eq!(
            costs.map(|(rule, _)| rule).collect::<Vec<_>>(),
            [format!("cost{day}")]
        );
    }
}
