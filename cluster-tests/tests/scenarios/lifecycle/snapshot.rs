//! The counts of long windows survive a stop of all nodes.

use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::{Client, Cluster, DEADLINE, Node, binary, wait_until};

/// Starts three nodes that each write a separate snapshot to `folder` every second.
async fn start_cluster_with_snapshots(folder: &Path, mode: &'static str) -> Cluster {
    let mut builder = Cluster::with_limit(5)
        .sync_mode(mode)
        .config_yaml("limits: {snapshot: {interval: 1s}}\n");
    for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
        let file = snapshot_path(folder, name).display().to_string();
        builder = builder.environment(index, vec![("WEIR_SNAPSHOT".to_owned(), file)]);
    }
    builder.start().await
}

fn snapshot_path(folder: &Path, node: &str) -> PathBuf {
    folder.join(format!("{node}.counts"))
}

/// Waits until every node has begun a snapshot after this call, and finished it.
async fn await_fresh_snapshots(nodes: &[Node]) {
    for node in nodes {
        let written = async || {
            node.fetch_metric("weir_snapshots_total", "outcome=\"written\"")
                .await
        };
        let before = written().await.unwrap_or(0.0);
        wait_until("two more snapshots are written", DEADLINE, async || {
            let now = written().await?;
            (now >= before + 2.0)
                .then_some(())
                .ok_or_else(|| format!("{before}, then {now}"))
        })
        .await;
    }
}

#[tokio::test]
async fn a_quota_outlives_the_death_of_all_nodes_at_once_and_so_does_a_changed_limit() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = start_cluster_with_snapshots(folder.path(), "gossip").await;
    let mut client = Client::new("client");
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 3)
        .await;
    assert_eq!(tally.admitted(), 3);
    let admin = cluster.nodes[0].admin_address().to_string();
    let set = move || binary::run_weir(&["limits", "set", "default", "7/year", "--admin", &admin]);
    let set = tokio::task::spawn_blocking(set).await.unwrap();
    assert!(set.status.success(), "{set:?}");
    await_fresh_snapshots(&cluster.nodes).await;
    cluster.nodes.iter_mut().for_each(Node::kill);
    // Remove or corrupt two of the three snapshots. The third is enough to restore all nodes.
    fs::remove_file(snapshot_path(folder.path(), "a")).unwrap();
    let damaged = snapshot_path(folder.path(), "b");
    let mut bytes = fs::read(&damaged).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&damaged, bytes).unwrap();
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.await_formed().await;
    assert!(
        cluster.nodes[1]
            .read_log()
            .contains("failed to load the snapshot"),
        "{}",
        cluster.nodes[1].read_log()
    );
    cluster.await_hits_replicated("client").await;
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 9)
        .await;
    assert_eq!(tally.admitted(), 4, "7 less 3");
    assert_eq!(cluster.upstream.request_count("client"), 7);
}

#[tokio::test]
async fn a_billing_period_is_replicated_changed_reset_and_restored() {
    const LIMIT: &str = "4/year@America/Santiago";
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = start_cluster_with_snapshots(folder.path(), "gossip").await;
    let limits = async |node: &Node, args: &'static [&'static str]| {
        let admin = node.admin_address().to_string();
        let run = move || binary::run_weir(&[&["limits", "--admin", &admin], args].concat());
        let output = tokio::task::spawn_blocking(run).await.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    limits(&cluster.nodes[0], &["set", "default", LIMIT]).await;
    assert!(limits(&cluster.nodes[1], &["list"]).await.contains(LIMIT));
    let mut client = Client::new("client");
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 3)
        .await;
    assert_eq!(tally.admitted(), 3);
    await_fresh_snapshots(&cluster.nodes).await;
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.await_formed().await;
    cluster.await_hits_replicated("client").await;
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 6)
        .await;
    assert_eq!(tally.admitted(), 1);
    let reset = limits(&cluster.nodes[2], &["reset", "default", "client"]).await;
    assert_eq!(reset, format!("default: reset; 4 of {LIMIT} remaining\n"));
}

#[tokio::test]
async fn in_bounded_mode_a_billing_period_admits_exactly_its_limit() {
    // A node gets the tokens of the current period only if it starts alone. The other nodes request tokens from it.
    let mut cluster = Cluster::with_limit(9)
        .rate_limit(9, "year@Asia/Kathmandu")
        .node_count(1)
        .sync_mode("bounded")
        .config_yaml("bounded: {allow_long_windows: true, wait: 2s}\n")
        .start()
        .await;
    cluster.add_node();
    cluster.add_node();
    cluster.await_formed().await;
    let tally = Client::new("client")
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 15)
        .await;
    assert_eq!(tally.admitted(), 9);
}

#[tokio::test]
async fn a_stop_in_good_order_keeps_the_last_hit_and_in_local_mode_each_node_its_own() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = start_cluster_with_snapshots(folder.path(), "local").await;
    let mut client = Client::new("client");
    let tally = client.send_round_robin(&cluster.nodes, 12).await;
    assert_eq!(tally.admitted(), 12);
    cluster.nodes.iter().for_each(Node::terminate);
    for node in &mut cluster.nodes {
        assert!(node.await_exit().await.success());
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.await_formed().await;
    let tally = client.send_round_robin(&cluster.nodes, 9).await;
    assert_eq!(tally.admitted(), 3, "one more on each of three nodes");
}

#[tokio::test]
async fn in_bounded_mode_rights_that_were_spent_before_a_crash_stay_spent() {
    let folder = tempfile::tempdir().unwrap();
    let snapshot = snapshot_path(folder.path(), "a").display().to_string();
    let mut cluster = Cluster::with_limit(10)
        .node_count(1)
        .sync_mode("bounded")
        .config_yaml("limits: {snapshot: {interval: 1s}}\nbounded: {allow_long_windows: true}\n")
        .environment(0, vec![("WEIR_SNAPSHOT".to_owned(), snapshot)])
        .start()
        .await;
    let mut client = Client::new("client");
    // The third incarnation must restore the usage that the second one saved.
    for (asked, admitted) in [(6, 6), (2, 2), (5, 2)] {
        let tally = client.send_round_robin(&cluster.nodes, asked).await;
        assert_eq!(tally.admitted(), admitted);
        await_fresh_snapshots(&cluster.nodes).await;
        cluster.nodes[0].kill();
        cluster.nodes[0].start();
        cluster.nodes[0].await_ready().await;
    }
    assert_eq!(cluster.upstream.request_count("client"), 10);
}

#[tokio::test]
async fn a_node_does_not_start_where_its_snapshots_could_not_be_written() {
    let output = tokio::task::spawn_blocking(|| {
        let args = [
            "run",
            "--node-id",
            "a",
            "--upstream",
            "http://127.0.0.1:9",
            "--listen",
            "127.0.0.1:0",
        ];
        let more = [
            "--admin",
            "127.0.0.1:0",
            "--gossip",
            "127.0.0.1:0",
            "--snapshot",
            "/nowhere/at/all",
        ];
        binary::run_weir(&[&args[..], &more[..]].concat())
    });
    let output = output.await.unwrap();
    let message = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        !output.status.success() && message.contains("limits.snapshot.path"),
        "{message}"
    );
}
