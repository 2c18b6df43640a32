//! One match of a route, and the request attributes that it is tested against.

use std::cmp::Reverse;

use http::{HeaderMap, Method};
use weir_config::{HeaderMatch, PathMatch, QueryMatch, RouteMatch, UrlScheme};

/// The attributes of a request that routes match on.
pub(crate) struct MatchInput<'r> {
    /// The index of the listener that received the request.
    pub(crate) listener_index: usize,
    /// The `Host` value, which may include a port. Empty if the request has none.
    pub(crate) host: &'r str,
    /// The normalized path.
    pub(crate) path: &'r str,
    pub(crate) method: &'r Method,
    /// The headers as the client sent them.
    pub(crate) headers: &'r HeaderMap,
    /// The query without the question mark. May be empty.
    pub(crate) query: &'r str,
    /// The scheme that the client used.
    pub(crate) scheme: UrlScheme,
}

/// One set of match conditions, with the route that it selects.
pub(crate) struct MatchCandidate {
    /// The index of the route in the configuration.
    pub(crate) route: usize,
    pub(crate) conditions: RouteMatch,
    /// The path condition as it is written, if `conditions` has a different, folded one.
    pub(super) written_path: Option<Box<PathMatch>>,
}

impl MatchCandidate {
    /// Returns a sort key that puts higher precedence first, among matches with the same path.
    pub(crate) fn rank(&self) -> (bool, Reverse<usize>, Reverse<usize>, bool) {
        let conditions = &self.conditions;
        let (headers, query) = (Reverse(conditions.headers.len()), Reverse(conditions.query.len()));
        let matches_any_method = conditions.methods.is_empty();
        (matches_any_method, headers, query, conditions.scheme.is_none())
    }

    /// Returns whether `request` meets the conditions, testing the cheap ones first. Exact and prefix paths were already
    /// matched by the trie, so only a regex path is tested.
    pub(crate) fn matches(&self, request: &MatchInput<'_>) -> bool {
        let conditions = &self.conditions;
        (conditions.methods.is_empty() || conditions.methods.contains(request.method))
            && conditions.scheme.is_none_or(|scheme| scheme == request.scheme)
            && meets_conditions(conditions, request.headers, request.query)
            && match &conditions.path {
                PathMatch::Exact(_) | PathMatch::Prefix(_) | PathMatch::Start(_) => true,
                PathMatch::Regex(pattern) => pattern.matches(request.path.as_bytes()),
            }
    }
}

/// Returns whether a request meets the header and query parts of `conditions`.
#[inline]
pub(crate) fn meets_conditions(conditions: &RouteMatch, headers: &HeaderMap, query: &str) -> bool {
    let (mut expected_headers, mut parameters) = (conditions.headers.iter(), conditions.query.iter());
    expected_headers.all(|header| matches_header(header, headers))
        && parameters.all(|parameter| matches_query(parameter, query))
}

/// Tests each line of the header with the condition's name.
pub(crate) fn matches_header(condition: &HeaderMatch, headers: &HeaderMap) -> bool {
    let mut lines = headers.get_all(&condition.name).iter();
    lines.any(|line| condition.value.accepts(line.as_bytes()))
}

/// Tests the first query parameter with the condition's name. Parameters are form-decoded (`+` is a space), and copied only if
/// they need decoding.
pub(crate) fn matches_query(condition: &QueryMatch, query: &str) -> bool {
    let mut parameters = form_urlencoded::parse(query.as_bytes());
    let first = parameters.find(|(name, _)| *name == condition.name);
    first.is_some_and(|(_, value)| condition.value.accepts(value.as_bytes()))
}
