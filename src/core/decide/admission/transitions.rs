//! The transitions between the stages of a request whose rules have a ban, a queue, a bucket or a concurrency limit.
//!
//! The order is: bans, the queues of windows, the client's own pools, the pools that clients share, windows. Slots and tokens
//! are given back if a later stage denies the request or its client disconnects, so it counts under all limits or none.

use std::ops::ControlFlow::{self, Break, Continue};
use std::task::Poll;
use std::time::Duration;

use weir_rules::{Now, SyncMode};

use super::stage::{AdmissionStage, PlannedPool, PoolPlan, PoolWait, QueueWait};
use super::state::{AdmissionEnd, AdmissionState, LeaseEnforcement, RequestContext};
use super::windows::WindowWait;
use crate::decide::decision::{Charge, Decision, DenialReason, Outcome, SyncAction, WindowState};
use crate::decide::rules::non_window::{NonWindowLimits, PoolEntry};
use crate::lease::pool::{PoolRequest, QueueLimit, RequestState, WaitPolicy};
use crate::lease::window::participants::LeaseScope;

/// The longest retry interval of a queued request while the free capacity of its window depends on other requests or nodes.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The longest sleep of a queued request, so that it notices a reset or a raised limit.
const QUEUE_SLEEP_MAX: Duration = Duration::from_millis(250);
/// Queued requests retry after a random delay of up to this many round trips. Without the delay, requests on the arbiter's node
/// would always get the free capacity first.
const RETRY_JITTER_ROUND_TRIPS: u32 = 4;

/// The next stage, and whether the current poll continues with it.
type NextStage = ControlFlow<AdmissionStage, AdmissionStage>;

/// Advances a request with extra limits through its stages during one poll.
pub(super) struct StageRunner<'a> {
    pub(super) state: &'a mut AdmissionState,
    pub(super) plan: &'a mut PoolPlan,
    pub(super) request: RequestContext<'a>,
}

impl StageRunner<'_> {
    /// Advances from `stage` until the request waits or is done.
    pub(super) fn run(mut self, mut stage: AdmissionStage) -> AdmissionStage {
        loop {
            let next = match stage {
                AdmissionStage::Start => self.start(),
                AdmissionStage::Queued(wait) => self.poll_queue(wait),
                AdmissionStage::AwaitWindowCapacity { until } if self.request.now.monotonic < until => {
                    Break(stage)
                }
                AdmissionStage::AwaitWindowCapacity { .. } | AdmissionStage::TryLimits => self.try_limits(),
                AdmissionStage::AwaitLeases { until } => self.poll_leases(until),
                AdmissionStage::AwaitPool(wait) => {
                    self.poll_pool(wait.claim, wait.deadline, wait.is_in_rule_queue)
                }
                AdmissionStage::AwaitWindows(wait) => self.poll_windows(wait),
                AdmissionStage::Done(_) => Break(stage),
            };
            match next {
                Continue(next) => stage = next,
                Break(last) => return last,
            }
        }
    }

    fn start(&mut self) -> NextStage {
        let RequestContext { table, charges, .. } = self.request;
        let (counters, now) = (self.request.limiter.counters(), self.request.now.wall);
        self.plan.started_at = self.request.now.monotonic;
        if let Some(state) = table.operator_ban(counters, charges, now) {
            return self.deny(Decision::denied_by(state, DenialReason::DenyList));
        }
        let mut busy = None;
        for charge in charges {
            let Some(extra) = table.non_window_limits(charge.rule) else {
                continue;
            };
            if let Some(state) = extra.active_ban(counters, charge, now) {
                return self.deny(Decision::denied_by(
                    state.for_charge(charge, charges),
                    DenialReason::DenyList,
                ));
            }
            let (charge, queue) = (*charge, self.with_remaining_wait(extra.queue));
            let pools = extra.pools_of(counters, charge.key, now);
            let planned = pools.map(|pool| PlannedPool { charge, pool, queue });
            self.plan.pools.extend(planned);
            let has_windows = !table.windows(charge.rule).is_empty();
            let uses_queue =
                has_windows && queue.is_some() || self.with_remaining_wait(extra.refund_wait_queue).is_some();
            let queue_head = || extra.queue_head_pool(charge.key);
            if uses_queue && queue_head().status(counters, 1, now).slots_used > 0 {
                busy = busy.or(Some(charge));
            }
        }
        // Sort the pools into the order in which they are claimed:
        // - Shared and large pools come last, so that a request that its own limit denies takes nothing from other clients.
        // - Pools with a queue come first, so that a waiting request holds few resources.
        // - Among pools with a queue, slots precede tokens. Otherwise waiting requests would collect tokens and then all start
        //   at once.
        // - All requests take slots in the same order.
        self.plan.pools.sort_by_key(|PlannedPool { pool, queue, .. }| {
            let is_paced = queue.is_some() && pool.shape.is_bucket();
            let size_order = (pool.shape.capacity, pool.stable_id);
            (pool.has_shared_key, queue.is_none(), is_paced, size_order)
        });
        busy.map_or(Continue(AdmissionStage::TryLimits), |charge| {
            self.join_queue(charge)
        })
    }

    // The queues of windows.

    /// Returns the queue of the rule at `index` with the remaining wait, if this request may use it.
    fn rule_queue_limit(&self, index: usize) -> Option<QueueLimit> {
        self.with_remaining_wait(self.request.table.non_window_limits(index)?.queue)
    }

    /// Like [`StageRunner::rule_queue_limit`], but prefers the rule's refund queue. In that longer queue, a request waits for
    /// the responses to other requests to refund their hits.
    fn longest_rule_queue_limit(&self, index: usize) -> Option<QueueLimit> {
        let extra = self.request.table.non_window_limits(index)?;
        self.with_remaining_wait(extra.refund_wait_queue)
            .or_else(|| self.with_remaining_wait(extra.queue))
    }

    fn with_remaining_wait(&self, queue: Option<QueueLimit>) -> Option<QueueLimit> {
        let queue = queue.filter(|_| self.state.wait_limits().allows_rule_queues)?;
        let waited = self.request.now.monotonic - self.plan.started_at;
        let wait_max = queue.wait_max.saturating_sub(waited);
        (!wait_max.is_zero()).then_some(QueueLimit { wait_max, ..queue })
    }

    /// Enters the queue for the windows of the rule of `charge`.
    fn join_queue(&mut self, charge: Charge) -> NextStage {
        let RequestContext { limiter, now, .. } = self.request;
        self.plan.queue_head_claim = None;
        let joined = self.longest_rule_queue_limit(charge.rule).and_then(|queue| {
            let extra = self.request.table.non_window_limits(charge.rule)?;
            let head = extra.queue_head_pool(charge.key);
            let behind_first = WaitPolicy::InQueue(QueueLimit {
                requests_max: queue.requests_max - 1,
                ..queue
            });
            let claim = PoolRequest::new(limiter.counters(), head, 1, behind_first, now.wall)?;
            Some(AdmissionStage::Queued(Box::new(QueueWait {
                charge,
                queue_head_claim: claim,
                deadline: now.monotonic + queue.wait_max,
            })))
        });
        joined.map_or_else(|| self.deny_queued(&charge), Continue)
    }

    fn poll_queue(&mut self, mut wait: Box<QueueWait>) -> NextStage {
        let RequestContext { now, waker, .. } = self.request;
        match wait.queue_head_claim.poll(waker, now.wall) {
            RequestState::Granted => {
                self.plan.queue_head_claim = Some((wait.charge, wait.queue_head_claim));
                Continue(AdmissionStage::TryLimits)
            }
            RequestState::Waiting(_) if now.monotonic < wait.deadline => {
                self.state.wait_history.waited_in_rule_queue = true;
                Break(AdmissionStage::Queued(wait))
            }
            _ => self.deny_queued(&wait.charge),
        }
    }

    /// Denies a request because the queue for the windows of `charge` is full, or its wait has timed out.
    fn deny_queued(&mut self, charge: &Charge) -> NextStage {
        let (counters, now) = (self.request.limiter.counters(), self.request.now.wall);
        let mut decision = self.request.peek_windows();
        let RequestContext { table, charges, .. } = self.request;
        let extra = table.non_window_limits(charge.rule);
        let find = |is_wanted: &dyn Fn(&Charge) -> bool| {
            let mut owners = table.charges_of_states(&decision.windows, charges);
            owners.position(|owner| owner.is_some_and(|it| it.key == charge.key && is_wanted(it)))
        };
        let mut own = find(&|it| it.rule == charge.rule);
        // The state of a shared counter can be that of another tier.
        let shared = find(&|it| table.rules.is_same_family(it, charge));
        if let Some(bucket) = extra.and_then(NonWindowLimits::bucket).filter(|_| own.is_none()) {
            let status = bucket.for_key(charge.key).status(counters, 0, now);
            let state = bucket.to_window_state(charge.rule, status, true, now);
            own = Some(decision.windows.len());
            decision.windows.push(state.for_charge(charge, charges));
        }
        if decision.outcome == Outcome::Admitted
            && let Some(window) = own.or(shared)
        {
            // The remaining hits are reserved for the queued requests.
            decision.outcome = Outcome::Denied { window };
            if extra.is_some_and(|extra| extra.refund_wait_queue.is_some()) {
                decision.reason = DenialReason::InFlight;
            }
            decision.windows[window].remaining = 0;
            decision.windows[window].reset_seconds = 1;
        }
        self.deny(decision)
    }

    // The pools.

    fn try_limits(&mut self) -> NextStage {
        if !self.plan.pools.is_empty() {
            // A request that a window denies must not take tokens from others, even briefly.
            let decision = self.request.peek_windows();
            if decision.outcome != Outcome::Admitted {
                return self.queue_or_deny(decision);
            }
        }
        self.claim_next_pool()
    }

    /// Claims from the next pool, or checks the windows after the last one.
    fn claim_next_pool(&mut self) -> NextStage {
        let at = self.plan.granted_pool_states.len();
        let Some(&PlannedPool { charge, pool, .. }) = self.plan.pools.get(at) else {
            return self.check_windows();
        };
        // The rule may have changed while the request waited for an earlier pool.
        let Some(pool) = self.pool_in_current_rule(&charge, pool) else {
            self.plan.pools.remove(at);
            return self.claim_next_pool();
        };
        self.plan.pools[at].pool = pool;
        let RequestContext { limiter, now, .. } = self.request;
        let queue = self.rule_queue_limit(charge.rule);
        if queue.is_some() {
            self.plan.lease_ticket = None;
        } else if self.state.wait_limits.is_some()
            && self.plan.lease_ticket.is_none()
            && self.request.needs_leases_before_pool(&charge, pool)
        {
            let until = now.monotonic + self.state.lease_wait_max(limiter);
            return Continue(AdmissionStage::AwaitLeases { until });
        }
        let (wait, time) = match queue {
            Some(queue) => (WaitPolicy::InQueue(queue), queue.wait_max),
            None if self.state.wait_limits().lease.is_zero() => (WaitPolicy::Never, Duration::ZERO),
            None if self.state.can_await_unused_hits(limiter) => {
                (WaitPolicy::ForArbiter, self.state.lease_wait_max(limiter))
            }
            None => (WaitPolicy::BrieflyForArbiter, self.state.lease_wait_max(limiter)),
        };
        let (counters, own) = (limiter.counters(), pool.for_key(charge.key));
        let Some(claim) = PoolRequest::new(counters, own, pool.cost(&charge), wait, now.wall) else {
            let state = pool.to_window_state(charge.rule, own.status(counters, 0, now.wall), true, now.wall);
            return self.deny_by_pool(
                state.for_charge(&charge, self.request.charges),
                DenialReason::Overflow,
            );
        };
        self.poll_pool(claim, now.monotonic + time, queue.is_some())
    }

    /// Returns the pool that replaces `planned` in the current version of the rule of `charge`.
    fn pool_in_current_rule(&self, charge: &Charge, planned: PoolEntry) -> Option<PoolEntry> {
        let extra = self.request.table.non_window_limits(charge.rule)?;
        let mut pools = extra.pools_of(self.request.limiter.counters(), charge.key, self.request.now.wall);
        pools.find(|pool| pool.shape.is_bucket() == planned.shape.is_bucket())
    }

    fn poll_leases(&mut self, until: Duration) -> NextStage {
        match self.plan.lease_ticket.get_or_insert_default().poll(self.request) {
            Poll::Ready(Some(denial)) => self.queue_or_deny(denial),
            Poll::Pending if self.request.now.monotonic < until => {
                self.state.wakes_replication = true;
                self.state.wait_history.waited_for_lease = true;
                Break(AdmissionStage::AwaitLeases { until })
            }
            _ => self.claim_next_pool(),
        }
    }

    /// Polls the `claim` on the next pool. Allocates only if the request must wait.
    fn poll_pool(&mut self, mut claim: PoolRequest, mut until: Duration, mut is_queued: bool) -> NextStage {
        let RequestContext { limiter, now, .. } = self.request;
        let PlannedPool { charge, pool, .. } = self.plan.pools[self.plan.granted_pool_states.len()];
        let current = self.pool_in_current_rule(&charge, pool);
        if current.is_some_and(|it| it.id != pool.id) {
            // The bucket has been reconfigured in other units.
            drop(claim);
            return self.claim_next_pool();
        }
        let progress = loop {
            let progress = claim.poll(self.request.waker, now.wall);
            if now.monotonic < until || !matches!(progress, RequestState::Waiting(_)) {
                break progress;
            }
            if std::mem::take(&mut is_queued) {
                claim.leave_queue(now.wall);
                until = now.monotonic + self.state.lease_wait_max(limiter);
            } else if let Some(later) = self.state.extend_or_expire_lease_wait(self.request) {
                until = later;
            } else {
                let is_overdue = self.state.is_lease_wait_sufficient(limiter);
                claim.decide_without_lease(is_overdue, now.wall);
                if !is_overdue {
                    self.state.lease_enforcement = LeaseEnforcement::Ignored;
                }
            }
        };
        self.state.wakes_replication |= claim.take_replication_wake_flag();
        let is_denied = progress == RequestState::Denied;
        let state = pool
            .to_window_state(charge.rule, claim.status(), is_denied, now.wall)
            .for_charge(&charge, self.request.charges);
        match progress {
            RequestState::Granted => {
                self.plan.granted_pool_states.push(state);
                self.plan.permit.push(claim);
                self.claim_next_pool()
            }
            RequestState::Denied => {
                // Under a rule that refunds most holds, the request waits for the in-flight requests that hold the tokens.
                let extra = self.request.table.non_window_limits(charge.rule);
                let awaits_refunds = extra.is_some_and(|extra| extra.refund_wait_queue.is_some());
                let reason = if awaits_refunds && claim.status().fits_without_holds {
                    DenialReason::InFlight
                } else {
                    pool.denial_reason()
                };
                self.plan.may_be_denied_early = self.state.lease_enforcement == LeaseEnforcement::TimedOut
                    && claim.status().available_capacity >= pool.cost(&charge);
                self.deny_by_pool(state, reason)
            }
            RequestState::Waiting(retry) => {
                self.state.wait_history.waited_in_rule_queue |= is_queued;
                self.state.wait_history.waited_for_lease |= !is_queued;
                Break(AdmissionStage::AwaitPool(Box::new(PoolWait {
                    claim,
                    is_in_rule_queue: is_queued,
                    deadline: until,
                    retry_at: retry.map_or(until, |retry| until.min(now.monotonic + retry)),
                })))
            }
        }
    }

    fn deny_by_pool(&mut self, state: WindowState, reason: DenialReason) -> NextStage {
        let mut windows = self.request.peek_windows();
        windows.outcome = Outcome::Admitted;
        let denial = windows.and(Decision::denied_by(state, reason));
        if state.is_bucket() && reason == DenialReason::InFlight {
            return self.queue_or_deny(denial);
        }
        self.deny(denial)
    }

    // The windows.

    fn check_windows(&mut self) -> NextStage {
        if self.state.wait_limits.is_none() {
            self.state
                .replace_decision(self.request.check_windows(LeaseScope::FREE));
            return self.finish(AdmissionEnd::Exhausted);
        }
        let reserved = self.plan.lease_ticket.take().and_then(|ticket| ticket.handle);
        let wait = WindowWait::start(self.state, self.request, reserved.as_ref());
        Continue(AdmissionStage::AwaitWindows(wait))
    }

    fn poll_windows(&mut self, mut wait: WindowWait) -> NextStage {
        let Poll::Ready(end) = wait.poll(self.state, self.request) else {
            return Break(AdmissionStage::AwaitWindows(wait));
        };
        drop(wait);
        self.queue_or_finish(end)
    }

    fn queue_or_deny(&mut self, denial: Decision) -> NextStage {
        self.state.replace_decision(denial);
        self.queue_or_finish(AdmissionEnd::Exhausted)
    }

    /// Queues a request that a window has denied, if that window will have room before the wait times out. Otherwise, ends the
    /// admission with the denial.
    fn queue_or_finish(&mut self, end: AdmissionEnd) -> NextStage {
        let Some((charge, wait)) = self.next_retry_charge_and_delay() else {
            return self.finish(end);
        };
        self.state.wakes_replication |= self.plan.permit.release();
        self.plan.granted_pool_states.clear();
        self.plan.lease_ticket = None;
        let head = self.plan.queue_head_claim.as_ref();
        if head.is_none_or(|(head, _)| (head.rule, head.key) != (charge.rule, charge.key)) {
            return self.join_queue(charge);
        }
        self.state.wait_history.waited_in_rule_queue = true;
        self.plan.failed_attempt_count = self.plan.failed_attempt_count.saturating_add(1);
        let until = self.request.now.monotonic + wait;
        Continue(AdmissionStage::AwaitWindowCapacity { until })
    }

    /// For a denied request, returns the charge that determines which queue to join, and the delay until the next attempt.
    fn next_retry_charge_and_delay(&self) -> Option<(Charge, Duration)> {
        let RequestContext { limiter, now, .. } = self.request;
        let RequestContext { table, charges, .. } = self.request;
        let rule = self.state.decision.denier()?.rule;
        let queue = match self.state.decision.reason {
            DenialReason::InFlight => self.longest_rule_queue_limit(rule)?,
            _ => self.rule_queue_limit(rule)?,
        };
        let charge = table.denied_charge(&self.state.decision, charges)?;
        let wait = limiter.fits_at(table, charges, now.wall).map_or(
            QUEUE_POLL_INTERVAL
                .min(Duration::from_millis(1) * self.plan.failed_attempt_count.saturating_add(1)),
            |at| at.since(now.wall).max(Duration::from_millis(1)),
        );
        let spread = limiter.counters().round_trip() * RETRY_JITTER_ROUND_TRIPS;
        let jitter = spread.mul_f64(jitter_fraction(now, limiter.counters().lead()));
        (wait < queue.wait_max).then(|| (*charge, (wait.min(QUEUE_SLEEP_MAX) + jitter).min(queue.wait_max)))
    }

    fn deny(&mut self, denial: Decision) -> NextStage {
        self.state.replace_decision(denial);
        self.finish(AdmissionEnd::Exhausted)
    }

    /// Ends the admission with the latest decision. If that decision is a denial, `end` is recorded as the result.
    fn finish(&mut self, end: AdmissionEnd) -> NextStage {
        let RequestContext { limiter, now, .. } = self.request;
        let RequestContext { table, charges, .. } = self.request;
        (self.plan.queue_head_claim, self.plan.lease_ticket) = (None, None);
        let decision = &mut self.state.decision;
        if decision.outcome != Outcome::Admitted {
            self.state.wakes_replication |= self.plan.permit.release();
            // One request's timeout also denies the requests that wait behind it.
            let last_timeout = limiter.counters().last_lease_timeout();
            let lacked_only_a_lease = self.state.wait_history.waited_for_lease
                && last_timeout.is_some_and(|at| {
                    now.wall.since(at) <= now.monotonic.saturating_sub(self.plan.started_at)
                })
                && decision.denier().is_some_and(|state| state.is_window())
                && self.request.peek_windows().outcome == Outcome::Admitted;
            if !self.plan.may_be_denied_early && !lacked_only_a_lease {
                limiter.count_denial_toward_ban(table, charges, decision, now.wall);
            }
            limiter.extend_retry_after(table, charges, decision, now.wall);
            decision.sort_windows_by(charges);
            return Break(AdmissionStage::Done(end));
        }
        self.state.wakes_replication |= self.plan.permit.commit_tokens();
        // The check of the windows has recorded a request that has any.
        if decision.windows.is_empty()
            && self.plan.pools.iter().any(|it| {
                it.pool.shape.is_bucket() && it.pool.for_key(it.charge.key).mode == SyncMode::Gossip
            })
            && limiter
                .counters()
                .traffic()
                .record_request(charges.iter().map(|charge| charge.key))
        {
            decision.due = SyncAction::Await;
        }
        decision.windows.extend(self.plan.granted_pool_states.drain(..));
        decision.sort_windows_by(charges);
        let is_first =
            |state: &WindowState| charges.iter().any(|charge| state.was_pool_unused_before(charge));
        decision.created |= decision.windows.iter().any(is_first);
        Break(AdmissionStage::Done(self.state.outcome_if_admitted()))
    }
}

/// Returns a number in `0..1` that differs between nodes and attempts.
fn jitter_fraction(now: Now, scope: LeaseScope) -> f64 {
    let seed = [now.wall.0, scope.to_bits()].map(u64::to_le_bytes);
    let hash = siphasher::sip::SipHasher13::new().hash(seed.as_flattened());
    f64::from(hash as u32) / f64::from(u32::MAX)
}
