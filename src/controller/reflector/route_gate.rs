//! Applies changes in the order of their arrival, each change of a route after a new list of the policies (ADR 88). It does no I/O.
//!
//! Watches are independent, so a route can arrive before a policy that was applied first. A list that starts after the route has
//! arrived contains that policy.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;
use weir_kubernetes::{Kind, Manifest, Name};

use super::reference_tracker::ObjectKey;
use super::source::WatchSource;

/// The number of a request for a list. A list that a watcher starts after it has received a ticket covers all changes up to it.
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

/// The queue of changes. It has two batches, each of which applies as a whole, and so at most two versions of an object.
#[derive(Default)]
pub(super) struct RouteGate {
    /// The batch that applies next. It takes no new changes, so that a stream of them cannot delay it.
    front: Batch,
    back: Batch,
    last_ticket: Ticket,
    policy_lists: BTreeMap<WatchSource, ListProgress>,
}

#[derive(Default)]
struct Batch {
    /// The last version of each object; `None` if it was deleted.
    changes: BTreeMap<ObjectKey, Option<Manifest>>,
    awaited_lists: BTreeMap<WatchSource, Ticket>,
    waiting_since: Option<Instant>,
}

#[derive(Default)]
struct ListProgress {
    requested: Ticket,
    /// The number of consecutive failures of lists that a change has waited for.
    failures: u32,
}

impl RouteGate {
    /// Appends a change, which waits for a new list of each of `sources`.
    pub(super) fn push(&mut self, key: ObjectKey, object: Option<Manifest>, sources: BTreeSet<WatchSource>) {
        self.last_ticket += 1;
        let lists = sources.into_iter().map(|source| (source, self.last_ticket));
        self.back.awaited_lists.extend(lists);
        self.back.changes.insert(key, object);
    }

    /// Forgets the deletion of an object that is not in use, unless an earlier batch creates it.
    pub(super) fn discard(&mut self, key: &ObjectKey) {
        if !self.front.changes.contains_key(key) {
            self.back.changes.remove(key);
        }
    }

    /// Returns the last change of an object.
    pub(super) fn get(&self, key: &ObjectKey) -> Option<&Option<Manifest>> {
        self.back.changes.get(key).or(self.front.changes.get(key))
    }

    /// Returns the queued versions of an object.
    pub(super) fn versions(&self, key: &ObjectKey) -> impl Iterator<Item = &Manifest> {
        [&self.front, &self.back]
            .into_iter()
            .filter_map(move |batch| batch.changes.get(key)?.as_ref())
    }

    pub(super) fn get_mut(&mut self, key: &ObjectKey) -> Option<&mut Option<Manifest>> {
        self.back.changes.get_mut(key).or(self.front.changes.get_mut(key))
    }

    /// Returns the objects of `kind` that have a change.
    pub(super) fn keys(&self, kind: Kind) -> impl Iterator<Item = &ObjectKey> {
        self.front.keys(kind).chain(self.back.keys(kind))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.front.changes.is_empty() && self.back.changes.is_empty()
    }

    /// Returns the arrival of the oldest change, as of the last [`Self::release`].
    pub(super) fn waiting_since(&self) -> Option<Instant> {
        self.front.waiting_since
    }

    /// Records the end of a list of `source` that has started after the request with `ticket`.
    pub(super) fn record_list(&mut self, source: &WatchSource, ticket: Ticket, outcome: ListOutcome) {
        let list = self.policy_lists.entry(source.clone()).or_default();
        let mut awaited = [&mut self.front.awaited_lists, &mut self.back.awaited_lists];
        let is_awaited = awaited.iter().any(|lists| lists.contains_key(source));
        list.failures = match outcome {
            ListOutcome::Answered => 0,
            _ => list.failures.saturating_add(u32::from(is_awaited)),
        };
        let has_given_up = outcome == ListOutcome::FailedWithoutPolicies && list.failures >= FAILED_LISTS_MAX;
        if outcome == ListOutcome::Answered || has_given_up {
            for lists in &mut awaited {
                lists.retain(|other, needed| other != source || *needed > ticket);
            }
        }
    }

    /// Returns the changes whose turn has come, and calls `request_list` for the lists that the others need.
    pub(super) fn release(
        &mut self,
        now: Instant,
        mut request_list: impl FnMut(&WatchSource, Ticket),
    ) -> BTreeMap<ObjectKey, Option<Manifest>> {
        for (source, &ticket) in &self.back.awaited_lists {
            let list = self.policy_lists.entry(source.clone()).or_default();
            if std::mem::replace(&mut list.requested, ticket) != ticket {
                request_list(source, ticket);
            }
        }
        if !self.back.changes.is_empty() || !self.back.awaited_lists.is_empty() {
            self.back.waiting_since.get_or_insert(now);
        }
        // A list does not tell whether a policy changed before the front batch or after the back one, so both must apply with it.
        let has_policy = Kind::POLICIES
            .into_iter()
            .any(|kind| self.back.keys(kind).next().is_some());
        if self.front.awaited_lists.is_empty() && (has_policy || self.back.awaited_lists.is_empty()) {
            self.front.append(std::mem::take(&mut self.back));
        }
        if !self.front.awaited_lists.is_empty() {
            return BTreeMap::new();
        }
        std::mem::replace(&mut self.front, std::mem::take(&mut self.back)).changes
    }
}

impl Batch {
    fn keys(&self, kind: Kind) -> impl Iterator<Item = &ObjectKey> {
        let keys = self.changes.range((kind, Name::default())..).map(|(key, _)| key);
        keys.take_while(move |key| key.0 == kind)
    }

    fn append(&mut self, later: Self) {
        self.changes.extend(later.changes);
        self.awaited_lists.extend(later.awaited_lists);
        self.waiting_since = self.waiting_since.or(later.waiting_since);
    }
}
