//! The CPU model: a node's gossip thread needs time for each datagram, and can fall behind. A stall or a throttle also
//! stops the node's requests.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

/// The default period of a cgroup's CPU quota.
pub(crate) const QUOTA_PERIOD: Duration = Duration::from_millis(100);

/// The size of the receive buffer: twice the default of `net.core.rmem_max` on Linux.
const RECV_BUFFER_BYTES: usize = 416 << 10;

/// The maximum CPU time needed to process the datagrams queued in a socket. With this cap, a scenario with a few expensive
/// datagrams has the same delays as a node under real load.
const BACKLOG_CPU_TIME_MAX: Duration = Duration::from_millis(130);

/// The fixed CPU cost of receiving or sending a datagram, as a number of extra bytes.
pub(crate) const DATAGRAM_OVERHEAD_BYTES: usize = 100;

/// Membership declares a node dead after this much silence.
pub(crate) const FAILURE_TIMEOUT: Duration = Duration::from_secs(3);

/// The gossip thread and the CPU quota of one node.
#[derive(Debug, Default)]
pub(crate) struct Cpu {
    pub(crate) time_per_byte: Duration,
    /// The CPU time per byte of datagrams that arrive or leave during `throttle_interval`.
    pub(crate) throttled_time_per_byte: Duration,
    /// The interval in which the process does not run at all.
    pub(crate) stall_interval: Range<Duration>,
    /// Whether the first loop iteration after the stall runs its timers without reading the socket. This simulates an async
    /// runtime that has not polled the socket yet.
    pub(crate) runs_timers_before_socket: bool,
    /// The interval in which the process runs only for `quota` in each period.
    pub(crate) throttle_interval: Range<Duration>,
    pub(crate) quota: Duration,
    /// The unread datagrams, with their arrival times.
    pub(crate) unread_datagrams: VecDeque<(Vec<u8>, Duration)>,
    pub(crate) unread_bytes: usize,
    /// Whether a request has woken the thread.
    pub(crate) is_woken: bool,
    pub(crate) busy_until: Duration,
    pub(crate) next_poll_at: Option<Duration>,
}

impl Cpu {
    /// Returns the earliest time at or after `at` when the process is running.
    pub(crate) fn next_run_time(&self, at: Duration) -> Duration {
        let at = if self.stall_interval.contains(&at) {
            self.stall_interval.end
        } else {
            at
        };
        match self.time_into_quota_period(at) {
            Some(phase) if phase >= self.quota => (at + QUOTA_PERIOD - phase).min(self.throttle_interval.end),
            _ => at,
        }
    }

    /// Returns whether membership has declared the node dead at `at`.
    pub(crate) fn is_declared_dead(&self, at: Duration) -> bool {
        (self.stall_interval.start + FAILURE_TIMEOUT..self.stall_interval.end).contains(&at)
    }

    /// Queues a datagram in the socket's receive buffer. Returns false if the buffer is full.
    pub(crate) fn try_enqueue_datagram(&mut self, frame: Vec<u8>, now: Duration) -> bool {
        let has_room = self.unread_bytes < RECV_BUFFER_BYTES
            && self.processing_time(0, self.unread_bytes, now) < BACKLOG_CPU_TIME_MAX;
        if has_room {
            self.unread_bytes += frame.len() + DATAGRAM_OVERHEAD_BYTES;
            self.unread_datagrams.push_back((frame, now));
        }
        has_room
    }

    /// Returns the time since the start of the quota period, while the process is throttled.
    fn time_into_quota_period(&self, at: Duration) -> Option<Duration> {
        let throttle = &self.throttle_interval;
        let since = throttle.contains(&at).then(|| at - throttle.start)?;
        let phase_nanos = since.as_nanos() % QUOTA_PERIOD.as_nanos();
        Some(Duration::from_nanos_u128(phase_nanos))
    }

    /// Returns the completion time of work that starts at `at` and needs `cost` of CPU time.
    pub(crate) fn finish_time(&self, mut at: Duration, mut cost: Duration) -> Duration {
        while !cost.is_zero() {
            at = self.next_run_time(at);
            let phase = self.time_into_quota_period(at);
            let slice = phase.map_or(cost, |phase| cost.min(self.quota - phase));
            (at, cost) = (at + slice, cost - slice);
        }
        at
    }

    pub(crate) fn processing_time(&self, datagrams: usize, bytes: usize, at: Duration) -> Duration {
        let time_per_byte = if self.throttle_interval.contains(&at) {
            self.throttled_time_per_byte
        } else {
            self.time_per_byte
        };
        time_per_byte * u32::try_from(bytes + datagrams * DATAGRAM_OVERHEAD_BYTES).unwrap_or(u32::MAX)
    }
}
