//! Bursts on real nodes with default settings, counted by the upstream.

use std::net::SocketAddr;
use std::time::Duration;

use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::{Burst, Client, Cluster, DEADLINE, binary, wait_until};
use serde_json::Value;

use crate::ALONE;

/// Sends five bursts of `requests`, each from a new client, and asserts that each admits `expected`.
async fn admits(cluster: &Cluster, nodes: &[SocketAddr], requests: usize, expected: u64) {
    let mut burst = Burst::connect(nodes, requests).await;
    let trial = async |identity: &str| {
        burst.send(identity).await;
        match cluster.upstream.count(identity) {
            admitted if admitted == expected => Ok(()),
            admitted => Err(format!("{admitted} requests were admitted instead of {expected}")),
        }
    };
    cluster.run_trials("burst", 5, trial).await;
}

async fn set_round_trip(cluster: &Cluster, round_trip: Duration) {
    cluster.proxy().set_impairment(Impairment {
        latency: round_trip / 2,
        ..Impairment::default()
    });
    // Clients that each need a lease let the nodes measure the new round-trip time.
    let mut burst = Burst::connect(&cluster.addresses(), cluster.nodes.len()).await;
    burst
        .flood(3 * cluster.nodes.len(), |number| format!("warm-up {number}"))
        .await;
}

#[tokio::test]
async fn a_burst_on_twelve_nodes_admits_the_limit_as_the_simulator_predicts() {
    let _alone = ALONE.lock().await;
    let cluster = Cluster::with_limit(100).nodes(12).workers(1).start().await;
    admits(&cluster, &cluster.addresses(), 400, 100).await;
    let flags = "sim --nodes 12 --limit 100/year --pattern burst --clients 1 --rate 400 --duration 1s --json";
    let simulated: Value =
        serde_json::from_slice(&binary::run(&flags.split(' ').collect::<Vec<_>>()).stdout).unwrap();
    assert_eq!(simulated["admitted"], 100);
}

#[tokio::test]
async fn remaining_counts_down_across_nodes_that_ask_for_every_hit() {
    let _alone = ALONE.lock().await;
    let cluster = Cluster::with_limit(5)
        .nodes(7)
        .with_proxy(1)
        .workers(1)
        .start()
        .await;
    set_round_trip(&cluster, Duration::from_millis(20)).await;
    // Shortly after nodes join, arbiters still recall the implicit leases of the smaller cluster.
    let mut burst = Burst::connect(&cluster.addresses(), cluster.nodes.len()).await;
    let mut round = 0;
    let before = wait_until("all arbiters assume seven nodes", DEADLINE, async || {
        let before = cluster.metric("weir_lease_recalls_total", "").await;
        round += 1;
        burst.flood(42, |number| format!("probe {round} {number}")).await;
        match cluster.metric("weir_lease_recalls_total", "").await {
            after if after == before => Ok(after),
            after => Err(format!("{} recalls", after - before)),
        }
    })
    .await;
    let mut client = Client::new("sequential");
    let mut answers = Vec::new();
    for node in cluster.nodes.iter().rev() {
        let answer = client.get(node).await;
        answers.push((answer.status.as_u16(), answer.remaining().unwrap()));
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
    assert_eq!(cluster.metric("weir_lease_recalls_total", "").await, before);
}

#[tokio::test]
async fn expensive_requests_between_regions_fill_the_limit_once() {
    let _alone = ALONE.lock().await;
    let rules = "rules: [{name: costly, by: 'header:x-client', windows: [100/year], hits: 50}]";
    let cluster = Cluster::with_limit(1)
        .unlimited()
        .config(rules)
        .nodes(5)
        .with_proxy(1)
        .start()
        .await;
    set_round_trip(&cluster, Duration::from_millis(160)).await;
    admits(&cluster, &cluster.addresses(), 5, 2).await;
}

#[tokio::test]
async fn requests_are_served_exactly_while_the_arbiter_is_dead_and_not_yet_declared_so() {
    let _alone = ALONE.lock().await;
    let mut cluster = Cluster::with_limit(20).nodes(1).start().await;
    for _ in 0..3 {
        cluster.add_node();
    }
    cluster.await_formed().await;
    // The oldest node.
    cluster.nodes[0].kill();
    admits(&cluster, &cluster.addresses()[1..], 90, 20).await;
}

#[tokio::test]
async fn bounded_mode_waits_for_tokens_over_slow_links() {
    let _alone = ALONE.lock().await;
    let builder = Cluster::with_limit(10)
        .mode("bounded")
        .limit(10, "3s")
        .with_proxy(1);
    let cluster = builder
        .config("bounded: {skew: 200ms, min_roster: 3}")
        .start()
        .await;
    cluster.proxy().set_impairment(Impairment {
        latency: Duration::from_millis(30),
        ..Impairment::default()
    });
    wait_until("the round-trip time is measured", DEADLINE, async || {
        let sum = cluster.nodes[0]
            .metric("weir_peer_round_trip_seconds", "")
            .await?;
        if sum > 0.04 {
            Ok(())
        } else {
            Err(format!("{sum} s to both peers"))
        }
    })
    .await;
    let mut burst = Burst::connect(&cluster.addresses()[..1], 6).await;
    cluster
        .await_window_shares(Duration::from_secs(3), 1)
        .await
        .await_start()
        .await;
    burst.send("page").await;
    assert_eq!(cluster.upstream.count("page"), 6);
}
