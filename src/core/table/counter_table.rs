//! The table itself: its parts, the creation of groups and rows, the active schedules, and its totals.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use weir_rules::{CompanionKind, Hits, KeyHash, RuleId, SyncMode, UnixMillis, Window};

use super::capacity_loss::{CapacityLoss, CapacityLosses};
use super::companions::CompanionsInUse;
use super::policies::Policies;
use super::rows::{LocatedRow, Insertion, PendingRow, InsertError, Rows};
use super::schedule::{Policy, RowRole, Schedule};
use super::storage::group::{GroupSource, Group};
use super::storage::slot::{RowRequest, Counts, AdmitResult, CountMode};
use super::tokens::{InitialShare, TokenState};
use super::view::{CounterStats, RowRef, RowWatcher};

/// The rows of all counters of a node. Opaque outside this crate.
pub struct CounterTable {
    pub(super) rows: Rows,
    pub(super) policies: Policies,
    pub(super) tokens: TokenState,
    pub(super) companions: CompanionsInUse,
    /// The time, as it was last told: rules change without one.
    time: AtomicU64,
    /// Whether rows of local mode are replicated, too.
    audits_local: AtomicBool,
    overflowed: AtomicU64,
    /// Levels of token buckets that found no room.
    pub(super) levels_rejected: AtomicU64,
}

/// Times that a row may vanish under a thread that looks for it before the thread gives up.
pub(super) const ATTEMPTS_MAX: u32 = 64;
/// Rows are forgotten by replication when peers can no longer speak of them; where it does not (in local
/// mode, or without peers), by a sweep this long after their window ended.
const SWEEP_GRACE: Duration = Duration::from_secs(10);
/// Slots swept for each new window: some 10 µs, and the whole of a million rows in 512 windows.
const SWEEP_SLOTS: u32 = 4096;

impl CounterTable {
    /// A table of `rows` rows, at least 64 so that one decision's rows never crowd each other out.
    pub(crate) fn new(rows: u32, watcher: Arc<dyn RowWatcher>) -> Self {
        Self {
            rows: Rows::new(rows, watcher),
            policies: Policies::default(),
            tokens: TokenState::default(),
            companions: CompanionsInUse::default(),
            time: AtomicU64::new(0),
            audits_local: AtomicBool::new(false),
            overflowed: AtomicU64::new(0),
            levels_rejected: AtomicU64::new(0),
        }
    }

    /// Begins to fetch what a look for the row of `fingerprint` reads first. A decision over several rows
    /// calls it for all of them, so that it waits for memory once and not once a row.
    #[inline]
    pub(crate) fn prefetch(&self, fingerprint: u128) {
        self.rows.prefetch(fingerprint);
    }

    /// Offers hits to the row of `ask`; `None` when there is none.
    #[inline(always)]
    pub(crate) fn admit_existing(&self, request: &RowRequest, counting: CountMode) -> Option<(u32, AdmitResult)> {
        self.rows.admit(request, counting)
    }

    /// Offers hits to the row of `ask` in `group`, made if need be.
    #[inline]
    pub(crate) fn admit(
        &self,
        group: &Group,
        request: &RowRequest,
        counting: CountMode,
        now: UnixMillis,
    ) -> Result<(LocatedRow, AdmitResult), InsertError> {
        for _ in 0..ATTEMPTS_MAX {
            let located = self.locate_or_insert(group, request.fingerprint, now)?;
            let result = self.rows.slot(located.slot).admit(request, counting);
            if result != AdmitResult::Gone {
                return Ok((located, result));
            }
        }
        Err(InsertError::Full)
    }

    /// Returns the row of `fingerprint` in `group`, creating it if necessary.
    pub(crate) fn row_for(&self, group: &Group, fingerprint: u128, now: UnixMillis) -> Option<RowRef> {
        let located = self.locate_or_insert(group, fingerprint, now).ok()?;
        self.rows.row_ref_at(located.slot, fingerprint)
    }

    /// Counts what [`CountMode::Reserve`] reserved in `slot`.
    #[inline]
    pub(crate) fn commit(&self, slot: u32, hits: Hits) -> Counts {
        self.rows.slot(slot).commit(hits)
    }

    /// Gives back what [`CountMode::Reserve`] reserved in `slot`.
    #[inline]
    pub(crate) fn release(&self, slot: u32, hits: Hits) {
        self.rows.slot(slot).release(hits);
    }

    /// Hands `slot` to replication.
    #[inline]
    pub(crate) fn mark_changed(&self, slot: u32) {
        self.rows.mark_changed(slot);
    }

    /// The row of `fingerprint` and its counts, or the counts it would start with, without rights.
    pub(crate) fn peek(&self, group: &Group, fingerprint: u128) -> (Option<RowRef>, Counts) {
        match self.rows.find_with_counts(fingerprint) {
            Some((row, counts)) => (Some(row), counts),
            None => (None, group.inherited_counts(fingerprint)),
        }
    }

    /// Notes that a request under a bounded rule found no room to count in.
    pub(crate) fn record_overflow(&self) {
        self.overflowed.fetch_add(1, Relaxed);
    }

    /// The group of (rule, window), if there is one.
    pub(crate) fn find_group(&self, rule: RuleId, window: Window) -> Option<Arc<Group>> {
        self.rows.groups().find(rule, window)
    }

    /// The group of (rule, window), made if need be; a new window pays for forgetting old ones. `None`
    /// at the bound of groups.
    pub(crate) fn group(
        &self,
        rule: RuleId,
        window: Window,
        claim: GroupSource,
        now: UnixMillis,
    ) -> Option<Arc<Group>> {
        let groups = self.rows.groups();
        if let Some(group) = groups.find(rule, window) {
            return Some(group);
        }
        // A change that follows at once still finds that this window had begun.
        self.record_time(now);
        match rule.companion_kind() {
            Some(CompanionKind::Ban) => self.ban_classes().record(window),
            Some(CompanionKind::BucketLevel) => self.level_classes().record(window),
            Some(CompanionKind::HoldGeneration) => {
                self.companions.generations_until.fetch_max(window.end.0, Relaxed);
            }
            _ => {}
        }
        let window = (window, self.expiry(rule, window));
        let group = if claim == GroupSource::Peer {
            groups.find_or_insert(rule, window, claim, now)
        } else {
            self.sweep_ended(now.minus(SWEEP_GRACE), SWEEP_SLOTS);
            groups.find_or_insert(rule, window, claim, now).or_else(|| {
                // Room for what is counted now goes before what may be counted in again.
                self.rows.retain_ended(None);
                self.sweep_ended(now, u32::MAX);
                groups.purge_all(now);
                groups.find_or_insert(rule, window, claim, now)
            })
        };
        if group.is_none() {
            self.losses().add(CapacityLoss::WindowRejected, 1);
        }
        group
    }

    /// The live row of `fingerprint` in `group`, made if need be. `now` says which windows have ended.
    #[inline]
    pub(super) fn locate_or_insert(
        &self,
        group: &Group,
        fingerprint: u128,
        now: UnixMillis,
    ) -> Result<LocatedRow, InsertError> {
        match self.rows.locate(fingerprint) {
            Some((slot, _)) => Ok(LocatedRow { slot, created: false }),
            None => self.insert(group, fingerprint, now),
        }
    }

    #[cold]
    fn insert(&self, group: &Group, fingerprint: u128, now: UnixMillis) -> Result<LocatedRow, InsertError> {
        Ok(match self.rows.insert(group, fingerprint, now)? {
            Insertion::Found(slot) => LocatedRow { slot, created: false },
            Insertion::New(pending) => LocatedRow {
                slot: self.activate(pending).slot,
                created: true,
            },
        })
    }

    /// Brings a row to life with the rights that it begins with.
    fn activate(&self, pending: PendingRow<'_>) -> RowRef {
        let round = self.tokens.round();
        let (group, key) = (pending.group, pending.key);
        let share = self.initial_share(group, key);
        let row = pending.activate(share.map(|share| share.hits));
        let Some(share) = share else { return row };
        if !share.is_decided {
            self.tokens.record_undecided(row, group.window.start);
        }
        // `reassess` begins a round and then reads the rows, by list or all of them; this made and listed the
        // row and reads the round. One of the two sees the other.
        if self.tokens.round() != round {
            let again = self.initial_share(group, key).map_or(0, |share| share.hits);
            self.raise_and_wake(row, share.hits, again);
        }
        row
    }

    /// The share of a row that no entry of the index stands for; `None` when its window is not bounded.
    fn initial_share(&self, group: &Group, key: KeyHash) -> Option<InitialShare> {
        let policy = self.policies.get(group.rule, group.window)?;
        group.set_local(policy.mode == SyncMode::Local);
        if policy.mode != SyncMode::Bounded {
            return None;
        }
        Some(if self.rows.may_have_tokens(group) {
            self.tokens.initial_share(policy.limit, key, group.window)
        } else {
            InitialShare::EMPTY
        })
    }

    /// Puts `next` in force. Called by one thread at a time.
    pub(crate) fn set_schedules(&self, next: HashMap<RuleId, Schedule>) {
        let has_refunds = next
            .values()
            .any(|schedule| matches!(schedule.role, RowRole::Refundable | RowRole::Settled));
        self.companions.has_refunds.store(has_refunds, Relaxed);
        let has_reports = next.values().any(|schedule| schedule.report_period.is_some());
        self.policies.replace(next, self.last_time());
        if has_reports {
            // A report that is enabled during a window covers that window.
            self.rows.groups().for_each(|group| {
                if group.rule == RuleId::RESETS || self.is_reported(group.rule) {
                    group.extend_expiry(self.expiry(group.rule, group.window));
                }
            });
        }
    }

    /// Returns whether a current rule has counters with this ID.
    pub(crate) fn has_rule(&self, rule: RuleId) -> bool {
        self.policies.matches(rule, |_| true)
    }

    /// Tells the time. Changes count as made when it was last told, so whoever judges windows tells it all the time.
    pub(crate) fn record_time(&self, now: UnixMillis) {
        self.time.store(now.0, Relaxed);
    }

    /// Returns the time of the last [`CounterTable::record_time`].
    pub(crate) fn last_time(&self) -> UnixMillis {
        UnixMillis(self.time.load(Relaxed))
    }

    /// When the rows of a window cease to matter: with it, or under a rule whose windows slide, with the next one.
    pub(crate) fn expiry(&self, rule: RuleId, window: Window) -> UnixMillis {
        self.policies.expiry(rule, window)
    }

    /// What `window` of `rule` was decided by; where that changed meanwhile, the highest limit and the loosest mode that
    /// it had. `None` when this node has no such rule.
    pub(crate) fn loosest_policy(&self, rule: RuleId, window: Window) -> Option<Policy> {
        self.policies.loosest(rule, window)
    }

    /// Has rows of local mode replicated, so that what all nodes admitted is known. No decision goes by it.
    pub(crate) fn audit_local(&self) {
        self.audits_local.store(true, Relaxed);
    }

    #[inline]
    pub(crate) fn audits_local(&self) -> bool {
        self.audits_local.load(Relaxed)
    }

    /// Most rows the table holds.
    pub(crate) fn capacity(&self) -> u32 {
        self.rows.capacity()
    }

    /// Rows that live now.
    pub(crate) fn live_rows(&self) -> u32 {
        self.rows.live()
    }

    /// Returns how often the level of a token bucket was evicted, or found no room.
    pub(crate) fn levels_dropped(&self) -> u64 {
        self.rows.levels_evicted() + self.levels_rejected.load(Relaxed)
    }

    /// Returns how often a bound of this node has cost accuracy.
    pub(crate) fn losses(&self) -> &CapacityLosses {
        self.rows.losses()
    }

    /// Totals for metrics.
    pub(crate) fn stats(&self) -> CounterStats {
        CounterStats {
            live: self.live_rows(),
            groups: self.rows.groups().len(),
            evicted: self.rows.evicted(),
            refused: self.losses().total(CapacityLoss::CounterRejected),
            overflowed: self.overflowed.load(Relaxed),
        }
    }
}
