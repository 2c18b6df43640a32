//! The admission state machine: a request that waits for a lease, for tokens, for a slot or in a queue.
//!
//! The proxy, the rate limit service and the simulator all drive [`Admission`]. It does no I/O: the driver supplies the time
//! and a waker, polls again at [`Admission::deadline`], and wakes replication when asked to. Dropping it cancels the wait and
//! counts nothing. In reading order:
//!
//! - `stage`: the stages, with the data and the deadline of each.
//! - `state`: the wait limits and the results, which all stages share.
//! - `windows`: the wait for a lease or tokens. A request under windows alone has no other stage.
//! - `transitions`: the stages for bans, queues, token buckets and concurrency limits.
//! - `lease_place`: a position in the lease queues, which a request holds while it waits for a pool.

mod lease_place;
mod stage;
mod state;
mod transitions;
mod windows;

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use weir_rules::{Now, UnixMillis};

use super::decision::{Charge, Decision, SyncAction};
use super::limiter::Limiter;
use super::rules::compiled::RuleTable;
use crate::lease::pool::Permit;
use stage::{AdmissionStage, PoolPlan};
use state::{AdmissionState, LeaseEnforcement, RequestContext};
use transitions::StageRunner;
use windows::WindowWait;

pub use self::state::{AdmissionEnd, WaitLimits};

/// The interval at which waiting requests check whether this node has caught up with its peers after a stall.
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The state machine of a request that must wait, because its first decision listed rows in [`Decision::short`].
#[derive(Debug)]
pub struct Admission {
    stage: AdmissionStage,
    /// The pools that the request needs and holds; `None` if windows alone decide it.
    pool_plan: Option<Box<PoolPlan>>,
    state: AdmissionState,
    /// The next check while the request waits for this node to catch up after a stall. This wait suspends the current stage.
    catch_up_retry_at: Option<Duration>,
    /// The rule table at the first poll.
    initial_rule_table: Option<Arc<RuleTable>>,
}

impl Admission {
    /// Creates an admission that continues `decision`, the unfinished result of [`Limiter::check_with`].
    #[must_use]
    pub fn new(decision: Decision, limits: WaitLimits) -> Self {
        let (stage, plan) = if decision.is_undecided() {
            (AdmissionStage::Start, Some(Box::default()))
        } else {
            (AdmissionStage::AwaitWindows(WindowWait::default()), None)
        };
        Self {
            stage,
            pool_plan: plan,
            state: AdmissionState::new(decision, Some(limits)),
            catch_up_retry_at: None,
            initial_rule_table: None,
        }
    }

    /// Counts `time` that the request has already waited for peers toward its limit.
    #[doc(hidden)]
    #[must_use]
    pub fn after_waiting(mut self, time: Duration) -> Self {
        self.state.peer_wait.total = time;
        self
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
        self.state.peer_wait.wake(now.monotonic);
        if !self.awaits_node_catch_up(limiter, charges, now) {
            self.advance(limiter, charges, now, context.waker());
            if let AdmissionStage::Done(end) = self.stage {
                return Poll::Ready(end);
            }
        }
        if self.catch_up_retry_at.is_some() || self.stage.awaits_arbiter() {
            self.state.peer_wait.sleep = self.deadline().map(|deadline| now.monotonic..deadline);
        } else if self.has_queued() && limiter.is_in_touch(now.wall) {
            // Each attempt of a queued request needs its own round trips.
            self.state.peer_wait.total = Duration::ZERO;
        }
        Poll::Pending
    }

    fn advance(&mut self, limiter: &Limiter, charges: &[Charge], now: Now, waker: &Waker) {
        let table = &limiter.rule_table_for_waiter(self.initial_rule_table.as_ref(), charges);
        self.initial_rule_table.get_or_insert_with(|| Arc::clone(table));
        let request = RequestContext {
            limiter,
            table,
            charges,
            now,
            waker,
        };
        let state = &mut self.state;
        if let Some(earlier) = state.decision.windows.iter().map(|it| it.window.start).max() {
            limiter.carry_stated_limits_in(table, charges, earlier, now.wall);
        }
        if let Some(plan) = &mut self.pool_plan {
            let stage = std::mem::replace(&mut self.stage, AdmissionStage::Start);
            self.stage = StageRunner { state, plan, request }.run(stage);
        } else if let AdmissionStage::AwaitWindows(wait) = &mut self.stage
            && let Poll::Ready(end) = wait.poll(state, request)
        {
            self.stage = AdmissionStage::Done(end);
        }
    }

    /// Returns whether the request must wait for this node to catch up after a stall. After a stall, the node's leases may no
    /// longer be valid.
    fn awaits_node_catch_up(&mut self, limiter: &Limiter, charges: &[Charge], now: Now) -> bool {
        let waits = !limiter.is_in_touch(now.wall)
            && limiter.relies_on_peers(charges, now.wall)
            && !self.state.remaining_peer_wait().is_zero();
        self.catch_up_retry_at =
            waits.then(|| now.monotonic + self.state.remaining_peer_wait().min(CATCH_UP_POLL_INTERVAL));
        self.state.wakes_replication |= waits;
        waits
    }

    /// Returns the monotonic time at which to poll again if the waker is not woken.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        self.catch_up_retry_at.or_else(|| self.stage.deadline())
    }

    /// Returns whether replication must be woken, and clears that flag.
    pub fn take_wake(&mut self) -> bool {
        std::mem::take(&mut self.state.wakes_replication)
    }

    /// Returns whether the request has been queued for tokens.
    #[must_use]
    pub fn has_waited_for_tokens(&self) -> bool {
        self.state.wait_history.waited_for_tokens
    }

    /// Returns whether the request has been queued for a lease.
    #[must_use]
    pub fn has_waited_for_lease(&self) -> bool {
        self.state.wait_history.waited_for_lease
    }

    /// Returns whether the request was decided without the lease that it needed. In that case, the limit may be exceeded.
    #[must_use]
    pub fn is_unleased(&self) -> bool {
        self.state.lease_enforcement != LeaseEnforcement::Enforced
    }

    /// Returns whether the request has waited in the queue of a rule.
    #[must_use]
    pub fn has_queued(&self) -> bool {
        self.state.wait_history.waited_in_rule_queue
    }

    /// Takes the concurrency slots of an admitted request. If they are not taken, dropping the admission releases them.
    pub fn take_permit(&mut self) -> Permit {
        let plan = self.pool_plan.as_mut();
        plan.map_or_else(Permit::default, |plan| std::mem::take(&mut plan.permit))
    }

    /// Returns the latest decision.
    #[must_use]
    pub fn into_decision(self) -> Decision {
        self.state.decision
    }
}

impl Limiter {
    /// Like [`Limiter::check`], but also returns the concurrency slots of an admitted request.
    #[must_use]
    pub fn acquire(&self, charges: &[Charge], now: UnixMillis) -> (Decision, Permit) {
        let request = RequestContext {
            limiter: self,
            table: &self.table(),
            charges,
            now: Now {
                wall: now,
                ..Now::default()
            },
            waker: Waker::noop(),
        };
        let mut state = AdmissionState::new(Decision::undecided(), None);
        let mut plan = PoolPlan::default();
        let runner = StageRunner {
            state: &mut state,
            plan: &mut plan,
            request,
        };
        let last = runner.run(AdmissionStage::Start);
        debug_assert!(matches!(last, AdmissionStage::Done(_)), "it has no wait limits");
        if state.wakes_replication {
            state.decision.due = state.decision.due.max(SyncAction::Wake);
        }
        (state.decision, plan.permit)
    }
}
