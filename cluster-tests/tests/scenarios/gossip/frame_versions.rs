//! Nodes with an old frame version and nodes with the current version work together in one cluster.

use cluster_tests::{Client, Cluster, DEADLINE, wait_until};

#[tokio::test]
async fn old_and_new_frame_versions_keep_one_limit_until_the_last_old_node_is_gone() {
    let mut cluster = Cluster::with_limit(30).node_count(2).start().await;
    await_frame_version(&cluster, 3).await;
    // Simulate a node of the previous release.
    cluster.add_node_with_args(&["--frame-version", "1"]);
    cluster.await_formed().await;
    await_frame_version(&cluster, 1).await;

    let mut client = Client::new("client");
    let mixed = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 12)
        .await;
    assert_eq!(mixed.admitted(), 12);

    // Simulate a rolling update: replace the old node with one of the current version.
    cluster.nodes[2].terminate();
    assert!(cluster.nodes[2].await_exit().await.success());
    cluster.nodes.truncate(2);
    cluster.add_node();
    cluster.await_formed().await;
    await_frame_version(&cluster, 3).await;

    let rest = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 24)
        .await;
    assert_eq!((rest.admitted(), rest.denied()), (18, 6));
    for node in &cluster.nodes {
        let refused = node
            .fetch_metric("weir_replication_frames_total", "refused")
            .await;
        assert_eq!(refused.expect("/metrics answers"), 0.0, "at node {}", node.id());
    }
}

async fn await_frame_version(cluster: &Cluster, version: u64) {
    for node in &cluster.nodes {
        let what = format!("node {} sends frames of version {version}", node.id());
        wait_until(&what, DEADLINE, async || {
            let sent = node.fetch_admin_json("/v1/peers").await?["self"]["frame_version"].as_u64();
            if sent == Some(version) {
                Ok(())
            } else {
                Err(format!("it sends {sent:?}"))
            }
        })
        .await;
    }
}
