//! One row of the table: a cache line of atomics, and the word that decides.
//!
//! # Why a count never lands on the wrong row
//! A slot has one tenant (row) after another. `state` carries the low bits of the tenancy's number and
//! whether it lives, and every change of a count is a compare-and-swap from a state read before:
//!
//! 1. A new tenant's fields are stored (Release) only after the old tenant's state was made dead, and
//!    its live state is stored (Release) only after its fields.
//! 2. A reader loads a live `state` (Acquire) *before* the fields. It then sees the fields of that
//!    tenant or of a later one; if of a later one, it read from a store that follows the death of the
//!    tenant it knows, so the state it holds is stale, and its compare-and-swap fails.
//! 3. A reader that changes nothing loads `state` again after the fields (Acquire loads, so not
//!    earlier): the same tenancy says that the fields were that tenant's all along.
//!
//! The tenancy's nine bits repeat after 512 tenants. A stale compare-and-swap could then only succeed if
//! a multiple of 512 tenants of one slot came and went between two neighbouring instructions of one
//! thread *and* the new row stood at the same count. Even then, one hit is counted for the wrong client,
//! and nothing else.
//!
//! # Why rights are never spent twice
//! In bounded mode `own` is what this replica consumed: hits admitted and rights given away. `allowance` only
//! rises while a tenancy lasts. Spending, reserving and giving all change `state` by a compare-and-swap from a
//! state with own + pending + amount ≤ an allowance read before, so whatever the order, and however stale the
//! allowance, own + pending never exceeds it. Only what a fallback admits without a share is beyond it, for which
//! nothing is promised, and what others spent before the row had rights; neither adds rights that could be given away.
//!
//! # Leases
//! In gossip mode the `allowance` word holds the explicit lease instead (`lease/window/size.rs`), marked so that bounded mode reads
//! it as no allowance. A lease can fall. Whoever lowers it reads `own` afterwards, which misses at most the one request per
//! thread that is between its check and its compare-and-swap.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicU32, AtomicU64};

use weir_rules::{Hits, Limit, SyncMode};

use super::slab::Zeroable;
use crate::lease::window::participants::LeaseScope;
use crate::lease::window::size::{self, Lease};

/// own:40 | pending:14 | tenancy:9 | live:1. Zero is a slot that never had a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlotState(u64);

const OWN_SHIFT: u32 = 24;
const PENDING_SHIFT: u32 = 10;
const PENDING_MAX: u64 = 0x3fff;
const LIVE_EPOCH_MASK: u64 = 0x3ff;
const EPOCH_MASK: u32 = 0x1ff;
const LIVE: u64 = 1;
/// Most that a row can consume. Rights that go back and forth between replicas add to `own` each time, so
/// that it may pass the limit; beyond this they are of no use any more.
pub(crate) const OWN_MAX: u64 = (1 << (64 - OWN_SHIFT)) - 1;

const _: () = assert!(
    Limit::MAX <= OWN_MAX,
    "a limit and an allowance fit; what is counted beyond them stops at the most that does"
);

/// Returns what `hits` add to `pending`. More than fits there reserves the whole row, which excludes all other decisions
/// for as long as this one takes.
#[inline]
fn reservation(hits: Hits) -> u64 {
    u64::from(hits.get()).min(PENDING_MAX)
}

impl SlotState {
    fn new(own: u64, epoch: u32) -> Self {
        Self(own << OWN_SHIFT | u64::from(epoch & EPOCH_MASK) << 1 | LIVE)
    }

    /// Hits admitted; in bounded mode with the rights given away.
    #[inline]
    pub(crate) fn own(self) -> u64 {
        self.0 >> OWN_SHIFT
    }

    /// Hits reserved by decisions over several windows that are still under way.
    #[inline]
    pub(crate) fn pending(self) -> u64 {
        self.0 >> PENDING_SHIFT & PENDING_MAX
    }

    #[inline]
    pub(crate) fn is_live(self) -> bool {
        self.0 & LIVE != 0
    }

    #[inline]
    fn is_same_row(self, other: Self) -> bool {
        (self.0 ^ other.0) & LIVE_EPOCH_MASK == 0
    }
}

/// What became of hits offered to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdmitResult {
    /// Counted or reserved; the counts include the hits.
    Admitted(Counts),
    /// They do not fit under the limit.
    Rejected(Counts),
    /// They fit the limit, but not the lease of this node.
    NeedsLease,
    /// They would fit but for reservations of decisions that are still under way.
    Contended,
    /// The row is gone; look the key up again.
    Gone,
}

/// The counts of a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Hits of this node.
    pub(crate) own: u64,
    /// Hits of its peers, as far as known; zero where they are not shared. In bounded mode less the rights that
    /// this node gave away, of which the peers need not have spent any.
    pub(crate) peers: i64,
    /// Own hits that peers were told of.
    pub(crate) published: u64,
    /// The most that `own` may come to in bounded mode.
    pub(crate) allowance: u64,
    /// The explicit lease in gossip mode, packed; zero if there is none.
    pub(crate) lease: u64,
}

/// Marks a lease in the `allowance` word: `leased:1 | others:14 | ceiling:40`.
const LEASED: u64 = 1 << (TAG_SHIFT - 1);
const OTHERS_SHIFT: u32 = 64 - OWN_SHIFT;
/// The arbiter's total matters for small limits. Larger totals are capped, and the replicated counts are close enough.
const OTHERS_MAX: u64 = (LEASED - 1) >> OTHERS_SHIFT;

fn pack_lease(lease: Lease) -> u64 {
    LEASED | lease.others.min(OTHERS_MAX) << OTHERS_SHIFT | lease.ceiling.min(OWN_MAX)
}

#[inline]
fn unpack_lease(word: u64) -> Lease {
    Lease {
        ceiling: word & OWN_MAX,
        others: word >> OTHERS_SHIFT & OTHERS_MAX,
    }
}

/// Returns the allowance in an `allowance` word: none if it holds a lease.
#[inline]
fn allowance_in(word: u64) -> u64 {
    if word & LEASED == 0 { word } else { 0 }
}

impl Counts {
    /// The explicit lease.
    #[inline]
    pub(crate) fn lease(self) -> Option<Lease> {
        (self.lease != 0).then_some(unpack_lease(self.lease))
    }

    /// These counts with the hits that the arbiter has reported of other nodes, if those are more.
    #[inline]
    pub(crate) fn with_reported(mut self) -> Self {
        if let Some(lease) = self.lease() {
            self.peers = self.peers.max(lease.others.cast_signed());
        }
        self
    }

    /// The most that `own` may come to by the lease of one of `nodes`.
    pub(crate) fn ceiling(self, room: u64, nodes: u64) -> u64 {
        size::ceiling(self.lease(), self.peers.max(0).cast_unsigned(), room, nodes)
    }

    /// Whether `count` own hits are well within an implicit lease.
    #[inline]
    pub(crate) fn is_far_from_limit(self, count: u64, room: u64, nodes: u64) -> bool {
        self.lease == 0 && size::is_far_from_limit(count, self.peers.max(0).cast_unsigned(), room, nodes)
    }

    /// Rights left in bounded mode.
    #[inline]
    pub(crate) fn tokens(self) -> u64 {
        self.allowance.saturating_sub(self.own)
    }

    /// Hits of all.
    #[inline]
    pub(crate) fn total(self) -> u64 {
        // Neither comes near 2^63. Below zero are rights that were given away and came back.
        (self.own.cast_signed() + self.peers).max(0).cast_unsigned()
    }
}

/// Whether offered hits are counted at once or only reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CountMode {
    /// Counted: the decision looks at this row alone.
    Count,
    /// Reserved, to be counted or given back once the decision's other rows have answered.
    Reserve,
}

/// A slot. `peers`, `published` and `allowance` carry the tenancy in their top nine bits, so that a late store for a
/// former tenant misses the present one.
#[repr(C, align(64))]
pub(crate) struct Slot {
    state: AtomicU64,
    fingerprint_low: AtomicU64,
    fingerprint_high: AtomicU64,
    peers: AtomicU64,
    published: AtomicU64,
    allowance: AtomicU64,
    group: AtomicU32,
    epoch: AtomicU32,
    /// Zero while the slot has neither a tenant nor a thread that prepares it for one. See [`Slot::record_insert`].
    claim: AtomicU32,
    /// The link of the list of changed rows; see `changed.rs`.
    next_changed: AtomicU32,
}

const _: () = assert!(size_of::<Slot>() == 64, "one cache line a row");

// SAFETY: a struct of atomics: any bytes are valid, nothing is dropped.
#[expect(unsafe_code, reason = "zero is an empty slot")]
unsafe impl Zeroable for Slot {}

/// `published` holds the time of the last hit of a sliding window above its count.
const LAST_HIT_SHIFT: u32 = 64 - OWN_SHIFT;
pub(crate) const LAST_HIT_MAX: u64 = TAGGED_MAX >> LAST_HIT_SHIFT;

/// Marks a number of evictions in `claim`.
const AFTER_EVICTION: u32 = 1 << 31;

const TAG_SHIFT: u32 = 55;
const TAGGED_MAX: u64 = (1 << TAG_SHIFT) - 1;

/// What stands for zero in `peers`, which may be negative: halfway, so that words of one tenancy are ordered as
/// what they stand for.
const BIAS: i64 = 1 << (TAG_SHIFT - 1);

fn biased(sum: i64) -> u64 {
    sum.clamp(-BIAS, BIAS - 1).wrapping_add(BIAS).cast_unsigned()
}

fn unbiased(word: u64) -> i64 {
    (word & TAGGED_MAX).cast_signed() - BIAS
}

fn tagged(epoch: u32, count: u64) -> u64 {
    u64::from(epoch & EPOCH_MASK) << TAG_SHIFT | count.min(TAGGED_MAX)
}

impl Slot {
    #[inline]
    pub(crate) fn state(&self) -> SlotState {
        // SeqCst for the list of changed rows: see `ChangedList::push`.
        SlotState(self.state.load(SeqCst))
    }

    /// The link of the list of changed rows, for that list alone: no tenant has a part in it.
    #[inline]
    pub(crate) fn next_changed(&self) -> &AtomicU32 {
        &self.next_changed
    }

    /// Whether the row of `fingerprint` is (or is about to be) the tenant.
    #[inline]
    pub(crate) fn matches(&self, fingerprint: u128) -> bool {
        self.fingerprint() == fingerprint
    }

    #[inline]
    pub(crate) fn fingerprint(&self) -> u128 {
        let low = self.fingerprint_low.load(Acquire);
        u128::from(self.fingerprint_high.load(Acquire)) << 64 | u128::from(low)
    }

    pub(crate) fn group(&self) -> u32 {
        self.group.load(Acquire)
    }

    #[inline]
    pub(crate) fn epoch(&self) -> u32 {
        self.epoch.load(Acquire)
    }

    /// Whether the tenant known by `before` is still the tenant, and live: see rule 3 above.
    #[inline]
    pub(crate) fn still_holds(&self, before: SlotState) -> bool {
        before.is_live() && before.is_same_row(self.state())
    }

    #[inline]
    pub(crate) fn counts(&self, state: SlotState) -> Counts {
        // SeqCst for a lease that is lowered: see the head of this file.
        let word = self.allowance.load(SeqCst) & TAGGED_MAX;
        let allowance = allowance_in(word);
        Counts {
            own: state.own(),
            peers: unbiased(self.peers.load(Acquire)),
            published: self.published.load(Acquire) & OWN_MAX,
            allowance,
            lease: word - allowance,
        }
    }

    /// Takes the slot if nobody has it.
    pub(crate) fn try_claim(&self) -> bool {
        self.claim.load(Relaxed) == 0 && self.claim.compare_exchange(0, 1, Acquire, Relaxed).is_ok()
    }

    /// Records that this thread took the slot in a full table, after so many `evictions`.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "ages are differences of the low bits"
    )]
    pub(crate) fn record_insert(&self, evictions: u64) {
        self.claim.store(evictions as u32 | AFTER_EVICTION, Relaxed);
    }

    /// Returns the evictions since [`Slot::record_insert`]; `None` if the table had room for the tenant.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "ages are differences of the low bits"
    )]
    pub(crate) fn evictions_since_insert(&self, evictions: u64) -> Option<u32> {
        let inserted = self.claim.load(Relaxed);
        (inserted & AFTER_EVICTION != 0).then(|| (evictions as u32).wrapping_sub(inserted) & !AFTER_EVICTION)
    }

    /// Lets others have the slot that this thread took or whose tenancy it ended.
    pub(crate) fn vacate(&self) {
        self.claim.store(0, Release);
    }

    /// Prepares a slot that this thread took for a new row. It stays dead.
    pub(crate) fn prepare(&self, fingerprint: u128, group: u32) {
        self.epoch
            .store(self.epoch.load(Relaxed).wrapping_add(1), Release);
        #[expect(clippy::cast_possible_truncation, reason = "the two halves")]
        {
            self.fingerprint_low.store(fingerprint as u64, Release);
            self.fingerprint_high.store((fingerprint >> 64) as u64, Release);
        }
        self.group.store(group, Release);
    }

    /// Brings the furnished row to life with these counts.
    pub(crate) fn activate(&self, first: Counts) {
        let epoch = self.epoch.load(Relaxed);
        self.peers.store(tagged(epoch, biased(first.peers)), Release);
        self.published.store(tagged(epoch, first.published), Release);
        self.allowance
            .store(tagged(epoch, first.allowance.min(OWN_MAX)), Release);
        self.state.store(SlotState::new(first.own, epoch).0, SeqCst);
    }

    /// Ends the tenancy known by `state`; false when anything changed, or a decision holds a
    /// reservation.
    pub(crate) fn mark_dead(&self, state: SlotState) -> bool {
        state.is_live()
            && state.pending() == 0
            && self
                .state
                .compare_exchange(state.0, state.0 & !LIVE, SeqCst, Relaxed)
                .is_ok()
    }

    /// The admission rule: `hits` are taken if own + pending + peers + hits ≤ `limit`, where peers are those
    /// of gossip mode alone; in bounded mode if own + pending + hits ≤ allowance. That own is more than `limit`
    /// then says that rights went to and fro: each grant adds to it. In gossip mode the hits must also fit
    /// the lease.
    #[inline(always)]
    pub(crate) fn admit(&self, request: &RowRequest, counting: CountMode) -> AdmitResult {
        let mut state = self.state();
        if !state.is_live() || !self.matches(request.fingerprint) {
            return AdmitResult::Gone;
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
                    counts = counts.with_reported();
                    (counts.total(), request.limit)
                }
                SyncMode::Bounded => (counts.own, counts.allowance),
            };
            let pending = state.pending();
            // None of them comes near 2^63.
            if used + hits + pending > most || pending + hits > PENDING_MAX && pending > 0 {
                return if used + hits <= most {
                    AdmitResult::Contended
                } else if self.still_holds(state) {
                    AdmitResult::Rejected(counts)
                } else {
                    AdmitResult::Gone
                };
            }
            let nodes = request.scope.nodes();
            if request.mode == SyncMode::Gossip
                && nodes > 0
                && !counts.is_far_from_limit(counts.own + pending + hits, most, nodes)
            {
                let ceiling = counts.ceiling(most, nodes);
                if counts.own + pending + hits > ceiling {
                    return if counts.own + hits <= ceiling {
                        AdmitResult::Contended
                    } else if self.still_holds(state) {
                        AdmitResult::NeedsLease
                    } else {
                        AdmitResult::Gone
                    };
                }
            }
            let added = if counting == CountMode::Count {
                hits << OWN_SHIFT
            } else {
                reservation(request.hits) << PENDING_SHIFT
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
                Err(_) => return AdmitResult::Gone,
            }
        }
    }

    /// Counts what was reserved by [`CountMode::Reserve`]. The reservation kept the tenancy from ending.
    #[inline]
    pub(crate) fn commit(&self, hits: Hits) -> Counts {
        let (pending, hits) = (reservation(hits), u64::from(hits.get()));
        // One addition moves the hits from `pending` to `own`, so nobody ever sees them twice or not.
        let before = SlotState(
            self.state
                .fetch_add((hits << OWN_SHIFT) - (pending << PENDING_SHIFT), SeqCst),
        );
        let mut counts = self.counts(before);
        counts.own += hits;
        counts
    }

    /// Gives back what was reserved.
    #[inline]
    pub(crate) fn release(&self, hits: Hits) {
        self.state.fetch_sub(reservation(hits) << PENDING_SHIFT, SeqCst);
    }

    /// Gives away up to `want` of the rights that are left to the tenant of `epoch`, and returns how much;
    /// `None` when it is gone. Consumed before anybody is told, as if admitted.
    pub(crate) fn take_tokens(&self, epoch: u32, want: u64) -> Option<u64> {
        let mut state = self.state();
        if !state.is_live() || self.epoch() != epoch {
            return None;
        }
        loop {
            let consumed = match state.pending() {
                PENDING_MAX => u64::MAX,
                pending => state.own() + pending,
            };
            let allowance = self.counts(state).allowance;
            let given = allowance.saturating_sub(consumed).min(want);
            if given == 0 {
                return self.still_holds(state).then_some(0);
            }
            let next = state.0 + (given << OWN_SHIFT);
            match self.state.compare_exchange_weak(state.0, next, SeqCst, Acquire) {
                Ok(_) => return Some(given),
                Err(now) if state.is_same_row(SlotState(now)) => state = SlotState(now),
                Err(_) => return None,
            }
        }
    }

    /// Raises the own count of the tenant of `epoch` to `to`.
    pub(crate) fn raise_own(&self, epoch: u32, to: u64) {
        self.change_own(epoch, |own| own.max(to));
    }

    /// Adds `hits` to the own count of the tenant of `epoch`, beyond its allowance too.
    pub(crate) fn consume(&self, epoch: u32, hits: u64) {
        self.change_own(epoch, |own| own.saturating_add(hits));
    }

    /// Replaces the own count of the tenant of `epoch` by what `change` makes of it, which is never less.
    fn change_own(&self, epoch: u32, change: impl Fn(u64) -> u64) {
        let mut state = self.state();
        while state.is_live() && self.epoch() == epoch {
            let more = change(state.own()).min(OWN_MAX).saturating_sub(state.own());
            let next = state.0 + (more << OWN_SHIFT);
            match self.state.compare_exchange_weak(state.0, next, SeqCst, Acquire) {
                Ok(_) => return,
                Err(now) => state = SlotState(now),
            }
        }
    }

    /// Raises the allowance of the tenant of `epoch`.
    pub(crate) fn raise_allowance(&self, epoch: u32, to: u64) {
        update_tagged(&self.allowance, epoch, |word| {
            allowance_in(word).max(to.min(OWN_MAX))
        });
    }

    /// Gives up the unused part of an explicit lease.
    pub(crate) fn revoke_lease(&self) {
        let (epoch, own) = (self.epoch(), self.state().own());
        update_tagged(&self.allowance, epoch, |word| {
            if word & LEASED == 0 {
                return word;
            }
            pack_lease(Lease {
                ceiling: own.min(unpack_lease(word).ceiling),
                others: 0,
            })
        });
    }

    /// Replaces the lease of the tenant of `epoch`.
    pub(crate) fn set_lease(&self, epoch: u32, lease: Lease) {
        update_tagged(&self.allowance, epoch, |_| pack_lease(lease));
    }

    /// Replaces the peers' sum of the tenant of `epoch`, be it lower.
    pub(crate) fn replace_peers(&self, epoch: u32, sum: i64) {
        update_tagged(&self.peers, epoch, |_| biased(sum));
    }

    /// Raises the peers' sum of the tenant known by `state` to `sum`.
    pub(crate) fn raise_peers(&self, epoch: u32, sum: u64) {
        raise_tagged(&self.peers, epoch, biased(i64::try_from(sum).unwrap_or(i64::MAX)));
    }

    /// Adds `hits` to the peers' sum of the tenant of `epoch`.
    pub(crate) fn add_peers(&self, epoch: u32, hits: u64) {
        let hits = i64::try_from(hits).unwrap_or(i64::MAX);
        update_tagged(&self.peers, epoch, |word| {
            biased(unbiased(word).saturating_add(hits))
        });
    }

    /// Raises what was published of the tenant.
    pub(crate) fn raise_published(&self, epoch: u32, own: u64) {
        update_tagged(&self.published, epoch, |word| {
            word.max(word & !OWN_MAX | own.min(OWN_MAX))
        });
    }

    /// Returns the time of the last hit, up to [`LAST_HIT_MAX`].
    pub(crate) fn last_hit(&self) -> u64 {
        self.published.load(Acquire) >> LAST_HIT_SHIFT & LAST_HIT_MAX
    }

    /// Raises the time of the last hit. If the row was just evicted, its successor may carry one hit more.
    pub(crate) fn raise_last_hit(&self, time: u64) {
        let time = time.min(LAST_HIT_MAX) << LAST_HIT_SHIFT;
        update_tagged(&self.published, self.epoch(), |word| {
            word.max(time | word & OWN_MAX)
        });
    }
}

/// A maximum that applies only while the word belongs to the tenancy of `epoch`.
fn raise_tagged(word: &AtomicU64, epoch: u32, count: u64) {
    update_tagged(word, epoch, |known| known.max(count));
}

/// Changes the value in a tagged word while that belongs to the tenancy of `epoch`.
fn update_tagged(word: &AtomicU64, epoch: u32, change: impl Fn(u64) -> u64) {
    let changed = |known: u64| {
        let wanted = tagged(epoch, change(known & TAGGED_MAX));
        (known >> TAG_SHIFT == wanted >> TAG_SHIFT && known != wanted).then_some(wanted)
    };
    // Fails when the tenancy has ended or nothing changes.
    let _ = word.fetch_update(SeqCst, Acquire, changed);
}

/// What a decision asks of one row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowRequest {
    /// The row: [`super::group::Group::fingerprint`] of the key.
    pub(crate) fingerprint: u128,
    /// Hits wanted.
    pub(crate) hits: Hits,
    /// The most the window admits.
    pub(crate) limit: u64,
    /// What the row may admit.
    pub(crate) mode: SyncMode,
    /// Whether leases apply, in gossip mode.
    pub(crate) scope: LeaseScope,
}
