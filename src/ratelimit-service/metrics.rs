//! The metrics of the rate limit service.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use weir_core::UnixMillis;
use weir_core::decide::Rules;
use weir_node::DecisionCounts;
use weir_node::admission::{LATENCY_BUCKETS, LeaseWaits, WaitMetricsRecorder, WaitOutcome};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::metrics::{Metric, counter, histogram};
use weir_telemetry::problem::{Problem, Problems};

/// An API of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    /// Envoy's `ShouldRateLimit`.
    Envoy,
    /// `/v1/check`.
    Check,
}

impl Api {
    /// Every API, in the order of [`RatelimitSnapshot::requests`].
    pub const ALL: [Self; 2] = [Self::Envoy, Self::Check];

    /// Returns the label value for metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Envoy => "envoy",
            Self::Check => "check",
        }
    }
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// The call was admitted and counted.
    Admitted,
    /// No limit applies.
    Unlimited,
    /// The call exceeded a limit.
    Denied,
    /// The call was malformed or too large, or arrived too slowly.
    Malformed,
    /// The call lacked the required token.
    Unauthorized,
}

impl CallOutcome {
    /// Every outcome, in the order of [`RatelimitSnapshot::requests`].
    pub const ALL: [Self; 5] = [
        Self::Admitted,
        Self::Unlimited,
        Self::Denied,
        Self::Malformed,
        Self::Unauthorized,
    ];

    /// Returns the label value for metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Admitted => "admitted",
            Self::Unlimited => "unlimited",
            Self::Denied => "denied",
            Self::Malformed => "malformed",
            Self::Unauthorized => "unauthorized",
        }
    }
}

/// Counters of the service. Readers call [`RatelimitMetrics::snapshot`].
#[derive(Debug, Default)]
pub struct RatelimitMetrics {
    requests: [[AtomicU64; CallOutcome::ALL.len()]; Api::ALL.len()],
    shadow_denied: AtomicU64,
    open_connection_count: AtomicU64,
    decisions: Arc<DecisionCounts>,
    serves_envoy: AtomicBool,
    incomplete_checks: ProblemCounter,
    checks_without_key: ProblemCounter,
    problems: Arc<Problems>,
}

/// Counts the `/v1/check` requests that are affected by one problem.
#[derive(Debug, Default)]
struct ProblemCounter {
    total: AtomicU64,
    /// The Unix time in seconds at which the problem was last raised.
    last_raised_unix_seconds: AtomicU64,
}

impl ProblemCounter {
    /// Counts an occurrence, and raises `problem` at most once per second, because raising takes a lock.
    fn count_and_raise(&self, problems: &Problems, problem: impl FnOnce() -> Problem) {
        self.total.fetch_add(1, Relaxed);
        let now = wall_clock().0 / 1000;
        if self.last_raised_unix_seconds.swap(now, Relaxed) != now {
            problems.raise_event(problem());
        }
    }
}

/// A snapshot of [`RatelimitMetrics`]. Counts are totals since startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RatelimitSnapshot {
    /// The number of calls by API and outcome, in the order of [`Api::ALL`] and [`CallOutcome::ALL`].
    pub requests: [[u64; CallOutcome::ALL.len()]; Api::ALL.len()],
    /// Descriptors in shadow mode that were over their limit.
    pub shadow_denied: u64,
    /// Connections open now.
    pub connections: u64,
    /// Calls that were denied only for lack of local tokens (bounded mode).
    pub denied_short: u64,
    /// Calls that were denied because this node had no share of the window's tokens (bounded mode).
    pub denied_without_share: u64,
    /// Calls that began to wait for tokens.
    pub waits_started: u64,
    /// Calls that could not wait for allowance because too many were already waiting.
    pub turned_away: u64,
    /// Completed waits for allowance by outcome, in the order of [`WaitOutcome::ALL`].
    pub waits: [u64; WaitOutcome::ALL.len()],
    /// A histogram of wait durations: one count for each of [`LATENCY_BUCKETS`], then one for longer waits.
    pub wait_time: [u64; LATENCY_BUCKETS.len() + 1],
    /// The total duration of all waits, in microseconds.
    pub wait_micros: u64,
}

impl RatelimitMetrics {
    /// The metrics that are not in [`RatelimitSnapshot`]. Add new metrics to this list.
    pub const METRICS: &[Metric<Self>] = &[
        histogram(
            "ratelimit_confirmation_wait_seconds",
            &[],
            "Time rate limit service requests spent waiting for a lease (burst protection)",
            |it, to| to.one(&it.confirmations().histogram()),
        ),
        counter(
            "ratelimit_confirmation_waits_overdue",
            &[],
            "Rate limit service requests decided without burst protection because the wait for a lease timed out",
            |it, to| to.one(it.confirmations().overdue()),
        ),
        counter(
            "ratelimit_concurrency_not_enforced",
            &[],
            "Rate limit service admissions under a concurrency limit, which the service does not enforce",
            |it, to| to.one(it.decisions.totals().admitted_without_slot),
        ),
        counter(
            "ratelimit_checks_incomplete",
            &[],
            "Settings, such as a denylist or a plan, that the rate limit service could not apply because a call lacked a fact",
            |it, to| to.one(it.incomplete_checks.total.load(Relaxed)),
        ),
        counter(
            "ratelimit_checks_without_key",
            &[],
            "Calls of `/v1/check` that shared one counter because they had neither a key nor an address",
            |it, to| to.one(it.checks_without_key.total.load(Relaxed)),
        ),
    ];

    /// Returns the problems of recent checks.
    #[doc(hidden)]
    #[must_use]
    pub fn problems(&self) -> &Arc<Problems> {
        &self.problems
    }

    /// Returns the maximum time that Envoy's calls wait for a lease; `None` if no limit applies to them.
    #[doc(hidden)]
    #[must_use]
    pub fn envoy_lease_wait_max(&self) -> Option<Duration> {
        self.serves_envoy.load(Relaxed).then_some(super::LEASE_WAIT_MAX)
    }

    /// Returns the names of the `rules` that have a concurrency limit and admitted a call in the 5 minutes before `now`. The
    /// service does not enforce concurrency limits.
    #[must_use]
    pub fn unenforced_rules(&self, rules: &Rules, now: UnixMillis) -> Vec<String> {
        self.decisions.unenforced_rules(rules, now)
    }

    /// Returns the counters of limit decisions.
    #[doc(hidden)]
    #[must_use]
    pub fn decisions(&self) -> &Arc<DecisionCounts> {
        &self.decisions
    }

    /// Reads all counters.
    #[must_use]
    pub fn snapshot(&self) -> RatelimitSnapshot {
        let read = |count: &AtomicU64| count.load(Relaxed);
        let (totals, waits) = (self.decisions.totals(), self.decisions.waits());
        let (wait_time, wait_micros) = waits.tokens().times();
        RatelimitSnapshot {
            requests: self.requests.each_ref().map(|counts| counts.each_ref().map(read)),
            shadow_denied: read(&self.shadow_denied),
            connections: read(&self.open_connection_count),
            denied_short: totals.denied_no_tokens,
            denied_without_share: totals.denied_without_share,
            waits_started: waits.started(),
            turned_away: waits.rejected(),
            waits: waits.tokens().outcomes(),
            wait_time,
            wait_micros,
        }
    }

    pub(super) fn record_call(&self, api: Api, outcome: CallOutcome) {
        self.requests[api as usize][outcome as usize].fetch_add(1, Relaxed);
    }

    pub(super) fn set_serves_envoy(&self, serves: bool) {
        self.serves_envoy.store(serves, Relaxed);
    }

    /// Reports a `setting` that a check could not apply.
    pub(super) fn incomplete_checks(&self, setting: impl FnOnce() -> String) {
        self.incomplete_checks
            .count_and_raise(&self.problems, || Problem::CheckIncomplete { why: setting() });
    }

    /// Reports that a check of `rule` had neither a key nor an address, and therefore used a shared counter.
    pub(super) fn checks_without_key(&self, rule: &str) {
        let problem = || Problem::CheckWithoutKey { rule: rule.into() };
        self.checks_without_key.count_and_raise(&self.problems, problem);
    }

    pub(super) fn shadow_denied(&self) {
        self.shadow_denied.fetch_add(1, Relaxed);
    }

    /// Counts a connection as open until the result is dropped.
    pub(crate) fn track_connection(&self) -> OpenConnectionGuard<'_> {
        self.open_connection_count.fetch_add(1, Relaxed);
        OpenConnectionGuard(&self.open_connection_count)
    }
}

impl WaitMetricsRecorder for RatelimitMetrics {
    fn began(&self) {
        self.decisions.waits().began();
    }

    fn turned_away(&self) {
        self.decisions.waits().turned_away();
    }

    fn ended(&self, end: WaitOutcome, time: Duration) {
        self.decisions.waits().ended(end, time);
    }

    fn confirmations(&self) -> &LeaseWaits {
        self.decisions.waits().leases()
    }
}

/// A guard that counts a connection as open until it is dropped.
pub(crate) struct OpenConnectionGuard<'m>(&'m AtomicU64);

impl Drop for OpenConnectionGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}
