//! The metrics of reported and estimated costs, and the rules whose costs cannot be read.

use std::collections::{BTreeSet, HashSet};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

use http::{HeaderMap, StatusCode};
use weir_core::decide::Rules;
use weir_core::{RequestCostSources, UnixMillis};
use weir_node::{Sharded, ShardedMap};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::problem::EVENT_TTL;

use crate::telemetry::metrics::{Count, label_enum};

label_enum! {
    /// Why a request was charged an estimate.
    pub(crate) enum Estimate {
        /// The client disconnected, or the node shut down.
        Disconnect => "disconnect",
        Timeout => "timeout",
        /// The upstream ended its response early.
        Aborted => "aborted",
        /// The response has no usage, or no cost header.
        Missing => "missing",
        /// The cost header is not a whole number.
        Invalid => "invalid",
        Compressed => "compressed",
    }
}

/// The counters of all rules with reported costs. They last as long as their rule.
pub(crate) struct CostCounts(ShardedMap<String, RuleCostCounts>);

/// The counters of one rule on one worker.
#[derive(Default)]
pub(crate) struct RuleCostCounts {
    total_cost: Count,
    estimates_by_reason: [Count; Estimate::ALL.len()],
    /// The time of the last response whose cost could not be read.
    cost_unreadable_at: AtomicU64,
    /// The time of the last successful response without the cost header.
    cost_header_missing_at: AtomicU64,
    cost_headers_read: Count,
    price_fallbacks: Count,
    /// A model that has no configured price, and the time of its last response. Another model does not replace it while that
    /// time is recent, so that the report is stable.
    unpriced: Mutex<Option<(String, UnixMillis)>>,
}

impl RuleCostCounts {
    pub(super) fn record_cost(&self, cost: u64, estimate: Option<Estimate>) {
        self.total_cost.add(cost);
        if let Some(estimate) = estimate {
            self.estimates_by_reason[estimate as usize].add(1);
        }
    }

    pub(super) fn record_unreadable_cost(&self) {
        self.cost_unreadable_at.store(wall_clock().0, Relaxed);
    }

    pub(super) fn unpriced(&self, model: &str) {
        self.price_fallbacks.add(1);
        let mut last = self.unpriced.lock().unwrap_or_else(PoisonError::into_inner);
        let now = wall_clock();
        let is_replaceable = |(name, at): &(String, UnixMillis)| name == model || at.plus(EVENT_TTL) <= now;
        if last.as_ref().is_none_or(is_replaceable) {
            *last = Some((model.to_owned(), now));
        }
    }

    /// Records the `cost` of a request under a rule with `hits.response_header`. `response` is `None` if the client
    /// disconnected.
    pub(crate) fn record_header_cost(
        &self,
        cost: u64,
        hits: &RequestCostSources,
        response: Option<(StatusCode, &HeaderMap)>,
    ) {
        let Some((status, headers)) = response else {
            return self.record_cost(cost, Some(Estimate::Disconnect));
        };
        let estimate = if hits.response_header_cost(headers).is_some() {
            self.cost_headers_read.add(1);
            None
        } else if cost == 0 {
            // `hits.statuses` excludes the response.
            None
        } else if hits.response_header.iter().any(|name| headers.contains_key(name)) {
            self.record_unreadable_cost();
            Some(Estimate::Invalid)
        } else if status == StatusCode::GATEWAY_TIMEOUT {
            Some(Estimate::Timeout)
        } else {
            if status.is_success() {
                self.cost_header_missing_at.store(wall_clock().0, Relaxed);
            }
            Some(Estimate::Missing)
        };
        self.record_cost(cost, estimate);
    }
}

impl CostCounts {
    pub(crate) fn new(workers: usize) -> Self {
        Self(ShardedMap::new(workers))
    }

    /// Removes the counters of rules that are not in `rules`.
    pub(super) fn retain_rules(&self, rules: &Rules) {
        let names: HashSet<_> = rules.iter().map(|(_, rule)| &rule.name).collect();
        self.0.retain(|name| names.contains(name));
    }

    pub(super) fn for_rule(&self, rule: &String) -> Arc<Sharded<RuleCostCounts>> {
        self.0.get_or_create(rule)
    }

    pub(crate) fn total_cost_by_rule(&self) -> Vec<(String, u64)> {
        self.sum_by_rule(|shard| &shard.total_cost)
    }

    pub(crate) fn price_fallbacks(&self) -> Vec<(String, u64)> {
        self.sum_by_rule(|shard| &shard.price_fallbacks)
    }

    /// Returns the models that were recently charged at a fallback price, because they have no configured price. Returns at
    /// most one model per rule and worker.
    pub(crate) fn unpriced_models(&self, now: UnixMillis) -> BTreeSet<String> {
        let recent = |shard: &RuleCostCounts| {
            let last = shard.unpriced.lock().unwrap_or_else(PoisonError::into_inner);
            let (model, at) = last.as_ref()?;
            (at.plus(EVENT_TTL) > now).then(|| model.clone())
        };
        let models = self
            .0
            .map_shards_per_key(|_, shards| shards.filter_map(recent).collect::<Vec<_>>());
        models.into_iter().flatten().collect()
    }

    /// Returns the number of estimates for each rule and reason.
    pub(crate) fn estimate_counts(&self) -> impl Iterator<Item = (String, &'static str, u64)> {
        Estimate::ALL.into_iter().enumerate().flat_map(|(at, reason)| {
            let sums = self.sum_by_rule(|shard| &shard.estimates_by_reason[at]);
            let sums = sums.into_iter();
            sums.map(move |(rule, count)| (rule, reason.label(), count))
        })
    }

    /// Returns the rules for which a response's cost recently could not be read. A missing cost header counts only if the rule
    /// has never read one, because an upstream may omit the header for ordinary requests.
    pub(crate) fn rules_with_unreadable_cost(&self, now: UnixMillis) -> Vec<String> {
        let is_recent = |at: &AtomicU64| UnixMillis(at.load(Relaxed)).plus(EVENT_TTL) > now;
        let rules = self.0.map_shards_per_key(|rule, shards| {
            let (mut is_unreadable, mut is_missing, mut was_read) = (false, false, false);
            for shard in shards {
                is_unreadable |= is_recent(&shard.cost_unreadable_at);
                is_missing |= is_recent(&shard.cost_header_missing_at);
                was_read |= shard.cost_headers_read.get() > 0;
            }
            (is_unreadable || (is_missing && !was_read)).then(|| rule.clone())
        });
        rules.into_iter().flatten().collect()
    }

    fn sum_by_rule(&self, count: impl Fn(&RuleCostCounts) -> &Count) -> Vec<(String, u64)> {
        self.0.map_shards_per_key(|rule, shards| {
            let counts = shards.map(|shard| count(shard).get());
            (rule.clone(), counts.fold(0, u64::wrapping_add))
        })
    }
}
