//! Finds the API server and the credentials, from a kubeconfig or the pod's service account, and builds the HTTP client.

use std::path::Path;
use std::time::Duration;

use http::header::{HeaderName, HeaderValue, USER_AGENT};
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
        weir_tls::install_default_provider();
        let mut config = self.0.clone();
        move_impersonation_to_headers(&mut config).map_err(kube::Error::HttpError)?;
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

/// Builds the impersonation headers, because `kube` rejects values that are not ASCII.
fn move_impersonation_to_headers(config: &mut Config) -> Result<(), http::Error> {
    let user = &mut config.auth_info;
    let fields = [
        ("user".to_owned(), Vec::from_iter(user.impersonate.take())),
        ("uid".to_owned(), Vec::from_iter(user.impersonate_uid.take())),
        (
            "group".to_owned(),
            user.impersonate_groups.take().unwrap_or_default(),
        ),
    ];
    let extras = user.impersonate_user_extra.take().into_iter().flatten();
    let extras = extras.map(|(key, values)| (format!("extra-{}", escape_extra_key(&key)), values));
    for (field, values) in fields.into_iter().chain(extras) {
        let name = HeaderName::try_from(format!("impersonate-{field}"))?;
        for value in values {
            config
                .headers
                .push((name.clone(), HeaderValue::from_bytes(value.as_bytes())?));
        }
    }
    Ok(())
}

/// Percent-encodes `%` and the bytes that a header name cannot have (RFC 9110 §5.6.2), as the API server expects.
fn escape_extra_key(key: &str) -> String {
    let escaped = key.bytes().map(|byte| {
        if byte.is_ascii_alphanumeric() || b"!#$&'*+-.^_`|~".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02x}")
        }
    });
    escaped.collect()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, BufReader};
    use tokio::net::{TcpListener, TcpStream};
    use tokio_rustls::LazyConfigAcceptor;
    use tokio_rustls::rustls::NamedGroup;
    use tokio_rustls::rustls::server::Acceptor;

    use super::*;

    /// Starts a request with the settings of `edit`, and returns the server's end of its connection.
    async fn accept_request(scheme: &str, edit: impl FnOnce(&mut Config)) -> TcpStream {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", server.local_addr().unwrap());
        let mut config = Config::new(url.parse().unwrap());
        edit(&mut config);
        let client = ClientConfig(config).client().unwrap();
        tokio::spawn(async move { client.apiserver_version().await });
        server.accept().await.unwrap().0
    }

    #[tokio::test]
    async fn the_client_prefers_x25519() {
        let stream = accept_request("https", |config| config.accept_invalid_certs = true).await;
        let start = LazyConfigAcceptor::new(Acceptor::default(), stream)
            .await
            .unwrap();
        assert_eq!(
            start.client_hello().named_groups().unwrap(),
            [NamedGroup::X25519, NamedGroup::secp256r1, NamedGroup::secp384r1]
        );
    }

    #[tokio::test]
    async fn impersonated_names_need_not_be_ascii() {
        let stream = accept_request("http", |config| {
            config.auth_info.impersonate = Some("josé".to_owned());
            config.auth_info.impersonate_groups = Some(vec!["équipe".to_owned(), "admins".to_owned()]);
            config.auth_info.impersonate_uid = Some("7".to_owned());
            let extra = ("example.com/team".to_owned(), vec!["Zürich".to_owned()]);
            config.auth_info.impersonate_user_extra = Some([extra].into());
        });
        let (mut lines, mut sent) = (BufReader::new(stream.await).lines(), Vec::new());
        while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.is_empty()) {
            sent.extend(line.strip_prefix("impersonate-").map(str::to_owned));
        }
        assert_eq!(
            sent,
            [
                "user: josé",
                "uid: 7",
                "group: équipe",
                "group: admins",
                "extra-example.com%2fteam: Zürich"
            ]
        );
    }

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
