//! Token buckets, concurrency limits, queues, bans and failed logins hold across three nodes.

#![expect(clippy::disallowed_methods, reason = "the pace of a queue is real time")]

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use cluster_tests::clients::probes::{self, BAN_RULE, take_exact_slots};
use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::upstream::RESPONSE_DELAY_HEADER;
use cluster_tests::{Cluster, DEADLINE, binary, wait_until};
use futures_util::future::join_all;

const ROUTE_NAME: &str = "api";

async fn start_cluster_with_rule(keys: &str, more: &str) -> Cluster {
    let config = probes::config_yaml_with_rules(&[(ROUTE_NAME, keys)]) + more;
    Cluster::with_limit(1)
        .without_rate_limit()
        .config_yaml(&config)
        .start()
        .await
}

/// Sends `requests` at once to `nodes` in turn, and returns how many got `status`. The others must get 429.
async fn count_status_in_burst(
    nodes: &[SocketAddr],
    identity: &str,
    headers: &str,
    requests: usize,
    status: u16,
) -> usize {
    let connections = nodes
        .iter()
        .cycle()
        .take(requests)
        .map(|node| RawConnection::open(*node));
    let connections = join_all(connections).await.into_iter();
    let statuses = connections.map(async |connection| connection?.get(ROUTE_NAME, identity, headers).await);
    let statuses: Result<Vec<_>, _> = join_all(statuses).await.into_iter().collect();
    let statuses = statuses.expect("every node responds");
    assert!(
        statuses.iter().all(|got| [status, 429].contains(got)),
        "{statuses:?}"
    );
    statuses.iter().filter(|got| **got == status).count()
}

fn ok_or_message(is_right: bool, seen: String) -> Result<(), String> {
    if is_right { Ok(()) } else { Err(seen) }
}

#[tokio::test]
async fn a_bucket_admits_its_burst_once_in_the_cluster() {
    let cluster = start_cluster_with_rule("rate: 1/hour, burst: 10", "").await;
    cluster
        .run_trials("bucket", 3, async |identity| {
            let admitted = count_status_in_burst(&cluster.proxy_addresses(), identity, "", 45, 200).await;
            ok_or_message(
                admitted == 10,
                format!("{admitted} of 45 requests were admitted instead of 10"),
            )
        })
        .await;
}

#[tokio::test]
async fn a_queue_paces_the_requests_of_all_nodes_to_one_rate() {
    let cluster = start_cluster_with_rule("rate: 20/second, burst: 1, queue: {wait: 25s}", "").await;
    cluster
        .run_trials("queue", 3, async |identity| {
            let began = Instant::now();
            assert_eq!(
                count_status_in_burst(&cluster.proxy_addresses(), identity, "", 12, 200).await,
                12
            );
            let took = began.elapsed();
            // Nodes read their clocks in whole milliseconds.
            ok_or_message(
                took >= Duration::from_millis(545),
                format!("12 requests took {took:?}, less than 11 intervals"),
            )
        })
        .await;
}

#[tokio::test]
async fn queued_requests_of_all_nodes_share_the_slots() {
    let cluster = start_cluster_with_rule("concurrent: 2, queue: {wait: 25s}", "").await;
    let slow = format!("{RESPONSE_DELAY_HEADER}: 50\r\n");
    cluster
        .run_trials("slots", 3, async |identity| {
            assert_eq!(
                count_status_in_burst(&cluster.proxy_addresses(), identity, &slow, 12, 200).await,
                12
            );
            let peak = cluster.upstream.peak_concurrency(identity);
            ok_or_message(
                peak == 2,
                format!("the upstream had {peak} requests at a time instead of 2"),
            )
        })
        .await;
}

#[tokio::test]
async fn a_websocket_holds_its_slot_until_it_closes_or_its_node_crashes() {
    let mut cluster = start_cluster_with_rule("concurrent: 4", "").await;
    let nodes = cluster.proxy_addresses();
    let take = async |what, nodes: &[SocketAddr], free| {
        wait_until(what, DEADLINE, async || {
            take_exact_slots(nodes, ROUTE_NAME, "client", free).await
        })
        .await
    };
    let mut on_first = take("the first node gets all slots", &nodes[..1], 4).await;
    take("the other nodes get none", &nodes[1..], 0).await;
    on_first.pop();
    let _on_second = take("a closed socket frees one slot", &nodes[1..2], 1).await;
    cluster.nodes[0].kill();
    take("only the slots of the crashed node return", &nodes[2..], 3).await;
}

#[tokio::test]
async fn a_ban_applies_on_all_nodes_and_survives_a_rolling_restart() {
    let mut cluster = start_cluster_with_rule(BAN_RULE, "").await;
    let nodes = cluster.proxy_addresses();
    assert_eq!(probes::is_banned(nodes[1], ROUTE_NAME, "client").await, Ok(false));
    probes::trigger_ban(nodes[1], ROUTE_NAME, "client").await.unwrap();
    let is_everywhere = async || probes::check_banned_on_all(&nodes, ROUTE_NAME, "client").await;
    wait_until("all nodes enforce the ban", DEADLINE, is_everywhere).await;
    for (index, &address) in nodes.iter().enumerate() {
        let node = &mut cluster.nodes[index];
        node.terminate();
        assert!(node.await_exit().await.success());
        node.start();
        cluster.await_formed().await;
        wait_until("the ban outlives the restart", DEADLINE, is_everywhere).await;
        assert_eq!(probes::is_banned(address, ROUTE_NAME, "other").await, Ok(false));
    }
}

#[tokio::test]
async fn concurrent_wrong_passwords_are_checked_exactly_up_to_the_limit() {
    // The configured hash is that of `ann:right`. The header `wrong` encodes `ann:wrong`.
    let users = "consumers: [{name: ann, basic: {ann: \
                 'sha256:c01741b0d59237e12cc6e56f511ff1eb6481b1f6643cd621d9d26dd43e427f78'}}]\n\
                 all_routes: {auth: {from: [basic]}}\n";
    let wrong = "authorization: Basic YW5uOndyb25n\r\n";
    let cluster = start_cluster_with_rule("windows: 5/year, hits: {statuses: [401]}", users).await;
    cluster
        .run_trials("login", 3, async |identity| {
            let checked = count_status_in_burst(&cluster.proxy_addresses(), identity, wrong, 45, 401).await;
            ok_or_message(
                checked == 5,
                format!("{checked} of 45 passwords were checked instead of 5"),
            )
        })
        .await;
}

#[tokio::test]
async fn a_live_switch_to_bounded_mode_is_refused_with_the_reason() {
    for (keys, reason) in [
        ("rate: 5/second", "divides an allowance per fixed window"),
        ("concurrent: 5", "cannot tell a crash from a partition"),
    ] {
        let cluster = start_cluster_with_rule(keys, "").await;
        let admin = cluster.nodes[2].admin_address().to_string();
        let output = binary::run_weir(&["mode", "bounded", "--admin", &admin]);
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && message.contains(reason), "{output:?}");
        for node in &cluster.nodes {
            assert_eq!(
                node.fetch_admin_json("/v1/peers").await.unwrap()["self"]["mode"],
                "gossip"
            );
        }
    }
}
