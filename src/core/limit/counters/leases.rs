//! The lease state that request threads share with the gossip thread, which alone writes it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use weir_rules::UnixMillis;

use super::{Counters, RowRef};
use crate::limit::lead::Lead;
use crate::limit::lease::{self, Lease};

/// The lease parameters that apply to all rows.
#[derive(Default)]
pub(super) struct LeaseTerms {
    /// As [`Lead::to_bits`] writes it.
    lead: AtomicU64,
    /// Of the slowest peer.
    round_trip_micros: AtomicU64,
    /// Leased hits under a limit below this one are replicated with the next tick.
    batched_below: AtomicU64,
    /// So are leased hits in the first half of any limit.
    batches_first_half: AtomicBool,
    /// This node reads its datagrams late, and its arbiters do not.
    is_lagging_alone: AtomicBool,
    /// When a wait for a lease last ran out, in Unix milliseconds.
    timed_out_at: AtomicU64,
    /// When this node last began to suspect a peer, likewise.
    suspected_at: AtomicU64,
}

impl Counters {
    /// Sets whether decisions are bound by leases. They are not until this is called.
    pub fn set_lead(&self, lead: Lead) {
        self.lease_terms.lead.store(lead.to_bits(), Relaxed);
    }

    /// Returns whether decisions are bound by leases.
    #[inline]
    #[must_use]
    pub fn lead(&self) -> Lead {
        Lead::from_bits(self.lease_terms.lead.load(Relaxed))
    }

    /// Returns the measured round-trip time to the slowest reachable peer; zero without peers.
    #[must_use]
    pub fn round_trip(&self) -> Duration {
        Duration::from_micros(self.lease_terms.round_trip_micros.load(Relaxed))
    }

    pub(crate) fn set_round_trip(&self, round_trip: Duration) {
        let micros = u64::try_from(round_trip.as_micros()).unwrap_or(u64::MAX);
        self.lease_terms.round_trip_micros.store(micros, Relaxed);
    }

    /// Returns whether this node reads its datagrams late, while its arbiters keep granting the rest of each limit to others.
    pub(in crate::limit) fn is_lagging_alone(&self) -> bool {
        self.lease_terms.is_lagging_alone.load(Relaxed)
    }

    /// Returns the part of `room` that this node admits beyond its lease after a timeout.
    pub(in crate::limit) fn overdraft(&self, room: u64) -> u64 {
        if self.is_lagging_alone() {
            0
        } else {
            lease::overdraft(room, self.lead().of())
        }
    }

    pub(crate) fn set_lagging_alone(&self, is_lagging_alone: bool) {
        self.lease_terms.is_lagging_alone.store(is_lagging_alone, Relaxed);
    }

    /// Returns when a request was last decided without the lease that it needed.
    #[must_use]
    pub fn last_lease_timeout(&self) -> Option<UnixMillis> {
        Some(UnixMillis(self.lease_terms.timed_out_at.load(Relaxed))).filter(|at| at.0 > 0)
    }

    pub(crate) fn note_lease_timeout(&self, now: UnixMillis) {
        self.lease_terms.timed_out_at.store(now.0, Relaxed);
    }

    pub(in crate::limit) fn suspected_at(&self) -> UnixMillis {
        UnixMillis(self.lease_terms.suspected_at.load(Relaxed))
    }

    pub(crate) fn note_suspect(&self, now: UnixMillis) {
        self.lease_terms.suspected_at.store(now.0, Relaxed);
    }

    /// Lets leased hits under a limit below `limit` wait for the next tick.
    pub(crate) fn batch_below(&self, limit: u64) {
        self.lease_terms.batched_below.store(limit, Relaxed);
    }

    /// Returns whether an own `count` can wait for the next tick, because every node asks the arbiter for each hit
    /// under this `limit` and the arbiter already knows of the count.
    #[inline]
    pub(crate) fn is_batched(&self, count: u64, limit: u64, lease: impl FnOnce() -> Option<Lease>) -> bool {
        limit < self.lease_terms.batched_below.load(Relaxed)
            && lease().is_some_and(|lease| count <= lease.ceiling)
    }

    /// Sets whether leased hits in the first half of a limit wait for the next tick.
    pub(crate) fn batch_first_half(&self, batches: bool) {
        self.lease_terms.batches_first_half.store(batches, Relaxed);
    }

    /// Returns whether a leased hit that leaves `remaining` of its `limit` can wait for the next tick.
    #[inline]
    pub(crate) fn is_batched_at(&self, remaining: u64, limit: u64) -> bool {
        remaining > limit / 2 && self.is_batching()
    }

    /// Returns the last value of [`Counters::batch_first_half`].
    #[inline]
    pub(crate) fn is_batching(&self) -> bool {
        self.lease_terms.batches_first_half.load(Relaxed)
    }

    /// Returns the explicit lease of `row`.
    pub(crate) fn lease(&self, row: RowRef) -> Option<Lease> {
        let slot = self.rows.slot_of(row)?;
        slot.counts(slot.state()).lease()
    }

    /// Replaces the lease of `row`, which must not be bounded.
    pub(crate) fn set_lease(&self, row: RowRef, lease: Lease) {
        if let Some(slot) = self.rows.slot_of(row) {
            slot.set_lease(row.epoch, lease);
        }
    }

    /// Gives up the unused part of every explicit lease.
    pub(crate) fn revoke_leases(&self) {
        self.lower_leases(|_, own| Lease {
            ceiling: own,
            others: 0,
        });
    }

    /// Lowers every explicit lease to [`lease::lagging_bound`].
    pub(crate) fn shorten_leases(&self) {
        self.lower_leases(|held, own| Lease {
            ceiling: lease::lagging_bound(own),
            ..held
        });
    }

    fn lower_leases(&self, lower: impl Fn(Lease, u64) -> Lease) {
        self.rows
            .for_live_in(0, u32::MAX, |row| self.rows.slot(row.slot).lower_lease(&lower));
    }

    /// Raises the lease of `row` to `own` hits and this node's part of the remaining ones.
    #[deprecated(note = "`Replication` obtains leases from the arbiter of each key")]
    pub fn confirm(&self, row: RowRef, own: u64) {
        let Some(view) = self.view(row).filter(|view| !view.bounded) else {
            return;
        };
        let remaining = view
            .limit
            .unwrap_or(0)
            .saturating_sub(own.saturating_add(view.peers));
        let lease = self.lease(row).unwrap_or_default();
        let ceiling = lease.ceiling.max(own.saturating_add(self.lead().part(remaining)));
        self.set_lease(row, Lease { ceiling, ..lease });
    }

    /// Returns the own hits of `row` that an explicit lease covers; `None` once the row is gone.
    #[deprecated(note = "`Replication` obtains leases from the arbiter of each key")]
    #[must_use]
    pub fn confirmed(&self, row: RowRef) -> Option<u64> {
        let own = self.view(row)?.own;
        Some(self.lease(row).map_or(0, |lease| lease.ceiling.min(own)))
    }
}
