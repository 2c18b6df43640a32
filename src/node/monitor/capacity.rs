//! Reports the counters, bans, bucket levels and peers that a node dropped for lack of capacity, as metrics and as problems.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use weir_config::Config;
use weir_core::UnixMillis;
use weir_core::decide::{DenialReason, Limiter};
use weir_core::table::CapacityLoss;
use weir_telemetry::metrics::{Metric, counter, gauge};
use weir_telemetry::problem::{Problem, Problems, join_names};

use super::Monitor;
use crate::counts::DecisionCounts;
use crate::lifecycle::memory_budget_bytes;

/// The capacity of the counter table, the number of bans issued, and the totals of state dropped at a size limit since startup.
pub struct CapacityStats {
    max_keys: u64,
    drops_by_cause: Vec<(&'static str, u64)>,
    bans_issued: u64,
    bans_dropped: u64,
    bucket_levels_dropped: u64,
    /// The denials for lack of capacity, for each rule with a bucket, concurrency limit, queue or ban.
    capacity_denials_by_rule: Vec<(String, u64)>,
}

impl CapacityStats {
    /// The metrics that are exported from these statistics.
    pub const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "keys_max",
            &[],
            "Counters that the counter table can hold",
            |it, to| to.one(it.max_keys),
        ),
        counter(
            "capacity_losses",
            &["cause"],
            "Events in which a [bound of the node](scaling.md#when-a-bound-is-reached) cost accuracy",
            |it, to| to.emit_per_label(&it.drops_by_cause),
        ),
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
            |it, to| to.one(it.bucket_levels_dropped),
        ),
        counter(
            "rule_overflow_denied",
            &["rule"],
            "Requests denied by a rule with a bucket, concurrency limit, queue or ban because there was no room for their key",
            |it, to| to.emit_per_label(&it.capacity_denials_by_rule),
        ),
    ];

    pub(super) fn new(limiter: &Limiter, decisions: &[Arc<DecisionCounts>]) -> Self {
        let mut overflows: HashMap<String, u64> = HashMap::new();
        let denials = decisions.iter().flat_map(|counts| counts.denials());
        for denial in denials.filter(|denial| denial.reason == Some(DenialReason::Overflow)) {
            *overflows.entry(denial.rule).or_default() += denial.count;
        }
        let rules = limiter.rules();
        let keyed = rules.iter().filter(|(_, rule)| !rule.has_only_windows());
        let names = keyed.map(|(_, rule)| &rule.name);
        let overflow_denials = names.map(|name| (name.clone(), overflows.get(name).copied().unwrap_or(0)));
        let bans = limiter.ban_stats();
        let loss = |loss: &CapacityLoss| (loss.label(), limiter.counters().losses().total(*loss));
        Self {
            max_keys: limiter.counters().capacity().into(),
            drops_by_cause: CapacityLoss::ALL.iter().map(loss).collect(),
            bans_issued: bans.issued,
            bans_dropped: bans.dropped,
            bucket_levels_dropped: limiter.counters().bucket_levels_dropped(),
            capacity_denials_by_rule: overflow_denials.collect(),
        }
    }
}

impl Monitor {
    /// Reports whether a full counter table exceeds the memory budget of `config`, which a reload can change.
    pub fn check_table_size(&self, config: &Config) {
        let fitting = config.recommended_size_if_oversized(memory_budget_bytes(config));
        let problem = Problem::TableExceedsMemory {
            max_keys: config.limits.max_keys,
            fitting: fitting.unwrap_or_default(),
        };
        self.problem_set.set_active(problem, fitting.is_some());
    }
}

/// Raises a problem in `events` for each kind of state that was newly dropped at a size limit. Returns a problem if rules have
/// recently denied requests for lack of capacity.
pub(super) fn detect(
    limiter: &Limiter,
    decisions: &[Arc<DecisionCounts>],
    events: &Problems,
    now: UnixMillis,
) -> Option<Problem> {
    let counters = limiter.counters();
    let total = |loss| counters.losses().total(loss);
    let lost_counters = counters.losses().lost_counters();
    let largest_rule = (lost_counters > 0).then(|| limiter.largest_rule(now)).flatten();
    let table_full = Problem::TableFull {
        largest_rule: largest_rule.clone(),
    };
    events.raise_if_increased(table_full, lost_counters);
    let counts_merged = Problem::CountsMerged { largest_rule };
    for (problem, loss) in [
        (counts_merged, CapacityLoss::EvictedCountMerged),
        (Problem::TooManyWindows, CapacityLoss::WindowRejected),
        (Problem::CountSaturated, CapacityLoss::CountSaturated),
        (Problem::TooManyReplicas, CapacityLoss::ReplicaIgnored),
        (Problem::TooManyMembers, CapacityLoss::MemberIgnored),
        (Problem::SendQueueFull, CapacityLoss::FrameDropped),
    ] {
        events.raise_if_increased(problem, total(loss));
    }
    events.raise_if_increased(Problem::BansDropped, limiter.ban_stats().dropped);
    events.raise_if_increased(Problem::BucketsDropped, counters.bucket_levels_dropped());
    let overflowing = decisions.iter().flat_map(|it| it.rules_over_key_capacity(now));
    let rules: BTreeSet<_> = overflowing.collect();
    (!rules.is_empty()).then(|| Problem::KeysOverflow {
        rules: join_names(rules.into_iter()),
    })
}
