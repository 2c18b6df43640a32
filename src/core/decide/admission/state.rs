//! The state that all stages of an admission share, and the arguments of one poll.

use std::ops::Range;
use std::task::Waker;
use std::time::Duration;

use weir_rules::Now;

use crate::decide::decision::{Charge, Decision};
use crate::decide::limiter::Limiter;
use crate::decide::rules::compiled::RuleTable;
use crate::gossip::heartbeat::STALL_THRESHOLD;
use crate::lease::window::participants::LeaseScope;
use crate::lease::window::size::peer_timeout;
use crate::table::RowRef;

/// The maximum wait for a lease, as a multiple of the peer timeout. If an arbiter fails, this node and then the next arbiter
/// each need one timeout to detect the failure. The rest of the wait covers the round trips.
const PEER_TIMEOUTS_PER_LEASE_WAIT: u32 = 3;

/// The longest waits of a request. Zero disables a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitLimits {
    pub(super) token_wait_max: Duration,
    pub(super) lease: Duration,
    pub(super) allows_rule_queues: bool,
}

impl WaitLimits {
    /// The default of `sync.confirmation_wait`, and the upper bound when the wait for tokens is derived from the round-trip
    /// time. It allows 2.5 round trips between any two regions.
    pub const CAP: Duration = weir_rules::PEER_WAIT_MAX;

    const NONE: Self = Self {
        token_wait_max: Duration::ZERO,
        lease: Duration::ZERO,
        allows_rule_queues: false,
    };

    /// Creates the wait limits. `tokens` is the longest wait for tokens in bounded mode. The wait for a lease is derived from
    /// the round-trip time, and the waits for all limits of a request add up to at most `lease`.
    #[must_use]
    pub fn new(tokens: Duration, lease: Duration) -> Self {
        Self {
            token_wait_max: tokens,
            lease,
            allows_rule_queues: false,
        }
    }

    /// Also lets the request wait in the queues of its rules.
    #[must_use]
    pub fn with_queues(self) -> Self {
        Self {
            allows_rule_queues: true,
            ..self
        }
    }

    /// Returns how long to wait for tokens, given the `round_trip` time to peers. On a local network, the result is `base`.
    #[must_use]
    pub fn for_tokens(base: Duration, round_trip: Duration) -> Duration {
        weir_rules::token_wait_timeout(base, round_trip)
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
    /// The wait timed out. A request that waited for tokens was denied. A request that waited for a lease was decided from the
    /// replicated counts.
    TimedOut,
    /// Denied because too many requests wait for tokens.
    QueueFull,
}

/// Whether leases still apply to the request. The status only advances to later variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LeaseEnforcement {
    Enforced,
    /// A wait for an arbiter has timed out.
    TimedOut,
    /// The replicated counts alone decide the request's windows.
    Ignored,
}

/// The queues that a request has waited in.
#[derive(Debug, Default)]
pub(super) struct WaitHistory {
    pub(super) waited_for_tokens: bool,
    pub(super) waited_for_lease: bool,
    pub(super) waited_in_rule_queue: bool,
    /// Whether the request has used its one deadline extension after a stall.
    was_deadline_extended: bool,
}

/// Adds up a request's waits for leases and for its node to catch up, which share one limit.
#[derive(Debug, Default)]
pub(super) struct PeerWaitTimer {
    pub(super) total: Duration,
    /// The start and the deadline of the current sleep, if it counts.
    pub(super) sleep: Option<Range<Duration>>,
    has_skipped_pause: bool,
}

impl PeerWaitTimer {
    /// Ends the current sleep. One pause of the process does not count: the request must not use the leases from before it.
    pub(super) fn wake(&mut self, now: Duration) {
        let Some(sleep) = self.sleep.take() else {
            return;
        };
        let was_paused = now > sleep.end + STALL_THRESHOLD;
        if !was_paused || std::mem::replace(&mut self.has_skipped_pause, true) {
            self.total += now.saturating_sub(sleep.start);
        }
    }
}

/// The limits and the results of an admission.
#[derive(Debug)]
pub(super) struct AdmissionState {
    /// The wait limits; `None` if the request cannot wait at all.
    pub(super) wait_limits: Option<WaitLimits>,
    /// The latest decision.
    pub(super) decision: Decision,
    pub(super) lease_enforcement: LeaseEnforcement,
    pub(super) wait_history: WaitHistory,
    pub(super) peer_wait: PeerWaitTimer,
    pub(super) wakes_replication: bool,
}

impl AdmissionState {
    pub(super) fn new(decision: Decision, limits: Option<WaitLimits>) -> Self {
        Self {
            wait_limits: limits,
            decision,
            lease_enforcement: LeaseEnforcement::Enforced,
            wait_history: WaitHistory::default(),
            peer_wait: PeerWaitTimer::default(),
            wakes_replication: false,
        }
    }

    pub(super) fn wait_limits(&self) -> WaitLimits {
        self.wait_limits.unwrap_or(WaitLimits::NONE)
    }

    pub(super) fn replace_decision(&mut self, decision: Decision) {
        let created = self.decision.created || decision.created;
        self.decision = Decision { created, ..decision };
    }

    /// Returns the [`AdmissionEnd`] to report if the request is admitted.
    pub(super) fn outcome_if_admitted(&self) -> AdmissionEnd {
        match self.lease_enforcement {
            LeaseEnforcement::Enforced => AdmissionEnd::Served,
            LeaseEnforcement::TimedOut | LeaseEnforcement::Ignored => AdmissionEnd::TimedOut,
        }
    }

    /// Returns the longest wait for an arbiter.
    pub(super) fn lease_wait_max(&self, limiter: &Limiter) -> Duration {
        (peer_timeout(limiter.counters().round_trip()) * PEER_TIMEOUTS_PER_LEASE_WAIT)
            .min(self.remaining_peer_wait())
    }

    pub(super) fn remaining_peer_wait(&self) -> Duration {
        self.wait_limits().lease.saturating_sub(self.peer_wait.total)
    }

    /// Returns whether the lease wait is long enough for a healthy arbiter to reply. If the configured wait is shorter than
    /// that, timeouts are common.
    pub(super) fn is_lease_wait_sufficient(&self, limiter: &Limiter) -> bool {
        self.wait_limits().lease >= peer_timeout(limiter.counters().round_trip())
    }

    /// Returns whether the lease wait is long enough to wait for hits that an expensive request may leave unused. If a node
    /// stalls, that takes a timeout and some round trips. A shorter wait could end with a decision that exceeds the limit.
    pub(super) fn can_await_unused_hits(&self, limiter: &Limiter) -> bool {
        self.wait_limits().lease >= 2 * peer_timeout(limiter.counters().round_trip())
    }

    /// Handles an expired wait for an arbiter. If this node stalled, returns a later deadline, at most once per request.
    /// Otherwise records the timeout.
    pub(super) fn extend_or_expire_lease_wait(
        &mut self,
        RequestContext { limiter, now, .. }: RequestContext<'_>,
    ) -> Option<Duration> {
        let since_stall = now.wall.since(limiter.counters().pulse().resumed_at());
        let left = self.lease_wait_max(limiter).saturating_sub(since_stall);
        if !left.is_zero() && !std::mem::replace(&mut self.wait_history.was_deadline_extended, true) {
            return Some(now.monotonic + left);
        }
        self.lease_enforcement = self.lease_enforcement.max(LeaseEnforcement::TimedOut);
        limiter.counters().record_lease_timeout(now.wall);
        None
    }
}

/// The request and its environment during one poll.
#[derive(Clone, Copy)]
pub(super) struct RequestContext<'a> {
    pub(super) limiter: &'a Limiter,
    pub(super) table: &'a RuleTable,
    pub(super) charges: &'a [Charge],
    pub(super) now: Now,
    pub(super) waker: &'a Waker,
}

impl RequestContext<'_> {
    /// Returns a decision that denies the request because `row` is exhausted. Returns `None` if the request no longer counts in
    /// that row.
    pub(super) fn denial_by_row(self, row: RowRef) -> Option<Decision> {
        self.limiter
            .denial_by_row(self.table, self.charges, row, self.now.wall)
    }

    pub(super) fn check_windows(self, scope: LeaseScope) -> Decision {
        self.limiter
            .check_all_windows(self.table, self.charges, scope, self.now.wall)
    }

    pub(super) fn peek_windows(self) -> Decision {
        self.limiter.peek_windows(self.table, self.charges, self.now.wall)
    }
}
