//! Tests encoded slashes on random routes against the ways in which servers interpret them.

use proptest::prelude::*;
use weir_config::request::path::{RawPath, RequestPath};

use super::random::{expected_route, route_strategy};
use super::*;
use crate::route::state::RouteState;

/// Returns the interpretations of `path` by servers that treat `%2F`, `%5C`, both or neither as separators.
fn slash_decoding_variants(path: &str) -> [String; 4] {
    let decoded = |escaped: &[&str]| {
        let path = path.to_owned();
        escaped
            .iter()
            .fold(path, |path, escaped| path.replace(escaped, "/"))
    };
    [&[][..], &["%2F"], &["%5C"], &["%2F", "%5C"]].map(decoded)
}

/// Returns whether the request for `path` passes the check for encoded slashes.
fn passes_slash_check(path: &str, request: &Request, states: &[RouteState], router: &Router) -> bool {
    let path = match RequestPath::try_new(path, EscapedSlashes::Check) {
        Ok(path) => path,
        Err(error) => {
            assert_eq!(error, PathError::AmbiguousSlash);
            return false;
        }
    };
    let find = |wanted: &MatchInput<'_>| {
        let hit = router.find(wanted)?;
        Some((&states[hit.route], hit))
    };
    are_escaped_slashes_unambiguous(&path, &request.match_input(path.normal()), find)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1024))]
    #[test]
    fn encoded_slashes_pass_exactly_where_all_servers_read_paths_of_one_route(
        routes in prop::collection::vec(route_strategy(), 1..8),
        pieces in prop::collection::vec(
            prop::sample::select(vec!["/", "/", "%2F", "%5C", "a", "a", "b", "c", ".."]), 1..8
        ),
    ) {
        let path = format!("/{}", pieces.concat());
        let request = |path: &str| Request::new(&format!("GET a.t{path}?p=1"), &[("x-a", "1")]);
        let variants = slash_decoding_variants(RawPath::new(&path).as_str());
        let expected = expected_route(&routes, &request(&variants[0]));
        let is_one = variants.iter().all(|reading| {
            let has_dots = reading.split('/').any(|segment| segment == "..");
            !has_dots && expected_route(&routes, &request(reading)) == expected
        });
        let (states, router) = (build_route_states(&routes), Router::new(&routes));
        prop_assert_eq!(passes_slash_check(&path, &request(&path), &states, &router), is_one, "{}", path);
    }
}
