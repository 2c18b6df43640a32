//! Lists the readings of a request: the routes and `path:` selectors that it matches on each kind of server. Does no I/O.

use std::sync::Arc;

use http::{HeaderName, Method};
use smallvec::SmallVec;
use weir_config::request::path::{
    PathComparison, PathSyntax, RequestPath, decode_text, toggle_trailing_slash,
};
use weir_config::request::routing::{MatchCandidate, MatchInput, MatchedRoute, Router};
use weir_config::{Config, PathMatch, literal_prefix};

use super::index::{FoldedTable, PathIndex, is_alias};
use crate::route::state::RouteState;

/// A path above this length may have only [`LONG_PATH_SYNTAXES_MAX`] syntaxes, because each costs several passes over it.
const LONG_PATH_BYTES: usize = 2048;
/// Enough for parameters, for encoded slashes, and for an encoded URL with both.
const LONG_PATH_SYNTAXES_MAX: usize = 4;

/// The routes of one configuration.
#[derive(Clone, Copy)]
pub(crate) struct RouteTable<'c> {
    pub(crate) config: &'c Config,
    pub(crate) router: &'c Router,
    pub(crate) states: &'c [RouteState],
    pub(crate) index: &'c PathIndex,
}

/// The restrictions of a path's readings cannot all be enforced.
pub(crate) struct AmbiguousPath;

/// A route that some kind of server takes a request for.
#[derive(Clone, Copy)]
pub(super) struct Reading<'c> {
    pub(super) syntax: PathSyntax,
    pub(super) spelling: Spelling,
    pub(super) matched: MatchedRoute<'c>,
    /// The `path:` selector that the request matches, if any.
    pub(super) selector: Option<&'c Arc<str>>,
}

/// How a path differs from the route that it matches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spelling {
    Exact,
    /// In its percent-encoding, or in a parameter that the route spells out.
    Equivalent,
    /// In letter case, a trailing slash, or HEAD for GET.
    Tolerated,
}

pub(super) type Readings<'c> = SmallVec<[Reading<'c>; 4]>;

impl<'c> RouteTable<'c> {
    /// Returns the readings of `request`, starting with that of its own route. Returns none if it has no route.
    ///
    /// # Errors
    /// A server would serve a path that no route exposes.
    pub(super) fn readings(
        self,
        path: &RequestPath<'_>,
        request: &MatchInput<'_>,
    ) -> Result<Readings<'c>, AmbiguousPath> {
        let syntaxes = path.syntaxes();
        if is_too_costly(request.path, syntaxes.len()) {
            return Err(AmbiguousPath);
        }
        let mut all = self.compare(PathSyntax::LITERAL, request);
        let Some(own) = all.iter().position(Reading::exposes_path) else {
            // If only an encoded slash keeps the request from a route, a 404 would hide the reason.
            let has_route = path.readings().any(|path| {
                self.router
                    .find(&MatchInput {
                        path: &path,
                        ..*request
                    })
                    .is_some()
            });
            return (!has_route).then(Readings::new).ok_or(AmbiguousPath);
        };
        all.swap(0, own);
        let own = all[0].matched;
        for syntax in syntaxes {
            let compare = |path: &str| self.compare(syntax, &MatchInput { path, ..*request });
            let mut found = compare(&syntax.read(request.path));
            if let Some((head, tail)) = split_at_parameter(own.path, request.path) {
                // A route for `/a;v=1` takes precedence over the route for `/a`, but not over one for `/a/admin`.
                let overridden = compare(&syntax.read(head)).first().map(|it| it.matched.route);
                for reading in found.iter_mut().filter(|it| Some(it.matched.route) == overridden) {
                    reading.matched = own;
                }
                found.extend(compare(&[head, &syntax.read(tail)].concat()));
                for reading in found.iter_mut().filter(|it| it.spelling == Spelling::Exact) {
                    reading.spelling = Spelling::Equivalent;
                }
            }
            // File names contain `%3B`, so the text before it needs no route.
            if !found.iter().any(Reading::exposes_path) && !syntax.decodes_semicolons() {
                return Err(AmbiguousPath);
            }
            all.extend(found);
        }
        Ok(all)
    }

    /// Returns the results of [`Router::find_by_unknown_headers`] for all readings of `path`, starting with the literal one.
    pub(crate) fn find_by_unknown_headers(
        self,
        path: &RequestPath<'_>,
        request: &MatchInput<'_>,
        is_unknown: impl Fn(&HeaderName) -> bool + Copy,
    ) -> Vec<&'c MatchCandidate> {
        let mut found = Vec::new();
        self.for_each_lookup(path, request, |router, lookup| {
            found.extend(router.find_by_unknown_headers(lookup, is_unknown));
        });
        found
    }

    /// Returns whether a match for any reading of `path` has a condition on a header, whatever its methods are.
    pub(crate) fn has_header_conditions(self, path: &RequestPath<'_>, request: &MatchInput<'_>) -> bool {
        let mut is_found = false;
        self.for_each_lookup(path, request, |router, lookup| {
            is_found = is_found || router.has_conditions(lookup, |it| !it.headers.is_empty());
        });
        is_found
    }

    /// Calls `visit` with each reading of `path` and the router for it, starting with the literal one.
    fn for_each_lookup(
        self,
        path: &RequestPath<'_>,
        request: &MatchInput<'_>,
        mut visit: impl FnMut(&'c Router, &MatchInput<'_>),
    ) {
        visit(self.router, request);
        let syntaxes = path.syntaxes();
        if !self.index.may_have_readings(path) || is_too_costly(request.path, syntaxes.len()) {
            return;
        }
        for syntax in std::iter::once(PathSyntax::LITERAL).chain(syntaxes) {
            let read = syntax.read(request.path);
            for table in &self.index.tables {
                let router = table.router.as_deref().unwrap_or(self.router);
                let folded = table.comparison.fold(&read);
                let toggled = toggle_trailing_slash(&folded).filter(|_| self.index.is_tolerant);
                for path in [&*folded].into_iter().chain(toggled.as_deref()) {
                    visit(router, &MatchInput { path, ..*request });
                }
            }
        }
    }

    /// Looks up `request`, whose path has been read with `syntax`, under each comparison.
    fn compare(self, syntax: PathSyntax, request: &MatchInput<'_>) -> Readings<'c> {
        let mut found = Readings::new();
        let has_encoding = self.index.has_encoded_paths || request.path.contains('%');
        for table in self
            .index
            .tables
            .iter()
            .filter(|it| has_encoding || !it.comparison.decodes)
        {
            let path = &*table.comparison.fold(request.path);
            let toggled = self
                .index
                .is_tolerant
                .then(|| toggle_trailing_slash(path))
                .flatten();
            let spellings = [path].into_iter().chain(toggled.as_deref());
            let selectors = spellings.filter_map(|path| table.selectors.get(path)).flatten();
            let mut selectors: SmallVec<[_; 2]> = selectors.map(Some).collect();
            if selectors.is_empty() {
                selectors.push(None);
            }
            let mut add = |candidate: &'c MatchCandidate, spelling| {
                if spelling == Spelling::Tolerated
                    && is_alias(&self.config.routes[candidate.route], self.config)
                {
                    return;
                }
                for &selector in &selectors {
                    let is_known = found.iter().any(|known| {
                        (known.matched.route, known.selector) == (candidate.route, selector)
                            && (known.exposes_path() || spelling == Spelling::Tolerated)
                    });
                    if !is_known {
                        found.push(Reading {
                            syntax,
                            spelling,
                            matched: candidate.matched(),
                            selector,
                        });
                    }
                }
            };
            self.for_each_match(
                table,
                &MatchInput { path, ..*request },
                toggled.as_deref(),
                &mut add,
            );
            if let Some(path) = &table.comparison.decodes.then(|| decode_text(path)).flatten() {
                let toggled = toggled.and_then(|_| toggle_trailing_slash(path));
                // Other conditions can spell these characters only in encoded form, and so does an expression that expects `%`.
                self.for_each_match(
                    table,
                    &MatchInput { path, ..*request },
                    toggled.as_deref(),
                    &mut |one, spelling| {
                        if matches!(one.conditions.path, PathMatch::Regex(ref regex) if !regex.as_str().contains('%')) {
                            add(one, spelling);
                        }
                    },
                );
            }
        }
        found
    }

    /// Visits the best matches in `table` for `request`, and for the variants that tolerant upstreams accept: GET for HEAD, and
    /// the path `toggled`, which differs in its trailing slash.
    fn for_each_match(
        self,
        table: &'c FoldedTable,
        request: &MatchInput<'_>,
        toggled: Option<&str>,
        visit: &mut dyn FnMut(&'c MatchCandidate, Spelling),
    ) {
        let router = table.router.as_deref().unwrap_or(self.router);
        let spelling = match table.comparison {
            PathComparison {
                ignores_case: true, ..
            } => Spelling::Tolerated,
            PathComparison { decodes: true, .. } => Spelling::Equivalent,
            _ => Spelling::Exact,
        };
        router.find_all(request).for_each(|one| visit(one, spelling));
        let get = (self.index.is_tolerant && request.method == Method::HEAD).then_some(&Method::GET);
        for variant in [
            toggled.zip(Some(request.method)),
            Some(request.path).zip(get),
            toggled.zip(get),
        ] {
            let Some((path, method)) = variant else { continue };
            let variant = MatchInput {
                path,
                method,
                ..*request
            };
            // A match that also accepts the request has already lost to a better one, as `/` does to `path: /health`.
            let others = router.find_all(&variant).filter(|one| {
                (path == request.path || !one.conditions.path.accepts(request.path))
                    && (method == request.method || !one.conditions.accepts_method(request.method))
            });
            others.for_each(|one| visit(one, Spelling::Tolerated));
        }
    }
}

impl Reading<'_> {
    /// Returns whether the route makes the path reachable. A tolerated spelling only adds restrictions.
    fn exposes_path(&self) -> bool {
        self.spelling != Spelling::Tolerated
    }
}

fn is_too_costly(path: &str, syntax_count: usize) -> bool {
    path.len() > LONG_PATH_BYTES && syntax_count > LONG_PATH_SYNTAXES_MAX
}

/// Splits `path` after the last segment that has a parameter in the route's path condition `matched`.
fn split_at_parameter<'p>(matched: &PathMatch, path: &'p str) -> Option<(&'p str, &'p str)> {
    let start = match matched {
        PathMatch::Exact(text) | PathMatch::Prefix(text) | PathMatch::Start(text) => last_parameter(text),
        PathMatch::Regex(pattern) => {
            last_parameter(pattern.as_str()).and_then(|_| last_parameter(&literal_prefix(pattern.as_str()).0))
        }
    }?;
    let end = path.get(start..)?.find('/');
    path.split_at_checked(end.map_or(path.len(), |end| start + end))
}

/// Returns the offset of the last `;` or `%3B` in `text`.
pub(super) fn last_parameter(text: &str) -> Option<usize> {
    text.rfind(';').max(text.rfind("%3B"))
}
