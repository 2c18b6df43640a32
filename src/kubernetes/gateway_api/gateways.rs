//! Selects the `GatewayClass`es and Gateways that Weir manages, and validates them.

use std::collections::BTreeSet;

use super::listener_sets::{self, ListenerSet};
use super::listeners::{
    AllowedNamespaces, Listener, Protocol, mark_conflicts, mark_host_overlaps, read_listeners,
};
use crate::options::Options;
use crate::resources::spec::gateway::{GatewayClassSpec, GatewaySpec};
use crate::resources::{Certificate, CertificateLoader, Kind, Name, Objects, ParsedObject, Problem};

/// A Gateway whose class Weir manages.
#[derive(Debug)]
pub(crate) struct Gateway<'o> {
    pub(crate) object: ParsedObject<'o, GatewaySpec>,
    /// The `controllerName` of the Gateway's class.
    pub(crate) controller_name: String,
    /// The Gateway's own listeners, followed by those of its `listener_sets`.
    pub(crate) listeners: Vec<Listener>,
    pub(crate) listener_sets: Vec<ListenerSet<'o>>,
    /// The certificate that the Gateway presents to TLS backends, if it specifies one.
    pub(crate) backend_client_certificate: Option<Result<Certificate, Problem>>,
    /// The reason why the Gateway is not accepted, apart from problems of its listeners.
    pub(crate) rejection: Option<Problem>,
}

/// Returns the `GatewayClass`es that Weir manages.
pub(crate) fn managed_gateway_classes<'o>(
    objects: &'o Objects,
    options: &Options,
    notes: &mut Vec<String>,
) -> Vec<ParsedObject<'o, GatewayClassSpec>> {
    let mut classes = objects.parse_all::<GatewayClassSpec>(Kind::GatewayClass, notes);
    classes.retain(|class| options.controllers().any(|own| own == class.spec.controller_name));
    classes
}

/// Reads and validates the Gateways of `classes`, oldest first.
pub(crate) fn read_gateways<'o>(
    keychain: CertificateLoader<'o>,
    classes: &[ParsedObject<'_, GatewayClassSpec>],
    notes: &mut Vec<String>,
) -> Vec<Gateway<'o>> {
    let usable = classes.iter().filter(|class| class.spec.parameters_ref.is_none());
    let usable: BTreeSet<_> = usable.map(|class| class.name.name.as_str()).collect();
    let mut gateways = keychain.objects.parse_all::<GatewaySpec>(Kind::Gateway, notes);
    // If listeners or ports run out, the older Gateways keep theirs.
    gateways.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));
    gateways.retain(|object| usable.contains(object.spec.gateway_class_name.as_str()));
    let controller = |name: &str| {
        let class = classes.iter().find(|class| class.name.name == name);
        class.map_or_else(String::new, |class| class.spec.controller_name.clone())
    };
    let mut sets = listener_sets::sets_by_parent(keychain.objects, notes);
    let managed = gateways.into_iter().map(|object| {
        let owner = (Kind::Gateway, object.name);
        let mut listeners = read_listeners(&object.spec.listeners, owner, &object, keychain, notes);
        mark_conflicts(&mut listeners);
        let reference = object.spec.tls.backend.client_certificate_ref.as_ref();
        let from = (Kind::Gateway, &*object.name.namespace);
        let load = |reference| keychain.certificate_for(reference, from, "InvalidClientCertificateRef");
        let sets = sets.remove(object.name).unwrap_or_default();
        let mut gateway = Gateway {
            rejection: spec_problem(&object.spec),
            controller_name: controller(&object.spec.gateway_class_name),
            backend_client_certificate: reference.map(load),
            listeners,
            listener_sets: Vec::new(),
            object,
        };
        listener_sets::attach_listener_sets(&mut gateway, sets, keychain, notes);
        mark_host_overlaps(&mut gateway.listeners);
        gateway
    });
    managed.collect()
}

/// Returns the first unsupported setting of a Gateway, as a problem.
fn spec_problem(spec: &GatewaySpec) -> Option<Problem> {
    if spec.infrastructure.parameters_ref.is_some() {
        let message = "Gateway parameters are not supported; remove `infrastructure.parametersRef`";
        return Some(Problem::new("InvalidParameters", message));
    }

    let mut types = spec.addresses.iter().filter_map(|one| one.r#type.as_deref());
    let unknown = types.find(|r#type| *r#type != "IPAddress");
    unknown.map(|r#type| {
        let message = format!("address type {type} is not supported; use IPAddress");
        Problem::new("UnsupportedAddress", message)
    })
}

impl<'o> Gateway<'o> {
    /// Creates the synthetic Gateway that all Ingresses share, with their `certificates`.
    pub(crate) fn for_ingresses(
        name: &'o Name,
        certificates: Vec<Certificate>,
        has_passthrough: bool,
    ) -> Self {
        let listener = |name: &str, port, protocol, certificates| Listener {
            name: name.to_owned(),
            port,
            protocol: Some(protocol),
            route_kinds: vec![Kind::Ingress],
            certificates,
            allowed_namespaces: AllowedNamespaces::All,
            ..Listener::default()
        };
        let mut listeners = vec![listener("http", 80, Protocol::Http, Vec::new())];
        if !certificates.is_empty() {
            listeners.push(listener("https", 443, Protocol::Https, certificates));
        } else if has_passthrough {
            // Passthrough needs the port, but no certificate.
            listeners.push(listener("https", 443, Protocol::Http, Vec::new()));
        }
        Self {
            object: ParsedObject::new(name, GatewaySpec::default()),
            controller_name: String::new(),
            listeners,
            listener_sets: Vec::new(),
            backend_client_certificate: None,
            rejection: None,
        }
    }

    /// Returns the listeners of the `ListenerSet` with index `set`, or the Gateway's own for `None`, with their indexes.
    pub(crate) fn listeners_of(&self, set: Option<usize>) -> impl Iterator<Item = (usize, &Listener)> {
        let listeners = self.listeners.iter().enumerate();
        listeners.filter(move |(_, one)| one.listener_set_index == set)
    }

    /// Returns the kind and name of the `ListenerSet` with index `set`, or of the Gateway for `None`.
    pub(crate) fn listener_owner(&self, set: Option<usize>) -> (Kind, &'o Name) {
        set.map_or((Kind::Gateway, self.object.name), |set| {
            (Kind::ListenerSet, self.listener_sets[set].object.name)
        })
    }
}

/// The name of the Gateway that all Ingresses share. It is not a valid object name.
pub(crate) const INGRESS_GATEWAY: &str = "ingress_";
