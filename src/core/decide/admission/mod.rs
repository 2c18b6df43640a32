//! The admission state machine: a request that waits for a lease (gossip mode) or for tokens (bounded mode).
//! `gated` adds the stages for bans, queues, token buckets and concurrency limits.
//!
//! The proxy, the rate limit service and the simulator all drive this type. It does no I/O: the driver supplies the time
//! and a waker, polls again at [`Admission::deadline`], and wakes replication when asked to. Dropping it cancels the wait
//! and counts nothing.

mod gated;
mod lease_place;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use self::gated::{Gated, Request};
use super::decision::{Charge, Decision, Due, Outcome};
use super::limiter::Limiter;
use super::rules::compiled::RuleTable;
use super::waiting::{Waiting, Woken};
use crate::lease::pool::Permit;
use crate::lease::window::participants::Lead;
use crate::lease::window::size::peer_timeout;
use weir_rules::{Now, UnixMillis};

/// A request outlasts the timeout of an arbiter, the next arbiter's timeout of the same node, and the round trips.
const LEASE_WAIT_TIMEOUTS: u32 = 3;
/// A request changes queues with a new window. In a full table its rows can evict each other forever, so after this many
/// changes it is decided without a lease.
const MOVES_MAX: u32 = 8;
/// After a stall, waiting requests check this often whether the node has caught up.
const STALL_RETRY: Duration = Duration::from_millis(5);

/// The longest waits of a request. Zero disables a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitLimits {
    tokens: Duration,
    lease: Duration,
    has_queues: bool,
}

impl WaitLimits {
    /// The default of `sync.confirmation_wait`, and the cap of a wait for tokens that follows the round-trip time. Enough
    /// for 2.5 round trips between any two regions.
    pub const CAP: Duration = weir_rules::WAIT_MAX;

    const NONE: Self = Self {
        tokens: Duration::ZERO,
        lease: Duration::ZERO,
        has_queues: false,
    };

    /// Waits up to `tokens` in bounded mode. The wait for a lease follows the round-trip time, up to `lease`.
    #[must_use]
    pub fn new(tokens: Duration, lease: Duration) -> Self {
        Self {
            tokens,
            lease,
            has_queues: false,
        }
    }

    /// Also lets the request wait in the queues of its rules.
    #[must_use]
    pub fn with_queues(self) -> Self {
        Self {
            has_queues: true,
            ..self
        }
    }

    /// Returns a wait for tokens that follows the round-trip time: `base` on a local network.
    #[must_use]
    pub fn for_tokens(base: Duration, round_trip: Duration) -> Duration {
        weir_rules::token_wait(base, round_trip)
    }
}

/// How an admission ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AdmissionEnd {
    /// Admitted with a lease or tokens.
    Served,
    /// Denied because the limit is reached.
    Exhausted,
    /// The wait ran out. Without tokens the request was denied; without a lease the replicated counts decided it.
    TimedOut,
    /// Denied because too many requests wait for tokens.
    QueueFull,
}

/// The resource that a request lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resource {
    Lease,
    Tokens,
}

/// A request whose first decision listed rows in [`Decision::short`].
#[derive(Debug)]
pub struct Admission {
    limits: WaitLimits,
    /// The latest decision.
    decision: Decision,
    place: Option<(Resource, Waiting<'static>)>,
    lease_deadline: Option<Duration>,
    token_deadline: Option<Duration>,
    /// No more tokens will come: the next decision that lacks some is final.
    token_end: Option<AdmissionEnd>,
    moves: u32,
    has_waited_for_tokens: bool,
    has_waited_for_lease: bool,
    /// The wait for a lease has run out.
    is_unleased: bool,
    /// The replicated counts alone decide its windows.
    ignores_leases: bool,
    /// Since when it waits for the node to catch up after a stall, and when it checks again.
    stalled_since: Option<Duration>,
    stall_deadline: Option<Duration>,
    has_extended_wait: bool,
    wakes_replication: bool,
    /// The rules at the first poll.
    first_table: Option<Arc<RuleTable>>,
    gated: Option<Box<Gated>>,
}

impl Admission {
    /// Continues `decision`, the result of [`Limiter::check_with`].
    #[must_use]
    pub fn new(decision: Decision, limits: WaitLimits) -> Self {
        Self {
            limits,
            decision,
            place: None,
            lease_deadline: None,
            token_deadline: None,
            token_end: None,
            moves: 0,
            has_waited_for_tokens: false,
            has_waited_for_lease: false,
            is_unleased: false,
            ignores_leases: false,
            stalled_since: None,
            stall_deadline: None,
            has_extended_wait: false,
            wakes_replication: false,
            first_table: None,
            gated: None,
        }
    }

    /// Decides `charges` without waiting.
    pub(crate) fn decide_now(
        limiter: &Limiter,
        table: &Arc<RuleTable>,
        charges: &[Charge],
        wall: UnixMillis,
    ) -> (Decision, Permit) {
        let now = Now {
            wall,
            ..Now::default()
        };
        let mut admission = Self::new(Decision::undecided(), WaitLimits::NONE);
        let mut gated = Gated::new(None, now);
        let request = Request {
            limiter,
            table,
            charges,
            now,
        };
        let progress = gated.poll(&mut admission, request, &mut Context::from_waker(Waker::noop()));
        debug_assert!(progress.is_ready(), "a request without wait limits never waits");
        if admission.wakes_replication {
            admission.decision.due = admission.decision.due.max(Due::Wake);
        }
        (admission.decision, gated.permit)
    }

    /// Advances the request with the same `charges` as its first decision. Once this is ready, take the result with
    /// [`Admission::into_decision`]. After every call, check [`Admission::take_wake`].
    pub fn poll(
        &mut self,
        limiter: &Limiter,
        charges: &[Charge],
        now: Now,
        context: &mut Context<'_>,
    ) -> Poll<AdmissionEnd> {
        if self.awaits_catch_up(limiter, charges, now) {
            return Poll::Pending;
        }
        let table = &limiter.table_for(self.first_table.as_ref(), charges);
        self.first_table.get_or_insert_with(|| Arc::clone(table));
        let request = Request {
            limiter,
            table,
            charges,
            now,
        };
        let new = || {
            self.decision
                .is_undecided()
                .then(|| Box::new(Gated::new(Some(self.limits), now)))
        };
        let Some(mut gated) = self.gated.take().or_else(new) else {
            return self.poll_windows(request, context);
        };
        let progress = gated.poll(self, request, context);
        self.gated = Some(gated);
        progress
    }

    /// Returns whether the request must wait because the node has stalled, so that its leases may be void.
    fn awaits_catch_up(&mut self, limiter: &Limiter, charges: &[Charge], now: Now) -> bool {
        if limiter.is_in_touch(now.wall) || !limiter.relies_on_peers(charges, now.wall) {
            (self.stalled_since, self.stall_deadline) = (None, None);
            return false;
        }
        let until = *self.stalled_since.get_or_insert(now.monotonic) + self.limits.lease;
        let waits = now.monotonic < until;
        self.stall_deadline = waits.then(|| until.min(now.monotonic + STALL_RETRY));
        self.wakes_replication |= waits;
        waits
    }

    /// Returns a later deadline if the wait for an arbiter has run out because this node stalled. A request gets only one
    /// extension.
    fn extend_wait(&mut self, limiter: &Limiter, now: Now) -> Option<Duration> {
        let since_stall = now.wall.since(limiter.counters().pulse().resumed_at());
        let left = lease_wait(limiter, self.limits).saturating_sub(since_stall);
        (!left.is_zero() && !std::mem::replace(&mut self.has_extended_wait, true))
            .then(|| now.monotonic + left)
    }

    /// Returns whether a healthy arbiter answers within its wait. A shorter one, which is configured, often runs out.
    fn waits_in_full(&self, limiter: &Limiter) -> bool {
        self.limits.lease >= peer_timeout(limiter.counters().round_trip())
    }

    /// Decides the windows again, with fresh deadlines. A request with a `reserved` place in the leases precedes later ones.
    fn restart_windows(&mut self, request: Request<'_>, reserved: Option<Waiting<'static>>) {
        (self.lease_deadline, self.token_deadline, self.token_end) = (None, None, None);
        self.moves = 0;
        self.place = reserved.map(|waiting| (Resource::Lease, waiting));
        self.decide(request);
        self.place = None;
    }

    fn poll_windows(&mut self, request: Request<'_>, context: &mut Context<'_>) -> Poll<AdmissionEnd> {
        let Request { limiter, now, .. } = request;
        let mut has_decided = false;
        while !self.decision.short.is_empty() {
            let resource = if limiter.awaits_confirmation(&self.decision.short) {
                Resource::Lease
            } else {
                Resource::Tokens
            };
            let next = match (resource, self.token_end) {
                (Resource::Tokens, Some(end)) => Next::End(end),
                _ if now.monotonic >= self.deadline_for(resource, limiter, now) => {
                    self.give_up(resource, request)
                }
                _ => self.wait(resource, request, has_decided, context),
            };
            match next {
                Next::Decide => self.decide(request),
                Next::Sleep => return Poll::Pending,
                Next::End(end) => return self.end(end),
            }
            has_decided = true;
        }
        self.end(match self.decision.outcome {
            _ if self.is_unleased => AdmissionEnd::TimedOut,
            Outcome::Admitted => AdmissionEnd::Served,
            Outcome::Denied { .. } => AdmissionEnd::Exhausted,
        })
    }

    /// Returns the monotonic time at which to poll again if the waker is not woken.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        let own = || {
            self.gated
                .as_ref()
                .map_or_else(|| self.window_deadline(), |gated| gated.deadline)
        };
        self.stall_deadline.or_else(own)
    }

    fn window_deadline(&self) -> Option<Duration> {
        match self.place.as_ref()?.0 {
            Resource::Lease => self.lease_deadline,
            Resource::Tokens => self.token_deadline,
        }
    }

    /// Returns whether replication must be woken, and resets that.
    pub fn take_wake(&mut self) -> bool {
        std::mem::take(&mut self.wakes_replication)
    }

    /// Returns whether the request has been queued for tokens.
    #[must_use]
    pub fn has_waited_for_tokens(&self) -> bool {
        self.has_waited_for_tokens
    }

    /// Returns whether the request has been queued for a lease.
    #[must_use]
    pub fn has_waited_for_lease(&self) -> bool {
        self.has_waited_for_lease
    }

    /// Returns whether the request was decided without the lease that it needed, so that the limit may be exceeded.
    #[must_use]
    pub fn is_unleased(&self) -> bool {
        self.is_unleased
    }

    /// Returns whether the request has waited in the queue of a rule.
    #[must_use]
    pub fn has_queued(&self) -> bool {
        self.gated.as_ref().is_some_and(|gated| gated.has_queued)
    }

    /// Takes the concurrency slots of an admitted request. They are released with this admission otherwise.
    pub fn take_permit(&mut self) -> Permit {
        let gated = self.gated.as_mut();
        gated
            .map(|gated| std::mem::take(&mut gated.permit))
            .unwrap_or_default()
    }

    /// Returns the latest decision.
    #[must_use]
    pub fn into_decision(self) -> Decision {
        self.decision
    }

    fn deadline_for(&mut self, resource: Resource, limiter: &Limiter, now: Now) -> Duration {
        match resource {
            Resource::Tokens => *self
                .token_deadline
                .get_or_insert(now.monotonic.saturating_add(self.limits.tokens)),
            Resource::Lease => *self
                .lease_deadline
                .get_or_insert_with(|| now.monotonic + lease_wait(limiter, self.limits)),
        }
    }

    fn give_up(&mut self, resource: Resource, request: Request<'_>) -> Next {
        let limiter = request.limiter;
        match resource {
            Resource::Lease => return self.give_up_lease(request),
            Resource::Tokens if self.has_waited_for_tokens => self.token_end = Some(AdmissionEnd::TimedOut),
            Resource::Tokens => {
                // Waiting is disabled. The tokens serve the client's next request.
                self.want_tokens(limiter);
                return Next::End(AdmissionEnd::TimedOut);
            }
        }
        Next::Decide
    }

    /// Ends the wait for a lease. If the arbiter is overloaded, all nodes get here, so each denies the requests
    /// that wait now, except for a key's first request on that node.
    fn give_up_lease(&mut self, request: Request<'_>) -> Next {
        let Request { limiter, now, .. } = request;
        if let Some(later) = self.extend_wait(limiter, now) {
            self.lease_deadline = Some(later);
            return Next::Decide;
        }
        self.is_unleased = true;
        limiter.counters().note_lease_timeout(now.wall);
        if let Some((Resource::Lease, waiting)) = self.place.as_ref().filter(|_| self.waits_in_full(limiter))
        {
            let (counters, room) = (limiter.counters(), limiter.waiting());
            for short in &self.decision.short {
                let row = counters.leased_row(short.row, now.wall);
                let (own, hits) = row.map_or((0, 0), |row| (row.view.own, row.unused()));
                if own > 0 {
                    room.remain(short.row, hits);
                } else {
                    room.keep_first(short.row, hits);
                }
            }
            let denial_by = |row| limiter.final_denial_by(request.table, request.charges, row, now.wall);
            if let Some(denial) = waiting.denied_by().and_then(denial_by) {
                self.replace_decision(denial);
                return Next::End(AdmissionEnd::TimedOut);
            }
        }
        self.ignores_leases = true;
        Next::Decide
    }

    /// Queues the request and waits. Every change of queue is followed by a decision, so no wake-up is lost.
    fn wait(
        &mut self,
        resource: Resource,
        Request {
            limiter,
            table,
            charges,
            now,
        }: Request<'_>,
        has_decided: bool,
        context: &mut Context<'_>,
    ) -> Next {
        let Some((_, waiting)) = self
            .place
            .as_mut()
            .filter(|(queued_for, _)| *queued_for == resource)
        else {
            return self.enter(resource, limiter, now);
        };
        if !waiting.is_for(&self.decision.short) {
            // It keeps its place however full the queues are.
            waiting.turn_to(&self.decision.short);
            self.note_move(limiter);
            if resource == Resource::Tokens {
                self.want_tokens(limiter);
            }
            return Next::Decide;
        }
        if has_decided && resource == Resource::Lease {
            waiting.announce();
            self.wakes_replication = true;
        }
        match Pin::new(&mut *waiting).poll(context) {
            Poll::Pending => Next::Sleep,
            Poll::Ready(Woken::Retry) => Next::Decide,
            Poll::Ready(Woken::Exhausted) => {
                let Some(row) = waiting.denied_by() else {
                    self.place = None;
                    self.token_end = Some(AdmissionEnd::Exhausted);
                    return Next::Decide;
                };
                self.place = None;
                // Another decision could take the lease of a request that came earlier.
                limiter
                    .denial_by(table, charges, row, now.wall)
                    .map_or(Next::Decide, |denial| {
                        self.replace_decision(denial);
                        Next::End(AdmissionEnd::Exhausted)
                    })
            }
        }
    }

    fn enter(&mut self, resource: Resource, limiter: &Limiter, now: Now) -> Next {
        self.place = None;
        let (room, short) = (limiter.waiting(), &self.decision.short);
        let waiting = match resource {
            Resource::Lease if limiter.is_spoken_for(short, now.wall) => {
                self.decision.short.clear();
                return Next::End(AdmissionEnd::Exhausted);
            }
            Resource::Lease => room.enter_shared_briefly(short),
            // Queued first, so that the tokens find the request.
            Resource::Tokens => room.enter_shared(short).filter(|_| self.want_tokens(limiter)),
        };
        match (resource, &waiting) {
            (Resource::Lease, Some(_)) => self.has_waited_for_lease = true,
            (Resource::Tokens, Some(_)) => self.has_waited_for_tokens = true,
            (Resource::Lease, None) => self.ignores_leases = true,
            (Resource::Tokens, None) => return Next::End(AdmissionEnd::QueueFull),
        }
        self.place = waiting.map(|waiting| (resource, waiting));
        self.note_move(limiter);
        Next::Decide
    }

    fn note_move(&mut self, limiter: &Limiter) {
        self.moves += 1;
        self.ignores_leases |= self.moves > MOVES_MAX && !limiter.counters().lead().is_free();
    }

    /// Returns false if replication has too many rows to ask for.
    fn want_tokens(&mut self, limiter: &Limiter) -> bool {
        self.wakes_replication = true;
        limiter.want(&self.decision.short)
    }

    fn decide(
        &mut self,
        Request {
            limiter,
            table,
            charges,
            now,
        }: Request<'_>,
    ) {
        let lead = if self.ignores_leases {
            self.is_unleased = true;
            limiter.counters().note_lease_timeout(now.wall);
            Lead::FREE
        } else {
            limiter.counters().lead()
        };
        let waiting = self.place.as_ref().map(|(_, waiting)| waiting);
        waiting.inspect(|waiting| waiting.set_deciding(true));
        let decision = limiter.check_all(table, charges, lead, now.wall);
        waiting.inspect(|waiting| waiting.set_deciding(decision.short.is_empty()));
        self.replace_decision(decision);
    }

    fn replace_decision(&mut self, decision: Decision) {
        self.decision = Decision {
            created: self.decision.created || decision.created,
            ..decision
        };
    }

    fn end(&mut self, end: AdmissionEnd) -> Poll<AdmissionEnd> {
        self.place = None;
        Poll::Ready(end)
    }
}

/// Returns the longest wait for an arbiter.
fn lease_wait(limiter: &Limiter, limits: WaitLimits) -> Duration {
    (peer_timeout(limiter.counters().round_trip()) * LEASE_WAIT_TIMEOUTS).min(limits.lease)
}

/// The next step of [`Admission::poll`].
enum Next {
    Decide,
    Sleep,
    End(AdmissionEnd),
}
