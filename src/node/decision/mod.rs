//! The decision sequence of every entry point.
//!
//! 1. **Pause check.** After a process pause the peers' counts are stale, so the request waits for new ones (`pause`).
//! 2. **Decision.** The limiter counts all charges or none. Far from a limit, the decision is final.
//! 3. **Wait.** Otherwise the request waits for a lease, for tokens or in a queue (`wait`).
//! 4. **Announcement.** If a count is now due, replication is woken, and the response waits until it is sent (`announce`).
//!
//! [`Decider::attempt`] runs steps 1 and 2 if they need no wait, and [`Decider::finish`] runs the rest up to step 3. The caller
//! starts step 4 with [`Decider::announce`], because the proxy overlaps it with the upstream request.

pub(crate) mod announce;
pub(crate) mod pause;
pub(crate) mod slots;
pub(crate) mod wait;

use std::sync::Arc;
use std::time::Duration;

use weir_core::limit::{Charge, Decision, Due, Limiter, UnixMillis};
use weir_io::clock::wall_clock;
use weir_settings::config::{BoundedConfig, Config};

use self::announce::OnDue;
use self::pause::resync_after_pause;
use self::slots::Slots;
use self::wait::Rights;
use crate::counts::{DecisionCounts, RuleCounters};

pub use self::announce::Announcement;

/// Decides the requests of one entry point. It outlives reloads, which cannot change its settings.
#[derive(Clone)]
pub struct Decider {
    limiter: Arc<Limiter>,
    on_due: OnDue,
    bounded: BoundedConfig,
    lease_wait: Duration,
    counts: Arc<DecisionCounts>,
}

/// The result of deciding a request without waiting.
pub enum Attempt {
    /// The decision is final.
    Decided(Decision),
    /// [`Decider::finish`] must continue.
    Pending(Pending),
}

/// A request that has to wait. Nothing has been counted for it.
pub struct Pending(
    /// `None` if the process was paused.
    Option<Decision>,
);

/// The bounds that an entry point puts on waiting, in addition to the configured ones.
#[derive(Clone, Copy, Debug)]
pub struct WaitBudget {
    resync: Duration,
    lease: Duration,
    has_queues: bool,
}

impl WaitBudget {
    /// For a request whose client waits as long as needed.
    pub const FULL: Self = Self {
        resync: Duration::MAX,
        lease: Duration::MAX,
        has_queues: true,
    };

    /// For a caller with a short timeout. It waits up to `resync` after a pause and up to `lease` for a lease, and in no queue.
    #[must_use]
    pub const fn brief(resync: Duration, lease: Duration) -> Self {
        Self {
            resync,
            lease,
            has_queues: false,
        }
    }
}

impl Decider {
    /// Creates a decider that wakes replication with `on_due`, and records waits in `counts`.
    #[must_use]
    pub fn new(config: &Config, limiter: Arc<Limiter>, on_due: OnDue, counts: Arc<DecisionCounts>) -> Self {
        Self {
            limiter,
            on_due,
            bounded: config.bounded.clone(),
            lease_wait: config.sync.confirmation_wait,
            counts,
        }
    }

    /// Decides `charges` if that needs no wait.
    #[inline]
    #[must_use]
    pub fn attempt(&self, charges: &[Charge], now: UnixMillis) -> Attempt {
        if !self.limiter.is_in_touch(now) {
            return Attempt::Pending(Pending(None));
        }
        let decision = self.check(charges, now);
        if decision.short.is_empty() {
            Attempt::Decided(decision)
        } else {
            Attempt::Pending(Pending(Some(decision)))
        }
    }

    /// Waits within `budget`, and returns the final decision with the request's concurrency slots.
    ///
    /// Dropping the future cancels the wait. It is large, so callers box it.
    pub async fn finish(
        &self,
        charges: &[Charge],
        pending: Pending,
        budget: WaitBudget,
    ) -> (Decision, Slots) {
        let decision = match pending.0 {
            Some(decision) => decision,
            None => {
                self.resync(charges.iter().copied(), budget).await;
                self.check(charges, wall_clock())
            }
        };
        if decision.short.is_empty() {
            return (decision, Slots::default());
        }
        let rights = Rights {
            limiter: &self.limiter,
            on_due: &self.on_due,
            patience: self.bounded.wait_at(self.limiter.counters().round_trip()),
            confirmation_patience: self.lease_wait.min(budget.lease),
        };
        let log = self.counts.waits();
        match budget.has_queues {
            true => rights.admit(log, charges, decision).await,
            false => (rights.wait(log, charges, decision).await, Slots::default()),
        }
    }

    /// Runs [`Decider::attempt`] and [`Decider::finish`] for a caller that does not see the end of the request. Its concurrency
    /// limits are removed from an admitted decision, and reported as not enforced.
    pub async fn decide_without_slots(
        &self,
        charges: &[Charge],
        now: UnixMillis,
        budget: WaitBudget,
    ) -> Decision {
        let mut decision = match self.attempt(charges, now) {
            Attempt::Decided(decision) => decision,
            Attempt::Pending(pending) => Box::pin(self.finish(charges, pending, budget)).await.0,
        };
        self.counts.omit_concurrency(&self.limiter, &mut decision);
        decision
    }

    /// Runs the pause check alone, for a caller that reads or adjusts the counters of `charges` before it decides.
    pub async fn resync(&self, charges: impl Iterator<Item = Charge>, budget: WaitBudget) {
        if !budget.resync.is_zero() && !self.limiter.is_in_touch(wall_clock()) {
            let charges: Vec<_> = charges.collect();
            let resynced = resync_after_pause(&self.limiter, &self.on_due, &charges);
            let _ = Box::pin(tokio::time::timeout(budget.resync, resynced)).await;
        }
    }

    /// Wakes replication if a count is `due`. Returns an announcement if the response has to wait for it.
    #[inline]
    #[must_use]
    pub fn announce(&self, due: Due) -> Option<Announcement> {
        Announcement::start(due, &self.on_due)
    }

    /// Returns the counters of the limiter's current rules. An entry point calls this again after each reload.
    #[must_use]
    pub fn rule_counters(&self) -> RuleCounters {
        RuleCounters::new(Arc::clone(&self.limiter), Arc::clone(&self.counts))
    }

    /// Returns the limiter.
    #[inline]
    #[must_use]
    pub fn limiter(&self) -> &Arc<Limiter> {
        &self.limiter
    }

    /// Returns the function that wakes replication.
    #[inline]
    #[must_use]
    pub fn on_due(&self) -> &OnDue {
        &self.on_due
    }

    #[inline]
    fn check(&self, charges: &[Charge], now: UnixMillis) -> Decision {
        self.limiter
            .check_with(charges, self.limiter.counters().lead(), now)
    }
}
