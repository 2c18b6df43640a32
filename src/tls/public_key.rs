//! The public keys of certificates of any X.509 version, and signatures by them.

use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, Error};
use x509_cert::certificate::{CertificateInner, Raw, Version};
use x509_cert::der::asn1::{AnyRef, ObjectIdentifier, UintRef};
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::spki::AlgorithmIdentifierOwned;

const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const RSA_PSS: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.10");
const ECDSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
const ED448: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.113");
const P256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
const P384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.34");
const P521: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.35");

/// The first byte of an uncompressed curve point (SEC 1, section 2.3.3).
const UNCOMPRESSED_POINT: u8 = 4;

/// The largest RSA key size with which ring can verify signatures.
const RSA_VERIFIED_BITS_MAX: usize = 8192;

/// A parsed certificate. Like OpenSSL, this profile accepts serial numbers of more than 20 bytes.
pub type Certificate = CertificateInner<Raw>;

pub(crate) fn parse_certificate(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding.into())
}

pub(crate) fn public_key(certificate: &Certificate) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    let der = certificate.tbs_certificate().subject_public_key_info().to_der();
    Ok(der.map_err(|_| CertificateError::BadEncoding)?.into())
}

/// Returns the name of the certificate's key type, such as "ECDSA P-521", if Weir cannot verify signatures made with that type.
#[must_use]
pub fn unsupported_key(certificate: &CertificateDer<'_>) -> Option<String> {
    unsupported_key_type(&parse_certificate(certificate).ok()?, RSA_VERIFIED_BITS_MAX)
}

pub(crate) fn unsupported_key_type(certificate: &Certificate, rsa_bits_max: usize) -> Option<String> {
    let key = certificate.tbs_certificate().subject_public_key_info();
    let parameters = key.algorithm.parameters.as_ref();
    let curve = || parameters?.decode_as::<ObjectIdentifier>().ok();
    match key.algorithm.oid {
        ED25519 => None,
        ED448 => Some("Ed448".to_owned()),
        RSA_PSS => Some("RSA-PSS".to_owned()),
        ECDSA => match curve() {
            Some(P256 | P384) if key.subject_public_key.raw_bytes().first() != Some(&UNCOMPRESSED_POINT) => {
                Some("compressed ECDSA".to_owned())
            }
            Some(P256 | P384) => None,
            Some(P521) => Some("ECDSA P-521".to_owned()),
            Some(other) => Some(format!("ECDSA (curve {other})")),
            None => Some("ECDSA (explicit curve parameters)".to_owned()),
        },
        RSA => {
            let numbers = Vec::<UintRef<'_>>::from_der(key.subject_public_key.raw_bytes()).ok()?;
            let bits = numbers.first()?.as_bytes().len() * 8;
            (!(2048..=rsa_bits_max).contains(&bits)).then(|| format!("{bits}-bit RSA"))
        }
        other => Some(format!("algorithm {other}")),
    }
}

/// Returns whether the DER content of `algorithm` equals `expected`. rustls identifies algorithms in this form.
pub(crate) fn is_algorithm(algorithm: &AlgorithmIdentifierOwned, expected: &[u8]) -> bool {
    let der = algorithm.to_der().unwrap_or_default();
    AnyRef::from_der(&der).is_ok_and(|sequence| sequence.value() == expected)
}

/// Verifies `signature` with the key of `signer`, using those of `algorithms` that match its key type.
pub(crate) fn verify_signature<'a>(
    signer: &Certificate,
    algorithms: impl IntoIterator<Item = &'a &'static dyn SignatureVerificationAlgorithm>,
    message: &[u8],
    signature: &[u8],
) -> Result<(), Error> {
    let key = signer.tbs_certificate().subject_public_key_info();
    let bytes = key.subject_public_key.as_bytes();
    let bytes = bytes.ok_or(CertificateError::BadEncoding)?;
    let all = algorithms.into_iter();
    let mut fitting = all.filter(|algorithm| is_algorithm(&key.algorithm, &algorithm.public_key_alg_id()));
    match fitting.any(|algorithm| algorithm.verify_signature(bytes, message, signature).is_ok()) {
        true => Ok(()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// Parses a certificate if it has X.509 version 1, whose key rustls cannot read.
pub(crate) fn parse_version_1(der: &CertificateDer<'_>) -> Option<Certificate> {
    let certificate = parse_certificate(der).ok()?;
    (certificate.tbs_certificate().version() == Version::V1).then_some(certificate)
}
