//! Read-only views for the driver, the admin API and tests.

use std::sync::Arc;

use weir_rules::Now;

use super::Replication;
use crate::bounded::transfer::TransferStats;
use crate::gossip::audit::AuditReport;
use crate::gossip::codec::Version;
use crate::gossip::rows::origin::{LOCAL, Origin};
use crate::gossip::status::{LogClaim, StateSizes, PeerStatus, ReplicationStats};
use crate::lease::LeaseHealth;
use crate::replica::ReplicaId;
use crate::table::RowRef;

#[cfg(feature = "g-counter")]
use crdts::{CmRDT, Dot, GCounter};

impl Replication {
    /// This replica.
    #[must_use]
    pub fn me(&self) -> &ReplicaId {
        self.origins.me()
    }

    /// How many replicas share the limits: live, recently live (looked at every tick), and at least the
    /// configured minimum.
    #[must_use]
    pub fn replicas(&self) -> u32 {
        self.origins.replicas()
    }

    /// Whether something is due that the pacer still holds back.
    #[must_use]
    pub fn has_due(&self) -> bool {
        self.unsent.has_urgent()
    }

    /// Whether restored rows are still to be told.
    #[must_use]
    pub fn has_untold(&self) -> bool {
        !self.restored.is_empty()
    }

    /// Whether requests may be decided by what is known of the peers: not after this node stood still, until it has heard
    /// of one again.
    #[must_use]
    pub fn is_in_touch(&self) -> bool {
        self.leases.are_usable()
    }

    /// Whether this node has held, since joining, all that its first peers claimed and anybody could still give;
    /// true at once when there is no peer.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        self.catch_up.is_done() || !self.origins.has_peers()
    }

    /// Whether it waited in vain for something that a peer claimed when it joined, or for any peer's word.
    #[must_use]
    pub fn misses_counts(&self) -> bool {
        self.catch_up.has_timed_out()
    }

    /// Whether every live peer has said, by digest, that it holds all that this node counted.
    #[must_use]
    pub fn is_acknowledged(&self) -> bool {
        let newest = self.logs.get(LOCAL).confirmed();
        let is_sent = self.unsent.is_empty() && !self.has_untold();
        is_sent
            && self
                .origins
                .live()
                .all(|(_, origin)| origin.acknowledged() >= newest)
    }

    /// The end of our log, once everything that was counted before [`Replication::handle_leave`] stands in it:
    /// what a will names as its final version. `None` before, and while not leaving.
    #[must_use]
    pub fn released_version(&self) -> Option<Version> {
        let is_released = self.is_leaving && !self.has_more_changes && self.unsent.is_empty();
        is_released.then(|| self.logs.get(LOCAL).confirmed())
    }

    /// Up to where nothing of the log of `replica` is missing here; of our own log, its newest version.
    #[must_use]
    pub fn held(&self, replica: &ReplicaId) -> Version {
        match self.origins.index_of(replica) {
            Some(LOCAL) => self.logs.get(LOCAL).confirmed(),
            Some(index) => self.logs.get(index).complete_to(),
            None => 0,
        }
    }

    /// How many rows carry a count of `replica`.
    #[must_use]
    pub fn rows_of(&self, replica: &ReplicaId) -> usize {
        let index = self.origins.index_of(replica);
        index
            .and_then(|index| self.origins.get(index))
            .map_or(0, Origin::row_count)
    }

    /// The counts of `row` by replica: ours as counted so far, and each peer's as heard.
    #[must_use]
    pub fn counts(&self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        self.view().counts(row)
    }

    /// What each replica is known to have granted of `row`, in bounded mode: it is in that replica's count, and
    /// admitted by nobody before it is in another's.
    #[must_use]
    pub fn granted(&self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        self.view().granted(row)
    }

    /// The replicated state of `row` as the textbook G-Counter (Shapiro et al. 2011), to be compared or merged
    /// outside of this core: docs/internals/adr/0020.
    #[cfg(feature = "g-counter")]
    #[must_use]
    pub fn g_counter(&self, row: RowRef) -> GCounter<ReplicaId> {
        let mut counter = GCounter::new();
        for (replica, count) in self.counts(row) {
            counter.apply(Dot::new(replica, count));
        }
        counter
    }

    /// What the windows that are over came to.
    #[must_use]
    pub fn audit(&self) -> &Arc<AuditReport> {
        self.audit.report()
    }

    /// The peers as seen from here, live first, in the order of their ids.
    #[must_use]
    pub fn peers(&self, now: Now) -> Vec<PeerStatus> {
        let all = self.origins.sorted().map(|(index, _)| index);
        self.view().peers(all, now)
    }

    /// As [`Replication::peers`], but only those among `replicas`: former replicas can be thousands.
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

    /// Returns how often this node has changed its arbiters.
    #[doc(hidden)]
    #[must_use]
    pub fn handovers(&self) -> u64 {
        self.leases.handovers()
    }

    /// What this replica claims of every log, its own first.
    #[must_use]
    pub fn claims(&self) -> Vec<LogClaim> {
        self.view().claims()
    }

    /// How much this replica keeps.
    #[must_use]
    pub fn kept(&self) -> StateSizes {
        let sizes = self.view().sizes();
        let (unsent, unplaced) = self.unsent.sizes();
        StateSizes {
            unsent,
            unplaced: sizes.unplaced + unplaced,
            outbox: self.outbox.len(),
            ..sizes
        }
    }

    /// Totals for metrics.
    #[must_use]
    pub fn stats(&self) -> ReplicationStats {
        let (repairs, digests) = self.outbox.sent_counts();
        ReplicationStats {
            repairs,
            digests,
            rows: self.rows.row_count() as u64,
            frame_version: self.outbox.frame_version(),
            ..self.stats
        }
    }

    /// Totals for metrics.
    #[must_use]
    pub fn transfer_stats(&self) -> TransferStats {
        self.transfers.stats()
    }

    /// Whether rights are looked for, or something is to be said of them.
    #[cfg(test)]
    pub(crate) fn has_transfers_under_way(&self) -> bool {
        self.transfers.poll_timeout().is_some()
    }
}
