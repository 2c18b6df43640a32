//! Compares the rules of two configurations.

use std::collections::{BTreeMap, BTreeSet};

use crate::Config;
use crate::model::rules::definition::RuleDefinition;
use crate::sections::rules::json::rules_to_json;

/// The difference between two versions of a rule with its tiers.
#[derive(Debug, PartialEq, Eq)]
pub enum RuleChange {
    /// Only the new configuration has the rule.
    Added,
    /// Only the previous configuration has the rule.
    Removed,
    /// The settings with these keys differ. Their values are omitted, because a selector can hold a secret.
    Changed(Vec<String>),
}

impl Config {
    /// Returns the rules that differ from those of `previous`, by name.
    #[must_use]
    pub fn rule_changes<'c>(&'c self, previous: &'c Self) -> BTreeMap<&'c str, RuleChange> {
        let [old, new] = [previous, self].map(families);
        let names: BTreeSet<_> = old.keys().chain(new.keys()).copied().collect();
        let changed = names.into_iter().filter(|name| old.get(name) != new.get(name));
        let changes = changed.map(|name| match (old.get(name), new.get(name)) {
            (Some(old), Some(new)) => (name, RuleChange::Changed(changed_keys(old, new))),
            (Some(_), None) => (name, RuleChange::Removed),
            (None, _) => (name, RuleChange::Added),
        });
        changes.collect()
    }
}

fn families(config: &Config) -> BTreeMap<&str, &[RuleDefinition]> {
    // Tiers precede their rule.
    let families = config
        .limits
        .rules
        .split_inclusive(|rule| rule.overrides.is_none());
    families
        .filter_map(|it| Some((it.last()?.name.as_str(), it)))
        .collect()
}

fn changed_keys(old: &[RuleDefinition], new: &[RuleDefinition]) -> Vec<String> {
    let [old, new] = [old, new].map(rules_to_json);
    let objects = [&old[0], &new[0]].into_iter().filter_map(|it| it.as_object());
    let keys: BTreeSet<_> = objects.flat_map(|it| it.keys()).collect();
    keys.into_iter()
        .filter(|key| old[0][key] != new[0][key])
        .cloned()
        .collect()
}
