//! The key `tls_passthrough`: rejects routes with settings that it would bypass.

use crate::diagnostics::error::{ErrorCollector, Location};
use crate::model::routes::route::{PathMatch, RouteAction, RouteConfig, RouteMatch, UrlScheme};

/// Reports a TLS passthrough `route` whose settings need decrypted requests. `at` is the location of the key.
pub(crate) fn check_passthrough(route: &RouteConfig, at: &Location, report: &ErrorCollector) {
    if !route.terms.tls_passthrough {
        return;
    }
    if route.has_header_access_control() {
        let problem =
            "passthrough connections would bypass `auth`, `basic_auth`, `external_auth` and `user_agents`";
        report.error(at, problem, "turn these off for this route, or terminate TLS");
    }
    if !matches!(route.action, RouteAction::Forward(_)) {
        report.error(at, "TLS passthrough needs a single `upstream`", "");
    }
    if !route.matches.iter().any(matches_root_path) {
        let problem = "passthrough connections can only be matched by host";
        report.error(at, problem, "remove the route's other conditions");
    }
}

impl RouteConfig {
    /// Returns whether the route has an access control that needs the request's headers.
    pub(crate) fn has_header_access_control(&self) -> bool {
        let terms = &self.terms;
        self.auth.is_some()
            || terms.basic_auth.is_some()
            || terms.external_auth.is_some()
            || terms.user_agents.is_some()
    }
}

/// Returns whether the match accepts `GET /` without headers. A TLS passthrough connection is routed as if it were that
/// request.
fn matches_root_path(one: &RouteMatch) -> bool {
    let has_path = match &one.path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::Start(path) => path == "/",
        PathMatch::Regex(pattern) => pattern.matches(b"/"),
    };
    has_path
        && one.methods.is_empty()
        && one.headers.is_empty()
        && one.query.is_empty()
        && one.scheme != Some(UrlScheme::Http)
}
