//! The CPU model: with it, a node's gossip thread needs time for each datagram, and can fall behind.
//!
//! A turn has the same order as `Driver::turn` in `src/cluster`. A stall or a throttle also stops the node's requests.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use super::state::{Event, World, describe};

/// The default period of a cgroup's CPU quota.
pub(crate) const QUOTA_PERIOD: Duration = Duration::from_millis(100);
/// Twice the default of `net.core.rmem_max` on Linux.
const SOCKET_BYTES: usize = 416 << 10;
/// A socket holds no more than this much work. A scenario with few, expensive datagrams then has the delays of a real crowd.
const SOCKET_TIME: Duration = Duration::from_millis(130);
const DATAGRAMS_PER_TURN_MAX: usize = 64;
/// The CPU time of a full turn on a real node.
const TURN_TIME_MAX: Duration = Duration::from_millis(2);
/// Each datagram that is received or sent costs as much as this many more bytes.
const DATAGRAM_OVERHEAD: usize = 100;
/// Membership declares a node dead after this much silence.
pub(crate) const DEAD_AFTER: Duration = Duration::from_secs(3);

/// The gossip thread and the CPU quota of one node.
#[derive(Debug, Default)]
pub(crate) struct Cpu {
    pub(crate) per_byte: Duration,
    /// The same for datagrams that arrive or leave during the `throttle`.
    pub(crate) per_byte_in_throttle: Duration,
    /// The process does not run at all.
    pub(crate) stall: Range<Duration>,
    /// The first turn after the stall finds the socket empty, as when the runtime has not polled it yet.
    pub(crate) runs_timers_first: bool,
    /// The process runs only for `quota` in each period.
    pub(crate) throttle: Range<Duration>,
    pub(crate) quota: Duration,
    /// Each datagram with its time of arrival.
    socket: VecDeque<(Vec<u8>, Duration)>,
    socket_bytes: usize,
    /// A request has woken the thread.
    pub(crate) is_woken: bool,
    busy_until: Duration,
    turn_at: Option<Duration>,
}

impl Cpu {
    /// Returns the first time from `at` on at which the process runs.
    pub(crate) fn runs_at(&self, at: Duration) -> Duration {
        let at = if self.stall.contains(&at) {
            self.stall.end
        } else {
            at
        };
        match self.phase(at) {
            Some(phase) if phase >= self.quota => (at + QUOTA_PERIOD - phase).min(self.throttle.end),
            _ => at,
        }
    }

    /// Returns whether membership has declared the node dead at `at`.
    pub(crate) fn seems_dead(&self, at: Duration) -> bool {
        (self.stall.start + DEAD_AFTER..self.stall.end).contains(&at)
    }

    /// Puts a datagram into the socket. Returns false if that is full.
    pub(crate) fn receive(&mut self, frame: Vec<u8>, now: Duration) -> bool {
        let has_room = self.socket_bytes < SOCKET_BYTES && self.cost(0, self.socket_bytes, now) < SOCKET_TIME;
        if has_room {
            self.socket_bytes += frame.len() + DATAGRAM_OVERHEAD;
            self.socket.push_back((frame, now));
        }
        has_room
    }

    /// Returns the time since the start of the quota period, while the process is throttled.
    fn phase(&self, at: Duration) -> Option<Duration> {
        let since = self.throttle.contains(&at).then(|| at - self.throttle.start)?;
        Some(Duration::from_nanos_u128(
            since.as_nanos() % QUOTA_PERIOD.as_nanos(),
        ))
    }

    /// Returns when work of `cost` ends if it starts `at`.
    fn finishes(&self, mut at: Duration, mut cost: Duration) -> Duration {
        while !cost.is_zero() {
            at = self.runs_at(at);
            let slice = self.phase(at).map_or(cost, |phase| cost.min(self.quota - phase));
            (at, cost) = (at + slice, cost - slice);
        }
        at
    }

    fn cost(&self, datagrams: usize, bytes: usize, at: Duration) -> Duration {
        let per_byte = if self.throttle.contains(&at) {
            self.per_byte_in_throttle
        } else {
            self.per_byte
        };
        per_byte * u32::try_from(bytes + datagrams * DATAGRAM_OVERHEAD).unwrap_or(u32::MAX)
    }
}

impl World {
    /// Returns when `node` runs again, if it is stalled or throttled now.
    pub(crate) fn resumes_at(&self, node: usize) -> Option<Duration> {
        let at = self.nodes[node].cpu.as_ref()?.runs_at(self.now);
        (at > self.now).then_some(at)
    }

    /// Schedules a turn of the gossip thread. Returns false if `node` has no CPU model.
    pub(crate) fn request_turn(&mut self, node: usize) -> bool {
        let Some(cpu) = &mut self.nodes[node].cpu else {
            return false;
        };
        if cpu.turn_at.is_none() {
            let at = cpu.runs_at(self.now.max(cpu.busy_until));
            cpu.turn_at = Some(at);
            self.at(at, Event::Turn { node });
        }
        true
    }

    pub(crate) fn take_turn(&mut self, node: usize) {
        let now = self.nodes[node].now(self.now);
        let Some(mut cpu) = self.nodes[node].cpu.take().filter(|_| self.nodes[node].alive) else {
            return;
        };
        let mut cost = Duration::ZERO;
        let skips_socket = self.now >= cpu.stall.end && std::mem::take(&mut cpu.runs_timers_first);
        for _ in 0..DATAGRAMS_PER_TURN_MAX {
            let may_read = !skips_socket && cost < TURN_TIME_MAX;
            let Some((frame, arrived_at)) = cpu.socket.pop_front_if(|_| may_read) else {
                break;
            };
            cpu.socket_bytes -= frame.len() + DATAGRAM_OVERHEAD;
            cost += cpu.cost(1, frame.len(), arrived_at);
            let handled = self.nodes[node].replication.handle_datagram(&frame, now);
            debug_assert!(handled.is_ok());
            self.note(|| format!("n{node} <- {}", describe(&frame)));
        }
        let replication = &mut self.nodes[node].replication;
        let has_backlog = !cpu.socket.is_empty();
        replication.handle_turn(!has_backlog || skips_socket, now);
        if std::mem::take(&mut cpu.is_woken) {
            replication.handle_local_change(now);
        }
        if now.monotonic >= replication.poll_timeout() {
            replication.handle_timeout(now);
        }
        let sent = self.network.traffic.sent;
        self.transmit_all(node);
        cost += cpu.cost(
            usize::try_from(self.network.traffic.sent - sent).unwrap_or(0),
            0,
            self.now,
        );
        (cpu.busy_until, cpu.turn_at) = (cpu.finishes(self.now, cost), None);
        self.nodes[node].cpu = Some(cpu);
        if has_backlog {
            self.request_turn(node);
        }
    }
}
