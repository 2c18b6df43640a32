//! The timeouts and minimum data rates of a client connection. The worker checks them at each tick, so requests read no clock
//! and set no timer for them. Pure: time is given in ticks.

use std::cell::Cell;
use std::time::Duration;

use weir_config::ProxyConfig;

use super::io_state::ConnectionIo;
use crate::protocol::body::{CLOSING_TIMEOUT, RateCheck, LINGER_TIMEOUT};
use crate::protocol::http1::Violation;

/// How long a client that was told that its request is too slow may take to notice.
const SLOW_BODY_GRACE: Duration = Duration::from_secs(2);
/// HTTP/2 control frames, and streams without a response, that are forgiven each second.
const FORGIVEN_PER_SECOND: u32 = 100;

/// How long a connection may do nothing, in ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeoutTicks {
    /// While a request head is awaited or arriving.
    pub(crate) head: u32,
    /// Between requests.
    pub(crate) idle: u32,
    /// Over which the rate of a body is taken.
    pub(crate) body: u32,
    /// Least bytes of a body in that time.
    pub(crate) body_bytes_min: u64,
    /// Over which the rate is taken at which a client takes what waits for it.
    pub(crate) send: u32,
    /// Least bytes that it takes in that time.
    pub(crate) send_bytes_min: u64,
    /// While a tunnel is silent both ways.
    pub(crate) tunnel: u32,
    /// While what a client still sends is discarded, as long as it sends something.
    pub(crate) discard: u32,
    /// The same once the connection is to end in any case.
    pub(crate) discard_draining: u32,
    /// While it then sends nothing, and does not close either.
    pub(crate) linger: u32,
    /// After it was told that its request is too slow.
    pub(crate) slow_body_grace: u32,
    /// Control frames of HTTP/2 that a tick makes up for.
    pub(crate) forgiven_frames: u32,
}

impl TimeoutTicks {
    /// What `config` says, for a heartbeat every `period`.
    pub(crate) fn new(config: &ProxyConfig, period: Duration) -> Self {
        let ticks = |span: Duration| {
            let ticks = span.as_millis().div_ceil(period.as_millis().max(1));
            u32::try_from(ticks).unwrap_or(u32::MAX)
        };
        let period_millis = u32::try_from(period.as_millis()).unwrap_or(u32::MAX);
        Self {
            head: ticks(config.header_read_timeout),
            idle: ticks(config.keep_alive_timeout.max(config.header_read_timeout)),
            body: ticks(config.body_timeout),
            body_bytes_min: bytes_at_rate(config.body_rate_min, config.body_timeout),
            send: ticks(config.send_timeout),
            send_bytes_min: bytes_at_rate(config.send_rate_min, config.send_timeout),
            tunnel: ticks(config.tunnel_timeout),
            discard: ticks(config.discard_timeout),
            discard_draining: ticks(CLOSING_TIMEOUT.min(config.discard_timeout)),
            linger: ticks(LINGER_TIMEOUT.min(config.discard_timeout)),
            slow_body_grace: ticks(SLOW_BODY_GRACE),
            forgiven_frames: (FORGIVEN_PER_SECOND.saturating_mul(period_millis) / 1000).max(1),
        }
    }
}

/// Bytes that `rate` per second amounts to in `span`; at least one.
pub(crate) fn bytes_at_rate(rate: u32, span: Duration) -> u64 {
    let millis = u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
    (u64::from(rate).saturating_mul(millis) / 1000).max(1)
}

/// What a heartbeat finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeoutStatus {
    /// It moves, or has the time to.
    Active,
    /// It has had no request for long: it may end.
    Idle,
    /// It holds things up: it has to end.
    Expired,
    /// The body of its request has come to a halt: that has to end.
    SlowBody,
}

/// What is known of how a connection moves. Begins with a connection that has sent nothing.
#[derive(Default)]
pub(crate) struct ActivityTracker {
    /// The tick at which the last request ended, or the connection began.
    idle_since: Cell<u32>,
    /// The last request has ended, not the first one been awaited.
    has_served: Cell<bool>,
    reads_at_idle: Cell<u32>,
    /// The tick at which a request head was seen arriving.
    head_since: Cell<Option<u32>>,
    is_http2: Cell<bool>,
    is_tunnel: Cell<bool>,
    /// The response to the request over HTTP/1 has begun.
    has_response: Cell<bool>,
    /// At which the body of a request comes, over HTTP/1.
    receive_rate: RateCheck,
    /// Ticks since that was found wanting.
    slow_body_ticks: Cell<u32>,
    /// Parts of response bodies that wait for the client.
    waiting_bodies: Cell<u32>,
    /// At which the client takes what waits for it.
    send_rate: RateCheck,
    was_blocked: Cell<bool>,
    /// The tick at which what the client sends was first seen discarded.
    lingering_since: Cell<Option<u32>>,
    /// The last tick at which a tunnel, or a connection that ends, was seen moving, and how far it had come.
    last_activity: Cell<(u32, u32)>,
}

impl ActivityTracker {
    pub(crate) fn new(now: u32) -> Self {
        Self {
            idle_since: Cell::new(now),
            last_activity: Cell::new((now, 0)),
            ..Self::default()
        }
    }

    /// Only now is HTTP spoken: what came before had a time of its own.
    pub(crate) fn begin_http(&self, now: u32) {
        self.idle_since.set(now);
    }

    /// The client speaks HTTP/2, which also reads frames that begin no request.
    pub(crate) fn set_http2(&self) {
        self.is_http2.set(true);
    }

    /// The connection has become a tunnel.
    pub(crate) fn begin_tunnel(&self, now: u32) {
        self.is_tunnel.set(true);
        self.last_activity.set((now, 0));
    }

    /// The response to a request over HTTP/1 begins.
    pub(crate) fn begin_response(&self) {
        self.has_response.set(true);
    }

    /// A request has ended.
    pub(crate) fn end_request(&self, io_state: &ConnectionIo, now: u32) {
        self.has_response.set(false);
        self.idle_since.set(now);
        self.has_served.set(true);
        self.head_since.set(None);
        self.lingering_since.set(None);
        self.last_activity.set((now, 0));
        self.reads_at_idle.set(io_state.reads());
    }

    /// A part of a response body begins to wait for the client, or waits no more.
    pub(crate) fn set_body_waiting(&self, is_waiting: bool) {
        let waiting = self.waiting_bodies.get();
        self.waiting_bodies.set(if is_waiting {
            waiting.saturating_add(1)
        } else {
            waiting.saturating_sub(1)
        });
    }

    /// Response bodies that wait for the client.
    pub(crate) fn waiting_bodies(&self) -> u32 {
        self.waiting_bodies.get()
    }

    /// Whether anything was read since the last request ended.
    pub(crate) fn has_read_since_request(&self, io_state: &ConnectionIo) -> bool {
        io_state.reads() != self.reads_at_idle.get()
    }

    /// Looks at the connection; to be called once at each tick.
    pub(crate) fn check(
        &self,
        io_state: &ConnectionIo,
        in_flight: u32,
        now: u32,
        timeouts: &TimeoutTicks,
    ) -> TimeoutStatus {
        if self.is_http2.get() {
            io_state.forgive(timeouts.forgiven_frames);
        }
        if self.is_tunnel.get() {
            return self.check_activity(io_state.io_count(), now, timeouts.tunnel);
        }
        if io_state.is_lingering() {
            let since = self.lingering_since.get().unwrap_or(now);
            self.lingering_since.set(Some(since));
            if now.wrapping_sub(since) > timeouts.discard {
                return TimeoutStatus::Expired;
            }
            return self.check_activity(io_state.reads(), now, timeouts.linger);
        }
        self.last_activity.set((now, 0));
        // A request that has ended may still wait for its client to take the response.
        if self.is_send_too_slow(io_state, timeouts) {
            return TimeoutStatus::Expired;
        }
        if in_flight == 0 {
            return self.check_idle(io_state, now, timeouts);
        }
        self.check_body(io_state, timeouts)
    }

    /// Whether the client takes less than it has to. Only ticks count at which data waits for it. An HTTP/2 stream
    /// without window has its own timer, and does not end the connection.
    fn is_send_too_slow(&self, io_state: &ConnectionIo, timeouts: &TimeoutTicks) -> bool {
        let (is_blocked, acked) = (io_state.is_blocked(), io_state.acked());
        let was_blocked = self.was_blocked.replace(is_blocked);
        let waits = is_blocked || (self.waiting_bodies.get() > 0 && !self.is_http2.get());
        if !waits || is_blocked != was_blocked {
            self.send_rate.restart(acked);
        }
        waits && !self.send_rate.is_met(acked, timeouts.send, timeouts.send_bytes_min)
    }

    fn check_activity(&self, io_count: u32, now: u32, timeout: u32) -> TimeoutStatus {
        let (since, before) = self.last_activity.get();
        if io_count != before {
            self.last_activity.set((now, io_count));
            TimeoutStatus::Active
        } else if now.wrapping_sub(since) > timeout {
            TimeoutStatus::Expired
        } else {
            TimeoutStatus::Active
        }
    }

    fn check_idle(&self, io_state: &ConnectionIo, now: u32, timeouts: &TimeoutTicks) -> TimeoutStatus {
        let idle_ticks = now.wrapping_sub(self.idle_since.get());
        let head_arrives = !self.is_http2.get() && self.has_read_since_request(io_state);
        let idle = match (self.has_served.get(), self.is_http2.get()) {
            (true, _) => timeouts.idle,
            // gRPC channels connect before their first call, and need a GOAWAY to reconnect without an error.
            (false, true) => timeouts.head,
            (false, false) if idle_ticks > timeouts.head => return TimeoutStatus::Expired,
            (false, false) => return TimeoutStatus::Active,
        };
        if head_arrives {
            let since = self.head_since.get().unwrap_or(now);
            self.head_since.set(Some(since));
            let is_late = now.wrapping_sub(since) > timeouts.head;
            return if is_late { TimeoutStatus::Expired } else { TimeoutStatus::Active };
        }
        if idle_ticks > idle.saturating_add(timeouts.head) {
            TimeoutStatus::Expired
        } else if idle_ticks > idle {
            // Politely first: HTTP/2 announces the last request that it will answer.
            TimeoutStatus::Idle
        } else {
            TimeoutStatus::Active
        }
    }

    /// Only ticks count at which the client owes bytes and the reader waits for them, so an upstream that
    /// takes its time is not held against the client. Who answers before the request has ended talks with the client: then
    /// only the silence of both has an end, which the upstream watches over.
    fn check_body(&self, io_state: &ConnectionIo, timeouts: &TimeoutTicks) -> TimeoutStatus {
        let bytes = io_state.body_bytes();
        if !io_state.is_in_body() || self.has_response.get() {
            self.receive_rate.restart(bytes);
            self.slow_body_ticks.set(0);
            return TimeoutStatus::Active;
        }
        if !io_state.awaits_body() || self.receive_rate.is_met(bytes, timeouts.body, timeouts.body_bytes_min) {
            return TimeoutStatus::Active;
        }
        // It is told once; what has not ended a while after that is cut off.
        let ticks = self.slow_body_ticks.get();
        self.slow_body_ticks.set(ticks.saturating_add(1));
        match io_state.violation() {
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
        head: 3,
        idle: 10,
        body: 4,
        body_bytes_min: 100,
        send: 5,
        send_bytes_min: 10,
        tunnel: 6,
        discard: 8,
        discard_draining: 2,
        linger: 2,
        slow_body_grace: 2,
        forgiven_frames: 1,
    };

    /// The first tick from `begin` at which something is found, and what.
    fn first_timeout(activity: &ActivityTracker, io_state: &ConnectionIo, in_flight: u32, begin: u32) -> (u32, TimeoutStatus) {
        let check = |tick| (tick, activity.check(io_state, in_flight, begin + tick, &TIMEOUTS));
        let mut ticks = (1..100).map(check);
        ticks.find(|(_, status)| *status != TimeoutStatus::Active).unwrap()
    }

    #[test]
    fn a_silent_client_is_stuck_before_its_first_request_and_idle_after() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        assert_eq!(first_timeout(&activity, &io_state, 0, 0), (4, TimeoutStatus::Expired));
        activity.end_request(&io_state, 20);
        assert_eq!(first_timeout(&activity, &io_state, 0, 20), (11, TimeoutStatus::Idle));
        assert_eq!(activity.check(&io_state, 0, 34, &TIMEOUTS), TimeoutStatus::Expired);
        // A head that arrives has its own time.
        activity.end_request(&io_state, 40);
        io_state.count_read();
        assert_eq!(first_timeout(&activity, &io_state, 0, 40), (5, TimeoutStatus::Expired));
    }

    #[test]
    fn a_body_has_to_come_at_its_least_rate_while_it_is_waited_for() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        let check = || activity.check(&io_state, 1, 0, &TIMEOUTS);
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
        // Nobody waits for it: the upstream is slow.
        io_state.set_body_state(true, false);
        assert_eq!(check(), TimeoutStatus::Active);
        io_state.set_body_state(true, true);
        assert_eq!(check(), TimeoutStatus::SlowBody);
        io_state.fail_body(Violation::BodyTooSlow);
        assert_eq!(first_timeout(&activity, &io_state, 1, 0).1, TimeoutStatus::Expired);
    }

    #[test]
    fn a_client_has_to_take_its_response_at_the_least_rate_while_it_waits() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        let check = || activity.check(&io_state, 1, 0, &TIMEOUTS);
        // A part waits for room in its stream; 10 bytes of others are taken in 5 ticks, then 9.
        activity.set_body_waiting(true);
        activity.set_body_waiting(true);
        activity.set_body_waiting(false);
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
        io_state.exclude_written(17);
        assert_eq!(check(), TimeoutStatus::Active);
        assert_eq!(check(), TimeoutStatus::Expired);
        activity.set_body_waiting(false);
        assert_eq!(check(), TimeoutStatus::Active);
        // The connection itself is blocked: no write goes on, and what was written is taken.
        let mut untaken = 1000;
        for _ in 0..20 {
            untaken -= 2;
            io_state.set_blocked(untaken);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        assert_eq!(first_timeout(&activity, &io_state, 1, 0).1, TimeoutStatus::Expired);
        // As long as room comes and goes, it moves.
        for _ in 0..20 {
            io_state.count_write(0);
            assert_eq!(check(), TimeoutStatus::Active);
            io_state.set_blocked(untaken);
            assert_eq!(check(), TimeoutStatus::Active);
        }
        // Its request has ended, and the client still has to take the response.
        activity.end_request(&io_state, 0);
        assert_eq!(first_timeout(&activity, &io_state, 0, 0).1, TimeoutStatus::Expired);
    }

    #[test]
    fn a_tunnel_lives_as_long_as_either_side_speaks() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        activity.begin_tunnel(0);
        for tick in 0..20 {
            if tick % 5 == 0 {
                io_state.count_write(1);
            }
            assert_eq!(activity.check(&io_state, 1, tick, &TIMEOUTS), TimeoutStatus::Active);
        }
        assert_eq!(first_timeout(&activity, &io_state, 1, 15), (7, TimeoutStatus::Expired));
    }

    #[test]
    fn what_is_sent_after_the_last_response_is_taken_for_a_while_and_less_long_in_silence() {
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        activity.check(&io_state, 0, 1, &TIMEOUTS);
        io_state.start_lingering();
        assert_eq!(first_timeout(&activity, &io_state, 0, 1), (3, TimeoutStatus::Expired));
        let (activity, io_state) = (ActivityTracker::new(0), ConnectionIo::default());
        io_state.start_lingering();
        for tick in 0..9 {
            io_state.count_read();
            assert_eq!(activity.check(&io_state, 0, tick, &TIMEOUTS), TimeoutStatus::Active);
        }
        io_state.count_read();
        assert_eq!(activity.check(&io_state, 0, 9, &TIMEOUTS), TimeoutStatus::Expired);
    }
}
