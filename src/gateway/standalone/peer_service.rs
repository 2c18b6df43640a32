//! Finds the Service in front of this replica.
//!
//! Each candidate Service is verified first: one of its replies must come from this replica or from a pod of the same workload.
//! Only then are its replies used as gossip seeds, so a replica never joins another deployment.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;
use weir_io::resolver::{NameServers, look_up_names};
use weir_ratelimit_service::standalone::{PeerList, Standalone};

use super::pod::Pod;

/// The timeout of a DNS lookup. Cluster DNS responds in milliseconds, and a lookup delays the start.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The Services at which to look for peers. The default has none.
#[derive(Debug, Default)]
pub(super) struct PeerSearch {
    /// The Service addresses to try, each as `HOST:PORT`.
    candidate_services: Vec<String>,
    /// Whether the candidates are accepted without verification.
    skips_verification: bool,
    /// The candidate Service whose replies are accepted even if they name no workload. Replicas of version 0.3.0 send such
    /// replies.
    default_service: Option<String>,
    /// Whether this pod may be behind the Service with the conventional (default) name. If so, its peers may run version 0.3.0.
    may_use_default_service: bool,
    /// The pod and its gRPC port, for a search in reverse DNS.
    pod: Option<(Arc<Pod>, u16)>,
}

impl PeerSearch {
    /// Returns a search that uses only `address`, without verification.
    pub(super) fn with_fixed_address(address: String) -> Self {
        Self {
            candidate_services: vec![address],
            skips_verification: true,
            ..Self::default()
        }
    }

    /// Creates a peer search whose candidates are the Service named `conventional` and the Services derived from the name and
    /// environment of `pod`.
    pub(super) async fn from_pod(pod: &Arc<Pod>, conventional: &str, grpc_port: u16) -> Self {
        let exists = async |name: &str| {
            pod.service_address(name, grpc_port).is_some()
                && (pod.has_service_link(name) || !resolve(name).await.is_empty())
        };
        let may_be_conventional = match pod.workload.as_deref() {
            Some(workload) => {
                workload == conventional || (exists(conventional).await && !exists(workload).await)
            }
            // With Docker Compose or a headless Service, the name resolves to this replica's address even before the replica
            // serves calls.
            None if resolve(conventional).await.into_iter().any(is_local) => {
                return Self::with_fixed_address(format!("{conventional}:{grpc_port}"));
            }
            None => false,
        };
        let has_same_name = pod.workload.as_deref() == Some(conventional);
        let conventional_address = pod.service_address(conventional, grpc_port);
        Self {
            candidate_services: pod.candidate_services(conventional, grpc_port),
            skips_verification: false,
            default_service: conventional_address.filter(|_| has_same_name),
            may_use_default_service: may_be_conventional,
            pod: Some((Arc::clone(pod), grpc_port)),
        }
    }

    /// Returns this pod's workload name, unless the pod may be behind the Service with the conventional name.
    pub(super) fn custom_workload_name(&self) -> Option<&str> {
        let (pod, _) = self.pod.as_ref().filter(|_| !self.may_use_default_service)?;
        pod.workload.as_deref()
    }

    pub(super) fn candidate_services(&self) -> &[String] {
        &self.candidate_services
    }

    /// Returns the candidate Services, plus the Services that reverse DNS lists for the `local` address. Reverse DNS has
    /// entries only for ready pods.
    pub(super) async fn candidates_with_reverse_dns(&self, local: IpAddr) -> Vec<String> {
        let mut candidates = self.candidate_services.clone();
        if let Some((pod, grpc_port)) = self.pod.as_ref().filter(|(pod, _)| pod.namespace.is_some()) {
            let resolver = NameServers::new(&[], None).resolver();
            if let Ok(Ok(names)) = timeout(LOOKUP_TIMEOUT, look_up_names(&resolver, local)).await {
                candidates.extend(pod.services_from_dns(&names, *grpc_port));
            }
        }
        candidates.sort_unstable();
        candidates.dedup();
        candidates
    }

    /// Returns whether `replies` show that `candidate` leads to this deployment. `local` is this replica's gossip address.
    pub(super) fn is_own_deployment(
        &self,
        candidate: &str,
        replies: &[PeerList],
        local: Option<SocketAddr>,
    ) -> bool {
        let workload = self.pod.as_ref().map(|(pod, _)| pod.workload_id());
        let is_related = |reply: &PeerList| match reply.kubernetes_workload() {
            "" => self.default_service.as_deref() == Some(candidate),
            other => workload.as_deref() == Some(other),
        };
        let is_self = |reply: &PeerList| local.is_some() && reply.addresses().next() == local;
        let is_accepted = |reply: &PeerList| self.skips_verification || is_self(reply) || is_related(reply);
        replies.iter().any(is_accepted)
    }
}

/// Starts `calls` discovery calls to each of `candidates`.
pub(super) fn start_discovery_calls(
    service: &Arc<Standalone>,
    candidates: &[String],
    calls: usize,
) -> JoinSet<(String, Vec<PeerList>)> {
    let call_one = |candidate: &String| {
        let (service, candidate) = (Arc::clone(service), candidate.clone());
        async move {
            let replies = service.list_peers(&candidate, calls).await;
            (candidate, replies)
        }
    };
    candidates.iter().map(call_one).collect()
}

async fn resolve(name: &str) -> Vec<IpAddr> {
    match timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0))).await {
        Ok(Ok(addresses)) => addresses.map(|address| address.ip()).collect(),
        _ => Vec::new(),
    }
}

fn is_local(ip: IpAddr) -> bool {
    weir_io::sockets::check_ip_is_local(ip).is_ok()
}

#[cfg(test)]
mod tests {
    use super::super::pod::tests::build_pod;
    use super::*;

    const RATELIMIT_AND_LOCAL_SERVICES: [(&str, &str, u16); 2] =
        [("ratelimit", "grpc", 8081), ("local", "grpc", 8081)];

    async fn build_peer_search(pod_name: &str, services: &[(&str, &str, u16)]) -> PeerSearch {
        PeerSearch::from_pod(&Arc::new(build_pod(pod_name, services)), "ratelimit", 8081).await
    }

    fn build_peer_list(address: &str, workload: &str) -> PeerList {
        PeerList::new(address.parse().unwrap(), std::iter::empty(), String::new())
            .with_kubernetes_workload(workload.to_owned())
    }

    #[tokio::test]
    async fn a_service_is_accepted_only_if_it_leads_to_this_replica_or_its_workload() {
        let (search, local) = (
            build_peer_search("local-0", &RATELIMIT_AND_LOCAL_SERVICES).await,
            "10.0.0.1:7946",
        );
        assert_eq!(search.custom_workload_name(), Some("local"));
        let accepts =
            |replies: &[PeerList]| search.is_own_deployment("ratelimit:8081", replies, local.parse().ok());
        for workload in ["ratelimit.edge", "local.other", ""] {
            let other = build_peer_list("10.0.0.2:7946", workload);
            assert!(!accepts(std::slice::from_ref(&other)), "{workload}");
            assert!(accepts(&[other.clone(), build_peer_list(local, "")]));
            assert!(accepts(&[other, build_peer_list("10.0.0.3:7946", "local.edge")]));
        }
        let given = PeerSearch::with_fixed_address("any:1".to_owned());
        assert!(
            given.is_own_deployment("any:1", &[build_peer_list(local, "")], None)
                && !given.is_own_deployment("any:1", &[], None)
        );
    }

    #[tokio::test]
    async fn only_the_workload_with_the_conventional_name_accepts_replicas_of_the_previous_release_unverified()
     {
        let previous = [build_peer_list("10.0.0.2:7946", "")];
        let without_grpc = [RATELIMIT_AND_LOCAL_SERVICES[0], ("local", "metrics", 9090)];
        for (pod_name, services, is_accepted) in [
            ("ratelimit-0", RATELIMIT_AND_LOCAL_SERVICES, true),
            ("local-0", without_grpc, false),
        ] {
            let search = build_peer_search(pod_name, &services).await;
            // Both pods keep the default cluster ID, so that they can join replicas of the previous version.
            assert_eq!(search.custom_workload_name(), None);
            assert_eq!(
                search.is_own_deployment("ratelimit:8081", &previous, None),
                is_accepted
            );
            assert!(!search.is_own_deployment("limiter:8081", &previous, None));
        }
    }
}
