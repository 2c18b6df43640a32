//! Discovers peers through the Kubernetes Service in front of this replica, and uses them as gossip seeds. Runs for the life of
//! the replica.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use weir_cluster::ClusterHandle;
use weir_ratelimit_service::standalone::{PeerList, Problem, Standalone};
use weir_telemetry::problem::Problem::PeerServiceNotFound;

use super::peer_service::{self, PeerSearch};

/// The number of discovery calls made before the node starts. During the first rollout of Weir's image, most calls reach pods
/// that still run the old image.
const STARTUP_CALL_COUNT: usize = 16;
/// The number of discovery calls in each round after startup. These calls let replicas that started at the same time find each
/// other.
const CALLS_PER_ROUND: usize = 4;
/// The number and interval of the frequent rounds in the first minute. Replicas that start together enter the Service at
/// different times.
const EARLY_ROUND_COUNT_AND_INTERVAL: (usize, Duration) = (120, Duration::from_millis(500));
const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// The number of discovery rounds for which a gossip key mismatch with another replica stays reported. A single round may not
/// reach that replica.
const KEY_MISMATCH_REPORT_ROUNDS: u32 = 6;
/// The time after which a replica is reported as unreachable if it answers discovery calls but has not become a peer. Exceeds
/// the default drain delay.
const PEER_JOIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The time without a reply from the Service after which a replica without peers reports a problem. A pod usually becomes ready
/// sooner.
const SERVICE_SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the gossip addresses of the replicas behind the first candidate Service that belongs to this deployment.
pub(super) async fn initial_seeds(service: &Arc<Standalone>, search: Option<&PeerSearch>) -> Vec<SocketAddr> {
    let Some(search) = search else {
        return Vec::new();
    };
    let mut calls =
        peer_service::start_discovery_calls(service, search.candidate_services(), STARTUP_CALL_COUNT);
    while let Some(Ok((candidate, replies))) = calls.join_next().await {
        if search.is_own_deployment(&candidate, &replies, None) {
            return peer_addresses(&replies);
        }
    }
    Vec::new()
}

/// The Services that lead to this deployment.
struct PeerServices {
    search: PeerSearch,
    verified_addresses: Vec<String>,
    /// The time of the last accepted reply, or of the start.
    last_reply_at: Instant,
}

#[expect(
    clippy::disallowed_methods,
    reason = "a shell: silence is measured by the real clock"
)]
impl PeerServices {
    fn new(search: PeerSearch) -> Self {
        Self {
            search,
            verified_addresses: Vec::new(),
            last_reply_at: Instant::now(),
        }
    }

    /// Runs one discovery round and returns its replies. Searches for a Service while none is verified, and reports a problem
    /// if none is found in time.
    async fn poll(&mut self, service: &Arc<Standalone>, cluster: &ClusterHandle) -> Vec<PeerList> {
        let local = cluster.gossip_address();
        let candidates = match self.verified_addresses.is_empty() {
            true => self.search.candidates_with_reverse_dns(local.ip()).await,
            false => self.verified_addresses.clone(),
        };
        let mut accepted = Vec::new();
        let calls = peer_service::start_discovery_calls(service, &candidates, CALLS_PER_ROUND);
        for (candidate, replies) in calls.join_all().await {
            if self.verified_addresses.contains(&candidate) {
                accepted.extend(replies);
            } else if self.search.is_own_deployment(&candidate, &replies, Some(local)) {
                weir_telemetry::log::info!(service = candidate, "found the peer service");
                self.verified_addresses.push(candidate);
                accepted.extend(replies);
            }
        }
        let now = Instant::now();
        if !accepted.is_empty() {
            self.last_reply_at = now;
        }
        let is_silent = now - self.last_reply_at >= SERVICE_SEARCH_TIMEOUT;
        if is_silent {
            self.verified_addresses.clear();
        }
        let addresses = candidates.join(" or ");
        let why = match candidates.is_empty() {
            true => "no Service leads to its gRPC listener".to_owned(),
            false => format!("no replica of this deployment answers at {addresses}"),
        };
        let is_alone = is_silent && live_peers(cluster).is_empty();
        let problem = PeerServiceNotFound { why };
        service.problems.shared_problems().set_active(problem, is_alone);
        accepted
    }
}

pub(super) async fn update_seeds(
    service: Arc<Standalone>,
    cluster: Arc<ClusterHandle>,
    search: PeerSearch,
    seeds: watch::Sender<Vec<SocketAddr>>,
) {
    let mut services = PeerServices::new(search);
    let (mut rounds_to_report, mut unreachable_for) = (0, Duration::ZERO);
    for pause in std::iter::repeat_n(EARLY_ROUND_COUNT_AND_INTERVAL.1, EARLY_ROUND_COUNT_AND_INTERVAL.0)
        .chain(std::iter::repeat(ROUND_INTERVAL))
    {
        tokio::time::sleep(pause).await;
        let replies = services.poll(&service, &cluster).await;
        let name = services.verified_addresses.join(", ");
        let found = peer_addresses(&replies);
        seeds.send_if_modified(|seeds| std::mem::replace(seeds, found) != *seeds);
        // During a key rotation, live peers can encrypt with different keys.
        let (local, live) = (key_fingerprint(&cluster), live_peers(&cluster));
        let is_non_member = |reply: &&PeerList| {
            let address = reply.addresses().next();
            address.is_some_and(|address| !live.contains(&address) && address != cluster.gossip_address())
        };
        let non_members = || replies.iter().filter(is_non_member);
        unreachable_for = if non_members().any(|reply| reply.fingerprint == local) {
            (unreachable_for + pause).min(PEER_JOIN_TIMEOUT)
        } else {
            unreachable_for.saturating_sub(pause)
        };
        if unreachable_for == PEER_JOIN_TIMEOUT || unreachable_for.is_zero() {
            let detail = (!unreachable_for.is_zero()).then(|| format!("found through {name}"));
            service.problems.set(Problem::PeerUnreachable, detail);
        }
        match non_members().find(|reply| reply.fingerprint != local) {
            Some(_) => {
                rounds_to_report = KEY_MISMATCH_REPORT_ROUNDS;
                let detail = Some(format!("found through {name}"));
                service.problems.set(Problem::GossipKeyDiffers, detail);
            }
            None if rounds_to_report > 0 => rounds_to_report -= 1,
            None => service.problems.set(Problem::GossipKeyDiffers, None),
        }
    }
}

pub(super) fn peer_list(cluster: &ClusterHandle) -> PeerList {
    let peers = live_peers(cluster).into_iter();
    PeerList::new(cluster.gossip_address(), peers, key_fingerprint(cluster))
}

pub(super) fn live_peers(cluster: &ClusterHandle) -> Vec<SocketAddr> {
    let members = cluster.members().into_iter();
    let peers = members.filter(|member| member.is_staying_peer());
    peers.map(|member| member.address).collect()
}

fn key_fingerprint(cluster: &ClusterHandle) -> String {
    cluster.status().sealing_key.clone().unwrap_or_default()
}

fn peer_addresses(replies: &[PeerList]) -> Vec<SocketAddr> {
    let distinct: BTreeSet<_> = replies.iter().flat_map(PeerList::addresses).collect();
    distinct.into_iter().collect()
}
