//! Routes a path that has parameters, such as `/a;v=1`. Servlet containers remove such parameters, and other servers do not.
//! Does no I/O.
//!
//! Weir does not know which kind of server its upstream is, and forwards parameters unchanged. It routes either the literal
//! path or the path without parameters. The chosen form must enforce the restrictions of every interpretation.

use weir_config::request::path::{
    EscapedSlashes, RawPath, RequestPath, last_parameter, normalize, parameter_variants, with_leading_slash,
    without_parameters,
};
use weir_config::{Forward, PathChange, PathMatch, RouteAction, RouteConfig, literal_prefix};

use crate::route::matching::candidate::MatchInput;
use crate::route::matching::router::MatchedRoute;
use crate::route::rewrite::path::rewrite_path;
use crate::route::state::RouteState;

/// The form of a path that routes and `path:` selectors match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathForm {
    /// The normalized path with its parameters: [`RequestPath::normal`].
    Literal,
    /// The normalized path without its parameters: [`RequestPath::counted`].
    WithoutParameters,
}

impl PathForm {
    /// Returns `path` in this form.
    #[inline]
    pub(crate) fn select<'p>(self, path: &'p RequestPath<'_>) -> &'p str {
        match self {
            Self::Literal => path.normal(),
            Self::WithoutParameters => path.counted(),
        }
    }
}

/// A route, how it matched, and the form of the path that it matched.
pub(crate) type ResolvedRoute<'c> = (&'c RouteState, MatchedRoute<'c>, PathForm);

/// One way in which a server can interpret the path, with the route that matches it.
struct PathVariant<'c> {
    path: String,
    route: &'c RouteState,
    config: &'c RouteConfig,
    matched: MatchedRoute<'c>,
    /// Whether this variant lacks path parameters that the route matches on. If so, the route's rewrite does not apply to it.
    lacks_route_parameters: bool,
}

/// Selects the route for a `path` that has parameters, such as `/a;v=1`. Returns `None` if every choice would let a request
/// bypass a restriction on some kind of server.
///
/// `request` contains the path with its parameters, and `literal` is the route that matches it. `find` looks up a route in
/// `routes`.
#[cold]
pub(crate) fn route_with_parameters<'c>(
    (path, slashes): (&RequestPath<'_>, EscapedSlashes),
    request: &MatchInput<'_>,
    literal: (&'c RouteState, MatchedRoute<'c>),
    routes: &'c [RouteConfig],
    find: impl Fn(&MatchInput<'_>) -> Option<(&'c RouteState, MatchedRoute<'c>)>,
) -> Option<ResolvedRoute<'c>> {
    let route_of = |path: &str| find(&MatchInput { path, ..*request });
    let variant = |path: String, (route, hit): (&'c RouteState, MatchedRoute<'c>)| PathVariant {
        path,
        route,
        config: &routes[hit.route],
        matched: hit,
        lacks_route_parameters: false,
    };
    let mut variants = vec![variant(request.path.to_owned(), literal)];
    // A route for `/a;v=1` takes precedence over the route for `/a`, but not over one for `/a/admin`.
    let spelled = split_at_parameter(literal.1.path, request.path);
    let overridden = spelled.map(|(head, _)| route_of(&without_parameters(head)).map(|(_, hit)| hit.route));
    for other in parameter_variants(request.path, slashes) {
        let found = route_of(&other);
        variants.push(if overridden == Some(found.map(|(_, hit)| hit.route)) {
            PathVariant {
                lacks_route_parameters: true,
                ..variant(other, literal)
            }
        } else {
            variant(other, found?)
        });
    }
    if let Some((head, tail)) = spelled {
        for tail in parameter_variants(tail, slashes) {
            let other = format!("{head}{tail}");
            let found = route_of(&other)?;
            variants.push(variant(other, found));
        }
    }
    let literal = variants.first()?;
    let is_safe = |chosen: &PathVariant<'_>| {
        let mut others = variants.iter();
        others.all(|other| chosen.is_as_strict_as(other, path.counted(), slashes))
            && chosen.rewrites_consistently(request.path, &variants, slashes)
    };
    if is_safe(literal) {
        return Some((literal.route, literal.matched, PathForm::Literal));
    }
    let stripped = variants.iter().find(|variant| variant.path == path.counted())?;
    // Use the route of the path without parameters only if it forwards nothing, or has the same upstreams as the literal
    // path's route. No route exposes the literal path on any other upstream.
    let is_exposed =
        !stripped.forwards_to_upstream() || stripped.config.upstreams().eq(literal.config.upstreams());
    let resolved = (stripped.route, stripped.matched, PathForm::WithoutParameters);
    (is_exposed && is_safe(stripped)).then_some(resolved)
}

/// Returns whether the route for the `sent` path is at least as restrictive as the route for its [`RequestPath::punctuation_decoded`] form.
#[cold]
pub(crate) fn is_as_strict_as_decoded<'c>(
    sent: (&RequestPath<'_>, ResolvedRoute<'c>),
    decoded: (&RequestPath<'_>, ResolvedRoute<'c>),
    routes: &'c [RouteConfig],
    slashes: EscapedSlashes,
) -> bool {
    let variant = |(path, (route, hit, form)): (&RequestPath<'_>, ResolvedRoute<'c>)| PathVariant {
        path: form.select(path).to_owned(),
        route,
        config: &routes[hit.route],
        matched: hit,
        lacks_route_parameters: false,
    };
    variant(sent).is_as_strict_as(&variant(decoded), decoded.0.counted(), slashes)
}

/// Returns whether `matched` contains a percent-encoding. Such a route is meant for the path as it was sent.
pub(crate) fn has_percent_encoding(matched: &PathMatch) -> bool {
    match matched {
        PathMatch::Exact(text) | PathMatch::Prefix(text) | PathMatch::Start(text) => text.contains('%'),
        PathMatch::Regex(pattern) => literal_prefix(pattern.as_str()).0.contains('%'),
    }
}

/// Splits `path` after the last segment that has a parameter in the route's path condition `matched`.
fn split_at_parameter<'p>(matched: &PathMatch, path: &'p str) -> Option<(&'p str, &'p str)> {
    let start = match matched {
        PathMatch::Exact(text) | PathMatch::Prefix(text) | PathMatch::Start(text) => last_parameter(text),
        PathMatch::Regex(pattern) => last_parameter(&literal_prefix(pattern.as_str()).0),
    }?;
    let end = path.get(start..)?.find('/');
    path.split_at_checked(end.map_or(path.len(), |end| start + end))
}

impl PathVariant<'_> {
    fn forwards_to_upstream(&self) -> bool {
        self.config.upstreams().next().is_some()
    }

    /// Returns whether routing by this variant enforces all restrictions and rate limits of the variant `other`. `counted` is
    /// the path that rate limits use as the request's key.
    fn is_as_strict_as(&self, other: &Self, counted: &str, slashes: EscapedSlashes) -> bool {
        let paths = (&*self.path, &*other.path);
        let has_same_key = rate_limit_path(&other.path, slashes).is_some_and(|key| key == counted);
        if self.matched.route == other.matched.route {
            let mut plans = self.route.destinations().map(|to| &to.charge_plan);
            return plans.all(|plan| plan.is_as_strict_as(plan, paths, has_same_key));
        }
        let [own, theirs] = [self.route, other.route].map(|route| {
            let upstreams = route.destinations().filter(|to| to.upstream().is_some());
            upstreams.map(|to| &to.charge_plan).collect::<Vec<_>>()
        });
        !self.forwards_to_upstream()
            || (other.forwards_to_upstream()
                && has_restrictions_of(self.config, other.config)
                && (other.route.llm.is_none() || self.route.llm == other.route.llm)
                && own.iter().all(|own| {
                    theirs
                        .iter()
                        .all(|theirs| own.is_as_strict_as(theirs, paths, has_same_key))
                }))
    }

    /// Returns whether this route's rewrite of the `literal` path is correct for every kind of server. Each server must
    /// interpret the result as the path that it would get if its own variant were routed and rewritten.
    fn rewrites_consistently(&self, literal: &str, variants: &[Self], slashes: EscapedSlashes) -> bool {
        if variants.iter().all(|variant| variant.path_rewrite().is_none()) {
            return true;
        }
        if let Some(PathChange::Regex(pattern, _)) = self.path_rewrite()
            && last_parameter(pattern.as_str()).is_some()
            && pattern.matches(literal.as_bytes())
        {
            return true;
        }
        let Some(sent) = self.rewritten_path(literal, slashes) else {
            return false;
        };
        let mut served = parameter_variants(&sent, slashes);
        served.extend(rate_limit_path(&sent, slashes));
        // Replacing the prefix of `/a;x` gives `/new/;x`, which stays below `/new`.
        let is_served = |path: &str| {
            let path = path.trim_end_matches('/');
            served.iter().any(|one| one.trim_end_matches('/') == path)
        };
        let mut compared = variants.iter().filter(|other| {
            let is_same_route = other.matched.route == self.matched.route;
            !other.lacks_route_parameters
                && (is_same_route || (self.forwards_to_upstream() && other.path != literal))
        });
        compared.all(|other| {
            let expected = other.rewritten_path(&other.path, slashes);
            let expected = expected.and_then(|expected| rate_limit_path(&expected, slashes));
            expected.is_some_and(|expected| is_served(&expected))
        })
    }

    fn path_rewrite(&self) -> Option<&PathChange> {
        match &self.config.action {
            RouteAction::Redirect(redirect) => redirect.path.as_ref(),
            action => action.forwards().next()?.path.as_ref(),
        }
    }

    /// Returns the normalized `path` after the route's rewrite.
    fn rewritten_path(&self, path: &str, slashes: EscapedSlashes) -> Option<String> {
        let changed = match self.path_rewrite() {
            Some(change) => {
                let raw = RawPath::normally(path);
                rewrite_path(change, self.matched.path, (path, &raw), slashes).ok()?
            }
            None => path.to_owned(),
        };
        let changed = with_leading_slash(&changed);
        Some(normalize(&changed, slashes).ok()?.into_owned())
    }
}

fn rate_limit_path(path: &str, slashes: EscapedSlashes) -> Option<String> {
    Some(RequestPath::try_new(path, slashes).ok()?.counted().to_owned())
}

/// Returns whether `route` applies at least the checks and changes of `other`. Removing a header can be a restriction too.
fn has_restrictions_of(route: &RouteConfig, other: &RouteConfig) -> bool {
    fn equals_unless_other_default<T: Default + PartialEq>(own: &T, theirs: &T) -> bool {
        *theirs == T::default() || own == theirs
    }
    let includes_changes = |own: &Forward| {
        other.action.forwards().all(|theirs| {
            equals_unless_other_default(&own.headers, &theirs.headers)
                && equals_unless_other_default(&own.own_headers, &theirs.own_headers)
                && equals_unless_other_default(&own.query, &theirs.query)
        })
    };
    // Header and query changes are compared only if the routes share an upstream, because they are specific to a route's
    // upstreams.
    let mut upstreams = route.upstreams();
    let shares_upstream = upstreams.any(|own| other.upstreams().any(|theirs| own == theirs));
    let has_changes = || {
        equals_unless_other_default(&route.response_headers, &other.response_headers)
            && route.action.forwards().all(includes_changes)
    };
    let (own, theirs) = (&route.terms, &other.terms);
    equals_unless_other_default(&route.auth, &other.auth)
        && equals_unless_other_default(&own.basic_auth, &theirs.basic_auth)
        && equals_unless_other_default(&own.external_auth, &theirs.external_auth)
        && equals_unless_other_default(&own.ip_restriction, &theirs.ip_restriction)
        && equals_unless_other_default(&own.user_agents, &theirs.user_agents)
        && own.body_bytes_max.unwrap_or(u64::MAX) <= theirs.body_bytes_max.unwrap_or(u64::MAX)
        // The arguments are reversed, because CORS grants access instead of restricting it.
        && equals_unless_other_default(&theirs.cors, &own.cors)
        && (!shares_upstream || has_changes())
}
