//! Verifies the two kinds of peer certificates that OpenSSL accepts and rustls does not: X.509 version 1 (`openssl x509 -req`),
//! and certificates marked as a CA (`openssl req -x509`).
//!
//! No chain is built. The certificate must be pinned, or be signed by an issuer in the operator's CA file.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{Decode as _, Encode as _};

use crate::alt_names::verify_alt_names;
use crate::constraints::check_chain;
use crate::errors::certificate_error;
use crate::provider;
use crate::public_key::{self, Certificate};
use crate::trust_anchors::{Anchor, PeerRole};
use crate::x509_fields::CertFields;

/// Verifies a certificate that the web PKI rules rejected with `error`. Returns that error if no exception applies.
pub(crate) fn verify_after_webpki_rejection(
    anchors: &[Anchor],
    der: &CertificateDer<'_>,
    role: PeerRole<'_>,
    now: UnixTime,
    error: Error,
) -> Result<(), Error> {
    let (Ok(parsed), Some(leaf)) = (public_key::parse_certificate(der), CertFields::parse(der)) else {
        return Err(error);
    };
    let has_names = leaf.extensions.san_types.is_some();
    let is_pinned = anchors.iter().any(|anchor| anchor.is_pinned_leaf(der));
    if is_pinned {
        check_chain(&leaf, &[], role.purpose(), now)?;
    } else {
        let form = match leaf.extensions.is_ca {
            _ if leaf.is_version_1 => "has X.509 version 1",
            Some(true) => "is marked as a CA (CA:TRUE)",
            _ if is_name_mismatch(&error) && !has_names => return Err(missing_san_error()),
            _ => return Err(error),
        };
        let named = anchors.iter().filter(|it| it.fields.subject == leaf.issuer);
        let issuers = named.filter(|anchor| has_signed(anchor, &parsed, der));
        let results = issuers.map(|issuer| check_chain(&leaf, &[&issuer.fields], role.purpose(), now));
        results.reduce(Result::or).unwrap_or_else(|| {
            Err(certificate_error(format!(
                "the peer's certificate {form}, so the configured CA file must contain the certificate itself if it is \
                 self-signed, or else its direct issuer, without name constraints and with a supported signature algorithm"
            )))
        })?;
    }
    match role {
        PeerRole::Client => Ok(()),
        PeerRole::ServerWithAltName(names) if has_names => verify_alt_names(der, names),
        PeerRole::Server(name) if has_names => verify_server_name(&ParsedCertificate::try_from(der)?, name),
        // Match the server name against the common name only for a pinned certificate, because a CA may sign a client
        // certificate with any common name.
        PeerRole::Server(name) if is_pinned => check_common_name(&parsed, name),
        PeerRole::Server(_) | PeerRole::ServerWithAltName(_) => Err(missing_san_error()),
    }
}

fn is_name_mismatch(error: &Error) -> bool {
    use CertificateError::{NotValidForName, NotValidForNameContext};
    matches!(
        error,
        Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })
    )
}

fn missing_san_error() -> Error {
    let text = "the server's certificate has no subjectAltName, and its common name is not used; reissue it with a subjectAltName";
    certificate_error(text.to_owned())
}

/// Returns whether `anchor` has signed `leaf`. `der` is the encoding of `leaf`. Returns false if `anchor` has name constraints
/// on alternative names, because this function does not evaluate them.
fn has_signed(anchor: &Anchor, leaf: &Certificate, der: &[u8]) -> bool {
    let Some(Ok(signer)) = anchor.der.as_ref().map(public_key::parse_certificate) else {
        return false;
    };
    if anchor.fields.extensions.name_constraints.is_some()
        || leaf.tbs_certificate().signature() != leaf.signature_algorithm()
    {
        return false;
    }
    // The signed bytes as they were sent, because encoding the parsed form could reorder a name.
    let parts = Vec::<AnyRef<'_>>::from_der(der).unwrap_or_default();
    let (Some(Ok(signed)), Some(signature)) =
        (parts.first().map(AnyRef::to_der), leaf.signature().as_bytes())
    else {
        return false;
    };
    let algorithms = provider().signature_verification_algorithms.all.iter();
    let algorithms = algorithms.filter(|algorithm| {
        public_key::is_algorithm(leaf.signature_algorithm(), &algorithm.signature_alg_id())
    });
    public_key::verify_signature(&signer, algorithms, &signed, signature).is_ok()
}

/// Checks that the common name of `leaf` matches `name`. A wildcard matches exactly one label (RFC 6125 §6.4.3).
fn check_common_name(leaf: &Certificate, name: &ServerName<'_>) -> Result<(), Error> {
    let common = leaf.tbs_certificate().subject().common_name().ok().flatten();
    let (common, host) = (common.map(String::from).unwrap_or_default(), name.to_str());
    let host_parent = host.split_once('.').map(|(_, rest)| rest);
    let is_match = match (common.strip_prefix("*."), name) {
        (Some(parent), ServerName::DnsName(_)) => {
            host_parent.is_some_and(|it| it.eq_ignore_ascii_case(parent))
        }
        _ => common.eq_ignore_ascii_case(&host),
    };
    if !is_match {
        let text = format!("the server's certificate is for the common name {common:?}, not for {host:?}");
        return Err(certificate_error(text));
    }
    Ok(())
}
