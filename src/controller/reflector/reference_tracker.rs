//! Tracks which referenced Secrets and `ConfigMap`s need to be fetched. This module does no I/O.
//!
//! At most one fetch per object is in flight, so results cannot arrive out of order. An object that changes during a fetch is
//! fetched again.

use std::collections::{BTreeMap, BTreeSet};

use weir_kubernetes::{Kind, Name};

/// The number of failed fetches after which a starting node stops waiting for an object. Without this limit, one object that
/// the API server cannot return would keep all new pods unready. References to the missing object fail closed.
const STARTUP_FETCH_FAILURES_MAX: u32 = 5;

pub(crate) type ObjectKey = (Kind, Name);

#[derive(Debug, Default)]
pub(crate) struct ReferenceTracker {
    states: BTreeMap<ObjectKey, FetchState>,
    in_flight: BTreeSet<ObjectKey>,
}

#[derive(Debug, Default)]
struct FetchState {
    /// Whether a fetch has succeeded. A fetch that finds no object also counts as a success.
    is_loaded: bool,
    /// Whether the object has had no reported change since its last fetch began.
    is_fresh: bool,
    /// Consecutive failed fetches.
    consecutive_failures: u32,
}

impl ReferenceTracker {
    /// Replaces the set of referenced objects. Returns those that are no longer in it.
    pub(crate) fn replace_references(&mut self, keys: BTreeSet<ObjectKey>) -> Vec<ObjectKey> {
        let mut previous = std::mem::take(&mut self.states);
        for key in keys {
            let state = previous.remove(&key).unwrap_or_default();
            self.states.insert(key, state);
        }
        previous.into_keys().collect()
    }

    /// Records that an object has changed. Unreferenced objects are ignored.
    pub(crate) fn invalidate(&mut self, key: &ObjectKey) {
        if let Some(state) = self.states.get_mut(key) {
            state.is_fresh = false;
        }
    }

    /// Records that changes to the `affected` objects may have been missed.
    pub(crate) fn invalidate_all(&mut self, affected: impl Fn(&ObjectKey) -> bool) {
        for (key, state) in &mut self.states {
            state.is_fresh &= !affected(key);
        }
    }

    /// Marks the objects that need a fetch as in flight, and returns them with their failure counts. Skips objects for which
    /// `is_watched` is false, because later changes to them would be missed.
    pub(crate) fn start_fetches(&mut self, is_watched: impl Fn(&ObjectKey) -> bool) -> Vec<(ObjectKey, u32)> {
        let mut pending = Vec::new();
        for (key, state) in &mut self.states {
            if !state.is_fresh && is_watched(key) && self.in_flight.insert(key.clone()) {
                state.is_fresh = true;
                pending.push((key.clone(), state.consecutive_failures));
            }
        }
        pending
    }

    /// Records a successful fetch. Returns whether the object is still referenced.
    pub(crate) fn record_success(&mut self, key: &ObjectKey) -> bool {
        self.in_flight.remove(key);
        let Some(state) = self.states.get_mut(key) else {
            return false;
        };
        (state.is_loaded, state.consecutive_failures) = (true, 0);
        true
    }

    /// Records a failed fetch, so that it is retried.
    pub(crate) fn record_failure(&mut self, key: &ObjectKey) {
        self.in_flight.remove(key);
        if let Some(state) = self.states.get_mut(key) {
            (state.is_fresh, state.consecutive_failures) =
                (false, state.consecutive_failures.saturating_add(1));
        }
    }

    /// The objects that have never been fetched.
    pub(crate) fn never_fetched(&self) -> impl Iterator<Item = &ObjectKey> {
        let unloaded = self.states.iter().filter(|(_, state)| !state.is_loaded);
        unloaded.map(|(key, _)| key)
    }

    /// The objects that a starting node waits for.
    pub(crate) fn keys_blocking_startup(&self) -> impl Iterator<Item = &ObjectKey> {
        self.never_fetched()
            .filter(|key| self.states[*key].consecutive_failures < STARTUP_FETCH_FAILURES_MAX)
    }

    /// Whether the first fetch of a newly referenced object is in flight.
    pub(crate) fn is_loading(&self) -> bool {
        let mut states = self.in_flight.iter().filter_map(|key| self.states.get(key));
        states.any(|state| !state.is_loaded && state.consecutive_failures == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tracker_with_secret() -> (ReferenceTracker, ObjectKey) {
        let key = (Kind::Secret, Name::new("shop", "tls"));
        let mut tracker = ReferenceTracker::default();
        tracker.replace_references([key.clone()].into());
        (tracker, key)
    }

    #[test]
    fn a_change_during_a_fetch_causes_another_one_afterwards() {
        let (mut tracker, key) = tracker_with_secret();
        assert_eq!(tracker.start_fetches(|_| false), []);
        assert_eq!(tracker.start_fetches(|_| true).len(), 1);
        tracker.invalidate(&key);
        assert_eq!(tracker.start_fetches(|_| true), []);
        assert!(tracker.record_success(&key));
        assert_eq!(tracker.start_fetches(|_| true).len(), 1);
        assert!(tracker.record_success(&key));
        assert_eq!(tracker.start_fetches(|_| true), []);
    }

    #[test]
    fn an_object_that_cannot_be_fetched_blocks_neither_updates_nor_startup() {
        let (mut tracker, key) = tracker_with_secret();
        for failures in 0..STARTUP_FETCH_FAILURES_MAX {
            assert_eq!(tracker.start_fetches(|_| true), [(key.clone(), failures)]);
            assert_eq!(
                (tracker.is_loading(), tracker.keys_blocking_startup().count()),
                (failures == 0, 1)
            );
            tracker.record_failure(&key);
        }
        assert_eq!(tracker.keys_blocking_startup().count(), 0);
    }
}
