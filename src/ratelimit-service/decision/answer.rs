//! The result of a decision, with the status of each descriptor, before an API encodes it. Pure.

use http::HeaderMap;
use weir_core::decide::{Rules, WindowState};
use weir_core::{Period, UnixMillis};

use crate::descriptors::matcher::{MatchedLimit, ResolvedLimit};
use crate::metrics::CallOutcome;

/// What the caller is told.
#[derive(Debug, Default)]
pub(crate) struct ServiceDecision {
    /// Some enforcing limit has no room.
    pub(crate) is_denied: bool,
    /// A denylist or a missing key rejects it, regardless of its usage.
    pub(crate) is_forbidden: bool,
    /// A denial is counted nowhere.
    pub(crate) is_atomic: bool,
    /// Why, if it is denied.
    pub(crate) reason: &'static str,
    /// Some limit applies.
    pub(crate) has_limit: bool,
    /// One for each descriptor.
    pub(crate) statuses: Vec<LimitStatus>,
    /// For the response to the client.
    pub(crate) headers: HeaderMap,
}

/// How one descriptor stands.
#[derive(Clone, Debug, Default)]
pub(crate) struct LimitStatus {
    pub(crate) is_over: bool,
    pub(crate) is_unlimited: bool,
    pub(crate) in_quota_mode: bool,
    /// The tightest of its windows.
    pub(crate) window: Option<StatusWindow>,
    /// What the limit is called by the configuration.
    pub(crate) name: String,
    /// The rule that limits it.
    pub(crate) rule: String,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct StatusWindow {
    pub(crate) limit: u64,
    pub(crate) period: Period,
    pub(crate) remaining: u64,
    pub(crate) reset_seconds: u64,
    /// `None` for a limit of zero.
    state: Option<WindowState>,
}

impl StatusWindow {
    /// Returns its name as in the access log: the period of a window, `rate` or `ban`.
    pub(crate) fn label(&self) -> String {
        self.state
            .map_or_else(|| self.period.to_string(), |state| state.label())
    }
}

impl ServiceDecision {
    /// Returns the outcome for metrics.
    pub(crate) fn outcome(&self) -> CallOutcome {
        match self {
            Self { is_denied: true, .. } => CallOutcome::Denied,
            Self { has_limit: true, .. } => CallOutcome::Admitted,
            _ => CallOutcome::Unlimited,
        }
    }
}

impl LimitStatus {
    /// Of a descriptor that is `known`, whose question is denied or not.
    ///
    /// A window without room shows nothing left, and one with room what is left: see [`Limiter::check`].
    pub(crate) fn new(
        descriptor: &MatchedLimit,
        rules: &Rules,
        windows: &[WindowState],
        is_denied: bool,
        now: UnixMillis,
    ) -> Self {
        let mut status = Self {
            name: descriptor.name.clone(),
            ..Self::default()
        };
        match descriptor.limit {
            ResolvedLimit::Unlimited => status.is_unlimited = true,
            ResolvedLimit::Zero(period) => {
                status.is_over = !descriptor.shadow;
                let end = period.window_at(now).end;
                status.window = Some(StatusWindow {
                    limit: 0,
                    period,
                    remaining: 0,
                    reset_seconds: end.0.saturating_sub(now.0).div_ceil(1000).max(1),
                    state: None,
                });
            }
            ResolvedLimit::Rule(rule_index) => {
                status.rule = rules.get(rule_index).map(|rule| rule.name.clone()).unwrap_or_default();
                let tightest = windows
                    .iter()
                    .min_by_key(|w| (w.remaining, std::cmp::Reverse(w.period.nominal())));
                let is_full = tightest.is_some_and(|state| state.remaining == 0);
                status.is_over = is_denied && is_full && !descriptor.shadow;
                status.window = tightest.map(|state| StatusWindow {
                    limit: state.limit,
                    period: state.period,
                    remaining: state.remaining,
                    reset_seconds: state.reset_seconds,
                    state: Some(*state),
                });
            }
        }
        status
    }
}
