//! Caches successful public key verifications, which cost more than the rest of a request.
//!
//! An entry states only that one key signed one token, which remains true forever. On every request, callers look up only their
//! current keys, and check the token's times and claims. Token expiry and key removal therefore need no cache invalidation.

use std::cell::RefCell;
use std::collections::HashSet;

use sha2::{Digest as _, Sha256};

use super::key::{SignedMessage, TokenKey};

/// The maximum number of entries in each of the cache's two generations. It equals the capacity of a hash table with 8,192
/// slots. The two tables take 528 KiB in total.
const GENERATION_CAPACITY: usize = 7168;

/// SHA-256 of a key's fingerprint and a token's digest. The token itself is not kept.
type CacheKey = [u8; 32];

thread_local! {
    /// The cache of this thread, so that workers share no lock.
    static CACHE: RefCell<SignatureCache> = RefCell::default();
}

/// Whether one of `keys` has signed a token with `algorithm`. The algorithm must come from the signed message.
pub(crate) fn is_signed_by_any<'k>(
    keys: impl Iterator<Item = &'k TokenKey> + Clone,
    algorithm: &str,
    signed: &SignedMessage<'_>,
) -> bool {
    let mut keys = keys.filter(|key| key.is_for(algorithm));
    let verify = |key: &TokenKey| key.verifies_signature(algorithm, signed);
    // An HMAC costs no more than a lookup.
    if keys.clone().all(TokenKey::is_secret) {
        return keys.any(verify);
    }
    CACHE.with_borrow_mut(|cache| cache.verify(keys, signed, verify))
}

/// A cache of verified signatures that approximates LRU eviction with two generations of entries. When the current generation
/// is full, the previous generation is dropped.
#[derive(Default)]
struct SignatureCache {
    current_generation: HashSet<CacheKey>,
    previous_generation: HashSet<CacheKey>,
}

impl SignatureCache {
    /// Returns whether one of `keys` signed the token, calling `verify` on a cache miss. Failures are not cached, so only
    /// holders of valid tokens can evict entries.
    fn verify<'k>(
        &mut self,
        mut keys: impl Iterator<Item = &'k TokenKey> + Clone,
        signed: &SignedMessage<'_>,
        verify: impl Fn(&TokenKey) -> bool,
    ) -> bool {
        let token = Sha256::new().chain_update(signed.message).chain_update(b".");
        let token = token.chain_update(signed.signature).finalize();
        let entry = |key: &TokenKey| {
            let hasher = Sha256::new_with_prefix(key.fingerprint());
            hasher.chain_update(token).finalize().into()
        };
        if keys.clone().any(|key| self.promote_if_cached(entry(key))) {
            return true;
        }
        let signer = keys.find(|key| verify(key));
        signer.map(|key| self.insert(entry(key))).is_some()
    }

    /// Whether `entry` is cached. If so, it moves to the current generation.
    fn promote_if_cached(&mut self, entry: CacheKey) -> bool {
        if self.current_generation.contains(&entry) {
            return true;
        }
        let is_cached = self.previous_generation.contains(&entry);
        if is_cached {
            self.insert(entry);
        }
        is_cached
    }

    fn insert(&mut self, entry: CacheKey) {
        if self.current_generation.len() == GENERATION_CAPACITY {
            std::mem::swap(&mut self.current_generation, &mut self.previous_generation);
            self.current_generation.clear();
        }
        self.current_generation.insert(entry);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use jsonwebtoken::DecodingKey;

    use super::*;

    fn test_rsa_key(modulus: u8) -> TokenKey {
        TokenKey::new(DecodingKey::from_rsa_raw_components(&[modulus], &[3]), "")
    }

    /// Verifies a token through `cache`, and returns the result and the number of uncached verifications. The mock verifier
    /// accepts only the signature `valid` with the key `test_rsa_key(1)`.
    fn verify_counting_misses(
        cache: &mut SignatureCache,
        keys: &[TokenKey],
        message: &str,
        signature: &str,
    ) -> (bool, u32) {
        let (signer, verifications) = (test_rsa_key(1), Cell::new(0));
        let signed = SignedMessage {
            message: message.as_bytes(),
            signature,
        };
        let is_valid = cache.verify(keys.iter(), &signed, |key| {
            verifications.set(verifications.get() + 1);
            key.fingerprint() == signer.fingerprint() && signature == "valid"
        });
        (is_valid, verifications.get())
    }

    #[test]
    fn only_the_same_token_with_the_same_key_skips_verification() {
        let (cache, keys) = (&mut SignatureCache::default(), [test_rsa_key(2), test_rsa_key(1)]);
        assert_eq!(verify_counting_misses(cache, &keys, "a", "valid"), (true, 2));
        assert_eq!(verify_counting_misses(cache, &keys, "a", "valid"), (true, 0));
        assert_eq!(
            verify_counting_misses(cache, &[test_rsa_key(1)], "a", "valid"),
            (true, 0),
            "after a reload"
        );
        assert_eq!(
            verify_counting_misses(cache, &[test_rsa_key(2)], "a", "valid"),
            (false, 1),
            "after key removal"
        );
        assert_eq!(verify_counting_misses(cache, &keys, "b", "valid"), (true, 2));
        for _ in 0..2 {
            assert_eq!(verify_counting_misses(cache, &keys, "a", "forged"), (false, 2));
        }
    }

    #[test]
    fn the_size_is_bounded_and_tokens_in_use_stay_cached() {
        let (cache, keys) = (&mut SignatureCache::default(), [test_rsa_key(1)]);
        verify_counting_misses(cache, &keys, "once", "valid");
        verify_counting_misses(cache, &keys, "in use", "valid");
        for number in 0..3 * GENERATION_CAPACITY {
            verify_counting_misses(cache, &keys, &number.to_string(), "valid");
            if number % 5000 == 0 {
                assert_eq!(verify_counting_misses(cache, &keys, "in use", "valid"), (true, 0));
            }
        }
        assert!(
            cache.current_generation.capacity() + cache.previous_generation.capacity()
                <= 2 * GENERATION_CAPACITY
        );
        assert_eq!(verify_counting_misses(cache, &keys, "once", "valid"), (true, 1));
    }
}
