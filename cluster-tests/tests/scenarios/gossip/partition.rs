//! A real network is partitioned and healed. This also tests the harness's partitions.

use cluster_tests::cluster::await_peers;
use cluster_tests::{Client, Cluster};

#[tokio::test]
async fn in_gossip_mode_each_side_of_a_cut_counts_alone_and_all_know_the_sum_when_it_heals() {
    cluster_tests::require!(Namespaces);
    let cluster = Cluster::with_limit(10).on_hosts(3).start().await;
    let mut client = Client::new("client");
    let before = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 4)
        .await;
    assert_eq!(before.admitted(), 4);

    cluster.network().partition(&[&[0, 1], &[2]]);
    await_peers(&cluster.nodes[0], &["b"]).await;
    await_peers(&cluster.nodes[1], &["a"]).await;
    await_peers(&cluster.nodes[2], &[] as &[&str]).await;
    let alone = client.send_round_robin(&cluster.nodes[2..], 8).await;
    assert_eq!((alone.admitted(), alone.denied()), (6, 2), "it knows of 4 before");
    let first = client.send_round_robin(&cluster.nodes[..1], 8).await;
    assert_eq!(
        (first.admitted(), first.denied()),
        (6, 2),
        "so does the other side"
    );

    cluster.network().heal();
    cluster.await_hits_replicated("client").await;
    assert_eq!(cluster.upstream.request_count("client"), 16);
    await_peers(&cluster.nodes[2], &["a", "b"]).await;
}
