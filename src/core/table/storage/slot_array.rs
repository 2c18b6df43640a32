//! The array of slots, and the home slots where a lookup starts.
//!
//! Owns the number of slots in use, so that few rows touch few pages. A fingerprint has two homes, each a pair of adjacent
//! slots, where almost all rows are found without the index.

use std::hint::select_unpredictable;
use std::ops::Index;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use super::slab::Slab;
use super::slot::{Slot, SlotState};
use crate::slicing::count_access;

pub(crate) struct SlotArray {
    slots: Slab<Slot>,
    /// The number of slots in use: a power of two up to `power_of_two_len`, or all slots. It grows with the number of rows, so
    /// a mostly empty table touches few memory pages.
    active_range_len: AtomicU32,
    /// The largest power of two that does not exceed the number of slots.
    power_of_two_len: u32,
    /// The fraction of rows, in units of 2^-16, whose home slot is beyond `power_of_two_len` once all slots are in use.
    extra_slots_fraction: u16,
}

/// The number of slots in use in a new table: 128 KiB.
const ACTIVE_RANGE_LEN_MIN: u32 = 2048;
/// The maximum number of probes in a search for a vacant slot. At most four fifths of the slots are taken, so about one search
/// in 10^12 fails.
const VACANT_SLOT_PROBES_MAX: u32 = 128;
/// The multiplier of the 128-bit linear congruential generator in PCG (O'Neill, 2014).
const PROBE_MULTIPLIER: u128 = 0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645;

/// The last rows before the range doubles each map this many of its new slots. Otherwise, the first few rows afterward would
/// make the kernel clear all new huge pages at once.
const SLOTS_MAPPED_PER_ROW: u32 = 8;
/// Two touches per huge page.
const ROWS_PER_TOUCH: u32 = 2048;

impl SlotArray {
    /// Allocates the slots for `rows` rows, which must be at most 2^29.
    pub(crate) fn new(rows: u32) -> Self {
        // Four fifths full at capacity: rows find a slot near their home, and a key costs 80 bytes of slots.
        let slots = (rows + rows / 4).next_multiple_of(2);
        let base = 1 << slots.ilog2();
        let extra_share = (u64::from(slots - base) << 16).div_ceil(u64::from(slots));
        Self {
            slots: Slab::in_huge_pages(slots as usize),
            active_range_len: AtomicU32::new(if base <= ACTIVE_RANGE_LEN_MIN {
                slots
            } else {
                ACTIVE_RANGE_LEN_MIN
            }),
            power_of_two_len: base,
            extra_slots_fraction: u16::try_from(extra_share).expect("less than half of 2^16"),
        }
    }

    /// Returns the number of all slots.
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Returns the number of slots in use. Slots from this index on have never held a row.
    pub(crate) fn in_use(&self) -> u32 {
        self.active_range_len.load(SeqCst)
    }

    /// Returns the slot at this index, if it exists.
    #[inline]
    pub(crate) fn get(&self, slot: u32) -> Option<&Slot> {
        self.slots.get(slot as usize)
    }

    /// Returns the two homes of `fingerprint` in lookup order. Each is the index of the first of two adjacent slots.
    #[inline]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "bits that the index does not place by, and others"
    )]
    pub(crate) fn home_slots(&self, fingerprint: u128) -> [u32; 2] {
        let range = self.active_range_len.load(Relaxed);
        [
            self.home_slot_index(range, (fingerprint >> 64) as u32, (fingerprint >> 96) as u16),
            self.home_slot_index(range, (fingerprint >> 32) as u32, (fingerprint >> 112) as u16),
        ]
    }

    /// Maps two parts of a fingerprint to a pair of slots among the first `range` slots.
    ///
    /// `range` is a power of two until it grows to cover the whole array. That last step moves only a proportional share of the
    /// homes to the added slots, so most rows keep their home.
    #[inline]
    fn home_slot_index(&self, range: u32, word: u32, choice: u16) -> u32 {
        let pairs = u64::from(range.max(self.power_of_two_len) - self.power_of_two_len) / 2;
        let beyond = self.power_of_two_len + ((u64::from(word) * pairs) >> 32) as u32 * 2;
        let within = word & (range.min(self.power_of_two_len) - 1) & !1;
        let is_beyond = (range as usize == self.slots.len()) & (choice < self.extra_slots_fraction);
        select_unpredictable(is_beyond, beyond, within)
    }

    /// Prefetches both slots at `home`.
    #[inline]
    pub(crate) fn prefetch(&self, home: u32) {
        self.slots.prefetch(home as usize);
        self.slots.prefetch(home as usize + 1);
    }

    /// Returns the live row of `fingerprint`, if it is in one of the two slots at `home`.
    #[inline]
    pub(crate) fn find_in_home_slots(&self, home: u32, fingerprint: u128) -> Option<(u32, SlotState)> {
        // All loads are issued before any result is needed, so their cache misses overlap. The matching slot is unpredictable,
        // so a branch would be mispredicted and resolved only after a cache miss.
        let rows = [home, home + 1].map(|slot| &self[slot]);
        let states = rows.map(Slot::state);
        // A key has at most one live row, so a match is valid regardless of the index.
        let here = [0, 1].map(|at| states[at].is_live() & rows[at].matches(fingerprint));
        let state = select_unpredictable(here[1], states[1], states[0]);
        (here[0] | here[1]).then_some((home + u32::from(here[1]), state))
    }

    /// Claims a vacant slot for the row of `fingerprint`, preferably a home slot.
    ///
    /// If the home slots are taken, probes scattered slots instead of adjacent ones. Regions that filled up while fewer slots
    /// were in use therefore do not overflow into their neighbors.
    #[expect(clippy::cast_possible_truncation, reason = "mixes the fingerprint")]
    pub(crate) fn claim_vacant_slot(&self, fingerprint: u128) -> Option<u32> {
        let [home, second_home] = self.home_slots(fingerprint);
        let (range, mut state) = (u128::from(self.in_use()), fingerprint);
        // With a fixed stride, a few fingerprints would probe only the first slots, which are nearly all taken.
        let scattered = (1..VACANT_SLOT_PROBES_MAX).map(|_| {
            state = state.wrapping_mul(PROBE_MULTIPLIER).wrapping_add(1);
            (((state >> 64) * range) >> 64) as u32
        });
        let homes = [home, home + 1, second_home, second_home + 1];
        let mut slots = homes.into_iter().chain(scattered);
        slots.find(|slot| self[*slot].try_claim())
    }

    /// Extends the range of slots in use once `live` rows fill half of it. Existing rows stay in their slots, and those whose
    /// home has moved are found through the index.
    #[expect(clippy::cast_possible_truncation, reason = "at most 2^30 slots")]
    pub(crate) fn grow_active_range(&self, live: u32) {
        let range = self.active_range_len.load(Relaxed);
        let all = self.slots.len() as u32;
        if live >= range / 2 && range < all {
            let wider = if range < self.power_of_two_len {
                range * 2
            } else {
                all
            };
            self.active_range_len.fetch_max(wider, SeqCst);
        } else if live.is_multiple_of(ROWS_PER_TOUCH)
            && let Some(progress) = live.checked_sub(range / 2 - range / SLOTS_MAPPED_PER_ROW)
            && let Some(slot) = self
                .slots
                .get(range as usize + progress as usize * SLOTS_MAPPED_PER_ROW as usize)
        {
            slot.touch();
        }
    }
}

impl Index<u32> for SlotArray {
    type Output = Slot;

    #[inline]
    fn index(&self, slot: u32) -> &Slot {
        count_access();
        &self.slots[slot as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_whose_homes_are_in_a_full_region_find_slots_elsewhere() {
        let slots = SlotArray::new(1_000);
        assert!((0..slots.in_use() / 2).all(|slot| slots[slot].try_claim()));
        for low_bits in 0..300 {
            let fingerprint = u128::MAX << 96 | low_bits << 16;
            assert_eq!(slots.home_slots(fingerprint), [0, 0]);
            assert!(slots.claim_vacant_slot(fingerprint).is_some(), "{low_bits}");
        }
    }
}
