//! The state of the API server: objects, their events, the injected faults and the recorded calls.

use std::collections::BTreeMap;

use http::Method;
use serde_json::{Value, json};

use super::resource::Name;

/// A fault that is injected into the requests for one kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Every request fails with this status code.
    Status(u16),
    /// Every request fails with 429 and a `Retry-After` header.
    Throttled,
    /// The resource is not installed, so requests fail with 404.
    CrdNotInstalled,
    /// The resource is not installed and RBAC does not allow it, so requests fail with 403.
    Forbidden,
    /// Every request for the second page of a list fails with 410 Gone.
    ExpiredContinueToken,
    /// Each watch ends in the middle of its next event.
    TruncatedWatch,
    /// Each watch ends after its next event.
    SingleEventWatch,
    /// Watches stay open but send nothing.
    SilentWatch,
    /// Another client modifies the object just before the next status write, which fails with 409.
    StatusConflict,
    /// Each write takes this long.
    SlowWrites(std::time::Duration),
}

#[derive(Default)]
pub(super) struct Store {
    pub(super) revision: u64,
    pub(super) objects: BTreeMap<(String, Name), Value>,
    pub(super) events: Vec<Event>,
    /// The revision up to which events have been discarded.
    pub(super) compacted_revision: u64,
    pub(super) pages_by_continue_token: BTreeMap<String, (u64, Vec<Value>)>,
    pub(super) faults: BTreeMap<String, Fault>,
    /// The number of times that a fault was triggered, by plural resource name.
    pub(super) fault_counts: BTreeMap<String, usize>,
    pub(super) recorded_calls: Vec<ApiCall>,
    pub(super) write_fault_status: Option<u16>,
}

#[derive(Clone)]
pub(super) struct Event {
    pub(super) revision: u64,
    pub(super) r#type: &'static str,
    pub(super) resource_plural: String,
    pub(super) object: Value,
}

/// A request that the API server received.
#[derive(Clone, Debug)]
pub struct ApiCall {
    /// The HTTP method.
    pub method: Method,
    /// The plural name of the requested resource.
    pub resource_plural: String,
    /// The name of the requested object, if the path has one.
    pub name: Option<Name>,
    /// The query parameters.
    pub query: BTreeMap<String, String>,
    /// The value of the `Authorization` header.
    pub authorization: Option<String>,
    /// Whether the request accepts `PartialObjectMetadata` instead of whole objects.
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
            resource_plural: plural.to_owned(),
            object: object.clone(),
        });
        object
    }

    pub(super) fn record_fault(&mut self, plural: &str) {
        *self.fault_counts.entry(plural.to_owned()).or_default() += 1;
    }
}
