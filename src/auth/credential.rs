//! Hashed credentials and their expiry.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use http::HeaderValue;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use thiserror::Error;
use weir_rules::UnixMillis;

/// The maximum length of a credential in bytes. Longer values are rejected without being hashed.
pub const CREDENTIAL_BYTES_MAX: usize = 1024;

/// The SHA-256 of a credential: of an API key, or of `USERNAME:PASSWORD`.
///
/// One unsalted round is enough for randomly generated credentials, since 2^128 keys cannot be searched at any hashing speed.
/// It is not enough for passwords that people choose.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct CredentialHash([u8; 32]);

/// The type of a credential.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum CredentialKind {
    /// An API key: in a header, in the query or as a bearer token.
    Key,
    /// A password with this username (RFC 7617).
    Basic(String),
}

/// A credential of a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    /// The type of the credential.
    pub kind: CredentialKind,
    /// The hash of the credential.
    pub hash: CredentialHash,
}

/// The expiry time of each API key, by hash. It is separate because adding a field to [`Credential`] would break the public
/// API.
pub type KeyExpiries = BTreeMap<CredentialHash, UnixMillis>;

impl CredentialHash {
    /// The hash of an API key.
    #[must_use]
    pub fn of_key(key: &[u8]) -> Self {
        Self(Sha256::digest(key).into())
    }

    /// The hash of a password with its username.
    #[must_use]
    pub fn of_password(username: &str, password: &str) -> Self {
        Self::of_key(format!("{username}:{password}").as_bytes())
    }

    /// Compares two hashes in constant time.
    #[must_use]
    pub fn matches(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }

    /// Returns the bytes of the hash.
    #[must_use]
    pub fn bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the first 8 bytes, by which credentials are sorted. They reveal nothing about the remaining bytes.
    pub(super) fn prefix(&self) -> u64 {
        let prefix = self.0.first_chunk().expect("32 bytes hold 8");
        u64::from_be_bytes(*prefix)
    }
}

/// Formats the hash as it is written in a configuration. Only for generating credentials: a running node never shows it.
impl fmt::Display for CredentialHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("sha256:")?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Redacts the hash, which could reveal a weak password.
impl fmt::Debug for CredentialHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}

/// The error for a string that is not a valid credential hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("invalid credential hash")]
pub struct InvalidHash;

impl FromStr for CredentialHash {
    type Err = InvalidHash;
    /// Parses `sha256:` followed by 64 hexadecimal digits.
    fn from_str(text: &str) -> Result<Self, InvalidHash> {
        let digits = text.strip_prefix("sha256:").ok_or(InvalidHash)?;
        let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        if digits.len() != 64 || !is_hex {
            return Err(InvalidHash);
        }
        let mut bytes = [0; 32];
        for (at, byte) in bytes.iter_mut().enumerate() {
            let pair = digits.get(2 * at..2 * at + 2).ok_or(InvalidHash)?;
            *byte = u8::from_str_radix(pair, 16).map_err(|_| InvalidHash)?;
        }
        Ok(Self(bytes))
    }
}

/// A consumer's credential, as stored for lookups.
#[derive(Debug)]
pub(super) struct StoredCredential {
    /// The index of the consumer.
    pub(super) consumer_index: usize,
    pub(super) is_basic_auth: bool,
    pub(super) hash: CredentialHash,
    pub(super) expires_at: Option<UnixMillis>,
    /// The username of a password credential, or the issuer name of a JWT credential; `None` for an API key.
    pub(super) username_or_issuer: Option<Box<str>>,
}

impl StoredCredential {
    /// Returns the username or issuer name, or for an API key the first 16 hex digits of its hash.
    pub(crate) fn identifier_header_value(&self) -> HeaderValue {
        let value = match &self.username_or_issuer {
            Some(name) => HeaderValue::from_bytes(name.as_bytes()),
            None => {
                let prefix = self.hash.prefix();
                let digit = |at: usize| b"0123456789abcdef"[((prefix >> (60 - 4 * at)) & 0xf) as usize];
                HeaderValue::from_bytes(&std::array::from_fn::<_, 16, _>(digit))
            }
        };
        value.unwrap_or_else(|_| HeaderValue::from_static(""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_is_what_sha256sum_says_and_reads_back() {
        // printf alice:secret | sha256sum
        let text = "sha256:3d11dc479c08e3b368773103d64766c2e420ce39727932fcf2d8f4d9d599be59";
        let hash = CredentialHash::of_password("alice", "secret");
        assert_eq!(hash, CredentialHash::of_key(b"alice:secret"));
        assert_eq!(hash.to_string().parse(), Ok(hash));
        assert_eq!(hash.to_string(), text);
        assert_eq!(format!("{hash:?}"), "(redacted)");
        for wrong in [
            "",
            "secret",
            "sha256:",
            &text[..70],
            "sha256:é",
            &text.replace("3d", "3g"),
        ] {
            assert_eq!(wrong.parse::<CredentialHash>(), Err(InvalidHash), "{wrong}");
        }
    }
}
