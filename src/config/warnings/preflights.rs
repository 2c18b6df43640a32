//! Warns if routes with different CORS rules differ only by the value of a header, which a preflight does not show.

use http::Method;

use super::Warnings;
use super::probe::{MatchOfRoute, Prober};
use crate::request::routing::is_script_header;
use crate::{Config, CorsConfig, Origins, RouteConfig, ValueMatch};

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let prober = Prober::new(config);
    for (index, route) in config.routes.iter().enumerate() {
        if !answering_cors(route).is_some_and(|cors| cors.origins != Origins::Any) {
            continue;
        }
        let mut matches = route.matches.iter();
        let key = format!("routes[{index}].cors");
        if let Some((problem, remedy)) = matches.find_map(|one| find_problem(config, &prober, (route, one))) {
            let remedy = format!("{remedy}, or give the routes paths or hosts that do not overlap");
            warnings.add(&key, problem, &remedy);
        } else if prober.is_exhausted() {
            let problem = "the search for routes that share preflights stopped here, so this and later routes are not checked";
            return warnings.add(
                &key,
                problem,
                "simplify the regular expressions of routes that match on a header",
            );
        }
    }
}

fn answering_cors(route: &RouteConfig) -> Option<&CorsConfig> {
    route.terms.cors.as_ref().filter(|cors| !cors.preflight_continue)
}

/// Compares a match of a route that lists its origins with the route that takes the other values of its headers.
fn find_problem(
    config: &Config,
    prober: &Prober<'_>,
    (route, one): MatchOfRoute<'_>,
) -> Option<(String, &'static str)> {
    let header = &one
        .headers
        .iter()
        .find(|it| it.value != ValueMatch::Present && is_script_header(&it.name))?
        .name;
    let mut methods = one.methods.iter().chain([&Method::POST]);
    let method = methods.find(|it| !it.is_safe() && one.accepts_method(it))?;
    let mut sample = prober.samples([(route, one); 2]).into_iter().next()?;
    sample.path = prober.common_paths([&one.path; 2]).into_iter().next()?;
    sample.headers.clear();
    let mut route_of = |method: &Method| {
        sample.method = method.clone();
        Some(&config.routes[prober.ranking(&sample).next()?.route])
    };
    let other = route_of(method)?;
    let allows_header = |cors: &CorsConfig| {
        (cors.headers.as_ref()).is_none_or(|names| names.iter().any(|it| it == header || it == "*"))
    };
    let (effect, remedy) = match answering_cors(other) {
        Some(cors) if cors.origins == Origins::Any && allows_header(cors) => (
            format!(
                "route `{}` approves preflights from all sites; this route rejects their writes, but gets their reads",
                other.name
            ),
            "list the origins of that route",
        ),
        None if other.upstreams().next().is_some()
            && route_of(&Method::OPTIONS).is_some_and(|it| answering_cors(it).is_none()) =>
        {
            (
                format!(
                    "the sites that this route lists can also write to route `{}`",
                    other.name
                ),
                "let the `cors` of that route answer preflights",
            )
        }
        _ => return None,
    };
    Some((
        format!("a preflight does not show the value of `{header}`, so {effect}"),
        remedy,
    ))
}
