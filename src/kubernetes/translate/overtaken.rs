//! Keeps the routes of a namespace safe while later changes of other namespaces apply ahead of its own (ADR 95).

use std::collections::BTreeMap;

use serde::Deserialize as _;
use serde_json::Value;

use crate::dependencies::Dependencies;
use crate::gateway_api::{AllowedNamespaces, Attachment, Gateway};
use crate::resources::spec::gateway::Listener as ListenerSpec;
use crate::resources::{Hostname, Kind, Manifest, Name, ObjectKey, Objects, array_items};
use crate::route_model::{Action, Route};

/// The fields of a Gateway or `ListenerSet` that affect all of its listeners.
const COMMON_FIELDS: [&str; 4] = [
    "/spec/gatewayClassName",
    "/spec/tls/frontend",
    "/spec/allowedListeners",
    "/spec/parentRef",
];

/// Returns `objects` with the waiting versions of routes that others have overtaken, or `None` if there are none.
pub(super) fn with_waiting_routes(objects: &Objects) -> Option<Objects> {
    let mut next = None;
    for ((kind, name), route) in objects.overtaken.values().flat_map(|one| &one.waiting_routes) {
        let next = next.get_or_insert_with(|| objects.clone());
        next.insert(*kind, name.clone(), route.clone());
    }
    next
}

/// If `route` is a waiting version, makes it reject the requests that it will take from the namespaces that have overtaken it. A
/// rule that moves from one of those then does not fall through.
pub(super) fn placeholder<'o>(
    (mut route, attachments): (Route<'o>, Vec<Attachment>),
    objects: &Objects,
) -> Option<(Route<'o>, Vec<Attachment>)> {
    let overtaken = objects.overtaken.get(&route.name.namespace)?;
    overtaken.waiting_routes.get(&route.key())?;
    // A rank holds only beside the next ranks of the other routes.
    route
        .hostnames
        .retain(|host| !route.host_ranks.contains_key(host));
    route.rules.retain(|rule| rule.confined_to.is_none());
    for rule in &mut route.rules {
        // No label has this suffix.
        rule.label.push_str("_waiting");
        (rule.action, rule.is_protected) = (Action::error(503), false);
        rule.confined_to = Some(overtaken.namespaces.clone());
    }
    Some((route, attachments))
}

/// Finds the routes that a later change of a shared object may have exposed.
pub(super) struct ExposedRoutes<'o> {
    objects: &'o Objects,
    /// The previous and the current version of each changed Gateway or `ListenerSet`, by the namespace that it has overtaken.
    parents: BTreeMap<(&'o str, &'o ObjectKey), [Value; 2]>,
}

impl<'o> ExposedRoutes<'o> {
    pub(super) fn new(objects: &'o Objects) -> Self {
        let mut parents = BTreeMap::new();
        for (namespace, overtaken) in &objects.overtaken {
            for (key, previous) in &overtaken.shared_objects {
                let versions = [previous.as_ref(), objects.get(key.0, &key.1)];
                if Kind::ROUTE_PARENTS.contains(&key.0) {
                    let versions = versions.map(|one| one.map(Manifest::to_value).unwrap_or_default());
                    parents.insert((&**namespace, key), versions);
                }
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
        let Some(shared) = overtaken
            .map(|one| &one.shared_objects)
            .filter(|shared| !shared.is_empty())
        else {
            return false;
        };
        let mut others = shared
            .keys()
            .filter(|key| !Kind::ROUTE_PARENTS.contains(&key.0))
            .peekable();
        let mut dependencies = Dependencies::default();
        if let Some(object) = others.peek().and(self.objects.get(route.kind, route.name)) {
            dependencies.add(self.objects, &route.key(), object);
        }
        others.any(|key| dependencies.contains(key)) || self.is_new_place(route.name, gateway, port, host)
    }

    /// Whether the listener for `host` and `port` did not serve the namespace of `route` in the same way before.
    fn is_new_place(&self, route: &Name, gateway: &Gateway<'_>, port: u16, host: &Hostname) -> bool {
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
            let Some([previous, current]) = self.parents.get(&(&*route.namespace, &key)) else {
                return false;
            };
            let is_same_listener = || {
                let [old, new] = [previous, current].map(|owner| serving_listener(owner, port, host));
                old.zip(new).is_some_and(|((old, spec), (new, _))| {
                    let allowed = AllowedNamespaces::read(&spec.allowed_routes.namespaces, "Same");
                    allowed.allows(&route.namespace, name, self.objects)
                        && is_equal_in(old, new, &["/name", "/protocol", "/allowedRoutes/kinds"])
                })
            };
            previous.is_null()
                || !is_equal_in(previous, current, &COMMON_FIELDS)
                || (part == set && !is_same_listener())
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
