//! Holds back each new or changed route until the policies have been listed again (ADR 83). It does no I/O.
//!
//! Watches are independent, so a route can arrive before a policy that was applied first. A list that starts after the route has
//! arrived contains that policy.

use std::collections::{BTreeMap, BTreeSet};

use weir_kubernetes::{Kind, Manifest, Objects};

use super::reference_tracker::ObjectKey;
use super::source::WatchSource;

/// The number of a held change. A list that a watcher starts after it has received a ticket covers all changes up to it.
pub(crate) type Ticket = u64;

/// The changes that wait for a list of the policies.
#[derive(Debug, Default)]
pub(super) struct RouteGate {
    held: BTreeMap<ObjectKey, HeldChange>,
    last_ticket: Ticket,
    policy_lists: BTreeMap<WatchSource, ListProgress>,
}

#[derive(Debug)]
struct HeldChange {
    object: Manifest,
    ticket: Ticket,
    /// Whether the object is from the first list of its source.
    is_initial: bool,
}

#[derive(Debug, Default)]
struct ListProgress {
    requested: Ticket,
    completed: Ticket,
    /// Whether the last attempt has failed.
    is_failing: bool,
}

impl RouteGate {
    pub(super) fn new(sources: &BTreeSet<WatchSource>) -> Self {
        let policies = sources.iter().filter(|source| source.has_policies());
        Self {
            policy_lists: policies
                .map(|source| (source.clone(), ListProgress::default()))
                .collect(),
            ..Self::default()
        }
    }

    /// Holds `object` if it can publish an application that `known`, the version in use, does not. Otherwise returns it.
    pub(super) fn hold(
        &mut self,
        key: &ObjectKey,
        object: Manifest,
        known: Option<&Manifest>,
        is_initial: bool,
    ) -> Option<Manifest> {
        let publishes = matches!(
            key.0,
            Kind::Gateway | Kind::ListenerSet | Kind::HttpRoute | Kind::GrpcRoute | Kind::Ingress
        );
        let earlier = self.held.remove(key);
        if !publishes
            || self.policy_lists.is_empty()
            || known.is_some_and(|one| one.has_same_content(&object))
        {
            return Some(object);
        }
        self.last_ticket += 1;
        let change = HeldChange {
            is_initial: earlier.as_ref().map_or(is_initial, |one| one.is_initial),
            ticket: earlier
                .filter(|one| one.object.has_same_content(&object))
                .map_or(self.last_ticket, |one| one.ticket),
            object,
        };
        self.held.insert(key.clone(), change);
        None
    }

    /// Drops the change of an object that was deleted.
    pub(super) fn remove(&mut self, key: &ObjectKey) {
        self.held.remove(key);
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.held.keys()
    }

    /// Whether an object from the first list of its source is held.
    pub(super) fn holds_initial_objects(&self) -> bool {
        self.held.values().any(|change| change.is_initial)
    }

    /// Whether changes are held, and no list that they wait for has failed.
    pub(super) fn expects_release(&self) -> bool {
        let is_stuck = |list: &ListProgress| list.is_failing && list.completed < list.requested;
        !self.held.is_empty() && !self.policy_lists.values().any(is_stuck)
    }

    /// Records the end of a list of `source`, with the ticket that it covers, or `None` if it has failed.
    pub(super) fn record_list(&mut self, source: &WatchSource, ticket: Option<Ticket>) {
        if let Some(list) = self.policy_lists.get_mut(source) {
            list.is_failing = ticket.is_none();
            list.completed = ticket.unwrap_or(list.completed);
        }
    }

    /// Returns the changes whose policies are known, and calls `request_list` for the lists that the others need. These are the
    /// lists for an object's own namespace, and for those with a Gateway.
    pub(super) fn release(
        &mut self,
        objects: &Objects,
        mut request_list: impl FnMut(&WatchSource, Ticket),
    ) -> Vec<(ObjectKey, Manifest)> {
        if self.held.is_empty() {
            return Vec::new();
        }
        let held_gateways = self.held.keys().filter(|(kind, _)| *kind == Kind::Gateway);
        let gateways = objects.iter(Kind::Gateway).map(|(name, _)| name);
        let gateways: Vec<_> = gateways.chain(held_gateways.map(|(_, name)| name)).collect();
        let mut waiting = BTreeSet::new();
        for (source, list) in &mut self.policy_lists {
            let has_gateway = gateways.iter().any(|name| source.covers(name));
            let mut needed = list.requested;
            for ((_, name), change) in &self.held {
                if change.ticket > list.completed && (has_gateway || source.covers(name)) {
                    waiting.insert(change.ticket);
                    needed = needed.max(change.ticket);
                }
            }
            if needed > list.requested {
                list.requested = needed;
                request_list(source, needed);
            }
        }
        let (held, released): (BTreeMap<_, _>, BTreeMap<_, _>) = std::mem::take(&mut self.held)
            .into_iter()
            .partition(|(_, change)| waiting.contains(&change.ticket));
        self.held = held;
        let released = released.into_iter();
        released.map(|(key, change)| (key, change.object)).collect()
    }
}
