//! Metrics that warn of an overridden sync mode, of clients near their limit, and of unenforced concurrency limits.

use weir_admin::audit::PeakLimitUsage;
use weir_telemetry::metrics::{Metric, gauge};

/// The values of these metrics for one scrape.
pub(crate) struct LimitStats {
    /// Whether the active sync mode was set at runtime and differs from the configured one.
    pub(crate) is_mode_overridden: bool,
    /// The highest usage of any client, for each rule and period.
    pub(crate) peak_usage: Vec<PeakLimitUsage>,
    /// The number of live peers that use a rule with a concurrency limit in an embedding application or the rate limit service,
    /// where such limits are not enforced.
    pub(crate) peers_ignoring_concurrency_limits: u64,
}

impl LimitStats {
    pub(crate) const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "sync_mode_overridden",
            &[],
            "1 if the sync mode was set at runtime and differs from the configured mode",
            |it, to| to.one(it.is_mode_overridden),
        ),
        gauge(
            "window_fullest_ratio",
            &["rule", "period"],
            "Highest per-key usage in the last completed window, as a fraction of the limit",
            |it, to| {
                for fullest in &it.peak_usage {
                    to.emit_labeled([fullest.rule.as_str(), fullest.period.as_str()], fullest.ratio);
                }
            },
        ),
        gauge(
            "peers_concurrency_not_enforced",
            &[],
            "Peers whose embedding application or rate limit service uses a rule with a concurrency limit, which it does not enforce",
            |it, to| to.one(it.peers_ignoring_concurrency_limits),
        ),
    ];
}
