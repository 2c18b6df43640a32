//! Exports rows to a snapshot, and imports them after a restart.
//!
//! A snapshot holds the counts of this replica, and those received from others, at the time of writing. Counts only grow and
//! merge by maximum, so any node may import a snapshot at any later time, any number of times. Importing a snapshot restores no
//! tokens of bounded mode: a stopped replica's tokens were either lost or handed to its successor.

use std::time::Duration;

use weir_rules::{RuleId, UnixMillis};

use super::codec::DeltaRow;
use super::log::version_log::OriginIndex;
use super::status::StateView;
use crate::replica::ReplicaId;
use crate::slicing::{ShardCursor, ShardKey, ShardedMap};
use crate::table::RowRef;

/// How long this node waits after startup for peers to report their rows. It then sends the restored rows that no peer has
/// reported.
const PEER_REPORT_WAIT: Duration = Duration::from_secs(5);

/// The restored rows sent per tick: at the default tick, 20,000 rows or one megabyte per second to each peer.
const RESTORED_ROWS_PER_TICK: usize = 2_000;
/// The same for a node that leaves: 400,000 rows per second, like its own rows.
const RESTORED_ROWS_PER_LEAVING_TICK: usize = 8_000;

/// Exports the rows of a range of table slots for [`super::replication::Replication::kept_rows`].
pub(crate) fn export_rows(
    parts: StateView<'_>,
    from: u32,
    slots: u32,
    min_length: Duration,
    now: UnixMillis,
) -> (Vec<DeltaRow>, Option<u32>) {
    let mut rows = Vec::new();
    let next = parts.counters.visit_slot_range(from, slots, |row, view| {
        let window = view.key.window;
        let is_short = Duration::from_millis(window.end.0 - window.start.0) < min_length;
        // Reset rows are included, because they are needed to find the rows of a client that was reset.
        let is_reported =
            || parts.counters.is_usage_reported(view.key.rule) || view.key.rule == RuleId::RESETS;
        if view.until <= now || is_short && !(view.until > window.end && is_reported()) {
            return;
        }
        let is_unsent = !view.replicated && view.published == 0;
        for (subject, count) in parts.counts(row) {
            let is_local = subject == *parts.origins.local_id();
            let index = parts.origins.index_of(&subject);
            rows.push(DeltaRow {
                version: 0,
                subject: (!(is_local && is_unsent)).then_some(subject),
                key: view.key,
                count,
                grants: index.map_or_else(Vec::new, |index| parts.transfers.grants_made_by(row, index)),
            });
        }
    });
    (rows, next)
}

/// The counts restored from a snapshot that no peer has reported since the restart.
#[derive(Default)]
pub(crate) struct RestoredRows {
    counts: ShardedMap<(RowRef, OriginIndex), u64>,
}

impl ShardKey for (RowRef, OriginIndex) {
    fn shard_bits(&self) -> usize {
        self.0.shard_bits()
    }
}

impl RestoredRows {
    /// Returns whether no restored count remains to be sent.
    pub(crate) fn is_empty(&self) -> bool {
        self.counts.len() == 0
    }

    /// Records a restored `count` of `subject` that was not known before.
    pub(crate) fn insert(&mut self, row: RowRef, subject: OriginIndex, count: u64) {
        *self.counts.get_or_default((row, subject)) = count;
    }

    /// Records that a peer reported `count`. A restored count that is not higher no longer needs to be sent.
    pub(crate) fn record_peer_count(&mut self, row: RowRef, subject: OriginIndex, count: u64) {
        if self.is_empty() {
            return;
        }
        let restored = self.counts.get(&(row, subject));
        if restored.is_some_and(|restored| *restored <= count) {
            self.counts.remove(&(row, subject));
        }
    }

    /// Removes and returns a batch of the unreported counts, once peers have had time to report them. A node that
    /// `is_leaving` does not wait for that.
    pub(crate) fn take_unreported_rows(
        &mut self,
        is_caught_up: bool,
        is_leaving: bool,
        now: Duration,
    ) -> Vec<(RowRef, OriginIndex)> {
        let is_settled = now >= PEER_REPORT_WAIT && is_caught_up;
        let max = match (is_leaving, is_settled) {
            (true, _) => RESTORED_ROWS_PER_LEAVING_TICK,
            (false, true) => RESTORED_ROWS_PER_TICK,
            (false, false) => 0,
        };
        let mut unreported = Vec::new();
        while unreported.len() < max && !self.is_empty() {
            let (keys, _) = self.counts.key_slice(ShardCursor::default());
            for key in keys.into_iter().take(max - unreported.len()) {
                self.counts.remove(&key);
                unreported.push(key);
            }
        }
        unreported
    }
}

/// Sorts rows by replica, rule and window, which are the groups that they are encoded in.
pub fn sort_snapshot(rows: &mut [DeltaRow]) {
    let rank =
        |row: &DeltaRow| -> (Option<ReplicaId>, _, _) { (row.subject.clone(), row.key.rule, row.key.window) };
    rows.sort_by_cached_key(rank);
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::Arc;

    use weir_rules::{Algorithm, GossipSendThresholds, Hits, KeyHash, Now, Rule, SyncMode};

    use super::*;
    use crate::decide::{Charge, Limiter, Outcome};
    use crate::gossip::config::ReplicationConfig;
    use crate::gossip::replication::Replication;
    use crate::replica::Generation;

    const NOON: UnixMillis = UnixMillis(1_767_614_400_000);
    const HOUR: Duration = Duration::from_secs(3_600);

    struct Node {
        limiter: Limiter,
        replication: Replication,
        address: SocketAddr,
    }

    fn build_replica_id(node: usize, generation: u64) -> ReplicaId {
        ReplicaId {
            node: format!("n{node}").parse().unwrap(),
            generation: Generation(generation),
        }
    }

    fn start_node(node: usize, generation: u64, mode: SyncMode) -> Node {
        start_node_with_algorithm(Algorithm::Fixed, node, generation, mode)
    }

    fn start_node_with_algorithm(algorithm: Algorithm, node: usize, generation: u64, mode: SyncMode) -> Node {
        let windows = ["100/second", "6/day"].map(|text| text.parse().unwrap());
        let mut rule = Rule::new("r", windows);
        rule.options.algorithm = algorithm;
        let limiter = Limiter::new(vec![rule], mode, GossipSendThresholds::default(), 1024);
        let counters = Arc::clone(limiter.counters());
        let config = ReplicationConfig {
            significance: GossipSendThresholds {
                epsilon_permille: 0,
                ..GossipSendThresholds::default()
            },
            ..ReplicationConfig::default()
        };
        Node {
            limiter,
            replication: Replication::new(build_replica_id(node, generation), counters, config, generation),
            address: SocketAddr::from(([127, 0, 0, 1], 7000 + node as u16)),
        }
    }

    fn time_after_noon(seconds: u64) -> Now {
        Now {
            monotonic: Duration::from_secs(seconds),
            wall: NOON.plus(Duration::from_secs(seconds)),
        }
    }

    fn count_admitted_requests(node: &mut Node, seconds: u64) -> usize {
        let charge = Charge {
            rule: 0,
            key: KeyHash(7),
            hits: Hits::ONE,
        };
        let limiter = &node.limiter;
        let asks = std::iter::repeat_with(|| limiter.check(&[charge], time_after_noon(seconds).wall).outcome);
        let count = asks
            .take(50)
            .filter(|outcome| *outcome == Outcome::Admitted)
            .count();
        node.replication.handle_local_change(time_after_noon(seconds));
        count
    }

    /// Connects all nodes, and lets them gossip for `rounds` rounds of one second, starting at `from`.
    fn run_gossip_rounds(nodes: &mut [Node], from: u64, rounds: u64) {
        let all: Vec<_> = nodes
            .iter()
            .map(|node| (node.replication.me().clone(), node.address))
            .collect();
        for second in from..from + rounds {
            for node in nodes.iter_mut() {
                let others: Vec<_> = all
                    .iter()
                    .filter(|(_, at)| *at != node.address)
                    .cloned()
                    .collect();
                node.replication
                    .handle_membership(&others, time_after_noon(second));
                node.replication.handle_timeout(time_after_noon(second));
            }
            for _ in 0..20 {
                let sent = nodes
                    .iter_mut()
                    .flat_map(|node| std::iter::from_fn(|| node.replication.poll_transmit()));
                for transmit in sent.collect::<Vec<_>>() {
                    for node in nodes
                        .iter_mut()
                        .filter(|node| transmit.to.contains(&node.address))
                    {
                        node.replication
                            .handle_datagram(&transmit.payload, time_after_noon(second))
                            .unwrap();
                    }
                }
            }
        }
    }

    fn take_snapshot(node: &Node, seconds: u64) -> Vec<DeltaRow> {
        let (mut rows, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let (some, then) = node
                .replication
                .kept_rows(from, 100, HOUR, time_after_noon(seconds).wall);
            rows.extend(some);
            next = then;
        }
        sort_snapshot(&mut rows);
        rows
    }

    #[test]
    fn a_quota_outlives_all_nodes_at_once_and_one_snapshot_is_enough_for_all() {
        let mut nodes = [
            start_node(0, 1, SyncMode::Gossip),
            start_node(1, 1, SyncMode::Gossip),
        ];
        run_gossip_rounds(&mut nodes, 0, 3);
        assert_eq!(count_admitted_requests(&mut nodes[0], 3), 6);
        run_gossip_rounds(&mut nodes, 3, 2);
        let rows = take_snapshot(&nodes[1], 5);
        assert_eq!(rows.len(), 1, "seconds are not kept: {rows:?}");
        assert_eq!(
            (rows[0].subject.clone(), rows[0].count),
            (Some(build_replica_id(0, 1)), 6)
        );
        // All nodes restart, and only one has a snapshot.
        let mut nodes = [
            start_node(0, 2, SyncMode::Gossip),
            start_node(1, 2, SyncMode::Gossip),
        ];
        assert_eq!(nodes[1].replication.restore(&rows, time_after_noon(0)), 1);
        assert_eq!(
            nodes[1].replication.restore(&rows, time_after_noon(0)),
            1,
            "once more changes nothing"
        );
        assert_eq!(count_admitted_requests(&mut nodes[1], 0), 0);
        run_gossip_rounds(&mut nodes, 0, 8);
        assert!(!nodes[1].replication.has_untold());
        assert_eq!(count_admitted_requests(&mut nodes[0], 8), 0);
        assert_eq!(
            nodes[0].replication.stats().rows_adopted + nodes[1].replication.stats().rows_adopted,
            1
        );
    }

    #[test]
    fn what_peers_remember_by_themselves_is_not_told_again() {
        let mut nodes = [
            start_node(0, 1, SyncMode::Gossip),
            start_node(1, 1, SyncMode::Gossip),
        ];
        run_gossip_rounds(&mut nodes, 0, 3);
        assert_eq!(count_admitted_requests(&mut nodes[0], 3), 6);
        run_gossip_rounds(&mut nodes, 3, 2);
        let rows = take_snapshot(&nodes[0], 5);
        nodes[0] = start_node(0, 2, SyncMode::Gossip);
        nodes[0].replication.restore(&rows, time_after_noon(5));
        run_gossip_rounds(&mut nodes, 5, 8);
        assert_eq!(
            (
                nodes[0].replication.has_untold(),
                nodes[0].replication.stats().rows_adopted
            ),
            (false, 0)
        );
        assert_eq!(count_admitted_requests(&mut nodes[0], 13), 0);
    }

    #[test]
    fn in_local_mode_a_node_goes_on_with_its_own_count() {
        let mut node = start_node(0, 1, SyncMode::Local);
        assert_eq!(count_admitted_requests(&mut node, 0), 6);
        let rows = take_snapshot(&node, 1);
        assert_eq!(rows[0].subject, None);
        let mut again = start_node(0, 2, SyncMode::Local);
        assert_eq!(again.replication.restore(&rows, time_after_noon(1)), 1);
        assert_eq!(count_admitted_requests(&mut again, 1), 0);
    }

    #[test]
    fn what_a_sliding_window_carries_over_outlives_the_nodes_too() {
        let start =
            |generation| start_node_with_algorithm(Algorithm::Sliding, 0, generation, SyncMode::Gossip);
        let mut node = start(1);
        assert_eq!(count_admitted_requests(&mut node, 0), 6);
        // A quarter of the next day has passed: three quarters of the last day's six hits count, rounded up.
        let next_morning = 18 * 3_600;
        let rows = take_snapshot(&node, next_morning);
        let mut again = start(2);
        assert_eq!(again.replication.restore(&rows, time_after_noon(next_morning)), 1);
        assert_eq!(count_admitted_requests(&mut again, next_morning), 1);
        assert_eq!(take_snapshot(&again, 3 * 86_400), []);
    }

    #[test]
    fn what_is_over_or_far_ahead_is_left_out() {
        let mut node = start_node(0, 1, SyncMode::Gossip);
        count_admitted_requests(&mut node, 0);
        let rows = take_snapshot(&node, 0);
        let day = 86_400;
        assert_eq!(take_snapshot(&node, day), []);
        for seconds in [day, day * 9] {
            assert_eq!(
                start_node(0, 2, SyncMode::Gossip)
                    .replication
                    .restore(&rows, time_after_noon(seconds)),
                0
            );
        }
        let before = Now {
            wall: UnixMillis(NOON.0 - day * 1_000),
            ..time_after_noon(0)
        };
        assert_eq!(
            start_node(0, 2, SyncMode::Gossip)
                .replication
                .restore(&rows, before),
            0
        );
    }
}
