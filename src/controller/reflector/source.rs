//! A resource type that is watched in one namespace or in all, and the events that it produces.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weir_kubernetes::{Kind, Manifest, Name};

use super::route_gate::Ticket;
use crate::client::api_version;

/// The scope of one list and watch: a resource type, in one namespace or in all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct WatchSource {
    pub(crate) kind: Kind,
    pub(crate) namespace: Option<String>,
}

impl WatchSource {
    /// Returns the sources to watch. If `namespaces` is not empty, the sources cover only those namespaces, plus the Services
    /// in `local`, which is Weir's own namespace.
    pub(crate) fn all_for_namespaces(namespaces: &[String], local: &str) -> BTreeSet<Self> {
        let mut sources = BTreeSet::new();
        for kind in Kind::ALL {
            let source = |namespace| Self { kind, namespace };
            if namespaces.is_empty() || !kind.resource().is_namespaced {
                sources.insert(source(None));
            } else {
                let local = (kind == Kind::Service).then(|| local.to_owned());
                sources.extend(namespaces.iter().cloned().chain(local).map(Some).map(source));
            }
        }
        sources
    }

    /// Returns whether this source must be listed before the node serves requests. Without a required source, routes would be
    /// unprotected or broken. Without an optional source, routes are only missing or fail closed.
    pub(super) fn is_required(&self) -> bool {
        !matches!(
            self.kind,
            Kind::GatewayClass
                | Kind::Gateway
                | Kind::ListenerSet
                | Kind::HttpRoute
                | Kind::GrpcRoute
                | Kind::ReferenceGrant
                | Kind::IngressClass
                | Kind::Ingress
                | Kind::Namespace
                | Kind::RoutePolicy
        )
    }

    pub(super) fn covers(&self, name: &Name) -> bool {
        let namespace = self.namespace.as_deref();
        namespace.is_none_or(|namespace| namespace == name.namespace)
    }
}

/// An event from a [`WatchSource`].
#[derive(Debug)]
pub(crate) enum SourceEvent {
    /// The complete list of objects. The list is empty for Secrets and `ConfigMap`s, which are fetched individually. For those
    /// kinds, the event means that changes may have been missed.
    Listed(Vec<(Name, Manifest)>),
    /// An attempt to list the objects, which started after the request with this ticket, has ended. The previous event has its result.
    ListEnded(Ticket),
    /// An object was created or changed.
    Applied(Name, Manifest),
    /// A Secret or `ConfigMap` was created or changed. These kinds are fetched individually, and only if they are referenced.
    ReferencedObjectChanged(Name),
    /// A referenced object was fetched; `None` if it does not exist.
    Fetched(Name, Option<Manifest>),
    /// A referenced object could not be fetched.
    FetchFailed(Name),
    /// An object was deleted.
    Deleted(Name),
    /// The resource type is not installed in the cluster.
    NotInstalled,
    /// The list was denied, and discovery lacks the resource type. An API server that is still starting answers so too.
    ForbiddenOrNotInstalled,
    /// The watch is established.
    Watching,
    /// The list or watch failed, for the given reason.
    Disconnected(String),
    /// This node is not authorized to list or watch the source.
    Forbidden,
}

/// Returns the namespace and name of `object`, or `None` if it has no name.
pub(crate) fn name(object: &Value) -> Option<Name> {
    let metadata = &object["metadata"];
    let namespace = metadata["namespace"].as_str().unwrap_or_default();
    Some(Name::new(namespace, metadata["name"].as_str()?))
}

/// Prepares an object of `kind` for the store. Adds `apiVersion` and `kind`, which list items omit. Removes `managedFields` and
/// the last applied configuration, which often make up half of an object's size.
pub(crate) fn normalize(kind: Kind, mut object: Value) -> Option<(Name, Manifest)> {
    let name = name(&object)?;
    object["apiVersion"] = json!(api_version(kind));
    object["kind"] = json!(kind.resource().kind);
    let metadata = object["metadata"].as_object_mut()?;
    metadata.remove("managedFields");
    if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
    }
    Some((name, object.into()))
}

/// The field selector for objects of `kind`. It excludes Helm's release Secrets, which change often and are never referenced.
pub(crate) fn field_selector(kind: Kind) -> Option<String> {
    (kind == Kind::Secret).then(|| "type!=helm.sh/release.v1".to_owned())
}

/// One object to fetch.
#[derive(Debug)]
pub(crate) struct FetchRequest {
    pub(crate) source: WatchSource,
    pub(crate) name: Name,
    /// Consecutive failures so far.
    pub(crate) consecutive_failures: u32,
}
