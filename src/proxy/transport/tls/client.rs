//! TLS towards upstreams.

use std::io;
use std::path::Path;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::sign::SingleCertAndKey;
use weir_tls::{ServerVerifier, explain, explain_io};

use super::pem::{PemFile, digest};
use super::{ALPN_HTTP2, ALPN_HTTP11, TlsError, provider};

/// How connections to an upstream are secured.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientTlsOptions<'a> {
    /// How the upstream proves who it is.
    pub(crate) trust: ServerTrust<'a>,
    /// What Weir proves itself with, if it has to (mutual TLS).
    pub(crate) identity: Option<ClientIdentity<'a>>,
    /// Whether HTTP/2 is offered (ALPN), beside HTTP/1.1.
    pub(crate) http2: bool,
}

/// How an upstream proves who it is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ServerTrust<'a> {
    /// By a chain to an authority that the system trusts.
    System,
    /// By a chain to an authority in this file.
    CaFile(&'a Path),
    /// Not at all: whoever answers is believed. For test environments.
    Insecure,
}

/// The files of a client certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientIdentity<'a> {
    /// The certificate and its chain.
    pub(crate) cert: &'a Path,
    /// Its private key.
    pub(crate) key: &'a Path,
}

/// Secures connections to one upstream. Shared by its connections, which resume each other's sessions.
pub(crate) struct ClientTls {
    connector: TlsConnector,
    /// Tells whether a file has changed.
    digest: [u8; 32],
}

impl ClientTls {
    /// Reads the files that `options` name; blocks. `Insecure` when `known` was made of what they hold.
    ///
    /// # Errors
    /// A file cannot be read or used, or the system has no authorities.
    pub(crate) fn load(
        options: &ClientTlsOptions<'_>,
        current: Option<&Self>,
    ) -> Result<Option<Self>, TlsError> {
        let files = PemFiles::read(options)?;
        let digest = digest(files.iter());
        if current.is_some_and(|current| current.digest == digest) {
            return Ok(None);
        }
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError::Setup(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(verifier(options.trust, files.ca.as_ref())?);
        let mut config = match files.identity {
            None => builder.with_no_client_auth(),
            Some((cert, key)) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(cert.certified_key(&key)?)))
            }
        };
        config.alpn_protocols = if options.http2 {
            vec![ALPN_HTTP2.to_vec(), ALPN_HTTP11.to_vec()]
        } else {
            vec![ALPN_HTTP11.to_vec()]
        };
        let connector = TlsConnector::from(Arc::new(config));
        Ok(Some(Self { connector, digest }))
    }

    /// Secures `stream`, whose other end has to prove that it is `host`: a DNS name or an address, without brackets.
    ///
    /// # Errors
    /// `host` is no name, the other end did not prove itself, or the connection broke.
    pub(crate) async fn connect<S>(&self, host: &str, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.connector
            .connect(name(host)?, stream)
            .await
            .map_err(explain_io)
    }

    /// The same, with an offer of nothing but HTTP/1.1.
    ///
    /// # Errors
    /// As above, or the other end speaks no HTTP/1.1.
    pub(crate) async fn connect_http1<S>(&self, host: &str, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connector = self.connector.with_alpn(vec![ALPN_HTTP11.to_vec()]);
        connector.connect(name(host)?, stream).await.map_err(explain_io)
    }
}

fn name(host: &str) -> io::Result<ServerName<'static>> {
    let name = ServerName::try_from(host);
    let name = name.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    Ok(name.to_owned())
}

/// Whether both ends agreed on HTTP/2.
pub(crate) fn is_http2<S>(stream: &TlsStream<S>) -> bool {
    stream.get_ref().1.alpn_protocol() == Some(ALPN_HTTP2)
}

/// The files that options name, as they are now.
struct PemFiles {
    ca: Option<PemFile>,
    /// A certificate with its key.
    identity: Option<(PemFile, PemFile)>,
}

impl PemFiles {
    fn read(options: &ClientTlsOptions<'_>) -> Result<Self, TlsError> {
        let identity = options.identity.map(|identity| {
            let cert = PemFile::read(identity.cert)?;
            Ok::<_, TlsError>((cert, PemFile::read(identity.key)?))
        });
        Ok(Self {
            ca: match options.trust {
                ServerTrust::CaFile(path) => Some(PemFile::read(path)?),
                ServerTrust::System | ServerTrust::Insecure => None,
            },
            identity: identity.transpose()?,
        })
    }

    fn iter(&self) -> impl Iterator<Item = &PemFile> {
        let identity = self.identity.iter().flat_map(|(cert, key)| [cert, key]);
        identity.chain(&self.ca)
    }
}

/// Returns the verifier for `trust`, whose CA file is `ca`.
fn verifier(trust: ServerTrust<'_>, ca: Option<&PemFile>) -> Result<Arc<ServerVerifier>, TlsError> {
    let verifier = match (trust, ca) {
        (ServerTrust::Insecure, _) => Ok(ServerVerifier::insecure()),
        (_, Some(file)) => ServerVerifier::private(&file.ca_certs()?),
        (_, None) => ServerVerifier::public(&system_roots()?),
    };
    verifier
        .map(Arc::new)
        .map_err(|error| TlsError::Setup(explain(&error)))
}

/// The certificates in `SSL_CERT_FILE` and `SSL_CERT_DIR`, or else in the system's store.
pub(super) fn system_roots() -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = rustls_native_certs::load_native_certs().certs;
    if certificates.is_empty() {
        return Err(TlsError::NoSystemRoots);
    }
    Ok(certificates)
}
