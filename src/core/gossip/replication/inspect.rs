//! Read-only views for the driver, the admin API and tests.

use std::net::SocketAddr;
use std::sync::Arc;

use weir_rules::Now;

use super::Replication;
use crate::bounded::transfer::TransferStats;
use crate::gossip::audit::AuditReport;
use crate::gossip::codec::Version;
use crate::gossip::rows::origin::{LOCAL, Origin};
use crate::gossip::status::{LogClaim, PeerStatus, ReplicationStats, StateSizes};
use crate::lease::LeaseHealth;
use crate::replica::ReplicaId;
use crate::table::RowRef;

#[cfg(feature = "g-counter")]
use crdts::{CmRDT, Dot, GCounter};

impl Replication {
    /// Returns the ID of this replica.
    #[must_use]
    pub fn me(&self) -> &ReplicaId {
        self.origins.local_id()
    }

    /// Returns the number of replicas that share the limits: the live and recently live ones, counted on each tick, and at
    /// least the configured minimum.
    #[must_use]
    pub fn replicas(&self) -> u32 {
        self.origins.effective_replica_count()
    }

    /// Returns whether an urgent push is waiting for the pacer, or may be among the unread changes.
    #[must_use]
    pub fn has_due(&self) -> bool {
        self.push_queue.has_urgent_rows() || self.has_more_changed_rows
    }

    /// Returns whether any rows restored from a snapshot have yet to be sent to peers.
    #[must_use]
    pub fn has_untold(&self) -> bool {
        !self.restored_rows.is_empty()
    }

    /// Returns whether the known peer counts are recent enough for rate limit decisions. After this node stalls, it returns
    /// false until a frame from a peer arrives.
    #[must_use]
    pub fn is_in_touch(&self) -> bool {
        self.leases.are_usable()
    }

    /// Returns whether this node has received all counts that its first peers claimed and that are still available. Always true
    /// without peers.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        self.catch_up.is_done() || !self.origins.has_peers()
    }

    /// Returns whether catching up timed out while waiting for counts that a peer claimed, or for the first digest.
    #[must_use]
    pub fn misses_counts(&self) -> bool {
        self.catch_up.has_timed_out()
    }

    /// Returns whether any frame of `peer` has arrived.
    pub(crate) fn has_frame_from(&self, peer: &ReplicaId) -> bool {
        let origin = self
            .origins
            .index_of(peer)
            .and_then(|index| self.origins.get(index));
        origin.is_some_and(|origin| origin.last_frame_at().is_some())
    }

    /// Returns whether every live peer has acknowledged all of this node's counts in a digest.
    #[must_use]
    pub fn is_acknowledged(&self) -> bool {
        let newest = self.logs.get(LOCAL).confirmed_version();
        let is_sent = self.are_all_rows_logged()
            && !self.leases.has_report_backlog()
            && !self.counters.pools().has_urgent_reports();
        let mut live = self.origins.live();
        is_sent && live.all(|(_, origin)| origin.acknowledged_version() >= newest)
    }

    /// Returns the final version of the local log for the handoff record, once the log contains all hits counted before
    /// [`Replication::handle_leave`]. Returns `None` until then, or if the node is not leaving.
    #[must_use]
    pub fn released_version(&self) -> Option<Version> {
        let is_released = self.transfers.has_stopped() && self.are_all_rows_logged();
        is_released.then(|| self.logs.get(LOCAL).confirmed_version())
    }

    /// Returns whether no row waits to be appended to the local log.
    fn are_all_rows_logged(&self) -> bool {
        self.push_queue.is_empty()
            && !self.has_untold()
            && !self.has_more_changed_rows
            && !self.counters.is_rescanning()
    }

    /// Returns the version up to which the log of `replica` is complete on this node; for the local log, its newest version.
    #[must_use]
    pub fn held(&self, replica: &ReplicaId) -> Version {
        match self.origins.index_of(replica) {
            Some(LOCAL) => self.logs.get(LOCAL).confirmed_version(),
            Some(index) => self.logs.get(index).complete_up_to_version(),
            None => 0,
        }
    }

    /// How many rows carry a count of `replica`.
    #[must_use]
    pub fn rows_of(&self, replica: &ReplicaId) -> usize {
        let index = self.origins.index_of(replica);
        let origin = index.and_then(|index| self.origins.get(index));
        origin.map_or(0, Origin::row_count)
    }

    /// Returns the counts of `row` by replica: the current local count, and the last one received for each peer.
    #[must_use]
    pub fn counts(&self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        self.view().counts(row)
    }

    /// Returns the tokens of `row` that each replica is known to have granted in bounded mode. Granted tokens are included in
    /// the grantor's count. They represent admitted hits only once they also appear in another replica's count.
    #[must_use]
    pub fn granted(&self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        self.view().granted_tokens_by_replica(row)
    }

    /// Returns the replicated state of `row` as a standard G-Counter (Shapiro et al. 2011), for comparison or merging outside
    /// this crate (docs/internals/adr/0020).
    #[cfg(feature = "g-counter")]
    #[must_use]
    pub fn g_counter(&self, row: RowRef) -> GCounter<ReplicaId> {
        let mut counter = GCounter::new();
        for (replica, count) in self.counts(row) {
            counter.apply(Dot::new(replica, count));
        }
        counter
    }

    /// Returns the audit results of finished windows.
    #[must_use]
    pub fn audit(&self) -> &Arc<AuditReport> {
        self.audit.report()
    }

    /// Returns the status of all peers, live ones first, then by ID.
    #[must_use]
    pub fn peers(&self, now: Now) -> Vec<PeerStatus> {
        let all = self.origins.sorted().map(|(index, _)| index);
        self.view().peers(all, now)
    }

    /// Like [`Replication::peers`], but only for `replicas`, because there can be thousands of former replicas.
    #[doc(hidden)]
    #[must_use]
    pub fn peers_among<'a>(
        &self,
        replicas: impl Iterator<Item = &'a ReplicaId>,
        now: Now,
    ) -> Vec<PeerStatus> {
        let known = replicas.filter_map(|replica| self.origins.index_of(replica));
        self.view().peers(known, now)
    }

    /// Returns the state of burst protection.
    #[must_use]
    pub fn lease_health(&self, now: Now) -> LeaseHealth {
        self.leases.health(&self.origins, now)
    }

    /// Returns the addresses of the live peers that do not answer probes.
    #[doc(hidden)]
    pub fn suspected_addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let suspected = self.leases.suspected_peers();
        suspected.filter_map(|peer| self.origins.get(peer)?.address())
    }

    /// Returns how often this node has changed its arbiters.
    #[doc(hidden)]
    #[must_use]
    pub fn arbiter_change_count(&self) -> u64 {
        self.leases.arbiter_change_count()
    }

    /// Returns how much of each version log this replica holds, the local log first.
    #[must_use]
    pub fn claims(&self) -> Vec<LogClaim> {
        self.view().log_claims()
    }

    /// Returns the sizes of the replication state.
    #[must_use]
    pub fn kept(&self) -> StateSizes {
        let sizes = self.view().sizes();
        let (unsent, unplaced) = self.push_queue.queued_and_inherited_counts();
        StateSizes {
            unsent,
            unplaced: sizes.unplaced + unplaced,
            outbox: self.outbox.len(),
            ..sizes
        }
    }

    /// Returns the replication totals for metrics.
    #[must_use]
    pub fn stats(&self) -> ReplicationStats {
        let (repairs, digests) = self.outbox.sent_repair_and_digest_counts();
        ReplicationStats {
            repairs,
            digests,
            rows: self.rows.row_count() as u64,
            frame_version: self.outbox.frame_version(),
            ..self.stats
        }
    }

    /// Returns the token transfer totals for metrics.
    #[must_use]
    pub fn transfer_stats(&self) -> TransferStats {
        self.transfers.stats()
    }

    /// Returns whether any token request or reply is pending.
    #[cfg(test)]
    pub(crate) fn has_pending_token_transfers(&self) -> bool {
        self.transfers.poll_timeout().is_some()
    }
}
