//! The client of one node's admin API. Its errors tell the user which flag or variable to correct.

use anyhow::{anyhow, bail};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::http::{Client, Response, admin_headers, is_connection_closed, is_connection_refused, require_ok};

/// A client for the admin API of one node, over one connection.
#[derive(Debug)]
pub struct AdminClient {
    client: Client,
    headers: HeaderMap,
    has_token: bool,
}

impl AdminClient {
    /// Creates a client for `address`, which is `host:port` or `http://host:port`. It connects on the first request.
    ///
    /// # Errors
    /// `address` has neither form, or the token is not a valid header value.
    pub fn new(address: &str, token: Option<&str>) -> anyhow::Result<Self> {
        // Scripts use an empty value to leave the variable unset.
        let token = token.filter(|token| !token.is_empty());
        Ok(Self {
            client: Client::new(address)?,
            headers: admin_headers(token)?,
            has_token: token.is_some(),
        })
    }

    /// Sends a request, and parses the JSON body of a 200 response.
    ///
    /// # Errors
    /// The node rejects the request, is unreachable, or is not an admin API. The error gives the reason or the remedy.
    pub async fn call<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: Option<impl Serialize>,
    ) -> anyhow::Result<T> {
        let response = self.send(method, path, body).await?;
        self.parse_response(&response).await
    }

    /// Like [`Self::call`] with `GET`, but returns `None` if the node's version lacks the path.
    ///
    /// # Errors
    /// As for [`Self::call`].
    pub async fn get_if_supported<T: DeserializeOwned>(&mut self, path: &str) -> anyhow::Result<Option<T>> {
        let response = self.send(Method::GET, path, None::<()>).await?;
        if response.status == StatusCode::METHOD_NOT_ALLOWED || is_unknown_path(&response) {
            return Ok(None);
        }
        self.parse_response(&response).await.map(Some)
    }

    async fn parse_response<T: DeserializeOwned>(&mut self, response: &Response) -> anyhow::Result<T> {
        match require_ok(response)?.json() {
            Ok(response) => Ok(response),
            Err(error) if self.is_admin_api().await => Err(error),
            Err(_) => Err(self.not_admin_api_error()),
        }
    }

    /// Sends a request, and returns the response for any status except 401.
    ///
    /// # Errors
    /// The node is unreachable, is not an admin API, or rejects the token.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<impl Serialize>,
    ) -> anyhow::Result<Response> {
        let body = Bytes::from(body.map_or(Ok(Vec::new()), |body| serde_json::to_vec(&body))?);
        let (client, headers) = (&mut self.client, &self.headers);
        let mut response = client
            .request(method.clone(), path, headers.clone(), body.clone())
            .await;
        // A node closes a connection after a second without a request, which can pass while a large response is received.
        if method.is_safe() && response.as_ref().is_err_and(is_connection_closed) {
            response = client.request(method, path, headers.clone(), body).await;
        }
        let response = response.map_err(|error| self.explain_error(error))?;
        if response.status.is_success() {
            return Ok(response);
        }
        if !self.is_admin_api().await {
            return Err(self.not_admin_api_error());
        }
        if response.status == StatusCode::UNAUTHORIZED {
            bail!("{}", self.auth_error_message());
        }
        Ok(response)
    }

    /// Returns whether the server is a Weir admin API, based on its response to `/livez`.
    async fn is_admin_api(&mut self) -> bool {
        let response = self.client.get("/livez").await;
        let body = response.and_then(|response| response.json::<serde_json::Value>());
        body.is_ok_and(|body| body["alive"] == true)
    }

    fn not_admin_api_error(&self) -> anyhow::Error {
        anyhow!(
            "{} is not a Weir admin API; it may be the proxy port. Set --admin or WEIR_ADMIN to the admin \
             address that `weir run` prints at startup (default 127.0.0.1:8001)",
            self.client.authority()
        )
    }

    fn explain_error(&self, error: anyhow::Error) -> anyhow::Error {
        if !is_connection_refused(&error) {
            return error;
        }
        anyhow!(
            "connection refused by {}: check that the node is running, or set --admin or WEIR_ADMIN to \
             the admin address of another node",
            self.client.authority()
        )
    }

    fn auth_error_message(&self) -> String {
        let node = self.client.authority();
        let problem = match self.has_token {
            true => "rejected the",
            false => "requires an",
        };
        format!("{node} {problem} admin token: set WEIR_ADMIN_TOKEN or --token to the node's `admin.token`")
    }
}

/// Returns whether the response is the admin API's 404 for an unknown path, rather than for a missing rule or client.
#[must_use]
pub fn is_unknown_path(response: &Response) -> bool {
    let has_paths = |body: serde_json::Value| body.get("paths").is_some();
    response.status == StatusCode::NOT_FOUND && response.json().is_ok_and(has_paths)
}

/// Returns the error for a node whose version lacks `feature`.
#[must_use]
pub fn unsupported(feature: &str) -> anyhow::Error {
    anyhow!("this node's version does not support {feature}: upgrade it, or select a newer node with --admin")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a server that answers the first request of each connection, and closes the connection on the second.
    async fn client_of_closing_server() -> AdminClient {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = AdminClient::new(&listener.local_addr().unwrap().to_string(), None);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mut lines = BufReader::new(stream).lines();
                for response in ["HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", ""] {
                    while lines.next_line().await.unwrap().is_some_and(|it| !it.is_empty()) {}
                    lines.get_mut().write_all(response.as_bytes()).await.unwrap();
                }
            }
        });
        client.unwrap()
    }

    #[tokio::test]
    async fn a_closed_connection_repeats_a_read_but_not_a_change() {
        for method in [
            Method::GET,
            Method::POST,
            Method::PUT,
            Method::PATCH,
            Method::DELETE,
        ] {
            let mut client = client_of_closing_server().await;
            client.send(Method::GET, "/", None::<()>).await.unwrap();
            let second = client.send(method.clone(), "/", None::<()>).await;
            assert_eq!(second.is_ok(), method == Method::GET, "{method}: {second:?}");
        }
    }
}
