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
const RELOAD_COUNT: usize = 100;
/// The minimum number of requests that are served between two reloads.
const REQUESTS_PER_RELOAD: usize = 100;

/// An upstream that answers with `text`.
async fn start_fixed_text_upstream(text: &'static str) -> MockUpstream {
    MockUpstream::spawn(move |mut peer, _| async move {
        while peer.read_head().await.is_some() {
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
fn catch_all_route_yaml(name: &str, upstream: SocketAddr) -> String {
    format!(
        "upstreams: [{{name: {name}, targets: ['http://{upstream}']}}]\n\
         routes: [{{name: all, path_prefix: /, upstream: {name}}}]\n"
    )
}

fn start_gateway(yaml: &str) -> Gateway {
    Gateway::start_with_defaults(yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

impl Gateway {
    pub(crate) async fn reload(&mut self, yaml: &str) -> Result<(), ReloadError> {
        self.reload_without_defaults(&add_default_settings(yaml)).await
    }

    pub(crate) async fn reload_without_defaults(&mut self, yaml: &str) -> Result<(), ReloadError> {
        let config = Config::from_yaml("test", yaml).unwrap_or_else(|errors| panic!("{errors}"));
        with_timeout(self.proxy.reload(config)).await
    }
}

/// A load generator whose clients send continuously, with its response counts.
#[derive(Default)]
struct LoadGenerator {
    response_counts: [AtomicUsize; 2],
    is_stopped: AtomicBool,
}

impl LoadGenerator {
    fn record_response(&self, status: u16, body: &[u8]) {
        assert_eq!(status, 200, "{}", String::from_utf8_lossy(body));
        let upstream = match body {
            b"a" => 0,
            b"b" => 1,
            other => panic!("no upstream says {other:?}"),
        };
        self.response_counts[upstream].fetch_add(1, SeqCst);
    }

    fn response_counts(&self) -> usize {
        self.response_counts.iter().map(|count| count.load(SeqCst)).sum()
    }

    async fn run_http1_client(self: Arc<Self>, mut client: RawConnection) {
        while !self.is_stopped.load(SeqCst) {
            client.send(GET).await;
            let answer = client.read_message().await;
            self.record_response(answer.status(), &answer.body);
        }
    }

    async fn run_http2_client(self: Arc<Self>, stream: TcpStream) {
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
            self.record_response(status, &body);
        }
    }
}

#[tokio::test]
async fn a_reload_opens_the_access_log_anew_so_that_it_can_be_rotated() {
    let upstream = start_fixed_text_upstream("a").await;
    let folder = tempfile::tempdir().unwrap();
    let (path, moved) = (folder.path().join("access"), folder.path().join("access.1"));
    let yaml = add_default_settings(&format!(
        "access_log: {{format: text, path: {}}}\n{}",
        path.display(),
        catch_all_route_yaml("a", upstream.address)
    ));
    let shared = build_proxy_shared(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let log = AccessLog::open(&shared.config().access_log).unwrap();
    let mut gateway = Gateway::start_from_shared(shared.with_access_log(log));
    let has = async |file: &std::path::Path, request: &str| {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.lines().count() == 1 && text.contains(request)
    };
    with_timeout(gateway.send_request("GET /before HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    eventually("the first is written", async || has(&path, "/before").await).await;
    std::fs::rename(&path, &moved).unwrap();
    gateway.reload_without_defaults(&yaml).await.unwrap();
    with_timeout(gateway.send_request("GET /after HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    eventually("the next is in a new file", async || has(&path, "/after").await).await;
    assert!(has(&moved, "/before").await);

    let off = yaml.replace("format: text", "format: off");
    gateway.reload_without_defaults(&off).await.unwrap();
    with_timeout(gateway.send_request("GET /unseen HTTP/1.1\r\nHost: a\r\n\r\n")).await;
    // Stopping the proxy flushes all pending log lines.
    gateway.proxy.stop(Duration::ZERO).await;
    assert!(has(&path, "/after").await, "it was switched off");
}

#[tokio::test]
async fn no_request_fails_over_a_hundred_reloads_under_load() {
    let (a, b) = (
        start_fixed_text_upstream("a").await,
        start_fixed_text_upstream("b").await,
    );
    let whole = |routes| format!("node_id: n1\nlisten: [127.0.0.1:0]\nproxy: {{workers: 2}}\n{routes}");
    let editions = [
        catch_all_route_yaml("a", a.address),
        catch_all_route_yaml("b", b.address),
    ]
    .map(whole);
    let mut gateway = Gateway::start_from_yaml(&editions[0], Arc::new(|| Box::pin(std::future::ready(()))));
    let first = Arc::downgrade(&gateway.shared);
    let load = Arc::<LoadGenerator>::default();
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..4 {
        clients.spawn(Arc::clone(&load).run_http1_client(gateway.connect().await));
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        clients.spawn(Arc::clone(&load).run_http2_client(stream));
    }
    let mut probe = gateway.connect().await;
    for reload in 1..=RELOAD_COUNT {
        let (text, edition) = (["a", "b"][reload % 2], &editions[reload % 2]);
        let before = load.response_counts();
        gateway.reload_without_defaults(edition).await.unwrap();
        probe.send(GET).await;
        assert_eq!(
            probe.read_message().await.body_text(),
            text,
            "after reload {reload}"
        );
        let progress = async {
            while load.response_counts() < before + REQUESTS_PER_RELOAD {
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
    let [by_a, by_b] = load.response_counts.each_ref().map(|count| count.load(SeqCst));
    println!(
        "{RELOAD_COUNT} reloads under load: {by_a} requests answered by one upstream, {by_b} by the other, 0 failed"
    );
    assert!(by_a > RELOAD_COUNT && by_b > RELOAD_COUNT, "{by_a} and {by_b}");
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
    let upstream = start_fixed_text_upstream("a").await;
    let with = |limit: &str, routes: &str| {
        format!(
            "rules: [{{name: r, by: ip, windows: [{limit}]}}]\n\
             upstreams: [{{name: up, targets: ['http://{}']}}]\nroutes: [{routes}]\n",
            upstream.address
        )
    };
    let old = "{name: old, path_prefix: /old, upstream: up}";
    let new = "{name: new, path_prefix: /new, upstream: up}";
    let mut gateway = start_gateway(&with("5/year", old));
    let statuses = async |gateway: &Gateway, path: &str, count: usize| {
        let mut statuses = Vec::new();
        for _ in 0..count {
            let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n");
            statuses.push(gateway.send_request(&request).await.status());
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
    let (a, b) = (
        start_fixed_text_upstream("a").await,
        start_fixed_text_upstream("b").await,
    );
    let mut gateway = start_gateway(&catch_all_route_yaml("a", a.address));
    let restart = format!(
        "{}limits: {{max_keys: 4096}}\n",
        catch_all_route_yaml("b", b.address)
    );
    let error = gateway.reload(&restart).await.unwrap_err().to_string();
    assert_eq!(error, "changing `limits.max_keys` requires a restart");
    let unreadable =
        "access_log: {format: json, path: /dev/null/log}\nrules: [{name: r, by: ip, windows: [1/year]}]\n";
    let unreadable = format!("{}{unreadable}", catch_all_route_yaml("b", b.address));
    let error = gateway.reload(&unreadable).await.unwrap_err();
    assert!(matches!(error, ReloadError::AccessLog { .. }), "{error}");
    for _ in 0..2 {
        let answer = gateway.send_request(GET).await;
        assert_eq!((answer.status(), answer.body_text()), (200, "a"));
    }
    assert_eq!(b.connection_count(), 0);
}

#[tokio::test]
async fn a_request_in_flight_goes_on_by_the_configuration_that_it_began_with() {
    let (arrived, gate) = (Arc::<Notify>::default(), Arc::<Notify>::default());
    let slow = {
        let (arrived, gate) = (Arc::clone(&arrived), Arc::clone(&gate));
        MockUpstream::spawn(move |mut peer, _| {
            let (arrived, gate) = (Arc::clone(&arrived), Arc::clone(&gate));
            async move {
                peer.read_head().await;
                arrived.notify_one();
                gate.notified().await;
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nslow")
                    .await;
                // The pool of an upstream that is gone keeps no connection.
                assert!(peer.is_at_eof().await);
                arrived.notify_one();
            }
        })
        .await
    };
    let b = start_fixed_text_upstream("b").await;
    let mut gateway = start_gateway(&catch_all_route_yaml("slow", slow.address));
    let mut client = gateway.connect().await;
    client.send(GET).await;
    with_timeout(arrived.notified()).await;
    gateway
        .reload(&catch_all_route_yaml("b", b.address))
        .await
        .unwrap();
    assert_eq!(gateway.send_request(GET).await.body_text(), "b");
    gate.notify_one();
    assert_eq!(with_timeout(client.read_message()).await.body_text(), "slow");
    with_timeout(arrived.notified()).await;
    client.send(GET).await;
    assert_eq!(with_timeout(client.read_message()).await.body_text(), "b");
}

#[tokio::test]
async fn an_upstream_that_stays_keeps_its_connections() {
    let a = start_fixed_text_upstream("a").await;
    let mut gateway = start_gateway(&catch_all_route_yaml("a", a.address));
    assert_eq!(gateway.send_request(GET).await.body_text(), "a");
    let shorter = format!(
        "proxy:\n  body_timeout: 9s\n{}",
        catch_all_route_yaml("a", a.address)
    );
    gateway.reload(&shorter).await.unwrap();
    assert_eq!(gateway.send_request(GET).await.body_text(), "a");
    assert_eq!(a.connection_count(), 1);
}

#[tokio::test]
async fn after_a_year_of_deployments_exactly_the_current_names_have_series_and_none_was_reset() {
    let upstream = start_fixed_text_upstream("a").await;
    // The upstream named `lasting` gets new settings on every simulated day, and refuses connections.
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
    let mut gateway = start_gateway(&config(366));
    let mut client = gateway.connect().await;
    for day in 1..=365 {
        gateway.reload(&config(day)).await.unwrap();
        for path in ["new", "moving", "lasting"] {
            client
                .send(&format!("GET /{path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            with_timeout(client.read_message()).await;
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
        let costs = gateway.shared.metrics().costs.total_cost_by_rule().into_iter();
        assert_eq!(
            costs.map(|(rule, _)| rule).collect::<Vec<_>>(),
            [format!("cost{day}")]
        );
    }
}
