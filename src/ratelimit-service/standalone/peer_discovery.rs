//! Peer discovery through the Service in front of the replicas.
//!
//! A ClusterIP Service hides the pods' addresses, but each new connection reaches one of the ready pods. That pod
//! returns the gossip addresses that it knows. envoyproxy/ratelimit answers UNIMPLEMENTED and is skipped.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::uri::PathAndQuery;
use prost::Message;
use tokio::task::JoinSet;
use tokio_rustls::rustls::ClientConfig;
use weir_telemetry::log::debug;

use super::environment::HostPort;
use super::grpc_client;
use super::state::Standalone;
use crate::api::grpc::SMALL_MESSAGE_BYTES_MAX;
use crate::protocol::protobuf::BytesCodec;

pub(crate) const LIST_PEERS_PATH: &str = "/weir.ratelimit.v1.Peers/List";
/// The timeout for DNS resolution, and separately for each discovery call. It allows for a lost packet and a throttled CPU,
/// because a starting replica that times out serves requests without the cluster's counts.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The maximum number of addresses in a reply. One live peer is enough to join.
const ADDRESSES_MAX: usize = 64;

/// A replica's reply to a peer discovery call.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct PeerList {
    /// The gossip address of the replica, then those of its live peers.
    #[prost(string, repeated, tag = "1")]
    addresses: Vec<String>,
    /// A fingerprint of the gossip key, equal on replicas that use the same key. It reveals nothing about the key.
    #[prost(string, tag = "2")]
    pub fingerprint: String,
    /// The Kubernetes workload of the replica, with its namespace. Empty if it is unknown.
    #[prost(string, tag = "3")]
    kubernetes_workload: String,
}

/// The state of the cluster node behind the service.
pub trait Replica: Send + Sync {
    /// Returns whether the node has its peers' counts and is not shutting down.
    fn is_ready(&self) -> bool;
    /// Returns the number of live peers.
    fn live_peers(&self) -> usize;
    /// Returns the reply to a discovery call.
    fn peers(&self) -> PeerList;
    /// Returns the codes of the node's problems.
    fn problem_codes(&self) -> Vec<&'static str> {
        Vec::new()
    }
}

impl PeerList {
    /// Creates a list of the `local` gossip address and those of its `peers`.
    #[must_use]
    pub fn new(local: SocketAddr, peers: impl Iterator<Item = SocketAddr>, fingerprint: String) -> Self {
        let addresses = std::iter::once(local).chain(peers).take(ADDRESSES_MAX);
        Self {
            addresses: addresses.map(|address| address.to_string()).collect(),
            fingerprint,
            kubernetes_workload: String::new(),
        }
    }

    /// Sets the Kubernetes workload of the replica.
    #[doc(hidden)]
    #[must_use]
    pub fn with_kubernetes_workload(mut self, workload: String) -> Self {
        self.kubernetes_workload = workload;
        self
    }

    /// Returns the workload of the replica, or an empty string.
    #[doc(hidden)]
    #[must_use]
    pub fn kubernetes_workload(&self) -> &str {
        &self.kubernetes_workload
    }

    /// Returns the gossip addresses, the replica's own first.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let addresses = self.addresses.iter().take(ADDRESSES_MAX);
        addresses.filter_map(|address| address.parse().ok())
    }
}

impl Standalone {
    /// Calls `service` (`HOST:PORT`) over `calls` new connections, and returns the replies.
    pub async fn list_peers(&self, service: &str, calls: usize) -> Vec<PeerList> {
        let Ok(service) = service.parse::<HostPort>() else {
            return Vec::new();
        };
        let addresses: Vec<_> =
            match tokio::time::timeout(TIMEOUT, tokio::net::lookup_host(service.as_tuple())).await {
                Ok(Ok(addresses)) => addresses.collect(),
                _ => {
                    debug!(%service, "failed to resolve the peer service");
                    return Vec::new();
                }
            };
        let tls = self.tls.as_ref().map(|tls| tls.replica_client_config());
        // Start at a random address, so that repeated rounds reach all addresses even if there are more than `calls`.
        let first = rand::random_range(0..addresses.len().max(1));
        let mut pending = JoinSet::new();
        for address in addresses.into_iter().cycle().skip(first).take(calls) {
            let reply = fetch_peer_list(address, service.clone(), tls.clone());
            pending.spawn(tokio::time::timeout(TIMEOUT, reply));
        }
        let replies = pending.join_all().await.into_iter().flatten();
        let log = |error: &_| debug!(%service, %error, "peer discovery call failed");
        replies.filter_map(|reply| reply.inspect_err(log).ok()).collect()
    }
}

async fn fetch_peer_list(
    address: SocketAddr,
    service: HostPort,
    tls: Option<Arc<ClientConfig>>,
) -> Result<PeerList, Box<dyn Error + Send + Sync>> {
    let socket = tokio::net::TcpStream::connect(address).await?;
    let tls = tls.map(|config| (config, service.host.as_str()));
    let client = grpc_client::connect(socket, &service, tls).await?;
    let mut client = client.max_decoding_message_size(SMALL_MESSAGE_BYTES_MAX);
    let request = tonic::Request::new(Bytes::new());
    let reply = client.unary(request, PathAndQuery::from_static(LIST_PEERS_PATH), BytesCodec);
    Ok(PeerList::decode(reply.await?.into_inner())?)
}
