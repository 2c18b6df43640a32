//! One limit across several nodes, embedded and gateway.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use cluster_tests::cluster::await_peers;
use cluster_tests::host::ports;
use cluster_tests::http_client::{CLIENT_IDENTITY_HEADER, fetch};
use cluster_tests::{Client, Cluster, DEADLINE, Window, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tower::{Layer as _, ServiceExt as _};
use weir_embed::{Builder, Problem, RateLimiter};

use crate::layer::{build_layer, send_request};
use crate::{admits, generate_gossip_key, loopback_node_builder};

async fn wait_for_peers(limiter: &RateLimiter, count: usize) {
    wait_until("the peers are live", DEADLINE, async || {
        match limiter.live_peers() {
            live if live == count => Ok(()),
            live => Err(format!("{live} of {count}")),
        }
    })
    .await;
}

/// Starts `count` nodes that encrypt gossip and have the rule `r` with one `window`.
async fn start_cluster_with_rule(count: usize, mode: &str, window: &str) -> Vec<RateLimiter> {
    start_cluster(count, |builder| {
        let builder = builder.config(format!("sync: {{mode: {mode}}}"));
        builder.rule("r", "header:x-user", [window])
    })
    .await
}

/// Starts `count` nodes that encrypt gossip.
pub(crate) async fn start_cluster(count: usize, configure: impl Fn(Builder) -> Builder) -> Vec<RateLimiter> {
    let key = generate_gossip_key();
    let mut nodes = Vec::new();
    for index in 0..count {
        let builder = configure(loopback_node_builder(&format!("app-{index}")))
            .key(&key)
            .seeds(nodes.iter().map(RateLimiter::gossip_address));
        nodes.push(builder.start().await.unwrap());
    }
    for node in &nodes {
        wait_for_peers(node, count - 1).await;
    }
    nodes
}

#[tokio::test]
async fn three_copies_of_the_axum_example_admit_5_of_18() {
    let example = cluster_tests::binary::cargo_built_path("examples/axum_server");
    assert!(example.is_file(), "run `cargo build --example axum_server` first");
    let addresses = [(); 3].map(|()| ports::reserve_port());
    let seeds = addresses.map(|address| address.to_string());
    let mut copies = Vec::new();
    for (index, address) in seeds.iter().enumerate() {
        let mut command = Command::new(&example);
        command.args([&format!("app-{index}"), address, address, &seeds.join(",")]);
        copies.push(command.stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap());
    }
    for address in addresses {
        wait_until("the copy has two peers", DEADLINE, async || {
            let answer = fetch(address, "/peers")
                .await
                .map_err(|error| error.to_string())?;
            (answer.body == "2")
                .then_some(())
                .ok_or(format!("{:?}", answer.body))
        })
        .await;
    }
    // The limit is part of the example's code.
    Window::await_time_left(Duration::from_hours(1), Duration::from_secs(10)).await;

    let mut statuses = Vec::new();
    for address in addresses.into_iter().cycle().take(18) {
        statuses.push(fetch(address, "/").await.unwrap().status.as_u16());
    }
    let count = |wanted| statuses.iter().filter(|status| **status == wanted).count();
    assert_eq!((count(200), count(429)), (5, 13), "{statuses:?}");

    for (copy, signal) in copies.iter_mut().zip([Signal::INT, Signal::TERM]) {
        let pid = Pid::from_raw(copy.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
        let exit = tokio::time::timeout(DEADLINE, copy.wait()).await;
        assert!(exit.unwrap().unwrap().success());
    }
}

#[tokio::test]
async fn an_application_shares_a_limit_with_a_gateway_node() {
    let (cluster, limiter) = start_gateway_and_application().await;
    let gateway = &cluster.nodes[0];

    let (mut client, layer) = (Client::new("alice"), build_layer(&limiter, &["default"]));
    let mut admitted = Vec::new();
    for _ in 0..6 {
        admitted.push(client.get(gateway).await.status == 200);
        admitted.push(admits(&limiter, "default", "alice").await);
        admitted.push(
            send_request(&layer, &[(CLIENT_IDENTITY_HEADER, "alice")])
                .await
                .status()
                == 200,
        );
    }
    assert_eq!(
        admitted.iter().filter(|is_admitted| **is_admitted).count(),
        5,
        "{admitted:?}"
    );

    let peer = &gateway.fetch_admin_json("/v1/peers").await.unwrap()["peers"][0];
    assert_eq!(peer["config_matches"], true, "{peer}");
    assert!(
        peer["admin_address"].is_null() && peer["listen_address"].is_null(),
        "{peer}"
    );

    set_limits(&cluster, &limiter, &["50/year"], 50).await;

    limiter.shutdown().await.unwrap();
    await_peers(gateway, &[""; 0]).await;
}

#[tokio::test]
async fn a_simultaneous_burst_on_three_nodes_admits_exactly_the_limit() {
    let nodes = start_cluster_with_rule(3, "gossip", "20/year").await;
    let mut requests = JoinSet::new();
    for (index, limiter) in nodes.iter().cycle().take(120).cloned().enumerate() {
        requests.spawn(async move {
            match index % 2 {
                0 => admits(&limiter, "r", "alice").await,
                _ => {
                    send_request(&build_layer(&limiter, &["r"]), &[("x-user", "alice")])
                        .await
                        .status()
                        == 200
                }
            }
        });
    }
    let admitted = requests
        .join_all()
        .await
        .into_iter()
        .filter(|is_admitted| *is_admitted);
    let timeouts: u64 = nodes.iter().map(RateLimiter::lease_timeouts).sum();
    assert_eq!(admitted.count(), 20, "{timeouts} lease timeouts");
}

#[tokio::test]
async fn shutdown_delivers_counts_that_were_too_small_to_be_sent() {
    let nodes = start_cluster_with_rule(2, "gossip", "1000000/year").await;
    assert!(admits(&nodes[0], "r", "alice").await);
    nodes[0].shutdown().await.unwrap();
    assert_eq!(nodes[1].check("r", "alice").await.unwrap().remaining(), 999_998);
}

#[tokio::test]
async fn in_bounded_mode_one_node_can_spend_the_tokens_of_its_peer() {
    let nodes = start_cluster_with_rule(2, "bounded", "10/2s").await;
    // Nodes have tokens only for windows that start after they joined.
    wait_until("a window admits the whole limit", DEADLINE, async || {
        let window = Window::current(Duration::from_secs(2)).next();
        window.await_start().await;
        let mut admitted = 0;
        for _ in 0..15 {
            admitted += usize::from(admits(&nodes[0], "r", "alice").await);
        }
        assert!(
            admitted <= 10 || window.remaining_ms() == 0,
            "{admitted} admitted"
        );
        (admitted == 10)
            .then_some(())
            .ok_or(format!("{admitted} admitted"))
    })
    .await;
}

/// Returns the problems of `limiter` without lease timeouts, which a busy machine can cause at any time.
fn non_transient_problems(limiter: &RateLimiter) -> Vec<Problem> {
    let mut problems = limiter.problems();
    let of_busy_machine = [
        "burst-protection-timeouts",
        "burst-protection-stalled",
        "burst-protection-takeover",
    ];
    problems.retain(|problem| !of_busy_machine.contains(&problem.code()));
    problems
}

/// Starts a gateway node, and an application with the gateway's rule `default`.
async fn start_gateway_and_application() -> (Cluster, RateLimiter) {
    let cluster = Cluster::with_limit(5).node_count(1).start().await;
    let builder =
        loopback_node_builder("app").rule("default", &format!("header:{CLIENT_IDENTITY_HEADER}"), ["5/year"]);
    let limiter = builder
        .seeds([cluster.nodes[0].gossip_address()])
        .start()
        .await
        .unwrap();
    wait_for_peers(&limiter, 1).await;
    await_peers(&cluster.nodes[0], &["app"]).await;
    (cluster, limiter)
}

#[tokio::test]
async fn a_layer_bills_no_status_for_an_abandoned_request_and_keeps_its_hold() {
    let rules = "rules: [{name: r, by: all, windows: 2/year, report: true, hits: {statuses: 2xx}}]";
    let gateway = Cluster::with_limit(1).without_rate_limit().node_count(1);
    let cluster = gateway.config_yaml(rules).start().await;
    let builder = loopback_node_builder("app").config(rules);
    let limiter = builder
        .seeds([cluster.nodes[0].gossip_address()])
        .start()
        .await
        .unwrap();
    wait_for_peers(&limiter, 1).await;
    let layer = build_layer(&limiter, &["r"]);
    let called = Arc::new(Notify::new());
    let notifier = Arc::clone(&called);
    let hanging = tower::service_fn(move |_| {
        notifier.notify_one();
        std::future::pending::<Result<http::Response<String>, std::convert::Infallible>>()
    });
    tokio::select! {
        response = layer.layer(hanging).oneshot(http::Request::new(())) => panic!("{response:?}"),
        () = called.notified() => {}
    }
    for status in [200, 429] {
        assert_eq!(send_request(&layer, &[]).await.status(), status);
    }
    limiter.shutdown().await.unwrap();
    let page = cluster.nodes[0]
        .fetch_admin_json("/v1/usage?rule=r")
        .await
        .unwrap();
    assert_eq!(page["usage"][0]["used"], 1, "{page}");
}

/// Sets `limits` on the rule `default` through a gateway node, and waits until the application's decisions report `limit`.
async fn set_limits(cluster: &Cluster, limiter: &RateLimiter, limits: &[&str], limit: u64) {
    let admin = cluster.nodes[0].admin_address().to_string();
    let set =
        cluster_tests::binary::run_weir(&[&["limits", "set", "default", "--admin", &admin], limits].concat());
    assert!(set.status.success(), "{set:?}");
    let mut probes = 0;
    wait_until("the application has the new limit", DEADLINE, async || {
        probes += 1;
        match limiter
            .check("default", &format!("probe-{probes}"))
            .await
            .unwrap()
            .limit()
        {
            found if found == limit => Ok(()),
            found => Err(format!("its limit is {found}")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_concurrency_limit_that_is_set_at_runtime_is_reported_until_it_is_removed() {
    let (cluster, limiter) = start_gateway_and_application().await;
    let gateway = &cluster.nodes[0];
    let cases: [(&[&str], u64, &[&str]); 2] =
        [(&["20 concurrent"], 20, &["default"]), (&["50/year"], 50, &[])];
    for (limits, limit, unenforced) in cases {
        set_limits(&cluster, &limiter, limits, limit).await;
        let problems = unenforced
            .iter()
            .map(|rule| Problem::ConcurrencyNotEnforced(vec![(*rule).to_owned()]));
        assert_eq!(non_transient_problems(&limiter), problems.collect::<Vec<_>>());
        wait_until("the gateway reports the same", DEADLINE, async || {
            let status = gateway.fetch_admin_json("/v1/status").await?.to_string();
            let is_reported =
                status.contains("on app do not count toward the concurrency limit of rule default");
            (is_reported != unenforced.is_empty()).then_some(()).ok_or(status)
        })
        .await;
        let peers = gateway
            .fetch_metric("weir_peers_concurrency_not_enforced", "")
            .await;
        assert_eq!(peers, Ok(unenforced.len() as f64));
    }
}

#[tokio::test]
async fn requests_wait_in_a_queue_that_is_set_at_runtime() {
    let (cluster, limiter) = start_gateway_and_application().await;
    set_limits(&cluster, &limiter, &["5/second burst 1", "queue 10 for 20s"], 1).await;
    let layer = build_layer(&limiter, &["default"]);
    for _ in 0..2 {
        assert!(admits(&limiter, "default", "alice").await);
        assert_eq!(
            send_request(&layer, &[(CLIENT_IDENTITY_HEADER, "alice")])
                .await
                .status(),
            200
        );
    }
    assert_eq!(non_transient_problems(&limiter), []);
}
