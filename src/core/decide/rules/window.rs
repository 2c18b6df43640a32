//! One window limit of a rule as a decision reads it, with a cache of its current group of rows.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, fence};

use arc_swap::{ArcSwapOption, Guard};
use weir_rules::{CompanionKind, KeyHash, Period, RuleId, SyncMode, UnixMillis, Window};

use crate::decide::fail_policy::FailureModes;
use crate::table::CounterTable;
use crate::table::schedule::PolicySchedule;
use crate::table::sliding::WindowUsage;
use crate::table::storage::group::{GroupCreationCause, RowGroup};

/// One window of one rule.
pub(crate) struct CompiledWindow {
    pub(crate) id: RuleId,
    pub(crate) period: Period,
    pub(crate) schedule: PolicySchedule,
    /// Whether the window slides, so that the previous window still counts.
    pub(crate) is_sliding: bool,
    /// Whether requests hold hits in this window until their responses are known.
    pub(crate) has_holds: bool,
    /// Whether hits can be refunded.
    pub(crate) has_refunds: bool,
    /// Whether the quota of a key can differ from the limit: `is_sliding`, `has_refunds` or `has_per_key_limits` is set.
    pub(crate) can_quota_differ_from_limit: bool,
    /// Whether keys can have different limits, by tier or by runtime change.
    pub(crate) has_per_key_limits: bool,
    /// The rule's family ID, if clients can have runtime limits.
    pub(crate) override_family: Option<RuleId>,
    /// Whether this is a tier's window that counts in the rows of its parent rule.
    pub(super) uses_parent_rule_rows: bool,
    pub(crate) on_failure: FailureModes,
    /// The row group of the current window, cached to avoid calendar and registry lookups.
    pub(super) current_row_group: ArcSwapOption<RowGroup>,
    /// The cached interval and hash salt of the current row group. A decision for an existing row needs nothing else from the
    /// group.
    pub(super) cached_window: CachedWindow,
    /// The row group of the previous window, cached for sliding windows.
    pub(super) previous_window: ArcSwapOption<RowGroup>,
}

impl CompiledWindow {
    /// Returns a fixed window without refunds.
    pub(crate) fn new(id: RuleId, period: Period, schedule: PolicySchedule) -> Self {
        Self {
            id,
            period,
            schedule,
            is_sliding: false,
            has_holds: false,
            has_refunds: false,
            can_quota_differ_from_limit: false,
            has_per_key_limits: false,
            override_family: None,
            uses_parent_rule_rows: false,
            on_failure: FailureModes::default(),
            current_row_group: ArcSwapOption::empty(),
            cached_window: CachedWindow::default(),
            previous_window: ArcSwapOption::empty(),
        }
    }

    /// Returns whether the window that contains `now` is [suspended](PolicySchedule::is_suspended).
    pub(crate) fn is_suspended_at(&self, now: UnixMillis) -> bool {
        self.schedule.is_suspended(self.period.window_at(now).start)
    }

    /// Returns the ID of the rows that requests count in when they are admitted.
    pub(crate) fn admission_row_id(&self) -> RuleId {
        if self.has_holds {
            self.id.companion(CompanionKind::HeldHits)
        } else {
            self.id
        }
    }

    /// Returns the row group of the window that contains `now`; `None` if the maximum number of groups is reached.
    #[inline]
    pub(crate) fn row_group_at(
        &self,
        counters: &CounterTable,
        now: UnixMillis,
    ) -> Guard<Option<Arc<RowGroup>>> {
        let current = self.current_row_group.load();
        match &*current {
            Some(group) if group.window.contains(now) && !group.is_closed() => current,
            _ => Guard::from_inner(self.advance_row_group(counters, now)),
        }
    }

    #[cold]
    fn advance_row_group(&self, counters: &CounterTable, now: UnixMillis) -> Option<Arc<RowGroup>> {
        let group = counters.find_or_create_group(
            self.admission_row_id(),
            self.period.window_at(now),
            GroupCreationCause::LocalRequest,
            now,
        );
        self.current_row_group.store(group.clone());
        if let Some(group) = &group {
            self.cached_window.store(group.window, group.fingerprint_salt());
        }
        group
    }

    /// Returns the known count of `key` in the window before `window`.
    pub(crate) fn previous_window(
        &self,
        counters: &CounterTable,
        window: Window,
        key: KeyHash,
        mode: SyncMode,
    ) -> WindowUsage {
        let known = self.previous_window.load();
        if let Some(group) = &*known
            && group.window.end == window.start
            && !group.is_closed()
        {
            return counters.window_usage(group, key, mode);
        }
        // Look the group up again, because hits reported by peers may have created it recently.
        let Some(group) = counters.find_group(self.id, self.period.window_before(window)) else {
            return WindowUsage::default();
        };
        let counted = counters.window_usage(&group, key, mode);
        self.previous_window.store(Some(group));
        counted
    }

    /// Returns the window that contains `now` and the salt of its group, if they are cached.
    #[inline]
    pub(crate) fn cached_window_at(&self, now: UnixMillis) -> Option<(Window, u128)> {
        let cached = self.cached_window.load();
        cached.filter(|(window, _)| window.contains(now))
    }
}

/// A window and its hash salt behind a sequence lock, so that readers never write to shared memory. On contention, readers and
/// writers give up instead of waiting. `version` is odd during a write.
#[derive(Default)]
pub(super) struct CachedWindow {
    version: AtomicU64,
    start: AtomicU64,
    end: AtomicU64,
    salt_low: AtomicU64,
    salt_high: AtomicU64,
}

impl CachedWindow {
    #[inline]
    fn load(&self) -> Option<(Window, u128)> {
        let version = self.version.load(Acquire);
        let start = UnixMillis(self.start.load(Relaxed));
        let end = UnixMillis(self.end.load(Relaxed));
        let low = u128::from(self.salt_low.load(Relaxed));
        let salt = u128::from(self.salt_high.load(Relaxed)) << 64 | low;
        // If a word is from a later write, the writer's Release fence makes its odd version visible too.
        fence(Acquire);
        let is_consistent = version.is_multiple_of(2) && self.version.load(Relaxed) == version;
        is_consistent.then_some((Window { start, end }, salt))
    }

    #[expect(clippy::cast_possible_truncation, reason = "the two halves")]
    fn store(&self, window: Window, salt: u128) {
        let version = self.version.load(Relaxed);
        let is_unlocked = version.is_multiple_of(2);
        let try_lock = || {
            self.version
                .compare_exchange(version, version + 1, Acquire, Relaxed)
        };
        if !is_unlocked || try_lock().is_err() {
            return;
        }
        fence(Release);
        self.start.store(window.start.0, Relaxed);
        self.end.store(window.end.0, Relaxed);
        self.salt_low.store(salt as u64, Relaxed);
        self.salt_high.store((salt >> 64) as u64, Relaxed);
        self.version.store(version + 2, Release);
    }
}
