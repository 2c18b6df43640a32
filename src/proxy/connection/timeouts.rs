//! The timeouts and minimum data rates of a client connection. The worker checks them at each tick, so requests read no clock
//! and set no timer for them. Does no I/O: time is given in ticks.

use std::cell::Cell;
use std::time::Duration;

use weir_config::ProxyConfig;

use super::io_state::ConnectionIo;
use crate::protocol::body::{CLOSING_DISCARD_TIMEOUT, LINGER_TIMEOUT, MinByteRateCheck};
use crate::protocol::http1::Violation;
use crate::state::connection_slots::Urgency;

/// How long a connection stays open after its request body was rejected as too slow, so that the client can notice.
const SLOW_BODY_GRACE: Duration = Duration::from_secs(2);
/// The longest pause of a busy client. It keeps its slot while new clients wait, because it would reconnect at once.
pub(super) const BUSY_IDLE_TIME_MAX: Duration = Duration::from_secs(1);
/// The idle time after which an HTTP/1 connection may be closed for an overdue client. That cannot be announced, and loses a request
/// that is on its way. A more active client gets `Connection: close` with its next response instead.
const EVICTABLE_HTTP1_IDLE_TIME: Duration = Duration::from_secs(5);
/// The amount by which the HTTP/2 flood counts (control frames and unanswered streams) decrease each second.
const FLOOD_COUNT_DECAY_PER_SECOND: u32 = 100;

/// The timeouts of a client connection in ticks, and its minimum data rates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeoutTicks {
    /// The timeout for receiving request headers.
    pub(crate) request_head: u32,
    /// The idle timeout between requests.
    pub(crate) idle: u32,
    pub(crate) evictable_idle: EvictableIdleTicks,
    /// The interval over which the rate of a request body is measured.
    pub(crate) body: u32,
    /// The minimum number of request body bytes in each `body` interval.
    pub(crate) body_bytes_min: u64,
    /// The interval over which the client's rate of reading pending response data is measured.
    pub(crate) send: u32,
    /// The minimum number of bytes that the client must read in each `send` interval.
    pub(crate) send_bytes_min: u64,
    /// The timeout of a tunnel that is idle in both directions.
    pub(crate) tunnel_idle: u32,
    /// The total time for discarding input from a client that keeps sending.
    pub(crate) discard_input: u32,
    /// The total time for discarding input once the connection is draining.
    pub(crate) discard_while_draining: u32,
    /// The idle timeout while input is discarded.
    pub(crate) linger: u32,
    /// The time until the connection closes after its request body was rejected as too slow.
    pub(crate) slow_body_grace: u32,
    /// The amount by which the HTTP/2 flood counts decrease at each tick.
    pub(crate) flood_decay_per_tick: u32,
}

/// The idle times after which a connection may be closed for a new client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EvictableIdleTicks {
    overdue_http1: u32,
    busy: u32,
}

impl EvictableIdleTicks {
    /// The values before the first tick, whose length is not known yet.
    pub(crate) const NEVER: Self = Self {
        overdue_http1: u32::MAX,
        busy: u32::MAX,
    };
}

impl TimeoutTicks {
    /// Converts the timeouts in `config` to ticks of length `period`.
    pub(crate) fn new(config: &ProxyConfig, period: Duration) -> Self {
        let ticks = |span: Duration| {
            let ticks = span.as_millis().div_ceil(period.as_millis().max(1));
            u32::try_from(ticks).unwrap_or(u32::MAX)
        };
        let period_millis = u32::try_from(period.as_millis()).unwrap_or(u32::MAX);
        Self {
            request_head: ticks(config.header_read_timeout),
            idle: ticks(config.keep_alive_timeout.max(config.header_read_timeout)),
            evictable_idle: EvictableIdleTicks {
                overdue_http1: ticks(EVICTABLE_HTTP1_IDLE_TIME),
                busy: ticks(BUSY_IDLE_TIME_MAX),
            },
            body: ticks(config.body_timeout),
            body_bytes_min: bytes_at_rate(config.body_rate_min, config.body_timeout),
            send: ticks(config.send_timeout),
            send_bytes_min: bytes_at_rate(config.send_rate_min, config.send_timeout),
            tunnel_idle: ticks(config.tunnel_timeout),
            discard_input: ticks(config.discard_timeout),
            discard_while_draining: ticks(CLOSING_DISCARD_TIMEOUT.min(config.discard_timeout)),
            linger: ticks(LINGER_TIMEOUT.min(config.discard_timeout)),
            slow_body_grace: ticks(SLOW_BODY_GRACE),
            flood_decay_per_tick: (FLOOD_COUNT_DECAY_PER_SECOND.saturating_mul(period_millis) / 1000).max(1),
        }
    }
}

/// Returns the bytes transferred in `span` at `rate` bytes per second; at least one.
pub(crate) fn bytes_at_rate(rate: u32, span: Duration) -> u64 {
    let millis = u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
    (u64::from(rate).saturating_mul(millis) / 1000).max(1)
}

/// The result of checking a connection's timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeoutStatus {
    /// The connection is making progress, or has time left.
    Active,
    /// The connection has exceeded its idle timeout, and should close gracefully.
    Idle,
    /// The connection has timed out, and must close immediately.
    Expired,
    /// The request body has fallen below its minimum rate, and must fail.
    SlowBody,
}

/// Tracks the activity of a connection for its timeouts. Initially the client has sent nothing.
#[derive(Default)]
pub(crate) struct ActivityTracker {
    /// The tick at which the last request ended, or the connection began.
    idle_since_tick: Cell<u32>,
    /// Whether at least one request has ended.
    has_served_request: Cell<bool>,
    reads_at_idle_start: Cell<u32>,
    /// The tick at which the first bytes of the pending request headers were noticed.
    head_start_tick: Cell<Option<u32>>,
    is_http2: Cell<bool>,
    is_tunnel: Cell<bool>,
    /// Whether the response to the current HTTP/1 request has begun.
    has_response_started: Cell<bool>,
    /// The rate at which an HTTP/1 request body arrives.
    receive_rate: MinByteRateCheck,
    /// The number of ticks since the request body fell below its minimum rate.
    slow_body_ticks: Cell<u32>,
    /// The number of response bodies with data that waits for the client.
    blocked_response_count: Cell<u32>,
    /// The rate at which the client reads pending response data.
    send_rate: MinByteRateCheck,
    was_write_blocked: Cell<bool>,
    /// The first tick at which the connection was discarding input.
    lingering_since_tick: Cell<Option<u32>>,
    /// The last tick at which a tunnel or a lingering connection was active, and its I/O count at that tick.
    last_active_tick_and_io_count: Cell<(u32, u32)>,
}

impl ActivityTracker {
    pub(crate) fn new(now: u32) -> Self {
        Self {
            idle_since_tick: Cell::new(now),
            last_active_tick_and_io_count: Cell::new((now, 0)),
            ..Self::default()
        }
    }

    /// Restarts the header timeout when HTTP begins. The PROXY header and the TLS handshake are timed separately.
    pub(crate) fn begin_http(&self, now: u32) {
        self.idle_since_tick.set(now);
    }

    /// Records that the client uses HTTP/2, in which received data does not necessarily start a request.
    pub(crate) fn set_http2(&self) {
        self.is_http2.set(true);
    }

    /// Records that the connection has become a tunnel.
    pub(crate) fn begin_tunnel(&self, now: u32) {
        self.is_tunnel.set(true);
        self.last_active_tick_and_io_count.set((now, 0));
    }

    /// Records that the response to an HTTP/1 request has begun.
    pub(crate) fn begin_response(&self) {
        self.has_response_started.set(true);
    }

    /// Records that a request has ended, and restarts the idle timeout.
    pub(crate) fn end_request(&self, io_state: &ConnectionIo, now: u32) {
        self.has_response_started.set(false);
        self.idle_since_tick.set(now);
        self.has_served_request.set(true);
        self.head_start_tick.set(None);
        self.lingering_since_tick.set(None);
        self.last_active_tick_and_io_count.set((now, 0));
        self.reads_at_idle_start.set(io_state.read_count());
    }

    /// Records that a response body starts or stops waiting for the client.
    pub(crate) fn set_response_blocked(&self, is_waiting: bool) {
        let waiting = self.blocked_response_count.get();
        let change = if is_waiting { 1 } else { -1 };
        self.blocked_response_count
            .set(waiting.saturating_add_signed(change));
    }

    /// Returns the number of response bodies that wait for the client.
    pub(crate) fn blocked_response_count(&self) -> u32 {
        self.blocked_response_count.get()
    }

    /// Whether anything was read since the last request ended.
    pub(crate) fn has_read_since_request(&self, io_state: &ConnectionIo) -> bool {
        io_state.read_count() != self.reads_at_idle_start.get()
    }

    /// Returns the ticks since the last request ended, if the connection only waits for the next one.
    pub(crate) fn keep_alive_ticks(&self, io_state: &ConnectionIo, now: u32) -> Option<u32> {
        let head_arrives = !self.is_http2.get() && self.has_read_since_request(io_state);
        let is_busy = head_arrives || io_state.is_write_blocked() || io_state.is_lingering();
        (self.has_served_request.get() && !is_busy).then(|| now.wrapping_sub(self.idle_since_tick.get()))
    }

    /// Whether the connection may be closed for a new client, if it has been idle for `ticks`.
    pub(crate) fn is_evictable(&self, ticks: u32, idle_min: EvictableIdleTicks, urgency: Urgency) -> bool {
        match (self.is_http2.get(), urgency) {
            (true, _) | (false, Urgency::Unaided) => ticks > idle_min.busy,
            (false, Urgency::Overdue) => ticks > idle_min.overdue_http1,
            (false, Urgency::Normal) => false,
        }
    }

    /// Checks the timeouts of the connection. Must be called once at each tick.
    pub(crate) fn check_timeouts(
        &self,
        io_state: &ConnectionIo,
        in_flight: u32,
        now: u32,
        timeouts: &TimeoutTicks,
    ) -> TimeoutStatus {
        if self.is_http2.get() {
            io_state.decay_flood_counts(timeouts.flood_decay_per_tick);
        }
        if self.is_tunnel.get() {
            return self.check_inactivity_timeout(io_state.io_count(), now, timeouts.tunnel_idle);
        }
        if io_state.is_lingering() {
            let since = self.lingering_since_tick.get().unwrap_or(now);
            self.lingering_since_tick.set(Some(since));
            if now.wrapping_sub(since) > timeouts.discard_input {
                return TimeoutStatus::Expired;
            }
            return self.check_inactivity_timeout(io_state.read_count(), now, timeouts.linger);
        }
        self.last_active_tick_and_io_count.set((now, 0));
        // The response of a finished request may still wait for the client to read it.
        if self.is_send_too_slow(io_state, timeouts) {
            return TimeoutStatus::Expired;
        }
        if in_flight == 0 {
            return self.check_idle(io_state, now, timeouts);
        }
        self.check_body_rate(io_state, timeouts)
    }

    /// Returns whether the client reads below the minimum rate. Only ticks with pending data count. An HTTP/2 stream that is
    /// blocked by flow control has its own timer, and does not end the connection.
    fn is_send_too_slow(&self, io_state: &ConnectionIo, timeouts: &TimeoutTicks) -> bool {
        let (is_blocked, acked) = (io_state.is_write_blocked(), io_state.acked_bytes());
        let was_blocked = self.was_write_blocked.replace(is_blocked);
        let waits = is_blocked || (self.blocked_response_count.get() > 0 && !self.is_http2.get());
        if !waits || is_blocked != was_blocked {
            self.send_rate.restart(acked);
        }
        let rate = &self.send_rate;
        waits && !rate.is_met(acked, timeouts.send, timeouts.send_bytes_min)
    }

    fn check_inactivity_timeout(&self, io_count: u32, now: u32, timeout: u32) -> TimeoutStatus {
        let (since, before) = self.last_active_tick_and_io_count.get();
        if io_count != before {
            self.last_active_tick_and_io_count.set((now, io_count));
        } else if now.wrapping_sub(since) > timeout {
            return TimeoutStatus::Expired;
        }
        TimeoutStatus::Active
    }

    fn check_idle(&self, io_state: &ConnectionIo, now: u32, timeouts: &TimeoutTicks) -> TimeoutStatus {
        let idle_ticks = now.wrapping_sub(self.idle_since_tick.get());
        let head_arrives = !self.is_http2.get() && self.has_read_since_request(io_state);
        let idle = match (self.has_served_request.get(), self.is_http2.get()) {
            (true, _) => timeouts.idle,
            // gRPC channels connect before their first call, and need a GOAWAY to reconnect without an error.
            (false, true) => timeouts.request_head,
            (false, false) if idle_ticks > timeouts.request_head => return TimeoutStatus::Expired,
            (false, false) => return TimeoutStatus::Active,
        };
        if head_arrives {
            let since = self.head_start_tick.get().unwrap_or(now);
            self.head_start_tick.set(Some(since));
            if now.wrapping_sub(since) > timeouts.request_head {
                return TimeoutStatus::Expired;
            }
            return TimeoutStatus::Active;
        }
        if idle_ticks > idle.saturating_add(timeouts.request_head) {
            TimeoutStatus::Expired
        } else if idle_ticks > idle {
            // Close gracefully first, so that HTTP/2 announces the last request that it will serve.
            TimeoutStatus::Idle
        } else {
            TimeoutStatus::Active
        }
    }

    /// Checks the minimum rate of a request body. A tick counts only if a read is waiting for the client, so the client is not
    /// penalized for a slow upstream. Once the response has begun, the exchange is bidirectional, and only the upstream's idle
    /// timeout applies.
    fn check_body_rate(&self, io_state: &ConnectionIo, timeouts: &TimeoutTicks) -> TimeoutStatus {
        let bytes = io_state.request_body_bytes();
        if !io_state.is_receiving_body() || self.has_response_started.get() {
            self.receive_rate.restart(bytes);
            self.slow_body_ticks.set(0);
            return TimeoutStatus::Active;
        }
        let rate = &self.receive_rate;
        if !io_state.awaits_body() || rate.is_met(bytes, timeouts.body, timeouts.body_bytes_min) {
            return TimeoutStatus::Active;
        }
        // The body fails once; the connection is closed if it is still open after the grace period.
        let ticks = self.slow_body_ticks.get();
        self.slow_body_ticks.set(ticks.saturating_add(1));
        match io_state.body_violation() {
            None => TimeoutStatus::SlowBody,
            Some(Violation::BodyTooSlow) if ticks < timeouts.slow_body_grace => TimeoutStatus::Active,
            Some(_) => TimeoutStatus::Expired,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUTS: TimeoutTicks = TimeoutTicks {
        request_head: 3,
        evictable_idle: EvictableIdleTicks {
            overdue_http1: 5,
            busy: 1,
        },
        idle: 10,
        body: 4,
        body_bytes_min: 100,
        send: 5,
        send_bytes_min: 10,
        tunnel_idle: 6,
        discard_input: 8,
        discard_while_draining: 2,
        linger: 2,
        slow_body_grace: 2,
        flood_decay_per_tick: 1,
    };

    /// Returns the number of ticks from `begin` until the first timeout, and its status.
    fn tick_until_timeout(
        activity: &ActivityTracker,
        io_state: &ConnectionIo,
        in_flight: u32,
        begin: u32,
    ) -> (u32, TimeoutStatus) {
        let check = |tick| {
            (
                tick,
                activity.check_timeouts(io_state, in_flight, begin + tick, &TIMEOUTS),
            )
        };
        let mut ticks = (1..100).map(check);
        ticks
            .find(|(_, status)| *status != TimeoutStatus::Active)
            .unwrap()
    }

    #[test]
    fn a_silent_client_is_stuck_before_its_first_request_and_idle_after() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 0, 0),
            (4, TimeoutStatus::Expired)
        );
        activity.end_request(&io_state, 20);
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 0, 20),
            (11, TimeoutStatus::Idle)
        );
        assert_eq!(
            activity.check_timeouts(&io_state, 0, 34, &TIMEOUTS),
            TimeoutStatus::Expired
        );
        // Once the next request begins to arrive, the header timeout applies instead of the idle timeout.
        activity.end_request(&io_state, 40);
        io_state.count_read();
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 0, 40),
            (5, TimeoutStatus::Expired)
        );
    }

    #[test]
    fn a_body_has_to_come_at_its_least_rate_while_it_is_waited_for() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        let check = || activity.check_timeouts(&io_state, 1, 0, &TIMEOUTS);
        assert_eq!(check(), TimeoutStatus::Active);
        io_state.set_body_state(true, true);
        for _ in 0..5 {
            io_state.count_body(25);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        for _ in 0..4 {
            io_state.count_body(24);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        // This tick does not count: the upstream is slow, so no read is waiting for the body.
        io_state.set_body_state(true, false);
        assert_eq!(check(), TimeoutStatus::Active);
        io_state.set_body_state(true, true);
        assert_eq!(check(), TimeoutStatus::SlowBody);
        io_state.fail_body(Violation::BodyTooSlow);
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 1, 0).1,
            TimeoutStatus::Expired
        );
    }

    #[test]
    fn a_client_has_to_take_its_response_at_the_least_rate_while_it_waits() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        let check = || activity.check_timeouts(&io_state, 1, 0, &TIMEOUTS);
        // One response is blocked by flow control. The client reads 10 bytes of other responses in 5 ticks, and then only 9 in
        // the next 5.
        activity.set_response_blocked(true);
        activity.set_response_blocked(true);
        activity.set_response_blocked(false);
        for _ in 0..5 {
            io_state.count_write(2);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        assert_eq!(check(), TimeoutStatus::Active);
        for _ in 0..4 {
            io_state.count_write(2);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        io_state.count_write(1 + 17);
        io_state.subtract_written_bytes(17);
        assert_eq!(check(), TimeoutStatus::Active);
        assert_eq!(check(), TimeoutStatus::Expired);
        activity.set_response_blocked(false);
        assert_eq!(check(), TimeoutStatus::Active);
        // The socket is blocked: no write succeeds, but the client keeps acknowledging earlier data.
        let mut untaken = 1000;
        for _ in 0..20 {
            untaken -= 2;
            io_state.set_write_blocked(untaken);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 1, 0).1,
            TimeoutStatus::Expired
        );
        // A socket that alternates between blocked and writable counts as making progress.
        for _ in 0..20 {
            io_state.count_write(0);
            assert_eq!(check(), TimeoutStatus::Active);
            io_state.set_write_blocked(untaken);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        // The rate also applies after the request has ended, while the client has not read the whole response.
        activity.end_request(&io_state, 0);
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 0, 0).1,
            TimeoutStatus::Expired
        );
    }

    #[test]
    fn a_close_without_warning_needs_an_overdue_client_or_a_silent_node() {
        let activity = ActivityTracker::new(0);
        let cases = [Urgency::Normal, Urgency::Overdue, Urgency::Unaided];
        let shortest =
            |urgency| (0..100).find(|ticks| activity.is_evictable(*ticks, TIMEOUTS.evictable_idle, urgency));
        assert_eq!(cases.map(shortest), [None, Some(6), Some(2)]);
        activity.set_http2();
        assert_eq!(cases.map(shortest), [Some(2); 3]);
    }

    #[test]
    fn a_tunnel_lives_as_long_as_either_side_speaks() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        activity.begin_tunnel(0);
        for tick in 0..20 {
            if tick % 5 == 0 {
                io_state.count_write(1);
            }
            assert_eq!(
                activity.check_timeouts(&io_state, 1, tick, &TIMEOUTS),
                TimeoutStatus::Active
            );
        }
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 1, 15),
            (7, TimeoutStatus::Expired)
        );
    }

    #[test]
    fn what_is_sent_after_the_last_response_is_taken_for_a_while_and_less_long_in_silence() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        activity.check_timeouts(&io_state, 0, 1, &TIMEOUTS);
        io_state.start_lingering();
        assert_eq!(
            tick_until_timeout(&activity, &io_state, 0, 1),
            (3, TimeoutStatus::Expired)
        );
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        io_state.start_lingering();
        for tick in 0..9 {
            io_state.count_read();
            assert_eq!(
                activity.check_timeouts(&io_state, 0, tick, &TIMEOUTS),
                TimeoutStatus::Active
            );
        }
        io_state.count_read();
        assert_eq!(
            activity.check_timeouts(&io_state, 0, 9, &TIMEOUTS),
            TimeoutStatus::Expired
        );
    }
}
