//! Selects the statuses that changed, and derives the Events that `kubectl describe` shows.

use std::collections::BTreeSet;

use serde_json::Value;

use super::status::StatusUpdate;
use crate::options::Options;
use crate::resources::{CanonicalJson, Kind, Manifest, Name, ObjectKey, Objects, array_items};

/// The maximum number of Events per translation, because the API server keeps each for an hour. Advisories are dropped first.
const EVENTS_MAX: usize = 1_000;

/// The `reason` of informational Events, which do not indicate a difference from the previous controller.
pub(crate) const ADVISORY_REASON: &str = "Advisory";

/// The condition types that indicate a problem when their status is `False`.
const POSITIVE_CONDITIONS: [&str; 3] = ["Accepted", "ResolvedRefs", "Programmed"];
const NEGATIVE_CONDITIONS: [&str; 2] = ["Conflicted", "PartiallyInvalid"];

/// The reasons of transient conditions, which produce no Event.
const TRANSIENT_REASONS: [&str; 2] = ["AddressNotAssigned", "Pending"];

/// A Kubernetes Event about an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Event {
    /// The object's kind.
    pub kind: Kind,
    /// The object's name.
    pub name: Name,
    /// The object's `metadata.uid`.
    pub uid: String,
    /// The Event's `reason`.
    pub reason: String,
    /// The problem and its remedy.
    pub message: String,
}

/// Collects statuses and Events incrementally, so that thousands of unchanged statuses need no memory.
pub(crate) struct StatusCollector<'o> {
    objects: &'o Objects,
    options: &'o Options,
    statuses: Vec<StatusUpdate>,
    events: BTreeSet<Event>,
}

impl<'o> StatusCollector<'o> {
    pub(crate) fn new(objects: &'o Objects, options: &'o Options) -> Self {
        Self {
            objects,
            options,
            statuses: Vec::new(),
            events: BTreeSet::new(),
        }
    }

    /// Adds the desired `statuses`, and an Event for each problem in their conditions.
    pub(crate) fn extend(&mut self, statuses: impl IntoIterator<Item = StatusUpdate<Value>>) {
        for desired in statuses {
            let (kind, name) = (desired.kind, desired.name);
            for (reason, message) in problems(&desired.status, self.options) {
                self.add_event((kind, name.clone()), reason, message.to_owned());
            }
            let status = CanonicalJson::from(desired.status);
            if self.objects.get(kind, &name).map(Manifest::status) != Some(&status) {
                self.statuses.push(StatusUpdate {
                    kind,
                    name,
                    resource_version: desired.resource_version,
                    status,
                });
            }
        }
    }

    pub(crate) fn add_advisories(&mut self, advice: impl Iterator<Item = (ObjectKey, String)>) {
        advice.for_each(|(key, message)| self.add_event(key, ADVISORY_REASON, message));
    }

    /// Returns the changed statuses and all Events, including one for each of the `warnings`.
    pub(crate) fn finish(mut self, warnings: Vec<(ObjectKey, String)>) -> (Vec<StatusUpdate>, Vec<Event>) {
        for (key, message) in warnings {
            self.add_event(key, "NoEquivalent", message);
        }
        // `weir check` does not send the Events to the API server, and needs all of them.
        let mut events = Vec::from_iter(self.events);
        if events.len() > EVENTS_MAX && !self.objects.is_partial() {
            events.sort_by_key(|event| event.reason == ADVISORY_REASON);
            events.truncate(EVENTS_MAX);
        }
        (self.statuses, events)
    }

    fn add_event(&mut self, (kind, name): ObjectKey, reason: &str, message: String) {
        if let Some(object) = self.objects.get(kind, &name) {
            self.events.insert(Event {
                kind,
                name,
                uid: object.metadata().unwrap_or_default().uid,
                reason: reason.to_owned(),
                message,
            });
        }
    }
}

/// Returns the reason and message of each of Weir's conditions that indicates a problem.
fn problems<'s>(status: &'s Value, options: &Options) -> impl Iterator<Item = (&'s str, &'s str)> {
    let is_own = |entry: &&Value| options.controllers().any(|own| entry["controllerName"] == *own);
    let shared = array_items(&status["parents"]).chain(array_items(&status["ancestors"]));
    let own = array_items(&status["listeners"]).chain(shared.filter(is_own));
    let conditions = own
        .chain([status])
        .flat_map(move |part| array_items(&part["conditions"]));
    conditions.filter_map(|condition| {
        let text = |key: &str| condition[key].as_str().unwrap_or_default();
        let bad_types: &[&str] = match text("status") {
            "True" => &NEGATIVE_CONDITIONS,
            _ => &POSITIVE_CONDITIONS,
        };
        let is_wrong = bad_types.contains(&text("type")) && !TRANSIENT_REASONS.contains(&text("reason"));
        (is_wrong && condition["message"] != "").then(|| (text("reason"), text("message")))
    })
}
