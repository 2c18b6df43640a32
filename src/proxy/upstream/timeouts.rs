//! The timeouts of a request to an upstream.

use std::time::Duration;

use weir_config::UpstreamConfig;

/// Stands for a disabled idle timeout, so that the timer of a body needs no second case.
const NO_IDLE_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// How long a request may take; `None`: as long as it likes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// To the head of the response, for each try.
    pub(super) response: Option<Duration>,
    /// The longest pause in the body of the response.
    pub(super) idle: Duration,
    /// To the end of the response, tries included.
    pub(super) total: Option<Duration>,
}

impl Timeouts {
    /// Those of an upstream.
    pub(crate) fn new(config: &UpstreamConfig) -> Self {
        Self {
            response: Some(config.response_timeout),
            idle: config.idle_timeout,
            total: config.total_timeout,
        }
    }

    /// The same, but for what a route says of its `response` and in `total`, where zero is no bound.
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
    pub(crate) fn set_idle(&mut self, timeout: Duration) {
        self.idle = if timeout.is_zero() {
            NO_IDLE_TIMEOUT
        } else {
            timeout
        };
    }
}
