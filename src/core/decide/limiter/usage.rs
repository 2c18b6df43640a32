//! Changes of a key's usage outside of an admission: costs that are known later, refunds, and limits that a request supplies.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use http::{HeaderMap, Method};
use smallvec::SmallVec;
use weir_rules::{CompanionKind, Hits, KeyHash, RowKey, Rule, SyncMode, UnixMillis};

use super::Limiter;
use crate::decide::decision::{Charge, Decision, Outcome, SyncAction, WindowState};
use crate::decide::reservation::Reservation;
use crate::decide::rules::compiled::RuleTable;
use crate::decide::window_check::{WindowCheck, seconds_until};
use crate::gossip::push::urgency::{PushUrgency, RowChange};
use crate::lease::pool::Pool;
use crate::lease::window::participants::LeaseScope;
use crate::table::storage::slot::RowCounts;

/// A change of the usage of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Adjustment {
    /// Counts hits, also beyond the limit. Zero only reads the usage.
    Count(u64),
    /// Refunds hits, up to the usage known to this node. Applies only to rules that count by descriptor or by response, and
    /// never in bounded mode.
    Refund(u64),
}

/// The usage of a key after [`Limiter::adjust`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyUsage {
    /// The state of each window of the rule.
    pub windows: SmallVec<[WindowState; 4]>,
    /// The hits in each window, which can exceed its limit.
    pub used: SmallVec<[u64; 4]>,
    /// How urgently the change must be replicated.
    pub due: SyncAction,
    /// Whether these were the first hits of a row on this node, as in [`Decision::created`].
    pub created: bool,
}

impl Limiter {
    /// Changes the usage of `key` in every window of the rule at `index`.
    #[must_use]
    pub fn adjust(&self, index: usize, key: KeyHash, change: Adjustment, now: UnixMillis) -> KeyUsage {
        self.adjust_charges(&[Charge::single_hit(index, key)], |_| change, now)
    }

    /// Changes the usage in every counter of `charges` once.
    #[doc(hidden)]
    #[must_use]
    pub fn adjust_charges(
        &self,
        charges: &[Charge],
        change: impl Fn(&Charge) -> Adjustment,
        now: UnixMillis,
    ) -> KeyUsage {
        let (table, counters) = (self.table.load(), &*self.counters);
        let mut usage = KeyUsage::default();
        let mut has_shared_change = false;
        for check in table.window_checks(charges, LeaseScope::FREE) {
            let (entry, window) = (check.entry, check.entry.period.window_at(now));
            let row = check.row_key(counters, window);
            let mode = entry.schedule.policy_at(window.start).mode;
            let changed = match change(check.charge) {
                Adjustment::Count(0) => None,
                Adjustment::Count(hits) => {
                    usage.created |= counters.counts_of(&row).own == 0;
                    let added = counters.add(&row, hits, now);
                    added.inspect(|added| check.record_hit_time(counters, added.slot, window, now));
                    Some(row)
                }
                Adjustment::Refund(_) if mode == SyncMode::Bounded || !entry.has_refunds => None,
                Adjustment::Refund(hits) => {
                    let refunded = counters.refunded_hits(&row);
                    let hits = hits.min(counters.counts_of(&row).total_in(mode).saturating_sub(refunded));
                    let refunds = row.companion(CompanionKind::Refunds);
                    (hits > 0 && counters.add(&refunds, hits, now).is_some()).then_some(refunds)
                }
            };
            let quota = check.quota(counters, window, None, now);
            let total = counters.counts_of(&row).total_in(mode);
            let used = total.saturating_add(quota.limit).saturating_sub(quota.count_max);
            if let Some(changed) = changed {
                let action = self.sync_action_for(&changed, mode, (used, quota.limit));
                usage.due = usage.due.max(action);
                has_shared_change |= mode != SyncMode::Local;
            }
            let remaining = quota.limit.saturating_sub(used);
            let state = check.counted_state(counters, window, quota, remaining, now);
            usage.windows.push(state);
            usage.used.push(used);
        }
        if has_shared_change {
            counters
                .traffic()
                .record_request(charges.iter().map(|charge| charge.key));
        }
        usage
    }

    /// Returns whether adding `hits` to the count of `key` would exceed a window of the rule at `index`. Unlike a decision,
    /// this ignores hits that an arbiter has granted to other nodes, which may not have spent them yet.
    #[must_use]
    pub fn exceeds_counted(&self, index: usize, key: KeyHash, hits: u64, now: UnixMillis) -> bool {
        let counters = &*self.counters;
        let charge = &Charge::single_hit(index, key);
        self.table.load().windows(index).iter().any(|entry| {
            let (scope, window) = (LeaseScope::FREE, entry.period.window_at(now));
            let check = WindowCheck { entry, charge, scope };
            let quota = check.quota(counters, window, None, now);
            let counts = counters.counts_of(&check.row_key(counters, window));
            let counted = RowCounts {
                packed_lease: 0,
                ..counts
            }
            .total_in(quota.mode);
            counted.saturating_add(hits) > quota.count_max
        })
    }

    /// Replaces the limit of `key` in the current windows of the rule at `index`, or restores it with `None`. Applies to rules
    /// that count by descriptor, outside of bounded mode.
    pub fn state_limit(&self, index: usize, key: KeyHash, limit: Option<u64>, now: UnixMillis) {
        if limit.is_none() && !self.counters.has_per_request_limits(now) {
            return;
        }
        self.state_limit_in(&self.table.load(), index, key, limit, now);
    }

    fn state_limit_in(
        &self,
        table: &RuleTable,
        index: usize,
        key: KeyHash,
        limit: Option<u64>,
        now: UnixMillis,
    ) {
        let charge = Charge::single_hit(index, key);
        for entry in table.windows(index).iter().filter(|entry| entry.has_refunds) {
            let row = self.row_key_for(entry, &charge, now);
            if entry.schedule.policy_at(row.window.start).mode != SyncMode::Bounded {
                self.counters.set_per_request_limit(&row, limit, now);
            }
        }
    }

    /// Applies the limits that were stated for `charges` at `earlier` to the windows that have started since. A request that has
    /// waited calls this before it is decided again.
    #[doc(hidden)]
    pub fn carry_stated_limits(&self, charges: &[Charge], earlier: UnixMillis, now: UnixMillis) {
        self.carry_stated_limits_in(&self.table.load(), charges, earlier, now);
    }

    pub(crate) fn carry_stated_limits_in(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        earlier: UnixMillis,
        now: UnixMillis,
    ) {
        if !self.counters.has_per_request_limits(earlier) {
            return;
        }
        for charge in charges {
            for entry in table.windows(charge.rule) {
                if !entry.has_per_key_limits
                    && !entry.period.window_at(earlier).contains(now)
                    && let Some(limit) = self
                        .counters
                        .per_request_limit(&self.row_key_for(entry, charge, earlier))
                {
                    self.state_limit_in(table, charge.rule, charge.key, Some(limit), now);
                }
            }
        }
    }

    /// Returns how urgently `row` must be replicated. The row stores either the count or the refunds of a key. `used` and
    /// `limit` are that key's usage and limit.
    fn sync_action_for(&self, row: &RowKey, mode: SyncMode, (used, limit): (u64, u64)) -> SyncAction {
        let counts = self.counters.counts_of(row);
        let unsent = counts.own.saturating_sub(counts.published_hits);
        let replicas = self.replica_count.load(Relaxed);
        let change = if row.rule.is_companion() {
            RowChange::from_refunds(unsent, used, limit, replicas)
        } else {
            let own = Some(counts.own);
            RowChange {
                unsent_hits: unsent,
                local_count: own,
                used_hits: used,
                limit,
                replica_count: replicas,
                is_bounded: mode == SyncMode::Bounded,
            }
        };
        let urgency = change.urgency(self.send_thresholds);
        let is_urgent = matches!(urgency, PushUrgency::Now | PushUrgency::Batchable);
        if is_urgent && mode == SyncMode::Gossip
            || mode != SyncMode::Local && self.counters.traffic().is_quiet()
        {
            SyncAction::Await
        } else {
            SyncAction::No
        }
    }

    /// Decides as [`Limiter::check`] does, for requests whose cost is known only with the response. An admitted request
    /// must be settled.
    #[must_use]
    pub fn hold(&self, charges: &[Charge], now: UnixMillis) -> (Decision, Reservation) {
        let decision = self.check(charges, now);
        let reservation = self.reserve_counted(charges, &decision, now);
        (decision, reservation)
    }

    /// Turns the hits that `decision` has counted for `charges` into a hold, which [`Limiter::settle`] corrects. The hold
    /// is empty unless the request was admitted.
    #[must_use]
    pub fn reserve_counted(&self, charges: &[Charge], decision: &Decision, now: UnixMillis) -> Reservation {
        let table = self.table.load();
        let mut reservation = Reservation::new(Arc::clone(&self.counters), now);
        if decision.outcome != Outcome::Admitted {
            return reservation;
        }
        let owners = table.charges_of_states(&decision.windows, charges);
        for (state_index, (state, charge)) in decision.windows.iter().zip(owners).enumerate() {
            let Some(charge) = charge else {
                continue;
            };
            if state.is_window() {
                let mut entries = table.windows(charge.rule).iter();
                if let Some(entry) = entries.find(|entry| entry.period == state.period) {
                    let scope = LeaseScope::FREE;
                    reservation.add_window(state_index, &WindowCheck { entry, charge, scope }, state);
                }
            } else if state.is_bucket()
                && let Some(extra) = table.non_window_limits(charge.rule)
                && let Some(bucket) = extra.bucket_of(&self.counters, charge.key, now)
            {
                reservation.add_bucket_hold(state_index, charge, bucket.for_key(charge.key));
            }
        }
        reservation
    }

    /// Makes the hits that `decision` holds provisionally final. Used by callers that never see the response.
    #[doc(hidden)]
    pub fn commit_held_hits(&self, charges: &[Charge], decision: &mut Decision, now: UnixMillis) {
        let table = self.table.load();
        let is_held = |charge: &Charge| {
            let rule = table.rules.get(charge.rule);
            rule.is_some_and(|rule| rule.options.hits.is_known_later())
        };
        let held: SmallVec<[Charge; 2]> = charges.iter().copied().filter(is_held).collect();
        if !held.is_empty() {
            let reservation = self.reserve_counted(&held, decision, now);
            let action = self.settle(reservation, &mut [], |_, hits| hits.get().into());
            decision.due = decision.due.max(action);
        }
    }

    /// Returns the cost of a request like [`Rule::hits_with_route_cost`], but capped by the client's runtime limits if it has any.
    #[doc(hidden)]
    #[must_use]
    pub fn request_cost(
        &self,
        (rule, charge): (&Rule, &Charge),
        route: Option<Hits>,
        (method, headers): (&Method, &HeaderMap),
        now: UnixMillis,
    ) -> Hits {
        if rule.options.hits.request_header.is_none() && rule.options.hits.by_method.is_empty() {
            return rule.hits_with_route_cost(route, method, headers);
        }
        let (table, counters, scope) = (self.table.load(), &*self.counters, LeaseScope::FREE);
        let windows = table.windows(charge.rule).iter().map(|entry| {
            let check = WindowCheck { entry, charge, scope };
            let window = entry.period.window_at(now);
            check.quota(counters, window, None, now).limit
        });
        let limits = table.non_window_limits(charge.rule);
        let bucket = limits.and_then(|extra| extra.bucket_of(counters, charge.key, now));
        let smallest = windows.chain(bucket.map(|bucket| bucket.shape.capacity)).min();
        rule.hits_capped_at_limit(smallest, route, method, headers)
    }

    /// Updates the reset of `state` after the final cost of `charge` has changed what remains.
    #[doc(hidden)]
    pub fn refresh_reset(&self, charge: &Charge, state: &mut WindowState, now: UnixMillis) {
        let (table, counters, scope) = (self.table.load(), &*self.counters, LeaseScope::FREE);
        if state.is_window() {
            let mut entries = table.windows(charge.rule).iter();
            if let Some(entry) = entries.find(|entry| entry.is_sliding && entry.period == state.period) {
                let check = WindowCheck { entry, charge, scope };
                let quota = check.quota(counters, state.window, None, now);
                state.reset_seconds = check
                    .counted_state(counters, state.window, quota, state.remaining, now)
                    .reset_seconds;
            }
        } else if state.is_bucket()
            && state.remaining == 0
            && let Some(limits) = table.non_window_limits(charge.rule)
            && let Some(bucket) = limits.bucket_of(counters, charge.key, now)
            && let Some(full_at) = counters
                .pools()
                .inspect(bucket.for_key(charge.key).key, Pool::full_at)
        {
            // `now` can be the start of a long request.
            let now = now.max(counters.last_recorded_time());
            (state.window.end, state.reset_seconds) = (full_at, seconds_until(full_at, now));
        }
    }

    /// Replaces the held hits with the actual cost, which `cost` computes from the rule index and the held hits. In a window,
    /// the cost is capped at the limit. Updates the decision's `windows`, and returns the action that replication must take.
    #[must_use]
    pub fn settle(
        &self,
        reservation: Reservation,
        windows: &mut [WindowState],
        cost: impl Fn(usize, Hits) -> u64,
    ) -> SyncAction {
        let mut action = SyncAction::No;
        let wakes = reservation.settle_holds(cost, |settled| {
            if let Some(state) = windows.get_mut(settled.window_state_index) {
                state.remaining = if state.is_window() {
                    state.limit.saturating_sub(settled.window_usage)
                } else {
                    (state.remaining + settled.held_hits).saturating_sub(settled.final_cost)
                };
                self.refresh_reset(&settled.charge, state, settled.admitted_at);
            }
            for row in &settled.changed_rows {
                let usage = (settled.window_usage, settled.limit);
                action = action.max(self.sync_action_for(row, settled.mode, usage));
            }
        });
        if wakes {
            action.max(SyncAction::Wake)
        } else {
            action
        }
    }
}
