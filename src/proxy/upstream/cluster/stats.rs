//! The statistics of upstreams and endpoints that operators see.

use crate::telemetry::metrics::UpstreamFailure;

/// The statistics of one upstream at approximately one time. Counts are totals since it was configured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpstreamStats {
    /// The upstream's name; empty if several upstreams are merged.
    pub name: String,
    /// The upstream's endpoints, in configuration order.
    pub endpoints: Vec<EndpointStats>,
    /// Whether every endpoint is unhealthy or ejected, so that all are used (panic mode).
    pub is_panic: bool,
    /// Requests in flight to the upstream.
    pub in_flight: u64,
    /// The number of times that an endpoint was ejected for failed requests.
    pub ejections: u64,
    /// Requests that were retried.
    pub retries: u64,
    /// Retries that the retry budget did not allow.
    pub retries_refused: u64,
    /// Requests rejected because too many were waiting for a connection.
    pub pending_refused: u64,
    /// Requests that timed out waiting for a connection.
    pub pending_timed_out: u64,
    /// Requests without a complete response, in the order of [`UpstreamFailure::ALL`].
    pub failures: [u64; UpstreamFailure::ALL.len()],
}

impl UpstreamStats {
    /// Sums the counts of two upstreams. The result has no name and no endpoints.
    #[expect(clippy::needless_pass_by_value, reason = "readings are reduced by it")]
    pub(crate) fn merge(self, other: Self) -> Self {
        let mut failures = self.failures;
        let more = failures.iter_mut().zip(other.failures);
        more.for_each(|(sum, count)| *sum += count);
        Self {
            name: String::new(),
            endpoints: Vec::new(),
            is_panic: self.is_panic || other.is_panic,
            in_flight: self.in_flight + other.in_flight,
            ejections: self.ejections + other.ejections,
            retries: self.retries + other.retries,
            retries_refused: self.retries_refused + other.retries_refused,
            pending_refused: self.pending_refused + other.pending_refused,
            pending_timed_out: self.pending_timed_out + other.pending_timed_out,
            failures,
        }
    }
}

/// The status of one endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointStats {
    /// The endpoint's address, with the name that resolved to it.
    pub name: String,
    /// Whether the endpoint passes its health checks, or has none.
    pub is_healthy: bool,
    /// Whether the endpoint is ejected for failed requests.
    pub is_ejected: bool,
}
