//! The descriptor tree, bound to the active rules. Pure.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use weir_core::decide::Rules;
use weir_core::{CountBy, Period};

use super::tree::{ConfiguredLimit, Entry, NodeId, LimitPolicy, Tree};

/// The descriptors of all domains.
#[derive(Debug)]
pub(crate) struct DescriptorMatcher {
    pub(crate) tree: Arc<Tree>,
    /// The place in the limiter of each rule of the tree.
    rule_indices: Vec<Option<usize>>,
}

/// The configured descriptor that applies to one of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Match<'t> {
    pub(crate) node: NodeId,
    pub(crate) policy: &'t LimitPolicy,
    pub(crate) limit: ResolvedLimit,
}

/// What is known of a descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MatchedLimit {
    pub(crate) limit: ResolvedLimit,
    /// What callers are told that it is called.
    pub(crate) name: String,
    /// It denies nobody.
    pub(crate) shadow: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResolvedLimit {
    Unlimited,
    /// Nothing is admitted.
    Zero(Period),
    /// The place of a rule.
    Rule(usize),
}

impl DescriptorMatcher {
    /// Binds `tree`, whose rules are among the active ones.
    pub(crate) fn new(tree: Arc<Tree>, rules: &Rules) -> Self {
        let counting = rules
            .iter()
            .filter(|(_, rule)| rule.count_by == CountBy::Descriptor);
        let rule_indices: HashMap<_, _> = counting
            .map(|(index, rule)| (rule.name.as_str(), index))
            .collect();
        Self {
            rule_indices: tree
                .rules()
                .iter()
                .map(|rule| rule_indices.get(rule.name.as_str()).copied())
                .collect(),
            tree,
        }
    }

    /// Returns the limit of a descriptor; `None` if it has none.
    pub(crate) fn find(&self, domain: Option<NodeId>, entries: &[Entry]) -> Option<Match<'_>> {
        let (node, policy) = self.tree.find(domain?, entries)?;
        let limit = match policy.limit {
            ConfiguredLimit::Unlimited => ResolvedLimit::Unlimited,
            ConfiguredLimit::Zero(period) => ResolvedLimit::Zero(period),
            ConfiguredLimit::Rule(index) => ResolvedLimit::Rule((*self.rule_indices.get(index)?)?),
        };
        Some(Match { node, policy, limit })
    }
}

impl Match<'_> {
    pub(crate) fn to_limit(&self) -> MatchedLimit {
        MatchedLimit {
            limit: self.limit,
            name: self.policy.name.clone(),
            shadow: self.policy.shadow_mode,
        }
    }
}

/// Removes the limits that another limit of the same request `replaces`.
pub(crate) fn drop_replaced(matches: &mut [Option<Match<'_>>]) {
    let replaced: HashSet<_> = matches
        .iter()
        .flatten()
        .flat_map(|found| &found.policy.replaces)
        .collect();
    for found in matches.iter_mut().filter(|_| !replaced.is_empty()) {
        found.take_if(|found| found.limit != ResolvedLimit::Unlimited && replaced.contains(&found.policy.name));
    }
}
