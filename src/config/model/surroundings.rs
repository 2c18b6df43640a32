//! Facts about the host that provide defaults.

use std::net::IpAddr;

/// What a node knows of where it runs, read by the shell; defaults follow from it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostInfo {
    /// `POD_NAME` of the Kubernetes downward API: the node id unless one is given.
    pub pod_name: Option<String>,
    /// `POD_IP`: advertised when gossip listens on every address.
    pub pod_ip: Option<IpAddr>,
    /// Name of the host: the node id when nothing else gives one.
    pub host_name: Option<String>,
    /// Processors available: one worker each.
    pub processors: Option<usize>,
    /// Somebody says where the servers of `service:` targets are, as who watches Kubernetes does.
    pub services: bool,
}
