//! Counts rate limit decisions, in total and for each rule. Each entry point (the proxy, the rate limit service or an embedding
//! application) has its own counts.
//!
//! - `rules`: records the outcome of a request.
//! - `sharded`: counters that are sharded by worker.
//! - `denials`, `waits`: denials by reason, and waits.
//! - `ban_log`: logs bans.
//! - `unenforced`: concurrency limits that an entry point cannot enforce.

mod ban_log;
mod denials;
pub(crate) mod rules;
pub(crate) mod sharded;
mod unenforced;
pub(crate) mod waits;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use weir_config::Config;
use weir_core::UnixMillis;
use weir_core::decide::{Decision, Limiter, Outcome, Rules};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::EVENT_TTL;

use crate::history::buffer::DenialBuffers;
use ban_log::BanLog;
use denials::DenialCounters;
use sharded::{Sharded, ShardedMap};
use unenforced::UnenforcedRules;
use waits::WaitCounts;

pub use self::denials::DenialStats;

/// The decision counters of the proxy, the rate limit service or an embedding application. They outlive reloads, except for
/// those of removed rules.
pub struct DecisionCounts {
    outcomes: Sharded<OutcomeCounts>,
    admitted_by_rule: ShardedMap<String, AtomicU64>,
    denials: DenialCounters,
    pub(crate) denial_buffers: DenialBuffers,
    ban_log: BanLog,
    waits: WaitCounts,
    unenforced_rules: UnenforcedRules,
    admitted_without_slot: AtomicU64,
}

/// The numbers of requests that one worker has admitted and denied.
#[derive(Default)]
struct OutcomeCounts {
    admitted: AtomicU64,
    denied: AtomicU64,
    denied_no_local_tokens: AtomicU64,
    denied_without_share: AtomicU64,
}

/// The numbers of requests admitted and denied since startup.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct DecisionTotals {
    /// Admitted requests.
    pub admitted: u64,
    /// Denied requests.
    pub denied: u64,
    /// Requests that were denied only for lack of local tokens.
    pub denied_no_tokens: u64,
    /// The number of requests that were denied in bounded mode because this node was assigned no part of the window's limit.
    pub denied_without_share: u64,
    /// Requests that were admitted under a concurrency limit without taking a slot.
    pub admitted_without_slot: u64,
}

/// The decision counts of one rule on this node since startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RuleStats {
    /// Admitted requests. `None` if the maximum number of per-rule counters was reached, and for the global allow and deny
    /// lists.
    pub admitted: Option<u64>,
    /// Denials by the label of their reason.
    pub denied: BTreeMap<&'static str, u64>,
    /// Requests that a shadow rule would have denied.
    pub shadow_denials: u64,
}

impl DecisionCounts {
    /// Creates counters with one shard for each of `workers`.
    #[must_use]
    pub fn new(workers: usize) -> Self {
        Self {
            outcomes: Sharded::new(workers),
            admitted_by_rule: ShardedMap::new(workers),
            denials: DenialCounters::default(),
            denial_buffers: DenialBuffers::default(),
            ban_log: BanLog::default(),
            waits: WaitCounts::default(),
            unenforced_rules: UnenforcedRules::default(),
            admitted_without_slot: AtomicU64::new(0),
        }
    }

    /// Returns the totals over all rules.
    #[must_use]
    pub fn totals(&self) -> DecisionTotals {
        let sum = |count: fn(&OutcomeCounts) -> &AtomicU64| {
            let shards = self.outcomes.shards();
            shards.map(|shard| count(shard).load(Relaxed)).sum()
        };
        DecisionTotals {
            admitted: sum(|shard| &shard.admitted),
            denied: sum(|shard| &shard.denied),
            denied_no_tokens: sum(|shard| &shard.denied_no_local_tokens),
            denied_without_share: sum(|shard| &shard.denied_without_share),
            admitted_without_slot: self.admitted_without_slot.load(Relaxed),
        }
    }

    /// Returns the counters of waits.
    #[must_use]
    pub fn waits(&self) -> &WaitCounts {
        &self.waits
    }

    /// Returns the admissions of each rule.
    #[must_use]
    pub fn admitted_by_rule(&self) -> Vec<(String, u64)> {
        self.admitted_by_rule
            .map_shards_per_key(|rule, shards| (rule.clone(), shards.map(|count| count.load(Relaxed)).sum()))
    }

    /// Returns the nonzero denial counts of each rule.
    #[must_use]
    pub fn denials(&self) -> Vec<DenialStats> {
        self.denials.stats()
    }

    /// Marks `rule` so that any concurrency limit that it has, now or later, is reported as not enforced.
    pub fn mark_rule_unenforced(&self, rule: &str) {
        self.unenforced_rules.insert(rule, UnixMillis(u64::MAX));
    }

    /// Returns the names of the `rules` whose concurrency limit is in use but not enforced.
    #[must_use]
    pub fn unenforced_rules(&self, rules: &Rules, now: UnixMillis) -> Vec<String> {
        self.unenforced_rules.current_rule_names(rules, now)
    }

    /// Returns the rules that recently denied a request because there was no capacity for its key.
    pub(crate) fn rules_over_key_capacity(&self, now: UnixMillis) -> Vec<String> {
        self.denials.rules_over_capacity_since(now.minus(EVENT_TTL))
    }

    /// Removes the concurrency limits from an admitted `decision`, and records them as not enforced.
    pub(crate) fn strip_concurrency_limits(&self, limiter: &Limiter, decision: &mut Decision) {
        if decision.outcome != Outcome::Admitted {
            return;
        }
        for state in decision.windows.iter().filter(|state| state.is_concurrency()) {
            if let Some(rule) = limiter.rules().get(state.rule) {
                self.admitted_without_slot.fetch_add(1, Relaxed);
                self.unenforced_rules
                    .insert(&rule.name, wall_clock().plus(EVENT_TTL));
            }
        }
        decision.windows.retain(|state| !state.is_concurrency());
    }

    /// Adds the counts of each rule to `stats`. Skips the internal rules that implement limits supplied in a request.
    pub(crate) fn add_rule_stats(&self, stats: &mut BTreeMap<String, RuleStats>) {
        let is_visible = |rule: &str| !rule.starts_with(Config::REQUEST_LIMIT_PREFIX);
        let (admitted, denials) = (self.admitted_by_rule(), self.denials());
        for (rule, count) in admitted.into_iter().filter(|(rule, _)| is_visible(rule)) {
            *stats.entry(rule).or_default().admitted.get_or_insert(0) += count;
        }
        for denial in denials.into_iter().filter(|denial| is_visible(&denial.rule)) {
            let entry = stats.entry(denial.rule).or_default();
            match denial.reason {
                Some(reason) => *entry.denied.entry(reason.label()).or_default() += denial.count,
                None => entry.shadow_denials += denial.count,
            }
        }
    }
}

/// Creates counters with one shard, for callers without numbered worker threads.
impl Default for DecisionCounts {
    fn default() -> Self {
        Self::new(1)
    }
}

impl fmt::Debug for DecisionCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.totals().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use weir_core::decide::DenialReason;
    use weir_core::{GossipSendThresholds, Rule, SyncMode};

    use super::rules::RuleCounters;
    use super::*;

    #[test]
    fn after_a_year_of_new_rules_exactly_the_current_ones_have_counters_and_none_was_reset() {
        let rule = |name: &str| Rule::new(name, ["1/day".parse().unwrap()]);
        let limiter = Arc::new(Limiter::new(
            Vec::new(),
            SyncMode::Local,
            GossipSendThresholds::default(),
            64,
        ));
        let counts = Arc::new(DecisionCounts::new(2));
        for day in 1..=365 {
            // Replace all rules each day, except for the rule `lasting`.
            let names = (0..40)
                .map(|number| format!("{day}-{number}"))
                .chain(["lasting".to_owned()]);
            let mut expected: BTreeMap<_, _> = names.clone().map(|name| (name, (Some(1), 1))).collect();
            expected.extend([
                ("lasting".to_owned(), (Some(day), day)),
                ("*".to_owned(), (None, day)),
            ]);
            limiter.set_rules(names.map(|name| rule(&name)).collect(), UnixMillis(0));
            let counters = RuleCounters::new(Arc::clone(&limiter), Arc::clone(&counts));
            counters.record_rejected(
                RuleCounters::ALL_RULES_LABEL,
                DenialReason::DenyList,
                None,
                Default::default(),
            );
            for (place, rule) in limiter.rules().iter() {
                counters.count_admitted([place], place);
                counters.record_rejected(&rule.name, DenialReason::DenyList, None, Default::default());
            }
            let mut stats = BTreeMap::new();
            counts.add_rule_stats(&mut stats);
            let totals =
                |(name, it): (String, RuleStats)| (name, (it.admitted, it.denied.values().sum::<u64>()));
            assert_eq!(
                stats.into_iter().map(totals).collect::<BTreeMap<_, _>>(),
                expected
            );
        }
    }
}
