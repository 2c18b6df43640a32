//! Every node of a bounded cluster is replaced within one window, under load.

use std::time::Duration;

use cluster_tests::cluster::bounded::{
    RECOVERY_WINDOWS_MAX, bounded_cluster_builder, verified_admitted_count,
};
use cluster_tests::{DEADLINE, Flood, wait_until};

const WINDOW: Duration = Duration::from_secs(20);
const HIT_LIMIT: u64 = 500;

/// A departing node hands its tokens to its successor, and a restarted node gets tokens from its peers. The full limit is
/// therefore admitted, although no process runs for the whole window.
#[tokio::test]
async fn a_rolling_restart_within_one_window_neither_exceeds_the_limit_nor_loses_it() {
    let mut cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW).start().await;
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    // Spread three times the limit over the whole window, so that most tokens are still unspent when the nodes restart.
    let flood = Flood::new("rolling", cluster.proxy_addresses(), window)
        .client_count(12)
        .request_pause(Duration::from_millis(160));
    let load = tokio::spawn(flood.run());
    window.await_start().await;
    let before = await_admitted_count(&cluster.upstream, HIT_LIMIT / 50).await;
    for node in &mut cluster.nodes {
        node.terminate();
        assert!(node.await_exit().await.success());
        node.start();
        node.await_ready().await;
    }
    let during = cluster.upstream.request_count("rolling");
    let restarts_done = window.remaining_ms();
    let tally = load.await.expect("the load does not panic");
    let total = verified_admitted_count(&cluster, "rolling", &tally, HIT_LIMIT, window);
    println!(
        "admitted {before} before, {during} by the last return ({restarts_done} ms before the end), {total} in all"
    );
    assert!(restarts_done > 0, "the restarts took longer than the window");
    assert!(
        total >= HIT_LIMIT * 9 / 10,
        "most of the limit outlives its holders: {total} of {HIT_LIMIT}"
    );
    cluster.await_formed().await;
}

/// Waits until at least `enough` requests have been admitted, and returns the actual count.
async fn await_admitted_count(upstream: &cluster_tests::Upstream, enough: u64) -> u64 {
    wait_until("the load is under way", DEADLINE, async || {
        match upstream.request_count("rolling") {
            count if count >= enough => Ok(count),
            count => Err(format!("{count} admitted")),
        }
    })
    .await
}
