//! One match of a route, and the request attributes that it is tested against.

use std::cmp::Reverse;

use http::{HeaderMap, Method};
use weir_config::{HeaderMatch, PathMatch, QueryMatch, RouteMatch, UrlScheme};

/// What routes look at of a request.
pub(crate) struct MatchInput<'r> {
    /// The place of the listener that it came by.
    pub(crate) listener: usize,
    /// As in the Host field: may have a port. Empty when the request names none.
    pub(crate) host: &'r str,
    /// In normal form.
    pub(crate) path: &'r str,
    pub(crate) method: &'r Method,
    /// As the client sent them.
    pub(crate) headers: &'r HeaderMap,
    /// Without the question mark; may be empty.
    pub(crate) query: &'r str,
    /// What the client used.
    pub(crate) scheme: UrlScheme,
}

/// One match of a route.
pub(crate) struct MatchCandidate {
    /// The route's place in the configuration.
    pub(crate) route: usize,
    pub(crate) conditions: RouteMatch,
}

impl MatchCandidate {
    /// Sorts before what has less precedence, the path being equal.
    pub(crate) fn rank(&self) -> (bool, Reverse<usize>, Reverse<usize>, bool) {
        let RouteMatch {
            methods,
            headers,
            query,
            scheme,
            ..
        } = &self.conditions;
        let (headers, query) = (Reverse(headers.len()), Reverse(query.len()));
        (methods.is_empty(), headers, query, scheme.is_none())
    }

    /// Whether a request that was found by its exact path or prefix, or by nothing for a regular expression,
    /// meets the other conditions. The cheap ones first.
    pub(crate) fn matches(&self, request: &MatchInput<'_>) -> bool {
        let RouteMatch {
            path,
            methods,
            scheme,
            ..
        } = &self.conditions;
        (methods.is_empty() || methods.contains(request.method))
            && scheme.is_none_or(|scheme| scheme == request.scheme)
            && meets_conditions(&self.conditions, request.headers, request.query)
            && match path {
                PathMatch::Exact(_) | PathMatch::Prefix(_) | PathMatch::Start(_) => true,
                PathMatch::Regex(pattern) => pattern.matches(request.path.as_bytes()),
            }
    }
}

/// Whether a request meets the header and query conditions of `one`.
#[inline]
pub(crate) fn meets_conditions(conditions: &RouteMatch, headers: &HeaderMap, query: &str) -> bool {
    conditions.headers.iter().all(|header| matches_header(header, headers))
        && conditions.query.iter().all(|parameter| matches_query(parameter, query))
}

fn matches_header(condition: &HeaderMatch, headers: &HeaderMap) -> bool {
    let mut lines = headers.get_all(&condition.name).iter();
    lines.any(|line| condition.value.accepts(line.as_bytes()))
}

/// Parameters are decoded as forms are (`+` is a space), which copies only what has something to decode.
fn matches_query(condition: &QueryMatch, query: &str) -> bool {
    let mut parameters = form_urlencoded::parse(query.as_bytes());
    let first = parameters.find(|(name, _)| *name == condition.name);
    first.is_some_and(|(_, value)| condition.value.accepts(value.as_bytes()))
}
