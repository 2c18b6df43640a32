//! One match of a route, and the request attributes that it is tested against.

use std::cmp::Reverse;

use crate::{HeaderMatch, PathMatch, QueryMatch, RouteMatch, UrlScheme, ValueMatch};
use http::{HeaderMap, HeaderName, Method};

use super::header::header_values;

/// The attributes of a request that routes match on.
pub struct MatchInput<'r> {
    /// The index of the listener that received the request.
    pub listener_index: usize,
    /// The `Host` value, which may include a port. Empty if the request has none.
    pub host: &'r str,
    /// The normalized path.
    pub path: &'r str,
    /// The method.
    pub method: &'r Method,
    /// The headers as the client sent them.
    pub headers: &'r HeaderMap,
    /// The query without the question mark. May be empty.
    pub query: &'r str,
    /// The scheme that the client used.
    pub scheme: UrlScheme,
}

/// One set of match conditions, with the route that it selects.
pub struct MatchCandidate {
    /// The index of the route in the configuration.
    pub route: usize,
    /// The conditions that a request must all meet.
    pub conditions: RouteMatch,
    /// The path condition as it is written, if `conditions` has a different, folded one.
    pub(super) written_path: Option<Box<PathMatch>>,
}

/// Returns whether a script presumably sets the header `name` to select a route, which requires a preflight. Browsers and
/// proxies add the others, or scripts set them for other reasons.
pub fn is_script_header(name: &HeaderName) -> bool {
    const COMMON: [&str; 12] = [
        "accept",
        "accept-encoding",
        "accept-language",
        "authorization",
        "content-language",
        "content-type",
        "cookie",
        "host",
        "origin",
        "range",
        "referer",
        "user-agent",
    ];
    const COMMON_PREFIXES: [&str; 2] = ["sec-", "x-forwarded-"];
    let name = name.as_str();
    !COMMON.contains(&name) && !COMMON_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

impl MatchCandidate {
    /// Returns whether the result of a condition depends on the value of a header for which `is_unknown` is true.
    pub fn depends_on_value(&self, is_unknown: impl Fn(&HeaderName) -> bool) -> bool {
        let mut headers = self.conditions.headers.iter();
        headers.any(|it| it.value != ValueMatch::Present && is_unknown(&it.name))
    }

    /// Returns a sort key that puts higher precedence first, among matches with the same path.
    pub(super) fn rank(&self) -> (bool, Reverse<usize>, Reverse<usize>, bool) {
        let conditions = &self.conditions;
        let (headers, query) = (Reverse(conditions.headers.len()), Reverse(conditions.query.len()));
        let matches_any_method = conditions.methods.is_empty();
        (matches_any_method, headers, query, conditions.scheme.is_none())
    }

    /// Returns whether `request` meets the conditions, testing the cheap ones first. Exact and prefix paths were already
    /// matched by the trie, so only a regex path is tested.
    #[inline]
    pub(super) fn matches(&self, request: &MatchInput<'_>) -> bool {
        self.may_match(request, |_| false)
    }

    /// Like [`MatchCandidate::matches`], but a condition on a header whose value `is_unknown` counts as met.
    #[inline]
    pub(super) fn may_match(
        &self,
        request: &MatchInput<'_>,
        is_unknown: impl Fn(&HeaderName) -> bool,
    ) -> bool {
        let conditions = &self.conditions;
        (conditions.methods.is_empty() || conditions.methods.contains(request.method))
            && conditions.scheme.is_none_or(|scheme| scheme == request.scheme)
            && (conditions.headers.iter())
                .all(|it| is_unknown(&it.name) || matches_header(it, request.headers))
            && conditions.query.iter().all(|it| matches_query(it, request.query))
            && match &conditions.path {
                PathMatch::Exact(_) | PathMatch::Prefix(_) | PathMatch::Start(_) => true,
                PathMatch::Regex(pattern) => pattern.matches(request.path.as_bytes()),
            }
    }
}

/// Returns whether a request meets the header and query parts of `conditions`.
#[inline]
pub fn meets_conditions(conditions: &RouteMatch, headers: &HeaderMap, query: &str) -> bool {
    let (mut expected_headers, mut parameters) = (conditions.headers.iter(), conditions.query.iter());
    expected_headers.all(|header| matches_header(header, headers))
        && parameters.all(|parameter| matches_query(parameter, query))
}

/// Tests each value of the header with the condition's name.
#[inline]
pub fn matches_header(condition: &HeaderMatch, headers: &HeaderMap) -> bool {
    header_values(headers, &condition.name).any(|value| condition.value.accepts(value))
}

/// Tests the first query parameter with the condition's name. Parameters are form-decoded (`+` is a space), and copied only if
/// they need decoding.
#[inline]
pub fn matches_query(condition: &QueryMatch, query: &str) -> bool {
    let mut parameters = form_urlencoded::parse(query.as_bytes());
    let first = parameters.find(|(name, _)| *name == condition.name);
    first.is_some_and(|(_, value)| condition.value.accepts(value.as_bytes()))
}
