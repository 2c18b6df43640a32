//! What the cluster looks like from here, for the admin API and for readiness.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::discovery::status::DiscoveryStatus;
use crate::driver::readiness::Readiness;
use crate::transport::stats::TransportStats;
use weir_core::bounded::EscrowReading;
use weir_core::replication::{AuditReading, PeerStatus, ReplicationStats, TransferStats};

/// A snapshot of the gossip thread, at most a moment old.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterStatus {
    /// The members as replication sees them, live first.
    pub peers: Vec<PeerStatus>,
    /// Totals of the replication core.
    pub replication: ReplicationStats,
    /// Totals of the gossip socket.
    pub transport: TransportStats,
    /// Id of the key that seals; `None` when gossip is open. The same on all nodes once a rotation is
    /// complete.
    pub sealing_key: Option<String>,
    /// How many keys open.
    pub key_count: usize,
    /// Whether this node holds all that one peer claimed when it joined.
    pub caught_up: bool,
    /// The roster and the shares in numbers.
    pub escrow: EscrowReading,
    /// What the windows that are over came to.
    pub audit: Arc<AuditReading>,
    /// How rights moved.
    pub transfers: TransferStats,
    /// Roster and estate records of peers, since the start, that could not be read.
    pub malformed_records: u64,
    /// How the search for peers goes.
    pub discovery: Arc<DiscoveryStatus>,
    /// How long no peer has been alive; zero while one is.
    pub alone_for: Duration,
}

#[cfg(test)]
mod tests {
    use super::*;

    const GRACE: Duration = Duration::from_secs(3);

    fn readiness(alone: bool) -> (Readiness, watch::Receiver<bool>) {
        let (sender, receiver) = watch::channel(false);
        (Readiness::new(sender, alone, GRACE), receiver)
    }

    fn is_ready(
        readiness: &mut Readiness,
        seen: &watch::Receiver<bool>,
        at: Duration,
        caught_up: bool,
    ) -> bool {
        readiness.update(at, || caught_up);
        *seen.borrow()
    }

    #[test]
    fn a_node_without_seeds_is_ready_at_once_and_one_with_seeds_waits_out_its_grace() {
        let (mut alone, seen) = readiness(true);
        assert!(is_ready(&mut alone, &seen, Duration::ZERO, true));
        let (mut seeded, seen) = readiness(false);
        let before = GRACE - Duration::from_millis(1);
        // Without a peer the core has nothing to catch up with, and says so.
        assert!(!is_ready(&mut seeded, &seen, before, true));
        assert!(is_ready(&mut seeded, &seen, GRACE, true));
    }

    #[test]
    fn a_node_that_dns_does_not_list_yet_waits_longer_but_not_for_ever() {
        let (mut node, seen) = readiness(false);
        node.shown_unlisted(true, Duration::ZERO);
        assert!(!is_ready(
            &mut node,
            &seen,
            4 * GRACE - Duration::from_millis(1),
            true
        ));
        assert!(is_ready(&mut node, &seen, 4 * GRACE, true));
    }

    #[test]
    fn a_node_that_dns_lists_late_has_the_whole_grace_to_meet_its_peers() {
        let (mut node, seen) = readiness(false);
        node.shown_unlisted(true, Duration::ZERO);
        node.shown_unlisted(false, 2 * GRACE);
        node.shown_unlisted(false, 2 * GRACE + GRACE / 2);
        let before = 3 * GRACE - Duration::from_millis(1);
        assert!(!is_ready(&mut node, &seen, before, true));
        assert!(is_ready(&mut node, &seen, 3 * GRACE, true));
    }

    #[test]
    fn a_node_that_met_a_peer_waits_for_its_counts_as_long_as_it_lives() {
        let (mut node, seen) = readiness(false);
        node.met_peers(true);
        assert!(!is_ready(&mut node, &seen, GRACE * 9, false));
        assert!(is_ready(&mut node, &seen, GRACE * 9, true));
        assert!(
            is_ready(&mut node, &seen, Duration::ZERO, false),
            "once ready, always ready"
        );
    }

    #[test]
    fn a_node_whose_only_peer_vanished_waits_for_another_one_no_longer_than_for_the_first() {
        let (mut node, seen) = readiness(true);
        node.met_peers(true);
        node.met_peers(false);
        // What names show is outdated: somebody was there.
        assert!(!is_ready(
            &mut node,
            &seen,
            GRACE - Duration::from_millis(1),
            true
        ));
        assert!(is_ready(&mut node, &seen, GRACE, true));
    }
}
