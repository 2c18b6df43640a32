//! Forward auth: a trusted proxy asks whether one of its requests may pass. Does no I/O.
//!
//! The subrequest becomes the original request, and takes the ordinary steps until it is admitted. The proxy lets a request pass
//! on any 2xx response, so no step may send one for a request that it has not checked.

use http::header::{ACCESS_CONTROL_REQUEST_METHOD, HOST, MAX_FORWARDS};
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue, Method, Request};

use crate::local_reply::Rejection;
use crate::protocol::headers::forwarded::ClientPeer;
use crate::protocol::http1::{Violation, target};

/// Replaces the method, target and host of `request` with those in its forwarded headers.
///
/// # Errors
/// `peer` is not trusted, or does not describe one valid request with a client in `client_ip_header`.
pub(crate) fn restore_original_request<B>(
    request: &mut Request<B>,
    peer: &ClientPeer,
    client_ip_header: &str,
) -> Result<(), Rejection> {
    if !peer.is_trusted {
        let message = "forward auth is only available to `proxy.trusted_proxies`";
        return Err(Rejection::Forbidden(message));
    }
    let headers = request.headers();
    let names = ["x-forwarded-method", "x-forwarded-host", "x-forwarded-uri"];
    let [Some(method), Some(host), Some(uri)] = names.map(|name| single_header(headers, name)) else {
        return Err(Rejection::BadRequest(
            "forward auth requires exactly one X-Forwarded-Method, X-Forwarded-Host and X-Forwarded-Uri header",
        ));
    };
    // Without this header, all clients would be counted under the proxy's address.
    if !headers.contains_key(client_ip_header) {
        return Err(Rejection::BadRequest(
            "forward auth requires the client address in X-Forwarded-For, or in `proxy.client_ip_header`",
        ));
    }
    let method = Method::from_bytes(method.as_bytes())
        .map_err(|_| Rejection::BadRequest("invalid X-Forwarded-Method header"))?;
    let ascii = encode_utf8_query(uri.as_bytes());
    let uri = ascii.as_deref().unwrap_or(uri.as_bytes());
    let encoded = target::percent_encode_target(uri);
    let uri = encoded.as_deref().unwrap_or(uri);
    // Pass an empty method, so that the target `*` is rejected even for OPTIONS.
    target::check_relative(b"", uri).map_err(Rejection::ProtocolViolation)?;
    let uri = PathAndQuery::try_from(uri).map_err(|_| Rejection::ProtocolViolation(Violation::Target))?;
    let host = host.clone();
    (*request.method_mut(), *request.uri_mut()) = (method, uri.into());
    let headers = request.headers_mut();
    headers.insert(HOST, host);
    // With these, Weir would answer an OPTIONS request with 200 before it applies access rules and limits.
    headers.remove(MAX_FORWARDS);
    headers.remove(ACCESS_CONTROL_REQUEST_METHOD);
    Ok(())
}

/// Percent-encodes raw UTF-8 in the query of `uri`, which curl sends and proxies accept. Returns `None` if there is none.
///
/// Other non-ASCII bytes stay invalid: the application receives them raw, and may decode or trim them to a restricted path.
fn encode_utf8_query(uri: &[u8]) -> Option<Vec<u8>> {
    let (path, query) = uri.split_at(memchr::memchr(b'?', uri)?);
    if query.is_ascii() || std::str::from_utf8(query).is_err() {
        return None;
    }
    let mut encoded = path.to_vec();
    for &byte in query {
        match byte.is_ascii() {
            true => encoded.push(byte),
            false => encoded.extend_from_slice(format!("%{byte:02X}").as_bytes()),
        }
    }
    Some(encoded)
}

fn single_header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h HeaderValue> {
    let mut values = headers.get_all(name).iter();
    values.next().filter(|_| values.next().is_none())
}
