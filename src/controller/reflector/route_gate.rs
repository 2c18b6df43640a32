//! Holds back each new or changed route until the policies have been listed again (ADR 83). It does no I/O.
//!
//! Watches are independent, so a route can arrive before a policy that was applied first. A list that starts after the route has
//! arrived contains that policy.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use weir_kubernetes::{Kind, Manifest, Objects};

use super::reference_tracker::ObjectKey;
use super::source::WatchSource;

/// The number of a held change. A list that a watcher starts after it has received a ticket covers all changes up to it.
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

/// The changes that wait for a list of the policies.
#[derive(Debug, Default)]
pub(super) struct RouteGate {
    held: BTreeMap<ObjectKey, HeldChange>,
    last_ticket: Ticket,
    /// The last ticket that another change may depend on, such as the deletion of the route that a held one replaces.
    awaited_ticket: Ticket,
    /// Whether the current batch has such a change.
    has_dependent_change: bool,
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
    /// The number of consecutive failures of lists that a change has waited for.
    failures: u32,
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

    /// Holds `object` if it can publish an application that `known`, the version in use, does not. Returns it if it can
    /// be used at once.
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
        // A restriction is held too, so that a policy that it names is listed before the update is published.
        let restricted = known
            .filter(|known| only_restricts(known, &object))
            .map(|_| object.clone());
        self.last_ticket += 1;
        let change = HeldChange {
            is_initial: earlier.as_ref().map_or(is_initial, |one| one.is_initial),
            ticket: earlier
                .filter(|one| one.object.has_same_content(&object))
                .map_or(self.last_ticket, |one| one.ticket),
            object,
        };
        self.held.insert(key.clone(), change);
        restricted
    }

    /// Makes the next update wait for the changes that are held at the end of this batch.
    pub(super) fn record_dependent_change(&mut self) {
        self.has_dependent_change = true;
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

    /// Whether other changes depend on held ones, and no list that these wait for has failed.
    pub(super) fn expects_release(&self) -> bool {
        let is_stuck = |list: &ListProgress| list.failures > 0 && list.completed < list.requested;
        let is_awaited = |change: &HeldChange| change.ticket <= self.awaited_ticket;
        self.held.values().any(is_awaited) && !self.policy_lists.values().any(is_stuck)
    }

    /// Records the end of a list of `source` that has started after the request with `ticket`.
    pub(super) fn record_list(&mut self, source: &WatchSource, ticket: Ticket, outcome: ListOutcome) {
        let Some(list) = self.policy_lists.get_mut(source) else {
            return;
        };
        list.failures = match outcome {
            ListOutcome::Answered => 0,
            _ => list.failures.saturating_add(u32::from(ticket > list.completed)),
        };
        let has_given_up = outcome == ListOutcome::FailedWithoutPolicies && list.failures >= FAILED_LISTS_MAX;
        if outcome == ListOutcome::Answered || has_given_up {
            list.completed = ticket;
        }
    }

    /// Returns the changes whose policies are known, and calls `request_list` for the lists that the others need. These are the
    /// lists for an object's own namespace, and for those with a Gateway.
    pub(super) fn release(
        &mut self,
        objects: &Objects,
        mut request_list: impl FnMut(&WatchSource, Ticket),
    ) -> Vec<(ObjectKey, Manifest)> {
        if std::mem::take(&mut self.has_dependent_change) {
            self.awaited_ticket = self.last_ticket;
        }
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

/// Whether the route `new` differs from `old` only in that it has fewer rules, or requires more `RoutePolicy` objects.
fn only_restricts(old: &Manifest, new: &Manifest) -> bool {
    let (mut old, mut new) = (old.to_value(), new.to_value());
    let (Some(old_rules), Some(new_rules)) = (take_rules(&mut old), take_rules(&mut new)) else {
        return false;
    };
    let mut remaining = old_rules.iter();
    old["spec"] == new["spec"]
        && old["metadata"]["annotations"] == new["metadata"]["annotations"]
        && new_rules.iter().all(|(rule, required)| {
            remaining
                .any(|(known, earlier)| known == rule && earlier.iter().all(|one| required.contains(one)))
        })
}

/// Removes the rules from `route`. Returns each without the filters that require a `RoutePolicy`, and those filters.
fn take_rules(route: &mut Value) -> Option<Vec<(Value, Vec<Value>)>> {
    let Value::Array(rules) = route.pointer_mut("/spec/rules")?.take() else {
        return None;
    };
    let split = |mut rule: Value| {
        let fields = rule.as_object_mut()?;
        let filters = fields
            .get("filters")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let is_policy = |filter: &Value| filter["extensionRef"]["kind"] == Kind::RoutePolicy.resource().kind;
        let (required, others): (Vec<_>, Vec<_>) = filters.cloned().partition(is_policy);
        fields.insert("filters".to_owned(), others.into());
        Some((rule, required))
    };
    rules.into_iter().map(split).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use weir_kubernetes::Name;

    use super::super::Store;
    use super::super::source::SourceEvent;
    use super::*;

    fn source(kind: Kind) -> WatchSource {
        WatchSource {
            kind,
            namespace: None,
        }
    }

    /// Applies one batch, which stores the object `name` with `spec`.
    fn apply(store: &mut Store, kind: Kind, name: &str, spec: &Value) {
        let object = json!({"spec": spec}).into();
        store.apply(
            &source(kind),
            SourceEvent::Applied(Name::new("shop", name), object),
        );
        store.release_routes(|_, _| {});
    }

    fn complete_list(store: &mut Store, ticket: Ticket) {
        store.apply(&source(Kind::RoutePolicy), SourceEvent::Listed(Vec::new()));
        store.apply(&source(Kind::RoutePolicy), SourceEvent::ListEnded(ticket));
        store.release_routes(|_, _| {});
    }

    fn build_store() -> Store {
        Store::new(
            [Kind::HttpRoute, Kind::RoutePolicy, Kind::EndpointSlice]
                .map(source)
                .into(),
        )
    }

    #[test]
    fn an_update_waits_only_for_the_routes_that_it_may_depend_on() {
        let mut store = build_store();
        apply(&mut store, Kind::HttpRoute, "old", &json!({}));
        complete_list(&mut store, 1);
        apply(&mut store, Kind::HttpRoute, "replacement", &json!({}));
        apply(&mut store, Kind::EndpointSlice, "cart", &json!({}));
        assert!(!store.is_loading());
        store.apply(
            &source(Kind::HttpRoute),
            SourceEvent::Deleted(Name::new("shop", "old")),
        );
        store.release_routes(|_, _| {});
        apply(&mut store, Kind::HttpRoute, "later", &json!({}));
        assert!(store.is_loading());
        complete_list(&mut store, 2);
        assert!(!store.is_loading());
    }

    #[test]
    fn only_a_restriction_is_stored_before_the_list() {
        let rule = |path: &str, policies: &[&str]| {
            let filter = |name| json!({"extensionRef": {"kind": "RoutePolicy", "name": name}});
            match policies {
                [] => json!({"matches": path}),
                _ => json!({"matches": path, "filters": policies.iter().map(filter).collect::<Value>()}),
            }
        };
        let (open, protected) = (rule("/a", &[]), rule("/b", &["keys"]));
        for (spec, is_stored) in [
            (json!({"rules": [protected]}), true),
            (json!({"rules": [rule("/a", &["keys"]), protected]}), true),
            (json!({"rules": [open, rule("/b", &["staff", "keys"])]}), true),
            (json!({"rules": [open, rule("/b", &[])]}), false),
            (json!({"rules": [open, rule("/b", &["staff"])]}), false),
            (json!({"rules": [rule("/c", &["keys"])]}), false),
            (json!({"rules": [protected, open]}), false),
            (json!({"rules": [protected], "hostnames": ["new.test"]}), false),
        ] {
            let mut store = build_store();
            apply(
                &mut store,
                Kind::HttpRoute,
                "a",
                &json!({"rules": [open, protected]}),
            );
            complete_list(&mut store, 1);
            apply(&mut store, Kind::HttpRoute, "a", &spec);
            let objects = store.snapshot().objects;
            let stored = objects.get(Kind::HttpRoute, &Name::new("shop", "a")).unwrap();
            assert_eq!(stored.to_value()["spec"] == spec, is_stored, "{spec}");
        }
    }
}
