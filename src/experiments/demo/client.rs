//! The demo's client, which sends its requests sequentially or all at once.

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use tokio::task::JoinSet;
use weir_client::http::{Client, Response, clients_for};

use crate::echo::CLIENT_HEADER;
use crate::local_cluster::Node;

/// The prefix of Kong's headers for the remaining hits. The window's name follows it.
const REMAINING_HEADER_PREFIX: &str = "x-ratelimit-remaining-";

/// A client with one identity, whose connections are distributed round-robin across the nodes.
#[derive(Debug)]
pub(super) struct DemoClient {
    path: String,
    headers: HeaderMap,
    connections: Vec<Client>,
    next_connection_index: usize,
}

/// The status and rate limit headers of one response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeResponse {
    /// 200 or 429.
    pub(super) status: StatusCode,
    /// The ID of the node that responded.
    pub(super) node_id: String,
    /// The start of the window that the request was counted in, in Unix milliseconds.
    pub(super) window_start: String,
    /// The hits that remain in the window.
    pub(super) remaining_hits: String,
}

impl DemoClient {
    /// Creates a client that is counted as `identity` and requests `/path` over the given number of `connections`.
    pub(super) fn new(
        identity: &str,
        nodes: &[Node],
        path: &str,
        connections: usize,
    ) -> anyhow::Result<Self> {
        let addresses = nodes.iter().map(|node| &node.proxy_address).cycle();
        Ok(Self {
            path: format!("/{path}"),
            headers: HeaderMap::from_iter([(CLIENT_HEADER, HeaderValue::from_bytes(identity.as_bytes())?)]),
            connections: clients_for(addresses.take(connections))?,
            next_connection_index: 0,
        })
    }

    /// Sends one request to the next node in round-robin order, and reads the whole response.
    pub(super) async fn send(&mut self) -> anyhow::Result<NodeResponse> {
        let index = self.next_connection_index % self.connections.len();
        self.next_connection_index += 1;
        fetch(&mut self.connections[index], &self.path, &self.headers).await
    }

    /// Opens all connections, then sends one request on each concurrently, and reads all responses.
    pub(super) async fn send_burst(mut self) -> anyhow::Result<Vec<NodeResponse>> {
        for connection in &mut self.connections {
            connection.connect().await?;
        }
        let mut requests = JoinSet::new();
        for mut connection in self.connections {
            let (path, headers) = (self.path.clone(), self.headers.clone());
            requests.spawn(async move { fetch(&mut connection, &path, &headers).await });
        }
        let mut answers = Vec::new();
        while let Some(answer) = requests.join_next().await {
            answers.push(answer??);
        }
        Ok(answers)
    }
}

async fn fetch(connection: &mut Client, path: &str, headers: &HeaderMap) -> anyhow::Result<NodeResponse> {
    let request = connection.request(Method::GET, path, headers.clone(), Bytes::new());
    let response = request.await?;
    NodeResponse::parse(&response)
        .with_context(|| format!("invalid response from http://{}", connection.authority()))
}

impl NodeResponse {
    pub(super) fn is_admitted(&self) -> bool {
        self.status == StatusCode::OK
    }

    fn parse(response: &Response) -> anyhow::Result<Self> {
        let status = response.status;
        if !matches!(status, StatusCode::OK | StatusCode::TOO_MANY_REQUESTS) {
            bail!("expected 200 or 429, got {status}: {}", response.excerpt());
        }
        let text = |name: &str| {
            let value = response.header(name).map(str::to_owned);
            value.with_context(|| format!("{status} response is missing the `{name}` header"))
        };
        let mut header_names = response.headers.keys();
        let window_name = header_names.find_map(|name| name.as_str().strip_prefix(REMAINING_HEADER_PREFIX));
        let window_name = window_name.with_context(|| {
            format!("{status} response is missing the `{REMAINING_HEADER_PREFIX}…` header")
        })?;
        Ok(Self {
            status,
            node_id: text("x-weir-node")?,
            window_start: text("x-weir-window")?,
            remaining_hits: text(&format!("{REMAINING_HEADER_PREFIX}{window_name}"))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: u16, headers: &[(&'static str, &'static str)]) -> Response {
        let headers = headers
            .iter()
            .map(|&(name, value)| (name, HeaderValue::from_static(value)));
        Response {
            status: StatusCode::from_u16(status).unwrap(),
            headers: headers
                .map(|(name, value)| (name.parse().unwrap(), value))
                .collect(),
            body: Bytes::from_static(b"{\"message\":\"why\"}"),
        }
    }

    #[test]
    fn an_answer_tells_node_window_and_what_remains() {
        let headers = [
            ("x-weir-node", "b"),
            ("x-weir-window", "1700000040000"),
            ("x-ratelimit-limit-minute", "5"),
            ("x-ratelimit-remaining-minute", "3"),
        ];
        let answer = NodeResponse::parse(&response(429, &headers)).unwrap();
        assert_eq!(
            (answer.node_id.as_str(), answer.window_start.as_str()),
            ("b", "1700000040000")
        );
        assert_eq!(answer.remaining_hits, "3");
        assert!(
            NodeResponse::parse(&response(200, &headers[..3])).is_err(),
            "nothing says what remains"
        );
    }

    #[test]
    fn an_answer_that_is_neither_admitted_nor_denied_is_an_error_that_shows_it() {
        let error = NodeResponse::parse(&response(502, &[])).unwrap_err().to_string();
        assert!(error.contains("502") && error.contains("why"), "{error}");
    }
}
