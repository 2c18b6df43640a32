//! Routes and answers CORS preflights. Does no I/O.
//!
//! A browser caches the answer for the URL, and applies it to every method that it lists (Fetch standard, "CORS-preflight
//! cache"). Those methods can have other routes, so an answer must not allow more than they do.

use http::header::{ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_MAX_AGE};
use http::{HeaderMap, Method};
use weir_config::RouteConfig;
use weir_config::request::path::RequestPath;

use super::request::context::RequestContext;
use crate::route::MatchInput;
use crate::route::policy::cors::Cors;

/// A preflight request.
pub(super) struct Preflight<'r, 'c> {
    pub(super) context: &'r RequestContext<'c>,
    pub(super) path: &'r RequestPath<'r>,
    pub(super) request: &'r MatchInput<'r>,
}

impl Preflight<'_, '_> {
    /// Returns whether the preflight belongs to the route of the method that it has `announced`.
    ///
    /// That route must answer the preflight itself, and yields to one that lists OPTIONS. A preflight needs no credentials and can
    /// have a body, so only a route that matches OPTIONS may forward it.
    #[cold]
    pub(super) fn belongs_to_route_of(&self, announced: &Method) -> bool {
        let cors = self
            .route_of(announced)
            .and_then(|(route, _)| route.terms.cors.as_ref());
        let method = &Method::OPTIONS;
        !self.context.is_forward_auth
            && cors.is_some_and(|cors| !cors.preflight_continue)
            && self
                .route_of(method)
                .is_none_or(|(own, _)| !own.matches.iter().any(|it| it.methods.contains(method)))
    }

    /// Returns the response headers of the route at `index`, which has the settings `cors`.
    #[cold]
    pub(super) fn answer(&self, index: usize, cors: &Cors, announced: Option<&Method>) -> HeaderMap {
        // The only purpose of a route for OPTIONS alone is to answer for others.
        let mut conditions = self.context.shared().config().routes[index].matches.iter();
        let fallback = conditions
            .all(|it| it.methods[..] == [Method::OPTIONS])
            .then_some(cors);
        let refusing_route = |method: &Method, answering: &Cors| {
            self.route_of(method).filter(|(_, own)| {
                !own.or(fallback)
                    .is_some_and(|own| own.allows_as_much_as(answering, method, self.request.headers))
            })
        };
        let refusing = announced.and_then(|method| refusing_route(method, cors));
        let Some(cors) = refusing.map_or(Some(cors), |(_, own)| own.or(fallback)) else {
            return HeaderMap::new();
        };
        let mut headers = cors.preflight_headers(self.request.headers, |method| {
            refusing_route(method, cors).is_none()
        });
        // POST needs no listing, so a cached answer would let it through with these headers, such as `Content-Type`.
        if headers.contains_key(ACCESS_CONTROL_ALLOW_HEADERS)
            && refusing_route(&Method::POST, cors)
                .is_some_and(|(route, _)| route.upstreams().next().is_some())
        {
            headers.insert(ACCESS_CONTROL_MAX_AGE, 0_u32.into());
        }
        headers
    }

    /// Returns the route of a request with `method` for the same URL, and its CORS settings.
    fn route_of(&self, method: &Method) -> Option<(&RouteConfig, Option<&Cors>)> {
        let shared = self.context.shared();
        let lookup = &MatchInput {
            method,
            ..*self.request
        };
        let hit = match shared.paths.may_have_readings(self.path) {
            true => shared.route_table().resolve(self.path, lookup).ok()??.matched,
            false => shared.route(lookup)?.1,
        };
        Some((
            &shared.config().routes[hit.route],
            shared.routes[hit.route].cors(),
        ))
    }
}
