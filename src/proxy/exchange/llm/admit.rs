//! The step for routes with `llm`: reads an authenticated request, admits it by its model, and asks the provider to report
//! token usage.

use std::rc::Rc;

use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, StatusCode};
use hyper::body::Body as _;

use super::buffered_body::BufferedBody;
use super::call::{LlmCall, invalid, unreadable};
use crate::exchange::admission::admit::dispatch_admission;
use crate::exchange::admission::target::ForwardTarget;
use crate::exchange::auth::consumer::AuthenticatedRequest;
use crate::exchange::report::RequestReport;
use crate::exchange::response::reply::LocalReply;
use crate::exchange::routing::RoutedRequest;
use crate::local_reply::Rejection;
use crate::protocol::body::{BodyError, BodySource as _, Http1Body, InboundBody};
use crate::protocol::headers::hop_by_hop::{is_websocket, requested_upgrade};
use crate::protocol::http1::Violation;
use crate::rate_limit::metering::ExchangeEnd;
use crate::rate_limit::usage::{ApiPath, BodyEdit, Endpoint, LlmRequest};
use crate::route::LlmRoute;
use crate::upstream::UpstreamError;

/// The maximum size of a request body, which is above the limits of OpenAI (50 MB) and Anthropic (32 MB).
const BODY_BYTES_MAX: u64 = 64 << 20;

/// Admits a request whose unread body is `inbound`.
///
/// # Errors
/// The request cannot be metered, its model is not allowed, or a limit denies it.
pub(crate) async fn admit<'c>(
    authed: AuthenticatedRequest<'_, 'c>,
    inbound: InboundBody,
    llm: &LlmRoute,
    report: &mut RequestReport<'c>,
) -> Result<ForwardTarget<'c>, LocalReply> {
    let routed = &authed.routed;
    if requested_upgrade(routed.request).is_some_and(|wanted| is_websocket(&wanted)) {
        return Err(invalid("WebSockets are not supported, because the gateway cannot meter them").into());
    }
    let (buffered, bytes) = read_body(routed, inbound).await?;
    let path = ApiPath::new(routed.request.method(), routed.request.uri().path());
    let body = (!bytes.is_empty()).then(|| LlmRequest::scan(&bytes));
    let body = body
        .transpose()
        .map_err(|error| unreadable(path.endpoint, error))?;
    let call = LlmCall::resolve(routed, llm, &path, body.as_ref())?;
    // Some providers ignore the case of a model name, so a change of case must not select other rules or counters.
    let lowercase = call.model.as_deref().map(str::to_ascii_lowercase);
    let body_model = body
        .as_ref()
        .and_then(|body| body.model.as_deref())
        .map(str::to_ascii_lowercase);
    let mut authed = authed;
    authed.llm_body_model = body_model.as_deref().filter(|_| body_model != lowercase);
    authed.llm_model = lowercase.as_deref();
    authed.llm_endpoint = Some(&call.endpoint);
    let mut target = dispatch_admission(authed, call.destination, report).await?;

    let mut edit = None;
    match (&mut report.limits.usage_meter, &body) {
        // Without a body, a request can only list models, or read a response that was already charged.
        (Some(meter), None) => meter.charge_final_cost(ExchangeEnd::ModelNotReached),
        (Some(meter), Some(body)) => {
            let may_request_usage = llm.injects_include_usage && call.endpoint == Endpoint::Completions;
            edit = body.include_usage_edit.as_ref().filter(|_| may_request_usage);
            meter.record_request(call.model.as_deref().unwrap_or_default(), edit.is_some());
        }
        (None, _) => {}
    }
    match edit {
        Some(BodyEdit { range, text }) => {
            let (before, after) = (bytes.slice(..range.start), bytes.slice(range.end..));
            buffered.set_parts([before, Bytes::from(*text), after]);
        }
        None => buffered.set_parts([bytes]),
    }
    target.body = Some(Rc::new(buffered));
    Ok(target)
}

/// Returns the body for the upstream, and describes it in `headers`.
#[cold]
pub(crate) fn forwarded_body(body: &Rc<BufferedBody>, headers: &mut HeaderMap) -> InboundBody {
    let length = body.size_hint().lower();
    if length == 0 {
        return InboundBody::Http1(Http1Body::default());
    }
    headers.remove(TRANSFER_ENCODING);
    headers.insert(CONTENT_LENGTH, length.into());
    // With another type or charset, the provider could find other values in the same bytes.
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    InboundBody::Http1(Http1Body::new(Rc::clone(body) as _))
}

async fn read_body(
    routed: &RoutedRequest<'_, '_>,
    inbound: InboundBody,
) -> Result<(BufferedBody, Bytes), Rejection> {
    let (context, headers) = (routed.context, routed.request.headers());
    let mut codings = headers.get_all(CONTENT_ENCODING).iter();
    if !inbound.is_end_stream() && codings.any(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"identity"))
    {
        let message = "`Content-Encoding` is not supported: send the request body uncompressed";
        return Err(invalid(message));
    }
    let bytes_max = BODY_BYTES_MAX
        .min(routed.route.body_bytes_max().unwrap_or(u64::MAX))
        .min(context.shared().config().proxy.body_bytes_max.unwrap_or(u64::MAX))
        .min(context.connection.worker().memory().waiting_bytes_max());
    match BufferedBody::read(inbound, context.connection, bytes_max).await {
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
