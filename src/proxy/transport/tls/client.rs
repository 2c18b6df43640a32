//! TLS for connections to upstreams.

use std::cell::OnceCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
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

use super::certificate::ServedCertificate;
use super::expiry::FileValidity;
use super::pem::{PemFile, hash_file_contents};
use super::{ALPN_HTTP2, ALPN_HTTP11, TlsError, provider};

/// The TLS settings for connections to an upstream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientTlsOptions<'a> {
    /// The method of verifying the upstream's certificate.
    pub(crate) trust: ServerTrust<'a>,
    /// The names of which the certificate must have one. If empty, it must have the server name.
    pub(crate) subject_alt_names: &'a [String],
    /// The client certificate for mutual TLS, if any.
    pub(crate) identity: Option<ClientIdentity<'a>>,
    /// Whether ALPN offers HTTP/2 in addition to HTTP/1.1.
    pub(crate) offers_http2: bool,
}

/// The method of verifying an upstream's certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ServerTrust<'a> {
    /// Requires a chain to a CA in the system's trust store.
    System,
    /// Requires a chain to a CA in this file.
    CaFile(&'a Path),
    /// Accepts any certificate. For test environments.
    Insecure,
}

/// The files of a client certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientIdentity<'a> {
    /// The file with the certificate and its chain.
    pub(crate) cert_path: &'a Path,
    /// The file with the private key.
    pub(crate) key_path: &'a Path,
}

/// The TLS connector of one upstream. Its connections share it, and so resume each other's sessions.
pub(crate) struct ClientTls {
    connector: TlsConnector,
    /// The display names of the client certificate and the CA file, and their expiry in Unix seconds.
    pub(crate) cert_expiries: Vec<FileValidity>,
    /// A hash of the files, to detect changes.
    files_digest: [u8; 32],
    /// A hash of the system's CAs, if they are trusted.
    system_roots_hash: Option<u64>,
}

/// The system's CAs during one reload. They are read at most once.
#[derive(Default)]
pub(crate) struct SystemRoots(OnceCell<Option<u64>>);

impl ClientTls {
    /// Reads the files in `options`, blocking. Returns `None` if they are unchanged since `current` was loaded.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the system has no CA certificates.
    pub(crate) fn load_if_changed(
        options: &ClientTlsOptions<'_>,
        current: Option<&Self>,
    ) -> Result<Option<Self>, TlsError> {
        let files = PemFiles::read(options)?;
        let files_digest = hash_file_contents(files.iter());
        if current.is_some_and(|current| current.files_digest == files_digest) {
            return Ok(None);
        }
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| TlsError::Setup(error.to_string()))?;
        let roots = matches!(options.trust, ServerTrust::System)
            .then(system_roots)
            .transpose()?;
        let verifier = verifier(options, files.ca.as_ref(), roots.as_deref().unwrap_or_default())?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let cert_expiries = files.expiries();
        let mut config = match files.identity {
            None => builder.with_no_client_auth(),
            Some((cert, key)) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(cert.certified_key(&key)?)))
            }
        };
        config.kx_selector = &weir_tls::OneKeyShare;
        let http2 = options.offers_http2.then(|| ALPN_HTTP2.to_vec());
        config.alpn_protocols = http2.into_iter().chain([ALPN_HTTP11.to_vec()]).collect();
        Ok(Some(Self {
            connector: TlsConnector::from(Arc::new(config)),
            cert_expiries,
            files_digest,
            system_roots_hash: roots.as_deref().map(hash_roots),
        }))
    }

    /// Whether this connector trusts the system's CAs, and they have changed. Blocks.
    pub(crate) fn has_outdated(&self, roots: &SystemRoots) -> bool {
        let current = || {
            *roots
                .0
                .get_or_init(|| system_roots().ok().as_deref().map(hash_roots))
        };
        self.system_roots_hash.is_some() && self.system_roots_hash != current()
    }

    /// Performs the TLS handshake on `stream`, and verifies the server as `host`: a DNS name, or an IP address without
    /// brackets.
    ///
    /// # Errors
    /// `host` is invalid, the verification failed, or the connection broke.
    pub(crate) async fn connect<S>(&self, host: &str, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connecting = self.connector.connect(server_name(host)?, stream);
        connecting.await.map_err(explain_io)
    }

    /// Like [`Self::connect`], but offers only HTTP/1.1.
    ///
    /// # Errors
    /// Those of [`Self::connect`], or the server does not support HTTP/1.1.
    pub(crate) async fn connect_http1<S>(&self, host: &str, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connector = self.connector.with_alpn(vec![ALPN_HTTP11.to_vec()]);
        let connected = connector.connect(server_name(host)?, stream).await;
        connected.map_err(explain_io)
    }
}

fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    let server_name = ServerName::try_from(host);
    let server_name = server_name.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    Ok(server_name.to_owned())
}

/// Whether ALPN negotiated HTTP/2.
pub(crate) fn is_http2<S>(stream: &TlsStream<S>) -> bool {
    stream.get_ref().1.alpn_protocol() == Some(ALPN_HTTP2)
}

/// The current contents of an upstream's TLS files.
struct PemFiles {
    ca: Option<PemFile>,
    /// A certificate with its key.
    identity: Option<(PemFile, PemFile)>,
}

impl PemFiles {
    fn read(options: &ClientTlsOptions<'_>) -> Result<Self, TlsError> {
        let identity = options.identity.map(|identity| {
            let cert = PemFile::read(identity.cert_path)?;
            Ok::<_, TlsError>((cert, PemFile::read(identity.key_path)?))
        });
        Ok(Self {
            ca: match options.trust {
                ServerTrust::CaFile(path) => Some(PemFile::read(path)?),
                ServerTrust::System | ServerTrust::Insecure => None,
            },
            identity: identity.transpose()?,
        })
    }

    fn expiries(&self) -> Vec<FileValidity> {
        let identity = self.identity.iter().filter_map(|(cert, key)| {
            let parsed = ServedCertificate::new(cert, key, &[]).ok()?;
            Some((cert.display_name(parsed.display_name()), parsed.validity))
        });
        identity
            .chain(self.ca.as_ref().and_then(PemFile::ca_expiry))
            .collect()
    }

    fn iter(&self) -> impl Iterator<Item = &PemFile> {
        let identity = self.identity.iter().flat_map(|(cert, key)| [cert, key]);
        identity.chain(&self.ca)
    }
}

/// Returns the certificate verifier for the given trust method and CAs.
fn verifier(
    options: &ClientTlsOptions<'_>,
    ca: Option<&PemFile>,
    system_roots: &[CertificateDer<'static>],
) -> Result<Arc<ServerVerifier>, TlsError> {
    let verifier = match (options.trust, ca) {
        (ServerTrust::Insecure, _) => Ok(ServerVerifier::insecure()),
        (_, Some(file)) => ServerVerifier::from_ca_file(&file.ca_certs()?),
        (_, None) => ServerVerifier::from_system_cas(system_roots),
    };
    let verifier = verifier.map_err(|error| TlsError::Setup(explain(&error)))?;
    Ok(Arc::new(verifier.with_alt_names(options.subject_alt_names)))
}

/// Returns a hash that does not depend on the order of `roots`.
fn hash_roots(roots: &[CertificateDer<'static>]) -> u64 {
    let hashes = roots.iter().map(|root| {
        let mut hasher = DefaultHasher::new();
        root.as_ref().hash(&mut hasher);
        hasher.finish()
    });
    hashes.fold(0, u64::wrapping_add)
}

/// The certificates in `SSL_CERT_FILE` and `SSL_CERT_DIR`, or else in the system's store.
pub(super) fn system_roots() -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = rustls_native_certs::load_native_certs().certs;
    if certificates.is_empty() {
        return Err(TlsError::NoSystemRoots);
    }
    Ok(certificates)
}
