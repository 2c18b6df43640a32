//! What objects are told of what became of them.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::attachment::Attachment;
use super::gateways::{Gateway, Listener, Protocol};
use super::listener_sets::ListenerSet;
use super::routes::Route;
use super::services::{Entrance, of_ingresses};
use crate::backend::tls_policy::Policy;
use crate::report::conditions::{Condition, Problem, merged};
use crate::report::unenforced::Gaps;
use crate::resources::objects::{GATEWAY_API, Kind, Name, Objects};
use crate::resources::parse;
use crate::resources::parse::{Metadata, Object};
use crate::resources::spec::gateway::GatewayClassSpec;
use crate::resources::spec::limit_policy::LimitPolicySpec;
use crate::translate::pipeline::{INGRESSES, Options, Status};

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

/// Most addresses of a Gateway, parents of a route, and ancestors of a policy, that a status can have.
const ADDRESSES_MAX: usize = 16;
const PARENTS_MAX: usize = 32;
const ANCESTORS_MAX: usize = 16;

const ATTACHED_SETS: &str = "attachedListenerSets";

fn status(kind: Kind, object: (&Name, &Metadata), status: Value) -> Status<Value> {
    Status {
        kind,
        name: object.0.clone(),
        resource_version: object.1.resource_version.clone(),
        status,
    }
}

/// `known` with other values of the keys of `new`.
fn with(known: Value, new: Value) -> Value {
    let mut whole = match known {
        Value::Object(known) => known,
        _ => Map::new(),
    };
    if let Value::Object(new) = new {
        whole.extend(new);
    }
    Value::Object(whole)
}

/// That of a class of Weir's.
pub(crate) fn class(class: &Object<'_, GatewayClassSpec>, options: &Options) -> Status<Value> {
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
    let whole = with(known, new);
    status(Kind::GatewayClass, (class.name, &class.metadata), whole)
}

/// Those of a Gateway and its `ListenerSet`s. Its listeners have as many routes as `attached` says.
pub(crate) fn gateway(
    gateway: &Gateway<'_>,
    entrance: &Entrance,
    attached: &[usize],
    options: &Options,
) -> Vec<Status<Value>> {
    let Object {
        name,
        metadata,
        status: known,
        ..
    } = &gateway.object;
    let generation = metadata.generation;
    let known = known.to_value();
    let listeners = |set, known: &Value, generation| -> Value {
        let listener = |(index, listener): (usize, &Listener)| {
            let mut listeners = known["listeners"].as_array().into_iter().flatten();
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
        statuses.push(status(
            Kind::ListenerSet,
            (object.name, &object.metadata),
            with(known, new),
        ));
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
    statuses.push(status(Kind::Gateway, (name, metadata), with(known, new)));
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
    let wrong: Vec<_> = listeners
        .iter()
        .copied()
        .filter(|one| !one.is_accepted())
        .collect();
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
    let client = gateway
        .client_certificate
        .as_ref()
        .and_then(|found| found.as_ref().err());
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

/// That of a route; `None` where no parent is Weir's, and none was.
pub(crate) fn route(
    route: &Route<'_>,
    attachments: &[Attachment],
    gateways: &[Gateway<'_>],
    options: &Options,
) -> Option<Status<Value>> {
    let conditions = |attachment: &Attachment| {
        let refused = attachment.listeners.as_ref().err().or(route.refused());
        let mut conditions = vec![
            Condition::of("Accepted", refused),
            Condition::of("ResolvedRefs", route.unresolved.as_ref()),
        ];
        conditions.extend(partially_invalid(route).filter(|_| refused.is_none()));
        conditions
    };
    let entries = attachments.iter().map(|attachment| Entry {
        controller: gateways[attachment.gateway].controller.clone(),
        reference: json!(attachment.parent),
        conditions: conditions(attachment),
    });
    let generation = route.metadata.generation;
    let known = route.status.to_value();
    let parents = entries_of(&known["parents"], "parentRef", entries, generation, options)?;
    let parents: Vec<_> = parents.into_iter().take(PARENTS_MAX).collect();
    let whole = with(known, Value::from_iter([("parents", parents)]));
    Some(status(route.kind, (route.name, &route.metadata), whole))
}

/// That some rules of an accepted route are not followed.
fn partially_invalid(route: &Route<'_>) -> Option<Condition> {
    let broken = route
        .rules
        .iter()
        .filter_map(|rule| Some((&rule.label, rule.broken.as_ref()?)));
    let told: Vec<_> = broken
        .map(|(label, problem)| format!("Dropped Rule {label}: {}", problem.message))
        .collect();
    let message = told.join("; ");
    (!told.is_empty()).then(|| Condition::so("PartiallyInvalid", Problem::new("UnsupportedValue", message)))
}

/// That of a policy for `gateways`; `None` where there are none, and were none.
pub(crate) fn policy<'g>(
    policy: &Policy<'_>,
    gateways: impl Iterator<Item = &'g Gateway<'g>>,
    options: &Options,
) -> Option<Status<Value>> {
    let entries = gateways.take(ANCESTORS_MAX).map(|gateway| {
        let name = gateway.object.name;
        // The Gateway of the Ingresses is no object, so their Service stands for it.
        let (group, kind, name, controller) = match name.name == INGRESSES {
            true => ("", "Service", &of_ingresses(options), &options.controller),
            false => (GATEWAY_API, "Gateway", name, &gateway.controller),
        };
        let ancestor = json!({"group": group, "kind": kind, "namespace": name.namespace, "name": name.name});
        let conditions = vec![
            Condition::of("Accepted", policy.refused()),
            Condition::of("ResolvedRefs", policy.unresolved.as_ref()),
        ];
        Entry {
            controller: controller.clone(),
            reference: ancestor,
            conditions,
        }
    });
    let object = &policy.object;
    let generation = object.metadata.generation;
    let known = object.status.to_value();
    let ancestors = entries_of(&known["ancestors"], "ancestorRef", entries, generation, options)?;
    let ancestors: Vec<_> = ancestors.into_iter().take(ANCESTORS_MAX).collect();
    let whole = with(known, json!({ "ancestors": ancestors }));
    Some(status(
        Kind::BackendTlsPolicy,
        (object.name, &object.metadata),
        whole,
    ))
}

/// Those of Kong's objects that have a say, by what is wrong with each.
pub(crate) fn kong<'a>(
    told: &'a BTreeMap<(Kind, Name), Option<Problem>>,
    gaps: &'a Gaps,
    objects: &'a Objects,
    options: &'a Options,
) -> impl Iterator<Item = Status<Value>> + 'a {
    told.iter().filter_map(|((kind, name), problem)| {
        let object = objects.get(*kind, name)?;
        let metadata = parse::metadata(object)?;
        let known = object.status().to_value();
        let mut conditions = vec![Condition::of("Programmed", problem.as_ref())];
        let gap = gaps.of(&(*kind, name.clone())).filter(|_| problem.is_none());
        conditions
            .extend(gap.map(|message| Condition::so("PartiallyInvalid", Problem::new("Invalid", message))));
        let merged = merged(&known["conditions"], conditions, metadata.generation, options);
        let whole = with(known, json!({ "conditions": merged }));
        Some(status(*kind, (name, &metadata), whole))
    })
}

/// That of a `LimitPolicy`, from each target's reference, conditions and whether a route uses it; `None` where there are none, and were none.
pub(crate) fn limits(
    policy: &Object<'_, LimitPolicySpec>,
    entries: impl Iterator<Item = (Value, Vec<Condition>, bool)>,
    options: &Options,
) -> Option<Status<Value>> {
    let known = policy.status.to_value();
    let generation = policy.metadata.generation;
    // With several Weir releases in a cluster, the one that enforces the policy for a target reports on it alone.
    let is_enforced_by_another = |reference: &Value| {
        let mut ancestors = known["ancestors"].as_array().into_iter().flatten();
        ancestors.any(|entry| {
            let mut conditions = entry["conditions"].as_array().into_iter().flatten();
            entry["ancestorRef"] == *reference
                && entry["controllerName"] != *options.controller
                && conditions.any(|one| {
                    one["type"] == "Enforced"
                        && (one["status"] == "True" || one["reason"] == "PartiallyEnforced")
                })
        })
    };
    let entries =
        entries.filter(|(reference, _, is_reached)| *is_reached || !is_enforced_by_another(reference));
    let entries = entries
        .take(ANCESTORS_MAX)
        .map(|(reference, conditions, _)| Entry {
            controller: options.controller.clone(),
            reference,
            conditions,
        });
    let ancestors = entries_of(&known["ancestors"], "ancestorRef", entries, generation, options)?;
    let ancestors: Vec<_> = ancestors.into_iter().take(ANCESTORS_MAX).collect();
    let whole = with(known, json!({ "ancestors": ancestors }));
    Some(status(Kind::LimitPolicy, (policy.name, &policy.metadata), whole))
}

/// What one of several controllers says of an object, for what that refers to.
struct Entry {
    controller: String,
    reference: Value,
    conditions: Vec<Condition>,
}

/// The entries of a status that several controllers write, each for what stands under `key`. Those of others stay as and where
/// they are; `None` where there is none of Weir's, and was none.
fn entries_of(
    known: &Value,
    key: &str,
    new: impl Iterator<Item = Entry>,
    generation: i64,
    options: &Options,
) -> Option<Vec<Value>> {
    let known = known.as_array().map_or(&[][..], Vec::as_slice);
    let is_own = |entry: &Value| options.controllers().any(|own| entry["controllerName"] == *own);
    let mut new: Vec<Entry> = new.collect();
    if new.is_empty() && !known.iter().any(is_own) {
        return None;
    }
    let entry = |entry: Entry, former: &Value| {
        Value::from_iter([
            (key, entry.reference),
            ("controllerName", entry.controller.into()),
            (
                "conditions",
                merged(former, entry.conditions, generation, options),
            ),
        ])
    };
    let mut entries = Vec::new();
    for former in known {
        if !is_own(former) {
            entries.push(former.clone());
        } else if let Some(place) = new.iter().position(|one| one.reference == former[key]) {
            entries.push(entry(new.remove(place), &former["conditions"]));
        }
    }
    entries.extend(new.into_iter().map(|one| entry(one, &Value::Null)));
    Some(entries)
}
