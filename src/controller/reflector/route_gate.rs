//! Queues the changes of each namespace in the order of their arrival, until the policies have been listed again (ADR 95). It does
//! no I/O.
//!
//! Watches are independent, so a route can arrive before a policy that was applied first. A list that starts after the route has
//! arrived contains that policy.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;
use weir_kubernetes::{
    ChangedRequests, Kind, Manifest, Name, Overtaken, controlled_objects, may_reattach_routes,
};

use super::reference_tracker::ObjectKey;
use super::source::WatchSource;

/// The number of a change, and of its request for a list. A list that a watcher starts after it has received a ticket covers all
/// changes up to it.
pub(crate) type Ticket = u64;

/// The number of failed lists after which changes stop waiting for a source that has no known policies. With the watcher's backoff,
/// they take about a minute.
const FAILED_LISTS_MAX: u32 = 8;

/// How an attempt to list the policies has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListOutcome {
    /// The node knows all policies that it can know.
    Answered,
    /// The list has failed, and the node knows of no policy from this source.
    FailedWithoutPolicies,
    /// The list has failed, and policies are in use.
    Failed,
}

/// The queues of changes.
#[derive(Default)]
pub(super) struct RouteGate {
    /// The queues that are not empty, by namespace. Cluster-scoped objects have the empty name.
    queues: BTreeMap<String, Queue>,
    last_ticket: Ticket,
    policy_lists: BTreeMap<WatchSource, ListProgress>,
    /// The lists that changes have asked for since the last [`Self::advance`].
    new_requests: BTreeMap<WatchSource, Ticket>,
}

/// Two batches, each of which applies as a whole, and so at most two versions of an object.
#[derive(Default)]
struct Queue {
    /// The batch that applies next. New changes join the other one, so that a stream of them cannot delay it.
    front: Option<Batch>,
    back: Option<Batch>,
}

/// The place of a batch in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Position {
    Front,
    Back,
}

/// A change of an object. A version of `None` does not exist.
pub(super) struct Change {
    pub(super) key: ObjectKey,
    pub(super) old: Option<Manifest>,
    pub(super) new: Option<Manifest>,
    /// The objects through which it affects other namespaces.
    pub(super) shared_objects: BTreeSet<ObjectKey>,
    /// Whether it has arrived with a list, and so may be older than all other waiting changes.
    pub(super) is_from_list: bool,
}

/// The earliest change of each of some objects, or 0 if it may be older than its arrival.
type EarliestChanges = BTreeMap<ObjectKey, Ticket>;

/// Changes of one namespace that apply together.
#[derive(Default)]
pub(super) struct Batch {
    /// The last version of each object; `None` if it was deleted.
    pub(super) changes: BTreeMap<ObjectKey, Option<Manifest>>,
    /// The objects through which the changes affect other namespaces.
    pub(super) shared_objects: EarliestChanges,
    pub(super) requests: ChangedRequests,
    /// The objects of the namespace whose access control the changes alter.
    pub(super) controlled_objects: EarliestChanges,
    /// The Namespace and the `ListenerSet`s whose changes can attach or detach routes.
    pub(super) attaching_objects: EarliestChanges,
    pub(super) last_ticket: Ticket,
    /// The last ticket of all namespaces when the batch first had its lists. A join keeps it, so that no stream can renew the wait.
    pub(super) listed_at: Option<Ticket>,
    /// The first and the last request for lists that changes of other namespaces' Gateways have made.
    parent_tickets: Option<(Ticket, Ticket)>,
    /// Whether a policy has changed since the batch last had all its lists.
    has_new_policy: bool,
    pub(super) overtaken: Overtaken,
    awaited_lists: BTreeMap<WatchSource, Ticket>,
    pub(super) waiting_since: Option<Instant>,
}

#[derive(Default)]
struct ListProgress {
    requested: Ticket,
    answered: Ticket,
    /// The number of consecutive failures of lists that a change has waited for.
    failures: u32,
}

/// Returns the namespace whose queue has the changes of an object.
fn namespace_of((kind, name): &ObjectKey) -> &str {
    match kind {
        Kind::Namespace => &name.name,
        _ => &name.namespace,
    }
}

fn keep_earliest(known: &mut EarliestChanges, changes: impl IntoIterator<Item = (ObjectKey, Ticket)>) {
    for (key, ticket) in changes {
        let earliest = known.entry(key).or_insert(ticket);
        *earliest = ticket.min(*earliest);
    }
}

impl RouteGate {
    /// Appends a change, which waits for a new list of each of `sources`.
    pub(super) fn push(&mut self, change: Change, sources: BTreeSet<WatchSource>) {
        let (key, old, new) = (&change.key, change.old.as_ref(), change.new.as_ref());
        let batch = self.await_lists(namespace_of(key), sources);
        // A policy can arrive long after a later change of a route.
        let is_policy = Kind::POLICIES.contains(&key.0);
        batch.has_new_policy |= is_policy;
        let is_in_order = !(change.is_from_list || is_policy);
        let ticket = if is_in_order { batch.last_ticket } else { 0 };
        if Kind::ROUTES.contains(&key.0) {
            batch.requests.record(key, [old, new], ticket);
        }
        let controlled = controlled_objects(key, old, new).into_iter();
        keep_earliest(&mut batch.controlled_objects, controlled.map(|key| (key, ticket)));
        let attaching = may_reattach_routes(key.0, old, new).then(|| (key.clone(), ticket));
        keep_earliest(&mut batch.attaching_objects, attaching);
        let shared = change.shared_objects.into_iter().map(|key| (key, ticket));
        keep_earliest(&mut batch.shared_objects, shared);
        batch.changes.insert(change.key, change.new);
    }

    /// Makes `namespace` list its policies from `sources` again, because a parent of its routes has changed.
    pub(super) fn list_for_parent(&mut self, namespace: &str, sources: BTreeSet<WatchSource>) {
        let batch = self.await_lists(namespace, sources);
        batch.extend_parent_tickets((batch.last_ticket, batch.last_ticket));
    }

    /// Whether `batch` may still wait for a list that [`Self::list_for_parent`] has requested before `ticket`.
    pub(super) fn lacks_policies(&self, batch: &Batch, ticket: Ticket) -> bool {
        let answered = |source| self.policy_lists.get(source).map_or(0, |list| list.answered);
        batch.parent_tickets.is_some_and(|(first, last)| {
            first < ticket && (batch.awaited_lists.keys()).any(|source| answered(source) < last)
        })
    }

    /// Makes the last batch of `namespace` wait for a new list of each of `sources`, and returns it.
    fn await_lists(&mut self, namespace: &str, sources: BTreeSet<WatchSource>) -> &mut Batch {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        let queue = self.queues.entry(namespace.to_owned()).or_default();
        let batch = queue.back.get_or_insert_default();
        batch.last_ticket = ticket;
        for source in sources {
            self.new_requests.insert(source.clone(), ticket);
            batch.awaited_lists.insert(source, ticket);
        }
        batch
    }

    /// Forgets the deletion of an object that is not in use, unless an earlier batch creates it.
    pub(super) fn discard(&mut self, key: &ObjectKey) {
        if let Some(Queue {
            front,
            back: Some(back),
        }) = self.queues.get_mut(namespace_of(key))
            && front
                .as_ref()
                .is_none_or(|front| !front.changes.contains_key(key))
        {
            back.changes.remove(key);
        }
    }

    /// Returns the last change of an object.
    pub(super) fn get(&self, key: &ObjectKey) -> Option<&Option<Manifest>> {
        let mut batches = self.queues.get(namespace_of(key))?.batches().rev();
        batches.find_map(|batch| batch.changes.get(key))
    }

    pub(super) fn get_mut(&mut self, key: &ObjectKey) -> Option<&mut Option<Manifest>> {
        let mut batches = self.queues.get_mut(namespace_of(key))?.batches_mut().rev();
        batches.find_map(|batch| batch.changes.get_mut(key))
    }

    /// Returns the changes of objects of `kind`, in one namespace or in all. An object can have two.
    pub(super) fn changes<'g>(
        &'g self,
        kind: Kind,
        namespace: Option<&str>,
    ) -> impl Iterator<Item = (&'g ObjectKey, Option<&'g Manifest>)> + use<'g> {
        let all = namespace.is_none().then(|| self.queues.values());
        let queues = all
            .into_iter()
            .flatten()
            .chain(namespace.and_then(|one| self.queues.get(one)));
        queues
            .flat_map(Queue::batches)
            .flat_map(move |batch| batch.changes_of(kind))
    }

    /// Returns all batches with their namespaces.
    pub(super) fn batches(&self) -> impl Iterator<Item = (&str, Position, &Batch)> {
        self.queues.iter().flat_map(|(namespace, queue)| {
            let batches = [(Position::Front, &queue.front), (Position::Back, &queue.back)].into_iter();
            batches.filter_map(|(position, batch)| Some((&**namespace, position, batch.as_ref()?)))
        })
    }

    pub(super) fn batch(&self, namespace: &str, position: Position) -> Option<&Batch> {
        self.queues.get(namespace)?.batches().nth(position as usize)
    }

    pub(super) fn batch_mut(&mut self, namespace: &str, position: Position) -> Option<&mut Batch> {
        self.queues
            .get_mut(namespace)?
            .batches_mut()
            .nth(position as usize)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Returns the arrival of the oldest change of each batch, with its namespace, as of the last [`Self::advance`].
    pub(super) fn waiting_since(&self) -> impl Iterator<Item = (&str, Instant)> {
        self.batches()
            .filter_map(|(namespace, _, batch)| Some((namespace, batch.waiting_since?)))
    }

    /// Records the end of a list of `source` that has started after the request with `ticket`.
    pub(super) fn record_list(&mut self, source: &WatchSource, ticket: Ticket, outcome: ListOutcome) {
        let list = self.policy_lists.entry(source.clone()).or_default();
        list.failures = match outcome {
            ListOutcome::Answered => 0,
            _ => list
                .failures
                .saturating_add(u32::from(list.answered < list.requested)),
        };
        let has_given_up = outcome == ListOutcome::FailedWithoutPolicies && list.failures >= FAILED_LISTS_MAX;
        if outcome == ListOutcome::Answered || has_given_up {
            list.answered = list.answered.max(ticket);
        }
    }

    /// Calls `request_list` for the lists that new changes need. Returns the namespaces whose first batch has all its lists, and
    /// those that have just joined their batches because of a policy.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        mut request_list: impl FnMut(&WatchSource, Ticket),
    ) -> (BTreeSet<String>, BTreeSet<String>) {
        for (source, ticket) in std::mem::take(&mut self.new_requests) {
            request_list(&source, ticket);
            self.policy_lists.entry(source).or_default().requested = ticket;
        }
        let has_lists = |batch: &Batch| {
            let mut awaited = batch.awaited_lists.iter();
            awaited.all(|(source, ticket)| {
                self.policy_lists
                    .get(source)
                    .is_some_and(|list| list.answered >= *ticket)
            })
        };
        let (mut listed, mut joined) = (BTreeSet::new(), BTreeSet::new());
        for (namespace, Queue { front, back }) in &mut self.queues {
            if let Some(back) = back {
                back.waiting_since.get_or_insert(now);
            }
            let front = front.get_or_insert_with(|| back.take().unwrap_or_default());
            // A list does not tell whether a policy changed before the front batch or after the back one, so both must apply with it.
            // The change of a route can also arrive just after a later one of its policy.
            let follows_policy = has_lists(front) && std::mem::take(&mut front.has_new_policy);
            if let Some(back) = back.take_if(|back| {
                has_lists(front) && (back.has_new_policy || follows_policy && has_lists(back))
            }) {
                front.append(back);
                joined.insert(namespace.clone());
            }
            if has_lists(front) {
                front.listed_at.get_or_insert(self.last_ticket);
                listed.insert(namespace.clone());
            }
        }
        (listed, joined)
    }

    /// Appends the second batch of `namespace` to the first.
    pub(super) fn join_batches(&mut self, namespace: &str) {
        if let Some(Queue {
            front: Some(front),
            back,
        }) = self.queues.get_mut(namespace)
            && let Some(back) = back.take()
        {
            front.append(back);
        }
    }

    /// Removes the first batch of `namespace`, and returns its changes.
    pub(super) fn pop(&mut self, namespace: &str) -> BTreeMap<ObjectKey, Option<Manifest>> {
        let Queue { front, back } = self.queues.remove(namespace).unwrap_or_default();
        if back.is_some() {
            self.queues.insert(
                namespace.to_owned(),
                Queue {
                    front: back,
                    back: None,
                },
            );
        }
        front.unwrap_or_default().changes
    }
}

impl Queue {
    fn batches(&self) -> impl DoubleEndedIterator<Item = &Batch> {
        self.front.iter().chain(&self.back)
    }

    fn batches_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut Batch> {
        self.front.iter_mut().chain(&mut self.back)
    }
}

impl Batch {
    /// Returns the changes of objects of `kind`.
    fn changes_of(&self, kind: Kind) -> impl Iterator<Item = (&ObjectKey, Option<&Manifest>)> {
        let later = self.changes.range((kind, Name::default())..);
        later
            .take_while(move |(key, _)| key.0 == kind)
            .map(|(key, object)| (key, object.as_ref()))
    }

    fn extend_parent_tickets(&mut self, (first, last): (Ticket, Ticket)) {
        self.parent_tickets.get_or_insert((first, last)).1 = last;
    }

    fn append(&mut self, later: Self) {
        self.changes.extend(later.changes);
        keep_earliest(&mut self.shared_objects, later.shared_objects);
        self.requests.extend(later.requests);
        keep_earliest(&mut self.controlled_objects, later.controlled_objects);
        keep_earliest(&mut self.attaching_objects, later.attaching_objects);
        self.last_ticket = later.last_ticket;
        if let Some(tickets) = later.parent_tickets {
            self.extend_parent_tickets(tickets);
        }
        self.has_new_policy |= later.has_new_policy;
        self.overtaken.extend(later.overtaken);
        self.awaited_lists.extend(later.awaited_lists);
    }
}
