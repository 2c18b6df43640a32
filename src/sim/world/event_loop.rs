//! Processes events in the order of their times, and transmits the resulting frames.

use std::cmp::Reverse;
use std::time::Duration;

use super::config::InjectedBug;
use super::event::Event;
use crate::checks::eviction::{CounterTableChecker, TouchedRow};
use crate::checks::oracle::Violation;
use crate::checks::trace::describe_frame;
use crate::cluster::network::ENCRYPTION_BYTES;
use crate::cluster::node::node_index_of;
use crate::world::state::World;

/// The number of datagrams that the socket of a paused node buffers. Further ones are dropped.
const UNREAD_DATAGRAMS_MAX: usize = 64;

impl World {
    /// Runs until virtual time `until`.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn run_until(&mut self, until: Duration) -> Result<(), Violation> {
        while self.step(until)? {}
        Ok(())
    }

    /// Handles the next event. If there is none up to `until`, advances to that time and returns false.
    pub(crate) fn step(&mut self, until: Duration) -> Result<bool, Violation> {
        let is_due = self.events.peek().is_some_and(|Reverse((at, ..))| *at <= until);
        let Some(Reverse((at, _, event))) = is_due.then(|| self.events.pop()).flatten() else {
            self.now = self.now.max(until);
            return Ok(false);
        };
        self.now = self.now.max(at);
        self.dispatch_event(event)?;
        self.poll_woken_waiters()?;
        Ok(true)
    }

    /// Defers `event` if its node is paused. Returns the event if it can be handled now.
    fn defer_if_paused(&mut self, event: Event) -> Option<Event> {
        let node = event.node_required_to_run();
        let Some(node) = node.filter(|node| self.nodes[*node].paused_until > self.now) else {
            return Some(event);
        };
        let until = self.nodes[node].paused_until;
        if matches!(event, Event::DeliverFrame { .. }) {
            if self.nodes[node].unread_datagrams >= UNREAD_DATAGRAMS_MAX {
                self.faults.lost += 1;
                return None;
            }
            self.nodes[node].unread_datagrams += 1;
        }
        self.schedule(until, event);
        None
    }

    fn dispatch_event(&mut self, event: Event) -> Result<(), Violation> {
        let Some(event) = self.defer_if_paused(event) else {
            return Ok(());
        };
        match event {
            Event::Request { node, rule, key } => self.try_request(node, rule, key)?,
            Event::GossipPoll { node } => self.poll_gossip(node),
            Event::DeliverFrame { to, from, frame } => {
                if let Some(cpu) = &mut self.nodes[to].cpu {
                    self.faults.lost += u64::from(!cpu.try_enqueue_datagram(frame, self.now));
                    self.schedule_poll(to);
                    return Ok(());
                }
                self.nodes[to].unread_datagrams = self.nodes[to].unread_datagrams.saturating_sub(1);
                if self.nodes[to].is_alive && !self.nodes[to].is_hostile {
                    let now = self.nodes[to].now(self.now);
                    let outcome = self.nodes[to].replication.handle_datagram(&frame, now);
                    self.add_trace(|| format!("n{to} <- n{from} {} {outcome:?}", describe_frame(&frame)));
                    self.propagation
                        .update_samples_for_node(to, &self.nodes[to], self.now);
                    if self.config.judge && self.config.bounded.is_some() {
                        self.check_token_transfers(to, &frame)?;
                    }
                    let touched = if self.config.judge && self.config.bounded.is_none() {
                        CounterTableChecker::rows_in_frame(&frame)
                    } else {
                        Vec::new()
                    };
                    self.gossip_and_check_rows(to, &touched)?;
                }
            }
            Event::DeliverRecords { to, from, message } => self.receive_client_records(to, from, &message),
            Event::WakeNode { node } => {
                // A superseded wake-up must not clear the scheduled one, or each would keep scheduling a duplicate.
                self.nodes[node].wake_at.take_if(|planned| *planned <= self.now);
                if self.is_alive(node) && !self.schedule_poll(node) {
                    let now = self.nodes[node].now(self.now);
                    self.nodes[node].replication.handle_timeout(now);
                    self.gossip_and_check_rows(node, &[])?;
                }
            }
            Event::DetectMembershipChange { node } => match self.resumes_at(node) {
                Some(at) => self.schedule(at, Event::DetectMembershipChange { node }),
                None => self.update_membership(node),
            },
            Event::EndPartition { side, one_way } => {
                self.set_partition(&side, one_way, false);
                self.schedule_membership_detection();
            }
            Event::StopAfterLeave { node } => self.stop_node(node),
            Event::Restart { node, change } => self.restart_with(node, change),
            Event::Flood {
                node,
                flood,
                frame_number: serial,
                frames_left: left,
            } => self.send_flood_frame(node, flood, serial, left),
            Event::MembershipRound { node, generation } => self.run_membership_round(node, generation),
            Event::MemberUpdate { to, message_id } => self.receive_updates(to, message_id),
            Event::UpdateMembershipView { node } => {
                self.update_membership_view(node);
                self.flush(node);
            }
            Event::LeaveTimeout { node, generation } => self.time_out_leave(node, generation),
            Event::StopAfterHandoff { node, generation } => {
                let at = &self.nodes[node];
                if at.is_alive && at.replica.generation.0 == generation {
                    self.stop_node(node);
                }
            }
            Event::EndExchange { exchange_id } => self.end_exchange(exchange_id)?,
            Event::EndRequestWait {
                waiter_id,
                is_disconnect,
            } => self.end_wait(waiter_id, is_disconnect)?,
        }
        Ok(())
    }

    /// Stops `node`, and schedules the detection of that by its peers.
    pub(super) fn stop_node(&mut self, node: usize) {
        self.nodes[node].is_alive = false;
        self.node_stop_times.push(self.now);
        self.schedule_planned_restart(node);
        self.schedule_membership_detection();
    }

    pub(crate) fn gossip_and_check_rows(
        &mut self,
        node: usize,
        touched: &[TouchedRow],
    ) -> Result<(), Violation> {
        self.flush(node);
        if self.config.judge && self.config.bounded.is_none() {
            let (checker, node) = (&mut self.table_checker, &self.nodes[node]);
            let outcome = checker.check_event(node, &self.oracle, touched, self.now);
            outcome.map_err(|what| self.violation(what))?;
        }
        Ok(())
    }

    pub(super) fn transmit(&mut self, from: usize, to: usize, frame: &[u8]) {
        #[cfg(test)]
        crate::digest::record_event((self.now, from, to, frame));
        let bytes = frame.len() + ENCRYPTION_BYTES;
        for at in self.network.send(from, to, bytes, self.now, &mut self.rng) {
            let frame = frame.to_vec();
            self.schedule(at, Event::DeliverFrame { to, from, frame });
        }
    }

    /// Runs one iteration of a node's gossip thread: sends its pending frames, and schedules its next wake-up.
    pub(crate) fn flush(&mut self, node: usize) {
        if self.schedule_poll(node) {
            return;
        }
        let at = &mut self.nodes[node];
        let now = at.now(self.now);
        let notices = at.replication.handle_turn(at.unread_datagrams == 0, now);
        if !notices.is_empty() {
            self.add_trace(|| format!("n{node} {notices:?}"));
        }
        self.poll_escrow(node);
        self.transmit_outbox(node);
    }

    /// Empties the outbox of a node, and schedules its next wake-up.
    pub(crate) fn transmit_outbox(&mut self, node: usize) {
        while let Some(transmit) = self.nodes[node].replication.poll_transmit() {
            if self.config.judge && self.config.bounded.is_none() {
                self.table_checker
                    .record_sent_frame(&self.nodes[node].replica, &transmit.payload);
            }
            for address in transmit.to.iter() {
                let has_moved = |to: &usize| {
                    self.nodes
                        .get(*to)
                        .is_some_and(|it| it.host.address() != *address)
                };
                let Some(to) = node_index_of(*address).filter(|to| !has_moved(to)) else {
                    continue;
                };
                if self.injected_bug() == Some(InjectedBug::Undeducted) {
                    self.refund_grants(node, &transmit.payload, to);
                }
                self.transmit(node, to, &transmit.payload);
            }
        }
        self.send_client_records(node);
        self.update_readiness(node);
        let wake = self.nodes[node].replication.poll_timeout();
        let wake = wake.min(self.nodes[node].readiness.poll_timeout().unwrap_or(wake));
        let bounded = self.nodes[node].bounded.as_ref();
        let escrow = bounded.and_then(|state| state.escrow.poll_timeout());
        let escrow = escrow.and_then(|at| self.nodes[node].virtual_time_of_wall(at, self.now));
        // Delay an immediate wake-up slightly, so that the other events of this instant run first.
        let wake = self.nodes[node]
            .virtual_time(wake)
            .min(escrow.unwrap_or(Duration::MAX))
            .max(self.now + Duration::from_micros(10));
        if self.nodes[node].wake_at.is_none_or(|planned| wake < planned) {
            self.nodes[node].wake_at = Some(wake);
            self.schedule(wake, Event::WakeNode { node });
        }
    }
}
