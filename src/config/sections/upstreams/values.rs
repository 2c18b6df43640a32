//! Parses the values of upstream settings.

use http::StatusCode;

use crate::diagnostics::error::{did_you_mean, did_you_mean_or};
use crate::model::upstreams::load_balancing::{Balance, InvalidBalance};
use crate::model::upstreams::upstream::{StatusRange, UpstreamProtocol};
use crate::sections::syntax::is_host_name;
use crate::text::scalars::{BadValue, fail, invalid, sanitize_for_message};

pub(crate) const PROTOCOLS: [(&str, UpstreamProtocol); 3] = [
    ("http1", UpstreamProtocol::Http1),
    ("h2", UpstreamProtocol::Http2),
    ("auto", UpstreamProtocol::Auto),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryCause {
    Reset,
    Timeout,
    Status(StatusCode),
}

pub(crate) fn parse_retry_cause(text: &str) -> Result<RetryCause, BadValue> {
    match (text, text.parse().map(StatusCode::from_u16)) {
        ("reset", _) => Ok(RetryCause::Reset),
        ("timeout", _) => Ok(RetryCause::Timeout),
        (_, Ok(Ok(status))) if (400..600).contains(&status.as_u16()) => Ok(RetryCause::Status(status)),
        _ => {
            let remedy = "use `reset`, `timeout`, or a status from 400 to 599";
            invalid("retry condition", text, remedy)
        }
    }
}

/// Parses an absolute URI, or a hostname whose first label may be `*`.
pub(crate) fn parse_subject_alt_name(text: &str) -> Result<String, BadValue> {
    let is_uri = text.find("://").is_some_and(|at| at > 0) && text.bytes().all(|b| b.is_ascii_graphic());
    if is_uri || is_host_name(text.strip_prefix("*.").unwrap_or(text)) {
        return Ok(text.to_owned());
    }
    let remedy = "use a hostname, or a URI such as `spiffe://example.com/app`";
    invalid("subject alternative name", text, remedy)
}

/// Parses an HTTP status that can count as an upstream failure: 429 or 5xx.
pub(crate) fn parse_failure_status(text: &str) -> Result<StatusCode, BadValue> {
    let status = text.parse::<u16>().ok();
    let status = status.filter(|status| *status == 429 || (500..600).contains(status));
    let status = status.and_then(|status| StatusCode::from_u16(status).ok());
    status.map_or_else(|| invalid("failure status", text, "use 429 or 500 to 599"), Ok)
}

pub(crate) fn parse_status_range(text: &str) -> Result<StatusRange, BadValue> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let status = |text: &str| text.trim().parse::<u16>().ok().filter(|s| (200..600).contains(s));
    let remedy = "use a status from 200 to 599, or a range such as `200-299`";
    match (status(first), status(last)) {
        (Some(first), Some(last)) if first <= last => Ok(StatusRange { first, last }),
        _ => invalid("status range", text, remedy),
    }
}

pub(crate) fn parse_protocol(text: &str) -> Result<UpstreamProtocol, BadValue> {
    if let Some((_, protocol)) = PROTOCOLS.iter().find(|(name, _)| *name == text) {
        return Ok(*protocol);
    }
    let shown = sanitize_for_message(text);
    let problem = format!("invalid protocol `{shown}`: expected `http1`, `h2` or `auto`");
    let remedy = did_you_mean(text, PROTOCOLS.iter().map(|(name, _)| *name));
    fail(problem, remedy)
}

pub(crate) fn parse_balancing_algorithm(text: &str) -> Result<Balance, BadValue> {
    text.parse().or_else(|InvalidBalance| {
        let shown = sanitize_for_message(text);
        let problem = format!("invalid load balancing algorithm `{shown}`");
        let words = ["round_robin", "least_request", "hash:ip"];
        let fallback = "use `round_robin`, `least_request`, or `hash:` followed by `ip`, `path`, `consumer`, \
                 `header:NAME`, `cookie:NAME` or `query:NAME`";
        fail(problem, did_you_mean_or(text, &words, fallback))
    })
}

/// Returns the gateway error statuses: 502, 503 and 504.
pub(crate) fn gateway_error_statuses() -> Vec<StatusCode> {
    vec![
        StatusCode::BAD_GATEWAY,
        StatusCode::SERVICE_UNAVAILABLE,
        StatusCode::GATEWAY_TIMEOUT,
    ]
}
