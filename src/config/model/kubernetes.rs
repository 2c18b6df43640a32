//! The settings of the Kubernetes controller.

use std::collections::BTreeMap;
use std::path::PathBuf;

use ipnet::IpNet;

/// The settings of the Kubernetes controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubernetesConfig {
    /// Whether the controller runs.
    pub enabled: bool,
    /// The `controllerName` of the classes whose Gateways are this node's.
    pub controller: String,
    /// Other controllers whose objects are this node's as well: `kong`, `nginx`.
    pub take_over: Vec<String>,
    /// The name of this installation within its namespace.
    pub instance: String,
    /// The namespaces to watch; all if empty.
    pub namespaces: Vec<String>,
    /// Whether statuses, Events and Services are written.
    pub writes: bool,
    /// Whether statuses are left to another controller.
    pub trial: bool,
    /// Whether routes may lead to Services of type `ExternalName`.
    pub external_names: bool,
    /// `NAMESPACE/NAME` of the ConfigMap of ingress-nginx, if it must exist.
    pub nginx_config_map: Option<String>,
    /// `NAMESPACE/NAME` of the TLS Secret for Ingress hosts without their own.
    pub default_certificate: Option<String>,
    /// The file that keeps the objects for a start without the API server.
    pub copy: Option<PathBuf>,
    /// The labels that the pods of this installation have, and no others.
    pub pod_labels: BTreeMap<String, String>,
    /// The Services of Gateways.
    pub service: GatewayServiceConfig,
}

/// The settings of the Gateways' Services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GatewayServiceConfig {
    /// Their `type`.
    pub kind: String,
    /// Their `externalTrafficPolicy`.
    pub external_traffic_policy: String,
    /// Their `loadBalancerClass`.
    pub load_balancer_class: Option<String>,
    /// Their `loadBalancerSourceRanges`.
    pub source_ranges: Vec<IpNet>,
    /// Their annotations.
    pub annotations: BTreeMap<String, String>,
}

/// The isolation between namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TenancyConfig {
    /// Whether only the namespace with the oldest route for a host may use it.
    pub exclusive_hosts: bool,
    /// The hosts on which namespaces are not isolated from each other.
    pub shared_hosts: Vec<String>,
    /// The annotation and label keys that a Gateway may set on its Service.
    pub gateway_keys: Vec<String>,
}
