//! The queries and denials for requests that wait for a lease (gossip mode) or for tokens (bounded mode).

use std::sync::Arc;

use weir_rules::UnixMillis;

use super::Limiter;
use crate::decide::decision::{Charge, Decision};
use crate::decide::denial::{build_denial, fits_at};
use crate::decide::rules::compiled::RuleTable;
use crate::decide::waiting::WaitQueues;
use crate::decide::window_check::{ReserveFailure, WindowCheck};
use crate::lease::window::participants::LeaseScope;
use crate::table::RowRef;
use crate::table::tokens::TokenShortfall;

impl Limiter {
    /// Returns whether the rows of [`Decision::short`] lack only leases, and no tokens of bounded mode.
    #[must_use]
    pub fn awaits_confirmation(&self, shortfall: &[TokenShortfall]) -> bool {
        let is_bounded =
            |shortfall: &TokenShortfall| self.counters.view(shortfall.row).is_some_and(|view| view.bounded);
        !shortfall.is_empty() && !shortfall.iter().any(is_bounded)
    }

    /// Returns whether the requests that already wait for the row in `shortfall` would leave too few hits for this request.
    /// Always returns false if `shortfall` has several rows.
    #[must_use]
    pub fn is_spoken_for(&self, shortfall: &[TokenShortfall], now: UnixMillis) -> bool {
        let [shortfall] = shortfall else { return false };
        let row = self.counters.leased_row(shortfall.row, now);
        let too_many = row.map(|row| (row.remaining_hits() + 1).saturating_sub(shortfall.hits));
        too_many.is_some_and(|hits| self.waiting().is_spoken_for(shortfall.row, hits))
    }

    /// Returns when the full windows of `charges` have room again; `None` if that depends on requests in flight or on peers.
    pub(crate) fn fits_at(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        now: UnixMillis,
    ) -> Option<UnixMillis> {
        let checks = table.window_checks(charges, LeaseScope::FREE);
        let fit_time = |check| fits_at(check, &self.counters, now);
        checks.iter().filter_map(fit_time).max()
    }

    /// Returns the rule table for a waiting request that began under the table `first`. This is the current table, unless a
    /// rule index in `charges` now refers to a different rule, which can happen after two rule changes. In that case, returns
    /// `first`.
    pub(crate) fn rule_table_for_waiter(
        &self,
        first: Option<&Arc<RuleTable>>,
        charges: &[Charge],
    ) -> Arc<RuleTable> {
        let table = self.table.load();
        let retained =
            first.filter(|first| !Arc::ptr_eq(first, &table) && !table.has_same_rule_indices(first, charges));
        Arc::clone(retained.unwrap_or(&table))
    }

    /// Returns a decision that denies `charges` because `row` is exhausted. Returns `None` if the charges no longer count in
    /// that row, for example because a new window has started.
    pub(crate) fn denial_by_row(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        row: RowRef,
        now: UnixMillis,
    ) -> Option<Decision> {
        let checks = table.window_checks(charges, LeaseScope::FREE);
        let index = self.window_index_of_row(&checks, row, now)?;
        Some(self.denial_at(&checks, index, now))
    }

    /// Like [`Limiter::denial_by_row`], but also denies the request if a new window has replaced `row`. Used when the request
    /// cannot wait any longer.
    pub(crate) fn final_denial_by_row(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        row: RowRef,
        now: UnixMillis,
    ) -> Option<Decision> {
        let checks = table.window_checks(charges, LeaseScope::FREE);
        let index = self.window_index_of_row(&checks, row, now).or_else(|| {
            let rule = self.counters.view(row).map(|view| view.key.rule);
            let is_of_rule = |check: &WindowCheck<'_>| rule.is_none_or(|rule| rule == check.entry.id);
            checks.iter().position(is_of_rule)
        })?;
        Some(self.denial_at(&checks, index, now))
    }

    fn window_index_of_row(&self, checks: &[WindowCheck<'_>], row: RowRef, now: UnixMillis) -> Option<usize> {
        checks
            .iter()
            .position(|check| check.find_or_insert_row(&self.counters, now) == Some(row))
    }

    fn denial_at(&self, checks: &[WindowCheck<'_>], index: usize, now: UnixMillis) -> Decision {
        let failure = ReserveFailure::WindowFull(index);
        let mut decision = build_denial(checks, &self.counters, failure, false, now);
        decision.short.clear();
        decision
    }

    /// Asks replication for tokens or leases for the rows of [`Decision::short`]. Returns false if too many rows are already
    /// pending. The caller must then wake replication, and decide again when the request is woken.
    pub fn want(&self, shortfall: &[TokenShortfall]) -> bool {
        shortfall
            .iter()
            .all(|shortfall| self.counters.push_token_shortfall(*shortfall))
    }

    /// Returns the queues of the waiting requests.
    #[must_use]
    pub fn waiting(&self) -> &Arc<WaitQueues> {
        self.counters.waiting()
    }
}
