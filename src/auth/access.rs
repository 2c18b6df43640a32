//! Which consumers may call a route.

use weir_rules::Selector;

use super::directory::{Caller, ConsumerIndex};

/// The consumers that may.
#[derive(Debug, Default)]
pub struct AccessList {
    allow: Option<ConsumerSet>,
    deny: Option<ConsumerSet>,
}

/// Some consumers and groups. A look is a search, however many there are.
#[derive(Debug)]
pub struct ConsumerSet {
    /// Places in the directory, in rising order.
    consumers: Box<[usize]>,
    groups: Box<[usize]>,
}

impl AccessList {
    /// That of those who are named in `allow`, or of all if nobody is, but for those in `deny`.
    #[must_use]
    pub fn new(allow: &[Selector], deny: &[Selector], directory: &ConsumerIndex) -> Self {
        let selected = |all: &[Selector]| (!all.is_empty()).then(|| ConsumerSet::new(all, directory));
        Self {
            allow: selected(allow),
            deny: selected(deny),
        }
    }

    /// Whether `caller` may.
    #[must_use]
    pub fn admits(&self, caller: &Caller<'_>) -> bool {
        let has = |callers: &ConsumerSet| callers.has(caller);
        self.allow.as_ref().is_none_or(has) && !self.deny.as_ref().is_some_and(has)
    }
}

impl ConsumerSet {
    /// The consumers and groups among those who are `named`.
    #[must_use]
    pub fn new(selected: &[Selector], directory: &ConsumerIndex) -> Self {
        let indices = |index_of: &dyn Fn(&Selector) -> Option<usize>| {
            let mut indices: Vec<usize> = selected.iter().filter_map(index_of).collect();
            indices.sort_unstable();
            indices.into_boxed_slice()
        };
        Self {
            consumers: indices(&|selector| match selector {
                Selector::Consumer(name) => directory.consumer(name),
                _ => None,
            }),
            groups: indices(&|selector| match selector {
                Selector::Group(name) => directory.group(name),
                _ => None,
            }),
        }
    }

    /// Whether `caller` is one of them.
    #[must_use]
    pub fn has(&self, caller: &Caller<'_>) -> bool {
        let mut groups = caller.consumer.groups.iter();
        self.consumers.binary_search(&caller.consumer.place).is_ok()
            || groups.any(|group| self.groups.binary_search(group).is_ok())
    }
}
