//! The step for routes with `llm`: reads an authenticated request, admits it by its model, and asks the provider to report
//! token usage.

use std::rc::Rc;

use bytes::Bytes;
use hyper::body::Body as _;

use super::call::{LlmCall, invalid, unreadable};
use crate::exchange::admission::admit::dispatch_admission;
use crate::exchange::admission::target::ForwardTarget;
use crate::exchange::auth::consumer::AuthenticatedRequest;
use crate::exchange::read_body;
use crate::exchange::report::RequestReport;
use crate::exchange::response::reply::LocalReply;
use crate::protocol::body::InboundBody;
use crate::protocol::headers::hop_by_hop::{is_websocket, requested_upgrade};
use crate::rate_limit::body::is_compressed;
use crate::rate_limit::metering::ExchangeEnd;
use crate::rate_limit::usage::{ApiPath, BodyEdit, Endpoint, LlmRequest};
use crate::route::LlmRoute;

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
    if !inbound.is_end_stream() && is_compressed(routed.request.headers()) {
        return Err(
            invalid("`Content-Encoding` is not supported: send the request body uncompressed").into(),
        );
    }
    let (buffered, bytes) = read_body::buffer(&authed, inbound, report).await?;
    let fields = read_body::fields(routed, &bytes);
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
    authed.body_fields = fields.as_ref();
    authed.llm_endpoint = Some(&call.endpoint);
    let mut target = dispatch_admission(authed, call.destination, report).await?;

    let mut edit = None;
    match (&mut report.limits.usage_meter, &body) {
        // Without a body, a request can only list models, or read a response that was already charged.
        (Some(meter), None) => meter.charge_final_cost(ExchangeEnd::ModelNotReached),
        (Some(meter), Some(body)) => {
            let may_request_usage = llm.injects_include_usage && call.endpoint == Endpoint::Completions;
            edit = body.include_usage_edit.as_ref().filter(|_| may_request_usage);
            meter.record_request(&path, call.model.as_deref().unwrap_or_default(), edit.is_some());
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
