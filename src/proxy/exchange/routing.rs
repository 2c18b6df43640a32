//! The routing step: finds the route of a request, and applies the route's policies.

use std::borrow::Cow;
use std::net::IpAddr;

use http::{HeaderValue, Request};
use weir_config::request::path::{PathError, RequestPath};
use weir_config::{IdGenerator, PathMatch, UrlScheme};

use super::debug_events;
use super::report::Report;
use super::request::context::Received;
use super::response::reply::OwnReply;
use crate::local_reply::Refusal;
use crate::protocol::body::{Inbound, MessageBody};
use crate::protocol::headers::forwarded::client_scheme;
use crate::rate_limit::charge::Subject;
use crate::route::{
    Asked, Destination, Found, PathForm, RouteState, Step, Visitor, Wanted, covers_decoded, has_encoding,
    make_no_difference, may_keep_dots, route_with_parameters,
};
use crate::state::shared::ProxyShared;

/// A request that has a route.
pub(super) struct Routed<'r, 'c> {
    pub(super) received: &'c Received<'c>,
    pub(super) request: &'r Request<Inbound>,
    pub(super) route: &'c RouteState,
    /// How the route matched the path.
    pub(super) matched: &'c PathMatch,
    /// As in the Host field: may have a port. Empty when the request names none.
    pub(super) host: &'r str,
    pub(super) path: RequestPath<'r>,
    pub(super) scheme: UrlScheme,
    may_keep_dots: bool,
    form: PathForm,
}

/// Finds the route of `request`, which is for `host`.
///
/// # Errors
/// There is none, the request does not meet its terms, or only asks about them.
pub(super) fn route<'r, 'c>(
    received: &'c Received<'c>,
    request: &'r Request<Inbound>,
    host: Option<&'r HeaderValue>,
    report: &mut Report<'c>,
) -> Result<Routed<'r, 'c>, OwnReply> {
    let shared = received.shared();
    let slashes = shared.config().routing.escaped_slashes;
    let path = RequestPath::try_new(request.uri().path(), slashes).map_err(bad_path)?;
    let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
    let scheme = client_scheme(request.headers(), received.connection.peer());
    let wanted = Wanted {
        listener: received.listener,
        host,
        path: path.normal(),
        method: request.method(),
        headers: request.headers(),
        query: request.uri().query().unwrap_or_default(),
        scheme,
    };
    let Some(found @ (route, hit, form)) = find(shared, &path, &wanted)? else {
        debug_events::routed(received, host, None);
        return Err(Refusal::NoRoute.into());
    };
    if let Some(decoded) = path.decoded() {
        check_decoded(shared, (&path, found), decoded, &wanted)?;
    }
    debug_events::routed(received, host, Some(route));
    let marks = report.routed(route);
    let visitor = Sender {
        received,
        request,
        scheme,
    };
    if let Some(answer) = route.admit((request.method(), request.headers()), &visitor, marks)? {
        return Err(OwnReply::Route(Box::new(answer)));
    }
    let is_normal = matches!(path.normal(), Cow::Borrowed(_));
    Ok(Routed {
        may_keep_dots: !is_normal && may_keep_dots(request.uri().path(), &wanted, route, &shared.router),
        received,
        request,
        route,
        matched: hit.path,
        host,
        path,
        scheme,
        form,
    })
}

/// Finds the route of `path`, whose normal form is `wanted`.
#[inline]
fn find<'c>(
    shared: &'c ProxyShared,
    path: &RequestPath<'_>,
    wanted: &Wanted<'_>,
) -> Result<Option<Found<'c>>, Refusal> {
    if path.has_readings() && !make_no_difference(path, wanted, |wanted| shared.route(wanted)) {
        return Err(bad_path(PathError::AmbiguousSlash));
    }
    let Some((route, hit)) = shared.route(wanted) else {
        return Ok(None);
    };
    if !path.has_parameters() {
        return Ok(Some((route, hit, PathForm::Literal)));
    }
    let (routes, slashes) = (&shared.config().routes, shared.config().routing.escaped_slashes);
    let found = route_with_parameters((path, slashes), wanted, (route, hit), routes, |wanted| {
        shared.route(wanted)
    });
    found.map(Some).ok_or(Refusal::BadRequest(
        "the request path is ambiguous because of a semicolon",
    ))
}

/// Rejects a path such as `/jobs%3Acancel` if a server that decodes it would serve `/jobs:cancel` without its restrictions.
#[cold]
fn check_decoded<'c>(
    shared: &'c ProxyShared,
    sent: (&RequestPath<'_>, Found<'c>),
    decoded: &str,
    wanted: &Wanted<'_>,
) -> Result<(), Refusal> {
    let (_, (_, hit, _)) = sent;
    if has_encoding(hit.path) {
        return Ok(());
    }
    let (routes, slashes) = (&shared.config().routes, shared.config().routing.escaped_slashes);
    let decoded = RequestPath::try_new(decoded, slashes).map_err(bad_path)?;
    let other = find(
        shared,
        &decoded,
        &Wanted {
            path: decoded.normal(),
            ..*wanted
        },
    )?;
    match other {
        Some(other) if !covers_decoded(sent, (&decoded, other), routes, slashes) => Err(Refusal::BadRequest(
            "the request path is ambiguous because of encoded punctuation",
        )),
        _ => Ok(()),
    }
}

impl<'c> Routed<'_, 'c> {
    /// Returns the request as rules see it without a caller. `host` is the `host_name` of its Host field.
    #[inline]
    pub(super) fn subject<'a>(&'a self, destination: &'a Destination, host: &'a str) -> Subject<'a> {
        let (received, request) = (self.received, self.request);
        Subject {
            client: received.client_ip(request.headers()),
            caller: None,
            model: None,
            certificate: &received.connection.peer().certificate,
            method: request.method(),
            headers: request.headers(),
            host,
            path: self.form.of(&self.path),
            counted_path: self.path.counted(),
            query: request.uri().query().unwrap_or_default(),
            route: &self.route.name,
            upstream: received.shared().name_of(destination),
        }
    }

    /// Returns a copy of the method, URI and headers of the request.
    pub(super) fn without_body(&self) -> Request<Inbound> {
        let mut copy = Request::new(Inbound::Message(MessageBody::default()));
        copy.method_mut().clone_from(self.request.method());
        copy.uri_mut().clone_from(self.request.uri());
        copy.headers_mut().clone_from(self.request.headers());
        copy
    }

    /// Where it goes: where several upstreams share the requests of its route, to the one whose turn it is.
    pub(super) fn next_destination(&self) -> &'c Destination {
        let worker = self.received.connection.worker();
        self.route.next_destination(|split| worker.turn(split))
    }

    /// What becomes of the request at `destination`, if its limits have room.
    ///
    /// # Errors
    /// The path that it is to have upstream is none.
    pub(super) fn step(&self, destination: &'c Destination) -> Result<Step<'c>, Refusal> {
        let asked = Asked {
            scheme: self.scheme,
            host: self.host,
            path: self.path.normal(),
            sent: self.request.uri().path_and_query(),
            headers: self.request.headers(),
            may_keep_dots: self.may_keep_dots,
        };
        let slashes = self.received.shared().config().routing.escaped_slashes;
        destination.step(self.matched, &asked, slashes).map_err(bad_path)
    }
}

/// Who a request is from, for the terms of its route.
struct Sender<'r, 'c> {
    received: &'r Received<'c>,
    request: &'r Request<Inbound>,
    scheme: UrlScheme,
}

impl Visitor for Sender<'_, '_> {
    fn client(&self) -> IpAddr {
        self.received.client_ip(self.request.headers())
    }

    fn scheme(&self) -> UrlScheme {
        self.scheme
    }

    fn new_id(&self, generator: IdGenerator) -> HeaderValue {
        self.received.connection.worker().new_name(generator)
    }
}

fn bad_path(error: PathError) -> Refusal {
    Refusal::BadRequest(error.message())
}
