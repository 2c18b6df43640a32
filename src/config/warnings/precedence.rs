//! Finds protected routes that never match, because an open route with a higher `priority` takes all their requests. This is
//! cheap enough for a start and for `weir status`, which covers generated routes; `open_routes` has the complete check.

use super::Warnings;
use crate::Config;
use crate::model::routes::route::{PathMatch, RouteConfig, RouteMatch};

/// The maximum number of other routes that each route with access rules is compared with. Converted Kong files can have
/// thousands of priorities.
const ROUTE_COMPARISONS_MAX: usize = 1000;

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let matches = config.routes.iter().filter(|route| !has_access_rules(route));
    let matches = matches.flat_map(|route| route.matches.iter().map(move |one| (route, one)));
    let open: Vec<_> = matches
        .filter(|(route, one)| {
            one.priority > 0 && route.upstreams().next().is_some() && is_unconditional(one)
        })
        .take(ROUTE_COMPARISONS_MAX)
        .collect();
    let routes = config.routes.iter().enumerate();
    for (index, route) in routes.filter(|(_, route)| has_access_rules(route)) {
        let bypass = route.matches.iter().find_map(|one| {
            open.iter().find(|(other, theirs)| {
                theirs.priority > one.priority
                    && includes(&other.hosts, &route.hosts)
                    && includes(&other.listeners, &route.listeners)
                    && includes_path(&theirs.path, &one.path)
            })
        });
        if let Some((other, _)) = bypass {
            let problem = format!(
                "the access rules of route `{}` are bypassed: route `{}` has none, and takes its requests by `priority`",
                route.name, other.name
            );
            let remedy = "give this route the higher `priority`";
            warnings.add(&format!("routes[{index}]"), problem, remedy);
        }
    }
}

pub(super) fn has_access_rules(route: &RouteConfig) -> bool {
    route.has_header_access_control() || route.terms.ip_restriction.is_some()
}

fn is_unconditional(one: &RouteMatch) -> bool {
    one.methods.is_empty() && one.headers.is_empty() && one.query.is_empty() && one.scheme.is_none()
}

/// Returns whether `outer` contains all of `inner`. An empty list means all values.
fn includes<T: PartialEq>(outer: &[T], inner: &[T]) -> bool {
    outer.is_empty() || (!inner.is_empty() && inner.iter().all(|one| outer.contains(one)))
}

fn includes_path(outer: &PathMatch, inner: &PathMatch) -> bool {
    let start = match inner {
        PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::Start(path) => path,
        PathMatch::Regex(_) => "/",
    };
    match outer {
        PathMatch::Start(prefix) => start.starts_with(prefix),
        PathMatch::Prefix(prefix) => start
            .strip_prefix(prefix.trim_end_matches('/'))
            .is_some_and(|rest| {
                rest.starts_with('/') || (rest.is_empty() && !matches!(inner, PathMatch::Start(_)))
            }),
        PathMatch::Exact(_) => outer == inner,
        PathMatch::Regex(_) => false,
    }
}
