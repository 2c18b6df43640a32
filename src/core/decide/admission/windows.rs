//! The last stage: the request waits until its windows have a lease (gossip mode) or tokens (bounded mode).

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::state::{AdmissionEnd, AdmissionState, LeaseEnforcement, RequestContext};
use crate::decide::decision::Outcome;
use crate::decide::limiter::Limiter;
use crate::decide::waiting::{Reserve, WaitHandle, WakeReason};
use crate::lease::window::participants::LeaseScope;

/// The maximum number of times that a request can move to another queue before it is decided without a lease. A request moves
/// when a new window starts or its row is evicted. In a full table, the request's rows could evict each other forever.
const REQUEUES_MAX: u32 = 8;

/// The resource that a request lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AwaitedResource {
    Lease,
    Tokens,
}

/// The next step of [`WindowWait::poll`].
enum WaitStep {
    Decide,
    Sleep,
    End(AdmissionEnd),
}

/// A request's wait for the rows in [`Decision::short`](crate::decide::Decision::short) of its latest decision.
#[derive(Debug, Default)]
pub(super) struct WindowWait {
    queue_entry: Option<(AwaitedResource, WaitHandle<'static>)>,
    lease_deadline: Option<Duration>,
    token_deadline: Option<Duration>,
    /// The result to report if the next decision still lacks tokens. Set once no more tokens will arrive.
    outcome_if_tokens_lacking: Option<AdmissionEnd>,
    requeue_count: u32,
}

impl WindowWait {
    /// Decides the request against its windows, and returns the wait state if it must wait. A request with a `reserved`
    /// position in the lease queues stays ahead of later requests.
    pub(super) fn start(
        state: &mut AdmissionState,
        request: RequestContext<'_>,
        reserved: Option<&WaitHandle<'_>>,
    ) -> Self {
        recheck_windows(state, request, reserved);
        Self::default()
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.queue_entry.as_ref()?.0 {
            AwaitedResource::Lease => self.lease_deadline,
            AwaitedResource::Tokens => self.token_deadline,
        }
    }

    pub(super) fn awaits_lease(&self) -> bool {
        matches!(self.queue_entry, Some((AwaitedResource::Lease, _)))
    }

    /// Advances the wait. Once it is ready, the caller drops it to leave the queues.
    pub(super) fn poll(
        &mut self,
        state: &mut AdmissionState,
        request: RequestContext<'_>,
    ) -> Poll<AdmissionEnd> {
        let RequestContext { limiter, now, .. } = request;
        let mut has_decided = false;
        while !state.decision.short.is_empty() {
            let resource = if limiter.awaits_confirmation(&state.decision.short) {
                AwaitedResource::Lease
            } else {
                AwaitedResource::Tokens
            };
            let next = match (resource, self.outcome_if_tokens_lacking) {
                (AwaitedResource::Tokens, Some(end)) => WaitStep::End(end),
                _ if now.monotonic < self.deadline_for(resource, state, request) => {
                    self.wait(resource, state, request, has_decided)
                }
                // Earlier waits have used up the time. The request's place in the queue decides whether it is admitted.
                (AwaitedResource::Lease, _)
                    if !self.awaits_lease() && state.is_lease_wait_sufficient(limiter) =>
                {
                    self.enqueue(resource, state, request)
                }
                (AwaitedResource::Lease, _) => self.abandon_lease_wait(state, request),
                (AwaitedResource::Tokens, _) if state.wait_history.waited_for_tokens => {
                    self.outcome_if_tokens_lacking = Some(AdmissionEnd::TimedOut);
                    WaitStep::Decide
                }
                (AwaitedResource::Tokens, _) => {
                    // Waiting is disabled. Request tokens anyway, for the client's next request.
                    request_tokens(state, limiter);
                    WaitStep::End(AdmissionEnd::TimedOut)
                }
            };
            let handle = self.queue_entry.as_ref().map(|(_, handle)| handle);
            match next {
                WaitStep::Decide => recheck_windows(state, request, handle),
                WaitStep::Sleep => return Poll::Pending,
                WaitStep::End(end) => return Poll::Ready(end),
            }
            has_decided = true;
        }
        Poll::Ready(match (state.decision.outcome, state.lease_enforcement) {
            (Outcome::Denied { .. }, LeaseEnforcement::Enforced) => AdmissionEnd::Exhausted,
            _ => state.outcome_if_admitted(),
        })
    }

    fn deadline_for(
        &mut self,
        resource: AwaitedResource,
        state: &AdmissionState,
        request: RequestContext<'_>,
    ) -> Duration {
        let now = request.now.monotonic;
        match resource {
            AwaitedResource::Tokens => *self
                .token_deadline
                .get_or_insert(now.saturating_add(state.wait_limits().token_wait_max)),
            AwaitedResource::Lease => *self
                .lease_deadline
                .get_or_insert_with(|| now + state.lease_wait_max(request.limiter)),
        }
    }

    /// Handles a timeout of the wait for a lease. An overloaded arbiter makes all nodes time out at once, so each node denies
    /// the waiting requests that exceed its lease. Only the first request for a key on this node is exempt.
    fn abandon_lease_wait(&mut self, state: &mut AdmissionState, request: RequestContext<'_>) -> WaitStep {
        let RequestContext { limiter, now, .. } = request;
        if let Some(later) = state.extend_or_expire_lease_wait(request) {
            self.lease_deadline = Some(later);
            return WaitStep::Decide;
        }
        let queued = self.queue_entry.as_ref();
        if let Some((AwaitedResource::Lease, handle)) =
            queued.filter(|_| state.is_lease_wait_sufficient(limiter))
        {
            let (counters, queues) = (limiter.counters(), limiter.waiting());
            for shortfall in &state.decision.short {
                let row = counters.leased_row(shortfall.row, now.wall);
                let (own, hits) = row.map_or((0, 0), |row| (row.view.own, row.unused_lease_hits()));
                if own > 0 {
                    queues.remain(shortfall.row, hits);
                } else {
                    queues.deny_waiters_beyond_hits(shortfall.row, hits);
                }
            }
            let denial_by = |row| limiter.final_denial_by_row(request.table, request.charges, row, now.wall);
            if let Some(denial) = handle.denied_by().and_then(denial_by) {
                state.replace_decision(denial);
                return WaitStep::End(AdmissionEnd::TimedOut);
            }
        }
        state.lease_enforcement = LeaseEnforcement::Ignored;
        WaitStep::Decide
    }

    /// Queues the request and waits. Every change of queue is followed by a decision, so no wake-up is lost.
    fn wait(
        &mut self,
        resource: AwaitedResource,
        state: &mut AdmissionState,
        request: RequestContext<'_>,
        has_decided: bool,
    ) -> WaitStep {
        let Some((_, handle)) = self.queue_entry.as_mut().filter(|queued| queued.0 == resource) else {
            return self.enqueue(resource, state, request);
        };
        if !handle.is_for(&state.decision.short) {
            // The request stays queued however full the queues are.
            handle.turn_to(&state.decision.short);
            self.record_requeue(state, request.limiter);
            if resource == AwaitedResource::Tokens {
                request_tokens(state, request.limiter);
            }
            return WaitStep::Decide;
        }
        if has_decided && resource == AwaitedResource::Lease {
            handle.announce_demand();
            state.wakes_replication = true;
        } else if has_decided && handle.is_retrying() {
            // Other requests have taken the tokens that arrived.
            request_tokens(state, request.limiter);
        }
        match Pin::new(&mut *handle).poll(&mut Context::from_waker(request.waker)) {
            Poll::Pending => WaitStep::Sleep,
            Poll::Ready(WakeReason::Retry) => WaitStep::Decide,
            Poll::Ready(WakeReason::Exhausted) => {
                let denied_by = handle.denied_by();
                self.queue_entry = None;
                let Some(row) = denied_by else {
                    self.outcome_if_tokens_lacking = Some(AdmissionEnd::Exhausted);
                    return WaitStep::Decide;
                };
                // Deny without deciding again, because a new decision could take the lease from an earlier request.
                request.denial_by_row(row).map_or(WaitStep::Decide, |denial| {
                    state.replace_decision(denial);
                    WaitStep::End(AdmissionEnd::Exhausted)
                })
            }
        }
    }

    fn enqueue(
        &mut self,
        resource: AwaitedResource,
        state: &mut AdmissionState,
        request: RequestContext<'_>,
    ) -> WaitStep {
        self.queue_entry = None;
        let (limiter, shortfall) = (request.limiter, &state.decision.short);
        let queues = limiter.waiting();
        let handle = match resource {
            AwaitedResource::Lease => {
                let is_patient = state.can_await_unused_hits(limiter);
                let reserve = match (is_patient, limiter.is_spoken_for(shortfall, request.now.wall)) {
                    (false, false) => Reserve::Ineligible,
                    (true, false) => Reserve::Eligible,
                    (true, true) if queues.has_costlier_request(shortfall) => Reserve::Waiting,
                    (_, true) => {
                        state.decision.short.clear();
                        return WaitStep::End(AdmissionEnd::Exhausted);
                    }
                };
                queues.enqueue_for_lease(shortfall, reserve)
            }
            // The request is queued first, so that arriving tokens wake it.
            AwaitedResource::Tokens => queues
                .enter_shared(shortfall)
                .filter(|_| request_tokens(state, limiter)),
        };
        match (resource, &handle) {
            (AwaitedResource::Lease, Some(_)) => state.wait_history.waited_for_lease = true,
            (AwaitedResource::Tokens, Some(_)) => state.wait_history.waited_for_tokens = true,
            (AwaitedResource::Lease, None) => state.lease_enforcement = LeaseEnforcement::Ignored,
            (AwaitedResource::Tokens, None) => return WaitStep::End(AdmissionEnd::QueueFull),
        }
        self.queue_entry = handle.map(|handle| (resource, handle));
        self.record_requeue(state, limiter);
        WaitStep::Decide
    }

    fn record_requeue(&mut self, state: &mut AdmissionState, limiter: &Limiter) {
        self.requeue_count += 1;
        if self.requeue_count > REQUEUES_MAX && !limiter.counters().lead().is_free() {
            state.lease_enforcement = LeaseEnforcement::Ignored;
        }
    }
}

/// Asks replication for tokens. Returns false if too many rows already have pending token requests.
fn request_tokens(state: &mut AdmissionState, limiter: &Limiter) -> bool {
    state.wakes_replication = true;
    limiter.want(&state.decision.short)
}

/// Decides the windows again. `handle` is the request's position in the queues, if it has one.
fn recheck_windows(state: &mut AdmissionState, request: RequestContext<'_>, handle: Option<&WaitHandle<'_>>) {
    let counters = request.limiter.counters();
    let scope = if state.lease_enforcement == LeaseEnforcement::Ignored {
        counters.record_lease_timeout(request.now.wall);
        LeaseScope::FREE
    } else {
        counters.lead()
    };
    handle.inspect(|handle| handle.set_being_decided(true));
    let decision = request.check_windows(scope);
    handle.inspect(|handle| handle.set_being_decided(decision.short.is_empty()));
    state.replace_decision(decision);
}
