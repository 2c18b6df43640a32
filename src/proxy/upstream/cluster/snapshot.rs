//! A snapshot of an upstream's endpoints, and their weights. Pure: time is an argument.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::endpoint::Endpoint;
use crate::upstream::load_balancer::ring_hash::Ring;

/// Steps in which a slow start raises the share of an endpoint.
const SLOW_START_STEPS: u32 = 20;

/// The state of an endpoint, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    Good,
    /// It is skipped for a while, because requests failed.
    Ejected,
    /// Its health checks fail.
    Unhealthy,
}

/// All endpoints at one time.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) places: Vec<Place>,
    /// The hash ring, if requests are balanced by key.
    pub(crate) ring: Option<Arc<Ring>>,
    /// When the first ejected endpoint may come back.
    pub(crate) next_return: Option<Instant>,
    /// No endpoint is known, and some name has not been looked up yet.
    pub(crate) is_resolving: bool,
}

/// One endpoint at one time.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) standing: Standing,
    /// The start of its slow start, while that lasts.
    pub(crate) warms_since: Option<Instant>,
}

/// The weights of a snapshot's endpoints at one time.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Weights {
    /// In the order of the endpoints; zero is not used.
    pub(crate) of: Vec<u32>,
    /// The next change due to a slow start.
    pub(crate) until: Option<Instant>,
}

impl Place {
    /// Orders the endpoints that are tried when all regular ones are unreachable. Lower values come first.
    pub(crate) fn fallback_rank(&self) -> impl Ord + use<> {
        let address = self.endpoint.resolved;
        (!address.is_routable(), self.standing, address.priority)
    }
}

impl Snapshot {
    /// Whether no endpoint is available, so that all are used.
    pub(crate) fn is_panic(&self) -> bool {
        !self.places.is_empty() && !self.places.iter().any(self.is_available())
    }

    /// Returns a test for endpoints that are healthy and not ejected. Unroutable ones pass only if there are no others.
    fn is_available(&self) -> impl Fn(&Place) -> bool + use<> {
        let any_routable = self
            .places
            .iter()
            .any(|place| place.endpoint.resolved.is_routable());
        move |place| {
            place.standing == Standing::Good && (place.endpoint.resolved.is_routable() || !any_routable)
        }
    }

    /// Returns the weight of each endpoint at `now`.
    pub(crate) fn weights(&self, slow_start: Duration, now: Instant) -> Weights {
        let panic = self.is_panic();
        let is_available = self.is_available();
        let is_candidate = |place: &Place| panic || is_available(place);
        let mut best = HashMap::new();
        for Place { endpoint, .. } in self.places.iter().filter(|place| is_candidate(place)) {
            let priority = best.entry(endpoint.target).or_insert(u32::MAX);
            *priority = endpoint.resolved.priority.min(*priority);
        }
        let mut warming = false;
        let weight = |place: &Place| {
            let full = place.endpoint.weight.saturating_mul(SLOW_START_STEPS);
            if !is_candidate(place)
                || best.get(&place.endpoint.target) != Some(&place.endpoint.resolved.priority)
            {
                return 0;
            }
            if panic {
                return full;
            }
            let age = place
                .warms_since
                .map(|since| now.saturating_duration_since(since));
            match age.filter(|age| *age < slow_start) {
                None => full,
                Some(age) => {
                    warming = true;
                    let step = age.as_nanos() * u128::from(SLOW_START_STEPS) / slow_start.as_nanos().max(1);
                    let step = u32::try_from(step).unwrap_or(SLOW_START_STEPS).max(1);
                    place.endpoint.weight.saturating_mul(step)
                }
            }
        };
        let of = self.places.iter().map(weight).collect();
        let step = warming.then(|| now + slow_start / SLOW_START_STEPS);
        Weights {
            of,
            until: [self.next_return, step].into_iter().flatten().min(),
        }
    }
}
