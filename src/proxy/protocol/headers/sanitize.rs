//! Removes the headers and trailers with which a client could spoof those that Weir sets. Does no I/O.

use http::HeaderMap;

use super::hop_by_hop::remove_matching;

/// The headers that upstreams trust, because Weir sets them or they frame the request.
const PROTECTED_HEADERS: [&str; 22] = [
    "connection",
    "content-length",
    "forwarded",
    "host",
    "proxy",
    "transfer-encoding",
    "via",
    "x-anonymous-consumer",
    "x-consumer-custom-id",
    "x-consumer-groups",
    "x-consumer-id",
    "x-consumer-username",
    "x-credential-identifier",
    "x-forwarded-client-cert",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-forwarded-prefix",
    "x-forwarded-proto",
    "x-real-ip",
    "x-request-id",
    "x-weir-node",
];

/// The `Proxy` header. CGI turns it into the variable HTTP_PROXY, which redirects the server's outgoing requests
/// (CVE-2016-5385, "httpoxy").
const PROXY_HEADER: &str = "proxy";

/// The prefix of the headers in which proxies describe the client, such as `X-Forwarded-Ssl`. They are removed if the peer is
/// untrusted.
const FORWARDED_PREFIX: &str = "x-forwarded-";

/// Removes `Proxy` and the aliases of protected headers: names such as `X_Forwarded_For`, which CGI, WSGI and similar
/// interfaces map to the same variable.
pub(crate) fn drop_untrusted_headers(headers: &mut HeaderMap) {
    remove_matching(headers, |name| name == PROXY_HEADER || is_protected_alias(name));
}

/// Removes the request trailers that frame, route or authenticate a message (RFC 9110 §6.5.1). Also removes protected headers,
/// which a server that merges trailers would trust.
pub(crate) fn drop_untrusted_trailers(trailers: &mut HeaderMap) {
    remove_matching(trailers, |name| {
        let is_forwarding = name.starts_with(FORWARDED_PREFIX);
        is_forwarding
            || PROTECTED_HEADERS.contains(&name)
            || FORBIDDEN_TRAILERS.contains(&name)
            || is_protected_alias(name)
    });
}

/// Removes the response trailers that RFC 9110 §6.5.1 forbids. HTTP/2 clients treat a response with a `Content-Length` or
/// `Connection` trailer as malformed (RFC 9113 §8.1.1, §8.2.2).
pub(crate) fn drop_forbidden_trailers(trailers: &mut HeaderMap) {
    remove_matching(trailers, |name| FORBIDDEN_TRAILERS.contains(&name));
}

/// The headers that frame, route, authenticate or control a message, or describe how to read its content.
const FORBIDDEN_TRAILERS: [&str; 31] = [
    "age",
    "authorization",
    "cache-control",
    "connection",
    "content-encoding",
    "content-length",
    "content-range",
    "content-type",
    "cookie",
    "date",
    "expect",
    "expires",
    "host",
    "keep-alive",
    "location",
    "max-forwards",
    "pragma",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "range",
    "retry-after",
    "set-cookie",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "vary",
    "warning",
    "www-authenticate",
    "x-http-method-override",
];

/// Removes `name`, and names that CGI and WSGI map to the same variable, such as `x_user` for `x-user`.
pub(crate) fn drop_with_aliases(headers: &mut HeaderMap, name: &str) {
    let same = |(a, b): (u8, u8)| a == b || !(a.is_ascii_alphanumeric() || b.is_ascii_alphanumeric());
    remove_matching(headers, |other| {
        other.len() == name.len() && other.bytes().zip(name.bytes()).all(same)
    });
}

/// Returns whether the lowercase `name` is a protected header with underscores or dots in place of hyphens. CGI-style servers
/// may map both spellings to the same variable.
fn is_protected_alias(name: &str) -> bool {
    let is_symbol = |b: u8| b != b'-' && !b.is_ascii_alphanumeric();
    // Every protected name with a hyphen starts with one of these letters.
    if !name.starts_with(['c', 't', 'x']) || !name.bytes().any(is_symbol) {
        return false;
    }
    let same = |(a, b): (u8, u8)| a == b || (b == b'-' && is_symbol(a));
    let has_prefix = |known: &str| name.len() >= known.len() && name.bytes().zip(known.bytes()).all(same);
    let is_protected = |known: &&str| name.len() == known.len() && has_prefix(known);
    (has_prefix(FORWARDED_PREFIX) && !name.starts_with(FORWARDED_PREFIX))
        || PROTECTED_HEADERS.iter().any(is_protected)
}

#[cfg(test)]
mod tests {
    use http::HeaderName;

    use super::*;

    #[test]
    fn every_protected_name_with_a_hyphen_has_aliases() {
        for name in PROTECTED_HEADERS.iter().filter(|name| name.contains('-')) {
            assert!(is_protected_alias(&name.replace('-', "_")), "{name}");
        }
    }

    fn surviving_header_names(drop: impl Fn(&mut HeaderMap), names: &[&'static str]) -> Vec<String> {
        let pair = |name: &&'static str| (HeaderName::from_static(name), http::HeaderValue::from_static("1"));
        let mut headers: HeaderMap = names.iter().map(pair).collect();
        drop(&mut headers);
        let mut left: Vec<_> = headers.keys().map(ToString::to_string).collect();
        left.sort_unstable();
        left
    }

    #[test]
    fn aliases_of_protected_headers_are_removed_and_other_underscores_stay() {
        let sent = [
            "x_forwarded_for",
            "x-forwarded_proto",
            "x_real_ip",
            "content_length",
            "proxy",
            "x-forwarded-for",
            "my_field",
            "x_forwarded_ssl",
            "content.length",
            "x_forwarder",
        ];
        let left = surviving_header_names(drop_untrusted_headers, &sent);
        assert_eq!(left, ["my_field", "x-forwarded-for", "x_forwarder"]);
    }

    #[test]
    fn a_response_ends_with_all_trailers_but_those_that_frame_or_control_it() {
        let sent = [
            "content-length",
            "transfer-encoding",
            "connection",
            "keep-alive",
            "set-cookie",
            "location",
            "etag",
            "grpc-status",
            "server-timing",
            "content-digest",
            "x_sum",
        ];
        let left = surviving_header_names(drop_forbidden_trailers, &sent);
        assert_eq!(
            left,
            ["content-digest", "etag", "grpc-status", "server-timing", "x_sum"]
        );
    }

    #[test]
    fn a_trailer_cannot_say_where_a_request_came_from() {
        let sent = [
            "x-forwarded-for",
            "x_real_ip",
            "forwarded",
            "host",
            "authorization",
            "x-sum",
        ];
        assert_eq!(surviving_header_names(drop_untrusted_trailers, &sent), ["x-sum"]);
    }
}
