//! The replicas that take a share of each window, decided without consensus.
//!
//! The state machine ensures one invariant: if two replicas both take a share of a window, each has counted the other as a
//! member. Each of its rules is needed for that (`docs/internals/bounded.md`, and the model in `model`).

mod change;
mod join;
mod permit;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::UnixMillis;

use super::ineligibility::NoShareReason;
use super::record::RosterRecord;
use super::safety_rules::ActiveSafetyRules;
use super::share::Membership;
use crate::replica::{Generation, NodeId, ReplicaId};
use join::Listing;

pub use join::{ListedAnswer, ListedNodes};

/// How long a departed replica is remembered after the last window that needs it. This prevents a delayed record from adding
/// the replica as a member again.
///
/// The duration is longer than the membership protocol keeps dead nodes and their records. Each incarnation of a node in a
/// restart loop is gossiped for this long.
const DEPARTED_RETENTION: Duration = Duration::from_secs(20 * 60);

/// The maximum number of window starts tracked at once. Each period needs only a few, and there are few periods.
const TRACKED_WINDOW_STARTS_MAX: usize = 1024;

/// The operator's settings for the roster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RosterConfig {
    /// The maximum difference between two members' clocks (S in `docs/internals/bounded.md`).
    pub skew: Duration,
    /// The number of distinct nodes that must join before a replica takes a share. It applies only while no member is known to
    /// have taken a share.
    pub min_roster: usize,
    /// How long after startup a replica without known peers waits before it starts a roster alone. The wait gives the peers of
    /// its previous incarnation time to contact it.
    pub listen: Duration,
    /// Whether a replica that starts a roster alone must wait for a window that begins after its startup. Replicas with peers
    /// always wait.
    pub strict_start: bool,
    /// Whether a new incarnation of a node proves that the old process has stopped.
    pub retire_on_restart: bool,
    /// The time after which a dead member is removed automatically. If set, the limit is guaranteed only if no partition lasts
    /// longer.
    pub forget_after: Option<Duration>,
}

/// One replica's view of the roster, which lists the replicas that divide a bounded limit.
///
/// It merges the records of peers, and produces the record to publish. For each window start, it decides once which members
/// this replica divides the limit with.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Roster {
    me: ReplicaId,
    config: RosterConfig,
    local_record: RosterRecord,
    /// The newest record received from each other replica.
    peer_records: BTreeMap<ReplicaId, RosterRecord>,
    /// The members that the failure detector considers dead, and since when.
    dead_members: BTreeMap<ReplicaId, UnixMillis>,
    listing: Listing,
    decided_memberships: BTreeMap<UnixMillis, Arc<Membership>>,
    /// The start times, up to `pruned_at`, of the windows whose members can still be decided. Windows that start after
    /// `pruned_at` can always be decided.
    undecided_window_starts: BTreeSet<UnixMillis>,
    pruned_at: UnixMillis,
    /// The latest wall-clock time seen. It never decreases, so a member that is added after a share was taken never gets an
    /// earlier timestamp than that share.
    latest_time: UnixMillis,
    stop_reason: Option<StopReason>,
    full: bool,
    rules: ActiveSafetyRules,
}

/// Why this replica will take no more shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum StopReason {
    Leaving,
    Superseded,
    Forgotten,
}

/// The status of one roster member, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's replica ID.
    pub replica: ReplicaId,
    /// The time at which this replica added the member, by the local clock.
    pub from: UnixMillis,
    /// For a departed member, the time until which it may have taken shares.
    pub departed_until: Option<UnixMillis>,
    /// The time since which the member has been considered dead, if it is.
    pub dead_since: Option<UnixMillis>,
    /// Whether the member's newest record lists this replica.
    pub lists_me: bool,
    /// Whether the member has ever taken a share, according to its newest record.
    pub active: bool,
}

impl Roster {
    /// Creates a roster with only `me`, whose generation is its start time.
    #[must_use]
    pub fn new(me: ReplicaId, config: RosterConfig) -> Self {
        let boot = boot_time(me.generation);
        let local = RosterRecord {
            version: 1,
            // The own entry tells peers which windows start too early for this replica.
            members: BTreeMap::from([(me.clone(), boot.plus(config.skew))]),
            ..RosterRecord::default()
        };
        Self {
            me,
            config,
            local_record: local,
            peer_records: BTreeMap::new(),
            dead_members: BTreeMap::new(),
            listing: Listing::default(),
            decided_memberships: BTreeMap::new(),
            undecided_window_starts: BTreeSet::new(),
            pruned_at: UnixMillis(0),
            latest_time: boot,
            stop_reason: None,
            full: false,
            rules: ActiveSafetyRules::ALL,
        }
    }

    /// Sets the number of distinct nodes that must join before this replica takes a share. It applies only while no member is
    /// known to have taken a share.
    pub fn set_min_roster(&mut self, min_roster: usize) {
        self.config.min_roster = min_roster;
    }

    /// Returns the record to publish. Its version increases with every change. Peers may receive it at any time, or never.
    #[must_use]
    pub fn record(&self) -> &RosterRecord {
        &self.local_record
    }

    /// Prolongs the wait of a replica without known peers.
    pub(in crate::bounded) fn extend_listening(&mut self, by: Duration) {
        self.config.listen = self.config.listen.saturating_add(by);
    }

    /// Adds `peer`, which membership has discovered, unless it is already known.
    pub fn handle_peer(&mut self, peer: &ReplicaId, now: UnixMillis) {
        if !self.is_known(peer) {
            self.update_local_record(now, |roster| roster.add_member(peer));
        }
    }

    /// Marks `peer` as departed. Used when the peer has announced its shutdown, but its roster record does not show the
    /// departure. A peer counts no more hits after that announcement.
    pub fn handle_goodbye(&mut self, peer: &ReplicaId, now: UnixMillis) {
        if *peer != self.me && self.local_record.members.contains_key(peer) {
            self.update_local_record(now, |roster| roster.mark_departed_now(peer));
        }
    }

    /// Merges a record that `owner` published. Versions no newer than the stored one are ignored, so records may be lost,
    /// duplicated and reordered.
    pub fn handle_record(&mut self, owner: &ReplicaId, record: &RosterRecord, now: UnixMillis) {
        let held = self.peer_records.get(owner).map_or(0, |held| held.version);
        if *owner == self.me || record.version <= held {
            return;
        }
        self.update_local_record(now, |roster| {
            for (replica, until) in &record.departed {
                roster.mark_departed(replica, *until);
            }
            if let Some(at) = record.leaving_at {
                roster.mark_departed(owner, at);
            }
            roster.add_member(owner);
            for member in record.members.keys() {
                roster.add_member(member);
            }
            if roster.is_known(owner) {
                roster.peer_records.insert(owner.clone(), record.clone());
            }
        });
    }

    /// Records whether `peer` is alive. A dead member stays in the roster: liveness affects only its status and `forget_after`.
    pub fn handle_liveness(&mut self, peer: &ReplicaId, alive: bool, now: UnixMillis) {
        self.advance_clock(now);
        if alive {
            self.dead_members.remove(peer);
        } else if self.local_record.members.contains_key(peer) {
            self.dead_members.entry(peer.clone()).or_insert(self.latest_time);
        }
    }

    /// Sets the last addresses of the dead members, which are published for nodes that join later.
    pub fn handle_addresses(&mut self, mut addresses: BTreeMap<ReplicaId, SocketAddr>, now: UnixMillis) {
        let join_marker = self.local_record.addresses.get_key_value(&self.me);
        addresses.extend(join_marker.map(|(me, marker)| (me.clone(), *marker)));
        if addresses != self.local_record.addresses {
            self.update_local_record(now, |roster| roster.local_record.addresses = addresses);
        }
    }

    /// Advances the clock, joins if possible, and removes the members that have been dead for `forget_after`.
    pub fn handle_tick(&mut self, now: UnixMillis) {
        self.advance_clock(now);
        // A replica joins before its first window, so that it can admit others during a rolling restart. `take` reports failures.
        let _ = self.try_join();
        let Some(timeout) = self.config.forget_after else {
            return;
        };
        let expired = |since: &UnixMillis| since.plus(timeout) <= self.latest_time;
        let gone = self.dead_members.iter().filter(|(_, since)| expired(since));
        let gone: Vec<_> = gone.map(|(id, _)| id.clone()).collect();
        if !gone.is_empty() {
            self.update_local_record(now, |roster| {
                gone.iter().for_each(|replica| roster.mark_departed_now(replica));
            });
        }
    }

    /// Returns the membership under which this replica takes its share of windows that start at `start`. The first successful
    /// call fixes the membership for that start time. A failed call can be retried.
    ///
    /// # Errors
    /// The reason why there is no share: [`NoShareReason`].
    pub fn take(&mut self, start: UnixMillis, now: UnixMillis) -> Result<Arc<Membership>, NoShareReason> {
        self.advance_clock(now);
        if let Some(decided) = self.decided_memberships.get(&start) {
            return Ok(Arc::clone(decided));
        }
        self.check_window_decidable(start)?;
        self.try_join()?;
        let members = self.members_at(start);
        let booted_before = self.check_booted_before_window(start);
        if !self.can_start_alone(&members) {
            booted_before.clone()?;
        }
        self.check_listed_by_peers(&members, start)?;
        self.check_min_roster(&members)?;
        let ids = members
            .into_iter()
            .filter(|id| !self.has_started_too_late(id, start))
            .cloned();
        let membership = Membership::try_new(start, &self.me, ids);
        let membership = membership.expect("a replica is always a member of its own roster");
        let membership = Arc::new(if booted_before.is_err() {
            membership.into_joined_mid_window()
        } else {
            membership
        });
        self.decided_memberships.insert(start, Arc::clone(&membership));
        self.update_local_record(now, |roster| roster.local_record.active = true);
        Ok(membership)
    }

    /// Stops taking shares, and marks this replica as leaving in the roster record that it publishes.
    pub fn leave(&mut self, now: UnixMillis) {
        self.update_local_record(now, |roster| roster.stop_taking_shares(StopReason::Leaving));
    }

    /// Removes `node` from the roster, and returns the removed replicas. If the node has several incarnations, the newest live
    /// one stays. Nothing is removed if the list of departed replicas is full.
    ///
    /// The operator must ensure that the node's process has stopped permanently. If a removed replica is still running, the
    /// cluster may admit up to twice the limit.
    pub fn forget(&mut self, node: &NodeId, now: UnixMillis) -> Vec<ReplicaId> {
        let of_node = |id: &&ReplicaId| id.node == *node && **id != self.me;
        let member_ids = self.local_record.members.keys();
        let generations: Vec<_> = member_ids.filter(of_node).cloned().collect();
        let is_spared = |id: &&ReplicaId| generations.len() > 1 && !self.dead_members.contains_key(*id);
        let newest = generations.iter().rfind(is_spared);
        let gone = generations.iter().filter(|id| Some(*id) != newest);
        let gone: Vec<_> = gone.cloned().collect();
        self.update_local_record(now, |roster| {
            gone.iter().for_each(|replica| roster.mark_departed_now(replica));
        });
        let has_departed = |replica: &ReplicaId| self.local_record.departed.contains_key(replica);
        gone.into_iter().filter(has_departed).collect()
    }

    /// Drops the memberships of past windows whose start is not in `open`. A dropped window cannot be reopened. Also drops the
    /// replicas that departed before the earliest window that can still be decided.
    pub fn retain(&mut self, open: &[UnixMillis], now: UnixMillis) {
        self.retain_reported(open, now, |_| false);
    }

    /// Like [`Roster::retain`], but keeps the departed replicas that membership still reports, as it does after the clock has
    /// jumped ahead. They would otherwise become members again.
    pub(super) fn retain_reported(
        &mut self,
        open: &[UnixMillis],
        now: UnixMillis,
        is_reported: impl Fn(&ReplicaId) -> bool,
    ) {
        let is_open = |start: &&UnixMillis| {
            **start > self.pruned_at
                || self.undecided_window_starts.contains(start)
                || self.decided_memberships.contains_key(start)
        };
        let open = open.iter().filter(is_open);
        let open: BTreeSet<UnixMillis> = open.take(TRACKED_WINDOW_STARTS_MAX).copied().collect();
        self.advance_clock(now);
        self.decided_memberships
            .retain(|start, _| open.contains(start) || *start > self.latest_time);
        self.undecided_window_starts = open;
        self.pruned_at = self.latest_time;
        self.prune_expired_departures(is_reported);
    }

    /// Returns the members that the failure detector considers dead.
    pub fn dead(&self) -> impl Iterator<Item = &ReplicaId> {
        self.dead_members.keys()
    }

    /// Returns the memberships under which this replica has taken shares, ordered by window start.
    pub fn decided(&self) -> impl Iterator<Item = &Arc<Membership>> {
        self.decided_memberships.values()
    }

    /// Returns the status of all members, including the departed ones that are still retained.
    pub fn members(&self) -> impl Iterator<Item = MemberStatus> {
        let departed = self.local_record.departed.iter();
        let departed = departed.map(|(id, until)| (id, *until, Some(*until)));
        let present = self.local_record.members.iter();
        let boot = boot_time(self.me.generation);
        let present = present.map(move |(id, from)| (id, if *id == self.me { boot } else { *from }, None));
        present.chain(departed).map(|(id, from, departed_until)| {
            let local_record = (*id == self.me).then_some(&self.local_record);
            let record = local_record.or_else(|| self.peer_records.get(id));
            MemberStatus {
                replica: id.clone(),
                from,
                departed_until,
                dead_since: self.dead_members.get(id).copied(),
                lists_me: *id == self.me || record.is_some_and(|r| r.members.contains_key(&self.me)),
                active: record.is_some_and(|r| r.active),
            }
        })
    }

    #[cfg(test)]
    pub(super) fn with_safety_rules(mut self, rules: impl Into<ActiveSafetyRules>) -> Self {
        self.rules = rules.into();
        let from = boot_time(self.me.generation).plus(self.skew_after_boot());
        self.local_record.members.insert(self.me.clone(), from);
        self
    }

    #[cfg(test)]
    pub(super) fn set_retire_on_restart(&mut self, retires: bool) {
        self.config.retire_on_restart = retires;
    }

    #[cfg(test)]
    pub(super) fn with_members(mut self, members: &[ReplicaId]) -> Self {
        let from = UnixMillis(0);
        self.local_record.members = members.iter().map(|member| (member.clone(), from)).collect();
        self.local_record.active = true;
        self
    }

    #[cfg(test)]
    pub(super) fn received_record_version(&self, owner: &ReplicaId) -> u64 {
        self.peer_records.get(owner).map_or(0, |record| record.version)
    }
}

/// Returns the start time encoded in `generation`, rounded up to a millisecond.
fn boot_time(generation: Generation) -> UnixMillis {
    UnixMillis(generation.0.div_ceil(1000))
}
