//! The descriptor tree, bound to the active rules. Pure.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use weir_core::decide::Rules;
use weir_core::{CountBy, Period};

use super::tree::{Amount, Entry, NodeId, Policy, Tree};

/// The descriptors of all domains.
#[derive(Debug)]
pub(crate) struct Descriptors {
    pub(crate) tree: Arc<Tree>,
    /// The place in the limiter of each rule of the tree.
    places: Vec<Option<usize>>,
}

/// The configured descriptor that applies to one of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Match<'t> {
    pub(crate) node: NodeId,
    pub(crate) policy: &'t Policy,
    pub(crate) limit: KnownLimit,
}

/// What is known of a descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KnownDescriptor {
    pub(crate) limit: KnownLimit,
    /// What callers are told that it is called.
    pub(crate) name: String,
    /// It denies nobody.
    pub(crate) shadow: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KnownLimit {
    Unlimited,
    /// Nothing is admitted.
    Nothing(Period),
    /// The place of a rule.
    Rule(usize),
}

impl Descriptors {
    /// Binds `tree`, whose rules are among the active ones.
    pub(crate) fn new(tree: Arc<Tree>, rules: &Rules) -> Self {
        let counting = rules
            .iter()
            .filter(|(_, rule)| rule.count_by == CountBy::Descriptor);
        let places: HashMap<_, _> = counting
            .map(|(place, rule)| (rule.name.as_str(), place))
            .collect();
        Self {
            places: tree
                .rules()
                .iter()
                .map(|rule| places.get(rule.name.as_str()).copied())
                .collect(),
            tree,
        }
    }

    /// Returns the limit of a descriptor; `None` if it has none.
    pub(crate) fn find(&self, domain: Option<NodeId>, entries: &[Entry]) -> Option<Match<'_>> {
        let (node, policy) = self.tree.find(domain?, entries)?;
        let limit = match policy.amount {
            Amount::Unlimited => KnownLimit::Unlimited,
            Amount::Zero(period) => KnownLimit::Nothing(period),
            Amount::Rule(index) => KnownLimit::Rule((*self.places.get(index)?)?),
        };
        Some(Match { node, policy, limit })
    }
}

impl Match<'_> {
    pub(crate) fn known(&self) -> KnownDescriptor {
        KnownDescriptor {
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
        found.take_if(|found| found.limit != KnownLimit::Unlimited && replaced.contains(&found.policy.name));
    }
}
