//! The envelope that encrypts and authenticates every gossip datagram.
//!
//! Does no I/O: random numbers are an argument. Nothing beyond a datagram's fixed header is parsed before it is authenticated, and no
//! received input causes a panic or an allocation.
//!
//! Encrypted:
//!
//! ```text
//! version 1 (1 byte) | key id (4) | nonce (24) | ciphertext | tag (16)
//! ```
//!
//! The cipher is XChaCha20-Poly1305 (draft-irtf-cfrg-xchacha-03). Its nonce is so long that a random one never repeats in
//! practice, so no state has to survive a restart. Nonces consist of a random incarnation ID and a sequence number, which lets
//! receivers detect replays; nodes of the first release use fully random nonces. The AEAD key is derived from the gossip key
//! and the cluster id, and version, key id and cluster id are the associated data. So two clusters that share a key by mistake
//! still stay separate.
//!
//! Unencrypted (a cluster without a keyring):
//!
//! ```text
//! version 0 (1 byte) | first 8 bytes of the hashed cluster id | plaintext
//! ```
//!
//! This prevents clusters from mixing by accident, but does not stop an attacker.

use chacha20::{R20, hchacha};
use rand::CryptoRng;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use super::keyring::{GossipKey, Keyring};
use super::nonce::{DatagramId, NONCE_BYTES};

const VERSION_PLAIN: u8 = 0;
const VERSION_ENCRYPTED: u8 = 1;
const KEY_ID_BYTES: usize = 4;
const TAG_BYTES: usize = 16;
const CLUSTER_TAG_BYTES: usize = 8;
const AEAD_HEADER_BYTES: usize = 1 + KEY_ID_BYTES + NONCE_BYTES;
const PLAIN_HEADER_BYTES: usize = 1 + CLUSTER_TAG_BYTES;

/// Encrypts and decrypts the datagrams of one cluster.
pub struct DatagramCipher(Protection);

enum Protection {
    Plain { cluster: [u8; CLUSTER_TAG_BYTES] },
    // Never empty: a keyring has at least one key. The first one encrypts.
    Encrypted(Vec<AeadKey>),
}

struct AeadKey {
    id: [u8; KEY_ID_BYTES],
    key: chacha20::Key,
    associated_data: Box<[u8]>,
}

impl DatagramCipher {
    /// The maximum number of bytes that an envelope adds to a plaintext. Unencrypted envelopes add less, but the difference is
    /// left unused, so that a cluster sends the same datagrams with and without keys.
    pub const OVERHEAD_BYTES: usize = AEAD_HEADER_BYTES + TAG_BYTES;

    /// Creates an envelope that encrypts with `keyring` for the cluster `cluster_id`.
    #[must_use]
    pub fn sealed(keyring: &Keyring, cluster_id: &str) -> Self {
        let derive = |key| AeadKey::derive(key, cluster_id);
        Self(Protection::Encrypted(keyring.keys().iter().map(derive).collect()))
    }

    /// Creates an unencrypted envelope for the cluster `cluster_id`. Anyone can read and forge its datagrams.
    #[must_use]
    pub fn open_to_all(cluster_id: &str) -> Self {
        let cluster = leading_bytes(&labeled_sha256(b"weir open gossip v0", &[], cluster_id));
        Self(Protection::Plain { cluster })
    }

    /// Returns whether datagrams are encrypted.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        matches!(self.0, Protection::Encrypted(_))
    }

    /// Returns the ID of the encryption key in hex. It is derived from the key, and reveals nothing about it.
    #[must_use]
    pub fn key_id(&self) -> Option<String> {
        match &self.0 {
            Protection::Plain { .. } => None,
            Protection::Encrypted(keys) => keys.first().map(|key| hex(&key.id)),
        }
    }

    /// Returns the number of decryption keys; 0 without encryption.
    #[must_use]
    pub fn key_count(&self) -> usize {
        match &self.0 {
            Protection::Plain { .. } => 0,
            Protection::Encrypted(keys) => keys.len(),
        }
    }

    /// Encrypts the concatenated `parts` into `out`, replacing its content. Allocates only if `out` is too small.
    ///
    /// The datagram has no sequence number, as in the first release. A cluster of newer nodes accepts only a few such
    /// datagrams.
    pub fn seal(&self, rng: &mut impl CryptoRng, parts: &[&[u8]], out: &mut Vec<u8>) {
        let mut nonce = [0; NONCE_BYTES];
        if self.is_sealed() {
            rng.fill_bytes(&mut nonce);
        }
        self.encrypt_with_nonce(&nonce, parts, out);
    }

    /// Like [`DatagramCipher::seal`], with a sequence number that must be unique. An unencrypted envelope omits it.
    pub(crate) fn encrypt_sequenced(&self, stamp: DatagramId, parts: &[&[u8]], out: &mut Vec<u8>) {
        self.encrypt_with_nonce(&stamp.to_nonce(), parts, out);
    }

    fn encrypt_with_nonce(&self, nonce: &[u8; NONCE_BYTES], parts: &[&[u8]], out: &mut Vec<u8>) {
        out.clear();
        match &self.0 {
            Protection::Plain { cluster } => {
                out.push(VERSION_PLAIN);
                out.extend_from_slice(cluster);
                parts.iter().for_each(|part| out.extend_from_slice(part));
            }
            Protection::Encrypted(keys) => keys
                .first()
                .expect("a keyring has at least one key")
                .encrypt(nonce, parts, out),
        }
    }

    /// Like [`DatagramCipher::open`], and also returns the datagram's incarnation and sequence number, if it has them.
    ///
    /// # Errors
    /// As for [`DatagramCipher::open`].
    pub(crate) fn decrypt_sequenced<'a>(
        &self,
        datagram: &'a mut [u8],
    ) -> Result<(Option<DatagramId>, &'a mut [u8]), DecryptError> {
        let nonce = datagram.get(1 + KEY_ID_BYTES..AEAD_HEADER_BYTES);
        let nonce = nonce.filter(|_| self.is_sealed());
        let stamp = nonce.and_then(|nonce| DatagramId::from_nonce(nonce.try_into().ok()?));
        Ok((stamp, self.open(datagram)?))
    }

    /// Decrypts `datagram` in place and returns its plaintext.
    ///
    /// # Errors
    /// The datagram is invalid and must be dropped. Its bytes may have been overwritten.
    pub fn open<'a>(&self, datagram: &'a mut [u8]) -> Result<&'a mut [u8], DecryptError> {
        let version = *datagram.first().ok_or(DecryptError::TooShort)?;
        match (&self.0, version) {
            (Protection::Plain { cluster }, VERSION_PLAIN) => {
                let parts = datagram.split_at_mut_checked(PLAIN_HEADER_BYTES);
                let (header, plaintext) = parts.ok_or(DecryptError::TooShort)?;
                let claimed = header.get(1..).ok_or(DecryptError::TooShort)?;
                if claimed != cluster {
                    return Err(DecryptError::WrongCluster);
                }
                Ok(plaintext)
            }
            (Protection::Encrypted(keys), VERSION_ENCRYPTED) => {
                let parts = datagram.split_at_mut_checked(AEAD_HEADER_BYTES);
                let (header, sealed) = parts.ok_or(DecryptError::TooShort)?;
                let (_, header) = header.split_first().ok_or(DecryptError::TooShort)?;
                let fields = header.split_at_checked(KEY_ID_BYTES);
                let (id, nonce) = fields.ok_or(DecryptError::TooShort)?;
                let key = keys.iter().find(|key| key.id == id);
                key.ok_or(DecryptError::UnknownKey)?.decrypt(nonce, sealed)
            }
            (Protection::Plain { .. }, VERSION_ENCRYPTED) | (Protection::Encrypted(_), VERSION_PLAIN) => {
                Err(DecryptError::ProtectionMismatch)
            }
            (_, version) => Err(DecryptError::UnknownVersion(version)),
        }
    }
}

impl AeadKey {
    fn derive(key: &GossipKey, cluster_id: &str) -> Self {
        let id: [u8; KEY_ID_BYTES] =
            leading_bytes(&labeled_sha256(b"weir gossip key id v1", key.as_bytes(), ""));
        let associated_data = [&[VERSION_ENCRYPTED][..], &id[..], cluster_id.as_bytes()].concat();
        Self {
            id,
            key: labeled_sha256(b"weir gossip aead v1", key.as_bytes(), cluster_id).into(),
            associated_data: associated_data.into(),
        }
    }

    fn encrypt(&self, nonce: &[u8; NONCE_BYTES], parts: &[&[u8]], out: &mut Vec<u8>) {
        out.push(VERSION_ENCRYPTED);
        out.extend_from_slice(&self.id);
        out.extend_from_slice(nonce);
        parts.iter().for_each(|part| out.extend_from_slice(part));
        let (_, plaintext) = out.split_at_mut(AEAD_HEADER_BYTES);
        let (message_key, message_nonce) = self.message_key(nonce);
        let tag = message_key
            .seal_in_place_separate_tag(message_nonce, Aad::from(&self.associated_data), plaintext)
            .expect("a datagram is far below the 256 GiB that the cipher seals at most");
        out.extend_from_slice(tag.as_ref());
    }

    fn decrypt<'a>(&self, nonce: &[u8], sealed: &'a mut [u8]) -> Result<&'a mut [u8], DecryptError> {
        let nonce: &[u8; NONCE_BYTES] = nonce.try_into().map_err(|_| DecryptError::TooShort)?;
        if sealed.len() < TAG_BYTES {
            return Err(DecryptError::TooShort);
        }
        let (message_key, message_nonce) = self.message_key(nonce);
        message_key
            .open_in_place(message_nonce, Aad::from(&self.associated_data), sealed)
            .map_err(|_| DecryptError::BadTag)
    }

    /// Derives the key and nonce for one message (draft-irtf-cfrg-xchacha-03, section 2.3). The key is the HChaCha20 output for
    /// the first 16 bytes of `nonce`. The last 8 bytes form the ChaCha20-Poly1305 nonce.
    fn message_key(&self, nonce: &[u8; NONCE_BYTES]) -> (LessSafeKey, Nonce) {
        let (prefix, suffix) = nonce.split_first_chunk::<16>().expect("the nonce has 24 bytes");
        let subkey = hchacha::<R20>(&self.key, prefix.into());
        let mut message_nonce = [0; 12];
        message_nonce[4..].copy_from_slice(suffix);
        let key = UnboundKey::new(&CHACHA20_POLY1305, &subkey).expect("the subkey has 32 bytes");
        (LessSafeKey::new(key), Nonce::assume_unique_for_key(message_nonce))
    }
}

/// Returns the SHA-256 of a label, a key and a cluster id. Each is prefixed with its length, so that the encoding is
/// unambiguous.
fn labeled_sha256(label: &[u8], key: &[u8], cluster_id: &str) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in [label, key, cluster_id.as_bytes()] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

fn leading_bytes<const N: usize>(hash: &[u8; 32]) -> [u8; N] {
    *hash.first_chunk().expect("no id is longer than a hash")
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Why a datagram was dropped before it was parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DecryptError {
    /// The datagram is shorter than the smallest envelope.
    #[error("datagram is too short for a gossip envelope")]
    TooShort,
    /// The envelope has a version that this node does not support.
    #[error("unknown gossip envelope version {0}")]
    UnknownVersion(u8),
    /// An unencrypted datagram reached a node with a keyring, or an encrypted one reached a node without.
    #[error("encryption mismatch: only one of the two nodes has a gossip key")]
    ProtectionMismatch,
    /// The datagram is encrypted with a key that is not in the keyring.
    #[error("datagram is encrypted with a key that is not in the keyring")]
    UnknownKey,
    /// The datagram was tampered with, or encrypted for another cluster with the same key.
    #[error("authentication failed: the datagram is forged, corrupted or from another cluster")]
    BadTag,
    /// The unencrypted datagram belongs to another cluster.
    #[error("datagram is from another cluster")]
    WrongCluster,
}

#[cfg(test)]
mod tests;
