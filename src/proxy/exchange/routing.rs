//! The routing step: finds the route of a request, and applies the route's policies.

use std::borrow::Cow;
use std::net::IpAddr;

use http::{HeaderValue, Request};
use weir_config::request::path::{PathError, RequestPath};
use weir_config::{IdGenerator, PathMatch, UrlScheme};

use super::debug_events;
use super::preflight::Preflight;
use super::report::RequestReport;
use super::request::context::RequestContext;
use super::response::reply::LocalReply;
use crate::local_reply::Rejection;
use crate::protocol::body::{Http1Body, InboundBody};
use crate::protocol::headers::forwarded::client_scheme;
use crate::rate_limit::charge::{Captures, MatchTarget, RequestAttrs};
use crate::route::policy::cors::{is_preflighted_write, requested_method};
use crate::route::{
    ActionInput, Destination, DirectResponse, MatchInput, MatchedRoute, PolicyContext, RequestHost,
    RouteOutcome, RouteState, is_misdirected, may_keep_dot_segments,
};

/// A request that has a route.
pub(super) struct RoutedRequest<'r, 'c> {
    pub(super) context: &'c RequestContext<'c>,
    pub(super) request: &'r Request<InboundBody>,
    pub(super) route: &'c RouteState,
    /// The path condition of the route that matched.
    pub(super) path_match: &'c PathMatch,
    /// The host as in the `Host` header, possibly with a port. Empty if the request has none.
    pub(super) host: &'r str,
    pub(super) path: RequestPath<'r>,
    pub(super) scheme: UrlScheme,
    may_keep_dot_segments: bool,
}

/// Finds the route of `request` for `host`, and applies the route's policies.
///
/// # Errors
/// No route matches, a policy rejects the request, or the route replies itself, as to a CORS preflight.
pub(super) fn route<'r, 'c>(
    context: &'c RequestContext<'c>,
    request: &'r Request<InboundBody>,
    host: Option<&'r HeaderValue>,
    report: &mut RequestReport<'c>,
) -> Result<RoutedRequest<'r, 'c>, LocalReply> {
    let shared = context.shared();
    let slashes = shared.config().routing.escaped_slashes;
    let path = RequestPath::try_new(request.uri().path(), slashes).map_err(bad_path_rejection)?;
    let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !shared.config().extensions.listener_hostnames.is_empty()
        && let Some(server_name) = &context.connection.peer().server_name
        && is_misdirected(shared.config(), context.listener_index, server_name, host)
    {
        return Err(Rejection::Misdirected.into());
    }
    let scheme = client_scheme(request.headers(), context.connection.peer());
    let lookup = MatchInput {
        listener_index: context.listener_index,
        host,
        path: path.normal(),
        method: request.method(),
        headers: request.headers(),
        query: request.uri().query().unwrap_or_default(),
        scheme,
    };
    let requested = requested_method(request.method(), request.headers());
    let mut preflight = Preflight::new(context, &path, &lookup);
    let found = if let Some(hit) = requested
        .as_ref()
        .and_then(|method| preflight.answering_route(method))
    {
        Some((&shared.routes[hit.route], hit))
    } else if shared.paths.may_have_readings(&path) {
        route_all_readings(context, &path, &lookup)?
    } else {
        shared.route(&lookup)
    };
    let Some((route, hit)) = found else {
        debug_events::log_route_matched(context, host, None);
        return Err(Rejection::NoRoute.into());
    };
    debug_events::log_route_matched(context, host, Some(route));
    let marks = report.set_route(route, hit.path);
    let visitor = RequestPolicyContext {
        context,
        request,
        scheme,
    };
    if let Some(cors) = route.admit((request.method(), request.headers()), &visitor, marks)? {
        let headers = preflight.answer(hit.route, cors, requested.as_ref());
        return Err(LocalReply::Route(Box::new(DirectResponse::headers(headers))));
    }
    if is_preflighted_write(request.method(), request.headers(), host)
        && preflight.was_approved_for_other_route(hit)
    {
        return Err(Rejection::Forbidden("this route does not allow the request's origin").into());
    }
    let is_normal = matches!(path.normal(), Cow::Borrowed(_));
    Ok(RoutedRequest {
        may_keep_dot_segments: !is_normal
            && context.combined_route.get().is_none()
            && may_keep_dot_segments(request.uri().path(), &lookup, route, shared.route_table()),
        context,
        request,
        route,
        path_match: hit.path,
        host,
        path,
        scheme,
    })
}

/// Finds the route for a `path` that upstreams may read in several ways. `lookup` contains the normalized path.
#[cold]
fn route_all_readings<'c>(
    context: &'c RequestContext<'c>,
    path: &RequestPath<'_>,
    lookup: &MatchInput<'_>,
) -> Result<Option<(&'c RouteState, MatchedRoute<'c>)>, Rejection> {
    let shared = context.shared();
    let resolved = shared.route_table().resolve(path, lookup);
    let resolved = resolved.map_err(|_| {
        Rejection::BadRequest(if path.has_readings() {
            PathError::AmbiguousSlash.message()
        } else if path.syntaxes().is_empty() {
            "the request path is ambiguous because another route spells it differently"
        } else {
            "the request path is ambiguous because of a semicolon"
        })
    })?;
    Ok(resolved.map(|found| match found.combined {
        Some(route) => (&**context.combined_route.get_or_init(|| route), found.matched),
        None => (&shared.routes[found.matched.route], found.matched),
    }))
}

impl<'c> RoutedRequest<'_, 'c> {
    /// Returns the request attributes that rate limit rules read, with no authenticated caller set.
    #[inline]
    pub(super) fn request_attrs<'a>(
        &'a self,
        destination: &'a Destination,
        host: &'a RequestHost<'a>,
    ) -> RequestAttrs<'a> {
        let (context, request) = (self.context, self.request);
        RequestAttrs {
            client_ip: context.client_ip(request.headers()),
            caller: None,
            llm_model: None,
            body_fields: None,
            captures: Captures::Matched(self.path_match),
            certificate: &context.connection.peer().certificate,
            scheme: self.scheme,
            target: MatchTarget::Literal,
            method: request.method(),
            headers: request.headers(),
            host,
            path: self.path.normal(),
            rate_limit_path: self.path.normal(),
            query: request.uri().query().unwrap_or_default(),
            route: &self.route.name,
            upstream: context.shared().upstream_name(destination),
        }
    }

    /// Returns a copy of the method, URI and headers of the request.
    pub(super) fn without_body(&self) -> Request<InboundBody> {
        let mut copy = Request::new(InboundBody::Http1(Http1Body::default()));
        copy.method_mut().clone_from(self.request.method());
        copy.uri_mut().clone_from(self.request.uri());
        copy.headers_mut().clone_from(self.request.headers());
        copy
    }

    /// Selects the destination of the request, and advances the weighted split if the route has several upstreams.
    pub(super) fn select_destination(&self) -> &'c Destination {
        let worker = self.context.connection.worker();
        self.route.next_destination(|split| worker.pick_backend(split))
    }

    /// Returns the action to take at `destination` if the rate limits admit the request.
    ///
    /// # Errors
    /// The rewritten path for the upstream is invalid.
    pub(super) fn action(&self, destination: &'c Destination) -> Result<RouteOutcome<'c>, Rejection> {
        let original = ActionInput {
            scheme: self.scheme,
            host: self.host,
            path: self.path.normal(),
            target: self.request.uri().path_and_query(),
            headers: self.request.headers(),
            may_keep_dot_segments: self.may_keep_dot_segments,
        };
        let slashes = self.context.shared().config().routing.escaped_slashes;
        let outcome = destination.resolve(self.path_match, &original, slashes);
        outcome.map_err(bad_path_rejection)
    }
}

/// Provides the client address, the scheme and request IDs to the policies of a route.
struct RequestPolicyContext<'r, 'c> {
    context: &'r RequestContext<'c>,
    request: &'r Request<InboundBody>,
    scheme: UrlScheme,
}

impl PolicyContext for RequestPolicyContext<'_, '_> {
    fn client_ip(&self) -> IpAddr {
        self.context.client_ip(self.request.headers())
    }

    fn scheme(&self) -> UrlScheme {
        self.scheme
    }

    fn new_id(&self, generator: IdGenerator) -> HeaderValue {
        self.context.connection.worker().generate_id(generator)
    }
}

fn bad_path_rejection(error: PathError) -> Rejection {
    Rejection::BadRequest(error.message())
}
