//! Releases the queues of the namespaces, each as early as the objects that it shares with others allow (ADR 95).
//!
//! A namespace waits for earlier changes of the objects that its routes depend on. Their owner does not wait in turn: the store
//! records that it has overtaken the namespace, and the translation closes what that could expose.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;
use weir_kubernetes::{Dependencies, Kind, Manifest, Overtaken, may_expose_routes, shared_objects};

use super::Store;
use crate::reflector::reference_tracker::ObjectKey;
use crate::reflector::route_gate::{Batch, Ticket};
use crate::reflector::source::WatchSource;

/// The kinds that attach to a parent.
const ATTACHED_KINDS: [Kind; 4] = [Kind::HttpRoute, Kind::GrpcRoute, Kind::Ingress, Kind::ListenerSet];

/// The dependencies of the namespaces for which they were needed.
#[derive(Default)]
struct DependencyCache(BTreeMap<String, Dependencies>);

impl DependencyCache {
    fn get(&mut self, store: &Store, namespace: &str) -> &Dependencies {
        let entry = self.0.entry(namespace.to_owned());
        entry.or_insert_with(|| store.dependencies_of_namespace(namespace))
    }
}

impl Store {
    /// Stores the queued changes whose turn has come, and calls `request_list` for the lists that the others wait for. Call it
    /// after each batch of events.
    pub(crate) fn release_changes(&mut self, now: Instant, request_list: impl FnMut(&WatchSource, Ticket)) {
        let mut ready = self.route_gate.advance(now, request_list);
        let cache = &mut DependencyCache::default();
        // Namespaces that wait only for each other apply together.
        while !ready.is_empty() {
            let blocked = self.blocked_namespaces(&ready, cache);
            ready.retain(|namespace, _| !blocked.contains(namespace));
            if blocked.is_empty() {
                break;
            }
        }
        let batches = ready
            .keys()
            .filter_map(|namespace| Some((namespace, self.route_gate.pop(namespace)?)));
        for (namespace, batch) in batches.collect::<Vec<_>>() {
            self.record_overtaking(namespace, &batch, cache);
            for (key, object) in batch.changes {
                self.queued_initial_objects.remove(&key);
                self.set(key, object);
            }
        }
        self.queued_initial_objects
            .retain(|key| self.route_gate.get(key).is_some());
        self.publish_overtaking();
    }

    /// Returns those of `ready` that depend on an earlier change, which is not among the first batches of `ready`.
    fn blocked_namespaces(
        &self,
        ready: &BTreeMap<String, Ticket>,
        cache: &mut DependencyCache,
    ) -> BTreeSet<String> {
        let batches = self.route_gate.batches();
        let waiting =
            batches.filter(|(namespace, is_first, _)| !(*is_first && ready.contains_key(*namespace)));
        let waiting: Vec<_> = waiting.collect();
        let has_grants = self.objects.iter(Kind::ReferenceGrant).next().is_some();
        let mut is_blocked = |own: &str, ticket: Ticket| {
            let mut earlier = waiting
                .iter()
                .filter(|(other, _, batch)| *other != own && batch.first_ticket < ticket);
            let mut may_share_backend = None;
            earlier.any(|(other, _, batch)| {
                let mut shared = batch
                    .shared_objects
                    .iter()
                    .filter(|(_, earliest)| **earliest < ticket);
                if shared.any(|(key, _)| cache.get(self, own).contains(key)) {
                    return true;
                }
                let may_share = || has_grants && cache.get(self, own).may_share_backend(&self.objects);
                *may_share_backend.get_or_insert_with(may_share) && {
                    cache.get(self, other);
                    cache.0[own].shares_backend(&cache.0[*other], &self.objects)
                }
            })
        };
        let blocked = ready
            .iter()
            .filter(|(namespace, ticket)| is_blocked(namespace, **ticket));
        blocked.map(|(namespace, _)| namespace.clone()).collect()
    }

    /// Marks the earlier batches of other namespaces that `batch` of `namespace` affects. Call it before the batch is stored.
    fn record_overtaking(&mut self, namespace: &str, batch: &Batch, cache: &mut DependencyCache) {
        let is_earlier = |other: &Batch| other.first_ticket < batch.last_ticket;
        let others = self
            .route_gate
            .batches()
            .filter(|(other, _, one)| *other != namespace && is_earlier(one));
        let others: BTreeSet<_> = others.map(|(other, ..)| other.to_owned()).collect();
        if others.is_empty() {
            return;
        }
        let exposing = self.exposing_changes(batch);
        let routes = Kind::ROUTES.into_iter().flat_map(|kind| batch.changes_of(kind));
        let replaced = routes.filter_map(|(key, _)| Some((key.clone(), self.objects.get(key.0, &key.1)?)));
        let replaced =
            self.dependencies_of(replaced.filter(|(key, old)| (self.is_managed)(&self.objects, key, old)));
        if exposing.shared_objects.is_empty() && replaced.is_empty() {
            return;
        }
        for other in others {
            let (dependencies, mut effect) = (cache.get(self, &other), exposing.clone());
            effect.shared_objects.retain(|key, _| dependencies.contains(key));
            effect
                .namespaces
                .extend(replaced.shares_host(dependencies).then(|| namespace.to_owned()));
            for earlier in self.route_gate.batches_mut(&other).filter(|one| is_earlier(one)) {
                earlier.overtaken.extend(effect.clone());
            }
        }
    }

    /// Returns the shared objects through which `batch` may expose the routes that depend on them.
    fn exposing_changes(&self, batch: &Batch) -> Overtaken {
        let mut all = Overtaken::default();
        for (key, new) in &batch.changes {
            let old = self.objects.get(key.0, &key.1);
            if may_expose_routes(key.0, old, new.as_ref()) {
                let previous = old.filter(|_| Kind::ROUTE_PARENTS.contains(&key.0));
                let shared = shared_objects(key, old, new.as_ref()).into_iter();
                all.extend(Overtaken {
                    shared_objects: shared.map(|key| (key, previous.cloned())).collect(),
                    ..Overtaken::default()
                });
            }
        }
        all
    }

    /// Tells the translation which namespaces are overtaken.
    fn publish_overtaking(&mut self) {
        let mut all = BTreeMap::<_, Overtaken>::new();
        for (namespace, _, batch) in self.route_gate.batches() {
            let mut overtaken = batch.overtaken.clone();
            if !overtaken.namespaces.is_empty() {
                let routes = Kind::ROUTES.into_iter().flat_map(|kind| batch.changes_of(kind));
                let routes = routes.filter_map(|(key, route)| Some((key.clone(), route?.clone())));
                overtaken.waiting_routes.extend(routes);
            }
            if !(overtaken.shared_objects.is_empty() && overtaken.waiting_routes.is_empty()) {
                all.entry(namespace.to_owned()).or_default().extend(overtaken);
            }
        }
        if self.objects.overtaken != all {
            self.objects.overtaken = all;
            self.spec_generation += 1;
            self.revision += 1;
        }
    }

    /// Returns the dependencies of the stored and queued routes of `namespace`.
    pub(super) fn dependencies_of_namespace(&self, namespace: &str) -> Dependencies {
        let versions = ATTACHED_KINDS.into_iter().flat_map(|kind| {
            let stored = self
                .objects
                .iter_in(kind, namespace)
                .map(move |(name, one)| ((kind, name.clone()), one));
            let queued = self.route_gate.changes(kind, Some(namespace));
            stored.chain(queued.filter_map(|(key, one)| Some((key.clone(), one?))))
        });
        self.dependencies_of(versions)
    }

    /// Returns the dependencies of some `versions` of objects, including those that their `ListenerSet`s are about to get.
    pub(super) fn dependencies_of<'m>(
        &self,
        versions: impl Iterator<Item = (ObjectKey, &'m Manifest)>,
    ) -> Dependencies {
        let mut dependencies = Dependencies::default();
        versions.for_each(|(key, object)| dependencies.add(&self.objects, &key, object));
        let sets = dependencies.parents().filter(|key| key.0 == Kind::ListenerSet);
        let queued = sets.filter_map(|key| Some((key.clone(), self.route_gate.get(key)?.as_ref()?)));
        for (key, set) in queued.collect::<Vec<_>>() {
            dependencies.add(&self.objects, &key, set);
        }
        dependencies
    }
}
