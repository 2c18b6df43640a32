//! Checks that a request gets the same route and limits whether its encoded slashes are separators or data. Pure.

use weir_config::request::path::RequestPath;

use crate::route::matching::candidate::Wanted;
use crate::route::matching::router::Hit;
use crate::route::state::RouteState;

/// Whether the request that is `wanted`, for `path`, comes to the same however its upstream reads that: to the same route, under
/// the same limits, and to the same path there. `find` finds routes.
///
/// Else a client could name one path to Weir and another to the server, and get past what is said of that.
#[cold]
pub(crate) fn make_no_difference<'c>(
    path: &RequestPath<'_>,
    wanted: &Wanted<'_>,
    find: impl Fn(&Wanted<'_>) -> Option<(&'c RouteState, Hit<'c>)>,
) -> bool {
    let found = find(wanted);
    path.readings().all(|reading| {
        let read = find(&Wanted {
            path: &reading,
            ..*wanted
        });
        match (found, read) {
            (Some((route, hit)), Some((_, read))) => {
                let ways = [(hit.path, &**path.normal()), (read.path, &*reading)];
                hit.route == read.route
                    && route.destinations().all(|one| {
                        one.plan.concerns_alike(path.normal(), &reading) && one.action.asks_alike(ways)
                    })
            }
            (None, None) => true,
            _ => false,
        }
    })
}
