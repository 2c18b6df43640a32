//! Decides which namespaces may overtake the waiting changes of others (ADR 95).

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::time::Instant;
use weir_kubernetes::{
    ChangedRequests, Cutoff, Dependencies, Kind, Manifest, Name, Overtaken, RouteMatches, Wait,
    changes_client_validation, controlled_objects, may_expose_routes, shared_objects,
};

use super::Store;
use crate::reflector::reference_tracker::ObjectKey;
use crate::reflector::route_gate::{Batch, Position, Ticket};

/// What to do with the queues.
#[derive(Default)]
pub(super) struct Plan {
    /// The namespaces whose first batch applies.
    pub(super) released: BTreeSet<String>,
    /// The namespaces whose second batch joins the first, because they wait only for each other.
    pub(super) joined: BTreeSet<String>,
    /// The batches that a namespace overtakes if it is released, with the effect.
    pub(super) overtaken: Vec<(String, (String, Position), Overtaken)>,
}

/// A batch with its namespace.
type QueuedBatch<'s> = (&'s str, Position, &'s Batch);

/// Compares the batches of different namespaces. It reads the routes of a namespace only when it needs them, and only once.
pub(super) struct Relations<'s> {
    store: &'s Store,
    /// The namespaces whose first batch has all its lists.
    listed: &'s BTreeSet<String>,
    has_stalled: &'s dyn Fn(Instant) -> bool,
    dependencies: BTreeMap<&'s str, Dependencies>,
    requests: BTreeMap<(&'s str, Position), Rc<ChangedRequests>>,
    shared_changes: BTreeMap<(&'s str, Position), Rc<SharedChanges<'s>>>,
    protected_routes: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// The routes of one namespace, or of all.
    routes: BTreeMap<Option<&'s str>, Rc<[RouteVersion]>>,
}

/// A stored or queued version of a route.
struct RouteVersion {
    key: ObjectKey,
    matches: RouteMatches,
    dependencies: Dependencies,
}

/// The changes of a batch that the routes of other namespaces may not be prepared for, by the object that those routes use.
type SharedChanges<'s> = Vec<(ObjectKey, Effect<'s>)>;

/// What a change can do to the routes that use a shared object.
#[derive(Clone, Copy)]
enum Effect<'s> {
    /// Their requests can fail.
    Withdraws,
    /// They can lose their protection.
    Relaxes,
    /// They can be served on other listeners than with this previous version of their parent.
    Moves(Option<&'s Manifest>),
}

impl<'s> Relations<'s> {
    pub(super) fn new(
        store: &'s Store,
        listed: &'s BTreeSet<String>,
        has_stalled: &'s dyn Fn(Instant) -> bool,
    ) -> Self {
        Self {
            store,
            listed,
            has_stalled,
            dependencies: BTreeMap::new(),
            requests: BTreeMap::new(),
            shared_changes: BTreeMap::new(),
            protected_routes: BTreeMap::new(),
            routes: BTreeMap::new(),
        }
    }

    /// Decides on the namespaces whose first batch has its lists. Those that wait only for each other apply together.
    pub(super) fn plan(mut self, joined_for_policy: &'s BTreeSet<String>) -> Plan {
        let batches = self.store.route_gate.batches();
        let (listed, mut awaiting_lists): (Vec<_>, Vec<_>) =
            batches.partition(|(namespace, ..)| self.listed.contains(*namespace));
        let (mut ready, mut waiting): (Vec<_>, Vec<_>) = listed
            .into_iter()
            .partition(|(_, position, _)| *position == Position::Front);
        let mut plan = Plan::default();
        // Waiting for a list is no reason to join a namespace's batches: a stream of changes would renew that wait without end.
        while let Some(earlier) = awaiting_lists.pop() {
            for later in self.take_blocked(&mut ready, earlier, &mut plan) {
                awaiting_lists.push(later);
                awaiting_lists.extend(waiting.extract_if(.., |(namespace, ..)| *namespace == later.0));
            }
        }
        let mut awaited = Vec::new();
        while let Some(earlier @ (other, position, _)) = waiting.pop() {
            let blocked = self.take_blocked(&mut ready, earlier, &mut plan);
            awaited.extend((position == Position::Back && !blocked.is_empty()).then_some(other));
            waiting.extend(blocked);
        }
        plan.released = ready
            .iter()
            .map(|(namespace, ..)| (*namespace).to_owned())
            .collect();
        awaited.retain(|namespace| !plan.released.contains(*namespace));
        plan.joined = self.group_of(awaited);
        plan.joined.extend(self.partners_of(joined_for_policy));
        plan
    }

    /// Removes and returns the batches of `ready` that wait for `earlier`, and records how the others would overtake it.
    fn take_blocked(
        &mut self,
        ready: &mut Vec<QueuedBatch<'s>>,
        earlier: QueuedBatch<'s>,
        plan: &mut Plan,
    ) -> Vec<QueuedBatch<'s>> {
        let (other, position, _) = earlier;
        let blocked = ready.extract_if(.., |&mut later @ (namespace, _, batch)| {
            if namespace == other {
                return false;
            }
            let (wait, effect) = self.compare(later, batch.last_ticket, earlier);
            let is_blocked = self.blocks(earlier, wait);
            if !is_blocked && effect != Overtaken::default() {
                plan.overtaken
                    .push((namespace.to_owned(), (other.to_owned(), position), effect));
            }
            is_blocked
        });
        blocked.collect()
    }

    /// Returns `namespaces`, and all whose second batch they wait for once their own are joined. If these join their batches at the
    /// same time, no later change of a route can delay the group.
    fn group_of(&mut self, mut namespaces: Vec<&'s str>) -> BTreeSet<String> {
        let gate = &self.store.route_gate;
        let mut last_needed = BTreeMap::from_iter(namespaces.iter().map(|one| (*one, Position::Back)));
        while let Some(namespace) = namespaces.pop() {
            let last = last_needed[namespace];
            let own = Vec::from_iter(
                gate.batches()
                    .filter(|(other, position, _)| *other == namespace && *position <= last),
            );
            let ticket = own.last().map_or(0, |(.., batch)| batch.last_ticket);
            for earlier @ (other, position, _) in gate.batches() {
                let waits = |later: &QueuedBatch<'s>| {
                    let (wait, _) = self.compare(*later, ticket, earlier);
                    self.blocks(earlier, wait)
                };
                if other != namespace && last_needed.get(other) < Some(&position) && own.iter().any(waits) {
                    last_needed.insert(other, position);
                    namespaces.push(other);
                }
            }
        }
        last_needed.retain(|_, position| *position == Position::Back);
        last_needed.into_keys().map(str::to_owned).collect()
    }

    /// Returns the namespaces that wait for those that have `joined` their batches for a policy, and whose second batch these need.
    /// They must join now, because a later join would need another list, during which the policy can change again.
    fn partners_of(&mut self, joined: &'s BTreeSet<String>) -> Vec<String> {
        let needed = self.group_of(joined.iter().map(String::as_str).collect());
        let batches = self.store.route_gate.batches();
        let (own, mut others): (Vec<_>, Vec<_>) = batches
            .filter(|(one, position, _)| *position == Position::Front && needed.contains(*one))
            .partition(|(one, ..)| joined.contains(*one));
        let blocked = own
            .into_iter()
            .flat_map(|own| self.take_blocked(&mut others, own, &mut Plan::default()));
        blocked.map(|(one, ..)| one.to_owned()).collect()
    }

    /// Whether a `wait` for a batch still lasts.
    fn blocks(&self, (namespace, _, batch): QueuedBatch<'s>, wait: Wait) -> bool {
        // A batch cannot apply before the one in front of it.
        let first = self.store.route_gate.batch(namespace, Position::Front);
        let first = first.filter(|_| !self.listed.contains(namespace));
        let is_stalled = || first.unwrap_or(batch).waiting_since.is_some_and(self.has_stalled);
        wait == Wait::Always || (wait == Wait::UntilStall && !is_stalled())
    }

    /// Returns how long the batch `later` waits for the changes before `ticket` in `earlier`, and what to close if it overtakes them.
    fn compare(
        &mut self,
        later: QueuedBatch<'s>,
        ticket: Ticket,
        earlier: QueuedBatch<'s>,
    ) -> (Wait, Overtaken) {
        let ((namespace, _, batch), (other, _, other_batch)) = (later, earlier);
        let listed_at = batch.listed_at.unwrap_or(0);
        let cutoff = Cutoff { ticket, listed_at };
        let mut overtaken = Overtaken::default();
        let mut shared = other_batch.shared_objects.iter();
        if shared.any(|(key, earliest)| *earliest < ticket && self.depends_on(namespace, key)) {
            return (Wait::Always, overtaken);
        }
        let requests = self.requests_of(earlier);
        let mut wait = match requests.is_empty() {
            true => Wait::Never,
            false => self
                .requests_of(later)
                .wait_for(cutoff, &requests, |route| self.is_protected(route)),
        };
        for (key, effect) in &*self.shared_changes_of(later) {
            if !self.depends_on(other, key) {
                continue;
            }
            let (routes, foreign_wait) = self.outdated_routes((other, &requests), key, cutoff);
            if !matches!(effect, Effect::Withdraws) {
                wait = wait.max(foreign_wait);
            }
            let lacks_policies = matches!(effect, Effect::Moves(_))
                && self.store.route_gate.lacks_policies(other_batch, ticket);
            if routes.is_empty() && !lacks_policies {
                continue;
            }
            wait = wait.max(Wait::UntilStall);
            match effect {
                Effect::Withdraws => {}
                Effect::Relaxes => overtaken.routes.extend(routes),
                Effect::Moves(previous) => drop(overtaken.parents.insert(key.clone(), previous.cloned())),
            }
        }
        (wait, overtaken)
    }

    fn depends_on(&mut self, namespace: &'s str, key: &ObjectKey) -> bool {
        let entry = self.dependencies.entry(namespace);
        entry
            .or_insert_with(|| self.store.dependencies_of_namespace(namespace))
            .contains(key)
    }

    /// Returns the routes of `namespace`, or all.
    fn routes_of(&mut self, namespace: Option<&'s str>) -> Rc<[RouteVersion]> {
        let store = self.store;
        let read = |(key, version): (ObjectKey, &Manifest)| RouteVersion {
            matches: RouteMatches::read(&key, version),
            dependencies: store.dependencies_of([(key.clone(), version)]),
            key,
        };
        Rc::clone(self.routes.entry(namespace).or_insert_with(|| match namespace {
            Some(namespace) => store.versions_in(namespace, Kind::ROUTES).map(read).collect(),
            None => store.route_versions().map(read).collect(),
        }))
    }

    /// Returns the requests that a batch affects, through routes or through the objects that they use.
    fn requests_of(&mut self, (namespace, position, batch): QueuedBatch<'s>) -> Rc<ChangedRequests> {
        if let Some(known) = self.requests.get(&(namespace, position)) {
            return Rc::clone(known);
        }
        let (store, mut requests) = (self.store, batch.requests.clone());
        let (controlled, attaching) = (&batch.controlled_objects, &batch.attaching_objects);
        let label_change = attaching.get(&(Kind::Namespace, Name::new("", namespace)));
        if label_change.is_some() || !controlled.is_empty() {
            for route in &*self.routes_of(Some(namespace)) {
                if let Some(ticket) = label_change {
                    requests.record_attachment(&route.key, &route.matches, *ticket);
                }
                let used = route.dependencies.with_route(&route.key);
                for ticket in used.filter_map(|key| controlled.get(key)) {
                    requests.record_policy(&route.key, &route.matches, *ticket);
                }
            }
        }
        if attaching.keys().any(|(kind, _)| *kind == Kind::ListenerSet) {
            for route in &*self.routes_of(None) {
                for ticket in route.dependencies.parents().filter_map(|key| attaching.get(key)) {
                    requests.record_attachment(&route.key, &route.matches, *ticket);
                }
            }
        }
        if store.has_exclusive_hosts.load(Relaxed) {
            let is_kept = |(key, version): &(ObjectKey, &Manifest)| match batch.changes.get(key) {
                Some(next) => next.as_ref() == Some(version),
                None => store.objects.get(key.0, &key.1) == Some(version),
            };
            requests.record_released_hosts(store.versions_in(namespace, Kind::ROUTES).filter(is_kept));
        }
        Rc::clone(
            self.requests
                .entry((namespace, position))
                .or_insert(Rc::new(requests)),
        )
    }

    /// Whether a version of `route` may have an access control of its own.
    fn is_protected(&mut self, route: &ObjectKey) -> bool {
        let (store, namespace) = (self.store, &route.1.namespace);
        let routes = self.protected_routes.entry(namespace.clone()).or_insert_with(|| {
            let policies = store.versions_in(namespace, Kind::POLICIES);
            let controlled = policies.flat_map(|(key, policy)| controlled_objects(&key, None, Some(policy)));
            let controlled: BTreeSet<_> = controlled.collect();
            let protected = store
                .versions_in(namespace, Kind::ROUTES)
                .filter(|(key, version)| {
                    let dependencies = store.dependencies_of([(key.clone(), *version)]);
                    dependencies.may_control_access(&store.objects)
                        || dependencies.with_route(key).any(|key| controlled.contains(key))
                });
            protected.map(|(key, _)| key).collect()
        });
        routes.contains(route)
    }

    /// Finds the routes that use `shared`, and are outdated by the changes of `namespace` before `cutoff`. Returns those of that
    /// namespace, and the wait for the others, which must not be closed for its sake.
    fn outdated_routes(
        &mut self,
        (namespace, requests): (&'s str, &ChangedRequests),
        shared: &ObjectKey,
        cutoff: Cutoff,
    ) -> (BTreeSet<ObjectKey>, Wait) {
        let (mut own, mut wait) = (BTreeSet::new(), Wait::Never);
        if requests.is_empty() {
            return (own, wait);
        }
        let affects_others = requests.adds_protected_match(cutoff, |route| self.is_protected(route));
        for RouteVersion {
            key,
            matches,
            dependencies,
        } in &*self.routes_of((!affects_others).then_some(namespace))
        {
            let is_own = key.1.namespace == namespace;
            let is_outdated = is_own && requests.reattaches(cutoff, key)
                || requests.outdates(cutoff, (key, matches), |route| self.is_protected(route));
            if !(is_outdated && dependencies.contains(shared)) {
                continue;
            }
            if is_own {
                own.insert(key.clone());
            } else if dependencies
                .services()
                .any(|service| self.depends_on(namespace, service))
            {
                wait = Wait::Always;
            } else {
                wait = wait.max(Wait::UntilStall);
            }
        }
        (own, wait)
    }

    fn shared_changes_of(&mut self, (namespace, position, batch): QueuedBatch<'s>) -> Rc<SharedChanges<'s>> {
        let objects = &self.store.objects;
        Rc::clone(
            self.shared_changes
                .entry((namespace, position))
                .or_insert_with(|| {
                    let has_grants = objects.iter_in(Kind::ReferenceGrant, namespace).next().is_some();
                    let mut all = Vec::new();
                    for (key @ (kind, name), new) in &batch.changes {
                        let (old, new) = (objects.get(*kind, name), new.as_ref());
                        let mut shared = shared_objects(key, old, new);
                        shared.extend((*kind == Kind::Service && has_grants).then(|| key.clone()));
                        if *kind == Kind::Gateway && changes_client_validation(old, new) {
                            all.push((key.clone(), Effect::Relaxes));
                        }
                        let effect = match may_expose_routes(*kind, old, new) {
                            true if Kind::ROUTE_PARENTS.contains(kind) => Effect::Moves(old),
                            true => Effect::Relaxes,
                            false
                                if new.is_none()
                                    || matches!(
                                        kind,
                                        Kind::Service | Kind::GatewayClass | Kind::IngressClass
                                    ) =>
                            {
                                Effect::Withdraws
                            }
                            false => continue,
                        };
                        all.extend(shared.into_iter().map(|key| (key, effect)));
                    }
                    Rc::new(all)
                }),
        )
    }
}
