//! The bounded mode state machine of one node. It takes received records, and produces shares, accepted handoffs and records to
//! publish.
//!
//! Owns the roster, the handoff state and the share table that the limiter reads. The roster decides which replicas take a
//! share, and the handoff state decides which one inherits tokens. This module schedules both, and ensures that a window has no
//! shares unless all its members use bounded mode for it.

mod member_view;
mod modes;
mod status;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use weir_rules::{Now, Period, SyncMode, UnixMillis};

use super::handoff::{HandoffError, HandoffRecord, HandoffState};
use super::ineligibility::NoShareReason;
use super::record::RosterRecord;
use super::roster::{ListedNodes, Roster, RosterConfig};
use super::share::ShareTable;
use crate::decide::Limiter;
use crate::replica::{NodeId, ReplicaId};
use member_view::MemberTable;

pub use member_view::MemberInfo;
pub use modes::AnnouncedMode;
pub use status::{EscrowStats, EscrowStatus, HandoffStatus, PeriodStatus};

/// The interval for retrying blocked shares or a departure when no new record has arrived.
const BLOCKED_SHARE_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The interval for retrying a handoff while the departing node's rows are still being replicated.
const HANDOFF_RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// The extra time that rows are kept after their window ends, on top of the maximum clock skew. It allows for late messages.
const ROW_RETENTION_MARGIN: Duration = Duration::from_secs(1);
/// The interval at which the periods of bounded rules are read while the mode is unchanged.
const RULES_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval for other time-based work, such as forgetting dead members.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// The replication progress that a handoff depends on.
pub trait LogProgress {
    /// Returns the version up to which this node has received a replica's log without gaps.
    fn held(&self, log: &ReplicaId) -> u64;
    /// Returns whether this node stores any count of `replica`.
    fn has_rows(&self, replica: &ReplicaId) -> bool;
}

/// The changes made by [`Escrow::advance`]. The share table already reflects them. The caller must apply them to the existing
/// rows, in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EscrowChanges {
    /// The replicas whose rows this node has taken over through a handoff.
    pub inherited: Vec<ReplicaId>,
    /// The start times of the windows for which this node has just taken a share.
    pub decided: Vec<UnixMillis>,
    /// The peers that have newly accepted a handoff.
    pub heirs: Vec<ReplicaId>,
}

/// The error from removing a node from the roster. The roster is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ForgetError {
    /// The roster has no current member with this node ID.
    #[error("node not found in the roster, or it has already departed")]
    Unknown,
    /// There is no roster, because no rule uses bounded mode.
    #[error("no rule uses bounded mode on this node, so there is no roster to remove a node from")]
    NotBounded,
    /// The node is alive. If it were removed, it could keep spending tokens that the others redistribute.
    #[error("the node is still alive; stop it and wait until `weir roster` shows it as dead")]
    Alive,
    /// More nodes have departed during the current windows than a roster record can list.
    #[error("too many nodes have departed during the current windows; retry after these windows end")]
    Full,
    /// A node cannot remove itself.
    #[error("a node cannot remove itself from the roster; stop it, then send the request to another node")]
    Itself,
}

/// The progress of this node's departure: announcing it, publishing a handoff, and receiving the acknowledgement.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DeparturePhase {
    Staying,
    /// The departure is announced, but some counts are not in the log yet.
    Announced,
    /// The handoff to this successor is published, and not yet acknowledged.
    HandingOff(ReplicaId),
    /// The node may stop.
    Done,
}

/// The bounded mode state machine of one node, which drives its roster and its token handoffs.
#[derive(Debug)]
pub struct Escrow {
    me: ReplicaId,
    /// How long a share outlives its windows, so that late requests and frames still find it.
    share_retention: Duration,
    roster: Roster,
    handoff: HandoffState,
    shares: Arc<ShareTable>,
    /// Whether any rule has used bounded mode since this node started. Until then the roster tracks no members, so that a
    /// cluster without bounded rules does not accumulate dead ones.
    has_used_bounded_mode: bool,
    /// The monotonic time at which the rules are next read.
    next_rules_poll_at: Duration,
    rule_periods: Vec<Period>,
    members: MemberTable,
    /// The sync mode that this node applies. Its start time, `from`, may be earlier than the start time that the node
    /// announced.
    applied_mode: AnnouncedMode,
    /// The start of each current window that has no share, with the reason.
    blocked_windows: BTreeMap<UnixMillis, NoShareReason>,
    departure: DeparturePhase,
    decided_share_count: u64,
    /// The latest wall-clock time seen.
    latest_time: UnixMillis,
    /// When the next window starts.
    next_window_start: UnixMillis,
    advanced_at: UnixMillis,
    /// Whether any input has changed since the last [`Escrow::advance`].
    has_changed_inputs: bool,
    is_handoff_pending: bool,
}

/// Returns how long rows must be kept after their window ends if clocks differ by up to `skew`. The result is at least `grace`.
///
/// A successor with a slower clock can still spend tokens in the window. Until it no longer can, a departing node needs its
/// rows to report its consumption.
#[must_use]
pub fn row_retention(grace: Duration, skew: Duration) -> Duration {
    grace.max(skew.saturating_add(ROW_RETENTION_MARGIN))
}

impl Escrow {
    /// Creates the escrow of the replica `me`, which initially announces `mode` and publishes its shares in `shares`. Rows
    /// outlive their windows by `grace`, as computed by [`row_retention`].
    #[must_use]
    pub fn new(
        me: ReplicaId,
        config: RosterConfig,
        grace: Duration,
        mode: AnnouncedMode,
        shares: Arc<ShareTable>,
    ) -> Self {
        Self {
            share_retention: grace,
            roster: Roster::new(me.clone(), config),
            handoff: HandoffState::new(me.clone()),
            shares,
            has_used_bounded_mode: false,
            next_rules_poll_at: Duration::ZERO,
            rule_periods: Vec::new(),
            members: MemberTable::new(me.clone(), mode),
            applied_mode: mode,
            blocked_windows: BTreeMap::new(),
            departure: DeparturePhase::Staying,
            decided_share_count: 0,
            latest_time: UnixMillis(0),
            next_window_start: UnixMillis(0),
            advanced_at: UnixMillis(0),
            has_changed_inputs: false,
            is_handoff_pending: false,
            me,
        }
    }

    /// Prolongs [`RosterConfig::listen`] by a stall of the starting node, in which no peer could reach it.
    #[doc(hidden)]
    pub fn extend_listening(&mut self, by: Duration) {
        self.roster.extend_listening(by);
    }

    /// Updates the members. `members` has every replica that membership knows, including this one.
    pub fn handle_members(&mut self, members: Vec<MemberInfo>, now: UnixMillis) {
        self.latest_time = now.max(self.latest_time);
        self.members.replace(members);
        if self.has_used_bounded_mode {
            self.update_roster();
        }
    }

    /// Updates the periods of the rules that are or will be bounded, and the cluster-wide sync mode that this node applies.
    pub fn handle_rules(&mut self, periods: Vec<Period>, applied_mode: AnnouncedMode, now: UnixMillis) {
        self.latest_time = now.max(self.latest_time);
        if periods == self.rule_periods && applied_mode == self.applied_mode {
            return;
        }
        self.rule_periods = periods;
        self.applied_mode = applied_mode;
        self.has_changed_inputs = true;
        // New periods change when the next window starts.
        self.next_window_start = UnixMillis(0);
        if !self.has_used_bounded_mode && !self.rule_periods.is_empty() {
            self.has_used_bounded_mode = true;
            self.update_roster();
        }
    }

    /// Reads the periods of the bounded rules from `limiter`, and applies `applied_mode`. Does nothing and returns `false` if
    /// the mode is unchanged and the polling interval has not elapsed.
    pub fn look_at_rules(&mut self, limiter: &Limiter, applied_mode: AnnouncedMode, now: Now) -> bool {
        let is_due = applied_mode != self.applied_mode || now.monotonic >= self.next_rules_poll_at;
        if is_due {
            self.next_rules_poll_at = now.monotonic + RULES_POLL_INTERVAL;
            self.handle_rules(limiter.bounded_periods(now.wall), applied_mode, now.wall);
        }
        is_due
    }

    /// Returns whether [`Escrow::advance`] should be called at `now`.
    #[must_use]
    pub fn is_due(&self, now: UnixMillis) -> bool {
        self.poll_timeout().is_some_and(|at| at <= now)
    }

    /// Returns when to call [`Escrow::advance`] next. This is no later than the start of the next window of a bounded rule,
    /// because requests wait for that window's share. It is sooner while a share or a handoff is pending.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<UnixMillis> {
        let is_idle = self.blocked_windows.is_empty() && !self.is_leaving();
        let interval = match (self.is_handoff_pending, is_idle) {
            (true, _) => HANDOFF_RETRY_INTERVAL,
            (false, false) => BLOCKED_SHARE_RETRY_INTERVAL,
            (false, true) => MAINTENANCE_INTERVAL,
        };
        let next_check = if self.has_changed_inputs {
            self.latest_time
        } else {
            self.advanced_at.plus(interval)
        };
        let deadlines = self.blocked_windows.values().filter_map(|blocked| match blocked {
            NoShareReason::Listening { until } => Some(*until),
            _ => None,
        });
        let deadline = deadlines.fold(next_check.min(self.next_window_start), UnixMillis::min);
        self.has_used_bounded_mode.then_some(deadline)
    }

    /// Takes the shares that have become available, accepts the handoffs whose rows have all arrived, and advances this node's
    /// departure.
    pub fn advance(&mut self, now: UnixMillis, logs: &impl LogProgress) -> EscrowChanges {
        self.latest_time = now.max(self.latest_time);
        let mut outcome = EscrowChanges::default();
        if !self.has_used_bounded_mode {
            return outcome;
        }
        self.advanced_at = self.latest_time;
        self.has_changed_inputs = false;
        self.roster.handle_tick(self.latest_time);
        let is_new_window = self.latest_time >= self.next_window_start;
        if is_new_window {
            self.rotate_windows(logs);
        }
        self.accept_handoffs(logs, &mut outcome);
        self.acquire_window_shares(&mut outcome);
        if is_new_window || !outcome.inherited.is_empty() || !outcome.decided.is_empty() {
            let held = self.roster.decided().chain(self.handoff.memberships());
            self.shares.replace(held.cloned());
        }
        outcome.heirs = self.members.take_new_successors();
        self.advance_departure(logs);
        outcome
    }

    /// Sets the number of distinct nodes that must join before this node takes a share. It applies only while no member is
    /// known to have taken a share.
    pub fn set_min_roster(&mut self, min_roster: usize) {
        self.roster.set_min_roster(min_roster);
    }

    /// Replaces the other nodes that seeds and DNS names list. With `min_roster: all`, call it before [`Escrow::advance`].
    #[doc(hidden)]
    pub fn handle_listed_nodes(&mut self, nodes: ListedNodes) {
        self.has_changed_inputs = true;
        self.roster.handle_listed_nodes(nodes);
    }

    /// Returns the roster record to publish, once any rule is bounded. Its version increases with every change.
    #[must_use]
    pub fn roster_record(&self) -> Option<&RosterRecord> {
        self.has_used_bounded_mode.then(|| self.roster.record())
    }

    /// Returns the handoff record to publish, once any rule is bounded. Its version increases with every change.
    #[must_use]
    pub fn estate_record(&self) -> Option<&HandoffRecord> {
        self.has_used_bounded_mode.then(|| self.handoff.record())
    }

    /// Removes `node` from the roster, and returns the removed replicas. The operator must ensure that the node's process has
    /// stopped permanently. If a removed replica is still running behind a partition, the cluster may admit up to twice the
    /// limit. `node` can also be the address of a listed node that has not answered.
    ///
    /// # Errors
    /// Returns a [`ForgetError`], for example if the node is not in the roster or its only incarnation is alive. The roster is
    /// unchanged.
    pub fn forget(&mut self, node: &NodeId, now: UnixMillis) -> Result<Vec<ReplicaId>, ForgetError> {
        self.latest_time = now.max(self.latest_time);
        if !self.has_used_bounded_mode {
            return Err(ForgetError::NotBounded);
        }
        if let Some(stand_in) = self.roster.forget_listed_node(node) {
            self.has_changed_inputs = true;
            return Ok(vec![stand_in]);
        }
        let members = self.roster.members();
        let replicas = members.filter(|member| member.replica.node == *node);
        let replicas: Vec<_> = replicas
            .filter(|member| member.departed_until.is_none() && member.replica != self.me)
            .collect();
        match &replicas[..] {
            [] if *node == self.me.node => Err(ForgetError::Itself),
            [] => Err(ForgetError::Unknown),
            [only] if only.dead_since.is_none() => Err(ForgetError::Alive),
            _ => {
                self.has_changed_inputs = true;
                let gone = self.roster.forget(node, self.latest_time);
                // A group that is starting would otherwise wait for the same node again, under its address.
                let has_stopped = !self.roster.record().members.keys().any(|it| it.node == *node);
                for replica in gone.iter().filter(|_| has_stopped) {
                    if let Some(address) = self.members.address_of(replica) {
                        self.roster
                            .forget_listed_node(&NodeId::of_address(&address.to_string()));
                    }
                }
                (!gone.is_empty()).then_some(gone).ok_or(ForgetError::Full)
            }
        }
    }

    /// Starts this node's departure: it takes no more shares, and announces that in its roster record.
    pub fn leave(&mut self, now: UnixMillis) {
        self.latest_time = now.max(self.latest_time);
        if self.departure != DeparturePhase::Staying {
            return;
        }
        self.has_changed_inputs = true;
        self.departure = DeparturePhase::Done;
        if self.has_used_bounded_mode {
            self.roster.leave(self.latest_time);
            self.departure = DeparturePhase::Announced;
        }
    }

    /// Publishes the handoff of this node's tokens. Call it repeatedly while [`Escrow::awaits_release`] is true.
    ///
    /// The caller guarantees that this node grants no more tokens, and that its log up to `version` records all tokens that it
    /// has consumed.
    pub fn handle_released(&mut self, version: u64, logs: &impl LogProgress) {
        if self.departure != DeparturePhase::Announced {
            return;
        }
        self.has_changed_inputs = true;
        let Some(successor) = self.members.choose_successor(None) else {
            if !self.members.expects_successor(&self.roster, self.latest_time) {
                self.departure = DeparturePhase::Done;
            }
            return;
        };
        let taken: Vec<_> = self.roster.decided().cloned().collect();
        // Shares of windows whose rows have expired must not be handed off, because they would appear unspent.
        let open = |start: UnixMillis| {
            let windows = self.rule_periods.iter().map(|period| period.window_at(start));
            let mut of_start = windows.filter(|window| window.start == start);
            of_start.any(|window| window.end.plus(self.share_retention) > self.latest_time)
        };
        let has_rows = |replica: &ReplicaId| logs.has_rows(replica);
        self.departure = match self.handoff.bequeath(&successor, version, &taken, open, has_rows) {
            Ok(()) => DeparturePhase::HandingOff(successor),
            // The handoff is too large to publish, so its tokens are lost.
            Err(_) => DeparturePhase::Done,
        };
    }

    /// Returns whether this node is waiting for [`Escrow::handle_released`].
    #[must_use]
    pub fn awaits_release(&self) -> bool {
        self.departure == DeparturePhase::Announced
    }

    /// Returns whether this node may stop: its successor owns its tokens, or no handoff is possible.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.departure == DeparturePhase::Done
    }

    /// Applies the current members, their records and their liveness to the roster.
    fn update_roster(&mut self) {
        self.has_changed_inputs = true;
        let now = self.latest_time;
        self.members.record_modes_and_addresses();
        for info in self.members.others() {
            if info.has_left && !info.is_leaving() {
                self.roster.handle_goodbye(&info.replica, now);
                continue;
            }
            self.roster.handle_peer(&info.replica, now);
            if let Some(record) = &info.roster {
                self.roster.handle_record(&info.replica, record, now);
            }
        }
        for (replica, successor) in self.members.superseded_replicas() {
            if self.roster.has_started_after(successor, replica) {
                self.roster.handle_goodbye(replica, now);
            }
        }
        let live = self.members.live_replicas();
        let ids: Vec<ReplicaId> = self.roster.record().members.keys().cloned().collect();
        for member in ids.iter().filter(|member| **member != self.me) {
            self.roster.handle_liveness(member, live.contains(member), now);
        }
        self.members.retain_roster_members(&self.roster);
        let dead = self.roster.dead().take(RosterRecord::ENTRIES_MAX);
        let found = dead.filter_map(|member| Some((member.clone(), self.members.address_of(member)?)));
        self.roster.handle_addresses(found.collect(), now);
    }

    /// Drops the state of expired windows, and records when the next window starts.
    fn rotate_windows(&mut self, logs: &impl LogProgress) {
        let mut open = Vec::new();
        let mut next = UnixMillis(u64::MAX);
        for period in &self.rule_periods {
            let window = period.window_at(self.latest_time);
            next = next.min(window.end);
            open.push(window.start);
            if window.start.0 > 0 && window.start.plus(self.share_retention) > self.latest_time {
                open.push(period.window_at(UnixMillis(window.start.0 - 1)).start);
            }
        }
        self.next_window_start = next;
        let is_reported = |replica: &ReplicaId| self.members.get(replica).is_some();
        self.roster.retain_reported(&open, self.latest_time, is_reported);
        self.handoff
            .retain(&open, self.latest_time, |replica| logs.has_rows(replica));
        self.handoff.forget_executed(is_reported);
    }

    fn acquire_window_shares(&mut self, outcome: &mut EscrowChanges) {
        let periods = self.rule_periods.iter();
        let starts = BTreeSet::from_iter(periods.map(|period| period.window_at(self.latest_time).start));
        let decided = BTreeSet::from_iter(self.roster.decided().map(|membership| membership.start()));
        self.blocked_windows.clear();
        for start in starts.difference(&decided) {
            match self.acquire_window_share(*start) {
                Ok(()) => {
                    self.decided_share_count += 1;
                    outcome.decided.push(*start);
                }
                Err(blocked) => {
                    self.blocked_windows.insert(*start, blocked);
                }
            }
        }
    }

    fn acquire_window_share(&mut self, start: UnixMillis) -> Result<(), NoShareReason> {
        self.check_members_use_bounded(start)?;
        self.roster.take(start, self.latest_time).map(|_| ())
    }

    /// Checks that all members use bounded mode for windows that start at `start`. A member in another mode would admit
    /// requests without tokens.
    ///
    /// The check is skipped if this node's cluster-wide mode is not bounded. In that case only rules with an explicit `bounded`
    /// mode use shares, and those rules are bounded on every node.
    fn check_members_use_bounded(&self, start: UnixMillis) -> Result<(), NoShareReason> {
        let announced = |member: &ReplicaId| self.members.mode_of(member, start);
        let local = if start > self.applied_mode.from {
            Some(self.applied_mode.mode)
        } else {
            announced(&self.me)
        };
        if local.is_some_and(|mode| mode != SyncMode::Bounded) {
            return Ok(());
        }
        let ids = self.roster.members_at(start);
        let mut modes = ids.into_iter().map(|member| (member, announced(member)));
        match modes.find(|(_, mode)| *mode != Some(SyncMode::Bounded)) {
            None => Ok(()),
            Some((member, former)) if *member == self.me => Err(NoShareReason::Switched { former }),
            Some((member, mode)) => Err(NoShareReason::OtherMode {
                member: member.clone(),
                mode,
            }),
        }
    }

    fn accept_handoffs(&mut self, logs: &impl LogProgress, outcome: &mut EscrowChanges) {
        self.is_handoff_pending = false;
        for info in self.members.all() {
            let Some(record) = info.estate.as_deref() else {
                continue;
            };
            match self.handoff.execute(&info.replica, record, |log| logs.held(log)) {
                Ok(true) => {
                    let entries = record.will.iter().flat_map(|handoff| &handoff.estate);
                    let replicas = entries.map(|entry| entry.replica.clone());
                    outcome.inherited.extend(replicas);
                }
                Err(HandoffError::Incomplete { .. }) => self.is_handoff_pending = true,
                // The other errors are permanent, so they need no retry.
                Ok(false) | Err(_) => {}
            }
        }
    }

    fn is_leaving(&self) -> bool {
        self.departure != DeparturePhase::Staying
    }

    /// Checks whether the successor has accepted the handoff. Chooses a new successor if the current one can no longer accept
    /// it.
    fn advance_departure(&mut self, logs: &impl LogProgress) {
        let DeparturePhase::HandingOff(successor) = &self.departure else {
            return;
        };
        let successor = successor.clone();
        self.handoff.ease(|replica| logs.has_rows(replica));
        let record = self.members.get(&successor).and_then(|info| info.estate.clone());
        let Some(record) = record else {
            return;
        };
        if self.handoff.is_executed(&record) {
            self.departure = DeparturePhase::Done;
            return;
        }
        let other = self.members.choose_successor(Some(&successor));
        let revised = match &other {
            Some(other) => self.handoff.revise(&record, other),
            None if record.will.is_some() => Ok(()),
            None => Err(HandoffError::Pending),
        };
        if revised.is_ok() {
            self.departure = other.map_or(DeparturePhase::Done, DeparturePhase::HandingOff);
        }
    }
}
