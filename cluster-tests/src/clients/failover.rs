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
    listen: SocketAddr,
    admin: SocketAddr,
}

impl NodeAddresses {
    fn new(node: &Node) -> Self {
        Self {
            listen: node.listen(),
            admin: node.admin(),
        }
    }
}

/// One client behind a balancer that asks a node whether it is ready before each request. Where the
/// connection has gone it reconnects, elsewhere if need be, as RFC 9112, 9.3.1 lets it with a GET.
#[derive(Debug)]
pub struct FailoverClient {
    client: Client,
    nodes: Vec<NodeAddresses>,
    next_node: usize,
    /// By node and whether it was admitted.
    responses: BTreeMap<(String, bool), u64>,
    /// How often a node was not ready or its connection broke.
    failovers: u64,
}

impl FailoverClient {
    /// A client that is counted as `identity`, the only one that the limits of `nodes` know. Not all of them have to
    /// run yet.
    #[must_use]
    pub fn new(identity: &str, nodes: &[Node]) -> Self {
        Self {
            client: Client::new(identity),
            nodes: nodes.iter().map(NodeAddresses::new).collect(),
            next_node: 0,
            responses: BTreeMap::new(),
            failovers: 0,
        }
    }

    /// How many requests each node answered, by whether it admitted them.
    #[must_use]
    pub fn responses(&self) -> &BTreeMap<(String, bool), u64> {
        &self.responses
    }

    /// How often a node was not ready or its connection broke.
    #[must_use]
    pub fn failovers(&self) -> u64 {
        self.failovers
    }

    /// Calls as long as less than the allowance was admitted, until so many nodes have denied three times.
    /// Every node that takes requests gets the time to hear of each before the next one; `known` says how many they
    /// know.
    ///
    /// # Panics
    /// Nobody takes a request, some answer is neither 200 nor 429, or a request was admitted that was not answered.
    pub async fn call_until_denied(
        &mut self,
        denying_nodes: usize,
        upstream: &Upstream,
        mut allowance: watch::Receiver<u64>,
        replicated: &watch::Sender<u64>,
    ) {
        let denials = |caller: &Self| {
            let denied = caller.responses.iter().filter(|((_, admitted), _)| !admitted);
            denied.filter(|(_, count)| **count >= 3).count()
        };
        while denials(self) < denying_nodes {
            let admitted = self.admitted();
            let more = allowance.wait_for(|allowed| *allowed > admitted).await;
            drop(more.expect("the sender outlives the calls"));
            self.call().await;
            assert_eq!(
                self.admitted(),
                upstream.count(self.client.identity()),
                "each was admitted once"
            );
            self.await_replication(self.admitted()).await;
            replicated.send_replace(self.admitted());
        }
    }

    /// One request, answered with 200 or 429 by a node that is ready.
    async fn call(&mut self) {
        for _ in 0..self.nodes.len() * 2 {
            let node = self.nodes[self.next_node % self.nodes.len()];
            self.next_node += 1;
            if !is_ready(node.admin).await {
                self.failovers += 1;
                continue;
            }
            match self.client.try_get(node.listen).await {
                Ok(response) => {
                    let id = response.node().expect("nodes name themselves").to_owned();
                    let admitted = match response.status {
                        StatusCode::OK => true,
                        StatusCode::TOO_MANY_REQUESTS => false,
                        other => panic!("node {id} answered {other}"),
                    };
                    *self.responses.entry((id, admitted)).or_default() += 1;
                    return;
                }
                Err(_) => self.failovers += 1,
            }
        }
        panic!("no node took the request");
    }

    /// How many were admitted.
    #[must_use]
    pub fn admitted(&self) -> u64 {
        let admitted = self.responses.iter().filter(|((_, admitted), _)| *admitted);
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
                    // Gone between two questions: the next look will tell.
                    match total_hits(node.admin).await? {
                        total_hits if total_hits == admitted => Ok(()),
                        total_hits => Err(format!("{} knows {total_hits} of {admitted}", node.admin)),
                    }
                },
            )
            .await;
        }
    }
}

/// Whether the node whose admin API is at `admin` takes requests.
pub async fn is_ready(admin: SocketAddr) -> bool {
    let response = fetch(admin, "/readyz").await;
    response.is_ok_and(|response| response.status == StatusCode::OK)
}

/// The hits of the only client that a node knows of.
///
/// # Errors
/// Its admin API does not answer.
pub async fn total_hits(admin: SocketAddr) -> Result<u64, String> {
    let response = fetch(admin, "/v1/limits?limit=1").await;
    let body = response.map_err(|error| format!("{error:#}"))?.body;
    let limits: serde_json::Value = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
    Ok(limits["limits"][0]["total"].as_u64().unwrap_or(0))
}
