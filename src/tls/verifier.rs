//! Certificate verifiers for rustls. Each asks rustls first, so the certificates of the web PKI are verified by it alone.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

use crate::direct::{Anchors, Role};
use crate::explain::rejection;
use crate::key::{Signature, verify_tls12, verify_tls13};
use crate::provider;

/// Verifies servers.
#[derive(Debug)]
pub struct ServerVerifier(Option<(Arc<WebPkiServerVerifier>, Anchors)>);

/// Verifies clients.
#[derive(Debug)]
pub struct ClientVerifier {
    standard: Arc<dyn ClientCertVerifier>,
    anchors: Anchors,
    is_mandatory: bool,
}

fn roots(certificates: &[CertificateDer<'_>]) -> Arc<RootCertStore> {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates.iter().cloned());
    Arc::new(store)
}

impl ServerVerifier {
    /// Trusts the certificates of an operator's CA file.
    ///
    /// # Errors
    /// None of them is usable.
    pub fn private(certificates: &[CertificateDer<'_>]) -> Result<Self, Error> {
        Self::new(certificates, Anchors::new(certificates))
    }

    /// Trusts the system's CAs, by the rules of the web PKI only.
    ///
    /// # Errors
    /// None of them is usable.
    pub fn public(certificates: &[CertificateDer<'_>]) -> Result<Self, Error> {
        Self::new(certificates, Anchors::default())
    }

    /// Accepts any certificate. The server must still have its private key.
    #[must_use]
    pub fn insecure() -> Self {
        Self(None)
    }

    fn new(certificates: &[CertificateDer<'_>], anchors: Anchors) -> Result<Self, Error> {
        let standard = WebPkiServerVerifier::builder_with_provider(roots(certificates), provider()).build();
        Ok(Self(Some((
            standard.map_err(|error| rejection(error.to_string()))?,
            anchors,
        ))))
    }
}

impl ClientVerifier {
    /// Requires a certificate, and trusts the certificates of an operator's CA file.
    ///
    /// # Errors
    /// None of them is usable.
    pub fn new(certificates: &[CertificateDer<'_>]) -> Result<Self, Error> {
        let standard = WebPkiClientVerifier::builder_with_provider(roots(certificates), provider()).build();
        Ok(Self {
            standard: standard.map_err(|error| rejection(error.to_string()))?,
            anchors: Anchors::new(certificates),
            is_mandatory: true,
        })
    }

    /// Also accepts clients without a certificate.
    #[must_use]
    pub fn optional(self) -> Self {
        Self {
            is_mandatory: false,
            ..self
        }
    }
}

/// The methods that both verifier traits have: the proof that the peer has the private key.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Signature {
            verify_tls12(message, leaf, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Signature {
            verify_tls13(message, leaf, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            provider()
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some((standard, anchors)) = &self.0
            && let Err(error) = standard.verify_server_cert(leaf, chain, name, ocsp, now)
        {
            anchors.reconsider(leaf, Role::Server(name), now, error)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    handshake_signatures!();
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.standard.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if let Err(error) = self.standard.verify_client_cert(leaf, chain, now) {
            self.anchors.reconsider(leaf, Role::Client, now, error)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    handshake_signatures!();
}
