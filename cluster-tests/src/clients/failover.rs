//! One client that sends requests to the ready nodes while nodes start and stop.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use hyper::StatusCode;
use tokio::sync::watch;

use super::keep_alive::Client;
use crate::http_client::fetch;
use crate::{DEADLINE, Node, Upstream, wait_until};

#[derive(Clone, Copy, Debug)]
struct NodeAddresses {
    proxy_address: SocketAddr,
    admin: SocketAddr,
}

impl NodeAddresses {
    fn new(node: &Node) -> Self {
        Self {
            proxy_address: node.proxy_address(),
            admin: node.admin_address(),
        }
    }
}

/// A client behind a load balancer that checks a node's readiness before each request. If the connection is closed, it
/// reconnects, to another node if necessary, as RFC 9112, 9.3.1 allows for a GET.
#[derive(Debug)]
pub struct FailoverClient {
    client: Client,
    nodes: Vec<NodeAddresses>,
    next_node: usize,
    /// The number of responses, by node ID and by whether the request was admitted.
    counts_by_node_and_admission: BTreeMap<(String, bool), u64>,
    /// The number of times that a node was not ready or its connection broke.
    failover_count: u64,
}

impl FailoverClient {
    /// Creates a client that is counted as `identity`, which must be the only client of `nodes`. The nodes need not all be
    /// running yet.
    #[must_use]
    pub fn new(identity: &str, nodes: &[Node]) -> Self {
        Self {
            client: Client::new(identity),
            nodes: nodes.iter().map(NodeAddresses::new).collect(),
            next_node: 0,
            counts_by_node_and_admission: BTreeMap::new(),
            failover_count: 0,
        }
    }

    /// Returns the number of responses, by node ID and by whether the request was admitted.
    #[must_use]
    pub fn counts_by_node_and_admission(&self) -> &BTreeMap<(String, bool), u64> {
        &self.counts_by_node_and_admission
    }

    /// Returns the number of times that a node was not ready or its connection broke.
    #[must_use]
    pub fn failover_count(&self) -> u64 {
        self.failover_count
    }

    /// Sends requests until `denying_nodes` nodes have each denied three requests. Pauses whenever the admitted count reaches
    /// `allowance`. After each request, waits until every ready node has counted it, and then publishes the admitted count to
    /// `replicated`.
    ///
    /// # Panics
    /// No node accepts a request, a response is neither 200 nor 429, or an admitted request got no response.
    pub async fn send_until_denied(
        &mut self,
        denying_nodes: usize,
        upstream: &Upstream,
        mut allowance: watch::Receiver<u64>,
        replicated: &watch::Sender<u64>,
    ) {
        let denials = |caller: &Self| {
            let denied = caller
                .counts_by_node_and_admission
                .iter()
                .filter(|((_, admitted), _)| !admitted);
            denied.filter(|(_, count)| **count >= 3).count()
        };
        while denials(self) < denying_nodes {
            let admitted = self.admitted_count();
            let more = allowance.wait_for(|allowed| *allowed > admitted).await;
            drop(more.expect("the sender outlives the calls"));
            self.send_one().await;
            assert_eq!(
                self.admitted_count(),
                upstream.request_count(self.client.identity()),
                "each was admitted once"
            );
            self.await_replication(self.admitted_count()).await;
            replicated.send_replace(self.admitted_count());
        }
    }

    /// Sends one request to the next ready node, which must respond with 200 or 429.
    async fn send_one(&mut self) {
        for _ in 0..self.nodes.len() * 2 {
            let node = self.nodes[self.next_node % self.nodes.len()];
            self.next_node += 1;
            if !is_ready(node.admin).await {
                self.failover_count += 1;
                continue;
            }
            match self.client.try_get(node.proxy_address).await {
                Ok(response) => {
                    let id = response.node_id().expect("nodes name themselves").to_owned();
                    let admitted = match response.status {
                        StatusCode::OK => true,
                        StatusCode::TOO_MANY_REQUESTS => false,
                        other => panic!("node {id} answered {other}"),
                    };
                    *self
                        .counts_by_node_and_admission
                        .entry((id, admitted))
                        .or_default() += 1;
                    return;
                }
                Err(_) => self.failover_count += 1,
            }
        }
        panic!("no node took the request");
    }

    /// Returns the number of admitted requests.
    #[must_use]
    pub fn admitted_count(&self) -> u64 {
        let admitted = self
            .counts_by_node_and_admission
            .iter()
            .filter(|((_, admitted), _)| *admitted);
        admitted.map(|(_, count)| count).sum()
    }

    async fn await_replication(&self, admitted: u64) {
        for node in &self.nodes {
            wait_until(
                "a node that takes requests knows them all",
                DEADLINE,
                async || {
                    if !is_ready(node.admin).await {
                        return Ok(());
                    }
                    // If the node stops between the two requests, the next poll detects it.
                    match fetch_total_hits(node.admin).await? {
                        total_hits if total_hits == admitted => Ok(()),
                        total_hits => Err(format!("{} knows {total_hits} of {admitted}", node.admin)),
                    }
                },
            )
            .await;
        }
    }
}

/// Returns whether the node with the admin API at `admin` is ready.
pub async fn is_ready(admin: SocketAddr) -> bool {
    let response = fetch(admin, "/readyz").await;
    response.is_ok_and(|response| response.status == StatusCode::OK)
}

/// Returns a node's total hits for its only client.
///
/// # Errors
/// The request to the admin API fails.
pub async fn fetch_total_hits(admin: SocketAddr) -> Result<u64, String> {
    let response = fetch(admin, "/v1/limits?limit=1").await;
    let body = response.map_err(|error| format!("{error:#}"))?.body;
    let limits: serde_json::Value = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
    Ok(limits["limits"][0]["total"].as_u64().unwrap_or(0))
}
