//! Derives the Service of each Gateway. Each Gateway port maps to its own pod port, which identifies the Gateway of a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::gateways::{Gateway, INGRESSES};
use crate::options::Options;
use crate::report::Gaps;
use crate::resources::spec::core::{Ingress, Service};
use crate::resources::{Kind, Name, ObjectKey, Objects, bounded, hashed, matches_wildcard};

/// The ports of the pods that Gateways can have: above those of Weir itself, and below those that Linux gives to outgoing
/// connections.
const POD_PORTS: RangeInclusive<u16> = 10_000..=32_767;

/// The annotation with the namespace and name of a Service's Gateway.
const GATEWAY: &str = "weir-gateway.github.io/gateway";

/// On the Service of the Ingresses: the settings that the ConfigMap of ingress-nginx had last.
pub(crate) const NGINX_SETTINGS: &str = "weir-gateway.github.io/nginx-settings";

/// The state of a Gateway's Service.
#[derive(Debug, Default)]
pub(crate) struct Entrance {
    /// The pod port of each Gateway port.
    pub(crate) ports: BTreeMap<u16, u16>,
    /// The Service's addresses.
    pub(crate) ingress: Vec<Ingress>,
    /// Whether these are cluster IPs, because the Service has no load balancer.
    pub(crate) is_internal: bool,
    /// Pod ports that the Service leads to, but that this pod cannot use for the Gateway.
    pub(crate) blocked: Vec<u16>,
}

/// Returns the entrance of each of `gateways`, in order. Existing port mappings are kept, so that no client reaches the wrong
/// listener.
pub(crate) fn entrances(gateways: &[Gateway<'_>], objects: &Objects, options: &Options) -> Vec<Entrance> {
    let own_labels = options.service_labels();
    let is_own = |service: &Service| {
        let labels = &service.metadata.labels;
        own_labels
            .iter()
            .all(|(key, value)| labels.get(key) == Some(value))
    };
    let known = objects
        .of(Kind::Service)
        .filter(|(name, _)| name.namespace == options.namespace);
    let known =
        known.filter_map(|(name, object)| Some((&*name.name, Service::deserialize(object.to_value()).ok()?)));
    let known: BTreeMap<&str, Service> = known.filter(|(_, service)| is_own(service)).collect();
    let recorded = |service: &Service| {
        let ports = service.spec.ports.iter();
        let pairs = ports.filter_map(|one| Some((one.port, one.target_number()?)));
        let pairs = pairs.filter(|(_, pod_port)| POD_PORTS.contains(pod_port));
        pairs.collect::<BTreeMap<_, _>>()
    };
    // Includes obsolete Services, which send traffic to their ports until they are deleted.
    let mut taken: BTreeSet<u16> = known
        .values()
        .flat_map(|service| recorded(service).into_values())
        .collect();
    taken.extend(&options.reserved_ports);
    let mut kept = options.reserved_ports.clone();
    let mut entrances: Vec<_> = gateways
        .iter()
        .map(|gateway| {
            let service = known.get(&*service_name(gateway.object.name, options));
            let mut ports = service.map(recorded).unwrap_or_default();
            let wanted = ports_of(gateway);
            ports.retain(|port, _| wanted.contains(port));
            let is_reserved = |port: &&u16| options.reserved_ports.contains(port);
            let blocked = ports.values().filter(is_reserved).copied().collect();
            ports.retain(|_, pod_port| kept.insert(*pod_port));
            Entrance {
                blocked,
                ports,
                ingress: service.map(addresses).unwrap_or_default(),
                is_internal: service.is_some_and(|service| service.spec.r#type != "LoadBalancer"),
            }
        })
        .collect();
    let mut free = POD_PORTS;
    for (gateway, entrance) in gateways.iter().zip(&mut entrances) {
        for port in ports_of(gateway) {
            if entrance.ports.contains_key(&port) {
                continue;
            }
            let Some(pod_port) = free.find(|port| !taken.contains(port)) else {
                return entrances;
            };
            taken.insert(pod_port);
            entrance.ports.insert(port, pod_port);
        }
    }
    entrances
}

/// The addresses of the load balancer of `service`, or the cluster IPs of a Service of another type.
fn addresses(service: &Service) -> Vec<Ingress> {
    if service.spec.r#type == "LoadBalancer" {
        return service.status.load_balancer.ingress.clone();
    }
    let address = |ip: &String| Ingress {
        ip: ip.clone(),
        hostname: String::new(),
    };
    service.spec.cluster_ips.iter().map(address).collect()
}

/// The ports that clients may connect to, also where a listener cannot be served now: a Service without its ports would be
/// removed, and its address with it.
fn ports_of(gateway: &Gateway<'_>) -> BTreeSet<u16> {
    let spoken = gateway.listeners.iter().filter(|one| one.protocol.is_some());
    spoken.map(|listener| listener.port).collect()
}

/// Reports the Gateways whose Service sends clients to a port that this pod cannot use, until the leader moves the port.
pub(crate) fn report_blocked(
    gateways: &[Gateway<'_>],
    entrances: &[Entrance],
    options: &Options,
    gaps: &mut Gaps,
) {
    for (gateway, entrance) in gateways.iter().zip(entrances) {
        for port in &entrance.blocked {
            let service = Name::new(&*options.namespace, service_name(gateway.object.name, options));
            let message = format!(
                "its target port {port} is already in use on this pod, so clients do not reach the Gateway's routes here; free the port"
            );
            gaps.add((Kind::Service, service), message);
        }
    }
}

/// Returns the desired Service of `gateway`, or `None` if it has no port.
pub(crate) fn service(
    gateway: &Gateway<'_>,
    entrance: &Entrance,
    nginx_settings: Option<&str>,
    options: &Options,
) -> Option<Value> {
    if entrance.ports.is_empty() {
        return None;
    }
    let name = gateway.object.name;
    let infrastructure = &gateway.object.spec.infrastructure;
    let mut labels = infrastructure.labels.clone();
    labels.retain(|key, _| may_set(key, options));
    let of = name.name.trim_end_matches('_');
    labels.insert("gateway.networking.k8s.io/gateway-name".to_owned(), bounded(of));
    labels.extend(options.service_labels());
    let mut annotations = options.service_annotations.clone();
    if !options.is_trial {
        let requested = infrastructure.annotations.clone().into_iter();
        annotations.extend(requested.filter(|(key, _)| may_set(key, options)));
    }
    annotations.extend(nginx_settings.map(|text| (NGINX_SETTINGS.to_owned(), text.to_owned())));
    annotations.insert(GATEWAY.to_owned(), name.to_string());
    let mut spec = options.service_spec.clone();
    spec.entry("type").or_insert_with(|| "LoadBalancer".into());
    let wanted = gateway.object.spec.addresses.iter().filter(|_| !options.is_trial);
    if let Some(address) = wanted.map(|one| &one.value).find(|value| !value.is_empty()) {
        spec.insert("loadBalancerIP".to_owned(), address.as_str().into());
    }
    spec.insert("selector".to_owned(), json!(options.pod_labels));
    let port = |(port, pod_port): (&u16, &u16)| json!({"name": format!("port-{port}"), "port": port, "targetPort": pod_port, "protocol": "TCP"});
    spec.insert("ports".to_owned(), entrance.ports.iter().map(port).collect());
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

/// Whether a Gateway may set the annotation or label `key` on its Service.
fn may_set(key: &str, options: &Options) -> bool {
    if options.gateway_keys.is_empty() {
        return !options.service_annotations.contains_key(key);
    }
    let mut patterns = options.gateway_keys.iter();
    patterns.any(|pattern| matches_wildcard(pattern, key))
}

/// A message about the annotations and labels of `gateway` that its Service does not get.
pub(crate) fn ignored_keys(gateway: &Gateway<'_>, options: &Options) -> Option<(ObjectKey, String)> {
    let infrastructure = &gateway.object.spec.infrastructure;
    let annotations = infrastructure.annotations.iter();
    let annotations = annotations.filter(|(key, value)| options.service_annotations.get(*key) != Some(value));
    let keys = annotations.chain(&infrastructure.labels).map(|(key, _)| key);
    let ignored: Vec<_> = keys
        .filter(|key| !may_set(key, options))
        .map(|key| format!("`{key}`"))
        .collect();
    let message = format!(
        "{} in `infrastructure` is ignored; the operator can allow it with `kubernetes.service.gateway_keys`",
        ignored.join(", ")
    );
    (!ignored.is_empty()).then(|| ((Kind::Gateway, gateway.object.name.clone()), message))
}

/// The Service that all Ingresses share.
pub(crate) fn of_ingresses(options: &Options) -> Name {
    let gateway = Name::new(&*options.namespace, INGRESSES);
    Name::new(&*options.namespace, service_name(&gateway, options))
}

/// Returns the name of a Gateway's Service: a readable prefix and a hash.
pub(crate) fn service_name(gateway: &Name, options: &Options) -> String {
    let readable = format!("weir-{}-{}", gateway.namespace, gateway.name).replace(['.', '_'], "-");
    let whole = format!("{}/{gateway}", options.instance);
    hashed(&readable, &whole)
}
