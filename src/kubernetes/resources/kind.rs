//! The supported resource kinds, with their API groups, versions and names.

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
            Self::LimitPolicy => (WEIR_GROUP, "v1alpha1", "limitpolicies", "LimitPolicy"),
            Self::KongPlugin => (KONG_GROUP, "v1", "kongplugins", "KongPlugin"),
            Self::KongClusterPlugin => (KONG_GROUP, "v1", "kongclusterplugins", "KongClusterPlugin"),
            Self::KongConsumer => (KONG_GROUP, "v1", "kongconsumers", "KongConsumer"),
            Self::KongConsumerGroup => (KONG_GROUP, "v1beta1", "kongconsumergroups", "KongConsumerGroup"),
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
pub(crate) const WEIR_GROUP: &str = "weir-gateway.github.io";

/// The group of Kong's objects.
const KONG_GROUP: &str = "configuration.konghq.com";

/// The group of the Gateway API.
pub(crate) const GATEWAY_API: &str = "gateway.networking.k8s.io";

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
