//! The statuses of `GatewayClass`es, Gateways and `ListenerSet`s.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::gateways::Gateway;
use super::listener_sets::ListenerSet;
use super::listeners::{Listener, Protocol};
use super::services::ServiceState;
use crate::options::Options;
use crate::report::{Condition, StatusUpdate, merge_conditions, updated_status};
use crate::resources::spec::gateway::GatewayClassSpec;
use crate::resources::{GATEWAY_API_GROUP, Kind, ParsedObject, Problem, array_items};

/// The supported Gateway API features, sorted. `GatewayInfrastructure` is omitted: it requires generated resources to be in the
/// Gateway's namespace, where no Service could select Weir's pods.
const SUPPORTED_FEATURES: [&str; 41] = [
    "BackendTLSPolicy",
    "BackendTLSPolicySANValidation",
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayBackendClientCertificate",
    "GatewayFrontendClientCertificateValidation",
    "GatewayHTTPListenerIsolation",
    "GatewayHTTPSListenerDetectMisdirectedRequests",
    "GatewayPort8080",
    "GatewayStaticAddresses",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolH2C",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendTimeout",
    "HTTPRouteCORS",
    "HTTPRouteDestinationPortMatching",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestMirror",
    "HTTPRouteRequestMultipleMirrors",
    "HTTPRouteRequestPercentageMirror",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteRetry",
    "HTTPRouteRetryBackendTimeout",
    "HTTPRouteRetryConnectionError",
    "HTTPRouteSchemeRedirect",
    "ListenerSet",
    "ReferenceGrant",
];

/// The maximum number of addresses in the status of a Gateway.
const STATUS_ADDRESSES_MAX: usize = 16;

const ATTACHED_SETS_FIELD: &str = "attachedListenerSets";

/// Returns the status of a `GatewayClass` that Weir manages.
pub(crate) fn class_status(
    class: &ParsedObject<'_, GatewayClassSpec>,
    options: &Options,
) -> StatusUpdate<Value> {
    let problem = class.spec.parameters_ref.as_ref().map(|_| {
        let message = "GatewayClass parameters are not supported; remove `parametersRef`";
        Problem::new("InvalidParameters", message)
    });
    let conditions = vec![Condition::new("Accepted", problem.as_ref())];
    let generation = class.metadata.generation;
    let current = class.status.to_value();
    let features = SUPPORTED_FEATURES.iter().map(|name| json!({"name": name}));
    let new = json!({
        "conditions": merge_conditions(&current["conditions"], conditions, generation, options),
        "supportedFeatures": features.collect::<Value>(),
    });
    updated_status(Kind::GatewayClass, (class.name, &class.metadata), current, new)
}

/// Returns the statuses of a Gateway and its `ListenerSet`s. `route_counts` has the number of routes attached to each listener.
pub(crate) fn gateway_statuses(
    gateway: &Gateway<'_>,
    service: &ServiceState,
    route_counts: &[usize],
    options: &Options,
) -> Vec<StatusUpdate<Value>> {
    let (name, metadata) = (gateway.object.name, &gateway.object.metadata);
    let generation = metadata.generation;
    let current = gateway.object.status.to_value();
    let listeners = |set, current: &Value, generation| -> Value {
        let listener = |(index, listener): (usize, &Listener)| {
            let mut listeners = array_items(&current["listeners"]);
            let old = listeners.find(|old| old["name"] == *listener.name);
            let old = old.map_or(&Value::Null, |old| &old["conditions"]);
            let kind = |kind: &Kind| json!({"group": GATEWAY_API_GROUP, "kind": kind.resource().kind});
            json!({
                "name": listener.name,
                "supportedKinds": listener.route_kinds.iter().map(kind).collect::<Value>(),
                "attachedRoutes": route_counts[index],
                "conditions": merge_conditions(old, listener_conditions(listener, service), generation, options),
            })
        };
        gateway.listeners_of(set).map(listener).collect()
    };
    let mut statuses = Vec::new();
    let mut accepted_sets = 0;
    for (index, ListenerSet { object, .. }) in gateway.listener_sets.iter().enumerate() {
        let (current, generation) = (object.status.to_value(), object.metadata.generation);
        let (conditions, is_accepted) = listener_set_conditions(gateway, index, service);
        accepted_sets += usize::from(is_accepted);
        let new = json!({
            "conditions": merge_conditions(&current["conditions"], conditions, generation, options),
            "listeners": listeners(Some(index), &current, generation),
        });
        let set = (object.name, &object.metadata);
        statuses.push(updated_status(Kind::ListenerSet, set, current, new));
    }
    let ingress = service.addresses.iter();
    let ingress = ingress.filter_map(|one| match (&*one.ip, &*one.hostname) {
        ("", "") => None,
        ("", hostname) => Some(json!({"type": "Hostname", "value": hostname})),
        (ip, _) => Some(json!({"type": "IPAddress", "value": ip})),
    });
    let addresses: Vec<_> = ingress.take(STATUS_ADDRESSES_MAX).collect();
    let conditions = gateway_conditions(gateway, service, &addresses);
    // Keep the addresses of the previous controller until Weir has new ones, because DNS records are derived from them.
    let previous = current["addresses"].as_array().filter(|_| addresses.is_empty());
    let addresses = previous.cloned().unwrap_or(addresses);
    let mut new = json!({
        "conditions": merge_conditions(&current["conditions"], conditions, generation, options),
        "listeners": listeners(None, &current, generation),
        "addresses": addresses,
    });
    // Older CRDs prune this field, so the status would be written again and again.
    if gateway.object.spec.allowed_listeners.is_some() || !current[ATTACHED_SETS_FIELD].is_null() {
        new[ATTACHED_SETS_FIELD] = accepted_sets.into();
    }
    statuses.push(updated_status(Kind::Gateway, (name, metadata), current, new));
    statuses
}

/// Returns the conditions of the `ListenerSet` at `index` in `gateway`, and whether it is accepted.
fn listener_set_conditions(
    gateway: &Gateway<'_>,
    index: usize,
    service: &ServiceState,
) -> (Vec<Condition>, bool) {
    let listeners = gateway.listeners_of(Some(index)).map(|(_, listener)| listener);
    let (served, rejected): (Vec<_>, Vec<_>) = listeners.partition(|listener| is_served(listener, service));
    let invalid = invalid_listeners_problem(&rejected);
    let rejection = gateway.listener_sets[index].rejection.as_ref();
    let rejection = rejection.or(served.is_empty().then_some(&invalid));
    let accepted = match rejection {
        None if !rejected.is_empty() => Condition::new_true("Accepted", invalid.clone()),
        rejection => Condition::new("Accepted", rejection),
    };
    let conditions = vec![accepted, Condition::new("Programmed", rejection)];
    (conditions, rejection.is_none())
}

fn is_served(listener: &Listener, service: &ServiceState) -> bool {
    listener.is_programmed() && service.ports.contains_key(&listener.port)
}

fn invalid_listeners_problem(listeners: &[&Listener]) -> Problem {
    let names: Vec<_> = listeners.iter().map(|listener| &*listener.name).collect();
    let message = format!("invalid listeners: {}", names.join(", "));
    Problem::new("ListenersNotValid", message)
}

fn gateway_conditions(gateway: &Gateway<'_>, service: &ServiceState, addresses: &[Value]) -> Vec<Condition> {
    let listeners: Vec<_> = gateway.listeners_of(None).map(|(_, listener)| listener).collect();
    let mut rejected = listeners.clone();
    rejected.retain(|one| !one.is_accepted());
    let invalid = || invalid_listeners_problem(&rejected);
    let accepted = match &gateway.rejection {
        Some(problem) => Condition::new("Accepted", Some(problem)),
        None if rejected.len() == listeners.len() => Condition::new("Accepted", Some(&invalid())),
        None if !rejected.is_empty() => Condition::new_true("Accepted", invalid()),
        None => Condition::new("Accepted", None),
    };
    let unresolved = listeners.iter().find(|one| one.unresolved_ref.is_some());
    let unresolved = unresolved.map(|listener| {
        let message = format!("listener `{}` has an unresolved reference", listener.name);
        Problem::new("ListenersNotResolved", message)
    });
    let client = gateway.backend_client_certificate.as_ref();
    let client = client.and_then(|found| found.as_ref().err());
    let programmed = if gateway.rejection.is_some()
        || !gateway.listeners.iter().any(|one| is_served(one, service))
    {
        Some(Problem::new("Invalid", "the Gateway has no valid listener"))
    } else if let Some(problem) = unassigned_address_problem(gateway, service) {
        Some(problem)
    } else if addresses.is_empty() {
        let message = match service.exists {
            true => "waiting for an address to be assigned to the Gateway's Service",
            false => {
                "the Gateway's Service does not exist yet; if the API server rejects it, an Event gives the reason"
            }
        };
        Some(Problem::new("AddressNotAssigned", message))
    } else {
        None
    };
    vec![
        accepted,
        Condition::new("Programmed", programmed.as_ref()),
        Condition::new("ResolvedRefs", client.or(unresolved.as_ref())),
    ]
}

/// Explains why the Gateway's Service lacks one of the addresses in `spec.addresses`, if it does.
fn unassigned_address_problem(gateway: &Gateway<'_>, service: &ServiceState) -> Option<Problem> {
    let assigned = service.addresses.iter().filter_map(|one| one.ip.parse().ok());
    let assigned: Vec<IpAddr> = assigned.collect();
    let requested = gateway.object.spec.addresses.iter().map(|one| &one.value);
    let mut requested = requested.filter(|value| !value.is_empty()).enumerate();
    let (index, address) =
        requested.find(|(_, value)| !value.parse().is_ok_and(|ip| assigned.contains(&ip)))?;
    let remedy = match index {
        _ if service.lacks_load_balancer => "set `kubernetes.service.type` to LoadBalancer",
        0 => "if it ignores `loadBalancerIP`, request the address in `infrastructure.annotations`",
        _ => "a Service requests only one, so request the others in `infrastructure.annotations`",
    };
    let message = format!("the load balancer has not assigned the requested address {address}; {remedy}");
    Some(Problem::new("AddressNotUsable", message))
}

fn listener_conditions(listener: &Listener, service: &ServiceState) -> Vec<Condition> {
    let problem = listener.conflict.as_ref().or(listener.rejection.as_ref());
    let no_port = || Problem::new("PortUnavailable", "no free port is left on the Weir pods");
    let has_port = listener.protocol.is_none() || service.ports.contains_key(&listener.port);
    let unavailable = (!has_port).then(no_port);
    let accepted = problem.or(unavailable.as_ref());
    let invalid = Problem::new("Invalid", "the listener is invalid; see its other conditions");
    // The conformance suite expects a listener conflict to be reported as the condition's reason, but only for listeners of a
    // ListenerSet.
    let conflict = listener.conflict.as_ref();
    let conflict = conflict.filter(|_| listener.listener_set_index.is_some());
    let unserved = (!is_served(listener, service)).then_some(&invalid);
    let mut conditions = vec![
        Condition::new("Accepted", accepted),
        Condition::new("Programmed", conflict.or(unserved)),
        Condition::new("ResolvedRefs", listener.unresolved_ref.as_ref()),
        match &listener.conflict {
            Some(conflict) => Condition::new_true("Conflicted", conflict.clone()),
            None => Condition::new_false("Conflicted", "NoConflicts"),
        },
    ];
    if listener.has_host_overlap && listener.protocol == Some(Protocol::Https) {
        let message =
            "the hostname overlaps with another listener, so clients may reuse a connection for both";
        let problem = Problem::new("OverlappingHostnames", message);
        conditions.push(Condition::new_true("OverlappingTLSConfig", problem));
    }
    conditions
}
