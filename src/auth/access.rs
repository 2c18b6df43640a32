//! The allow and deny lists that decide which consumers may call a route.

use weir_rules::Selector;

use super::directory::{Caller, ConsumerIndex};

/// The consumers and groups that are allowed or denied on a route.
#[derive(Debug, Default)]
pub struct AccessList {
    allow: Option<ConsumerSet>,
    deny: Option<ConsumerSet>,
}

/// A set of consumers and groups. Membership is tested by binary search.
#[derive(Debug)]
pub struct ConsumerSet {
    /// Indices in the directory, in ascending order.
    consumer_indices: Box<[usize]>,
    group_indices: Box<[usize]>,
}

impl AccessList {
    /// Creates a list that admits the consumers in `allow`, or all if it is empty, except those in `deny`.
    #[must_use]
    pub fn new(allow: &[Selector], deny: &[Selector], directory: &ConsumerIndex) -> Self {
        let selected = |all: &[Selector]| (!all.is_empty()).then(|| ConsumerSet::new(all, directory));
        Self {
            allow: selected(allow),
            deny: selected(deny),
        }
    }

    /// Returns whether `caller` is allowed.
    #[must_use]
    pub fn admits(&self, caller: &Caller<'_>) -> bool {
        let has = |callers: &ConsumerSet| callers.has(caller);
        self.allow.as_ref().is_none_or(has) && !self.deny.as_ref().is_some_and(has)
    }
}

impl ConsumerSet {
    /// Creates the set of the consumers and groups that the selectors name.
    #[must_use]
    pub fn new(selected: &[Selector], directory: &ConsumerIndex) -> Self {
        let indices = |index_of: &dyn Fn(&Selector) -> Option<usize>| {
            let mut indices: Vec<usize> = selected.iter().filter_map(index_of).collect();
            indices.sort_unstable();
            indices.into_boxed_slice()
        };
        Self {
            consumer_indices: indices(&|selector| match selector {
                Selector::Consumer(name) => directory.consumer(name),
                _ => None,
            }),
            group_indices: indices(&|selector| match selector {
                Selector::Group(name) => directory.group(name),
                _ => None,
            }),
        }
    }

    /// Returns whether `caller` or one of its groups is in the set.
    #[must_use]
    pub fn has(&self, caller: &Caller<'_>) -> bool {
        let mut groups = caller.consumer.groups.iter();
        let found = self.consumer_indices.binary_search(&caller.consumer.place);
        found.is_ok() || groups.any(|group| self.group_indices.binary_search(group).is_ok())
    }
}
