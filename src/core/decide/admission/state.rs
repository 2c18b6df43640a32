//! The state that all stages of an admission share, and the arguments of one poll.

use std::task::Waker;
use std::time::Duration;

use weir_rules::Now;

use crate::decide::decision::{Charge, Decision};
use crate::decide::limiter::Limiter;
use crate::decide::rules::compiled::RuleTable;
use crate::lease::window::participants::LeaseScope;
use crate::lease::window::size::peer_timeout;
use crate::table::RowRef;

/// A request outlasts the timeout of an arbiter, the next arbiter's timeout of the same node, and the round trips.
const LEASE_WAIT_TIMEOUTS: u32 = 3;

/// The longest waits of a request. Zero disables a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitLimits {
    pub(super) tokens: Duration,
    pub(super) lease: Duration,
    pub(super) has_queues: bool,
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

/// Whether the request is still bound by leases. It only moves down this list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LeaseStatus {
    Enforced,
    /// A wait for an arbiter has run out.
    TimedOut,
    /// The replicated counts alone decide its windows.
    Ignored,
}

/// The queues that a request has waited in.
#[derive(Debug, Default)]
pub(super) struct WaitFlags {
    pub(super) for_tokens: bool,
    pub(super) for_lease: bool,
    pub(super) in_rule_queue: bool,
    /// It has had its one extension after a stall.
    was_extended: bool,
}

/// The limits and the results of an admission.
#[derive(Debug)]
pub(super) struct AdmissionState {
    /// `None` if the request cannot wait at all.
    pub(super) limits: Option<WaitLimits>,
    /// The latest decision.
    pub(super) decision: Decision,
    pub(super) leases: LeaseStatus,
    pub(super) waited: WaitFlags,
    pub(super) wakes_replication: bool,
}

impl AdmissionState {
    pub(super) fn new(decision: Decision, limits: Option<WaitLimits>) -> Self {
        Self {
            limits,
            decision,
            leases: LeaseStatus::Enforced,
            waited: WaitFlags::default(),
            wakes_replication: false,
        }
    }

    pub(super) fn wait_limits(&self) -> WaitLimits {
        self.limits.unwrap_or(WaitLimits::NONE)
    }

    pub(super) fn replace_decision(&mut self, decision: Decision) {
        let created = self.decision.created || decision.created;
        self.decision = Decision { created, ..decision };
    }

    /// Returns how the admission of an admitted request ends.
    pub(super) fn end_if_admitted(&self) -> AdmissionEnd {
        match self.leases {
            LeaseStatus::Enforced => AdmissionEnd::Served,
            LeaseStatus::TimedOut | LeaseStatus::Ignored => AdmissionEnd::TimedOut,
        }
    }

    /// Returns the longest wait for an arbiter.
    pub(super) fn lease_wait(&self, limiter: &Limiter) -> Duration {
        (peer_timeout(limiter.counters().round_trip()) * LEASE_WAIT_TIMEOUTS).min(self.wait_limits().lease)
    }

    /// Returns whether a healthy arbiter answers within its wait. A shorter one, which is configured, often runs out.
    pub(super) fn has_full_lease_wait(&self, limiter: &Limiter) -> bool {
        self.wait_limits().lease >= peer_timeout(limiter.counters().round_trip())
    }

    /// Handles a wait for an arbiter that has run out. Returns a later deadline if that is because this node stalled: a
    /// request gets one such extension. Otherwise records the timeout.
    pub(super) fn extend_or_time_out(
        &mut self,
        RequestContext { limiter, now, .. }: RequestContext<'_>,
    ) -> Option<Duration> {
        let since_stall = now.wall.since(limiter.counters().pulse().resumed_at());
        let left = self.lease_wait(limiter).saturating_sub(since_stall);
        if !left.is_zero() && !std::mem::replace(&mut self.waited.was_extended, true) {
            return Some(now.monotonic + left);
        }
        self.leases = self.leases.max(LeaseStatus::TimedOut);
        limiter.counters().record_lease_timeout(now.wall);
        None
    }
}

/// The arguments of one poll.
#[derive(Clone, Copy)]
pub(super) struct RequestContext<'a> {
    pub(super) limiter: &'a Limiter,
    pub(super) table: &'a RuleTable,
    pub(super) charges: &'a [Charge],
    pub(super) now: Now,
    pub(super) waker: &'a Waker,
}

impl RequestContext<'_> {
    /// Returns the denial by the exhausted `row`, if the request still counts in it.
    pub(super) fn denial_by(self, row: RowRef) -> Option<Decision> {
        self.limiter
            .denial_by(self.table, self.charges, row, self.now.wall)
    }

    pub(super) fn check_windows(self, scope: LeaseScope) -> Decision {
        self.limiter
            .check_all(self.table, self.charges, scope, self.now.wall)
    }

    pub(super) fn peek_windows(self) -> Decision {
        self.limiter.peek_windows(self.table, self.charges, self.now.wall)
    }
}
