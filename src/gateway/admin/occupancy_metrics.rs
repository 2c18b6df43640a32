//! Concurrency slots, queued requests and active bans per rule, as metrics.
//!
//! Counting them scans a table, so a background task does it and a scrape reads the last result.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use weir_core::decide::Limiter;
use weir_core::{LimitKind, Rule, UnixMillis};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::metrics::{Metric, gauge};

/// The shortest pause between two scans.
const SCAN_PAUSE_MIN: Duration = Duration::from_secs(1);
/// The ratio of the pause between scans to the duration of a scan. It limits scanning to 2% of a core.
const PAUSE_TO_SCAN_TIME_RATIO: u32 = 50;
/// The longest pause between two scans, which bounds the effect of a clock step or a suspended process.
const SCAN_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Pairs of a rule name and a count.
type RuleCounts = Vec<(String, u64)>;

/// The used concurrency slots, queued requests and active bans per rule, as of the last scans.
#[derive(Default)]
pub(crate) struct OccupancyGauges {
    used_concurrency_slots: ArcSwap<RuleCounts>,
    queued_requests: ArcSwap<RuleCounts>,
    active_bans: ArcSwap<RuleCounts>,
}

impl OccupancyGauges {
    pub(crate) const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "concurrency_slots_used",
            &["rule"],
            "Concurrency slots held by requests on this node, over all keys (sampled)",
            |it, to| to.emit_per_label(it.used_concurrency_slots.load().as_slice()),
        ),
        gauge(
            "queue_requests",
            &["rule"],
            "Requests waiting in a rule's queue on this node, over all keys (sampled)",
            |it, to| to.emit_per_label(it.queued_requests.load().as_slice()),
        ),
        gauge(
            "bans_active",
            &["rule"],
            "Active bans known to this node, whichever node issued them (sampled)",
            |it, to| to.emit_per_label(it.active_bans.load().as_slice()),
        ),
    ];

    /// Updates the counts periodically until the future is dropped.
    pub(crate) async fn sample_periodically(self: Arc<Self>, limiter: Arc<Limiter>) {
        // Two separate scans, so that a large counter table does not delay the request counts.
        tokio::join!(
            self.scan_periodically(&limiter, |it, limiter, _| it.count_slots_and_queued(limiter)),
            self.scan_periodically(&limiter, Self::count_bans),
        );
    }

    async fn scan_periodically(
        self: &Arc<Self>,
        limiter: &Arc<Limiter>,
        scan: fn(&Self, &Limiter, UnixMillis),
    ) {
        loop {
            let (this, limiter) = (Arc::clone(self), Arc::clone(limiter));
            let scanned = tokio::task::spawn_blocking(move || {
                let started = wall_clock();
                scan(&this, &limiter, started);
                wall_clock().since(started)
            });
            let time = scanned.await.unwrap_or(SCAN_PAUSE_MAX);
            let pause = time.saturating_mul(PAUSE_TO_SCAN_TIME_RATIO);
            tokio::time::sleep(pause.clamp(SCAN_PAUSE_MIN, SCAN_PAUSE_MAX)).await;
        }
    }

    fn count_slots_and_queued(&self, limiter: &Limiter) {
        let mut slots = zero_counts(limiter, |kind| kind == LimitKind::Concurrency);
        let mut queued = zero_counts(limiter, |kind| kind == LimitKind::Queue);
        if !slots.is_empty() || !queued.is_empty() {
            for load in limiter.key_loads() {
                slots.entry(load.rule).and_modify(|(_, sum)| *sum += load.slots);
                queued.entry(load.rule).and_modify(|(_, sum)| *sum += load.queued);
            }
        }
        self.used_concurrency_slots.store(sorted_by_name(slots));
        self.queued_requests.store(sorted_by_name(queued));
    }

    fn count_bans(&self, limiter: &Limiter, now: UnixMillis) {
        let mut bans = zero_counts(limiter, |kind| matches!(kind, LimitKind::Ban { .. }));
        for ban in limiter.bans(now) {
            bans.entry(ban.rule).and_modify(|(_, sum)| *sum += 1);
        }
        self.active_bans.store(sorted_by_name(bans));
    }
}

/// Returns a name and a zero count for each rule with a limit that satisfies `is_wanted`, keyed by rule index.
fn zero_counts(limiter: &Limiter, is_wanted: fn(LimitKind) -> bool) -> HashMap<usize, (String, u64)> {
    let rules = limiter.rules();
    let has_wanted_limit = |rule: &Rule| rule.windows.iter().any(|limit| is_wanted(limit.kind()));
    let wanted = rules.iter().filter(|(_, rule)| has_wanted_limit(rule));
    let counts = wanted.map(|(index, rule)| (index, (rule.name.clone(), 0)));
    counts.collect()
}

fn sorted_by_name(sums: HashMap<usize, (String, u64)>) -> Arc<RuleCounts> {
    let mut sums: RuleCounts = sums.into_values().collect();
    sums.sort_unstable();
    Arc::new(sums)
}
