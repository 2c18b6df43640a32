//! The rows that count how often a client was reset, and the key under which the client is counted after a reset.

use siphasher::sip128::SipHasher24;

use super::{KeyHash, RowKey, RuleId};
use crate::time::Window;

impl RuleId {
    /// The reserved ID of rows that count resets. A rule's hash equals it with a probability of 1 in 2^64.
    pub const RESETS: Self = Self(u64::from_be_bytes(*b"w:resets"));

    /// Returns the key of the row that counts the resets of `key` under this rule in `window`. Its lower 64 bits equal those of
    /// `key`.
    #[must_use]
    pub fn resets_of(self, key: KeyHash, window: Window) -> RowKey {
        RowKey {
            rule: Self::RESETS,
            window,
            key: self.swap_reset(key),
        }
    }

    /// Converts between a client's key and the key of its reset counter under this rule. The function is its own inverse.
    #[must_use]
    pub fn swap_reset(self, key: KeyHash) -> KeyHash {
        KeyHash(key.0 ^ u128::from(self.0) << 64)
    }
}

impl KeyHash {
    /// Returns the key under which this client is counted after `resets` resets: the SipHash-2-4-128 of both values under a
    /// fixed key. It is as hard to forge as the original key.
    #[must_use]
    pub fn after_resets(self, resets: u64) -> Self {
        if resets == 0 {
            return self;
        }
        let mut bytes = [0; 24];
        bytes[..16].copy_from_slice(&self.0.to_le_bytes());
        bytes[16..].copy_from_slice(&resets.to_le_bytes());
        let hasher = SipHasher24::new_with_key(b"weir key resets\0");
        Self(hasher.hash(&bytes).as_u128())
    }
}
