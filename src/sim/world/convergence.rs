//! Checks a cluster after its faults have ended: the nodes agree, each node has the log entries that it has confirmed, and
//! memory is bounded.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_core::RowKey;
use weir_core::gossip::LogClaim;
use weir_core::replica::ReplicaId;
use weir_core::table::CapacityLoss;

use super::state::World;
use crate::checks::eviction::{PublishedRow, check_memory};
use crate::checks::oracle::Violation;
use crate::cluster::flood;

/// The time for which a stopped replica is remembered even if it has no rows left: 60 s, plus the time to detect its failure.
const DEAD_REPLICA_TTL: Duration = Duration::from_secs(65);

impl World {
    /// Checks that all live nodes have the same count for every replica, and the true count for every live one. Call it after
    /// the network has healed and the nodes have had time to converge.
    ///
    /// # Errors
    /// The first row on which two nodes differ.
    pub fn check_converged(&self) -> Result<(), Violation> {
        let alive = self.alive();
        for (row, admitted) in self.oracle.rows() {
            let counts: Vec<_> = alive.iter().map(|node| self.counts(*node, row)).collect();
            for (replica, truth) in admitted {
                let owner = alive.iter().find(|node| self.nodes[**node].replica == *replica);
                let released = owner.map(|node| self.published_count(*node, row));
                let held = counts.iter().map(|c| c.get(replica).copied().unwrap_or(0));
                let held: Vec<u64> = held.collect();
                let most = held.iter().copied().max().unwrap_or(0);
                let holders = alive.iter().zip(&held);
                let relayed = holders.filter(|(node, _)| self.relays_whole_log(**node, replica));
                let relayed = relayed.map(|(_, count)| *count).max().unwrap_or(0);
                let expected = released.map_or(relayed..=most, |released| released..=released);
                let differs =
                    |(node, count): (&usize, &u64)| !expected.contains(count) && Some(node) != owner;
                if most > *truth || alive.iter().zip(&held).any(differs) {
                    let nodes: Vec<_> = alive.iter().zip(&held).collect();
                    return Err(self.violation(format!(
                        "of {replica} (released {released:?}, truth {truth}) on {row:?} the nodes hold {nodes:?}"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Returns whether `node` relays the whole log of `replica`. A node relays a log only up to its first gap (hole). A hole
    /// caused by a flood remains until the flood's rows expire.
    fn relays_whole_log(&self, node: usize, replica: &ReplicaId) -> bool {
        let has_hole = |claim: &LogClaim| claim.log == *replica && claim.hole.is_some();
        self.faults().floods == 0 || !self.nodes[node].replication.claims().iter().any(has_hole)
    }

    /// Returns the count of `row` that the live `node` must have sent to its peers by now. This is its whole count, unless the
    /// node is allowed to delay sending part of it.
    fn published_count(&self, node: usize, row: &RowKey) -> u64 {
        let at = &self.nodes[node];
        let counters = at.limiter.counters();
        let Some(view) = counters.find(row).and_then(|found| counters.view(found)) else {
            return 0;
        };
        let replicas = at.replication.replicas();
        let total = view.own + view.peers;
        let thresholds = &self.config.significance;
        let held_back = thresholds.is_held_back(view.own, total, view.limit.unwrap_or(0), replicas);
        if held_back { view.published } else { view.own }
    }

    fn counts(&self, node: usize, row: &RowKey) -> BTreeMap<ReplicaId, u64> {
        let node = &self.nodes[node];
        let found = node.limiter.counters().find(row);
        let counts = found.map(|found| node.replication.counts(found));
        counts.into_iter().flatten().collect()
    }

    /// Checks convergence when tables overflow, so that nodes store different rows. Each node must confirm the whole log of
    /// every live node. For a dead node's log, it must confirm the part that another node can relay. A node that has recorded a
    /// hole in a log is exempt for that log.
    ///
    /// # Errors
    /// The first log that a node lags behind on.
    pub fn check_claimed(&self) -> Result<(), Violation> {
        let alive = self.alive();
        let claims = alive.iter().map(|node| self.nodes[*node].replication.claims());
        let claims: Vec<_> = claims.collect();
        for (source, given) in alive.iter().zip(&claims) {
            for (target, taken) in alive.iter().zip(&claims).filter(|(target, _)| *target != source) {
                for claim in given.iter().filter(|claim| self.can_relay(*source, claim)) {
                    let held = taken.iter().find(|held| held.log == claim.log);
                    // An entry that a node evicted from its own log soon becomes empty, and blocks no peer.
                    let is_own = self.nodes[*source].replica == claim.log;
                    let up_to = if is_own { claim.confirmed } else { claim.given };
                    let lags = held.is_none_or(|held| held.confirmed < up_to);
                    // A log without rows has nothing to send: the rows behind a hole were adopted. A digest omits the log of a
                    // dead replica that has no live row. Counts of that replica may still exist here, adopted into other logs.
                    let holds_nothing = held.is_none_or(|held| {
                        held.confirmed == 0 || held.rows == 0 || lags && !self.has_live_row(*target, held)
                    });
                    let excused = held.is_some_and(|held| held.hole.is_some())
                        || holds_nothing && !(claim.has_places && self.has_live_row(*source, claim));
                    if lags && !excused && taken.first().is_some_and(|own| own.log != claim.log) {
                        return Err(self.violation(format!(
                            "n{target} has {held:?} of the log of which n{source} has {claim:?}"
                        )));
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns whether `source` would relay a log: its own, or one that still has rows.
    fn can_relay(&self, source: usize, claim: &LogClaim) -> bool {
        let is_own = self.nodes[source].replica == claim.log;
        claim.given > 0 && (is_own || claim.rows > 0) && !self.is_hostile(&claim.log)
    }

    /// Returns whether `node` still stores a row from the relayable part of the log that `claim` describes.
    fn has_live_row(&self, node: usize, claim: &LogClaim) -> bool {
        let counters = self.nodes[node].limiter.counters();
        let log = self.table_checker.history(&claim.log).map(|history| &history.log);
        let mut rows = log.into_iter().flat_map(|log| log.range(..=claim.given));
        rows.any(|(_, rows)| rows.iter().any(|row| counters.find(&row.row).is_some()))
    }

    fn is_hostile(&self, replica: &ReplicaId) -> bool {
        let mut nodes = self.nodes.iter();
        nodes.any(|node| node.is_hostile && node.replica == *replica)
    }

    /// Checks that each node stores the log entries that it has confirmed, with at least their published counts. A row is
    /// exempt if it follows a hole in the log, if its window has ended, or if a node has evicted it. An eviction leaves an
    /// empty log entry.
    ///
    /// # Errors
    /// The first row that a node has confirmed but lacks.
    pub fn check_claims(&self) -> Result<(), Violation> {
        for node in self.alive() {
            for claim in self.nodes[node].replication.claims().iter().skip(1) {
                self.check_claim(node, claim)?;
            }
        }
        Ok(())
    }

    fn check_claim(&self, node: usize, claim: &LogClaim) -> Result<(), Violation> {
        let Some(history) = self.table_checker.history(&claim.log) else {
            return Ok(());
        };
        let at = &self.nodes[node];
        // The node whose clock is furthest ahead drops ended rows first, and then cannot relay them.
        let wall = self.nodes.iter().map(|node| node.now(self.now).wall).max();
        // A row's last entry has the highest count, so checking it covers the earlier ones. If no node ever evicted or
        // rejected a row, also check rows that have moved beyond the claim. Otherwise, a claim that was reset to a hole may
        // lack such a row, whose count arrives with its newest entry.
        let faults = self.faults();
        let is_lossless = faults.evicted + faults.refused == 0;
        let mut promised: BTreeMap<(&RowKey, &ReplicaId), (u64, &PublishedRow)> = BTreeMap::new();
        let log = history.log.iter();
        let entries = log.flat_map(|(at, rows)| rows.iter().map(move |row| (*at, row)));
        for (version, row) in entries.filter(|(at, _)| !is_lossless || *at <= claim.confirmed) {
            promised.insert((&row.row, &row.owner), (version, row));
        }
        promised.retain(|_, (version, _)| *version <= claim.confirmed);
        for (version, released) in promised.into_values() {
            let PublishedRow { owner, row, count } = released;
            let behind_hole = claim.hole.is_some_and(|hole| hole <= version);
            let over = wall.is_some_and(|wall| row.window.end <= wall);
            if behind_hole || over || *owner == at.replica || self.table_checker.was_evicted(row) {
                continue;
            }
            let held = self.counts(node, row).get(owner).copied().unwrap_or(0);
            if held < *count {
                return Err(self.violation(format!(
                    "n{node} claims {claim:?} and holds {held} of {owner} on {row:?}, released there at {version}: {count}"
                )));
            }
        }
        Ok(())
    }

    /// Checks that each node's state is proportional to its table capacity and the cluster size.
    ///
    /// # Errors
    /// The first data structure that is too large.
    pub fn check_kept(&self) -> Result<(), Violation> {
        let recent = self.count_recently_alive_nodes(DEAD_REPLICA_TTL);
        let forged = usize::try_from(self.faults().flooded / flood::ROWS_PER_FRAME).unwrap_or(0);
        for node in self.alive() {
            let kept = self.nodes[node].replication.kept();
            let capacity = self.nodes[node].limiter.counters().capacity() as usize;
            check_memory(&kept, capacity, recent, forged)
                .map_err(|what| self.violation(format!("n{node} {what}: {kept:?}")))?;
        }
        Ok(())
    }

    /// Checks that no table exceeded its capacity during a flood. Also checks that each node that received the whole flood
    /// reports rejected or evicted rows.
    ///
    /// # Errors
    /// The first node that fails either check.
    pub fn check_flood(&self) -> Result<(), Violation> {
        let faults = self.faults();
        let moved = faults.partitions + faults.crashes + faults.joins + faults.leaves;
        for node in self.alive() {
            let at = &self.nodes[node];
            let counters = at.limiter.counters();
            let evicted = counters.losses().total(CapacityLoss::CounterEvicted);
            let peers = at.replication.peers(at.now(self.now));
            let hostile = peers.into_iter().filter(|peer| self.is_hostile(&peer.replica));
            for peer in hostile {
                // The full socket of a paused node can drop the whole flood.
                let has_seen_flood = moved == 0 && (peer.last_heard.is_some() || faults.pauses == 0);
                if counters.live_rows() > counters.capacity() || peer.refused + evicted == 0 && has_seen_flood
                {
                    let what =
                        format!("n{node} exceeds its capacity or counts no loss from a flood: {peer:?}");
                    return Err(self.violation(what));
                }
            }
        }
        Ok(())
    }
}
