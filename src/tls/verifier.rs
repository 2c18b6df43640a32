//! Certificate verifiers for rustls.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved, SignatureScheme};

use crate::provider;
use crate::public_key::{parse_version_1, public_key, verify_signature};
use crate::trust_anchors::{AnchorSource, Anchors, PeerRole};

/// Verifies servers.
#[derive(Debug)]
pub struct ServerVerifier {
    anchors: Option<Anchors>,
    alt_names: Vec<String>,
}

/// Verifies clients.
#[derive(Debug)]
pub struct ClientVerifier {
    anchors: Anchors,
    subjects: Vec<DistinguishedName>,
    is_mandatory: bool,
}

impl ServerVerifier {
    /// Trusts the certificates of an operator's CA file.
    ///
    /// # Errors
    /// None of them is usable.
    pub fn from_ca_file(certificates: &[CertificateDer<'_>]) -> Result<Self, Error> {
        Ok(Self::new(Some(Anchors::new(certificates, AnchorSource::CaFile)?)))
    }

    /// Trusts the system's CAs, for certificates of the web PKI only.
    ///
    /// # Errors
    /// None of them is usable.
    pub fn from_system_cas(certificates: &[CertificateDer<'_>]) -> Result<Self, Error> {
        Ok(Self::new(Some(Anchors::new(certificates, AnchorSource::System)?)))
    }

    /// Creates a verifier that accepts any certificate. The server must still prove that it has the certificate's private key.
    #[must_use]
    pub fn insecure() -> Self {
        Self::new(None)
    }

    /// Requires one of the subject alternative `names`, if there are any, instead of the server name.
    #[must_use]
    pub fn with_alt_names(mut self, names: &[String]) -> Self {
        self.alt_names = names.to_vec();
        self
    }

    fn new(anchors: Option<Anchors>) -> Self {
        Self {
            anchors,
            alt_names: Vec::new(),
        }
    }
}

impl ClientVerifier {
    /// Requires a certificate, and trusts the certificates of an operator's CA file.
    ///
    /// # Errors
    /// None of them is usable.
    pub fn new(certificates: &[CertificateDer<'_>]) -> Result<Self, Error> {
        let anchors = Anchors::new(certificates, AnchorSource::CaFile)?;
        Ok(Self {
            subjects: anchors.subjects(),
            anchors,
            is_mandatory: true,
        })
    }

    /// Also accepts clients without a certificate.
    #[must_use]
    pub fn optional(mut self) -> Self {
        self.is_mandatory = false;
        self
    }
}

/// Implements the handshake signature methods of both verifier traits. They check that the peer has the private key.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let supported = provider().signature_verification_algorithms;
            verify_tls12_signature(message, leaf, signed, &supported).or_else(|error| {
                let certificate = parse_version_1(leaf).ok_or(error)?;
                let mut schemes = supported.mapping.iter();
                let found = schemes.find(|(scheme, _)| *scheme == signed.scheme);
                let (_, algorithms) =
                    found.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
                verify_signature(&certificate, *algorithms, message, signed.signature())?;
                Ok(HandshakeSignatureValid::assertion())
            })
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let supported = provider().signature_verification_algorithms;
            verify_tls13_signature(message, leaf, signed, &supported).or_else(|error| {
                let key = public_key(&parse_version_1(leaf).ok_or(error)?)?;
                verify_tls13_signature_with_raw_key(message, &key, signed, &supported)
            })
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            let supported = provider().signature_verification_algorithms;
            supported.supported_schemes()
        }
    };
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(anchors) = &self.anchors {
            let role = match &self.alt_names[..] {
                [] => PeerRole::Server(name),
                names => PeerRole::ServerWithAltName(names),
            };
            anchors.verify(leaf, chain, role, now)?;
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
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.anchors.verify(leaf, chain, PeerRole::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    handshake_signatures!();
}
