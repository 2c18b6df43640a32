//! Decides which of the store's changes wait in the route gate, and for which lists (ADR 95).

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use weir_kubernetes::{
    Kind, Manifest, Name, Objects, adds_required_policy, may_expose_routes, shared_objects, waits_for_routes,
};

use super::{Store, source_of};
use crate::reflector::reference_tracker::ObjectKey;
use crate::reflector::route_gate::Change;
use crate::reflector::source::WatchSource;

/// The callback that returns whether a version of a route, or of one of its parents, belongs to this controller.
pub(crate) type IsManagedFn = Box<dyn Fn(&Objects, &ObjectKey, &Manifest) -> bool + Send>;

impl Store {
    /// Stores or queues the version `object` from `source`, or its deletion.
    pub(super) fn submit(
        &mut self,
        source: &WatchSource,
        key: ObjectKey,
        object: Option<Manifest>,
        is_from_list: bool,
    ) {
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
        let is_initial = self.sources.get(source).is_some_and(|state| !state.is_listed());
        let is_first = is_initial && stored.is_none();
        let queued = |key: &ObjectKey| self.route_gate.get(key).map(Option::as_ref);
        let follows_routes = !self.route_gate.is_empty()
            && !is_first
            && waits_for_routes(&self.objects, &key, object.as_ref(), queued);
        let lists = self.lists_for(&key, last, object.as_ref());
        let waits = !lists.is_empty() || queued(&key).is_some() || follows_routes;
        if !waits {
            return self.set(key, object);
        }
        let is_parent = Kind::ROUTE_PARENTS.contains(&key.0);
        let shared = match is_parent && lists.is_empty() {
            true => BTreeSet::new(),
            false => shared_objects(&key, last, object.as_ref()),
        };
        let (is_void, old) = (stored.is_none() && object.is_none(), last.cloned());
        if is_parent && !lists.is_empty() && may_expose_routes(key.0, last, object.as_ref()) {
            self.list_attached_namespaces(&key);
        }
        if is_first {
            self.queued_initial_objects.insert(key.clone());
        }
        let change = Change {
            key: key.clone(),
            old,
            new: object,
            shared_objects: shared,
            is_from_list,
        };
        self.route_gate.push(change, lists);
        if is_void {
            self.route_gate.discard(&key);
        }
    }

    /// Returns the sources of the policies that the change of an object from `old` to `new` waits for.
    fn lists_for(
        &self,
        key: &ObjectKey,
        old: Option<&Manifest>,
        new: Option<&Manifest>,
    ) -> BTreeSet<WatchSource> {
        let (kind, name) = key;
        let versions = || [old, new].into_iter().flatten();
        // The stored parents decide who manages an object, so they must be current.
        let may_be_managed = || {
            !self.was_ever_synced
                || versions().any(|one| (self.is_managed)(&self.objects, key, one))
                || (Kind::ROUTE_PARENTS.into_iter()).any(|kind| self.queued_parents(kind).next().is_some())
        };
        if !((Kind::ROUTE_PARENTS.contains(kind) || Kind::ROUTES.contains(kind)) && may_be_managed()) {
            return BTreeSet::new();
        }
        let mut namespaces = BTreeSet::from([name.namespace.clone()]);
        let dependencies = self.dependencies_of(versions().map(|one| (key.clone(), one)));
        namespaces.extend(dependencies.parents().map(|(_, parent)| parent.namespace.clone()));
        if let Some(class) = new.filter(|_| !kind.resource().is_namespaced) {
            namespaces.extend(self.namespaces_adopted_by(key, class));
        }
        namespaces
            .iter()
            .flat_map(|namespace| self.policy_sources(namespace))
            .collect()
    }

    fn policy_sources(&self, namespace: &str) -> impl Iterator<Item = WatchSource> {
        Kind::POLICIES.into_iter().filter_map(move |kind| {
            let (source, _) = source_of(&self.sources, &(kind, Name::new(namespace, "")))?;
            Some(source.clone())
        })
    }

    /// Returns the namespaces with a route or Gateway that becomes this controller's through the version `class` of `key`.
    fn namespaces_adopted_by(&self, key: &ObjectKey, class: &Manifest) -> BTreeSet<String> {
        let mut next = self.objects.clone();
        next.insert(key.0, key.1.clone(), class.clone());
        let kinds = Kind::ROUTES.into_iter().chain([Kind::Gateway]);
        let all = kinds.flat_map(|kind| {
            self.objects
                .iter(kind)
                .map(move |(name, one)| ((kind, name.clone()), one))
        });
        let adopted = all.filter(|(key, one)| {
            !(self.is_managed)(&self.objects, key, one) && (self.is_managed)(&next, key, one)
        });
        adopted.map(|((_, name), _)| name.namespace).collect()
    }

    /// Lists the policies of the namespaces with routes on `parent`, whose change may serve them in a new place. The change waits
    /// for these lists only until such a namespace stalls.
    fn list_attached_namespaces(&mut self, parent: &ObjectKey) {
        // At the start, all routes wait for their own lists.
        let sources = self
            .sources
            .keys()
            .filter(|source| self.was_ever_synced && source.kind == Kind::RoutePolicy);
        let namespaces = sources.filter_map(|source| source.namespace.clone());
        let attached =
            namespaces.filter(|namespace| self.dependencies_of_namespace(namespace).contains(parent));
        for namespace in attached.collect::<Vec<_>>() {
            let lists = self.policy_sources(&namespace).collect();
            self.route_gate.list_for_parent(&namespace, lists);
        }
    }

    /// Whether the scope of `source` has a route or Gateway after the queued changes.
    pub(super) fn has_routes(&self, source: &WatchSource) -> bool {
        Kind::ROUTES.into_iter().chain([Kind::Gateway]).any(|kind| {
            let queued = self.route_gate.changes(kind, source.namespace.as_deref());
            let stored = self.objects.iter(kind).map(|(name, _)| name);
            let mut names = stored.chain(queued.map(|((_, name), _)| name));
            names.any(|name| source.covers(name) && !self.is_deleted(&(kind, name.clone())))
        })
    }

    /// Returns the objects of `kind`, a kind of parent, that have a queued change and are or were this controller's.
    pub(super) fn queued_parents(&self, kind: Kind) -> impl Iterator<Item = &Name> {
        self.route_gate.changes(kind, None).filter_map(|(key, queued)| {
            let mut versions = queued.into_iter().chain(self.objects.get(key.0, &key.1));
            versions
                .any(|one| (self.is_managed)(&self.objects, key, one))
                .then_some(&key.1)
        })
    }

    fn is_deleted(&self, key: &ObjectKey) -> bool {
        self.route_gate.get(key).is_some_and(Option::is_none)
    }

    /// Closes the outdated objects of each namespace whose changes have waited for `timeout`. Returns those namespaces, and the
    /// time at which the next batch of changes would stall.
    pub(crate) fn close_stalled_namespaces(
        &mut self,
        now: Instant,
        timeout: Duration,
    ) -> (BTreeSet<String>, Option<Instant>) {
        let waiting = self.route_gate.waiting_since();
        let deadlines = waiting.map(|(namespace, since)| (since + timeout, namespace));
        let (stalled, others): (Vec<_>, Vec<_>) = deadlines.partition(|(deadline, _)| *deadline <= now);
        let next = others.into_iter().map(|(deadline, _)| deadline).min();
        let stalled: BTreeSet<_> = stalled
            .into_iter()
            .map(|(_, namespace)| namespace.to_owned())
            .collect();
        for namespace in &stalled {
            self.close_outdated_objects(Some(namespace));
        }
        (stalled, next)
    }

    /// Closes the objects whose deletion is queued, and the routes that wait for a required policy, so that they do not serve
    /// through an outage. It covers one namespace, or all.
    fn close_outdated_objects(&mut self, namespace: Option<&str>) {
        let queued = Kind::ALL
            .into_iter()
            .flat_map(|kind| self.route_gate.changes(kind, namespace));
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
            .map(|(key, _)| key)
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
                        let change = Change {
                            key,
                            old: Some(object.clone()),
                            new: None,
                            shared_objects: BTreeSet::new(),
                            is_from_list: true,
                        };
                        self.route_gate.push(change, BTreeSet::new());
                    }
                }
            }
        }
        self.close_outdated_objects(None);
    }

    pub(super) fn set(&mut self, (kind, name): ObjectKey, object: Option<Manifest>) {
        match object {
            Some(object) => self.put(kind, name, object),
            None => self.remove(kind, &name),
        }
    }
}
