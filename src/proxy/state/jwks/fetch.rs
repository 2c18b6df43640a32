//! One fetch of an issuer's keys: the discovery document, if configured, and then the JWKS.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use thiserror::Error;
use tokio::io::AsyncReadExt as _;
use tokio::task::JoinSet;
use weir_auth::{DiscoveryError, EmptyJwks, JwksCache, JwksUrl, TOKEN_BYTES_MAX};
use weir_io::connector::Connector;

use crate::transport::socket::Socket;
use crate::transport::stream::MaybeTlsStream;
use crate::transport::tls::{ClientTls, ClientTlsOptions, ServerTrust, TlsError};

/// The maximum size of a fetched document: enough for a hundred keys with their certificates.
const DOCUMENT_BYTES_MAX: usize = 512 << 10;
/// Timeout of one request. It leaves time for the next name server if the first one is silent.
const TIMEOUT: Duration = Duration::from_secs(10);

const USER_AGENT: HeaderValue = HeaderValue::from_static("weir");
/// The `Accept` header of a fetch. It includes the JWKS media type (RFC 7517 §8.5), without which the Kubernetes API server
/// returns 406.
const ACCEPT: HeaderValue = HeaderValue::from_static("application/json, application/jwk-set+json, */*;q=0.1");

/// Why a fetch failed.
#[derive(Debug, Error)]
pub(super) enum FetchError {
    #[error("connection failed: {0}")]
    Connect(#[from] io::Error),
    #[error("{0}")]
    Tls(#[from] TlsError),
    #[error("failed to read the bearer token from {}: {}", .0.display(), .1)]
    TokenFile(PathBuf, #[source] io::Error),
    #[error("invalid response: {0}")]
    Http(#[from] hyper::Error),
    #[error("unexpected status {0}")]
    Status(StatusCode),
    #[error("response is incomplete or exceeds {DOCUMENT_BYTES_MAX} bytes")]
    IncompleteOrOversizedBody,
    #[error(transparent)]
    Discovery(#[from] DiscoveryError),
    #[error("discovered JWKS {0}: {1}")]
    DiscoveredJwksFetch(String, #[source] Box<Self>),
    #[error(transparent)]
    NoKeys(#[from] EmptyJwks),
    #[error("request timed out")]
    Timeout,
}

/// Fetches `keys` and updates their cache. Returns the number of keys.
pub(super) async fn refresh_jwks(keys: &JwksCache, connector: &Connector) -> Result<usize, FetchError> {
    let get = async |url: &JwksUrl| {
        let response = tokio::time::timeout(TIMEOUT, fetch_document(url, keys, connector)).await;
        response.unwrap_or(Err(FetchError::Timeout))
    };
    keys.fetch_started();
    let mut document = get(keys.url()).await?;
    if keys.options().is_discovery() {
        let url = keys.discover(&document)?;
        let jwks = get(&url).await;
        document = jwks.map_err(|error| FetchError::DiscoveredJwksFetch(url.to_string(), Box::new(error)))?;
    }
    Ok(keys.renew(&document)?)
}

async fn fetch_document(url: &JwksUrl, keys: &JwksCache, connector: &Connector) -> Result<Bytes, FetchError> {
    let mut request = Request::new(Empty::<Bytes>::new());
    *request.uri_mut() = url.path.clone().into();
    let headers = request.headers_mut();
    headers.insert(header::ACCEPT, ACCEPT);
    headers.insert(header::USER_AGENT, USER_AGENT);
    headers.extend(url.authority().parse().ok().map(|host| (header::HOST, host)));
    // A discovery document must not be able to send the token to another host.
    let is_configured_host = url.tls && url.authority() == keys.url().authority();
    if let Some(path) = keys.options().bearer_token_file().filter(|_| is_configured_host) {
        let token = bearer_token(path).await;
        let token = token.map_err(|error| FetchError::TokenFile(path.to_owned(), error))?;
        headers.insert(header::AUTHORIZATION, token);
    }
    let stream = if url.tls {
        let tls = client_tls(keys.options().ca().map(Path::to_owned)).await?;
        keys.record_ca_expiry(tls.cert_expiries.first().cloned());
        let socket = Socket(connector.connect_tunneled(&url.host, url.port).await?);
        MaybeTlsStream::Tls(Box::new(tls.connect(&url.host, socket).await?))
    } else {
        // Plaintext fetches bypass any outbound proxy, because the proxy could replace the keys.
        MaybeTlsStream::Plain(Socket(connector.connect_direct(&url.host, url.port).await?))
    };
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // Dropping the set closes the connection.
    let mut connections = JoinSet::new();
    connections.spawn_local(connection);
    let response = sender.send_request(request).await?;
    if response.status() != StatusCode::OK {
        return Err(FetchError::Status(response.status()));
    }
    let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX);
    let collected = body.collect().await;
    let collected = collected.map_err(|_| FetchError::IncompleteOrOversizedBody)?;
    Ok(collected.to_bytes())
}

/// Reads the bearer token from `path`. The file is read for each fetch, because the kubelet rotates service account tokens.
async fn bearer_token(path: &Path) -> io::Result<HeaderValue> {
    let mut token = String::new();
    let mut file = tokio::fs::File::open(path).await?.take(TOKEN_BYTES_MAX as u64);
    file.read_to_string(&mut token).await?;
    let mut value =
        HeaderValue::try_from(format!("Bearer {}", token.trim()).into_bytes()).map_err(io::Error::other)?;
    value.set_sensitive(true);
    Ok(value)
}

async fn client_tls(ca: Option<PathBuf>) -> Result<ClientTls, FetchError> {
    let load = move || {
        let options = ClientTlsOptions {
            subject_alt_names: &[],
            trust: ca.as_deref().map_or(ServerTrust::System, ServerTrust::CaFile),
            identity: None,
            offers_http2: false,
        };
        ClientTls::load_if_changed(&options, None)
    };
    let joined = tokio::task::spawn_blocking(load).await;
    let loaded = joined.map_err(io::Error::other)??;
    Ok(loaded.ok_or_else(|| io::Error::other("TLS is not initialized"))?)
}
