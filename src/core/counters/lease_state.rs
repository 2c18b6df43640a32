//! The lease state that request threads share with the gossip thread, which alone writes it.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{SyncMode, UnixMillis};

use super::Counters;
use crate::lease::window::participants::LeaseScope;
use crate::lease::window::size::{self, Lease};
use crate::table::{RowRef, RowView};

/// How long after a node's fault a denial may be caused by that fault. With the time to detect it, this is the 3 s of
/// docs/reliability.md.
const FAULT_RECOVERY_TIME: Duration = Duration::from_millis(2_500);

/// A snapshot of a row in gossip mode, with its lease.
pub(crate) struct LeasedRow {
    pub(crate) view: RowView,
    /// The limit, plus refunded hits, minus the hits that still count from the previous window.
    pub(crate) effective_limit: u64,
    /// The explicit or implicit lease.
    pub(crate) lease: Lease,
}

impl LeasedRow {
    pub(crate) fn cluster_hits(&self) -> u64 {
        match self.lease.peer_hits {
            0 => self.view.total(),
            reported => self.view.own.saturating_add(reported.max(self.view.peers)),
        }
    }

    /// Returns the hits that remain of the limit.
    pub(crate) fn remaining_hits(&self) -> u64 {
        self.effective_limit.saturating_sub(self.cluster_hits())
    }

    /// Returns the hits that remain of the lease.
    pub(crate) fn unused_lease_hits(&self) -> u64 {
        self.lease.ceiling.saturating_sub(self.view.own)
    }
}

impl Counters {
    /// Returns a snapshot of `row` with its lease; `None` if the row is gone, or not in gossip mode.
    pub(crate) fn leased_row(&self, row: RowRef, now: UnixMillis) -> Option<LeasedRow> {
        let view = self.view(row);
        let view = view.filter(|view| view.mode == Some(SyncMode::Gossip))?;
        let carried = view
            .slides()
            .then(|| self.carryover_hits_for_cost(&view.key, self.waiting().largest(row).max(1), now));
        let room = self.gross_hits_max(&view.key, view.limit?.saturating_sub(carried.unwrap_or(0)));
        let explicit = self.lease(row);
        let lease = Lease {
            ceiling: size::ceiling(explicit, view.peers, room, self.lead().node_count()),
            peer_hits: explicit.map_or(0, |lease| lease.peer_hits),
        };
        Some(LeasedRow {
            view,
            effective_limit: room,
            lease,
        })
    }

    /// Sets the scope of leases. Decisions are not bound by leases until this is called.
    pub fn set_lead(&self, scope: LeaseScope) {
        self.lease_params.lease_scope_bits.store(scope.to_bits(), Relaxed);
    }

    /// Returns the lease scope, which determines whether decisions must stay within their leases.
    #[inline]
    #[must_use]
    pub fn lead(&self) -> LeaseScope {
        LeaseScope::from_bits(self.lease_params.lease_scope_bits.load(Relaxed))
    }

    /// Returns the measured round-trip time to the slowest reachable peer; zero without peers.
    #[must_use]
    pub fn round_trip(&self) -> Duration {
        Duration::from_micros(self.lease_params.round_trip_micros.load(Relaxed))
    }

    pub(crate) fn set_round_trip(&self, round_trip: Duration) {
        let micros = u64::try_from(round_trip.as_micros()).unwrap_or(u64::MAX);
        self.lease_params.round_trip_micros.store(micros, Relaxed);
    }

    /// Returns when a request was last decided without the lease that it needed.
    #[must_use]
    pub fn last_lease_timeout(&self) -> Option<UnixMillis> {
        Some(UnixMillis(self.lease_params.last_wait_timeout_at.load(Relaxed))).filter(|at| at.0 > 0)
    }

    pub(crate) fn record_lease_timeout(&self, now: UnixMillis) {
        self.lease_params.last_wait_timeout_at.store(now.0, Relaxed);
    }

    pub(crate) fn record_node_fault(&self, now: UnixMillis) {
        self.lease_params.last_node_fault_at.store(now.0, Relaxed);
    }

    /// Moves the time of the last fault along with the clock, which was set back by `step`.
    pub(crate) fn set_last_fault_back(&self, step: Duration) {
        self.record_node_fault(UnixMillis(self.lease_params.last_node_fault_at.load(Relaxed)).minus(step));
    }

    /// Returns whether a node has just fallen silent, begun to lag or resumed. Its leases may then be unavailable, and the requests that it
    /// delayed arrive at once, so a denial does not show that the client exceeded its limit.
    pub(crate) fn is_recovering_from_fault(&self, now: UnixMillis) -> bool {
        let at = UnixMillis(self.lease_params.last_node_fault_at.load(Relaxed));
        at.0 > 0 && now.since(at).max(at.since(now)) < FAULT_RECOVERY_TIME
    }

    /// Sets whether hits under a lease wait for the next gossip tick to be replicated while less than half of the limit is
    /// used.
    pub(crate) fn set_leased_hit_batching(&self, batches: bool) {
        self.lease_params
            .batches_hits_below_half_limit
            .store(batches, Relaxed);
    }

    /// Returns the value last passed to [`Counters::set_leased_hit_batching`].
    #[inline]
    pub(crate) fn is_batching_leased_hits(&self) -> bool {
        self.lease_params.batches_hits_below_half_limit.load(Relaxed)
    }

    /// Raises the lease of `row` to `own` hits plus this node's part of the remaining hits.
    #[deprecated(note = "`Replication` obtains leases from the arbiter of each key")]
    pub fn confirm(&self, row: RowRef, own: u64) {
        let Some(view) = self.view(row).filter(|view| !view.bounded) else {
            return;
        };
        let total = own.saturating_add(view.peers);
        let remaining = view.limit.unwrap_or(0).saturating_sub(total);
        let lease = self.lease(row).unwrap_or_default();
        let ceiling = lease.ceiling.max(own.saturating_add(self.lead().part(remaining)));
        self.set_lease(row, Lease { ceiling, ..lease });
    }

    /// Returns the local hits of `row` that an explicit lease covers; `None` once the row is gone.
    #[deprecated(note = "`Replication` obtains leases from the arbiter of each key")]
    #[must_use]
    pub fn confirmed(&self, row: RowRef) -> Option<u64> {
        let own = self.view(row)?.own;
        Some(self.lease(row).map_or(0, |lease| lease.ceiling.min(own)))
    }
}
