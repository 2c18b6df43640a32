//! The TLS configuration and handshake of one listener.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::crypto::ring::Ticketer;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{self, Acceptor, NoServerSessionStorage};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{ServerConfig, SupportedProtocolVersion};
use tokio_rustls::server::{StartHandshake, TlsStream};
use weir_config::{ClientAuth, PemSource, TlsConfig, TlsVersion};
use weir_tls::{ClientVerifier, ServerConfigs, explain};

use super::certificate::{ServedCertificate, SniResolver};
use super::client_cert::{ClientCertificate, client_name, xfcc_header_value};
use super::expiry::FileValidity;
use super::pem::{PemFile, hash_file_contents};
use super::{ALPN_HTTP2, ALPN_HTTP11, TlsError};
use crate::transport::socket::Socket;

const TLS13_ONLY: &[&SupportedProtocolVersion] = &[&TLS13];
const TLS12_AND_13: &[&SupportedProtocolVersion] = &[&TLS13, &TLS12];

/// Terminates TLS for one listener, on all workers. A reload does not affect established connections.
pub(crate) struct TlsTerminator {
    settings: TlsConfig,
    /// The configuration key of the TLS section, such as `listen[0].tls`.
    setting_path: String,
    loaded: ArcSwap<LoadedTls>,
}

/// A client connection that has completed its TLS handshake.
pub(crate) struct TlsConnection {
    /// The TLS stream.
    pub(crate) stream: TlsStream<Socket>,
    /// The client's certificate; empty if it sent none.
    pub(crate) certificate: ClientCertificate,
}

/// The TLS configuration built from a listener's files.
struct LoadedTls {
    configs: ServerConfigs,
    /// The display name of each certificate and CA file, and its expiry in Unix seconds.
    cert_expiries: Vec<FileValidity>,
    /// A hash of the files, to detect changes.
    files_digest: [u8; 32],
}

impl TlsTerminator {
    /// Loads the files of `section`, whose configuration key is `key`. Blocks.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub(super) fn load(section: &TlsConfig, key: &str) -> Result<Self, TlsError> {
        let loaded = PemFiles::read(section, key)?.build_tls(section)?;
        Ok(Self {
            settings: section.clone(),
            setting_path: key.to_owned(),
            loaded: ArcSwap::from_pointee(loaded),
        })
    }

    /// Whether this terminator was built from a section equal to `section`.
    pub(super) fn has_same_settings(&self, section: &TlsConfig) -> bool {
        self.settings == *section
    }

    /// Returns the display name of each certificate and CA file, and its expiry in Unix seconds.
    pub(super) fn cert_expiries(&self) -> Vec<FileValidity> {
        self.loaded.load().cert_expiries.clone()
    }

    /// Reloads the files, and returns whether any had changed. Blocks.
    ///
    /// # Errors
    /// A file is unreadable or invalid. The previous configuration stays active.
    pub(super) fn reload(&self) -> Result<bool, TlsError> {
        if !pem_paths(&self.settings).any(|path| matches!(PemSource::from(path), PemSource::File(_))) {
            return Ok(false);
        }
        let files = PemFiles::read(&self.settings, &self.setting_path)?;
        if files.digest() == self.loaded.load().files_digest {
            return Ok(false);
        }
        self.loaded.store(files.build_tls(&self.settings)?.into());
        Ok(true)
    }

    /// Performs the handshake, whose `hello` may have been read already. On failure, the client receives an alert.
    ///
    /// # Errors
    /// The client sent invalid TLS, the negotiation failed, or the connection broke.
    pub(crate) async fn accept(
        &self,
        stream: Socket,
        hello: Option<server::Accepted>,
    ) -> io::Result<TlsConnection> {
        let start = match hello {
            Some(hello) => StartHandshake::from_parts(hello, stream),
            None => LazyConfigAcceptor::new(Acceptor::default(), stream).await?,
        };
        let config = self.loaded.load().configs.select(&start.client_hello());
        let stream = start.into_stream(config).await?;
        let client_auth = self.settings.client_auth.as_ref();
        let forwards = client_auth.is_some_and(|auth| auth.forward);
        let chain = stream.get_ref().1.peer_certificates();
        let leaf = chain.and_then(<[_]>::first);
        let certificate = ClientCertificate {
            xfcc_header: leaf.filter(|_| forwards).map(xfcc_header_value),
            name: leaf.and_then(client_name),
        };
        Ok(TlsConnection { stream, certificate })
    }
}

/// Returns the paths of all certificates, keys and CAs in `section`.
fn pem_paths(section: &TlsConfig) -> impl Iterator<Item = &Path> {
    let certs_and_keys = section.certificates.iter().flat_map(|it| [&it.cert, &it.key]);
    let paths = certs_and_keys.chain(section.client_auth.as_ref().map(|auth| &auth.ca));
    paths.map(PathBuf::as_path)
}

/// The current contents of a listener's TLS files.
struct PemFiles {
    /// Each certificate with its key.
    certs_and_keys: Vec<(PemFile, PemFile)>,
    client_ca: Option<PemFile>,
}

impl PemFiles {
    fn read(section: &TlsConfig, key: &str) -> Result<Self, TlsError> {
        let certs_and_keys = section.certificates.iter().enumerate().map(|(index, pair)| {
            let open = |path: &Path, name| {
                PemFile::read_for_setting(path, &format!("{key}.certificates[{index}].{name}"))
            };
            Ok((open(&pair.cert, "cert")?, open(&pair.key, "key")?))
        });
        let open_ca = |ca: &Path| PemFile::read_for_setting(ca, &format!("{key}.client_ca"));
        let client_auth = section.client_auth.as_ref();
        Ok(Self {
            certs_and_keys: certs_and_keys.collect::<Result<_, TlsError>>()?,
            client_ca: client_auth.map(|auth| open_ca(&auth.ca)).transpose()?,
        })
    }

    fn digest(&self) -> [u8; 32] {
        let certs_and_keys = self.certs_and_keys.iter().flat_map(|(cert, key)| [cert, key]);
        hash_file_contents(certs_and_keys.chain(&self.client_ca))
    }

    fn build_tls(&self, section: &TlsConfig) -> Result<LoadedTls, TlsError> {
        let certs_and_keys = self.certs_and_keys.iter().zip(&section.certificates);
        let served = certs_and_keys.map(|((cert, key), config)| {
            let served = ServedCertificate::new(cert, key, &config.hosts)?;
            Ok((cert.display_name(served.display_name()), served))
        });
        let (names, served): (Vec<_>, Vec<_>) = served.collect::<Result<_, TlsError>>()?;
        let expiries = served.iter().map(|one| one.validity.clone());
        let ca_expiry = self.client_ca.as_ref().and_then(PemFile::ca_expiry);
        Ok(LoadedTls {
            configs: self.server_configs(section, &served)?,
            cert_expiries: names.into_iter().zip(expiries).chain(ca_expiry).collect(),
            files_digest: self.digest(),
        })
    }

    fn server_configs(
        &self,
        section: &TlsConfig,
        served: &[ServedCertificate],
    ) -> Result<ServerConfigs, TlsError> {
        let setup = |error: &dyn std::fmt::Display| TlsError::Setup(error.to_string());
        let versions = match section.min_version {
            TlsVersion::Tls12 => TLS12_AND_13,
            TlsVersion::Tls13 => TLS13_ONLY,
        };
        let verifier = self.client_verifier(section)?;
        let certificates = SniResolver::new(served);
        let certificates = Arc::new(certificates.ok_or_else(|| setup(&"no certificate configured"))?);
        ServerConfigs::new(|provider| {
            let builder = ServerConfig::builder_with_provider(provider).with_protocol_versions(versions);
            let builder = builder.map_err(|error| setup(&error))?;
            let builder = match &verifier {
                Some(verifier) => builder.with_client_cert_verifier(Arc::clone(verifier)),
                None => builder.with_no_client_auth(),
            };
            let mut config = builder.with_cert_resolver(certificates.clone());
            config.alpn_protocols = vec![ALPN_HTTP2.to_vec(), ALPN_HTTP11.to_vec()];
            if self.client_ca.is_none() {
                // Stateless tickets let a client resume its session on any worker.
                config.ticketer = Ticketer::new().map_err(|error| setup(&error))?;
            } else {
                // A resumed session would admit a client whose certificate has since expired.
                config.session_storage = Arc::new(NoServerSessionStorage {});
                config.send_tls13_tickets = 0;
            }
            Ok(config)
        })
    }

    fn client_verifier(&self, section: &TlsConfig) -> Result<Option<Arc<dyn ClientCertVerifier>>, TlsError> {
        let (Some(file), Some(auth)) = (&self.client_ca, &section.client_auth) else {
            return Ok(None);
        };
        let verifier = ClientVerifier::new(&file.ca_certs()?)
            .map_err(|error| file.invalid_cert_error(explain(&error)))?;
        Ok(Some(Arc::new(match auth.mode {
            ClientAuth::Required => verifier,
            ClientAuth::Optional => verifier.optional(),
        })))
    }
}
