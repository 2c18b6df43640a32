//! The slots, and where among them a row is looked for first.
//!
//! Owns how many slots are in use: few rows touch few pages. A fingerprint has two homes, each a pair of slots side by
//! side, in which all but a few rows are found without asking the index.

use std::hint::select_unpredictable;
use std::ops::Index;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use super::slab::Slab;
use super::slot::{Slot, SlotState};

pub(crate) struct SlotArray {
    slots: Slab<Slot>,
    /// Slots below this may have a tenant: a power of two up to `base`, or all of them. It grows with the
    /// number of rows, so that few rows touch few pages.
    range: AtomicU32,
    /// The largest power of two of slots that there are.
    base: u32,
    /// The share of rows, of 2^16, whose home is beyond `base` once all slots are in use.
    extra_share: u16,
}

/// Slots that a new table starts with: 128 KiB.
const RANGE_MIN: u32 = 2048;
/// Slots tried for a vacant one. At most four fifths are taken: all of these are once in 10^12.
const PROBES_MAX: u32 = 128;

impl SlotArray {
    /// Slots for `rows` rows, of which there are at most 2^29.
    pub(crate) fn new(rows: u32) -> Self {
        // Four fifths full at the bound: rows find a slot near home, and a key costs 80 bytes of slots.
        let slots = (rows + rows / 4).next_multiple_of(2);
        let base = 1 << slots.ilog2();
        let extra_share = (u64::from(slots - base) << 16).div_ceil(u64::from(slots));
        Self {
            slots: Slab::in_huge_pages(slots as usize),
            range: AtomicU32::new(if base <= RANGE_MIN { slots } else { RANGE_MIN }),
            base,
            extra_share: u16::try_from(extra_share).expect("less than half of 2^16"),
        }
    }

    /// Slots in use: those from this one on never had a tenant.
    pub(crate) fn in_use(&self) -> u32 {
        self.range.load(SeqCst)
    }

    /// The slot with this index, if there is one.
    #[inline]
    pub(crate) fn get(&self, slot: u32) -> Option<&Slot> {
        self.slots.get(slot as usize)
    }

    /// Where the row of `fingerprint` is looked for first, and second: the first of two slots side by side.
    #[inline]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "bits that the index does not place by, and others"
    )]
    pub(crate) fn homes(&self, fingerprint: u128) -> [u32; 2] {
        let range = self.range.load(Relaxed);
        [
            self.home(range, (fingerprint >> 64) as u32, (fingerprint >> 96) as u16),
            self.home(range, (fingerprint >> 32) as u32, (fingerprint >> 112) as u16),
        ]
    }

    /// A pair of slots within `range` by two parts of a fingerprint. Ranges are powers of two, but for the
    /// last, which has some more: those take their share of the rows, so that most keep their home.
    #[inline]
    fn home(&self, range: u32, word: u32, choice: u16) -> u32 {
        let pairs = u64::from(range.max(self.base) - self.base) / 2;
        let beyond = self.base + ((u64::from(word) * pairs) >> 32) as u32 * 2;
        let within = word & (range.min(self.base) - 1) & !1;
        let is_beyond = (range as usize == self.slots.len()) & (choice < self.extra_share);
        select_unpredictable(is_beyond, beyond, within)
    }

    /// Begins to fetch both slots at `home`.
    #[inline]
    pub(crate) fn prefetch(&self, home: u32) {
        self.slots.prefetch(home as usize);
        self.slots.prefetch(home as usize + 1);
    }

    /// The live row of `fingerprint` if it is one of the two slots at `home`.
    #[inline]
    pub(crate) fn at_home(&self, home: u32, fingerprint: u128) -> Option<(u32, SlotState)> {
        // All loads are issued before any answer is needed, so they miss the cache together. Which of the two
        // it is nobody can guess: chosen by a branch, that would be found out a cache miss too late.
        let rows = [home, home + 1].map(|slot| &self[slot]);
        let states = rows.map(Slot::state);
        // A key has one live row at most, so this is it, whatever the index says meanwhile.
        let here = [0, 1].map(|at| states[at].is_live() & rows[at].matches(fingerprint));
        let state = select_unpredictable(here[1], states[1], states[0]);
        (here[0] | here[1]).then_some((home + u32::from(here[1]), state))
    }

    /// Takes a vacant slot for the row of `fingerprint`: at home, or else scattered, so that slots which
    /// are crowded since fewer were in use do not crowd their neighbours.
    #[expect(clippy::cast_possible_truncation, reason = "mixes the fingerprint")]
    pub(crate) fn take_near(&self, fingerprint: u128) -> Option<u32> {
        let [home, second_home] = self.homes(fingerprint);
        let stride = (fingerprint >> 16) as u32 | 1;
        let range = self.in_use();
        let scattered = (1..PROBES_MAX).map(|step| home.wrapping_add(step.wrapping_mul(stride)) % range);
        let homes = [home, home + 1, second_home, second_home + 1];
        let mut slots = homes.into_iter().chain(scattered);
        slots.find(|slot| self[*slot].try_claim())
    }

    /// Spreads rows over more slots once `live` of them take half of those in use. Rows made before stay where they
    /// are; those that have their home elsewhere then are looked up through the index.
    #[expect(clippy::cast_possible_truncation, reason = "at most 2^30 slots")]
    pub(crate) fn grow_range(&self, live: u32) {
        let range = self.range.load(Relaxed);
        let all = self.slots.len() as u32;
        if live >= range / 2 && range < all {
            let wider = if range < self.base { range * 2 } else { all };
            self.range.fetch_max(wider, SeqCst);
        }
    }
}

impl Index<u32> for SlotArray {
    type Output = Slot;

    #[inline]
    fn index(&self, slot: u32) -> &Slot {
        &self.slots[slot as usize]
    }
}
