//! Finds the routes of a stalled namespace that a later change of a shared object may expose (ADR 95).

use std::collections::BTreeMap;

use serde::Deserialize as _;
use serde_json::Value;

use crate::gateway_api::{AllowedNamespaces, Gateway};
use crate::resources::spec::gateway::Listener as ListenerSpec;
use crate::resources::{Hostname, Manifest, ObjectKey, Objects, array_items};
use crate::route_model::Route;

/// The fields of a Gateway or `ListenerSet` that affect all of its listeners.
const COMMON_FIELDS: [&str; 2] = ["/spec/gatewayClassName", "/spec/parentRef"];

/// The routes to close until the changes of their namespace have applied.
pub(super) struct ExposedRoutes<'o> {
    objects: &'o Objects,
    /// The previous and the current version of each changed Gateway or `ListenerSet`, by the namespace that it has overtaken.
    parents: BTreeMap<(&'o str, &'o ObjectKey), [Value; 2]>,
}

impl<'o> ExposedRoutes<'o> {
    pub(super) fn new(objects: &'o Objects) -> Self {
        let mut parents = BTreeMap::new();
        for (namespace, overtaken) in &objects.overtaken {
            for (key, previous) in &overtaken.parents {
                let versions = [previous.as_ref(), objects.get(key.0, &key.1)];
                let versions = versions.map(|one| one.map(Manifest::to_value).unwrap_or_default());
                parents.insert((&**namespace, key), versions);
            }
        }
        Self { objects, parents }
    }

    /// Whether `route` must reject the requests for `host` on a `port` of `gateway`.
    pub(super) fn contains(
        &self,
        route: &Route<'_>,
        gateway: &Gateway<'_>,
        port: u16,
        host: &Hostname,
    ) -> bool {
        let overtaken = self.objects.overtaken.get(&route.name.namespace);
        overtaken.is_some_and(|one| {
            one.routes.contains(&route.key()) || self.is_new_place(route, gateway, port, host)
        })
    }

    /// Whether the listener for `host` and `port` did not serve `route` in the same way before.
    fn is_new_place(&self, route: &Route<'_>, gateway: &Gateway<'_>, port: u16, host: &Hostname) -> bool {
        let names_listener = route.parents.iter().any(|parent| parent.section_name.is_some());
        let namespace = &*route.name.namespace;
        let listeners = gateway
            .listeners
            .iter()
            .filter(|one| one.port == port && one.hostname.covers(host));
        let set = listeners
            .max_by_key(|one| one.hostname.precedence())
            .and_then(|one| one.listener_set_index);
        [None, set].into_iter().any(|part| {
            let (kind, name) = gateway.listener_owner(part);
            let key = (kind, name.clone());
            let Some([previous, current]) = self.parents.get(&(namespace, &key)) else {
                return false;
            };
            let is_same_listener = || {
                let [old, new] = [previous, current].map(|owner| serving_listener(owner, port, host));
                old.zip(new).is_some_and(|((old, spec), (new, _))| {
                    let allowed = AllowedNamespaces::read(&spec.allowed_routes.namespaces, "Same");
                    allowed.allows(namespace, name, self.objects)
                        && is_equal_in(old, new, &["/protocol", "/allowedRoutes/kinds"])
                        && (!names_listener || old["name"] == new["name"])
                })
            };
            previous.is_null()
                || !is_equal_in(previous, current, &COMMON_FIELDS)
                || match part == set {
                    true => !is_same_listener(),
                    false => !is_equal_in(previous, current, &["/spec/allowedListeners"]),
                }
        })
    }
}

/// Returns the most specific listener of `owner` for `host` and `port`.
fn serving_listener<'v>(owner: &'v Value, port: u16, host: &Hostname) -> Option<(&'v Value, ListenerSpec)> {
    let listeners = array_items(&owner["spec"]["listeners"]).filter_map(|value| {
        let spec = ListenerSpec::deserialize(value).ok()?;
        let hostname = Hostname::parse(&spec.hostname).unwrap_or_default();
        (spec.port == port && hostname.covers(host)).then(|| (hostname.precedence(), (value, spec)))
    });
    listeners
        .max_by_key(|(precedence, _)| *precedence)
        .map(|(_, listener)| listener)
}

fn is_equal_in(one: &Value, other: &Value, fields: &[&str]) -> bool {
    fields
        .iter()
        .all(|field| one.pointer(field) == other.pointer(field))
}
