//! The reasons for which Weir rejects a request, each with its status, message and metric label.

use std::sync::Arc;

use http::StatusCode;
use http::header::HeaderValue;
use weir_config::DenyReason;
use weir_core::DenialResponse;

use crate::protocol::http1::Violation;
use crate::telemetry::metrics::RefusalReason;
use crate::upstream::UpstreamError;

/// The reason why Weir responds to a request itself instead of returning an upstream's response.
#[derive(Debug)]
pub(crate) enum Rejection {
    /// The request is malformed. Holds the error message.
    BadRequest(&'static str),
    /// No route matches the request. The message is the same as Kong's.
    NoRoute,
    /// The TLS connection was opened for another listener of the Gateway than the one that serves the host.
    Misdirected,
    /// The method is one that a gateway does not support: CONNECT or TRACE.
    MethodNotAllowed,
    /// The request has no valid credential. The messages are the same as Kong's.
    Unauthenticated {
        /// Whether a credential was sent, although it matches no consumer.
        has_credential: bool,
        /// The `WWW-Authenticate` values for the accepted credential types.
        challenges: Vec<HeaderValue>,
    },
    /// The client is not allowed to call the route. Holds the error message, in Kong's wording.
    Forbidden(&'static str),
    /// The external authentication service has answered with 402.
    PaymentRequired,
    /// The token cannot be verified, because its issuer's signing keys have not been fetched yet.
    JwksUnavailable,
    /// The node is near its memory budget.
    Overloaded,
    /// Authentication could not be performed. Holds the error message.
    AuthUnavailable(&'static str),
    /// A rate limit rule rejects the request regardless of the remaining quota.
    DeniedByRule(DenyReason),
    /// A rate limit is exceeded. Holds the rule's custom response, or Kong's default.
    RateLimited(Arc<DenialResponse>),
    /// The request has more headers than allowed.
    TooManyHeaders,
    /// The request is `OPTIONS *`, which asks for the server's capabilities (RFC 9110 §9.3.7).
    OptionsAsterisk,
    /// The request violates HTTP/1, or exceeds a protocol limit.
    ProtocolViolation(Violation),
    /// The `Expect` header has a value other than `100-continue`.
    ExpectationFailed,
    /// The request body has a transfer coding that Weir cannot forward.
    UnsupportedTransferCoding,
    /// The route's `ip_restriction` does not allow the client's address.
    IpRestricted {
        status: StatusCode,
        default_message: Box<str>,
    },
    /// A route with `llm` or `read_body` rejects the request's body or model, with this status and message.
    InvalidBody(StatusCode, Box<str>),
    /// The route has no upstream for the request, and responds with this status.
    NoUpstream(StatusCode),
    /// Forwarding the request to the upstream failed.
    Upstream(UpstreamError),
}

impl Rejection {
    /// Returns the HTTP status, which is the same for every response format.
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::BadRequest(_) | Self::Upstream(UpstreamError::ClientGone) => StatusCode::BAD_REQUEST,
            Self::PaymentRequired => StatusCode::PAYMENT_REQUIRED,
            Self::NoRoute => StatusCode::NOT_FOUND,
            Self::Misdirected => StatusCode::MISDIRECTED_REQUEST,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::Unauthenticated { .. } => StatusCode::UNAUTHORIZED,
            Self::DeniedByRule(_) | Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::JwksUnavailable | Self::Overloaded | Self::AuthUnavailable(_) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Self::RateLimited(response) => response.status,
            Self::TooManyHeaders => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::OptionsAsterisk => StatusCode::OK,
            Self::ProtocolViolation(violation) => violation.status(),
            Self::ExpectationFailed => StatusCode::EXPECTATION_FAILED,
            Self::UnsupportedTransferCoding => StatusCode::NOT_IMPLEMENTED,
            Self::IpRestricted { status, .. } | Self::InvalidBody(status, _) | Self::NoUpstream(status) => {
                *status
            }
            Self::Upstream(error) => upstream_status(error),
        }
    }

    /// Returns the metric label, or `None` if the response is not counted as a rejection.
    pub(crate) fn reason(&self) -> Option<RefusalReason> {
        Some(match self {
            Self::InvalidBody(StatusCode::FORBIDDEN, _) => RefusalReason::Barred,
            Self::InvalidBody(StatusCode::PAYLOAD_TOO_LARGE, _) => RefusalReason::TooLarge,
            Self::BadRequest(_)
            | Self::InvalidBody(..)
            | Self::ExpectationFailed
            | Self::UnsupportedTransferCoding => RefusalReason::Malformed,
            Self::NoRoute | Self::Misdirected => RefusalReason::NoRoute,
            Self::IpRestricted { .. } => RefusalReason::Address,
            Self::MethodNotAllowed => RefusalReason::Method,
            Self::Unauthenticated { .. } => RefusalReason::Unauthenticated,
            Self::DeniedByRule(_) | Self::Forbidden(_) | Self::PaymentRequired => RefusalReason::Barred,
            Self::JwksUnavailable | Self::AuthUnavailable(_) | Self::NoUpstream(_) => RefusalReason::Upstream,
            Self::RateLimited(_) => RefusalReason::RateLimit,
            Self::TooManyHeaders => RefusalReason::TooLarge,
            // Overload has its own counter.
            Self::OptionsAsterisk | Self::Overloaded => return None,
            Self::ProtocolViolation(violation) => violation_reason(*violation),
            Self::Upstream(UpstreamError::ClientStalled) => RefusalReason::TooSlow,
            Self::Upstream(UpstreamError::ClientGone) => RefusalReason::ClientGone,
            Self::Upstream(UpstreamError::BodyTooLarge) => RefusalReason::TooLarge,
            Self::Upstream(_) => RefusalReason::Upstream,
        })
    }

    /// Returns the party at fault: `client` or `upstream`. Returns `None` if the rejection only enforces an operator's policy.
    /// The error body then names no party, and is the same as Kong's.
    pub(super) fn party_at_fault(&self) -> Option<&'static str> {
        match self.reason()? {
            RefusalReason::RateLimit | RefusalReason::Address | RefusalReason::Barred => None,
            RefusalReason::Upstream => Some("upstream"),
            _ => Some("client"),
        }
    }

    /// Returns the message for the client: the custom one if there is one, or else the default.
    pub(crate) fn client_message(&self) -> &str {
        match self {
            Self::IpRestricted { default_message, .. } => default_message,
            Self::InvalidBody(_, message) => message,
            Self::RateLimited(response) => &response.message,
            _ => self.default_message(),
        }
    }

    /// Returns the built-in error message.
    pub(crate) fn default_message(&self) -> &'static str {
        match self {
            Self::BadRequest(message) | Self::Forbidden(message) | Self::AuthUnavailable(message) => message,
            Self::NoRoute => "no Route matched with those values",
            Self::Misdirected => "the host does not match the TLS server name; use a new connection",
            Self::MethodNotAllowed => "method not allowed",
            Self::Unauthenticated { has_credential, .. } if *has_credential => "Unauthorized",
            Self::Unauthenticated { .. } => "No API key found in request",
            Self::PaymentRequired => "Payment required",
            Self::Overloaded => "the gateway is overloaded",
            Self::JwksUnavailable => "the token issuer's signing keys are not available yet",
            Self::DeniedByRule(DenyReason::Denylist) => "Access denied",
            Self::DeniedByRule(DenyReason::MissingKey) => {
                "the request is missing a value required for rate limiting"
            }
            Self::RateLimited(_) => "API rate limit exceeded",
            Self::TooManyHeaders => "too many request headers",
            Self::OptionsAsterisk => "see the Allow header for supported methods",
            Self::ProtocolViolation(violation) => violation.message(),
            Self::ExpectationFailed => "unsupported Expect header: only 100-continue is supported",
            Self::UnsupportedTransferCoding => "unsupported Transfer-Encoding: only chunked is supported",
            Self::IpRestricted { .. } => "client IP address not allowed",
            Self::InvalidBody(..) => "invalid request body",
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
        UpstreamError::NameUnresolved(_)
        | UpstreamError::NoConnectionCapacity
        | UpstreamError::LocalResourcesExhausted(_) => StatusCode::SERVICE_UNAVAILABLE,
        UpstreamError::Connect(_)
        | UpstreamError::TlsHandshake(_)
        | UpstreamError::ConnectionBroken(_)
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
        UpstreamError::NameUnresolved(_) => "failed to resolve the upstream address",
        UpstreamError::Connect(_) | UpstreamError::TlsHandshake(_) => "failed to connect to the upstream",
        UpstreamError::ConnectTimeout => "upstream connect timeout",
        UpstreamError::LocalResourcesExhausted(_) => {
            "the gateway has insufficient resources to open an upstream connection"
        }
        UpstreamError::NoConnectionCapacity => "upstream connection limit reached",
        UpstreamError::TotalTimeout => "total request timeout exceeded",
        UpstreamError::ResponseTimeout => "upstream response timeout",
        UpstreamError::ConnectionBroken(_) => "upstream closed the connection without a valid response",
        UpstreamError::InvalidResponse => "invalid upstream response",
        UpstreamError::ClientStalled => "timed out waiting for the request body",
        UpstreamError::ClientGone => "client aborted the request",
        UpstreamError::BodyTooLarge => Violation::BodyTooLarge.message(),
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, header};

    use super::*;
    use crate::local_reply::render::{BodyFormat, accepted_format, render_error_body};

    #[test]
    fn the_first_format_that_the_client_accepts_is_used() {
        let format = |accept: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::ACCEPT, accept.parse().unwrap());
            accepted_format(&headers)
        };
        assert_eq!(accepted_format(&HeaderMap::new()), BodyFormat::Json);
        assert_eq!(
            format("text/html,application/xhtml+xml,*/*;q=0.8"),
            BodyFormat::Html
        );
        assert_eq!(format("image/png, text/plain; q=0.5"), BodyFormat::Plain);
        assert_eq!(format("application/xml"), BodyFormat::Xml);
        assert_eq!(format("text/html;q=0, text/html; q=0.0, */*"), BodyFormat::Json);
        assert_eq!(format("image/png"), BodyFormat::Json);
    }

    #[test]
    fn a_request_id_cannot_break_out_of_the_body() {
        let id = HeaderValue::from_static("\"},\\<b>&");
        let (_, json) = render_error_body(BodyFormat::Json, "a \"quoted\\\" word", None, &id);
        let parsed: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(parsed["request_id"], "\"},\\<b>&");
        assert_eq!(parsed["message"], "a \"quoted\\\" word");
        for (format, fault) in [
            (BodyFormat::Html, "Fault: client"),
            (BodyFormat::Xml, "<fault>client</fault>"),
        ] {
            let (_, text) = render_error_body(format, "m", Some("client"), &id);
            assert!(text.contains("&lt;b>&amp;") && text.contains(fault), "{text}");
        }
    }
}
