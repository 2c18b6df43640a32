//! Tracks the remaining capacity under the size limits that all routes share. The proxy would reject a configuration that
//! exceeds one.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::{Pattern, maxima};

use super::table::ProxyRoute;
use crate::backend::Upstream;
use crate::route_model::Match;

/// The remaining capacity of the route table.
#[derive(Debug)]
pub(super) struct Capacity {
    /// The remaining routes, host matches, listener matches, patterns, large patterns and upstreams.
    remaining: [usize; 6],
    upstreams: BTreeSet<String>,
    /// The compiled patterns, retained so that the configuration need not compile them again.
    patterns: BTreeMap<String, Pattern>,
}

impl Default for Capacity {
    /// Returns the full capacity, less one route and one match for the placeholder route.
    fn default() -> Self {
        Self {
            remaining: [
                maxima::ROUTES - 1,
                maxima::HOST_MATCHES - 1,
                maxima::LISTENER_MATCHES - 1,
                maxima::PATTERNS,
                maxima::LARGE_PATTERNS,
                maxima::UPSTREAMS,
            ],
            upstreams: BTreeSet::new(),
            patterns: BTreeMap::new(),
        }
    }
}

impl Capacity {
    /// Reserves the capacity that `routes` need. Returns false and reserves nothing if too little remains.
    pub(super) fn try_reserve(&mut self, routes: &[ProxyRoute<'_>]) -> bool {
        let pairs = |route: &ProxyRoute<'_>| route.hosts.len() * route.matches.len();
        let upstreams = routes.iter().flat_map(|route| route.action.all_upstreams());
        let upstreams: BTreeSet<_> = upstreams
            .map(Upstream::name)
            .filter(|name| !self.upstreams.contains(name))
            .collect();
        let texts = routes.iter().flat_map(|route| {
            let of_matches = route.matches.iter().flat_map(Match::patterns);
            of_matches.chain(route.action.path_pattern())
        });
        let patterns: BTreeMap<_, _> = texts
            .filter(|text| !self.patterns.contains_key(*text))
            .filter_map(|text| Some((text.to_owned(), Pattern::try_new(text).ok()?)))
            .collect();
        let needed = [
            routes.len(),
            routes.iter().map(pairs).sum(),
            routes
                .iter()
                .map(|route| pairs(route) * route.listeners.len())
                .sum(),
            patterns.len(),
            patterns.values().filter(|pattern| pattern.is_large()).count(),
            upstreams.len(),
        ];
        let mut amounts = needed.iter().zip(&self.remaining);
        if amounts.any(|(needed, left)| needed > left) {
            return false;
        }
        for (left, needed) in self.remaining.iter_mut().zip(needed) {
            *left -= needed;
        }
        self.upstreams.extend(upstreams);
        self.patterns.extend(patterns);
        true
    }
}
