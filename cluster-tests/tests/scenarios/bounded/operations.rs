//! Operational scenarios in bounded mode: running one or two nodes, losing a node permanently, and scaling to zero and back.

use std::time::Duration;

use cluster_tests::cluster::bounded::{
    RECOVERY_WINDOWS_MAX, assert_limit_used, bounded_cluster_builder, verified_admitted_count,
};
use cluster_tests::{Client, Cluster, DEADLINE, Flood, Tally, Window, binary, wait_until};
use hyper::StatusCode;

const WINDOW: Duration = Duration::from_secs(6);
const HIT_LIMIT: u64 = 100;

/// A single node knows of no peer that could have spent tokens, so it need not wait for the hourly window to end.
#[tokio::test]
async fn a_single_node_serves_at_once_and_admits_exactly_the_limit() {
    let cluster = bounded_cluster_builder(5, WINDOW)
        .rate_limit(5, "hour")
        .node_count(1)
        .start()
        .await;
    let mut client = Client::new("client");
    let tally = client.send_round_robin(&cluster.nodes, 20).await;
    assert_eq!((tally.admitted(), tally.denied()), (5, 15));
    assert_eq!(cluster.upstream.request_count("client"), 5);
}

/// The share of a crashed node stays unused until an operator removes that node from the roster.
#[tokio::test]
async fn of_two_nodes_one_keeps_its_half_when_the_other_is_lost_and_has_all_once_that_is_forgotten() {
    let mut cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW)
        .node_count(2)
        .start()
        .await;
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let tally = flood_running_nodes(&cluster, "both", window).await;
    assert_limit_used(&cluster, "both", &tally, HIT_LIMIT, window);

    cluster.nodes[1].kill();
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let tally = flood_running_nodes(&cluster, "half", window).await;
    assert_limit_used(&cluster, "half", &tally, HIT_LIMIT / 2, window);

    run_weir_roster(&cluster, &["forget", "b"]).await;
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    // The lost node shares the windows that start within the skew after it was forgotten.
    let window = window.next();
    let tally = flood_running_nodes(&cluster, "all", window).await;
    assert_limit_used(&cluster, "all", &tally, HIT_LIMIT, window);
}

/// After all nodes restart, none knows how many tokens of the current window were spent. They therefore take shares only of
/// later windows.
#[tokio::test]
async fn a_cluster_that_is_scaled_to_zero_and_back_spends_no_window_twice() {
    const WINDOW: Duration = Duration::from_secs(10);
    let mut cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW).start().await;
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    window.await_start().await;
    let mut client = Client::new("client");
    let mut tally = client.send_round_robin(&cluster.nodes, 60).await;
    assert_eq!(tally.admitted(), 60);

    for node in &cluster.nodes {
        node.terminate();
    }
    for node in &mut cluster.nodes {
        assert!(node.await_exit().await.success());
    }
    for node in &mut cluster.nodes {
        node.start();
    }
    for node in &mut cluster.nodes {
        node.await_ready().await;
    }
    assert!(
        window.remaining_ms() > 0,
        "the window ended while the nodes were away"
    );
    tally.add(flood_running_nodes(&cluster, "client", window).await);
    let admitted = verified_admitted_count(&cluster, "client", &tally, HIT_LIMIT, window);
    assert!(admitted >= 60, "{admitted}");

    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let tally = flood_running_nodes(&cluster, "back", window).await;
    assert_limit_used(&cluster, "back", &tally, HIT_LIMIT, window);
}

/// While a crashed node may still hold tokens, a joining node has no share. It uses only tokens that other nodes grant to it.
#[tokio::test]
async fn a_joiner_beside_a_crashed_member_lives_on_grants_until_that_is_forgotten() {
    let mut cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW).start().await;
    cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    cluster.nodes[2].kill();
    cluster.add_node().await_ready().await;
    let window = Window::current(WINDOW).next();
    window.await_start().await;
    let mut client = Client::new("joiner's");
    let what = "the joiner serves by grants";
    wait_until(what, DEADLINE, async || {
        match client.get(&cluster.nodes[3]).await.status {
            StatusCode::OK => Ok(()),
            status => Err(status.to_string()),
        }
    })
    .await;
    let joiner = &cluster.nodes[3];
    assert!(
        joiner
            .check_has_token_share(Window::current(WINDOW))
            .await
            .is_err(),
        "beside a crashed member"
    );

    let status_tells = async |words: &str| {
        wait_until(words, DEADLINE, async || {
            let findings = cluster.nodes[0].fetch_admin_json("/v1/status").await?["findings"].to_string();
            findings.contains(words).then_some(()).ok_or(findings)
        })
        .await;
    };
    status_tells("`weir roster forget c`").await;
    run_weir_roster(&cluster, &["forget", "c"]).await;
    cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    status_tells("c is unreachable and was removed from the roster").await;
}

/// Runs `weir roster` with `args` against the first node.
async fn run_weir_roster(cluster: &Cluster, args: &'static [&'static str]) {
    let admin = cluster.nodes[0].admin_address().to_string();
    let command = move || binary::run_weir(&[&["roster"], args, &["--admin", &admin]].concat());
    let output = tokio::task::spawn_blocking(command)
        .await
        .expect("the command runs");
    assert!(output.status.success(), "weir roster {args:?}: {output:?}");
}

/// Sends several times the limit to the running nodes, and returns the response counts.
async fn flood_running_nodes(cluster: &Cluster, identity: &str, window: Window) -> Tally {
    let running = cluster.nodes.iter().filter(|node| node.is_started());
    let flood = Flood::new(
        identity,
        running.map(|node| node.proxy_address()).collect(),
        window,
    );
    flood.request_pause(Duration::from_millis(10)).run().await
}
