//! Bounded mode never admits more than the limit during crashes and network partitions.

use std::time::Duration;

use cluster_tests::cluster::await_peers;
use cluster_tests::cluster::bounded::{
    RECOVERY_WINDOWS_MAX, assert_admitted_or_none_denied, assert_limit_used, bounded_cluster_builder,
    verified_admitted_count,
};
use cluster_tests::{Cluster, DEADLINE, Flood, Tally, Window, wait_until};

const WINDOW: Duration = Duration::from_secs(6);
const HIT_LIMIT: u64 = 100;

/// The pause between a client's requests, which allows about twenty per second. With two clients per node, the limit is used up
/// in about a second, and within the window even on a busy machine.
const REQUEST_PAUSE: Duration = Duration::from_millis(48);

#[tokio::test]
async fn a_node_that_crashes_and_returns_in_mid_window_spends_nothing_twice() {
    let mut cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW).start().await;
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let load = tokio::spawn(build_flood(&cluster, "crash", window).run());
    await_admitted_count(&cluster, "crash", HIT_LIMIT / 3).await;
    cluster.nodes[2].kill();
    cluster.nodes[2].start();
    cluster.nodes[2].await_ready().await;
    let tally = load.await.expect("the load does not panic");
    // Only the tokens of the crashed node are lost.
    let _ = verified_admitted_count(&cluster, "crash", &tally, HIT_LIMIT, window);
    assert_admitted_or_none_denied(&tally, window, HIT_LIMIT * 6 / 10);

    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let tally = build_flood(&cluster, "afterwards", window).run().await;
    assert_limit_used(&cluster, "afterwards", &tally, HIT_LIMIT, window);
}

#[tokio::test]
async fn a_partition_of_two_and_one_admits_no_more_than_the_limit() {
    cluster_tests::require!(Namespaces);
    run_partition_scenario(3, &[&[0, 1], &[2]]).await;
}

#[tokio::test]
async fn a_partition_of_two_and_two_admits_no_more_than_the_limit() {
    cluster_tests::require!(Namespaces);
    run_partition_scenario(4, &[&[0, 1], &[2, 3]]).await;
}

/// Partitions the network in the middle of one window, and heals it in the middle of the next. Checks that every node soon has
/// a share again.
async fn run_partition_scenario(nodes: usize, islands: &[&[usize]]) {
    let cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW)
        .node_count(nodes)
        .on_hosts(nodes)
        .start()
        .await;
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let load = tokio::spawn(build_flood(&cluster, "cut", window).run());
    await_admitted_count(&cluster, "cut", HIT_LIMIT / 4).await;
    cluster.network().partition(islands);
    let tally = load.await.expect("the load does not panic");
    // Each side of the partition has clients that use up its tokens.
    assert_limit_used(&cluster, "cut", &tally, HIT_LIMIT, window);
    for island in islands {
        for &index in *island {
            let others = island.iter().filter(|other| **other != index);
            let others: Vec<&str> = others.map(|other| cluster.nodes[*other].id()).collect();
            await_peers(&cluster.nodes[index], &others).await;
        }
    }

    let window = window.next();
    let load = tokio::spawn(build_flood(&cluster, "healing", window).run());
    await_admitted_count(&cluster, "healing", HIT_LIMIT / 4).await;
    cluster.network().heal();
    let tally = load.await.expect("the load does not panic");
    let _ = verified_admitted_count(&cluster, "healing", &tally, HIT_LIMIT, window);

    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let tally: Tally = build_flood(&cluster, "healed", window).run().await;
    assert_limit_used(&cluster, "healed", &tally, HIT_LIMIT, window);
}

/// Builds a flood that sends several times the limit to all nodes until `window` is nearly over.
fn build_flood(cluster: &Cluster, identity: &str, window: Window) -> Flood {
    Flood::new(identity, cluster.proxy_addresses(), window).request_pause(REQUEST_PAUSE)
}

/// Waits until at least `admitted` requests of `identity` have been admitted.
async fn await_admitted_count(cluster: &Cluster, identity: &str, admitted: u64) {
    let what = format!("{admitted} requests of {identity} are admitted");
    wait_until(&what, DEADLINE, async || {
        match cluster.upstream.request_count(identity) {
            enough if enough >= admitted => Ok(()),
            few => Err(format!("{few} are")),
        }
    })
    .await;
}
