//! Whole nodes in one process, over loopback.

#[cfg(feature = "kubernetes")]
mod metrics_page;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, Response, StatusCode};
use http_body_util::Full;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use weir_admin::views::{LimitsView, NodeState, PeersView, RosterView};
use weir_auth::Consumer;
use weir_client::http::{Client, request};
use weir_config::{Config, HostInfo, Layer, Origin};

use super::*;

/// The timeout for a condition, which only a failing test reaches.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

fn block_on(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(test);
}

/// Returns the configuration of a node on free ports. `more` has additional flags of `weir run`, each with a value.
fn build_node_config(node: &str, upstream: SocketAddr, more: &[&str]) -> Config {
    let flag = |flag| Origin::Flag { flag, variable: "" };
    let mut layer = Layer::default();
    for (path, value) in [
        (&["node_id"][..], node),
        (&["admin", "listen"], "127.0.0.1:0"),
        (&["cluster", "gossip"], "127.0.0.1:0"),
        (&["proxy", "workers"], "1"),
    ] {
        layer.set(path, flag("tests"), value);
    }
    layer.set_list(&["listen"], &flag("--listen"), &["127.0.0.1:0".to_owned()]);
    layer.set_upstream(flag("--upstream"), &[format!("http://{upstream}")]);
    let (mut limit, mut by) = (None, None);
    for pair in more.as_chunks::<2>().0 {
        let value = pair[1];
        match pair[0] {
            "--limit" => limit = Some(value.to_owned()),
            "--limit-by" => by = Some((flag("--limit-by"), value)),
            "--seed" => layer.set_list(&["cluster", "seeds"], &flag("--seed"), &[value.to_owned()]),
            "--drain-delay" => layer.set(&["proxy", "drain_delay"], flag("--drain-delay"), value),
            "--join-grace" => layer.set(&["cluster", "join_grace"], flag("--join-grace"), value),
            other => panic!("{other} is no flag of these tests"),
        }
    }
    if let Some(limit) = limit {
        layer.set_rule((flag("--limit"), &[limit]), by);
    }
    Config::resolve(layer, &HostInfo::default()).unwrap()
}

/// An upstream that counts its requests, and delays each response until `gate` is notified.
#[derive(Default)]
struct MockUpstream {
    request_count: AtomicU64,
    request_arrived: Notify,
    response_gate: Option<Notify>,
}

impl MockUpstream {
    async fn start(self: &Arc<Self>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let upstream = Arc::clone(self);
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let upstream = Arc::clone(&upstream);
                let service = service_fn(move |_| {
                    let upstream = Arc::clone(&upstream);
                    async move { Ok::<_, Infallible>(upstream.answer().await) }
                });
                let serving = hyper::server::conn::http1::Builder::new();
                tokio::spawn(serving.serve_connection(TokioIo::new(stream), service));
            }
        });
        address
    }

    async fn answer(&self) -> Response<Full<Bytes>> {
        self.request_count.fetch_add(1, SeqCst);
        self.request_arrived.notify_one();
        if let Some(gate) = &self.response_gate {
            gate.notified().await;
        }
        Response::new(Full::from("answered"))
    }
}

async fn get_status(address: SocketAddr, path: &str) -> StatusCode {
    Client::new(&address.to_string())
        .unwrap()
        .get(path)
        .await
        .unwrap()
        .status
}

async fn get_json<T: serde::de::DeserializeOwned>(address: SocketAddr, path: &str) -> T {
    Client::new(&address.to_string())
        .unwrap()
        .get(path)
        .await
        .unwrap()
        .json()
        .unwrap()
}

/// Polls until `condition` is true, and panics after [`WAIT_TIMEOUT`].
async fn eventually(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let outcome = tokio::time::timeout(WAIT_TIMEOUT, polling).await;
    assert!(outcome.is_ok(), "not after {WAIT_TIMEOUT:?}: {description}");
}

async fn start_two_gateways(upstream: SocketAddr, limit: &str) -> (Gateway, Gateway) {
    let a = Gateway::start(build_node_config(
        "a",
        upstream,
        &["--limit", limit, "--limit-by", "all"],
    ))
    .await
    .unwrap();
    let seed = a.bound_addresses().gossip.to_string();
    let more = ["--limit", limit, "--limit-by", "all", "--seed", &seed];
    let b = Gateway::start(build_node_config("b", upstream, &more))
        .await
        .unwrap();
    for gateway in [&a, &b] {
        let admin = gateway.bound_addresses().admin;
        eventually("each node is ready and sees the other", async || {
            let peers: PeersView = get_json(admin, "/v1/peers").await;
            let live = peers.peers.iter().filter(|peer| peer.state == NodeState::Live);
            peers.this.ready && live.count() == 1
        })
        .await;
    }
    (a, b)
}

#[test]
fn two_gateways_keep_one_limit_and_show_how_it_was_used() {
    block_on(async {
        let upstream = Arc::new(MockUpstream::default());
        // A one-year window makes it unlikely that the window ends during the test.
        let (a, b) = start_two_gateways(upstream.start().await, "5/year").await;
        let nodes = [&a, &b].map(Gateway::bound_addresses);
        let mut statuses = Vec::new();
        for turn in 0..10 {
            statuses.push(get_status(nodes[turn % 2].listen[0], "/").await.as_u16());
            let admitted = statuses.iter().filter(|status| **status == 200).count() as u64;
            // The count always reaches the other node, but the delay depends on the scheduler.
            let other = nodes[(turn + 1) % 2].admin;
            eventually("the other node knows the count", async || {
                let limits: LimitsView = get_json(other, "/v1/limits").await;
                limits.limits.first().is_some_and(|limit| limit.total == admitted)
            })
            .await;
        }
        assert_eq!(statuses, [200, 200, 200, 200, 200, 429, 429, 429, 429, 429]);
        assert_eq!(upstream.request_count.load(SeqCst), 5);

        let limits: LimitsView = get_json(b.bound_addresses().admin, "/v1/limits").await;
        let [limit] = &limits.limits[..] else {
            panic!("one key was used, not {limits:?}")
        };
        assert_eq!(
            (limit.own, limit.peers, limit.total, limit.remaining),
            (2, 3, 5, Some(0))
        );
        let by_node: Vec<_> = limit
            .replicas
            .iter()
            .map(|(id, count)| (id.split('/').next(), count.admitted))
            .collect();
        assert_eq!(by_node, [(Some("a"), 3), (Some("b"), 2)]);

        let peers: PeersView = get_json(a.bound_addresses().admin, "/v1/peers").await;
        assert!(peers.peers[0].config_matches, "{peers:?}");
        assert_eq!(
            peers.peers[0].admin_address,
            Some(b.bound_addresses().admin.to_string())
        );
        let metrics = Client::new(&a.bound_addresses().admin.to_string())
            .unwrap()
            .get("/metrics")
            .await
            .unwrap();
        let text = String::from_utf8(metrics.body.to_vec()).unwrap();
        for line in [
            "weir_peers_live 1",
            "weir_decisions_total{rule=\"default\",mode=\"gossip\",outcome=\"admitted\"} 3",
            "weir_ready 1",
        ] {
            assert!(text.lines().any(|other| other == line), "no `{line}` in\n{text}");
        }
        assert_eq!(
            metrics_page::undocumented_metrics(&text),
            [""; 0],
            "not in docs/metrics.md"
        );
        b.stop().await;
        a.stop().await;
    });
}

#[test]
fn a_mode_set_at_one_gateway_comes_into_force_at_the_other() {
    block_on(async {
        let upstream = Arc::new(MockUpstream::default());
        let (a, b) = start_two_gateways(upstream.start().await, "1/year").await;
        let admin = a.bound_addresses().admin.to_string();
        let put = |mode| {
            request(
                Method::PUT,
                &admin,
                "/v1/mode",
                HeaderMap::new(),
                Bytes::from(mode),
            )
        };
        let refused = put("bounded").await.unwrap();
        assert_eq!(refused.status, StatusCode::CONFLICT);
        assert!(
            refused.excerpt().contains("bounded.allow_long_windows"),
            "{}",
            refused.excerpt()
        );
        assert_eq!(put("local").await.unwrap().status, StatusCode::OK);
        eventually("both nodes are in local mode", async || {
            let peers: PeersView = get_json(b.bound_addresses().admin, "/v1/peers").await;
            let modes = [peers.this.node.mode, peers.peers[0].mode];
            modes == [Some(weir_core::SyncMode::Local); 2]
        })
        .await;
        for gateway in [&a, &b] {
            let listen = gateway.bound_addresses().listen[0];
            assert_eq!(get_status(listen, "/").await, StatusCode::OK);
            assert_eq!(get_status(listen, "/").await, StatusCode::TOO_MANY_REQUESTS);
        }
        b.stop().await;
        a.stop().await;
    });
}

#[test]
fn a_stop_shows_at_readiness_and_waits_for_the_request_in_flight() {
    block_on(async {
        let upstream = Arc::new(MockUpstream {
            response_gate: Some(Notify::new()),
            ..MockUpstream::default()
        });
        let gateway = Gateway::start(build_node_config("a", upstream.start().await, &[]))
            .await
            .unwrap();
        let BoundAddresses { listen, admin, .. } = gateway.bound_addresses().clone();
        let in_flight = tokio::spawn(async move { get_status(listen[0], "/").await });
        upstream.request_arrived.notified().await;
        eventually("it is ready", async || {
            get_status(admin, "/readyz").await == StatusCode::OK
        })
        .await;

        let stopping = tokio::spawn(gateway.stop());
        eventually("readiness is gone", async || {
            get_status(admin, "/readyz").await == StatusCode::SERVICE_UNAVAILABLE
        })
        .await;
        assert_eq!(get_status(admin, "/livez").await, StatusCode::OK);
        assert!(!stopping.is_finished(), "the stop did not wait for the request");
        upstream.response_gate.as_ref().unwrap().notify_one();
        assert_eq!(in_flight.await.unwrap(), StatusCode::OK);
        stopping.await.unwrap();
        let after = Client::new(&admin.to_string()).unwrap().get("/livez").await;
        assert!(after.is_err(), "the admin API still answers after the stop");
    });
}

#[test]
fn a_node_that_retires_is_not_ready_and_serves_on() {
    block_on(async {
        let upstream = Arc::new(MockUpstream::default());
        let config = build_node_config("a", upstream.start().await, &["--drain-delay", "1h"]);
        let gateway = Gateway::start(config).await.unwrap();
        let BoundAddresses { listen, admin, .. } = gateway.bound_addresses().clone();
        let looking = async {
            eventually("readiness is gone", async || {
                get_status(admin, "/readyz").await == StatusCode::SERVICE_UNAVAILABLE
            })
            .await;
            for _ in 0..3 {
                assert_eq!(get_status(listen[0], "/").await, StatusCode::OK);
            }
        };
        tokio::select! {
            () = gateway.begin_drain() => panic!("that was no hour"),
            () = looking => {}
        }
        gateway.stop().await;
    });
}

#[test]
fn after_a_reload_a_node_and_its_peers_say_where_it_listens_then() {
    block_on(async {
        let upstream = Arc::new(MockUpstream::default());
        let target = upstream.start().await;
        let (mut a, b) = start_two_gateways(target, "100/year").await;
        let former = a.bound_addresses().listen[0];
        let mut two = build_node_config("a", target, &["--limit", "100/year", "--limit-by", "all"]);
        two.listen = ["127.0.0.1:0", "127.0.0.1:0"]
            .map(|any| any.parse::<SocketAddr>().unwrap().into())
            .to_vec();
        let mut none = two.clone();
        none.listen.clear();
        let BoundAddresses { admin, .. } = a.bound_addresses().clone();
        for config in [two, none] {
            let count = config.listen.len();
            let load: ConfigLoader = Arc::new(move |_| Ok(config.clone()));
            assert!(a.reload(&load).await);
            let listen = a.bound_addresses().listen.clone();
            assert_eq!(listen.len(), count);
            for address in &listen {
                assert_eq!(get_status(*address, "/").await, StatusCode::OK);
            }
            let shown: serde_json::Value = get_json(admin, "/v1/config").await;
            assert_eq!(shown["listen"], serde_json::json!(listen));
            let first = listen.first().map(ToString::to_string);
            eventually("the peer knows", async || {
                let view: PeersView = get_json(b.bound_addresses().admin, "/v1/peers").await;
                view.peers[0].listen_address == first
            })
            .await;
            assert_eq!(get_status(admin, "/readyz").await, StatusCode::OK);
        }
        eventually("nobody listens there any more", async || {
            tokio::net::TcpStream::connect(former).await.is_err()
        })
        .await;
        tokio::join!(a.stop(), b.stop());
    });
}

#[test]
fn an_address_in_use_is_named_and_leaves_nothing_running() {
    block_on(async {
        let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let taken_udp = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let tcp = taken.local_addr().unwrap().to_string();
        let udp = taken_udp.local_addr().unwrap().to_string();
        for (flag, address) in [("--listen", &tcp), ("--admin", &tcp), ("--gossip", &udp)] {
            let mut config = build_node_config("a", "127.0.0.1:9".parse().unwrap(), &[]);
            let address: SocketAddr = address.parse().unwrap();
            match flag {
                "--listen" => config.listen = vec![address.into()],
                "--admin" => config.admin.listen = address,
                _ => config.cluster.gossip = address,
            }
            let Err(error) = Gateway::start(config).await else {
                panic!("{flag} {address} was bound twice")
            };
            let message = format!("{error:#}");
            assert!(message.contains(&address.to_string()), "{flag}: {message}");
        }
    });
}

#[test]
fn a_lone_gateway_in_bounded_mode_has_the_whole_limit_and_says_so() {
    block_on(async {
        let upstream = Arc::new(MockUpstream::default());
        let mut config = build_node_config("a", upstream.start().await, &["--limit", "5/year"]);
        config.limits.rules[0].mode = Some(weir_core::SyncMode::Bounded);
        config.cluster.join_grace = Duration::from_millis(100);
        let gateway = Gateway::start(config).await.unwrap();
        let BoundAddresses { listen, admin, .. } = gateway.bound_addresses().clone();
        let roster = async || get_json::<RosterView>(admin, "/v1/roster").await;
        eventually("it has its share", async || {
            roster().await.shares.iter().any(|share| share.members == Some(1))
        })
        .await;
        let mut statuses = Vec::new();
        for _ in 0..8 {
            statuses.push(get_status(listen[0], "/").await.as_u16());
        }
        assert_eq!(statuses, [200, 200, 200, 200, 200, 429, 429, 429]);
        assert_eq!(upstream.request_count.load(SeqCst), 5);
        let roster = roster().await;
        assert!(roster.bounded && roster.members.len() == 1, "{roster:?}");
        let admin = admin.to_string();
        let forget = request(
            Method::POST,
            &admin,
            "/v1/roster/forget",
            HeaderMap::new(),
            Bytes::from("{\"node\":\"a\"}"),
        );
        assert_eq!(forget.await.unwrap().status, StatusCode::CONFLICT);
        gateway.stop().await;
    });
}

#[test]
fn the_tokens_of_a_stopped_gateway_are_spent_by_its_successor_within_the_same_window() {
    block_on(async {
        let upstream = Arc::new(MockUpstream::default());
        let target = upstream.start().await;
        let bounded = |node, more: &[&str]| {
            let limits = ["--limit", "5/year", "--limit-by", "all"];
            let mut config = build_node_config(node, target, &[&limits, more].concat());
            config.limits.rules[0].mode = Some(weir_core::SyncMode::Bounded);
            // Add a rule with short windows, so that a joining node soon becomes active and can inherit tokens.
            let mut short = config.limits.rules[0].clone();
            short.name = "short".to_owned();
            short.windows = std::iter::once("1000/second".parse().unwrap()).collect();
            config.limits.rules.push(short);
            config.bounded.skew = Duration::from_millis(50);
            config
        };
        let a = Gateway::start(bounded("a", &["--join-grace", "0s"]))
            .await
            .unwrap();
        let shared_by = async |gateway: &Gateway, period: &str| {
            let roster: RosterView = get_json(gateway.bound_addresses().admin, "/v1/roster").await;
            let share = roster.shares.iter().find(|share| share.period == period);
            share.and_then(|share| share.members)
        };
        eventually("the founder has the year", async || {
            shared_by(&a, "year").await == Some(1)
        })
        .await;
        let seed = a.bound_addresses().gossip.to_string();
        let b = Gateway::start(bounded("b", &["--seed", &seed])).await.unwrap();
        eventually("both share seconds", async || {
            shared_by(&a, "second").await == Some(2) && shared_by(&b, "second").await == Some(2)
        })
        .await;
        assert_eq!(shared_by(&b, "year").await, None, "it joined within it");
        eventually("the joiner has learned the counts", async || {
            get_status(b.bound_addresses().admin, "/readyz").await == StatusCode::OK
        })
        .await;
        for _ in 0..2 {
            assert_eq!(
                get_status(a.bound_addresses().listen[0], "/").await,
                StatusCode::OK
            );
        }
        a.stop().await;
        let roster: RosterView = get_json(b.bound_addresses().admin, "/v1/roster").await;
        assert!(
            roster.inherited.iter().any(|replica| replica.starts_with("a/")),
            "{roster:?}"
        );
        let mut statuses = Vec::new();
        for _ in 0..6 {
            statuses.push(get_status(b.bound_addresses().listen[0], "/").await.as_u16());
        }
        assert_eq!(statuses, [200, 200, 200, 429, 429, 429]);
        assert_eq!(upstream.request_count.load(SeqCst), 5);
        b.stop().await;
    });
}

#[test]
fn the_rate_limit_service_of_a_gateway_follows_its_configuration_and_is_measured() {
    let yaml = |limit: &str| {
        let text = format!(
            "node_id: a\nlisten: 127.0.0.1:0\nadmin: {{listen: 127.0.0.1:0}}\ncluster: {{gossip: 127.0.0.1:0}}\n\
             proxy: {{workers: 1}}\nratelimit:\n  listen: 127.0.0.1:0\n  domains:\n    - domain: edge\n      \
             descriptors: [{{key: k, windows: [{limit}]}}]\n"
        );
        Config::from_yaml("w.yaml", &text)
    };
    block_on(async {
        let mut gateway = Gateway::start(yaml("1/year").unwrap()).await.unwrap();
        let service = gateway.bound_addresses().ratelimit.unwrap();
        assert!(
            banner::listening_line(&gateway.config.load(), gateway.bound_addresses())
                .contains(&format!(", ratelimit {service}, mode"))
        );
        let question = "/v1/check?domain=edge&entry=k:v";
        assert_eq!(get_status(service, question).await, StatusCode::OK);
        assert_eq!(get_status(service, question).await, StatusCode::TOO_MANY_REQUESTS);
        // The proxy has no routes, and calls to the rate limit service do not count as proxied requests.
        let listen = gateway.bound_addresses().listen[0];
        assert_eq!(get_status(listen, "/").await, StatusCode::NOT_FOUND);
        let load: ConfigLoader = Arc::new(move |_| yaml("2/year"));
        assert!(gateway.reload(&load).await);
        assert_eq!(get_status(service, question).await, StatusCode::OK);
        assert_eq!(get_status(service, question).await, StatusCode::TOO_MANY_REQUESTS);
        let admin = gateway.bound_addresses().admin;
        let limits: LimitsView = get_json(admin, "/v1/limits").await;
        let shown = &limits.limits[0];
        let said = (
            shown.rule.as_deref(),
            shown.by.as_deref(),
            shown.name.as_deref(),
            shown.total,
        );
        assert_eq!(said, (Some("edge/k"), Some("descriptor"), Some("k=v"), 2));
        let metrics = Client::new(&admin.to_string())
            .unwrap()
            .get("/metrics")
            .await
            .unwrap();
        let text = String::from_utf8_lossy(&metrics.body).into_owned();
        for outcome in ["admitted", "denied"] {
            let line = format!("weir_ratelimit_requests_total{{api=\"check\",outcome=\"{outcome}\"}} 2");
            assert!(text.contains(&line), "{line}");
        }
        gateway.stop().await;
        assert!(tokio::net::TcpStream::connect(service).await.is_err());
    });
}

/// Returns the CPU time that this thread has used.
fn thread_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).unwrap()
}

#[test]
fn a_reload_takes_less_of_the_thread_of_the_admin_api_than_one_copy_of_all_consumers() {
    let mut config = build_node_config("a", "127.0.0.1:9".parse().unwrap(), &[]);
    let consumer = |number: u32| Consumer {
        name: format!("c{number}"),
        id: None,
        custom_id: None,
        groups: Vec::new(),
        credentials: Vec::new(),
        issuers: Vec::new(),
    };
    config.consumers = Arc::new((0..100_000).map(consumer).collect());
    let begun = thread_cpu_time();
    drop(config.consumers.to_vec());
    let copy = thread_cpu_time() - begun;
    // Copy the consumers, so that each configuration generation frees a separate list, as when it is loaded from a file.
    let unshared = move || Config {
        consumers: config.consumers.to_vec().into(),
        ..config.clone()
    };
    block_on(async {
        let mut gateway = Gateway::start(unshared()).await.unwrap();
        let load: ConfigLoader = Arc::new(move |_| Ok(unshared()));
        let begun = thread_cpu_time();
        assert!(gateway.reload(&load).await);
        let spent = thread_cpu_time() - begun;
        assert!(spent < copy, "{spent:?}, and a copy takes {copy:?}");
        gateway.stop().await;
    });
}
