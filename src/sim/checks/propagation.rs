//! Measures the time from an admission until every live node knows of it.

use std::time::Duration;

use weir_core::RowKey;
use weir_core::replica::ReplicaId;

use crate::cluster::node::Node;

/// The maximum number of admissions tracked at once. Each is looked up after every datagram.
const PENDING_SAMPLES_MAX: usize = 16;

/// The maximum number of samples in total: enough for a stable 99th percentile.
const SAMPLES_MAX: usize = 4_000;

/// An admission that has not reached all nodes yet.
#[derive(Debug)]
struct PendingSample {
    row: RowKey,
    admitting_replica: ReplicaId,
    /// The count of the admitting replica, including this admission.
    admitting_replica_hits: u64,
    admitted_at: Duration,
    /// Each node's sum of peer counts at the last check; `None` once the node knows of the admission.
    peer_hits_by_node: Vec<Option<u64>>,
    unreached_node_count: usize,
}

/// Measures the propagation time of a sample of admissions.
#[derive(Debug, Default)]
pub(crate) struct PropagationTracker {
    pending: Vec<PendingSample>,
    latencies: Vec<Duration>,
}

impl PropagationTracker {
    /// Starts tracking the current count of `row` on `nodes[index]`, unless too many are tracked.
    pub(crate) fn track_admission(&mut self, nodes: &[Node], index: usize, row: RowKey, now: Duration) {
        let counters = nodes[index].limiter.counters();
        let has_room = self.pending.len() < PENDING_SAMPLES_MAX && self.latencies.len() < SAMPLES_MAX;
        let view = counters.find(&row).and_then(|found| counters.view(found));
        let Some(view) = view.filter(|_| has_room) else {
            return;
        };
        let waits = |(node, state): (usize, &Node)| (node != index && state.is_alive).then_some(0);
        let seen: Vec<_> = nodes.iter().enumerate().map(waits).collect();
        let missing = seen.iter().flatten().count();
        if missing > 0 {
            self.pending.push(PendingSample {
                row,
                admitting_replica: nodes[index].replica.clone(),
                admitting_replica_hits: view.own,
                admitted_at: now,
                peer_hits_by_node: seen,
                unreached_node_count: missing,
            });
        }
    }

    /// Updates the pending samples after node `index` has handled a datagram.
    pub(crate) fn update_samples_for_node(&mut self, index: usize, node: &Node, now: Duration) {
        let counters = node.limiter.counters();
        for sample in &mut self.pending {
            let Some(seen @ Some(_)) = sample.peer_hits_by_node.get_mut(index) else {
                continue;
            };
            let Some(found) = counters.find(&sample.row) else {
                continue;
            };
            let peers = counters.view(found).map(|view| view.peers);
            if peers == *seen {
                continue;
            }
            *seen = peers.or(*seen);
            let counts = node.replication.counts(found);
            if counts.iter().any(|(replica, count)| {
                *replica == sample.admitting_replica && *count >= sample.admitting_replica_hits
            }) {
                *seen = None;
                sample.unreached_node_count -= 1;
            }
        }
        let latencies = &mut self.latencies;
        self.pending.retain(|sample| {
            if sample.unreached_node_count == 0 {
                latencies.push(now - sample.admitted_at);
            }
            sample.unreached_node_count > 0
        });
    }

    /// Returns whether any tracked admission has yet to reach a node.
    pub(crate) fn has_pending_samples(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the propagation time of each sample. Pending samples count with their age at `now`, a lower bound.
    pub(crate) fn latencies_including_pending(&self, now: Duration) -> Vec<Duration> {
        let ages = self.pending.iter().map(|sample| now - sample.admitted_at);
        self.latencies.iter().copied().chain(ages).collect()
    }
}
