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
use crate::http_client::{CLIENT_IDENTITY_HEADER, HttpResponse, TIMEOUT, connect, read_response};
use crate::{Cluster, Node};

/// A client with its own identity. It keeps one connection to each node and sends one request at a time, so every request
/// starts after the previous response was read.
#[derive(Debug)]
pub struct Client {
    identity: String,
    connections: HashMap<SocketAddr, SendRequest<Empty<Bytes>>>,
}

impl Client {
    /// Creates a client that is counted as `identity`, which must be unique within a scenario.
    #[must_use]
    pub fn new(identity: impl Into<String>) -> Self {
        Self {
            identity: identity.into(),
            connections: HashMap::new(),
        }
    }

    /// Returns the identity that this client is counted as.
    #[must_use]
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// Sends further requests as another client, over the same connections.
    pub fn set_identity(&mut self, identity: String) {
        self.identity = identity;
    }

    /// Sends `GET /` through `node`.
    ///
    /// # Panics
    /// No response arrives. A 429 or 502 counts as a response.
    pub async fn get(&mut self, node: &Node) -> HttpResponse {
        self.try_get(node.proxy_address()).await.unwrap_or_else(|error| {
            panic!(
                "client {} got no answer from node {}: {error:#}",
                self.identity,
                node.id()
            )
        })
    }

    /// Sends `count` requests sequentially, round robin over `nodes`.
    ///
    /// # Panics
    /// A request gets no response.
    pub async fn send_round_robin(&mut self, nodes: &[Node], count: usize) -> Tally {
        let mut tally = Tally::default();
        for index in 0..count {
            tally.record(&self.get(&nodes[index % nodes.len()]).await);
        }
        tally
    }

    /// Like [`Client::send_round_robin`], but waits after each request until every node of `cluster` has counted it. The admitted
    /// count then does not depend on thread scheduling.
    ///
    /// # Panics
    /// A request gets no response, or is not replicated to some node.
    pub async fn send_round_robin_awaiting_replication(
        &mut self,
        cluster: &Cluster,
        nodes: &[Node],
        count: usize,
    ) -> Tally {
        let mut tally = Tally::default();
        for index in 0..count {
            tally.record(&self.get(&nodes[index % nodes.len()]).await);
            cluster.await_hits_replicated(&self.identity).await;
        }
        tally
    }

    /// Sends `GET /` to `address`, reusing the connection if it is still open. Never retries a request that may have been sent.
    ///
    /// # Errors
    /// The connection was refused, or broke before the whole response was read.
    pub async fn try_get(&mut self, address: SocketAddr) -> anyhow::Result<HttpResponse> {
        tokio::time::timeout(TIMEOUT, self.send_request(address))
            .await
            .unwrap_or_else(|_| Err(anyhow!("no answer within {TIMEOUT:?}")))
    }

    /// Connects to `address` unless a connection is open, so that the next request needs no handshake.
    ///
    /// # Errors
    /// The connection was refused.
    pub async fn connect(&mut self, address: SocketAddr) -> anyhow::Result<()> {
        let sender = self.take_or_open_connection(address).await?;
        self.connections.insert(address, sender);
        Ok(())
    }

    async fn send_request(&mut self, address: SocketAddr) -> anyhow::Result<HttpResponse> {
        let request = Request::get("/")
            .header(HOST, "app.example")
            .header(CLIENT_IDENTITY_HEADER, &self.identity)
            .body(Empty::new())?;
        let mut sender = self.take_or_open_connection(address).await?;
        let response = read_response(sender.send_request(request).await.context("sending")?).await?;
        self.connections.insert(address, sender);
        Ok(response)
    }

    async fn take_or_open_connection(
        &mut self,
        address: SocketAddr,
    ) -> anyhow::Result<SendRequest<Empty<Bytes>>> {
        if let Some(mut idle) = self.connections.remove(&address)
            && idle.ready().await.is_ok()
        {
            return Ok(idle);
        }
        connect(address).await
    }
}
