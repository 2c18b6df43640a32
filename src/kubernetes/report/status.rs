//! TODO: the job of this module.

use crate::gateway_api::status;
use crate::options::Options;
use crate::report::conditions::{Condition, merged};
use crate::resources::kind::Kind;
use crate::resources::manifest::Json;
use crate::resources::objects::Name;
use crate::resources::parse::Metadata;
use serde_json::{Map, Value};
use std::net::{IpAddr, Ipv4Addr};

/// The desired `status` of an object.
#[derive(Clone, Debug, PartialEq)]
pub struct Status<S = Json> {
    /// The object's kind.
    pub kind: Kind,
    /// The object's name.
    pub name: Name,
    /// The `metadata.resourceVersion` that the status was computed from.
    pub resource_version: String,
    /// The complete status, including the entries of other controllers.
    pub status: S,
}

pub(crate) const ANCESTORS_MAX: usize = 16;

pub(crate) fn status(kind: Kind, object: (&Name, &Metadata), status: Value) -> Status<Value> {
    Status {
        kind,
        name: object.0.clone(),
        resource_version: object.1.resource_version.clone(),
        status,
    }
}

/// `known` with other values of the keys of `new`.
pub(crate) fn with(known: Value, new: Value) -> Value {
    let mut whole = match known {
        Value::Object(known) => known,
        _ => Map::new(),
    };
    if let Value::Object(new) = new {
        whole.extend(new);
    }
    Value::Object(whole)
}

/// What one of several controllers says of an object, for what that refers to.
pub(crate) struct Entry {
    controller: String,
    reference: Value,
    conditions: Vec<Condition>,
}

/// The entries of a status that several controllers write, each for what stands under `key`. Those of others stay as and where
/// they are; `None` where there is none of Weir's, and was none.
pub(crate) fn entries_of(
    known: &Value,
    key: &str,
    new: impl Iterator<Item = Entry>,
    generation: i64,
    options: &Options,
) -> Option<Vec<Value>> {
    let known = known.as_array().map_or(&[][..], Vec::as_slice);
    let is_own = |entry: &Value| options.controllers().any(|own| entry["controllerName"] == *own);
    let mut new: Vec<Entry> = new.collect();
    if new.is_empty() && !known.iter().any(is_own) {
        return None;
    }
    let entry = |entry: Entry, former: &Value| {
        Value::from_iter([
            (key, entry.reference),
            ("controllerName", entry.controller.into()),
            (
                "conditions",
                merged(former, entry.conditions, generation, options),
            ),
        ])
    };
    let mut entries = Vec::new();
    for former in known {
        if !is_own(former) {
            entries.push(former.clone());
        } else if let Some(place) = new.iter().position(|one| one.reference == former[key]) {
            entries.push(entry(new.remove(place), &former["conditions"]));
        }
    }
    entries.extend(new.into_iter().map(|one| entry(one, &Value::Null)));
    Some(entries)
}
