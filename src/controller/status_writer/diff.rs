//! Compares the desired statuses and Services with the current objects, and returns the pending writes. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use weir_kubernetes::{Event, Kind, Manifest, Name, Objects, StatusUpdate, Translation, gateway_of_service};

use crate::reflector::{checksum_of, name};

/// The annotation that stores the checksum of a Service's desired state. The checksum detects that a field was removed from the
/// desired state while the stored Service still has it.
const CHECKSUM_ANNOTATION: &str = "weir-gateway.github.io/made-of";

/// A pending write to the API server.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Write {
    /// Updates the status of an object.
    Status(StatusUpdate),
    /// Creates or updates a Service. Has the resource version of the existing one, if any.
    ApplyService {
        name: Name,
        service: Value,
        base_version: Option<String>,
    },
    /// Deletes a Service, if its UID and resource version still match.
    DeleteService {
        name: Name,
        uid: Option<String>,
        base_version: Option<String>,
    },
    /// Creates an Event about an object.
    Event(Event),
}

impl Write {
    /// Returns the kind and name of the object that the write is about.
    pub(crate) fn target(&self) -> (Kind, &Name) {
        match self {
            Self::Status(status) => (status.kind, &status.name),
            Self::ApplyService { name, .. } | Self::DeleteService { name, .. } => (Kind::Service, name),
            Self::Event(event) => (event.kind, &event.name),
        }
    }

    /// Returns the Gateway whose Service the write is about.
    pub(crate) fn gateway(&self, objects: &Objects) -> Option<Name> {
        match self {
            Self::ApplyService { service, .. } => gateway_of_service(service),
            Self::DeleteService { name, .. } => {
                gateway_of_service(&objects.get(Kind::Service, name)?.to_value())
            }
            Self::Status(_) | Self::Event(_) => None,
        }
    }

    /// Returns the resource version that the write is based on; `None` for a new Service or an Event.
    pub(crate) fn base_version(&self) -> Option<&str> {
        match self {
            Self::Status(status) => Some(&status.resource_version),
            Self::ApplyService { base_version, .. } | Self::DeleteService { base_version, .. } => {
                base_version.as_deref()
            }
            Self::Event(_) => None,
        }
    }
}

/// The namespace, labels and owner that identify the Services that Weir manages.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceOwnership {
    pub(crate) namespace: String,
    pub(crate) labels: BTreeMap<String, String>,
    /// The name of the Service that owns them.
    pub(crate) owner_service_name: String,
}

impl ServiceOwnership {
    /// The `ownerReferences` of Weir's Services; `None` if the owner does not exist or is being deleted.
    pub(crate) fn owner_references(&self, objects: &Objects) -> Option<Value> {
        let name = Name::new(&*self.namespace, &*self.owner_service_name);
        let owner = objects.get(Kind::Service, &name)?.to_value();
        let metadata = &owner["metadata"];
        let is_live = metadata["deletionTimestamp"].is_null();
        let uid = metadata["uid"].as_str().filter(|_| is_live)?;
        Some(json!([{"apiVersion": "v1", "kind": "Service", "name": self.owner_service_name, "uid": uid}]))
    }
    fn owns(&self, name: &Name, service: &Value) -> bool {
        let labels = &service["metadata"]["labels"];
        let has = |(key, value): (&String, &String)| labels[key].as_str() == Some(value);
        name.namespace == self.namespace && !self.labels.is_empty() && self.labels.iter().all(has)
    }
}

/// Returns the writes for statuses that differ from `desired`. A status computed from another resource version is skipped,
/// because it is being recomputed.
pub(crate) fn status_writes<'a>(
    desired: &'a Translation,
    objects: &'a Objects,
) -> impl Iterator<Item = Write> + 'a {
    let differs = |status: &&StatusUpdate| {
        objects.get(status.kind, &status.name).is_some_and(|object| {
            object.version() == Some(&status.resource_version) && *object.status() != status.status
        })
    };
    let changed = desired.statuses.iter().filter(differs);
    changed.cloned().map(Write::Status)
}

/// Returns the writes for Services that are missing or differ from `desired`. A Service of the same name that Weir does not
/// manage is left alone, and passed to `on_conflict`.
pub(crate) fn service_writes(
    desired: &Translation,
    objects: &Objects,
    ownership: &ServiceOwnership,
    mut on_conflict: impl FnMut(&Name),
) -> Vec<Write> {
    let mut writes = Vec::new();
    let owner = ownership.owner_references(objects);
    for service in &desired.gateway_services {
        let mut service = service.clone();
        if let Some(owner) = &owner {
            service["metadata"]["ownerReferences"] = owner.clone();
        }
        let Some(name) = name(&service) else { continue };
        let checksum = checksum_of(service.to_string().as_bytes());
        let current = objects.get(Kind::Service, &name);
        if let Some(current) = &current.map(Manifest::to_value) {
            if !ownership.owns(&name, current) {
                on_conflict(&name);
                continue;
            }
            if current["metadata"]["annotations"][CHECKSUM_ANNOTATION] == checksum.as_str()
                && includes(current, &service)
            {
                continue;
            }
        }
        (service["apiVersion"], service["kind"]) = (json!("v1"), json!("Service"));
        service["metadata"]["annotations"][CHECKSUM_ANNOTATION] = json!(checksum);
        let base_version = current.and_then(Manifest::version).map(str::to_owned);
        writes.push(Write::ApplyService {
            name,
            service,
            base_version,
        });
    }
    writes
}

/// Returns the deletions of Weir's Services that are not in `desired`.
pub(crate) fn unused_service_deletions(
    desired: &Translation,
    objects: &Objects,
    ownership: &ServiceOwnership,
) -> Vec<Write> {
    let wanted: BTreeSet<Name> = desired.gateway_services.iter().filter_map(name).collect();
    let services = objects.iter(Kind::Service);
    let unused = services.filter(|(name, _)| name.namespace == ownership.namespace && !wanted.contains(name));
    unused
        .filter(|(name, service)| ownership.owns(name, &service.to_value()))
        .map(|(name, service)| Write::DeleteService {
            name: name.clone(),
            uid: service.to_value()["metadata"]["uid"].as_str().map(str::to_owned),
            base_version: service.version().map(str::to_owned),
        })
        .collect()
}

/// Returns whether `current` contains everything in `wanted`. An equality test would not work, because the API server adds
/// defaults, omits empty values, and reorders some lists.
fn includes(current: &Value, wanted: &Value) -> bool {
    match (current, wanted) {
        (Value::Object(current), Value::Object(wanted)) => wanted
            .iter()
            .all(|(key, wanted)| includes(current.get(key).unwrap_or(&Value::Null), wanted)),
        (Value::Array(current), Value::Array(wanted)) => {
            let has = |wanted| current.iter().any(|current| includes(current, wanted));
            current.len() == wanted.len() && wanted.iter().all(has)
        }
        (Value::Null, Value::Object(wanted)) => wanted.values().all(|wanted| includes(current, wanted)),
        (Value::Null, Value::Array(wanted)) => wanted.is_empty(),
        (Value::Null, Value::String(wanted)) => wanted.is_empty(),
        _ => current == wanted,
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn build_ownership() -> ServiceOwnership {
        ServiceOwnership {
            namespace: "weir".to_owned(),
            labels: [("of".to_owned(), "weir".to_owned())].into(),
            owner_service_name: "weir-peers".to_owned(),
        }
    }

    fn build_service(name: &str) -> Value {
        json!({
            "metadata": {"namespace": "weir", "name": name, "labels": {"of": "weir"}},
            "spec": {"ports": [{"port": 80}, {"port": 443}], "selector": {"app": "weir"}, "externalIPs": []},
        })
    }

    fn translation_with_services(services: Vec<Value>) -> Translation {
        Translation {
            gateway_services: services,
            ..Translation::default()
        }
    }

    fn objects_with_services(services: impl IntoIterator<Item = Value>) -> Objects {
        let mut objects = Objects::default();
        for service in services {
            objects.insert(Kind::Service, name(&service).unwrap(), service.into());
        }
        objects
    }

    /// Returns the Service in `desired` as the API server would store it.
    fn service_as_stored(desired: &Translation) -> Value {
        let writes = service_writes(desired, &Objects::default(), &build_ownership(), |_| {});
        let [Write::ApplyService { service, .. }] = &writes[..] else {
            panic!("{writes:?}");
        };
        let mut service = service.clone();
        (service["apiVersion"], service["kind"]) = (json!("v1"), json!("Service"));
        service["metadata"]["resourceVersion"] = json!("7");
        service["spec"]["clusterIP"] = json!("10.0.0.1");
        service["spec"]["ports"] = json!([{"port": 443, "nodePort": 31000}, {"port": 80, "nodePort": 32000}]);
        service["spec"].as_object_mut().unwrap().remove("externalIPs");
        service
    }

    #[test]
    fn a_service_is_written_where_it_lacks_something_or_has_what_is_not_asked_for_any_more() {
        let answer_now = translation_with_services(vec![build_service("a")]);
        let current = service_as_stored(&answer_now);
        let due = |desired: &Translation, current: &Value| {
            service_writes(
                desired,
                &objects_with_services([current.clone()]),
                &build_ownership(),
                |_| panic!("it is Weir's"),
            )
            .len()
        };
        assert_eq!(due(&answer_now, &current), 0);
        let mut edited = current.clone();
        edited["spec"]["selector"]["app"] = json!("other");
        assert_eq!(due(&answer_now, &edited), 1);
        let mut less = build_service("a");
        less["spec"].as_object_mut().unwrap().remove("selector");
        assert_eq!(due(&translation_with_services(vec![less]), &current), 1);
    }

    #[test]
    fn an_existing_service_gets_the_installation_as_its_owner() {
        let desired = translation_with_services(vec![build_service("a")]);
        let peers = json!({"metadata": {"namespace": "weir", "name": "weir-peers", "uid": "u"}});
        let writes = service_writes(
            &desired,
            &objects_with_services([service_as_stored(&desired), peers]),
            &build_ownership(),
            |_| {},
        );
        let [Write::ApplyService { service, .. }] = &writes[..] else {
            panic!("{writes:?}");
        };
        assert_eq!(service["metadata"]["ownerReferences"][0]["uid"], "u");
    }

    #[test]
    fn a_service_of_others_is_neither_changed_nor_removed() {
        let mut theirs = build_service("a");
        theirs["metadata"]["labels"] = json!({"of": "others"});
        let mut elsewhere = build_service("b");
        elsewhere["metadata"]["namespace"] = json!("shop");
        let current = objects_with_services([theirs, elsewhere]);
        let mut on_conflict = Vec::new();
        let writes = service_writes(
            &translation_with_services(vec![build_service("a")]),
            &current,
            &build_ownership(),
            |name| {
                on_conflict.push(name.clone());
            },
        );
        assert_eq!((writes, on_conflict), (vec![], vec![Name::new("weir", "a")]));
        assert_eq!(
            unused_service_deletions(&Translation::default(), &current, &build_ownership()),
            []
        );
        // An empty label set would match every Service, so nothing is deleted.
        let all = ServiceOwnership {
            labels: BTreeMap::new(),
            ..build_ownership()
        };
        assert_eq!(
            unused_service_deletions(&Translation::default(), &current, &all),
            []
        );
    }

    #[test]
    fn services_that_nothing_asks_for_are_to_go_as_they_are_known() {
        let current = objects_with_services([
            service_as_stored(&translation_with_services(vec![build_service("a")])),
            build_service("b"),
        ]);
        let removal = Write::DeleteService {
            name: Name::new("weir", "a"),
            uid: None,
            base_version: Some("7".to_owned()),
        };
        assert_eq!(
            unused_service_deletions(
                &translation_with_services(vec![build_service("b")]),
                &current,
                &build_ownership()
            ),
            [removal]
        );
    }

    #[test]
    fn a_status_is_written_where_it_differs_and_follows_from_the_object_as_it_is() {
        let mut objects = Objects::default();
        let route = json!({"metadata": {"resourceVersion": "7"}, "status": {"parents": []}});
        objects.insert(Kind::HttpRoute, Name::new("shop", "a"), route.into());
        let due = |name: &str, version: &str, status: Value| {
            let status = StatusUpdate {
                kind: Kind::HttpRoute,
                name: Name::new("shop", name),
                resource_version: version.to_owned(),
                status: Value::into(status),
            };
            let desired = Translation {
                statuses: vec![status],
                ..Translation::default()
            };
            status_writes(&desired, &objects).count()
        };
        assert_eq!(due("a", "7", json!({"parents": [1]})), 1);
        assert_eq!(due("a", "7", json!({"parents": []})), 0);
        assert_eq!(due("a", "6", json!({"parents": [1]})), 0);
        assert_eq!(due("b", "7", json!({"parents": [1]})), 0);
    }
}
