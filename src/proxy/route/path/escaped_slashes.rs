//! Checks that a request gets the same route and limits whether its encoded slashes are separators or data. Does no I/O.

use weir_config::request::path::RequestPath;

use crate::route::matching::candidate::MatchInput;
use crate::route::matching::router::MatchedRoute;
use crate::route::state::RouteState;

/// Returns whether `request` gets the same route, limits and upstream path under every interpretation of the encoded slashes in
/// `path`. `find` looks up routes.
///
/// Without this check, Weir could see one path and the upstream another. A client could then bypass the policies of the path
/// that the upstream serves.
#[cold]
pub(crate) fn are_escaped_slashes_unambiguous<'c>(
    path: &RequestPath<'_>,
    request: &MatchInput<'_>,
    find: impl Fn(&MatchInput<'_>) -> Option<(&'c RouteState, MatchedRoute<'c>)>,
) -> bool {
    let found = find(request);
    path.readings().all(|variant| {
        let read = find(&MatchInput {
            path: &variant,
            ..*request
        });
        match (found, read) {
            (Some((route, hit)), Some((_, read))) => {
                let paths = [(hit.path, &**path.normal()), (read.path, &*variant)];
                hit.route == read.route
                    && route.destinations().all(|one| {
                        one.charge_plan.treats_paths_equally(path.normal(), &variant)
                            && one.action.rewrites_to_same_path(paths)
                    })
            }
            (None, None) => true,
            _ => false,
        }
    })
}
