//! One node's roster and estate at work: what is heard goes in; shares, inheritances and what to publish
//! come out.
//!
//! Owns the roster, the estate and the table of shares that the limiter reads. Decides nothing by itself:
//! who takes a share is the roster's rule, who inherits is the estate's. What it adds is when each is asked,
//! and that a window whose members do not all decide it as bounded has no shares.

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

use super::handoff::{HandoffState, HandoffError, HandoffRecord};
use super::ineligibility::NoShareReason;
use super::record::RosterRecord;
use super::roster::{Roster, RosterConfig};
use super::share::ShareTable;
use crate::decide::Limiter;
use crate::replica::{NodeId, ReplicaId};
use member_view::MemberTable;

pub use member_view::MemberInfo;
pub use modes::AnnouncedMode;
pub use status::{EscrowStats, EscrowStatus, PeriodStatus, HandoffStatus};

/// How often what is blocked is looked at again where nothing new was heard.
const BLOCKED_RETRY: Duration = Duration::from_millis(100);
/// How often a will is looked at while rows of the leaver are still on their way.
const HANDOFF_RETRY: Duration = Duration::from_millis(5);
/// How much longer than S rows outlive their windows, for what is late on the way.
const GRACE_MARGIN: Duration = Duration::from_secs(1);
/// How often the rules are asked for their bounded periods. A switch to bounded mode is announced seconds ahead.
const RULES_INTERVAL: Duration = Duration::from_millis(100);
/// How often everything else that only time changes is looked at: members to forget.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// How far replication has come, as wills have to know.
pub trait LogProgress {
    /// The version of a replica's log below which nothing is missing here.
    fn held(&self, log: &ReplicaId) -> u64;
    /// Whether any row held carries a count of the replica.
    fn has_rows(&self, replica: &ReplicaId) -> bool;
}

/// What has come about. The table of shares has been replaced already: rows that exist are to be told, in the
/// order of the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EscrowChanges {
    /// The rows of these replicas are this node's own from now on.
    pub inherited: Vec<ReplicaId>,
    /// This node has a share of the windows that start then.
    pub decided: Vec<UnixMillis>,
    /// These members have inherited.
    pub heirs: Vec<ReplicaId>,
}

/// Why a node was not forgotten. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ForgetError {
    /// Nobody by that name is counted.
    #[error("node not found in the roster, or it has already departed")]
    Unknown,
    /// Nobody is counted at all.
    #[error("no rule uses bounded mode on this node, so there is no roster to remove a node from")]
    NotBounded,
    /// Membership calls it alive: to forget it would let it spend what others take for gone.
    #[error("the node is still alive; stop it and wait until `weir roster` shows it as dead")]
    Alive,
    /// More nodes departed within the windows in progress than can be named.
    #[error("too many nodes have departed during the current windows; retry after these windows end")]
    Full,
    /// A node cannot forget itself.
    #[error("a node cannot remove itself from the roster; stop it, then send the request to another node")]
    Itself,
}

/// How far a node has come in leaving: the mark, the will, and the heir's word that it has been executed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Departure {
    Staying,
    /// Marked; what was counted is still on its way into the log.
    Announced,
    /// The will names this heir.
    HandingOff(ReplicaId),
    /// Nothing is left to wait for.
    Done,
}

/// The roster and the estate of one node at work.
#[derive(Debug)]
pub struct Escrow {
    me: ReplicaId,
    /// How long a share outlives its windows: late requests and late frames still find it.
    grace: Duration,
    roster: Roster,
    handoff: HandoffState,
    shares: Arc<ShareTable>,
    /// Some rule is bounded, or was since this node started. Until then nobody is counted, so that a cluster
    /// without bounded rules gathers no dead members.
    is_active: bool,
    /// When the rules are looked at next, on the monotonic clock.
    rules_deadline: Duration,
    periods: Vec<Period>,
    members: MemberTable,
    /// What this node decides by; its `from` may lie before the one that it announces.
    applied_mode: AnnouncedMode,
    /// Starts of the windows in progress that have no share, and why.
    blocked: BTreeMap<UnixMillis, NoShareReason>,
    departure: Departure,
    decided_total: u64,
    /// The highest reading of the wall clock.
    clock: UnixMillis,
    /// When the next window starts.
    next_window: UnixMillis,
    advanced_at: UnixMillis,
    /// Something was heard that was not looked at yet.
    is_dirty: bool,
    handoff_pending: bool,
}

/// How long rows have to outlive their windows where two clocks may differ by `skew`, and at least `grace`. As long
/// as any heir may spend in a window by its own clock, whoever left must still be able to say what it had consumed.
#[must_use]
pub fn grace(grace: Duration, skew: Duration) -> Duration {
    grace.max(skew.saturating_add(GRACE_MARGIN))
}

impl Escrow {
    /// The escrow of `me`, which announces `mode` at first. Rows outlive their windows by `grace`, as [`grace`] has
    /// it. What it decides appears in `shares`.
    #[must_use]
    pub fn new(
        me: ReplicaId,
        config: RosterConfig,
        grace: Duration,
        mode: AnnouncedMode,
        shares: Arc<ShareTable>,
    ) -> Self {
        Self {
            grace,
            roster: Roster::new(me.clone(), config),
            handoff: HandoffState::new(me.clone()),
            shares,
            is_active: false,
            rules_deadline: Duration::ZERO,
            periods: Vec::new(),
            members: MemberTable::new(me.clone(), mode),
            applied_mode: mode,
            blocked: BTreeMap::new(),
            departure: Departure::Staying,
            decided_total: 0,
            clock: UnixMillis(0),
            next_window: UnixMillis(0),
            advanced_at: UnixMillis(0),
            is_dirty: false,
            handoff_pending: false,
            me,
        }
    }

    /// Every replica that membership knows, this one included.
    pub fn handle_members(&mut self, members: Vec<MemberInfo>, now: UnixMillis) {
        self.clock = now.max(self.clock);
        self.members.replace(members);
        if self.is_active {
            self.update_roster();
        }
    }

    /// The periods of rules that are bounded, or will be, and the cluster-wide mode that this node decides
    /// by.
    pub fn handle_rules(&mut self, periods: Vec<Period>, applied_mode: AnnouncedMode, now: UnixMillis) {
        self.clock = now.max(self.clock);
        if periods == self.periods && applied_mode == self.applied_mode {
            return;
        }
        self.periods = periods;
        self.applied_mode = applied_mode;
        self.is_dirty = true;
        // Of other periods, other windows start next.
        self.next_window = UnixMillis(0);
        if !self.is_active && !self.periods.is_empty() {
            self.is_active = true;
            self.update_roster();
        }
    }

    /// Looks at the rules of `limiter` and the mode that it decides by, if that is due; whether it was.
    pub fn look_at_rules(&mut self, limiter: &Limiter, applied_mode: AnnouncedMode, now: Now) -> bool {
        let is_due = now.monotonic >= self.rules_deadline;
        if is_due {
            self.rules_deadline = now.monotonic + RULES_INTERVAL;
            self.handle_rules(limiter.bounded_periods(now.wall), applied_mode, now.wall);
        }
        is_due
    }

    /// Whether [`Escrow::advance`] has something to do at `now`.
    #[must_use]
    pub fn is_due(&self, now: UnixMillis) -> bool {
        self.poll_timeout().is_some_and(|at| at <= now)
    }

    /// When [`Escrow::advance`] wants to be called: at the start of the next window of a bounded rule, since
    /// requests wait for its share; sooner while a share or a will is waited for.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<UnixMillis> {
        let interval = match (self.handoff_pending, self.blocked.is_empty() && !self.is_leaving()) {
            (true, _) => HANDOFF_RETRY,
            (false, false) => BLOCKED_RETRY,
            (false, true) => IDLE_INTERVAL,
        };
        let next_check = if self.is_dirty {
            self.clock
        } else {
            self.advanced_at.plus(interval)
        };
        let deadlines = self.blocked.values().filter_map(|blocked| match blocked {
            NoShareReason::Listening { until } => Some(*until),
            _ => None,
        });
        let deadline = deadlines.fold(next_check.min(self.next_window), UnixMillis::min);
        self.is_active.then_some(deadline)
    }

    /// Takes the shares that may be taken, executes the wills that may be executed, and goes on leaving.
    pub fn advance(&mut self, now: UnixMillis, logs: &impl LogProgress) -> EscrowChanges {
        self.clock = now.max(self.clock);
        let mut outcome = EscrowChanges::default();
        if !self.is_active {
            return outcome;
        }
        self.advanced_at = self.clock;
        self.is_dirty = false;
        self.roster.handle_tick(self.clock);
        let is_new_window = self.clock >= self.next_window;
        if is_new_window {
            self.rotate_windows(logs);
        }
        self.accept_handoffs(logs, &mut outcome);
        self.take_shares(&mut outcome);
        if is_new_window || !outcome.inherited.is_empty() || !outcome.decided.is_empty() {
            let held = self.roster.decided().chain(self.handoff.memberships());
            self.shares.replace(held.cloned());
        }
        outcome.heirs = self.members.take_successors();
        self.advance_departure(logs);
        outcome
    }

    /// Sets how many node ids must have gathered before a first share, where nobody is known to have taken one.
    pub fn set_min_roster(&mut self, min_roster: usize) {
        self.roster.set_min_roster(min_roster);
    }

    /// The record to publish, once any rule is bounded; its version rises with every change.
    #[must_use]
    pub fn roster_record(&self) -> Option<&RosterRecord> {
        self.is_active.then(|| self.roster.record())
    }

    /// As [`Escrow::roster_record`], of wills.
    #[must_use]
    pub fn estate_record(&self) -> Option<&HandoffRecord> {
        self.is_active.then(|| self.handoff.record())
    }

    /// The operator says that `node` is gone for good and that its process has stopped. Gives the replicas that
    /// depart; if one still lives, cut off from here, up to one more limit may be admitted.
    ///
    /// # Errors
    /// Who is not counted, or is alive in its only life, cannot be forgotten; nothing changed.
    pub fn forget(&mut self, node: &NodeId, now: UnixMillis) -> Result<Vec<ReplicaId>, ForgetError> {
        self.clock = now.max(self.clock);
        if !self.is_active {
            return Err(ForgetError::NotBounded);
        }
        let replicas = self
            .roster
            .members()
            .filter(|member| member.replica.node == *node);
        let replicas: Vec<_> = replicas
            .filter(|member| member.departed_until.is_none() && member.replica != self.me)
            .collect();
        match &replicas[..] {
            [] if *node == self.me.node => Err(ForgetError::Itself),
            [] => Err(ForgetError::Unknown),
            [only] if only.dead_since.is_none() => Err(ForgetError::Alive),
            _ => {
                self.is_dirty = true;
                let gone = self.roster.forget(node, self.clock);
                (!gone.is_empty()).then_some(gone).ok_or(ForgetError::Full)
            }
        }
    }

    /// Begins to leave: takes no more shares, and says so.
    pub fn leave(&mut self, now: UnixMillis) {
        self.clock = now.max(self.clock);
        if self.departure != Departure::Staying {
            return;
        }
        self.is_dirty = true;
        self.departure = Departure::Done;
        if self.is_active {
            self.roster.leave(self.clock);
            self.departure = Departure::Announced;
        }
    }

    /// Everything that this node ever consumed in bounded rows is in its log up to `version`, and it grants
    /// nothing any more: the will may be written. Called again while [`Escrow::awaits_release`].
    pub fn handle_released(&mut self, version: u64, logs: &impl LogProgress) {
        if self.departure != Departure::Announced {
            return;
        }
        self.is_dirty = true;
        let Some(successor) = self.members.successor(None) else {
            if !self.members.expects_successor(&self.roster, self.clock) {
                self.departure = Departure::Done;
            }
            return;
        };
        let taken: Vec<_> = self.roster.decided().cloned().collect();
        // What rows are not held of any more must not be inherited: they would seem to be unspent.
        let open = |start: UnixMillis| {
            let windows = self.periods.iter().map(|period| period.window_at(start));
            let mut of_start = windows.filter(|window| window.start == start);
            of_start.any(|window| window.end.plus(self.grace) > self.clock)
        };
        let has_rows = |replica: &ReplicaId| logs.has_rows(replica);
        self.departure = match self.handoff.bequeath(&successor, version, &taken, open, has_rows) {
            Ok(()) => Departure::HandingOff(successor),
            // Too large to publish: what it would have saved is lost.
            Err(_) => Departure::Done,
        };
    }

    /// Whether this node waits for [`Escrow::handle_released`].
    #[must_use]
    pub fn awaits_release(&self) -> bool {
        self.departure == Departure::Announced
    }

    /// Whether this node may stop as far as its rights go: its heir owns them, or there is none.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.departure == Departure::Done
    }

    /// Counts everybody in sight.
    fn update_roster(&mut self) {
        self.is_dirty = true;
        let now = self.clock;
        self.members.record_announcements();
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
        for replica in self.members.superseded() {
            self.roster.handle_goodbye(replica, now);
        }
        let live = self.members.live();
        let ids: Vec<ReplicaId> = self.roster.record().members.keys().cloned().collect();
        for member in ids.iter().filter(|member| **member != self.me) {
            self.roster.handle_liveness(member, live.contains(member), now);
        }
        self.members.forget_unknown(&self.roster);
        let dead = self.roster.dead().take(RosterRecord::ENTRIES_MAX);
        let found = dead.filter_map(|member| Some((member.clone(), self.members.address_of(member)?)));
        self.roster.handle_addresses(found.collect(), now);
    }

    /// Lets go of what ended, and notes when the next window starts.
    fn rotate_windows(&mut self, logs: &impl LogProgress) {
        let mut open = Vec::new();
        let mut next = UnixMillis(u64::MAX);
        for period in &self.periods {
            let window = period.window_at(self.clock);
            next = next.min(window.end);
            open.push(window.start);
            if window.start.0 > 0 && window.start.plus(self.grace) > self.clock {
                open.push(period.window_at(UnixMillis(window.start.0 - 1)).start);
            }
        }
        self.next_window = next;
        self.roster.retain(&open, self.clock);
        self.handoff
            .retain(&open, self.clock, |replica| logs.has_rows(replica));
        let members = &self.members;
        self.handoff.forget_executed(|leaver| members.get(leaver).is_some());
    }

    fn take_shares(&mut self, outcome: &mut EscrowChanges) {
        let starts: BTreeSet<UnixMillis> = self
            .periods
            .iter()
            .map(|period| period.window_at(self.clock).start)
            .collect();
        let decided: BTreeSet<UnixMillis> = self
            .roster
            .decided()
            .map(|membership| membership.start())
            .collect();
        self.blocked.clear();
        for start in starts.difference(&decided) {
            match self.take_share(*start) {
                Ok(()) => {
                    self.decided_total += 1;
                    outcome.decided.push(*start);
                }
                Err(blocked) => {
                    self.blocked.insert(*start, blocked);
                }
            }
        }
    }

    fn take_share(&mut self, start: UnixMillis) -> Result<(), NoShareReason> {
        self.check_modes(start)?;
        self.roster.take(start, self.clock).map(|_| ())
    }

    /// Whoever decides a window by another mode admits without rights: then nobody has a share of it. Where
    /// this node itself does so, only rules that say `bounded` themselves use the shares, and those say so
    /// everywhere.
    fn check_modes(&self, start: UnixMillis) -> Result<(), NoShareReason> {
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
        let other = ids
            .into_iter()
            .map(|member| (member, announced(member)))
            .find(|(_, mode)| *mode != Some(SyncMode::Bounded));
        match other {
            None => Ok(()),
            Some((member, former)) if *member == self.me => Err(NoShareReason::Switched { former }),
            Some((member, mode)) => Err(NoShareReason::OtherMode {
                member: member.clone(),
                mode,
            }),
        }
    }

    fn accept_handoffs(&mut self, logs: &impl LogProgress, outcome: &mut EscrowChanges) {
        self.handoff_pending = false;
        for info in self.members.all() {
            let Some(record) = info.estate.as_deref() else {
                continue;
            };
            match self.handoff.execute(&info.replica, record, |log| logs.held(log)) {
                Ok(true) => {
                    let entries = record.will.iter().flat_map(|handoff| &handoff.estate);
                    outcome
                        .inherited
                        .extend(entries.map(|entry| entry.replica.clone()));
                }
                Err(HandoffError::Incomplete { .. }) => self.handoff_pending = true,
                // Of all other reasons none passes by itself.
                Ok(false) | Err(_) => {}
            }
        }
    }

    fn is_leaving(&self) -> bool {
        self.departure != Departure::Staying
    }

    /// Looks whether the heir has executed the will, and names another where it never can.
    fn advance_departure(&mut self, logs: &impl LogProgress) {
        let Departure::HandingOff(successor) = &self.departure else {
            return;
        };
        let successor = successor.clone();
        self.handoff.ease(|replica| logs.has_rows(replica));
        let record = self.members.get(&successor).and_then(|info| info.estate.clone());
        let Some(record) = record else {
            return;
        };
        if self.handoff.is_executed(&record) {
            self.departure = Departure::Done;
            return;
        }
        let other = self.members.successor(Some(&successor));
        let revised = match &other {
            Some(other) => self.handoff.revise(&record, other),
            None if record.will.is_some() => Ok(()),
            None => Err(HandoffError::Pending),
        };
        if revised.is_ok() {
            self.departure = other.map_or(Departure::Done, Departure::HandingOff);
        }
    }
}
