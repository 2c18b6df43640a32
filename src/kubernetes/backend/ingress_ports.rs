//! Finds the Service port that the backend of an Ingress names.

use serde_json::Value;

use crate::resources::spec::core::{Service, ServicePort};
use crate::resources::spec::ingress::{IngressService, IngressSpec};
use crate::resources::{Kind, Name, Objects};

/// Returns the Service ports that the Ingresses in `objects` reference.
pub(crate) fn ingress_service_ports(objects: &Objects, notes: &mut Vec<String>) -> Vec<(Name, u16)> {
    let mut backends = Vec::new();
    for ingress in objects.parse_all::<IngressSpec>(Kind::Ingress, notes) {
        let namespace = &ingress.name.namespace;
        let paths = ingress.spec.rules.iter().flat_map(|rule| &rule.http.paths);
        let path_backends = paths.map(|path| &path.backend);
        let all = path_backends.chain(&ingress.spec.default_backend);
        for service in all.filter_map(|backend| backend.service.as_ref()) {
            let ports = [service_port, nginx_port].map(|resolve| resolve(service, namespace, objects));
            let name = Name::new(namespace, &service.name);
            backends.extend(ports.into_iter().flatten().map(|port| (name.clone(), port)));
        }
    }
    backends
}

/// Resolves the port of an Ingress backend, given by number or by the Service's port name.
pub(crate) fn service_port(service: &IngressService, namespace: &str, objects: &Objects) -> Option<u16> {
    service.port.number.or_else(|| {
        let name = Name::new(namespace, &*service.name);
        if objects.is_assumed_valid(Kind::Service, &name) && !service.port.name.is_empty() {
            return Some(80);
        }
        let ports = objects.parse::<Service>(Kind::Service, &name)?.spec.ports;
        Some(ports.iter().find(|port| port.name == service.port.name)?.port)
    })
}

/// Resolves the port of an Ingress backend as ingress-nginx does (`serviceEndpoints` in its controller.go). Selects the first
/// Service port whose number, name or `targetPort` matches. For an ExternalName Service, returns the `targetPort`.
pub(crate) fn nginx_port(service: &IngressService, namespace: &str, objects: &Objects) -> Option<u16> {
    let Some(Service { spec, .. }) = objects.parse(Kind::Service, &Name::new(namespace, &*service.name))
    else {
        return service_port(service, namespace, objects);
    };

    let is_named = |port: &&ServicePort| match service.port.number {
        Some(number) => port.port == number || port.target_port_number() == Some(number),
        None => {
            port.name == service.port.name
                || matches!(&port.target_port, Value::String(name) if *name == service.port.name)
        }
    };
    let found = spec.ports.iter().filter(|port| port.is_tcp()).find(is_named);
    let external_port = found.filter(|_| spec.r#type == "ExternalName");
    let external_port = external_port.and_then(ServicePort::target_port_number);
    let found = external_port.or(found.map(|port| port.port));
    found.or(service.port.number)
}
