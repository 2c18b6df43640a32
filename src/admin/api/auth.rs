//! Authenticates requests below `/v1/` by the admin token. Without a token, it rejects cross-origin and DNS rebinding requests.

use http::StatusCode;
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use sha2::{Digest as _, Sha256};
use weir_node::http::cross_site;

use super::response::{AdminResponse, error_response, unauthorized};

/// A digest that is compared instead of the token. A caller cannot choose the digest of a guess, so the duration of a
/// comparison reveals neither the token nor its length.
#[derive(PartialEq, Eq)]
pub(super) struct TokenDigest([u8; 32]);

impl TokenDigest {
    pub(super) fn new(token: &[u8]) -> Self {
        Self(Sha256::digest(token).into())
    }
}

/// Returns whether a browser sent the request on behalf of a page from another origin.
fn is_cross_origin(headers: &HeaderMap) -> bool {
    cross_site::is_cross_origin(headers)
        && !cross_site::is_link_navigation(headers)
        && !cross_site::is_same_origin(headers)
}

fn has_valid_token(headers: &HeaderMap, token: &TokenDigest) -> bool {
    let credentials = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
    let bearer = credentials.and_then(|value| value.split_at_checked("Bearer ".len()));
    bearer.is_some_and(|(scheme, given)| {
        // RFC 9110 section 11.1: the scheme is case-insensitive.
        scheme.eq_ignore_ascii_case(b"Bearer ") && TokenDigest::new(given) == *token
    })
}

/// Returns the error response for a request that may not access `/v1/`, or `None` if it may.
pub(super) fn check_access(token: Option<&TokenDigest>, headers: &HeaderMap) -> Option<AdminResponse> {
    match token {
        Some(token) => (!has_valid_token(headers, token)).then(unauthorized),
        None if is_cross_origin(headers) => Some(error_response(
            StatusCode::FORBIDDEN,
            "cross-origin browser requests require an admin token: set `admin.token`, or use the `weir` CLI or curl",
        )),
        // Without a token, the admin API listens only on loopback.
        None => (!cross_site::has_loopback_host(headers)).then(|| {
            let message = "invalid Host header: use an IP address or `localhost`, or set `admin.token`";
            error_response(StatusCode::MISDIRECTED_REQUEST, message)
        }),
    }
}
