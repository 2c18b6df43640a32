//! The reasons for which Weir rejects a request, each with its status, message and metric label.

use std::sync::Arc;

use http::StatusCode;
use http::header::HeaderValue;
use weir_config::DenyReason;
use weir_core::DenialResponse;

use crate::protocol::http1::Violation;
use crate::telemetry::metrics::RefusalReason;
use crate::upstream::UpstreamError;

/// Why Weir answers a request itself.
#[derive(Debug)]
pub(crate) enum Rejection {
    /// The request is malformed, in the words given.
    BadRequest(&'static str),
    /// No route takes it. The words are Kong's.
    NoRoute,
    /// A method that a gateway has no use for: CONNECT, TRACE.
    MethodNotAllowed,
    /// It does not prove whom it is from. The words are Kong's.
    Unauthenticated {
        /// It has a credential, but nobody's.
        has_credential: bool,
        /// How it could prove it.
        challenges: Vec<HeaderValue>,
    },
    /// Whom it is from may not call the route, in the words given: Kong's.
    Forbidden(&'static str),
    /// Nobody can tell whom its token is from: its issuer has not shown its keys yet.
    JwksUnavailable,
    /// The node is near its memory budget.
    Overloaded,
    /// Authentication could not be carried out, as described.
    AuthService(&'static str),
    /// The limits refuse it, whatever is left of them.
    AccessDenied(DenyReason),
    /// A limit is used up. The words are its rule's, or Kong's.
    RateLimited(Arc<DenialResponse>),
    /// It has more header fields than allowed.
    TooManyHeaders,
    /// It asks what the server can do in general (RFC 9110 §9.3.7).
    ServerOptions,
    /// It breaks a rule of HTTP/1, or exceeds a limit.
    Protocol(Violation),
    /// It expects something else than `100-continue`.
    ExpectationFailed,
    /// Its body has a transfer coding that Weir cannot pass on.
    UnsupportedCoding,
    /// Its route is not for where it comes from.
    IpRestricted { status: StatusCode, default_message: Box<str> },
    /// A route with `llm` rejects its body or its model, with this status and message.
    Llm(StatusCode, Box<str>),
    /// Its route leads to no upstream, and answers with this status.
    NoUpstream(StatusCode),
    /// The upstream did not answer.
    Upstream(UpstreamError),
}

impl Rejection {
    /// What it is in HTTP, whichever form it is told in.
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::BadRequest(_) | Self::Upstream(UpstreamError::ClientGone) => StatusCode::BAD_REQUEST,
            Self::NoRoute => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::Unauthenticated { .. } => StatusCode::UNAUTHORIZED,
            Self::AccessDenied(_) | Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::JwksUnavailable | Self::Overloaded | Self::AuthService(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::RateLimited(response) => response.status,
            Self::TooManyHeaders => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::ServerOptions => StatusCode::OK,
            Self::Protocol(violation) => violation.status(),
            Self::ExpectationFailed => StatusCode::EXPECTATION_FAILED,
            Self::UnsupportedCoding => StatusCode::NOT_IMPLEMENTED,
            Self::IpRestricted { status, .. } | Self::Llm(status, _) | Self::NoUpstream(status) => *status,
            Self::Upstream(error) => upstream_status(error),
        }
    }

    /// Its kind in metrics; `None` for what refuses nothing.
    pub(crate) fn reason(&self) -> Option<RefusalReason> {
        Some(match self {
            Self::Llm(StatusCode::FORBIDDEN, _) => RefusalReason::Barred,
            Self::Llm(StatusCode::PAYLOAD_TOO_LARGE, _) => RefusalReason::TooLarge,
            Self::BadRequest(_) | Self::Llm(..) | Self::ExpectationFailed | Self::UnsupportedCoding => {
                RefusalReason::Malformed
            }
            Self::NoRoute => RefusalReason::NoRoute,
            Self::IpRestricted { .. } => RefusalReason::Address,
            Self::MethodNotAllowed => RefusalReason::Method,
            Self::Unauthenticated { .. } => RefusalReason::Unauthenticated,
            Self::AccessDenied(_) | Self::Forbidden(_) => RefusalReason::Barred,
            Self::JwksUnavailable | Self::AuthService(_) | Self::NoUpstream(_) => RefusalReason::Upstream,
            Self::RateLimited(_) => RefusalReason::RateLimit,
            Self::TooManyHeaders => RefusalReason::TooLarge,
            // Overload has its own counter.
            Self::ServerOptions | Self::Overloaded => return None,
            Self::Protocol(violation) => violation_reason(*violation),
            Self::Upstream(UpstreamError::ClientStalled) => RefusalReason::TooSlow,
            Self::Upstream(UpstreamError::ClientGone) => RefusalReason::ClientGone,
            Self::Upstream(UpstreamError::BodyTooLarge) => RefusalReason::TooLarge,
            Self::Upstream(_) => RefusalReason::Upstream,
        })
    }

    /// Who can mend it, `client` or `upstream`. Where a rule of the operator is only kept, nobody is at fault, and the body
    /// is Kong's.
    pub(super) fn fault(&self) -> Option<&'static str> {
        match self.reason()? {
            RefusalReason::RateLimit | RefusalReason::Address | RefusalReason::Barred => None,
            RefusalReason::Upstream => Some("upstream"),
            _ => Some("client"),
        }
    }

    /// What is wrong, in the words that the client gets.
    pub(crate) fn client_message(&self) -> &str {
        match self {
            Self::IpRestricted { default_message: message, .. } | Self::Llm(_, message) => message,
            Self::RateLimited(response) => &response.message,
            _ => self.default_message(),
        }
    }

    /// What is wrong, in words of Weir's own.
    pub(crate) fn default_message(&self) -> &'static str {
        match self {
            Self::BadRequest(message) | Self::Forbidden(message) | Self::AuthService(message) => message,
            Self::NoRoute => "no Route matched with those values",
            Self::MethodNotAllowed => "method not allowed",
            Self::Unauthenticated { has_credential, .. } if *has_credential => "Unauthorized",
            Self::Unauthenticated { .. } => "No API key found in request",
            Self::Overloaded => "the gateway is overloaded",
            Self::JwksUnavailable => "the token issuer's signing keys are not available yet",
            Self::AccessDenied(DenyReason::Denylist) => "Access denied",
            Self::AccessDenied(DenyReason::MissingKey) => "the request is missing a value required for rate limiting",
            Self::RateLimited(_) => "API rate limit exceeded",
            Self::TooManyHeaders => "too many request headers",
            Self::ServerOptions => "see the Allow header for supported methods",
            Self::Protocol(violation) => violation.message(),
            Self::ExpectationFailed => "unsupported Expect header: only 100-continue is supported",
            Self::UnsupportedCoding => "unsupported Transfer-Encoding: only chunked is supported",
            Self::IpRestricted { .. } => "client IP address not allowed",
            Self::Llm(..) => "invalid LLM request",
            Self::NoUpstream(_) => "no upstream available for this route",
            Self::Upstream(error) => upstream_message(error),
        }
    }
}

fn violation_reason(violation: Violation) -> RefusalReason {
    match violation {
        Violation::Connect => RefusalReason::Method,
        Violation::BodyTooSlow => RefusalReason::TooSlow,
        Violation::BodyTooLarge
        | Violation::TargetTooLong
        | Violation::TooManyFields
        | Violation::HeadTooLarge => RefusalReason::TooLarge,
        _ => RefusalReason::Malformed,
    }
}

fn upstream_status(error: &UpstreamError) -> StatusCode {
    match error {
        UpstreamError::Unresolved(_) | UpstreamError::Overloaded | UpstreamError::ResourcesExhausted(_) => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        UpstreamError::Connect(_)
        | UpstreamError::TlsHandshake(_)
        | UpstreamError::Broken(_)
        | UpstreamError::InvalidResponse => StatusCode::BAD_GATEWAY,
        UpstreamError::ConnectTimeout | UpstreamError::ResponseTimeout | UpstreamError::TotalTimeout => {
            StatusCode::GATEWAY_TIMEOUT
        }
        UpstreamError::ClientStalled => StatusCode::REQUEST_TIMEOUT,
        UpstreamError::ClientGone => StatusCode::BAD_REQUEST,
        UpstreamError::BodyTooLarge => Violation::BodyTooLarge.status(),
    }
}

fn upstream_message(error: &UpstreamError) -> &'static str {
    match error {
        UpstreamError::Unresolved(_) => "failed to resolve the upstream address",
        UpstreamError::Connect(_) | UpstreamError::TlsHandshake(_) => "failed to connect to the upstream",
        UpstreamError::ConnectTimeout => "upstream connect timeout",
        UpstreamError::ResourcesExhausted(_) => {
            "the gateway has insufficient resources to open an upstream connection"
        }
        UpstreamError::Overloaded => "upstream connection limit reached",
        UpstreamError::TotalTimeout => "total request timeout exceeded",
        UpstreamError::ResponseTimeout => "upstream response timeout",
        UpstreamError::Broken(_) => "upstream closed the connection without a valid response",
        UpstreamError::InvalidResponse => "invalid upstream response",
        UpstreamError::ClientStalled => "timed out waiting for the request body",
        UpstreamError::ClientGone => "client aborted the request",
        UpstreamError::BodyTooLarge => Violation::BodyTooLarge.message(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_that_the_client_accepts_is_used() {
        let format = |accept: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::ACCEPT, accept.parse().unwrap());
            accepted_format(&headers)
        };
        assert_eq!(accepted_format(&HeaderMap::new()), Format::Json);
        assert_eq!(format("text/html,application/xhtml+xml,*/*;q=0.8"), Format::Html);
        assert_eq!(format("image/png, text/plain; q=0.5"), Format::Plain);
        assert_eq!(format("application/xml"), Format::Xml);
        assert_eq!(format("text/html;q=0, text/html; q=0.0, */*"), Format::Json);
        assert_eq!(format("image/png"), Format::Json);
    }

    #[test]
    fn a_request_id_cannot_break_out_of_the_body() {
        let id = HeaderValue::from_static("\"},\\<b>&");
        let (_, json) = render(Format::Json, "a \"quoted\\\" word", None, &id);
        let parsed: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(parsed["request_id"], "\"},\\<b>&");
        assert_eq!(parsed["message"], "a \"quoted\\\" word");
        for (format, fault) in [
            (Format::Html, "Fault: client"),
            (Format::Xml, "<fault>client</fault>"),
        ] {
            let (_, text) = render(format, "m", Some("client"), &id);
            assert!(text.contains("&lt;b>&amp;") && text.contains(fault), "{text}");
        }
    }
}
