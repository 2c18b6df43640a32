//! Counts denials by rule and reason.
//!
//! Workers share these counters. Their lock is taken for writing only at the first denial of a rule.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{PoisonError, RwLock};

use weir_core::UnixMillis;
use weir_core::decide::DenialReason;

/// The maximum number of rules with denial counters.
const TRACKED_RULES_MAX: usize = 10_000;

/// The denials of one rule for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DenialStats {
    /// Name of the rule.
    pub rule: String,
    /// The reason; `None` for the requests that a shadow rule would have denied.
    pub reason: Option<DenialReason>,
    /// The number of denials since startup.
    pub count: u64,
}

/// The denial counters of each current rule that has denied a request, by rule name.
#[derive(Default)]
pub(super) struct DenialCounters(RwLock<BTreeMap<String, RuleDenials>>);

#[derive(Default)]
struct RuleDenials {
    counts_by_reason: [AtomicU64; DenialReason::ALL.len()],
    shadow_denials: AtomicU64,
    /// The last minute, counted from the Unix epoch, in which the shadow rule would have denied a request.
    last_shadow_denial_minute: AtomicU64,
    /// The time of the last denial because there was no capacity to track the key, in Unix milliseconds.
    last_capacity_denial_at_ms: AtomicU64,
}

impl DenialCounters {
    pub(super) fn record(&self, rule: &str, reason: DenialReason, now: UnixMillis) {
        self.increment(rule, |counts| {
            if reason == DenialReason::Overflow {
                counts.last_capacity_denial_at_ms.store(now.0, Relaxed);
            }
            &counts.counts_by_reason[reason as usize]
        });
    }

    /// Returns the rules that denied a request for lack of capacity after `start`.
    pub(super) fn rules_over_capacity_since(&self, start: UnixMillis) -> Vec<String> {
        let rules = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |counts: &RuleDenials| counts.last_capacity_denial_at_ms.load(Relaxed) > start.0;
        let recent = rules.iter().filter(|(_, counts)| is_recent(counts));
        recent.map(|(rule, _)| rule.clone()).collect()
    }

    /// Counts a request that `rule` would have denied. Returns true for the first one in each minute.
    pub(super) fn record_shadow_denial(&self, rule: &str, now: UnixMillis) -> bool {
        let minute = now.0 / 60_000;
        let mut is_first = false;
        self.increment(rule, |counts| {
            is_first = counts.last_shadow_denial_minute.swap(minute, Relaxed) != minute;
            &counts.shadow_denials
        });
        is_first
    }

    fn increment(&self, rule: &str, mut counter: impl FnMut(&RuleDenials) -> &AtomicU64) {
        let rules = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(counts) = rules.get(rule) {
            counter(counts).fetch_add(1, Relaxed);
            return;
        }
        drop(rules);
        let mut rules = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if rules.len() < TRACKED_RULES_MAX || rules.contains_key(rule) {
            counter(rules.entry(rule.to_owned()).or_default()).fetch_add(1, Relaxed);
        }
    }

    /// Removes the counts of the rules that are not current.
    pub(super) fn retain(&self, is_current: impl Fn(&str) -> bool) {
        let mut rules = self.0.write().unwrap_or_else(PoisonError::into_inner);
        rules.retain(|rule, _| is_current(rule));
    }

    /// Returns all nonzero counts.
    pub(super) fn stats(&self) -> Vec<DenialStats> {
        let rules = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let of_rule = |(rule, counts): (&String, &RuleDenials)| {
            let denied = DenialReason::ALL.into_iter().zip(&counts.counts_by_reason);
            let denied = denied.map(|(reason, count)| (Some(reason), count.load(Relaxed)));
            let all = denied.chain([(None, counts.shadow_denials.load(Relaxed))]);
            let to_stats = |(reason, count)| DenialStats {
                rule: rule.clone(),
                reason,
                count,
            };
            Vec::from_iter(all.filter(|(_, count)| *count > 0).map(to_stats))
        };
        rules.iter().flat_map(of_rule).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_denials_for_lack_of_room_are_listed_as_overflows() {
        let denials = DenialCounters::default();
        denials.record("early", DenialReason::Overflow, UnixMillis(10));
        denials.record("late", DenialReason::Overflow, UnixMillis(11));
        denials.record("other", DenialReason::NoShare, UnixMillis(11));
        assert_eq!(
            denials.rules_over_capacity_since(UnixMillis(9)),
            ["early", "late"]
        );
        assert_eq!(denials.rules_over_capacity_since(UnixMillis(10)), ["late"]);
    }
}
