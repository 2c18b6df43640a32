//! Starts and ends the exchanges of admitted requests.

use weir_core::decide::{Charge, Decision, Outcome};
use weir_core::lease::Permit;

use super::event::Event;
use super::state::World;
use crate::checks::oracle::Violation;
use crate::requests::request::Exchange;
use crate::requests::slots::Held;

impl World {
    /// Records the final decision of a request, and keeps its slots and holds for as long as its exchange lasts.
    pub(crate) fn start_exchange(
        &mut self,
        node: usize,
        charges: &[Charge],
        (decision, permit): (&Decision, Permit),
        exchange: Exchange,
    ) {
        let mut reservation = None;
        if let Some(id) = exchange.id {
            self.waits.answers.push((id, self.now, decision.clone()));
            let is_held = |charge: &Charge| self.rule(charge.rule).options.hits.is_known_later();
            let held: Vec<_> = charges.iter().copied().filter(is_held).collect();
            if !held.is_empty() && decision.outcome == Outcome::Admitted {
                let at = &self.nodes[node];
                reservation = Some(at.limiter.reserve_counted(&held, decision, at.now(self.now).wall));
            }
        }
        let Some(charge) = charges
            .first()
            .filter(|_| !permit.is_empty() || reservation.is_some())
        else {
            return;
        };
        let slots = &mut self.waits.slots;
        let in_flight = slots.in_flight.entry(charge.key).or_default();
        *in_flight += 1;
        slots.peak = slots.peak.max(*in_flight);
        slots.serial += 1;
        let held = Held {
            node,
            client: charge.key,
            permit,
            reservation,
            cost: exchange.cost,
        };
        let holder = slots.serial;
        slots.held.insert(holder, held);
        self.after(exchange.lasts, Event::Release { holder });
    }

    pub(crate) fn release_slots(&mut self, holder: u64) -> Result<(), Violation> {
        let Some(mut held) = self.waits.slots.held.remove(&holder) else {
            return Ok(());
        };
        if let Some(at) = self.resumes_at(held.node) {
            self.waits.slots.held.insert(holder, held);
            self.at(at, Event::Release { holder });
            return Ok(());
        }
        let in_flight = self.waits.slots.in_flight.entry(held.client);
        in_flight.and_modify(|count| *count -= 1);
        let limiter = &self.nodes[held.node].limiter;
        let due = held
            .reservation
            .map(|reservation| limiter.settle(reservation, &mut [], |_, _| held.cost));
        if held.permit.release() || due.is_some_and(|due| due.is_due()) {
            self.announce(held.node, &[])
        } else {
            Ok(())
        }
    }
}
