//! A start that is paused, loses large datagrams or is cut short costs no counts, and is not taken for a crash.

use std::time::Duration;

use cluster_tests::clients::failover::is_ready;
use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::cluster::await_peers;
use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::{Cluster, DEADLINE, Node, binary, wait_until};

const LIMIT: u64 = 10;
const CLIENT: &str = "client";
/// Longer than `cluster.join_grace`, and than the wait for data from silent peers.
const FAULT_DURATION: Duration = Duration::from_secs(6);
const REPORTED_RULE: &str = "rules: [{name: plan, by: 'header:x-client', windows: 10/year, report: true}]\n";

async fn send_requests(node: &Node, count: u64) {
    let mut connection = RawConnection::open(node.proxy_address())
        .await
        .expect("the node listens");
    for _ in 0..count {
        connection.get("", CLIENT, "").await.expect("the node responds");
    }
}

async fn stop(node: &mut Node) {
    node.terminate();
    assert!(node.await_exit().await.success());
}

/// Waits until `node` has heard of a peer, which it does not yet see as live.
async fn await_first_handshake(node: &Node) {
    wait_until("the first handshake", DEADLINE, async || {
        let peers = node.fetch_admin_json("/v1/peers").await?;
        peers["peers"].get(0).map(drop).ok_or(peers.to_string())
    })
    .await;
}

fn delay_datagrams(cluster: &Cluster) {
    cluster.proxy().set_impairment(Impairment {
        latency: Duration::from_millis(50),
        ..Impairment::default()
    });
}

#[tokio::test]
async fn a_node_that_is_paused_before_it_meets_a_peer_still_waits_for_the_counts() {
    let mut cluster = Cluster::with_limit(LIMIT).with_gossip_proxy(1).start().await;
    send_requests(&cluster.nodes[0], LIMIT).await;
    stop(&mut cluster.nodes[2]).await;
    cluster.proxy().partition(&[cluster.nodes[2].gossip_address()]);
    cluster.nodes[2].start();
    let node = &cluster.nodes[2];
    wait_until("the node listens", DEADLINE, async || {
        node.fetch_admin_json("/v1/peers").await
    })
    .await;
    node.pause();
    cluster.proxy().partition(&[]);
    let resume = async {
        tokio::time::sleep(FAULT_DURATION).await;
        node.resume();
    };
    tokio::join!(send_requests(node, LIMIT), resume);
    assert_eq!(cluster.upstream.request_count(CLIENT), LIMIT);
}

#[tokio::test]
async fn a_node_that_gets_only_small_datagrams_waits_for_the_runtime_limits() {
    let builder = Cluster::with_limit(1)
        .without_rate_limit()
        .config_yaml(REPORTED_RULE);
    let mut cluster = builder.with_gossip_proxy(1).start().await;
    let command = ["limits", "set", "plan", "3/year"];
    let output = binary::run_weir_with_admin(cluster.nodes[0].admin_address(), &command).await;
    assert!(output.status.success(), "{output:?}");
    stop(&mut cluster.nodes[2]).await;
    cluster.proxy().limit_datagram_size(300);
    cluster.nodes[2].start();
    await_peers(&cluster.nodes[2], &["a", "b"]).await;
    tokio::time::sleep(FAULT_DURATION).await;
    assert!(!is_ready(cluster.nodes[2].admin_address()).await);
    cluster.proxy().limit_datagram_size(usize::MAX);
    send_requests(&cluster.nodes[2], LIMIT).await;
    assert_eq!(cluster.upstream.request_count(CLIENT), 3);
}

#[tokio::test]
async fn a_node_whose_peers_stay_silent_serves_and_logs_what_it_lacks() {
    let mut cluster = Cluster::with_limit(LIMIT).node_count(2).start().await;
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[0].start();
    cluster.nodes[0].await_ready().await;
    cluster.nodes[0]
        .await_log("counts, the sync mode and runtime limits, client records")
        .await;
}

#[tokio::test]
async fn a_stop_just_after_the_first_handshake_leaves_no_gap() {
    let builder = Cluster::with_limit(1)
        .without_rate_limit()
        .config_yaml(REPORTED_RULE);
    let mut cluster = builder.node_count(2).with_gossip_proxy(1).start().await;
    delay_datagrams(&cluster);
    for _ in 0..4 {
        let node = cluster.add_node();
        await_first_handshake(node).await;
        stop(node).await;
    }
    // By the time that this crash is reported, the earlier stops would be too.
    cluster.nodes[1].kill();
    let lost_nodes = wait_until("the crash is reported", DEADLINE, async || {
        let page = cluster.nodes[0].fetch_admin_json("/v1/usage?rule=plan").await?;
        let gaps = page["gaps"].as_array().into_iter().flatten();
        let lost = Vec::from_iter(
            gaps.filter(|gap| gap["cause"] == "node_lost")
                .map(|gap| gap["node"].clone()),
        );
        lost.contains(&"b".into()).then_some(lost).ok_or(page.to_string())
    })
    .await;
    assert_eq!(lost_nodes, ["b"]);
}

#[tokio::test]
async fn a_node_that_stops_just_after_meeting_its_only_peer_hands_off_its_counts() {
    let mut cluster = Cluster::with_limit(LIMIT)
        .node_count(1)
        .with_gossip_proxy(1)
        .start()
        .await;
    send_requests(&cluster.nodes[0], LIMIT).await;
    delay_datagrams(&cluster);
    cluster.add_node();
    await_first_handshake(&cluster.nodes[0]).await;
    stop(&mut cluster.nodes[0]).await;
    send_requests(&cluster.nodes[1], LIMIT).await;
    assert_eq!(cluster.upstream.request_count(CLIENT), LIMIT);
}
