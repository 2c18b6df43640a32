//! Recorded datagrams are replayed later by a sender without the gossip key.

use std::fs;

use cluster_tests::http_client::fetch;
use cluster_tests::{Client, Cluster, DEADLINE, Node, binary, wait_until};

/// The number of datagrams to send before waiting for the node to answer a health check, so that its receive buffer does not
/// overflow.
const DATAGRAMS_PER_BURST: usize = 20;

#[tokio::test]
async fn recorded_datagrams_revive_no_setting_and_no_node_after_restarts_and_a_change_of_the_key() {
    let keys = tempfile::NamedTempFile::new().expect("the temporary directory is writable");
    let [old, new] = [(); 2].map(|()| binary::run_weir(&["keygen"]).stdout);
    fs::write(keys.path(), &old).expect("the file is writable");
    let key_file = keys.path().to_str().expect("a plain path");
    let mut cluster = Cluster::with_limit(5)
        .with_gossip_proxy(21)
        .args(&["--gossip-key-file", key_file])
        .start()
        .await;

    // Make temporary runtime changes. Peers send them in full to a restarted node, so the recording will contain them.
    run_weir(&cluster.nodes[0], &["mode", "local"]).await;
    run_weir(&cluster.nodes[0], &["limits", "set", "default", "1000/year"]).await;
    cluster.proxy().start_recording();
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    cluster.await_formed().await;
    let tape = cluster.proxy().take_recorded();
    run_weir(&cluster.nodes[1], &["mode", "gossip"]).await;
    run_weir(&cluster.nodes[1], &["limits", "unset", "default"]).await;

    // Remove one node and restart the others. Keep the old key, so that the recorded datagrams can still be decrypted.
    fs::write(keys.path(), [new, old].concat()).expect("the file is writable");
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.truncate(2);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.await_formed().await;

    for burst in tape.chunks(DATAGRAMS_PER_BURST) {
        cluster.proxy().resend(burst).await;
        for node in &cluster.nodes {
            fetch(node.admin_address(), "/livez")
                .await
                .expect("the node answers");
        }
    }
    for node in &cluster.nodes {
        let told = tape
            .iter()
            .filter(|recorded| recorded.to == node.gossip_address())
            .count();
        assert!(told > 20, "{told} datagrams to node {}", node.id());
        // All replayed datagrams are rejected, except for a few handshake datagrams.
        wait_until("the recording is refused", DEADLINE, async || {
            let refused = node.fetch_metric("weir_gossip_dropped_total", "unproven").await?;
            let all = format!("{refused} of {told}");
            (refused >= told as f64 * 0.8).then_some(()).ok_or(all)
        })
        .await;
    }
    for node in &cluster.nodes {
        let peers = node
            .fetch_admin_json("/v1/peers")
            .await
            .expect("the admin API answers");
        assert_eq!(peers["self"]["mode"], "gossip", "at node {}", node.id());
        assert_eq!(peers["peers"].as_array().map(Vec::len), Some(1), "{peers}");
        let limits = node
            .fetch_admin_json("/v1/limits")
            .await
            .expect("the admin API answers");
        let windows = &limits["rules"][0]["windows"];
        assert_eq!(*windows, serde_json::json!(["5/year"]), "at node {}", node.id());
    }
    let mut client = Client::new("client");
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 12)
        .await;
    assert_eq!(tally.admitted(), 5);
}

/// Runs `weir` with `args` against `node`.
async fn run_weir(node: &Node, args: &[&str]) {
    let output = binary::run_weir_with_admin(node.admin_address(), args).await;
    assert!(output.status.success(), "{output:?}");
}
