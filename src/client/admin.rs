//! The client of one node's admin API. Its errors tell the user which flag or variable to correct.

use anyhow::{anyhow, bail};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::http::{Client, Response, admin_headers, is_connection_refused, success};

/// Asks one node, over one connection.
#[derive(Debug)]
pub struct AdminClient {
    client: Client,
    headers: HeaderMap,
    has_token: bool,
}

impl AdminClient {
    /// The admin API at `address`, `host:port` or `http://host:port`; connects at the first request.
    ///
    /// # Errors
    /// `address` is neither, or no header can carry the token.
    pub fn new(address: &str, token: Option<&str>) -> anyhow::Result<Self> {
        // How a script leaves the variable unset.
        let token = token.filter(|token| !token.is_empty());
        Ok(Self {
            client: Client::new(address)?,
            headers: admin_headers(token)?,
            has_token: token.is_some(),
        })
    }

    /// What it answers with 200.
    ///
    /// # Errors
    /// It refuses, with its reason; or nobody answers there, or somebody else, with what to do.
    pub async fn ask<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: Option<impl Serialize>,
    ) -> anyhow::Result<T> {
        let answer = self.send(method, path, body).await?;
        self.read(&answer).await
    }

    /// The same, or nothing where the node is of a release that does not know the path.
    ///
    /// # Errors
    /// The same.
    pub async fn ask_if_known<T: DeserializeOwned>(&mut self, path: &str) -> anyhow::Result<Option<T>> {
        let answer = self.send(Method::GET, path, None::<()>).await?;
        if answer.status == StatusCode::METHOD_NOT_ALLOWED || is_unknown_path(&answer) {
            return Ok(None);
        }
        self.read(&answer).await.map(Some)
    }

    async fn read<T: DeserializeOwned>(&mut self, answer: &Response) -> anyhow::Result<T> {
        match success(answer)?.json() {
            Ok(answer) => Ok(answer),
            Err(error) if self.is_admin().await => Err(error),
            Err(_) => Err(self.is_no_admin()),
        }
    }

    /// Its answer, whatever it says but that the token is wrong.
    ///
    /// # Errors
    /// Nobody answers there, or somebody else, or it wants another token.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Option<impl Serialize>,
    ) -> anyhow::Result<Response> {
        let body = body.map_or(Ok(Vec::new()), |body| serde_json::to_vec(&body))?;
        let headers = self.headers.clone();
        let answer = self
            .client
            .request(method, path, headers, Bytes::from(body))
            .await;
        let answer = answer.map_err(|error| self.unanswered(error))?;
        if answer.status.is_success() {
            return Ok(answer);
        }
        if !self.is_admin().await {
            return Err(self.is_no_admin());
        }
        if answer.status == StatusCode::UNAUTHORIZED {
            bail!("{}", self.wrong_token());
        }
        Ok(answer)
    }

    /// Whether an admin API is what answers there: others do not know this path, or say something else.
    async fn is_admin(&mut self) -> bool {
        let answer = self.client.get("/livez").await;
        let said = answer.and_then(|answer| answer.json::<serde_json::Value>());
        said.is_ok_and(|said| said["alive"] == true)
    }

    fn is_no_admin(&self) -> anyhow::Error {
        anyhow!(
            "{} is not a Weir admin API; it may be the proxy port. Set --admin or WEIR_ADMIN to the admin \
             address that `weir run` prints at startup (default 127.0.0.1:8001)",
            self.client.authority()
        )
    }

    fn unanswered(&self, error: anyhow::Error) -> anyhow::Error {
        if !is_connection_refused(&error) {
            return error;
        }
        anyhow!(
            "connection refused by {}: check that the node is running, or set --admin or WEIR_ADMIN to \
             the admin address of another node",
            self.client.authority()
        )
    }

    fn wrong_token(&self) -> String {
        let node = self.client.authority();
        let problem = if self.has_token {
            "rejected the"
        } else {
            "requires an"
        };
        format!("{node} {problem} admin token: set WEIR_ADMIN_TOKEN or --token to the node's `admin.token`")
    }
}

/// Returns whether `answer` is the admin API's 404 for a path that it does not have, rather than for a missing rule or client.
#[must_use]
pub fn is_unknown_path(answer: &Response) -> bool {
    let has_paths = |body: serde_json::Value| body.get("paths").is_some();
    answer.status == StatusCode::NOT_FOUND && answer.json().is_ok_and(has_paths)
}

/// Returns the error for a node whose version lacks `feature`.
#[must_use]
pub fn unsupported(feature: &str) -> anyhow::Error {
    anyhow!("this node's version does not support {feature}: upgrade it, or select a newer node with --admin")
}
