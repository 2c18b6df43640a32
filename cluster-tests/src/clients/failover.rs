//! One client that sends requests to the ready nodes while nodes start and stop.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use hyper::StatusCode;
use tokio::sync::watch;

use super::keep_alive::Client;
use crate::http_client::fetch;
use crate::{DEADLINE, Node, Upstream, wait_until};

#[derive(Clone, Copy, Debug)]
struct Address {
    listen: SocketAddr,
    admin: SocketAddr,
}

impl Address {
    fn of(node: &Node) -> Self {
        Self {
            listen: node.listen(),
            admin: node.admin(),
        }
    }
}

/// One client behind a balancer that asks a node whether it is ready before each request. Where the
/// connection has gone it reconnects, elsewhere if need be, as RFC 9112, 9.3.1 lets it with a GET.
#[derive(Debug)]
pub struct Caller {
    client: Client,
    nodes: Vec<Address>,
    turn: usize,
    /// By node and whether it was admitted.
    answers: BTreeMap<(String, bool), u64>,
    /// How often a node was not ready or its connection broke.
    turned_away: u64,
}

impl Caller {
    /// A client that is counted as `identity`, the only one that the limits of `nodes` know. Not all of them have to
    /// run yet.
    #[must_use]
    pub fn new(identity: &str, nodes: &[Node]) -> Self {
        Self {
            client: Client::new(identity),
            nodes: nodes.iter().map(Address::of).collect(),
            turn: 0,
            answers: BTreeMap::new(),
            turned_away: 0,
        }
    }

    /// How many requests each node answered, by whether it admitted them.
    #[must_use]
    pub fn answers(&self) -> &BTreeMap<(String, bool), u64> {
        &self.answers
    }

    /// How often a node was not ready or its connection broke.
    #[must_use]
    pub fn turned_away(&self) -> u64 {
        self.turned_away
    }

    /// Calls as long as less than the allowance was admitted, until so many nodes have denied three times.
    /// Every node that takes requests gets the time to hear of each before the next one; `known` says how many they
    /// know.
    ///
    /// # Panics
    /// Nobody takes a request, some answer is neither 200 nor 429, or a request was admitted that was not answered.
    pub async fn call_until_denied(
        &mut self,
        denying: usize,
        upstream: &Upstream,
        mut allowance: watch::Receiver<u64>,
        known: &watch::Sender<u64>,
    ) {
        let denials = |caller: &Self| {
            let denied = caller.answers.iter().filter(|((_, admitted), _)| !admitted);
            denied.filter(|(_, count)| **count >= 3).count()
        };
        while denials(self) < denying {
            let admitted = self.admitted();
            let more = allowance.wait_for(|allowed| *allowed > admitted).await;
            drop(more.expect("the sender outlives the calls"));
            self.call().await;
            assert_eq!(
                self.admitted(),
                upstream.count(self.client.identity()),
                "each was admitted once"
            );
            self.all_know(self.admitted()).await;
            known.send_replace(self.admitted());
        }
    }

    /// One request, answered with 200 or 429 by a node that is ready.
    async fn call(&mut self) {
        for _ in 0..self.nodes.len() * 2 {
            let node = self.nodes[self.turn % self.nodes.len()];
            self.turn += 1;
            if !is_ready(node.admin).await {
                self.turned_away += 1;
                continue;
            }
            match self.client.try_get(node.listen).await {
                Ok(answer) => {
                    let id = answer.node().expect("nodes name themselves").to_owned();
                    let admitted = match answer.status {
                        StatusCode::OK => true,
                        StatusCode::TOO_MANY_REQUESTS => false,
                        other => panic!("node {id} answered {other}"),
                    };
                    *self.answers.entry((id, admitted)).or_default() += 1;
                    return;
                }
                Err(_) => self.turned_away += 1,
            }
        }
        panic!("no node took the request");
    }

    /// How many were admitted.
    #[must_use]
    pub fn admitted(&self) -> u64 {
        let admitted = self.answers.iter().filter(|((_, admitted), _)| *admitted);
        admitted.map(|(_, count)| count).sum()
    }

    async fn all_know(&self, admitted: u64) {
        for node in &self.nodes {
            wait_until(
                "a node that takes requests knows them all",
                DEADLINE,
                async || {
                    if !is_ready(node.admin).await {
                        return Ok(());
                    }
                    // Gone between two questions: the next look will tell.
                    match total(node.admin).await? {
                        total if total == admitted => Ok(()),
                        total => Err(format!("{} knows {total} of {admitted}", node.admin)),
                    }
                },
            )
            .await;
        }
    }
}

/// Whether the node whose admin API is at `admin` takes requests.
pub async fn is_ready(admin: SocketAddr) -> bool {
    let answer = fetch(admin, "/readyz").await;
    answer.is_ok_and(|answer| answer.status == StatusCode::OK)
}

/// The hits of the only client that a node knows of.
///
/// # Errors
/// Its admin API does not answer.
pub async fn total(admin: SocketAddr) -> Result<u64, String> {
    let answer = fetch(admin, "/v1/limits?limit=1").await;
    let body = answer.map_err(|error| format!("{error:#}"))?.body;
    let limits: serde_json::Value = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
    Ok(limits["limits"][0]["total"].as_u64().unwrap_or(0))
}
