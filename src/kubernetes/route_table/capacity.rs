//! Tracks the remaining capacity under the size limits that all routes share. The proxy would reject a configuration that
//! exceeds one.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::{Pattern, maxima};

use super::table::ProxyRoute;
use crate::backend::Upstream;
use crate::route_model::Match;

/// The remaining capacity of the route table.
#[derive(Debug)]
pub(super) struct RouteTableCapacity {
    /// The remaining routes, host matches, listener matches, patterns, large patterns and upstreams.
    remaining_by_resource: [usize; 6],
    counted_upstream_names: BTreeSet<String>,
    /// The compiled patterns, retained so that the configuration need not compile them again.
    compiled_patterns: BTreeMap<String, Pattern>,
}

impl Default for RouteTableCapacity {
    /// Returns the initial capacity: the size limits, minus one route and one match that are reserved for the placeholder
    /// route.
    fn default() -> Self {
        Self {
            remaining_by_resource: [
                maxima::ROUTES_MAX - 1,
                maxima::HOST_MATCHES_MAX - 1,
                maxima::LISTENER_MATCHES_MAX - 1,
                maxima::REGEXES_MAX,
                maxima::LARGE_REGEXES_MAX,
                maxima::UPSTREAMS_MAX,
            ],
            counted_upstream_names: BTreeSet::new(),
            compiled_patterns: BTreeMap::new(),
        }
    }
}

impl RouteTableCapacity {
    /// Reserves the capacity that `routes` need. Returns false and reserves nothing if too little remains.
    pub(super) fn try_reserve(&mut self, routes: &[ProxyRoute<'_>]) -> bool {
        let pairs = |route: &ProxyRoute<'_>| route.hosts.len() * route.matches.len();
        let upstreams = routes.iter().flat_map(|route| route.action.all_upstreams());
        let upstreams: BTreeSet<_> = upstreams
            .map(Upstream::name)
            .filter(|name| !self.counted_upstream_names.contains(name))
            .collect();
        let texts = routes.iter().flat_map(|route| {
            let of_matches = route.matches.iter().flat_map(Match::regex_patterns);
            of_matches.chain(route.action.path_pattern())
        });
        let patterns: BTreeMap<_, _> = texts
            .filter(|text| !self.compiled_patterns.contains_key(*text))
            .filter_map(|text| Some((text.to_owned(), Pattern::try_new(text).ok()?)))
            .collect();
        let listener_matches = |route: &ProxyRoute<'_>| pairs(route) * route.listener_names.len();
        let needed = [
            routes.len(),
            routes.iter().map(pairs).sum(),
            routes.iter().map(listener_matches).sum(),
            patterns.len(),
            patterns.values().filter(|pattern| pattern.is_large()).count(),
            upstreams.len(),
        ];
        let mut amounts = needed.iter().zip(&self.remaining_by_resource);
        if amounts.any(|(needed, left)| needed > left) {
            return false;
        }
        for (left, needed) in self.remaining_by_resource.iter_mut().zip(needed) {
            *left -= needed;
        }
        self.counted_upstream_names.extend(upstreams);
        self.compiled_patterns.extend(patterns);
        true
    }
}
