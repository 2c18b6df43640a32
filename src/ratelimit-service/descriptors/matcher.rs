//! The descriptor tree, bound to the active rules. Does no I/O.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use weir_core::decide::Rules;
use weir_core::{CountBy, Period};

use super::tree::{ConfiguredLimit, DescriptorTree, Entry, LimitPolicy, NodeId};

/// Matches request descriptors against the configured descriptors of all domains.
#[derive(Debug)]
pub(crate) struct DescriptorMatcher {
    pub(crate) tree: Arc<DescriptorTree>,
    /// The limiter's index for each rule of the tree.
    rule_indices: Vec<Option<usize>>,
}

/// The configured descriptor that matches a descriptor of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DescriptorMatch<'t> {
    pub(crate) node: NodeId,
    pub(crate) policy: &'t LimitPolicy,
    pub(crate) limit: ResolvedLimit,
}

/// The limit that applies to a descriptor, with its name and shadow flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MatchedLimit {
    pub(crate) limit: ResolvedLimit,
    /// The name of the limit, as reported to callers.
    pub(crate) name: String,
    /// Whether the limit is in shadow mode, and so never denies.
    pub(crate) is_shadow: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResolvedLimit {
    Unlimited,
    /// A limit of zero requests per period.
    Zero(Period),
    /// The index of the limiter rule that counts the descriptor.
    RuleIndex(usize),
}

impl DescriptorMatcher {
    /// Maps the rules of `tree` to their indices in the active `rules`.
    pub(crate) fn new(tree: Arc<DescriptorTree>, rules: &Rules) -> Self {
        let counting = rules.iter();
        let counting = counting.filter(|(_, rule)| rule.count_by == CountBy::Descriptor);
        let by_name = counting.map(|(index, rule)| (rule.name.as_str(), index));
        let by_name: HashMap<_, _> = by_name.collect();
        let names = tree.rules().iter().map(|rule| rule.name.as_str());
        let rule_indices = names.map(|name| by_name.get(name).copied()).collect();
        Self { rule_indices, tree }
    }

    /// Returns the limit of a descriptor; `None` if it has none.
    pub(crate) fn find(&self, domain: Option<NodeId>, entries: &[Entry]) -> Option<DescriptorMatch<'_>> {
        let (node, policy) = self.tree.find_limit(domain?, entries)?;
        let limit = match policy.limit {
            ConfiguredLimit::Unlimited => ResolvedLimit::Unlimited,
            ConfiguredLimit::Zero(period) => ResolvedLimit::Zero(period),
            ConfiguredLimit::RuleIndex(index) => ResolvedLimit::RuleIndex((*self.rule_indices.get(index)?)?),
        };
        Some(DescriptorMatch { node, policy, limit })
    }
}

impl DescriptorMatch<'_> {
    pub(crate) fn to_limit(self) -> MatchedLimit {
        MatchedLimit {
            limit: self.limit,
            name: self.policy.name.clone(),
            is_shadow: self.policy.shadow_mode,
        }
    }
}

/// Removes each matched limit that is named in the `replaces` setting of another limit that the same request matched.
pub(crate) fn drop_replaced_limits(matches: &mut [Option<DescriptorMatch<'_>>]) {
    let found = matches.iter().flatten();
    let replaced: HashSet<_> = found.flat_map(|it| &it.policy.replaced_limit_names).collect();
    for found in matches.iter_mut().filter(|_| !replaced.is_empty()) {
        found.take_if(|found| {
            found.limit != ResolvedLimit::Unlimited && replaced.contains(&found.policy.name)
        });
    }
}
