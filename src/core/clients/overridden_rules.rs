//! Tracks the rules whose decisions must consult a table of overrides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use weir_rules::{RuleId, UnixMillis};

/// The rule families ([`family_id`](super::family_id)) that have records in one override table. Decisions do not read it.
#[derive(Default)]
pub(super) struct OverriddenRules(Mutex<RuleFamilySets>);

#[derive(Default)]
struct RuleFamilySets {
    configured: BTreeSet<RuleId>,
    in_use: BTreeMap<RuleId, OverrideUsage>,
}

#[derive(Default)]
struct OverrideUsage {
    /// The number of active records, including those that have expired since their last sweep.
    active_records: usize,
    /// The last time at which one of the ended records applied.
    last_used: UnixMillis,
}

impl OverriddenRules {
    /// Sets the families of the current rules.
    pub(super) fn configure(&self, families: BTreeSet<RuleId>) {
        self.state().configured = families;
    }

    pub(super) fn configured(&self) -> BTreeSet<RuleId> {
        self.state().configured.clone()
    }

    /// Counts a record that has become active.
    pub(super) fn record_activated(&self, family: RuleId) {
        self.state().in_use.entry(family).or_default().active_records += 1;
    }

    /// Accounts for a record that has ended. `was_active` is true if [`OverriddenRules::record_activated`] counted it.
    pub(super) fn record_ended(&self, family: RuleId, was_active: bool, last_used: UnixMillis) {
        let mut state = self.state();
        let usage = state.in_use.entry(family).or_default();
        usage.active_records -= usize::from(was_active);
        usage.last_used = usage.last_used.max(last_used);
    }

    /// Returns the families that have had a record, and have not been released since.
    pub(super) fn in_use(&self) -> BTreeSet<RuleId> {
        self.state().in_use.keys().copied().collect()
    }

    pub(super) fn is_unused(&self) -> bool {
        self.state().in_use.is_empty()
    }

    /// Returns an upper bound on the active records of the current rules.
    pub(super) fn active_upper_bound(&self) -> usize {
        let state = self.state();
        let used = state.in_use.iter();
        let current = used.filter(|(id, _)| state.configured.contains(id));
        current.map(|(_, usage)| usage.active_records).sum()
    }

    /// Releases each family that has no active record and satisfies `can_release`, which receives its ID and its last use.
    pub(super) fn release(&self, can_release: impl Fn(RuleId, UnixMillis) -> bool) {
        let in_use = &mut self.state().in_use;
        in_use.retain(|family, usage| usage.active_records > 0 || !can_release(*family, usage.last_used));
    }

    fn state(&self) -> MutexGuard<'_, RuleFamilySets> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
