//! Queries the other nodes of a cluster, which know the names and denials of their own clients.

use std::net::SocketAddr;
use std::time::Duration;

use http::Method;
use tokio::task::JoinSet;
use weir_admin::views::{NodeState, NodeView, PeersView};
use weir_client::admin::AdminClient;

use crate::args::AdminNode;

/// The maximum number of peers to query, and the timeout for each. Both are small, because the responses are optional.
const QUERIED_PEERS_MAX: usize = 16;
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of [`query_live_peers`].
pub(super) struct PeerResponses<T> {
    /// The responses of the peers that replied in time.
    pub(super) responses: Vec<T>,
    /// The number of live peers.
    pub(super) live_peer_count: usize,
}

/// Sends a request to each live peer of `node` whose ID passes `is_needed`.
pub(super) async fn query_live_peers<T, F>(
    target: &AdminNode,
    node: &mut AdminClient,
    is_needed: impl Fn(&str) -> bool,
    request: impl Fn(AdminClient) -> F,
) -> anyhow::Result<PeerResponses<T>>
where
    T: Send + 'static,
    F: Future<Output = anyhow::Result<T>> + Send + 'static,
{
    let peers: PeersView = node.call(Method::GET, "/v1/peers", None::<()>).await?;
    let live = peers.peers.iter().filter(|peer| peer.state == NodeState::Live);
    let mut responses = JoinSet::new();
    let token = target.bearer_token()?;
    // With unencrypted gossip, an attacker could advertise an admin address to obtain the token.
    if token.is_none() || peers.this.gossip_key.is_some() {
        let needed = live.clone().filter(|peer| is_needed(&peer.node_id));
        for address in needed.filter_map(reachable_admin_address).take(QUERIED_PEERS_MAX) {
            let peer = AdminClient::new(&address, token.as_deref())?;
            responses.spawn(tokio::time::timeout(PEER_TIMEOUT, request(peer)));
        }
    }
    let outcomes = responses.join_all().await;
    Ok(PeerResponses {
        responses: outcomes.into_iter().flatten().flatten().collect(),
        live_peer_count: live.count(),
    })
}

/// Returns the admin address of `peer`. A wildcard IP is replaced by the peer's gossip IP.
fn reachable_admin_address(peer: &NodeView) -> Option<String> {
    let mut admin: SocketAddr = peer.admin_address.as_ref()?.parse().ok()?;
    if admin.ip().is_unspecified() {
        let gossip: SocketAddr = peer.gossip_address.as_ref()?.parse().ok()?;
        admin.set_ip(gossip.ip());
    }
    Some(admin.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_whose_admin_api_listens_everywhere_is_reached_where_it_gossips() {
        let mut peer = NodeView {
            node_id: "b".to_owned(),
            generation: 1,
            gossip_address: Some("10.0.0.7:7946".to_owned()),
            admin_address: Some("0.0.0.0:8001".to_owned()),
            listen_address: None,
            state: NodeState::Live,
            last_row_age_ms: None,
            clock_offset_ms: None,
            config_digest: None,
            config_matches: true,
            version: None,
            mode: None,
        };
        assert_eq!(reachable_admin_address(&peer).as_deref(), Some("10.0.0.7:8001"));
        peer.admin_address = Some("127.0.0.1:8011".to_owned());
        assert_eq!(reachable_admin_address(&peer).as_deref(), Some("127.0.0.1:8011"));
    }
}
