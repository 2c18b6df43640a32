//! Degraded burst protection is reported, with the affected peers.

use std::time::Duration;

use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::{Cluster, DEADLINE, Node, wait_until};

/// Waits for a finding of `weir status` on `node` whose problem contains `text`.
async fn await_status_finding(node: &Node, reason: &str, text: &str) {
    let code = format!("burst-protection-{reason}");
    wait_until(&format!("the status has {code}"), DEADLINE, async || {
        let status = node.fetch_admin_json("/v1/status").await?;
        let mut findings = status["findings"].as_array().into_iter().flatten();
        let is_found = findings.any(|found| {
            found["code"] == *code
                && found["problem"]
                    .as_str()
                    .is_some_and(|problem| problem.contains(text))
        });
        if is_found { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

async fn await_degraded_link_count(node: &Node, label: &str, expected: f64) {
    wait_until("the metric follows", DEADLINE, async || {
        let links = node.fetch_metric("weir_burst_protection_degraded", label).await?;
        if links == expected {
            Ok(())
        } else {
            Err(format!("it is {links}"))
        }
    })
    .await;
}

#[tokio::test]
async fn one_blocked_link_is_reported_by_every_node_until_it_is_open_again() {
    let cluster = Cluster::with_limit(10).with_gossip_proxy(1).start().await;
    cluster
        .proxy()
        .block_link(Some([0, 1].map(|node| cluster.nodes[node].gossip_address())));
    await_status_finding(&cluster.nodes[2], "unreachable", "a cannot reach b").await;
    await_degraded_link_count(&cluster.nodes[1], r#"peer="a",reason="unreachable""#, 1.0).await;
    cluster.proxy().block_link(None);
    await_degraded_link_count(&cluster.nodes[1], "", 0.0).await;
}

#[tokio::test]
async fn dropped_large_datagrams_are_reported() {
    let cluster = Cluster::with_limit(10)
        .node_count(2)
        .with_gossip_proxy(1)
        .start()
        .await;
    cluster.proxy().limit_datagram_size(1_000);
    await_status_finding(&cluster.nodes[0], "large-datagrams-dropped", "from a to b").await;
}

#[tokio::test]
async fn a_wait_below_the_round_trip_time_is_reported() {
    let cluster = Cluster::with_limit(10)
        .node_count(2)
        .with_gossip_proxy(1)
        .args(&["--confirmation-wait", "50ms"])
        .start()
        .await;
    cluster.proxy().set_impairment(Impairment {
        latency: Duration::from_millis(80),
        ..Impairment::default()
    });
    await_status_finding(
        &cluster.nodes[0],
        "wait-too-short",
        "on a is shorter than 2.5 round trips to b",
    )
    .await;
}

#[tokio::test]
async fn a_peer_without_leases_is_reported_and_gets_no_lease_frames() {
    let mut cluster = Cluster::with_limit(10).node_count(2).start().await;
    cluster.add_node_with_args(&["--frame-version", "4"]);
    cluster.await_formed().await;
    await_status_finding(
        &cluster.nodes[2],
        "old-frame-version",
        "a, b cannot exchange leases with c",
    )
    .await;
    let measured = async |peer| {
        cluster.nodes[0]
            .fetch_metric("weir_peer_round_trip_seconds", peer)
            .await
            .unwrap()
    };
    assert!(measured(r#"peer="b""#).await > 0.0 && measured(r#"peer="c""#).await == 0.0);
}
