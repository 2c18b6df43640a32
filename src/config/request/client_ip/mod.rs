//! Determines the client address: the socket's peer, or the address that trusted proxies report. `forwarded` parses and writes
//! the `Forwarded` header.

pub mod forwarded;

use std::net::IpAddr;

use http::{HeaderMap, HeaderName, header};
use ipnet::IpNet;

use crate::model::proxy::ClientIpHeader;
use forwarded::{parse_hops, parse_xff_entry};

/// The de facto standard header that lists the addresses a request passed through, nearest hop last.
pub const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// Returns whether `address` belongs to a proxy whose forwarding headers are trusted.
#[inline]
#[must_use]
pub fn is_trusted(address: IpAddr, trusted_networks: &[IpNet]) -> bool {
    trusted_networks.iter().any(|net| net.contains(&address))
}

/// Returns the client address: `peer` if it is not trusted, otherwise the rightmost untrusted address in `header`.
///
/// Each hop appends the address that it saw, so entries left of the rightmost untrusted address may be forged. An entry that is
/// not an address ends the search, because nothing left of it can be verified. If all addresses are trusted, the leftmost is
/// the client. IPv4-mapped IPv6 addresses are converted to IPv4.
#[inline]
#[must_use]
pub fn client_ip(
    peer: IpAddr,
    headers: &HeaderMap,
    trusted_networks: &[IpNet],
    header: ClientIpHeader,
) -> IpAddr {
    let mut nearest = peer.to_canonical();
    if !is_trusted(nearest, trusted_networks) {
        return nearest;
    }
    for address in hop_addresses(headers, header) {
        let Some(address) = address else {
            return nearest;
        };
        nearest = address;
        if !is_trusted(nearest, trusted_networks) {
            return nearest;
        }
    }
    nearest
}

/// Returns the address in the header `name`, if the header contains exactly one.
#[must_use]
pub fn sole_address_in_header(headers: &HeaderMap, name: &HeaderName) -> Option<IpAddr> {
    let mut lines = headers.get_all(name).iter();
    let line = lines.next().filter(|_| lines.next().is_none())?.as_bytes();
    // CloudFront always appends a port, without brackets. `2001:db8::1:443` would also parse as another address.
    if name.as_str() == "cloudfront-viewer-address"
        && let Some(address) = line.rsplitn(2, |&b| b == b':').nth(1).and_then(parse_xff_entry)
    {
        return Some(address);
    }
    parse_xff_entry(line)
}

/// Returns the addresses in `header`, nearest hop first, with `None` for an entry that is not an address. Multiple lines form
/// one list (RFC 9110 §5.3).
#[inline]
pub fn hop_addresses(headers: &HeaderMap, header: ClientIpHeader) -> impl Iterator<Item = Option<IpAddr>> {
    let (by_list, by_element) = match header {
        ClientIpHeader::XForwardedFor => (Some(headers.get_all(X_FORWARDED_FOR)), None),
        ClientIpHeader::Forwarded => (None, Some(headers.get_all(header::FORWARDED))),
    };
    let lists = by_list.into_iter().flat_map(|lines| lines.iter().rev());
    let entries = lists.flat_map(|line| line.as_bytes().rsplit(|&b| b == b',').map(parse_xff_entry));
    let lines = by_element.into_iter().flat_map(|lines| lines.iter().rev());
    let nodes = lines.flat_map(|line| parse_hops(line.as_bytes()).map(|one| one.map(|one| one.client)));
    entries.chain(nodes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn trusted_networks() -> Vec<IpNet> {
        ["10.0.0.0/8", "fd00::/8"].map(|net| net.parse().unwrap()).into()
    }

    fn resolve_client_ip(header: ClientIpHeader, peer: &str, lines: &[&str]) -> String {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append(header.name(), line.parse().unwrap());
        }
        client_ip(peer.parse().unwrap(), &headers, &trusted_networks(), header).to_string()
    }

    #[test]
    fn the_rightmost_untrusted_address_is_the_client() {
        let table: &[(&str, &[&str], &str)] = &[
            // An untrusted peer is the client, regardless of its headers.
            ("192.0.2.9", &["203.0.113.1"], "192.0.2.9"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("10.0.0.1", &["203.0.113.1"], "203.0.113.1"),
            // An entry forged by the client is ignored, because it is left of the address that the first trusted proxy
            // appended.
            ("10.0.0.1", &["198.51.100.7, 203.0.113.1"], "203.0.113.1"),
            (
                "10.0.0.1",
                &["198.51.100.7", "203.0.113.1, 10.2.2.2"],
                "203.0.113.1",
            ),
            // If all addresses are trusted, the leftmost one is the client.
            ("10.0.0.1", &["10.3.3.3, 10.2.2.2"], "10.3.3.3"),
            // The search stops at an invalid entry, because the entries left of it cannot be verified.
            ("10.0.0.1", &["203.0.113.1, unknown, 10.2.2.2"], "10.2.2.2"),
            ("10.0.0.1", &["203.0.113.1,"], "10.0.0.1"),
            // Entries can have ports or brackets, or be IPv4-mapped addresses.
            ("10.0.0.1", &["203.0.113.1:4711"], "203.0.113.1"),
            ("10.0.0.1", &["[2001:db8::1]:4711"], "2001:db8::1"),
            ("fd00::1", &["[2001:db8::1]"], "2001:db8::1"),
            ("::ffff:10.0.0.1", &["::ffff:203.0.113.1"], "203.0.113.1"),
        ];
        for (peer, lines, expected) in table {
            let found = resolve_client_ip(ClientIpHeader::XForwardedFor, peer, lines);
            assert_eq!(found, *expected, "peer {peer}, lines {lines:?}");
        }
    }

    #[test]
    fn the_rightmost_untrusted_element_of_forwarded_is_the_client() {
        let table: &[(&str, &[&str], &str)] = &[
            ("192.0.2.9", &["for=203.0.113.1"], "192.0.2.9"),
            (
                "10.0.0.1",
                &["for=198.51.100.7, for=203.0.113.1;proto=https"],
                "203.0.113.1",
            ),
            (
                "10.0.0.1",
                &["for=198.51.100.7", "for=203.0.113.1, for=10.2.2.2"],
                "203.0.113.1",
            ),
            ("10.0.0.1", &["for=\"[2001:db8::1]:4711\""], "2001:db8::1"),
            ("10.0.0.1", &["for=\"[::ffff:203.0.113.1]\""], "203.0.113.1"),
            (
                "10.0.0.1",
                &["for=198.51.100.7, for=_hidden, for=10.2.2.2"],
                "10.2.2.2",
            ),
            ("10.0.0.1", &["for=198.51.100.7, for=unknown"], "10.0.0.1"),
            ("10.0.0.1", &["for=10.3.3.3, proto=http"], "10.0.0.1"),
            // An unclosed quote from the client does not hide the element that the proxy appends.
            (
                "10.0.0.1",
                &["for=\"198.51.100.7, for=203.0.113.1"],
                "203.0.113.1",
            ),
            // Without a `Forwarded` header, the peer is the client. `X-Forwarded-For` is ignored.
            ("10.0.0.1", &[], "10.0.0.1"),
        ];
        for (peer, lines, expected) in table {
            let found = resolve_client_ip(ClientIpHeader::Forwarded, peer, lines);
            assert_eq!(found, *expected, "peer {peer}, lines {lines:?}");
        }
    }

    fn forged_header() -> impl Strategy<Value = String> {
        let pieces = prop::sample::select(vec![
            "6.6.6.6",
            "10.1.1.1",
            "[::1]",
            "2001:db8::6",
            "\"",
            "\\",
            ",",
            ";",
            "=",
            "for=",
            "for=\"",
            "host=\"",
            "proto=",
            "unknown",
            "_x",
            " ",
            "\t",
            ":80",
            "[",
            "]",
        ]);
        prop_oneof![
            prop::collection::vec(pieces, 0..12).prop_map(|pieces| pieces.concat()),
            "[ -~]{0,40}",
        ]
    }

    proptest! {
        #[test]
        fn cloudfronts_port_is_never_part_of_the_address(ip: IpAddr, suffix: u16, port: u16) {
            let name = HeaderName::from_static("cloudfront-viewer-address");
            for address in [ip, IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, suffix])] {
                let headers = HeaderMap::from_iter([(name.clone(), format!("{address}:{port}").parse().unwrap())]);
                prop_assert_eq!(sole_address_in_header(&headers, &name), Some(address.to_canonical()));
            }
        }

        #[test]
        fn what_an_untrusted_client_sends_never_becomes_its_identity(
            claims in prop::collection::vec(forged_header(), 0..4),
            hops in 1usize..4,
            same_line in any::<bool>(),
            v6 in any::<bool>(),
        ) {
            let client: IpAddr = if v6 { "2001:db8::9".parse().unwrap() } else { "192.0.2.9".parse().unwrap() };
            for header in [ClientIpHeader::XForwardedFor, ClientIpHeader::Forwarded] {
                let mut headers = HeaderMap::new();
                for forged_header in &claims {
                    headers.append(header.name(), forged_header.parse().unwrap());
                }
                // If the client connects directly, its forged headers are ignored.
                prop_assert_eq!(client_ip(client, &headers, &trusted_networks(), header), client);
                // Each trusted proxy appends the address of its peer, either to the last header line or as a new line.
                let mut heard = client;
                for hop in 0..hops {
                    let mut lines: Vec<Vec<u8>> =
                        headers.get_all(header.name()).iter().map(|line| line.as_bytes().to_vec()).collect();
                    let mut last = if same_line { lines.pop().unwrap_or_default() } else { Vec::new() };
                    match header {
                        ClientIpHeader::XForwardedFor => {
                            let comma = if last.is_empty() { "" } else { ", " };
                            last.extend_from_slice(format!("{comma}{heard}").as_bytes());
                        }
                        ClientIpHeader::Forwarded => {
                            forwarded::append_hop(&mut last, heard, b"http", Some(b"a.test"));
                        }
                    }
                    lines.push(last);
                    headers.clear();
                    for line in lines {
                        headers.append(header.name(), http::HeaderValue::from_bytes(&line).unwrap());
                    }
                    heard = format!("10.0.0.{hop}").parse().unwrap();
                }
                prop_assert_eq!(client_ip(heard, &headers, &trusted_networks(), header), client);
            }
        }
    }
}
