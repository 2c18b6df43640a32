//! Indexes routes and `path:` selectors under each way in which an upstream may compare paths.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::StatusCode;
use weir_config::request::path::{PathComparison, RequestPath};
use weir_config::request::routing::Router;
use weir_config::{Config, PathMatch, RouteAction, RouteConfig, SplitAction};

/// The routes and `path:` selectors under all comparisons.
pub(crate) struct PathIndex {
    /// The exact comparison comes first.
    pub(super) tables: Vec<FoldedTable>,
    /// `routing.tolerant_upstreams`.
    pub(super) is_tolerant: bool,
    /// Whether a route, a rule or a selector is written with encoded punctuation.
    pub(super) has_encoded_paths: bool,
    /// Whether the `matches` of any rule depend on the path or the method.
    pub(super) has_rule_targets: bool,
}

/// The routes and `path:` selectors, by their folded paths under one comparison.
pub(super) struct FoldedTable {
    pub(super) comparison: PathComparison,
    /// `None` if it equals the router of the routes as they are written.
    pub(super) router: Option<Arc<Router>>,
    /// The paths of selectors as they are written.
    pub(super) selectors: BTreeMap<String, Vec<Arc<str>>>,
}

impl PathIndex {
    pub(crate) fn new(config: &Config) -> Self {
        let is_tolerant = config.extensions.has_tolerant_upstreams;
        let mut tables: Vec<FoldedTable> = Vec::new();
        let decoding = PathComparison {
            decodes: true,
            ignores_case: false,
        };
        let has_encoded_routes = changes_routes(decoding, config);
        for comparison in PathComparison::all(is_tolerant) {
            let router = match tables.last() {
                Some(undecoded) if comparison.decodes && !has_encoded_routes => undecoded.router.clone(),
                _ => changes_routes(comparison, config).then(|| {
                    let router = Router::with_paths(&config.routes, &config.listen, |route, path| {
                        let decodes = comparison.decodes && !corrects_spelling(route);
                        let is_omitted = comparison.ignores_case && is_alias(route, config);
                        (!is_omitted).then(|| {
                            path.folded(PathComparison {
                                decodes,
                                ..comparison
                            })
                        })
                    });
                    Arc::new(router.with_confined_routes(config))
                }),
            };
            let mut selectors = BTreeMap::<_, Vec<_>>::new();
            for path in config.selector_paths() {
                selectors
                    .entry(comparison.fold(path).into_owned())
                    .or_default()
                    .push(path.into());
            }
            tables.push(FoldedTable {
                comparison,
                router,
                selectors,
            });
        }
        let has_encoded_selectors = config
            .selector_paths()
            .iter()
            .any(|path| decoding.fold(path) != *path);
        let rule_matches = || config.limits.rules.iter().flat_map(|rule| &rule.matches);
        Self {
            tables,
            has_rule_targets: rule_matches()
                .any(|one| one.path != PathMatch::default() || !one.methods.is_empty()),
            is_tolerant,
            has_encoded_paths: has_encoded_routes
                || has_encoded_selectors
                || rule_matches().any(|one| one.path.folded(decoding) != one.path),
        }
    }

    /// Returns whether an upstream may read `path` as another path.
    #[inline]
    pub(crate) fn may_have_readings(&self, path: &RequestPath<'_>) -> bool {
        self.is_tolerant
            || (!path.is_plain() && (self.has_encoded_paths || path.normal().contains(['%', ';'])))
    }
}

fn changes_routes(comparison: PathComparison, config: &Config) -> bool {
    config.routes.iter().any(|route| {
        (comparison.ignores_case && is_alias(route, config))
            || route.matches.iter().any(|one| match &one.path {
                PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::Start(path) => {
                    comparison.fold(path) != *path
                }
                PathMatch::Regex(pattern) => comparison.fold_regex(pattern.as_str()) != pattern.as_str(),
            })
    })
}

/// Returns whether `route` rejects a path as malformed or redirects it. Written for `/%40me`, it must not apply to `/@me`.
fn corrects_spelling(route: &RouteConfig) -> bool {
    match &route.action {
        RouteAction::Redirect(redirect) => redirect.path.is_some(),
        RouteAction::Respond(response) => response.status == StatusCode::BAD_REQUEST,
        RouteAction::Split(parts) => parts
            .iter()
            .all(|part| part.action == SplitAction::Refuse(StatusCode::BAD_REQUEST)),
        RouteAction::Forward(_) => false,
    }
}

/// Returns whether `route` only points to another path or supplies content. Such a route does not extend to the spellings of
/// tolerant upstreams: a redirect from `/docs` to `/docs/` would loop.
pub(super) fn is_alias(route: &RouteConfig, config: &Config) -> bool {
    match &route.action {
        RouteAction::Redirect(redirect) => redirect.path.is_some(),
        // Under forward auth, a successful response admits the request.
        RouteAction::Respond(response) if response.status.is_success() => {
            config.downstream.forward_auth_listeners.is_empty()
        }
        RouteAction::Respond(response) => response.status.is_redirection(),
        RouteAction::Forward(_) | RouteAction::Split(_) => false,
    }
}
