//! Finds the pod addresses of Service ports in `EndpointSlice`s. They are not part of the configuration, so pods can change without
//! a reload.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use super::ingress_ports;
use super::upstream::{parse_target, target};
use crate::resources::spec::core::{Endpoint, EndpointSlice, Service, ServicePort};
use crate::resources::spec::route::{BackendRef, Filter, GrpcRule, HttpRule, RouteSpec};
use crate::resources::{Kind, Lenient, Name, Objects};

/// The label in which an `EndpointSlice` names its Service.
pub(crate) const SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";

/// Returns the sorted addresses of each Service target that is used by a route or listed in `active` (the targets of
/// configurations still being served). Uses the ready pods or, if there are none, the terminating pods that still serve.
#[must_use]
pub fn endpoints_with(objects: &Objects, active: &BTreeSet<String>) -> BTreeMap<String, Vec<SocketAddr>> {
    let mut referenced = referenced_ports(objects);
    for (service, port) in active.iter().filter_map(|text| parse_target(text)) {
        referenced.entry(service).or_default().insert(port);
    }
    let mut slices = BTreeMap::<Name, Vec<EndpointSlice>>::new();
    for (name, object) in objects.iter(Kind::EndpointSlice) {
        // Most slices belong to Services that no route references.
        let mut labels = object.metadata().unwrap_or_default().labels;
        let service = labels.remove(SERVICE_NAME_LABEL);
        let Some(service) = service.map(|service| Name::new(&*name.namespace, service)) else {
            continue;
        };
        if referenced.contains_key(&service) {
            slices.entry(service).or_default().extend(object.parse().ok());
        }
    }
    let mut endpoints = BTreeMap::new();
    for (name, ports) in referenced {
        let Some(service) = objects.parse::<Service>(Kind::Service, &name) else {
            continue;
        };
        let slices = slices.get(&name).map_or(&[][..], Vec::as_slice);
        let declared = service.spec.ports.iter();
        for port in declared.filter(|one| one.is_tcp() && ports.contains(&one.port)) {
            endpoints.insert(target(&name, port.port), pod_addresses(&service, port, slices));
        }
    }
    endpoints
}

/// Returns the Service ports that routes reference.
fn referenced_ports(objects: &Objects) -> BTreeMap<Name, BTreeSet<u16>> {
    let mut referenced = BTreeMap::<_, BTreeSet<_>>::new();
    let mut want = |namespace: &str, backends: &[BackendRef], filters: &[Filter]| {
        let mirrors = filters.iter().filter_map(|filter| filter.request_mirror.as_ref());
        let mirrors = mirrors.map(|mirror| &mirror.backend_ref);
        for reference in backends.iter().chain(mirrors) {
            let ports = referenced.entry(reference.backend.target_name(namespace));
            ports.or_default().extend(reference.port);
        }
    };
    // The translation reports unreadable objects, so these notes are discarded.
    let notes = &mut Vec::new();
    for route in objects.parse_each::<RouteSpec<HttpRule>>(Kind::HttpRoute, notes) {
        for rule in route.spec.rules.iter().flatten().filter_map(Lenient::valid) {
            want(&route.name.namespace, &rule.backend_refs, &rule.filters);
        }
    }
    for route in objects.parse_each::<RouteSpec<GrpcRule>>(Kind::GrpcRoute, notes) {
        for rule in route.spec.rules.iter().flatten().filter_map(Lenient::valid) {
            want(&route.name.namespace, &rule.backend_refs, &rule.filters);
        }
    }
    for (service, port) in ingress_ports::ingress_service_ports(objects, notes) {
        referenced.entry(service).or_default().insert(port);
    }
    referenced
}

/// Returns the pod addresses of a Service port. Dual-stack pods use the Service's first IP family.
fn pod_addresses(service: &Service, port: &ServicePort, slices: &[EndpointSlice]) -> Vec<SocketAddr> {
    let first = service.spec.ip_families.first().map_or("IPv4", String::as_str);
    let collect = |(allows_terminating, is_first): (bool, bool)| {
        let is_wanted =
            |endpoint: &Endpoint| is_ready(endpoint) || allows_terminating && is_serving(endpoint);
        let is_wanted_family = |slice: &&EndpointSlice| (slice.address_type == first) == is_first;
        let slices = slices.iter().filter(is_wanted_family);
        let addresses = slices.flat_map(|slice| slice_addresses(slice, port, &is_wanted));
        Vec::from_iter(addresses.collect::<BTreeSet<_>>())
    };
    let tries = [(false, true), (false, false), (true, true), (true, false)];
    let mut found = tries.into_iter().map(collect);
    found.find(|found| !found.is_empty()).unwrap_or_default()
}

fn is_ready(endpoint: &Endpoint) -> bool {
    endpoint.conditions.ready.unwrap_or(true)
}

fn is_serving(endpoint: &Endpoint) -> bool {
    endpoint.conditions.serving.unwrap_or_else(|| is_ready(endpoint))
}

/// Returns the pod addresses in `slice` for a Service port. The slice's port is found by the name of the Service port. It holds
/// the pods' port number, even if `targetPort` is a name.
fn slice_addresses(
    slice: &EndpointSlice,
    port: &ServicePort,
    is_wanted: &dyn Fn(&Endpoint) -> bool,
) -> Vec<SocketAddr> {
    let is_same = |name: &Option<String>| name.as_deref().unwrap_or_default() == port.name;
    let same_ports = slice.ports.iter().filter(|one| is_same(&one.name));
    let numbers = same_ports.filter_map(|one| one.port);
    let endpoints = slice.endpoints.iter().filter(|endpoint| is_wanted(endpoint));
    // All addresses of an endpoint belong to one pod.
    let hosts = endpoints.filter_map(|endpoint| endpoint.addresses.first()?.parse::<IpAddr>().ok());
    let hosts: Vec<IpAddr> = hosts.collect();
    let addresses_on = |number| hosts.iter().map(move |host| SocketAddr::new(*host, number));
    numbers.flat_map(addresses_on).collect()
}
