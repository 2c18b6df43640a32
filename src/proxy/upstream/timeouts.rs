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
        let resolve = |timeout: Option<Duration>, default| match timeout {
            Some(timeout) => Some(timeout).filter(|timeout| !timeout.is_zero()),
            None => default,
        };
        Self {
            response: resolve(response, self.response),
            total: resolve(total, self.total),
            ..self
        }
    }

    /// Applies the `idle_timeout` of a route. Zero disables it.
    pub(crate) fn set_idle_timeout(&mut self, timeout: Duration) {
        let is_disabled = timeout.is_zero();
        self.idle = if is_disabled { NO_IDLE_TIMEOUT } else { timeout };
    }
}
