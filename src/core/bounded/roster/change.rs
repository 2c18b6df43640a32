//! Changes of a roster: joins, departures, and the memory of former members.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_rules::UnixMillis;

use super::super::record::RosterRecord;
use super::{DEPARTED_RETENTION, StopReason, Roster, boot_time};
use crate::replica::{Generation, NodeId, ReplicaId};

impl Roster {
    pub(super) fn advance_clock(&mut self, now: UnixMillis) {
        self.clock = self.clock.max(now);
    }

    pub(super) fn update(&mut self, now: UnixMillis, change: impl FnOnce(&mut Self)) {
        self.advance_clock(now);
        let before = self.local.clone();
        change(self);
        self.retire_superseded();
        if self.local != before {
            self.local.version += 1;
        }
    }

    pub(in crate::bounded) fn is_known(&self, replica: &ReplicaId) -> bool {
        self.local.members.contains_key(replica) || self.local.departed.contains_key(replica)
    }

    pub(super) fn add(&mut self, replica: &ReplicaId) {
        if self.is_known(replica) {
            return;
        }
        if self.local.members.len() >= RosterRecord::ENTRIES_MAX {
            self.full = true;
        } else {
            self.local.members.insert(replica.clone(), self.clock);
        }
    }

    /// Where there is no room for the mark, the replica stays a member, which is the careful side.
    pub(super) fn depart(&mut self, replica: &ReplicaId, until: UnixMillis) {
        if *replica == self.me {
            // Others learn of a leaving from its record; who hears of its own any other way was declared gone.
            return self.end(StopReason::Forgotten);
        }
        if let Some(known) = self.local.departed.get_mut(replica) {
            *known = until.max(*known);
        } else if self.local.departed.len() < RosterRecord::ENTRIES_MAX || self.evict_departed() {
            self.local.members.remove(replica);
            self.dead.remove(replica);
            self.local.departed.insert(replica.clone(), until);
            self.full &= self.local.members.len() >= RosterRecord::ENTRIES_MAX;
        }
    }

    pub(super) fn depart_now(&mut self, replica: &ReplicaId) {
        self.depart(replica, self.clock.plus(self.config.skew));
    }

    /// The first end stands. Every end is published as a leaving, so that nobody waits for this replica.
    pub(super) fn end(&mut self, end: StopReason) {
        self.stop_reason = self.stop_reason.or(Some(end));
        let clock = self.clock;
        self.local.leaving_at.get_or_insert(clock);
    }

    /// Former generations have stopped by the time that their successor booted, which by any member's
    /// clock is at most S later than the successor's own says.
    fn retire_superseded(&mut self) {
        let known = || self.local.members.keys().chain(self.local.departed.keys());
        let mut newest: BTreeMap<&NodeId, Generation> = BTreeMap::new();
        for replica in known() {
            let generation = newest.entry(&replica.node).or_insert(replica.generation);
            *generation = replica.generation.max(*generation);
        }
        let skew = if self.rules.get().wait_for_skew {
            self.config.skew
        } else {
            Duration::ZERO
        };
        let superseded = known().filter_map(|replica| {
            let successor = *newest.get(&replica.node)?;
            let until = boot_time(successor).plus(skew);
            (successor > replica.generation).then(|| (replica.clone(), until))
        });
        for (replica, until) in superseded.collect::<Vec<_>>() {
            if replica == self.me {
                self.end(StopReason::Superseded);
                // Its successor's appearance is also how others came to let it go.
                self.stop_reason = self
                    .stop_reason
                    .filter(|end| *end != StopReason::Forgotten)
                    .or(Some(StopReason::Superseded));
            } else if self.config.retire_on_restart {
                self.depart(&replica, until);
            }
        }
    }

    pub(super) fn forget_departed(&mut self) {
        let earliest = self.earliest_undecided();
        let is_over = |until: &UnixMillis| until.plus(DEPARTED_RETENTION) < earliest;
        let forgotten: Vec<_> = self
            .local
            .departed
            .iter()
            .filter(|(replica, until)| is_over(until) && !self.is_listed(replica))
            .map(|(replica, _)| replica.clone())
            .collect();
        let clock = self.clock;
        self.update(clock, |roster| {
            forgotten.iter().for_each(|replica| roster.remove_departed(replica));
        });
    }

    /// Forgets who departed first, if no window needs to know any more: a node that restarts again and again would
    /// else fill the list within [`DEPARTED_RETENTION`], and its lives count on as members.
    fn evict_departed(&mut self) -> bool {
        let earliest = self.earliest_undecided();
        let departed = self.local.departed.iter();
        let free = departed.filter(|(replica, until)| **until < earliest && !self.is_listed(replica));
        let first = free.min_by_key(|(_, until)| **until);
        let first = first.map(|(replica, _)| replica.clone());
        first.iter().for_each(|replica| self.remove_departed(replica));
        first.is_some()
    }

    fn remove_departed(&mut self, departed: &ReplicaId) {
        self.local.departed.remove(departed);
        self.records.remove(departed);
    }

    /// The start of the first window whose members are not settled.
    fn earliest_undecided(&self) -> UnixMillis {
        let undecided = self.open.iter().filter(|start| !self.decided.contains_key(start));
        undecided.min().copied().unwrap_or(self.clock).min(self.clock)
    }

    /// Whether a member still counts `replica`, as far as is known here.
    fn is_listed(&self, replica: &ReplicaId) -> bool {
        let members = self.local.members.keys();
        let mut records = members.filter_map(|member| self.records.get(member));
        records.any(|record| record.members.contains_key(replica))
    }
}
