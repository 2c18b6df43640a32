//! Starts and ends the exchanges of admitted requests.

use weir_core::decide::{Charge, Decision, Outcome};
use weir_core::lease::Permit;

use super::event::Event;
use super::state::World;
use crate::checks::oracle::Violation;
use crate::requests::request::UpstreamExchange;
use crate::requests::slots::ActiveExchange;

impl World {
    /// Records the final decision of a request, and keeps its slots and holds for as long as its exchange lasts.
    pub(crate) fn start_exchange(
        &mut self,
        node: usize,
        charges: &[Charge],
        (decision, permit): (&Decision, Permit),
        exchange: UpstreamExchange,
    ) {
        let mut reservation = None;
        if let Some(id) = exchange.request_id {
            self.waits.decisions.push((id, self.now, decision.clone()));
            let is_held = |charge: &Charge| self.rule(charge.rule).options.hits.is_known_later();
            let held: Vec<_> = charges.iter().copied().filter(is_held).collect();
            if !held.is_empty() && decision.outcome == Outcome::Admitted {
                let at = &self.nodes[node];
                reservation = Some(at.limiter.reserve_counted(&held, decision, at.now(self.now).wall));
            }
        }
        let holds_anything = !permit.is_empty() || reservation.is_some();
        let Some(charge) = charges.first().filter(|_| holds_anything) else {
            return;
        };
        let slots = &mut self.waits.exchanges;
        let in_flight = slots.in_flight_by_client.entry(charge.key).or_default();
        *in_flight += 1;
        slots.in_flight_peak = slots.in_flight_peak.max(*in_flight);
        slots.last_id += 1;
        let held = ActiveExchange {
            node,
            client: charge.key,
            permit,
            reservation,
            response_cost: exchange.response_cost,
        };
        let exchange_id = slots.last_id;
        slots.by_id.insert(exchange_id, held);
        self.schedule_in(exchange.duration, Event::EndExchange { exchange_id });
    }

    pub(crate) fn end_exchange(&mut self, exchange_id: u64) -> Result<(), Violation> {
        let Some(mut held) = self.waits.exchanges.by_id.remove(&exchange_id) else {
            return Ok(());
        };
        if let Some(at) = self.resumes_at(held.node) {
            self.waits.exchanges.by_id.insert(exchange_id, held);
            self.schedule(at, Event::EndExchange { exchange_id });
            return Ok(());
        }
        let in_flight = self.waits.exchanges.in_flight_by_client.entry(held.client);
        in_flight.and_modify(|count| *count -= 1);
        let limiter = &self.nodes[held.node].limiter;
        let due = held
            .reservation
            .map(|reservation| limiter.settle(reservation, &mut [], |_, _| held.response_cost));
        if held.permit.release() || due.is_some_and(|due| due.is_due()) {
            self.wake_gossip(held.node, &[])
        } else {
            Ok(())
        }
    }
}
