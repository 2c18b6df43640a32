//! What a caller is told. Pure.

use http::HeaderMap;

use super::descriptors::{KnownDescriptor, KnownLimit};
use super::metrics::Outcome;
use weir_core::limit::{Period, Rules, UnixMillis, WindowState};

/// What the caller is told.
#[derive(Debug, Default)]
pub(super) struct ServiceAnswer {
    /// Some enforcing limit has no room.
    pub(super) is_denied: bool,
    /// A denylist or a missing key rejects it, regardless of its usage.
    pub(super) is_barred: bool,
    /// A denial is counted nowhere.
    pub(super) is_atomic: bool,
    /// Why, if it is denied.
    pub(super) reason: &'static str,
    /// Some limit applies.
    pub(super) is_limited: bool,
    /// One for each descriptor.
    pub(super) statuses: Vec<Status>,
    /// For the response to the client.
    pub(super) headers: HeaderMap,
}

/// How one descriptor stands.
#[derive(Clone, Debug, Default)]
pub(super) struct Status {
    pub(super) is_over: bool,
    pub(super) is_unlimited: bool,
    pub(super) in_quota_mode: bool,
    /// The tightest of its windows.
    pub(super) window: Option<StatusWindow>,
    /// What the limit is called by the configuration.
    pub(super) name: String,
    /// The rule that limits it.
    pub(super) rule: String,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct StatusWindow {
    pub(super) limit: u64,
    pub(super) period: Period,
    pub(super) remaining: u64,
    pub(super) reset_seconds: u64,
    /// `None` for a limit of zero.
    state: Option<WindowState>,
}

impl StatusWindow {
    /// Returns its name as in the access log: the period of a window, `rate` or `ban`.
    pub(super) fn label(&self) -> String {
        self.state
            .map_or_else(|| self.period.to_string(), |state| state.label())
    }
}

impl ServiceAnswer {
    /// Returns the outcome for metrics.
    pub(super) fn outcome(&self) -> Outcome {
        match self {
            Self { is_denied: true, .. } => Outcome::Denied,
            Self { is_limited: true, .. } => Outcome::Admitted,
            _ => Outcome::Unlimited,
        }
    }
}

impl Status {
    /// Of a descriptor that is `known`, whose question is denied or not.
    ///
    /// A window without room shows nothing left, and one with room what is left: see [`Limiter::check`].
    pub(super) fn new(
        known: &KnownDescriptor,
        rules: &Rules,
        windows: &[WindowState],
        is_denied: bool,
        now: UnixMillis,
    ) -> Self {
        let mut status = Self {
            name: known.name.clone(),
            ..Self::default()
        };
        match known.limit {
            KnownLimit::Unlimited => status.is_unlimited = true,
            KnownLimit::Nothing(period) => {
                status.is_over = !known.shadow;
                let end = period.window_at(now).end;
                status.window = Some(StatusWindow {
                    limit: 0,
                    period,
                    remaining: 0,
                    reset_seconds: end.0.saturating_sub(now.0).div_ceil(1000).max(1),
                    state: None,
                });
            }
            KnownLimit::Rule(place) => {
                status.rule = rules.get(place).map(|rule| rule.name.clone()).unwrap_or_default();
                let tightest = windows
                    .iter()
                    .min_by_key(|w| (w.remaining, std::cmp::Reverse(w.period.nominal())));
                let is_full = tightest.is_some_and(|state| state.remaining == 0);
                status.is_over = is_denied && is_full && !known.shadow;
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
