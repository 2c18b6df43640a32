//! Finds the objects through which the routes of one namespace depend on another, or on the cluster (ADR 95).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::kong::{PLUGINS_ANNOTATION, Restriction};
use crate::policy::policy_targets;
use crate::resources::{
    Hostname, Kind, Manifest, Name, ObjectKey, Objects, ReferenceGrants, array_items, split_list,
};

/// The objects that some routes and `ListenerSet`s rely on.
#[derive(Debug, Default)]
pub struct Dependencies {
    keys: BTreeSet<ObjectKey>,
    hostnames: BTreeSet<Hostname>,
    /// The Services of `HTTPRoute`s and `GRPCRoute`s, each with the kind, namespace and hostname of those routes.
    backends: BTreeMap<Name, BTreeSet<(Kind, String, Hostname)>>,
}

impl Dependencies {
    /// Adds those of `object`, which is a version of a route or `ListenerSet`.
    pub fn add(&mut self, objects: &Objects, (kind, name): &ObjectKey, object: &Manifest) {
        let object = object.to_value();
        let (spec, namespace) = (&object["spec"], &*name.namespace);
        for parent in array_items(&spec["parentRefs"]).chain(spec.get("parentRef")) {
            let is_set = parent["kind"] == "ListenerSet" && *kind != Kind::ListenerSet;
            let kind = if is_set { Kind::ListenerSet } else { Kind::Gateway };
            let key = (kind, referenced_name(parent, namespace));
            if self.keys.insert(key.clone())
                && let Some(set) = objects.get(Kind::ListenerSet, &key.1).filter(|_| is_set)
            {
                self.add(objects, &key, set);
            }
        }
        self.add_plugins(plugins_of(&object), namespace);
        let hostnames = hostnames_of(*kind, &object);
        self.hostnames.extend(hostnames.iter().cloned());
        for rule in array_items(&spec["rules"]) {
            for filter in array_items(&rule["filters"]) {
                self.add_plugins(filter["extensionRef"]["name"].as_str(), namespace);
            }
            for backend in array_items(&rule["backendRefs"]) {
                let service = referenced_name(backend, namespace);
                let users = hostnames
                    .iter()
                    .map(|host| (*kind, namespace.to_owned(), host.clone()));
                self.backends.entry(service.clone()).or_default().extend(users);
                self.add_service(objects, &service);
            }
        }
        let paths = array_items(&spec["rules"]).flat_map(|rule| array_items(&rule["http"]["paths"]));
        for backend in paths
            .map(|path| &path["backend"])
            .chain(spec.get("defaultBackend"))
        {
            self.add_service(objects, &referenced_name(&backend["service"], namespace));
        }
    }

    fn add_service(&mut self, objects: &Objects, name: &Name) {
        if self.keys.insert((Kind::Service, name.clone())) {
            self.keys.insert(all_of(Kind::ReferenceGrant, &name.namespace));
            let service = objects.get(Kind::Service, name).map(Manifest::to_value);
            self.add_plugins(service.as_ref().and_then(plugins_of), &name.namespace);
        }
    }

    fn add_plugins(&mut self, list: Option<&str>, namespace: &str) {
        for text in split_list(list.unwrap_or_default()) {
            let (namespace, name) = text.split_once(':').unwrap_or((namespace, text));
            self.keys.insert((Kind::KongPlugin, Name::new(namespace, name)));
            self.keys.insert((Kind::KongClusterPlugin, Name::new("", name)));
        }
    }

    /// Whether nothing was added.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.hostnames.is_empty()
    }

    /// Whether the routes rely on `key`, which is a result of [`shared_objects`].
    #[must_use]
    pub fn contains(&self, key: &ObjectKey) -> bool {
        matches!(key.0, Kind::GatewayClass | Kind::IngressClass)
            || *key == all_of(Kind::KongClusterPlugin, "")
            || self.keys.contains(key)
    }

    /// Returns the Gateways and `ListenerSet`s.
    pub fn parents(&self) -> impl Iterator<Item = &ObjectKey> {
        self.keys
            .iter()
            .filter(|(kind, _)| Kind::ROUTE_PARENTS.contains(kind))
    }

    /// Whether both have a route for the same host.
    #[must_use]
    pub fn shares_host(&self, other: &Self) -> bool {
        let overlaps = |own: &Hostname| {
            other
                .hostnames
                .iter()
                .any(|host| own.intersection(host).is_some())
        };
        self.hostnames.iter().any(overlaps)
    }

    /// Whether routes of another namespace may be able to use one of the backends.
    #[must_use]
    pub fn may_share_backend(&self, objects: &Objects) -> bool {
        let mut grants = objects.iter(Kind::ReferenceGrant);
        grants.any(|(grant, _)| {
            self.keys
                .contains(&all_of(Kind::ReferenceGrant, &grant.namespace))
        })
    }

    /// Whether both have a route to the same Service on the same host, so that one can expose what the other protects.
    #[must_use]
    pub fn shares_backend(&self, other: &Self, objects: &Objects) -> bool {
        let mut grants = None;
        self.backends.iter().any(|(service, users)| {
            let others = other.backends.get(service).into_iter().flatten();
            let mut pairs = others.flat_map(|other| users.iter().map(move |own| [own, other]));
            pairs.any(|pair @ [own, other]| {
                own.2.intersection(&other.2).is_some() && {
                    let grants =
                        grants.get_or_insert_with(|| ReferenceGrants::read(objects, &mut Vec::new()));
                    (pair.iter()).all(|(kind, namespace, _)| {
                        grants.permits((*kind, namespace), Kind::Service, service)
                    })
                }
            })
        })
    }
}

/// Returns the objects through which the change of `key` from `old` to `new` can affect the protection of routes in other
/// namespaces. A version of `None` does not exist.
#[must_use]
pub fn shared_objects(
    key: &ObjectKey,
    old: Option<&Manifest>,
    new: Option<&Manifest>,
) -> BTreeSet<ObjectKey> {
    let (kind, name) = key;
    let versions = || [old, new].into_iter().flatten().map(Manifest::to_value);
    let is_shared = match kind {
        Kind::LimitPolicy | Kind::RoutePolicy => {
            let targets = versions().flat_map(|policy| policy_targets(&policy, name));
            return targets.filter(|(kind, _)| !Kind::ROUTES.contains(kind)).collect();
        }
        Kind::ReferenceGrant => return [all_of(*kind, &name.namespace)].into(),
        Kind::KongClusterPlugin if versions().any(|one| one["metadata"]["labels"]["global"] == "true") => {
            return [all_of(*kind, "")].into();
        }
        Kind::Gateway | Kind::ListenerSet | Kind::KongPlugin | Kind::KongClusterPlugin => true,
        // No route is served for a class before the class exists.
        Kind::GatewayClass | Kind::IngressClass => old.is_some(),
        Kind::Service => {
            let plugins = |version: Option<&Manifest>| plugins_of(&version?.to_value()).map(str::to_owned);
            plugins(old) != plugins(new)
        }
        _ => false,
    };
    is_shared.then(|| key.clone()).into_iter().collect()
}

/// Whether the change of an object of `kind` from `old` to `new` can take protection from the routes that depend on it, or serve
/// them in a new place.
#[must_use]
pub fn may_expose_routes(kind: Kind, old: Option<&Manifest>, new: Option<&Manifest>) -> bool {
    let [old, new] = [old, new].map(|version| version.map(Manifest::to_value).unwrap_or_default());
    let differs = |field: &str| old[field] != new[field];
    match kind {
        Kind::Gateway | Kind::ListenerSet | Kind::ReferenceGrant => !new.is_null() && differs("spec"),
        Kind::RoutePolicy => !old.is_null() && !only_adds_to("targetRefs", &old["spec"], &new["spec"]),
        Kind::LimitPolicy => {
            let (old, new) = (&old["spec"], &new["spec"]);
            let is_kept = |rule| {
                has_all(&new["targetRefs"], &old["targetRefs"])
                    && array_items(&new["rules"]).any(|next| only_adds_to("deny", rule, next))
            };
            array_items(&old["rules"]).any(|rule| !rule["deny"].is_null() && !is_kept(rule))
        }
        Kind::Service => !new.is_null() && plugins_of(&old).is_some_and(|old| Some(old) != plugins_of(&new)),
        Kind::KongPlugin | Kind::KongClusterPlugin => {
            let settings = ["plugin", "config", "configFrom", "configPatches", "disabled"];
            old["plugin"].as_str().map(Restriction::of_plugin_type) == Some(Restriction::Access)
                && (settings.into_iter().any(differs)
                    || old["metadata"]["labels"] != new["metadata"]["labels"])
        }
        _ => false,
    }
}

/// Whether `new` equals `old`, except for further entries in the field `list`.
fn only_adds_to(list: &str, old: &Value, new: &Value) -> bool {
    let other_fields = |object: &Value| {
        let mut fields = object.as_object().cloned().unwrap_or_default();
        fields.remove(list);
        fields
    };
    other_fields(old) == other_fields(new) && has_all(&new[list], &old[list])
}

/// Whether `list` has all `entries`. A single value stands for a list of one.
fn has_all(list: &Value, entries: &Value) -> bool {
    let texts = |value: &Value| match value {
        Value::Null => BTreeSet::new(),
        Value::Array(items) => items.iter().map(Value::to_string).collect(),
        one => BTreeSet::from([one.to_string()]),
    };
    texts(list).is_superset(&texts(entries))
}

/// Returns the key that stands for all grants of `namespace`, or for all global plugins.
fn all_of(kind: Kind, namespace: &str) -> ObjectKey {
    (kind, Name::new(namespace, ""))
}

/// Returns hostnames that cover all hosts of an object of `kind`.
fn hostnames_of(kind: Kind, object: &Value) -> Vec<Hostname> {
    let spec = &object["spec"];
    let mut annotations = object["metadata"]["annotations"]
        .as_object()
        .into_iter()
        .flatten();
    let has_unnamed_hosts =
        spec.get("defaultBackend").is_some() || annotations.any(|(key, _)| key.contains("alias"));
    let named: Vec<_> = match kind {
        Kind::ListenerSet => return Vec::new(),
        Kind::Ingress => array_items(&spec["rules"]).map(|rule| &rule["host"]).collect(),
        _ => array_items(&spec["hostnames"]).collect(),
    };
    if named.is_empty() || has_unnamed_hosts {
        return vec![Hostname::Any];
    }
    let parse = |host: &Value| host.as_str().and_then(Hostname::parse).unwrap_or_default();
    named.into_iter().map(parse).collect()
}

fn referenced_name(reference: &Value, namespace: &str) -> Name {
    let namespace = reference["namespace"].as_str().unwrap_or(namespace);
    Name::new(namespace, reference["name"].as_str().unwrap_or_default())
}

fn plugins_of(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"][PLUGINS_ANNOTATION].as_str()
}
