//! The table itself: its parts, the creation of groups and rows, the active schedules, and its totals.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use weir_rules::{CompanionKind, Hits, KeyHash, RuleId, SyncMode, UnixMillis, Window};

use super::capacity_loss::{CapacityLoss, CapacityLosses};
use super::companions::CompanionRowsInUse;
use super::policies::Policies;
use super::rows::busiest::{BusiestWindows, ClientHits};
use super::rows::{InsertError, Insertion, LocatedRow, PendingRow, Rows};
use super::schedule::{PolicySchedule, RowRole, WindowPolicy};
use super::storage::group::{GroupCreationCause, RowGroup};
use super::storage::slot::{AdmitResult, CountMode, RowAdmitRequest, RowCounts};
use super::tokens::{InitialShare, TokenState};
use super::view::{CounterStats, RowRef, RowWatcher};

/// The rows of all counters of a node. Opaque outside this crate.
pub struct CounterTable {
    pub(super) rows: Rows,
    pub(super) policies: Policies,
    pub(super) tokens: TokenState,
    pub(super) companion_rows_in_use: CompanionRowsInUse,
    /// The last recorded wall-clock time in Unix milliseconds. Used as the timestamp of rule changes, which carry none.
    last_recorded_time_ms: AtomicU64,
    /// Whether rows in local mode are replicated too, for auditing.
    audits_local_mode: AtomicBool,
    table_full_request_count: AtomicU64,
    /// The number of token bucket levels that were not stored because the table was full.
    pub(super) rejected_level_count: AtomicU64,
}

/// The most attempts of an operation whose row is concurrently removed.
pub(super) const ROW_RACE_ATTEMPTS_MAX: u32 = 64;
/// The time after the end of a window at which a sweep removes the window's rows. Replication normally removes these rows once
/// peers can no longer send them. The sweep is needed in local mode and on a node without peers.
const ENDED_WINDOW_SWEEP_DELAY: Duration = Duration::from_secs(10);
/// The number of table slots swept each time a window is created. One sweep takes about 10 µs, and 512 sweeps cover a million
/// rows.
const SLOTS_PER_SWEEP: u32 = 4096;

impl CounterTable {
    /// Returns a table for `rows` rows, but at least 64, so that the rows of one decision never evict each other.
    pub(crate) fn new(rows: u32, watcher: Arc<dyn RowWatcher>) -> Self {
        Self {
            rows: Rows::new(rows, watcher),
            policies: Policies::default(),
            tokens: TokenState::default(),
            companion_rows_in_use: CompanionRowsInUse::default(),
            last_recorded_time_ms: AtomicU64::new(0),
            audits_local_mode: AtomicBool::new(false),
            table_full_request_count: AtomicU64::new(0),
            rejected_level_count: AtomicU64::new(0),
        }
    }

    /// Maps the memory of the index in advance. Blocks for tens of milliseconds.
    #[doc(hidden)]
    pub fn map_index(&self) {
        self.rows.map_index();
    }

    /// Prefetches the memory that a lookup of `fingerprint` reads first. A decision over several rows calls this for all of
    /// them, so that their cache misses overlap.
    #[inline]
    pub(crate) fn prefetch(&self, fingerprint: u128) {
        self.rows.prefetch(fingerprint);
    }

    /// Tries to admit the hits of `request` in its row. Returns `None` if the row does not exist.
    #[inline(always)]
    pub(crate) fn admit_existing(
        &self,
        request: &RowAdmitRequest,
        counting: CountMode,
    ) -> Option<(u32, AdmitResult)> {
        self.rows.admit(request, counting)
    }

    /// Tries to admit the hits of `request` in its row of `group`, creating the row if necessary.
    #[inline]
    pub(crate) fn admit(
        &self,
        group: &RowGroup,
        request: &RowAdmitRequest,
        counting: CountMode,
        now: UnixMillis,
    ) -> Result<(LocatedRow, AdmitResult), InsertError> {
        for _ in 0..ROW_RACE_ATTEMPTS_MAX {
            let located = self.locate_or_insert(group, request.fingerprint, now)?;
            let result = self.rows.slot(located.slot).admit(request, counting);
            if result != AdmitResult::RowRemoved {
                return Ok((located, result));
            }
        }
        Err(InsertError::Full)
    }

    /// Returns the row of `fingerprint` in `group`, creating it if necessary.
    pub(crate) fn row_for(&self, group: &RowGroup, fingerprint: u128, now: UnixMillis) -> Option<RowRef> {
        let located = self.locate_or_insert(group, fingerprint, now).ok()?;
        self.rows.row_ref_at(located.slot, fingerprint)
    }

    /// Counts the `hits` that [`CountMode::Reserve`] reserved in `slot`.
    #[inline]
    pub(crate) fn commit_reserved_hits(&self, slot: u32, hits: Hits) -> RowCounts {
        self.rows.slot(slot).commit_reserved_hits(hits)
    }

    /// Releases the `hits` that [`CountMode::Reserve`] reserved in `slot`.
    #[inline]
    pub(crate) fn release_reserved_hits(&self, slot: u32, hits: Hits) {
        self.rows.slot(slot).release_reserved_hits(hits);
    }

    /// Queues the row in `slot` for replication.
    #[inline]
    pub(crate) fn mark_changed(&self, slot: u32) {
        self.rows.mark_changed(slot);
    }

    /// Returns the row of `fingerprint` and its counts or, if it does not exist, its initial counts without tokens.
    pub(crate) fn peek(&self, group: &RowGroup, fingerprint: u128) -> (Option<RowRef>, RowCounts) {
        match self.rows.find_with_counts(fingerprint) {
            Some((row, counts)) => (Some(row), counts),
            None => (None, group.counts_from_evicted_row(fingerprint)),
        }
    }

    /// Records that a request under a bounded rule could not be counted because the table was full.
    pub(crate) fn record_table_full_request(&self) {
        self.table_full_request_count.fetch_add(1, Relaxed);
    }

    /// Returns the group of `rule` and `window`, if it exists.
    pub(crate) fn find_group(&self, rule: RuleId, window: Window) -> Option<Arc<RowGroup>> {
        self.rows.groups().find(rule, window)
    }

    /// Returns the group of `rule` and `window`, creating it if necessary, which also sweeps rows of ended windows. Returns
    /// `None` if the maximum number of groups is reached.
    pub(crate) fn find_or_create_group(
        &self,
        rule: RuleId,
        window: Window,
        claim: GroupCreationCause,
        now: UnixMillis,
    ) -> Option<Arc<RowGroup>> {
        let groups = self.rows.groups();
        if let Some(group) = groups.find(rule, window) {
            return Some(group);
        }
        // A rule change that follows immediately must see that this window has begun.
        self.record_time(now);
        match rule.companion_row_kind() {
            Some(CompanionKind::Ban) => self.ban_length_classes().mark_in_use(window),
            Some(CompanionKind::BucketLevel) => self.level_length_classes().mark_in_use(window),
            Some(CompanionKind::HoldGeneration) => {
                let in_use_until = &self.companion_rows_in_use.hold_generations_until;
                in_use_until.fetch_max(window.end.0, Relaxed);
            }
            _ => {}
        }
        let window = (window, self.window_expires_at(rule, window));
        let group = if claim == GroupCreationCause::PeerRow {
            groups.find_or_insert(rule, window, claim, now)
        } else {
            self.sweep_ended_rows(now.minus(ENDED_WINDOW_SWEEP_DELAY), SLOTS_PER_SWEEP);
            groups.find_or_insert(rule, window, claim, now).or_else(|| {
                // Current windows take priority over ended ones that are retained in case the clock is set back.
                self.rows.retain_ended_windows(None);
                self.sweep_ended_rows(now, u32::MAX);
                groups.purge_all_expired(now);
                groups.find_or_insert(rule, window, claim, now)
            })
        };
        if group.is_none() {
            self.capacity_losses()
                .add_row(CapacityLoss::WindowRejected, rule, window.0);
        }
        group
    }

    /// Returns the live row of `fingerprint` in `group`, creating it if necessary. `now` determines which windows have ended.
    #[inline]
    pub(super) fn locate_or_insert(
        &self,
        group: &RowGroup,
        fingerprint: u128,
        now: UnixMillis,
    ) -> Result<LocatedRow, InsertError> {
        match self.rows.locate(fingerprint) {
            Some((slot, _)) => Ok(LocatedRow { slot, created: false }),
            None => self.insert(group, fingerprint, now),
        }
    }

    #[cold]
    fn insert(
        &self,
        group: &RowGroup,
        fingerprint: u128,
        now: UnixMillis,
    ) -> Result<LocatedRow, InsertError> {
        Ok(match self.rows.insert(group, fingerprint, now)? {
            Insertion::Found(slot) => LocatedRow { slot, created: false },
            Insertion::New(pending) => LocatedRow {
                slot: self.activate_row(pending).slot,
                created: true,
            },
        })
    }

    /// Makes a new row live, with its initial tokens.
    fn activate_row(&self, pending: PendingRow<'_>) -> RowRef {
        let round = self.tokens.share_version();
        let (group, key) = (pending.group, pending.key);
        let share = self.initial_share(group, key);
        let row = pending.activate(share.map(|share| share.hits));
        let Some(share) = share else { return row };
        if !share.is_final {
            self.tokens.record_row_awaiting_share(row, group.window.start);
        }
        // `CounterTable::apply_shares` increments the share version and then reads the rows. This function has published the
        // row and now reads the share version. At least one of the two sees the other's write.
        if self.tokens.share_version() != round {
            let again = self.initial_share(group, key).map_or(0, |share| share.hits);
            self.raise_allowance_and_wake(row, share.hits, again);
        }
        row
    }

    /// Returns the share that a new row starts with; `None` if its window is not in bounded mode.
    fn initial_share(&self, group: &RowGroup, key: KeyHash) -> Option<InitialShare> {
        let policy = self.policies.get(group.rule, group.window)?;
        group.set_local_mode(policy.mode == SyncMode::Local);
        if policy.mode != SyncMode::Bounded {
            return None;
        }
        Some(if self.rows.may_have_tokens(group) {
            self.tokens.initial_share(policy.limit, key, group.window)
        } else {
            InitialShare::EMPTY
        })
    }

    /// Replaces the active schedules with `next`. Only one thread may call this at a time.
    pub(crate) fn set_schedules(&self, next: HashMap<RuleId, PolicySchedule>) {
        let has_refunds = next
            .values()
            .any(|schedule| matches!(schedule.row_role, RowRole::RefundableHits | RowRole::SettledCosts));
        self.companion_rows_in_use.has_refunds.store(has_refunds, Relaxed);
        let has_reports = next.values().any(|schedule| schedule.report_period.is_some());
        self.policies
            .replace_schedules(next.into_iter().collect(), self.last_recorded_time());
        if has_reports {
            // If usage reporting is enabled during a window, the report includes that window.
            self.rows.groups().for_each(|group| {
                if group.rule == RuleId::RESETS || self.is_usage_reported(group.rule) {
                    group.extend_expiry(self.window_expires_at(group.rule, group.window));
                }
            });
        }
    }

    /// Returns whether a current rule has counters with this ID.
    pub(crate) fn has_rule(&self, rule: RuleId) -> bool {
        self.policies.has_schedule_matching(rule, |_| true)
    }

    /// Records the current time. Schedule changes are dated with it, so a caller that audits windows must call this regularly.
    pub(crate) fn record_time(&self, now: UnixMillis) {
        self.last_recorded_time_ms.store(now.0, Relaxed);
    }

    /// Returns the time of the last [`CounterTable::record_time`].
    pub(crate) fn last_recorded_time(&self) -> UnixMillis {
        UnixMillis(self.last_recorded_time_ms.load(Relaxed))
    }

    /// Returns when the rows of `window` expire: at its end or, for sliding windows, at the end of the next one.
    pub(crate) fn window_expires_at(&self, rule: RuleId, window: Window) -> UnixMillis {
        self.policies.window_expires_at(rule, window)
    }

    /// Returns the policy that applied to `window` of `rule`: the highest limit and loosest mode if it changed during the
    /// window. Returns `None` for an unknown rule.
    pub(crate) fn loosest_policy(&self, rule: RuleId, window: Window) -> Option<WindowPolicy> {
        self.policies.loosest_policy(rule, window)
    }

    /// Enables replication of rows in local mode, so that the cluster-wide total is known. Decisions do not use it.
    pub(crate) fn enable_local_mode_audit(&self) {
        self.audits_local_mode.store(true, Relaxed);
    }

    #[inline]
    pub(crate) fn audits_local_mode(&self) -> bool {
        self.audits_local_mode.load(Relaxed)
    }

    /// Returns the maximum number of rows.
    pub(crate) fn capacity(&self) -> u32 {
        self.rows.capacity()
    }

    /// Returns the number of live rows.
    pub(crate) fn live_row_count(&self) -> u32 {
        self.rows.live_count()
    }

    /// Returns the number of token bucket levels that were evicted or rejected.
    pub(crate) fn dropped_level_count(&self) -> u64 {
        self.rows.evicted_level_count() + self.rejected_level_count.load(Relaxed)
    }

    /// Returns the counts of events in which a capacity limit reduced accuracy.
    pub(crate) fn capacity_losses(&self) -> &CapacityLosses {
        self.rows.capacity_losses()
    }

    /// Returns the busiest of the rows that were removed since the last call.
    pub(crate) fn take_busiest_removed_rows(&self) -> BusiestWindows {
        self.rows.removed.take()
    }

    /// Scans the table for the busiest rows of `rule`.
    pub(crate) fn busiest_live_rows(&self, rule: RuleId) -> BusiestWindows {
        let mut windows = BusiestWindows::new();
        self.rows.visit_slot_range(0, u32::MAX, |row| {
            if let Some(row) = self.rows.read(row).filter(|row| row.group.rule == rule) {
                let hits = ClientHits::new(&row.group, row.key, row.counts);
                windows.entry((rule, row.group.window)).or_default().add(hits);
            }
        });
        windows
    }

    /// Returns the table's totals for metrics.
    pub(crate) fn stats(&self) -> CounterStats {
        CounterStats {
            live: self.live_row_count(),
            groups: self.rows.groups().len(),
            evicted: self.rows.evicted_count(),
            refused: self.capacity_losses().total(CapacityLoss::CounterRejected),
            overflowed: self.table_full_request_count.load(Relaxed),
        }
    }
}
