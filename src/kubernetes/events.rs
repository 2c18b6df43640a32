//! What somebody should know who looks at an object: `kubectl describe` shows it.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::answer::{Options, Status};
use crate::manifest::{Json, Manifest};
use crate::objects::{Kind, Name, ObjectKey, Objects};
use crate::types;

/// Most that are told at once: an API server keeps each for an hour.
const EVENTS_MAX: usize = 1_000;

/// The reason of Events that report no difference from the previous controller.
pub(crate) const ADVISORY: &str = "Advisory";

/// Conditions that say what is wrong where they are false, and where they are true.
const FALSE: [&str; 3] = ["Accepted", "ResolvedRefs", "Programmed"];
const TRUE: [&str; 2] = ["Conflicted", "PartiallyInvalid"];

/// What passes by itself.
const PASSING: [&str; 2] = ["AddressNotAssigned", "Pending"];

/// Something that concerns an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Event {
    /// What the object is.
    pub kind: Kind,
    /// Which one it is.
    pub name: Name,
    /// Its `metadata.uid`.
    pub uid: String,
    /// A word for it.
    pub reason: String,
    /// What is so, and what to do.
    pub message: String,
}

/// What objects are to be told, gathered one by one: of thousands of statuses most are as they should be, and are not kept.
pub(crate) struct News<'o> {
    objects: &'o Objects,
    options: &'o Options,
    statuses: Vec<Status>,
    events: BTreeSet<Event>,
}

impl<'o> News<'o> {
    pub(crate) fn new(objects: &'o Objects, options: &'o Options) -> Self {
        Self {
            objects,
            options,
            statuses: Vec::new(),
            events: BTreeSet::new(),
        }
    }

    /// Objects are to have `statuses`. What these say of things that are wrong is an event as well.
    pub(crate) fn extend(&mut self, statuses: impl IntoIterator<Item = Status<Value>>) {
        for Status {
            kind,
            name,
            resource_version,
            status,
        } in statuses
        {
            for (reason, message) in problems(&status, self.options) {
                self.tell((kind, name.clone()), reason, message.to_owned());
            }
            let status = Json::from(status);
            if self.objects.get(kind, &name).map(Manifest::status) != Some(&status) {
                self.statuses.push(Status {
                    kind,
                    name,
                    resource_version,
                    status,
                });
            }
        }
    }

    pub(crate) fn advise(&mut self, advice: impl Iterator<Item = (ObjectKey, String)>) {
        advice.for_each(|(key, message)| self.tell(key, ADVISORY, message));
    }

    /// The statuses that objects do not have yet, and all events, with what else is to be `told`.
    pub(crate) fn finish(mut self, told: Vec<(ObjectKey, String)>) -> (Vec<Status>, Vec<Event>) {
        for (key, message) in told {
            self.tell(key, "NoEquivalent", message);
        }
        // `weir check` sends them nowhere, and needs all.
        let most = if self.objects.is_partial() {
            usize::MAX
        } else {
            EVENTS_MAX
        };
        (self.statuses, self.events.into_iter().take(most).collect())
    }

    fn tell(&mut self, (kind, name): ObjectKey, reason: &str, message: String) {
        if let Some(object) = self.objects.get(kind, &name) {
            self.events.insert(Event {
                kind,
                name,
                uid: types::metadata(object).unwrap_or_default().uid,
                reason: reason.to_owned(),
                message,
            });
        }
    }
}

/// The reasons and messages of all conditions that are Weir's and tell of something wrong.
fn problems<'s>(status: &'s Value, options: &Options) -> impl Iterator<Item = (&'s str, &'s str)> {
    let list = |value: &'s Value| value.as_array().into_iter().flatten();
    let is_own = |entry: &&Value| options.controllers().any(|own| entry["controllerName"] == *own);
    let shared = list(&status["parents"]).chain(list(&status["ancestors"]));
    let own = list(&status["listeners"])
        .chain(shared.filter(is_own))
        .chain([status]);
    own.flat_map(move |part| list(&part["conditions"]))
        .filter_map(|condition| {
            let text = |key: &str| condition[key].as_str().unwrap_or_default();
            let telling: &[&str] = if text("status") == "True" { &TRUE } else { &FALSE };
            let is_wrong = telling.contains(&text("type")) && !PASSING.contains(&text("reason"));
            (is_wrong && condition["message"] != "").then(|| (text("reason"), text("message")))
        })
}
