//! The statuses of `GatewayClass`es, Gateways and `ListenerSet`s.

use serde_json::{Value, json};

use super::gateways::Gateway;
use super::listener_sets::ListenerSet;
use super::listeners::{Listener, Protocol};
use super::services::Entrance;
use crate::options::Options;
use crate::report::{Condition, Status, merged, updated_status};
use crate::resources::spec::gateway::GatewayClassSpec;
use crate::resources::{GATEWAY_API, Kind, Object, Problem, array_items};

/// The features of Gateway API that are built, sorted: the conformance suite tries them all. `GatewayInfrastructure` wants what
/// is made for a Gateway to be in its namespace, where no Service could select Weir's pods.
const FEATURES: [&str; 35] = [
    "BackendTLSPolicy",
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayBackendClientCertificate",
    "GatewayFrontendClientCertificateValidation",
    "GatewayHTTPListenerIsolation",
    "GatewayPort8080",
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
    "HTTPRouteSchemeRedirect",
    "ListenerSet",
    "ReferenceGrant",
];

/// The most addresses in the status of a Gateway.
const ADDRESSES_MAX: usize = 16;

const ATTACHED_SETS: &str = "attachedListenerSets";

/// That of a class of Weir's.
pub(crate) fn class_status(class: &Object<'_, GatewayClassSpec>, options: &Options) -> Status<Value> {
    let problem = class.spec.parameters_ref.as_ref().map(|_| {
        let message = "GatewayClass parameters are not supported; remove `parametersRef`";
        Problem::new("InvalidParameters", message)
    });
    let conditions = vec![Condition::of("Accepted", problem.as_ref())];
    let generation = class.metadata.generation;
    let known = class.status.to_value();
    let features = FEATURES.iter().map(|name| json!({"name": name}));
    let new = json!({
        "conditions": merged(&known["conditions"], conditions, generation, options),
        "supportedFeatures": features.collect::<Value>(),
    });
    updated_status(Kind::GatewayClass, (class.name, &class.metadata), known, new)
}

/// Those of a Gateway and its `ListenerSet`s. Its listeners have as many routes as `attached` says.
pub(crate) fn gateway_statuses(
    gateway: &Gateway<'_>,
    entrance: &Entrance,
    attached: &[usize],
    options: &Options,
) -> Vec<Status<Value>> {
    let (name, metadata) = (gateway.object.name, &gateway.object.metadata);
    let generation = metadata.generation;
    let known = gateway.object.status.to_value();
    let listeners = |set, known: &Value, generation| -> Value {
        let listener = |(index, listener): (usize, &Listener)| {
            let mut listeners = array_items(&known["listeners"]);
            let former = listeners.find(|former| former["name"] == *listener.name);
            let former = former.map_or(&Value::Null, |former| &former["conditions"]);
            let kind = |kind: &Kind| json!({"group": GATEWAY_API, "kind": kind.resource().kind});
            json!({
                "name": listener.name,
                "supportedKinds": listener.kinds.iter().map(kind).collect::<Value>(),
                "attachedRoutes": attached[index],
                "conditions": merged(former, of_listener(listener, entrance), generation, options),
            })
        };
        gateway.listeners_of(set).map(listener).collect()
    };
    let mut statuses = Vec::new();
    let mut accepted_sets = 0;
    for (index, ListenerSet { object, .. }) in gateway.sets.iter().enumerate() {
        let (known, generation) = (object.status.to_value(), object.metadata.generation);
        let (conditions, is_accepted) = of_listener_set(gateway, index, entrance);
        accepted_sets += usize::from(is_accepted);
        let new = json!({
            "conditions": merged(&known["conditions"], conditions, generation, options),
            "listeners": listeners(Some(index), &known, generation),
        });
        let set = (object.name, &object.metadata);
        statuses.push(updated_status(Kind::ListenerSet, set, known, new));
    }
    let ingress = entrance
        .ingress
        .iter()
        .filter_map(|one| match (&*one.ip, &*one.hostname) {
            ("", "") => None,
            ("", hostname) => Some(json!({"type": "Hostname", "value": hostname})),
            (ip, _) => Some(json!({"type": "IPAddress", "value": ip})),
        });
    let addresses: Vec<_> = ingress.take(ADDRESSES_MAX).collect();
    let conditions = of_gateway(gateway, entrance, &addresses);
    // DNS records follow the addresses, so those of a previous controller stay until there are new ones.
    let previous = known["addresses"].as_array().filter(|_| addresses.is_empty());
    let addresses = previous.cloned().unwrap_or(addresses);
    let mut new = json!({
        "conditions": merged(&known["conditions"], conditions, generation, options),
        "listeners": listeners(None, &known, generation),
        "addresses": addresses,
    });
    // Older CRDs prune this field, so the status would be written again and again.
    if gateway.object.spec.allowed_listeners.is_some() || !known[ATTACHED_SETS].is_null() {
        new[ATTACHED_SETS] = accepted_sets.into();
    }
    statuses.push(updated_status(Kind::Gateway, (name, metadata), known, new));
    statuses
}

/// The conditions of the `ListenerSet` of `gateway` with this index, and whether it is accepted.
fn of_listener_set(gateway: &Gateway<'_>, index: usize, entrance: &Entrance) -> (Vec<Condition>, bool) {
    let listeners = gateway.listeners_of(Some(index)).map(|(_, listener)| listener);
    let (served, wrong): (Vec<_>, Vec<_>) = listeners.partition(|listener| is_served(listener, entrance));
    let invalid = invalid_listeners(&wrong);
    let refused = gateway.sets[index].refused.as_ref();
    let refused = refused.or(Some(&invalid).filter(|_| served.is_empty()));
    let accepted = match refused {
        None if !wrong.is_empty() => Condition::so("Accepted", invalid.clone()),
        refused => Condition::of("Accepted", refused),
    };
    (
        vec![accepted, Condition::of("Programmed", refused)],
        refused.is_none(),
    )
}

fn is_served(listener: &Listener, entrance: &Entrance) -> bool {
    listener.is_programmed() && entrance.ports.contains_key(&listener.port)
}

fn invalid_listeners(listeners: &[&Listener]) -> Problem {
    let names: Vec<_> = listeners.iter().map(|listener| &*listener.name).collect();
    Problem::new(
        "ListenersNotValid",
        format!("invalid listeners: {}", names.join(", ")),
    )
}

fn of_gateway(gateway: &Gateway<'_>, entrance: &Entrance, addresses: &[Value]) -> Vec<Condition> {
    let listeners: Vec<_> = gateway.listeners_of(None).map(|(_, listener)| listener).collect();
    let mut wrong = listeners.clone();
    wrong.retain(|one| !one.is_accepted());
    let invalid = || invalid_listeners(&wrong);
    let accepted = match &gateway.problem {
        Some(problem) => Condition::of("Accepted", Some(problem)),
        None if wrong.len() == listeners.len() => Condition::of("Accepted", Some(&invalid())),
        None if !wrong.is_empty() => Condition::so("Accepted", invalid()),
        None => Condition::of("Accepted", None),
    };
    let unresolved = listeners.iter().find(|listener| listener.unresolved.is_some());
    let unresolved = unresolved.map(|listener| {
        let message = format!("listener `{}` has an unresolved reference", listener.name);
        Problem::new("ListenersNotResolved", message)
    });
    let client = gateway.client_certificate.as_ref();
    let client = client.and_then(|found| found.as_ref().err());
    let mut wanted = gateway.object.spec.addresses.iter().map(|one| &one.value);
    let has = |value: &String| value.is_empty() || addresses.iter().any(|one| one["value"] == **value);
    let missing = wanted.find(|value| !has(value));
    let programmed =
        if gateway.problem.is_some() || !gateway.listeners.iter().any(|one| is_served(one, entrance)) {
            Some(Problem::new("Invalid", "the Gateway has no valid listener"))
        } else if let Some(address) = missing {
            let message = format!("the load balancer has not assigned the requested address {address}");
            Some(Problem::new("AddressNotUsable", message))
        } else if addresses.is_empty() {
            let message = "waiting for an address to be assigned to the Gateway's Service";
            Some(Problem::new("AddressNotAssigned", message))
        } else {
            None
        };
    vec![
        accepted,
        Condition::of("Programmed", programmed.as_ref()),
        Condition::of("ResolvedRefs", client.or(unresolved.as_ref())),
    ]
}

fn of_listener(listener: &Listener, entrance: &Entrance) -> Vec<Condition> {
    let problem = listener.conflict.as_ref().or(listener.refused.as_ref());
    let no_port = || Problem::new("PortUnavailable", "no free port is left on the Weir pods");
    let has_port = listener.protocol.is_none() || entrance.ports.contains_key(&listener.port);
    let unavailable = Some(no_port()).filter(|_| !has_port);
    let accepted = problem.or(unavailable.as_ref());
    let invalid = Problem::new("Invalid", "the listener is invalid; see its other conditions");
    // The conformance suite expects the conflict as the reason, but only in a ListenerSet.
    let conflict = listener.conflict.as_ref().filter(|_| listener.set.is_some());
    let mut conditions = vec![
        Condition::of("Accepted", accepted),
        Condition::of(
            "Programmed",
            conflict.or(Some(&invalid).filter(|_| !is_served(listener, entrance))),
        ),
        Condition::of("ResolvedRefs", listener.unresolved.as_ref()),
        match &listener.conflict {
            Some(conflict) => Condition::so("Conflicted", conflict.clone()),
            None => Condition::not("Conflicted", "NoConflicts"),
        },
    ];
    if listener.overlaps && listener.protocol == Some(Protocol::Https) {
        let message =
            "the hostname overlaps with another listener, so clients may reuse a connection for both";
        let problem = Problem::new("OverlappingHostnames", message);
        conditions.push(Condition::so("OverlappingTLSConfig", problem));
    }
    conditions
}
