//! Tells the controller which changes of objects can affect Weir's routes, and so must keep their order (ADR 95).

use serde_json::Value;

use crate::backend::SERVICE_NAME_LABEL;
use crate::ingress::{ManagedIngressClasses, REPLACEABLE_CONTROLLERS};
use crate::options::{CLASS_ANNOTATION, Options};
use crate::policy::policy_targets;
use crate::resources::{Kind, Manifest, Name, Objects, array_items};

impl Kind {
    /// The kinds that route requests.
    pub const ROUTES: [Self; 3] = [Self::HttpRoute, Self::GrpcRoute, Self::Ingress];

    /// The kinds that decide whether Weir serves a route.
    pub const ROUTE_PARENTS: [Self; 4] = [
        Self::GatewayClass,
        Self::Gateway,
        Self::ListenerSet,
        Self::IngressClass,
    ];

    /// The kinds that name the routes that they protect.
    pub const POLICIES: [Self; 2] = [Self::LimitPolicy, Self::RoutePolicy];
}

/// Whether `object`, a version of a route or of one of its parents, belongs to a class that Weir manages.
#[must_use]
pub fn is_managed(
    objects: &Objects,
    (kind, name): &(Kind, Name),
    object: &Manifest,
    options: &Options,
) -> bool {
    let object = object.to_value();
    let spec = &object["spec"];
    let is_managed_parent = |kind, namespace: &str, name: &Value| {
        let key = (kind, Name::new(namespace, name.as_str().unwrap_or_default()));
        let parent = objects.get(kind, &key.1);
        parent.is_some_and(|parent| is_managed(objects, &key, parent, options))
    };
    let refers_to = |kind, parent: &Value| {
        let namespace = parent["namespace"].as_str().unwrap_or(&name.namespace);
        is_managed_parent(kind, namespace, &parent["name"])
    };
    match kind {
        Kind::GatewayClass => options.controllers().any(|own| spec["controllerName"] == own),
        Kind::Gateway => is_managed_parent(Kind::GatewayClass, "", &spec["gatewayClassName"]),
        Kind::ListenerSet => refers_to(Kind::Gateway, &spec["parentRef"]),
        Kind::HttpRoute | Kind::GrpcRoute => {
            array_items(&spec["parentRefs"]).any(|parent| match parent["kind"].as_str() {
                None | Some("Gateway") => refers_to(Kind::Gateway, parent),
                Some("ListenerSet") => refers_to(Kind::ListenerSet, parent),
                Some(_) => false,
            })
        }
        Kind::IngressClass => {
            spec["controller"] == *options.controller
                || REPLACEABLE_CONTROLLERS.into_iter().any(|(class, controller)| {
                    options.take_over.contains(class)
                        && (name.name == class || spec["controller"] == controller)
                })
        }
        Kind::Ingress => {
            let annotated = object["metadata"]["annotations"][CLASS_ANNOTATION].as_str();
            let classes = ManagedIngressClasses::read(objects, options, &mut Vec::new());
            classes
                .emulated_controller(spec["ingressClassName"].as_str().or(annotated))
                .is_some()
        }
        _ => false,
    }
}

/// Whether the `new` version of a route has more `ExtensionRef` filters than the `old` one, which may therefore be too open.
#[must_use]
pub fn adds_required_policy(old: &Manifest, new: &Manifest) -> bool {
    let count = |route: &Manifest| {
        let route = route.to_value();
        let filters = array_items(&route["spec"]["rules"]).flat_map(|rule| array_items(&rule["filters"]));
        filters.filter(|filter| filter["type"] == "ExtensionRef").count()
    };
    count(new) > count(old)
}

/// Whether the change of an object to `new` must not overtake earlier changes of routes. `queued` returns the change that waits for
/// an object. In both, a version of `None` is a deletion.
#[must_use]
pub fn waits_for_routes<'q>(
    objects: &Objects,
    (kind, name): &(Kind, Name),
    new: Option<&Manifest>,
    queued: impl Fn(&(Kind, Name)) -> Option<Option<&'q Manifest>>,
) -> bool {
    match (kind, objects.get(*kind, name), new) {
        // Kubernetes deletes the slices with their Service, which a route may use until its own change applies.
        (Kind::EndpointSlice, Some(old), None) => {
            let mut labels = old.metadata().unwrap_or_default().labels;
            let service = labels.remove(SERVICE_NAME_LABEL).unwrap_or_default();
            queued(&(Kind::Service, Name::new(&*name.namespace, service))) == Some(None)
        }
        (
            Kind::EndpointSlice
            | Kind::Secret
            | Kind::ConfigMap
            | Kind::KongConsumer
            | Kind::KongConsumerGroup,
            ..,
        )
        | (Kind::KongPlugin | Kind::KongClusterPlugin, None, _) => false,
        // A new policy protects at once, unless it may be meant for the next version of its target.
        (Kind::LimitPolicy | Kind::RoutePolicy, None, Some(policy)) => {
            policy_targets(&policy.to_value(), name)
                .iter()
                .any(|key| objects.get(key.0, &key.1).is_some() && queued(key).is_some())
        }
        _ => true,
    }
}
