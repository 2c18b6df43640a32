//! Builds the client's response from an upstream's response or a local reply, and adds Weir's headers.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::HeaderName;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Response, StatusCode, Version};
use weir_config::HeaderCase;
use weir_core::decide::Decision;
use weir_core::decide::headers::HeaderSink as _;
use weir_node::http::retry_hint::RETRY_HEADERS;

use super::body::ResponseBody;
use super::reply::{ClientResponse, ForwardedResponse, LocalReply, ResponseOrigin};
use crate::connection::{RequestGuard, Tunnel};
use crate::exchange::report::RequestReport;
use crate::exchange::request::context::RequestContext;
use crate::local_reply::{Rejection, render_rejection};
use crate::protocol::headers::hop_by_hop::{
    self, X_REQUEST_ID, X_WEIR_NODE, X_WEIR_PROXY_LATENCY, X_WEIR_UPSTREAM_LATENCY,
    X_WEIR_UPSTREAM_REQUEST_ID, X_WEIR_WINDOW,
};
use crate::protocol::headers::writer::{ADDED_HEADERS_CAPACITY_BYTES, HeaderWriter, has_date};
use crate::protocol::http1::buffer::spare::take_header_buffer;
use crate::route::RouteState;
use crate::route::policy::cors::{Cors, expose_headers};
use crate::upstream::UpstreamResponse;
use crate::upstream::requests_connection_auth;

impl ClientResponse {
    /// Builds the client's response from `reply`. The request counts as in flight until the body is dropped.
    pub(crate) fn new(
        reply: Result<ForwardedResponse, LocalReply>,
        report: &RequestReport<'_>,
        in_flight: RequestGuard,
    ) -> Self {
        let context = report.context();
        match reply {
            Ok(upstream) => Self {
                ready_at: upstream.times.received_at,
                origin: ResponseOrigin::Upstream(upstream.times),
                response: from_upstream(upstream, context, in_flight),
            },
            Err(LocalReply::Route(local)) => Self {
                response: local.into_response(context.is_head, |text| ResponseBody::local(text, in_flight)),
                origin: ResponseOrigin::Route,
                ready_at: Instant::now(),
            },
            Err(LocalReply::Rejection(rejection)) => {
                if let Some(reason) = rejection.reason() {
                    context.connection.worker().metrics_shard().rejected(reason);
                }
                let body = |text| ResponseBody::local(text, in_flight);
                let is_llm = report.route().is_some_and(|route| route.llm.is_some());
                let llm = is_llm.then(|| report.limits.llm_error(context.shared(), &rejection));
                let (format, request_id) = (&context.reply_format, &context.request_id);
                Self {
                    response: render_rejection(&rejection, format, llm, request_id, body),
                    origin: ResponseOrigin::Rejection(rejection),
                    ready_at: Instant::now(),
                }
            }
        }
    }

    /// Adds the response headers of the route, the rate limits and the connection. With `is_last`, an HTTP/1 connection closes
    /// after the response.
    pub(crate) fn finish(&mut self, context: &RequestContext<'_>, report: &RequestReport<'_>, is_last: bool) {
        let mut lines = std::mem::take(&mut self.response.body_mut().header_lines);
        let headers = self.response.headers_mut();
        if let Some(destination) = report.destination() {
            destination.charge_plan.remove_cost_headers(headers);
        }
        if let Some(added) = &report.auth_headers {
            added.apply_to_response(headers);
        }
        if let Some(route) = report.route() {
            let is_rejection = matches!(self.origin, ResponseOrigin::Rejection(_));
            route.apply_to_response(report.policy_state(), headers, is_rejection);
        }
        let is_dated = has_date(&lines) || headers.contains_key(header::DATE);
        let is_http1 = context.version < Version::HTTP_2;
        if is_http1 && lines.capacity() == 0 {
            lines = take_header_buffer(ADDED_HEADERS_CAPACITY_BYTES);
        }
        let mut fields = HeaderWriter::new(headers, is_http1.then_some(&mut lines));
        if !context.connection.should_index_all_headers() {
            fields.never_index_unique_values();
        }
        context.connection.count_response();
        if !matches!(self.origin, ResponseOrigin::Upstream(_)) {
            fields.append(&header::VIA, &hop_by_hop::via(Version::HTTP_11));
        }
        fields.set_per_message_value(&X_REQUEST_ID, &context.request_id);
        if !is_dated {
            fields.set(&header::DATE, &context.connection.worker().date_header());
        }
        let shared = context.shared();
        let is_cors_request = report.policy_state().is_cors_request();
        let decision = match is_cors_request {
            true => set_exposed_rate_limit_headers(context, report, fields.map_mut()),
            false => report.limits.set_rate_limit_headers(context, &mut fields),
        };
        if let Some(decision) = decision
            && shared.config().proxy.debug_headers
        {
            fields.set(&X_WEIR_NODE, shared.node_id());
            if let Some(state) = decision.windows.first() {
                fields.set_number(&X_WEIR_WINDOW, state.window.start.0);
            }
        }
        if matches!(self.origin, ResponseOrigin::Rejection(Rejection::RateLimited(_))) {
            context.reply_format.add_retry_hint(&mut fields);
        }
        if is_cors_request && let Some(cors) = report.route().and_then(RouteState::cors) {
            expose_final_headers(cors, self.response.headers_mut(), &lines);
        }
        self.response.body_mut().header_lines = lines;
        if is_http1 {
            self.finish_http1(context, report, is_last);
        }
    }

    /// Applies the settings that only HTTP/1 has: the case of header names, and `Connection: close`.
    fn finish_http1(&mut self, context: &RequestContext<'_>, report: &RequestReport<'_>, is_last: bool) {
        let response = &mut self.response;
        if context.shared().config().proxy.header_case == HeaderCase::Title {
            let capitals = report.route().map(|route| route.title_case.clone());
            response.extensions_mut().insert(capitals.unwrap_or_default());
        }
        let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        let worker = context.connection.worker();
        // The next step of an NTLM handshake needs the same connection.
        let frees_slot = context.connection.yields_slot(context.started_at, self.ready_at)
            && !requests_connection_auth(response.headers());
        if is_last || (!is_upgrade && (frees_slot || worker.is_discouraging_reuse())) {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
    }
}

/// Sets the rate limit headers, and lets scripts of other origins read them.
#[inline(never)]
fn set_exposed_rate_limit_headers<'r>(
    context: &RequestContext<'_>,
    report: &'r RequestReport<'_>,
    headers: &mut HeaderMap,
) -> Option<&'r Decision> {
    let mut added = HeaderMap::new();
    let mut fields = HeaderWriter::new(&mut added, None);
    if !context.connection.should_index_all_headers() {
        fields.never_index_unique_values();
    }
    let decision = report.limits.set_rate_limit_headers(context, &mut fields);
    expose_headers(added.keys().map(HeaderName::as_str), headers);
    headers.extend(added);
    decision
}

/// Lets scripts of other origins read the retry headers among `headers` and the serialized `lines`, or all if `cors` says so.
#[inline(never)]
fn expose_final_headers(cors: &Cors, headers: &mut HeaderMap, lines: &[u8]) {
    let serialized = lines.split(|byte| *byte == b'\n');
    let serialized = serialized.filter_map(|line| line.split(|byte| *byte == b':').next());
    let is_retry_header = |name: &[u8]| {
        RETRY_HEADERS
            .iter()
            .any(|it| name.eq_ignore_ascii_case(it.as_ref()))
    };
    let names = headers
        .keys()
        .map(|name| name.as_str().as_bytes())
        .chain(serialized);
    let names = names.filter(|name| cors.lists_all_headers() || is_retry_header(name));
    let names: Vec<_> = names
        .filter_map(|name| HeaderName::from_bytes(name).ok())
        .collect();
    if !names.is_empty() {
        expose_headers(names.iter().map(HeaderName::as_str), headers);
    }
}

/// Converts an upstream's response to the client's response.
fn from_upstream(
    upstream: ForwardedResponse,
    context: &RequestContext<'_>,
    mut in_flight: RequestGuard,
) -> Response<ResponseBody> {
    let (upgrade, times) = (upstream.upgrade, upstream.times);
    let UpstreamResponse { mut response, lease } = upstream.reply;
    let version = response.version();
    let mut lines = response.body_mut().take_header_lines();
    let chosen = upgrade
        .as_ref()
        .and_then(|_| response.headers_mut().remove(header::UPGRADE));
    let is_required =
        response.status() == StatusCode::UPGRADE_REQUIRED && context.version == Version::HTTP_11;
    let required = is_required.then(|| hop_by_hop::take_426_upgrade_header(response.headers_mut()));
    hop_by_hop::remove_hop_by_hop(response.headers_mut());
    if let Some(protocols) = required.flatten() {
        hop_by_hop::set_upgrade(response.headers_mut(), protocols);
    }
    // RFC 9110 §8.6: a 204 must not have `Content-Length`.
    if response.status() == StatusCode::NO_CONTENT {
        response.headers_mut().remove(header::CONTENT_LENGTH);
    }
    dedup_content_length(response.headers_mut());
    if context.version == Version::HTTP_2 {
        context.connection.prepare_for_hpack(response.headers_mut());
    }
    let mut response = match upgrade {
        None => response.map(|body| ResponseBody::upstream(body, lease, in_flight)),
        Some(protocols) => {
            let mut open = RequestGuard::for_tunnel(context.connection);
            open.slots = std::mem::take(&mut in_flight.slots);
            let tunnel = Tunnel {
                upstream: lease.into_tunnel(),
                _request_guard: open,
            };
            context.connection.become_tunnel(tunnel);
            hop_by_hop::set_upgrade(response.headers_mut(), chosen.unwrap_or(protocols));
            response.map(|_| ResponseBody::local(Bytes::new(), in_flight))
        }
    };
    *response.version_mut() = Version::HTTP_11;
    let mut fields = HeaderWriter::new(response.headers_mut(), lines.as_mut());
    if !context.connection.should_index_all_headers() {
        fields.never_index_unique_values();
    }
    fields.append(&header::VIA, &hop_by_hop::via(version));
    let upstream_id = fields.get(&X_REQUEST_ID);
    if let Some(id) = upstream_id.filter(|id| **id != context.request_id).cloned() {
        fields.set_per_message_value(&X_WEIR_UPSTREAM_REQUEST_ID, &id);
    }
    fields.set_number(&X_WEIR_PROXY_LATENCY, millis(times.sent_at - context.started_at));
    let upstream_latency = millis(times.received_at - times.sent_at);
    fields.set_count(&X_WEIR_UPSTREAM_LATENCY, upstream_latency);
    response.body_mut().header_lines = lines.unwrap_or_default();
    response
}

/// Reduces a repeated `Content-Length` to one value. An upstream may repeat it (RFC 9112 §6.3), but HTTP/2 clients reject that.
fn dedup_content_length(headers: &mut HeaderMap) {
    let mut lengths = headers.get_all(header::CONTENT_LENGTH).iter();
    let Some(first) = lengths.next() else { return };
    let member = first.as_bytes().split(|&b| b == b',').next().unwrap_or_default();
    let is_single = lengths.next().is_none() && member.len() == first.len();
    if !is_single && let Ok(once) = HeaderValue::from_bytes(member.trim_ascii()) {
        headers.insert(header::CONTENT_LENGTH, once);
    }
}

/// `span` in whole milliseconds.
fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
