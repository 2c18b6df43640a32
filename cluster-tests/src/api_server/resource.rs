//! The resources that the API server serves. They are listed here, not taken from Weir, so that a wrong name in Weir fails a test.

const GATEWAY_API_GROUP: &str = "gateway.networking.k8s.io";
const KONG_GROUP: &str = "configuration.konghq.com";

/// A Kubernetes resource type and the kind of its objects.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resource {
    pub(super) kind: &'static str,
    /// The API group; empty for the core group.
    pub(super) group: &'static str,
    pub(super) version: &'static str,
    pub(super) plural: &'static str,
    pub(super) is_namespaced: bool,
}

#[rustfmt::skip]
pub(super) const RESOURCES: [Resource; 21] = [
    cluster_scoped("Namespace", "", "v1", "namespaces"),
    namespaced("Service", "", "v1", "services"),
    namespaced("Secret", "", "v1", "secrets"),
    namespaced("ConfigMap", "", "v1", "configmaps"),
    namespaced("EndpointSlice", "discovery.k8s.io", "v1", "endpointslices"),
    namespaced("Lease", "coordination.k8s.io", "v1", "leases"),
    cluster_scoped("IngressClass", "networking.k8s.io", "v1", "ingressclasses"),
    namespaced("Ingress", "networking.k8s.io", "v1", "ingresses"),
    cluster_scoped("GatewayClass", GATEWAY_API_GROUP, "v1", "gatewayclasses"),
    namespaced("Gateway", GATEWAY_API_GROUP, "v1", "gateways"),
    namespaced("ListenerSet", GATEWAY_API_GROUP, "v1", "listenersets"),
    namespaced("HTTPRoute", GATEWAY_API_GROUP, "v1", "httproutes"),
    namespaced("GRPCRoute", GATEWAY_API_GROUP, "v1", "grpcroutes"),
    namespaced("ReferenceGrant", GATEWAY_API_GROUP, "v1beta1", "referencegrants"),
    namespaced("BackendTLSPolicy", GATEWAY_API_GROUP, "v1", "backendtlspolicies"),
    namespaced("LimitPolicy", "weir-gateway.github.io", "v1alpha1", "limitpolicies"),
    namespaced("RoutePolicy", "weir-gateway.github.io", "v1alpha1", "routepolicies"),
    namespaced("KongPlugin", KONG_GROUP, "v1", "kongplugins"),
    cluster_scoped("KongClusterPlugin", KONG_GROUP, "v1", "kongclusterplugins"),
    namespaced("KongConsumer", KONG_GROUP, "v1", "kongconsumers"),
    namespaced("KongConsumerGroup", KONG_GROUP, "v1beta1", "kongconsumergroups"),
];

const fn namespaced(
    kind: &'static str,
    group: &'static str,
    version: &'static str,
    plural: &'static str,
) -> Resource {
    Resource {
        kind,
        group,
        version,
        plural,
        is_namespaced: true,
    }
}

const fn cluster_scoped(
    kind: &'static str,
    group: &'static str,
    version: &'static str,
    plural: &'static str,
) -> Resource {
    Resource {
        is_namespaced: false,
        ..namespaced(kind, group, version, plural)
    }
}

/// Returns the resource of the objects with this `kind` in their manifests.
pub(super) fn resource_by_kind(kind: &str) -> Resource {
    let found = RESOURCES.into_iter().find(|resource| resource.kind == kind);
    found.unwrap_or_else(|| panic!("the API server has no kind {kind}"))
}

/// The namespace and name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// The namespace; empty for a cluster-scoped object.
    pub namespace: String,
    /// The name within the namespace.
    pub name: String,
}

impl Name {
    /// Creates the name of the object `name` in `namespace`.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }
}
