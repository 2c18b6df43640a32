//! Finds the objects through which the routes of one namespace depend on another, or on the cluster (ADR 95).

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::kong::{PLUGINS_ANNOTATION, Restriction};
use crate::policy::policy_targets;
use crate::resources::{Kind, Manifest, Name, ObjectKey, Objects, array_items, split_list};

/// The settings of a `LimitPolicy` rule that have no effect on its `deny` list.
const QUOTA_KEYS: [&str; 6] = ["algorithm", "burst", "concurrent", "queue", "rate", "windows"];

/// Words in the names of all annotations of ingress-nginx that can control access.
const ACCESS_WORDS: [&str; 6] = ["auth", "list", "snippet", "satisfy", "modsecurity", "owasp"];

/// The objects that some routes and `ListenerSet`s rely on.
#[derive(Debug, Default)]
pub struct Dependencies {
    keys: BTreeSet<ObjectKey>,
    /// Whether a filter or an annotation other than Kong's list of plugins may control access.
    has_access_setting: bool,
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
        self.has_access_setting |=
            route_annotations(&object).any(|(key, _)| ACCESS_WORDS.iter().any(|word| key.contains(word)));
        for rule in array_items(&spec["rules"]) {
            let backends = array_items(&rule["backendRefs"]);
            for filter in backends
                .chain([rule])
                .flat_map(|one| array_items(&one["filters"]))
            {
                let reference = &filter["extensionRef"];
                match reference["kind"].as_str() {
                    Some("KongPlugin") => self.add_plugins(reference["name"].as_str(), namespace),
                    Some("RoutePolicy") => {
                        self.keys
                            .insert((Kind::RoutePolicy, referenced_name(reference, namespace)));
                        self.has_access_setting = true;
                    }
                    other => self.has_access_setting |= other.is_some() || filter["type"] == "ExternalAuth",
                }
            }
            for backend in array_items(&rule["backendRefs"]) {
                self.add_service(objects, &referenced_name(backend, namespace));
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

    /// Returns the backends.
    pub fn services(&self) -> impl Iterator<Item = &ObjectKey> {
        self.keys.iter().filter(|(kind, _)| *kind == Kind::Service)
    }

    /// Whether a filter, annotation or plugin of the routes may control access.
    #[must_use]
    pub fn may_control_access(&self, objects: &Objects) -> bool {
        let mut plugins = self.keys.iter().filter(|(kind, _)| *kind == Kind::KongPlugin);
        self.has_access_setting
            || plugins.any(|(kind, name)| {
                let shared = || objects.get(Kind::KongClusterPlugin, &Name::new("", &*name.name));
                let plugin = objects.get(*kind, name).or_else(shared);
                plugin.is_none() || !access_settings(*kind, plugin).is_null()
            })
    }

    /// Returns `route`, which has these dependencies, and the objects that it uses. Each of them can be among the
    /// [`controlled_objects`] of a change.
    pub fn with_route<'d>(&'d self, route: &'d ObjectKey) -> impl Iterator<Item = &'d ObjectKey> {
        std::iter::once(route).chain(&self.keys)
    }
}

/// Returns the objects whose access control the change of `key` from `old` to `new` alters: the object itself, and the routes and
/// Services that it targets. A version of `None` does not exist.
#[must_use]
pub fn controlled_objects(
    key: &ObjectKey,
    old: Option<&Manifest>,
    new: Option<&Manifest>,
) -> BTreeSet<ObjectKey> {
    if access_settings(key.0, old) == access_settings(key.0, new) {
        return BTreeSet::new();
    }
    let versions = [old, new].into_iter().flatten();
    let targets = versions.flat_map(|one| policy_targets(&one.to_value(), &key.1));
    targets
        .filter(|(kind, _)| *kind != Kind::Gateway)
        .chain([key.clone()])
        .collect()
}

/// Whether the change of an object of `kind` from `old` to `new` can attach or detach routes, other than by a change of a Gateway.
#[must_use]
pub fn may_reattach_routes(kind: Kind, old: Option<&Manifest>, new: Option<&Manifest>) -> bool {
    let part = match kind {
        Kind::Namespace => "/metadata/labels",
        Kind::ListenerSet => "/spec",
        _ => return false,
    };
    let [old, new] = [old, new].map(|version| version?.to_value().pointer(part).cloned());
    old != new
}

/// Whether the change of a Gateway from `old` to `new` concerns its checks of client certificates.
#[must_use]
pub fn changes_client_validation(old: Option<&Manifest>, new: Option<&Manifest>) -> bool {
    let [old, new] = [old, new].map(|version| version?.to_value().pointer("/spec/tls/frontend").cloned());
    old.is_some() && old != new
}

/// Returns the parts of a policy, plugin or Service that control access, or null if it has none.
fn access_settings(kind: Kind, object: Option<&Manifest>) -> Value {
    let is_plugin = matches!(kind, Kind::KongPlugin | Kind::KongClusterPlugin);
    let object = object.filter(|_| is_plugin || kind == Kind::Service || Kind::POLICIES.contains(&kind));
    let object = object.map(Manifest::to_value).unwrap_or_default();
    let spec = &object["spec"];
    let rules: Vec<_> = match kind {
        Kind::Service => return json!(plugins_of(&object)),
        Kind::RoutePolicy => {
            let present = ["auth", "externalAuth"]
                .into_iter()
                .filter_map(|key| Some(json!({key: spec.get(key)?})));
            present.collect()
        }
        Kind::LimitPolicy => {
            let lists = array_items(&spec["rules"]).filter(|rule| !rule["deny"].is_null());
            lists.map(|rule| without(&QUOTA_KEYS, rule)).collect()
        }
        _ if object["plugin"].as_str().map(Restriction::of_plugin_type) == Some(Restriction::Access) => {
            vec![
                without(&["metadata", "status"], &object),
                object["metadata"]["labels"]["global"].clone(),
            ]
        }
        _ => Vec::new(),
    };
    match rules.is_empty() {
        true => Value::Null,
        false => json!({"targetRefs": spec["targetRefs"], "rules": rules}),
    }
}

fn without(fields: &[&str], object: &Value) -> Value {
    let mut rest = object.as_object().cloned().unwrap_or_default();
    rest.retain(|field, _| !fields.contains(&&**field));
    rest.into()
}

/// Returns the objects through which the change of `key` from `old` to `new` can affect the routes of other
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
        Kind::LimitPolicy | Kind::RoutePolicy | Kind::BackendTlsPolicy => {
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
            let [old, new] = [old, new].map(|version| version.map(Manifest::to_value).unwrap_or_default());
            plugins_of(&old) != plugins_of(&new)
                || !new.is_null() && old["spec"]["ports"] != new["spec"]["ports"]
        }
        _ => false,
    };
    is_shared.then(|| key.clone()).into_iter().collect()
}

/// Whether the change of an object of `kind` from `old` to `new` can take protection from the routes that depend on it, or serve
/// them in a new place.
#[must_use]
pub fn may_expose_routes(kind: Kind, old: Option<&Manifest>, new: Option<&Manifest>) -> bool {
    if matches!(kind, Kind::Gateway | Kind::ListenerSet | Kind::ReferenceGrant) {
        let spec = |version: Option<&Manifest>| version.map(|one| one.to_value()["spec"].take());
        return new.is_some() && spec(old) != spec(new);
    }
    if kind == Kind::Service && new.is_none() {
        return false;
    }
    let [old, new] = [old, new].map(|version| access_settings(kind, version));
    let is_kept = |rule: &Value| {
        let is_stricter = |next: &Value| {
            without(&["deny"], rule) == without(&["deny"], next) && has_all(&next["deny"], &rule["deny"])
        };
        has_all(&new["targetRefs"], &old["targetRefs"]) && array_items(&new["rules"]).any(is_stricter)
    };
    match Kind::POLICIES.contains(&kind) {
        true => !array_items(&old["rules"]).all(is_kept),
        false => !old.is_null() && old != new,
    }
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

/// Returns the annotations of a route that Weir reads.
pub(crate) fn route_annotations(route: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let all = route["metadata"]["annotations"].as_object().into_iter().flatten();
    all.filter(|(key, _)| key.contains("ingress.") || key.contains("konghq.com/") || key.contains("/ingress"))
}

pub(crate) fn referenced_name(reference: &Value, namespace: &str) -> Name {
    let namespace = reference["namespace"].as_str().unwrap_or(namespace);
    Name::new(namespace, reference["name"].as_str().unwrap_or_default())
}

fn plugins_of(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"][PLUGINS_ANNOTATION].as_str()
}
