//! Routes and answers CORS preflights. Does no I/O.
//!
//! A browser caches the answer for the URL, and applies it to every method that it lists (Fetch standard, "CORS-preflight
//! cache"). Those methods can have other routes, so an answer must not allow more than they do.
//!
//! A preflight names the headers of its request, but not their values, so the request can reach one of several routes. A route
//! that approves it answers, and the answer is not cached if another one is stricter. A write that then reaches a route which
//! does not allow it is rejected, unless that route leaves CORS to its upstream.

use http::header::{ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS};
use http::{HeaderMap, HeaderName, Method};
use weir_config::RouteConfig;
use weir_config::request::path::RequestPath;
use weir_config::request::routing::{MatchCandidate, is_script_header};

use super::request::context::RequestContext;
use crate::route::policy::cors::{Cors, HeaderNames, header_names, is_form_post};
use crate::route::{MatchInput, MatchedRoute};

/// The methods for which a browser may hold a cached answer from another route.
static COMMON_METHODS: [Method; 6] = [
    Method::GET,
    Method::HEAD,
    Method::POST,
    Method::PUT,
    Method::PATCH,
    Method::DELETE,
];

/// The routes that requests can reach, depending on the values of some headers.
struct PossibleRoutes<'c> {
    /// The methods that have these routes.
    methods: Vec<Method>,
    /// Whether no route lists those methods.
    is_for_unlisted_methods: bool,
    by_headers: Vec<&'c MatchCandidate>,
    /// The route for all other values.
    without_headers: Option<MatchedRoute<'c>>,
    /// Those that allow the origin and the names of the headers, first with credentials and then without.
    approving: Vec<MatchedRoute<'c>>,
}

/// A preflight, or the request that follows one.
pub(super) struct Preflight<'r, 'c> {
    context: &'r RequestContext<'c>,
    path: &'r RequestPath<'r>,
    request: &'r MatchInput<'r>,
    /// The results of the searches so far, each of which can visit hundreds of routes. A URL without conditions on headers needs none.
    found: Vec<PossibleRoutes<'c>>,
}

impl<'r, 'c> Preflight<'r, 'c> {
    #[inline]
    pub(super) fn new(
        context: &'r RequestContext<'c>,
        path: &'r RequestPath<'r>,
        request: &'r MatchInput<'r>,
    ) -> Self {
        Self {
            context,
            path,
            request,
            found: Vec::new(),
        }
    }

    /// Returns the route of the request with the `announced` method, if the preflight belongs to that route.
    ///
    /// That route must answer the preflight itself, and yields to one that lists OPTIONS. A preflight needs no credentials and can
    /// have a body, so only a route that matches OPTIONS may forward it.
    #[cold]
    pub(super) fn answering_route(&mut self, announced: &Method) -> Option<MatchedRoute<'c>> {
        let method = &Method::OPTIONS;
        let lists_options = |own| {
            self.config(own)
                .matches
                .iter()
                .any(|it| it.methods.contains(method))
        };
        let options = self.route_without_headers(method);
        if self.context.is_forward_auth || options.is_some_and(lists_options) {
            return None;
        }
        if !self.has_header_conditions() {
            let route = self.route_without_headers(announced);
            return route.filter(|route| self.answers_preflights(*route));
        }
        let requested = self.requested_headers();
        self.search([announced], &requested, None);
        let possible = self.routes_of(announced)?;
        let by_headers = self.route_by_headers(possible, announced, None).filter(|route| {
            !self.is_left_to_upstream(options, possible.without_headers)
                || self.answers_before_upstream(*route, possible, announced, &requested)
        });
        let mut routes = by_headers.into_iter().chain(possible.without_headers);
        routes.find(|route| self.answers_preflights(*route))
    }

    fn answers_preflights(&self, route: MatchedRoute<'_>) -> bool {
        let cors = self.config(route).terms.cors.as_ref();
        cors.is_some_and(|cors| !cors.preflight_continue)
    }

    /// Whether a preflight is forwarded, unless its headers select a route. The upstream may have its own CORS rules. The arguments
    /// are the routes of OPTIONS and of the announced method.
    fn is_left_to_upstream(
        &self,
        options: Option<MatchedRoute<'_>>,
        announced: Option<MatchedRoute<'_>>,
    ) -> bool {
        options.is_some_and(|it| !self.answers_preflights(it))
            && !announced.is_some_and(|it| self.answers_preflights(it))
    }

    /// Whether `route`, which the headers `names` can select, takes a preflight from the upstream. It must approve it. If other
    /// values lead to the upstream, it must also list the origin, and match on a header that is there to select it.
    fn answers_before_upstream(
        &self,
        route: MatchedRoute<'_>,
        routes: &PossibleRoutes<'c>,
        method: &Method,
        names: &HeaderNames,
    ) -> bool {
        let approving = self
            .cors(route)
            .filter(|cors| cors.allows_method(method) && cors.approves(self.request.headers, names));
        approving.is_some_and(|cors| {
            routes.by_headers.iter().any(|it| {
                it.matched().route == route.route
                    && (!it.depends_on_value(|name| names.contains(name))
                        || cors.lists_origins()
                            && it.depends_on_value(|name| names.contains(name) && is_script_header(name)))
            })
        })
    }

    /// Returns the response headers of the route at `index`, which has the settings `cors`.
    #[cold]
    pub(super) fn answer(mut self, index: usize, cors: &Cors, announced: Option<&Method>) -> HeaderMap {
        let fallback = self.answers_for_others(index).then_some(cors);
        if fallback.is_some() {
            self.found.clear();
        }
        let requested = self.requested_headers();
        let has_header_conditions = self.has_header_conditions();
        if has_header_conditions {
            self.search(announced, &requested, fallback);
        }
        let refusing = announced.and_then(|method| self.refusing_route(method, cors, &requested, fallback));
        let Some(cors) = refusing.map_or(Some(cors), |route| self.cors(route).or(fallback)) else {
            return HeaderMap::new();
        };
        let methods = || COMMON_METHODS.iter().chain(cors.methods()).chain(announced);
        if has_header_conditions {
            self.search(methods(), &requested, fallback);
        }
        let mut headers = cors.preflight_headers(self.request.headers, |method| {
            self.refusing_route(method, cors, &requested, fallback).is_none()
        });
        let Some(allowed) = headers.get(ACCESS_CONTROL_ALLOW_HEADERS) else {
            return headers;
        };
        // POST needs no listing, so a cached answer would let it through with these headers, such as `Content-Type`.
        let refusing = self.refusing_route(&Method::POST, cors, &requested, fallback);
        let mut may_cache = refusing.is_none_or(|route| self.config(route).upstreams().next().is_none());
        if may_cache && has_header_conditions {
            let allowed = header_names(Some(allowed));
            if allowed != requested {
                self.found.clear();
                self.search(methods(), &allowed, fallback);
            }
            let mut found = self.found.iter();
            may_cache = !found.any(|it| self.can_select_stricter_route(it, cors, &requested, fallback));
        }
        if !may_cache {
            headers.insert(ACCESS_CONTROL_MAX_AGE, 0_u32.into());
        }
        headers
    }

    /// Returns the route that a request with `method` is assumed to take, if it allows less than `answering`.
    fn refusing_route(
        &self,
        method: &Method,
        answering: &Cors,
        requested: &HeaderNames,
        fallback: Option<&Cors>,
    ) -> Option<MatchedRoute<'c>> {
        let route = match self.routes_of(method) {
            Some(routes) => (self.route_by_headers(routes, method, fallback)).or(routes.without_headers),
            None => self.route_without_headers(method),
        };
        route
            .filter(|route| self.is_stricter(self.cors(*route).or(fallback), answering, &[method], requested))
    }

    /// Returns whether an actual request has reached the route `matched`, which does not allow it, although another value of a
    /// header leads to a route that would have approved its preflight.
    #[cold]
    pub(super) fn was_approved_for_other_route(&self, matched: MatchedRoute<'_>) -> bool {
        let (method, headers) = (self.request.method, self.request.headers);
        let allows = |cors: Option<&Cors>| cors.is_some_and(|it| it.allows_request(method, headers));
        if self.context.is_forward_auth || allows(self.cors(matched)) {
            return false;
        }
        let options = self.route_without_headers(&Method::OPTIONS);
        if !self.answers_preflights(matched)
            && self.is_left_to_upstream(options, self.route_without_headers(method))
        {
            return false;
        }
        let fallback = options.filter(|it| self.answers_for_others(it.route));
        if allows(self.cors(matched).or(fallback.and_then(|it| self.cors(it)))) {
            return false;
        }
        // Form data has needed a preflight only if a script has added a header.
        let is_form = is_form_post(method, headers);
        let names = headers.keys().filter(|name| !is_form || is_script_header(name));
        let by_headers = self.routes_by_headers(method, &names.cloned().collect(), None);
        let mut routes: Vec<_> = by_headers.iter().map(|it| it.matched()).collect();
        // A route without CORS settings may be selected by a header that no script has set.
        if !routes.is_empty() && self.cors(matched).is_some() {
            let request = &MatchInput {
                headers: &HeaderMap::new(),
                ..*self.request
            };
            routes.extend(self.route_of(request));
        }
        routes.into_iter().any(|route| allows(self.cors(route)))
    }

    /// Returns whether the route at `index` matches only OPTIONS, so that its only purpose is to answer for others.
    fn answers_for_others(&self, index: usize) -> bool {
        let mut conditions = self.context.shared().config().routes[index].matches.iter();
        conditions.all(|it| it.methods[..] == [Method::OPTIONS])
    }

    /// Returns whether headers choose among several `routes`, of which one allows less than `answering`.
    fn can_select_stricter_route(
        &self,
        routes: &PossibleRoutes<'c>,
        answering: &Cors,
        requested: &HeaderNames,
        fallback: Option<&Cors>,
    ) -> bool {
        if routes.by_headers.is_empty() {
            return false;
        }
        let settings = || {
            let by_headers = routes.by_headers.iter().map(|it| it.matched());
            (by_headers.chain(routes.without_headers)).map(|route| self.cors(route).or(fallback))
        };
        let is_allowed = |method: &&Method| {
            answering.allows_method(method) || settings().flatten().any(|cors| cors.allows_method(method))
        };
        let methods = Vec::from_iter(routes.methods.iter().filter(is_allowed));
        !methods.is_empty() && settings().any(|cors| self.is_stricter(cors, answering, &methods, requested))
    }

    fn is_stricter(
        &self,
        cors: Option<&Cors>,
        answering: &Cors,
        methods: &[&Method],
        requested: &HeaderNames,
    ) -> bool {
        !cors.is_some_and(|cors| cors.allows_as_much_as(answering, methods, self.request.headers, requested))
    }

    /// Returns the route that a request is assumed to take, if the values of its headers matter: the first that approves it,
    /// preferably with credentials.
    fn route_by_headers(
        &self,
        routes: &PossibleRoutes<'c>,
        method: &Method,
        fallback: Option<&Cors>,
    ) -> Option<MatchedRoute<'c>> {
        let first = routes.by_headers.first()?.matched();
        let allows = |route: &MatchedRoute<'_>| {
            self.cors(*route)
                .or(fallback)
                .is_some_and(|it| it.allows_method(method))
        };
        routes.approving.iter().copied().find(allows).or(Some(first))
    }

    /// Returns the result of an earlier [`Preflight::search`] for `method`.
    fn routes_of(&self, method: &Method) -> Option<&PossibleRoutes<'c>> {
        self.found.iter().find(|it| it.methods.contains(method))
    }

    /// Finds the routes of requests with `methods` and the headers `names`. Methods that no route lists share one search.
    fn search<'m>(
        &mut self,
        methods: impl IntoIterator<Item = &'m Method>,
        names: &HeaderNames,
        fallback: Option<&Cors>,
    ) {
        let shared = self.context.shared();
        for method in methods {
            if self.routes_of(method).is_some() {
                continue;
            }
            let lookup = MatchInput {
                method,
                ..*self.request
            };
            // Other readings of the path can have routes that list the method.
            let is_unlisted = !shared.paths.may_have_readings(self.path)
                && !(shared.route_table().router).has_conditions(&lookup, |it| it.methods.contains(method));
            if let Some(routes) = self
                .found
                .iter_mut()
                .find(|it| is_unlisted && it.is_for_unlisted_methods)
            {
                routes.methods.push(method.clone());
                continue;
            }
            let by_headers = self.routes_by_headers(method, names, fallback);
            let without_headers = self.route_of(&lookup);
            let rest = without_headers.filter(|_| {
                !by_headers.is_empty()
                    && by_headers
                        .iter()
                        .all(|it| it.depends_on_value(|name| names.contains(name)))
            });
            let cors = |route: &MatchedRoute<'_>| self.cors(*route).or(fallback);
            let routes = by_headers.iter().map(|it| it.matched()).chain(rest);
            let (mut approving, without_credentials): (Vec<_>, Vec<_>) = routes
                .filter(|route| cors(route).is_some_and(|it| it.approves(self.request.headers, names)))
                .partition(|route| cors(route).is_some_and(Cors::allows_credentials));
            approving.extend(without_credentials);
            self.found.push(PossibleRoutes {
                methods: vec![method.clone()],
                is_for_unlisted_methods: is_unlisted,
                by_headers,
                without_headers,
                approving,
            });
        }
    }

    /// Returns the routes that a request can select by the headers `names`.
    ///
    /// A route without CORS settings that needs a certain value is not meant for scripts, and is omitted. Otherwise a route for
    /// `Content-Type: application/grpc` would refuse every request with a JSON body.
    fn routes_by_headers(
        &self,
        method: &Method,
        names: &HeaderNames,
        fallback: Option<&Cors>,
    ) -> Vec<&'c MatchCandidate> {
        if names.is_empty() {
            return Vec::new();
        }
        let lookup = MatchInput {
            method,
            ..*self.request
        };
        let is_unknown = |name: &HeaderName| names.contains(name);
        let table = self.context.shared().route_table();
        let found = table
            .find_by_unknown_headers(self.path, &lookup, is_unknown)
            .into_iter();
        found
            .filter(|it| self.cors(it.matched()).or(fallback).is_some() || !it.depends_on_value(is_unknown))
            .collect()
    }

    /// Returns the route of a request with `method` for the same URL, if it has only the headers of the preflight.
    fn route_without_headers(&self, method: &Method) -> Option<MatchedRoute<'c>> {
        self.route_of(&MatchInput {
            method,
            ..*self.request
        })
    }

    fn route_of(&self, lookup: &MatchInput<'_>) -> Option<MatchedRoute<'c>> {
        let shared = self.context.shared();
        Some(match shared.paths.may_have_readings(self.path) {
            true => shared.route_table().resolve(self.path, lookup).ok()??.matched,
            false => shared.route(lookup)?.1,
        })
    }

    fn has_header_conditions(&self) -> bool {
        let table = self.context.shared().route_table();
        table.has_header_conditions(self.path, self.request)
    }

    fn requested_headers(&self) -> HeaderNames {
        header_names(self.request.headers.get(ACCESS_CONTROL_REQUEST_HEADERS))
    }

    fn config(&self, matched: MatchedRoute<'_>) -> &'c RouteConfig {
        &self.context.shared().config().routes[matched.route]
    }

    fn cors(&self, matched: MatchedRoute<'_>) -> Option<&'c Cors> {
        self.context.shared().routes[matched.route].cors()
    }
}
