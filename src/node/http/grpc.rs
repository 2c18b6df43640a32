//! Error responses for gRPC clients, with a gRPC status in a response that has only trailers.
//!
//! According to gRPC over HTTP/2, "Responses", a server rejects a call with status 200 and `Trailers-Only`: one header block
//! with `grpc-status` and `grpc-message`. HTTP error statuses are for proxies that do not support gRPC.

use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::{Response, StatusCode};

const MEDIA_TYPE: &str = "application/grpc";
const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

/// The gRPC status codes, named as in the specification.
const UNKNOWN: u16 = 2;
const DEADLINE_EXCEEDED: u16 = 4;
const PERMISSION_DENIED: u16 = 7;
const RESOURCE_EXHAUSTED: u16 = 8;
const UNIMPLEMENTED: u16 = 12;
const INTERNAL: u16 = 13;
const UNAVAILABLE: u16 = 14;
const UNAUTHENTICATED: u16 = 16;

/// Returns whether the content type is `application/grpc`, optionally with parameters or a suffix such as `+proto`. gRPC-Web
/// (`application/grpc-web`) is a different protocol.
pub fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    let content_type = content_type.map(HeaderValue::as_bytes).unwrap_or_default();
    let Some((start, rest)) = content_type.split_at_checked(MEDIA_TYPE.len()) else {
        return false;
    };
    start.eq_ignore_ascii_case(MEDIA_TYPE.as_bytes())
        && matches!(rest.first(), None | Some(b'+' | b';' | b' ' | b'\t'))
}

/// Turns `response` into a gRPC error with `message` and the code that corresponds to the HTTP `status`.
pub fn set_error<B>(response: &mut Response<B>, status: StatusCode, message: &str) {
    *response.status_mut() = StatusCode::OK;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    headers.insert(GRPC_STATUS, HeaderValue::from(grpc_code(status)));
    let message = HeaderValue::from_str(&percent_encode(message)).expect("what is encoded is visible ASCII");
    headers.insert(GRPC_MESSAGE, message);
}

/// Returns the gRPC code for `status`, following "HTTP to gRPC Status Code Mapping" with three exceptions:
///
/// - An exhausted limit is `RESOURCE_EXHAUSTED`, because clients would retry `UNAVAILABLE` immediately.
/// - An oversized message is `RESOURCE_EXHAUSTED`, as in gRPC servers.
/// - A timeout is `DEADLINE_EXCEEDED`.
fn grpc_code(status: StatusCode) -> u16 {
    match status.as_u16() {
        400 => INTERNAL,
        401 => UNAUTHENTICATED,
        403 => PERMISSION_DENIED,
        404 | 405 | 501 => UNIMPLEMENTED,
        408 | 504 => DEADLINE_EXCEEDED,
        413 | 429 | 431 => RESOURCE_EXHAUSTED,
        502 | 503 => UNAVAILABLE,
        _ => UNKNOWN,
    }
}

/// Percent-encodes `%` and all bytes of `message` other than visible ASCII and spaces ("Percent-Encoded" in the specification).
fn percent_encode(message: &str) -> String {
    let mut text = String::with_capacity(message.len());
    for byte in message.bytes() {
        match byte {
            b'%' | 0..=0x1f | 0x7f.. => text.push_str(&format!("%{byte:02X}")),
            _ => text.push(char::from(byte)),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_is_told_from_what_only_begins_like_it() {
        let is_grpc = |content_type: &'static str| {
            let value = HeaderValue::from_static(content_type);
            is_grpc(&HeaderMap::from_iter([(header::CONTENT_TYPE, value)]))
        };
        for grpc in [
            "application/grpc",
            "application/grpc+proto",
            "Application/gRPC; a=b",
        ] {
            assert!(is_grpc(grpc), "{grpc}");
        }
        for other in [
            "",
            "application/grp",
            "application/grpc-web",
            "application/grpcx",
            "text/plain",
        ] {
            assert!(!is_grpc(other), "{other}");
        }
        assert!(!super::is_grpc(&HeaderMap::new()));
    }

    #[test]
    fn a_message_is_encoded_byte_by_byte() {
        assert_eq!(
            percent_encode("a b~ 100% \u{e9}\r\n\u{7f}"),
            "a b~ 100%25 %C3%A9%0D%0A%7F"
        );
    }
}
