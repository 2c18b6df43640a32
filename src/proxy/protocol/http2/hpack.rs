//! Chooses the response header values that enter a connection's HPACK table.
//!
//! h2 indexes nearly every value. Trace IDs and timings then fill its table, which takes about 18 KiB for the life of the
//! connection, and evict the values that do repeat.

use std::cell::RefCell;

use http::HeaderMap;

/// About as many values as the default HPACK table holds.
const RECENT_VALUES_MAX: usize = 64;

/// Short hashes of the values that one connection has sent recently. A collision only affects compression.
///
/// It must not be shared between connections: the encoding of a value would reveal that another client had received it.
#[derive(Default)]
pub(crate) struct RecentValues {
    new: RefCell<HashRing>,
    /// Kept apart, so that unique values cannot displace them.
    repeated: RefCell<HashRing>,
}

impl RecentValues {
    /// Marks each header value that was not sent recently as never indexed (RFC 7541 §6.2.3), which keeps it out of the HPACK
    /// table. h2 sends such a value in full, even if the table has it.
    pub(crate) fn index_only_repeated(&self, headers: &mut HeaderMap) {
        let (mut new, mut repeated) = (self.new.borrow_mut(), self.repeated.borrow_mut());
        for value in headers.values_mut() {
            let tag = (hash(value.as_bytes()) >> 32) as u32;
            if repeated.hashes.contains(&tag) {
                continue;
            }
            if new.hashes.contains(&tag) {
                repeated.push(tag);
            } else {
                new.push(tag);
                value.set_sensitive(true);
            }
        }
    }
}

/// The latest hashes. A new one replaces the oldest.
struct HashRing {
    hashes: [u32; RECENT_VALUES_MAX],
    next: usize,
}

impl Default for HashRing {
    fn default() -> Self {
        Self {
            hashes: [0; RECENT_VALUES_MAX],
            next: 0,
        }
    }
}

impl HashRing {
    fn push(&mut self, hash: u32) {
        self.hashes[self.next] = hash;
        self.next = (self.next + 1) % RECENT_VALUES_MAX;
    }
}

/// A multiplicative hash over 8-byte words. Its high bits depend on all of `bytes`.
fn hash(bytes: &[u8]) -> u64 {
    let mix = |hash: u64, word: u64| (hash.rotate_left(26) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = bytes.as_chunks();
    let last = rest.iter().fold(1, |word, &byte| word << 8 | u64::from(byte));
    let numbers = words.iter().map(|word| u64::from_le_bytes(*word));
    mix(numbers.fold(0, mix), last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_values_are_indexed_and_unique_ones_are_not() {
        let recent = RecentValues::default();
        let is_indexed = |value: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("x-value", value.parse().unwrap());
            recent.index_only_repeated(&mut headers);
            !headers["x-value"].is_sensitive()
        };
        let types = ["text/html", "text/css", "image/png"];
        assert_eq!(types.map(is_indexed), [false; 3]);
        assert_eq!(types.map(is_indexed), [true; 3]);
        for number in 0..200 {
            assert!(!is_indexed(&format!("00-4bf92f35{number:08x}-01")), "{number}");
            assert!(!is_indexed(&number.to_string()), "{number}");
        }
        assert_eq!(types.map(is_indexed), [true; 3]);
    }
}
