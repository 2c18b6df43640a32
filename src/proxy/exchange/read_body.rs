//! The step for routes with `read_body`: buffers the body of an authenticated request, and admits the request by its fields.
//! Routes with `llm` share the buffering.

use std::rc::Rc;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, StatusCode};
use hyper::body::Body as _;

use super::admission::admit::dispatch_admission;
use super::admission::before_body;
use super::admission::target::ForwardTarget;
use super::auth::consumer::AuthenticatedRequest;
use super::llm::buffered_body::BufferedBody;
use super::report::RequestReport;
use super::response::reply::LocalReply;
use super::routing::RoutedRequest;
use crate::local_reply::Rejection;
use crate::protocol::body::{BodyError, BodySource as _, Http1Body, InboundBody};
use crate::protocol::http1::Violation;
use crate::rate_limit::body::BodyFields;
use crate::route::RouteState;
use crate::upstream::UpstreamError;

/// The maximum size of an LLM request, which is above the limits of OpenAI (50 MB) and Anthropic (32 MB).
const BODY_BYTES_MAX: u64 = 64 << 20;

/// Admits a request whose unread body is `inbound`.
///
/// # Errors
/// The body is too large, a rule cannot read its field, or a limit denies the request.
pub(super) async fn admit<'c>(
    authed: AuthenticatedRequest<'_, 'c>,
    inbound: InboundBody,
    report: &mut RequestReport<'c>,
) -> Result<ForwardTarget<'c>, LocalReply> {
    let (buffered, bytes) = buffer(&authed, inbound, report).await?;
    let fields = fields(&authed.routed, &bytes);
    let mut authed = authed;
    authed.body_fields = fields.as_ref();
    let destination = authed.routed.select_destination();
    let mut target = dispatch_admission(authed, destination, report).await?;
    buffered.set_parts([bytes]);
    target.body = Some(Rc::new(buffered));
    Ok(target)
}

/// Returns the fields of `body`, if the route has `read_body`.
pub(super) fn fields<'r, 'c: 'r>(routed: &RoutedRequest<'r, 'c>, body: &'r [u8]) -> Option<BodyFields<'r>> {
    Some(BodyFields::new(
        routed.route.read_body.as_ref()?,
        routed.request,
        body,
    ))
}

/// Returns the body for the upstream, and describes it in `headers`.
#[cold]
pub(crate) fn forwarded_body(
    body: &Rc<BufferedBody>,
    route: &RouteState,
    headers: &mut HeaderMap,
) -> InboundBody {
    let length = body.size_hint().lower();
    if length == 0 {
        return InboundBody::Http1(Http1Body::default());
    }
    headers.remove(TRANSFER_ENCODING);
    headers.insert(CONTENT_LENGTH, length.into());
    if route.llm.is_some() {
        // With another type or charset, the provider could find other values in the same bytes.
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    }
    InboundBody::Http1(Http1Body::new(Rc::clone(body) as _))
}

/// Reads the whole body, within the limits of the route and the node, unless the request is denied whatever it holds.
pub(super) async fn buffer<'c>(
    authed: &AuthenticatedRequest<'_, 'c>,
    inbound: InboundBody,
    report: &mut RequestReport<'c>,
) -> Result<(BufferedBody, Bytes), Rejection> {
    let (routed, context) = (&authed.routed, authed.routed.context);
    if !inbound.is_end_stream() {
        before_body::check(authed, &mut report.limits)?;
    }
    let address = context.client_ip(routed.request.headers());
    let client = context
        .shared()
        .hasher()
        .hash(&context.shared().config().limits.ip_prefixes.identity(address));
    let bytes_max = routed
        .route
        .read_body
        .as_ref()
        .map_or(BODY_BYTES_MAX, |it| it.bytes_max)
        .min(routed.route.body_bytes_max().unwrap_or(u64::MAX))
        .min(context.shared().config().proxy.body_bytes_max.unwrap_or(u64::MAX))
        .min(context.connection.worker().memory().waiting_bytes_max());
    match BufferedBody::read(inbound, context.connection, client, bytes_max).await {
        Ok(read) => read.ok_or_else(|| context.reject_for_memory()),
        Err(BodyError::TooLarge) => Err(Rejection::InvalidBody(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the request body exceeds {bytes_max} bytes").into(),
        )),
        Err(BodyError::TooSlow) => Err(Rejection::ProtocolViolation(Violation::BodyTooSlow)),
        Err(_) => match context.connection.io_state().body_violation() {
            Some(violation) => Err(Rejection::ProtocolViolation(violation)),
            None => Err(Rejection::Upstream(UpstreamError::ClientGone)),
        },
    }
}
