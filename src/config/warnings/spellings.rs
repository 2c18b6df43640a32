//! Warns that another spelling of a request avoids its restrictions, unless `routing.tolerant_upstreams` is set either way.
//! With that setting, warns about routes that block a spelling, and thus all others.

use http::Method;
use weir_rules::Selector;

use super::Warnings;
use super::precedence::has_access_rules;
use super::probe::Prober;
use super::rules::applies_to;
use crate::model::routes::route::{PathMatch, RouteAction, RouteConfig, RouteMatch};
use crate::request::path::{PathComparison, toggle_trailing_slash};
use crate::text::scalars::sanitize_for_message;
use crate::{Config, literal_prefix};

/// The maximum number of routes and rules that are compared with restricted routes in total, to keep large reloads fast.
const COMPARISONS_MAX: usize = 1_000_000;

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let routing = warnings.source.root.get("routing");
    if config.extensions.has_tolerant_upstreams {
        return check_blocked_spellings(config, warnings);
    }
    if routing.is_some_and(|it| it.node.get("tolerant_upstreams").is_some()) {
        return;
    }
    if let Some(bypass) = route_bypass(config)
        .or_else(|| selector_bypass(config))
        .or_else(|| match_bypass(config))
    {
        warnings.add(
            "routing.tolerant_upstreams",
            format!(
                "{bypass}, but many servers ignore letter case and a trailing slash, and treat HEAD as GET"
            ),
            "set it to `true`, or to `false` if your upstreams distinguish these",
        );
    }
}

/// Warns about expressions such as `/.+/` and `.*[A-Z].*` on routes that reject.
fn check_blocked_spellings(config: &Config, warnings: &mut Warnings<'_>) {
    let without_case = PathComparison {
        decodes: false,
        ignores_case: true,
    };
    for (index, route) in config
        .routes
        .iter()
        .enumerate()
        .filter(|(_, route)| rejects(route))
    {
        let mut regexes = route
            .matches
            .iter()
            .map(|one| &one.path)
            .filter(|path| matches!(path, PathMatch::Regex(_)));
        let blocked = regexes.find_map(|regex| {
            let (start, folded) = (regex.literal_start(), regex.folded(without_case));
            let path = format!("{}page", if start.is_empty() { "/" } else { start });
            let is_blocked = folded.accepts(&path) || folded.accepts(&format!("{path}/"));
            (is_blocked && !regex.accepts(&path)).then_some(path)
        });
        if let Some(path) = blocked {
            let problem = format!(
                "route `{}` also rejects paths such as `{}`, because `routing.tolerant_upstreams` ignores letter case and a trailing slash",
                route.name,
                sanitize_for_message(&path)
            );
            warnings.add(
                &format!("routes[{index}]"),
                problem,
                "remove the route, or list the paths that it must reject",
            );
        }
    }
}

fn route_bypass(config: &Config) -> Option<String> {
    let has_own_rules = config
        .limits
        .rules
        .iter()
        .any(|rule| matches!(rule.scope, weir_rules::RuleScope::Routes(_)));
    let routes = config
        .routes
        .iter()
        .filter(|route| has_own_rules || has_access_rules(route) || rejects(route));
    let matches = routes.flat_map(|route| route.matches.iter().map(move |one| (route, one)));
    let mut matches = matches.take(COMPARISONS_MAX / (1 + config.routes.len() + config.limits.rules.len()));
    let prober = Prober::new(config);
    matches.find_map(|(route, one)| {
        let mut samples = prober.samples([(route, one); 2]);
        other_spellings(one).into_iter().find_map(|(method, path)| {
            let shown = sanitize_for_message(&path);
            let is_bypass = samples.iter_mut().any(|sample| {
                (sample.method, sample.path) = (method.clone(), path.clone());
                let other = prober
                    .ranking(sample)
                    .next()
                    .map(|best| &config.routes[best.route]);
                other.is_some_and(|other| {
                    reaches_upstream_of(config, other, route) && lacks_restrictions(config, other, route)
                })
            });
            is_bypass.then(|| {
                format!(
                    "`{method} {shown}` avoids the restrictions of route `{}`",
                    route.name
                )
            })
        })
    })
}

fn selector_bypass(config: &Config) -> Option<String> {
    let rules = config.limits.rules.iter().filter(|rule| !rule.options.shadow);
    let of_rules = rules.flat_map(|it| it.rule.only.iter().chain(&it.rule.deny));
    let selectors = of_rules.chain(&config.limits.deny);
    let paths = selectors.filter_map(|selector| match selector {
        Selector::Path(path) if super::paths::describe_pattern_syntax(path).is_none() => Some(path),
        _ => None,
    });
    paths
        .take(COMPARISONS_MAX / (1 + config.routes.len()))
        .find_map(|path| {
            let toggled = toggle_trailing_slash(path)?;
            let routes = config
                .routes
                .iter()
                .filter(|route| reaches_upstream_of(config, route, route));
            let mut matches = routes.flat_map(|route| &route.matches);
            let [shown, path] = [&*toggled, path].map(sanitize_for_message);
            matches
                .any(|one| one.path.accepts(&toggled))
                .then(|| format!("`{shown}` avoids `path:{path}`"))
        })
}

fn match_bypass(config: &Config) -> Option<String> {
    let rules = config.limits.rules.iter().filter(|rule| !rule.options.shadow);
    let samples = rules.flat_map(|rule| {
        rule.matches
            .iter()
            .flat_map(other_spellings)
            .map(move |sample| (rule, sample))
    });
    samples
        .take(COMPARISONS_MAX / (1 + config.routes.len()))
        .find_map(|(rule, (method, path))| {
            let accepts = |one: &RouteMatch| one.accepts_method(method) && one.path.accepts(&path);
            let mut routes = config
                .routes
                .iter()
                .filter(|route| reaches_upstream_of(config, route, route));
            (!rule.matches.iter().any(accepts) && routes.any(|route| route.matches.iter().any(accepts))).then(
                || {
                    format!(
                        "`{method} {}` avoids the `matches` of rule `{}`",
                        sanitize_for_message(&path),
                        rule.name
                    )
                },
            )
        })
}

/// Returns sample requests that `one` does not match, but that a tolerant server takes for one that it does.
fn other_spellings(one: &RouteMatch) -> Vec<(&Method, String)> {
    let (path, ignores_case) = match &one.path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::Start(path) => (path.clone(), false),
        PathMatch::Regex(pattern) => {
            let (prefix, ignores_case, _) = literal_prefix(pattern.as_str());
            (prefix, ignores_case)
        }
    };
    let method = one.methods.first().unwrap_or(&Method::GET);
    let mut all = Vec::new();
    // The case of each segment decides between different routes.
    for (at, _) in path.match_indices('/').filter(|_| !ignores_case) {
        let (head, tail) = path.split_at(at);
        let tails = [tail.to_ascii_uppercase(), tail.to_ascii_lowercase()].into_iter();
        all.extend(
            tails
                .filter(|it| it != tail)
                .map(|tail| (method, [head, &tail].concat())),
        );
    }
    if one.path.accepts(&path) {
        all.extend(toggle_trailing_slash(&path).map(|path| (method, path.into_owned())));
    }
    if one.accepts_method(&Method::GET) && !one.accepts_method(&Method::HEAD) {
        all.push((&Method::HEAD, path));
    }
    all
}

/// Returns whether `route` blocks its paths, rather than only a scheme.
pub(super) fn rejects(route: &RouteConfig) -> bool {
    route.matches.iter().any(|one| one.scheme.is_none())
        && matches!(&route.action, RouteAction::Respond(response) if response.status.is_client_error())
}

/// Returns whether `route` can reach the server that `restricted` protects.
pub(super) fn reaches_upstream_of(config: &Config, route: &RouteConfig, restricted: &RouteConfig) -> bool {
    match &route.action {
        RouteAction::Respond(response) => {
            response.status.is_success() && !config.downstream.forward_auth_listeners.is_empty()
        }
        _ => route
            .upstreams()
            .any(|own| rejects(restricted) || restricted.upstreams().any(|theirs| own == theirs)),
    }
}

/// Returns whether `theirs` is set, and differs from `own`.
pub(super) fn lacks<T: PartialEq>(own: Option<&T>, theirs: Option<&T>) -> bool {
    theirs.is_some() && own != theirs
}

fn lacks_restrictions(config: &Config, route: &RouteConfig, restricted: &RouteConfig) -> bool {
    let [own, theirs] = [&route.terms, &restricted.terms];
    let mut rules = config.limits.rules.iter().filter(|rule| !rule.options.shadow);
    rejects(restricted)
        || lacks(route.auth.as_ref(), restricted.auth.as_ref())
        || lacks(own.basic_auth.as_ref(), theirs.basic_auth.as_ref())
        || lacks(own.external_auth.as_ref(), theirs.external_auth.as_ref())
        || lacks(own.ip_restriction.as_ref(), theirs.ip_restriction.as_ref())
        || lacks(own.user_agents.as_ref(), theirs.user_agents.as_ref())
        || rules.any(|rule| applies_to(&rule.scope, restricted) && !applies_to(&rule.scope, route))
}
