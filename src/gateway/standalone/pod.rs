//! The identity of this Kubernetes pod, and the Services that may select it, without access to the API server. Does no I/O.

use std::collections::BTreeMap;

/// The maximum number of Services to call. A namespace has a few with matching names, and each call opens a connection.
const SERVICE_CANDIDATES_MAX: usize = 8;
/// The maximum length of a generated pod name. Kubernetes truncates a longer one before its random suffix.
const NAME_BYTES_MAX: usize = 63;
/// The characters of a generated name suffix (`k8s.io/apimachinery/pkg/util/rand`).
const NAME_SUFFIX_ALPHABET: &str = "bcdfghjklmnpqrstvwxz2456789";
/// The characters of a pod template hash: decimal digits, mapped into `NAME_SUFFIX_ALPHABET`.
const HASH_ALPHABET: &str = "456789bcdf";

/// The namespace, workload and environment of this pod. The default represents a process outside Kubernetes.
#[derive(Debug, Default)]
pub(super) struct Pod {
    pub(super) namespace: Option<String>,
    /// The name of the Deployment, StatefulSet or DaemonSet, if the host name shows it.
    pub(super) workload: Option<String>,
    /// The environment, in which the kubelet lists the ClusterIP Services of the namespace ("service links").
    environment: BTreeMap<String, String>,
}

impl Pod {
    /// Derives the pod's identity. `resolv_conf` and `hosts` are the contents of the files in `/etc`.
    pub(super) fn new(
        host_name: &str,
        resolv_conf: &str,
        hosts: &str,
        variables: BTreeMap<String, String>,
    ) -> Self {
        let search = resolv_conf.lines().find_map(|line| line.strip_prefix("search"));
        let first_domain = search.and_then(|domains| domains.split_whitespace().next());
        let Some((namespace, _)) = first_domain.and_then(|domain| domain.split_once(".svc.")) else {
            return Self::default();
        };
        // A pod on the host network has the host name of its Kubernetes node.
        let has_host_network = hosts.starts_with("# Kubernetes-managed hosts file (host network)");
        let pod_name = host_name.trim().split('.').next().filter(|_| !has_host_network);
        Self {
            namespace: Some(namespace.to_owned()),
            workload: pod_name.and_then(parse_workload_name).map(str::to_owned),
            environment: variables,
        }
    }

    /// Returns `name` with the namespace, if there is one.
    pub(super) fn qualified_name(&self, name: &str) -> String {
        match &self.namespace {
            Some(namespace) => format!("{name}.{namespace}"),
            None => name.to_owned(),
        }
    }

    /// Returns an ID that is unique to this pod's workload, or an empty string if the workload is unknown.
    pub(super) fn workload_id(&self) -> String {
        let id = self.workload.as_ref().map(|name| self.qualified_name(name));
        id.unwrap_or_default()
    }

    /// Returns the `HOST:PORT` of each Service that may lead to `grpc_port` of this pod, the likeliest first.
    pub(super) fn candidate_services(&self, conventional: &str, grpc_port: u16) -> Vec<String> {
        let workload = self.workload.as_deref();
        let linked = self.environment.keys().filter_map(|variable| {
            let name = variable.strip_suffix("_SERVICE_HOST")?;
            Some(name.to_ascii_lowercase().replace('_', "-"))
        });
        let (prefixed, others): (Vec<_>, Vec<_>) =
            linked.partition(|name| workload.is_some_and(|workload| name.starts_with(workload)));
        let similar = others.iter().filter(|name| name.contains("limit"));
        let linked = prefixed.iter().chain(similar).map(String::as_str);
        let names = workload.into_iter().chain([conventional]).chain(linked);
        let mut candidates = Vec::new();
        for address in names.filter_map(|name| self.service_address(name, grpc_port)) {
            if candidates.len() < SERVICE_CANDIDATES_MAX && !candidates.contains(&address) {
                candidates.push(address);
            }
        }
        candidates
    }

    /// Returns the `HOST:PORT` of each Service in `names`, the reverse DNS names of this pod's address.
    pub(super) fn services_from_dns(&self, names: &[String], grpc_port: u16) -> Vec<String> {
        let service = |name: &String| match name.split('.').collect::<Vec<_>>()[..] {
            [_endpoint, service, namespace, "svc", ..] if Some(namespace) == self.namespace.as_deref() => {
                self.service_address(service, grpc_port)
            }
            _ => None,
        };
        let services = names.iter().filter_map(service);
        services.take(SERVICE_CANDIDATES_MAX).collect()
    }

    /// Returns whether the environment lists `service`.
    pub(super) fn has_service_link(&self, service: &str) -> bool {
        let variable = format!("{}_SERVICE_HOST", service_link_prefix(service));
        self.environment.contains_key(&variable)
    }

    /// Returns the address of `service` for rate limit calls. Returns `None` if the Service's environment variables show that
    /// it has no suitable port.
    pub(super) fn service_address(&self, service: &str, grpc_port: u16) -> Option<String> {
        let prefix = service_link_prefix(service);
        let port_variable = format!("{prefix}_PORT_{grpc_port}_TCP");
        let has_port = self.environment.contains_key(&port_variable);
        if has_port || !self.has_service_link(service) {
            return Some(format!("{service}:{grpc_port}"));
        }
        // Use a port named `grpc` only if the Service name contains "limit". In other Services, that port may belong to an
        // application that runs this container as a sidecar.
        let named = format!("{prefix}_SERVICE_PORT_GRPC");
        let mut variables = self.environment.iter();
        let (_, port) = variables.find(|(name, _)| name.starts_with(&named))?;
        service.contains("limit").then(|| format!("{service}:{port}"))
    }
}

fn service_link_prefix(service: &str) -> String {
    service.to_ascii_uppercase().replace('-', "_")
}

/// Parses `NAME-HASH-SUFFIX` of a Deployment, `NAME-SUFFIX` of a DaemonSet and `NAME-ORDINAL` of a StatefulSet.
fn parse_workload_name(pod_name: &str) -> Option<&str> {
    let is_in = |text: &str, alphabet: &str| text.chars().all(|character| alphabet.contains(character));
    let (owner, suffix) = pod_name.rsplit_once('-')?;
    if suffix.len() != 5 || !is_in(suffix, NAME_SUFFIX_ALPHABET) {
        return suffix.parse::<u16>().ok().map(|_| owner);
    }
    match owner.rsplit_once('-') {
        Some((name, hash)) if (6..=10).contains(&hash.len()) && is_in(hash, HASH_ALPHABET) => Some(name),
        // Different workloads can have the same truncated name.
        _ => (pod_name.len() < NAME_BYTES_MAX).then_some(owner),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const RESOLV_CONF: &str = "nameserver 10.96.0.10\nsearch edge.svc.cluster.local svc.cluster.local\n";

    /// A pod in the namespace `edge`. Each of `services` has a name, a port name and a port.
    pub(in crate::standalone) fn build_pod(name: &str, services: &[(&str, &str, u16)]) -> Pod {
        let links = services.iter().flat_map(|(service, port_name, port)| {
            let (service, port_name) = (service_link_prefix(service), service_link_prefix(port_name));
            [
                (format!("{service}_SERVICE_HOST"), "10.96.0.2".to_owned()),
                (format!("{service}_SERVICE_PORT_{port_name}"), port.to_string()),
                (
                    format!("{service}_PORT_{port}_TCP"),
                    format!("tcp://10.96.0.2:{port}"),
                ),
            ]
        });
        Pod::new(name, RESOLV_CONF, "", links.collect())
    }

    #[test]
    fn the_workload_comes_from_an_unambiguous_pod_name() {
        let truncated = format!("{}-x7k2p", "n".repeat(57));
        for (name, expected) in [
            ("demo-ratelimit-7d9c6b5f48-x7k2p\n", "demo-ratelimit.edge"),
            ("limits-v2-x7k2p", "limits-v2.edge"),
            ("limits-12.limits.edge.svc.cluster.local", "limits.edge"),
            ("ratelimit", ""),
            ("ratelimit-local", ""),
            (&truncated, ""),
        ] {
            assert_eq!(build_pod(name, &[]).workload_id(), expected, "{name}");
        }
        let host_network = "# Kubernetes-managed hosts file (host network).\n";
        for (resolv_conf, hosts) in [(RESOLV_CONF, host_network), ("search example.com\n", "")] {
            assert_eq!(
                Pod::new("node-1", resolv_conf, hosts, BTreeMap::new()).workload,
                None
            );
        }
    }

    #[test]
    fn only_services_with_a_related_name_and_a_matching_port_are_candidates() {
        let services = [
            ("rls", "grpc", 9000),
            ("rls-svc", "any", 8081),
            ("rls-redis", "redis", 6379),
            ("limiter", "grpc-port", 81),
            ("shop", "grpc", 8081),
        ];
        assert_eq!(
            build_pod("rls-0", &services).candidate_services("ratelimit", 8081),
            ["ratelimit:8081", "rls-svc:8081", "limiter:81"]
        );
        assert_eq!(
            build_pod("rls-0", &[]).candidate_services("ratelimit", 81),
            ["rls:81", "ratelimit:81"]
        );
        assert_eq!(
            Pod::default().candidate_services("ratelimit", 81),
            ["ratelimit:81"]
        );
        let names: Vec<_> = (0..20).map(|number| format!("limit-{number}")).collect();
        let many: Vec<_> = names.iter().map(|name| (name.as_str(), "grpc", 81)).collect();
        let candidates = build_pod("rls-0", &many).candidate_services("ratelimit", 81);
        assert_eq!(
            (candidates.len(), candidates[0].as_str()),
            (SERVICE_CANDIDATES_MAX, "rls:81")
        );
    }

    #[test]
    fn reverse_names_yield_the_services_of_the_own_namespace() {
        let names = [
            "10-244-1-5.quota.edge.svc.cluster.local.",
            "10-244-1-5.metrics.edge.svc.cluster.local.",
            "10-244-1-5.quota.other.svc.cluster.local.",
            "ip-10-244-1-5.ec2.internal.",
        ];
        let pod = build_pod("rls-0", &[("metrics", "http", 9090)]);
        assert_eq!(
            pod.services_from_dns(&names.map(str::to_owned), 8081),
            ["quota:8081"]
        );
    }
}
