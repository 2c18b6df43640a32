//! Pairs a certificate of any X.509 version with its private key.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys};

use crate::errors::{SUPPORTED_KEYS, certificate_error};
use crate::{provider, public_key};

/// The largest RSA key size with which ring can sign.
const RSA_SIGNING_BITS_MAX: usize = 4096;

/// The message for a key that rustls cannot load. rustls gives no reason, so this lists ring's requirements.
const UNREADABLE_KEY_MESSAGE: &str = "the private key is damaged or has an unsupported form: RSA keys must have 2048, 3072 or 4096 bits, \
                              and ECDSA keys must include the uncompressed public key";

/// Removes the UTF-8 byte order marks from `pem`. Windows editors add them, and they would hide the section that follows.
#[must_use]
pub fn without_byte_order_marks(pem: &[u8]) -> Vec<u8> {
    let lines = pem.split_inclusive(|byte| *byte == b'\n');
    let bytes = lines.flat_map(|line| line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line));
    bytes.copied().collect()
}

/// Prepares `chain` and its key for handshakes.
///
/// # Errors
/// The key type is unsupported, or the key is invalid or belongs to another certificate. No error contains key material.
pub fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    private: PrivateKeyDer<'static>,
) -> Result<Arc<CertifiedKey>, Error> {
    let certificate = public_key::parse_certificate(chain.first().ok_or(Error::NoCertificatesPresented)?)?;
    if let Some(kind) = public_key::unsupported_key_type(&certificate, RSA_SIGNING_BITS_MAX) {
        let text = format!("{kind} keys are not supported; use {SUPPORTED_KEYS}");
        return Err(certificate_error(text));
    }
    let signer = provider().key_provider.load_private_key(private);
    let signer = signer.map_err(|_| certificate_error(UNREADABLE_KEY_MESSAGE.to_owned()))?;
    if signer.public_key() != Some(public_key::public_key(&certificate)?) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(Arc::new(CertifiedKey::new(chain, signer)))
}
