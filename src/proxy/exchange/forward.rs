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

use super::admission::target::Target;
use super::llm::admit;
use super::mirror::mirror;
use super::report::Report;
use super::request::context::Received;
use super::response::reply::{OwnReply, Passed, Times};
use crate::local_reply::Refusal;
use crate::protocol::body::{Inbound, Motion, RequestBody};
use crate::protocol::headers::forwarded::X_FORWARDED_PREFIX;
use crate::protocol::headers::hop_by_hop;
use crate::protocol::headers::writer::{ADDED_BYTES, Lines};
use crate::protocol::http1::Violation;
use crate::route::policy::authentication;
use crate::runtime::memory_budget::Pressure;
use crate::upstream::{Journey, Manner, Sorted, Tries, UpstreamError};

/// A request that is about to go upstream.
pub(super) struct Outbound<'r> {
    tries: Tries<'r>,
    /// The protocols that the client wants a tunnel for.
    switch: Option<HeaderValue>,
    /// How its body moves, over HTTP/2.
    motion: Option<Rc<Motion>>,
}

impl<'r> Outbound<'r> {
    /// Turns a client's request into the upstream's.
    pub(super) fn new(target: &'r Target<'r>, request: Request<Inbound>, report: &Report<'r>) -> Self {
        let (route, forwarding) = (target.route, target.forwarding);
        let received = report.received();
        let switch = hop_by_hop::wanted_tunnel(&request);
        let hints = request.body().reply().map(Arc::clone);
        let (mut parts, body) = request.into_parts();
        let upstream = &received.plan.upstreams[forwarding.upstream];
        let client = received.client_ip(&parts.headers);
        let auth = report.auth_headers.as_deref().zip(route.external_auth.as_deref());
        // Load balancing must hash the authentication service's values, not the client's.
        let approved = auth.map(|(added, (_, config))| {
            let mut headers = parts.headers.clone();
            added.apply_to_request(config, &mut headers);
            headers
        });
        let hash = upstream.hash(&Sorted {
            headers: report
                .marks()
                .new_session()
                .or(approved.as_ref())
                .unwrap_or(&parts.headers),
            uri: &parts.uri,
            client,
            consumer: target.caller.as_ref().map(|caller| &*caller.consumer.name),
        });
        let version = std::mem::replace(&mut parts.version, Version::HTTP_11);
        let is_looked_at = route.looks_at_requests() || forwarding.looks_at_fields();
        let mut lines = (upstream.is_http1() && !is_looked_at).then(|| Lines::with_capacity(ADDED_BYTES));
        hop_by_hop::prepare_request(
            (&mut parts.headers, lines.as_mut()),
            version,
            (received.connection.peer(), client),
            received.host(),
            &received.request_id,
        );
        if received.shared().config().proxy.request_via {
            parts.headers.append(header::VIA, hop_by_hop::via(version));
        }
        if parts.method == Method::OPTIONS {
            hop_by_hop::count_hop(&mut parts.headers);
        }
        if let Some(switch) = &switch {
            hop_by_hop::set_upgrade(&mut parts.headers, switch.clone());
        }
        if route.basic_auth.is_some() {
            parts.headers.remove(header::AUTHORIZATION);
        }
        // After hop-by-hop headers are gone, so that a client cannot remove these with `Connection`.
        if let Some((added, (_, config))) = auth {
            added.apply_to_request(config, &mut parts.headers);
        }
        if let Some(prefix) = target.prefix.as_deref() {
            // Only a trusted proxy's value is still there, and it takes precedence.
            parts
                .headers
                .entry(X_FORWARDED_PREFIX)
                .or_insert_with(|| prefix.clone());
        }
        let path = tell_caller(target, received.shared().authenticates, &mut parts.headers);
        route.mark_request(report.marks(), &mut parts.headers);
        if let Some(span) = report.span() {
            span.pass_on(&mut parts.headers);
        }
        forwarding.change_request(&mut parts.headers, &parts.uri, target.caller.as_ref());
        let bytes_max = [
            received.shared().config().proxy.body_bytes_max,
            route.body_bytes_max(),
        ];
        let bytes_max = bytes_max.into_iter().flatten().min().unwrap_or(u64::MAX);
        let (body, bytes_max) = match &target.body {
            Some(buffered) => (admit::forwarded_body(buffered, &mut parts.headers), u64::MAX),
            None => (body, bytes_max),
        };
        let mut body = RequestBody::new(body, received.connection.uploads(), bytes_max);
        if let Some((_, (_, config))) = auth {
            body.forbid_trailers(&config.copy_headers);
        }
        // It says nothing there (RFC 9110 §8.6), and servers disagree about whether a GET may have it.
        let says_length = hop_by_hop::has(&parts.headers, &header::CONTENT_LENGTH);
        if says_length && body.is_end_stream() && matches!(parts.method, Method::GET | Method::HEAD) {
            parts.headers.remove(header::CONTENT_LENGTH);
        }
        if !forwarding.mirrors.is_empty() && switch.is_none() {
            mirror(received, forwarding, (&parts, &path, client), &mut body);
        }
        forwarding.change_for_upstream(&mut parts.headers, &parts.uri, target.caller.as_ref());
        if let Some(meter) = &report.bill.meter {
            meter.prepare_request(&mut parts.headers, &mut body);
        }
        let motion = body.motion();
        // A server of gRPC may have nothing to say for long, and its client neither: then the upstream's time counts alone.
        if let Some(motion) = motion.as_ref().filter(|_| is_grpc(&parts.headers)) {
            motion.response_began();
        }
        let request = Request::from_parts(parts, body);
        let journey = Journey {
            request_id: &received.request_id,
            is_mirror: false,
            path,
            hash,
            shard: received.connection.worker().shard(),
            personal: received.connection.personal(),
            started: Instant::now(),
            timeouts: forwarding.timeouts,
            manner: Manner {
                lines: lines.unwrap_or_default(),
                takes_lines: version < Version::HTTP_2 && !report.looks_at_response(),
                hints,
                is_memory_short: received.connection.worker().memory().pressure() > Pressure::Normal,
            },
        };
        Self {
            tries: Tries::new(upstream, journey, request),
            switch,
            motion,
        }
    }

    /// Has the request answered by its upstream.
    ///
    /// # Errors
    /// Why there is no answer.
    pub(super) async fn send(&mut self, received: &Received<'_>) -> Result<Passed, OwnReply> {
        let asked = self.tries.started();
        let answer = self.tries.answer().await;
        let (tries, motion) = (&self.tries, self.motion.as_deref());
        let refuse = |error| {
            tries.note_failure(&error);
            OwnReply::Refusal(refusal(received, error, motion))
        };
        let answer = answer.map_err(refuse)?;
        received.connection.response_began(motion);
        let switch = self.switch.take();
        let times = Times {
            asked,
            answered: Instant::now(),
        };
        let switches = answer.response.status() == StatusCode::SWITCHING_PROTOCOLS;
        let usable = hop_by_hop::transfer_coding_is_known(answer.response.headers());
        if !usable || (switches && switch.is_none()) {
            return Err(refuse(UpstreamError::Unusable));
        }
        Ok(Passed {
            answer,
            switch: switch.filter(|_| switches),
            times,
        })
    }
}

/// Tells the upstream whom a request is from, and hides by what it proved it, if it is to be hidden. Returns the path that
/// the upstream is to see. Where nothing `authenticates` requests, there is nothing to tell.
fn tell_caller<'r>(
    target: &'r Target<'_>,
    authenticates: bool,
    headers: &mut HeaderMap,
) -> Cow<'r, PathAndQuery> {
    if !authenticates {
        return Cow::Borrowed(&target.path);
    }
    let authentication = target.route.authentication.as_ref();
    if let Some(authentication) = authentication {
        authentication.hide(headers);
    }
    authentication::announce(target.caller.as_ref(), headers);
    let hidden = authentication.and_then(|authentication| authentication.hidden_upstream(&target.path));
    hidden.map_or(Cow::Borrowed(&target.path), Cow::Owned)
}

/// What the client is told of `error`; `motion` is that of its body, over HTTP/2.
fn refusal(received: &Received<'_>, error: UpstreamError, motion: Option<&Motion>) -> Refusal {
    let is_too_slow = motion.is_some_and(Motion::is_too_slow);
    let broken = if is_too_slow {
        Some(Violation::BodyTooSlow)
    } else {
        received.connection.ledger().broken()
    };
    if let (UpstreamError::ClientGone, Some(violation)) = (&error, broken) {
        return Refusal::Strict(violation);
    }
    Refusal::Upstream(error)
}
