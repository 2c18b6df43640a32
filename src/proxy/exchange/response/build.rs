//! Builds the client's response from an upstream's response or a local reply, and adds Weir's headers.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Response, StatusCode, Version};
use weir_config::HeaderCase;
use weir_core::decide::headers::FieldSink as _;

use super::body::ResponseBody;
use super::reply::{Answered, OwnReply, Passed, Said};
use crate::connection::{InFlight, Tunnel};
use crate::exchange::report::Report;
use crate::exchange::request::context::Received;
use crate::local_reply::{Refusal, refuse};
use crate::protocol::headers::hop_by_hop::{
    self, X_REQUEST_ID, X_WEIR_NODE, X_WEIR_PROXY_LATENCY, X_WEIR_UPSTREAM_LATENCY,
    X_WEIR_UPSTREAM_REQUEST_ID, X_WEIR_WINDOW,
};
use crate::protocol::headers::writer::{ADDED_BYTES, Fields, has_date};
use crate::protocol::http1::buffer::spare::take_lines;
use crate::upstream::Answer;

impl Answered {
    /// Makes a response of `reply`, which is in flight until its body has gone.
    pub(crate) fn new(reply: Result<Passed, OwnReply>, report: &Report<'_>, in_flight: InFlight) -> Self {
        let received = report.received();
        match reply {
            Ok(passed) => Self {
                at: passed.times.answered,
                said: Said::Upstream(passed.times),
                response: pass_back(passed, received, in_flight),
            },
            Err(OwnReply::Route(own)) => Self {
                response: own.into_response(received.is_head, |text| ResponseBody::text(text, in_flight)),
                said: Said::Route,
                at: Instant::now(),
            },
            Err(OwnReply::Refusal(refusal)) => {
                if let Some(reason) = refusal.reason() {
                    received.connection.worker().shard().refused(reason);
                }
                let body = |text| ResponseBody::text(text, in_flight);
                let is_llm = report.route().is_some_and(|route| route.llm.is_some());
                let llm = is_llm.then(|| report.bill.llm_error(received.shared(), &refusal));
                Self {
                    response: refuse(&refusal, &received.audience, llm, &received.request_id, body),
                    said: Said::Weir(refusal),
                    at: Instant::now(),
                }
            }
        }
    }

    /// Has the response say what its route, the limits and the connection add to it. `is_last` ends the connection over
    /// HTTP/1.
    pub(crate) fn finish(&mut self, received: &Received<'_>, report: &Report<'_>, is_last: bool) {
        let mut lines = std::mem::take(&mut self.response.body_mut().lines);
        let headers = self.response.headers_mut();
        if let Some(destination) = report.destination() {
            destination.plan.hide(headers);
        }
        if let Some(added) = &report.auth_headers {
            added.apply_to_response(headers);
        }
        if let Some(route) = report.route() {
            let is_refusal = matches!(self.said, Said::Weir(_));
            route.change_response(report.marks(), headers, is_refusal);
        }
        let is_dated = has_date(&lines) || headers.contains_key(header::DATE);
        let is_http1 = received.version < Version::HTTP_2;
        if is_http1 && lines.capacity() == 0 {
            lines = take_lines(ADDED_BYTES);
        }
        let mut fields = Fields::new(headers, is_http1.then_some(&mut lines));
        if !received.connection.indexes_all_values() {
            fields.hide_unique();
        }
        received.connection.count_response();
        if !matches!(self.said, Said::Upstream(_)) {
            fields.append(&header::VIA, &hop_by_hop::via(Version::HTTP_11));
        }
        fields.set_unique(&X_REQUEST_ID, &received.request_id);
        if !is_dated {
            fields.set(&header::DATE, &received.connection.worker().date());
        }
        let shared = received.shared();
        if let Some(decision) = report.bill.tell(shared, &mut fields)
            && shared.config().proxy.debug_headers
        {
            fields.set(&X_WEIR_NODE, shared.node());
            if let Some(state) = decision.windows.first() {
                fields.set_number(&X_WEIR_WINDOW, state.window.start.0);
            }
        }
        if matches!(self.said, Said::Weir(Refusal::Denied(_))) {
            received.audience.add_retry_hint(&mut fields);
        }
        self.response.body_mut().lines = lines;
        if is_http1 {
            self.finish_http1(received, report, is_last);
        }
    }

    /// Says what only HTTP/1 has: how names are spelt, and whether the connection ends.
    fn finish_http1(&mut self, received: &Received<'_>, report: &Report<'_>, is_last: bool) {
        let response = &mut self.response;
        if received.shared().config().proxy.header_case == HeaderCase::Title {
            let capitals = report.route().map(|route| route.capitals.clone());
            response.extensions_mut().insert(capitals.unwrap_or_default());
        }
        let switches = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        if is_last || (!switches && received.connection.worker().winds_down()) {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
    }
}

/// Turns an upstream's response into the client's.
fn pass_back(passed: Passed, received: &Received<'_>, mut in_flight: InFlight) -> Response<ResponseBody> {
    let Passed {
        answer: Answer { mut response, lease },
        switch,
        times,
    } = passed;
    let version = response.version();
    let mut lines = response.body_mut().take_lines();
    let chosen = switch
        .as_ref()
        .and_then(|_| response.headers_mut().remove(header::UPGRADE));
    let is_required =
        response.status() == StatusCode::UPGRADE_REQUIRED && received.version == Version::HTTP_11;
    let required = is_required.then(|| hop_by_hop::take_required_upgrade(response.headers_mut()));
    hop_by_hop::remove_hop_by_hop(response.headers_mut());
    if let Some(protocols) = required.flatten() {
        hop_by_hop::set_upgrade(response.headers_mut(), protocols);
    }
    // RFC 9110 §8.6: what never has content has no length either.
    if response.status() == StatusCode::NO_CONTENT {
        response.headers_mut().remove(header::CONTENT_LENGTH);
    }
    say_length_once(response.headers_mut());
    if received.version == Version::HTTP_2 {
        received.connection.prepare_for_hpack(response.headers_mut());
    }
    let mut response = match switch {
        None => response.map(|body| ResponseBody::upstream(body, lease, in_flight)),
        Some(protocols) => {
            let mut open = InFlight::tunnel(received.connection);
            open.slots = std::mem::take(&mut in_flight.slots);
            let tunnel = Tunnel {
                upstream: lease.into_tunnel(),
                _in_flight: open,
            };
            received.connection.become_tunnel(tunnel);
            hop_by_hop::set_upgrade(response.headers_mut(), chosen.unwrap_or(protocols));
            response.map(|_| ResponseBody::text(Bytes::new(), in_flight))
        }
    };
    *response.version_mut() = Version::HTTP_11;
    let mut fields = Fields::new(response.headers_mut(), lines.as_mut());
    if !received.connection.indexes_all_values() {
        fields.hide_unique();
    }
    fields.append(&header::VIA, &hop_by_hop::via(version));
    if let Some(id) = fields
        .get(&X_REQUEST_ID)
        .filter(|id| **id != received.request_id)
        .cloned()
    {
        fields.set_unique(&X_WEIR_UPSTREAM_REQUEST_ID, &id);
    }
    fields.set_number(&X_WEIR_PROXY_LATENCY, millis(times.asked - received.started));
    fields.set_count(&X_WEIR_UPSTREAM_LATENCY, millis(times.answered - times.asked));
    response.body_mut().lines = lines.unwrap_or_default();
    response
}

/// What an upstream may say several times (RFC 9112 §6.3) is an error to clients of HTTP/2.
fn say_length_once(headers: &mut HeaderMap) {
    let mut lengths = headers.get_all(header::CONTENT_LENGTH).iter();
    let Some(first) = lengths.next() else { return };
    let member = first.as_bytes().split(|&b| b == b',').next().unwrap_or_default();
    let is_once = lengths.next().is_none() && member.len() == first.len();
    if !is_once && let Ok(once) = HeaderValue::from_bytes(member.trim_ascii()) {
        headers.insert(header::CONTENT_LENGTH, once);
    }
}

/// `span` in whole milliseconds.
fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
