//! A snapshot of an upstream's endpoints, and their weights. Does no I/O: time is an argument.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::endpoint::Endpoint;
use crate::upstream::load_balancer::ring_hash::HashRing;

/// The number of steps in which slow start raises an endpoint's weight.
const SLOW_START_STEPS: u32 = 20;

/// The state of an endpoint, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EndpointStatus {
    Healthy,
    /// The endpoint is temporarily skipped, because requests to it failed.
    Ejected,
    /// The endpoint fails its health checks.
    Unhealthy,
}

/// An immutable copy of the state of an upstream's endpoints.
#[derive(Debug)]
pub(crate) struct EndpointSnapshot {
    /// The number of changes of the upstream's endpoints that the snapshot is known to include.
    pub(crate) generation: u64,
    pub(crate) endpoints: Vec<EndpointState>,
    /// The hash ring, if requests are balanced by key.
    pub(crate) ring: Option<Arc<HashRing>>,
    /// The time at which the earliest ejection ends.
    pub(crate) next_readmission_at: Option<Instant>,
    /// Whether no endpoint is known, and a name has not been looked up yet.
    pub(crate) is_awaiting_first_lookup: bool,
}

/// The state of one endpoint in a snapshot.
#[derive(Clone, Debug)]
pub(crate) struct EndpointState {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) status: EndpointStatus,
    /// The time at which the endpoint's slow start began, if it has one.
    pub(crate) slow_start_began_at: Option<Instant>,
}

/// The weights of a snapshot's endpoints at one time.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct EndpointWeights {
    /// The weight of each endpoint, in order. Endpoints with weight zero are not used.
    pub(crate) values: Vec<u32>,
    /// The time of the next change: a slow start step, or the end of an ejection.
    pub(crate) valid_until: Option<Instant>,
}

impl EndpointState {
    /// Orders the endpoints that are tried when all regular ones are unreachable. Lower values come first.
    pub(crate) fn fallback_rank(&self) -> impl Ord + use<> {
        let address = self.endpoint.resolved_address;
        (!address.is_routable(), self.status, address.priority)
    }
}

impl EndpointSnapshot {
    /// Whether no endpoint is available, so that all are used.
    pub(crate) fn is_panic_mode(&self) -> bool {
        !self.endpoints.is_empty() && !self.endpoints.iter().any(self.availability_filter())
    }

    /// Returns a predicate that accepts endpoints that are healthy and not ejected. It accepts unroutable endpoints only if
    /// there are no routable ones.
    fn availability_filter(&self) -> impl Fn(&EndpointState) -> bool + use<> {
        let is_routable = |state: &EndpointState| state.endpoint.resolved_address.is_routable();
        let any_routable = self.endpoints.iter().any(is_routable);
        move |state| state.status == EndpointStatus::Healthy && (is_routable(state) || !any_routable)
    }

    /// Returns the weight of each endpoint at `now`.
    pub(crate) fn weights(&self, slow_start: Duration, now: Instant) -> EndpointWeights {
        let panic = self.is_panic_mode();
        let availability_filter = self.availability_filter();
        let is_candidate = |state: &EndpointState| panic || availability_filter(state);
        let mut best = HashMap::new();
        for EndpointState { endpoint, .. } in self.endpoints.iter().filter(|state| is_candidate(state)) {
            let priority = best.entry(endpoint.target_index).or_insert(u32::MAX);
            *priority = endpoint.resolved_address.priority.min(*priority);
        }
        let mut warming = false;
        let weight = |state: &EndpointState| {
            let full = state.endpoint.weight.saturating_mul(SLOW_START_STEPS);
            let priority = state.endpoint.resolved_address.priority;
            if !is_candidate(state) || best.get(&state.endpoint.target_index) != Some(&priority) {
                return 0;
            }
            if panic {
                return full;
            }
            let began_at = state.slow_start_began_at;
            let age = began_at.map(|at| now.saturating_duration_since(at));
            match age.filter(|age| *age < slow_start) {
                None => full,
                Some(age) => {
                    warming = true;
                    let step = age.as_nanos() * u128::from(SLOW_START_STEPS) / slow_start.as_nanos().max(1);
                    let step = u32::try_from(step).unwrap_or(SLOW_START_STEPS).max(1);
                    state.endpoint.weight.saturating_mul(step)
                }
            }
        };
        let values = self.endpoints.iter().map(weight).collect();
        let step = warming.then(|| now + slow_start / SLOW_START_STEPS);
        EndpointWeights {
            values,
            valid_until: [self.next_readmission_at, step].into_iter().flatten().min(),
        }
    }
}
