//! JWT keys in a build without the Cargo feature `gateway`. They are not parsed, and verify no signature.

use std::fmt;

/// The text of a key.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenKey {
    text: String,
    is_secret: bool,
}

/// The error type for an invalid key. It cannot occur, because this build does not parse keys.
pub type NoKey = std::convert::Infallible;

pub(crate) struct SignedMessage<'t> {
    pub(crate) message: &'t [u8],
    pub(crate) signature: &'t str,
}

impl TokenKey {
    /// Stores `text` as a shared secret, without validating it.
    pub fn of_secret(text: &str) -> Result<Self, NoKey> {
        Ok(Self {
            text: text.to_owned(),
            is_secret: true,
        })
    }

    /// Stores `text` as a public key, without parsing it.
    pub fn of_pem(text: &str) -> Result<Self, NoKey> {
        Ok(Self {
            text: text.to_owned(),
            is_secret: false,
        })
    }

    /// Returns the configured text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether it is a shared secret.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        self.is_secret
    }

    /// Returns true, because the type of the key is unknown.
    #[must_use]
    pub fn is_for(&self, _algorithm: &str) -> bool {
        true
    }

    #[doc(hidden)]
    pub fn fingerprint(&self) -> &[u8; 32] {
        &[0; 32]
    }

    pub(crate) fn verifies_signature(&self, _algorithm: &str, _signed: &SignedMessage<'_>) -> bool {
        false
    }
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}
