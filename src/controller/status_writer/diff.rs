//! Compares the desired statuses and Services with the current objects, and returns the pending writes. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use weir_kubernetes::{Answer, Event, Kind, Manifest, Name, Objects, Status};

use crate::reflector::{checksum_of, name};

/// Says what a Service was made of. By it a node sees that something is no longer asked for, which the API server keeps.
const MADE_OF: &str = "weir-gateway.github.io/made-of";

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Write {
    /// The status of an object.
    Status(Status),
    /// A Service as it is to be, and the version of the one that is there.
    Service {
        name: Name,
        service: Value,
        former: Option<String>,
    },
    /// A Service that is to go, as it is known.
    Removal {
        name: Name,
        uid: Option<String>,
        former: Option<String>,
    },
    /// Something that is to be told of an object.
    Event(Event),
}

impl Write {
    /// What it is about.
    pub(crate) fn target(&self) -> (Kind, &Name) {
        match self {
            Self::Status(status) => (status.kind, &status.name),
            Self::Service { name, .. } | Self::Removal { name, .. } => (Kind::Service, name),
            Self::Event(event) => (event.kind, &event.name),
        }
    }

    /// The version of its object that it follows from; none where there is no object.
    pub(crate) fn former(&self) -> Option<&str> {
        match self {
            Self::Status(status) => Some(&status.resource_version),
            Self::Service { former, .. } | Self::Removal { former, .. } => former.as_deref(),
            Self::Event(_) => None,
        }
    }
}

/// The labels by which Weir's Services are told from others in its namespace.
#[derive(Clone, Debug, Default)]
pub(crate) struct Owned {
    pub(crate) namespace: String,
    pub(crate) labels: BTreeMap<String, String>,
    /// The name of the Service that owns them.
    pub(crate) owner: String,
}

impl Owned {
    /// The `ownerReferences` of Weir's Services; `None` if the owner does not exist or is being deleted.
    pub(crate) fn owner_references(&self, objects: &Objects) -> Option<Value> {
        let owner = objects
            .get(Kind::Service, &Name::new(&*self.namespace, &*self.owner))?
            .to_value();
        let metadata = &owner["metadata"];
        let uid = metadata["uid"]
            .as_str()
            .filter(|_| metadata["deletionTimestamp"].is_null())?;
        Some(json!([{"apiVersion": "v1", "kind": "Service", "name": self.owner, "uid": uid}]))
    }
    fn has(&self, name: &Name, service: &Value) -> bool {
        let labels = &service["metadata"]["labels"];
        let has = |(key, value): (&String, &String)| labels[key].as_str() == Some(value);
        name.namespace == self.namespace && !self.labels.is_empty() && self.labels.iter().all(has)
    }
}

/// The statuses that are not yet as `answer` has them. One that follows from another version of its object is being worked out
/// anew.
pub(crate) fn statuses<'a>(answer: &'a Answer, objects: &'a Objects) -> impl Iterator<Item = Write> + 'a {
    let differs = |status: &&Status| {
        objects.get(status.kind, &status.name).is_some_and(|object| {
            object.version() == Some(&status.resource_version) && *object.status() != status.status
        })
    };
    answer.statuses.iter().filter(differs).cloned().map(Write::Status)
}

/// The Services that are not there as `answer` has them. One of that name that is not Weir's is left alone, and told to `taken`.
pub(crate) fn services(
    answer: &Answer,
    objects: &Objects,
    owned: &Owned,
    mut taken: impl FnMut(&Name),
) -> Vec<Write> {
    let mut writes = Vec::new();
    let owner = owned.owner_references(objects);
    for service in &answer.services {
        let mut service = service.clone();
        if let Some(owner) = &owner {
            service["metadata"]["ownerReferences"] = owner.clone();
        }
        let Some(name) = name(&service) else { continue };
        let made_of = checksum_of(service.to_string().as_bytes());
        let known = objects.get(Kind::Service, &name);
        if let Some(known) = &known.map(Manifest::to_value) {
            if !owned.has(&name, known) {
                taken(&name);
                continue;
            }
            if known["metadata"]["annotations"][MADE_OF] == made_of.as_str() && covers(known, &service) {
                continue;
            }
        }
        (service["apiVersion"], service["kind"]) = (json!("v1"), json!("Service"));
        service["metadata"]["annotations"][MADE_OF] = json!(made_of);
        let former = known.and_then(Manifest::version).map(str::to_owned);
        writes.push(Write::Service {
            name,
            service,
            former,
        });
    }
    writes
}

/// Weir's Services that `answer` does not have.
pub(crate) fn unwanted(answer: &Answer, objects: &Objects, owned: &Owned) -> Vec<Write> {
    let wanted: BTreeSet<Name> = answer.services.iter().filter_map(name).collect();
    let services = objects.of(Kind::Service);
    let unwanted = services.filter(|(name, _)| name.namespace == owned.namespace && !wanted.contains(name));
    unwanted
        .filter(|(name, service)| owned.has(name, &service.to_value()))
        .map(|(name, service)| Write::Removal {
            name: name.clone(),
            uid: service.to_value()["metadata"]["uid"].as_str().map(str::to_owned),
            former: service.version().map(str::to_owned),
        })
        .collect()
}

/// Whether `known` has all that `wanted` says. The API server adds defaults, leaves out what is empty, and keeps some lists in
/// an order of its own.
fn covers(known: &Value, wanted: &Value) -> bool {
    match (known, wanted) {
        (Value::Object(known), Value::Object(wanted)) => wanted
            .iter()
            .all(|(key, wanted)| covers(known.get(key).unwrap_or(&Value::Null), wanted)),
        (Value::Array(known), Value::Array(wanted)) => {
            let has = |wanted| known.iter().any(|known| covers(known, wanted));
            known.len() == wanted.len() && wanted.iter().all(has)
        }
        (Value::Null, Value::Object(wanted)) => wanted.values().all(|wanted| covers(known, wanted)),
        (Value::Null, Value::Array(wanted)) => wanted.is_empty(),
        (Value::Null, Value::String(wanted)) => wanted.is_empty(),
        _ => known == wanted,
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn owned() -> Owned {
        Owned {
            namespace: "weir".to_owned(),
            labels: [("of".to_owned(), "weir".to_owned())].into(),
            owner: "weir-peers".to_owned(),
        }
    }

    fn service(name: &str) -> Value {
        json!({
            "metadata": {"namespace": "weir", "name": name, "labels": {"of": "weir"}},
            "spec": {"ports": [{"port": 80}, {"port": 443}], "selector": {"app": "weir"}, "externalIPs": []},
        })
    }

    fn answer(services: Vec<Value>) -> Answer {
        Answer {
            services,
            ..Answer::default()
        }
    }

    fn objects(services: impl IntoIterator<Item = Value>) -> Objects {
        let mut objects = Objects::default();
        for service in services {
            objects.insert(Kind::Service, name(&service).unwrap(), service.into());
        }
        objects
    }

    /// What `answer` asks for, as the API server has it afterwards.
    fn written(answer: &Answer) -> Value {
        let writes = services(answer, &Objects::default(), &owned(), |_| {});
        let [Write::Service { service, .. }] = &writes[..] else {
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
        let answer_now = answer(vec![service("a")]);
        let known = written(&answer_now);
        let due = |answer: &Answer, known: &Value| {
            services(answer, &objects([known.clone()]), &owned(), |_| {
                panic!("it is Weir's")
            })
            .len()
        };
        assert_eq!(due(&answer_now, &known), 0);
        let mut edited = known.clone();
        edited["spec"]["selector"]["app"] = json!("other");
        assert_eq!(due(&answer_now, &edited), 1);
        let mut less = service("a");
        less["spec"].as_object_mut().unwrap().remove("selector");
        assert_eq!(due(&answer(vec![less]), &known), 1);
    }

    #[test]
    fn an_existing_service_gets_the_installation_as_its_owner() {
        let answer = answer(vec![service("a")]);
        let peers = json!({"metadata": {"namespace": "weir", "name": "weir-peers", "uid": "u"}});
        let writes = services(&answer, &objects([written(&answer), peers]), &owned(), |_| {});
        let [Write::Service { service, .. }] = &writes[..] else {
            panic!("{writes:?}");
        };
        assert_eq!(service["metadata"]["ownerReferences"][0]["uid"], "u");
    }

    #[test]
    fn a_service_of_others_is_neither_changed_nor_removed() {
        let mut theirs = service("a");
        theirs["metadata"]["labels"] = json!({"of": "others"});
        let mut elsewhere = service("b");
        elsewhere["metadata"]["namespace"] = json!("shop");
        let known = objects([theirs, elsewhere]);
        let mut taken = Vec::new();
        let writes = services(&answer(vec![service("a")]), &known, &owned(), |name| {
            taken.push(name.clone());
        });
        assert_eq!((writes, taken), (vec![], vec![Name::new("weir", "a")]));
        assert_eq!(unwanted(&Answer::default(), &known, &owned()), []);
        // Without labels, all would be Weir's.
        let all = Owned {
            labels: BTreeMap::new(),
            ..owned()
        };
        assert_eq!(unwanted(&Answer::default(), &known, &all), []);
    }

    #[test]
    fn services_that_nothing_asks_for_are_to_go_as_they_are_known() {
        let known = objects([written(&answer(vec![service("a")])), service("b")]);
        let removal = Write::Removal {
            name: Name::new("weir", "a"),
            uid: None,
            former: Some("7".to_owned()),
        };
        assert_eq!(unwanted(&answer(vec![service("b")]), &known, &owned()), [removal]);
    }

    #[test]
    fn a_status_is_written_where_it_differs_and_follows_from_the_object_as_it_is() {
        let mut objects = Objects::default();
        let route = json!({"metadata": {"resourceVersion": "7"}, "status": {"parents": []}});
        objects.insert(Kind::HttpRoute, Name::new("shop", "a"), route.into());
        let due = |name: &str, version: &str, status: Value| {
            let status = Status {
                kind: Kind::HttpRoute,
                name: Name::new("shop", name),
                resource_version: version.to_owned(),
                status: Value::into(status),
            };
            let answer = Answer {
                statuses: vec![status],
                ..Answer::default()
            };
            statuses(&answer, &objects).count()
        };
        assert_eq!(due("a", "7", json!({"parents": [1]})), 1);
        assert_eq!(due("a", "7", json!({"parents": []})), 0);
        assert_eq!(due("a", "6", json!({"parents": [1]})), 0);
        assert_eq!(due("b", "7", json!({"parents": [1]})), 0);
    }
}
