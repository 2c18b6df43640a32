//! Checks that the roster recovers once faults end.

use std::collections::BTreeSet;

use super::{LIMIT_KEY_PAIRS, Scenario, State};

impl Scenario {
    /// Returns the replicas that could take shares from now on.
    ///
    /// Returns `None` if the roster cannot recover: either a possible share holder has stopped and not restarted, or too few
    /// replicas remain to take a first share.
    pub(super) fn eligible_replicas(&self, state: &State) -> Option<Vec<usize>> {
        let booted = |replica: &usize| state.replicas[*replica].has_booted;
        let present = |replica: &usize| state.is_running(*replica) && !state.is_leaving(*replica);
        let returned = |gone: usize| {
            (gone + 1..self.replica_node_names.len())
                .any(|next| self.replica_node_names[next] == self.replica_node_names[gone] && present(&next))
        };
        let all: Vec<_> = (0..self.replica_node_names.len()).filter(booted).collect();
        let resolved = all
            .iter()
            .all(|replica| state.is_running(*replica) || returned(*replica));
        let eligible: Vec<_> = all
            .into_iter()
            .filter(present)
            .filter(|replica| !returned(*replica))
            .collect();
        let nodes = BTreeSet::from_iter(&self.replica_node_names).len();
        (resolved && eligible.len() >= self.min_roster.min(nodes)).then_some(eligible)
    }

    /// Returns the number of windows until the `eligible` replicas share the whole limit, if all exchange their newest records
    /// twice per tick.
    pub(super) fn windows_until_recovery(&self, mut state: State, eligible: &[usize]) -> Option<u64> {
        let from = state.now_ticks;
        let slack = self.clock_skew_ticks + 1;
        while state.now_ticks < from + 4 * self.window_ticks + slack {
            for (replica, owner) in (0..2 * self.replica_node_names.len()).flat_map(|to| {
                let to = to % self.replica_node_names.len();
                (0..self.replica_node_names.len()).map(move |of| (to, of))
            }) {
                let newest = state.replicas[owner]
                    .published_records
                    .last()
                    .map(|record| record.version);
                if let Some(version) = newest.filter(|_| replica != owner && state.is_running(replica)) {
                    state.receive_record(replica, owner, version);
                    self.update_listing(&mut state, replica);
                }
            }
            self.tick(&mut state);
            let whole = |(_, (takers, sums)): &(&u64, &(usize, [u64; 3]))| {
                *takers == eligible.len() && *sums == LIMIT_KEY_PAIRS.map(|(limit, _)| limit)
            };
            if let Some((start, _)) = state.share_totals_by_window.iter().find(whole) {
                return Some(start.saturating_sub(from).div_ceil(self.window_ticks));
            }
            state.canonicalize(self);
        }
        None
    }
}
