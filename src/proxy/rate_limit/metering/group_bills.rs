//! Bills a request that selects several reported rules of a `one_of` group (docs/internals/adr/0089).
//!
//! The rules can derive their costs in different ways, and any cost can turn out to be zero. The bill therefore stays open until
//! all costs are known, and then goes to the first rule with the highest one.

use std::cell::Cell;
use std::rc::Rc;

use weir_core::UnixMillis;
use weir_core::decide::{Charge, Decision, Reservation};
use weir_node::Decider;

use crate::rate_limit::charge::Charges;

/// The open bills of one request. Everything that learns a cost shares them, and dropping them settles them.
pub(crate) struct GroupBills {
    decider: Decider,
    candidates: Vec<Candidate>,
}

/// A rule that may bill the request.
struct Candidate {
    charge: Charge,
    cost: Cell<u64>,
    /// Holds only the rule's usage reports open. Its limits are settled separately.
    reservation: Option<Reservation>,
}

impl GroupBills {
    /// Removes and returns those of the `billed` charges that share their bill with another.
    pub(crate) fn extract_candidates(decider: &Decider, billed: &mut Charges) -> Charges {
        if billed.len() < 2 {
            return Charges::new();
        }
        let has_rival = |charge: &Charge| {
            let mut others = billed
                .iter()
                .filter(|other| (other.rule, other.key) != (charge.rule, charge.key));
            others.any(|other| decider.limiter().is_same_bill(charge, other))
        };
        let (candidates, others) = billed.iter().copied().partition(has_rival);
        *billed = others;
        candidates
    }

    /// Opens the bills of a request that `decision` has admitted. Each of `charges` costs its hits until that is corrected.
    #[cold]
    pub(crate) fn open(
        decider: &Decider,
        charges: &[Charge],
        decision: &Decision,
        now: UnixMillis,
    ) -> Rc<Self> {
        let limiter = decider.limiter();
        let candidate = |charge: &Charge| {
            let mut reservation = limiter.reserve_counted(&[], decision, now);
            limiter
                .clients()
                .record_usage(charge, decision, Some(&mut reservation), now);
            Candidate {
                charge: *charge,
                cost: Cell::new(charge.hits.get().into()),
                reservation: Some(reservation),
            }
        };
        Rc::new(Self {
            decider: decider.clone(),
            candidates: charges.iter().map(candidate).collect(),
        })
    }

    /// Corrects the cost of each charge for which `cost` returns one.
    pub(crate) fn set_costs(&self, cost: impl Fn(&Charge) -> Option<u64>) {
        for candidate in &self.candidates {
            if let Some(cost) = cost(&candidate.charge) {
                candidate.cost.set(cost);
            }
        }
    }
}

impl Drop for GroupBills {
    fn drop(&mut self) {
        let limiter = self.decider.limiter();
        // The sort is stable, so the first of equal costs wins.
        self.candidates.sort_by_key(|it| std::cmp::Reverse(it.cost.get()));
        let mut settled = Charges::new();
        for candidate in &mut self.candidates {
            let is_billed = !settled
                .iter()
                .any(|it| limiter.is_same_bill(it, &candidate.charge));
            let cost = if is_billed { candidate.cost.get() } else { 0 };
            settled.push(candidate.charge);
            if let Some(reservation) = candidate.reservation.take() {
                let action = limiter.settle(reservation, &mut [], |_, _| cost);
                drop(self.decider.start_gossip_flush(action));
            }
        }
    }
}
