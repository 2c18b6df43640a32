//! The gossip keyring: the keys that encrypt and decrypt datagrams.
//!
//! Does no I/O: parses text into validated keys. No key material appears in an error or in `Debug` output.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rand::CryptoRng;
use sha2::{Digest as _, Sha256};
use thiserror::Error;

/// One symmetric key of 256 bits that every node of a cluster holds.
#[derive(Clone, PartialEq, Eq)]
pub struct GossipKey([u8; Self::BYTES]);

impl GossipKey {
    /// Length of a key in bytes.
    pub const BYTES: usize = 32;

    /// Generates a new key from `rng`.
    #[must_use]
    pub fn generate(rng: &mut impl CryptoRng) -> Self {
        let mut bytes = [0; Self::BYTES];
        rng.fill_bytes(&mut bytes);
        Self(bytes)
    }

    /// Derives a key from a high-entropy secret that all nodes share, such as a private key.
    #[must_use]
    pub fn derive(secret: &[u8]) -> Self {
        let hash = Sha256::new_with_prefix(b"weir derived gossip key v1").chain_update(secret);
        Self(hash.finalize().into())
    }

    /// The key as a line of a keyring: standard base64 with padding, 44 characters.
    #[must_use]
    pub fn to_base64(&self) -> String {
        STANDARD.encode(self.0)
    }

    /// The raw key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; Self::BYTES] {
        &self.0
    }
}

impl fmt::Debug for GossipKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GossipKey(…)")
    }
}

/// A list of 1 to [`Keyring::KEYS_MAX`] keys. The first encrypts, and all of them decrypt.
///
/// To rotate without losing datagrams, append the new key on every node, then move it to the top on every node, then remove the
/// old one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyring {
    keys: Vec<GossipKey>,
}

impl Keyring {
    /// The maximum number of keys. A rotation needs two; the rest allow for rotations that stalled halfway.
    pub const KEYS_MAX: usize = 8;

    /// Parses a keyring with one base64 key per line. Empty lines and `#` comments are ignored.
    ///
    /// # Errors
    /// A line is invalid, or there is no key. The error has the number of the first invalid line.
    pub fn parse(text: &str) -> Result<Self, KeyringError> {
        let mut keys: Vec<(usize, GossipKey)> = Vec::new();
        for (index, raw) in text.lines().enumerate() {
            let line = index + 1;
            let content = raw.split('#').next().unwrap_or_default().trim();
            if content.is_empty() {
                continue;
            }
            let key = parse_key(content, line)?;
            if let Some((first, _)) = keys.iter().find(|(_, known)| *known == key) {
                return Err(KeyringError::Duplicate { line, first: *first });
            }
            if keys.len() == Self::KEYS_MAX {
                return Err(KeyringError::TooMany { line });
            }
            keys.push((line, key));
        }
        if keys.is_empty() {
            return Err(KeyringError::Empty);
        }
        let keys = keys.into_iter().map(|(_, key)| key).collect();
        Ok(Self { keys })
    }

    /// Returns the keys, starting with the one that encrypts.
    #[must_use]
    pub fn keys(&self) -> &[GossipKey] {
        &self.keys
    }
}

fn parse_key(content: &str, line: usize) -> Result<GossipKey, KeyringError> {
    let decoded = STANDARD.decode(content);
    let bytes = decoded.map_err(|_| KeyringError::NotBase64 { line })?;
    let length = bytes.len();
    match bytes.try_into() {
        Ok(key) => Ok(GossipKey(key)),
        Err(_) => Err(KeyringError::Length { line, length }),
    }
}

/// The reason why a text is not a valid keyring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum KeyringError {
    /// The keyring has no key.
    #[error("the keyring is empty: add one base64 key per line (generate one with `weir keygen`)")]
    Empty,
    /// A line is not base64.
    #[error(
        "line {line}: invalid base64 (expected the standard alphabet with padding); generate a key with \
         `weir keygen`"
    )]
    NotBase64 {
        /// Line number, from 1.
        line: usize,
    },
    /// A key has the wrong length.
    #[error(
        "line {line}: invalid key length: expected {} bytes, found {length}",
        GossipKey::BYTES
    )]
    Length {
        /// Line number, from 1.
        line: usize,
        /// The key's length in bytes.
        length: usize,
    },
    /// A key appears twice.
    #[error("line {line}: duplicate of the key on line {first}")]
    Duplicate {
        /// Line number, from 1.
        line: usize,
        /// The line on which the key first appears.
        first: usize,
    },
    /// There are too many keys.
    #[error("line {line}: too many keys: the maximum is {}", Keyring::KEYS_MAX)]
    TooMany {
        /// Line number, from 1.
        line: usize,
    },
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;

    use super::*;

    fn encoded_test_key(seed: u64) -> String {
        GossipKey::generate(&mut StdRng::seed_from_u64(seed)).to_base64()
    }

    #[test]
    fn the_first_key_seals_and_comments_and_blank_lines_are_skipped() {
        let text = format!(
            "# rotated in June\n\n  {}  # new\r\n{}\n",
            encoded_test_key(1),
            encoded_test_key(2)
        );
        let ring = Keyring::parse(&text).unwrap();
        let read: Vec<_> = ring.keys().iter().map(GossipKey::to_base64).collect();
        assert_eq!(read, [encoded_test_key(1), encoded_test_key(2)]);
    }

    #[test]
    fn each_fault_names_its_line_and_never_the_key() {
        let short = STANDARD.encode([7; 31]);
        let nine: String = (0..9).map(|seed| encoded_test_key(seed) + "\n").collect();
        for (text, fault) in [
            ("# nothing\n".to_owned(), KeyringError::Empty),
            (
                format!("{}\nnot base64!", encoded_test_key(1)),
                KeyringError::NotBase64 { line: 2 },
            ),
            (format!("\n{short}"), KeyringError::Length { line: 2, length: 31 }),
            (
                format!("{0}\n\n{0}", encoded_test_key(1)),
                KeyringError::Duplicate { line: 3, first: 1 },
            ),
            (nine, KeyringError::TooMany { line: 9 }),
        ] {
            assert_eq!(Keyring::parse(&text), Err(fault));
        }
        let debug = format!("{:?}", Keyring::parse(&encoded_test_key(1)).unwrap());
        assert!(
            !debug.contains(&encoded_test_key(1)) && debug.contains('…'),
            "{debug}"
        );
    }

    #[test]
    fn eight_keys_are_the_most() {
        let eight: String = (0..8).map(|seed| encoded_test_key(seed) + "\n").collect();
        assert_eq!(Keyring::parse(&eight).unwrap().keys().len(), Keyring::KEYS_MAX);
    }
}
