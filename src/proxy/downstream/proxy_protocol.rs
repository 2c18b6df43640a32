//! Parses the PROXY protocol header, versions 1 and 2, in which a load balancer reports the client's address. Does no I/O.
//!
//! Follows HAProxy's specification (`doc/proxy-protocol.txt`, 2020/03/05). It is stricter where that leaves a choice: a
//! header that describes datagrams is rejected. Extensions (TLVs) are skipped.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use thiserror::Error;

/// The size of the largest header: version 2 with the maximum length of extensions, such as certificates (§2.2).
pub const HEADER_BYTES_MAX: usize = V2_FIXED_BYTES + u16::MAX as usize;

/// The maximum length of a version 1 line, including its CRLF (§2.1).
pub(crate) const V1_BYTES_MAX: usize = 107;
const V1_PREFIX: &[u8] = b"PROXY ";
/// The signature that starts a version 2 header (§2.2).
const V2_SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
/// The size of the fixed part of a version 2 header: signature, version and command, family, and length.
const V2_FIXED_BYTES: usize = 16;
/// The size of two addresses and two ports, for IPv4 and for IPv6 (§2.2).
const IPV4_ADDRESS_BLOCK_BYTES: usize = 12;
const IPV6_ADDRESS_BLOCK_BYTES: usize = 36;

/// The result of parsing the bytes received so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParseStatus {
    /// The header is complete.
    Complete {
        /// The client's address. `None` if the socket's peer address applies: for the load balancer's own connections
        /// (`LOCAL`), or if it does not know the address (`UNKNOWN`).
        client: Option<SocketAddr>,
        /// The length of the header in bytes.
        length: usize,
    },
    /// The header is incomplete, and more bytes are needed.
    Partial,
}

/// The reason why the input is not a valid PROXY header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ProxyHeaderError {
    /// The input does not start with the signature of either version.
    #[error("missing PROXY protocol header")]
    NotOne,
    /// The header breaks the rules of its version.
    #[error("malformed PROXY protocol v{0} header")]
    Malformed(u8),
    /// A version 1 line exceeds the maximum length.
    #[error("PROXY protocol v1 header exceeds {V1_BYTES_MAX} bytes")]
    TooLong,
}

/// Parses the header at the start of `bytes`, and ignores any bytes after it.
///
/// # Errors
/// [`ProxyHeaderError`] as soon as no further input can make the header valid.
pub fn parse(bytes: &[u8]) -> Result<ParseStatus, ProxyHeaderError> {
    Ok(match parse_partial(bytes)? {
        ParseStatus::Complete { length, .. } if length > bytes.len() => ParseStatus::Partial,
        progress => progress,
    })
}

/// Like [`parse`], but completes as soon as the client's address is known, which takes at most [`V1_BYTES_MAX`] bytes. The
/// returned length may include extensions that have not arrived yet.
pub(crate) fn parse_partial(bytes: &[u8]) -> Result<ParseStatus, ProxyHeaderError> {
    if matches_prefix(bytes, V2_SIGNATURE) {
        parse_v2(bytes)
    } else if matches_prefix(bytes, V1_PREFIX) {
        parse_v1(bytes)
    } else {
        Err(ProxyHeaderError::NotOne)
    }
}

/// Returns whether `bytes` and `start` are equal up to the length of the shorter one.
fn matches_prefix(bytes: &[u8], start: &[u8]) -> bool {
    bytes.iter().zip(start).all(|(a, b)| a == b)
}

fn parse_v1(bytes: &[u8]) -> Result<ParseStatus, ProxyHeaderError> {
    const MALFORMED: ProxyHeaderError = ProxyHeaderError::Malformed(1);
    let within = bytes.get(..V1_BYTES_MAX).unwrap_or(bytes);
    let Some(end) = within.iter().position(|&b| b == b'\n') else {
        if within.len() == V1_BYTES_MAX {
            return Err(ProxyHeaderError::TooLong);
        }
        return Ok(ParseStatus::Partial);
    };
    let line = within.get(V1_PREFIX.len()..end).unwrap_or_default();
    let line = line.strip_suffix(b"\r").ok_or(MALFORMED)?;
    let line = std::str::from_utf8(line).map_err(|_| MALFORMED)?;
    let client = parse_v1_client_address(line).ok_or(MALFORMED)?;
    let length = end + 1;
    Ok(ParseStatus::Complete { client, length })
}

/// Parses the client's address from a version 1 line. Both the source and the destination must be valid.
fn parse_v1_client_address(line: &str) -> Option<Option<SocketAddr>> {
    if line == "UNKNOWN" || line.starts_with("UNKNOWN ") {
        // §2.1: whatever follows is ignored.
        return Some(None);
    }
    let mut words = line.split(' ');
    let is_v4 = match words.next()? {
        "TCP4" => true,
        "TCP6" => false,
        _ => return None,
    };
    let mut address = || {
        let address = words.next()?.parse::<IpAddr>().ok();
        address.filter(|ip| ip.is_ipv4() == is_v4)
    };
    let (source, _) = (address()?, address()?);
    let (port, _) = (parse_v1_port(words.next()?)?, parse_v1_port(words.next()?)?);
    let is_complete = words.next().is_none();
    is_complete.then(|| Some(SocketAddr::new(source, port)))
}

/// Parses a port: decimal, 0 to 65535, without leading zeros (§2.1).
fn parse_v1_port(text: &str) -> Option<u16> {
    let digits = text.bytes().all(|b| b.is_ascii_digit());
    let plain = text == "0" || !text.starts_with('0');
    (digits && plain).then(|| text.parse().ok()).flatten()
}

fn parse_v2(bytes: &[u8]) -> Result<ParseStatus, ProxyHeaderError> {
    const MALFORMED: ProxyHeaderError = ProxyHeaderError::Malformed(2);
    let Some((fixed, rest)) = bytes.split_first_chunk::<V2_FIXED_BYTES>() else {
        return Ok(ParseStatus::Partial);
    };
    let [.., command, family, high, low] = *fixed;
    let is_local = match command {
        0x20 => true,
        0x21 => false,
        _ => return Err(MALFORMED),
    };
    let declared = usize::from(u16::from_be_bytes([high, low]));
    let client = match family {
        // §2.2: the family and addresses are ignored for the load balancer's own connections.
        _ if is_local => None,
        // The unspecified family and Unix sockets have no usable client address.
        0x00 | 0x31 => None,
        0x11 if declared < IPV4_ADDRESS_BLOCK_BYTES => return Err(MALFORMED),
        0x21 if declared < IPV6_ADDRESS_BLOCK_BYTES => return Err(MALFORMED),
        0x11 | 0x21 => {
            let read_client = if family == 0x11 { v4_client } else { v6_client };
            let client = read_client(rest);
            if client.is_none() {
                return Ok(ParseStatus::Partial);
            }
            client
        }
        _ => return Err(MALFORMED),
    };
    let length = V2_FIXED_BYTES + declared;
    Ok(ParseStatus::Complete { client, length })
}

/// Parses the client's address from an IPv4 block: source and destination addresses, then their ports.
fn v4_client(body: &[u8]) -> Option<SocketAddr> {
    let (source, rest) = body.split_first_chunk::<4>()?;
    let (_, rest) = rest.split_first_chunk::<4>()?;
    Some(SocketAddr::new(Ipv4Addr::from(*source).into(), v2_port(rest)?))
}

fn v6_client(body: &[u8]) -> Option<SocketAddr> {
    let (source, rest) = body.split_first_chunk::<16>()?;
    let (_, rest) = rest.split_first_chunk::<16>()?;
    Some(SocketAddr::new(Ipv6Addr::from(*source).into(), v2_port(rest)?))
}

fn v2_port(ports: &[u8]) -> Option<u16> {
    let (source, rest) = ports.split_first_chunk::<2>()?;
    rest.first_chunk::<2>()?;
    Some(u16::from_be_bytes(*source))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn complete_status(client: Option<&str>, length: usize) -> Result<ParseStatus, ProxyHeaderError> {
        let client = client.map(|text| text.parse().unwrap());
        Ok(ParseStatus::Complete { client, length })
    }

    fn encode_v2_header(command: u8, family: u8, body: &[u8]) -> Vec<u8> {
        let mut bytes = V2_SIGNATURE.to_vec();
        bytes.extend([command, family]);
        bytes.extend(u16::try_from(body.len()).unwrap().to_be_bytes());
        bytes.extend(body);
        bytes
    }

    #[test]
    fn lines_of_version_1_name_a_client_or_nobody() {
        let longest = format!("PROXY UNKNOWN {}\r\n", "f".repeat(V1_BYTES_MAX - 16));
        for (line, client) in [
            (
                "PROXY TCP4 192.0.2.1 198.51.100.1 56324 443\r\n",
                Some("192.0.2.1:56324"),
            ),
            (
                "PROXY TCP4 255.255.255.255 0.0.0.0 0 65535\r\n",
                Some("255.255.255.255:0"),
            ),
            (
                "PROXY TCP6 2001:db8::1 ::1 56324 443\r\n",
                Some("[2001:db8::1]:56324"),
            ),
            ("PROXY UNKNOWN\r\n", None),
            ("PROXY UNKNOWN ffff::1 what ever\r\n", None),
            (longest.as_str(), None),
        ] {
            assert_eq!(
                parse(line.as_bytes()),
                complete_status(client, line.len()),
                "{line}"
            );
            // Bytes after the header are client data, and are not part of the header's length.
            let followed = format!("{line}GET / HTTP/1.1\r\n");
            assert_eq!(
                parse(followed.as_bytes()),
                complete_status(client, line.len()),
                "{line}"
            );
        }
    }

    #[test]
    fn what_breaks_the_rules_of_version_1_is_refused() {
        let long = format!("PROXY UNKNOWN {}\r\n", "f".repeat(V1_BYTES_MAX - 15));
        for line in [
            "PROXY TCP4 192.0.2.1 198.51.100.1 56324 443\n",
            "PROXY TCP4 192.0.2.1 198.51.100.1 56324\r\n",
            "PROXY TCP4 192.0.2.1 198.51.100.1 56324 443 \r\n",
            "PROXY TCP4  192.0.2.1 198.51.100.1 56324 443\r\n",
            "PROXY TCP4 192.0.2.1 198.51.100.1 65536 443\r\n",
            "PROXY TCP4 192.0.2.1 198.51.100.1 +80 443\r\n",
            "PROXY TCP4 192.0.2.1 198.51.100.1 080 443\r\n",
            "PROXY TCP4 192.0.2.1 198.51.100.1 80 \r\n",
            "PROXY TCP4 192.0.2.01 198.51.100.1 80 443\r\n",
            "PROXY TCP4 192.0.2.1 x 80 443\r\n",
            "PROXY TCP4 2001:db8::1 ::1 80 443\r\n",
            "PROXY TCP6 192.0.2.1 198.51.100.1 80 443\r\n",
            "PROXY TCP5 192.0.2.1 198.51.100.1 80 443\r\n",
            "PROXY UDP4 192.0.2.1 198.51.100.1 80 443\r\n",
            "PROXY tcp4 192.0.2.1 198.51.100.1 80 443\r\n",
            "PROXY UNKNOWNX\r\n",
            "PROXY \r\n",
            "PROXY \n",
            "PROXY TCP4 192.0.2.1 198.51.100.1 80 443\u{e9}\r\n",
        ] {
            assert_eq!(
                parse(line.as_bytes()),
                Err(ProxyHeaderError::Malformed(1)),
                "{line}"
            );
        }
        assert_eq!(parse(long.as_bytes()), Err(ProxyHeaderError::TooLong));
        for line in [
            "GET / HTTP/1.1\r\n",
            "PROXY\tTCP4",
            "proxy ",
            "\r\n\r\nX",
            "\x16\x03\x01",
        ] {
            assert_eq!(parse(line.as_bytes()), Err(ProxyHeaderError::NotOne), "{line}");
        }
    }

    #[test]
    fn headers_of_version_2_name_a_client_or_nobody() {
        let v4 = [192, 0, 2, 1, 198, 51, 100, 1, 0xdc, 0x04, 0x01, 0xbb];
        let v6 = [
            &Ipv6Addr::LOCALHOST.octets()[..],
            &Ipv6Addr::UNSPECIFIED.octets()[..],
            &[0, 80, 1, 187],
        ]
        .concat();
        let extended = [&v4[..], &[0x04, 0, 3, 1, 2, 3]].concat();
        let unix = [0; 216];
        let largest = [
            &v4[..],
            &vec![0; HEADER_BYTES_MAX - V2_FIXED_BYTES - v4.len()][..],
        ]
        .concat();
        for (command, family, body, client) in [
            (0x21, 0x11, &v4[..], Some("192.0.2.1:56324")),
            (0x21, 0x11, &extended, Some("192.0.2.1:56324")),
            (0x21, 0x11, &largest, Some("192.0.2.1:56324")),
            (0x21, 0x21, &v6, Some("[::1]:80")),
            (0x21, 0x00, &[], None),
            (0x21, 0x31, &unix, None),
            (0x20, 0x00, &[], None),
            // The LOCAL command marks the load balancer's own connection, so any addresses in the header are ignored.
            (0x20, 0x11, &v4, None),
            (0x20, 0xff, &[1, 2, 3], None),
        ] {
            let header = encode_v2_header(command, family, body);
            assert_eq!(
                parse(&header),
                complete_status(client, header.len()),
                "{command:x} {family:x}"
            );
        }
    }

    #[test]
    fn what_breaks_the_rules_of_version_2_is_refused() {
        for (command, family, body) in [
            (0x11, 0x11, &[0; 12][..]),
            (0x22, 0x11, &[0; 12]),
            (0x00, 0x11, &[0; 12]),
            (0x21, 0x12, &[0; 12]),
            (0x21, 0x22, &[0; 36]),
            (0x21, 0x32, &[0; 216]),
            (0x21, 0x41, &[0; 12]),
            (0x21, 0x10, &[0; 12]),
            (0x21, 0x11, &[0; 11]),
            (0x21, 0x21, &[0; 35]),
        ] {
            let header = encode_v2_header(command, family, body);
            assert_eq!(
                parse(&header),
                Err(ProxyHeaderError::Malformed(2)),
                "{command:x} {family:x}"
            );
        }
    }

    #[test]
    fn the_client_is_known_before_extensions_have_come() {
        let largest = encode_v2_header(0x21, 0x21, &[0; u16::MAX as usize]);
        let known = complete_status(Some("[::]:0"), HEADER_BYTES_MAX);
        assert_eq!(
            parse_partial(&largest[..V2_FIXED_BYTES + IPV6_ADDRESS_BLOCK_BYTES]),
            known
        );
        assert_eq!(
            parse_partial(&largest[..V2_FIXED_BYTES + IPV6_ADDRESS_BLOCK_BYTES - 1]),
            Ok(ParseStatus::Partial)
        );
        assert_eq!(parse(&largest[..HEADER_BYTES_MAX - 1]), Ok(ParseStatus::Partial));
        assert_eq!(parse(&largest), known);
    }

    /// Generates byte strings that resemble a header.
    fn header_like_bytes() -> impl Strategy<Value = Vec<u8>> {
        let v1 = "PROXY (TCP4|TCP6|UNKNOWN|X) ?[0-9a-f.: ]{0,40}(\r\n|\n|)[ -~]{0,90}"
            .prop_map(String::into_bytes);
        let body = prop::collection::vec(any::<u8>(), 0..600);
        let parts = (prop::sample::select(vec![0x20, 0x21, 0x11]), any::<u8>(), body);
        let v2 = parts.prop_map(|(command, family, body)| encode_v2_header(command, family & 0x33, &body));
        prop_oneof![v1, v2, prop::collection::vec(any::<u8>(), 0..40)]
    }

    proptest! {
        #[test]
        fn a_header_reads_the_same_however_it_is_cut(bytes in header_like_bytes()) {
            let is_full = parse(&bytes);
            for end in 0..=bytes.len() {
                let part = parse(&bytes[..end]);
                match is_full {
                    Ok(ParseStatus::Complete { length, .. }) if end >= length => prop_assert_eq!(part, is_full),
                    Ok(_) => prop_assert_eq!(part, Ok(ParseStatus::Partial)),
                    Err(_) => prop_assert!(part == is_full || part == Ok(ParseStatus::Partial)),
                }
            }
            if let Ok(ParseStatus::Complete { length, .. }) = is_full {
                prop_assert!(length <= HEADER_BYTES_MAX);
            }
            if bytes.len() >= V1_BYTES_MAX {
                prop_assert!(parse_partial(&bytes) != Ok(ParseStatus::Partial));
            }
        }
    }
}
