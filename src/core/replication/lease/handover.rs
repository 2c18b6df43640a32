//! Stalls of this node, and changes of arbiters.
//!
//! A ledger is valid only while its node is the one arbiter of the key. A node therefore drops the ledgers of the keys that
//! it loses, and grants nothing for new ones until the counts under the previous arbiter's last grants have arrived.

use std::time::Duration;

use crate::limit::{Counters, KeyHash, Now};
use crate::replication::codec::Condition;
use crate::replication::origin::OWN;
use crate::replication::transfer::Known;

use super::monitor::Monitor;
use super::{Leases, Support};

/// Reports for the keys of other arbiters that are further apart have different causes.
const FOREIGN_INTERVAL: Duration = Duration::from_secs(1);

impl Leases {
    /// The gossip thread has read its socket, or a part of it.
    pub(in crate::replication) fn handle_turn(&mut self, known: Known<'_>, is_socket_empty: bool, now: Now) {
        let was_lagging = self.monitor.condition(now.monotonic) == Condition::Lagging;
        let peers = &self.peers;
        let has_rejoined = || peers.nodes() > 1 && peers.have_confirmed();
        self.monitor
            .await_rejoin(has_rejoined, || peers.settling_time(), now.monotonic);
        // After a long stall, this node's membership can declare all peers dead until it has read their heartbeats.
        let is_alone = self.peers.nodes() < 2 && !self.monitor.is_resuming(now.monotonic);
        if self.support == Support::None || is_alone {
            self.monitor = Monitor::default();
        } else if self
            .monitor
            .handle_turn(is_socket_empty, || self.peers.settling_time(), now.monotonic)
        {
            self.give_up_leases(known.counters, now);
        }
        let condition = self.monitor.condition(now.monotonic);
        if condition == Condition::Lagging {
            (self.lags, self.last_lag) = (self.lags + u64::from(!was_lagging), Some(now.wall));
        }
        let condition = self.peers.delay_return(condition, now.monotonic);
        let has_changed = self.peers.set_condition(condition, known.origins, now);
        if has_changed && self.peers.states_lag(OWN) {
            // Arbiters now derive a smaller lease from this node's counts.
            known.counters.shorten_leases();
            self.are_counts_due = true;
        }
        self.needs_review |= has_changed;
    }

    /// Returns whether requests may use leases: not right after a stall.
    pub(in crate::replication) fn are_usable(&self) -> bool {
        self.monitor.is_running()
    }

    /// Returns whether the arbiters need all counts at once, and resets that: they have changed, or this node has begun to lag.
    pub(in crate::replication) fn take_counts_due(&mut self) -> bool {
        std::mem::take(&mut self.are_counts_due)
    }

    pub(in crate::replication) fn handovers(&self) -> u64 {
        self.handovers
    }

    /// Peers may have given this node's leases to others during a stall, and have used another arbiter.
    fn give_up_leases(&mut self, counters: &Counters, now: Now) {
        (self.stalls, self.last_stall) = (self.stalls + 1, Some(now.wall));
        self.peers.await_confirmations(now.monotonic);
        counters.revoke_leases();
        self.void_accounts();
        self.ledgers.retain(|_| false);
        self.give_up_pools(counters, now);
        self.needs_review = true;
    }

    /// Applies a change of the arbiters, if there is one. Returns whether there is.
    pub(super) fn review_arbiters(&mut self, now: Now) -> bool {
        let arbiters = self.peers.arbiters();
        if *arbiters == self.arbiters {
            return false;
        }
        if arbiters.nodes().any(|node| node == OWN) && !self.arbiters.is_empty() {
            self.allocates_from = now.monotonic + self.peers.settling_time();
        }
        let is_handover = !self.arbiters.is_empty();
        self.are_counts_due |= is_handover;
        self.handovers += u64::from(is_handover);
        self.arbiters.clone_from(arbiters);
        self.ledgers.retain(|row| self.peers.arbiter(row.key) == OWN);
        self.ledgers.values_mut().for_each(super::Ledger::distrust_all);
        true
    }

    /// Returns whether this node serves a report for `key`. If the key has another arbiter here, the sender has noticed a change
    /// first, or cannot reach that arbiter.
    pub(super) fn accepts_report(&mut self, key: KeyHash, now: Now) -> bool {
        if self.peers.has_declined(key) {
            return false;
        }
        let arbiter = self.peers.arbiter(key);
        if arbiter != OWN {
            let last = self.foreign_report_at.replace(now.monotonic);
            if last.is_none_or(|last| now.monotonic > last + FOREIGN_INTERVAL) {
                self.allocates_from = now.monotonic + self.peers.settling_time();
                // The sender's requests have already waited for one timeout. The next one overlaps the settling time.
                self.peers.probe(arbiter, false);
            }
        }
        true
    }
}
