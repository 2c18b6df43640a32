//! Tracks the rules whose decisions must consult a table of overrides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use weir_rules::{RuleId, UnixMillis};

/// The set of rule families ([`family_id`](super::family_id)) that have records in one override table. Request decisions do not
/// read this set directly.
#[derive(Default)]
pub(super) struct OverriddenRules(Mutex<RuleFamilySets>);

#[derive(Default)]
struct RuleFamilySets {
    configured: BTreeSet<RuleId>,
    with_overrides: BTreeMap<RuleId, OverrideUsage>,
}

#[derive(Default)]
struct OverrideUsage {
    /// The number of active records, including those that have expired since their last sweep.
    active_override_count: usize,
    /// The last time at which one of the ended records applied.
    last_used_at: UnixMillis,
}

impl OverriddenRules {
    /// Sets the families of the current rules.
    pub(super) fn configure(&self, families: BTreeSet<RuleId>) {
        self.lock_families().configured = families;
    }

    pub(super) fn configured_families(&self) -> BTreeSet<RuleId> {
        self.lock_families().configured.clone()
    }

    /// Counts a record that has become active.
    pub(super) fn record_activated(&self, family: RuleId) {
        let in_use = &mut self.lock_families().with_overrides;
        in_use.entry(family).or_default().active_override_count += 1;
    }

    /// Updates the statistics of `family` for an override that has ended. `was_active` is true if
    /// [`OverriddenRules::record_activated`] counted the override.
    pub(super) fn record_override_ended(&self, family: RuleId, was_active: bool, last_used: UnixMillis) {
        let mut state = self.lock_families();
        let usage = state.with_overrides.entry(family).or_default();
        usage.active_override_count -= usize::from(was_active);
        usage.last_used_at = usage.last_used_at.max(last_used);
    }

    /// Returns the rule families that have had an override and have not been removed as idle since.
    pub(super) fn in_use(&self) -> BTreeSet<RuleId> {
        self.lock_families().with_overrides.keys().copied().collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lock_families().with_overrides.is_empty()
    }

    /// Returns an upper bound on the active records of the current rules.
    pub(super) fn active_overrides_upper_bound(&self) -> usize {
        let state = self.lock_families();
        let used = state.with_overrides.iter();
        let current = used.filter(|(id, _)| state.configured.contains(id));
        current.map(|(_, usage)| usage.active_override_count).sum()
    }

    /// Removes each rule family that has no active override and satisfies `can_release`. The callback receives the family's ID
    /// and the last time at which one of its overrides applied.
    pub(super) fn remove_idle_families(&self, can_release: impl Fn(RuleId, UnixMillis) -> bool) {
        let in_use = &mut self.lock_families().with_overrides;
        in_use.retain(|family, usage| {
            usage.active_override_count > 0 || !can_release(*family, usage.last_used_at)
        });
    }

    fn lock_families(&self) -> MutexGuard<'_, RuleFamilySets> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
