//! The results of a plan.

use std::time::Duration;

use serde::Serialize;
use weir_core::SyncMode;

use crate::plan::TrafficPattern;

/// The results of simulating a plan.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlanReport {
    /// The number of nodes.
    pub nodes: u16,
    /// The sync mode.
    pub mode: SyncMode,
    /// The distribution of requests over clients and time.
    pub pattern: TrafficPattern,
    /// The limit in hits: per window, the rate of a bucket, or the requests in flight.
    pub limit: u64,
    /// The limit's period, as in `1000/minute`; empty for a concurrency limit.
    pub period: String,
    /// The number of clients.
    pub clients: u32,
    /// Requests offered.
    pub offered: u64,
    /// Requests admitted.
    pub admitted: u64,
    /// The ratio of `admitted` to the number of requests that a single exact limiter would admit.
    pub ratio: f64,
    /// The most hits admitted for one client in one window, divided by the limit. For a limit without windows, this is the
    /// highest `ratio` of any single client.
    pub worst_ratio: f64,
    /// The time until every node knew of an admission. Only admissions in the last tenth of a client's limit are measured.
    /// `None` if no client got that close to its limit, or if nodes count independently.
    pub convergence_ms: Option<ConvergencePercentiles>,
    /// The bytes per second that each node sent to replicate counters during the traffic. This is encrypted UDP payload, and
    /// excludes membership gossip.
    pub bytes_per_node_per_second: f64,
    /// The datagrams that a node sent for its counters during the traffic.
    pub datagrams_per_node_per_second: f64,
    /// The datagrams that all nodes sent for their counters, divided by the requests offered.
    pub datagrams_per_request: f64,
    /// The waits for a lease or for tokens; `None` in local mode.
    pub waits: Option<WaitStats>,
    /// The random seed of the run.
    pub seed: u64,
}

/// A [`PlanReport`] with the results that are specific to token buckets and concurrency limits.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct PlanOutcome {
    /// The results for every kind of limit.
    #[serde(flatten)]
    pub report: PlanReport,
    /// The size of the token bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub burst: Option<u64>,
    /// For a concurrency limit, the most requests of one client in flight at the upstream.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upstream_peak: Option<usize>,
}

/// Statistics of the requests that waited for a lease in gossip mode, or for tokens in bounded mode.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct WaitStats {
    /// The fraction of admitted requests that waited.
    pub admitted_share: f64,
    /// The median wait of admitted requests that waited, in milliseconds; `None` if none did.
    pub p50_ms: Option<f64>,
    /// The 99th percentile wait of admitted requests that waited, in milliseconds.
    pub p99_ms: Option<f64>,
    /// Requests that were denied after they had waited.
    pub denied: u64,
}

/// Percentiles of the time until all nodes knew of an admission, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct ConvergencePercentiles {
    /// Median.
    pub p50: f64,
    /// 99th percentile.
    pub p99: f64,
    /// The number of admissions sampled.
    pub samples: usize,
}

pub(super) fn convergence_percentiles(mut times: Vec<Duration>) -> Option<ConvergencePercentiles> {
    times.sort_unstable();
    // Uses the nearest-rank method.
    let at = |percent: usize| {
        let rank = (times.len() * percent).div_ceil(100).max(1);
        let time = times.get(rank - 1)?;
        Some(rounded(time.as_secs_f64() * 1_000.0, 3))
    };
    Some(ConvergencePercentiles {
        p50: at(50)?,
        p99: at(99)?,
        samples: times.len(),
    })
}

pub(super) fn rounded(value: f64, digits: i32) -> f64 {
    let scale = 10_f64.powi(digits);
    (value * scale).round() / scale
}
