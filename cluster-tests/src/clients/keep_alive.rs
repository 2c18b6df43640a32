//! A client with one identity and a keep-alive connection to each node.

use std::collections::HashMap;
use std::net::SocketAddr;

use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use http_body_util::Empty;
use hyper::Request;
use hyper::client::conn::http1::SendRequest;
use hyper::header::HOST;

use super::tally::Tally;
use crate::http_client::{HttpResponse, CLIENT_HEADER, TIMEOUT, connect, read};
use crate::{Cluster, Node};

/// One client with its own identity. It keeps one connection to each node and sends one request at a
/// time, so every request starts after the last answer was read.
#[derive(Debug)]
pub struct Client {
    identity: String,
    connections: HashMap<SocketAddr, SendRequest<Empty<Bytes>>>,
}

impl Client {
    /// A client that is counted as `identity`, which a scenario uses once.
    #[must_use]
    pub fn new(identity: impl Into<String>) -> Self {
        Self {
            identity: identity.into(),
            connections: HashMap::new(),
        }
    }

    /// Who this client is counted as.
    #[must_use]
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// Sends further requests as another client, over the same connections.
    pub fn set_identity(&mut self, identity: String) {
        self.identity = identity;
    }

    /// `GET /` through `node`.
    ///
    /// # Panics
    /// No answer came; a 429 or 502 is an answer.
    pub async fn get(&mut self, node: &Node) -> HttpResponse {
        self.try_get(node.listen()).await.unwrap_or_else(|error| {
            panic!(
                "client {} got no answer from node {}: {error:#}",
                self.identity,
                node.id()
            )
        })
    }

    /// `count` requests, one after the other, round robin over `nodes`.
    ///
    /// # Panics
    /// Some request got no answer.
    pub async fn round_robin(&mut self, nodes: &[Node], count: usize) -> Tally {
        let mut tally = Tally::default();
        for index in 0..count {
            tally.record(&self.get(&nodes[index % nodes.len()]).await);
        }
        tally
    }

    /// Like [`Client::round_robin`], but every node of `cluster` gets the time to hear of each request
    /// before the next one: what is admitted then does not depend on how the machine schedules threads.
    ///
    /// # Panics
    /// Some request got no answer, or some node did not hear of it.
    pub async fn synced_round_robin(&mut self, cluster: &Cluster, nodes: &[Node], count: usize) -> Tally {
        let mut tally = Tally::default();
        for index in 0..count {
            tally.record(&self.get(&nodes[index % nodes.len()]).await);
            cluster.await_count(&self.identity).await;
        }
        tally
    }

    /// `GET /` at `address`, over the kept connection if it still lives. A request that may have been
    /// sent is never sent again.
    ///
    /// # Errors
    /// The connection was refused, or broke before the whole answer was read.
    pub async fn try_get(&mut self, address: SocketAddr) -> anyhow::Result<HttpResponse> {
        tokio::time::timeout(TIMEOUT, self.exchange(address))
            .await
            .unwrap_or_else(|_| Err(anyhow!("no answer within {TIMEOUT:?}")))
    }

    /// Connects to `address` unless a connection is kept, so that the next request costs no handshake.
    ///
    /// # Errors
    /// The connection was refused.
    pub async fn connect(&mut self, address: SocketAddr) -> anyhow::Result<()> {
        let sender = self.connection(address).await?;
        self.connections.insert(address, sender);
        Ok(())
    }

    async fn exchange(&mut self, address: SocketAddr) -> anyhow::Result<HttpResponse> {
        let request = Request::get("/")
            .header(HOST, "app.example")
            .header(CLIENT_HEADER, &self.identity)
            .body(Empty::new())?;
        let mut sender = self.connection(address).await?;
        let response = read(sender.send_request(request).await.context("sending")?).await?;
        self.connections.insert(address, sender);
        Ok(response)
    }

    async fn connection(&mut self, address: SocketAddr) -> anyhow::Result<SendRequest<Empty<Bytes>>> {
        if let Some(mut idle) = self.connections.remove(&address)
            && idle.ready().await.is_ok()
        {
            return Ok(idle);
        }
        connect(address).await
    }
}
