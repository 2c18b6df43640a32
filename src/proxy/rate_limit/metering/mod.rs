//! Costs that a response reports, in a header or as the token usage in its body.
//!
//! - `meter`: follows one request under rules with `hits.usage`.
//! - `group_bills`: bills a request once if it selects several rules of a group.
//! - `metrics`: counts reported and estimated costs.

mod group_bills;
mod meter;
mod metrics;

use std::collections::HashMap;
use std::sync::Arc;

use weir_config::RuleDefinition;
use weir_core::TokenCost;
use weir_core::decide::Rules;
use weir_node::{Decider, Sharded};

pub(crate) use group_bills::GroupBills;
pub(crate) use meter::{ExchangeEnd, ResponseCostMeter};
pub(crate) use metrics::{CostCounts, Estimate, RuleCostCounts};

/// The rules whose costs come from responses, sorted by rule index. A long-running response holds this struct, so that it does
/// not keep the whole configuration in memory.
pub(crate) struct MeteredRules {
    decider: Decider,
    rules: Vec<(usize, MeteredRule)>,
}

struct MeteredRule {
    name: String,
    /// The settings that convert token usage to hits. `None` if the rule reads its cost from a response header.
    token_cost: Option<Arc<TokenCost>>,
    counts: Arc<Sharded<RuleCostCounts>>,
}

impl MeteredRules {
    pub(crate) fn new(
        rules: &Rules,
        definitions: &[RuleDefinition],
        decider: Decider,
        counts: &CostCounts,
    ) -> Self {
        counts.retain_rules(rules);
        let by_name: HashMap<_, _> = definitions.iter().map(|rule| (&rule.name, rule)).collect();
        let metered = rules.iter().filter_map(|(rule_index, rule)| {
            let usage = by_name.get(&rule.name).and_then(|it| it.llm_token_cost.as_ref());
            let header = &rule.options.hits.response_header;
            let metered = (usage.is_some() || header.is_some()).then(|| MeteredRule {
                name: rule.name.clone(),
                token_cost: usage.cloned(),
                counts: counts.for_rule(&rule.name),
            });
            Some((rule_index, metered?))
        });
        let rules = metered.collect();
        Self { decider, rules }
    }

    /// Returns whether the rule at `rule_index` has `hits.usage`.
    pub(crate) fn reads_llm_usage(&self, rule_index: usize) -> bool {
        self.rule(rule_index)
            .is_some_and(|rule| rule.token_cost.is_some())
    }

    /// Returns whether the hits of the rule at `rule_index` are millionths of a dollar.
    pub(crate) fn counts_money(&self, rule_index: usize) -> bool {
        let usage = self.rule(rule_index).and_then(|rule| rule.token_cost.as_deref());
        usage.is_some_and(TokenCost::is_money)
    }

    /// Returns the cost metrics that `worker` writes for the rule at `rule_index`, or `None` if that rule takes no cost from
    /// responses.
    pub(crate) fn worker_cost_counts(&self, rule_index: usize, worker: usize) -> Option<&RuleCostCounts> {
        self.rule(rule_index)?.counts.shard(worker)
    }

    fn rule(&self, rule_index: usize) -> Option<&MeteredRule> {
        let at = self.rules.binary_search_by_key(&rule_index, |(index, _)| *index);
        Some(&self.rules[at.ok()?].1)
    }
}
