//! Bans, bucket levels, keys and requests that a node had no room for, as metrics and as findings of `weir status`.

use std::collections::HashMap;
use std::time::Duration;

use weir_admin::status::listed;
use weir_admin::troubles::Trouble;
use weir_core::limit::{DenialReason, Limiter, UnixMillis};
use weir_io::metrics::{Metric, counter};
use weir_proxy::ProxyMetrics;

/// A problem stays in `weir status` for this long.
const NOTICE: Duration = Duration::from_secs(300);

/// Totals since the start of the node.
pub(super) struct CapacityReading {
    bans_issued: u64,
    bans_dropped: u64,
    levels_dropped: u64,
    /// The proxy exports the metrics for these.
    shed_for_memory: u64,
    /// For each rule with more than windows.
    overflow_denials: Vec<(String, u64)>,
}

impl CapacityReading {
    pub(super) const METRICS: &'static [Metric<Self>] = &[
        counter("bans_issued", &[], "Bans issued by this node", |it, to| {
            to.one(it.bans_issued);
        }),
        counter(
            "bans_dropped",
            &[],
            "Attempts to ban a key that failed because the counter table had no room",
            |it, to| to.one(it.bans_dropped),
        ),
        counter(
            "bucket_levels_dropped",
            &[],
            "Token bucket levels dropped for lack of room, so that the bucket may have refilled early",
            |it, to| to.one(it.levels_dropped),
        ),
        counter(
            "rule_overflow_denied",
            &["rule"],
            "Proxied requests denied by a rule with a bucket, concurrency limit, queue or ban because there was no room for their key",
            |it, to| to.each(&it.overflow_denials),
        ),
    ];

    pub(super) fn new(limiter: &Limiter, proxy: &ProxyMetrics) -> Self {
        let denials = proxy.denial_readings().into_iter();
        let overflows: HashMap<_, _> = denials
            .filter(|denial| denial.reason == Some(DenialReason::Overflow))
            .map(|denial| (denial.rule, denial.count))
            .collect();
        let rules = limiter.rules();
        let overflow_denials = rules
            .iter()
            .filter(|(_, rule)| !rule.has_only_windows())
            .map(|(_, rule)| (rule.name.clone(), overflows.get(&rule.name).copied().unwrap_or(0)));
        let bans = limiter.ban_stats();
        Self {
            bans_issued: bans.issued,
            bans_dropped: bans.dropped,
            levels_dropped: limiter.counters().bucket_levels_dropped(),
            shed_for_memory: proxy.shed_for_memory(),
            overflow_denials: overflow_denials.collect(),
        }
    }
}

/// Remembers when the totals of a [`CapacityReading`] last rose.
#[derive(Default)]
pub(super) struct CapacityHistory {
    bans_dropped: Total,
    levels_dropped: Total,
    shed_for_memory: Total,
    overflow_denials: HashMap<String, Total>,
}

#[derive(Default)]
struct Total {
    count: u64,
    rose_at: UnixMillis,
}

impl Total {
    /// Records `count`, and returns whether the total has risen recently.
    fn is_rising(&mut self, count: u64, now: UnixMillis) -> bool {
        if count > self.count {
            (self.count, self.rose_at) = (count, now);
        }
        self.count > 0 && now.since(self.rose_at) < NOTICE
    }
}

impl CapacityHistory {
    /// Records `reading`, and returns the recent problems.
    pub(super) fn troubles(&mut self, reading: CapacityReading, now: UnixMillis) -> Vec<Trouble> {
        let mut troubles = Vec::new();
        if self.bans_dropped.is_rising(reading.bans_dropped, now) {
            troubles.push(Trouble::BansDropped);
        }
        if self.levels_dropped.is_rising(reading.levels_dropped, now) {
            troubles.push(Trouble::BucketsDropped);
        }
        if self.shed_for_memory.is_rising(reading.shed_for_memory, now) {
            troubles.push(Trouble::MemoryPressure);
        }
        let mut rules = Vec::new();
        for (rule, count) in reading.overflow_denials {
            if count > 0
                && self
                    .overflow_denials
                    .entry(rule.clone())
                    .or_default()
                    .is_rising(count, now)
            {
                rules.push(rule);
            }
        }
        if !rules.is_empty() {
            let rules = listed(rules.into_iter());
            troubles.push(Trouble::KeysOverflow { rules });
        }
        troubles
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_reported_until_five_minutes_after_its_last_occurrence() {
        let mut history = CapacityHistory::default();
        let mut at = |seconds: u64, bans_dropped, overflows| {
            let reading = CapacityReading {
                bans_issued: 9,
                bans_dropped,
                levels_dropped: 0,
                shed_for_memory: 0,
                overflow_denials: vec![("idle".to_owned(), 0), ("busy".to_owned(), overflows)],
            };
            history.troubles(reading, UnixMillis(seconds * 1000))
        };
        let rules = "busy".to_owned();
        let both = [Trouble::BansDropped, Trouble::KeysOverflow { rules }];
        assert_eq!(at(1, 0, 0), []);
        assert_eq!(at(2, 1, 4), both);
        assert_eq!(at(301, 1, 5), both);
        assert_eq!(at(302, 1, 5), both[1..]);
        assert_eq!(at(601, 1, 5), []);
        assert_eq!(at(602, 2, 5), both[..1]);
    }
}
