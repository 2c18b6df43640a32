//! Builds the decision for a denied request: the window that denied it and why, the remaining hits of the other windows, the
//! time at which it fits again, and the rows that only lack tokens.

use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{SyncMode, UnixMillis, Window};

use super::decision::{Decision, DenialReason, Outcome, SyncAction, WindowState};
use super::window_check::{Quota, ReserveFailure, WindowCheck, seconds_until};
use crate::counters::Counters;
use crate::table::RowRef;
use crate::table::storage::slot::RowCounts;
use crate::table::tokens::TokenShortfall;

/// The `Retry-After` for a request that was denied although the limit is not reached. This happens when requests in flight hold
/// the remaining hits, or other nodes hold the tokens.
const TRANSIENT_RETRY_AFTER: Duration = Duration::from_secs(1);

/// Whether a request fits one window.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FitResult {
    Fits,
    /// The request lacks only tokens or a lease.
    NeedsGrant(TokenShortfall),
    Denied(DenialReason),
}

/// The window that denies a request for the longest time.
struct DenyingWindow {
    index: usize,
    until: UnixMillis,
    reason: DenialReason,
}

/// Builds the decision for a denied request. The window in `stop` and all other full windows report zero remaining hits; the
/// rest report their unused hits.
#[cold]
pub(crate) fn build_denial(
    checks: &[WindowCheck<'_>],
    counters: &Counters,
    stop: ReserveFailure,
    created: bool,
    now: UnixMillis,
) -> Decision {
    let (ReserveFailure::WindowFull(stopped) | ReserveFailure::Contended(stopped)) = stop;
    let mut denier = DenyingWindow {
        index: stopped,
        until: UnixMillis(0),
        reason: DenialReason::Limit,
    };
    let mut windows: SmallVec<[WindowState; 4]> = SmallVec::new();
    let mut shortfall = SmallVec::new();
    let mut tokens_help = true;
    let mut unleased = None;
    for (index, check) in checks.iter().enumerate() {
        let view = WindowView::read(check, counters, now);
        let mut state = view.state(now);
        let reason = match view.check_request_fits(counters, (index == stopped).then_some(stop)) {
            FitResult::Fits => None,
            FitResult::NeedsGrant(row) if view.is_leased => {
                shortfall.push(row);
                let reason = view.reason_when_full(counters);
                unleased = Some((view.fits_at(counters, reason, now), reason));
                None
            }
            FitResult::NeedsGrant(row) => {
                shortfall.push(row);
                Some(view.reason_without_tokens(counters))
            }
            FitResult::Denied(reason) => {
                tokens_help = false;
                // Tokens that no node can grant count as used. Without a share, that may be all of them.
                let is_unknown = reason == DenialReason::Limit
                    && view.quota.mode == SyncMode::Bounded
                    && !counters.has_share(view.window.start)
                    && view.fits_admitted_hits(counters);
                Some(if is_unknown { DenialReason::NoShare } else { reason })
            }
        };
        if let Some(reason) = reason {
            let until = view.fits_at(counters, reason, now);
            (state.remaining, state.reset_seconds) = (0, seconds_until(until, now));
            if denier.until < until {
                denier = DenyingWindow { index, until, reason };
            }
        }
        windows.push(state);
    }
    // A window that lacks only a lease is not full. It is reported only if no other window denies the request.
    if let Some((until, reason)) = unleased.filter(|_| denier.until == UnixMillis(0)) {
        denier.reason = reason;
        (windows[stopped].remaining, windows[stopped].reset_seconds) = (0, seconds_until(until, now));
    }
    if !tokens_help {
        shortfall.clear();
    } else if checks.len() > 1 && !shortfall.is_empty() {
        add_leased_rows_to_shortfall(checks, counters, now, &mut shortfall);
    }
    Decision {
        outcome: Outcome::Denied { window: denier.index },
        windows,
        due: SyncAction::No,
        created,
        short: shortfall,
        reason: denier.reason,
    }
}

/// Adds the request's other gossip mode rows to the list of rows that it waits for, so that one round trip obtains all its
/// leases.
fn add_leased_rows_to_shortfall(
    checks: &[WindowCheck<'_>],
    counters: &Counters,
    now: UnixMillis,
    shortfall: &mut SmallVec<[TokenShortfall; 1]>,
) {
    let is_leased = |check: &&WindowCheck<'_>| {
        let start = check.entry.period.window_at(now).start;
        !check.scope.is_free() && check.entry.schedule.policy_at(start).mode == SyncMode::Gossip
    };
    for check in checks.iter().filter(is_leased) {
        if let Some(row) = check.find_or_insert_row(counters, now)
            && shortfall.iter().all(|shortfall| shortfall.row != row)
        {
            let hits = check.charge.hits.get().into();
            shortfall.push(TokenShortfall { row, hits });
        }
    }
    // The order must not depend on which row was short, so that a request keeps its position in the queues.
    shortfall.sort_unstable_by_key(|shortfall| shortfall.row);
}

/// Returns the state of the window of `check`, and the denial reason if its hits do not fit. Counts nothing.
pub(crate) fn peek_window(
    check: &WindowCheck<'_>,
    counters: &Counters,
    now: UnixMillis,
) -> (WindowState, Option<DenialReason>) {
    let view = WindowView::read(check, counters, now);
    let is_full = check.exceeds_limit(view.counts, view.quota);
    let reason = is_full.then(|| view.reason_when_full(counters));
    let mut state = view.state(now);
    if let Some(reason) = reason {
        let until = view.fits_at(counters, reason, now);
        (state.remaining, state.reset_seconds) = (0, seconds_until(until, now));
    }
    (state, reason)
}

/// Returns the state of the window of `check` as it is now, if the window is bounded.
pub(crate) fn bounded_window_state(
    check: &WindowCheck<'_>,
    counters: &Counters,
    now: UnixMillis,
) -> Option<WindowState> {
    let view = WindowView::read(check, counters, now);
    (view.quota.mode == SyncMode::Bounded).then(|| view.state(now))
}

/// Returns the row of `check` with the unused hits of its lease, if leases apply to it.
pub(crate) fn unused_lease_hits(
    check: &WindowCheck<'_>,
    counters: &Counters,
    now: UnixMillis,
) -> Option<(TokenShortfall, u64)> {
    let row = check.find_or_insert_row(counters, now)?;
    WindowView::read(check, counters, now).unused_lease_hits(row)
}

/// If final hits (not holds) fill the window of `check`, returns when the window has room again.
pub(crate) fn fits_at(check: &WindowCheck<'_>, counters: &Counters, now: UnixMillis) -> Option<UnixMillis> {
    let view = WindowView::read(check, counters, now);
    let is_full = check.exceeds_limit(view.counts, view.quota)
        && view.reason_when_full(counters) == DenialReason::Limit;
    is_full.then(|| view.fits_at(counters, DenialReason::Limit, now))
}

/// A read-only snapshot of one window for one charge.
struct WindowView<'a> {
    check: &'a WindowCheck<'a>,
    window: Window,
    quota: Quota,
    row: Option<RowRef>,
    /// Whether leases apply to the window.
    is_leased: bool,
    counts: RowCounts,
    now: UnixMillis,
}

impl<'a> WindowView<'a> {
    fn read(check: &'a WindowCheck<'a>, counters: &Counters, now: UnixMillis) -> Self {
        let group = check.entry.row_group_at(counters, now);
        let (window, row, counts) = match group.as_ref() {
            None => (check.entry.period.window_at(now), None, RowCounts::default()),
            Some(group) => {
                let key = check.key(counters, group.window);
                let (row, counts) = counters.peek(group, group.fingerprint(key));
                (group.window, row, counts)
            }
        };
        let mut quota = check.quota(counters, window, None, now);
        let is_leased = quota.mode == SyncMode::Gossip && !check.scope.is_free();
        if quota.mode == SyncMode::Bounded {
            quota.mode = check.fallback_mode(counters, window).unwrap_or(quota.mode);
        }
        Self {
            check,
            window,
            quota,
            row,
            is_leased,
            counts: quota.effective_counts(counts),
            now,
        }
    }

    fn unused_lease_hits(&self, row: RowRef) -> Option<(TokenShortfall, u64)> {
        let nodes = self.check.scope.node_count();
        let ceiling = self.counts.lease_ceiling(self.quota.count_max, nodes);
        let hits = self.check.charge.hits.get().into();
        let unused_hits = ceiling.saturating_sub(self.counts.own);
        let shortfall = TokenShortfall { row, hits };
        self.is_leased.then_some((shortfall, unused_hits))
    }

    /// Returns the state of the window for a request that it does not deny.
    fn state(&self, now: UnixMillis) -> WindowState {
        let remaining = self.quota.remaining(self.counts);
        self.check.state(self.window, self.quota.limit, remaining, now)
    }

    /// Returns whether the request fits this window. `stop` is the failure that this window caused earlier in the decision, if
    /// any. That failure stands even if tokens have arrived since; the next decision can use them.
    fn check_request_fits(&self, counters: &Counters, stop: Option<ReserveFailure>) -> FitResult {
        if self.check.exceeds_limit(self.counts, self.quota) {
            return FitResult::Denied(self.reason_when_full(counters));
        }
        let hits = u64::from(self.check.charge.hits.get());
        let was_rejected = matches!(stop, Some(ReserveFailure::WindowFull(_)));
        match (self.row, stop) {
            (Some(row), _)
                if self.quota.mode == SyncMode::Bounded
                    && (hits > self.counts.remaining_tokens() || was_rejected) =>
            {
                FitResult::NeedsGrant(TokenShortfall { row, hits })
            }
            // The limit has room, but the lease has none.
            (Some(row), _) if was_rejected && self.is_leased => {
                FitResult::NeedsGrant(TokenShortfall { row, hits })
            }
            (None, Some(ReserveFailure::WindowFull(_))) => FitResult::Denied(DenialReason::Overflow),
            (_, Some(ReserveFailure::Contended(_))) => FitResult::Denied(DenialReason::InFlight),
            // The window was full during the decision, and its counts have changed since.
            (Some(_), Some(ReserveFailure::WindowFull(_))) => {
                FitResult::Denied(self.reason_when_full(counters))
            }
            (_, None) => FitResult::Fits,
        }
    }

    /// Returns why a full window denies: because of settled hits, or of holds that may still be refunded.
    fn reason_when_full(&self, counters: &Counters) -> DenialReason {
        if self.waits_for_earlier_holds(counters) {
            return DenialReason::InFlight;
        }
        if !self.check.entry.has_holds {
            return DenialReason::Limit;
        }
        let key = self.check.row_key(counters, self.window);
        let hits = u64::from(self.check.charge.hits.get());
        if counters.refunded_hits(&key) + hits <= self.quota.count_max {
            DenialReason::InFlight
        } else {
            DenialReason::Limit
        }
    }

    /// Returns whether holds from the previous generation of the hold row block the request. That is the case if such holds
    /// exist, and the request would fit if all outstanding holds were refunded.
    fn waits_for_earlier_holds(&self, counters: &Counters) -> bool {
        let check = self.check;
        if !check.entry.has_holds {
            return false;
        }
        let row = check.row_key(counters, self.window);
        let earlier = counters.previous_generation_holds(&row);
        let carried = check.carried_hits(self.quota, counters, self.window, self.now);
        let spent = counters.settled_hits(&row).saturating_sub(earlier) + carried;
        earlier > 0 && spent + u64::from(check.charge.hits.get()) <= self.quota.limit
    }

    /// Returns whether a bounded row is full only because of missing tokens: its admitted hits leave room for the request.
    fn fits_admitted_hits(&self, counters: &Counters) -> bool {
        let admitted = self
            .row
            .and_then(|row| counters.allowance_shortfalls().admitted_hits(row));
        let admitted = admitted.unwrap_or(self.counts.total());
        admitted.saturating_add(self.check.charge.hits.get().into()) <= self.quota.limit
    }

    fn reason_without_tokens(&self, counters: &Counters) -> DenialReason {
        let has_share = counters.has_share(self.window.start);
        if has_share || self.check.entry.on_failure.no_share_policy.fallback().is_some() {
            DenialReason::NoRights
        } else {
            DenialReason::NoShare
        }
    }

    /// Returns when a request that this window denies would fit, if no other hits are counted until then.
    fn fits_at(&self, counters: &Counters, reason: DenialReason, now: UnixMillis) -> UnixMillis {
        let (check, window, quota) = (self.check, self.window, self.quota);
        match reason {
            DenialReason::InFlight | DenialReason::NoRights => {
                now.plus(TRANSIENT_RETRY_AFTER).min(window.end)
            }
            DenialReason::Limit if check.entry.is_sliding => {
                check.sliding_fits_at(counters, window, quota, self.row, self.counts.total())
            }
            _ => window.end,
        }
    }
}
