//! The timeouts and minimum data rates of a client connection. The worker checks them at each tick, so requests read no clock
//! and set no timer for them. Pure: time is given in ticks.

use std::cell::Cell;
use std::time::Duration;

use weir_config::ProxyConfig;

use super::io_state::ConnectionIo;
use crate::protocol::body::{LAST_PATIENCE, Rate, SILENCE_MAX};
use crate::protocol::http1::Violation;

/// How long a client that was told that its request is too slow may take to notice.
const TOLD: Duration = Duration::from_secs(2);
/// HTTP/2 control frames, and streams without a response, that are forgiven each second.
const CONTROL_PER_SECOND: u32 = 100;

/// How long a connection may do nothing, in ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Allowed {
    /// While a request head is awaited or arriving.
    pub(crate) head: u32,
    /// Between requests.
    pub(crate) idle: u32,
    /// Over which the rate of a body is taken.
    pub(crate) body: u32,
    /// Least bytes of a body in that time.
    pub(crate) body_bytes: u64,
    /// Over which the rate is taken at which a client takes what waits for it.
    pub(crate) send: u32,
    /// Least bytes that it takes in that time.
    pub(crate) send_bytes: u64,
    /// While a tunnel is silent both ways.
    pub(crate) tunnel: u32,
    /// While what a client still sends is discarded, as long as it sends something.
    pub(crate) discard: u32,
    /// The same once the connection is to end in any case.
    pub(crate) discard_last: u32,
    /// While it then sends nothing, and does not close either.
    pub(crate) linger: u32,
    /// After it was told that its request is too slow.
    pub(crate) told: u32,
    /// Control frames of HTTP/2 that a tick makes up for.
    pub(crate) control_frames: u32,
}

impl Allowed {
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
            body_bytes: bytes_at_rate(config.body_rate_min, config.body_timeout),
            send: ticks(config.send_timeout),
            send_bytes: bytes_at_rate(config.send_rate_min, config.send_timeout),
            tunnel: ticks(config.tunnel_timeout),
            discard: ticks(config.discard_timeout),
            discard_last: ticks(LAST_PATIENCE.min(config.discard_timeout)),
            linger: ticks(SILENCE_MAX.min(config.discard_timeout)),
            told: ticks(TOLD),
            control_frames: (CONTROL_PER_SECOND.saturating_mul(period_millis) / 1000).max(1),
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
pub(crate) enum Finding {
    /// It moves, or has the time to.
    Fine,
    /// It has had no request for long: it may end.
    Idle,
    /// It holds things up: it has to end.
    Stuck,
    /// The body of its request has come to a halt: that has to end.
    SlowBody,
}

/// What is known of how a connection moves. Begins with a connection that has sent nothing.
#[derive(Default)]
pub(crate) struct Pace {
    /// The tick at which the last request ended, or the connection began.
    quiet_since: Cell<u32>,
    /// The last request has ended, not the first one been awaited.
    has_served: Cell<bool>,
    reads_when_quiet: Cell<u32>,
    /// The tick at which a request head was seen arriving.
    head_since: Cell<Option<u32>>,
    is_http2: Cell<bool>,
    is_tunnel: Cell<bool>,
    /// The response to the request over HTTP/1 has begun.
    has_response: Cell<bool>,
    /// At which the body of a request comes, over HTTP/1.
    receiving: Rate,
    /// Ticks since that was found wanting.
    told: Cell<u32>,
    /// Parts of response bodies that wait for the client.
    waiting: Cell<u32>,
    /// At which the client takes what waits for it.
    sending: Rate,
    was_blocked: Cell<bool>,
    /// The tick at which what the client sends was first seen discarded.
    lingers_since: Cell<Option<u32>>,
    /// The last tick at which a tunnel, or a connection that ends, was seen moving, and how far it had come.
    moved: Cell<(u32, u32)>,
}

impl Pace {
    pub(crate) fn new(now: u32) -> Self {
        Self {
            quiet_since: Cell::new(now),
            moved: Cell::new((now, 0)),
            ..Self::default()
        }
    }

    /// Only now is HTTP spoken: what came before had a time of its own.
    pub(crate) fn begins(&self, now: u32) {
        self.quiet_since.set(now);
    }

    /// The client speaks HTTP/2, which also reads frames that begin no request.
    pub(crate) fn note_http2(&self) {
        self.is_http2.set(true);
    }

    /// The connection has become a tunnel.
    pub(crate) fn became_tunnel(&self, now: u32) {
        self.is_tunnel.set(true);
        self.moved.set((now, 0));
    }

    /// The response to a request over HTTP/1 begins.
    pub(crate) fn response_began(&self) {
        self.has_response.set(true);
    }

    /// A request has ended.
    pub(crate) fn request_ended(&self, ledger: &ConnectionIo, now: u32) {
        self.has_response.set(false);
        self.quiet_since.set(now);
        self.has_served.set(true);
        self.head_since.set(None);
        self.lingers_since.set(None);
        self.moved.set((now, 0));
        self.reads_when_quiet.set(ledger.reads());
    }

    /// A part of a response body begins to wait for the client, or waits no more.
    pub(crate) fn body_waits(&self, waits: bool) {
        let waiting = self.waiting.get();
        self.waiting.set(if waits {
            waiting.saturating_add(1)
        } else {
            waiting.saturating_sub(1)
        });
    }

    /// Response bodies that wait for the client.
    pub(crate) fn waiting_bodies(&self) -> u32 {
        self.waiting.get()
    }

    /// Whether anything was read since the last request ended.
    pub(crate) fn has_read_since_request(&self, ledger: &ConnectionIo) -> bool {
        ledger.reads() != self.reads_when_quiet.get()
    }

    /// Looks at the connection; to be called once at each tick.
    pub(crate) fn check(
        &self,
        ledger: &ConnectionIo,
        in_flight: u32,
        now: u32,
        allowed: &Allowed,
    ) -> Finding {
        if self.is_http2.get() {
            ledger.make_up(allowed.control_frames);
        }
        if self.is_tunnel.get() {
            return self.check_moves(ledger.moves(), now, allowed.tunnel);
        }
        if ledger.is_lingering() {
            let since = self.lingers_since.get().unwrap_or(now);
            self.lingers_since.set(Some(since));
            if now.wrapping_sub(since) > allowed.discard {
                return Finding::Stuck;
            }
            return self.check_moves(ledger.reads(), now, allowed.linger);
        }
        self.moved.set((now, 0));
        // A request that has ended may still wait for its client to take the response.
        if self.is_untaken(ledger, allowed) {
            return Finding::Stuck;
        }
        if in_flight == 0 {
            return self.check_quiet(ledger, now, allowed);
        }
        self.check_body(ledger, allowed)
    }

    /// Whether the client takes less than it has to. Only ticks count at which data waits for it. An HTTP/2 stream
    /// without window has its own timer, and does not end the connection.
    fn is_untaken(&self, ledger: &ConnectionIo, allowed: &Allowed) -> bool {
        let (is_blocked, taken) = (ledger.is_blocked(), ledger.taken());
        let was_blocked = self.was_blocked.replace(is_blocked);
        let waits = is_blocked || (self.waiting.get() > 0 && !self.is_http2.get());
        if !waits || is_blocked != was_blocked {
            self.sending.begin(taken);
        }
        waits && !self.sending.is_kept(taken, allowed.send, allowed.send_bytes)
    }

    fn check_moves(&self, moves: u32, now: u32, allowed: u32) -> Finding {
        let (since, before) = self.moved.get();
        if moves != before {
            self.moved.set((now, moves));
            Finding::Fine
        } else if now.wrapping_sub(since) > allowed {
            Finding::Stuck
        } else {
            Finding::Fine
        }
    }

    fn check_quiet(&self, ledger: &ConnectionIo, now: u32, allowed: &Allowed) -> Finding {
        let silence = now.wrapping_sub(self.quiet_since.get());
        let head_arrives = !self.is_http2.get() && self.has_read_since_request(ledger);
        let idle = match (self.has_served.get(), self.is_http2.get()) {
            (true, _) => allowed.idle,
            // gRPC channels connect before their first call, and need a GOAWAY to reconnect without an error.
            (false, true) => allowed.head,
            (false, false) if silence > allowed.head => return Finding::Stuck,
            (false, false) => return Finding::Fine,
        };
        if head_arrives {
            let since = self.head_since.get().unwrap_or(now);
            self.head_since.set(Some(since));
            let is_late = now.wrapping_sub(since) > allowed.head;
            return if is_late { Finding::Stuck } else { Finding::Fine };
        }
        if silence > idle.saturating_add(allowed.head) {
            Finding::Stuck
        } else if silence > idle {
            // Politely first: HTTP/2 announces the last request that it will answer.
            Finding::Idle
        } else {
            Finding::Fine
        }
    }

    /// Only ticks count at which the client owes bytes and the reader waits for them, so an upstream that
    /// takes its time is not held against the client. Who answers before the request has ended talks with the client: then
    /// only the silence of both has an end, which the upstream watches over.
    fn check_body(&self, ledger: &ConnectionIo, allowed: &Allowed) -> Finding {
        let bytes = ledger.body_bytes();
        if !ledger.is_in_body() || self.has_response.get() {
            self.receiving.begin(bytes);
            self.told.set(0);
            return Finding::Fine;
        }
        if !ledger.is_starving() || self.receiving.is_kept(bytes, allowed.body, allowed.body_bytes) {
            return Finding::Fine;
        }
        // It is told once; what has not ended a while after that is cut off.
        let told = self.told.get();
        self.told.set(told.saturating_add(1));
        match ledger.broken() {
            None => Finding::SlowBody,
            Some(Violation::BodyTooSlow) if told < allowed.told => Finding::Fine,
            Some(_) => Finding::Stuck,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALLOWED: Allowed = Allowed {
        head: 3,
        idle: 10,
        body: 4,
        body_bytes: 100,
        send: 5,
        send_bytes: 10,
        tunnel: 6,
        discard: 8,
        discard_last: 2,
        linger: 2,
        told: 2,
        control_frames: 1,
    };

    /// The first tick from `begin` at which something is found, and what.
    fn found(pace: &Pace, ledger: &ConnectionIo, in_flight: u32, begin: u32) -> (u32, Finding) {
        let check = |tick| (tick, pace.check(ledger, in_flight, begin + tick, &ALLOWED));
        let mut ticks = (1..100).map(check);
        ticks.find(|(_, finding)| *finding != Finding::Fine).unwrap()
    }

    #[test]
    fn a_silent_client_is_stuck_before_its_first_request_and_idle_after() {
        let (pace, ledger) = (Pace::new(0), ConnectionIo::default());
        assert_eq!(found(&pace, &ledger, 0, 0), (4, Finding::Stuck));
        pace.request_ended(&ledger, 20);
        assert_eq!(found(&pace, &ledger, 0, 20), (11, Finding::Idle));
        assert_eq!(pace.check(&ledger, 0, 34, &ALLOWED), Finding::Stuck);
        // A head that arrives has its own time.
        pace.request_ended(&ledger, 40);
        ledger.count_read();
        assert_eq!(found(&pace, &ledger, 0, 40), (5, Finding::Stuck));
    }

    #[test]
    fn a_body_has_to_come_at_its_least_rate_while_it_is_waited_for() {
        let (pace, ledger) = (Pace::new(0), ConnectionIo::default());
        let check = || pace.check(&ledger, 1, 0, &ALLOWED);
        assert_eq!(check(), Finding::Fine);
        ledger.set_body(true, true);
        for _ in 0..5 {
            ledger.count_body(25);
            assert_eq!(check(), Finding::Fine);
        }
        for _ in 0..4 {
            ledger.count_body(24);
            assert_eq!(check(), Finding::Fine);
        }
        // Nobody waits for it: the upstream is slow.
        ledger.set_body(true, false);
        assert_eq!(check(), Finding::Fine);
        ledger.set_body(true, true);
        assert_eq!(check(), Finding::SlowBody);
        ledger.break_off(Violation::BodyTooSlow);
        assert_eq!(found(&pace, &ledger, 1, 0).1, Finding::Stuck);
    }

    #[test]
    fn a_client_has_to_take_its_response_at_the_least_rate_while_it_waits() {
        let (pace, ledger) = (Pace::new(0), ConnectionIo::default());
        let check = || pace.check(&ledger, 1, 0, &ALLOWED);
        // A part waits for room in its stream; 10 bytes of others are taken in 5 ticks, then 9.
        pace.body_waits(true);
        pace.body_waits(true);
        pace.body_waits(false);
        for _ in 0..5 {
            ledger.count_write(2);
            assert_eq!(check(), Finding::Fine);
        }
        assert_eq!(check(), Finding::Fine);
        for _ in 0..4 {
            ledger.count_write(2);
            assert_eq!(check(), Finding::Fine);
        }
        ledger.count_write(1 + 17);
        ledger.discount(17);
        assert_eq!(check(), Finding::Fine);
        assert_eq!(check(), Finding::Stuck);
        pace.body_waits(false);
        assert_eq!(check(), Finding::Fine);
        // The connection itself is blocked: no write goes on, and what was written is taken.
        let mut untaken = 1000;
        for _ in 0..20 {
            untaken -= 2;
            ledger.block(untaken);
            assert_eq!(check(), Finding::Fine);
        }
        assert_eq!(found(&pace, &ledger, 1, 0).1, Finding::Stuck);
        // As long as room comes and goes, it moves.
        for _ in 0..20 {
            ledger.count_write(0);
            assert_eq!(check(), Finding::Fine);
            ledger.block(untaken);
            assert_eq!(check(), Finding::Fine);
        }
        // Its request has ended, and the client still has to take the response.
        pace.request_ended(&ledger, 0);
        assert_eq!(found(&pace, &ledger, 0, 0).1, Finding::Stuck);
    }

    #[test]
    fn a_tunnel_lives_as_long_as_either_side_speaks() {
        let (pace, ledger) = (Pace::new(0), ConnectionIo::default());
        pace.became_tunnel(0);
        for tick in 0..20 {
            if tick % 5 == 0 {
                ledger.count_write(1);
            }
            assert_eq!(pace.check(&ledger, 1, tick, &ALLOWED), Finding::Fine);
        }
        assert_eq!(found(&pace, &ledger, 1, 15), (7, Finding::Stuck));
    }

    #[test]
    fn what_is_sent_after_the_last_response_is_taken_for_a_while_and_less_long_in_silence() {
        let (pace, ledger) = (Pace::new(0), ConnectionIo::default());
        pace.check(&ledger, 0, 1, &ALLOWED);
        ledger.linger();
        assert_eq!(found(&pace, &ledger, 0, 1), (3, Finding::Stuck));
        let (pace, ledger) = (Pace::new(0), ConnectionIo::default());
        ledger.linger();
        for tick in 0..9 {
            ledger.count_read();
            assert_eq!(pace.check(&ledger, 0, tick, &ALLOWED), Finding::Fine);
        }
        ledger.count_read();
        assert_eq!(pace.check(&ledger, 0, 9, &ALLOWED), Finding::Stuck);
    }
}
