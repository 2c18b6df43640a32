//! Bounded mode with clocks that differ.

use std::time::Duration;

use cluster_tests::clients::tally::WindowCount;
use cluster_tests::cluster::bounded::{
    CLOCK_SKEW_MAX, RECOVERY_WINDOWS_MAX, bounded_cluster_builder, verified_admitted_count,
};
use cluster_tests::host::clock::skewed_clock_env;
use cluster_tests::{Cluster, DEADLINE, Flood, Tally, Window, wait_until};

const WINDOW: Duration = Duration::from_secs(6);
const HIT_LIMIT: u64 = 100;

#[tokio::test]
async fn clocks_that_differ_by_less_than_the_tolerated_skew_change_nothing() {
    cluster_tests::require!(FakeTime);
    let cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW)
        .environment(1, skewed_clock_env(0.2))
        .environment(2, skewed_clock_env(-0.2))
        .start()
        .await;
    let window = cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    let tally = flood_two_windows(&cluster, window).await;
    let _ = verified_admitted_count(&cluster, "client", &tally, HIT_LIMIT, window);
    let used = tally
        .counts_by_window_start()
        .values()
        .filter(|count| count.admitted * 100 >= HIT_LIMIT * 99);
    // A slow machine may not send enough requests for a denial.
    let total: WindowCount = tally.counts_by_window_start().values().copied().sum();
    assert!(
        used.count() >= 1 || (total.admitted > 0 && total.denied == 0),
        "no window was used up: {tally:?}"
    );
    await_clock_offset(&cluster, "b", 100..=300).await;
}

/// Bounded mode does not guarantee the limit when clock skew exceeds the tolerance. Even so, no node may fail, the skew must be
/// reported, and at most twice the limit may be admitted, as documented.
#[tokio::test]
async fn a_clock_beyond_the_tolerated_skew_is_seen_and_breaks_no_node() {
    cluster_tests::require!(FakeTime);
    let mut cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW)
        .environment(1, skewed_clock_env(2.0))
        .start()
        .await;
    let window = Window::current(WINDOW).next();
    let tally = flood_two_windows(&cluster, window).await;
    // Restart a node with a different clock offset. The startup wait protects against this only up to the tolerated skew.
    cluster.nodes[1].kill();
    cluster.nodes[1].set_environment(skewed_clock_env(-2.0));
    cluster.nodes[1].start();
    cluster.nodes[1].await_ready().await;
    let after = flood_two_windows(&cluster, Window::current(WINDOW).next()).await;
    for (start, count) in tally
        .counts_by_window_start()
        .iter()
        .chain(after.counts_by_window_start())
    {
        assert!(
            count.admitted <= 2 * HIT_LIMIT,
            "{} in the window at {start}",
            count.admitted
        );
    }
    for node in &mut cluster.nodes {
        assert!(
            node.is_running(),
            "node {} ended:\n{}",
            node.id(),
            node.read_log()
        );
    }
    let skew = i64::try_from(CLOCK_SKEW_MAX.as_millis()).expect("a short time");
    await_clock_offset(&cluster, "b", -3_000..=-skew).await;
}

/// Sends several times the limit throughout `window` and the following window, and returns the response counts.
async fn flood_two_windows(cluster: &Cluster, window: Window) -> Tally {
    let both = Window {
        length_ms: 2 * window.length_ms,
        ..window
    };
    Flood::new("client", cluster.proxy_addresses(), both)
        .request_pause(Duration::from_millis(16))
        .run()
        .await
}

async fn await_clock_offset(cluster: &Cluster, peer: &str, range: std::ops::RangeInclusive<i64>) {
    let what = format!("node a sees the clock of {peer}");
    wait_until(&what, DEADLINE, async || {
        let offsets = cluster.nodes[0].peer_clock_offsets_ms().await?;
        match offsets.iter().find(|(id, _)| id == peer) {
            Some((_, offset)) if range.contains(offset) => Ok(()),
            _ => Err(format!("{offsets:?}")),
        }
    })
    .await;
}
