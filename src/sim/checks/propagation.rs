//! Measures the time from an admission until every live node knows of it.

use std::time::Duration;

use weir_core::RowKey;
use weir_core::replica::ReplicaId;

use crate::cluster::node::Node;

/// Admissions followed at once. Looking for each after every datagram costs time in proportion.
const PENDING_MAX: usize = 16;

/// Admissions followed in all: enough for a steady 99th percentile.
const SAMPLES_MAX: usize = 4_000;

/// One admission on its way to the others.
#[derive(Debug)]
struct PendingSample {
    row: RowKey,
    replica: ReplicaId,
    /// What the admitting replica had counted with it.
    count: u64,
    admitted_at: Duration,
    /// The peers' total that each node held when it was last looked at; `None` once it has the admission.
    peer_totals: Vec<Option<u64>>,
    nodes_left: usize,
}

/// Follows a sample of admissions.
#[derive(Debug, Default)]
pub(crate) struct PropagationTracker {
    pending: Vec<PendingSample>,
    latencies: Vec<Duration>,
}

impl PropagationTracker {
    /// Follows what `nodes[at]` has counted of `row` so far, if there is room for one more.
    pub(crate) fn track(&mut self, nodes: &[Node], index: usize, row: RowKey, now: Duration) {
        let counters = nodes[index].limiter.counters();
        let has_room = self.pending.len() < PENDING_MAX && self.latencies.len() < SAMPLES_MAX;
        let Some(view) = counters
            .find(&row)
            .and_then(|found| counters.view(found))
            .filter(|_| has_room)
        else {
            return;
        };
        let waits = |(node, state): (usize, &Node)| (node != index && state.alive).then_some(0);
        let seen: Vec<_> = nodes.iter().enumerate().map(waits).collect();
        let missing = seen.iter().flatten().count();
        if missing > 0 {
            self.pending.push(PendingSample {
                row,
                replica: nodes[index].replica.clone(),
                count: view.own,
                admitted_at: now,
                peer_totals: seen,
                nodes_left: missing,
            });
        }
    }

    /// Node `at` has just handled a datagram.
    pub(crate) fn observe(&mut self, index: usize, node: &Node, now: Duration) {
        let counters = node.limiter.counters();
        for sample in &mut self.pending {
            let Some(seen) = sample.peer_totals.get_mut(index).filter(|seen| seen.is_some()) else {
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
            if counts
                .iter()
                .any(|(replica, count)| *replica == sample.replica && *count >= sample.count)
            {
                *seen = None;
                sample.nodes_left -= 1;
            }
        }
        let latencies = &mut self.latencies;
        self.pending.retain(|sample| {
            if sample.nodes_left == 0 {
                latencies.push(now - sample.admitted_at);
            }
            sample.nodes_left > 0
        });
    }

    /// Whether admissions are still on their way.
    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// How long each took; those still on their way count with their age at `now`, the least they take.
    pub(crate) fn all_latencies(&self, now: Duration) -> Vec<Duration> {
        let ages = self.pending.iter().map(|sample| now - sample.admitted_at);
        self.latencies.iter().copied().chain(ages).collect()
    }
}
