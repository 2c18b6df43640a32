//! In a healthy cluster, bounded mode admits nearly the whole limit and never more, regardless of which nodes receive the
//! requests.

use std::net::SocketAddr;
use std::time::Duration;

use cluster_tests::cluster::bounded::{
    RECOVERY_WINDOWS_MAX, assert_limit_used, bounded_cluster_builder, verified_admitted_count,
};
use cluster_tests::{Burst, Client, Cluster, Flood, Tally};
use hyper::StatusCode;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};

const WINDOW: Duration = Duration::from_secs(6);
const LIMIT: u64 = 100;

/// The number of requests to send. It is thirty times the limit, so that every node runs out of tokens.
const OFFERED_REQUEST_COUNT: usize = 3_000;

/// The burst begins in the first millisecond of the window, before any node has determined its share.
#[tokio::test]
async fn a_burst_at_the_start_of_a_window_over_all_nodes_is_admitted_up_to_the_limit() {
    let cluster = bounded_cluster_builder(LIMIT, WINDOW).start().await;
    let nodes = cluster.proxy_addresses();
    assert_flood_uses_limit(&cluster, LIMIT, "burst", nodes, 120, OFFERED_REQUEST_COUNT).await;
}

#[tokio::test]
async fn the_whole_limit_is_there_for_whoever_asks_one_node_only() {
    let cluster = bounded_cluster_builder(LIMIT, WINDOW).start().await;
    let one = cluster.proxy_addresses()[..1].to_vec();
    assert_flood_uses_limit(&cluster, LIMIT, "loyal", one, 6, OFFERED_REQUEST_COUNT).await;
}

/// Workers decide while the gossip thread applies the grants, which the simulator cannot show.
#[tokio::test]
async fn tokens_in_transfer_deny_no_client_within_its_limit() {
    let builder = Cluster::with_limit(3).rate_limit(3, "year").sync_mode("bounded");
    let builder = builder.config_yaml("bounded: {allow_long_windows: true, wait: 10s}");
    // The first node has the whole allowance, and the second gets the requests.
    let mut cluster = builder.node_count(1).start().await;
    cluster.add_node().await_ready().await;
    cluster.await_formed().await;
    let mut burst = Burst::connect(&cluster.proxy_addresses()[1..], 3).await;
    for client in (0..300).map(|number| format!("client-{number}")) {
        burst.send_on_all_connections(&client).await;
        assert_eq!(cluster.upstream.request_count(&client), 3, "{client}");
    }
}

/// The first node gets four of seven requests, the second two, the third one.
#[tokio::test]
async fn skewed_traffic_is_admitted_up_to_the_limit() {
    let cluster = bounded_cluster_builder(LIMIT, WINDOW).start().await;
    let [a, b, c] = cluster.proxy_addresses()[..] else {
        panic!("three nodes");
    };
    let skewed = vec![a, b, a, c, a, b, a];
    assert_flood_uses_limit(&cluster, LIMIT, "skewed", skewed, 14, OFFERED_REQUEST_COUNT).await;
}

/// Ten nodes admit the whole limit under three distributions of requests: uniform, Zipf, and all on one node.
#[tokio::test]
async fn ten_nodes_admit_the_whole_limit_however_requests_are_spread() {
    const LIMIT: u64 = 200;
    let cluster = bounded_cluster_builder(LIMIT, WINDOW)
        .node_count(10)
        .worker_threads(1)
        .args(&["--max-keys", "10000"])
        .start()
        .await;
    let even = cluster.proxy_addresses();
    let by_rank = even
        .iter()
        .enumerate()
        .flat_map(|(rank, node)| vec![*node; 10 / (rank + 1)]);
    let by_rank = by_rank.collect();
    let one = vec![even[9]];
    for (identity, nodes) in [("even", even), ("by rank", by_rank), ("one", one)] {
        assert_flood_uses_limit(&cluster, LIMIT, identity, nodes, 30, 4_000).await;
    }
}

/// With a limit of 5, two nodes hold two tokens each and the third holds one. A client can use all five through any of the
/// nodes.
#[tokio::test]
async fn a_limit_of_five_over_three_nodes_admits_exactly_five_whichever_nodes_are_asked() {
    let cluster = bounded_cluster_builder(5, WINDOW).start().await;
    let mut rng = StdRng::seed_from_u64(5);
    let in_turn: Vec<usize> = (0..15).map(|turn| turn % 3).collect();
    let at_random: Vec<usize> = (0..15).map(|_| rng.random_range(0..3)).collect();
    let orders = [
        in_turn,
        vec![0; 8],
        vec![1; 8],
        vec![2; 8],
        vec![2, 0, 0, 0, 0, 0, 1, 2, 0],
        at_random,
    ];
    let mut window = cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    for (number, order) in orders.into_iter().enumerate() {
        // Make sure that the window does not end while a client is sending.
        if window.remaining_ms() < window.length_ms / 2 {
            window = cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
        }
        let identity = format!("client {number}");
        let tally = send_in_node_order(&cluster, &identity, &order).await;
        let admitted = verified_admitted_count(&cluster, &identity, &tally, 5, window);
        assert_eq!(admitted, 5, "to {identity}, at nodes {order:?}");
    }
}

/// Once the whole limit has been used through one node, every node denies further requests.
#[tokio::test]
async fn what_was_spent_elsewhere_is_denied_everywhere() {
    let cluster = bounded_cluster_builder(5, WINDOW).start().await;
    let window = cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    let tally = send_in_node_order(&cluster, "client", &[0; 5]).await;
    assert_eq!(verified_admitted_count(&cluster, "client", &tally, 5, window), 5);
    let mut client = Client::new("client");
    for node in &cluster.nodes {
        let answer = client.get(node).await;
        assert_eq!(
            answer.window_start_ms(),
            Some(window.start_ms),
            "still the same window"
        );
        assert_eq!(
            answer.status,
            StatusCode::TOO_MANY_REQUESTS,
            "at node {}",
            node.id()
        );
    }
}

/// Sends `requests` requests over `clients` connections to `nodes`, beginning at the start of a window.
async fn assert_flood_uses_limit(
    cluster: &Cluster,
    limit: u64,
    identity: &str,
    nodes: Vec<SocketAddr>,
    clients: usize,
    requests: usize,
) {
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let flood = Flood::new(identity, nodes, window)
        .client_count(clients)
        .requests_max(requests);
    let tally = flood.run().await;
    assert_limit_used(cluster, identity, &tally, limit, window);
}

/// Sends one request to each node index in `order`, sequentially.
async fn send_in_node_order(cluster: &Cluster, identity: &str, order: &[usize]) -> Tally {
    let mut client = Client::new(identity);
    let mut tally = Tally::default();
    for &node in order {
        tally.record(&client.get(&cluster.nodes[node]).await);
    }
    tally
}
