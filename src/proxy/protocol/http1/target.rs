//! Request targets and authorities (RFC 9112 §3.2, RFC 3986). Does no I/O.

use std::net::Ipv6Addr;

use http::Uri;
use http::uri::PathAndQuery;

use super::violation::Violation;

/// The maximum length of a DNS host name (RFC 1035 §2.3.4).
const HOST_BYTES_MAX: usize = 255;

/// Validates the target of a request other than CONNECT. Accepts the forms of [`check_relative`], and absolute `http` and
/// `https` URLs.
pub(crate) fn validate_target(method: &[u8], target: &[u8]) -> Result<(), Violation> {
    match target.first() {
        Some(b'/' | b'*') => check_relative(method, target),
        _ => check_absolute(target),
    }
}

/// Validates a target in origin form, or `*` for OPTIONS. These are the forms of HTTP/2's `:path` (RFC 9113 §8.3.1).
pub(crate) fn check_relative(method: &[u8], target: &[u8]) -> Result<(), Violation> {
    match target {
        [b'/', ..] => check_path_and_query(target),
        b"*" if method == b"OPTIONS" => Ok(()),
        _ => Err(Violation::Target),
    }
}

/// Percent-encodes `target` as a browser would (WHATWG URL, "percent-encode sets"). Other clients send these characters
/// literally, and encoding them gives routes, limits and upstreams one spelling. Returns `None` if no character needs encoding.
pub(crate) fn percent_encode_target(target: &[u8]) -> Option<Vec<u8>> {
    let end = memchr::memchr(b'?', target).unwrap_or(target.len());
    let (path, query) = target.split_at(end);
    if memchr::memchr3(b'{', b'}', b'`', path).is_none() && memchr::memchr3(b'"', b'<', b'>', query).is_none()
    {
        return None;
    }
    let mut encoded = Vec::with_capacity(target.len() + 16);
    for (part, encode_set) in [(path, b"{}`"), (query, b"\"<>")] {
        for &byte in part {
            if encode_set.contains(&byte) {
                encoded.extend_from_slice(format!("%{byte:02X}").as_bytes());
            } else {
                encoded.push(byte);
            }
        }
    }
    Some(encoded)
}

/// Applies [`percent_encode_target`] to the path and query of `uri`, unless the result is too long for a URI.
pub(crate) fn percent_encode_uri(uri: &mut Uri) {
    let sent = uri.path_and_query();
    let encoded = sent.and_then(|target| percent_encode_target(target.as_str().as_bytes()));
    let Some(Ok(target)) = encoded.map(PathAndQuery::from_maybe_shared) else {
        return;
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(target);
    if let Ok(whole) = Uri::from_parts(parts) {
        *uri = whole;
    }
}

/// Returns whether `authority` is a host and an optional port (RFC 9110 §7.2), without userinfo. Although RFC 3986 §3.2.2
/// allows percent-encodings and sub-delimiters in a name, they are rejected: no DNS name has them, and servers interpret them
/// differently.
pub(crate) fn authority_is_valid(authority: &[u8]) -> bool {
    if let Some(rest) = authority.strip_prefix(b"[") {
        let Some(end) = rest.iter().position(|&b| b == b']') else {
            return false;
        };
        let (host, after) = rest.split_at(end);
        let address = std::str::from_utf8(host).ok().map(str::parse::<Ipv6Addr>);
        return matches!(address, Some(Ok(_))) && port_is_valid(after.get(1..).unwrap_or_default());
    }
    let (host, port) = split_after_char_class(authority, ALLOWED_IN_HOST);
    (1..=HOST_BYTES_MAX).contains(&host.len()) && port_is_valid(port)
}

/// Splits `bytes` before the first byte that is not in `class`.
fn split_after_char_class(bytes: &[u8], class: u8) -> (&[u8], &[u8]) {
    let end = bytes
        .iter()
        .position(|&b| CHAR_CLASSES[usize::from(b)] & class == 0);
    bytes.split_at(end.unwrap_or(bytes.len()))
}

/// Returns whether `port` is empty, or a colon and a number up to 65,535. RFC 3986 §3.2.3 allows the number to be omitted.
fn port_is_valid(port: &[u8]) -> bool {
    let Some(digits) = port.strip_prefix(b":") else {
        return port.is_empty();
    };
    digits.len() <= 5
        && digits.iter().all(u8::is_ascii_digit)
        && digits.iter().fold(0, |sum, b| sum * 10 + u32::from(b - b'0')) <= u32::from(u16::MAX)
}

fn check_absolute(target: &[u8]) -> Result<(), Violation> {
    let colon = target.iter().position(|&b| b == b':').ok_or(Violation::Target)?;
    let (scheme, rest) = target.split_at(colon);
    let is_known = scheme.eq_ignore_ascii_case(b"http") || scheme.eq_ignore_ascii_case(b"https");
    let rest = rest.strip_prefix(b"://").filter(|_| is_known);
    let rest = rest.ok_or(Violation::Target)?;
    let end = rest.iter().position(|b| matches!(b, b'/' | b'?'));
    let end = end.unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    if !authority_is_valid(authority) {
        return Err(Violation::Authority);
    }
    check_path_and_query(path)
}

/// Validates a path and query. Allows the characters of RFC 3986 §3.3 and §3.4, and those that browsers send unencoded.
fn check_path_and_query(target: &[u8]) -> Result<(), Violation> {
    let (path, rest) = split_after_char_class(target, ALLOWED_IN_PATH);
    let (query, invalid) = split_after_char_class(rest, ALLOWED_IN_QUERY);
    if matches!(query, [] | [b'?', ..]) && invalid.is_empty() && !has_overlong_utf8(path) {
        Ok(())
    } else {
        Err(Violation::Target)
    }
}

const ALLOWED_IN_PATH: u8 = 1;
const ALLOWED_IN_QUERY: u8 = 2;
const ALLOWED_IN_HOST: u8 = 4;

/// The parts of a target in which each byte value is allowed. Beyond RFC 3986, browsers send `[ ] | ^` in paths, and also `{ }
/// \` and the backquote in queries. A fragment is never allowed.
const CHAR_CLASSES: [u8; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let b = byte as u8;
        let common = matches!(b, b'%' | b'!' | b'$' | b'&' | b'\'')
            || matches!(
                b,
                b'(' | b')' | b'*' | b'+' | b',' | b';' | b'=' | b':' | b'@' | b'/'
            )
            || matches!(b, b'[' | b']' | b'|' | b'^');
        if b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_' | b'~') {
            table[byte] = ALLOWED_IN_HOST | ALLOWED_IN_PATH | ALLOWED_IN_QUERY;
        } else if common {
            table[byte] = ALLOWED_IN_PATH | ALLOWED_IN_QUERY;
        } else if matches!(b, b'?' | b'{' | b'}' | b'\\' | b'`') {
            table[byte] = ALLOWED_IN_QUERY;
        }
        byte += 1;
    }
    table
};

/// Returns whether `path` has a percent-encoded overlong UTF-8 sequence (RFC 3629 §3), which servers decode differently.
fn has_overlong_utf8(path: &[u8]) -> bool {
    let encoded = |at: usize| {
        let hex = path.get(at..at + 3)?.strip_prefix(b"%")?;
        u8::from_str_radix(std::str::from_utf8(hex).ok()?, 16).ok()
    };
    let is_overlong = |at: usize| {
        let second = || encoded(at + 3).unwrap_or(0);
        match encoded(at) {
            Some(0xc0 | 0xc1) => (0x80..=0xbf).contains(&second()),
            Some(0xe0) => (0x80..=0x9f).contains(&second()),
            Some(0xf0) => (0x80..=0x8f).contains(&second()),
            _ => false,
        }
    };
    path.contains(&b'%') && memchr::memchr_iter(b'%', path).any(is_overlong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_authority_is_a_name_or_an_address_with_an_optional_port() {
        for valid in [
            "a",
            "a.b-c_d~.test",
            "127.0.0.1:80",
            "a:",
            "a:65535",
            "[::1]",
            "[2001:db8::1]:443",
        ] {
            assert!(authority_is_valid(valid.as_bytes()), "{valid}");
        }
        for invalid in [
            "", ":80", "u@a", "a/b", "a,b", "a, b", "a b", "a:80:80", "a:65536", "a:000080", "a:x", "[::1",
            "[::1]x", "[::g]", "[]", "[v1.a]", "a%00", "a?", "a#", "é",
        ] {
            assert!(!authority_is_valid(invalid.as_bytes()), "{invalid}");
        }
    }

    #[test]
    fn each_part_of_a_target_allows_only_its_characters() {
        for (before, after, punctuation) in [
            ("/a", "b", "-._~%!$&'()*+,;=:@/[]|^?"),
            ("/a", "b?c", "-._~%!$&'()*+,;=:@/[]|^?"),
            ("/a?", "b", "-._~%!$&'()*+,;=:@/[]|^?{}\\`"),
            ("http://a", "b", "-._~/?"),
        ] {
            for byte in 0..=u8::MAX {
                let target = [before.as_bytes(), &[byte], after.as_bytes()].concat();
                let is_allowed = byte.is_ascii_alphanumeric() || punctuation.as_bytes().contains(&byte);
                assert_eq!(
                    validate_target(b"GET", &target).is_ok(),
                    is_allowed,
                    "{}",
                    target.escape_ascii()
                );
            }
        }
    }

    #[test]
    fn what_browsers_encode_is_encoded_for_other_clients_and_nothing_else() {
        for (encode_set, expected) in [
            ("/users/{id}/`", Some("/users/%7Bid%7D/%60")),
            ("/?q={\"a\":\"<b>\"}`", Some("/?q={%22a%22:%22%3Cb%3E%22}`")),
            ("http://a/{?\"?{", Some("http://a/%7B?%22?{")),
            ("/a\"<>|^[]%7b?%22|\\", None),
            ("/", None),
        ] {
            let encoded =
                percent_encode_target(encode_set.as_bytes()).map(|target| String::from_utf8(target).unwrap());
            assert_eq!(encoded.as_deref(), expected, "{encode_set}");
        }
    }

    #[test]
    fn overlong_forms_are_told_from_characters() {
        for valid in [
            "/%c3%a9",
            "/%e2%82%ac",
            "/%f0%9f%98%80",
            "/%c0x",
            "/%e0%a4%85",
            "/%",
            "/%c0%",
        ] {
            assert!(validate_target(b"GET", valid.as_bytes()).is_ok(), "{valid}");
        }
        for invalid in ["/%c0%af", "/%C1%BF", "/%e0%80%af", "/%F0%8f%80%af", "/é"] {
            assert!(validate_target(b"GET", invalid.as_bytes()).is_err(), "{invalid}");
        }
    }
}
