//! Decides how much memory each worker must free, so that the node closes its largest connections first. Does no I/O.
//!
//! When usage exceeds the budget, a round begins, in which each worker reports the sizes of its connections.

use std::cmp::Reverse;
use std::collections::HashMap;

/// Each round frees the excess memory plus a margin of `budget / MARGIN_DIVISOR`.
const MARGIN_DIVISOR: u64 = 20;
/// Memory usage must grow by `budget / GROWTH_DIVISOR` before another round starts. The allocator reuses freed memory instead
/// of returning it at once, so constant usage means that the last round was enough.
const GROWTH_DIVISOR: u64 = 100;

/// The state of a node's load shedding.
#[derive(Default)]
pub(crate) struct Shedding {
    /// The memory usage at which the next round starts.
    threshold_bytes: u64,
    round: Option<Round>,
    /// The bytes that each worker has yet to free.
    quotas: HashMap<usize, u64>,
}

#[derive(Default)]
struct Round {
    excess_bytes: u64,
    sizes_by_worker: HashMap<usize, Vec<u64>>,
    /// Whether usage has grown again, so that the round cannot wait for workers that are stalled or have stopped.
    is_overdue: bool,
}

impl Shedding {
    /// Records the memory usage. Returns whether the workers must report.
    pub(crate) fn record_sample(&mut self, used: u64, budget: u64) -> bool {
        let grown = used.saturating_add(budget / GROWTH_DIVISOR);
        if used < self.threshold_bytes.max(budget) {
            self.threshold_bytes = self.threshold_bytes.min(grown);
            self.round.take_if(|_| used < budget);
            return false;
        }
        self.threshold_bytes = grown;
        let is_overdue = self.round.is_some();
        let round = self.round.get_or_insert_default();
        round.excess_bytes = used - budget + budget / MARGIN_DIVISOR;
        round.is_overdue = is_overdue;
        true
    }

    /// Adds the connection `sizes` of one of `workers`, if a round needs them. Returns whether there are new quotas.
    pub(crate) fn report(&mut self, worker: usize, workers: usize, sizes: impl FnOnce() -> Vec<u64>) -> bool {
        let complete = self.round.take_if(|round| {
            round.sizes_by_worker.entry(worker).or_insert_with(sizes);
            round.is_overdue || round.sizes_by_worker.len() >= workers
        });
        let Some(round) = complete else { return false };
        self.quotas = round.into_quotas();
        true
    }

    /// Returns the bytes that `worker` must free now.
    pub(crate) fn take_quota(&mut self, worker: usize) -> Option<u64> {
        self.quotas.remove(&worker)
    }
}

impl Round {
    fn into_quotas(self) -> HashMap<usize, u64> {
        let mut connections = Vec::new();
        for (worker, sizes) in self.sizes_by_worker {
            connections.extend(sizes.into_iter().map(|bytes| (Reverse(bytes), worker)));
        }
        connections.sort_unstable();
        let (mut quotas, mut left) = (HashMap::new(), self.excess_bytes);
        for (Reverse(bytes), worker) in connections {
            if left == 0 {
                break;
            }
            *quotas.entry(worker).or_default() += bytes.min(left);
            left = left.saturating_sub(bytes);
        }
        quotas
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_connections_of_all_workers_cover_the_excess() {
        let mut shedding = Shedding::default();
        assert!(!shedding.record_sample(999, 1000));
        assert!(shedding.record_sample(1050, 1000));
        assert!(!shedding.report(0, 3, || vec![1; 200]));
        assert!(!shedding.report(1, 3, || vec![40, 2, 45]));
        assert!(shedding.report(2, 3, || vec![30, 30]));
        assert_eq!(
            [0, 1, 2, 2].map(|worker| shedding.take_quota(worker)),
            [None, Some(85), Some(15), None]
        );
        assert!(!shedding.record_sample(1059, 1000));
    }

    #[test]
    fn a_round_waits_for_a_stalled_worker_only_until_usage_grows_or_drops() {
        for (used, quota) in [(1009, None), (1010, Some(60)), (999, None)] {
            let mut shedding = Shedding::default();
            for used in [1000, used] {
                shedding.record_sample(used, 1000);
                shedding.report(0, 2, || vec![500]);
            }
            assert_eq!(shedding.take_quota(0), quota);
            assert_eq!(shedding.report(1, 2, Vec::new), used == 1009);
        }
    }
}
