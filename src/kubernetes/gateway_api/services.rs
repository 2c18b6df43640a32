//! Derives the Service of each Gateway. Each Gateway port maps to its own pod port, which identifies the Gateway of a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::gateways::{Gateway, INGRESS_GATEWAY};
use crate::options::Options;
use crate::report::UnenforcedMessages;
use crate::resources::spec::core::{LoadBalancerIngress, Service};
use crate::resources::{Kind, Name, ObjectKey, Objects, matches_wildcard, shorten_to_dns_label, with_hash};

/// The pod ports available to Gateways: above Weir's own ports, and below Linux's ephemeral range.
const GATEWAY_POD_PORT_RANGE: RangeInclusive<u16> = 10_000..=32_767;

/// The annotation with the namespace and name of a Service's Gateway.
const GATEWAY_ANNOTATION: &str = "weir-gateway.github.io/gateway";

/// The annotation that stores the last known settings from the ConfigMap of ingress-nginx. It is set on the Service that all
/// Ingresses share.
pub(crate) const NGINX_SETTINGS_ANNOTATION: &str = "weir-gateway.github.io/nginx-settings";

/// The state of a Gateway's Service.
#[derive(Debug, Default)]
pub(crate) struct ServiceState {
    pub(crate) exists: bool,
    /// The pod port of each Gateway port.
    pub(crate) ports: BTreeMap<u16, u16>,
    /// The Service's addresses.
    pub(crate) addresses: Vec<LoadBalancerIngress>,
    /// Whether the addresses are cluster IPs, because the Service has no load balancer.
    pub(crate) lacks_load_balancer: bool,
    /// The Service's target ports that this pod cannot use for the Gateway.
    pub(crate) unusable_target_ports: Vec<u16>,
}

/// Returns the Service state of each of `gateways`, in order. Existing port mappings are kept, so that no client reaches the
/// wrong listener.
pub(crate) fn service_states(
    gateways: &[Gateway<'_>],
    objects: &Objects,
    options: &Options,
) -> Vec<ServiceState> {
    let own_labels = options.service_labels();
    let is_own = |service: &Service| {
        let labels = &service.metadata.labels;
        let mut required = own_labels.iter();
        required.all(|(key, value)| labels.get(key) == Some(value))
    };
    let services = objects.iter(Kind::Service);
    let existing = services.filter(|(name, _)| name.namespace == options.namespace);
    let existing = existing
        .filter_map(|(name, object)| Some((&*name.name, Service::deserialize(object.to_value()).ok()?)));
    let existing: BTreeMap<&str, Service> = existing.filter(|(_, service)| is_own(service)).collect();
    let recorded = |service: &Service| {
        let ports = service.spec.ports.iter();
        let pairs = ports.filter_map(|one| Some((one.port, one.target_port_number()?)));
        let pairs = pairs.filter(|(_, pod_port)| GATEWAY_POD_PORT_RANGE.contains(pod_port));
        pairs.collect::<BTreeMap<_, _>>()
    };
    // Includes obsolete Services, which send traffic to their ports until they are deleted.
    let pod_ports = |service: &Service| recorded(service).into_values();
    let mut taken: BTreeSet<u16> = existing.values().flat_map(pod_ports).collect();
    taken.extend(&options.reserved_ports);
    let mut assigned = options.reserved_ports.clone();
    let states = gateways.iter().map(|gateway| {
        let service = existing.get(&*service_name(gateway.object.name, options));
        let mut ports = service.map(recorded).unwrap_or_default();
        let wanted = gateway_ports(gateway);
        ports.retain(|port, _| wanted.contains(port));
        let is_reserved = |port: &&u16| options.reserved_ports.contains(port);
        let blocked_ports = ports.values().filter(is_reserved).copied().collect();
        ports.retain(|_, pod_port| assigned.insert(*pod_port));
        ServiceState {
            exists: service.is_some(),
            unusable_target_ports: blocked_ports,
            ports,
            addresses: service.map(addresses).unwrap_or_default(),
            lacks_load_balancer: service.is_some_and(|service| service.spec.r#type != "LoadBalancer"),
        }
    });
    let mut states: Vec<_> = states.collect();
    let mut free = GATEWAY_POD_PORT_RANGE;
    for (gateway, state) in gateways.iter().zip(&mut states) {
        for port in gateway_ports(gateway) {
            if state.ports.contains_key(&port) {
                continue;
            }
            let Some(pod_port) = free.find(|port| !taken.contains(port)) else {
                return states;
            };
            taken.insert(pod_port);
            state.ports.insert(port, pod_port);
        }
    }
    states
}

/// The addresses of the load balancer of `service`, or the cluster IPs of a Service of another type.
fn addresses(service: &Service) -> Vec<LoadBalancerIngress> {
    if service.spec.r#type == "LoadBalancer" {
        return service.status.load_balancer.ingress.clone();
    }
    let address = |ip: &String| LoadBalancerIngress {
        ip: ip.clone(),
        hostname: String::new(),
    };
    service.spec.cluster_ips.iter().map(address).collect()
}

/// Returns the ports of `gateway`, including those of listeners that cannot be served now. A Service without ports would be
/// deleted and lose its address.
fn gateway_ports(gateway: &Gateway<'_>) -> BTreeSet<u16> {
    let supported = gateway.listeners.iter().filter(|one| one.protocol.is_some());
    supported.map(|listener| listener.port).collect()
}

/// Reports each Gateway whose Service has a target port that this pod cannot use. The problem lasts until the leader assigns a
/// different port.
pub(crate) fn report_blocked_ports(
    gateways: &[Gateway<'_>],
    states: &[ServiceState],
    options: &Options,
    gaps: &mut UnenforcedMessages,
) {
    for (gateway, state) in gateways.iter().zip(states) {
        for port in &state.unusable_target_ports {
            let service = Name::new(&*options.namespace, service_name(gateway.object.name, options));
            let message = format!(
                "its target port {port} is already in use on this pod, so clients do not reach the Gateway's routes here; free the port"
            );
            gaps.add((Kind::Service, service), message);
        }
    }
}

/// Returns the desired Service of `gateway`, or `None` if it has no port.
pub(crate) fn desired_service(
    gateway: &Gateway<'_>,
    state: &ServiceState,
    nginx_settings: Option<&str>,
    options: &Options,
) -> Option<Value> {
    if state.ports.is_empty() {
        return None;
    }
    let name = gateway.object.name;
    let infrastructure = &gateway.object.spec.infrastructure;
    let mut labels = infrastructure.labels.clone();
    labels.retain(|key, _| is_allowed_metadata_key(key, options));
    let gateway_name = shorten_to_dns_label(name.name.trim_end_matches('_'));
    labels.insert("gateway.networking.k8s.io/gateway-name".to_owned(), gateway_name);
    labels.extend(options.service_labels());
    let mut annotations = options.service_annotations.clone();
    if !options.is_trial {
        let requested = infrastructure.annotations.clone().into_iter();
        annotations.extend(requested.filter(|(key, _)| is_allowed_metadata_key(key, options)));
    }
    annotations.extend(nginx_settings.map(|text| (NGINX_SETTINGS_ANNOTATION.to_owned(), text.to_owned())));
    annotations.insert(GATEWAY_ANNOTATION.to_owned(), name.to_string());
    let mut spec = options.service_spec.clone();
    spec.entry("type").or_insert_with(|| "LoadBalancer".into());
    let wanted = gateway.object.spec.addresses.iter().filter(|_| !options.is_trial);
    if let Some(address) = wanted.map(|one| &one.value).find(|value| !value.is_empty()) {
        spec.insert("loadBalancerIP".to_owned(), address.as_str().into());
    }
    spec.insert("selector".to_owned(), json!(options.pod_labels));
    let port = |(port, pod_port): (&u16, &u16)| json!({"name": format!("port-{port}"), "port": port, "targetPort": pod_port, "protocol": "TCP"});
    spec.insert("ports".to_owned(), state.ports.iter().map(port).collect());
    Some(json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "namespace": options.namespace,
            "name": service_name(name, options),
            "labels": labels,
            "annotations": annotations,
        },
        "spec": spec,
    }))
}

/// Returns the Gateway that Weir has made `service` for; `None` if it is the Service of the Ingresses.
#[must_use]
pub fn gateway_of_service(service: &Value) -> Option<Name> {
    let (namespace, name) = service["metadata"]["annotations"][GATEWAY_ANNOTATION]
        .as_str()?
        .split_once('/')?;
    (name != INGRESS_GATEWAY).then(|| Name::new(namespace, name))
}

/// Whether a Gateway may set the annotation or label `key` on its Service.
fn is_allowed_metadata_key(key: &str, options: &Options) -> bool {
    if options.gateway_keys.is_empty() {
        return !options.service_annotations.contains_key(key);
    }
    let mut patterns = options.gateway_keys.iter();
    patterns.any(|pattern| matches_wildcard(pattern, key))
}

/// Returns a warning about the annotations and labels of `gateway` that are not copied to its Service.
pub(crate) fn ignored_metadata_warning(
    gateway: &Gateway<'_>,
    options: &Options,
) -> Option<(ObjectKey, String)> {
    let infrastructure = &gateway.object.spec.infrastructure;
    let annotations = infrastructure.annotations.iter();
    let annotations = annotations.filter(|(key, value)| options.service_annotations.get(*key) != Some(value));
    let keys = annotations.chain(&infrastructure.labels).map(|(key, _)| key);
    let ignored = keys.filter(|key| !is_allowed_metadata_key(key, options));
    let ignored: Vec<_> = ignored.map(|key| format!("`{key}`")).collect();
    let message = format!(
        "{} in `infrastructure` is ignored; the operator can allow it with `kubernetes.service.gateway_keys`",
        ignored.join(", ")
    );
    (!ignored.is_empty()).then(|| ((Kind::Gateway, gateway.object.name.clone()), message))
}

/// Returns the name of the Service that all Ingresses share.
pub(crate) fn ingress_service_name(options: &Options) -> Name {
    let gateway = Name::new(&*options.namespace, INGRESS_GATEWAY);
    Name::new(&*options.namespace, service_name(&gateway, options))
}

/// Returns the name of a Gateway's Service: a readable prefix and a hash.
pub(crate) fn service_name(gateway: &Name, options: &Options) -> String {
    let readable = format!("weir-{}-{}", gateway.namespace, gateway.name).replace(['.', '_'], "-");
    let whole = format!("{}/{gateway}", options.instance);
    with_hash(&readable, &whole)
}
