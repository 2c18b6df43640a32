//! The supported resource kinds, with their API groups, versions and names.

/// A Kubernetes resource kind that Weir reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// A `GatewayClass`, which assigns Gateways to a controller.
    GatewayClass,
    /// A `Gateway`, which defines the listeners that clients connect to.
    Gateway,
    /// An `HTTPRoute`, which routes HTTP requests to backends.
    HttpRoute,
    /// A `GRPCRoute`, which routes gRPC calls to backends.
    GrpcRoute,
    /// A `ReferenceGrant`, which permits references from other namespaces.
    ReferenceGrant,
    /// A `BackendTLSPolicy`, which configures TLS to backends.
    BackendTlsPolicy,
    /// A `Service`, used as a backend.
    Service,
    /// An `EndpointSlice`, which lists the pod addresses of a Service.
    EndpointSlice,
    /// A `Secret` with certificates or credentials.
    Secret,
    /// A `ConfigMap` with CA certificates or the settings of ingress-nginx.
    ConfigMap,
    /// A `Namespace`, whose labels a Gateway can select routes by.
    Namespace,
    /// An `IngressClass`, which assigns Ingresses to a controller.
    IngressClass,
    /// An `Ingress`, which routes requests by host and path.
    Ingress,
    /// A `LimitPolicy`, which attaches rate limit rules to other objects.
    LimitPolicy,
    /// A `KongPlugin`, which applies to the objects that reference it.
    KongPlugin,
    /// A `KongClusterPlugin`: a plugin that any namespace can reference, or that applies to all requests.
    KongClusterPlugin,
    /// A `KongConsumer`: an API client with credentials.
    KongConsumer,
    /// A `KongConsumerGroup`: a named group of consumers.
    KongConsumerGroup,
    /// A `ListenerSet`, which adds listeners to a Gateway.
    ListenerSet,
    /// A `RoutePolicy`, which attaches authentication and request body settings to other objects.
    RoutePolicy,
}

impl Kind {
    /// All supported kinds.
    pub const ALL: [Self; 20] = [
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
        Self::RoutePolicy,
    ];

    /// Returns the API group, version and names of this kind.
    #[must_use]
    pub fn resource(self) -> ApiResource {
        let (group, version, plural, kind) = match self {
            Self::GatewayClass => (GATEWAY_API_GROUP, "v1", "gatewayclasses", "GatewayClass"),
            Self::Gateway => (GATEWAY_API_GROUP, "v1", "gateways", "Gateway"),
            Self::ListenerSet => (GATEWAY_API_GROUP, "v1", "listenersets", "ListenerSet"),
            Self::HttpRoute => (GATEWAY_API_GROUP, "v1", "httproutes", "HTTPRoute"),
            Self::GrpcRoute => (GATEWAY_API_GROUP, "v1", "grpcroutes", "GRPCRoute"),
            Self::ReferenceGrant => (GATEWAY_API_GROUP, "v1beta1", "referencegrants", "ReferenceGrant"),
            Self::BackendTlsPolicy => (GATEWAY_API_GROUP, "v1", "backendtlspolicies", "BackendTLSPolicy"),
            Self::Service => ("", "v1", "services", "Service"),
            Self::EndpointSlice => ("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice"),
            Self::Secret => ("", "v1", "secrets", "Secret"),
            Self::ConfigMap => ("", "v1", "configmaps", "ConfigMap"),
            Self::Namespace => ("", "v1", "namespaces", "Namespace"),
            Self::IngressClass => ("networking.k8s.io", "v1", "ingressclasses", "IngressClass"),
            Self::Ingress => ("networking.k8s.io", "v1", "ingresses", "Ingress"),
            Self::LimitPolicy => (WEIR_GROUP, "v1alpha1", "limitpolicies", "LimitPolicy"),
            Self::RoutePolicy => (WEIR_GROUP, "v1alpha1", "routepolicies", "RoutePolicy"),
            Self::KongPlugin => (KONG_GROUP, "v1", "kongplugins", "KongPlugin"),
            Self::KongClusterPlugin => (KONG_GROUP, "v1", "kongclusterplugins", "KongClusterPlugin"),
            Self::KongConsumer => (KONG_GROUP, "v1", "kongconsumers", "KongConsumer"),
            Self::KongConsumerGroup => (KONG_GROUP, "v1beta1", "kongconsumergroups", "KongConsumerGroup"),
        };
        ApiResource {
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

/// The API group of Weir's custom resources.
pub(crate) const WEIR_GROUP: &str = "weir-gateway.github.io";

/// The API group of Kong's custom resources.
const KONG_GROUP: &str = "configuration.konghq.com";

/// The API group of the Gateway API.
pub(crate) const GATEWAY_API_GROUP: &str = "gateway.networking.k8s.io";

/// The API group, version and names of a resource kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiResource {
    /// The API group; empty for the core group.
    pub group: &'static str,
    /// The API version that Weir reads.
    pub version: &'static str,
    /// The plural name that is used in URLs.
    pub plural: &'static str,
    /// The `kind` that is used in manifests.
    pub kind: &'static str,
    /// Whether the objects are namespaced rather than cluster-scoped.
    pub is_namespaced: bool,
}
