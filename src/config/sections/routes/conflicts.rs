//! Reports routes with identical matches, and bounds the total size of the route table.

use std::collections::{BTreeMap, HashMap};

use super::reader::check_count;
use crate::diagnostics::error::{ErrorCollector, Location};
use crate::model::routes::pattern::Pattern;
use crate::model::routes::route::{PathChange, PathMatch, RouteAction, RouteConfig, RouteMatch, ValueMatch};
use crate::schema::forms::REDACTED;
use crate::{Origin, maxima};

/// Reports each route that is unreachable because another route has the same match, host and listener. Also checks the size
/// limits of the route table. `at` is the location of the route list, and `locate` returns the location of a route.
pub(crate) fn report_ambiguous_routes<'n>(
    routes: &[RouteConfig],
    at: &Location,
    locate: impl Fn(&str) -> Option<&'n Location>,
    report: &ErrorCollector,
) {
    let pairs_of = |route: &RouteConfig| route.hosts.len().max(1) * route.matches.len();
    let pairs: usize = routes.iter().map(pairs_of).sum();
    let check_at_most = |count, max, noun| check_count(report, at, count, max, noun);
    check_at_most(pairs, maxima::HOST_MATCHES_MAX, "host and match combinations");
    let triples = routes.iter().map(|route| pairs_of(route) * route.listeners.len());
    let triples = triples.sum();
    let noun = "listener, host and match combinations";
    check_at_most(triples, maxima::LISTENER_MATCHES_MAX, noun);
    let patterns = routes.iter().flat_map(route_regexes);
    let patterns: HashMap<_, _> = patterns.map(|one| (one.as_str(), one.is_large())).collect();
    check_at_most(patterns.len(), maxima::REGEXES_MAX, "regular expressions");
    let large = patterns.values().filter(|is_large| **is_large).count();
    check_at_most(large, maxima::LARGE_REGEXES_MAX, "large regular expressions");
    if pairs > maxima::HOST_MATCHES_MAX || triples > maxima::LISTENER_MATCHES_MAX {
        return;
    }
    let mut seen: HashMap<_, RoutesWithSameMatch<'_>> = HashMap::new();
    // A route that rejects requests for a Kubernetes object can be confined, and then leaves its match to another route.
    let may_be_confined = |route: &RouteConfig| {
        matches!(&route.action, RouteAction::Respond(response) if response.status.is_server_error())
            && locate(&route.name).is_some_and(|at| matches!(at.origin, Origin::Object(_)))
    };
    for route in routes.iter().filter(|route| !may_be_confined(route)) {
        let any = ["any host".to_owned()];
        let hosts: Vec<String> = route.hosts.iter().map(|host| format!("`{host}`")).collect();
        for host in if hosts.is_empty() { &any[..] } else { &hosts } {
            for one in &route.matches {
                let match_key = describe_match(one, |text| format!("{text:?}"));
                let owners = seen.entry((host.clone(), match_key)).or_default();
                let Some(first) = owners.insert_and_find_conflict(route) else {
                    continue;
                };
                let Some(at) = locate(&route.name) else { continue };
                let description = describe_match(one, |_| REDACTED.to_owned());
                let problem = if first == route.name {
                    format!("duplicate match for {host} and {description}")
                } else {
                    format!("same match as route `{first}`: {host} and {description}")
                };
                report.error(at, problem, "remove one of them");
            }
        }
    }
}

/// The routes that have the same match for the same host.
#[derive(Default)]
struct RoutesWithSameMatch<'r> {
    /// The route that has the match on all listeners.
    route_on_all_listeners: Option<&'r str>,
    /// The routes that have the match on specific listeners, by listener name.
    route_by_listener: BTreeMap<&'r str, &'r str>,
}

impl<'r> RoutesWithSameMatch<'r> {
    /// Records `route`. Returns the name of a conflicting route, which already has this match on one of the same listeners. A
    /// route that repeats a match conflicts with itself.
    fn insert_and_find_conflict(&mut self, route: &'r RouteConfig) -> Option<&'r str> {
        if route.listeners.is_empty() {
            let known = self.route_on_all_listeners.replace(&route.name);
            return known.or_else(|| self.route_by_listener.values().next().copied());
        }
        let listeners = route.listeners.iter();
        let known = listeners.filter_map(|listener| self.route_by_listener.insert(listener, &route.name));
        // Consume the whole iterator, so that every listener is recorded even after a conflict.
        known.fold(self.route_on_all_listeners, |first, known| first.or(Some(known)))
    }
}

/// Returns the regular expressions of `matches`.
pub(crate) fn match_regexes(matches: &[RouteMatch]) -> Vec<&Pattern> {
    let mut patterns = Vec::new();
    for one in matches {
        if let PathMatch::Regex(pattern) = &one.path {
            patterns.push(pattern);
        }
        let headers = one.headers.iter().map(|header| &header.value);
        for value in headers.chain(one.query.iter().map(|parameter| &parameter.value)) {
            if let ValueMatch::Regex(pattern) = value {
                patterns.push(pattern);
            }
        }
    }
    patterns
}

/// Returns the regular expressions that `route` uses to match or rewrite.
fn route_regexes(route: &RouteConfig) -> Vec<&Pattern> {
    let mut patterns = match_regexes(&route.matches);
    let path = match &route.action {
        RouteAction::Redirect(redirect) => redirect.path.as_ref(),
        // All upstreams of a route share one path rewrite.
        action => action.forwards().find_map(|forward| forward.path.as_ref()),
    };
    if let Some(PathChange::Regex(pattern, ..)) = path {
        patterns.push(pattern);
    }
    patterns
}

/// Describes a match as text. `value` formats the expected values of headers and query parameters. If `value` is injective, two
/// matches have the same description exactly when they have the same conditions.
fn describe_match(one: &RouteMatch, value: impl Fn(&str) -> String) -> String {
    let path = match &one.path {
        PathMatch::Exact(path) => format!("the path `{path}`"),
        PathMatch::Prefix(path) => format!("`{path}`"),
        PathMatch::Start(path) => format!("`{path}…`"),
        PathMatch::Regex(pattern) => format!("the pattern `{}`", pattern.as_str()),
    };
    let mut methods: Vec<_> = one.methods.iter().map(|method| method.as_str()).collect();
    methods.sort_unstable();
    methods.dedup();
    let value = |condition: &ValueMatch| match condition {
        ValueMatch::Present => String::new(),
        ValueMatch::Exact(text) => format!("={}", value(text)),
        ValueMatch::Regex(pattern) => format!("~{}", value(pattern.as_str())),
    };
    let headers = one.headers.iter();
    let headers = headers.map(|header| format!("{}{}", header.name, value(&header.value)));
    let query = one.query.iter();
    let query = query.map(|parameter| format!("?{:?}{}", parameter.name, value(&parameter.value)));
    let scheme = one.scheme.map(|scheme| scheme.as_str().to_owned());
    let priority = (one.priority > 0).then(|| format!("priority {}", one.priority));
    let methods = methods.into_iter().map(str::to_owned);
    let conditions = methods.chain(headers).chain(query).chain(scheme);
    let more: Vec<String> = conditions.chain(priority).collect();
    if more.is_empty() {
        path
    } else {
        format!("{path} ({})", more.join(", "))
    }
}
