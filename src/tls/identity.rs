//! Pairs a certificate of any X.509 version with its private key.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys};

use crate::explain::{SUPPORTED_KEYS, rejection};
use crate::{key, provider};

/// ring signs with RSA keys up to this size.
const RSA_SIGNING_BITS_MAX: usize = 4096;

/// Prepares `chain` and its key for handshakes.
///
/// # Errors
/// The key type is unsupported, or the key is invalid or belongs to another certificate. No error contains key material.
pub fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    private: PrivateKeyDer<'static>,
) -> Result<Arc<CertifiedKey>, Error> {
    let certificate = key::parse(chain.first().ok_or(Error::NoCertificatesPresented)?)?;
    if let Some(kind) = key::unsupported(&certificate, RSA_SIGNING_BITS_MAX) {
        return Err(rejection(format!(
            "{kind} keys are not supported; use {SUPPORTED_KEYS}"
        )));
    }
    let signer = provider().key_provider.load_private_key(private)?;
    if signer.public_key() != Some(key::public_key(&certificate)?) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    Ok(Arc::new(CertifiedKey::new(chain, signer)))
}
