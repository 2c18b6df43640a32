//! Stalls of this node, and changes of arbiters.
//!
//! A ledger is valid only while its node is the one arbiter of the key. A node therefore drops the ledgers of the keys that
//! it loses, and grants nothing for new ones until the counts under the previous arbiter's last grants have arrived.

use std::time::Duration;

use weir_rules::Now;

use super::peers::stall::{GossipStatus, StallActions};
use crate::counters::Counters;
use crate::gossip::codec::NodeHealth;
use crate::gossip::rows::context::KnownState;
use crate::gossip::rows::origin::LOCAL;
use crate::lease::{Leases, PeerLeaseSupport};

impl Leases {
    /// Handles one iteration of the gossip thread, after it has read all or part of its socket.
    pub(crate) fn handle_gossip_iteration(
        &mut self,
        known: KnownState<'_>,
        mut status: GossipStatus,
        now: Now,
    ) -> StallActions {
        // Peers ignore a node that they consider dead. If this node resumed before they acknowledged its health, it would
        // serve alone, like one side of a partition.
        status.is_caught_up &= !self.stall_detector.is_running() && self.peers.is_local_health_acked();
        let settling = || self.peers.propagation_time();
        let reaction = self.stall_detector.handle_gossip_iteration(status, settling, now);
        if self.peer_support == PeerLeaseSupport::None {
            return reaction;
        }
        if reaction.must_give_up_leases {
            self.drop_leases(known.counters, now);
        }
        let condition = self.stall_detector.health(now.monotonic);
        if condition == NodeHealth::Lagging {
            if self.peers.is_local_node_ready() {
                known.counters.record_node_fault(now.wall);
            }
            self.health.record_lag(now.wall);
        }
        // A departing node announces that it lags, so all peers replace it at once and none waits for it.
        let condition = if self.peers.is_leaving {
            NodeHealth::Lagging
        } else {
            condition
        };
        let has_changed = self.peers.set_local_health(condition, known.origins, now);
        if has_changed && self.peers.is_local_node_lagging() {
            // Arbiters now write off the unused leases of this node.
            self.windows.drop_explicit_leases(known.counters);
            self.must_push_counts = true;
        }
        self.may_have_new_arbiters |= has_changed;
        reaction
    }

    /// Returns whether a frame that is read now may have waited in the socket.
    pub(crate) fn has_socket_backlog(&self, now: Now) -> bool {
        self.stall_detector.has_socket_backlog(now.monotonic)
    }

    /// Returns whether this node is still reading the datagrams that arrived during a stall.
    pub(crate) fn is_resuming(&self, now: Now) -> bool {
        self.stall_detector.is_draining_socket(now.monotonic)
    }

    /// Returns the monotonic time without this node's stalls.
    pub(crate) fn running_time(&self, now: Now) -> Duration {
        self.stall_detector.running_time(now.monotonic)
    }

    pub(crate) fn has_recent_socket_backlog(&self, now: Now) -> bool {
        self.stall_detector.has_recent_socket_backlog(now.monotonic)
    }

    /// Returns whether requests may use leases. Leases are unusable right after a stall.
    pub(crate) fn are_usable(&self) -> bool {
        self.stall_detector.is_running()
    }

    /// Returns whether all counts must be pushed to peers now, and clears that flag. The flag is set when the arbiters change
    /// or this node begins to lag.
    pub(crate) fn take_must_push_counts(&mut self) -> bool {
        std::mem::take(&mut self.must_push_counts)
    }

    pub(crate) fn arbiter_change_count(&self) -> u64 {
        self.arbiter_change_count
    }

    /// Drops all leases and ledgers after a stall. During the stall, peers may have switched to another arbiter and reassigned
    /// this node's leases.
    fn drop_leases(&mut self, counters: &Counters, now: Now) {
        counters.record_node_fault(now.wall);
        self.health.stall_count += 1;
        self.health.last_stall_at = Some(now.wall);
        self.windows.drop_explicit_leases(counters);
        self.peers.announce_health_and_layout(now);
        self.windows.ledgers.retain(|_| false);
        self.pools.drop_leases(counters, now);
        self.may_have_new_arbiters = true;
    }

    /// Applies any change of the arbiters, and returns whether there was one.
    pub(crate) fn update_arbiters(&mut self, now: Now) -> bool {
        let arbiters = self.peers.arbiters();
        if *arbiters == self.arbiters {
            return false;
        }
        if arbiters.nodes().any(|node| node == LOCAL) && !self.arbiters.is_empty() {
            self.grants_resume_at = now.monotonic + self.peers.propagation_time();
        }
        let is_handover = !self.arbiters.is_empty();
        self.must_push_counts |= is_handover;
        self.arbiter_change_count += u64::from(is_handover);
        self.arbiters.clone_from(arbiters);
        let ledgers = &mut self.windows.ledgers;
        ledgers.retain(|row| self.peers.arbiter(row.key) == LOCAL);
        true
    }
}
