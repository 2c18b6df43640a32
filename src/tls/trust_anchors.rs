//! Verifies a peer against trusted certificates.
//!
//! A trusted certificate has up to two roles. If it is self-signed, it is *pinned*: a peer may present exactly that certificate.
//! If its constraints allow it, it is an *issuer*, at which a chain may end, as with `openssl verify -partial_chain`.

use std::cell::Cell;

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DistinguishedName, Error, RootCertStore};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};

use crate::alt_names::verify_alt_names;
use crate::constraints::{Purpose, check_chain};
use crate::errors::{certificate_error, from_webpki};
use crate::x509_fields::CertFields;
use crate::{direct_trust, provider};

/// The identity that a peer must prove.
#[derive(Clone, Copy)]
pub(crate) enum PeerRole<'n> {
    Server(&'n ServerName<'n>),
    /// A server with one of these subject alternative names.
    ServerWithAltName(&'n [String]),
    Client,
}

/// The origin of trusted certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnchorSource {
    CaFile,
    System,
}

/// The trusted certificates of one verifier.
#[derive(Debug)]
pub(crate) struct Anchors {
    store: RootCertStore,
    /// The parsed certificates, in the same order as in `store`.
    anchors: Vec<Anchor>,
    source: AnchorSource,
}

#[derive(Debug)]
pub(crate) struct Anchor {
    pub(crate) fields: CertFields,
    /// The encoded certificate, or `None` for a system CA. A peer may not present a system CA as its certificate, and storing
    /// the encoding would cost one copy per upstream.
    pub(crate) der: Option<CertificateDer<'static>>,
}

impl PeerRole<'_> {
    pub(crate) fn purpose(self) -> Purpose {
        match self {
            Self::Server(_) | Self::ServerWithAltName(_) => Purpose::Server,
            Self::Client => Purpose::Client,
        }
    }
}

impl Anchor {
    pub(crate) fn is_pinned_leaf(&self, leaf: &CertificateDer<'_>) -> bool {
        self.fields.is_self_issued() && self.der.as_deref() == Some(&**leaf)
    }
}

impl Anchors {
    /// Skips malformed certificates, and fails if none is left.
    pub(crate) fn new(certificates: &[CertificateDer<'_>], source: AnchorSource) -> Result<Self, Error> {
        let (mut store, mut anchors) = (RootCertStore::empty(), Vec::new());
        for der in certificates {
            if let Some(fields) = CertFields::parse(der)
                && store.add(der.clone()).is_ok()
            {
                let is_needed = source == AnchorSource::CaFile || fields.extensions.is_ca != Some(true);
                let der = is_needed.then(|| der.clone().into_owned());
                anchors.push(Anchor { fields, der });
            }
        }
        if anchors.is_empty() {
            return Err(certificate_error("no valid CA certificate found".to_owned()));
        }
        Ok(Self {
            store,
            anchors,
            source,
        })
    }

    pub(crate) fn subjects(&self) -> Vec<DistinguishedName> {
        self.store.subjects()
    }

    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        role: PeerRole<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let path = self.find_path(leaf, chain, role.purpose(), now);
        let verified = path.and_then(|()| match role {
            PeerRole::Server(name) => verify_server_name(&ParsedCertificate::try_from(leaf)?, name),
            PeerRole::ServerWithAltName(names) => verify_alt_names(leaf, names),
            PeerRole::Client => Ok(()),
        });
        match verified {
            Err(error) if self.source == AnchorSource::CaFile => {
                direct_trust::verify_after_webpki_rejection(&self.anchors, leaf, role, now, error)
            }
            verified => verified,
        }
    }

    /// Tries the paths that the web PKI allows until one also meets OpenSSL's constraints.
    fn find_path(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), Error> {
        let usage = match purpose {
            Purpose::Server => KeyUsage::server_auth(),
            Purpose::Client => KeyUsage::client_auth(),
        };
        let violation = Cell::new(None);
        let check = |path: &VerifiedPath<'_>| {
            self.check_path(leaf, path, purpose, now).map_err(|error| {
                violation.set(Some(error));
                webpki::Error::UnknownIssuer
            })
        };
        let algorithms = provider().signature_verification_algorithms.all;
        let parsed = EndEntityCert::try_from(leaf).map_err(from_webpki)?;
        let roots = &self.store.roots;
        let path = parsed.verify_for_usage(algorithms, roots, chain, now, usage, None, Some(&check));
        path.map(drop)
            .map_err(|error| violation.take().unwrap_or_else(|| from_webpki(error)))
    }

    fn check_path(
        &self,
        leaf: &CertificateDer<'_>,
        path: &VerifiedPath<'_>,
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), Error> {
        // Find the anchor by pointer, because a renewed CA can have the same name and key but different constraints.
        let mut anchors = self.store.roots.iter().zip(&self.anchors);
        let found = anchors.find(|(root, _)| std::ptr::eq(*root, path.anchor()));
        let (_, anchor) = found.ok_or(CertificateError::UnknownIssuer)?;
        let read = |der: &[u8]| CertFields::parse(der).ok_or(CertificateError::BadEncoding);
        let intermediates = path.intermediate_certificates().map(|ca| read(&ca.der()));
        let intermediates = intermediates.collect::<Result<Vec<_>, _>>()?;
        let issuers = match anchor.is_pinned_leaf(leaf) {
            true => Vec::new(),
            false => intermediates.iter().chain([&anchor.fields]).collect(),
        };
        check_chain(&read(leaf)?, &issuers, purpose, now)
    }
}
