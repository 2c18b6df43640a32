//! The counts of a group's evicted rows, at four bytes each, so that a key that returns continues where it was.
//!
//! A set-associative Space-Saving summary (Metwally et al. 2005). A bucket holds 15 tagged counts. When it is full, its
//! smallest count becomes the bucket's floor, which every key of the bucket inherits. A key therefore never inherits less
//! than was recorded for it, and a new key inherits nothing until its bucket overflows or a tag collides.

use std::fmt;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::SeqCst;

use super::slab::{Slab, Zeroable};

const ENTRIES_PER_BUCKET: usize = 15;
/// The number of group rows per bucket, which costs 32 bytes per row. With three times as many keys as rows, one bucket in
/// 2,000 overflows.
const GROUP_ROWS_PER_BUCKET: usize = 2;
const BUCKETS_MIN: usize = 64;

/// The width of an entry's tag. The layout is `count:16 | tag:16`, so entries are ordered by count. A zero entry is vacant.
const TAG_BITS: u32 = 16;
const TAG_MASK: u32 = (1 << TAG_BITS) - 1;
/// The mantissa width of the floating-point format of counts. Counts below 2,048 are exact, and larger ones are rounded up by
/// at most 0.1%.
const COUNT_MANTISSA_BITS: u32 = 10;

#[repr(C, align(64))]
struct Bucket {
    tagged_counts: [AtomicU32; ENTRIES_PER_BUCKET],
    /// The highest encoded count that was dropped from `tagged_counts` for lack of room.
    floor: AtomicU32,
}

// SAFETY: a struct of atomics: any bytes are valid, nothing is dropped.
#[expect(unsafe_code, reason = "zero is an empty bucket")]
unsafe impl Zeroable for Bucket {}

/// A fixed-size summary of the counts of one group's evicted rows.
pub(crate) struct EvictedCounts {
    buckets: Slab<Bucket>,
}

impl EvictedCounts {
    /// Returns an empty summary for a group of `rows` rows.
    pub(crate) fn new(rows: u32) -> Self {
        Self {
            buckets: Slab::new((rows as usize / GROUP_ROWS_PER_BUCKET).max(BUCKETS_MIN)),
        }
    }

    /// Records the `count` of an evicted row. Returns false if its bucket overflowed.
    pub(crate) fn record(&self, fingerprint: u128, count: u64) -> bool {
        let (bucket, tag) = self.bucket_and_tag(fingerprint);
        let new = compress_count(count) << TAG_BITS | tag;
        loop {
            let entries = bucket.tagged_counts.iter().map(|word| (word.load(SeqCst), word));
            let (old, word) = entries
                .min_by_key(|(entry, _)| (!has_tag(*entry, tag), *entry))
                .expect("a bucket has entries");
            let overflows = old != 0 && !has_tag(old, tag);
            if overflows {
                // Raise the floor before replacing the entry, so that a reader that misses the entry sees the new floor.
                bucket.floor.fetch_max(old.min(new) >> TAG_BITS, SeqCst);
            }
            if new <= old || word.compare_exchange(old, new, SeqCst, SeqCst).is_ok() {
                return !overflows;
            }
        }
    }

    /// Returns the count of the key's own entry; zero if it has none.
    pub(crate) fn recorded_count(&self, fingerprint: u128) -> u64 {
        let (bucket, tag) = self.bucket_and_tag(fingerprint);
        let entries = bucket.tagged_counts.iter().map(|word| word.load(SeqCst));
        let entry = entries.filter(|entry| has_tag(*entry, tag)).max();
        decode(entry.unwrap_or(0) >> TAG_BITS)
    }

    /// Returns at least the highest count that was ever recorded for the key.
    pub(crate) fn count_upper_bound(&self, fingerprint: u128) -> u64 {
        self.recorded_count(fingerprint).max(self.floor(fingerprint))
    }

    /// Returns the count that the key inherits from the other keys of its bucket.
    pub(crate) fn floor(&self, fingerprint: u128) -> u64 {
        decode(self.bucket_and_tag(fingerprint).0.floor.load(SeqCst))
    }

    #[expect(clippy::cast_possible_truncation, reason = "parts of the fingerprint")]
    fn bucket_and_tag(&self, fingerprint: u128) -> (&Bucket, u32) {
        let word = u64::from((fingerprint >> 64) as u32);
        let bucket = (word * self.buckets.len() as u64) >> 32;
        let tag = (fingerprint >> 48) as u32 & TAG_MASK;
        (&self.buckets[bucket as usize], tag)
    }
}

impl fmt::Debug for EvictedCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EvictedCounts").finish_non_exhaustive()
    }
}

fn has_tag(entry: u32, tag: u32) -> bool {
    entry != 0 && entry & TAG_MASK == tag
}

/// Returns the 16-bit code of the smallest representable number that is at least `count`. Codes are ordered like counts.
#[expect(clippy::cast_possible_truncation, reason = "at most 2,048")]
fn compress_count(count: u64) -> u32 {
    let exponent = (count | 1).ilog2().saturating_sub(COUNT_MANTISSA_BITS);
    (exponent << COUNT_MANTISSA_BITS) + count.div_ceil(1 << exponent) as u32
}

fn decode(code: u32) -> u64 {
    let exponent = (code >> COUNT_MANTISSA_BITS).saturating_sub(1);
    u64::from(code - (exponent << COUNT_MANTISSA_BITS)) << exponent
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::table::tests::nth_key_hash;

    proptest! {
        #[test]
        fn codes_keep_the_order_of_counts_and_round_up_by_a_thousandth(bits in 1..56_u32, random: u64) {
            let count = random >> (64 - bits);
            let code = compress_count(count);
            prop_assert!(code <= TAG_MASK && code <= compress_count(count + 1));
            prop_assert!((count..=count + count / 1_024).contains(&decode(code)));
            prop_assert_eq!(compress_count(decode(code)), code);
        }

        #[test]
        fn no_key_inherits_less_than_was_recorded(
            counts in proptest::collection::vec((0..3_000_u64, 1..5_000_u64), 1..4_000),
        ) {
            let evicted = EvictedCounts::new(0);
            for (client, count) in &counts {
                evicted.record(nth_key_hash(*client).0, *count);
            }
            for (client, count) in counts {
                prop_assert!(evicted.count_upper_bound(nth_key_hash(client).0) >= count);
            }
        }
    }

    #[test]
    fn new_keys_inherit_almost_nothing_from_three_times_as_many_keys_as_rows() {
        let evicted = EvictedCounts::new(10_000);
        for client in 0..30_000 {
            evicted.record(nth_key_hash(client).0, 5);
        }
        let inheriting =
            (30_000..130_000).filter(|client| evicted.count_upper_bound(nth_key_hash(*client).0) > 0);
        assert!(inheriting.count() < 200);
    }
}
