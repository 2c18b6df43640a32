//! Passes the store's changes through the route gate (ADR 88).

use std::collections::BTreeSet;

use tokio::time::Instant;
use weir_kubernetes::{Kind, Manifest, Objects, adds_required_policy, waits_for_routes};

use super::{Store, source_of};
use crate::reflector::reference_tracker::ObjectKey;
use crate::reflector::route_gate::Ticket;
use crate::reflector::source::WatchSource;

/// The callback that returns whether a version of a route, or of one of its parents, belongs to this controller.
pub(crate) type IsManagedFn = Box<dyn Fn(&Objects, &ObjectKey, &Manifest) -> bool + Send>;

impl Store {
    /// Stores or queues the version `object` from `source`, or its deletion.
    pub(super) fn submit(&mut self, source: &WatchSource, key: ObjectKey, object: Option<Manifest>) {
        let stored = self.objects.get(key.0, &key.1);
        let last = self.route_gate.get(&key).map_or(stored, Option::as_ref);
        let is_same = match (last, &object) {
            (Some(last), Some(object)) => last.has_same_content(object),
            (last, object) => last.is_none() && object.is_none(),
        };
        if is_same {
            return match self.route_gate.get_mut(&key) {
                Some(queued) => *queued = object,
                None => self.set(key, object),
            };
        }
        let lists = self.lists_for(&key, last, object.as_ref());
        let is_initial = self.sources.get(source).is_some_and(|state| !state.is_listed());
        let is_first = is_initial && stored.is_none();
        let queued = |key: &ObjectKey| self.route_gate.get(key).map(Option::as_ref);
        let follows_routes = !self.route_gate.is_empty()
            && !is_first
            && waits_for_routes(&self.objects, &key, object.as_ref(), queued);
        let waits = !lists.is_empty() || queued(&key).is_some() || follows_routes;
        if !waits {
            return self.set(key, object);
        }
        let is_void = stored.is_none() && object.is_none();
        if is_first {
            self.queued_initial_objects.insert(key.clone());
        }
        self.route_gate.push(key.clone(), object, lists);
        if is_void {
            self.route_gate.discard(&key);
        }
    }

    /// Returns the sources of the policies that can apply to the change of an object from `old` to `new`.
    fn lists_for(
        &self,
        key: &ObjectKey,
        old: Option<&Manifest>,
        new: Option<&Manifest>,
    ) -> BTreeSet<WatchSource> {
        let (kind, name) = key;
        let is_parent = Kind::ROUTE_PARENTS.contains(kind);
        // The stored parents decide who manages an object, so they must be current.
        let may_be_managed = || {
            !self.was_ever_synced
                || self.has_queued_parents()
                || [old, new]
                    .into_iter()
                    .flatten()
                    .any(|one| (self.is_managed)(&self.objects, key, one))
        };
        if !((is_parent || Kind::ROUTES.contains(kind)) && may_be_managed()) {
            return BTreeSet::new();
        }
        let applies = |source: &&WatchSource| {
            let queued = self.route_gate.keys(Kind::Gateway).map(|(_, name)| name);
            let mut gateways = self
                .objects
                .iter(Kind::Gateway)
                .map(|(name, _)| name)
                .chain(queued);
            is_parent || source.covers(name) || gateways.any(|name| source.covers(name))
        };
        let policies = self.sources.keys().filter(|source| source.has_policies());
        policies.filter(applies).cloned().collect()
    }

    /// Whether the scope of `source` has a route or Gateway after the queued changes.
    pub(super) fn has_routes(&self, source: &WatchSource) -> bool {
        Kind::ROUTES.into_iter().chain([Kind::Gateway]).any(|kind| {
            let queued = self.route_gate.keys(kind).map(|(_, name)| name);
            let mut names = self.objects.iter(kind).map(|(name, _)| name).chain(queued);
            names.any(|name| source.covers(name) && !self.is_deleted(&(kind, name.clone())))
        })
    }

    /// Whether a change of a class, Gateway or `ListenerSet` that is or was this controller's is queued.
    pub(super) fn has_queued_parents(&self) -> bool {
        let mut queued = Kind::ROUTE_PARENTS
            .into_iter()
            .flat_map(|kind| self.route_gate.keys(kind));
        queued.any(|key| {
            let mut versions = self
                .route_gate
                .versions(key)
                .chain(self.objects.get(key.0, &key.1));
            versions.any(|one| (self.is_managed)(&self.objects, key, one))
        })
    }

    fn is_deleted(&self, key: &ObjectKey) -> bool {
        self.route_gate.get(key).is_some_and(Option::is_none)
    }

    /// Stores the queued changes whose turn has come, and calls `request_list` for the lists that the others wait for. Call it
    /// after each batch of events. Returns the arrival of the oldest change that still waits.
    pub(crate) fn release_changes(
        &mut self,
        now: Instant,
        request_list: impl FnMut(&WatchSource, Ticket),
    ) -> Option<Instant> {
        for (key, object) in self.route_gate.release(now, request_list) {
            self.queued_initial_objects.remove(&key);
            self.set(key, object);
        }
        self.queued_initial_objects
            .retain(|key| self.route_gate.get(key).is_some());
        self.route_gate.waiting_since()
    }

    /// Closes the objects whose deletion is queued, and the routes that wait for a required policy, so
    /// that they do not serve through an outage.
    pub(crate) fn close_outdated_objects(&mut self) {
        let queued = Kind::ALL.into_iter().flat_map(|kind| self.route_gate.keys(kind));
        let gains_policy = |key: &ObjectKey| {
            let stored = self
                .objects
                .get(key.0, &key.1)
                .filter(|_| Kind::ROUTES.contains(&key.0));
            let last = self.route_gate.get(key).and_then(Option::as_ref);
            stored
                .zip(last)
                .is_some_and(|(old, new)| adds_required_policy(old, new))
        };
        let outdated: Vec<_> = queued
            .filter(|key| self.is_deleted(key) || gains_policy(key))
            .cloned()
            .collect();
        for (kind, name) in outdated {
            if self.objects.close(kind, name) {
                self.spec_generation += 1;
                self.revision += 1;
            }
        }
    }

    /// Serves the objects in `cache` in place of a first list that is still queued. That includes those that were deleted since,
    /// because their replacements are queued.
    pub(super) fn fill_queued_kinds_from(&mut self, cache: &Objects) {
        let kinds: BTreeSet<_> = self
            .queued_initial_objects
            .iter()
            .map(|(kind, _)| *kind)
            .collect();
        for kind in kinds {
            for (name, object) in cache.iter(kind) {
                let key = (kind, name.clone());
                if self.objects.get(kind, name).is_none() && source_of(&self.sources, &key).is_some() {
                    self.put(kind, name.clone(), object.clone());
                    if self.route_gate.get(&key).is_none() {
                        self.route_gate.push(key, None, BTreeSet::new());
                    }
                }
            }
        }
        self.close_outdated_objects();
    }

    fn set(&mut self, (kind, name): ObjectKey, object: Option<Manifest>) {
        match object {
            Some(object) => self.put(kind, name, object),
            None => self.remove(kind, &name),
        }
    }
}
