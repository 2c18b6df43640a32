//! Verifies client certificates. Replicas may call each other with the server certificate that they already have.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

type SignatureResult = Result<HandshakeSignatureValid, Error>;

/// Verifies client certificates. Accepts a certificate that the CA issued, for `client_name` if that is set. Also accepts this
/// server's own certificate, which other replicas present.
#[derive(Debug)]
pub(crate) struct ClientOrReplicaVerifier {
    pub(crate) verifier: Arc<dyn ClientCertVerifier>,
    pub(crate) client_name: Option<ServerName<'static>>,
    pub(crate) own_server_cert: Option<CertificateDer<'static>>,
}

impl ClientCertVerifier for ClientOrReplicaVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.own_server_cert.as_deref() == Some(&**leaf) {
            return Ok(ClientCertVerified::assertion());
        }
        if let Some(name) = &self.client_name {
            verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
        }
        self.verifier.verify_client_cert(leaf, chain, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.verifier.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.verifier.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
