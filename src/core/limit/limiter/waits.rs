//! The queries and denials for requests that wait for a lease (gossip mode) or for tokens (bounded mode).

use std::sync::Arc;

use weir_rules::UnixMillis;

use super::Limiter;
use crate::limit::counters::{RowRef, Short};
use crate::limit::decision::{Charge, Decision};
use crate::limit::denial::{denial, explicit_lease, fits_at};
use crate::limit::lead::Lead;
use crate::limit::lease;
use crate::limit::step::{Step, Stop};
use crate::limit::table::RuleTable;
use crate::limit::waiting::{Waiting, WaitingRoom};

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
        let left = self.left_in(short.row, now);
        let too_many = |left: u64| (left + 1).saturating_sub(short.hits);
        left.is_some_and(|left| self.waiting().is_claimed(short.row, too_many(left), short.hits))
    }

    /// Returns whether requests must use leases in their order of arrival.
    #[inline]
    pub(super) fn keeps_order(&self, lead: Lead) -> bool {
        !lead.is_free() && self.waiting().has_costly()
    }

    /// Returns whether `step` does not fit the part of its lease that the requests in front of `place` leave. A new request has
    /// no place, and comes last.
    #[cold]
    pub(super) fn is_reserved(&self, step: &Step<'_>, place: Option<&Waiting<'_>>, now: UnixMillis) -> bool {
        // A row has an explicit lease from its first report on. Other rows take no lock.
        explicit_lease(step, &self.counters, now).is_some_and(|(short, unused)| {
            let reserved = self.waiting().reserved_ahead(short.row, place, unused + 1);
            // A request counts its hits before it leaves the queue, so the count is read after the queue.
            reserved > 0 && reserved + short.hits > unused.min(self.unused_lease_of(short.row, now))
        })
    }

    /// Returns the hits that the limit of `row` has left by the known counts.
    pub(in crate::limit) fn left_in(&self, row: RowRef, now: UnixMillis) -> Option<u64> {
        let view = self.counters.view(row)?;
        Some(view.limit?.saturating_sub(self.counters.weight(&view, now)))
    }

    /// Returns the hits that the lease of `row` still covers.
    pub(in crate::limit) fn unused_lease_of(&self, row: RowRef, now: UnixMillis) -> u64 {
        let unused = || {
            let view = self.counters.view(row)?;
            let carried = if view.slides() {
                self.counters.carried_for(&view.key, 1, now)
            } else {
                0
            };
            let room = self.counters.room(&view.key, view.limit?.saturating_sub(carried));
            let nodes = self.counters.lead().of();
            lease::ceiling(self.counters.lease(row), view.peers, room, nodes).checked_sub(view.own)
        };
        unused().unwrap_or(0)
    }

    /// Returns when the full windows of `charges` have room again; `None` if that depends on requests in flight or on peers.
    pub(in crate::limit) fn fits_at(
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
    pub(in crate::limit) fn table_for(
        &self,
        first: Option<&Arc<RuleTable>>,
        charges: &[Charge],
    ) -> Arc<RuleTable> {
        let table = self.table.load();
        let kept = first.filter(|first| !Arc::ptr_eq(first, &table) && !table.keeps_places(first, charges));
        Arc::clone(kept.unwrap_or(&table))
    }

    /// Returns the denial of `charges` by the exhausted `row`; `None` if they no longer count in it, as in a new window.
    pub(in crate::limit) fn denial_by(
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
    pub(in crate::limit) fn final_denial_by(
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

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::limit::lease::Lease;
    use crate::limit::{Admission, Hits, KeyHash, Now, Outcome, Rule, SyncMode, WaitLimits};
    use weir_rules::Significance;

    fn charge(cost: u32) -> [Charge; 1] {
        [Charge {
            rule: 0,
            key: KeyHash(1),
            hits: Hits::try_new(cost).unwrap(),
        }]
    }

    proptest! {
        /// The simulator runs woken requests at once and in order, which threads do not.
        #[test]
        fn a_lease_serves_requests_in_order_whichever_thread_runs_first(
            costs in proptest::collection::vec(2..9_u32, 1..8),
            order in Just(Vec::from_iter(0..8_usize)).prop_shuffle(),
            granted in 0..40_u32,
            late_cost in 1..9_u32,
        ) {
            let rule = Rule::new("r", ["1000/hour".parse().unwrap()]);
            let limiter = Limiter::new(vec![rule], SyncMode::Gossip, Significance::default(), 64);
            let (counters, now) = (limiter.counters(), Now::default());
            counters.set_lead(Lead::new(0, 3));
            let check = |cost| limiter.check_with(&charge(cost), counters.lead(), now.wall);
            let is_decided = |request: &mut Admission, cost| {
                request.poll(&limiter, &charge(cost), now, &mut Context::from_waker(Waker::noop())).is_ready()
            };
            let row = check(999).short[0].row;
            counters.set_lease(row, Lease::default());
            let limits = WaitLimits::new(Duration::ZERO, WaitLimits::CAP);
            let mut requests = Vec::from_iter(costs.iter().map(|cost| Admission::new(check(*cost), limits)));
            for (request, cost) in requests.iter_mut().zip(&costs) {
                prop_assert!(!is_decided(request, *cost));
            }

            counters.set_lease(row, Lease { ceiling: granted.into(), others: 0 });
            limiter.waiting().rights_came(row, u64::MAX);
            let (late, fits) = (check(late_cost), costs.iter().sum::<u32>() + late_cost <= granted);
            prop_assert_eq!((late.outcome == Outcome::Admitted, late.short.is_empty()), (fits, fits));
            for at in order.into_iter().filter(|at| *at < costs.len()) {
                let fits = costs[..=at].iter().sum::<u32>() <= granted;
                prop_assert_eq!(is_decided(&mut requests[at], costs[at]), fits);
            }
            drop(requests);
            prop_assert!(!limiter.keeps_order(counters.lead()));
        }
    }
}
