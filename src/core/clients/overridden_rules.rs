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
        self.lock_families()
            .with_overrides
            .entry(family)
            .or_default()
            .active_override_count += 1;
    }

    /// Accounts for a record that has ended. `was_active` is true if [`OverriddenRules::record_activated`] counted it.
    pub(super) fn record_override_ended(&self, family: RuleId, was_active: bool, last_used: UnixMillis) {
        let mut state = self.lock_families();
        let usage = state.with_overrides.entry(family).or_default();
        usage.active_override_count -= usize::from(was_active);
        usage.last_used_at = usage.last_used_at.max(last_used);
    }

    /// Returns the families that have had a record, and have not been released since.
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

    /// Releases each family that has no active record and satisfies `can_release`, which receives its ID and its last use.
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
