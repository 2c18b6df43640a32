//! Processes events in the order of their times, and transmits the resulting frames.

use std::cmp::Reverse;
use std::time::Duration;

use super::config::Sabotage;
use super::event::Event;
use crate::checks::eviction::{Judge, Touched};
use crate::checks::oracle::Violation;
use crate::checks::trace::describe;
use crate::cluster::node::index_of;
use crate::world::state::World;

/// Datagrams that a socket holds for a node that stands still. The rest is lost.
const UNREAD_MAX: usize = 64;

impl World {
    /// Runs until virtual time `until`.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn run_until(&mut self, until: Duration) -> Result<(), Violation> {
        while let Some(Reverse((at, ..))) = self.events.peek() {
            if *at > until {
                break;
            }
            let Some(Reverse((at, _, event))) = self.events.pop() else {
                break;
            };
            self.now = self.now.max(at);
            self.handle(event)?;
            self.serve()?;
        }
        self.now = self.now.max(until);
        Ok(())
    }

    /// Leaves `event` to a node that stands still; gives it back where it may happen now.
    fn postpone(&mut self, event: Event) -> Option<Event> {
        let Some(node) = event
            .needs()
            .filter(|node| self.nodes[*node].paused_until > self.now)
        else {
            return Some(event);
        };
        let until = self.nodes[node].paused_until;
        if matches!(event, Event::Deliver { .. }) {
            if self.nodes[node].unread >= UNREAD_MAX {
                self.faults.lost += 1;
                return None;
            }
            self.nodes[node].unread += 1;
        }
        self.at(until, event);
        None
    }

    fn handle(&mut self, event: Event) -> Result<(), Violation> {
        let Some(event) = self.postpone(event) else {
            return Ok(());
        };
        match event {
            Event::Knock { node, rule, key } => self.answer(node, rule, key)?,
            Event::Turn { node } => self.take_turn(node),
            Event::Deliver { to, from, frame } => {
                if let Some(cpu) = &mut self.nodes[to].cpu {
                    self.faults.lost += u64::from(!cpu.receive(frame, self.now));
                    self.request_turn(to);
                    return Ok(());
                }
                self.nodes[to].unread = self.nodes[to].unread.saturating_sub(1);
                if self.nodes[to].alive && !self.nodes[to].is_hostile {
                    let now = self.nodes[to].now(self.now);
                    let outcome = self.nodes[to].replication.handle_datagram(&frame, now);
                    self.note(|| format!("n{to} <- n{from} {} {outcome:?}", describe(&frame)));
                    self.watch.observe(to, &self.nodes[to], self.now);
                    if self.config.judge && self.config.bounded.is_some() {
                        self.check_transferred(to, &frame)?;
                    }
                    let touched = if self.config.judge && self.config.bounded.is_none() {
                        Judge::rows_of(&frame)
                    } else {
                        Vec::new()
                    };
                    self.settle(to, &touched)?;
                }
            }
            Event::Wake { node } => {
                // A superseded wake-up keeps the planned one. Otherwise it would plan a duplicate, and so would that.
                self.nodes[node].wake_at.take_if(|planned| *planned <= self.now);
                if self.is_alive(node) && !self.request_turn(node) {
                    let now = self.nodes[node].now(self.now);
                    self.nodes[node].replication.handle_timeout(now);
                    self.settle(node, &[])?;
                }
            }
            Event::Membership { node } => match self.resumes_at(node) {
                Some(at) => self.at(at, Event::Membership { node }),
                None => self.update_membership(node),
            },
            Event::Mend { side, one_way } => {
                self.cut(&side, one_way, false);
                self.membership_changed();
            }
            Event::Left { node } => {
                self.nodes[node].alive = false;
                self.stopped.push(self.now);
                self.membership_changed();
            }
            Event::Flood {
                node,
                flood,
                serial,
                left,
            } => self.flood(node, flood, serial, left),
            Event::Round { node, generation } => self.round(node, generation),
            Event::News { to, letter } => self.receive(to, letter),
            Event::View { node } => {
                self.look_around(node);
                self.drain(node);
            }
            Event::LeaveOver { node, generation } => self.leave_over(node, generation),
            Event::Departed { node, generation } => {
                let at = &self.nodes[node];
                if at.alive && at.replica.generation.0 == generation {
                    self.nodes[node].alive = false;
                    self.stopped.push(self.now);
                    self.membership_changed();
                }
            }
            Event::Release { holder } => self.release_slots(holder)?,
            Event::WaitOver { waiter, is_given_up } => self.wait_over(waiter, is_given_up)?,
        }
        Ok(())
    }

    pub(crate) fn settle(&mut self, node: usize, touched: &[Touched]) -> Result<(), Violation> {
        self.drain(node);
        if self.config.judge && self.config.bounded.is_none() {
            let outcome = self
                .judge
                .after(&self.nodes[node], &self.oracle, touched, self.now);
            outcome.map_err(|what| self.violation(what))?;
        }
        Ok(())
    }

    pub(super) fn transmit(&mut self, from: usize, to: usize, frame: &[u8]) {
        #[cfg(test)]
        crate::digest::record((self.now, from, to, frame));
        // Sealing adds 45 bytes.
        let bytes = frame.len() + 45;
        for at in self.network.send(from, to, bytes, self.now, &mut self.rng) {
            let frame = frame.to_vec();
            self.at(at, Event::Deliver { to, from, frame });
        }
    }

    /// Sends what a node has to send, and plans its next wake-up.
    pub(crate) fn drain(&mut self, node: usize) {
        if self.request_turn(node) {
            return;
        }
        let at = &mut self.nodes[node];
        let now = at.now(self.now);
        let notices = at.replication.handle_turn(at.unread == 0, now);
        if !notices.is_empty() {
            self.note(|| format!("n{node} {notices:?}"));
        }
        self.turn_escrow(node);
        self.transmit_all(node);
    }

    /// Empties the outbox of a node, and plans its next wake-up.
    pub(crate) fn transmit_all(&mut self, node: usize) {
        while let Some(transmit) = self.nodes[node].replication.poll_transmit() {
            if self.config.judge && self.config.bounded.is_none() {
                self.judge.sent(&self.nodes[node].replica, &transmit.payload);
            }
            for to in transmit.to.iter().filter_map(|to| index_of(*to)) {
                if self.sabotage() == Some(Sabotage::Undeducted) {
                    self.undeduct(node, &transmit.payload, to);
                }
                self.transmit(node, to, &transmit.payload);
            }
        }
        let wake = self.nodes[node].replication.poll_timeout();
        let escrow = self.nodes[node]
            .steward
            .as_ref()
            .and_then(|s| s.escrow.poll_timeout());
        let escrow = escrow.and_then(|at| self.nodes[node].when_shown(at, self.now));
        // A node that asks to be woken at once still yields to the events of this instant.
        let wake = self.nodes[node]
            .virtual_time(wake)
            .min(escrow.unwrap_or(Duration::MAX))
            .max(self.now + Duration::from_micros(10));
        if self.nodes[node].wake_at.is_none_or(|planned| wake < planned) {
            self.nodes[node].wake_at = Some(wake);
            self.at(wake, Event::Wake { node });
        }
    }
}
