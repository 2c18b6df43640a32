//! Requests that arrive on many nodes at the same moment, and floods of many clients.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use hyper::StatusCode;
use tokio::task::JoinSet;

use super::keep_alive::Client;
use crate::http_client::HttpResponse;

/// Connections that are opened in advance, so that a burst costs no handshakes.
#[derive(Debug)]
pub struct Burst {
    connections: Vec<(Client, SocketAddr)>,
}

impl Burst {
    /// Opens the given number of `connections`, round robin over `nodes`.
    ///
    /// # Panics
    /// A node does not listen.
    pub async fn connect(nodes: &[SocketAddr], connections: usize) -> Self {
        let mut burst = Self {
            connections: Vec::new(),
        };
        for &node in nodes.iter().cycle().take(connections) {
            let mut client = Client::new("");
            client.connect(node).await.expect("the node listens");
            burst.connections.push((client, node));
        }
        burst
    }

    /// Sends one request of `identity` over every connection at once, and returns each response with its latency.
    ///
    /// # Panics
    /// A response is missing, or is neither 200 nor 429.
    pub async fn send_on_all_connections(&mut self, identity: &str) -> Vec<(HttpResponse, Duration)> {
        self.send_per_connection(|_| vec![identity.to_owned()]).await
    }

    /// Sends `requests` in total, sequentially on each connection. `identity` maps a request's number to its client.
    ///
    /// # Panics
    /// A response is missing, or is neither 200 nor 429.
    pub async fn flood(
        &mut self,
        requests: usize,
        identity: impl Fn(usize) -> String,
    ) -> Vec<(HttpResponse, Duration)> {
        let connections = self.connections.len();
        self.send_per_connection(|first| (first..requests).step_by(connections).map(&identity).collect())
            .await
    }

    async fn send_per_connection(
        &mut self,
        identities: impl Fn(usize) -> Vec<String>,
    ) -> Vec<(HttpResponse, Duration)> {
        let mut tasks = JoinSet::new();
        for (number, (mut client, node)) in self.connections.drain(..).enumerate() {
            let identities = identities(number);
            tasks.spawn(async move {
                let mut responses = Vec::new();
                for identity in identities {
                    client.set_identity(identity);
                    let sent = Instant::now();
                    let response = client.try_get(node).await.expect("every request gets a response");
                    assert!(
                        matches!(response.status, StatusCode::OK | StatusCode::TOO_MANY_REQUESTS),
                        "{response:?}"
                    );
                    responses.push((response, sent.elapsed()));
                }
                ((client, node), responses)
            });
        }
        let (connections, responses): (Vec<_>, Vec<_>) = tasks.join_all().await.into_iter().unzip();
        self.connections = connections;
        responses.concat()
    }
}
