//! The in-memory store of all objects, which applies the events of each source. It does no I/O.
//!
//! A lost watch never removes anything. An object is removed only if the API server says that it is gone: by an event, by a
//! complete list without it, or because the resource type no longer exists.
//!
//! - `ordering`: decides which changes wait in the route gate.
//! - `namespaces`: releases the queues.
//! - `relations`: decides which queues may overtake others.

mod namespaces;
mod ordering;
mod relations;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use weir_kubernetes::{Kind, Manifest, Name, Objects};

use super::reference_tracker::{ObjectKey, ReferenceTracker};
use super::route_gate::{ListOutcome, RouteGate};
use super::source::{FetchRequest, SourceEvent, WatchSource};
pub(crate) use ordering::IsManagedFn;

/// A callback that returns the Secrets and `ConfigMap`s that the objects refer to.
pub(crate) type FindReferences<'r> = &'r dyn Fn(&Objects) -> BTreeSet<ObjectKey>;

/// The list and watch state of one source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceState {
    /// The source has not been listed yet.
    Unlisted,
    /// The source has not been listed, because access is forbidden.
    Forbidden,
    /// The source was listed, but its watch has failed, so its objects may be outdated.
    Stale,
    /// The source is being watched, so its objects are up to date.
    Watching,
}

impl SourceState {
    /// Whether the source has been listed at least once.
    fn is_listed(self) -> bool {
        matches!(self, Self::Stale | Self::Watching)
    }
}

/// Whether the objects in use come from the API server or from the object cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncState {
    /// No objects are in use, because the initial lists are not complete.
    #[default]
    AwaitingInitialLists,
    /// Some or all objects come from the object cache.
    UsingCachedObjects,
    /// All objects come from the API server.
    Synced,
}

/// A snapshot of all objects.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    pub(crate) objects: Objects,
    pub(crate) meta: SnapshotMeta,
}

/// The revision and sync state of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SnapshotMeta {
    /// Increases whenever an object changes.
    pub(crate) revision: u64,
    pub(crate) sync_state: SyncState,
    /// Whether Gateways, Ingresses and Services are up to date. If so, any of them that is absent from the snapshot is known to
    /// be deleted, except in `outdated_namespaces`.
    pub(crate) is_up_to_date: bool,
    /// The namespaces whose own watch of one of these kinds has failed, or in which a change of a Gateway waits.
    pub(crate) outdated_namespaces: BTreeSet<String>,
}

/// The in-memory store of all watched objects.
pub(crate) struct Store {
    objects: Objects,
    revision: u64,
    /// A counter that increases whenever an object changes, unless only its status changes.
    spec_generation: u64,
    sources: BTreeMap<WatchSource, SourceState>,
    /// Whether the wait for the initial lists has timed out.
    is_initial_sync_over: bool,
    has_loaded_cache: bool,
    /// Required sources, and those of `RoutePolicy` objects, whose last request was denied.
    forbidden: BTreeSet<WatchSource>,
    route_gate: RouteGate,
    is_managed: IsManagedFn,
    /// Whether a namespace can use a host only once its owner has given it up.
    pub(crate) has_exclusive_hosts: Arc<AtomicBool>,
    /// The objects from the first list of their source that wait in the gate.
    queued_initial_objects: BTreeSet<ObjectKey>,
    reference_tracker: ReferenceTracker,
    references_are_stale: bool,
    /// Whether the store was ever synced. After that, a new reference no longer affects the sync state.
    was_ever_synced: bool,
}

impl Store {
    pub(crate) fn new(sources: BTreeSet<WatchSource>, is_managed: IsManagedFn) -> Self {
        let unlisted = sources.into_iter().map(|one| (one, SourceState::Unlisted));
        Self {
            objects: Objects::default(),
            revision: 0,
            spec_generation: 0,
            sources: unlisted.collect(),
            is_initial_sync_over: false,
            has_loaded_cache: false,
            forbidden: BTreeSet::new(),
            route_gate: RouteGate::default(),
            is_managed,
            has_exclusive_hosts: Arc::default(),
            queued_initial_objects: BTreeSet::new(),
            reference_tracker: ReferenceTracker::default(),
            references_are_stale: true,
            was_ever_synced: false,
        }
    }

    /// Applies an event from `source`.
    pub(crate) fn apply(&mut self, source: &WatchSource, change: SourceEvent) {
        let Some(&state) = self.sources.get(source) else {
            return;
        };

        match change {
            SourceEvent::Forbidden if source.is_required() || source.kind == Kind::RoutePolicy => {
                self.forbidden.insert(source.clone());
            }
            SourceEvent::Listed(_) | SourceEvent::NotInstalled | SourceEvent::Watching => {
                self.forbidden.remove(source);
            }
            _ => {}
        }
        let state = match change {
            SourceEvent::Listed(_) if source.kind.is_loaded_only_if_referenced() => {
                self.reference_tracker
                    .invalidate_all(|(kind, name)| *kind == source.kind && source.covers(name));
                SourceState::Watching
            }
            SourceEvent::ReferencedObjectChanged(name) => {
                self.reference_tracker.invalidate(&(source.kind, name));
                state
            }
            SourceEvent::Fetched(name, object) => {
                let key = (source.kind, name.clone());
                let is_referenced = self.reference_tracker.record_success(&key);
                match object.filter(|_| is_referenced) {
                    Some(object) => self.put(source.kind, name, object),
                    None => self.remove(source.kind, &name),
                }
                state
            }
            SourceEvent::FetchFailed(name) => {
                self.reference_tracker.record_failure(&(source.kind, name));
                state
            }
            SourceEvent::Listed(objects) => {
                self.replace_source_objects(source, objects);
                SourceState::Watching
            }
            SourceEvent::ListEnded(ticket) => {
                let outcome = self.list_outcome(source, state);
                self.route_gate.record_list(source, ticket, outcome);
                state
            }
            // Removing a resource type deletes its objects first, so known objects show that it still exists.
            SourceEvent::ForbiddenOrNotInstalled => {
                let change = if self.has_objects(source) && state.is_listed() {
                    SourceEvent::Forbidden
                } else {
                    SourceEvent::NotInstalled
                };
                return self.apply(source, change);
            }
            SourceEvent::NotInstalled => {
                self.replace_source_objects(source, Vec::new());
                SourceState::Watching
            }
            SourceEvent::Applied(name, object) => {
                self.submit(source, (source.kind, name), Some(object), false);
                state
            }
            SourceEvent::Deleted(name) => {
                self.submit(source, (source.kind, name.clone()), None, false);
                // A fetch that is in flight may still return the deleted object, so fetch it again.
                self.reference_tracker.invalidate(&(source.kind, name));
                state
            }
            SourceEvent::Watching => SourceState::Watching,
            SourceEvent::Disconnected(_) | SourceEvent::Forbidden if state.is_listed() => SourceState::Stale,
            SourceEvent::Disconnected(_) => SourceState::Unlisted,

            SourceEvent::Forbidden => SourceState::Forbidden,
        };
        self.sources.insert(source.clone(), state);
        self.update_route_policy_state();
    }

    fn has_objects(&self, source: &WatchSource) -> bool {
        self.objects
            .iter(source.kind)
            .any(|(name, _)| source.covers(name))
    }

    /// Returns the outcome of the list that has left `source` in `state`.
    fn list_outcome(&self, source: &WatchSource, state: SourceState) -> ListOutcome {
        match state {
            // A node that was never allowed to list the policies serves without them.
            SourceState::Watching | SourceState::Forbidden => ListOutcome::Answered,
            // A namespace that is being deleted loses Weir's role, and its queue would never end.
            _ if self.forbidden.contains(source) && !self.has_routes(source) => ListOutcome::Answered,
            _ if self.has_objects(source) => ListOutcome::Failed,
            // The node knows of no policy, such as after the CRD was installed without a change of its role.
            _ if self.forbidden.contains(source) => ListOutcome::Answered,
            _ => ListOutcome::FailedWithoutPolicies,
        }
    }

    /// Tells the translation whether it runs without a list of the `RoutePolicy` objects.
    fn update_route_policy_state(&mut self) {
        let is_unlisted = self.is_initial_sync_over
            && self
                .unlisted_sources()
                .any(|source| source.kind == Kind::RoutePolicy);
        if self.objects.may_lack_route_policies != is_unlisted {
            self.objects.may_lack_route_policies = is_unlisted;
            self.spec_generation += 1;
            self.revision += 1;
        }
    }

    /// Stops waiting for the initial lists. Unlisted sources and queued routes are filled from `cache`, and forbidden kinds that
    /// are not required are skipped.
    pub(crate) fn end_initial_sync(&mut self, cache: Option<&Objects>, references: FindReferences<'_>) {
        self.is_initial_sync_over = true;
        self.update_route_policy_state();
        let Some(cache) = cache else { return };
        self.has_loaded_cache = true;
        for source in self.unlisted_sources().cloned().collect::<Vec<_>>() {
            if !source.kind.is_loaded_only_if_referenced() {
                for (name, object) in cache.iter(source.kind).filter(|(name, _)| source.covers(name)) {
                    self.put(source.kind, name.clone(), object.clone());
                }
            }
        }
        self.fill_queued_kinds_from(cache);
        // A cache file from an earlier Weir version also contains unreferenced objects.
        self.update_references(references);
        let never_fetched: Vec<_> = self.reference_tracker.never_fetched().cloned().collect();
        for (kind, name) in never_fetched {
            if let Some(object) = cache.get(kind, &name) {
                self.put(kind, name, object.clone());
            }
        }
    }

    /// Returns the referenced objects that must be fetched now. Call it after [`Self::release_changes`], before [`Self::meta`].
    pub(crate) fn start_fetches(&mut self, references: FindReferences<'_>) -> Vec<FetchRequest> {
        self.update_references(references);
        self.was_ever_synced |= self.sync_state() == SyncState::Synced;
        let sources = &self.sources;
        let is_watched =
            |key: &ObjectKey| matches!(source_of(sources, key), Some((_, SourceState::Watching)));
        let pending = self.reference_tracker.start_fetches(is_watched);
        let fetch = |(key, failures): (ObjectKey, u32)| {
            let source = source_of(sources, &key)?.0.clone();
            Some(FetchRequest {
                source,
                name: key.1,
                consecutive_failures: failures,
            })
        };
        pending.into_iter().filter_map(fetch).collect()
    }

    fn update_references(&mut self, references: FindReferences<'_>) {
        if std::mem::take(&mut self.references_are_stale) {
            let mut keys = references(&self.objects);
            keys.retain(|key| source_of(&self.sources, key).is_some());
            for (kind, name) in self.reference_tracker.replace_references(keys) {
                self.remove(kind, &name);
            }
        }
    }

    /// Returns whether a newly referenced object is still being loaded.
    pub(crate) fn is_loading(&self) -> bool {
        self.reference_tracker.is_loading()
    }

    /// Returns whether the initial sync has completed or timed out.
    pub(crate) fn is_initial_sync_over(&self) -> bool {
        self.is_initial_sync_over || self.sync_state() == SyncState::Synced
    }

    /// Returns a counter that increases whenever an object changes, unless only its status changes.
    pub(crate) fn spec_generation(&self) -> u64 {
        self.spec_generation
    }

    /// Returns the sources that have not been listed yet.
    pub(crate) fn unlisted_sources(&self) -> impl Iterator<Item = &WatchSource> {
        let unlisted = self.sources.iter().filter(|(_, state)| !state.is_listed());
        unlisted.map(|(source, _)| source)
    }

    /// Returns the kinds that this node needs, but is not authorized to list or watch.
    pub(crate) fn forbidden(&self) -> BTreeSet<Kind> {
        self.forbidden.iter().map(|source| source.kind).collect()
    }

    /// Returns whether every listed source still has a working watch.
    pub(crate) fn is_watching(&self) -> bool {
        !self.sources.values().any(|state| *state == SourceState::Stale)
    }

    fn sync_state(&self) -> SyncState {
        let is_listed = |state: &SourceState| state.is_listed();
        let is_ready = |state: &SourceState| {
            is_listed(state) || (self.is_initial_sync_over && *state == SourceState::Forbidden)
        };
        let states = || self.sources.values();
        let is_complete = || {
            let is_unavailable =
                |key| matches!(source_of(&self.sources, key), Some((_, SourceState::Forbidden)));
            self.was_ever_synced
                || (self.queued_initial_objects.is_empty()
                    && self.reference_tracker.keys_blocking_startup().all(is_unavailable))
        };
        let is_forbidden = |source: &WatchSource| source.is_required() && self.forbidden.contains(source);
        if self.unlisted_sources().any(is_forbidden) {
            SyncState::AwaitingInitialLists
        } else if states().all(is_ready) && states().any(is_listed) && is_complete() {
            SyncState::Synced
        } else if self.has_loaded_cache {
            SyncState::UsingCachedObjects
        } else {
            SyncState::AwaitingInitialLists
        }
    }

    /// Returns a snapshot of all objects.
    pub(crate) fn snapshot(&self) -> Snapshot {
        Snapshot {
            objects: self.objects.clone(),
            meta: self.meta(),
        }
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        let is_known = |(source, state): (&WatchSource, &SourceState)| match source.kind {
            Kind::GatewayClass | Kind::Gateway | Kind::Service => *state == SourceState::Watching,
            // A node that may not list Ingresses serves only Gateways.
            Kind::IngressClass | Kind::Ingress => {
                matches!(state, SourceState::Watching | SourceState::Forbidden)
            }
            _ => true,
        };
        let unknown = self.sources.iter().filter(|source| !is_known(*source));
        let unknown = unknown.map(|(source, _)| source.namespace.clone().unwrap_or_default());
        let parents = [Kind::GatewayClass, Kind::IngressClass, Kind::Gateway].into_iter();
        let queued = parents.flat_map(|kind| self.queued_parents(kind));
        let outdated: BTreeSet<_> = unknown.chain(queued.map(|name| name.namespace.clone())).collect();
        let sync_state = self.sync_state();
        SnapshotMeta {
            revision: self.revision,
            sync_state,
            is_up_to_date: sync_state == SyncState::Synced
                && !outdated.contains("")
                && self.queued_initial_objects.is_empty(),
            outdated_namespaces: outdated,
        }
    }

    fn replace_source_objects(&mut self, source: &WatchSource, objects: Vec<(Name, Manifest)>) {
        let listed: BTreeSet<&Name> = objects.iter().map(|(name, _)| name).collect();
        let known = self.objects.iter(source.kind).map(|(name, _)| name);
        let queued = self.route_gate.changes(source.kind, source.namespace.as_deref());
        let known = known.chain(queued.map(|((_, name), _)| name));
        let gone = known.filter(|name| source.covers(name) && !listed.contains(name));
        for name in gone.cloned().collect::<Vec<_>>() {
            self.submit(source, (source.kind, name), None, true);
        }
        for (name, object) in objects {
            self.submit(source, (source.kind, name), Some(object), true);
        }
    }

    /// Inserts or updates an object, unless the same resource version is already stored.
    fn put(&mut self, kind: Kind, name: Name, object: Manifest) {
        let known = self.objects.get(kind, &name);
        let known_version = known.and_then(Manifest::version);
        if known_version.is_none() || known_version != object.version() {
            // The status of a Service matters too, because it has the addresses.
            let is_changed =
                kind == Kind::Service || known.is_none_or(|known| !known.has_same_content(&object));
            self.spec_generation += u64::from(is_changed);
            self.references_are_stale |= is_changed && kind.affects_references();
            self.objects.insert(kind, name, object);
            self.revision += 1;
        }
    }

    fn remove(&mut self, kind: Kind, name: &Name) {
        if self.objects.remove(kind, name).is_some() {
            self.references_are_stale |= kind.affects_references();
            self.spec_generation += 1;
            self.revision += 1;
        }
    }
}

/// The source that watches the object at `key`, if any does.
fn source_of<'s>(
    sources: &'s BTreeMap<WatchSource, SourceState>,
    (kind, name): &ObjectKey,
) -> Option<(&'s WatchSource, &'s SourceState)> {
    let kind = *kind;
    let get = |namespace| sources.get_key_value(&WatchSource { kind, namespace });
    get(None).or_else(|| get(Some(name.namespace.clone())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::clock::now;
    use crate::reflector::route_gate::Ticket;
    use crate::reflector::source::normalize;

    fn build_object(name: &str, version: u32) -> (Name, Manifest) {
        let object =
            json!({"metadata": {"namespace": "shop", "name": name, "resourceVersion": version.to_string()}});
        normalize(Kind::HttpRoute, object).unwrap()
    }

    fn build_watch_source(kind: Kind) -> WatchSource {
        WatchSource {
            kind,
            namespace: None,
        }
    }

    fn build_store(kinds: &[Kind]) -> Store {
        Store::new(
            kinds.iter().map(|kind| build_watch_source(*kind)).collect(),
            Box::new(|_, _, _| true),
        )
    }

    fn stored_object_names(store: &Store) -> Vec<String> {
        let known = store.snapshot();
        known
            .objects
            .iter(Kind::HttpRoute)
            .map(|(name, _)| name.name.clone())
            .collect()
    }

    #[test]
    fn stored_objects_have_a_kind_and_no_managed_fields() {
        let (name, object) = normalize(
            Kind::HttpRoute,
            json!({"metadata": {"name": "a", "managedFields": [{}], "annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": "{}", "b": "c"}}}),
        )
        .unwrap();
        assert_eq!(name, Name::new("", "a"));
        let expected = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": {"name": "a", "annotations": {"b": "c"}}});
        assert_eq!(object.to_value(), expected);
        assert_eq!(normalize(Kind::Secret, json!({"metadata": {}})), None);
    }

    #[test]
    fn a_list_replaces_only_the_objects_of_its_source() {
        let within = |namespace: &str| WatchSource {
            kind: Kind::HttpRoute,
            namespace: Some(namespace.to_owned()),
        };
        let (shop, other) = (within("shop"), within("other"));
        let mut store = Store::new([shop.clone(), other.clone()].into(), Box::new(|_, _, _| true));
        store.apply(
            &shop,
            SourceEvent::Listed(vec![build_object("a", 1), build_object("b", 1)]),
        );
        let (_, c) = build_object("c", 1);
        store.apply(&other, SourceEvent::Listed(vec![(Name::new("other", "c"), c)]));
        assert_eq!(stored_object_names(&store), ["c", "a", "b"]);
        let revision = store.meta().revision;
        store.apply(
            &shop,
            SourceEvent::Listed(vec![build_object("a", 1), build_object("b", 1)]),
        );
        assert_eq!(store.meta().revision, revision, "nothing new was told");
        store.apply(&shop, SourceEvent::Listed(vec![build_object("b", 2)]));
        assert_eq!(stored_object_names(&store), ["c", "b"]);
        assert!(store.meta().revision > revision);
    }

    #[test]
    fn objects_are_used_once_all_were_heard_of() {
        let mut store = build_store(&[Kind::HttpRoute, Kind::Ingress]);
        store.apply(
            &build_watch_source(Kind::HttpRoute),
            SourceEvent::Listed(vec![build_object("a", 1)]),
        );
        assert_eq!(store.meta().sync_state, SyncState::AwaitingInitialLists);
        // An API server that has just started forbids all requests.
        store.apply(&build_watch_source(Kind::Ingress), SourceEvent::Forbidden);
        assert_eq!(store.meta().sync_state, SyncState::AwaitingInitialLists);
        store.end_initial_sync(None, &|_| BTreeSet::new());
        assert_eq!(store.meta().sync_state, SyncState::Synced);
    }

    #[test]
    fn a_node_starts_without_route_policies_and_reports_them_until_they_are_listed() {
        let mut store = build_store(&[Kind::HttpRoute, Kind::RoutePolicy]);
        store.apply(
            &build_watch_source(Kind::HttpRoute),
            SourceEvent::Listed(Vec::new()),
        );
        store.apply(&build_watch_source(Kind::RoutePolicy), SourceEvent::Forbidden);
        store.end_initial_sync(None, &|_| BTreeSet::new());
        let before = store.snapshot();
        assert_eq!(before.meta.sync_state, SyncState::Synced);
        assert!(before.objects.may_lack_route_policies);
        assert_eq!(store.forbidden(), [Kind::RoutePolicy].into());
        store.apply(
            &build_watch_source(Kind::RoutePolicy),
            SourceEvent::Listed(Vec::new()),
        );
        assert!(!store.snapshot().objects.may_lack_route_policies);
        assert!(store.meta().revision > before.meta.revision);
        assert!(store.forbidden().is_empty());
    }

    #[test]
    fn a_forbidden_security_kind_keeps_a_node_waiting_even_with_a_cache() {
        for kind in [
            Kind::LimitPolicy,
            Kind::KongPlugin,
            Kind::KongClusterPlugin,
            Kind::BackendTlsPolicy,
            Kind::ConfigMap,
            Kind::Secret,
        ] {
            let mut store = build_store(&[Kind::HttpRoute, kind]);
            store.apply(
                &build_watch_source(Kind::HttpRoute),
                SourceEvent::Listed(vec![build_object("a", 1)]),
            );
            store.apply(&build_watch_source(kind), SourceEvent::Forbidden);
            store.end_initial_sync(Some(&Objects::default()), &|_| BTreeSet::new());
            assert_eq!(
                (store.meta().sync_state, store.forbidden()),
                (SyncState::AwaitingInitialLists, [kind].into())
            );
            store.apply(&build_watch_source(kind), SourceEvent::Listed(Vec::new()));
            store.apply(&build_watch_source(kind), SourceEvent::ListEnded(Ticket::MAX));
            store.release_changes(now(), std::time::Duration::from_secs(10), |_, _| {});
            assert_eq!(
                (store.meta().sync_state, store.forbidden()),
                (SyncState::Synced, [].into())
            );
        }
    }

    #[test]
    fn a_node_that_may_list_nothing_waits() {
        let mut store = build_store(&[Kind::HttpRoute, Kind::Secret]);
        for kind in [Kind::HttpRoute, Kind::Secret] {
            store.apply(&build_watch_source(kind), SourceEvent::Forbidden);
        }
        store.end_initial_sync(None, &|_| BTreeSet::new());
        assert_eq!(store.meta().sync_state, SyncState::AwaitingInitialLists);
    }

    #[test]
    fn the_cache_replaces_a_source_until_it_is_listed() {
        let mut cache = Objects::default();
        let (name, old) = build_object("old", 1);
        cache.insert(Kind::HttpRoute, name, old);
        let mut store = build_store(&[Kind::HttpRoute, Kind::Gateway]);
        store.apply(
            &build_watch_source(Kind::Gateway),
            SourceEvent::Listed(Vec::new()),
        );
        store.end_initial_sync(Some(&cache), &|_| BTreeSet::new());
        assert_eq!(
            (stored_object_names(&store), store.meta().sync_state),
            (vec!["old".to_owned()], SyncState::UsingCachedObjects)
        );
        assert!(!store.meta().is_up_to_date);
        store.apply(
            &build_watch_source(Kind::HttpRoute),
            SourceEvent::Listed(vec![build_object("new", 2)]),
        );
        assert_eq!(
            (stored_object_names(&store), store.meta().sync_state),
            (vec!["new".to_owned()], SyncState::Synced)
        );
        assert!(store.meta().is_up_to_date);
    }

    #[test]
    fn only_referenced_secrets_are_taken_from_a_cache() {
        let (used, secret) = build_object("used", 1);
        let mut cache = Objects::default();
        cache.insert(Kind::Secret, used.clone(), secret.clone());
        cache.insert(Kind::Secret, Name::new("shop", "unused"), secret);
        let mut store = build_store(&[Kind::Secret]);
        store.end_initial_sync(Some(&cache), &|_| [(Kind::Secret, used.clone())].into());
        let known = store.snapshot();
        assert_eq!(
            known
                .objects
                .iter(Kind::Secret)
                .map(|(name, _)| name)
                .collect::<Vec<_>>(),
            [&used]
        );
    }

    #[test]
    fn a_lost_watch_or_permission_removes_nothing() {
        let mut store = build_store(&[Kind::HttpRoute, Kind::Gateway]);
        store.apply(
            &build_watch_source(Kind::Gateway),
            SourceEvent::Listed(Vec::new()),
        );
        store.apply(
            &build_watch_source(Kind::HttpRoute),
            SourceEvent::Listed(vec![build_object("a", 1)]),
        );
        for kind in [Kind::HttpRoute, Kind::Gateway] {
            for change in [SourceEvent::Disconnected(String::new()), SourceEvent::Forbidden] {
                store.apply(&build_watch_source(kind), change);
                assert_eq!(
                    (stored_object_names(&store), store.meta().sync_state),
                    (vec!["a".to_owned()], SyncState::Synced)
                );
            }
        }
        assert!(!store.meta().is_up_to_date);
        store.apply(&build_watch_source(Kind::Gateway), SourceEvent::Watching);
        assert!(store.meta().is_up_to_date);
        store.apply(&build_watch_source(Kind::HttpRoute), SourceEvent::NotInstalled);
        assert!(stored_object_names(&store).is_empty());
    }

    #[test]
    fn with_namespaces_the_services_of_weir_are_heard_of_too() {
        let is_listed = |namespaces: &[&str], kind| {
            let namespaces: Vec<_> = namespaces.iter().map(|name| (*name).to_owned()).collect();
            let sources = WatchSource::all_for_namespaces(&namespaces, "weir").into_iter();
            let sources = sources.filter(|source| source.kind == kind);
            let namespaces = sources.map(|source| source.namespace.unwrap_or("all".to_owned()));
            namespaces.collect::<Vec<_>>()
        };
        for namespaces in [&["shop"][..], &["shop", "weir", "shop"]] {
            assert_eq!(is_listed(namespaces, Kind::Service), ["shop", "weir"]);
            assert_eq!(is_listed(namespaces, Kind::Namespace), ["all"]);
        }
        assert_eq!(is_listed(&["shop"], Kind::Secret), ["shop"]);
        assert_eq!(is_listed(&[], Kind::Service), ["all"]);
    }
}
