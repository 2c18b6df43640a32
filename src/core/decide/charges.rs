//! A request with several charges under one rule and its tiers (docs/internals/adr/0089).
//!
//! Every charge can deny the request, but it takes its cost once from each counter, and appears once on a bill. This module
//! also finds the charge of a [`WindowState`], which names only its rule.

use std::slice::Iter;

use smallvec::SmallVec;
use weir_rules::{Period, UnixMillis, parent_rule_name};

use super::decision::{Charge, Decision, Outcome, WindowState};
use super::limiter::Limiter;
use super::rules::active::Rules;
use super::rules::compiled::RuleTable;
use super::rules::window::CompiledWindow;

/// The rule index and the period of a window, and the charges that follow that of its latest state.
type WindowCursor<'c> = ((usize, Period), Iter<'c, Charge>);

#[doc(hidden)]
impl Limiter {
    /// Returns the charge of each state of the `decision` on `charges`. A rule may be left out of `charges` with all its tiers.
    #[must_use]
    pub fn charges_of_states<'c>(
        &self,
        decision: &Decision,
        charges: &'c [Charge],
    ) -> SmallVec<[Option<&'c Charge>; 4]> {
        self.table()
            .charges_of_states(&decision.windows, charges)
            .collect()
    }

    /// Returns the one of `charges` that `decision` has denied.
    #[must_use]
    pub fn denied_charge<'c>(&self, decision: &Decision, charges: &'c [Charge]) -> Option<&'c Charge> {
        self.table().denied_charge(decision, charges)
    }

    /// Returns those `charges` of one request that usage reports count: of each set of rules and tiers that exclude one
    /// another, the first with the highest cost. A shadow rule does not take the place of an enforced one.
    #[must_use]
    pub fn billed_charges(&self, charges: &[Charge]) -> SmallVec<[Charge; 4]> {
        let table = self.table();
        let bill_of = |charge: &Charge| table.meter(charge.rule).map(|meter| &meter.bill);
        let mut billed: SmallVec<[Charge; 4]> = SmallVec::new();
        for charge in charges.iter().filter(|charge| bill_of(charge).is_some()) {
            match billed.iter_mut().find(|known| bill_of(known) == bill_of(charge)) {
                Some(known) if known.hits < charge.hits => *known = *charge,
                Some(_) => {}
                None => billed.push(*charge),
            }
        }
        billed
    }

    /// Returns whether usage reports count only one of the two charges, if a request has both.
    #[must_use]
    pub fn is_same_bill(&self, one: &Charge, other: &Charge) -> bool {
        let table = self.table();
        let meters = table.meter(one.rule).zip(table.meter(other.rule));
        meters.is_some_and(|(one, other)| one.bill == other.bill)
    }
}

#[doc(hidden)]
impl Rules {
    /// Splits `charges` into the runs that belong to one rule and its tiers. Each must be decided and settled as a whole.
    pub fn families<'c>(&self, charges: &'c [Charge]) -> impl Iterator<Item = &'c [Charge]> {
        charges.chunk_by(|one, next| self.is_same_family(one, next))
    }

    pub(crate) fn is_same_family(&self, one: &Charge, other: &Charge) -> bool {
        self.get(one.rule).map(parent_rule_name) == self.get(other.rule).map(parent_rule_name)
    }
}

impl RuleTable {
    /// Returns the windows in which `charge` counts as one of `all`. Of the tiers that share a counter, only the one with the
    /// lowest limit counts in it.
    #[inline]
    pub(crate) fn windows_of(
        &self,
        charge: &Charge,
        all: &[Charge],
    ) -> impl Iterator<Item = &CompiledWindow> {
        let windows = self.windows(charge.rule).iter();
        windows.filter(move |entry| !(entry.has_per_key_limits && self.has_stricter_tier(entry, charge, all)))
    }

    fn has_stricter_tier(&self, entry: &CompiledWindow, charge: &Charge, all: &[Charge]) -> bool {
        let limit = |entry: &CompiledWindow| entry.schedule.policy_at(UnixMillis(u64::MAX)).limit;
        let mut others = all
            .iter()
            .filter(|other| other.key == charge.key && other.rule != charge.rule);
        others.any(|other| {
            let shared = self.windows(other.rule).iter().find(|it| it.id == entry.id);
            shared.is_some_and(|shared| (limit(shared), other.rule) < (limit(entry), charge.rule))
        })
    }

    /// Implements [`Limiter::charges_of_states`].
    ///
    /// A decision has the windows of all charges or of none, so their order tells their keys. It has only some of the other
    /// limits, which therefore carry the [position of their key](WindowState::for_charge).
    pub(crate) fn charges_of_states<'c>(
        &self,
        states: &[WindowState],
        charges: &'c [Charge],
    ) -> impl Iterator<Item = Option<&'c Charge>> {
        let mut cursors: SmallVec<[WindowCursor<'c>; 4]> = SmallVec::new();
        states.iter().map(move |state| {
            let mut of_rule = charges.iter().filter(|charge| charge.rule == state.rule);
            if let Some(position) = state.key_position() {
                return of_rule.nth(position);
            }
            let window = (state.rule, state.period);
            let at = cursors
                .iter()
                .position(|(known, _)| *known == window)
                .unwrap_or(cursors.len());
            if at == cursors.len() {
                cursors.push((window, charges.iter()));
            }
            let next = cursors[at].1.find(|charge| {
                charge.rule == state.rule
                    && self
                        .windows_of(charge, charges)
                        .any(|it| it.period == state.period)
            });
            // The rule may have lost this window since the decision.
            next.or_else(|| of_rule.next())
        })
    }

    pub(crate) fn denied_charge<'c>(&self, decision: &Decision, charges: &'c [Charge]) -> Option<&'c Charge> {
        let Outcome::Denied { window } = decision.outcome else {
            return None;
        };
        self.charges_of_states(&decision.windows, charges).nth(window)?
    }
}
