//! The forwarding step: builds the upstream request, and waits for the response headers.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use http::header::{self, HeaderMap, HeaderValue};
use http::uri::PathAndQuery;
use http::{Method, Request, StatusCode, Version};
use hyper::body::Body as _;
use weir_node::http::grpc::is_grpc;

use super::admission::target::ForwardTarget;
use super::mirror::mirror;
use super::read_body;
use super::report::RequestReport;
use super::request::context::RequestContext;
use super::response::reply::{ForwardedResponse, LocalReply, UpstreamTimes};
use crate::local_reply::Rejection;
use crate::protocol::body::{InboundBody, RequestBody, UploadMonitor};
use crate::protocol::headers::forwarded::X_FORWARDED_PREFIX;
use crate::protocol::headers::hop_by_hop;
use crate::protocol::headers::writer::{ADDED_HEADERS_CAPACITY_BYTES, HeaderLines};
use crate::protocol::http1::Violation;
use crate::route::policy::authentication;
use crate::runtime::memory_budget::Pressure;
use crate::upstream::{ForwardParams, HashInput, RequestAttempts, SendOptions, UpstreamError};

/// A request that is ready to be sent to its upstream.
pub(super) struct OutboundRequest<'r> {
    attempts: RequestAttempts<'r>,
    /// The protocols in the client's `Upgrade` header, if it requests a tunnel.
    upgrade: Option<HeaderValue>,
    /// The progress of the request body, if it is an HTTP/2 stream.
    upload: Option<Rc<UploadMonitor>>,
}

impl<'r> OutboundRequest<'r> {
    /// Builds the upstream request from a client's request.
    pub(super) fn new(
        target: &'r ForwardTarget<'r>,
        request: Request<InboundBody>,
        report: &RequestReport<'r>,
    ) -> Self {
        let (route, forwarding) = (target.route, target.forwarding);
        let context = report.context();
        let upgrade = hop_by_hop::requested_upgrade(&request);
        let hints = request.body().responder().map(Arc::clone);
        let (mut parts, body) = request.into_parts();
        let upstream = &context.config.upstreams[forwarding.upstream_index];
        let client = context.client_ip(&parts.headers);
        let auth_config = route.external_auth.as_ref().map(|service| &service.config);
        let auth = report.auth_headers.as_deref().zip(auth_config);
        // Load balancing must hash the authentication service's values, not the client's.
        let approved = auth
            .filter(|_| upstream.balances_by_hash())
            .map(|(added, config)| {
                let mut headers = parts.headers.clone();
                added.apply_to_request(config, &mut headers);
                headers
            });
        let session_cookie = report.policy_state().new_session_cookie_header();
        let balancing_hash = upstream.hash_request(&HashInput {
            headers: session_cookie.or(approved.as_ref()).unwrap_or(&parts.headers),
            uri: &parts.uri,
            client_ip: client,
            consumer: target.caller.as_ref().map(|caller| &*caller.consumer.name),
        });
        let version = std::mem::replace(&mut parts.version, Version::HTTP_11);
        let is_inspected = route.needs_request_headers() || forwarding.needs_request_headers();
        let mut lines = (upstream.is_http1_only() && !is_inspected)
            .then(|| HeaderLines::with_capacity(ADDED_HEADERS_CAPACITY_BYTES));
        hop_by_hop::prepare_upstream_headers(
            (&mut parts.headers, lines.as_mut()),
            (context.connection.peer(), client),
            context.host(),
            &context.request_id,
        );
        if context.shared().config().proxy.request_via {
            parts.headers.append(header::VIA, hop_by_hop::via(version));
        }
        if parts.method == Method::OPTIONS {
            hop_by_hop::decrement_max_forwards(&mut parts.headers);
        }
        if let Some(upgrade) = &upgrade {
            hop_by_hop::set_upgrade(&mut parts.headers, upgrade.clone());
        }
        if route.basic_auth.is_some() {
            parts.headers.remove(header::AUTHORIZATION);
        }
        // Add these headers after the hop-by-hop headers are removed, so that a client cannot remove them by naming them in
        // `Connection`.
        if let Some((added, config)) = auth {
            added.apply_to_request(config, &mut parts.headers);
        }
        if let Some(prefix) = target.forwarded_prefix.as_deref() {
            // An existing value takes precedence. It must come from a trusted proxy, because untrusted values were already
            // removed.
            let entry = parts.headers.entry(X_FORWARDED_PREFIX);
            entry.or_insert_with(|| prefix.clone());
        }
        let path = set_caller_headers(target, context.shared().has_auth, &mut parts.headers);
        route.apply_to_request(report.policy_state(), &mut parts.headers);
        if let Some(span) = report.span() {
            span.inject_trace_context(&mut parts.headers);
        }
        forwarding.rewrite_headers(&mut parts.headers, &parts.uri, target.caller.as_ref());
        let proxy_bytes_max = context.shared().config().proxy.body_bytes_max;
        let bytes_max = [proxy_bytes_max, route.body_bytes_max()];
        let bytes_max = bytes_max.into_iter().flatten().min().unwrap_or(u64::MAX);
        let (body, bytes_max) = match &target.body {
            Some(buffered) => (
                read_body::forwarded_body(buffered, route, &mut parts.headers),
                u64::MAX,
            ),
            None => (body, bytes_max),
        };
        let mut body = RequestBody::new(body, context.connection.uploads(), bytes_max);
        if let Some((_, config)) = auth {
            body.forbid_trailers(&config.copy_headers);
        }
        // An empty body needs no length here (RFC 9110 §8.6), and servers disagree about whether a GET may have one.
        let has_length = hop_by_hop::has_header(&parts.headers, &header::CONTENT_LENGTH);
        if has_length && body.is_end_stream() && matches!(parts.method, Method::GET | Method::HEAD) {
            parts.headers.remove(header::CONTENT_LENGTH);
        }
        if !forwarding.mirrors.is_empty() && upgrade.is_none() {
            mirror(context, forwarding, (&parts, &path, client), &mut body);
        }
        forwarding.rewrite_for_upstream(&mut parts.headers, &parts.uri, target.caller.as_ref());
        if let Some(meter) = &report.limits.usage_meter {
            meter.prepare_request(&mut parts.headers, &mut body);
        }
        let upload = body.monitor();
        // Both sides of a gRPC stream may be idle for a long time, so only the upstream's timeouts apply.
        if let Some(upload) = upload.as_ref().filter(|_| is_grpc(&parts.headers)) {
            upload.record_response_start();
        }
        let request = Request::from_parts(parts, body);
        let params = ForwardParams {
            request_id: &context.request_id,
            is_mirror: false,
            path,
            balancing_hash,
            metrics_shard: context.connection.worker().metrics_shard(),
            pinned: context.connection.pinned_upstream(),
            started_at: Instant::now(),
            timeouts: forwarding.timeouts,
            options: SendOptions {
                extra_header_lines: lines.unwrap_or_default(),
                allows_raw_response_headers: version < Version::HTTP_2 && !report.needs_response_headers(),
                interim_responder: hints,
                is_memory_low: context.connection.worker().memory().pressure() > Pressure::Normal,
            },
        };
        Self {
            attempts: RequestAttempts::new(upstream, params, request),
            upgrade,
            upload,
        }
    }

    /// Sends the request, and waits for the upstream's response headers.
    ///
    /// # Errors
    /// The upstream gave no usable response, or the request body failed.
    pub(super) async fn send(
        &mut self,
        context: &RequestContext<'_>,
    ) -> Result<ForwardedResponse, LocalReply> {
        let sent_at = self.attempts.started_at();
        let answer = self.attempts.fetch_response().await;
        let (attempts, upload) = (&self.attempts, self.upload.as_deref());
        let reject = |error| {
            attempts.record_failure(&error);
            LocalReply::Rejection(to_rejection(context, error, upload))
        };
        let answer = answer.map_err(reject)?;
        context.connection.begin_response(upload);
        let upgrade = self.upgrade.take();
        let times = UpstreamTimes {
            sent_at,
            received_at: Instant::now(),
        };
        let is_upgrade = answer.response.status() == StatusCode::SWITCHING_PROTOCOLS;
        let usable = hop_by_hop::transfer_coding_is_known(answer.response.headers());
        if !usable || (is_upgrade && upgrade.is_none()) {
            return Err(reject(UpstreamError::InvalidResponse));
        }
        Ok(ForwardedResponse {
            reply: answer,
            upgrade: upgrade.filter(|_| is_upgrade),
            times,
        })
    }
}

/// Adds the headers that identify the caller to the upstream, and removes the credentials if the route hides them. Returns the
/// path for the upstream. Changes nothing unless the configuration `authenticates` requests.
fn set_caller_headers<'r>(
    target: &'r ForwardTarget<'_>,
    authenticates: bool,
    headers: &mut HeaderMap,
) -> Cow<'r, PathAndQuery> {
    if !authenticates {
        return Cow::Borrowed(&target.path);
    }
    let authentication = target.route.authentication.as_ref();
    if let Some(authentication) = authentication {
        authentication.strip_credential_headers(headers);
    }
    authentication::set_consumer_headers(target.caller.as_ref(), headers);
    let hidden =
        authentication.and_then(|authentication| authentication.strip_query_credentials(&target.path));
    hidden.map_or(Cow::Borrowed(&target.path), Cow::Owned)
}

/// Converts `error` to the rejection that the client receives. `upload` is the progress of an HTTP/2 request body.
fn to_rejection(
    context: &RequestContext<'_>,
    error: UpstreamError,
    upload: Option<&UploadMonitor>,
) -> Rejection {
    let is_too_slow = upload.is_some_and(UploadMonitor::is_too_slow);
    let body_error = is_too_slow.then_some(Violation::BodyTooSlow);
    let body_error = body_error.or_else(|| context.connection.io_state().body_violation());
    if let (UpstreamError::ClientGone, Some(violation)) = (&error, body_error) {
        return Rejection::ProtocolViolation(violation);
    }
    Rejection::Upstream(error)
}
