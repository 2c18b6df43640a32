//! Decides whether dot segments can be forwarded unchanged, as signed S3 requests need. Does no I/O.
//!
//! Servers resolve all, some or none of them. They are harmless if every interpretation stays in one directory, and no route or
//! rule distinguishes the paths in that directory.

use super::readings::RouteTable;
use crate::rate_limit::charge::ChargePlan;
use crate::route::MatchInput;
use crate::route::state::RouteState;

/// Returns whether the dot segments in the raw path `sent` can be forwarded unchanged. That is safe if no server's
/// interpretation of them bypasses a route or a rule. `route` is the route that matches the normalized path.
#[cold]
pub(crate) fn may_keep_dot_segments(
    sent: &str,
    request: &MatchInput<'_>,
    route: &RouteState,
    table: RouteTable<'_>,
) -> bool {
    let Some((directory, has_parent)) = confining_directory(sent, request.path) else {
        return false;
    };
    let plans = || route.destinations().map(|to| &to.charge_plan);
    // An authentication service may have rules on paths.
    route.external_auth.is_none()
        // With a rule that counts by path, `/login/../1`, `/login/../2` and so on would each get a separate counter.
        && !(has_parent && plans().any(ChargePlan::counts_by_path))
        && !table.index.tables.iter().any(|folded| {
            let directory = folded.comparison.fold(directory);
            folded.router.as_deref().unwrap_or(table.router).routes_may_differ_under(request, &directory)
                || plans().any(|plan| plan.has_path_selector_under(&directory, folded.comparison))
        })
}

/// Returns the directory that the raw path `sent` stays in, however a server resolves its dot segments. The directory is a
/// prefix of the normalized path `normal`. Also returns whether `sent` has a `..` segment.
///
/// Returns `None` if `sent` has no dot segments, or could escape the root.
fn confining_directory<'n>(sent: &str, normal: &'n str) -> Option<(&'n str, bool)> {
    let sent = sent.to_ascii_lowercase().replace("%2e", ".");
    // Some servers read these as separators or empty segments, so that a `..` would remove more.
    if sent.starts_with("//") || [";", "%3b", "%2f", "%5c"].iter().any(|text| sent.contains(text)) {
        return None;
    }
    // Compute the worst case: no interpretation moves further up the directory tree than resolving all dot segments and
    // skipping empty ones.
    let (mut depth, mut lowest, mut has_parent) = (0_usize, None::<usize>, false);
    for segment in sent.split('/').filter(|segment| !segment.is_empty()) {
        match segment {
            "." => {}
            ".." => (depth, has_parent) = (depth.checked_sub(1)?, true),
            _ => {
                depth += 1;
                continue;
            }
        }
        lowest = Some(lowest.map_or(depth, |lowest| lowest.min(depth)));
    }
    let (end, _) = normal.match_indices('/').nth(lowest?)?;
    Some((normal.get(..end)?, has_parent))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weir_config::request::path::{EscapedSlashes, normalize};

    use super::*;

    /// Returns the segments that a server sees, depending on whether it resolves plain dots, resolves encoded dots, and keeps
    /// empty segments.
    fn resolve_segments(path: &str, [plain, encoded, keeps_empty]: [bool; 3]) -> Vec<&str> {
        let mut segments = Vec::new();
        for segment in path.split('/').skip(1) {
            match (segment, plain, encoded) {
                (".", true, _) | ("%2e", _, true) => {}
                ("..", true, _) | (".%2E", _, true) => assert!(segments.pop().is_some(), "left the root"),
                ("", ..) if !keeps_empty => {}
                _ => segments.push(segment),
            }
        }
        segments.retain(|segment| !segment.is_empty());
        segments
    }

    proptest! {
        #[test]
        fn every_reading_stays_in_the_directory(
            segments in prop::collection::vec(prop::sample::select(vec!["a", "b", "c", "", ".", "..", "%2e", ".%2E"]), 1..9),
            server in any::<[bool; 3]>(),
        ) {
            let sent = format!("/{}", segments.join("/"));
            let normal = normalize(&sent, EscapedSlashes::Check).unwrap();
            if let Some((directory, _)) = confining_directory(&sent, &normal) {
                let directory: Vec<_> = directory.split('/').skip(1).collect();
                prop_assert!(resolve_segments(&sent, server).starts_with(&directory), "{} in {:?}", sent, directory);
            }
        }
    }
}
