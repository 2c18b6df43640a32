//! TLS of the gRPC listener, of the xDS client and of peer discovery. Key material never appears in an error.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::{Acceptor, NoServerSessionStorage};
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{self, ClientConfig, ServerConfig};
use weir_tls::{ClientVerifier, ServerConfigs, ServerVerifier, certified_key, explain, provider};

use super::client_verifier::ClientOrReplicaVerifier;
use super::stream::Stream;

const ALPN_HTTP2: &[u8] = b"h2";
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a PEM file: four times the bundle of all public CAs.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The reloadable TLS configuration of the gRPC listener.
pub(crate) struct ServerTls {
    files: ServerTlsFiles,
    loaded: ArcSwap<LoadedTls>,
}

struct LoadedTls {
    material: TlsMaterial,
    server_configs: ServerConfigs,
    /// The client configuration for calls to other replicas.
    replica_client_config: Arc<ClientConfig>,
}

#[derive(PartialEq)]
struct TlsMaterial {
    identity: TlsIdentity,
    client_ca: Option<Vec<CertificateDer<'static>>>,
}

#[derive(PartialEq)]
struct TlsIdentity {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl ServerTls {
    /// Loads the TLS configuration from `files`. Blocks on file I/O.
    pub(crate) fn load(files: &ServerTlsFiles) -> io::Result<Self> {
        let loaded = LoadedTls::new(TlsMaterial::read(files)?, files)?;
        Ok(Self {
            files: files.clone(),
            loaded: ArcSwap::from_pointee(loaded),
        })
    }

    /// Reloads changed files for new connections. Blocks on file I/O. On an error, the previous configuration stays.
    pub(crate) fn reload(&self) -> io::Result<()> {
        let material = TlsMaterial::read(&self.files)?;
        if material != self.loaded.load().material {
            self.loaded
                .store(Arc::new(LoadedTls::new(material, &self.files)?));
            weir_telemetry::log::info!("TLS certificate reloaded");
        }
        Ok(())
    }

    /// Returns the current private key.
    pub(crate) fn private_key(&self) -> Vec<u8> {
        self.loaded.load().material.identity.key.secret_der().to_vec()
    }

    pub(crate) fn replica_client_config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.loaded.load().replica_client_config)
    }

    pub(crate) async fn accept(&self, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let handshake = async {
            let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
            let config = self.loaded.load().server_configs.select(&start.client_hello());
            start.into_stream(config).await
        };
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        Ok(Box::new(stream))
    }
}

impl TlsMaterial {
    fn read(files: &ServerTlsFiles) -> io::Result<Self> {
        Ok(Self {
            identity: TlsIdentity::read(&files.identity)?,
            client_ca: files.client_ca.as_deref().map(read_certificates).transpose()?,
        })
    }
}

impl TlsIdentity {
    fn read(files: &KeyPairFiles) -> io::Result<Self> {
        let key = PrivateKeyDer::from_pem_slice(&read_tls_file(&files.key)?);
        Ok(Self {
            chain: read_certificates(&files.cert)?,
            key: key.map_err(|_| file_error(&files.key, "contains no PEM private key"))?,
        })
    }

    fn cert_resolver(&self) -> io::Result<Arc<SingleCertAndKey>> {
        let key = certified_key(self.chain.clone(), self.key.clone_key());
        Ok(Arc::new(key.map_err(explain_error)?.into()))
    }
}

impl LoadedTls {
    fn new(material: TlsMaterial, files: &ServerTlsFiles) -> io::Result<Self> {
        let client_verifier = match &material.client_ca {
            Some(authorities) => {
                let name = files.client_name.clone().map(ServerName::try_from).transpose();
                Some(Arc::new(ClientOrReplicaVerifier {
                    verifier: Arc::new(ClientVerifier::new(authorities).map_err(explain_error)?),
                    client_name: name
                        .map_err(|error| io::Error::other(format!("GRPC_CLIENT_TLS_SAN: {error}")))?,
                    own_server_cert: material.identity.chain.first().cloned(),
                }))
            }
            None => None,
        };
        let resolver = material.identity.cert_resolver();
        let resolver = resolver.map_err(|error| file_error(&files.identity.cert, error))?;
        let server_configs = ServerConfigs::new(|provider| {
            let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
            let builder = builder.map_err(io::Error::other)?;
            let builder = match &client_verifier {
                Some(verifier) => builder.with_client_cert_verifier(verifier.clone()),
                None => builder.with_no_client_auth(),
            };
            let mut server = builder.with_cert_resolver(resolver.clone());
            server.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
            // Connections are long-lived, and a resumed session would skip the check of the client certificate.
            server.session_storage = Arc::new(NoServerSessionStorage {});
            server.send_tls13_tickets = 0;
            io::Result::Ok(server)
        })?;
        // The server certificate is not verified. Peer discovery only returns addresses to try, and the gossip key
        // authenticates the nodes at those addresses.
        let verifier = ServerVerifier::insecure();
        Ok(Self {
            replica_client_config: client(verifier, Some(&material.identity))?,
            server_configs,
            material,
        })
    }
}

/// Builds the TLS configuration of the xDS client from `files`. Blocks on file I/O.
pub(crate) fn load_client_config(files: &ClientTlsFiles) -> io::Result<Arc<ClientConfig>> {
    let verifier = match &files.ca {
        Some(path) => ServerVerifier::from_ca_file(&read_certificates(path)?),
        None => ServerVerifier::from_system_cas(&rustls_native_certs::load_native_certs().certs),
    };
    let identity = files.identity.as_ref().map(TlsIdentity::read).transpose()?;
    client(verifier.map_err(explain_error)?, identity.as_ref())
}

fn client(verifier: ServerVerifier, identity: Option<&TlsIdentity>) -> io::Result<Arc<ClientConfig>> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(io::Error::other)?.dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(identity) => builder.with_client_cert_resolver(identity.cert_resolver()?),
        None => builder.with_no_client_auth(),
    };
    config.kx_selector = &weir_tls::OneKeyShare;
    config.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
    Ok(Arc::new(config))
}

fn read_certificates(path: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read_tls_file(path)?).collect();
    let certificates = certificates.ok().filter(|certificates| !certificates.is_empty());
    certificates.ok_or_else(|| file_error(path, "contains no PEM certificate"))
}

fn read_tls_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| file_error(path, error))?;
    Ok(weir_tls::without_byte_order_marks(&bytes))
}

#[expect(clippy::needless_pass_by_value, reason = "an argument of `map_err`")]
fn explain_error(error: rustls::Error) -> io::Error {
    io::Error::other(explain(&error))
}

fn file_error(path: &Path, problem: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("{}: {problem}", path.display()))
}

/// The paths of a certificate chain and its private key.
#[derive(Clone)]
pub(crate) struct KeyPairFiles {
    pub(crate) cert: PathBuf,
    pub(crate) key: PathBuf,
}

#[derive(Clone)]
pub(crate) struct ServerTlsFiles {
    pub(crate) identity: KeyPairFiles,
    pub(crate) client_ca: Option<PathBuf>,
    pub(crate) client_name: Option<String>,
}

#[derive(Clone)]
pub(crate) struct ClientTlsFiles {
    pub(crate) identity: Option<KeyPairFiles>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) server_name: Option<String>,
}
