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

/// Asserts that at least 99% of `limit` was admitted.
///
/// # Panics
/// Fewer requests were admitted.
pub fn assert_limit_used(admitted: u64, limit: u64) {
    assert!(
        admitted * 100 >= limit * 99,
        "only {admitted} of {limit} were admitted"
    );
}
