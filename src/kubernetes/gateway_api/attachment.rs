//! Attaches routes to the listeners that their `parentRefs` select, or gives the reason why none accepts them.

use std::collections::{BTreeMap, BTreeSet};

use super::gateways::Gateway;
use super::listeners::Listener;
use crate::resources::spec::route::ParentRef;
use crate::resources::{GATEWAY_API, Hostname, Kind, Name, Objects, Problem};
use crate::route_model::Route;

/// A listener: the places of its Gateway and of itself in that.
pub(crate) type ListenerPlace = (usize, usize);

/// What became of one parent that a route names.
#[derive(Debug)]
pub(crate) struct Attachment {
    pub(crate) parent: ParentRef,
    /// The place of the Gateway.
    pub(crate) gateway: usize,
    /// The listeners that take it, or why none does.
    pub(crate) listeners: Result<Vec<usize>, Problem>,
}

/// For each of `routes`, which are in the order of precedence, what became of those of its parents that are among `gateways`.
pub(crate) fn all(routes: &[Route<'_>], gateways: &[Gateway<'_>], objects: &Objects) -> Vec<Vec<Attachment>> {
    let mut places = BTreeMap::new();
    for (place, gateway) in gateways.iter().enumerate() {
        for set in (0..gateway.sets.len()).map(Some).chain([None]) {
            let (kind, name) = gateway.owner(set);
            places.insert((kind.resource().kind, name.clone()), (place, set));
        }
    }
    let mut hosts = Hosts::default();
    let mut attach = |route: &Route<'_>| {
        let mut attachments = Vec::new();
        for parent in &route.parents {
            let namespace = parent.namespace.as_deref().unwrap_or(&route.name.namespace);
            let place = places.get(&(&*parent.kind, Name::new(namespace, &*parent.name)));
            let Some(&(place, set)) = place.filter(|_| parent.group == GATEWAY_API) else {
                continue;
            };
            attachments.push(Attachment {
                parent: parent.clone(),
                gateway: place,
                listeners: listeners(route, parent, (place, &gateways[place], set), objects, &hosts),
            });
        }
        hosts.note(route, &attachments, gateways);
        attachments
    };
    routes.iter().map(&mut attach).collect()
}

/// The listeners of `gateway`, or of its `set`, that take `route`. Each step leaves some of those that are left.
fn listeners(
    route: &Route<'_>,
    parent: &ParentRef,
    (place, gateway, set): (usize, &Gateway<'_>, Option<usize>),
    objects: &Objects,
    hosts: &Hosts,
) -> Result<Vec<usize>, Problem> {
    let kind = route.kind.resource().kind;
    let (_, name) = gateway.owner(set);
    let namespace = &route.name.namespace;
    let mut left: Vec<(usize, &Listener)> = gateway.listeners_of(set).collect();
    let section = parent.section_name.as_ref();
    left.retain(|(_, listener)| {
        section.is_none_or(|section| *section == listener.name)
            && parent.port.is_none_or(|port| port == listener.port)
    });
    some(&left, "NoMatchingParent", || {
        format!(
            "{} `{name}` has no listener that matches the sectionName and port",
            parent.kind
        )
    })?;
    left.retain(|(_, listener)| {
        listener.kinds.contains(&route.kind) && listener.namespaces.include(namespace, name, objects)
    });
    some(&left, "NotAllowedByListeners", || {
        format!("no listener allows {kind} resources from namespace `{namespace}`")
    })?;
    left.retain(|(_, listener)| !shared(route, listener).is_empty());
    some(&left, "NoMatchingListenerHostname", || {
        "no listener hostname matches the route's hostnames".to_owned()
    })?;
    left.retain(|(index, listener)| !hosts.are_taken(route.kind, (place, *index), &shared(route, listener)));
    some(&left, "HostnameConflict", || {
        format!("the hostnames of this {kind} conflict with an older route of a different kind")
    })?;
    Ok(left.into_iter().map(|(index, _)| index).collect())
}

fn some<T>(left: &[T], reason: &'static str, message: impl Fn() -> String) -> Result<(), Problem> {
    match left {
        [] => Err(Problem::new(reason, message())),
        _ => Ok(()),
    }
}

/// The hosts that a route and a listener are both for.
fn shared(route: &Route<'_>, listener: &Listener) -> Vec<Hostname> {
    let hosts = route.hostnames.iter();
    let shared = hosts.filter_map(|host| host.shared(&listener.hostname));
    shared.cloned().collect()
}

/// The hosts of each listener, by the kind of the routes that have them: of an `HTTPRoute` and a `GRPCRoute` for one host, only
/// the older is accepted.
#[derive(Default)]
struct Hosts(BTreeMap<(ListenerPlace, Kind), BTreeSet<Hostname>>);

impl Hosts {
    fn note(&mut self, route: &Route<'_>, attachments: &[Attachment], gateways: &[Gateway<'_>]) {
        for attachment in attachments {
            for index in attachment.listeners.iter().flatten() {
                let listener = &gateways[attachment.gateway].listeners[*index];
                let hosts = self.0.entry(((attachment.gateway, *index), route.kind));
                hosts.or_default().extend(shared(route, listener));
            }
        }
    }

    fn are_taken(&self, kind: Kind, place: ListenerPlace, wanted: &[Hostname]) -> bool {
        let others = self
            .0
            .range((place, Kind::GatewayClass)..=(place, Kind::Namespace));
        let mut others = others
            .filter(|((_, other), _)| *other != kind)
            .flat_map(|(_, hosts)| hosts);
        others.any(|taken| wanted.iter().any(|host| host.shared(taken).is_some()))
    }
}

/// How many accepted routes each listener of the `gateway` at this place has.
pub(crate) fn counts(
    place: usize,
    gateway: &Gateway<'_>,
    routes: &[Route<'_>],
    attachments: &[Vec<Attachment>],
) -> Vec<usize> {
    let mut counts = vec![0; gateway.listeners.len()];
    for (route, attachments) in routes.iter().zip(attachments) {
        if route.refused().is_some() {
            continue;
        }
        let listeners = listeners_at(attachments, place);
        for listener in listeners {
            counts[listener] += 1;
        }
    }
    counts
}

/// Returns the listeners of the Gateway with the index `gateway` that accept a route with these `attachments`.
pub(crate) fn listeners_at(attachments: &[Attachment], gateway: usize) -> BTreeSet<usize> {
    let here = attachments.iter().filter(|one| one.gateway == gateway);
    let listeners = here.flat_map(|one| one.listeners.iter().flatten());
    listeners.copied().collect()
}
