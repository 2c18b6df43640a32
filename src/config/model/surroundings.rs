//! Facts about the host that provide defaults.

use std::net::IpAddr;

/// Information about the host that a node runs on. The caller supplies it, and defaults are derived from it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostInfo {
    /// `POD_NAME` from the Kubernetes downward API, which is the default node ID.
    pub pod_name: Option<String>,
    /// `POD_IP`, which is advertised if gossip listens on a wildcard address.
    pub pod_ip: Option<IpAddr>,
    /// The host name, which is the node ID if nothing else provides one.
    pub host_name: Option<String>,
    /// The number of available processors. Each gets one worker.
    pub processors: Option<usize>,
    /// Whether `service:` targets can be resolved, for example by the Kubernetes controller.
    pub services: bool,
}
