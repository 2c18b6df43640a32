//! The state of the API server: objects, their events, the injected faults and the recorded calls.

use std::collections::BTreeMap;

use http::Method;
use serde_json::{Value, json};

use super::resource::Name;

/// What goes wrong with the objects of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Every request is answered with this code.
    Status(u16),
    /// As `Code(429)`, with the header field that says when to come back.
    Throttled,
    /// The kind is not known.
    NotInstalled,
    /// The kind is not installed, and the role does not mention it.
    Forbidden,
    /// The second page is gone, whenever it is asked for.
    ExpiredPages,
    /// Each watch breaks off in the middle of its next line.
    TruncatedWatch,
    /// Each watch ends after its next line.
    ShortWatch,
    /// Watches say nothing.
    SilentWatch,
    /// Just before a status is written, another changes the object.
    StatusConflict,
}

#[derive(Default)]
pub(super) struct Store {
    pub(super) revision: u64,
    pub(super) objects: BTreeMap<(String, Name), Value>,
    pub(super) events: Vec<Event>,
    /// Events up to here are forgotten.
    pub(super) compacted: u64,
    pub(super) pages: BTreeMap<String, (u64, Vec<Value>)>,
    pub(super) faults: BTreeMap<String, Fault>,
    /// How often the fault of a kind did something.
    pub(super) fault_counts: BTreeMap<String, usize>,
    pub(super) calls: Vec<Call>,
    pub(super) write_fault: Option<u16>,
}

#[derive(Clone)]
pub(super) struct Event {
    pub(super) revision: u64,
    pub(super) r#type: &'static str,
    pub(super) plural: String,
    pub(super) object: Value,
}

/// A request that arrived.
#[derive(Clone, Debug)]
pub struct Call {
    /// Its method.
    pub method: Method,
    /// The kind of objects that it is about.
    pub plural: String,
    /// The object, if it is about one.
    pub name: Option<Name>,
    /// The parameters.
    pub query: BTreeMap<String, String>,
    /// Who asks.
    pub authorization: Option<String>,
    /// Whether it asks for metadata only.
    pub is_metadata_only: bool,
}

impl Store {
    pub(super) fn write(
        &mut self,
        r#type: &'static str,
        plural: &str,
        name: &Name,
        mut object: Value,
    ) -> Value {
        self.revision += 1;
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let key = (plural.to_owned(), name.clone());
        match r#type {
            "DELETED" => drop(self.objects.remove(&key)),
            _ => drop(self.objects.insert(key, object.clone())),
        }
        self.events.push(Event {
            revision: self.revision,
            r#type,
            plural: plural.to_owned(),
            object: object.clone(),
        });
        object
    }

    pub(super) fn record_fault(&mut self, plural: &str) {
        *self.fault_counts.entry(plural.to_owned()).or_default() += 1;
    }
}
