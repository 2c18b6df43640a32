//! The rules in force, each at a place of its own for as long as it is.

use std::ops::Index;
use std::sync::Arc;

use weir_rules::Rule;

/// The rules in force. A rule keeps its place when others come and go, since whoever worked out the charges of a
/// request by the former rules may yet ask for a decision: a place stands for no other rule in the change that
/// takes its rule out of force.
#[derive(Clone, Debug)]
pub struct Rules(Arc<[Option<Rule>]>);

impl Rules {
    /// `rules`, in their order.
    #[must_use]
    pub fn new(rules: Vec<Rule>) -> Self {
        Self(rules.into_iter().map(Some).collect())
    }

    /// What follows when `rules` come into force instead: whoever kept its name and what it counts by keeps its
    /// place. Others come to vacant places, or new ones: there are never more than two sets of rules need.
    pub(crate) fn replaced_by(&self, rules: Vec<Rule>) -> Self {
        let mut slots: Vec<Option<Rule>> = vec![None; self.0.len()];
        let mut added = Vec::new();
        for rule in rules {
            let same = |previous: &Option<Rule>| previous.as_ref().is_some_and(|previous| is_same_rule(previous, &rule));
            match self.0.iter().position(same) {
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

    /// The rules in force and their places, in rising order.
    pub fn iter(&self) -> impl Iterator<Item = (usize, &Rule)> {
        let slots = self.0.iter().enumerate();
        slots.filter_map(|(index, rule)| Some((index, rule.as_ref()?)))
    }

    /// The rule at `place`, if one is in force there.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<&Rule> {
        self.0.get(index)?.as_ref()
    }

    /// Every place with its rule, if it has one.
    pub(crate) fn slots(&self) -> &[Option<Rule>] {
        &self.0
    }
}

/// Panics where [`Rules::get`] has nothing.
impl Index<usize> for Rules {
    type Output = Rule;

    fn index(&self, rule_index: usize) -> &Rule {
        self.get(rule_index).expect("a rule is in force at this place")
    }
}

/// Whether both have the same counters where they have the same windows.
pub(crate) fn is_same_rule(previous: &Rule, rule: &Rule) -> bool {
    previous.name == rule.name && previous.count_by == rule.count_by
}
