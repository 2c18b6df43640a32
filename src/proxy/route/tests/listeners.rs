//! Tests that a request is matched only against the routes of its listener.

use proptest::prelude::*;
use weir_config::ListenerConfig;

use super::random::{expected_route, request_strategy, route_strategy};
use super::*;

/// Returns listeners with `names`. An empty name creates an unnamed listener.
fn build_listener_configs(names: &[&str]) -> Vec<ListenerConfig> {
    let listener = |name: &&str| ListenerConfig {
        name: Some((*name).to_owned()).filter(|name| !name.is_empty()),
        ..SocketAddr::from(([127, 0, 0, 1], 80)).into()
    };
    names.iter().map(listener).collect()
}

/// Returns the routes that apply to `listener`, each with its index in `routes`.
fn listener_routes<'r>(
    routes: &'r [RouteConfig],
    listener: &ListenerConfig,
) -> Vec<(usize, &'r RouteConfig)> {
    let applies = |route: &RouteConfig| {
        let is_named = |name: &String| Some(name) == listener.name.as_ref();
        route.listeners.is_empty() || route.listeners.iter().any(is_named)
    };
    let all = routes.iter().enumerate();
    all.filter(|(_, route)| applies(route)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn the_routes_of_a_listener_take_its_requests_as_if_there_were_no_others(
        mut routes in prop::collection::vec(route_strategy(), 0..12),
        named in prop::collection::vec(prop::sample::subsequence(vec!["a", "b", "c"], 0..=3), 12),
        requests in prop::collection::vec(request_strategy(), 1..12),
    ) {
        for (route, names) in routes.iter_mut().zip(named) {
            route.listeners = names.into_iter().map(str::to_owned).collect();
        }
        let listeners = build_listener_configs(&["a", "", "b", "c", ""]);
        let router = Router::for_listeners(&routes, &listeners);
        for (place, listener) in listeners.iter().enumerate() {
            let own = listener_routes(&routes, listener);
            let alone: Vec<_> = own.iter().map(|(_, route)| (*route).clone()).collect();
            for request in &requests {
                let path = request.path();
                let wanted = MatchInput { listener_index: place, ..request.match_input(&path) };
                let found = router.find(&wanted).map(|hit| hit.route);
                let expected = expected_route(&alone, request).map(|index| own[index].0);
                prop_assert_eq!(found, expected, "{} {} at {}", request.host, request.target, place);
            }
        }
    }
}

#[test]
fn a_request_of_no_listener_has_no_route() {
    let routes = parse_routes("- {name: all, upstream: app}\n");
    let router = Router::for_listeners(&routes, &[]);
    assert_eq!(Request::new("h/", &[]).matched_route_name(&router, &routes), None);
}
