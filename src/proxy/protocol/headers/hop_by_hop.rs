//! Interprets and removes hop-by-hop headers, and prepares the headers of a request for the next hop. Does no I/O.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::{Method, Request, Version};
use smallvec::SmallVec;
use weir_core::decide::headers::HeaderSink as _;

use super::forwarded::{ClientPeer, set_forwarding_headers};
use super::writer::HeaderLines;

/// Identifies one request across all hops and logs.
pub(crate) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// The `X-Request-Id` of an upstream's response, if it differs from Weir's.
pub(crate) const X_WEIR_UPSTREAM_REQUEST_ID: HeaderName =
    HeaderName::from_static("x-weir-upstream-request-id");
/// Whole milliseconds that a request spent in Weir.
pub(crate) const X_WEIR_PROXY_LATENCY: HeaderName = HeaderName::from_static("x-weir-proxy-latency");
/// Whole milliseconds from sending a request upstream to the head of its response.
pub(crate) const X_WEIR_UPSTREAM_LATENCY: HeaderName = HeaderName::from_static("x-weir-upstream-latency");
/// The node that handled the request. Sent only with `debug_headers`.
pub(crate) const X_WEIR_NODE: HeaderName = HeaderName::from_static("x-weir-node");
/// The start, in Unix milliseconds, of the window in which the request was counted. Sent only with `debug_headers`.
pub(crate) const X_WEIR_WINDOW: HeaderName = HeaderName::from_static("x-weir-window");

const KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");

const VIA_HTTP11: HeaderValue = HeaderValue::from_static("1.1 weir");
const VIA_HTTP10: HeaderValue = HeaderValue::from_static("1.0 weir");
const VIA_HTTP2: HeaderValue = HeaderValue::from_static("2 weir");

/// The longest request ID accepted from a client. Longer ones would only bloat logs.
const REQUEST_ID_BYTES_MAX: usize = 128;

/// Removes the headers whose names match `is_unwanted`. Scanning the few names present costs less than looking up every
/// candidate.
pub(crate) fn remove_matching(headers: &mut HeaderMap, is_unwanted: impl Fn(&str) -> bool) {
    // Usually none matches.
    let mut unwanted = headers.keys().filter(|name| is_unwanted(name.as_str())).cloned();
    let Some(one) = unwanted.next() else { return };
    let others: Vec<_> = unwanted.collect();
    headers.remove(one);
    for name in others {
        headers.remove(name);
    }
}

/// Returns whether `headers` contains `name`. For a small map, a linear scan costs less than a hash lookup.
#[inline]
pub(crate) fn has_header(headers: &HeaderMap, name: &HeaderName) -> bool {
    const LINEAR_SCAN_HEADERS_MAX: usize = 8;
    if headers.keys_len() <= LINEAR_SCAN_HEADERS_MAX {
        headers.keys().any(|known| known == name)
    } else {
        headers.contains_key(name)
    }
}

/// Returns whether `name` is hop-by-hop even if `Connection` does not list it (RFC 9110 §7.6.1).
pub(crate) fn is_hop_by_hop(name: &[u8]) -> bool {
    matches!(
        name,
        b"connection"
            | b"http2-settings"
            | b"keep-alive"
            | b"proxy-connection"
            | b"te"
            | b"transfer-encoding"
            | b"upgrade"
    )
}

/// Removes the hop-by-hop headers: those in RFC 9110 §7.6.1, and those that `Connection` lists.
pub(crate) fn remove_hop_by_hop(headers: &mut HeaderMap) {
    // Usually there are none.
    if !headers.keys().any(|name| is_hop_by_hop(name.as_ref())) {
        return;
    }
    for name in connection_options(headers) {
        headers.remove(name);
    }
    remove_matching(headers, |name| is_hop_by_hop(name.as_bytes()));
}

/// Converts a request's headers into the headers to send upstream. `peer` is the remote end of the connection, and `client` is
/// the original client. `host` is the requested host, which the upstream receives as `Host`.
pub(crate) fn prepare_upstream_headers(
    (headers, lines): (&mut HeaderMap, Option<&mut HeaderLines>),
    (peer, client): (&ClientPeer, IpAddr),
    host: Option<&HeaderValue>,
    request_id: &HeaderValue,
) {
    let trailers = accepts_trailers(headers);
    remove_hop_by_hop(headers);
    if trailers {
        // RFC 9110 §10.1.4: a sender of TE must list it in `Connection`, so that the next hop drops or renews it.
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        headers.insert(header::CONNECTION, HeaderValue::from_static("te"));
    }
    // The downstream connection handles `100-continue` itself, before it reads the body.
    if has_header(headers, &header::EXPECT) {
        headers.remove(header::EXPECT);
    }
    if let Some(host) = host.filter(|host| headers.get(header::HOST) != Some(host)) {
        headers.insert(header::HOST, host.clone());
    }
    let mut fields = set_forwarding_headers((headers, lines), (peer, client), host);
    fields.set(&X_REQUEST_ID, request_id);
}

/// Joins all `Cookie` lines. HTTP/2 may send one per cookie, but an HTTP/1 server reads only the first (RFC 9113 §8.2.3).
pub(crate) fn join_cookies(headers: &mut HeaderMap) {
    let joined = {
        let lines = headers.get_all(header::COOKIE).iter().map(HeaderValue::as_bytes);
        let lines: SmallVec<[&[u8]; 8]> = lines.collect();
        if lines.len() < 2 {
            return;
        }
        HeaderValue::from_maybe_shared(Bytes::from(lines.join(&b"; "[..])))
    };
    if let Ok(joined) = joined {
        headers.insert(header::COOKIE, joined);
    }
}

/// Returns the incoming `X-Request-Id` if it comes from a trusted proxy, is short, and has only visible ASCII.
pub(crate) fn client_request_id(headers: &HeaderMap, peer: &ClientPeer) -> Option<HeaderValue> {
    if !peer.is_trusted {
        return None;
    }
    let value = headers.get(X_REQUEST_ID)?;
    let is_valid = (1..=REQUEST_ID_BYTES_MAX).contains(&value.len())
        && value.as_bytes().iter().all(u8::is_ascii_graphic);
    is_valid.then(|| value.clone())
}

/// Returns whether `Connection` lists `close`, so that the connection ends after this message.
pub(crate) fn has_connection_close(headers: &HeaderMap) -> bool {
    has_header(headers, &header::CONNECTION)
        && header_tokens(headers, &header::CONNECTION).any(|token| token.eq_ignore_ascii_case(b"close"))
}

/// Returns the declared `Content-Length`. If it is repeated, all values are equal (RFC 9112 §6.3).
pub(crate) fn content_length(headers: &HeaderMap) -> Option<u64> {
    let first = headers.get(header::CONTENT_LENGTH)?.as_bytes();
    let member = first.split(|&b| b == b',').next()?.trim_ascii();
    std::str::from_utf8(member).ok()?.parse().ok()
}

/// Returns whether `Connection` lists `keep-alive`, with which an HTTP/1.0 client asks for a persistent connection (RFC 9112
/// §9.3).
pub(crate) fn requests_keep_alive(headers: &HeaderMap) -> bool {
    header_tokens(headers, &header::CONNECTION).any(|token| token.eq_ignore_ascii_case(b"keep-alive"))
}

/// Returns whether `Max-Forwards` is zero, so that an OPTIONS request must not be forwarded (RFC 9110 §7.6.2).
pub(crate) fn is_at_last_hop(headers: &HeaderMap) -> bool {
    max_forwards(headers) == Some(0)
}

/// Decrements the `Max-Forwards` of an OPTIONS request.
pub(crate) fn decrement_max_forwards(headers: &mut HeaderMap) {
    if let Some(left) = max_forwards(headers) {
        headers.insert(header::MAX_FORWARDS, HeaderValue::from(left.saturating_sub(1)));
    }
}

fn max_forwards(headers: &HeaderMap) -> Option<u64> {
    headers.get(header::MAX_FORWARDS)?.to_str().ok()?.parse().ok()
}

/// Returns the idle timeout that a server advertises in seconds, as in `Keep-Alive: timeout=5` (RFC 2068 §19.7.1.1).
pub(crate) fn keep_alive_timeout(headers: &HeaderMap) -> Option<Duration> {
    if !has_header(headers, &KEEP_ALIVE) {
        return None;
    }
    header_tokens(headers, &KEEP_ALIVE).find_map(|parameter| {
        let (name, value) = std::str::from_utf8(parameter).ok()?.split_once('=')?;
        let seconds = value.trim().trim_matches('"').parse().ok();
        let is_timeout = name.trim().eq_ignore_ascii_case("timeout");
        seconds.filter(|_| is_timeout).map(Duration::from_secs)
    })
}

/// The `Via` entry of a message that was received in `version` (RFC 9110 §7.6.3).
pub(crate) fn via(version: Version) -> HeaderValue {
    match version {
        Version::HTTP_2 => VIA_HTTP2,
        Version::HTTP_10 => VIA_HTTP10,
        _ => VIA_HTTP11,
    }
}

/// Returns the protocols in a request's `Upgrade` header (RFC 9110 §7.8). Returns `None` if there are none, or if one of them
/// can carry HTTP, such as `h2c` or `TLS`. Requests inside such a tunnel would bypass the limits.
pub(crate) fn requested_upgrade<B>(request: &Request<B>) -> Option<HeaderValue> {
    let headers = request.headers();
    if !has_header(headers, &header::UPGRADE) {
        return None;
    }
    let protocols = headers.get(header::UPGRADE)?;
    let is_upgrade = request.version() == Version::HTTP_11
        && header_tokens(headers, &header::CONNECTION).any(|token| token.eq_ignore_ascii_case(b"upgrade"));
    let is_single = headers.get_all(header::UPGRADE).iter().nth(1).is_none();
    let is_misused = is_websocket(protocols) && request.method() != Method::GET;
    let is_opaque = !header_tokens(headers, &header::UPGRADE).any(is_http_upgrade_protocol);
    (is_upgrade && is_single && is_opaque && !is_misused).then(|| protocols.clone())
}

/// Returns whether `upgrade` is the value of a WebSocket handshake (RFC 6455 §4.1).
pub(crate) fn is_websocket(upgrade: &HeaderValue) -> bool {
    upgrade.as_bytes().eq_ignore_ascii_case(b"websocket")
}

/// Whether `protocol`, a name with or without a version, is HTTP or wraps it (RFC 7540 §3.2, RFC 2817).
fn is_http_upgrade_protocol(protocol: &[u8]) -> bool {
    let name = protocol.split(|&b| b == b'/').next().unwrap_or_default();
    let carriers = [&b"h2c"[..], b"h2", b"http", b"tls"];
    carriers.iter().any(|known| name.eq_ignore_ascii_case(known))
}

/// Removes and returns the `Upgrade` header of a 426 response (RFC 9110 §15.5.22). Returns `None` if [`requested_upgrade`]
/// would not allow its protocols.
pub(crate) fn take_426_upgrade_header(headers: &mut HeaderMap) -> Option<HeaderValue> {
    let is_opaque = !header_tokens(headers, &header::UPGRADE).any(is_http_upgrade_protocol);
    headers.remove(header::UPGRADE).filter(|_| is_opaque)
}

/// Restores the `Connection` and `Upgrade` headers of an upgrade after hop-by-hop headers were removed.
pub(crate) fn set_upgrade(headers: &mut HeaderMap, protocols: HeaderValue) {
    headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(header::UPGRADE, protocols);
}

/// Returns whether Weir can forward the body's transfer coding, which must be absent or only `chunked`. Any other coding would
/// be forwarded without being decoded, and with different framing.
pub(crate) fn transfer_coding_is_known(headers: &HeaderMap) -> bool {
    if !has_header(headers, &header::TRANSFER_ENCODING) {
        return true;
    }
    let mut values = headers.get_all(header::TRANSFER_ENCODING).iter();
    match (values.next(), values.next()) {
        (None, _) => true,
        (Some(only), None) => only.as_bytes().trim_ascii().eq_ignore_ascii_case(b"chunked"),
        _ => false,
    }
}

/// Returns the header names that `Connection` lists for removal. Omits end-to-end headers and headers set by earlier proxies,
/// because a client must not be able to remove them.
fn connection_options(headers: &HeaderMap) -> SmallVec<[HeaderName; 4]> {
    if !has_header(headers, &header::CONNECTION) {
        return SmallVec::new();
    }
    // Skip `keep-alive`, the most common option, because the `Keep-Alive` header is always removed.
    let is_keep_alive = |token: &[u8]| token.eq_ignore_ascii_case(b"keep-alive");
    let is_protected = |name: &HeaderName| {
        matches!(
            name.as_str(),
            "content-length"
                | "forwarded"
                | "host"
                | "via"
                | "x-forwarded-client-cert"
                | "x-forwarded-for"
                | "x-forwarded-host"
                | "x-forwarded-proto"
                | "x-request-id"
        )
    };
    header_tokens(headers, &header::CONNECTION)
        .filter(|token| !is_keep_alive(token))
        .filter_map(|token| HeaderName::from_bytes(token).ok())
        .filter(|name| !is_protected(name))
        .collect()
}

/// Returns whether the client accepts trailers (RFC 9110 §10.1.4).
pub(crate) fn accepts_trailers(headers: &HeaderMap) -> bool {
    has_header(headers, &header::TE)
        && header_tokens(headers, &header::TE).any(|token| token.eq_ignore_ascii_case(b"trailers"))
}

fn header_tokens<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h [u8]> {
    let lines = headers.get_all(name).iter();
    let tokens = lines.flat_map(|line| line.as_bytes().split(|&b| b == b','));
    tokens.map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_map(fields: &[(&'static str, &str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &str)| {
            (
                HeaderName::from_static(name),
                HeaderValue::from_str(value).unwrap(),
            )
        };
        let mut map = HeaderMap::new();
        for (name, value) in fields.iter().map(pair) {
            map.append(name, value);
        }
        map
    }

    fn test_client_peer(trusted: bool) -> ClientPeer {
        let networks = if trusted { "192.0.2.9" } else { "[]" };
        let yaml = format!(
            "node_id: a\nupstreams: [{{name: up, targets: [http://h:1]}}]\nproxy: {{trusted_proxies: {networks}}}"
        );
        let config = weir_config::Config::from_yaml("test", &yaml).unwrap();
        ClientPeer::new("192.0.2.9".parse().unwrap(), &config.proxy)
    }

    fn prepared_headers(fields: &[(&'static str, &str)], trusted: bool) -> HeaderMap {
        let mut headers = header_map(fields);
        let host = HeaderValue::from_static("a.test");
        let id = HeaderValue::from_static("id-1");
        let peer = test_client_peer(trusted);
        prepare_upstream_headers((&mut headers, None), (&peer, peer.address), Some(&host), &id);
        headers
    }

    #[test]
    fn connection_bound_fields_and_nominated_ones_do_not_pass() {
        let mut headers = header_map(&[
            ("connection", "close, X-Secret"),
            ("connection", "host,x-forwarded-for"),
            ("keep-alive", "timeout=5"),
            ("proxy-connection", "keep-alive"),
            ("te", "gzip"),
            ("transfer-encoding", "chunked"),
            ("upgrade", "h2c"),
            ("http2-settings", "AAMAAABk"),
            ("x-secret", "1"),
            ("x-kept", "2"),
            ("host", "a.test"),
            ("x-forwarded-for", "203.0.113.1"),
        ]);
        remove_hop_by_hop(&mut headers);
        let mut names: Vec<&str> = headers.keys().map(HeaderName::as_str).collect();
        names.sort_unstable();
        assert_eq!(names, ["host", "x-forwarded-for", "x-kept"]);
    }

    #[test]
    fn a_stranger_cannot_claim_to_have_come_through_a_proxy() {
        let forged = [
            ("x-forwarded-for", "203.0.113.1"),
            ("x-forwarded-proto", "https"),
            ("x-forwarded-host", "evil.test"),
            ("x-real-ip", "203.0.113.1"),
            ("forwarded", "for=203.0.113.1"),
            ("via", "1.1 other"),
        ];
        let headers = prepared_headers(&forged, false);
        assert_eq!(headers["x-forwarded-for"], "192.0.2.9");
        assert_eq!(headers["x-forwarded-proto"], "http");
        assert_eq!(headers["x-forwarded-host"], "a.test");
        assert_eq!(headers["x-real-ip"], "192.0.2.9");
        assert!(!headers.contains_key("forwarded"));
        let via: Vec<_> = headers.get_all("via").iter().collect();
        assert_eq!(via, ["1.1 other"]);
    }

    #[test]
    fn a_trusted_proxy_is_believed_and_appended_to() {
        let fields = [
            ("x-forwarded-for", "203.0.113.1"),
            ("x-forwarded-for", "10.0.0.2"),
            ("x-forwarded-proto", "https"),
            ("x-forwarded-host", "shop.test"),
            ("te", "trailers, deflate"),
            ("expect", "100-continue"),
        ];
        let headers = prepared_headers(&fields, true);
        let chain: Vec<_> = headers.get_all("x-forwarded-for").iter().collect();
        assert_eq!(chain, ["203.0.113.1, 10.0.0.2, 192.0.2.9"]);
        assert_eq!(headers["x-forwarded-proto"], "https");
        assert_eq!(headers["x-forwarded-host"], "shop.test");
        assert_eq!(headers["te"], "trailers");
        assert_eq!(headers["connection"], "te");
        assert!(!headers.contains_key("expect"));
    }

    #[test]
    fn cookie_lines_are_joined() {
        let mut headers = header_map(&[("cookie", "theme=dark"), ("cookie", "session=abc")]);
        join_cookies(&mut headers);
        let cookies: Vec<_> = headers.get_all("cookie").iter().collect();
        assert_eq!(cookies, ["theme=dark; session=abc"]);
    }

    #[test]
    fn only_a_trusted_peer_names_the_request_and_only_sanely() {
        let long = "x".repeat(REQUEST_ID_BYTES_MAX + 1);
        let id = |value: &str, trusted| {
            client_request_id(
                &header_map(&[("x-request-id", value)]),
                &test_client_peer(trusted),
            )
        };
        assert!(id("abc-1", true).is_some() && id(&long[1..], true).is_some());
        assert!(id("abc-1", false).is_none() && id(&long, true).is_none() && id("a b", true).is_none());
    }

    #[test]
    fn a_server_says_in_seconds_how_long_it_keeps_a_connection() {
        for (value, expected) in [
            ("timeout=5", Some(5)),
            ("timeout=5, max=100", Some(5)),
            ("max=100 , Timeout = \"30\"", Some(30)),
            ("max=5", None),
            ("timeout=-1", None),
            ("5", None),
        ] {
            let said = keep_alive_timeout(&header_map(&[("keep-alive", value)]));
            assert_eq!(said, expected.map(Duration::from_secs), "{value}");
        }
        assert_eq!(keep_alive_timeout(&header_map(&[])), None);
    }

    #[test]
    fn an_options_request_makes_as_many_hops_as_it_may() {
        for (sent, is_last, left) in [
            ("0", true, "0"),
            ("1", false, "0"),
            ("12", false, "11"),
            ("x", false, "x"),
        ] {
            let mut headers = header_map(&[("max-forwards", sent)]);
            assert_eq!(is_at_last_hop(&headers), is_last, "{sent}");
            decrement_max_forwards(&mut headers);
            assert_eq!(headers["max-forwards"], left, "{sent}");
        }
    }

    #[test]
    fn only_chunked_alone_is_a_known_transfer_coding() {
        assert!(transfer_coding_is_known(&header_map(&[])));
        assert!(transfer_coding_is_known(&header_map(&[(
            "transfer-encoding",
            " Chunked"
        )])));
        assert!(!transfer_coding_is_known(&header_map(&[(
            "transfer-encoding",
            "gzip, chunked"
        )])));
        let twice = [("transfer-encoding", "gzip"), ("transfer-encoding", "chunked")];
        assert!(!transfer_coding_is_known(&header_map(&twice)));
    }
}
