//! Decides when a starting node may take traffic.

use std::time::Duration;

use tokio::sync::watch;

/// Decides when a starting node may take traffic. The node is ready once it has caught up with its peers, or once the wait for
/// a peer has timed out. Without this wait, a new node would admit requests for keys that have already reached their limit in
/// the cluster.
pub(crate) struct Readiness {
    ready: watch::Sender<bool>,
    /// Whether discovery shows that there is no peer to wait for.
    is_alone: bool,
    /// Whether the DNS answers still omit this node.
    is_missing_from_dns: bool,
    /// The last time at which DNS did not list this node. The wait for a peer is measured from this time. The first answer that
    /// lists this node also lists its peers, and the node needs time to contact them.
    last_missing_from_dns_at: Duration,
    /// The time that a starting node waits for a peer.
    peer_wait_timeout: Duration,
    has_peers: bool,
    has_ever_had_peers: bool,
}

/// The factor by which `peer_wait_timeout` is multiplied while DNS does not list this node. Pods that start together are listed
/// soon, but DNS caches delay the answer. The wait must be finite, because DNS may list only ready pods.
const MISSING_DNS_WAIT_FACTOR: u32 = 4;

impl Readiness {
    pub(crate) fn new(ready: watch::Sender<bool>, is_alone: bool, join_grace: Duration) -> Self {
        Self {
            ready,
            is_alone,
            is_missing_from_dns: false,
            last_missing_from_dns_at: Duration::ZERO,
            peer_wait_timeout: join_grace,
            has_peers: false,
            has_ever_had_peers: false,
        }
    }

    /// Records whether discovery lists only this node.
    pub(crate) fn set_alone(&mut self, is_alone: bool) {
        self.is_alone = is_alone;
    }

    /// Records whether the DNS answers omit this node at `now`.
    pub(crate) fn set_missing_from_dns(&mut self, is_unlisted: bool, now: Duration) {
        if std::mem::replace(&mut self.is_missing_from_dns, is_unlisted) {
            self.last_missing_from_dns_at = now;
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        *self.ready.borrow()
    }

    /// Records whether membership has live peers.
    pub(crate) fn set_has_peers(&mut self, has_peers: bool) {
        self.has_peers = has_peers;
        self.has_ever_had_peers |= has_peers;
    }

    /// Evaluates readiness at the monotonic time `now`, and returns whether the node has just become ready. Once ready, a node
    /// stays ready.
    ///
    /// While a peer is alive, only `is_caught_up` decides. No timeout applies, because syncing a million counts takes time, and
    /// `is_caught_up` does not wait for counts that are unavailable.
    pub(crate) fn update(&mut self, now: Duration, is_caught_up: impl FnOnce() -> bool) -> bool {
        if *self.ready.borrow() {
            return false;
        }
        let is_ready = if self.has_peers {
            is_caught_up()
        } else {
            self.is_alone && !self.has_ever_had_peers || now >= self.peer_wait_deadline()
        };
        if is_ready {
            self.ready.send_replace(true);
        }
        is_ready
    }

    /// Returns the deadline, measured from startup, at which a node without peers stops waiting and becomes ready.
    fn peer_wait_deadline(&self) -> Duration {
        let longest = self.peer_wait_timeout.saturating_mul(MISSING_DNS_WAIT_FACTOR);
        if self.is_missing_from_dns {
            longest
        } else {
            let listed_at = self.last_missing_from_dns_at.min(longest);
            listed_at.saturating_add(self.peer_wait_timeout)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER_WAIT_TIMEOUT: Duration = Duration::from_secs(3);

    fn test_readiness(is_alone: bool) -> (Readiness, watch::Receiver<bool>) {
        let (sender, receiver) = watch::channel(false);
        (Readiness::new(sender, is_alone, PEER_WAIT_TIMEOUT), receiver)
    }

    fn update_and_check_ready(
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
        let (mut is_alone, seen) = test_readiness(true);
        assert!(update_and_check_ready(&mut is_alone, &seen, Duration::ZERO, true));
        let (mut seeded, seen) = test_readiness(false);
        let before = PEER_WAIT_TIMEOUT - Duration::from_millis(1);
        // Without a peer, the replication core always reports that it has caught up. That must not make the node ready.
        assert!(!update_and_check_ready(&mut seeded, &seen, before, true));
        assert!(update_and_check_ready(
            &mut seeded,
            &seen,
            PEER_WAIT_TIMEOUT,
            true
        ));
    }

    #[test]
    fn a_node_that_dns_does_not_list_yet_waits_longer_but_not_for_ever() {
        let (mut node, seen) = test_readiness(false);
        node.set_missing_from_dns(true, Duration::ZERO);
        assert!(!update_and_check_ready(
            &mut node,
            &seen,
            4 * PEER_WAIT_TIMEOUT - Duration::from_millis(1),
            true
        ));
        assert!(update_and_check_ready(
            &mut node,
            &seen,
            4 * PEER_WAIT_TIMEOUT,
            true
        ));
    }

    #[test]
    fn a_node_that_dns_lists_late_has_the_whole_grace_to_meet_its_peers() {
        let (mut node, seen) = test_readiness(false);
        node.set_missing_from_dns(true, Duration::ZERO);
        node.set_missing_from_dns(false, 2 * PEER_WAIT_TIMEOUT);
        node.set_missing_from_dns(false, 2 * PEER_WAIT_TIMEOUT + PEER_WAIT_TIMEOUT / 2);
        let before = 3 * PEER_WAIT_TIMEOUT - Duration::from_millis(1);
        assert!(!update_and_check_ready(&mut node, &seen, before, true));
        assert!(update_and_check_ready(
            &mut node,
            &seen,
            3 * PEER_WAIT_TIMEOUT,
            true
        ));
    }

    #[test]
    fn a_node_that_met_a_peer_waits_for_its_counts_as_long_as_it_lives() {
        let (mut node, seen) = test_readiness(false);
        node.set_has_peers(true);
        assert!(!update_and_check_ready(
            &mut node,
            &seen,
            PEER_WAIT_TIMEOUT * 9,
            false
        ));
        assert!(update_and_check_ready(
            &mut node,
            &seen,
            PEER_WAIT_TIMEOUT * 9,
            true
        ));
        assert!(
            update_and_check_ready(&mut node, &seen, Duration::ZERO, false),
            "once ready, always ready"
        );
    }

    #[test]
    fn a_node_whose_only_peer_vanished_waits_for_another_one_no_longer_than_for_the_first() {
        let (mut node, seen) = test_readiness(true);
        node.set_has_peers(true);
        node.set_has_peers(false);
        // The node has had a peer, so the DNS answer that lists only this node is outdated.
        assert!(!update_and_check_ready(
            &mut node,
            &seen,
            PEER_WAIT_TIMEOUT - Duration::from_millis(1),
            true
        ));
        assert!(update_and_check_ready(&mut node, &seen, PEER_WAIT_TIMEOUT, true));
    }
}
