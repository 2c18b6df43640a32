//! The queries and denials for requests that wait for a lease (gossip mode) or for tokens (bounded mode).

use std::sync::Arc;

use weir_rules::UnixMillis;

use super::Limiter;
use crate::decide::decision::{Charge, Decision};
use crate::decide::denial::{denial, fits_at};
use crate::decide::rules::compiled::RuleTable;
use crate::decide::waiting::WaitingRoom;
use crate::decide::window_check::{Step, Stop};
use crate::lease::window::participants::Lead;
use crate::table::RowRef;
use crate::table::tokens::Short;

impl Limiter {
    /// Returns whether the rows of [`Decision::short`] lack only leases, and no tokens of bounded mode.
    #[must_use]
    pub fn awaits_confirmation(&self, short: &[Short]) -> bool {
        let is_bounded = |short: &Short| self.counters.view(short.row).is_some_and(|view| view.bounded);
        !short.is_empty() && !short.iter().any(is_bounded)
    }

    /// Returns whether requests that already wait for the row of [`Decision::short`] leave too little of its limit for this
    /// one. Always false for a request that waits for several rows.
    #[must_use]
    pub fn is_spoken_for(&self, short: &[Short], now: UnixMillis) -> bool {
        let [short] = short else { return false };
        let row = self.counters.leased_row(short.row, now);
        let too_many = row.map(|row| (row.left() + 1).saturating_sub(short.hits));
        too_many.is_some_and(|hits| self.waiting().is_spoken_for(short.row, hits))
    }

    /// Returns when the full windows of `charges` have room again; `None` if that depends on requests in flight or on peers.
    pub(crate) fn fits_at(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        now: UnixMillis,
    ) -> Option<UnixMillis> {
        let steps = table.steps(charges, Lead::FREE);
        steps
            .iter()
            .filter_map(|step| fits_at(step, &self.counters, now))
            .max()
    }

    /// Returns the table for a request that has waited since `first` was active. After two changes of the rules, a
    /// place in its `charges` can belong to another rule.
    pub(crate) fn table_for(&self, first: Option<&Arc<RuleTable>>, charges: &[Charge]) -> Arc<RuleTable> {
        let table = self.table.load();
        let kept = first.filter(|first| !Arc::ptr_eq(first, &table) && !table.keeps_places(first, charges));
        Arc::clone(kept.unwrap_or(&table))
    }

    /// Returns the denial of `charges` by the exhausted `row`; `None` if they no longer count in it, as in a new window.
    pub(crate) fn denial_by(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        row: RowRef,
        now: UnixMillis,
    ) -> Option<Decision> {
        let steps = table.steps(charges, Lead::FREE);
        let at = self.step_of(&steps, row, now)?;
        Some(self.denial_at(&steps, at, now))
    }

    /// Like [`Limiter::denial_by`], for a request that cannot wait for the row of a new window.
    pub(crate) fn final_denial_by(
        &self,
        table: &RuleTable,
        charges: &[Charge],
        row: RowRef,
        now: UnixMillis,
    ) -> Option<Decision> {
        let steps = table.steps(charges, Lead::FREE);
        let at = self.step_of(&steps, row, now).or_else(|| {
            let rule = self.counters.view(row).map(|view| view.key.rule);
            steps
                .iter()
                .position(|step| rule.is_none_or(|rule| rule == step.entry.id))
        })?;
        Some(self.denial_at(&steps, at, now))
    }

    fn step_of(&self, steps: &[Step<'_>], row: RowRef, now: UnixMillis) -> Option<usize> {
        steps
            .iter()
            .position(|step| step.row(&self.counters, now) == Some(row))
    }

    fn denial_at(&self, steps: &[Step<'_>], at: usize, now: UnixMillis) -> Decision {
        let mut decision = denial(steps, &self.counters, Stop::Full(at), false, now);
        decision.short.clear();
        decision
    }

    /// Asks replication for tokens or leases for the rows of [`Decision::short`]. Returns false if it has too many pending
    /// rows to accept them. The caller then wakes replication, and decides again when it is woken.
    pub fn want(&self, short: &[Short]) -> bool {
        short.iter().all(|short| self.counters.want(*short))
    }

    /// Returns the queues of the waiting requests.
    #[must_use]
    pub fn waiting(&self) -> &Arc<WaitingRoom> {
        self.counters.waiting()
    }
}
