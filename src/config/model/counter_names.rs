//! The names under which generated routes and upstreams are counted.
//!
//! One rule of a Kubernetes route can become several routes, and one Service several upstreams, depending on other objects. Rate
//! limits count them as one. A configuration file has no such names.

use std::collections::HashMap;

/// Maps routes and upstreams to the names under which rate limits count them. An unlisted one is counted under its own name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CounterNames {
    routes: HashMap<String, String>,
    upstreams: HashMap<String, UpstreamNames>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct UpstreamNames {
    counter_key: String,
    rule_group: String,
}

impl CounterNames {
    /// Makes `by: route` count the requests of `route` under `key`.
    pub fn add_route(&mut self, route: String, key: String) {
        self.routes.insert(route, key);
    }

    /// Makes `by: upstream` count the requests of `upstream` under `key`, and adds `upstream` to `group`. A rule for any
    /// upstream in a group applies to the whole group.
    pub fn add_upstream(&mut self, upstream: String, key: String, group: String) {
        let names = UpstreamNames {
            counter_key: key,
            rule_group: group,
        };
        self.upstreams.insert(upstream, names);
    }

    /// Returns the key of `route` for `by: route`.
    #[must_use]
    pub fn route_counter_key<'n>(&'n self, route: &'n str) -> &'n str {
        self.routes.get(route).map_or(route, String::as_str)
    }

    /// Returns the key of `upstream` for `by: upstream`.
    #[must_use]
    pub fn upstream_counter_key<'n>(&'n self, upstream: &'n str) -> &'n str {
        let names = self.upstreams.get(upstream);
        names.map_or(upstream, |names| &names.counter_key)
    }

    /// Returns the name of the group that `upstream` belongs to. All upstreams in a group share their rate limit rules.
    #[must_use]
    pub fn upstream_rule_group<'n>(&'n self, upstream: &'n str) -> &'n str {
        let names = self.upstreams.get(upstream);
        names.map_or(upstream, |names| &names.rule_group)
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.routes.extend(other.routes);
        self.upstreams.extend(other.upstreams);
    }
}
