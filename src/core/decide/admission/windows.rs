//! The last stage: the request waits until its windows have a lease (gossip mode) or tokens (bounded mode).

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::state::{AdmissionEnd, LeaseStatus, Request, State};
use crate::decide::decision::Outcome;
use crate::decide::limiter::Limiter;
use crate::decide::waiting::{Waiting, Woken};
use crate::lease::window::participants::Lead;

/// A request changes queues with a new window. In a full table its rows can evict each other forever, so after this many
/// changes it is decided without a lease.
const MOVES_MAX: u32 = 8;

/// The resource that a request lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resource {
    Lease,
    Tokens,
}

/// The next step of [`WindowWait::poll`].
enum Next {
    Decide,
    Sleep,
    End(AdmissionEnd),
}

/// A request's wait for the rows that its latest decision lists as short.
#[derive(Debug, Default)]
pub(super) struct WindowWait {
    place: Option<(Resource, Waiting<'static>)>,
    lease_deadline: Option<Duration>,
    token_deadline: Option<Duration>,
    /// No more tokens will come: the next decision that lacks some is final.
    token_end: Option<AdmissionEnd>,
    moves: u32,
}

impl WindowWait {
    /// Decides the windows, and returns the wait that follows. A request with a `reserved` place in the leases precedes
    /// later ones.
    pub(super) fn start(state: &mut State, request: Request<'_>, reserved: Option<&Waiting<'_>>) -> Self {
        decide(state, request, reserved);
        Self::default()
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.place.as_ref()?.0 {
            Resource::Lease => self.lease_deadline,
            Resource::Tokens => self.token_deadline,
        }
    }

    /// Once this is ready, the caller drops the wait to leave the queues.
    pub(super) fn poll(&mut self, state: &mut State, request: Request<'_>) -> Poll<AdmissionEnd> {
        let Request { limiter, now, .. } = request;
        let mut has_decided = false;
        while !state.decision.short.is_empty() {
            let resource = if limiter.awaits_confirmation(&state.decision.short) {
                Resource::Lease
            } else {
                Resource::Tokens
            };
            let next = match (resource, self.token_end) {
                (Resource::Tokens, Some(end)) => Next::End(end),
                _ if now.monotonic < self.deadline_for(resource, state, request) => {
                    self.wait(resource, state, request, has_decided)
                }
                (Resource::Lease, _) => self.give_up_lease(state, request),
                (Resource::Tokens, _) if state.waited.for_tokens => {
                    self.token_end = Some(AdmissionEnd::TimedOut);
                    Next::Decide
                }
                (Resource::Tokens, _) => {
                    // Waiting is disabled. The tokens serve the client's next request.
                    want_tokens(state, limiter);
                    Next::End(AdmissionEnd::TimedOut)
                }
            };
            match next {
                Next::Decide => decide(state, request, self.place.as_ref().map(|(_, waiting)| waiting)),
                Next::Sleep => return Poll::Pending,
                Next::End(end) => return Poll::Ready(end),
            }
            has_decided = true;
        }
        Poll::Ready(match (state.decision.outcome, state.leases) {
            (Outcome::Denied { .. }, LeaseStatus::Bound) => AdmissionEnd::Exhausted,
            _ => state.admitted_end(),
        })
    }

    fn deadline_for(&mut self, resource: Resource, state: &State, request: Request<'_>) -> Duration {
        let now = request.now.monotonic;
        match resource {
            Resource::Tokens => *self
                .token_deadline
                .get_or_insert(now.saturating_add(state.wait_limits().tokens)),
            Resource::Lease => *self
                .lease_deadline
                .get_or_insert_with(|| now + state.lease_wait(request.limiter)),
        }
    }

    /// Ends the wait for a lease. If the arbiter is overloaded, all nodes get here, so each denies the requests
    /// that wait now, except for a key's first request on that node.
    fn give_up_lease(&mut self, state: &mut State, request: Request<'_>) -> Next {
        let Request { limiter, now, .. } = request;
        if let Some(later) = state.extend_or_time_out(request) {
            self.lease_deadline = Some(later);
            return Next::Decide;
        }
        if let Some((Resource::Lease, waiting)) = self.place.as_ref().filter(|_| state.waits_in_full(limiter))
        {
            let (counters, room) = (limiter.counters(), limiter.waiting());
            for short in &state.decision.short {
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
                state.replace_decision(denial);
                return Next::End(AdmissionEnd::TimedOut);
            }
        }
        state.leases = LeaseStatus::Ignored;
        Next::Decide
    }

    /// Queues the request and waits. Every change of queue is followed by a decision, so no wake-up is lost.
    fn wait(
        &mut self,
        resource: Resource,
        state: &mut State,
        request: Request<'_>,
        has_decided: bool,
    ) -> Next {
        let Some((_, waiting)) = self.place.as_mut().filter(|place| place.0 == resource) else {
            return self.enter(resource, state, request);
        };
        if !waiting.is_for(&state.decision.short) {
            // It keeps its place however full the queues are.
            waiting.turn_to(&state.decision.short);
            self.note_move(state, request.limiter);
            if resource == Resource::Tokens {
                want_tokens(state, request.limiter);
            }
            return Next::Decide;
        }
        if has_decided && resource == Resource::Lease {
            waiting.announce();
            state.wakes_replication = true;
        }
        match Pin::new(&mut *waiting).poll(&mut Context::from_waker(request.waker)) {
            Poll::Pending => Next::Sleep,
            Poll::Ready(Woken::Retry) => Next::Decide,
            Poll::Ready(Woken::Exhausted) => {
                let denied_by = waiting.denied_by();
                self.place = None;
                let Some(row) = denied_by else {
                    self.token_end = Some(AdmissionEnd::Exhausted);
                    return Next::Decide;
                };
                // Another decision could take the lease of a request that came earlier.
                request.denial_by(row).map_or(Next::Decide, |denial| {
                    state.replace_decision(denial);
                    Next::End(AdmissionEnd::Exhausted)
                })
            }
        }
    }

    fn enter(&mut self, resource: Resource, state: &mut State, request: Request<'_>) -> Next {
        self.place = None;
        let (limiter, short) = (request.limiter, &state.decision.short);
        let room = limiter.waiting();
        let waiting = match resource {
            Resource::Lease if limiter.is_spoken_for(short, request.now.wall) => {
                state.decision.short.clear();
                return Next::End(AdmissionEnd::Exhausted);
            }
            Resource::Lease => room.enter_shared_briefly(short),
            // Queued first, so that the tokens find the request.
            Resource::Tokens => room.enter_shared(short).filter(|_| want_tokens(state, limiter)),
        };
        match (resource, &waiting) {
            (Resource::Lease, Some(_)) => state.waited.for_lease = true,
            (Resource::Tokens, Some(_)) => state.waited.for_tokens = true,
            (Resource::Lease, None) => state.leases = LeaseStatus::Ignored,
            (Resource::Tokens, None) => return Next::End(AdmissionEnd::QueueFull),
        }
        self.place = waiting.map(|waiting| (resource, waiting));
        self.note_move(state, limiter);
        Next::Decide
    }

    fn note_move(&mut self, state: &mut State, limiter: &Limiter) {
        self.moves += 1;
        if self.moves > MOVES_MAX && !limiter.counters().lead().is_free() {
            state.leases = LeaseStatus::Ignored;
        }
    }
}

/// Returns false if replication has too many rows to ask for.
fn want_tokens(state: &mut State, limiter: &Limiter) -> bool {
    state.wakes_replication = true;
    limiter.want(&state.decision.short)
}

/// Decides the windows again, for a request that has this place in the queues.
fn decide(state: &mut State, request: Request<'_>, waiting: Option<&Waiting<'_>>) {
    let counters = request.limiter.counters();
    let lead = if state.leases == LeaseStatus::Ignored {
        counters.note_lease_timeout(request.now.wall);
        Lead::FREE
    } else {
        counters.lead()
    };
    waiting.inspect(|waiting| waiting.set_deciding(true));
    let decision = request.check_windows(lead);
    waiting.inspect(|waiting| waiting.set_deciding(decision.short.is_empty()));
    state.replace_decision(decision);
}
