//! Parses the values of upstream settings.

use http::StatusCode;

use crate::diagnostics::error::did_you_mean;
use crate::model::upstreams::load_balancing::{Balance, InvalidBalance};
use crate::model::upstreams::upstream::{StatusRange, UpstreamProtocol};
use crate::text::scalars::{BadValue, fail, invalid, sanitize_for_message};

pub(crate) const PROTOCOLS: [(&str, UpstreamProtocol); 3] = [
    ("http1", UpstreamProtocol::Http1),
    ("h2", UpstreamProtocol::Http2),
    ("auto", UpstreamProtocol::Auto),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryCause {
    Reset,
    Status(StatusCode),
}

pub(crate) fn parse_retry_cause(text: &str) -> Result<RetryCause, BadValue> {
    if text == "reset" {
        return Ok(RetryCause::Reset);
    }
    match parse_failure_status(text) {
        Ok(status) => Ok(RetryCause::Status(status)),
        Err(_) => invalid(
            "retry condition",
            text,
            "use `reset`, 429, or a status from 500 to 599",
        ),
    }
}

/// Parses an HTTP status that can count as an upstream failure: 429 or 5xx.
pub(crate) fn parse_failure_status(text: &str) -> Result<StatusCode, BadValue> {
    let status = text.parse::<u16>().ok();
    let status = status.filter(|status| *status == 429 || (500..600).contains(status));
    let status = status.and_then(|status| StatusCode::from_u16(status).ok());
    status.map_or_else(
        || {
            let problem = format!("invalid failure status `{}`", sanitize_for_message(text));
            fail(problem, "use 429 or 500 to 599")
        },
        Ok,
    )
}

pub(crate) fn parse_status_range(text: &str) -> Result<StatusRange, BadValue> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let status = |text: &str| text.trim().parse::<u16>().ok().filter(|s| (200..600).contains(s));
    match (status(first), status(last)) {
        (Some(first), Some(last)) if first <= last => Ok(StatusRange { first, last }),
        _ => invalid(
            "status range",
            text,
            "use a status from 200 to 599, or a range such as `200-299`",
        ),
    }
}

pub(crate) fn parse_protocol(text: &str) -> Result<UpstreamProtocol, BadValue> {
    let known = PROTOCOLS.iter().find(|(name, _)| *name == text);
    known.map_or_else(
        || {
            let shown = sanitize_for_message(text);
            let problem = format!("invalid protocol `{shown}`: expected `http1`, `h2` or `auto`");
            let remedy = did_you_mean(text, PROTOCOLS.iter().map(|(name, _)| *name));
            fail(problem, remedy)
        },
        |(_, protocol)| Ok(*protocol),
    )
}

pub(crate) fn parse_balancing_algorithm(text: &str) -> Result<Balance, BadValue> {
    text.parse().or_else(|InvalidBalance| {
        let shown = sanitize_for_message(text);
        let problem = format!("invalid load balancing algorithm `{shown}`");
        let words = ["round_robin", "least_request", "hash:ip"];
        let remedy = match did_you_mean(text, words) {
            near if near.is_empty() => {
                "use `round_robin`, `least_request`, or `hash:` followed by `ip`, `path`, `consumer`, \
                 `header:NAME`, `cookie:NAME` or `query:NAME`"
                    .to_owned()
            }
            near => near,
        };
        fail(problem, remedy)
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
