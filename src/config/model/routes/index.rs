//! Finds the routes of a rule without visiting all others, because each of thousands of routes may have its own rule.

use std::cell::OnceCell;
use std::collections::HashMap;

use weir_rules::RuleScope;

use super::route::RouteConfig;

/// The positions of the routes with each key, in ascending order.
type Positions<'c> = HashMap<&'c str, Vec<usize>>;

/// Routes by name and by upstream. Each map is built when it is first needed.
pub(crate) struct RouteIndex<'c> {
    routes: Vec<&'c RouteConfig>,
    by_name: OnceCell<Positions<'c>>,
    by_upstream: OnceCell<Positions<'c>>,
}

impl<'c> RouteIndex<'c> {
    pub(crate) fn new(routes: impl IntoIterator<Item = &'c RouteConfig>) -> Self {
        Self {
            routes: routes.into_iter().collect(),
            by_name: OnceCell::new(),
            by_upstream: OnceCell::new(),
        }
    }

    /// Returns each route in `scope` once, in configuration order.
    pub(crate) fn in_scope(
        &self,
        scope: &RuleScope,
    ) -> impl Iterator<Item = &'c RouteConfig> + Clone + use<'_, 'c> {
        let (all, mut positions) = match scope {
            RuleScope::Everything => (&self.routes[..], Vec::new()),
            RuleScope::Routes(names) => {
                let by_name = self
                    .by_name
                    .get_or_init(|| self.positions(|route| [route.name.as_str()]));
                let named = names.iter().filter_map(|name| by_name.get(name.as_str()));
                (&[][..], named.flatten().copied().collect())
            }
            RuleScope::Upstream(name) => {
                let by_upstream = self
                    .by_upstream
                    .get_or_init(|| self.positions(RouteConfig::upstreams));
                (
                    &[][..],
                    by_upstream.get(name.as_str()).cloned().unwrap_or_default(),
                )
            }
        };
        positions.sort_unstable();
        positions.dedup();
        let some = positions.into_iter().map(|position| self.routes[position]);
        all.iter().copied().chain(some)
    }

    /// Returns the positions of the `scopes` that include each route, by route name.
    pub(crate) fn scopes_by_route<'s>(&self, scopes: impl Iterator<Item = &'s RuleScope>) -> Positions<'c> {
        let mut by_route = Positions::new();
        for (position, scope) in scopes.enumerate() {
            for route in self.in_scope(scope) {
                by_route.entry(&route.name).or_default().push(position);
            }
        }
        by_route
    }

    fn positions<K: IntoIterator<Item = &'c str>>(
        &self,
        keys: impl Fn(&'c RouteConfig) -> K,
    ) -> Positions<'c> {
        let mut positions = Positions::new();
        for (position, route) in self.routes.iter().enumerate() {
            for key in keys(route) {
                positions.entry(key).or_default().push(position);
            }
        }
        positions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    #[test]
    fn the_routes_of_a_scope_come_once_and_in_configuration_order() {
        let yaml = "node_id: n\n\
                    upstreams: [{name: u, targets: ['http://u']}, {name: v, targets: ['http://v']}]\n\
                    routes: [{name: a, path: /a, upstream: u}, {name: b, path: /b, upstream: v}, {name: c, path: /c, upstream: u}]\n";
        let config = Config::from_yaml("test", yaml).unwrap();
        let index = RouteIndex::new(config.routes.iter());
        let scopes = [
            RuleScope::Everything,
            RuleScope::Routes(["c", "x", "b", "c"].map(str::to_owned).into()),
            RuleScope::Upstream("u".to_owned()),
            RuleScope::Upstream("x".to_owned()),
        ];
        let names = |scope| String::from_iter(index.in_scope(scope).map(|route| route.name.as_str()));
        assert_eq!(scopes.each_ref().map(names), ["abc", "bc", "ac", ""]);
        assert_eq!(index.scopes_by_route(scopes.iter())["c"], [0, 1, 2]);
    }
}
