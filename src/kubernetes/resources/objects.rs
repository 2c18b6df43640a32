//! The objects as the API server has them, by kind and name.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::DeserializeOwned;

use super::manifest::Manifest;
use weir_settings::config::Origin;

/// A kind of object that is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Whose Gateways these are.
    GatewayClass,
    /// Where clients connect.
    Gateway,
    /// Where requests go.
    HttpRoute,
    /// Where calls of gRPC go.
    GrpcRoute,
    /// What may be referred to from other namespaces.
    ReferenceGrant,
    /// How backends are spoken to by TLS.
    BackendTlsPolicy,
    /// A backend.
    Service,
    /// The pods of a backend.
    EndpointSlice,
    /// Certificates and credentials.
    Secret,
    /// Authorities of certificates.
    ConfigMap,
    /// Whose labels Gateways may select routes by.
    Namespace,
    /// Whose Ingresses these are.
    IngressClass,
    /// Where requests for hosts and paths go.
    Ingress,
    /// What may pass, and how much of it.
    LimitPolicy,
    /// What Kong does with requests, for the objects that name it.
    KongPlugin,
    /// The same, for all namespaces, or for all requests.
    KongClusterPlugin,
    /// Whom callers prove to be.
    KongConsumer,
    /// Several of them.
    KongConsumerGroup,
    /// Additional listeners of a Gateway.
    ListenerSet,
}

impl Kind {
    /// All of them.
    pub const ALL: [Self; 19] = [
        Self::GatewayClass,
        Self::Gateway,
        Self::HttpRoute,
        Self::GrpcRoute,
        Self::ReferenceGrant,
        Self::BackendTlsPolicy,
        Self::Service,
        Self::EndpointSlice,
        Self::Secret,
        Self::ConfigMap,
        Self::Namespace,
        Self::IngressClass,
        Self::Ingress,
        Self::LimitPolicy,
        Self::KongPlugin,
        Self::KongClusterPlugin,
        Self::KongConsumer,
        Self::KongConsumerGroup,
        Self::ListenerSet,
    ];

    /// Its resource: the API group, empty for the core, the version, the plural that its address has, and its name in
    /// manifests.
    #[must_use]
    pub fn resource(self) -> Resource {
        let (group, version, plural, kind) = match self {
            Self::GatewayClass => (GATEWAY_API, "v1", "gatewayclasses", "GatewayClass"),
            Self::Gateway => (GATEWAY_API, "v1", "gateways", "Gateway"),
            Self::ListenerSet => (GATEWAY_API, "v1", "listenersets", "ListenerSet"),
            Self::HttpRoute => (GATEWAY_API, "v1", "httproutes", "HTTPRoute"),
            Self::GrpcRoute => (GATEWAY_API, "v1", "grpcroutes", "GRPCRoute"),
            Self::ReferenceGrant => (GATEWAY_API, "v1beta1", "referencegrants", "ReferenceGrant"),
            Self::BackendTlsPolicy => (GATEWAY_API, "v1", "backendtlspolicies", "BackendTLSPolicy"),
            Self::Service => ("", "v1", "services", "Service"),
            Self::EndpointSlice => ("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice"),
            Self::Secret => ("", "v1", "secrets", "Secret"),
            Self::ConfigMap => ("", "v1", "configmaps", "ConfigMap"),
            Self::Namespace => ("", "v1", "namespaces", "Namespace"),
            Self::IngressClass => ("networking.k8s.io", "v1", "ingressclasses", "IngressClass"),
            Self::Ingress => ("networking.k8s.io", "v1", "ingresses", "Ingress"),
            Self::LimitPolicy => (WEIR, "v1alpha1", "limitpolicies", "LimitPolicy"),
            Self::KongPlugin => (KONG, "v1", "kongplugins", "KongPlugin"),
            Self::KongClusterPlugin => (KONG, "v1", "kongclusterplugins", "KongClusterPlugin"),
            Self::KongConsumer => (KONG, "v1", "kongconsumers", "KongConsumer"),
            Self::KongConsumerGroup => (KONG, "v1beta1", "kongconsumergroups", "KongConsumerGroup"),
        };
        Resource {
            group,
            version,
            plural,
            kind,
            is_namespaced: !matches!(
                self,
                Self::GatewayClass | Self::Namespace | Self::IngressClass | Self::KongClusterPlugin
            ),
        }
    }
}

/// The group of Weir's own objects.
pub const WEIR: &str = "weir-gateway.github.io";

/// The group of Kong's objects.
const KONG: &str = "configuration.konghq.com";

/// The group of the Gateway API.
pub const GATEWAY_API: &str = "gateway.networking.k8s.io";

/// How the API server calls a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource {
    /// The API group; empty for the core.
    pub group: &'static str,
    /// The version that is read.
    pub version: &'static str,
    /// Its name in addresses.
    pub plural: &'static str,
    /// Its name in manifests.
    pub kind: &'static str,
    /// Whether its objects are in namespaces.
    pub is_namespaced: bool,
}

/// The namespace of an object, empty where it is in none, and its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// The namespace.
    pub namespace: String,
    /// The name in it.
    pub name: String,
}

impl Name {
    /// `name` in `namespace`.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.namespace.is_empty() {
            return f.write_str(&self.name);
        }
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// Which object of all.
pub(crate) type ObjectKey = (Kind, Name);

/// What errors in the configuration call an object.
pub(crate) fn origin(kind: Kind, name: &Name) -> Origin {
    Origin::Object(format!("{} {name}", kind.resource().kind).into())
}

/// The object that something came from.
pub(crate) fn key_of(origin: &Origin) -> Option<ObjectKey> {
    let Origin::Object(text) = origin else { return None };
    let (word, name) = text.split_once(' ')?;
    let kind = Kind::ALL.into_iter().find(|kind| kind.resource().kind == word)?;
    let (namespace, name) = name.split_once('/').unwrap_or(("", name));
    Some((kind, Name::new(namespace, name)))
}

/// All objects that are known. A copy shares them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Objects {
    by_kind: BTreeMap<Kind, BTreeMap<Name, Manifest>>,
    /// They are the input of `weir check`, which may lack objects that the cluster has.
    is_partial: bool,
}

impl Objects {
    /// Puts an object in the place of the one of that name.
    pub fn insert(&mut self, kind: Kind, name: Name, object: Manifest) {
        self.by_kind.entry(kind).or_default().insert(name, object);
    }

    /// Takes an object out.
    pub fn remove(&mut self, kind: Kind, name: &Name) -> Option<Manifest> {
        self.by_kind.get_mut(&kind)?.remove(name)
    }

    /// All of a kind, sorted by name.
    pub fn of(&self, kind: Kind) -> impl Iterator<Item = (&Name, &Manifest)> {
        self.by_kind.get(&kind).into_iter().flatten()
    }

    /// The one of that kind and name.
    #[must_use]
    pub fn get(&self, kind: Kind, name: &Name) -> Option<&Manifest> {
        self.by_kind.get(&kind)?.get(name)
    }

    pub(crate) fn mark_partial(&mut self) {
        self.is_partial = true;
    }

    pub(crate) fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Whether this object is only missing from the input of `weir check`, and counts as valid. Never true in a cluster.
    pub(crate) fn assumes(&self, kind: Kind, name: &Name) -> bool {
        self.is_partial && self.get(kind, name).is_none()
    }

    /// What `T` reads of the one of that kind and name; `None` also where it cannot.
    pub(crate) fn read<T: DeserializeOwned>(&self, kind: Kind, name: &Name) -> Option<T> {
        self.get(kind, name)?.read().ok()
    }
}
