//! The statistics of upstreams and endpoints that operators see.

use crate::telemetry::metrics::UpstreamFailure;

/// One upstream at about one time; counts are totals since it was configured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpstreamStats {
    /// Its name; empty where several are read together.
    pub name: String,
    /// Its endpoints, in the order of the configuration.
    pub endpoints: Vec<EndpointStats>,
    /// No endpoint is healthy and in, so all are used.
    pub is_panic: bool,
    /// Requests in flight to it.
    pub in_flight: u64,
    /// Times that an endpoint was left out for failing requests.
    pub ejections: u64,
    /// Requests that were tried again.
    pub retries: u64,
    /// Requests that would have been, had the retry budget allowed it.
    pub retries_refused: u64,
    /// Requests that found too many waiting for a connection.
    pub pending_refused: u64,
    /// Requests that waited too long for a connection.
    pub pending_timed_out: u64,
    /// Requests without a whole response, in the order of [`UpstreamFailure::ALL`].
    pub failures: [u64; UpstreamFailure::ALL.len()],
}

impl UpstreamStats {
    /// What both have counted, without a name or endpoints.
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

/// One endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointStats {
    /// Address, with the name that it was found by.
    pub name: String,
    /// Its checks pass, or there are none.
    pub is_healthy: bool,
    /// It is left out for failing requests.
    pub is_ejected: bool,
}
