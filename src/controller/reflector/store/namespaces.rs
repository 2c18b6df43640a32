//! Releases the queue of each namespace as early as the waiting changes of the others allow (ADR 95).

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use weir_kubernetes::{Dependencies, Kind, Manifest, Overtaken};

use super::Store;
use super::relations::{Plan, Relations};
use crate::reflector::reference_tracker::ObjectKey;
use crate::reflector::route_gate::Ticket;
use crate::reflector::source::WatchSource;

impl Store {
    /// Stores the queued changes whose turn has come, and calls `request_list` for the lists that the others wait for. Call it
    /// after each batch of events. A namespace has stalled once a change has waited for `timeout`.
    pub(crate) fn release_changes(
        &mut self,
        now: Instant,
        timeout: Duration,
        mut request_list: impl FnMut(&WatchSource, Ticket),
    ) {
        loop {
            let (listed, joined) = self.route_gate.advance(now, &mut request_list);
            let plan = Relations::new(self, &listed, &|since| since + timeout <= now).plan(&joined);
            if plan.released.is_empty() && plan.joined.is_empty() {
                break;
            }
            self.follow(plan);
        }
        self.queued_initial_objects
            .retain(|key| self.route_gate.get(key).is_some());
        self.publish_overtaking();
    }

    fn follow(&mut self, plan: Plan) {
        for (namespace, (other, position), effect) in plan.overtaken {
            let batch = self.route_gate.batch_mut(&other, position);
            if let Some(batch) = batch.filter(|_| plan.released.contains(&namespace)) {
                batch.overtaken.extend(effect);
            }
        }
        for namespace in plan.joined.difference(&plan.released) {
            self.route_gate.join_batches(namespace);
        }
        for namespace in &plan.released {
            for (key, object) in self.route_gate.pop(namespace) {
                self.queued_initial_objects.remove(&key);
                self.set(key, object);
            }
        }
    }

    /// Tells the translation which namespaces are overtaken.
    fn publish_overtaking(&mut self) {
        let mut all = BTreeMap::<_, Overtaken>::new();
        for (namespace, _, batch) in self.route_gate.batches() {
            if batch.overtaken != Overtaken::default() {
                all.entry(namespace.to_owned())
                    .or_default()
                    .extend(batch.overtaken.clone());
            }
        }
        if self.objects.overtaken != all {
            self.objects.overtaken = all;
            self.spec_generation += 1;
            self.revision += 1;
        }
    }

    /// Returns the stored and the queued versions of the objects of `kinds` in `namespace`.
    pub(super) fn versions_in<'s>(
        &'s self,
        namespace: &str,
        kinds: impl IntoIterator<Item = Kind>,
    ) -> impl Iterator<Item = (ObjectKey, &'s Manifest)> {
        kinds.into_iter().flat_map(move |kind| {
            let stored = self.objects.iter_in(kind, namespace);
            let queued = self.route_gate.changes(kind, Some(namespace));
            stored
                .map(move |(name, one)| ((kind, name.clone()), one))
                .chain(queued.filter_map(|(key, one)| Some((key.clone(), one?))))
        })
    }

    /// Returns the stored and the queued versions of all routes.
    pub(super) fn route_versions(&self) -> impl Iterator<Item = (ObjectKey, &Manifest)> {
        Kind::ROUTES.into_iter().flat_map(|kind| {
            let stored = self
                .objects
                .iter(kind)
                .map(move |(name, one)| ((kind, name.clone()), one));
            stored.chain(
                self.route_gate
                    .changes(kind, None)
                    .filter_map(|(key, one)| Some((key.clone(), one?))),
            )
        })
    }

    /// Returns the dependencies of the stored and queued routes of `namespace`.
    pub(super) fn dependencies_of_namespace(&self, namespace: &str) -> Dependencies {
        self.dependencies_of(self.versions_in(namespace, Kind::ROUTES.into_iter().chain([Kind::ListenerSet])))
    }

    /// Returns the dependencies of some `versions` of objects, including those that their `ListenerSet`s are about to get.
    pub(super) fn dependencies_of<'m>(
        &self,
        versions: impl IntoIterator<Item = (ObjectKey, &'m Manifest)>,
    ) -> Dependencies {
        let mut dependencies = Dependencies::default();
        for (key, object) in versions {
            dependencies.add(&self.objects, &key, object);
        }
        let sets = dependencies.parents().filter(|key| key.0 == Kind::ListenerSet);
        let queued = sets.filter_map(|key| Some((key.clone(), self.route_gate.get(key)?.as_ref()?)));
        for (key, set) in queued.collect::<Vec<_>>() {
            dependencies.add(&self.objects, &key, set);
        }
        dependencies
    }
}
