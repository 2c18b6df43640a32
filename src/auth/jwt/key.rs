//! JWT verification keys, and the ring backend for `jsonwebtoken`.

use std::fmt;
use std::sync::Once;

use base64::Engine as _;
use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::signature::{self, Verifier};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use ring::{hmac, signature as ring_signature};
use sha2::{Digest as _, Sha256};
use thiserror::Error as ThisError;

use crate::credential_source::{BASE64, BASE64_URL};

/// The minimum DER size of a 2,048-bit RSA key (RFC 8017 §A.1.1). ring rejects the signatures of shorter keys.
const RSA_DER_BYTES_MIN: usize = 266;

/// A key that verifies JWT signatures.
#[derive(Clone)]
pub struct TokenKey {
    key: DecodingKey,
    /// The algorithm that the key is restricted to. `None` allows all algorithms of its key type.
    algorithm: Option<Algorithm>,
    /// The key as written in the configuration, for comparison and output.
    source_text: String,
    fingerprint: [u8; 32],
}

/// The reason why a string is not a valid JWT key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ThisError)]
pub enum NoKey {
    /// The secret is empty, or the value after `base64:` is not valid base64.
    #[error("empty secret, or invalid base64 after `base64:`")]
    Garbled,
    /// The text is not PEM, or contains no public key.
    #[error("invalid PEM public key")]
    Unreadable,
    /// The text is a private key, which only the issuer should have.
    #[error("expected a public key, found a private key")]
    Private,
    /// The RSA key is so short that its signatures could be forged.
    #[error("the RSA key is shorter than 2,048 bits")]
    Short,
    /// The key's elliptic curve is not supported.
    #[error("unsupported elliptic curve, expected P-256, P-384 or Ed25519")]
    Curve,
}

/// A signed message and its signature.
pub(crate) struct SignedMessage<'t> {
    pub(crate) message: &'t [u8],
    /// The signature in base64url.
    pub(crate) signature: &'t str,
}

impl TokenKey {
    /// Creates a shared secret (HS256, HS384, HS512) from `text` itself, or from its base64 value if it starts with `base64:`.
    ///
    /// # Errors
    /// The secret is empty, or the value after `base64:` is not valid base64.
    pub fn of_secret(text: &str) -> Result<Self, NoKey> {
        let key = match text.strip_prefix("base64:") {
            None => DecodingKey::from_secret(text.as_bytes()),
            Some(encoded) => {
                let decoded = BASE64_URL.decode(encoded).or_else(|_| BASE64.decode(encoded));
                DecodingKey::from_secret(&decoded.map_err(|_| NoKey::Garbled)?)
            }
        };
        Ok(Self::new(key.map_err(|_| NoKey::Garbled)?, text))
    }

    /// Parses a public key or a certificate in PEM (RS256 to PS512, ES256, ES384, EdDSA).
    ///
    /// # Errors
    /// The text is not a supported public key; see [`NoKey`].
    pub fn of_pem(text: &str) -> Result<Self, NoKey> {
        let pem = text.trim().as_bytes();
        if text.contains("PRIVATE KEY") {
            return Err(NoKey::Private);
        }
        if let Ok(key) = DecodingKey::from_rsa_pem(pem) {
            let is_short =
                matches!(key.kind(), DecodingKeyKind::SecretOrDer(der) if der.len() < RSA_DER_BYTES_MIN);
            if is_short {
                return Err(NoKey::Short);
            }
            return Ok(Self::new(key, text));
        }
        if let Ok(key) = DecodingKey::from_ed_pem(pem) {
            return Ok(Self::new(key, text));
        }
        let key = DecodingKey::from_ec_pem(pem).map_err(|_| NoKey::Unreadable)?;
        match key.kind() {
            DecodingKeyKind::SecretOrDer(point)
                if matches!(point.len(), P256_POINT_BYTES | P384_POINT_BYTES) =>
            {
                Ok(Self::new(key, text))
            }
            _ => Err(NoKey::Curve),
        }
    }

    /// Restricts the key to `algorithm`; `None` if it cannot be used with that algorithm.
    pub(crate) fn restricted_to(self, algorithm: &str) -> Option<Self> {
        let only = algorithm.parse().ok().filter(|_| self.is_for(algorithm))?;
        Some(Self {
            algorithm: Some(only),
            ..self
        })
    }

    pub(crate) fn new(key: DecodingKey, text: &str) -> Self {
        let material = match key.kind() {
            DecodingKeyKind::SecretOrDer(bytes) => Sha256::new_with_prefix([0]).chain_update(bytes),
            DecodingKeyKind::RsaModulusExponent { n, e } => Sha256::new_with_prefix([1])
                .chain_update(n.len().to_be_bytes())
                .chain_update(n)
                .chain_update(e),
        };
        Self {
            fingerprint: material.finalize().into(),
            key,
            algorithm: None,
            source_text: text.to_owned(),
        }
    }

    /// SHA-256 of the key material, which is the same after a reload or a new fetch.
    #[doc(hidden)]
    pub fn fingerprint(&self) -> &[u8; 32] {
        &self.fingerprint
    }

    /// Returns whether the key can verify signatures of `algorithm`.
    #[must_use]
    pub fn is_for(&self, algorithm: &str) -> bool {
        let fits = |algorithm| {
            // A public key is never used as an HMAC secret, whichever algorithm the token names.
            self.key.family().algorithms().contains(&algorithm)
                && self.algorithm.is_none_or(|only| only == algorithm)
        };
        algorithm.parse().is_ok_and(fits)
    }

    /// Returns the key as written in the configuration.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.source_text
    }

    /// Returns whether the key is a shared secret rather than a public key.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        self.key.family() == AlgorithmFamily::Hmac
    }

    /// Verifies the signature in `signed` with this key and the token's `algorithm`.
    pub(crate) fn verifies_signature(&self, algorithm: &str, signed: &SignedMessage<'_>) -> bool {
        static INSTALL_PROVIDER: Once = Once::new();
        // If another crypto provider is already installed in this process, keep it. It performs the same checks.
        INSTALL_PROVIDER.call_once(|| {
            let _ = RING_PROVIDER.install_default();
        });
        let check = |algorithm| {
            let checked =
                jsonwebtoken::crypto::verify(signed.signature, signed.message, &self.key, algorithm);
            checked.unwrap_or(false)
        };
        self.is_for(algorithm) && algorithm.parse().is_ok_and(check)
    }
}

impl PartialEq for TokenKey {
    fn eq(&self, other: &Self) -> bool {
        (&self.source_text, self.algorithm) == (&other.source_text, other.algorithm)
    }
}

impl Eq for TokenKey {}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}

/// Bytes of an uncompressed point (SEC 1 §2.3.3).
const P256_POINT_BYTES: usize = 65;
const P384_POINT_BYTES: usize = 97;

/// The `jsonwebtoken` provider that verifies signatures with ring. It cannot sign.
static RING_PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(Error::from(ErrorKind::InvalidAlgorithm)),
    verifier_factory: |algorithm, key| {
        Ok(Box::new(RingVerifier {
            algorithm: *algorithm,
            key: key.clone(),
        }))
    },
    key_utils: KeyUtils::new_unimplemented(),
};

struct RingVerifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), signature::Error> {
        let secret = |algorithm| match self.key.kind() {
            DecodingKeyKind::SecretOrDer(secret) => {
                hmac::verify(&hmac::Key::new(algorithm, secret), message, signature)
            }
            DecodingKeyKind::RsaModulusExponent { .. } => Err(ring::error::Unspecified),
        };
        let rsa = |parameters: &'static ring_signature::RsaParameters| match self.key.kind() {
            DecodingKeyKind::SecretOrDer(der) => {
                ring_signature::UnparsedPublicKey::new(parameters, der).verify(message, signature)
            }
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                ring_signature::RsaPublicKeyComponents { n, e }.verify(parameters, message, signature)
            }
        };
        let curve = |parameters: &'static dyn ring_signature::VerificationAlgorithm| match self.key.kind() {
            DecodingKeyKind::SecretOrDer(point) => {
                ring_signature::UnparsedPublicKey::new(parameters, point).verify(message, signature)
            }
            DecodingKeyKind::RsaModulusExponent { .. } => Err(ring::error::Unspecified),
        };
        let verified = match self.algorithm {
            Algorithm::HS256 => secret(hmac::HMAC_SHA256),
            Algorithm::HS384 => secret(hmac::HMAC_SHA384),
            Algorithm::HS512 => secret(hmac::HMAC_SHA512),
            Algorithm::RS256 => rsa(&ring_signature::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => rsa(&ring_signature::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => rsa(&ring_signature::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => rsa(&ring_signature::RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => rsa(&ring_signature::RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => rsa(&ring_signature::RSA_PSS_2048_8192_SHA512),
            Algorithm::ES256 => curve(&ring_signature::ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => curve(&ring_signature::ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDSA => curve(&ring_signature::ED25519),
            _ => Err(ring::error::Unspecified),
        };
        verified.map_err(|_| signature::Error::new())
    }
}

#[cfg(test)]
mod tests {
    use super::super::token::Token;
    use super::*;

    const TOKEN_FIXTURES_JSON: &str = include_str!("tests/tokens.json");

    fn load_token_fixtures() -> serde_json::Value {
        serde_json::from_str(TOKEN_FIXTURES_JSON).unwrap()
    }

    /// The example key from RFC 7515, appendix A.1.
    const RFC_KEY: &str =
        "AyM1SysPpbyDfgZld3umj1qzKObwVMkoqQ-EstJQLr_T-1qS0gZH75aKtMN3Yj0iPS4hcgUuTwjAzZr1Z9CAow";
    const RFC_TOKEN: &str = "eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQo\
                             gImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";

    #[test]
    fn the_example_of_the_standard_is_confirmed_by_its_key_alone() {
        let token = Token::parse(RFC_TOKEN).unwrap();
        let key = TokenKey::of_secret(&format!("base64:{RFC_KEY}")).unwrap();
        assert!(token.is_signed_by([&key]));
        assert!(key.is_for("HS512") && !key.is_for("RS256"));
        assert!(!token.is_signed_by([&TokenKey::of_secret(RFC_KEY).unwrap()]));
        let changed = RFC_TOKEN.replace("eyJpc3MiOiJqb2Ui", "eyJpc3MiOiJqb2Ei");
        assert!(!Token::parse(&changed).unwrap().is_signed_by([&key]));
    }

    #[test]
    fn each_algorithm_confirms_what_its_key_has_signed_and_nothing_else() {
        let fixtures = load_token_fixtures();
        let signed = fixtures["signed"].as_array().unwrap();
        assert_eq!(signed.len(), 9);
        let text = |fixture: &serde_json::Value, key: &str| fixture[key].as_str().unwrap().to_owned();
        for fixture in signed {
            let (algorithm, pem) = (text(fixture, "algorithm"), text(fixture, "public_key"));
            let jwk = super::super::jwk::parse_jwk(&fixture["jwk"]).unwrap();
            assert_eq!(jwk.id, Some(algorithm.to_lowercase()));
            let keys = [TokenKey::of_pem(&pem).unwrap(), jwk.key];
            for other in signed {
                let (token, its_pem) = (text(other, "token"), text(other, "public_key"));
                let token = Token::parse(&token).unwrap();
                assert_eq!(token.is_signed_by([&keys[0]]), its_pem == pem, "{algorithm}");
                assert_eq!(token.is_signed_by([&keys[1]]), other == fixture, "{algorithm}");
                // A token that was signed with the public key as an HMAC secret is rejected.
                assert!(!token.is_signed_by([&TokenKey::of_secret(&its_pem).unwrap()]));
            }
        }
    }

    #[test]
    fn a_key_that_could_confirm_nothing_says_why() {
        let refused = &load_token_fixtures()["refused"];
        let of_pem = |text: &str| TokenKey::of_pem(text).unwrap_err();
        assert_eq!(of_pem(refused["short"].as_str().unwrap()), NoKey::Short);
        assert_eq!(of_pem(refused["curve"].as_str().unwrap()), NoKey::Curve);
        assert_eq!(of_pem("-----BEGIN PRIVATE KEY-----\nMIG"), NoKey::Private);
        assert_eq!(of_pem("no key"), NoKey::Unreadable);
        for secret in ["base64:?", "base64:", ""] {
            assert_eq!(TokenKey::of_secret(secret).unwrap_err(), NoKey::Garbled);
        }
    }
}
