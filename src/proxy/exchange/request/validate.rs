//! Semantic checks of a request that apply to every HTTP version. Does no I/O.

use http::header::{self, HeaderMap, HeaderValue};
use http::uri::PathAndQuery;
use http::{Method, Request, Version};
use hyper::body::Body;
use weir_config::ProxyConfig;

use super::method::is_misspelled_head;
use crate::local_reply::Rejection;
use crate::protocol::headers::{expect, hop_by_hop};
use crate::protocol::http1::{Violation, authority_is_valid, target};

/// Validates `request`, and returns its host: the authority of its target if present, otherwise the `Host` header (RFC 9112
/// §3.2, §3.2.2). Returns `None` only for HTTP/1.0, where the host is optional.
///
/// # Errors
/// The rejection to send to the client.
pub(crate) fn validate_request<B: Body>(
    request: &Request<B>,
    config: &ProxyConfig,
) -> Result<Option<HeaderValue>, Rejection> {
    if matches!(*request.method(), Method::CONNECT | Method::TRACE) {
        return Err(Rejection::MethodNotAllowed);
    }
    if is_misspelled_head(request.method()) {
        return Err(Rejection::BadRequest("the method HEAD must be in uppercase"));
    }
    if has_too_many_headers(request.headers(), config.headers_max) {
        return Err(Rejection::TooManyHeaders);
    }
    // For HTTP/1, the parser has already checked the length of the whole request line.
    let target = request.uri().path_and_query();
    let target = target.map_or(0, |target| target.as_str().len());
    if target > config.request_line_bytes_max {
        return Err(Rejection::ProtocolViolation(Violation::TargetTooLong));
    }
    if request.version() == Version::HTTP_2 && header_list_size(request.headers()) > config.header_bytes_max {
        return Err(Rejection::ProtocolViolation(Violation::HeadTooLarge));
    }
    if !hop_by_hop::transfer_coding_is_known(request.headers()) {
        return Err(Rejection::UnsupportedTransferCoding);
    }
    check_request_target(request)?;
    check_expectation(request)?;
    let max = config.body_bytes_max.unwrap_or(u64::MAX);
    if request.body().size_hint().lower() > max {
        return Err(Rejection::ProtocolViolation(Violation::BodyTooLarge));
    }
    let is_websocket =
        || hop_by_hop::requested_upgrade(request).is_some_and(|wanted| hop_by_hop::is_websocket(&wanted));
    if !request.body().is_end_stream() && is_websocket() {
        return Err(Rejection::BadRequest("WebSocket handshake must not have a body"));
    }
    let host = requested_host(request)?;
    let is_last_hop = || request.method() == Method::OPTIONS && hop_by_hop::is_at_last_hop(request.headers());
    if request.uri().path() == "*" || is_last_hop() {
        return Err(Rejection::OptionsAsterisk);
    }
    Ok(host)
}

/// Returns whether an HTTP/2 request is malformed in a way that h2 accepts, so that its stream must be reset (RFC 9113 §8.1.1):
/// whitespace around a header value (§8.2.1), a `Host` that differs from the authority (§8.3.1), or a `Content-Length` that is
/// not a single number (RFC 9110 §8.6).
pub(crate) fn is_malformed<B>(request: &Request<B>) -> bool {
    if request.version() != Version::HTTP_2 {
        return false;
    }
    let is_space = |b: Option<&u8>| matches!(b, Some(b' ' | b'\t'));
    let is_padded = |value: &HeaderValue| {
        let bytes = value.as_bytes();
        is_space(bytes.first()) || is_space(bytes.last())
    };
    let host = request.headers().get(header::HOST);
    let differs = match (host, request.uri().authority()) {
        (Some(host), Some(authority)) => !host
            .as_bytes()
            .eq_ignore_ascii_case(authority.as_str().as_bytes()),
        _ => false,
    };
    let mut lengths = request.headers().get_all(header::CONTENT_LENGTH).iter();
    let is_number =
        |value: &HeaderValue| !value.is_empty() && value.as_bytes().iter().all(u8::is_ascii_digit);
    let has_length = lengths.next().is_none_or(is_number) && lengths.next().is_none();
    differs || !has_length || request.headers().values().any(is_padded)
}

/// Returns whether there are more than `max` headers. All `Cookie` headers count as one, because browsers send one per cookie
/// over HTTP/2 (RFC 9113 §8.2.3).
fn has_too_many_headers(headers: &HeaderMap, max: usize) -> bool {
    let more_cookies = || headers.get_all(header::COOKIE).iter().skip(1).count();
    headers.len() > max && headers.len() - more_cookies() > max
}

/// Returns the header list size as defined by RFC 9113 §6.5.2. It excludes the request target, which has its own limit.
fn header_list_size(headers: &HeaderMap) -> usize {
    const HEADER_FIELD_OVERHEAD_BYTES: usize = 32;
    let sizes = headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len() + HEADER_FIELD_OVERHEAD_BYTES);
    sizes.sum()
}

/// Validates the target of an HTTP/2 request. For HTTP/1, the parser has already done so.
fn check_request_target<B>(request: &Request<B>) -> Result<(), Rejection> {
    if request.version() != Version::HTTP_2 {
        return Ok(());
    }
    let target = request.uri().path_and_query().map_or("", PathAndQuery::as_str);
    target::check_relative(request.method().as_str().as_bytes(), target.as_bytes())
        .map_err(Rejection::ProtocolViolation)
}

/// Rejects any `Expect` value other than `100-continue`. The header is ignored in HTTP/1.0 (RFC 9110 §10.1.1).
fn check_expectation<B>(request: &Request<B>) -> Result<(), Rejection> {
    if request.version() > Version::HTTP_10 && expect::has_unsupported_expect(request.headers()) {
        return Err(Rejection::ExpectationFailed);
    }
    Ok(())
}

fn requested_host<B>(request: &Request<B>) -> Result<Option<HeaderValue>, Rejection> {
    let field = single_host(request.headers())?;
    if field.is_none() && request.version() == Version::HTTP_11 {
        return Err(Rejection::BadRequest("missing Host header"));
    }
    let invalid = Rejection::ProtocolViolation(Violation::Authority);
    if field.is_some_and(|field| !authority_is_valid(field.as_bytes())) {
        return Err(invalid);
    }
    let Some(authority) = request.uri().authority() else {
        let is_optional = request.version() == Version::HTTP_10;
        return match field {
            None if !is_optional => Err(invalid),
            field => Ok(field.cloned()),
        };
    };
    let authority = authority.as_str().as_bytes();
    if !authority_is_valid(authority) {
        return Err(invalid);
    }
    HeaderValue::from_bytes(authority).map(Some).map_err(|_| invalid)
}

fn single_host(headers: &HeaderMap) -> Result<Option<&HeaderValue>, Rejection> {
    let mut fields = headers.get_all(header::HOST).iter();
    let first = fields.next();
    if fields.next().is_some() {
        return Err(Rejection::BadRequest("multiple Host headers"));
    }
    Ok(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_over_http2_are_one_number() {
        for (lengths, expected) in [
            (&[][..], false),
            (&["0"], false),
            (&["12"], false),
            (&["5", "5"], true),
            (&["5, 5"], true),
            (&[""], true),
            (&["+5"], true),
        ] {
            let mut request = Request::new(());
            *request.version_mut() = Version::HTTP_2;
            for length in lengths {
                let length = HeaderValue::from_static(length);
                request.headers_mut().append(header::CONTENT_LENGTH, length);
            }
            assert_eq!(is_malformed(&request), expected, "{lengths:?}");
        }
    }
}
