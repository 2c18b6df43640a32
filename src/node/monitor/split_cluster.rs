//! Detects a cluster that different gossip keys or cluster IDs have split into groups of two or more nodes.

use std::time::Duration;

use weir_cluster::ClusterStatus;
use weir_core::UnixMillis;

/// The reasons for dropping a datagram of a node with another key or cluster ID.
const SPLIT_DROP_REASONS: [&str; 4] = ["unknown_key", "bad_tag", "protection_mismatch", "wrong_cluster"];

/// How long a rejected datagram counts as recent. Nodes contact their seeds several times within this period.
const DATAGRAM_DROP_RECENCY: Duration = Duration::from_secs(60);

/// Detects a split cluster from the datagrams that this node could not decrypt.
#[derive(Default)]
pub(super) struct SplitDetector {
    rejected_datagrams: u64,
    suspect_until: Option<UnixMillis>,
}

impl SplitDetector {
    pub(super) fn count_rejected_datagrams(status: &ClusterStatus) -> u64 {
        let reasons = SPLIT_DROP_REASONS.iter();
        reasons.map(|reason| status.transport.dropped_for(reason)).sum()
    }

    /// Records the `total` of rejected datagrams, and returns whether the cluster is split.
    ///
    /// Rejected datagrams are not proof, because any host can send one. The number of discovered `addresses` must also exceed
    /// `live_peers` plus this node.
    pub(super) fn is_split(
        &mut self,
        total: u64,
        addresses: usize,
        live_peers: usize,
        now: UnixMillis,
    ) -> bool {
        if total > self.rejected_datagrams {
            (self.rejected_datagrams, self.suspect_until) = (total, Some(now.plus(DATAGRAM_DROP_RECENCY)));
        }
        // A node without peers reports isolation instead of a split.
        live_peers > 0 && addresses > live_peers + 1 && self.suspect_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_needs_recent_rejections_and_a_missing_peer() {
        let (mut rejections, start) = (SplitDetector::default(), UnixMillis(1_000));
        assert!(!rejections.is_split(0, 4, 1, start), "a seed is only down");
        assert!(rejections.is_split(1, 4, 1, start));
        assert!(!rejections.is_split(1, 4, 3, start), "all seeds are peers");
        assert!(!rejections.is_split(1, 4, 0, start), "the node is alone");
        assert!(rejections.is_split(1, 4, 2, UnixMillis(start.plus(DATAGRAM_DROP_RECENCY).0 - 1)));
        assert!(!rejections.is_split(1, 4, 2, start.plus(DATAGRAM_DROP_RECENCY)));
    }
}
