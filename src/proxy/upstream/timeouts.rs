//! The timeouts of a request to an upstream.

use std::time::Duration;

use weir_config::UpstreamConfig;

/// The value that represents a disabled idle timeout, so that the body timer needs no special case.
const NO_IDLE_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The timeouts of a request to an upstream. `None` means no timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// The maximum wait for the response headers, per attempt.
    pub(super) response: Option<Duration>,
    /// The longest allowed pause in the response body.
    pub(super) idle: Duration,
    /// The maximum time until the end of the response, including all attempts.
    pub(super) total: Option<Duration>,
}

impl Timeouts {
    /// Returns the timeouts that are configured for an upstream.
    pub(crate) fn new(config: &UpstreamConfig) -> Self {
        Self {
            response: Some(config.response_timeout),
            idle: config.idle_timeout,
            total: config.total_timeout,
        }
    }

    /// Applies a route's `response` and `total` timeouts, where they are set. Zero disables a timeout.
    pub(crate) fn with_overrides(self, response: Option<Duration>, total: Option<Duration>) -> Self {
        let unless_zero = |timeout: Duration| (!timeout.is_zero()).then_some(timeout);
        Self {
            response: response.map_or(self.response, unless_zero),
            total: total.map_or(self.total, unless_zero),
            ..self
        }
    }

    /// Applies the `idle_timeout` of a route. Zero disables it.
    pub(crate) fn set_idle_timeout(&mut self, timeout: Duration) {
        let is_disabled = timeout.is_zero();
        self.idle = if is_disabled { NO_IDLE_TIMEOUT } else { timeout };
    }
}
