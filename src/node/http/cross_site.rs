//! Detects requests that a web page triggered in a browser, to protect ports without authentication.
//!
//! A browser can reach any port that its machine can, and a page of any site can make it send some requests without a
//! preflight: GETs, and POSTs with simple content types (Fetch, "CORS-safelisted"). The page cannot hide these signs:
//!
//! - `Origin` is sent with every method except GET and HEAD, and with every request whose response the page wants to read.
//! - `Sec-Fetch-Site` is sent with every request to a loopback address, and states how the page is related to the target.
//! - `Host` is the name in the page's URL. A page can make its own name resolve to this machine (DNS rebinding), so that the
//!   browser treats the request as same-origin, but that name is not one of this machine's.
//!
//! Proxies that send a subrequest for a browser's request (nginx's `auth_request`) may forward its headers: see `is_proxied`.

use std::net::IpAddr;

use http::header::{CONNECTION, FORWARDED, HOST, ORIGIN, USER_AGENT, VIA};
use http::uri::Authority;
use http::{HeaderMap, Version};

/// Returns whether the browser's headers indicate that a page of another site or port made the request.
#[must_use]
pub fn is_cross_origin(headers: &HeaderMap) -> bool {
    let site = headers.get("sec-fetch-site").map(|value| value.as_bytes());
    headers.contains_key(ORIGIN) || matches!(site, Some(b"cross-site" | b"same-site"))
}

/// Returns whether the page was served by the port that receives the request. This is also true after DNS rebinding, so the
/// caller must check the host too.
#[must_use]
pub fn is_same_origin(headers: &HeaderMap) -> bool {
    let site = headers.get("sec-fetch-site").map(|value| value.as_bytes());
    let origin = headers.get(ORIGIN).map(|value| value.as_bytes());
    let host = headers.get(HOST).map(|value| value.as_bytes());
    matches!(site, None | Some(b"same-origin"))
        && host.is_some()
        && origin.and_then(|origin| origin.strip_prefix(b"http://")) == host
}

/// Returns whether the user followed a link, in which case the linking page cannot read the response.
#[must_use]
pub fn is_link_navigation(headers: &HeaderMap) -> bool {
    let destination = headers.get("sec-fetch-dest");
    destination.is_some_and(|value| value == "document") && !headers.contains_key(ORIGIN)
}

/// The kind of name in the `Host` header.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HostKind {
    /// An IP address, `localhost`, or no `Host` header.
    IpOrLocalhost,
    /// A name without dots: from a hosts file, of a container, or of an nginx `upstream`, which has no port.
    SingleLabel { has_port: bool },
    /// A domain name, whose owner controls the address that it resolves to.
    Domain,
}

fn host_kind(headers: &HeaderMap) -> HostKind {
    let Some(host) = headers.get(HOST) else {
        return HostKind::IpOrLocalhost;
    };
    let Some(authority) = host.to_str().ok().and_then(|host| host.parse::<Authority>().ok()) else {
        return HostKind::Domain;
    };
    let host = authority.host().trim_start_matches('[').trim_end_matches(']');
    if host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok() {
        HostKind::IpOrLocalhost
    } else if host.contains('.') {
        HostKind::Domain
    } else {
        let has_port = authority.port().is_some();
        HostKind::SingleLabel { has_port }
    }
}

/// Returns whether the `Host` header is acceptable on a loopback port: an IP address, `localhost`, or absent.
#[must_use]
pub fn has_loopback_host(headers: &HeaderMap) -> bool {
    host_kind(headers) == HostKind::IpOrLocalhost
}

/// Returns whether the request came through a proxy that forwards a browser's headers.
///
/// A web page cannot forge the signs of a proxy. A browser sends proxy headers only after a preflight, and never uses HTTP/1.0
/// as nginx does. A browser also includes the port in `Host`, whereas nginx sends the name of its `upstream`.
fn is_proxied(version: Version, headers: &HeaderMap) -> bool {
    let proxy_headers = [
        VIA.as_str(),
        FORWARDED.as_str(),
        "x-forwarded-for",
        "x-real-ip",
        "x-weir-key",
    ];
    proxy_headers.iter().any(|name| headers.contains_key(*name))
        || version == Version::HTTP_10
        || host_kind(headers) == HostKind::SingleLabel { has_port: false }
}

/// Returns whether the request comes directly from a browser. Proxies drop or replace `Connection` (RFC 9110 §7.6.1).
fn is_browser(headers: &HeaderMap) -> bool {
    let connection = headers.get(CONNECTION);
    let keeps_alive = connection.is_some_and(|value| value.as_bytes() == b"keep-alive");
    let agent = headers.get(USER_AGENT).map(|value| value.as_bytes());
    keeps_alive && agent.is_some_and(|agent| agent.starts_with(b"Mozilla/"))
}

/// Returns whether a web page may have triggered the request. Use this for ports that receive subrequests from proxies and that
/// clients may address by name. `on_loopback` means that only this machine can reach the port.
#[must_use]
pub fn may_be_from_web_page(version: Version, headers: &HeaderMap, on_loopback: bool) -> bool {
    // Browsers use HTTP/2 only over TLS.
    if version == Version::HTTP_2 {
        return false;
    }
    // The user typed the URL, so no page is involved.
    let is_typed = headers.get("sec-fetch-site").is_some_and(|site| site == "none");
    if is_browser(headers) && !is_typed {
        return true;
    }
    let is_rebound = on_loopback && host_kind(headers) == HostKind::Domain;
    (is_rebound || is_cross_origin(headers)) && !is_proxied(version, headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The headers that Firefox and Chromium send with each HTTP/1.1 request.
    const BROWSER_HEADERS: &str =
        "user-agent: Mozilla/5.0 (X11; Linux x86_64)\nconnection: keep-alive\naccept-language: en\n";

    fn parse_headers(text: &str) -> HeaderMap {
        let fields = text.lines().filter_map(|line| line.split_once(": "));
        let field =
            |(name, value): (&str, &str)| (name.parse::<http::HeaderName>().unwrap(), value.parse().unwrap());
        fields.map(field).collect()
    }

    #[test]
    fn what_a_browser_sends_for_a_page_is_known_whatever_the_page_hides() {
        for (request, on_loopback) in [
            ("host: 127.0.0.1:8081\nsec-fetch-site: cross-site\n", true),
            ("host: localhost:8081\nsec-fetch-site: same-site\n", true),
            ("host: 127.0.0.1:8081\norigin: null\n", true),
            // A browser omits `Sec-Fetch-Site` over plain HTTP to an address other than loopback.
            ("host: 10.0.0.7:8081\n", false),
            // After DNS rebinding, a page can also set custom headers.
            ("host: rebound.example:8081\nx-weir-key: 192.0.2.1\n", true),
            ("host: rebound.example:8081\nx-weir-key: 192.0.2.1\n", false),
        ] {
            let headers = parse_headers(&format!("{BROWSER_HEADERS}{request}"));
            assert!(
                may_be_from_web_page(Version::HTTP_11, &headers, on_loopback),
                "{request}"
            );
        }
        for request in [
            "host: 127.0.0.1:8081\norigin: http://evil.example\n",
            "host: 127.0.0.1:8081\nsec-fetch-site: cross-site\n",
            "host: rebound.example:8081\n",
            "host: rebound.example\n",
        ] {
            assert!(
                may_be_from_web_page(Version::HTTP_11, &parse_headers(request), true),
                "{request}"
            );
        }
    }

    #[test]
    fn programs_and_proxies_that_ask_for_browsers_are_no_pages() {
        let of_browser = "user-agent: Mozilla/5.0\naccept-language: en\norigin: https://shop.example\nsec-fetch-site: cross-site\n";
        for (version, request) in [
            (
                Version::HTTP_11,
                "host: 127.0.0.1:8081\nuser-agent: curl/8\naccept: */*\n".to_owned(),
            ),
            (
                Version::HTTP_11,
                "host: weir:8081\nuser-agent: Go-http-client/1.1\n".to_owned(),
            ),
            // The `fetch` function of Node.js.
            (
                Version::HTTP_11,
                "host: weir:8081\nconnection: keep-alive\nuser-agent: node\nsec-fetch-mode: cors\n"
                    .to_owned(),
            ),
            (
                Version::HTTP_11,
                format!("{BROWSER_HEADERS}host: 127.0.0.1:8081\nsec-fetch-site: none\n"),
            ),
            // Subrequests from nginx: through an `upstream`, to a plain address, and with the configuration from the manual.
            (Version::HTTP_11, format!("{of_browser}host: weir\n")),
            (
                Version::HTTP_10,
                format!("{of_browser}host: 127.0.0.1:8081\nconnection: close\n"),
            ),
            (
                Version::HTTP_11,
                format!("{of_browser}host: 127.0.0.1:8081\nx-weir-key: 192.0.2.1\n"),
            ),
            (Version::HTTP_2, format!("{of_browser}host: weir.example:8081\n")),
        ] {
            assert!(
                !may_be_from_web_page(version, &parse_headers(&request), true),
                "{request}"
            );
        }
        let by_name = parse_headers("host: weir.lan.example:8081\nuser-agent: Go-http-client/1.1\n");
        assert!(!may_be_from_web_page(Version::HTTP_11, &by_name, false));
    }
}
