//! The routing step: finds the route of a request, and applies the route's policies.

use std::borrow::Cow;
use std::net::IpAddr;

use http::{HeaderValue, Request};
use weir_config::request::path::{PathError, RequestPath};
use weir_config::{IdGenerator, PathMatch, UrlScheme};

use super::debug_events;
use super::report::RequestReport;
use super::request::context::RequestContext;
use super::response::reply::LocalReply;
use crate::local_reply::Rejection;
use crate::protocol::body::{Http1Body, InboundBody};
use crate::protocol::headers::forwarded::client_scheme;
use crate::rate_limit::charge::RequestAttrs;
use crate::route::{
    ActionInput, Destination, MatchInput, PathForm, PolicyContext, ResolvedRoute, RouteOutcome, RouteState,
    are_escaped_slashes_unambiguous, has_percent_encoding, is_as_strict_as_decoded, may_keep_dot_segments,
    route_with_parameters,
};
use crate::state::shared::ProxyShared;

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
    path_form: PathForm,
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
    let Some(found @ (route, hit, form)) = find_route(shared, &path, &lookup)? else {
        debug_events::log_route_matched(context, host, None);
        return Err(Rejection::NoRoute.into());
    };
    if let Some(decoded) = path.punctuation_decoded() {
        check_decoded_path(shared, (&path, found), decoded, &lookup)?;
    }
    debug_events::log_route_matched(context, host, Some(route));
    let marks = report.set_route(route);
    let visitor = RequestPolicyContext {
        context,
        request,
        scheme,
    };
    if let Some(answer) = route.admit((request.method(), request.headers()), &visitor, marks)? {
        return Err(LocalReply::Route(Box::new(answer)));
    }
    let is_normal = matches!(path.normal(), Cow::Borrowed(_));
    Ok(RoutedRequest {
        may_keep_dot_segments: !is_normal
            && may_keep_dot_segments(request.uri().path(), &lookup, route, &shared.router),
        context,
        request,
        route,
        path_match: hit.path,
        host,
        path,
        scheme,
        path_form: form,
    })
}

/// Finds the route for `path`. `lookup` contains the normalized path.
#[inline]
fn find_route<'c>(
    shared: &'c ProxyShared,
    path: &RequestPath<'_>,
    lookup: &MatchInput<'_>,
) -> Result<Option<ResolvedRoute<'c>>, Rejection> {
    if path.has_readings() && !are_escaped_slashes_unambiguous(path, lookup, |lookup| shared.route(lookup)) {
        return Err(bad_path_rejection(PathError::AmbiguousSlash));
    }
    let Some((route, hit)) = shared.route(lookup) else {
        return Ok(None);
    };
    if !path.has_matrix_parameters() {
        return Ok(Some((route, hit, PathForm::Literal)));
    }
    let (routes, slashes) = (&shared.config().routes, shared.config().routing.escaped_slashes);
    let found = route_with_parameters((path, slashes), lookup, (route, hit), routes, |lookup| {
        shared.route(lookup)
    });
    let ambiguous = Rejection::BadRequest("the request path is ambiguous because of a semicolon");
    found.map(Some).ok_or(ambiguous)
}

/// Rejects a path whose encoded punctuation could bypass restrictions.
///
/// For example, an upstream may decode `/jobs%3Acancel` to `/jobs:cancel`. The request is rejected if the decoded path has
/// restrictions that the encoded path lacks.
#[cold]
fn check_decoded_path<'c>(
    shared: &'c ProxyShared,
    sent: (&RequestPath<'_>, ResolvedRoute<'c>),
    decoded: &str,
    lookup: &MatchInput<'_>,
) -> Result<(), Rejection> {
    let (_, (_, hit, _)) = sent;
    if has_percent_encoding(hit.path) {
        return Ok(());
    }
    let (routes, slashes) = (&shared.config().routes, shared.config().routing.escaped_slashes);
    let decoded = RequestPath::try_new(decoded, slashes).map_err(bad_path_rejection)?;
    let path = decoded.normal();
    match find_route(shared, &decoded, &MatchInput { path, ..*lookup })? {
        Some(other) if !is_as_strict_as_decoded(sent, (&decoded, other), routes, slashes) => Err(
            Rejection::BadRequest("the request path is ambiguous because of encoded punctuation"),
        ),
        _ => Ok(()),
    }
}

impl<'c> RoutedRequest<'_, 'c> {
    /// Returns the request attributes that rate limit rules read, with no authenticated caller set. `host` is the `Host` header
    /// after `normalize_host`.
    #[inline]
    pub(super) fn request_attrs<'a>(
        &'a self,
        destination: &'a Destination,
        host: &'a str,
    ) -> RequestAttrs<'a> {
        let (context, request) = (self.context, self.request);
        RequestAttrs {
            client_ip: context.client_ip(request.headers()),
            caller: None,
            llm_model: None,
            certificate: &context.connection.peer().certificate,
            method: request.method(),
            headers: request.headers(),
            host,
            path: self.path_form.select(&self.path),
            rate_limit_path: self.path.counted(),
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
