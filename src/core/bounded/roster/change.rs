//! Changes to a roster: joins, departures, and the retention of departed members.

use std::collections::BTreeMap;

use weir_rules::UnixMillis;

use super::super::record::RosterRecord;
use super::{DEPARTED_RETENTION, Roster, StopReason, boot_time};
use crate::replica::{Generation, NodeId, ReplicaId};

impl Roster {
    pub(super) fn advance_clock(&mut self, now: UnixMillis) {
        self.latest_time = self.latest_time.max(now);
    }

    pub(super) fn update_local_record(&mut self, now: UnixMillis, change: impl FnOnce(&mut Self)) {
        self.advance_clock(now);
        let before = self.local_record.clone();
        change(self);
        self.retire_older_incarnations();
        if self.local_record != before {
            self.local_record.version += 1;
        }
    }

    pub(in crate::bounded) fn is_known(&self, replica: &ReplicaId) -> bool {
        self.local_record.members.contains_key(replica) || self.local_record.departed.contains_key(replica)
    }

    pub(super) fn add_member(&mut self, replica: &ReplicaId) {
        if self.is_known(replica) {
            return;
        }
        if self.local_record.members.len() >= RosterRecord::ENTRIES_MAX {
            self.full = true;
        } else {
            let listed_at = self.latest_time;
            self.local_record.members.insert(replica.clone(), listed_at);
        }
    }

    /// Records that `replica` takes no share of windows that start after `until`. If the list of departed replicas is full, the
    /// replica stays a member, which is the safe choice.
    ///
    /// Every such time is true, so the earliest one stays. A later one would make the replica a member of further windows, for
    /// nodes that have none of its records.
    pub(super) fn mark_departed(&mut self, replica: &ReplicaId, until: UnixMillis) {
        if *replica == self.me {
            // A replica announces its own departure only through `leaving_at`, so another node must have removed this one.
            return self.stop_taking_shares(StopReason::Forgotten);
        }
        if let Some(known) = self.local_record.departed.get_mut(replica) {
            *known = until.min(*known);
        } else if self.local_record.departed.len() < RosterRecord::ENTRIES_MAX || self.evict_oldest_departed()
        {
            self.local_record.members.remove(replica);
            self.dead_members.remove(replica);
            self.local_record.departed.insert(replica.clone(), until);
            self.full &= self.local_record.members.len() >= RosterRecord::ENTRIES_MAX;
        }
    }

    pub(super) fn mark_departed_now(&mut self, replica: &ReplicaId) {
        self.mark_departed(replica, self.latest_time.plus(self.config.skew));
    }

    /// Stops taking shares. If a reason is already recorded, it is kept. For any reason, the roster record announces a
    /// departure, so that no member waits for this replica.
    pub(super) fn stop_taking_shares(&mut self, end: StopReason) {
        self.stop_reason = self.stop_reason.or(Some(end));
        let clock = self.latest_time;
        self.local_record.leaving_at.get_or_insert(clock);
    }

    /// Marks the older incarnations of each node as departed. They had stopped by the time the newest incarnation started.
    /// Their departure time is that start time plus the maximum clock skew, so that it holds on every member's clock.
    fn retire_older_incarnations(&mut self) {
        let known = || {
            let record = &self.local_record;
            record.members.keys().chain(record.departed.keys())
        };
        let mut newest: BTreeMap<&NodeId, Generation> = BTreeMap::new();
        for replica in known() {
            let generation = newest.entry(&replica.node).or_insert(replica.generation);
            *generation = replica.generation.max(*generation);
        }
        let superseded = self.local_record.members.keys().filter_map(|replica| {
            let successor = *newest.get(&replica.node)?;
            (successor > replica.generation).then(|| (replica.clone(), successor))
        });
        for (replica, successor) in superseded.collect::<Vec<_>>() {
            if replica == self.me {
                self.stop_taking_shares(StopReason::Superseded);
                // `Superseded` replaces `Forgotten`, because other nodes removed this replica when they saw the newer
                // incarnation.
                let earlier_reason = self.stop_reason.filter(|end| *end != StopReason::Forgotten);
                self.stop_reason = earlier_reason.or(Some(StopReason::Superseded));
            } else if self.config.retire_on_restart && self.has_started_after(successor, &replica) {
                self.mark_departed(&replica, boot_time(successor).plus(self.skew_after_boot()));
            }
        }
    }

    /// Returns whether the incarnation `successor` of a node cannot have run before the older generation `replica`. A clock can
    /// go back by the skew between two starts, and then only the running process knows that it is the later one.
    pub(in crate::bounded) fn has_started_after(&self, successor: Generation, replica: &ReplicaId) -> bool {
        let is_me = self.me.node == replica.node && self.me.generation == successor;
        let is_much_newer = boot_time(successor) > boot_time(replica.generation).plus(self.config.skew);
        is_me || is_much_newer || !self.rules.get().doubt_close_generations
    }

    pub(super) fn prune_expired_departures(&mut self, is_reported: impl Fn(&ReplicaId) -> bool) {
        let earliest = self.first_undecided_window();
        let is_over = |until: &UnixMillis| until.plus(DEPARTED_RETENTION) < earliest;
        let departures = self.local_record.departed.iter();
        let forgotten: Vec<_> = departures
            .filter(|(replica, until)| {
                is_over(until) && !is_reported(replica) && !self.is_listed_by_any_member(replica)
            })
            .map(|(replica, _)| replica.clone())
            .collect();
        let clock = self.latest_time;
        self.update_local_record(clock, |roster| {
            forgotten.iter().for_each(|id| roster.remove_departed(id));
        });
    }

    /// Evicts the oldest departed replica that no window still needs. Returns whether a replica was evicted.
    ///
    /// Without eviction, a node in a restart loop would fill the list of departed replicas within [`DEPARTED_RETENTION`]. Its
    /// further incarnations would then stay members.
    fn evict_oldest_departed(&mut self) -> bool {
        let earliest = self.first_undecided_window();
        let departed = self.local_record.departed.iter();
        let free =
            departed.filter(|(replica, until)| **until < earliest && !self.is_listed_by_any_member(replica));
        let first = free.min_by_key(|(_, until)| **until);
        let first = first.map(|(replica, _)| replica.clone());
        first.iter().for_each(|replica| self.remove_departed(replica));
        first.is_some()
    }

    fn remove_departed(&mut self, departed: &ReplicaId) {
        self.local_record.departed.remove(departed);
        self.peer_records.remove(departed);
    }

    /// Returns the start of the earliest open window whose membership is not decided, or the current time.
    fn first_undecided_window(&self) -> UnixMillis {
        let open_starts = self.undecided_window_starts.iter();
        let undecided = open_starts.filter(|start| !self.decided_memberships.contains_key(start));
        let earliest = undecided.min().copied();
        earliest.unwrap_or(self.latest_time).min(self.latest_time)
    }

    /// Returns whether the newest record received from any member still lists `replica`.
    fn is_listed_by_any_member(&self, replica: &ReplicaId) -> bool {
        let members = self.local_record.members.keys();
        let mut records = members.filter_map(|member| self.peer_records.get(member));
        records.any(|record| record.members.contains_key(replica))
    }
}
