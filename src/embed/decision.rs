//! The result of a check.

use std::time::Duration;

use weir_core::limit::{self, Outcome};

/// The result of [`RateLimiter::check`](crate::RateLimiter::check).
///
/// The numbers describe the window that denied the request, or else the window with the fewest remaining requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a denied request must not be served"]
pub struct Decision {
    is_admitted: bool,
    limit: u64,
    remaining: u64,
    reset_after: Duration,
}

impl Decision {
    pub(crate) fn new(decision: &limit::Decision) -> Self {
        let window = match decision.outcome {
            Outcome::Admitted => decision.windows.iter().min_by_key(|window| window.remaining),
            Outcome::Denied { window } => decision.windows.get(window),
        };
        let window = window.expect("a rule has at least one window");
        Self {
            is_admitted: decision.outcome == Outcome::Admitted,
            limit: window.limit,
            remaining: window.remaining,
            reset_after: Duration::from_secs(window.reset_seconds),
        }
    }

    /// Returns whether the request was admitted. Only admitted requests are counted.
    #[must_use]
    pub fn is_admitted(&self) -> bool {
        self.is_admitted
    }

    /// Returns the limit of the window.
    #[must_use]
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Returns the remaining hits in the window, as far as this node knows.
    #[must_use]
    pub fn remaining(&self) -> u64 {
        self.remaining
    }

    /// Returns the time until the window resets, in whole seconds. After a denial, this is the value for `Retry-After`.
    #[must_use]
    pub fn reset_after(&self) -> Duration {
        self.reset_after
    }
}
