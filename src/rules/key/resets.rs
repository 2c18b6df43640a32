//! The rows that count the resets of a client, and the key under which it counts afterward.

use siphasher::sip128::SipHasher24;

use super::{KeyHash, RowKey, RuleId};
use crate::time::Window;

impl RuleId {
    /// Counts resets. Not the hash of any rule, but for one in 2^64.
    pub const RESETS: Self = Self(u64::from_be_bytes(*b"w:resets"));

    /// The counter of the resets of `key` under this rule in `window`. The lower half of its key is that of `key`.
    #[must_use]
    pub fn resets_of(self, key: KeyHash, window: Window) -> RowKey {
        RowKey {
            rule: Self::RESETS,
            window,
            key: self.swap_reset(key),
        }
    }

    /// The client whose resets under this rule are counted under `key`, and the other way round.
    #[must_use]
    pub fn swap_reset(self, key: KeyHash) -> KeyHash {
        KeyHash(key.0 ^ u128::from(self.0) << 64)
    }
}

impl KeyHash {
    /// What stands for this client once it was reset so often: SipHash-2-4-128 of both under a public key. As hard
    /// to forge as the key itself.
    #[must_use]
    pub fn after_resets(self, resets: u64) -> Self {
        if resets == 0 {
            return self;
        }
        let mut bytes = [0; 24];
        bytes[..16].copy_from_slice(&self.0.to_le_bytes());
        bytes[16..].copy_from_slice(&resets.to_le_bytes());
        Self(
            SipHasher24::new_with_key(b"weir key resets\0")
                .hash(&bytes)
                .as_u128(),
        )
    }
}
