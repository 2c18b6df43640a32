//! The check of one charge against one window. A decision consists of one or more of these.

use smallvec::SmallVec;
use weir_rules::{KeyHash, Limit, OverflowPolicy, RowKey, SyncMode, UnixMillis, Window};

use super::decision::{Charge, WindowState};
use super::rules::window::CompiledWindow;
use crate::clients::ClientId;
use crate::counters::Counters;
use crate::lease::window::participants::LeaseScope;
use crate::table::capacity_loss::CapacityLoss;
use crate::table::sliding::{self, AdjacentWindowUsage, WindowUsage};
use crate::table::storage::slot::{AdmitResult, CountMode, LOCAL_COUNT_MAX, RowAdmitRequest, RowCounts};
use crate::table::{InsertError, RowRef};

/// The maximum number of retries when a check finds its row group closed, which happens if the check's timestamp is out of
/// date. After the last retry, the decision starts over.
const CLOSED_GROUP_RETRIES_MAX: u32 = 16;

/// The check of one charge against one window.
#[derive(Clone, Copy)]
pub(crate) struct WindowCheck<'a> {
    pub(crate) entry: &'a CompiledWindow,
    pub(crate) charge: &'a Charge,
    /// The lease scope, which says whether leases apply.
    pub(crate) scope: LeaseScope,
}

/// The limit and the mode that apply to one key in one window.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quota {
    pub(crate) limit: u64,
    pub(crate) mode: SyncMode,
    /// The highest count allowed in this window: the limit, plus refunded hits, minus the hits that still count from the
    /// previous window.
    pub(crate) count_max: u64,
}

/// Whether a quota is computed only to read a window, or to count in it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QuotaPurpose {
    ReadOnly,
    CountHits,
}

pub(crate) type WindowChecks<'a> = SmallVec<[WindowCheck<'a>; 8]>;
/// The reservation of each check, in order.
pub(crate) type ReservedHits = SmallVec<[ReservedSlot; 8]>;

/// The reserved hits of one check.
pub(crate) struct ReservedSlot {
    /// The row's slot in the counter table; `None` if the hits are admitted without being counted.
    pub(crate) slot: Option<u32>,
    pub(crate) window: Window,
    pub(crate) quota: Quota,
}

pub(crate) enum CheckResult {
    Counted {
        slot: u32,
        counts: RowCounts,
        window: Window,
        /// The quota under which the hits were taken.
        quota: Quota,
        created: bool,
    },
    /// The counter table is full, and the [`OverflowPolicy`] policy admits the request without counting it.
    AdmittedUncounted {
        window: Window,
        quota: Quota,
    },
    Rejected {
        window: Window,
        quota: Quota,
        created: bool,
        /// Whether the limit is known to be reached. Otherwise the row has no tokens, the lease is used up, or the counter
        /// table is full.
        is_limit_reached: bool,
    },
    Contended,
}

/// The reason why a reservation failed, with the index of the check that failed.
#[derive(Clone, Copy)]
pub(crate) enum ReserveFailure {
    WindowFull(usize),
    Contended(usize),
}

impl CheckResult {
    /// Sets the result's row creation flag if `before` is true, which means that an earlier attempt created the row.
    fn merge_created(mut self, before: bool) -> Self {
        if let Self::Counted { created, .. } | Self::Rejected { created, .. } = &mut self {
            *created |= before;
        }
        self
    }
}

impl WindowCheck<'_> {
    /// Prefetches the memory that [`WindowCheck::try_take`] reads first.
    #[inline]
    pub(crate) fn prefetch(&self, counters: &Counters, now: UnixMillis) {
        if let Some((_, salt)) = self.entry.cached_window_at(now) {
            // This is only a hint: a client that was reset has another row.
            counters.prefetch(self.charge.key.0 ^ salt);
        }
    }

    /// Tries to count or reserve the hits in the window. If this replica has no share and lacks tokens, the check is repeated
    /// in the fallback mode, if one is configured.
    #[inline(always)]
    pub(crate) fn try_take(&self, counters: &Counters, taking: CountMode, now: UnixMillis) -> CheckResult {
        let result = self.try_count_in_mode(counters, taking, now, None);
        match result {
            CheckResult::Rejected {
                quota,
                window,
                created,
                ..
            } if quota.mode == SyncMode::Bounded => match self.fallback_mode(counters, window) {
                Some(mode) => self
                    .try_count_without_tokens(counters, taking, now, mode)
                    .merge_created(created),
                None => result,
            },
            _ => result,
        }
    }

    /// Tries to count or reserve the hits of a bounded window in another `mode`.
    #[cold]
    fn try_count_without_tokens(
        &self,
        counters: &Counters,
        taking: CountMode,
        now: UnixMillis,
        mode: SyncMode,
    ) -> CheckResult {
        // Rows of a bounded window have no leases.
        let scope = LeaseScope::FREE;
        Self { scope, ..*self }.try_count_in_mode(counters, taking, now, Some(mode))
    }

    /// Tries to count or reserve the hits, in `mode` if given and otherwise in the window's own mode.
    #[inline(always)]
    fn try_count_in_mode(
        &self,
        counters: &Counters,
        taking: CountMode,
        now: UnixMillis,
        mode: Option<SyncMode>,
    ) -> CheckResult {
        if let Some((window, salt)) = self.entry.cached_window_at(now) {
            let quota = self.quota_for(QuotaPurpose::CountHits, counters, window, mode, now);
            let request = self.row_lookup_request(counters, (window, salt), quota);
            if let Some((slot, offer)) = counters.admit_existing(&request, taking) {
                return self.to_result(slot, offer, (window, quota), false);
            }
        }
        self.try_count_in_new_row(counters, taking, now, mode)
    }

    /// The slow path of [`WindowCheck::try_count_in_mode`], which creates the row and its group if necessary.
    #[cold]
    fn try_count_in_new_row(
        &self,
        counters: &Counters,
        taking: CountMode,
        now: UnixMillis,
        mode: Option<SyncMode>,
    ) -> CheckResult {
        for _ in 0..CLOSED_GROUP_RETRIES_MAX {
            let group = self.entry.row_group_at(counters, now);
            let Some(group) = group.as_ref() else {
                return self.decide_on_table_overflow(counters, self.entry.period.window_at(now), mode, now);
            };
            let quota = self.quota_for(QuotaPurpose::CountHits, counters, group.window, mode, now);
            let request = self.row_lookup_request(counters, (group.window, group.fingerprint_salt()), quota);
            return match counters.admit(group, &request, taking, now) {
                Ok((row, offer)) => self.to_result(row.slot, offer, (group.window, quota), row.created),
                // A group is closed only after its window has ended, so `now` is out of date. `row_group_at` looks the group
                // up again.
                Err(InsertError::GroupClosed) => continue,
                Err(InsertError::Full) => self.decide_on_table_overflow(counters, group.window, mode, now),
            };
        }
        CheckResult::Contended
    }

    fn decide_on_table_overflow(
        &self,
        counters: &Counters,
        window: Window,
        mode: Option<SyncMode>,
        now: UnixMillis,
    ) -> CheckResult {
        let quota = self.quota(counters, window, mode, now);
        let rejected = CheckResult::Rejected {
            window,
            quota,
            created: false,
            is_limit_reached: false,
        };
        if quota.mode != SyncMode::Bounded {
            return rejected;
        }
        counters.record_table_full_request();
        match self.entry.on_failure.overflow {
            OverflowPolicy::Deny => rejected,
            OverflowPolicy::Allow => CheckResult::AdmittedUncounted { window, quota },
        }
    }

    /// Returns the mode that replaces bounded mode in `window`, if this replica has no share of it.
    #[cold]
    pub(crate) fn fallback_mode(&self, counters: &Counters, window: Window) -> Option<SyncMode> {
        let mode = self.entry.on_failure.no_share_policy.fallback();
        mode.filter(|_| !counters.has_share(window.start))
    }

    #[inline]
    pub(crate) fn quota(
        &self,
        counters: &Counters,
        window: Window,
        mode: Option<SyncMode>,
        now: UnixMillis,
    ) -> Quota {
        self.quota_for(QuotaPurpose::ReadOnly, counters, window, mode, now)
    }

    #[inline]
    fn quota_for(
        &self,
        access: QuotaPurpose,
        counters: &Counters,
        window: Window,
        mode: Option<SyncMode>,
        now: UnixMillis,
    ) -> Quota {
        let policy = self.entry.schedule.policy_at(window.start);
        let mode = mode.unwrap_or(policy.mode);
        let quota = Quota {
            limit: policy.limit,
            mode,
            count_max: policy.limit,
        };
        if self.entry.can_quota_differ_from_limit {
            self.quota_of_key(quota, access, counters, window, now)
        } else {
            quota
        }
    }

    /// Applies the key's own limit, its refunds and the previous window to the rule's `quota`.
    #[inline(never)]
    fn quota_of_key(
        &self,
        mut quota: Quota,
        access: QuotaPurpose,
        counters: &Counters,
        window: Window,
        now: UnixMillis,
    ) -> Quota {
        let row = self.entry.has_refunds.then(|| self.row_key(counters, window));
        if self.entry.has_per_key_limits {
            quota.limit = self.client_limit(quota, counters, now).unwrap_or(quota.limit);
            if access == QuotaPurpose::CountHits {
                counters.record_variable_limit(&self.row_key(counters, window), quota.limit, now);
            }
        } else if !self.entry.has_holds {
            let per_request = row.and_then(|row| counters.per_request_limit(&row));
            quota.limit = per_request.unwrap_or(quota.limit);
        }
        let carried = self.carried_hits(quota, counters, window, now);
        let available = quota.limit.saturating_sub(carried);
        quota.count_max = row.map_or(available, |row| counters.gross_hits_max(&row, available));
        if let Some(row) = row.filter(|_| quota.count_max == LOCAL_COUNT_MAX) {
            quota.count_max = self.count_max_when_saturated(counters, &row, available, now);
        }
        quota
    }

    /// Returns the client's runtime limit, if any. Returns `None` in bounded mode, where tokens are already allocated according
    /// to the rule's limit.
    fn client_limit(&self, quota: Quota, counters: &Counters, now: UnixMillis) -> Option<u64> {
        let family = self.entry.override_family;
        let family = family.filter(|_| quota.mode != SyncMode::Bounded)?;
        let (store, client) = (counters.client_store(), ClientId::new(family, self.charge.key));
        store.window_limit(client, self.entry.period, now)
    }

    /// Returns the highest allowed count of `row` once its limit plus its refunds reaches the counter's maximum value. If the
    /// window has holds, first tries to continue them in a new row.
    #[cold]
    fn count_max_when_saturated(
        &self,
        counters: &Counters,
        row: &RowKey,
        available: u64,
        now: UnixMillis,
    ) -> u64 {
        if self.entry.has_holds
            && available <= Limit::MAX
            && counters.end_hold_generation(row, self.main_row_key_hash(counters, row.window), now)
        {
            return counters.gross_hits_max(&self.row_key(counters, row.window), available);
        }
        if counters.counts_of(row).total() + u64::from(self.charge.hits.get()) > LOCAL_COUNT_MAX {
            counters.capacity_losses().add(CapacityLoss::CountSaturated, 1);
        }
        LOCAL_COUNT_MAX
    }

    /// Returns the hits of the previous window that still count at `now`.
    pub(crate) fn carried_hits(
        &self,
        quota: Quota,
        counters: &Counters,
        window: Window,
        now: UnixMillis,
    ) -> u64 {
        if !self.entry.is_sliding {
            return 0;
        }
        let request = sliding::SlidingRequest {
            limit: quota.limit,
            cost: self.charge.hits.get().into(),
        };
        let previous = self.previous_usage(counters, window, quota.mode);
        sliding::carryover_hits(previous, request, window, now)
    }

    /// Returns the row that the charge counts in during `window`.
    pub(crate) fn row_key(&self, counters: &Counters, window: Window) -> RowKey {
        RowKey {
            rule: self.entry.admission_row_id(),
            window,
            key: self.key(counters, window),
        }
    }

    #[inline]
    fn row_lookup_request(
        &self,
        counters: &Counters,
        (window, salt): (Window, u128),
        quota: Quota,
    ) -> RowAdmitRequest {
        RowAdmitRequest {
            fingerprint: self.key(counters, window).0 ^ salt,
            hits: self.charge.hits,
            limit: quota.count_max,
            mode: quota.mode,
            lease_scope: self.scope,
        }
    }

    /// Returns the client's known usage in the window before `window`; zero if the client was reset in this one.
    #[inline(never)]
    pub(crate) fn previous_usage(&self, counters: &Counters, window: Window, mode: SyncMode) -> WindowUsage {
        let entry = self.entry;
        if counters.reset_count(entry.id, window, self.charge.key) > 0 {
            return WindowUsage::default();
        }
        let key = self.main_row_key_hash(counters, entry.period.window_before(window));
        entry.previous_window(counters, window, key, mode)
    }

    /// Records the time of a hit that was counted in `slot`, if the window slides or has holds.
    #[inline]
    pub(crate) fn record_hit_time(&self, counters: &Counters, slot: u32, window: Window, now: UnixMillis) {
        if self.entry.can_quota_differ_from_limit {
            counters.record_last_hit_time(slot, window, now);
        }
    }

    /// Returns the row that the charge counts in at `now`, creating it if necessary.
    pub(crate) fn find_or_insert_row(&self, counters: &Counters, now: UnixMillis) -> Option<RowRef> {
        let group = self.entry.row_group_at(counters, now);
        let group = group.as_ref()?;
        if self.entry.has_per_key_limits {
            // The gossip thread reads the client's limit from the row.
            self.quota_for(QuotaPurpose::CountHits, counters, group.window, None, now);
        }
        counters.row_for(group, group.fingerprint(self.key(counters, group.window)), now)
    }

    /// Returns the key of the row that the charge counts in during `window`.
    #[inline]
    pub(crate) fn key(&self, counters: &Counters, window: Window) -> KeyHash {
        let key = self.main_row_key_hash(counters, window);
        if !self.entry.has_holds {
            return key;
        }
        let rule = self.entry.admission_row_id();
        counters.xor_current_hold_generation(&RowKey { rule, window, key })
    }

    /// Returns the key of the limit's own row in `window`.
    #[inline]
    pub(crate) fn main_row_key_hash(&self, counters: &Counters, window: Window) -> KeyHash {
        counters.key_after_resets(self.entry.id, window, self.charge.key)
    }

    #[inline]
    pub(crate) fn state(&self, window: Window, limit: u64, remaining: u64, now: UnixMillis) -> WindowState {
        WindowState {
            rule: self.charge.rule,
            period: self.entry.period,
            window,
            limit,
            remaining,
            reset_seconds: seconds_until(window.end, now),
        }
    }

    /// Like [`WindowCheck::state`], for a window in which hits were counted. An exhausted sliding window resets when the next
    /// request fits, which can be before or after its end.
    #[inline]
    pub(crate) fn counted_state(
        &self,
        counters: &Counters,
        window: Window,
        quota: Quota,
        remaining: u64,
        now: UnixMillis,
    ) -> WindowState {
        let mut state = self.state(window, quota.limit, remaining, now);
        if remaining == 0 && self.entry.is_sliding {
            state.reset_seconds = seconds_until(self.next_request_fits_at(counters, window, quota), now);
        }
        state
    }

    #[cold]
    fn next_request_fits_at(&self, counters: &Counters, window: Window, quota: Quota) -> UnixMillis {
        let key = self.row_key(counters, window);
        let total = counters.counts_of(&key).total_in(quota.mode);
        self.sliding_fits_at(counters, window, quota, counters.find(&key), total)
    }

    /// Returns when the charge fits a sliding `window` whose `row` has counted `total` hits, if no others are counted until then.
    pub(crate) fn sliding_fits_at(
        &self,
        counters: &Counters,
        window: Window,
        quota: Quota,
        row: Option<RowRef>,
        total: u64,
    ) -> UnixMillis {
        let counted = AdjacentWindowUsage {
            previous: self.previous_usage(counters, window, quota.mode),
            current: WindowUsage {
                hits: counters.net_hits(&self.row_key(counters, window), total),
                last_hit_offset_ms: row.map_or(0, |row| counters.last_hit_offset_ms(row, window)),
            },
        };
        let next = self.entry.period.window_at(window.end);
        sliding::fits_at(quota.limit, self.charge.hits.get().into(), counted, window, next)
    }

    /// Returns the state to report for an uncounted request, as if it were the only one in the window.
    pub(crate) fn uncounted_state(&self, window: Window, quota: Quota, now: UnixMillis) -> WindowState {
        let available = quota.count_max.min(quota.limit);
        let remaining = available.saturating_sub(self.charge.hits.get().into());
        self.state(window, quota.limit, remaining, now)
    }

    /// Returns whether the charge on top of the known `counts` would exceed the limit.
    #[inline]
    pub(crate) fn exceeds_limit(&self, counts: RowCounts, quota: Quota) -> bool {
        counts.total().saturating_add(self.charge.hits.get().into()) > quota.count_max
    }

    #[inline]
    fn to_result(
        self,
        slot: u32,
        offer: AdmitResult,
        (window, quota): (Window, Quota),
        created: bool,
    ) -> CheckResult {
        match offer {
            AdmitResult::Admitted(counts) => CheckResult::Counted {
                slot,
                counts,
                window,
                quota,
                created,
            },
            AdmitResult::Rejected(counts) => CheckResult::Rejected {
                window,
                quota,
                created,
                is_limit_reached: quota.mode != SyncMode::Bounded || self.exceeds_limit(counts, quota),
            },
            AdmitResult::NeedsLease => CheckResult::Rejected {
                window,
                quota,
                created,
                is_limit_reached: false,
            },
            AdmitResult::BlockedByReservations | AdmitResult::RowRemoved => CheckResult::Contended,
        }
    }
}

impl Quota {
    /// Returns the hits that remain after `counts`.
    #[inline]
    pub(crate) fn remaining(self, counts: RowCounts) -> u64 {
        self.count_max.saturating_sub(counts.total())
    }

    /// Returns the part of `counts` that the limit applies to in this mode.
    pub(crate) fn effective_counts(self, counts: RowCounts) -> RowCounts {
        match self.mode {
            SyncMode::Local => RowCounts { peers: 0, ..counts },
            SyncMode::Gossip => counts.with_arbiter_total(),
            SyncMode::Bounded => counts,
        }
    }
}

/// Returns the seconds from `now` until `then`, rounded up, and at least 1.
#[inline]
pub(crate) fn seconds_until(then: UnixMillis, now: UnixMillis) -> u64 {
    then.0.saturating_sub(now.0).div_ceil(1000).max(1)
}
