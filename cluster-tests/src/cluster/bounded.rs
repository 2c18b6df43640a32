//! Clusters in bounded mode, and the assertions on what they admit.

use std::time::Duration;

use super::builder::ClusterBuilder;
use crate::Cluster;
use crate::clients::tally::Tally;
use crate::host::clock::Window;

/// The maximum clock skew between members in these tests. It is short, because a starting node waits this long.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_millis(500);

/// The configuration of the nodes. Like a supervisor, the scenarios ensure that a process has exited before it is restarted.
/// Requests wait 100 times longer than the default for tokens from other nodes, so that the admitted count does not depend on
/// the machine's load.
const BOUNDED_CONFIG_YAML: &str = "bounded: {skew: 500ms, retire_on_restart: true, wait: 2s}\n";

/// The maximum number of windows until nodes that are not blocked have a share again.
pub const RECOVERY_WINDOWS_MAX: usize = 3;

/// Returns a builder for three nodes in bounded mode that admit `limit` requests per window of `length`, in whole seconds.
#[must_use]
pub fn bounded_cluster_builder(limit: u64, length: Duration) -> ClusterBuilder {
    Cluster::with_limit(limit)
        .sync_mode("bounded")
        .rate_limit(limit, &format!("{}s", length.as_secs()))
        .config_yaml(BOUNDED_CONFIG_YAML)
}

/// Checks the responses to `identity` against the limit and against the upstream's count. Returns the number of requests
/// admitted in `window`.
///
/// # Panics
/// More than `limit` were admitted in some window, a response was neither 200 nor 429, or the upstream's count does not match
/// the responses.
#[must_use]
pub fn verified_admitted_count(
    cluster: &Cluster,
    identity: &str,
    tally: &Tally,
    limit: u64,
    window: Window,
) -> u64 {
    println!("{identity}: {tally:?}");
    assert!(
        tally.unexpected_statuses().is_empty(),
        "unexpected statuses: {:?}",
        tally.unexpected_statuses()
    );
    for (start, count) in tally.counts_by_window_start() {
        assert!(
            count.admitted <= limit,
            "{} of {limit} were admitted to {identity} in the window that starts at {start}",
            count.admitted
        );
    }
    let known: u64 = tally
        .counts_by_window_start()
        .values()
        .map(|count| count.admitted)
        .sum();
    let received = cluster.upstream.request_count(identity);
    assert!(
        (known..=known + tally.unanswered_count()).contains(&received),
        "{known} requests of {identity} were answered with 200 and {} not at all, the upstream received {received}",
        tally.unanswered_count()
    );
    let only_this = tally
        .counts_by_window_start()
        .keys()
        .all(|start| *start == window.start_ms);
    assert!(
        !only_this || received <= limit,
        "{received} of {limit} requests of {identity} reached the upstream in one window"
    );
    tally
        .counts_by_window_start()
        .get(&window.start_ms)
        .map_or(0, |count| count.admitted)
}

/// Makes the checks of [`verified_admitted_count`], and asserts that no request was denied unless 99% of `limit` was admitted.
///
/// # Panics
/// One of these checks fails.
pub fn assert_limit_used(cluster: &Cluster, identity: &str, tally: &Tally, limit: u64, window: Window) {
    let _ = verified_admitted_count(cluster, identity, tally, limit, window);
    assert_admitted_or_none_denied(tally, window, (limit * 99).div_ceil(100));
}

/// Asserts that at least `expected` requests were admitted in `window`. A slow machine may send fewer than that, and then all of
/// them must have been admitted.
///
/// # Panics
/// Fewer were admitted although a request was denied, or no request was answered.
pub fn assert_admitted_or_none_denied(tally: &Tally, window: Window, expected: u64) {
    let count = tally.counts_by_window_start().get(&window.start_ms);
    let count = count.expect("a request was answered in the window");
    assert!(
        count.admitted >= expected || count.denied == 0,
        "fewer than {expected} were admitted: {count:?}"
    );
}
