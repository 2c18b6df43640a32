//! Bans, buckets and concurrency limits outside of an admission: counting denials, inspection and resets.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_rules::{CompanionKind, KeyHash, RowKey, SyncMode, UnixMillis};

use super::Limiter;
use crate::clients::OverrideKind;
use crate::decide::decision::{Charge, Decision, DenialReason, Outcome, SyncAction, WindowState};
use crate::decide::rules::compiled::RuleTable;
use crate::decide::rules::non_window::NonWindowLimits;
use crate::decide::rules::window::CompiledWindow;
use crate::decide::window_check::{WindowCheck, seconds_until};
use crate::lease::window::participants::LeaseScope;

/// How long after its start a window can be filled by the requests that a stall has delayed from earlier windows. It exceeds the
/// longest stall that is not a crash, plus the recovery.
const DELAYED_REQUESTS_TIME: Duration = Duration::from_secs(6);

/// An active ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Ban {
    /// The index of the rule.
    pub rule: usize,
    /// The banned key.
    pub key: KeyHash,
    /// The end of the ban.
    pub until: UnixMillis,
}

/// The bans that this node has issued since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BanStats {
    /// Bans that took effect.
    pub issued: u64,
    /// Bans that were dropped because the counter table was full.
    pub dropped: u64,
}

impl Limiter {
    /// Counts a denial toward the ban of the rule that caused it.
    pub(crate) fn count_denial_toward_ban(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        decision: &mut Decision,
        now: UnixMillis,
    ) {
        // Count only the denials that the client caused.
        let is_abuse = |state: &&WindowState| match decision.reason {
            DenialReason::InFlight => state.is_concurrency(),
            reason => reason == DenialReason::Limit,
        };
        let denier = decision.denier().filter(is_abuse);
        let Some(charge) = denier.and_then(|_| table.denied_charge(decision, charges)) else {
            return;
        };
        let extra = table.non_window_limits(charge.rule);
        let bans = extra.and_then(|extra| {
            let registers = extra.ban_registers(&self.counters, charge.key);
            extra.ban.as_ref().zip(registers)
        });
        // A request that waited can be denied after its key was banned.
        let Some((ban, registers)) = bans.filter(|(_, registers)| registers.banned_until(now).is_none())
        else {
            return;
        };
        if !denier.is_some_and(|state| self.is_own_excess(table, state, charge, registers.mode, now)) {
            return;
        }
        let row = self.row_key_for(&ban.denial_counting_window, charge, now);
        let policy = ban.denial_counting_window.schedule.policy_at(row.window.start);
        let denials = self.counters.counts_of(&row).total_in(policy.mode);
        if denials < policy.limit {
            self.counters.add(&row, 1, now);
            decision.due = SyncAction::Await;
        }
        if denials + 1 < policy.limit {
            return;
        }
        if registers.ban(ban.duration, now) {
            self.bans_issued.fetch_add(1, Relaxed);
            (decision.due, decision.created) = (SyncAction::Await, true);
        } else {
            self.bans_dropped.fetch_add(1, Relaxed);
        }
    }

    /// Returns whether the denial by `state` is certainly the client's own excess. Call it once for each denial.
    fn is_own_excess(
        &self,
        table: &RuleTable,
        state: &WindowState,
        charge: &Charge,
        mode: SyncMode,
        now: UnixMillis,
    ) -> bool {
        let follows_fault = mode != SyncMode::Local && self.counters.is_recovering_from_fault(now);
        let mut windows = table.windows(charge.rule).iter();
        let Some(entry) = windows.find(|entry| state.is_window() && entry.period == state.period) else {
            return !follows_fault;
        };
        let row = self.row_key_for(entry, charge, now);
        let previous = self.row_key_for(entry, charge, UnixMillis(row.window.start.0.saturating_sub(1)));
        if [row, previous]
            .iter()
            .any(|row| self.counters.may_include_other_keys(row))
        {
            return false;
        }
        let hits = u64::from(charge.hits.get());
        let shortfalls = self.counters.allowance_shortfalls();
        if entry.schedule.policy_at(row.window.start).mode == SyncMode::Bounded
            && let Some(row) = self.counters.find(&row)
            && let Some(is_excess) = shortfalls.record_denial(row, hits, state.limit)
        {
            return is_excess;
        }
        // A fault can withhold leases and holds, but adds no hits.
        let admitted = if entry.has_refunds || now.since(state.window.start) < DELAYED_REQUESTS_TIME {
            0
        } else {
            self.counters.counts_of(&row).total()
        };
        !follows_fault || admitted + hits > state.limit
    }

    /// Raises the `Retry-After` of a denial to the time at which all limits of `charges` have room.
    pub(crate) fn extend_retry_after(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        decision: &mut Decision,
        now: UnixMillis,
    ) {
        let Outcome::Denied { window } = decision.outcome else {
            return;
        };
        let windows = self.peek_windows(table, charges, now);
        let buckets = charges.iter().filter_map(|charge| {
            let limits = table.non_window_limits(charge.rule)?;
            let bucket = limits.bucket_of(&self.counters, charge.key, now)?;
            let pool = bucket.for_key(charge.key);
            Some(pool.status(&self.counters, bucket.cost(charge), now).cost_fits_at)
        });
        let bans = charges.iter().filter_map(|charge| {
            let extra = table.non_window_limits(charge.rule)?;
            extra.ban_registers(&self.counters, charge.key)?.banned_until(now)
        });
        let waits = buckets.chain(bans).map(|at| seconds_until(at, now));
        let window_wait = windows.denier().map(|state| state.reset_seconds);
        let longest = waits.chain(window_wait).max();
        if let Some(state) = decision.windows.get_mut(window) {
            state.reset_seconds = state.reset_seconds.max(longest.unwrap_or(0));
        }
    }

    pub(super) fn row_key_for(&self, entry: &CompiledWindow, charge: &Charge, now: UnixMillis) -> RowKey {
        let scope = LeaseScope::FREE;
        WindowCheck { entry, charge, scope }.row_key(&self.counters, entry.period.window_at(now))
    }

    /// Adds the bans, buckets and concurrency limits of `charges` to the result of [`Limiter::peek`].
    pub(super) fn peek_non_window_limits(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        decision: &mut Decision,
        now: UnixMillis,
    ) {
        for charge in charges {
            let extra = table.non_window_limits(charge.rule);
            let pools = extra
                .into_iter()
                .flat_map(|extra| extra.pools_of(&self.counters, charge.key, now));
            let pools = pools.map(|pool| {
                let cost = pool.cost(charge);
                let status = pool.for_key(charge.key).status(&self.counters, cost, now);
                let is_denied = status.available_capacity < cost;
                let state = pool.to_window_state(charge.rule, status, is_denied, now);
                (state, is_denied.then(|| pool.denial_reason()))
            });
            let bans = [
                extra.and_then(|extra| extra.active_ban(&self.counters, charge, now)),
                table.operator_ban(&self.counters, &[*charge], now),
            ];
            let ban = bans.into_iter().flatten().max_by_key(|state| state.window.end);
            for (state, reason) in pools.chain(ban.map(|state| (state, Some(DenialReason::DenyList)))) {
                let is_longest = decision
                    .denier()
                    .is_none_or(|known| known.reset_seconds < state.reset_seconds);
                if let Some(reason) = reason.filter(|_| is_longest) {
                    let window = decision.windows.len();
                    (decision.outcome, decision.reason) = (Outcome::Denied { window }, reason);
                }
                decision.windows.push(state.for_charge(charge, charges));
            }
        }
        decision.sort_windows_by(charges);
    }

    /// Fills the buckets of `key`, and lifts its ban.
    pub(super) fn reset_non_window_limits(&self, extra: &NonWindowLimits, key: KeyHash, now: UnixMillis) {
        if let Some(pool) = extra.bucket_of(&self.counters, key, now) {
            pool.for_key(key).reset_bucket(&self.counters, now);
        }
        self.lift_ban_of(extra, key, now);
    }

    /// Returns the end of the active ban of `key` under the rule at `index`.
    #[doc(hidden)]
    #[must_use]
    pub fn banned_until(&self, index: usize, key: KeyHash, now: UnixMillis) -> Option<UnixMillis> {
        let table = self.table.load();
        let extra = table.non_window_limits(index)?;
        extra.ban_registers(&self.counters, key)?.banned_until(now)
    }

    /// Lifts the ban of `key` under the rule at `index`, and forgets its denials. Returns whether it was banned. The caller
    /// then wakes replication.
    pub fn lift_ban(&self, index: usize, key: KeyHash, now: UnixMillis) -> bool {
        let table = self.table.load();
        let limits = table.non_window_limits(index);
        limits.is_some_and(|extra| self.lift_ban_of(extra, key, now))
    }

    fn lift_ban_of(&self, extra: &NonWindowLimits, key: KeyHash, now: UnixMillis) -> bool {
        let bans = extra.ban.as_ref().zip(extra.ban_registers(&self.counters, key));
        let Some((ban, registers)) = bans.filter(|(_, registers)| registers.banned_until(now).is_some())
        else {
            return false;
        };
        registers.lift_bans(now);
        let denial_period = ban.denial_counting_window.period.window_at(now);
        let denials = ban.denial_counting_window.id.resets_of(key, denial_period);
        // If the maximum number of resets is reached, the ban is lifted but its denials are not cleared. The next denial in
        // this window then bans the key again.
        let _ = self.counters.record_resets(&[denials], now);
        registers.banned_until(now).is_none()
    }

    /// Returns the active bans, ordered by rule and key. Scans the counter table if there may be any.
    #[must_use]
    pub fn bans(&self, now: UnixMillis) -> Vec<Ban> {
        let table = self.table.load();
        let extras = table.all_non_window_limits().filter_map(|(index, extra)| {
            let ban_id = extra.ban.as_ref()?.id.companion(CompanionKind::Ban);
            Some((ban_id, (index, extra)))
        });
        let extras: HashMap<_, _> = extras.collect();
        let mut bans = Vec::new();
        if !extras.is_empty() && self.counters.ban_length_classes().is_any_in_use(now) {
            self.counters.for_each_live_row(|_, view| {
                let RowKey { rule, window, key } = view.key;
                if let Some(&(rule, extra)) = extras.get(&rule)
                    && let Some(registers) = extra.ban_registers(&self.counters, key)
                    && let Some(until) = registers.ban_end_in_window(window, now)
                {
                    bans.push(Ban { rule, key, until });
                }
            });
        }
        let families = table.rules.iter().filter(|(_, rule)| rule.overrides.is_none());
        let families =
            families.filter_map(|(index, _)| Some((table.client_settings(index)?.family_id, index)));
        let families: HashMap<_, _> = families.collect();
        self.clients().for_each(OverrideKind::Ban, now, |ban| {
            let (key, until) = (ban.client.key(), ban.expires_at());
            let rule = families.get(&ban.client.rule_family());
            bans.extend(rule.map(|&rule| Ban { rule, key, until }));
        });
        bans.sort_unstable_by_key(|ban| (ban.rule, ban.key, std::cmp::Reverse(ban.until)));
        bans.dedup_by_key(|ban| (ban.rule, ban.key));
        bans
    }

    /// Returns totals for metrics.
    #[must_use]
    pub fn ban_stats(&self) -> BanStats {
        BanStats {
            issued: self.bans_issued.load(Relaxed),
            dropped: self.bans_dropped.load(Relaxed),
        }
    }
}
