//! Hashed credentials and their expiry.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use http::HeaderValue;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use thiserror::Error;
use weir_rules::UnixMillis;

/// Longest credential that is looked at, in bytes: what is longer is none, and is not hashed either.
pub const CREDENTIAL_BYTES_MAX: usize = 1024;

/// The SHA-256 of a credential: of an API key, or of `USERNAME:PASSWORD`.
///
/// One round without a salt is enough for what a machine has drawn: nobody goes through 2^128 keys, however fast they
/// are hashed. It is not for what people think up.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct CredentialHash([u8; 32]);

/// How a credential is given.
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
    /// How it is given.
    pub kind: CredentialKind,
    /// Its hash.
    pub hash: CredentialHash,
}

/// The times from which API keys are rejected. The released [`Credential`] has no field for them.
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

    /// Whether both are the same, in a time that does not tell where they differ.
    #[must_use]
    pub fn matches(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }

    /// The bytes.
    #[must_use]
    pub fn bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// What credentials are sorted by. It says nothing of the rest.
    pub(super) fn prefix(&self) -> u64 {
        let prefix = self.0.first_chunk().expect("32 bytes hold 8");
        u64::from_be_bytes(*prefix)
    }
}

/// As configurations have it. For who makes one; nothing that runs shows it.
impl fmt::Display for CredentialHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("sha256:")?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Of a password that somebody thought up, the hash would give it away.
impl fmt::Debug for CredentialHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}

/// A text is no hash of a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("invalid credential hash")]
pub struct InvalidHash;

impl FromStr for CredentialHash {
    type Err = InvalidHash;
    /// Reads `sha256:` and 64 hexadecimal digits.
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

/// A credential of a consumer.
#[derive(Debug)]
pub(super) struct StoredCredential {
    /// The place of the consumer.
    pub(super) consumer: usize,
    pub(super) is_basic: bool,
    pub(super) hash: CredentialHash,
    pub(super) expires: Option<UnixMillis>,
    /// The username or the issuer; `None` for an API key.
    pub(super) name: Option<Box<str>>,
}

impl StoredCredential {
    /// Returns its name, or as much of a key's hash as tells it apart.
    pub(crate) fn identifier(&self) -> HeaderValue {
        let value = match &self.name {
            Some(name) => HeaderValue::from_str(name),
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
