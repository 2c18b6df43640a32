//! Groups each rule with its tiers.

use std::collections::HashMap;

use weir_core::clients::{parent_rule_name, tier_id};
use weir_core::decide::{Limiter, Rules};
use weir_core::{KeyHash, Rule, UnixMillis};

use crate::AdminError;

/// A rule with its tiers.
pub(crate) struct RuleFamily<'r> {
    pub(crate) rule_index: usize,
    pub(crate) rule: &'r Rule,
    /// The tiers and the rule itself, with their rule indices.
    pub(crate) members: Vec<(usize, &'r Rule)>,
}

impl<'r> RuleFamily<'r> {
    /// Returns all families by name.
    pub(crate) fn all_by_name(rules: &'r Rules) -> HashMap<&'r str, Self> {
        let mut families = HashMap::new();
        for (index, rule) in rules.iter() {
            let members = Vec::new();
            let family = families.entry(parent_rule_name(rule)).or_insert(Self {
                rule_index: index,
                rule,
                members,
            });
            family.members.push((index, rule));
            if rule.overrides.is_none() {
                (family.rule_index, family.rule) = (index, rule);
            }
        }
        families
    }

    /// Returns the family of the rule or tier `name`.
    pub(crate) fn find(rules: &'r Rules, name: &str) -> Result<Self, AdminError> {
        let found = rules.iter().find(|(_, rule)| rule.name == name);
        let family = found.and_then(|(_, rule)| Self::all_by_name(rules).remove(parent_rule_name(rule)));
        family.ok_or_else(|| {
            AdminError::NotFound(format!("rule `{name}` not found; `weir limits` lists all rules"))
        })
    }

    /// Returns the rule or tier that counted the last request of `key` before `time`, if that is tracked.
    pub(crate) fn last_seen_tier(
        &self,
        limiter: &Limiter,
        key: KeyHash,
        time: UnixMillis,
    ) -> Option<(usize, &'r Rule)> {
        let tier =
            (self.members.len() > 1).then(|| limiter.clients().tier_at(self.rule_index, key, time))??;
        let mut members = self.members.iter().copied();
        members.find(|(_, rule)| tier_id(rule) == tier)
    }
}
