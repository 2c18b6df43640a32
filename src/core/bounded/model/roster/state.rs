//! The state of the roster model, and the effect of each step on a replica.

use std::collections::BTreeMap;

use weir_rules::{KeyHash, UnixMillis, Window};

use super::super::super::roster::Roster;
use super::super::super::{Membership, RosterRecord};
use super::super::HashedCow;
use super::{LIMIT_KEY_PAIRS, Scenario, TICK_MILLIS};
use crate::replica::ReplicaId;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) now_ticks: u64,
    pub(super) replicas: Vec<HashedCow<Replica>>,
    /// For each window start: the number of replicas that took a share, and the sum of their shares for each of [`LIMIT_KEY_PAIRS`].
    pub(super) share_totals_by_window: BTreeMap<u64, (usize, [u64; 3])>,
    pub(super) departure_count: usize,
    pub(super) crash_count: usize,
    pub(super) forced_removal_count: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Replica {
    pub(super) has_booted: bool,
    /// The offset of its clock, in ticks.
    pub(super) clock_offset_ticks: u64,
    /// Its roster; `None` while the process is not running.
    pub(super) roster: Option<Roster>,
    pub(super) id: Option<ReplicaId>,
    pub(super) published_records: Vec<RosterRecord>,
}
impl State {
    pub(super) fn replica_time(&self, replica: usize) -> UnixMillis {
        UnixMillis((self.now_ticks + self.replicas[replica].clock_offset_ticks) * TICK_MILLIS)
    }

    /// Applies `change` to a replica's roster, and publishes the resulting record.
    pub(super) fn update_roster<R>(
        &mut self,
        replica: usize,
        change: impl FnOnce(&mut Roster, UnixMillis) -> R,
    ) -> R {
        let clock = self.replica_time(replica);
        self.replicas[replica].modify(|state| {
            let roster = state.roster.as_mut().expect("actions are of running processes");
            let result = change(roster, clock);
            if state.published_records.last() != Some(roster.record()) {
                let newer = |last: &RosterRecord| last.version < roster.record().version;
                assert!(
                    state.published_records.last().is_none_or(newer),
                    "a changed record has a higher version"
                );
                state.published_records.push(roster.record().clone());
            }
            result
        })
    }

    pub(super) fn receive_record(&mut self, replica: usize, owner: usize, version: u64) {
        let id = self.replicas[owner].id.clone().expect("who published has booted");
        let record = self.replicas[owner]
            .published_records
            .iter()
            .find(|record| record.version == version);
        let record = record.expect("actions name published versions").clone();
        self.update_roster(replica, |roster, clock| roster.handle_record(&id, &record, clock));
    }

    pub(super) fn take_share(&mut self, replica: usize, start: u64) {
        let open = [UnixMillis(start * TICK_MILLIS)];
        let before = self.replicas[replica]
            .roster
            .as_ref()
            .map_or(0, |roster| roster.decided().count());
        let taken = self.update_roster(replica, |roster, clock| {
            let taken = roster.take(open[0], clock);
            (taken, roster.decided().count())
        });
        if let (Ok(membership), after) = taken
            && after > before
        {
            let entry = self.share_totals_by_window.entry(start).or_default();
            entry.0 += 1;
            for (sum, (limit, key)) in entry.1.iter_mut().zip(LIMIT_KEY_PAIRS) {
                *sum += share(&membership, limit, key);
            }
        }
    }

    pub(super) fn received_version(&self, replica: usize, owner: usize) -> u64 {
        let (roster, id) = (&self.replicas[replica].roster, &self.replicas[owner].id);
        let held_version = roster
            .as_ref()
            .zip(id.as_ref())
            .map(|(roster, id)| roster.received_record_version(id));
        held_version.unwrap_or(0)
    }

    /// Drops data that no later step can observe, so that equivalent states compare equal.
    pub(super) fn canonicalize(&mut self, scenario: &Scenario) {
        let now = self.now_ticks;
        let length = if scenario.allows_mid_window_shares {
            scenario.window_ticks
        } else {
            0
        };
        self.share_totals_by_window
            .retain(|start, _| now <= start + length);
        for owner in 0..self.replicas.len() {
            let may_hear = |replica: &usize| {
                *replica != owner && (!self.replicas[*replica].has_booted || self.is_running(*replica))
            };
            let least = (0..self.replicas.len())
                .filter(may_hear)
                .map(|replica| self.received_version(replica, owner))
                .min();
            let last = self.replicas[owner]
                .published_records
                .last()
                .map_or(0, |record| record.version);
            let useless =
                |record: &RosterRecord| record.version <= least.unwrap_or(last) && record.version != last;
            if self.replicas[owner].published_records.iter().any(useless) {
                self.replicas[owner]
                    .modify(|state| state.published_records.retain(|record| !useless(record)));
            }
        }
    }

    pub(super) fn is_leaving(&self, replica: usize) -> bool {
        self.replicas[replica]
            .published_records
            .last()
            .is_some_and(|record| record.leaving_at.is_some())
    }

    pub(super) fn is_running(&self, replica: usize) -> bool {
        self.replicas[replica].roster.is_some()
    }
}

fn share(membership: &Membership, limit: u64, key: u128) -> u64 {
    let start = membership.start();
    let window = Window {
        start,
        end: UnixMillis(start.0 + TICK_MILLIS),
    };
    membership.share(limit, KeyHash(key), window)
}
