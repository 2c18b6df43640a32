//! Runs the iterations of a gossip thread under the CPU model, in the same order as `Driver::poll` in `src/cluster`.

use std::time::Duration;

use super::event::Event;
use super::state::World;
use crate::checks::trace::describe_frame;
use crate::cluster::cpu::DATAGRAM_OVERHEAD_BYTES;

const DATAGRAMS_PER_POLL_MAX: usize = 64;
/// The CPU time of a full iteration on a real node.
const POLL_TIME_MAX: Duration = Duration::from_millis(2);

impl World {
    /// Returns the time at which `node` resumes, if it is currently stalled or throttled.
    pub(crate) fn resumes_at(&self, node: usize) -> Option<Duration> {
        let at = self.nodes[node].cpu.as_ref()?.next_run_time(self.now);
        (at > self.now).then_some(at)
    }

    /// Schedules an iteration of the gossip thread. Returns false if `node` has no CPU model.
    pub(crate) fn schedule_poll(&mut self, node: usize) -> bool {
        let Some(cpu) = &mut self.nodes[node].cpu else {
            return false;
        };
        if cpu.next_poll_at.is_none() {
            let at = cpu.next_run_time(self.now.max(cpu.busy_until));
            cpu.next_poll_at = Some(at);
            self.schedule(at, Event::GossipPoll { node });
        }
        true
    }

    pub(crate) fn poll_gossip(&mut self, node: usize) {
        let now = self.nodes[node].now(self.now);
        let Some(mut cpu) = self.nodes[node].cpu.take().filter(|_| self.nodes[node].is_alive) else {
            return;
        };
        let mut cost = Duration::ZERO;
        let skips_socket =
            self.now >= cpu.stall_interval.end && std::mem::take(&mut cpu.runs_timers_before_socket);
        for _ in 0..DATAGRAMS_PER_POLL_MAX {
            let may_read = !skips_socket && cost < POLL_TIME_MAX;
            let Some((frame, arrived_at)) = cpu.unread_datagrams.pop_front_if(|_| may_read) else {
                break;
            };
            cpu.unread_bytes -= frame.len() + DATAGRAM_OVERHEAD_BYTES;
            cost += cpu.processing_time(1, frame.len(), arrived_at);
            let handled = self.nodes[node].replication.handle_datagram(&frame, now);
            debug_assert!(handled.is_ok());
            self.add_trace(|| format!("n{node} <- {}", describe_frame(&frame)));
        }
        let replication = &mut self.nodes[node].replication;
        let has_backlog = !cpu.unread_datagrams.is_empty();
        replication.handle_turn(!has_backlog || skips_socket, now);
        self.poll_escrow(node);
        let replication = &mut self.nodes[node].replication;
        if std::mem::take(&mut cpu.is_woken) {
            replication.handle_local_change(now);
        }
        if now.monotonic >= replication.poll_timeout() {
            replication.handle_timeout(now);
        }
        let sent = self.network.traffic.sent;
        self.transmit_outbox(node);
        let sent_datagrams = usize::try_from(self.network.traffic.sent - sent).unwrap_or(0);
        cost += cpu.processing_time(sent_datagrams, 0, self.now);
        (cpu.busy_until, cpu.next_poll_at) = (cpu.finish_time(self.now, cost), None);
        self.nodes[node].cpu = Some(cpu);
        if has_backlog {
            self.schedule_poll(node);
        }
    }
}
