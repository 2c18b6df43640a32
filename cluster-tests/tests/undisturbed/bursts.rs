//! Bursts on real nodes with default settings, counted by the upstream.

use std::net::SocketAddr;
use std::time::Duration;

use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::{Burst, Client, Cluster, DEADLINE, binary, wait_until};
use serde_json::Value;

use crate::SERIAL_TEST_LOCK;

/// Sends five bursts of `requests`, each from a new client, and asserts that each admits `expected`.
async fn assert_bursts_admit(cluster: &Cluster, nodes: &[SocketAddr], requests: usize, expected: u64) {
    let mut burst = Burst::connect(nodes, requests).await;
    let trial = async |identity: &str| {
        burst.send_on_all_connections(identity).await;
        match cluster.upstream.request_count(identity) {
            admitted if admitted == expected => Ok(()),
            admitted => Err(format!("{admitted} requests were admitted instead of {expected}")),
        }
    };
    cluster.run_trials("burst", 5, trial).await;
}

async fn set_gossip_round_trip(cluster: &Cluster, round_trip: Duration) {
    cluster.proxy().set_impairment(Impairment {
        latency: round_trip / 2,
        ..Impairment::default()
    });
    // Send requests from new clients. Each needs a lease, and the lease requests let the nodes measure the new round-trip
    // time.
    let mut burst = Burst::connect(&cluster.proxy_addresses(), cluster.nodes.len()).await;
    burst
        .flood(3 * cluster.nodes.len(), |number| format!("warm-up {number}"))
        .await;
}

#[tokio::test]
async fn a_burst_on_twelve_nodes_admits_the_limit_as_the_simulator_predicts() {
    let _alone = SERIAL_TEST_LOCK.lock().await;
    let cluster = Cluster::with_limit(100)
        .node_count(12)
        .worker_threads(1)
        .start()
        .await;
    assert_bursts_admit(&cluster, &cluster.proxy_addresses(), 400, 100).await;
    let flags = "sim --nodes 12 --limit 100/year --pattern burst --clients 1 --rate 400 --duration 1s --json";
    let simulated: Value =
        serde_json::from_slice(&binary::run_weir(&flags.split(' ').collect::<Vec<_>>()).stdout).unwrap();
    assert_eq!(simulated["admitted"], 100);
}

#[tokio::test]
async fn remaining_counts_down_across_nodes_that_ask_for_every_hit() {
    let _alone = SERIAL_TEST_LOCK.lock().await;
    let cluster = Cluster::with_limit(5)
        .node_count(7)
        .with_gossip_proxy(1)
        .worker_threads(1)
        .start()
        .await;
    set_gossip_round_trip(&cluster, Duration::from_millis(20)).await;
    // Shortly after nodes join, arbiters still recall the implicit leases of the smaller cluster.
    let mut burst = Burst::connect(&cluster.proxy_addresses(), cluster.nodes.len()).await;
    let mut round = 0;
    let before = wait_until("all arbiters assume seven nodes", DEADLINE, async || {
        let before = cluster.metric_sum("weir_lease_recalls_total", "").await;
        round += 1;
        burst.flood(42, |number| format!("probe {round} {number}")).await;
        match cluster.metric_sum("weir_lease_recalls_total", "").await {
            after if after == before => Ok(after),
            after => Err(format!("{} recalls", after - before)),
        }
    })
    .await;
    let mut client = Client::new("sequential");
    let mut answers = Vec::new();
    for node in cluster.nodes.iter().rev() {
        let answer = client.get(node).await;
        answers.push((answer.status.as_u16(), answer.remaining_hits().unwrap()));
    }
    assert_eq!(
        answers,
        [
            (200, 4),
            (200, 3),
            (200, 2),
            (200, 1),
            (200, 0),
            (429, 0),
            (429, 0)
        ]
    );
    assert_eq!(cluster.metric_sum("weir_lease_recalls_total", "").await, before);
}

#[tokio::test]
async fn expensive_requests_between_regions_fill_the_limit_once() {
    let _alone = SERIAL_TEST_LOCK.lock().await;
    let rules = "rules: [{name: costly, by: 'header:x-client', windows: [100/year], hits: 50}]";
    let cluster = Cluster::with_limit(1)
        .without_rate_limit()
        .config_yaml(rules)
        .node_count(5)
        .with_gossip_proxy(1)
        .start()
        .await;
    set_gossip_round_trip(&cluster, Duration::from_millis(160)).await;
    assert_bursts_admit(&cluster, &cluster.proxy_addresses(), 5, 2).await;
}

#[tokio::test]
async fn requests_are_served_exactly_while_the_arbiter_is_dead_and_not_yet_declared_so() {
    let _alone = SERIAL_TEST_LOCK.lock().await;
    let mut cluster = Cluster::with_limit(20).node_count(1).start().await;
    for _ in 0..3 {
        cluster.add_node();
    }
    cluster.await_formed().await;
    // Kill the oldest node.
    cluster.nodes[0].kill();
    assert_bursts_admit(&cluster, &cluster.proxy_addresses()[1..], 90, 20).await;
}

#[tokio::test]
async fn bounded_mode_waits_for_tokens_over_slow_links() {
    let _alone = SERIAL_TEST_LOCK.lock().await;
    let builder = Cluster::with_limit(10)
        .sync_mode("bounded")
        .rate_limit(10, "3s")
        .with_gossip_proxy(1);
    let cluster = builder
        .config_yaml("bounded: {skew: 200ms, min_roster: 3}")
        .start()
        .await;
    cluster.proxy().set_impairment(Impairment {
        latency: Duration::from_millis(30),
        ..Impairment::default()
    });
    wait_until("the round-trip time is measured", DEADLINE, async || {
        let sum = cluster.nodes[0]
            .fetch_metric("weir_peer_round_trip_seconds", "")
            .await?;
        if sum > 0.04 {
            Ok(())
        } else {
            Err(format!("{sum} s to both peers"))
        }
    })
    .await;
    let mut burst = Burst::connect(&cluster.proxy_addresses()[..1], 6).await;
    cluster
        .await_window_shares(Duration::from_secs(3), 1)
        .await
        .await_start()
        .await;
    burst.send_on_all_connections("page").await;
    assert_eq!(cluster.upstream.request_count("page"), 6);
}
