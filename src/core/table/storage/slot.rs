//! One slot of the table: a cache line of atomics, including the state word on which admission is decided.
//!
//! # Why a count never lands on the wrong row
//! A slot holds one row after another, each with its own epoch. `state` carries the low bits of the epoch and a live flag, and
//! every change of a count is a compare-and-swap from a previously read state:
//!
//! 1. A new row's fields are stored (Release) only after the old row's state was marked dead, and its live state is stored
//!    (Release) only after its fields.
//! 2. A reader loads a live `state` (Acquire) *before* the fields. It then sees the fields of that row or of a later one. In
//!    the latter case it read a store that follows the removal of its row, so its state is stale and its compare-and-swap
//!    fails.
//! 3. A reader that changes nothing loads `state` again after the fields (Acquire loads, so not earlier). An unchanged epoch
//!    proves that the fields belong to that row.
//!
//! The nine epoch bits repeat after 512 rows. A stale compare-and-swap could only succeed if a multiple of 512 rows passed
//! through one slot between two adjacent instructions of one thread *and* the new row had the same count. Even then, the only
//! effect is one hit counted for the wrong client.
//!
//! # Why tokens are never spent twice
//! In bounded mode `own` is this replica's consumption: hits admitted plus tokens granted to peers. `allowance` only rises
//! during a row's lifetime. Spending, reserving and granting all change `state` by a compare-and-swap from a state with own +
//! pending + amount ≤ a previously read allowance. So in any order, and however stale the allowance, own + pending never
//! exceeds it. The exceptions are hits that a fallback admits without a share, which carry no guarantee, and hits that others
//! spent before the row had tokens. Neither adds tokens that could be granted.
//!
//! # Leases
//! In gossip mode the `allowance` word holds the explicit lease instead (`lease/window/size.rs`), marked so that bounded mode
//! reads it as no allowance. A lease can decrease. The thread that lowers it reads `own` afterward, which misses at most the
//! one request per thread that is between its check and its compare-and-swap.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicU32, AtomicU64};

use weir_rules::{Hits, Limit, SyncMode};

use super::slab::Zeroable;
use crate::lease::window::participants::LeaseScope;
use crate::lease::window::size::{self, Lease};

/// The state word of a slot: `own:40 | pending:14 | epoch:9 | live:1`. It is zero if the slot never held a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlotState(u64);

const LOCAL_COUNT_SHIFT: u32 = 24;
const RESERVED_HITS_SHIFT: u32 = 10;
const RESERVED_HITS_MAX: u64 = 0x3fff;
const LIVE_AND_EPOCH_MASK: u64 = 0x3ff;
const EPOCH_MASK: u32 = 0x1ff;
const LIVE_FLAG: u64 = 1;
/// The maximum local count (`own`) of a row. Tokens granted to peers add to that count, so it can exceed the rate limit. Once
/// the count reaches this maximum, the row cannot use further tokens.
pub(crate) const LOCAL_COUNT_MAX: u64 = (1 << (64 - LOCAL_COUNT_SHIFT)) - 1;

const _: () = assert!(
    Limit::MAX <= LOCAL_COUNT_MAX,
    "a limit and an allowance fit; what is counted beyond them stops at the most that does"
);

/// Returns `hits`, capped at the maximum of the state word's `pending` field. Reserving that maximum blocks all other decisions
/// on the row until this decision ends.
#[inline]
fn capped_reserved_hits(hits: Hits) -> u64 {
    u64::from(hits.get()).min(RESERVED_HITS_MAX)
}

impl SlotState {
    fn new(own: u64, epoch: u32) -> Self {
        Self(own << LOCAL_COUNT_SHIFT | u64::from(epoch & EPOCH_MASK) << 1 | LIVE_FLAG)
    }

    /// Returns the hits admitted locally, plus the tokens granted to peers in bounded mode.
    #[inline]
    pub(crate) fn own(self) -> u64 {
        self.0 >> LOCAL_COUNT_SHIFT
    }

    /// Returns the hits reserved by unfinished decisions over several windows.
    #[inline]
    pub(crate) fn reserved_hits(self) -> u64 {
        self.0 >> RESERVED_HITS_SHIFT & RESERVED_HITS_MAX
    }

    #[inline]
    pub(crate) fn is_live(self) -> bool {
        self.0 & LIVE_FLAG != 0
    }

    #[inline]
    fn is_same_row(self, other: Self) -> bool {
        (self.0 ^ other.0) & LIVE_AND_EPOCH_MASK == 0
    }
}

/// The result of trying to admit hits in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdmitResult {
    /// The hits were counted or reserved. The counts include them.
    Admitted(RowCounts),
    /// The hits exceed the limit.
    Rejected(RowCounts),
    /// The hits fit the limit, but exceed this node's lease.
    NeedsLease,
    /// The hits would fit without the reservations of unfinished decisions.
    BlockedByReservations,
    /// The row was removed. The caller must look the key up again.
    RowRemoved,
}

/// The counts of a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowCounts {
    /// Hits of this node.
    pub(crate) own: u64,
    /// The known hits of peers; zero if counts are not shared. In bounded mode, the tokens that this node has granted are
    /// subtracted, because peers may not have spent them.
    pub(crate) peers: i64,
    /// The local hits that have been sent to peers.
    pub(crate) published_hits: u64,
    /// The upper bound of `own` in bounded mode.
    pub(crate) token_allowance: u64,
    /// The explicit lease in gossip mode, packed; zero if there is none.
    pub(crate) packed_lease: u64,
}

/// The flag that marks the value of `tagged_allowance_or_lease` as a lease. The layout is then `leased:1 | peer_hits:14 |
/// ceiling:40`.
const LEASE_FLAG: u64 = 1 << (EPOCH_TAG_SHIFT - 1);
const PEER_HITS_SHIFT: u32 = 64 - LOCAL_COUNT_SHIFT;
/// The largest peer hit count that a packed lease can store. This count matters only for small limits. For larger counts, the
/// replicated values are accurate enough.
const LEASE_PEER_HITS_MAX: u64 = (LEASE_FLAG - 1) >> PEER_HITS_SHIFT;

fn pack_lease(lease: Lease) -> u64 {
    LEASE_FLAG
        | lease.peer_hits.min(LEASE_PEER_HITS_MAX) << PEER_HITS_SHIFT
        | lease.ceiling.min(LOCAL_COUNT_MAX)
}

#[inline]
fn unpack_lease(word: u64) -> Lease {
    Lease {
        ceiling: word & LOCAL_COUNT_MAX,
        peer_hits: word >> PEER_HITS_SHIFT & LEASE_PEER_HITS_MAX,
    }
}

/// Returns the allowance in an `allowance` word, or zero if the word holds a lease.
#[inline]
fn unpack_allowance(word: u64) -> u64 {
    if word & LEASE_FLAG == 0 { word } else { 0 }
}

impl RowCounts {
    /// Returns the explicit lease, if there is one.
    #[inline]
    pub(crate) fn packed_lease(self) -> Option<Lease> {
        (self.packed_lease != 0).then_some(unpack_lease(self.packed_lease))
    }

    /// Returns these counts with the peers' hits raised to the total that the arbiter has reported.
    #[inline]
    pub(crate) fn with_arbiter_total(mut self) -> Self {
        // Zero is no report: granted tokens can make the peers' hits negative.
        if let Some(lease) = self.packed_lease().filter(|lease| lease.peer_hits > 0) {
            self.peers = self.peers.max(lease.peer_hits.cast_signed());
        }
        self
    }

    /// Returns the upper bound of `own` under this node's lease, in a cluster of `nodes`.
    pub(crate) fn lease_ceiling(self, room: u64, nodes: u64) -> u64 {
        size::ceiling(
            self.packed_lease(),
            self.peers.max(0).cast_unsigned(),
            room,
            nodes,
        )
    }

    /// Returns whether `count` local hits are well below the ceiling that applies without an explicit lease. Returns false if
    /// the row has an explicit lease.
    #[inline]
    pub(crate) fn is_far_from_limit(self, count: u64, room: u64, nodes: u64) -> bool {
        self.packed_lease == 0
            && size::is_far_from_limit(count, self.peers.max(0).cast_unsigned(), room, nodes)
    }

    /// Returns the remaining tokens in bounded mode.
    #[inline]
    pub(crate) fn remaining_tokens(self) -> u64 {
        self.token_allowance.saturating_sub(self.own)
    }

    /// Returns the hits of this node and its peers.
    #[inline]
    pub(crate) fn total(self) -> u64 {
        // Neither term comes near 2^63. The sum is negative if granted tokens have come back.
        (self.own.cast_signed() + self.peers).max(0).cast_unsigned()
    }
}

/// Whether admitted hits are counted immediately or only reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CountMode {
    /// Count immediately, for a decision that involves only this row.
    Immediate,
    /// Reserve the hits, to be committed or released once the decision's other rows are checked.
    Reserve,
}

/// The storage of one row. The `tagged_*` fields carry the row's epoch in their top nine bits, so a late store for a previous
/// row does not affect the current row.
#[repr(C, align(64))]
pub(crate) struct Slot {
    state: AtomicU64,
    fingerprint_low: AtomicU64,
    fingerprint_high: AtomicU64,
    tagged_peer_hits: AtomicU64,
    tagged_published_hits: AtomicU64,
    tagged_allowance_or_lease: AtomicU64,
    group_index: AtomicU32,
    reuse_epoch: AtomicU32,
    /// Nonzero while the slot holds a row or a thread is preparing one. [`Slot::record_evictions_at_insert`] stores an eviction count here.
    claim_marker: AtomicU32,
    /// The link of the list of changed rows; see `changed_list.rs`.
    changed_list_link: AtomicU32,
}

const _: () = assert!(size_of::<Slot>() == 64, "one cache line a row");

// SAFETY: a struct of atomics: any bytes are valid, nothing is dropped.
#[expect(unsafe_code, reason = "zero is an empty slot")]
unsafe impl Zeroable for Slot {}

/// The bit offset of a sliding window's last hit time in `tagged_published_hits`. The lower bits hold the published count.
const LAST_HIT_SHIFT: u32 = 64 - LOCAL_COUNT_SHIFT;
pub(crate) const LAST_HIT_OFFSET_MAX: u64 = TAGGED_VALUE_MAX >> LAST_HIT_SHIFT;

/// The flag that marks an eviction count in `Slot::claim_marker`.
const EVICTION_COUNT_FLAG: u32 = 1 << 31;

const EPOCH_TAG_SHIFT: u32 = 55;
const TAGGED_VALUE_MAX: u64 = (1 << EPOCH_TAG_SHIFT) - 1;

/// The bias added to the signed sum in `tagged_peer_hits`. Within one epoch, the unsigned words then compare in the same order
/// as the sums.
const PEER_SUM_BIAS: i64 = 1 << (EPOCH_TAG_SHIFT - 1);

fn encode_peer_sum(sum: i64) -> u64 {
    sum.clamp(-PEER_SUM_BIAS, PEER_SUM_BIAS - 1)
        .wrapping_add(PEER_SUM_BIAS)
        .cast_unsigned()
}

fn decode_peer_sum(word: u64) -> i64 {
    (word & TAGGED_VALUE_MAX).cast_signed() - PEER_SUM_BIAS
}

fn tag_with_epoch(epoch: u32, count: u64) -> u64 {
    u64::from(epoch & EPOCH_MASK) << EPOCH_TAG_SHIFT | count.min(TAGGED_VALUE_MAX)
}

impl Slot {
    #[inline]
    pub(crate) fn state(&self) -> SlotState {
        // SeqCst for the list of changed rows: see `ChangedSlotList::push`.
        SlotState(self.state.load(SeqCst))
    }

    /// Returns the link of the list of changed rows. It belongs to the slot, not to its current row.
    #[inline]
    pub(crate) fn changed_list_link(&self) -> &AtomicU32 {
        &self.changed_list_link
    }

    /// Returns whether the slot holds, or is about to hold, the row of `fingerprint`.
    #[inline]
    pub(crate) fn matches(&self, fingerprint: u128) -> bool {
        self.fingerprint() == fingerprint
    }

    #[inline]
    pub(crate) fn fingerprint(&self) -> u128 {
        let low = self.fingerprint_low.load(Acquire);
        u128::from(self.fingerprint_high.load(Acquire)) << 64 | u128::from(low)
    }

    pub(crate) fn group_index(&self) -> u32 {
        self.group_index.load(Acquire)
    }

    #[inline]
    pub(crate) fn reuse_epoch(&self) -> u32 {
        self.reuse_epoch.load(Acquire)
    }

    /// Returns whether the row that `before` was read from is still live in this slot (rule 3 of the module documentation).
    #[inline]
    pub(crate) fn has_same_row(&self, before: SlotState) -> bool {
        before.is_live() && before.is_same_row(self.state())
    }

    #[inline]
    pub(crate) fn counts(&self, state: SlotState) -> RowCounts {
        // SeqCst, because a lease can be lowered: see "Leases" in the module documentation.
        let word = self.tagged_allowance_or_lease.load(SeqCst) & TAGGED_VALUE_MAX;
        let allowance = unpack_allowance(word);
        RowCounts {
            own: state.own(),
            peers: decode_peer_sum(self.tagged_peer_hits.load(Acquire)),
            published_hits: self.tagged_published_hits.load(Acquire) & LOCAL_COUNT_MAX,
            token_allowance: allowance,
            packed_lease: word - allowance,
        }
    }

    /// Claims the slot if it is vacant. Returns whether it did.
    pub(crate) fn try_claim(&self) -> bool {
        self.claim_marker.load(Relaxed) == 0
            && self.claim_marker.compare_exchange(0, 1, Acquire, Relaxed).is_ok()
    }

    /// Records that this thread claimed the slot in a full table, when the table's eviction count was `evictions`.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "ages are differences of the low bits"
    )]
    pub(crate) fn record_evictions_at_insert(&self, evictions: u64) {
        self.claim_marker
            .store(evictions as u32 | EVICTION_COUNT_FLAG, Relaxed);
    }

    /// Returns the evictions since [`Slot::record_evictions_at_insert`]; `None` if the table had room for the row.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "ages are differences of the low bits"
    )]
    pub(crate) fn evictions_since_insert(&self, evictions: u64) -> Option<u32> {
        let inserted = self.claim_marker.load(Relaxed);
        (inserted & EVICTION_COUNT_FLAG != 0)
            .then(|| (evictions as u32).wrapping_sub(inserted) & !EVICTION_COUNT_FLAG)
    }

    /// Makes the kernel map the page of this slot, without changing the slot.
    pub(crate) fn touch(&self) {
        // A read would only map the shared page of zeros.
        let _ = self.claim_marker.compare_exchange(0, 0, Relaxed, Relaxed);
    }

    /// Releases a slot that this thread claimed, or whose row it removed.
    pub(crate) fn vacate(&self) {
        self.claim_marker.store(0, Release);
    }

    /// Prepares a slot that this thread claimed for a new row, which is not live yet.
    pub(crate) fn prepare_new_row(&self, fingerprint: u128, group: u32) {
        self.reuse_epoch
            .store(self.reuse_epoch.load(Relaxed).wrapping_add(1), Release);
        #[expect(clippy::cast_possible_truncation, reason = "the two halves")]
        {
            self.fingerprint_low.store(fingerprint as u64, Release);
            self.fingerprint_high.store((fingerprint >> 64) as u64, Release);
        }
        self.group_index.store(group, Release);
    }

    /// Makes the prepared row live, with the initial counts `first`.
    pub(crate) fn mark_live(&self, first: RowCounts) {
        let epoch = self.reuse_epoch.load(Relaxed);
        self.tagged_peer_hits
            .store(tag_with_epoch(epoch, encode_peer_sum(first.peers)), Release);
        self.tagged_published_hits
            .store(tag_with_epoch(epoch, first.published_hits), Release);
        self.tagged_allowance_or_lease.store(
            tag_with_epoch(epoch, first.token_allowance.min(LOCAL_COUNT_MAX)),
            Release,
        );
        self.state.store(SlotState::new(first.own, epoch).0, SeqCst);
    }

    /// Marks the row dead. Returns false if its state is no longer `state`, or a decision holds a reservation.
    pub(crate) fn mark_dead(&self, state: SlotState) -> bool {
        state.is_live()
            && state.reserved_hits() == 0
            && self
                .state
                .compare_exchange(state.0, state.0 & !LIVE_FLAG, SeqCst, Relaxed)
                .is_ok()
    }

    /// Applies the admission rule: admits the hits if own + pending + peers + hits ≤ `limit`. Peers count only in gossip mode,
    /// where the hits must also fit the lease. Bounded mode requires own + pending + hits ≤ allowance instead; there, own can
    /// exceed `limit`, because each token grant adds to it.
    #[inline(always)]
    pub(crate) fn admit(&self, request: &RowAdmitRequest, counting: CountMode) -> AdmitResult {
        let mut state = self.state();
        if !state.is_live() || !self.matches(request.fingerprint) {
            return AdmitResult::RowRemoved;
        }
        let hits = u64::from(request.hits.get());
        loop {
            let mut counts = self.counts(state);
            let (used, most) = match request.mode {
                SyncMode::Local => {
                    counts.peers = 0;
                    (counts.own, request.limit)
                }
                SyncMode::Gossip => {
                    counts = counts.with_arbiter_total();
                    (counts.total(), request.limit)
                }
                SyncMode::Bounded => (counts.own, counts.token_allowance),
            };
            let pending = state.reserved_hits();
            // No term comes near 2^63.
            if used + hits + pending > most || pending + hits > RESERVED_HITS_MAX && pending > 0 {
                return if used + hits <= most {
                    AdmitResult::BlockedByReservations
                } else if self.has_same_row(state) {
                    AdmitResult::Rejected(counts)
                } else {
                    AdmitResult::RowRemoved
                };
            }
            let nodes = request.lease_scope.node_count();
            if request.mode == SyncMode::Gossip
                && nodes > 0
                && !counts.is_far_from_limit(counts.own + pending + hits, most, nodes)
            {
                let ceiling = counts.lease_ceiling(most, nodes);
                if counts.own + pending + hits > ceiling {
                    return if counts.own + hits <= ceiling {
                        AdmitResult::BlockedByReservations
                    } else if self.has_same_row(state) {
                        AdmitResult::NeedsLease
                    } else {
                        AdmitResult::RowRemoved
                    };
                }
            }
            let added = if counting == CountMode::Immediate {
                hits << LOCAL_COUNT_SHIFT
            } else {
                capped_reserved_hits(request.hits) << RESERVED_HITS_SHIFT
            };
            match self
                .state
                .compare_exchange_weak(state.0, state.0 + added, SeqCst, Acquire)
            {
                Ok(_) => {
                    counts.own += hits;
                    return AdmitResult::Admitted(counts);
                }
                Err(now) if state.is_same_row(SlotState(now)) => state = SlotState(now),
                Err(_) => return AdmitResult::RowRemoved,
            }
        }
    }

    /// Counts the `hits` reserved by [`CountMode::Reserve`]. The reservation has kept the row from being removed.
    #[inline]
    pub(crate) fn commit_reserved_hits(&self, hits: Hits) -> RowCounts {
        let (pending, hits) = (capped_reserved_hits(hits), u64::from(hits.get()));
        // One addition moves the hits from `pending` to `own`, so every reader sees them exactly once.
        let before = SlotState(self.state.fetch_add(
            (hits << LOCAL_COUNT_SHIFT) - (pending << RESERVED_HITS_SHIFT),
            SeqCst,
        ));
        let mut counts = self.counts(before);
        counts.own += hits;
        counts
    }

    /// Releases the reservation of `hits`.
    #[inline]
    pub(crate) fn release_reserved_hits(&self, hits: Hits) {
        self.state
            .fetch_sub(capped_reserved_hits(hits) << RESERVED_HITS_SHIFT, SeqCst);
    }

    /// Takes up to `want` remaining tokens from the row of `epoch` for a grant, and returns their number; `None` if the row is
    /// gone. They count as consumed before the grant is sent.
    pub(crate) fn take_tokens(&self, epoch: u32, want: u64) -> Option<u64> {
        let mut state = self.state();
        if !state.is_live() || self.reuse_epoch() != epoch {
            return None;
        }
        loop {
            let consumed = match state.reserved_hits() {
                RESERVED_HITS_MAX => u64::MAX,
                pending => state.own() + pending,
            };
            let allowance = self.counts(state).token_allowance;
            let given = allowance.saturating_sub(consumed).min(want);
            if given == 0 {
                return self.has_same_row(state).then_some(0);
            }
            let next = state.0 + (given << LOCAL_COUNT_SHIFT);
            match self.state.compare_exchange_weak(state.0, next, SeqCst, Acquire) {
                Ok(_) => return Some(given),
                Err(now) if state.is_same_row(SlotState(now)) => state = SlotState(now),
                Err(_) => return None,
            }
        }
    }

    /// Raises the local count of the row of `epoch` to `to`.
    pub(crate) fn raise_local_count(&self, epoch: u32, to: u64) {
        self.update_local_count(epoch, |own| own.max(to));
    }

    /// Adds `hits` to the local count of the row of `epoch`, even beyond its allowance.
    pub(crate) fn add_to_local_count(&self, epoch: u32, hits: u64) {
        self.update_local_count(epoch, |own| own.saturating_add(hits));
    }

    /// Applies `change` to the local count of the row of `epoch`. The count never decreases.
    fn update_local_count(&self, epoch: u32, change: impl Fn(u64) -> u64) {
        let mut state = self.state();
        while state.is_live() && self.reuse_epoch() == epoch {
            let more = change(state.own())
                .min(LOCAL_COUNT_MAX)
                .saturating_sub(state.own());
            let next = state.0 + (more << LOCAL_COUNT_SHIFT);
            match self.state.compare_exchange_weak(state.0, next, SeqCst, Acquire) {
                Ok(_) => return,
                Err(now) => state = SlotState(now),
            }
        }
    }

    /// Raises the allowance of the row of `epoch`.
    pub(crate) fn raise_allowance(&self, epoch: u32, to: u64) {
        update_if_epoch_matches(&self.tagged_allowance_or_lease, epoch, |word| {
            unpack_allowance(word).max(to.min(LOCAL_COUNT_MAX))
        });
    }

    /// Gives up the unused part of an explicit lease.
    pub(crate) fn revoke_lease(&self) {
        let (epoch, own) = (self.reuse_epoch(), self.state().own());
        update_if_epoch_matches(&self.tagged_allowance_or_lease, epoch, |word| {
            if word & LEASE_FLAG == 0 {
                return word;
            }
            pack_lease(Lease {
                ceiling: own.min(unpack_lease(word).ceiling),
                peer_hits: 0,
            })
        });
    }

    /// Replaces the lease of the row of `epoch`.
    pub(crate) fn set_lease(&self, epoch: u32, lease: Lease) {
        update_if_epoch_matches(&self.tagged_allowance_or_lease, epoch, |_| pack_lease(lease));
    }

    /// Replaces the peers' sum of the row of `epoch`, even with a lower value.
    pub(crate) fn set_peer_hits(&self, epoch: u32, sum: i64) {
        update_if_epoch_matches(&self.tagged_peer_hits, epoch, |_| encode_peer_sum(sum));
    }

    /// Raises the peers' sum of the row of `epoch` to `sum`.
    pub(crate) fn raise_peer_hits(&self, epoch: u32, sum: u64) {
        raise_if_epoch_matches(
            &self.tagged_peer_hits,
            epoch,
            encode_peer_sum(i64::try_from(sum).unwrap_or(i64::MAX)),
        );
    }

    /// Adds `hits` to the peers' sum of the row of `epoch`.
    pub(crate) fn add_peer_hits(&self, epoch: u32, hits: u64) {
        let hits = i64::try_from(hits).unwrap_or(i64::MAX);
        update_if_epoch_matches(&self.tagged_peer_hits, epoch, |word| {
            encode_peer_sum(decode_peer_sum(word).saturating_add(hits))
        });
    }

    /// Raises the published count of the row of `epoch` to `own`.
    pub(crate) fn raise_published_hits(&self, epoch: u32, own: u64) {
        update_if_epoch_matches(&self.tagged_published_hits, epoch, |word| {
            word.max(word & !LOCAL_COUNT_MAX | own.min(LOCAL_COUNT_MAX))
        });
    }

    /// Returns the time of the last hit, up to [`LAST_HIT_OFFSET_MAX`].
    pub(crate) fn last_hit_offset(&self) -> u64 {
        self.tagged_published_hits.load(Acquire) >> LAST_HIT_SHIFT & LAST_HIT_OFFSET_MAX
    }

    /// Raises the recorded time of the last hit to `time`. If the row was just evicted, this may update the next row in the
    /// slot, which may then carry one extra hit into its next window.
    pub(crate) fn raise_last_hit_offset(&self, time: u64) {
        let time = time.min(LAST_HIT_OFFSET_MAX) << LAST_HIT_SHIFT;
        update_if_epoch_matches(&self.tagged_published_hits, self.reuse_epoch(), |word| {
            word.max(time | word & LOCAL_COUNT_MAX)
        });
    }
}

/// Raises the value in a tagged `word` to `count`, if its tag matches `epoch`.
fn raise_if_epoch_matches(word: &AtomicU64, epoch: u32, count: u64) {
    update_if_epoch_matches(word, epoch, |known| known.max(count));
}

/// Applies `change` to the value in a tagged `word`, if its tag matches `epoch`.
fn update_if_epoch_matches(word: &AtomicU64, epoch: u32, change: impl Fn(u64) -> u64) {
    let changed = |known: u64| {
        let wanted = tag_with_epoch(epoch, change(known & TAGGED_VALUE_MAX));
        (known >> EPOCH_TAG_SHIFT == wanted >> EPOCH_TAG_SHIFT && known != wanted).then_some(wanted)
    };
    // Fails if the row was replaced or the value is unchanged.
    let _ = word.try_update(SeqCst, Acquire, changed);
}

/// A request to admit hits in one row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowAdmitRequest {
    /// The row's fingerprint, from [`super::group::RowGroup::fingerprint`].
    pub(crate) fingerprint: u128,
    /// The hits to admit.
    pub(crate) hits: Hits,
    /// The most hits that the window admits.
    pub(crate) limit: u64,
    /// The sync mode, which selects the admission rule.
    pub(crate) mode: SyncMode,
    /// Whether leases apply, in gossip mode.
    pub(crate) lease_scope: LeaseScope,
}
