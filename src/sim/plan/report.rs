//! The results of a plan.

use std::time::Duration;

use serde::Serialize;
use weir_core::SyncMode;

use crate::plan::Pattern;

/// What a plan came to.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlanReport {
    /// Nodes.
    pub nodes: u16,
    /// The sync mode.
    pub mode: SyncMode,
    /// How requests came.
    pub pattern: Pattern,
    /// The limit in hits: per window, the rate of a bucket, or the requests in flight.
    pub limit: u64,
    /// Its period, as in `1000/minute`; empty for a concurrency limit.
    pub period: String,
    /// Clients.
    pub clients: u32,
    /// Requests offered.
    pub offered: u64,
    /// Requests admitted.
    pub admitted: u64,
    /// `admitted` over what a single exact counter would have admitted of the same requests.
    pub ratio: f64,
    /// The most that one client got in one window, over the limit. Without windows, the highest `ratio` of a client.
    pub worst_ratio: f64,
    /// From an admission within the last tenth of its limit until every node knew of it; `None` where no
    /// client came so far, or nodes count alone.
    pub convergence_ms: Option<Convergence>,
    /// UDP payload that a node sent for its counters, sealed, while requests came. Membership's own gossip
    /// is not in it.
    pub bytes_per_node_per_second: f64,
    /// Datagrams that a node sent likewise.
    pub datagrams_per_node_per_second: f64,
    /// Datagrams that all nodes sent likewise, over the requests offered.
    pub datagrams_per_request: f64,
    /// The waits for a lease or for tokens; `None` in local mode.
    pub waits: Option<Waits>,
    /// The seed.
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

/// Requests that waited for a lease in gossip mode, or for tokens in bounded mode.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Waits {
    /// Of the requests admitted, the share that waited.
    pub admitted_share: f64,
    /// Median wait of those, in milliseconds; `None` where none did.
    pub p50_ms: Option<f64>,
    /// 99th percentile.
    pub p99_ms: Option<f64>,
    /// Requests that were denied after they had waited.
    pub denied: u64,
}

/// Percentiles in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Convergence {
    /// Median.
    pub p50: f64,
    /// 99th percentile.
    pub p99: f64,
    /// Admissions that were followed.
    pub samples: usize,
}

pub(super) fn percentiles(mut times: Vec<Duration>) -> Option<Convergence> {
    times.sort_unstable();
    // The nearest rank: the least time that so many of a hundred do not exceed.
    let at = |percent: usize| {
        let rank = (times.len() * percent).div_ceil(100).max(1);
        let time = times.get(rank - 1)?;
        Some(rounded(time.as_secs_f64() * 1_000.0, 3))
    };
    Some(Convergence {
        p50: at(50)?,
        p99: at(99)?,
        samples: times.len(),
    })
}

pub(super) fn rounded(value: f64, digits: i32) -> f64 {
    let scale = 10_f64.powi(digits);
    (value * scale).round() / scale
}
