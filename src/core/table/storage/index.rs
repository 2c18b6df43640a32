//! The index that maps a fingerprint to the slot of its row.
//!
//! Set-associative: a fingerprint may be in either of two buckets (two-choice hashing, Azar et al. 1999) of eight entries, one
//! cache line each. Entries never move and leave no tombstones, so a lookup reads at most two lines and a removal stores a
//! zero.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Release, SeqCst};

use super::slab::{Slab, Zeroable};

/// An index entry: tag:32 | pending:1 | slot + 1:31. Zero is vacant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexEntry(u64);

const INSERT_PENDING_FLAG: u64 = 1 << 31;
const SLOT_MASK: u64 = INSERT_PENDING_FLAG - 1;

impl IndexEntry {
    fn new(tag: u32, slot: u32) -> Self {
        Self(u64::from(tag) << 32 | (u64::from(slot) + 1))
    }

    pub(crate) fn is_vacant(self) -> bool {
        self.0 == 0
    }

    /// Returns whether the row is still being inserted.
    pub(crate) fn is_pending(self) -> bool {
        self.0 & INSERT_PENDING_FLAG != 0
    }

    /// Returns the slot of the row. The entry must not be vacant.
    pub(crate) fn slot(self) -> u32 {
        (self.0 & SLOT_MASK).wrapping_sub(1) as u32
    }

    fn fingerprint_tag(self) -> u32 {
        (self.0 >> 32) as u32
    }
}

const ENTRIES_PER_BUCKET: usize = 8;

#[repr(C, align(64))]
struct Bucket {
    entries: [AtomicU64; ENTRIES_PER_BUCKET],
}

// SAFETY: a struct of atomics: any bytes are valid, nothing is dropped.
#[expect(unsafe_code, reason = "zero is an empty bucket")]
unsafe impl Zeroable for Bucket {}

/// Assumes the smallest page size.
const BUCKETS_PER_PAGE: usize = 4096 / size_of::<Bucket>();
/// 16 MiB, the whole index of a default table. A much larger table may never fill, and may not fit in memory.
const PREMAPPED_PAGES_MAX: usize = 4096;

/// The two index buckets that may hold a fingerprint, and its tag.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BucketPair {
    bucket_indices: [usize; 2],
    fingerprint_tag: u32,
}

/// The position of an entry in the index. Of two concurrent insertions of one key, the lower position wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryPosition {
    bucket_index: usize,
    entry_index: usize,
}

pub(crate) struct RowIndex {
    buckets: Slab<Bucket>,
}

impl RowIndex {
    /// Returns an index that is a quarter to half full when it holds `rows` rows.
    ///
    /// If it were two thirds full, one row in 66,000 would find both of its buckets full. That would cause an eviction before
    /// the table is at capacity.
    pub(crate) fn new(rows: u32) -> Self {
        let buckets = (rows as usize * 2)
            .div_ceil(ENTRIES_PER_BUCKET)
            .next_power_of_two();
        Self {
            buckets: Slab::new(buckets),
        }
    }

    /// Makes the kernel map the first pages, without changing any entry.
    pub(crate) fn map_pages(&self) {
        for bucket in self
            .buckets
            .iter()
            .step_by(BUCKETS_PER_PAGE)
            .take(PREMAPPED_PAGES_MAX)
        {
            let _ = bucket.entries[0].compare_exchange(0, 0, SeqCst, SeqCst);
        }
    }

    #[inline]
    pub(crate) fn buckets_of(&self, fingerprint: u128) -> BucketPair {
        let mask = self.buckets.len() - 1;
        let first = fingerprint as u32 as usize & mask;
        let second = (fingerprint >> 32) as u32 as usize & mask;
        BucketPair {
            bucket_indices: [first, second],
            fingerprint_tag: (fingerprint >> 96) as u32,
        }
    }

    /// Prefetches both buckets of `pair`.
    #[inline]
    pub(crate) fn prefetch(&self, pair: BucketPair) {
        pair.bucket_indices
            .into_iter()
            .for_each(|bucket| self.buckets.prefetch(bucket));
    }

    /// Returns the entries in `pair` that have its tag.
    #[inline]
    pub(crate) fn entries_matching_tag(
        &self,
        pair: BucketPair,
    ) -> impl Iterator<Item = (EntryPosition, IndexEntry)> + '_ {
        self.entries(pair)
            .filter(move |(_, entry)| entry.fingerprint_tag() == pair.fingerprint_tag && !entry.is_vacant())
    }

    /// Returns all entries of both buckets, including vacant ones.
    #[inline]
    pub(crate) fn entries(&self, pair: BucketPair) -> impl Iterator<Item = (EntryPosition, IndexEntry)> + '_ {
        pair.bucket_indices.into_iter().flat_map(move |bucket| {
            let entries = self.buckets[bucket].entries.iter().enumerate();
            entries.map(move |(way, entry)| {
                let position = EntryPosition {
                    bucket_index: bucket,
                    entry_index: way,
                };
                (position, IndexEntry(entry.load(SeqCst)))
            })
        })
    }

    /// Inserts a pending entry for `slot`. Returns `None` if both buckets are full.
    pub(crate) fn insert_pending(&self, pair: BucketPair, slot: u32) -> Option<EntryPosition> {
        let entry = IndexEntry::new(pair.fingerprint_tag, slot).0 | INSERT_PENDING_FLAG;
        loop {
            let position = self.find_vacant(pair)?;
            // SeqCst: of two threads that insert the same fingerprint, one sees the other; see `rows/mod.rs`.
            let vacancy = self.entry_at(position);
            if vacancy.compare_exchange(0, entry, SeqCst, SeqCst).is_ok() {
                return Some(position);
            }
        }
    }

    /// Makes the entry at `position` visible to lookups.
    pub(crate) fn confirm(&self, position: EntryPosition, pair: BucketPair, slot: u32) {
        self.entry_at(position)
            .store(IndexEntry::new(pair.fingerprint_tag, slot).0, SeqCst);
    }

    /// Clears the entry at `position`. It must be this thread's pending entry, or that of a row that this thread marked dead.
    pub(crate) fn clear_entry(&self, position: EntryPosition) {
        self.entry_at(position).store(0, Release);
    }

    /// Returns the position of the confirmed entry of `slot` in `pair`.
    pub(crate) fn position_of(&self, pair: BucketPair, slot: u32) -> Option<EntryPosition> {
        let wanted = IndexEntry::new(pair.fingerprint_tag, slot);
        self.entries_matching_tag(pair)
            .find(|(_, entry)| *entry == wanted)
            .map(|(position, _)| position)
    }

    /// Returns a vacant position: in the first bucket while that has spare entries, so that most lookups end there, and
    /// otherwise in the emptier bucket.
    fn find_vacant(&self, pair: BucketPair) -> Option<EntryPosition> {
        const FIRST_BUCKET_VACANCIES_MIN: usize = 2;
        let mut vacant = pair.bucket_indices.map(|bucket| {
            let entries = self.buckets[bucket].entries.iter();
            let vacant = entries.enumerate().filter(|(_, e)| e.load(SeqCst) == 0);
            let mut ways = vacant.map(|(way, _)| way);
            let first = ways.next();
            let position = first.map(|way| EntryPosition {
                bucket_index: bucket,
                entry_index: way,
            });
            (position, first.map_or(0, |_| 1 + ways.count()))
        });
        if vacant[0].1 <= FIRST_BUCKET_VACANCIES_MIN && vacant[1].1 > vacant[0].1 {
            vacant.swap(0, 1);
        }
        vacant[0].0.or(vacant[1].0)
    }

    fn entry_at(&self, position: EntryPosition) -> &AtomicU64 {
        &self.buckets[position.bucket_index].entries[position.entry_index]
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    /// Returns the `minflt` of this thread, as described in `proc_pid_stat(5)`.
    fn page_faults() -> u32 {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        let (_, fields) = stat.rsplit_once(") ").unwrap();
        fields.split(' ').nth(7).unwrap().parse().unwrap()
    }

    #[test]
    fn mapping_keeps_all_entries_and_spares_later_rows_their_faults() {
        let index = RowIndex::new(1_000_000);
        let pair = |page: u32| index.buckets_of(u128::from(page) * BUCKETS_PER_PAGE as u128);
        let first = index.insert_pending(pair(0), 0).unwrap();
        index.confirm(first, pair(0), 0);
        index.map_pages();
        assert_eq!(index.position_of(pair(0), 0), Some(first));
        let before = page_faults();
        assert!((1..4096).all(|page| index.insert_pending(pair(page), page).is_some()));
        let faults = page_faults() - before;
        assert!(faults < 400, "{faults}");
    }

    #[test]
    fn a_huge_index_is_mapped_only_in_part() {
        let index = RowIndex::new(30_000_000);
        let before = page_faults();
        index.map_pages();
        let faults = page_faults() - before;
        assert!(faults < 10_000, "{faults}");
    }
}
