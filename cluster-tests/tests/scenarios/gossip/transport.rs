//! Datagram sizes, fragmentation and packet loss between real processes.

use cluster_tests::cluster::await_peers;
use cluster_tests::gossip::proxy::ProxyStats;
use cluster_tests::{Client, Cluster};

/// The largest datagram size that all common network paths carry without fragmentation.
const UNFRAGMENTED_DATAGRAM_BYTES_MAX: usize = 1_200;

#[tokio::test]
async fn no_datagram_of_membership_or_counts_is_longer_than_1200_bytes() {
    let traffic = measure_node_join_traffic(&[]).await;
    assert!(
        traffic.datagram_bytes_peak <= UNFRAGMENTED_DATAGRAM_BYTES_MAX,
        "{traffic:?}"
    );
    // Counter rows filled the datagrams. Unencrypted datagrams are 36 bytes shorter than encrypted ones.
    assert!(
        traffic.datagram_bytes_peak > UNFRAGMENTED_DATAGRAM_BYTES_MAX * 3 / 4,
        "{traffic:?}"
    );
}

#[tokio::test]
async fn membership_goes_in_fragments_where_datagrams_are_set_smaller_than_what_it_says() {
    let traffic = measure_node_join_traffic(&["--datagram-bytes", "512"]).await;
    assert!(traffic.datagram_bytes_peak <= 512, "{traffic:?}");
    let [frames, messages, fragments] = traffic.datagrams_by_channel;
    assert!(frames > 100 && messages > 10 && fragments > 1, "{traffic:?}");
}

/// Returns the gossip traffic statistics after a seventh node joins six others. The new node must receive the full membership
/// and hundreds of counter rows.
async fn measure_node_join_traffic(args: &[&str]) -> ProxyStats {
    let mut cluster = Cluster::with_limit(10)
        .node_count(6)
        .with_gossip_proxy(1)
        .args(&["--epsilon", "0"])
        .args(args)
        .start()
        .await;
    for n in 0..300 {
        let mut client = Client::new(format!("client {n}"));
        assert_eq!(
            client.send_round_robin(&cluster.nodes[..1], 1).await.admitted(),
            1
        );
    }
    cluster.add_node();
    cluster.await_formed().await;
    cluster.await_hits_replicated("client 299").await;
    let traffic = cluster.proxy().stats();
    println!("{traffic:?}");
    traffic
}

#[tokio::test]
async fn counts_converge_exactly_over_a_lossy_wire_and_after_a_partition() {
    let mut cluster = Cluster::with_limit(100).with_gossip_proxy(2).start().await;
    cluster.proxy().set_loss(0.2);
    let mut client = Client::new("client");
    let lossy = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 30)
        .await;
    assert_eq!(lossy.admitted(), 30);

    let [a, b, c] = [0, 1, 2].map(|index| cluster.nodes[index].gossip_address());
    cluster.proxy().partition(&[c]);
    await_peers(&cluster.nodes[0], &["b"]).await;
    await_peers(&cluster.nodes[2], &[] as &[&str]).await;
    // 70 hits remain, and each side of the partition admits all 70.
    let near = client.send_round_robin(&cluster.nodes[..1], 80).await;
    let far = client.send_round_robin(&cluster.nodes[2..], 80).await;
    assert_eq!(
        (near.admitted(), far.admitted()),
        (70, 70),
        "each side counts on its own"
    );

    cluster.proxy().partition(&[]);
    cluster.await_formed().await;
    cluster.await_hits_replicated("client").await;
    let healed = client.send_round_robin(&cluster.nodes, 6).await;
    assert_eq!((healed.admitted(), healed.denied()), (0, 6));

    // Create a different partition, and restart a node while it is in place.
    cluster.proxy().partition(&[a, b]);
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    cluster.nodes[1].await_ready().await;
    let reborn = client.get(&cluster.nodes[1]).await;
    assert_eq!(
        reborn.remaining_hits(),
        Some(0),
        "it has learnt from its own side"
    );
    cluster.proxy().partition(&[]);
    cluster.await_formed().await;
    cluster.await_hits_replicated("client").await;

    let traffic = cluster.proxy().stats();
    println!("{traffic:?}");
    assert!(
        traffic.lost_datagrams > 50 && traffic.blocked_datagrams > 50,
        "{traffic:?}"
    );
}
