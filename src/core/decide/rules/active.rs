//! The active rules, each at a stable index.

use std::ops::Index;
use std::sync::Arc;

use weir_rules::Rule;

/// The active rules. A rule keeps its index when others are added or removed, because charges computed under the previous rules
/// may still be decided. The change that removes a rule does not reuse its index.
#[derive(Clone, Debug)]
pub struct Rules(Arc<[Option<Rule>]>);

impl Rules {
    /// Creates the set with `rules` at consecutive indices.
    #[must_use]
    pub fn new(rules: Vec<Rule>) -> Self {
        Self(rules.into_iter().map(Some).collect())
    }

    /// Returns a new set in which `rules` replace the current rules. A rule with the same name and key keeps its index. Other
    /// rules take vacant or new indices, so the length never exceeds that of two rule sets combined.
    pub(crate) fn replaced_by(&self, rules: Vec<Rule>) -> Self {
        let mut slots: Vec<Option<Rule>> = vec![None; self.0.len()];
        let mut added = Vec::new();
        for rule in rules {
            let is_same = |previous: &Rule| is_same_rule(previous, &rule);
            match self.0.iter().position(|slot| slot.as_ref().is_some_and(is_same)) {
                Some(index) => slots[index] = Some(rule),
                None => added.push(rule),
            }
        }
        let mut added = added.into_iter();
        for (index, previous) in slots.iter_mut().zip(self.0.iter()) {
            if previous.is_none() {
                *index = added.next();
            }
        }
        slots.extend(added.map(Some));
        Self(slots.into())
    }

    /// Returns the active rules with their indices, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = (usize, &Rule)> {
        let slots = self.0.iter().enumerate();
        slots.filter_map(|(index, rule)| Some((index, rule.as_ref()?)))
    }

    /// Returns the active rule at `index`, if any.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<&Rule> {
        self.0.get(index)?.as_ref()
    }

    /// Returns the rule at each index, with `None` for a vacant one.
    pub(crate) fn rules_by_index(&self) -> &[Option<Rule>] {
        &self.0
    }
}

/// Panics if [`Rules::get`] returns `None`.
impl Index<usize> for Rules {
    type Output = Rule;

    fn index(&self, rule_index: usize) -> &Rule {
        self.get(rule_index).expect("a rule is in force at this place")
    }
}

/// Returns whether the two rules use the same counters for the periods that both have.
pub(crate) fn is_same_rule(previous: &Rule, rule: &Rule) -> bool {
    previous.name == rule.name && previous.count_by == rule.count_by
}
