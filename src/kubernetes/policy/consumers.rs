//! Finds references to consumers and groups that do not exist. Such a reference is reported but kept: it matches no request, and
//! applies as soon as its consumer exists.

use std::cell::OnceCell;
use std::collections::HashSet;

use weir_config::Config;
use weir_config::document::Item;
use weir_rules::Selector;

use crate::document::{elements_at, text_at, texts_at};

/// The consumers and groups of the node's configuration and of Kong's objects.
pub(crate) struct KnownConsumers<'c> {
    node: Option<&'c Config>,
    generated: &'c Item,
    /// Pairs of `consumer` or `group` and a name. There can be 100,000, so they are collected only if a policy names one.
    names: OnceCell<HashSet<(&'static str, &'c str)>>,
}

impl<'c> KnownConsumers<'c> {
    pub(crate) fn new(node: Option<&'c Config>, generated: &'c Item) -> Self {
        Self {
            node,
            generated,
            names: OnceCell::new(),
        }
    }

    /// Returns a message for each unknown name in `section`, which is a rule or an `auth` section.
    pub(crate) fn unknown_in(&self, section: &Item) -> Vec<String> {
        let plans = elements_at(section, "overrides").iter();
        ["for", "exempt", "allow", "deny"]
            .into_iter()
            .flat_map(|key| texts_at(section, key))
            .chain(plans.flat_map(|plan| texts_at(plan, "for")))
            .filter_map(|text| match text.parse().ok()? {
                Selector::Consumer(name) => Some(("consumer", name)),
                Selector::Group(name) => Some(("group", name)),
                _ => None,
            })
            .chain(texts_at(section, "anonymous").map(|name| ("consumer", name.to_owned())))
            .filter(|(kind, name)| {
                !self
                    .names
                    .get_or_init(|| self.collect_names())
                    .contains(&(*kind, name.as_str()))
            })
            .map(|(kind, name)| format!("unknown {kind} `{name}` (this entry matches no request)"))
            .collect()
    }

    /// Whether a client can authenticate as the consumer `name`.
    pub(crate) fn has_credentials(&self, name: &str) -> bool {
        let mut of_node = self.node.iter().flat_map(|node| node.consumers.iter());
        of_node.any(|one| one.name == name && !(one.credentials.is_empty() && one.issuers.is_empty()))
            || elements_at(self.generated, "consumers").iter().any(|one| {
                text_at(one, "name") == Some(name)
                    && ["keys", "basic", "tokens"]
                        .iter()
                        .any(|key| has_entries(one, key))
            })
    }

    /// Whether any consumer has a JWT issuer.
    pub(crate) fn has_issuers(&self) -> bool {
        let mut of_node = self.node.iter().flat_map(|node| node.consumers.iter());
        of_node.any(|one| !one.issuers.is_empty())
            || elements_at(self.generated, "consumers")
                .iter()
                .any(|one| has_entries(one, "tokens"))
    }

    fn collect_names(&self) -> HashSet<(&'static str, &'c str)> {
        let mut names = HashSet::new();
        if let Some(node) = self.node {
            names.extend(node.consumers.iter().map(|one| ("consumer", one.name.as_str())));
            let groups = node.consumers.iter().flat_map(|one| &one.groups);
            names.extend(
                groups
                    .chain(&node.consumer_groups)
                    .map(|name| ("group", name.as_str())),
            );
        }
        for consumer in elements_at(self.generated, "consumers") {
            names.extend(texts_at(consumer, "name").map(|name| ("consumer", name)));
            names.extend(texts_at(consumer, "groups").map(|name| ("group", name)));
        }
        names.extend(texts_at(self.generated, "consumer_groups").map(|name| ("group", name)));
        names
    }
}

fn has_entries(section: &Item, key: &str) -> bool {
    section.get(key).is_some_and(|value| !value.is_empty())
}
