//! Merges the desired status of an object with its current one, keeping the parts that other controllers wrote.

use serde_json::{Map, Value, json};

use super::conditions::{Condition, merge_conditions};
use crate::options::Options;
use crate::resources::{CanonicalJson, Kind, Metadata, Name, array_items};

/// The desired `status` of an object.
#[derive(Clone, Debug, PartialEq)]
pub struct StatusUpdate<S = CanonicalJson> {
    /// The object's kind.
    pub kind: Kind,
    /// The object's name.
    pub name: Name,
    /// The `metadata.resourceVersion` that the status was computed from.
    pub resource_version: String,
    /// The complete status, including the entries of other controllers.
    pub status: S,
}

/// The maximum number of ancestors in the status of a policy.
pub(crate) const ANCESTORS_MAX: usize = 16;
/// The maximum number of parents in the status of a route.
const PARENTS_MAX: usize = 32;

/// Returns the `current` status of an object, with its top-level fields replaced by those in `new`.
pub(crate) fn updated_status(
    kind: Kind,
    object: (&Name, &Metadata),
    current: Value,
    new: Value,
) -> StatusUpdate<Value> {
    let fields = |value| match value {
        Value::Object(fields) => fields,
        _ => Map::new(),
    };
    StatusUpdate {
        kind,
        name: object.0.clone(),
        resource_version: object.1.resource_version.clone(),
        status: fields(current).into_iter().chain(fields(new)).collect(),
    }
}

/// One controller's conditions for one parent of a route, or for one ancestor of a policy.
pub(crate) struct StatusEntry {
    pub(crate) controller: String,
    pub(crate) reference: Value,
    pub(crate) conditions: Vec<Condition>,
}

/// Returns the status of a route or policy, in which each controller has its own entries. The entries of other controllers keep
/// their content. Returns `None` if Weir has no entries to write or remove.
pub(crate) fn multi_controller_status(
    kind: Kind,
    object: (&Name, &Metadata),
    status: Value,
    new: impl Iterator<Item = StatusEntry>,
    options: &Options,
) -> Option<StatusUpdate<Value>> {
    let (list, key, max) = match kind {
        Kind::HttpRoute | Kind::GrpcRoute => ("parents", "parentRef", PARENTS_MAX),
        _ => ("ancestors", "ancestorRef", ANCESTORS_MAX),
    };
    let current = status[list].as_array().map_or(&[][..], Vec::as_slice);
    let is_own = |entry: &Value| options.controllers().any(|own| entry["controllerName"] == *own);
    let mut new: Vec<StatusEntry> = new.collect();
    if new.is_empty() && !current.iter().any(is_own) {
        return None;
    }
    let entry = |entry: StatusEntry, previous: &Value| {
        let conditions = merge_conditions(previous, entry.conditions, object.1.generation, options);
        json!({key: entry.reference, "controllerName": entry.controller, "conditions": conditions})
    };
    let mut entries = Vec::new();
    for previous in current {
        if !is_own(previous) {
            entries.push(previous.clone());
        } else if let Some(index) = new.iter().position(|one| one.reference == previous[key]) {
            entries.push(entry(new.remove(index), &previous["conditions"]));
        }
    }
    entries.extend(new.into_iter().map(|one| entry(one, &Value::Null)));
    // A column of `kubectl get` shows only the first match of its path, so a target on which a policy is not enforced comes first.
    entries.sort_by_key(|entry| unenforced_condition(entry).is_none());
    entries.truncate(max);
    Some(updated_status(kind, object, status, json!({list: entries})))
}

/// Returns the condition `Enforced` of one ancestor of a policy, if it is false.
pub(crate) fn unenforced_condition(ancestor: &Value) -> Option<&Value> {
    array_items(&ancestor["conditions"]).find(|one| one["type"] == "Enforced" && one["status"] == "False")
}
