//! The settings of the Kubernetes controller.

use std::collections::BTreeMap;
use std::path::PathBuf;

use ipnet::IpNet;

/// The settings of the Kubernetes controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubernetesConfig {
    /// Whether the controller runs.
    pub enabled: bool,
    /// The `controllerName` of the GatewayClasses whose Gateways this node serves.
    pub controller: String,
    /// Other controllers whose objects this node also serves: `kong`, `nginx`.
    pub take_over: Vec<String>,
    /// The name of this installation within its namespace.
    pub instance: String,
    /// The namespaces to watch; all if empty.
    pub namespaces: Vec<String>,
    /// Whether the controller writes statuses, Events and Services.
    pub writes: bool,
    /// Whether the controller runs in trial mode, which leaves statuses to another controller.
    pub trial: bool,
    /// Whether routes may lead to Services of type `ExternalName`.
    pub external_names: bool,
    /// The `NAMESPACE/NAME` of the ingress-nginx ConfigMap. If this is set, the ConfigMap must exist.
    pub nginx_config_map: Option<String>,
    /// The `NAMESPACE/NAME` of the TLS Secret for Ingress hosts that have no certificate.
    pub default_certificate: Option<String>,
    /// The file that caches the objects, so that a node can start without the API server.
    pub copy: Option<PathBuf>,
    /// The labels that select exactly the pods of this installation.
    pub pod_labels: BTreeMap<String, String>,
    /// The settings of the Services that are created for Gateways.
    pub service: GatewayServiceConfig,
}

/// The settings of the Gateways' Services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GatewayServiceConfig {
    /// The `type` of the Services.
    pub kind: String,
    /// The `externalTrafficPolicy` of the Services.
    pub external_traffic_policy: String,
    /// The `loadBalancerClass` of the Services.
    pub load_balancer_class: Option<String>,
    /// The `loadBalancerSourceRanges` of the Services.
    pub source_ranges: Vec<IpNet>,
    /// The annotations of the Services.
    pub annotations: BTreeMap<String, String>,
}

/// The isolation between namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TenancyConfig {
    /// Whether only the namespace with the oldest route for a host may use it.
    pub has_one_namespace_per_host: bool,
    /// The hosts on which namespaces are not isolated from each other.
    pub shared_hosts: Vec<String>,
    /// The annotation and label keys that a Gateway may set on its Service.
    pub gateway_keys: Vec<String>,
}
