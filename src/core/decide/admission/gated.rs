//! The stages of a request whose rules have a ban, a queue, a bucket or a concurrency limit.
//!
//! The order is: bans, the queues of windows, the client's own pools, the pools that clients share, windows. Slots and tokens
//! are given back if a later stage denies the request or its client disconnects, so it counts under all limits or none.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::lease_place::LeasePlace;
use super::{Admission, AdmissionEnd, WaitLimits, lease_wait};
use crate::decide::decision::{Charge, Decision, DenialReason, Outcome, WindowState};
use crate::decide::limiter::Limiter;
use crate::decide::rules::compiled::RuleTable;
use crate::decide::rules::non_window::{Gate, PoolEntry};
use crate::lease::pool::{Claim, Permit, Progress, Queue, Wait};
use crate::lease::window::participants::Lead;
use crate::table::RowRef;
use smallvec::SmallVec;
use weir_rules::Now;

/// A queued request retries at least this often while a window's room depends on other requests or nodes.
const TRANSIENT_RETRY: Duration = Duration::from_millis(20);
/// It retries at least this often, to notice a reset or a raised limit.
const SLEEP_MAX: Duration = Duration::from_millis(250);
/// Queued requests retry at a random time within this many round trips. Otherwise the arbiter's own would always win.
const JITTER_ROUND_TRIPS: u32 = 4;

/// See the module.
#[derive(Debug)]
pub(super) struct Gated {
    stage: Stage,
    /// `None` if the request cannot wait at all.
    limits: Option<WaitLimits>,
    /// The monotonic time of the first poll.
    started: Duration,
    /// The pools to ask, in order.
    pools: SmallVec<[Planned; 2]>,
    /// The states of the pools that have granted it.
    states: SmallVec<[WindowState; 2]>,
    pub(super) permit: Permit,
    /// Held while it is the first in the queue of the rule at this place.
    turn: Option<(usize, Claim)>,
    /// Failed attempts as the first in that queue.
    attempts: u32,
    /// Held from before the first pool that needs it until the windows are decided.
    lease_place: Option<LeasePlace>,
    pub(super) deadline: Option<Duration>,
    pub(super) has_queued: bool,
}

#[derive(Clone, Copy, Debug)]
struct Planned {
    charge: Charge,
    pool: PoolEntry,
    queue: Option<Queue>,
}

#[derive(Debug)]
enum Stage {
    Start,
    /// Waits behind other requests for a window of the rule of `charge`.
    Turn {
        charge: Charge,
        claim: Claim,
        until: Duration,
    },
    /// Is the first in that queue, and waits for the window to have room.
    Sleep(Duration),
    Attempt,
    /// Waits for the leases of the client's windows.
    Reserve(Duration),
    /// Waits for the pool at `states.len()`, in the rule's queue or for the arbiter.
    Pool {
        claim: Claim,
        until: Duration,
        is_queued: bool,
    },
    /// [`Admission`] decides the windows.
    Windows,
    Done(AdmissionEnd),
}

/// The arguments of one poll.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) limiter: &'a Limiter,
    pub(super) table: &'a Arc<RuleTable>,
    pub(super) charges: &'a [Charge],
    pub(super) now: Now,
}

impl Gated {
    pub(super) fn new(limits: Option<WaitLimits>, now: Now) -> Self {
        Self {
            stage: Stage::Start,
            limits,
            started: now.monotonic,
            pools: SmallVec::new(),
            states: SmallVec::new(),
            permit: Permit::default(),
            turn: None,
            attempts: 0,
            lease_place: None,
            deadline: None,
            has_queued: false,
        }
    }

    pub(super) fn poll(
        &mut self,
        admission: &mut Admission,
        request: Request<'_>,
        context: &mut Context<'_>,
    ) -> Poll<AdmissionEnd> {
        loop {
            self.deadline = None;
            self.stage = match std::mem::replace(&mut self.stage, Stage::Start) {
                Stage::Start => self.start(admission, request),
                Stage::Turn { charge, claim, until } => {
                    self.poll_turn(admission, request, (charge, claim, until), context.waker())
                }
                Stage::Sleep(until) if request.now.monotonic < until => self.wait(until, Stage::Sleep(until)),
                Stage::Sleep(_) | Stage::Attempt => self.attempt(admission, request),
                Stage::Reserve(until) => self.poll_reserve(admission, request, until, context),
                Stage::Pool {
                    claim,
                    until,
                    is_queued,
                } => self.poll_pool(admission, request, (claim, until, is_queued), context.waker()),
                Stage::Windows => match admission.poll_windows(request, context) {
                    Poll::Ready(end) => self.after_windows(admission, request, end),
                    Poll::Pending => {
                        self.deadline = admission.window_deadline();
                        self.stage = Stage::Windows;
                        return Poll::Pending;
                    }
                },
                Stage::Done(end) => {
                    self.stage = Stage::Done(end);
                    return Poll::Ready(end);
                }
            };
            if self.deadline.is_some() {
                return Poll::Pending;
            }
        }
    }

    /// Stays in `stage` until woken, or until `deadline`.
    fn wait(&mut self, deadline: Duration, stage: Stage) -> Stage {
        self.deadline = Some(deadline);
        stage
    }

    fn start(&mut self, admission: &mut Admission, request: Request<'_>) -> Stage {
        let (counters, now) = (request.limiter.counters(), request.now.wall);
        if let Some(state) = request.table.operator_ban(counters, request.charges, now) {
            admission.replace_decision(Decision::denied_by(state, DenialReason::DenyList));
            return self.finish(admission, request, AdmissionEnd::Exhausted);
        }
        let mut busy = None;
        for charge in request.charges {
            let Some(gate) = request.table.gate(charge.rule) else {
                continue;
            };
            if let Some(state) = gate.banned(counters, charge, now) {
                admission.replace_decision(Decision::denied_by(state, DenialReason::DenyList));
                return self.finish(admission, request, AdmissionEnd::Exhausted);
            }
            let (charge, queue) = (*charge, self.queue_of(request, charge.rule));
            let pools = gate.pools_of(counters, charge.key, now);
            self.pools
                .extend(pools.map(|pool| Planned { charge, pool, queue }));
            let has_windows = !request.table.windows(charge.rule).is_empty();
            let takes_turns =
                has_windows && queue.is_some() || self.response_queue_of(request, charge.rule).is_some();
            if takes_turns && gate.turn(charge.key).read(counters, 1, now).held > 0 {
                busy = busy.or(Some(charge));
            }
        }
        // A request that its own limit denies must take nothing from other clients, so common and large pools come last. Queues
        // come first, so that a waiting request holds little. Among them slots precede tokens, or requests would collect
        // tokens while they wait and start at once. All requests take slots in the same order.
        self.pools.sort_by_key(|Planned { pool, queue, .. }| {
            let is_paced = queue.is_some() && pool.shape.is_bucket();
            (
                pool.is_common,
                queue.is_none(),
                is_paced,
                pool.shape.capacity,
                pool.stable_id,
            )
        });
        match busy {
            Some(charge) => self.join_queue(admission, request, charge),
            None => Stage::Attempt,
        }
    }

    /// Returns the queue of the rule at `place` with the wait that is left, if this request may use it.
    fn queue_of(&self, request: Request<'_>, place: usize) -> Option<Queue> {
        self.rest_of(request.table.gate(place)?.queue, request)
    }

    /// Like [`Gated::queue_of`], for a request that waits for the responses to others.
    fn response_queue_of(&self, request: Request<'_>, place: usize) -> Option<Queue> {
        self.rest_of(request.table.gate(place)?.response_queue, request)
    }

    /// Returns the longer of those two.
    fn longest_queue_of(&self, request: Request<'_>, place: usize) -> Option<Queue> {
        self.response_queue_of(request, place)
            .or_else(|| self.queue_of(request, place))
    }

    fn rest_of(&self, queue: Option<Queue>, request: Request<'_>) -> Option<Queue> {
        let queue = queue.filter(|_| self.limits.is_some_and(|limits| limits.has_queues))?;
        let wait = queue.wait.saturating_sub(request.now.monotonic - self.started);
        (!wait.is_zero()).then_some(Queue { wait, ..queue })
    }

    /// Enters the queue for the windows of the rule of `charge`.
    fn join_queue(&mut self, admission: &mut Admission, request: Request<'_>, charge: Charge) -> Stage {
        self.turn = None;
        let joined = self.longest_queue_of(request, charge.rule).and_then(|queue| {
            let turn = request.table.gate(charge.rule)?.turn(charge.key);
            let behind_first = Wait::InQueue(Queue {
                requests_max: queue.requests_max - 1,
                ..queue
            });
            let claim = Claim::new(
                request.limiter.counters(),
                turn,
                1,
                behind_first,
                request.now.wall,
            )?;
            let until = request.now.monotonic + queue.wait;
            Some(Stage::Turn { charge, claim, until })
        });
        joined.unwrap_or_else(|| self.deny_queued(admission, request, &charge))
    }

    fn poll_turn(
        &mut self,
        admission: &mut Admission,
        request: Request<'_>,
        (charge, mut claim, until): (Charge, Claim, Duration),
        waker: &Waker,
    ) -> Stage {
        match claim.poll(waker, request.now.wall) {
            Progress::Granted => {
                self.turn = Some((charge.rule, claim));
                Stage::Attempt
            }
            Progress::Waiting(_) if request.now.monotonic < until => {
                self.has_queued = true;
                self.wait(until, Stage::Turn { charge, claim, until })
            }
            _ => self.deny_queued(admission, request, &charge),
        }
    }

    /// Denies a request that has found no place, or no end, in the queue for the windows of `charge`.
    fn deny_queued(&mut self, admission: &mut Admission, request: Request<'_>, charge: &Charge) -> Stage {
        let mut decision = request.peek_windows();
        let gate = request.table.gate(charge.rule);
        if let Some(bucket) = gate
            .and_then(Gate::bucket)
            .filter(|_| decision.windows.iter().all(|state| state.rule != charge.rule))
        {
            let reading = bucket
                .of(charge.key)
                .read(request.limiter.counters(), 0, request.now.wall);
            decision
                .windows
                .push(bucket.state(charge.rule, reading, true, request.now.wall));
        }
        if decision.outcome == Outcome::Admitted
            && let Some(window) = decision
                .windows
                .iter()
                .position(|state| state.rule == charge.rule)
        {
            // The room is for the requests in the queue.
            decision.outcome = Outcome::Denied { window };
            if gate.is_some_and(|gate| gate.response_queue.is_some()) {
                decision.reason = DenialReason::InFlight;
            }
            (
                decision.windows[window].remaining,
                decision.windows[window].reset_seconds,
            ) = (0, 1);
        }
        admission.replace_decision(decision);
        self.finish(admission, request, AdmissionEnd::Exhausted)
    }

    fn attempt(&mut self, admission: &mut Admission, request: Request<'_>) -> Stage {
        if !self.pools.is_empty() {
            // A request that a window denies must not take tokens from others, even briefly.
            let decision = request.peek_windows();
            if decision.outcome != Outcome::Admitted {
                admission.replace_decision(decision);
                return self.after_windows(admission, request, AdmissionEnd::Exhausted);
            }
        }
        self.ask_next(admission, request)
    }

    /// Asks the next pool, and after the last one the windows.
    fn ask_next(&mut self, admission: &mut Admission, request: Request<'_>) -> Stage {
        let Some(&Planned { charge, pool, .. }) = self.pools.get(self.states.len()) else {
            return self.ask_windows(admission, request);
        };
        // The rule may have changed while the request waited for an earlier pool.
        let Some(pool) = request.current(&charge, pool) else {
            self.pools.remove(self.states.len());
            return self.ask_next(admission, request);
        };
        self.pools[self.states.len()].pool = pool;
        let (counters, now) = (request.limiter.counters(), request.now);
        let queue = self.queue_of(request, charge.rule);
        if queue.is_some() {
            self.lease_place = None;
        } else if let Some(limits) = self
            .limits
            .filter(|_| self.lease_place.is_none() && request.needs_leases_before(&charge, pool))
        {
            return Stage::Reserve(now.monotonic + lease_wait(request.limiter, limits));
        }
        let (wait, time) = match (queue, self.limits) {
            (Some(queue), _) => (Wait::InQueue(queue), queue.wait),
            (None, Some(limits)) if !limits.lease.is_zero() => {
                (Wait::ForArbiter, lease_wait(request.limiter, limits))
            }
            (None, _) => (Wait::Never, Duration::ZERO),
        };
        match Claim::new(counters, pool.of(charge.key), pool.cost(&charge), wait, now.wall) {
            Some(claim) => Stage::Pool {
                claim,
                until: now.monotonic + time,
                is_queued: queue.is_some(),
            },
            None => {
                let reading = pool.of(charge.key).read(counters, 0, now.wall);
                let state = pool.state(charge.rule, reading, true, now.wall);
                self.deny_by_pool(admission, request, state, DenialReason::Overflow)
            }
        }
    }

    fn poll_reserve(
        &mut self,
        admission: &mut Admission,
        request: Request<'_>,
        until: Duration,
        context: &mut Context<'_>,
    ) -> Stage {
        match self.lease_place.get_or_insert_default().poll(request, context) {
            Poll::Ready(Some(denial)) => {
                admission.replace_decision(denial);
                self.after_windows(admission, request, AdmissionEnd::Exhausted)
            }
            Poll::Pending if request.now.monotonic < until => {
                (admission.wakes_replication, admission.has_waited_for_lease) = (true, true);
                self.wait(until, Stage::Reserve(until))
            }
            _ => self.ask_next(admission, request),
        }
    }

    fn poll_pool(
        &mut self,
        admission: &mut Admission,
        request: Request<'_>,
        (mut claim, mut until, mut is_queued): (Claim, Duration, bool),
        waker: &Waker,
    ) -> Stage {
        let (Planned { charge, pool, .. }, now) = (self.pools[self.states.len()], request.now);
        if request
            .current(&charge, pool)
            .is_some_and(|current| current.id != pool.id)
        {
            // The bucket has been rewritten in other units.
            drop(claim);
            return self.ask_next(admission, request);
        }
        let progress = loop {
            let progress = claim.poll(waker, now.wall);
            if now.monotonic < until || !matches!(progress, Progress::Waiting(_)) {
                break progress;
            }
            if std::mem::take(&mut is_queued) {
                claim.unqueue(now.wall);
                let limits = self.limits.unwrap_or(WaitLimits::NONE);
                until = now.monotonic + lease_wait(request.limiter, limits);
            } else if let Some(later) = admission.extend_wait(request.limiter, now) {
                until = later;
            } else {
                let is_overdue = admission.waits_in_full(request.limiter);
                claim.decide_unleased(is_overdue, now.wall);
                admission.ignores_leases |= !is_overdue;
                admission.is_unleased = true;
                request.limiter.counters().note_lease_timeout(now.wall);
            }
        };
        admission.wakes_replication |= claim.take_wake();
        let state = pool.state(
            charge.rule,
            claim.reading(),
            progress == Progress::Denied,
            now.wall,
        );
        match progress {
            Progress::Granted => {
                self.states.push(state);
                self.permit.push(claim);
                self.ask_next(admission, request)
            }
            Progress::Denied => {
                // Under a rule that refunds most holds, the request waits for those that have taken its tokens.
                let gate = request.table.gate(charge.rule);
                let awaits_refunds = gate.is_some_and(|gate| gate.response_queue.is_some());
                let reason = if awaits_refunds && claim.reading().fits_without_holds {
                    DenialReason::InFlight
                } else {
                    pool.reason()
                };
                self.deny_by_pool(admission, request, state, reason)
            }
            Progress::Waiting(retry) => {
                self.has_queued |= is_queued;
                admission.has_waited_for_lease |= !is_queued;
                let deadline = retry.map_or(until, |retry| until.min(now.monotonic + retry));
                self.wait(
                    deadline,
                    Stage::Pool {
                        claim,
                        until,
                        is_queued,
                    },
                )
            }
        }
    }

    fn deny_by_pool(
        &mut self,
        admission: &mut Admission,
        request: Request<'_>,
        state: WindowState,
        reason: DenialReason,
    ) -> Stage {
        let windows = Decision {
            outcome: Outcome::Admitted,
            ..request.peek_windows()
        };
        admission.replace_decision(windows.and(Decision::denied_by(state, reason)));
        if state.is_bucket() && reason == DenialReason::InFlight {
            return self.after_windows(admission, request, AdmissionEnd::Exhausted);
        }
        self.finish(admission, request, AdmissionEnd::Exhausted)
    }

    fn ask_windows(&mut self, admission: &mut Admission, request: Request<'_>) -> Stage {
        if self.limits.is_some() {
            admission.restart_windows(
                request,
                self.lease_place.take().and_then(LeasePlace::into_waiting),
            );
            return Stage::Windows;
        }
        let Request {
            limiter,
            table,
            charges,
            now,
        } = request;
        admission.replace_decision(limiter.check_all(table, charges, Lead::FREE, now.wall));
        self.finish(admission, request, AdmissionEnd::Exhausted)
    }

    /// Queues a request that a window has denied, if that window has room again in time.
    fn after_windows(&mut self, admission: &mut Admission, request: Request<'_>, end: AdmissionEnd) -> Stage {
        let Some((charge, wait)) = self.retry_for(&admission.decision, request) else {
            return self.finish(admission, request, end);
        };
        admission.wakes_replication |= self.permit.release();
        self.states.clear();
        self.lease_place = None;
        if self.turn.as_ref().is_none_or(|(place, _)| *place != charge.rule) {
            return self.join_queue(admission, request, charge);
        }
        (self.has_queued, self.attempts) = (true, self.attempts.saturating_add(1));
        Stage::Sleep(request.now.monotonic + wait)
    }

    /// Returns the charge whose queue a denied request uses, and the time until its next attempt.
    fn retry_for(&self, decision: &Decision, request: Request<'_>) -> Option<(Charge, Duration)> {
        let Request {
            limiter,
            table,
            charges,
            now,
        } = request;
        let rule = decision.denier()?.rule;
        let queue = match decision.reason {
            DenialReason::InFlight => self.longest_queue_of(request, rule)?,
            _ => self.queue_of(request, rule)?,
        };
        let charge = charges.iter().find(|charge| charge.rule == rule)?;
        let wait = limiter.fits_at(table, charges, now.wall).map_or(
            TRANSIENT_RETRY.min(Duration::from_millis(1) * self.attempts.saturating_add(1)),
            |at| at.since(now.wall).max(Duration::from_millis(1)),
        );
        let spread = limiter.counters().round_trip() * JITTER_ROUND_TRIPS;
        let jitter = spread.mul_f64(fraction(now, limiter.counters().lead()));
        (wait < queue.wait).then(|| (*charge, (wait.min(SLEEP_MAX) + jitter).min(queue.wait)))
    }

    /// Completes the decision in `admission`. `end` applies if it is a denial.
    fn finish(&mut self, admission: &mut Admission, request: Request<'_>, end: AdmissionEnd) -> Stage {
        (self.turn, self.lease_place) = (None, None);
        let decision = &mut admission.decision;
        if decision.outcome != Outcome::Admitted {
            admission.wakes_replication |= self.permit.release();
            let Request {
                limiter,
                table,
                charges,
                now,
            } = request;
            limiter.count_denial(table, charges, decision, now.wall);
            limiter.extend_retry(table, charges, decision, now.wall);
            decision.order_by(request.charges);
            return Stage::Done(end);
        }
        self.permit.commit();
        decision.windows.extend(self.states.drain(..));
        decision.order_by(request.charges);
        let is_first = |state: &WindowState| request.charges.iter().any(|charge| state.is_first_use(charge));
        decision.created |= decision.windows.iter().any(is_first);
        Stage::Done(if admission.is_unleased {
            AdmissionEnd::TimedOut
        } else {
            AdmissionEnd::Served
        })
    }
}

impl Request<'_> {
    /// Returns the pool that the rule of `charge` now has in place of `planned`.
    fn current(self, charge: &Charge, planned: PoolEntry) -> Option<PoolEntry> {
        let gate = self.table.gate(charge.rule)?;
        let mut pools = gate.pools_of(self.limiter.counters(), charge.key, self.now.wall);
        pools.find(|pool| pool.shape.is_bucket() == planned.shape.is_bucket())
    }

    /// Returns the denial by the exhausted `row`, if the request still counts in it.
    pub(super) fn denial_by(self, row: RowRef) -> Option<Decision> {
        self.limiter
            .denial_by(self.table, self.charges, row, self.now.wall)
    }

    pub(super) fn peek_windows(self) -> Decision {
        self.limiter.peek_windows(self.table, self.charges, self.now.wall)
    }
}

/// Returns a number in `0..1` that differs between nodes and attempts.
fn fraction(now: Now, lead: Lead) -> f64 {
    let seed = [now.wall.0, lead.to_bits()].map(u64::to_le_bytes);
    let hash = siphasher::sip::SipHasher13::new().hash(seed.as_flattened());
    f64::from(hash as u32) / f64::from(u32::MAX)
}
