//! Finds the API server and the credentials, from a kubeconfig or the pod's service account, and builds the HTTP client.

use std::path::Path;
use std::time::Duration;

use http::header::{HeaderValue, USER_AGENT};
use hyper_util::client::legacy::Client as HttpClient;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::Client;
use kube::client::{Body, ConfigExt as _};
use kube::config::{Config, InferConfigError, KubeConfigOptions, Kubeconfig, KubeconfigError};
use thiserror::Error;
use tower::{BoxError, ServiceBuilder};

/// The connect timeout. It is shorter than the operating system's, so that a node retries sooner.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The idle time before a TCP keepalive probe is sent. An unresponsive connection is closed after three times as long.
///
/// Probes are needed because a watch is normally idle for a minute, and a server that loses power never closes its connections.
const TCP_KEEPALIVE: Duration = Duration::from_secs(10);

/// The address of an API server and this node's credentials. Token and CA files are reloaded when they are rotated.
#[derive(Clone, Debug)]
pub struct ClientConfig(Config);

/// The error from configuring the API server client.
#[derive(Debug, Error)]
pub enum ClientError {
    /// Neither a kubeconfig nor an in-cluster service account was found.
    #[error("no API server is configured: found neither an in-cluster service account nor a kubeconfig: {}", first_line(.0))]
    NotConfigured(Box<InferConfigError>),
    /// The given kubeconfig cannot be loaded.
    #[error("{path}: {}", first_line(.error))]
    Kubeconfig {
        /// The path of the kubeconfig.
        path: String,
        /// The cause.
        error: Box<KubeconfigError>,
    },
    /// The configuration has an unusable value, such as a malformed certificate.
    #[error("invalid API server client configuration: {0}")]
    InvalidConfig(#[source] Box<kube::Error>),
}

/// Returns the first line of `error`. Later lines of a YAML error quote the kubeconfig, which contains credentials. For the
/// same reason, the kubeconfig variants of `ClientError` have no `source`.
fn first_line(error: &impl std::fmt::Display) -> String {
    error.to_string().lines().next().unwrap_or_default().to_owned()
}

impl ClientConfig {
    /// Loads the configuration like `kubectl`: from `KUBECONFIG` or `~/.kube/config`, or else from the pod's service account.
    ///
    /// # Errors
    /// None of them exists, or the configuration is malformed.
    pub async fn infer() -> Result<Self, ClientError> {
        let config = Config::infer().await;
        config
            .map(Self)
            .map_err(|error| ClientError::NotConfigured(error.into()))
    }

    /// Loads the current context of the kubeconfig at `path`.
    ///
    /// # Errors
    /// The file cannot be read, or is malformed.
    pub async fn from_kubeconfig(path: &Path) -> Result<Self, ClientError> {
        let to_error = |source: KubeconfigError| ClientError::Kubeconfig {
            path: path.display().to_string(),
            error: source.into(),
        };
        let file = Kubeconfig::read_from(path).map_err(to_error)?;
        let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await;
        config.map(Self).map_err(to_error)
    }

    /// Returns the namespace of this node.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.0.default_namespace
    }

    /// Builds the client. Must be called within a Tokio runtime, because the client spawns tasks.
    pub(crate) fn client(&self) -> Result<Client, ClientError> {
        self.try_client()
            .map_err(|error| ClientError::InvalidConfig(error.into()))
    }

    /// Builds a `kube` client on an HTTP client with timeouts and TCP keepalive. The default `kube` layers are not used,
    /// because they log each failure as an error and retry requests. Callers in this crate do their own retries.
    fn try_client(&self) -> Result<Client, kube::Error> {
        let mut config = self.0.clone();
        let agent = HeaderValue::from_static(concat!("weir/", env!("CARGO_PKG_VERSION")));
        config.headers.push((USER_AGENT, agent));
        if config.proxy_url.is_some() {
            config.default_retry = false;
            return Client::try_from(config);
        }
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        connector.set_keepalive(Some(TCP_KEEPALIVE));
        connector.set_keepalive_interval(Some(TCP_KEEPALIVE));
        connector.set_keepalive_retries(Some(2));
        #[cfg(target_os = "linux")]
        connector.set_tcp_user_timeout(Some(TCP_KEEPALIVE * 3));
        let connector = config.rustls_https_connector_with_connector(connector)?;
        let client = HttpClient::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .build::<_, Body>(connector);
        let service = ServiceBuilder::new()
            .layer(config.base_uri_layer())
            .option_layer(config.auth_layer()?)
            .layer(config.extra_headers_layer()?)
            .map_err(BoxError::from)
            .service(client);
        Ok(Client::new(service, config.default_namespace))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_error_in_a_kubeconfig_does_not_quote_its_credentials() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(
            &file,
            "users:\n- name: a\n  user:\n    token: hush\n   broken: [\n",
        )
        .unwrap();
        let error = ClientConfig::from_kubeconfig(file.path()).await.unwrap_err();
        assert!(std::error::Error::source(&error).is_none());
        let message = error.to_string();
        assert!(
            message.contains("line 5") && !message.contains("hush"),
            "{message}"
        );
    }
}
