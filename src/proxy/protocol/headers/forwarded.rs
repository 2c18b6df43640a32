//! The headers that report a client's address, scheme, host and certificate to upstreams. Does no I/O.
//!
//! Any client can send them. Upstreams receive only the values that Weir observed or a trusted proxy reported.

use std::borrow::Cow;
use std::net::IpAddr;

use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use weir_config::request::client_ip::{X_FORWARDED_FOR, forwarded, hop_addresses, is_trusted};
use weir_config::{ClientIpHeader, ProxyConfig, UrlScheme};
use weir_core::decide::headers::HeaderSink as _;

use super::hop_by_hop::remove_matching;
use super::writer::{HeaderLines, HeaderWriter};
use crate::transport::tls::ClientCertificate;

pub(crate) const X_FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
pub(crate) const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
pub(crate) const X_FORWARDED_PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");
/// The client's certificate, in the format of Envoy.
pub(crate) const X_FORWARDED_CLIENT_CERT: HeaderName = HeaderName::from_static("x-forwarded-client-cert");
pub(crate) const X_REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

const HTTP: HeaderValue = HeaderValue::from_static("http");
const HTTPS: HeaderValue = HeaderValue::from_static("https");

/// The remote end of a client connection. It is computed once and used for all requests on that connection.
pub(crate) struct ClientPeer {
    /// The remote address, from the socket or a PROXY protocol header.
    pub(crate) address: IpAddr,
    /// Whether the peer is a proxy whose forwarding headers are trusted.
    pub(crate) is_trusted: bool,
    /// `address` as a header value.
    pub(crate) address_text: HeaderValue,
    /// `http` or `https`.
    scheme: UrlScheme,
    pub(crate) certificate: ClientCertificate,
    /// The server name (SNI) of a TLS client that is not a trusted proxy.
    pub(crate) server_name: Option<Box<str>>,
    /// The header in which trusted proxies report the client's address.
    pub(crate) client_ip_header: ClientIpHeader,
}

impl ClientPeer {
    /// Creates a plaintext peer at `address`, with the trust settings of `config`.
    pub(crate) fn new(address: IpAddr, config: &ProxyConfig) -> Self {
        let address = address.to_canonical();
        Self {
            address,
            is_trusted: is_trusted(address, &config.trusted_proxies),
            address_text: ip_header_value(address),
            scheme: UrlScheme::Http,
            certificate: ClientCertificate::default(),
            server_name: None,
            client_ip_header: config.client_ip_header,
        }
    }

    /// Returns the address `client` as a header value. Reuses the cached text if `client` is this peer's address.
    pub(crate) fn format_address(&self, client: IpAddr) -> Cow<'_, HeaderValue> {
        match client == self.address {
            true => Cow::Borrowed(&self.address_text),
            false => Cow::Owned(ip_header_value(client)),
        }
    }

    /// Marks the peer as untrusted. Used for a layer 4 load balancer: it sets no headers, so any forwarding headers come from
    /// the client.
    pub(crate) fn into_untrusted(self) -> Self {
        Self {
            is_trusted: false,
            ..self
        }
    }

    /// Marks the peer as connected over TLS, with its client `certificate`.
    pub(crate) fn with_tls(self, certificate: ClientCertificate) -> Self {
        Self {
            scheme: UrlScheme::Https,
            certificate,
            ..self
        }
    }
}

fn ip_header_value(address: IpAddr) -> HeaderValue {
    HeaderValue::try_from(address.to_string()).expect("an address is visible ASCII")
}

/// Returns the scheme that the client used: the one that a trusted `peer` reports, or else that of the connection.
pub(crate) fn client_scheme(headers: &HeaderMap, peer: &ClientPeer) -> UrlScheme {
    let reported = || match peer.client_ip_header {
        ClientIpHeader::XForwardedFor => first_x_forwarded_proto(headers),
        ClientIpHeader::Forwarded => last_forwarded_proto(headers),
    };
    let reported = if peer.is_trusted { reported() } else { None };
    reported.and_then(parse_scheme).unwrap_or(peer.scheme)
}

/// Parses a forwarded `proto`. `ws` and `wss` map to the scheme of the HTTP request that opens the WebSocket (RFC 6455 §3).
fn parse_scheme(proto: &[u8]) -> Option<UrlScheme> {
    let is = |known: [&str; 2]| known.iter().any(|it| proto.eq_ignore_ascii_case(it.as_bytes()));
    let https = is(["https", "wss"]).then_some(UrlScheme::Https);
    https.or(is(["http", "ws"]).then_some(UrlScheme::Http))
}

/// Returns the first `X-Forwarded-Proto` value. When each proxy appends a value, the first one is the client's scheme.
/// Upstreams also use the first value.
fn first_x_forwarded_proto(headers: &HeaderMap) -> Option<&[u8]> {
    let list = headers.get(X_FORWARDED_PROTO)?.as_bytes();
    list.split(|&b| b == b',').next().map(<[u8]>::trim_ascii)
}

/// Returns the `proto` of the last `Forwarded` element, which the nearest proxy added.
fn last_forwarded_proto(headers: &HeaderMap) -> Option<&[u8]> {
    let line = headers.get_all(header::FORWARDED).iter().next_back()?;
    forwarded::parse_hops(line.as_bytes()).next().flatten()?.proto
}

/// Sets the forwarding headers of a request for `host` that `peer` sent on behalf of `client`. Returns a writer for further
/// headers.
pub(crate) fn set_forwarding_headers<'f>(
    (headers, lines): (&'f mut HeaderMap, Option<&'f mut HeaderLines>),
    (peer, client): (&ClientPeer, IpAddr),
    host: Option<&HeaderValue>,
) -> HeaderWriter<'f> {
    if !peer.is_trusted {
        // Remove all `X-Forwarded-*` headers, because upstreams also build links from `X-Forwarded-Port`, `X-Forwarded-Prefix`
        // and others.
        remove_matching(headers, |name| name.starts_with("x-forwarded-"));
    }
    let mut fields = HeaderWriter::new(headers, lines);
    fields.set(&X_REAL_IP, &peer.format_address(client));
    // Upstreams recognize only these two values, and treat any other as an insecure connection.
    let scheme = match client_scheme(fields.map(), peer) {
        UrlScheme::Http => HTTP,
        UrlScheme::Https => HTTPS,
    };
    fields.set(&X_FORWARDED_PROTO, &scheme);
    match peer.client_ip_header {
        ClientIpHeader::XForwardedFor => {
            // Proxies that maintain only `X-Forwarded-For` may pass on a `Forwarded` that the client forged.
            fields.remove(&header::FORWARDED);
            append_forwarded_for(&mut fields, peer);
        }
        ClientIpHeader::Forwarded => append_forwarded(fields.map_mut(), peer, host),
    }
    if let Some(certificate) = &peer.certificate.xfcc_header {
        append_certificate(fields.map_mut(), certificate);
    }
    if let Some(host) = host.filter(|_| !peer.is_trusted || !fields.has(&X_FORWARDED_HOST)) {
        fields.set(&X_FORWARDED_HOST, host);
    }
    fields
}

/// Joins all `X-Forwarded-For` lines and the peer's address in one line: many servers read only the
/// first.
fn append_forwarded_for(fields: &mut HeaderWriter<'_>, peer: &ClientPeer) {
    if !peer.is_trusted || !fields.has(&X_FORWARDED_FOR) {
        return fields.set(&X_FORWARDED_FOR, &peer.address_text);
    }
    let mut list = join_header_values(fields.map(), &X_FORWARDED_FOR);
    list.extend_from_slice(b", ");
    list.extend_from_slice(peer.address_text.as_bytes());
    insert_or_fallback(fields.map_mut(), X_FORWARDED_FOR, list, &peer.address_text);
}

/// Appends an element to `Forwarded`, and repeats its addresses in `X-Forwarded-For`, which more upstreams read.
fn append_forwarded(headers: &mut HeaderMap, peer: &ClientPeer, host: Option<&HeaderValue>) {
    headers.remove(X_FORWARDED_HOST);
    let (mut elements, mut addresses) = (Vec::new(), Vec::new());
    if peer.is_trusted {
        elements = join_header_values(headers, &header::FORWARDED);
        addresses.extend(hop_addresses(headers, ClientIpHeader::Forwarded).map_while(|hop| hop));
    }
    addresses.reverse();
    let hops = addresses.iter().map(IpAddr::to_string);
    let addresses: Vec<_> = hops.chain([peer.address.to_string()]).collect();
    let list = addresses.join(", ").into_bytes();
    insert_or_fallback(headers, X_FORWARDED_FOR, list, &peer.address_text);
    let host = host.map(HeaderValue::as_bytes);
    forwarded::append_hop(&mut elements, peer.address, peer.scheme.as_str().as_bytes(), host);
    let fallback = HeaderValue::from_static("for=unknown");
    insert_or_fallback(headers, header::FORWARDED, elements, &fallback);
}

/// Appends the direct peer's `certificate` to `X-Forwarded-Client-Cert`. Certificates that a trusted proxy already put in the
/// header stay first.
fn append_certificate(headers: &mut HeaderMap, certificate: &HeaderValue) {
    let mut value = join_header_values(headers, &X_FORWARDED_CLIENT_CERT);
    if !value.is_empty() {
        value.push(b',');
    }
    value.extend_from_slice(certificate.as_bytes());
    insert_or_fallback(headers, X_FORWARDED_CLIENT_CERT, value, certificate);
}

/// Joins all lines of a header with commas (RFC 9110 §5.3).
fn join_header_values(headers: &HeaderMap, name: &HeaderName) -> Vec<u8> {
    let lines: Vec<_> = headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
    lines.join(&b", "[..])
}

/// Sets the header `name` to `value`, or to `fallback` if `value` is not a valid header value. The fallback is only a
/// safeguard, because `value` is joined from valid header lines.
fn insert_or_fallback(headers: &mut HeaderMap, name: HeaderName, value: Vec<u8>, fallback: &HeaderValue) {
    let value = HeaderValue::from_maybe_shared(Bytes::from(value));
    headers.insert(name, value.unwrap_or_else(|_| fallback.clone()));
}

#[cfg(test)]
mod tests {
    use weir_config::Config;

    use super::*;
    use crate::client_ip::client_ip;

    fn test_client_peer(setting: &str, address: &str, tls: bool) -> ClientPeer {
        let yaml = format!(
            "node_id: a\nupstreams: [{{name: up, targets: [http://h:1]}}]\n\
             proxy: {{trusted_proxies: [10.0.0.0/8], client_ip_header: {setting}}}"
        );
        let config = Config::from_yaml("test", &yaml).unwrap();
        let peer = ClientPeer::new(address.parse().unwrap(), &config.proxy);
        if tls {
            return peer.with_tls(ClientCertificate {
                xfcc_header: Some(HeaderValue::from_static("Hash=00")),
                name: None,
            });
        }
        peer
    }

    fn forwarded_headers(
        setting: &str,
        address: &str,
        tls: bool,
        sent: &[(&'static str, &str)],
    ) -> Vec<String> {
        let peer = test_client_peer(setting, address, tls);
        let mut headers = HeaderMap::new();
        for (name, value) in sent {
            headers.append(*name, value.parse().unwrap());
        }
        let client = client_ip(
            peer.address,
            &headers,
            &["10.0.0.0/8".parse().unwrap()],
            peer.client_ip_header,
        );
        set_forwarding_headers(
            (&mut headers, None),
            (&peer, client),
            Some(&HeaderValue::from_static("a.test")),
        );
        let mut lines: Vec<_> = headers
            .iter()
            .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
            .collect();
        lines.sort_unstable();
        lines
    }

    const FORGED_HEADERS: [(&str, &str); 9] = [
        ("x-forwarded-port", "666"),
        ("x-forwarded-prefix", "/evil"),
        ("forwarded", "for=6.6.6.6;proto=https"),
        ("x-forwarded-for", "6.6.6.6"),
        ("x-forwarded-proto", "https"),
        ("x-forwarded-host", "evil.test"),
        ("x-forwarded-client-cert", "Hash=66;Subject=\"CN=admin\""),
        ("x-forwarded-client-cert", "Hash=67"),
        ("x-real-ip", "6.6.6.6"),
    ];

    #[test]
    fn nothing_that_a_stranger_says_of_itself_reaches_the_upstream() {
        assert_eq!(
            forwarded_headers("x-forwarded-for", "192.0.2.9", false, &FORGED_HEADERS),
            [
                "x-forwarded-for: 192.0.2.9",
                "x-forwarded-host: a.test",
                "x-forwarded-proto: http",
                "x-real-ip: 192.0.2.9",
            ]
        );
        assert_eq!(
            forwarded_headers("forwarded", "2001:db8::9", true, &FORGED_HEADERS),
            [
                "forwarded: for=\"[2001:db8::9]\";host=\"a.test\";proto=https",
                "x-forwarded-client-cert: Hash=00",
                "x-forwarded-for: 2001:db8::9",
                "x-forwarded-host: a.test",
                "x-forwarded-proto: https",
                "x-real-ip: 2001:db8::9",
            ]
        );
    }

    #[test]
    fn the_scheme_is_that_of_the_connection_unless_a_trusted_proxy_says_otherwise() {
        use UrlScheme::{Http, Https};
        for (setting, address, tls, sent, expected) in [
            (
                "x-forwarded-for",
                "192.0.2.9",
                false,
                ("x-forwarded-proto", "https"),
                Http,
            ),
            (
                "x-forwarded-for",
                "192.0.2.9",
                true,
                ("x-forwarded-proto", "http"),
                Https,
            ),
            (
                "x-forwarded-for",
                "10.0.0.1",
                false,
                ("x-forwarded-proto", "HTTPS"),
                Https,
            ),
            (
                "x-forwarded-for",
                "10.0.0.1",
                true,
                ("x-forwarded-proto", "http"),
                Http,
            ),
            (
                "x-forwarded-for",
                "10.0.0.1",
                true,
                ("x-forwarded-proto", "ftp"),
                Https,
            ),
            (
                "x-forwarded-for",
                "10.0.0.1",
                false,
                ("x-forwarded-proto", "wss"),
                Https,
            ),
            (
                "x-forwarded-for",
                "10.0.0.1",
                true,
                ("x-forwarded-proto", "ws"),
                Http,
            ),
            (
                "x-forwarded-for",
                "10.0.0.1",
                false,
                ("x-forwarded-proto", "https, http"),
                Https,
            ),
            (
                "x-forwarded-for",
                "192.0.2.9",
                false,
                ("x-forwarded-proto", "wss"),
                Http,
            ),
            (
                "forwarded",
                "10.0.0.1",
                false,
                ("forwarded", "for=192.0.2.1;proto=wss"),
                Https,
            ),
            (
                "x-forwarded-for",
                "10.0.0.1",
                false,
                ("forwarded", "for=192.0.2.1;proto=https"),
                Http,
            ),
            (
                "forwarded",
                "10.0.0.1",
                false,
                ("forwarded", "for=192.0.2.1;proto=https"),
                Https,
            ),
            (
                "forwarded",
                "10.0.0.1",
                false,
                ("forwarded", "for=6.6.6.6;proto=https, for=10.0.0.2"),
                Http,
            ),
            (
                "forwarded",
                "10.0.0.1",
                false,
                ("x-forwarded-proto", "https"),
                Http,
            ),
            (
                "forwarded",
                "192.0.2.9",
                false,
                ("forwarded", "for=192.0.2.1;proto=https"),
                Http,
            ),
        ] {
            let (peer, mut headers) = (test_client_peer(setting, address, tls), HeaderMap::new());
            headers.insert(sent.0, sent.1.parse().unwrap());
            assert_eq!(
                client_scheme(&headers, &peer),
                expected,
                "{setting} {address} {tls} {sent:?}"
            );
        }
    }

    #[test]
    fn a_trusted_proxy_is_believed_by_the_header_that_it_keeps_and_by_no_other() {
        let sent = [
            ("x-forwarded-for", "203.0.113.1"),
            ("x-forwarded-for", "10.0.0.2"),
            ("forwarded", "for=203.0.113.7;proto=https"),
            ("forwarded", "for=203.0.113.8;proto=https, for=10.0.0.3"),
            ("x-forwarded-proto", "WSS"),
            ("x-forwarded-client-cert", "Hash=11"),
            ("x-forwarded-prefix", "/shop"),
            ("x-real-ip", "6.6.6.6"),
        ];
        assert_eq!(
            forwarded_headers("x-forwarded-for", "10.0.0.1", true, &sent),
            [
                "x-forwarded-client-cert: Hash=11,Hash=00",
                "x-forwarded-for: 203.0.113.1, 10.0.0.2, 10.0.0.1",
                "x-forwarded-host: a.test",
                "x-forwarded-prefix: /shop",
                "x-forwarded-proto: https",
                "x-real-ip: 203.0.113.1",
            ]
        );
        assert_eq!(
            forwarded_headers("forwarded", "10.0.0.1", false, &sent),
            [
                "forwarded: for=203.0.113.7;proto=https, for=203.0.113.8;proto=https, for=10.0.0.3, \
                 for=10.0.0.1;host=\"a.test\";proto=http",
                "x-forwarded-client-cert: Hash=11",
                "x-forwarded-for: 203.0.113.7, 203.0.113.8, 10.0.0.3, 10.0.0.1",
                "x-forwarded-host: a.test",
                "x-forwarded-prefix: /shop",
                "x-forwarded-proto: http",
                "x-real-ip: 203.0.113.8",
            ]
        );
        let hidden = [(
            "forwarded",
            "for=6.6.6.6, for=_x;proto=https, for=203.0.113.1;proto=https",
        )];
        assert_eq!(
            forwarded_headers("forwarded", "10.0.0.1", false, &hidden)[1..],
            [
                "x-forwarded-for: 203.0.113.1, 10.0.0.1",
                "x-forwarded-host: a.test",
                "x-forwarded-proto: https",
                "x-real-ip: 203.0.113.1",
            ]
        );
    }
}
