//! Parses and writes elements of the `Forwarded` header (RFC 7239). Does no I/O.
//!
//! A line is parsed from right to left, starting with the nearest hop. Each element is parsed independently, so that client
//! text such as an unclosed quote cannot affect the element that a trusted proxy appends.
//!
//! A comma therefore always ends an element, even in a quoted string. RFC 7239 allows commas there, but no valid node, protocol
//! or host contains one. An element that is cut at such a comma has an odd number of quotes, and is invalid.

use std::net::{IpAddr, SocketAddr};

/// One element of the `Forwarded` header, in which a proxy describes the previous hop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardedHop<'h> {
    /// The address that the request came from (`for`).
    pub client: IpAddr,
    /// The protocol that the request arrived with (`proto`).
    pub proto: Option<&'h [u8]>,
}

/// Parses the elements of one line, nearest hop first. Yields `None` for an element that is obfuscated (`unknown`, `_id`), is
/// malformed or lacks `for`.
pub fn parse_hops(line: &[u8]) -> impl Iterator<Item = Option<ForwardedHop<'_>>> {
    line.rsplit(|&b| b == b',').map(parse_hop)
}

fn parse_hop(text: &[u8]) -> Option<ForwardedHop<'_>> {
    // No valid node, protocol or host needs an escape.
    if text.contains(&b'\\') || text.iter().filter(|&&b| b == b'"').count() % 2 == 1 {
        return None;
    }
    let (mut client, mut proto) = (None, None);
    for pair in text.split(|&b| b == b';') {
        let pair = pair.trim_ascii();
        if pair.is_empty() {
            continue;
        }
        let at = pair.iter().position(|&b| b == b'=')?;
        let (name, value) = (pair.get(..at)?, unquote(pair.get(at + 1..)?)?);
        // RFC 7239 §4: each parameter occurs once.
        if name.eq_ignore_ascii_case(b"for") && client.replace(parse_node_address(value)?).is_some() {
            return None;
        }
        if name.eq_ignore_ascii_case(b"proto") && proto.replace(value).is_some() {
            return None;
        }
    }
    let client = client?;
    Some(ForwardedHop { client, proto })
}

/// Removes the quotes around a parameter value. Returns `None` if the value is empty or contains a quote.
fn unquote(value: &[u8]) -> Option<&[u8]> {
    let bare = value
        .strip_prefix(b"\"")
        .and_then(|rest| rest.strip_suffix(b"\""));
    let bare = bare.unwrap_or(value);
    (!bare.is_empty() && !bare.contains(&b'"')).then_some(bare)
}

/// Parses the address of a node (RFC 7239 §6): `192.0.2.1` or `[2001:db8::1]`, with an optional port that may be obfuscated.
fn parse_node_address(text: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(text).ok()?;
    let (host, port) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, "")) => (host, None),
        Some((host, rest)) => (host, Some(rest.strip_prefix(':')?)),
        None => match text.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    if !port.is_none_or(is_port) {
        return None;
    }
    let address: IpAddr = host.parse().ok()?;
    // Brackets are required for IPv6 and invalid for IPv4.
    (address.is_ipv6() == text.starts_with('[')).then(|| address.to_canonical())
}

fn is_port(text: &str) -> bool {
    match text.strip_prefix('_') {
        Some(obfuscated) => {
            let allowed = |b: u8| b.is_ascii_alphanumeric() || b"._-".contains(&b);
            !obfuscated.is_empty() && obfuscated.bytes().all(allowed)
        }
        None => (1..=5).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_digit()),
    }
}

/// Appends the element for this hop to `line`, after a comma unless `line` is empty.
pub fn append_hop(line: &mut Vec<u8>, client: IpAddr, proto: &[u8], host: Option<&[u8]>) {
    if !line.is_empty() {
        line.extend_from_slice(b", ");
    }
    let node = match client {
        IpAddr::V4(v4) => v4.to_string(),
        // RFC 7239 §6: bracketed, and quoted because of the colons.
        IpAddr::V6(v6) => format!("\"[{v6}]\""),
    };
    line.extend_from_slice(b"for=");
    line.extend_from_slice(node.as_bytes());
    if let Some(host) = host.filter(|host| !host.iter().any(|b| b"\"\\,;".contains(b))) {
        line.extend_from_slice(b";host=\"");
        line.extend_from_slice(host);
        line.push(b'"');
    }
    line.extend_from_slice(b";proto=");
    line.extend_from_slice(proto);
}

/// Parses one `X-Forwarded-For` entry for [`super::client_ip`]: `192.0.2.1`, `192.0.2.1:80`, `2001:db8::1`, `[2001:db8::1]` or
/// `[2001:db8::1]:80`.
pub(super) fn parse_xff_entry(entry: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(entry).ok()?.trim_matches([' ', '\t']);
    let bare = text.strip_prefix('[').and_then(|t| t.strip_suffix(']'));
    let address = bare.unwrap_or(text).parse::<IpAddr>();
    let address = address.or_else(|_| text.parse::<SocketAddr>().map(|socket| socket.ip()));
    address.ok().map(|ip| ip.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_client_addresses(line: &str) -> Vec<Option<String>> {
        let elements = parse_hops(line.as_bytes());
        elements
            .map(|one| one.map(|one| one.client.to_string()))
            .collect()
    }

    #[test]
    fn each_form_of_a_node_is_read_and_hidden_ones_are_nothing() {
        let table: &[(&str, Option<&str>)] = &[
            ("for=192.0.2.43", Some("192.0.2.43")),
            ("For=\"192.0.2.43:47011\"", Some("192.0.2.43")),
            ("For=\"[2001:db8:cafe::17]:4711\"", Some("2001:db8:cafe::17")),
            ("for=\"[2001:db8:cafe::17]\"", Some("2001:db8:cafe::17")),
            ("for=\"[2001:db8:cafe::17]:_http\"", Some("2001:db8:cafe::17")),
            ("for=\"[::ffff:192.0.2.43]\"", Some("192.0.2.43")),
            ("for=192.0.2.60;proto=http;by=203.0.113.43", Some("192.0.2.60")),
            (" by=_x ; host=\"a:80\";for=192.0.2.60; ", Some("192.0.2.60")),
            ("for=unknown", None),
            ("for=_gazonk", None),
            ("for=\"_gazonk:80\"", None),
            ("proto=https", None),
            ("", None),
            ("for=", None),
            ("for=\"\"", None),
            ("for", None),
            ("for=192.0.2.1;for=192.0.2.2", None),
            ("for=192.0.2.1;for=unknown", None),
            ("for=192.0.2.1:", None),
            ("for=192.0.2.1:123456", None),
            ("for=192.0.2.1:+80", None),
            ("for=192.0.2.300", None),
            ("for=[192.0.2.1]", None),
            ("for=2001:db8::1", None),
            ("for=\"[2001:db8::1]x\"", None),
            ("for=\"[fe80::1%eth0]\"", None),
            ("for=\"192.0.2.1", None),
            ("for=192.0.2.1\"", None),
            ("for=\"192.0.\\2.1\"", None),
            ("for=192.0.2.1;x", None),
        ];
        for (line, expected) in table {
            assert_eq!(
                parse_client_addresses(line),
                [expected.map(str::to_owned)],
                "{line}"
            );
        }
    }

    #[test]
    fn what_stands_left_of_an_element_never_changes_how_it_reads() {
        for before in [
            "for=\"",
            "for=\"x",
            "\"",
            "for=\"a\\",
            "x;y=\"z",
            ",,;;=\"",
            "for=\"6.6.6.6;x=",
        ] {
            for written in ["for=192.0.2.1;host=\"a\";proto=https", "for=\"[2001:db8::1]:80\""] {
                let line = format!("{before}, {written}");
                assert_eq!(
                    parse_client_addresses(&line)[0],
                    parse_client_addresses(written)[0],
                    "{line}"
                );
            }
        }
        // An element injected into a quoted `host` value is rejected, because it has an odd number of quotes.
        assert_eq!(
            parse_client_addresses("for=192.0.2.1;host=\",for=6.6.6.6;x=\";proto=http")[0],
            None
        );
    }

    #[test]
    fn what_is_written_reads_back() {
        let mut line = Vec::new();
        append_hop(
            &mut line,
            "192.0.2.1".parse().unwrap(),
            b"https",
            Some(b"a.test:8443"),
        );
        append_hop(&mut line, "2001:db8::1".parse().unwrap(), b"http", Some(b"a,b"));
        append_hop(&mut line, "2001:db8::2".parse().unwrap(), b"http", None);
        assert_eq!(
            String::from_utf8_lossy(&line),
            "for=192.0.2.1;host=\"a.test:8443\";proto=https, for=\"[2001:db8::1]\";proto=http, \
             for=\"[2001:db8::2]\";proto=http"
        );
        let read: Vec<_> = parse_hops(&line)
            .map(|one| one.map(|one| (one.client.to_string(), one.proto)))
            .collect();
        assert_eq!(
            read,
            [
                Some(("2001:db8::2".to_owned(), Some(&b"http"[..]))),
                Some(("2001:db8::1".to_owned(), Some(&b"http"[..]))),
                Some(("192.0.2.1".to_owned(), Some(&b"https"[..]))),
            ]
        );
    }
}
