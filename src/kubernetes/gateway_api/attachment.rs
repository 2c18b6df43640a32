//! Attaches routes to the listeners that their `parentRefs` select, or gives the reason why none accepts them.

use std::collections::{BTreeMap, BTreeSet};

use super::gateways::Gateway;
use super::listeners::Listener;
use crate::resources::spec::route::ParentRef;
use crate::resources::{GATEWAY_API_GROUP, Hostname, Kind, Name, Objects, Problem};
use crate::route_model::Route;

/// Identifies a listener by the index of its Gateway and its own index in that Gateway.
pub(crate) type ListenerId = (usize, usize);

/// The result of attaching a route to one of its `parentRefs`.
#[derive(Debug)]
pub(crate) struct Attachment {
    pub(crate) parent: ParentRef,
    /// The index of the Gateway.
    pub(crate) gateway_index: usize,
    /// The indexes of the listeners that accept the route, or the reason why none does.
    pub(crate) listener_indexes: Result<Vec<usize>, Problem>,
}

/// Attaches each of `routes`, which are in order of precedence, to its parents among `gateways`. Returns the attachments of
/// each route.
pub(crate) fn attach_routes(
    routes: &[Route<'_>],
    gateways: &[Gateway<'_>],
    objects: &Objects,
) -> Vec<Vec<Attachment>> {
    let mut parents = BTreeMap::new();
    for (position, gateway) in gateways.iter().enumerate() {
        for set in (0..gateway.listener_sets.len()).map(Some).chain([None]) {
            let (kind, name) = gateway.listener_owner(set);
            parents.insert((kind.resource().kind, name.clone()), (position, set));
        }
    }
    let mut hosts = HostClaims::default();
    let mut attach = |route: &Route<'_>| {
        let mut attachments = Vec::new();
        for parent in &route.parents {
            let namespace = parent.namespace.as_deref().unwrap_or(&route.name.namespace);
            let position = parents.get(&(&*parent.kind, Name::new(namespace, &*parent.name)));
            let Some(&(position, set)) = position.filter(|_| parent.group == GATEWAY_API_GROUP) else {
                continue;
            };
            let target = (position, &gateways[position], set);
            attachments.push(Attachment {
                parent: parent.clone(),
                gateway_index: position,
                listener_indexes: select_listeners(route, parent, target, objects, &hosts),
            });
        }
        hosts.record(route, &attachments, gateways);
        attachments
    };
    routes.iter().map(&mut attach).collect()
}

/// Returns the indexes of the listeners that accept `route`. The candidates are the listeners of the `ListenerSet` at index
/// `set`, or of `gateway` itself if `set` is `None`.
fn select_listeners(
    route: &Route<'_>,
    parent: &ParentRef,
    (position, gateway, set): (usize, &Gateway<'_>, Option<usize>),
    objects: &Objects,
    hosts: &HostClaims,
) -> Result<Vec<usize>, Problem> {
    let kind = route.kind.resource().kind;
    let (_, name) = gateway.listener_owner(set);
    let namespace = &route.name.namespace;
    let mut remaining: Vec<(usize, &Listener)> = gateway.listeners_of(set).collect();
    let section = parent.section_name.as_ref();
    remaining.retain(|(_, listener)| {
        section.is_none_or(|section| *section == listener.name)
            && parent.port.is_none_or(|port| port == listener.port)
    });
    require_nonempty(&remaining, "NoMatchingParent", || {
        let parent_kind = &parent.kind;
        format!("{parent_kind} `{name}` has no listener that matches the sectionName and port")
    })?;
    remaining.retain(|(_, listener)| {
        listener.route_kinds.contains(&route.kind)
            && listener.allowed_namespaces.allows(namespace, name, objects)
    });
    require_nonempty(&remaining, "NotAllowedByListeners", || {
        format!("no listener allows {kind} resources from namespace `{namespace}`")
    })?;
    remaining.retain(|(_, listener)| !common_hosts(route, listener).is_empty());
    require_nonempty(&remaining, "NoMatchingListenerHostname", || {
        "no listener hostname matches the route's hostnames".to_owned()
    })?;
    remaining.retain(|(index, listener)| {
        !hosts.conflicts(route.kind, (position, *index), &common_hosts(route, listener))
    });
    require_nonempty(&remaining, "HostnameConflict", || {
        format!("the hostnames of this {kind} conflict with an older route of a different kind")
    })?;
    Ok(remaining.into_iter().map(|(index, _)| index).collect())
}

fn require_nonempty<T>(
    remaining: &[T],
    reason: &'static str,
    message: impl Fn() -> String,
) -> Result<(), Problem> {
    match remaining {
        [] => Err(Problem::new(reason, message())),
        _ => Ok(()),
    }
}

/// Returns the intersection of the hostnames of `route` and `listener`.
fn common_hosts(route: &Route<'_>, listener: &Listener) -> Vec<Hostname> {
    let hosts = route.hostnames.iter();
    let shared = hosts.filter_map(|host| host.intersection(&listener.hostname));
    shared.cloned().collect()
}

/// The hostnames in use on each listener, by route kind. If an `HTTPRoute` and a `GRPCRoute` use the same hostname, only the
/// older route is accepted.
#[derive(Default)]
struct HostClaims(BTreeMap<(ListenerId, Kind), BTreeSet<Hostname>>);

impl HostClaims {
    fn record(&mut self, route: &Route<'_>, attachments: &[Attachment], gateways: &[Gateway<'_>]) {
        for attachment in attachments {
            for index in attachment.listener_indexes.iter().flatten() {
                let listener = &gateways[attachment.gateway_index].listeners[*index];
                let hosts = self.0.entry(((attachment.gateway_index, *index), route.kind));
                hosts.or_default().extend(common_hosts(route, listener));
            }
        }
    }

    fn conflicts(&self, kind: Kind, listener: ListenerId, wanted: &[Hostname]) -> bool {
        let all_kinds = (listener, Kind::GatewayClass)..=(listener, Kind::Namespace);
        let others = self.0.range(all_kinds).filter(|((_, other), _)| *other != kind);
        let mut others = others.flat_map(|(_, hosts)| hosts);
        others.any(|taken| wanted.iter().any(|host| host.intersection(taken).is_some()))
    }
}

/// Returns the number of accepted routes for each listener of `gateway`, whose index is `position`.
pub(crate) fn route_counts_by_listener(
    position: usize,
    gateway: &Gateway<'_>,
    routes: &[Route<'_>],
    attachments: &[Vec<Attachment>],
) -> Vec<usize> {
    let mut counts = vec![0; gateway.listeners.len()];
    for (route, attachments) in routes.iter().zip(attachments) {
        if route.rejection().is_some() {
            continue;
        }
        for listener in attached_listeners(attachments, position) {
            counts[listener] += 1;
        }
    }
    counts
}

/// Returns the listeners of the Gateway with the index `gateway` that accept a route with these `attachments`.
pub(crate) fn attached_listeners(attachments: &[Attachment], gateway: usize) -> BTreeSet<usize> {
    let here = attachments.iter().filter(|one| one.gateway_index == gateway);
    let listeners = here.flat_map(|one| one.listener_indexes.iter().flatten());
    listeners.copied().collect()
}
